//! The primary's side of a rewind: copies the keys that the replica has changed, and those that have changed
//! here since the histories parted.
//!
//! Clients go on writing meanwhile. A key that changes after it was copied is found in the journal, and
//! copied again. When nothing is left to copy and the journal has been read to its end, the copies are the
//! keys as they are at that offset.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use squall_commands::Engine;
use squall_commands::cross_shard::record_command;
use squall_replication::{ReplOffset, ReplicaKey};
use squall_resp::{Args, encode_command};

use super::super::Replication;
use super::CHANGES_BYTES_MAX;
use super::target::HEADER;
use crate::effect::Effects;
use crate::key_copy::{KeyCopier, KeyInDb, Selection};
use crate::probes::Probe;
use crate::slice;

pub(crate) struct Rewind {
    replica: ReplicaKey,
    /// The keys that have changed and have not been copied since.
    changed: KeyCopier,
    /// The commands of the latest copy of each key.
    copies: BTreeMap<KeyInDb, BytesMut>,
    copies_bytes: usize,
}

impl Rewind {
    /// Begins a rewind to `from`. `keys` are the arguments of PSYNC after REWIND: pairs of a database's
    /// number and a key.
    fn new(
        engine: &Engine,
        replica: ReplicaKey,
        from: ReplOffset,
        keys: Args<'_>,
    ) -> Result<Rewind, &'static str> {
        let mut changed = KeyCopier::since(engine, from.0)?;
        let key_at = |at| {
            let db = std::str::from_utf8(keys.at(at)).ok()?.parse().ok()?;
            let is_known = db < engine.data.keyspace.databases();
            Some((db, keys.get(at + 1).filter(|_| is_known)?.to_vec()))
        };
        for at in (0..keys.len()).step_by(2) {
            changed.keys.insert(key_at(at).ok_or("it names no valid keys")?);
        }
        Ok(Rewind { replica, changed, copies: BTreeMap::new(), copies_bytes: 0 })
    }

    /// Reads a slice of the journal, and copies a slice of the keys. Returns true when nothing is left. An
    /// error says why the whole dataset is needed.
    fn advance(&mut self, engine: &Engine) -> Result<bool, String> {
        let is_read = self.changed.read(engine, slice::KEYS)?;
        let fits = self.changed.copy(engine, slice::BYTES, Some(CHANGES_BYTES_MAX), |key, copy| {
            self.copies_bytes += copy.len();
            self.copies_bytes -= self.copies.insert(key, copy).map_or(0, |earlier| earlier.len());
        });
        if !fits {
            return Err(format!("a key of more than {} MB differs", CHANGES_BYTES_MAX >> 20));
        } else if self.copies_bytes > CHANGES_BYTES_MAX {
            return Err(format!("more than {} MB differ", CHANGES_BYTES_MAX >> 20));
        }
        // A suspended script has made writes that are not in the stream yet. The replica would get them
        // twice: in the copies, and later in the stream.
        let is_settled =
            engine.data.propagation.is_empty() && !engine.data.propagation.has_unfinished_request();
        Ok(is_settled && is_read && self.changed.keys.is_empty())
    }

    /// Encodes the copies, after a header with the selected database and the group's records at this offset.
    fn encode(&self, stream_db: usize, group_records: &[String], cross_shard: &[Bytes]) -> Bytes {
        let mut commands = BytesMut::with_capacity(self.copies_bytes);
        let stream_db = stream_db.to_string();
        let mut header = vec![HEADER[0], HEADER[1], stream_db.as_bytes()];
        header.extend(group_records.iter().map(String::as_bytes));
        encode_command(&mut commands, header.into_iter());
        let mut target = Selection::default();
        for ((db, _), copy) in &self.copies {
            target.select(*db, &mut commands).extend_from_slice(copy);
        }
        for record in cross_shard {
            encode_command(&mut commands, record_command(record).into_iter());
        }
        commands.freeze()
    }
}

impl Replication {
    /// A replica has asked for the keys that differ; `keys` are those that it has changed.
    pub(in super::super) fn begin_rewind(
        &mut self,
        engine: &Engine,
        replica: ReplicaKey,
        from: ReplOffset,
        keys: Args<'_>,
    ) {
        match Rewind::new(engine, replica, from, keys) {
            Ok(rewind) => self.rewinds.push_back(rewind),
            Err(reason) => self.primary.give_up_rewind(replica, reason, engine.data.now.mono),
        }
    }

    #[inline]
    pub fn has_rewinds(&self) -> bool {
        !self.rewinds.is_empty()
    }

    /// One slice of work for one of the replicas that wait.
    pub fn advance_rewinds(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(mut rewind) = self.rewinds.pop_front() else { return };
        let replica = rewind.replica;
        let now = engine.data.now.mono;
        // The replica may have been disconnected since the last slice.
        if !self.primary.is_rewinding(replica) {
            return;
        }
        match rewind.advance(engine) {
            Ok(false) => {
                self.primary.rewind_read(replica, ReplOffset(self.offset()));
                self.rewinds.push_back(rewind);
            }
            Ok(true) => {
                let changes = rewind.encode(
                    self.selected_database(engine),
                    &engine.group_records,
                    &engine.cross_shard_records(),
                );
                effects
                    .notice(format!("sending the {} keys that differ to the replica", rewind.copies.len()));
                effects.probe(Probe::Rewound);
                self.primary.finish_rewind(replica, changes, now);
                engine.data.propagation.force_select();
            }
            Err(reason) => self.primary.give_up_rewind(replica, &reason, now),
        }
        self.serve(engine, effects);
    }
}
