//! Checks that every planted bug can still be applied, that its scenarios exist, and how their outcomes are judged.
//! Whether they detect it takes a build of the server; `cargo run --bin planted` checks that.

use std::path::Path;
use std::time::Duration;

use squall_scenarios::catalog::find_source;
use squall_scenarios::planted::score::{BugResult, Outcome, Score, time_limit};
use squall_scenarios::planted::{Bug, PlantedBug, switched_texts};

#[test]
fn every_planted_bug_can_still_be_planted() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace is above its crates");
    let all = PlantedBug::all(root).unwrap_or_else(|error| panic!("{error}"));
    assert!(all.len() > 5, "the planted bugs were not found");
    let mut faults = Vec::new();
    for planted in &all {
        faults.extend(switched_texts(std::slice::from_ref(planted), root).err());
        let unknown = planted.bug.caught_by.iter().filter_map(|name| find_source(name).err());
        faults.extend(unknown.map(|error| format!("{}: {error}", planted.name)));
        if planted.bug.caught_by.len() + planted.bug.node_tests.len() == 0 || planted.bug.tells.is_empty() {
            faults.push(format!("{}: says neither what it is nor who notices it", planted.name));
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
fn a_timeout_detects_only_a_bug_that_is_known_to_hang() {
    let outcomes = [Outcome::Caught("3: a write is lost".to_owned()), Outcome::TimedOut];
    let hanging = BugResult::of(&Bug { hangs: true, ..Bug::default() }, &outcomes);
    let other = BugResult::of(&Bug::default(), &outcomes);
    assert!(hanging.by_scenarios && !other.by_scenarios);
    let score = Score { hunt_limit: None, results: vec![hanging, other] }.to_string();
    let row = score.lines().find(|row| row.starts_with("timed out"));
    assert!(row.is_some_and(|row| row.ends_with(" 1 of 2")), "{score}");
}

#[test]
fn the_time_limit_grows_with_the_baseline() {
    assert_eq!(time_limit(Duration::from_secs(400)), Duration::from_secs(1_200));
}
