//! Old backups are removed with everything that only they need.

use squall_backup::{BackupError, Keep, Made, Removed, Result, remove_old};

use crate::log::{Log, load};
use crate::machine::{Machine, on_machine};

const DAY: u64 = 24 * 3600;

async fn remove(machine: &Machine, keep: Keep, made: &Made) -> Result<Removed> {
    remove_old(&machine.repository(machine.target()), keep, made).await
}

/// Backups with a base of their own each, at this interval. Returns the last one.
async fn back_up_every(seconds: u64, count: usize, machine: &Machine, log: &mut Log<'_>) -> Made {
    let mut last = None;
    for _ in 0..count {
        log.write(1);
        log.rewrite();
        log.write(1);
        machine.wait(seconds);
        last = Some(machine.back_up().await.unwrap());
    }
    last.expect("there is one")
}

#[test]
fn what_is_kept_stays_whole() {
    for (keep, kept) in [
        (Keep::Count(1), 1),
        (Keep::Count(3), 3),
        (Keep::Count(99), 6),
        (Keep::Seconds(3 * DAY), 4),
        (Keep::Seconds(0), 3),
    ] {
        on_machine(async |machine| {
            let mut log = Log::begin(&machine);
            let last = back_up_every(DAY, 6, &machine, &mut log).await;
            let before = machine.files("target/pieces").len();
            let removed = remove(&machine, keep, &last).await.unwrap();
            assert_eq!(removed.backups, 6 - kept, "{keep:?}");
            assert_eq!(before - removed.pieces, machine.files("target/pieces").len());
            assert_eq!(removed.pieces > 0, kept < 6);
            let verified = machine.verify().await;
            assert!(verified.len() == kept && verified.iter().all(|verified| verified.result.is_ok()));
            machine.restore("r", None).await.unwrap();
            assert_eq!(load(&machine, "r").len(), 12);
        });
    }
}

/// Nobody knows what a damaged index needs, so nothing is removed.
#[test]
fn a_damaged_index_stops_the_removal() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        let last = back_up_every(1, 3, &machine, &mut log).await;
        machine.append(&machine.files("target/backups")[2], b" ");
        let before = machine.files("target");
        let refused = remove(&machine, Keep::Count(1), &last).await;
        assert!(matches!(refused, Err(BackupError::Damaged(_))));
        assert_eq!(machine.files("target"), before);
        let listed = machine.list().await;
        assert_eq!(listed.iter().filter(|listed| listed.content.is_err()).count(), 1);
    });
}

#[test]
fn a_clock_that_is_ahead_once_removes_nothing_and_leaves_no_trace() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        back_up_every(3_600, 10, &machine, &mut log).await;
        let right_time = machine.unix_seconds.get();
        let ahead = back_up_every(40 * DAY, 1, &machine, &mut log).await;
        assert_eq!(remove(&machine, Keep::Seconds(30 * DAY), &ahead).await.unwrap().backups, 0);
        machine.unix_seconds.set(right_time);
        let corrected = back_up_every(3_600, 1, &machine, &mut log).await;
        assert!(corrected.name.starts_with("19700101T"), "{}", corrected.name);
        assert_eq!(machine.restore("r", None).await.unwrap().backup, corrected.name);
    });
}

#[test]
fn damaged_backups_do_not_push_out_good_ones() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        log.keeps = false;
        let good = back_up_every(1, 1, &machine, &mut log).await;
        let of_good = machine.files("target/pieces");
        back_up_every(1, 2, &machine, &mut log).await;
        machine
            .files("target/pieces")
            .iter()
            .filter(|path| !of_good.contains(path))
            .for_each(|path| machine.remove(path));
        let last = back_up_every(1, 1, &machine, &mut log).await;
        remove(&machine, Keep::Count(2), &last).await.unwrap();
        let whole = machine.list().await.into_iter().filter(|listed| listed.content.is_ok());
        assert_eq!(whole.map(|listed| listed.name).collect::<Vec<_>>(), [good.name, last.name]);
    });
}

#[test]
fn the_files_of_other_programs_are_neither_backups_nor_removed() {
    on_machine(async |machine| {
        let foreign = ["backups/2025-11-30-redis.rdb", "backups/zz.part", "pieces/notes", "damaged/report"];
        foreign.iter().for_each(|name| machine.write(&format!("target/{name}"), b"not Squall's"));
        let last = back_up_every(1, 3, &machine, &mut Log::begin(&machine)).await;
        assert_eq!(remove(&machine, Keep::Count(1), &last).await.unwrap().backups, 2);
        assert!(foreign.iter().all(|name| machine.read(&format!("target/{name}")).is_some()));
        assert_eq!(machine.list().await.len(), 1);
        assert_eq!(machine.restore("r", None).await.unwrap().backup, last.name);
    });
}
