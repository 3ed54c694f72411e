//! Writes that were applied twice:
//!
//! 1. The server executes a write, but the reply is lost.
//! 2. The program sends the command again, on another connection.
//! 3. Both executions are in the final data.
//!
//! On the wire, a retry of `INCR n` looks like the program's next `INCR n`. Such a pair counts as doubled
//! only if the program never repeats that command otherwise, or if the second comes too early for its steady
//! pace. A retry with another timestamp or ID in its value is recognized by what has stayed the same (`identity`).
//! So is one that reads the value which its first attempt has written, and computes a new one from it.
//!
//! A write is **open** if the program got no answer although it may be in the final data. Its retry is **verbatim** if
//! it has the same words, **reworded** if its value was built anew, and **recomputed** if it follows a new read. The
//! **pace** is the pause that a program keeps between a reply and its next such write.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use squall_clock::Nanos;
use squall_sim::OpId;

use super::calls::{Call, Calls, grouped};
use super::findings::{Anomaly, Findings, counted};
use super::identity::{Fields, Identifiers, Relation, without_ids};
use super::judged::Question;
use super::lost_updates::{Update, series_of_updates};
use super::provenance::Fate;
use super::reenactment::{ScriptRun, reenact};
use super::script_retries::{Likeness, repeats_work};
use crate::traffic::Access;

const DOUBLED: &str = "A command without a reply may have been executed. Give each write an ID that the \
    server checks, or turn off the client's retries for it.";
const DOUBLED_WITH_OTHER_VALUE: &str = "A command without a reply may have been executed, and each attempt \
    has a value of its own. Choose an ID before the first attempt, and let the server check it.";
const POSSIBLY_DOUBLED: &str = "If the second command is a retry and both took effect, the write counts \
    twice. The traffic does not show that for certain: a retry can look like the next write, and a script may \
    repeat only a count of its calls.";
/// The fewest pauses from which a steady pace is inferred.
const PAUSES_MIN: usize = 5;
/// A retry with another value is looked for among this many later writes, since other threads may come first.
const CANDIDATES_MAX: usize = 16;
/// This many writes on each side of an unanswered one show which of its fields are identifiers.
const NEIGHBOURS: usize = 24;

/// A write without an answer, and a later one that may be its retry.
struct Pair<'c, 'a> {
    first: &'c Call<'a>,
    second: &'c Call<'a>,
    /// Whether the second write is certainly a retry.
    is_retry: bool,
}

impl Pair<'_, '_> {
    fn is_verbatim(&self) -> bool {
        self.first.fingerprint == self.second.fingerprint
    }
}

/// Reports the doubled and possibly doubled writes, and returns the commands that are surely retries.
pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) -> BTreeSet<OpId> {
    let mut pairs = verbatim_pairs(calls);
    let paired: BTreeSet<OpId> = pairs.iter().map(|pair| pair.first.id).collect();
    pairs.extend(reworded_pairs(calls, &paired, findings));
    // A write counts once, even if it updates several fields or has been paired above.
    let mut paired: BTreeSet<OpId> = pairs.iter().map(|pair| pair.first.id).collect();
    pairs.extend(recomputed_pairs(calls).into_iter().filter(|pair| paired.insert(pair.first.id)));
    let of_scripts = pairs.iter().filter(|pair| pair.second.has_written && pair.second.is_foreign_script());
    let script_runs = reenact(calls, &of_scripts.flat_map(|pair| [pair.first.id, pair.second.id]).collect());
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for pair in &pairs {
        let has_effect = has_effect_again(pair, &script_runs);
        let are_kept = calls.has_run(pair.first)
            && [pair.first, pair.second].iter().all(|call| call.execution.fate == Fate::Kept);
        // A pair that is neither harmless nor doubled is reported as possibly doubled, and counts as not judged.
        let is_harmless = has_effect == Some(false);
        let is_doubled = has_effect == Some(true) && pair.is_retry && are_kept;
        findings.tallies.count(Question::Retries, is_harmless || is_doubled, 1);
        if !is_harmless {
            found.entry((!is_doubled, pair.first.program)).or_default().push(pair);
        }
    }
    for ((is_unsure, program), pairs) in found {
        report(calls, program, &pairs, is_unsure, findings);
    }
    pairs.iter().filter(|pair| pair.is_retry && pair.second.has_written).map(|pair| pair.second.id).collect()
}

