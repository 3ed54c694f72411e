//! Slots that move between this node and one of Redis or Valkey.
//!
//! # Terms
//!
//! - A **translator** ([`Translator`]) speaks the other server's protocol, and stands in for a Squall node
//!   towards `squall-cluster`. `redis` and `valkey` each have one for either direction.
//! - A **bridge** ([`Bridge`]) is a translator together with its connections, for one attempt of a migration.
//!   A **channel** is the role of one of these connections.
//! - Keys and writes travel as plain commands. A **step** is a `CLUSTER SYNCSLOTS` command between them,
//!   which advances the other server's protocol.
//! - The **outbox** collects a translator's output: bytes for each channel, and **actions** for the node.
//!
//! # The normal course
//!
//! 1. A bridge is made when the other server connects, or when `squall-cluster` first has a message for it
//!    (`bridges`).
//! 2. The translator turns the messages of `squall-cluster` into steps, and the other server's steps and
//!    replies into messages (`translator`).
//! 3. Meanwhile the bridge copies or applies the keys in slices, with the same code as between Squall nodes.
//! 4. The source pauses and grants the slots, and the target claims them and closes the connection.
//!
//! If it remains unknown whether granted slots were taken, another bridge asks the other server (`outcome`).

mod bridges;
mod outcome;
mod redis;
mod translator;
mod valkey;

use bytes::{Buf, BytesMut};
use squall_clock::{Mono, Nanos};
use squall_cluster::NodeId;
use squall_commands::{Engine, NodeControl, Writer};
use squall_resp::{Limits, Parsed, RequestParser, Value};

use self::translator::{Channel, Expected, Failure, Outbox, Translated, Translator};
use super::LinkEnd;
use super::copier::{Copier, WAITING_BYTES_MAX, Writes};
use super::incoming::Applier;
use crate::links::Links;
use crate::peers::{PeerError, PeerLink};

/// How often the other server is told that this node is alive.
const HEARTBEAT: Nanos = Nanos::from_millis(100);

/// One attempt of a migration.
pub(crate) struct Bridge {
    pub translator: Box<dyn Translator>,
    pub outbox: Outbox,
    /// The node that is dialed for further connections.
    pub peer: Option<NodeId>,
    /// The connections, indexed by [`Channel`].
    pub connections: [Connection; 3],
    pub copier: Option<Copier>,
    /// When the other server last sent something, or took keys.
    pub heard: Mono,
    pub next_heartbeat: Mono,
}

#[derive(Default)]
pub(crate) struct Connection {
    pub end: Option<LinkEnd>,
    /// The link, if this node has opened the connection.
    pub peer: Option<PeerLink>,
    pub input: BytesMut,
    /// Whether `input` may begin with a complete command or reply, so that parsing it is worthwhile.
    pub has_news: bool,
    parser: RequestParser,
    applier: Option<Applier>,
}

impl Bridge {
    pub fn new(translator: Box<dyn Translator>, peer: Option<NodeId>, now: Mono) -> Bridge {
        let outbox = Outbox::new(now);
        let connections = Default::default();
        Bridge {
            translator,
            outbox,
            peer,
            connections,
            copier: None,
            heard: now,
            next_heartbeat: now + HEARTBEAT,
        }
    }

    pub fn has_work(&self, engine: &Engine, links: &Links) -> bool {
        self.next_heartbeat <= engine.data.now.mono
            || self.may_copy(engine, links)
            || Channel::ALL.into_iter().any(|channel| self.may_read(engine, channel))
    }

    pub fn channel_of(&self, end: LinkEnd) -> Option<Channel> {
        Channel::ALL.into_iter().find(|channel| self.connections[*channel as usize].end == Some(end))
    }

    /// How many bytes of keys and writes wait to be sent.
    pub fn waiting_bytes(&self, engine: &Engine, links: &Links) -> usize {
        let channel = self.translator.data_channel() as usize;
        let handed_over = match self.connections[channel].end {
            Some(LinkEnd::Dialed(id)) => links.waiting_bytes(id),
            Some(LinkEnd::Client(id)) => engine.clients.get(id).map_or(0, |client| client.output.len()),
            None => 0,
        };
        handed_over + self.outbox.bytes[channel].len()
    }

    fn may_copy(&self, engine: &Engine, links: &Links) -> bool {
        self.copier.as_ref().is_some_and(|copier| !copier.is_done())
            && !engine.scripts.is_suspended()
            && self.waiting_bytes(engine, links) < WAITING_BYTES_MAX
    }

