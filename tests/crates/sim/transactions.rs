//! Tests of the checker of transactions: a small history for each anomaly, and generated histories.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_clock::Mono;
use squall_sim::checkers::{TransactionAnomaly, TransactionReport, check_transactions};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Action, Answer, History, ListAccess, OpId, Outcome};

const ACKNOWLEDGED: Outcome = Outcome::Done(Answer::Acknowledged);

fn unknown() -> Outcome {
    Outcome::Unknown("timeout".to_owned())
}

/// A history under construction. Its transactions are numbered from 1.
#[derive(Default)]
struct Script {
    history: History,
    final_lists: BTreeMap<String, Vec<u64>>,
}

fn append(list: &str, element: u64) -> ListAccess {
    ListAccess::Append { list: list.to_owned(), element }
}

fn read(list: &str, elements: &[u64]) -> ListAccess {
    ListAccess::Read { list: list.to_owned(), elements: Some(elements.to_vec()) }
}

impl Script {
    fn run(self, client: &str, [from, to]: [u64; 2], outcome: Outcome, accesses: &[ListAccess]) -> Script {
        let id = self.history.invoke(client, "a", "key", Action::Change, Mono(from));
        self.history.record_transaction(id, accesses.to_vec());
        self.history.complete(id, outcome, Mono(to));
        self
    }

    /// Adds an acknowledged transaction that has a client of its own, and is concurrent with all others.
    fn concurrent(self, accesses: &[ListAccess]) -> Script {
        let client = format!("c{}", self.history.len());
        self.run(&client, [0, 1_000], ACKNOWLEDGED, accesses)
    }

    fn at_the_end(mut self, list: &str, elements: &[u64]) -> Script {
        self.final_lists.insert(list.to_owned(), elements.to_vec());
        self
    }

    fn check(&self) -> TransactionReport {
        check_transactions(&self.history.operations(), &self.history.transactions(), &self.final_lists)
    }

    /// Each finding as its name and its transactions, such as `G0 1 2`.
    fn findings(&self) -> Vec<String> {
        let report = self.check();
        let words = |anomaly: &TransactionAnomaly| {
            let numbers: Vec<String> = anomaly.transactions.iter().map(|id| id.0.to_string()).collect();
            format!("{} {}", anomaly.name(), numbers.join(" "))
        };
        report.cycles.iter().chain(&report.anomalies).map(words).collect()
    }
}

#[test]
fn appends_in_opposite_orders_are_g0() {
    let script = Script::default()
        .concurrent(&[append("x", 1), append("y", 1)])
        .concurrent(&[append("x", 2), append("y", 2)])
        .at_the_end("x", &[1, 2])
        .at_the_end("y", &[2, 1]);
    assert_eq!(script.findings(), ["G0 1 2"]);
    assert_eq!(
        script.check().cycles[0].reasons,
        [
            "#1 comes before #2: #2 appended 2 to x after #1 had appended 1 (ww)",
            "#2 comes before #1: #1 appended 1 to y after #2 had appended 2 (ww)"
        ]
    );
}

#[test]
fn a_read_of_a_refused_append_is_g1a() {
    let script = Script::default()
        .run("c", [0, 10], Outcome::Refused("READONLY".to_owned()), &[append("x", 1)])
        .concurrent(&[read("x", &[1])]);
    assert_eq!(script.findings(), ["G1a 2 1"]);
}

#[test]
fn a_read_between_two_appends_of_a_transaction_is_g1b() {
    let script =
        Script::default().concurrent(&[append("x", 1), append("x", 2)]).concurrent(&[read("x", &[1])]);
    assert_eq!(script.findings(), ["G1b 2 1"]);
}

#[test]
fn transactions_that_read_each_other_are_g1c() {
    let script = Script::default()
        .concurrent(&[append("x", 1), read("y", &[2])])
        .concurrent(&[append("y", 2), read("x", &[1])]);
    assert_eq!(script.findings(), ["G1c 1 2"]);
}

