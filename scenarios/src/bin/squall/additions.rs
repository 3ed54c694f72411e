//! The options that put real programs and servers into a simulated run, and what such a run adds to the output.

use clap::Args;
use squall_runner::nodes::binary::ServerProgram;
use squall_scenario_format::programs::Additions;
use squall_scenarios::catalog::Source;
use squall_scenarios::{Halt, HaltKind, Report};

use crate::EXIT_INVALID;

#[derive(Args)]
#[command(next_help_heading = "Real programs in the simulator (Linux on x86-64)")]
pub struct GuestArguments {
    /// Run this command on a simulated machine, once all replicas are in sync. The faults begin after its first command.
    /// Its environment names the nodes (REDIS_URL, REDIS_SENTINELS, REDIS_CLUSTER_NODES), and its exit status is part
    /// of the result.
    #[arg(long, value_name = "COMMAND")]
    exec: Option<String>,
    /// The same on a machine in this zone; may be repeated.
    #[arg(long, value_name = "ZONE=COMMAND", value_parser = zone_and_command)]
    exec_in: Vec<(String, String)>,
    /// Run this binary as nodes and sentinels, such as redis-server. If it is repeated, they take turns; `squall` is
    /// Squall's own server.
    #[arg(long, value_name = "BINARY")]
    server: Vec<String>,
    /// Fail if the run ends worse than it does with this binary, such as redis-server: if only that server recovers, or
    /// if only it loses no more than the last seconds of writes. A range of seeds compares the totals of lost writes and of
    /// outages instead of each loss. A refusal that the nodes report gets the command that they name.
    #[arg(long, value_name = "BINARY", value_parser = installed_server)]
    never_worse_than: Option<String>,
    /// Add faults and failovers that the seed draws for the set-up. A hunt does so if the file has no faults.
    #[arg(long)]
    pub random_faults: bool,
    /// Fail on harm to simulated clients, such as two holders of a lock, as `strict = true` in the file does. Harm to a
    /// program fails without this, unless the file has `strict = false`.
    #[arg(long, help_heading = None)]
    strict: bool,
    /// The share of the programs' traffic that the checkers must be able to judge where the verdict depends on it. Below
    /// that, the result is inconclusive. Default: `min_judged` of the file, or else 80.
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(..=100), help_heading = None)]
    min_judged: Option<u8>,
}

pub fn zone_and_command(text: &str) -> Result<(String, String), String> {
    let (zone, command) = text.split_once('=').ok_or("name a zone and a command, such as east='npm test'")?;
    Ok((zone.to_owned(), command.to_owned()))
}

/// Whoever asks for a comparison on the command line should learn at once that it cannot be made.
fn installed_server(binary: &str) -> Result<String, String> {
    ServerProgram::find(binary).map(|_| binary.to_owned())
}

impl GuestArguments {
    pub fn additions(&self) -> Additions {
        let in_zones = self.exec_in.iter().cloned().map(|(zone, command)| (Some(zone), command));
        let programs = self.exec.clone().map(|command| (None, command)).into_iter().chain(in_zones).collect();
        Additions {
            programs,
            binaries: self.server.clone(),
            never_worse_than: self.never_worse_than.clone(),
            invents_faults: self.random_faults,
            strict: self.strict,
            min_judged: self.min_judged,
        }
    }

    pub fn add_to(&self, source: Source) -> Result<Source, String> {
        source.with(self.additions()).map_err(|error| error.to_string())
    }
}

/// The exit status of a run that a guest has ended. `squall --help` lists these numbers.
pub fn exit_status(kind: HaltKind) -> u8 {
    match kind {
        HaltKind::CannotRun => EXIT_INVALID,
        HaltKind::Stuck => 4,
        HaltKind::NotModelled => 5,
        HaltKind::RealNetwork => 6,
    }
}

/// The message for a run that could not begin.
pub fn refusal(report: &Report) -> Option<&str> {
    report
        .halt
        .as_ref()
        .filter(|halt| halt.kind == HaltKind::CannotRun)
        .map(|Halt { text, .. }| text.as_str())
}
