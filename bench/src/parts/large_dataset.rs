//! Random keys among ten million, with I/O threads. The command thread waits for memory here, unless it reads ahead.

use super::Comparison;
use super::io_threads::{CLIENTS, tables_of};
use crate::Failure;
use crate::dataset::fill_strings;
use crate::figures::{Goal, Table};
use crate::launch::Server;
use crate::load::{self, LARGE_NUMBERS, Load};

const TESTS: [(&str, &[&str]); 2] = [
    ("get", &["GET", "key:__rand_big__"]),
    ("set", &["SET", "key:__rand_big__", "value:00000000000000000000000000"]),
];
const COMMAND_THREAD_RATIO_MAX: f64 = 0.5;

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let (options, interrupt) = (comparison.options, &comparison.interrupt);
    let mut cases = Vec::new();
    let start = |program, huge_pages: bool| {
        let arguments = ["--io-threads", "3", "--disable-thp", if huge_pages { "no" } else { "yes" }];
        let server = comparison.start_on_both_cores(program, &arguments)?;
        fill_strings(&server, LARGE_NUMBERS as usize, interrupt)?;
        eprintln!("{} has {LARGE_NUMBERS} keys", program.name);
        Ok::<Server, Failure>(server)
    };
    let mut servers: Vec<Server> =
        comparison.servers.iter().map(|program| start(program, false)).collect::<Result<_, _>>()?;
    // The other servers fork, and are not meant to run with huge pages.
    for (pages, are_huge) in [("4 kB", false), ("2 MB", true)] {
        if are_huge {
            servers[0] = start(&comparison.servers[0], true)?;
        }
        for (name, command) in TESTS {
            let load = Load { command, pipeline: 1, clients: CLIENTS, requests: options.requests, tls: None };
            let rounds = comparison.take_turns(|at| load::run(&load, &servers[at], interrupt))?;
            let goal = Some(Goal::RatioAtMost(COMMAND_THREAD_RATIO_MAX));
            cases.push((vec![pages.to_owned(), name.to_owned()], rounds, goal));
        }
    }
    Ok(tables_of(&["Squall's pages", "test"], &cases))
}
