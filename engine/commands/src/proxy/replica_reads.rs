//! Reads that a proxy gives to a replica, for a client that has sent READONLY: which commands qualify, which position a
//! primary vouches for, and whether a replica can answer. A replica never fails such a read because of its own state.
//! It leaves it to the primary.

use squall_resp::{Args, Output};

use crate::node_status::GroupService;
use crate::request::Request;
use crate::state::frontend::StreamPosition;
use crate::state::routing::SlotOwner;
use crate::table::{Call, Flag, Placement, Row};
use crate::{Dispatched, Engine, NodeControl, Role, Session};

/// What has become of a read at a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplicaRead {
    Served,
    /// The replica lacks what this read needs, and may well serve the next one.
    Lacking,
    /// The server has no copy that it could serve from.
    Unavailable,
}

/// Whether a replica's reply to this command is as good as an earlier one of its primary.
pub fn suits_replica(row: &Row) -> bool {
    let flags = row.command.flags;
    matches!(row.placement, Placement::Keys | Placement::Split(_) | Placement::Combine | Placement::Streams)
        && flags.has(Flag::ReadOnly)
        // A script may read keys that it does not name, and would hold up the replica's stream while it runs.
        && !flags.has(Flag::NoMandatoryKeys)
        // A cursor is valid only in the order of the server that has made it.
        && !row.command.name.ends_with("scan")
        // These are about what the primary knows of a key besides its value.
        && !matches!(row.full_name.as_str(), "touch" | "object|freq" | "object|idletime" | "sites|values")
}

impl Engine {
    /// Whether a replica that has reached this server's present position has every write that was acknowledged for the
    /// slots with this digest. That is not so at a primary that may have been replaced, or that is giving slots away.
    pub(super) fn vouches_for_position(&self, slots: i64) -> bool {
        self.serves_as_primary()
            && matches!(self.node_status.group, None | Some(GroupService::Serves))
            && self.routing.as_deref().is_none_or(|routing| {
                routing.cluster_is_up
                    && routing.paused_slots.is_empty()
                    && routing.digest_of(SlotOwner::ThisNode) == slots
            })
    }

    /// Whether this server is a replica whose data is what its primary is sending it.
    pub fn has_live_copy(&self) -> bool {
        self.data.role == Role::Replica
            && self.config.replica_read_only
            && !self.data.loading
            && !self.node_status.primary_link_down
            && self.site.as_ref().is_none_or(|site| site.serves_all_slots())
    }

    /// Runs a read, or an EXEC of reads, if this replica has come from its `own` position at least to the `needed` one.
    /// Unless the read is served, nothing is written to `output`.
    pub fn read_at_replica(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
        own: Option<StreamPosition>,
        needed: StreamPosition,
    ) -> ReplicaRead {
        let Some(own) = own.filter(|own| own.history == needed.history && self.has_live_copy()) else {
            return ReplicaRead::Unavailable;
        };
        if own.offset < needed.offset {
            return ReplicaRead::Lacking;
        }
        // The session of a link has not sent READONLY itself.
        let was_read_only = std::mem::replace(&mut session.read_only, true);
        let is_served = self.admits_at_replica(session, args)
            && self.dispatch_by_original_name(session, output, args, node) == Dispatched::Done;
        session.read_only = was_read_only;
        self.stats.proxy.replica_reads += u64::from(is_served);
        if is_served { ReplicaRead::Served } else { ReplicaRead::Lacking }
    }

    /// Whether the read would run at once, and find its keys if it has to.
    ///
    /// In a cluster, only the primary can tell that a key does not exist:
    ///
    /// 1. The primary begins to move a slot key by key, of which its replicas learn nothing.
    /// 2. MIGRATE deletes a key at the primary, and so at the replicas.
    /// 3. A replica answers nil for a key that has existed all the time.
    fn admits_at_replica(&mut self, session: &Session, args: Args<'_>) -> bool {
        let Some(call) = Call::find(self.table, args) else { return false };
        let request = Request::new(self.table, call, session);
        let exists = |key: &[u8]| {
            let entry = self.data.keyspace.db(session.db).lookup(key);
            entry.is_some_and(|entry| !entry.is_expired(self.data.now.unix_ms()))
        };
        if self.routing.is_some() && !request.calls().iter().flat_map(Call::key_names).all(exists) {
            return false;
        }
        self.set_caller(session);
        self.acl.user(&session.user).is_some() && self.admit(&request, session).is_ok()
    }
}
