//! `GROUP REMOVE` at the primary.
//!
//! 1. The primary waits until a majority of the remaining members has answered (`Group::call_roll`).
//! 2. It writes the new list. The reply waits for its commit, or a primary without a majority would confirm a removal that
//!    its successor never learns of.

use squall_clock::{Mono, Nanos};
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_group::{Address, Refusal, Term};
use squall_resp::Reply;

use super::group_orders::{Outcome, Procedure};
use super::subsystems::Subsystems;

/// How long the members may take to answer, and to store what the primary had written before the command.
const ROLL_CALL_TIMEOUT: Nanos = Nanos::from_secs(3);

pub(crate) struct Removal {
    address: Address,
    term: Term,
    stage: Stage,
}

enum Stage {
    Asking {
        until: Mono,
    },
    /// The new list ends at this offset of the stream.
    Committing(u64),
}

impl Subsystems {
    /// Executes `GROUP REMOVE`. The removal of a member is answered later.
    pub(super) fn remove_member(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        address: Address,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let now = engine.data.now.mono;
        self.report_to_group(engine);
        let is_busy = self.has_unfinished_procedure();
        let group = &mut self.group_state.for_command()?.group;
        if group.list().is_none_or(|list| list.at(&address).is_none()) {
            let result = group.remove(&address, now);
            self.group_state.publish(engine);
            return result.map(|()| reply.ok()).map_err(|refusal| CommandError::line(error_of(refusal)));
        }
        if is_busy {
            return Err(CommandError::line("ERR the members change one at a time, and not during GROUP END"));
        }
        group.call_roll(now);
        let removal =
            Removal { address, term: group.term(), stage: Stage::Asking { until: now + ROLL_CALL_TIMEOUT } };
        self.begin_procedure(engine, session, Procedure::Remove(removal));
        Ok(())
    }

    /// Takes the removal as far as it can go now. Returns its result once it has one.
    pub(super) fn advance_removal(&mut self, engine: &mut Engine, removal: &mut Removal) -> Outcome {
        let now = engine.data.now.mono;
        self.report_to_group(engine);
        let group = self.group_state.running_mut().map(|state| &mut state.group);
        match (&removal.stage, group.filter(|group| group.is_primary() && group.term() == removal.term)) {
            (Stage::Asking { .. }, None) => {
                return Some(Err("ERR only the primary changes the members".to_owned()));
            }
            (Stage::Asking { until }, Some(group)) => match group.remove(&removal.address, now) {
                Ok(()) => {
                    let Some(record) = group.poll_record() else { return Some(Ok("OK".to_owned())) };
                    self.write_record(engine, record);
                    removal.stage = Stage::Committing(self.replication.offset());
                }
                Err(Refusal::ForNow(_)) if now < *until => {}
                Err(refusal) => return Some(Err(error_of(refusal))),
            },
            (Stage::Committing(offset), Some(group)) if !group.has_stalled_commit() => {
                return (group.committed() >= *offset).then(|| Ok("OK".to_owned()));
            }
            (Stage::Committing(_), _) => {
                let unknown =
                    "ERR The removal is not committed yet, and may or may not take effect: see GROUP MEMBERS";
                return Some(Err(unknown.to_owned()));
            }
        }
        None
    }
}

fn error_of(refusal: Refusal) -> String {
    let (Refusal::ForNow(reason) | Refusal::ForGood(reason)) = refusal;
    format!("ERR {reason}")
}
