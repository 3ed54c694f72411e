//! Short forms of the faults and orders that generators write. All times are in milliseconds.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{OperatorStep, Order};
use squall_sim::{DiskFault, Fault, FaultKind, FaultStep, Span};

use crate::generate::swarm::pick;

pub(crate) fn step(at_ms: u64, lasting_ms: u64, fault: Fault) -> FaultStep {
    FaultStep { at: Span::from_millis(at_ms), lasting: Some(Span::from_millis(lasting_ms)), fault }
}

/// A fault without a length. It is over at once, or lasts as long as all faults do, or for ever if they are permanent.
pub(crate) fn open_step(at_ms: u64, fault: Fault) -> FaultStep {
    FaultStep { at: Span::from_millis(at_ms), lasting: None, fault }
}

pub(crate) fn crash(node: &str) -> Fault {
    Fault::Crash { node: node.to_owned() }
}

pub(crate) fn power_loss(node: &str) -> Fault {
    Fault::PowerLoss { node: node.to_owned(), empty_disk: false }
}

pub(crate) fn lost_disk(node: &str) -> Fault {
    Fault::PowerLoss { node: node.to_owned(), empty_disk: true }
}

pub(crate) fn partition(left: &[String], right: &[String]) -> Fault {
    Fault::Partition { left: left.to_vec(), right: right.to_vec() }
}

pub(crate) fn disk(node: &str, state: DiskFault) -> Fault {
    Fault::Disk { node: node.to_owned(), state }
}

pub(crate) fn slow_disk(node: &str, latency_ms: u64) -> Fault {
    disk(node, DiskFault { latency: Some(Span::from_millis(latency_ms)), ..DiskFault::default() })
}

pub(crate) fn slow_sync(node: &str, latency_ms: u64) -> Fault {
    disk(node, DiskFault { sync_latency: Some(Span::from_millis(latency_ms)), ..DiskFault::default() })
}

pub(crate) fn stalled_disk(node: &str) -> Fault {
    disk(node, DiskFault { stalled: true, ..DiskFault::default() })
}

/// A fault of this machine, of any of these kinds.
pub(crate) fn one_of(rng: &mut ChaCha8Rng, kinds: &[FaultKind], node: &str) -> Fault {
    pick(rng, kinds).draw(rng, &[node.to_owned()], &[]).remove(0)
}

/// Whether the fault ends the process of its machine.
pub(crate) fn ends_process(fault: &Fault) -> bool {
    matches!(fault, Fault::Crash { .. } | Fault::PowerLoss { .. } | Fault::ChangeAddress { .. })
}

pub(crate) fn order_at(at_ms: u64, order: Order) -> OperatorStep {
    OperatorStep { at: Span::from_millis(at_ms), order }
}

pub(crate) fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// A command that is sent until the node accepts it.
pub(crate) fn send(at_ms: u64, node: &str, command: &[&str]) -> OperatorStep {
    order_at(at_ms, Order::Send { node: node.to_owned(), words: words(command) })
}

/// A command that is sent once, whatever the reply.
pub(crate) fn send_once(at_ms: u64, node: &str, command: &[&str]) -> OperatorStep {
    order_at(at_ms, Order::SendOnce { node: node.to_owned(), words: words(command) })
}
