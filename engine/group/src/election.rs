//! The election of a primary, in two rounds.
//!
//! In the **pre-vote** a candidate asks whether the others would vote for it, and no member changes its term.
//! Only with a majority of supporters does it enter a new term, vote for itself and ask for **votes**.
//! Without the pre-vote:
//!
//! 1. C is cut off, stands again and again, and raises its term each time.
//! 2. C returns. The healthy primary A learns of the higher term and steps down, and clients wait for an
//!    election that nobody needed.
//!
//! The pre-vote also collects what each member has, so that the candidate can tell whether a recovery is
//! needed.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};

use crate::comparison::QUESTION;
use crate::group::{Group, GroupEvent, Role};
use crate::message::VoteReason;
use crate::primary::PrimaryState;
use crate::recovery::{Past, SurvivingLog, is_best};
use crate::storage::Storage;
use crate::{Address, LogEnd, MemberId, MemberList, Message, Move, Record, Term};

/// How often the election timeout may double.
const DOUBLINGS_MAX: u32 = 10;

/// The state of a candidate.
#[derive(Clone, Debug)]
pub(crate) struct Election {
    /// The term in which the candidate wants to lead. It is this member's own term once votes are asked for.
    term: Term,
    stage: Stage,
    /// When the candidate gives this attempt up, and begins another pre-vote.
    pub(crate) retry_at: Mono,
}

impl Election {
    pub(crate) fn has_requested_votes(&self) -> bool {
        matches!(self.stage, Stage::Voting { .. } | Stage::Recovery { .. })
    }
}

#[derive(Clone, Debug)]
enum Stage {
    /// The candidate asks who would vote for it. No member has changed its term yet.
    PreVote {
        supporters: BTreeSet<MemberId>,
        /// For each member that has answered, with yes or no: whether it is short, and what its log holds.
        answers: BTreeMap<Address, (bool, SurvivingLog)>,
    },
    /// The candidate has entered the new term, and needs the votes of a majority.
    Voting { voters: BTreeSet<MemberId> },
    /// Too many members are short, so the candidate needs the votes of all.
    Recovery {
        /// Some members may have forgotten their latest number, so only the addresses tell who has voted.
        voters: BTreeSet<Address>,
    },
}

impl Group {
    /// Makes this member a candidate for the next term.
    pub(crate) fn stand_for_election(&mut self, reason: VoteReason) {
        let me = self.me();
        let now = self.now;
        // A member with a stalled log could acknowledge no write, so the group would have to replace it again.
        if !self.may_be_elected() || self.hindrances.cannot_lead || self.has_stalled_log() {
            self.promise.election_deadline = now + self.options.timeout;
            self.step_down();
            if !self.may_be_elected() {
                self.ask_for_news();
            }
            return self.notice_removal();
        }
        self.step_down();
        let term = self.term().next();
        // The counter has reached its maximum. Standing in the same term again could give it a second
        // primary.
        if term == self.term() {
            self.promise.election_deadline = now + self.options.timeout;
            return self.warn_once("No term is left for another election: found the group anew".to_owned());
        }
        let retry_at = now + self.heartbeat_period() + self.jitter();
        // A short member is no supporter, even of itself. It runs the pre-vote to find out whether a recovery
        // is needed.
        let supporters = if self.is_short() { BTreeSet::new() } else { BTreeSet::from([me]) };
        let stage = Stage::PreVote { supporters, answers: BTreeMap::new() };
        self.role = Role::Candidate(Election { term, stage, retry_at });
        // A handover skips the pre-vote. The others are still bound by their promises and would say no,
        // because only the request for votes carries the release.
        if reason != VoteReason::Silence {
            return self.request_votes(reason);
        }
        let end = self.compared_end();
        for member in self.peers() {
            self.send_to(member, Message::PreVote { term, end });
        }
        self.count_votes();
    }

    /// Makes a server that is not listed, and hears no primary, ask the others. Their replies tell it whether the group has
    /// ended, or has lost its majority.
    fn ask_for_news(&mut self) {
        let end = self.compared_end();
        let awaited = self.joining.iter().filter(|address| Some(*address) != self.own_address()).cloned();
        for address in BTreeSet::from_iter(self.peers().into_iter().chain(awaited)) {
            self.send_to(address, Message::PreVote { term: QUESTION, end });
        }
    }

