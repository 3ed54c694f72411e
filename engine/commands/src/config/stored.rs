//! Parameters without effect, because the server needs no such choice or lacks the feature. They are accepted, checked,
//! stored and shown, so that existing configuration files and tools work.

use super::choices::*;
use super::kinds::*;
use super::parameters::{BYTES, COUNT, has_several_words};
use super::values::*;
use super::{Parameter, Properties, Property};

/// Declares the table. The format is `"reason" { "name" ("alias"): Type = default, KIND, Property; }`.
macro_rules! stored_parameters {
    ($( $why:literal { $( $name:literal $( ($alias:literal) )* : $type:ty = $default:expr, $kind:expr $(, $($property:ident)+ )? ; )* } )*) => {
        pub(super) static STORED: &[Parameter] = &[$($(
            Parameter {
                name: $name,
                aliases: &[$($alias),*],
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
    "there is no active defragmentation" {
        "jemalloc-bg-thread": bool = true, YesNo;
        "activedefrag": bool = false, YesNo;
        "active-defrag-cycle-min": u32 = 1, Integer::within(1, 99);
        "active-defrag-cycle-max": u32 = 25, Integer::within(1, 99);
        "active-defrag-cycle-us": u32 = 500, Integer::within(0, 100_000);
        "active-defrag-ignore-bytes": u64 = 100 << 20, Memory::from(1);
        "active-defrag-max-scan-fields": u64 = 1000, Integer::long_from(1);
        "active-defrag-threshold-lower": u32 = 10, Integer::within(0, 1000);
        "active-defrag-threshold-upper": u32 = 100, Integer::within(0, 1000);
    }
    "hash tables grow incrementally, and expired keys are deleted in time slices of a fixed length" {
        "dynamic-hz": bool = true, YesNo;
        "activerehashing": bool = true, YesNo;
        "active-expire-effort": u32 = 1, Integer::within(1, 10);
        "maxmemory-eviction-tenacity": u32 = 10, Integer::within(0, 100);
    }
    "deleted values are always freed in slices" {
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
    "strings are always compared byte by byte" {
        "locale-collate": String = String::new(), Text;
    }
    "payloads are always validated" {
        "sanitize-dump-payload": SanitizeDump = SanitizeDump::No, OneOf;
    }
    "lists are not compressed in memory" {
        "list-compress-depth": u32 = 0, COUNT;
    }
    "all waiting connections are accepted at once, and TCP_NODELAY is always set" {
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
    "searches in vector sets run in the thread of the commands" {
        "vset-force-single-threaded-execution": bool = false, YesNo;
    }
}
