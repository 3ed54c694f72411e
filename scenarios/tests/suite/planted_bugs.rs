//! Planted bugs: their switches, and the summary of who found them.

use std::time::Duration;

use squall_scenarios::planted::score::{BugResult, Score};
use squall_scenarios::planted::switches::{READER, with_switches};
use squall_scenarios::planted::{Bug, PlantedBug};

const SOURCE: &str = "\
impl Voter {
pub(crate) fn judges(
    &self,
    votes: usize,
) -> bool {
    let voters = self.voters;
    votes > voters / 2
}

const fn counts(&self) -> bool { true }
}
";

fn bug(name: &str, find: &str, replace: &str) -> PlantedBug {
    let text = |text: &str| text.to_owned();
    let (find, replace) = (text(find), text(replace));
    let bug = Bug { tells: text("A lie."), file: text("voter.rs"), find, replace, ..Bug::default() };
    PlantedBug { name: text(name), bug }
}

fn switched(bugs: &[PlantedBug]) -> Result<String, String> {
    let changes: Vec<_> = bugs
        .iter()
        .flat_map(|planted| planted.changes().into_iter().map(move |change| (planted, change)))
        .collect();
    with_switches(SOURCE, &changes)
}

#[test]
fn each_bug_of_a_function_gets_its_own_body() {
    let bugs = [bug("half", "votes > voters", "votes >= voters"), bug("all", "self.voters", "0")];
    let text = switched(&bugs).expect("both lie in a body");
    let expected = "\
) -> bool {
if is_planted(\"all\") {
    let voters = 0;
    votes > voters / 2
} else if is_planted(\"half\") {
    let voters = self.voters;
    votes >= voters / 2
} else {
    let voters = self.voters;
    votes > voters / 2
}
}
";
    assert!(text.contains(expected), "{text}");
    assert!(text.ends_with(READER));
}

#[test]
fn changes_outside_of_functions_are_rejected() {
    assert!(switched(&[bug("signature", "votes: usize", "votes: u64")]).is_err());
    assert!(switched(&[bug("nowhere", "nobody", "somebody")]).is_err());
}

#[test]
fn undetected_bugs_count_as_detected_last() {
    let result = |seconds: Option<u64>| BugResult {
        by_scenarios: true,
        by_invariant: seconds.is_some(),
        by_swarm: seconds == Some(1),
        by_hunt: seconds.map(Duration::from_secs),
        ..BugResult::default()
    };
    let results = vec![result(None), result(Some(1)), result(Some(30))];
    let mut score = Score { hunt_limit: Some(Duration::from_secs(60)), results };
    assert_eq!(score.median(), Some(Duration::from_secs(30)));
    let text = score.to_string();
    let rows: Vec<&str> =
        text.lines().map(|line| line.split("  ").last().unwrap_or_default().trim()).collect();
    assert_eq!(
        rows,
        ["3 of 3", "2 of 3", "0 of 3", "0 of 3", "1 of 3", "1 of 3", "1 of 3", "2 of 3", "median 30.0 s"]
    );
    score.results.push(result(None));
    assert_eq!(score.median(), None);
}
