//! The versions of a string from one SET. Most keys have this form, so it is small and needs no allocation.

use std::sync::Arc;

use super::births::{BatchId, Births, read_batch_id, write_batch_id};
use super::key::KeyVersions;
use super::row::{Form, unpack};
use crate::codec::{Put, Reader};
use crate::effect::Change;
use crate::version_vector::Version;

/// The number that precedes a stored row without a birth. Every release reads that form.
const WITHOUT_BIRTH: u64 = 0;
const WITH_BIRTH: u64 = 2;

#[derive(Clone, Copy, Debug)]
pub(super) struct StringRow {
    pub version: Version,
    pub period: u64,
    /// The expiry time, if `has_expiry`. An `Option` would make every row of the table eight bytes larger.
    expires_ms: u64,
    has_expiry: bool,
    /// With `has_birth`, the key was born so many batches of the same writer before this SET.
    batches_since_birth: u32,
    has_birth: bool,
}

impl StringRow {
    /// The smallest form for such a string. A birth by another writer needs a packed row.
    fn form(version: Version, period: u64, expires: Option<u64>, birth: Option<BatchId>) -> Form {
        let own_birth = birth.filter(|(writer, _)| *writer == version.writer);
        let distance =
            own_birth.and_then(|(_, number)| u32::try_from(version.number.checked_sub(number)?).ok());
        let row = StringRow {
            version,
            period,
            expires_ms: expires.unwrap_or(0),
            has_expiry: expires.is_some(),
            batches_since_birth: distance.unwrap_or(0),
            has_birth: distance.is_some(),
        };
        let Some(batch) = birth.filter(|_| !row.has_birth) else { return Form::Set(row) };
        let mut versions = row.to_versions();
        versions.births = Births::only(batch, period);
        Form::of(Arc::new(versions), true)
    }

    fn expires(&self) -> Option<u64> {
        self.has_expiry.then_some(self.expires_ms)
    }

    fn birth(&self) -> Option<BatchId> {
        self.has_birth
            .then(|| (self.version.writer, self.version.number - u64::from(self.batches_since_birth)))
    }

    /// The row after a SET whose author had seen all of the row `before`. `None` for any other change, and if
    /// the key keeps several births, for which this form has no room.
    #[inline]
    pub fn after(before: Option<&Form>, set: Change<'_>, version: Version, period: u64) -> Option<Form> {
        let Change::Set { expires, is_birth, .. } = set else { return None };
        let sole_birth = |versions: &KeyVersions| {
            let mut batches = versions.births.batches();
            (batches.len() <= 1).then(|| batches.next())
        };
        let birth = match before {
            _ if is_birth => Some((version.writer, version.number)),
            None | Some(Form::Expired(_)) => None,
            Some(Form::Set(string)) => string.birth(),
            Some(Form::Packed { bytes, .. }) => sole_birth(&unpack(bytes))?,
            Some(Form::General(versions)) => sole_birth(versions)?,
        };
        Some(StringRow::form(version, period, expires, birth))
    }

    pub fn to_versions(self) -> KeyVersions {
        let mut versions = KeyVersions::default();
        // The store has the string, so the versions need no bytes.
        versions.note(
            Change::Set { bytes: b"", expires: self.expires(), is_birth: false },
            self.version,
            self.period,
        );
        if let Some(batch) = self.birth() {
            versions.births = Births::only(batch, self.period);
        }
        versions
    }

    /// The number by which [`StringRow::read`] knows what [`StringRow::write`] has written.
    pub fn stored_form(&self) -> u64 {
        if self.has_birth { WITH_BIRTH } else { WITHOUT_BIRTH }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        self.version.write(out);
        out.time(self.expires());
        out.number(self.period);
        if let Some(batch) = self.birth() {
            write_batch_id(batch, out);
        }
    }

    pub fn read(from: &mut Reader<'_>, stored_form: u64) -> Option<Form> {
        let version = Version::read(from)?;
        let expires = from.time()?;
        let period = from.number()?;
        let birth = match stored_form {
            WITHOUT_BIRTH => None,
            WITH_BIRTH => Some(read_batch_id(from)?),
            _ => return None,
        };
        Some(StringRow::form(version, period, expires, birth))
    }
}
