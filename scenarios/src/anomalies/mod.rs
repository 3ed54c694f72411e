//! Judges the traffic of the user's programs, without assertions. Commands are translated into the operations that the
//! checkers of simulated clients read. Each anomaly is explained by the few commands that show it.

mod calls;
mod findings;
mod jobs;
mod lineage;
mod locks;
mod lost_updates;
mod outages;
mod reads;
mod retries;
mod silence;
mod skipped_entries;
mod stranded;
mod without_faults;
mod writes;

use std::collections::BTreeMap;

use crate::format::file::Scenario;
use crate::run::run_record::RunRecord;
use calls::{Calls, grouped};
pub(crate) use findings::{Anomaly, Findings};

pub(crate) fn find(scenario: &Scenario, record: &RunRecord) -> Findings {
    let mut findings = check(scenario, record);
    findings.has_harm_to_compare = without_faults::has_harm_to_compare(record, &findings);
    let calm = record.without_faults.as_deref().filter(|_| findings.has_harm_to_compare);
    let calm_findings = calm.map(|calm| check(scenario, calm));
    without_faults::explain_harm(record, calm_findings.as_ref(), &mut findings);
    findings
}

fn check(scenario: &Scenario, record: &RunRecord) -> Findings {
    let mut findings = Findings::of(record);
    if record.programs.is_empty() || record.never_began() {
        return findings;
    }
    let calls = Calls::of(scenario, record);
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

fn name_unread_traffic(calls: &Calls<'_>, findings: &mut Findings) {
    for (number, program) in calls.record.programs.iter().enumerate() {
        let mut unread: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for connection in &program.traffic.connections {
            let is_program = calls.record.programs.iter().any(|other| other.machine == connection.peer);
            if let Some(what) = connection
                .unreadable
                .or((is_program && connection.is_tapped).then_some("a server that is no [[node]]"))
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
        let is_real = program.traffic.starts.is_empty() && !program.traffic.commands.is_empty();
        findings.not_judged(
            number,
            is_real.into(),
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
