//! Jobs that a server keeps for a consumer which never finishes them, and that nobody else gets:
//!
//! 1. A consumer claims a job, for example with XREADGROUP or LMOVE.
//! 2. The reply is lost, or the consumer crashes before it confirms the job.
//! 3. Nothing hands the job out again within the time that queues get for that.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::Nanos;
use squall_scenario_format::amount::Seconds;
use squall_sim::OpId;

use super::calls::{Call, Calls, grouped};
use super::findings::{Anomaly, Findings, Step, counted};
use super::provenance::Fate;
use crate::traffic::claims::{OpenClaim, open_claims, redelivery_time};
use crate::traffic::{MILLISECONDS, Traffic, shown};

const PENDING: &str = "The entry stays pending until a consumer confirms it. Read the consumer's own \
    pending entries from `0` after each reconnect, and take over those of others with XAUTOCLAIM.";
const SET_ASIDE: &str = "The server keeps the job for its consumer, so something has to queue it again. If \
    the queue does that later than this, raise `within` of [recovery].";

/// Reports the stranded jobs, and returns the commands that have claimed them.
pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) -> BTreeSet<OpId> {
    let programs = &calls.record.programs;
    let traffic: Vec<&Traffic> = programs.iter().map(|program| program.traffic).collect();
    let claims = open_claims(&traffic);
    if claims.is_empty() {
        return BTreeSet::new();
    }
    let by_id: BTreeMap<OpId, &Call<'_>> = calls.all.iter().map(|call| (call.id, call)).collect();
    // Only a program that uses the nodes can take a job over.
    let users = programs.iter().filter(|program| !program.traffic.commands.is_empty());
    let end = users.map(|program| program.ended).max().unwrap_or_default();
    let mut stranded = Vec::new();
    for claim in &claims {
        let Some(&call) = by_id.get(&calls.id(claim.program, claim.command)) else { continue };
        // The time counts from the end of all trouble, since no consumer may have had a server before.
        let waited = end.since(claim.at.max(calls.calm()));
        let is_overdue = waited >= redelivery_time(calls.scenario) && !is_watched(calls, claim, waited);
        // A claim that a failover or a restart has undone holds no job back.
        if is_overdue && call.execution.fate == Fate::Kept {
            stranded.push((claim, call, waited));
        }
    }
    for (program, stranded) in grouped(stranded.iter().copied(), |(claim, ..)| claim.program) {
        let (claim, call, waited) = stranded[0];
        let machine = calls.machine(program);
        let mut steps = vec![calls.step(call, "claims the job")];
        let crash = calls.crashes(program).find(|at| *at >= claim.at).filter(|_| call.answered.is_some());
        steps.extend(calls.cause(crash.unwrap_or(claim.at), &[machine, &call.link.peer]));
        let ending = format!("has not finished the job, and nobody has got it again for {}", Seconds(waited));
        steps.push(Step::event(end, machine, ending));
        let noun = if claim.group.is_some() { "pending job" } else { "job" };
        findings.count(program, "stranded-jobs", stranded.len());
        findings.report(Anomaly {
            measure: "stranded-jobs",
            program,
            title: format!(
                "{machine} stranded {} of `{}`",
                counted(stranded.len(), noun),
                shown(&claim.queue)
            ),
            steps,
            conclusion: if claim.group.is_some() { PENDING } else { SET_ASIDE },
            operations: stranded.iter().map(|(_, call, _)| call.id).collect(),
        });
    }
    stranded.iter().map(|(_, call, _)| call.id).collect()
}

/// Whether some program looks for idle entries of the group, and may only be waiting until this one is old
/// enough.
fn is_watched(calls: &Calls<'_>, claim: &OpenClaim, waited: Nanos) -> bool {
    let mut later = calls.all.iter().rev().take_while(|call| call.sent > claim.at);
    later.any(|call| {
        if call.keys.first() != Some(&claim.queue) || call.words.get(2) != claim.group.as_ref() {
            return false;
        }
        // How long an entry has to be idle before this command finds it.
        let idle = match call.name {
            "xautoclaim" => call.duration(4, MILLISECONDS),
            // Without IDLE, the program itself decides which entries are old enough.
            "xpending" => call.option("IDLE").and_then(|at| call.duration(at + 1, MILLISECONDS)),
            _ => return false,
        };
        // The program may look only once in each idle time, and so take twice as long.
        idle.is_none_or(|idle| idle.0 * 2 > waited.0)
    })
}
