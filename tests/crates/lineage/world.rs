//! Three servers and the steps that can happen to them. A question and its answer are one step, as is a sync, but any other
//! step can come between two of those, so each can be late by any time.
//!
//! The world checks the promises that hold at every step. It has no sentinels, restores or failing disks.

use squall_base::Address;
use squall_clock::{Mono, Nanos, Now};
use squall_lineage::{
    Callee, Conflict, Event, FollowReason, Generation, Handover, HandoverStep, History, Judgement, Keeping,
    Loss, Order, Plain, Question, Replacement, Report, Situation, Verdict,
};
use squall_replication::{ReplId, ReplicaKey};

use crate::server::{Disk, ModelLink, ModelRole, Persistence, Process, Server, address, index_of};

pub const SERVERS: [usize; 3] = [0, 1, 2];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    // What the servers do by themselves.
    Load(usize),
    /// A replica exchanges reports with its primary, and syncs if it may.
    Connect(usize),
    /// A replica gets the next write.
    Receive(usize),
    Call(usize, Callee),
    Fetch(usize),
    StoreRecord(usize),
    Save(usize),
    Review(usize),
    Seconds(u64),
    // What clients and operators do.
    Write(usize),
    Start(usize),
    Stop(usize),
    Promote(usize),
    Follow(usize, usize),
    Failover(usize),
    AbortFailover(usize),
    // Faults.
    Disconnect(usize),
    Crash(usize),
    LoseDisk(usize),
}

pub struct World {
    pub servers: [Server; 3],
    pub now: Now,
    /// The steps that have had an effect, for the message of a failed check.
    pub story: Vec<Step>,
    ids: u64,
    writes: u32,
}

impl World {
    /// The first server is configured as the primary of the other two. None has started yet.
    pub fn new(persistence: [Persistence; 3]) -> World {
        let server = |index: usize| Server {
            persistence: persistence[index],
            configured: (index > 0).then(|| address(0)),
            disk: Disk::default(),
            process: None,
        };
        let now = Now { mono: Mono(1), unix_us: 1_700_000_000_000_000 };
        World { servers: SERVERS.map(server), now, story: Vec::new(), ids: 0, writes: 0 }
    }

    pub fn process(&self, index: usize) -> Option<&Process> {
        self.servers[index].process.as_ref()
    }

    fn running(&mut self, index: usize) -> &mut Process {
        self.servers[index].process.as_mut().expect("it runs")
    }

    #[track_caller]
    pub fn ensure(&self, holds: bool, promise: &str) {
        let persistence = self.servers.each_ref().map(|server| server.persistence);
        assert!(holds, "broken: {promise}\n{persistence:?}\n{:?}", self.story);
    }

    pub fn conflicts(&self, index: usize) -> Vec<Conflict> {
        let of = |process: &Process| process.rules.conflicts(&process.state.situation(self.now), &[]);
        self.process(index).map_or(Vec::new(), of)
    }

    /// Takes the step if it is possible now.
    pub fn take(&mut self, step: Step) {
        self.story.push(step);
        self.pass(Nanos::from_millis(1));
        if self.try_step(step).is_none() {
            self.story.pop();
            return;
        }
        for index in SERVERS {
            self.obey(index);
        }
        self.check_lineages();
    }

    fn pass(&mut self, time: Nanos) {
        self.now = Now { mono: self.now.mono + time, unix_us: self.now.unix_us + time.0 / 1_000 };
    }

