//! Another site has removed the last member that it knew of a value, and has created the key again. That replaces the old
//! value, so this site adds its concurrent members to the new one.

use squall_dataset::Dataset;
use squall_site::{
    Batch, Change, Edit, Effect, Key, Kind, Merging, Protocol, Record, SlotRange, Version, Writer,
};

use crate::edits;
use crate::site::{Shared, SiteData};

/// A member that this site has added to a value which is replaced.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Orphan {
    db: usize,
    key: Vec<u8>,
    added: Version,
    /// It is newer than the new value, and so than a member of its name there.
    is_newer: bool,
    edit: Vec<u8>,
}

impl SiteData<'_> {
    /// Before a record of another site merges: the members that it makes orphans.
    pub fn find_orphans(&self, slots: SlotRange, record: &Record) -> Vec<Orphan> {
        let (mut orphans, batches) = (Vec::new(), record.batches());
        let Some(own) = self.site.shared_of(slots).filter(|it| it.state.ledger.protocol >= Protocol::Third)
        else {
            return orphans;
        };
        for (at, batch) in batches.iter().enumerate() {
            let creations =
                batch.effects().filter(|it| is_creation(it.change) && own.state.versions.has(it.key));
            for Effect { key, .. } in creations {
                let mut knew = own.state.ledger.knew(batch.version.writer);
                batches[..=at].iter().for_each(|batch| knew.unite(batch.learned()));
                let members = own.state.versions.members_unknown_to(key, &knew);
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

    /// After that record has merged: the one that adds them again.
    pub fn adopt(&self, slots: SlotRange, orphans: Vec<Orphan>) -> Option<Record> {
        let writer = self.site.range(slots)?.writer?;
        adopt_as(self.data, writer, self.site.shared_of(slots)?, &self.data.config.site_id, orphans)
    }
}

fn is_creation(change: Change<'_>) -> bool {
    matches!(change, Change::Put { merging: Merging::First, .. })
}

/// Whether the first effect that ends the key's value is a creation in the last batch. Members go with a deleted key.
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

/// The orphans of the batches that have come with the dataset `theirs`, which has those of `own`.
pub(crate) fn find_orphans_beside(data: &Dataset, own: &Shared, theirs: &Shared) -> Vec<Orphan> {
    let unseen = theirs.state.versions.orphans().filter(|(_, value, ..)| !own.state.ledger.seen.has(*value));
    unseen.filter_map(|(key, value, name, by)| orphan(data, own, key, (name, by), value)).collect()
}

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
        // The new value may have been emptied, too.
        entry.is_none_or(|entry| has_place(entry).is_some_and(|is_taken| !is_taken || orphan.is_newer))
    });
    orphans.sort_unstable();
    let (now_ms, mut stamp) = (data.now.unix_ms().0, shared.state.clock);
    let effects = orphans.iter().map(|Orphan { db, key, edit, .. }| {
        stamp = stamp.next(now_ms);
        Effect {
            key: Key { db: *db, name: key },
            change: Change::Edit { kind: Kind::Whole, element: b"", stamp, edit },
        }
    });
    (!orphans.is_empty()).then(|| Record::Batch(shared.state.compose((writer, site), now_ms, effects)))
}
