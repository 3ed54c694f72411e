//! What a sentinel tells its servers and its clients.

use crate::world::World;

fn names<'a>(world: &'a World, host: &str) -> Vec<&'a str> {
    world.servers[host].names.values().map(String::as_str).collect()
}

#[test]
fn only_the_current_primary_gets_a_lease() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    assert_eq!(names(&world, "10.0.0.1"), ["cmd-primary-3-5000-1"; 3]);
    assert_eq!(names(&world, "10.0.0.2"), ["cmd"; 3]);
    (0..3).for_each(|index| world.command(index, "SENTINEL SET mymaster down-after-milliseconds 500"));
    world.run_for(1);
    assert_eq!(names(&world, "10.0.0.1"), ["cmd-primary-3-2000-1"; 3]);
    world.command(0, "SENTINEL FAILOVER mymaster");
    world.run_for(3);
    assert_eq!(names(&world, "10.0.0.1"), ["cmd"; 3]);
    assert_eq!(names(&world, "10.0.0.2"), ["cmd-primary-3-2000-1"; 3]);
    (0..3).for_each(|index| world.command(index, "SENTINEL REMOVE mymaster"));
    world.run_for(1);
    assert_eq!(names(&world, "10.0.0.2"), ["cmd-removed"; 3]);
}

#[test]
fn a_shutdown_gives_the_lease_back() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    (0..3).for_each(|index| world.command(index, "SHUTDOWN"));
    world.run_while(1, |world| !world.primaries().is_empty());
    assert_eq!(names(&world, "10.0.0.1"), ["cmd-removed"; 3]);
}

#[test]
fn a_shutdown_keeps_the_lease_if_the_others_may_have_replaced_the_primary() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.cut("10.0.1.1", "10.0.1.2");
    world.cut("10.0.1.1", "10.0.1.3");
    world.run_for(7);
    world.command(0, "SHUTDOWN");
    world.run_for(2);
    assert!(world.sentinels[0].machine.is_none());
    assert_eq!(names(&world, "10.0.0.1"), ["cmd-primary-3-5000-1"; 3]);
}

#[test]
fn a_silent_primary_does_not_hold_a_shutdown_up() {
    let mut world = World::new(3, 1);
    world.run_for(15);
    world.cut("10.0.1.1", "10.0.0.1");
    world.command(0, "SHUTDOWN");
    world.run_while(2, |world| world.sentinels[0].machine.is_some());
}

#[test]
fn clients_are_not_told_of_an_unannounced_replica() {
    let mut world = World::new(1, 2);
    world.server("10.0.0.2").extra_info = "replica_announced:0\r\n".to_owned();
    world.run_for(5);
    let reply = world.ask(0, "SENTINEL REPLICAS mymaster");
    assert!(reply.starts_with("*1\r\n") && reply.contains("10.0.0.3:6379"), "{reply}");
}

#[test]
fn a_file_that_cannot_be_written_is_reported_until_it_can() {
    let mut world = World::new(1, 1);
    world.run_for(5);
    world.sentinels[0].disk_works = false;
    world.command(0, "SENTINEL FLUSHCONFIG");
    world.run_for(1);
    let now = world.now;
    world.machine(0).config_written(Err("disk full".to_owned()), now);
    world.perform(0);
    assert!(world.ask(0, "INFO").contains("sentinel_config_write_error:disk full\r\n"));
    assert!(world.ask(0, "SENTINEL CKQUORUM mymaster").ends_with("its file: disk full\r\n"));
    world.sentinels[0].disk_works = true;
    world.run_for(2);
    assert!(!world.ask(0, "INFO").contains("sentinel_config_write_error"));
    assert!(world.ask(0, "SENTINEL CKQUORUM mymaster").starts_with("+OK"));
}

#[test]
fn a_replica_that_refuses_the_primary_under_another_name_gets_no_order() {
    for refuses in [false, true] {
        let mut world = World::new(1, 1);
        world.run_for(5);
        world.server("10.0.0.2").extra_info = format!(
            "master_host:primary\r\nmaster_replid:{}\r\nmaster_dataset_refused:{}\r\n",
            "7".repeat(40),
            u8::from(refuses)
        );
        world.run_for(220);
        assert_eq!(world.servers["10.0.0.2"].orders.is_empty(), refuses);
    }
}