    fn may_read(&self, engine: &Engine, channel: Channel) -> bool {
        self.connections[channel as usize].has_news
            && match self.translator.expects(channel) {
                Expected::Nothing => false,
                Expected::Reply | Expected::Steps => true,
                Expected::Data => engine.may_change(Writer::SlotImport).is_ok(),
            }
    }

    /// Copies a slice of the keys, if the connection has room.
    pub fn copy(&mut self, engine: &Engine, links: &Links, bytes: usize) {
        if self.may_copy(engine, links)
            && let Some(copier) = &mut self.copier
        {
            let channel = self.translator.data_channel();
            copier.copy(engine, bytes, &mut self.outbox.bytes[channel as usize]);
            self.heard = engine.data.now.mono;
            if copier.is_done() {
                self.translator.copied(&mut self.outbox);
            }
            if self.translator.data_channel() != channel {
                copier.change_connection();
            }
        }
    }

    /// Passes a batch of this server's writes to the copier.
    pub fn forward(&mut self, engine: &Engine, writes: &Writes<'_>) {
        let Some(copier) = &mut self.copier else { return };
        let channel = self.translator.data_channel();
        let out = &mut self.outbox.bytes[channel as usize];
        let before = out.len();
        copier.forward(engine, writes, out);
        // The offsets that a Redis target acknowledges count only the bytes on the main channel.
        if channel == Channel::Main {
            self.outbox.offset += (out.len() - before) as u64;
        }
    }

    /// Handles a slice of the input, up to the first thing that the node has to act on.
    pub fn read(&mut self, engine: &mut Engine, control: &mut dyn NodeControl, bytes: usize) -> Translated {
        let now = engine.data.now.mono;
        let mut read_bytes = 0;
        self.outbox.now = now;
        for channel in Channel::ALL {
            // A pending action may change what the translator expects next, so reading stops until it is
            // done.
            while read_bytes < bytes && self.outbox.actions.is_empty() && self.may_read(engine, channel) {
                let before = self.connections[channel as usize].input.len();
                match self.translator.expects(channel) {
                    Expected::Reply => self.read_reply(channel)?,
                    _ => self.read_command(engine, control, channel)?,
                }
                let connection = &mut self.connections[channel as usize];
                let consumed = before - connection.input.len();
                connection.has_news = consumed > 0 && !connection.input.is_empty();
                read_bytes += consumed;
            }
        }
        if now.since(self.heard).as_secs() > engine.config.repl_timeout_seconds {
            return Err(Failure::passing("the other node has been silent for repl-timeout"));
        }
        if !self.connections[Channel::Main as usize].has_news {
            self.translator.drained(&mut self.outbox);
        }
        if now >= self.next_heartbeat {
            self.next_heartbeat = now + HEARTBEAT;
            self.translator.heartbeat(&mut self.outbox)?;
        }
        Ok(())
    }

    fn read_reply(&mut self, channel: Channel) -> Translated {
        let Connection { peer, input, .. } = &mut self.connections[channel as usize];
        let reply = peer.as_mut().ok_or_else(Failure::unexpected)?.next_reply(input);
        match reply.map(|reply| reply.map(|reply| reply.value)) {
            Ok(None) => Ok(()),
            Ok(Some(Value::Error(line))) | Err(PeerError::Login(line)) => Err(Failure::refusal(&line)),
            Ok(Some(reply)) => self.translator.reply(reply, &mut self.outbox),
            Err(_) => Err(Failure::unexpected()),
        }
    }

    fn read_command(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        channel: Channel,
    ) -> Translated {
        let Connection { input, parser, applier, .. } = &mut self.connections[channel as usize];
        let consumed = match parser.parse(input, &Limits::OF_SERVERS).map_err(|_| Failure::unexpected())? {
            Parsed::Incomplete => return Ok(()),
            Parsed::Empty { consumed } => {
                input.advance(consumed);
                return Ok(());
            }
            Parsed::Command { consumed } => consumed,
        };
        let args = parser.args(input);
        let is_data = self.translator.expects(channel) == Expected::Data;
        if is_data && channel == Channel::Main {
            self.outbox.offset += consumed as u64;
        }
        if args.len() > 2
            && args.at(0).eq_ignore_ascii_case(b"CLUSTER")
            && args.at(1).eq_ignore_ascii_case(b"SYNCSLOTS")
        {
            let words: Vec<&[u8]> = args.iter().skip(2).collect();
            self.translator.step(&words, &mut self.outbox)?;
        } else if is_data {
            let applier = applier.get_or_insert_with(|| Applier::new(engine, "slot-source".to_owned()));
            applier.apply_one(engine, control, args).map_err(Failure::lasting)?;
        } else {
            return Err(Failure::unexpected());
        }
        input.advance(consumed);
        Ok(())
    }
}
