//! ACL LOG: recently denied commands and failed logins, newest first. A repetition within a minute is counted
//! in the existing entry.

use std::collections::VecDeque;

use squall_base::allocation::Buffer;

use super::Denied;
use crate::connection::client_info_line;
use crate::engine::Engine;
use crate::session::Session;
use crate::table::Row;

/// Maximum time between two denials in one entry.
const SAME_WITHIN_MS: u64 = 60_000;

/// Longer names are cut. The log counts as memory, and a user without rights must not be able to evict keys with it.
const NAME_BYTES_MAX: usize = 1024;

/// Where the denied command came from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DenialContext {
    TopLevel,
    Multi,
    Lua,
}

pub(super) struct AclLogEntry {
    pub id: u64,
    pub count: u64,
    pub reason: &'static str,
    pub context: DenialContext,
    pub object: Vec<u8>,
    pub user: Vec<u8>,
    pub client: String,
    pub created_ms: u64,
    pub updated_ms: u64,
}

/// Denials are counted together with an equal one among this many latest entries.
const COMPARED_ENTRIES: usize = 10;

#[derive(Default)]
pub(super) struct AclLog {
    pub entries: VecDeque<AclLogEntry>,
    /// What the entries point to.
    text_bytes: usize,
    next_id: u64,
}

impl AclLogEntry {
    fn text_bytes(&self) -> usize {
        self.object.buffer_bytes() + self.user.buffer_bytes() + self.client.buffer_bytes()
    }
}

impl AclLog {
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.entries.buffer_bytes() + self.text_bytes
    }

    pub fn clear(&mut self) {
        (self.entries, self.text_bytes) = Default::default();
    }

    fn add(&mut self, mut entry: AclLogEntry, len_max: usize) {
        let same = |known: &AclLogEntry| {
            known.reason == entry.reason
                && known.context == entry.context
                && known.object == entry.object
                && known.user == entry.user
                && entry.updated_ms.saturating_sub(known.updated_ms) <= SAME_WITHIN_MS
        };
        match self.entries.iter().take(COMPARED_ENTRIES).position(same) {
            Some(index) => {
                let mut known = self.entries.remove(index).expect("just found");
                self.text_bytes -= known.text_bytes();
                known.count += 1;
                known.updated_ms = entry.updated_ms;
                known.client = entry.client;
                self.entries.push_front(known);
            }
            None => {
                entry.id = self.next_id;
                self.next_id += 1;
                self.entries.push_front(entry);
            }
        }
        self.text_bytes += self.entries[0].text_bytes();
        let dropped = self.entries.drain(len_max.min(self.entries.len())..);
        self.text_bytes -= dropped.map(|entry| entry.text_bytes()).sum::<usize>();
    }
}

impl DenialContext {
    pub fn name(self) -> &'static str {
        match self {
            DenialContext::TopLevel => "toplevel",
            DenialContext::Multi => "multi",
            DenialContext::Lua => "lua",
        }
    }
}

impl Engine {
    pub(super) fn log_denied_command(
        &mut self,
        session: &Session,
        row: &Row,
        denied: Denied,
        context: DenialContext,
    ) {
        let (reason, object) = match denied {
            Denied::Command => ("command", row.full_name.clone().into_bytes()),
            Denied::Key(key) => ("key", key),
            Denied::Channel(channel) => ("channel", channel),
            Denied::Database(number) => ("database", number),
        };
        let user = session.user.clone();
        self.add_to_acl_log(session, reason, object, user, context);
    }

    pub(super) fn log_failed_auth(&mut self, session: &Session, command: &[u8], user: &[u8]) {
        self.add_to_acl_log(session, "auth", command.to_vec(), user.to_vec(), DenialContext::TopLevel);
    }

    fn add_to_acl_log(
        &mut self,
        session: &Session,
        reason: &'static str,
        object: Vec<u8>,
        user: Vec<u8>,
        context: DenialContext,
    ) {
        let now = self.data.now.unix_ms().0;
        let client = client_info_line(self, session, None);
        let client = client[..client.floor_char_boundary(4 * NAME_BYTES_MAX)].to_owned();
        let [object, user] = [object, user].map(|name| name[..name.len().min(NAME_BYTES_MAX)].to_vec());
        let entry = AclLogEntry {
            id: 0,
            count: 1,
            reason,
            context,
            object,
            user,
            client,
            created_ms: now,
            updated_ms: now,
        };
        let len_max = usize::try_from(self.config.acllog_max_len).unwrap_or(usize::MAX);
        self.acl.log.add(entry, len_max);
    }
}
