//! The commands with which an operator changes a group. Those that take several turns have files of their own:
//! `group_entry`, `group_removal` and `group_exit`.

use std::fmt::Display;

use squall_clock::{Mono, Nanos};
use squall_commands::{CommandError, CommandResult, Engine, FailoverRequest, Session};
use squall_group::Address;

use super::group_entry::Creation;
use super::group_exit::Exit;
use super::group_removal::Removal;
use super::subsystems::Subsystems;

/// A command of an operator that takes several turns. A server carries out one at a time.
pub(crate) enum Procedure {
    Create(Creation),
    /// A replica's part in the check with which `GROUP CREATE` begins.
    Check(Vec<Address>),
    Remove(Removal),
    Exit(Exit),
}

/// The status or the error with which a procedure is answered. `None` while it goes on.
pub(super) type Outcome = Option<Result<String, String>>;

fn refusal(reason: impl Display) -> CommandError {
    CommandError::line(format!("ERR {reason}"))
}

impl Subsystems {
    /// Makes the session wait for the result of a procedure. One that has only been waiting for others gives way.
    pub(super) fn begin_procedure(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        procedure: Procedure,
    ) {
        if let Some((requester, _)) = self.procedure.replace((session.ticket(), procedure)) {
            self.effects.answer_with(
                engine,
                requester,
                Err("Another command has replaced this one".to_owned()),
            );
        }
        session.reply_later();
        self.review_phases(engine);
    }

    /// Whether a procedure is in progress that does more than wait for others.
    pub(super) fn has_unfinished_procedure(&self) -> bool {
        self.procedure.as_ref().is_some_and(|(_, it)| !matches!(it, Procedure::Create(it) if it.is_founded()))
    }

    /// Continues the way into or out of a group. The role must not change in the middle of a script.
    pub(super) fn advance_procedures(&mut self, engine: &mut Engine) {
        if engine.scripts.is_suspended() {
            return;
        }
        self.follow_heir(engine);
        if self.procedure.is_none() && self.departure.is_none() {
            return;
        }
        if let Some((requester, mut procedure)) = self.procedure.take() {
            let result = match &mut procedure {
                Procedure::Create(creation) => self.advance_creation(engine, creation),
                Procedure::Check(members) => self.advance_check(engine, members),
                Procedure::Remove(removal) => self.advance_removal(engine, removal),
                Procedure::Exit(exit) => self.advance_exit(engine, exit),
            };
            if result.is_some() {
                self.group_state.publish(engine);
            }
            match result {
                None => self.procedure = Some((requester, procedure)),
                Some(Ok(line)) => self.effects.answer(engine, requester, |reply| reply.simple(&line)),
                Some(Err(line)) => self.effects.answer(engine, requester, |reply| reply.error(&line)),
            }
        }
        self.advance_departure(engine);
        self.review_phases(engine);
    }

    pub(super) fn add_member(&mut self, engine: &mut Engine, address: Address) -> CommandResult {
        self.group_state.for_command()?.group.add(address, engine.data.now.mono).map_err(refusal)?;
        self.group_state.publish(engine);
        Ok(())
    }

    /// Executes GROUP RECOVER. The reply waits for the commit of the new list, like that to a write.
    pub(super) fn recover_group(&mut self, engine: &mut Engine, is_forced: bool) -> CommandResult {
        self.group_state.for_command()?.group.recover(is_forced, engine.data.now.mono).map_err(refusal)?;
        while let Some(event) = self.group_state.next_event(engine) {
            self.carry_out(engine, event);
        }
        engine.must_await_commit = true;
        Ok(())
    }

    /// Executes FAILOVER in a group: another member becomes the primary, and no request is lost.
    pub fn fail_over_group(&mut self, engine: &mut Engine, request: FailoverRequest) -> CommandResult {
        let FailoverRequest::Begin { target, timeout, .. } = request else {
            let state = self.group_state.running_mut().filter(|state| state.group.is_ending());
            state.ok_or(CommandError::line("ERR No failover in progress."))?.group.abandon_ending();
            return Ok(());
        };
        let target = target.map(|(host, port)| Address { host, port: u16::try_from(port).unwrap_or(0) });
        self.give_up_leading(engine, target.as_ref(), timeout).map_err(refusal)?;
        // The rest of this batch must wait for the handover too, so the engine learns of it at once.
        self.group_state.update_service(engine);
        Ok(())
    }

    /// Begins to hand the primary's role to another member, and returns the deadline of the handover.
    pub fn give_up_leading(
        &mut self,
        engine: &Engine,
        to: Option<&Address>,
        timeout: Option<Nanos>,
    ) -> Result<Mono, &'static str> {
        // The successor needs all that this turn has written.
        self.report_to_group(engine);
        let state =
            self.group_state.running_mut().ok_or("this server does not take part in its group yet")?;
        state.group.give_up(to, timeout, engine.data.now.mono)
    }
}
