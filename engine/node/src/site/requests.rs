//! SITES WAIT and SITES CHECK, whose answers depend on other sites, and on each range of slots.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_commands::{ClientId, Engine};
use squall_resp::Reply;
use squall_site::{SlotRange, VersionVector};

use super::RangeWriter;
use crate::effect::Effects;

#[derive(Default)]
pub(crate) struct Requests {
    waits: BTreeMap<ClientId, Wait>,
    /// For each client in SITES CHECK, the lines of the ranges whose check has ended.
    checks: BTreeMap<ClientId, BTreeMap<SlotRange, Vec<String>>>,
}

struct Wait {
    /// The version vector of each range when the wait began, in the order of the writers.
    seen: Vec<VersionVector>,
    sites: usize,
    deadline: Option<Mono>,
}

impl Wait {
    /// How many other sites have the awaited batches, in the range where they are fewest.
    fn count(&self, writers: &[RangeWriter]) -> usize {
        writers
            .iter()
            .zip(&self.seen)
            .map(|(writer, seen)| writer.exchange.sites_with(seen))
            .min()
            .unwrap_or(0)
    }
}

impl Requests {
    pub fn wait(&mut self, client: ClientId, seen: Vec<VersionVector>, sites: usize, deadline: Option<Mono>) {
        self.waits.insert(client, Wait { seen, sites, deadline });
    }

    pub fn check(&mut self, client: ClientId) {
        self.checks.insert(client, BTreeMap::new());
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
        writers: &[RangeWriter],
        client: ClientId,
        with_error: bool,
    ) -> bool {
        let Some(wait) = self.waits.remove(&client) else { return false };
        effects.answer(engine, client, |reply| {
            if with_error {
                reply.error("UNBLOCKED client unblocked via CLIENT UNBLOCK")
            } else {
                reply.integer(wait.count(writers) as i64)
            }
        });
        true
    }

    pub fn abort(self, engine: &mut Engine, effects: &mut Effects) {
        let error = "UNBLOCKED This server's part in its site has changed";
        for client in self.waits.into_keys().chain(self.checks.into_keys()) {
            effects.answer(engine, client, |reply| reply.error(error));
        }
    }

    /// Answers the requests that are complete or overdue.
    pub fn answer(&mut self, engine: &mut Engine, effects: &mut Effects, writers: &mut [RangeWriter]) {
        let now = engine.data.now.mono;
        let waits = self.waits.extract_if(.., |_, wait| {
            wait.count(writers) >= wait.sites || wait.deadline.is_some_and(|at| at <= now)
        });
        for (client, wait) in waits {
            effects.answer(engine, client, |reply| reply.integer(wait.count(writers) as i64));
        }
        if self.checks.is_empty() {
            return;
        }
        for RangeWriter { slots, checks, .. } in writers.iter_mut() {
            for (client, lines) in checks.take_finished(now) {
                self.checks.entry(client).or_default().insert(*slots, lines);
            }
        }
        let is_running = |client: &ClientId| writers.iter().any(|writer| writer.checks.has(*client));
        for (client, ranges) in self.checks.extract_if(.., |client, _| !is_running(client)) {
            let lines = ranges.into_iter().flat_map(|(slots, lines)| {
                lines
                    .into_iter()
                    .map(move |line| if slots.is_all() { line } else { format!("slots {slots}: {line}") })
            });
            let lines: Vec<String> = lines.collect();
            effects.answer(engine, client, |reply| reply_lines(reply, &lines));
        }
    }
}

pub(crate) fn reply_lines(reply: &mut Reply<'_>, lines: &[String]) {
    reply.array(lines.len());
    for line in lines {
        reply.simple(line);
    }
}
