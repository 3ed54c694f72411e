//! Shards, proxies and links around the real protocol. Any waiting event can be the next one.
//!
//! Each key is a list in a slot of its own, which a request reads or appends to. A shard is a group seen from outside: a log
//! of which a prefix is committed. A failover keeps that prefix and any part of the rest, and loses everything else.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use squall_clock::{Mono, Nanos, Now};
use squall_commit::{
    Action, Admitted, Attempt, AttemptId, Claim, Counts, Notice, Offer, Outcome, Participant, Question,
    Record, Refusal, Reply, Verb,
};

const TIMEOUT: Nanos = Nanos::from_millis(400);

/// A key, and whether the request appends to it.
pub type Access = (u8, bool);
/// The requests that have appended to a key, each with the term of the primary that ran it. A command such as SPOP has
/// another result when another primary runs it.
pub type List = Vec<(usize, usize)>;
type Results = Vec<(u8, List)>;

pub struct World {
    pub now: Mono,
    pub requests: Vec<Request>,
    pub shards: Vec<Shard>,
    /// The shard of each key.
    pub owners: Vec<usize>,
    links: Vec<Link>,
    questions: Vec<(usize, Question)>,
    /// Each with the shard that has asked, and that shard's term at the time.
    answers: Vec<Gated<(usize, usize, Question, bool)>>,
    attempts: u64,
    steps: usize,
}

pub struct Request {
    pub accesses: Vec<Access>,
    pub began: Option<usize>,
    pub ended: Option<usize>,
    /// `None` while it runs, and if its outcome is unknown.
    pub results: Option<Results>,
    running: Option<Running>,
    /// Whether an ordinary request waits to be woken.
    is_parked: bool,
    /// The reply to an ordinary request.
    reply: Option<Gated<Results>>,
}

struct Running {
    id: AttemptId,
    attempt: Attempt,
    /// The accesses and the link of each part.
    parts: Vec<(Vec<Access>, usize)>,
    results: Results,
}

pub struct Shard {
    participant: Participant,
    pub lists: BTreeMap<u8, List>,
    log: Vec<Entry>,
    committed: usize,
    term: usize,
}

#[derive(Clone)]
struct Entry {
    lists: Results,
    record: Option<Vec<u8>>,
}

/// Something that leaves a shard when its log is committed up to `position`.
struct Gated<T> {
    shard: usize,
    position: usize,
    content: T,
}

struct Link {
    request: usize,
    shard: usize,
    up: VecDeque<(AttemptId, Verb, Option<Offer>, Bytes)>,
    down: VecDeque<(usize, AttemptId, Reply, Results)>,
    is_open_at_proxy: bool,
    is_open_at_shard: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Event {
    /// The request begins, makes a new attempt, or sends `Finish` again.
    Drive(usize),
    Up(usize),
    Down(usize),
    OrdinaryReply(usize),
    Commit(usize),
    Timer(usize),
    Question(usize),
    Answer(usize),
    ProxyNoticesEnd(usize),
}

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// The shard's next primary has so many uncommitted entries, as far as there are any.
    Failover {
        shard: usize,
        kept: usize,
    },
    ProxyDies(usize),
    /// The proxy's client leaves, or its patience ends.
    ProxyGivesUp(usize),
    /// The proxy closes a link, on which messages may still be under way.
    LinkBreaks(usize),
    /// The shard takes all links for silent.
    Silence(usize),
    Move {
        key: u8,
        to: usize,
    },
}

fn claims_of(commands: &[u8]) -> Vec<Claim> {
    let accesses = commands.get(1..).unwrap_or_default().chunks(2);
    accesses.map(|it| Claim { slot: it[0].into(), key: Some(0), is_exclusive: it[1] == 1 }).collect()
}

fn commands_of(request: usize, accesses: &[Access]) -> Bytes {
    [request as u8]
        .into_iter()
        .chain(accesses.iter().flat_map(|(key, writes)| [*key, u8::from(*writes)]))
        .collect()
}

impl Shard {
    fn perform(&mut self, action: Action) -> Results {
        let mut entry = Entry { lists: Vec::new(), record: action.record.map(|record| record.encode()) };
        let mut results = Vec::new();
        let commands = action.run.map_or_default(|(commands, _)| commands);
        for claim in claims_of(&commands) {
            let (key, list) = (claim.slot as u8, self.lists.entry(claim.slot as u8).or_default());
            if claim.is_exclusive {
                list.push((commands[0].into(), self.term));
                entry.lists.push((key, list.clone()));
            }
            results.push((key, list.clone()));
        }
        if entry.record.is_some() || !entry.lists.is_empty() {
            self.log.push(entry);
        }
        results
    }

