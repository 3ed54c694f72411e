//! Changes of the list of members, and the one guard that all of them pass.
//!
//! `GROUP ADD` only makes the primary await a server, which `readmission` then puts into the list. `GROUP REMOVE` and
//! `ending` take members out. Each of them writes its list with [`Group::write_list`].

use squall_clock::Mono;

use crate::group::{Group, GroupEvent, Role};
use crate::progress::UNANSWERED_HEARTBEATS_MAX;
use crate::{Address, JOINING_MAX, Member, MemberList, MemberState, Record};

const NOT_THE_PRIMARY: &str = "only the primary changes the members";
const NO_MAJORITY: &str = "no majority of the remaining members is online, so the group would stop. GROUP MEMBERS says who is missing";

/// Why the list of members stays as it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The change may be allowed in a moment, when more members have answered.
    ForNow(&'static str),
    ForGood(&'static str),
}

/// What a member has to confirm in order to count as online for a change of the list.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RollCall {
    /// The first heartbeat after an operator's command.
    round: u64,
    /// The end of the stream at that command.
    offset: u64,
}

impl Group {
    /// `GROUP ADD`: makes the primary await a server. The server gets the data first, and enters the list
    /// only when it has caught up (see `readmit`).
    pub fn add(&mut self, address: Address, now: Mono) -> Result<(), &'static str> {
        self.now = now;
        let list = self.list().ok_or("this server belongs to no group")?;
        if list.at(&address).is_some() {
            return Err("this address belongs to a member already");
        }
        if !self.is_primary() {
            return Err(NOT_THE_PRIMARY);
        }
        if self.joining.len() >= JOINING_MAX && !self.joining.contains(&address) {
            return Err("too many servers are awaited already. GROUP REMOVE gives one of them up");
        }
        self.notice(format!("The group waits for {address}, which GROUP ADD has named"));
        self.await_server(address);
        Ok(())
    }

    /// `GROUP REMOVE`: makes the primary take another member out of the list, or stop awaiting a server.
    pub fn remove(&mut self, address: &Address, now: Mono) -> Result<(), Refusal> {
        self.now = now;
        let list = self.list().ok_or(Refusal::ForGood("this server belongs to no group"))?;
        if list.at(address).is_some() {
            return self.write_list(list.without(address));
        }
        if !self.is_primary() || !self.joining.contains(address) {
            return Err(Refusal::ForGood("no member has this address"));
        }
        self.joining.retain(|joining| joining != address);
        self.store_joining();
        self.notice(format!("The group does not wait for {address} any more"));
        Ok(())
    }

    /// Sends a heartbeat at once, and lets only the members that answer it count for a change of the list. Otherwise:
    ///
    /// 1. C fails. The primary A takes a silence for a failure only after two `group-timeout`s.
    /// 2. Meanwhile an operator removes B. A and C are no majority, although A and B are running.
    pub fn call_roll(&mut self, now: Mono) {
        self.now = now;
        if let Role::Primary(primary) = &mut self.role {
            primary.roll_call = RollCall { round: primary.round + 1, offset: self.end.offset };
            primary.next_heartbeat = now;
        }
    }

    /// Whether this member is the primary, and may write another list of members now.
    ///
    /// The latest record has to be committed first. Two lists that differ in one member have no disjoint
    /// majorities, but lists that are further apart do:
    ///
    /// 1. The primary A adds D and then E, and is cut off with them. They are three of five.
    /// 2. B and C have neither change, and elect B as two of three. Both primaries commit writes.
    ///
    /// That includes the opening, because an earlier primary may have left a change behind:
    ///
    /// 1. In a group of A, B, C and D, the primary A adds E. Only E gets the record.
    /// 2. B is elected, removes A at once, and commits writes with C, as two of three.
    /// 3. A is elected by D and E, as three of five, and lacks those writes.
    ///
    /// During a handover the list stays as it is, because a record would leave the successor behind.
    pub fn may_change_members(&self) -> bool {
        match &self.role {
            Role::Primary(primary) => {
                primary.opening_end.is_some()
                    && primary.successor.is_none()
                    && self.committed >= primary.last_record_end
            }
            _ => false,
        }
    }

    /// Asks the server to write a record with a new list of members, if the group can go on under it.
    pub(crate) fn write_list(&mut self, list: MemberList) -> Result<(), Refusal> {
        let (Some(group), Some(former)) = (self.group(), self.list().filter(|_| self.is_primary())) else {
            return Err(Refusal::ForGood(NOT_THE_PRIMARY));
        };
        // The lease always counts the primary as one of the majority. Outside the list, it would hold a lease
        // with one promise too few.
        if list.get(self.me()).is_none() {
            return Err(Refusal::ForGood("hand the primary's place over first: FAILOVER"));
        }
        // A list is in force at once. Without a majority its record is never committed, so no later change could undo
        // it. A member with a new number has just caught up.
        let has_majority = |is_online: &dyn Fn(&Member) -> bool| {
            let counts = |member: &&Member| former.get(member.id).is_none() || is_online(member);
            list.members.iter().filter(counts).count() >= list.majority()
        };
        if !has_majority(&|member| self.report_of(member).is_some_and(|it| it.state == MemberState::Online)) {
            return Err(Refusal::ForGood(NO_MAJORITY));
        }
        if !has_majority(&|member| self.has_answered_roll_call(member)) {
            return Err(Refusal::ForNow(NO_MAJORITY));
        }
        if !self.may_change_members() {
            return Err(Refusal::ForNow("the members change one at a time, and not during a failover"));
        }
        let list_before_addition = Some(former).filter(|it| it.members.len() < list.members.len()).cloned();
        if let Role::Primary(primary) = &mut self.role {
            primary.list_before_addition = list_before_addition;
            // The record's offset is not known until the server has written it. No second change may begin
            // meanwhile.
            primary.last_record_end = u64::MAX;
        }
        self.events.push_back(GroupEvent::Write(Record { group, term: self.term(), list }));
        Ok(())
    }

    /// Whether a whole member answers this primary's heartbeats, and has confirmed the latest roll call.
    pub(crate) fn has_answered_roll_call(&self, member: &Member) -> bool {
        let Role::Primary(primary) = &self.role else { return false };
        let RollCall { round, offset } = primary.roll_call;
        let round = round.max(primary.round.saturating_sub(UNANSWERED_HEARTBEATS_MAX));
        member.id == self.me()
            || primary.acked_rounds.get(&member.id) >= Some(&round)
                && primary.match_offsets.get(&member.id) >= Some(&offset)
    }
}
