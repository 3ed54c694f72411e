//! [`Group`]: the state of one member, its calls, and the events that they cause.

use std::collections::{BTreeMap, VecDeque};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_base::LogLevel;
use squall_clock::{Mono, Nanos, soonest};

use crate::election::Election;
use crate::founding::Founding;
use crate::lease::Promise;
use crate::membership::Membership;
use crate::message::MemberReport;
use crate::primary::Leading;
use crate::recovery::Remains;
use crate::status::Contact;
use crate::storage::Storage;
use crate::{
    Address, Envelope, GroupId, Kept, LogEnd, Member, MemberId, MemberList, Message, Record, Stored, Term,
};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupOptions {
    /// `group-members`.
    pub configured: Vec<Address>,
    /// `group-timeout`: how long a member waits for its primary before it stands for election.
    pub timeout: Nanos,
}

/// What the server has to do, in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupEvent {
    /// Send the message; it may be lost.
    Send {
        to: Address,
        envelope: Envelope,
    },
    /// Replace `group.conf`. The answer is `stored` or `store_failed`.
    Store(String),
    /// This member is the primary of this term: it takes the role, and writes the record as its first entry.
    Lead(Record),
    /// Write the record: the list of members changes.
    Write(Record),
    /// Follow the stream of this primary. A position that the primary does not know is given up.
    Follow(Address),
    /// No primary is known: neither follow a stream nor take writes.
    Detach,
    /// Requests without an answer will not get one from this member: close their connections.
    CloseUnanswered,
    Log {
        level: LogLevel,
        message: String,
    },
}

/// Whether this member may serve a request now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Service {
    /// The member is the primary, and no other one can have committed anything.
    Serves,
    /// The primary has not heard from a majority for a moment: requests wait.
    Waits,
    /// This member is not the primary.
    Replica,
}

#[derive(Clone, Debug)]
pub struct Group {
    pub(crate) options: GroupOptions,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) now: Mono,
    /// None before this server belongs to a group.
    pub(crate) stored: Option<Stored>,
    pub(crate) storage: Storage,
    /// This member's data.
    pub(crate) end: LogEnd,
    /// Up to where this member keeps what it has, as safely as `kept` says.
    pub(crate) secured: u64,
    pub(crate) kept: Kept,
    /// Whether there was any data at the start.
    pub(crate) has_data: bool,
    pub(crate) role: Role,
    pub(crate) promise: Promise,
    /// Elections in which this member has stood or voted since something was last committed.
    pub(crate) failed_elections: u32,
    /// Candidates that were answered, with their terms and what this member had then.
    pub(crate) answered: BTreeMap<Address, (Term, LogEnd)>,
    /// The end of what is known to be committed, in this member's own stream.
    pub(crate) committed: u64,
    /// Random number of this process.
    pub(crate) process: u64,
    /// The sender of the message that is being handled, with its address, if this member knows it.
    pub(crate) sender: Option<(MemberId, Address)>,
    /// The newest list of members that another one has told this one of.
    pub(crate) heard_of: Option<Membership>,
    /// Servers that `GROUP ADD` has named. They get the data first, and then their numbers.
    pub(crate) joining: Vec<Address>,
    /// The primary that this member has followed last.
    pub(crate) former_primary: Option<Address>,
    /// This server has said that it is no member any more.
    pub(crate) is_removed: bool,
    /// What the primary knows of the others, if it says so.
    pub(crate) reports: Option<Vec<MemberReport>>,
    /// The other members as they have spoken to this one.
    pub(crate) contacts: BTreeMap<Address, Contact>,
    /// Members without which there is no primary.
    pub(crate) awaited: Vec<Address>,
    last_warning: String,
    pub(crate) events: VecDeque<GroupEvent>,
}

#[derive(Clone, Debug)]
pub(crate) enum Role {
    /// Without a group: looks for the others.
    Founding(Founding),
    Replica(Replica),
    /// Asks for votes.
    Candidate(Election),
    Primary(Leading),
}