    /// A new primary has only what the log tells. Its first entry opens the term.
    fn fail_over(&mut self, kept: usize, now: Mono) {
        self.log.truncate(self.committed + kept);
        self.log.push(Entry { lists: Vec::new(), record: None });
        (self.participant, self.term) = (Participant::new(TIMEOUT), self.term + 1);
        self.lists = self.log.iter().flat_map(|entry| entry.lists.clone()).collect();
        for encoded in self.log.iter().flat_map(|entry| &entry.record) {
            let record = Record::decode(encoded).expect("it was encoded here");
            let claims = claims_of(record.commands());
            self.participant.apply(record, claims, now);
        }
    }

    fn gate<T>(&self, shard: usize, content: T) -> Gated<T> {
        Gated { shard, position: self.log.len(), content }
    }

    pub fn is_at_rest(&self) -> bool {
        self.participant.counts() == Counts::default() && self.committed == self.log.len()
    }
}

impl World {
    pub fn new(owners: Vec<usize>, requests: Vec<Vec<Access>>) -> World {
        let shard = |_| Shard {
            participant: Participant::new(TIMEOUT),
            lists: BTreeMap::new(),
            log: Vec::new(),
            committed: 0,
            term: 0,
        };
        let request = |accesses| Request {
            accesses,
            began: None,
            ended: None,
            results: None,
            running: None,
            is_parked: false,
            reply: None,
        };
        World {
            now: Mono(0),
            requests: requests.into_iter().map(request).collect(),
            shards: (0..=owners.iter().copied().max().unwrap_or(0)).map(shard).collect(),
            owners,
            links: Vec::new(),
            questions: Vec::new(),
            answers: Vec::new(),
            attempts: 0,
            steps: 0,
        }
    }

    pub fn links(&self) -> usize {
        self.links.len()
    }

    pub fn is_at_rest(&self) -> bool {
        self.requests.iter().all(|request| request.ended.is_some())
            && self.shards.iter().all(Shard::is_at_rest)
            && self.links.iter().all(|link| link.up.is_empty())
    }

    fn has_passed<T>(&self, gated: &Gated<T>) -> bool {
        self.shards[gated.shard].committed >= gated.position
    }

    pub fn events(&self) -> Vec<Event> {
        let mut events = Vec::from_iter((0..self.questions.len()).map(Event::Question));
        for (index, request) in self.requests.iter().enumerate().filter(|(_, it)| it.ended.is_none()) {
            let is_due = request.running.as_ref().is_none_or(|running| running.attempt.has_unreached_part());
            events.extend(
                (is_due && !request.is_parked && request.reply.is_none()).then_some(Event::Drive(index)),
            );
            events.extend(
                request.reply.as_ref().filter(|it| self.has_passed(it)).map(|_| Event::OrdinaryReply(index)),
            );
        }
        for (index, link) in self.links.iter().enumerate() {
            let has_reply = link
                .down
                .front()
                .is_some_and(|(position, ..)| self.shards[link.shard].committed >= *position);
            events.extend((!link.up.is_empty()).then_some(Event::Up(index)));
            events.extend((has_reply && link.is_open_at_proxy).then_some(Event::Down(index)));
            events.extend(
                (link.is_open_at_proxy && !link.is_open_at_shard).then_some(Event::ProxyNoticesEnd(index)),
            );
        }
        for (index, shard) in self.shards.iter().enumerate() {
            events.extend((shard.committed < shard.log.len()).then_some(Event::Commit(index)));
            events.extend(shard.participant.poll_timeout().map(|_| Event::Timer(index)));
        }
        let passed = self.answers.iter().enumerate().filter(|(_, answer)| self.has_passed(answer));
        events.extend(passed.map(|(index, _)| Event::Answer(index)));
        events
    }

    pub fn happen(&mut self, event: Event) {
        self.steps += 1;
        match event {
            Event::Drive(request) => self.drive(request),
            Event::Up(link) => self.take_message(link),
            Event::Down(index) => {
                let (_, id, reply, results) = self.links[index].down.pop_front().expect("it is there");
                self.tell_attempt(index, |running, part| {
                    if running.id == id {
                        running.results.extend(results);
                        running.attempt.hear(part, reply);
                    }
                });
            }
            Event::OrdinaryReply(request) => {
                let request = &mut self.requests[request];
                (request.results, request.ended) =
                    (request.reply.take().map(|it| it.content), Some(self.steps));
            }
            Event::Commit(shard) => self.shards[shard].committed += 1,
            Event::Timer(shard) => self.fire_timer(shard, false),
            Event::Question(index) => {
                let (asker, question) = self.questions.swap_remove(index);
                let (owner, term) = (self.owners[usize::from(question.slot)], self.shards[asker].term);
                let is_yes = self.shards[owner].participant.answer(question);
                self.answers.push(self.shards[owner].gate(owner, (asker, term, question, is_yes)));
            }
            Event::Answer(index) => {
                let (asker, term, question, is_yes) = self.answers.swap_remove(index).content;
                if self.shards[asker].term == term {
                    self.shards[asker].participant.hear(question, is_yes);
                }
            }
            Event::ProxyNoticesEnd(link) => self.close_at_proxy(link),
        }
    }

