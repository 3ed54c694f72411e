//! The manager of a cluster whose shards share the `maxmemory` of one server.

use squall_scenarios::{AllMeasures, RunOptions, Scenario, play};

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
    let scenario = Scenario::read("full.toml", text, &AllMeasures).expect("it is valid");
    let report = play("full", &scenario, RunOptions::default()).unwrap_or_else(|error| panic!("{error}"));
    assert!(report.passed(), "{report}");
}
