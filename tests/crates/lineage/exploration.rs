//! Random walks through the steps of the model. After each, the servers are left in peace, and have to come to one of two
//! ends: each takes writes or gets them, or a conflict names the way out.
//!
//! `LINEAGE_WALKS=100000 cargo test --test lineage` tries more than the tests do.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_lineage::{Callee, Conflict};

use crate::server::{ModelRole, Persistence, index_of};
use crate::world::{SERVERS, Step, World};

const WALKS: u64 = 100;

#[allow(clippy::disallowed_methods, reason = "only the number of walks depends on it")]
fn walks() -> impl Iterator<Item = Walk> {
    let count = std::env::var("LINEAGE_WALKS").map_or(WALKS, |text| text.parse().expect("a number"));
    (0..count).map(Walk::begin)
}

struct Walk {
    world: World,
    rng: ChaCha8Rng,
}

/// What a server does by itself.
fn own_steps(index: usize) -> [Step; 8] {
    [
        Step::Load(index),
        Step::Review(index),
        Step::StoreRecord(index),
        Step::Call(index, Callee::Primary),
        Step::Call(index, Callee::Configured),
        Step::Connect(index),
        Step::Fetch(index),
        Step::Receive(index),
    ]
}

impl Walk {
    /// A primary with two replicas and one write.
    fn begin(seed: u64) -> Walk {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let draw =
            |_| if rng.next_u32().is_multiple_of(4) { Persistence::Nothing } else { Persistence::Snapshots };
        let mut walk = Walk { world: World::new(SERVERS.map(draw)), rng };
        walk.settle(2);
        walk.world.take(Step::Write(0));
        walk.settle(1);
        walk
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.next_u32() as usize % choices.len()]
    }

    /// Takes steps of any kind, of which about a fifth are faults and orders.
    fn wander(&mut self, steps: usize) {
        for _ in 0..steps {
            let (index, other) = (self.pick(&SERVERS), self.pick(&SERVERS));
            let seconds = self.pick(&[1, 3, 6, 11, 61]);
            let step = match self.rng.next_u32() % 10 {
                0..6 => self.pick(&own_steps(index)),
                6 | 7 => self.pick(&[
                    Step::Write(index),
                    Step::Start(index),
                    Step::Save(index),
                    Step::Seconds(seconds),
                ]),
                _ => self.pick(&[
                    Step::Crash(index),
                    Step::Stop(index),
                    Step::LoseDisk(index),
                    Step::Disconnect(index),
                    Step::Promote(index),
                    Step::Follow(index, other),
                    Step::Failover(index),
                ]),
            };
            self.world.take(step);
        }
    }

    /// Starts all servers, and lets them work for this long without a fault, in a drawn order.
    fn settle(&mut self, seconds: u64) {
        let told = self.world.story.len();
        for _ in 0..seconds {
            let first = self.pick(&SERVERS);
            for index in SERVERS.map(|place| (first + place) % 3).repeat(2) {
                self.world.take(Step::Start(index));
                own_steps(index).into_iter().for_each(|step| self.world.take(step));
                if self.world.process(index).is_some_and(|process| process.rules.awaits_files()) {
                    self.world.take(Step::Save(index));
                }
            }
            self.world.take(Step::Seconds(1));
        }
        self.world.story.truncate(told);
        self.world.story.push(Step::Seconds(seconds));
    }

    /// The primary whose writes reach this server, which may be the server itself.
    fn primary_of(&self, index: usize) -> Option<usize> {
        let sources = std::iter::successors(Some(index), |index| self.world.process(*index)?.state.source());
        sources
            .take(SERVERS.len())
            .find(|index| self.world.process(*index).is_some_and(|it| it.takes_writes()))
    }

    fn is_served(&self) -> bool {
        SERVERS.iter().all(|index| self.primary_of(*index).is_some())
    }

    /// Sends the command of a reported conflict.
    fn remedy(&mut self, reporter: usize, conflict: &Conflict) {
        let target = conflict.send_to.as_ref().map_or(reporter, index_of);
        self.world.take(match Vec::from_iter(conflict.command.split(' '))[..] {
            ["REPLICAOF", "NO", "ONE"] => Step::Promote(target),
            ["REPLICAOF", host, _] => Step::Follow(target, index_of(&squall_base::Address::new(host, 0))),
            ["FAILOVER", "ABORT"] => Step::AbortFailover(target),
            _ => panic!("no step sends {}", conflict.command),
        });
    }

    /// Settles, and ends each conflict with its command. Returns how many there were.
    fn recover(&mut self) -> usize {
        self.settle(25);
        for remedies in 0..=SERVERS.len() {
            if self.is_served() {
                return remedies;
            }
            let reported =
                SERVERS.into_iter().find_map(|index| Some((index, self.world.conflicts(index).pop()?)));
            self.world.ensure(reported.is_some(), "a wait that only an operator can end is a conflict");
            let (reporter, conflict) = reported.expect("it has been checked");
            self.remedy(reporter, &conflict);
            self.settle(25);
        }
        self.world.ensure(false, "the commands of the conflicts end them");
        unreachable!()
    }

    fn writes_at(&self, index: usize) -> Vec<u32> {
        self.world.process(index).expect("it runs").state.writes.clone()
    }
}

