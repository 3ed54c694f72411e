//! Compares a round with the serial execution of its requests, for tests and the simulator.
//!
//! The serial run has an engine of its own, with copies of the keys. It goes through the ordinary dispatcher, and
//! shares nothing with the borrowers. Replies, the replication stream and the values have to be equal.

use squall_dataset::lending::copy_of;
use squall_resp::Output;
use squall_store::Entry;

use super::borrower::{Repayment, Terms};
use super::estimate::HeavyRequest;
use super::no_node::NoNode;
use crate::{BlockedOn, Client, Engine, Session};

/// A database with so few keys is copied as a whole, which shows if a request has read a key that it was not lent.
const COPIED_KEYS_MAX: usize = 64;

pub(super) struct SerialRun {
    engine: Engine,
    /// The length of the server's pending replication stream before the round.
    stream_bytes: usize,
    requests: Vec<Compared>,
}

struct Compared {
    request: HeavyRequest,
    client: Client,
    /// The reply in the round. An abandoned request has none, and must have changed nothing.
    reply: Option<Vec<u8>>,
}

impl SerialRun {
    pub fn before(server: &Engine, chosen: &[HeavyRequest]) -> SerialRun {
        let mut engine = Terms::of(server).create_engine(server.data.keyspace.databases());
        let mut requests = Vec::new();
        for request in chosen {
            let database = server.data.keyspace.db(request.db);
            let entries: Vec<&Entry> = if database.len() <= COPIED_KEYS_MAX {
                database.iter().collect()
            } else {
                request.keys.as_args().iter().filter_map(|key| database.lookup(key)).collect()
            };
            for entry in entries {
                if !engine.data.keyspace.db(request.db).contains(entry.key()) {
                    engine.data.put_entries(request.db, [copy_of(entry)]);
                }
            }
            for digest in &request.scripts {
                let text = server.scripts.text_of(*digest).expect("it was admitted");
                engine.scripts.cache(*digest, text, true).expect("the server has compiled it");
            }
            let original = &server.clients.get(request.client).expect("it was admitted").session;
            let session = Session {
                db: original.db,
                protocol: original.protocol,
                transaction: original.transaction.clone(),
                replies_at_once: true,
                ..Session::new(original.id, String::new(), String::new(), true, server.data.now)
            };
            requests.push(Compared { request: request.clone(), client: Client::new(session), reply: None });
        }
        SerialRun { engine, stream_bytes: server.data.propagation.len(), requests }
    }

    pub fn note(&mut self, repayment: &Repayment) {
        self.requests[repayment.place].reply =
            repayment.answer.as_ref().map(|answer| bytes_of(&answer.reply));
    }

    /// Runs the requests one by one, and panics if the server's round has had another result.
    pub fn assert_same_as(self, server: &Engine) {
        let SerialRun { mut engine, stream_bytes, mut requests } = self;
        for Compared { request, client, reply } in &mut requests {
            let Some(reply) = reply else { continue };
            let _ =
                engine.dispatch(&mut client.session, &mut client.output, request.args.as_args(), &mut NoNode);
            while client.session.blocked == Some(BlockedOn::Script) {
                engine.resume_script(client, &mut NoNode);
            }
            assert_same(&format!("the reply to {}", request.row.full_name), reply, &bytes_of(&client.output));
        }
        let stream = server.data.propagation.appended_since(stream_bytes);
        assert_same("the replication stream", stream, engine.data.propagation.appended_since(0));
        for Compared { request, .. } in &requests {
            for key in request.keys.as_args() {
                let state_in = |engine: &Engine| {
                    let entry = engine.data.keyspace.db(request.db).lookup(key)?;
                    Some((entry.digest(), entry.expire_at(), entry.encoding()))
                };
                let name = key.escape_ascii();
                assert!(
                    state_in(server) == state_in(&engine),
                    "a round differs from a serial run in the key {name}"
                );
            }
        }
    }
}

fn bytes_of(output: &Output) -> Vec<u8> {
    let mut bytes = Vec::new();
    output.copy_to(&mut bytes);
    bytes
}

fn assert_same(what: &str, in_round: &[u8], serial: &[u8]) {
    assert!(
        in_round == serial,
        "a round differs from a serial run in {what}: {} instead of {}",
        in_round.escape_ascii(),
        serial.escape_ascii()
    );
}
