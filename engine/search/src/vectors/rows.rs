//! How vectors are stored and compared: a number of eight bytes, then the elements.

use squall_store::Defrag;
use squall_store::hnsw::{Candidate, Chunked, Vectors, float_product, squared_distance};

use super::sketches;
use crate::meter::Meter;
use crate::schema::{Algorithm, ElementType, Metric, VectorOptions};

const UID_BYTES: usize = 8;
const CHUNK_ROWS: usize = 64;

#[derive(Clone)]
pub struct Rows {
    cells: Chunked<u8>,
    /// By the same numbers, if a graph is built by them.
    sketches: Option<Chunked<u8>>,
    dimension: usize,
    metric: Metric,
    /// Elements have eight bytes instead of four.
    is_double: bool,
}

impl Rows {
    pub fn new(options: &VectorOptions) -> Rows {
        let is_double = options.element == ElementType::Float64;
        let width = UID_BYTES + options.dimension * if is_double { 8 } else { 4 };
        let has_sketches =
            options.algorithm != Algorithm::Flat && options.dimension >= sketches::DIMENSION_MIN;
        let sketches =
            has_sketches.then(|| Chunked::of_width(sketches::HEAD_BYTES + options.dimension, 2 * CHUNK_ROWS));
        Rows {
            cells: Chunked::of_width(width, CHUNK_ROWS),
            sketches,
            dimension: options.dimension,
            metric: options.metric,
            is_double,
        }
    }

    pub fn heap_bytes(&self) -> usize {
        self.cells.heap_bytes() + self.sketches.as_ref().map_or(0, Chunked::heap_bytes)
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        for cells in std::iter::once(&mut self.cells).chain(&mut self.sketches) {
            cells.defragment(defrag, |_, _| {});
        }
    }

    pub fn sketches(&self) -> Option<&Chunked<u8>> {
        self.sketches.as_ref()
    }

    #[inline]
    pub fn metric(&self) -> Metric {
        self.metric
    }

    pub fn dimension(&self) -> usize {
        self.dimension
    }

    /// A hash of the elements of a stored vector.
    pub fn fingerprint(row: &[u8]) -> u64 {
        xxhash_rust::xxh3::xxh3_64(&row[UID_BYTES..])
    }

    /// Adds the elements of `row` under this uid.
    pub fn push(&mut self, uid: u64, row: &[u8]) {
        self.push_blank(uid);
        self.fill(self.cells.len() as u32 - 1, row);
    }

    /// Adds a vector of zeros.
    pub fn push_blank(&mut self, uid: u64) {
        let mut row = vec![0; self.cells.width()];
        row[..UID_BYTES].copy_from_slice(&uid.to_le_bytes());
        if let Some(sketches) = &mut self.sketches {
            sketches.push(row[..sketches.width()].to_vec());
            sketches::set_node(sketches.row_mut(self.cells.len() as u32), self.cells.len() as u32);
        }
        self.cells.push(row);
    }

    /// Gives a node the elements of `row`. It keeps its uid.
    pub fn fill(&mut self, node: u32, row: &[u8]) {
        self.cells.row_mut(node)[UID_BYTES..].copy_from_slice(&row[UID_BYTES..]);
        let sketch = self
            .sketches
            .is_some()
            .then(|| sketches::sketch(self.uid(self.vector(node)), node, &self.numbers(node)));
        if let Some((sketches, sketch)) = self.sketches.as_mut().zip(sketch) {
            sketches.row_mut(node).copy_from_slice(&sketch);
        }
    }

    pub fn swap_remove(&mut self, node: u32) {
        self.cells.swap_remove(node);
        if let Some(sketches) = &mut self.sketches {
            sketches.swap_remove(node);
            if (node as usize) < sketches.len() {
                sketches::set_node(sketches.row_mut(node), node);
            }
        }
    }

    pub fn free_part(&mut self) -> bool {
        self.cells.pop_chunk() || self.sketches.as_mut().is_some_and(Chunked::pop_chunk)
    }

    /// The stored form of a vector.
    pub fn encode(&self, vector: &[f64], uid: u64) -> Vec<u8> {
        let length = match self.metric {
            Metric::Cosine => vector.iter().map(|element| element * element).sum::<f64>().sqrt(),
            _ => 1.0,
        };
        let length = if length > 0.0 { length } else { 1.0 };
        let mut row = Vec::with_capacity(self.cells.width());
        row.extend(uid.to_le_bytes());
        for element in vector {
            match self.is_double {
                true => row.extend((element / length).to_le_bytes()),
                false => row.extend(((element / length) as f32).to_le_bytes()),
            }
        }
        row
    }

    /// The elements of a stored vector.
    pub fn numbers(&self, node: u32) -> Vec<f64> {
        let elements = &self.cells.row(node)[UID_BYTES..];
        match self.is_double {
            true => doubles(elements).collect(),
            false => elements
                .as_chunks::<4>()
                .0
                .iter()
                .map(|bytes| f64::from(f32::from_le_bytes(*bytes)))
                .collect(),
        }
    }

    /// The distance as a client gets it.
    pub fn exact_distance(&self, vector: &[u8], candidate: &Candidate) -> f64 {
        match self.is_double {
            true => self.distance_of_doubles(vector, self.cells.row(candidate.node)),
            false => f64::from(candidate.distance),
        }
    }

    fn distance_of_doubles(&self, one: &[u8], other: &[u8]) -> f64 {
        let pairs = doubles(&one[UID_BYTES..]).zip(doubles(&other[UID_BYTES..]));
        match self.metric {
            Metric::L2 => pairs.map(|(a, b)| (a - b) * (a - b)).sum(),
            Metric::InnerProduct | Metric::Cosine => 1.0 - pairs.map(|(a, b)| a * b).sum::<f64>(),
        }
    }
}

fn doubles(elements: &[u8]) -> impl Iterator<Item = f64> + '_ {
    elements.as_chunks::<8>().0.iter().map(|bytes| f64::from_le_bytes(*bytes))
}

impl Vectors for Rows {
    #[inline]
    fn vector(&self, node: u32) -> &[u8] {
        self.cells.row(node)
    }

    #[inline]
    fn distance(&self, one: &[u8], other: &[u8]) -> f32 {
        if self.is_double {
            return self.distance_of_doubles(one, other) as f32;
        }
        let (one, other) = (&one[UID_BYTES..], &other[UID_BYTES..]);
        match self.metric {
            Metric::L2 => squared_distance(one, other),
            Metric::InnerProduct | Metric::Cosine => 1.0 - float_product(one, other),
        }
    }

    #[inline]
    fn uid(&self, vector: &[u8]) -> u64 {
        vector.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
    }
}

/// Rows whose comparisons count as the work of a query.
pub struct MeteredRows<'r>(pub &'r Rows, pub &'r Meter<'r>);

impl Vectors for MeteredRows<'_> {
    #[inline]
    fn vector(&self, node: u32) -> &[u8] {
        self.0.vector(node)
    }

    #[inline]
    fn distance(&self, one: &[u8], other: &[u8]) -> f32 {
        self.1.spend(2 + one.len() / 128);
        self.0.distance(one, other)
    }

    #[inline]
    fn uid(&self, vector: &[u8]) -> u64 {
        self.0.uid(vector)
    }
}
