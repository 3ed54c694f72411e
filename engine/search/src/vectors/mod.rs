//! The vectors of a field, and the search for the nearest ones: by comparing with all of them, or along the links of a
//! graph.
//!
//! A vector is kept as `f32` or `f64` with a number that counts up, which decides between equally near ones. Those
//! that are compared by their angle are kept with the length one.
//!
//! `rows.rs` stores vectors, and `sketches.rs` has a shorter form of them. `saved.rs` and `restoration.rs` take a graph through a
//! snapshot.

mod blob;
mod restoration;
mod rows;
mod saved;
mod sketches;

use std::collections::{BTreeSet, BinaryHeap};

use squall_store::Defrag;
use squall_store::allocation::box_bytes;
use squall_store::hnsw::{Candidate, Graph, Query, Vectors as _};

use crate::index::Column;
use crate::meter::Meter;
use crate::schema::{Algorithm, VectorOptions};
use crate::shared::CowVec;
pub use blob::elements_of;
use restoration::Restoration;
pub use restoration::Restored;
use rows::{MeteredRows, Rows};
pub use saved::{graph_id, graph_id_of};
use sketches::Sketched;

/// In the place of a document, for a node of a saved graph that no vector has claimed.
const NO_OWNER: u32 = u32::MAX;

/// How many nodes a search with a filter visits for each one that it remembers.
const VISITS_PER_KEPT: usize = 100;

/// With a filter, a search along the graph remembers so many times as many nodes, since links lead to refused ones.
const FILTERED_KEPT_FACTOR: usize = 8;
/// A search with a filter compares with all accepted vectors if they are no more than these, or than this part of all.
const COMPARED_MAX: usize = 30_000;
const COMPARED_DIVISOR: usize = 10;

#[derive(Clone)]
pub struct Vectors {
    pub options: VectorOptions,
    rows: Rows,
    /// The document of each vector.
    owners: CowVec<u32>,
    /// The vectors of each document.
    by_document: Column<u32>,
    /// Its nodes have the numbers of the vectors.
    graph: Option<Graph<()>>,
    next_uid: u64,
    restoration: Option<Box<Restoration>>,
}

/// A document, and how far it is from what was searched for.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Neighbour {
    pub document: u32,
    pub distance: f64,
}

/// Which documents a search may find.
pub type Accepts<'a> = &'a dyn Fn(u32) -> bool;

impl Vectors {
    pub fn new(options: &VectorOptions) -> Vectors {
        let graph = (options.algorithm != Algorithm::Flat).then(|| Graph::empty(options.links));
        Vectors {
            options: options.clone(),
            rows: Rows::new(options),
            owners: CowVec::default(),
            by_document: Column::default(),
            graph,
            next_uid: 0,
            restoration: None,
        }
    }

    pub fn len(&self) -> usize {
        self.owners.len()
    }

    pub fn heap_bytes(&self) -> usize {
        box_bytes::<Vectors>()
            + self.rows.heap_bytes()
            + self.owners.heap_bytes()
            + self.by_document.heap_bytes()
            + self.graph.as_ref().map_or(0, Graph::heap_bytes)
            + self.restoration.as_deref().map_or(0, Restoration::heap_bytes)
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        self.rows.defragment(defrag);
        self.owners.defragment(defrag);
        self.by_document.defragment(defrag);
        if let Some(graph) = &mut self.graph {
            graph.defragment(defrag, |(), _| {});
        }
    }

    pub(crate) fn free_part(&mut self) -> bool {
        self.rows.free_part()
            || self.graph.as_mut().is_some_and(Graph::free_part)
            || self.restoration.as_deref_mut().is_some_and(Restoration::free_part)
    }

    /// About how many steps it takes to add a vector.
    pub(crate) fn adding_steps(&self) -> usize {
        let VectorOptions { dimension, candidates, .. } = self.options;
        100 + dimension
            + if self.is_linking() { candidates.min(self.len()) * (100 + dimension / 4) } else { 0 }
    }