#[derive(Clone, Debug)]
pub(crate) struct Replica {
    pub primary: Option<MemberId>,
    /// The stream comes from the primary of this term, so that this member's data is a part of the primary's.
    pub is_streaming: bool,
    /// The last offset that the primary was told.
    pub told: u64,
    pub told_at: Mono,
}

impl Replica {
    pub fn of(primary: Option<MemberId>) -> Replica {
        Replica { primary, is_streaming: false, told: 0, told_at: Mono(0) }
    }
}

impl Group {
    /// A member that has just started, with the content of its `group.conf` and the data that it has loaded. `kept` is
    /// what the current configuration promises for what comes from now on.
    pub fn new(
        options: GroupOptions,
        stored: Option<Stored>,
        end: LogEnd,
        has_data: bool,
        kept: Kept,
        seed: [u8; 32],
        now: Mono,
    ) -> Group {
        let mut rng = ChaCha8Rng::from_seed(seed);
        let process = rng.next_u64();
        let mut group = Group {
            promise: Promise::after_start(now + options.timeout),
            options,
            rng,
            now,
            stored: None,
            storage: Storage::default(),
            end,
            secured: 0,
            kept,
            has_data,
            role: Role::Founding(Founding::new(now)),
            failed_elections: 0,
            answered: BTreeMap::new(),
            committed: 0,
            process,
            sender: None,
            heard_of: None,
            joining: Vec::new(),
            former_primary: None,
            is_removed: false,
            reports: None,
            contacts: BTreeMap::new(),
            awaited: Vec::new(),
            last_warning: String::new(),
            events: VecDeque::new(),
        };
        if let Some(stored) = stored {
            group.restart(stored);
        }
        group
    }

    fn restart(&mut self, mut stored: Stored) {
        if let Some(term) = stored.take_back_impossible_term() {
            self.warning(format!(
                "group.conf names the term {}, which no election has reached: this member has no vote until \
                     it has the primary's data",
                term.0
            ));
        }
        // A log may not say where it ends. Then it says nothing about what this member has acknowledged.
        let has_led_or_followed = stored.records.iter().any(|(record, ..)| record.term > Term(0));
        let is_whole = match (&stored.kept, stored.ended_at) {
            _ if has_led_or_followed && self.end.term == Term(0) => false,
            (_, Some(end)) => self.end >= end,
            (Kept::Everything, None) => true,
            (Kept::WhileMachineRuns(boot), None) => {
                !boot.is_empty() && matches!(&self.kept, Kept::WhileMachineRuns(now) if now == boot)
            }
            (Kept::Nothing, None) => false,
        };
        if !is_whole && !stored.is_short {
            self.warning("This member may have lost writes: it has no vote until it has the primary's data");
            stored.is_short = true;
        }
        // The former process may have promised for longer.
        let until = self.now + self.options.timeout.max(Nanos::from_millis(stored.timeout_ms));
        self.promise = Promise::after_start(until);
        stored.timeout_ms = self.options.timeout.as_millis();
        stored.ended_at = None;
        stored.kept = self.kept.clone();
        self.storage.change();
        self.stored = Some(stored);
        self.role = Role::Replica(Replica::of(None));
        self.events.push_back(GroupEvent::Detach);
    }

    // --- Input ---

