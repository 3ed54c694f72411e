//! The excuses for the steps of a cluster that runs itself. A correct cluster takes no harmful step, and needs most
//! excuses only in rare races. So these tests write the log of the steps themselves.

use std::collections::BTreeMap;
use std::ops::Range;

use squall_analysis::observed_run::CompletedOrder;
use squall_clock::{Mono, Nanos};
use squall_cluster::{NodeId, ShardId, Slot, SlotSet};
use squall_runner::excuses::Excuse;
use squall_scenario_format::file::Order;
use squall_sim::checkers::MemorySample;

use super::excuses::Pair;
use super::{Calibration, lasting};

const TOO_FEW_COPIES: &str = "b left its shard";
const TOO_MANY_MOVES: &str = "slots have moved where 5461 would have done";

/// What a node says about itself from a time on. Each node has a copy of its shard's data.
#[derive(Clone)]
struct Part {
    at: Mono,
    node: &'static str,
    id: NodeId,
    shard: ShardId,
    slots: SlotSet,
    is_forgotten: bool,
}

/// A cluster that keeps two copies. It begins with `a` and `b` in shard 1, and `c` and `d` in shard 2, and each shard has
/// half of the slots. `e` and `f` are in shard 3, which has none.
struct Steps {
    now: Mono,
    parts: Vec<Part>,
    latest: BTreeMap<&'static str, Part>,
    cancellation: Option<Mono>,
    memory: Vec<MemorySample>,
}

fn shard(number: u8) -> ShardId {
    ShardId::parse(format!("{number:040}").as_bytes()).expect("forty digits")
}

fn slots(range: Range<usize>) -> SlotSet {
    range.map(Slot::at).collect()
}

impl Steps {
    fn founded() -> Steps {
        let mut steps = Steps {
            now: Mono(0),
            parts: Vec::new(),
            latest: BTreeMap::new(),
            cancellation: None,
            memory: Vec::new(),
        };
        let nodes = [
            ("a", 1, 0..8_192),
            ("b", 1, 0..0),
            ("c", 2, 8_192..16_384),
            ("d", 2, 0..0),
            ("e", 3, 0..0),
            ("f", 3, 0..0),
        ];
        for (node, number, own) in nodes {
            let id = NodeId::from_bytes([node.as_bytes()[0]; 20]);
            let part =
                Part { at: Mono(0), node, id, shard: shard(number), slots: slots(own), is_forgotten: false };
            steps.parts.push(part.clone());
            steps.latest.insert(node, part);
        }
        // The steps come long after the node of the real run has settled.
        steps.after(1_000_000)
    }

    fn after(self, millis: u64) -> Steps {
        Steps { now: self.now + Nanos::from_millis(millis), ..self }
    }

    fn change(mut self, node: &str, change: impl FnOnce(&mut Part)) -> Steps {
        let part = self.latest.get_mut(node).expect("one of the six nodes");
        part.at = self.now;
        change(part);
        self.parts.push(part.clone());
        self
    }

    fn join(self, node: &str, number: u8) -> Steps {
        self.change(node, |part| part.shard = shard(number))
    }

    fn move_slots(self, giver: &str, taker: &str, range: Range<usize>) -> Steps {
        let moved = slots(range);
        self.change(taker, |part| part.slots.unite(&moved)).change(giver, |part| part.slots.subtract(&moved))
    }

    /// Shard 3 gets its third of the slots. No more than half again as many may move in the whole run, which is 8191.
    fn grow(self) -> Steps {
        self.after(1_000).move_slots("a", "e", 0..2_730).move_slots("c", "e", 13_653..16_384).after(1_000)
    }

    fn cancel_drain(self) -> Steps {
        Steps { cancellation: Some(self.now), ..self }
    }

    fn holding(mut self, node: &str, dataset: u64) -> Steps {
        self.memory.push(MemorySample {
            at: self.now,
            node: node.to_owned(),
            dataset,
            ..MemorySample::default()
        });
        self
    }

