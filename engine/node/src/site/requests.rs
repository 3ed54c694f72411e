//! SITES WAIT and SITES CHECK, whose answers depend on other sites.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_commands::{ClientId, Engine};
use squall_resp::Reply;
use squall_site::{Exchange, VersionVector};

use super::checks::Checks;
use crate::effect::Effects;

#[derive(Default)]
pub(crate) struct Requests {
    waits: BTreeMap<ClientId, Wait>,
    pub checks: Checks,
}

struct Wait {
    seen: VersionVector,
    sites: usize,
    deadline: Option<Mono>,
}

impl Requests {
    pub fn wait(&mut self, client: ClientId, seen: VersionVector, sites: usize, deadline: Option<Mono>) {
        self.waits.insert(client, Wait { seen, sites, deadline });
    }

    pub fn forget(&mut self, client: ClientId) {
        self.waits.remove(&client);
        self.checks.forget(client);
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
        for client in self.waits.into_keys().chain(self.checks.clients()) {
            effects.answer(engine, client, |reply| reply.error(error));
        }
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
        for (client, lines) in self.checks.take_finished(now) {
            effects.answer(engine, client, |reply| reply_lines(reply, &lines));
        }
    }
}

pub(crate) fn reply_lines(reply: &mut Reply<'_>, lines: &[String]) {
    reply.array(lines.len());
    lines.iter().for_each(|line| reply.simple(line));
}
