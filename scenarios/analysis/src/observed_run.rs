//! The input of the checkers: what was observed of the programs, the faults and the nodes in one run.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_scenario_format::file::{FailoverMode, Order};
use squall_sim::InjectedFault;
use squall_sim::checkers::{DatasetSample, MemorySample};

use crate::datasets::Versions;
use crate::traffic::Traffic;

/// The parts of a finished run that the checkers read. They are borrowed from the caller's record.
pub struct ObservedRun<'a> {
    pub programs: Vec<ObservedProgram<'a>>,
    /// The number of operations of simulated clients. The IDs of the programs' commands follow theirs.
    pub client_operations: usize,

    /// The time from which the times of the scenario count.
    pub begin: Mono,
    /// The time at which the clients stopped, or the wait for them was given up.
    pub stopped: Mono,
    /// Whether the run ended early.
    pub was_aborted: bool,
    /// Whether the run was aborted even before its faults.
    pub never_began: bool,
    /// Whether all nodes agreed and served writes after the faults.
    pub has_recovered: bool,

    pub injected_faults: &'a [InjectedFault],
    pub completed_orders: &'a [CompletedOrder],
    /// The time at which the first fault began.
    pub first_fault: Option<Mono>,
    /// The time of the first fault or order.
    pub first_trouble: Option<Mono>,

    /// The datasets that each simulated node has held.
    pub datasets: &'a BTreeMap<String, Versions>,
    /// The samples of all nodes. They stand in for `datasets` where a node is a real server.
    pub samples: Vec<ReplicationSample<'a>>,
    pub memory: &'a [MemorySample],
    /// The final digest of each node.
    pub final_datasets: &'a [DatasetSample],
    /// Whether the data of the nodes could be read at the end.
    pub has_final_data: bool,

    /// The run of the same seed without faults and orders, if earlier findings have asked for it.
    pub without_faults: Option<Box<ObservedRun<'a>>>,
}

/// One of the user's programs in a finished run.
pub struct ObservedProgram<'a> {
    pub machine: String,
    /// Whether the program is a service, which the run does not wait for.
    pub is_background: bool,
    pub ended: Mono,
    pub traffic: &'a Traffic,
}

/// The place in replication that a node reported when it was asked.
pub struct ReplicationSample<'a> {
    pub at: Mono,
    pub node: &'a str,
    /// The number of the node's process, counted from 1.
    pub start: u32,
    pub is_primary: bool,
    pub replid: &'a str,
    pub offset: u64,
}

/// An order that a node has accepted.
#[derive(Clone, PartialEq, Debug)]
pub struct CompletedOrder {
    /// When the operator began to give it.
    pub began: Mono,
    /// When it was completed.
    pub at: Mono,
    pub order: Order,
    /// The machines that the order named, or that had the named roles when it was given.
    pub machines: Vec<String>,
}

impl CompletedOrder {
    /// The replica that the order made a primary.
    pub fn promoted(&self) -> Option<&str> {
        match &self.order {
            Order::Promote { node } | Order::HandOver { node, .. } | Order::SwitchOver { node } => Some(node),
            _ => None,
        }
    }

    /// Whether the order ends a process, or replaces a primary that may have writes which its successor lacks.
    pub fn may_lose_writes(&self) -> bool {
        match &self.order {
            Order::Promote { .. } | Order::Replicate { .. } | Order::Demote { .. } => true,
            Order::RecoverGroup { .. } => true,
            Order::Stop { .. } | Order::Restore { .. } | Order::ShortenLog { .. } => true,
            Order::RemoveFiles { .. } | Order::PutFiles { .. } | Order::MoveFromRedis { .. } => true,
            Order::Restart { .. } | Order::RollingRestart { .. } | Order::Upgrade { .. } => true,
            Order::Failover { how, .. } => *how != FailoverMode::Agreed,
            Order::Send { words, .. } | Order::SendOnce { words, .. } => {
                // The word comes second in CLUSTER FAILOVER and SENTINEL FAILOVER. The options are not read, so each
                // such command counts as a forced one.
                let is_failover = words.iter().take(2).any(|word| word.eq_ignore_ascii_case("failover"));
                is_failover || words.first().is_some_and(|word| word.eq_ignore_ascii_case("replicaof"))
            }
            _ => false,
        }
    }

    /// Whether the order asked a working primary to hand over to its replica.
    pub fn is_hand_over(&self) -> bool {
        matches!(
            self.order,
            Order::Failover { how: FailoverMode::Agreed, .. }
                | Order::HandOver { .. }
                | Order::SwitchOver { .. }
        )
    }
}
