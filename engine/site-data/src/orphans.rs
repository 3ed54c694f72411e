//! Saves the members of a value that another site has emptied and created again.
//!
//! A JSON object, a vector set or an array is one element, and its members are edits that go with their
//! value:
//!
//! 1. fra removes the last member that it knows, which deletes the key there.
//! 2. nyc concurrently adds the member `b`.
//! 3. fra creates the key again. The new value replaces the old one, and with it nyc's edit.
//!
//! Nobody has deleted `b`, which is now an *orphan*. So nyc *adopts* it: it adds `b` to the new value by a
//! new edit. Only the site that has added a member does so, which keeps several sites from writing it again.

use squall_dataset::Dataset;
use squall_site::{
    Batch, Change, Edit, Effect, Key, Kind, Merging, Protocol, Record, SlotRange, Version, Writer,
};

use crate::edits;
use crate::site::{Shared, SiteData};

/// A member that this site has added to a value which another site has replaced.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Orphan {
    db: usize,
    key: Vec<u8>,
    /// The batch that has added the member. Orphans are adopted in this order.
    added: Version,
    /// Whether the member is newer than the new value, and so wins against a member of the same name there.
    is_newer: bool,
    /// The edit that adds the member again, with the content that it has here.
    edit: Vec<u8>,
}

impl SiteData<'_> {
    /// Finds the members that a record of another site will make orphans. This has to precede the merge,
    /// which takes their contents.
    pub fn find_orphans(&self, slots: SlotRange, record: &Record) -> Vec<Orphan> {
        let mut orphans = Vec::new();
        let batches = record.batches();
        // Before the third protocol, removing the last member is a plain delete, which leaves no orphans.
        let Some(own) = self.site.shared_of(slots).filter(|it| it.state.ledger.protocol >= Protocol::Third)
        else {
            return orphans;
        };
        for (at, batch) in batches.iter().enumerate() {
            let creations =
                batch.effects().filter(|it| is_creation(it.change) && own.state.versions.has(it.key));
            for Effect { key, .. } in creations {
                // The ledger has none of the record's batches yet, so what they had learned is added here.
                let mut causal_context = own.state.ledger.knew(batch.version.writer);
                batches[..=at].iter().for_each(|batch| causal_context.unite(batch.learned()));
                let members = own.state.versions.members_unknown_to(key, &causal_context);
                if !members.is_empty() && is_first_replacement(key, &batches[..=at]) {
                    orphans.extend(
                        members
                            .iter()
                            .filter_map(|(name, by)| orphan(self.data, own, key, (name, *by), batch.version)),
                    );
                }
            }
        }
        orphans
    }

    /// Returns the record that adds the orphans again, once the record that has made them has merged. `None`
    /// if there is nothing to add, or if this server is not the primary.
    pub fn adopt(&self, slots: SlotRange, orphans: Vec<Orphan>) -> Option<Record> {
        let writer = self.site.range(slots)?.writer?;
        adopt_as(self.data, writer, self.site.shared_of(slots)?, &self.data.config.site_id, orphans)
    }
}

fn is_creation(change: Change<'_>) -> bool {
    matches!(change, Change::Put { merging: Merging::First, .. })
}

/// Whether the first effect that ends the key's value is a creation in the last of the batches. If a delete
/// comes first, the members go with the key and must not be adopted.
fn is_first_replacement(key: Key<'_>, batches: &[Batch]) -> bool {
    let ends_value = |effect: &Effect<'_>| match effect.change {
        Change::Flush => effect.key.db == key.db,
        Change::Set { .. } | Change::Put { .. } | Change::Delete { .. } | Change::Expired(_) => {
            effect.key == key
        }
        _ => false,
    };
    let first = batches.iter().enumerate().find_map(|(at, it)| Some((at, it.effects().find(ends_value)?)));
    first.is_some_and(|(at, effect)| at + 1 == batches.len() && is_creation(effect.change))
}

/// Finds the orphans of a full sync. `theirs` is the received dataset, into which the batches of `own` have
/// merged already. A value that this site had seen is skipped, because its orphans were adopted when it
/// merged here.
pub(crate) fn find_orphans_beside(data: &Dataset, own: &Shared, theirs: &Shared) -> Vec<Orphan> {
    let unseen = theirs.state.versions.orphans().filter(|(_, value, ..)| !own.state.ledger.seen.has(*value));
    unseen.filter_map(|(key, value, name, by)| orphan(data, own, key, (name, by), value)).collect()
}

/// Describes the member `name`, which the batch `value` has orphaned. Returns `None` if another site has
/// added it, or if `data` no longer shows it.
fn orphan(
    data: &Dataset,
    own: &Shared,
    key: Key<'_>,
    (name, added): (&[u8], Version),
    value: Version,
) -> Option<Orphan> {
    own.state.ledger.site_of(added.writer).filter(|site| *site == own.home)?;
    let edit = edits::to_add(data.keyspace.db(key.db).lookup(key.name)?, name)?;
    Some(Orphan { db: key.db, key: key.name.to_vec(), added, is_newer: added > value, edit })
}

/// Composes the next batch of `writer`, which adds the orphans to the values in `data`. Returns `None` if
/// none of them fits. An orphan does not fit a value of another type, and yields to a newer member of its
/// name.
pub(crate) fn adopt_as(
    data: &Dataset,
    writer: Writer,
    shared: &Shared,
    site: &str,
    mut orphans: Vec<Orphan>,
) -> Option<Record> {
    orphans.retain(|orphan| {
        let entry = data.keyspace.db(orphan.db).lookup(&orphan.key);
        let has_place = |entry| edits::has_place(entry, &Edit::read(&orphan.edit)?.path);
        // A missing key takes the orphan, because the new value may have been emptied too.
        entry.is_none_or(|entry| has_place(entry).is_some_and(|is_taken| !is_taken || orphan.is_newer))
    });
    orphans.sort_unstable();
    if orphans.is_empty() {
        return None;
    }
    let now_ms = data.now.unix_ms().0;
    let mut stamp = shared.state.clock;
    let effects = orphans.iter().map(|Orphan { db, key, edit, .. }| {
        stamp = stamp.next(now_ms);
        Effect {
            key: Key { db: *db, name: key },
            change: Change::Edit { kind: Kind::Whole, element: b"", stamp, edit },
        }
    });
    Some(Record::Batch(shared.state.compose((writer, site), now_ms, effects)))
}
