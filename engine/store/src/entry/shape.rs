//! Where the parts of an entry's block lie. `block.rs` draws the layout.

use std::alloc::Layout;

use super::packed::PackedKind;
use crate::allocation::allocation_bytes;

pub(super) const BLOCK_ALIGN: usize = 8;
pub(super) const HEADER_BYTES: usize = 8;
pub(super) const EXPIRY_BYTES: usize = 8;
/// In the header, this key length says that the real one follows.
pub(super) const LONG_KEY: u8 = u8::MAX;
const LONG_KEY_LEN_BYTES: usize = 4;
const BLOCK_BYTES_MIN: usize = 16;

/// What the value area of a block contains.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ValueForm {
    /// A string that is an integer, in four or eight bytes.
    Int,
    /// The bytes of a string.
    Bytes,
    /// A [`Value`](super::Value), which may own other allocations.
    Object,
    /// The listpack that is all of a small hash.
    SmallHash,
    Packed(PackedKind),
}

/// All that decides the layout of a block.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub form: ValueForm,
    pub has_expiry: bool,
    pub key_len: usize,
    pub value_len: usize,
    /// The length of the metadata of an item; zero for all other entries.
    pub item_len: usize,
}

impl ValueForm {
    /// The bits of a header that hold the form.
    pub const BITS: u8 = 0x07;

    #[inline]
    pub fn of_bits(bits: u8) -> ValueForm {
        match bits & Self::BITS {
            0 => ValueForm::Int,
            1 => ValueForm::Bytes,
            2 => ValueForm::Object,
            3 => ValueForm::SmallHash,
            4 => ValueForm::Packed(PackedKind::List),
            5 => ValueForm::Packed(PackedKind::Set),
            6 => ValueForm::Packed(PackedKind::IntSet),
            _ => ValueForm::Packed(PackedKind::ZSet),
        }
    }

    #[inline]
    pub fn bits(self) -> u8 {
        match self {
            ValueForm::Int => 0,
            ValueForm::Bytes => 1,
            ValueForm::Object => 2,
            ValueForm::SmallHash => 3,
            ValueForm::Packed(kind) => 4 + kind as u8,
        }
    }
}

impl Shape {
    #[inline]
    pub fn expiry_offset(self) -> usize {
        HEADER_BYTES + if self.key_len < usize::from(LONG_KEY) { 0 } else { LONG_KEY_LEN_BYTES }
    }

    #[inline]
    pub fn key_offset(self) -> usize {
        self.expiry_offset() + if self.has_expiry { EXPIRY_BYTES } else { 0 }
    }

    #[inline]
    pub fn key_end(self) -> usize {
        self.key_offset() + self.key_len
    }

    /// After the key, and aligned if it is a `Value`.
    #[inline]
    pub fn value_offset(self) -> usize {
        match self.form {
            ValueForm::Object => self.key_end().next_multiple_of(BLOCK_ALIGN),
            _ => self.key_end(),
        }
    }

    #[inline]
    pub fn item_offset(self) -> usize {
        self.value_offset() + self.value_len
    }

    /// A whole size class, so that a value may change its length in place.
    #[inline]
    pub fn block_bytes(self) -> usize {
        allocation_bytes((self.item_offset() + self.item_len).max(BLOCK_BYTES_MIN))
    }

    #[inline]
    pub fn layout(self) -> Layout {
        Layout::from_size_align(self.block_bytes(), BLOCK_ALIGN).expect("a block has a few GiB at most")
    }
}
