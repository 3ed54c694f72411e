//! A primary fails, and the sentinels replace it.

use squall_clock::Nanos;

use crate::world::World;

/// What a replica of Squall reports before its first sync.
pub const EMPTY_REPLICA: &str =
    "slave_priority:0\r\nslave_configured_priority:100\r\nreplica_lacks_data:1\r\n";

#[test]
fn a_replica_replaces_a_failed_primary() {
    let mut world = World::new(3, 2);
    world.run_for(12);
    assert_eq!(world.primaries(), ["10.0.0.1"; 3]);
    world.servers.get_mut("10.0.0.3").expect("it exists").offset = 200;
    world.run_for(11);
    world.kill_server("10.0.0.1");
    let killed = world.now.mono;
    // The replica that has received most is promoted; the other one follows it.
    world.run_while(20, |world| world.primaries() != ["10.0.0.3"; 3]);
    assert!(world.now.mono.since(killed) < Nanos::from_secs(9), "{}", world.log.join("\n"));
    world.run_for(5);
    assert_eq!(world.servers["10.0.0.3"].primary, None);
    assert!(world.servers["10.0.0.3"].has_disconnected_clients);
    assert_eq!(world.servers["10.0.0.2"].primary.as_deref(), Some("10.0.0.3"));
    let promotions = world.log.iter().filter(|line| line.contains("+promoted-slave")).count();
    assert_eq!(promotions, 1, "{}", world.log.join("\n"));
    // Clients of any sentinel are told the same.
    let switches =
        world.log.iter().filter(|line| line.ends_with("+switch-master mymaster 10.0.0.1 6379 10.0.0.3 6379"));
    assert_eq!(switches.count(), 3, "{}", world.log.join("\n"));
    // The old primary comes back, and is made a replica.
    world.restart_server("10.0.0.1");
    world.run_while(60, |world| world.servers["10.0.0.1"].primary.as_deref() != Some("10.0.0.3"));
}

#[test]
fn a_failover_to_a_server_that_leads_already_disconnects_none_of_its_clients() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    // An operator swaps the roles, and does not tell the sentinels.
    world.servers.get_mut("10.0.0.2").expect("it exists").primary = None;
    world.servers.get_mut("10.0.0.1").expect("it exists").primary = Some("10.0.0.2".to_owned());
    world.run_while(40, |world| world.primaries() != ["10.0.0.2"; 3]);
    assert_eq!(world.servers["10.0.0.2"].orders, ["NO ONE"], "{}", world.log.join("\n"));
    assert!(!world.servers["10.0.0.2"].has_disconnected_clients);
}

#[test]
fn a_replica_that_starts_just_after_its_primary_is_known_within_seconds() {
    let mut world = World::new(3, 1);
    world.kill_server("10.0.0.2");
    world.run_for(1);
    world.restart_server("10.0.0.2");
    world.run_while(3, |world| !world.log.iter().any(|line| line.contains("+slave slave 10.0.0.2")));
}

#[test]
fn the_next_primary_can_fail_soon_after_the_first() {
    let mut world = World::new(3, 2);
    world.run_for(15);
    world.kill_server("10.0.0.1");
    world.run_while(20, |world| world.primaries().contains(&"10.0.0.1".to_owned()));
    world.run_for(12);
    let second = world.primaries()[0].clone();
    world.kill_server(&second);
    world.run_while(20, |world| world.primaries().contains(&second));
}

#[test]
fn another_sentinel_finishes_what_the_leader_has_begun() {
    for step in ["crash-after-election", "crash-after-promotion"] {
        let mut world = World::new(3, 1);
        world.run_for(15);
        (0..3).for_each(|index| world.command(index, &format!("SENTINEL SIMULATE-FAILURE {step}")));
        world.kill_server("10.0.0.1");
        world.run_while(20, |world| world.primaries().len() == 3);
        assert_eq!(world.primaries(), ["10.0.0.1"; 2], "{step}: nobody else knows of another primary");
        for index in 0..3 {
            if world.sentinels[index].machine.is_some() {
                world.command(index, "SENTINEL SIMULATE-FAILURE");
            }
        }
        world.run_while(90, |world| world.primaries() != ["10.0.0.2"; 2]);
    }
}

