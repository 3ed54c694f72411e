//! A graph of vectors in which the nearest ones are found without looking at all of them: a hierarchical navigable
//! small world (Malkov and Yashunin, 2016).
//!
//! The graph knows neither what the vectors are nor where they lie: its owner passes them as [`Vectors`]. Nodes are
//! numbered without gaps; the last one takes the number of a removed one. All tables share their chunks with their
//! clones. `linking.rs` makes links, `search.rs` follows them, and `links.rs` and `chunked.rs` store them.

mod chunked;
mod linking;
mod links;
mod products;
mod search;

use xxhash_rust::xxh3::xxh3_64;

use crate::Defrag;
use crate::allocation::allocation_bytes;
use crate::cow_map::CowMap;
pub use chunked::Chunked;
use links::Links;
pub use products::{differing_bits, float_product, integer_product, squared_distance};
pub use search::{Candidate, Query};

/// No graph needs more levels.
pub const LEVEL_MAX: usize = 15;
const CHUNK_NODES: usize = 64;
/// Bits of a node's rank that hold its uid.
pub const UID_BITS: u32 = 58;

/// The vectors of a graph's nodes, in the form in which they are stored.
pub trait Vectors {
    fn vector(&self, node: u32) -> &[u8];

    fn distance(&self, one: &[u8], other: &[u8]) -> f32;

    /// A number below 2^[`UID_BITS`] that no other vector has. The lower one of two is older, and preferred if both are
    /// equally near.
    fn uid(&self, vector: &[u8]) -> u64;

    /// A node with its distance from a vector.
    #[inline]
    fn candidate(&self, vector: &[u8], node: u32) -> Candidate {
        let other = self.vector(node);
        Candidate { distance: self.distance(vector, other), uid: self.uid(other), node }
    }

    /// Whether a search for this vector should ask its filter only about the nodes that are near enough.
    fn is_distance_cheaper_than_filter(&self, _vector: &[u8]) -> bool {
        false
    }

    #[inline]
    fn distance_between(&self, one: u32, other: u32) -> f32 {
        self.distance(self.vector(one), self.vector(other))
    }
}

/// The nodes and their links, with what the owner knows of each node.
#[derive(Clone)]
pub struct Graph<T> {
    /// How many nodes a new one is linked with on each level (M).
    links_max: usize,
    lowest_links: Links,
    nodes: Chunked<Node<T>>,
    /// The nodes by their ranks. A search begins at the first one: the oldest one on the highest level.
    ranks: CowMap<u64, u32>,
    /// Memory on the heap of the links above the lowest level.
    upper_bytes: usize,
}

#[derive(Clone)]
struct Node<T> {
    data: T,
    /// The links on level one and above, by level; most nodes have none.
    upper_links: Box<[Vec<u32>]>,
}

impl<T: Clone> Graph<T> {
    pub fn empty(links_max: usize) -> Graph<T> {
        Graph {
            links_max,
            lowest_links: Links::default(),
            nodes: Chunked::of_width(1, CHUNK_NODES),
            ranks: CowMap::new(),
            upper_bytes: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    pub fn links_max(&self) -> usize {
        self.links_max
    }

    /// Memory on the heap, without that of the nodes' data.
    pub fn heap_bytes(&self) -> usize {
        self.lowest_links.heap_bytes() + self.nodes.heap_bytes() + self.ranks.heap_bytes() + self.upper_bytes
    }

    #[inline]
    pub fn data(&self, node: u32) -> &T {
        &self.node(node).data
    }

    pub fn data_mut(&mut self, node: u32) -> &mut T {
        &mut self.node_mut(node).data
    }

    /// The node at which searches begin.
    pub fn entry(&self) -> Option<u32> {
        self.ranks.first().map(|(_, node)| *node)
    }

    /// The highest level of a node.
    pub fn level(&self, node: u32) -> usize {
        self.node(node).upper_links.len()
    }

    /// The highest level of a node with this name: each level has one of `links_max` nodes of the one below it.
    pub fn drawn_level(&self, name: &[u8]) -> usize {
        let (hash, mut bound, mut level) = (xxh3_64(name), u64::MAX / self.links_max as u64, 0);
        while hash < bound && level < LEVEL_MAX {
            bound /= self.links_max as u64;
            level += 1;
        }
        level
    }

    /// Adds a node without links, at which no search begins.
    pub fn push(&mut self, data: T, level: usize) -> u32 {
        let node = u32::try_from(self.len()).expect("vectors fill the memory long before");
        self.lowest_links.push();
        self.nodes.push(vec![Node { data, upper_links: vec![Vec::new(); level].into() }]);
        self.upper_bytes += allocation_bytes(level * size_of::<Vec<u32>>());
        node
    }

    /// Lets searches begin at a node. Links have to lead from it, if there are others. False if another node of its level has
    /// its uid, which makes the graph invalid.
    pub fn add_rank(&mut self, vectors: &impl Vectors, node: u32) -> bool {
        self.ranks.insert(self.rank(vectors, node), node).is_none()
    }

    /// Removes a node. The last one takes its number; `vectors` must still have both.
    pub fn swap_remove(&mut self, vectors: &impl Vectors, node: u32) {
        self.unlink_all(vectors, node);
        self.ranks.remove(self.rank(vectors, node));
        self.upper_bytes -= allocation_bytes(self.level(node) * size_of::<Vec<u32>>());
        let last = self.len() as u32 - 1;
        if node != last {
            self.renumber(last, node);
            self.ranks.insert(self.rank(vectors, last), node);
        }
        self.lowest_links.swap_remove(node);
        self.nodes.swap_remove(node);
    }

    /// Frees a part; returns false when the rest can be dropped.
    pub fn free_part(&mut self) -> bool {
        self.nodes.pop_chunk() || self.lowest_links.pop_chunk() || self.ranks.drop_chunk()
    }

    /// Moves its allocations. `move_data` moves those of a node's data.
    pub fn defragment(&mut self, defrag: &mut Defrag, mut move_data: impl FnMut(&mut T, &mut Defrag)) {
        self.lowest_links.defragment(defrag);
        self.nodes.defragment(defrag, |nodes, defrag| {
            for Node { data, upper_links } in nodes {
                move_data(data, defrag);
                defrag.boxed_slice(upper_links);
                upper_links.iter_mut().for_each(|links| defrag.vec(links));
            }
        });
        self.ranks.defragment(defrag, |_, _| {});
    }

    /// Changes the links of a node on a level above the lowest. They take the memory of their size class.
    fn change_upper_links(&mut self, node: u32, level: usize, change: impl FnOnce(&mut Vec<u32>)) {
        let bytes = |links: &[u32]| allocation_bytes(size_of_val(links));
        let links = &mut self.node_mut(node).upper_links[level - 1];
        let before = bytes(links);
        change(links);
        let after = bytes(links);
        links.shrink_to(after / size_of::<u32>());
        self.upper_bytes = self.upper_bytes + after - before;
    }

    fn rank(&self, vectors: &impl Vectors, node: u32) -> u64 {
        ((LEVEL_MAX - self.level(node)) as u64) << UID_BITS | vectors.uid(vectors.vector(node))
    }

    #[inline]
    fn node(&self, node: u32) -> &Node<T> {
        &self.nodes.row(node)[0]
    }

    fn node_mut(&mut self, node: u32) -> &mut Node<T> {
        &mut self.nodes.row_mut(node)[0]
    }
}
