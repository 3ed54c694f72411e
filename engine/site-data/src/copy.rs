//! The *copy*: the dataset of another site, from the first part of a full sync until it has replaced the live
//! one.
//!
//! 1. The parts arrive as records, and are decoded into a second dataset beside the one that clients see.
//! 2. The primary adds this site's own writes to it, as [`crate::recovery`] describes. Replicas get those
//!    changes as records too.
//! 3. The copy is installed. Outside a cluster that swaps the keyspace. In a cluster other ranges share the
//!    keyspace, so the keys are moved over a few slots at a time.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use squall_dataset::removal::Removal;
use squall_dataset::{Dataset, Role, access_clock};
use squall_site::{Key, Present, Rebase, Record, SlotRange, State};
use squall_store::rdb::{LoadOptions, Loader, Loading};
use squall_store::{Entry, Slot, Stream};

use crate::keys::Keys;
use crate::losses::Reconciled;
use crate::records::{FindLocalCommand, UNREADABLE, merging_caller};
use crate::recovery::{Changes, catch_up};
use crate::site::{Garbage, Shared, SiteRange, is_in};
use crate::stored::RangeReader;

/// One record installs whole slots until they have this many keys, counting the old and the new ones.
const INSTALLED_KEYS: usize = 2_000;

/// The state of a full sync that a range receives. It is empty while there is none.
#[derive(Default)]
pub(crate) struct IncomingCopy {
    /// The parts as they have arrived. A snapshot that begins meanwhile stores them in place of the decoded
    /// dataset.
    pub parts: Vec<Bytes>,
    /// The encoded records that have changed the copy since, which a snapshot stores too.
    pub changes: Vec<Bytes>,
    /// The last slot whose received keys have replaced the live ones. Only a node of a cluster has one.
    pub installed_until: Option<Slot>,
    /// The dataset while it is incomplete.
    decoder: Option<Box<Decoder>>,
    /// The dataset once its last part is decoded.
    received: Option<Box<Received>>,
}

/// Loads the snapshot of another site part by part.
struct Decoder {
    data: Dataset,
    loader: Loader,
    input: BytesMut,
    range: RangeReader,
    /// The number of parts that the loader has got.
    parts: usize,
}

/// A completely received dataset, which no client uses yet.
pub(crate) struct Received {
    pub data: Dataset,
    pub shared: Shared,
    /// How many of [`IncomingCopy::changes`] have been applied to the dataset.
    pub changes: usize,
    /// The database and the name of each stream whose consumer groups still have the other site's positions.
    streams_with_groups: Vec<(usize, Vec<u8>)>,
    /// The same of each stream that has not been searched for late entries yet.
    streams: Vec<(usize, Vec<u8>)>,
}

impl Received {
    pub fn state_and_keys(&mut self) -> (&State, Keys<'_>) {
        (&self.shared.state, Keys { data: &mut self.data, beside: &mut self.shared.beside, list_event: "" })
    }

    /// Applies a record to the copy. No client sees these keys, so their notifications are dropped.
    pub fn change(&mut self, record: &Record, find: FindLocalCommand) -> Result<(), String> {
        let result = self.shared.change(&mut self.data, record, find);
        self.shared.beside.changed_libraries.clear();
        self.data.take_notifications();
        result.map(drop)
    }

    /// Finishes a slice of changes with [`Shared::put_edits_in_order`]. Returns how many steps that took.
    pub fn put_in_order(&mut self) -> usize {
        let steps = self.shared.put_edits_in_order(&mut self.data);
        self.data.take_notifications();
        steps
    }

    /// Tells XREAD which entries of the streams in `slots` are late for the readers of `live`.
    fn note_late_entries(&mut self, live: &mut Dataset, slots: SlotRange) {
        let is_due = |(db, name): &mut (usize, Vec<u8>)| is_in(live, slots, Key { db: *db, name });
        for (db, name) in Vec::from_iter(self.streams.extract_if(.., is_due)) {
            live.stream_readers.note_full_sync(&live.keyspace, &self.data.keyspace, db, &name);
        }
    }

