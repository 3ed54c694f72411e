//! The parameters that are fields of `Config`: field, type, default, name, value type and properties. Names and defaults are
//! those of Redis 8.2, or of Valkey for parameters that only Valkey has. Those without effect are in `stored.rs`.

use std::collections::{BTreeMap, BTreeSet};

use squall_store::time_series::DuplicatePolicy;

use crate::choices::*;
use crate::compression::SnapshotCompression;
use crate::events::*;
use crate::imitation::{Imitated, ImitatedName};
use crate::kinds::*;
use crate::password_files::PasswordFiles;
use crate::series::*;
use crate::server_release::ReleaseName;
use crate::shards::Shard;
use crate::sites::*;
use crate::values::*;
use crate::{Parameter, Properties, Property};

/// Declares `Config`, its defaults and the table of parameters. The format of a row is `field: Type =
/// default, "name" ("alias"), KIND, Property Property;`. Its doc comment is its meaning in `docs/configuration.md`.
macro_rules! parameters {
    ($( $(#[doc = $meaning:literal])* $field:ident : $type:ty = $default:expr, $name:literal $( ($alias:literal) )*, $kind:expr $(, $($property:ident)+ )? ; )*) => {
        /// The values of all parameters. `Config::default()` lacks the defaults that `implied.rs` gives to a configuration
        /// when it is read, so it keeps no append-only file.
        #[derive(Clone, Debug, PartialEq)]
        pub struct Config {
            $( $(#[doc = $meaning])* pub $field: $type, )*
            /// The absolute path of the configuration file, or empty.
            pub config_file: String,
            /// The parameters that the user has set, in the configuration or with CONFIG SET.
            pub named: BTreeSet<&'static str>,
            /// The values of the parameters without effect, if they were set.
            pub stored: BTreeMap<&'static str, String>,
            /// The parameters that arguments of `loadmodule` lines have set.
            pub set_by_module_arguments: BTreeSet<&'static str>,
            /// The words of the `user` lines: a name and its rules.
            pub users: Vec<Vec<Vec<u8>>>,
            /// The `rename-command` lines: the original name and the new one, which is empty for disabled
            /// commands.
            pub renamed_commands: Vec<(String, String)>,
            /// Messages about ignored or doubtful lines, for the log.
            pub ignored_lines: Vec<String>,
            /// Set for each node of a server with several shards.
            pub shard: Option<Shard>,
            /// Whether `threads` is `auto`. `io_threads` always holds the number that is in force.
            pub has_automatic_threads: bool,
            /// How many cores the process may use, as given to [`Config::set_cores`].
            pub cores: usize,
            /// The share of the memory limit, if `maxmemory` was given as one. `maxmemory_bytes` always holds bytes.
            pub maxmemory_percent: Option<u8>,
            /// The bytes that the process may use, as given to [`Config::set_memory_limit`].
            pub memory_limit: Option<u64>,
            /// The files from which passwords were read.
            pub password_files: PasswordFiles,
            /// Whether `replicaof` was given where CONFIG REWRITE cannot change it: on the command line, on standard
            /// input, or in an included file.
            pub replicaof_outlives_rewrite: bool,
            /// Whether `group_members` comes from `group.conf`, because the server has entered its group while it was running.
            pub has_entered_group: bool,
            /// The last list of a group that this server has left because it ended, as `group.ended` has it.
            pub ended_group: Option<String>,
            pub passes: crate::passes::Passes,
        }

        impl Default for Config {
            fn default() -> Config {
                Config {
                    $( $field: $default, )*
                    config_file: String::new(),
                    named: BTreeSet::new(),
                    stored: BTreeMap::new(),
                    set_by_module_arguments: BTreeSet::new(),
                    users: Vec::new(),
                    renamed_commands: Vec::new(),
                    ignored_lines: Vec::new(),
                    shard: None,
                    has_entered_group: false,
                    ended_group: None,
                    passes: crate::passes::Passes::default(),
                    has_automatic_threads: false,
                    cores: 1,
                    maxmemory_percent: None,
                    memory_limit: None,
                    password_files: PasswordFiles::default(),
                    replicaof_outlives_rewrite: false,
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
    /// Query dialect of requests that have no `DIALECT`.
    search_default_dialect: u8 = 1, "search-default-dialect", Integer::within(1, 4);
    /// Scoring function of queries that have no `SCORER`.
    search_default_scorer: SearchScorer = SearchScorer::Bm25Std, "search-default-scorer", OneOf;
    /// Milliseconds of work that a query without `TIMEOUT` may take; 0 for no limit.
    search_timeout_ms: u64 = 10_000, "search-timeout", LONG;
    /// Whether a query that cannot be answered in full returns an error (`fail`) or partial results (`return`).
    search_on_timeout: SearchOnTimeout = SearchOnTimeout::Fail, "search-on-timeout", OneOf;
    /// Fewest bytes in the prefix of a query like `sho*`.
    search_prefix_bytes_min: u32 = 2, "search-min-prefix", LONG.clamped(0, U32_MAX);
    /// Most terms that a prefix or another pattern expands to; 0 for no limit.
    search_expansions_max: u32 = 0, "search-max-prefix-expansions", LONG.clamped(0, U32_MAX);
    /// Most results that `LIMIT` may ask for in FT.SEARCH and FT.HYBRID.
    search_results_max: u64 = 1_000_000, "search-max-search-results", LONG;
    /// Most milliseconds that an unused cursor of a query is kept.
    search_cursor_idle_max_ms: u64 = 300_000, "search-cursor-max-idle", LONG;
    /// Most open cursors of one index.
    search_cursors_max: u64 = 128, "search-index-cursor-limit", LONG;
    /// Most rows that FT.AGGREGATE returns, and that its `LIMIT` may ask for.
    search_aggregate_results_max: u64 = 1 << 31, "search-max-aggregate-results", Integer::within(0, 1 << 31);
    /// Most groups of a `GROUPBY`; more are an error.
    search_aggregate_groups_max: u64 = 1_000_000, "search-max-aggregate-groups", Integer::within(1, 1 << 26);
    /// Bytes of the shortest word that is stemmed.
    search_stem_len_min: u32 = 4, "search-min-stem-len", Integer::within(2, U32_MAX);
    /// Bytes of the shortest word that gets a phonetic code.
    search_phonetic_len_min: u64 = 3, "search-min-phonetic-term-len", POSITIVE;
    /// Gap, in term positions, between the values of a multi-value `TEXT` field.
    search_multi_text_slop: u32 = 100, "search-multi-text-slop", Integer::within(0, U32_MAX), Immutable;
    /// Divisor of the score before the scorer `BM25STD.TANH` applies tanh.
    search_bm25std_tanh_factor: u32 = 4, "search-bm25std-tanh-factor", Integer::within(1, 10_000);

    // Defaults of new time series and filters.
    /// Default retention of a new time series in milliseconds; 0 keeps all samples.
    ts_retention_ms: u64 = 0, "ts-retention-policy", LONG;
    /// What a new time series does by default with a second sample for one timestamp.
    ts_duplicate_policy: DuplicatePolicy = DuplicatePolicy::Block, "ts-duplicate-policy", OneOf;
    /// Default chunk size of a new time series in bytes.
    ts_chunk_bytes: u32 = 4096, "ts-chunk-size-bytes", ChunkSize;
    /// Default of `IGNORE`: most milliseconds between the last sample and one that is dropped.
    ts_ignore_time_diff_max_ms: u64 = 0, "ts-ignore-max-time-diff", LONG;
    /// Default of `IGNORE`: largest difference between the last value and one that is dropped.
    ts_ignore_value_diff_max: f64 = 0.0, "ts-ignore-max-val-diff", Float::NotNegative;
    /// Compaction rules for each series that TS.ADD, TS.INCRBY or TS.DECRBY creates.
    ts_compaction_policy: CompactionPolicy = CompactionPolicy::default(), "ts-compaction-policy", CompactionRules;
    /// Whether the series that `ts-compaction-policy` creates are compressed.
    ts_compaction_encoding: SeriesEncoding = SeriesEncoding::Compressed, "ts-encoding", OneOf;
    /// False positive rate of a Bloom filter that is created without one.
    bf_error_rate: f64 = 0.01, "bf-error-rate", Float::Probability;
    /// Capacity, in items, of a Bloom filter that is created without one.
    bf_initial_size: u64 = 100, "bf-initial-size", InRange(1, 1 << 30);
    /// Default growth factor from one layer of a Bloom filter to the next; 0 for no growth.
    bf_expansion: u32 = 2, "bf-expansion-factor", InRange(0, 1 << 15);
    /// Capacity, in items, of a cuckoo filter that is created without one.
    cf_initial_size: u64 = 1024, "cf-initial-size", InRange(2, 1 << 30);
    /// Default number of fingerprints in a bucket of a cuckoo filter.
    cf_bucket_size: u8 = 2, "cf-bucket-size", InRange(1, 255);
    /// Default number of relocations that a cuckoo filter tries before it counts as full.
    cf_iterations_max: u16 = 20, "cf-max-iterations", InRange(1, 65_535);
    /// Default growth factor from one layer of a cuckoo filter to the next; 0 for no growth.
    cf_expansion: u16 = 1, "cf-expansion-factor", InRange(0, 1 << 15);
    /// Most layers of a cuckoo filter; values above 1,024 count as 1,024.
    cf_layers_max: u32 = 32, "cf-max-expansions", InRange(1, 1 << 16);

    // Network and clients.
    /// Addresses to listen on. One that begins with `-` is skipped if the machine lacks it.
    bind: Vec<String> = vec!["*".into(), "-::*".into()], "bind", WordList;
    /// Local address of connections to other servers; empty leaves the choice to the system.
    bind_source_addr: String = String::new(), "bind-source-addr", Text;
    /// TCP port for clients without TLS; 0 for none, which is the default beside a `tls-port`.
    port: u16 = 6379, "port", PORT;
    /// Serve only local clients while the user `default` has no password.
    protected_mode: bool = true, "protected-mode", YesNo;
    /// Length of the kernel's queue of connections that are not accepted yet.
    tcp_backlog: u32 = 511, "tcp-backlog", COUNT, Immutable;
    /// Seconds of silence before TCP keepalive probes a connection; 0 for never.
    tcp_keepalive_seconds: u64 = 300, "tcp-keepalive", COUNT;
    /// Seconds after which an idle client is disconnected; 0 for never.
    timeout_seconds: u64 = 0, "timeout", COUNT;
    /// Path of a Unix socket to listen on; empty for none.
    unixsocket: String = String::new(), "unixsocket", Text, Immutable;
    /// Permissions of the Unix socket, in octal; 0 leaves them to the umask.
    unixsocketperm: u32 = 0, "unixsocketperm", Octal, Immutable;
    /// Group that owns the Unix socket.
    unixsocketgroup: String = String::new(), "unixsocketgroup", Text, Immutable;
    /// Most clients that may be connected; further ones get an error.
    maxclients: u32 = 10000, "maxclients", Integer::within(1, u32::MAX as i64);
    /// Bytes, or percent of `maxmemory`, for all clients' buffers; beyond it clients are evicted. With 0, only unread replies are limited, to a quarter of `maxmemory`.
    maxmemory_clients: MemoryShare = MemoryShare::Bytes(0), "maxmemory-clients", MemoryOrPercent;
    /// Most bytes of unprocessed requests of one client; beyond it the client is disconnected.
    client_query_buffer_bytes_max: u64 = 1 << 30, "client-query-buffer-limit", Memory::from(1 << 20);
    /// Most bytes of one argument of a request, and of a string value.
    proto_bulk_bytes_max: u64 = 512 << 20, "proto-max-bulk-len", Memory::from(1 << 20);
    /// Most bytes that one request may need beyond the data that it reads once; 0 for a quarter of `maxmemory`, within 32 and 256 MB.
    request_bytes_max: u64 = 0, "request-max-bytes", Memory::any();
    /// Most work that one request may need beyond reading its data once, in milliseconds of counted steps.
    request_work_max_ms: u64 = 1000, "request-max-work", Integer::within(1, 1 << 32);
    /// For each class of clients: hard and soft limit of unsent bytes, and seconds allowed above the soft one. By default, replicas get half of `maxmemory`, within 32 and 256 MB.
    client_output_buffer_limit: OutputLimits = OutputLimits::DEFAULT, "client-output-buffer-limit", OutputLimitClasses;
    /// Most keys tracked for client-side caching; beyond it keys are invalidated early. 0 for no limit.
    tracking_table_max_keys: u64 = 1_000_000, "tracking-table-max-keys", LONG;
    /// Password of the user `default`; empty for none.
    requirepass: String = String::new(), "requirepass", Text, Sensitive;

    // Process and log.
    /// Go into the background once the server listens, unless a service manager has started it.
    daemonize: bool = false, "daemonize", YesNo, Immutable;
    /// Service manager that is told when the server is ready.
    supervised: Supervision = Supervision::No, "supervised", OneOf, Immutable;
    /// File that holds the process id while the server runs.
    pidfile: String = String::new(), "pidfile", Text, Immutable;
    /// Least severe level that is logged.
    loglevel: LogLevel = LogLevel::Notice, "loglevel", OneOf;
    /// File of the log; empty for standard output.
    logfile: String = String::new(), "logfile", Text, Immutable;
    /// Format of log lines: `legacy`, `logfmt` or `json`.
    log_format: LogFormat = LogFormat::Legacy, "log-format", OneOf;
    /// Format of times in the log: `legacy`, `iso8601` or `milliseconds`.
    log_timestamp_format: LogTimestampFormat = LogTimestampFormat::Legacy, "log-timestamp-format", OneOf;
    /// Send the log to syslog as well.
    syslog_enabled: bool = false, "syslog-enabled", YesNo, Immutable;
    /// Program name in syslog messages.
    syslog_ident: String = "redis".into(), "syslog-ident", Text, Immutable;
    /// Facility of syslog messages.
    syslog_facility: SyslogFacility = SyslogFacility::Local0, "syslog-facility", OneOf, Immutable;
    /// Number of threads, including the command thread; `auto` is one for each usable core. The others do the clients' I/O and TLS, and share heavy requests.
    io_threads: u32 = 1, "io-threads" ("threads"), Integer::within(1, 128);
    /// In a cluster, the number of nodes in this server, each with a thread. Squall only.
    shards: u16 = 1, "shards", Integer::within(1, 128), Immutable;
    /// In a cluster, the first of the ports at which other nodes reach the shards; 0 is the one after `port`. Squall only.
    shards_port: u16 = 0, "shards-port", PORT, Immutable;
    /// Elements from which a read runs off the command thread, if `threads` is above 1. Squall only.
    slow_read_elements_min: u32 = 5_000, "slow-read-min-elements", Integer::from(1);
    /// Estimated microseconds from which a request may run side by side with others, if `threads` is above 1; 0 takes every request that can. Squall only.
    heavy_request_us_min: u32 = 10, "heavy-request-min-us", COUNT;
    /// Percent of a core that one worker thread may use before clients are spread over more workers; 0 always spreads them over all. Squall only.
    worker_busy_percent: u32 = 30, "worker-busy-percent", Integer::within(0, 100);
    /// For the testbed: stall and resynchronise where `redis-8.10` or `valkey-9.1` would. Squall only.
    imitated: Option<Imitated> = None, "imitate", ImitatedName, Immutable;
    /// Turn transparent huge pages off. With `no`, the server asks Linux for them.
    disable_thp: bool = true, "disable-thp", YesNo, Immutable;
    /// Seconds that a primary waits at shutdown for its replicas to catch up.
    shutdown_timeout_seconds: u64 = 10, "shutdown-timeout", COUNT;
    /// Options of SHUTDOWN that apply when SIGINT arrives.
    shutdown_on_sigint: ShutdownWish = ShutdownWish::default(), "shutdown-on-sigint", ShutdownWords;
    /// Options of SHUTDOWN that apply when SIGTERM arrives.
    shutdown_on_sigterm: ShutdownWish = ShutdownWish::default(), "shutdown-on-sigterm", ShutdownWords;
    /// Who may change `dir` and `dbfilename` by CONFIG SET: `no`, `local` clients, or all (`yes`).
    enable_protected_configs: Protection = Protection::No, "enable-protected-configs", OneOf, Immutable;
    /// Who may use DEBUG: `no`, `local` clients, or all (`yes`).
    enable_debug_command: Protection = Protection::No, "enable-debug-command", OneOf, Immutable;
    /// Only selects the error that MODULE LOAD gets: modules are never loaded.
    enable_module_command: Protection = Protection::No, "enable-module-command", OneOf, Immutable;
    /// Name of the server's zone, which INFO and HELLO report. With `cluster-seeds`, copies go to different zones.
    availability_zone: String = String::new(), "availability-zone", Text;

    // Keyspace.
    /// Number of databases outside a cluster.
    databases: u32 = 16, "databases", Integer::from(1), Immutable;
    /// Seed of the key hash. Servers with the same one return keys in the same order.
    hash_seed: String = String::new(), "hash-seed", Text, Immutable;
    /// How often a second periodic work runs, such as active expiry and timeouts.
    hz: u32 = 10, "hz", COUNT.clamped(1, 500);
    /// Classes of keyspace notifications to publish, one letter each; empty for none.
    notify_keyspace_events: EventClasses = EventClasses::default(), "notify-keyspace-events", EventLetters;
    /// Bytes of data from which `maxmemory-policy` applies, or a percentage of the memory limit, such as `40%`; 0 for no limit.
    maxmemory_bytes: u64 = 0, "maxmemory", Memory::any();
    /// Which keys are evicted at `maxmemory`. With `noeviction`, writes that need memory are refused.
    maxmemory_policy: EvictionPolicy = EvictionPolicy::NoEviction, "maxmemory-policy", OneOf;
    /// Keys sampled to choose one for eviction.
    maxmemory_samples: u32 = 5, "maxmemory-samples", Integer::from(1);
    /// Move data out of half-empty pages in the background, so that they go back to the system.
    active_defrag: bool = true, "activedefrag", YesNo;
    /// Defragmentation does not start while less memory than this is wasted.
    active_defrag_ignore_bytes: u64 = 8 << 20, "active-defrag-ignore-bytes", Memory::from(1);
    /// Wasted memory, in percent of what is allocated, at which defragmentation starts.
    active_defrag_threshold_lower: u32 = 8, "active-defrag-threshold-lower", Integer::within(0, 1000);
    /// The same, at which it works hardest.
    active_defrag_threshold_upper: u32 = 30, "active-defrag-threshold-upper", Integer::within(0, 1000);
    /// Percent of a busy command thread that defragmentation takes at the lower threshold.
    active_defrag_cycle_min: u32 = 1, "active-defrag-cycle-min", Integer::within(1, 99);
    /// The same at the upper threshold, and whenever the thread is idle.
    active_defrag_cycle_max: u32 = 50, "active-defrag-cycle-max", Integer::within(1, 99);
    /// Microseconds of one slice of defragmentation. With a high share of the thread it may take up to 2 ms.
    active_defrag_cycle_us: u32 = 500, "active-defrag-cycle-us", Integer::within(0, 100_000);
    /// How slowly a key's LFU counter grows: a higher factor needs more accesses for each step.
    lfu_log_factor: u32 = 10, "lfu-log-factor", COUNT;
    /// Idle minutes for each decrement of a key's LFU counter; 0 for no decay.
    lfu_decay_time_minutes: u32 = 1, "lfu-decay-time", COUNT;
    /// Replicate evictions as UNLINK instead of DEL. Large collections are always freed incrementally.
    lazyfree_lazy_eviction: bool = false, "lazyfree-lazy-eviction", YesNo;
    /// Suspend expiry and eviction while a tool imports data, and allow CLIENT IMPORT-SOURCE.
    import_mode: bool = false, "import-mode", YesNo;
    /// Replicate expirations as UNLINK instead of DEL.
    lazyfree_lazy_expire: bool = false, "lazyfree-lazy-expire", YesNo;
    /// Replicate deletions that are a side effect of a command as UNLINK instead of DEL.
    lazyfree_lazy_server_del: bool = false, "lazyfree-lazy-server-del", YesNo;
    /// Most fields of a hash in the compact encoding.
    hash_max_listpack_entries: u64 = 512, "hash-max-listpack-entries" ("hash-max-ziplist-entries"), LONG;
    /// Most bytes of a field or value of a hash in the compact encoding.
    hash_max_listpack_value_bytes: u64 = 64, "hash-max-listpack-value" ("hash-max-ziplist-value"), BYTES;
    /// Size of a list's nodes: a number of elements, or -1 to -5 for 4, 8, 16, 32 or 64 kB.
    list_max_listpack_size: i32 = -2, "list-max-listpack-size" ("list-max-ziplist-size"),
        Integer::within(i32::MIN as i64, i32::MAX as i64);
    /// How many nodes at each end of a list are not compressed. The others are, with LZF, unless this is 0. A change applies to the nodes that are written afterwards.
    list_compress_depth: u32 = 0, "list-compress-depth", COUNT;
    /// Most members of a set that is stored as an array of integers.
    set_max_intset_entries: u64 = 512, "set-max-intset-entries", LONG;
    /// Most members of a set in the compact encoding.
    set_max_listpack_entries: u64 = 128, "set-max-listpack-entries", LONG;
    /// Most bytes of a member of a set in the compact encoding.
    set_max_listpack_value_bytes: u64 = 64, "set-max-listpack-value", BYTES;
    /// Most members of a sorted set in the compact encoding.
    zset_max_listpack_entries: u64 = 128, "zset-max-listpack-entries" ("zset-max-ziplist-entries"), LONG;
    /// Most bytes of a member of a sorted set in the compact encoding.
    zset_max_listpack_value_bytes: u64 = 64, "zset-max-listpack-value" ("zset-max-ziplist-value"), BYTES;
    /// Bytes beyond which a HyperLogLog changes from the sparse to the dense encoding.
    hll_sparse_bytes_max: u64 = 3000, "hll-sparse-max-bytes", BYTES;
    /// Most bytes in one node of a stream; 0 for no limit.
    stream_node_bytes_max: u64 = 4096, "stream-node-max-bytes", BYTES;
    /// Most entries in one node of a stream; 0 for no limit.
    stream_node_max_entries: u64 = 100, "stream-node-max-entries", LONG;
    /// Default seconds for which a stream remembers the idempotency ids of XADD.
    stream_idmp_seconds: u64 = 100, "stream-idmp-duration", Integer::within(1, 86_400);
    /// Default number of idempotency ids that a stream remembers for each producer.
    stream_idmp_messages_max: u64 = 100, "stream-idmp-maxsize", Integer::within(1, 10_000);
    /// Milliseconds that a script runs before other clients get `-BUSY` and may kill it.
    busy_reply_threshold_ms: u64 = 5000, "busy-reply-threshold" ("lua-time-limit"), LONG;

    // Persistence.
    /// Directory of the data files, and the base of relative paths.
    dir: String = ".".into(), "dir", Text, Protected;
    /// Name of the snapshot (RDB) file in `dir`.
    dbfilename: String = "dump.rdb".into(), "dbfilename", DB_FILE_NAME, Protected;
    /// Pairs of seconds and changes: a snapshot is written when both of a pair are reached. Empty for never. Unless you name them, they rewrite the append-only file instead while that is on.
    save: Vec<SavePoint> = DEFAULT_SAVE_POINTS.to_vec(), "save", SavePoints;
    /// Refuse writes while the last snapshot has failed and save points write snapshots.
    stop_writes_on_bgsave_error: bool = true, "stop-writes-on-bgsave-error", YesNo;
    /// Compress strings in snapshots with LZF. Valkey's `lzf`, `lz4` and `zstd` count as `yes`. Unless you set it, a full sync stops compressing while its link keeps up.
    rdbcompression: bool = true, "rdbcompression", SnapshotCompression;
    /// Write a CRC-64 at the end of snapshots, and verify it when loading.
    rdbchecksum: bool = true, "rdbchecksum", YesNo, Immutable;
    /// The server that has to read this one's files and DUMP payloads, such as `redis-7.2`, `redis-stack-8.10` or `valkey-9.1`. A replica that does not say what it is counts as that server too. Squall only.
    compatible_with: String = String::new(), "compatible-with", ReleaseName;
    /// For a reader that is neither named by `compatible-with` nor known otherwise: write three rare lengths as Redis before 8.8 and Valkey before 9.1 need them. Squall only.
    rdb_listpack_padding: bool = true, "rdb-listpack-padding", YesNo;
    /// Sync a snapshot repeatedly while it is written, not only at its end.
    rdb_save_incremental_fsync: bool = true, "rdb-save-incremental-fsync", YesNo;
    /// For tests: microseconds of delay for each key that is saved; -N means 1/N.
    rdb_key_save_delay_us: i32 = 0, "rdb-key-save-delay", Integer::within(i32::MIN as i64, i32::MAX as i64);
    /// For tests: microseconds of delay for each key that is loaded; -N means 1/N.
    key_load_delay_us: i32 = 0, "key-load-delay", Integer::within(i32::MIN as i64, i32::MAX as i64);
    /// Log every write to the append-only file (AOF), and load that at startup. It is on by default, unless the configuration has `save ""`. Groups and sites have it even then.
    appendonly: bool = false, "appendonly", YesNo;
    /// Prefix of the names of the AOF's parts and manifest.
    appendfilename: String = "appendonly.aof".into(), "appendfilename", APPEND_FILE_NAME, Immutable;
    /// Directory in `dir` for the files of the BACKUP command.
    backupdirname: String = "backupdir".into(), "backupdirname", BACKUP_DIR_NAME, Immutable;
    /// Seconds after which a sealed backup of the BACKUP command is removed; 0 for never.
    backup_sealed_ttl_seconds: u64 = 0, "backup-sealed-ttl", Integer::long_from(0);
    /// `aof:PATH` or `rdb:PATH`: data that replaces the server's own at every start.
    preload_file: String = String::new(), "preload-file", Text, Immutable;
    /// Directory in `dir` for the AOF.
    appenddirname: String = "appendonlydir".into(), "appenddirname", APPEND_DIR_NAME, Immutable;
    /// When the AOF is synced: before each reply (`always`), once a second (`everysec`), or by the kernel (`no`). In a group the default is `always`.
    appendfsync: AppendFsync = AppendFsync::Everysec, "appendfsync", OneOf;
    /// Skip syncs of the AOF while a snapshot or a rewrite runs. A power loss can then lose more.
    no_appendfsync_on_rewrite: bool = false, "no-appendfsync-on-rewrite", YesNo;
    /// Percent of growth since the last rewrite at which the AOF is rewritten; 0 for never.
    auto_aof_rewrite_percentage: u32 = 100, "auto-aof-rewrite-percentage", COUNT;
    /// Bytes below which the AOF is not rewritten automatically.
    auto_aof_rewrite_min_size_bytes: u64 = 64 << 20, "auto-aof-rewrite-min-size", BYTES;
    /// At startup, cut off a torn or damaged end of the AOF that was not synced, instead of failing.
    aof_load_truncated: bool = true, "aof-load-truncated", YesNo;
    /// Most bytes of a corrupt end of the AOF that may be cut off at startup.
    aof_load_corrupt_tail_bytes_max: u64 = 0, "aof-load-corrupt-tail-max-size", BYTES;
    /// Write the AOF's base file in RDB format instead of as commands.
    aof_use_rdb_preamble: bool = true, "aof-use-rdb-preamble", YesNo;
    /// Sync a new base file of the AOF repeatedly while it is written, not only at its end.
    aof_rewrite_incremental_fsync: bool = true, "aof-rewrite-incremental-fsync", YesNo;
    /// Write timestamps into the AOF, for point-in-time recovery.
    aof_timestamp_enabled: bool = false, "aof-timestamp-enabled", YesNo;
    /// Bytes of replaced AOF parts that are kept for point-in-time recovery. Squall only.
    aof_history_bytes_max: u64 = 0, "aof-history-max-size", BYTES;
    /// For tests: do not delete AOF parts that a rewrite has replaced.
    aof_disable_auto_gc: bool = false, "aof-disable-auto-gc", YesNo;

    // Replication.
    /// Host and port of the primary to replicate.
    replicaof: Option<(String, u16)> = None, "replicaof" ("slaveof"), PrimaryAddress, Immutable;
    /// User as whom this server logs in to its primary and to other nodes, members and sites.
    masteruser: String = String::new(), "masteruser" ("primaryuser"), Text, Sensitive;
    /// Password with which this server logs in to its primary and to other nodes, members and sites.
    masterauth: String = String::new(), "masterauth" ("primaryauth"), Text, Sensitive;
    /// Serve reads at a replica while its link to the primary is down or it is syncing.
    replica_serve_stale_data: bool = true, "replica-serve-stale-data" ("slave-serve-stale-data"), YesNo;
    /// Refuse clients' writes at a replica.
    replica_read_only: bool = true, "replica-read-only" ("slave-read-only"), YesNo;
    /// Leave eviction to the primary: a replica does not enforce `maxmemory`.
    replica_ignore_maxmemory: bool = true, "replica-ignore-maxmemory" ("slave-ignore-maxmemory"), YesNo;
    /// Rank for promotion by Sentinel: the lowest goes first, and 0 never.
    replica_priority: u32 = 100, "replica-priority" ("slave-priority"), COUNT;
    /// Let Sentinel list this replica to clients.
    replica_announced: bool = true, "replica-announced", YesNo;
    /// Address that a replica reports to its primary, as needed behind NAT.
    replica_announce_ip: String = String::new(), "replica-announce-ip" ("slave-announce-ip"), Text;
    /// Port that a replica reports to its primary; 0 for the one it listens on.
    replica_announce_port: u16 = 0, "replica-announce-port" ("slave-announce-port"), PORT;
    /// `host:port` of the 3, 5 or 7 founders of a group; to join one, of a member and this server. Squall only.
    group_members: Vec<(String, u16)> = Vec::new(), "group-members", GroupMembers, Immutable;
    /// Election timeout and length of the primary's lease in a group, in milliseconds. Squall only.
    group_timeout_ms: u64 = 400, "group-timeout", Integer::within(50, 60_000), Immutable;
    /// Milliseconds for which a member of a group counts as alive while one command keeps it busy; 0 lets `group-timeout` alone decide. Squall only.
    group_busy_timeout_ms: u64 = 10_000, "group-busy-timeout", Integer::within(0, 3_600_000), Immutable;
    /// Name under which Sentinel-aware clients ask a group for its primary. Squall only.
    group_name: String = "mymaster".into(), "group-name", Text, Immutable;
    /// Additional port on which a member of a group presents itself as a Sentinel; 0 for none. Squall only.
    group_sentinel_port: u16 = 0, "group-sentinel-port", PORT, Immutable;
    /// TCP port at which this server answers as one standalone server with all data; 0 for none. Squall only.
    proxy_port: u16 = 0, "proxy-port", PORT, Immutable;
    /// The same with TLS. Squall only.
    tls_proxy_port: u16 = 0, "tls-proxy-port", PORT, Immutable;
    /// How long a request at `proxy-port` waits for a primary, or for its reply, in milliseconds. Squall only.
    proxy_timeout_ms: u64 = 30_000, "proxy-timeout", Integer::within(100, 3_600_000);
    /// Links of other servers' proxies that do not count against `maxclients`. Squall only.
    proxy_links_max: u32 = 100_000, "proxy-max-links", COUNT;
    /// Whether `proxy-port` keeps a pipeline in order only within each slot, and splits writes by slot where requests across shards are not available. Squall only.
    proxy_split_transactions: bool = false, "proxy-split-transactions", YesNo;
    /// Name of this server's site. Setting it turns on active-active replication. Squall only.
    site_id: String = String::new(), "site-id", SiteName, Immutable;
    /// The other sites, each as `name=host:port`, with further addresses after commas. Squall only.
    site_peers: Vec<SitePeer> = Vec::new(), "site-peers", SitePeers;
    /// Most bytes of writes and versions that are kept for sites that lack them. Squall only.
    site_log_bytes_max: u64 = 1 << 30, "site-log-max-size", Memory::from(1 << 14);
    /// Bytes of writes that all sites have, and that are kept for one that loses them. Part of `site-log-max-size`. Squall only.
    site_backlog_bytes: u64 = 64 << 20, "site-backlog-size", BYTES;
    /// Refuse writes that might have to be reconciled later, which can lose them. Squall only.
    site_refuse_writes: bool = true, "site-refuse-writes-at-risk", YesNo;
    /// Seconds between a primary's pings in the replication stream.
    repl_ping_replica_period_seconds: u64 = 10, "repl-ping-replica-period" ("repl-ping-slave-period"), Integer::from(1);
    /// Seconds of silence after which either side closes a replication link.
    repl_timeout_seconds: u64 = 60, "repl-timeout", Integer::from(1);
    /// Bytes of the replication stream that are kept for partial resynchronisation.
    repl_backlog_bytes_max: u64 = 1 << 20, "repl-backlog-size", Memory::from(1);
    /// Seconds without replicas after which a primary frees its backlog; 0 for never.
    repl_backlog_ttl_seconds: u64 = 3600, "repl-backlog-ttl", LONG;
    /// Let a former primary fetch only the keys that differ, instead of a full sync. Squall only.
    repl_rewind: bool = true, "repl-rewind", YesNo;
    /// Delay writes rather than disconnect a syncing replica at its buffer limit. Squall only.
    repl_throttle_writes: bool = true, "repl-throttle-writes", YesNo;
    /// Send the snapshot of a full sync while it is made. With `no` it is made first, then sent.
    repl_diskless_sync: bool = true, "repl-diskless-sync", YesNo;
    /// Seconds that a diskless full sync waits for more replicas to share it.
    repl_diskless_sync_delay_seconds: u64 = 5, "repl-diskless-sync-delay", COUNT;
    /// Number of waiting replicas at which a diskless full sync starts early; 0 for none.
    repl_diskless_sync_max_replicas: u32 = 0, "repl-diskless-sync-max-replicas", COUNT;
    /// Seconds that a starting primary waits for replicas that may have later writes; 0 for never. Squall only.
    catch_up_timeout_seconds: u64 = 10, "catch-up-timeout", COUNT;
    /// Refuse writes at a primary that has lost most of its sentinels and a replica. Squall only.
    stop_writes_when_cut_off: bool = true, "stop-writes-when-cut-off", YesNo;
    /// Let a restarted primary catch up from its replicas, and keep a copy of writes that a sync discards. Squall only.
    replica_keep_dataset: bool = true, "replica-keep-dataset", YesNo;
    /// Keep the role from REPLICAOF and FAILOVER through restarts, until `replicaof` is edited. Squall only.
    remember_role: bool = true, "remember-role", YesNo, Immutable;
    /// `flush-before-load` and `flushdb` drop a replica's data before a full sync. All other values keep it until the end.
    repl_diskless_load: DisklessLoad = DisklessLoad::Disabled, "repl-diskless-load", OneOf;
    /// Refuse writes with fewer replicas than this within `min-replicas-max-lag`; 0 for never.
    min_replicas_to_write: u32 = 0, "min-replicas-to-write" ("min-slaves-to-write"), COUNT;
    /// Most seconds since its last acknowledgement for a replica to count for `min-replicas-to-write`.
    min_replicas_max_lag_seconds: u64 = 10, "min-replicas-max-lag" ("min-slaves-max-lag"), COUNT;

    // Cluster.
    /// Run as a node of a Redis Cluster.
    cluster_enabled: bool = false, "cluster-enabled", YesNo, Immutable;
    /// `host:port` of nodes through which the cluster forms and runs itself; a name may stand for many. Squall only.
    cluster_seeds: Vec<(String, u16)> = Vec::new(), "cluster-seeds", Addresses;
    /// Number of nodes that found the cluster of `cluster-seeds`; with 0 the node only joins one. Squall only.
    cluster_expect: u32 = 0, "cluster-expect", Integer::within(0, 16_384);
    /// Replicas of each shard in a cluster that runs itself; with groups the default is 2. Squall only.
    cluster_replicas: u32 = 1, "cluster-replicas", Integer::within(0, 8);
    /// Make each shard of such a cluster a group, which loses no write. Unless it is set, the cluster decides, and a new one has groups. Squall only.
    cluster_groups: bool = false, "cluster-groups", YesNo, Immutable;
    /// How long a failed node keeps its place, as in `30s`, `10m` or `2h`. Squall only.
    cluster_replace_after_seconds: u64 = 600, "cluster-replace-after", Duration;
    /// Bytes per second that a shard takes from others, on average, when the manager moves slots. Squall only.
    cluster_rebalance_rate: u64 = 64 << 20, "cluster-rebalance-rate", Memory::from(1_024);
    /// Serve slots empty or from an outdated copy when their data is lost, as suits a cache. Squall only.
    cluster_discard_lost_slots: bool = false, "cluster-discard-lost-slots", YesNo;
    /// Whether CLUSTER DRAIN holds beyond a restart. With `no`, a drained node that starts joins again. Squall only.
    cluster_drain_persistent: bool = true, "cluster-drain-persistent", YesNo, Immutable;
    /// While any node has this set, the cluster's manager takes no step. Failovers go on. Squall only.
    cluster_manager_paused: bool = false, "cluster-manager-paused", YesNo;
    /// File in which the node saves its view of the cluster and its votes.
    cluster_config_file: String = "nodes.conf".into(), "cluster-config-file", Text, Immutable;
    /// Number of databases in a cluster.
    cluster_databases: u32 = 1, "cluster-databases", Integer::from(1), Immutable;
    /// Databases that each lie in one slot, so that any keys of them can be used together. Squall only.
    cluster_whole_databases: BTreeSet<usize> = BTreeSet::new(), "cluster-whole-databases", WholeDatabases, Immutable;
    /// File in which a server with `proxy-port` keeps the users, parameters and code that were set there. Squall only.
    shared_settings_file: String = "shared-settings.dat".into(), "shared-settings-file", Text, Immutable;
    /// Number of finished atomic slot migrations that stay listed.
    cluster_slot_migration_log_max: u32 = 1_000, "cluster-slot-migration-log-max-len", COUNT;
    /// Accept logins with the secret that Redis nodes announce on the bus, to give them slots. Squall only.
    cluster_accept_bus_secret: bool = false, "cluster-accept-bus-secret", YesNo;
    /// Where there is a password, other nodes have to prove it on the cluster bus. Those of Redis and Valkey cannot. Squall only.
    cluster_bus_auth: bool = true, "cluster-bus-auth", YesNo;
    /// Port of the cluster bus; 0 for the clients' port plus 10000.
    cluster_port: u16 = 0, "cluster-port", PORT, Immutable;
    /// Milliseconds without an answer after which a node is suspected to have failed.
    cluster_node_timeout_ms: u64 = 15000, "cluster-node-timeout", LONG;
    /// Milliseconds of silence after which a node is pinged; 0 for half of `cluster-node-timeout`.
    cluster_ping_interval_ms: u32 = 0, "cluster-ping-interval", COUNT;
    /// Node timeouts without its primary after which a replica no longer stands for election; 0 for no limit.
    cluster_replica_validity_factor: u32 = 10,
        "cluster-replica-validity-factor" ("cluster-slave-validity-factor"), COUNT;
    /// Keep this replica from starting a failover by itself.
    cluster_replica_no_failover: bool = false, "cluster-replica-no-failover" ("cluster-slave-no-failover"), YesNo;
    /// Milliseconds that replace the random part of a replica's election delay; -1 keeps it random. Squall only.
    cluster_election_delay_ms: i64 = -1, "cluster-election-delay", Integer::within(-1, 60_000);
    /// Milliseconds after which a manual failover is abandoned. Also bounds the pause of a slot migration.
    cluster_manual_failover_timeout_ms: u32 = 5_000, "cluster-manual-failover-timeout", Integer::from(1);
    /// Seconds for which gossip cannot bring back a node after CLUSTER FORGET.
    cluster_blacklist_ttl_seconds: u64 = 60, "cluster-blacklist-ttl", LONG;
    /// Replicas that a primary must keep when one of them moves to a primary that has none.
    cluster_migration_barrier: u32 = 1, "cluster-migration-barrier", COUNT;
    /// Let nodes move by themselves to another primary, such as one without replicas.
    cluster_allow_replica_migration: bool = true, "cluster-allow-replica-migration", YesNo;
    /// Stop serving keys while any slot has no working primary.
    cluster_require_full_coverage: bool = true, "cluster-require-full-coverage", YesNo;
    /// Serve reads of this node's slots while the cluster is down.
    cluster_allow_reads_when_down: bool = false, "cluster-allow-reads-when-down", YesNo;
    /// Serve shard channels of this node's slots while the cluster is down.
    cluster_allow_pubsubshard_when_down: bool = true, "cluster-allow-pubsubshard-when-down", YesNo;
    /// Unsent bytes at which a link of the cluster bus is closed; 0 for half of `maxmemory`, within 32 and 256 MB.
    cluster_link_sendbuf_bytes_max: u64 = 0, "cluster-link-sendbuf-limit", Memory::any();
    /// Count refused connections as evidence of failure. A primary that restarts then loses the writes that only it has. Squall only.
    cluster_quick_failover: bool = false, "cluster-quick-failover", YesNo;
    /// Largest cluster in which every node pings all others; in larger ones it pings a few. Squall only.
    cluster_full_gossip_nodes_max: u32 = 32, "cluster-full-gossip-nodes-max", COUNT;
    /// Largest cluster with `cluster-seeds` in which all nodes are linked; larger ones open links on demand. Squall only.
    cluster_full_mesh_nodes_max: u32 = 100, "cluster-full-mesh-nodes-max", COUNT;
    /// IP address that this node announces to the cluster, as needed behind NAT.
    cluster_announce_ip: String = String::new(), "cluster-announce-ip", Text;
    /// Client port that this node announces; 0 for `port`.
    cluster_announce_port: u16 = 0, "cluster-announce-port", PORT;
    /// TLS port that this node announces; 0 for `tls-port`.
    cluster_announce_tls_port: u16 = 0, "cluster-announce-tls-port", PORT;
    /// Bus port that this node announces; 0 for the one it listens on.
    cluster_announce_bus_port: u16 = 0, "cluster-announce-bus-port", PORT;
    /// Host name that this node announces, for redirections and CLUSTER SLOTS.
    cluster_announce_hostname: String = String::new(), "cluster-announce-hostname", NodeLabel;
    /// Readable name that this node announces beside its id.
    cluster_announce_human_nodename: String = String::new(), "cluster-announce-human-nodename", NodeLabel;
    /// IPv4 address given to clients, where it differs from the one that nodes use.
    cluster_announce_client_ipv4: String = String::new(), "cluster-announce-client-ipv4", ClientAddress::Ipv4;
    /// IPv6 address given to clients, where it differs from the one that nodes use.
    cluster_announce_client_ipv6: String = String::new(), "cluster-announce-client-ipv6", ClientAddress::Ipv6;
    /// Port given to clients, where it differs from the one that nodes use; 0 if it does not.
    cluster_announce_client_port: u16 = 0, "cluster-announce-client-port", PORT;
    /// TLS port given to clients, where it differs from the one that nodes use; 0 if it does not.
    cluster_announce_client_tls_port: u16 = 0, "cluster-announce-client-tls-port", PORT;
    /// If `cluster-config-file` cannot be written: hold back votes and retry (`best-effort`), or exit (`sync`).
    cluster_config_save_behavior: ConfigSaveBehavior = ConfigSaveBehavior::BestEffort,
        "cluster-config-save-behavior", OneOf;
    /// Unsent bytes at which an atomic slot migration pauses writes to finish; -1 for no limit.
    slot_migration_rest_bytes_max: i64 = 64 << 10, "slot-migration-max-failover-repl-bytes", Integer::long_from(-1);
    /// Whether redirections name a node by `ip`, by `hostname`, or not at all (`unknown-endpoint`).
    cluster_preferred_endpoint_type: PreferredEndpoint = PreferredEndpoint::Ip,
        "cluster-preferred-endpoint-type", OneOf;
    /// Report CPU time and traffic in CLUSTER SLOT-STATS, besides the number of keys. `cpu`, `net` and `mem` count as `yes`.
    cluster_slot_stats_enabled: bool = false, "cluster-slot-stats-enabled", SlotStatistics;

    // Access control.
    /// File of users, read at startup and by ACL LOAD, and written by ACL SAVE.
    aclfile: String = String::new(), "aclfile", Text, Immutable;
    /// Most entries in ACL LOG.
    acllog_max_len: u64 = 128, "acllog-max-len", LONG;
    /// Channels that a new user may use: none (`resetchannels`) or all (`allchannels`).
    acl_pubsub_default: PubSubDefault = PubSubDefault::ResetChannels, "acl-pubsub-default", OneOf;

    // Latency and slow commands.
    /// Microseconds from which a command enters SLOWLOG; -1 for never.
    slowlog_log_slower_than_us: i64 = 10000, "slowlog-log-slower-than" ("commandlog-execution-slower-than"),
        Integer::long_from(-1);
    /// Most entries in SLOWLOG.
    slowlog_max_len: u64 = 128, "slowlog-max-len" ("commandlog-slow-execution-max-len"), LONG;
    /// Most arguments that an entry of SLOWLOG keeps.
    slowlog_entry_words_max: u32 = 32, "slowlog-entry-max-argc", Integer::within(2, i32::MAX as i64);
    /// Most bytes of an argument that an entry of SLOWLOG keeps.
    slowlog_entry_word_bytes_max: u64 = 128, "slowlog-entry-max-string-len", Integer::long_from(1);
    /// Bytes from which a request enters COMMANDLOG's `large-request`; -1 for never.
    commandlog_request_larger_than_bytes: i64 = 1 << 20, "commandlog-request-larger-than", Integer::long_from(-1);
    /// Most entries in COMMANDLOG's `large-request`.
    commandlog_large_request_max_len: u64 = 128, "commandlog-large-request-max-len", LONG;
    /// Bytes of a reply from which its command enters COMMANDLOG's `large-reply`; -1 for never.
    commandlog_reply_larger_than_bytes: i64 = 1 << 20, "commandlog-reply-larger-than", Integer::long_from(-1);
    /// Most entries in COMMANDLOG's `large-reply`.
    commandlog_large_reply_max_len: u64 = 128, "commandlog-large-reply-max-len", LONG;
    /// Milliseconds from which LATENCY records an event; 0 for never.
    latency_monitor_threshold_ms: u64 = 0, "latency-monitor-threshold", LONG;
    /// Keep a latency histogram for each command.
    latency_tracking: bool = true, "latency-tracking", YesNo;
    /// Percentiles that `INFO latencystats` shows.
    latency_tracking_info_percentiles: Vec<f64> = vec![50.0, 99.0, 99.9],
        "latency-tracking-info-percentiles", Percentiles;

    // Memcached's clients.
    /// Port for Memcached's text, meta and binary protocols; 0 for none. Squall only.
    memcached_port: u16 = 0, "memcached-port", PORT, Immutable;
    /// The same with TLS; 0 for none. Squall only.
    tls_memcached_port: u16 = 0, "tls-memcached-port", PORT, Immutable;
    /// The database that Memcached's clients use. Squall only.
    memcached_database: u32 = 0, "memcached-database", Integer::from(0), Immutable;
    /// Longest value that a Memcached client may store. Squall only.
    memcached_item_bytes_max: u64 = 1 << 20, "memcached-max-item-size", Memory::from(1 << 10);
    /// New CAS numbers fit into 32 bits, for clients that drop longer ones. Squall only.
    memcached_short_cas: bool = true, "memcached-short-cas", YesNo;

    // The Prometheus endpoint. It listens on the loopback address unless `metrics-bind` is set.
    /// Port that serves `GET /metrics` for Prometheus and `GET /ready` for load balancers; 0 for none. Squall only.
    metrics_port: u16 = 0, "metrics-port", PORT;
    /// Addresses on which `metrics-port` listens. Squall only.
    metrics_bind: Vec<String> = vec!["127.0.0.1".into(), "-::1".into()], "metrics-bind", WordList;

    // TLS.
    /// TCP port for clients with TLS; 0 for none.
    tls_port: u16 = 0, "tls-port", PORT;
    /// PEM file with the server's certificate chain.
    tls_cert_file: String = String::new(), "tls-cert-file", Text;
    /// PEM file with the private key of `tls-cert-file`.
    tls_key_file: String = String::new(), "tls-key-file", Text;
    /// Passphrase of `tls-key-file`, if that is encrypted.
    tls_key_file_pass: String = String::new(), "tls-key-file-pass", Text, Sensitive;
    /// Certificate for connections to other servers; empty for `tls-cert-file`.
    tls_client_cert_file: String = String::new(), "tls-client-cert-file", Text;
    /// PEM file with the private key of `tls-client-cert-file`.
    tls_client_key_file: String = String::new(), "tls-client-key-file", Text;
    /// Passphrase of `tls-client-key-file`, if that is encrypted.
    tls_client_key_file_pass: String = String::new(), "tls-client-key-file-pass", Text, Sensitive;
    /// PEM file with the CA certificates that verify clients and other servers.
    tls_ca_cert_file: String = String::new(), "tls-ca-cert-file", Text;
    /// Directory with such CA certificates.
    tls_ca_cert_dir: String = String::new(), "tls-ca-cert-dir", Text;
    /// Whether clients need a certificate: `yes`, `no` or `optional`.
    tls_auth_clients: TlsAuthClients = TlsAuthClients::Yes, "tls-auth-clients", OneOf;
    /// Field of a client's certificate that names the ACL user to log it in as; `off` for none.
    tls_auth_clients_user: CertificateUser = CertificateUser::Off, "tls-auth-clients-user", OneOf;
    /// Names, of which the certificate of another server has to have one. If it is empty, a server that is dialled by name needs that name, or this server's subject.
    tls_expected_peer_name: String = String::new(), "tls-expected-peer-name", Text;
    /// Seconds between checks for changed certificates and keys, which are then reloaded; 0 for never.
    tls_auto_reload_interval_seconds: u64 = 0, "tls-auto-reload-interval", COUNT;
    /// Use TLS for connections to the primary, to members of a group and to other sites. On by default if the server has only `tls-port`.
    tls_replication: bool = false, "tls-replication", YesNo;
    /// Use TLS on the cluster bus. On by default if the server has only `tls-port`.
    tls_cluster: bool = false, "tls-cluster", YesNo;
    /// Allowed versions, of `TLSv1.2` and `TLSv1.3`; empty for those that the system's OpenSSL allows.
    tls_protocols: String = String::new(), "tls-protocols", Text;
    /// Allowed cipher suites of TLS 1.2, as a cipher list of OpenSSL; empty for the system's. Only those with ECDHE count.
    tls_ciphers: String = String::new(), "tls-ciphers", Text;
    /// Allowed cipher suites of TLS 1.3; empty for the system's.
    tls_ciphersuites: String = String::new(), "tls-ciphersuites", Text;
    /// Allowed groups for the exchange of keys, such as `X25519:prime256v1`; empty for the system's.
    tls_groups: String = String::new(), "tls-groups", Text;
    /// Choose the cipher suite by the server's order instead of the client's.
    tls_prefer_server_ciphers: bool = false, "tls-prefer-server-ciphers", YesNo;
    /// Let clients resume TLS sessions.
    tls_session_caching: bool = true, "tls-session-caching", YesNo;
    /// Most TLS sessions that are kept for resumption.
    tls_session_cache_size: u32 = 20480, "tls-session-cache-size", COUNT;
    /// Seconds for which a TLS session can be resumed.
    tls_session_cache_timeout_seconds: u64 = 300, "tls-session-cache-timeout", COUNT;
}

const DEFAULT_SAVE_POINTS: [SavePoint; 3] = [
    SavePoint { seconds: 3600, changes: 1 },
    SavePoint { seconds: 300, changes: 100 },
    SavePoint { seconds: 60, changes: 10000 },
];
