//! Tests of operator orders that no built-in scenario covers.

use squall_scenarios::{Report, RunOptions, Scenario, SquallRules, play};

/// Two primaries. One is told to migrate a slot, and nothing completes the migration.
fn slot_left_open(then: &str) -> Report {
    let text = format!(
        "title = \"a slot is opened\"\n\
         [cluster]\nprimaries = 2\nreplicas = 0\n\
         [[operator]]\nat = \"1s\"\ndo = \"send-once\"\nnode = \"primary of shard 1\"\n\
         words = [\"CLUSTER\", \"SETSLOT\", \"7\", \"MIGRATING\", \"{{id primary of shard 2}}\"]\n\
         {then}\n\
         [faults]\nduration = \"2s\"\n[recovery]\nwithin = \"10s\"\n"
    );
    played(&text, 3)
}

fn played(text: &str, seed: u64) -> Report {
    let scenario = Scenario::read("operators.toml", text, &SquallRules)
        .unwrap_or_else(|error| panic!("{error}\n{text}"));
    let options = RunOptions { seed, ..RunOptions::default() };
    play("operators", &scenario, options).unwrap_or_else(|failure| panic!("{failure}"))
}

#[test]
fn a_slot_that_was_opened_stays_open_until_an_operator_closes_it() {
    let left = slot_left_open("");
    assert!(!left.passed() && left.to_string().contains("has slot 7 open"), "{left}");
    let closed = slot_left_open("[[operator]]\nat = \"2s\"\ndo = \"close\"\nslot = 7");
    assert!(closed.passed(), "{closed}");
}

/// The replica missed so much that it needs the whole dataset, so it receives no earlier commands.
#[test]
fn a_replica_that_was_away_when_a_slot_was_closed_does_not_keep_it_open() {
    let text = r#"
        title = "a slot is closed behind a replica's back"
        [cluster]
        primaries = 3
        replicas = 1
        [server]
        repl-backlog-size = "16kb"
        repl-timeout = 3
        repl-ping-replica-period = 1
        repl-diskless-sync-delay = 0
        [[clients]]
        name = "w"
        count = 1
        work = { kind = "registers", rate = 100, value = "500" }
        [[operator]]
        at = "1s"
        do = "send"
        node = "a1"
        words = ["CLUSTER", "SETSLOT", "7", "MIGRATING", "{id a2}"]
        [[fault]]
        at = "2s"
        for = "10s"
        fault = "partition"
        left = ["b1"]
        right = ["*"]
        [[operator]]
        at = "8s"
        do = "send"
        node = "a1"
        words = ["CLUSTER", "SETSLOT", "7", "STABLE"]
        [faults]
        duration = "14s"
        [recovery]
        within = "30s"
        [[expect]]
        measure = "refused-partial-resyncs"
        at_least = 1
    "#;
    let report = played(text, RunOptions::default().seed);
    assert!(report.passed(), "{report}");
}

#[test]
fn a_failed_recovery_names_the_node_that_pools_have_filled() {
    let report = played(
        "node = [{ name = 'a' }]\nserver.maxclients = 10\nfaults.duration = '1s'\nrecovery.within = '2s'\n\
         clients = [{ work = { rate = 100, in_flight = 20, batch = 20, pool = true } }]",
        1,
    );
    assert!(report.failures[0].text.contains("a has reached `maxclients`"), "{report}");
}

/// A write takes 200 ms, so the transaction takes twice the operator's usual timeout.
#[test]
fn a_slow_transaction_is_executed_once() {
    let commands = ["['INCR', 'n']"; 10].join(", ");
    // The script fails unless the counter has this value, and its order then stays unfinished.
    let report = played(
        &format!(
            "node = [{{ name = 'a' }}]\nchange_cost = '200ms'\nfaults.duration = '8s'\nrecovery.within = '5s'\n\
             [[operator]]\nat = '1s'\ndo = 'transaction'\nnode = 'a'\ncommands = [{commands}]\n\
             [[operator]]\nat = '6s'\ndo = 'send'\nnode = 'a'\n\
             words = ['EVAL', 'assert(redis.call(\"GET\", \"n\") == \"10\")', '0']\n\
             [[expect]]\nmeasure = 'unfinished-orders'\nat_most = 0"
        ),
        1,
    );
    assert!(report.passed(), "{report}");
}
