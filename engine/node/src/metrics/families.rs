//! The metrics. Nearly all are fields of INFO under the names of redis_exporter, so that the two cannot contradict each
//! other. Names that begin with `squall_` are this server's own.

use std::collections::BTreeMap;
use std::ops::Bound;

use squall_cluster::Cluster;
use squall_commands::group::GroupView;
use squall_commands::shards::{Figures, LatencyMonitor, LogSummary};
use squall_commands::{Engine, Impact};

use super::exposition::{Exposition, Family, Kind};

/// A field of INFO that is a number, and the metric that it becomes.
type Field = (&'static str, &'static str);

const GAUGES: &[Field] = &[
    ("uptime_in_seconds", "uptime_in_seconds"),
    ("process_id", "process_id"),
    ("io_threads_active", "io_threads_active"),
    ("connected_clients", "connected_clients"),
    ("cluster_connections", "cluster_connections"),
    ("maxclients", "max_clients"),
    ("client_recent_max_input_buffer", "client_recent_max_input_buffer_bytes"),
    ("client_recent_max_output_buffer", "client_recent_max_output_buffer_bytes"),
    ("blocked_clients", "blocked_clients"),
    ("tracking_clients", "tracking_clients"),
    ("pubsub_clients", "pubsub_clients"),
    ("watching_clients", "watching_clients"),
    ("clients_in_timeout_table", "clients_in_timeout_table"),
    ("total_watched_keys", "total_watched_keys"),
    ("total_blocking_keys", "total_blocking_keys"),
    ("total_blocking_keys_on_nokey", "total_blocking_keys_on_nokey"),
    ("allocator_active", "allocator_active_bytes"),
    ("allocator_allocated", "allocator_allocated_bytes"),
    ("allocator_resident", "allocator_resident_bytes"),
    ("allocator_frag_ratio", "allocator_frag_ratio"),
    ("allocator_frag_bytes", "allocator_frag_bytes"),
    ("allocator_rss_ratio", "allocator_rss_ratio"),
    ("allocator_rss_bytes", "allocator_rss_bytes"),
    ("used_memory", "memory_used_bytes"),
    ("used_memory_rss", "memory_used_rss_bytes"),
    ("used_memory_peak", "memory_used_peak_bytes"),
    ("used_memory_lua", "memory_used_lua_bytes"),
    ("used_memory_vm_eval", "memory_used_vm_eval_bytes"),
    ("used_memory_scripts_eval", "memory_used_scripts_eval_bytes"),
    ("used_memory_overhead", "memory_used_overhead_bytes"),
    ("used_memory_startup", "memory_used_startup_bytes"),
    ("used_memory_dataset", "memory_used_dataset_bytes"),
    ("used_memory_vm_functions", "memory_used_vm_functions"),
    ("used_memory_scripts", "memory_used_scripts_bytes"),
    ("used_memory_functions", "memory_used_functions"),
    ("used_memory_vm_total", "memory_used_vm_total"),
    ("number_of_cached_scripts", "number_of_cached_scripts"),
    ("number_of_functions", "number_of_functions"),
    ("number_of_libraries", "number_of_libraries"),
    ("maxmemory", "memory_max_bytes"),
    ("mem_fragmentation_ratio", "mem_fragmentation_ratio"),
    ("mem_fragmentation_bytes", "mem_fragmentation_bytes"),
    ("mem_clients_slaves", "mem_clients_slaves"),
    ("mem_clients_normal", "mem_clients_normal"),
    ("mem_cluster_links", "mem_cluster_links_bytes"),
    ("mem_aof_buffer", "mem_aof_buffer_bytes"),
    ("mem_replication_backlog", "mem_replication_backlog_bytes"),
    ("mem_total_replication_buffers", "mem_total_replication_buffers_bytes"),
    ("mem_not_counted_for_evict", "mem_not_counted_for_eviction_bytes"),
    ("lazyfree_pending_objects", "lazyfree_pending_objects"),
    ("lazyfreed_objects", "lazyfreed_objects"),
    ("active_defrag_running", "active_defrag_running"),
    ("migrate_cached_sockets", "migrate_cached_sockets_total"),
    ("loading", "loading_dump_file"),
    ("async_loading", "async_loading"),
    ("rdb_changes_since_last_save", "rdb_changes_since_last_save"),
    ("rdb_bgsave_in_progress", "rdb_bgsave_in_progress"),
    ("rdb_last_save_time", "rdb_last_save_timestamp_seconds"),
    ("rdb_last_bgsave_status", "rdb_last_bgsave_status"),
    ("rdb_last_bgsave_time_sec", "rdb_last_bgsave_duration_sec"),
    ("rdb_current_bgsave_time_sec", "rdb_current_bgsave_duration_sec"),
    ("rdb_saves", "rdb_saves_total"),
    ("rdb_last_cow_size", "rdb_last_cow_size_bytes"),
    ("rdb_last_load_keys_expired", "rdb_last_load_expired_keys"),
    ("rdb_last_load_keys_loaded", "rdb_last_load_loaded_keys"),
    ("aof_enabled", "aof_enabled"),
    ("aof_rewrite_in_progress", "aof_rewrite_in_progress"),
    ("aof_rewrite_scheduled", "aof_rewrite_scheduled"),
    ("aof_last_rewrite_time_sec", "aof_last_rewrite_duration_sec"),
    ("aof_current_rewrite_time_sec", "aof_current_rewrite_duration_sec"),
    ("aof_last_bgrewrite_status", "aof_last_bgrewrite_status"),
    ("aof_last_write_status", "aof_last_write_status"),
    ("aof_last_cow_size", "aof_last_cow_size_bytes"),
    ("aof_current_size", "aof_current_size_bytes"),
    ("aof_base_size", "aof_base_size_bytes"),
    ("aof_pending_rewrite", "aof_pending_rewrite"),
    ("aof_buffer_length", "aof_buffer_length"),
    ("aof_rewrite_buffer_length", "aof_rewrite_buffer_length"),
    ("aof_pending_bio_fsync", "aof_pending_bio_fsync"),
    ("aof_delayed_fsync", "aof_delayed_fsync"),
    ("instantaneous_ops_per_sec", "instantaneous_ops_per_sec"),
    ("instantaneous_input_kbps", "instantaneous_input_kbps"),
    ("instantaneous_output_kbps", "instantaneous_output_kbps"),
    ("pubsub_channels", "pubsub_channels"),
    ("pubsub_patterns", "pubsub_patterns"),
    ("pubsubshard_channels", "pubsubshard_channels"),
    ("latest_fork_usec", "latest_fork_usec"),
    ("tracking_total_keys", "tracking_total_keys"),
    ("tracking_total_items", "tracking_total_items"),
    ("tracking_total_prefixes", "tracking_total_prefixes"),
    ("expired_stale_perc", "expired_stale_percentage"),
    ("current_eviction_exceeded_time", "current_eviction_exceeded_time_ms"),
    ("connected_slaves", "connected_slaves"),
    ("min_slaves_good_slaves", "min_slaves_good_slaves"),
    ("master_repl_offset", "master_repl_offset"),
    ("second_repl_offset", "second_repl_offset"),
    ("slave_expires_tracked_keys", "slave_expires_tracked_keys"),
    ("slave_priority", "slave_priority"),
    ("repl_backlog_active", "repl_backlog_is_active"),
    ("repl_backlog_size", "replication_backlog_bytes"),
    ("repl_backlog_first_byte_offset", "repl_backlog_first_byte_offset"),
    ("repl_backlog_histlen", "repl_backlog_history_bytes"),
    ("sync_full", "replica_resyncs_full"),
    ("sync_partial_ok", "replica_partial_resync_accepted"),
    ("sync_partial_err", "replica_partial_resync_denied"),
    ("cluster_enabled", "cluster_enabled"),
    ("hz", "hz"),
    ("configured_hz", "configured_hz"),
    ("instantaneous_eventloop_cycles_per_sec", "instantaneous_eventloop_cycles_per_sec"),
    ("instantaneous_eventloop_duration_usec", "instantaneous_eventloop_duration_usec"),
    ("allocator_muzzy", "allocator_muzzy_bytes"),
    ("mem_overhead_db_hashtable_rehashing", "mem_overhead_db_hashtable_rehashing_bytes"),
    ("used_memory_vm_functions", "memory_used_vm_functions_bytes"),
    ("used_memory_functions", "memory_used_functions_bytes"),
    ("active_defrag_hits", "defrag_hits"),
    ("active_defrag_misses", "defrag_misses"),
    ("active_defrag_key_hits", "defrag_key_hits"),
    ("active_defrag_key_misses", "defrag_key_misses"),
    ("module_fork_in_progress", "module_fork_in_progress"),
    ("module_fork_last_cow_size", "module_fork_last_cow_size"),
];

