//! Answers to OUTCOME: after the connection broke, the other shard asks what became of granted slots. The
//! answer is final for this shard.

use super::import::{AfterDeletion, State};
use super::{MigrationLink, MigrationMessage};
use crate::NodeId;
use crate::cluster::Cluster;
use crate::slots::SlotSet;

impl Cluster {
    pub(super) fn answer_outcome(&mut self, link: MigrationLink, asker: NodeId, slots: &SlotSet) {
        let answer = match self.members.me().is_primary() {
            true => self.outcome_of(asker, slots),
            false => MigrationMessage::Refused("ERR I am no primary".to_owned()),
        };
        self.send_migration_message(link, answer);
    }

    fn outcome_of(&mut self, asker: NodeId, slots: &SlotSet) -> MigrationMessage {
        let (exports, imports) = self.migrations.jobs_for_slots(slots);
        for job in imports {
            let import = &self.migrations.imports[&job];
            match import.state {
                State::Claiming => return try_again(),
                // The asking shard has granted the slots, or it would not ask.
                State::Asking { .. } if self.members.same_shard(import.source, asker) => {
                    self.claim_slots(job);
                    return try_again();
                }
                _ if import.has_keys() => {
                    let then = if import.ordered_here {
                        AfterDeletion::Retry
                    } else {
                        AfterDeletion::End(super::JobState::Failed)
                    };
                    self.drop_copy(job, then, "the source has asked, and nothing was taken");
                }
                _ => {}
            }
        }
        for job in exports {
            let export = &self.migrations.exports[&job];
            if export.may_be_taken() {
                return match self.members.same_shard(export.target, asker) {
                    true => MigrationMessage::Yours,
                    false => try_again(),
                };
            }
            self.abort_attempt(job, "the target has asked, and nothing was granted");
        }
        match self.members.common_owner(slots) {
            Some(owner) if owner == self.my_id() => {
                MigrationMessage::Owned { owner, epoch: self.members.me().config_epoch }
            }
            // This shard gave the slots to a node that the asking node has replaced.
            Some(owner) if owner != asker && self.members.same_shard(owner, asker) => MigrationMessage::Yours,
            _ => MigrationMessage::NotMine,
        }
    }
}

fn try_again() -> MigrationMessage {
    MigrationMessage::Refused("TRYAGAIN It is being decided".to_owned())
}
