//! The parts of the comparison, one per file.

mod backup;
mod command_table;
mod commands;
mod groups;
mod index_restart;
mod io_threads;
mod maxmemory;
mod memcached;
mod memory;
mod open_loop;
mod pauses;
mod programs;
pub mod proxy;
mod search;
mod site_expiry;
pub mod site_pauses;
pub mod sites;
mod snapshot;
mod soak;
mod tails;
mod threads;
mod transfers;
mod vectors;

use std::time::Duration;

use clap::ValueEnum;

use crate::client::Client;
use crate::figures::{Goal, Row, Table};
use crate::interrupt::Interrupt;
use crate::launch::{Server, ServerProgram, StartOptions};
use crate::{CompareOptions, Failure, process};
use io_threads::Transport;

/// The parameters of every part.
pub struct Comparison<'a> {
    /// Squall is the first.
    pub servers: Vec<ServerProgram>,
    pub options: &'a CompareOptions,
    pub interrupt: Interrupt,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Part {
    /// CPU time, throughput and latency of single commands
    Commands,
    /// CPU time of every command on small and large data, beside the fastest peer that has it
    CommandTable,
    /// The latency of the unluckiest clients
    Tails,
    /// Memory of connections, keys, and collections of each type
    Memory,
    /// Resident memory in a full cache and after deletions. The peer needs active defragmentation, as builds with jemalloc have
    Maxmemory,
    /// The highest resident memory in a long run at maxmemory, with all types, snapshots and a replica
    Soak,
    /// Elapsed and CPU time of WAIT, MIGRATE, a full sync, a slot migration, saving and loading, beside the fastest peer
    Transfers,
    /// The longest pause while one large value is set, synchronised, migrated or loaded
    Pauses,
    /// Latency and memory while a snapshot is written under load
    Snapshot,
    /// Latency and memory while files are backed up under load, and the time to restore them
    Backup,
    /// CPU time of the thread that executes commands, with and without I/O threads
    IoThreads,
    /// The same over TCP and TLS. The peer has to be built with TLS
    IoThreadsTls,
    /// CPU time, accuracy and memory of vector sets. The peer needs them too, as Redis 8 has
    Vectors,
    /// CPU time, rate and memory of writes to a group, its reads, and a group at rest. A peer has two replicas, syncs and WAIT
    Groups,
    /// Latency against the rate of a client that does not wait, and a mass load of --requests keys, also in a group
    OpenLoop,
    /// CPU time through proxy-port, beside Twemproxy (`nutcracker`), which has to be installed, with the first peer
    Proxy,
    /// Two and eight threads on two cores, beside one thread, and the peers with I/O threads
    Threads,
    /// Writes to a site, beside writes to a primary with a replica
    Sites,
    /// The longest pauses and the peak memory of two sites that merge and reconcile. --requests is the number of keys
    SitePauses,
    /// Merging concurrent writes of one key after a partition
    Merges,
    /// Keys that expire together at two sites, beside a primary with a replica. --requests is their number
    SiteExpiry,
    /// Queries of a large index, its memory, and the latency of other clients. The peer needs the modules for them, as Redis Stack has
    Search,
    /// Building an index, and restoring it after a restart and at a replica. The peer needs the same modules
    IndexRestart,
    /// CPU time and memory at memcached-port, beside `memcached`, which has to be installed
    Memcached,
    /// The simulator's speed, with and without real programs. It needs `squall` beside this program, redis-py and ioredis
    Programs,
}

impl Part {
    /// The name on the command line, and in the marks of a file with figures.
    pub fn name(self) -> String {
        self.to_possible_value().expect("no part is hidden").get_name().to_owned()
    }

    /// Whether it is measured without being named.
    pub fn is_default(self) -> bool {
        !matches!(
            self,
            Part::Maxmemory
                | Part::Soak
                | Part::IoThreadsTls
                | Part::Vectors
                | Part::Search
                | Part::IndexRestart
                | Part::Memcached
                | Part::Proxy
                | Part::Programs
        )
    }

    /// The number of connections of its load.
    pub fn clients(self, options: &CompareOptions) -> u32 {
        match self {
            Part::IoThreads | Part::IoThreadsTls => io_threads::CLIENTS,
            Part::Vectors | Part::CommandTable | Part::Transfers | Part::Search | Part::Programs => 1,
            Part::Merges | Part::SiteExpiry | Part::SitePauses | Part::OpenLoop => 1,
            Part::Maxmemory | Part::Soak | Part::Pauses | Part::IndexRestart => 1,
            _ => options.clients,
        }
    }

