//! The question OUTCOME, which asks who owns slots after a grant, for servers that do not know it. The answer
//! is read from CLUSTER NODES, but only after the server's list of migrations has shown that none is about to
//! hand slots over. Otherwise the answer would not be final:
//!
//! 1. This node's grant is still on its way to the target.
//! 2. The target's CLUSTER NODES shows this node as the owner, so this node takes writes again.
//! 3. The grant arrives, the target claims the slots, and these writes are lost.

use squall_clock::Mono;
use squall_cluster::{Epoch, MigrationMessage, MigrationProtocol, NodeId, SlotSet, parse_slots};
use squall_resp::Value;

use super::translator::Channel::{self, Main};
use super::translator::{Action, Expected, Failure, Outbox, Translated, Translator};

/// The states of Redis and of Valkey in which a grant may be on its way.
const UNDECIDED: [&str; 5] =
    ["wait-stream-eof", "stream-eof", "takeover", "failover-requested", "failover-granted"];

/// The translator that asks a Redis or Valkey node for the outcome.
pub(crate) struct Inquiry {
    pub protocol: MigrationProtocol,
    pub slots: SlotSet,
    /// The nodes of the shard that asks.
    pub shard: Vec<NodeId>,
    /// The time at which the inquiry is given up. Requests are paused meanwhile, and another node may have
    /// replaced the one that is asked.
    pub deadline: Mono,
}

impl Translator for Inquiry {
    fn expects(&self, _: Channel) -> Expected {
        Expected::Reply
    }

    fn message(&mut self, _: MigrationMessage, out: &mut Outbox) -> Translated {
        out.act(Action::Dial(Main));
        match self.protocol {
            MigrationProtocol::Valkey => out.command(Main, "CLUSTER GETSLOTMIGRATIONS"),
            _ => out.command(Main, "CLUSTER MIGRATION STATUS ALL"),
        }
        Ok(())
    }

    fn reply(&mut self, reply: Value, out: &mut Outbox) -> Translated {
        match reply {
            Value::Array(jobs) if jobs.iter().any(is_undecided) => {
                return Err(Failure::passing("it is being decided"));
            }
            Value::Array(_) => out.command(Main, "CLUSTER NODES"),
            Value::Bulk(nodes) => {
                let answer = self.answer(&String::from_utf8_lossy(&nodes));
                out.tell(answer.ok_or(Failure::passing("the other node is no primary"))?);
            }
            _ => return Err(Failure::unexpected()),
        }
        Ok(())
    }

    fn heartbeat(&mut self, out: &mut Outbox) -> Translated {
        if out.now > self.deadline {
            return Err(Failure::passing("the other node does not answer"));
        }
        Ok(())
    }
}

impl Inquiry {
    /// What a Squall node would answer if `nodes` were its CLUSTER NODES. `None` if the text is malformed, or
    /// comes from a replica, which does not decide for its shard.
    fn answer(&self, nodes: &str) -> Option<MigrationMessage> {
        let mut answer = MigrationMessage::NotMine;
        for line in nodes.lines() {
            let words: Vec<&str> = line.split(' ').collect();
            let [id, _, flags, _, _, _, epoch, _, ranges @ ..] = &words[..] else { return None };
            let owner = NodeId::parse(id.as_bytes())?;
            let is_asked = flags.contains("myself");
            if is_asked && !flags.contains("master") {
                return None;
            }
            let is_wanted = |range: &&str| {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                parse_slots(&[first.as_bytes(), last.as_bytes()])
                    .is_some_and(|slots| slots.overlaps(&self.slots))
            };
            if is_asked && ranges.iter().any(is_wanted) {
                return Some(MigrationMessage::Owned {
                    owner,
                    epoch: Epoch(epoch.parse().ok()?).if_possible()?,
                });
            }
            if self.shard.contains(&owner) && ranges.iter().any(is_wanted) {
                answer = MigrationMessage::Yours;
            }
        }
        Some(answer)
    }
}

fn is_undecided(job: &Value) -> bool {
    let is_late_state =
        |field: &Value| matches!(field, Value::Bulk(text) if UNDECIDED.iter().any(|state| text == state));
    matches!(job, Value::Array(fields) if fields.iter().any(is_late_state))
}
