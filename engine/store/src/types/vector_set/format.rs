//! How vectors are stored, and how near two stored vectors are.
//!
//! ```text
//! row   := uid:u64 LE range:f32 LE codes
//! codes := f32 LE *          without quantisation
//!        | i8 *              of 8 bits: 127 stands for the range, the largest amount of a component
//!        | u64 LE *          binary: a bit for each component, set if it is positive
//! ```
//! Stored vectors have the length one, so that their product is the cosine of the angle between them. The
//! original length is kept beside them.

use crate::hnsw::{Chunked, Vectors, differing_bits, float_product, integer_product};

const UID_BYTES: usize = 8;
const HEAD_BYTES: usize = UID_BYTES + 4;
/// The code of the largest amount.
const CODE_MAX: f32 = 127.0;

/// The precision of stored vectors.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Quantization {
    None,
    #[default]
    Int8,
    Binary,
}

/// A vector as clients give it, divided by its length.
#[derive(Clone, Debug)]
pub struct UnitVector {
    components: Vec<f32>,
    pub(super) length: f32,
}

/// The vectors of one set, by the numbers of their elements.
#[derive(Clone)]
pub(super) struct Rows {
    pub format: Format,
    pub cells: Chunked<u8>,
}

/// The layout of the rows of one vector set.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct Format {
    pub dim: usize,
    pub quantization: Quantization,
}

impl Vectors for Rows {
    #[inline]
    fn vector(&self, number: u32) -> &[u8] {
        self.cells.row(number)
    }

    #[inline]
    fn distance(&self, one: &[u8], other: &[u8]) -> f32 {
        self.format.distance(one, other)
    }

    /// A filter parses the attributes of an element, which takes about as long as comparing this many bytes.
    fn is_distance_cheaper_than_filter(&self, vector: &[u8]) -> bool {
        const FILTER_BYTES: usize = 1024;
        vector.len() <= FILTER_BYTES
    }

    #[inline]
    fn uid(&self, row: &[u8]) -> u64 {
        uid(row)
    }
}

impl Quantization {
    /// The name in VINFO and VEMB.
    pub fn name(self) -> &'static str {
        match self {
            Quantization::None => "f32",
            Quantization::Int8 => "int8",
            Quantization::Binary => "bin",
        }
    }
}

impl UnitVector {
    /// `None` if a component or the length is not finite.
    pub fn of(mut components: Vec<f32>) -> Option<UnitVector> {
        let bytes = bytes_of(&components);
        let mut length = float_product(&bytes, &bytes).sqrt();
        if !length.is_normal() {
            // The squares may be too small or too large for this precision.
            let squares = components.iter().map(|component| f64::from(*component).powi(2));
            length = squares.sum::<f64>().sqrt() as f32;
        }
        if !length.is_finite() {
            return None;
        }
        if length > 0.0 {
            components.iter_mut().for_each(|component| *component /= length);
        }
        Some(UnitVector { components, length })
    }

    pub fn dim(&self) -> usize {
        self.components.len()
    }
}

impl Format {
    pub fn code_bytes(self) -> usize {
        match self.quantization {
            Quantization::None => 4 * self.dim,
            Quantization::Int8 => self.dim,
            Quantization::Binary => 8 * self.dim.div_ceil(64),
        }
    }

    pub fn row_bytes(self) -> usize {
        HEAD_BYTES + self.code_bytes()
    }

    pub fn encode(self, uid: u64, vector: &UnitVector) -> Vec<u8> {
        let components = &vector.components;
        assert_eq!(components.len(), self.dim, "the caller checked the dimension");
        let range = components.iter().fold(0.0f32, |range, component| range.max(component.abs()));
        match self.quantization {
            Quantization::None => self.row(uid, range, &bytes_of(components)),
            Quantization::Int8 => {
                let scale = if range > 0.0 { CODE_MAX / range } else { 0.0 };
                let round = |scaled: f32| (scaled + 0.5f32.copysign(scaled)) as i8 as u8;
                let codes: Vec<u8> = components.iter().map(|component| round(component * scale)).collect();
                self.row(uid, range, &codes)
            }
            Quantization::Binary => {
                let word = |components: &[f32]| {
                    let bits = components.iter().enumerate().filter(|(_, component)| **component > 0.0);
                    bits.fold(0u64, |word, (bit, _)| word | 1 << bit)
                };
                let codes: Vec<u8> =
                    components.chunks(64).flat_map(|chunk| word(chunk).to_le_bytes()).collect();
                self.row(uid, range, &codes)
            }
        }
    }

    /// A row of these codes. The parts of a file that are not finite become zero.
    pub fn row(self, uid: u64, range: f32, codes: &[u8]) -> Vec<u8> {
        let mut row = Vec::with_capacity(self.row_bytes());
        row.extend_from_slice(&uid.to_le_bytes());
        row.extend_from_slice(&finite(range).to_le_bytes());
        match self.quantization {
            Quantization::None => {
                let components = codes.as_chunks::<4>().0.iter().map(|bytes| f32::from_le_bytes(*bytes));
                components.for_each(|component| row.extend_from_slice(&finite(component).to_le_bytes()));
            }
            Quantization::Int8 | Quantization::Binary => row.extend_from_slice(codes),
        }
        assert_eq!(row.len(), self.row_bytes(), "the codes fit the format");
        row
    }

    /// From zero for equal directions to two for opposite ones.
    #[inline]
    pub fn distance(self, one: &[u8], other: &[u8]) -> f32 {
        let (codes, other_codes) = (codes(one), codes(other));
        match self.quantization {
            Quantization::None => 1.0 - float_product(codes, other_codes),
            Quantization::Int8 => {
                let scale = (range(one) / CODE_MAX) * (range(other) / CODE_MAX);
                (1.0 - integer_product(codes, other_codes) as f32 * scale).clamp(0.0, 2.0)
            }
            Quantization::Binary => differing_bits(codes, other_codes) as f32 * 2.0 / self.dim as f32,
        }
    }

    /// The vector of a row with its original length, as far as the codes tell it.
    pub fn decode(self, row: &[u8], length: f32) -> Vec<f32> {
        let codes = codes(row);
        match self.quantization {
            Quantization::None => {
                codes.as_chunks::<4>().0.iter().map(|bytes| f32::from_le_bytes(*bytes) * length).collect()
            }
            Quantization::Int8 => {
                let range = range(row);
                codes.iter().map(|code| f32::from(*code as i8) * range / CODE_MAX * length).collect()
            }
            Quantization::Binary => {
                let is_set = |bit: usize| codes[bit / 8] >> (bit % 8) & 1 == 1;
                (0..self.dim).map(|bit| if is_set(bit) { 1.0 } else { -1.0 }).collect()
            }
        }
    }
}

/// The number that orders elements by their age.
#[inline]
pub(super) fn uid(row: &[u8]) -> u64 {
    u64::from_le_bytes(*row.first_chunk().expect("a row begins with its uid"))
}

#[inline]
pub(super) fn range(row: &[u8]) -> f32 {
    f32::from_le_bytes(*row[UID_BYTES..].first_chunk().expect("the range follows the uid"))
}

#[inline]
pub(super) fn codes(row: &[u8]) -> &[u8] {
    &row[HEAD_BYTES..]
}

/// The number itself; zero if it is not finite.
pub(super) fn finite(number: f32) -> f32 {
    if number.is_finite() { number } else { 0.0 }
}

fn bytes_of(components: &[f32]) -> Vec<u8> {
    components.iter().flat_map(|component| component.to_le_bytes()).collect()
}
