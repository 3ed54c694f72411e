//! How to test any client and server in a simulated world, with `squall-sim` alone: a small lock service, its
//! client, a failover, and the checker that finds two holders of one lock.
//!
//! ```text
//! cargo run --example lock_service
//! cargo test --example lock_service
//! ```
//!
//! The service has a common design: a primary grants leases and copies them to its backup from time to time. If a
//! partition cuts off the primary and clients turn to the backup, the backup does not know the latest leases and
//! grants them again. The service needs nothing but `Host` (connections, time and tasks), so it would also run on
//! a real machine, with the host of `squall_net`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_sim::checkers::{LockHold, LockOverlap, lock_overlaps};
use squall_sim::experiment::{Experiment, Trial};
use squall_sim::net::{Address, Endpoint, Host, Listener};
use squall_sim::{Fault, FaultPlan, FaultStep, Mono, Nanos, Process, SimHost, Span};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};

const PORT: u16 = 7000;
const LEASE: Nanos = Nanos::from_secs(3);
const TIMEOUT: Nanos = Nanos::from_millis(200);
/// The interval at which the primary copies its leases to the backup.
const BACKUP_EVERY: Nanos = Nanos::from_millis(500);

// --- The service under test ---

/// The leases: for each lock, its holder and the end of the lease.
type Leases = Rc<RefCell<BTreeMap<String, (String, Mono)>>>;

/// Answers `take LOCK HOLDER` with `yes` or `no`, and stores what a primary sends with `backup`. If `backup` is
/// given, this server sends its leases there.
async fn serve<H: Host>(host: H, backup: Option<String>) {
    let leases = Leases::default();
    if let Some(backup) = backup {
        host.spawn(tell_backup(host.clone(), leases.clone(), backup));
    }
    let everywhere = Endpoint::Tcp(Address { host: "*".to_owned(), port: PORT });
    let mut listener = host.listen(&everywhere, 128).await.expect("the port is free");
    while let Ok(stream) = listener.accept().await {
        host.spawn(converse(host.clone(), stream, leases.clone()));
    }
}

async fn converse<H: Host>(host: H, stream: impl AsyncRead + AsyncWrite, leases: Leases) {
    let (reader, mut writer) = tokio::io::split(stream);
    let mut lines = BufReader::new(Box::pin(reader)).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let now = host.now().mono;
        let words: Vec<&str> = line.split(' ').collect();
        let answer = match words[..] {
            ["take", lock, holder] => {
                let mut leases = leases.borrow_mut();
                let free = leases.get(lock).is_none_or(|(_, until)| *until <= now);
                if free {
                    leases.insert(lock.to_owned(), (holder.to_owned(), now + LEASE));
                }
                if free { "yes\n" } else { "no\n" }
            }
            ["backup", lock, holder, rest] => {
                let rest = Nanos(rest.parse().unwrap_or(0));
                leases.borrow_mut().insert(lock.to_owned(), (holder.to_owned(), now + rest));
                continue;
            }
            _ => "what?\n",
        };
        if Box::pin(&mut writer).write_all(answer.as_bytes()).await.is_err() {
            return;
        }
    }
}

async fn tell_backup<H: Host>(host: H, leases: Leases, backup: String) {
    let backup = Address { host: backup, port: PORT };
    let mut connection = None;
    loop {
        host.sleep_until(host.now().mono + BACKUP_EVERY).await;
        if connection.is_none() {
            connection = host.connect(&backup, None).await.ok();
        }
        let now = host.now().mono;
        let lease = |(lock, (holder, until)): (&String, &(String, Mono))| {
            format!("backup {lock} {holder} {}\n", until.since(now).0)
        };
        let text: String = leases.borrow().iter().map(lease).collect();
        if let Some(stream) = &mut connection
            && stream.write_all(text.as_bytes()).await.is_err()
        {
            connection = None;
        }
    }
}

