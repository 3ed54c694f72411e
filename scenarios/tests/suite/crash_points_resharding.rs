//! The files of a server with `shards`, on a simulated disk: a merge that is interrupted at each of its disk operations,
//! full and read-only disks, members of a cluster, and a backup that is restored to a second.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use squall_backup::{Folder, Pace, Repository, RestorePoint, RestoreRequest, Source, back_up, restore};
use squall_clock::Nanos;
use squall_driver::{Config, Launcher, ProcessInfo, ServerOptions, start_shards};
use squall_net::{Address, Disk, DiskFile, Host, OpenMode};
use squall_resp::Value;
use squall_sim::{
    Client, DiskFault, MachineId, MachineStatus, SimHost, Size, TornTail, World, WorldOptions, run,
};

const EARLIER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../engine/server/tests/interop/earlier-shards");
const LOG: &str = "appendonly yes\nappendfsync always";
const SNAPSHOT: &str = "appendonly no\nsave 3600 1";
/// Each of up to three shards has some.
const KEYS: &str = "a b c d e f";
const STEP: Nanos = Nanos::from_millis(5);

#[derive(Clone)]
struct Server {
    world: World,
    machine: MachineId,
    client: MachineId,
    files: &'static str,
    port: u16,
}

impl Server {
    fn add(world: &World, name: &str, files: &'static str) -> Server {
        let (machine, client) = (world.add_machine(name), world.add_machine(&format!("{name}-client")));
        Server { world: world.clone(), machine, client, files, port: 6379 }
    }

    /// Starts it with so many shards if it belongs to a cluster, and otherwise with so many threads.
    fn start(&self, count: u16, more: &str) {
        let is_member = self.files.contains("cluster-enabled yes") && !more.contains("cluster-enabled no");
        let counted = if is_member { "shards" } else { "threads" };
        let text =
            format!("bind *\nprotected-mode no\nsave \"\"\n{counted} {count}\n{}\n{more}\n", self.files);
        let config = Config::from_text("server", text.as_bytes()).expect("a configuration");
        let launch = |host, config, launcher: Launcher| {
            launcher.start(
                host,
                ServerOptions { config, environment: ProcessInfo::default(), log: Box::new(|_| ()) },
            )
        };
        let serve = move |host, config| async move {
            match start_shards(host, config, 1, &|_| (), launch).await {
                Ok(running) => _ = running.exited().await,
                Err(reason) => eprintln!("{reason}"),
            }
        };
        self.world.start(self.machine, Rc::new(move |host| Box::pin(serve(host, config.clone()))));
    }

