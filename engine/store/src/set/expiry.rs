//! Members with expiry times. As the field of a hash, a member exists until it is removed.

use squall_clock::UnixMs;

use super::{MembersWithExpiry, Set, SetForm};
use crate::collection::ExpiringCollection;
use crate::expiry_times::ExpiryTimes;
use crate::hash::FIELD_EXPIRY_MAX;
use crate::limits::EncodingLimits;
use crate::zset::ZSet;

impl Set {
    /// The members without their expiry times.
    pub fn members(&self) -> &Set {
        match &self.form {
            SetForm::Expiring(set) => &set.members,
            _ => self,
        }
    }

    /// How many members have expired at `now`.
    pub fn expired_len(&self, now: UnixMs) -> usize {
        self.expiries().map_or(0, |expiries| expiries.partition_point(|at, _| at as u64 <= now.0))
    }

    #[inline]
    pub(super) fn expiries(&self) -> Option<&ZSet> {
        match &self.form {
            SetForm::Expiring(set) => Some(&set.expiries),
            _ => None,
        }
    }

    pub(super) fn remove_expiry(&mut self, member: &[u8]) {
        if let SetForm::Expiring(set) = &mut self.form {
            set.expiries.remove(member);
            if set.expiries.is_empty() {
                *self = std::mem::take(&mut set.members);
            }
        }
    }
}

impl ExpiringCollection for Set {
    fn contains(&self, member: &[u8]) -> bool {
        Set::contains(self, member)
    }

    fn remove(&mut self, member: &[u8]) -> bool {
        Set::remove(self, member)
    }

    #[inline]
    fn expiry(&self, member: &[u8]) -> Option<UnixMs> {
        self.expiries()?.score(member).map(|at| UnixMs(at as u64))
    }

    fn set_expiry(&mut self, member: &[u8], at: Option<UnixMs>, limits: &EncodingLimits) {
        let Some(at) = at else { return self.remove_expiry(member) };
        assert!(at <= FIELD_EXPIRY_MAX, "the caller has checked the range");
        let mut set = match std::mem::take(self).form {
            SetForm::Expiring(set) => set,
            form => Box::new(MembersWithExpiry { members: Set { form }, expiries: ZSet::default() }),
        };
        set.expiries.insert(member, at.0 as f64, limits);
        self.form = SetForm::Expiring(set);
    }

    fn expiry_times(&self) -> Option<ExpiryTimes<'_>> {
        self.expiries().map(ExpiryTimes::of_scores)
    }
}
