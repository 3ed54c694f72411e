//! Events in any order that links, commits and timers allow, with failovers, dead proxies, broken links and moving slots in
//! between. Each walk has to come to rest with nothing held, and with a strictly serializable history.
//!
//! `COMMIT_WALKS=1000000 cargo test --test commit any_order` tries more than the test does.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::history::judge;
use crate::world::{Event, Fault, World};

const WALKS: u64 = 4_000;
const KEYS: u8 = 3;
/// A walk without an end by then has a deadlock, or a request that starves.
const STEPS_MAX: usize = 20_000;

struct Dice(ChaCha8Rng);

impl Dice {
    fn below(&mut self, count: usize) -> usize {
        self.0.next_u32() as usize % count
    }

    fn world(&mut self) -> World {
        let owners = vec![0, 1, self.below(3)];
        let requests = (0..2 + self.below(4)).map(|_| {
            let keys = 1 + self.below((1 << KEYS) - 1);
            (0..KEYS).filter(|key| keys >> key & 1 == 1).map(|key| (key, self.below(5) < 3)).collect()
        });
        World::new(owners, requests.collect())
    }

    fn fault(&mut self, world: &World) -> Fault {
        let (shard, request) = (self.below(world.shards.len()), self.below(world.requests.len()));
        match self.below(8) {
            0 => Fault::ProxyDies(request),
            1 => Fault::ProxyGivesUp(request),
            2 if world.links() > 0 => Fault::LinkBreaks(self.below(world.links())),
            3 => Fault::Silence(shard),
            4 => Fault::Move { key: self.below(KEYS.into()) as u8, to: shard },
            _ => Fault::Failover { shard, kept: self.below(3) },
        }
    }
}

/// Returns the world at rest, or what has gone wrong and the steps to it.
fn walk(seed: u64) -> Result<World, String> {
    let mut dice = Dice(ChaCha8Rng::seed_from_u64(seed));
    let mut world = dice.world();
    let mut faults = dice.below(5);
    // In each walk some kinds of events are slow, and so are those of one link, shard or request.
    let (slow_kinds, slow_index) = (dice.below(1 << 6) & dice.below(1 << 6), dice.below(4));
    let mut steps = Vec::new();
    while !world.is_at_rest() && steps.len() < STEPS_MAX {
        if faults > 0 && dice.below(12) == 0 {
            let fault = dice.fault(&world);
            steps.push(Err(fault));
            world.suffer(fault);
            faults -= 1;
            continue;
        }
        let events = world.events();
        let Some(event) = events.get(dice.below(events.len().max(1))).copied() else { break };
        let (kind, index) = match event {
            Event::Drive(index) => (0, index),
            Event::Up(index) => (1, index),
            Event::Down(index) | Event::OrdinaryReply(index) | Event::ProxyNoticesEnd(index) => (2, index),
            Event::Commit(index) => (3, index),
            Event::Timer(index) => (4, index),
            Event::Question(index) | Event::Answer(index) => (5, index),
        };
        if slow_kinds >> kind & 1 == 0 && index != slow_index || dice.below(6) == 0 {
            steps.push(Ok(event));
            world.happen(event);
        }
    }
    let verdict = if world.is_at_rest() { judge(&world) } else { Err("it does not come to rest".to_owned()) };
    let requests = Vec::from_iter(world.requests.iter().map(|request| request.accesses.clone()));
    steps.truncate(300);
    verdict.map(|()| world).map_err(|fault| format!("walk {seed}: {fault}\n{requests:?}\n{steps:?}"))
}

#[test]
#[allow(clippy::disallowed_methods, reason = "a person may ask for more walks")]
fn any_order_of_events_is_strictly_serializable_and_leaves_nothing_held() {
    let walks = std::env::var("COMMIT_WALKS").map_or(WALKS, |count| count.parse().expect("a number"));
    let (mut answered, mut unknown) = (0, 0);
    for seed in 0..walks {
        let world = walk(seed).unwrap_or_else(|fault| panic!("{fault}"));
        for request in world.requests.iter().filter(|request| request.accesses.len() > 1) {
            *(if request.results.is_some() { &mut answered } else { &mut unknown }) += 1;
        }
    }
    assert!(answered > walks && unknown > walks / 50, "{answered} were answered, and {unknown} were not");
}
