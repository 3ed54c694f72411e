//! `[random_faults]`: what a seed draws for each set-up, and which values are refused.

use squall_scenario_format::file::Order;
use squall_scenario_format::random_faults::Kind;
use squall_scenarios::generate::{random_faults_as_toml, with_random_faults};
use squall_scenarios::{RunOptions, Scenario, SquallRules, play};
use squall_sim::{Fault, FaultStep};

const SINGLE: &str = "node = [{ name = 'a' }]";
const REPLICAS: &str =
    "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }, { name = 'c', replica_of = 'a' }]";
const SENTINELS: &str =
    "sentinel = [{ config = { down-after-milliseconds = 1000, failover-timeout = 3000 } }]";
const CLUSTER: &str = "cluster = { primaries = 3, replicas = 1 }\nserver.cluster-node-timeout = 1000";
const SITES: &str =
    "site = [{ name = 'x', nodes = ['x1', 'x2', 'x3'], group = true }, { name = 'y', nodes = ['y1'] }]";
const CLIENT: &str = "clients = [{ work = { rate = 1 } }]";

fn read(lines: &[&str]) -> Scenario {
    Scenario::read("s.toml", &lines.join("\n"), &SquallRules).unwrap_or_else(|error| panic!("{error}"))
}

fn faults(lines: &[&str], seed: u64) -> Vec<FaultStep> {
    with_random_faults(&read(lines), seed).faults.iter().map(|step| step.get_ref().clone()).collect()
}

fn assert_passes(lines: &[&str], seed: u64) {
    let report = play("s", &read(lines), RunOptions::verdict(seed)).expect("nothing panics");
    assert!(report.passed(), "{lines:?}\n{report}");
}

#[test]
fn a_partition_every_twenty_seconds_for_an_hour() {
    let file =
        [REPLICAS, "faults.duration = '1h'", "random_faults = { kinds = ['partition'], every = '20s' }"];
    let steps = faults(&file, 1);
    assert_eq!(steps.len(), 180);
    for (number, step) in (0..).zip(&steps) {
        let end = step.at.0 + step.lasting.expect("it ends").0;
        assert!(
            number * 20_000 <= step.at.0.as_millis() && end.as_millis() < (number + 1) * 20_000,
            "{step:?}"
        );
        assert!(matches!(&step.fault, Fault::Partition { right, .. } if right.len() > 1), "{step:?}");
    }
    assert_eq!(steps, faults(&file, 1));
    assert_ne!(steps, faults(&file, 2));
}

#[test]
fn lengths_and_numbers_of_victims_are_those_that_the_file_asks_for() {
    for (target, victims) in [("one", 1), ("minority", 2), ("majority", 4), ("all", 6)] {
        let section =
            format!("random_faults = {{ kinds = ['pause'], targets = ['{target}'], for = ['2s', '3s'] }}");
        let steps = faults(&[CLUSTER, &section], 1);
        assert_eq!(steps.len(), 6 * victims);
        let mut lengths = steps.iter().map(|step| step.lasting.expect("it ends").0.as_millis());
        assert!(lengths.all(|length| (2_000..=3_000).contains(&length)), "{steps:?}");
    }
}

#[test]
fn steps_hit_only_the_named_machines_and_programs_get_no_faults_of_disks() {
    let section = "random_faults = { nodes = ['a', 'program'], steps = 200 }";
    let steps = faults(&["node = [{ name = 'a' }, { name = 'b' }]", "program = [{ run = 'x' }]", section], 1);
    let disks =
        |name| steps.iter().any(|step| matches!(&step.fault, Fault::Disk { node, .. } if node == name));
    assert!(steps.len() == 200 && disks("a") && !disks("program"));
    let mut names = steps.iter().flat_map(|step| <[_; 2]>::from(step.fault.sides()).concat());
    assert!(names.all(|name| ["a", "program", "*"].contains(&name)));
}

#[test]
fn each_kind_is_drawn_and_what_is_shown_is_a_valid_part_of_a_file() {
    for (_, name) in Kind::named() {
        let scenario = read(&[CLUSTER, &format!("random_faults = {{ kinds = ['{name}'], steps = 5 }}")]);
        let shown = read(&[CLUSTER, &random_faults_as_toml(&scenario, 1).expect("it has the section")]);
        assert!(shown.faults.len() + shown.operator.len() >= 5, "{name}");
        assert_eq!(shown.fault_plan(), with_random_faults(&scenario, 1).fault_plan());
    }
}

#[test]
#[ignore = "slow"]
fn every_setup_recovers_from_an_empty_section() {
    let setups: [&[&str]; 6] =
        [&[SINGLE], &[REPLICAS], &[REPLICAS, SENTINELS], &[REPLICAS, "group = true"], &[CLUSTER], &[SITES]];
    for (seed, setup) in (1..).zip(setups) {
        let file = [setup, &[CLIENT, "[random_faults]"]].concat();
        let drawn = with_random_faults(&read(&file), seed).into_owned();
        assert!(drawn.faults.len() + drawn.operator.len() >= 6, "{setup:?}");
        assert_passes(&file, seed);
    }
}

#[test]
fn faults_of_the_primary_follow_each_failover() {
    let section =
        "random_faults = { kinds = ['pause'], targets = ['primary'], every = '30s', for = '8s', steps = 3 }";
    let expected = "expect = [{ measure = 'promotions', at_least = 3 }]";
    assert_passes(&[REPLICAS, SENTINELS, CLIENT, section, expected], 1);
}

#[test]
fn planned_failovers_promote_a_replica_in_every_setup() {
    let section = "random_faults = { kinds = ['failover'], every = '10s', steps = 2 }";
    let expected = "expect = [{ measure = 'promotions', at_least = 2 }]";
    let setups: [&[&str]; 4] = [&[REPLICAS], &[REPLICAS, SENTINELS], &[REPLICAS, "group = true"], &[CLUSTER]];
    for setup in setups {
        assert_passes(&[setup, &[CLIENT, section, expected]].concat(), 1);
    }
}

#[test]
fn a_file_with_orders_of_its_own_gets_no_failovers_unless_it_asks() {
    let own = "operator = [{ at = '1s', do = 'failover', node = 'b1' }]";
    let orders = |lines: &[&str]| {
        let drawn = with_random_faults(&read(lines), 1).into_owned();
        drawn.operator.iter().filter(|step| matches!(step.get_ref().order, Order::Failover { .. })).count()
    };
    assert_eq!(orders(&[CLUSTER, own, "random_faults.steps = 200"]), 1);
    assert!(orders(&[CLUSTER, "random_faults.steps = 200"]) > 1);
}

#[test]
fn bad_values_are_refused_at_their_line() {
    for (field, reason) in [
        ("steps = 1000000000", "at most 10000 random faults"),
        ("every = '1ms'", "makes 60000 faults"),
        ("every = '0s'", "at least 1ms"),
        ("every = '2m'", "all faults end after"),
        ("for = ['5s', '1s']", "begin with the shorter"),
        ("for = '2m'", "longer than"),
        ("for = 5", "a duration such as"),
        ("kinds = ['partitoin']", "`partition`?"),
        ("kinds = ['ring']", "at least 4 machines"),
        ("kinds = ['failover']", "a primary with a replica"),
        ("targets = ['replica']", "needs a replica"),
        ("nodes = ['z']", "no machine called `z`"),
    ] {
        let text = format!("{SINGLE}\nfaults.duration = '1m'\n[random_faults]\n{field}");
        let error = Scenario::read("s.toml", &text, &SquallRules).expect_err(field);
        assert!(error.to_string().contains(reason) && error.line >= 3, "{error}");
    }
}