#[test]
fn a_minority_promotes_nothing() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.kill(1);
    world.kill(2);
    world.kill_server("10.0.0.1");
    world.run_for(120);
    assert_eq!(world.primaries(), ["10.0.0.1"]);
    assert!(world.servers["10.0.0.2"].orders.is_empty());
}

#[test]
fn a_cut_off_sentinel_learns_the_new_primary_later() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    for host in ["10.0.0.1", "10.0.0.2", "10.0.1.2", "10.0.1.3"] {
        world.cut("10.0.1.1", host);
    }
    world.kill_server("10.0.0.1");
    world.run_while(30, |world| world.primaries()[1..] != ["10.0.0.2"; 2]);
    assert_eq!(world.primaries()[0], "10.0.0.1");
    world.heal();
    world.run_while(40, |world| world.primaries() != ["10.0.0.2"; 3]);
}

#[test]
fn only_an_operator_promotes_an_empty_replica_and_only_in_place_of_a_failed_primary() {
    let mut world = World::new(3, 1);
    world.servers.get_mut("10.0.0.2").expect("it exists").extra_info = EMPTY_REPLICA.to_owned();
    world.run_for(15);
    world.command(0, "SENTINEL FAILOVER mymaster");
    world.run_for(5);
    world.kill_server("10.0.0.1");
    world.run_for(15);
    assert_eq!(world.primaries(), ["10.0.0.1"; 3]);
    assert!(world.log.iter().any(|line| line.contains("it has no copy of the data. 'SENTINEL FAILOVER")));
    world.command(0, "SENTINEL FAILOVER mymaster");
    world.run_while(5, |world| world.primaries() != ["10.0.0.2"; 3]);
}

#[test]
fn the_advice_prefers_a_copy_with_priority_zero_to_an_empty_replica() {
    let mut world = World::new(3, 2);
    world.servers.get_mut("10.0.0.2").expect("it exists").extra_info = EMPTY_REPLICA.to_owned();
    world.servers.get_mut("10.0.0.3").expect("it exists").extra_info = "slave_priority:0\r\n".to_owned();
    world.run_for(15);
    world.kill_server("10.0.0.1");
    world.run_for(15);
    let advice =
        "10.0.0.3 6379 is not promoted: it has 'replica-priority 0'. 'CONFIG SET replica-priority 100'";
    assert!(world.log.iter().any(|line| line.contains(advice)), "{}", world.log.join("\n"));
    world.servers.get_mut("10.0.0.3").expect("it exists").extra_info.clear();
    world.run_while(5, |world| world.primaries() != ["10.0.0.3"; 3]);
}

#[test]
fn steps_of_the_wall_clock_delay_no_failover() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.now.unix_us += 3_600_000_000;
    world.run_for(1);
    world.kill_server("10.0.0.1");
    world.now.unix_us -= 7_200_000_000;
    world.run_while(15, |world| world.primaries() != ["10.0.0.2"; 3]);
    assert!(!world.log.iter().any(|line| line.contains("+tilt")));
}

#[test]
fn a_sentinel_that_did_not_run_for_a_while_only_watches() {
    let mut world = World::new(1, 1);
    world.run_for(15);
    world.now.mono = world.now.mono + Nanos::from_secs(8);
    world.run_for(20);
    assert!(world.log.iter().any(|line| line.contains("+tilt")));
    assert!(!world.log.iter().any(|line| line.contains("+sdown")), "{}", world.log.join("\n"));
}

/// Operators force failovers on both sides of a partition, so two configurations have one epoch.
#[test]
fn two_forced_failovers_end_in_one_configuration() {
    let mut world = World::new(3, 2);
    world.run_for(15);
    for (one, other) in [
        ("10.0.1.1", "10.0.1.2"),
        ("10.0.1.1", "10.0.1.3"),
        ("10.0.1.1", "10.0.0.3"),
        ("10.0.1.2", "10.0.0.2"),
    ] {
        world.cut(one, other);
    }
    world.run_for(7);
    for index in [0, 1] {
        world.command(index, "SENTINEL FAILOVER mymaster");
    }
    world.run_while(10, |world| world.primaries()[..2] != ["10.0.0.2", "10.0.0.3"]);
    world.heal();
    world.run_while(60, |world| {
        let primaries = world.primaries();
        let is_primary = |host: &String| world.servers[host].primary.is_none();
        let count = world.servers.values().filter(|server| server.primary.is_none()).count();
        count != 1 || !primaries.iter().all(|primary| *primary == primaries[0] && is_primary(primary))
    });
}

