//! The source's copy of slots: one after the other, key by key, while commands go on changing them.
//!
//! What happens to a write depends on how far the copy of its slot has come:
//!
//! - If the slot has been copied, the command is forwarded. A command's keys share a slot, so it finds at the
//!   target all that it reads.
//! - If the slot is being copied, the target may lack some of the command's keys. So the changed keys are
//!   remembered, and their values are sent when the scan of the slot is done.
//! - If the slot has not been begun, the write is left out, since the copy will include it.
//!
//! The memory for waiting writes thus depends on the connection, and not on how long the whole copy takes.
//!
//! The large keys of a slot are sent last, in parts, from clones that are all taken when its other keys are
//! done. Writes to the slot wait behind them, and are then forwarded. So a large key is sent only once, even
//! if it keeps changing.
//!
//! The libraries of functions go first, because clients call them for these keys.
//!
//! A site writes batches in place of commands, so it has no commands to forward. The values of its changed
//! keys are sent again instead: once when all slots are copied, and once more at the end, together with the
//! site's log and versions for these slots.

use std::collections::{BTreeSet, VecDeque};

use bytes::BytesMut;
use squall_commands::readers::LargeKey;
use squall_commands::sites::{SiteRange, encode_gaps, record_name};
use squall_commands::{Change, Engine};
use squall_resp::encode_command;
use squall_site::{Record, SlotRange};
use squall_store::rdb::Dialect;
use squall_store::{Cursor, LazyFreeQueue, Slot};

use crate::key_copy::{Form, KeyCopier, KeyInDb, Selection, put_entry, put_key};
use crate::slice;

/// Nothing more is copied while this much waits to be sent.
pub(crate) const WAITING_BYTES_MAX: usize = 1 << 20;
const KEYS_PER_SCAN: usize = 64;

/// A batch of this server's writes.
#[derive(Default)]
pub(crate) struct Writes<'a> {
    /// The encoded commands that have keys, each with its database and its slot.
    pub commands: Vec<(usize, Slot, &'a [u8])>,
    /// What the writes have changed. `None` while a request is unfinished, in which case a later batch has
    /// these changes.
    pub changes: Option<Vec<Change<'a>>>,
}

/// The kind of server that takes the slots.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Make {
    Squall,
    Redis,
    Valkey,
}

pub(crate) struct Copier {
    /// The slots to copy, in ascending order.
    slots: Vec<Slot>,
    /// The index in `slots` of the slot that is being copied. `db` and `cursor` are the position within it.
    at: usize,
    db: usize,
    cursor: Cursor,
    /// Whether the scan of the current slot has begun.
    begun: bool,
    /// Keys that the scan has found when the slice was full. After the last slot, it takes the keys of
    /// `stale`.
    queue: KeyCopier,
    /// The keys that are sent at the end of the current slot: those that have changed since its scan began,
    /// and the large ones.
    changed: BTreeSet<KeyInDb>,
    /// At a site: keys that have changed since they were sent.
    stale: BTreeSet<KeyInDb>,
    /// The slots whose commands have been forwarded since the last batch that had `Writes::changes`.
    forwarded: BTreeSet<Slot>,
    has_sent_functions: bool,
    /// The database that is selected on the connection to the target.
    target: Selection,
    /// What is left to send of the slot before `at`, each item with its database.
    rest: VecDeque<(usize, Rest)>,
    /// The length of the commands in `rest`.
    delayed_bytes: usize,
    /// The longest slice so far. A long one has a key that moves in one piece.
    longest_slice_bytes: usize,
    /// The clones of large keys that have been sent. They are freed in slices, so as not to pause clients.
    sent_clones: LazyFreeQueue,
}

/// A large key that is being sent in parts, or writes that wait behind one.
enum Rest {
    Key(Box<LargeKey>),
    Commands(BytesMut),
}

impl Copier {
    pub fn of(engine: &Engine, slots: Vec<Slot>, target: Make) -> Copier {
        Copier {
            slots,
            at: 0,
            db: 0,
            cursor: Cursor::START,
            begun: false,
            queue: KeyCopier::new(if target == Make::Squall { Form::Cheapest } else { Form::Portable }),
            changed: BTreeSet::new(),
            stale: Default::default(),
            forwarded: BTreeSet::new(),
            // Valkey moves no functions with its slots.
            has_sent_functions: target == Make::Valkey,
            target: Selection { db: Some(0), whole_databases: engine.config.cluster_whole_databases.clone() },
            rest: VecDeque::new(),
            delayed_bytes: 0,
            longest_slice_bytes: 0,
            sent_clones: LazyFreeQueue::default(),
        }
    }

    pub fn is_done(&self) -> bool {
        self.at == self.slots.len()
            && self.rest.is_empty()
            && self.sent_clones.is_empty()
            && self.queue.keys.is_empty()
    }

