//! Ids of nodes, shards and migration jobs, and epochs. Their text form is the same on the bus, in nodes.conf
//! and in replies; any other text is no id.

use std::cmp::Ordering;
use std::fmt;

use rand_core::Rng;
use serde::{Deserialize, Serialize};

/// Length of an id as text.
pub const ID_TEXT_BYTES: usize = 40;

/// A node id: forty lower-case hexadecimal digits, never changed but by CLUSTER RESET HARD.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct NodeId([u8; ID_TEXT_BYTES / 2]);

/// A shard: one primary and its replicas.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ShardId([u8; ID_TEXT_BYTES / 2]);

/// The id of a managed cluster: sixteen hexadecimal digits. It is either drawn by the founder, or **made up**
/// by the nodes of a cluster that existed before it got `cluster-seeds`. A made-up id has the highest bit
/// set.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct ClusterId(pub u64);

/// An atomic slot migration, under the same id at source and target.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId([u8; ID_TEXT_BYTES / 2]);

/// What a node tells its peers over the bus, so that they can log in there. A node of Redis 8 always has one, and a node of
/// Squall while the password changes.
#[derive(Clone, Copy, Eq)]
pub struct BusSecret([u8; ID_TEXT_BYTES / 2]);

/// The cluster's logical clock, for configurations (which node owns which slots) and for votes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Epoch(pub u64);

/// How far an epoch in a message may be ahead of this node's. Epochs grow by a few with each election, so no
/// healthy cluster gets that far.
const EPOCHS_AHEAD_MAX: u64 = 1 << 48;

impl Epoch {
    pub const ZERO: Epoch = Epoch(0);

    /// Whether a cluster in this epoch may get to `other`. A message with a later one is wrong, and believing
    /// it would leave no epoch for further elections.
    pub fn can_lead_to(self, other: Epoch) -> bool {
        other.0 <= self.0.saturating_add(EPOCHS_AHEAD_MAX)
    }

    /// Returns an epoch that was read from a file, unless it is so high that only a wrong message can have
    /// named it.
    pub fn if_possible(self) -> Option<Epoch> {
        Some(self).filter(|epoch| epoch.0 <= u64::MAX / 4)
    }

    /// The next epoch. It saturates, since a peer may send the last epoch there is.
    pub fn next(self) -> Epoch {
        Epoch(self.0.saturating_add(1))
    }
}

impl NodeId {
    pub fn from_bytes(bytes: [u8; ID_TEXT_BYTES / 2]) -> NodeId {
        NodeId(bytes)
    }

    pub fn random(rng: &mut impl Rng) -> NodeId {
        let mut bytes = [0; ID_TEXT_BYTES / 2];
        rng.fill_bytes(&mut bytes);
        NodeId(bytes)
    }

    pub fn parse(text: &[u8]) -> Option<NodeId> {
        parse_id(text).map(NodeId)
    }

    /// The id as the bus and clients see it.
    pub fn text(self) -> [u8; ID_TEXT_BYTES] {
        id_text(&self.0)
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// The first eight bytes. Ids are random, so these serve as a hash.
    pub(crate) fn prefix(self) -> u64 {
        u64::from_be_bytes(*self.0.first_chunk().expect("an id is longer"))
    }

    fn number(&self) -> (u128, u32) {
        let [high @ .., a, b, c, d] = self.0;
        (u128::from_be_bytes(high), u32::from_be_bytes([a, b, c, d]))
    }
}

/// The order of the text form. Compared as numbers, because the table of nodes is searched for every message
/// and every request.
impl Ord for NodeId {
    fn cmp(&self, other: &NodeId) -> Ordering {
        self.number().cmp(&other.number())
    }
}

impl PartialOrd for NodeId {
    fn partial_cmp(&self, other: &NodeId) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl ShardId {
    pub fn random(rng: &mut impl Rng) -> ShardId {
        ShardId(NodeId::random(rng).0)
    }

    pub fn parse(text: &[u8]) -> Option<ShardId> {
        parse_id(text).map(ShardId)
    }

    pub fn text(self) -> [u8; ID_TEXT_BYTES] {
        id_text(&self.0)
    }

    pub(crate) fn prefix(self) -> u64 {
        NodeId(self.0).prefix()
    }
}

impl ClusterId {
    /// What a node without `cluster-seeds` has in its header.
    pub const UNMANAGED: ClusterId = ClusterId(0);
    /// What a managed node has in its header while it belongs to no cluster.
    pub const NONE_YET: ClusterId = ClusterId(1);
    const MADE_UP: u64 = 1 << 63;

    pub(crate) fn founded(rng: &mut impl Rng) -> ClusterId {
        ClusterId((rng.next_u64() & !Self::MADE_UP).max(2))
    }