    /// Whether this member belongs to the group, as far as it knows. A removed member must not lead, because
    /// its copy of the data counts in no majority.
    ///
    /// A short member may have forgotten its latest number, so its address is enough. Otherwise a recovery
    /// would never end if that member had the best log.
    fn may_be_elected(&self) -> bool {
        let is_listed = self.list().is_some_and(|list| list.get(self.me()).is_some());
        let own = self.own_address().zip(self.seats());
        is_listed || (self.is_short() && own.is_some_and(|(own, list)| list.at(own).is_some()))
    }

    /// Begins another attempt if too few members have answered in time.
    pub(crate) fn advance_election(&mut self) {
        let Role::Candidate(election) = &self.role else { return };
        if election.retry_at > self.now {
            return;
        }
        self.set_awaited(self.peers().into_iter().filter(|peer| self.is_silent(peer)).collect());
        self.stand_for_election(VoteReason::Silence);
    }

    /// Answers whether this member would vote for the candidate `from`, whose log ends at `end`. `is_short`
    /// is said of the candidate.
    pub(crate) fn handle_pre_vote(&mut self, from: MemberId, is_short: bool, term: Term, end: LogEnd) {
        let is_free = self.may_vote(VoteReason::Silence) && term > self.term();
        // The answer applies the rules of `handle_vote_request`, so that a candidate that cannot win raises
        // no term. In addition a short candidate gets no support:
        // 1. C has lost its data and caught up again, and the primary A has replaced its number.
        // 2. A fails before C knows that it is readmitted. A majority elects C under its old number.
        // 3. C's own copy counts in no majority, so the next failure of a member stops the group.
        let yes = is_free && !self.is_short() && !is_short && end >= self.compared_end();
        // A candidate that is behind this member cannot get its vote, but shows that the primary is missed.
        // So this member stands at once, which spares the group the rest of its random delay. Equal logs must
        // not have this effect: after a restart of all members, each would abandon the others' recovery as
        // soon as it was asked.
        if is_free && end < self.compared_end() && matches!(self.role, Role::Replica(_)) {
            self.promise.election_deadline = self.now;
        }
        // The request for the vote leaves only when the candidate's disk has its new term. If this member
        // stood meanwhile, the two would split the votes.
        if yes {
            self.promise.election_deadline =
                self.promise.election_deadline.max(self.now + self.election_timeout());
        }
        if let Some(address) = self.address_of(from) {
            self.pre_vote_answers.insert(address, (term, self.compared_end()));
        }
        let own = self.term();
        let end = self.compared_end();
        let past = self.past();
        self.send(from, Message::PreVoteReply { term, yes, own, end, past });
    }

    /// Counts an answer to this member's pre-vote for `term`. `own` is the sender's current term.
    pub(crate) fn handle_pre_vote_reply(
        &mut self,
        from: MemberId,
        is_short: bool,
        term: Term,
        yes: bool,
        own: Term,
        log: SurvivingLog,
    ) {
        let Some(address) = self.address_of(from) else { return };
        let Role::Candidate(election) = &mut self.role else { return };
        let Stage::PreVote { supporters, answers } = &mut election.stage else { return };
        // A late answer to a pre-vote for another term says nothing about this one.
        if election.term != term {
            return;
        }
        // The sender has reached the proposed term already, and would refuse it every time. Catch up, so that
        // the next attempt proposes a term that is new to it.
        if own >= term {
            self.promise.election_deadline = self.now + self.jitter();
            return self.adopt_term(own);
        }
        answers.insert(address, (is_short, log));
        if yes {
            supporters.insert(from);
        }
        self.count_votes();
    }

    /// Enters the new term, votes for this member, and asks the others for their votes.
    fn request_votes(&mut self, reason: VoteReason) {
        let me = self.me();
        let now = self.now;
        let is_recovery = reason == VoteReason::Recovery;
        let own = self.own_address().cloned().expect("a candidate belongs to a group");
        // A successor has only one attempt with the release, since the next would be an ordinary pre-vote. So
        // it waits a whole `group-timeout`. The former primary serves nobody meanwhile.
        let is_released = matches!(reason, VoteReason::Released(_));
        let timeout = if is_released {
            self.options.timeout + self.storage.patience()
        } else {
            self.election_timeout()
        };
        let Role::Candidate(election) = &mut self.role else { unreachable!("a candidate asks for votes") };
        let term = election.term;
        election.stage = if is_recovery {
            Stage::Recovery { voters: BTreeSet::from([own]) }
        } else {
            Stage::Voting { voters: BTreeSet::from([me]) }
        };
        election.retry_at = now + timeout;
        self.update_stored(|stored| {
            stored.term = term;
            stored.vote = Some(me);
            stored.recovers_in = is_recovery.then_some(term);
        });
        let end = self.compared_end();
        let voters = if is_recovery {
            self.peers()
        } else {
            self.others().into_iter().filter_map(|id| self.address_of(id)).collect()
        };
        // The requests wait until the candidate's own vote is on the disk. Otherwise:
        // 1. A wins term 5 with B's vote, and crashes before `group.conf` has the term.
        // 2. A restarts and votes for C in term 5, which then has had two primaries.
        let moves = if is_recovery { self.moves() } else { Vec::new() };
        for voter in voters {
            self.send_to_when_stored(voter, Message::RequestVote { term, end, reason, moves: moves.clone() });
        }
        self.count_votes();
    }

