//! Every parameter with an effect: field, type, default, name, value type and properties. Names and defaults are those of
//! Redis 8.2, or of Valkey for parameters that only Valkey has. Those without effect are in `stored.rs`.

use std::collections::{BTreeMap, BTreeSet};

use squall_store::time_series::DuplicatePolicy;

use crate::choices::*;
use crate::events::*;
use crate::kinds::*;
use crate::series::*;
use crate::sites::*;
use crate::values::*;
use crate::{Parameter, Properties, Property};

/// Declares `Config`, its defaults and the table of parameters. The format of a row is `field: Type =
/// default, "name" ("alias"), KIND, Property Property;`. Its doc comment is its meaning in `docs/configuration.md`.
macro_rules! parameters {
    ($( $(#[doc = $meaning:literal])* $field:ident : $type:ty = $default:expr, $name:literal $( ($alias:literal) )*, $kind:expr $(, $($property:ident)+ )? ; )*) => {
        /// The values of all parameters.
        #[derive(Clone, Debug, PartialEq)]
        pub struct Config {
            $( $(#[doc = $meaning])* pub $field: $type, )*
            /// The absolute path of the configuration file, or empty.
            pub config_file: String,
            /// Values of parameters without effect, if they were set.
            pub stored: BTreeMap<&'static str, String>,
            /// The parameters that arguments of `loadmodule` lines have set.
            pub set_by_module_arguments: BTreeSet<&'static str>,
            /// The `user` lines: a name and its rules.
            pub users: Vec<String>,
            /// The `rename-command` lines: the original name and the new one, which is empty for disabled
            /// commands.
            pub renamed_commands: Vec<(String, String)>,
            /// Messages about ignored lines, for the log.
            pub ignored_lines: Vec<String>,
        }

        impl Default for Config {
            fn default() -> Config {
                Config {
                    $( $field: $default, )*
                    config_file: String::new(),
                    stored: BTreeMap::new(),
                    set_by_module_arguments: BTreeSet::new(),
                    users: Vec::new(),
                    renamed_commands: Vec::new(),
                    ignored_lines: Vec::new(),
                }
            }
        }

        pub(super) static PARAMETERS: &[Parameter] = &[$(
            Parameter {
                name: $name,
                aliases: &[$($alias),*],
                meaning: concat!($($meaning),*).trim_ascii(),
                properties: Properties::of(&[$( $(Property::$property),+ )?]),
                has_several_words: has_several_words::<$type, _>(&$kind),
                set: |config, words| $kind.parse_onto(&mut config.$field, words),
                show: |config| $kind.show(&config.$field),
                without_effect: None,
            },
        )*];
    };
}

pub(super) const fn has_several_words<T, K: Kind<T>>(_kind: &K) -> bool {
    K::HAS_SEVERAL_WORDS
}

pub(super) const COUNT: Integer = Integer::from(0);
const PORT: Integer = Integer::within(0, 65535);
pub(super) const LONG: Integer = Integer::long_from(0);
pub(super) const POSITIVE: Integer = Integer::long_from(1);
pub(super) const U32_MAX: i64 = u32::MAX as i64;
pub(super) const BYTES: Memory = Memory::from(0);
const APPEND_FILE_NAME: FileName = FileName { refusal: "appendfilename can't be a path, just a filename" };
const BACKUP_DIR_NAME: FileName = FileName { refusal: "backupdirname can't be a path, just a dirname" };
const APPEND_DIR_NAME: FileName = FileName { refusal: "appenddirname can't be a path, just a dirname" };
const DB_FILE_NAME: FileName = FileName { refusal: "dbfilename can't be a path, just a filename" };

parameters! {
    // Queries.
    search_default_dialect: u8 = 1, "search-default-dialect", Integer::within(1, 4);
    search_default_scorer: SearchScorer = SearchScorer::Bm25Std, "search-default-scorer", OneOf;
    search_timeout_ms: u64 = 500, "search-timeout", LONG;
    search_on_timeout: SearchOnTimeout = SearchOnTimeout::Return, "search-on-timeout", OneOf;
    search_prefix_bytes_min: u32 = 2, "search-min-prefix", LONG.clamped(0, U32_MAX);
    search_expansions_max: u32 = 200, "search-max-prefix-expansions", LONG.clamped(0, U32_MAX);
    search_results_max: u64 = 1_000_000, "search-max-search-results", LONG;
    search_cursor_idle_max_ms: u64 = 300_000, "search-cursor-max-idle", LONG;
    search_cursors_max: u64 = 128, "search-index-cursor-limit", LONG;
    search_aggregate_results_max: u64 = 1 << 31, "search-max-aggregate-results", Integer::within(0, 1 << 31);
    search_aggregate_groups_max: u64 = 1_000_000, "search-max-aggregate-groups", Integer::within(1, 1 << 26);
    search_stem_len_min: u32 = 4, "search-min-stem-len", Integer::within(2, U32_MAX);
    search_phonetic_len_min: u64 = 3, "search-min-phonetic-term-len", POSITIVE;
    search_multi_text_slop: u32 = 100, "search-multi-text-slop", Integer::within(1, U32_MAX), Immutable;
    search_bm25std_tanh_factor: u32 = 4, "search-bm25std-tanh-factor", Integer::within(1, 10_000);
    search_unstable_features: bool = false, "search-enable-unstable-features", YesNo;

    // Defaults of new time series and filters.
    ts_retention_ms: u64 = 0, "ts-retention-policy", LONG;
    ts_duplicate_policy: DuplicatePolicy = DuplicatePolicy::Block, "ts-duplicate-policy", OneOf;
    ts_chunk_bytes: u32 = 4096, "ts-chunk-size-bytes", ChunkSize;
    ts_ignore_time_diff_max_ms: u64 = 0, "ts-ignore-max-time-diff", LONG;
    ts_ignore_value_diff_max: f64 = 0.0, "ts-ignore-max-val-diff", Float::NotNegative;
    ts_compaction_policy: CompactionPolicy = CompactionPolicy::default(), "ts-compaction-policy", CompactionRules;
    ts_compaction_encoding: SeriesEncoding = SeriesEncoding::Compressed, "ts-encoding", OneOf;
    bf_error_rate: f64 = 0.01, "bf-error-rate", Float::Probability;
    bf_initial_size: u64 = 100, "bf-initial-size", InRange(1, 1 << 30);
    bf_expansion: u32 = 2, "bf-expansion-factor", InRange(0, 1 << 15);
    cf_initial_size: u64 = 1024, "cf-initial-size", InRange(2, 1 << 30);
    cf_bucket_size: u8 = 2, "cf-bucket-size", InRange(1, 255);
    cf_iterations_max: u16 = 20, "cf-max-iterations", InRange(1, 65_535);
    cf_expansion: u16 = 1, "cf-expansion-factor", InRange(0, 1 << 15);
    cf_layers_max: u32 = 32, "cf-max-expansions", InRange(1, 1 << 16);

    // Network and clients.
    bind: Vec<String> = vec!["*".into(), "-::*".into()], "bind", WordList;
    bind_source_addr: String = String::new(), "bind-source-addr", Text;
    port: u16 = 6379, "port", PORT;
    protected_mode: bool = true, "protected-mode", YesNo;
    tcp_backlog: u32 = 511, "tcp-backlog", COUNT, Immutable;
    tcp_keepalive_seconds: u64 = 300, "tcp-keepalive", COUNT;
    timeout_seconds: u64 = 0, "timeout", COUNT;
    unixsocket: String = String::new(), "unixsocket", Text, Immutable;
    unixsocketperm: u32 = 0, "unixsocketperm", Octal, Immutable;
    unixsocketgroup: String = String::new(), "unixsocketgroup", Text, Immutable;
    maxclients: u32 = 10000, "maxclients", Integer::within(1, u32::MAX as i64);
    maxmemory_clients: MemoryShare = MemoryShare::Bytes(0), "maxmemory-clients", MemoryOrPercent;
    client_query_buffer_bytes_max: u64 = 1 << 30, "client-query-buffer-limit", Memory::from(1 << 20);
    proto_bulk_bytes_max: u64 = 512 << 20, "proto-max-bulk-len", Memory::from(1 << 20);
    client_output_buffer_limit: OutputLimits = OutputLimits::DEFAULT, "client-output-buffer-limit", OutputLimitClasses;
    tracking_table_max_keys: u64 = 1_000_000, "tracking-table-max-keys", LONG;
    requirepass: String = String::new(), "requirepass", Text, Sensitive;

    // Process and log.
    daemonize: bool = false, "daemonize", YesNo, Immutable;
    supervised: Supervision = Supervision::No, "supervised", OneOf, Immutable;
    pidfile: String = String::new(), "pidfile", Text, Immutable;
    loglevel: LogLevel = LogLevel::Notice, "loglevel", OneOf;
    logfile: String = String::new(), "logfile", Text, Immutable;
    log_format: LogFormat = LogFormat::Legacy, "log-format", OneOf;
    log_timestamp_format: LogTimestampFormat = LogTimestampFormat::Legacy, "log-timestamp-format", OneOf;
    syslog_enabled: bool = false, "syslog-enabled", YesNo, Immutable;
    syslog_ident: String = "redis".into(), "syslog-ident", Text, Immutable;
    syslog_facility: SyslogFacility = SyslogFacility::Local0, "syslog-facility", OneOf, Immutable;
    io_threads: u32 = 1, "io-threads", Integer::within(1, 128);
    slow_read_elements_min: u32 = 5_000, "slow-read-min-elements", Integer::from(1);
    disable_thp: bool = true, "disable-thp", YesNo, Immutable;
    shutdown_timeout_seconds: u64 = 10, "shutdown-timeout", COUNT;
    shutdown_on_sigint: ShutdownWish = ShutdownWish::default(), "shutdown-on-sigint", ShutdownWords;
    shutdown_on_sigterm: ShutdownWish = ShutdownWish::default(), "shutdown-on-sigterm", ShutdownWords;
    enable_protected_configs: Protection = Protection::No, "enable-protected-configs", OneOf, Immutable;
    enable_debug_command: Protection = Protection::No, "enable-debug-command", OneOf, Immutable;
    enable_module_command: Protection = Protection::No, "enable-module-command", OneOf, Immutable;
    availability_zone: String = String::new(), "availability-zone", Text;

    // Keyspace.
    databases: u32 = 16, "databases", Integer::from(1), Immutable;
    hash_seed: String = String::new(), "hash-seed", Text, Immutable;
    hz: u32 = 10, "hz", COUNT.clamped(1, 500);
    notify_keyspace_events: EventClasses = EventClasses::default(), "notify-keyspace-events", EventLetters;
    maxmemory_bytes: u64 = 0, "maxmemory", Memory::any();
    maxmemory_policy: EvictionPolicy = EvictionPolicy::NoEviction, "maxmemory-policy", OneOf;
    maxmemory_samples: u32 = 5, "maxmemory-samples", Integer::from(1);
    lfu_log_factor: u32 = 10, "lfu-log-factor", COUNT;
    lfu_decay_time_minutes: u32 = 1, "lfu-decay-time", COUNT;
    lazyfree_lazy_eviction: bool = false, "lazyfree-lazy-eviction", YesNo;
    import_mode: bool = false, "import-mode", YesNo;
    lazyfree_lazy_expire: bool = false, "lazyfree-lazy-expire", YesNo;
    lazyfree_lazy_server_del: bool = false, "lazyfree-lazy-server-del", YesNo;
    hash_max_listpack_entries: u64 = 512, "hash-max-listpack-entries" ("hash-max-ziplist-entries"), LONG;
    hash_max_listpack_value_bytes: u64 = 64, "hash-max-listpack-value" ("hash-max-ziplist-value"), BYTES;
    list_max_listpack_size: i32 = -2, "list-max-listpack-size" ("list-max-ziplist-size"),
        Integer::within(i32::MIN as i64, i32::MAX as i64);
    set_max_intset_entries: u64 = 512, "set-max-intset-entries", LONG;
    set_max_listpack_entries: u64 = 128, "set-max-listpack-entries", LONG;
    set_max_listpack_value_bytes: u64 = 64, "set-max-listpack-value", BYTES;
    zset_max_listpack_entries: u64 = 128, "zset-max-listpack-entries" ("zset-max-ziplist-entries"), LONG;
    zset_max_listpack_value_bytes: u64 = 64, "zset-max-listpack-value" ("zset-max-ziplist-value"), BYTES;
    hll_sparse_bytes_max: u64 = 3000, "hll-sparse-max-bytes", BYTES;
    stream_node_bytes_max: u64 = 4096, "stream-node-max-bytes", BYTES;
    stream_node_max_entries: u64 = 100, "stream-node-max-entries", LONG;
    stream_idmp_seconds: u64 = 100, "stream-idmp-duration", Integer::within(1, 86_400);
    stream_idmp_messages_max: u64 = 100, "stream-idmp-maxsize", Integer::within(1, 10_000);
    busy_reply_threshold_ms: u64 = 5000, "busy-reply-threshold" ("lua-time-limit"), LONG;

    // Persistence.
    dir: String = ".".into(), "dir", Text, Protected;
    dbfilename: String = "dump.rdb".into(), "dbfilename", DB_FILE_NAME, Protected;
    save: Vec<SavePoint> = DEFAULT_SAVE_POINTS.to_vec(), "save", SavePoints;
    stop_writes_on_bgsave_error: bool = true, "stop-writes-on-bgsave-error", YesNo;
    rdbcompression: bool = true, "rdbcompression", YesNo;
    rdbchecksum: bool = true, "rdbchecksum", YesNo, Immutable;
    rdb_save_incremental_fsync: bool = true, "rdb-save-incremental-fsync", YesNo;
    rdb_key_save_delay_us: i32 = 0, "rdb-key-save-delay", Integer::within(i32::MIN as i64, i32::MAX as i64);
    key_load_delay_us: i32 = 0, "key-load-delay", Integer::within(i32::MIN as i64, i32::MAX as i64);
    appendonly: bool = false, "appendonly", YesNo;
    appendfilename: String = "appendonly.aof".into(), "appendfilename", APPEND_FILE_NAME, Immutable;
    backupdirname: String = "backupdir".into(), "backupdirname", BACKUP_DIR_NAME, Immutable;
    backup_sealed_ttl_seconds: u64 = 0, "backup-sealed-ttl", Integer::long_from(0);
    preload_file: String = String::new(), "preload-file", Text, Immutable;
    appenddirname: String = "appendonlydir".into(), "appenddirname", APPEND_DIR_NAME, Immutable;
    appendfsync: AppendFsync = AppendFsync::Everysec, "appendfsync", OneOf;
    no_appendfsync_on_rewrite: bool = false, "no-appendfsync-on-rewrite", YesNo;
    auto_aof_rewrite_percentage: u32 = 100, "auto-aof-rewrite-percentage", COUNT;
    auto_aof_rewrite_min_size_bytes: u64 = 64 << 20, "auto-aof-rewrite-min-size", BYTES;
    aof_load_truncated: bool = true, "aof-load-truncated", YesNo;
    aof_load_corrupt_tail_bytes_max: u64 = 0, "aof-load-corrupt-tail-max-size", BYTES;
    aof_use_rdb_preamble: bool = true, "aof-use-rdb-preamble", YesNo;
    aof_rewrite_incremental_fsync: bool = true, "aof-rewrite-incremental-fsync", YesNo;
    aof_timestamp_enabled: bool = false, "aof-timestamp-enabled", YesNo;
    aof_history_bytes_max: u64 = 0, "aof-history-max-size", BYTES;
    aof_disable_auto_gc: bool = false, "aof-disable-auto-gc", YesNo;

    // Replication.
    replicaof: Option<(String, u16)> = None, "replicaof" ("slaveof"), PrimaryAddress, Immutable;
    masteruser: String = String::new(), "masteruser" ("primaryuser"), Text, Sensitive;
    masterauth: String = String::new(), "masterauth" ("primaryauth"), Text, Sensitive;
    replica_serve_stale_data: bool = true, "replica-serve-stale-data" ("slave-serve-stale-data"), YesNo;
    replica_read_only: bool = true, "replica-read-only" ("slave-read-only"), YesNo;
    replica_ignore_maxmemory: bool = true, "replica-ignore-maxmemory" ("slave-ignore-maxmemory"), YesNo;
    replica_priority: u32 = 100, "replica-priority" ("slave-priority"), COUNT;
    replica_announced: bool = true, "replica-announced", YesNo;
    replica_announce_ip: String = String::new(), "replica-announce-ip" ("slave-announce-ip"), Text;
    replica_announce_port: u16 = 0, "replica-announce-port" ("slave-announce-port"), PORT;
    group_members: Vec<(String, u16)> = Vec::new(), "group-members", GroupMembers, Immutable;
    group_timeout_ms: u64 = 400, "group-timeout", Integer::within(50, 60_000), Immutable;
    group_name: String = "mymaster".into(), "group-name", Text, Immutable;
    group_sentinel_port: u16 = 0, "group-sentinel-port", PORT, Immutable;
    site_id: String = String::new(), "site-id", SiteName, Immutable;
    site_peers: Vec<SitePeer> = Vec::new(), "site-peers", SitePeers;
    site_log_bytes_max: u64 = 1 << 30, "site-log-max-size", Memory::from(1 << 14);
    repl_ping_replica_period_seconds: u64 = 10, "repl-ping-replica-period" ("repl-ping-slave-period"), Integer::from(1);
    repl_timeout_seconds: u64 = 60, "repl-timeout", Integer::from(1);
    repl_backlog_bytes_max: u64 = 1 << 20, "repl-backlog-size", Memory::from(1);
    repl_backlog_ttl_seconds: u64 = 3600, "repl-backlog-ttl", LONG;
    repl_rewind: bool = true, "repl-rewind", YesNo;
    repl_throttle_writes: bool = true, "repl-throttle-writes", YesNo;
    repl_diskless_sync: bool = true, "repl-diskless-sync", YesNo;
    repl_diskless_sync_delay_seconds: u64 = 5, "repl-diskless-sync-delay", COUNT;
    repl_diskless_sync_max_replicas: u32 = 0, "repl-diskless-sync-max-replicas", COUNT;
    replica_keep_dataset: bool = true, "replica-keep-dataset", YesNo;
    repl_diskless_load: DisklessLoad = DisklessLoad::Disabled, "repl-diskless-load", OneOf;
    min_replicas_to_write: u32 = 0, "min-replicas-to-write" ("min-slaves-to-write"), COUNT;
    min_replicas_max_lag_seconds: u64 = 10, "min-replicas-max-lag" ("min-slaves-max-lag"), COUNT;

    // Cluster.
    cluster_enabled: bool = false, "cluster-enabled", YesNo, Immutable;
    cluster_config_file: String = "nodes.conf".into(), "cluster-config-file", Text, Immutable;
    cluster_databases: u32 = 1, "cluster-databases", Integer::from(1), Immutable;
    cluster_slot_migration_log_max: u32 = 1_000, "cluster-slot-migration-log-max-len", COUNT;
    cluster_accept_bus_secret: bool = false, "cluster-accept-bus-secret", YesNo;
    cluster_port: u16 = 0, "cluster-port", PORT, Immutable;
    cluster_node_timeout_ms: u64 = 15000, "cluster-node-timeout", LONG;
    cluster_ping_interval_ms: u32 = 0, "cluster-ping-interval", COUNT;
    cluster_replica_validity_factor: u32 = 10,
        "cluster-replica-validity-factor" ("cluster-slave-validity-factor"), COUNT;
    cluster_replica_no_failover: bool = false, "cluster-replica-no-failover" ("cluster-slave-no-failover"), YesNo;
    cluster_election_delay_ms: i64 = -1, "cluster-election-delay", Integer::within(-1, 60_000);
    cluster_manual_failover_timeout_ms: u32 = 5_000, "cluster-manual-failover-timeout", Integer::from(1);
    cluster_blacklist_ttl_seconds: u64 = 60, "cluster-blacklist-ttl", LONG;
    cluster_migration_barrier: u32 = 1, "cluster-migration-barrier", COUNT;
    cluster_allow_replica_migration: bool = true, "cluster-allow-replica-migration", YesNo;
    cluster_require_full_coverage: bool = true, "cluster-require-full-coverage", YesNo;
    cluster_allow_reads_when_down: bool = false, "cluster-allow-reads-when-down", YesNo;
    cluster_allow_pubsubshard_when_down: bool = true, "cluster-allow-pubsubshard-when-down", YesNo;
    cluster_link_sendbuf_bytes_max: u64 = 0, "cluster-link-sendbuf-limit", Memory::any();
    cluster_quick_failover: bool = true, "cluster-quick-failover", YesNo;
    cluster_full_gossip_nodes_max: u32 = 32, "cluster-full-gossip-nodes-max", COUNT;
    cluster_announce_ip: String = String::new(), "cluster-announce-ip", Text;
    cluster_announce_port: u16 = 0, "cluster-announce-port", PORT;
    cluster_announce_tls_port: u16 = 0, "cluster-announce-tls-port", PORT;
    cluster_announce_bus_port: u16 = 0, "cluster-announce-bus-port", PORT;
    cluster_announce_hostname: String = String::new(), "cluster-announce-hostname", NodeLabel;
    cluster_announce_human_nodename: String = String::new(), "cluster-announce-human-nodename", NodeLabel;
    cluster_announce_client_ipv4: String = String::new(), "cluster-announce-client-ipv4", ClientAddress::Ipv4;
    cluster_announce_client_ipv6: String = String::new(), "cluster-announce-client-ipv6", ClientAddress::Ipv6;
    cluster_announce_client_port: u16 = 0, "cluster-announce-client-port", PORT;
    cluster_announce_client_tls_port: u16 = 0, "cluster-announce-client-tls-port", PORT;
    cluster_config_save_behavior: ConfigSaveBehavior = ConfigSaveBehavior::BestEffort,
        "cluster-config-save-behavior", OneOf;
    slot_migration_rest_bytes_max: i64 = 64 << 10, "slot-migration-max-failover-repl-bytes", Integer::long_from(-1);
    cluster_preferred_endpoint_type: PreferredEndpoint = PreferredEndpoint::Ip,
        "cluster-preferred-endpoint-type", OneOf;
    cluster_slot_stats_enabled: bool = false, "cluster-slot-stats-enabled", YesNo;

    // Access control.
    aclfile: String = String::new(), "aclfile", Text, Immutable;
    acllog_max_len: u64 = 128, "acllog-max-len", LONG;
    acl_pubsub_default: PubSubDefault = PubSubDefault::ResetChannels, "acl-pubsub-default", OneOf;

    // Latency and slow commands.
    slowlog_log_slower_than_us: i64 = 10000, "slowlog-log-slower-than" ("commandlog-execution-slower-than"),
        Integer::long_from(-1);
    slowlog_max_len: u64 = 128, "slowlog-max-len" ("commandlog-slow-execution-max-len"), LONG;
    slowlog_entry_words_max: u32 = 32, "slowlog-entry-max-argc", Integer::within(2, i32::MAX as i64);
    slowlog_entry_word_bytes_max: u64 = 128, "slowlog-entry-max-string-len", Integer::long_from(1);
    commandlog_request_larger_than_bytes: i64 = 1 << 20, "commandlog-request-larger-than", Integer::long_from(-1);
    commandlog_large_request_max_len: u64 = 128, "commandlog-large-request-max-len", LONG;
    commandlog_reply_larger_than_bytes: i64 = 1 << 20, "commandlog-reply-larger-than", Integer::long_from(-1);
    commandlog_large_reply_max_len: u64 = 128, "commandlog-large-reply-max-len", LONG;
    latency_monitor_threshold_ms: u64 = 0, "latency-monitor-threshold", LONG;
    latency_tracking: bool = true, "latency-tracking", YesNo;
    latency_tracking_info_percentiles: Vec<f64> = vec![50.0, 99.0, 99.9],
        "latency-tracking-info-percentiles", Percentiles;

    // The Prometheus endpoint. It listens on the loopback address unless `metrics-bind` is set.
    metrics_port: u16 = 0, "metrics-port", PORT;
    metrics_bind: Vec<String> = vec!["127.0.0.1".into(), "-::1".into()], "metrics-bind", WordList;

    // TLS.
    tls_port: u16 = 0, "tls-port", PORT;
    tls_cert_file: String = String::new(), "tls-cert-file", Text;
    tls_key_file: String = String::new(), "tls-key-file", Text;
    tls_key_file_pass: String = String::new(), "tls-key-file-pass", Text, Sensitive;
    tls_client_cert_file: String = String::new(), "tls-client-cert-file", Text;
    tls_client_key_file: String = String::new(), "tls-client-key-file", Text;
    tls_client_key_file_pass: String = String::new(), "tls-client-key-file-pass", Text, Sensitive;
    tls_ca_cert_file: String = String::new(), "tls-ca-cert-file", Text;
    tls_ca_cert_dir: String = String::new(), "tls-ca-cert-dir", Text;
    tls_auth_clients: TlsAuthClients = TlsAuthClients::Yes, "tls-auth-clients", OneOf;
    tls_auth_clients_user: CertificateUser = CertificateUser::Off, "tls-auth-clients-user", OneOf;
    tls_auto_reload_interval_seconds: u64 = 0, "tls-auto-reload-interval", COUNT;
    tls_replication: bool = false, "tls-replication", YesNo;
    tls_cluster: bool = false, "tls-cluster", YesNo;
    tls_protocols: String = String::new(), "tls-protocols", Text;
    tls_ciphers: String = String::new(), "tls-ciphers", Text;
    tls_ciphersuites: String = String::new(), "tls-ciphersuites", Text;
    tls_prefer_server_ciphers: bool = false, "tls-prefer-server-ciphers", YesNo;
    tls_session_caching: bool = true, "tls-session-caching", YesNo;
    tls_session_cache_size: u32 = 20480, "tls-session-cache-size", COUNT;
    tls_session_cache_timeout_seconds: u64 = 300, "tls-session-cache-timeout", COUNT;
}

const DEFAULT_SAVE_POINTS: [SavePoint; 3] = [
    SavePoint { seconds: 3600, changes: 1 },
    SavePoint { seconds: 300, changes: 100 },
    SavePoint { seconds: 60, changes: 10000 },
];
