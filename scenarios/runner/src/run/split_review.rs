//! Judges the writes of a group whose history an accepted `GROUP RECOVER` has split, in a scenario with `as_group`.
//!
//! - If the other members had a primary whose process is older than the command, they were alive. None of their writes may
//!   be lost. The recovered side is overruled, and has to keep its own writes in its log.
//! - Otherwise they really were off, and the recovered side goes on. Only the writes that it never got may be lost.
//!
//! Every other write stays subject to `lost-writes`. Only appends are judged, because only they leave a mark of their own.

use std::collections::BTreeSet;

use squall_analysis::stored_appends::appends_in;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::checkers::lost_writes;
use squall_sim::{OpId, Operation, Outcome, World};

use crate::excuses::Excuse;
use crate::run::command_log::LoggedCommand;
use crate::run::run_record::RunRecord;

/// A member that is cut off may be sampled with a link to its primary for this long.
const NOTICES_WITHIN: Nanos = Nanos::from_millis(1_500);

pub(crate) fn review(world: &World, scenario: &Scenario, record: &mut RunRecord) {
    let Some(data) = record.final_data.as_ref().filter(|_| scenario.recovery.as_group) else { return };
    let Some(recovery) = record.commands.iter().find(|command| command.may_have_done("RECOVER")) else {
        return;
    };
    let lost = lost_writes(&record.history, data).lost;
    let lost = Vec::from_iter(lost.into_iter().filter_map(|id| record.operation(id)));
    let (excuse, excused) = match has_met_older_primary(record, recovery) {
        true => (Excuse::OverruledWrite, kept_by_overruled(world, scenario, record, recovery, &lost)),
        false => (Excuse::UnrecoveredWrite, beyond_survivor(record, recovery, &lost)),
    };
    record.excuses.grant(excuse, excused.len());
    for write in record.history.iter_mut().filter(|write| excused.contains(&write.id)) {
        // The checkers accept the absence of a write whose outcome is unknown.
        write.outcome = Outcome::Unknown("on the losing side of GROUP RECOVER".to_owned());
    }
}

/// Whether another process that ran at the time of the command has led afterwards.
fn has_met_older_primary(record: &RunRecord, recovery: &LoggedCommand) -> bool {
    let mut later = record.samples.iter().filter(|it| it.at > recovery.sent && it.node != recovery.node);
    later.any(|sample| sample.state.is_primary && recovery.starts.get(&sample.node) == Some(&sample.start))
}

/// The writes that a member has acknowledged between the command and its overruling, and that its log still has.
fn kept_by_overruled(
    world: &World,
    scenario: &Scenario,
    record: &RunRecord,
    recovery: &LoggedCommand,
    lost: &[&Operation],
) -> BTreeSet<OpId> {
    let keys = lost.iter().map(|write| write.key.as_str()).collect();
    let mut excused = BTreeSet::new();
    for (node, overruled) in &record.overruled {
        let machine = world.machine_by_name(node).expect("a node has a machine");
        let log = world.paths_on_disk(machine).into_iter().filter(|path| path.starts_with("appendonlydir/"));
        let contents = log.filter_map(|path| world.read_file(machine, &path));
        let held =
            BTreeSet::from_iter(contents.flat_map(|it| appends_in(&it, &keys, scenario.start_micros())));
        let is_own = |write: &Operation| {
            write.node == *node && write.completed > Some(recovery.sent) && write.invoked < *overruled
        };
        excused.extend(
            lost.iter().filter(|write| is_own(write) && held.contains(&write.id)).map(|write| write.id),
        );
    }
    excused
}

/// The writes that other members have acknowledged since the survivor was last in touch with them.
fn beyond_survivor(record: &RunRecord, recovery: &LoggedCommand, lost: &[&Operation]) -> BTreeSet<OpId> {
    let mut earlier = record.samples.iter().filter(|it| it.node == recovery.node && it.at < recovery.sent);
    let in_touch = earlier.rfind(|it| it.state.is_primary || it.state.link_up).map_or(Mono(0), |it| it.at);
    let is_beyond = |write: &Operation| {
        write.node != recovery.node && write.completed.is_some_and(|at| at + NOTICES_WITHIN >= in_touch)
    };
    lost.iter().filter(|write| is_beyond(write)).map(|write| write.id).collect()
}
