//! The graph of a field in a snapshot: its links, without the vectors, which the documents have.
//!
//! ```text
//! part := graph:u64 checksum:u64 nodes:varint next_uid:varint first:varint node+
//! node := fingerprint:u64 uid:varint level:varint (links:varint gap:varint*) for each level
//! ```
//! `graph` is a hash of the names of index and field, of the options that shape the graph, and of the version of this layout. A
//! fingerprint is the hash of a stored vector. A node lists its links to lower numbers only, as the gaps between them, so no
//! input makes a link that is one-sided or double.

use std::sync::Arc;

use bytes::Bytes;
use squall_store::hnsw::{Graph, LEVEL_MAX, UID_BITS, Vectors as _};
use squall_store::rdb::GraphSource;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::rows::Rows;
use super::{NO_OWNER, Vectors};
use crate::postings::put_varint;
use crate::schema::{Metric, VectorOptions};

const VERSION: u64 = 1;
const HEAD_BYTES: usize = 16;
/// A part has the nodes of at most so many elements and links, so that it takes well under a millisecond.
const PART_ELEMENTS: usize = 1 << 17;
const PART_LINKS: usize = 1 << 12;

/// What tells the parts of one graph from those of others.
pub fn graph_id(index: &[u8], field: &[u8], options: &VectorOptions) -> u64 {
    let metric = match options.metric {
        Metric::L2 => 0,
        Metric::InnerProduct => 1,
        Metric::Cosine => 2,
    };
    let shape = [options.element.bytes(), options.dimension, metric, options.links];
    let shape = shape.map(|number| (number as u64).to_le_bytes()).concat();
    [index, field, &shape].iter().fold(VERSION, |hash, bytes| xxh3_64_with_seed(bytes, hash))
}

pub fn graph_id_of(part: &[u8]) -> Option<u64> {
    part.first_chunk().map(|bytes| u64::from_le_bytes(*bytes))
}

/// A clone of a graph, which later changes do not reach.
pub(super) struct FrozenGraph {
    pub id: u64,
    pub rows: Rows,
    pub graph: Graph<()>,
    pub next_uid: u64,
}

impl GraphSource for FrozenGraph {
    fn part(&self, number: usize) -> Option<Bytes> {
        let FrozenGraph { id, rows, graph, next_uid } = self;
        let step = (PART_ELEMENTS / rows.dimension()).min(PART_LINKS / graph.links_max()).max(1);
        let first = Some(number * step).filter(|first| *first < graph.len())?;
        let (mut part, mut lower) = (id.to_le_bytes().to_vec(), Vec::new());
        part.resize(HEAD_BYTES, 0);
        for number in [graph.len() as u64, *next_uid, first as u64] {
            put_varint(&mut part, number);
        }
        for node in first as u32..graph.len().min(first + step) as u32 {
            let row = rows.vector(node);
            part.extend(Rows::fingerprint(row).to_le_bytes());
            put_varint(&mut part, rows.uid(row));
            put_varint(&mut part, graph.level(node) as u64);
            for level in 0..=graph.level(node) {
                lower.extend(graph.links(node, level).iter().filter(|linked| **linked < node));
                lower.sort_unstable();
                put_varint(&mut part, lower.len() as u64);
                lower.drain(..).fold(0, |next: u32, linked: u32| {
                    put_varint(&mut part, u64::from(linked - next));
                    linked + 1
                });
            }
        }
        let checksum = xxh3_64(&part[HEAD_BYTES..]);
        part[8..HEAD_BYTES].copy_from_slice(&checksum.to_le_bytes());
        Some(part.into())
    }
}

/// A graph that is not restored yet goes into the next snapshot as it came.
pub(super) struct LoadedGraph(pub Arc<[Bytes]>);

impl GraphSource for LoadedGraph {
    fn part(&self, number: usize) -> Option<Bytes> {
        self.0.get(number).cloned()
    }
}

/// The nodes of a part, behind its verified head.
pub(super) struct Part<'p> {
    rest: &'p [u8],
    /// Of the whole graph.
    pub nodes: u64,
    next_uid: u64,
    pub first: u64,
}

impl<'p> Part<'p> {
    /// `None` if the checksum is wrong.
    pub fn open(bytes: &'p [u8]) -> Option<Part<'p>> {
        let (head, rest) = bytes.split_at_checked(HEAD_BYTES)?;
        if head[8..] != xxh3_64(rest).to_le_bytes() {
            return None;
        }
        let mut part = Part { rest, nodes: 0, next_uid: 0, first: 0 };
        (part.nodes, part.next_uid, part.first) = (part.varint()?, part.varint()?, part.varint()?);
        // Later vectors need uids, too.
        (part.next_uid >> (UID_BITS - 1) == 0 && part.nodes < u64::from(NO_OWNER)).then_some(part)
    }

    pub fn is_read(&self) -> bool {
        self.rest.is_empty()
    }

    fn varint(&mut self) -> Option<u64> {
        let len = 1 + self.rest.iter().take(9).position(|byte| *byte < 128)?;
        let bytes = self.rest.split_off(..len)?;
        Some(bytes.iter().rev().fold(0, |number, byte| number << 7 | u64::from(byte & 127)))
    }

    /// Adds the next node with its links, and with zeros for its vector. Returns its fingerprint, or `None` if it is invalid.
    pub fn read_node(&mut self, into: &mut Vectors) -> Option<u64> {
        let fingerprint = u64::from_le_bytes(self.rest.split_off(..8)?.try_into().ok()?);
        let (uid, level) = (self.varint()?, self.varint()?);
        if uid > self.next_uid || level > LEVEL_MAX as u64 || into.len() as u64 >= self.nodes {
            return None;
        }
        let graph = into.graph.as_mut()?;
        into.next_uid = into.next_uid.max(self.next_uid);
        into.rows.push_blank(uid);
        into.owners.push(NO_OWNER);
        let node = graph.push((), level as usize);
        for level in 0..=level as usize {
            let mut next = 0;
            for _ in 0..self.varint()? {
                let linked = u32::try_from(next + self.varint()?).ok().filter(|linked| *linked < node)?;
                let has_room = |end| graph.links(end, level).len() < graph.capacity(level);
                if graph.level(linked) < level || !has_room(node) || !has_room(linked) {
                    return None;
                }
                graph.link(node, linked, level);
                next = u64::from(linked) + 1;
            }
        }
        graph.add_rank(&into.rows, node).then_some(fingerprint)
    }
}
