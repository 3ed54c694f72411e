//! `squall-bench`: compares the performance of Squall and other servers on this computer. This crate is internal.
//!
//! This file is the command line; `compare` runs the measurements. The criterion benchmarks in `benches/` measure
//! parts of the server without sockets.
#![forbid(unsafe_code)]
#![allow(
    clippy::disallowed_methods,
    reason = "this crate measures the real machine: its clock, files and processes"
)]

mod client;
mod compare;
mod dataset;
mod figures;
mod interrupt;
mod launch;
mod load;
mod open_loop;
mod parts;
mod process;
mod report;
mod rows;
mod tls;
mod train;

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use parts::Part;

/// An error that ends the program; its text is for the user.
type Failure = Box<dyn Error + Send + Sync>;

/// Compares the performance of Squall and other Redis-compatible servers on this computer.
#[derive(Parser)]
#[command(name = "squall-bench", version)]
struct CommandLine {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    Compare(Box<CompareOptions>),
    /// Runs a short, broad workload on an instrumented server, for profile-guided optimisation
    ///
    /// `packaging/pgo.sh` builds such a server, calls this, and builds the optimised one.
    Train {
        /// A squall-server that was built with `-C profile-generate`
        server: PathBuf,
    },
}

/// Compares Squall with other servers, part by part, and prints tables with ratios and goals
///
/// Every server listens on 127.0.0.1, pinned to one core; the load is pinned to another. The servers take turns
/// for several rounds, so other work on the computer affects all of them equally. Figures are medians of the
/// rounds, and ratios are medians of the rounds' ratios.
///
/// CPU time is that of the server's process, from /proc/PID. It is the most reliable figure on a busy computer.
/// With two peers and 5 rounds the default parts take one to two hours.
///
/// Build both with `--release` first:
///     cargo build --release -p squall-server
///     cargo run --release -p squall-bench -- compare --peer redis-server
///
/// A quick comparison of two commands:
///     cargo run --release -p squall-bench -- compare --parts commands --tests get,set --rounds 3
#[derive(Parser)]
#[command(verbatim_doc_comment)]
pub struct CompareOptions {
    /// Parts to measure [default: all but `soak` and those that need special peers or programs; with --into, those of them that the file has]
    #[arg(long, value_name = "PART,...", value_delimiter = ',', value_enum)]
    parts: Vec<Part>,
    /// A server to compare with: a program on the PATH or a path; may be repeated
    #[arg(long = "peer", value_name = "PROGRAM", default_value = "redis-server")]
    peers: Vec<PathBuf>,
    /// Squall's server [default: squall-server beside this program]
    #[arg(long, value_name = "PATH")]
    server: Option<PathBuf>,
    /// Requests of one run without pipelining; a run with a pipeline of N sends N/2 times as many
    #[arg(long, value_name = "N", default_value_t = 250_000)]
    requests: u64,
    /// Number of rounds, in each of which every server runs every test once
    #[arg(long, value_name = "N", default_value_t = 5)]
    rounds: usize,
    /// Connections of the load
    #[arg(long, value_name = "N", default_value_t = 50)]
    clients: u32,
    /// Depths of pipelining to measure
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_values_t = [1, 16])]
    pipelines: Vec<u32>,
    /// Writes a second in the part `open-loop`, in multiples of 1000
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_values_t = [1_000, 10_000, 50_000, 100_000])]
    rates: Vec<u32>,
    /// Commands to measure, by the names in their table. `command-table` also takes families, such as `lists` [default: all]
    #[arg(long, value_name = "TEST,...", value_delimiter = ',')]
    tests: Vec<String>,
    /// How long each server plays a row of the part `command-table` in a round. It plays at least one pipeline
    #[arg(long, value_name = "N", default_value_t = 20)]
    row_milliseconds: u64,
    /// Small strings in the part `transfers`; its other datasets grow in proportion
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    keys: usize,
    /// Elements of the vector set; an index gets half as many vectors
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    vectors: usize,
    /// Documents of the index
    #[arg(long, value_name = "N", default_value_t = 200_000)]
    documents: usize,
    /// Length of the part `soak`
    #[arg(long, value_name = "N", default_value_t = 30)]
    soak_minutes: u64,
    /// The core that the servers run on
    #[arg(long, value_name = "CORE", default_value_t = 0)]
    server_core: usize,
    /// The core that the load generator runs on
    #[arg(long, value_name = "CORE", default_value_t = 1)]
    load_core: usize,
    /// Print JSON instead of tables
    #[arg(long)]
    json: bool,
    /// Also write the tables of each part between the lines `<!-- PART -->` and `<!-- /PART -->` of this file
    #[arg(long, value_name = "FILE")]
    into: Option<PathBuf>,
}

impl CompareOptions {
    /// How many requests a test sends. Pipelines are quicker and get more, so that their tests last as long.
    pub(crate) fn requests_in_pipelines_of(&self, pipeline: u32) -> u64 {
        self.requests * u64::from((pipeline / 2).max(1))
    }
}

fn main() -> ExitCode {
    let outcome = match CommandLine::parse().action {
        Action::Compare(options) => compare::compare(&options),
        Action::Train { server } => train::train(&server),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("squall-bench: {failure}");
            ExitCode::FAILURE
        }
    }
}
