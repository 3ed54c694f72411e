//! redis.conf's parameters as options of the cluster protocol.

use squall_base::Address;
use squall_clock::Nanos;
use squall_cluster::wire::Ports;
use squall_cluster::{Announced, GroupChoice, ManagementOptions, Options};
use squall_commands::config::imitation::Imitated;
use squall_commands::config::{Config, EvictionPolicy};
use squall_group::LISTENING_TIMEOUTS;

use crate::listeners::bus_port;

pub(crate) fn options(config: &Config) -> Options {
    let or = |announced: u16, actual: u16| if announced == 0 { actual } else { announced };
    let plain = or(config.cluster_announce_port, config.port);
    let encrypted = or(config.cluster_announce_tls_port, config.tls_port);
    let (client, other_client) = match config.shard {
        Some(shard) => (config.port_of_shard(shard.index), 0),
        None if config.tls_cluster => (encrypted, plain),
        None => (plain, encrypted),
    };
    let management = management(config);
    Options {
        node_timeout: Nanos::from_millis(config.cluster_node_timeout_ms),
        ping_interval: (config.cluster_ping_interval_ms > 0)
            .then(|| Nanos::from_millis(u64::from(config.cluster_ping_interval_ms))),
        require_full_coverage: config.cluster_require_full_coverage,
        migration_barrier: config.cluster_migration_barrier as usize,
        // In a cluster that runs itself, the manager alone places the replicas.
        allow_replica_migration: config.cluster_allow_replica_migration && management.is_none(),
        replica_validity_factor: u64::from(config.cluster_replica_validity_factor),
        replica_ping_period: Nanos::from_secs(config.repl_ping_replica_period_seconds),
        election_delay: u64::try_from(config.cluster_election_delay_ms).ok().map(Nanos::from_millis),
        manual_failover_timeout: Nanos::from_millis(u64::from(config.cluster_manual_failover_timeout_ms)),
        blacklist_ttl: Nanos::from_secs(config.cluster_blacklist_ttl_seconds),
        no_failover: config.cluster_replica_no_failover,
        quick_failover: config.cluster_quick_failover,
        // Only early suspicion takes the role from a primary that would have come back in time.
        quick_elections: config.cluster_quick_failover || config.imitated.is_none(),
        imitates: config.imitated.is_some(),
        imitates_valkey: config.imitated == Some(Imitated::Valkey9_1),
        full_gossip_nodes_max: config.cluster_full_gossip_nodes_max as usize,
        full_mesh_nodes_max: config.cluster_full_mesh_nodes_max as usize,
        formats_nodes_conf: true,
        announced_host: config.cluster_announce_ip.clone(),
        ports: Ports { client, bus: or(config.cluster_announce_bus_port, bus_port(config)), other_client },
        announced: Announced {
            hostname: config.cluster_announce_hostname.clone(),
            human_name: config.cluster_announce_human_nodename.clone(),
            client_ipv4: config.cluster_announce_client_ipv4.clone(),
            client_ipv6: config.cluster_announce_client_ipv6.clone(),
            client_port: config.cluster_announce_client_port,
            client_tls_port: config.cluster_announce_client_tls_port,
            first_shard_port: config.shard.map_or(0, |_| config.port_of_shard(0)),
            zone: if management.is_some() { zone_label(&config.availability_zone) } else { String::new() },
        },
        management,
    }
}

/// The options of a cluster that runs itself. `None` without `cluster-seeds`.
fn management(config: &Config) -> Option<ManagementOptions> {
    // `cluster-seeds` has only client ports, so a seed's bus port is taken to lie as far from its client port
    // as this server's does. If a server has several shards, the first is the seed.
    let bus = config.bus_port_of_shard(0).unwrap_or(0);
    let offset = bus.wrapping_sub(if config.tls_cluster { config.tls_port } else { config.port });
    let seeds = config.cluster_seeds.iter().map(|(host, port)| Address::new(host, port.wrapping_add(offset)));
    (!config.cluster_seeds.is_empty()).then(|| ManagementOptions {
        seeds: seeds.collect(),
        founding_nodes: config.cluster_expect as usize,
        replicas: config.cluster_replicas as usize,
        groups: match config.cluster_groups {
            _ if config.leaves_groups_to_cluster() => GroupChoice::AsTheCluster,
            true => GroupChoice::Always,
            false => GroupChoice::Never,
        },
        // A cluster without logs or replicas is a cache, and a server with several shards can be in no group.
        warns_of_losses: !config.names("cluster-groups")
            && config.appendonly
            && config.cluster_replicas > 0
            && config.shards == 1,
        group_listening_time: Nanos::from_millis(config.group_timeout_ms * LISTENING_TIMEOUTS),
        replace_after: Nanos::from_secs(config.cluster_replace_after_seconds),
        bytes_per_second: config.cluster_rebalance_rate,
        discards_lost_slots: config.cluster_discard_lost_slots,
        is_paused: config.cluster_manager_paused,
        evicts: config.maxmemory_policy != EvictionPolicy::NoEviction,
    })
}

/// The name of a zone as it is announced. A zone may have any name, but the bus and nodes.conf do not take
/// every character.
fn zone_label(zone: &str) -> String {
    const LETTERS_MAX: usize = 60;
    let letter =
        |letter: char| if letter.is_alphanumeric() || "-.:/".contains(letter) { letter } else { '_' };
    zone.chars().take(LETTERS_MAX).map(letter).collect()
}
