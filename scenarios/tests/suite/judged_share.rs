//! What could not be judged or measured is named, and makes a run, a hunt or a study inconclusive if it is much.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "hunts and studies write real files")]

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::guests::{project, report, require, squall, text};

/// A program with these steps, whose replies are lost from 1 s to 1.4 s.
fn deaf_program(steps: &str, more: &str) -> TempDir {
    let run = concat!("python3 -S ", env!("CARGO_MANIFEST_DIR"), "/tests/guests/timetable.py");
    project(&format!(
        "[[program]]\nname = 'p'\nrun = '{run}'\nenv.STEPS = '{steps}'\n[faults]\njitter = '0s'\nduration = '3s'\n\
         [[fault]]\nat = '1s'\nfor = '400ms'\nfault = 'cut'\nfrom = ['a']\nto = ['p']\n{more}"
    ))
}

/// The increment after the lost reply may be a retry, or the next one.
const UNCLEAR_RETRY: &str = "150+100*10 a INCR n; 1500 a close; 1600+100*5 a INCR n";

fn read(folder: &TempDir, name: &str) -> String {
    std::fs::read_to_string(folder.path().join(name)).expect("the file was written")
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_run_is_inconclusive_only_if_the_doubt_could_change_its_verdict() {
    require("python3 -V");
    let bound = |limit: u64| format!("[[expect]]\nmeasure = 'doubled-writes'\nat_most = {limit}");
    for (more, options, reason) in [
        (String::new(), &[][..], json!("too-little-judged")),
        (String::new(), &["--min-judged", "0"], Value::Null),
        (bound(0), &[], json!("too-little-judged")),
        (bound(1), &[], Value::Null),
    ] {
        let arguments = [&["scenario.toml", "--no-replay-check"], options].concat();
        let run = report(deaf_program(UNCLEAR_RETRY, &more), &arguments);
        assert_eq!(run["inconclusive"], reason, "{more} {options:?}");
        assert_eq!(run["passed"], reason.is_null(), "{}", run["failures"]);
        assert_eq!(run["judged"]["doubled-writes"], json!({ "judged": 0, "of": 1 }));
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_hunt_names_what_it_could_not_judge_and_does_not_pass() {
    require("python3 -V");
    let folder = deaf_program(&format!("{UNCLEAR_RETRY}; 2500 a PING; 2600 a close; 2700 a MONITOR"), "");
    let hunt = ["hunt", "scenario.toml", "--seeds", "1", "--junit", "hunt.xml", "--min-judged"];
    let output = squall(&folder, &[&hunt[..], &["50"]].concat());
    let said = text(&output);
    assert_eq!(output.status.code(), Some(7), "{said}");
    for part in [
        "INCONCLUSIVE",
        "0 of 1 writes that may be retries",
        "not judged in 1 seeds, such as seed 1: p: 1 conn",
    ] {
        assert!(said.contains(part), "{part}\n{said}");
    }
    let junit = read(&folder, "hunt.xml");
    assert!(junit.contains("errors=\"1\"") && junit.contains("p: 1 connection"), "{junit}");
    assert_eq!(squall(&folder, &[&hunt[..], &["0"]].concat()).status.code(), Some(0));
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_study_has_no_value_for_what_was_not_judged() {
    require("python3 -V");
    let study = ["study", "./scenario.toml", "--vary", "links.latency=1ms", "--seeds", "1", "--measure"];
    let output = squall(
        deaf_program(UNCLEAR_RETRY, ""),
        &[&study[..], &["doubled-writes,acknowledged-writes"]].concat(),
    );
    let said = text(&output);
    assert_eq!(output.status.code(), Some(7), "{said}");
    let row = said.lines().find(|line| line.contains("no value")).unwrap_or_else(|| panic!("{said}"));
    assert!(row.ends_with(" 14") && said.contains("not judged in 1 of 1 runs"), "{said}");
}

#[test]
fn every_result_names_a_setting_without_effect() {
    let plain = "[[clients]]\n[faults]\nduration = '1s'\n";
    let set = format!("{plain}[server]\nrepl-rdb-channel = true");
    let varied = format!("{plain}[variant.off]\n[variant.on]\nserver.repl-rdb-channel = true");
    let study = |vary| vec!["study", "./scenario.toml", "--seeds", "1", "--vary", vary];
    for (file, arguments, is_named) in [
        (&set[..], vec!["run", "scenario.toml"], true),
        (&set, vec!["run", "scenario.toml", "--seeds", "1..2"], true),
        (&set, vec!["hunt", "scenario.toml", "--seeds", "1"], true),
        (&varied, vec!["run", "scenario.toml"], true),
        (plain, study("server.repl-rdb-channel=no,yes"), true),
        (plain, study("server.repl-timeout=10,20"), false),
    ] {
        let said = text(&squall(project(file), &arguments));
        assert_eq!(
            said.contains("not tested repl-rdb-channel: it has no effect"),
            is_named,
            "{arguments:?}\n{said}"
        );
        assert_eq!(said.contains("no effect"), is_named, "{said}");
    }
}

#[test]
fn a_study_names_each_parameter_that_has_changed_no_run() {
    let file = "[[clients]]\n[faults]\nduration = '1s'\n";
    let varied = ["--vary", "links.latency=1ms,2ms", "--vary", "server.cluster-node-timeout=1000,9000"];
    let said =
        text(&squall(project(file), &[&["study", "./scenario.toml", "--seeds", "1"], &varied[..]].concat()));
    assert!(said.contains("not tested server.cluster-node-timeout: all its values"), "{said}");
    assert!(!said.contains("not tested links.latency"), "{said}");
}

#[test]
#[ignore = "needs ptrace"]
fn a_study_has_no_value_for_a_program_that_cannot_start() {
    require("true");
    for background in [false, true] {
        let folder = project(&format!("[[program]]\nrun = './missing'\nbackground = {background}"));
        let vary = ["--vary", "links.latency=1ms", "--seeds", "2", "--measure", "lost-writes"];
        let output = squall(&folder, &[&["study", "./scenario.toml"], &vary[..]].concat());
        let said = text(&output);
        assert!(
            output.status.code() == Some(1) && said.contains("no value") && !said.contains('±'),
            "{said}"
        );
    }
}

#[test]
fn a_study_says_that_it_had_no_faults_or_draws_some() {
    let folder = project("[[clients]]\nwork.rate = 5");
    let study = [
        "study",
        "./scenario.toml",
        "--vary",
        "links.latency=1ms",
        "--seeds",
        "4",
        "--measure",
        "lost-writes",
    ];
    let calm = text(&squall(&folder, &[&study[..], &["--out", "calm"]].concat()));
    let gap = "faults: 4 of 4 runs had none";
    assert!(
        calm.contains(gap) && calm.contains(" 0 ± 0") && read(&folder, "calm/index.html").contains(gap),
        "{calm}"
    );
    let drawn = text(&squall(&folder, &[&study[..], &["--out", "drawn", "--random-faults"]].concat()));
    assert!(drawn.contains('±') && !drawn.contains("had none") && !drawn.contains(" 0 ± 0"), "{drawn}");
    assert!(read(&folder, "drawn/index.html").contains("--random-faults"));
}

#[test]
fn the_page_of_a_study_quotes_its_command_and_labels_every_value() {
    let folder = project("[[clients]]\n[faults]\nduration = '1s'");
    let values = ["1024", "2048", "4096", "8192"].map(|size| format!("replica {size}mb 1024mb 600"));
    let vary = format!("server.client-output-buffer-limit={}", values.join(","));
    let study = [
        "study",
        "./scenario.toml",
        "--vary",
        &vary,
        "--seeds",
        "1",
        "--measure",
        "recovery",
        "--out",
        "out",
    ];
    assert!(squall(&folder, &study).status.success());
    let page = read(&folder, "out/index.html");
    assert!(page.contains(&format!("--vary '{vary}' --measure")), "{page}");
    let figure = read(&folder, "out/server-client-output-buffer-limit-recovery.svg");
    assert!(values.iter().all(|value| figure.contains(value)), "{figure}");
}
