//! Asks a replica what it is. Its handshake does not tell: Redis names no version, and no server names its modules. So this
//! server connects to the port that the replica has announced, and sends CONFIG GET for its number of databases, and HELLO.

use std::io;
use std::net::IpAddr;

use bytes::BytesMut;
use squall_base::{Address, host_of};
use squall_clock::{Mono, Nanos};
use squall_commands::readers::{DATABASES, HELLO, Reader};
use squall_commands::{Engine, Session};
use squall_replication::{Introduction, ReplicaKey};
use squall_resp::Value;
use squall_store::rdb::Dialect;

use super::{Identity, Stage};
use crate::effect::{Effects, LinkId};
use crate::peers::{PeerLink, Purpose};
use crate::replication::Replication;

/// How long the sync of a replica waits for its answer. A firewall may drop the connection silently.
const ANSWER_TIMEOUT: Nanos = Nanos::from_secs(1);

pub(super) struct Question {
    introduction: Introduction,
    /// `None` if the replica has no address at which it could be asked.
    link: Option<PeerLink>,
    /// The reply before that to HELLO. It is an error if the user may not read the configuration.
    databases: Value,
}

impl Question {
    pub fn ask(
        engine: &Engine,
        effects: &mut Effects,
        session: &Session,
        introduction: Introduction,
    ) -> Question {
        // The host is that of the connection, and not the announced one. A client must not be able to point this server at a
        // third machine.
        let host = host_of(&session.peer_address);
        let port = introduction.address.port;
        if port == 0 || host.parse::<IpAddr>().is_err() {
            return Question { introduction, link: None, databases: Value::Null };
        }
        // `masterauth` goes only to a replica that has itself logged in as that user. Any other user with the right to
        // replicate could otherwise collect the password.
        let user = if engine.config.masteruser.is_empty() { "default" } else { &engine.config.masteruser };
        let may_log_in = session.user == user.as_bytes();
        let mut link =
            PeerLink::connect(engine, effects, Purpose::Replica { may_log_in }, Address::new(host, port));
        // The replica most likely gives that user the same rights as this server does. A refused command would get an
        // entry in its ACL LOG, which can raise an alert.
        let asks_for_databases = !may_log_in || engine.acl.may_run(session, &DATABASES);
        if asks_for_databases {
            link.command(effects, DATABASES.into_iter());
        }
        link.command(effects, HELLO.into_iter());
        link.expect_replies(1 + usize::from(asks_for_databases), engine.data.now.mono);
        Question { introduction, link: Some(link), databases: Value::Null }
    }

    /// When the answer is overdue. `None` if none is expected.
    pub fn deadline(&self) -> Option<Mono> {
        self.link.as_ref()?.deadline(ANSWER_TIMEOUT)
    }

    pub fn close(&self, effects: &mut Effects) {
        if let Some(link) = &self.link {
            effects.close_link(link.id);
        }
    }
}

impl Replication {
    /// Whether `id` is the connection of a question to a replica.
    pub fn asks_replica_over(&mut self, id: LinkId) -> bool {
        self.question_link(id).is_some()
    }

    fn question_link(&mut self, id: LinkId) -> Option<(ReplicaKey, &mut PeerLink, &mut Value)> {
        self.foreign.replicas.iter_mut().find_map(|(key, replica)| {
            let Question { link, databases, .. } = replica.question.as_deref_mut()?;
            Some((*key, link.as_mut().filter(|link| link.id == id)?, databases))
        })
    }

    pub fn question_opened(&mut self, effects: &mut Effects, id: LinkId) {
        if let Some((_, link, _)) = self.question_link(id) {
            link.opened(effects);
        }
    }

    pub fn question_closed(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: LinkId,
        reason: &io::Error,
    ) {
        let Some((key, ..)) = self.question_link(id) else { return };
        self.end_question(engine, effects, key, Err(reason.to_string()));
        self.serve(engine, effects);
    }

    pub fn question_data(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) {
        let Some((key, link, databases)) = self.question_link(id) else { return };
        let answer = loop {
            match link.next_reply(input) {
                Ok(None) => return,
                // This may also be the error of a login, which does not matter at a server without a password.
                Ok(Some(reply)) if link.deadline(ANSWER_TIMEOUT).is_some() => *databases = reply.value,
                Ok(Some(reply)) => break Ok(reply.value),
                Err(_) => break Err("its answer is no reply of a server".to_owned()),
            }
        };
        input.clear();
        self.end_question(engine, effects, key, answer);
        self.serve(engine, effects);
    }

