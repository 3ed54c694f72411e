//! The shared settings of this server, and how far they are applied, saved and exchanged.

pub(crate) mod settings;
pub(crate) mod succession;

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::Mono;

use crate::state::acl::{Acl, DEFAULT_USER};
use crate::state::routing::NodeAddress;
use crate::{CommandError, CommandResult, Config};
use settings::{Content, Kind, Name, Settings};
use succession::Succession;

/// A change that would make all settings larger is refused.
pub(crate) const BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub struct SharedSettings {
    pub(crate) settings: Settings,
    pub(crate) digest: u64,
    /// Whether this process has found any setting in its file.
    pub(crate) has_loaded_any: bool,
    /// Changes of other servers that have no effect here yet. Libraries wait until this server is a primary.
    pub(crate) unapplied: BTreeMap<Name, Content>,
    /// Another server has settings, or a client has changed one.
    pub(crate) is_in_use: bool,
    /// Counts the changes of `settings`.
    pub(crate) generation: u64,
    /// The file has this generation.
    pub saved_generation: u64,
    /// The last attempt to save has found that the server may not write to its directory.
    pub is_read_only: bool,
    pub(crate) exchanges: Exchanges,
    pub(crate) succession: Succession,
    /// False while this server may have missed a change of the users, because it has just started or was cut off. The logins
    /// that it grants meanwhile do not outlast such a change.
    pub(crate) has_current_users: bool,
    /// Whether a member of a group has just got changes in a comparison. Its clients may be waiting for them, so they are
    /// applied at once, and not in the next periodic round.
    pub has_fetched_changes: bool,
    /// The users and parameters that commands have changed without sharing them.
    pub(crate) own_changes: BTreeMap<Name, Origin>,
    /// What commands have changed at this member alone, because it was not in step with its group.
    pub(crate) interim_changes: BTreeSet<Name>,
}

/// Where a user or a parameter came from that has been changed at this server alone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Configuration,
    /// Its deletion leaves no trace, so that short-lived users take no memory.
    Command,
}

/// Which way settings travel between this server and another one. A plain replica may belong to somebody else, so its
/// settings never reach its primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Direction {
    Both,
    FromIt,
    ToIt,
}

#[derive(Default)]
pub(crate) struct Exchanges {
    pub(crate) next: Mono,
    pub(crate) turn: usize,
    /// This process has compared its settings with a server that has the current ones.
    pub(crate) has_caught_up: bool,
    /// This primary is catching up with all its peers at once.
    pub(crate) is_comparing_with_all: bool,
    /// Servers with which a comparison is under way.
    pub(crate) busy: BTreeSet<NodeAddress>,
    /// Changes that are under way to each server.
    pub(crate) sendings: BTreeMap<NodeAddress, usize>,
    /// Servers that still differed after an exchange: its direction, this server's digest then, and theirs.
    pub(crate) settled: BTreeMap<NodeAddress, (Direction, u64, u64)>,
    /// Servers that refuse this one.
    pub(crate) refusing: BTreeMap<NodeAddress, Refusal>,
}

pub(crate) struct Refusal {
    pub(crate) error: String,
    pub(crate) is_logged: bool,
}

impl Refusal {
    /// Whether the login has succeeded, and its user may not run SHARED.
    pub(crate) fn lacks_permission(&self) -> bool {
        self.error.starts_with("NOPERM")
    }
}

impl SharedSettings {
    /// The generation and the content of the file, if that is outdated.
    pub fn unsaved(&self) -> Option<(u64, Vec<u8>)> {
        (self.generation > self.saved_generation).then(|| (self.generation, self.settings.encode()))
    }

    pub fn has_user(&self, name: &[u8]) -> bool {
        let entry = self.settings.entries.get(&(Kind::User, name.to_vec()));
        entry.is_some_and(|entry| matches!(entry.content, Content::Set(_)))
    }

    pub(crate) fn has_unapplied_user(&self) -> bool {
        self.unapplied.keys().any(|name| name.0 == Kind::User)
    }

    /// Takes the content of the file. False if it is damaged.
    pub fn load(&mut self, bytes: &[u8]) -> bool {
        let is_first = self.generation == 0;
        let is_whole = Settings::decode(bytes).map(|settings| self.merge(settings)).is_some();
        self.has_loaded_any = self.digest != 0;
        if is_first {
            self.saved_generation = self.generation;
        }
        is_whole
    }

    fn merge(&mut self, other: Settings) {
        let changes = self.settings.merge(other);
        if changes.contains_key(&(Kind::Flush, Vec::new())) {
            // Scripts that are newer than the flush may have come before it.
            self.unapply(Kind::Script);
        }
        self.unapplied.extend(changes);
        self.note_change();
    }

    /// All settings of a kind have to be applied again.
    pub(crate) fn unapply(&mut self, kind: Kind) {
        let entries = self.settings.entries.iter().filter(|(name, _)| name.0 == kind);
        self.unapplied.extend(entries.map(|(name, entry)| (name.clone(), entry.content.clone())));
    }

    pub(crate) fn note_change(&mut self) {
        let digest = self.settings.digest();
        self.generation += u64::from(std::mem::replace(&mut self.digest, digest) != digest);
        self.is_in_use = true;
        let entries = &self.settings.entries;
        self.unapplied.retain(|name, content| *content == Content::Deleted || entries.contains_key(name));
    }

    pub(crate) fn merge_within_limit(&mut self, settings: Settings) -> CommandResult {
        // Servers that were apart may each have filled their room.
        let entries = &self.settings.entries;
        let mut added = settings.clone();
        added.entries.retain(|name, _| !entries.contains_key(name));
        if settings.bytes().max(self.settings.bytes() + added.bytes()) > 4 * BYTES_MAX {
            return Err(CommandError::line("ERR There are too many shared settings"));
        }
        self.merge(settings);
        Ok(())
    }

    /// The users of a file have replaced all others.
    pub(crate) fn restore_users(&self, acl: &mut Acl, config: &Config) {
        for ((_, name), entry) in self.settings.entries.iter().filter(|(name, _)| name.0 == Kind::User) {
            // The log has told of a user that is not valid here.
            let _ = entry.content.apply_to_user(acl, name, config);
        }
    }

    /// Whether the shared default user, once it has been applied, makes a new `requirepass` ineffective.
    pub fn contradicts_requirepass(&self, acl: &Acl, config: &Config) -> bool {
        let entry = self.settings.entries.get(&(Kind::User, DEFAULT_USER.to_vec()));
        entry.and_then(|entry| entry.value()).is_some_and(|rules| acl.contradicts_requirepass(rules, config))
    }

    #[inline]
    pub fn is_active(&self, config: &Config) -> bool {
        self.is_in_use || config.has_proxy_port()
    }

    pub(crate) fn is_catching_up(&self, config: &Config) -> bool {
        !self.exchanges.has_caught_up && config.has_proxy_port()
    }
}

impl Content {
    pub fn apply_to_user(&self, acl: &mut Acl, name: &[u8], config: &Config) -> Result<(), String> {
        match self {
            Content::Set(rules) => acl.replace_user(name, Some(rules), config),
            Content::Deleted => acl.replace_user(name, None, config),
            Content::Forgotten => Ok(()),
        }
    }
}
