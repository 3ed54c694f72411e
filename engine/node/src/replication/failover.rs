//! FAILOVER: a planned failover to one of the replicas, which loses no write.
//!
//! ```text
//!   none --FAILOVER--> waiting for a replica in sync --> in progress: PSYNC ... FAILOVER --taken--> its replica
//!    ^                        | timeout, ABORT                    | declined, ABORT
//!    +------------------------+-----------------------------------+
//! ```
//!
//! From the command to the end of the failover, clients' writes are held back. If they were refused, a client
//! could be sent back and forth between two servers that both say that they are replicas. No PING enters the
//! stream either, so the stream stands still, and the target can reach exactly its end.
//!
//! If the failover fails after the target has been asked, this server becomes a primary again under a new
//! replication id, since it cannot know what the target has made of the old one.

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::node_control::FailoverRequest;
use squall_commands::{CommandError, CommandResult, Engine, Hold, Session};
use squall_resp::Reply;

use super::Replication;
use super::primary_link::FollowReason;
use super::roles::is_sentinel;
use crate::effect::Effects;
use crate::probes::Probe;

/// How long writers go on waiting after a sentinel's failover. The sentinel disconnects them within that time, so they
/// look for the new primary and get no READONLY error.
const DISCONNECTION_WAIT: Nanos = Nanos::from_secs(2);

pub(super) enum Failover {
    /// This server waits until the target has applied the whole stream. Without a target, any replica will
    /// do.
    WaitingForSync { target: Option<Address>, deadline: Option<Mono>, force: bool, is_by_sentinel: bool },
    /// This server follows the replica that it has asked to take over, and has no answer yet.
    InProgress { is_by_sentinel: bool },
}

