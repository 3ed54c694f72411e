//! Replicas outside a group. Any member serves them, and only with committed writes, so they can continue at any other.
//!
//! A replica of Redis or Valkey stays with the address that it was given. One of Squall learns the list of members from the
//! stream, and turns to the others when its member is out of reach.

use squall_base::Address;
use squall_commands::node_status::GroupService;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Session};
use squall_group::{GroupId, Record};
use squall_replication::{ReplOffset, ReplicaKey, SyncRequest};
use squall_resp::Args;

use super::Replication;
use crate::effect::{Effect, Effects};
use crate::group::log_end;

impl Replication {
    /// Checks a PSYNC against this server's part in a group. `group` is the group's id, if this server knows it.
    pub fn check_sync_in_group(
        &self,
        engine: &Engine,
        session: &Session,
        args: Args<'_>,
        group: Option<GroupId>,
    ) -> CommandResult {
        let refuse = |reason: &str| Err(CommandError::line(format!("NOMASTERLINK {reason}")));
        let is_member = self.primary.is_member(ReplicaKey(session.id.0));
        match &engine.node_status.group {
            // A member would count this server's writes under the id of its last term.
            None if is_member => refuse("This server belongs to no group"),
            Some(GroupService::Replica { .. } | GroupService::Removed) => {
                let asks_to_lead = args.get(3).is_some_and(|word| word.eq_ignore_ascii_case(b"failover"));
                if is_member || asks_to_lead || engine.config.cluster_enabled {
                    return refuse("This member of the group is not the primary");
                }
                // The replica comes from a member that was further ahead. A sync would take committed writes from it.
                let is_ahead =
                    |wanted| self.position().is_some_and(|own| log_end(group, wanted) > log_end(group, own));
                match SyncRequest::parse(args) {
                    Ok(SyncRequest::Psync(Some(wanted))) if is_ahead(wanted) => {
                        refuse("This member of the group has less than you, and is catching up")
                    }
                    _ => Ok(()),
                }
            }
            None | Some(_) => Ok(()),
        }
    }

    /// Holds the reply to an outsider's PSYNC back until the replication id that it names is committed. No later primary
    /// might know that id otherwise.
    pub(super) fn hold_for_commit(&self, engine: &Engine, effects: &mut Effects, session: &mut Session) {
        if engine.node_status.group.is_some() && !self.primary.is_member(ReplicaKey(session.id.0)) {
            let awaited =
                Some(self.shown_offset()).filter(|offset| effects.gate.committed.is_before(*offset));
            effects.gate.hold(session, None, awaited);
        }
    }

    /// Lets the outsiders have the stream up to this offset. `None` lifts the limit.
    pub fn set_committed(&mut self, effects: &mut Effects, committed: Option<u64>) {
        let released = self.primary.set_committed(committed.map(ReplOffset));
        effects.extend(released.map(|key| Effect::WakeClient(ClientId(key.0))));
    }

    /// The offset that the outsider at this address has acknowledged, if it reads the stream.
    pub fn acknowledged_by_outsider(&self, engine: &Engine, address: &Address) -> Option<u64> {
        let mut replicas = self.primary.replicas(engine.data.now.mono);
        let found = replicas
            .find(|(key, it)| it.address == *address && it.lag.is_some() && !self.primary.is_member(*key));
        found.map(|(_, replica)| replica.acknowledged.0)
    }

    /// Notes the members in a record that this plain replica has got. One that follows a group only through another plain
    /// server stays with that server.
    pub fn note_members(&mut self, engine: &Engine, record: Option<Record>) {
        let Some((link, side)) = self.role.link_mut().zip(self.authority.plain_mut()) else { return };
        let members = record.filter(|_| !link.has_plain_primary).map(|record| record.list.members);
        let members = Vec::from_iter(members.into_iter().flatten().map(|member| member.address));
        link.set_members(&engine.config, members.clone());
        side.rules.decisions_mut().set_members(members);
    }
}
