//! Handles clients that use a slot which another node has taken over: subscribers of its shard channels are
//! unsubscribed, and clients blocked on its keys are redirected.

use crate::Engine;
use crate::state::routing::{EndpointKind, Routing};

impl Engine {
    /// Called after the slot table changed. `before` is the previous table.
    pub fn handle_slot_changes(&mut self, before: Option<&Routing>) {
        self.routing_version += 1;
        self.note_opened_slots(before);
        let (Some(before), Some(routing)) = (before, self.routing.as_deref()) else { return };
        let (lost, lost_by_shard) =
            (routing.slots_lost_since(before), routing.shard_slots_lost_since(before));
        if !self.subscriptions.proxied.is_empty() {
            let gained = before.slots_lost_since(routing);
            gained.into_iter().for_each(|slot| self.subscriptions.announce_import(&mut self.clients, slot));
        }
        self.offer_indexes(before);
        if !self.config.cluster_whole_databases.is_empty()
            && !std::mem::replace(&mut self.whole_databases.is_compared, true)
        {
            self.tasks.spawn(super::whole_databases::compare);
        }
        lost.iter().for_each(|slot| self.slot_stats.forget(*slot));
        for slot in lost.into_iter().chain(lost_by_shard) {
            self.subscriptions.unsubscribe_slot(&mut self.clients, slot);
        }
        self.redirect_blocked_clients();
    }

    /// Redirects clients blocked on keys that this node does not serve any more. If the cluster is down, they
    /// get that error.
    fn redirect_blocked_clients(&mut self) {
        let Some(routing) = self.routing.as_deref() else { return };
        let mut errors = Vec::new();
        for client in self.data.blocked_clients.clients() {
            let Some((db, key)) = self.data.blocked_clients.first_key_of(client) else { continue };
            let slot = self.data.slot_of_key(db, key);
            let Some(blocked) = self.clients.get(client) else { continue };
            let endpoint_kind = EndpointKind::of(&blocked.session, &self.config);
            match routing.redirect_error(slot, blocked.session.read_only, endpoint_kind) {
                Some(error) => errors.push((client, error)),
                None if !routing.cluster_is_up => {
                    errors.push((client, "CLUSTERDOWN The cluster is down".to_owned()));
                }
                None => {}
            }
        }
        for (client, error) in errors {
            self.unblock_with(client, Some(&error));
        }
    }
}
