//! Every second that a backup offers is restored as it was, whatever happened between the backups.

use proptest::prelude::*;
use squall_backup::{BackupError, LeftOut, RestorePoint, RestoreRequest};

use crate::log::{Log, command, load};
use crate::machine::{Machine, on_machine};

#[derive(Clone, Debug)]
enum Step {
    Write(u32),
    Wait(u64),
    Rewrite {
        keeps: bool,
    },
    /// While a command is half written, or not.
    BackUp {
        torn: bool,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (1_u32..4).prop_map(Step::Write),
        4 => (1_u64..15).prop_map(Step::Wait),
        1 => prop::bool::weighted(0.7).prop_map(|keeps| Step::Rewrite { keeps }),
        2 => any::<bool>().prop_map(|torn| Step::BackUp { torn }),
    ];
    prop::collection::vec(step, 1..40)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn each_offered_second_is_restored(steps in steps()) {
        on_machine(async |machine| play(&machine, &steps).await);
    }
}

async fn play(machine: &Machine, steps: &[Step]) {
    let mut log = Log::begin(machine);
    let mut newest = None;
    for step in steps {
        match step {
            Step::Write(count) => log.write(*count),
            Step::Wait(seconds) => machine.unix_seconds.set(machine.unix_seconds.get() + seconds),
            Step::Rewrite { keeps } => {
                log.keeps = *keeps;
                log.rewrite();
            }
            Step::BackUp { torn } => {
                let whole = machine.read(&log.current()).expect("the log");
                if *torn {
                    machine.append(&log.current(), b"*2\r\n$4\r\nPUSH\r\n$7\r\n123");
                }
                machine.back_up().await.unwrap();
                machine.write(&log.current(), &whole);
                newest = Some(log.writes.len());
            }
        }
    }
    let Some(newest) = newest else { return };
    let now = machine.unix_seconds.get();
    let listed = machine.list().await;
    let spans: Vec<_> =
        listed.iter().flat_map(|listed| listed.content.as_ref().unwrap().spans.clone()).collect();
    for second in 990..=now + 1 {
        let is_offered = spans.iter().any(|(from, until)| (*from..=*until).contains(&second));
        let restored = machine.restore("restored", Some(second)).await;
        match restored {
            Ok(restored) if restored.second.is_none() => {
                let backup = listed.iter().find(|listed| listed.name == restored.backup).unwrap();
                assert!(
                    !is_offered && backup.content.as_ref().unwrap().made == second,
                    "{second} is no backup's time"
                );
            }
            Ok(restored) => {
                assert!(is_offered, "{second} was not offered");
                assert_eq!(load(machine, "restored"), log.until(second), "at {second}");
                assert!(restored.left_out.commands <= log.writes.len() as u64);
            }
            Err(error) => {
                assert!(!is_offered, "{second}: {error}");
                assert!(matches!(error, BackupError::NotThere(_)), "{error}");
            }
        }
        machine.remove("restored");
    }
    machine.restore("restored", None).await.unwrap();
    assert_eq!(load(machine, "restored").len(), newest, "the newest state");
}

/// Backups between two rewrites miss nothing, if the server keeps what it has replaced.
#[test]
fn rewrites_between_two_backups_leave_no_gap() {
    for keeps in [true, false] {
        on_machine(async |machine| {
            let mut log = Log::begin(&machine);
            log.keeps = keeps;
            let mut gaps = Vec::new();
            for round in 0..3 {
                for second in 0..30 {
                    log.write(2);
                    if round > 0 && second % 10 == 9 {
                        log.rewrite();
                    }
                    machine.unix_seconds.set(machine.unix_seconds.get() + 1);
                }
                let made = machine.back_up().await.unwrap();
                gaps.extend(made.gap);
            }
            // The first second of a gap may not have been over at the backup before.
            assert_eq!(gaps, if keeps { vec![] } else { vec![(1029, 1058), (1059, 1088)] });
        });
    }
}

/// A log without times, as earlier versions and Redis write it, is restored to its end.
#[test]
fn a_log_without_times_is_restored_to_its_end() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        machine.write(&log.current(), b"");
        log.noted = None;
        log.write(3);
        let made = machine.back_up().await.unwrap();
        assert_eq!((made.has_log, made.summary.spans.len()), (true, 0));
        let refused = machine.restore("r", Some(1_001)).await;
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("aof-timestamp-enabled") && error.contains(&made.name), "{error}");
        let restored = machine.restore("r", None).await.unwrap();
        assert_eq!((restored.commands, restored.left_out), (3, LeftOut::default()));
        assert_eq!(load(&machine, "r"), [0, 1, 2]);
    });
}

