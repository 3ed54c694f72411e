//! A dataset of one key, and the commands on it.

use squall_site::{
    Batch, Change, Content, Edit, Effect, Key, Kind, Merging, Number, Saved, Segment, State, Step, Store,
    Version, VersionVector, Writer,
};

use crate::document::Document;
use crate::meaning::{self, Command, DOCUMENT, Element, FAR_AHEAD_MS, STRING, Shown, Write, X, Y};

pub const KEY: Key<'static> = Key { db: 0, name: b"k" };

#[derive(Clone, Default, Debug)]
pub struct OneKey(pub Shown, Document);

#[derive(Clone, Debug)]
pub struct Data {
    pub state: State,
    pub store: OneKey,
}

impl OneKey {
    fn element(&self, name: &[u8]) -> Element {
        let whole = if self.0.0.contains_key(&DOCUMENT) { DOCUMENT } else { STRING };
        [whole, X, Y].into_iter().find(|element| element.1 == name).expect("a known element")
    }
}

impl Store for OneKey {
    fn head(&self, _: Key<'_>) -> Option<(Kind, Option<u64>)> {
        self.0.0.keys().next().map(|element| (element.0, self.0.1))
    }

    fn get(&self, _: Key<'_>, name: &[u8]) -> Option<Content> {
        self.0.0.get(&self.element(name)).map(|number| Content::of(number.to_string()))
    }

    fn put(&mut self, key: Key<'_>, kind: Kind, name: &[u8], content: &Content) {
        assert!(self.head(key).is_none_or(|head| head.0 == kind), "a key has one kind");
        let element = if kind == Kind::Whole { DOCUMENT } else { self.element(name) };
        self.0.0.insert(element, content.number().expect("a number"));
        self.1 = Document::first();
    }

    fn has(&self, key: Key<'_>, name: &[u8]) -> bool {
        self.get(key, name).is_some()
    }

    fn edit(&mut self, _: Key<'_>, _: &[u8], edit: &Edit<'_>, _: &mut Vec<u8>) -> bool {
        assert!(self.0.0.contains_key(&DOCUMENT), "only a document is edited");
        self.1.apply(edit).is_some()
    }

    fn edit_string(&mut self, _: Key<'_>, _: impl FnOnce(&mut Vec<u8>)) {
        unreachable!("no command patches a string")
    }

    fn number(&self, _: Key<'_>, _: &[u8], path: &[Segment<'_>]) -> Option<Number> {
        self.1.number(path)
    }

    fn set_number(&mut self, _: Key<'_>, _: &[u8], path: &[Segment<'_>], number: Number) {
        self.1.set_number(path, number);
    }

    fn step(&mut self, _: Key<'_>, _: Kind, name: &[u8], step: Step) {
        let Step::Add(amount) = step else { unreachable!("no command sets a bit") };
        self.0.0.entry(self.element(name)).and_modify(|number| *number += amount);
    }

    fn remove(&mut self, key: Key<'_>, name: &[u8]) {
        self.0.0.remove(&self.element(name));
        if self.0.0.is_empty() {
            self.delete(key);
        }
    }

    fn set_string(&mut self, key: Key<'_>, bytes: &[u8], expires: Option<u64>) {
        self.0 = (Default::default(), expires);
        self.put(key, Kind::String, b"", &Content::of(bytes));
    }

    fn set_expiry(&mut self, _: Key<'_>, expires: Option<u64>) {
        self.0.1 = expires;
    }

    fn delete(&mut self, _: Key<'_>) {
        self.0 = Shown::default();
    }

    fn flush(&mut self, _: usize) {
        self.delete(KEY);
    }

    fn save(&self, _: Key<'_>) -> Saved {
        unreachable!("the key does not expire")
    }

    fn restore(&mut self, _: Key<'_>, _: Option<&Saved>) {
        unreachable!("the key does not expire")
    }

    fn unite(&self, _: Merging, _: &[&[u8]]) -> Option<Vec<u8>> {
        None
    }
}

impl Data {
    pub fn new(origin: u64) -> Data {
        let mut state = State::new(origin, 0);
        state.versions.packs_from = 0;
        Data { state, store: OneKey::default() }
    }

