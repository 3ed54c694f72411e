//! Judges the traffic of the user's programs, without assertions. `docs/testing/checkers.md` describes the
//! results, and the module `traffic` defines the terms of the record.
//!
//! A checker can fail in two ways: it can accuse a correct program, or miss real harm. Where the traffic
//! cannot decide a case, the checker reports it as not judged. It also counts how many of its cases it could decide
//! (`judged`), so that a run in which it was mostly blind does not pass.
//!
//! # Terms
//!
//! - A **call** is a command that accesses data or channels at a node, together with what became of it.
//! - A call is **acknowledged** if its result has reached the program, and **confirmed** if, in addition, the
//!   next WAIT on its connection has not failed. It is **in doubt** if no reply was seen although it may have
//!   reached the server.
//! - A **term** is the time in which one process of a node was a primary. It is unrelated to the terms of
//!   Raft.
//! - The **fate** of a call says whether the final data descends from the data on which the call was
//!   executed. It is kept, lost or unknown.
//! - A **measure** is a named figure that a scenario can bound, such as `lost-writes`.
//! - An **anomaly** stands for the cases of one kind of harm in one program. Its **steps** are the few
//!   commands and events that show one of these cases.
//! - An **order** is an action of the scenario's operator, such as a promotion. **Trouble** is a fault or an
//!   order.
//!
//! # The normal course
//!
//! 1. The final data is followed back through each promotion and restart (`provenance`).
//! 2. The commands of all programs become calls, each with its term and its fate (`calls`).
//! 3. Each checker looks for one kind of harm, and adds to the [`Findings`]. Several of them translate calls
//!    into the operations that the checkers of simulated clients read.
//! 4. If a question is left, the findings ask for a run of the same seed without faults. That run shows
//!    whether an activity was meant to end, and which harm needs no fault (`without_faults`).

mod calls;
mod findings;
mod identity;
mod jobs;
mod judged;
mod locks;
mod lost_updates;
mod outages;
mod provenance;
mod reads;
mod reenactment;
mod retries;
mod script_retries;
mod silence;
mod skipped_entries;
mod stranded;
mod without_faults;
mod writes;

use std::collections::BTreeMap;

use squall_scenario_format::file::Scenario;

use crate::observed_run::ObservedRun;
use calls::{Calls, grouped};
pub use findings::{Anomaly, Findings};
pub use judged::{Question, Tallies, Tally};

/// Judges a run, and compares it with the run without faults if the record has one.
pub fn find(scenario: &Scenario, record: &ObservedRun<'_>) -> Findings {
    let mut findings = check(scenario, record);
    findings.has_harm_to_compare = without_faults::has_harm_to_compare(record, &findings);
    let calm = record.without_faults.as_deref().filter(|_| findings.has_harm_to_compare);
    let calm_findings = calm.map(|calm| check(scenario, calm));
    without_faults::explain_harm(record, calm_findings.as_ref(), &mut findings);
    findings
}

fn check(scenario: &Scenario, record: &ObservedRun<'_>) -> Findings {
    let mut findings = Findings::of(record);
    if record.programs.is_empty() || record.never_began {
        return findings;
    }
    let calls = Calls::of(scenario, record);
    // Anomalies are reported in the order of these checkers, which puts the gravest kinds first.
    silence::check(&calls, &mut findings);
    locks::check(&calls, &mut findings);
    let retries = retries::check(&calls, &mut findings);
    let stranded = stranded::check(&calls, &mut findings);
    jobs::check(&calls, &retries, &stranded, &mut findings);
    skipped_entries::check(&calls, &mut findings);
    lost_updates::check(&calls, &mut findings);
    writes::check(&calls, &mut findings);
    reads::check(&calls, &mut findings);
    outages::check(&calls, &mut findings);
    name_unread_traffic(&calls, &mut findings);
    findings
}

/// Reports the traffic that no checker could read, so that it is not mistaken for traffic without harm.
fn name_unread_traffic(calls: &Calls<'_>, findings: &mut Findings) {
    for (number, program) in calls.record.programs.iter().enumerate() {
        let mut unread: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for connection in &program.traffic.connections {
            let is_program = calls.record.programs.iter().any(|other| other.machine == connection.peer);
            // Another program that answers in RESP is a server whose data the testbed cannot follow.
            let is_other_server = is_program && connection.is_tapped && connection.unreadable.is_none();
            let is_node = calls.scenario.nodes.iter().any(|node| node.get_ref().name == connection.peer);
            // Traffic of other protocols, such as HTTP, can hide no harm to the data in Redis.
            if is_node || is_other_server {
                let is_read =
                    is_node && connection.unreadable.is_none() && program.traffic.full_since.is_none();
                findings.tallies.count(Question::Connections, is_read, 1);
            }
            if let Some(what) =
                connection.unreadable.or(is_other_server.then_some("a server that is no [[node]]"))
            {
                unread.entry((&connection.peer, connection.port, what)).or_default().push(connection);
            }
        }
        for ((peer, port, what), connections) in unread {
            let statuses = grouped(connections.iter().flat_map(|it| &it.statuses), |(_, status)| *status);
            let statuses: Vec<String> =
                statuses.iter().map(|(status, all)| format!("{} × {status}", all.len())).collect();
            let statuses =
                if statuses.is_empty() { String::new() } else { format!(" ({})", statuses.join(", ")) };
            findings.not_judged(
                number,
                connections.len(),
                "connection",
                &format!("to {peer}:{port}, with {what}{statuses}"),
            );
        }
        findings.not_judged(number, program.traffic.datagrams, "datagram", "of UDP");
        let is_outside_simulator = program.traffic.starts.is_empty() && !program.traffic.commands.is_empty();
        findings.not_judged(
            number,
            is_outside_simulator.into(),
            "program",
            "outside the simulator, for failed connections and silent consumers",
        );
        if let Some(since) = program.traffic.full_since {
            findings.not_judged(
                number,
                1,
                "record",
                &format!("was full at {}, and lacks all later traffic", calls.time(since)),
            );
        }
    }
}