const COUNTERS: &[Field] = &[
    ("total_connections_received", "connections_received_total"),
    ("total_commands_processed", "commands_processed_total"),
    ("rejected_connections", "rejected_connections_total"),
    ("total_net_input_bytes", "net_input_bytes_total"),
    ("total_net_output_bytes", "net_output_bytes_total"),
    ("total_net_repl_input_bytes", "net_repl_input_bytes_total"),
    ("total_net_repl_output_bytes", "net_repl_output_bytes_total"),
    ("expired_subkeys", "expired_subkeys_total"),
    ("expired_keys", "expired_keys_total"),
    ("expired_time_cap_reached_count", "expired_time_cap_reached_total"),
    ("expire_cycle_cpu_milliseconds", "expire_cycle_cpu_time_ms_total"),
    ("evicted_keys", "evicted_keys_total"),
    ("evicted_clients", "evicted_clients_total"),
    ("proxy_forwarded_requests", "proxy_forwarded_requests_total"),
    ("proxy_replica_reads", "proxy_replica_reads_total"),
    ("proxy_retried_requests", "proxy_retried_requests_total"),
    ("proxy_timed_out_requests", "proxy_timed_out_requests_total"),
    ("proxy_closed_connections", "proxy_closed_connections_total"),
    ("cross_shard_requests", "cross_shard_requests_total"),
    ("cross_shard_retries", "cross_shard_retries_total"),
    ("evicted_scripts", "evicted_scripts_total"),
    ("total_eviction_exceeded_time", "eviction_exceeded_time_ms_total"),
    ("keyspace_hits", "keyspace_hits_total"),
    ("keyspace_misses", "keyspace_misses_total"),
    ("used_cpu_sys", "cpu_sys_seconds_total"),
    ("used_cpu_user", "cpu_user_seconds_total"),
    ("used_cpu_sys_children", "cpu_sys_children_seconds_total"),
    ("used_cpu_user_children", "cpu_user_children_seconds_total"),
    ("used_cpu_sys_main_thread", "cpu_sys_main_thread_seconds_total"),
    ("used_cpu_user_main_thread", "cpu_user_main_thread_seconds_total"),
    ("acl_access_denied_auth", "acl_access_denied_auth_total"),
    ("acl_access_denied_cmd", "acl_access_denied_cmd_total"),
    ("acl_access_denied_key", "acl_access_denied_key_total"),
    ("acl_access_denied_channel", "acl_access_denied_channel_total"),
    ("unexpected_error_replies", "unexpected_error_replies"),
    ("total_error_replies", "total_error_replies"),
    ("dump_payload_sanitizations", "dump_payload_sanitizations"),
    ("total_reads_processed", "total_reads_processed"),
    ("total_writes_processed", "total_writes_processed"),
    ("io_threaded_reads_processed", "io_threaded_reads_processed"),
    ("io_threaded_writes_processed", "io_threaded_writes_processed"),
    ("client_query_buffer_limit_disconnections", "client_query_buffer_limit_disconnections_total"),
    ("client_output_buffer_limit_disconnections", "client_output_buffer_limit_disconnections_total"),
    ("reply_buffer_shrinks", "reply_buffer_shrinks_total"),
    ("reply_buffer_expands", "reply_buffer_expands_total"),
    ("eventloop_cycles", "eventloop_cycles_total"),
    ("eventloop_duration_sum", "eventloop_duration_sum_usec_total"),
    ("eventloop_duration_cmd_sum", "eventloop_duration_cmd_sum_usec_total"),
];

