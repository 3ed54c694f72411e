//! The sending half of MIGRATE: a connection to the other server, the keys, and the replies.
//!
//! For some values no payload suits all servers, and Redis even accepts one that makes it crash later. Before such a key is
//! sent, the other server is asked what it is.

mod spare_links;

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::node_control::MigrateRequest;
use squall_commands::readers::portable::{for_each_command, needs_commands};
use squall_commands::readers::{HELLO, Reader};
use squall_commands::{Engine, ReplyTicket, Role, Session};
use squall_resp::{Value, encode_command};
use squall_store::rdb::{self, Dialect};

use self::spare_links::SpareLinks;
use crate::effect::{Effects, LinkId};
use crate::peers::{PeerLink, Purpose};

/// A MIGRATE that has run for this long counts as hanging, whatever its timeout is.
const HANG_TIME: Nanos = Nanos::from_secs(3);

#[derive(Default)]
pub(crate) struct MigrateJobs {
    running: BTreeMap<LinkId, MigrateJob>,
    spare: SpareLinks,
}

struct MigrateJob {
    requester: ReplyTicket,
    request: MigrateRequest,
    peer: PeerLink,
    /// The commands AUTH and SELECT, as far as the request needs them.
    setup: Bytes,
    began: Mono,
    question: Question,
    /// For each reply so far, whether it was a confirmation.
    confirmed: Vec<bool>,
    /// The first error with which the target has replied.
    refusal: Option<String>,
}

/// The question what the other server is. It is HELLO and then INFO, in which Squall shows that it only poses as Redis.
enum Question {
    Needless,
    Due,
    AwaitsHello,
    AwaitsInfo(Option<Reader>),
}

impl MigrateJobs {
    #[inline(always)]
    pub fn next_timeout(&self) -> Option<Mono> {
        if self.running.is_empty() {
            return self.spare.next_timeout();
        }
        self.running.values().filter_map(MigrateJob::deadline).chain(self.spare.next_timeout()).min()
    }

    /// How many connections are open for later MIGRATEs.
    pub fn spare_links(&self) -> usize {
        self.spare.len()
    }

    /// Whether a MIGRATE has held its keys for so long that operators should know.
    pub fn has_hanging(&self, now: Mono) -> bool {
        self.running.values().any(|job| now.since(job.began) >= HANG_TIME)
    }

    pub fn start(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        session: &mut Session,
        mut request: MigrateRequest,
    ) {
        let to = Address::new(&request.host, request.port);
        let setup = std::mem::take(&mut request.setup).freeze();
        let spare = self.spare.take(&to, &setup);
        let mut peer = spare.unwrap_or_else(|| PeerLink::connect(engine, effects, Purpose::Migrate, to));
        // A spare link logs in again, since the target may no longer accept the password.
        peer.send(effects, setup.clone());
        peer.expect_replies(request.setup_commands, engine.data.now.mono);
        session.reply_later();
        let requester = session.ticket();
        let began = engine.data.now.mono;
        let mut entries =
            request.keys.iter().filter_map(|key| engine.data.keyspace.db(request.db).lookup(key));
        let question = if entries.any(needs_commands) { Question::Due } else { Question::Needless };
        let mut job = MigrateJob {
            requester,
            request,
            peer,
            setup,
            began,
            question,
            confirmed: Vec::new(),
            refusal: None,
        };
        job.send_keys_after_setup(effects, engine.data.now.mono);
        self.running.insert(job.peer.id, job);
    }

    pub fn opened(&mut self, effects: &mut Effects, id: LinkId) {
        if let Some(job) = self.running.get_mut(&id) {
            job.peer.opened(effects);
        }
    }

    /// Handles the target's replies. They come in the order of the commands: AUTH and SELECT, a RESTORE for
    /// each key, and then the commands that set the flags of Memcached items.
    pub fn data(&mut self, engine: &mut Engine, effects: &mut Effects, id: LinkId, input: &mut BytesMut) {
        let Some(job) = self.running.get_mut(&id) else {
            // The next MIGRATE would take these bytes for the confirmation of a key.
            input.clear();
            return self.spare.close(effects, id);
        };
        while !job.is_complete() {
            let Some(reply) = job.peer.next_reply(input).transpose() else { return };
            match reply.map(|reply| reply.value) {
                Ok(reply) if job.awaits_answer() => job.take_answer(engine, effects, &reply),
                Ok(Value::Simple(_)) => {
                    job.confirmed.push(true);
                    job.send_keys_after_setup(effects, engine.data.now.mono);
                }
                Ok(Value::Error(error)) if job.confirmed.len() < job.request.setup_commands => {
                    job.refusal = Some(error);
                    break;
                }
                // Servers other than Squall refuse the commands for flags, which does not fail the MIGRATE.
                Ok(Value::Error(_))
                    if job.confirmed.len() >= job.request.setup_commands + job.request.keys.len() =>
                {
                    job.confirmed.push(false)
                }
                Ok(Value::Error(error)) => {
                    job.confirmed.push(false);
                    job.refusal.get_or_insert(error);
                }
                _ => {
                    job.refusal.get_or_insert("it is no server of this kind".to_owned());
                    break;
                }
            }
        }
        let job = self.running.remove(&id).expect("looked for above");
        let is_reusable = job.is_complete() && input.is_empty();
        let (peer, setup) = job.finish(engine, effects);
        if is_reusable {
            self.spare.keep(effects, peer, setup, engine.data.now.mono);
        } else {
            effects.close_link(id);
        }
    }

