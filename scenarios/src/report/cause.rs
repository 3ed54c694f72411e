//! Names the kind of fault or order that a failure goes back to, so that a hunt can tell its findings apart.
//!
//! Damage begins with its cause, as the writes of a split brain do, or ends with it, as those that a crash takes away.
//! So the cause is taken to be what began closest to the first or the last operation of the proof.

use serde::Serialize;
use squall_analysis::observed_run::CompletedOrder;
use squall_clock::{Mono, Nanos};
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::file::Order;
use squall_sim::OpId;

/// An order that comes this soon after the end of a fault still cleans up after it.
const CLEAN_UP_MAX: Nanos = Nanos::from_secs(1);
/// The commands whose second word says what they do.
const CONTAINERS: [&str; 7] = ["ACL", "CLIENT", "CLUSTER", "CONFIG", "DEBUG", "SCRIPT", "SENTINEL"];

/// The cause in words, such as ``the fault `crash` ``. A failure that no operation proves has none.
pub(super) fn cause_of(record: &RunRecord, proof: &[OpId]) -> Option<String> {
    let times = || proof.iter().filter_map(|id| sent_at(record, *id));
    let ends = [times().min()?, times().max()?];
    let distance = |onset: Mono| ends.map(|end| end.0.abs_diff(onset.0)).into_iter().min();
    let faults = record.injected_faults.iter();
    let faults = faults.map(|it| (it.from, format!("the fault `{}`", tag_of(&it.fault, "fault"))));
    let orders = record.completed_orders.iter().filter(|order| can_be_a_cause(record, order));
    let orders = orders.map(|it| (it.began, format!("the order `{}`", name_of(&it.order))));
    faults.chain(orders).min_by_key(|(onset, _)| distance(*onset)).map(|(_, cause)| cause)
}

/// The commands of programs are numbered after the operations of simulated clients.
fn sent_at(record: &RunRecord, id: OpId) -> Option<Mono> {
    let Some(position) = id.0.checked_sub(record.history.len() as u64 + 1) else {
        return Some(record.operation(id)?.invoked);
    };
    let mut commands = record.programs.iter().flat_map(|program| &program.traffic.commands);
    Some(commands.nth(position as usize)?.sent)
}

/// Waiting harms nobody, and a node that is told whom to follow after a fault only shows what that fault has done.
fn can_be_a_cause(record: &RunRecord, order: &CompletedOrder) -> bool {
    match order.order {
        Order::Await { .. } | Order::Wait { .. } | Order::Settle | Order::Heal => false,
        Order::Replicate { .. } => !record.injected_faults.iter().any(|fault| {
            (fault.from..=fault.until.unwrap_or(record.phase_end) + CLEAN_UP_MAX).contains(&order.began)
        }),
        _ => true,
    }
}

fn name_of(order: &Order) -> String {
    match order {
        Order::Send { words, .. } | Order::SendOnce { words, .. } | Order::SendToProxy { words, .. } => {
            let words = Vec::from_iter(words.iter().take(2).map(|word| word.to_uppercase()));
            match &words[..] {
                [command, _] if !CONTAINERS.contains(&command.as_str()) => command.clone(),
                _ => words.join(" "),
            }
        }
        _ => tag_of(order, "do"),
    }
}

/// The word with which a scenario file names this kind of fault or order.
fn tag_of(step: &impl Serialize, field: &str) -> String {
    let table = serde_json::to_value(step).expect("faults and orders are plain data");
    table[field].as_str().unwrap_or_default().to_owned()
}
