//! The graph of dependencies: an edge says that one transaction comes before another in any serial order.
//!
//! The orders of processes and of real time relate almost all pairs of transactions. To keep the graph linear in size, each
//! order has a chain of auxiliary nodes, one for the start of each transaction. An edge into the chain stands for an edge to
//! all transactions that start from there on.

use std::collections::BTreeMap;

use super::{Transaction, TransactionOrder};

/// The reason for an edge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Dependency<'a> {
    /// ww: the second transaction's element `later` directly follows the first one's `earlier`.
    Write { list: &'a str, earlier: u64, later: u64 },
    /// wr: the second transaction read a list that ends with the first one's `element`.
    Read { list: &'a str, element: u64 },
    /// rw: the first transaction read a list, and the second one's `element` comes next in it.
    Anti { list: &'a str, element: u64 },
    /// The edge from a transaction into the chain of an order.
    Order(TransactionOrder),
    /// An edge that leaves an auxiliary node. It adds nothing to the length of a cycle.
    Chain,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Edge<'a> {
    pub from: usize,
    pub to: usize,
    pub dependency: Dependency<'a>,
}

/// The first nodes are the transactions, and the auxiliary ones follow.
pub(super) struct Graph<'a> {
    /// The edges that leave each node.
    pub edges: Vec<Vec<Edge<'a>>>,
}

impl<'a> Graph<'a> {
    pub(super) fn new(transactions: usize) -> Graph<'a> {
        Graph { edges: vec![Vec::new(); transactions] }
    }

    /// Adds an edge, unless a transaction would depend on itself.
    pub(super) fn add(&mut self, from: usize, to: usize, dependency: Dependency<'a>) {
        if from != to {
            self.edges[from].push(Edge { from, to, dependency });
        }
    }

    /// Adds the orders of processes and of real time. Only an acknowledged transaction precedes others in them, since one of
    /// unknown outcome may commit at any later time.
    pub(super) fn add_orders(&mut self, transactions: &[Transaction<'_>]) {
        let operation = |number: usize| transactions[number].operation;
        let mut by_client: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for number in 0..transactions.len() {
            by_client.entry(&operation(number).client).or_default().push(number);
        }
        for session in by_client.values() {
            let chain = self.add_chain(session);
            for (position, pair) in session.windows(2).enumerate() {
                if operation(pair[0]).is_acknowledged() {
                    self.add(pair[0], chain + position + 1, Dependency::Order(TransactionOrder::Process));
                }
            }
        }

        let mut by_start: Vec<usize> = (0..transactions.len()).collect();
        by_start.sort_by_key(|number| operation(*number).invoked);
        let chain = self.add_chain(&by_start);
        for number in (0..transactions.len()).filter(|number| operation(*number).is_acknowledged()) {
            let completed = operation(number).completed;
            let first_later = by_start.partition_point(|other| Some(operation(*other).invoked) <= completed);
            if first_later < by_start.len() {
                self.add(number, chain + first_later, Dependency::Order(TransactionOrder::RealTime));
            }
        }
    }

    /// Adds an auxiliary node for each of these transactions, which leads to it and to the next auxiliary node. Returns the
    /// first of the new nodes.
    fn add_chain(&mut self, transactions: &[usize]) -> usize {
        let first = self.edges.len();
        self.edges.resize(first + transactions.len(), Vec::new());
        for (node, transaction) in (first..).zip(transactions) {
            self.add(node, *transaction, Dependency::Chain);
            if node + 1 < self.edges.len() {
                self.add(node, node + 1, Dependency::Chain);
            }
        }
        first
    }

    /// For each node the number of its strongly connected component, among the edges that are `allowed`.
    ///
    /// This is Tarjan's algorithm with a stack of its own, because a path can be as long as the history.
    pub(super) fn components(&self, allowed: impl Fn(Dependency<'_>) -> bool) -> Vec<usize> {
        const NONE: usize = usize::MAX;
        let mut component = vec![NONE; self.edges.len()];
        let mut discovered = vec![NONE; self.edges.len()];
        let mut lowest_reached = vec![NONE; self.edges.len()];
        let mut unassigned = Vec::new();
        let mut discoveries = 0;
        for root in 0..self.edges.len() {
            if discovered[root] != NONE {
                continue;
            }
            let mut path = vec![(root, self.edges[root].iter())];
            while let Some((node, edges)) = path.last_mut() {
                let node = *node;
                if discovered[node] == NONE {
                    discovered[node] = discoveries;
                    lowest_reached[node] = discoveries;
                    discoveries += 1;
                    unassigned.push(node);
                }
                if let Some(edge) = edges.find(|edge| allowed(edge.dependency)) {
                    if discovered[edge.to] == NONE {
                        path.push((edge.to, self.edges[edge.to].iter()));
                    } else if component[edge.to] == NONE {
                        lowest_reached[node] = lowest_reached[node].min(discovered[edge.to]);
                    }
                    continue;
                }
                path.pop();
                if let Some((parent, _)) = path.last() {
                    lowest_reached[*parent] = lowest_reached[*parent].min(lowest_reached[node]);
                }
                if lowest_reached[node] == discovered[node] {
                    while let Some(member) =
                        unassigned.pop_if(|member| discovered[*member] >= discovered[node])
                    {
                        component[member] = node;
                    }
                }
            }
        }
        component
    }
}
