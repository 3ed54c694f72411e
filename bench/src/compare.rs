//! Runs the selected parts of the comparison, and writes their figures.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::interrupt::Interrupt;
use crate::launch::ServerProgram;
use crate::parts::Comparison;
use crate::process::pin_thread;
use crate::{CompareOptions, Failure, report};

pub fn compare(options: &CompareOptions) -> Result<(), Failure> {
    let mut programs = vec![ServerProgram::squall(options.server.as_deref())?];
    for peer in &options.peers {
        let name = peer.file_name().unwrap_or(peer.as_os_str()).to_string_lossy().into_owned();
        programs.push(ServerProgram::new(name, peer)?);
    }
    if options.rounds == 0 || options.requests == 0 {
        return Err("--rounds and --requests must be at least 1".into());
    }
    if options.vectors < options.rounds {
        return Err("--vectors must be at least --rounds, since each round adds some".into());
    }
    // The load must not share a core with a server, since waiting for the core would count as latency.
    pin_thread(options.load_core, "--load-core")?;
    // Some parts have thousands of connections.
    let files_max = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: files_max, maximum: files_max })?;
    let comparison = Comparison { servers: programs, options, interrupt: Interrupt::watch()? };
    let mut measured = BTreeMap::new();
    for part in &options.parts {
        let other = part.other_program()?;
        let tables = part.measure(&comparison)?;
        let text = |with_goals| {
            header(
                part.servers(&comparison).iter().chain(&other),
                part.rounds(options),
                part.clients(options),
            ) + &report::markdown(&tables, &part.columns(&comparison), with_goals)
        };
        if !options.json {
            println!("{}", text(true));
        }
        if let Some(file) = &options.into {
            replace_section(file, &part.name(), &text(false))?;
        }
        measured.insert(part.name(), tables);
    }
    if options.json {
        println!("{}", serde_json::to_string_pretty(&measured)?);
    }
    Ok(())
}

fn header<'a>(servers: impl Iterator<Item = &'a ServerProgram>, rounds: usize, clients: u32) -> String {
    let servers: String = servers.map(|one| format!("- {}: {}\n", one.name, one.version)).collect();
    if rounds == 1 {
        return format!("{servers}\nOne round, {clients} clients.\n");
    }
    format!("{servers}\n{rounds} rounds, {clients} clients. A ratio is the median of the rounds' ratios.\n")
}

/// Replaces the text between the two marks of a part.
fn replace_section(file: &Path, part: &str, text: &str) -> Result<(), Failure> {
    let (begin, end) = (format!("<!-- {part} -->\n"), format!("<!-- /{part} -->"));
    let old = fs::read_to_string(file)?;
    let parts = old.split_once(&begin).and_then(|(head, rest)| Some((head, rest.split_once(&end)?.1)));
    let (head, tail) =
        parts.ok_or_else(|| format!("{} has no lines {begin:?} and {end:?}", file.display()))?;
    fs::write(file, format!("{head}{begin}{text}{end}{tail}"))?;
    Ok(())
}
