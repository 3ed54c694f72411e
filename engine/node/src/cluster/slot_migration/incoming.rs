//! CLUSTER SYNCSLOTS, over which the other node of a migration talks to this one as a client. Each message
//! has one reply, which may come later. APPLY has none; if it fails, the connection ends.

use squall_cluster::{MigrationLink, MigrationMessage};
use squall_commands::session::Peer;
use squall_commands::table::CommandLookup;
use squall_commands::{
    ClientId, CommandError, CommandResult, Engine, Flag, NodeControl, Session, database_selected_by,
};
use squall_resp::{Args, Limits, Output, OwnedArgs, Parsed, Reply, RequestParser};

use super::{Context, LinkEnd, SlotMigrator};
use crate::key_copy::SELECT_WHOLE;

/// How much of a key an error shows.
const SHOWN_BYTES_MAX: usize = 100;

/// Why a target takes no more keys. The source knows it by its code, and does not try again.
const OUT_OF_MEMORY: &str = "OOM the slots do not fit into the target's 'maxmemory'";

/// A client that is the source of a migration, or asks for slots.
pub(crate) struct Incoming {
    /// The protocol's name for the connection. `None` once the protocol has closed it.
    pub link: Option<MigrationLink>,
    pub applier: Applier,
}

/// Executes the commands that a source sends.
pub(crate) struct Applier {
    session: Session,
    /// A buffer for the replies to the commands, which nobody reads.
    unwanted: Output,
    /// A command was left out for lack of memory, so the copy is of no use.
    is_out_of_memory: bool,
}

impl SlotMigrator {
    /// Gives the protocol a client's message. The reply comes later, as a `MigrationOrder::Send`.
    pub fn request(&mut self, cx: &mut Context<'_>, session: &mut Session, message: MigrationMessage) {
        let known = self.incoming.get(&session.id).and_then(|incoming| incoming.link);
        let link = known.unwrap_or_else(|| {
            let link = cx.cluster.migration_accepted();
            let applier = Applier::new(cx.engine, session.peer_address.clone());
            self.incoming.insert(session.id, Incoming { link: Some(link), applier });
            self.link_ends.insert(link, LinkEnd::Client(session.id));
            cx.engine.data.propagation.feed_slot_migration(Some(super::subject_of));
            link
        });
        session.reply_later();
        cx.cluster.migration_message(link, message, cx.now);
    }

    /// Handles the disconnection of a client, which may have been the other node of a migration.
    pub fn client_closed(&mut self, cx: &mut Context<'_>, id: ClientId) {
        self.bridge_end_closed(cx, LinkEnd::Client(id));
        if let Some(Incoming { link: Some(link), applier }) = self.incoming.remove(&id) {
            self.link_ends.remove(&link);
            if applier.is_out_of_memory {
                cx.cluster.migration_failed(link, OUT_OF_MEMORY, true, cx.now);
            } else {
                cx.cluster.migration_closed(link, cx.now);
            }
        }
    }

    /// Refuses all that a source sends after keys that did not fit. Closing the connection is left to the
    /// source: if this node closed it, the TCP reset could discard the reply with the reason.
    pub fn check_memory(&self, source: ClientId) -> CommandResult {
        if self.incoming.get(&source).is_some_and(|incoming| incoming.applier.is_out_of_memory) {
            return Err(CommandError::line(OUT_OF_MEMORY));
        }
        Ok(())
    }
}

impl Applier {
    pub fn new(engine: &mut Engine, source: String) -> Applier {
        let mut session = Session::primary_link(engine.clients.next_id(), source, engine.data.now);
        session.peer = Peer::SlotSource;
        Applier { session, unwanted: Output::new(), is_out_of_memory: false }
    }

    /// Executes one command of the source. After an error the copy is incomplete, and the attempt has to
    /// fail.
    pub fn apply_one(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        args: Args<'_>,
    ) -> Result<(), String> {
        self.is_out_of_memory |= engine.is_out_of_memory()
            && matches!(engine.table.find(args), CommandLookup::Row(row) if row.command.flags.has(Flag::DenyOom));
        if self.is_out_of_memory {
            return Err(OUT_OF_MEMORY.to_owned());
        }
        // Keys that cannot reach the disk here have to stay at the source.
        if let Some(reason) = &engine.node_status.aof_write_error {
            return Err(format!("the target's append-only file cannot be written: {reason}"));
        }
        // The source selects a whole database with a command of its own. Both nodes have to agree on which
        // databases are whole, or they would assign the same key to different slots.
        let is_whole = args.at(0) == SELECT_WHOLE && args.len() == 2;
        let select = is_whole.then(|| OwnedArgs::from_slices(&[b"SELECT", args.at(1)]));
        let args = select.as_ref().map_or(args, OwnedArgs::as_args);
        let selected = database_selected_by(&engine.data, args);
        if selected.is_some_and(|db| engine.data.slot_of_database(db).is_some()) != is_whole {
            let db = args.at(1).escape_ascii();
            return Err(format!(
                "'cluster-whole-databases' names database {db} at only one of the two nodes"
            ));
        }
        engine.note_whole_databases();
        if !args.at(0).eq_ignore_ascii_case(b"cluster")
            && engine.replay(&mut self.session, &mut self.unwanted, args, control)
        {
            return Ok(());
        }
        // Before each further part of a large key, the source renames the key to itself. That fails if this
        // node has evicted the earlier parts.
        if args.at(0) == b"RENAME" && args.get(1) == args.get(2) && engine.config.maxmemory_bytes != 0 {
            self.is_out_of_memory = true;
            return Err(OUT_OF_MEMORY.to_owned());
        }
        let shown = |word: &[u8]| word[..word.len().min(SHOWN_BYTES_MAX)].escape_ascii().to_string();
        let words: Vec<String> = args.iter().take(2).map(shown).collect();
        Err(format!("its command '{}' fails here", words.join(" ")))
    }

    /// Executes the encoded commands of one APPLY.
    pub fn apply(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        commands: &[u8],
    ) -> Result<(), String> {
        let mut parser = RequestParser::new();
        let limits = Limits::OF_SERVERS;
        let mut rest = commands;
        while !rest.is_empty() {
            let Ok(Parsed::Command { consumed }) = parser.parse(rest, &limits) else {
                return Err("this is no sequence of commands".to_owned());
            };
            self.apply_one(engine, control, parser.args(rest))?;
            rest = &rest[consumed..];
        }
        Ok(())
    }
}

pub(super) fn write_answer(message: &MigrationMessage, reply: &mut Reply<'_>) {
    match message {
        MigrationMessage::Refused(reason) => reply.error(reason),
        answer => reply.simple(&answer.to_args().join(" ")),
    }
}
