//! Which servers a member talks to. It knows them from its configuration, from the records of the stream, and from
//! `GROUP ADD` at the primary. A message can claim to come from anywhere, so an address in it is never enough.
//!
//! A member that was away, or that has lost the end of its data, may lack the newest list. The others tell it in their
//! replies, on connections that it has opened itself to members that it knows.

use std::fmt;
use std::str::FromStr;

use squall_clock::Mono;

use crate::group::{Group, Role};
use crate::{Address, MemberId, MemberList, Record, Term};

/// Servers that `GROUP ADD` may name before they have joined.
const JOINING_MAX: usize = 8;

/// The reply to a message of a member: the newest list that the receiver knows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Membership {
    pub record: Record,
    /// The offset at which the record begins.
    pub begin: u64,
    /// Servers that `GROUP ADD` has named, and that are not in the list yet.
    pub joining: Vec<Address>,
}

impl Membership {
    fn age(&self) -> (Term, u64) {
        (self.record.term, self.begin)
    }
}

impl Group {
    /// What this member answers to a message. None before it belongs to a group.
    pub fn membership(&self) -> Option<Membership> {
        let own = self.stored.as_ref()?.records.last();
        let own = own.map(|(record, begin, _)| Membership {
            record: record.clone(),
            begin: *begin,
            joining: vec![],
        });
        let newest = own.into_iter().chain(self.heard_of.clone()).max_by_key(Membership::age)?;
        Some(Membership { joining: self.joining.clone(), ..newest })
    }

    /// A member at an address that this one knows has replied.
    pub fn told(&mut self, by: &Address, told: Membership, now: Mono) {
        self.now = now;
        if self.group().is_none() {
            return self.found_group(by, &told);
        }
        if self.group() != Some(told.record.group) || !self.term().can_lead_to(told.record.term) {
            return;
        }
        match &self.role {
            Role::Replica(replica)
                if replica.primary.and_then(|id| self.address_of(id)).as_ref() == Some(by) =>
            {
                self.joining.clone_from(&told.joining);
            }
            // The former primary may have been told of a server just before its planned failover.
            Role::Candidate(_) | Role::Primary(_) if self.former_primary.as_ref() == Some(by) => {
                self.former_primary = None;
                told.joining.iter().for_each(|address| self.await_server(address.clone()));
            }
            _ => {}
        }
        self.joining.truncate(JOINING_MAX);
        if self.membership().is_some_and(|known| known.age() < told.age()) {
            self.heard_of = Some(told);
        }
        self.forget_joined();
        self.notice_removal();
    }

    /// The newest list of members that this one has heard of. Its own data may end before that record.
    pub(crate) fn newest_list(&self) -> Option<&MemberList> {
        let own = self
            .stored
            .as_ref()?
            .records
            .last()
            .map(|(record, begin, _)| (record.term, *begin, &record.list));
        let heard = self.heard_of.as_ref().map(|heard| (heard.record.term, heard.begin, &heard.record.list));
        own.into_iter().chain(heard).max_by_key(|(term, begin, _)| (*term, *begin)).map(|(.., list)| list)
    }

    /// The address of a member. This member's own list may be older than the other one, or end in a change that the
    /// group has given up. The other one can still get this member's vote and become its primary.
    pub(crate) fn address_of(&self, id: MemberId) -> Option<Address> {
        let listed = self.list().and_then(|list| list.get(id)).map(|member| &member.address);
        let sender = self.sender.as_ref().filter(|(sender, _)| *sender == id).map(|(_, address)| address);
        listed.or(sender).cloned()
    }

    /// Whether this member may talk to a server there.
    pub(crate) fn knows(&self, address: &Address) -> bool {
        let records = self.stored.iter().flat_map(|stored| &stored.records).map(|(record, ..)| record);
        let heard = self.heard_of.as_ref().map(|heard| &heard.record);
        self.options.configured.contains(address)
            || self.joining.contains(address)
            || records.chain(heard).any(|record| record.list.at(address).is_some())
    }

    /// This member's own address in the list.
    pub fn own_address(&self) -> Option<&Address> {
        self.stored.as_ref().map(|stored| &stored.address)
    }

    /// The other members, by the list that is in force and by the newest one.
    pub(crate) fn peers(&self) -> Vec<Address> {
        let lists = self.list().into_iter().chain(self.newest_list());
        let addresses = lists.flat_map(|list| &list.members).map(|member| &member.address);
        let mut peers: Vec<Address> =
            addresses.filter(|address| Some(*address) != self.own_address()).cloned().collect();
        peers.sort();
        peers.dedup();
        peers
    }

    /// Servers that `GROUP ADD` has named and that have not joined yet.
    pub fn joining(&self) -> &[Address] {
        &self.joining
    }

    /// Takes a server into the group, at the primary. It gets the data first, and then a number.
    pub fn add(&mut self, address: Address, now: Mono) -> Result<(), &'static str> {
        self.now = now;
        let list = self.list().ok_or("this server belongs to no group")?;
        if list.at(&address).is_some() {
            return Err("this address belongs to a member already");
        }
        if !self.is_primary() {
            return Err("only the primary changes the members");
        }
        if self.joining.len() >= JOINING_MAX && !self.joining.contains(&address) {
            return Err("too many servers are awaited already. GROUP REMOVE gives one of them up");
        }
        self.notice(format!("The group waits for {address}, which GROUP ADD has named"));
        self.await_server(address);
        Ok(())
    }

    /// Takes a member out of the group, at the primary. It must not be this one.
    pub fn remove(&mut self, address: &Address, now: Mono) -> Result<(), &'static str> {
        self.now = now;
        let list = self.list().cloned().ok_or("this server belongs to no group")?;
        if self.is_primary() && list.at(address).is_none() && self.joining.contains(address) {
            self.joining.retain(|joining| joining != address);
            self.notice(format!("The group does not wait for {address} any more"));
            return Ok(());
        }
        let member = list.at(address).ok_or("no member has this address")?;
        if !self.may_change_members() {
            return Err("only the primary changes the members, one at a time");
        }
        if member.id == self.me() {
            return Err("hand the primary's place over first: FAILOVER");
        }
        self.write_list(list.without(address));
        Ok(())
    }

    fn await_server(&mut self, address: Address) {
        if !self.joining.contains(&address) {
            self.joining.push(address);
        }
        self.forget_joined();
    }

    /// Servers that are in the list now are not awaited any more.
    pub(crate) fn forget_joined(&mut self) {
        let Some(list) = self.newest_list().cloned() else { return };
        self.joining.retain(|address| list.at(address).is_none());
    }
}

/// `<offset> <record> <joining addresses, or ->`
impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joining: Vec<String> = self.joining.iter().map(Address::to_string).collect();
        let joining = if joining.is_empty() { "-".to_owned() } else { joining.join(",") };
        write!(f, "{} {} {joining}", self.begin, self.record)
    }
}

impl FromStr for Membership {
    type Err = ();

    fn from_str(text: &str) -> Result<Membership, ()> {
        let mut words = text.split(' ');
        let begin = words.next().and_then(|begin| begin.parse().ok()).ok_or(())?;
        let record = words.next().ok_or(())?.parse()?;
        let joining = match words.next().ok_or(())? {
            "-" => Vec::new(),
            addresses => addresses.split(',').map(str::parse).collect::<Result<_, ()>>()?,
        };
        Ok(Membership { record, begin, joining })
    }
}
