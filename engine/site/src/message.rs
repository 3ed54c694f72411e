//! What the primaries of two sites say to each other.
//!
//! ```text
//! frame:  format | length of the rest | number of the message | its fields, in their order
//! ```

use bytes::{Buf, Bytes, BytesMut};

use crate::codec::{Put, Reader};
use crate::version_vector::{VersionVector, Writer};

/// The first byte of each frame. Sites with different formats exchange nothing, so additions that allow a
/// rolling upgrade get a new [`Protocol`] instead.
pub const FORMAT: u8 = 1;

/// The versions of the protocol. Each adds effects and records. Sites are upgraded one at a time, so they use
/// a version only when all of them know it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum Protocol {
    #[default]
    First,
    /// Edits, forced stability and forks.
    Second,
    /// Edits that empty a value, effects that begin a key, runs of batches, and connected sites that drop
    /// their edits together.
    Third,
    /// Counters that are added to a number with a fraction ([`crate::Merging::Decimal`]).
    Fourth,
    /// Tentative expiries.
    Fifth,
    /// Generations with deadlines of their own, NX that yields, and permanent cancellations of expiries.
    Sixth,
    /// Prolongations that are bound to the birth of their key, and that leave the text of a field alone.
    Seventh,
    /// Scores of which the greatest or the least counts, patches of integers within a string, and the gaps of streams.
    Eighth,
}

impl Protocol {
    pub const NEWEST: Protocol = Protocol::Eighth;
    /// A site that knows only an earlier version is refused. The rules of those versions remain for stored datasets,
    /// which follow them until they are upgraded.
    pub const OLDEST_ADMITTED: Protocol = Protocol::Eighth;

    /// Reads a version. One from a later release counts as the newest that this release knows, which is the
    /// most that the two can use together.
    pub(crate) fn read(from: &mut Reader<'_>) -> Option<Protocol> {
        Some(
            [
                Protocol::First,
                Protocol::Second,
                Protocol::Third,
                Protocol::Fourth,
                Protocol::Fifth,
                Protocol::Sixth,
                Protocol::Seventh,
            ]
            .get(from.index()?)
            .copied()
            .unwrap_or(Protocol::NEWEST),
        )
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Message {
    /// The first message in each direction. It is then repeated ten times a second, and serves as the
    /// heartbeat.
    Status(Box<Status>),
    /// The reason why the sender closes the connection.
    Refused(String),
    /// An encoded [`Batch`](crate::Batch), of the sender or of a writer whose batches it forwards.
    Batch(Bytes),
    /// Asks for the receiver's dataset.
    FullSyncWanted,
    /// The next bytes of the sender's snapshot.
    FullSyncPart(Bytes),
    FullSyncEnd,
    /// A message of PUBLISH.
    Publish {
        channel: Vec<u8>,
        message: Vec<u8>,
    },
    /// The request of SITES CHECK: the digest of each slot, in a dataset that has the batches `seen`.
    Check {
        number: u64,
        seen: VersionVector,
        digests: Vec<u64>,
    },
    /// The answer to the [`Message::Check`] with this number.
    Checked {
        number: u64,
        comparison: Comparison,
    },
}

/// What a writer tells another site about itself. Each status is complete, so only the newest one matters.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Status {
    pub site: String,
    pub writer: Writer,
    /// Grows with each status. Two sites have two connections, so a status can overtake an older one.
    pub serial: u64,
    /// The other sites in the sender's `site-peers`.
    pub peers: Vec<String>,
    pub databases: usize,
    /// The origin of the sender's dataset, or `None` while the sender waits for one. This field and the next
    /// three are those of its [`Ledger`](crate::Ledger).
    pub origin: Option<u64>,
    pub seen: VersionVector,
    pub stable: VersionVector,
    pub dropped: VersionVector,
    /// The sender's report: the batches that no failover can take from its site. It is `None` while the
    /// sender may not report.
    pub safe: Option<VersionVector>,
    /// The writers from which the sender gets their batches directly. It needs the batches of all other
    /// writers from whoever has them.
    pub hears: Vec<Writer>,
    /// The sender's clock.
    pub unix_ms: u64,
    /// By how much the receiver's last status was ahead of the sender's clock.
    pub lead_ms: i64,
    /// How much of a full sync the sender has taken.
    pub synced_bytes: u64,
    /// The sender cannot merge a batch that the receiver has sent, because that batch is late.
    pub is_stuck: bool,
    /// The newest protocol that the sender's release knows.
    pub protocol: Protocol,
    /// The part of `stable` that every site has reported, and that the sender has thus not forced.
    pub agreed: VersionVector,
    /// The sender's `cluster-whole-databases`, which has to be the same at all sites.
    pub whole_databases: Vec<usize>,
    /// The sender is about to fork, or waits for its turn to do so.
    pub will_fork: bool,
    /// An id of the sender's process, and the number of keys at which that process may have lost a write.
    pub losses: (u64, u64),
    /// Batches that are sure to be in the dataset which the sender is taking by a full sync. The sender will
    /// need the later ones from the logs, so the other sites keep those.
    pub snapshot: Option<VersionVector>,
    /// The sender has not heard yet that its dataset is current, so it cannot vouch for that of another site.
    pub may_be_outdated: bool,
}

/// How two datasets differ.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Comparison {
    pub different_slots: Vec<usize>,
    /// How many slots could not be compared, because they were written between the readings of the two sites.
    pub skipped_slots: usize,
    /// The keys of the first different slots, each as its database, its name and its digest.
    pub keys: Vec<(usize, Vec<u8>, u64)>,
}

