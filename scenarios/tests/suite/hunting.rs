//! Tests of `squall hunt` as a user: equal seeds give equal results, several computers can share a range, and a hunt
//! that is interrupted with ^C keeps its results.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

/// A folder with this scenario as `s.toml`.
#[allow(clippy::disallowed_methods, reason = "a person writes this file")]
pub(crate) fn folder_with(scenario: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a directory");
    std::fs::write(folder.path().join("s.toml"), scenario).expect("the file can be written");
    folder
}

/// Runs `squall` with these words in the folder. Returns its exit status, and all that it has printed.
pub(crate) fn squall_in(folder: &TempDir, words: &str) -> (i32, String) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_squall")).current_dir(folder).args(words.split(' ')).output();
    let output = output.expect("squall can be run");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("squall exits by itself"), said)
}

/// The text of each file in the folder and below it, by its path from there.
pub(crate) fn files_in(folder: &Path) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(folder).expect("the folder was written").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.path().is_dir() {
            files.extend(
                files_in(&entry.path()).into_iter().map(|(path, text)| (format!("{name}/{path}"), text)),
            );
        } else {
            files.insert(name, std::fs::read_to_string(entry.path()).expect("it is text"));
        }
    }
    files
}

fn hunt(arguments: &[&str]) -> Output {
    let squall = Command::new(env!("CARGO_BIN_EXE_squall")).arg("hunt").args(arguments).output();
    squall.expect("squall can be run")
}

fn result_of(arguments: &[&str]) -> Value {
    let output = hunt(arguments);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| {
        panic!("{error}: {}", String::from_utf8_lossy(&output.stderr));
    })
}

#[test]
#[ignore = "slow"]
fn a_hunt_gives_the_same_result_with_any_number_of_threads() {
    let alone = result_of(&["swarm", "--seeds", "1..8", "--json"]);
    assert_eq!(alone, result_of(&["swarm", "--seeds", "1..8", "--jobs", "3", "--json"]));
    assert_eq!((&alone["seeds"], &alone["failed"]), (&8.into(), &0.into()));
    assert_eq!(alone["probes"]["full-sync-served"]["seeds"], 8, "{alone}");
    let shard = |shard| result_of(&["swarm", "--seeds", "1..8", "--shard", shard, "--json"]);
    let (first, second) = (shard("0/2"), shard("1/2"));
    for number in ["seeds", "events", "operations"] {
        let sum = first[number].as_u64().zip(second[number].as_u64()).map(|(one, other)| one + other);
        assert_eq!(sum, alone[number].as_u64(), "{number}");
    }
}

#[test]
fn a_hunt_of_a_swarm_lists_the_probes_that_it_has_not_reached() {
    let told = String::from_utf8_lossy(&hunt(&["swarm", "--seeds", "1"]).stdout).into_owned();
    assert!(told.contains("reached  ") && told.contains("never    "), "{told}");
}

#[test]
fn a_hunt_counts_and_saves_failures() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = |name: &str| directory.path().join(name).to_str().expect("a path of letters").to_owned();
    let shown = Command::new(env!("CARGO_BIN_EXE_squall")).args(["show", "chained-replicas"]).output();
    let text = String::from_utf8(shown.expect("squall can be run").stdout).expect("text");
    #[allow(clippy::disallowed_methods, reason = "a person writes this file")]
    std::fs::write(at("strict.toml"), text.replace("at_least = \"5s\"", "at_least = \"900s\""))
        .expect("the file can be written");
    let output = hunt(&[&at("strict.toml"), "--seeds", "1..4", "--out", &at("out")]);
    assert_eq!(output.status.code(), Some(1));
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(told.contains("4 seeds; squall run") && !told.contains("never    "), "{told}");
    assert!(directory.path().join("out/strict-seed-1/report.html").exists());
    #[allow(clippy::disallowed_methods, reason = "a CI system reads what squall wrote")]
    let kept = std::fs::read(at("out/hunt.json")).expect("a result");
    let kept: Value = serde_json::from_slice(&kept).expect("JSON");
    assert_eq!(kept["findings"][0]["count"], 4);
}

