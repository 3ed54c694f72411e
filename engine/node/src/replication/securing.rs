//! Replication's part in securing a shard's data (see `node::securing`): a primary asks its replicas and
//! counts their answers, and a replica takes the request and answers it.

use squall_clock::Mono;
use squall_commands::{Engine, Hold};
use squall_replication::{ReplOffset, SecuringReplica, ToSecure};

use super::{Replication, awaits_successor};
use crate::effect::{Effects, LinkId};
use crate::persistence::Persistence;

impl Replication {
    /// Asks the replicas to secure `what`, and returns the offset that their answers have to name. The
    /// request travels in the stream, so this returns `None` at a replica, and while a failover needs the
    /// stream to stand still.
    pub fn ask_to_secure(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        what: ToSecure,
    ) -> Option<u64> {
        if self.is_following() || engine.is_held(Hold::Failover) || awaits_successor(engine) {
            return None;
        }
        let offset = self.primary.request_securing(what, engine.data.now.mono);
        self.serve(engine, effects);
        Some(offset.0)
    }

    /// How far each replica that reads the stream has come with the request that ends at `offset`.
    pub fn securing_replicas(&self, offset: u64, now: Mono) -> impl Iterator<Item = SecuringReplica> {
        self.primary.securing_replicas(ReplOffset(offset), now)
    }

    /// What the primary has asked for in the part of its stream that was just applied.
    pub fn take_securing_request(&mut self) -> Option<ToSecure> {
        self.role.link_mut()?.securing_wanted.take()
    }

    /// Answers the primary, if `id` is still the connection that has brought its request. On a later
    /// connection, the offset might belong to another dataset.
    pub fn answer_secured(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        (id, offset): (LinkId, u64),
    ) {
        if let Some(link) = self.role.link_mut().filter(|link| link.id() == Some(id) && link.is_streaming()) {
            link.replica.note_secured(ReplOffset(offset), engine.data.now.mono);
            self.poll_upstream(engine, persistence, effects);
        }
    }
}
