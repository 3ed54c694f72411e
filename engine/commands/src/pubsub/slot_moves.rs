//! Keys that arrive or leave with their slot raise no keyspace events: for clients, they have not changed.

use crate::state::routing::SlotOwner;
use crate::{Engine, Role};

impl Engine {
    /// Whether an event is about the move of a key, or repeats one that the key's owner raises.
    pub(crate) fn comes_of_slot_move(&self, event: &str, db: usize, key: &[u8]) -> bool {
        let Some(routing) = self.routing.as_deref() else { return false };
        let (slot, is_primary) = (self.data.slot_of_key(db, key), self.data.role == Role::Primary);
        if self.data.hidden_slots.contains(&slot) {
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
                event == "expired"
                    && routing.is_open(slot)
                    && self.migrating_keys.contains(&(db, key.to_vec()))
            }
        }
    }
}
