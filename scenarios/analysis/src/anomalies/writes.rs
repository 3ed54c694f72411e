//! Acknowledged writes that the final data lacks.

use super::calls::{Call, Calls, grouped};
use super::findings::{Anomaly, Findings, counted};
use super::judged::Question;
use super::provenance::Fate;

const CONCLUSION: &str = "The node replied before the writes were safe. WAIT or a replication group \
    protects them in a failover, and `appendonly yes` with \
    `appendfsync always` in a restart.";

pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) {
    // Takes are left to the checker of jobs, where a pop that is undone shows as a job that is delivered
    // twice.
    let acknowledged = calls
        .all
        .iter()
        .filter(|call| call.has_written && call.is_confirmed && call.polled_queues().is_empty());
    let evicting = calls.evicting_node();
    for (program, writes) in grouped(acknowledged, |call| call.program) {
        findings.count(program, "acknowledged-writes", writes.len());
        let unknown = writes.iter().filter(|call| call.execution.fate == Fate::Unknown).count();
        let why = if calls.record.has_final_data {
            "may be lost: the data could not be followed through a restart or failover"
        } else {
            "may be lost: the nodes did not agree on final data"
        };
        // An aborted run has not read the final data. That says nothing about the writes.
        if !calls.record.was_aborted {
            findings.count(program, "possibly-lost-writes", unknown);
        }
        findings.not_judged(program, unknown, "write", why);
        let lost: Vec<&Call<'_>> = writes.iter().copied().filter(|call| call.is_lost()).collect();
        if let Some(node) = evicting {
            let why = format!("may have been evicted: {node} came near its maxmemory");
            findings.not_judged(program, writes.len() - lost.len() - unknown, "write", &why);
        }
        // The fate of a write says nothing about eviction. Where keys may have been evicted, a lost write is still
        // lost, but no other is known to be kept.
        let judged = if evicting.is_some() { lost.len() } else { writes.len() - unknown };
        findings.tallies.count(Question::Writes, true, judged);
        findings.tallies.count(Question::Writes, false, writes.len() - judged);
        let Some(first) = lost.first() else { continue };
        findings.count(program, "lost-writes", lost.len());
        let times = || lost.iter().filter_map(|call| call.answered);
        findings.longest(
            program,
            "lost-window",
            times().max().unwrap_or_default().since(times().min().unwrap_or_default()),
        );
        // The example stays within one term, so that one failover or restart explains all of its steps.
        let last = lost.iter().rfind(|call| call.execution.term == first.execution.term).unwrap_or(first);
        let witness = calls.all.iter().find(|call| {
            call.sent > last.sent
                && call.is_confirmed
                && call.execution.fate == Fate::Kept
                && call.all_keys().any(|key| last.all_keys().any(|it| it == key))
        });
        let mut steps = calls.loss_of(last);
        steps.extend([calls.step(first, "lost"), calls.step(last, "lost, like those between")]);
        steps.extend(witness.map(|call| calls.step(call, "works on data without them")));
        findings.report(Anomaly {
            measure: "lost-writes",
            program,
            title: format!(
                "{} lost {} of its {}",
                calls.machine(program),
                lost.len(),
                counted(writes.len(), "acknowledged write")
            ),
            steps,
            conclusion: CONCLUSION,
            operations: lost.iter().map(|call| call.id).collect(),
        });
    }
}
