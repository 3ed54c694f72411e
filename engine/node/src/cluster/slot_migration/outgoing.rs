//! Connections from this node to another one, for a slot migration.

use bytes::BytesMut;
use squall_base::Address;
use squall_cluster::{MigrationLink, MigrationMessage};
use squall_commands::table::{CommandTable, Footprint};
use squall_commands::{Engine, Subject};
use squall_resp::OwnedArgs;
use squall_store::slot_of;

use super::copier::{Copier, WAITING_BYTES_MAX, Writes};
use super::{Context, LinkEnd, SlotMigrator};
use crate::effect::{Effect, Effects, LinkId};
use crate::peers::{PeerLink, Purpose};

/// A target that is this far behind the changes is given up.
pub(crate) const CHANGES_BYTES_MAX: usize = 256 << 20;

/// A connection that this node has opened, and the progress of the copy over it.
pub(super) struct Outgoing {
    link: MigrationLink,
    peer: PeerLink,
    /// Commands for the target that are not in an APPLY yet.
    commands: BytesMut,
    pub copier: Option<Copier>,
    /// Writes may be paused for the rest once the target lacks no more than this.
    rest_bytes_max: usize,
    /// Whether a PING is unanswered. Sockets hold megabytes, which the target may take seconds to apply. A
    /// PING behind them tells when it has done so.
    awaits_pong: bool,
    /// The bytes of commands that were sent since the last PING.
    unconfirmed_bytes: usize,
    /// The bytes of commands that were sent between the last two PINGs.
    last_round_bytes: usize,
    /// Whether the protocol has been told that the copy is done, and that requests may be paused.
    reported: bool,
    /// Whether that report waits for requests across shards to leave the slots, and is tried again at the next tick.
    awaits_vacancy: bool,
}

/// The possible replies to PING. An error also shows that the target has come that far, in case PING is
/// forbidden or renamed there. No message of the protocol begins like one of these.
const PONGS: [&[u8]; 3] = [b"+PONG", b"-NOPERM", b"-ERR unknown command"];

impl SlotMigrator {
    pub(super) fn connect(&mut self, cx: &mut Context<'_>, link: MigrationLink, to: Address) {
        let peer = PeerLink::connect(cx.engine, cx.effects, Purpose::SlotMigration, to);
        // A negative number means no limit.
        let rest_bytes_max =
            usize::try_from(cx.engine.config.slot_migration_rest_bytes_max).unwrap_or(usize::MAX);
        self.link_ends.insert(link, LinkEnd::Dialed(peer.id));
        let outgoing = Outgoing {
            link,
            peer,
            commands: BytesMut::new(),
            copier: None,
            rest_bytes_max,
            awaits_pong: false,
            unconfirmed_bytes: 0,
            last_round_bytes: usize::MAX,
            reported: false,
            awaits_vacancy: false,
        };
        self.outgoing.insert(outgoing.peer.id, outgoing);
    }

    pub fn link_opened(&mut self, cx: &mut Context<'_>, id: LinkId) {
        if let Some(outgoing) = self.outgoing.get_mut(&id) {
            outgoing.peer.opened(cx.effects);
            cx.cluster.migration_opened(outgoing.link, cx.now);
        } else if let Some((_, channel, bridge)) = self.bridge_at(LinkEnd::Dialed(id))
            && let Some(peer) = &mut bridge.connections[channel as usize].peer
        {
            peer.opened(cx.effects);
        }
    }

    pub fn link_closed(&mut self, cx: &mut Context<'_>, id: LinkId) {
        self.bridge_end_closed(cx, LinkEnd::Dialed(id));
        if let Some(outgoing) = self.outgoing.remove(&id) {
            self.link_ends.remove(&outgoing.link);
            cx.cluster.migration_closed(outgoing.link, cx.now);
        }
    }

    /// Gives the protocol the next reply in `input`. Returns false if there is none.
    pub fn read_reply(&mut self, cx: &mut Context<'_>, id: LinkId, input: &mut BytesMut) -> bool {
        let Some(outgoing) = self.outgoing.get_mut(&id) else {
            input.clear();
            return false;
        };
        match outgoing.peer.next_reply(input) {
            Ok(None) => return false,
            Ok(Some(reply))
                if outgoing.awaits_pong && PONGS.iter().any(|pong| reply.bytes.starts_with(pong)) =>
            {
                outgoing.awaits_pong = false
            }
            Ok(Some(reply)) => {
                let message = MigrationMessage::parse_reply(reply.bytes.trim_ascii_end());
                cx.cluster.migration_message(outgoing.link, message, cx.now);
            }
            Err(_) => {
                cx.effects.close_link(id);
                self.link_closed(cx, id);
            }
        }
        true
    }

    /// Copies `bytes` of keys to each target, and reports the targets that have nearly everything.
    pub fn copy_slice(&mut self, cx: &mut Context<'_>, bytes: usize) {
        for (id, outgoing) in &mut self.outgoing {
            let has_room = cx.effects.links.waiting_bytes(*id) < WAITING_BYTES_MAX;
            if let Some(copier) = outgoing.copier.as_mut().filter(|_| has_room) {
                copier.copy(cx.engine, bytes, &mut outgoing.commands);
            }
            outgoing.pack(cx.effects);
            cx.effects.push(Effect::WakeLink(*id));
            let is_done =
                outgoing.copier.as_ref().is_some_and(|it| it.is_done() && !it.awaits_site(cx.engine));
            if !is_done || !outgoing.is_report_due(cx.effects.links.waiting_bytes(*id)) {
                continue;
            }
            // Having sent everything is not enough for a short pause:
            // 1. The last keys leave this node, but megabytes of them are still in the sockets.
            // 2. The source pauses the requests for the slots.
            // 3. Its clients wait for as long as the target needs to apply all that.
            if outgoing.is_catching_up() {
                outgoing.ping(cx.effects);
            } else if outgoing.copier.as_ref().is_some_and(|copier| !copier.vacate(cx.engine)) {
                outgoing.awaits_vacancy = true;
            } else {
                outgoing.reported = true;
                cx.cluster.migration_copied(outgoing.link, cx.now);
            }
        }
    }

