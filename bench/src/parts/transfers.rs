//! The elapsed time in which data reaches a replica, another node or the disk, and comes back from the disk.
//!
//! A server that sleeps between the steps of such work takes no more CPU time for it, so only the clock shows that. The
//! CPU time of each side includes the children of a server that forks. The receiver runs on the load's core.

use std::path::Path;
use std::time::{Duration, Instant};

use squall_resp::Value;
use squall_testkit::free_port;

use super::Comparison;
use super::pauses::{await_reply, await_true, begin_slot_migration, follow, form_cluster};
use crate::Failure;
use crate::client::Client;
use crate::dataset::{DataType, SMALL_ENTRIES, fill_json_texts, fill_large, fill_small, fill_strings};
use crate::figures::{Row, Table};
use crate::launch::{Server, ServerProgram, StartOptions};
use crate::process::{self, ThreadTimes};

/// How long a single request is repeated.
const REPETITION_TIME: Duration = Duration::from_millis(500);
/// The keys that MIGRATE may move in that time.
const MIGRATED_KEYS: usize = 20_000;

/// The contents of a dataset, with the number of its keys or of the entries of each key.
#[derive(Clone, Copy)]
enum Content {
    Strings(usize),
    JsonTexts(usize),
    SmallCollections(usize),
    LargeCollections(usize),
}

/// The elapsed time of an operation, and the CPU time of its sender and its receiver, in ms. A side that does not
/// exist has NaN.
type Cost = [f64; 3];
const TITLES: [&str; 3] =
    ["Elapsed time, ms", "CPU time of the sender or the only server, ms", "CPU time of the receiver, ms"];

const REQUESTS: [&str; 2] = ["SET, then WAIT 1", "MIGRATE of one key"];
const OPERATIONS: [&str; 5] =
    ["full sync", "saving a snapshot", "slot migration", "loading a snapshot", "loading a log"];

pub fn measure(comparison: &Comparison<'_>) -> Result<Vec<Table>, Failure> {
    let mut tables = TITLES.map(|title| Table {
        title: title.to_owned(),
        labels: vec!["operation", "data", "peer"],
        rows: Vec::new(),
    });
    let names: Vec<&str> = comparison.servers.iter().map(|program| program.name.as_str()).collect();
    let mut add = |operations: &[&str], data: &str, rounds: Vec<Vec<Vec<Cost>>>| {
        for (step, operation) in operations.iter().enumerate() {
            for (figure, table) in tables.iter_mut().enumerate() {
                let of_server =
                    |rounds: &Vec<Vec<Cost>>| rounds.iter().map(|costs| costs[step][figure]).collect();
                let row = Row::beside_fastest(
                    &[operation, data],
                    &names,
                    &rounds.iter().map(of_server).collect::<Vec<_>>(),
                );
                table.rows.extend((!row.values[0].is_nan()).then_some(row));
            }
        }
        eprintln!("{data}: done");
    };
    let side = |at: usize| Side { comparison, program: &comparison.servers[at] };
    add(&REQUESTS, "a string of 32 bytes", comparison.take_turns(|at| side(at).play_requests())?);
    for content in Content::all(comparison.options.keys) {
        add(&OPERATIONS, &content.name(), comparison.take_turns(|at| side(at).play_dataset(content))?);
    }
    Ok(tables.into())
}

/// One server program, which is both the sender and the receiver.
struct Side<'a> {
    comparison: &'a Comparison<'a>,
    program: &'a ServerProgram,
}