fn report(
    calls: &Calls<'_>,
    program: usize,
    pairs: &[&Pair<'_, '_>],
    is_unsure: bool,
    findings: &mut Findings,
) {
    let Some(example) = pairs.iter().min_by_key(|pair| pair.first.sent) else { return };
    let Pair { first, second, .. } = example;
    let (measure, verb, conclusion) = match (is_unsure, example.is_verbatim()) {
        (true, _) => ("possibly-doubled-writes", "may have doubled", POSSIBLY_DOUBLED),
        (false, true) => ("doubled-writes", "doubled", DOUBLED),
        (false, false) => ("doubled-writes", "doubled", DOUBLED_WITH_OTHER_VALUE),
    };
    let remark = match (example.is_verbatim(), example.is_retry) {
        (true, _) => "the same command, on a new connection",
        (false, true) => "the same write with another value, on a new connection",
        (false, false) => "a similar command, on a new connection",
    };
    findings.count(program, measure, pairs.len());
    let mut steps = vec![calls.step(first, ""), calls.step(second, remark)];
    steps.extend(calls.cause(first.sent, &[&first.link.peer, calls.machine(program)]));
    let title = format!("{} {verb} {} by a retry", calls.machine(program), counted(pairs.len(), "write"));
    let operations = pairs.iter().map(|pair| pair.second.id).collect();
    findings.report(Anomaly { measure, program, title, steps, conclusion, operations });
}

/// Whether the program got no answer to a write that may be in the final data.
fn is_open(call: &Call<'_>) -> bool {
    call.answered.is_none() && (call.has_written || call.is_in_doubt()) && !call.is_lost()
}

/// The process that has sent the call, and the data that it was meant for.
fn sender<'a>(calls: &Calls<'_>, call: &Call<'a>) -> (usize, usize, &'a str) {
    (call.program, calls.traffic(call.program).process_at(call.sent), call.home)
}

/// How long the program had given up `first` when it sent `second`; `None` if it was still waiting.
fn pause_between(calls: &Calls<'_>, first: &Call<'_>, second: &Call<'_>) -> Option<Nanos> {
    let given_up = calls.traffic(first.program).abandoned(first).filter(|at| *at <= second.sent)?;
    Some(second.sent.since(given_up))
}

/// Whether `second` comes too soon to be the next write of a program with this pace. It has to be at least a quarter
/// early, which is well beyond the tenth by which [`steady_pause`] lets pauses fall short.
fn is_early(calls: &Calls<'_>, first: &Call<'_>, second: &Call<'_>, pace: Option<Nanos>) -> bool {
    pause_between(calls, first, second).zip(pace).is_some_and(|(pause, pace)| pause.0 < pace.0 / 4 * 3)
}

/// The unanswered writes that an equal command has followed.
fn verbatim_pairs<'c, 'a>(calls: &'c Calls<'a>) -> Vec<Pair<'c, 'a>> {
    let suspects = calls.all.iter().filter(|call| is_open(call) && is_cumulative(call));
    let suspects: BTreeSet<u64> = suspects.map(|call| call.fingerprint).collect();
    let equal =
        calls.all.iter().filter(|call| suspects.contains(&call.fingerprint) && call.error().is_none());
    let mut pairs = Vec::new();
    // The same increment in another database is another write.
    for equal in grouped(equal, |call| (sender(calls, call), call.database, call.fingerprint)).values() {
        // A program stops retrying at its first answer. Two answers show that it repeats the command on purpose.
        let is_unique = equal.iter().filter(|call| call.answered.is_some()).count() <= 1;
        let pace = steady_pause(equal);
        // The unanswered commands that have not been paired with a retry yet, oldest first.
        let mut open = VecDeque::<&Call<'_>>::new();
        for &second in equal.iter().filter(|call| call.result().is_some() || call.is_in_doubt()) {
            // An equal command on the same connection is pipelined. One that is sent while the first still
            // waits may come from another thread, unless the program never repeats the command otherwise.
            let follows = |first: &&Call<'_>| {
                first.connection != second.connection
                    && (is_unique || pause_between(calls, first, second).is_some())
            };
            if let Some(first) = open.front().copied().filter(|first| follows(first) && !second.is_lost()) {
                open.pop_front();
                pairs.push(Pair {
                    first,
                    second,
                    is_retry: is_unique || is_early(calls, first, second, pace),
                });
            }
            if is_open(second) {
                open.push_back(second);
            }
        }
    }
    pairs
}

