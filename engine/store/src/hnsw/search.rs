//! Finding the nearest nodes: by following links, or by comparing with every node.
//!
//! The result depends only on the nodes and links, not on their order in memory: equally near nodes are ordered by
//! their age.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

use super::{Graph, Vectors};
use crate::cpu_cache::prefetch;

/// If there are fewer nodes for each one that a search keeps, comparing with all of them is faster than following
/// links.
const NODES_PER_KEPT_MIN: usize = 8;
/// A search with a filter first spends this part of its visits. If it has not ended then, few nodes are accepted.
const FIRST_VISITS_DIVISOR: usize = 16;
/// Comparing with this many nodes costs no more than following the links of one.
const COMPARED_PER_VISIT: usize = 32;

/// A node with its distance from the vector that is searched for, or from another node.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    pub distance: f32,
    pub uid: u64,
    pub node: u32,
}

/// What to look for.
#[derive(Clone, Copy, Debug)]
pub struct Query<'a> {
    /// In its stored form.
    pub vector: &'a [u8],
    /// The number of results.
    pub count: usize,
    /// The number of nearest nodes that the search remembers; with more it is slower, and misses less.
    pub kept: usize,
    /// Compares with every node.
    pub exhaustive: bool,
}

/// A search on one level.
struct LevelSearch<'a> {
    vector: &'a [u8],
    from: &'a [Candidate],
    kept: usize,
    level: usize,
    /// The number of nodes whose links it follows.
    visits_max: usize,
}

/// The nodes that a search has seen.
struct Visited(Vec<u64>);

impl<T: Clone> Graph<T> {
    /// The nearest nodes, the nearest first.
    pub fn search(&self, vectors: &impl Vectors, query: &Query<'_>) -> Vec<Candidate> {
        let mut found = match self.start(vectors, query) {
            Some(start) => self.search_level(vectors, query.vector, &start, self.kept(query), 0),
            None => self.compare_with_all(vectors, query, |_| true),
        };
        found.truncate(query.count);
        found
    }

    /// The nearest accepted nodes. Follows the links of `visits_max` nodes.
    ///
    /// Where few are accepted, links lead past many others, so that comparing with all nodes is faster in all but large
    /// graphs, and misses none.
    pub fn search_accepted(
        &self,
        vectors: &impl Vectors,
        query: &Query<'_>,
        visits_max: usize,
        accepts: impl Fn(u32) -> bool,
    ) -> Vec<Candidate> {
        let may_compare_all = self.len() <= visits_max.saturating_mul(COMPARED_PER_VISIT);
        // A limit on the effort holds in a small graph too.
        let limited = if may_compare_all { *query } else { Query { count: 1, kept: 1, ..*query } };
        let Some(start) = self.start(vectors, &limited) else {
            return self.compare_with_all(vectors, query, accepts);
        };
        let first_visits = (visits_max / FIRST_VISITS_DIVISOR).max(1);
        let (vector, kept) = (query.vector, self.kept(query));
        let search = |visits_max| {
            let search = LevelSearch { vector, from: &start, kept, level: 0, visits_max };
            self.search_level_for(vectors, &search, &accepts)
        };
        // A search ends only when it has visited every node that it keeps, so with fewer visits it would be in vain.
        let mut found = match (first_visits >= kept).then(|| search(first_visits)) {
            Some((found, true)) => found,
            _ if may_compare_all => self.compare_with_all(vectors, query, &accepts),
            _ => search(visits_max).0,
        };
        found.truncate(query.count);
        found
    }

    /// How many nodes a search remembers.
    fn kept(&self, query: &Query<'_>) -> usize {
        query.kept.max(query.count).min(self.len())
    }

    /// Where a search enters the lowest level. `None` if it has to compare with all nodes.
    fn start(&self, vectors: &impl Vectors, query: &Query<'_>) -> Option<Vec<Candidate>> {
        let entry = self.entry()?;
        if query.exhaustive || self.kept(query) >= self.len() / NODES_PER_KEPT_MIN {
            return None;
        }
        let mut nearest = vec![vectors.candidate(query.vector, entry)];
        for level in (1..=self.level(entry)).rev() {
            nearest = self.search_level(vectors, query.vector, &nearest, 1, level);
        }
        Some(nearest)
    }