    pub fn rounds(self, options: &CompareOptions) -> usize {
        if matches!(self, Part::Maxmemory | Part::Soak | Part::SitePauses) { 1 } else { options.rounds }
    }

    /// The programs that take part.
    pub fn servers<'a>(self, comparison: &'a Comparison<'_>) -> &'a [ServerProgram] {
        match self {
            Part::Sites
            | Part::SitePauses
            | Part::Merges
            | Part::SiteExpiry
            | Part::Programs
            | Part::Soak
            | Part::Memcached => &comparison.servers[..1],
            _ => &comparison.servers,
        }
    }

    /// A program that takes part and is no Redis server.
    pub fn other_program(self) -> Result<Option<ServerProgram>, Failure> {
        match self {
            Part::Memcached => memcached::program().map(Some),
            Part::Proxy => proxy::program().map(Some),
            _ => Ok(None),
        }
    }

    /// The titles of the columns with figures.
    pub fn columns(self, comparison: &Comparison<'_>) -> Vec<String> {
        match self {
            Part::CommandTable | Part::Transfers => {
                ["squall", "the fastest peer"].map(str::to_owned).to_vec()
            }
            Part::Merges => sites::MERGE_COLUMNS.map(str::to_owned).to_vec(),
            Part::SiteExpiry => site_expiry::COLUMNS.map(str::to_owned).to_vec(),
            Part::SitePauses => site_pauses::COLUMNS.map(str::to_owned).to_vec(),
            Part::Sites => sites::COLUMNS.map(str::to_owned).to_vec(),
            Part::Threads => threads::columns(comparison),
            Part::Proxy => proxy::COLUMNS.map(str::to_owned).to_vec(),
            Part::Memcached => memcached::COLUMNS.map(str::to_owned).to_vec(),
            Part::Soak => soak::COLUMNS.map(str::to_owned).to_vec(),
            Part::Programs => programs::COLUMNS.map(str::to_owned).to_vec(),
            _ => self.servers(comparison).iter().map(|one| one.name.clone()).collect(),
        }
    }

    /// The tables that `--into` writes.
    pub fn summary(self, tables: &[Table]) -> &[Table] {
        if self == Part::CommandTable { &tables[1..] } else { tables }
    }

    pub fn measure(self, comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
        match self {
            Part::Commands => commands::measure(comparison),
            Part::Memory => memory::measure(comparison),
            Part::Threads => threads::measure(comparison),
            Part::Proxy => proxy::measure(comparison),
            Part::Memcached => memcached::measure(comparison),
            Part::Maxmemory => maxmemory::measure(comparison),
            Part::Soak => soak::measure(comparison),
            Part::Transfers => transfers::measure(comparison),
            Part::Pauses => pauses::measure(comparison),
            Part::Snapshot => snapshot::measure(comparison),
            Part::Backup => backup::measure(comparison),
            Part::IoThreads => io_threads::measure(comparison, &[Transport::Tcp]),
            Part::IoThreadsTls => io_threads::measure(comparison, &[Transport::Tcp, Transport::Tls]),
            Part::Vectors => vectors::measure(comparison),
            Part::Groups => groups::measure(comparison),
            Part::OpenLoop => open_loop::measure(comparison),
            Part::CommandTable => command_table::measure(comparison),
            Part::Search => search::measure(comparison),
            Part::IndexRestart => index_restart::measure(comparison),
            Part::Tails => tails::measure(comparison),
            Part::Programs => programs::measure(comparison),
            Part::Sites => sites::measure(comparison),
            Part::SitePauses => site_pauses::measure(comparison),
            Part::SiteExpiry => site_expiry::measure(comparison),
            Part::Merges => sites::measure_merges(comparison),
        }
    }
}

fn cpu_time_of(server: &Server, work: impl FnOnce() -> Result<(), Failure>) -> Result<Duration, Failure> {
    let before = process::cpu_time(server.pid())?.total;
    work()?;
    Ok(process::cpu_time(server.pid())?.total.saturating_sub(before))
}

