//! The founding of a group, and servers that look for theirs.
//!
//! A server without `group.conf` sends hellos to all addresses of `group-members`, including its own. If a
//! member of an existing group lists the server, it answers with a welcome. If *all* addresses send hellos
//! with the same list, and at most one of them has data, one server founds the group and welcomes the others.
//! From then on the list in the stream counts.
//!
//! A majority is not enough for the founding:
//!
//! 1. B and C lose their disks, while A, which has all data, is cut off.
//! 2. B and C found an empty group, and serve clients beside the old one.
//!
//! Nor are all addresses of the line, which may be out of date:
//!
//! 1. A, B and C found the group, and D and E are added. Then A, B and C lose their disks.
//! 2. They found an empty group beside D and E.
//!
//! So each server first **listens** for the calls of members, and counts for no founding while they come. It answers that it
//! is outside the group, gets an invitation, and sends its hellos to the members that this lists.

use std::collections::{BTreeMap, BTreeSet};

use rand_core::Rng;
use squall_clock::{Mono, Nanos};

use crate::comparison::QUESTION;
use crate::group::{Group, GroupEvent, Replica, Role};
use crate::message::Hello;
use crate::primary::PrimaryState;
use crate::stored::sorted;
use crate::{Address, GroupId, MemberId, MemberList, Membership, Message, Record, Stored, Term};

/// A group of two would stop with the failure of either member.
pub const MEMBERS_MIN: usize = 3;
/// With how many members a line founds a group.
const FOUNDING_SIZES: [usize; 3] = [3, 5, 7];
/// How long a hello counts for the founding. The sender of an older one may have stopped, or restarted with
/// data.
const HELLO_AGE_MAX: Nanos = Nanos::from_secs(1);
/// For how many `group-timeout`s a server listens. A member needs up to one to notice that its connection is dead, and about
/// another one to miss its primary.
pub const LISTENING_TIMEOUTS: u64 = 3;
/// How long the others may take to start before the log names them.
const START_TIMEOUT: Nanos = Nanos::from_secs(2);

/// The state of a server that belongs to no group yet.
#[derive(Clone, Debug)]
pub(crate) struct Founding {
    since: Mono,
    pub(crate) next_hello: Mono,
    /// This server's own entry of `group-members`: the address at which its hello came back to itself.
    own: Option<Address>,
    /// The latest hello of each other server, and when it arrived.
    seen: BTreeMap<Address, (Hello, Mono)>,
    /// When a member of a group has first called this server, and when last.
    first_called_at: Option<Mono>,
    called_at: Option<Mono>,
    /// The addresses in the latest invitation.
    seeds: Vec<Address>,
    /// Whether the log has said that the others belong to a group which does not list this server.
    has_found_group: bool,
}

impl Founding {
    pub fn new(now: Mono) -> Founding {
        Founding {
            since: now,
            next_hello: now,
            own: None,
            seen: BTreeMap::new(),
            first_called_at: None,
            called_at: None,
            seeds: Vec::new(),
            has_found_group: false,
        }
    }
}

impl Group {
    /// Sends the next hellos when they are due.
    pub(crate) fn look_for_group(&mut self) {
        let now = self.now;
        let period = self.heartbeat_period();
        let has_listened = self.has_listened();
        let Role::Founding(founding) = &mut self.role else { unreachable!("a server without a group") };
        if now < founding.next_hello {
            return;
        }
        founding.next_hello = now + Nanos(period.0 * 2);
        let configured = sorted(&self.options.configured);
        let from = founding.own.clone();
        for to in BTreeSet::from_iter(configured.iter().chain(&founding.seeds).cloned()) {
            let hello = Hello {
                process: self.process,
                to: to.clone(),
                from: from.clone(),
                configured: configured.clone(),
                has_data: self.has_data,
                has_listened,
            };
            self.send_to(to, Message::Hello(hello));
        }
        self.log_missing_servers();
        self.try_to_found();
    }

    pub(crate) fn listening_time(&self) -> Nanos {
        Nanos(self.options.timeout.0 * LISTENING_TIMEOUTS)
    }

    /// Whether this server has listened for long enough, and no member of a group has called it meanwhile.
    fn has_listened(&self) -> bool {
        let Role::Founding(founding) = &self.role else { return false };
        let is_long_ago = |time: Mono| self.now.since(time) >= self.listening_time();
        is_long_ago(founding.since) && founding.called_at.is_none_or(is_long_ago)
    }

    /// Handles a message of a member at a server that has no group.
    pub(crate) fn handle_call(&mut self, message: Message) {
        let Role::Founding(founding) = &mut self.role else { return };
        match message {
            Message::Invite(invitation) => {
                let listed = invitation.record().list.members.iter().map(|member| member.address.clone());
                founding.seeds = listed.chain([invitation.to.clone()]).collect();
            }
            // A removed server asks this for as long as it runs, and must not keep a restored group from beginning.
            Message::PreVote { term: QUESTION, .. } => {}
            _ => {
                founding.first_called_at.get_or_insert(self.now);
                founding.called_at = Some(self.now);
            }
        }
    }