    pub(crate) fn made_up(rng: &mut impl Rng) -> ClusterId {
        ClusterId(rng.next_u64() | Self::MADE_UP)
    }

    pub(crate) fn is_made_up(self) -> bool {
        self.0 & Self::MADE_UP != 0
    }

    /// Returns the id, unless it is one of the two placeholders.
    pub(crate) fn if_any(self) -> Option<ClusterId> {
        (self > Self::NONE_YET).then_some(self)
    }

    pub(crate) fn parse(text: &str) -> Option<ClusterId> {
        ClusterId(u64::from_str_radix(text, 16).ok()?).if_any()
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl JobId {
    pub fn random(rng: &mut impl Rng) -> JobId {
        JobId(NodeId::random(rng).0)
    }

    pub fn parse(text: &[u8]) -> Option<JobId> {
        parse_id(text).map(JobId)
    }
}

impl BusSecret {
    pub(crate) fn random(rng: &mut impl Rng) -> BusSecret {
        BusSecret(NodeId::random(rng).0)
    }

    pub fn parse(text: &[u8]) -> Option<BusSecret> {
        parse_id(text).map(BusSecret)
    }

    pub fn text(self) -> [u8; ID_TEXT_BYTES] {
        id_text(&self.0)
    }
}

/// The comparison takes the same time wherever the secrets differ, so that its duration reveals nothing.
impl PartialEq for BusSecret {
    fn eq(&self, other: &BusSecret) -> bool {
        self.0.iter().zip(&other.0).fold(0, |differences, (one, other)| differences | (one ^ other)) == 0
    }
}

impl fmt::Debug for BusSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

/// Ids are displayed as their text form.
macro_rules! shown_as_text {
    ($($name:ty: $($form:ident)*;)*) => {
        $($(impl fmt::$form for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write_id(&self.0, f)
            }
        })*)*
    };
}

shown_as_text! {
    NodeId: Display Debug;
    ShardId: Display Debug;
    JobId: Display Debug;
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

const DIGITS: &[u8; 16] = b"0123456789abcdef";
/// A bit that no digit's value has.
const INVALID_DIGIT: u8 = 16;
/// The value of each hexadecimal digit, a table because every bus message contains several ids.
const DIGIT_VALUES: [u8; 256] = {
    let mut values = [INVALID_DIGIT; 256];
    let mut value = 0;
    while value < DIGITS.len() {
        values[DIGITS[value] as usize] = value as u8;
        value += 1;
    }
    values
};

fn parse_id(text: &[u8]) -> Option<[u8; ID_TEXT_BYTES / 2]> {
    let text: &[u8; ID_TEXT_BYTES] = text.try_into().ok()?;
    let mut bytes = [0; ID_TEXT_BYTES / 2];
    let mut seen = 0;
    for (byte, [high, low]) in bytes.iter_mut().zip(text.as_chunks().0) {
        let high = DIGIT_VALUES[usize::from(*high)];
        let low = DIGIT_VALUES[usize::from(*low)];
        seen |= high | low;
        *byte = high << 4 | low & 15;
    }
    (seen & INVALID_DIGIT == 0).then_some(bytes)
}

fn id_text(bytes: &[u8; ID_TEXT_BYTES / 2]) -> [u8; ID_TEXT_BYTES] {
    let mut text = [0; ID_TEXT_BYTES];
    for (pair, byte) in text.as_chunks_mut().0.iter_mut().zip(bytes) {
        *pair = [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]];
    }
    text
}

fn write_id(bytes: &[u8; ID_TEXT_BYTES / 2], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(std::str::from_utf8(&id_text(bytes)).expect("digits are text"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_forty_lower_case_digits_and_nothing_else() {
        let text = b"76f55c15aa7c245f6884bc3cdf5f72cb8cd6cfd3";
        let id = NodeId::parse(text).expect("an id of a redis-server");
        assert_eq!(&id.text(), text);
        assert_eq!(id.to_string().as_bytes(), text);
        assert_eq!(NodeId::parse(&text.to_ascii_uppercase()), None);
        assert_eq!(NodeId::parse(&text[1..]), None);
        assert_eq!(NodeId::parse(&[0; ID_TEXT_BYTES]), None);
    }

    #[test]
    fn ids_are_ordered_like_their_text() {
        let mut changed = [[7; ID_TEXT_BYTES / 2]; ID_TEXT_BYTES / 2 + 1];
        for (index, bytes) in changed.iter_mut().enumerate().take(ID_TEXT_BYTES / 2) {
            bytes[index] = if index % 2 == 0 { 6 } else { 200 };
        }
        for (one, other) in changed.iter().flat_map(|one| changed.iter().map(move |other| (one, other))) {
            let one = NodeId::from_bytes(*one);
            let other = NodeId::from_bytes(*other);
            assert_eq!(one.cmp(&other), one.text().cmp(&other.text()));
        }
    }
}