/// Takes the lock at the first server that answers, holds it until the lease ends, and starts again.
async fn work<H: Host>(host: H, name: String, servers: [&'static str; 2], holds: Rc<RefCell<Vec<LockHold>>>) {
    let mut turn = 0;
    loop {
        let server = Address { host: servers[turn % servers.len()].to_owned(), port: PORT };
        let asked = host.now().mono;
        match within_time(&host, ask(&host, &server, &name)).await {
            Some(true) => {
                // The lease starts when it was requested, at the latest. This part of the client is correct.
                let (from, until) = (host.now().mono, asked + LEASE);
                holds.borrow_mut().push(LockHold {
                    lock: "the-lock".to_owned(),
                    from,
                    until,
                    holder: name.clone(),
                });
                host.sleep_until(until).await;
            }
            Some(false) => host.sleep_until(asked + Nanos::from_millis(50)).await,
            None => turn += 1,
        }
    }
}

async fn ask<H: Host>(host: &H, server: &Address, name: &str) -> Option<bool> {
    let mut stream = host.connect(server, None).await.ok()?;
    stream.write_all(format!("take the-lock {name}\n").as_bytes()).await.ok()?;
    let mut answer = String::new();
    BufReader::new(&mut stream).read_line(&mut answer).await.ok()?;
    Some(answer == "yes\n")
}

async fn within_time<H: Host, T>(host: &H, future: impl Future<Output = Option<T>>) -> Option<T> {
    let (mut future, mut timeout) = (Box::pin(future), Box::pin(host.sleep_until(host.now().mono + TIMEOUT)));
    std::future::poll_fn(|context| match future.as_mut().poll(context) {
        std::task::Poll::Ready(answer) => std::task::Poll::Ready(answer),
        std::task::Poll::Pending => timeout.as_mut().poll(context).map(|()| None),
    })
    .await
}

// --- The experiment ---

/// A primary, a backup and three clients for twenty seconds. No lock may have two holders.
async fn no_lock_has_two_holders(trial: Trial) -> Result<(), String> {
    let (world, holds) = (&trial.world, Rc::new(RefCell::new(Vec::new())));
    for (name, backup) in [("primary", Some("backup")), ("backup", None)] {
        let machine = world.add_machine(name);
        let program = move |host: SimHost| Box::pin(serve(host, backup.map(str::to_owned))) as Process;
        world.start(machine, Rc::new(program));
    }
    for name in ["x", "y", "z"] {
        let (machine, holds) = (world.add_machine(name), Rc::clone(&holds));
        let program = move |host: SimHost| {
            Box::pin(work(host, name.to_owned(), ["primary", "backup"], Rc::clone(&holds))) as Process
        };
        world.start(machine, Rc::new(program));
    }
    trial.begin_faults();
    world.sleep(Nanos::from_secs(20)).await;
    let holds = holds.borrow();
    assert!(holds.len() >= 4, "the service works");
    match lock_overlaps(&holds).first() {
        None => Ok(()),
        Some(LockOverlap { one, other, length }) => Err(format!(
            "{} and {} hold {} at once, from {:.3} s on, for {:.3} s",
            one.holder,
            other.holder,
            one.lock,
            other.from.0 as f64 / 1e9,
            length.0 as f64 / 1e9
        )),
    }
}

/// A partition separates two clients from the primary, so they turn to the backup. They stay there after the
/// partition has healed, because this service has no means to notice that two servers grant leases. The pauses
/// matter less.
fn failover() -> FaultPlan {
    let names = |names: [&str; 2]| names.map(str::to_owned).to_vec();
    let partition = Fault::Partition { left: names(["primary", "x"]), right: vec!["*".to_owned()] };
    let pause = |node: &str| Fault::Pause { node: node.to_owned() };
    let step = |at, lasting, fault| FaultStep {
        at: Span::from_secs(at),
        lasting: Some(Span::from_millis(lasting)),
        fault,
    };
    let steps = vec![step(2, 100, pause("y")), step(5, 8_000, partition), step(15, 100, pause("backup"))];
    FaultPlan { steps }
}

fn main() {
    let experiment = Experiment::new("lock-service").seeds(1..=20);
    for (what, faults) in [("without a fault", FaultPlan::default()), ("with a failover", failover())] {
        match experiment.clone().faults(faults).run(no_lock_has_two_holders) {
            Ok(passed) => println!("{what}: {} seeds passed", passed.seeds),
            Err(found) => println!("{what}: {found}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_faults_no_lock_has_two_holders() {
        Experiment::new("quiet-lock-service").seeds(1..=10).check(super::no_lock_has_two_holders);
    }

    #[test]
    fn a_failover_gives_the_lock_away_twice_and_the_seed_replays_it() {
        let experiment = Experiment::new("lock-service").seeds(1..=1).faults(failover());
        let found =
            experiment.clone().run(no_lock_has_two_holders).expect_err("the plan does what it is for");
        assert!(found.problem.contains("hold the-lock at once"), "{found}");
        let partition = |step: &FaultStep| matches!(step.fault, Fault::Partition { .. });
        assert!(found.plan.steps.iter().any(partition) && found.plan.steps.len() < 3, "{found}");
        let page = found.folder.as_ref().expect("it can be written").join("page.html");
        #[allow(clippy::disallowed_methods, reason = "the page is on a real disk")]
        let page = std::fs::read(page).expect("it is there");
        assert!(String::from_utf8_lossy(&page).contains("hold the-lock at once"));
        let again = experiment.run(no_lock_has_two_holders).expect_err("it is the same seed");
        assert_eq!(again.to_string(), found.to_string());
    }
}