/// The fields of INFO, by name.
struct Info<'a> {
    fields: BTreeMap<&'a str, &'a str>,
}

/// The page: the text of INFO with all its sections, and what INFO does not show.
pub(crate) fn expose(engine: &Engine, cluster: Option<&Cluster>, figures: &Figures) -> String {
    let info = Info::of(&figures.info);
    let mut page = Exposition::default();
    page.family("redis_up", Kind::Gauge, "Whether the server answers.").sample(&[], 1);
    expose_instance(engine, figures.logs, &info, &mut page);
    for (fields, kind) in [(GAUGES, Kind::Gauge), (COUNTERS, Kind::Counter)] {
        for (field, name) in fields {
            if let Some(value) = info.number(field) {
                let name = format!("redis_{name}");
                page.family(&name, kind, &format!("INFO's {field}.")).sample(&[], value);
            }
        }
    }
    expose_health(&info, &mut page);
    expose_command_logs(engine, figures.logs, &mut page);
    expose_output_limits(engine, &mut page);
    if let Some(cluster) = cluster {
        expose_cluster(cluster, &mut page);
    }
    if engine.node_status.group.is_some() {
        expose_group(&engine.group_view, &mut page);
    }
    if !engine.config.site_id.is_empty() {
        expose_sites(&info, &mut page);
    }
    let seconds_left = |role| info.text(&format!("tls_{role}_cert_expires_in_seconds")).parse().ok();
    expose_certificates(["server", "client", "ca"].map(|role| (role, seconds_left(role))), &mut page);
    expose_databases(&info, &mut page);
    expose_primary(&info, &mut page);
    expose_replicas(&info, &mut page);
    expose_commands(&info, &mut page);
    expose_percentiles(&info, &mut page);
    expose_histograms(engine, &figures.latency, &info, &mut page);
    expose_delays(&figures.latency, &mut page);
    page.into_text()
}