    fn try_step(&mut self, step: Step) -> Option<()> {
        let now = self.now;
        let only_if = |holds: bool| holds.then_some(());
        match step {
            Step::Seconds(seconds) => self.pass(Nanos::from_secs(seconds)),
            Step::Start(index) => {
                only_if(self.process(index).is_none())?;
                let run_id = self.new_id(Generation::default());
                self.servers[index].start(run_id, now);
            }
            Step::Load(index) => {
                only_if(self.process(index)?.state.is_loading())?;
                let dataset = self.new_id(Generation::default());
                self.servers[index].load(dataset, now);
                self.obey(index);
                self.tell(index, Plain::started);
            }
            Step::Connect(index) => self.connect(index)?,
            Step::Receive(index) => {
                let state = &self.process(index)?.state;
                let write = *self.process(state.source()?)?.state.writes.get(state.writes.len())?;
                self.append(index, write);
            }
            Step::Call(index, callee) => {
                let (to, question) = self.servers[index].process.as_mut()?.calls[callee as usize].take()?;
                match self.exchange(index, index_of(&to), question) {
                    _ if callee == Callee::Primary => {}
                    None => self.running(index).rules.inquiry_failed(),
                    answer => self.tell(index, |rules, server| rules.inquiry_answered(server, answer)),
                }
            }
            Step::Fetch(index) => self.fetch(index)?,
            Step::StoreRecord(index) => {
                self.process(index)?;
                self.servers[index].store_record();
            }
            Step::Save(index) => {
                self.loaded(index).filter(|_| self.servers[index].persistence != Persistence::Nothing)?;
                self.servers[index].save(now);
            }
            Step::Review(index) => self.review(index)?,
            Step::Write(index) => {
                only_if(self.process(index)?.takes_writes())?;
                self.writes += 1;
                self.append(index, self.writes);
            }
            Step::Stop(index) => {
                self.loaded(index)?;
                self.try_step(Step::Save(index));
                let storage = self.servers[index].storage();
                self.tell(index, |rules, server| rules.record_stop(server, storage));
                self.servers[index].store_record();
                self.try_step(Step::Crash(index));
            }
            Step::Promote(index) => {
                only_if(self.loaded(index)?.state.handover.is_none())?;
                self.tell(index, |rules, server| rules.promote(server, false));
            }
            Step::Follow(index, primary) => {
                only_if(self.loaded(index)?.state.handover.is_none() && index != primary)?;
                let is_order = self.tell(index, |rules, server| rules.follow(server, address(primary)));
                if let Some(link) = self.running(index).state.link_mut().filter(|_| !is_order) {
                    link.is_ordered |= link.refused_at.is_some();
                }
            }
            Step::Failover(index) => {
                let state = &self.process(index)?.state;
                let leads = matches!(state.role, ModelRole::Leading);
                only_if(leads && state.handover.is_none() && !state.replicas.is_empty())?;
                let handover = Handover {
                    target: None,
                    deadline: None,
                    is_forced: false,
                    is_by_sentinel: false,
                    since: now.mono,
                };
                self.running(index).state.handover = Some(handover);
            }
            Step::AbortFailover(index) => {
                self.servers[index].process.as_mut()?.state.handover.take()?;
                if self.running(index).state.link().is_some() {
                    self.change_role(index, Order::Lead(History::Promoted));
                }
            }
            Step::Disconnect(index) => self.disconnect(index)?,
            Step::Crash(index) => {
                self.process(index)?;
                self.disconnect(index);
                self.drop_replicas(index);
                self.servers[index].process = None;
            }
            Step::LoseDisk(index) => {
                only_if(self.process(index).is_none())?;
                self.servers[index].disk = Disk::default();
            }
        }
        Some(())
    }

    fn loaded(&self, index: usize) -> Option<&Process> {
        self.process(index).filter(|process| !process.state.is_loading())
    }

    fn new_id(&mut self, generation: Generation) -> ReplId {
        self.ids += 1;
        let mut bytes = [0; 20];
        bytes[..8].copy_from_slice(&self.ids.to_be_bytes());
        generation.stamp(ReplId::from_random(bytes))
    }