/// The unanswered writes, apart from those in `paired`, that a similar command has followed. A write after which the
/// program has evidently gone on to its next one is counted as judged.
fn reworded_pairs<'c, 'a>(
    calls: &'c Calls<'a>,
    paired: &BTreeSet<OpId>,
    findings: &mut Findings,
) -> Vec<Pair<'c, 'a>> {
    let is_suspect = |call: &Call<'_>| {
        is_open(call) && !paired.contains(&call.id) && (is_cumulative(call) || stores_record(call))
    };
    let suspects: BTreeSet<_> =
        calls.all.iter().filter(|call| is_suspect(call)).map(|call| kind(call)).collect();
    let similar = calls
        .all
        .iter()
        .filter(|call| suspects.contains(&kind(call)) && (call.result().is_some() || is_open(call)));
    let shape = |call: &&'c Call<'a>| {
        let members = calls.traffic(call.program).transaction_of(call);
        let place = members.iter().position(|member| std::ptr::eq(*member, call.command));
        // A script or a SET can have the new ID in its key. But an increment of another key is another write, and so is
        // `SET failed:17` after `SET paid:17`.
        let key = call
            .command
            .keys
            .first()
            .map(|key| if call.accumulates() { vec![&key[..]] } else { without_ids(key) });
        (sender(calls, call), call.database, kind(call), key, place, members.len())
    };
    let mut pairs = Vec::new();
    for similar in grouped(similar, shape).values() {
        let pace = steady_pause(similar);
        for (position, &first) in similar.iter().enumerate().filter(|(_, call)| is_suspect(call)) {
            let Some((second, relation)) = successor(calls, similar, position) else { continue };
            let is_doubtful = match relation {
                // A write to the same key or field merely replaces the first one.
                _ if !is_cumulative(first) && first.target() == second.target() => continue,
                Relation::Same => true,
                Relation::Different => false,
                // Most records are meant to get a new key, so only haste makes such a write suspect.
                Relation::Unknown => is_cumulative(first) || is_early(calls, first, second, pace),
            };
            if is_doubtful {
                pairs.push(Pair { first, second, is_retry: relation == Relation::Same });
            } else if is_cumulative(first) {
                findings.tallies.count(Question::Retries, true, 1);
            }
        }
    }
    pairs
}

/// The unanswered updates on whose result the program has made a like one. WATCH does not prevent that:
///
/// 1. The program reads a balance of 10, and writes 15. The reply is lost.
/// 2. It begins again, reads 15, and writes 20.
fn recomputed_pairs<'c, 'a>(calls: &'c Calls<'a>) -> Vec<Pair<'c, 'a>> {
    // The computed value differs between attempts, so only the rest of a transaction can identify an update.
    let fields_beside = |call: &Call<'_>| {
        let mut members = calls.traffic(call.program).transaction_of(call);
        members.retain(|member| !std::ptr::eq(*member, call.command));
        Fields::of(&members)
    };
    let mut pairs = Vec::new();
    for series in series_of_updates(calls) {
        for (position, update) in series.iter().enumerate().filter(|(_, it)| is_open(it.write.call)) {
            let Some(next) = series.get(position + 1) else { continue };
            let first = update.write.call;
            let second = next.write.call;
            let is_same_amount = have_same_amount(update, next);
            // A retry that writes the same value again is harmless, and another amount belongs to another update.
            let changes_again = next.write.value != next.read.value && next.write.value != update.write.value;
            if first.connection == second.connection || !changes_again || is_same_amount == Some(false) {
                continue;
            }
            let nearby = series[position.saturating_sub(NEIGHBOURS)..].iter().take(2 * NEIGHBOURS);
            let answered = nearby.filter(|it| it.write.call.answered.is_some());
            let samples: Vec<Fields> = answered.map(|it| fields_beside(it.write.call)).collect();
            let relation =
                Identifiers::of(samples.iter()).relation(&fields_beside(first), &fields_beside(second));
            if relation != Relation::Different {
                // A text may differ only by a timestamp, so only a number shows that the work was done twice. If the
                // retry has read the old number, the first attempt had not taken effect yet.
                let adds_again = is_same_amount == Some(true) && next.read.value != update.read.value;
                pairs.push(Pair { first, second, is_retry: relation == Relation::Same && adds_again });
            }
        }
    }
    pairs
}

/// Whether two updates add the same to a number, apart from rounding. `None` if they concern no number.
fn have_same_amount(one: &Update<'_, '_>, other: &Update<'_, '_>) -> Option<bool> {
    let amount = one.amount()?;
    Some((amount - other.amount()?).abs() <= amount.abs() * 1e-6)
}

