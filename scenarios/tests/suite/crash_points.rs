//! A server loses power, or its process is killed, at each disk operation that it ever performs, both before and
//! after the operation takes effect. The data after the restart is compared with what was guaranteed.
//!
//! One client increments two keys in transactions, and adds an element to a vector set. So all three must count the
//! same afterwards, at least as much as guaranteed: never half a transaction, and never a gap.

use std::cell::RefCell;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_driver::{Config, LogLine, ProcessInfo, ServerOptions, start};
use squall_net::{Address, Host};
use squall_resp::Value;
use squall_sim::{
    Client, DiskFault, MachineId, MachineStatus, Process, Program, SimHost, TornTail, World, WorldOptions,
    run,
};

/// A configuration, and what the server does when it is interrupted.
#[derive(Clone, Copy, Debug)]
struct Plot {
    name: &'static str,
    config: &'static str,
    /// Requests, each sent when the counter has reached a value.
    orders: &'static [(u64, &'static [&'static str])],
    promise: Promise,
}

/// Which acknowledged writes must survive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Promise {
    /// All of them.
    Always,
    /// Those older than this; all of them if only the process ended.
    Within(Nanos),
    /// Those acknowledged before the last successful SAVE.
    Saved,
}

/// How the server is interrupted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    Killed,
    PowerLost(TornTail),
}

/// The observations of a run.
#[derive(Clone, Default, Debug)]
struct Found {
    /// The time at which each count was acknowledged, and the count at the last SAVE.
    acknowledged: Vec<Mono>,
    saved: usize,
    asked: usize,
    ended: Mono,
    operations: u64,
    /// The keys after the restart, and the size of the vector set; `None` if missing.
    counts: [Option<u64>; 3],
    log: Vec<String>,
}

const COUNTS: usize = 24;
const PACE: Nanos = Nanos::from_millis(150);

const SAVE: Plot = Plot {
    name: "save",
    config: "appendonly no",
    orders: &[(6, &["SAVE"]), (12, &["BGSAVE"]), (18, &["SAVE"])],
    promise: Promise::Saved,
};
const ALWAYS: Plot = Plot {
    name: "always",
    config: "appendonly yes\nappendfsync always",
    orders: &[(8, &["BGREWRITEAOF"]), (16, &["BGREWRITEAOF"])],
    promise: Promise::Always,
};
const EVERYSEC: Plot = Plot {
    name: "everysec",
    config: "appendonly yes\nappendfsync everysec\naof-use-rdb-preamble no",
    orders: &[(8, &["BGREWRITEAOF"])],
    promise: Promise::Within(Nanos::from_millis(2_100)),
};
const NO: Plot = Plot {
    name: "no",
    config: "appendonly yes\nappendfsync no",
    orders: &[(6, &["BGREWRITEAOF"]), (14, &["SAVE"])],
    promise: Promise::Within(Nanos::from_secs(3_600)),
};
const SWITCHED_ON: Plot = Plot {
    name: "switched on",
    config: "appendonly no\nappendfsync always",
    orders: &[(4, &["SAVE"]), (8, &["CONFIG", "SET", "appendonly", "yes"])],
    promise: Promise::Saved,
};

#[test]
fn a_save_is_whole_or_has_not_happened() {
    sweep(SAVE);
}

#[test]
#[ignore = "slow"]
fn appendfsync_always_keeps_its_guarantee() {
    sweep(ALWAYS);
}

#[test]
#[ignore = "slow"]
fn appendfsync_everysec_keeps_its_guarantee() {
    sweep(EVERYSEC);
}

#[test]
#[ignore = "slow"]
fn without_syncs_a_prefix_is_left() {
    sweep(NO);
}

#[test]
fn an_enabled_log_has_a_base_file_or_does_not_exist() {
    sweep(SWITCHED_ON);
}

