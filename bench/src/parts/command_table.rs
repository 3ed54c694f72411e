//! The whole command table: the CPU time of every command, on small and large data, beside the fastest peer that has it.
//!
//! The rows are data, in `bench/rows`. Each block of them gets servers of its own, which take turns row by row.

use std::collections::BTreeMap;
use std::time::Duration;

use squall_testkit::free_port;

use super::pauses::follow;
use super::{Comparison, take_turns};
use crate::Failure;
use crate::client::Client;
use crate::figures::{Row, Table};
use crate::launch::{Server, ServerProgram, StartOptions};
use crate::rows::{Block, Case, Catalogue, CommandNames, Player, Refusal, Template};

const WORST_ROWS: usize = 10;
const LABELS: [&str; 4] = ["family", "requests", "size", "peer"];

/// The servers that play a block, each with its place in the comparison. Squall is the first.
type Players = Vec<(usize, Player)>;

/// The first table has all rows, and the others sum them up.
pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (servers, _) = comparison.start_all()?;
    let known: Vec<_> =
        servers.into_iter().map(|server| CommandNames::of_server(server.port())).collect::<Result<_, _>>()?;
    let mut catalogue = Catalogue::covering(&known[0])?;
    select(&mut catalogue.blocks, &comparison.options.tests)?;
    let mut run = Run { comparison, known, rows: Vec::new(), refused: Vec::new() };
    for blocks in catalogue.blocks.chunk_by(|one, next| one.family == next.family) {
        for block in blocks {
            block.sizes.iter().try_for_each(|size| run.play_block(block, *size))?;
        }
        eprintln!("{}: done", blocks[0].family);
    }
    if !run.refused.is_empty() {
        return Err(format!("Squall has refused requests:\n{}", run.refused.join("\n")).into());
    }
    Ok(tables(run.rows, &catalogue))
}

/// Keeps the cases that `--tests` names by their family or by one of their commands.
fn select(blocks: &mut Vec<Block>, tests: &[String]) -> Result<(), Failure> {
    let is_named = |test: &str, family: &str, case: &Case| {
        let test = test.to_lowercase().replace(' ', "|");
        test == family
            || case.commands.iter().any(|name| *name == test || name.split('|').next() == Some(&test))
    };
    for test in tests {
        if !blocks.iter().any(|block| block.cases.iter().any(|case| is_named(test, &block.family, case))) {
            return Err(format!("--tests {test}: no row has such a family or command").into());
        }
    }
    for Block { family, cases, .. } in blocks.iter_mut() {
        cases.retain(|case| tests.is_empty() || tests.iter().any(|test| is_named(test, family, case)));
    }
    blocks.retain(|block| !block.cases.is_empty());
    Ok(())
}

struct Run<'a> {
    comparison: &'a Comparison<'a>,
    /// The commands of each server.
    known: Vec<CommandNames>,
    rows: Vec<Row>,
    /// What Squall has refused. The run goes on, so that it names all such rows at once.
    refused: Vec<String>,
}

