//! Events in any order that a network, disks and processes allow: messages that are late by any time, timers, writes
//! and crashes. The simulated world of the other tests keeps to probable times; here the next event is any of those
//! that wait. The world checks each state for a second primary in a term, and for a second committed history.
//!
//! Of the messages of one kind between two members, the latest is on its way; the others are lost.
//! `GROUP_WALKS=100000 cargo test --test group order_of_events` tries more than the test does.

use std::collections::{BTreeMap, BTreeSet};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_group::{Group, Service};

use crate::server::Entry;
use crate::world::{Event, Persistence, SECOND, World};

const WALKS: u64 = 100;

/// What may still happen.
#[derive(Clone)]
struct Budget {
    timers: u8,
    writes: u8,
    crashes: u8,
}

#[derive(Clone)]
struct State {
    world: World,
    budget: Budget,
}

#[derive(Clone, Copy)]
enum Step {
    /// The event with this key happens next.
    Event((u64, u64)),
    Write(usize),
    Crash(usize),
}

impl State {
    /// A group with one write, without clients.
    fn begin(budget: Budget) -> State {
        let mut world = World::new(1, 3, Persistence::Always);
        world.run_until(2 * SECOND);
        world.clients.clear();
        for server in &mut world.servers {
            server.held.clear();
        }
        world.events.retain(|_, event| !matches!(event, Event::Request { .. } | Event::ClientTimeout { .. }));
        world.run_until(3 * SECOND);
        State { world, budget }
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (key, event) in &self.world.events {
            match event {
                Event::Timer { server, process, number } => {
                    let server = &self.world.servers[*server];
                    if self.budget.timers > 0 && (server.process, server.timer) == (*process, *number) {
                        steps.push(Step::Event(*key));
                    }
                }
                // These happen as soon as they change something.
                Event::Connect { .. } | Event::Feed { .. } => {}
                _ => steps.push(Step::Event(*key)),
            }
        }
        for (index, server) in self.world.servers.iter().enumerate() {
            let Some(group) = &server.group else { continue };
            if self.budget.writes > 0 && group.service(server.clock(self.world.time)) == Service::Serves {
                steps.push(Step::Write(index));
            }
            if self.budget.crashes > 0 {
                steps.push(Step::Crash(index));
            }
        }
        steps
    }

    fn take(&mut self, step: Step) {
        let State { world, budget } = self;
        match step {
            Step::Event(key) => {
                let event = world.events.remove(&key).expect("it was listed");
                if matches!(event, Event::Timer { .. }) {
                    budget.timers -= 1;
                    world.time = world.time.max(key.0);
                }
                world.handle(event);
            }
            Step::Write(index) => {
                budget.writes -= 1;
                world.append(index, Entry::Write(u64::from(budget.writes)));
                world.settle(index);
            }
            Step::Crash(index) => {
                budget.crashes -= 1;
                world.crash(index, true, 0);
            }
        }
        self.tidy();
    }

    /// Lets streams go on, and loses the messages that later ones have replaced.
    fn tidy(&mut self) {
        while let Some(key) = self.stream_event() {
            let event = self.world.events.remove(&key).expect("it was found");
            self.world.handle(event);
        }
        let mut latest = BTreeMap::new();
        for (key, event) in &self.world.events {
            match event {
                Event::Deliver { from, to, envelope } => {
                    let kind = envelope.to_words().into_iter().nth(3);
                    latest.insert((*from, to.clone(), kind), *key);
                }
                Event::Reply { server, by, .. } => _ = latest.insert((*server, by.clone(), None), *key),
                _ => {}
            }
        }
        let latest: BTreeSet<(u64, u64)> = latest.into_values().collect();
        let is_message = |event: &Event| matches!(event, Event::Deliver { .. } | Event::Reply { .. });
        self.world.events.retain(|key, event| !is_message(event) || latest.contains(key));
        self.world.log.clear();
    }

    /// An event of a stream that changes something.
    fn stream_event(&self) -> Option<(u64, u64)> {
        let world = &self.world;
        let leads = |index: usize| world.servers[index].group.as_ref().is_some_and(Group::is_primary);
        let is_on_its_way = |wanted: u64| {
            let stream = |event: &Event| match event {
                Event::Entries { stream, .. } | Event::Snapshot { stream, .. } => Some(*stream),
                _ => None,
            };
            world.events.values().any(|event| stream(event) == Some(wanted))
        };
        let changes = |event: &Event| match event {
            Event::Connect { server, process, to } => {
                world.servers[*server].process != *process || leads(world.index_of(to))
            }
            Event::Feed { server, stream, primary, primary_process, .. } => {
                let (follower, source) = (&world.servers[*server], &world.servers[*primary]);
                let is_over = follower.stream != Some(*stream)
                    || source.process != *primary_process
                    || !leads(*primary);
                !is_on_its_way(*stream) && (is_over || follower.log.len() < source.log.len())
            }
            _ => false,
        };
        world.events.iter().find(|(_, event)| changes(event)).map(|(key, _)| *key)
    }
}

/// Takes random steps until nothing can happen any more.
fn walk(seed: u64, mut state: State) -> usize {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    for count in 0.. {
        let steps = state.steps();
        if steps.is_empty() {
            return count;
        }
        state.take(steps[(rng.next_u64() % steps.len() as u64) as usize]);
    }
    unreachable!()
}

#[test]
#[allow(clippy::disallowed_methods, reason = "a person may ask for more walks")]
fn no_order_of_events_breaks_a_group() {
    let walks = std::env::var("GROUP_WALKS").ok().and_then(|walks| walks.parse().ok()).unwrap_or(WALKS);
    let begin = State::begin(Budget { timers: 30, writes: 4, crashes: 3 });
    let steps: usize = (0..walks).map(|seed| walk(seed, begin.clone())).sum();
    assert!(steps as u64 > 50 * walks, "only {steps} steps");
}
