//! A rehearsal: one short run of a set-up without faults, which shows where and for how long its traffic flows.
//!
//! Drawn faults aim at that traffic. The rehearsal always uses the same seed, so it is the same in every process, and
//! a seed alone still replays a run with drawn faults.

use std::collections::BTreeSet;

use squall_analysis::traffic::Access;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;
use squall_sim::{Span, slot_of};

use crate::run::program::ProgramRun;
use crate::run::run_record::RunRecord;
use crate::run::simulation::{RunOptions, record};
use crate::run::worker_pool::StopSignal;

const SEED: u64 = 1;
/// Services and simulated clients have shown their usual work after this time.
const DURATION_OF_SERVICES: Span = Span::from_secs(6);
/// The shortest time of faults with a program that ends by itself, in the rehearsal and in the runs after it.
pub const DURATION_OF_TESTS: Span = Span::from_secs(30);
/// A program that ends this close to the end of the faults has read their duration from `SQUALL_FAULTS_SECONDS`.
const END_TOLERANCE: Nanos = Nanos::from_secs(2);

/// What a set-up does without faults. The default stands for a set-up of which nothing is known.
#[derive(Clone, Debug, Default)]
pub struct Rehearsal {
    /// The machines of clients and programs, each with a machine to which it has connected.
    pub links: BTreeSet<(String, String)>,
    /// The hash slots of the keys that were used.
    pub slots: BTreeSet<u16>,
    /// The answered commands of programs, from the moment at which all of them were at work.
    pub commands: Vec<RehearsedCommand>,
    /// How long after that moment the first program ended. `None` if the traffic lasts as long as the faults do.
    pub ends_after: Option<Nanos>,
    /// Whether a program sends WAIT or WAITAOF, and may therefore need every replica.
    pub waits_for_replicas: bool,
}

/// One command of a program.
#[derive(Clone, Debug)]
pub struct RehearsedCommand {
    /// Its position among the commands of all programs, counted from 1 as `at_command` does.
    pub number: u64,
    /// How long all programs had been at work when it was sent.
    pub after: Nanos,
    pub program: String,
    pub may_write: bool,
}

impl Rehearsal {
    /// Plays the set-up without its faults and orders. If that fails, the runs with faults will say why.
    pub fn of(scenario: &Scenario, cancel: Option<StopSignal>) -> Rehearsal {
        if scenario.programs.is_empty() && scenario.clients.is_empty() {
            return Rehearsal::default();
        }
        let mut calm = scenario.without_faults();
        calm.fault_phase.jitter = Some(Span::default());
        calm.fault_phase.at_command = None;
        calm.fault_phase.duration = if has_test(scenario) {
            scenario.fault_phase.duration.max(DURATION_OF_TESTS)
        } else {
            DURATION_OF_SERVICES
        };
        match record(&calm, RunOptions { cancel, ..RunOptions::verdict(SEED) }) {
            Ok(run) => Rehearsal::from_record(&calm, &run.outcome),
            Err(_) => Rehearsal::default(),
        }
    }

    fn from_record(scenario: &Scenario, record: &RunRecord) -> Rehearsal {
        let mut rehearsal = Rehearsal::default();
        for operation in record.history.iter().filter(|operation| !operation.node.is_empty()) {
            rehearsal.links.insert((operation.client.clone(), operation.node.clone()));
            rehearsal.slots.insert(slot_of(operation.key.as_bytes()));
        }
        for program in record.programs.iter().filter(|program| !scenario.is_setup(&program.machine)) {
            for connection in &program.traffic.connections {
                rehearsal.links.insert((program.machine.clone(), connection.peer.clone()));
            }
            let keys = program.traffic.commands.iter().flat_map(|command| &command.keys);
            rehearsal.slots.extend(keys.map(|key| slot_of(key)));
            rehearsal.waits_for_replicas |=
                program.traffic.commands.iter().any(|command| matches!(command.name, "wait" | "waitaof"));
        }
        // The testbed has machines of its own, such as the Sentinel that it plays, and no fault may name them.
        let machines = scenario.machine_names();
        rehearsal.links.retain(|(_, server)| machines.contains(server));

        let is_test = |program: &&ProgramRun| !program.is_background && !scenario.is_setup(&program.machine);
        let tests: Vec<&ProgramRun> = record.programs.iter().filter(is_test).collect();
        // A quick test may be over before the runner has noticed its first command.
        let at_work = tests.iter().filter_map(|test| test.first_sent).max().unwrap_or(record.begin);
        rehearsal.commands = commands_since(record, at_work);
        let follows_the_faults =
            |end: Mono| end.since(record.phase_end).max(record.phase_end.since(end)) <= END_TOLERANCE;
        let ends = tests.iter().map(|test| test.ended).filter(|end| !follows_the_faults(*end));
        rehearsal.ends_after = ends.min().map(|end| end.since(at_work));
        rehearsal
    }
}

/// Whether the scenario has a program that ends by itself, apart from those that only prepare the others' start.
pub fn has_test(scenario: &Scenario) -> bool {
    scenario.program_machines().any(|(name, spec)| !spec.background && !scenario.is_setup(&name))
}

fn commands_since(record: &RunRecord, at_work: Mono) -> Vec<RehearsedCommand> {
    let mut all = Vec::new();
    for program in &record.programs {
        all.extend(program.traffic.commands.iter().map(|command| (program, command)));
    }
    all.sort_by_key(|(_, command)| command.sent);
    let mut commands = Vec::new();
    for (number, (program, command)) in (1..).zip(all) {
        if command.sent >= at_work && command.answered.is_some() {
            commands.push(RehearsedCommand {
                number,
                after: command.sent.since(at_work),
                program: program.machine.clone(),
                may_write: matches!(command.access, Access::Write | Access::Script),
            });
        }
    }
    commands
}
