//! Which fault applies to whom. The check of a run, random faults and the reference all read this table.

use std::fmt::Write;

use squall_sim::{Fault, FaultPlan, FaultStep, is_role};

use crate::file::Scenario;

/// A target is the kind of process that runs on a machine.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Simulated,
    RealServer,
    Program,
}

/// A row has the names of some faults in a file, and the targets to which they apply.
struct Row(&'static str, &'static [Target]);

const EVERYONE: &[Target] = &[Target::Simulated, Target::RealServer, Target::Program];
const NETWORK: Row =
    Row("cut partition isolate bridge ring flapping link reset blackhole source-nat", EVERYONE);
const PROCESS: Row = Row("crash power-loss change-address pause cpu-stall", EVERYONE);
const CLOCK: Row = Row("clock-jump clock-drift", EVERYONE);
const BUS: Row = Row("bus", &[Target::Simulated, Target::RealServer]);
const SUSPEND: Row = Row("suspend", &[Target::Simulated]);
const DISK: Row = Row("disk", &[Target::Simulated, Target::RealServer]);
const DAMAGE: Row = Row("flip-bit", &[Target::Simulated]);
/// What a `disk` fault of a real server may have, in words.
const DISKS_OF_REAL_SERVERS: &str = "`latency`, `sync_latency`, `bandwidth`, `stalled`, `capacity`, `read_only`, and \
                                     `fails` with `append`, `sync` or `sync-dir`";

/// Returns the row of a fault. The match is exhaustive, so every new fault needs a decision here.
fn row_of(fault: &Fault) -> Row {
    match fault {
        Fault::Cut { .. }
        | Fault::Partition { .. }
        | Fault::Isolate { .. }
        | Fault::Bridge { .. }
        | Fault::Ring { .. }
        | Fault::Flapping { .. }
        | Fault::Link { .. }
        | Fault::Reset { .. }
        | Fault::Blackhole { .. }
        | Fault::SourceNat { .. } => NETWORK,
        Fault::Crash { .. }
        | Fault::PowerLoss { .. }
        | Fault::ChangeAddress { .. }
        | Fault::Pause { .. }
        | Fault::CpuStall { .. } => PROCESS,
        Fault::ClockJump { .. } | Fault::ClockDrift { .. } => CLOCK,
        Fault::Suspend { .. } => SUSPEND,
        Fault::Bus { .. } => BUS,
        Fault::Disk { .. } => DISK,
        Fault::FlipBit { .. } => DAMAGE,
    }
}

/// Writes the table as a section of the reference.
pub(crate) fn markdown() -> String {
    let mut text = "\n## Which fault applies to whom\n\nA run with any other pair is refused, and random faults draw none.\n\n\
        | fault | Squall's nodes and sentinels | real servers | programs |\n| --- | --- | --- | --- |\n".to_owned();
    for Row(names, targets) in [NETWORK, PROCESS, CLOCK, BUS, SUSPEND, DISK, DAMAGE] {
        let cells = EVERYONE.iter().map(|target| if targets.contains(target) { " yes |" } else { " no |" });
        let _ = writeln!(text, "| `{}` |{}", names.replace(' ', "` `"), cells.collect::<String>());
    }
    let _ = writeln!(
        text,
        "\nThe `disk` of a real server takes only {DISKS_OF_REAL_SERVERS}. They apply to its writes and syncs."
    );
    text
}

impl Scenario {
    /// Tells why the fault cannot be played, if one of its sides has no machine that it applies to.
    pub fn misapplied(&self, fault: &Fault) -> Option<String> {
        if let Fault::Disk { node, state } = fault
            && !state.only_hinders_writes()
            && self.target_on(node) == Target::RealServer
        {
            return Some(format!(
                "`{node}` is a real server, whose disk takes only {DISKS_OF_REAL_SERVERS} ({fault})"
            ));
        }
        let Row(names, targets) = row_of(fault);
        let (left, right) = fault.sides();
        let is_spared = |name: &&str| !targets.contains(&self.target_on(name));
        let name = [left, right]
            .into_iter()
            .find_map(|side| side.first().copied().filter(|_| side.iter().all(is_spared)))?;
        let what = if self.target_on(name) == Target::Program { "a program" } else { "a real server" };
        Some(format!("`{name}` is {what}, which takes no {} faults ({fault})", names.replace(' ', " or ")))
    }

    /// Returns what runs on the named machine. A role may fall to any node.
    fn target_on(&self, name: &str) -> Target {
        if self.program_machines().any(|(machine, _)| machine == name) {
            Target::Program
        } else if self.real_servers().iter().any(|(machine, _)| machine == name || is_role(name)) {
            Target::RealServer
        } else {
            Target::Simulated
        }
    }

    /// Returns all faults of a run, with machines in place of zones. Random ones have to be written out before.
    pub fn fault_plan(&self) -> FaultPlan {
        let mut steps: Vec<FaultStep> = self.faults.iter().map(|step| step.get_ref().clone()).collect();
        steps.iter_mut().for_each(|step| step.fault.expand(|name| self.zone(name).map(<[String]>::to_vec)));
        FaultPlan { steps }
    }

    /// Returns the scenario without its faults, orders and backups. Its phases keep their lengths, because programs can
    /// read those.
    pub fn without_faults(&self) -> Scenario {
        let mut calm = self.clone();
        calm.faults.clear();
        calm.aims.clear();
        calm.random_faults = None;
        calm.operator.clear();
        calm.backups.clear();
        // No order sets a parameter now, and no permanent fault takes a node away.
        calm.recovery.parameters.clear();
        if calm.fault_phase.permanent {
            calm.recovery.without.clear();
        }
        calm
    }
}