#[test]
fn any_order_of_events_ends_in_service_or_in_a_conflict_with_a_remedy() {
    let (mut with_conflict, mut with_copy) = (0, 0);
    for mut walk in walks() {
        walk.wander(150);
        with_conflict += usize::from(walk.recover() > 0);
        with_copy += usize::from(walk.world.servers.iter().any(|server| !server.disk.copies.is_empty()));
    }
    assert!(with_conflict > 0 && with_copy > 0, "the walks are too tame: {with_conflict}, {with_copy}");
}

#[test]
fn one_restart_loses_no_write_that_a_replica_has() {
    let mut judged = 0;
    for mut walk in walks() {
        walk.wander(60);
        walk.recover();
        let primary = walk.primary_of(0).expect("it has recovered");
        if SERVERS.iter().any(|index| walk.primary_of(*index) != Some(primary)) {
            continue;
        }
        walk.world.take(Step::Write(primary));
        walk.settle(2);
        let served = walk.writes_at(primary);
        let index = walk.pick(&SERVERS);
        let end = walk.pick(&[Step::Crash(index), Step::Stop(index), Step::LoseDisk(index)]);
        if end == Step::LoseDisk(index) {
            walk.world.take(Step::Crash(index));
        }
        walk.world.take(end);
        // The load may take longer than any wait.
        walk.world.take(Step::Start(index));
        for _ in 0..walk.pick(&[0, 15]) {
            walk.world.take(Step::Review(index));
            walk.world.take(Step::Seconds(1));
        }
        walk.settle(25);
        let mut primaries =
            SERVERS.into_iter().filter(|index| walk.primary_of(*index) == Some(*index)).peekable();
        let holders = if primaries.peek().is_some() { Vec::from_iter(primaries) } else { SERVERS.to_vec() };
        let is_kept = holders.iter().any(|index| walk.writes_at(*index).starts_with(&served));
        walk.world.ensure(is_kept, "one restart loses nothing");
        judged += 1;
    }
    assert!(judged > WALKS / 4, "only {judged} walks have ended with one primary");
}

#[test]
fn no_restart_takes_a_recorded_demotion_back() {
    for mut walk in walks() {
        walk.wander(60);
        walk.recover();
        let primary = walk.primary_of(0).expect("it has recovered");
        let successor = (primary + 1) % 3;
        for step in [Step::Promote(successor), Step::Follow(primary, successor), Step::StoreRecord(primary)] {
            walk.world.take(step);
        }
        for step in [Step::Crash(primary), Step::Start(primary), Step::Load(primary)] {
            walk.world.take(step);
        }
        let role = &walk.world.process(primary).expect("it runs").state.role;
        let follows = matches!(role, ModelRole::Following(link) if index_of(&link.primary) == successor);
        walk.world.ensure(follows, "a demoted primary restarts as a replica");
    }
}

#[test]
fn a_primary_that_was_offered_its_lost_dataset_never_leads_without_it() {
    for mut walk in walks().filter(|walk| walk.world.servers[0].persistence != Persistence::Nothing) {
        let loss = [Step::Crash(0), Step::LoseDisk(0), Step::Start(0), Step::Load(0), Step::Connect(1)];
        loss.into_iter().chain([Step::StoreRecord(0)]).for_each(|step| walk.world.take(step));
        // The replicas come and go, but keep what they have.
        for _ in 0..200 {
            let index = walk.pick(&SERVERS);
            let fault =
                [Step::Seconds(7), Step::Crash(0), Step::Start(0), Step::Save(0), Step::Disconnect(index)];
            let step = walk.pick(&[&own_steps(index)[..], &own_steps(0), &fault].concat());
            walk.world.take(step);
            let serves = walk.primary_of(0) == Some(0);
            walk.world.ensure(!serves || walk.writes_at(0) == [1], "a known loss is not served");
        }
    }
}