#[test]
fn both_servers_rewrite_their_configuration_after_a_coordinated_failover() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.command(0, "SENTINEL FAILOVER mymaster COORDINATED");
    world.run_while(20, |world| world.primaries() != ["10.0.0.2"; 3]);
    assert!(world.servers.values().all(|server| server.has_rewritten_config));
}

#[test]
fn a_coordinated_failover_disconnects_the_writers_within_half_a_second() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.command(0, "SENTINEL FAILOVER mymaster COORDINATED");
    world.run_while(5, |world| world.servers["10.0.0.1"].primary.is_none());
    let swapped = world.now.mono;
    world.run_while(5, |world| !world.servers["10.0.0.1"].has_disconnected_clients);
    assert!(world.now.mono.since(swapped) < Nanos::from_millis(500));
}

#[test]
fn a_former_primary_does_not_replace_its_successor_before_it_has_followed_it() {
    for sentinels_restart in [false, true] {
        let mut world = World::new(3, 1);
        world.run_for(15);
        world.kill_server("10.0.0.1");
        world.run_while(20, |world| world.primaries() != ["10.0.0.2"; 3]);
        world.run_for(3);
        world.kill_server("10.0.0.2");
        for index in (0..3).filter(|_| sentinels_restart) {
            world.kill(index);
            world.start(index);
        }
        world.restart_server("10.0.0.1");
        world.run_for(60);
        assert_eq!(world.primaries(), ["10.0.0.2"; 3]);
        world.restart_server("10.0.0.2");
        world.run_for(60);
        world.kill_server("10.0.0.2");
        world.run_while(60, |world| world.primaries() != ["10.0.0.1"; 3]);
    }
}

#[test]
fn a_replica_that_follows_an_unknown_name_is_redirected_unless_the_primary_lists_it() {
    let mut world = World::new(3, 2);
    world.run_for(15);
    world.servers.get_mut("10.0.0.3").expect("it exists").primary = Some("former-primary".to_owned());
    world.run_while(60, |world| world.servers["10.0.0.3"].primary.as_deref() != Some("10.0.0.1"));
}

#[test]
fn a_primary_that_restarts_as_the_replica_of_its_dead_predecessor_leads_again() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.kill_server("10.0.0.1");
    world.run_while(20, |world| world.primaries() != ["10.0.0.2"; 3]);
    world.run_for(5);
    world.servers.get_mut("10.0.0.2").expect("it exists").primary = Some("10.0.0.1".to_owned());
    world.run_while(30, |world| world.servers["10.0.0.2"].primary.is_some());
}

#[test]
fn a_forced_failover_replaces_no_working_primary_with_a_replica_that_refuses_it() {
    let mut world = World::new(3, 1);
    let replica = world.servers.get_mut("10.0.0.2").expect("it exists");
    replica.extra_info = "master_dataset_refused:1\r\nslave_configured_priority:100\r\n".to_owned();
    world.run_for(15);
    world.command(0, "SENTINEL FAILOVER mymaster");
    world.run_for(10);
    assert_eq!(world.primaries(), ["10.0.0.1"; 3]);
}

#[test]
fn a_replica_that_falls_silent_during_a_failover_is_passed_over() {
    let mut world = World::new(3, 2);
    world.servers.get_mut("10.0.0.3").expect("it exists").offset = 200;
    world.run_for(15);
    world.cut("10.0.1.1", "10.0.0.3");
    world.command(0, "SENTINEL FAILOVER mymaster");
    world.run_while(15, |world| world.primaries() != ["10.0.0.2"; 3]);
}