    /// Whether the slots may get another owner as far as requests across shards are concerned. If not, no further such
    /// request is stored for them, so that a later call succeeds.
    pub fn vacate(&self, engine: &mut Engine) -> bool {
        let slots = Vec::from_iter(self.slots.iter().map(|slot| slot.number()));
        engine.data.cross_shard.vacate(&slots, engine.data.now.mono)
    }

    /// The length of the writes that wait behind large keys.
    pub fn delayed_bytes(&self) -> usize {
        self.delayed_bytes
    }

    /// How far the target is behind the changes, if `waiting_bytes` wait to be sent to it. The longest slice
    /// is left out, so that one huge key does not make the target look too slow.
    pub fn lag_bytes(&self, waiting_bytes: usize) -> usize {
        waiting_bytes.saturating_sub(self.longest_slice_bytes) + self.delayed_bytes
    }

    /// Copies about `bytes` of the keys into `out`.
    pub fn copy(&mut self, engine: &Engine, bytes: usize, out: &mut BytesMut) {
        if !std::mem::replace(&mut self.has_sent_functions, true) {
            for code in engine.scripts.libraries.codes() {
                encode_command(out, [&b"FUNCTION"[..], b"LOAD", b"REPLACE", &code].into_iter());
            }
        }
        let end = out.len() + bytes;
        if !self.sent_clones.free_step(slice::KEYS) {
            return;
        }
        while out.len() < end {
            if !self.rest.is_empty() {
                self.send_rest(out);
            } else if !self.queue.keys.is_empty() {
                self.send_queued(engine, end - out.len(), out);
            } else if let Some(slot) = self.slots.get(self.at) {
                self.scan(engine, *slot, end, out);
            } else {
                break;
            }
        }
        self.longest_slice_bytes = self.longest_slice_bytes.max(out.len() + bytes - end);
    }

    fn send_queued(&mut self, engine: &Engine, bytes: usize, out: &mut BytesMut) {
        let send = |(db, _), copy: BytesMut| self.target.select(db, out).extend_from_slice(&copy);
        self.queue.copy(engine, bytes, None, send);
    }

    /// Whether some of the slots are being replaced by those of another site, so that they cannot move now.
    pub fn awaits_site(&self, engine: &Engine) -> bool {
        self.site_ranges(engine).any(SiteRange::is_being_replaced)
    }

