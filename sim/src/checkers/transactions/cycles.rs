//! Finds one cycle in each strongly connected component of the dependencies, and puts it into words.
//!
//! A cycle of the data alone violates serializability, so it is preferred to one that needs the order of a process or of real
//! time. Then G0 is preferred to G1c, G-single and G2, and among those of one kind a shortest one.

use std::collections::{BTreeMap, VecDeque};

use super::graph::{Dependency, Edge, Graph};
use super::{AnomalyKind, Transaction, TransactionAnomaly, TransactionOrder};

const ORDERS: [Option<TransactionOrder>; 3] =
    [None, Some(TransactionOrder::Process), Some(TransactionOrder::RealTime)];
const KINDS: [AnomalyKind; 4] = [
    AnomalyKind::WriteCycle,
    AnomalyKind::CircularInformationFlow,
    AnomalyKind::SingleAntiDependency,
    AnomalyKind::AntiDependencyCycle,
];

/// Trying every edge as the start of a cycle takes quadratic time. So a search ends after it has visited this many nodes for
/// each node of the component. That limit never hides a component, since each of its edges lies on a cycle of some kind. A
/// very large component may only be explained by a longer cycle, or by G2 in place of G-single.
const VISITS_PER_NODE: usize = 64;

/// The cycles that one search looks for.
#[derive(Clone, Copy)]
struct Pattern {
    kind: AnomalyKind,
    /// The strongest order that the cycle may use.
    order: Option<TransactionOrder>,
}

impl Pattern {
    /// Whether the cycle may begin with this edge, which is the one that sets it apart from the kinds before it.
    fn begins_with(self, dependency: Dependency<'_>) -> bool {
        match self.kind {
            AnomalyKind::WriteCycle => matches!(dependency, Dependency::Write { .. }),
            AnomalyKind::CircularInformationFlow => matches!(dependency, Dependency::Read { .. }),
            _ => matches!(dependency, Dependency::Anti { .. }),
        }
    }

    /// Whether the rest of the cycle may have this edge.
    fn continues_with(self, dependency: Dependency<'_>) -> bool {
        match dependency {
            Dependency::Write { .. } | Dependency::Chain => true,
            Dependency::Read { .. } => self.kind != AnomalyKind::WriteCycle,
            Dependency::Anti { .. } => self.kind == AnomalyKind::AntiDependencyCycle,
            Dependency::Order(order) => Some(order) <= self.order,
        }
    }
}

/// One cycle of each component, in the order of the components' first transactions.
pub(super) fn find(graph: &Graph<'_>, transactions: &[Transaction<'_>]) -> Vec<TransactionAnomaly> {
    let mut members: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (node, component) in graph.components(|_| true).into_iter().enumerate() {
        members.entry(component).or_default().push(node);
    }
    let mut unexplained: Vec<Vec<usize>> = members.into_values().filter(|nodes| nodes.len() > 1).collect();
    let mut cycles = BTreeMap::new();
    for pattern in ORDERS.into_iter().flat_map(|order| KINDS.map(|kind| Pattern { kind, order })) {
        if unexplained.is_empty() {
            break;
        }
        let components = graph.components(|edge| pattern.begins_with(edge) || pattern.continues_with(edge));
        let search = Search { graph, pattern, components };
        unexplained.retain(|nodes| {
            let Some(cycle) = search.shortest_cycle(nodes) else { return true };
            cycles.insert(nodes[0], explain(&cycle, transactions));
            false
        });
    }
    cycles.into_values().collect()
}

struct Search<'g, 'a> {
    graph: &'g Graph<'a>,
    pattern: Pattern,
    /// The components among the edges of the pattern. A cycle cannot leave one.
    components: Vec<usize>,
}