    fn compare_with_all(
        &self,
        vectors: &impl Vectors,
        query: &Query<'_>,
        accepts: impl Fn(u32) -> bool,
    ) -> Vec<Candidate> {
        let mut nearest = BinaryHeap::new();
        let measures_first = vectors.is_distance_cheaper_than_filter(query.vector);
        for node in 0..self.len() as u32 {
            let candidate = || vectors.candidate(query.vector, node);
            if measures_first && nearest.len() == query.count {
                let candidate = candidate();
                if nearest.peek().is_some_and(|farthest| candidate < *farthest) && accepts(node) {
                    keep_nearest(&mut nearest, candidate, query.count);
                }
            } else if accepts(node) {
                keep_nearest(&mut nearest, candidate(), query.count);
            }
        }
        nearest.into_sorted_vec()
    }

    /// The `kept` nodes of a level that are nearest to `vector`, as far as links lead to them.
    pub(super) fn search_level(
        &self,
        vectors: &impl Vectors,
        vector: &[u8],
        from: &[Candidate],
        kept: usize,
        level: usize,
    ) -> Vec<Candidate> {
        let search = LevelSearch { vector, from, kept, level, visits_max: usize::MAX };
        self.search_level_for(vectors, &search, |_| true).0
    }

    /// The same for accepted nodes; the others still lead to them. Returns whether the visits were enough.
    fn search_level_for(
        &self,
        vectors: &impl Vectors,
        search: &LevelSearch<'_>,
        accepts: impl Fn(u32) -> bool,
    ) -> (Vec<Candidate>, bool) {
        let LevelSearch { vector, from, kept, level, visits_max } = *search;
        let mut visited = Visited(vec![0; self.len().div_ceil(64)]);
        let mut frontier = BinaryHeap::new();
        let mut nearest = BinaryHeap::new();
        for candidate in from {
            visited.insert(candidate.node);
            frontier.push(Reverse(*candidate));
            if accepts(candidate.node) {
                keep_nearest(&mut nearest, *candidate, kept);
            }
        }
        let (mut visits, mut unseen) = (0, Vec::new());
        while let Some(Reverse(next)) = frontier.pop() {
            if nearest.len() >= kept && nearest.peek().is_some_and(|farthest| next > *farthest) {
                break;
            }
            if visits == visits_max {
                return (nearest.into_sorted_vec(), false);
            }
            visits += 1;
            visited.keep_unseen(self.links(next.node, level), &mut unseen);
            if let Some(Reverse(after)) = frontier.peek().filter(|_| level == 0) {
                self.lowest_links.prefetch(after.node);
            }
            unseen.iter().for_each(|linked| prefetch(vectors.vector(*linked)));
            for linked in unseen.drain(..) {
                let candidate = vectors.candidate(vector, linked);
                if nearest.len() < kept || nearest.peek().is_some_and(|farthest| candidate < *farthest) {
                    frontier.push(Reverse(candidate));
                    if accepts(linked) {
                        keep_nearest(&mut nearest, candidate, kept);
                    }
                }
            }
        }
        let mut nearest = nearest.into_vec();
        nearest.sort_unstable();
        (nearest, true)
    }
}

#[inline]
fn keep_nearest(nearest: &mut BinaryHeap<Candidate>, candidate: Candidate, count: usize) {
    if nearest.len() < count {
        nearest.push(candidate);
    } else if let Some(mut farthest) = nearest.peek_mut()
        && candidate < *farthest
    {
        *farthest = candidate;
    }
}

impl Visited {
    /// Returns false if the node was seen before.
    #[inline]
    fn insert(&mut self, node: u32) -> bool {
        let (word, bit) = (&mut self.0[node as usize / 64], 1 << (node % 64));
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new
    }

    /// Marks the nodes, and gives those that were not seen before. It has no branch, since none could be predicted.
    #[inline]
    fn keep_unseen(&mut self, nodes: &[u32], unseen: &mut Vec<u32>) {
        unseen.resize(nodes.len(), 0);
        let mut count = 0;
        for node in nodes {
            unseen[count] = *node;
            count += usize::from(self.insert(*node));
        }
        unseen.truncate(count);
    }
}

/// The nearer one is less; of equally near ones, the older one.
impl Ord for Candidate {
    #[inline]
    fn cmp(&self, other: &Candidate) -> Ordering {
        self.distance.total_cmp(&other.distance).then(self.uid.cmp(&other.uid))
    }
}

impl PartialOrd for Candidate {
    #[inline]
    fn partial_cmp(&self, other: &Candidate) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Candidate) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Candidate {}
