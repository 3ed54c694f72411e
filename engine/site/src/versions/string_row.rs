//! The versions of a string from one SET. Most keys have this form, so it is small and needs no allocation.

use std::num::NonZeroU64;

use super::births::{BatchId, Births, read_batch_id, write_batch_id};
use super::key::KeyVersions;
use super::{Form, unpack};
use crate::codec::{Put, Reader};
use crate::effect::Change;
use crate::version_vector::{Version, Writer};

/// The number that precedes a stored row without a birth. Every release reads that form.
const WITHOUT_BIRTH: u64 = 0;
const WITH_BIRTH: u64 = 2;

#[derive(Clone, Copy, Debug)]
pub(super) struct StringRow {
    pub version: Version,
    pub period: u64,
    expires: Option<u64>,
    /// The birth of the key, which is this SET or an earlier write. No batch has the number zero, so the
    /// option takes no room.
    birth: Option<(Writer, NonZeroU64)>,
}

impl StringRow {
    fn new(version: Version, period: u64, expires: Option<u64>, birth: Option<BatchId>) -> StringRow {
        let birth = birth.and_then(|(writer, number)| Some((writer, NonZeroU64::new(number)?)));
        StringRow { version, period, expires, birth }
    }

    fn birth(&self) -> Option<BatchId> {
        self.birth.map(|(writer, number)| (writer, number.get()))
    }

    /// The row after a SET whose author had seen all of the row `before`. `None` for any other change, and if
    /// the key keeps several births, for which this form has no room.
    #[inline]
    pub fn after(before: Option<&Form>, set: Change<'_>, version: Version, period: u64) -> Option<StringRow> {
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
        Some(StringRow::new(version, period, expires, birth))
    }

    pub fn to_versions(self) -> KeyVersions {
        let mut versions = KeyVersions::default();
        // The store has the string, so the versions need no bytes.
        versions.note(
            Change::Set { bytes: b"", expires: self.expires, is_birth: false },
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
        if self.birth.is_some() { WITH_BIRTH } else { WITHOUT_BIRTH }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        self.version.write(out);
        out.time(self.expires);
        out.number(self.period);
        if let Some(batch) = self.birth() {
            write_batch_id(batch, out);
        }
    }

    pub fn read(from: &mut Reader<'_>, stored_form: u64) -> Option<StringRow> {
        let version = Version::read(from)?;
        let expires = from.time()?;
        let period = from.number()?;
        let birth = match stored_form {
            WITHOUT_BIRTH => None,
            WITH_BIRTH => Some(read_batch_id(from)?),
            _ => return None,
        };
        Some(StringRow::new(version, period, expires, birth))
    }
}
