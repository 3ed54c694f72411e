//! The primary: its lease, the commit offset, membership changes, and planned failover (Raft's leadership transfer).

use std::collections::{BTreeMap, VecDeque};

use squall_clock::{Mono, Nanos};

use crate::group::{Group, GroupEvent, Role, Service};
use crate::lease::lease_duration;
use crate::message::{Released, VoteReason};
use crate::{Address, MemberId, MemberList, Message, Record, Term};

/// Heartbeats whose answers can still make a lease.
const HEARTBEATS_REMEMBERED: usize = 32;

/// Where no member can keep writes, the primary changes at most this often.
const RESIGNATION_PERIOD: Nanos = Nanos::from_secs(5);

#[derive(Clone, Debug, Default)]
pub(crate) struct Leading {
    term: Term,
    /// Elected by all members, because too many were short: until all have the first record, only all make a majority.
    pub(crate) by_all: bool,
    /// The end of this term's first record. Nothing is committed before it is.
    pub(crate) opening: Option<u64>,
    /// The end of the latest record with another list of members.
    pub(crate) changed_at: u64,
    /// How far each of the others has this term's stream.
    pub(crate) holds: BTreeMap<MemberId, u64>,
    round: u64,
    pub(crate) next_heartbeat: Mono,
    /// When the latest heartbeats were sent.
    pub(crate) sent: VecDeque<(u64, Mono)>,
    /// The last heartbeat that each of the others has answered.
    pub(crate) heard: BTreeMap<MemberId, u64>,
    pub(crate) lease_until: Mono,
    /// The member that takes over, once it has everything.
    pub(crate) successor: Option<Successor>,
    pub(crate) since: Mono,
    /// When the primary may next step down of its own accord.
    resigns_at: Mono,
}

#[derive(Clone, Debug)]
pub(crate) struct Successor {
    id: MemberId,
    /// The successor has been asked, and no heartbeat is sent any more.
    pub(crate) is_asked: bool,
    deadline: Mono,
}

impl Leading {
    pub fn new(term: Term, by_all: bool, now: Mono) -> Leading {
        Leading {
            term,
            by_all,
            next_heartbeat: now,
            lease_until: now,
            since: now,
            resigns_at: now + RESIGNATION_PERIOD,
            ..Leading::default()
        }
    }

    pub fn record_written(&mut self, offset: u64) {
        self.opening.get_or_insert(offset);
        self.changed_at = offset;
    }

    pub fn has_lease(&self, now: Mono) -> bool {
        now < self.lease_until
    }

    pub fn service(&self, now: Mono) -> Service {
        match self.successor.is_none() && self.has_lease(now) {
            true => Service::Serves,
            false => Service::Waits,
        }
    }

    /// A lease follows from the latest heartbeat that a majority has answered, this member included.
    fn renew_lease(&mut self, me: MemberId, list: &MemberList, timeout: Nanos) {
        let others = list.members.iter().filter(|member| member.id != me);
        let mut answered: Vec<u64> =
            others.map(|member| self.heard.get(&member.id).copied().unwrap_or(0)).collect();
        answered.sort_unstable_by(|a, b| b.cmp(a));
        let Some(wanted) = list.majority().checked_sub(2) else {
            return self.lease_until = self.lease_until.max(self.next_heartbeat + timeout);
        };
        let round = answered.get(wanted).copied().unwrap_or(0);
        if let Some((_, sent_at)) = self.sent.iter().find(|(number, _)| *number == round) {
            self.lease_until = self.lease_until.max(*sent_at + lease_duration(timeout));
        }
    }
}

impl Group {
    /// Sends heartbeats, and notices that the majority is gone.
    pub(crate) fn lead(&mut self) {
        let (period, timeout, now) = (self.heartbeat_period(), self.options.timeout, self.now);
        let Role::Primary(leading) = &mut self.role else { unreachable!("only a primary sends heartbeats") };
        if now < leading.next_heartbeat {
            return;
        }
        leading.next_heartbeat = now + period;
        if leading.successor.as_ref().is_some_and(|successor| successor.deadline <= now) {
            leading.successor = None;
            leading.lease_until = now;
            self.warning("No member has taken over: this one goes on as the primary");
        }
        let Role::Primary(leading) = &mut self.role else { unreachable!("looked at above") };
        if now >= leading.lease_until + timeout && leading.successor.is_none() {
            // Others may hear this member although it does not hear them. Its heartbeats would prevent an election.
            self.warning("This member has lost the majority of its group");
            self.step_down();
            self.promise.stands_at = now + self.jitter();
            return;
        }
        if leading.successor.as_ref().is_some_and(|successor| successor.is_asked) {
            return;
        }
        leading.round += 1;
        leading.sent.push_back((leading.round, now));
        if leading.sent.len() > HEARTBEATS_REMEMBERED {
            leading.sent.pop_front();
        }
        let (term, round, committed) = (leading.term, leading.round, self.committed);
        let reports = Some(self.watch_members());
        let message = Message::Heartbeat { term, round, committed, timeout_ms: timeout.as_millis(), reports };
        for member in self.others() {
            self.send(member, message.clone());
        }
        for address in self.joining.clone() {
            self.send_to(address, message.clone());
        }
    }

