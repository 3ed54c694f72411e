//! [`Group`]: the state of one member, its calls, and the events that they cause.

use std::collections::{BTreeMap, VecDeque};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_base::LogLevel;
use squall_clock::{Mono, Nanos, Now, soonest};

use crate::comparison::{Comparison, QUESTION};
use crate::election::Election;
use crate::founding::Founding;
use crate::hindrances::Hindrances;
use crate::lease::Promise;
use crate::membership::Membership;
use crate::message::MemberReport;
use crate::moving::Search;
use crate::primary::PrimaryState;
use crate::progress::Progress;
use crate::reads::Reads;
use crate::recovery::SurvivingLog;
use crate::standing::LastReply;
use crate::status::Contact;
use crate::storage::Storage;
use crate::{
    Address, Envelope, GroupId, Kept, LogEnd, Member, MemberId, MemberList, Message, Record, Stored, Term,
};

/// The settings of a member, from the server's configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupOptions {
    /// `group-members`: the addresses of the servers that found the group. Afterwards the list in the stream
    /// counts.
    pub configured: Vec<Address>,
    /// `group-timeout`: how long a member waits for its primary before it stands for election.
    pub timeout: Nanos,
    /// `group-busy-timeout`: for how long a member counts as alive while one command keeps it busy.
    pub busy_timeout: Nanos,
}

/// What the server has to do, in order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupEvent {
    /// Send the message; it may be lost.
    Send {
        to: Address,
        envelope: Envelope,
    },
    /// Send this acknowledgement to the primary. It may be lost, and needs no reply.
    Acknowledge {
        to: Address,
        envelope: Envelope,
    },
    /// Replace `group.conf`. The answer is `stored` or `store_failed`.
    Store(String),
    /// This member has been elected. Become the primary, and write the record as the opening of its term.
    Lead(Record),
    /// Write the record: the list of members changes.
    Write(Record),
    /// Replicate from this primary, and discard whatever part of the own stream it lacks.
    Follow(Address),
    /// No primary is known: neither follow a stream nor take writes.
    Detach,
    /// Close the connections of clients whose replies wait for a commit. The next primary may or may not have
    /// their writes, so neither a success nor an error would be true.
    CloseUnanswered,
    Log {
        level: LogLevel,
        message: String,
    },
}

/// Whether this member may serve a request now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Service {
    /// The member is the primary and has a lease, so no other one can have committed anything.
    Serves,
    /// The member is the primary, but has no lease at the moment or is handing over: requests wait.
    Waits,
    /// The member is the primary, but it or a majority stores nothing: requests are refused.
    Stalled,
    /// This member is not the primary.
    Replica,
}

