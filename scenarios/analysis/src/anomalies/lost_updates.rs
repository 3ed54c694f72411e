//! Lost updates of a string or of the field of a hash:
//!
//! 1. A program reads the value.
//! 2. Another client updates it.
//! 3. The program writes a value that it has computed from the old one.
//!
//! The traffic does not show what a value was computed from. So a program counts as updating a value only if
//! it reads the value before most of its writes, and if those writes follow from the reads by their amounts
//! or by their timing.

use std::collections::BTreeMap;

use bytes::Bytes;
use squall_clock::Nanos;

use super::calls::{Call, Calls, Key, grouped};
use super::findings::{Anomaly, Findings, counted};
use super::judged::Question;
use super::reads::{returned, written};
use crate::key_names::has_lock_name;
use crate::traffic::{Access, shown};

const CONCLUSION: &str = "The second write does not know of the first. Let the server do it in one step: \
    an atomic command such as INCRBY, a script, or WATCH with MULTI.";

/// A string, or the field of a hash.
type Place<'a> = (Key<'a>, Option<&'a Bytes>);
/// A program, and the number of its process.
type Process = (usize, usize);

/// A read or a write of a place, with the value that it returned or left.
#[derive(Clone)]
pub(super) struct Use<'c, 'a> {
    pub call: &'c Call<'a>,
    pub value: Option<Bytes>,
}

/// A write, and the read that came before it.
pub(super) struct Update<'c, 'a> {
    pub read: Use<'c, 'a>,
    pub write: Use<'c, 'a>,
    /// Whether the write is at least as near to that read as the read is to the write before it. A loop that reads,
    /// writes and then sleeps looks like this. One that writes, reads its value back and sleeps does not.
    is_prompt: bool,
}

impl Update<'_, '_> {
    /// What the update adds to a number. A missing value counts as zero.
    pub(super) fn amount(&self) -> Option<f64> {
        let before = if self.read.value.is_some() { number(self.read.value.as_ref())? } else { 0.0 };
        Some(number(self.write.value.as_ref())? - before)
    }
}

/// For each place and each process, the updates in the order in which they were sent.
pub(super) fn series_of_updates<'c, 'a>(calls: &'c Calls<'a>) -> Vec<Vec<Update<'c, 'a>>> {
    uses_by_place(calls).values().flat_map(|uses| updates_by_process(calls, uses)).collect()
}

/// For each process, its updates among the uses of one place.
fn updates_by_process<'c, 'a>(calls: &Calls<'_>, uses: &[Use<'c, 'a>]) -> Vec<Vec<Update<'c, 'a>>> {
    let by_process = grouped(uses, |it| process_of(calls, it.call));
    by_process.values().map(|own| updates(own)).collect()
}

pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) {
    name_updates_by_scripts(calls, findings);
    let mut lost = Vec::new();
    for uses in uses_by_place(calls).values() {
        let updates: Vec<Update<'_, '_>> = updates_by_process(calls, uses).into_iter().flatten().collect();
        findings.tallies.count(Question::Updates, true, updates.len());
        // The writes that depend on the value before them, in the order of their execution.
        let increments =
            uses.iter().filter(|it| it.call.name.contains("incr") || it.call.name.contains("decr"));
        let mut dependent: Vec<&Use<'_, '_>> = updates.iter().map(|it| &it.write).chain(increments).collect();
        dependent.sort_by_key(|it| it.call.replied);
        for update in &updates {
            let before = dependent.partition_point(|it| it.call.replied < update.write.call.replied);
            if let Some(other) = dependent[..before].last().filter(|other| overwrites(update, other)) {
                lost.push([update.read.call, other.call, update.write.call]);
            }
        }
    }
    // A write of several fields counts once.
    lost.sort_by_key(|[.., write]| (write.sent, write.id));
    lost.dedup_by_key(|[.., write]| write.id);
    for (program, lost) in grouped(lost, |[.., write]| write.program) {
        let [read, other, write] = lost[0];
        findings.count(program, "lost-updates", lost.len());
        findings.report(Anomaly {
            measure: "lost-updates",
            program,
            title: format!(
                "{} overwrote {} of `{}` that it had not read",
                calls.machine(program),
                counted(lost.len(), "update"),
                shown(&write.keys[0])
            ),
            steps: vec![
                calls.step(read, "reads the value"),
                calls.step(other, "updates it"),
                calls.step(write, "loses that update"),
            ],
            conclusion: CONCLUSION,
            operations: lost.iter().map(|[.., write]| write.id).collect(),
        });
    }
}

/// Reports as not judged the scripts that may have overwritten an update: their process has read the key, and another one
/// has written it since. A script that reads by itself is taken to check the value, as a compare-and-set does.
fn name_updates_by_scripts(calls: &Calls<'_>, findings: &mut Findings) {
    // For each key, the processes that have read it, and whether another process has written it since.
    let mut readers = BTreeMap::<Key<'_>, BTreeMap<Process, bool>>::new();
    let mut doubtful = Vec::new();
    for call in &calls.all {
        let process = process_of(calls, call);
        if call.access == Access::Read && returned(call).is_some() {
            for key in call.all_keys() {
                readers.entry(key).or_default().insert(process, false);
            }
        } else if call.has_written {
            let is_blind = calls.script(call).is_some_and(|script| script.writes_blindly);
            for key in call.all_keys() {
                let Some(readers) = readers.get_mut(&key) else { continue };
                if readers.remove(&process) == Some(true) && is_blind {
                    doubtful.push(call.program);
                }
                readers.values_mut().for_each(|is_outdated| *is_outdated = true);
            }
        }
    }
    findings.tallies.count(Question::Updates, false, doubtful.len());
    for (program, writes) in grouped(doubtful, |program| *program) {
        findings.not_judged(program, writes.len(), "write", "of a script may have overwritten an update");
    }
}