const NO_LOSS: &str = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
sentinel = [{ config = { down-after-milliseconds = 1000 } }]
clients = [{ count = 2, work.rate = 5 }]
expect = [{ measure = "lost-writes", at_most = 0 }]
"#;

#[test]
fn a_finding_names_what_has_lost_the_writes_and_not_what_else_has_happened() {
    let harmless = r#"{ at = "1s", for = "200ms", fault = "pause", node = "b" }"#;
    let order = r#"operator = [{ at = "4s", do = "promote", node = "b" }, { at = "6s", do = "replicate", node = "a", of = "b" }]"#;
    let crash = r#"{ at = "4s", for = "1s", fault = "crash", node = "a" }"#;
    let pair = NO_LOSS.replace("sentinel =", "server = { save = '', appendonly = false }\n#");
    let pair = pair.replace("work.rate = 5", "work = { rate = 5, write_to = ['a', 'b'] }");
    for (course, cause) in [
        (format!("fault = [{harmless}]\n{order}"), "the order `promote`"),
        (format!("fault = [{harmless}, {crash}]\ncompatible = 'redis'"), "the fault `crash`"),
    ] {
        let (status, said) = squall_in(&folder_with(&format!("{pair}{course}")), "hunt s.toml --seeds 1..2");
        assert!(status == 1 && said.contains(&format!("2 seeds at {cause}; squall run")), "{said}");
        assert!(!said.contains("seeds with `lost-writes`"), "{said}");
    }
    let tolerant = format!("{}{order}", pair.replace("at_most = 0", "at_most = 1000"));
    let (_, said) = squall_in(&folder_with(&tolerant), "hunt s.toml --seeds 1");
    assert!(said.contains("1 seeds with `lost-writes`; squall run"), "{said}");
}

#[test]
fn show_prints_the_file_that_a_seed_of_a_hunt_plays() {
    let (status, shown) = squall_in(&folder_with(NO_LOSS), "show s.toml --random-faults --seed 3");
    assert_eq!(status, 0, "{shown}");
    let trace_of = |scenario: &str, options: &str| {
        let (_, said) = squall_in(&folder_with(scenario), &format!("run s.toml --seed 3 --json{options}"));
        let report = serde_json::Deserializer::from_str(&said).into_iter::<Value>().next();
        report.and_then(Result::ok).unwrap_or_else(|| panic!("{said}"))["trace"]["hash"].clone()
    };
    assert_eq!(trace_of(&shown, ""), trace_of(NO_LOSS, " --random-faults"));
    assert_ne!(trace_of(&shown, ""), trace_of(NO_LOSS, ""));
}

