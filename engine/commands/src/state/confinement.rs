//! Keeps a script that runs on lent keys to those keys, and to the commands that need nothing else.
//!
//! Nobody knows beforehand what a script will call. One that goes too far is *abandoned*: its writes are undone,
//! and it runs again on the command thread. So each key is copied before its first write.

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_dataset::budgets::{OVERSHOOT_BYTES_MIN, SMALL_WRITE_BYTES};
use squall_dataset::lending::{BORROWER_DB, copy_of};
use squall_resp::OwnedArgs;
use squall_store::Entry;

use super::acl::user::User;
use super::scripts::ScriptDigest;
use crate::Dataset;
use crate::table::{Call, CommandId, Flag};

/// Copying a larger value costs more than a script gains by another thread.
const COPIED_BYTES_MAX: usize = 256 << 10;

/// The limits of the request that a private engine is running, and what is needed to undo it.
pub(crate) struct Confinement {
    /// The lent keys, sorted.
    pub keys: OwnedArgs,
    /// The client's database and user. There is no user if all users may do everything.
    pub db: usize,
    pub user: Option<Arc<User>>,
    pub has_memory_limit: bool,
    /// The memory of the lent entries before the request.
    pub lent_bytes: usize,
    /// What each written key was before, by its index in `keys`. `None` stands for a missing key.
    pub originals: BTreeMap<usize, Option<Entry>>,
    /// The commands whose statistics may have changed.
    pub commands: Vec<CommandId>,
    /// The scripts that have ended, each with its work in steps.
    pub script_runs: Vec<(ScriptDigest, u64)>,
}

impl Confinement {
    /// Prepares a call, so that it can be undone. Returns false if the request has to be abandoned instead.
    pub fn prepare(&mut self, data: &Dataset, call: &Call<'_>) -> bool {
        let Some(lending) = call.row.lending.filter(|it| it.is_possible(self.has_memory_limit)) else {
            return false;
        };
        // The command thread refuses the call, and records that in ACL LOG.
        if self.user.as_ref().is_some_and(|user| user.check(call, self.db).is_err()) {
            return false;
        }
        // Only the command thread can tell whether this much fits into `maxmemory`.
        let added_bytes = data.keyspace.db(BORROWER_DB).entry_bytes().saturating_sub(self.lent_bytes);
        if added_bytes > OVERSHOOT_BYTES_MIN || call.args.span_bytes() > SMALL_WRITE_BYTES {
            return false;
        }
        self.note_command(call.row.id);
        let writes = call.has(Flag::Write);
        if lending.has_one_key {
            return self.prepare_key(data, call.args.at(1), writes);
        }
        let Some(keys) = call.row.command.find_keys(call.args) else { return false };
        keys.iter().all(|key| self.prepare_key(data, call.args.at(key.index), writes))
    }

    pub fn note_command(&mut self, id: CommandId) {
        if !self.commands.contains(&id) {
            self.commands.push(id);
        }
    }

    fn prepare_key(&mut self, data: &Dataset, key: &[u8], writes: bool) -> bool {
        // A key that was not lent would seem to be missing.
        let Some(index) = self.index_of(key) else { return false };
        if writes && !self.originals.contains_key(&index) {
            let entry = data.keyspace.db(BORROWER_DB).lookup(key);
            if entry.is_some_and(|entry| entry.memory_bytes() > COPIED_BYTES_MAX) {
                return false;
            }
            self.originals.insert(index, entry.map(copy_of));
        }
        true
    }

    fn index_of(&self, key: &[u8]) -> Option<usize> {
        let keys = self.keys.as_args();
        let mut range = 0..keys.len();
        while !range.is_empty() {
            let middle = range.start.midpoint(range.end);
            match keys.at(middle).cmp(key) {
                std::cmp::Ordering::Less => range.start = middle + 1,
                std::cmp::Ordering::Equal => return Some(middle),
                std::cmp::Ordering::Greater => range.end = middle,
            }
        }
        None
    }

    /// Puts the written keys back as they were.
    pub fn undo(&mut self, data: &mut Dataset) {
        for (index, original) in std::mem::take(&mut self.originals) {
            data.keyspace.db_mut(BORROWER_DB).remove(self.keys.as_args().at(index));
            data.put_entries(BORROWER_DB, original);
        }
    }
}
