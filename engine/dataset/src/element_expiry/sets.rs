//! How commands read and change sets, whose members may have expired.

use std::borrow::Cow;

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_resp::Args;
use squall_store::{ExpiringCollection, Set};

use crate::element_expiry::{Elements, Names};
use crate::{CommandError, Dataset};

/// A set without its expired members.
pub struct LiveSet<'a> {
    pub set: Cow<'a, Set>,
    /// Members that expire up to this time are hidden.
    pub now: UnixMs,
}

impl LiveSet<'_> {
    #[allow(clippy::len_without_is_empty, reason = "no set is empty")]
    pub fn len(&self) -> usize {
        self.set.len() - self.set.expired_len(self.now)
    }

    pub fn hides(&self, member: &[u8]) -> bool {
        self.set.expiry(member).is_some_and(|at| at <= self.now)
    }

    pub fn contains(&self, member: &[u8]) -> bool {
        self.set.contains(member) && !self.hides(member)
    }

    /// The members without expiry times. Only a server that has to wait for their removal needs a copy.
    pub fn members(&self) -> Cow<'_, Set> {
        if self.set.expired_len(self.now) == 0 {
            return Cow::Borrowed(self.set.members());
        }
        let mut copy = Set::clone(&self.set);
        copy.take_expired(self.now, usize::MAX);
        Cow::Owned(copy.members().clone())
    }
}

impl Dataset {
    /// Looks up a set for reading. It is not empty.
    #[inline]
    pub fn read_set(&mut self, db: usize, key: &[u8]) -> Result<Option<LiveSet<'_>>, CommandError> {
        let now = self.expire_elements_for_read(db, key);
        Ok(self.read::<Set>(db, key)?.map(|set| LiveSet { set, now }).filter(|set| set.len() > 0))
    }
}

impl Elements for Set {
    const NAMES: Names = Names {
        keyword: "MEMBERS",
        plural: "members",
        count: "numMembers",
        remove: "SREM",
        expire_at: "SPEXPIREAT",
        class: EventClass::Set,
        removed_event: "srem",
        expire_event: "sexpire",
        expired_event: "sexpired",
        persist_event: "spersist",
    };

    fn check_and_expire(data: &mut Dataset, db: usize, key: &[u8], _: Args<'_>) -> Result<(), CommandError> {
        data.read_set(db, key).map(drop)
    }

    fn look_up(
        data: &mut Dataset,
        db: usize,
        key: &[u8],
        members: Args<'_>,
    ) -> Result<Vec<Option<Option<UnixMs>>>, CommandError> {
        let live = data.read_set(db, key)?;
        Ok(members
            .iter()
            .map(|member| {
                live.as_ref().filter(|live| live.contains(member)).map(|live| live.set.expiry(member))
            })
            .collect())
    }
}
