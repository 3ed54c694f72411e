//! Gives the reads of a client that has sent READONLY to replicas: to this server if it replicates the keys' primary,
//! and otherwise to one of that primary's replicas. `positions` says how far the replica has to have come.
//!
//! A read tries one replica once. If that cannot answer it promptly, the read goes to the primary like any other.

use squall_commands::Engine;
use squall_commands::proxy::replica_reads::{ReplicaRead, suits_replica};
use squall_commands::table::Row;
use squall_commands::{ReplyMode, Session};
use squall_resp::{Args, Output};
use squall_store::Slot;

use super::links::Ticket;
use super::queue::{AtReplica, Kind, Lane, Part, ProxyClient, State, Target};
use super::requests::{Request, Route, blocks};
use super::routes::{ServerId, THIS_SERVER};
use super::{Proxy, Surroundings};
use crate::effect::Effects;
use crate::probes::Probe;

impl<N: Surroundings> Request<'_, N> {
    /// Whether the client lets replicas serve this command.
    #[inline]
    pub fn may_read_at_replica(&self, row: &Row, args: Args<'_>) -> bool {
        self.session.read_only
            // Only the primary tracks the key, and its invalidation could arrive before a replica has the change.
            && !self.session.is_tracking
            // EXEC would succeed although the value that the client has read was outdated before its WATCH.
            && self.client.watch.is_none()
            && suits_replica(row)
            && !blocks(row, args)
    }

    /// Answers a read of one slot here, or sends it to a replica. Returns false if it is left to the primary.
    pub fn read_at_replica(&mut self, row: &'static Row, args: Args<'_>, slot: Slot) -> bool {
        let Some(replica) = self.replica_for(slot) else { return false };
        if self.reads_in_session(replica) {
            return self.write(|engine, node, session, output| {
                read_here(engine, node, session, output, args, replica)
            });
        }
        let Some(route) = self.route_to(replica) else { return false };
        let part = self.part(row, args, route, &[]);
        self.enqueue(Kind::One(part), false);
        true
    }

    /// The same for one piece of a split read. `None` if it is left to the primary.
    pub fn part_at_replica(&mut self, row: &'static Row, args: Args<'_>, slot: Slot) -> Option<Part> {
        let replica = self.replica_for(slot)?;
        if !self.reads_in_session(replica) {
            let route = self.route_to(replica)?;
            return Some(self.part(row, args, route, &[]));
        }
        // The reply is needed even after CLIENT REPLY OFF, which is applied to the whole request later.
        let mode = std::mem::replace(&mut self.session.reply_mode, ReplyMode::On);
        let (is_served, reply) = self
            .capture(|engine, node, session, output| read_here(engine, node, session, output, args, replica));
        self.session.reply_mode = mode;
        is_served.then(|| Part::answered(reply))
    }

    /// The route over a link to a replica that may serve a read of this slot.
    pub fn replica_route(&mut self, slot: Slot) -> Option<Route> {
        let replica = self.replica_for(slot)?;
        self.route_to(replica)
    }

    fn route_to(&mut self, replica: AtReplica) -> Option<Route> {
        let (proxy, effects) = self.node.proxy();
        proxy.links.for_replica_reads(self.engine, effects, &proxy.routes, replica.server)?;
        Some(Route::to(Target::Replica(replica), Lane::Shared))
    }

    /// Whether a read at this replica runs in the client's own session. At a member of a group that has writes without
    /// a commit, it takes a loopback link instead, from which it can still go to the primary. Otherwise:
    ///
    /// 1. The reply waits for the commit of a write, and the member is cut off before it hears of that.
    /// 2. All later replies of the client wait too, and its connection is closed if the write is taken back.
    fn reads_in_session(&self, replica: AtReplica) -> bool {
        replica.server == THIS_SERVER && !self.node.has_uncommitted_writes()
    }

    fn replica_for(&mut self, slot: Slot) -> Option<AtReplica> {
        // The read follows the client's writes to the primary, or it would miss them.
        if self.client.has_write_in_flight() {
            return None;
        }
        let (proxy, effects) = self.node.proxy();
        self.client.note_writes_answered(proxy.positions.next_number);
        let primary = proxy.routes.owner(slot).filter(|primary| *primary != THIS_SERVER)?;
        let server = match proxy.routes.own_primary == Some(primary) {
            true => self.engine.has_live_copy().then_some(THIS_SERVER),
            false if proxy.routes.replica_count(primary) == 0 => return None,
            false => proxy.other_replica(self.engine, effects, self.client, primary),
        };
        let position = proxy.needed_position(self.engine, effects, primary, self.client.first_question)?;
        Some(AtReplica { server: server?, slot, position })
    }
}

/// Runs a read in the client's own session, and returns whether this replica has served it.
fn read_here<N: Surroundings>(
    engine: &mut Engine,
    node: &mut N,
    session: &mut Session,
    output: &mut Output,
    args: Args<'_>,
    replica: AtReplica,
) -> bool {
    let own = node.stream_position();
    let is_served =
        engine.read_at_replica(session, output, args, node, own, replica.position) == ReplicaRead::Served;
    if is_served {
        node.proxy().1.probe(Probe::ReadAtReplica);
    }
    is_served
}

impl Proxy {
    /// A replica of another shard's primary to which a link is ready. Clients begin at different ones, so that their
    /// reads are spread.
    fn other_replica(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        client: &ProxyClient,
        primary: ServerId,
    ) -> Option<ServerId> {
        (0..self.routes.replica_count(primary)).find_map(|turn| {
            let replica = self.routes.replica(primary, client.id.0 as usize + turn)?;
            self.links.for_replica_reads(engine, effects, &self.routes, replica).map(|_| replica)
        })
    }
}

impl ProxyClient {
    /// Notes that all of the client's writes have their replies, so that the question with this number is the first
    /// whose answer includes them.
    #[inline]
    pub fn note_writes_answered(&mut self, next_question: u64) {
        if std::mem::take(&mut self.has_new_writes) {
            self.first_question = next_question;
        }
    }

    /// Leaves a part to the primary, if it was for a replica. That counts as no failed attempt.
    pub fn leave_to_primary(&mut self, ticket: Ticket) -> bool {
        let part = self.queue.entry_mut(ticket.entry).and_then(|it| it.kind.parts_mut().get_mut(ticket.part));
        let Some(part) = part else { return false };
        let Target::Replica(AtReplica { slot, .. }) = part.target else { return false };
        part.target = Target::Slot(slot);
        part.is_back_from_replica = true;
        self.awaits_drain = true;
        self.queue.set_state(ticket.entry, ticket.part, State::Unsent);
        true
    }
}