/// Runs the plot once without interruption, then once for each disk operation and each kind of interruption.
/// A disk that is read-only for a while fails a sync, and refuses the note of that. The next process can sync again.
#[test]
fn a_failed_sync_without_a_note_leaves_no_hole_before_later_writes() {
    let played = run(7, WorldOptions::default(), |world| async move {
        let found = Rc::new(RefCell::new(Found::default()));
        let (server, client) = (world.add_machine("server"), world.add_machine("client"));
        let wait = |ms| world.sleep_until(world.now() + Nanos::from_millis(ms));
        start_server(&world, server, EVERYSEC.config, &found);
        world.start(client, count_up(EVERYSEC, Rc::clone(&found)));
        wait(500).await;
        world.set_disk_fault(server, DiskFault { read_only: true, ..Default::default() });
        wait(2_000).await;
        world.crash(client);
        world.crash(server);
        world.set_disk_fault(server, DiskFault::default());
        start_server(&world, server, EVERYSEC.config, &found);
        wait(1_000).await;
        let count = found.borrow().acknowledged.len() + 1;
        let write_more: Program = Rc::new(move |host: SimHost| {
            Box::pin(async move { assert!(increment(&mut client_of(&host), count).await) }) as Process
        });
        world.start(client, write_more);
        wait(3_000).await;
        world.lose_power(server);
        start_server(&world, server, EVERYSEC.config, &found);
        world.start(client, look(Rc::clone(&found)));
        wait(1_000).await;
        (count as u64, found.take())
    });
    let (count, found) = played.unwrap_or_else(|failure| panic!("{}", failure.message)).outcome;
    assert!(count > 1);
    assert_eq!(found.counts, [Some(count); 3], "{found:#?}");
}

fn sweep(plot: Plot) {
    let undisturbed = play(plot, None);
    assert_eq!(undisturbed.acknowledged.len(), COUNTS, "{:#?}", undisturbed.log);
    let ends = [
        End::Killed,
        End::PowerLost(TornTail::Lost),
        End::PowerLost(TornTail::Prefix),
        End::PowerLost(TornTail::Garbage),
        End::PowerLost(TornTail::Holes),
    ];
    for operation in 0..undisturbed.operations {
        for (end, carried_out) in ends.into_iter().flat_map(|end| [(end, false), (end, true)]) {
            let found = play(plot, Some((operation, carried_out, end)));
            let story =
                format!("{}: {end:?} at operation {operation}, carried out: {carried_out}", plot.name);
            judge(plot.promise, end, &found).unwrap_or_else(|fault| panic!("{story}: {fault}\n{found:#?}"));
        }
    }
}

fn judge(promise: Promise, end: End, found: &Found) -> Result<(), String> {
    let [one, other, vectors] = found.counts;
    if one != other || one != vectors {
        return Err("half a transaction".to_owned());
    }
    let count = one.unwrap_or(0) as usize;
    let promised = match promise {
        Promise::Saved => found.saved,
        Promise::Always | Promise::Within(_) if end == End::Killed => found.acknowledged.len(),
        Promise::Always => found.acknowledged.len(),
        Promise::Within(window) => {
            found.acknowledged.iter().filter(|&&at| found.ended.since(at) > window).count()
        }
    };
    if count < promised {
        return Err(format!("{promised} were promised, {count} are there"));
    }
    if count > found.asked {
        return Err(format!("{count} are there, {} were asked for", found.asked));
    }
    Ok(())
}

/// Runs the plot. From the given disk operation on the disk hangs, and the machine is interrupted.
fn play(plot: Plot, cut: Option<(u64, bool, End)>) -> Found {
    let played = run(7, WorldOptions::default(), move |world| async move {
        let found = Rc::new(RefCell::new(Found::default()));
        let (server, client) = (world.add_machine("server"), world.add_machine("client"));
        if let Some((operation, carried_out, end)) = cut {
            if let End::PowerLost(torn_tail) = end {
                world.set_disk_fault(server, DiskFault { torn_tail, ..Default::default() });
            }
            start_server(&world, server, plot.config, &found);
            world.hang_disk_from(server, operation, carried_out);
        } else {
            start_server(&world, server, plot.config, &found);
        }
        world.start(client, count_up(plot, Rc::clone(&found)));
        while world.status(client) == MachineStatus::Running && !world.disk_is_hanging(server) {
            world.sleep_until(world.now() + Nanos::from_millis(5)).await;
        }
        found.borrow_mut().ended = world.now();
        found.borrow_mut().operations = world.disk_operations(server);
        match cut {
            Some((_, _, End::PowerLost(_))) => world.lose_power(server),
            _ => world.crash(server),
        }
        world.crash(client);
        start_server(&world, server, plot.config, &found);
        world.start(client, look(Rc::clone(&found)));
        let deadline = world.now() + Nanos::from_secs(20);
        while world.status(client) == MachineStatus::Running && world.now() < deadline {
            world.sleep_until(world.now() + Nanos::from_millis(5)).await;
        }
        assert_eq!(world.status(server), MachineStatus::Running, "{:#?}", found.borrow());
        assert_ne!(world.status(client), MachineStatus::Running, "no answer: {:#?}", found.borrow());
        found.take()
    });
    played.unwrap_or_else(|failure| panic!("{} {cut:?}: {}", plot.name, failure.message)).outcome
}