/// `CONFIG SET appendonly yes` is answered before the manifest is there. What the server still writes is waited for.
#[test]
fn the_first_log_is_waited_for() {
    on_machine(async |machine| {
        machine.write("data/dump.rdb", b"an old snapshot");
        machine.write("data/log/temp-1.base", b"half of a base");
        let backup = machine.back_up();
        // The backup looks first.
        let server = async { Log::begin(&machine).write(2) };
        let (made, ()) = futures_util::future::join(backup, server).await;
        assert!(made.unwrap().has_log);
        machine.restore("r", None).await.unwrap();
        assert_eq!(load(&machine, "r"), [0, 1]);
    });
}

/// Times may be switched off for a while. What was written then belongs to no known second.
#[test]
fn seconds_without_notes_are_not_offered() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        let mut write_at = |second, notes: Option<&str>| {
            machine.unix_seconds.set(second);
            if let Some(note) = notes {
                machine.append(&log.current(), note.as_bytes());
                log.noted = None;
            }
            log.write(1);
        };
        write_at(1_000, None);
        write_at(1_005, None);
        write_at(1_010, Some("#UNTIMED\r\n"));
        write_at(1_020, Some("#TS:1020\r\n"));
        write_at(1_030, Some("#TS:1030\r\n"));
        let made = machine.back_up().await.unwrap();
        assert_eq!(made.summary.spans, [(1_000, 1_004), (1_020, 1_029)]);
        let refused = machine.restore("r", Some(1_010)).await;
        assert!(matches!(refused, Err(BackupError::NotThere(_))));
    });
}

/// If the clock is set back, a second exists twice. The first time counts.
#[test]
fn a_clock_that_is_set_back_ends_no_log_early() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        for second in [1_000, 1_001, 1_002, 1_001, 1_002, 1_003, 1_004] {
            machine.unix_seconds.set(second);
            log.write(1);
        }
        let made = machine.back_up().await.unwrap();
        assert_eq!(made.summary.spans, [(1_000, 1_003)]);
        for (second, writes) in [(1_000, 1), (1_001, 2), (1_002, 5), (1_003, 6)] {
            let restored = machine.restore("r", Some(second)).await;
            assert_eq!(restored.unwrap().left_out, LeftOut { commands: 7 - writes, newest: 1_004 });
            assert_eq!(load(&machine, "r").len(), writes as usize, "{second}");
            machine.remove("r");
        }
    });
}

/// Commands that are longer than a piece, and a log of several pieces.
#[test]
fn a_long_log_is_copied_in_pieces() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        let long = command(&"7".repeat(9 << 20));
        let mut content = machine.read(&log.current()).unwrap();
        for second in 1_001..1_004 {
            machine.unix_seconds.set(second);
            machine.append(&log.current(), format!("#TS:{second}\r\n").as_bytes());
            machine.append(&log.current(), long.as_bytes());
            machine.append(&log.current(), command("1").repeat(100_000).as_bytes());
            let made = machine.back_up().await;
            let grown = machine.read(&log.current()).unwrap().len() - content.len();
            // The last small piece is written again.
            assert!(made.unwrap().written_bytes <= grown as u64 + (1 << 20));
            content = machine.read(&log.current()).unwrap();
        }
        log.noted = Some(1_003);
        let per_second = (content.len() - 10) / 3;
        for (second, expected) in [(1_001, per_second + 10), (1_002, 2 * per_second + 10)] {
            let restored = machine.restore("r", Some(second)).await;
            assert_eq!(restored.unwrap().commands, 100_001 * (second - 1_000));
            let restored = machine.read("r/log/a.1.incr").unwrap();
            assert!(restored == content[..expected], "{} bytes, not {expected}", restored.len());
            machine.remove("r");
        }
    });
}

