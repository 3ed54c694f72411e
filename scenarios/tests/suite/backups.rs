//! A server takes writes, rewrites its log, changes its clock and loses power, and is backed up in between. Every
//! second that the backups offer is then restored on another machine, whose dataset must be the one that the server
//! had.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use squall_backup::{Catalog, Folder, Pace, Source, back_up, restore};
use squall_clock::Nanos;
use squall_driver::{Config, ProcessInfo, ServerOptions, start};
use squall_net::{Address, Host};
use squall_resp::Value;
use squall_sim::{Client, MachineId, MachineStatus, Process, Program, SimHost, World, WorldOptions, run};

const CONFIG: &str = "bind *\nprotected-mode no\nsave \"\"\nenable-debug-command yes\nappendonly yes\n\
                      appendfsync always\naof-timestamp-enabled yes\naof-history-max-size 1mb\n";
const STEPS: u64 = 60;

/// The server's machine, once it has started.
type Shared = Rc<RefCell<Option<SimHost>>>;

/// The digest of the dataset at the end of each second with a write.
type States = BTreeMap<u64, Value>;

#[test]
fn every_offered_second_is_restored_as_it_was() {
    let mut restored = 0;
    for seed in 1..=4 {
        let played = run(seed, WorldOptions::default(), move |world| async move {
            let server = world.add_machine("server");
            world.add_machine("copy");
            let host = Shared::default();
            start_server(&world, server, &host);
            let result = Rc::new(RefCell::new(0));
            let operator = world.add_machine("operator");
            world.start(operator, operate(seed, host, Rc::clone(&result)));
            while world.status(operator) == MachineStatus::Running {
                world.sleep(Nanos::from_secs(1)).await;
            }
            result.take()
        });
        restored += played.unwrap_or_else(|failure| panic!("seed {seed}: {}", failure.message)).outcome;
    }
    assert!(restored > 100, "{restored} seconds were restored");
}

/// Writes and backs up, then restores. Counts the restored seconds.
fn operate(seed: u64, shared: Shared, result: Rc<RefCell<u64>>) -> Program {
    Rc::new(move |host: SimHost| {
        let (shared, result) = (Rc::clone(&shared), Rc::clone(&result));
        Box::pin(async move {
            let mut client = client_of(&host, "server");
            await_server(&host, &mut client).await;
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            let mut states = States::new();
            for step in 0..STEPS {
                let server = shared.borrow().clone().expect("it has started");
                disturb(&server, &mut client, &mut random, &shared).await;
                write_once(&shared, &mut client, &mut random, step, &mut states).await;
                if random.next_u32() % 5 == 0 || step + 1 == STEPS {
                    back_up_once(&shared).await;
                }
            }
            let newest = client.call(&[b"DEBUG", b"DIGEST"]).await.expect("a digest");
            assert_eq!(restored_state(&host, &shared, None).await, newest, "the newest state");
            *result.borrow_mut() = restore_all(&host, &shared, &states).await;
        }) as Process
    })
}

/// Perhaps a rewrite, a step of the clock, or a loss of power.
async fn disturb(server: &SimHost, client: &mut Client, random: &mut ChaCha8Rng, shared: &Shared) {
    let (world, machine) = (server.world().clone(), server.machine());
    match random.next_u32() % 12 {
        0 | 1 => drop(client.call(&[b"BGREWRITEAOF"]).await.expect("a reply")),
        2 => world.jump_clock(machine, 7_000_000),
        3 => {
            world.lose_power(machine);
            start_server(&world, machine, shared);
            client.disconnect();
            await_server(server, client).await;
        }
        _ => {}
    }
}