impl<'a> Info<'a> {
    fn of(text: &'a str) -> Info<'a> {
        Info { fields: text.lines().filter_map(|line| line.split_once(':')).collect() }
    }

    fn text(&self, field: &str) -> &'a str {
        self.fields.get(field).copied().unwrap_or_default()
    }

    /// A field's number; `ok` and `err` are 1 and 0, `up` and `down` too.
    fn number(&self, field: &str) -> Option<f64> {
        match *self.fields.get(field)? {
            "ok" | "up" | "yes" => Some(1.0),
            "err" | "down" | "no" => Some(0.0),
            value => value.parse().ok(),
        }
    }

    /// Fields whose names begin with `prefix`: the rest of the name, and the parts of the value.
    fn with_prefix<'b>(&'b self, prefix: &'b str) -> impl Iterator<Item = (&'a str, Parts<'a>)> + 'b {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let named = self.fields.range::<str, _>(from).take_while(move |(name, _)| name.starts_with(prefix));
        named.map(move |(name, value)| (&name[prefix.len()..], Parts(value)))
    }

    /// The same, where the rest of the name is a number.
    fn numbered<'b>(&'b self, prefix: &'b str) -> impl Iterator<Item = Parts<'a>> + 'b {
        let numbered = |rest: &str| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit());
        self.with_prefix(prefix).filter(move |(rest, _)| numbered(rest)).map(|(_, parts)| parts)
    }
}

/// A value such as `keys=1,expires=0`.
#[derive(Clone, Copy)]
struct Parts<'a>(&'a str);

impl<'a> Parts<'a> {
    fn each(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.split(',').filter_map(|part| part.split_once('='))
    }

    fn text(self, name: &str) -> &'a str {
        self.each().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
    }

    fn number(self, name: &str) -> Option<f64> {
        self.text(name).parse().ok()
    }
}

