//! The signatures of failures: how hunts group by them and set known ones aside, and how shrinking keeps one.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "the scenarios and the known findings are real files")]

use serde_json::{Value, json};
use squall_scenarios::Signature;

use crate::guests::{project, require, squall, text};

const EXPIRY: &str = "the time of expiry of a key of type string differs at the replica";
const MISSING: &str = "a key of type list is missing at the replica";
/// The replica is writable, and gets two changes of its own among commands that do not matter.
const TWO_DIFFERENCES: &str = "
    [[node]]
    name = 'b'
    replica_of = 'a'
    [server]
    repl-diskless-sync-delay = 0
    replica-read-only = false
    [faults]
    duration = '1s'
    [[operator]]
    at = '100ms'
    do = 'pipeline'
    node = 'a'
    commands = [['SET', 'text', '{bytes 5}', 'EX', '100'], ['NOTHING'], ['RPUSH', 'list', '1'], ['INCR', 'number']]
    [[operator]]
    at = '500ms'
    do = 'pipeline'
    node = 'b'
    commands = [['GET', 'text'], ['EXPIRE', 'text', '200'], ['DEL', 'list']]";

#[test]
fn a_symptom_is_the_same_at_other_machines_and_with_other_numbers() {
    let of = |text| Signature::of_text(text).text;
    assert_eq!(of("a1 marks 10.0.0.3:6379 as failed after 30 s"), "* marks * as failed after *");
    assert_eq!(of("b does not answer"), of("c2 does not answer"));
    let lines = "4:M 01 Jan 2026 00:00:40.979 * Running | 4:M 01 Jan 2026 00:00:40.979 # Bad line 7";
    let ended =
        format!("b does not answer; redis on b has ended (exit status: 1) after these lines: {lines}");
    assert_eq!(Signature::of_text(&ended).text, "the server ends with: Bad line *");
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn a_known_finding_hides_no_other_of_the_same_seed() {
    require("redis-server --version");
    let folder = project(TWO_DIFFERENCES);
    let hunt = |known: &str| {
        std::fs::write(folder.path().join("known.toml"), known).expect("a file");
        let line = "hunt scenario.toml --server redis-server --seeds 1 --known known.toml --json";
        let output = squall(folder.path(), &Vec::from_iter(line.split(' ')));
        let summary: Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
        let column = |rows: &str, name: &str| {
            Value::from_iter(summary[rows].as_array().into_iter().flatten().map(|row| row[name].clone()))
        };
        json!([
            output.status.code(),
            summary["failed"],
            column("findings", "signature"),
            column("known", "title")
        ])
    };
    let entry = |about, signature, commands| {
        format!("[[known]]\nabout = '{about}'\nsignature = '{signature}'\ncommands = [{commands}]\n")
    };
    assert_eq!(hunt(""), json!([1, 1, [MISSING, EXPIRY], []]));
    // No EXPIRE has named the list, so the second entry does not cover it.
    let first = entry("one", "* of type string *", "") + &entry("two", MISSING, "'expire'");
    assert_eq!(hunt(&first), json!([1, 1, [MISSING], ["one"]]));
    let both = entry("one", EXPIRY, "") + &entry("two", MISSING, "'del'");
    assert_eq!(hunt(&both), json!([0, 0, [], ["one", "two"]]));
    // No line has DEL before GET, so the second entry is about other scenarios.
    let with_lines = |about, signature, lines| entry(about, signature, "") + &format!("lines = [{lines}]\n");
    let narrow = with_lines("one", EXPIRY, "'GET*DEL'") + &with_lines("two", MISSING, "'RPUSH', 'DEL*GET'");
    assert_eq!(hunt(&narrow), json!([1, 1, [MISSING], ["one"]]));
}

#[test]
#[ignore = "slow, and needs ptrace and redis-server"]
fn shrinking_keeps_the_chosen_signature_and_only_its_commands() {
    require("redis-server --version");
    let folder = project(TWO_DIFFERENCES);
    let shrink = |signature| {
        squall(
            folder.path(),
            &["shrink", "scenario.toml", "--server", "redis-server", "--signature", signature],
        )
    };
    let shrunk = String::from_utf8_lossy(&shrink(EXPIRY).stdout).into_owned();
    let pipelines = Vec::from_iter(shrunk.lines().filter_map(|line| line.strip_prefix("commands = ")));
    assert_eq!(
        pipelines,
        [r#"[["SET", "text", "{bytes 5}", "EX", "100"]]"#, r#"[["EXPIRE", "text", "200"]]"#]
    );
    let refusal = text(&shrink("another"));
    assert!(refusal.contains(&format!("but with: {MISSING}; {EXPIRY}")), "{refusal}");
}
