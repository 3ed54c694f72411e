//! How a saved graph becomes the graph of a field again, in small steps while documents go on changing.
//!
//! First its nodes and links are read. Then the index reads the documents, and each vector claims a node with its fingerprint. At
//! last the nodes that nobody has claimed are removed, and the vectors that found no node are added. So the documents alone decide
//! what the index has, and a saved graph need not be of the same moment as they are.

use std::sync::Arc;

use bytes::Bytes;
use squall_store::allocation::{Buffer, allocation_bytes, box_bytes};
use squall_store::cow_map::CowMap;
use squall_store::hnsw::Vectors as _;
use squall_store::rdb::GraphSource;

use super::rows::Rows;
use super::saved::{FrozenGraph, LoadedGraph, Part};
use super::{NO_OWNER, Vectors};

/// If more than one node in so many is unclaimed, a new graph finds more than a repaired one.
const NODES_PER_UNCLAIMED_MIN: usize = 4;
/// Nodes that are checked for an owner at once.
const CHECKED_NODES: usize = 1024;
const FREEING_STEPS: usize = 500;

#[derive(Clone)]
pub(super) struct Restoration {
    parts: Arc<[Bytes]>,
    parts_bytes: usize,
    /// The documents cannot have more vectors.
    nodes_max: u64,
    stage: Stage,
    /// Fingerprints with their nodes.
    unclaimed: CowMap<(u64, u32), ()>,
    /// Documents with a vector that found no node.
    deferred: CowMap<u32, ()>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Reading {
        next_part: usize,
    },
    Claiming,
    /// All nodes from this number on have an owner.
    Repairing {
        checked_from: usize,
    },
    Discarding,
}

/// What a step of a restoration has done, or asks of the index.
pub enum Restored {
    Steps(usize),
    /// The graph is not used, for this reason. All documents have to be read again.
    Dropped(&'static str),
    ReadAgain {
        document: u32,
    },
}

const DAMAGED: &str = "it is damaged";
const STALE: &str = "too many of its vectors are in no document";

impl Restoration {
    pub fn heap_bytes(&self) -> usize {
        box_bytes::<Restoration>()
            + self.parts_bytes
            + self.unclaimed.heap_bytes()
            + self.deferred.heap_bytes()
    }

    pub fn free_part(&mut self) -> bool {
        self.unclaimed.drop_chunk()
    }
}

impl Vectors {
    /// The graph for a snapshot, if there is one.
    pub(crate) fn graph_source(&self, id: u64) -> Option<Arc<dyn GraphSource>> {
        match &self.restoration {
            Some(restoration) if restoration.stage == Stage::Discarding => None,
            Some(restoration) => Some(Arc::new(LoadedGraph(Arc::clone(&restoration.parts)))),
            None => {
                let graph = self.graph.as_ref().filter(|graph| graph.len() > 0)?.clone();
                Some(Arc::new(FrozenGraph { id, rows: self.rows.clone(), graph, next_uid: self.next_uid }))
            }
        }
    }

    /// Lets an empty field begin with a saved graph. `dataset_bytes`: the memory of all keys.
    pub(crate) fn begin_restoration(&mut self, parts: Vec<Bytes>, dataset_bytes: usize) {
        let parts: Arc<[Bytes]> = parts.into();
        self.restoration = Some(Box::new(Restoration {
            parts_bytes: parts.iter().map(|part| allocation_bytes(part.len())).sum::<usize>()
                + parts.buffer_bytes(),
            parts,
            // An element takes a byte at least, and some nodes may be left over.
            nodes_max: 2 * (dataset_bytes / self.options.dimension) as u64,
            stage: Stage::Reading { next_part: 0 },
            unclaimed: CowMap::new(),
            deferred: CowMap::new(),
        }));
    }

    /// Whether [`Vectors::restoration_step`] has something to do. `has_walked`: the index has read all documents.
    pub(crate) fn has_restoration_work(&self, has_walked: bool) -> bool {
        self.restoration.as_ref().is_some_and(|restoration| {
            has_walked || matches!(restoration.stage, Stage::Reading { .. } | Stage::Discarding)
        })
    }

    /// Whether new vectors are linked with others, which takes long.
    pub(super) fn is_linking(&self) -> bool {
        let is_repaired = |restoration: &Restoration| matches!(restoration.stage, Stage::Repairing { .. });
        self.graph.is_some() && self.restoration.as_deref().is_none_or(is_repaired)
    }

