//! Answers to OUTCOME: after the connection broke or a primary was replaced, one shard asks the other what
//! became of slots that may have been granted.
//!
//! The asking shard acts on the answer, so the answer has to stay true. Before it says that nothing has
//! happened, a node therefore ends its own attempt. Otherwise:
//!
//! 1. A's GRANT is delayed, and A asks. B answers NOTMINE, and A accepts writes again.
//! 2. The GRANT arrives. B takes the slots with a copy that lacks those writes.

use super::import::{AfterDeletion, State};
use super::{MigrationLink, MigrationMessage};
use crate::NodeId;
use crate::cluster::Cluster;
use crate::slots::SlotSet;

impl Cluster {
    pub(super) fn answer_outcome(&mut self, link: MigrationLink, asker: NodeId, slots: &SlotSet) {
        // A replica cannot give a final answer, because its primary may still decide otherwise.
        let answer = if self.members.me().is_primary() {
            self.outcome_of(asker, slots)
        } else {
            MigrationMessage::Refused("ERR I am no primary".to_owned())
        };
        self.send_migration_message(link, answer);
    }

    /// Decides the fate of the slots, and returns the answer.
    fn outcome_of(&mut self, asker: NodeId, slots: &SlotSet) -> MigrationMessage {
        let (exports, imports) = self.migrations.jobs_for_slots(slots);
        for job in imports {
            let import = &self.migrations.imports[&job];
            match import.state {
                // The claim is not on disk yet, so neither OWNED nor NOTMINE would be sure to hold.
                State::Claiming => return try_again(),
                // Both shards ask. The source's shard does so only after it has granted the slots, which
                // answers this node's own question.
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
            // The grant stands, but only for the target's shard.
            if export.may_be_taken() {
                return if self.members.same_shard(export.target, asker) {
                    MigrationMessage::Yours
                } else {
                    try_again()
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
