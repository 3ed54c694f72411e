//! A run of consecutive small children of a large array or object, with what finds a child without passing all before it.

use std::ops::Range;

use super::branch::{Replacement, TextLen};
use super::packed::{self, PACKED_MAX};
use super::value::JsonValue;
use crate::allocation::{Buffer, arc_bytes};
use crate::defrag::Defrag;

/// Two marks are at least so many children apart, and less than twice as many.
const MARK_DISTANCE: usize = 16;

#[derive(Clone, Default)]
pub(super) struct Run {
    bytes: Vec<u8>,
    len: usize,
    /// In an object, a part of each key's hash, in the order of the members.
    keys: Vec<u16>,
    /// Where some of the children begin, in order. The first child needs no mark.
    marks: Vec<Mark>,
    pub text_len: TextLen,
}

/// The number of a child, and its first byte. Both fit, since a run has at most [`PACKED_MAX`] bytes.
#[derive(Clone, Copy, Default)]
struct Mark {
    number: u16,
    at: u16,
}

impl Run {
    pub fn new(bytes: Vec<u8>, is_object: bool) -> Run {
        let len = packed::children_len(&bytes, is_object);
        let keys = if is_object { key_hashes(&bytes, len) } else { Vec::new() };
        let marks = marks_between(&bytes, Mark::default(), len, is_object);
        Run { bytes, len, keys, marks, text_len: TextLen::default() }
    }

    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// How many children it has.
    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn heap_bytes(&self) -> usize {
        arc_bytes(size_of::<Run>())
            + self.bytes.buffer_bytes()
            + self.keys.buffer_bytes()
            + self.marks.buffer_bytes()
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.vec(&mut self.bytes);
        defrag.vec(&mut self.keys);
        defrag.vec(&mut self.marks);
    }

    /// Where the child with this number begins, together with its key. The end, if there are fewer.
    pub fn child_start(&self, number: usize, is_object: bool) -> usize {
        let mark = self.mark_before(self.marks_until(number));
        let at = usize::from(mark.at);
        at + packed::child_start(&self.bytes[at..], number - usize::from(mark.number), is_object)
    }

    /// The member of an object with this key, and its number. `hash` is the key's [`key_hash`].
    pub fn member(&self, key: &[u8], hash: u64) -> Option<(usize, JsonValue<'_>)> {
        const BLOCK: usize = 64;
        let hash = hash as u16;
        let find_from = |first: usize, hashes: &[u16]| {
            (first..).zip(hashes).filter(|(_, own)| **own == hash).find_map(|(number, _)| {
                let (found, value) = packed::string(&self.bytes[self.child_start(number, true)..]);
                (found == key).then(|| (number, JsonValue::packed(value)))
            })
        };
        let (blocks, rest) = self.keys.as_chunks::<BLOCK>();
        // A block is tested without an early end, so that wide instructions compare it.
        let has_hash = |block: &[u16; BLOCK]| block.iter().fold(false, |has, own| has | (*own == hash));
        let mut likely = blocks.iter().enumerate().filter(|(_, block)| has_hash(block));
        let found = likely.find_map(|(index, block)| find_from(index * BLOCK, block));
        found.or_else(|| find_from(blocks.len() * BLOCK, rest))
    }

    /// Replaces children from this number on. Returns false, and changes nothing, if the run would be too large.
    pub fn splice(&mut self, number: usize, children: &Replacement<'_>, is_object: bool) -> bool {
        let replaced = number..number + children.replaced.len();
        let child = self.child_start(number, is_object);
        let end = child + packed::child_start(&self.bytes[child..], replaced.len(), is_object);
        let start = if children.is_value {
            child + packed::value_start(&self.bytes[child..], 0, is_object)
        } else {
            child
        };
        let bytes_before = self.bytes.len();
        if bytes_before - (end - start) + children.run.len() > PACKED_MAX {
            return false;
        }
        packed::replace(&mut self.bytes, start..end, children.run);
        if is_object && !children.is_value {
            packed::replace(&mut self.keys, replaced.clone(), &key_hashes(children.run, children.len));
        }
        self.note_change(replaced, children.len, bytes_before, is_object);
        true
    }

    /// The same for the children of a container within the child with this number. `location` leads from the child to it.
    pub fn splice_within(
        &mut self,
        number: usize,
        location: &[u32],
        children: &Replacement<'_>,
        is_object: bool,
    ) -> bool {
        let (child, bytes_before) = (self.child_start(number, is_object), self.bytes.len());
        let at = child + packed::value_start(&self.bytes[child..], 0, is_object);
        let is_done = packed::splice(&mut self.bytes, at, location, children);
        self.note_change(number..number + 1, 1, bytes_before, is_object);
        is_done
    }

    /// Brings all but the bytes and the keys up to date, after `added` children have taken the place of others.
    fn note_change(&mut self, replaced: Range<usize>, added: usize, bytes_before: usize, is_object: bool) {
        self.text_len.forget();
        self.len = self.len - replaced.len() + added;
        let more_children = added.wrapping_sub(replaced.len()) as u16;
        let more_bytes = self.bytes.len().wrapping_sub(bytes_before) as u16;
        let kept = self.marks_until(replaced.start);
        // The marks among the old children are set anew, and so are those that could come too close to an earlier one.
        let is_one_for_one = added == 1 && replaced.len() == 1;
        let moved = if is_one_for_one { kept } else { self.marks_until(replaced.end + MARK_DISTANCE - 1) };
        for mark in &mut self.marks[moved..] {
            *mark = Mark {
                number: mark.number.wrapping_add(more_children),
                at: mark.at.wrapping_add(more_bytes),
            };
        }
        if !is_one_for_one {
            let end = self.marks.get(moved).map_or(self.len, |mark| mark.number.into());
            let marks = marks_between(&self.bytes, self.mark_before(kept), end, is_object);
            packed::replace(&mut self.marks, kept..moved, &marks);
        }
    }

    /// How many marks the children up to this one have.
    fn marks_until(&self, number: usize) -> usize {
        self.marks.partition_point(|mark| usize::from(mark.number) <= number)
    }

    /// The mark that precedes the one at this index, or else the start of the run.
    fn mark_before(&self, index: usize) -> Mark {
        self.marks[..index].last().copied().unwrap_or_default()
    }
}

/// Marks for the children behind `first` and before the one with the number `end`.
fn marks_between(bytes: &[u8], first: Mark, end: usize, is_object: bool) -> Vec<Mark> {
    let gaps = (end - usize::from(first.number)) / MARK_DISTANCE;
    let mut mark = first;
    let next = |_| {
        mark.at += packed::child_start(&bytes[mark.at.into()..], MARK_DISTANCE, is_object) as u16;
        mark.number += MARK_DISTANCE as u16;
        mark
    };
    (1..gaps).map(next).collect()
}

/// A part of the hash of each key in the run of an object's members.
fn key_hashes(mut members: &[u8], len: usize) -> Vec<u16> {
    let next = |_| {
        let (key, value) = packed::string(members);
        members = &value[packed::size(value)..];
        key_hash(key) as u16
    };
    (0..len).map(next).collect()
}

/// A hash that tells most keys apart. Nothing depends on its being hard to foresee.
#[inline]
pub(super) fn key_hash(key: &[u8]) -> u64 {
    let mix = |hash: u64, word: u64| {
        let mixed = (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed ^ mixed >> 32
    };
    let (words, rest) = key.as_chunks::<8>();
    let hash = words.iter().fold(key.len() as u64, |hash, word| mix(hash, u64::from_le_bytes(*word)));
    let last = rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    mix(hash, last)
}