fn expose_instance(engine: &Engine, logs: LogSummary, info: &Info<'_>, page: &mut Exposition) {
    let fields =
        ["role", "redis_version", "redis_build_id", "redis_mode", "os", "maxmemory_policy", "tcp_port"];
    let more = ["run_id", "process_id", "master_replid", "squall_version"];
    let labels: Vec<(&str, &str)> =
        fields.into_iter().chain(more).map(|field| (field, info.text(field))).collect();
    page.family("redis_instance_info", Kind::Gauge, "What this server is.").sample(&labels, 1);
    let mut gauge = |name: &str, help: &str, value: f64| {
        page.family(name, Kind::Gauge, help).sample(&[], value);
    };
    let config = &engine.config;
    gauge("redis_start_time_seconds", "When the server was started.", engine.started.unix_seconds() as f64);
    gauge("redis_config_maxclients", "The directive maxclients.", f64::from(config.maxclients));
    gauge("redis_config_maxmemory", "The directive maxmemory.", config.maxmemory_bytes as f64);
    let backlog = config.repl_backlog_bytes_max as f64;
    gauge("redis_config_repl_backlog_size", "The directive repl-backlog-size.", backlog);
    let copies = info.number("discarded_copies").unwrap_or(0.0);
    gauge("squall_discarded_copies", "Files with writes that this server has discarded in a sync.", copies);
    let backup = info.number("squall_last_backup_time").unwrap_or(0.0);
    gauge("squall_last_backup_timestamp_seconds", "When --backup last succeeded; 0 if never.", backup);
    let backup_lag = info.number("squall_backup_lag_time_sec").unwrap_or(-1.0);
    gauge("squall_backup_lag_seconds", "How far --backup --follow is behind; -1 without it.", backup_lag);
    let fork_usec = info.number("latest_fork_usec").unwrap_or(0.0);
    gauge("redis_latest_fork_seconds", "INFO's latest_fork_usec.", fork_usec / 1e6);
    gauge("redis_config_io_threads", "The directive io-threads.", f64::from(config.io_threads));
    gauge("redis_slowlog_length", "Entries of the slow log.", logs.slow as f64);
    let last = logs.last_slow;
    gauge(
        "redis_slowlog_last_id",
        "The number of its last entry.",
        last.map_or(0.0, |_| (logs.slow_total - 1) as f64),
    );
    let took = last.map_or(0.0, |(_, usec)| usec as f64 / 1e6);
    gauge("redis_last_slow_execution_duration_seconds", "How long the last slow command took.", took);
}

/// The cause is a metric of its own. As a label of the level, each change of it would restart the timer of an alert.
fn expose_health(info: &Info<'_>, page: &mut Exposition) {
    let level = Impact::by_name(info.text("squall_health")).map_or(0, |impact| impact as u8);
    let help = "INFO's squall_health: 0 for ok, 1 for unsettled, 2 for limited, 3 for an outage.";
    page.family("squall_health_level", Kind::Gauge, help).sample(&[], level);
    let cause = [("cause", info.text("squall_health_cause"))];
    page.family("squall_health_info", Kind::Gauge, "Why the server is not healthy.").sample(&cause, 1);
}

/// Writes how many seconds are left for the certificate in each role, if there is one.
pub fn expose_certificates(roles: [(&str, Option<i64>); 3], page: &mut Exposition) {
    let known = Vec::from_iter(roles.into_iter().filter_map(|(role, seconds)| Some((role, seconds?))));
    if known.is_empty() {
        return;
    }
    let help = "Seconds until a certificate in use expires; negative if it has.";
    let mut family = page.family("squall_tls_certificate_expires_in_seconds", Kind::Gauge, help);
    for (role, seconds) in known {
        family.sample(&[("certificate", role)], seconds);
    }
}

/// Length and memory of the three command logs.
fn expose_command_logs(engine: &Engine, logs: LogSummary, page: &mut Exposition) {
    let config = &engine.config;
    let figures = [
        ("slow_length", logs.slow as f64),
        ("slow_execution_max_len", config.slowlog_max_len as f64),
        ("execution_slower_than", config.slowlog_log_slower_than_us as f64),
        ("large_request_length", logs.large_requests as f64),
        ("large_request_max_len", config.commandlog_large_request_max_len as f64),
        ("request_larger_than", config.commandlog_request_larger_than_bytes as f64),
        ("large_reply_length", logs.large_replies as f64),
        ("large_reply_max_len", config.commandlog_large_reply_max_len as f64),
        ("reply_larger_than", config.commandlog_reply_larger_than_bytes as f64),
    ];
    for (name, value) in figures {
        let help = format!("COMMANDLOG's {}.", name.replace('_', " "));
        page.family(&format!("redis_commandlog_{name}"), Kind::Gauge, &help).sample(&[], value);
    }
}