#[test]
fn read_skew_is_g_single() {
    let script = Script::default()
        .concurrent(&[append("x", 1), append("y", 1)])
        .concurrent(&[read("x", &[]), read("y", &[1])])
        .at_the_end("x", &[1]);
    assert_eq!(script.findings(), ["G-single 2 1"]);
    assert_eq!(
        script.check().cycles[0].reasons,
        [
            "#2 comes before #1: #2 read x without 1, which #1 appended (rw)",
            "#1 comes before #2: #2 read y with 1, which #1 appended (wr)"
        ]
    );
}

#[test]
fn write_skew_is_g2() {
    let script = Script::default()
        .concurrent(&[read("x", &[]), append("y", 1)])
        .concurrent(&[read("y", &[]), append("x", 2)])
        .at_the_end("x", &[2])
        .at_the_end("y", &[1]);
    assert_eq!(script.findings(), ["G2 1 2"]);
}

#[test]
fn a_stale_read_needs_the_order_of_its_process_or_of_real_time() {
    let stale_read = |client, times| {
        Script::default()
            .run("writer", [0, 10], ACKNOWLEDGED, &[append("x", 1)])
            .run("writer", [11, 12], ACKNOWLEDGED, &[append("y", 2)])
            .run(client, times, ACKNOWLEDGED, &[read("x", &[])])
            .at_the_end("x", &[1])
            .findings()
    };
    assert_eq!(stale_read("writer", [20, 30]), ["G-single-process 3 1"]);
    assert_eq!(stale_read("other", [20, 30]), ["G-single-realtime 3 1"]);
    assert!(stale_read("other", [10, 30]).is_empty(), "the read did not begin after the acknowledgement");
}

#[test]
fn a_transaction_has_to_agree_with_itself() {
    let findings = |accesses: &[ListAccess]| Script::default().concurrent(accesses).findings();
    assert_eq!(findings(&[append("x", 1), read("x", &[])]), ["internal 1"]);
    assert_eq!(findings(&[read("x", &[1]), append("x", 1)]), ["internal 1"]);
    assert!(findings(&[read("x", &[]), append("x", 1), read("x", &[1])]).is_empty());

    let unrepeatable =
        Script::default().concurrent(&[append("x", 1)]).concurrent(&[read("x", &[1]), read("x", &[])]);
    assert_eq!(unrepeatable.findings(), ["internal 2"]);
    let reordered = Script::default().concurrent(&[append("x", 1), append("x", 2)]).at_the_end("x", &[2, 1]);
    assert_eq!(reordered.findings(), ["internal 1"]);
}

#[test]
fn reads_that_are_no_prefixes_of_each_other_are_incompatible() {
    let script = Script::default()
        .concurrent(&[append("x", 1)])
        .concurrent(&[append("x", 2)])
        .concurrent(&[read("x", &[1])])
        .concurrent(&[read("x", &[2])]);
    assert_eq!(script.findings(), ["incompatible-order 3 4"]);
}

#[test]
fn duplicates_and_unknown_elements_are_found() {
    let reading =
        |elements| Script::default().concurrent(&[append("x", 1)]).concurrent(&[read("x", elements)]);
    assert_eq!(reading(&[1, 1]).findings(), ["duplicate-element 2 1"]);
    assert_eq!(reading(&[1, 7]).findings(), ["unknown-element 2"]);
}

#[test]
fn a_committed_append_that_is_missing_at_the_end_is_lost() {
    let script = Script::default()
        .concurrent(&[append("x", 1)])
        .run("unseen", [0, 10], unknown(), &[append("x", 2)])
        .run("half", [0, 10], unknown(), &[append("x", 3), append("y", 4)])
        .at_the_end("x", &[])
        .at_the_end("y", &[4]);
    assert_eq!(script.findings(), ["lost-append 1", "lost-append 3"]);
    assert_eq!(script.check().lost, [OpId(1)]);
}

