//! What an operator may know of a group: which members answer, how far they have the stream, whether they
//! vote, and for whom the group waits. The primary knows it, and its heartbeats tell the others. Each change
//! is one line in the log.

use squall_clock::{Mono, Nanos};

use crate::group::{Group, GroupEvent, Replica, Role};
use crate::stored::sorted;
use crate::{Address, LogEnd, Member, MemberId, MemberList, MemberReport};

/// For how long a message of another group is reported.
const SECOND_GROUP_SHOWN: Nanos = Nanos::from_secs(10);

/// A member's state, as far as the reporting member knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberStatus {
    pub member: Member,
    pub state: MemberState,
    /// How far the member has the stream, if that is known.
    pub offset: Option<u64>,
}

/// Whether a member answers the primary, stores its stream, and votes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum MemberState {
    /// The member answers the primary, stores its stream, and votes.
    Online,
    /// The member answers, but is short.
    WithoutVote,
    /// The member answers, but has stopped storing the stream.
    Stalled,
    /// The member does not answer the primary.
    Silent,
    /// The reporting member knows no primary, or one whose heartbeats carry no reports.
    Unknown,
}

/// When another member was last heard from, and what it said about itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contact {
    at: Mono,
    pub is_short: bool,
    /// The end of the member's log in its latest pre-vote, or answer to one.
    pub end: LogEnd,
    /// How far the member has acknowledged this primary's stream.
    offset: u64,
    /// Whether the log has said that the member does not answer.
    is_missed: bool,
}

impl Group {
    /// The members, as far as this one knows them.
    pub fn members(&self) -> Vec<MemberStatus> {
        let me = self.me();
        let primary = self.primary().map(|member| member.id);
        let status = |member: &Member| {
            let (state, offset) = match self.report_of(member) {
                report if member.id == me => (self.own_state(report), Some(self.end.offset)),
                Some(report) => (report.state, Some(report.offset)),
                None if Some(member.id) == primary => (MemberState::Online, None),
                None if primary.is_some() && (self.is_primary() || self.reports.is_some()) => {
                    (MemberState::Silent, None)
                }
                None => (MemberState::Unknown, None),
            };
            MemberStatus { member: member.clone(), state, offset }
        };
        self.list().into_iter().flat_map(|list| &list.members).map(status).collect()
    }

    /// The silent servers for which an election or the founding waits.
    pub fn awaited(&self) -> &[Address] {
        &self.awaited
    }

    /// Whether this server has found out that its group goes on without it.
    pub fn is_removed(&self) -> bool {
        self.is_removed || self.overruled_by().is_some()
    }

    /// The line `group-members` that this server should have, if it has none or its own lacks a member. All servers of such a line could
    /// lose their disks, and found an empty group while the other members are silent.
    pub fn line_to_configure(&self, has_none: bool) -> Option<Vec<Address>> {
        let listed = Vec::from_iter(self.list()?.members.iter().map(|member| member.address.clone()));
        let is_complete = !has_none && listed.iter().all(|address| self.options.configured.contains(address));
        (!is_complete && self.primary().is_some()).then(|| sorted(&listed))
    }

    /// A member of another group that has lately called this one, or answered at the address of one of its members.
    pub fn second_group(&self) -> Option<&Address> {
        let (address, at) = self.second_group.as_ref()?;
        (self.now.since(*at) < SECOND_GROUP_SHOWN).then_some(address)
    }

    pub(crate) fn notice_second_group(&mut self, address: &Address) {
        if self.second_group().is_none() {
            self.warning(format!(
                "{address} belongs to another group, and one of the two lists a member of the other"
            ));
        }
        if self.second_group().is_none_or(|shown| shown == address) {
            self.second_group = Some((address.clone(), self.now));
        }
    }

    /// This member's own state. Only the primary's `report` can tell that its acknowledgements have stopped.
    fn own_state(&self, report: Option<MemberReport>) -> MemberState {
        if self.is_short() {
            MemberState::WithoutVote
        } else if self.has_stalled_log() || report.is_some_and(|report| report.state == MemberState::Stalled)
        {
            MemberState::Stalled
        } else {
            MemberState::Online
        }
    }

    /// What is known of a member that answers: first-hand at the primary, and from its heartbeats at a
    /// replica.
    pub(crate) fn report_of(&self, member: &Member) -> Option<MemberReport> {
        match &self.role {
            Role::Primary(_) if member.id == self.me() => {
                let state = if self.has_stalled_log() { MemberState::Stalled } else { MemberState::Online };
                Some(MemberReport { id: member.id, offset: self.end.offset, state })
            }
            Role::Primary(_) => {
                let contact = self.contacts.get(&member.address)?;
                if self.is_silent(&member.address) {
                    return None;
                }
                let state = if contact.is_short {
                    MemberState::WithoutVote
                } else if self.is_stalled_replica(member.id) {
                    MemberState::Stalled
                } else {
                    MemberState::Online
                };
                Some(MemberReport { id: member.id, offset: contact.offset, state })
            }
            Role::Replica(Replica { primary: Some(_), .. }) => {
                self.reports.as_ref()?.iter().find(|report| report.id == member.id).copied()
            }
            _ => None,
        }
    }