    /// Logs which servers do not answer, once they have had time to start.
    fn log_missing_servers(&mut self) {
        let Role::Founding(founding) = &self.role else { return };
        if self.now.since(founding.since) < START_TIMEOUT || founding.has_found_group {
            return;
        }
        let is_fresh = |address: &Address| {
            let seen = founding.seen.get(address);
            seen.is_some_and(|(_, at)| self.now.since(*at) <= HELLO_AGE_MAX)
        };
        let is_missing = |address: &&Address| founding.own.as_ref() != Some(*address) && !is_fresh(address);
        let missing: Vec<Address> = self.options.configured.iter().filter(is_missing).cloned().collect();
        if founding.own.is_none() && missing.len() < self.options.configured.len() {
            self.warn_once("No address of group-members leads to this server".to_owned());
        }
        self.set_awaited(missing);
    }

    /// Handles the list with which a member has replied to a hello. If the group neither lists nor awaits
    /// this server, no welcome will come, so the log tells the operator once what to do.
    pub(crate) fn handle_existing_group(&mut self, by: &Address, group: &Membership) {
        let Role::Founding(founding) = &mut self.role else { return };
        let Some(own) = founding.own.clone() else { return };
        if group.expects(&own) || founding.has_found_group {
            return;
        }
        founding.has_found_group = true;
        self.awaited.clear();
        self.warning(format!("{by} belongs to a group. GROUP ADD {own} at its primary takes this server in"));
    }

    /// Handles the hello of a server that looks for its group.
    pub(crate) fn handle_hello(&mut self, hello: Hello, group: Option<GroupId>) {
        // A server that has a group must not count for the founding of another one.
        if group.is_some() {
            if hello.process == self.process {
                self.handle_own_hello(hello.to);
            }
            return;
        }
        match &mut self.role {
            // A server cannot tell from a host name whether it is meant. Its own hello shows which address
            // leads to it.
            Role::Founding(founding) if hello.process == self.process => {
                // The group's name for this server counts before that of the line, in case both lead to it.
                let is_invited = founding.own.as_ref().is_some_and(|own| founding.seeds.contains(own));
                if founding.seeds.contains(&hello.to)
                    || !is_invited && self.options.configured.contains(&hello.to)
                {
                    founding.own = Some(hello.to);
                }
            }
            Role::Founding(founding) => {
                if let Some(from) = hello.from.clone().filter(|from| self.options.configured.contains(from)) {
                    founding.seen.insert(from, (hello, self.now));
                    self.try_to_found();
                }
            }
            _ => self.send_welcome(hello),
        }
    }

    /// Welcomes the sender of a hello, if the group lists it or `GROUP ADD` has named it.
    fn send_welcome(&mut self, hello: Hello) {
        let Some(from) = hello.from else { return };
        let Some(stored) = self.stored.as_ref().filter(|stored| stored.overruled_by.is_none()) else {
            return;
        };
        let Some(list) = self.newest_list().cloned() else { return };
        let id = match list.at(&from) {
            Some(member) => member.id,
            // A new server gets its number only when it has caught up.
            None if self.joining.contains(&from) => MemberId(0),
            None => return,
        };
        let process = hello.process;
        let term = stored.term;
        let founders = stored.founders.clone();
        // A founder that welcomed others before its own `group.conf` was written could crash and forget the
        // group that they have joined. The welcome need not be queued, because the next hello comes soon.
        if self.storage.is_settled() {
            self.send_to(from, Message::Welcome { process, id, term, list, founders });
        }
    }

    /// Joins the group that has welcomed this server.
    pub(crate) fn handle_welcome(
        &mut self,
        group: Option<GroupId>,
        id: MemberId,
        term: Term,
        list: MemberList,
        founders: Vec<(MemberId, u64)>,
    ) {
        let Role::Founding(Founding { own: Some(own), .. }) = &self.role else { return };
        let own = own.clone();
        let Some(group) = group else { return };
        // Only the very process that took part in the founding is known to have lost nothing. Any other may
        // stand in for a member whose disk is gone, so it joins as short. Otherwise:
        // 1. A commits a write with B's acknowledgement. C lacks the write.
        // 2. B returns with an empty disk, and A fails.
        // 3. B elects C, and the write is lost.
        let founds = founders.contains(&(id, self.process));
        self.notice(if founds {
            format!("This member belongs to the new group {group}, as number {}", id.0)
        } else if id == MemberId(0) {
            format!("The group {group} takes this server in")
        } else {
            format!("This member comes back to the group {group} without its data, and has no vote yet")
        });
        self.join(own, Record { group, term: Term(0), list }, id, !founds);
        self.update_stored(|stored| {
            // The founder leads its term without any votes. A member that did not adopt that term could stand
            // in it, and be elected as its second primary.
            stored.term = term;
            // This member may be the first to welcome another founder, which would otherwise join as short.
            stored.founders = founders;
        });
        self.role = Role::Replica(Replica::of(None));
        self.events.push_back(GroupEvent::Detach);
        self.start_store();
    }

