//! The expiry of the fields of hashes at a site.
//!
//! The scheduler removes expired fields once the horizon has passed them. A write of a hash does so earlier
//! for the fields that it could meet. If another site has prolonged such a field meanwhile, the field comes
//! back: its expiry is tentative, and the longer time cancels it.

use std::collections::BTreeMap;

use squall_clock::UnixMs;
use squall_dataset::table::{Footprint, Group};
use squall_site::codec::Put;
use squall_site::{Change, Content, Key, Kind, Operation};
use squall_store::{Entry, ExpiringCollection, Hash, Value};

use crate::author::Author;
use crate::capture::SiteCommand;
use crate::elements::{content_of, expiry_of, kind_of, len_of};
use crate::site::SiteData;

/// The most expired fields that a write removes without naming them.
const UNNAMED_FIELDS_MAX: usize = 32;
/// The approximate memory that the tentative expiry of a field takes, besides its value.
const FIELD_HISTORY_BYTES: usize = 1_200;

impl SiteData<'_> {
    /// The name of any key of the database that has fields which had expired at `time`.
    pub(crate) fn key_with_expired_fields(&self, db: usize, time: UnixMs) -> Option<Vec<u8>> {
        self.data.keyspace.db(db).keys_with_expired_fields(time).next().map(<[u8]>::to_vec)
    }

    /// How many of the fields that had expired at `time` may go, so that their tentative expiries exceed `bytes`
    /// by less than one field. The result is at most `count_max`.
    pub(crate) fn fields_that_fit(
        &self,
        key: Key<'_>,
        time: UnixMs,
        count_max: usize,
        bytes: usize,
    ) -> usize {
        let Some(entry) = self.data.keyspace.db(key.db).lookup(key.name) else { return count_max };
        let mut used = 0;
        for (count, name) in expired_names(entry, time, count_max).unwrap_or_default().iter().enumerate() {
            if used >= bytes {
                return count;
            }
            used += FIELD_HISTORY_BYTES + content_of(entry, name).map_or(0, |content| content.bytes.len());
        }
        count_max
    }

    /// Writes a final removal for a field of HDEL or HGETDEL that may only seem to be missing:
    ///
    /// 1. fra prolongs a session in a field, which meanwhile expires at nyc.
    /// 2. The user logs out at nyc. HDEL finds no field, and so changes nothing.
    /// 3. Without an effect, the session would come back with fra's time.
    pub(crate) fn delete_expired_field(&mut self, key: Key<'_>, element: &[u8]) {
        // A key that has expired as a whole is still stored here, and the effect must take nothing from it.
        let is_stored = |entry: &Entry| kind_of(entry) != Kind::Hash || content_of(entry, element).is_some();
        if let Some(mut author) = self.author()
            && author.shared.state.versions.hides_field(key, element)
            && !author.entry(key).is_some_and(is_stored)
        {
            author.note(key, Change::Remove { kind: Kind::Hash, element });
        }
    }

    /// Removes the expired elements of a hash or a set before a command writes it. `names` has all that the
    /// command names. It is `None` for a command of sets, which must not find a hash whose fields have all expired.
    ///
    /// Each expired field needs a history until the other sites have confirmed its expiry. So when many
    /// fields have expired, the write removes only those that it names, and leaves the others to the
    /// scheduler:
    ///
    /// 1. A hash has a million counters with one deadline, which passes.
    /// 2. A client increments one of them before the scheduler has removed the rest.
    /// 3. If that write removed all, their histories would fill the log and drop the links to the other
    ///    sites.
    pub(crate) fn expire_fields_before_write<'a>(
        &mut self,
        key: Key<'_>,
        names: Option<impl Iterator<Item = &'a [u8]>>,
    ) {
        let now = self.data.now.unix_ms();
        if self.key_with_expired_fields(key.db, now).is_none() || !self.select_range_of(key) {
            return;
        }
        // Before the sixth protocol, `keep_later_value` has to see every field before a write does.
        let has_generations = self.author().is_some_and(|author| author.has_generations());
        let entry = self.data.keyspace.db(key.db).lookup(key.name);
        let entry = entry.filter(|entry| has_generations && may_keep_expired_fields(entry, now));
        let Some((entry, names)) = entry.zip(names) else {
            self.remove_expired_fields(key, now, usize::MAX);
            return;
        };
        let key_time = expiry_of(entry);
        let named = names.filter_map(|name| Some((name.to_vec(), content_of(entry, name)?)));
        let contents = BTreeMap::from_iter(named.filter(|(_, it)| it.expires.is_some_and(|at| at <= now.0)));
        if contents.is_empty() {
            return;
        }
        let muted = self.data.propagation.pause_recording(true);
        let fields =
            self.data.remove_named_expired_fields(key.db, key.name, contents.keys().cloned().collect());
        self.data.propagation.resume_recording(muted);
        self.send_expired_fields(key, Kind::Hash, key_time, &fields, contents);
    }

    /// Removes the keys of a write that are hashes with only expired fields, so that the handler finds them missing as
    /// a read does. The expiries of their fields stay tentative.
    #[inline]
    pub(crate) fn remove_emptied_hashes<H: Copy>(&mut self, request: &SiteCommand<'_, H>) {
        let SiteCommand { command, full_name, footprint, db, args, .. } = *request;
        // These may have their destination in another database.
        let spans_databases = matches!(full_name, "move" | "copy");
        if self.data.keyspace.db(db).expiring_collections_len() == 0 && !spans_databases {
            return;
        }
        // Each removed field needs a history, so the commands that can do without are spared that: those of hashes go
        // by single fields, and DEL and a plain SET do not care what the key was.
        let is_plain_set = footprint == Footprint::Set && args.len() == 3;
        if command.group == Group::Hash || footprint == Footprint::Delete || is_plain_set {
            return;
        }
        let selected = self.site.selected;
        let databases = if spans_databases { 0..self.data.keyspace.databases() } else { db..db + 1 };
        for found in command.find_keys(args).unwrap_or_default() {
            for key in databases.clone().map(|db| Key { db, name: args.at(found.index) }) {
                if self.data.is_emptied_key(key.db, key.name) && self.select_range_of(key) {
                    self.remove_expired_fields(key, self.data.now.unix_ms(), usize::MAX);
                }
            }
        }
        self.site.selected = selected;
    }

    /// Removes up to `count` fields that had expired at `time`, and returns their number. The effects go to
    /// the selected range, even if that takes no writes of clients.
    pub(crate) fn remove_expired_fields(&mut self, key: Key<'_>, time: UnixMs, count: usize) -> usize {
        let Some(entry) = self.data.keyspace.db(key.db).lookup(key.name) else { return 0 };
        let kind = kind_of(entry);
        let key_time = expiry_of(entry);
        let contents = expired_fields(entry, time, count).unwrap_or_default();
        let kept =
            contents.iter().filter_map(|(name, it)| self.keep_later_value(key, name, it, time)).count();
        // Replicas get the effects, and not the command that the dataset would record for the removal.
        let muted = self.data.propagation.pause_recording(true);
        let fields = match count - kept {
            0 => Vec::new(),
            left => self.data.remove_expired_elements(key.db, key.name, time, left),
        };
        self.data.propagation.resume_recording(muted);
        self.send_expired_fields(key, kind, key_time, &fields, contents);
        fields.len()
    }

    /// Writes the effects for `fields`, which have just been removed with these `contents` from a key with
    /// `key_time`.
    fn send_expired_fields(
        &mut self,
        key: Key<'_>,
        kind: Kind,
        key_time: Option<u64>,
        fields: &[Vec<u8>],
        mut contents: BTreeMap<Vec<u8>, Content>,
    ) {
        self.data.observer.changes.clear();
        let Some(mut author) = self.author().filter(|_| !fields.is_empty()) else { return };
        for element in fields {
            // A text does not wait for the seventh protocol here. Another site may begin to use that before this one
            // does, and then prolongs a text without putting it.
            match contents.remove(element).filter(|_| author.expires_tentatively()) {
                Some(content) => {
                    author.shared.state.versions.begin_field_history(key, element, content);
                    author.note(key, Change::FieldExpired(element));
                }
                None => author.note(key, Change::Remove { kind, element }),
            }
        }
        match author.entry(key) {
            // The key has gone with its last field. Its time is written again for the fields that may come
            // back, which would otherwise be left without it.
            None if key_time.is_some() && author.expires_tentatively() => author.prolong(key, key_time),
            None => author.note(key, Change::DropExpiry),
            Some(_) => {}
        }
    }

    /// Keeps an expired value of a field from taking a later one with it, before the sixth protocol:
    ///
    /// 1. fra writes a counter with a time, which passes.
    /// 2. nyc, which has not seen it, writes the field afterwards.
    /// 3. The merged field shows fra's time, so removing it as expired would lose nyc's write.
    ///
    /// Such a field gets the time of the later value, and fra removes its own value. For any other field this
    /// does nothing, and returns `None`. From the sixth protocol on, [contests](crate::contests) cover the
    /// case.
    fn keep_later_value(&mut self, key: Key<'_>, field: &[u8], shown: &Content, now: UnixMs) -> Option<()> {
        let mut author = self.author().filter(|author| author.is_upgraded() && !author.has_generations())?;
        let expires = author.shared.state.versions.with_element(key, Kind::Hash, field, |element| {
            let newest =
                element.values.iter().max_by_key(|it| it.version).filter(|_| element.values.len() > 1)?;
            let expires = newest.content.as_ref()?.expires;
            let is_written_after_expiry = Some(newest.version.unix_ms) > shown.expires;
            let is_alive = expires.is_none_or(|at| at > now.0);
            if is_written_after_expiry && is_alive { Some(expires) } else { None }
        })??;
        author.set_field_time(key, field, expires);
        // The key itself may have expired, so this uses a lookup that ignores its time.
        let (database, limits) = self.data.keyspace.db_and_limits(key.db);
        database
            .lookup_mut(key.name)?
            .edit(|hash: &mut Hash| hash.set_expiry(field, expires.map(UnixMs), limits));
        self.data.record_change(key.db, key.name);
        Some(())
    }
}