    async fn run_on<T: 'static>(
        &self,
        machine: MachineId,
        work: impl AsyncFnOnce(SimHost) -> T + 'static,
    ) -> T {
        let result = Rc::new(RefCell::new(None));
        let once = RefCell::new(Some((work, result.clone())));
        self.world.start(
            machine,
            Rc::new(move |host| {
                let (work, result) = once.take().expect("it starts once");
                Box::pin(async move { _ = result.replace(Some(work(host).await)) })
            }),
        );
        self.ended(machine).await;
        result.take().expect("it has ended")
    }

    async fn ended(&self, machine: MachineId) {
        while self.world.status(machine) == MachineStatus::Running {
            self.world.sleep(STEP).await;
        }
    }

    /// Tries until it succeeds. None if the server ends, or its disk hangs.
    async fn ask(&self, line: &str) -> Option<Value> {
        for _ in 0..2_000 {
            if self.world.disk_is_hanging(self.machine)
                || self.world.status(self.machine) != MachineStatus::Running
            {
                return None;
            }
            let (line, address) =
                (line.to_owned(), Address::new(self.world.machine_name(self.machine), self.port));
            let call = async move |host| {
                let words: Vec<_> = line.split(' ').map(str::as_bytes).collect();
                Client::new(&host, vec![address], Nanos::from_millis(200)).call(&words).await
            };
            match self.run_on(self.client, call).await {
                Ok(Value::Error(_)) | Err(_) => {}
                Ok(reply) => return Some(reply),
            }
        }
        panic!("no answer to {line}");
    }

    async fn write(&self, value: &str) {
        for key in KEYS.split(' ') {
            self.ask(&format!("SET {key} {value}")).await.expect("it runs");
        }
    }

    async fn has(&self, value: &'static str) -> bool {
        let expected = KEYS.split(' ').map(|_| Value::Bulk(value.into())).collect();
        self.ask(&format!("MGET {KEYS}")).await == Some(Value::Array(expected))
    }

    /// Gives the machine the directory of three shards that release 0.2.0 has written.
    async fn fill(&self) {
        let folder = Path::new(EARLIER).join(if self.files == LOG { "log" } else { "snapshot" });
        self.put_files(files_in(&folder)).await;
    }

    async fn put_files(&self, files: Vec<(String, Vec<u8>)>) {
        let put = async move |host: SimHost| {
            let disk = host.disk();
            for (path, content) in files {
                let folders = Vec::from_iter(path.match_indices('/').map(|(end, _)| &path[..end]));
                for folder in &folders {
                    disk.create_dir(folder).await.unwrap();
                }
                let file = disk.open(&path, OpenMode::Truncate).await.unwrap();
                file.append(content.into()).await.unwrap();
                file.sync().await.unwrap();
                for folder in folders.into_iter().chain(["."]) {
                    disk.sync_dir(folder).await.unwrap();
                }
            }
        };
        self.run_on(self.machine, put).await;
    }

    fn is_merged(&self) -> bool {
        ["shards.conf", "shards.journal"]
            .iter()
            .all(|name| self.world.read_file(self.machine, name).is_none())
    }

    /// Starts the server on a disk that has no room for new files.
    async fn start_on_full_disk(&self) {
        self.world
            .set_disk_fault(self.machine, DiskFault { capacity: Some(Size(0)), ..DiskFault::default() });
        self.start(3, "");
        assert!(self.has("old").await && !self.is_merged());
    }

    /// Waits until the server has merged the files. False if its disk hangs before.
    async fn merges(&self) -> bool {
        for _ in 0..200 {
            if !self.has("old").await {
                return false;
            }
            if self.is_merged() {
                return true;
            }
            if self.files == SNAPSHOT {
                self.ask("SAVE").await;
            }
            self.world.sleep(Nanos::from_millis(500)).await;
        }
        panic!("the files are never merged");
    }

    async fn assert_no_leftovers(&self) {
        let look = async |host: SimHost| {
            let mut paths = host.disk().list(".").await.expect("a directory");
            while let Some(path) = paths.pop() {
                // The first journal may have been begun.
                assert!(!path.ends_with(".next.tmp") || path.starts_with("shards.journal"), "{path}");
                assert_ne!(path, "shards.journal");
                paths.extend(
                    host.disk().list(&path).await.into_iter().flatten().map(|name| format!("{path}/{name}")),
                );
            }
        };
        self.run_on(self.machine, look).await;
    }
}

/// The paths and contents of all files below a folder, sorted.
#[allow(clippy::disallowed_methods, reason = "they are test data")]
fn files_in(folder: &Path) -> Vec<(String, Vec<u8>)> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap().flatten() {
        let name = entry.file_name().into_string().unwrap();
        if entry.path().is_dir() {
            files.extend(
                files_in(&entry.path()).into_iter().map(|(path, bytes)| (format!("{name}/{path}"), bytes)),
            );
        } else {
            files.push((name, std::fs::read(entry.path()).unwrap()));
        }
    }
    files.sort();
    files
}

fn play<T: Send + 'static>(
    seed: u64,
    story: &str,
    files: &'static str,
    body: impl AsyncFnOnce(Server) -> T + Send + 'static,
) -> T {
    let played = run(seed, WorldOptions::default(), move |world| async move {
        body(Server::add(&world, "server", files)).await
    });
    played.unwrap_or_else(|failure| panic!("{story}: {}", failure.message)).outcome
}