    pub fn suffer(&mut self, fault: Fault) {
        self.steps += 1;
        match fault {
            Fault::Failover { shard, kept } => {
                self.shards[shard].fail_over(kept, self.now);
                self.answers.retain(|answer| answer.shard != shard);
                for link in self.links.iter_mut().filter(|link| link.shard == shard) {
                    (link.is_open_at_shard, link.up, link.down) = Default::default();
                }
                for request in &mut self.requests {
                    request.is_parked = false;
                    if request.reply.take_if(|reply| reply.shard == shard).is_some() {
                        request.ended = Some(self.steps);
                    }
                }
            }
            Fault::ProxyDies(request) if self.requests[request].running.take().is_some() => {
                self.requests[request].ended = Some(self.steps);
                self.links
                    .iter_mut()
                    .filter(|link| link.request == request)
                    .for_each(|link| link.is_open_at_proxy = false);
            }
            Fault::ProxyGivesUp(request) if let Some(running) = &mut self.requests[request].running => {
                running.attempt.give_up();
                self.send(request);
            }
            Fault::LinkBreaks(link) => self.close_at_proxy(link),
            Fault::Silence(shard) => self.fire_timer(shard, true),
            Fault::Move { key, to } => self.move_slot(key, to),
            Fault::ProxyDies(_) | Fault::ProxyGivesUp(_) => {}
        }
    }

    /// A hand-over waits until no record names the slot, and for the commits of both shards.
    fn move_slot(&mut self, key: u8, to: usize) {
        let from = self.owners[usize::from(key)];
        if from == to || !self.shards[from].participant.vacate(&[key.into()], self.now) {
            return;
        }
        self.shards[from].participant.lose_slots(|slot| slot == key.into());
        let list = self.shards[from].lists.remove(&key).unwrap_or_default();
        self.shards[to].lists.insert(key, list.clone());
        self.shards[to].log.push(Entry { lists: vec![(key, list)], record: None });
        for shard in [from, to] {
            self.shards[shard].committed = self.shards[shard].log.len();
        }
        self.owners[usize::from(key)] = to;
        self.requests.iter_mut().for_each(|request| request.is_parked = false);
    }

    fn drive(&mut self, index: usize) {
        self.now = self.now + Nanos::from_millis(1);
        let request = &mut self.requests[index];
        let age = *request.began.get_or_insert(self.steps);
        if let [(key, _)] = request.accesses[..] {
            let (at, commands) = (self.owners[usize::from(key)], commands_of(index, &request.accesses));
            let shard = &mut self.shards[at];
            request.is_parked =
                shard.participant.admit(!(index as u64), claims_of(&commands), self.now) != Admitted::Now;
            if !request.is_parked {
                let results = shard.perform(Action { run: Some((commands, 0)), record: None });
                request.reply = Some(shard.gate(at, results));
            }
            return;
        }
        match &mut request.running {
            Some(running) => running.attempt.finish_again(),
            None => {
                let mut by_shard: BTreeMap<usize, Vec<Access>> = BTreeMap::new();
                for access in &request.accesses {
                    by_shard.entry(self.owners[usize::from(access.0)]).or_default().push(*access);
                }
                let outline =
                    by_shard.values().map(|own| (own[0].0.into(), own.iter().any(|(_, writes)| *writes)));
                let attempt = Attempt::begin(&Vec::from_iter(outline));
                self.attempts += 1;
                let id = AttemptId { proxy: age as u64, number: self.attempts };
                let parts =
                    by_shard.into_iter().map(|(shard, own)| (own, self.link_between(index, shard))).collect();
                self.requests[index].running = Some(Running { id, attempt, parts, results: Vec::new() });
            }
        }
        self.send(index);
    }

    fn link_between(&mut self, request: usize, shard: usize) -> usize {
        let is_it = |link: &Link| (link.request, link.shard) == (request, shard) && link.is_open_at_proxy;
        self.links.iter().position(is_it).unwrap_or_else(|| {
            let (up, down) = Default::default();
            self.links.push(Link {
                request,
                shard,
                up,
                down,
                is_open_at_proxy: true,
                is_open_at_shard: true,
            });
            self.links.len() - 1
        })
    }