#[test]
fn the_slots_at_the_end_of_a_backup_are_not_claimed_for_an_earlier_second() {
    on_machine(async |machine| {
        let nodes_conf = squall_node::check::nodes_conf_with(&[(0, 99)], [1; 32], Default::default());
        let mut log = Log::begin(&machine);
        machine.write("data/nodes.conf", nodes_conf.as_bytes());
        for second in [1_000, 1_005] {
            machine.unix_seconds.set(second);
            log.write(1);
        }
        machine.back_up().await.unwrap();
        for (directory, second) in [("earlier", Some(1_002)), ("newest", None)] {
            machine.restore(directory, second).await.unwrap();
            assert_eq!(machine.read(&format!("{directory}/nodes.conf")).is_some(), second.is_none());
        }
    });
}

#[test]
fn any_backup_is_restored_by_its_name_or_its_time() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        machine.write(&log.current(), b"");
        log.noted = None;
        let mut backups = Vec::new();
        for _ in 0..3 {
            log.write(1);
            backups.push(machine.back_up().await.unwrap());
            machine.wait(3_600);
        }
        for (count, made) in (1..).zip(backups) {
            for point in [RestorePoint::Backup(made.name), RestorePoint::Second(made.summary.made)] {
                machine.restore_as("r", &RestoreRequest::to(point)).await.unwrap();
                assert_eq!(load(&machine, "r").len(), count);
                machine.remove("r");
            }
        }
    });
}

/// The new log has only its first note, so it offers no second yet.
#[test]
fn quiet_seconds_before_a_rewrite_are_offered_at_once() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        log.write(1);
        machine.back_up().await.unwrap();
        machine.wait(4);
        log.rewrite();
        assert_eq!(machine.back_up().await.unwrap().summary.spans, [(1_000, 1_003)]);
    });
}

/// The server may have crashed, and another one taken its writes.
#[test]
fn a_silent_log_offers_no_later_second() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        machine.wait(2);
        log.write(1);
        machine.wait(3_600);
        assert_eq!(machine.back_up().await.unwrap().summary.spans, [(1_000, 1_001)]);
    });
}

#[test]
fn the_seconds_of_a_replica_have_to_be_accepted() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        machine.append(&log.current(), b"#ROLE:replica\r\n");
        for _ in 0..3 {
            log.write(1);
            machine.wait(1);
        }
        let made = machine.back_up().await.unwrap();
        assert_eq!((made.summary.spans, made.summary.replica_spans), (vec![], vec![(1_000, 1_001)]));
        let mut request = RestoreRequest::to(RestorePoint::Second(1_001));
        let refusal = machine.restore_as("r", &request).await.unwrap_err().to_string();
        assert!(refusal.contains("--accept-replica"), "{refusal}");
        request.accepts_replica = true;
        assert!(machine.restore_as("r", &request).await.unwrap().is_of_replica);
        assert_eq!(load(&machine, "r"), [0, 1]);
    });
}

/// The old server goes on beside the restored one, so both timelines have the later seconds.
#[test]
fn a_restore_begins_a_timeline_and_the_earlier_one_can_still_be_chosen() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        for _ in 0..4 {
            log.write(1);
            machine.wait(1);
        }
        machine.back_up().await.unwrap();
        machine.restore("successor", Some(1_000)).await.unwrap();
        let successor = format!("#UNTIMED\r\n#TS:1004\r\n{}#TS:1006\r\n", command("77"));
        machine.append("successor/log/a.1.incr", successor.as_bytes());
        let source = squall_backup::Source { directory: "successor".to_owned(), ..machine.source() };
        let made =
            squall_backup::back_up(&machine.repository(machine.target()), &source, &machine.pace()).await;
        assert!(made.as_ref().unwrap().begins_timeline);
        machine.wait(3);
        log.write(1);
        assert_eq!(machine.back_up().await.unwrap().behind, Some(made.unwrap().name));

        let second = RestorePoint::Second;
        for (point, timeline, expected) in [
            (RestorePoint::Newest, None, Some(&[0, 77][..])),
            (RestorePoint::Newest, Some(1), Some(&[0, 1, 2, 3, 4])),
            (second(1_005), None, Some(&[0, 77])),
            (second(1_005), Some(1), Some(&[0, 1, 2, 3])),
            (second(1_002), None, Some(&[0, 1, 2])),
            (second(1_002), Some(2), None),
            (second(1_000), Some(2), Some(&[0])),
        ] {
            let mut request = RestoreRequest::to(point);
            request.timeline = timeline;
            let restored = machine.restore_as("r", &request).await.ok().map(|_| load(&machine, "r"));
            assert_eq!(restored.as_deref(), expected, "{request:?}");
            machine.remove("r");
        }
    });
}