impl Side<'_> {
    fn start(&self, core: usize, directory: Option<&Path>, arguments: &[&str]) -> Result<Server, Failure> {
        // A log that is rewritten would be loaded as a snapshot.
        let common = ["--repl-diskless-sync-delay", "0", "--auto-aof-rewrite-percentage", "0"];
        let options =
            StartOptions { core, second_core: None, directory, arguments: &[&common, arguments].concat() };
        Server::start_with(self.program, &options, &self.comparison.interrupt)
    }

    fn start_sender(&self, directory: Option<&Path>, arguments: &[&str]) -> Result<Server, Failure> {
        self.start(self.comparison.options.server_core, directory, arguments)
    }

    fn start_receiver(&self, arguments: &[&str]) -> Result<Server, Failure> {
        self.start(self.comparison.options.load_core, None, arguments)
    }

    /// The costs of [`REQUESTS`], from one client that waits for each reply.
    fn play_requests(&self) -> Result<Vec<Cost>, Failure> {
        let (sender, receiver) = (self.start_sender(None, &[])?, self.start_receiver(&[])?);
        let mut client = Client::connect(sender.port())?;
        follow(self.comparison, &receiver, &sender)?;
        let mut write = |_| {
            client.call(&["SET", "key", "value:00000000000000000000000000"])?;
            expect(client.call(&["WAIT", "1", "0"])?, &Value::Integer(1))
        };
        // The first write may wait until the replica counts as online.
        write(0)?;
        let wait = self.repeated(&sender, &receiver, usize::MAX, write)?;

        let (sender, receiver) = (self.start_sender(None, &[])?, self.start_receiver(&[])?);
        fill_strings(&sender, MIGRATED_KEYS, &self.comparison.interrupt)?;
        let (mut client, port) = (Client::connect(sender.port())?, receiver.port().to_string());
        let migrate = self.repeated(&sender, &receiver, MIGRATED_KEYS, |n| {
            let reply =
                client.call(&["MIGRATE", "127.0.0.1", &port, &format!("key:{n:012}"), "0", "5000"])?;
            expect(reply, &Value::Simple("OK".into()))
        })?;
        Ok(vec![wait, migrate])
    }

    /// The mean cost of a request, which gets the number of its repetition.
    fn repeated(
        &self,
        sender: &Server,
        receiver: &Server,
        times_max: usize,
        mut request: impl FnMut(usize) -> Result<(), Failure>,
    ) -> Result<Cost, Failure> {
        let mut times = 0;
        let cost = self.timed(&[sender, receiver], || {
            let began = Instant::now();
            while times < times_max && began.elapsed() < REPETITION_TIME {
                request(times)?;
                times += 1;
            }
            Ok(())
        })?;
        Ok(cost.map(|total| total / times as f64))
    }

    /// The costs of [`OPERATIONS`]. The sender is the only node with slots of a cluster of two.
    fn play_dataset(&self, content: Content) -> Result<Vec<Cost>, Failure> {
        let (comparison, directory) = (self.comparison, tempfile::tempdir()?);
        let buses = [(); 2].map(|()| free_port());
        let bus_texts = buses.map(|bus| bus.to_string());
        let in_cluster = |node: usize| ["--cluster-enabled", "yes", "--cluster-port", &bus_texts[node]];
        let (source, target) =
            (self.start_sender(None, &in_cluster(0))?, self.start_receiver(&in_cluster(1))?);
        form_cluster(comparison, &source, &target, buses[1])?;
        content.fill(&source, comparison)?;
        let mut has_begun = false;
        let migration = self.timed(&[&source, &target], || {
            has_begun = begin_slot_migration(&source, &target)?;
            // The target gets the keys before it gets their slots, and redirects until then.
            if has_begun { await_reply(comparison, &target, &["EXISTS", "missing"], 0) } else { Ok(()) }
        })?;
        let migration = if has_begun { migration } else { [f64::NAN; 3] };
        drop((source, target));

        let logger = self.start_sender(Some(directory.path()), &["--appendonly", "yes"])?;
        content.fill(&logger, comparison)?;
        logger.shut_down()?;
        let (logger, log) = self.load(directory.path(), &["--appendonly", "yes"], content)?;
        let save = self.timed(&[&logger], || Client::connect(logger.port())?.call(&["SAVE"]).map(drop))?;
        drop(logger);
        // Squall would start from the log, which has all that the snapshot has.
        std::fs::remove_dir_all(directory.path().join("appendonlydir"))?;
        let (primary, snapshot) = self.load(directory.path(), &[], content)?;
        let replica = self.start_receiver(&[])?;
        let sync = self.timed(&[&primary, &replica], || follow(comparison, &replica, &primary))?;
        content.check(&replica)?;
        Ok(vec![sync, save, migration, snapshot, log])
    }

    /// Starts a server on the files of `directory`. The cost is that from the start of its process to its first reply.
    fn load(
        &self,
        directory: &Path,
        arguments: &[&str],
        content: Content,
    ) -> Result<(Server, Cost), Failure> {
        let began = Instant::now();
        let server = self.start_sender(Some(directory), arguments)?;
        let cost =
            [milliseconds(began.elapsed()), milliseconds(process::cpu_time(server.pid())?.total), f64::NAN];
        content.check(&server)?;
        Ok((server, cost))
    }

    fn timed(
        &self,
        servers: &[&Server],
        operation: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<Cost, Failure> {
        let account = |server: &Server| {
            Ok::<_, Failure>((ThreadTimes::at_rest(server.pid())?, process::cpu_time(server.pid())?.children))
        };
        let before: Vec<_> = servers.iter().map(|server| account(server)).collect::<Result<_, _>>()?;
        let began = Instant::now();
        operation()?;
        let mut cost = [milliseconds(began.elapsed()), f64::NAN, f64::NAN];
        for (side, server) in servers.iter().enumerate() {
            // A server gets the CPU time of a forked child only after it has waited for the child.
            await_true(self.comparison, || Ok(process::children(server.pid()).is_empty()))?;
            let (threads, children) = account(server)?;
            cost[1 + side] = milliseconds(threads.since(&before[side].0) + children - before[side].1);
        }
        Ok(cost)
    }
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn expect(reply: Value, expected: &Value) -> Result<(), Failure> {
    if reply == *expected {
        Ok(())
    } else {
        Err(format!("a server has answered {reply:?}, and not {expected:?}").into())
    }
}

impl Content {
    /// Datasets that take about as long as this many small strings.
    fn all(strings: usize) -> [Content; 4] {
        [
            Content::Strings(strings),
            Content::JsonTexts(strings / 50),
            Content::SmallCollections(strings / 25),
            Content::LargeCollections(strings / 5),
        ]
    }

    fn keys(self) -> usize {
        match self {
            Content::Strings(keys) | Content::JsonTexts(keys) => keys,
            Content::SmallCollections(keys) => keys * DataType::COLLECTIONS.len(),
            Content::LargeCollections(_) => DataType::COLLECTIONS.len(),
        }
    }

    fn name(self) -> String {
        let keys = self.keys();
        match self {
            Content::Strings(_) => format!("{keys} strings"),
            Content::JsonTexts(_) => format!("{keys} JSON texts of 4 kB"),
            Content::SmallCollections(_) => format!("{keys} collections of {SMALL_ENTRIES}"),
            Content::LargeCollections(entries) => format!("{keys} collections of {entries}"),
        }
    }

    fn fill(self, server: &Server, comparison: &Comparison<'_>) -> Result<(), Failure> {
        let (interrupt, mut kinds) = (&comparison.interrupt, DataType::COLLECTIONS.into_iter());
        match self {
            Content::Strings(keys) => fill_strings(server, keys, interrupt),
            Content::JsonTexts(keys) => fill_json_texts(server, keys, interrupt),
            Content::SmallCollections(keys) => {
                kinds.try_for_each(|kind| fill_small(server, kind, keys * SMALL_ENTRIES, interrupt))
            }
            Content::LargeCollections(entries) => {
                kinds.try_for_each(|kind| fill_large(server, kind, entries, interrupt))
            }
        }
    }

    fn check(self, server: &Server) -> Result<(), Failure> {
        expect(Client::connect(server.port())?.call(&["DBSIZE"])?, &Value::Integer(self.keys() as i64))
    }
}
