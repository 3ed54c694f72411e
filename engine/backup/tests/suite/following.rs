//! Continuous backups, and uploads to a target that stalls.

use std::cell::Cell;
use std::io;
use std::pin::pin;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::select;
use squall_backup::{
    Folder, FollowEvent, FollowOptions, Keep, Listing, NameFilter, Pace, Progress, Target, back_up,
    follow_until,
};
use squall_clock::Nanos;
use squall_net::Host;
use tokio::sync::Notify;

use crate::log::{Log, command, load};
use crate::machine::{Machine, on_machine};

/// A folder that completes the upload of a large piece only when it is told to, and never removes a piece.
struct Stalling<'a> {
    folder: &'a Folder,
    stalled: Cell<usize>,
    go_on: Notify,
    is_removing: Cell<bool>,
}

impl Stalling<'_> {
    fn on(machine: &Machine) -> Stalling<'_> {
        Stalling {
            folder: machine.target(),
            stalled: Cell::new(0),
            go_on: Notify::new(),
            is_removing: Cell::new(false),
        }
    }
}

const LARGE_BYTES: usize = 10_000;

#[async_trait(?Send)]
impl Target for Stalling<'_> {
    fn name(&self) -> &str {
        "stalling"
    }

    async fn put(&self, name: &str, data: Bytes) -> io::Result<()> {
        if data.len() >= LARGE_BYTES {
            self.stalled.update(|count| count + 1);
            self.go_on.notified().await;
        }
        self.folder.put(name, data).await
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        self.folder.get(name, bytes_max).await
    }

    async fn list(&self, folder: &str, is_wanted: NameFilter) -> io::Result<Listing> {
        self.folder.list(folder, is_wanted).await
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        if name.starts_with("pieces/") {
            self.is_removing.set(true);
            std::future::pending::<()>().await;
        }
        self.folder.remove(name).await
    }
}

/// A command whose argument cannot be compressed much.
fn noise(bytes: usize) -> String {
    let mut state = 1_u64;
    let mut digit = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        char::from(b'0' + ((state >> 33) % 10) as u8)
    };
    command(&(0..bytes).map(|_| digit()).collect::<String>())
}

async fn until(machine: &Machine, what: &str, condition: impl Fn() -> bool) {
    let deadline = machine.now().mono + Nanos::from_secs(60);
    while !condition() {
        assert!(machine.now().mono < deadline, "in vain: {what}");
        machine.sleep_until(machine.now().mono + Nanos::from_millis(10)).await;
    }
}

/// Follows until `server` has ended. That gets the second up to which the log is shipped.
async fn follow_during(
    machine: &Machine,
    target: &Stalling<'_>,
    keep: Option<Keep>,
    server: impl AsyncFnOnce(&Cell<u64>),
) {
    let caught_up = Cell::new(0);
    let report = |event: FollowEvent<'_>| match event {
        FollowEvent::CaughtUp(second) => assert!(caught_up.replace(second) <= second, "the lag has grown"),
        FollowEvent::Shipped { made, .. } => assert_eq!(made.gap, None),
        _ => {}
    };
    let options = FollowOptions { keep, interval: Nanos::from_millis(10) };
    let repository = machine.repository(target);
    follow_until(&repository, &machine.source(), options, &machine.pace(), &report, server(&caught_up))
        .await
        .unwrap();
}

async fn write_and_await_round(machine: &Machine, log: &mut Log<'_>, caught_up: &Cell<u64>) {
    machine.wait(1);
    log.write(1);
    until(machine, "a round", || caught_up.get() == machine.unix_seconds.get()).await;
}

/// The log is rewritten twice during the upload of a base. The follower is stopped during the upload of the next one.
#[test]
fn the_log_is_shipped_while_new_bases_are_on_their_way() {
    on_machine(async |machine| {
        let target = Stalling::on(&machine);
        let mut log = Log::begin(&machine);
        let server = async |caught_up: &Cell<u64>| {
            for _ in 0..2 {
                write_and_await_round(&machine, &mut log, caught_up).await;
            }
            assert_eq!(machine.files("target/backups").len(), 1, "the second round has replaced the first");
            for base in 2..=4 {
                log.write(1);
                log.rewrite();
                machine.append(&format!("data/log/a.{base}.base"), noise(10 * LARGE_BYTES).as_bytes());
                write_and_await_round(&machine, &mut log, caught_up).await;
                machine.remove(&format!("data/log/a.{}.incr", base - 1));
            }
            until(&machine, "the first base", || target.stalled.get() == 1).await;
            target.go_on.notify_one();
            until(&machine, "the last base", || target.stalled.get() == 2).await;
            write_and_await_round(&machine, &mut log, caught_up).await;
            log.write(1);
        };
        follow_during(&machine, &target, None, server).await;
        machine.restore("r", None).await.unwrap();
        assert_eq!(load(&machine, "r"), log.until(u64::MAX));
    });
}

#[test]
fn the_log_is_shipped_while_old_pieces_are_removed() {
    on_machine(async |machine| {
        let target = Stalling::on(&machine);
        let mut log = Log::begin(&machine);
        machine.back_up().await.unwrap();
        log.write(1);
        let server = async |caught_up: &Cell<u64>| {
            until(&machine, "a removal", || target.is_removing.get()).await;
            write_and_await_round(&machine, &mut log, caught_up).await;
            log.write(1);
        };
        follow_during(&machine, &target, Some(Keep::Count(1)), server).await;
        machine.restore("r", None).await.unwrap();
        assert_eq!(load(&machine, "r"), [0, 1, 2]);
    });
}

/// Eight pieces of 4 MiB are under way at once, and a ninth is read. Then the backup waits.
#[test]
fn uploads_run_side_by_side_and_hold_a_bounded_part_of_the_log() {
    on_machine(async |machine| {
        let target = Stalling::on(&machine);
        let log = Log::begin(&machine);
        machine.append(&log.current(), noise(1 << 20).repeat(60).as_bytes());
        let read_bytes = Cell::new(0);
        let report = |progress: Progress| read_bytes.set(progress.done_bytes);
        let pace = Pace::new(&machine, None, &report);
        let repository = machine.repository(&target);
        let source = machine.source();
        let stalled = until(&machine, "eight uploads", || target.stalled.get() >= 8);
        select(pin!(stalled), pin!(back_up(&repository, &source, &pace))).await;
        assert_eq!(target.stalled.get(), 8);
        assert!(read_bytes.get() <= 37 << 20, "{} bytes were read", read_bytes.get());
    });
}
