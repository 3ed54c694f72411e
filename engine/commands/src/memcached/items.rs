//! What Memcached's requests do to items. A key of another type than string counts as missing, but `set` replaces it and
//! `add` does not.

use squall_clock::UnixMs;
use squall_dataset::access_clock;
use squall_dataset::error::OUT_OF_MEMORY;
use squall_memcached::{
    Action, Count, Data, Delete, Expiry, Fetch, Item, Mode, Operation, Outcome, Store, number,
};
use squall_resp::Output;
use squall_store::{Entry, ItemMetadata, StringRef};

use crate::config::EventClass;
use crate::stats::Counters;
use crate::{CommandError, CommandResult, Dataset, Role, Writer};

/// One request in execution.
pub(super) struct Items<'a> {
    pub data: &'a mut Dataset,
    pub db: usize,
    pub now: UnixMs,
    pub counters: &'a mut Counters,
    pub operation: &'a Operation<'a>,
    pub output: &'a mut Output,
}

/// An item without its value.
#[derive(Clone, Copy, Default)]
struct Found {
    metadata: ItemMetadata,
    expire_at: Option<UnixMs>,
}

impl Found {
    #[inline]
    fn of(entry: &Entry) -> Option<Found> {
        entry.string()?;
        Some(Found { metadata: entry.item_metadata().unwrap_or_default(), expire_at: entry.expire_at() })
    }

    /// False if its CAS number has to be lent.
    #[inline]
    fn has_cas(self) -> bool {
        self.metadata.cas != 0 || self.metadata.is_cas_chosen
    }

    #[inline]
    fn ttl(self, now: UnixMs) -> Option<u64> {
        self.expire_at.map(|at| at.0.saturating_sub(now.0).div_ceil(1000))
    }

    /// For a value that was made of the old one: the flags stay, the marks against stampedes do not.
    fn renewed(self) -> Found {
        Found { metadata: ItemMetadata { is_stale: false, is_claimed: false, ..self.metadata }, ..self }
    }

    #[inline]
    fn shown(self, data: Data<'_>, now: UnixMs) -> Item<'_> {
        let ItemMetadata { cas, flags, is_stale, is_claimed, .. } = self.metadata;
        let ttl = self.ttl(now);
        Item { data, flags, cas, earlier_ttl: ttl, ttl, is_stale, was_claimed: is_claimed, ..Item::default() }
    }
}

#[inline]
fn data_of<'a>(entry: Option<&'a Entry>, digits: &'a mut itoa::Buffer) -> Data<'a> {
    match entry.and_then(|entry| Some((entry, entry.string()?))) {
        None => Data::default(),
        Some((entry, long @ (StringRef::Shared(_) | StringRef::LongBuffer(_)))) => {
            Data::Shared { value: long.to_bytes(), key: entry.key() }
        }
        Some((_, short)) => Data::Borrowed(short.as_bytes(digits)),
    }
}

impl Items<'_> {
    #[inline]
    pub fn fetch(&mut self, key: &[u8], fetch: &Fetch) {
        let idle_seconds = if fetch.shows_idle_time { self.idle_seconds(key) } else { 0 };
        let expired_before = self.data.stats.expired_keys;
        let entry = match fetch.is_unnoticed {
            true => self.data.lookup_no_touch(self.db, key),
            false => self.data.lookup_read(self.db, key),
        };
        let found = entry.and_then(|entry| Some((entry, Found::of(entry)?)));
        self.counters.count_fetch(fetch.touch.is_some(), found.is_some());
        let Some((entry, found)) = found else {
            let vivify = fetch.vivify.filter(|_| entry.is_none());
            self.counters.get_expired += self.data.stats.expired_keys - expired_before;
            return match vivify {
                Some(expiry) => self.vivify(key, expiry, fetch.chosen_cas),
                None => self.reply(key, Outcome::Missing),
            };
        };
        let was_fetched = entry.fetch_item(!fetch.is_unnoticed);
        let may_change = fetch.touch.is_some() || fetch.recache.is_some() || found.metadata.is_stale;
        if may_change || fetch.shows_cas && !found.has_cas() {
            return self.fetch_and_change(
                key,
                fetch,
                found,
                Item { idle_seconds, was_fetched, ..Item::default() },
            );
        }
        let mut digits = itoa::Buffer::new();
        let item =
            Item { idle_seconds, was_fetched, ..found.shown(data_of(Some(entry), &mut digits), self.now) };
        self.operation.reply(key, Outcome::Done(&item), self.output);
    }

