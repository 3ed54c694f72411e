//! Leader election. A candidate begins with a pre-vote, which changes nothing at a voter, so that a member that comes
//! back from a partition does not depose a healthy primary. Then it votes for itself and asks for votes in a new term.
//! A vote goes to one candidate a term, and only to data that is not behind the voter's.

use std::collections::{BTreeMap, BTreeSet};

use squall_clock::{Mono, Nanos};

use crate::group::{Group, GroupEvent, Role};
use crate::message::VoteReason;
use crate::primary::Leading;
use crate::recovery::{Past, Remains, is_best};
use crate::{Address, LogEnd, MemberId, MemberList, Message, Record, Term};

/// How often the time that votes may take is doubled.
const DOUBLINGS_MAX: u32 = 10;

#[derive(Clone, Debug)]
pub(crate) struct Election {
    /// The term in which the candidate wants to lead. It is this member's own term once votes are asked for.
    term: Term,
    stage: Stage,
    pub(crate) retry_at: Mono,
}

impl Election {
    pub(crate) fn has_requested_votes(&self) -> bool {
        matches!(self.stage, Stage::Voting { .. } | Stage::VotingByAll { .. })
    }
}

#[derive(Clone, Debug)]
enum Stage {
    /// Nothing has changed at any member yet.
    Asking {
        supporters: BTreeSet<MemberId>,
        /// What the others have, and whether they are short.
        answers: BTreeMap<Address, (bool, Remains)>,
    },
    Voting {
        voters: BTreeSet<MemberId>,
    },
    /// Too many members are short, so all of them vote. Some may have forgotten their latest number, so that only the
    /// addresses tell who has voted.
    VotingByAll {
        voters: BTreeSet<Address>,
    },
}

impl Group {
    /// Stands for election.
    pub(crate) fn ask_for_votes(&mut self, reason: VoteReason) {
        let (me, now) = (self.me(), self.now);
        if !self.may_be_elected() {
            self.promise.stands_at = now + self.options.timeout;
            self.step_down();
            return self.notice_removal();
        }
        self.step_down();
        let term = self.term().next();
        if term == self.term() {
            self.promise.stands_at = now + self.options.timeout;
            return self.warn_once("No term is left for another election: found the group anew".to_owned());
        }
        let retry_at = now + self.heartbeat_period() + self.jitter();
        let supporters = if self.is_short() { BTreeSet::new() } else { BTreeSet::from([me]) };
        let stage = Stage::Asking { supporters, answers: BTreeMap::new() };
        self.role = Role::Candidate(Election { term, stage, retry_at });
        if reason != VoteReason::Silence {
            return self.request_votes(reason);
        }
        let end = self.end;
        for member in self.peers() {
            self.send_to(member, Message::PreVote { term, end });
        }
        self.count_supporters();
    }

    /// A member that has lost data may have forgotten its latest number. It can only be elected by all.
    fn may_be_elected(&self) -> bool {
        let is_listed = self.list().is_some_and(|list| list.get(self.me()).is_some());
        let own = self.own_address().zip(self.newest_list());
        is_listed || (self.is_short() && own.is_some_and(|(own, list)| list.at(own).is_some()))
    }

    /// Too few have answered in time: the next attempt.
    pub(crate) fn advance_election(&mut self) {
        let Role::Candidate(election) = &self.role else { return };
        if election.retry_at > self.now {
            return;
        }
        self.tell_awaited(self.peers().into_iter().filter(|peer| self.is_silent(peer)).collect());
        self.ask_for_votes(VoteReason::Silence);
    }