    pub(crate) fn heard(&mut self, from: MemberId, is_short: bool, term: Term, round: u64) {
        let (me, timeout) = (self.me(), self.options.timeout);
        let is_voter = |list: &&MemberList| !is_short && list.get(from).is_some();
        let Some(list) = self.list().filter(is_voter).cloned() else { return };
        if let Role::Primary(leading) = &mut self.role
            && leading.term == term
            && round <= leading.round
        {
            let last = leading.heard.entry(from).or_default();
            *last = round.max(*last);
            leading.renew_lease(me, &list, timeout);
        }
    }

    /// A member has this term's stream up to `offset`.
    pub(crate) fn holds(&mut self, from: MemberId, is_short: bool, term: Term, offset: u64) {
        let is_member = self.list().is_some_and(|list| list.get(from).is_some());
        if !self.is_primary() || term != self.term() || offset > self.end.offset {
            return;
        }
        self.note_offset(from, offset);
        // A server that joins has no number, or one that is no longer in the list.
        if is_short || !is_member {
            return self.readmit(from, offset);
        }
        if let Role::Primary(leading) = &mut self.role {
            let last = leading.holds.entry(from).or_default();
            *last = offset.max(*last);
        }
        self.count_committed();
        self.transfer_leadership();
    }

    /// Committed is what a majority of the newest list has, once that includes this term's first record. What earlier
    /// terms have written is committed by the record behind it.
    pub(crate) fn count_committed(&mut self) {
        let (me, secured) = (self.me(), self.secured);
        let Some(list) = self.list().cloned() else { return };
        let Role::Primary(leading) = &self.role else { return };
        let held = |id: MemberId| match id == me {
            true => secured,
            false => leading.holds.get(&id).copied().unwrap_or(0),
        };
        let mut ends: Vec<u64> = list.members.iter().map(|member| held(member.id)).collect();
        ends.sort_unstable_by(|a, b| b.cmp(a));
        let needed = if leading.by_all { ends.len() } else { list.majority() };
        let reached = ends[needed - 1];
        if leading.opening.is_some_and(|opening| reached >= opening) && reached > self.committed {
            // Only now has the election been of use.
            (self.committed, self.failed_elections) = (reached, 0);
            if let Role::Primary(leading) = &mut self.role
                && std::mem::take(&mut leading.by_all)
            {
                self.notice("All members have elected this one together, and have its data");
                self.change(|stored| (stored.is_short, stored.recovers_in) = (false, None));
            }
        }
    }

    /// Whether the list of members may change: one change at a time, and none before this primary's first record is
    /// committed. Else two majorities could exist that have no member in common.
    pub fn may_change_members(&self) -> bool {
        match &self.role {
            Role::Primary(leading) => {
                leading.opening.is_some()
                    && leading.successor.is_none()
                    && self.committed >= leading.changed_at
            }
            _ => false,
        }
    }

    pub(crate) fn write_list(&mut self, list: MemberList) {
        assert!(self.may_change_members(), "asked by the caller");
        let group = self.group().expect("a primary has a group");
        if let Role::Primary(leading) = &mut self.role {
            // Until the record is in the stream.
            leading.changed_at = u64::MAX;
        }
        self.events.push_back(GroupEvent::Write(Record { group, term: self.term(), list }));
    }

    // --- Planned failover ---

