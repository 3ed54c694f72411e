//! What INFO reports about all clients.
//!
//! Most connections of a large pool are idle, and a walk over thousands of them would take longer than all the rest of
//! INFO. So the sums over the clients that are *settled* are kept, and a census visits only the others. A client is
//! settled from an INFO at which its buffers were empty, until something asks to change it.

use std::collections::BTreeSet;

use squall_clock::{Mono, Nanos};

use crate::{BlockedOn, Client, ClientId};

/// A client counts as active for this long after a request.
const ACTIVE_TIME: Nanos = Nanos::from_secs(1);

/// Sums and extremes over the clients, without the one being served.
#[derive(Clone, Default)]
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
    pub replica_bytes: usize,
    pub client_bytes: usize,
    /// How many clients each I/O thread has. Threads at the end that have none may be missing.
    pub by_thread: Vec<usize>,
}

/// The share of the settled clients in a census, and the list of all others.
#[derive(Default)]
pub(super) struct Register {
    settled: Census,
    /// The last requests of the settled clients that may still count as active.
    last_requests: BTreeSet<(Mono, ClientId)>,
    unsettled: BTreeSet<ClientId>,
}

impl Census {
    /// Changes each sum by the share of a client.
    fn count(&mut self, client: &Client, change: fn(&mut usize, usize)) {
        let session = &client.session;
        // A client of the proxy that waits for another node's reply has sent no blocking command.
        let is_blocked = !matches!(session.blocked, None | Some(BlockedOn::Proxy));
        change(&mut self.blocked, usize::from(is_blocked || session.is_postponed));
        change(&mut self.closed, usize::from(client.has_input_ended));
        change(&mut self.replicas, usize::from(session.is_replica()));
        let bytes = if session.is_replica() { &mut self.replica_bytes } else { &mut self.client_bytes };
        change(bytes, client.memory_bytes() as usize);
        if self.by_thread.len() <= session.io_thread {
            self.by_thread.resize(session.io_thread + 1, 0);
        }
        change(&mut self.by_thread[session.io_thread], usize::from(!session.is_shard_link()));
    }
}

fn has_ended(activity: Mono, now: Mono) -> bool {
    now.since(activity) >= ACTIVE_TIME
}

fn is_active(client: &Client, now: Mono) -> bool {
    !has_ended(client.session.last_interaction, now) && !client.session.is_shard_link()
}

impl Register {
    pub fn add(&mut self, id: ClientId) {
        self.unsettled.insert(id);
    }

    /// Forgets a client that is not settled.
    pub fn remove(&mut self, id: ClientId) {
        self.unsettled.remove(&id);
    }

    pub fn unsettled(&self) -> impl Iterator<Item = ClientId> + '_ {
        self.unsettled.iter().copied()
    }

    /// Moves a client's share into the sums, unless it has input or output, whose largest sizes no sum could tell.
    pub fn settle(&mut self, client: &mut Client, now: Mono) {
        if client.session.pending_input_bytes > 0 || !client.output.is_empty() {
            return;
        }
        client.is_settled = true;
        self.unsettled.remove(&client.session.id);
        self.settled.count(client, |sum, share| *sum += share);
        if is_active(client, now) {
            self.last_requests.insert((client.session.last_interaction, client.session.id));
        }
    }

    /// Has to precede every change of a client, since its share is taken out of the sums as it is now.
    #[inline(always)]
    pub fn unsettle(&mut self, client: &mut Client) {
        if client.is_settled {
            self.withdraw(client);
        }
    }

    #[cold]
    fn withdraw(&mut self, client: &mut Client) {
        client.is_settled = false;
        self.unsettled.insert(client.session.id);
        self.settled.count(client, |sum, share| *sum -= share);
        self.last_requests.remove(&(client.session.last_interaction, client.session.id));
    }

    pub fn forget_ended_activity(&mut self, now: Mono) {
        while self.last_requests.first().is_some_and(|(at, _)| has_ended(*at, now)) {
            self.last_requests.pop_first();
        }
    }

    /// The census of the settled clients together with these.
    pub fn census<'a>(&self, unsettled: impl Iterator<Item = &'a Client>, now: Mono) -> Census {
        let ended = self.last_requests.iter().take_while(|(at, _)| has_ended(*at, now)).count();
        let mut census = Census { active: self.last_requests.len() - ended, ..self.settled.clone() };
        for client in unsettled {
            census.count(client, |sum, share| *sum += share);
            census.active += usize::from(is_active(client, now));
            census.input_bytes_max = census.input_bytes_max.max(client.session.pending_input_bytes);
            census.output_bytes_max = census.output_bytes_max.max(client.output.len());
        }
        census
    }
}
