//! What INFO reports about all clients, from a single walk over them.

use squall_clock::Mono;

use crate::{BlockedOn, Clients};

/// Sums and extremes over the clients, without the one being served.
#[derive(Default)]
pub(crate) struct Census {
    pub replicas: usize,
    /// Clients that have closed, and stay for their last requests.
    pub closed: usize,
    pub blocked: usize,
    /// Clients that have sent a request within the last second.
    pub active: usize,
    pub input_bytes_max: usize,
    pub output_bytes_max: usize,
    /// The memory of replicas, without the replication stream, and that of all other clients.
    pub replica_bytes: u64,
    pub client_bytes: u64,
}

impl Census {
    pub fn of(clients: &Clients, now: Mono) -> Census {
        let mut census = Census::default();
        for client in clients.iter_unordered() {
            let session = &client.session;
            // A client of the proxy that waits for another node's reply has sent no blocking command.
            let is_blocked = !matches!(session.blocked, None | Some(BlockedOn::Proxy));
            let is_active = now.since(session.last_interaction).as_secs() == 0;
            census.blocked += usize::from(is_blocked || session.is_postponed);
            census.closed += usize::from(client.has_input_ended);
            census.active += usize::from(is_active && !session.is_shard_link());
            census.input_bytes_max = census.input_bytes_max.max(session.pending_input_bytes);
            census.output_bytes_max = census.output_bytes_max.max(client.output.len());
            if session.is_replica() {
                census.replicas += 1;
                census.replica_bytes += client.memory_bytes();
            } else {
                census.client_bytes += client.memory_bytes();
            }
        }
        census
    }
}
