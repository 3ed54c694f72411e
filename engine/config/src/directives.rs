//! Directives that are no [parameters](crate::Parameter). Those of older releases are ignored. Some are
//! refused, because the server would not do what its configuration demands.
//!
//! `docs/configuration.md` is generated from these tables and the table of parameters.

/// Ignored directives with a common reason. `name*` stands for all names with this prefix.
pub struct IgnoredDirectives {
    pub names: &'static [&'static str],
    pub why: &'static str,
}

/// Directives that are refused, except with a value that demands nothing.
pub struct RefusedDirectives {
    pub names: &'static [&'static str],
    /// The value that demands nothing, if there is one.
    pub accepted_value: Option<&'static str>,
    pub why: &'static str,
}

/// What happens to an unsupported directive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unsupported {
    /// The server starts, and logs the reason.
    Ignored(&'static str),
    Refused(&'static str),
}

const fn ignored(why: &'static str, names: &'static [&'static str]) -> IgnoredDirectives {
    IgnoredDirectives { names, why }
}

pub static IGNORED: &[IgnoredDirectives] = &[
    ignored(
        "I/O threads always read as well as write, gather what comes together, and sleep without work",
        &["events-per-io-thread"],
    ),
    ignored("I/O threads always serve clients, and never replication", &["io-threads-client-types"]),
    ignored("the replication stream is not compressed", &["repl-compression-max-latency"]),
    ignored("there are no such statistics", &["stream-stats"]),
    ignored("a bitmap is always a string", &["bitmap-default-roaring"]),
    ignored("the server never forks", &["forkless-infrastructure-enabled", "forkless-policy"]),
    ignored("the replicas of a cluster have no priorities", &["cluster-replica-priority"]),
    ignored("scripts have fixed limits of their own", &["maxmemory-scripts"]),
    ignored(
        "hot keys are tracked only on request, with HOTKEYS START",
        &["hotkeys-top-k", "hotkeys-sampling-percentage", "hotkeys-window-seconds"],
    ),
    ignored(
        "no client has priority because of its address",
        &["maxclients-reserved", "priority-subnets", "priority-preemptive-poll-interval-us"],
    ),
    ignored("Multipath TCP and RDMA are not supported", &["rdma-*"]),
    ignored("scripts are always replicated by their effects", &["lua-replicate-commands"]),
    ignored("replaced by list-max-listpack-size", &["list-max-ziplist-entries", "list-max-ziplist-value"]),
    ignored(
        "replaced by hash-max-listpack-entries and hash-max-listpack-value",
        &["hash-max-zipmap-entries", "hash-max-zipmap-value"],
    ),
    ignored(
        "replies are sent together, and objects are not shared",
        &["glueoutputbuf", "shareobjects", "shareobjectspoolsize"],
    ),
    ignored(
        "the whole dataset is kept in memory",
        &[
            "cache-flush-delay",
            "cache-max-memory",
            "diskstore-path",
            "vm-max-memory",
            "vm-max-threads",
            "vm-page-size",
            "vm-pages",
            "vm-swap-file",
        ],
    ),
    ignored(
        "slot migrations are controlled by slot-migration-max-failover-repl-bytes and cluster-manual-failover-timeout",
        &["cluster-slot-migration-max-archived-tasks", "cluster-slot-migration-sync-buffer-drain-timeout"],
    ),
    ignored(
        "all other parameters of modules are internal, or belong to other editions",
        &["bf-*", "cf-*", "search-*", "ts-*"],
    ),
];

pub static REFUSED: &[RefusedDirectives] = &[
    RefusedDirectives {
        names: &["loadmodule", "loadmodule-ex"],
        accepted_value: None,
        why: "modules cannot be loaded; rejson.so, redisearch.so, redisbloom.so and redistimeseries.so are built in",
    },
    RefusedDirectives {
        names: &["sentinel"],
        accepted_value: None,
        why: "it belongs in the file of a Sentinel, which 'squall-server --sentinel FILE' starts",
    },
    RefusedDirectives {
        names: &["diskstore-enabled", "really-use-vm", "vm-enabled"],
        accepted_value: Some("no"),
        why: "the whole dataset has to fit into memory",
    },
    RefusedDirectives {
        names: &["gopher-enabled"],
        accepted_value: Some("no"),
        why: "the Gopher protocol is not supported",
    },
    RefusedDirectives {
        names: &["role"],
        accepted_value: None,
        why: "ACLs have no roles; give the rules to each user",
    },
    RefusedDirectives {
        names: &["tls-alt-cert-file", "tls-alt-key-file", "tls-alt-key-file-pass"],
        accepted_value: Some(""),
        why: "the server shows the certificate of tls-cert-file to all clients",
    },
    RefusedDirectives {
        names: &["cluster-bus-port-protected-mode"],
        accepted_value: Some("no"),
        why: "the bus listens wherever bind says",
    },
    RefusedDirectives {
        names: &["rdma-port"],
        accepted_value: Some("0"),
        why: "RDMA is not supported; clients connect to port or tls-port",
    },
];

/// Decides about a directive (in lower case) that does not have its effect here. `None` for supported and for
/// unknown names.
pub fn unsupported(name: &str, words: &[&[u8]]) -> Option<Unsupported> {
    if let Some(refused) = REFUSED.iter().find(|refused| is_among(name, refused.names)) {
        let demands_feature = refused
            .accepted_value
            .is_none_or(|value| !matches!(words, [word] if word.eq_ignore_ascii_case(value.as_bytes())));
        return Some(if demands_feature {
            Unsupported::Refused(refused.why)
        } else {
            Unsupported::Ignored(refused.why)
        });
    }
    let ignored = IGNORED.iter().find(|directives| is_among(name, directives.names));
    ignored.map(|directives| Unsupported::Ignored(directives.why))
}

fn is_among(name: &str, names: &[&str]) -> bool {
    names.iter().any(|known| match known.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => *known == name,
    })
}
