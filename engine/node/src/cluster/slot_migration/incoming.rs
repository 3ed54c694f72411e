//! CLUSTER SYNCSLOTS, over which the other node of a migration talks to this one as a client. Each message has one
//! reply, which may come later. APPLY has none; if it fails, the connection ends.

use squall_cluster::{MigrationLink, MigrationMessage};
use squall_commands::session::Peer;
use squall_commands::{Engine, NodeControl, Session};
use squall_resp::{Args, Limits, Output, Parsed, Reply, RequestParser};

/// How much of a key an error shows.
const SHOWN_BYTES_MAX: usize = 100;

/// A client that is the source of a migration, or asks for slots.
pub(crate) struct Incoming {
    pub link: Option<MigrationLink>,
    pub applier: Applier,
}

/// Executes the commands that a source sends.
pub(crate) struct Applier {
    session: Session,
    unwanted: Output,
}

impl Applier {
    pub fn new(engine: &mut Engine, source: String) -> Applier {
        let mut session = Session::primary_link(engine.clients.next_id(), source, engine.data.now);
        session.peer = Peer::SlotSource;
        Applier { session, unwanted: Output::new() }
    }

    pub fn apply_one(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        args: Args<'_>,
    ) -> Result<(), String> {
        if !args.at(0).eq_ignore_ascii_case(b"cluster")
            && engine.replay(&mut self.session, &mut self.unwanted, args, control)
        {
            return Ok(());
        }
        let shown = |word: &[u8]| word[..word.len().min(SHOWN_BYTES_MAX)].escape_ascii().to_string();
        let words: Vec<String> = args.iter().take(2).map(shown).collect();
        Err(format!("its command '{}' fails here", words.join(" ")))
    }

    pub fn apply(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        commands: &[u8],
    ) -> Result<(), String> {
        let (mut parser, limits, mut rest) = (RequestParser::new(), Limits::OF_SERVERS, commands);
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

pub(crate) fn write_answer(words: &MigrationMessage, reply: &mut Reply<'_>) {
    match words {
        MigrationMessage::Refused(reason) => reply.error(reason),
        answer => reply.simple(&answer.to_args().join(" ")),
    }
}
