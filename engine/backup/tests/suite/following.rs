//! Continuous backups, and uploads to a target that stalls.

use std::cell::{Cell, RefCell};
use std::io;
use std::pin::pin;

use bytes::Bytes;
use futures_util::future::select;
use squall_backup::{Folder, FollowEvent, Listing, Pace, Progress, Target, back_up, follow};
use squall_clock::Nanos;
use squall_net::Host;

use crate::log::{Log, command, load};
use crate::machine::{Machine, MemoryDisk, on_machine};

/// A folder that never completes the upload of a large piece.
struct Stalling<'a> {
    folder: &'a Folder<MemoryDisk>,
    stalled: Cell<usize>,
}

const LARGE_BYTES: usize = 10_000;

impl Target for Stalling<'_> {
    fn name(&self) -> &str {
        "stalling"
    }

    async fn put(&self, name: &str, data: Bytes) -> io::Result<()> {
        if data.len() >= LARGE_BYTES {
            self.stalled.update(|count| count + 1);
            std::future::pending::<()>().await;
        }
        self.folder.put(name, data).await
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        self.folder.get(name, bytes_max).await
    }

    async fn list(&self, folder: &str, is_wanted: fn(&str) -> bool) -> io::Result<Listing> {
        self.folder.list(folder, is_wanted).await
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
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

#[test]
fn the_log_is_shipped_while_a_new_base_is_on_its_way() {
    on_machine(async |machine| {
        let target = Stalling { folder: machine.target(), stalled: Cell::new(0) };
        let shipped = RefCell::new(Vec::new());
        let report = |event: FollowEvent<'_>| {
            if let FollowEvent::Shipped { made, .. } = event {
                shipped.borrow_mut().push(made.name.clone());
            }
        };
        let mut log = Log::begin(&machine);
        let server = async {
            for round in 1..=2 {
                log.write(1);
                until(&machine, "a round", || shipped.borrow().len() >= round).await;
            }
            assert_eq!(machine.list().await.len(), 1, "the second round has replaced the first");
            log.write(1);
            log.rewrite();
            machine.append("data/log/a.2.base", noise(10 * LARGE_BYTES).as_bytes());
            log.write(1);
            until(&machine, "a round beside the base", || shipped.borrow().len() >= 3).await;
        };
        let repository = machine.repository(&target);
        let source = machine.source();
        let pace = machine.pace();
        select(pin!(server), pin!(follow(&repository, &source, None, &pace, &report))).await;
        assert_eq!(target.stalled.get(), 1);
        machine.restore("r", None).await.unwrap();
        assert_eq!(load(&machine, "r"), [0, 1, 2, 3]);
    });
}

/// Eight pieces of 4 MiB are under way at once, and a ninth is read. Then the backup waits.
#[test]
fn uploads_run_side_by_side_and_hold_a_bounded_part_of_the_log() {
    on_machine(async |machine| {
        let target = Stalling { folder: machine.target(), stalled: Cell::new(0) };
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
