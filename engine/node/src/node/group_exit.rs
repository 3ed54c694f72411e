//! The way out of a group without a restart: `GROUP END` names a replica outside it.
//!
//! 1. The primary checks that it can log in at that replica. Nothing has changed if that fails.
//! 2. It holds requests back until the replica has all writes, and until it is the only member (`Group::shrink`).
//! 3. It becomes a plain primary, and records that in its files (`group::files`).
//! 4. It hands over as any plain primary does. The other members learn of the end, and follow it as plain replicas.
//!
//! The replica is asked only when the files are durable. Otherwise a restart would bring the group back beside it.

use squall_clock::{Mono, Nanos};
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_group::{Address, Membership};

use super::group_orders::{Outcome, Procedure};
use super::subsystems::Subsystems;
use crate::group::GroupPart;
use crate::group::files::Departure;
use crate::group::inquiry::Failure;

/// How long requests may wait for each half of the handover, unless the command says otherwise.
const DEFAULT_TIMEOUT: Nanos = Nanos::from_secs(5);

/// `GROUP END` at the primary.
pub(crate) struct Exit {
    target: Address,
    timeout: Nanos,
    stage: Stage,
}

#[derive(Clone, Copy)]
enum Stage {
    Checking,
    /// Requests wait until the target has acknowledged this offset.
    CatchingUp(u64),
    Shrinking,
    /// The group has ended, and the failover of a plain primary is in progress. The reply waits for it until this time.
    HandingOver(Mono),
}

impl Subsystems {
    /// Begins the handover to a replica outside the group, which is answered later.
    pub(super) fn end_group(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        target: Address,
        timeout: Option<Nanos>,
    ) -> CommandResult {
        let group = &self.group_state.for_command()?.group;
        let refuse = |reason: &str| Err(CommandError::line(format!("ERR The group goes on: {reason}")));
        if engine.config.cluster_enabled || !engine.config.site_id.is_empty() {
            return refuse("a group cannot end in a cluster or at a site");
        } else if !group.is_primary() {
            return refuse("this member is not the primary");
        } else if group.joining().contains(&target) || group.list().is_some_and(|it| it.at(&target).is_some())
        {
            return refuse(&format!("{target} belongs to the group. FAILOVER TO hands the role to a member"));
        } else if self.has_unfinished_procedure() {
            return refuse("another GROUP END or a GROUP REMOVE is in progress");
        } else if self.replication.acknowledged_by_outsider(engine, &target).is_none() {
            return refuse(&format!(
                "{target} is no replica in sync that INFO replication lists here. If it follows another member, hand the \
                 role to that one first"
            ));
        }
        let timeout = timeout.unwrap_or(DEFAULT_TIMEOUT);
        self.inquiry.begin(
            engine,
            &mut self.effects,
            std::slice::from_ref(&target),
            &["PING".to_owned()],
            timeout,
        );
        self.begin_procedure(
            engine,
            session,
            Procedure::Exit(Exit { target, timeout, stage: Stage::Checking }),
        );
        Ok(())
    }

