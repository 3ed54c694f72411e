//! The model of Linux that guests run on: its system calls against the real kernel's, and what faults do to files, clocks
//! and datagrams. The programs are in `tests/guests/linux`.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "guests are real processes with real files")]

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::{Value, json};
use squall_testkit::{in_parallel, sample};
use tempfile::TempDir;

use crate::guests::{PING, assert_passes_twice_alike, project, report, require, squall, text};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/guests/linux");
const SQUALL: &str = env!("CARGO_BIN_EXE_squall");
const NO_JITTER: &str = "[faults]\njitter = \"0s\"\n";

/// Runs a shell command outside the simulator, and returns its output.
#[track_caller]
fn natively(folder: &TempDir, script: &str) -> String {
    let output = Command::new("sh").args(["-c", script]).current_dir(folder).output().expect("a shell");
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

fn compile(folder: &TempDir, name: &str) {
    natively(folder, &format!("cc -pthread -o {name} {PROGRAMS}/{name}.c"));
}

fn fault(seconds: u32, kind: &str, more: &str) -> String {
    format!("[[fault]]\nat = \"{seconds}s\"\nfault = \"{kind}\"\n{}\n", more.replace("; ", "\n"))
}

fn lines(program: &Value) -> Vec<String> {
    serde_json::from_value(program["output"].clone()).expect("a list of lines")
}

/// The output of a command in a run that passes and replays.
#[track_caller]
fn simulated(folder: &TempDir, command: &str) -> Vec<String> {
    let exec = format!("{PING}; {command}");
    lines(&assert_passes_twice_alike(folder, &["scenario.toml", "--exec", &exec])["programs"][0])
}

#[test]
#[ignore = "slow, and needs ptrace"]
fn every_modelled_call_has_the_result_that_the_real_kernel_gives() {
    require("cc --version");
    let folder = project("");
    compile(&folder, "calls");
    let simulated = simulated(&folder, "./calls");
    let native = natively(&folder, "timeout 600 ./calls");
    let differences: Vec<_> = native
        .lines()
        .zip(&simulated)
        .filter(|(one, other)| one != other || one.ends_with("IS FALSE"))
        .collect();
    assert!(differences.is_empty(), "natively, and simulated: {differences:#?}");
    assert_eq!(native.lines().count(), simulated.len());

    // A call that has only been given wrong arguments is not tested. Some end with nothing but a signal or a timeout.
    let has_worked =
        |line: &&str| [" ok ", " Interrupted ", " Resource temporarily "].iter().any(|it| line.contains(it));
    let tested: BTreeSet<&str> = native
        .lines()
        .filter(has_worked)
        .filter_map(|line| line.strip_prefix("call ")?.split(' ').next())
        .collect();
    let modelled = BTreeSet::from_iter(squall_guest::modelled_calls());
    let unmatched: Vec<_> = modelled.symmetric_difference(&tested).collect();
    assert!(unmatched.is_empty(), "modelled and not tested, or the reverse: {unmatched:?}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn the_calls_that_programs_do_without_fail() {
    let code = format!(
        "import ctypes as c; call = c.CDLL(None, use_errno=True).syscall; \
         print(sorted({{(call(n, -1, 0, 0, 0, 0, 0), c.get_errno()) for n in {:?}}}))",
        squall_guest::refused_calls()
    );
    require("python3 -V");
    assert_eq!(simulated(&project(""), &format!("python3 -S -c '{code}'")), ["[(-1, 22), (-1, 38)]"]);
}

/// Every state in which `power_loss.py` has found each of its cases.
fn states_after(kind: &str, rounds: u32, delay: u32) -> Value {
    // The program is done with its changes 31 seconds after its start.
    let faults =
        (1..=rounds).map(|round| fault(round * (32 + delay) - 1, kind, "node = \"program\"; for = \"1s\""));
    let folder = project(&(faults.collect::<String>() + NO_JITTER));
    let output = simulated(&folder, &format!("python3 -S {PROGRAMS}/power_loss.py {rounds}"));
    serde_json::from_str(&output.concat()).expect("JSON")
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_power_loss_takes_what_is_not_synced_and_nothing_else() {
    require("python3 -c 'import sqlite3'");
    // Of each case: the state if nothing is lost, the one if all that can be is, and those between.
    let possible = json!({
        "sync": ["nnn"], "syncfs": ["nnn"], "writeback": ["nnn"], "fsync": ["nnn"], "fdatasync": ["nnn"], "O_SYNC": ["nnn"],
        "O_DSYNC of one page": ["nn", "no"], "msync of one page": ["nn", "on"], "fsync of a mapping": ["nn"],
        "mapping": ["nn", "oo", "no", "on"], "writev": ["nn", "oo", "no", "on"], "pwrite": ["on", "oo"],
        "append": ["oonn", "oo", "oon"], "ftruncate": ["o", "oo"], "O_TRUNC": ["n", "oo", ""],
        "names": ["c=", "a=o d d/b=n", "a=n d", "a=n", ""], "synced names": ["c="],
        "wal full": ["all"], "delete extra": ["all"], "wal off": ["all", "fewer"],
    });
    // The kind of fault, how often it happens, and its delay in seconds. The sample has one early loss of power and the crash.
    let faults = [("power-loss", 1, 1), ("power-loss", 12, 1), ("crash", 1, 1), ("power-loss", 1, 31)];
    in_parallel(sample(2, faults), |(kind, rounds, delay)| {
        let states = states_after(kind, rounds, delay);
        let may_lose = kind == "power-loss" && delay == 1;
        for (case, possible) in possible.as_object().expect("a table") {
            let possible = possible.as_array().expect("a list");
            let found = states[case].as_array().expect("a list");
            if !may_lose {
                assert_eq!(found[0], possible[0], "{case}, {kind} after {delay} s");
                continue;
            }
            assert!(found.iter().all(|state| possible.contains(state)), "{case}: {found:?}");
            // What a loss of power takes is drawn, so only many rounds are sure to show the worst state and another one.
            if rounds > 1 {
                let has_variety = possible.get(1).is_none_or(|lost| found.contains(lost) && found.len() > 1);
                assert!(has_variety, "{case}: {found:?}");
            }
        }
        if may_lose {
            assert_eq!(states["memory"], json!(["False False"]));
        } else if kind == "crash" {
            assert_eq!(states["memory"], json!(["True True"]));
        }
    });
}

#[test]
#[ignore = "slow, and needs ptrace and PostgreSQL"]
fn postgresql_keeps_its_commits_through_a_power_loss_only_with_fsync() {
    require("ls /usr/lib/postgresql/*/bin/initdb");
    let faults = [2, 5, 8, 11, 14, 17].map(|at| fault(at, "power-loss", "node = \"program\"; for = \"1s\""));
    let folder = project(&(faults.concat() + NO_JITTER));
    let counts = simulated(&folder, &format!("sh {PROGRAMS}/postgres.sh"));
    assert_eq!(counts[..4], ["0", "20", "20", "20"]);
    assert!(counts[4..].iter().any(|count| count.parse().is_ok_and(|count: u32| count < 20)), "{counts:?}");
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn a_real_server_loses_writes_with_its_power_unless_it_syncs_them() {
    require("redis-server --version");
    let faults = [1, 3, 5].map(|at| fault(at, "power-loss", "node = \"a\"; for = \"500ms\"")).concat();
    let exec = "for i in 1 2 3 4; do redis-cli -h a incr n; sleep 2; done";
    for (policy, keeps_all) in [("always", true), ("no", false)] {
        let folder = project(&format!(
            "[server]\nappendonly = \"yes\"\nappendfsync = \"{policy}\"\n{faults}{NO_JITTER}"
        ));
        let counts = lines(
            &report(&folder, &["scenario.toml", "--server", "redis-server", "--exec", exec])["programs"][0],
        );
        assert!(counts.len() == 4 && (counts == ["1", "2", "3", "4"]) == keeps_all, "{policy}: {counts:?}");
    }
}

#[test]
#[ignore = "slow, and needs ptrace"]
fn waits_on_the_wall_clock_follow_its_jumps_and_its_drift() {
    require("cc --version");
    for (kind, more, absolute, notified) in [
        ("clock-jump", "by_ms = -20000", "absolute 30", "cancelled 2"),
        ("clock-jump", "by_ms = 3600000", "absolute 2", "cancelled 2"),
        ("clock-drift", "ppm = 100000; for = \"20s\"", "absolute 9", "absolute 9"),
    ] {
        let folder = project(&(fault(2, kind, &format!("node = \"program\"; {more}")) + NO_JITTER));
        compile(&folder, "wall_clock");
        let mut seconds = simulated(&folder, "./wall_clock");
        seconds.sort();
        assert_eq!(seconds, [absolute, absolute, absolute, absolute, notified, "relative 10", "relative 10"]);
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn datagrams_between_machines_meet_the_faults() {
    let run = format!("run = \"python3 -S {PROGRAMS}/udp.py\"");
    let scenario = [
        format!("[[program]]\n{run}\n[[program]]\nname = \"echo\"\nbackground = true\n{run}\n{NO_JITTER}"),
        fault(1, "isolate", "nodes = [\"echo\"]; for = \"1s\""),
        fault(3, "crash", "node = \"echo\"; for = \"1s\""),
        fault(5, "power-loss", "node = \"echo\"; for = \"1s\""),
    ];
    require("python3 -V");
    let folder = project(&scenario.concat());
    let report = assert_passes_twice_alike(&folder, &["scenario.toml"]);
    let expected = ["0", "TimeoutError", "2", "ConnectionRefusedError", "4", "TimeoutError", "6"];
    assert_eq!(lines(&report["programs"][0]), expected);
}

#[test]
#[ignore = "slow, and needs ptrace"]
fn mounts_inside_the_project_are_seen_and_take_writes_with_and_without_root() {
    let as_root = "unshare --map-root-user --mount";
    require(&format!("{as_root} unshare --map-user 7 --map-group 7 true"));
    let files = "plain bound other/f 'a/b c/f'";
    let run = format!("{PING}; echo + | tee -a {files} made > /dev/null && echo $(cat {files} made)");
    let folder = project(&format!("[[program]]\nrun = '''{run}'''"));
    let script = format!(
        "set -e; mkdir -p other 'a/b c'; mount -t tmpfs none 'a/b c'; echo 1 | tee {files} > /dev/null
         echo 2 > source; mount --bind source bound
         {SQUALL} run scenario.toml; unshare --map-user 7 --map-group 7 {SQUALL} run scenario.toml
         test ! -e made; echo $(cat {files})"
    );
    std::fs::write(folder.path().join("script"), script).expect("a file");
    let said = natively(&folder, &format!("{as_root} sh script"));
    assert!(said.matches("| 1 + 2 + 1 + 1 + +").count() == 2 && said.ends_with("\n1 2 1 1\n"), "{said}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_file_that_has_appeared_is_named_and_changes_no_random_number() {
    require("python3 -V");
    let folder = project("");
    natively(&folder, "touch settings.py");
    let exec = format!("{PING}; python3 -S -c 'import settings, random; print(random.random())'");
    let first = report(&folder, &["scenario.toml", "--exec", &exec, "--report", "page.html"]);
    natively(&folder, "python3 -m py_compile settings.py");
    let again = text(&squall(&folder, &["run", "page.html"]));
    assert!(again.contains(&lines(&first["programs"][0])[0]) && again.contains("/__pycache__"), "{again}");
}

#[test]
#[ignore = "needs ptrace"]
fn a_run_that_does_not_replay_says_that_the_processor_cannot_hide_rdrand() {
    require("cc --version");
    // The kernel numbers its pipes for the whole computer.
    let folder = project("[[program]]\nrun = \"readlink /proc/self/fd/1\"");
    compile(&folder, "without_cpuid_faulting");
    let said = natively(&folder, &format!("./without_cpuid_faulting {SQUALL} run scenario.toml; true"));
    assert!(said.contains("NOT REPLAYABLE") && said.contains("RDRAND"), "{said}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_page_gets_its_random_numbers_again() {
    require("python3 -V");
    let folder = project(&format!("[[program]]\nrun = {:?}", format!("{PING}; od -N8 /dev/urandom")));
    let numbers = |arguments: &[&str]| lines(&report(&folder, arguments)["programs"][0]);
    let own = numbers(&["scenario.toml", "--report", "page.html"]);
    assert_eq!(numbers(&["page.html"]), own);
    assert_ne!(numbers(&["scenario.toml", "--seed", "2"]), own);
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_loop_of_instant_calls_lets_other_processes_run() {
    require("python3 -V");
    let spin = "import os\nwhile True:\n try: os.mkdir('lock'); break\n except OSError: pass";
    let script = format!("mkdir lock; (sleep 0.02; rmdir lock) & python3 -S -c \"{spin}\"; echo taken");
    assert_eq!(simulated(&project(""), &script), ["taken"]);
}
