//! Where `compatible` falls short. Each kind of difference has a function that notices it in the record of a run, so a run
//! names only those that it has met. `tests/imitation.py` compares the catalogue with the real servers, and accepts
//! another result only for a measure that a named difference lists.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use squall_analysis::node_config::parsed_config;
use squall_clock::{Mono, Nanos};
use squall_driver::Probe;
use squall_runner::comparison::Difference;
use squall_runner::nodes::sampler::StateSample;
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::file::{Compatible, ConfigFile, Order, Scenario};
use squall_scenario_format::system::Release;
use squall_sim::{Fault, InjectedFault, Vote};

use super::ignored_settings::set_by;

/// A kind of difference.
pub struct Kind {
    pub name: &'static str,
    /// What has happened in the run.
    situation: &'static str,
    /// What the real server would do. Its name stands in front.
    there: &'static str,
    measures: &'static [&'static str],
    is_met: fn(&ImitatingRun<'_>) -> bool,
}

/// Another failover, or none, also changes who syncs with whom, which writes survive, and how long clients wait.
const OF_FAILOVERS: &[&str] = &[
    "promotions",
    "full-resyncs",
    "partial-resyncs",
    "lost-writes",
    "longest-outage",
    "failover",
    "recovery",
];
const OF_SYNCS: &[&str] = &["full-resyncs", "partial-resyncs"];

/// A replica of Redis remembers an election for this many node timeouts, even if it has won or its order has timed out.
const ELECTION_MEMORY_NODE_TIMEOUTS: u64 = 4;
const ELECTION_MEMORY_MIN: Nanos = Nanos::from_secs(4);

