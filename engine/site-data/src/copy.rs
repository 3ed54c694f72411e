//! The dataset of another site, from its first part until it has replaced this one. It is loaded beside the keys that
//! clients see, and gets the writes that it lacks there.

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
use crate::site::{Shared, SiteRange, is_in};
use crate::stored::RangeReader;

/// The keys of whole slots are installed, until they are so many.
const INSTALLED_KEYS: usize = 2_000;

#[derive(Default)]
pub(crate) struct IncomingCopy {
    /// A snapshot that begins meanwhile needs these two.
    pub parts: Vec<Bytes>,
    pub changes: Vec<Bytes>,
    /// In a cluster: the keys of the slots up to this one have replaced those that were here.
    pub installed_until: Option<Slot>,
    decoder: Option<Box<Decoder>>,
    received: Option<Box<Received>>,
}

struct Decoder {
    data: Dataset,
    loader: Loader,
    input: BytesMut,
    range: RangeReader,
    /// How many parts and fields it has got.
    parts: usize,
    fields: usize,
}

/// A complete dataset, which no client uses.
pub(crate) struct Received {
    pub data: Dataset,
    pub shared: Shared,
    /// How many of the copy's changes it has.
    pub changes: usize,
    streams_with_groups: Vec<(usize, Vec<u8>)>,
}

impl Received {
    pub fn state_and_keys(&mut self) -> (&State, Keys<'_>) {
        (&self.shared.state, Keys { data: &mut self.data, beside: &mut self.shared.beside, list_event: "" })
    }

    pub fn change(&mut self, record: &Record, find: FindLocalCommand) -> Result<(), String> {
        let result = self.shared.change(&mut self.data, record, find);
        self.shared.beside.changed_libraries.clear();
        self.data.take_notifications();
        result.map(drop)
    }

    /// After a slice of changes. Returns how many steps it took.
    pub fn put_in_order(&mut self) -> usize {
        let steps = self.shared.put_edits_in_order(&mut self.data);
        self.data.take_notifications();
        steps
    }

    /// The consumer groups in these slots go on from where they are in `live`, which has `own` beside its keys.
    fn resume_groups(&mut self, live: &Dataset, own: Option<&Shared>, slots: SlotRange) {
        // The first release has taken the groups as they came, and its files count on that.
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
    /// Frees what is left of a received dataset, and returns what it had beside its keys.
    pub fn discard(&mut self, live: &mut Dataset) -> Option<Shared> {
        let IncomingCopy { received, decoder, .. } = std::mem::take(self);
        let (received, shared) = received.map(|received| (received.data, received.shared)).unzip();
        if let Some(data) = received.or(decoder.map(|decoder| decoder.data)) {
            live.free_dataset_later(data);
        }
        shared
    }

    /// Reads the parts and the changes that are new. `live` is the dataset that clients see.
    pub fn decode(&mut self, live: &mut Dataset, find: FindLocalCommand) -> Result<(), String> {
        if self.received.is_none() {
            let decoder = self.decoder.get_or_insert_with(|| Decoder::beside(live));
            if !decoder.feed(&self.parts)? {
                return Ok(());
            }
            let Decoder { data, range, loader, .. } = *self.decoder.take().expect("it was just used");
            let shared = range.finish().and_then(|range| range.shared).ok_or(UNREADABLE)?;
            let streams_with_groups = loader.streams_with_groups;
            self.received = Some(Box::new(Received { data, shared, changes: 0, streams_with_groups }));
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

    pub fn received(&mut self, live: &mut Dataset, find: FindLocalCommand) -> Result<&mut Received, String> {
        self.decode(live, find)?;
        self.received.as_deref_mut().ok_or_else(|| "it is not complete".to_owned())
    }
}

impl Decoder {
    fn beside(live: &mut Dataset) -> Box<Decoder> {
        let mut data = Dataset::new(Arc::clone(&live.config), [0; 32], live.now);
        (data.keyspace, data.role) = (live.create_keyspace(), Role::Replica);
        data.caller = merging_caller();
        let access_clock = access_clock::stored_recency(&live.config, live.now);
        let mut loader =
            Loader::new(LoadOptions { drop_expired_at: None, verify_checksum: true, access_clock });
        loader.reserves_keys = false;
        Box::new(Decoder {
            range: RangeReader::new(data.keyspace.hash_seed()),
            data,
            loader,
            input: BytesMut::new(),
            parts: 0,
            fields: 0,
        })
    }

    /// True at the end of the file.
    fn feed(&mut self, parts: &[Bytes]) -> Result<bool, String> {
        while let Some(part) = parts.get(self.parts) {
            self.parts += 1;
            self.input.extend_from_slice(part);
            let fed =
                self.loader.feed(&mut self.input, &mut self.data.keyspace).map_err(|it| it.to_string())?;
            let loaded = if let Loading::Done(loaded) = &fed { loaded } else { self.loader.progress() };
            let fields = &loaded.aux.attachments.site.loaded;
            fields[self.fields..].iter().try_for_each(|field| self.range.feed(field)).ok_or(UNREADABLE)?;
            self.fields = fields.len();
            if fed != Loading::NeedMore {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl SiteRange {
    /// In a cluster, the keys of a received dataset are installed in several records. Returns the next one.
    pub fn next_installing_record(&self, data: &Dataset) -> Record {
        let (slots, installed, received) =
            (self.slots, self.copy.installed_until, self.copy.received.as_ref());
        let (mut keys, mut last) = (0, None);
        for slot in slots.slots().filter(|slot| Some(*slot) > installed && !slots.is_all()) {
            keys += data.keys_in_slot(slot) + received.map_or(0, |it| it.data.keys_in_slot(slot));
            last = Some(slot);
            if keys >= INSTALLED_KEYS {
                break;
            }
        }
        last.map_or(Record::FullSyncEnd { keeps_own: false, rebase: None }, Record::FullSyncSlots)
    }

    /// Replaces the keys of the slots up to `last`.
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

    /// With `keeps_own`, the batches that the received dataset still lacks are applied to it first. Returns what the range
    /// had beside its keys.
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
            let (mut rebaser, reconciled) = (None, &mut Reconciled::default());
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
            data.dirty += received.data.keyspace.len() as u64;
            let empty = squall_store::Keyspace::new(0, 0, squall_store::Partitioning::ByHash);
            let old = data.keyspace.take_keys_of(std::mem::replace(&mut received.data.keyspace, empty));
            data.free_later(old);
            data.note_replaced_keys();
        } else {
            self.install_slots(data, self.slots.last, find)?;
        }
        let shared = self.copy.discard(data);
        Ok(std::mem::replace(&mut self.shared, shared))
    }
}
