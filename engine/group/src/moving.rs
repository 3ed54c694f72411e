//! Members that start at another address.
//!
//! After each start, a member sends hellos to its stored address and to those of `group-members`, its **line**. If only
//! another address leads back to it, it has **moved**. It then becomes short, and **claims** its former seat in each message.
//!
//! - If the group has a primary, `GROUP ADD` names the new address, and one record replaces the seat (`readmission`).
//! - If most members have moved, a recovery decides, in which each accepted claim stands for its seat.
//!
//! In a cluster that runs itself, no operator writes a line. The cluster **supplies** it: the addresses at which its bus
//! finds the nodes of this shard. The primary then takes a moved member back without `GROUP ADD`.
//!
//! A moved member cannot stay whole, because nothing tells it from a clone:
//!
//! 1. B's volume is copied by a snapshot. Later A and B commit a write that C lacks.
//! 2. The copy starts at another address, and elects C. The write is lost.

use std::collections::BTreeSet;

use squall_clock::{Mono, Nanos};

use crate::group::Group;
use crate::{Address, Hello, JOINING_MAX, MemberList, Message};

/// The claim of the member at `to` to the seat at `from`.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Move {
    pub from: Address,
    pub to: Address,
}

/// A member's search for its own address.
#[derive(Clone, Debug, Default)]
pub(crate) struct Search {
    /// Whether an address is known to lead to this process.
    pub is_done: bool,
    /// An address other than the stored one at which a hello has come back, and when that first happened.
    found: Option<(Address, Mono)>,
    /// Whether another process of the group has answered at the stored address.
    is_displaced: bool,
    next_hello: Mono,
}

impl Group {
    /// The seat that this member claims, if it has moved and has no vote yet.
    pub fn moved_from(&self) -> Option<&Address> {
        self.stored.as_ref()?.moved_from.as_ref()
    }

    /// Whether this member keeps out of the protocol, because it may be a clone that would vote and acknowledge under the
    /// number of its original. If no hello comes back at all, as behind some NATs, it relies on the stored address.
    pub(crate) fn is_searching(&self) -> bool {
        !self.search.is_done
            && (self.search.found.is_some()
                || self.search.is_displaced
                || self.now < self.started + self.options.timeout)
    }

    /// Makes a member that has just started wait for its own hello, although its line has no other address. Its cluster has
    /// yet to supply the line, and another member may have got the stored address.
    pub fn doubt_own_address(&mut self) {
        if self.stored.is_some() {
            self.search = Search::default();
        }
    }

    /// Replaces the line by the one that this member's cluster supplies. `own` is the address in it that the cluster has for
    /// this member.
    pub fn supply_line(&mut self, line: Vec<Address>, own: &Address, now: Mono) {
        // A server that looks for its group keeps the line with which the manager has sent it there.
        let Some(stored) = self.own_address() else { return };
        let has_other_address =
            stored != own && (!self.options.configured.contains(own) || self.moved_from().is_some());
        // An address that has left the line may still lead here, but nobody would accept a claim for it.
        self.search.found.take_if(|(address, _)| !line.contains(address));
        self.now = now;
        self.is_line_supplied = true;
        self.options.configured = line;
        if has_other_address {
            self.search.is_done = false;
            self.search.next_hello = now;
        }
    }

    /// When [`Self::search_own_address`] has work. A moved member goes on with its hellos, which bring the others its claim.
    pub(crate) fn next_search(&self) -> Option<Mono> {
        let is_wanted = self.stored.is_some() && (!self.search.is_done || self.moved_from().is_some());
        is_wanted.then_some(self.search.next_hello)
    }

    /// Sends the next hellos when they are due, and moves if the stored address has had its time.
    pub(crate) fn search_own_address(&mut self) {
        if self.next_search().is_none_or(|due| self.now < due) {
            return;
        }
        let (now, timeout) = (self.now, self.options.timeout);
        if let Some((address, _)) = self.search.found.take_if(|(_, since)| now.since(*since) >= timeout) {
            self.move_to(address);
        }
        self.claim_vacant_seat();
        let is_urgent = self.is_searching() || self.moved_from().is_some();
        self.search.next_hello = now + if is_urgent { Nanos(timeout.0 / 4) } else { self.listening_time() };
        for to in self.possible_addresses() {
            let hello = self.hello_to(to.clone());
            self.send_to(to, Message::Hello(hello));
        }
    }

    /// The addresses at which this member may be.
    fn possible_addresses(&self) -> BTreeSet<Address> {
        self.options.configured.iter().chain(self.own_address()).chain(self.moved_from()).cloned().collect()
    }

    /// A hello of a member. It does nothing at any other process, so it also serves to try a login.
    pub fn hello_to(&self, to: Address) -> Hello {
        let configured = vec![to.clone()];
        Hello { process: self.process, to, from: None, configured, has_data: true, has_listened: false }
    }

    /// Handles this member's own hello, which has come back at `address`.
    pub(crate) fn handle_own_hello(&mut self, address: Address) {
        let is_listed = self.newest_list().is_some_and(|list| list.at(&address).is_some());
        if self.own_address() == Some(&address) {
            // Several addresses may lead to a moved member, and the others accept its claim only for the one that their
            // cluster supplies. So it goes on to that one.
            let is_unusable = self.is_line_supplied
                && self.moved_from().is_some()
                && !self.options.configured.contains(&address);
            if !is_unusable {
                self.search = Search { is_done: true, found: None, ..self.search };
            }
        } else if self.moved_from() == Some(&address) && is_listed {
            // The former address was only out of reach for a while.
            self.move_to(address);
        } else if !self.search.is_done && self.possible_addresses().contains(&address) {
            self.search.found.get_or_insert((address, self.now));
            self.search.next_hello = self.search.next_hello.min(self.now + self.options.timeout);
        }
    }