    /// Gives the consumer groups in `slots` the positions that they have in `live`, whose state is `own`.
    /// With the other site's positions, this site's consumers would miss entries or get them twice.
    fn resume_groups(&mut self, live: &Dataset, own: Option<&Shared>, slots: SlotRange) {
        // The first release of sites took the groups as they came, and the records in its files count on
        // that. The groups of a dataset with another origin have nothing to do with the received ones.
        let origin = self.shared.state.ledger.origin;
        if !own.is_some_and(|own| own.state.ledger.is_upgraded() && own.state.ledger.origin == origin) {
            return;
        }
        let is_due = |(db, name): &mut (usize, Vec<u8>)| is_in(live, slots, Key { db: *db, name });
        for (db, name) in self.streams_with_groups.extract_if(.., is_due) {
            if let Some(before) = live.keyspace.db(db).lookup(&name).and_then(Entry::collection::<Stream>) {
                _ = self.data.edit(db, &name, |stream: &mut Stream, _| stream.resume_groups(before));
            }
        }
    }
}

impl IncomingCopy {
    /// Ends the full sync, and queues what is left of the received keys for freeing. Returns all else that the
    /// copy had, which is too much to free in one turn.
    pub fn discard(&mut self, live: &mut Dataset) -> Garbage {
        let IncomingCopy { parts, changes, received, decoder, .. } = std::mem::take(self);
        let complete = received.map(|received| (received.data, received.shared));
        let incomplete = decoder.map(|decoder| (decoder.data, decoder.range.into_incomplete()));
        let (data, shared) = complete.or(incomplete).unzip();
        if let Some(data) = data {
            live.free_dataset_later(data);
        }
        let records = parts.into_iter().chain(changes).map(Vec::from);
        Box::new(records.chain(shared.into_iter().flat_map(Shared::into_pieces)))
    }

    /// Decodes the parts and applies the changes that are new, which after a restart are all of them. `live`
    /// is the dataset that clients see.
    pub fn decode(&mut self, live: &mut Dataset, find: FindLocalCommand) -> Result<(), String> {
        if self.received.is_none() {
            let decoder = self.decoder.get_or_insert_with(|| Decoder::beside(live));
            if !decoder.feed(&self.parts)? {
                return Ok(());
            }
            let Decoder { data, range, loader, .. } = *self.decoder.take().expect("it was just used");
            let shared = range.finish().and_then(|range| range.shared).ok_or(UNREADABLE)?;
            let Loader { streams, streams_with_groups, .. } = loader;
            self.received =
                Some(Box::new(Received { data, shared, changes: 0, streams_with_groups, streams }));
        }
        let received = self.received.as_mut().expect("it is complete");
        while let Some(bytes) = self.changes.get(received.changes) {
            received.changes += 1;
            let Some(Record::FullSyncChanges(changes)) = Record::from_words(Record::CHANGES, bytes) else {
                return Err(UNREADABLE.to_owned());
            };
            changes.iter().try_for_each(|change| received.change(change, find))?;
            received.put_in_order();
        }
        Ok(())
    }

    /// The received dataset with all changes so far. Fails if parts are missing or damaged.
    pub fn received(&mut self, live: &mut Dataset, find: FindLocalCommand) -> Result<&mut Received, String> {
        self.decode(live, find)?;
        self.received.as_deref_mut().ok_or_else(|| "it is not complete".to_owned())
    }
}

impl Decoder {
    fn beside(live: &mut Dataset) -> Box<Decoder> {
        let mut data = Dataset::new(Arc::clone(&live.config), [0; 32], live.now);
        data.keyspace = live.create_keyspace();
        // The copy changes only by records, and must not expire keys by itself.
        data.role = Role::Replica;
        data.caller = merging_caller();
        let access_clock = access_clock::stored_recency(&live.config, live.now);
        let mut loader =
            Loader::new(LoadOptions { drop_expired_at: None, verify_checksum: true, access_clock });
        // Sizing a large database in one piece would stall the clients of the live dataset.
        loader.reserves_keys = false;
        Box::new(Decoder {
            range: RangeReader::new(data.keyspace.hash_seed()),
            data,
            loader,
            input: BytesMut::new(),
            parts: 0,
        })
    }

