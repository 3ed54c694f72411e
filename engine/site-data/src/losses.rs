//! Reports writes that may be lost. They are counted by key, and each losing value becomes a command that
//! brings it back under another name. The node keeps those commands in a file for the operator.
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

/// How much the file of lost values keeps when it makes room, and the greatest size of the commands that wait
/// to be written to it.
pub const LOST_VALUES_BYTES_MAX: usize = 32 << 20;
/// The part of the file that values leave free, so that further keys can at least be named.
pub const LOST_NAMES_BYTES: usize = 4 << 20;
/// A reconciliation collects this many bytes of commands for each update of the file. An update waits for
/// a sync, so one for every slice would take far longer than the reconciliation itself.
const BYTES_PER_UPDATE: usize = 4 << 20;
/// The bytes that a command takes besides its name and its value.
const COMMAND_BYTES: usize = 80;

/// Why a value is in the file.
#[derive(Clone, Copy)]
pub(crate) enum Cause {
    /// A reconciliation has given up the value of this site.
    Here,
    /// A reconciliation has given up the value of the other site.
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

/// The count of keys with lost writes, and the losing values that are not in the file yet.
#[derive(Default)]
pub struct Losses {
    /// The number of keys that this process has counted.
    pub keys: u64,
    /// Tells this process's count from those of other processes. It is chosen with the first loss.
    pub id: u64,
    /// The counts of the servers of other sites, by their ids.
    pub elsewhere: BTreeMap<u64, u64>,
    /// The commands that the file lacks.
    pub commands: BytesMut,
    /// The number of keys for which not even the name had room in `commands`.
    pub unnamed: u64,
    /// Whether commands are on their way to the disk.
    pub is_being_written: bool,
}

/// The losses of one reconciliation. It may come to a key more than once, but counts each key only once.
#[derive(Default)]
pub(crate) struct Reconciled {
    /// A hash of each key, and whether the loser is this site.
    noted: BTreeSet<(u64, bool)>,
    /// The losses of the current slice. They stay apart, so that a large value has all the room of the file.
    losses: Losses,
    /// The losses of earlier slices that have not been handed over. If the reconciliation is given up, they
    /// are dropped with it, since no value is lost before its result is installed.
    collected: Losses,
    /// The reconciliation could end, if its losing values were on the disk.
    awaits_file: bool,
}

impl Losses {
    /// The number of keys that all sites together have counted.
    pub fn total(&self) -> u64 {
        self.elsewhere.values().fold(self.keys, |sum, keys| sum.saturating_add(*keys))
    }

    /// Whether the file has all losing values. A reconciliation waits for that before its next slice.
    pub fn are_kept(&self) -> bool {
        self.commands.is_empty() && !self.is_being_written
    }

    /// Adds the command for the value that the key has in `data`, which is this site's dataset or the other
    /// one's. The caller counts the key.
    pub(crate) fn keep(&mut self, data: &Dataset, key: Key<'_>, cause: Cause, unix_ms: u64) {
        let is_definition = key.db >= data.keyspace.databases();
        let place = if is_definition { "definition".to_owned() } else { key.db.to_string() };
        let head = format!("lost:{unix_ms}:{place}:{}:", cause.name());
        let name = [head.as_bytes(), key.name].concat();
        let Some(room) = self.room_beside(&name) else { return };
        let entry = if !is_definition && room > 0 { data.keyspace.db(key.db).lookup(key.name) } else { None };
        match entry.map(rdb::dump).filter(|value| value.len() <= room) {
            Some(value) => encode_command(
                &mut self.commands,
                [&b"RESTORE"[..], &name, b"0", &value, b"REPLACE"].into_iter(),
            ),
            None => encode_command(&mut self.commands, [&b"ECHO"[..], &name].into_iter()),
        }
    }

    /// The room that is left for a value with this name. If not even the name fits, this counts the key as
    /// unnamed and returns `None`.
    fn room_beside(&mut self, name: &[u8]) -> Option<usize> {
        let room = LOST_VALUES_BYTES_MAX.checked_sub(self.commands.len() + name.len() + COMMAND_BYTES);
        self.unnamed += u64::from(room.is_none());
        room.map(|room| room.saturating_sub(LOST_NAMES_BYTES))
    }

    /// Takes over what a reconciliation has noted.
    fn absorb(&mut self, other: &mut Losses) {
        self.keys += std::mem::take(&mut other.keys);
        self.unnamed += std::mem::take(&mut other.unnamed);
        self.commands.unsplit(std::mem::take(&mut other.commands));
    }
}

impl Reconciled {
    /// Each item frees the entry of one key.
    pub fn into_garbage(self) -> impl Iterator<Item = Vec<u8>> {
        self.noted.into_iter().map(|_| Vec::new())
    }

    /// Asks to end the reconciliation. If losing values have to reach the disk first, this returns false, and
    /// they are handed over after the current slice.
    pub fn request_end(&mut self) -> bool {
        self.awaits_file = !self.losses.commands.is_empty() || !self.collected.commands.is_empty();
        !self.awaits_file
    }

    /// Ends a slice, and hands the collected losses over to `of_site` if an update of the file is due.
    pub fn end_slice(&mut self, is_last: bool, of_site: &mut Losses) {
        self.collected.absorb(&mut self.losses);
        let awaits_file = std::mem::take(&mut self.awaits_file);
        if is_last || awaits_file || self.collected.commands.len() >= BYTES_PER_UPDATE {
            of_site.absorb(&mut self.collected);
        }
    }

    /// Counts a key, and keeps the value of the `loser`. `both` are this site's dataset and the other one's,
    /// before the loss.
    pub fn note(&mut self, key: Key<'_>, loser: Loser, both: (&Dataset, &Dataset)) {
        let (own, theirs) = both;
        if loser == Loser::OtherDatabase {
            // A rebased flush may lose any key that the other site has in that database.
            if key.db < theirs.keyspace.databases() {
                for entry in theirs.keyspace.db(key.db).iter() {
                    self.note(Key { db: key.db, name: entry.key() }, Loser::OtherSite, both);
                }
            }
            return;
        }
        let id = xxh3_64_with_seed(key.name, key.db as u64);
        let is_here = loser == Loser::ThisSite;
        if self.noted.insert((id, is_here)) {
            // If both sites lose a write of the key, both values are kept, but the key counts once.
            self.losses.keys += u64::from(!self.noted.contains(&(id, !is_here)));
            let (data, cause) = if is_here { (own, Cause::Here) } else { (theirs, Cause::There) };
            self.losses.keep(data, key, cause, own.now.unix_ms().0);
        }
    }
}
