//! The settings of a seed, drawn from those that the servers list, and the limits that follow from them.

use rand_chacha::ChaCha8Rng;
use squall_runner::rules::SquallRules;
use squall_scenario_format::file::{Scenario, Setting};
use squall_scenario_format::rules::Rules;
use squall_sim::random::chance;

use super::Theme;
use super::arguments::one_of;
use super::description::Servers;
use crate::generate::faults::steps::words;
use crate::generate::swarm::pick;

/// Without this setting, a replica that cannot write its log panics on purpose.
const DISK_ERRORS: &str = "replica-ignore-disk-write-errors";
/// A setting with one of these in its name keeps its default.
const KEPT: [&str; 27] = [
    // The testbed could not reach the server, or read its log.
    "tls",
    "protected-mode",
    "enable-",
    "acl-",
    "endpoint-type",
    "loglevel",
    "log-format",
    "log-timestamp",
    "crash-",
    "exit-on-panic",
    // They concern the operating system, which the simulator does not vary.
    "syslog",
    "oom-score",
    "shutdown-on",
    "jemalloc",
    "defrag",
    "rdma",
    "mptcp",
    // With them, a server gives up something that every seed checks: equal replicas, a failover, or a start.
    "read-only",
    "ignore-maxmemory",
    "import-mode",
    "announced",
    "no-failover",
    "aof-load-",
    "cluster-groups",
    DISK_ERRORS,
    // The seed decides on the log by itself, and `slave` marks the second name of a setting.
    "appendonly",
    "slave",
];
/// Defaults above this are too large for the commands of a seed to reach.
const LIMIT_MAX: u64 = 10_000;

/// The numbers at which the servers of a seed change their behaviour.
#[derive(Default)]
pub(super) struct Limits {
    /// Numbers of elements.
    pub(super) counts: Vec<u64>,
    /// Lengths of elements.
    pub(super) lengths: Vec<u64>,
    /// Sizes of the buffers of replication, if the seed has made them small.
    pub(super) buffers: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Tuning {
    pub(super) limits: Limits,
    /// What each node gets at the beginning, because a scenario's configuration cannot say it.
    pub(super) commands: Vec<Vec<String>>,
}

/// Adds drawn settings to those that the scenario has.
pub(super) fn draw(rng: &mut ChaCha8Rng, theme: Theme, servers: &Servers, scenario: &mut Scenario) -> Tuning {
    let mut tuning = Tuning::default();
    let mut drawn = Vec::new();
    let share = *pick(rng, &[0.0, 0.1, 0.3]);
    for (name, choices) in switches(servers) {
        if chance(rng, share) {
            drawn.push((name, pick(rng, choices).clone()));
        }
    }
    if theme == Theme::Bursts && servers.settings.contains_key(DISK_ERRORS) {
        drawn.push((DISK_ERRORS, "yes".to_owned()));
    }
    let has_small_limits = chance(rng, 0.6);
    for (name, parameter) in servers.settings.iter().filter(|(name, _)| is_limit_of_encoding(name, servers)) {
        let is_length = name.ends_with("-value") || name.ends_with("-bytes");
        let mut value = parameter.default.clone();
        if has_small_limits && chance(rng, 0.7) {
            value = one_of(rng, if is_length { "1 8 32 100" } else { "1 2 4 8" });
            drawn.push((name, value.clone()));
        }
        let limits = if is_length { &mut tuning.limits.lengths } else { &mut tuning.limits.counts };
        limits.extend(value.parse::<u64>().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit)));
    }
    if chance(rng, 0.5) {
        drawn.push(("appendonly", "yes".to_owned()));
        drawn.extend(chance(rng, 0.3).then(|| ("auto-aof-rewrite-min-size", one_of(rng, "2kb 20kb"))));
    }
    // A full sync empties a replica for a moment, and no promise covers a failover at that time.
    if !matches!(theme, Theme::Promise(_)) && chance(rng, 0.4) {
        let backlog = *pick(rng, &[16 << 10, 64 << 10]);
        let output = *pick(rng, &[128 << 10, 256 << 10]);
        drawn.push(("repl-backlog-size", backlog.to_string()));
        drawn.push(("client-output-buffer-limit", format!("replica {output} 0 0")));
        tuning.limits.buffers = vec![backlog, output];
    }
    for (name, value) in drawn {
        // Squall's parser checks the configuration of a scenario, and another server may have settings that it lacks.
        if SquallRules.check_node_config("", &format!("{name} {value}\n")).is_ok() {
            scenario.server.entry(name.to_owned()).or_insert(Setting::Text(value));
        } else {
            tuning.commands.push(words(&["CONFIG", "SET", name, &value]));
        }
    }
    if chance(rng, 0.4) {
        // Expired keys then stay until a command meets them, as many do in a large dataset.
        tuning.commands.push(words(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]));
    }
    tuning
}

/// The booleans and enumerations that a seed may change, with their values.
pub(super) fn switches(servers: &Servers) -> impl Iterator<Item = (&str, &[String])> {
    let all = servers.settings.iter().map(|(name, parameter)| (name.as_str(), &parameter.choices[..]));
    all.filter(|(name, choices)| !choices.is_empty() && !KEPT.iter().any(|part| name.contains(part)))
}

/// Whether the setting says when a value changes its encoding, as `hash-max-listpack-entries` does.
fn is_limit_of_encoding(name: &str, servers: &Servers) -> bool {
    let is_old_name =
        name.contains("ziplist") && servers.settings.contains_key(&name.replace("ziplist", "listpack"));
    let parts =
        ["-max-listpack-", "-max-ziplist-", "-max-intset-", "-node-max-", "-sparse-max-", "-compress-depth"];
    !is_old_name && parts.iter().any(|part| name.contains(part))
}