/// One member's state in the protocol. See the crate's documentation for the calling contract.
#[derive(Clone, Debug)]
pub struct Group {
    pub(crate) options: GroupOptions,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) now: Mono,
    /// When this process began to take part.
    pub(crate) started: Mono,
    /// Both clocks at the beginning of the latest turn.
    pub(crate) clocks: Now,
    /// The content of `group.conf`, which may be ahead of the disk. `None` before this server belongs to a
    /// group.
    pub(crate) stored: Option<Stored>,
    pub(crate) storage: Storage,
    /// The end of the stream that this member has applied.
    pub(crate) end: LogEnd,
    /// The offset up to which this member has stored the stream, as safely as `kept` says.
    pub(crate) durable_offset: u64,
    pub(crate) kept: Kept,
    /// Whether the server had any keys when it started. This decides who founds a group.
    pub(crate) has_data: bool,
    /// What [`Stored::entered_with`] becomes when this server joins a group.
    pub(crate) entered_with: Option<String>,
    pub(crate) role: Role,
    pub(crate) promise: Promise,
    pub(crate) hindrances: Hindrances,
    /// The elections in which this member has stood or voted since something was last committed. Each doubles
    /// the election timeout.
    pub(crate) failed_elections: u32,
    /// For each candidate whose pre-vote this member has answered: the term that it asked for, and the end of
    /// this member's log in the answer. A vote in a recovery is checked against it.
    pub(crate) pre_vote_answers: BTreeMap<Address, (Term, LogEnd)>,
    /// The end of what is known to be committed, in this member's own stream.
    pub(crate) committed: u64,
    /// For how long `committed` has stood still under the current primary.
    pub(crate) commit_progress: Progress,
    pub(crate) reads: Reads,
    /// The term and the committed offset in the first heartbeat that this process has got. No record up to there can
    /// have been written for this process.
    pub(crate) first_heard: Option<LogEnd>,
    /// A random number that tells this process from earlier and later ones at the same address.
    pub(crate) process: u64,
    /// The sender of the message that is being handled, with its address, if this member knows it.
    pub(crate) sender: Option<(MemberId, Address)>,
    /// The newest list of members that another member has reported. This member's own stream may end before
    /// it.
    pub(crate) reported_membership: Option<Membership>,
    pub(crate) search: Search,
    /// Whether the line comes from this member's cluster, and not from an operator.
    pub(crate) is_line_supplied: bool,
    /// For the address of each other member that has moved, the address of the seat that it claims.
    pub(crate) claims: BTreeMap<Address, Address>,
    pub(crate) replies: BTreeMap<Address, LastReply>,
    /// A member of another group, and when it was last heard from, for operators.
    pub(crate) second_group: Option<(Address, Mono)>,
    /// Servers that `GROUP ADD` has named. They get the data first, and then their numbers.
    pub(crate) joining: Vec<Address>,
    /// The primary that this member has followed last.
    pub(crate) former_primary: Option<Address>,
    /// Whether this server has found out, and logged, that the group goes on without it.
    pub(crate) is_removed: bool,
    /// What the primary's last heartbeat said about the members, for operators.
    pub(crate) reports: Option<Vec<MemberReport>>,
    /// When each of the other members was last heard from, for operators.
    pub(crate) contacts: BTreeMap<Address, Contact>,
    /// The silent servers for which an election or the founding waits, for operators.
    pub(crate) awaited: Vec<Address>,
    last_warning: String,
    pub(crate) events: VecDeque<GroupEvent>,
}

#[derive(Clone, Debug)]
pub(crate) enum Role {
    /// The server has no group yet, and looks for the others.
    Founding(Founding),
    Replica(Replica),
    /// The member stands for election.
    Candidate(Election),
    Primary(Box<PrimaryState>),
}

/// The state of a member that follows a primary, or waits to hear of one.
#[derive(Clone, Debug)]
pub(crate) struct Replica {
    /// The primary of the current term, once a heartbeat has come from it.
    pub primary: Option<MemberId>,
    /// Whether the server has synchronised with that primary. Only then is this member's stream a prefix of
    /// the primary's, so that an offset means the same bytes at both.
    pub is_streaming: bool,
    /// The last offset that this member has acknowledged to the primary.
    pub acked_offset: u64,
    pub acked_at: Mono,
    pub comparison: Comparison,
}

impl Replica {
    pub fn of(primary: Option<MemberId>) -> Replica {
        Replica {
            primary,
            is_streaming: false,
            acked_offset: 0,
            acked_at: Mono(0),
            comparison: Comparison::HasCommitted,
        }
    }
}

impl Group {
    /// Creates a member that has just started. `stored` is the content of its `group.conf`, and `end` the end
    /// of the data that it has loaded. `kept` is what the current configuration guarantees for data from now
    /// on.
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
            started: now,
            clocks: Now { mono: now, unix_us: 0 },
            stored: None,
            storage: Storage::default(),
            end,
            durable_offset: 0,
            kept,
            has_data,
            entered_with: None,
            role: Role::Founding(Founding::new(now)),
            hindrances: Hindrances::default(),
            failed_elections: 0,
            pre_vote_answers: BTreeMap::new(),
            committed: 0,
            commit_progress: Progress::default(),
            reads: Reads::new(process),
            first_heard: None,
            process,
            sender: None,
            reported_membership: None,
            search: Search::default(),
            is_line_supplied: false,
            claims: BTreeMap::new(),
            replies: BTreeMap::new(),
            second_group: None,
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

