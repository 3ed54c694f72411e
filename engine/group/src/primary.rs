//! The primary: its lease, the committed offset, and the handover (a planned failover, Raft's leadership transfer). The
//! replica's side of acknowledgements and handovers is here too.
//!
//! In a handover the primary stops serving, and waits until the whole stream is committed and at its successor. Then it
//! gives its lease up, which releases the others from their promises, and tells the successor to stand at once. If the
//! deadline passes without a new term, the primary goes on.

use std::collections::{BTreeMap, VecDeque};

use squall_clock::{Mono, Nanos};

use crate::changes::RollCall;
use crate::group::{Group, GroupEvent, Role, Service};
use crate::lease::lease_duration;
use crate::message::{Released, VoteReason};
use crate::progress::Progress;
use crate::{Address, Member, MemberId, MemberList, MemberReport, Message, Stored, Term};

/// How many of the latest heartbeats are remembered. An answer to an older one makes no lease.
const HEARTBEATS_REMEMBERED: usize = 32;

/// How often a recovered group calls the members that it has given up.
const HEARTBEATS_BETWEEN_CALLS: u64 = 32;

/// By how many heartbeats a server may be behind when it gets its number.
const LAG_OF_NEW_MEMBER_MAX: usize = 4;

/// The least time between two handovers for a failing disk. If all disks are full, the role would otherwise
/// go round without a pause.
const RESIGNATION_PERIOD: Nanos = Nanos::from_secs(5);

/// The state of a primary, for one term.
#[derive(Clone, Debug, Default)]
pub(crate) struct PrimaryState {
    term: Term,
    /// Whether this primary was elected in a recovery, and not all members have its opening yet.
    pub(crate) is_recovery: bool,
    /// The offset after this term's opening, once the server has written it.
    pub(crate) opening_end: Option<u64>,
    /// The offset after the latest record, which is the opening or a change of the list.
    pub(crate) last_record_end: u64,
    /// The list before the latest record, if that record adds a member.
    pub(crate) list_before_addition: Option<MemberList>,
    /// How far each whole member has acknowledged this term's stream (Raft's `matchIndex`).
    pub(crate) match_offsets: BTreeMap<MemberId, u64>,
    /// For how long each of these offsets has stood still.
    pub(crate) progress: BTreeMap<MemberId, Progress>,
    /// The replicas that the log has called stalled.
    pub(crate) logged_as_stalled: Vec<Member>,
    /// Whether the log has said that this primary refuses requests.
    pub(crate) has_logged_refusal: bool,
    /// The number of the latest heartbeat.
    pub(crate) round: u64,
    pub(crate) next_heartbeat: Mono,
    /// The rounds of the latest heartbeats, and when each was sent.
    pub(crate) sent_heartbeats: VecDeque<(u64, Mono)>,
    /// The latest round that each whole member has answered.
    pub(crate) acked_rounds: BTreeMap<MemberId, u64>,
    pub(crate) roll_call: RollCall,
    pub(crate) lease_until: Mono,
    /// Until this time a long command explains a missing lease, so the primary does not step down.
    pub(crate) excused_until: Mono,
    /// The member that is to take over, during a handover.
    pub(crate) successor: Option<Successor>,
    /// While the group is being ended: when the primary gives that up, and serves again.
    pub(crate) ends_by: Option<Mono>,
    /// The open question of each replica: its number, and the offset that has to be committed.
    pub(crate) questions: BTreeMap<Address, (u64, u64)>,
    /// The committed offsets in the latest heartbeats, oldest first.
    pub(crate) recent_commits: VecDeque<u64>,
    /// When this member was elected.
    pub(crate) since: Mono,
    /// When the primary may next step down of its own accord.
    resigns_at: Mono,
}

#[derive(Clone, Debug)]
pub(crate) struct Successor {
    id: MemberId,
    /// Whether the primary has given its lease up and told the successor to stand.
    pub(crate) is_asked: bool,
    /// When the primary abandons the handover, and serves again.
    deadline: Mono,
}

impl PrimaryState {
    pub fn new(term: Term, is_recovery: bool, now: Mono) -> PrimaryState {
        PrimaryState {
            term,
            is_recovery,
            next_heartbeat: now,
            lease_until: now,
            since: now,
            resigns_at: now + RESIGNATION_PERIOD,
            ..PrimaryState::default()
        }
    }

    pub fn record_written(&mut self, offset: u64) {
        self.opening_end.get_or_insert(offset);
        self.last_record_end = offset;
    }