/// Whether the entry is a hash with so many expired fields that a write should leave them in place.
///
/// The write must not do so if they are all that is left of a key with a time of its own. It then begins a
/// new key, which must not inherit that time.
fn may_keep_expired_fields(entry: &Entry, now: UnixMs) -> bool {
    let Some(value) = entry.next_field_expiry().filter(|at| *at <= now).and_then(|_| entry.value()) else {
        return false;
    };
    let Value::Hash(hash) = &*value else { return false };
    let Some(times) = hash.expiry_times() else { return false };
    // The times are sorted, so one lookup tells whether more than `rank` fields have expired.
    let has_expired = |rank: usize| times.nth(rank).is_some_and(|at| at <= now);
    let has_many = has_expired(UNNAMED_FIELDS_MAX);
    let has_live_field = !has_expired(len_of(entry) - 1);
    has_many && !entry.is_expired(now) && (has_live_field || expiry_of(entry).is_none())
}

/// The first `count` fields that had expired at `time`, with their contents. `None` if the entry is no hash,
/// or has no such field.
fn expired_fields(entry: &Entry, time: UnixMs, count: usize) -> Option<BTreeMap<Vec<u8>, Content>> {
    let names = expired_names(entry, time, count)?;
    names.into_iter().map(|name| content_of(entry, &name).map(|content| (name, content))).collect()
}