    /// Resumes from the `group.conf` of an earlier process. The member always starts as a replica, and is
    /// short unless its data provably includes all that it has acknowledged.
    fn restart(&mut self, mut stored: Stored) {
        if let Some(term) = stored.take_back_impossible_term() {
            self.warning(format!(
                "group.conf names the term {}, which no election has reached: this member has no vote until \
                     it has the primary's data",
                term.0
            ));
        }
        // `GROUP RECOVER` gives this member a new number, whose record can reach the disk before `group.conf`. With its old
        // number, the only member of that list could never be elected.
        if let Some([only]) = stored.list_at(self.end).map(|list| &list.members[..])
            && only.address == stored.address
        {
            stored.id = only.id;
        }
        // A member that has lost an acknowledged write must not vote:
        // 1. A commits a write with B's acknowledgement. C lacks the write.
        // 2. B restarts without the write, and A fails.
        // 3. B elects C, and the write is lost.
        let has_led_or_followed = stored.records.iter().any(|(record, ..)| record.term > Term(0));
        let is_whole = match (&stored.kept, stored.ended_at) {
            // The data does not say where in the stream it ends, as after a rewrite of the append-only file
            // as commands. Its end compares below every other, so this member would vote for any candidate.
            _ if has_led_or_followed && self.end.term == Term(0) => false,
            // The append-only file has been cut, or replaced by an older copy.
            _ if stored.held.is_some_and(|held| self.end < held) => false,
            // The process ended in an orderly way. Data that ends earlier is an older copy, such as a backup.
            (_, Some(end)) => self.end >= end,
            // In the remaining cases the process crashed. It had synced all that it acknowledged.
            (Kept::Everything, None) => true,
            // The operating system keeps unsynced writes unless the machine has restarted. An empty boot id
            // means that this cannot be told.
            (Kept::WhileMachineRuns(boot), None) => {
                !boot.is_empty() && matches!(&self.kept, Kept::WhileMachineRuns(now) if now == boot)
            }
            (Kept::Nothing, None) => false,
        };
        if !is_whole && !stored.is_short {
            self.warning("This member may have lost writes: it has no vote until it has the primary's data");
            stored.is_short = true;
        }
        // Promises are not stored, so assume that the former process gave one just before it ended, for
        // as long as `group.conf` says. Otherwise:
        // 1. B answers a heartbeat, and A's lease rests on that promise.
        // 2. B restarts at once and elects C, which commits a write.
        // 3. A, whose lease still runs, answers a read with the old value.
        stored.timeout_ms = stored.timeout_ms.max(self.options.timeout.as_millis());
        let until = self.now + Nanos::from_millis(stored.timeout_ms);
        self.promise = Promise::after_start(until);
        // The mark of an orderly end must not outlive this start. After a later crash it would vouch for data
        // that lacks everything acknowledged from now on.
        stored.ended_at = None;
        // The position has been checked. It may include uncommitted data, which this process may rightly discard.
        stored.held = None;
        stored.kept = self.kept.clone();
        self.storage.mark_dirty();
        self.joining.clone_from(&stored.joining);
        // The member can move only to an address of its line.
        self.search.is_done = self.options.configured.iter().all(|address| *address == stored.address);
        self.stored = Some(stored);
        self.forget_joined();
        self.role = Role::Replica(Replica::of(None));
        self.events.push_back(GroupEvent::Detach);
    }

    // --- Input ---