fn process_of(calls: &Calls<'_>, call: &Call<'_>) -> Process {
    (call.program, calls.traffic(call.program).process_at(call.sent))
}

/// The reads and the lasting writes of each place that is read, in the order in which they were sent.
fn uses_by_place<'c, 'a>(calls: &'c Calls<'a>) -> BTreeMap<Place<'a>, Vec<Use<'c, 'a>>> {
    let mut places: BTreeMap<Place<'a>, Vec<Use<'c, 'a>>> = BTreeMap::new();
    for call in &calls.all {
        if call.access == Access::Read && call.is_acknowledged() {
            for (key, field, value) in returned(call).into_iter().flatten() {
                // The next holder of a lock replaces its token on purpose. Locks have a checker of their own.
                if !has_lock_name(key) {
                    places.entry((call.key(key), field)).or_default().push(Use { call, value });
                }
            }
        } else if call.has_written && !call.is_lost() && !places.is_empty() {
            for (key, field, value) in written(call).into_iter().flatten() {
                if let Some(uses) = places.get_mut(&(call.key(key), field)) {
                    uses.push(Use { call, value });
                }
            }
        }
    }
    places
}

/// Whether the command sets a value regardless of the one before.
fn is_unconditional(call: &Call<'_>) -> bool {
    match call.name {
        "set" => ["NX", "IFEQ", "IFDEQ"].iter().all(|condition| call.option(condition).is_none()),
        name => matches!(name, "setex" | "psetex" | "mset" | "hset" | "hmset"),
    }
}

fn number(value: Option<&Bytes>) -> Option<f64> {
    std::str::from_utf8(value?).ok()?.parse().ok()
}

/// The updates among one process's uses of a place. There are none if its writes do not seem to depend on its
/// reads.
fn updates<'c, 'a>(uses: &[&Use<'c, 'a>]) -> Vec<Update<'c, 'a>> {
    let mut updates = Vec::new();
    let mut unused_reads: Vec<&Use<'c, 'a>> = Vec::new();
    let mut last_write = None;
    let mut writes = 0;
    for &current in uses {
        if current.call.access == Access::Read {
            unused_reads.push(current);
            continue;
        }
        if !is_unconditional(current.call) {
            continue;
        }
        writes += 1;
        // A pool of connections may give the write another connection than the read had.
        let was_answered = |read: &&Use<'_, '_>| read.call.answered <= Some(current.call.sent);
        let was_answered_on_this_connection =
            |read: &&Use<'_, '_>| was_answered(read) && read.call.connection == current.call.connection;
        let position = unused_reads
            .iter()
            .rposition(was_answered_on_this_connection)
            .or_else(|| unused_reads.iter().rposition(was_answered));
        if let Some(position) = position {
            let read = unused_reads.remove(position);
            let pause_before = last_write.map_or(Nanos(u64::MAX), |at| read.call.sent.since(at));
            let pause_after = current.call.sent.since(read.call.answered.unwrap_or(read.call.sent));
            let is_prompt = pause_after <= pause_before;
            updates.push(Update { read: read.clone(), write: current.clone(), is_prompt });
        }
        last_write = Some(current.call.sent);
    }
    // A process that writes only after a miss fills a cache, and one that mostly reads has other reasons for
    // its reads. Neither must be accused of overwriting an update.
    let hits = updates.iter().filter(|update| update.read.value.is_some());
    let mostly_writes_after_hit = hits.clone().count() * 2 >= writes;
    let mostly_reads_to_write = unused_reads.len() <= updates.len();
    // The writes follow from the reads if most of them add the same amount, or come promptly.
    let amounts = hits.filter_map(Update::amount).map(f64::to_bits);
    let same_amounts = grouped(amounts, |amount| *amount).values().map(Vec::len).max().unwrap_or(0);
    let prompt = updates.iter().filter(|update| update.is_prompt).count();
    let follows_from_reads = same_amounts.max(prompt) * 2 > updates.len();
    if mostly_writes_after_hit && mostly_reads_to_write && follows_from_reads { updates } else { Vec::new() }
}

/// Whether `other` changed the value between the read and the write of the update, at the same primary.
/// The caller has chosen `other` among the writes before that of the update.
fn overwrites(update: &Update<'_, '_>, other: &Use<'_, '_>) -> bool {
    let Update { read, write, .. } = update;
    let is_between = read.call.replied < other.call.replied;
    // An update that a failover has taken away is a lost write, and no race between clients.
    let is_at_one_primary =
        [read, other].iter().all(|it| it.call.execution.term == write.call.execution.term);
    // If both clients wrote the same text, the result is what each wanted. If they wrote the same number, a
    // counter has advanced once instead of twice.
    let differs = other.value != write.value || number(write.value.as_ref()).is_some();
    let has_changed_the_value = other.value != read.value;
    is_between && is_at_one_primary && has_changed_the_value && differs
}