    /// Whether a document has a vector.
    pub fn has(&self, document: u32) -> bool {
        !self.by_document.get(document).is_empty()
    }

    /// The numbers of a document's vectors, for comparing indexes.
    pub fn of(&self, document: u32) -> Vec<Vec<f64>> {
        self.by_document.get(document).iter().map(|node| self.rows.numbers(*node)).collect()
    }

    /// Replaces the vectors of a document.
    pub fn set(&mut self, document: u32, vectors: &[Vec<f64>]) {
        let rows: Vec<Vec<u8>> = vectors.iter().map(|vector| self.rows.encode(vector, 0)).collect();
        if self.restoration.is_some() && !self.is_linking() {
            return self.claim(document, &rows);
        }
        let before = self.by_document.get(document);
        let is_same = |(node, row): (&u32, &Vec<u8>)| self.rows.vector(*node)[8..] == row[8..];
        if before.len() == rows.len() && before.iter().zip(&rows).all(is_same) {
            return;
        }
        while let Some(node) = self.by_document.get(document).first().copied() {
            self.remove(node);
        }
        let first = self.len() as u32;
        for row in rows {
            self.next_uid += 1;
            let node = self.len() as u32;
            self.rows.push(self.next_uid, &row);
            self.owners.push(document);
            if let Some(graph) = &mut self.graph {
                let level = graph.drawn_level(&self.next_uid.to_le_bytes());
                graph.push((), level);
                match Sketched::of(&self.rows) {
                    Some(sketched) => graph.link_new(&sketched, node, self.options.candidates),
                    None => graph.link_new(&self.rows, node, self.options.candidates),
                }
            }
        }
        self.by_document.set(document, &(first..self.len() as u32).collect::<Vec<_>>());
    }

    /// Removes a vector. The last one takes its number.
    fn remove(&mut self, node: u32) {
        let others = |owned: &[u32]| owned.iter().copied().filter(|one| *one != node).collect::<Vec<_>>();
        let document = self.owners[node];
        if document != NO_OWNER {
            let rest = others(self.by_document.get(document));
            self.by_document.set(document, &rest);
        }
        let last = self.len() as u32 - 1;
        if node != last && self.owners[last] != NO_OWNER {
            let moved = self.owners[last];
            let owned = self.by_document.get(moved).iter();
            let owned: Vec<u32> = owned.map(|one| if *one == last { node } else { *one }).collect();
            self.by_document.set(moved, &owned);
        }
        if let Some(graph) = &mut self.graph {
            graph.swap_remove(&self.rows, node);
        }
        self.rows.swap_remove(node);
        self.owners[node] = self.owners[last];
        self.owners.pop();
    }

    /// The `count` nearest accepted documents, the nearest first. `kept`: how many vectors a search along the graph
    /// remembers.
    pub fn nearest(
        &self,
        vector: &[f64],
        count: usize,
        kept: usize,
        accepts: Option<Accepts<'_>>,
        meter: &Meter<'_>,
    ) -> Vec<Neighbour> {
        let vector = self.rows.encode(vector, 0);
        let mut wanted = count.min(self.len());
        loop {
            let found = self.nearest_vectors(&vector, wanted, kept, accepts, meter);
            let is_all = found.len() < wanted || wanted == self.len();
            let neighbours = self.documents_of(&vector, found, count, meter);
            // Several vectors may belong to one document.
            if neighbours.len() == count || is_all {
                return neighbours;
            }
            wanted = (2 * wanted).min(self.len());
        }
    }

    /// Whether the nearest among so many documents are better found by [`Vectors::nearest_among`] than along the graph.
    pub fn should_compare_all(&self, accepted: usize) -> bool {
        self.graph.is_none() || accepted <= COMPARED_MAX.max(self.len() / COMPARED_DIVISOR)
    }

