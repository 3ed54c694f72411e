//! Runs the selected parts of the comparison, and writes their figures.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;

use clap::ValueEnum;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::interrupt::Interrupt;
use crate::launch::ServerProgram;
use crate::parts::{Comparison, Part};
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
    if options.keys < 50 {
        return Err("--keys must be at least 50, since a dataset of texts has a fiftieth of them".into());
    }
    if options.vectors < options.rounds {
        return Err("--vectors must be at least --rounds, since each round adds some".into());
    }
    if options.rates.iter().any(|rate| *rate == 0 || !rate.is_multiple_of(1_000)) {
        return Err(
            "--rates must be positive multiples of 1000, since the load sends once a millisecond".into()
        );
    }
    let page = options.into.as_deref().map(read_page).transpose()?;
    let parts = selected_parts(&options.parts, page.as_deref())?;
    // The load must not share a core with a server, since waiting for the core would count as latency.
    pin_thread(options.load_core, "--load-core")?;
    // Some parts have thousands of connections.
    let files_max = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: files_max, maximum: files_max })?;
    let comparison = Comparison { servers: programs, options, interrupt: Interrupt::watch()? };
    let mut measured = BTreeMap::new();
    for part in parts {
        let other = part.other_program()?;
        let tables = part.measure(&comparison)?;
        let text = |tables, with_goals| {
            header(
                part.servers(&comparison).iter().chain(&other),
                part.rounds(options),
                part.clients(options),
            ) + &report::markdown(tables, &part.columns(&comparison), with_goals)
        };
        if !options.json {
            println!("{}", text(&tables, true));
        }
        if let Some(file) = &options.into {
            replace_section(file, part, &text(part.summary(&tables), false))?;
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
    let clients = if clients == 1 { "one client".to_owned() } else { format!("{clients} clients") };
    if rounds == 1 {
        return format!("{servers}\nOne round, {clients}.\n");
    }
    format!("{servers}\n{rounds} rounds, {clients}. A ratio is the median of the rounds' ratios.\n")
}

/// The parts to measure. `page` is the text of the file of `--into`. A part without a place there is refused now, and
/// not after an hour of measurements.
fn selected_parts(named: &[Part], page: Option<&str>) -> Result<Vec<Part>, Failure> {
    let check = |part: &Part| page.map_or(Ok(()), |page| section(page, *part).map(drop));
    if !named.is_empty() {
        named.iter().try_for_each(check)?;
        return Ok(named.to_vec());
    }
    let mut parts = Vec::new();
    for part in Part::value_variants().iter().filter(|part| part.is_default()) {
        match check(part) {
            Ok(()) => parts.push(*part),
            Err(reason) => eprintln!("{} is left out: {reason}", part.name()),
        }
    }
    if parts.is_empty() {
        return Err("the file of --into has a place for none of the default parts".into());
    }
    Ok(parts)
}

fn read_page(file: &Path) -> Result<String, Failure> {
    fs::read_to_string(file).map_err(|error| format!("cannot read {}: {error}", file.display()).into())
}

/// Where the text between the two marks of a part is.
fn section(page: &str, part: Part) -> Result<Range<usize>, Failure> {
    let name = part.name();
    let opening = format!("<!-- {name} -->\n");
    let closing = format!("<!-- /{name} -->");
    let missing = || format!("the file of --into has no lines `{}` and `{closing}`", opening.trim_end());
    let start = page.find(&opening).ok_or_else(missing)? + opening.len();
    let len = page[start..].find(&closing).ok_or_else(missing)?;
    Ok(start..start + len)
}

fn replace_section(file: &Path, part: Part, text: &str) -> Result<(), Failure> {
    let mut page = read_page(file)?;
    page.replace_range(section(&page, part)?, text);
    Ok(fs::write(file, page)?)
}

#[cfg(test)]
mod tests {
    use super::{Part, selected_parts};

    #[test]
    fn only_parts_with_a_place_in_the_file_are_measured() {
        let page = Some("<!-- groups -->\nold\n<!-- /groups -->\n<!-- soak -->\n<!-- /soak -->\n");
        assert_eq!(selected_parts(&[], page).unwrap(), [Part::Groups]);
        assert_eq!(selected_parts(&[Part::Soak], page).unwrap(), [Part::Soak]);
        assert!(selected_parts(&[Part::Groups, Part::Tails], page).is_err());
        assert!(selected_parts(&[], None).unwrap().contains(&Part::Tails));
    }
}