/// The order of the sides in a round. The first one changes, so that none has an advantage.
fn order_of_round(round: usize, sides: usize) -> impl Iterator<Item = usize> {
    (0..sides).map(move |turn| (turn + round) % sides)
}

/// The results of all rounds, by side.
fn take_turns<T>(
    rounds: usize,
    sides: usize,
    mut play: impl FnMut(usize) -> Result<T, Failure>,
) -> Result<Vec<Vec<T>>, Failure> {
    let mut results: Vec<Vec<T>> = (0..sides).map(|_| Vec::new()).collect();
    for side in (0..rounds).flat_map(|round| order_of_round(round, sides)) {
        results[side].push(play(side)?);
    }
    Ok(results)
}

impl Comparison<'_> {
    /// The results of all rounds, by server.
    fn take_turns<T>(&self, play: impl FnMut(usize) -> Result<T, Failure>) -> Result<Vec<Vec<T>>, Failure> {
        take_turns(self.options.rounds, self.servers.len(), play)
    }

    /// For a server with threads, which shares the load's core as well.
    fn start_on_both_cores(&self, program: &ServerProgram, arguments: &[&str]) -> Result<Server, Failure> {
        Server::start_with(program, &self.both_cores(arguments), &self.interrupt)
    }

    /// For one of several servers that work together, on both cores.
    pub fn start_squall_at(&self, port: u16, arguments: &[&str]) -> Result<Server, Failure> {
        Server::start_at(port, &self.servers[0], &self.both_cores(arguments), &self.interrupt)
    }

    fn both_cores<'a>(&self, arguments: &'a [&'a str]) -> StartOptions<'a> {
        let (core, second_core) = (self.options.server_core, Some(self.options.load_core));
        StartOptions { core, second_core, directory: None, arguments }
    }

    /// All servers side by side, with a client for each.
    fn start_all(&self) -> Result<(Vec<Server>, Vec<Client>), Failure> {
        let start = |program| Server::start(program, self.options.server_core, &self.interrupt);
        let servers: Vec<Server> = self.servers.iter().map(start).collect::<Result<_, _>>()?;
        let clients =
            servers.iter().map(|server| Client::connect(server.port())).collect::<Result<_, _>>()?;
        Ok((servers, clients))
    }

    /// The servers take turns with the same requests, which are `operations` together. The row has the microseconds of CPU
    /// time for one of them.
    fn row_of_cpu_time(
        &self,
        name: &str,
        (servers, clients): &mut (Vec<Server>, Vec<Client>),
        requests: &[Vec<String>],
        operations: usize,
    ) -> Result<Row, Failure> {
        let rounds = self.take_turns(|at| {
            let time =
                cpu_time_of(&servers[at], || clients[at].exchange(requests, &self.interrupt).map(drop))?;
            Ok(time.as_secs_f64() * 1e6 / operations as f64)
        })?;
        eprintln!("{name}: done");
        Ok(Row::new(&[name], &rounds))
    }

    fn server_order(&self, round: usize) -> impl Iterator<Item = usize> {
        order_of_round(round, self.servers.len())
    }

    /// The figures of every round and server in one table. `play` measures a server once, and `what` tells the
    /// progress.
    fn table_of<const COUNT: usize>(
        &self,
        title: String,
        what: &str,
        figures: [(&str, Option<Goal>); COUNT],
        play: impl Fn(&ServerProgram) -> Result<[f64; COUNT], Failure>,
    ) -> Result<Vec<Table>, Failure> {
        let mut values = figures.map(|_| self.empty_rounds());
        for round in 0..self.options.rounds {
            for turn in self.server_order(round) {
                let program = &self.servers[turn];
                for (rounds, value) in values.iter_mut().zip(play(program)?) {
                    rounds[turn].push(value);
                }
                let (round, rounds) = (round + 1, self.options.rounds);
                eprintln!("round {round} of {rounds}: {what} of {} done", program.name);
            }
        }
        let rows = figures.iter().zip(&values);
        let rows = rows.map(|((name, goal), rounds)| Row::new(&[name], rounds).with_goal(*goal)).collect();
        Ok(vec![Table { title, labels: vec!["figure"], rows }])
    }

    /// Empty lists for the figures of all rounds, by server.
    fn empty_rounds(&self) -> Vec<Vec<f64>> {
        vec![Vec::new(); self.servers.len()]
    }
}
