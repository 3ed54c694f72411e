//! The faults that need the simulator. Before anything starts, each is reported together with an alternative. Leaving
//! them out silently would give wrong results.

use std::fmt;

use squall_scenario_format::file::Scenario;
use squall_sim::{Fault, FaultStep, WorkloadKind};

/// A `cpu_speed` near 1.0 describes this machine, for a comparison. One below this stands for a larger load, which real
/// processes would not feel.
const CPU_SPEED_MIN: f64 = 0.2;

/// A part of a scenario that real processes do not support.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnsupportedFault {
    /// The part, as the scenario file spells it.
    pub asked: String,
    pub reason: &'static str,
    pub instead: &'static str,
}

/// All unsupported parts of `scenario`.
pub(super) fn unsupported_faults(scenario: &Scenario) -> Vec<UnsupportedFault> {
    let mut found: Vec<UnsupportedFault> = Vec::new();
    found.extend(scenario.sites.first().map(|_| UnsupportedFault {
        asked: "[[site]]".to_owned(),
        reason: "sites are not led through the proxies",
        instead: "`squall run`",
    }));
    found.extend(scenario.real_servers().first().map(|_| UnsupportedFault {
        asked: "binary and binaries".to_owned(),
        reason: "all servers are the one of --server",
        instead: "`squall run`, which can mix them",
    }));
    let mut programs = scenario.programs.iter().map(toml::Spanned::get_ref);
    let needs_machines = programs.any(|spec| spec.ready.is_some() || spec.restart || spec.user.is_some());
    let mut speeds = scenario.nodes.iter().filter_map(|node| scenario.cpu_speed_of(node.get_ref()));
    let has_slow_core = speeds.any(|speed| speed < CPU_SPEED_MIN);
    let simulated = [
        (scenario.system.is_some(), "[system]", "its model is scaled for the simulator"),
        (has_slow_core, "cpu_speed below 0.2", "real processes run at the speed of this machine"),
        (
            scenario.has_procedures(),
            "config_file and the steps of procedures",
            "they act on simulated machines",
        ),
        (scenario.upgrades().next().is_some(), "upgrade", "all servers are the one of --server"),
        (
            scenario.programs.iter().any(|spec| spec.get_ref().load.is_some()),
            "load",
            "programs have no machines of their own",
        ),
        (scenario.nodes.is_empty(), "a scenario without nodes", "only connections to nodes pass the proxies"),
        (
            needs_machines || !scenario.hosts.is_empty(),
            "ready, restart, user and [hosts]",
            "programs have no machines of their own",
        ),
        (
            scenario.nodes.iter().any(|node| scenario.prefers_tls(&node.get_ref().name)),
            "TLS",
            "tls-port is not led through the proxies",
        ),
    ];
    for (_, asked, reason) in simulated.into_iter().filter(|(is_used, ..)| *is_used) {
        found.push(UnsupportedFault { asked: asked.to_owned(), reason, instead: "`squall run`" });
    }
    let mut works = scenario.clients.iter().map(|group| group.get_ref().work.kind);
    found.extend(works.find(|kind| *kind == WorkloadKind::CompareAndSwap).map(|_| UnsupportedFault {
        asked: "compare-and-swap".to_owned(),
        reason: "memcached-port is not led through the proxies",
        instead: "`squall run`",
    }));
    for FaultStep { at, fault, .. } in scenario.fault_plan().steps {
        let hits_program = scenario.program_machines().any(|(name, _)| Some(&*name) == fault.machine());
        let of_program =
            hits_program.then_some(("only the connections of a program are under control", "`squall run`"));
        if let Some((reason, instead)) = of_program.or_else(|| unsupported_fault(&fault)) {
            found.push(UnsupportedFault { asked: format!("at {at}: {fault}"), reason, instead });
        }
    }
    found
}

/// Why real processes cannot have the fault, and what to use instead. The match is exhaustive, so every new fault needs
/// a decision here.
pub fn unsupported_fault(fault: &Fault) -> Option<(&'static str, &'static str)> {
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
        | Fault::Crash { .. }
        | Fault::Pause { .. }
        | Fault::CpuStall { .. }
        | Fault::FlipBit { .. }
        | Fault::PowerLoss { empty_disk: true, .. } => None,
        Fault::PowerLoss { empty_disk: false, .. } => Some((
            "this machine keeps its power, and its kernel what a killed process has written",
            "`fault = \"crash\"`, or `empty_disk = true`, which loses everything",
        )),
        Fault::Suspend { .. } => Some((
            "all processes share the clock of this machine",
            "`fault = \"pause\"`, during which the clock goes on",
        )),
        Fault::ChangeAddress { .. } => Some((
            "servers dial the addresses that they were told, and no name leads them to another one",
            "`fault = \"crash\"`, which comes back where it was",
        )),
        Fault::SourceNat { .. } => Some((
            "every server has a proxy before it already, and each an address of its own",
            "`squall run`, where a path can have one",
        )),
        Fault::Bus { .. } => Some((
            "the proxies pass bytes on and do not read them",
            "`fault = \"cut\"` or a slow `link` between the same nodes",
        )),
        Fault::Disk { .. } => Some((
            "all processes share the disk of this machine",
            "`fault = \"pause\"` or `\"cpu-stall\"` for a server that waits for a slow disk",
        )),
        Fault::ClockJump { .. } | Fault::ClockDrift { .. } => Some((
            "all processes share the clock of this machine",
            "`squall run`, where every machine has its own",
        )),
    }
}

impl fmt::Display for UnsupportedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UnsupportedFault { asked, reason, instead } = self;
        write!(f, "{asked}\n    cannot be had: {reason}\n    instead: {instead}")
    }
}