fn expose_output_limits(engine: &Engine, page: &mut Exposition) {
    let limits = engine.config.client_output_buffer_limit;
    let classes = [
        ("normal", limits.normal),
        ("slave", engine.config.replica_output_limit()),
        ("pubsub", limits.pubsub),
    ];
    let help = "The limits of client-output-buffer-limit.";
    let mut family = page.family("redis_config_client_output_buffer_limit_bytes", Kind::Gauge, help);
    for (class, limit) in classes {
        family.sample(&[("class", class), ("limit", "hard")], limit.hard_bytes_max);
        family.sample(&[("class", class), ("limit", "soft")], limit.soft_bytes_max);
    }
    let help = "How long the soft limit may be exceeded.";
    let name = "redis_config_client_output_buffer_limit_overcome_seconds";
    let mut family = page.family(name, Kind::Gauge, help);
    for (class, limit) in classes {
        family.sample(&[("class", class), ("limit", "soft")], limit.soft_seconds_max);
    }
}

/// CLUSTER INFO.
fn expose_cluster(cluster: &Cluster, page: &mut Exposition) {
    let info = cluster.info();
    let figures = [
        ("cluster_state", u64::from(info.ok)),
        ("cluster_slots_assigned", info.slots_assigned as u64),
        ("cluster_slots_ok", info.slots_ok as u64),
        ("cluster_slots_pfail", info.slots_pfail as u64),
        ("cluster_slots_fail", info.slots_fail as u64),
        ("cluster_known_nodes", info.known_nodes as u64),
        ("cluster_size", info.size as u64),
        ("cluster_current_epoch", info.current_epoch.0),
        ("cluster_my_epoch", info.my_epoch.0),
    ];
    for (name, value) in figures {
        let help = format!("CLUSTER INFO's {name}.");
        page.family(&format!("redis_{name}"), Kind::Gauge, &help).sample(&[], value);
    }
    for (what, counts) in [("sent", &info.sent), ("received", &info.received)] {
        let help = format!("Messages of the cluster's bus that were {what}.");
        let name = format!("redis_cluster_messages_{what}_total");
        page.family(&name, Kind::Counter, &help).sample(&[], counts.values().sum::<u64>());
    }
}

fn expose_group(group: &GroupView, page: &mut Exposition) {
    let figures = [
        (
            "squall_group_has_primary",
            "Whether a primary of the group is known.",
            u64::from(group.has_primary()),
        ),
        ("squall_group_term", "The number of the group's last election.", group.term),
        ("squall_group_members", "Members of the group.", group.members.len() as u64),
        ("squall_group_members_online", "Members that store writes and vote.", group.online() as u64),
    ];
    for (name, help, value) in figures {
        page.family(name, Kind::Gauge, help).sample(&[], value);
    }
    let help = "By how many bytes of the stream a member is behind. Silent members have no sample.";
    let mut family = page.family("squall_group_member_lag_bytes", Kind::Gauge, help);
    for member in &group.members {
        if let Some(lag) = member.lag_bytes {
            family.sample(&[("member", &format!("{}:{}", member.host, member.port))], lag);
        }
    }
}

