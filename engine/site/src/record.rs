//! What a site's primary writes into its replication stream.
//!
//! Replicas and the append-only file apply the same records as the primary. So every copy of the keys has the
//! versions and the log that belong to it, and any replica can become the next writer.

use bytes::Bytes;
use squall_base::Slot;

use crate::codec::{Put, Reader};
use crate::ledger::Batch;
use crate::message::Protocol;
use crate::rebase::Rebase;
use crate::version_vector::{VersionVector, Writer};

/// One change of a site's dataset or of its [`State`](crate::State).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Record {
    /// The dataset becomes that of a site, with this [origin](crate::Ledger::origin).
    Found(u64),
    /// Every site knows this version of the protocol, so its effects and records may be used from now on.
    Upgrade(Protocol),
    /// A batch of this site or of another one.
    Batch(Batch),
    /// Consecutive batches whose late edits are put in order only once, after the last of them.
    Run(Vec<Batch>),
    /// Every site has reported the batches `stable`, and the batches `dropped` leave the log. Either vector
    /// may omit the writers for which nothing changes.
    Stable { stable: VersionVector, dropped: VersionVector },
    /// The versions of these batches are dropped, although a site may lack the batches.
    ForcedStable(VersionVector),
    /// All connected sites have forced the same batches stable. So the versions of edits and of concurrent
    /// values, which [`Record::ForcedStable`] leaves, are dropped too.
    ForcedByAll,
    /// The dataset counts batches as applied without having merged them. Each entry has a writer, its site,
    /// and the number of its last batch. Other sites lack at least one of these batches, so they can follow
    /// only by a full sync. All versions and the whole log are dropped.
    Fork(Vec<(Writer, String, u64)>),
    /// Encoded rows for the [changed keys](crate::ChangedKeys::into_removals) of a dataset that is about to become
    /// a fork. They tell which keys may have been removed by the batches that the fork counts without merging them.
    Removals(Bytes),
    /// Encoded ranges of ids with which the readers of a stream at this site may have missed a late entry.
    StreamGaps(Bytes),
    /// The next bytes of another site's dataset.
    FullSyncPart(Bytes),
    /// Records that change the received dataset before it replaces this one. They add this site's own writes
    /// to it.
    FullSyncChanges(Vec<Record>),
    /// In a cluster: the received keys of the slots up to this one replace those that are here.
    FullSyncSlots(Slot),
    /// The full sync has been interrupted, and the parts received so far are discarded.
    FullSyncBroken,
    /// The received dataset replaces this one. With `keeps_own`, the batches that it lacks are applied to it
    /// first, either as they are or rebased.
    FullSyncEnd { keeps_own: bool, rebase: Option<Rebase> },
    /// The range of slots is split in two, and the second half begins at this slot.
    Split(Slot),
    /// The range has come from another shard. The record has all that a snapshot stores for the range besides
    /// its keys.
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

    /// The name and the content of the record, as the replication stream has them. The names are part of the
    /// stored format, so some keep older terms: a `unit` is a batch, and a `copy` is a full sync.
    pub fn to_words(&self) -> (&'static [u8], Bytes) {
        let mut out = Vec::new();
        let name: &[u8] = match self {
            Record::Batch(batch) => return (b"unit", batch.bytes.clone()),
            Record::FullSyncPart(bytes) => return (b"copy-part", bytes.clone()),
            Record::StreamGaps(gaps) => return (b"stream-gaps", gaps.clone()),
            Record::Found(origin) => {
                out.number(*origin);
                b"found"
            }
            Record::Stable { stable, dropped } => {
                stable.write(&mut out);
                dropped.write(&mut out);
                b"settle"
            }
            // In the stored format, the rows follow a `Stable` record that names no batch.
            Record::Removals(rows) => {
                VersionVector::default().write(&mut out);
                VersionVector::default().write(&mut out);
                out.extend_from_slice(rows);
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
                // An empty content stands for the second protocol.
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
            b"stream-gaps" => Record::StreamGaps(Bytes::copy_from_slice(content)),
            b"found" => Record::Found(from.number()?),
            b"settle" => {
                let stable = VersionVector::read(from)?;
                let dropped = VersionVector::read(from)?;
                match from.0 {
                    [] => Record::Stable { stable, dropped },
                    rows => Record::Removals(Bytes::copy_from_slice(rows)),
                }
            }
            b"force-stable" => Record::ForcedStable(VersionVector::read(from)?),
            b"fork" => Record::Fork(from.list(|from| {
                Some((Writer(from.number()?), from.text()?, from.number().filter(|it| *it < 1 << 62)?))
            })?),
            // Changes cannot be nested, which bounds the recursion.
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