/// Returns the seconds for which a former primary goes on as a second one, if it restarts with this epoch just after its failover.
fn seconds_as_second_primary(lineage_epoch: u64) -> u64 {
    let mut world = World::new(3, 1);
    let successor = world.servers.get_mut("10.0.0.2").expect("it exists");
    successor.extra_info = "lineage_epoch:20\r\n".to_owned();
    world.run_for(15);
    world.kill_server("10.0.0.1");
    world.run_while(20, |world| world.primaries() != ["10.0.0.2"; 3]);
    world.restart_server("10.0.0.1");
    let former = world.servers.get_mut("10.0.0.1").expect("it exists");
    former.extra_info = format!("lineage_epoch:{lineage_epoch}\r\n");
    let restarted = world.now.mono;
    world.run_while(20, |world| world.servers["10.0.0.1"].orders.is_empty());
    world.now.mono.since(restarted).as_secs()
}

#[test]
fn a_restarted_primary_is_demoted_at_once_unless_it_may_have_been_promoted_again() {
    assert!(seconds_as_second_primary(10) <= 2);
    assert!(seconds_as_second_primary(25) >= 7);
}

#[test]
fn a_higher_offset_from_before_the_latest_failover_does_not_win() {
    let mut world = World::new(3, 2);
    for (host, epoch, offset) in [("10.0.0.1", 20, 100), ("10.0.0.2", 10, 500), ("10.0.0.3", 20, 100)] {
        let server = world.servers.get_mut(host).expect("it exists");
        server.extra_info = format!("lineage_epoch:{epoch}\r\n");
        server.offset = offset;
    }
    world.run_for(15);
    world.kill_server("10.0.0.1");
    world.run_while(20, |world| world.primaries() != ["10.0.0.3"; 3]);
}

#[test]
fn silence_on_old_connections_does_not_replace_a_primary_that_takes_new_ones() {
    let mut world = World::new(3, 1);
    world.run_for(5);
    world.silence_connections("10.0.0.1");
    world.run_for(30);
    assert!(world.has_logged("+odown"), "{}", world.log.join("\n"));
    assert!(world.servers["10.0.0.2"].orders.is_empty(), "{}", world.log.join("\n"));
}

/// Lets the primary return just as a leader is elected, and returns that sentinel.
fn call_a_failover_off(world: &mut World) -> usize {
    world.run_for(15);
    world.kill_server("10.0.0.1");
    world.run_while(20, |world| !world.has_logged("+elected-leader"));
    world.restart_server("10.0.0.1");
    world.run_for(3);
    (0..3)
        .find(|index| world.has_logged(&format!("s{} +elected-leader", index + 1)))
        .expect("one was elected")
}

#[test]
fn a_failover_is_called_off_if_the_primary_answers_before_the_order() {
    let mut world = World::new(3, 1);
    call_a_failover_off(&mut world);
    assert!(world.has_logged("-failover-abort-master-is-back"), "{}", world.log.join("\n"));
    assert!(world.servers["10.0.0.2"].orders.is_empty());
}

#[test]
fn a_failover_that_was_called_off_does_not_delay_the_next_one_even_without_its_leader() {
    let mut world = World::new(3, 1);
    let leader = call_a_failover_off(&mut world);
    world.kill(leader);
    world.kill_server("10.0.0.1");
    world.run_while(8, |world| world.primaries() != ["10.0.0.2"; 2]);
}

#[test]
fn a_leader_that_cannot_reach_the_primary_believes_a_voter_that_hears_it_again() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    // The second sentinel knows no replica to promote, so it only votes.
    let lasting_cuts = [("10.0.1.1", "10.0.0.1"), ("10.0.1.2", "10.0.0.2")];
    lasting_cuts.iter().for_each(|(one, other)| world.cut(one, other));
    world.cut("10.0.1.2", "10.0.0.1");
    world.run_while(20, |world| !world.has_logged("s1 +try-failover"));
    world.heal();
    lasting_cuts.iter().for_each(|(one, other)| world.cut(one, other));
    world.run_for(10);
    assert_eq!(world.primaries(), ["10.0.0.1"; 3], "{}", world.log.join("\n"));
}
