//! Parameters without effect, because the server needs no such choice or lacks the feature. They are accepted, checked,
//! stored and shown, so that existing configuration files and tools work.

use crate::choices::*;
use crate::compression::StreamCompression;
use crate::kinds::*;
use crate::parameters::{BYTES, COUNT, LONG, POSITIVE, U32_MAX, has_several_words};
use crate::values::*;
use crate::{Parameter, Properties, Property};

/// Declares the table. The format is `"reason" { "name" ("alias"): Type = default, KIND, Property; }`.
macro_rules! stored_parameters {
    ($( $why:literal { $( $name:literal $( ($alias:literal) )* : $type:ty = $default:expr, $kind:expr $(, $($property:ident)+ )? ; )* } )*) => {
        pub(super) static STORED: &[Parameter] = &[$($(
            Parameter {
                name: $name,
                aliases: &[$($alias),*],
                meaning: "",
                properties: Properties::of(&[$( $(Property::$property),+ )?]),
                has_several_words: has_several_words::<$type, _>(&$kind),
                set: |config, words| {
                    let mut value: $type = $default;
                    $kind.parse_onto(&mut value, words)?;
                    config.stored.insert($name, $kind.show(&value));
                    Ok(())
                },
                show: |config| config.stored.get($name).cloned().unwrap_or_else(|| {
                    let usual: $type = $default;
                    $kind.show(&usual)
                }),
                without_effect: Some($why),
            },
        )*)*];
    };
}