    /// Lets the hand-overs that wait for requests across shards try again.
    pub fn retry_vacancies(&mut self) {
        self.outgoing.values_mut().for_each(|outgoing| outgoing.awaits_vacancy = false);
    }

    /// Passes the writes in `stream` to all copiers. Returns the links whose targets are too far behind, and
    /// whether a write has flushed or swapped a database.
    pub fn forward_writes(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        stream: &[u8],
    ) -> (Vec<LinkId>, bool) {
        let subjects = engine.data.propagation.take_subjects();
        let is_unfinished = engine.data.propagation.has_unfinished_request();
        let unread = if is_unfinished { None } else { engine.data.observer.journal.take_unread() };
        let changes = unread.and_then(|position| engine.data.observer.journal.since(position));
        let changes = changes.map(|changes| changes.map(|(change, _)| change).collect());
        let mut writes = Writes { commands: Vec::new(), changes };
        let mut flushed = false;
        for (subject, db, bytes) in subjects {
            match subject {
                Subject::Keys(slot) => writes.commands.push((
                    db,
                    engine.data.slot_of_database(db).unwrap_or(slot),
                    &stream[bytes],
                )),
                Subject::Databases => flushed = true,
            }
        }
        for bridge in self.bridges.values_mut() {
            bridge.forward(engine, &writes);
        }
        let mut slow = Vec::new();
        for (id, outgoing) in &mut self.outgoing {
            if let Some(copier) = &mut outgoing.copier {
                copier.forward(engine, &writes, &mut outgoing.commands);
            }
            outgoing.pack(effects);
            let waiting = effects.links.waiting_bytes(*id);
            if outgoing.copier.as_ref().map_or(waiting, |copier| copier.lag_bytes(waiting))
                > CHANGES_BYTES_MAX
            {
                slow.push(*id);
            }
        }
        engine.data.observer.journal.trim();
        (slow, flushed)
    }
}

impl Outgoing {
    /// Whether `copy_slice` has something to do, given that `waiting_bytes` wait to be sent on this link.
    pub fn has_work(&self, waiting_bytes: usize) -> bool {
        let may_copy = waiting_bytes < WAITING_BYTES_MAX;
        self.copier
            .as_ref()
            .is_some_and(|copier| !copier.is_done() && may_copy || self.is_report_due(waiting_bytes))
    }

    fn is_report_due(&self, waiting_bytes: usize) -> bool {
        !self.reported && !self.awaits_pong && !self.awaits_vacancy && waiting_bytes <= self.rest_bytes_max
    }

    /// Whether another PING is worth waiting for: the target may lack too much for a pause, and its lag has
    /// at least halved since the last PING. Without the second condition, steady writes could put the pause
    /// off for ever.
    fn is_catching_up(&self) -> bool {
        self.unconfirmed_bytes > self.rest_bytes_max && self.unconfirmed_bytes <= self.last_round_bytes / 2
    }

    fn ping(&mut self, effects: &mut Effects) {
        self.peer.command(effects, [&b"PING"[..]].into_iter());
        self.awaits_pong = true;
        self.last_round_bytes = std::mem::take(&mut self.unconfirmed_bytes);
    }

    /// Sends a message of the protocol behind all pending commands, so that COMPLETE follows the whole copy.
    pub fn send_message(&mut self, message: &MigrationMessage, engine: &mut Engine, effects: &mut Effects) {
        if let Some(copier) = self.copier.take_if(|_| *message == MigrationMessage::Complete) {
            copier.finish(engine, &mut self.commands);
        }
        self.pack(effects);
        let mut args = message.to_args();
        args.splice(0..0, ["CLUSTER".to_owned(), "SYNCSLOTS".to_owned()]);
        self.peer.command(effects, args.iter().map(String::as_bytes));
    }

    /// Puts the commands into an APPLY.
    fn pack(&mut self, effects: &mut Effects) {
        if !self.commands.is_empty() {
            let args: [&[u8]; 4] = [b"CLUSTER", b"SYNCSLOTS", b"APPLY", &self.commands];
            self.peer.command(effects, args.into_iter());
            self.unconfirmed_bytes += self.commands.len();
            self.commands.clear();
        }
    }
}

/// What a write of the replication stream concerns: the keys of one slot, or entire databases. `None` for any
/// other command, which is not forwarded.
pub(crate) fn subject_of(words: &[&[u8]]) -> Option<Subject> {
    let table = CommandTable::shared();
    let row = table.command(words[0])?;
    let row = if row.is_container() { table.subcommand(row, words.get(1)?)? } else { row };
    let first_key = match (row.footprint, row.command.legacy_key_range()) {
        (Footprint::Flush | Footprint::FlushAll | Footprint::SwapDatabases, _) => {
            return Some(Subject::Databases);
        }
        (Footprint::Message, _) => return None,
        // The place of the keys depends on the arguments.
        (_, (0, ..)) => row.command.find_keys(OwnedArgs::from_slices(words).as_args())?.first()?.index,
        (_, (first, ..)) => first as usize,
    };
    Some(Subject::Keys(slot_of(words.get(first_key)?)))
}