/// The names of the fields of [`expired_fields`], in the order of their times.
fn expired_names(entry: &Entry, time: UnixMs, count: usize) -> Option<Vec<Vec<u8>>> {
    let value = entry.next_field_expiry().filter(|at| *at <= time).and_then(|_| entry.value())?;
    let Value::Hash(hash) = &*value else { return None };
    Some(hash.expiry_times()?.expired(time, count))
}

impl Author<'_> {
    /// Writes the expiry time of a field as an edit, which leaves its value and concurrent increments in
    /// place.
    pub fn set_field_time(&mut self, key: Key<'_>, field: &[u8], expires: Option<u64>) {
        let mut time = Vec::new();
        time.time(expires);
        self.edit_element(key, Kind::Hash, field, Operation::Set(&time));
    }

    /// Lets the time from [`Author::set_field_time`] cancel a concurrent expiry of the field.
    pub fn prolong_field(&mut self, key: Key<'_>, element: &[u8], expires: Option<u64>) {
        if self.expires_tentatively() {
            self.confirm_cancellations(key, Some(element));
            let state = &self.shared.state;
            let origins = &mut Vec::new();
            state.versions.field_origins(key, element, &state.ledger.stable).write(origins);
            self.note(key, Change::ProlongField { element, expires, origins });
        }
    }
}