    /// Handles a message from another member, or from a server that looks for its group.
    pub fn receive(&mut self, envelope: Envelope, now: Mono) {
        self.now = now;
        let Envelope { group, from, address, seat, is_short, message } = envelope;
        let is_own_group = group.is_some() && group == self.group();
        // This member sends its password to whatever address it answers. So the address in a message counts
        // only if the configuration or the group has named it too.
        let known = address.as_ref().filter(|address| is_own_group && self.knows(address));
        match known.filter(|address| Some(*address) != self.own_address()) {
            Some(address) => self.note_claim(address, seat),
            // The list would lead to the seat that the sender has left.
            None if seat.is_some() && !matches!(message, Message::Hello(_)) => return,
            None => {}
        }
        self.sender = known.map(|address| (from, address.clone()));
        match (message, group) {
            (Message::Hello(hello), _) => self.handle_hello(hello, group),
            // A welcome for an earlier process at this address may name a number and a list that are out of
            // date.
            (Message::Welcome { process, id, term, list, founders }, _) if process == self.process => {
                self.handle_welcome(group, id, term, list, founders);
            }
            (message, Some(_)) if self.group().is_none() => self.handle_call(message),
            // The majority may be led by a member that joined while this one was cut off. Its verdict needs no answer, so its
            // address need not be known. Otherwise both sides would serve for ever.
            (Message::Overruled { term }, _) if is_own_group && !self.is_searching() => {
                address.into_iter().for_each(|by| self.handle_overruled(by, term));
            }
            (message, _) if is_own_group => self.handle_member(from, is_short, message),
            // An address may be reused by a member of another group, whose terms and offsets mean nothing here.
            _ => address.iter().for_each(|address| self.notice_second_group(address)),
        }
        // A clone has the number of its original, which has to get all later messages for that number.
        if self.list().is_some_and(|list| list.get(from).is_some()) {
            self.sender = None;
        }
    }

    /// Handles a message from a member of this group.
    fn handle_member(&mut self, from: MemberId, is_short: bool, message: Message) {
        let Some(address) = self.address_of(from).filter(|_| !self.is_searching()) else { return };
        let latest = message.latest_term();
        // Terms never go back. One wrong message with the largest term would spread to all members, and leave
        // no term for another election.
        if !self.term().can_lead_to(latest) {
            return self.warn_once(format!(
                "{address} names the term {}. This member is in term {}, and no group gets that far by elections: \
                 such messages are ignored",
                latest.0,
                self.term().0
            ));
        }
        match message {
            _ if self.overruled_by().is_some() => return self.pass_verdict_on(address, &message),
            _ if latest.era() > self.term().era() => return self.hear_later_era(address, &message),
            _ => self.record_contact(address.clone(), is_short),
        }
        if let Message::PreVote { end, .. } | Message::PreVoteReply { end, .. } = &message {
            self.contacts.entry(address).and_modify(|contact| contact.end = *end);
        }
        match message {
            Message::Hello(_) | Message::Welcome { .. } | Message::Invite(_) | Message::Overruled { .. } => {}
            Message::PreVote { term, end } => self.handle_pre_vote(from, is_short, term, end),
            Message::PreVoteReply { term: QUESTION, own, past, .. } => self.compare_history(from, own, &past),
            Message::PreVoteReply { term, yes, own, end, past } => {
                self.handle_pre_vote_reply(from, is_short, term, yes, own, SurvivingLog { end, past });
            }
            Message::RequestVote { term, end, reason, moves } => {
                self.handle_vote_request(from, term, end, reason, &moves)
            }
            Message::Vote { term } => self.handle_vote(from, term),
            Message::Outdated { term } => self.handle_outdated(term),
            Message::Heartbeat { term, round, committed, timeout_ms, reports } => {
                self.handle_heartbeat(from, term, round, committed, Nanos::from_millis(timeout_ms), &reports);
                self.reports = Some(reports);
            }
            // Without these messages, a primary whose script does not end loses its lease and steps down.
            Message::HeartbeatReply { .. } | Message::Busy { leads: false, .. }
                if self.hindrances.is_overdue => {}
            Message::HeartbeatReply { term, round } => {
                self.handle_heartbeat_reply(from, is_short, term, round)
            }
            Message::Holds { term, offset } => self.handle_ack(from, is_short, term, offset),
            Message::AskCommit { term, number, offset } => {
                self.handle_commit_question(from, term, number, offset)
            }
            Message::Commit { term, number, committed } => self.handle_commit_answer(term, number, committed),
            Message::Busy { term, leads } => self.handle_busy(from, term, leads),
            Message::RequestPlace { term } => self.handle_failover_request(from, term),
            Message::TakeOver(released) => self.handle_take_over(from, released),
        }
    }

