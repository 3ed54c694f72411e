//! How a short member becomes whole again, and how a new server gets its number.
//!
//! The primary brings the member in sync, and then writes a list in which it has a new number. When that
//! record is committed without the member's help, and the member has stored it, the member counts again.
//! Being in sync is not enough, because the member has also forgotten its votes:
//!
//! 1. C elects B in term 2, while A, the primary of term 1, is cut off. B and C commit writes.
//! 2. C loses its disk, and synchronises with A, which knows nothing of term 2.
//! 3. C counts again. A and C are a majority that lacks the writes of term 2.
//!
//! With the rule, A needs B to commit the new number, and B refuses because it is in a later term.

use crate::group::{Group, Role};
use crate::{Address, MemberId};

impl Group {
    /// Makes this primary give a new number to a short member, or an awaited server, that has the stream up
    /// to `offset`.
    pub(crate) fn readmit(&mut self, from: MemberId, offset: u64) {
        // The server has to catch up first. A new member may enlarge the majority, and writes that needed its
        // acknowledgement would wait until it had loaded everything. A member repeats its acknowledgement, so
        // a change that is not allowed now is made later.
        //
        // The committed offset itself would be too much to ask. A primary that is the only member commits each write before
        // a replica can acknowledge it.
        let Role::Primary(primary) = &self.role else { return };
        let lately_committed = primary.recent_commits.front().copied().max(primary.opening_end);
        if Some(offset) < lately_committed || self.is_ending() {
            return;
        }
        let (Some(list), Some(address)) = (self.list(), self.address_of(from)) else { return };
        // A short member goes on acknowledging under its old number. Once the list lacks that number, nothing
        // is found here, so the member is renumbered only once.
        let is_listed = list.get(from).is_some_and(|member| member.address == address);
        if !is_listed && !self.joining.contains(&address) {
            return;
        }
        // A seat that answers is never replaced, because the claim then comes from a clone. A member that has really moved
        // has been silent for `group-timeout` while it searched for its address.
        let is_vacant = |seat: &&Address| {
            Some(*seat) != self.own_address() && self.now.since(self.spoke_at(seat)) >= self.options.timeout
        };
        let list = match self.claims.get(&address).filter(|_| !is_listed).filter(is_vacant) {
            Some(seat) => list.without(seat).with(address),
            None => list.with(address),
        };
        _ = self.write_list(list);
    }

    /// Makes this replica take its new number, and become whole, once the record with that number is
    /// committed and stored here.
    pub(crate) fn check_readmission(&mut self) {
        let Some(stored) = &self.stored else { return };
        // A whole member needs a new number only if it was removed and added again.
        if !stored.is_short && self.list().is_none_or(|list| list.get(stored.id).is_some()) {
            return;
        }
        let Role::Replica(_) = &self.role else { return };
        let own = &stored.address;
        let committed = self.committed;
        let durable_offset = self.durable_offset;
        // Numbers only grow, so a higher one at this address is the new one. The record must be stored here
        // too: with it, this member has every write that its lost copy can have helped to commit.
        let given = stored.records.iter().find_map(|(record, _, end)| {
            let member = record.list.at(own).filter(|member| member.id > stored.id)?;
            (*end <= committed && *end <= durable_offset).then_some(member.id)
        });
        // After a recovery the members keep their numbers. They are whole once its opening is committed.
        let opening = stored.records.iter().find(|(record, ..)| Some(record.term) == stored.recovers_in);
        let recovered =
            opening.filter(|(_, _, end)| *end <= committed && *end <= durable_offset).map(|_| stored.id);
        if let Some(id) = given.or(recovered) {
            self.notice(format!("This member has all data again, and votes as number {}", id.0));
            self.update_stored(|stored| {
                stored.id = id;
                stored.become_whole();
            });
            self.start_store();
            // The primary has no acknowledgement under the new number yet.
            if let Role::Replica(replica) = &mut self.role {
                replica.acked_offset = 0;
            }
            self.send_ack();
        }
    }
}
