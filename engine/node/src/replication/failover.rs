//! FAILOVER at a plain server: the command, and the steps that a [`Handover`] asks for.

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::node_control::FailoverRequest;
use squall_commands::{CommandError, CommandResult, Engine, Hold, Session};
use squall_lineage::{FollowReason, Handover, HandoverStep, History, Order};
use squall_resp::Reply;

use super::Replication;
use super::plain::is_sentinel;
use super::role::Role;
use crate::effect::Effects;
use crate::probes::Probe;

/// How long writers go on waiting after a sentinel's failover. The sentinel disconnects them within that time, so they
/// look for the new primary and get no READONLY error.
const DISCONNECTION_WAIT: Nanos = Nanos::from_secs(2);

impl Replication {
    /// `FAILOVER`.
    pub fn failover(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        session: &Session,
        request: FailoverRequest,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let (target, timeout, force) = match request {
            FailoverRequest::Abort if !self.role.is_handing_over() => {
                return Err(CommandError::line("ERR No failover in progress."));
            }
            FailoverRequest::Abort => {
                self.end_failover(engine, effects, "manually aborted");
                reply.ok();
                return Ok(());
            }
            FailoverRequest::Begin { target, timeout, force } => (target, timeout, force),
        };
        let target = self.target_of_failover(engine, target, timeout, force)?;
        let since = engine.data.now.mono;
        let deadline = timeout.map(|timeout| since + timeout);
        let handover =
            Handover { target, deadline, is_forced: force, is_by_sentinel: is_sentinel(session), since };
        self.begin_failover(engine, effects, handover);
        reply.ok();
        Ok(())
    }

    /// Begins the failover with which the last member of a group hands over.
    pub fn hand_over_after_group(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        target: Address,
        timeout: Nanos,
    ) {
        let since = engine.data.now.mono;
        let deadline = Some(since + timeout);
        let handover =
            Handover { target: Some(target), deadline, is_forced: false, is_by_sentinel: false, since };
        self.begin_failover(engine, effects, handover);
    }

    /// Lets that failover go on, once a restart would no longer bring the group back.
    pub fn departure_recorded(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if let Some(side) = self.authority.plain_mut() {
            side.may_return_to_group = false;
        }
        // Redis and Valkey would report their offset only within the next second, for which all writes wait.
        if matches!(self.role, Role::Leading { handover: Some(_) }) {
            self.primary.request_acknowledgements(engine.data.now.mono);
            self.serve(engine, effects);
        }
    }

    fn begin_failover(&mut self, engine: &mut Engine, effects: &mut Effects, begun: Handover) {
        let Role::Leading { handover } = &mut self.role else { unreachable!("only a primary hands over") };
        let named = begun.target.as_ref().map_or("any replica".to_owned(), Address::to_string);
        effects.notice(format!("FAILOVER requested to {named}."));
        *handover = Some(begun);
        self.handover_changed(engine);
    }

    fn handover_changed(&mut self, engine: &mut Engine) {
        self.publish_role(engine);
        self.decide_on_writes(engine);
    }

    /// Whether a failover is in progress, or a change of the role has yet to be carried out or recorded.
    pub fn is_changing_role(&self) -> bool {
        self.role.is_handing_over() || self.has_role_change() || self.awaits_record()
    }

    /// Whether the successor must not be asked yet. If it took over before this server's new role is on the
    /// disk, a crash would bring this server back as a second primary.
    pub(super) fn is_recording_handover(&self) -> bool {
        matches!(self.role, Role::Following { handover: Some(_), .. }) && self.awaits_record()
    }

