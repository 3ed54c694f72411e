//! Vectors with one byte an element (scalar quantisation), by which a graph is built.
//!
//! Building waits for memory most of the time, and a sketch has a quarter of the bytes. Two vectors that are too close for their
//! sketches to tell their distance are compared exactly. Queries never use sketches.

use squall_store::hnsw::{Vectors, integer_product};

use super::rows::Rows;
use crate::schema::Metric;

/// The uid, and then four bytes each: the node, the value of one step of a code, the square of the rounding error, and the sum
/// of the codes' squares. The codes follow.
pub const HEAD_BYTES: usize = 24;
const NODE: usize = 8;
const STEP: usize = 12;
const ERROR: usize = 16;
const SQUARES: usize = 20;

/// Shorter vectors are about as fast as their sketches.
pub const DIMENSION_MIN: usize = 64;

/// Rounding errors point in random directions, so a squared distance `d` is off by about `2 * sqrt(d * errors / dimension)`. This
/// bound on `d * dimension / errors` keeps that below one per cent.
const PRECISION: f64 = 40_000.0;
/// The errors of vectors that are closer than so many errors are not independent.
const SEPARATION_MIN: f64 = 16.0;

pub fn sketch(uid: u64, node: u32, elements: &[f64]) -> Vec<u8> {
    let largest = elements.iter().fold(0.0, |largest: f64, element| largest.max(element.abs()));
    let step = (largest / 127.0) as f32;
    let steps_per_unit = if step > 0.0 { 1.0 / f64::from(step) } else { 0.0 };
    let mut row = vec![0; HEAD_BYTES + elements.len()];
    let (head, codes) = row.split_at_mut(HEAD_BYTES);
    let mut error = 0.0;
    for (code, element) in codes.iter_mut().zip(elements) {
        let rounded = (element * steps_per_unit + 0.5_f64.copysign(*element)) as i8;
        let rest = element - f64::from(rounded) * f64::from(step);
        error += rest * rest;
        *code = rounded as u8;
    }
    head[..NODE].copy_from_slice(&uid.to_le_bytes());
    let fields = [node, step.to_bits(), (error as f32).to_bits(), integer_product(codes, codes) as u32];
    head[NODE..].copy_from_slice(fields.map(u32::to_le_bytes).as_flattened());
    row
}

pub fn set_node(sketch: &mut [u8], node: u32) {
    sketch[NODE..STEP].copy_from_slice(&node.to_le_bytes());
}

#[inline]
fn field(head: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(head[at..at + 4].try_into().expect("a field has four bytes"))
}

/// Rows that are compared by their sketches.
pub struct Sketched<'r> {
    rows: &'r Rows,
    sketches: &'r squall_store::hnsw::Chunked<u8>,
    separation: f64,
}

impl<'r> Sketched<'r> {
    /// `None` if the rows have no sketches.
    pub fn of(rows: &'r Rows) -> Option<Sketched<'r>> {
        let separation = SEPARATION_MIN.max(PRECISION / rows.dimension() as f64);
        Some(Sketched { rows, sketches: rows.sketches()?, separation })
    }
}

impl Vectors for Sketched<'_> {
    #[inline]
    fn vector(&self, node: u32) -> &[u8] {
        self.sketches.row(node)
    }

    #[inline]
    fn distance(&self, one: &[u8], other: &[u8]) -> f32 {
        let ((one, codes), (other, other_codes)) = (one.split_at(HEAD_BYTES), other.split_at(HEAD_BYTES));
        let float = |head, at| f64::from(f32::from_bits(field(head, at)));
        let square = |head| float(head, STEP) * float(head, STEP) * f64::from(field(head, SQUARES));
        let product = float(one, STEP) * float(other, STEP) * integer_product(codes, other_codes) as f64;
        let (apart, errors) =
            (square(one) + square(other) - 2.0 * product, float(one, ERROR) + float(other, ERROR));
        // False, too, if an element is not finite.
        let is_precise = apart > self.separation * errors && product != 0.0;
        match self.rows.metric() {
            _ if !is_precise => self.rows.distance_between(field(one, NODE), field(other, NODE)),
            Metric::L2 => (apart - errors) as f32,
            Metric::Cosine => ((apart - errors) / 2.0) as f32,
            Metric::InnerProduct => (1.0 - product) as f32,
        }
    }

    #[inline]
    fn uid(&self, vector: &[u8]) -> u64 {
        self.rows.uid(vector)
    }
}