pub const KINDS: &[Kind] = &[
    Kind {
        name: "restarted-primary",
        situation: "a primary of the cluster restarted before it was replaced",
        there: "would not let a replica with newer data take over",
        measures: OF_FAILOVERS,
        is_met: |run| run.is_cluster() && run.has_early_restart_of_primary(),
    },
    Kind {
        name: "new-address",
        situation: "a node of the cluster got another address",
        there: "may go on using the old one, and never recover",
        measures: OF_FAILOVERS,
        is_met: |run| run.is_cluster() && run.has_fault(|fault| matches!(fault, Fault::ChangeAddress { .. })),
    },
    Kind {
        name: "repeated-election",
        situation: "an election in the cluster failed, or several primaries did",
        there: "has other delays between elections, and may elect later",
        measures: OF_FAILOVERS,
        is_met: |run| {
            run.has_probe(&[Probe::ElectionLost])
                || run.is_cluster() && run.failures_of_primaries().count() > 1
        },
    },
    Kind {
        name: "remembered-election",
        situation: "a replica of the cluster stood for election again within four node timeouts",
        there: "goes on with the earlier election instead, so that the failover may be late, fail or be undone",
        measures: OF_FAILOVERS,
        is_met: |run| run.scenario.compatible == Some(Compatible::Redis) && run.has_second_candidacy(),
    },
    Kind {
        name: "forced-epoch",
        situation: "a node of the cluster took an epoch without a vote",
        there: "spreads that epoch by other rules, and may elect other nodes, or none",
        measures: OF_FAILOVERS,
        is_met: |run| {
            run.has_probe(&[Probe::ManualFailoverTakeover, Probe::EpochCollision])
                || run.has_sent("bumpepoch")
        },
    },
    Kind {
        name: "open-slot",
        situation: "a run with a failover moved slots key by key",
        there: "does not tell replicas of an open slot, and may lose its keys",
        measures: &["lost-writes"],
        is_met: |run| run.has_probe(&[Probe::SlotOpened]) && run.has_probe(&[Probe::ElectionWon]),
    },
    Kind {
        name: "migrated-replica",
        situation: "a replica moved to another shard",
        there: "may move other replicas, or at other times",
        measures: OF_SYNCS,
        is_met: |run| run.has_probe(&[Probe::ReplicaMigrated]),
    },
    Kind {
        name: "restarted-snapshot",
        situation: "a primary with a snapshot restarted while a replica had its history",
        there: "may let that replica continue without a full sync",
        measures: OF_SYNCS,
        is_met: |run| {
            !run.is_cluster()
                && run.has_probe(&[Probe::HistoryRestored])
                && run.has_early_restart_of_primary()
        },
    },
    Kind {
        name: "returned-primary",
        situation: "a former primary became a replica outside a cluster",
        there: "sends PINGs and reconnects at other times, so a sync that is partial here may be full, and the reverse",
        measures: OF_SYNCS,
        is_met: |run| !run.is_cluster() && run.has_probe(&[Probe::Demoted]),
    },
    Kind {
        name: "bypassed-sentinels",
        situation: "an order changed a role without the sentinels",
        there: "notices that at another time, and may end with another primary, or none",
        measures: OF_FAILOVERS,
        is_met: |run| !run.scenario.sentinels.is_empty() && run.orders().any(changes_role),
    },
    Kind {
        name: "remembered-role",
        situation: "a server with a read-only configuration restarted in a run with a failover",
        there: "would take the role that its configuration names",
        measures: OF_FAILOVERS,
        is_met: |run| {
            run.scenario.config_file == Some(ConfigFile::ReadOnly)
                && run.has_probe(&[Probe::Promoted, Probe::FailedOver])
                && run.samples().any(|sample| sample.start > 1)
        },
    },
    Kind {
        name: "writable-replica",
        situation: "a replica was allowed to take writes",
        there: "would go on with other data if a command of the primary fails there",
        measures: OF_SYNCS,
        is_met: |run| run.values_of("replica-read-only").any(|value| value == "no"),
    },
    Kind {
        name: "unknown-command",
        situation: "an order used `COORDINATED` or `MIGRATESLOTS`",
        there: "would refuse it",
        measures: OF_FAILOVERS,
        is_met: |run| {
            run.scenario.compatible == Some(Compatible::Redis)
                && (run.has_sent("coordinated") || run.has_sent("migrateslots"))
        },
    },
    Kind {
        name: "empty-candidate",
        situation: "a primary failed while a replica had not finished its first sync",
        there: "may promote that replica",
        measures: OF_FAILOVERS,
        is_met: |run| (run.is_cluster() || !run.scenario.sentinels.is_empty()) && run.has_empty_candidate(),
    },
    Kind {
        name: "own-replica",
        situation: "a server was told to follow itself",
        there: "would refuse writes from then on",
        measures: OF_FAILOVERS,
        is_met: |run| run.orders().any(makes_own_replica),
    },
    Kind {
        name: "log-without-files",
        situation: "a restart turned `appendonly` on",
        there: "would ignore the snapshot, and start empty",
        measures: &["lost-writes"],
        is_met: |run| run.orders().any(|order| run.turns_log_on(order)),
    },
    Kind {
        name: "damaged-file",
        situation: "a file was damaged, or could not be written",
        there: "may refuse to start, or acknowledge writes that the file lacks",
        measures: OF_FAILOVERS,
        is_met: |run| {
            run.has_probe(&[
                Probe::LogTailCut,
                Probe::LoadFailed,
                Probe::LogAppendFailed,
                Probe::LogSyncFailed,
            ])
        },
    },
    Kind {
        name: "memory-limit",
        situation: "a server had a `maxmemory`",
        there: "counts about a megabyte more, and evicts or refuses sooner",
        measures: &["lost-writes", "peak-dataset"],
        is_met: |run| run.has_memory_limit(),
    },
    Kind {
        name: "long-sync",
        situation: "a full sync took time",
        there: "would take longer to load the dataset, answer LOADING meanwhile, and keep other buffers",
        measures: &["peak-lag", "peak-buffers", "recovery"],
        is_met: |run| run.has_long_sync(),
    },
    Kind {
        name: "load-delay",
        situation: "a server had `key-load-delay`, which here slows only the loading of its files",
        there: "would load a full sync as slowly, and may time out in it",
        measures: &["full-resyncs", "interrupted-full-resyncs", "peak-lag", "recovery"],
        is_met: |run| run.sets("key-load-delay"),
    },
    Kind {
        name: "broken-sync",
        situation: "a primary dropped a replica in a run with a long full sync or a loop of them",
        there: "may finish the transfer first and times its delay in whole seconds, so that a loop of syncs has other rounds",
        measures: &["full-resyncs", "interrupted-full-resyncs", "peak-lag"],
        is_met: |run| {
            run.has_probe(&[Probe::ReplicaDropped]) && (run.has_long_sync() || run.has_loop_of_syncs())
        },
    },
    Kind {
        name: "counted-channel",
        situation: "a full sync had a separate channel",
        there: "also counts it as a partial sync",
        measures: &["partial-resyncs"],
        is_met: |run| run.has_dual_channel() && run.has_long_sync(),
    },
    Kind {
        name: "blocking-command",
        situation: "SAVE, MIGRATE or a script ran while work took time",
        there: "would serve no other client and no other node meanwhile",
        measures: OF_FAILOVERS,
        is_met: |run| run.record.busy.nodes().next().is_some() && run.orders().any(blocks_real_server),
    },
];