    /// Whether a member has said nothing for two `group-timeout`s. This serves operators and the choice of a
    /// successor. No vote depends on it.
    pub fn is_silent(&self, address: &Address) -> bool {
        let spoke = self.contacts.get(address).map(|contact| contact.at);
        // Replicas do not talk to each other, so a new primary counts silence only from its election.
        let since = if let Role::Primary(primary) = &self.role { Some(primary.since) } else { None };
        !spoke.max(since).is_some_and(|at| self.is_lately(at))
    }

    /// Whether less than two `group-timeout`s have passed since `time`.
    pub(crate) fn is_lately(&self, time: Mono) -> bool {
        self.now.since(time) < Nanos(self.options.timeout.0.saturating_mul(2))
    }

    pub(crate) fn spoke_at(&self, address: &Address) -> Mono {
        self.contacts.get(address).map_or(Mono(0), |contact| contact.at)
    }

    /// Notes that a message has come from the member at `address`.
    pub(crate) fn record_contact(&mut self, address: Address, is_short: bool) {
        let now = self.now;
        let first = Contact { at: now, is_short, end: LogEnd::default(), offset: 0, is_missed: false };
        let contact = self.contacts.entry(address.clone()).or_insert(first);
        contact.at = now;
        contact.is_short = is_short;
        if std::mem::take(&mut contact.is_missed) {
            self.notice(format!("The member {address} answers again"));
        }
    }

    /// Notes a member's acknowledged offset for the primary's reports, also if the member is short.
    pub(crate) fn note_offset(&mut self, from: MemberId, offset: u64) {
        let address = self.address_of(from);
        if let Some(contact) = address.and_then(|address| self.contacts.get_mut(&address)) {
            contact.offset = offset;
        }
    }

    /// Logs which members have stopped answering the primary, and returns the reports of those that answer.
    pub(crate) fn watch_members(&mut self) -> Vec<MemberReport> {
        let own = self.own_address().cloned();
        let Some(list) = self.list().cloned() else { return Vec::new() };
        let others = list.members.iter().map(|member| &member.address).filter(|it| Some(*it) != own.as_ref());
        // After a long command, it is the primary that has not asked.
        let is_excused = matches!(&self.role, Role::Primary(primary) if self.now < primary.excused_until);
        for address in
            others.filter(|address| !is_excused && self.is_silent(address)).cloned().collect::<Vec<_>>()
        {
            let never =
                Contact { at: Mono(0), is_short: true, end: LogEnd::default(), offset: 0, is_missed: false };
            let contact = self.contacts.entry(address.clone()).or_insert(never);
            if !std::mem::replace(&mut contact.is_missed, true) {
                self.warning(format!("The member {address} does not answer"));
            }
        }
        list.members.iter().filter_map(|member| self.report_of(member)).collect()
    }

    /// Notes the servers for which an election or the founding waits, and logs them when they change.
    pub(crate) fn set_awaited(&mut self, awaited: Vec<Address>) {
        if self.awaited != awaited && !awaited.is_empty() {
            let names = awaited.iter().map(Address::to_string).collect::<Vec<_>>().join(" and ");
            self.warning(match self.group() {
                Some(_) => format!("The group has no primary, and waits for {names}"),
                None => format!("This server has no group yet, and waits for {names}"),
            });
        }
        self.awaited = awaited;
    }

    /// Logs who has joined or left the group since the list `before`.
    pub(crate) fn log_list_change(&mut self, before: Option<&MemberList>) {
        let Some(before) = before else { return };
        let Some(list) = self.list().cloned() else { return };
        let missing_in = |list: &MemberList, other: &MemberList| {
            let addresses = list.members.iter().map(|member| member.address.clone());
            addresses.filter(|address| other.at(address).is_none()).collect::<Vec<_>>()
        };
        for address in missing_in(&list, before) {
            self.notice(format!("{address} is a member of the group now"));
        }
        for address in missing_in(before, &list) {
            self.notice(format!("{address} is no member of the group any more"));
        }
    }

    /// Notices that the group goes on without this member, and logs that once.
    pub(crate) fn notice_removal(&mut self) {
        let follows =
            matches!(&self.role, Role::Replica(Replica { primary: Some(_), .. }) | Role::Primary(_));
        let own = self.own_address().zip(self.newest_list());
        let has_seat = |list: &MemberList| self.moved_from().is_some_and(|seat| list.at(seat).is_some());
        let is_listed = own.is_none_or(|(own, list)| list.at(own).is_some() || has_seat(list));
        // A server that is being added follows the primary before the list has it, so it does not count as
        // removed.
        let is_removed = !is_listed && !follows;
        if is_removed && !self.is_removed {
            self.warning("This server is no member of its group any more, and serves nobody. GROUP ADD at the primary takes it \
                 in again",
            );
            self.events.push_back(GroupEvent::Detach);
        }
        self.is_removed = is_removed;
    }
}
