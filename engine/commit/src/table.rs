//! The stored parts and the decisions of a shard, and the records by which replicas and files learn of them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use squall_clock::Mono;

use crate::locks::Rank;
use crate::{AttemptId, Claim, Connection, Participant, SlotNumber};

/// What each encoded record begins with.
const PREFIX: &[u8] = b"squall-cross-shard ";
/// About what an entry of the table takes beside its commands, and what each of its claims takes.
const ENTRY_BYTES: usize = 256;
const CLAIM_BYTES: usize = 128;

/// A change of the table. Files keep these as postcard encodes them, so a variant is never changed, and new ones are added
/// at the end.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    Stored {
        id: AttemptId,
        slot: SlotNumber,
        home: SlotNumber,
        /// The time at which the commands run, in microseconds since 1970.
        prepared_at: u64,
        /// These follow the other fields as they are.
        #[serde(skip)]
        commands: Bytes,
    },
    /// The stored part has run, or was dropped.
    Ended(AttemptId),
    Decided {
        id: AttemptId,
        home: SlotNumber,
        writers: Vec<SlotNumber>,
    },
    Forgotten(Vec<AttemptId>),
    /// The table is empty.
    Cleared,
}

impl Record {
    pub fn encode(&self) -> Vec<u8> {
        let fields = postcard::to_vec(self).expect("all lengths are known");
        [PREFIX, &fields, self.commands()].concat()
    }

    /// Whether the bytes are meant as a record.
    pub fn is_encoded_in(bytes: &[u8]) -> bool {
        bytes.starts_with(PREFIX)
    }

    pub fn decode(bytes: &[u8]) -> Option<Record> {
        let (mut record, rest) = postcard::take_from_bytes(bytes.strip_prefix(PREFIX)?).ok()?;
        if let Record::Stored { commands, .. } = &mut record {
            *commands = Bytes::copy_from_slice(rest);
        }
        Some(record)
    }

    /// The commands of a stored part. Other records have none.
    pub fn commands(&self) -> &[u8] {
        if let Record::Stored { commands, .. } = self { commands } else { &[] }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct StoredPart {
    pub slot: SlotNumber,
    pub home: SlotNumber,
    pub prepared_at: u64,
    pub commands: Bytes,
    pub claims: Vec<Claim>,
    /// When this server has got the part.
    pub since: Mono,
    pub standing: Standing,
}

/// Who ends a stored part. Only a primary's memory has this.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Standing {
    Driven(Connection),
    /// The part comes from an earlier primary or from a file. Its proxy may yet find this server.
    Inherited,
    /// The part asks its home at this time, and then at intervals.
    Asking {
        at: Mono,
    },
    /// The outcome is known, and is carried out as soon as this server may write.
    Settled {
        runs: bool,
    },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Decision {
    pub home: SlotNumber,
    pub writers: Vec<SlotNumber>,
    /// The writers that have not told this server yet that their part has ended.
    pub unconfirmed: Vec<SlotNumber>,
    pub since: Mono,
}

impl StoredPart {
    pub fn is_orphan(&self) -> bool {
        matches!(self.standing, Standing::Inherited | Standing::Asking { .. })
    }

    pub fn slots(&self) -> impl Iterator<Item = SlotNumber> {
        self.claims.iter().map(|claim| claim.slot).chain([self.slot])
    }

    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.commands.len() + CLAIM_BYTES * self.claims.len()
    }
}

impl Participant {
    /// Changes the table. `claims` are those of the record's commands.
    pub fn apply(&mut self, record: Record, claims: Vec<Claim>, now: Mono) {
        self.records_applied += 1;
        self.activate(now);
        match record {
            Record::Stored { id, slot, home, prepared_at, commands } => {
                self.remove_part(id);
                // A stored part holds its keys until it ends, also at the next primary. A reader could otherwise see the
                // home's new value, and then an old one here.
                self.held.insert(Rank::of(0, id), &claims);
                let standing = Standing::Inherited;
                let part = StoredPart { slot, home, prepared_at, commands, claims, since: now, standing };
                self.table_bytes += part.bytes();
                self.parts.insert(id, part);
            }
            Record::Ended(id) => self.remove_part(id),
            Record::Decided { id, home, writers } => {
                let decision = Decision { home, unconfirmed: writers.clone(), writers, since: now };
                self.table_bytes +=
                    if self.decisions.insert(id, decision).is_none() { ENTRY_BYTES } else { 0 };
            }
            Record::Forgotten(ids) => {
                self.table_bytes -=
                    ENTRY_BYTES * ids.iter().filter_map(|id| self.decisions.remove(id)).count();
                self.note_change();
            }
            Record::Cleared => self.clear(),
        }
    }

    /// Empties the table and breaks all holds, because the keys are replaced.
    pub fn clear(&mut self) {
        self.break_holds_where(|_| true);
        while let Some(id) = self.parts.keys().next() {
            self.remove_part(*id);
        }
        self.decisions.clear();
        self.table_bytes = 0;
    }

    fn remove_part(&mut self, id: AttemptId) {
        if let Some(part) = self.parts.remove(&id) {
            self.held.remove(Rank::of(0, id), &part.claims);
            self.table_bytes -= part.bytes();
            self.note_change();
        }
    }

    /// The records that make an empty table equal to this one.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let parts = self.parts.iter().map(|(id, part)| {
            let StoredPart { slot, home, prepared_at, .. } = *part;
            Record::Stored { id: *id, slot, home, prepared_at, commands: part.commands.clone() }
        });
        let decisions = self.decisions.iter().map(|(id, decision)| Record::Decided {
            id: *id,
            home: decision.home,
            writers: decision.writers.clone(),
        });
        parts.chain(decisions)
    }
}