/// Says which release the simulated servers of a scenario imitate, if any.
pub fn imitation(scenario: &Scenario) -> Option<&'static str> {
    imitated(scenario).map(Compatible::description)
}

fn imitated(scenario: &Scenario) -> Option<Compatible> {
    let real_servers = scenario.real_servers();
    let is_simulated = |name: &String| real_servers.iter().all(|(real, _)| real != name);
    let has_simulated_node = scenario.nodes.iter().any(|node| is_simulated(&node.get_ref().name));
    scenario.compatible.filter(|compatible| compatible.release().is_some() && has_simulated_node)
}

/// The differences that a run has met.
pub(super) fn met_in(scenario: &Scenario, record: &RunRecord) -> Vec<Difference> {
    let names = imitated(scenario).and_then(|compatible| compatible.release().zip(compatible.program()));
    let Some((release, program)) = names else { return Vec::new() };
    let run = ImitatingRun { scenario, record };
    let describe = |kind: &Kind| Difference {
        name: kind.name,
        text: format!(
            "{}; {release} {}. That may change {}; `--server {program}` plays the real server",
            kind.situation,
            kind.there,
            kind.measures.join(", ")
        ),
        measures: kind.measures,
    };
    let caveat = scenario.measured_release().and_then(Release::caveat);
    let of_release = caveat.map(|text| Difference { name: "other-release", text, measures: &[] });
    of_release.into_iter().chain(KINDS.iter().filter(|kind| (kind.is_met)(&run)).map(describe)).collect()
}

pub(super) fn to_json(difference: &Difference) -> Value {
    json!({ "name": difference.name, "text": difference.text, "measures": difference.measures })
}

struct ImitatingRun<'a> {
    scenario: &'a Scenario,
    record: &'a RunRecord,
}