impl Message {
    pub fn write(&self, out: &mut Vec<u8>) {
        let mut fields = Vec::new();
        let (number, body): (u8, &[u8]) = match self {
            Message::Status(status) => {
                status.write(&mut fields);
                (0, &fields)
            }
            Message::Refused(reason) => {
                fields.string(reason.as_bytes());
                (1, &fields)
            }
            Message::Batch(bytes) => (2, bytes),
            Message::FullSyncWanted => (3, b""),
            Message::FullSyncPart(bytes) => (4, bytes),
            Message::FullSyncEnd => (5, b""),
            Message::Publish { channel, message } => {
                fields.string(channel);
                fields.string(message);
                (6, &fields)
            }
            Message::Check { number, seen, digests } => {
                fields.number(*number);
                seen.write(&mut fields);
                fields.list(digests, |out, digest| out.number(*digest));
                (7, &fields)
            }
            Message::Checked { number, comparison } => {
                fields.number(*number);
                fields.list(&comparison.different_slots, |out, slot| out.number(*slot as u64));
                fields.number(comparison.skipped_slots as u64);
                fields.list(&comparison.keys, |out, (db, key, digest)| {
                    out.number(*db as u64);
                    out.string(key);
                    out.number(*digest);
                });
                (8, &fields)
            }
        };
        out.push(FORMAT);
        out.number(body.len() as u64 + 1);
        out.push(number);
        out.extend_from_slice(body);
    }

    /// Takes the first message off `input`, if it is complete. The error says what the sender has done wrong.
    pub fn take(input: &mut BytesMut, bytes_max: usize) -> Result<Option<Message>, String> {
        const LENGTH_BYTES_MAX: usize = 10;
        let Some((&format, rest)) = input.split_first() else { return Ok(None) };
        if format != FORMAT {
            return Err(format!(
                "the formats of messages differ, {format} and {FORMAT}: run the same version"
            ));
        }
        let mut from = Reader(rest);
        let len = match from.index() {
            // The varint of the length may itself be incomplete.
            None if rest.len() < LENGTH_BYTES_MAX => return Ok(None),
            len => len.filter(|len| *len <= bytes_max).ok_or("a message is too long")?,
        };
        let Some((body, after)) = from.0.split_at_checked(len) else { return Ok(None) };
        let message = Message::read(&mut Reader(body)).ok_or("a message is not understood")?;
        input.advance(input.len() - after.len());
        Ok(Some(message))
    }

    fn read(from: &mut Reader<'_>) -> Option<Message> {
        Some(match from.number()? {
            0 => Message::Status(Box::new(Status::read(from)?)),
            1 => Message::Refused(from.text()?),
            2 => Message::Batch(Bytes::copy_from_slice(from.0)),
            3 => Message::FullSyncWanted,
            4 => Message::FullSyncPart(Bytes::copy_from_slice(from.0)),
            5 => Message::FullSyncEnd,
            6 => Message::Publish { channel: from.string()?.to_vec(), message: from.string()?.to_vec() },
            7 => Message::Check {
                number: from.number()?,
                seen: VersionVector::read(from)?,
                digests: from.list(Reader::number)?,
            },
            8 => Message::Checked {
                number: from.number()?,
                comparison: Comparison {
                    different_slots: from.list(Reader::index)?,
                    skipped_slots: from.index()?,
                    keys: from.list(|from| Some((from.index()?, from.string()?.to_vec(), from.number()?)))?,
                },
            },
            _ => return None,
        })
    }
}

impl Status {
    fn write(&self, out: &mut Vec<u8>) {
        out.string(self.site.as_bytes());
        out.number(self.writer.0);
        out.number(self.serial);
        out.list(&self.peers, |out, peer| out.string(peer.as_bytes()));
        out.number(self.databases as u64);
        out.list(self.origin, Put::number);
        [&self.seen, &self.stable, &self.dropped].into_iter().for_each(|seen| seen.write(out));
        out.list(&self.safe, |out, safe| safe.write(out));
        out.list(&self.hears, |out, writer| out.number(writer.0));
        out.number(self.unix_ms);
        out.signed(self.lead_ms);
        out.number(self.synced_bytes);
        out.flag(self.is_stuck);
        self.agreed.write(out);
        out.list(&self.whole_databases, |out, db| out.number(*db as u64));
        out.flag(self.will_fork);
        [self.protocol as u64, self.losses.0, self.losses.1].into_iter().for_each(|it| out.number(it));
        out.list(&self.snapshot, |out, snapshot| snapshot.write(out));
        out.flag(self.may_be_outdated);
    }

    fn read(from: &mut Reader<'_>) -> Option<Status> {
        let status = Status {
            site: from.text()?,
            writer: Writer(from.number()?),
            serial: from.number()?,
            peers: from.list(Reader::text)?,
            databases: from.index()?,
            origin: from.option(Reader::number)?,
            seen: VersionVector::read(from)?,
            stable: VersionVector::read(from)?,
            dropped: VersionVector::read(from)?,
            safe: from.option(VersionVector::read)?,
            hears: from.list(|from| from.number().map(Writer))?,
            unix_ms: from.number()?,
            lead_ms: from.signed()?,
            synced_bytes: from.number()?,
            is_stuck: from.flag()?,
            ..Status::default()
        };
        // The statuses of the first two protocols end early. They are read so that their sender is told why it is refused.
        if from.0.is_empty() {
            return Some(status);
        }
        let status = Status {
            protocol: Protocol::Second,
            agreed: VersionVector::read(from)?,
            whole_databases: from.list(Reader::index)?,
            will_fork: from.flag()?,
            ..status
        };
        if from.0.is_empty() {
            return Some(status);
        }
        Some(Status {
            protocol: Protocol::read(from)?,
            losses: (from.number()?, from.number()?),
            snapshot: from.option(VersionVector::read)?,
            may_be_outdated: from.flag()?,
            ..status
        })
    }
}
