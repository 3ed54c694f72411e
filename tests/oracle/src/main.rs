//! `squall-oracle`: compares Squall with another server by generated commands. The command line only.
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "the comparison says how long it took")]

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;
use squall_oracle::comparison::Comparison;
use squall_oracle::family::{FAMILIES, Family};
use squall_oracle::sequence::Sequence;
use squall_oracle::server::{REFERENCE, ServerLocation};
use squall_oracle::{recording, show, shrink};

/// Compares Squall with another Redis-compatible server by generated commands
///
/// Each seed of each family generates a sequence: commands that create keys, then commands from the command table
/// with valid, nearly valid or invalid arguments, from two clients with RESP2 or RESP3, in transactions and scripts.
/// Replies, blocked clients, events, replicated commands and datasets are compared. A difference is reduced to a
/// short sequence, and printed as lines for redis-cli with both replies.
///
/// Both servers are started on sockets of their own, and stopped at the end. A server given as HOST:PORT is used
/// as it is: ITS DATASET, FUNCTIONS AND SETTINGS ARE OVERWRITTEN.
///
/// Examples:
///   squall-oracle                                          all families, a few seeds
///   squall-oracle --seeds 1..5000 --families hashes,streams
///   squall-oracle --seeds 4711 --families scripts          repeat one sequence
///   squall-oracle --reference ./valkey-server              another server; only commands that it knows are sent
///   squall-oracle --reference ./redis-server --missing     commands that this server has, and Squall lacks
///   squall-oracle --squall 127.0.0.1:6379                  a running Squall, for example in a debugger
///   squall-oracle --reference ./redis-stack --families json --seeds 1..30 --record tests/oracle/recordings
///
/// The exit status is 0 without differences, 1 with differences, and 2 if a server does not start.
#[derive(Parser)]
#[command(name = "squall-oracle", version, verbatim_doc_comment)]
struct CommandLine {
    /// The server to compare with: a program on the PATH, a path, or HOST:PORT [default: redis-server-8.10 if it
    /// is installed, or else redis-server]
    #[arg(long, value_name = "SERVER")]
    reference: Option<ServerLocation>,
    /// Squall: a path or HOST:PORT; proxy:replica or proxy:cluster for the proxy-port of several servers
    /// [default: a server within this process]
    #[arg(long, value_name = "SERVER")]
    squall: Option<ServerLocation>,
    /// Seeds of the sequences: one number, or FIRST..LAST, both included
    #[arg(long, value_name = "SEEDS", default_value = "1..100", value_parser = seeds)]
    seeds: RangeInclusive<u64>,
    /// Families to test; see --list [default: all]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    families: Vec<String>,
    /// Stop after this many differences of a family
    #[arg(long, value_name = "N", default_value_t = 3)]
    differences: usize,
    /// A parameter for both servers, as in redis.conf: --with 'maxmemory-policy allkeys-lfu'
    #[arg(long = "with", value_name = "PARAMETER VALUE")]
    parameters: Vec<String>,
    /// List the families, then exit
    #[arg(long)]
    list: bool,
    /// List the commands and arguments that the reference has and Squall lacks, then exit
    #[arg(long)]
    missing: bool,
    /// Write the reference's replies to FOLDER/FAMILY.txt instead of comparing them
    #[arg(long, value_name = "FOLDER", requires_all = ["reference", "families"])]
    record: Option<PathBuf>,
    /// Print each sequence before it runs
    #[arg(long)]
    verbose: bool,
}

fn seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    let number =
        |text: &str| text.trim_start_matches('=').parse::<u64>().map_err(|_| format!("'{text}' is no seed"));
    let (first, last) = (number(first)?, number(last)?);
    if first > last {
        return Err(format!("no seed lies between {first} and {last}"));
    }
    Ok(first..=last)
}

fn main() -> ExitCode {
    let options = CommandLine::parse();
    if options.list {
        for family in FAMILIES {
            println!("{:14} {}", family.name, family.about);
        }
        return ExitCode::SUCCESS;
    }
    match run(&options) {
        Ok(0) => ExitCode::SUCCESS,
        Ok(_) => ExitCode::from(1),
        Err(error) => {
            eprintln!("squall-oracle: {error}");
            ExitCode::from(2)
        }
    }
}

fn run(options: &CommandLine) -> io::Result<usize> {
    if let (Some(folder), Some(reference)) = (&options.record, &options.reference) {
        for family in chosen(&options.families)? {
            let text = recording::record(reference, family, options.seeds.clone())?;
            std::fs::write(folder.join(format!("{}.txt", family.name)), text)?;
        }
        return Ok(0);
    }
    let parameters: Vec<String> = options
        .parameters
        .iter()
        .flat_map(|parameter| {
            let (name, value) = parameter.split_once(' ').unwrap_or((parameter, ""));
            [format!("--{name}"), value.to_owned()]
        })
        .collect();
    let squall = options.squall.clone().unwrap_or(ServerLocation::InProcess);
    let mut comparison = Comparison::start(
        options.reference.clone().unwrap_or_else(installed_reference),
        squall,
        [parameters.clone(), parameters],
    )?;
    if options.missing {
        let missing = comparison.missing()?;
        missing.iter().for_each(|line| println!("{line}"));
        return Ok(missing.len());
    }
    let families = chosen(&options.families)?;
    println!("Squall beside {}", comparison.reference.name);
    let mut total = 0;
    for family in families {
        total += compare(&mut comparison, family, options)?;
    }
    Ok(total)
}

fn installed_reference() -> ServerLocation {
    let is_installed = std::process::Command::new(REFERENCE).arg("--version").output().is_ok();
    ServerLocation::Program(if is_installed { REFERENCE } else { "redis-server" }.into())
}

fn chosen(names: &[String]) -> io::Result<Vec<&'static Family>> {
    if names.is_empty() {
        return Ok(FAMILIES.iter().collect());
    }
    let find = |name: &String| {
        Family::by_name(name)
            .ok_or_else(|| io::Error::other(format!("there is no family '{name}'; see --list")))
    };
    names.iter().map(find).collect()
}

fn compare(comparison: &mut Comparison, family: &Family, options: &CommandLine) -> io::Result<usize> {
    let start = Instant::now();
    let (mut played, mut steps, mut found) = (0, 0, 0);
    let mut seen = BTreeSet::new();
    for seed in options.seeds.clone() {
        let sequence = Sequence::draw(family, seed, &comparison.reference);
        if options.verbose {
            println!("{} {seed}", family.name);
            sequence
                .steps
                .iter()
                .for_each(|step| println!("  {}> {}", step.client, show::format_request(&step.words)));
        }
        (played, steps) = (played + 1, steps + sequence.steps.len());
        if let Some(difference) = comparison.play(&sequence)? {
            let before = difference.signature();
            if !seen.insert(before.clone()) {
                continue;
            }
            // The reduced sequence may show a known difference, which is reported only once.
            let (sequence, difference) = shrink::shrink(comparison, sequence, difference)?;
            if difference.signature() != before && !seen.insert(difference.signature()) {
                continue;
            }
            let story = show::describe(&comparison.reference.name, &sequence, &difference);
            println!("\n{}, seed {seed}:\n{story}\n", family.name);
            found += 1;
            if found == options.differences {
                break;
            }
        }
    }
    let took_s = start.elapsed().as_secs_f64();
    println!("{:14} {played} sequences, {steps} requests, {found} differences, {took_s:.1} s", family.name);
    Ok(found)
}
