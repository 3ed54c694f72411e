//! What a run has put to the test. A hunt counts this over its seeds.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_runner::run::run_record::RunRecord;

/// The errors with which a server tells its clients that it is no longer their primary.
const DEMOTION_ERRORS: [&str; 3] = ["READONLY", "MOVED", "UNBLOCKED"];

#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// A fault began, or an order was carried out.
    pub has_trouble: bool,
    /// A replica became a primary.
    pub has_failover: bool,
    /// Clients or programs were at work both before and after that.
    pub has_failover_under_traffic: bool,
}

/// A replica that became a primary between two samples.
struct Promotion<'a> {
    node: &'a str,
    /// The promotion has happened between these two times.
    after: Mono,
    before: Mono,
}

impl Coverage {
    pub(crate) fn of(record: &RunRecord) -> Coverage {
        let promotions = promotions(record);
        Coverage {
            has_trouble: record.first_trouble().is_some(),
            has_failover: !promotions.is_empty(),
            has_failover_under_traffic: promotions
                .iter()
                .any(|promotion| is_under_traffic(record, promotion)),
        }
    }
}

fn promotions(record: &RunRecord) -> Vec<Promotion<'_>> {
    let mut last_seen_as_replica: BTreeMap<&str, Mono> = BTreeMap::new();
    let mut promotions = Vec::new();
    for sample in &record.samples {
        let node = sample.node.as_str();
        if !sample.state.is_primary {
            last_seen_as_replica.insert(node, sample.at);
        } else if let Some(after) = last_seen_as_replica.remove(node)
            && record.first_trouble().is_some_and(|trouble| sample.answered >= trouble)
        {
            promotions.push(Promotion { node, after, before: sample.answered });
        }
    }
    promotions
}

fn is_under_traffic(record: &RunRecord, promotion: &Promotion<'_>) -> bool {
    // Simulated clients start with the faults, so only an operation after the promotion has to be shown.
    if record.history.last().is_some_and(|operation| operation.invoked >= promotion.before) {
        return true;
    }
    record.programs.iter().any(|program| {
        let traffic = &program.traffic;
        let has_begun = traffic.commands.first().is_some_and(|command| command.sent <= promotion.before);
        // A program may end before the next sample. It has still met the failover if it has followed it, or suffered from it.
        let mut recent = traffic.commands.iter().rev().enumerate().take_while(|(later, command)| {
            // The last command may have been waiting since before.
            command.sent >= promotion.after || *later == 0 && program.ended >= promotion.after
        });
        let has_met = recent.any(|(_, command)| {
            command.sent >= promotion.after && traffic.connections[command.connection].peer == promotion.node
                || command
                    .error()
                    .is_some_and(|error| DEMOTION_ERRORS.iter().any(|code| error.starts_with(code)))
                || traffic.abandoned(command).is_some_and(|at| at >= promotion.after)
        });
        has_begun && (program.ended >= promotion.before || has_met)
    })
}
