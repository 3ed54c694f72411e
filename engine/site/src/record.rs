//! What a site's primary writes into its replication stream. Replicas and the append-only file apply the same records,
//! so the data, its versions and the log can never part.

use bytes::Bytes;
use squall_base::Slot;

use crate::codec::{Put, Reader};
use crate::ledger::Batch;
use crate::message::Protocol;
use crate::rebase::Rebase;
use crate::version_vector::{VersionVector, Writer};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Record {
    /// The dataset becomes that of a site, with this origin.
    Found(u64),
    /// Every site knows this version.
    Upgrade(Protocol),
    Batch(Batch),
    /// Batches whose late edits are put in order once, after the last one.
    Run(Vec<Batch>),
    /// Every site has `stable`, and `dropped` leaves the log.
    Stable {
        stable: VersionVector,
        dropped: VersionVector,
    },
    /// The versions of these batches go, although a site may lack them.
    ForcedStable(VersionVector),
    /// All connected sites have forced the same. So the versions of edits and of concurrent values go, too.
    ForcedByAll,
    /// The dataset counts these batches as its own, without having merged them: so many of each writer of each site. Other
    /// sites lack at least one, so they can follow only by a full sync. All versions and the log go.
    Fork(Vec<(Writer, String, u64)>),
    /// The next bytes of another site's dataset.
    FullSyncPart(Bytes),
    /// Changes of the dataset that has been received, before it replaces this one.
    FullSyncChanges(Vec<Record>),
    /// In a cluster: the received keys of the slots up to this one replace those that are here.
    FullSyncSlots(Slot),
    /// The parts so far are of no use.
    FullSyncBroken,
    /// The received dataset replaces this one. With `keeps_own`, the batches that it lacks are applied to it:
    /// as they are, or rebased.
    FullSyncEnd {
        keeps_own: bool,
        rebase: Option<Rebase>,
    },
    /// The range of slots becomes two, of which the second begins here.
    Split(Slot),
    /// The range has come from another shard, with all that a snapshot has of it beside its keys.
    Import(Vec<Bytes>),
    /// The dataset is that of a plain server again, or the range belongs to another shard.
    Leave,
}

impl Record {
    /// The name of [`Record::FullSyncChanges`].
    pub const CHANGES: &'static [u8] = b"copy-changes";

    pub fn batches(&self) -> &[Batch] {
        match self {
            Record::Batch(batch) => std::slice::from_ref(batch),
            Record::Run(batches) => batches,
            _ => &[],
        }
    }

    /// Its name and its content.
    pub fn to_words(&self) -> (&'static [u8], Bytes) {
        let mut out = Vec::new();
        let name: &[u8] = match self {
            Record::Batch(batch) => return (b"unit", batch.bytes.clone()),
            Record::FullSyncPart(bytes) => return (b"copy-part", bytes.clone()),
            Record::Found(origin) => {
                out.number(*origin);
                b"found"
            }
            Record::Stable { stable, dropped } => {
                stable.write(&mut out);
                dropped.write(&mut out);
                b"settle"
            }
            Record::ForcedStable(stable) => {
                stable.write(&mut out);
                b"force-stable"
            }
            Record::Fork(writers) => {
                out.list(writers, |out, (writer, site, number)| {
                    out.number(writer.0);
                    out.string(site.as_bytes());
                    out.number(*number);
                });
                b"fork"
            }
            Record::FullSyncChanges(changes) => {
                out.list(changes.iter().map(Record::to_words), |out, (name, content)| {
                    out.string(name);
                    out.string(&content);
                });
                Record::CHANGES
            }
            Record::FullSyncSlots(slot) | Record::Split(slot) => {
                out.number(slot.number().into());
                if matches!(self, Record::Split(_)) { b"split" } else { b"copy-slots" }
            }
            Record::Import(fields) => {
                out.list(fields, |out, field| out.string(field));
                b"import"
            }
            Record::FullSyncBroken => b"copy-broken",
            Record::FullSyncEnd { rebase: Some(Rebase { onto, delivered }), .. } => {
                onto.write(&mut out);
                delivered.write(&mut out);
                b"copy-rebase"
            }
            Record::FullSyncEnd { keeps_own, rebase: None } => {
                out.flag(*keeps_own);
                b"copy-end"
            }
            Record::Upgrade(protocol) => {
                if *protocol > Protocol::Second {
                    out.push(*protocol as u8);
                }
                b"upgrade"
            }
            Record::Run(batches) => {
                out.list(batches, |out, batch| out.string(&batch.bytes));
                b"run"
            }
            Record::ForcedByAll => b"forced-by-all",
            Record::Leave => b"leave",
        };
        (name, out.into())
    }

    pub fn from_words(name: &[u8], content: &[u8]) -> Option<Record> {
        let from = &mut Reader(content);
        Some(match name {
            b"unit" => Record::Batch(Batch::read(Bytes::copy_from_slice(content))?),
            b"copy-part" => Record::FullSyncPart(Bytes::copy_from_slice(content)),
            b"found" => Record::Found(from.number()?),
            b"settle" => {
                Record::Stable { stable: VersionVector::read(from)?, dropped: VersionVector::read(from)? }
            }
            b"force-stable" => Record::ForcedStable(VersionVector::read(from)?),
            b"fork" => Record::Fork(from.list(|from| {
                Some((Writer(from.number()?), from.text()?, from.number().filter(|it| *it < 1 << 62)?))
            })?),
            Record::CHANGES => Record::FullSyncChanges(from.list(|from| {
                Record::from_words(from.string().filter(|name| *name != Record::CHANGES)?, from.string()?)
            })?),
            b"copy-slots" => Record::FullSyncSlots(Slot::checked(from.number()?)?),
            b"split" => Record::Split(Slot::checked(from.number()?)?),
            b"import" => Record::Import(from.list(|from| from.string().map(Bytes::copy_from_slice))?),
            b"copy-broken" => Record::FullSyncBroken,
            b"copy-end" => Record::FullSyncEnd { keeps_own: from.flag()?, rebase: None },
            b"copy-rebase" => {
                let rebase =
                    Rebase { onto: VersionVector::read(from)?, delivered: VersionVector::read(from)? };
                Record::FullSyncEnd { keeps_own: true, rebase: Some(rebase) }
            }
            b"upgrade" if content.is_empty() => Record::Upgrade(Protocol::Second),
            b"upgrade" => Record::Upgrade(Protocol::read(from)?),
            b"run" => Record::Run(from.list(|from| Batch::read(Bytes::copy_from_slice(from.string()?)))?),
            b"forced-by-all" => Record::ForcedByAll,
            b"leave" => Record::Leave,
            _ => return None,
        })
    }
}
