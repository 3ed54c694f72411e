//! Which servers a member talks to.
//!
//! A member knows servers from its configuration, from the records of the stream, and from `GROUP ADD` at the
//! primary. An address in a message is never enough: the sender can name any address, and the member would
//! connect to it with its password.

use std::fmt;
use std::str::FromStr;

use crate::group::{Group, Role};
use crate::{Address, MemberId, MemberList, Record, Term};

/// How many servers may be awaited at the same time.
pub const JOINING_MAX: usize = 8;

/// The newest list that a member knows. It is part of the reply to each message of another member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Membership {
    pub record: Record,
    /// The offset at which the record begins.
    pub begin: u64,
    /// Servers that `GROUP ADD` has named, and that are not in the list yet.
    pub joining: Vec<Address>,
}

impl Membership {
    /// Whether the group lists or awaits the server at this address.
    pub(crate) fn expects(&self, address: &Address) -> bool {
        self.record.list.at(address).is_some() || self.joining.contains(address)
    }

    /// The key by which the newer of two lists is found. As in [`crate::LogEnd`], the term counts first.
    fn stream_order(&self) -> (Term, u64) {
        (self.record.term, self.begin)
    }
}

impl Group {
    /// The newest list that this member knows. `None` before this server belongs to a group.
    pub fn membership(&self) -> Option<Membership> {
        let own = self.stored.as_ref()?.records.last();
        let own = own.map(|(record, begin, _)| Membership {
            record: record.clone(),
            begin: *begin,
            joining: vec![],
        });
        let newest =
            own.into_iter().chain(self.reported_membership.clone()).max_by_key(Membership::stream_order)?;
        Some(Membership { joining: self.joining.clone(), ..newest })
    }

    /// Handles the list in a reply of the member at `by`.
    pub(crate) fn learn_membership(&mut self, by: &Address, told: Membership) {
        // Members that have forgotten a removed server send it no messages, but their replies show that they run.
        if self.is_removed && self.is_silent(by) {
            self.record_contact(by.clone(), false);
        }
        match &self.role {
            // `GROUP ADD` is not in the stream, so a replica copies the awaited servers from its primary. It
            // can then go on waiting for them if it is elected.
            Role::Replica(replica)
                if replica.primary.and_then(|id| self.address_of(id)).as_ref() == Some(by) =>
            {
                self.joining.clone_from(&told.joining);
            }
            // The former primary may have got a `GROUP ADD` just before its handover. Its list is read only
            // once, so that it cannot undo a later `GROUP REMOVE`.
            Role::Candidate(_) | Role::Primary(_) if self.former_primary.as_ref() == Some(by) => {
                self.former_primary = None;
                for address in &told.joining {
                    self.await_server(address.clone());
                }
            }
            _ => {}
        }
        self.joining.truncate(JOINING_MAX);
        // Replies come from members of any age. An older list must not replace a newer one, or a removed
        // member would count in a recovery again.
        if self.membership().is_some_and(|known| known.stream_order() < told.stream_order()) {
            self.reported_membership = Some(told);
        }
        self.forget_joined();
        self.notice_removal();
    }

    /// The newest list of members in `group.conf` or in a reply. Unlike the list in force ([`Group::list`]),
    /// its record may lie beyond the end of this member's data.
    pub(crate) fn newest_list(&self) -> Option<&MemberList> {
        let own = self
            .stored
            .as_ref()?
            .records
            .last()
            .map(|(record, begin, _)| (record.term, *begin, &record.list));
        let heard = self
            .reported_membership
            .as_ref()
            .map(|heard| (heard.record.term, heard.begin, &heard.record.list));
        own.into_iter().chain(heard).max_by_key(|(term, begin, _)| (*term, *begin)).map(|(.., list)| list)
    }

    /// The address of a member: from the list in force, or else from the message that is being handled. The
    /// list alone is not enough:
    ///
    /// 1. The primary A is cut off, and removes B. The record reaches nobody.
    /// 2. B and C elect B.
    /// 3. A returns. Its list lacks B, so it would ignore B's heartbeats and never follow it.
    ///
    /// A member that has moved is no longer at its listed address, where its original may be running.
    pub(crate) fn address_of(&self, id: MemberId) -> Option<Address> {
        let listed = self.list().and_then(|list| list.get(id)).map(|member| &member.address);
        let sender = self.sender.as_ref().filter(|(sender, _)| *sender == id).map(|(_, address)| address);
        let has_moved = sender.is_some_and(|sender| self.claims.contains_key(sender));
        listed.filter(|_| !has_moved).or(sender).cloned()
    }

    /// Whether the configuration or the group has named this address, so that this member may connect to it.
    pub(crate) fn knows(&self, address: &Address) -> bool {
        let records = self.stored.iter().flat_map(|stored| &stored.records).map(|(record, ..)| record);
        let heard = self.reported_membership.as_ref().map(|heard| &heard.record);
        self.options.configured.contains(address)
            || self.joining.contains(address)
            || records.chain(heard).any(|record| record.list.at(address).is_some())
    }

    /// This member's own address in the list.
    pub fn own_address(&self) -> Option<&Address> {
        self.stored.as_ref().map(|stored| &stored.address)
    }

    /// The addresses of the other members, both in the list in force and among the seats of the newest one. An
    /// ordinary election counts by the first, and a recovery by the second.
    pub fn peers(&self) -> Vec<Address> {
        let seats = self.seats();
        let lists = self.list().into_iter().chain(&seats);
        let addresses = lists.flat_map(|list| &list.members).map(|member| &member.address);
        let is_other =
            |address: &&Address| ![self.own_address(), self.moved_from()].contains(&Some(*address));
        let mut peers: Vec<Address> = addresses.filter(is_other).cloned().collect();
        peers.sort();
        peers.dedup();
        peers
    }

    /// Servers that `GROUP ADD` has named and that have not joined yet.
    pub fn joining(&self) -> &[Address] {
        &self.joining
    }

    pub(crate) fn await_server(&mut self, address: Address) {
        if !self.joining.contains(&address) {
            self.joining.push(address);
        }
        self.forget_joined();
    }

    /// Stops awaiting the servers that are in the list now.
    pub(crate) fn forget_joined(&mut self) {
        // The primary of a group that ends awaits each member before it removes it.
        let Some(list) = self.newest_list().filter(|_| !self.is_ending()).cloned() else { return };
        self.joining.retain(|address| list.at(address).is_none());
        self.store_joining();
    }

    /// Writes a change of the awaited servers to `group.conf`. Otherwise a restart of all members would undo `GROUP ADD`.
    pub(crate) fn store_joining(&mut self) {
        let Some(stored) = self.stored.as_mut().filter(|stored| stored.joining != self.joining) else {
            return;
        };
        stored.joining.clone_from(&self.joining);
        self.storage.mark_dirty();
        self.start_store();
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
