//! Keys that arrive or leave with their slot raise no keyspace events: for clients, they have not changed.

use std::collections::BTreeSet;

use squall_clock::UnixMs;
use squall_store::Slot;

use crate::state::routing::{Routing, SlotOwner};
use crate::{Engine, Role};

impl Engine {
    /// Whether an event is about the move of a key, or repeats one that the key's owner raises.
    pub(crate) fn comes_of_slot_move(&self, event: &str, db: usize, key: &[u8]) -> bool {
        let Some(routing) = self.routing.as_deref() else { return false };
        let (slot, is_primary) = (self.data.slot_of_key(db, key), self.data.role == Role::Primary);
        // The target's copy of a paused slot is complete. If the source evicts a key now, the target still has it, and
        // reports its end later.
        if self.data.hidden_slots.contains(&slot)
            || event == "evicted" && routing.paused_slots.contains(&slot)
        {
            return true;
        }
        if routing.importing.contains(&slot) {
            // Clients send ASKING, and MIGRATE does not. A replica sees no difference.
            let is_stored = matches!(event, "new" | "overwritten" | "type_changed");
            return !self.data.caller.asking && (event == "restore" || is_stored && is_primary);
        }
        match routing.owner(slot) {
            // The slot is lost, and its keys are being deleted. A replica may not know yet of a slot that its shard has won.
            SlotOwner::OtherNode(owner) if routing.my_primary != Some(owner) => is_primary || event == "del",
            _ => {
                matches!(event, "expired" | "evicted")
                    && routing.migrating_to(slot).is_some()
                    && self.may_expire_at_target(db, key)
            }
        }
    }

    /// Whether the target of a MIGRATE may have a copy of the key, and so report its expiry. The source cannot find
    /// that out, and stays silent, because a message may be lost in a failure but must not be repeated.
    fn may_expire_at_target(&self, db: usize, key: &[u8]) -> bool {
        let name = (db, key.to_vec());
        !self.slots_opened_here.contains(&self.data.slot_of_key(db, key))
            || self.migrating_keys.contains(&name)
            || self.unconfirmed_copies.contains_key(&name)
    }

    /// Notes which migrating slots this process has owned ever since they were opened. Of any other, a former primary
    /// or process may have sent keys, and failed before it deleted them.
    pub(crate) fn note_opened_slots(&mut self, before: Option<&Routing>) {
        let (Some(before), Some(routing)) = (before, self.routing.as_deref()) else { return };
        let were_open = BTreeSet::from_iter(before.migrating.iter().map(|(slot, _)| *slot));
        let is_opened_here = |slot: &Slot| {
            [before, routing].iter().all(|table| table.owner(*slot) == SlotOwner::ThisNode)
                && (!were_open.contains(slot) || self.slots_opened_here.contains(slot))
        };
        self.slots_opened_here =
            routing.migrating.iter().map(|(slot, _)| *slot).filter(is_opened_here).collect();
    }

    /// Notes keys that a MIGRATE has sent, and to which the target has not replied.
    pub fn note_unconfirmed_copies(&mut self, db: usize, keys: &[Vec<u8>]) {
        for key in keys {
            if let Some(at) = self.expiry_in_migrating_slot(db, key) {
                self.unconfirmed_copies.insert((db, key.clone()), at);
            }
        }
    }

    /// Forgets the copies whose key is gone or has another expiry time, or whose slot no longer moves. The target's
    /// event does not stand for the expiry of such a key.
    ///
    /// One MIGRATE can leave any number of copies, so a call examines at most `count_max`, and the next goes on there.
    pub fn forget_outdated_copies(&mut self, count_max: usize) {
        let first = self.next_unconfirmed_copy.take().unwrap_or_default();
        let mut copies = self.unconfirmed_copies.range(first..);
        let mut outdated = Vec::new();
        for ((db, key), at) in copies.by_ref().take(count_max) {
            if self.expiry_in_migrating_slot(*db, key) != Some(*at) {
                outdated.push((*db, key.clone()));
            }
        }
        self.next_unconfirmed_copy = copies.next().map(|(name, _)| name.clone());
        for name in &outdated {
            self.unconfirmed_copies.remove(name);
        }
    }

    fn expiry_in_migrating_slot(&self, db: usize, key: &[u8]) -> Option<UnixMs> {
        self.routing.as_deref()?.migrating_to(self.data.slot_of_key(db, key))?;
        self.data.keyspace.db(db).lookup(key)?.expire_at()
    }
}
