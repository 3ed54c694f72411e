//! The source's copy of slots: one after the other, key by key, while commands go on changing them.
//!
//! ```text
//!   slots:   [ copied ............. ][ being copied ][ not begun ........ ]
//!   a write: is sent as it is         its keys are    is left out: the copy
//!            remembered, and sent     will have it
//!            when the slot is done
//! ```
//! The libraries of functions go first, because clients call them for these keys.
//! A command's keys share a slot, so what is sent as it is finds at the target all that it reads. Nothing is
//! kept for long: what waits is bounded by the connection, not by how long the copy takes.

use std::collections::BTreeSet;

use bytes::BytesMut;
use squall_commands::{Change, Engine};
use squall_resp::encode_command;
use squall_store::rdb::VersionSeries;
use squall_store::{Cursor, Slot, slot_of};

use crate::key_copy::{Form, put_entry, put_key, put_select};

/// Nothing more is copied while this much waits to be sent.
pub(crate) const WAITING_BYTES_MAX: usize = 1 << 20;
/// Clients are served whenever this much has been copied.
const SLICE_BYTES: usize = 64 << 10;
/// Keys copied in one step.
const KEYS_PER_STEP: usize = 64;

/// A batch of this server's writes.
#[derive(Default)]
pub(crate) struct Writes<'a> {
    /// The encoded commands that have keys, each after its database and its slot.
    pub commands: Vec<(usize, Slot, &'a [u8])>,
    /// What they have changed. `None` while a request is unfinished: a later batch has these changes, too.
    pub changes: Option<Vec<Change<'a>>>,
}

pub(crate) struct Copier {
    slots: Vec<Slot>,
    /// The index in `slots` of the slot that is being copied, and the position within it.
    at: usize,
    db: usize,
    cursor: Cursor,
    begun: bool,
    /// Keys of that slot that have changed since its copy began.
    changed: BTreeSet<(usize, Vec<u8>)>,
    /// Slots whose commands were sent since the last changes came.
    forwarded: BTreeSet<Slot>,
    has_sent_functions: bool,
    /// The database that is selected at the target.
    target_db: usize,
    series: VersionSeries,
}

impl Copier {
    pub fn of(slots: Vec<Slot>, series: VersionSeries) -> Copier {
        Copier {
            slots,
            at: 0,
            db: 0,
            cursor: Cursor::START,
            begun: false,
            changed: BTreeSet::new(),
            forwarded: BTreeSet::new(),
            // Valkey moves none.
            has_sent_functions: series != VersionSeries::Redis,
            target_db: 0,
            series,
        }
    }

    pub fn is_done(&self) -> bool {
        self.at == self.slots.len()
    }

    /// Copies a slice of the keys into `out`.
    pub fn copy(&mut self, engine: &Engine, out: &mut BytesMut) {
        if !std::mem::replace(&mut self.has_sent_functions, true) {
            for code in engine.function_library_codes() {
                encode_command(out, [&b"FUNCTION"[..], b"LOAD", b"REPLACE", &code].into_iter());
            }
        }
        let end = out.len() + SLICE_BYTES;
        while !self.is_done() && out.len() < end {
            self.step(engine, out);
        }
    }

    /// What follows goes over another connection, which has the first database selected.
    pub fn change_connection(&mut self) {
        self.target_db = 0;
    }

    fn step(&mut self, engine: &Engine, out: &mut BytesMut) {
        let Some(slot) = self.slots.get(self.at).copied() else { return };
        if self.db == engine.data.keyspace.databases() {
            for (db, key) in std::mem::take(&mut self.changed) {
                self.select(db, out);
                put_key(engine, db, &key, Form::Cheapest(self.series), out);
            }
            (self.at, self.db, self.cursor, self.begun) = (self.at + 1, 0, Cursor::START, false);
            return;
        }
        self.begun = true;
        let (db, series) = (engine.data.keyspace.db(self.db), self.series);
        if db.slot_len(slot) > 0 {
            self.select(self.db, out);
        }
        self.cursor = match db.slot_len(slot) {
            0 => Cursor::START,
            _ => db.scan_slot(slot, self.cursor, KEYS_PER_STEP, |entry| {
                put_entry(entry, Form::Cheapest(series), out)
            }),
        };
        if self.cursor == Cursor::START {
            self.db += 1;
        }
    }

    /// Sends a batch of this server's writes, as far as they concern slots that have been copied, and remembers the keys
    /// that it has changed in the slot that is being copied.
    pub fn forward(&mut self, engine: &Engine, writes: &Writes<'_>, out: &mut BytesMut) {
        for (db, slot, command) in &writes.commands {
            if self.place_of(*slot).is_some_and(|place| place < self.at) {
                self.select(*db, out);
                out.extend_from_slice(command);
                self.forwarded.insert(*slot);
            }
        }
        let Some(changes) = &writes.changes else { return };
        let mut forwarded = std::mem::take(&mut self.forwarded);
        if changes.contains(&Change::BeyondKeys) {
            // A command without keys is not forwarded, and may have changed any of them.
            forwarded.clear();
        }
        let mut missed = BTreeSet::new();
        for change in changes {
            let Change::Key(db, key) = *change else { continue };
            let slot = slot_of(key);
            match self.place_of(slot) {
                Some(place) if place == self.at && self.begun => _ = self.changed.insert((db, key.to_vec())),
                Some(place) if place < self.at && !forwarded.contains(&slot) => _ = missed.insert((db, key)),
                _ => {}
            }
        }
        for (db, key) in missed {
            self.select(db, out);
            put_key(engine, db, key, Form::Cheapest(self.series), out);
        }
    }

    fn place_of(&self, slot: Slot) -> Option<usize> {
        self.slots.binary_search(&slot).ok()
    }

    fn select(&mut self, db: usize, out: &mut BytesMut) {
        if self.target_db != db {
            self.target_db = db;
            put_select(db, out);
        }
    }
}
