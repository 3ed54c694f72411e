//! Every order of a few writes, of their arrivals, and of dropping versions. After each step the site has to show what
//! its writes mean.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_site::codec::Reader;
use squall_site::{Batch, Fit, State, VersionVector, Writer};

use crate::document::Action;
use crate::meaning::Command::{Delete, Edit, Expire, Flush, Increment, Put, PutKeepingTime, Remove};
use crate::meaning::{Command, DOCUMENT, STRING, Write, X, Y};
use crate::one_key::Data;

#[derive(Clone, Default)]
struct World {
    /// Each with a hash of the order in which it has got its batches.
    sites: Vec<(Rc<Data>, u64)>,
    writes: Rc<Vec<Write>>,
    batches: Rc<Vec<Batch>>,
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl World {
    fn of(sites: usize) -> World {
        World { sites: vec![(Rc::new(Data::new(0)), 0); sites], ..World::default() }
    }

    /// All sites have a document, which is stable.
    fn with_document(sites: usize) -> World {
        World::after(sites, Put(DOCUMENT))
    }

    /// All sites have the result of a command, which is stable.
    fn after(sites: usize, command: Command) -> World {
        World::of(sites).then(command)
    }

    /// Runs a command at the first site, and lets its result become stable.
    fn then(self, command: Command) -> World {
        let sites = self.sites.len();
        let mut next = Vec::new();
        self.steps_of(0, &[command], 0, &mut next);
        loop {
            let world = next.swap_remove(0);
            next.clear();
            (0..sites).for_each(|at| world.steps_of(at, &[], 0, &mut next));
            if next.is_empty() {
                return world;
            }
        }
    }

    fn with(mut self, at: usize, mut data: Data) -> World {
        data.check(&self.writes);
        // Each batch has a period of its own, so that versions go as early as they may.
        data.state.mark_stable(&VersionVector::default(), &VersionVector::default());
        let ((before, order), seen) = (&self.sites[at], &data.state.ledger.seen);
        let hash = if before.state.ledger.seen == *seen { *order } else { hash((order, seen)) };
        self.sites[at] = (Rc::new(data), hash);
        self
    }

    fn steps_of(&self, at: usize, commands: &[Command], ahead_ms: u64, next: &mut Vec<World>) {
        let own = &*self.sites[at].0;
        for command in commands {
            let (mut world, mut data) = (self.clone(), own.clone());
            let clock = self.writes.len() as u64 + if at == 0 { ahead_ms } else { 0 };
            if let Some(batch) =
                data.write(*command, ("", Writer(at as u64 + 1)), clock, Rc::make_mut(&mut world.writes))
            {
                Rc::make_mut(&mut world.batches).push(batch);
                next.push(world.with(at, data));
            }
        }
        // A report follows the writes that its site has made before it.
        let mut everywhere = own.state.ledger.seen.clone();
        self.sites.iter().for_each(|(other, _)| everywhere.intersect(&other.state.ledger.seen));
        for (batch, write) in self.batches.iter().zip(self.writes.iter()) {
            match own.state.ledger.fit(batch) {
                Fit::Known => continue,
                Fit::Late => panic!("a version was dropped too early"),
                Fit::Early => {}
                Fit::Next => {
                    let mut data = own.clone();
                    data.merge(batch);
                    next.push(self.clone().with(at, data));
                }
            }
            everywhere.intersect(&write.knew);
        }
        if !own.state.ledger.stable.covers(&everywhere) {
            let mut data = own.clone();
            assert!(data.state.mark_stable(&everywhere, &everywhere));
            let is_at_rest = everywhere == data.state.ledger.seen;
            assert!(!is_at_rest || (data.state.versions.keys_len(), data.state.ledger.log_bytes()) == (0, 0));
            next.push(self.clone().with(at, data));
        }
    }
}

/// `ahead_ms`: by how many writes the first site's clock is wrong.
fn explore(sites: usize, writes: usize, commands: &[Command], ahead_ms: u64) {
    explore_from(World::of(sites), writes, commands, ahead_ms);
}

fn explore_from(first: World, writes: usize, commands: &[Command], ahead_ms: u64) {
    let (sites, writes) = (first.sites.len(), first.writes.len() + writes + usize::from(crate::is_long()));
    let (mut open, mut known) = (vec![first], BTreeSet::new());
    while let Some(world) = open.pop() {
        if known.insert(hash((
            world.sites.iter().map(|(data, order)| (order, data.versions())).collect::<Vec<_>>(),
            &world.batches,
        ))) {
            let commands = if world.writes.len() < writes { commands } else { &[] };
            (0..sites).for_each(|at| world.steps_of(at, commands, ahead_ms, &mut open));
        }
    }
    println!("{sites} sites, {writes} writes of {} commands: {} states", commands.len(), known.len());
    assert!(known.len() > 1_000);
}

const ON_A_STRING: &[Command] = &[Put(STRING), Increment(STRING), Delete];
const ON_TWO_KINDS: &[Command] = &[Put(STRING), Increment(X), Put(Y), Remove(X), Flush];
const ON_EXPIRY: &[Command] = &[Put(X), Put(Y), Remove(X), Expire(Some(5)), Expire(None), Delete];

#[test]
#[ignore = "slow"]
fn every_order_of_writes_to_a_string() {
    explore(3, 3, ON_A_STRING, 0);
    explore(2, 4, ON_A_STRING, 2);
}

#[test]
#[ignore = "slow"]
fn every_order_of_writes_to_two_kinds_and_to_the_expiry() {
    explore(2, 3, ON_TWO_KINDS, 0);
    explore(2, 3, ON_EXPIRY, 0);
}

#[test]
fn every_order_of_a_time_and_a_new_key_of_the_same_name() {
    explore_from(World::after(2, Put(X)), 3, &[Put(X), Remove(X), Expire(Some(5)), Flush], 0);
}

#[test]
fn every_order_of_a_kept_time_and_a_new_key_of_the_same_name() {
    let commands = [PutKeepingTime, Increment(STRING), Expire(Some(5)), Delete];
    explore_from(World::after(2, Put(STRING)).then(Expire(Some(7))), 3, &commands, 0);
}

const ON_MEMBERS: &[Command] = &[
    Edit(Action::Add(b"m")),
    Edit(Action::Add(b"n")),
    Edit(Action::Set(b"m")),
    Edit(Action::Increment(b"m")),
    Edit(Action::Remove(b"m")),
];
const ON_ITEMS: &[Command] = &[
    Edit(Action::Insert(0)),
    Edit(Action::Insert(1)),
    Edit(Action::SetItem(1)),
    Edit(Action::RemoveItem(0)),
];
const ON_A_DOCUMENT: &[Command] = &[Put(DOCUMENT), Edit(Action::Insert(0)), Delete, Put(X)];

#[test]
#[ignore = "slow"]
fn every_order_of_edits() {
    explore_from(World::with_document(2), 3, ON_MEMBERS, 2);
    explore_from(World::with_document(2), 3, ON_ITEMS, 2);
    explore(2, 3, ON_A_DOCUMENT, 0);
}

/// More writes than can be tried in every order. The state is written and read in between.
#[test]
#[ignore = "slow"]
fn random_orders_of_many_edits() {
    let deeper = [Edit(Action::Insert(2)), Edit(Action::RemoveItem(1)), Edit(Action::Remove(b"n"))];
    let mixes = [
        [ON_MEMBERS, &deeper[2..]].concat(),
        [ON_ITEMS, &deeper[..2]].concat(),
        [ON_MEMBERS, ON_ITEMS, ON_A_DOCUMENT, &[Expire(Some(5)), Flush]].concat(),
    ];
    for seed in 0..if crate::is_long() { 30_000 } else { 900 } {
        let (mut random, commands) = (ChaCha8Rng::seed_from_u64(seed), &mixes[seed as usize % 3]);
        let mut below = |len: usize| random.next_u32() as usize % len;
        let mut world = if seed % 6 == 2 { World::of(3) } else { World::with_document(2 + below(2)) };
        let (ahead_ms, patience) = (5 * below(2) as u64, 2 + below(4));
        for _ in 0..120 {
            let (at, command, mut next) =
                (below(world.sites.len()), commands[below(commands.len())], Vec::new());
            let commands = [command].into_iter().filter(|_| world.writes.len() < 16 && below(patience) == 0);
            world.steps_of(at, &commands.collect::<Vec<_>>(), ahead_ms, &mut next);
            if !next.is_empty() {
                world = next.swap_remove(below(next.len()));
                let data = Rc::make_mut(&mut world.sites[at].0);
                let read = State::read(&mut Reader(&data.encoded()), 0).expect("it is whole");
                data.state.versions = read.versions;
            }
        }
    }
}
