//! How often a word is in which fields of a document. Few combinations occur, so lists of documents have only their
//! numbers.

use std::collections::BTreeMap;

use squall_store::allocation::{allocation_bytes, btree_bytes};

/// A field's number among those with text, and how often the word is there.
pub type FieldCount = (u8, u32);

#[derive(Clone, Debug)]
pub struct Pattern {
    pub counts: Box<[FieldCount]>,
    /// The fields, one bit each.
    pub fields: u128,
    /// How often the word is in the document, times the weights of the fields.
    pub frequency: f32,
}

#[derive(Clone, Default, Debug)]
pub struct Patterns {
    all: Vec<Pattern>,
    by_counts: BTreeMap<Box<[FieldCount]>, u32>,
    /// For each field the code of a word that is there once and nowhere else, as most words are.
    of_single: Vec<Option<u32>>,
    count_bytes: usize,
}

impl Patterns {
    #[inline]
    pub fn get(&self, code: u32) -> &Pattern {
        &self.all[code as usize]
    }

    pub fn heap_bytes(&self) -> usize {
        allocation_bytes(self.all.len().next_power_of_two() * size_of::<Pattern>())
            + btree_bytes::<Box<[FieldCount]>, u32>(self.all.len())
            + self.count_bytes
    }

    pub fn code(&self, counts: &[FieldCount]) -> Option<u32> {
        match counts {
            [(field, 1)] => *self.of_single.get(usize::from(*field))?,
            _ => self.by_counts.get(counts).copied(),
        }
    }

    /// Gives a code to counts that have none. The first ones get the lowest codes, which need the fewest bits.
    pub fn add(&mut self, counts: &[FieldCount], weight: impl Fn(u8) -> f64) -> u32 {
        let code = self.all.len() as u32;
        let frequency = counts.iter().map(|(field, count)| weight(*field) * f64::from(*count)).sum::<f64>();
        let fields = counts.iter().fold(0, |fields, (field, _)| fields | 1 << field);
        self.all.push(Pattern { counts: counts.into(), fields, frequency: frequency as f32 });
        self.by_counts.insert(counts.into(), code);
        self.count_bytes += 2 * allocation_bytes(size_of_val(counts));
        if let [(field, 1)] = *counts {
            self.of_single.resize(self.of_single.len().max(usize::from(field) + 1), None);
            self.of_single[usize::from(field)] = Some(code);
        }
        code
    }
}