    /// Votes for the candidate `from`, whose log ends at `end`, if all rules allow it. A refusal gets no
    /// reply, unless the candidate's term is over. `moves` are the claims by which it counts the seats of a recovery.
    pub(crate) fn handle_vote_request(
        &mut self,
        from: MemberId,
        term: Term,
        end: LogEnd,
        reason: VoteReason,
        moves: &[Move],
    ) {
        // This member remembers only the vote of its current term, so it could vote twice in an earlier one.
        // The reply lets the candidate catch up.
        if term < self.term() {
            return self.send(from, Message::Outdated { term: self.term() });
        }
        let is_recovery = reason == VoteReason::Recovery;
        // A promise binds against every candidate, also one of a later term, so it is checked before the term
        // is adopted. A short member votes only in a recovery, because it may have lost the very write that
        // the candidate lacks.
        if !self.may_vote(reason) || (self.is_short() && !is_recovery) {
            return;
        }
        // Each voter checks its own line. The candidate may be a clone, whose line lacks all the originals.
        if !moves.iter().all(|claim| self.accepts(claim)) {
            return;
        }
        // The candidate of a recovery has chosen itself by the logs in the answers to its pre-vote. If this
        // member's log has changed since, or this process never answered, that comparison is void.
        let answered = self.address_of(from).and_then(|address| self.pre_vote_answers.get(&address).copied());
        let is_as_answered = answered == Some((term, self.compared_end()));
        // The term is adopted even if the vote is then refused. From here on this member acknowledges nothing
        // to the former primary, so its log cannot move ahead of the one that it compares.
        if term > self.term() {
            self.adopt_term(term);
        }
        let vote = self.stored.as_ref().and_then(|stored| stored.vote);
        // Each committed write is at a majority, so every majority of voters includes a member that has it.
        // That member must refuse a candidate whose log is behind its own:
        // 1. A commits a write with B's acknowledgement, and fails. C lacks the write.
        // 2. B elects C, and has to discard the write when it follows C.
        let is_log_acceptable = if is_recovery { is_as_answered } else { end >= self.compared_end() };
        // A member has one vote in a term. If B voted for both A and C, each would have a majority.
        if !is_log_acceptable || vote.is_some_and(|vote| vote != from) {
            return;
        }
        self.update_stored(|stored| {
            stored.vote = Some(from);
            stored.recovers_in = is_recovery.then_some(term);
        });
        // This member's own disk may delay the vote, so its patience grows like the candidate's. Otherwise:
        // 1. B votes for A, but its disk needs longer than `group-timeout` to store the vote.
        // 2. B hears of no primary, and stands in the next term before its vote has arrived.
        // 3. The same happens to B's voters, and nobody leads for long enough to commit.
        self.failed_elections = self.failed_elections.saturating_add(u32::from(vote.is_none()));
        self.promise.election_deadline = self.now
            + (self.options.timeout + self.storage.patience() + self.jitter()).max(self.election_timeout());
        // If the vote left before it was on the disk, this member could crash, forget it, and vote for
        // another candidate in the same term.
        self.send_when_stored(from, Message::Vote { term });
        self.start_store();
    }

    /// How long a member waits for another one's part in an election, which that one has to store first. Otherwise the next
    /// term would always begin before the votes of the last one had arrived. This member judges by its own disk, and
    /// doubles the time with each failed election, in case the others have slower ones.
    fn election_timeout(&mut self) -> Nanos {
        let usual = self.heartbeat_period().0 + self.jitter().0;
        Nanos(usual.saturating_mul(1 << self.failed_elections.min(DOUBLINGS_MAX))) + self.storage.patience()
    }