/// One transaction, which begins and ends in the same second.
async fn write_once(
    shared: &Shared,
    client: &mut Client,
    random: &mut ChaCha8Rng,
    step: u64,
    states: &mut States,
) {
    let server = shared.borrow().clone().expect("it has started");
    server.sleep_until(server.now().mono + Nanos::from_millis(u64::from(random.next_u32() % 1_500))).await;
    while server.now().unix_us % 1_000_000 > 500_000 {
        server.sleep_until(server.now().mono + Nanos::from_millis(100)).await;
    }
    let second = server.now().unix_seconds();
    let (key, value) = (format!("key:{}", random.next_u32() % 8), step.to_string());
    let write: [&[&[u8]]; 4] = [
        &[b"MULTI"],
        &[b"RPUSH", b"all", value.as_bytes()],
        &[b"SET", key.as_bytes(), value.as_bytes()],
        &[b"EXEC"],
    ];
    client.pipeline(&write).await.expect("replies");
    let digest = client.call(&[b"DEBUG", b"DIGEST"]).await.expect("a digest");
    assert_eq!(server.now().unix_seconds(), second, "it took less than half a second");
    states.insert(second, digest);
}

async fn back_up_once(shared: &Shared) {
    let server = shared.borrow().clone().expect("it has started");
    let config = Config::from_text("server", CONFIG.as_bytes()).expect("a configuration");
    let source = Source { directory: ".".to_owned(), ..Source::of(&config, Some(true)) };
    let made = back_up(&server, &source, &target(&server), &mut Pace::new(&server, None, &|_| ())).await;
    let made = made.expect("a backup");
    assert_eq!(made.gap, None);
}

async fn restore_all(host: &SimHost, shared: &Shared, states: &States) -> u64 {
    let server = shared.borrow().clone().expect("it has started");
    let listed = Catalog::read(&target(&server)).await.unwrap().list(&target(&server)).await.unwrap();
    let mut spans: Vec<_> =
        listed.iter().flat_map(|listed| listed.content.as_ref().unwrap().spans.clone()).collect();
    spans.sort_unstable();
    let (first, last) = (spans[0].0, spans.iter().map(|span| span.1).max().expect("there are spans"));
    assert!(states.range(last + 2..).count() == 0, "only the newest second is not offered");
    let empty = Value::Simple("0".repeat(40));
    let mut restored = 0;
    for second in first..=last {
        // With the log that the server keeps, no second is missing between two backups.
        let expected = states.range(..=second).next_back().map_or(&empty, |(_, digest)| digest);
        assert_eq!(restored_state(host, shared, Some(second)).await, *expected, "at {second}");
        restored += 1;
    }
    restored
}

/// Restores a second on the machine `copy`, starts a server there, and returns the digest of its dataset.
async fn restored_state(host: &SimHost, shared: &Shared, second: Option<u64>) -> Value {
    let world = host.world();
    let copy = world.machine_by_name("copy").expect("it was added");
    world.crash(copy);
    world.replace_disk(copy);
    let shared = Rc::clone(shared);
    let program: Program = Rc::new(move |host: SimHost| {
        let server = shared.borrow().clone().expect("it has started");
        Box::pin(async move {
            let mut pace = Pace::new(&host, None, &|_| ());
            restore(&host, &target(&server), ".", second, &mut pace).await.expect("a restored dataset");
            serve(host.clone()).await;
        }) as Process
    });
    world.start(copy, program);
    let mut client = client_of(host, "copy");
    await_server(host, &mut client).await;
    client.call(&[b"DEBUG", b"DIGEST"]).await.expect("a digest")
}

fn start_server(world: &World, machine: MachineId, shared: &Shared) {
    let shared = Rc::clone(shared);
    let program: Program = Rc::new(move |host: SimHost| {
        *shared.borrow_mut() = Some(host.clone());
        Box::pin(serve(host)) as Process
    });
    world.start(machine, program);
}

async fn serve(host: SimHost) {
    let config = Config::from_text("server", CONFIG.as_bytes()).expect("a configuration");
    let options = ServerOptions { config, environment: ProcessInfo::default(), log: Box::new(|_| ()) };
    start(host, options).exited().await;
}

/// The backups lie on the server's own disk.
fn target(server: &SimHost) -> Folder<<SimHost as Host>::Disk> {
    Folder::new(server.disk().clone(), "backups")
}

async fn await_server(host: &SimHost, client: &mut Client) {
    while !matches!(client.call(&[b"PING"]).await, Ok(Value::Simple(_))) {
        host.sleep_until(host.now().mono + Nanos::from_millis(20)).await;
    }
}

fn client_of(host: &SimHost, server: &str) -> Client {
    Client::new(host, vec![Address { host: server.to_owned(), port: 6379 }], Nanos::from_secs(1))
}
