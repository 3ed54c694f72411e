//! Lets the rolling restarts of all swarms change parameters that can be set only at a start. Until the last restart, the
//! servers then work together with different values.

use squall_scenario_format::file::{Order, Scenario, Setting};
use squall_sim::random::{chance, seeded_rng};

use super::swarm::pick;

/// A parameter, the values to which it may be changed, and the set-ups in which it may.
type Change = (&'static str, &'static [&'static str], fn(&Scenario) -> bool);

const CHANGES: &[Change] = &[
    // A server does not find its files under a new name, so another one has to have its data.
    ("appenddirname", &["log"], keeps_no_dataset),
    ("appendfilename", &["other.aof"], keeps_no_dataset),
    ("backupdirname", &["backups"], anywhere),
    ("cluster-databases", &["32"], |scenario| scenario.cluster.is_some()),
    ("cluster-drain-persistent", &["no"], |scenario| scenario.cluster.is_some()),
    ("cluster-port", &["17000"], |scenario| scenario.cluster.is_some()),
    ("databases", &["32"], anywhere),
    ("enable-debug-command", &["yes"], anywhere),
    ("enable-module-command", &["yes"], anywhere),
    ("enable-protected-configs", &["yes"], anywhere),
    ("group-busy-timeout", &["0", "3000", "30000"], Scenario::has_any_group),
    ("group-name", &["renamed"], Scenario::has_any_group),
    ("group-sentinel-port", &["26379"], Scenario::has_group),
    ("group-timeout", &["200", "400", "1000", "2500"], Scenario::has_any_group),
    ("hash-seed", &["7"], anywhere),
    ("memcached-database", &["1"], may_move_items),
    // This opens the port that the simulator's clients use.
    ("memcached-port", &["11211"], has_no_sites),
    ("proxy-port", &["6380"], anywhere),
    ("rdbchecksum", &["no"], anywhere),
    // Otherwise a server would restart in the role that it had before a failover.
    ("remember-role", &["no"], keeps_no_dataset),
    ("search-multi-text-slop", &["10"], anywhere),
    ("shared-settings-file", &["settings.dat"], |scenario| {
        // Like the log, the settings have to come back from another server, unless nobody has made any.
        keeps_no_dataset(scenario) || !scenario.clients.iter().any(|group| group.get_ref().work.proxy)
    }),
];

/// The other parameters that can be set only at a start, by the reason for which no rolling restart changes them.
pub const UNCHANGED: &[(&str, &[&str])] = &[
    (
        "they belong to the process, which the simulator does not have",
        &[
            "daemonize",
            "disable-thp",
            "logfile",
            "pidfile",
            "supervised",
            "syslog-enabled",
            "syslog-facility",
            "syslog-ident",
            "tcp-backlog",
            "unixsocket",
            "unixsocketgroup",
            "unixsocketperm",
        ],
    ),
    (
        "they make a server another one, or a part of another set-up",
        &[
            "cluster-config-file",
            "cluster-enabled",
            "imitate",
            "cluster-groups",
            "cluster-whole-databases",
            "group-members",
            "preload-file",
            "replicaof",
            "shards",
            "shards-port",
            "site-id",
        ],
    ),
    ("they need files that the swarms do not install", &["aclfile", "tls-memcached-port", "tls-proxy-port"]),
];

/// The names of the parameters that [`add`] can change.
pub fn changed_parameters() -> impl Iterator<Item = &'static str> {
    CHANGES.iter().map(|(name, ..)| *name)
}

/// Adds some changes to most rolling restarts of the scenario.
pub(super) fn add(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(seed, "swarm rolling changes", 0);
    if !chance(rng, 0.75) {
        return;
    }
    let mut changes = Vec::new();
    for (name, values, fits) in CHANGES {
        // The members of a group depend on each other's timeout, so that change gets the largest share.
        let share = if *name == "group-timeout" { 0.7 } else { 0.3 };
        let value = *pick(rng, values);
        if chance(rng, share) && fits(scenario) {
            changes.push(((*name).to_owned(), Setting::Text(value.to_owned())));
        }
    }
    for step in &mut scenario.operator {
        if let Order::RollingRestart { config, .. } = &mut step.get_mut().order {
            config.extend(changes.iter().cloned());
        }
    }
}

fn anywhere(_: &Scenario) -> bool {
    true
}

/// A site refuses to start with Memcached's port.
fn has_no_sites(scenario: &Scenario) -> bool {
    scenario.sites.is_empty()
}

/// Memcached's clients would lose sight of their items, and a cluster may have only one database.
fn may_move_items(scenario: &Scenario) -> bool {
    !scenario.server.contains_key("memcached-port") && scenario.cluster.is_none() && scenario.sites.is_empty()
}

/// Whether a restarted server gets its data and its role from the others.
fn keeps_no_dataset(scenario: &Scenario) -> bool {
    let has_no_log = scenario.server.get("appendonly") == Some(&Setting::Flag(false));
    has_no_log && scenario.sites.is_empty()
}
