//! Which fields with tentative expiries a delete of their whole key has to visit.
//!
//! A delete, or a write of another type, removes every field that its author had seen. A field with a history needs that in
//! its log. Visiting all fields each time would take quadratic time: 8,000 fields expire at nyc during a partition, and then
//! nyc deletes the key 8,000 times. But a writer's next removal takes nothing from a field unless the writer has seen
//! another change of it since its last one. So each writer that has removed the key has a set of such changes.

use std::collections::BTreeSet;

use super::name::Name;
use crate::version_vector::{Version, VersionVector, Writer};

/// The writer and the number of a batch, and the field that it has changed.
type FieldChange = (Writer, u64, Name);

/// For each writer that has removed the key, the changes of fields that it had not seen then. This is only a cache: a
/// writer without an entry visits all fields.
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

    /// The fields that a further removal has to visit, whose author `knew` these batches. `None` for a writer's first one.
    pub fn take_fields(&mut self, remover: Writer, knew: &VersionVector) -> Option<BTreeSet<Name>> {
        let (_, unseen) = self.0.iter_mut().find(|(writer, _)| *writer == remover)?;
        let mut fields = BTreeSet::new();
        let known_to_all = (Version::STABLE.writer, Version::STABLE.number);
        for (writer, last) in knew.iter().chain([known_to_all]) {
            let no_name = Name::from(&b""[..]);
            let known = (writer, 0, no_name.clone())..(writer, last + 1, no_name);
            fields.extend(unseen.extract_if(known, |_| true).map(|(.., field)| field));
        }
        Some(fields)
    }
}
