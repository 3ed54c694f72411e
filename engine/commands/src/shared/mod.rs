//! Shared settings: users, parameters, functions and scripts that are set at `proxy-port` reach all servers.
//!
//! - `settings`: what is shared, as a value that merges;
//! - `changes`: the commands that change it, and how other servers apply their changes;
//! - `exchange`: sending a change at once, and comparing with one server after the other; the command SHARED.
//!
//! The node keeps the value in `shared-settings-file`, and calls [`Engine::advance_shared_settings`] periodically.
//! Nothing happens at a server without `proxy-port` until another one sends it settings.

pub(crate) mod changes;
mod exchange;
mod settings;

use std::collections::BTreeMap;

pub(crate) use exchange::COMMANDS;
pub use exchange::Direction;
use exchange::Exchanges;
use settings::{Content, Kind, Name, Settings};

use crate::{Engine, NodeControl};

/// A change that would make all settings larger is refused.
const BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub struct SharedSettings {
    settings: Settings,
    digest: u64,
    /// Changes of other servers that have no effect here yet. Libraries wait until this server is a primary.
    unapplied: BTreeMap<Name, Content>,
    /// Another server has settings, or a client has changed one.
    is_in_use: bool,
    /// Counts the changes of `settings`.
    generation: u64,
    /// The file has this generation.
    pub saved_generation: u64,
    exchanges: Exchanges,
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

    /// Takes the content of the file. False if it is damaged.
    pub fn load(&mut self, bytes: &[u8]) -> bool {
        let is_first = self.generation == 0;
        let is_whole = Settings::decode(bytes).map(|settings| self.merge(settings)).is_some();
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
    fn unapply(&mut self, kind: Kind) {
        let entries = self.settings.entries.iter().filter(|(name, _)| name.0 == kind);
        self.unapplied.extend(entries.map(|(name, entry)| (name.clone(), entry.content.clone())));
    }

    fn note_change(&mut self) {
        let digest = self.settings.digest();
        self.generation += u64::from(std::mem::replace(&mut self.digest, digest) != digest);
        self.is_in_use = true;
        let entries = &self.settings.entries;
        self.unapplied.retain(|name, content| *content == Content::Deleted || entries.contains_key(name));
    }
}

impl Engine {
    #[inline]
    pub fn shares_settings(&self) -> bool {
        self.shared.is_in_use || self.has_proxy_port()
    }

    #[inline]
    fn has_proxy_port(&self) -> bool {
        self.config.proxy_port != 0 || self.config.tls_proxy_port != 0
    }

    /// Applies what has arrived, and compares with another server if that is due.
    pub fn advance_shared_settings(&mut self, node: &mut dyn NodeControl) {
        self.apply_shared_settings(node);
        self.compare_shared_settings(node);
    }
}