    /// Exactly the `count` nearest of these documents, the nearest first.
    pub fn nearest_among(
        &self,
        vector: &[f64],
        count: usize,
        documents: &[u32],
        meter: &Meter<'_>,
    ) -> Vec<Neighbour> {
        let (vector, rows) = (self.rows.encode(vector, 0), MeteredRows(&self.rows, meter));
        let best = |document: &u32| {
            self.by_document.get(*document).iter().map(|node| rows.candidate(&vector, *node)).min()
        };
        let found = smallest(meter.each(1, documents).filter_map(best), count);
        self.documents_of(&vector, found, count, meter)
    }

    /// The accepted documents that are not farther than `radius`, the nearest first.
    pub fn within(&self, vector: &[f64], radius: f64, meter: &Meter<'_>) -> Vec<Neighbour> {
        const FIRST_WANTED: usize = 64;
        let vector = self.rows.encode(vector, 0);
        let near_enough = |found| {
            let mut neighbours = self.documents_of(&vector, found, usize::MAX, meter);
            neighbours.retain(|neighbour| neighbour.distance <= radius);
            neighbours
        };
        if self.graph.is_none() {
            let rows = MeteredRows(&self.rows, meter);
            let all = (0..self.len() as u32).map(|node| rows.candidate(&vector, node));
            let mut found = all.filter(|candidate| candidate.distance <= radius as f32).collect();
            meter.sort(&mut found, &Candidate::cmp);
            return near_enough(found);
        }
        let mut wanted = FIRST_WANTED.min(self.len());
        loop {
            let found = self.nearest_vectors(&vector, wanted, self.options.kept, None, meter);
            let is_all = found.len() < wanted || wanted == self.len();
            if is_all || found.last().is_some_and(|last| f64::from(last.distance) > radius) {
                return near_enough(found);
            }
            wanted = (4 * wanted).min(self.len());
        }
    }

    /// The documents of vectors, each once.
    fn documents_of(
        &self,
        vector: &[u8],
        found: Vec<Candidate>,
        count: usize,
        meter: &Meter<'_>,
    ) -> Vec<Neighbour> {
        let mut seen = BTreeSet::new();
        let owner = |candidate: &Candidate| self.owners[candidate.node];
        let once = meter.each(10, &found).filter(|candidate| seen.insert(owner(candidate))).take(count);
        once.map(|candidate| {
            let distance = self.rows.exact_distance(vector, candidate);
            Neighbour { document: owner(candidate), distance }
        })
        .collect()
    }

    fn nearest_vectors(
        &self,
        vector: &[u8],
        count: usize,
        kept: usize,
        accepts: Option<Accepts<'_>>,
        meter: &Meter<'_>,
    ) -> Vec<Candidate> {
        if count == 0 {
            return Vec::new();
        }
        let compare_all = || {
            let rows = MeteredRows(&self.rows, meter);
            let nodes = (0..self.len() as u32)
                .filter(|node| accepts.is_none_or(|accepts| accepts(self.owners[*node])));
            smallest(nodes.map(|node| rows.candidate(vector, node)), count)
        };
        let Some(graph) = &self.graph else { return compare_all() };
        let query = Query { vector, count, kept, exhaustive: false };
        let found = match accepts {
            None => graph.search(&MeteredRows(&self.rows, meter), &query),
            Some(accepts) => {
                let query = Query { kept: kept.max(count.saturating_mul(FILTERED_KEPT_FACTOR)), ..query };
                let visits_max = query.kept.saturating_mul(VISITS_PER_KEPT);
                let accepts = |node: u32| accepts(self.owners[node]);
                graph.search_accepted(&MeteredRows(&self.rows, meter), &query, visits_max, accepts)
            }
        };
        // The search may give up among refused vectors, and links need not lead to every node.
        if found.len() < count { compare_all() } else { found }
    }
}

/// The `count` nearest candidates, in order.
fn smallest(candidates: impl Iterator<Item = Candidate>, count: usize) -> Vec<Candidate> {
    let mut nearest = BinaryHeap::new();
    for candidate in candidates {
        if nearest.len() < count {
            nearest.push(candidate);
        } else if nearest.peek().is_some_and(|farthest| candidate < *farthest) {
            nearest.pop();
            nearest.push(candidate);
        }
    }
    nearest.into_sorted_vec()
}