    /// Would this member vote for that one? It does not wait for a short one, which only all members can elect.
    pub(crate) fn asked(&mut self, from: MemberId, is_short: bool, term: Term, end: LogEnd) {
        let is_free = self.may_vote(VoteReason::Silence) && term > self.term();
        let yes = is_free && !self.is_short() && !is_short && end >= self.end;
        if is_free && end < self.end && matches!(self.role, Role::Replica(_)) {
            // This member's data may be better, so it is the one to stand. With equal data it would only disturb an
            // election by all.
            self.promise.stands_at = self.now;
        }
        if yes {
            // The request for the vote follows when the candidate's disk has its own.
            self.promise.stands_at = self.promise.stands_at.max(self.now + self.election_timeout());
        }
        if let Some(address) = self.address_of(from) {
            self.answered.insert(address, (term, self.end));
        }
        let (own, end, past) = (self.term(), self.end, self.past());
        self.send(from, Message::PreVoteReply { term, yes, own, end, past });
    }

    pub(crate) fn answered(
        &mut self,
        from: MemberId,
        is_short: bool,
        term: Term,
        yes: bool,
        own: Term,
        remains: Remains,
    ) {
        let Some(address) = self.address_of(from) else { return };
        let Role::Candidate(election) = &mut self.role else { return };
        let Stage::Asking { supporters, answers } = &mut election.stage else { return };
        if election.term != term {
            return;
        }
        if own >= term {
            // The next attempt is in a term that is new to all.
            self.adopt(own);
            self.promise.stands_at = self.now + self.jitter();
            return;
        }
        answers.insert(address, (is_short, remains));
        if yes {
            supporters.insert(from);
        }
        self.count_supporters();
    }

    fn request_votes(&mut self, reason: VoteReason) {
        let (me, now, by_all) = (self.me(), self.now, reason == VoteReason::Recovery);
        let own = self.own_address().cloned().expect("a candidate belongs to a group");
        // The former primary serves nobody meanwhile, and goes on if nobody is elected within this time.
        let is_released = matches!(reason, VoteReason::Released(_));
        let timeout = if is_released { self.options.timeout } else { self.election_timeout() };
        let Role::Candidate(election) = &mut self.role else { unreachable!("a candidate asks for votes") };
        let term = election.term;
        election.stage = match by_all {
            true => Stage::VotingByAll { voters: BTreeSet::from([own]) },
            false => Stage::Voting { voters: BTreeSet::from([me]) },
        };
        election.retry_at = now + timeout;
        self.change(|stored| {
            (stored.term, stored.vote) = (term, Some(me));
            stored.recovers_in = by_all.then_some(term);
        });
        let end = self.end;
        let voters = match by_all {
            true => self.peers(),
            false => self.others().into_iter().filter_map(|id| self.address_of(id)).collect(),
        };
        for voter in voters {
            self.send_to_when_stored(voter, Message::RequestVote { term, end, reason });
        }
        self.count_supporters();
    }

    pub(crate) fn vote_requested(&mut self, from: MemberId, term: Term, end: LogEnd, reason: VoteReason) {
        if term < self.term() {
            return self.send(from, Message::Outdated { term: self.term() });
        }
        // A promise binds against every candidate, also one of a later term.
        let by_all = reason == VoteReason::Recovery;
        if !self.may_vote(reason) || (self.is_short() && !by_all) {
            return;
        }
        // In an election by all, the candidate has compared what this member had when it was asked.
        let answered = self.address_of(from).and_then(|address| self.answered.get(&address).copied());
        let is_as_answered = answered == Some((term, self.end));
        if term > self.term() {
            self.adopt(term);
        }
        let vote = self.stored.as_ref().and_then(|stored| stored.vote);
        let is_good = if by_all { is_as_answered } else { end >= self.end };
        if !is_good || vote.is_some_and(|vote| vote != from) {
            return;
        }
        self.change(|stored| {
            stored.vote = Some(from);
            stored.recovers_in = by_all.then_some(term);
        });
        // This member's own disk may delay the vote. It must not stand against the candidate before the vote arrives.
        self.failed_elections = self.failed_elections.saturating_add(u32::from(vote.is_none()));
        self.promise.stands_at =
            self.now + (self.options.timeout + self.jitter()).max(self.election_timeout());
        self.send_when_stored(from, Message::Vote { term });
        self.store();
    }

