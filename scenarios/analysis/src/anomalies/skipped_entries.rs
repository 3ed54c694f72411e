//! Entries of a stream that a reader has skipped:
//!
//! 1. The reader's XREAD returns or fails.
//! 2. Another client adds an entry.
//! 3. The reader begins again at `$` and not at the last ID that it got, so it never sees that entry.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_resp::Value;
use squall_scenario_format::amount::Amount;

use super::calls::{Call, Calls, Key, grouped};
use super::findings::{Anomaly, Findings};
use crate::traffic::claims::texts;
use crate::traffic::shown;

const CONCLUSION: &str = "`$` means the entries that are added from now on. Use it for the first XREAD \
    only, and then pass the last ID that the program has got.";
/// A reader that asks again this soon after a reply is in a loop. After a longer pause, it may mean to follow
/// the stream anew.
const LOOP_PAUSE_MAX: Nanos = Nanos::from_secs(1);

struct Skip<'c, 'a> {
    /// The last XREAD that had reached a server before the entry was added.
    before: &'c Call<'a>,
    /// The XADD of the skipped entry.
    added: &'c Call<'a>,
    /// The XREAD that began at `$` after the entry was added.
    resumed: &'c Call<'a>,
}

pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) {
    let reads = calls.all.iter().filter(|call| call.name == "xread");
    let reads = reads.flat_map(|call| call.all_keys().map(move |stream| (stream, call)));
    let readers = grouped(reads, |(stream, call)| (call.program, *stream));
    if readers.is_empty() {
        return;
    }
    let mut added: BTreeMap<Key<'_>, Vec<&Call<'_>>> = BTreeMap::new();
    for call in calls.all.iter().filter(|call| call.name == "xadd" && call.has_written && !call.is_lost()) {
        for stream in call.all_keys() {
            added.entry(stream).or_default().push(call);
        }
    }
    for entries in added.values_mut() {
        entries.sort_by_key(|call| call.replied);
    }

    let mut skips = Vec::new();
    for ((program, stream), reads) in readers {
        let reads: Vec<&Call<'_>> = reads.into_iter().map(|(_, call)| call).collect();
        let gaps = gaps(calls, &reads, stream.0);
        if gaps.is_empty() {
            continue;
        }
        let uses_stream = |call: &&Call<'_>| call.all_keys().any(|key| key == stream);
        if calls.all.iter().filter(uses_stream).any(|call| call.has_written && call.is_foreign_script()) {
            let why = "began again at `$` in a stream that a script changes, and may have skipped entries";
            findings.not_judged(program, gaps.len(), "XREAD", why);
        }
        // The program may have caught up by other means, such as XRANGE.
        let own = calls.all.iter().filter(|call| call.program == program && call.name != "xadd");
        let replies = own.filter(uses_stream).filter(|call| call.answered.is_some());
        let mut seen: BTreeSet<&Bytes> =
            replies.filter_map(|call| call.command.result()).flat_map(texts).collect();
        let entries = added.get(&stream).map_or(&[][..], Vec::as_slice);
        for (before, resumed) in gaps {
            let first = entries.partition_point(|entry| entry.replied <= Some(reached(before)));
            for &entry in entries[first..].iter().take_while(|entry| entry.replied < Some(reached(resumed))) {
                // Adding the ID to `seen` keeps an entry in two overlapping gaps from counting twice.
                if let Some(Value::Bulk(id)) = entry.command.result()
                    && seen.insert(id)
                {
                    skips.push(Skip { before, added: entry, resumed });
                }
            }
        }
    }
    for (program, skips) in grouped(skips, |skip| skip.resumed.program) {
        findings.count(program, "skipped-entries", skips.len());
        findings.report(explain(calls, program, &skips));
    }
}

/// When the read reached the server, which is the moment that `$` stands for.
fn reached(read: &Call<'_>) -> Mono {
    read.arrived.unwrap_or(read.sent)
}

fn begins_at_the_end(read: &Call<'_>, stream: &[u8]) -> bool {
    // The command ends with one ID for each of its streams.
    let ids = &read.words[read.words.len() - read.keys.len()..];
    read.keys.iter().zip(ids).any(|(key, id)| key == stream && id == "$")
}

/// The pairs of reads between which the reader meant to miss nothing, and of which the second begins at `$`.
fn gaps<'c, 'a>(
    calls: &Calls<'_>,
    reads: &[&'c Call<'a>],
    stream: &[u8],
) -> Vec<(&'c Call<'a>, &'c Call<'a>)> {
    let mut gaps = Vec::new();
    let mut last_served: Option<&Call<'_>> = None;
    for pair in reads.windows(2) {
        let previous = pair[0];
        let next = pair[1];
        // A failed read does not move the beginning of the gap, or the entries that were added during a
        // series of failures would be missed.
        if previous.is_acknowledged() || last_served.is_none() && previous.arrived.is_some() {
            last_served = Some(previous);
        }
        if let Some(before) = last_served
            && begins_at_the_end(next, stream)
            && continues(calls, previous, next)
        {
            gaps.push((before, next));
        }
    }
    gaps
}

/// Whether `next` takes up the work of `previous`: after a failure, or in the next round of a loop.
fn continues(calls: &Calls<'_>, previous: &Call<'_>, next: &Call<'_>) -> bool {
    let is_between = |at: Mono| (previous.sent..=next.sent).contains(&at);
    let link = previous.link;
    let has_failed = previous.error().is_some()
        || link.broken.is_some_and(is_between)
        || calls.crashes(next.program).any(is_between);
    // A reader that leaves before a reply is due has lost its interest, unless a fault has made it leave.
    let has_given_up = previous.answered.is_none()
        && link.closed.is_some_and(|closed| {
            let is_late = previous.due().or(previous.replied).is_some_and(|due| due < closed);
            is_between(closed) && (is_late || !calls.faults_at(closed, &link.peer).is_empty())
        });
    let is_loop = previous.connection == next.connection
        && previous.answered.is_some_and(|at| next.sent.since(at) <= LOOP_PAUSE_MAX);
    has_failed || has_given_up || is_loop
}

fn explain(calls: &Calls<'_>, program: usize, skips: &[Skip<'_, '_>]) -> Anomaly {
    let Skip { before, added, resumed } = skips[0];
    let machine = calls.machine(program);
    // A blocking command is listed at the time of its reply, but it is the beginning that skips the entry.
    let mut resumption = calls.step(resumed, "begins after that entry");
    resumption.at = resumed.sent;
    let mut steps = vec![calls.step(before, ""), calls.step(added, "never reaches the reader"), resumption];
    if before.connection != resumed.connection {
        steps.extend(calls.cause(added.sent, &[machine, &before.link.peer]));
    }
    let entries = Amount::Count(skips.len() as u64).of("entries");
    Anomaly {
        measure: "skipped-entries",
        program,
        title: format!(
            "{machine} skipped {entries} of `{}` by reading from `$` again",
            shown(&added.keys[0])
        ),
        steps,
        conclusion: CONCLUSION,
        operations: skips.iter().map(|skip| skip.added.id).collect(),
    }
}