    /// Gives the rules an input, and carries out their events.
    fn tell<R>(&mut self, index: usize, input: impl FnOnce(&mut Plain, &Situation<'_>) -> R) -> R {
        let now = self.now;
        let process = self.running(index);
        let result = input(&mut process.rules, &process.state.situation(now));
        while let Some(event) = process.rules.poll_event() {
            match event {
                Event::Ask { callee, address, question } => {
                    process.calls[callee as usize].get_or_insert((address, *question));
                }
                Event::HangUp => process.calls[Callee::Configured as usize] = None,
                Event::Fetch { giver, .. } => {
                    process.state.role = ModelRole::CatchingUp(Some(index_of(&giver)))
                }
                Event::EndFetch => process.state.role = ModelRole::CatchingUp(None),
                Event::Store { .. } => process.awaits_record = true,
                Event::Log { .. } => {}
            }
        }
        result
    }

    fn obey(&mut self, index: usize) {
        while let Some(order) = self.servers[index].process.as_mut().and_then(|it| it.rules.poll_order()) {
            self.change_role(index, order);
        }
    }

    fn change_role(&mut self, index: usize, order: Order) {
        if order == Order::Stay {
            return;
        }
        let now = self.now.mono;
        let handover = self.running(index).state.handover.take();
        let generation = self.tell(index, |rules, server| rules.leave_role(server, &order));
        let (id, dataset) = (self.new_id(generation), self.new_id(Generation::default()));
        self.disconnect(index);
        self.drop_replicas(index);
        let state = &mut self.running(index).state;
        state.role = match &order {
            Order::Lead(_) => {
                (state.id, state.has_position) = (id, true);
                ModelRole::Leading
            }
            Order::Follow(primary, reason) => {
                state.handover =
                    handover.filter(|_| *reason == FollowReason::Failover).map(|it| it.asked(now));
                ModelRole::Following(ModelLink {
                    primary: primary.clone(),
                    down_since: Some(now),
                    has_synced: false,
                    is_ordered: matches!(reason, FollowReason::Ordered | FollowReason::Edited),
                    refused_at: None,
                    chain: Vec::new(),
                })
            }
            Order::CatchUp => ModelRole::CatchingUp(None),
            Order::Wait | Order::Stay => ModelRole::Waiting,
        };
        self.tell(index, |rules, server| rules.enter_role(server, &order, Some(dataset)));
        self.tell(index, |rules, server| rules.role_taken(server, &order));
    }

    fn review(&mut self, index: usize) -> Option<()> {
        self.process(index)?;
        let storage = self.servers[index].storage();
        self.tell(index, |rules, server| rules.review(server, storage, &[]));
        self.obey(index);
        let state = &self.process(index)?.state;
        let Some(handover) = state.handover.as_ref().filter(|_| state.link().is_none()) else {
            return Some(());
        };
        let has_all =
            |replica: &&usize| self.process(**replica).is_some_and(|it| it.state.writes == state.writes);
        let in_sync: Vec<Address> = state.replicas.iter().filter(has_all).copied().map(address).collect();
        match handover.step(in_sync.iter(), state.replicas.iter().copied().map(address), self.now.mono) {
            Some(HandoverStep::Ask(successor) | HandoverStep::Force(successor)) => {
                self.change_role(index, Order::Follow(successor, FollowReason::Failover));
            }
            Some(HandoverStep::GiveUp) => self.running(index).state.handover = None,
            None => {}
        }
        Some(())
    }

    fn append(&mut self, index: usize, write: u32) {
        let process = self.running(index);
        process.state.writes.push(write);
        process.rules.note_write(process.state.writes.len() as u64);
    }

    fn disconnect(&mut self, index: usize) -> Option<()> {
        let (source, now) = (self.process(index)?.state.source()?, self.now.mono);
        self.running(index).state.link_mut()?.down_since = Some(now);
        let primary = self.running(source);
        primary.state.replicas.retain(|replica| *replica != index);
        primary.rules.connection_closed(ReplicaKey(index as u64));
        Some(())
    }

    fn drop_replicas(&mut self, index: usize) {
        for replica in self.running(index).state.replicas.clone() {
            self.disconnect(replica);
        }
    }

    /// Returns the answer, unless the receiver is down.
    fn exchange(&mut self, sender: usize, receiver: usize, report: Report) -> Option<Report> {
        self.process(receiver)?;
        let report = Report::parse(&report.to_string()).expect("a report can be read");
        let question = Question {
            report,
            connection: ReplicaKey(sender as u64),
            sender: Some(address(sender)),
            may_lead: true,
        };
        let answer = self.tell(receiver, |rules, server| rules.answer(server, question));
        self.obey(receiver);
        Some(answer)
    }

    fn connect(&mut self, index: usize) -> Option<()> {
        let process = self.process(index)?;
        let is_handover = process.state.handover.is_some();
        // A successor is asked only when the record has the demotion.
        let link = process.state.link().filter(|_| !(is_handover && process.awaits_record))?;
        link.down_since?;
        let (to, now) = (link.primary.clone(), self.now.mono);
        let primary = index_of(&to);
        let question = self.tell(index, |rules, server| rules.question_of_replica(server, to));
        let Some(answer) = self.exchange(index, primary, question) else {
            self.running(index).state.link_mut()?.chain.clear();
            return Some(());
        };
        self.tell(index, |rules, server| rules.note_answer(server, Some(&answer)));
        self.running(index).state.link_mut()?.chain.clone_from(&answer.chain);
        let Judgement::Sync(loss) = self.tell(index, |rules, server| rules.judge_answer(server, &answer))
        else {
            return Some(());
        };
        if is_handover {
            self.ask_to_take_over(index, primary);
            return Some(());
        }
        let missing = self.writes_missing(index, primary);
        self.ensure(
            missing.is_empty() || loss != Loss::Nothing,
            "a sync that counts as lossless loses no write",
        );
        let has_room = self.servers[index].persistence != Persistence::Nothing;
        match loss.judge(Some(if has_room { Keeping::Done } else { Keeping::Impossible })) {
            Verdict::Follow => {
                self.servers[index].disk.copies.extend(missing.iter().filter(|_| has_room));
                let is_decided = |step: &Step| {
                    matches!(
                        step,
                        Step::Promote(_) | Step::Follow(..) | Step::Failover(_) | Step::LoseDisk(_)
                    )
                };
                let was_decided = self.story.iter().any(is_decided) || answer.given_up.is_some();
                self.ensure(
                    missing.is_empty() || has_room || was_decided,
                    "no write is discarded without a copy or a decision",
                );
                self.attach(index, primary, answer.name);
            }
            Verdict::Refuse => {
                self.running(index).state.link_mut()?.refused_at = Some(now);
                self.running(index).rules.decisions_mut().note_refusal();
            }
            Verdict::CopyFirst => unreachable!("the copies of this model take no time"),
        }
        Some(())
    }

    /// `PSYNC ... FAILOVER`, which only a replica with the same history accepts.
    fn ask_to_take_over(&mut self, index: usize, target: usize) {
        let id = self.running(index).state.id;
        let Some(theirs) = self.loaded(target).map(|process| &process.state) else { return };
        if theirs.link().is_some() && theirs.id == id {
            self.running(index).state.handover = None;
            self.change_role(target, Order::Lead(History::Promoted));
        } else if theirs.link().is_none() {
            self.running(index).state.handover = None;
        } else {
            self.try_step(Step::AbortFailover(index));
        }
    }

    /// The writes of one server that another lacks.
    fn writes_missing(&self, index: usize, at: usize) -> Vec<u32> {
        let [own, theirs] = [index, at].map(|index| &self.process(index).expect("it runs").state.writes);
        own.iter().copied().filter(|write| !theirs.contains(write)).collect()
    }

    fn attach(&mut self, index: usize, primary: usize, name: Option<String>) {
        self.sync(index, primary);
        let link = self.running(index).state.link_mut().expect("it follows");
        (link.down_since, link.refused_at, link.has_synced, link.is_ordered) = (None, None, true, false);
        link.chain.truncate(1);
        self.tell(index, |rules, server| rules.synced(server, name));
        self.running(primary).state.replicas.push(index);
        self.tell(primary, Plain::replica_attached);
    }

    /// Gives a server the data of another: by continuing its history if that is a part of the other's, or else whole.
    fn sync(&mut self, index: usize, from: usize) {
        let now = self.now;
        let source = self.process(from).expect("it runs");
        let (writes, id, lineage) = (source.state.writes.clone(), source.state.id, source.lineage());
        let keeps_files = self.servers[index].persistence != Persistence::Nothing;
        self.drop_replicas(index);
        let Process { rules, state, .. } = self.running(index);
        let earlier = state.stream();
        let entry = lineage.as_ref().and_then(|lineage| lineage.find(state.id));
        state.id = id;
        if state.has_position && entry.is_some_and(|entry| entry.end >= earlier.offset) {
            rules.history_continued(lineage, state.stream(), now);
            writes[earlier.offset as usize..].iter().for_each(|write| self.append(index, *write));
        } else {
            (state.writes, state.has_position) = (writes, true);
            let replacement =
                Replacement { earlier, has_made_room: false, lineage, dataset: None, keeps_files };
            self.tell(index, |rules, server| rules.data_replaced(server, replacement));
        }
    }

    /// The giver of a catch-up sends its data, if it still follows this server.
    fn fetch(&mut self, index: usize) -> Option<()> {
        let ModelRole::CatchingUp(Some(giver)) = self.process(index)?.state.role else { return None };
        self.process(giver)?.state.link().filter(|link| link.primary == address(index))?;
        self.process(giver)?.lineage()?;
        let missing = self.writes_missing(index, giver);
        self.servers[index].disk.copies.extend(missing);
        self.sync(index, giver);
        self.tell(index, |rules, server| rules.synced(server, None));
        self.running(index).state.role = ModelRole::CatchingUp(None);
        self.tell(index, Plain::review_catch_up);
        Some(())
    }

    /// Compares what the lineages say with the data itself.
    fn check_lineages(&self) {
        let lineages = SERVERS.map(|index| self.process(index).and_then(Process::lineage));
        for (index, other) in SERVERS.into_iter().flat_map(|index| SERVERS.map(|other| (index, other))) {
            let (Some(own), Some(theirs)) = (&lineages[index], &lineages[other]) else { continue };
            self.ensure(
                !theirs.covers(own) || self.writes_missing(index, other).is_empty(),
                "a lineage that covers another has all its writes",
            );
        }
    }
}