impl Failover {
    /// INFO's `master_failover_state`.
    fn name(&self) -> &'static str {
        match self {
            Failover::WaitingForSync { .. } => "waiting-for-sync",
            Failover::InProgress { .. } => "failover-in-progress",
        }
    }
}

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
            FailoverRequest::Abort if self.failover.is_none() => {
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
        let deadline = timeout.map(|timeout| engine.data.now.mono + timeout);
        let is_by_sentinel = is_sentinel(session);
        self.begin_failover(engine, effects, target, deadline, force, is_by_sentinel);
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
        let deadline = engine.data.now.mono + timeout;
        self.begin_failover(engine, effects, Some(target), Some(deadline), false, false);
    }

    /// Lets that failover go on, once a restart would no longer bring the group back.
    pub fn departure_recorded(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.may_return_to_group = false;
        // Redis and Valkey would report their offset only within the next second, for which all writes wait.
        if matches!(self.failover, Some(Failover::WaitingForSync { .. })) {
            self.primary.request_acknowledgements(engine.data.now.mono);
            self.serve(engine, effects);
        }
    }

    fn begin_failover(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        target: Option<Address>,
        deadline: Option<Mono>,
        force: bool,
        is_by_sentinel: bool,
    ) {
        let named = target.as_ref().map_or("any replica".to_owned(), Address::to_string);
        effects.notice(format!("FAILOVER requested to {named}."));
        self.failover = Some(Failover::WaitingForSync { target, deadline, force, is_by_sentinel });
        self.primary.suppress_pings(true);
        self.decide_on_writes(engine);
    }

    /// Whether a failover is in progress, or a change of the role has yet to be carried out or recorded.
    pub fn is_changing_role(&self) -> bool {
        self.failover.is_some() || self.role_change.is_some() || self.decisions.is_awaited()
    }

    /// Whether the successor must not be asked yet. If it took over before this server's new role is on the
    /// disk, a crash would bring this server back as a second primary.
    pub(super) fn is_recording_handover(&self) -> bool {
        matches!(self.failover, Some(Failover::InProgress { .. })) && self.decisions.is_awaited()
    }

    pub fn failover_state(&self) -> &'static str {
        self.failover.as_ref().map_or("no-failover", Failover::name)
    }

    pub(super) fn next_failover_timeout(&self, engine: &Engine) -> Option<Mono> {
        match self.failover.as_ref()? {
            Failover::WaitingForSync { target, .. }
                if self.in_sync_for_failover(engine, target.as_ref()).is_some() =>
            {
                Some(engine.data.now.mono)
            }
            Failover::WaitingForSync { deadline, .. } => *deadline,
            Failover::InProgress { .. } => None,
        }
    }

    /// Fails over when a replica is in sync. At the deadline, forces or aborts the failover. This must not be
    /// called while a request runs, because it may change the role.
    pub(super) fn advance_failover(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(Failover::WaitingForSync { target, deadline, force, .. }) = &self.failover else { return };
        let is_over = deadline.is_some_and(|deadline| deadline <= engine.data.now.mono);
        match (self.in_sync_for_failover(engine, target.as_ref()), target.clone(), *force) {
            (Some(successor), ..) => self.promote_successor(engine, effects, successor),
            (None, Some(target), true) if is_over => {
                effects.notice(format!("FAILOVER to {target}: its time is over, and it is forced."));
                self.promote_successor(engine, effects, target);
            }
            (None, ..) if is_over => {
                self.end_failover(engine, effects, "no replica was in step within the time");
            }
            (None, ..) => {}
        }
    }

    /// The replica has become the primary, and this server an ordinary replica of it.
    pub(super) fn failover_taken(&mut self, engine: &mut Engine, effects: &mut Effects) {
        effects.probe(Probe::FailedOver);
        effects.notice("FAILOVER: the role has been taken over.");
        if let Some(Failover::InProgress { is_by_sentinel: true }) = self.failover.take() {
            self.holds_writers_until = Some(engine.data.now.mono + DISCONNECTION_WAIT);
        }
        self.primary.suppress_pings(false);
        self.decide_on_writes(engine);
    }

    /// Cancels the failover: this server stays the primary, or becomes it again.
    pub(super) fn end_failover(&mut self, engine: &mut Engine, effects: &mut Effects, reason: &str) {
        let Some(failover) = self.failover.take() else { return };
        effects.probe(Probe::FailoverEnded);
        effects.warning(format!("FAILOVER aborted: {reason}"));
        self.primary.suppress_pings(false);
        self.decide_on_writes(engine);
        if matches!(failover, Failover::InProgress { .. }) {
            self.obey_promotion(engine, effects, false);
            self.serve(engine, effects);
        }
    }

    fn promote_successor(&mut self, engine: &mut Engine, effects: &mut Effects, successor: Address) {
        effects.notice(format!("FAILOVER to {successor}: asking it to take over."));
        let is_by_sentinel =
            matches!(self.failover, Some(Failover::WaitingForSync { is_by_sentinel: true, .. }));
        self.failover = Some(Failover::InProgress { is_by_sentinel });
        self.follow(engine, effects, successor, FollowReason::Failover);
    }

    /// Returns a replica that has the whole stream and fits `target`, if one is named.
    fn in_sync_for_failover(&self, engine: &Engine, target: Option<&Address>) -> Option<Address> {
        // MIGRATE has yet to delete the keys that it has sent. A successor would never get those deletes, and
        // the keys would exist at two servers.
        if engine.is_held(Hold::KeysInTransit) {
            return None;
        }
        // A restart would make this server the primary of its group again, beside the successor.
        if self.may_return_to_group {
            return None;
        }
        let fits = |address: &&Address| target.is_none_or(|target| *target == **address);
        self.primary.caught_up_replicas().find(fits).cloned()
    }

    fn target_of_failover(
        &self,
        engine: &Engine,
        target: Option<(String, i64)>,
        timeout: Option<Nanos>,
        force: bool,
    ) -> Result<Option<Address>, CommandError> {
        let refuse = |text: &'static str| Err(CommandError::line(text));
        if self.failover.is_some() {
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