impl<'a> Search<'_, 'a> {
    fn is_within_component(&self, edge: &Edge<'_>) -> bool {
        self.components[edge.from] == self.components[edge.to]
    }

    /// A shortest cycle of the pattern among these nodes. Its edges lead from transaction to transaction.
    fn shortest_cycle(&self, nodes: &[usize]) -> Option<Vec<Edge<'a>>> {
        let mut visits = 0;
        let mut shortest: Option<Vec<Edge<'a>>> = None;
        let edges = nodes.iter().flat_map(|node| &self.graph.edges[*node]);
        for first in
            edges.filter(|edge| self.pattern.begins_with(edge.dependency) && self.is_within_component(edge))
        {
            let length_to_beat = shortest.as_ref().map_or(usize::MAX, Vec::len);
            // No cycle is shorter than two edges, since no transaction depends on itself.
            if length_to_beat == 2 || visits > VISITS_PER_NODE * nodes.len() {
                break;
            }
            if let Some(cycle) = self.close_cycle(*first, length_to_beat, &mut visits) {
                shortest = Some(cycle);
            }
        }
        shortest
    }

    /// Searches breadth first for the shortest cycle that begins with `first`, if it is shorter than `length_to_beat`.
    fn close_cycle(
        &self,
        first: Edge<'a>,
        length_to_beat: usize,
        visits: &mut usize,
    ) -> Option<Vec<Edge<'a>>> {
        let mut reached_by: BTreeMap<usize, Edge<'a>> = BTreeMap::new();
        let mut queue = VecDeque::from([(first, 1)]);
        while let Some((arrival, length)) = queue.pop_front() {
            if length >= length_to_beat {
                return None;
            }
            if reached_by.contains_key(&arrival.to) {
                continue;
            }
            reached_by.insert(arrival.to, arrival);
            *visits += 1;
            if arrival.to == first.from {
                return Some(trace_back(&reached_by, first.from));
            }
            for edge in &self.graph.edges[arrival.to] {
                if !self.pattern.continues_with(edge.dependency) || !self.is_within_component(edge) {
                    continue;
                }
                if edge.dependency == Dependency::Chain {
                    // It continues the edge that has entered the chain.
                    queue.push_front((Edge { to: edge.to, ..arrival }, length));
                } else {
                    queue.push_back((*edge, length + 1));
                }
            }
        }
        None
    }
}

/// The edges by which a search has returned to `start`, in their order.
fn trace_back<'a>(reached_by: &BTreeMap<usize, Edge<'a>>, start: usize) -> Vec<Edge<'a>> {
    let previous = |edge: &Edge<'a>| (edge.from != start).then(|| reached_by[&edge.from]);
    let mut cycle: Vec<Edge<'a>> = std::iter::successors(Some(reached_by[&start]), previous).collect();
    cycle.reverse();
    cycle
}

/// Names a cycle by the edges that it has, and gives the reason for each.
fn explain(cycle: &[Edge<'_>], transactions: &[Transaction<'_>]) -> TransactionAnomaly {
    let dependencies = || cycle.iter().map(|edge| edge.dependency);
    let has_reads = dependencies().any(|dependency| matches!(dependency, Dependency::Read { .. }));
    let kind = match dependencies().filter(|dependency| matches!(dependency, Dependency::Anti { .. })).count()
    {
        0 if has_reads => AnomalyKind::CircularInformationFlow,
        0 => AnomalyKind::WriteCycle,
        1 => AnomalyKind::SingleAntiDependency,
        _ => AnomalyKind::AntiDependencyCycle,
    };
    let orders = dependencies().filter_map(|dependency| match dependency {
        Dependency::Order(order) => Some(order),
        _ => None,
    });
    TransactionAnomaly {
        kind,
        order: orders.max(),
        transactions: cycle.iter().map(|edge| transactions[edge.from].operation.id).collect(),
        reasons: cycle.iter().map(|edge| reason(edge, transactions)).collect(),
    }
}

fn reason(edge: &Edge<'_>, transactions: &[Transaction<'_>]) -> String {
    let from = &transactions[edge.from];
    let to = &transactions[edge.to];
    let because = match edge.dependency {
        Dependency::Write { list, earlier, later } => {
            format!("{to} appended {later} to {list} after {from} had appended {earlier} (ww)")
        }
        Dependency::Read { list, element } => {
            format!("{to} read {list} with {element}, which {from} appended (wr)")
        }
        Dependency::Anti { list, element } => {
            format!("{from} read {list} without {element}, which {to} appended (rw)")
        }
        Dependency::Order(TransactionOrder::Process) => {
            format!("{} ran them in this order (process)", from.operation.client)
        }
        Dependency::Order(TransactionOrder::RealTime) => {
            format!("{from} was acknowledged before {to} began (real time)")
        }
        Dependency::Chain => unreachable!("a search joins the edges of a chain to the one that enters it"),
    };
    format!("{from} comes before {to}: {because}")
}