    /// `before` tells how the item was used until now.
    fn fetch_and_change(&mut self, key: &[u8], fetch: &Fetch, mut found: Found, before: Item<'_>) {
        let (earlier_ttl, earlier_expiry) = (found.ttl(self.now), found.expire_at);
        if let Some(expiry) = fetch.touch {
            found.expire_at = self.resolve(expiry);
        }
        let has_expired = self.is_over(found.expire_at);
        if fetch.touch.is_some() && !has_expired {
            self.set_expire(key, found.expire_at);
        }
        let limit = fetch.recache.and_then(|expiry| self.resolve(expiry));
        let expire_at = if fetch.recaches_before_touch { earlier_expiry } else { found.expire_at };
        let is_due = expire_at.zip(limit).is_some_and(|(at, limit)| at < limit)
            || found.metadata.is_stale && fetch.claims_stale;
        // A plain `mg` is a read, which also runs where nothing may be written.
        let may_write = self.data.role == Role::Primary && self.data.may_change(Writer::CachingRead).is_ok();
        let is_won = is_due && may_write && !found.metadata.is_claimed;
        if is_won {
            self.data.set_item_metadata(self.db, key, ItemMetadata { is_claimed: true, ..found.metadata });
        }
        if fetch.shows_cas {
            found.metadata.cas = self.cas_of(key, found);
        }
        let mut digits = itoa::Buffer::new();
        let shown = found.shown(data_of(self.data.keyspace.db(self.db).lookup(key), &mut digits), self.now);
        let Item { idle_seconds, was_fetched, .. } = before;
        let item = Item { earlier_ttl, is_won, idle_seconds, was_fetched, ..shown };
        self.operation.reply(key, Outcome::Done(&item), self.output);
        if fetch.touch.is_some() && has_expired {
            self.remove(key);
        }
    }

    fn vivify(&mut self, key: &[u8], expiry: Expiry, chosen_cas: Option<u64>) {
        let metadata = ItemMetadata { is_claimed: true, ..ItemMetadata::default() };
        let stored = self.put(key, b"", Found { metadata, expire_at: self.resolve(expiry) }, chosen_cas);
        self.data.keyspace.db(self.db).lookup(key).map(|entry| entry.fetch_item(true));
        let shown = stored.shown(Data::default(), self.now);
        let item = Item { earlier_ttl: None, is_created: true, was_claimed: false, is_won: true, ..shown };
        self.reply(key, Outcome::Done(&item));
    }

    /// Without a `value`, it was too large.
    #[inline]
    pub fn store(&mut self, key: &[u8], store: &Store, value: Option<&[u8]>) {
        let (exists, old) = self.find(key);
        let Some(value) = value else {
            self.counters.store_too_large += 1;
            self.remove_replaced(key, store);
            return self.reply(key, Outcome::TooLarge);
        };
        self.counters.cmd_set += 1;
        let metadata = ItemMetadata {
            flags: store.flags,
            is_stale: false,
            is_claimed: false,
            ..old.unwrap_or_default().metadata
        };
        let mut new = Found { metadata, expire_at: self.resolve(store.expiry) };
        let old = match (store.mode, old) {
            (Mode::Add, _) if exists => return self.reply(key, Outcome::NotStored),
            (Mode::Append | Mode::Prepend, None)
                if let Some(expiry) = store.vivify
                    && !exists
                    && store.cas.is_none() =>
            {
                let expire_at = self.resolve(expiry);
                return self.put_and_reply(key, value, Found { metadata, expire_at }, store);
            }
            (Mode::Replace | Mode::Append | Mode::Prepend, None) => {
                return self.reply(key, Outcome::NotStored);
            }
            (_, None) if store.cas.is_some() => {
                self.counters.cas_misses += 1;
                return self.reply(key, Outcome::Missing);
            }
            (_, old) => old.unwrap_or_default(),
        };
        if let Some(cas) = store.cas {
            let current = self.cas_of(key, old);
            // The server's short numbers wrap around, but any other one that a client has got for this item is older.
            let are_short = !old.metadata.is_cas_chosen && cas.max(current) <= u32::MAX.into();
            let is_older = if are_short { cas != current } else { cas < current };
            if store.invalidates && store.mode == Mode::Set && is_older {
                new.metadata =
                    ItemMetadata { is_stale: true, is_claimed: old.metadata.is_claimed, ..metadata };
                new.expire_at = old.expire_at;
            } else if cas != current {
                self.counters.cas_badval += 1;
                return self.reply(key, Outcome::Exists);
            }
            self.counters.cas_hits += 1;
        }
        match store.mode {
            Mode::Set | Mode::Add | Mode::Replace => self.put_and_reply(key, value, new, store),
            Mode::Append | Mode::Prepend => match self.joined(key, value, store.mode) {
                Some(joined) => self.put_and_reply(key, &joined, old.renewed(), store),
                None => self.reply(key, Outcome::NotStored),
            },
        }
    }