/// `begin` leaves a server that is about to merge its files. It is killed or loses power after each operation, and goes
/// on with one, two or three threads.
fn sweep(files: &'static str, begin: impl AsyncFn(&Server) + Copy + Send + 'static) {
    for operation in 0.. {
        for (tail, turn) in [None, Some(TornTail::Lost), Some(TornTail::Garbage)].into_iter().zip(operation..)
        {
            let is_over =
                play(operation, &format!("{tail:?} at operation {operation}"), files, async move |server| {
                    let (world, machine, threads) = (&server.world, server.machine, 1 + (turn % 3) as u16);
                    server.fill().await;
                    begin(&server).await;
                    world.set_disk_fault(
                        machine,
                        DiskFault { torn_tail: tail.unwrap_or(TornTail::Lost), ..DiskFault::default() },
                    );
                    world.hang_disk_from(machine, world.disk_operations(machine) + operation, true);
                    if server.merges().await {
                        return true;
                    }
                    assert!(world.disk_is_hanging(machine));
                    if tail.is_some() {
                        world.lose_power(machine)
                    } else {
                        world.crash(machine)
                    }
                    server.start(threads, "");
                    assert!(server.has("old").await);
                    server.write("new").await;
                    server.ask("SHUTDOWN").await;
                    server.start(threads, "");
                    world.lose_power(machine);
                    server.start(threads, "");
                    assert!(server.has("new").await);
                    world.crash(machine);
                    server.assert_no_leftovers().await;
                    false
                });
            if is_over {
                println!("{operation} operations");
                return assert!(operation > 40, "no resharding is that short");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn snapshots_are_merged_or_stay() {
    sweep(SNAPSHOT, async |server: &Server| server.start(3, ""));
}

#[test]
#[ignore = "slow"]
fn append_only_files_are_merged_or_stay() {
    sweep(LOG, async |server: &Server| server.start(3, ""));
}

#[test]
#[ignore = "slow"]
fn after_a_full_disk_the_next_snapshot_replaces_the_shards_or_they_stay() {
    sweep(SNAPSHOT, async |server: &Server| server.start_on_full_disk().await);
}

#[test]
#[ignore = "slow"]
fn after_a_full_disk_the_first_log_replaces_the_shards_or_they_stay() {
    sweep(LOG, async |server: &Server| server.start_on_full_disk().await);
}

#[test]
fn no_write_is_acknowledged_before_there_is_room_for_the_merged_log() {
    play(1, "full", LOG, async |server| {
        let (world, machine) = (&server.world, server.machine);
        server.fill().await;
        server.start_on_full_disk().await;
        let write = "EVAL return(redis.pcall('SET','late',1).ok) 0";
        let mut capacity = 12_000;
        while server.ask(write).await != Some(Value::Bulk("OK".into())) {
            capacity += 250;
            assert!(capacity < 30_000, "the files are never merged");
            world.set_disk_fault(
                machine,
                DiskFault { capacity: Some(Size(capacity)), ..DiskFault::default() },
            );
            world.sleep(Nanos::from_secs(6)).await;
        }
        assert!(capacity > 13_000 && server.is_merged());
        world.lose_power(machine);
        server.start(3, "");
        assert!(server.has("old").await);
        assert_eq!(server.ask("EXISTS late").await, Some(Value::Integer(1)));
    });
}

#[test]
fn a_server_that_saves_nothing_starts_on_a_read_only_disk() {
    play(1, "read-only", "", async |server| {
        server.fill().await;
        server.world.set_disk_fault(server.machine, DiskFault { read_only: true, ..DiskFault::default() });
        for threads in [3, 2, 1] {
            server.start(threads, "");
            assert!(server.has("old").await);
            server.write("new").await;
            server.world.crash(server.machine);
        }
    });
}

#[test]
fn all_shards_are_restored_to_one_second() {
    play(1, "restore", "appendonly yes\naof-timestamp-enabled yes", async |server| {
        let (world, machine) = (&server.world, server.machine);
        // Three servers write the logs, each with the keys of one shard.
        let shards = ["first", "second", "third"].map(|name| Server::add(world, name, server.files));
        for (shard, keys) in shards.iter().zip(["b f", "c", "a d e"]) {
            shard.start(1, "");
            for key in keys.split(' ') {
                shard.ask(&format!("SET {key} old")).await;
            }
        }
        world.sleep(Nanos::from_secs(20)).await;
        // One shard gets no later write.
        shards[0].ask("SET b new").await;
        shards[2].ask("SET a new").await;
        let mut files =
            vec![("shards.conf".to_owned(), b"version 1 shards 3 cluster no whole-databases".to_vec())];
        for (index, shard) in shards.iter().enumerate() {
            world.crash(shard.machine);
            for name in ["manifest", "1.base.rdb", "1.incr.aof"] {
                let path = format!("appendonlydir/appendonly.aof.{name}");
                files.push((format!("shard-{index}/{path}"), world.read_file(shard.machine, &path).unwrap()));
            }
        }
        server.put_files(files).await;
        let copy = async |host: SimHost| {
            let target = Folder::new(host.disk().clone(), "target");
            let repository = Repository::new(&host, &target, None);
            let pace = Pace::new(&host, None, &|_| ());
            let source = Source::of(&Config { dir: ".".into(), ..Config::default() }, None);
            let now = host.now().unix_seconds();
            let ago = |seconds| RestoreRequest::to(RestorePoint::Second(now - seconds));
            back_up(&repository, &source, &pace).await.unwrap();
            assert!(restore(&repository, "copy", &ago(1), &pace).await.is_err(), "that shard may lack it");
            let restored = restore(&repository, "copy", &ago(15), &pace).await.unwrap();
            assert_eq!((restored.commands, restored.left_out.commands), (6, 2));
            for folder in restored.layout.folders() {
                let log = format!("{folder}/appendonlydir/appendonly.aof.1.incr.aof");
                host.disk().rename(&format!("copy/{log}"), &log).await.unwrap();
            }
        };
        server.run_on(machine, copy).await;
        server.start(2, "");
        assert!(server.has("old").await);
    });
}

#[test]
fn a_member_of_a_cluster_gains_shards_and_loses_only_drained_ones() {
    const MEMBER: &str = "appendonly yes\ncluster-enabled yes\ncluster-seeds server:6379\ncluster-expect 3\n\
                          cluster-replicas 0\ncluster-port 16379\nproxy-port 7000";
    play(1, "cluster", MEMBER, async |server| {
        let at = |port| Server { port, ..server.clone() };
        let await_plan = async |port, words: &str| {
            for _ in 0..300 {
                if format!("{:?}", at(port).ask("CLUSTER PLAN").await).contains(words) {
                    return;
                }
                server.world.sleep(Nanos::from_millis(500)).await;
            }
            panic!("not {words}: {:?}", at(port).ask("CLUSTER PLAN").await);
        };
        let restart = |shards, more| {
            server.world.crash(server.machine);
            server.start(shards, more);
        };
        server.start(1, "");
        Server::add(&server.world, "other", MEMBER).start(2, "");
        await_plan(6379, "settled: 3 shards").await;
        at(7000).write("old").await;
        let id = server.ask("CLUSTER MYID").await;
        for _ in 0..2 {
            restart(2, "");
            await_plan(6380, "settled: 4 shards").await;
            assert_eq!(at(6380).ask("CLUSTER MYID").await, id);
            for (shards, more) in [(1, ""), (2, "cluster-enabled no\ncluster-seeds \"\"")] {
                restart(shards, more);
                assert_eq!(server.ask("PING").await, None);
            }
            restart(2, "");
            at(6381).ask("CLUSTER DRAIN").await;
            await_plan(6381, "drained:").await;
            server.ask("SHUTDOWN").await;
            restart(1, "");
            await_plan(6379, "settled: 3 shards").await;
            assert!(at(7000).has("old").await);
        }
    });
}