fn start_server(world: &World, machine: MachineId, config: &'static str, found: &Rc<RefCell<Found>>) {
    let found = Rc::clone(found);
    let program: Program = Rc::new(move |host: SimHost| {
        let found = Rc::clone(&found);
        Box::pin(async move {
            let text = format!("bind *\nprotected-mode no\nsave \"\"\n{config}\n");
            let config = Config::from_text("server", text.as_bytes()).expect("a configuration");
            let log = move |line: LogLine<'_>| found.borrow_mut().log.push(line.message.to_owned());
            let options = ServerOptions { config, environment: ProcessInfo::default(), log: Box::new(log) };
            start(host, options).exited().await;
        }) as Process
    });
    world.start(machine, program);
}

/// Increments the keys and sends the plot's requests, until the server stops answering.
fn count_up(plot: Plot, found: Rc<RefCell<Found>>) -> Program {
    Rc::new(move |host: SimHost| {
        let found = Rc::clone(&found);
        Box::pin(async move {
            let (mut counter, mut operator) = (client_of(&host), client_of(&host));
            await_server(&host, &mut counter).await;
            for count in 1..=COUNTS {
                found.borrow_mut().asked = count;
                if !increment(&mut counter, count).await {
                    return;
                }
                found.borrow_mut().acknowledged.push(host.now().mono);
                for (_, words) in plot.orders.iter().filter(|(at, _)| *at == count as u64) {
                    let request: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
                    let reply = operator.call(&request).await;
                    if words[0] == "SAVE" && matches!(reply, Ok(Value::Simple(_))) {
                        found.borrow_mut().saved = count;
                    }
                }
                host.sleep_until(host.now().mono + PACE).await;
            }
        }) as Process
    })
}

async fn increment(client: &mut Client, count: usize) -> bool {
    let name = count.to_string();
    let element: &[&[u8]] = &[b"VADD", b"vectors", b"VALUES", b"2", b"1", name.as_bytes(), name.as_bytes()];
    let requests: [&[&[u8]]; 5] =
        [&[b"MULTI"], &[b"INCR", b"one"], &[b"INCR", b"other"], element, &[b"EXEC"]];
    match client.pipeline(&requests).await.ok().and_then(|replies| replies.into_iter().next_back()) {
        Some(Value::Array(values)) => {
            assert_eq!(values, [count as i64, count as i64, 1].map(Value::Integer));
            true
        }
        _ => false,
    }
}

/// Reads the keys, and counts the vectors.
fn look(found: Rc<RefCell<Found>>) -> Program {
    Rc::new(move |host: SimHost| {
        let found = Rc::clone(&found);
        Box::pin(async move {
            let mut client = client_of(&host);
            await_server(&host, &mut client).await;
            for (index, request) in ["GET one", "GET other", "VCARD vectors"].iter().enumerate() {
                let words: Vec<&[u8]> = request.split(' ').map(str::as_bytes).collect();
                let value = client.call(&words).await.expect("a reply");
                found.borrow_mut().counts[index] = match value {
                    Value::Integer(count) => (count > 0).then_some(count as u64),
                    Value::Bulk(digits) => std::str::from_utf8(&digits).expect("digits").parse().ok(),
                    _ => None,
                };
            }
        }) as Process
    })
}

async fn await_server(host: &SimHost, client: &mut Client) {
    while !matches!(client.call(&[b"PING"]).await, Ok(Value::Simple(_))) {
        host.sleep_until(host.now().mono + Nanos::from_millis(20)).await;
    }
}

fn client_of(host: &SimHost) -> Client {
    let server = Address { host: "server".to_owned(), port: 6379 };
    Client::new(host, vec![server], Nanos::from_secs(1))
}
