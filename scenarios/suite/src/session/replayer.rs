//! Sends recorded requests again, as another process would.
//!
//! A replay is a possible execution of the project's code as long as its replies equal the recorded ones. After any other
//! reply the code might have acted differently, so the replay stops.

use std::collections::BTreeMap;

use bytes::Bytes;
use squall_analysis::traffic::Access;
use squall_clock::Nanos;
use squall_net::Address;
use squall_resp::Value;
use squall_sim::{Client, SimHost};

use super::inspector::{Words, call, words};
use crate::command::{Command, assign_replies, leaves, masked_leaves};
use crate::fault::Replay;
use crate::mask::{is_time, masked};
use crate::recording::Request;

/// A blocking command that got data in the recording waits this long for it. After that the replay has diverged.
const TIMEOUT: Nanos = Nanos::from_millis(500);
/// Further connections of the recording share these.
const CONNECTIONS_MAX: usize = 8;

/// Dropping it closes its connections, which ends their transactions as the death of a process does.
pub(super) struct Replayer {
    host: SimHost,
    node: Address,
    clients: BTreeMap<usize, Client<SimHost>>,
    /// What the server has generated in place of each recorded value, such as the ID of a stream entry.
    generated: BTreeMap<Bytes, Bytes>,
}

impl Replayer {
    pub(super) fn new(host: &SimHost, node: &Address) -> Replayer {
        Replayer {
            host: host.clone(),
            node: node.clone(),
            clients: BTreeMap::new(),
            generated: BTreeMap::new(),
        }
    }

    /// The error is the position of the request that got another reply.
    pub(super) async fn play(&mut self, replay: &Replay) -> Result<(), usize> {
        for (position, request) in replay.requests.iter().enumerate() {
            // A blocking command that has timed out has changed nothing, and would only delay the replay.
            if request.blocks() && !request.found_something() {
                continue;
            }
            // A subscription would keep the connection from taking other commands. A command that lacked its script
            // has done nothing, and its repetition follows in the recording.
            let is_needed = |command: &&Command| {
                command.name == "select"
                    || command.is_recorded()
                        && command.access != Access::Subscribe
                        && !command.lacked_script()
            };
            let recorded: Vec<Command> = request.commands.iter().filter(is_needed).cloned().collect();
            let replayed = self.send(request, &recorded).await.ok_or(position)?;
            let is_last = position + 1 == replay.requests.len();
            for (recorded, replayed) in recorded.iter().zip(&replayed) {
                let is_invalidation = replay.ignores_deletions && matches!(recorded.name, "del" | "unlink");
                let counts_a_statistic = recorded.name.contains("incr")
                    && recorded.keys.iter().any(|key| replay.statistics.contains(key));
                let is_ignored_count = replay.ignores_counts && is_unused_count(replayed, is_last);
                // The project's code is assumed not to act on these replies, so they may differ.
                let is_ignored =
                    is_invalidation || counts_a_statistic || is_ignored_count || notes_a_time(recorded);
                if !is_ignored && !self.accept_reply(recorded, replayed) {
                    return Err(position);
                }
            }
        }
        Ok(())
    }

    async fn send(&mut self, request: &Request, recorded: &[Command]) -> Option<Vec<Command>> {
        let mut batch: Vec<Words> = Vec::new();
        let client = self.clients.entry(request.connection % CONNECTIONS_MAX).or_insert_with(|| {
            if request.is_resp3 {
                batch.push(words(&[b"HELLO", b"3"]));
            }
            Client::logged_in(&self.host, vec![self.node.clone()], TIMEOUT).with_database(request.database)
        });
        let greetings = batch.len();
        let current = |word: &Bytes| self.generated.get(word).unwrap_or(word).clone();
        batch.extend(recorded.iter().map(|command| command.words.iter().map(current).collect()));
        let replies = call(client, &batch).await.ok()?.split_off(greetings);
        let mut replayed = recorded.to_vec();
        assign_replies(&mut replayed, replies);
        Some(replayed)
    }

    /// Whether the reply is the recorded one, apart from identifiers, times and the order of its elements.
    fn accept_reply(&mut self, recorded: &Command, replayed: &Command) -> bool {
        let (Some(expected), Some(found)) = (&recorded.reply, &replayed.reply) else { return false };
        // A remaining TTL differs from run to run, so any two positive ones count as equal.
        if let ("ttl" | "pttl", Value::Integer(1..), Value::Integer(1..)) = (recorded.name, expected, found) {
            return true;
        }
        // Neither nil nor an empty list has any leaves, but code can tell them apart.
        if (*expected == Value::Null) != (*found == Value::Null)
            || masked_leaves(expected) != masked_leaves(found)
        {
            return false;
        }
        // Only stream IDs are taken over. A client hands them back to the server without looking at them.
        if recorded.name.starts_with('x') {
            let pairs = leaves(expected).into_iter().zip(leaves(found));
            self.generated.extend(pairs.filter(|(old, new)| old != new && masked(old) == masked(new)));
        }
        true
    }
}

/// The reply to such an HSET says whether the field is new, which nobody asks about a time of last use.
fn notes_a_time(command: &Command) -> bool {
    command.name == "hset" && matches!(&command.words[..], [_name, _key, _field, value] if is_time(value))
}

/// Whether the reply is the count of a write, and has decided none of the requests that are replayed. That is certain in
/// the last request. Before that it is assumed only of the length of a list and the number of new fields, since code does
/// ask whether SADD has added its member, or which number INCR has reached.
fn is_unused_count(command: &Command, is_in_last_request: bool) -> bool {
    let is_count = command.access == Access::Write && matches!(command.reply, Some(Value::Integer(_)));
    is_count && (is_in_last_request || matches!(command.name, "lpush" | "rpush" | "hset"))
}
