//! The protocol of Redis 8.4, as two of its nodes speak it. The target connects twice, and logs in with the
//! secret of the cluster bus.
//!
//! ```text
//!              target                              source
//!   main       CONF NODE-ID id               ->    +OK
//!              SYNC job first last ...       ->    +RDBCHANNELSYNCSLOTS
//!   snapshot   RDBCHANNEL job                ->    +SLOTSSNAPSHOT, the keys, SNAPSHOT-EOF
//!   main                                     <-    writes, which the target applies after the keys
//!              ACK wait-stream-eof offset    ->    pauses if the target lacks little
//!              claims the slots, and closes  <-    STREAM-EOF
//! ```
//! A target on which a command fails goes on without that key, and only counts the error in INFO. The key
//! would be lost when the source deletes its copy. So this node reads that count before and after the copy,
//! and keeps the slots if it has changed.

use squall_clock::Mono;
use squall_cluster::{JobId, MigrationMessage, NodeId, SlotSet, parse_slots};
use squall_resp::Value;
use squall_store::parse_i64;

use super::translator::Channel::{self, Inspection, Main, Snapshot};
use super::translator::{Action, Expected, Failure, Outbox, Translated, Translator, bounds};

/// Requests are paused when the target lacks no more than this.
const LAG_BYTES_MAX: u64 = 1 << 20;

/// The translator for a migration from this node to Redis.
#[derive(Default)]
pub(crate) struct ToRedis {
    state: SourceState,
    target: Option<NodeId>,
    job: Option<JobId>,
    /// How many commands had failed at the target before the copy.
    errors: u64,
    /// The offset up to which the target has applied the writes on the main channel.
    acknowledged: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum SourceState {
    #[default]
    Greeting,
    /// The target has been asked for its count of errors before the copy.
    CountingErrors,
    /// The target has yet to open the snapshot channel.
    AwaitingConnection,
    Copying,
    /// All keys are sent, and writes follow on the main channel.
    Streaming,
    /// Requests are paused, and the target applies the last writes.
    Paused,
    /// The target has been asked for its count of errors after the copy.
    Checking,
    Ready,
}

impl ToRedis {
    /// Asks for the final count of errors once the target has applied every write. An earlier count could
    /// miss a failure among the last ones.
    fn check_if_complete(&mut self, out: &mut Outbox) {
        if self.state == SourceState::Paused && self.acknowledged >= out.offset {
            request_error_count(out);
            self.state = SourceState::Checking;
        }
    }
}

impl Translator for ToRedis {
    fn expects(&self, channel: Channel) -> Expected {
        match (channel, self.state) {
            (Main, _) => Expected::Steps,
            (Inspection, SourceState::CountingErrors | SourceState::Checking) => Expected::Reply,
            _ => Expected::Nothing,
        }
    }

    fn message(&mut self, message: MigrationMessage, out: &mut Outbox) -> Translated {
        match message {
            MigrationMessage::Accepted => {
                request_error_count(out);
                self.state = SourceState::CountingErrors;
            }
            MigrationMessage::Refused(reason) => out.line(Main, &format!("-{reason}")),
            MigrationMessage::Complete => {
                self.state = SourceState::Paused;
                self.check_if_complete(out);
            }
            MigrationMessage::Grant => out.step(Main, "STREAM-EOF"),
            _ => return Err(Failure::unexpected()),
        }
        Ok(())
    }

    fn reply(&mut self, reply: Value, out: &mut Outbox) -> Translated {
        let (Value::Bulk(info), Some(job)) = (reply, self.job) else {
            return Err(Failure::unexpected());
        };
        let count = |line: &str| line.strip_prefix("unexpected_error_replies:")?.parse::<u64>().ok();
        let errors =
            String::from_utf8_lossy(&info).lines().find_map(count).ok_or_else(Failure::unexpected)?;
        if self.state == SourceState::CountingErrors {
            self.errors = errors;
            self.state = SourceState::AwaitingConnection;
            out.line(Main, "+RDBCHANNELSYNCSLOTS");
        } else if errors == self.errors {
            self.state = SourceState::Ready;
            out.tell(MigrationMessage::Ready);
        } else {
            out.act(Action::GiveUp(
                job,
                "the target could not take some keys or writes; see its log".to_owned(),
            ));
        }
        Ok(())
    }

    fn step(&mut self, args: &[&[u8]], out: &mut Outbox) -> Translated {
        match (self.state, args) {
            (SourceState::Greeting, [b"CONF", options @ ..]) => {
                let named = options.as_chunks::<2>().0.iter().find(|option| option[0] == b"NODE-ID");
                self.target = named.and_then(|option| NodeId::parse(option[1])).or(self.target);
                out.line(Main, "+OK");
            }
            (SourceState::Greeting, [b"SYNC", job, slots @ ..]) => {
                self.job = JobId::parse(job);
                match (self.job, self.target, parse_slots(slots)) {
                    (Some(job), Some(target), Some(slots)) => out.act(Action::Export { job, target, slots }),
                    _ => {
                        out.line(Main, "-ERR SYNC needs CONF NODE-ID, the id of a task, and ranges of slots")
                    }
                }
            }
            (SourceState::Greeting, [b"RDBCHANNEL", job]) => {
                out.act(Action::Join(JobId::parse(job).ok_or_else(Failure::unexpected)?));
            }
            (SourceState::Streaming | SourceState::Paused, [b"ACK", b"wait-stream-eof", offset]) => {
                let offset = parse_i64(offset).and_then(|offset| u64::try_from(offset).ok());
                self.acknowledged =
                    offset.filter(|offset| *offset <= out.offset).ok_or_else(Failure::unexpected)?;
                if self.state == SourceState::Streaming && out.offset - self.acknowledged <= LAG_BYTES_MAX {
                    out.act(Action::CaughtUp);
                }
                self.check_if_complete(out);
            }
            (_, [b"ACK", ..]) => {}
            (_, [b"FAIL", reason]) => return Err(Failure::refusal(&reason.escape_ascii().to_string())),
            _ => return Err(Failure::unexpected()),
        }
        Ok(())
    }

