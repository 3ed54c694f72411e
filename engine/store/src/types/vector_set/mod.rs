//! Vector sets: elements with a vector each, to be found by the similarity of their vectors.
//!
//! The elements are the nodes of a graph (`hnsw/`), which finds the nearest ones. `format.rs` stores and compares
//! vectors, and `element.rs` has what else is known of an element. `search.rs` searches, `names.rs` finds elements by
//! name, `projection.rs` takes dimensions away, and `rdb.rs` has the RDB format.

mod element;
mod format;
mod names;
mod projection;
pub(crate) mod rdb;
mod search;

use std::sync::Arc;

use bytes::BytesMut;
use rand_core::Rng;

use crate::Defrag;
use crate::allocation::{arc_bytes, box_bytes};
use crate::digest::Mixer;
use crate::hnsw::{Chunked, Graph, Vectors};
use crate::limits::EncodingLimits;
use crate::sampling::{below, sample};
use crate::table::SeededHasher;
use crate::types::{ModuleType, ModuleValue};
use element::Element;
use format::{Format, Rows, codes, finite, range, uid};
pub use format::{Quantization, UnitVector};
use names::Names;
pub use projection::Projection;
use search::matched;
pub use search::{Search, Searchable};

const CHUNK_VECTORS_MAX: usize = 1024;

/// A set of elements with vectors.
#[derive(Clone)]
pub struct VectorSet {
    rows: Arc<Rows>,
    graph: Arc<Graph<Element>>,
    projection: Option<Projection>,
    names: Names,
    uid_max: u64,
    attributes_len: usize,
    /// Memory on the heap of all elements.
    element_bytes: usize,
}

/// What the first element decides for a whole set.
#[derive(Clone, PartialEq, Debug)]
pub struct VectorSetOptions {
    pub dim: usize,
    pub quantization: Quantization,
    /// How many elements a new one is linked with on each level (M).
    pub links_max: usize,
    pub projection: Option<Projection>,
}

/// An element that a search has found.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Match<'a> {
    pub name: &'a [u8],
    /// One for equal directions, zero for opposite ones.
    pub similarity: f64,
    pub attributes: Option<&'a [u8]>,
}

/// The stored form of a vector.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct StoredVector<'a> {
    pub codes: &'a [u8],
    pub length: f32,
    /// The largest amount of a component, which the codes are relative to.
    pub range: f32,
}

/// What adding an element did.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Added {
    New,
    Changed,
    /// The element had this vector and these attributes.
    Same,
}

impl VectorSetOptions {
    /// No element can have more dimensions than a string has bytes.
    pub fn are_possible(&self) -> bool {
        rdb::LINKS_MAX.contains(&self.links_max) && (1..=u32::MAX as usize).contains(&self.dim)
    }
}

