//! Which servers the sentinels promote by themselves, and which they leave alone.

use crate::failovers::EMPTY_REPLICA;
use crate::world::World;

const A: &str = "10.0.0.1";
const B: &str = "10.0.0.2";
const C: &str = "10.0.0.3";

/// What a server of Squall reports about the dataset with this one-letter name.
fn lineage(dataset: &str, epoch: u64) -> String {
    format!("dataset_id:{}\r\nlineage_epoch:{epoch}\r\n", dataset.repeat(40))
}

/// A has restarted with offset 100, and waits for its replicas. B has offset 200, and C has 150.
fn primary_that_catches_up() -> World {
    let mut world = World::new(3, 2);
    world.run_for(15);
    world.kill_server(A);
    world.restart_server(A);
    for (host, offset) in [(A, 100), (B, 200), (C, 150)] {
        let server = world.server(host);
        server.offset = offset;
        server.extra_info = lineage("a", 1);
        server.is_unlinked = true;
    }
    world.server(A).is_loading = true;
    world
}

#[test]
fn a_primary_that_catches_up_is_replaced_only_when_it_asks() {
    let mut world = primary_that_catches_up();
    // The replicas miss no writes meanwhile, so they do not become stale.
    world.run_for(30);
    assert!(!world.has_logged("+sdown master"));
    assert!(!String::from_utf8_lossy(&world.sentinels[0].file).contains("# stale-replica"));
    // The better priority of C does not outweigh the writes that the primary would fetch from B.
    world.server(C).extra_info.push_str("slave_priority:1\r\n");
    world.server(A).extra_info.push_str("needs_failover:1\r\n");
    world.run_while(5, |world| world.servers[A].primary.as_deref() != Some(B));
    assert_eq!(world.servers[B].orders, ["NO ONE"]);
}

#[test]
fn a_primary_that_asks_stays_up_if_the_replica_with_most_writes_cannot_be_promoted() {
    let mut world = primary_that_catches_up();
    world.server(B).extra_info.push_str("slave_priority:0\r\n");
    world.server(A).extra_info.push_str("needs_failover:1\r\n");
    world.run_for(30);
    assert!(!world.has_logged("+sdown master"), "{}", world.log.join("\n"));
}

#[test]
fn an_empty_primary_is_replaced_by_a_redis_replica_and_not_by_its_own_copy() {
    let mut world = World::new(3, 2);
    world.run_for(15);
    world.kill_server(A);
    world.restart_server(A);
    world.server(B).is_unlinked = true;
    for host in [A, C] {
        let server = world.server(host);
        server.history = "second".to_owned();
        server.offset = 500;
        server.extra_info = lineage("b", 9);
    }
    world.server(A).extra_info.push_str("needs_failover:1\r\n");
    world.run_while(10, |world| world.primaries() != [B; 3]);
}

#[test]
fn a_replica_that_has_restarted_as_an_empty_primary_does_not_win_by_its_epoch() {
    let mut world = World::new(3, 2);
    world.servers.values_mut().for_each(|server| server.extra_info = lineage("a", 1));
    world.run_for(15);
    world.kill_server(A);
    world.server(B).primary = None;
    world.server(B).extra_info = lineage("b", 9);
    world.run_while(15, |world| world.primaries() != [C; 3]);
}

#[test]
fn a_stale_replica_is_not_promoted_until_it_has_synced_even_if_the_sentinels_restart() {
    for sentinels_restart in [false, true] {
        let mut world = World::new(3, 1);
        world.run_for(15);
        world.kill_server(B);
        world.server(A).offset = 200;
        world.run_for(20);
        world.kill_server(A);
        if sentinels_restart {
            world.restart_sentinels();
        }
        world.restart_server(B);
        world.run_for(60);
        assert!(!world.has_logged("+try-failover"), "{}", world.log.join("\n"));
        assert_eq!(world.log.iter().filter(|line| line.contains("is not promoted")).count(), 3);
        assert!(world.ask(0, "INFO").contains("kind=stale-replica,with=10.0.0.2:6379"));
        world.restart_server(A);
        world.run_for(4);
        world.kill_server(A);
        world.run_while(10, |world| world.primaries() != [B; 3]);
    }
}

#[test]
fn a_replica_that_failed_with_its_primary_is_promoted_as_soon_as_it_returns() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.kill_server(B);
    world.kill_server(A);
    world.run_for(100);
    world.restart_server(B);
    world.run_while(4, |world| world.primaries() != [B; 3]);
}

#[test]
fn a_sentinel_that_knows_no_replica_does_not_stand_for_election() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.kill_server(A);
    world.command(0, "SENTINEL RESET mymaster");
    world.command(0, "SENTINEL SET mymaster quorum 1 down-after-milliseconds 1000");
    world.run_while(10, |world| world.primaries()[1..] != [B; 2]);
    assert!(world.has_logged("s1 +odown") && !world.has_logged("s1 +try-failover"));
}

#[test]
fn an_empty_replica_is_promoted_only_if_no_server_keeps_files() {
    for (primary_keeps_files, expected) in [(0, B), (1, A)] {
        let mut world = World::new(3, 1);
        world.server(A).extra_info = format!("keeps_files:{primary_keeps_files}\r\n");
        world.server(B).extra_info = "keeps_files:0\r\n".to_owned();
        world.run_for(15);
        world.kill_server(A);
        world.server(B).extra_info.push_str(EMPTY_REPLICA);
        world.restart_sentinels();
        world.run_for(100);
        assert_eq!(world.primaries(), [expected; 3], "{}", world.log.join("\n"));
    }
}

/// The sentinels know only A, which follows B.
fn primary_that_follows_an_unknown_server(report: &str) -> World {
    let mut world = World::new(3, 1);
    world.server(B).primary = None;
    world.server(A).primary = Some(B.to_owned());
    world.server(A).extra_info = lineage("a", 1) + report;
    world
}

#[test]
fn the_successor_of_a_primary_is_adopted() {
    let mut world = primary_that_follows_an_unknown_server("master_is_successor:1\r\n");
    world.run_while(15, |world| world.primaries() != [B; 3]);
}

#[test]
fn a_stranger_that_the_primary_copies_from_is_left_alone() {
    let mut world = primary_that_follows_an_unknown_server("");
    world.run_for(120);
    assert!(world.ask(0, "SENTINEL FAILOVER mymaster").starts_with("-NOGOODSLAVE"));
    assert_eq!(world.primaries(), [A; 3]);
    assert!(world.servers[B].names.is_empty(), "no sentinel has even connected");
    assert!(world.servers[A].orders.is_empty(), "the copy goes on");
}