impl ImitatingRun<'_> {
    fn is_cluster(&self) -> bool {
        self.record.samples.iter().any(|sample| sample.state.view.is_some())
    }

    /// The samples since the set-up was complete.
    fn samples(&self) -> impl Iterator<Item = &StateSample> {
        self.record.samples.iter().filter(|sample| sample.at > self.record.begin)
    }

    fn orders(&self) -> impl Iterator<Item = &Order> {
        self.record.completed_orders.iter().map(|completed| &completed.order)
    }

    fn has_probe(&self, probes: &[Probe]) -> bool {
        probes.iter().any(|probe| self.record.probes.has(*probe))
    }

    fn has_fault(&self, matches: fn(&Fault) -> bool) -> bool {
        self.record.injected_faults.iter().any(|injected| matches(&injected.fault))
    }

    /// The values of a directive at all nodes that have it.
    fn values_of(&self, directive: &'static str) -> impl Iterator<Item = String> {
        let nodes = self.scenario.nodes.iter();
        nodes.filter_map(move |node| self.scenario.directive(&node.get_ref().name, directive))
    }

    /// Whether a configuration or an order names this directive.
    fn sets(&self, directive: &'static str) -> bool {
        self.values_of(directive).next().is_some()
            || self.orders().flat_map(set_by).any(|name| name == directive)
    }

    fn has_memory_limit(&self) -> bool {
        self.values_of("maxmemory").any(|limit| limit != "0")
    }

    fn has_dual_channel(&self) -> bool {
        self.scenario.compatible == Some(Compatible::Valkey)
            && self.values_of("dual-channel-replication-enabled").any(|value| value == "yes")
    }

    fn turns_log_on(&self, order: &Order) -> bool {
        let (Order::Restart { node, config } | Order::Start { node, config: Some(config), .. }) = order
        else {
            return false;
        };
        let mut specs = self.scenario.nodes.iter().map(toml::Spanned::get_ref);
        let had_log = specs.any(|spec| spec.name == *node && parsed_config(self.scenario, spec).appendonly);
        config.contains_key("appendonly") && !had_log
    }

    /// Whether a primary has restarted while a replica still had its history, and none had continued that as a primary.
    fn has_early_restart_of_primary(&self) -> bool {
        let mut latest: BTreeMap<&str, &StateSample> = BTreeMap::new();
        self.record.samples.iter().any(|sample| {
            let Some(before) = latest.insert(&sample.node, sample) else { return false };
            let has_history = |other: &&StateSample| {
                other.node != sample.node
                    && !other.state.is_primary
                    && other.state.replid == before.state.replid
            };
            before.start != sample.start && before.state.is_primary && latest.values().any(has_history)
        })
    }

    /// Whether a replica has stood for election while Redis would still remember its previous one.
    fn has_second_candidacy(&self) -> bool {
        let configs = self.scenario.nodes.iter().map(|spec| parsed_config(self.scenario, spec.get_ref()));
        let mut latest: BTreeMap<&str, &Vote> = BTreeMap::new();
        let gaps = self.record.votes.iter().filter_map(|vote| {
            let before = latest.insert(&vote.candidate, vote)?;
            (before.epoch != vote.epoch).then(|| vote.at.since(before.at))
        });
        let is_remembered = |gap: Nanos| {
            let timeout_ms = configs.map(|config| config.cluster_node_timeout_ms).max().unwrap_or(0);
            gap <= ELECTION_MEMORY_MIN
                || gap.as_millis() <= timeout_ms.saturating_mul(ELECTION_MEMORY_NODE_TIMEOUTS)
        };
        // An attempt that got no vote at all has left no time in the record.
        gaps.min().is_some_and(is_remembered)
            || self.has_probe(&[Probe::ManualFailoverExpired]) && self.has_probe(&[Probe::ElectionWon])
    }

    /// Whether a replica's process had never been in sync at some time at which a primary was down.
    fn has_empty_candidate(&self) -> bool {
        let failures = Vec::from_iter(self.failures_of_primaries());
        let is_a_primary_down =
            |at: Mono| failures.iter().any(|it| it.from <= at && it.until.is_none_or(|until| at < until));
        let mut linked_process: BTreeMap<&str, u32> = BTreeMap::new();
        self.record.samples.iter().any(|sample| {
            if sample.state.link_up || sample.state.is_primary {
                linked_process.insert(&sample.node, sample.start);
            }
            let has_synced = linked_process.get(sample.node.as_str()) == Some(&sample.start);
            !has_synced && is_a_primary_down(sample.at)
        })
    }

    /// The faults that have stopped the process of a primary.
    fn failures_of_primaries(&self) -> impl Iterator<Item = &InjectedFault> {
        self.record.injected_faults.iter().filter(|injected| {
            let (Fault::Crash { node } | Fault::PowerLoss { node, .. } | Fault::Pause { node }) =
                &injected.fault
            else {
                return false;
            };
            let samples = &self.record.samples;
            let before = samples.iter().rfind(|it| it.node == *node && it.at <= injected.from);
            before.is_some_and(|sample| sample.state.is_primary)
        })
    }

    /// Whether a transfer has lasted long enough to show in a sample.
    fn has_long_sync(&self) -> bool {
        self.samples().any(|sample| sample.state.syncing)
    }

    /// Whether a primary has given more syncs than the first one and one more to each other node.
    fn has_loop_of_syncs(&self) -> bool {
        let others = self.scenario.nodes.len().saturating_sub(1) as u64;
        self.samples().any(|sample| sample.state.full_syncs > 2 * others)
    }

    /// Whether an order has sent a command with this word.
    fn has_sent(&self, word: &str) -> bool {
        let mut words = self.orders().filter_map(command_of).flat_map(|(_, words)| words);
        words.any(|sent| sent.eq_ignore_ascii_case(word))
    }
}

/// The node and the command of an order that sends one.
fn command_of(order: &Order) -> Option<(&str, &[String])> {
    match order {
        Order::Send { node, words } | Order::SendOnce { node, words } => Some((node, words)),
        _ => None,
    }
}

fn is_among(word: &str, names: &[&str]) -> bool {
    names.iter().any(|name| word.eq_ignore_ascii_case(name))
}

/// Whether an order tells a server itself which role to take.
fn changes_role(order: &Order) -> bool {
    let is_role_command = |words: &[String]| {
        words.first().is_some_and(|name| is_among(name, &["replicaof", "slaveof", "failover"]))
    };
    match order {
        Order::Promote { .. } | Order::Replicate { .. } | Order::Demote { .. } | Order::HandOver { .. } => {
            true
        }
        Order::Transaction { commands, .. } | Order::Pipeline { commands, .. } => {
            commands.iter().any(|words| is_role_command(words))
        }
        _ => command_of(order).is_some_and(|(_, words)| is_role_command(words)),
    }
}

fn makes_own_replica(order: &Order) -> bool {
    let Some((node, [name, host, ..])) = command_of(order) else {
        return matches!(order, Order::Replicate { node, of } if node == of);
    };
    is_among(name, &["replicaof", "slaveof"]) && is_among(host, &[node, &format!("{{ip {node}}}")])
}

fn blocks_real_server(order: &Order) -> bool {
    let name = command_of(order).and_then(|(_, words)| words.first());
    matches!(order, Order::Reshard { .. })
        || name.is_some_and(|name| is_among(name, &["save", "migrate", "eval", "evalsha", "fcall"]))
}