    /// A message from another member, or from a server that looks for its group.
    pub fn receive(&mut self, envelope: Envelope, now: Mono) {
        self.now = now;
        let Envelope { group, from, address, is_short, message } = envelope;
        match message {
            Message::Hello(hello) => return self.hello(hello, group),
            Message::Welcome { process, id, term, list, founders } if process == self.process => {
                return self.welcome(group, id, term, list, founders);
            }
            _ => {}
        }
        if self.group().is_none() || group != self.group() {
            return;
        }
        self.sender = address.filter(|address| self.knows(address)).map(|address| (from, address));
        // This member learns the address of a new one from those that it knows.
        let Some(address) = self.address_of(from) else { return };
        self.met(address.clone(), is_short);
        let latest = message.latest_term();
        if !self.term().can_lead_to(latest) {
            return self.warn_once(format!(
                "{address} names the term {}. This member is in term {}, and no group gets that far by elections: \
                 such messages are ignored",
                latest.0,
                self.term().0
            ));
        }
        match message {
            Message::Hello(_) | Message::Welcome { .. } => {}
            Message::PreVote { term, end } => self.asked(from, is_short, term, end),
            Message::PreVoteReply { term, yes, own, end, past } => {
                self.answered(from, is_short, term, yes, own, Remains { end, past });
            }
            Message::RequestVote { term, end, reason } => self.vote_requested(from, term, end, reason),
            Message::Vote { term } => self.voted(from, term),
            Message::Outdated { term } => self.outdated(term),
            Message::Heartbeat { term, round, committed, timeout_ms, reports } => {
                self.heartbeat(from, term, round, committed, Nanos::from_millis(timeout_ms));
                self.reports = reports;
            }
            Message::HeartbeatReply { term, round } => self.heard(from, is_short, term, round),
            Message::Holds { term, offset } => self.holds(from, is_short, term, offset),
            Message::RequestPlace { term } => self.place_requested(from, term),
            Message::TakeOver(released) => self.take_over(from, released),
        }
    }

    /// Does what is due.
    pub fn timeout(&mut self, now: Mono) {
        self.now = now;
        match &self.role {
            Role::Founding(_) => self.look_for_group(),
            Role::Replica(_) => self.watch_primary(),
            Role::Candidate(_) => self.advance_election(),
            Role::Primary(_) => self.lead(),
        }
        self.store();
    }

    pub fn poll_timeout(&self) -> Option<Mono> {
        let role = match &self.role {
            Role::Founding(founding) => Some(founding.next_hello),
            Role::Replica(_) => Some(self.stands_at()),
            Role::Candidate(election) => Some(election.retry_at),
            Role::Primary(leading) => Some(leading.next_heartbeat),
        };
        soonest([role, self.storage.next_timeout()])
    }

    /// This member's data ends here, and is kept as promised up to `secured`. To be called when either has changed, at
    /// the end of a turn.
    pub fn advanced(&mut self, end: LogEnd, secured: u64, now: Mono) {
        self.now = now;
        let is_new = (self.end, self.secured) != (end, secured);
        self.end = end;
        self.secured = secured;
        if is_new {
            match &self.role {
                Role::Primary(_) => self.count_committed(),
                Role::Replica(_) => self.tell_primary(),
                Role::Founding(_) | Role::Candidate(_) => {}
            }
        }
        self.store();
    }

    /// What the configuration promises to keep has changed.
    pub fn keeps(&mut self, kept: Kept, now: Mono) {
        self.now = now;
        if self.kept != kept {
            self.kept = kept.clone();
            self.change(|stored| stored.kept = kept);
        }
        self.store();
    }

    /// A record of the stream has been applied, or written by this primary: the bytes between these offsets.
    pub fn recorded(&mut self, record: Record, begin: u64, offset: u64, now: Mono) {
        self.now = now;
        let before = self.list().cloned();
        let Some(stored) = self.stored.as_mut().filter(|stored| stored.group == record.group) else { return };
        self.end = LogEnd { term: record.term, offset };
        if let Role::Primary(leading) = &mut self.role {
            leading.record_written(offset);
        }
        if stored.recovers_in == Some(record.term)
            && let Some(member) = record.list.at(&stored.address)
        {
            // All members have voted, each as the one copy of the data at its address.
            stored.id = member.id;
        }
        stored.remember(record, begin, offset);
        self.storage.change();
        self.forget_joined();
        self.tell_change(before.as_ref());
        self.notice_removal();
        self.store();
    }

