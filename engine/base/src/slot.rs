//! Hash slots: the 16384 parts into which a cluster divides its keys. The slot of a key is the CRC16-XMODEM
//! of the key, or of its hash tag if it has one that is not empty.

use std::fmt;

pub const SLOT_COUNT: usize = 16_384;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct Slot(u16);

impl Slot {
    pub fn checked(number: u64) -> Option<Slot> {
        (number < SLOT_COUNT as u64).then_some(Slot(number as u16))
    }

    /// The slot with this index; there must be one.
    pub fn at(index: usize) -> Slot {
        assert!(index < SLOT_COUNT, "there are {SLOT_COUNT} slots");
        Slot(index as u16)
    }

    pub fn number(self) -> u16 {
        self.0
    }

    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

pub fn slot_of(key: &[u8]) -> Slot {
    Slot(crc16::State::<crc16::XMODEM>::calculate(hash_tag(key)) & (SLOT_COUNT as u16 - 1))
}

/// The slot of all keys of a whole database: that of its number as a key.
pub fn slot_of_database(db: usize) -> Slot {
    slot_of(db.to_string().as_bytes())
}

/// The part of `key` that is hashed: the text between the first `{` and the next `}`, unless it is empty or missing.
fn hash_tag(key: &[u8]) -> &[u8] {
    let Some(open) = key.iter().position(|&b| b == b'{') else { return key };
    let inner = &key[open + 1..];
    match inner.iter().position(|&b| b == b'}') {
        None | Some(0) => key,
        Some(close) => &inner[..close],
    }
}