stored_parameters! {
    "I/O threads always read as well as write, gather what comes together, and sleep without work" {
        "io-threads-do-reads": bool = false, YesNo;
        "io-threads-always-active": bool = false, YesNo;
        "min-io-threads-avoid-copy-reply": u32 = 7, COUNT;
        "min-string-size-avoid-copy-reply": u32 = 16384, COUNT;
        "min-string-size-avoid-copy-reply-threaded": u32 = 65536, COUNT;
        "prefetch-batch-max-size": u32 = 16, Integer::within(0, 128);
        "lookahead": u32 = 16, Integer::within(1, i32::MAX as i64);
    }
    "a thread of the allocator always returns unused pages" {
        "jemalloc-bg-thread": bool = true, YesNo;
    }
    "every key is defragmented in slices" {
        "active-defrag-max-scan-fields": u64 = 1000, Integer::long_from(1);
    }
    "hash tables grow incrementally, and expired keys are deleted in time slices of a fixed length" {
        "dynamic-hz": bool = true, YesNo;
        "activerehashing": bool = true, YesNo;
        "active-expire-effort": u32 = 1, Integer::within(1, 10);
        "maxmemory-eviction-tenacity": u32 = 10, Integer::within(0, 100);
    }
    "large collections are always freed in slices" {
        "lazyfree-lazy-user-del": bool = false, YesNo;
        "lazyfree-lazy-user-flush": bool = false, YesNo;
        "replica-lazy-flush" ("slave-lazy-flush"): bool = false, YesNo;
    }
    "the server does not change its CPU affinity, OOM score or process title" {
        "set-proc-title": bool = true, YesNo, Immutable;
        "proc-title-template": String = "{title} {listen-addr} {server-mode}".into(), Text;
        "oom-score-adj": OomScoreAdjust = OomScoreAdjust::No, OneOf;
        "oom-score-adj-values": [i32; 3] = [0, 200, 800], OomScores;
        "server-cpulist" ("server_cpulist"): String = String::new(), Text, Immutable;
        "bio-cpulist" ("bio_cpulist"): String = String::new(), Text, Immutable;
        "aof-rewrite-cpulist" ("aof_rewrite_cpulist"): String = String::new(), Text, Immutable;
        "bgsave-cpulist" ("bgsave_cpulist"): String = String::new(), Text, Immutable;
    }
    "the log contains no logo, no crash report and no warnings about the operating system" {
        "always-show-logo": bool = false, YesNo, Immutable;
        "crash-log-enabled": bool = true, YesNo;
        "crash-memcheck-enabled": bool = true, YesNo;
        "ignore-warnings": String = String::new(), Text;
    }
    "the log never contains values of keys" {
        "hide-user-data-from-log": bool = false, YesNo;
    }
    "no feature of search is unstable" {
        "search-enable-unstable-features": bool = false, YesNo;
    }
    "strings are always compared byte by byte" {
        "locale-collate": String = String::new(), Text;
    }
    "payloads are always validated" {
        "sanitize-dump-payload": SanitizeDump = SanitizeDump::No, OneOf;
    }
    "all waiting connections are accepted at once, other threads compute their TLS handshakes, and TCP_NODELAY is always set" {
        "max-new-connections-per-cycle": u32 = 10, Integer::within(1, 1000);
        "max-new-tls-connections-per-cycle": u32 = 1, Integer::within(1, 1000);
        "repl-disable-tcp-nodelay": bool = false, YesNo;
    }
    "sockets are not marked" {
        "socket-mark-id": u32 = 0, Integer::within(0, u32::MAX as i64), Immutable;
    }
    "Multipath TCP and RDMA are not supported" {
        "mptcp": bool = false, YesNo, Immutable;
        "repl-mptcp": bool = false, YesNo;
    }
    "a full synchronization uses a single connection and leaves no file" {
        "rdb-del-sync-files": bool = false, YesNo;
        "replica-full-sync-buffer-limit": u64 = 0, BYTES;
        "repl-rdb-channel": bool = false, YesNo;
        "dual-channel-replication-enabled": bool = false, YesNo;
    }
    "the replication stream is not compressed" {
        "repl-compression": String = "no".into(), StreamCompression;
    }
    "repl-throttle-writes decides whether writes wait for a slow replica" {
        "repl-throttling-enabled": bool = false, YesNo;
    }
    "a write that cannot be applied or logged is never ignored" {
        "replica-ignore-disk-write-errors": bool = false, YesNo;
        "propagation-error-behavior": PropagationError = PropagationError::Ignore, OneOf;
    }
    "RDB files of known versions are loaded, and others are refused" {
        "rdb-version-check": RdbVersionCheck = RdbVersionCheck::Strict, OneOf;
    }
    "the server always identifies itself as Redis" {
        "extended-redis-compatibility": bool = false, YesNo;
    }
    "the server determines how much gossip a message of the cluster bus contains" {
        "cluster-message-gossip-perc": u32 = 10, Integer::within(1, 100);
    }
    "compatibility with cluster mode is not measured" {
        "cluster-compatibility-sample-ratio": u32 = 0, Integer::within(0, 100);
    }
    "scripts always have the documented Lua API" {
        "lua-enable-deprecated-api": bool = false, YesNo, Immutable;
        "lua-enable-insecure-api": bool = false, YesNo;
    }
    "clients are always served while a file is loaded" {
        "loading-process-events-interval-bytes": u64 = 2 << 20, Memory::from(1024);
    }
    "an expired key is missing for every command" {
        "lazyexpire-nested-arbitrary-keys": bool = true, YesNo;
    }
    "it only serves the development of Redis or Valkey" {
        "enable-debug-assert": bool = false, YesNo, Immutable;
        "use-exit-on-panic": bool = false, YesNo;
        "watchdog-period": u32 = 0, COUNT;
        "debug-context": String = String::new(), Text;
    }
    "keys of TLS are exchanged over elliptic curves only" {
        "tls-dh-params-file": String = String::new(), Text;
    }
    "slot migrations are controlled by slot-migration-max-failover-repl-bytes and cluster-manual-failover-timeout" {
        "cluster-slot-migration-handoff-max-lag-bytes": u64 = 1 << 20, BYTES;
        "cluster-slot-migration-write-pause-timeout": u64 = 10_000, Integer::long_from(0);
    }
    "there are no such statistics" {
        "key-memory-histograms": bool = false, YesNo;
        "off-cpu-tracking": bool = true, YesNo;
    }
    "an array has one form in memory" {
        "array-slice-size": u32 = 4096, Integer::within(256, 65_536);
        "array-sparse-kmax": u32 = 10, Integer::within(0, 256);
        "array-sparse-kmin": u32 = 5, Integer::within(0, 256);
    }
    "hashes keep their field names" {
        "hash-min-template-entries": u64 = 0, Integer::long_from(0);
        "hash-max-template-entries": u64 = 0, Integer::long_from(0);
        "hash-rdb-load-min-template-entries": u64 = 0, Integer::long_from(0);
        "hash-rdb-load-max-template-entries": u64 = 0, Integer::long_from(0);
        "hash-rdb-load-template-disassembly-threshold": u64 = 0, Integer::long_from(0);
    }
    "long searches in vector sets run on other threads wherever io-threads gives the server some" {
        "vset-force-single-threaded-execution": bool = false, YesNo;
    }
    "indexing and queries run in time slices and on the threads of io-threads" {
        "search-workers": u32 = 0, Integer::within(0, 8192);
        "search-min-operation-workers": u32 = 4, Integer::within(0, 8192);
        "search-workers-priority-bias-threshold": u64 = 1, LONG, Immutable;
        "search-threads": u64 = 20, POSITIVE, Immutable;
        "search-io-threads": u32 = 1, Integer::within(1, 256), Immutable;
        "search-bg-index-sleep-gap": u32 = 100, Integer::within(1, U32_MAX), Immutable;
        "search-bg-index-sleep-duration-us": u32 = 1, Integer::within(1, 999_999);
        "search-indexer-yield-every-ops": u32 = 1000, Integer::within(1, U32_MAX);
        "search-tiered-hnsw-buffer-limit": u64 = 1024, LONG, Immutable;
        "search-_fallback-to-main-thread-when-block-client-unavailable": bool = true, YesNo;
        "search-_free-resource-on-thread": bool = true, YesNo;
        "ts-num-threads": u32 = 3, Integer::within(1, 16);
    }
    "indexes need no forked garbage collector" {
        "search-no-gc": bool = false, YesNo, Immutable;
        "search-gc-scan-size": u64 = 100, POSITIVE, Immutable;
        "search-fork-gc-clean-threshold": u64 = 100, LONG;
        "search-fork-gc-retry-interval": u64 = 5, POSITIVE;
        "search-fork-gc-run-interval": u64 = 30, POSITIVE;
        "search-fork-gc-sleep-before-exit": u64 = 0, LONG;
    }
    "it tunes a data structure of RediSearch" {
        "search-max-doctablesize": u32 = 1_000_000, Integer::within(1, 100_000_000), Immutable;
        "search-no-mem-pools": bool = false, YesNo, Immutable;
        "search-partial-indexed-docs": bool = false, YesNo, Immutable;
        "search-raw-docid-encoding": bool = false, YesNo, Immutable;
        "search-union-iterator-heap": u32 = 20, POSITIVE.clamped(1, U32_MAX);
        "search-vss-max-resize": u32 = 0, Integer::within(0, U32_MAX);
        "search-_numeric-compress": bool = false, YesNo;
        "search-_numeric-ranges-parents": u32 = 0, Integer::within(0, 2);
        "search-_prioritize-intersect-union-children": bool = false, YesNo;
    }
    "shards are queried over the server's own links, with masteruser and masterauth" {
        "search-conn-per-shard": u32 = 0, Integer::within(0, U32_MAX);
        "search-connect-timeout": u32 = 10_000, COUNT;
        "search-cursor-reply-threshold": u64 = 1, POSITIVE;
        "search-topology-validation-timeout": u64 = 30_000, LONG;
        "search-_min-trim-delay-ms": u32 = 2000, Integer::within(1, U32_MAX);
        "search-_max-trim-delay-ms": u32 = 5000, Integer::within(1, U32_MAX);
        "search-_trimming-state-check-delay-ms": u32 = 100, Integer::within(1, U32_MAX);
        "ts-libmr-protocol": String = "INTERNAL".into(), Text, Immutable;
    }
    "indexing and queries do not stop at a share of maxmemory" {
        "search-on-oom": SearchOnOom = SearchOnOom::Return, OneOf;
        "search-_bg-index-mem-pct-thr": u32 = 100, Integer::within(0, 100);
        "search-_bg-index-oom-pause-time": u32 = 0, Integer::within(0, U32_MAX);
    }
    "indexes are kept in memory" {
        "search-disk-buffer-percentage": u32 = 20, Integer::within(0, 100);
        "search-_simulate-in-flex": bool = false, YesNo, Immutable;
    }
    "queries never return expired documents" {
        "search-monitor-expiration": bool = true, YesNo;
    }
    "FT.PROFILE and INFO have one form" {
        "search-_print-profile-clock": bool = true, YesNo;
        "search-_info-on-zero-indexes": bool = false, YesNo;
    }
    "extensions and dictionaries are not loaded from files" {
        "search-ext-load": String = String::new(), Text, Immutable;
        "search-friso-ini": String = String::new(), Text, Immutable;
    }
}
