//! Searching for the elements that are nearest to a vector.

use std::sync::Arc;

use super::element::Element;
use super::format::Rows;
use super::{Match, UnitVector, VectorSet};
use crate::hnsw::{Candidate, Graph, Query};

/// Whether an element with these attributes is wanted.
type Filter<'a> = dyn Fn(&[u8]) -> bool + 'a;

/// What to look for.
pub struct Search<'a> {
    pub vector: &'a UnitVector,
    /// The number of results.
    pub count: usize,
    /// The number of nearest elements that the search remembers; with more it is slower, and misses less.
    pub kept: usize,
    /// Compares with every element.
    pub exhaustive: bool,
    /// Only elements with attributes that this function accepts.
    pub filter: Option<&'a Filter<'a>>,
    /// The number of elements whose links a search with a filter follows.
    pub visits_max: usize,
}

/// What a search reads of a set, as it was at one moment. Taking it costs the same for any size.
pub struct Searchable {
    rows: Arc<Rows>,
    graph: Arc<Graph<Element>>,
}

impl VectorSet {
    pub fn searchable(&self) -> Searchable {
        Searchable { rows: Arc::clone(&self.rows), graph: Arc::clone(&self.graph) }
    }
}

impl Searchable {
    /// The nearest elements, the nearest first.
    pub fn search(&self, search: &Search<'_>) -> Vec<Match<'_>> {
        let Search { count, kept, exhaustive, .. } = *search;
        let vector = self.rows.format.encode(0, search.vector);
        let query = Query { vector: &vector, count, kept, exhaustive };
        let found = match search.filter {
            None => self.graph.search(&*self.rows, &query),
            Some(filter) => {
                let accepts = |number| self.graph.data(number).attributes().is_some_and(filter);
                self.graph.search_accepted(&*self.rows, &query, search.visits_max, accepts)
            }
        };
        found.iter().map(|candidate| matched(&self.graph, candidate)).collect()
    }
}

pub(super) fn matched<'g>(graph: &'g Graph<Element>, candidate: &Candidate) -> Match<'g> {
    let element = graph.data(candidate.node);
    let similarity = 1.0 - f64::from(candidate.distance) / 2.0;
    Match { name: element.name(), similarity, attributes: element.attributes() }
}
