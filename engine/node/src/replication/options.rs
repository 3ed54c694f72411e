//! redis.conf's parameters as options of the replication protocols.

use squall_clock::Nanos;
use squall_commands::config::Config;
use squall_commands::config::imitation::Imitated;
use squall_replication::{OutputLimit, PrimaryOptions, ReplicaOptions};
use squall_store::rdb::VALKEY_RELEASE;

/// In a group, a link is opened again when it has been silent for twice `group-timeout`, and at least this
/// long.
const GROUP_SILENCE_MIN: Nanos = Nanos::from_secs(3);
const GROUP_PING_PERIOD: Nanos = Nanos::from_millis(500);
const GROUP_RETRY_DELAY: Nanos = Nanos::from_millis(100);

pub(super) fn primary_options(config: &Config) -> PrimaryOptions {
    let options = ordinary_primary_options(config);
    if config.group_members.is_empty() {
        return options;
    }
    PrimaryOptions {
        backlog_bytes: config.group_backlog_bytes(),
        // The backlog never expires. Dropping it would change the replication id, which names the term.
        backlog_ttl: Nanos::ZERO,
        ping_period: GROUP_PING_PERIOD,
        diskless_delay: Nanos::ZERO,
        members_only: config.cluster_enabled,
        ..options
    }
}

fn ordinary_primary_options(config: &Config) -> PrimaryOptions {
    // The delay lets several replicas share one transfer. It gains nothing in a managed cluster, whose
    // manager adds a shard's replicas either together or each after the previous one has synchronised.
    let diskless_delay =
        if config.cluster_seeds.is_empty() { config.repl_diskless_sync_delay_seconds } else { 0 };
    let limit = config.replica_output_limit();
    PrimaryOptions {
        backlog_bytes: config.repl_backlog_bytes_max,
        backlog_ttl: Nanos::from_secs(config.repl_backlog_ttl_seconds),
        ping_period: Nanos::from_secs(config.repl_ping_replica_period_seconds),
        replica_timeout: Nanos::from_secs(config.repl_timeout_seconds),
        output_limit: OutputLimit {
            hard_bytes: limit.hard_bytes_max,
            soft_bytes: limit.soft_bytes_max,
            soft_duration: Nanos::from_secs(limit.soft_seconds_max),
        },
        throttles_writes: config.repl_throttle_writes,
        throttles_bursts: config.client_output_buffer_limit.replica.is_none() && config.imitated.is_none(),
        exempts_oversized_writes: config.imitated.is_none(),
        raises_soft_limit: config.imitated != Some(Imitated::Redis8_10),
        imitates_sync_channel: config.imitates_sync_channel(),
        diskless: config.repl_diskless_sync,
        diskless_delay: Nanos::from_secs(diskless_delay),
        diskless_replicas_max: config.repl_diskless_sync_max_replicas as usize,
        members_only: false,
        in_site: !config.site_id.is_empty(),
    }
}

pub(super) fn replica_options(config: &Config, host: String, port: u16) -> ReplicaOptions {
    let timeout = Nanos::from_secs(config.repl_timeout_seconds);
    let in_group = !config.group_members.is_empty();
    let group_timeout = Nanos::from_millis(config.group_timeout_ms);
    let within_group = |in_groups: Nanos, otherwise: Nanos| if in_group { in_groups } else { otherwise };
    let password = config.password_at(&host, port).to_owned();
    ReplicaOptions {
        host,
        port,
        user: non_empty(&config.masteruser),
        password: non_empty(&password),
        listening_port: listening_port(config),
        announced_host: non_empty(&config.replica_announce_ip),
        version: VALKEY_RELEASE.to_owned(),
        timeout: within_group(GROUP_SILENCE_MIN.max(group_timeout + group_timeout), timeout),
        handshake_timeout: within_group(group_timeout, timeout),
        retry_delay: within_group(GROUP_RETRY_DELAY, Nanos::from_secs(1)),
        renamed_by_stream: in_group,
        site: Some(config.site_id.clone()).filter(|site| !site.is_empty()),
        expected_node: None,
        secures_on_request: config.has_cluster_bus(),
        stream_buffer_bytes: config.imitated_stream_buffer_bytes(),
    }
}

/// The port under which other servers reach this one, with or without TLS as it connects to them.
pub(super) fn listening_port(config: &Config) -> u16 {
    if let Some(shard) = config.shard {
        return config.port_of_shard(shard.index);
    }
    match config.replica_announce_port {
        0 if config.tls_replication && config.tls_port != 0 => config.tls_port,
        0 => config.port,
        announced => announced,
    }
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}