    /// The stream of the primary has been joined: what this member has is a part of it.
    pub fn stream_joined(&mut self, now: Mono) {
        self.now = now;
        if let Role::Replica(replica) = &mut self.role {
            replica.is_streaming = true;
        }
        self.tell_primary();
    }

    /// The dataset of the primary has replaced this member's. `records` came with it.
    pub fn dataset_replaced(&mut self, records: Vec<(Record, u64, u64)>, end: LogEnd, now: Mono) {
        self.now = now;
        self.end = end;
        self.secured = 0;
        self.committed = 0;
        self.change(|stored| {
            // A member that has lost its disk may have been told an old number. The number of the copy that it has lost
            // must not count again.
            let newest = records.last().and_then(|(record, ..)| record.list.at(&stored.address));
            if let Some(member) = newest.filter(|_| stored.is_short) {
                stored.id = member.id;
            }
            stored.records = records;
        });
        self.store();
    }

    /// `group.conf` has been written.
    pub fn stored(&mut self, now: Mono) {
        self.now = now;
        for (to, envelope) in self.storage.written() {
            self.events.push_back(GroupEvent::Send { to, envelope });
        }
        self.store();
    }

    pub fn store_failed(&mut self, now: Mono) {
        self.storage.failed(now);
    }

    /// The member ends in an orderly way, and everything up to `end` is on the disk.
    pub fn ended(&mut self, end: LogEnd, now: Mono) {
        self.now = now;
        self.change(|stored| stored.ended_at = Some(end));
        self.store();
    }

    pub fn poll_event(&mut self) -> Option<GroupEvent> {
        self.events.pop_front()
    }

    // --- Status ---

    /// Whether a request that arrived before `now` may be executed.
    pub fn service(&self, now: Mono) -> Service {
        match &self.role {
            Role::Primary(leading) => leading.service(now),
            Role::Founding(_) | Role::Replica(_) | Role::Candidate(_) => Service::Replica,
        }
    }

    /// The offset up to which the stream is known to be committed.
    pub fn committed(&self) -> u64 {
        self.committed
    }

    pub fn is_primary(&self) -> bool {
        matches!(self.role, Role::Primary(_))
    }

    pub fn primary(&self) -> Option<&Member> {
        let id = match &self.role {
            Role::Primary(_) => self.me(),
            Role::Replica(replica) => replica.primary?,
            Role::Founding(_) | Role::Candidate(_) => return None,
        };
        self.list()?.get(id).or_else(|| self.newest_list()?.get(id))
    }

    pub fn list(&self) -> Option<&MemberList> {
        self.stored.as_ref()?.list_at(self.end)
    }

    pub fn records(&self) -> &[(Record, u64, u64)] {
        self.stored.as_ref().map_or(&[], |stored| &stored.records)
    }

    pub fn me(&self) -> MemberId {
        self.stored.as_ref().map_or(MemberId(0), |stored| stored.id)
    }

    pub fn group(&self) -> Option<GroupId> {
        self.stored.as_ref().map(|stored| stored.group)
    }

    pub fn term(&self) -> Term {
        self.stored.as_ref().map_or(Term(0), |stored| stored.term)
    }

    /// Whether `group.conf` holds everything that it has to.
    pub fn is_settled(&self) -> bool {
        self.storage.is_settled()
    }

    pub fn is_short(&self) -> bool {
        self.stored.as_ref().is_none_or(|stored| stored.is_short)
    }

    // --- What the files of this crate share ---

    /// Whether this member's acknowledgements count although it is short, because all members have elected a primary
    /// together.
    pub(crate) fn recovers(&self) -> bool {
        self.stored.as_ref().is_some_and(|stored| stored.recovers_in == Some(stored.term))
    }

    pub(crate) fn change(&mut self, change: impl FnOnce(&mut Stored)) {
        if let Some(stored) = &mut self.stored {
            change(stored);
            self.storage.change();
        }
    }

    pub(crate) fn store(&mut self) {
        if let Some(stored) = &self.stored
            && self.storage.begin(self.now)
        {
            self.events.push_back(GroupEvent::Store(stored.render()));
        }
    }

