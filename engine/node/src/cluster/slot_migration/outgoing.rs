//! Connections from this node to another one, for a slot migration.

use bytes::BytesMut;
use squall_cluster::{MigrationLink, MigrationMessage};
use squall_commands::Engine;
use squall_store::Slot;
use squall_store::rdb::VersionSeries;

use super::copier::{Copier, WAITING_BYTES_MAX};
use crate::effect::Effects;
use crate::peers::PeerLink;

/// A target that is this far behind the changes is given up.
pub(crate) const CHANGES_BYTES_MAX: usize = 256 << 20;

pub(crate) struct Outgoing {
    pub link: MigrationLink,
    pub peer: PeerLink,
    /// Commands for the target that are not in an APPLY yet.
    pub commands: BytesMut,
    pub copier: Option<Copier>,
    /// Writes may be paused for the rest once no more than this waits to be sent.
    pub rest_bytes_max: usize,
    pub reported: bool,
}

impl Outgoing {
    pub fn new(engine: &Engine, link: MigrationLink, peer: PeerLink) -> Outgoing {
        Outgoing {
            link,
            peer,
            commands: BytesMut::new(),
            copier: None,
            // A negative number means no limit.
            rest_bytes_max: usize::try_from(engine.config.slot_migration_rest_bytes_max)
                .unwrap_or(usize::MAX),
            reported: false,
        }
    }

    pub fn begin_copy(&mut self, slots: Vec<Slot>) {
        self.copier = Some(Copier::of(slots, VersionSeries::Redis));
    }

    /// `waiting_bytes`: what waits to be sent.
    pub fn has_work(&self, waiting_bytes: usize) -> bool {
        let may_copy = waiting_bytes < WAITING_BYTES_MAX;
        self.copier.as_ref().is_some_and(|copier| {
            !copier.is_done() && may_copy || !self.reported && self.is_little(waiting_bytes)
        })
    }

    pub fn is_little(&self, waiting_bytes: usize) -> bool {
        waiting_bytes <= self.rest_bytes_max
    }

    pub fn send_message(&mut self, words: &MigrationMessage, effects: &mut Effects) {
        if *words == MigrationMessage::Complete {
            self.copier = None;
        }
        self.pack(effects);
        let said = words.to_args();
        let mut words = vec![&b"CLUSTER"[..], b"SYNCSLOTS"];
        words.extend(said.iter().map(String::as_bytes));
        self.peer.command(effects, words.into_iter());
    }

    /// Puts the commands into an APPLY.
    pub fn pack(&mut self, effects: &mut Effects) {
        if !self.commands.is_empty() {
            let words: [&[u8]; 4] = [b"CLUSTER", b"SYNCSLOTS", b"APPLY", &self.commands];
            self.peer.command(effects, words.into_iter());
            self.commands.clear();
        }
    }

    pub fn copy(&mut self, engine: &Engine, effects: &mut Effects) {
        let Some(copier) = &mut self.copier else { return };
        if effects.links.waiting_bytes(self.peer.id) < WAITING_BYTES_MAX {
            copier.copy(engine, &mut self.commands);
        }
        self.pack(effects);
    }
}
