//! What a site's primary writes into its replication stream. Replicas and the append-only file apply the same records,
//! so the data, its versions and the log can never part.

use bytes::Bytes;

use crate::codec::{Put, Reader};
use crate::ledger::Unit;
use crate::version_vector::Seen;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Record {
    /// The dataset becomes that of a site, with this origin.
    Found(u64),
    Unit(Unit),
    /// Every site has `settled`, and `dropped` leaves the log.
    Settle {
        settled: Seen,
        dropped: Seen,
    },
    /// The next bytes of another site's dataset.
    CopyPart(Bytes),
    /// The parts so far are of no use.
    CopyBroken,
    /// The received dataset replaces this one. With `keeps_own`, the batches that it lacks are applied to it.
    CopyEnd {
        keeps_own: bool,
    },
    /// The dataset is that of a plain server again.
    Leave,
}

impl Record {
    /// Its name and its content.
    pub fn to_words(&self) -> (&'static [u8], Bytes) {
        let mut out = Vec::new();
        let name: &[u8] = match self {
            Record::Unit(batch) => return (b"unit", batch.bytes.clone()),
            Record::CopyPart(bytes) => return (b"copy-part", bytes.clone()),
            Record::Found(origin) => {
                out.number(*origin);
                b"found"
            }
            Record::Settle { settled, dropped } => {
                settled.write(&mut out);
                dropped.write(&mut out);
                b"settle"
            }
            Record::CopyBroken => b"copy-broken",
            Record::CopyEnd { keeps_own } => {
                out.flag(*keeps_own);
                b"copy-end"
            }
            Record::Leave => b"leave",
        };
        (name, out.into())
    }

    pub fn from_words(name: &[u8], content: &[u8]) -> Option<Record> {
        let from = &mut Reader(content);
        Some(match name {
            b"unit" => Record::Unit(Unit::read(Bytes::copy_from_slice(content))?),
            b"copy-part" => Record::CopyPart(Bytes::copy_from_slice(content)),
            b"found" => Record::Found(from.number()?),
            b"settle" => Record::Settle { settled: Seen::read(from)?, dropped: Seen::read(from)? },
            b"copy-broken" => Record::CopyBroken,
            b"copy-end" => Record::CopyEnd { keeps_own: from.flag()? },
            b"leave" => Record::Leave,
            _ => return None,
        })
    }
}