    fn end_question(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        key: ReplicaKey,
        answer: Result<Value, String>,
    ) {
        if let Some(question) = &self.foreign.replicas[&key].question {
            question.close(effects);
        }
        self.identify(engine, effects, key, answer);
        if let Some(replica) = self.foreign.replicas.get_mut(&key) {
            replica.question = None;
        }
    }

    /// Decides what the replica is taken for, from the reply to HELLO or the reason why there is none.
    pub(super) fn identify(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        key: ReplicaKey,
        answer: Result<Value, String>,
    ) {
        let Some(replica) = self.foreign.replicas.get_mut(&key) else { return };
        let Some(question) = &replica.question else { return };
        let is_late = !matches!(replica.stage, Stage::Asked);
        let Introduction { address, version, has_rdb_channel, .. } = &question.introduction;
        let announced = version.as_deref().and_then(Reader::valkey);
        let mut identity = match (answer.and_then(|reply| reader_in(engine, &reply)), announced) {
            (Err(_), _) if is_late => return,
            // The first builds of Squall could not rewind. No other server names a version and claims to be Redis 8.
            (Ok(reader), Some(_)) if reader.claims_redis_8() => {
                if is_late {
                    return;
                }
                self.foreign.replicas.remove(&key);
                return self.admit_squall(key);
            }
            // Valkey can be configured to pose as Redis 7.2 in its replies.
            (Ok(reader), Some(valkey)) => Identity::known(valkey.with_modules_of(reader)),
            (Ok(reader), None) => Identity::known(reader),
            (Err(reason), _) => {
                let identity = assume(engine, announced, *has_rdb_channel);
                effects.warning(format!(
                    "replica {address} cannot be asked what it is ({reason}). Let it answer HELLO with masteruser and \
                     masterauth, or name it with compatible-with"
                ));
                identity
            }
        };
        identity.reader =
            identity.reader.with_databases_in(&question.databases, engine.config.cluster_enabled);
        if Reader::named_in(&engine.config).is_none() {
            identity.reader = identity.reader.without_unknown_databases();
        }
        effects.notice(format!("replica {address} gets the forms and commands of {}", identity.reader));
        match &mut replica.stage {
            Stage::Asked => replica.stage = Stage::Held(identity),
            Stage::Held(assumed) | Stage::Admitted(assumed) | Stage::Streaming(assumed, _) => {
                *assumed = identity
            }
        }
    }
}

fn reader_in(engine: &Engine, reply: &Value) -> Result<Reader, String> {
    match (Reader::of_hello(reply), reply) {
        (Some(greeting), _) if greeting.is_replica => Ok(greeting.reader),
        // Where ports are mapped, the announced one may lead to any server of that machine, even to this one.
        (Some(_), _) => Err("a primary answers at its port".to_owned()),
        // HELLO may also have been renamed, which the operator can say by naming the release.
        (None, Value::Error(error))
            if error.starts_with("ERR unknown command") && Reader::named_in(&engine.config).is_none() =>
        {
            Ok(Reader::redis_5().assumed())
        }
        (None, Value::Error(error)) => Err(format!("{:.80}", error.escape_default().to_string())),
        (None, _) => Err("it is neither Redis nor Valkey".to_owned()),
    }
}

/// What a replica is taken for that has not answered. `announced` is the Valkey that its handshake names.
fn assume(engine: &Engine, announced: Option<Reader>, has_rdb_channel: bool) -> Identity {
    match (Reader::named_in(&engine.config), announced) {
        (Some(named), None) => Identity::known(named),
        (Some(named), Some(valkey)) if named == valkey => Identity::known(valkey),
        (_, Some(valkey)) => Identity::known(valkey.assumed()),
        (None, None) => {
            let oldest = if has_rdb_channel { Reader::oldest_redis_8() } else { Reader::oldest_redis() };
            // Later releases need another form of three rare lengths, which only the operator can know.
            let pads_listpacks = engine.config.rdb_listpack_padding;
            Identity { reader: oldest.assumed(), dialect: Dialect { pads_listpacks, ..oldest.dialect() } }
        }
    }
}
