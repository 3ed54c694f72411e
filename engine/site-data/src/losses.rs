//! Writes that may be lost: they are counted by key, and the losing values become commands that bring them back under
//! other names. The node keeps those in a file.
//!
//! ```text
//! RESTORE lost:<unix ms>:<database>:<cause>:<key> 0 <what DUMP returns> REPLACE
//! ECHO lost:<unix ms>:<database>:<cause>:<key>          for a delete, a definition, or a value without room
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use squall_dataset::Dataset;
use squall_resp::encode_command;
use squall_site::{Key, Loser};
use squall_store::rdb;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The size of the file, and of what waits for it.
pub const LOST_VALUES_BYTES_MAX: usize = 32 << 20;
/// Values leave this much for the names of further keys.
pub const LOST_NAMES_BYTES: usize = 4 << 20;
/// What a command takes besides its name and its value.
const COMMAND_BYTES: usize = 80;

#[derive(Clone, Copy)]
pub(crate) enum Cause {
    /// A reconciliation has given up the value of this site, or that of the other one.
    Here,
    There,
    /// This site has prolonged the key, and one with an older protocol has deleted it as expired.
    Expired,
}

impl Cause {
    fn name(self) -> &'static str {
        match self {
            Cause::Here => "here",
            Cause::There => "there",
            Cause::Expired => "expired",
        }
    }
}

#[derive(Default)]
pub struct Losses {
    /// The keys that this process has counted.
    pub keys: u64,
    /// Tells its count from those of other processes. Chosen with the first loss.
    pub id: u64,
    /// The counts of the servers of other sites, by their ids.
    pub elsewhere: BTreeMap<u64, u64>,
    /// The commands that the file lacks, and the number of keys that had no room in them.
    pub commands: BytesMut,
    pub unnamed: u64,
    /// Commands are on their way to the disk.
    pub is_being_written: bool,
}

/// The losses of one reconciliation. It may come to a key more than once.
#[derive(Default)]
pub(crate) struct Reconciled {
    /// A hash of each key, and whether the loser is this site.
    noted: BTreeSet<(u64, bool)>,
    pub losses: Losses,
}

impl Losses {
    /// Of all sites.
    pub fn total(&self) -> u64 {
        self.elsewhere.values().fold(self.keys, |sum, keys| sum.saturating_add(*keys))
    }

    /// Whether the file has all of them.
    pub fn are_kept(&self) -> bool {
        self.commands.is_empty() && !self.is_being_written
    }

    /// Keeps the value that the key has in `data`, which is this site's or the other one's.
    pub(crate) fn keep(&mut self, data: &Dataset, key: Key<'_>, cause: Cause, unix_ms: u64) {
        let is_definition = key.db >= data.keyspace.databases();
        let place = if is_definition { "definition".to_owned() } else { key.db.to_string() };
        let head = format!("lost:{unix_ms}:{place}:{}:", cause.name());
        let name = [head.as_bytes(), key.name].concat();
        let Some(room) = self.room_beside(&name) else { return };
        let entry = (!is_definition && room > 0).then(|| data.keyspace.db(key.db).lookup(key.name)).flatten();
        match entry.map(rdb::dump).filter(|value| value.len() <= room) {
            Some(value) => encode_command(
                &mut self.commands,
                [&b"RESTORE"[..], &name, b"0", &value, b"REPLACE"].into_iter(),
            ),
            None => encode_command(&mut self.commands, [&b"ECHO"[..], &name].into_iter()),
        }
    }

    /// The room for a value. `None`, which is counted, if there is none for its name.
    fn room_beside(&mut self, name: &[u8]) -> Option<usize> {
        let room = LOST_VALUES_BYTES_MAX.checked_sub(self.commands.len() + name.len() + COMMAND_BYTES);
        self.unnamed += u64::from(room.is_none());
        room.map(|room| room.saturating_sub(LOST_NAMES_BYTES))
    }

    /// Takes over what a slice of a reconciliation has noted.
    pub(crate) fn absorb(&mut self, other: &mut Losses) {
        self.keys += std::mem::take(&mut other.keys);
        self.unnamed += std::mem::take(&mut other.unnamed);
        self.commands.unsplit(std::mem::take(&mut other.commands));
    }
}

impl Reconciled {
    /// `both` are this site's dataset and the other one's, before the loss.
    pub fn note(&mut self, key: Key<'_>, loser: Loser, both: (&Dataset, &Dataset)) {
        let (own, theirs) = both;
        if loser == Loser::OtherDatabase {
            for entry in (key.db < theirs.keyspace.databases())
                .then(|| theirs.keyspace.db(key.db).iter())
                .into_iter()
                .flatten()
            {
                self.note(Key { db: key.db, name: entry.key() }, Loser::OtherSite, both);
            }
            return;
        }
        let (id, is_here) = (xxh3_64_with_seed(key.name, key.db as u64), loser == Loser::ThisSite);
        if self.noted.insert((id, is_here)) {
            self.losses.keys += u64::from(!self.noted.contains(&(id, !is_here)));
            let (data, cause) = if is_here { (own, Cause::Here) } else { (theirs, Cause::There) };
            self.losses.keep(data, key, cause, own.now.unix_ms().0);
        }
    }
}