    /// These steps take the place of those of a real run.
    fn run(self) -> Calibration {
        lasting(1).line("cluster.primaries = 1\nserver.cluster-seeds = 'a1:6379'").tampered(move |record| {
            for sample in &mut record.samples {
                sample.state.managed.iter_mut().for_each(|managed| managed.copies = 2);
            }
            record.memory.extend_from_slice(&self.memory);
            let mut logged = record.parts.pop().expect("the node has a shard");
            record.parts.clear();
            for part in &self.parts {
                logged.at = part.at;
                logged.node = part.node.to_owned();
                logged.id = part.id;
                logged.shard = part.shard;
                logged.has_copy = true;
                logged.slots = part.slots.clone();
                logged.is_forgotten = part.is_forgotten;
                record.parts.push(logged.clone());
            }
            record.completed_orders.extend(self.cancellation.map(|at| {
                let words = ["CLUSTER", "DRAIN", "CANCEL"].map(str::to_owned).to_vec();
                let order = Order::Send { node: "a".to_owned(), words };
                CompletedOrder { began: at, at, order, machines: Vec::new() }
            }));
        })
    }
}

pub(super) fn pairs() -> Vec<Pair> {
    let leaving = |change: fn(&mut Part)| {
        Steps::founded().change("b", |part| {
            part.shard = shard(3);
            change(part);
        })
    };
    let left = || leaving(|_| {});
    let waste = |steps: Steps| steps.move_slots("a", "c", 3_000..8_000);
    // The datasets are still empty at the first sample after shard 3 has come.
    let grown = || Steps::founded().grow().holding("a", 0).holding("c", 0).after(1_000);
    let there_and_back = |between: fn(Steps) -> Steps| {
        let there = Steps::founded().grow().move_slots("a", "c", 4_000..6_000).after(1_000);
        between(there).after(1_000).move_slots("c", "a", 4_000..6_000).run()
    };
    // Shard 2 takes nearly all slots of shard 1, and has to give those back too when it leaves.
    let filled_and_dissolved = |bytes: u64| {
        let filled = Steps::founded().holding("a", bytes).move_slots("a", "c", 1..8_192).after(1_000);
        filled.move_slots("c", "a", 1..16_384).run()
    };
    vec![
        Pair {
            excuse: Excuse::LostDisk,
            granted: leaving(|part| part.id = NodeId::from_bytes([0; 20])).run(),
            violation: left().run(),
            failure: TOO_FEW_COPIES,
        },
        Pair {
            excuse: Excuse::AbandonedMember,
            granted: leaving(|part| part.is_forgotten = true).run(),
            // It is another member that the cluster has forgotten.
            violation: left().change("f", |part| part.is_forgotten = true).run(),
            failure: TOO_FEW_COPIES,
        },
        Pair {
            excuse: Excuse::LateCopy,
            granted: left().after(200).join("e", 1).run(),
            violation: left().after(201).join("e", 1).run(),
            failure: TOO_FEW_COPIES,
        },
        Pair {
            excuse: Excuse::DissolvingShard,
            granted: left().after(200).move_slots("a", "c", 0..8_192).run(),
            violation: left().after(200).move_slots("a", "c", 1..8_192).run(),
            failure: TOO_FEW_COPIES,
        },
        Pair {
            excuse: Excuse::UnjudgedMove,
            granted: waste(Steps::founded()).run(),
            violation: waste(Steps::founded().grow()).run(),
            failure: TOO_MANY_MOVES,
        },
        Pair {
            excuse: Excuse::UnevenData,
            granted: waste(grown().holding("a", 900_000).holding("c", 200_000)).run(),
            // The same move makes the cluster less even.
            violation: waste(grown().holding("a", 200_000).holding("c", 900_000)).run(),
            failure: TOO_MANY_MOVES,
        },
        Pair {
            excuse: Excuse::UnevenData,
            // The large key is written after the last sample before the move.
            granted: waste(grown()).after(1_000).holding("a", 900_000).run(),
            violation: waste(grown()).after(1_000).holding("a", 0).run(),
            failure: TOO_MANY_MOVES,
        },
        Pair {
            excuse: Excuse::UnevenData,
            granted: filled_and_dissolved(900_000),
            violation: filled_and_dissolved(0),
            failure: "slots have moved where 8192 would have done",
        },
        Pair {
            excuse: Excuse::CancelledDrain,
            granted: there_and_back(Steps::cancel_drain),
            violation: there_and_back(|steps| steps),
            failure: TOO_MANY_MOVES,
        },
    ]
}