    /// Runs the timers that are due: hellos, the start or repetition of an election, heartbeats, and another
    /// attempt to write `group.conf`.
    pub fn timeout(&mut self, now: Mono) {
        self.now = now;
        self.search_own_address();
        match &self.role {
            _ if self.has_paused_timer() => {}
            Role::Founding(_) => self.look_for_group(),
            Role::Replica(_) => self.watch_primary(),
            Role::Candidate(_) => self.advance_election(),
            Role::Primary(_) => self.tick_primary(),
        }
        self.start_store();
    }

    /// The time at which to call [`Group::timeout`] next.
    pub fn poll_timeout(&self) -> Option<Mono> {
        let role = match &self.role {
            _ if self.has_paused_timer() => None,
            Role::Founding(founding) => Some(founding.next_hello),
            Role::Replica(_) => Some(self.election_deadline()),
            Role::Candidate(election) => Some(election.retry_at),
            Role::Primary(primary) => Some(primary.next_heartbeat),
        };
        soonest([role, self.next_search(), self.storage.next_timeout()])
    }

    /// Whether this member must not stand for election, however long it has waited.
    fn has_paused_timer(&self) -> bool {
        !self.is_primary()
            && self.stored.is_some()
            && (self.is_searching() || self.overruled_by().is_some() || self.waits_for_own_disk())
    }

    /// Reports that this member has applied the stream up to `end`, and stored it up to `durable_offset`. The
    /// server calls this at the end of a turn (a pass of its event loop) in which either has changed.
    pub fn advanced(&mut self, end: LogEnd, durable_offset: u64, now: Mono) {
        self.now = now;
        let is_new = (self.end, self.durable_offset) != (end, durable_offset);
        self.end = end;
        self.durable_offset = durable_offset;
        // The primary's own disk may be the last one that a commit waits for.
        if is_new {
            match &self.role {
                Role::Primary(_) => self.advance_commit(),
                Role::Replica(_) => {
                    self.send_ack();
                    self.advance_reads();
                }
                Role::Founding(_) | Role::Candidate(_) => {}
            }
        }
        self.start_store();
        self.note_held_position();
    }

    /// Notes in `group.conf` how much committed data the append-only file has, so that the next process can tell
    /// whether the file has been shortened. Uncommitted data is left out, since a member may rightly discard it.
    fn note_held_position(&mut self) {
        let held = self.position_in_log(self.committed.min(self.durable_offset));
        let Some(stored) = &mut self.stored else { return };
        if held > stored.held && self.storage.begin_note(self.now) {
            stored.held = held;
            self.events.push_back(GroupEvent::Store(stored.render()));
        }
    }

    /// How much the append-only file has, for a record that the server keeps beside `group.conf`. There is none while
    /// `group.conf` is being changed: the former record may be the only evidence that this member is short.
    pub fn stored_position(&self) -> Option<LogEnd> {
        self.position_in_log(self.durable_offset).filter(|_| self.storage.is_settled())
    }