    /// Runs a command as a server does, and adds it to `writes`. `None` if it fails or changes nothing.
    pub fn write(
        &mut self,
        command: Command,
        (site, writer): (&str, Writer),
        unix_ms: u64,
        writes: &mut Vec<Write>,
    ) -> Option<Batch> {
        let (amount, knew) = (1_i64 << writes.len(), self.state.ledger.seen.clone());
        let (content, before, mut on) = (Content::of(amount.to_string()), self.store.head(KEY), None);
        let (stamp, edit) = (self.state.clock.next(unix_ms), &mut Vec::new());
        let origins = self.state.versions.origins(KEY, unix_ms, &self.state.ledger.stable).to_bytes();
        let change = match command {
            Command::Edit(action) => {
                *edit = before.filter(|it| it.0 == Kind::Whole).and(self.store.1.edit_for(action, amount))?;
                self.store.1.apply(&Edit::read(edit)?)?;
                Change::Edit { kind: Kind::Whole, element: b"", stamp, edit }
            }
            Command::PutKeepingTime => {
                let (_, expires) = before?;
                self.store.set_string(KEY, &content.bytes, expires);
                Change::Set { bytes: &content.bytes, expires, is_birth: false }
            }
            Command::Put(STRING) => {
                self.store.set_string(KEY, &content.bytes, None);
                Change::Set { bytes: &content.bytes, expires: None, is_birth: before.is_none() }
            }
            Command::Put((kind, _)) | Command::Increment((kind, _))
                if before.is_some_and(|it| it.0 != kind) =>
            {
                return None;
            }
            Command::Increment((kind, element)) if self.store.get(KEY, element).is_some() => {
                let step = Step::Add(amount);
                self.store.step(KEY, kind, element, step);
                on = meaning::values(&self.known(writes), (kind, element)).last().map(|main| main.version);
                Change::Step {
                    kind,
                    element,
                    on: self.state.versions.base_of(KEY, kind, element, step).expect("sums carry over"),
                    step,
                }
            }
            Command::Put((kind, element)) | Command::Increment((kind, element)) => {
                self.store.put(KEY, kind, element, &content);
                let merging = match command {
                    Command::Put(DOCUMENT) if before.is_none() => Merging::First,
                    Command::Put(_) => Merging::Newest,
                    _ => Merging::Counter,
                };
                Change::Put { kind, element, bytes: &content.bytes, expires: None, merging }
            }
            Command::Remove((kind, element)) => {
                self.store.get(KEY, element)?;
                self.store.remove(KEY, element);
                Change::Remove { kind, element }
            }
            Command::Expire(_) | Command::Delete if before.is_none() => return None,
            Command::Expire(time) => {
                let expires = time.map(|time| time + FAR_AHEAD_MS);
                self.store.set_expiry(KEY, expires);
                Change::Prolong { expires, origins: &origins, is_bound: true }
            }
            Command::Delete | Command::Flush => {
                self.store.delete(KEY);
                if command == Command::Flush { Change::Flush } else { Change::DELETE }
            }
        };
        let begins_or_ends_key = before.is_some() != self.store.head(KEY).is_some();
        self.state.open(writer, site, unix_ms);
        if begins_or_ends_key && matches!(change, Change::Put { .. }) {
            self.state.note(&Effect { key: KEY, change: Change::Begin { is_birth: true } });
        }
        self.state.note(&Effect { key: KEY, change });
        if begins_or_ends_key && matches!(change, Change::Remove { .. }) {
            self.state.note(&Effect { key: KEY, change: Change::DropExpiry });
        }
        let kept_time = before.filter(|_| command == Command::PutKeepingTime).map(|(_, expires)| expires);
        if let Some(expires) = kept_time {
            let origins = &self.state.versions.origins(KEY, unix_ms, &self.state.ledger.stable).to_bytes();
            self.state
                .note(&Effect { key: KEY, change: Change::Prolong { expires, origins, is_bound: true } });
        }
        let command = if kept_time.is_some() { Command::Put(STRING) } else { command };
        let batch = self.state.seal()?;
        writes.push(Write {
            command,
            amount,
            version: batch.version,
            knew,
            on,
            stamp,
            begins_or_ends_key,
            kept_time,
        });
        Some(batch)
    }

    pub fn merge(&mut self, batch: &Batch) {
        self.state.merge(batch, &mut self.store, |_, _| {});
        self.state.versions.put_in_order(&mut self.store);
    }

    fn known<'w>(&self, writes: &'w [Write]) -> Vec<&'w Write> {
        writes.iter().filter(|write| self.state.ledger.seen.has(write.version)).collect()
    }

    /// A site shows what its writes mean, and has the causes of each.
    pub fn check(&self, writes: &[Write]) {
        let known = self.known(writes);
        assert!(known.iter().all(|write| self.state.ledger.seen.covers(&write.knew)), "a cause is missing");
        assert_eq!(self.store.0, meaning::shown(&known), "{known:#?}");
        if self.store.0.0.contains_key(&DOCUMENT) {
            assert_eq!(self.store.1, meaning::document(&known), "{known:#?}");
        }
    }

    /// Whether the key has versions, those of its values, and which edits may have lost theirs.
    pub fn versions(&self) -> (bool, Vec<Version>, Option<&VersionVector>) {
        let versions = &self.state.versions;
        let stable = (self.state.clock.0 > 0).then_some(&self.state.ledger.stable);
        (versions.has(KEY), versions.values(KEY).iter().map(|value| value.2.version).collect(), stable)
    }

    pub fn encoded(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.state.write(&mut bytes);
        bytes
    }
}