    /// Sends the attempt's messages, and takes its outcome.
    fn send(&mut self, index: usize) {
        let Some(mut running) = self.requests[index].running.take() else { return };
        while let Some((part, verb)) = running.attempt.poll_send() {
            let slot = running.parts[part].0[0].0;
            if verb == Verb::Finish {
                running.parts[part].1 = self.link_between(index, self.owners[usize::from(slot)]);
            }
            let offer = (verb == Verb::Hold).then(|| Offer {
                age: running.id.proxy,
                slot: slot.into(),
                duty: running.attempt.duty(part).clone(),
                is_alone: running.parts.len() == 1,
                may_wait: true,
            });
            let (accesses, link) = &running.parts[part];
            let link = &mut self.links[*link];
            if !link.is_open_at_proxy {
                running.attempt.lose(part, false);
            } else if link.is_open_at_shard {
                link.up.push_back((running.id, verb, offer, commands_of(index, accesses)));
            }
        }
        let request = &mut self.requests[index];
        match running.attempt.outcome() {
            None => request.running = Some(running),
            Some(Outcome::Done) => {
                (request.results, request.ended) = (Some(running.results), Some(self.steps))
            }
            Some(Outcome::Unknown) => request.ended = Some(self.steps),
            Some(Outcome::Refused { .. }) => {}
        }
    }

    fn tell_attempt(&mut self, link: usize, tell: impl FnOnce(&mut Running, usize)) {
        let request = self.links[link].request;
        if let Some(running) = &mut self.requests[request].running
            && let Some(part) = running.parts.iter().position(|(_, own)| *own == link)
        {
            tell(running, part);
            self.send(request);
        }
    }

    fn close_at_proxy(&mut self, link: usize) {
        if std::mem::take(&mut self.links[link].is_open_at_proxy) {
            self.tell_attempt(link, |running, part| running.attempt.lose(part, true));
        }
    }

    fn take_message(&mut self, index: usize) {
        let link = &mut self.links[index];
        let (id, verb, offer, commands) = link.up.pop_front().expect("it is there");
        let (shard, now) = (&mut self.shards[link.shard], Now { mono: self.now, unix_us: 0 });
        let participant = &mut shard.participant;
        let claims = claims_of(&commands);
        let acted = match (verb, offer) {
            (Verb::Drop, _) => return participant.drop_attempt(id),
            (Verb::Abandon, _) => return participant.abandon(id),
            (_, Some(_)) if claims.iter().any(|claim| self.owners[usize::from(claim.slot)] != link.shard) => {
                Err(Reply::Refused(Refusal::NotNow))
            }
            (_, Some(offer)) => {
                match (offer.is_alone, participant.hold(index as u64, id, offer, claims, commands, self.now))
                {
                    (true, Reply::Held) => participant.act(id, now).map_err(Reply::Refused),
                    (_, reply) => Err(reply),
                }
            }
            (Verb::Finish, _) => participant.finish(id, self.now).ok_or(Reply::Gone),
            _ => participant.act(id, now).map_err(Reply::Refused),
        };
        link.down.push_back(match acted {
            Ok(action) => {
                let reply = if action.run.is_some() { Reply::Ran } else { Reply::Stored };
                let results = shard.perform(action);
                (shard.log.len(), id, reply, results)
            }
            Err(reply) => (0, id, reply, Vec::new()),
        });
    }

    fn fire_timer(&mut self, index: usize, are_links_silent: bool) {
        let shard = &mut self.shards[index];
        self.now = self.now.max(shard.participant.poll_timeout().unwrap_or_default());
        if are_links_silent {
            shard.participant.tick(self.now + TIMEOUT, |_| self.now + TIMEOUT);
            self.now = self.now + TIMEOUT + TIMEOUT;
        }
        let is_heard = |link: u64| self.links[link as usize].is_open_at_proxy && !are_links_silent;
        let has_ticked =
            shard.participant.tick(self.now, |link| if is_heard(link) { self.now } else { Mono(0) });
        while let Some(action) = shard.participant.poll_action(self.now) {
            shard.perform(action);
        }
        shard.participant.serve_queue(self.now);
        for question in shard.participant.poll_questions(self.now, has_ticked) {
            if !self.questions.contains(&(index, question)) {
                self.questions.push((index, question));
            }
        }
        for notice in shard.participant.take_notices() {
            match notice {
                Notice::Hold { link, id, reply } => {
                    self.links[link as usize].down.push_back((0, id, reply, Vec::new()))
                }
                Notice::Wake(client) => self.requests[!client as usize].is_parked = false,
            }
        }
        shard.participant.schedule(self.now);
    }
}