/// What a write and its retry have in common: the script or the name of the command, and the number of words.
fn kind<'a>(call: &Call<'a>) -> (&'a [u8], usize) {
    let command = call.command;
    let script = command.words.get(1).filter(|_| command.access == Access::Script);
    (script.map_or(command.name.as_bytes(), |script| &script[..]), command.words.len())
}

/// The retry of the write at `position` if one of the similar writes is, and otherwise the next write after the program
/// had given that one up.
fn successor<'c, 'a>(
    calls: &Calls<'_>,
    similar: &[&'c Call<'a>],
    position: usize,
) -> Option<(&'c Call<'a>, Relation)> {
    let first = similar[position];
    let fields_of = |call: &Call<'_>| Fields::of(&calls.traffic(call.program).transaction_of(call));
    let may_follow = |call: &Call<'_>| call.connection != first.connection && !call.is_lost();
    let later = || similar[position + 1..].iter().copied();
    // Other threads go on writing while this one waits for its reply, so the search begins where it has given up.
    let resumed = || later().skip_while(|call| pause_between(calls, first, call).is_none());
    let earlier = similar[..position].iter().copied().rev();
    let is_answered = |call: &&Call<'_>| call.answered.is_some();
    let samples =
        earlier.filter(is_answered).take(NEIGHBOURS).chain(resumed().filter(is_answered).take(NEIGHBOURS));
    let samples: Vec<Fields> = samples.map(fields_of).collect();
    let identifiers = Identifiers::of(samples.iter());
    let own = fields_of(first);
    let candidates = resumed().filter(|call| may_follow(call)).take(CANDIDATES_MAX);
    let related: Vec<_> =
        candidates.map(|call| (call, identifiers.relation(&own, &fields_of(call)))).collect();
    related.iter().find(|(_, relation)| *relation == Relation::Same).or(related.first()).copied()
}

/// Whether executing the command twice may differ from executing it once.
fn is_cumulative(call: &Call<'_>) -> bool {
    match call.access {
        _ if call.follows_reset => false,
        // Any unknown script may add to something. Of BullMQ's, only the one that adds a job does, which has the key
        // `:id`. The others are made to be repeated.
        Access::Script => call.bullmq_queue(":meta").is_none() || call.bullmq_queue(":id").is_some(),
        _ => call.accumulates(),
    }
}

/// Whether the command stores a record, of which a retry under a new ID would leave a second one.
fn stores_record(call: &Call<'_>) -> bool {
    call.target().is_some() && !call.follows_reset
}

/// Whether the second write has done the work of the first again, or `None` if that is not known.
fn has_effect_again(pair: &Pair<'_, '_>, script_runs: &BTreeMap<OpId, ScriptRun>) -> Option<bool> {
    let Pair { first, second, is_retry } = *pair;
    // A second write without a reply begins a pair of its own, which would count the same harm twice.
    if !second.has_written {
        return Some(false);
    }
    // Plain commands are paired only if a second execution adds something.
    if second.access != Access::Script {
        return Some(true);
    }
    if second.bullmq_queue(":id").is_some() {
        // BullMQ replies with the job's ID, so an equal reply means that no second job was added. If a server
        // died before it replied, the ID is not known.
        return Some(first.reply.as_ref()? != second.reply.as_ref()?);
    }
    // BullMQ's other scripts are made to be repeated.
    if !second.is_foreign_script() {
        return Some(false);
    }
    let mut runs = [script_runs.get(&first.id)?, script_runs.get(&second.id)?];
    let are_faithful = runs.iter().all(|run| run.is_faithful);
    // The network may have delayed the first command until after its retry.
    if first.execution.at > second.execution.at {
        runs.reverse();
    }
    let has_repeated =
        repeats_work(runs[0], runs[1], Likeness { is_retry, is_verbatim: pair.is_verbatim() })?;
    // A script that has replied differently may have taken another path on the real server. But a first command without
    // any reply may not have run at all, which explains the difference and doubles nothing either.
    (are_faithful || !has_repeated && first.reply.is_none()).then_some(has_repeated)
}

/// The pace of these commands: the shortest time from a reply to the next of them. There is none if that is more than a
/// tenth below the median, because a program that is sometimes early by itself proves nothing by being early.
fn steady_pause(equal: &[&Call<'_>]) -> Option<Nanos> {
    let mut pauses: Vec<Nanos> =
        equal.windows(2).filter_map(|pair| Some(pair[1].sent.since(pair[0].answered?))).collect();
    pauses.sort_unstable();
    (pauses.len() >= PAUSES_MIN && pauses[0].0 >= pauses[pauses.len() / 2].0 / 10 * 9).then(|| pauses[0])
}
