//! The courses in which Redis promises to keep every acknowledged write. Before the event that tests the promise, operators
//! and faults do things that must not weaken it.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, FailoverMode, Order, Scenario, Setting};
use squall_scenario_format::topology::{Leadership, ReplicaSet};
use squall_sim::random::chance;
use squall_sim::{Fault, Span, Workload, WorkloadKind, WriteConfirmation};

use super::Layout;
use super::arguments::one_of;
use super::data_commands::DataCommands;
use super::description::Servers;
use super::procedures::{light_workload, move_busiest_slot};
use crate::generate::faults::failovers::{self, Failure};
use crate::generate::faults::plan::Plan;
use crate::generate::faults::steps::{power_loss, slow_sync, words};
use crate::generate::swarm::{pick, unspanned};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Promise {
    /// A write that WAIT has confirmed at all replicas survives the loss of its primary.
    Replicas,
    /// A write that the primary has synced survives a power loss.
    Disk,
    /// A planned failover and a move of a slot lose nothing.
    HandOver,
}

impl Promise {
    pub(super) fn draw(rng: &mut ChaCha8Rng, layout: Layout) -> Promise {
        match layout {
            // Sentinels may replace a primary that restarts, and do not wait for the replica in a planned failover.
            Layout::Sentinels => Promise::Replicas,
            _ => *pick(
                rng,
                &[Promise::Replicas, Promise::Replicas, Promise::Disk, Promise::Disk, Promise::HandOver],
            ),
        }
    }

    pub(super) fn description(self) -> &'static str {
        match self {
            Promise::Replicas => "writes that WAIT has confirmed, and the loss of their primary",
            Promise::Disk => "writes that are synced, and power losses",
            Promise::HandOver => "writes during a planned failover",
        }
    }

    /// Adds the settings that the promise needs, and a group of clients for each way of relying on it.
    pub(super) fn prepare(self, rng: &mut ChaCha8Rng, servers: &Servers, slot: u16, scenario: &mut Scenario) {
        let waits_for_disks = self != Promise::HandOver && servers.has_command("waitaof") && chance(rng, 0.6);
        if self != Promise::HandOver {
            // A primary that returns before it is replaced must still have its writes.
            let sync =
                if waits_for_disks { one_of(rng, "everysec everysec always") } else { "always".to_owned() };
            for (name, value) in
                [("appendonly", "yes"), ("appendfsync", &sync), ("no-appendfsync-on-rewrite", "no")]
            {
                scenario.server.insert(name.to_owned(), Setting::Text(value.to_owned()));
            }
        }
        let all_replicas = scenario.replica_sets()[0].members.len() as u64 - 1;
        let wait = (self == Promise::Replicas || waits_for_disks).then(|| WriteConfirmation {
            replicas: if self == Promise::Replicas { all_replicas } else { 0 },
            within: Span::from_millis(if waits_for_disks { 2_500 } else { 500 }),
            on_disks: waits_for_disks,
            in_script: false,
            pipelined: false,
        });
        let kind = *pick(rng, &[WorkloadKind::Appends, WorkloadKind::Lists, WorkloadKind::Counters]);
        let mut groups = vec![("plain", kind, wait)];
        let command = servers.commands.get(if waits_for_disks { "waitaof" } else { "wait" });
        if wait.is_some() && command.is_some_and(|command| !command.has_flag("noscript")) && chance(rng, 0.3)
        {
            groups.push((
                "script",
                WorkloadKind::Appends,
                wait.map(|wait| WriteConfirmation { in_script: true, ..wait }),
            ));
        }
        if wait.is_some() && chance(rng, 0.3) {
            groups.push((
                "pipelined",
                WorkloadKind::Sets,
                wait.map(|wait| WriteConfirmation { pipelined: true, ..wait }),
            ));
        }
        for (name, kind, wait) in groups {
            let timeout = Span::from_millis(wait.map_or(0, |wait| wait.within.0.as_millis()) + 500);
            let slots = scenario.cluster.map(|_| [slot, slot]);
            let work = Workload { wait, timeout, slots, ..light_workload(kind, scenario) };
            let count = if name == "plain" { 2 } else { 1 };
            scenario.clients.push(unspanned(ClientGroup { name: name.to_owned(), count, work }));
        }
    }

    pub(super) fn add_course(self, plan: &mut Plan<'_>, data: &DataCommands<'_>) {
        let set = &plan.sets[data.busiest_set()];
        add_harmless_events(plan, set);
        match self {
            Promise::Replicas => {
                let failures = [Failure::Crash, Failure::Pause, Failure::Isolation, Failure::CutFromServers];
                let failure = *pick(&mut plan.rng, &failures);
                failovers::fail_over_after(plan, set, failure);
            }
            Promise::Disk => {
                for _ in 0..plan.between(1, 3) {
                    plan.now += plan.between(500, 2_500);
                    plan.add_fault(power_loss(&set.members[0]), 200);
                    plan.now += 500;
                }
            }
            Promise::HandOver => {
                if plan.chance(0.5) {
                    move_busiest_slot(plan, data);
                }
                let [primary, successor] = [0, 1].map(|number| set.members[number].clone());
                plan.add_order(match set.leadership {
                    Leadership::Shard(_) => Order::Failover { node: successor, how: FailoverMode::Agreed },
                    _ => Order::HandOver { node: successor, of: primary },
                });
                plan.now += 2_000;
            }
        }
    }
}

/// What operators and machines do every day. Some of it still lasts when the promise is tested.
fn add_harmless_events(plan: &mut Plan<'_>, set: &ReplicaSet) {
    for _ in 0..plan.between(1, 4) {
        plan.now += plan.between(100, 600);
        let node = pick(&mut plan.rng, &set.members).clone();
        let line = match plan.between(0, 7) {
            0 | 1 => format!("CLIENT PAUSE {} WRITE", one_of(&mut plan.rng, "100 1500 6000")),
            2 => format!("CLIENT KILL TYPE {}", one_of(&mut plan.rng, "normal master replica")),
            3 => "BGSAVE".to_owned(),
            4 | 5 => "BGREWRITEAOF".to_owned(),
            // Nobody notices a failure that is this short.
            6 => {
                plan.add_fault(Fault::Pause { node }, 200);
                continue;
            }
            _ => {
                let latency = plan.between(5, 100);
                plan.add_fault(slow_sync(&node, latency), 2_000);
                continue;
            }
        };
        plan.add_order(Order::Pipeline { node, commands: vec![words(&Vec::from_iter(line.split(' ')))] });
    }
    plan.now += plan.between(200, 1_000);
}
