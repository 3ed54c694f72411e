//! The shared settings as a value that merges: for each name, the change with the highest version wins. Servers that
//! have merged the same changes, in any order, have the same value.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// Begins a file or a message, and changes with every type in them.
const FORMAT: &[u8] = b"squall-shared-1\n";
/// Beyond these, the oldest scripts are dropped. Clients send a script again after NOSCRIPT.
const SCRIPTS_MAX: usize = 1_000;
const SCRIPT_BYTES_MAX: usize = 4 << 20;
/// Beyond this, the oldest tombstones are replaced by the horizon.
const TOMBSTONES_MAX: usize = 1_000;
/// What an entry takes beside its name and its content.
const ENTRY_BYTES: usize = 128;

/// In the order in which changes are applied.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) enum Kind {
    Parameter,
    User,
    Library,
    /// The last SCRIPT FLUSH. It has no name.
    Flush,
    /// Named by its digest.
    Script,
}

pub(crate) type Name = (Kind, Vec<u8>);

/// A hybrid logical clock: microseconds since 1970, but above all versions that its server knew. Then that server.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Version(u64, u64);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Content {
    /// A value, code, or the rules of a user with the hashes of its passwords.
    Set(Vec<u8>),
    Deleted,
    /// Each server has its own again.
    Forgotten,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    version: Version,
    pub content: Content,
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Settings {
    pub entries: BTreeMap<Name, Entry>,
    /// Tombstones up to this version have been dropped. An entry that is no newer and is not here was deleted.
    horizon: Version,
}

impl Entry {
    pub fn value(&self) -> Option<&[u8]> {
        if let Content::Set(value) = &self.content { Some(value) } else { None }
    }

    fn bytes(&self, (_, name): &Name) -> usize {
        ENTRY_BYTES + name.len() + self.value().map_or(0, <[u8]>::len)
    }
}

impl Settings {
    /// Records a change of this server, and returns it for the others.
    pub fn change(&mut self, changes: Vec<(Name, Content)>, unix_us: u64, server: u64) -> Settings {
        let known = self.entries.values().map(|entry| entry.version).fold(self.horizon, Version::max);
        let version = Version(unix_us.max(known.0.saturating_add(1)), server);
        let mut news = Settings::default();
        for (name, content) in changes {
            news.entries.insert(name, Entry { version, content });
        }
        self.entries.extend(news.entries.clone());
        self.trim();
        news
    }

    /// Returns what has changed here.
    pub fn merge(&mut self, other: Settings) -> BTreeMap<Name, Content> {
        let is_gone = |name: &Name, entry: &mut Entry| {
            entry.version <= other.horizon && !other.entries.contains_key(name)
        };
        // Only users and libraries have tombstones that say "deleted".
        let end = |name: Name, entry: Entry| match (name.0, entry.content) {
            (Kind::User | Kind::Library, Content::Set(_)) => Some((name, Content::Deleted)),
            _ => None,
        };
        let gone = self.entries.extract_if(.., is_gone);
        let mut changes: BTreeMap<_, _> = gone.filter_map(|(name, entry)| end(name, entry)).collect();
        for (name, entry) in other.entries {
            if entry.version > self.entries.get(&name).map_or(self.horizon, |known| known.version) {
                changes.insert(name.clone(), entry.content.clone());
                self.entries.insert(name, entry);
            }
        }
        self.horizon = self.horizon.max(other.horizon);
        self.trim();
        changes.retain(|name, _| name.0 != Kind::Script || self.entries.contains_key(name));
        changes
    }

    fn trim(&mut self) {
        let flushed = self.entries.get(&(Kind::Flush, Vec::new())).map(|flush| flush.version);
        let mut dropped = Vec::new();
        let (mut scripts, mut script_bytes, mut tombstones) = (0, 0, 0);
        let mut newest_first: Vec<_> = self.entries.iter().collect();
        newest_first.sort_by_key(|(_, entry)| std::cmp::Reverse(entry.version));
        for (name, entry) in newest_first {
            if name.0 == Kind::Script {
                (scripts, script_bytes) = (scripts + 1, script_bytes + entry.bytes(name));
                if scripts > SCRIPTS_MAX || script_bytes > SCRIPT_BYTES_MAX || Some(entry.version) < flushed {
                    dropped.push(name.clone());
                }
            } else if entry.value().is_none() {
                tombstones += 1;
                if tombstones > TOMBSTONES_MAX {
                    self.horizon = self.horizon.max(entry.version);
                    dropped.push(name.clone());
                }
            }
        }
        dropped.iter().for_each(|name| drop(self.entries.remove(name)));
    }

    pub fn bytes(&self) -> usize {
        self.entries.iter().map(|(name, entry)| entry.bytes(name)).sum()
    }

    /// Zero without entries. A version stands for its content.
    pub fn digest(&self) -> u64 {
        let mut digest = Xxh3::new();
        for (name, entry) in &self.entries {
            digest.update(&postcard::to_vec(&(name, entry.version)).expect("names have a length"));
        }
        if self.entries.is_empty() { 0 } else { digest.digest() }
    }

    /// The format, a checksum, and the content in the format of the crate `postcard`.
    pub fn encode(&self) -> Vec<u8> {
        let content = postcard::to_vec(self).expect("all sequences have a length");
        [FORMAT, &xxh3_64(&content).to_le_bytes(), &content].concat()
    }

    pub fn decode(bytes: &[u8]) -> Option<Settings> {
        let (checksum, content) = bytes.strip_prefix(FORMAT)?.split_first_chunk()?;
        postcard::from_bytes(content).ok().filter(|_| u64::from_le_bytes(*checksum) == xxh3_64(content))
    }
}
