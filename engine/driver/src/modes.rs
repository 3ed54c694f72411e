//! Which parameters each mode of the program applies. The reader of a configuration accepts all of them, so a mode has to
//! log or refuse those that it does not apply.
//!
//! A server applies each parameter unless a table here says otherwise. A sentinel applies few, so it refuses every
//! parameter that no table names: a new one may restrict access, and must not be ignored before somebody has decided so.

use squall_node::Config;
use squall_node::config::Parameter;

/// A way to run the program with a configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// `squall-server`, with one shard or several.
    Server,
    /// A server inside another program.
    Embedded,
    Sentinel,
}

enum Treatment {
    Applied,
    /// The log gives this reason.
    Ignored(&'static str),
    Refused(&'static str),
}

/// A reason, and the names of the parameters that it holds for, with spaces between them. `name*` stands for all names
/// with this prefix.
type Reason = (&'static str, &'static str);

/// Whether a configuration turns a feature on.
type IsOn = fn(&Config) -> bool;

/// The parameters of features that may be turned off.
const OF_FEATURES: &[(IsOn, Reason)] = &[
    (|config| config.shards > 1, ("the server has one shard", "shards-port")),
    (
        Config::has_cluster_bus,
        ("'cluster-enabled' is off", "cluster-port cluster-announce-* cluster-config-file"),
    ),
    (|config| !config.group_members.is_empty(), ("there are no 'group-members'", "group-sentinel-port")),
    (|config| config.metrics_port != 0, ("there is no 'metrics-port'", "metrics-bind")),
    (|config| !config.unixsocket.is_empty(), ("there is no 'unixsocket'", "unixsocketperm unixsocketgroup")),
    (Config::uses_tls, ("no port and no link uses TLS, which 'tls-port' turns on", "tls-*")),
];

const IGNORED_WHEN_EMBEDDED: &[Reason] = &[
    (
        "an embedded server has no process of its own",
        "daemonize supervised pidfile disable-thp shutdown-on-sigint activedefrag active-defrag-*",
    ),
    ("the log of an embedded server goes to `tracing`", "logfile log-format log-timestamp-format syslog-*"),
];

const APPLIED_BY_SENTINEL: &str = "\
    bind bind-source-addr port protected-mode tcp-backlog tcp-keepalive timeout maxclients \
    metrics-port metrics-bind unixsocket unixsocketperm unixsocketgroup requirepass aclfile acl-pubsub-default \
    dir daemonize supervised pidfile loglevel logfile log-format log-timestamp-format \
    syslog-enabled syslog-ident syslog-facility \
    tls-port tls-replication tls-cert-file tls-key-file tls-key-file-pass \
    tls-client-cert-file tls-client-key-file tls-client-key-file-pass tls-ca-cert-file tls-ca-cert-dir \
    tls-auth-clients tls-auto-reload-interval tls-protocols tls-ciphers tls-ciphersuites tls-prefer-server-ciphers \
    tls-expected-peer-name tls-groups tls-session-caching tls-session-cache-size tls-session-cache-timeout";

/// These are refused unless they have their default, which demands nothing.
const REFUSED_BY_SENTINEL: &[Reason] = &[(
    "a Sentinel logs no client in by its certificate. Remove this line, and give its users passwords",
    "tls-auth-clients-user",
)];

const UNDECIDED: &str = "it is a parameter of servers. Remove it from the configuration of a Sentinel";

const IGNORED_BY_SENTINEL: &[Reason] = &[
    (
        "a Sentinel has no keys",
        "search-* ts-* bf-* cf-* hash-* list-* set-* zset-* hll-* stream-* lfu-* lazyfree-* maxmemory* databases \
         activedefrag active-defrag-* notify-keyspace-events tracking-table-max-keys import-mode busy-reply-threshold",
    ),
    (
        "a Sentinel stores only its configuration file",
        "save dbfilename stop-writes-on-bgsave-error rdb* key-load-delay compatible-with preload-file backup* \
         append* no-appendfsync-on-rewrite aof-* auto-aof-* shared-settings-file shutdown-*",
    ),
    ("a Sentinel logs in with 'sentinel auth-user' and 'sentinel auth-pass'", "masteruser masterauth"),
    (
        "a Sentinel is no replica, and no part of a group, a cluster or a site",
        "repl* min-replicas-* remember-role catch-up-timeout stop-writes-when-cut-off group-* site-* cluster-* tls-cluster slot-migration-* availability-zone",
    ),
    (
        "a Sentinel listens only at 'port', 'tls-port', 'metrics-port' and 'unixsocket'",
        "proxy-* tls-proxy-port memcached-* tls-memcached-port",
    ),
    (
        "a Sentinel has no such command",
        "enable-protected-configs enable-debug-command enable-module-command acllog-max-len slowlog-* commandlog-* \
         latency-*",
    ),
    (
        "a Sentinel has one thread, and fixed periods and limits",
        "io-threads shards shards-port slow-read-min-elements heavy-request-min-us worker-busy-percent hz disable-thp \
         client-query-buffer-limit client-output-buffer-limit proto-max-bulk-len request-max-*",
    ),
    ("a Sentinel imitates Redis with 'sentinel redis-compatible'", "imitate"),
];

impl Mode {
    /// Adds a remark to `ignored_lines` for each parameter that the user has named and that this mode does not apply.
    /// Returns the errors for those that it refuses.
    pub fn review(self, config: &mut Config) -> Vec<String> {
        let mut errors = Vec::new();
        for parameter in Parameter::all() {
            let name = parameter.name;
            if !config.names(name) {
                continue;
            }
            let is_default = parameter.is_default(config);
            let why = match self.treatment(parameter) {
                Treatment::Applied => unused_feature(name, config),
                Treatment::Refused(why) if !is_default => {
                    errors.push(format!("'{name}': {why}"));
                    None
                }
                Treatment::Ignored(why) | Treatment::Refused(why) => Some(why),
            };
            // The usual redis.conf spells out many defaults, with which it asks a server for nothing.
            if let Some(why) = why.filter(|_| !is_default || self != Mode::Server) {
                let remark = format!("'{name}' changes nothing here: {why}");
                if !config.ignored_lines.contains(&remark) {
                    config.ignored_lines.push(remark);
                }
            }
        }
        errors
    }

    /// Whether this mode applies the parameter, provided that its feature is turned on.
    pub fn applies(self, parameter: &Parameter) -> bool {
        matches!(self.treatment(parameter), Treatment::Applied)
    }

    fn treatment(self, parameter: &Parameter) -> Treatment {
        let name = parameter.name;
        let reason_among =
            |reasons: &[Reason]| reasons.iter().find(|(_, names)| is_among(name, names)).map(|(why, _)| *why);
        let ignored = parameter.without_effect.or(match self {
            Mode::Server => None,
            Mode::Embedded => reason_among(IGNORED_WHEN_EMBEDDED),
            Mode::Sentinel => reason_among(IGNORED_BY_SENTINEL),
        });
        match ignored {
            Some(why) => Treatment::Ignored(why),
            None if self != Mode::Sentinel || is_among(name, APPLIED_BY_SENTINEL) => Treatment::Applied,
            None => Treatment::Refused(reason_among(REFUSED_BY_SENTINEL).unwrap_or(UNDECIDED)),
        }
    }
}

/// Why the parameter has no effect, if it belongs to a feature that is turned off.
fn unused_feature(name: &str, config: &Config) -> Option<&'static str> {
    let unused = OF_FEATURES.iter().find(|(is_on, (_, names))| is_among(name, names) && !is_on(config));
    unused.map(|(_, (why, _))| *why)
}

fn is_among(name: &str, names: &str) -> bool {
    names
        .split(' ')
        .any(|known| known.strip_suffix('*').map_or(known == name, |start| name.starts_with(start)))
}