    /// The ranges of this site that contain any of the moving slots.
    fn site_ranges<'a>(&self, engine: &'a Engine) -> impl Iterator<Item = &'a SiteRange> {
        let ranges = engine.site.iter().flat_map(|site| &site.ranges);
        ranges.filter(|range| range.slots.slots().any(|slot| self.place_of(slot).is_some()))
    }

    /// Sends what is left when the slots take no more writes.
    pub fn finish(mut self, engine: &mut Engine, out: &mut BytesMut) {
        // A site keeps its log and versions by range. The ranges are split so that each moves either whole or
        // not at all.
        for run in self.slots.chunk_by(|one, next| one.index() + 1 == next.index()) {
            engine.split_site_around(SlotRange { first: run[0], last: run[run.len() - 1] });
        }
        self.queue.keys.append(&mut self.stale);
        self.send_queued(engine, usize::MAX, out);
        // The target needs the log and the versions to go on exchanging these slots' writes with other sites.
        for range in self.site_ranges(engine) {
            let import = Record::Import(range.to_fields().iter().collect());
            let gaps = range.record_of_gaps(encode_gaps(&engine.data, range.slots));
            for (name, content) in [import].iter().chain(&gaps).map(Record::to_words) {
                encode_command(
                    out,
                    [b"SITES", &b"RECORD"[..], &record_name(name, range.slots), &content].into_iter(),
                );
            }
        }
    }

    /// Sends a part of the next large key, or the next writes that have waited.
    fn send_rest(&mut self, out: &mut BytesMut) {
        let Some((db, rest)) = self.rest.pop_front() else { return };
        self.target.select(db, out);
        match rest {
            Rest::Key(mut key) => {
                let has_more = key.put_next(out);
                if has_more {
                    self.rest.push_front((db, Rest::Key(key)));
                } else {
                    self.sent_clones.push(key.into_value());
                }
            }
            Rest::Commands(commands) => {
                self.delayed_bytes -= commands.len();
                out.extend_from_slice(&commands);
            }
        }
    }

    /// Sends commands for a slot that has been copied. While its large keys are being sent, the commands
    /// wait, because they would act on partial values at the target.
    fn send(&mut self, db: usize, slot: Slot, commands: &[u8], out: &mut BytesMut) {
        if self.rest.is_empty() || slot != self.slots[self.at - 1] {
            return self.target.select(db, out).extend_from_slice(commands);
        }
        self.delayed_bytes += commands.len();
        match self.rest.back_mut() {
            Some((last, Rest::Commands(earlier))) if *last == db && earlier.len() < slice::BYTES => {
                earlier.extend_from_slice(commands)
            }
            _ => self.rest.push_back((db, Rest::Commands(commands.into()))),
        }
    }

    /// Sends the changed and the large keys of the current slot, as they are now.
    fn finish_slot(&mut self, engine: &Engine, out: &mut BytesMut) {
        for (db, key) in std::mem::take(&mut self.changed) {
            if let Some(entry) =
                engine.data.keyspace.db(db).lookup(&key).filter(|entry| LargeKey::suits(engine, entry))
            {
                let key = LargeKey::of(entry, Dialect::COMMON);
                self.rest.push_back((db, Rest::Key(Box::new(key))));
            } else {
                put_key(engine, db, &key, self.queue.form, self.target.select(db, out));
            }
        }
        self.at += 1;
        self.db = 0;
        self.cursor = Cursor::START;
        self.begun = false;
        if self.at == self.slots.len() {
            self.queue.keys.append(&mut self.stale);
        }
    }

    /// Notes that the rest goes over another connection, which has the first database selected.
    pub fn change_connection(&mut self) {
        self.target.db = Some(0);
    }

    /// Takes one step of the scan of a slot. `end` is the length of `out` at which the slice is full.
    fn scan(&mut self, engine: &Engine, slot: Slot, end: usize, out: &mut BytesMut) {
        if self.db == engine.data.keyspace.databases() {
            return self.finish_slot(engine, out);
        }
        self.begun = true;
        let db = engine.data.keyspace.db(self.db);
        if db.slot_len(slot) > 0 {
            self.target.select(self.db, out);
        }
        self.cursor = match db.slot_len(slot) {
            0 => Cursor::START,
            _ => db.scan_slot(slot, self.cursor, KEYS_PER_SCAN, |entry| {
                if LargeKey::suits(engine, entry) {
                    self.changed.insert((self.db, entry.key().to_vec()));
                } else if out.len() >= end {
                    self.queue.keys.insert((self.db, entry.key().to_vec()));
                } else {
                    put_entry(entry, self.queue.form, out);
                }
            }),
        };
        if self.cursor == Cursor::START {
            self.db += 1;
        }
    }

    /// Sends a batch of this server's writes, as far as they concern slots that have been copied, and
    /// remembers the keys that it has changed in the slot that is being copied.
    pub fn forward(&mut self, engine: &Engine, writes: &Writes<'_>, out: &mut BytesMut) {
        let delayed_before = self.delayed_bytes;
        for (db, slot, command) in &writes.commands {
            if self.place_of(*slot).is_some_and(|place| place < self.at) {
                self.send(*db, *slot, command, out);
                self.forwarded.insert(*slot);
            }
        }
        // Once the large keys are sent, as many delayed writes leave here as have just come. Otherwise many
        // clients could add them faster than the slices send them, and the copy would never end. The last
        // ones are left to `copy`, whose caller notices the end.
        while self.delayed_bytes > delayed_before.max(slice::BYTES)
            && self.rest.len() > 1
            && matches!(self.rest[0].1, Rest::Commands(_))
        {
            self.send_rest(out);
        }
        let Some(changes) = &writes.changes else { return };
        let mut forwarded = std::mem::take(&mut self.forwarded);
        if changes.contains(&Change::BeyondKeys) {
            // A command without keys is not forwarded, and may have changed any key. So the forwarded
            // commands do not account for all changes of their slots.
            forwarded.clear();
        }
        // The keys of copied slots that have changed without a forwarded command. Their values are sent
        // again.
        let mut missed = BTreeSet::new();
        for change in changes {
            let Change::Key(db, key) = *change else { continue };
            let slot = engine.data.slot_of_key(db, key);
            match self.place_of(slot) {
                // The scan may have passed this key already, and the target would keep the old value.
                Some(place) if place == self.at && self.begun => {
                    let key = (db, key.to_vec());
                    self.queue.keys.remove(&key);
                    self.changed.insert(key);
                }
                Some(place) if place < self.at && !forwarded.contains(&slot) => _ = missed.insert((db, key)),
                _ => {}
            }
        }
        if engine.site.is_some() {
            return self.stale.extend(missed.into_iter().map(|(db, key)| (db, key.to_vec())));
        }
        for (db, key) in missed {
            let mut copy = BytesMut::new();
            put_key(engine, db, key, self.queue.form, &mut copy);
            self.send(db, engine.data.slot_of_key(db, key), &copy, out);
        }
    }

    /// The index of a slot in `slots`, if it is one of those that move.
    fn place_of(&self, slot: Slot) -> Option<usize> {
        self.slots.binary_search(&slot).ok()
    }
}