    pub(crate) fn restoration_step(&mut self) -> Restored {
        let Some(mut restoration) = self.restoration.take() else { return Restored::Steps(0) };
        let stage = restoration.stage;
        let step = match stage {
            Stage::Reading { next_part } => self.read_part(&mut restoration, next_part),
            Stage::Claiming if restoration.unclaimed.len() * NODES_PER_UNCLAIMED_MIN > self.len() => {
                Err(STALE)
            }
            Stage::Claiming => {
                restoration.stage = Stage::Repairing { checked_from: self.len() };
                Ok(Restored::Steps(0))
            }
            _ if restoration.free_part() => Ok(Restored::Steps(FREEING_STEPS)),
            Stage::Repairing { checked_from: 0 } => {
                let Some((document, ())) = restoration.deferred.first() else { return Restored::Steps(0) };
                restoration.deferred.remove(document);
                Ok(Restored::ReadAgain { document })
            }
            Stage::Repairing { checked_from } => {
                let (checked_from, steps) = self.remove_unclaimed(checked_from.min(self.len()));
                restoration.stage = Stage::Repairing { checked_from };
                Ok(Restored::Steps(steps))
            }
            Stage::Discarding if self.free_part() => Ok(Restored::Steps(FREEING_STEPS)),
            Stage::Discarding => {
                *self = Vectors::new(&self.options);
                return Restored::Steps(FREEING_STEPS);
            }
        };
        if step.is_err() {
            restoration.stage = Stage::Discarding;
        }
        self.restoration = Some(restoration);
        step.unwrap_or_else(Restored::Dropped)
    }

    fn read_part(&mut self, restoration: &mut Restoration, number: usize) -> Result<Restored, &'static str> {
        let bytes = restoration.parts.get(number).ok_or(DAMAGED)?;
        let mut part = Part::open(bytes).filter(|part| part.first == self.len() as u64).ok_or(DAMAGED)?;
        if part.nodes > restoration.nodes_max {
            return Err(STALE);
        }
        while !part.is_read() {
            let node = self.len() as u32;
            restoration.unclaimed.insert((part.read_node(self).ok_or(DAMAGED)?, node), ());
        }
        restoration.stage = match self.len() as u64 == part.nodes {
            true => Stage::Claiming,
            false => Stage::Reading { next_part: number + 1 },
        };
        let nodes = self.len() - part.first as usize;
        Ok(Restored::Steps(4 * bytes.len() + nodes * self.options.dimension / 4))
    }

    /// Removes the last node without an owner, if it is near `end`. Returns the new end, and the steps.
    fn remove_unclaimed(&mut self, end: usize) -> (usize, usize) {
        let start = end.saturating_sub(CHECKED_NODES);
        let Some(node) = (start..end).rfind(|node| self.owners[*node as u32] == NO_OWNER) else {
            return (start, CHECKED_NODES / 4);
        };
        self.remove(node as u32);
        (node, self.options.links.pow(2) * (20 + self.options.dimension / 16))
    }

    /// Replaces the vectors of a document while the graph is not ready for changes.
    pub(super) fn claim(&mut self, document: u32, rows: &[Vec<u8>]) {
        // In the other stages the index has yet to read all documents.
        let is_claiming = |restoration: &&mut Restoration| restoration.stage == Stage::Claiming;
        let Some(restoration) = self.restoration.as_deref_mut().filter(is_claiming) else { return };
        for node in self.by_document.get(document) {
            self.owners[*node] = NO_OWNER;
            restoration.unclaimed.insert((Rows::fingerprint(self.rows.vector(*node)), *node), ());
        }
        let mut nodes = Vec::with_capacity(rows.len());
        for row in rows {
            let fingerprint = Rows::fingerprint(row);
            match restoration.unclaimed.at_or_after((fingerprint, 0)) {
                Some(((found, node), ())) if found == fingerprint => {
                    restoration.unclaimed.remove((found, node));
                    self.rows.fill(node, row);
                    self.owners[node] = document;
                    nodes.push(node);
                }
                _ => drop(restoration.deferred.insert(document, ())),
            }
        }
        self.by_document.set(document, &nodes);
    }
}
