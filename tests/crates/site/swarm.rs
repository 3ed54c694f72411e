//! Short random runs of whole exchanges: messages that wait, connections that break, failovers that lose writes, full
//! logs, and sites that join, are lost, or come back with less. Each site always shows what its writes mean, and all end
//! with the same, without versions and log.

use std::collections::{BTreeMap, VecDeque};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::{Mono, Now};
use squall_site::codec::Reader;
use squall_site::{
    Action, Connection, Exchange, Ledger, Message, Observed, Options, Rebaser, Record, Recovery, State,
    VersionVector, Writer,
};

use crate::meaning::Command::{Delete, Expire, Flush, Increment, Put, Remove};
use crate::meaning::{Command, STRING, Write, X, Y};
use crate::one_key::Data;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const WRITES_MAX: usize = 16;
const COMMANDS: [&[Command]; 3] = [
    &[Put(STRING), Increment(STRING), Increment(STRING), Delete],
    &[Put(X), Increment(X), Put(Y), Remove(X), Remove(Y), Expire(Some(5)), Expire(Some(7)), Expire(None)],
    &[Put(STRING), Increment(STRING), Increment(X), Put(Y), Remove(X), Expire(Some(5)), Delete, Flush],
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Story {
    Failovers,
    /// The last site comes later, and the others learn of it one by one.
    Join,
    /// The last site is lost, and the others give it up one by one.
    Leave,
    LostDisk,
    /// The last site goes back to any earlier state, and writes.
    Backup,
    /// The same while the backlogs have all that it lacks. Every write keeps its meaning.
    RecentBackup,
    /// The log of the first site is short.
    FullLog,
    /// All logs are short, and versions count, too.
    FullLogs,
}

struct Site {
    options: Options,
    /// The limit of the log and the versions, and what the versions of the key count for it.
    memory: (u64, u64),
    exchange: Exchange,
    observed: Observed,
    /// The dataset after each change. No failover goes back before `safe`.
    past: Vec<Option<Data>>,
    safe: usize,
    copy: usize,
    is_up: bool,
}

struct Wire {
    /// Who has dialed, and who has accepted.
    ends: [usize; 2],
    /// What is on its way to each of them.
    queues: [VecDeque<Message>; 2],
}

struct World {
    rng: ChaCha8Rng,
    story: Story,
    sites: Vec<Site>,
    wires: BTreeMap<u64, Wire>,
    /// Pairs of sites between which nothing moves, as bits.
    stalled: u64,
    copies: Vec<Data>,
    writes: Vec<Write>,
    /// What has been safe at a site that keeps its data.
    promised: VersionVector,
    /// From then on writes mean something else than when they were made.
    has_rebased: bool,
    ms: u64,
}

fn ledger(past: &[Option<Data>]) -> Option<&Ledger> {
    Some(&past.last()?.as_ref()?.state.ledger)
}

fn connection(number: u64, end: usize) -> Connection {
    [Connection::Dialed, Connection::Accepted][end](number)
}

impl World {
    fn new(seed: u64) -> World {
        use Story::{Backup, Failovers, FullLog, FullLogs, Join, Leave, LostDisk, RecentBackup};
        let story = [Failovers, Join, Leave, LostDisk, Backup, RecentBackup, FullLog, FullLogs, FullLogs]
            [seed as usize % 9];
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let count = [2, 3, 3, 3, 3, 4][rng.next_u32() as usize % 6];
        let listed = count - usize::from(story == Join);
        let site = |at: usize| {
            let options = Options {
                site: NAMES[at].to_owned(),
                peers: (0..listed)
                    .filter(|other| *other != at)
                    .map(|other| NAMES[other].to_owned())
                    .collect(),
                databases: 1,
                whole_databases: Vec::new(),
                sends_only_safe: rng.next_u32() % 5 == 0,
                // These writers do not wait, so logs overflow only after it.
                patience_ticks: seed as u32 % 2 * 3,
                refuses_at_risk: false,
            };
            let exchange = Exchange::new(options.clone(), Writer::new(0, rng.next_u64()), None);
            let memory = match story {
                FullLog if at == 0 => (200, 0),
                FullLogs => (400, [256, 800, 800, 1_280][rng.next_u32() as usize % 4] << 10),
                _ => (u64::MAX, 0),
            };
            let observed = Observed::default();
            Site {
                options,
                memory,
                exchange,
                observed,
                past: vec![None],
                safe: 0,
                copy: 0,
                is_up: at < listed,
            }
        };
        let sites = (0..count).map(site).collect();
        let (wires, copies, writes, promised) = Default::default();
        World { rng, story, sites, wires, stalled: 0, copies, writes, promised, has_rebased: false, ms: 1 }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.rng.next_u32() as usize % bound
    }

    fn now(&self, at: usize) -> Now {
        Now { mono: Mono(self.ms * 1_000_000), unix_us: (self.ms + 300 * at as u64) * 1_000 }
    }

    fn data(&self, at: usize) -> Option<Data> {
        self.sites[at].past.last().cloned().flatten()
    }

    fn changed(&mut self, at: usize, data: Data) {
        if !self.has_rebased {
            data.check(&self.writes);
        }
        self.sites[at].past.push(Some(data));
    }

    fn cut(&mut self, number: u64) {
        for (end, at) in self.wires.remove(&number).into_iter().flat_map(|wire| wire.ends).enumerate() {
            self.sites[at].exchange.closed(connection(number, end));
        }
    }

    fn wires_of(&self, at: usize) -> Vec<u64> {
        self.wires.iter().filter(|(_, wire)| wire.ends.contains(&at)).map(|(number, _)| *number).collect()
    }

    fn begin_writer(&mut self, at: usize) {
        self.wires_of(at).into_iter().for_each(|number| self.cut(number));
        let site = &mut self.sites[at];
        let era = ledger(&site.past).map_or(0, |ledger| ledger.next_era(NAMES[at]));
        site.exchange = Exchange::new(site.options.clone(), Writer::new(era, self.rng.next_u64()), None);
    }

    /// The site goes on with the dataset as it was after `changes` changes, read from a snapshot.
    fn restart(&mut self, at: usize, changes: usize) {
        let site = &mut self.sites[at];
        site.past.truncate(changes + 1);
        site.safe = site.safe.min(changes);
        if let Some(data) = &mut site.past[changes] {
            data.state = State::read(&mut Reader(&data.encoded()), 1).expect("it was written here");
        }
        self.begin_writer(at);
    }

    fn apply(&mut self, at: usize, record: &Record) {
        let mut data = self.data(at).unwrap_or_else(|| Data::new(0));
        match record {
            Record::Found(origin) => data = Data::new(*origin),
            Record::Batch(batch) => data.merge(batch),
            Record::FullSyncPart(bytes) => return self.sites[at].copy = usize::from(bytes[0]),
            Record::FullSyncBroken => return,
            other => assert!(data.state.settle(other, &data.store)),
        }
        self.changed(at, data);
        if matches!(record, Record::Found(_)) {
            self.begin_writer(at);
        }
    }

    /// The dataset that a site has received replaces its own.
    fn recover(&mut self, at: usize, recovery: &Recovery) -> Result<(), &'static str> {
        let may_need_it =
            matches!(self.story, Story::Backup | Story::RecentBackup | Story::FullLog | Story::FullLogs);
        assert!(*recovery == Recovery::Discard || may_need_it, "a copy without need");
        let (own, mut data) = (self.data(at), self.copies[self.sites[at].copy].clone());
        let own = own.map(|own| own.state.ledger).unwrap_or_default();
        match recovery {
            Recovery::Discard => {}
            Recovery::Merge => {
                while let Some(batch) = own.next_batch_for(&data.state.ledger, None)? {
                    data.merge(&batch);
                }
            }
            Recovery::Rebase(rebase) | Recovery::RebaseAndFork(rebase) => {
                let mut rebaser = Rebaser::new(rebase, &data.state, &own);
                while !rebaser.find_contexts(&own) {}
                while let Some(batch) = own.next_batch_for(&data.state.ledger, Some(rebase))? {
                    self.has_rebased = true;
                    data.merge(&rebaser.rebase(
                        &batch,
                        &data.state,
                        &data.store,
                        squall_site::Present::TIMELESS,
                    ));
                }
            }
            // The other site's value stays.
            Recovery::Reconcile => assert_ne!(self.story, Story::FullLog, "one full log loses no write"),
        }
        if recovery.forks() {
            self.has_rebased = true;
            let mut writers = own.writers();
            writers.push((Writer::new(0, self.rng.next_u64()), NAMES[at].to_owned(), 1));
            assert!(data.state.settle(&Record::Fork(writers), &data.store));
        }
        self.changed(at, data);
        self.begin_writer(at);
        Ok(())
    }

    /// What a node does at the end of a turn.
    fn serve(&mut self, at: usize) {
        loop {
            let Site { exchange, past, memory, .. } = &mut self.sites[at];
            let keys = past.last().and_then(Option::as_ref).map_or(0, |data| data.state.versions.keys_len());
            exchange.set_memory(memory.0, Some(memory.1 * keys as u64));
            exchange.set_backlog(if self.story == Story::RecentBackup { u64::MAX } else { 0 });
            let Some(record) = exchange.next_record(ledger(past)) else { break };
            self.apply(at, &record);
        }
        if let Some(recovery) = self.sites[at].exchange.recovery().cloned()
            && let Err(reason) = self.recover(at, &recovery)
        {
            self.sites[at].exchange.refuse_full_sync(reason);
        }
        let (now, site) = (self.now(at), &mut self.sites[at]);
        site.exchange.send_batches(ledger(&site.past));
        let state = site.past.last().and_then(Option::as_ref).map(|data| &data.state);
        if let Err(invariant) = site.exchange.check_invariants(state, &mut site.observed, now.mono) {
            panic!("invariant violated: {invariant} ({} at {} ms)", NAMES[at], self.ms);
        }
        let mut actions: Vec<Action> = std::iter::from_fn(|| site.exchange.next_action()).collect();
        if let Some(to) = ledger(&site.past).and_then(|ledger| site.exchange.take_full_sync_request(ledger)) {
            let part = Message::FullSyncPart(vec![self.copies.len() as u8].into());
            actions.extend([part, Message::FullSyncEnd].map(|message| Action::Send(to, message)));
            self.copies.extend(self.data(at));
            // A node ends a full sync when all of it is safe.
            self.secure(at);
        }
        for action in actions {
            match action {
                Action::Send(from @ (Connection::Dialed(number) | Connection::Accepted(number)), message) => {
                    let to = usize::from(from == Connection::Dialed(number));
                    self.wires.entry(number).and_modify(|wire| wire.queues[to].push_back(message));
                }
                Action::Close(Connection::Dialed(number) | Connection::Accepted(number)) => self.cut(number),
                Action::Log { .. } => {}
            }
        }
    }

    fn secure(&mut self, at: usize) {
        let is_doomed = at + 1 == self.sites.len() && matches!(self.story, Story::Leave | Story::LostDisk);
        let site = &mut self.sites[at];
        site.safe = site.past.len() - 1;
        if let Some(ledger) = ledger(&site.past) {
            site.exchange.secured(ledger.seen.clone());
            if !is_doomed && !matches!(self.story, Story::Backup | Story::RecentBackup) {
                self.promised.unite(&ledger.seen);
            }
        }
    }

    fn tick(&mut self, at: usize) {
        for (other, name) in NAMES.iter().enumerate().take(self.sites.len()) {
            self.ms += 10;
            let is_wanted =
                self.sites[other].is_up && self.sites[at].options.peers.iter().any(|peer| peer == name);
            if is_wanted && self.wires.values().all(|wire| wire.ends != [at, other]) {
                self.wires.insert(self.ms, Wire { ends: [at, other], queues: Default::default() });
                let (now, site) = (self.now(at), &mut self.sites[at]);
                site.exchange.dialed(name, Connection::Dialed(self.ms), ledger(&site.past), now);
            }
        }
        let (now, site) = (self.now(at), &mut self.sites[at]);
        site.exchange.tick(ledger(&site.past), now);
        self.serve(at);
    }

    /// Up to `count` messages arrive over each connection.
    fn receive(&mut self, at: usize, count: usize) {
        for number in self.wires_of(at) {
            for _ in 0..count {
                let Some(wire) = self.wires.get_mut(&number) else { break };
                let end = usize::from(wire.ends[1] == at);
                let is_stalled = self.stalled >> (16 * end + 4 * wire.ends[0] + wire.ends[1]) & 1 == 1;
                let Some(message) = wire.queues[end].pop_front_if(|_| !is_stalled) else { break };
                let (now, site) = (self.now(at), &mut self.sites[at]);
                site.exchange.receive(connection(number, end), message, ledger(&site.past), now);
                self.serve(at);
            }
        }
    }

    fn write(&mut self, at: usize, command: Command) {
        let site = &self.sites[at];
        let may_write = self.writes.len() < WRITES_MAX && site.exchange.may_write(ledger(&site.past));
        let (author, clock) = ((NAMES[at], site.exchange.writer()), self.now(at).unix_ms().0);
        if let Some(mut data) = self.data(at).filter(|_| may_write)
            && data.write(command, author, clock, &mut self.writes).is_some()
        {
            self.changed(at, data);
            self.serve(at);
        }
    }

    /// The event of the story, as far as it concerns this site.
    fn turn_of_story(&mut self, at: usize) {
        let last = self.sites.len() - 1;
        match self.story {
            Story::Join | Story::Leave => {
                self.sites[last].is_up = self.story == Story::Join;
                if self.story == Story::Leave {
                    self.begin_writer(last);
                }
                let site = &mut self.sites[at];
                site.options.peers.retain(|peer| peer != NAMES[last]);
                site.options
                    .peers
                    .extend((self.story == Story::Join && at != last).then(|| NAMES[last].to_owned()));
                site.exchange.set_options(site.options.clone(), ledger(&site.past));
            }
            Story::LostDisk if at == last => self.restart(at, 0),
            Story::Backup | Story::RecentBackup if at == last => {
                let changes = self.below(self.sites[at].past.len());
                self.restart(at, changes);
            }
            _ => {}
        }
    }

    fn step(&mut self, commands: &[Command]) {
        let at = self.below(self.sites.len());
        let (choice, any) = (self.below(100), self.below(1 << 20));
        match choice {
            _ if !self.sites[at].is_up => {}
            0..12 => self.write(at, commands[any % commands.len()]),
            12..14 => {
                let Site { safe, past, .. } = &self.sites[at];
                self.restart(at, safe + any % (past.len() - safe));
            }
            14 => self.wires_of(at).get(any % 4).into_iter().for_each(|number| self.cut(*number)),
            15..17 => self.turn_of_story(at),
            17..22 => self.stalled = self.rng.next_u64() & self.rng.next_u64(),
            22..40 => self.secure(at),
            40..50 => self.receive(at, 1),
            _ => {
                self.receive(at, usize::MAX);
                self.tick(at);
            }
        }
    }

    fn up(&self) -> Vec<usize> {
        (0..self.sites.len()).filter(|at| self.sites[*at].is_up).collect()
    }

    fn describe(&self) -> String {
        let line = |at: usize| {
            let Site { exchange, past, memory, .. } = &self.sites[at];
            let peers: Vec<_> =
                exchange.peers(ledger(past), self.now(at)).into_iter().map(|it| it.state).collect();
            let vectors = ledger(past).map(|it| [&it.seen, &it.stable, &it.agreed, &it.dropped]);
            format!("{} {memory:?} {}, {peers:?}, {vectors:?}\n", NAMES[at], exchange.standing(ledger(past)))
        };
        self.up().into_iter().map(line).collect()
    }

    fn comes_to_rest(&mut self) -> bool {
        self.stalled = 0;
        (0..400).any(|_| {
            for at in self.up() {
                self.receive(at, usize::MAX);
                self.secure(at);
                self.tick(at);
            }
            self.up().into_iter().all(|at| {
                let Site { past, exchange, .. } = &self.sites[at];
                let Some((own, first)) = ledger(past).zip(ledger(&self.sites[0].past)) else { return false };
                exchange.may_write(Some(own))
                    && own.writes_id() == first.writes_id()
                    && own.agreed == own.seen
            })
        })
    }
}

