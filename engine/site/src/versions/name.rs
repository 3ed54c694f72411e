//! The name of a key or an element in the table of versions. A short name needs no allocation.

use std::cmp::Ordering;
use std::ops::Deref;

/// The longest name that is stored inline. With its length and the tag of the enum, it takes 32 bytes.
const INLINE_BYTES_MAX: usize = 30;

/// A byte string that is ordered like a slice. Equal strings always have the same variant.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Name {
    /// The length of the name, and its bytes padded with zeros.
    Short(u8, [u8; INLINE_BYTES_MAX]),
    Long(Box<[u8]>),
}

impl From<&[u8]> for Name {
    #[inline]
    fn from(name: &[u8]) -> Name {
        let mut bytes = [0; INLINE_BYTES_MAX];
        let Some(used) = bytes.get_mut(..name.len()) else { return Name::Long(name.into()) };
        used.copy_from_slice(name);
        Name::Short(name.len() as u8, bytes)
    }
}

impl Deref for Name {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Name::Short(len, bytes) => &bytes[..usize::from(*len)],
            Name::Long(bytes) => bytes,
        }
    }
}

impl Ord for Name {
    fn cmp(&self, other: &Name) -> Ordering {
        self[..].cmp(&other[..])
    }
}

impl PartialOrd for Name {
    fn partial_cmp(&self, other: &Name) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
