//! Hashes, without their expired fields.

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_resp::Args;
use squall_store::listpack::Item;
use squall_store::{Hash, HashView};

use super::{Elements, Names};
use crate::{CommandError, Dataset};

/// A hash without its expired fields.
#[derive(Clone, Copy)]
pub struct LiveHash<'a> {
    pub hash: HashView<'a>,
    /// Fields that expire before this time are hidden.
    pub now: UnixMs,
}

impl<'a> LiveHash<'a> {
    pub fn get(self, field: &[u8]) -> Option<Item<'a>> {
        self.hash.get_live(field, self.now)
    }

    pub fn expiry(self, field: &[u8]) -> Option<UnixMs> {
        self.hash.expiry(field)
    }

    pub fn iter(self) -> impl Iterator<Item = (Item<'a>, Item<'a>)> {
        self.hash.iter_live(self.now)
    }
}

impl Dataset {
    /// Looks up a hash for reading.
    pub fn read_hash(&mut self, db: usize, key: &[u8]) -> Result<Option<LiveHash<'_>>, CommandError> {
        let now = self.expire_elements_for_read(db, key);
        let Some(entry) = self.lookup_read(db, key) else { return Ok(None) };
        entry.hash().map(|hash| Some(LiveHash { hash, now })).ok_or(CommandError::WrongType)
    }
}

impl Elements for Hash {
    const NAMES: Names = Names {
        keyword: "FIELDS",
        plural: "fields",
        count: "numFields",
        remove: "HDEL",
        expire_at: "HPEXPIREAT",
        class: EventClass::Hash,
        removed_event: "hdel",
        expire_event: "hexpire",
        expired_event: "hexpired",
        persist_event: "hpersist",
    };

    fn look_up(
        data: &mut Dataset,
        db: usize,
        key: &[u8],
        fields: Args<'_>,
    ) -> Result<Vec<Option<Option<UnixMs>>>, CommandError> {
        let hash = data.read_hash(db, key)?;
        Ok(fields
            .iter()
            .map(|field| hash.filter(|hash| hash.get(field).is_some()).map(|hash| hash.expiry(field)))
            .collect())
    }
}
