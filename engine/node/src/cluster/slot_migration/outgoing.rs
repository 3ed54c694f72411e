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

pub(super) struct Outgoing {
    link: MigrationLink,
    peer: PeerLink,
    /// Commands for the target that are not in an APPLY yet.
    commands: BytesMut,
    pub copier: Option<Copier>,
    /// Writes may be paused for the rest once the target lacks no more than this.
    rest_bytes_max: usize,
    /// Sockets hold megabytes, which the target may take seconds to apply. A PING behind them tells when it has.
    awaits_pong: bool,
    /// The bytes of commands since the last PING, and between the last two.
    unconfirmed_bytes: usize,
    last_round_bytes: usize,
    reported: bool,
}

/// The replies to PING. No message of the protocol begins like one of them.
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
        };
        self.outgoing.insert(outgoing.peer.id, outgoing);
    }

    pub fn link_opened(&mut self, cx: &mut Context<'_>, id: LinkId) {
        if let Some(outgoing) = self.outgoing.get_mut(&id) {
            outgoing.peer.opened(cx.effects);
            cx.cluster.migration_opened(outgoing.link, cx.now);
        } else if let Some((_, channel, bridge)) = self.bridge_at(LinkEnd::Dialed(id)) {
            bridge.connections[channel as usize].peer.iter_mut().for_each(|peer| peer.opened(cx.effects));
        }
    }

    pub fn link_closed(&mut self, cx: &mut Context<'_>, id: LinkId) {
        self.bridge_end_closed(cx, LinkEnd::Dialed(id));
        if let Some(outgoing) = self.outgoing.remove(&id) {
            self.link_ends.remove(&outgoing.link);
            cx.cluster.migration_closed(outgoing.link, cx.now);
        }
    }

    /// Gives the protocol the next reply. False if there is none.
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
            if outgoing.is_catching_up() {
                outgoing.ping(cx.effects);
            } else {
                outgoing.reported = true;
                cx.cluster.migration_copied(outgoing.link, cx.now);
            }
        }
    }

    /// Returns the links that are too slow, and whether a write has replaced a database.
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
        self.bridges.values_mut().for_each(|bridge| bridge.forward(engine, &writes));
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
    /// `waiting_bytes`: what waits to be sent.
    pub fn has_work(&self, waiting_bytes: usize) -> bool {
        let may_copy = waiting_bytes < WAITING_BYTES_MAX;
        self.copier
            .as_ref()
            .is_some_and(|copier| !copier.is_done() && may_copy || self.is_report_due(waiting_bytes))
    }

    fn is_report_due(&self, waiting_bytes: usize) -> bool {
        !self.reported && !self.awaits_pong && waiting_bytes <= self.rest_bytes_max
    }

    /// Whether the target may lack too much for a pause, and gains on the writes. If it does not, waiting is of no use.
    fn is_catching_up(&self) -> bool {
        self.unconfirmed_bytes > self.rest_bytes_max && self.unconfirmed_bytes <= self.last_round_bytes / 2
    }

    fn ping(&mut self, effects: &mut Effects) {
        self.peer.command(effects, [&b"PING"[..]].into_iter());
        (self.awaits_pong, self.last_round_bytes) = (true, std::mem::take(&mut self.unconfirmed_bytes));
    }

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