fn expose_sites(info: &Info<'_>, page: &mut Exposition) {
    let own = [
        ("site_takes_writes", Kind::Gauge, "Whether this primary's site takes writes."),
        ("site_log_bytes", Kind::Gauge, "The writes that are kept because a site may lack them."),
        ("site_log_max_bytes", Kind::Gauge, "The directive site-log-max-size."),
        ("site_versions", Kind::Gauge, "Keys with values that a site may lack."),
        ("site_version_bytes", Kind::Gauge, "Their size. It shares the limit with the log."),
        (
            "site_changed_keys",
            Kind::Gauge,
            "Keys with writes that a site may lack, and that have left the log.",
        ),
        ("site_backlog_bytes", Kind::Gauge, "The writes that are kept for a site that loses them."),
        ("site_overflow_bytes", Kind::Gauge, "Changed keys and versions that count for maxmemory."),
        ("site_reconciled_keys", Kind::Counter, "Keys of which a write may be lost, at any site."),
        ("site_conflicts", Kind::Counter, "Writes that met another one, of which only one is shown."),
        ("site_whole_value_bytes", Kind::Counter, "Whole values that were sent because a part changed."),
    ];
    for (field, kind, help) in own {
        let name = format!("squall_{field}{}", if matches!(kind, Kind::Counter) { "_total" } else { "" });
        if let Some(value) = info.number(field) {
            page.family(&name, kind, help).sample(&[], value);
        }
    }
    let mut family =
        page.family("squall_site_connected", Kind::Gauge, "Whether writes go to and from a site.");
    for parts in info.numbered("site_peer") {
        family.sample(&[("site", parts.text("name"))], u8::from(parts.text("state") == "connected"));
    }
    for (name, part, help) in [
        ("squall_site_lag_seconds", "lag_ms", "How old the first write is that a site lacks."),
        ("squall_site_clock_offset_seconds", "clock_offset_ms", "By how much a site's clock is ahead."),
    ] {
        let mut family = page.family(name, Kind::Gauge, help);
        for parts in info.numbered("site_peer") {
            family.sample(&[("site", parts.text("name"))], parts.number(part).unwrap_or(0.0) / 1e3);
        }
    }
}

fn expose_databases(info: &Info<'_>, page: &mut Exposition) {
    let of_databases = || info.with_prefix("db").filter(|(_, parts)| parts.number("keys").is_some());
    let families = [
        ("redis_db_keys", "keys", "Keys in a database.", 1.0),
        ("redis_db_keys_expiring", "expires", "Keys in a database that expire.", 1.0),
        ("redis_db_avg_ttl_seconds", "avg_ttl", "How long those have to live, on average.", 1e-3),
        ("redis_db_keys_subexpiry", "subexpiry", "Hashes in a database with fields that expire.", 1.0),
    ];
    for (name, part, help, unit) in families {
        let mut family = page.family(name, Kind::Gauge, help);
        for (number, parts) in of_databases() {
            family.sample(&[("db", &format!("db{number}"))], parts.number(part).unwrap_or(0.0) * unit);
        }
    }
}

/// What a replica reports about its primary.
fn expose_primary(info: &Info<'_>, page: &mut Exposition) {
    let (host, port) = (info.text("master_host"), info.text("master_port"));
    if host.is_empty() {
        return;
    }
    let labels = [("master_host", host), ("master_port", port)];
    let read_only = [labels[0], labels[1], ("read_only", info.text("slave_read_only"))];
    page.family("redis_slave_info", Kind::Gauge, "Whose replica this is.").sample(&read_only, 1);
    let families = [
        ("redis_master_link_up", "master_link_status"),
        ("redis_master_last_io_seconds_ago", "master_last_io_seconds_ago"),
        ("redis_master_sync_in_progress", "master_sync_in_progress"),
        ("redis_slave_repl_offset", "slave_repl_offset"),
        ("squall_master_dataset_refused", "master_dataset_refused"),
        ("squall_slave_last_applied_milliseconds_ago", "slave_last_applied_ms_ago"),
    ];
    for (name, field) in families {
        if let Some(value) = info.number(field) {
            page.family(name, Kind::Gauge, &format!("INFO's {field}.")).sample(&labels, value);
        }
    }
}

fn expose_replicas(info: &Info<'_>, page: &mut Exposition) {
    let families = [
        ("redis_connected_slave_offset_bytes", "offset", "What a replica has acknowledged."),
        ("redis_connected_slave_lag_seconds", "lag", "Since when a replica has not acknowledged."),
        ("squall_replica_lag_bytes", "lag_bytes", "How much of the stream a replica has not applied."),
        ("squall_replica_lag_commands", "lag_commands", "How many commands a replica has not applied."),
        ("squall_replica_lag_milliseconds", "lag_ms", "How old the first write is that a replica lacks."),
    ];
    for (name, part, help) in families {
        let mut family = page.family(name, Kind::Gauge, help);
        for parts in info.numbered("slave") {
            let labels = [
                ("slave_ip", parts.text("ip")),
                ("slave_port", parts.text("port")),
                ("slave_state", parts.text("state")),
            ];
            if let Some(value) = parts.number(part) {
                family.sample(&labels, value);
            }
        }
    }
}