    /// Adopts a later term. The stream of an earlier primary is left first, so that nothing is acknowledged to it any
    /// more.
    pub(crate) fn adopt(&mut self, term: Term) {
        assert!(term > self.term(), "a term is never taken back");
        self.change(|stored| (stored.term, stored.vote) = (term, None));
        // The term may be heard of before its candidate's request for the vote arrives.
        self.answered.retain(|_, (asked, _)| *asked >= term);
        self.step_down();
    }

    pub(crate) fn step_down(&mut self) {
        let was_primary = self.is_primary();
        let has_failed = matches!(&self.role, Role::Candidate(election) if election.has_requested_votes());
        self.failed_elections += u32::from(has_failed);
        if was_primary {
            self.warning(format!(
                "This member is no longer the primary: the group has reached term {}",
                self.term().0
            ));
            self.events.push_back(GroupEvent::CloseUnanswered);
        }
        let followed = match &self.role {
            Role::Replica(replica) => replica.primary,
            _ => None,
        };
        if let Some(primary) = followed {
            self.former_primary = self.address_of(primary);
        }
        if was_primary || followed.is_some() {
            self.events.push_back(GroupEvent::Detach);
        }
        self.role = Role::Replica(Replica::of(None));
    }

    pub(crate) fn envelope(&self, message: Message) -> Envelope {
        let is_acknowledgement = matches!(message, Message::Holds { .. } | Message::HeartbeatReply { .. });
        Envelope {
            group: self.stored.as_ref().map(|stored| stored.group),
            from: self.me(),
            address: self.stored.as_ref().map(|stored| stored.address.clone()),
            is_short: self.is_short() && !(is_acknowledgement && self.recovers()),
            message,
        }
    }

    pub(crate) fn send_to(&mut self, to: Address, message: Message) {
        let envelope = self.envelope(message);
        self.events.push_back(GroupEvent::Send { to, envelope });
    }

    pub(crate) fn send(&mut self, to: MemberId, message: Message) {
        if let Some(address) = self.address_of(to) {
            self.send_to(address, message);
        }
    }

    /// Sends a message that says something about what `group.conf` holds, when it holds it.
    pub(crate) fn send_when_stored(&mut self, to: MemberId, message: Message) {
        if let Some(address) = self.address_of(to) {
            self.send_to_when_stored(address, message);
        }
    }

    pub(crate) fn send_to_when_stored(&mut self, to: Address, message: Message) {
        if self.storage.is_settled() {
            return self.send_to(to, message);
        }
        let envelope = self.envelope(message);
        self.storage.hold(to, envelope);
    }

    pub(crate) fn others(&self) -> Vec<MemberId> {
        let me = self.me();
        let members = self.list().map(|list| list.members.iter().map(|member| member.id).collect::<Vec<_>>());
        members.unwrap_or_default().into_iter().filter(|id| *id != me).collect()
    }

    /// A random part of a quarter of `group-timeout`, so that members do not all stand at once.
    pub(crate) fn jitter(&mut self) -> Nanos {
        Nanos(self.rng.next_u64() % (self.options.timeout.0 / 4).max(1))
    }

    pub(crate) fn heartbeat_period(&self) -> Nanos {
        Nanos((self.options.timeout.0 / 8).max(1))
    }

    /// Logs a warning about a configuration, unless it was the last one.
    pub(crate) fn warn_once(&mut self, message: String) {
        if self.last_warning != message {
            self.last_warning.clone_from(&message);
            self.warning(message);
        }
    }

    pub(crate) fn notice(&mut self, message: impl Into<String>) {
        self.events.push_back(GroupEvent::Log { level: LogLevel::Notice, message: message.into() });
    }

    pub(crate) fn warning(&mut self, message: impl Into<String>) {
        self.events.push_back(GroupEvent::Log { level: LogLevel::Warning, message: message.into() });
    }
}
