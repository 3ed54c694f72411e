//! The keys as merging needs them: each has a kind, an expiry time, and elements with names.

use crate::effect::{Kind, Step};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Key<'a> {
    pub db: usize,
    pub name: &'a [u8],
}

/// What an element holds. Whole numbers are decimal text.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Content {
    pub bytes: Vec<u8>,
    /// When a field of a hash expires.
    pub expires: Option<u64>,
}

impl Content {
    pub fn of(bytes: impl Into<Vec<u8>>) -> Content {
        Content { bytes: bytes.into(), expires: None }
    }

    /// The number, if the bytes are its only spelling.
    pub fn number(&self) -> Option<i64> {
        let number: i64 = std::str::from_utf8(&self.bytes).ok()?.parse().ok()?;
        (self.bytes == b"0" || matches!(self.bytes[..], [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]))
            .then_some(number)
    }

    /// Sums wrap around, so that they commute.
    pub fn take_step(&mut self, step: Step) {
        match step {
            Step::Add(amount) => {
                if let Some(number) = self.number() {
                    self.bytes = number.wrapping_add(amount).to_string().into_bytes();
                }
            }
            Step::SetBit(bit) => {
                let byte = bit as usize / 8;
                self.bytes.resize(self.bytes.len().max(byte + 1), 0);
                self.bytes[byte] |= 0x80 >> (bit % 8);
            }
        }
    }
}

/// What clients are shown. Expired keys and fields count like all others here.
pub trait Store {
    /// Whether the key is in the store's range of slots. A batch may be older than the range.
    fn owns(&self, _key: Key<'_>) -> bool {
        true
    }

    /// The kind and the expiry time of a key that exists.
    fn head(&self, key: Key<'_>) -> Option<(Kind, Option<u64>)>;

    fn get(&self, key: Key<'_>, element: &[u8]) -> Option<Content>;

    /// The key is of this kind, or does not exist.
    fn put(&mut self, key: Key<'_>, kind: Kind, element: &[u8], content: &Content);

    /// Changes an element, if it exists, as [`Content::take_step`] does.
    fn step(&mut self, key: Key<'_>, kind: Kind, element: &[u8], step: Step);

    /// A key goes with its last element.
    fn remove(&mut self, key: Key<'_>, element: &[u8]);

    /// Replaces whatever the key holds.
    fn set_string(&mut self, key: Key<'_>, bytes: &[u8], expires: Option<u64>);

    fn set_expiry(&mut self, key: Key<'_>, expires: Option<u64>);

    fn delete(&mut self, key: Key<'_>);

    fn flush(&mut self, db: usize);

    /// The HyperLogLog that counts what all of these count. `None` if one of them is none.
    fn unite_sketches(&self, sketches: &[&[u8]]) -> Option<Vec<u8>>;
}