    /// INFO's `master_failover_state`.
    pub fn failover_state(&self) -> &'static str {
        match self.role {
            Role::Leading { handover: Some(_) } => "waiting-for-sync",
            Role::Following { handover: Some(_), .. } => "failover-in-progress",
            _ => "no-failover",
        }
    }

    #[inline]
    pub(super) fn next_failover_timeout(&self, engine: &Engine) -> Option<Mono> {
        let Role::Leading { handover: Some(handover) } = &self.role else { return None };
        match self.step_of(engine, handover) {
            Some(HandoverStep::Ask(_)) => Some(engine.data.now.mono),
            _ => handover.deadline,
        }
    }

    /// Takes the step that is due. This must not be called while a request runs, because it may change the role.
    pub(super) fn advance_failover(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Role::Leading { handover: Some(handover) } = &self.role else { return };
        let successor = match self.step_of(engine, handover) {
            None => return,
            Some(HandoverStep::GiveUp) => {
                return self.end_failover(engine, effects, "no replica was in step within the time");
            }
            Some(HandoverStep::Ask(successor)) => successor,
            Some(HandoverStep::Force(target)) => {
                effects.notice(format!("FAILOVER to {target}: its time is over, and it is forced."));
                target
            }
        };
        effects.notice(format!("FAILOVER to {successor}: asking it to take over."));
        self.change_role(engine, effects, Order::Follow(successor, FollowReason::Failover));
    }

    fn step_of(&self, engine: &Engine, handover: &Handover) -> Option<HandoverStep> {
        // MIGRATE has yet to delete the keys that it has sent. A successor would never get those deletes, and
        // the keys would exist at two servers.
        let is_migrating = engine.is_held(Hold::KeysInTransit);
        // A restart would make this server the primary of its group again, beside the successor.
        let is_member = self.authority.plain().is_some_and(|side| side.may_return_to_group);
        let in_sync = self.primary.caught_up_replicas().filter(|_| !is_migrating && !is_member);
        let now = engine.data.now.mono;
        handover.step(in_sync, self.primary.replicas(now).map(|(_, facts)| facts.address), now)
    }

    /// The replica has become the primary, and this server an ordinary replica of it.
    pub(super) fn failover_taken(&mut self, engine: &mut Engine, effects: &mut Effects) {
        effects.probe(Probe::FailedOver);
        effects.notice("FAILOVER: the role has been taken over.");
        let is_by_sentinel = self.role.take_handover().is_some_and(|handover| handover.is_by_sentinel);
        if let Some(side) = self.authority.plain_mut().filter(|_| is_by_sentinel) {
            side.holds_writers_until = Some(engine.data.now.mono + DISCONNECTION_WAIT);
        }
        self.handover_changed(engine);
    }

    /// Cancels the failover: this server stays the primary, or becomes it again.
    pub(super) fn end_failover(&mut self, engine: &mut Engine, effects: &mut Effects, reason: &str) {
        if self.role.take_handover().is_none() {
            return;
        }
        effects.probe(Probe::FailoverEnded);
        effects.warning(format!("FAILOVER aborted: {reason}"));
        self.handover_changed(engine);
        if self.is_following() {
            self.obey(engine, effects, Order::Lead(History::Promoted));
        }
    }

    fn target_of_failover(
        &self,
        engine: &Engine,
        target: Option<(String, i64)>,
        timeout: Option<Nanos>,
        force: bool,
    ) -> Result<Option<Address>, CommandError> {
        let refuse = |text: &'static str| Err(CommandError::line(text));
        if self.role.is_handing_over() {
            return refuse("ERR FAILOVER already in progress.");
        }
        if self.is_following() {
            return refuse("ERR FAILOVER is not valid when server is a replica.");
        }
        let replicas: Vec<_> = self.primary.replicas(engine.data.now.mono).map(|(_, facts)| facts).collect();
        if replicas.is_empty() {
            return refuse("ERR FAILOVER requires connected replicas.");
        }
        if force && (timeout.is_none() || target.is_none()) {
            return refuse("ERR FAILOVER with force option requires both a timeout and target HOST and IP.");
        }
        let Some((host, port)) = target else { return Ok(None) };
        let is_meant = |address: &Address| address.host == host && i64::from(address.port) == port;
        match replicas.into_iter().find(|facts| is_meant(&facts.address)) {
            None => refuse("ERR FAILOVER target HOST and PORT is not a replica."),
            Some(facts) if facts.state != "online" => refuse("ERR FAILOVER target replica is not online."),
            Some(facts) => Ok(Some(facts.address)),
        }
    }
}