fn run(seed: u64) {
    let mut world = World::new(seed);
    assert!(world.comes_to_rest(), "the sites do not begin");
    let commands = COMMANDS[world.below(COMMANDS.len())];
    (0..150).for_each(|_| world.step(commands));
    if matches!(world.story, Story::Join | Story::Leave) {
        (0..world.sites.len()).for_each(|at| world.turn_of_story(at));
    }
    // No story needs an operator, and no site gives up what it has.
    let held: Vec<VersionVector> =
        world.up().into_iter().filter_map(|at| Some(ledger(&world.sites[at].past)?.seen.clone())).collect();
    held.iter().for_each(|seen| world.promised.unite(seen));
    assert!(world.comes_to_rest(), "the sites do not come to rest:\n{}", world.describe());
    let shown: Vec<_> =
        world.up().into_iter().filter_map(|at| world.data(at)).map(|data| data.store.0).collect();
    assert!(shown.iter().all(|one| *one == shown[0]), "the sites differ: {shown:?}");
    for state in world.up().into_iter().filter_map(|at| world.data(at)).map(|data| data.state) {
        assert!(state.ledger.seen.covers(&world.promised), "a safe write is lost");
        assert_eq!(
            (state.versions.memory_bytes(), state.changed.keys_len(), state.ledger.log_bytes()),
            (0, 0, 0)
        );
    }
}

fn run_all(seeds: std::ops::Range<u64>) {
    let failed = seeds.filter(|seed| std::panic::catch_unwind(|| run(*seed)).is_err());
    assert_eq!(failed.take(10).collect::<Vec<_>>(), [], "these seeds fail");
}

#[test]
fn sites_agree_in_short_runs() {
    run_all(0..if crate::is_long() { 100_000 } else { 1_000 });
}
