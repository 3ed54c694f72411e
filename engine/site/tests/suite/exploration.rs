//! Every order of a few writes, of their arrivals, and of dropping versions. After each step the site has to show what
//! its writes mean.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use squall_site::{Batch, Fit, VersionVector, Writer};

use crate::meaning::Command::{Delete, Expire, Flush, Increment, Put, Remove};
use crate::meaning::{Command, STRING, Write, X, Y};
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
    let writes = writes + usize::from(crate::is_long());
    let first = World { sites: vec![(Rc::new(Data::new(0)), 0); sites], ..World::default() };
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
fn every_order_of_writes_to_a_string() {
    explore(3, 3, ON_A_STRING, 0);
    explore(2, 4, ON_A_STRING, 2);
}

#[test]
fn every_order_of_writes_to_two_kinds_and_to_the_expiry() {
    explore(2, 3, ON_TWO_KINDS, 0);
    explore(2, 3, ON_EXPIRY, 0);
}
