//! The end of a group, before its data is handed to a server outside it.
//!
//! The primary stops serving, and removes the other members one at a time. When it is the only one, nobody else can be
//! elected, so the server may leave the group by its own decision. The former members ask for their primary, learn that
//! it has left, and follow it as plain replicas.
//!
//! Every step leaves a valid group. The removed members are also awaited, as after `GROUP ADD`, so a group whose end is
//! interrupted takes them in again. It would otherwise go on with a single copy, and nobody would notice.

use squall_clock::Mono;

use crate::group::{Group, Role};
use crate::{Address, Membership};

impl Group {
    /// Makes this primary hold requests back, so that the group can end. It serves again at the deadline.
    pub fn begin_ending(&mut self, deadline: Mono, now: Mono) -> Result<(), &'static str> {
        self.now = now;
        match &mut self.role {
            Role::Primary(primary) if primary.successor.is_some() => Err("another failover is in progress"),
            Role::Primary(primary) => {
                primary.ends_by = Some(deadline);
                self.call_roll(now);
                Ok(())
            }
            _ => Err("this member is not the primary"),
        }
    }

    pub fn is_ending(&self) -> bool {
        matches!(&self.role, Role::Primary(primary) if primary.ends_by.is_some())
    }

    /// Lets the group go on.
    pub fn abandon_ending(&mut self) {
        if let Role::Primary(primary) = &mut self.role
            && primary.ends_by.take().is_some()
        {
            self.warning("The handover to a server outside the group is given up, and the group goes on");
            self.forget_joined();
        }
    }

    /// Takes the next step towards a group of one. Returns true when that is committed.
    pub fn shrink(&mut self, now: Mono) -> bool {
        self.now = now;
        if !self.is_ending() || !self.may_change_members() || !self.is_settled() {
            return false;
        }
        let me = self.me();
        let others = Vec::from_iter(self.members().into_iter().filter(|status| status.member.id != me));
        let addresses = others.iter().map(|status| &status.member.address);
        let unawaited = Vec::from_iter(addresses.filter(|address| !self.joining.contains(address)).cloned());
        // Each removal is committed by the members that remain, so those that cannot help go first.
        let next =
            others.iter().min_by_key(|status| (self.has_answered_roll_call(&status.member), status.offset));
        match next.zip(self.list()) {
            None => return true,
            Some(_) if !unawaited.is_empty() => {
                self.joining.extend(unawaited);
                self.store_joining();
            }
            Some((next, list)) => _ = self.write_list(list.without(&next.member.address)),
        }
        false
    }

    /// Judges the last list of a group that has ended, as a former member reports it. Returns the last primary, if this
    /// server has to leave the group and follow it.
    pub fn heir_in<'a>(&self, last: &'a Membership) -> Option<&'a Address> {
        let [heir] = &last.record.list.members[..] else { return None };
        // A group that an operator has recovered goes on, whatever became of the members that were given up.
        let is_of_this_group =
            self.group() == Some(last.record.group) && self.term().era() <= last.record.term.era();
        Some(&heir.address).filter(|heir| is_of_this_group && self.own_address() != Some(heir))
    }
}