    /// Begins a planned failover to a member that has everything, or to this one of them. Requests wait until then, but
    /// not beyond the returned time.
    pub fn give_up(
        &mut self,
        to: Option<&Address>,
        timeout: Option<Nanos>,
        now: Mono,
    ) -> Result<Mono, &'static str> {
        self.now = now;
        let list = self.list().cloned().ok_or("this server belongs to no group")?;
        let Role::Primary(leading) = &self.role else { return Err("this member is not the primary") };
        let others = list.members.iter().filter(|member| member.id != self.me());
        let wanted = others.filter(|member| to.is_none_or(|to| member.address == *to)).collect::<Vec<_>>();
        if wanted.is_empty() {
            return Err("no other member has this address");
        }
        let candidates = wanted.into_iter().filter(|member| !self.is_silent(&member.address));
        let held = candidates.filter_map(|member| Some((member, *leading.holds.get(&member.id)?)));
        // Of members that have the same, one that has just spoken is alive.
        let furthest = held.max_by_key(|(member, offset)| (*offset, self.spoke_at(&member.address)));
        let id = furthest.ok_or("no such member follows the stream, and answers")?.0.id;
        let Role::Primary(leading) = &mut self.role else { unreachable!("looked at above") };
        let deadline = now + timeout.unwrap_or(Nanos(self.options.timeout.0 * 2));
        leading.successor = Some(Successor { id, is_asked: false, deadline });
        self.transfer_leadership();
        Ok(deadline)
    }

    /// This primary cannot keep writes, and fails over to a member that may.
    pub fn resign(&mut self, now: Mono) {
        self.now = now;
        let Role::Primary(leading) = &mut self.role else { return };
        if leading.successor.is_some() || now < leading.resigns_at {
            return;
        }
        leading.resigns_at = now + RESIGNATION_PERIOD;
        match self.give_up(None, None, now) {
            Ok(_) => self.warning("This primary's disk takes no writes: another member takes over"),
            Err(reason) => {
                self.warn_once(format!(
                    "This primary's disk takes no writes, and nobody can take over: {reason}"
                ));
            }
        }
    }

    fn transfer_leadership(&mut self) {
        let end = self.end.offset;
        let Role::Primary(leading) = &mut self.role else { return };
        let has_all = |id: &MemberId| leading.holds.get(id).is_some_and(|offset| *offset >= end);
        let Some(successor) = leading.successor.as_mut().filter(|it| !it.is_asked && has_all(&it.id)) else {
            return;
        };
        successor.is_asked = true;
        let id = successor.id;
        // Answers to earlier heartbeats are still on their way. The promises in them are released now, and make no lease.
        leading.sent.clear();
        leading.lease_until = self.now;
        let released = Released { term: leading.term, round: leading.round };
        self.send(id, Message::TakeOver(released));
    }

    /// At a replica: asks the primary for a planned failover to this member.
    pub fn request_place(&mut self, now: Mono) -> Result<(), &'static str> {
        self.now = now;
        let term = self.term();
        let primary = match &self.role {
            Role::Replica(replica) => replica.primary,
            Role::Primary(_) => return Err("this member is the primary already"),
            Role::Founding(_) | Role::Candidate(_) => None,
        };
        self.send(
            primary.ok_or("no primary is known: the group is about to elect one")?,
            Message::RequestPlace { term },
        );
        Ok(())
    }

    pub(crate) fn place_requested(&mut self, from: MemberId, term: Term) {
        let Some(address) = self.address_of(from).filter(|_| term == self.term()) else { return };
        if let Err(reason) = self.give_up(Some(&address), None, self.now) {
            self.warning(format!("{address} cannot take over: {reason}"));
        }
    }

    pub(crate) fn take_over(&mut self, from: MemberId, released: Released) {
        let follows = matches!(&self.role, Role::Replica(replica) if replica.primary == Some(from));
        // The primary may not know yet that this member has lost data. Its own vote would count for data that is gone.
        if follows && released.term == self.term() && !self.is_short() {
            self.notice("The primary hands its place over to this member");
            self.ask_for_votes(VoteReason::Released(released));
        }
    }

    // --- At a replica ---

    /// Tells the primary how far this member has its stream, if that is news.
    pub(crate) fn tell_primary(&mut self) {
        let (secured, now, term) = (self.secured, self.now, self.term());
        let Role::Replica(replica) = &mut self.role else { return };
        let Some(primary) = replica.primary.filter(|_| replica.is_streaming && secured > replica.told) else {
            return;
        };
        (replica.told, replica.told_at) = (secured, now);
        self.send_when_stored(primary, Message::Holds { term, offset: secured });
    }

    /// The last message may have been lost.
    pub(crate) fn repeat_holds(&mut self) {
        let period = self.heartbeat_period();
        if let Role::Replica(replica) = &mut self.role
            && self.now.since(replica.told_at) >= period
        {
            replica.told = 0;
            self.tell_primary();
        }
    }
}