    #[inline]
    fn put_and_reply(&mut self, key: &[u8], value: &[u8], item: Found, store: &Store) {
        let cas = self.put(key, value, item, store.chosen_cas).metadata.cas;
        self.reply(key, Outcome::Done(&Item { cas, stored_len: value.len(), ..Item::default() }));
    }

    /// A store has failed. The client must not read the value that it has meant to replace.
    fn remove_replaced(&mut self, key: &[u8], store: &Store) {
        if store.mode == Mode::Set && store.cas.is_none() && self.find(key).1.is_some() {
            self.remove(key);
        }
    }

    /// In a full server, fails if the request would store a value or create an item.
    pub fn check_room(&mut self, key: &[u8]) -> CommandResult {
        match &self.operation.action {
            Action::Store(store) => self.remove_replaced(key, store),
            Action::Count(Count { vivify: Some(_), .. }) | Action::Fetch(Fetch { vivify: Some(_), .. })
                if !self.find(key).0 => {}
            _ => return Ok(()),
        }
        self.counters.store_no_memory += 1;
        Err(CommandError::line(OUT_OF_MEMORY))
    }

    /// `None` if it would be too large.
    fn joined(&self, key: &[u8], value: &[u8], mode: Mode) -> Option<Vec<u8>> {
        let mut digits = itoa::Buffer::new();
        let old = self.data.keyspace.db(self.db).lookup(key)?.string()?.as_bytes(&mut digits);
        let fits = (old.len() + value.len()) as u64 <= self.data.config.memcached_item_bytes_max;
        fits.then(|| if mode == Mode::Append { [old, value] } else { [value, old] }.concat())
    }

    pub fn delete(&mut self, key: &[u8], delete: &Delete) {
        let Some(old) = self.find(key).1 else {
            self.counters.delete_misses += 1;
            return self.reply(key, Outcome::Missing);
        };
        if delete.cas.is_some_and(|cas| cas != self.cas_of(key, old)) {
            self.counters.delete_misses += 1;
            return self.reply(key, Outcome::Exists);
        }
        self.counters.delete_hits += 1;
        let touch = delete.touch.filter(|_| delete.invalidates);
        let expire_at = touch.map_or(old.expire_at, |expiry| self.resolve(expiry));
        let metadata = ItemMetadata { is_stale: delete.invalidates, is_claimed: false, ..old.metadata };
        if delete.empties {
            self.put(key, b"", Found { metadata, expire_at }, delete.chosen_cas);
        } else if delete.invalidates && !self.is_over(expire_at) {
            self.set_expire(key, expire_at);
            let metadata = self.with_next_cas(metadata, delete.chosen_cas);
            self.data.set_item_metadata(self.db, key, metadata);
        } else {
            self.remove(key);
        }
        self.reply(key, Outcome::Done(&Item::default()));
    }

