//! `--before-flush` passes over the flushes of empty databases, and lets the operator choose among the others.

use squall_backup::{RestoreRequest, plan_restore};

use crate::log::Log;
use crate::machine::{Machine, on_machine};

fn append(machine: &Machine, log: &Log<'_>, commands: &str) {
    for command in commands.split(", ") {
        let words: Vec<String> =
            command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        machine.append(&log.current(), format!("*{}\r\n{}", words.len(), words.concat()).as_bytes());
    }
}

fn before_flush(number: Option<usize>) -> RestoreRequest {
    RestoreRequest { before_flush: true, flush: number, ..RestoreRequest::default() }
}

#[test]
fn the_log_ends_before_a_flush_that_may_have_removed_keys() {
    for (commands, number, restored_writes) in [
        ("INCR a, FLUSHALL, FLUSHALL", None, Some(1)),
        ("INCR a, FLUSHDB, MULTI, flushdb ASYNC, EXEC", None, Some(1)),
        ("INCR a, FLUSHALL, INCR a, SELECT 1, FLUSHDB", None, Some(1)),
        ("INCR a, FLUSHDB, SELECT 1, INCR a, SELECT 0, FLUSHDB", None, Some(1)),
        ("INCR a, FLUSHDB, SELECT 1, FLUSHDB", None, Some(2)),
        ("INCR a, FLUSHDB, FLUSHALL", None, Some(2)),
        ("FLUSHALL, INCR a, MOVE a 1, SELECT 1, FLUSHDB", None, Some(3)),
        ("INCR a, FLUSHALL, FLUSHALL, INCR a, FLUSHALL", Some(1), Some(1)),
        ("INCR a, FLUSHALL, FLUSHALL, INCR a, FLUSHALL", Some(2), Some(4)),
        ("INCR a, FLUSHALL, FLUSHALL", Some(2), None),
        ("INCR a, FLUSHALL", Some(0), None),
    ] {
        on_machine(async |machine| {
            append(&machine, &Log::begin(&machine), commands);
            machine.back_up().await.unwrap();
            let restored = machine.restore_as("r", &before_flush(number)).await;
            assert_eq!(restored.ok().map(|restored| restored.commands), restored_writes, "{commands}");
        });
    }
}

#[test]
fn a_flush_is_found_behind_a_rewrite_and_a_dry_run_writes_nothing() {
    on_machine(async |machine| {
        let mut log = Log::begin(&machine);
        machine.back_up().await.unwrap();
        append(&machine, &log, "INCR a, FLUSHALL");
        log.rewrite();
        append(&machine, &log, "FLUSHALL");
        machine.back_up().await.unwrap();
        let files = machine.files("");
        let planned =
            plan_restore(&machine.repository(machine.target()), "r", &before_flush(None)).await.unwrap();
        assert_eq!(machine.files(""), files);
        let restored = machine.restore_as("r", &before_flush(None)).await.unwrap();
        assert_eq!((restored.commands, restored.flushes), (1, planned.flushes));
    });
}