    /// How long a candidate waits for votes. A vote waits for two disks. Where they are slow, the next request, or that
    /// of another candidate, would always overtake the votes.
    fn election_timeout(&mut self) -> Nanos {
        let usual = self.heartbeat_period().0 + self.jitter().0;
        Nanos(usual.saturating_mul(1 << self.failed_elections.min(DOUBLINGS_MAX)))
    }

    pub(crate) fn voted(&mut self, from: MemberId, term: Term) {
        let address = self.address_of(from);
        let Role::Candidate(election) = &mut self.role else { return };
        if election.term != term {
            return;
        }
        match &mut election.stage {
            Stage::Asking { .. } => return,
            Stage::Voting { voters } => _ = voters.insert(from),
            Stage::VotingByAll { voters } => voters.extend(address),
        }
        self.count_supporters();
    }

    /// Another member has reached a later term.
    pub(crate) fn outdated(&mut self, term: Term) {
        if term > self.term() {
            self.adopt(term);
        }
    }

    /// Whether no promise keeps this member from voting. A primary is bound by its own lease.
    fn may_vote(&self, reason: VoteReason) -> bool {
        let is_released =
            matches!(reason, VoteReason::Released(released) if self.promise.is_released_by(released));
        let is_free = self.now >= self.promise.until || is_released;
        is_free && !matches!(&self.role, Role::Primary(leading) if leading.has_lease(self.now))
    }

    fn past(&self) -> Past {
        Past::of(self.records())
    }

    fn count_supporters(&mut self) {
        let Some((list, newest)) = self.list().zip(self.newest_list()) else { return };
        let Role::Candidate(Election { term, stage, .. }) = &self.role else { return };
        let count = |members: &BTreeSet<MemberId>| {
            members.iter().filter(|member| list.get(**member).is_some()).count()
        };
        match stage {
            Stage::Asking { supporters, .. } if count(supporters) >= list.majority() => {
                self.request_votes(VoteReason::Silence);
            }
            Stage::Asking { answers, .. } if self.is_best_of_all(newest, answers) => {
                self.request_votes(VoteReason::Recovery);
            }
            Stage::Voting { voters } if count(voters) >= list.majority() => {
                self.win(*term, list.clone(), false);
            }
            Stage::VotingByAll { voters }
                if newest.members.iter().all(|member| voters.contains(&member.address)) =>
            {
                self.win(*term, newest.clone(), true);
            }
            _ => {}
        }
    }

    /// Whether too many members have lost data, all have answered, and none has more than this one.
    fn is_best_of_all(&self, list: &MemberList, answers: &BTreeMap<Address, (bool, Remains)>) -> bool {
        let own = self.own_address();
        // A member may lose the record of its own removal with the end of its data, and then hear of it. The others are
        // not to wait for it, so they must not elect it either.
        if own.is_none_or(|own| list.at(own).is_none()) {
            return false;
        }
        let others = || list.members.iter().filter(|member| Some(&member.address) != own);
        let have_all_answered = others().all(|member| answers.contains_key(&member.address));
        let is_whole = |address: &Address| match Some(address) == own {
            true => !self.is_short(),
            false => answers.get(address).is_some_and(|(is_short, _)| !is_short),
        };
        let whole = list.members.iter().filter(|member| is_whole(&member.address)).count();
        let remains = others().filter_map(|member| answers.get(&member.address)).map(|(_, remains)| remains);
        let best = Remains { end: self.end, past: self.past() };
        have_all_answered && whole < list.majority() && is_best(&best, remains)
    }

    fn win(&mut self, term: Term, list: MemberList, by_all: bool) {
        let record = Record { group: self.group().expect("a candidate has a group"), term, list };
        self.notice(format!("This member is the primary of term {}", term.0));
        if by_all {
            let own = self.own_address().and_then(|own| record.list.at(own)).map(|member| member.id);
            self.change(|stored| stored.id = own.unwrap_or(stored.id));
        }
        self.awaited.clear();
        self.role = Role::Primary(Leading::new(term, by_all, self.now));
        self.events.push_back(GroupEvent::Lead(record));
    }
}