    pub fn has_lease(&self, now: Mono) -> bool {
        now < self.lease_until
    }

    /// Requests wait without a lease, since another primary may exist. They also wait during a handover, so
    /// that the successor can reach the end of the stream.
    pub fn service(&self, now: Mono) -> Service {
        if self.ends_by.is_some() {
            return Service::Waits;
        }
        if self.successor.is_none() && self.has_lease(now) { Service::Serves } else { Service::Waits }
    }

    /// Extends the lease by the latest heartbeat that a majority has answered, this member included.
    fn renew_lease(&mut self, me: MemberId, list: &MemberList, timeout: Nanos) {
        let others = list.members.iter().filter(|member| member.id != me);
        let mut answered: Vec<u64> =
            others.map(|member| self.acked_rounds.get(&member.id).copied().unwrap_or(0)).collect();
        answered.sort_unstable_by(|a, b| b.cmp(a));
        // The primary itself is one of the majority, so it needs `majority - 1` others. The slowest of those
        // is at index `majority - 2`. A list of one member needs no other, so every heartbeat counts at once.
        let round = match list.majority().checked_sub(2) {
            Some(wanted) => answered.get(wanted).copied().unwrap_or(0),
            None => self.round,
        };
        // The lease counts from when the heartbeat was sent, because no promise began before that. Counted
        // from the answer's arrival, it would outlast the promise by as long as the answer was delayed.
        if let Some((_, sent_at)) = self.sent_heartbeats.iter().find(|(number, _)| *number == round) {
            self.lease_until = self.lease_until.max(*sent_at + lease_duration(timeout));
        }
    }
}

impl Group {
    /// Sends the next heartbeat when it is due. Before that, it ends a handover that took too long, and steps
    /// down if the majority is gone.
    pub(crate) fn tick_primary(&mut self) {
        let period = self.heartbeat_period();
        let timeout = self.options.timeout;
        let now = self.now;
        let Role::Primary(primary) = &mut self.role else { unreachable!("only a primary sends heartbeats") };
        if now < primary.next_heartbeat {
            return;
        }
        primary.next_heartbeat = now + period;
        // Requests wait during a handover. Without the deadline, a successor that has failed would stop the
        // group for good.
        if primary.successor.as_ref().is_some_and(|successor| successor.deadline <= now) {
            primary.successor = None;
            // The lease may have ended long ago, with the release. The check below counts from now, so that
            // the members have time to answer new heartbeats.
            primary.lease_until = now;
            self.warning("No member has taken over: this one goes on as the primary");
        } else if primary.ends_by.is_some_and(|deadline| deadline <= now) {
            self.abandon_ending();
        }
        let me = self.me();
        let list_of_one = self.list().filter(|list| list.members.len() == 1).cloned();
        let Role::Primary(primary) = &mut self.role else { unreachable!("looked at above") };
        // A primary that has had no lease for a whole `group-timeout` steps down. Otherwise:
        // 1. A's messages still reach B and C, but theirs do not reach A. So A can serve nothing.
        // 2. B and C renew their promises with each heartbeat, and never elect another primary.
        if now >= primary.lease_until + timeout && now >= primary.excused_until && primary.successor.is_none()
        {
            self.warning("This member has lost the majority of its group");
            self.step_down();
            self.promise.election_deadline = now + self.jitter();
            return;
        }
        // Another heartbeat would get new promises, which the release does not cover, and their givers would
        // refuse the successor. But the others have to wait for it: on slow disks they would stand before its request
        // for votes had left, and split the votes.
        if primary.successor.as_ref().is_some_and(|successor| successor.is_asked) {
            for member in self.others() {
                self.send(member, Message::Busy { term: self.term(), leads: true });
            }
            return;
        }
        primary.round += 1;
        primary.sent_heartbeats.push_back((primary.round, now));
        if primary.sent_heartbeats.len() > HEARTBEATS_REMEMBERED {
            primary.sent_heartbeats.pop_front();
        }
        // Answers renew the lease, and the last member of a group gets none. It would never serve again.
        if let Some(list) = list_of_one {
            primary.renew_lease(me, &list, timeout);
        }
        let term = primary.term;
        let round = primary.round;
        let committed = self.committed;
        primary.recent_commits.push_back(committed);
        if primary.recent_commits.len() > LAG_OF_NEW_MEMBER_MAX {
            primary.recent_commits.pop_front();
        }
        self.answer_questions();
        self.watch_progress();
        let reports = self.watch_members();
        let message = Message::Heartbeat { term, round, committed, timeout_ms: timeout.as_millis(), reports };
        for member in self.others() {
            self.send(member, message.clone());
        }
        for address in self.joining.clone() {
            self.send_to(address, message.clone());
        }
        if round.is_multiple_of(HEARTBEATS_BETWEEN_CALLS) {
            self.call_given_up_members();
        }
    }

