//! A row of the table of versions, and the forms in which it holds the versions of its key.

use std::sync::Arc;

use squall_base::allocation::{allocation_bytes, arc_bytes};

use super::element::Element;
use super::expired_key::ExpiredKey;
use super::key::KeyVersions;
use super::name::Name;
use super::string_row::StringRow;
use crate::codec::{Put, Reader};
use crate::effect::{Kind, Merging};
use crate::store::Key;
use crate::table::Table;

/// The number that precedes a stored row in the general form. `string_row` has the other numbers.
pub(super) const GENERAL_FORM: u64 = 1;

/// A key and its versions.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub db: usize,
    pub name: Name,
    pub form: Form,
}

/// How a row holds the versions of its key. The first three forms save memory in common cases, and each can
/// be turned into the general one.
#[derive(Clone, Debug)]
pub(super) enum Form {
    /// A string and its expiry time, from one SET. Most keys need no more, and no allocation.
    Set(StringRow),
    /// A small key without conflicts, as [`KeyVersions::write`] writes it. That takes a fraction of the memory.
    Packed { bytes: Box<[u8]>, oldest_period: u64 },
    /// A tentative expiry, with no other effect on its key since.
    Expired(Box<ExpiredKey>),
    /// Any other key. A snapshot shares the versions until they change.
    General(Arc<KeyVersions>),
}

impl Row {
    #[inline]
    pub fn key(&self) -> Key<'_> {
        Key { db: self.db, name: &self.name }
    }

    #[inline]
    pub fn memory_bytes(&self) -> usize {
        let of_name = if let Name::Long(name) = &self.name { allocation_bytes(name.len()) } else { 0 };
        Table::<Row>::ROW_BYTES + of_name + self.form.heap_bytes()
    }

    /// Encodes the row. The stored format knows only [`Form::Set`] and the general form.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.number(self.db as u64);
        out.string(&self.name);
        out.number(if let Form::Set(string) = &self.form { string.stored_form() } else { GENERAL_FORM });
        match &self.form {
            Form::General(versions) => versions.write(out),
            Form::Expired(expired) => expired.to_versions().write(out),
            Form::Packed { bytes, .. } => out.extend_from_slice(bytes),
            Form::Set(string) => string.write(out),
        }
    }
}

impl Form {
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        match self {
            Form::Set(_) => 0,
            Form::Packed { bytes, .. } => allocation_bytes(bytes.len()),
            Form::Expired(expired) => expired.bytes,
            Form::General(versions) => arc_bytes(size_of::<KeyVersions>()) + versions.heap_bytes(),
        }
    }

    /// The row's share of [`super::Versions::edit_bytes`].
    #[inline]
    pub fn edit_bytes(&self) -> usize {
        match self {
            Form::Set(_) | Form::Packed { .. } => 0,
            // The key is gone, so the dataset does not bound even its row.
            Form::Expired(expired) => Table::<Row>::ROW_BYTES + expired.bytes,
            // Without its history, the row would be packed or gone. If the limit did not cover it, the two
            // datasets of a reconciliation could take more than twice the limit.
            Form::General(versions) if versions.history.is_some() => {
                Table::<Row>::ROW_BYTES + arc_bytes(size_of::<KeyVersions>()) + versions.unbounded_bytes()
            }
            Form::General(versions) => versions.unbounded_bytes(),
        }
    }

    /// Whether the key or one of its fields has a tentative expiry, or a field has a time that may cancel
    /// one.
    #[inline]
    pub fn follows_expiries(&self) -> bool {
        match self {
            Form::Set(_) | Form::Packed { .. } => false,
            Form::Expired(_) => true,
            Form::General(versions) => versions.follows_expiries(),
        }
    }

    pub fn into_general(self) -> Arc<KeyVersions> {
        match self {
            Form::General(versions) => versions,
            Form::Packed { bytes, .. } => Arc::new(unpack(&bytes)),
            Form::Expired(expired) => Arc::new(expired.to_versions()),
            Form::Set(string) => Arc::new(string.to_versions()),
        }
    }

    /// Chooses the form for these versions. `packs` says that the table is so large that its memory matters
    /// more than the time of a write.
    pub fn of(versions: Arc<KeyVersions>, packs: bool) -> Form {
        if !packs || !versions.is_plain() {
            return Form::General(versions);
        }
        let mut bytes = Vec::with_capacity(128);
        versions.write(&mut bytes);
        Form::Packed { bytes: bytes[..].into(), oldest_period: versions.oldest_period() }
    }

    /// Calls `look` with an element. Returns `None` if the element has no versions.
    pub fn with_element<R>(&self, kind: Kind, name: &[u8], look: impl FnOnce(&Element) -> R) -> Option<R> {
        let place = (kind, name.into());
        match self {
            Form::Set(StringRow { version, period, .. }) => {
                if kind != Kind::String {
                    return None;
                }
                Some(look(&Element::of(*version, Merging::Newest, *period)))
            }
            Form::Packed { bytes, .. } => unpack(bytes).elements.get(&place).map(look),
            Form::Expired(_) => None,
            Form::General(versions) => versions.elements.get(&place).map(look),
        }
    }
}

/// Decodes the bytes of a [`Form::Packed`].
pub(super) fn unpack(bytes: &[u8]) -> KeyVersions {
    KeyVersions::read(&mut Reader(bytes), 0).expect("it was written here")
}