    /// Takes the handover as far as it can go now. Returns its result once it has one.
    pub(super) fn advance_exit(&mut self, engine: &mut Engine, exit: &mut Exit) -> Outcome {
        let Exit { target, timeout, stage } = exit;
        let fail = |reason: &str| {
            Some(Err(format!("ERR The group goes on, and {target} has not taken over: {reason}")))
        };
        let now = engine.data.now.mono;
        if let Stage::HandingOver(deadline) = *stage {
            return match (self.replication.is_changing_role(), self.replication.is_following()) {
                (false, true) => Some(Ok("OK".to_owned())),
                (false, false) => Some(Err(format!(
                    "ERR The group has ended, but {target} has not taken over: the log says why. This server is a plain \
                     primary. Use FAILOVER TO, or GROUP CREATE"
                ))),
                (true, _) => (deadline <= now).then(|| {
                    Err(format!(
                        "ERR The group has ended, but {target} does not answer, and may have taken over. If it is gone, \
                         FAILOVER ABORT makes this server a plain primary"
                    ))
                }),
            };
        }
        self.report_to_group(engine);
        let Some(state) = self.group_state.running_mut() else {
            return fail("this server has left the group");
        };
        if let Stage::Checking = stage {
            let checked = self.inquiry.take_answers(&mut self.effects, now)?;
            let checked = checked.map_err(|Failure { cause, .. }| cause);
            if let Err(reason) = checked.and_then(|_| Ok(state.group.begin_ending(now + *timeout, now)?)) {
                return fail(&reason);
            }
            *stage = Stage::CatchingUp(self.replication.offset());
            self.replication.ask_for_acknowledgements(engine, &mut self.effects);
        }
        if !state.group.is_ending() {
            return fail("it or the members have not kept up, or this server is no longer the primary");
        }
        if let Stage::CatchingUp(offset) = *stage {
            self.replication
                .acknowledged_by_outsider(engine, target)
                .filter(|acknowledged| *acknowledged >= offset)?;
            *stage = Stage::Shrinking;
        }
        // A write of `group.conf` that is under way could bring the file back after its removal.
        if state.group.shrink(now) && !state.file.is_busy() {
            let last =
                Membership { joining: Vec::new(), ..state.group.membership().expect("a primary has a list") };
            self.leave_ended_group(engine, last, None);
            self.replication.hand_over_after_group(engine, &mut self.effects, target.clone(), *timeout);
            *stage = Stage::HandingOver(now + *timeout + DEFAULT_TIMEOUT);
        }
        None
    }

    /// Makes this member follow the last primary of its group, if a former member has reported the end.
    pub(super) fn follow_heir(&mut self, engine: &mut Engine) {
        let Some(state) = self.group_state.running_mut().filter(|state| !state.file.is_busy()) else {
            return;
        };
        let Some(last) = state.reported_end.take() else { return };
        if let Some(heir) = state.group.heir_in(&last).cloned() {
            self.close_unanswered_clients(engine);
            self.leave_ended_group(engine, last, Some(heir));
        }
    }

    /// Makes this member a plain replica of `heir`, or else a plain primary.
    fn leave_ended_group(&mut self, engine: &mut Engine, last: Membership, heir: Option<Address>) {
        self.effects.warning(match &heir {
            Some(heir) => format!("The group has ended. This server is a plain replica of {heir} now"),
            None => {
                "The group has ended. This server is a plain primary now, and hands its role over".to_owned()
            }
        });
        self.forget_group(engine);
        self.reconfigure(engine, |config| config.group_members.clear());
        self.replication.leave_group(engine, &mut self.effects, heir);
        self.departure = Some(Departure::new(last));
    }

    /// Stops the group's protocol, and releases the replies that still wait for it.
    pub(super) fn forget_group(&mut self, engine: &mut Engine) {
        if let GroupPart::Running(mut state) = std::mem::take(&mut self.group_state) {
            state.links.close_all(&mut self.effects);
            state.logins.inquiry.end(&mut self.effects);
            state.position_file.close(&mut self.effects);
        }
        self.effects.release_committed(u64::MAX);
        crate::reply_gate::forget_commits(&mut engine.clients);
        self.replication.set_committed(&mut self.effects, None);
        engine.node_status.group = None;
        engine.shared.leave_group();
        engine.data.write_holds.by_group = false;
        engine.group_view = Default::default();
        engine.group_records = Default::default();
    }

    /// Replaces the group's files once the new role is recorded, since a restart would otherwise take the configured one.
    pub(super) fn advance_departure(&mut self, engine: &mut Engine) {
        let now = engine.data.now.mono;
        let is_recorded = !self.replication.has_unsaved_decision();
        let is_done = |departure: &mut Departure| is_recorded && departure.poll(&mut self.effects, now);
        if let Some(departure) = self.departure.take_if(is_done) {
            engine.configure(|config| config.ended_group = Some(departure.last.to_string()));
            self.replication.departure_recorded(engine, &mut self.effects);
        }
    }
}
