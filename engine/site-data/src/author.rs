//! Writes the effects of this site into the open batch.
//!
//! The keyspace shows a local write before its effects exist, so an [`Author`] only reads keys. The modules
//! for lists, streams, numbers and expiry add the methods for their own effects.

use squall_config::Config;
use squall_dataset::{Dataset, hyperloglog};
use squall_site::{
    Batch, Change, Content, Edit, Effect, Key, Kind, Merging, Operation, Protocol, Step, Writer,
};
use squall_store::{End, Entry, Keyspace, List, Stream, ZSet};

use crate::births::Replacement;
use crate::elements::{content_of, expiry_of, kind_of, try_each_name};
use crate::site::{Shared, SiteData};

/// This server as the writer of one range.
pub(crate) struct Author<'a> {
    pub keyspace: &'a Keyspace,
    pub shared: &'a mut Shared,
    pub now_ms: u64,
    /// The site's count of bytes that were sent for whole values in place of their changes.
    pub whole_bytes: &'a mut u64,
    /// The members whose score [`SiteData::replace_minus_zeros`] has yet to correct.
    minus_zeros: &'a mut Vec<(usize, Vec<u8>, Vec<u8>)>,
    config: &'a Config,
    /// Whether the command puts only what is missing, as SET NX does.
    only_creates: bool,
    /// Whether an effect has put a value since this was last reset.
    pub has_put: bool,
    writer: Writer,
}

impl SiteData<'_> {
    /// The author of the selected range. `None` unless this server is its primary, and the range has a
    /// dataset.
    #[inline]
    pub(crate) fn author(&mut self) -> Option<Author<'_>> {
        let site = &mut *self.site;
        let range = site.ranges.get_mut(site.selected)?;
        Some(Author {
            keyspace: &self.data.keyspace,
            shared: range.shared.as_mut()?,
            now_ms: self.data.now.unix_ms().0,
            whole_bytes: &mut site.whole_bytes,
            minus_zeros: &mut site.minus_zeros,
            config: &self.data.config,
            only_creates: site.only_creates,
            has_put: false,
            writer: range.writer?,
        })
    }

    /// Stores zero for the scores of minus zero that have been sent as zero.
    ///
    /// Only the large encoding of a sorted set can hold minus zero, and the same set may have the small one
    /// at another site. The sites would then differ, so none of them keeps it.
    pub(crate) fn replace_minus_zeros(&mut self) {
        for (db, key, member) in std::mem::take(&mut self.site.minus_zeros) {
            let (database, limits) = self.data.keyspace.db_and_limits(db);
            if let Some(mut entry) = database.lookup_mut(&key) {
                entry.edit(|zset: &mut ZSet| zset.remove(&member).map(|_| zset.insert(&member, 0.0, limits)));
            }
        }
    }
}

