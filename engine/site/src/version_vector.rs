//! Writers, the versions that they give, and version vectors.

use squall_base::allocation::allocation_bytes;

use crate::codec::{Put, Reader};

/// One primary of a site, from its promotion or start to its end. The high bits of the id are its
/// [era](Writer::era), and the low ones are random.
///
/// A new primary never goes on with the batch numbers of its predecessor, because it may lack some of them:
///
/// 1. fra's primary sends batch 7 to nyc, and fails before its replica has that batch.
/// 2. The replica is promoted, and numbers its first batch 7.
/// 3. nyc takes that for the batch which it already has, and the write is lost there.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Writer(pub u64);

const RANDOM_BITS: u32 = 44;

impl Writer {
    pub fn new(era: u64, random: u64) -> Writer {
        Writer(era << RANDOM_BITS | random & ((1 << RANDOM_BITS) - 1))
    }

    /// The position of this writer among those of its site. The era is greater than that of every earlier
    /// writer of the site whose batches this one had when it began.
    pub fn era(self) -> u64 {
        self.0 >> RANDOM_BITS
    }
}

/// The identity of a batch, and so of the values that it has put. Versions are ordered by the author's clock
/// first, which is the order of "last writer wins". That order says nothing about causality.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Version {
    pub unix_ms: u64,
    pub writer: Writer,
    pub number: u64,
}

impl Version {
    /// Stands in for a version that was dropped. Every version vector has it, since its number is zero.
    pub const STABLE: Version = Version { unix_ms: 0, writer: Writer(0), number: 0 };

    pub fn write(self, out: &mut Vec<u8>) {
        [self.unix_ms, self.writer.0, self.number].into_iter().for_each(|number| out.number(number));
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Version> {
        Some(Version { unix_ms: from.number()?, writer: Writer(from.number()?), number: from.number()? })
    }
}

/// A version vector, read as a set of batches: for each writer, those up to a number.
///
/// The entries are sorted by writer and none is zero, so equal sets have equal vectors.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct VersionVector(Vec<(Writer, u64)>);

impl VersionVector {
    /// The number of the last batch of `writer` in the set, or zero if there is none.
    pub fn of(&self, writer: Writer) -> u64 {
        self.find(writer).map_or(0, |at| self.0[at].1)
    }

    pub fn has(&self, version: Version) -> bool {
        self.of(version.writer) >= version.number
    }

    /// Whether this set has every batch of `other`.
    pub fn covers(&self, other: &VersionVector) -> bool {
        other.iter().all(|(writer, number)| self.of(writer) >= number)
    }

    /// Whether this set has at least one of the batches that `other` names as the last of its writer.
    pub(crate) fn has_any(&self, other: &VersionVector) -> bool {
        other.iter().any(|(writer, number)| self.of(writer) >= number)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        allocation_bytes(self.0.len() * size_of::<(Writer, u64)>())
    }

    pub fn iter(&self) -> impl Iterator<Item = (Writer, u64)> + Clone {
        self.0.iter().copied()
    }

    /// Adds the batches of `writer` up to `number`.
    pub fn raise(&mut self, writer: Writer, number: u64) {
        match self.find(writer) {
            Ok(at) => self.0[at].1 = self.0[at].1.max(number),
            Err(at) if number > 0 => self.0.insert(at, (writer, number)),
            Err(_) => {}
        }
    }

    pub fn unite(&mut self, other: &VersionVector) {
        other.iter().for_each(|(writer, number)| self.raise(writer, number));
    }

    pub fn intersect(&mut self, other: &VersionVector) {
        self.0.iter_mut().for_each(|(writer, number)| *number = other.of(*writer).min(*number));
        self.0.retain(|(_, number)| *number > 0);
    }

    /// These batches without `version` and the later ones of its writer.
    pub(crate) fn before(&self, version: Version) -> VersionVector {
        let mut earlier = VersionVector::default();
        for (writer, number) in self.iter() {
            let last = if writer == version.writer { version.number.saturating_sub(1) } else { number };
            earlier.raise(writer, number.min(last));
        }
        earlier
    }

    /// The entries in which this vector is ahead of `other`. Uniting them with `other` gives the same result
    /// as uniting the whole vector, so they serve as a delta.
    pub(crate) fn beyond(&self, other: &VersionVector) -> VersionVector {
        VersionVector(self.iter().filter(|(writer, number)| other.of(*writer) < *number).collect())
    }

    /// How many of these batches `other` lacks.
    pub fn count_beyond(&self, other: &VersionVector) -> u64 {
        self.iter()
            .map(|(writer, number)| number.saturating_sub(other.of(writer)))
            .fold(0, u64::saturating_add)
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.0, |out, (writer, number)| {
            out.number(writer.0);
            out.number(*number);
        });
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.write(&mut bytes);
        bytes
    }

    /// Returns `None` unless the entries are sorted and not zero, which all other methods rely on. The upper
    /// bound of the numbers leaves room to count on without an overflow.
    pub fn read(from: &mut Reader<'_>) -> Option<VersionVector> {
        let vector = VersionVector(from.list(|from| Some((Writer(from.number()?), from.number()?)))?);
        let is_possible = vector.iter().all(|(_, number)| (1..1 << 62).contains(&number));
        if !is_possible || !vector.0.is_sorted_by(|one, next| one.0 < next.0) {
            return None;
        }
        Some(vector)
    }

    fn find(&self, writer: Writer) -> Result<usize, usize> {
        self.0.binary_search_by_key(&writer, |entry| entry.0)
    }
}