    /// The position in the append-only file that has this offset. `None` without such a file, since any crash then makes
    /// the member short.
    pub(crate) fn position_in_log(&self, offset: u64) -> Option<LogEnd> {
        let stored = self.stored.as_ref().filter(|stored| stored.kept != Kept::Nothing && offset > 0)?;
        // `group.conf` may remember a record of a later term, which the log has lost in a crash.
        let is_held = |(record, _, end): &&(Record, u64, u64)| record.term <= self.end.term && *end <= offset;
        let (record, ..) = stored.records.iter().rfind(is_held)?;
        Some(LogEnd { term: record.term, offset })
    }

    /// Reports what the current configuration keeps in a crash. `group.conf` notes it, so that the next
    /// process can tell whether it is short.
    pub fn keeps(&mut self, kept: Kept, now: Mono) {
        self.now = now;
        if self.kept != kept {
            self.kept = kept.clone();
            self.update_stored(|stored| stored.kept = kept);
        }
        self.start_store();
    }

    /// Reports that a record has been applied, or written by this primary. It lies in the stream between
    /// `begin` and `offset`. Its list of members is in force at once, as in Raft, and not only when it is
    /// committed.
    pub fn recorded(&mut self, record: Record, begin: u64, offset: u64, now: Mono) {
        self.now = now;
        let before = self.list().cloned();
        let Some(stored) = self.stored.as_mut().filter(|stored| stored.group == record.group) else { return };
        self.end = LogEnd { term: record.term, offset };
        if let Role::Primary(primary) = &mut self.role {
            primary.record_written(offset);
        }
        if stored.recovers_in == Some(record.term)
            && let Some(member) = record.list.at(&stored.address)
        {
            // In a recovery, members vote by address, because they may have forgotten their latest number.
            // The opening tells this member under which number its acknowledgements count.
            stored.id = member.id;
        }
        // A short member passes over the numbers that its former processes were given. Otherwise:
        // 1. C's directory is copied. Later C is renumbered from 3 to 4, and helps to commit a write.
        // 2. C starts from the copy, and catches up as far as the record with number 4.
        // 3. C takes that for its readmission, and votes without the write.
        if stored.is_short
            && Some(self.end) <= self.first_heard
            && let Some(member) = record.list.at(&stored.address)
        {
            stored.id = stored.id.max(member.id);
        }
        stored.remember(record, begin, offset);
        self.storage.mark_dirty();
        self.forget_joined();
        self.log_list_change(before.as_ref());
        self.notice_removal();
        self.start_store();
    }

    /// Reports that the server has synchronised with the primary, so that its stream is a prefix of the
    /// primary's.
    pub fn stream_joined(&mut self, now: Mono) {
        self.now = now;
        if let Role::Replica(replica) = &mut self.role {
            replica.is_streaming = true;
        }
        self.send_ack();
        self.advance_reads();
    }

    /// Reports that a full synchronisation has replaced this member's dataset. `records` came with the new
    /// one.
    pub fn dataset_replaced(&mut self, records: Vec<(Record, u64, u64)>, end: LogEnd, now: Mono) {
        self.now = now;
        self.end = end;
        // Both offsets described the old dataset. The new one is not on the disk yet, and may end in writes
        // that are not committed.
        self.durable_offset = 0;
        self.committed = 0;
        self.update_stored(|stored| {
            // A short member takes the latest number of its address, so that only a number given *after* this
            // dataset readmits it. Otherwise:
            // 1. C has been renumbered from 3 to 4, and then loses its disk.
            // 2. B, whose list is old, welcomes C as number 3.
            // 3. C finds the committed record with number 4 in the dataset, and takes it for its readmission.
            //    It votes under the number of the copy that it has lost.
            let newest = records.last().and_then(|(record, ..)| record.list.at(&stored.address));
            if let Some(member) = newest
                && stored.is_short
            {
                stored.id = member.id;
            }
            stored.records = records;
            // After a recovery, the new dataset may lack what was committed before.
            stored.held = stored.held.filter(|held| *held <= end);
        });
        self.start_store();
    }