#[test]
fn a_transaction_of_unknown_outcome_may_commit_late_but_not_early() {
    let late = Script::default()
        .run("c", [0, 10], unknown(), &[append("x", 1), read("x", &[9])])
        .run("c", [20, 30], ACKNOWLEDGED, &[read("x", &[])])
        .at_the_end("x", &[1]);
    assert!(late.findings().is_empty());
    let early = Script::default().run("c", [0, 10], ACKNOWLEDGED, &[read("x", &[1])]).run(
        "d",
        [20, 30],
        unknown(),
        &[append("x", 1)],
    );
    assert_eq!(early.findings(), ["G1c-realtime 2 1"]);
}

#[test]
fn each_component_is_explained_by_its_shortest_cycle() {
    // 1, 2, 3 and 4 form a ring, and 3 and 4 also read each other. 5 and 6 have nothing to do with them.
    let script = Script::default()
        .concurrent(&[append("a", 1), read("d", &[1])])
        .concurrent(&[append("b", 1), read("a", &[1])])
        .concurrent(&[append("c", 1), read("b", &[1]), read("d", &[1])])
        .concurrent(&[append("d", 1), read("c", &[1])])
        .concurrent(&[append("x", 1), read("y", &[1])])
        .concurrent(&[append("y", 1), read("x", &[1])]);
    assert_eq!(script.findings(), ["G1c 3 4", "G1c 5 6"]);
}

/// Runs transactions one after another on lists that are retired as in the workload. Their clients see overlapping intervals,
/// refusals and unknown outcomes. A share of the reads is `stale`: it lacks the last element.
fn serial_history(rng: &mut ChaCha8Rng, count: u64, stale: f64) -> Script {
    const CLIENTS: u64 = 5;
    const STEP: u64 = 10;
    let mut script = Script::default();
    let mut lists: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for number in 0..count {
        let (outcome, is_applied) = match below(rng, 10) {
            0 => (Outcome::Refused("READONLY".to_owned()), false),
            1 => (unknown(), chance(rng, 0.5)),
            _ => (ACKNOWLEDGED, true),
        };
        let mut accesses = Vec::new();
        for position in 0..=below(rng, 4) {
            let name = (number / 16 + below(rng, 4)).to_string();
            let list = lists.entry(name.clone()).or_default();
            if chance(rng, 0.5) {
                let element = number * 10 + position;
                list.extend(is_applied.then_some(element));
                accesses.push(append(&name, element));
            } else {
                let missed = usize::from(chance(rng, stale));
                accesses.push(read(&name, &list[..list.len().saturating_sub(missed)]));
            }
        }
        let applied_at = (number + CLIENTS) * STEP;
        let invoked = applied_at - below(rng, 2 * STEP);
        // A client may give up before its transaction is applied.
        let completed = if outcome == unknown() { invoked } else { applied_at + below(rng, 2 * STEP) };
        script = script.run(&format!("c{}", number % CLIENTS), [invoked, completed], outcome, &accesses);
    }
    Script { final_lists: lists, ..script }
}

#[test]
fn serial_histories_show_nothing() {
    for seed in 1..=200 {
        let script = serial_history(&mut seeded_rng(seed, "serial history", 0), 200, 0.0);
        assert_eq!(script.findings(), [""; 0], "seed {seed}");
    }
}

/// A checker that took quadratic time, or recursed along a path, would not get through this history.
#[test]
fn a_long_history_with_stale_reads_is_explained_by_short_cycles() {
    let report = serial_history(&mut seeded_rng(1, "long history", 0), 50_000, 0.2).check();
    assert!(report.cycles.len() > 100, "{} cycles", report.cycles.len());
    for cycle in &report.cycles {
        assert!((2..=12).contains(&cycle.transactions.len()), "{cycle:?}");
    }
}
