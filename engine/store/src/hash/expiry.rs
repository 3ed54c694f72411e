//! Fields with expiry times.

use squall_clock::UnixMs;

use super::{ExpiryOrder, Fields, FieldsWithExpiry, Hash, HashForm};
use crate::collection::ExpiringCollection;
use crate::defrag::Defrag;
use crate::expiry_times::ExpiryTimes;
use crate::limits::EncodingLimits;
use crate::listpack::Listpack;
use crate::zset::ZSet;

/// The latest expiry time of a field. The scores of a sorted set, the stamps of a table and the RDB format can
/// represent all numbers up to it.
pub const FIELD_EXPIRY_MAX: UnixMs = UnixMs((1 << 48) - 2);

/// The expiry times of the fields that have one.
#[derive(Clone, Debug)]
pub(super) enum Expiries {
    /// The names of the fields, with their times as scores.
    OfListpack(ZSet),
    OfTable(ExpiryOrder),
}

impl Expiries {
    pub fn heap_bytes(&self) -> usize {
        match self {
            Expiries::OfListpack(times) => times.heap_bytes(),
            Expiries::OfTable(order) => order.heap_bytes(),
        }
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        match self {
            Expiries::OfListpack(times) => times.defragment(defrag),
            Expiries::OfTable(order) => order.defragment(defrag),
        }
    }

    /// Frees a part of the times of a removed hash; returns false when nothing is left.
    pub fn free_part(&mut self) -> bool {
        match self {
            Expiries::OfListpack(times) => times.free_part(),
            Expiries::OfTable(order) => order.free_part(),
        }
    }
}

impl FieldsWithExpiry {
    fn set_expiry(&mut self, field: &[u8], at: UnixMs, limits: &EncodingLimits) {
        match (&mut self.expiries, &mut self.fields) {
            (Expiries::OfListpack(times), _) => drop(times.insert(field, at.0 as f64, limits)),
            (Expiries::OfTable(order), Fields::Table(table)) => order.set(table, field, Some(at)),
            (Expiries::OfTable(_), Fields::Listpack(_)) => unreachable!("a table never becomes a listpack"),
        }
    }

    fn remove_expiry(&mut self, field: &[u8]) {
        match (&mut self.expiries, &mut self.fields) {
            (Expiries::OfListpack(times), _) => drop(times.remove(field)),
            (Expiries::OfTable(order), Fields::Table(table)) => order.set(table, field, None),
            (Expiries::OfTable(_), Fields::Listpack(_)) => unreachable!("a table never becomes a listpack"),
        }
    }

    /// Moves the times into the table, if the fields have become one.
    pub(super) fn adapt_expiries(&mut self) {
        if let (Expiries::OfListpack(times), Fields::Table(table)) = (&self.expiries, &mut self.fields) {
            let mut order = ExpiryOrder::default();
            for (field, at) in ExpiryTimes::of_scores(times).iter() {
                order.set(table, field.as_bytes(&mut itoa::Buffer::new()), Some(at));
            }
            self.expiries = Expiries::OfTable(order);
        }
    }
}

impl Hash {
    /// When a field expires, if ever.
    pub fn expiry(&self, field: &[u8]) -> Option<UnixMs> {
        self.view().expiry(field)
    }

    /// Sets or removes the expiry time of an existing field.
    pub fn set_expiry(&mut self, field: &[u8], at: Option<UnixMs>, limits: &EncodingLimits) {
        let Some(at) = at else { return self.remove_expiry(field) };
        assert!(at <= FIELD_EXPIRY_MAX, "the caller has checked the range");
        match &mut self.form {
            HashForm::Expiring(hash) => hash.set_expiry(field, at, limits),
            HashForm::Plain(fields) => {
                let fields = std::mem::replace(fields, Fields::Listpack(Listpack::empty()));
                let mut hash = FieldsWithExpiry { fields, expiries: Expiries::OfListpack(ZSet::default()) };
                hash.adapt_expiries();
                hash.set_expiry(field, at, limits);
                self.form = HashForm::Expiring(Box::new(hash));
            }
        }
    }

    #[inline]
    pub(super) fn remove_expiry(&mut self, field: &[u8]) {
        if let HashForm::Expiring(hash) = &mut self.form {
            hash.remove_expiry(field);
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

    fn expiry_times(&self) -> Option<ExpiryTimes<'_>> {
        self.view().expiry_times()
    }
}
