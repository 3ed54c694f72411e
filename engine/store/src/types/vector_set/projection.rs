//! Vectors with fewer dimensions than clients give: a projection that keeps angles approximately.
//!
//! Component `i` of the result is the sum of all given components `j`, each with a sign: minus if `i & j` has
//! an odd number of set bits. So the rows are those of a Hadamard matrix, which need not be stored, and a fast
//! transform multiplies with it.

use std::sync::Arc;

/// A larger matrix would not fit into a dump.
const CELLS_MAX: usize = 1 << 24;
const DIM_MAX: usize = 1 << 16;

#[derive(Clone, PartialEq, Debug)]
pub struct Projection {
    pub input_dim: usize,
    /// Another matrix, from a file: its rows, one after the other.
    matrix: Option<Arc<[f32]>>,
}

impl Projection {
    /// `None` if the dimensions are too large.
    pub fn new(input_dim: usize, dim: usize) -> Option<Projection> {
        let fits = dim <= DIM_MAX && input_dim.checked_mul(dim).is_some_and(|cells| cells <= CELLS_MAX);
        (fits && input_dim > 0 && dim > 0).then_some(Projection { input_dim, matrix: None })
    }

    /// The projection with this matrix of `f32` in little-endian bytes.
    pub fn with_matrix(input_dim: usize, dim: usize, bytes: &[u8]) -> Option<Projection> {
        let projection = Projection::new(input_dim, dim)?;
        let (cells, rest) = bytes.as_chunks::<4>();
        if cells.len() != input_dim * dim || !rest.is_empty() {
            return None;
        }
        let cells: Vec<f32> = cells.iter().map(|cell| f32::from_le_bytes(*cell)).collect();
        let is_usual = (0..dim).all(|row| {
            let given = &cells[row * input_dim..(row + 1) * input_dim];
            projection.row(row).zip(given).all(|(usual, given)| usual == *given)
        });
        Some(Projection { matrix: (!is_usual).then(|| cells.into()), ..projection })
    }

    /// A row of the matrix.
    pub(super) fn row(&self, row: usize) -> impl Iterator<Item = f32> {
        let scale = self.scale();
        (0..self.input_dim).map(move |column| match &self.matrix {
            Some(cells) => cells[row * self.input_dim + column],
            None if (row & column).count_ones().is_multiple_of(2) => scale,
            None => -scale,
        })
    }

    /// The first `dim` components of the projected vector.
    pub fn apply(&self, components: &[f32], dim: usize) -> Vec<f32> {
        assert_eq!(components.len(), self.input_dim, "the caller checked the dimension");
        if self.matrix.is_some() {
            let product = |row| self.row(row).zip(components).fold(0.0, |sum, (cell, x)| sum + cell * x);
            return (0..dim).map(product).collect();
        }
        let mut sums = components.to_vec();
        sums.resize(self.input_dim.max(dim).next_power_of_two(), 0.0);
        let mut half = 1;
        while half < sums.len() {
            for block in sums.chunks_exact_mut(2 * half) {
                let (lower, upper) = block.split_at_mut(half);
                for (a, b) in lower.iter_mut().zip(upper) {
                    (*a, *b) = (*a + *b, *a - *b);
                }
            }
            half *= 2;
        }
        sums.truncate(dim);
        sums.iter_mut().for_each(|sum| *sum *= self.scale());
        sums
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.matrix.as_ref().map_or(0, crate::allocation::Buffer::buffer_bytes)
    }

    fn scale(&self) -> f32 {
        1.0 / (self.input_dim as f32).sqrt()
    }
}