    /// Whether this member's election timer stands still, because its own term or vote is being stored. Nobody else can
    /// have answered that yet.
    pub(crate) fn waits_for_own_disk(&self) -> bool {
        let is_electing = match &self.role {
            Role::Candidate(election) => election.has_requested_votes(),
            Role::Replica(replica) => replica.primary.is_none(),
            Role::Founding(_) | Role::Primary(_) => false,
        };
        is_electing && self.storage.awaited_since().is_some()
    }

    /// Ends a write of `group.conf` with `end_write`, and makes up for the time in which the election timer stood still.
    pub(crate) fn resume_election_timer<R>(&mut self, end_write: impl FnOnce(&mut Storage) -> R) -> R {
        let since = self.storage.awaited_since().filter(|_| self.waits_for_own_disk());
        let patience_before = self.storage.patience();
        let result = end_write(&mut self.storage);
        if let Some(since) = since {
            // This write may be the first to show that the disks are slow.
            let delay = self.now.since(since).min(self.storage.patience())
                + Nanos(self.storage.patience().0.saturating_sub(patience_before.0));
            let timer = match &mut self.role {
                Role::Candidate(election) => &mut election.retry_at,
                _ => &mut self.promise.election_deadline,
            };
            *timer = *timer + delay;
        }
        result
    }

    /// Gives the election of a term that this member has just learned of time to finish. Otherwise:
    ///
    /// 1. A enters term 5, and its slow disk delays its requests for votes.
    /// 2. B learns of the term from A's answer to a pre-vote, and stands for term 6 at once.
    /// 3. B deposes A, and C does the same to B.
    pub(crate) fn await_election(&mut self) {
        // A single failure is usually a split vote, which the next attempt should settle as soon as the disks allow.
        let wait = if self.failed_elections > 1 { self.election_timeout() } else { self.storage.patience() };
        self.promise.election_deadline = self.promise.election_deadline.max(self.now + wait);
    }

    /// Counts a vote for this member.
    pub(crate) fn handle_vote(&mut self, from: MemberId, term: Term) {
        let address = self.address_of(from);
        let Role::Candidate(election) = &mut self.role else { return };
        // A late vote of an earlier term does not count: its sender may have voted for another candidate in
        // this one.
        if election.term != term {
            return;
        }
        match &mut election.stage {
            Stage::PreVote { .. } => return,
            Stage::Voting { voters } => _ = voters.insert(from),
            Stage::Recovery { voters } => voters.extend(address),
        }
        self.count_votes();
    }

    /// Steps down if another member has reached a later term.
    pub(crate) fn handle_outdated(&mut self, term: Term) {
        if term > self.term() {
            self.adopt_term(term);
        }
    }

    /// Whether this member is free to vote. It is not during its promise, unless the primary has released it:
    ///
    /// 1. B answers a heartbeat, and A's lease rests on that promise.
    /// 2. C, which does not hear A, stands. B elects it, and C commits a write.
    /// 3. A, whose lease still runs, answers a read with the old value.
    ///
    /// A primary with a lease is not free either. A majority hears it, so one member that does not must not
    /// depose it.
    fn may_vote(&self, reason: VoteReason) -> bool {
        let is_released =
            matches!(reason, VoteReason::Released(released) if self.promise.is_released_by(released));
        let is_free = self.now >= self.promise.until || is_released;
        is_free && !matches!(&self.role, Role::Primary(primary) if primary.has_lease(self.now))
    }

    /// The end of this member's log as elections compare it. Offsets from before the founding mean nothing to
    /// other members, but the data that the group was founded with has to rank above none.
    pub(crate) fn compared_end(&self) -> LogEnd {
        match self.end.term {
            Term(0) if self.has_data => LogEnd { offset: self.end.offset.max(1), ..self.end },
            Term(0) => LogEnd { offset: 0, ..self.end },
            _ => self.end,
        }
    }

    /// Whether this member has nothing at all, while another one may have something. The founder's data was
    /// never committed, so a majority proves nothing about it:
    ///
    /// 1. A founds the group with a restored backup. B and C join, and have not synced yet.
    /// 2. B and C are a majority, and elect B.
    /// 3. A follows B, and replaces the only copy of the data with an empty dataset.
    fn may_lack_founding_data(
        &self,
        list: &MemberList,
        answers: &BTreeMap<Address, (bool, SurvivingLog)>,
    ) -> bool {
        let is_blank = |peer: &Address| answers.get(peer).is_some_and(|(_, log)| log.is_blank());
        let addresses = list.members.iter().map(|member| &member.address);
        let mut others = addresses.filter(|address| Some(*address) != self.own_address());
        self.compared_end().offset == 0 && !others.all(is_blank)
    }

