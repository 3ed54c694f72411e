//! Replication ids and offsets, and the pair of ids with which replicas continue after a failover without a
//! full synchronisation (PSYNC2).

use std::fmt;

/// A replication id: forty hexadecimal digits that identify one history of writes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplId([u8; 40]);

/// A position in the replication stream: the number of bytes before it. PSYNC and INFO's `first_byte_offset`
/// use the number of the *next* byte instead, counted from one: [`ReplOffset::next_byte`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Hash)]
pub struct ReplOffset(pub u64);

/// A point in a history. Equal positions mean equal bytes before them, and therefore equal datasets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    pub id: ReplId,
    pub offset: ReplOffset,
}

/// Finds where two histories part: the last position that both contain. Each history is given as its
/// replication ids, with the offset at which each ends. An id has one writer, so two histories that share it
/// agree up to the lower of their two ends.
pub fn last_common_position(one: &[Position], other: &[Position]) -> Option<Position> {
    let common = one.iter().filter_map(|own| {
        let same = other.iter().find(|theirs| theirs.id == own.id)?;
        Some(Position { id: own.id, offset: own.offset.min(same.offset) })
    });
    common.max_by_key(|position| position.offset)
}

/// The history of a server's dataset: its current position, and its earlier replication id, if it has one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct History {
    pub id: ReplId,
    pub offset: ReplOffset,
    /// The earlier id (`master_replid2`), and the offset up to which it is valid.
    pub secondary: Option<Position>,
}

impl ReplId {
    /// Makes an id from twenty random bytes.
    pub fn from_random(bytes: [u8; 20]) -> ReplId {
        let mut digits = [0; 40];
        for (pair, byte) in digits.as_chunks_mut::<2>().0.iter_mut().zip(bytes) {
            pair[0] = HEX[usize::from(byte >> 4)];
            pair[1] = HEX[usize::from(byte & 15)];
        }
        ReplId(digits)
    }

    /// Parses forty hexadecimal digits in lower or upper case.
    pub fn parse(text: &[u8]) -> Option<ReplId> {
        let mut digits: [u8; 40] = text.try_into().ok()?;
        digits.make_ascii_lowercase();
        digits.iter().all(u8::is_ascii_hexdigit).then_some(ReplId(digits))
    }

    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("digits are ASCII")
    }
}

impl ReplOffset {
    /// The number of the first byte after this position, counted from one as in PSYNC and INFO.
    pub fn next_byte(self) -> u64 {
        self.0 + 1
    }

    /// The position before byte number `next`; `None` if there is no such byte.
    pub fn before_byte(next: i64) -> Option<ReplOffset> {
        u64::try_from(next).ok()?.checked_sub(1).map(ReplOffset)
    }

    /// The number of bytes between `earlier` and this position; zero if `earlier` is later.
    pub fn bytes_since(self, earlier: ReplOffset) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl History {
    pub fn new(id: ReplId) -> History {
        History { id, offset: ReplOffset(0), secondary: None }
    }

    pub fn position(&self) -> Position {
        Position { id: self.id, offset: self.offset }
    }

    /// Whether `wanted` is a point of this history, under its current or its earlier id.
    ///
    /// The earlier id lets the other replicas continue after a failover. It counts only up to the offset at
    /// which it ended here:
    ///
    /// 1. P writes up to offset 150 under the id `a`. S gets all of it, and R only up to 120.
    /// 2. R is promoted, and writes up to 200 under the id `b`.
    /// 3. S continues at R from `a:150`. It keeps 30 bytes that R never had, and misses R's first 30.
    pub fn contains(&self, wanted: Position) -> bool {
        let has_current_id = wanted.id == self.id && wanted.offset <= self.offset;
        let has_earlier_id =
            self.secondary.is_some_and(|earlier| wanted.id == earlier.id && wanted.offset <= earlier.offset);
        has_current_id || has_earlier_id
    }

    /// Continues the history under another id. Only the latest earlier id is kept, as in Redis.
    pub fn change_id(&mut self, id: ReplId) {
        assert_ne!(id, self.id, "the new id differs from the old one");
        self.secondary = Some(self.position());
        self.id = id;
    }
}

impl fmt::Display for ReplId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for ReplId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for ReplOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.id, self.offset)
    }
}

const HEX: &[u8; 16] = b"0123456789abcdef";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_forty_hexadecimal_digits() {
        let id = ReplId::from_random([0xa5; 20]);
        assert_eq!(id.as_str(), "a5".repeat(20));
        assert_eq!(ReplId::parse("A5".repeat(20).as_bytes()), Some(id));
        assert_eq!(ReplId::parse(b"?"), None);
        assert_eq!(ReplId::parse("z5".repeat(20).as_bytes()), None);
    }

    #[test]
    fn a_history_keeps_one_earlier_id() {
        let a = ReplId::from_random([1; 20]);
        let b = ReplId::from_random([2; 20]);
        let c = ReplId::from_random([3; 20]);
        let mut history = History { id: a, offset: ReplOffset(100), secondary: None };
        history.change_id(b);
        history.offset = ReplOffset(150);
        let at = |id, offset| Position { id, offset: ReplOffset(offset) };
        assert!(history.contains(at(a, 100)) && !history.contains(at(a, 101)));
        assert!(history.contains(at(b, 150)) && !history.contains(at(b, 151)));
        history.change_id(c);
        assert!(!history.contains(at(a, 1)), "only one earlier id is kept");
        assert!(history.contains(at(b, 150)));
    }

    #[test]
    fn histories_part_after_the_last_common_position() {
        let at = |id: u8, offset| Position { id: ReplId::from_random([id; 20]), offset: ReplOffset(offset) };
        // The old primary went on to 150 under id 1; the new one took over at 120, and is at 200 under id 2.
        let old = [at(1, 150)];
        let new = [at(2, 200), at(1, 120)];
        assert_eq!(last_common_position(&old, &new), Some(at(1, 120)));
        assert_eq!(last_common_position(&new, &old), Some(at(1, 120)));
        // It was promoted itself before it heard of the new one.
        assert_eq!(last_common_position(&[at(3, 160), at(1, 150)], &new), Some(at(1, 120)));
        assert_eq!(last_common_position(&[at(3, 160)], &new), None);
    }

    #[test]
    fn psync_counts_from_the_next_byte() {
        assert_eq!(ReplOffset(13).next_byte(), 14);
        assert_eq!(ReplOffset::before_byte(1), Some(ReplOffset(0)));
        assert_eq!(ReplOffset::before_byte(0), None);
        assert_eq!(ReplOffset::before_byte(-1), None);
    }
}