    /// Founds the group, if all configured servers agree and this one is to be the first primary.
    fn try_to_found(&mut self) {
        let configured = sorted(&self.options.configured);
        let Role::Founding(founding) = &self.role else { return };
        let Some(own) = founding.own.clone().filter(|own| configured.contains(own)) else { return };
        let is_fresh = |address: &&Address| {
            let seen = founding.seen.get(*address);
            **address == own || seen.is_some_and(|(_, at)| self.now.since(*at) <= HELLO_AGE_MAX)
        };
        let others: Vec<&Hello> = configured
            .iter()
            .filter(is_fresh)
            .filter_map(|address| founding.seen.get(address))
            .map(|(hello, _)| hello)
            .collect();
        // Servers with different lists could each choose another founder, and two groups would begin.
        let other = others.iter().find(|hello| hello.configured != configured);
        if let Some(other) = other
            && configured.len() >= MEMBERS_MIN
        {
            let list = |addresses: &[Address]| {
                addresses.iter().map(Address::to_string).collect::<Vec<_>>().join(" ")
            };
            let name = other.from.as_ref().map(Address::to_string);
            let theirs = list(&other.configured);
            let ours = list(&configured);
            return self.warn_once(format!(
                "The group cannot begin: group-members is '{ours}' here, and '{theirs}' at {}",
                name.unwrap_or_default()
            ));
        }
        // A server that is silent may belong to the group already, and have its data.
        if !configured.iter().all(|address| is_fresh(&address)) {
            return;
        }
        if !FOUNDING_SIZES.contains(&configured.len()) {
            // Such a list is fine for joining an existing group. But none of these servers has one.
            return self.warn_once(format!(
                "The group cannot begin: group-members has {} addresses. Name three, five or seven, \
                 one of which may run without clients on a small machine",
                configured.len()
            ));
        }
        let with_data: Vec<Address> = others
            .iter()
            .filter(|hello| hello.has_data)
            .filter_map(|hello| hello.from.clone())
            .chain(self.has_data.then(|| own.clone()))
            .collect();
        // The founder's dataset replaces all others. Which of several to destroy is the operator's decision.
        if with_data.len() > 1 {
            let names: Vec<String> = with_data.iter().map(Address::to_string).collect();
            return self.warn_once(format!(
                "The group cannot begin: {} have data. Empty all of them but the one whose data the group shall have",
                names.join(" and ")
            ));
        }
        // The members may call any server of the line, and not the founder.
        if !self.has_listened() || others.iter().any(|hello| !hello.has_listened) {
            // A founder's first heartbeat may overtake its welcome, which is no cause for a warning.
            if founding.first_called_at.is_some_and(|at| self.now.since(at) >= self.listening_time()) {
                self.warn_once(
                    "No new group begins, because members of an existing one call this server".to_owned(),
                );
            }
            return;
        }
        // Every server computes the same founder: the one with data, or else the first of the sorted list.
        if with_data.first().or(configured.first()) != Some(&own) {
            return;
        }
        let list = MemberList::founded_by(configured.clone());
        let number = |address: &Address| list.at(address).expect("numbered a line above").id;
        let founders = others
            .iter()
            .filter_map(|hello| hello.from.as_ref().map(|from| (number(from), hello.process)))
            .collect();
        self.found(own, list, founders);
        self.start_store();
    }

    /// Makes this server, which has the address `own` in `list`, the first primary of a new group.
    pub(crate) fn found(&mut self, own: Address, list: MemberList, founders: Vec<(MemberId, u64)>) {
        let high = u128::from(self.rng.next_u64());
        let low = u128::from(self.rng.next_u64());
        let term = self.end.term.next();
        let record = Record { group: GroupId(high << 64 | low), term, list };
        let id = record.list.at(&own).expect("it is one of them").id;
        self.notice(format!("This member founds the group {}", record.group));
        self.join(own, record.clone(), id, false);
        self.update_stored(|stored| {
            stored.term = term;
            stored.vote = Some(id);
            stored.founders = founders;
        });
        self.role = Role::Primary(Box::new(PrimaryState::new(term, false, self.now)));
        self.events.push_back(GroupEvent::Lead(record));
    }

    /// Creates the first content of `group.conf`. `record` supplies the list until the stream brings one.
    pub(crate) fn join(&mut self, address: Address, record: Record, id: MemberId, is_short: bool) {
        self.stored = Some(Stored {
            group: record.group,
            id,
            address,
            moved_from: None,
            term: record.term,
            vote: None,
            is_short,
            timeout_ms: self.options.timeout.as_millis(),
            kept: self.kept.clone(),
            ended_at: None,
            held: None,
            founders: Vec::new(),
            recovers_in: None,
            forced: None,
            overruled_by: None,
            joining: Vec::new(),
            entered_with: self.entered_with.clone(),
            records: vec![(record, 0, 0)],
        });
        self.search.is_done = true;
        self.storage.mark_dirty();
    }
}