    pub fn timeout(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        self.spare.close_overdue(effects, now);
        while let Some((&id, _)) =
            self.running.iter().find(|(_, job)| job.deadline().is_some_and(|at| at <= now))
        {
            self.close(engine, effects, id);
        }
    }

    /// Closes a link, and ends the MIGRATE that uses it with the replies that have come so far.
    pub fn close(&mut self, engine: &mut Engine, effects: &mut Effects, id: LinkId) {
        let Some(job) = self.running.remove(&id) else { return self.spare.close(effects, id) };
        effects.close_link(id);
        job.finish(engine, effects);
    }
}

impl MigrateJob {
    /// Deletes the keys that have arrived, and answers the client. A key without a confirmation stays. A server
    /// that has become a replica meanwhile deletes nothing. Returns the link and its setup.
    fn finish(self, engine: &mut Engine, effects: &mut Effects) -> (PeerLink, Bytes) {
        let is_complete = self.is_complete();
        let MigrateJob { requester, request, peer, setup, question, confirmed, refusal, .. } = self;
        // The flags follow all keys. If the replies break off, a confirmed key may still lack its flags.
        let may_delete = engine.data.role != Role::Replica && (is_complete || request.flag_commands == 0);
        let has_arrived = |key| may_delete && confirmed.get(request.setup_commands + key) == Some(&true);
        let arrived: Vec<bool> = (0..request.keys.len()).map(has_arrived).collect();
        // The keys leave only over an open connection, and after the setup has been confirmed.
        if peer.is_open()
            && matches!(question, Question::Needless)
            && let Some(answered) = confirmed.len().checked_sub(request.setup_commands)
        {
            engine.note_unconfirmed_copies(request.db, request.keys.get(answered..).unwrap_or_default());
        }
        engine.finish_migrate(&request, &arrived);
        effects.answer(engine, requester, |reply| match refusal {
            Some(text) => reply.error(&format!("ERR Target instance replied with error: {text}")),
            None if !peer.is_open() => reply.error("IOERR error or timeout connecting to the client"),
            None if !is_complete => reply.error("IOERR error or timeout reading to target instance"),
            None => reply.ok(),
        });
        (peer, setup)
    }

    /// Sends the keys once AUTH and SELECT are confirmed. If the keys were pipelined behind one that fails,
    /// they would be restored as another user or in another database.
    fn send_keys_after_setup(&mut self, effects: &mut Effects, now: Mono) {
        if self.confirmed.len() != self.request.setup_commands {
            return;
        }
        if matches!(self.question, Question::Due) {
            self.peer.command(effects, HELLO.into_iter());
            self.peer.command(effects, [&b"INFO"[..], b"server"].into_iter());
            self.peer.expect_replies(2, now);
            self.question = Question::AwaitsHello;
            return;
        }
        self.peer.send(effects, std::mem::take(&mut self.request.request).freeze());
        self.peer.expect_replies(self.request.keys.len() + self.request.flag_commands, now);
    }

    fn awaits_answer(&self) -> bool {
        matches!(self.question, Question::AwaitsHello | Question::AwaitsInfo(_))
    }

    /// Takes a reply to the question. A server that does not say what it is gets the payloads as they are.
    fn take_answer(&mut self, engine: &Engine, effects: &mut Effects, reply: &Value) {
        let Question::AwaitsInfo(reader) = self.question else {
            self.question = Question::AwaitsInfo(Reader::of_hello(reply).map(|greeting| greeting.reader));
            return;
        };
        let is_squall =
            matches!(reply, Value::Bulk(info) if String::from_utf8_lossy(info).contains("squall_version:"));
        if let Some(dialect) = if is_squall { Some(Dialect::COMMON) } else { reader.map(Reader::dialect) } {
            self.request.request = in_dialect(engine, &self.request.request, dialect);
        }
        self.question = Question::Needless;
        self.send_keys_after_setup(effects, engine.data.now.mono);
    }

    fn deadline(&self) -> Option<Mono> {
        self.peer.deadline(self.request.timeout)
    }

    fn is_complete(&self) -> bool {
        self.confirmed.len()
            == self.request.setup_commands + self.request.keys.len() + self.request.flag_commands
    }
}

/// The same commands, with the payload of each RESTORE in this dialect. The keys themselves may have expired meanwhile.
fn in_dialect(engine: &Engine, commands: &[u8], dialect: Dialect) -> BytesMut {
    let mut rewritten = BytesMut::new();
    for_each_command(commands, |command| {
        let mut command = command.to_vec();
        let payload = command.get(3).filter(|_| command[0].starts_with(b"RESTORE"));
        let value = payload.and_then(|payload| rdb::restore(payload, engine.data.keyspace.limits()).ok());
        let payload = value.map(|value| rdb::dump_value(value, dialect));
        if let Some(payload) = &payload {
            command[3] = payload;
        }
        encode_command(&mut rewritten, command.into_iter());
    });
    rewritten
}