impl VectorSet {
    pub fn empty(options: VectorSetOptions, hasher: &SeededHasher) -> VectorSet {
        let VectorSetOptions { dim, quantization, links_max, projection } = options;
        let format = Format { dim, quantization };
        VectorSet {
            rows: Arc::new(Rows { format, cells: Chunked::of_width(format.row_bytes(), CHUNK_VECTORS_MAX) }),
            graph: Arc::new(Graph::empty(links_max)),
            projection,
            names: Names::empty(hasher),
            uid_max: 0,
            attributes_len: 0,
            element_bytes: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.graph.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The dimension of stored vectors.
    pub fn dim(&self) -> usize {
        self.rows.format.dim
    }

    pub fn quantization(&self) -> Quantization {
        self.rows.format.quantization
    }

    pub fn links_max(&self) -> usize {
        self.graph.links_max()
    }

    pub fn projection(&self) -> Option<&Projection> {
        self.projection.as_ref()
    }

    /// The highest level of the graph.
    pub fn level_max(&self) -> usize {
        self.graph.entry().map_or(0, |entry| self.graph.level(entry))
    }

    /// The largest number that an element ever had; they count up.
    pub fn uid_max(&self) -> u64 {
        self.uid_max
    }

    /// Number of elements with attributes.
    pub fn attributes_len(&self) -> usize {
        self.attributes_len
    }

    pub fn contains(&self, name: &[u8]) -> bool {
        self.names.find(name).is_some()
    }

    /// Adds an element or changes its vector. Without `attributes` it keeps those that it has. `kept`: the number of
    /// candidates from which its links are chosen; more take longer, and make searches miss less.
    pub fn insert(
        &mut self,
        name: &[u8],
        vector: &UnitVector,
        attributes: Option<&[u8]>,
        kept: usize,
    ) -> Added {
        self.insert_row(
            name,
            (self.rows.format.encode(self.uid_max + 1, vector), vector.length),
            attributes,
            kept,
        )
    }

    /// The same with a vector as another set has stored it. False if it is of another size.
    pub fn insert_stored(
        &mut self,
        name: &[u8],
        vector: StoredVector<'_>,
        attributes: &[u8],
        kept: usize,
    ) -> bool {
        let fits = vector.codes.len() == self.rows.format.code_bytes();
        if fits {
            let row = self.rows.format.row(self.uid_max + 1, vector.range, vector.codes);
            self.insert_row(name, (row, finite(vector.length)), Some(attributes), kept);
        }
        fits
    }

    /// `vector`: the row with the next uid, and the length.
    fn insert_row(
        &mut self,
        name: &[u8],
        vector: (Vec<u8>, f32),
        attributes: Option<&[u8]>,
        kept: usize,
    ) -> Added {
        let Some(old) = self.names.find(name) else {
            self.push(name, vector, attributes.unwrap_or_default(), kept);
            return Added::New;
        };
        let (row, stored) = (&vector.0[..], self.stored(old));
        let has_range = self.quantization() == Quantization::Int8;
        let is_same_vector = (stored.codes, stored.length) == (codes(row), vector.1)
            && (!has_range || stored.range == range(row));
        let known = self.element(old).attributes().unwrap_or_default();
        let attributes = attributes.unwrap_or(known).to_vec();
        match is_same_vector {
            true if attributes == known => return Added::Same,
            true => drop(self.set_attributes(name, &attributes)),
            false => {
                self.remove(name);
                self.push(name, vector, &attributes, kept);
            }
        }
        Added::Changed
    }

    /// Returns false if the element does not exist.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        let Some(number) = self.names.find(name) else { return false };
        let removed = self.element(number);
        let (bytes, had_attributes) = (removed.heap_bytes(), removed.attributes().is_some());
        self.element_bytes -= bytes;
        self.attributes_len -= usize::from(had_attributes);
        self.names.remove(name);
        let last = self.len() as u32 - 1;
        if number != last {
            let moved = self.element(last).name().to_vec();
            self.names.set(&moved, number);
        }
        Arc::make_mut(&mut self.graph).swap_remove(&*self.rows, number);
        Arc::make_mut(&mut self.rows).cells.swap_remove(number);
        true
    }

    /// The vector of an element, as far as its stored form tells it.
    pub fn vector(&self, name: &[u8]) -> Option<Vec<f32>> {
        let number = self.names.find(name)?;
        Some(self.rows.format.decode(self.rows.vector(number), self.element(number).length))
    }

    pub fn stored_vector(&self, name: &[u8]) -> Option<StoredVector<'_>> {
        self.names.find(name).map(|number| self.stored(number))
    }

    /// The attributes of an element; `None` if it has none or does not exist.
    pub fn attributes(&self, name: &[u8]) -> Option<&[u8]> {
        self.element(self.names.find(name)?).attributes()
    }

    /// Empty attributes remove those that there are. Returns false if the element does not exist.
    pub fn set_attributes(&mut self, name: &[u8], attributes: &[u8]) -> bool {
        let Some(number) = self.names.find(name) else { return false };
        let element = Arc::make_mut(&mut self.graph).data_mut(number);
        let (bytes, had_some) = (element.heap_bytes(), element.attributes().is_some());
        element.set_attributes(attributes);
        let bytes_now = element.heap_bytes();
        self.element_bytes = self.element_bytes + bytes_now - bytes;
        self.attributes_len =
            self.attributes_len + usize::from(!attributes.is_empty()) - usize::from(had_some);
        true
    }