    /// Counts a member's promise towards the lease.
    pub(crate) fn handle_heartbeat_reply(&mut self, from: MemberId, is_short: bool, term: Term, round: u64) {
        let me = self.me();
        let timeout = self.options.timeout;
        // The answers of a short member make no lease, because it may have forgotten a later term:
        // 1. C elects B in term 2, while A, the primary of term 1, is cut off.
        // 2. C loses its disk, rejoins through A, and answers A's heartbeats.
        // 3. A has a lease, and serves reads that miss B's writes.
        let is_voter = |list: &&MemberList| !is_short && list.get(from).is_some();
        let Some(list) = self.list().filter(is_voter).cloned() else { return };
        // Rounds begin anew in each term, so an answer of another term would be taken for a promise that was
        // never given. A round that was never sent would hide the member's real answers, since the highest
        // one counts.
        if let Role::Primary(primary) = &mut self.role
            && primary.term == term
            && round <= primary.round
        {
            let last = primary.acked_rounds.entry(from).or_default();
            *last = round.max(*last);
            primary.renew_lease(me, &list, timeout);
            self.answer_questions();
        }
    }

    /// Handles a member's acknowledgement that it has stored this term's stream up to `offset`.
    pub(crate) fn handle_ack(&mut self, from: MemberId, is_short: bool, term: Term, offset: u64) {
        let is_member = self.list().is_some_and(|list| list.get(from).is_some());
        // An acknowledgement of another term is about other bytes:
        // 1. B acknowledges offset 150 to A in term 1, and the message is delayed.
        // 2. A discards that part of its stream in term 2, and writes other bytes there as the primary of
        //    term 3.
        // 3. The message arrives, and A commits a write that only A has.
        //
        // No healthy member acknowledges more than the primary has written.
        if !self.is_primary() || term != self.term() || offset > self.end.offset {
            return;
        }
        self.note_offset(from, offset);
        // A short member, or a server that is joining, commits nothing. Its progress only shows when it can
        // be given a number.
        if is_short || !is_member {
            return self.readmit(from, offset);
        }
        if let Role::Primary(primary) = &mut self.role {
            let last = primary.match_offsets.entry(from).or_default();
            *last = offset.max(*last);
        }
        self.advance_commit();
        self.transfer_leadership();
    }

    /// Advances the committed offset to what a majority of the list in force has stored.
    pub(crate) fn advance_commit(&mut self) {
        let me = self.me();
        let durable_offset = self.durable_offset;
        let Some(list) = self.list() else { return };
        let Role::Primary(primary) = &self.role else { return };
        let held = |id: MemberId| {
            if id == me { durable_offset } else { primary.match_offsets.get(&id).copied().unwrap_or(0) }
        };
        let ends_of = |list: &MemberList| {
            let mut ends: Vec<u64> = list.members.iter().map(|member| held(member.id)).collect();
            ends.sort_unstable_by(|a, b| b.cmp(a));
            ends
        };
        let ends = ends_of(list);
        // After a recovery, the members may remember different lists and numbers. They all have to get the
        // opening, which settles both, before majorities count again.
        let needed = if primary.is_recovery { ends.len() } else { list.majority() };
        // A record that adds a member is also committed by a majority of the former list. That is safe, because a
        // candidate without the record counts by that list. It is needed because the new member has no vote until then:
        // 1. C of A, B and C is lost, and the primary A adds D to replace it.
        // 2. The record needs three of four, and D counts only once it is committed. The group stops for good.
        let former = primary.list_before_addition.as_ref().filter(|former| *former != list);
        let by_former = former.map_or(0, |former| ends_of(former)[former.majority() - 1]);
        let reached = ends[needed - 1].max(by_former.min(primary.last_record_end));
        // What earlier terms wrote is committed only together with this term's opening (figure 8 of the Raft
        // paper). Otherwise:
        // 1. A writes x in term 1. B is elected in term 2 and writes its opening. Neither reaches another
        //    member.
        // 2. A is elected in term 3 and copies x to C, but not yet its own opening. It takes x for committed.
        // 3. A fails. B's log ends in term 2 and C's in term 1, so C elects B, and x is discarded.
        if primary.opening_end.is_some_and(|opening_end| reached >= opening_end) && reached > self.committed {
            self.committed = reached;
            // The election timeout is reset only by a commit. A primary that is deposed before its first
            // commit shows that the timeout is still too short.
            self.failed_elections = 0;
            if let Role::Primary(primary) = &mut self.role
                && std::mem::take(&mut primary.is_recovery)
            {
                self.notice("All members have elected this one together, and have its data");
                self.update_stored(Stored::become_whole);
            }
            self.answer_questions();
            self.transfer_leadership();
        }
    }