#[test]
#[ignore = "slow"]
fn the_merged_shards_of_a_hunt_equal_the_hunt_of_one_machine() {
    // Real time differs between any two hunts.
    let without_times = |junit: &str| {
        let words = junit.split([' ', '>']).filter(|word| !word.starts_with("time="));
        Vec::from_iter(words).join(" ")
    };
    for (hunt, status) in [("s.toml --seeds 1..10", 1), ("swarm --seeds 1..3", 0)] {
        let folder = folder_with(NO_LOSS);
        let (alone, said) = squall_in(&folder, &format!("hunt {hunt} --out alone --junit alone/junit.xml"));
        assert_eq!(alone, status, "{said}");
        for shard in 0..4 {
            squall_in(&folder, &format!("hunt {hunt} --shard {shard}/4 --out shards/{shard}"));
        }
        #[allow(clippy::disallowed_methods, reason = "a merge needs no scenario")]
        std::fs::remove_file(folder.path().join("s.toml")).expect("the file is there");
        let (merged, told) = squall_in(&folder, "merge shards --out merged --junit merged/junit.xml");
        assert_eq!(merged, status, "{told}");
        assert!(told.lines().all(|line| said.contains(line)), "{said}\n{told}");
        let [alone, merged] = ["alone", "merged"].map(|name| files_in(&folder.path().join(name)));
        assert_eq!(Vec::from_iter(alone.keys()), Vec::from_iter(merged.keys()));
        assert_eq!(merged.keys().any(|path| path.ends_with("/report.html")), status == 1);
        for (path, text) in &alone {
            assert_eq!(without_times(text), without_times(&merged[path]), "{path}");
        }
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the test changes files as an accident would")]
fn a_merge_refuses_shards_that_are_not_those_of_one_job() {
    let scenario = "node = [{ name = 'a' }]\nclients = [{ work.rate = 5 }]\nfaults.duration = '2s'\n\
                    fault = [{ at = '500ms', for = '500ms', fault = 'pause', node = 'a' }]\n";
    let folder = folder_with(scenario);
    let shard = |out: &str, words: &str| {
        let (status, said) = squall_in(&folder, &format!("{words} --out {out}"));
        assert_eq!(status, 0, "{said}");
    };
    shard("first", "hunt s.toml --seeds 1..2 --shard 0/2");
    shard("second", "hunt s.toml --seeds 1..2 --shard 1/2");
    shard("again", "hunt s.toml --seeds 1..2 --shard 0/2");
    shard("third", "hunt s.toml --seeds 1..2 --shard 1/3");
    shard("longer", "hunt s.toml --seeds 1..3 --shard 1/2");
    shard("whole", "hunt s.toml --seeds 1");
    shard("study", "study s.toml --seeds 2 --shard 1/2");
    std::fs::write(folder.path().join("s.toml"), scenario.replace("2s", "3s")).expect("it can be written");
    shard("edited", "hunt s.toml --seeds 1..2 --shard 1/2");
    let second = files_in(&folder.path().join("second")).remove("shard.json").expect("it was written");
    for (name, text) in [
        ("cut", second[..second.len() / 2].to_owned()),
        ("older", second.replacen("\"version\":\"", "\"version\":\"0.", 1)),
        ("evicted", second.replace("\"was_interrupted\":false", "\"was_interrupted\":true")),
    ] {
        std::fs::create_dir(folder.path().join(name)).expect("it can be made");
        std::fs::write(folder.path().join(name).join("shard.json"), text).expect("it can be written");
    }
    for (folders, cause) in [
        ("first", "only 1 of 2 shards are there; missing: 1/2"),
        ("first second again", "shard 0/2 is there twice: in first and in again"),
        ("first third", "split into 2 shards, and the other into 3"),
        ("first longer", "`squall hunt s.toml --seeds 1..2` and `squall hunt s.toml --seeds 1..3`"),
        ("first study", "and `squall study s.toml --seeds 2`"),
        ("first edited", "their scenario files differ"),
        ("first whole", "whole: it has no shard.json"),
        ("first cut", "cut/shard.json is damaged"),
        ("first older", "has played this shard, and this is squall"),
        ("first evicted", "shard 1/2 was interrupted"),
    ] {
        let (status, said) = squall_in(&folder, &format!("merge {folders} --out merged"));
        assert!(status == 2 && said.contains(cause), "{folders}: {said}");
        assert!(!folder.path().join("merged").exists());
    }
    let (status, said) = squall_in(&folder, "merge first second --out second");
    assert!(status == 2 && said.contains("--out needs another one"), "{said}");
    assert_eq!(squall_in(&folder, "merge second first --out merged").0, 0);
}

#[test]
fn an_interrupted_hunt_leaves_its_results() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut child = Command::new(env!("CARGO_BIN_EXE_squall"))
        .args(["hunt", "swarm", "--for", "10m", "--out"])
        .arg(directory.path())
        .stdout(Stdio::piped())
        .spawn()
        .expect("squall can be run");
    // Without its signal handler, SIGINT would kill the process.
    let ready = (0..6_000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        catches_interrupts(child.id())
    });
    assert!(ready, "squall installed no handler of SIGINT within a minute");
    let killed = Command::new("kill").args(["-INT", &child.id().to_string()]).status();
    assert!(killed.expect("kill can be run").success());
    assert_eq!(child.wait().expect("squall ends").code(), Some(0));
    assert!(directory.path().join("hunt.json").exists());
}

#[allow(clippy::disallowed_methods, reason = "the kernel tells about a process in a file")]
fn catches_interrupts(process: u32) -> bool {
    let status = std::fs::read(format!("/proc/{process}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status).into_owned();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let bits = caught.and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok()).unwrap_or(0);
    bits >> 1 & 1 == 1
}
