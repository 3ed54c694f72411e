//! The **peers** of a server are those that may have writes which its files lack: its replicas, and the primary
//! that it has last synced from. They are known by random names, because addresses change and are reused.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_replication::ReplicaKey;

use crate::plain::Plain;
use crate::situation::{Role, Situation};

/// Any client that may run PSYNC can add a peer, so their number is limited.
const PEERS_MAX: usize = 256;

/// What a restart would find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Storage {
    Nothing,
    Snapshot { last_save_began: Mono },
    Log,
}

impl Storage {
    pub fn keeps_files(self) -> bool {
        self != Storage::Nothing
    }
}

#[derive(Clone, Default)]
pub(crate) struct Peers {
    /// The connections that have asked for this server's lineage, with the names that they have given.
    pub names: BTreeMap<ReplicaKey, Option<String>>,
    /// When each peer was last attached to this process.
    last_seen: BTreeMap<String, Mono>,
}

impl Peers {
    /// The names of the replicas that are attached now.
    pub fn attached<'a>(&'a self, server: &'a Situation<'_>) -> impl Iterator<Item = &'a String> {
        server.replicas.iter().filter_map(|replica| self.names.get(&replica.connection)?.as_ref())
    }
}

impl Plain {
    /// Notes that a replica has asked for a sync, and has got it.
    pub fn replica_attached(&mut self, server: &Situation<'_>) {
        self.note_peers(server);
        self.hasten_inquiry(server);
    }

    /// Whether the other end of this connection has sent a report, and so understands a lineage.
    pub fn has_report_from(&self, connection: ReplicaKey) -> bool {
        self.peers.names.contains_key(&connection)
    }

    pub fn connection_closed(&mut self, connection: ReplicaKey) {
        self.peers.names.remove(&connection);
    }

    /// Adds the attached replicas to the peers.
    fn note_peers(&mut self, server: &Situation<'_>) {
        let peers = &mut self.decisions.past.peers;
        for name in Vec::from_iter(self.peers.attached(server).take(PEERS_MAX).cloned()) {
            self.peers.last_seen.insert(name.clone(), server.now.mono);
            if peers.len() < PEERS_MAX {
                peers.insert(name);
            }
        }
        self.decisions.record_past();
    }

    /// Drops the peers whose writes are all in this primary's files, so that no restart waits for a retired server.
    pub fn review_peers(&mut self, server: &Situation<'_>, storage: Storage) {
        let now = server.now.mono;
        self.decisions.keeps_files = storage.keeps_files();
        self.note_peers(server);
        let last_seen = &mut self.peers.last_seen;
        let peers = &mut self.decisions.past.peers;
        last_seen.retain(|name, _| peers.contains(name));
        // Only a primary can tell that a peer is absent. No replica attaches to a server that loads its files, however long that
        // takes. And a replica's own primary is never attached to it, and stays a peer until this server has led for a while.
        if !matches!(server.role, Role::Leading) {
            last_seen.clear();
            return;
        }
        let stored_until = match storage {
            Storage::Snapshot { last_save_began } => last_save_began,
            Storage::Nothing | Storage::Log => Mono(now.0.saturating_sub(server.catch_up_limit().0)),
        };
        peers.retain(|name| *last_seen.entry(name.clone()).or_insert(now) >= stored_until);
        self.decisions.record_past();
    }
}
