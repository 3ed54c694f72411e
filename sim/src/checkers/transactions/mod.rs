//! Strict serializability of transactions that append unique elements to lists and read them.
//!
//! The method is that of Elle (Kingsbury and Alvaro, 2020), and the names of the anomalies are Adya's (1999). A list shows
//! the order of all appends to it, and each element names its transaction. So reads prove that certain transactions come
//! before others, and a cycle of such dependencies proves that no serial order explains the history.
//!
//! [`versions`] reads the lists, infers the dependencies, and finds the anomalies that need no cycle. [`graph`] holds the
//! dependencies, and [`cycles`] searches them.
//!
//! A transaction of unknown outcome counts as committed only if a read shows one of its elements. Its own reads are
//! ignored, and it may have committed at any time after its start.

mod cycles;
mod graph;
mod versions;

use std::collections::BTreeMap;
use std::fmt;

use crate::history::{ListAccess, OpId, Operation, Outcome};
use graph::Graph;

/// What the checker of transactions has found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct TransactionReport {
    /// The number of transactions that were acknowledged.
    pub acknowledged: u64,
    /// One cycle for each strongly connected component of the dependencies.
    pub cycles: Vec<TransactionAnomaly>,
    /// The anomalies that need no cycle.
    pub anomalies: Vec<TransactionAnomaly>,
    /// The acknowledged transactions of which an append is missing at the end.
    pub lost: Vec<OpId>,
}

/// A part of a history that no serial order explains.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct TransactionAnomaly {
    /// What is wrong.
    pub kind: AnomalyKind,
    /// For a cycle: the order that it needs beside the dependencies of the data.
    pub order: Option<TransactionOrder>,
    /// The transactions that prove it. Those of a cycle are in its order.
    pub transactions: Vec<OpId>,
    /// The proof in sentences. A cycle has one for the edge from each transaction to the next.
    pub reasons: Vec<String>,
}

/// The kinds of anomalies of transactions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum AnomalyKind {
    /// G0: a cycle of write dependencies.
    WriteCycle,
    /// G1c: a cycle of write and read dependencies.
    CircularInformationFlow,
    /// G-single: a cycle with exactly one anti-dependency.
    SingleAntiDependency,
    /// G2: a cycle with several anti-dependencies.
    AntiDependencyCycle,
    /// G1a: a read shows an element of a transaction that was refused.
    AbortedRead,
    /// G1b: a read shows some, but not all appends of another transaction to a list.
    IntermediateRead,
    /// A list contradicts the order of the accesses within one transaction.
    Internal,
    /// Two reads of a list, of which neither is a prefix of the other.
    IncompatibleOrder,
    /// A list has an element twice.
    DuplicateElement,
    /// A list has an element that no transaction has appended to it.
    UnknownElement,
    /// An element that was acknowledged or read is missing at the end.
    LostAppend,
}

/// An order of transactions that does not follow from their data.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum TransactionOrder {
    /// One client ran one transaction after the other.
    Process,
    /// One transaction was acknowledged before the other began.
    RealTime,
}

/// A transaction with its operation. The checker knows it by its position among all transactions.
struct Transaction<'a> {
    operation: &'a Operation,
    accesses: &'a [ListAccess],
}

/// Checks the `transactions` of a history. `final_lists` has the lists that could be read after all clients had stopped.
///
/// The time is linear in the size of the history, apart from sorting and from look-ups in maps.
pub fn check_transactions(
    history: &[Operation],
    transactions: &BTreeMap<OpId, Vec<ListAccess>>,
    final_lists: &BTreeMap<String, Vec<u64>>,
) -> TransactionReport {
    let transactions: Vec<Transaction<'_>> = history
        .iter()
        .filter_map(|operation| Some(Transaction { operation, accesses: transactions.get(&operation.id)? }))
        .collect();
    let mut graph = Graph::new(transactions.len());
    let findings = versions::infer(&transactions, final_lists, &mut graph);
    graph.add_orders(&transactions);
    let acknowledged = transactions.iter().filter(|transaction| transaction.operation.is_acknowledged());
    TransactionReport {
        acknowledged: acknowledged.count() as u64,
        cycles: cycles::find(&graph, &transactions),
        anomalies: findings.anomalies,
        lost: findings.lost,
    }
}

/// The transactions of which `lists` have some appends, but not all. A copy of the data at one moment has none.
pub fn torn_transactions(
    transactions: &BTreeMap<OpId, Vec<ListAccess>>,
    lists: &BTreeMap<String, Vec<u64>>,
) -> Vec<OpId> {
    let is_torn = |accesses: &[ListAccess]| {
        let are_there = Vec::from_iter(accesses.iter().filter_map(|access| match access {
            ListAccess::Append { list, element } => {
                Some(lists.get(list).is_some_and(|it| it.contains(element)))
            }
            ListAccess::Read { .. } => None,
        }));
        are_there.contains(&true) && are_there.contains(&false)
    };
    transactions.iter().filter(|(_, accesses)| is_torn(accesses)).map(|(id, _)| *id).collect()
}

impl Transaction<'_> {
    fn is_refused(&self) -> bool {
        matches!(self.operation.outcome, Outcome::Refused(_))
    }
}

impl fmt::Display for Transaction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.operation.id.0)
    }
}

impl TransactionAnomaly {
    /// The name in the literature, such as `G1a` or `G-single-realtime`.
    pub fn name(&self) -> String {
        let suffix = match self.order {
            None => "",
            Some(TransactionOrder::Process) => "-process",
            Some(TransactionOrder::RealTime) => "-realtime",
        };
        format!("{}{suffix}", self.kind.name_and_meaning().0)
    }
}

impl AnomalyKind {
    /// The name in the literature, and a description in plain words.
    pub fn name_and_meaning(self) -> (&'static str, &'static str) {
        match self {
            AnomalyKind::WriteCycle => ("G0", "the order of appends goes in a circle"),
            AnomalyKind::CircularInformationFlow => ("G1c", "a transaction saw the effect of a later one"),
            AnomalyKind::SingleAntiDependency => {
                ("G-single", "a transaction missed the append of an earlier one")
            }
            AnomalyKind::AntiDependencyCycle => ("G2", "transactions missed each other's appends"),
            AnomalyKind::AbortedRead => ("G1a", "an append of a refused transaction was read"),
            AnomalyKind::IntermediateRead => ("G1b", "a part of a transaction was read"),
            AnomalyKind::Internal => ("internal", "a list contradicts the order within a transaction"),
            AnomalyKind::IncompatibleOrder => {
                ("incompatible-order", "two reads of a list contradict each other")
            }
            AnomalyKind::DuplicateElement => ("duplicate-element", "an append was applied twice"),
            AnomalyKind::UnknownElement => ("unknown-element", "a list has an element that nobody appended"),
            AnomalyKind::LostAppend => ("lost-append", "a committed append is missing at the end"),
        }
    }
}