    // --- Planned failover ---

    /// Begins a handover to the member at `to`, or else to the one that has acknowledged most. Requests wait
    /// until it is done, but not beyond the returned deadline.
    pub fn give_up(
        &mut self,
        to: Option<&Address>,
        timeout: Option<Nanos>,
        now: Mono,
    ) -> Result<Mono, &'static str> {
        self.now = now;
        let list = self.list().cloned().ok_or("this server belongs to no group")?;
        let Role::Primary(primary) = &self.role else { return Err("this member is not the primary") };
        let others = list.members.iter().filter(|member| member.id != self.me());
        let wanted = others.filter(|member| to.is_none_or(|to| member.address == *to)).collect::<Vec<_>>();
        if wanted.is_empty() {
            return Err(
                "no other member has this address. A server that GROUP ADD has named needs its vote first, and GROUP END \
                 hands over to one outside the group",
            );
        }
        // Requests wait during a handover, and a silent or stalled successor would never end it. Nor would one without a
        // vote, which cannot get it back meanwhile.
        let has_vote = |member: &Member| self.contacts.get(&member.address).is_none_or(|it| !it.is_short);
        let is_online = |member: &&Member| {
            !self.is_silent(&member.address) && !self.is_stalled_replica(member.id) && has_vote(member)
        };
        let candidates = wanted.into_iter().filter(is_online);
        let held = candidates.filter_map(|member| Some((member, *primary.match_offsets.get(&member.id)?)));
        // Among members with equal offsets, the one that was heard from last is the most likely to be alive.
        let furthest = held.max_by_key(|(member, offset)| (*offset, self.spoke_at(&member.address)));
        let (member, _) = furthest.ok_or("no such member follows the stream, answers and has a vote")?;
        let id = member.id;
        self.abandon_ending();
        let Role::Primary(primary) = &mut self.role else { unreachable!("looked at above") };
        // The successor has to store the end of the stream and then its own vote, so the time grows with slow disks.
        let usual = Nanos((self.options.timeout + self.storage.patience()).0 * 2);
        let deadline = now + timeout.unwrap_or(usual);
        primary.successor = Some(Successor { id, is_asked: false, deadline });
        self.transfer_leadership();
        Ok(deadline)
    }

    /// Reports that this primary's disk refuses writes or hangs. It hands over to another member, whose disk may work.
    pub fn resign(&mut self, now: Mono) {
        self.now = now;
        let Role::Primary(primary) = &mut self.role else { return };
        if primary.successor.is_some() || now < primary.resigns_at {
            return;
        }
        primary.resigns_at = now + RESIGNATION_PERIOD;
        match self.give_up(None, None, now) {
            Ok(_) => self.warning("This primary's disk takes no writes: another member takes over"),
            Err(reason) => {
                self.warn_once(format!(
                    "This primary's disk takes no writes, and nobody can take over: {reason}"
                ));
            }
        }
    }

    /// Tells the successor to stand, once it has the whole stream. Before that, members that are further
    /// ahead would refuse their votes. The stream has to be committed too. Otherwise:
    ///
    /// 1. The successor B has synced the last write, while the primary A and the replica C are still syncing it.
    /// 2. B stands, so A steps down and closes the connection on which the reply waits for the commit.
    /// 3. B commits the write, and the client, which has had no reply, sends it again.
    fn transfer_leadership(&mut self) {
        let end = self.end.offset;
        if self.committed < end {
            return;
        }
        let Role::Primary(primary) = &mut self.role else { return };
        let has_all = |id: &MemberId| primary.match_offsets.get(id).is_some_and(|offset| *offset >= end);
        let Some(successor) = &mut primary.successor else { return };
        if successor.is_asked || !has_all(&successor.id) {
            return;
        }
        successor.is_asked = true;
        let id = successor.id;
        // The lease ends here, and answers to the released heartbeats must not make another:
        // 1. B's answer to round 7 is delayed. A releases round 7, and tells C to stand.
        // 2. A's deadline passes and it goes on. Then the answer arrives, and gives A a lease.
        // 3. B, which is released from that promise, elects C while A serves reads.
        primary.sent_heartbeats.clear();
        primary.lease_until = self.now;
        let released = Released { term: primary.term, round: primary.round };
        self.send(id, Message::TakeOver(released));
    }

    /// Asks the primary to hand over to this replica.
    pub fn request_place(&mut self, now: Mono) -> Result<(), &'static str> {
        self.now = now;
        let term = self.term();
        let primary = match &self.role {
            Role::Replica(replica) => replica.primary,
            Role::Primary(_) => return Err("this member is the primary already"),
            Role::Founding(_) | Role::Candidate(_) => None,
        };
        let primary = primary.ok_or("no primary is known: the group is about to elect one")?;
        self.send(primary, Message::RequestPlace { term });
        Ok(())
    }

    /// Begins a handover to the replica that has asked for one.
    pub(crate) fn handle_failover_request(&mut self, from: MemberId, term: Term) {
        // A delayed request was meant for the primary of another term, and must not depose this one.
        if term != self.term() {
            return;
        }
        let Some(address) = self.address_of(from) else { return };
        if let Err(reason) = self.give_up(Some(&address), None, self.now) {
            self.warning(format!("{address} cannot take over: {reason}"));
        }
    }

    /// Stands for election at once, if this member's current primary has chosen it as its successor.
    pub(crate) fn handle_take_over(&mut self, from: MemberId, released: Released) {
        let follows = matches!(&self.role, Role::Replica(replica) if replica.primary == Some(from));
        // A short member refuses, because without a pre-vote nothing else would stop it:
        // 1. A commits a write with B's acknowledgement. C lacks the write.
        // 2. B restarts without the write. A does not know that yet, and hands over to B.
        // 3. B wins with its own vote and C's, and the write is lost.
        if follows && released.term == self.term() && !self.is_short() {
            self.notice("The primary hands its place over to this member");
            self.stand_for_election(VoteReason::Released(released));
        }
    }

    // --- At a replica ---

    /// Acknowledges to the primary how far this member has stored its stream, if that is news.
    ///
    /// What is merely applied does not count: the primary would commit a write that this member loses in a
    /// crash after which it still counts as whole.
    pub(crate) fn send_ack(&mut self) {
        let Some((to, message)) = self.next_ack() else { return };
        // The term and the records have to be on the disk first. A member that forgot the term in a crash
        // could follow a deposed primary again, and discard what it has acknowledged here.
        if self.storage.is_settled() {
            self.events.push_back(GroupEvent::Acknowledge { to, envelope: self.envelope(message) });
        } else {
            self.send_to_when_stored(to, message);
        }
    }

    /// The acknowledgement that is due, and the address of the primary.
    fn next_ack(&mut self) -> Option<(Address, Message)> {
        let durable_offset = self.durable_offset;
        let now = self.now;
        let term = self.term();
        let Role::Replica(replica) = &mut self.role else { return None };
        let primary = replica.primary?;
        // Before this member has synchronised, its offset may count bytes that the primary does not have.
        if !replica.is_streaming || durable_offset <= replica.acked_offset {
            return None;
        }
        replica.acked_offset = durable_offset;
        replica.acked_at = now;
        Some((self.address_of(primary)?, Message::Holds { term, offset: durable_offset }))
    }

    /// Repeats the last acknowledgement, unless a heartbeat with this commit and these reports shows that it has had its
    /// effect. If it was lost and no further write came, the reply to the last write would wait for ever. A member
    /// without a vote always repeats it, since the primary may not have been able to give it a number yet.
    pub(crate) fn repeat_ack(&mut self, commit: u64, reports: &[MemberReport]) {
        let period = self.heartbeat_period();
        let reported = reports.iter().find(|report| report.id == self.me() && !self.is_short());
        let arrived = reported.map(|report| report.offset.min(commit));
        if let Role::Replica(replica) = &mut self.role
            && self.now.since(replica.acked_at) >= period
            && arrived < Some(self.durable_offset)
        {
            replica.acked_offset = 0;
            if let Some((to, message)) = self.next_ack() {
                self.send_to_when_stored(to, message);
            }
        }
    }
}
