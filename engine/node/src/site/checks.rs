//! SITES CHECK, which compares the data of the sites while they take writes.
//!
//! 1. The asking site computes a digest of each slot, and sends the digests with its version vector.
//! 2. Each other site waits until it has those batches, and computes its own digests. It answers with the
//!    slots that differ, and with keys from them. Slots that were written meanwhile are left out.
//! 3. The asking site lists its own keys in those slots, and tells its client which ones differ.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};
use squall_commands::sites::{SlotScan, different_keys};
use squall_commands::{ClientId, Engine};
use squall_site::{Comparison, Connection, Exchange, Message, SlotRange, VersionVector};

use super::ledger;

/// How long an answer may take from the moment at which this site has its digests.
const ANSWER_TIMEOUT: Nanos = Nanos::from_secs(60);
/// The additional time for each key. A site reads about a million small keys in a second.
const ANSWER_TIME_PER_KEY: Nanos = Nanos(10_000);
const KEYS_SHOWN_MAX: usize = 100;

#[derive(Default)]
pub(crate) struct Checks {
    /// The checks for which clients of this site wait.
    own: BTreeMap<ClientId, Check>,
    /// The checks of other sites, by site and number. The number is the id of the client there.
    asked: BTreeMap<(String, u64), Question>,
    /// Keys are left to read, and the checks wait for the scheduler to give them the next slice.
    pub is_paused: bool,
}

struct Check {
    scan: SlotScan,
    /// The question for the other sites and its deadline, once the digests are complete.
    request: Option<(Message, Mono)>,
    /// The sites that have not answered, and the connection over which each was asked.
    awaited: BTreeMap<String, Option<Connection>>,
    /// The answers whose keys are being compared.
    answers: BTreeMap<String, (Comparison, SlotScan)>,
    /// The lines of the reply, by site. Until a site has answered, they say that it does not.
    lines: BTreeMap<String, Vec<String>>,
}

struct Question {
    /// The batches that the asking site had. The scan waits for them, or writes that are merely on their way
    /// would show as differences.
    seen: VersionVector,
    digests: Vec<u64>,
    scan: SlotScan,
}

impl Checks {
    pub fn begin(&mut self, engine: &Engine, exchange: &Exchange, client: ClientId, scan: SlotScan) {
        let silent =
            |site: &String| (site.clone(), vec![format!("{site} is not compared: it does not answer")]);
        let check = Check {
            scan,
            request: None,
            awaited: exchange.outlets().map(|(site, _)| (site.to_owned(), None)).collect(),
            answers: BTreeMap::new(),
            lines: engine.config.other_sites().map(|peer| silent(&peer.site)).collect(),
        };
        self.own.insert(client, check);
    }

    pub fn forget(&mut self, client: ClientId) {
        self.own.remove(&client);
    }

    pub fn forget_all(&mut self) {
        self.own.clear();
    }

    pub fn has(&self, client: ClientId) -> bool {
        self.own.contains_key(&client)
    }

    pub fn receive(&mut self, slots: SlotRange, site: String, message: Message) {
        match message {
            // The other site repeats its question over each new connection, which must not restart the scan.
            Message::Check { number, seen, digests } => {
                let question = || Question { scan: SlotScan::begin(slots, seen.clone()), seen, digests };
                self.asked.entry((site, number)).or_insert_with(question);
            }
            Message::Checked { number, comparison } => {
                let Some(check) = self.own.get_mut(&ClientId(number)) else { return };
                if check.awaited.remove(&site).is_some() {
                    let mut scan = check.scan.clone();
                    scan.list(comparison.different_slots.clone());
                    check.answers.insert(site, (comparison, scan));
                }
            }
            _ => {}
        }
    }