    fn past(&self) -> Past {
        Past::of(self.records())
    }

    /// Moves the election to its next stage if enough members have agreed.
    fn count_votes(&mut self) {
        let Some(list) = self.list() else { return };
        let Some(newest) = &self.seats() else { return };
        let Role::Candidate(Election { term, stage, .. }) = &self.role else { return };
        // Only numbers of the list in force count. A removed member is in no majority that commits writes, so
        // its vote shows nothing about them.
        let count = |members: &BTreeSet<MemberId>| {
            members.iter().filter(|member| list.get(**member).is_some()).count()
        };
        match stage {
            Stage::PreVote { answers, .. } if self.may_lack_founding_data(newest, answers) => {}
            Stage::PreVote { supporters, .. } if count(supporters) >= list.majority() => {
                self.request_votes(VoteReason::Silence);
            }
            Stage::PreVote { answers, .. } if self.is_best_of_all(newest, answers) => {
                self.request_votes(VoteReason::Recovery);
            }
            // Any two majorities share a member. So a term has one winner, and one of its voters has each
            // committed write.
            Stage::Voting { voters } if count(voters) >= list.majority() => {
                self.win(*term, list.clone(), false);
            }
            Stage::Recovery { voters }
                if newest.members.iter().all(|member| voters.contains(&member.address)) =>
            {
                self.win(*term, newest.clone(), true);
            }
            _ => {}
        }
    }

    /// Whether a recovery is needed, and this member is the one to lead it.
    fn is_best_of_all(&self, list: &MemberList, answers: &BTreeMap<Address, (bool, SurvivingLog)>) -> bool {
        let own = self.own_address();
        // A removed member must not lead a recovery:
        // 1. C is removed, and loses the record of that in a power cut. So it still stands.
        // 2. C learns the newest list from the others, who all vote for it.
        // 3. C opens its term with a list that does not contain it.
        if own.is_none_or(|own| list.at(own).is_none()) {
            return false;
        }
        let others = || list.members.iter().filter(|member| Some(&member.address) != own);
        // Any member may be the only one that still has a write. If A and B recovered while C was still
        // starting, C would have to discard the last copy.
        let have_all_answered = others().all(|member| answers.contains_key(&member.address));
        let own_log = SurvivingLog { end: self.compared_end(), past: self.past() };
        // Blank members cannot be elected beside one with data. If they counted as a whole majority, a founder
        // that has become short in a crash would wait for them for ever.
        let may_lead = |log: &SurvivingLog| !log.is_blank() || own_log.is_blank();
        let is_whole = |address: &Address| {
            if Some(address) == own {
                !self.is_short()
            } else {
                answers.get(address).is_some_and(|(is_short, log)| !is_short && may_lead(log))
            }
        };
        let whole = list.members.iter().filter(|member| is_whole(&member.address)).count();
        let other_logs = others().filter_map(|member| answers.get(&member.address)).map(|(_, log)| log);
        // While a majority is whole, an ordinary election is possible, and that relies on no short member. That is not so
        // for the last member, which has all that a group of two has committed:
        // 1. A removes B, the only other member. B gets the record, and A loses it in a power cut.
        // 2. A counts B as a member again, but B has the longer log and refuses its vote. B itself is removed.
        let lacks_ordinary_election = whole < list.majority() || list.members.len() == 1;
        have_all_answered && lacks_ordinary_election && is_best(&own_log, other_logs)
    }

    /// Makes this member the primary of `term`, with `list` in its opening.
    fn win(&mut self, term: Term, list: MemberList, is_recovery: bool) {
        let record = Record { group: self.group().expect("a candidate has a group"), term, list };
        self.notice(format!("This member is the primary of term {}", term.0));
        if is_recovery {
            // The winner of a recovery may have forgotten its latest number, under which its own copy has to
            // count.
            let own = self.own_address().and_then(|own| record.list.at(own)).map(|member| member.id);
            self.update_stored(|stored| stored.id = own.unwrap_or(stored.id));
        }
        self.awaited.clear();
        self.role = Role::Primary(Box::new(PrimaryState::new(term, is_recovery, self.now)));
        self.events.push_back(GroupEvent::Lead(record));
    }
}
