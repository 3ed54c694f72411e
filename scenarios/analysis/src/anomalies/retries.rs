//! Writes that were applied twice:
//!
//! 1. The server executes a write, but the reply is lost.
//! 2. The program sends the command again, on another connection.
//! 3. Both executions are in the final data.
//!
//! On the wire, a retry of `INCR n` looks like the program's next `INCR n`. Such a pair counts as doubled
//! only if the program never repeats that command otherwise, or if the second comes too early for its steady
//! pace.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use squall_clock::Nanos;
use squall_sim::OpId;

use super::calls::{Call, Calls, grouped};
use super::findings::{Anomaly, Findings, counted};
use super::lineage::Fate;
use crate::traffic::Access;

const DOUBLED: &str = "A command without a reply may have been executed. Give each write an ID that the \
    server checks, or turn off the client's retries for it.";
const POSSIBLY_DOUBLED: &str = "If the second command is a retry and both took effect, the write counts \
    twice. The traffic does not show that for certain: equal writes look alike, and a script may be idempotent.";
/// The fewest pauses from which a steady pace is inferred.
const PAUSES_MIN: usize = 5;

/// Reports the doubled and possibly doubled writes, and returns the commands that are surely retries.
pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) -> BTreeSet<OpId> {
    let is_open = |call: &Call<'_>| call.answered.is_none() && (call.has_written || call.is_in_doubt());
    let suspects: BTreeSet<u64> = calls
        .all
        .iter()
        .filter(|call| is_open(call) && is_cumulative(call))
        .map(|call| call.fingerprint)
        .collect();
    let equal =
        calls.all.iter().filter(|call| suspects.contains(&call.fingerprint) && call.error().is_none());
    let sender = |call: &&Call<'_>| {
        (
            call.program,
            calls.traffic(call.program).process_at(call.sent),
            call.fingerprint,
            call.home.to_owned(),
        )
    };
    let mut retries = BTreeSet::new();
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for equal in grouped(equal, sender).values() {
        let is_unique = equal.iter().filter(|call| call.answered.is_some()).count() <= 1;
        let pace = steady_pause(equal);
        // The unanswered commands that have not been paired with a retry yet, oldest first.
        let mut open = VecDeque::<&Call<'_>>::new();
        for &second in equal.iter().filter(|call| call.result().is_some() || call.is_in_doubt()) {
            let given_up = |first: &Call<'_>| {
                calls.traffic(first.program).abandoned(first).filter(|at| *at <= second.sent)
            };
            // An equal command on the same connection is pipelined. One that is sent while the first still
            // waits may come from another thread, unless the program never repeats the command otherwise.
            let follows = |first: &&Call<'_>| {
                first.connection != second.connection && (is_unique || given_up(first).is_some())
            };
            let first = open.front().copied().filter(|first| follows(first) && !second.is_lost());
            if first.is_some() {
                open.pop_front();
            }
            if is_open(second) && !second.is_lost() {
                open.push_back(second);
            }
            let Some(first) = first.filter(|_| second.has_written) else { continue };
            let is_early =
                given_up(first).zip(pace).is_some_and(|(at, pace)| second.sent.since(at).0 < pace.0 / 4 * 3);
            let is_retry = is_unique || is_early;
            if is_retry {
                retries.insert(second.id);
            }
            let has_effect = has_effect_again(calls, first, second);
            if has_effect != Some(false) {
                // A server does not answer a client that has gone. The first command may thus have run
                // without any reply, which only the node's own log of writes shows.
                let has_run = first.has_written
                    || first.arrived.is_some() && calls.lineage.shows_write(&first.execution);
                let are_kept =
                    has_run && [first, second].iter().all(|call| call.execution.fate == Fate::Kept);
                let is_certain = is_retry && are_kept && has_effect.is_some();
                found.entry((!is_certain, first.program)).or_default().push((first, second));
            }
        }
    }
    for ((is_unsure, program), pairs) in found {
        let Some(&(first, second)) = pairs.iter().min_by_key(|(first, _)| first.sent) else { continue };
        let measure = if is_unsure { "possibly-doubled-writes" } else { "doubled-writes" };
        let verb = if is_unsure { "may have doubled" } else { "doubled" };
        let conclusion = if is_unsure { POSSIBLY_DOUBLED } else { DOUBLED };
        findings.count(program, measure, pairs.len());
        let mut steps =
            vec![calls.step(first, ""), calls.step(second, "the same command, on a new connection")];
        steps.extend(calls.cause(first.sent, &[&first.link.peer, calls.machine(program)]));
        let title = format!("{} {verb} {} by a retry", calls.machine(program), counted(pairs.len(), "write"));
        let operations = pairs.iter().map(|(_, second)| second.id).collect();
        findings.report(Anomaly { measure, program, title, steps, conclusion, operations });
    }
    retries
}

/// Whether executing the command twice may differ from executing it once.
fn is_cumulative(call: &Call<'_>) -> bool {
    match call.name {
        _ if call.follows_reset => false,
        "xadd" | "ts.add" => call.option("*").is_some(),
        "zadd" => call.option("INCR").is_some(),
        "bitfield" => call.option("INCRBY").is_some(),
        // BullMQ's other scripts are made to be repeated.
        _ if call.access == Access::Script => {
            call.bullmq_queue(":meta").is_none() || call.bullmq_queue(":id").is_some()
        }
        "lpush" | "rpush" | "lpushx" | "rpushx" | "linsert" | "json.arrinsert" | "cf.add" | "topk.add"
        | "tdigest.add" => true,
        name => ["incr", "decr", "append", "multby"].iter().any(|part| name.contains(part)),
    }
}

/// Whether the repetition has changed the data again, or `None` if that is not known. A script may be
/// idempotent, so it is judged by the digests of the data before and after it.
fn has_effect_again(calls: &Calls<'_>, first: &Call<'_>, second: &Call<'_>) -> Option<bool> {
    if second.access != Access::Script {
        return Some(true);
    }
    if second.bullmq_queue(":id").is_some() {
        // BullMQ replies with the job's ID, so an equal reply means that no second job was added. If a server
        // died before it replied, the ID is not known.
        return Some(first.reply.as_ref()? != second.reply.as_ref()?);
    }
    // The network may have delayed the first command until after its retry.
    let later = if first.execution.at > second.execution.at { first } else { second };
    // A changed digest proves nothing about the script if another write was executed at the same time.
    let is_alone = || {
        !calls
            .all
            .iter()
            .any(|it| it.has_written && it.id != later.id && it.execution.at == later.execution.at)
    };
    calls.lineage.has_changed_data(&later.execution).filter(|has_changed| !has_changed || is_alone())
}

/// The shortest time from a reply to the next of these commands, if that is also the usual time.
fn steady_pause(equal: &[&Call<'_>]) -> Option<Nanos> {
    let mut pauses: Vec<Nanos> =
        equal.windows(2).filter_map(|pair| Some(pair[1].sent.since(pair[0].answered?))).collect();
    pauses.sort_unstable();
    (pauses.len() >= PAUSES_MIN && pauses[0].0 >= pauses[pauses.len() / 2].0 / 10 * 9).then(|| pauses[0])
}