    /// Reads a slice for each check. Returns the requests and replies that can leave now.
    pub fn advance(
        &mut self,
        engine: &Engine,
        slots: SlotRange,
        exchange: &Exchange,
    ) -> Vec<(Connection, Message)> {
        let mut messages = Vec::new();
        if engine.scripts.is_suspended() || self.own.is_empty() && self.asked.is_empty() {
            return messages;
        }
        // Even a paused scan has to see the new batches before they leave the log. Otherwise all of its slots
        // would count as written.
        for Check { scan, answers, .. } in self.own.values_mut() {
            for (_, listing) in answers.values_mut() {
                listing.note_writes(engine.site.as_deref());
            }
            scan.note_writes(engine.site.as_deref());
        }
        for question in self.asked.values_mut() {
            question.scan.note_writes(engine.site.as_deref());
        }
        if self.is_paused {
            return messages;
        }
        for (client, check) in &mut self.own {
            self.is_paused |= check.advance(engine, exchange, *client, &mut messages);
        }
        let mut answered = Vec::new();
        for (id, question) in &mut self.asked {
            if !ledger(engine, slots).is_some_and(|ledger| ledger.seen.covers(&question.seen)) {
                continue;
            }
            // A question takes two passes: one for the digests, and one to list the keys of the slots that
            // differ.
            if !question.scan.step(&engine.data) {
                self.is_paused = true;
            } else if !question.scan.is_listing() {
                question.scan.compare(&question.digests);
                self.is_paused = true;
            } else if let Some((_, connection)) = exchange.outlets().find(|(site, _)| *site == id.0) {
                answered.push((id.clone(), connection));
            }
        }
        for (id, connection) in answered {
            let comparison = self.asked.remove(&id).expect("it was just there").scan.into_comparison();
            messages.push((connection, Message::Checked { number: id.1, comparison }));
        }
        messages
    }

    /// The checks that are complete or overdue, with their replies.
    pub fn take_finished(&mut self, now: Mono) -> impl Iterator<Item = (ClientId, Vec<String>)> {
        let finished = self.own.extract_if(.., move |_, check| {
            let is_overdue = check.request.as_ref().is_some_and(|(_, deadline)| *deadline <= now);
            check.answers.is_empty() && (check.awaited.is_empty() || is_overdue)
        });
        finished.map(|(client, check)| (client, check.lines.into_values().flatten().collect()))
    }
}

impl Check {
    /// Does one slice of this check. Returns true if keys are left to read.
    fn advance(
        &mut self,
        engine: &Engine,
        exchange: &Exchange,
        client: ClientId,
        messages: &mut Vec<(Connection, Message)>,
    ) -> bool {
        let data = &engine.data;
        if !self.scan.step(data) {
            return true;
        }
        let (request, _) = self.request.get_or_insert_with(|| {
            let (seen, digests) = self.scan.digests();
            let time = Nanos(ANSWER_TIMEOUT.0 + ANSWER_TIME_PER_KEY.0 * data.keyspace.len() as u64);
            (Message::Check { number: client.0, seen, digests }, data.now.mono + time)
        });
        // A site is asked once on each connection, since the question may have been lost with the previous
        // one.
        for (site, connection) in exchange.outlets() {
            if self.awaited.get_mut(site).is_some_and(|asked| asked.replace(connection) != Some(connection)) {
                messages.push((connection, request.clone()));
            }
        }
        let compared = self.answers.extract_if(.., |_, (_, scan)| scan.step(data));
        for (site, (theirs, scan)) in compared {
            let has_evicted = engine.site.as_ref().is_some_and(|site| site.has_any_evicted());
            self.lines.insert(site.clone(), describe(&site, &scan.into_comparison(), &theirs, has_evicted));
        }
        !self.answers.is_empty()
    }
}

/// The lines of the reply about one site: a verdict, and some of the keys that differ.
fn describe(site: &str, own: &Comparison, theirs: &Comparison, has_evicted: bool) -> Vec<String> {
    let mut keys = different_keys(own, theirs);
    let names =
        |it: &Comparison| -> BTreeSet<_> { it.keys.iter().map(|(db, key, _)| (*db, key.clone())).collect() };
    let common = &names(own) & &names(theirs);
    // Each site evicts on its own, so a key that only one of them has is no fault.
    if has_evicted {
        keys.retain(|key| common.contains(key));
    }
    let verdict = match (theirs.different_slots.len(), theirs.skipped_slots) {
        (0, 0) => format!("{site} has the same data"),
        (different @ 1.., _) if has_evicted => format!(
            "{site} has other keys in {different} of 16384 slots, as sites evict; {} of {} sampled keys that both have differ",
            keys.len(),
            common.len()
        ),
        (different, 0) => format!("{site} differs in {different} of 16384 slots"),
        (different, skipped) => format!(
            "{site} differs in {different} of 16384 slots; {skipped} were being written, and are not compared"
        ),
    };
    let keys = keys.into_iter().take(KEYS_SHOWN_MAX);
    [verdict]
        .into_iter()
        .chain(keys.map(|(db, key)| format!("{site} differs in database {db} at {}", key.escape_ascii())))
        .collect()
}