    /// Reports that `group.conf` has been written, and sends the messages that waited for it.
    pub fn stored(&mut self, now: Mono) {
        self.now = now;
        for (to, envelope) in self.resume_election_timer(|storage| storage.written(now)) {
            self.events.push_back(GroupEvent::Send { to, envelope });
        }
        self.start_store();
    }

    /// Reports that `group.conf` could not be written. The write is repeated after a delay.
    pub fn store_failed(&mut self, now: Mono) {
        self.now = now;
        self.resume_election_timer(|storage| storage.failed(now));
    }

    /// Reports that the process ends in an orderly way, with everything up to `end` on the disk. The next
    /// process is whole if it loads that much.
    pub fn ended(&mut self, end: LogEnd, now: Mono) {
        self.now = now;
        self.update_stored(|stored| stored.ended_at = Some(end));
        self.start_store();
    }

    pub fn poll_event(&mut self) -> Option<GroupEvent> {
        self.events.pop_front()
    }

    /// Takes the record of a [`GroupEvent::Write`] that the last call has caused, ahead of all other events. The server
    /// can then write it at once, and let the reply to an operator wait for its commit.
    pub fn poll_record(&mut self) -> Option<Record> {
        match self.events.pop_back_if(|event| matches!(event, GroupEvent::Write(_)))? {
            GroupEvent::Write(record) => Some(record),
            _ => None,
        }
    }

    // --- Status ---

