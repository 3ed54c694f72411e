//! What operators and sentinels tell a plain server: REPLICAOF, and the names of the sentinels' connections.

use squall_base::Address;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Session};
use squall_lineage::{Claim, Handover, removed_sentinel};
use squall_resp::Reply;

use crate::effect::Effects;
use crate::replication::Replication;
use crate::replication::primary_link::PrimaryLink;

impl Replication {
    /// `REPLICAOF`. The role changes at the end of the request.
    pub fn replica_of(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        session: &mut Session,
        primary: Option<(String, u16)>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        // The change would close the link whose command is being executed.
        if self.role.link().is_some_and(PrimaryLink::is_executing) {
            return Err(CommandError::line(
                "ERR a primary cannot change the role of its replica by its stream",
            ));
        }
        // Sentinels have no other command with which they could end a handover whose target has died.
        let is_stuck = |handover: &Handover| self.is_following() && handover.is_stuck(engine.data.now.mono);
        if self.role.handover().is_some_and(|handover| !is_stuck(handover)) {
            return Err(CommandError::line("ERR REPLICAOF not allowed while failing over."));
        }
        let is_by_sentinel = is_sentinel(session);
        let is_order = self.tell(engine, effects, |rules, server| match primary {
            Some((host, port)) => rules.follow(server, Address { host, port }),
            None => {
                rules.promote(server, is_by_sentinel);
                true
            }
        });
        let is_repeated = is_order == Some(false);
        if is_repeated && self.refuses_dataset() {
            self.accept_any_dataset(engine.data.now.mono);
        }
        let text = if is_repeated { "OK Already connected to specified master" } else { "OK" };
        let side = self.authority.plain_mut().expect("clusters and groups refuse the command");
        side.file.confirm(session, reply, text);
        Ok(())
    }

    /// Takes back the lease of a closing connection, if its sentinel has stopped monitoring this server.
    pub fn take_back_lease(&mut self, engine: &mut Engine, effects: &mut Effects, id: ClientId) {
        let Some((rules, client)) = self.rules_mut().zip(engine.clients.get(id)) else { return };
        let session = &client.session;
        if let Some(sentinel) = removed_sentinel(&session.name).filter(|_| may_lead(engine, session)) {
            rules.take_back_lease(sentinel);
            self.carry_out_events(engine, effects);
        }
    }

    /// Whether this primary still waits for a former replica, which would bring back the shared users.
    pub fn may_have_lost_disk(&self, engine: &Engine) -> bool {
        // Each replica that has nothing to bring gets a full sync, and it still counts if it leaves again.
        let misses_replica = || all_claims(engine).any(|claim| engine.stats.sync_full < claim.replica_count);
        self.rules().is_some_and(|rules| rules.may_have_lost_disk(engine.data.now.mono, misses_replica))
    }
}

/// The claims of the sentinels that watch this server.
pub(in crate::replication) fn claims(engine: &Engine) -> Vec<Claim<'_>> {
    if engine.subscriptions.is_watched_by_sentinel() { all_claims(engine).collect() } else { Vec::new() }
}

fn all_claims(engine: &Engine) -> impl Iterator<Item = Claim<'_>> {
    engine.clients.iter().map(|client| &client.session).filter_map(|session| {
        Claim::parse(&session.name, session.last_interaction).filter(|_| may_lead(engine, session))
    })
}

/// Whether a sentinel has this session. Those of Redis and Valkey name their connections in this way too.
pub(in crate::replication) fn is_sentinel(session: &Session) -> bool {
    session.name.starts_with(b"sentinel-")
}

/// Whether the user of this session may make this server follow another.
pub(super) fn may_lead(engine: &Engine, session: &Session) -> bool {
    ["replicaof", "slaveof"].iter().any(|name| {
        !engine.command_renames.hides(name) && engine.acl.may_run(session, &[name.as_bytes(), b"NO", b"ONE"])
    })
}
