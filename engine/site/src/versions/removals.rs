//! Which fields with tentative expiries a delete of their whole key has to visit.
//!
//! A delete, or a write of another type, removes every field that its author had seen. A field with a history
//! needs that **removal** in its log. Visiting all fields each time would take quadratic time:
//!
//! 1. During a partition, 8,000 fields expire at nyc.
//! 2. nyc then deletes the key 8,000 times, and each delete is logged for each field.
//!
//! But a writer's next removal takes nothing from a field unless the writer has seen another change of that
//! field since its last removal. So each writer that has removed the key has a set of the changes that it has
//! not removed yet.

use std::collections::BTreeSet;

use super::name::Name;
use crate::version_vector::{Version, VersionVector, Writer};

/// The writer and the number of a batch, and the field that it has changed.
type FieldChange = (Writer, u64, Name);

/// For each writer that has removed the key, the changes of fields that it had not seen then. This is only a
/// cache: the removal of a writer without an entry visits all fields.
#[derive(Clone, Debug, Default)]
pub(super) struct Removals(Vec<(Writer, BTreeSet<FieldChange>)>);

impl Removals {
    /// Notes a change of a field for the next removal of every writer.
    pub fn note_change(&mut self, field: &[u8], by: Version) {
        for (_, unseen) in &mut self.0 {
            unseen.insert((by.writer, by.number, field.into()));
        }
    }

    /// Notes the first removal of a writer, with the changes that it had not seen.
    pub fn add_remover(&mut self, remover: Writer, unseen: BTreeSet<FieldChange>) {
        self.0.push((remover, unseen));
    }

    /// The fields that a further removal has to visit, whose author `knew` these batches. Their changes are
    /// forgotten for that writer. `None` for a writer's first removal, which visits all fields.
    pub fn take_fields(&mut self, remover: Writer, knew: &VersionVector) -> Option<BTreeSet<Name>> {
        let (_, unseen) = self.0.iter_mut().find(|(writer, _)| *writer == remover)?;
        let mut fields = BTreeSet::new();
        // A stable value is in no version vector, but every author has seen it.
        let known_to_all = (Version::STABLE.writer, Version::STABLE.number);
        for (writer, last) in knew.iter().chain([known_to_all]) {
            let no_name = Name::from(&b""[..]);
            let known = (writer, 0, no_name.clone())..(writer, last + 1, no_name);
            fields.extend(unseen.extract_if(known, |_| true).map(|(.., field)| field));
        }
        Some(fields)
    }
}
