//! The vector graphs of indexes in an RDB file: short auxiliary fields, which Redis and older releases skip.
//!
//! The store only carries these parts. The crate of the indexes writes and verifies them.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::write::put_aux;

pub(super) const GRAPH_FIELD: &[u8] = b"squall-graph";

/// A graph as it was at one moment. Its parts are encoded when a snapshot gets to them.
pub trait GraphSource: Send + Sync {
    /// `None` behind the last one.
    fn part(&self, number: usize) -> Option<Bytes>;
}

#[derive(Clone, Default)]
pub struct Graphs {
    /// What a snapshot writes.
    pub sources: Vec<Arc<dyn GraphSource>>,
    /// What a file had, in its order.
    pub loaded: Vec<Bytes>,
}

/// Graphs only save time: they follow from the keys, so they make no two datasets differ.
impl PartialEq for Graphs {
    fn eq(&self, _: &Graphs) -> bool {
        true
    }
}

impl Eq for Graphs {}

impl std::fmt::Debug for Graphs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} graphs to write, {} parts loaded", self.sources.len(), self.loaded.len())
    }
}

/// The graphs that a snapshot has yet to write.
pub(crate) struct GraphWriter {
    sources: Vec<Arc<dyn GraphSource>>,
    /// The next part of the last source.
    next: usize,
}

impl GraphWriter {
    pub fn of(graphs: &Graphs) -> GraphWriter {
        GraphWriter { sources: graphs.sources.clone(), next: 0 }
    }

    pub fn is_done(&self) -> bool {
        self.sources.is_empty()
    }

    /// Writes one part, or lets go of a graph that is written.
    pub fn step(&mut self, out: &mut BytesMut) {
        match self.sources.last().and_then(|source| source.part(self.next)) {
            Some(part) => {
                put_aux(out, GRAPH_FIELD, &part);
                self.next += 1;
            }
            None => {
                self.sources.pop();
                self.next = 0;
            }
        }
    }
}
