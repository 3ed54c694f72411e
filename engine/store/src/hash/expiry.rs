//! Fields with expiry times.

use squall_clock::UnixMs;

use super::{Fields, FieldsWithExpiry, Hash, HashForm};
use crate::collection::ExpiringCollection;
use crate::limits::EncodingLimits;
use crate::listpack::Listpack;
use crate::zset::ZSet;

/// The latest expiry time of a field. The scores of a sorted set and the RDB format can represent all numbers
/// up to it.
pub const FIELD_EXPIRY_MAX: UnixMs = UnixMs((1 << 48) - 2);

impl Hash {
    /// When a field expires, if ever.
    pub fn expiry(&self, field: &[u8]) -> Option<UnixMs> {
        self.view().expiry(field)
    }

    /// Sets or removes the expiry time of an existing field.
    pub fn set_expiry(&mut self, field: &[u8], at: Option<UnixMs>, limits: &EncodingLimits) {
        assert!(at.is_none_or(|at| at <= FIELD_EXPIRY_MAX), "the caller has checked the range");
        match (at, self.expiries_mut()) {
            (Some(at), Some(expiries)) => drop(expiries.insert(field, at.0 as f64, limits)),
            (Some(at), None) => {
                let mut expiries = ZSet::default();
                expiries.insert(field, at.0 as f64, limits);
                let fields = std::mem::replace(self.fields_mut(), Fields::Listpack(Listpack::empty()));
                self.form = HashForm::Expiring(Box::new(FieldsWithExpiry { fields, expiries }));
            }
            (None, Some(expiries)) => drop(expiries.remove(field)),
            (None, None) => {}
        }
    }

    /// When the first field expires, if any does.
    #[inline]
    pub fn next_expiry(&self) -> Option<UnixMs> {
        // Each change of a hash asks this several times, and few hashes have expiry times.
        self.expiries()?;
        self.view().next_expiry()
    }
}

impl ExpiringCollection for Hash {
    fn contains(&self, field: &[u8]) -> bool {
        Hash::contains(self, field)
    }

    fn remove(&mut self, field: &[u8]) -> bool {
        Hash::remove(self, field)
    }

    fn expiry(&self, field: &[u8]) -> Option<UnixMs> {
        Hash::expiry(self, field)
    }

    fn set_expiry(&mut self, field: &[u8], at: Option<UnixMs>, limits: &EncodingLimits) {
        Hash::set_expiry(self, field, at, limits);
    }

    fn expiry_times(&self) -> Option<&ZSet> {
        self.expiries()
    }
}