impl<'a> Author<'a> {
    /// Returns the effects that `write` writes as a batch, without changing the state of the site. Their
    /// versions go into `scratch`. Panics if `write` writes no effect.
    pub fn describe(
        data: &Dataset,
        scratch: &mut Shared,
        writer: Writer,
        write: impl FnOnce(&mut Author<'_>),
    ) -> Batch {
        write(&mut Author {
            keyspace: &data.keyspace,
            shared: scratch,
            now_ms: data.now.unix_ms().0,
            whole_bytes: &mut 0,
            minus_zeros: &mut Vec::new(),
            config: &data.config,
            only_creates: false,
            has_put: false,
            writer,
        });
        scratch.state.seal().expect("an effect was written")
    }

    /// A number that makes this writer's ids of list elements and stream entries differ from those of others.
    ///
    /// The low three bits are the rank of the site's name, which tells up to eight sites apart. The other
    /// bits come from the random part of the writer, and tell the primaries of one site apart.
    pub fn mark(&self) -> u16 {
        let rank = self.config.site_peers.iter().filter(|peer| peer.site < self.config.site_id).count();
        (self.writer.0 as u16) << 3 | rank as u16
    }

    /// Whether every site knows the second protocol, and so can read edits.
    pub fn is_upgraded(&self) -> bool {
        self.shared.state.ledger.is_upgraded()
    }

    /// Whether another site runs the release before the eighth protocol, and so cannot read the effects of that.
    /// A dataset only stays at the seventh protocol for such a site.
    pub fn has_earlier_release(&self) -> bool {
        self.shared.state.ledger.protocol == Protocol::Seventh
    }

    /// The stored entry of a key, even if it has expired.
    pub fn entry(&self, key: Key<'_>) -> Option<&'a Entry> {
        self.keyspace.db(key.db).lookup(key.name)
    }

    /// Adds an effect to the open batch and to the versions. A batch is opened if there is none.
    #[inline]
    pub fn note(&mut self, key: Key<'_>, change: Change<'_>) {
        self.open_batch();
        self.has_put |= matches!(change, Change::Put { .. });
        if self.only_creates {
            self.note_condition(key, change);
        }
        self.shared.beside.note(&Effect { key, change });
        self.shared.state.note(&Effect { key, change });
    }

    /// Marks the put that follows as conditional, because an expired value of the key may come back:
    ///
    /// 1. A counter of 50 expires at nyc, while fra prolongs it.
    /// 2. A client at nyc runs `SET n 0 NX`, which succeeds.
    /// 3. fra's time cancels the expiry. NX would have found the key, so the replay has to leave that put
    ///    out. Without the mark it would reset the counter.
    ///
    /// The mark is needed even if this site remembers no expiry of the key. fra may have failed over to a
    /// replica that still has the counter, while its old primary has let the expiry become stable.
    #[cold]
    fn note_condition(&mut self, key: Key<'_>, change: Change<'_>) {
        let condition = match change {
            Change::Set { .. } => Change::IfMissing { kind: Kind::String, element: b"" },
            Change::Put { kind, element, .. } => Change::IfMissing { kind, element },
            _ => return,
        };
        if self.has_generations() {
            self.shared.state.note(&Effect { key, change: condition });
        }
    }

    #[inline]
    pub fn open_batch(&mut self) {
        self.shared.state.open(self.writer, &self.config.site_id, self.now_ms);
    }

    /// Writes that the key begins a new generation. Before the third protocol not every site could read that
    /// effect, so this writes nothing and returns false.
    pub fn begin(&mut self, key: Key<'_>, is_birth: bool) -> bool {
        let is_read = self.shared.state.ledger.protocol >= Protocol::Third;
        if is_read {
            self.note(key, Change::Begin { is_birth: is_birth && self.binds_times() });
        }
        is_read
    }

    /// Writes that the key is this string now.
    #[inline]
    pub fn set(&mut self, key: Key<'_>, bytes: &[u8], expires: Option<u64>, is_birth: bool) {
        self.note(key, Change::Set { bytes, expires, is_birth: is_birth && self.binds_times() });
    }

    /// Writes the new content of one element. A score of minus zero is sent as zero.
    pub fn put(&mut self, key: Key<'_>, kind: Kind, element: &[u8], content: &Content, merging: Merging) {
        if kind == Kind::SortedSet
            && content.score().is_some_and(|score| score == 0.0 && score.is_sign_negative())
        {
            self.minus_zeros.push((key.db, key.name.to_vec(), element.to_vec()));
            return self.put(key, kind, element, &Content::of("0"), merging);
        }
        self.note(
            key,
            Change::Put { kind, element, bytes: &content.bytes, expires: content.expires, merging },
        );
    }

    /// Sends a HyperLogLog after PFADD or PFMERGE. It is sent whole, but only once for consecutive changes in
    /// one batch. Returns `None` if the key holds no string.
    pub fn sketch_changed(&mut self, key: Key<'_>) -> Option<()> {
        let string = self.entry(key)?.string()?;
        let digits = &mut itoa::Buffer::new();
        let bytes = string.as_bytes(digits);
        let Shared { state, beside, .. } = &mut *self.shared;
        // The effect does not pass through `note`, but a cache still has to learn that the key is complete.
        beside.evictions.note(&Effect { key, change: Change::Set { bytes, expires: None, is_birth: false } });
        state.open(self.writer, &self.config.site_id, self.now_ms);
        let saved = state.note_sketch(key, bytes, hyperloglog::empty);
        *self.whole_bytes = (*self.whole_bytes + bytes.len() as u64).saturating_sub(saved as u64);
        Some(())
    }

    /// Writes a step on the value that the element shows. Returns false, and writes nothing, if the step
    /// would not have the same result on that one value as on what concurrent values show together. The
    /// caller then sends the result.
    pub fn step(&mut self, key: Key<'_>, kind: Kind, element: &[u8], step: Step) -> bool {
        let on = self.shared.state.versions.base_of(key, kind, element, step);
        let Some(on) = on else { return false };
        self.note(key, Change::Step { kind, element, on, step });
        true
    }

    /// Whether the changes of a key of [`Kind::Whole`] may be sent as edits.
    pub fn is_editable(&self, key: Key<'_>) -> bool {
        self.shared.state.versions.is_editable(key, Kind::Whole, b"")
    }

    /// Writes an encoded edit. Its stamp from the hybrid logical clock orders it after all that this site has
    /// seen.
    pub fn edit(&mut self, key: Key<'_>, kind: Kind, element: &[u8], edit: &[u8]) {
        let stamp = self.shared.state.clock.next(self.now_ms);
        self.note(key, Change::Edit { kind, element, stamp, edit });
    }

    /// Writes an edit of an element that has no places within it, such as a string or a score.
    pub fn edit_element(&mut self, key: Key<'_>, kind: Kind, element: &[u8], operation: Operation<'_>) {
        self.edit(key, kind, element, &Edit { path: Vec::new(), operation }.to_bytes());
    }

    /// Sends a key whole: deletes what this site has seen of it, and puts what it holds now.
    pub fn replace(&mut self, key: Key<'_>) {
        self.replace_as(key, Merging::Newest, Replacement::Rewrite);
    }

    /// Sends a key whole, and says how its values merge with concurrent ones.
    pub fn replace_as(&mut self, key: Key<'_>, merging: Merging, replacement: Replacement) {
        let is_birth = replacement == Replacement::Birth;
        let entry = self.entry(key);
        let expires = entry.and_then(expiry_of);
        // For a string, one effect stands for the delete, the value and the time.
        if let Some(string) = entry.and_then(Entry::string).filter(|_| merging == Merging::Newest) {
            self.set(key, string.as_bytes(&mut itoa::Buffer::new()), expires, is_birth);
            // The time of a SET counts for any key of its name. So a time that was only kept is repeated as a
            // prolongation, which replaces it and is bound to this key. That includes "never", which would
            // otherwise make another site's new one-time code permanent.
            if replacement == Replacement::Rewrite && self.binds_times() {
                self.prolong(key, expires);
            }
            return;
        }
        let Some(entry) = entry else { return self.note(key, Change::DELETE) };
        let is_rewrite = !is_birth && self.binds_times();
        // The delete takes the times that name the origins of the key, so these are read first.
        let state = &self.shared.state;
        let origins =
            is_rewrite.then(|| state.versions.origins(key, self.now_ms, &state.ledger.stable).to_bytes());
        self.note(key, if is_rewrite { Change::DELETE_TO_REWRITE } else { Change::DELETE });
        self.begin(key, is_birth);
        if let Some(list) = entry.collection::<List>() {
            self.pushed(key, &list, End::Tail, list.len());
        } else if let Some(stream) = entry.collection::<Stream>() {
            self.stream_created(key, stream);
        } else {
            try_each_name(entry, |name| {
                self.put(key, kind_of(entry), name, &content_of(entry, name)?, merging);
                Some(())
            })
            .expect("each name has a content");
        }
        // `Expire(None)` would mean "never", and win against the time of a concurrent namesake. Without any word about a
        // time, the key takes that one.
        if expires.is_some() {
            // A rewrite repeats the time of the old key. As a first time, it would also count for a successor that
            // another site has created meanwhile.
            let repeated =
                origins.as_ref().map(|origins| Change::Prolong { expires, origins, is_bound: true });
            self.note(key, repeated.unwrap_or(Change::Expire(expires)));
        }
    }
}
