//! What a string that a Memcached client has stored keeps beside its value, and its forms in an entry, in RDB files and
//! in the replication stream.

/// The metadata of a Memcached item. An entry loses it with any other change of its value.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct ItemMetadata {
    /// A server's numbers are below 2^63. Zero if the item has no number of its own, because it came here from another key.
    pub cas: u64,
    /// A client has chosen the number, which may then be any.
    pub is_cas_chosen: bool,
    /// Opaque to the server. Clients note in them how they have serialised the value.
    pub flags: u32,
    /// The item was invalidated, and is served until a client has stored a new value.
    pub is_stale: bool,
    /// A client has won the right to store the new value.
    pub is_claimed: bool,
}

const STALE: u8 = 1;
const CLAIMED: u8 = 2;
/// The item was read at this server. Only entries have this bit.
pub(super) const FETCHED: u8 = 4;
const CAS_CHOSEN: u8 = 8;

/// The length in an entry: the state and the CAS number, and then the flags unless they are zero.
pub(super) const SHORT_BYTES: usize = 9;
pub(super) const LONG_BYTES: usize = 13;

impl ItemMetadata {
    /// What follows the value to another key: the flags, if there are any.
    pub fn of_copy(self) -> Option<ItemMetadata> {
        (self.flags != 0).then(|| ItemMetadata { flags: self.flags, ..ItemMetadata::default() })
    }

    /// The command that gives the metadata to a replica, after the one that has stored the value. It is a read, so that
    /// Redis and Valkey execute it without an effect.
    pub fn with_command<R>(self, key: &[u8], send: impl FnOnce(&[&[u8]]) -> R) -> R {
        let (mut cas, mut rest) = (itoa::Buffer::new(), itoa::Buffer::new());
        let rest = rest.format(u64::from(self.state()) << 32 | u64::from(self.flags));
        send(&[b"SUBSTR", key, cas.format(self.cas as i64).as_bytes(), rest.as_bytes()])
    }

    /// From the two numbers of [`ItemMetadata::with_command`].
    pub fn of_command(cas: i64, rest: i64) -> Option<ItemMetadata> {
        Some(ItemMetadata::of_parts(u8::try_from(rest >> 32).ok()?, cas as u64, rest as u32))
    }

    #[inline]
    pub(crate) fn encoded_len(self) -> usize {
        if self.flags == 0 { SHORT_BYTES } else { LONG_BYTES }
    }

    /// Only the first [`ItemMetadata::encoded_len`] bytes are needed.
    #[inline]
    pub(crate) fn encode(self) -> [u8; LONG_BYTES] {
        let mut bytes = [self.state(); LONG_BYTES];
        bytes[1..SHORT_BYTES].copy_from_slice(&self.cas.to_le_bytes());
        bytes[SHORT_BYTES..].copy_from_slice(&self.flags.to_le_bytes());
        bytes
    }

    #[inline]
    pub(crate) fn decode(bytes: &[u8]) -> Option<ItemMetadata> {
        let (state, rest) = bytes.split_first()?;
        let (cas, flags) = rest.split_first_chunk()?;
        let flags = flags.first_chunk().map_or(0, |flags| u32::from_le_bytes(*flags));
        Some(ItemMetadata::of_parts(*state, u64::from_le_bytes(*cas), flags))
    }

    #[inline]
    fn of_parts(state: u8, cas: u64, flags: u32) -> ItemMetadata {
        let is_cas_chosen = state & CAS_CHOSEN != 0;
        let cas = if is_cas_chosen { cas } else { cas & i64::MAX as u64 };
        ItemMetadata {
            cas,
            is_cas_chosen,
            flags,
            is_stale: state & STALE != 0,
            is_claimed: state & CLAIMED != 0,
        }
    }

    #[inline]
    fn state(self) -> u8 {
        (u8::from(self.is_stale) * STALE)
            | (u8::from(self.is_claimed) * CLAIMED)
            | (u8::from(self.is_cas_chosen) * CAS_CHOSEN)
    }
}