    /// The elements that an element is linked with, for each level from the highest.
    pub fn neighbours(&self, name: &[u8]) -> Option<Vec<Vec<Match<'_>>>> {
        let number = self.names.find(name)?;
        let vector = self.rows.vector(number);
        let matched = |linked: &u32| matched(&self.graph, &self.rows.candidate(vector, *linked));
        let level = |level| self.graph.links(number, level).iter().map(matched).collect();
        Some((0..=self.graph.level(number)).rev().map(level).collect())
    }

    /// The names that `is_before` is false for, in order. It must be true for all names up to some rank, and
    /// false for the rest.
    pub fn names_from(&self, is_before: impl Fn(&[u8]) -> bool) -> impl Iterator<Item = &[u8]> {
        self.names.from(is_before)
    }

    /// The name of a random element; all are equally likely.
    pub fn random(&self, rng: &mut impl Rng) -> Option<&[u8]> {
        below(rng, self.len()).map(|number| self.element(number as u32).name())
    }

    /// A random sample of `count` different names, or all of them.
    pub fn sample(&self, count: usize, rng: &mut impl Rng) -> Vec<&[u8]> {
        let len = self.len();
        let numbers = sample(rng, (count, len), |rng| below(rng, len), 0..len, |number| number);
        numbers.into_iter().map(|number| self.element(number as u32).name()).collect()
    }

    /// The matrix of the projection, as [`Projection::with_matrix`] reads it.
    pub fn matrix_bytes(&self) -> Vec<u8> {
        let rows = self.projection.iter().flat_map(|it| (0..self.dim()).flat_map(|row| it.row(row)));
        rows.flat_map(f32::to_le_bytes).collect()
    }

    fn mix_elements(&self, digest: &mut Mixer, with_links: bool) {
        for number in 0..self.len() as u32 {
            let (element, stored) = (self.element(number), self.stored(number));
            let mut mixed = digest.part();
            mixed.mix(element.name());
            mixed.mix(stored.codes);
            // Files keep the range only where it has a meaning.
            let range = if self.quantization() == Quantization::Int8 { stored.range } else { 0.0 };
            mixed.mix(&[stored.length.to_le_bytes(), range.to_le_bytes()].concat());
            mixed.mix(element.attributes().unwrap_or_default());
            for level in (0..=self.graph.level(number)).filter(|_| with_links) {
                let mut linked = digest.part();
                let links = self.graph.links(number, level).iter();
                links.for_each(|link| linked.add(self.element(*link).name()));
                mixed.mix(linked.bytes());
            }
            digest.add(mixed.bytes());
        }
    }

    /// Adds a new element, and links it.
    fn push(&mut self, name: &[u8], (row, length): (Vec<u8>, f32), attributes: &[u8], kept: usize) {
        let level = self.graph.drawn_level(name);
        let number = self.push_unlinked(row, Element::new(name, attributes, length), level);
        Arc::make_mut(&mut self.graph).link_new(&*self.rows, number, kept);
    }

    /// Adds an element without links, at which no search begins.
    fn push_unlinked(&mut self, row: Vec<u8>, element: Element, level: usize) -> u32 {
        self.uid_max = self.uid_max.max(uid(&row));
        self.attributes_len += usize::from(element.attributes().is_some());
        self.element_bytes += element.heap_bytes();
        self.names.set(element.name(), self.len() as u32);
        Arc::make_mut(&mut self.rows).cells.push(row);
        Arc::make_mut(&mut self.graph).push(element, level)
    }

    fn stored(&self, number: u32) -> StoredVector<'_> {
        let row = self.rows.vector(number);
        StoredVector { codes: codes(row), length: self.element(number).length, range: range(row) }
    }

    #[inline]
    fn element(&self, number: u32) -> &Element {
        self.graph.data(number)
    }
}

impl ModuleValue for VectorSet {
    fn module_type(&self) -> ModuleType {
        ModuleType::VectorSet
    }

    fn heap_bytes(&self) -> usize {
        box_bytes::<VectorSet>()
            + arc_bytes(size_of::<Rows>())
            + arc_bytes(size_of::<Graph<Element>>())
            + self.projection.as_ref().map_or(0, Projection::heap_bytes)
            + self.rows.cells.heap_bytes()
            + self.graph.heap_bytes()
            + self.names.heap_bytes()
            + self.element_bytes
    }

    fn is_empty(&self) -> bool {
        VectorSet::is_empty(self)
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        if let Some(rows) = defrag.arc(&mut self.rows) {
            rows.cells.defragment(defrag, |_, _| {});
        }
        if let Some(graph) = defrag.arc(&mut self.graph) {
            graph.defragment(defrag, Element::defragment);
        }
        self.names.defragment(defrag);
    }

    fn free_part(&mut self) -> bool {
        Arc::make_mut(&mut self.graph).free_part()
            || Arc::make_mut(&mut self.rows).cells.pop_chunk()
            || self.names.free_part()
    }

    fn put_piece(&self, number: usize, out: &mut BytesMut, compress_strings: bool) -> bool {
        rdb::put_piece(self, number, out, compress_strings)
    }

    /// Without the links, which depend on the order in which elements came. Sites get them in different orders.
    fn mix_into(&self, digest: &mut Mixer) {
        self.mix_elements(digest, false);
    }
}

impl Default for VectorSetOptions {
    fn default() -> VectorSetOptions {
        VectorSetOptions { dim: 0, quantization: Quantization::default(), links_max: 16, projection: None }
    }
}

/// For vectors without dimensions. The first element brings its own set.
impl Default for VectorSet {
    fn default() -> VectorSet {
        VectorSet::empty(VectorSetOptions::default(), &EncodingLimits::seeded(0).hasher)
    }
}

/// Sets are equal if their elements, options and graphs are.
impl PartialEq for VectorSet {
    fn eq(&self, other: &VectorSet) -> bool {
        let digest = |set: &VectorSet| {
            let mut digest = Mixer::quick();
            set.mix_elements(&mut digest, true);
            *digest.bytes()
        };
        self.rows.format == other.rows.format
            && self.links_max() == other.links_max()
            && self.projection == other.projection
            && self.len() == other.len()
            && digest(self) == digest(other)
    }
}

impl std::fmt::Debug for VectorSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names =
            (0..self.len() as u32).map(|number| self.element(number).name().escape_ascii().to_string());
        f.debug_set().entries(names).finish()
    }
}