fn expose_commands(info: &Info<'_>, page: &mut Exposition) {
    let families = [
        ("redis_commands_total", "calls", "Calls of a command.", 1.0),
        ("redis_commands_duration_seconds_total", "usec", "The time that they took.", 1e-6),
        ("redis_commands_rejected_calls_total", "rejected_calls", "Those refused before they began.", 1.0),
        ("redis_commands_failed_calls_total", "failed_calls", "Those that ended with an error.", 1.0),
    ];
    for (name, part, help, unit) in families {
        let mut family = page.family(name, Kind::Counter, help);
        for (command, parts) in info.with_prefix("cmdstat_") {
            family.sample(&[("cmd", command)], parts.number(part).unwrap_or(0.0) * unit);
        }
    }
    let mut family = page.family("redis_errors_total", Kind::Counter, "Errors, by their first word.");
    // An alert watches this counter, and Prometheus sees no increase in the first sample of a series.
    if !info.with_prefix("errorstat_").any(|(error, _)| error == "OOM") {
        family.sample(&[("err", "OOM")], 0.0);
    }
    for (error, parts) in info.with_prefix("errorstat_") {
        family.sample(&[("err", error)], parts.number("count").unwrap_or(0.0));
    }
}

fn expose_percentiles(info: &Info<'_>, page: &mut Exposition) {
    let help = "How long calls of a command took at most, for a share of them.";
    let mut family = page.family("redis_latency_percentiles_usec", Kind::Summary, help);
    for (command, parts) in info.with_prefix("latency_percentiles_usec_") {
        for (percentile, usec) in parts.each() {
            let percent: f64 = percentile.trim_start_matches('p').parse().unwrap_or(0.0);
            family.sample(&[("cmd", command), ("quantile", &format!("{}", percent / 100.0))], usec);
        }
        let calls = Parts(info.text(&format!("cmdstat_{command}")));
        family.part("_sum", &[("cmd", command)], calls.number("usec").unwrap_or(0.0));
        family.part("_count", &[("cmd", command)], calls.number("calls").unwrap_or(0.0));
    }
}

fn expose_histograms(engine: &Engine, latency: &LatencyMonitor, info: &Info<'_>, page: &mut Exposition) {
    let help = "How often calls of a command took how long.";
    let mut family = page.family("redis_commands_latencies_usec", Kind::Histogram, help);
    for (id, histogram) in latency.histograms() {
        let command = engine.table.row(id).full_name.as_str();
        let bucket = |family: &mut Family<'_>, bound: &str, count: u64| {
            family.part("_bucket", &[("cmd", command), ("le", bound)], count);
        };
        for (bound, count) in histogram.cumulative() {
            bucket(&mut family, &bound.to_string(), count);
        }
        bucket(&mut family, "+Inf", histogram.count());
        let usec = Parts(info.text(&format!("cmdstat_{command}"))).number("usec").unwrap_or(0.0);
        family.part("_sum", &[("cmd", command)], usec);
        family.part("_count", &[("cmd", command)], histogram.count());
    }
}

fn expose_delays(latency: &LatencyMonitor, page: &mut Exposition) {
    let help = "When something last took longer than latency-monitor-threshold.";
    let mut family = page.family("redis_latency_spike_last", Kind::Gauge, help);
    for delay in latency.delays() {
        family.sample(&[("event_name", delay.event)], delay.last_second);
    }
    let help = "How long it took then.";
    let mut family = page.family("redis_latency_spike_duration_seconds", Kind::Gauge, help);
    for delay in latency.delays() {
        family.sample(&[("event_name", delay.event)], delay.last_ms as f64 / 1e3);
    }
}
