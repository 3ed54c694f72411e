//! Moves of slots that cannot finish as they were meant to. The cluster has to come to rest all the same.

use squall_scenarios::{RunOptions, Scenario, SquallRules, play};

fn assert_passes(text: &str) {
    let scenario = Scenario::read("moves.toml", text, &SquallRules).expect("it is valid");
    let report = play("moves", &scenario, RunOptions::default()).unwrap_or_else(|error| panic!("{error}"));
    assert!(report.passed(), "{report}");
}

/// All three keys belong to the first shard. The second is empty, but a move to it would fail again and again.
#[test]
fn the_plan_settles_when_one_shard_has_filled_the_server() {
    let text = "
        node = [{ name = 'a' }]
        operator = [
          { at = '1s', do = 'send-once', node = 'a', words = ['SETRANGE', 'b', '1000000', 'x'] },
          { at = '1s', do = 'send-once', node = 'a', words = ['SETRANGE', 'c', '1000000', 'x'] },
          { at = '1s', do = 'send-once', node = 'a', words = ['SETRANGE', 'f', '1000000', 'x'] },
          { at = '1s', do = 'send-once', node = 'a', words = ['CONFIG', 'SET', 'maxmemory', '3mb'] },
        ]
        faults.duration = '5s'
        recovery.within = '10s'
        [server]
        shards = 2
        cluster-enabled = true
        cluster-seeds = 'a:6379'
        cluster-expect = 2
        cluster-replicas = 0
        cluster-node-timeout = 500";
    assert_passes(text);
}

/// The replicas get the last step, but their primary is deposed before it hears of that.
#[test]
fn a_former_primary_closes_the_import_that_its_successor_has_finished() {
    let text = "
        cluster = { primaries = 3, replicas = 2, groups = true }
        server.cluster-node-timeout = 2000
        operator = [
          { at = '1s', do = 'send', node = 'a3', words = ['CLUSTER', 'SETSLOT', '0', 'IMPORTING', '{id a1}'] },
          { at = '2s', do = 'send-once', node = 'a3', words = ['CLUSTER', 'SETSLOT', '0', 'NODE', '{id a3}'] },
        ]
        fault = [{ at = '1990ms', for = '3s', fault = 'cut', from = ['b3', 'c3'], to = ['a3'] }]
        faults.duration = '6s'
        recovery.within = '10s'";
    assert_passes(text);
}

/// The machine of the source comes back as an empty node that owns no slot, while the keys are at its replica.
#[test]
fn the_operator_gives_no_slot_away_while_its_source_is_an_empty_node() {
    let text = "
        cluster = { primaries = 3, replicas = 2, groups = true, formed = 'from-files' }
        server = { cluster-node-timeout = 2000 }
        clients = [{ name = 'w', work = { kind = 'appends', rate = 20.0, slots = [0, 0], keys = 1 } }]
        fault = [
          { at = '1s', for = '200ms', fault = 'power-loss', node = 'a1', empty_disk = true },
          { at = '1s', for = '3s', fault = 'pause', node = 'b1' },
        ]
        operator = [{ at = '2s', do = 'reshard', from = 'primary of shard 1', to = 'primary of shard 3', slots = [0, 0] }]
        faults.duration = '8s'
        expect = [{ measure = 'lost-writes', at_most = 0 }]";
    assert_passes(text);
}