    /// Handles the reply of a member at `by`. This member's own hello would have come back before that reply.
    pub(crate) fn notice_displacement(&mut self, by: &Address) {
        if !self.search.is_done
            && self.own_address() == Some(by)
            && !std::mem::replace(&mut self.search.is_displaced, true)
        {
            self.warning(format!(
                "Another process answers at this member's address {by}. This one takes no part in the group unless \
                 group-members has an address that leads to it"
            ));
        }
    }

    fn move_to(&mut self, address: Address) {
        let (Some(stored), Some(list)) = (&self.stored, self.newest_list()) else { return };
        // At the address of a member, this one takes that seat, as an empty server would.
        let taken = list.at(&address).map(|member| member.id);
        let former = stored.moved_from.as_ref().filter(|_| list.at(&stored.address).is_none());
        let claimed = taken.is_none().then(|| former.unwrap_or(&stored.address).clone());
        // Only a number that is given from now on may make this member whole, and none that the address had before.
        let earlier = stored.records.iter().filter_map(|(record, ..)| Some(record.list.at(&address)?.id));
        let id = taken.unwrap_or(earlier.fold(stored.id, Ord::max));
        let message =
            format!("This member has moved from {} to {address}, and has no vote yet", stored.address);
        self.warning(message);
        self.search = Search { is_done: true, found: None, ..self.search };
        self.step_down();
        self.update_stored(|stored| {
            stored.id = id;
            stored.address = address;
            stored.moved_from = claimed;
            stored.is_short = true;
            stored.recovers_in = None;
        });
        self.start_store();
    }

    /// Makes a moved member claim another seat if its former one is taken. Machines that get their addresses anew often get
    /// each other's, and a supplied line has one address for each node of the shard. Otherwise:
    ///
    /// 1. A starts at the address of B, and takes that seat. B starts at a new address.
    /// 2. Nobody accepts B's claim, and nobody claims A's seat. All members are running, but no recovery is complete.
    fn claim_vacant_seat(&mut self) {
        let (Some(own), Some(seat), Some(list)) = (self.own_address(), self.moved_from(), self.newest_list())
        else {
            return;
        };
        // Of two members that claim one seat, the one with the smaller address keeps it.
        let is_vacant = |seat: &Address| {
            !self.options.configured.contains(seat)
                && self.claims.iter().all(|(other, claimed)| claimed != seat || other > own)
        };
        // A server whose seat has left the list is no member, and must not stand in for one.
        if !self.is_line_supplied || list.at(seat).is_none() || list.at(own).is_some() || is_vacant(seat) {
            return;
        }
        let vacant = list.members.iter().map(|member| &member.address).find(|seat| is_vacant(seat)).cloned();
        if vacant.is_some() {
            self.update_stored(|stored| stored.moved_from = vacant);
            self.start_store();
        }
    }

    /// Notes which seat the member at `address` claims in its latest message.
    pub(crate) fn note_claim(&mut self, address: &Address, seat: Option<Address>) {
        match seat {
            Some(seat) => self.claims.insert(address.clone(), seat),
            None => self.claims.remove(address),
        };
        if self.is_line_supplied
            && self.claims.contains_key(address)
            && self.is_primary()
            && !self.joining.contains(address)
            && self.joining.len() < JOINING_MAX
            && self.moves().iter().any(|claim| claim.to == *address)
        {
            self.notice(format!("The group waits for {address}, to which a member has moved"));
            self.await_server(address.clone());
        }
    }

    /// Whether this member lets `to` stand for the seat at `from` in a recovery. Only an operator knows that the original is
    /// gone, and says so by taking it out of the line. Otherwise:
    ///
    /// 1. A and B commit a write. Then A loses its disk.
    /// 2. An old clone of B stands in for B in the recovery, and the write is lost although B has it.
    pub(crate) fn accepts(&self, Move { from, to }: &Move) -> bool {
        self.options.configured.contains(to) && !self.options.configured.contains(from)
    }

    /// The accepted claims to seats of the newest list, including this member's own. Each seat has at most one.
    pub(crate) fn moves(&self) -> Vec<Move> {
        let Some(list) = self.newest_list() else { return Vec::new() };
        let mut moves: Vec<Move> = Vec::new();
        for (to, from) in self.own_address().zip(self.moved_from()).into_iter().chain(&self.claims) {
            let is_open = list.at(from).is_some() && moves.iter().all(|other| other.from != *from);
            let claim = Move { from: from.clone(), to: to.clone() };
            // A claim also beats a server that answers at the former address. That one is empty, and would hide the
            // writes of the moved member from the recovery.
            if is_open && list.at(to).is_none() && self.accepts(&claim) {
                moves.push(claim);
            }
        }
        moves
    }

    /// The newest list with each accepted claim in place of its seat. All of its members take part in a recovery.
    pub(crate) fn seats(&self) -> Option<MemberList> {
        let list = self.newest_list()?.clone();
        Some(self.moves().into_iter().fold(list, |list, Move { from, to }| list.without(&from).with(to)))
    }
}
