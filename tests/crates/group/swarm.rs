//! Random faults, then repair: the group serves again within its bound, and nothing that was acknowledged is gone.

use squall_clock::Nanos;
use squall_group::Group;

use crate::server::Server;
use crate::world::{MILLISECOND, Persistence, SECOND, World};

/// Enough for each kind of fault to meet each kind of disk; more find what these do not.
const SEEDS: u64 = 40;
/// How soon the group serves after everything is repaired.
const BOUND: u64 = 3 * SECOND;

fn run(seed: u64) -> World {
    let members = if seed.is_multiple_of(4) { 5 } else { 3 };
    let persistence = match seed % 3 {
        0 => Persistence::EverySecond,
        1 => Persistence::Always,
        _ => Persistence::Nothing,
    };
    let mut world = World::new(seed, members, persistence);
    world.run_until(3 * SECOND);
    assert!(world.answered > 0, "seed {seed}: the group has begun\n{}", world.log.join("\n"));
    for _ in 0..40 {
        disturb(&mut world, members);
        let longest = [10 * MILLISECOND, 100 * MILLISECOND, 700 * MILLISECOND][world.below(3) as usize];
        let until = world.time + world.below(longest);
        world.run_until(until);
    }
    world.cut.clear();
    (world.loss, world.slowness, world.thinking) = (0, 1, 5 * MILLISECOND);
    let healed = world.time + 2 * SECOND;
    world.run_until(healed + BOUND);
    let what = format!("seed {seed}\n{}\n{}", world.log.join("\n"), world.state());
    assert!(world.last_answer > healed, "nothing is served after repair: {what}");
    let leaders = world.servers.iter().filter(|server| server.group.as_ref().is_some_and(Group::is_primary));
    assert_eq!(leaders.count(), 1, "{what}");
    world
}

fn disturb(world: &mut World, members: usize) {
    let any = world.below(members as u64) as usize;
    let a = world.primary().filter(|_| world.below(2) == 0).unwrap_or(any);
    let b = world.below(members as u64) as usize;
    let is_whole = |server: &Server| server.group.as_ref().is_some_and(|group| !group.is_short());
    let all_whole = world.servers.iter().all(is_whole);
    // Only `always` keeps its promise through any number of crashes.
    let may_crash = all_whole || world.persistence == Persistence::Always;
    let restart = [MILLISECOND, 300 * MILLISECOND, 2 * SECOND][world.below(3) as usize];
    let restart = world.below(restart);
    match world.below(15) {
        0..=2 if a != b => _ = world.cut.insert((a.min(b), a.max(b))),
        3 => world
            .cut
            .extend((0..members).filter(|other| *other != a).map(|other| (a.min(other), a.max(other)))),
        4 => world.cut.clear(),
        5 | 6 if may_crash => {
            let power = world.below(2) == 0;
            world.crash(a, power, restart);
        }
        7 if all_whole => {
            world.crash(a, true, restart);
            world.lose_disk(a);
        }
        8 => {
            let duration = world.below(SECOND);
            world.pause(a, duration);
        }
        9 => world.loss = [0, 0, 5, 30][world.below(4) as usize],
        10 => world.slowness = [1, 1, 10, 60][world.below(4) as usize],
        11 => {
            world.thinking = [MILLISECOND, 20 * MILLISECOND, 300 * MILLISECOND][world.below(3) as usize];
            world.writes = [0, 3, 50, 100][world.below(4) as usize];
        }
        12 => (0..members).for_each(|server| world.save(server)),
        13 if all_whole && world.below(4) == 0 => world.crash_all(restart + 1),
        _ => {
            let timeout = Nanos::from_millis([1, 60, 500][world.below(3) as usize]);
            world.with(a, |group, now| _ = group.give_up(None, Some(timeout), now));
        }
    }
}

#[test]
fn groups_lose_nothing_through_random_faults() {
    for seed in 0..SEEDS {
        run(seed);
    }
}