    fn adopts_connection(&mut self, job: JobId, out: &mut Outbox) -> bool {
        let is_awaited = self.state == SourceState::AwaitingConnection && self.job == Some(job);
        if is_awaited {
            out.line(Snapshot, "+SLOTSSNAPSHOT");
            out.tell(MigrationMessage::Accepted);
            self.state = SourceState::Copying;
        }
        is_awaited
    }

    fn copied(&mut self, out: &mut Outbox) {
        out.step(Snapshot, "SNAPSHOT-EOF");
        self.state = SourceState::Streaming;
    }

    fn data_channel(&self) -> Channel {
        if self.state == SourceState::Copying { Snapshot } else { Main }
    }
}

/// The translator for a migration from Redis to this node.
pub(crate) struct FromRedis {
    state: TargetState,
    job: JobId,
    source: NodeId,
    target: NodeId,
    slots: SlotSet,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TargetState {
    Introducing,
    Requesting,
    RequestingKeys,
    ReceivingKeys,
    /// The writes that have arrived meanwhile are applied.
    CatchingUp,
    /// This node has been acknowledging writes since the given time, so the source may have paused since
    /// then.
    Streaming(Mono),
    /// The source has sent its last write. The time is that of `Streaming`.
    Complete(Mono),
}

impl FromRedis {
    pub fn new(job: JobId, source: NodeId, target: NodeId, slots: SlotSet) -> FromRedis {
        FromRedis { state: TargetState::Introducing, job, source, target, slots }
    }
}

impl Translator for FromRedis {
    fn expects(&self, channel: Channel) -> Expected {
        match (channel, self.state) {
            (Main, TargetState::Introducing | TargetState::Requesting)
            | (Snapshot, TargetState::RequestingKeys) => Expected::Reply,
            (Snapshot, TargetState::ReceivingKeys)
            | (Main, TargetState::CatchingUp | TargetState::Streaming(_)) => Expected::Data,
            _ => Expected::Nothing,
        }
    }

    fn message(&mut self, message: MigrationMessage, out: &mut Outbox) -> Translated {
        match (self.state, message) {
            // A Squall source would answer the request with ESTABLISH, so the translator does that in its
            // name.
            (_, MigrationMessage::Request { job, slots, .. }) => {
                out.tell(MigrationMessage::Establish { job, source: self.source, slots });
            }
            (_, MigrationMessage::Accepted) => {
                out.act(Action::Dial(Main));
                out.step(Main, &format!("CONF NODE-ID {}", self.target));
            }
            (TargetState::Complete(since), MigrationMessage::Ready) => out.grant(since)?,
            (_, MigrationMessage::Owned { .. }) => out.act(Action::Close),
            (_, MigrationMessage::Refused(reason)) => return Err(Failure::passing(reason)),
            _ => return Err(Failure::unexpected()),
        }
        Ok(())
    }

    fn reply(&mut self, _: Value, out: &mut Outbox) -> Translated {
        self.state = match self.state {
            TargetState::Introducing => {
                out.step(Main, &format!("SYNC {} {}", self.job, bounds(&self.slots)));
                TargetState::Requesting
            }
            TargetState::Requesting => {
                out.act(Action::Dial(Snapshot));
                out.step(Snapshot, &format!("RDBCHANNEL {}", self.job));
                TargetState::RequestingKeys
            }
            _ => TargetState::ReceivingKeys,
        };
        Ok(())
    }

    fn step(&mut self, args: &[&[u8]], out: &mut Outbox) -> Translated {
        match (self.state, args) {
            (_, [b"CONF", ..]) => {}
            (TargetState::ReceivingKeys, [b"SNAPSHOT-EOF"]) => self.state = TargetState::CatchingUp,
            (TargetState::Streaming(since), [b"STREAM-EOF"]) => {
                out.tell(MigrationMessage::Complete);
                self.state = TargetState::Complete(since);
            }
            (_, [b"FAIL", reason]) => return Err(Failure::refusal(&reason.escape_ascii().to_string())),
            _ => return Err(Failure::unexpected()),
        }
        Ok(())
    }

    fn drained(&mut self, out: &mut Outbox) {
        // An acknowledgement lets the source pause, so the first one waits until the buffered writes are
        // applied.
        if self.state == TargetState::CatchingUp {
            self.state = TargetState::Streaming(out.now);
            acknowledge(out);
        }
    }

    fn heartbeat(&mut self, out: &mut Outbox) -> Translated {
        if matches!(self.state, TargetState::Streaming(_)) {
            acknowledge(out);
        }
        Ok(())
    }
}

fn request_error_count(out: &mut Outbox) {
    out.act(Action::Dial(Inspection));
    out.command(Inspection, "INFO stats");
}

fn acknowledge(out: &mut Outbox) {
    out.step(Main, &format!("ACK wait-stream-eof {}", out.offset));
}
