//! SITES WAIT and SITES CHECK, whose answers depend on other sites.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_commands::{ClientId, Engine};
use squall_resp::Reply;
use squall_site::{Comparison, Connection, Exchange, Message, VersionVector};

use crate::effect::Effects;

const CHECK_TIMEOUT: Nanos = Nanos::from_secs(60);
const KEYS_SHOWN_MAX: usize = 100;

#[derive(Default)]
pub(crate) struct Requests {
    waits: BTreeMap<ClientId, Wait>,
    checks: BTreeMap<ClientId, Check>,
    /// Checks of other sites, by site and number, until all is here that their senders had.
    asked: BTreeMap<(String, u64), (VersionVector, Vec<u64>)>,
}

struct Wait {
    seen: VersionVector,
    sites: usize,
    deadline: Option<Mono>,
}

struct Check {
    request: Message,
    /// The sites that have not answered, and the connection over which each was asked.
    awaited: BTreeMap<String, Option<Connection>>,
    lines: BTreeMap<String, Vec<String>>,
    deadline: Mono,
}

impl Requests {
    pub fn wait(&mut self, client: ClientId, seen: VersionVector, sites: usize, deadline: Option<Mono>) {
        self.waits.insert(client, Wait { seen, sites, deadline });
    }

    pub fn check(&mut self, engine: &Engine, exchange: &Exchange, client: ClientId, seen: VersionVector) {
        let silent =
            |site: &String| (site.clone(), vec![format!("{site} is not compared: it does not answer")]);
        let check = Check {
            request: Message::Check { number: client.0, seen, digests: engine.data.slot_digests() },
            awaited: exchange.outlets().map(|(site, _)| (site.to_owned(), None)).collect(),
            lines: engine.config.other_sites().map(|peer| silent(&peer.site)).collect(),
            deadline: engine.data.now.mono + CHECK_TIMEOUT,
        };
        self.checks.insert(client, check);
    }

    pub fn forget(&mut self, client: ClientId) {
        self.waits.remove(&client);
        self.checks.remove(&client);
    }

    /// CLIENT UNBLOCK. False unless the client is in SITES WAIT.
    pub fn unblock(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        exchange: &Exchange,
        client: ClientId,
        with_error: bool,
    ) -> bool {
        let Some(wait) = self.waits.remove(&client) else { return false };
        effects.answer(engine, client, |reply| match with_error {
            true => reply.error("UNBLOCKED client unblocked via CLIENT UNBLOCK"),
            false => reply.integer(exchange.sites_with(&wait.seen) as i64),
        });
        true
    }

    pub fn abort(self, engine: &mut Engine, effects: &mut Effects) {
        let error = "UNBLOCKED This server's part in its site has changed";
        for client in self.waits.into_keys().chain(self.checks.into_keys()) {
            effects.answer(engine, client, |reply| reply.error(error));
        }
    }

    pub fn receive(&mut self, engine: &Engine, site: String, message: Message) {
        match message {
            Message::Check { number, seen, digests } => {
                drop(self.asked.insert((site, number), (seen, digests)))
            }
            Message::Checked { number, comparison } => {
                let Some(check) = self.checks.get_mut(&ClientId(number)) else { return };
                check.awaited.remove(&site);
                check.lines.insert(site.clone(), describe(engine, &site, &comparison));
            }
            _ => {}
        }
    }

    /// Requests and replies that can leave now.
    pub fn messages(&mut self, engine: &Engine, exchange: &Exchange) -> Vec<(Connection, Message)> {
        let mut messages = Vec::new();
        if self.checks.is_empty() && self.asked.is_empty() || engine.scripts.is_suspended() {
            return messages;
        }
        let ledger = engine.data.site.as_ref().and_then(|site| site.ledger());
        for (site, connection) in exchange.outlets() {
            for check in self.checks.values_mut() {
                if check
                    .awaited
                    .get_mut(site)
                    .is_some_and(|asked| asked.replace(connection) != Some(connection))
                {
                    messages.push((connection, check.request.clone()));
                }
            }
            let ready = self.asked.extract_if(.., |(asker, _), (seen, _)| {
                asker == site && ledger.is_some_and(|ledger| ledger.seen.covers(seen))
            });
            for ((_, number), (seen, digests)) in ready {
                messages.push((
                    connection,
                    Message::Checked { number, comparison: engine.data.compare_slots(&seen, &digests) },
                ));
            }
        }
        messages
    }

    /// Answers the requests that are complete or overdue.
    pub fn answer(&mut self, engine: &mut Engine, effects: &mut Effects, exchange: &Exchange) {
        let now = engine.data.now.mono;
        let waits = self.waits.extract_if(.., |_, wait| {
            exchange.sites_with(&wait.seen) >= wait.sites || wait.deadline.is_some_and(|at| at <= now)
        });
        for (client, wait) in waits {
            effects.answer(engine, client, |reply| reply.integer(exchange.sites_with(&wait.seen) as i64));
        }
        let checks = self.checks.extract_if(.., |_, check| check.awaited.is_empty() || check.deadline <= now);
        for (client, check) in checks {
            let lines: Vec<String> = check.lines.into_values().flatten().collect();
            effects.answer(engine, client, |reply| reply_lines(reply, &lines));
        }
    }
}

pub(crate) fn reply_lines(reply: &mut Reply<'_>, lines: &[String]) {
    reply.array(lines.len());
    lines.iter().for_each(|line| reply.simple(line));
}

fn describe(engine: &Engine, site: &str, comparison: &Comparison) -> Vec<String> {
    let verdict = match (comparison.different_slots.len(), comparison.skipped_slots) {
        (0, 0) => format!("{site} has the same data"),
        (different, 0) => format!("{site} differs in {different} of 16384 slots"),
        (different, skipped) => format!(
            "{site} differs in {different} of 16384 slots; {skipped} were being written, and are not compared"
        ),
    };
    let keys = engine.data.different_keys(comparison).into_iter().take(KEYS_SHOWN_MAX);
    [verdict]
        .into_iter()
        .chain(keys.map(|(db, key)| format!("{site} differs in database {db} at {}", key.escape_ascii())))
        .collect()
}
