//! The **peers** of a plain server are those that may have writes which its files lack: its replicas, and the primary
//! that it has last synced from. They are known by random names, because addresses change and are reused.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_commands::Engine;
use squall_replication::{Primary, ReplicaKey};

use crate::persistence::Persistence;
use crate::replication::Replication;
use crate::replication::primary_link::PrimaryLink;

/// Any client that may run PSYNC can add a peer, so their number is limited.
const PEERS_MAX: usize = 256;

#[derive(Default)]
pub(in crate::replication) struct Peers {
    /// The connections that have asked for this server's lineage, with the names that they have given.
    pub names: BTreeMap<ReplicaKey, Option<String>>,
    /// When each peer was last attached to this process.
    last_seen: BTreeMap<String, Mono>,
}

impl Peers {
    /// The names of the replicas that are attached now.
    pub fn attached<'a>(&'a self, primary: &'a Primary) -> impl Iterator<Item = &'a String> {
        self.names.iter().filter(|(key, _)| primary.is_attached(**key)).filter_map(|(_, name)| name.as_ref())
    }
}

impl Replication {
    /// Adds the attached replicas to the peers.
    pub(in crate::replication) fn note_peers(&mut self, now: Mono) {
        let peers = &mut self.decisions.past.peers;
        for name in Vec::from_iter(self.peers.attached(&self.primary).take(PEERS_MAX).cloned()) {
            self.peers.last_seen.insert(name.clone(), now);
            if peers.len() < PEERS_MAX {
                peers.insert(name);
            }
        }
        self.decisions.record_past();
    }

    /// Drops the peers whose writes are all in this primary's files, so that no restart waits for a retired server.
    pub(in crate::replication) fn review_peers(&mut self, engine: &Engine, persistence: &Persistence) {
        let now = engine.data.now.mono;
        self.decisions.keeps_files = persistence.keeps_files(engine);
        self.note_peers(now);
        let last_seen = &mut self.peers.last_seen;
        let peers = &mut self.decisions.past.peers;
        last_seen.retain(|name, _| peers.contains(name));
        // A replica's own primary is never attached to it, and stays a peer until this server has led for a while.
        if !self.upstream.is_none() {
            last_seen.clear();
            return;
        }
        let stored_until = if engine.config.appendonly || !self.decisions.keeps_files {
            Mono(now.0.saturating_sub(super::limit(engine).0))
        } else {
            persistence.last_save_began
        };
        peers.retain(|name| *last_seen.entry(name.clone()).or_insert(now) >= stored_until);
        self.decisions.record_past();
    }

    /// Notes that this replica receives the stream of its primary, which has given this name.
    pub(in crate::replication) fn note_source(&mut self, name: Option<String>) {
        let source = self.upstream.link().map(PrimaryLink::primary).zip(self.dataset_name());
        let past = &mut self.decisions.past;
        past.source = source;
        past.peers = name.into_iter().collect();
        self.decisions.record_past();
    }
}