    pub fn count(&mut self, key: &[u8], count: &Count) {
        let (exists, old) = self.find(key);
        self.counters.count_arithmetic(count.is_decrement, old.is_some());
        let (result, mut new) = match (old, count.vivify) {
            (Some(old), _) => {
                let string = self.data.keyspace.db(self.db).lookup(key).and_then(Entry::string);
                let is_empty = string.is_some_and(|string| string.len() == 0);
                match string.and_then(|string| number(string.as_bytes(&mut itoa::Buffer::new()))) {
                    _ if !is_empty && count.cas.is_some_and(|cas| cas != self.cas_of(key, old)) => {
                        return self.reply(key, Outcome::Exists);
                    }
                    Some(number) if count.is_decrement => (number.saturating_sub(count.delta), old),
                    Some(number) => (number.wrapping_add(count.delta), old),
                    None => return self.reply(key, Outcome::NotANumber),
                }
            }
            (None, Some(_)) if exists => return self.reply(key, Outcome::NotStored),
            (None, Some(expiry)) => {
                (count.initial, Found { expire_at: self.resolve(expiry), ..Found::default() })
            }
            (None, None) => return self.reply(key, Outcome::Missing),
        };
        if let Some(expiry) = count.touch {
            new.expire_at = self.resolve(expiry);
        }
        let mut digits = itoa::Buffer::new();
        let value = digits.format(result).as_bytes();
        let shown =
            self.put(key, value, new.renewed(), count.chosen_cas).shown(Data::Borrowed(value), self.now);
        let item =
            Item { earlier_ttl: old.and_then(|old| old.ttl(self.now)), is_created: old.is_none(), ..shown };
        self.reply(key, Outcome::Done(&item));
    }

    /// Whether the key exists, and the item if it is one.
    #[inline]
    fn find(&mut self, key: &[u8]) -> (bool, Option<Found>) {
        let entry = self.data.lookup_write(self.db, key);
        (entry.is_some(), entry.and_then(|entry| Found::of(&entry)))
    }

    fn cas_of(&mut self, key: &[u8], found: Found) -> u64 {
        if found.has_cas() { found.metadata.cas } else { self.data.lend_cas(self.db, key) }
    }

    /// Replaces the CAS number. The server's own numbers do not count on from one that a client has chosen.
    #[inline]
    fn with_next_cas(&mut self, old: ItemMetadata, chosen: Option<u64>) -> ItemMetadata {
        let cas = chosen.unwrap_or_else(|| self.data.next_cas(if old.is_cas_chosen { 0 } else { old.cas }));
        ItemMetadata { cas, is_cas_chosen: chosen.is_some(), ..old }
    }

    /// Stores an item. It has the CAS number that it replaces, and is returned with its own.
    #[inline]
    fn put(&mut self, key: &[u8], value: &[u8], mut item: Found, chosen_cas: Option<u64>) -> Found {
        item.metadata = self.with_next_cas(item.metadata, chosen_cas);
        self.counters.total_items += 1;
        if self.is_over(item.expire_at) {
            self.remove(key);
        } else {
            self.data.set_item(self.db, key, value, item.expire_at, item.metadata);
            self.data.notify(EventClass::String, "set", self.db, key);
        }
        item
    }

    fn remove(&mut self, key: &[u8]) {
        if self.data.delete(self.db, key) {
            self.data.notify(EventClass::Generic, "del", self.db, key);
            self.data.propagation.replace(&[b"DEL", key]);
        }
    }

    fn set_expire(&mut self, key: &[u8], expire_at: Option<UnixMs>) {
        if self.data.keyspace.db(self.db).lookup(key).is_none_or(|entry| entry.expire_at() == expire_at) {
            return;
        }
        self.data.set_expire(self.db, key, expire_at);
        self.data.notify(
            EventClass::Generic,
            if expire_at.is_some() { "expire" } else { "persist" },
            self.db,
            key,
        );
        match expire_at {
            Some(at) => self.data.propagation.replace(&[
                b"PEXPIREAT",
                key,
                itoa::Buffer::new().format(at.0).as_bytes(),
            ]),
            None => self.data.propagation.replace(&[b"PERSIST", key]),
        }
    }

    fn idle_seconds(&self, key: &[u8]) -> u64 {
        let entry = self.data.keyspace.db(self.db).lookup(key);
        entry.map_or(0, |entry| access_clock::idle_seconds(entry.access(), self.data.now))
    }

    #[inline]
    fn resolve(&self, expiry: Expiry) -> Option<UnixMs> {
        expiry.resolve(self.now.0).map(UnixMs)
    }

    #[inline]
    fn is_over(&self, expire_at: Option<UnixMs>) -> bool {
        expire_at.is_some_and(|at| at <= self.now)
    }

    #[inline]
    fn reply(&mut self, key: &[u8], outcome: Outcome<'_>) {
        self.operation.reply(key, outcome, self.output);
    }
}