impl Run<'_> {
    fn play_block(&mut self, block: &Block, size: usize) -> Result<(), Failure> {
        let mut players = self.start(block, size)?;
        for step in &block.steps {
            let template = Template::new(&step.requests, size)?;
            let mut prepared = Players::new();
            for (at, mut player) in players {
                let outcome = player.prepare(step, &template, &self.comparison.interrupt);
                match self.unless_refused(at, &step.requests, outcome)? {
                    Some(()) => prepared.push((at, player)),
                    None if at == 0 => return Ok(()),
                    None => {}
                }
            }
            players = prepared;
        }
        block.cases.iter().try_for_each(|case| self.play_case(block, size, case, &mut players))
    }

    /// Starts the servers that have the commands of the set-up and of some case.
    fn start(&self, block: &Block, size: usize) -> Result<Players, Failure> {
        let mut players = Players::new();
        for (at, (program, known)) in self.comparison.servers.iter().zip(&self.known).enumerate() {
            if known.has_all(&block.commands) && block.cases.iter().any(|case| known.has_all(&case.commands))
            {
                let arguments = block.options.replace("<port>", &free_port().to_string());
                let arguments: Vec<&str> = arguments.split_whitespace().collect();
                let core = self.comparison.options.server_core;
                let options =
                    StartOptions { core, second_core: None, directory: None, arguments: &arguments };
                let server = Server::start_with(program, &options, &self.comparison.interrupt)?;
                let replicas = (0..block.replicas).map(|_| self.start_replica(program, &server));
                let replicas = replicas.collect::<Result<_, _>>()?;
                players.push((at, Player::new(server, replicas, size)?));
            }
        }
        Ok(players)
    }

    /// Starts a replica on the core of the load, where it does not interrupt its primary.
    fn start_replica(&self, program: &ServerProgram, primary: &Server) -> Result<Server, Failure> {
        Client::connect(primary.port())?.call(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"])?;
        let replica = Server::start(program, self.comparison.options.load_core, &self.comparison.interrupt)?;
        follow(self.comparison, &replica, primary)?;
        Ok(replica)
    }

    fn play_case(
        &mut self,
        block: &Block,
        size: usize,
        case: &Case,
        players: &mut Players,
    ) -> Result<(), Failure> {
        let Comparison { options, interrupt, servers } = self.comparison;
        let (template, size) = (Template::new(&case.requests, size)?, block.size_label(size));
        let what = format!("{} {size}", case.name);
        // The set-up has used the seed 1.
        let seed = 2 + self.rows.len() as u64;
        // All servers get pipelines of the same depth, so that they share the cost of system calls alike.
        let (mut sides, mut passes) = (Vec::new(), usize::MAX);
        for (at, player) in players {
            if !self.known[*at].has_all(&case.commands) {
                continue;
            }
            match self.unless_refused(*at, &what, player.probe(case, &template, seed))? {
                Some(fitting) => {
                    passes = passes.min(fitting);
                    sides.push((*at, player));
                }
                None if *at == 0 => return Ok(()),
                None => {}
            }
        }
        let duration = Duration::from_millis(options.row_milliseconds);
        let rounds = take_turns(options.rounds, sides.len(), |side| {
            interrupt.check()?;
            let (at, player) = &mut sides[side];
            Ok(self
                .unless_refused(*at, &what, player.time(case, &template, passes, duration))?
                .unwrap_or(f64::NAN))
        })?;
        let names: Vec<&str> = sides.iter().map(|(at, _)| servers[*at].name.as_str()).collect();
        self.rows.push(Row::beside_fastest(&[&block.family, &case.name, &size], &names, &rounds));
        Ok(())
    }

    /// A peer may have a command and lack one of its options, so its refusal only takes it out of the row.
    fn unless_refused<T>(
        &mut self,
        at: usize,
        what: &str,
        outcome: Result<T, Failure>,
    ) -> Result<Option<T>, Failure> {
        let name = &self.comparison.servers[at].name;
        match outcome {
            Ok(value) => return Ok(Some(value)),
            Err(error) if !error.is::<Refusal>() => return Err(format!("{name}: {what}: {error}").into()),
            Err(error) if at == 0 => self.refused.push(format!("{what}: {error}")),
            Err(error) => eprintln!("{name} is left out of {what}: {error}"),
        }
        Ok(None)
    }
}

fn tables(rows: Vec<Row>, catalogue: &Catalogue) -> Vec<Table> {
    let (mut compared, alone): (Vec<Row>, Vec<Row>) =
        rows.into_iter().partition(|row| !row.ratios[0].is_nan());
    compared.sort_by(|one, other| other.ratios[0].total_cmp(&one.ratios[0]));
    let mut families: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    compared.iter().for_each(|row| families.entry(&row.labels[0]).or_default().push(row));
    let mut means: Vec<Row> = families.iter().map(|(family, rows)| mean(family, rows)).collect();
    means.sort_by(|one, other| other.ratios[0].total_cmp(&one.ratios[0]));
    means.push(mean("**all**", &compared.iter().collect::<Vec<_>>()));
    let Catalogue { timed_commands, exempt_commands, .. } = catalogue;
    let title = format!(
        "Geometric means of the CPU time of a request, µs. Commands with rows: {timed_commands}, exempt: {exempt_commands}. \
         Rows without a peer, which are in no mean: {}",
        alone.len()
    );
    let worst = compared.iter().take(WORST_ROWS).cloned().collect();
    let table = |title: &str, rows| Table { title: title.to_owned(), labels: LABELS.to_vec(), rows };
    vec![
        table("All rows, worst first: CPU time of a request, µs", [compared, alone].concat()),
        Table { title, labels: vec!["family", "rows", "rows above 1", "worst ratio"], rows: means },
        table("The worst rows: CPU time of a request, µs", worst),
    ]
}

fn mean(family: &str, rows: &[&Row]) -> Row {
    let mean = |figure: fn(&Row) -> f64| {
        (rows.iter().map(|row| figure(row).ln()).sum::<f64>() / rows.len() as f64).exp()
    };
    let ratios = || rows.iter().map(|row| row.ratios[0]);
    let slower = ratios().filter(|ratio| *ratio > 1.0).count();
    let worst = ratios().reduce(f64::max).map_or("-".to_owned(), |worst| format!("{worst:.2}"));
    Row {
        labels: vec![family.to_owned(), rows.len().to_string(), slower.to_string(), worst],
        values: vec![mean(|row| row.values[0]), mean(|row| row.values[1])],
        ratios: vec![mean(|row| row.ratios[0])],
        goal: None,
    }
}
