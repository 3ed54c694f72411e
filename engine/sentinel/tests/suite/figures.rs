//! The figures from which a sentinel's metrics are written.

use squall_sentinel::PrimaryFigures;

use crate::world::World;

fn primary(world: &mut World) -> PrimaryFigures {
    world.machine(0).figures().primaries.remove(0)
}

#[test]
fn a_replica_that_only_an_operator_can_promote_counts_as_a_conflict() {
    let mut world = World::new(3, 1);
    world.server("10.0.0.2").extra_info = "slave_priority:0\r\n".to_owned();
    world.run_for(15);
    let figures = primary(&mut world);
    assert_eq!((figures.usable_replicas, figures.promotable_replicas, figures.conflicts.len()), (1, 0, 0));
    world.kill_server("10.0.0.1");
    world.run_for(10);
    let figures = primary(&mut world);
    assert!(figures.is_objectively_down && !figures.is_failing_over);
    assert_eq!(Vec::from_iter(figures.conflicts), [("priority-zero".to_owned(), 1)]);
}

#[test]
fn a_disk_that_hangs_shows_as_an_unsaved_file_and_a_failover_that_goes_on() {
    let mut world = World::new(1, 1);
    world.run_for(15);
    assert!(world.machine(0).figures().is_saved);
    world.sentinels[0].disk_works = false;
    world.command(0, "SENTINEL FAILOVER mymaster");
    world.run_for(3);
    let figures = world.machine(0).figures();
    assert_eq!((figures.is_saved, figures.epoch), (false, 1));
    assert_eq!((figures.primaries[0].is_failing_over, figures.primaries[0].failovers), (true, 0));
}
