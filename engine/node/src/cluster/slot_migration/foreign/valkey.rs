//! The protocol of Valkey 9, as two of its nodes speak it. The source connects. Both sides send ACK now and
//! then.
//!
//! ```text
//!   source                                                        target
//!   ESTABLISH SOURCE id NAME job SLOTSRANGE first last ...  ->
//!                                                           <-    +OK
//!   ACK, the keys, SNAPSHOT-EOF, later writes               ->
//!                                                           <-    REQUEST-PAUSE
//!   PAUSED                                                  ->
//!                                                           <-    REQUEST-FAILOVER
//!   FAILOVER-GRANTED                                        ->    claims the slots on the bus, and closes
//! ```
//! A target on which a command fails closes the connection.

use squall_clock::{Mono, Nanos};
use squall_cluster::MigrationMessage;
use squall_resp::Value;

use crate::cluster::slot_migration::copier::Make;

use super::translator::Channel::{self, Main};
use super::translator::{Action, Expected, Failure, Outbox, Translated, Translator, bounds};

/// The target counts as caught up if no more than this arrives between two heartbeats. That is an estimate,
/// because the source does not say how many writes wait there.
const CAUGHT_UP_BYTES_MAX: u64 = 1 << 20;
/// The time after which the target asks for the pause even if it has not caught up. Otherwise steady writes
/// could put the handover off for ever.
const CATCHING_UP_MAX: Nanos = Nanos::from_secs(10);

/// The translator for a migration from this node to Valkey.
pub(crate) enum ToValkey {
    Establishing,
    Copying,
    Copied,
}

impl Translator for ToValkey {
    fn expects(&self, _: Channel) -> Expected {
        if matches!(self, ToValkey::Copying | ToValkey::Copied) { Expected::Steps } else { Expected::Reply }
    }

    fn message(&mut self, message: MigrationMessage, out: &mut Outbox) -> Translated {
        match message {
            MigrationMessage::Establish { job, source, slots } => {
                out.act(Action::Dial(Main));
                out.step(
                    Main,
                    &format!("ESTABLISH SOURCE {source} NAME {job} SLOTSRANGE {}", bounds(&slots)),
                );
            }
            MigrationMessage::Complete => out.step(Main, "PAUSED"),
            MigrationMessage::Grant => out.step(Main, "FAILOVER-GRANTED"),
            _ => return Err(Failure::lasting("Valkey begins a migration at its source")),
        }
        Ok(())
    }

    fn reply(&mut self, _: Value, out: &mut Outbox) -> Translated {
        out.step(Main, "ACK");
        out.tell(MigrationMessage::Accepted);
        *self = ToValkey::Copying;
        Ok(())
    }

    fn step(&mut self, args: &[&[u8]], out: &mut Outbox) -> Translated {
        match (&self, args) {
            (_, [b"ACK" | b"CAPA", ..]) => {}
            (ToValkey::Copied, [b"REQUEST-PAUSE"]) => out.act(Action::CaughtUp),
            (ToValkey::Copied, [b"REQUEST-FAILOVER"]) => out.tell(MigrationMessage::Ready),
            _ => return Err(Failure::unexpected()),
        }
        Ok(())
    }

    fn heartbeat(&mut self, out: &mut Outbox) -> Translated {
        if matches!(self, ToValkey::Copying | ToValkey::Copied) {
            out.step(Main, "ACK");
        }
        Ok(())
    }

    fn copied(&mut self, out: &mut Outbox) {
        out.step(Main, "SNAPSHOT-EOF");
        *self = ToValkey::Copied;
    }

    fn make(&self) -> Make {
        Make::Valkey
    }
}

/// The translator for a migration from Valkey to this node.
#[derive(Clone, Copy)]
pub(crate) enum FromValkey {
    Establishing,
    Receiving,
    /// All keys have arrived, and the writes that were made meanwhile follow. `offset` is how far they had
    /// come at the last heartbeat.
    CatchingUp {
        offset: u64,
        since: Mono,
    },
    /// This node has asked for the pause at the given time, so the source may have paused since then.
    Pausing(Mono),
    /// The source has confirmed the pause. The time is that of `Pausing`.
    Paused(Mono),
}

impl Translator for FromValkey {
    fn expects(&self, _: Channel) -> Expected {
        match self {
            FromValkey::Establishing => Expected::Nothing,
            FromValkey::Paused(_) => Expected::Steps,
            _ => Expected::Data,
        }
    }

    fn message(&mut self, message: MigrationMessage, out: &mut Outbox) -> Translated {
        match (*self, message) {
            (_, MigrationMessage::Accepted) => {
                out.line(Main, "+OK");
                *self = FromValkey::Receiving;
            }
            (FromValkey::Establishing, MigrationMessage::Refused(reason)) => {
                out.line(Main, &format!("-{reason}"))
            }
            (_, MigrationMessage::Ready) => out.step(Main, "REQUEST-FAILOVER"),
            (_, MigrationMessage::Owned { .. }) => out.act(Action::Close),
            _ => return Err(Failure::unexpected()),
        }
        Ok(())
    }

    fn step(&mut self, args: &[&[u8]], out: &mut Outbox) -> Translated {
        match (*self, args) {
            (_, [b"ACK" | b"CAPA", ..]) => {}
            (FromValkey::Receiving, [b"SNAPSHOT-EOF"]) => {
                *self = FromValkey::CatchingUp { offset: out.offset, since: out.now }
            }
            (FromValkey::Pausing(since), [b"PAUSED"]) => {
                out.tell(MigrationMessage::Complete);
                *self = FromValkey::Paused(since);
            }
            (FromValkey::Paused(since), [b"FAILOVER-GRANTED"]) => out.grant(since)?,
            _ => return Err(Failure::unexpected()),
        }
        Ok(())
    }

    fn heartbeat(&mut self, out: &mut Outbox) -> Translated {
        if !matches!(self, FromValkey::Establishing) {
            out.step(Main, "ACK");
        }
        if let FromValkey::CatchingUp { offset, since } = *self {
            *self = FromValkey::CatchingUp { offset: out.offset, since };
            if out.offset - offset <= CAUGHT_UP_BYTES_MAX || out.now.since(since) > CATCHING_UP_MAX {
                out.step(Main, "REQUEST-PAUSE");
                *self = FromValkey::Pausing(out.now);
            }
        }
        Ok(())
    }
}
