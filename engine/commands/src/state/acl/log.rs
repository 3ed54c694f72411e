//! ACL LOG: recently denied commands and failed logins, newest first. A repetition within a minute is counted
//! in the existing entry.

use std::collections::VecDeque;

use squall_base::allocation::Buffer;
use squall_clock::Now;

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

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct AclLogEntry {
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
pub(crate) struct AclLog {
    pub entries: VecDeque<AclLogEntry>,
    /// What the entries point to.
    text_bytes: usize,
    next_id: u64,
}

impl AclLogEntry {
    pub fn new(
        reason: &'static str,
        context: DenialContext,
        names: [&[u8]; 2],
        client: &str,
        now: Now,
    ) -> Self {
        let client = client[..client.floor_char_boundary(4 * NAME_BYTES_MAX)].to_owned();
        let [object, user] = names.map(|name| name[..name.len().min(NAME_BYTES_MAX)].to_vec());
        let ms = now.unix_ms().0;
        Self { id: 0, count: 1, reason, context, object, user, client, created_ms: ms, updated_ms: ms }
    }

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

    pub(crate) fn add(&mut self, mut entry: AclLogEntry, len_max: usize) {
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
                known.count += entry.count;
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