    /// Decodes those of the parts that are new. Returns true at the end of the snapshot.
    fn feed(&mut self, parts: &[Bytes]) -> Result<bool, String> {
        while let Some(part) = parts.get(self.parts) {
            self.parts += 1;
            self.input.extend_from_slice(part);
            let fed =
                self.loader.feed(&mut self.input, &mut self.data.keyspace).map_err(|it| it.to_string())?;
            let is_complete = fed != Loading::NeedMore;
            // Each field is freed once it is decoded. Together they are a second copy of the log and the versions.
            let fields = match fed {
                Loading::Done(loaded) => loaded.aux.attachments.site.loaded,
                Loading::NeedMore => self.loader.take_site_fields(),
            };
            fields.iter().try_for_each(|field| self.range.feed(field)).ok_or(UNREADABLE)?;
            if is_complete {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl SiteRange {
    /// Returns the next record that installs the copy. A range with all slots needs only the final one. A
    /// smaller range takes several, so that no turn moves too many keys.
    pub fn next_installing_record(&self, data: &Dataset) -> Record {
        let slots = self.slots;
        let installed = self.copy.installed_until;
        let received = self.copy.received.as_ref();
        let mut keys = 0;
        let mut last = None;
        for slot in slots.slots().filter(|slot| Some(*slot) > installed && !slots.is_all()) {
            keys += data.keys_in_slot(slot) + received.map_or(0, |it| it.data.keys_in_slot(slot));
            last = Some(slot);
            if keys >= INSTALLED_KEYS {
                break;
            }
        }
        last.map_or(Record::FullSyncEnd { keeps_own: false, rebase: None }, Record::FullSyncSlots)
    }

    /// Replaces the live keys of the slots up to `last` by the received ones.
    pub(crate) fn install_slots(
        &mut self,
        data: &mut Dataset,
        last: Slot,
        find: FindLocalCommand,
    ) -> Result<(), String> {
        let installed = self.copy.installed_until;
        let received = self.copy.received(data, find)?;
        if !data.config.cluster_enabled || received.shared.beside.slots != self.slots {
            return Err("it has other slots".to_owned());
        }
        received.resume_groups(data, self.shared.as_ref(), SlotRange { last, ..self.slots });
        received.note_late_entries(data, SlotRange { last, ..self.slots });
        for slot in self.slots.slots().filter(|slot| Some(*slot) > installed && *slot <= last) {
            for db in 0..data.keyspace.databases() {
                let theirs = received.data.keyspace.db(db);
                let own = data.keyspace.db(db).slot_iter(slot).map(Entry::key);
                let gone: Vec<Vec<u8>> =
                    own.filter(|name| !theirs.contains(name)).map(<[u8]>::to_vec).collect();
                gone.iter().for_each(|name| _ = data.remove(db, name, Removal::Command));
                for entry in theirs.slot_iter(slot) {
                    data.insert(db, entry.key(), entry.clone_value(), entry.expire_at());
                }
            }
        }
        self.copy.installed_until = installed.max(Some(last));
        Ok(())
    }

    /// Replaces the range's dataset by the copy, and returns the old state for freeing. The caller has to
    /// [discard](IncomingCopy::discard) the rest of the copy.
    ///
    /// `keeps_own` occurs only in logs of the first protocol: the batches that the copy lacks are applied to it here,
    /// in one go, and by each replica for itself. With later protocols they have come as changes already.
    pub(crate) fn install_copy(
        &mut self,
        data: &mut Dataset,
        (keeps_own, rebase): (bool, Option<&Rebase>),
        home: &str,
        find: FindLocalCommand,
    ) -> Result<Option<Shared>, String> {
        let received = self.copy.received(data, find)?;
        home.clone_into(&mut received.shared.home);
        if let Some(own) = self.shared.as_ref().filter(|_| keeps_own) {
            let mut rebaser = None;
            let reconciled = &mut Reconciled::default();
            // The primary and its replicas have to arrive at the same result, so this rebase reads no clock.
            while !catch_up(
                (data, own),
                rebase,
                &mut rebaser,
                Present::TIMELESS,
                &mut Changes::to(received, reconciled, find),
            )? {}
            received.put_in_order();
        }
        if self.slots.is_all() {
            received.resume_groups(data, self.shared.as_ref(), self.slots);
            received.note_late_entries(data, self.slots);
            data.dirty += received.data.keyspace.len() as u64;
            let empty = squall_store::Keyspace::new(0, 0, squall_store::Partitioning::ByHash);
            let old = data.keyspace.take_keys_of(std::mem::replace(&mut received.data.keyspace, empty));
            data.free_later(old);
            data.note_replaced_keys();
        } else {
            self.install_slots(data, self.slots.last, find)?;
        }
        let received = self.copy.received.take().expect("it was just used");
        data.free_dataset_later(received.data);
        Ok(self.shared.replace(received.shared))
    }
}