    /// Whether a request that arrived before `now` may be executed.
    pub fn service(&self, now: Mono) -> Service {
        match &self.role {
            Role::Primary(primary) => match primary.service(now) {
                Service::Serves if self.has_stalled_commit() || self.has_stalled_log() => Service::Stalled,
                service => service,
            },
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

    /// The primary of the current term, if this member knows it.
    pub fn primary(&self) -> Option<&Member> {
        let id = match &self.role {
            Role::Primary(_) => self.me(),
            Role::Replica(replica) => replica.primary?,
            Role::Founding(_) | Role::Candidate(_) => return None,
        };
        self.list()?.get(id).or_else(|| self.newest_list()?.get(id))
    }

    /// The list of members that is in force here: that of the last record in this member's own stream.
    pub fn list(&self) -> Option<&MemberList> {
        self.stored.as_ref()?.list_at(self.end)
    }

    /// The latest records, each with the offsets at which it begins and ends.
    pub fn records(&self) -> &[(Record, u64, u64)] {
        self.stored.as_ref().map_or(&[], |stored| &stored.records)
    }

    /// This member's number, or zero if it has none.
    pub fn me(&self) -> MemberId {
        self.stored.as_ref().map_or(MemberId(0), |stored| stored.id)
    }

    pub fn group(&self) -> Option<GroupId> {
        self.stored.as_ref().map(|stored| stored.group)
    }

    pub fn term(&self) -> Term {
        self.stored.as_ref().map_or(Term(0), |stored| stored.term)
    }

    /// Whether every change of `group.conf` has reached the disk, apart from the note of the log's position.
    pub fn is_settled(&self) -> bool {
        self.storage.is_settled()
    }

    /// Whether the last write of `group.conf` has failed, and has yet to be repeated.
    pub fn has_failed_to_store(&self) -> bool {
        self.storage.awaits_retry(self.now)
    }

    /// Whether `group.conf` is being written only for that note.
    pub fn is_writing_note(&self) -> bool {
        self.storage.is_writing_note
    }

    /// Whether this member may lack something that it has acknowledged. A server without a group counts as
    /// short.
    pub fn is_short(&self) -> bool {
        self.stored.as_ref().is_none_or(|stored| stored.is_short)
    }

    // --- What the files of this crate share ---

    /// Whether this member has voted in a recovery in the current term, and is not whole again yet. Its
    /// acknowledgements then count although it is short.
    pub(crate) fn is_recovering(&self) -> bool {
        self.stored.as_ref().is_some_and(|stored| stored.recovers_in == Some(stored.term))
    }

    /// Changes the content of `group.conf` in memory. [`Group::start_store`] writes it.
    pub(crate) fn update_stored(&mut self, change: impl FnOnce(&mut Stored)) {
        if let Some(stored) = &mut self.stored {
            change(stored);
            self.storage.mark_dirty();
        }
    }

    /// Asks the server to write `group.conf`, if it has changed and no write is under way.
    pub(crate) fn start_store(&mut self) {
        if let Some(stored) = &self.stored
            && self.storage.begin(self.now)
        {
            self.events.push_back(GroupEvent::Store(stored.render()));
        }
    }

    /// Adopts a later term, and leaves the primary of the earlier one. A member that went on acknowledging to
    /// that primary could help it commit a write that the new primary lacks.
    pub(crate) fn adopt_term(&mut self, term: Term) {
        assert!(term > self.term(), "a term is never taken back");
        self.update_stored(|stored| {
            // An operator has given this member up, or lets it join anew: see `forcing`.
            if term.era() > stored.term.era() {
                stored.is_short = true;
                stored.recovers_in = None;
            }
            stored.term = term;
            stored.vote = None;
        });
        // Answers for the new term itself are kept. Otherwise a recovery could fail again and again:
        // 1. B answers A's pre-vote for term 5.
        // 2. A enters term 5, but its slow disk delays the request for votes. B learns of the term from
        //    another message, and forgets its answer.
        // 3. The request arrives, and B refuses it because it has no answer to compare.
        self.pre_vote_answers.retain(|_, (asked, _)| *asked >= term);
        self.step_down();
        self.await_election();
    }

    /// Leaves the current role, and becomes a replica that knows no primary.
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
        // If this member is elected, it asks its former primary for the servers that `GROUP ADD` has named.
        if let Some(primary) = followed {
            self.former_primary = self.address_of(primary);
        }
        // The stream of the former term must not go on: the log would change during the election that
        // compares it.
        if was_primary || followed.is_some() {
            self.events.push_back(GroupEvent::Detach);
        }
        self.commit_progress = Progress::default();
        self.end_leading_reads();
        self.reads.abandon();
        self.role = Role::Replica(Replica::of(None));
    }

    pub fn envelope(&self, message: Message) -> Envelope {
        // After a recovery no majority is whole, so nothing could ever be committed unless the
        // acknowledgements of short members counted.
        let is_acknowledgement = matches!(message, Message::Holds { .. } | Message::HeartbeatReply { .. });
        Envelope {
            group: self.stored.as_ref().map(|stored| stored.group),
            from: self.me(),
            address: self.stored.as_ref().map(|stored| stored.address.clone()),
            seat: self.moved_from().cloned(),
            is_short: self.is_short() && !(is_acknowledgement && self.is_recovering()),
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

    /// Sends a message once all changes of `group.conf` so far are on the disk. This is for votes and other
    /// messages that a member must stand by after a crash.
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

    /// The numbers of the other members, by the list in force.
    pub(crate) fn others(&self) -> Vec<MemberId> {
        let me = self.me();
        let Some(list) = self.list() else { return Vec::new() };
        list.members.iter().map(|member| member.id).filter(|id| *id != me).collect()
    }

    /// A random time below a quarter of `group-timeout`. Members that all stood at the same moment would each
    /// vote for themselves, and nobody would win.
    pub(crate) fn jitter(&mut self) -> Nanos {
        Nanos(self.rng.next_u64() % (self.options.timeout.0 / 4).max(1))
    }

    pub(crate) fn heartbeat_period(&self) -> Nanos {
        Nanos((self.options.timeout.0 / 8).max(1))
    }

    /// Logs a warning unless it equals the previous one of this function, because its cause recurs with each
    /// message.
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
