//! What a site's primary writes into its replication stream. Replicas and the append-only file apply the same records,
//! so the data, its versions and the log can never part.

use bytes::Bytes;

use crate::codec::{Put, Reader};
use crate::ledger::Batch;
use crate::rebase::Rebase;
use crate::version_vector::VersionVector;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Record {
    /// The dataset becomes that of a site, with this origin.
    Found(u64),
    /// Every site reads the second version of batches and messages.
    Upgrade,
    Batch(Batch),
    /// Every site has `stable`, and `dropped` leaves the log.
    Stable {
        stable: VersionVector,
        dropped: VersionVector,
    },
    /// The next bytes of another site's dataset.
    FullSyncPart(Bytes),
    /// The parts so far are of no use.
    FullSyncBroken,
    /// The received dataset replaces this one. With `keeps_own`, the batches that it lacks are applied to it:
    /// as they are, or rebased.
    FullSyncEnd {
        keeps_own: bool,
        rebase: Option<Rebase>,
    },
    /// The dataset is that of a plain server again.
    Leave,
}

impl Record {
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
            Record::Upgrade => b"upgrade",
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
            b"copy-broken" => Record::FullSyncBroken,
            b"copy-end" => Record::FullSyncEnd { keeps_own: from.flag()?, rebase: None },
            b"copy-rebase" => {
                let rebase =
                    Rebase { onto: VersionVector::read(from)?, delivered: VersionVector::read(from)? };
                Record::FullSyncEnd { keeps_own: true, rebase: Some(rebase) }
            }
            b"upgrade" => Record::Upgrade,
            b"leave" => Record::Leave,
            _ => return None,
        })
    }
}
