//! CLUSTER subcommands that change something. An error is the reply that the client gets.

use std::borrow::Cow;

use squall_clock::Now;

use crate::cluster::Cluster;
use crate::durability::SavedState;
use crate::event::Event;
use crate::management::{Management, add_tombstone};
use crate::member::{JoinState, Member};
use crate::members::Members;
use crate::slots::SlotSet;
use crate::wire::Ports;
use crate::{Epoch, NodeId, ShardId};

/// The outcome of a command. The error is the reply to the client, with its code.
pub type OrderResult = Result<(), Cow<'static, str>>;

impl Cluster {
    /// CLUSTER MEET. Repeating it during the handshake is no error.
    pub fn meet(&mut self, host: &str, port: u16, bus_port: u16, now: Now) -> OrderResult {
        self.now = now;
        let text = format!("ERR Invalid node address specified: {host}:{port}");
        if host.parse::<std::net::IpAddr>().is_err() || port == 0 || bus_port == 0 {
            return Err(text.into());
        }
        self.start_handshake(host.to_owned(), Ports { client: port, bus: bus_port, other_client: 0 }, true);
        self.save_if_due(false);
        Ok(())
    }

    /// CLUSTER FORGET.
    pub fn forget(&mut self, id: NodeId, now: Now) -> OrderResult {
        self.now = now;
        if id == self.my_id() {
            return Err("ERR I tried hard but I can't forget myself...".into());
        }
        let Some(node) = self.members.get(id) else {
            return if self.forgotten.contains_key(&id) {
                Ok(())
            } else {
                Err(format!("ERR Unknown node {id}").into())
            };
        };
        if self.members.me().primary == Some(id) {
            return Err("ERR Can't forget my master!".into());
        }
        // An owner of slots cannot be forgotten while a replica could replace it:
        // 1. A fails, and an operator tidies up with FORGET before A1 is elected.
        // 2. The voters no longer know A1's primary, and refuse their votes for good.
        let has_successor = self.members.replicas_of(id).any(|replica| !replica.is_failed());
        if !node.slots.is_empty() && has_successor {
            return Err("ERR Can't forget a master with slots before its replica has taken them".into());
        }
        self.forget_member(id, now.mono + self.options.blacklist_ttl);
        add_tombstone(self, id);
        self.save_if_due(false);
        Ok(())
    }

    /// CLUSTER REPLICATE. `is_empty`: this node has no keys.
    pub fn replicate(&mut self, id: NodeId, is_empty: bool, now: Now) -> OrderResult {
        self.now = now;
        let Some(node) = self.members.get(id) else { return Err(format!("ERR Unknown node {id}").into()) };
        if id == self.my_id() {
            return Err("ERR Can't replicate myself".into());
        }
        if !node.is_primary() {
            return Err("ERR I can only replicate a master, not a replica.".into());
        }
        let me = self.members.me();
        // The synchronisation would delete this primary's keys, and its slots would lose their owner.
        if me.is_primary() && (!me.slots.is_empty() || !is_empty) {
            return Err("ERR To set a master the node must be empty and without assigned slots.".into());
        }
        if me.primary != Some(id) {
            self.follow(id);
            self.durability.save_and_announce();
        }
        self.save_if_due(false);
        Ok(())
    }

    /// CLUSTER REPLICATE NO ONE (Valkey): a replica drops its dataset and becomes a primary without slots, in
    /// a new shard.
    pub fn replicate_no_one(&mut self, now: Now) -> OrderResult {
        self.now = now;
        if !self.members.me().is_primary() {
            self.become_empty_primary();
            self.push(Event::StartEmpty);
            self.notice("I replicate nobody, and am an empty primary".to_owned());
        }
        self.finish_command()
    }

    /// Makes this node a primary without slots. It gets a new shard id, or the others would take it for a
    /// primary of its former shard.
    pub(crate) fn become_empty_primary(&mut self) {
        self.manual_failover = None;
        self.election = None;
        let shard = ShardId::random(&mut self.rng);
        let me = self.members.me_mut();
        me.primary = None;
        me.migrate_to = false;
        me.shard = Some(shard);
        // The open slots were those of its primary.
        self.migrating.clear();
        self.importing.clear();
        self.unconfirmed_owners.clear();
    }

    /// CLUSTER ADDSLOTS and ADDSLOTSRANGE: all slots or none.
    pub fn add_slots(&mut self, slots: &SlotSet, now: Now) -> OrderResult {
        self.now = now;
        if let Some(busy) = slots.iter().find(|slot| self.members.owner(*slot).is_some()) {
            return Err(format!("ERR Slot {busy} is already busy").into());
        }
        let myself = self.my_id();
        self.importing.retain(|slot, _| !slots.contains(*slot));
        self.members.assign(slots, Some(myself));
        self.finish_command()
    }

    /// CLUSTER DELSLOTS and DELSLOTSRANGE: all slots or none.
    pub fn delete_slots(&mut self, slots: &SlotSet, now: Now) -> OrderResult {
        self.now = now;
        if let Some(free) = slots.iter().find(|slot| self.members.owner(*slot).is_none()) {
            return Err(format!("ERR Slot {free} is already unassigned").into());
        }
        self.migrating.retain(|slot, _| !slots.contains(*slot));
        self.members.assign(slots, None);
        self.finish_command()
    }

    /// CLUSTER FLUSHSLOTS. `is_empty`: this node has no keys.
    pub fn flush_slots(&mut self, is_empty: bool, now: Now) -> OrderResult {
        self.now = now;
        if !is_empty {
            return Err("ERR DB must be empty to perform CLUSTER FLUSHSLOTS.".into());
        }
        self.drop_own_slots();
        self.finish_command()
    }

    /// CLUSTER BUMPEPOCH: takes a new epoch without a vote, unless this node has the highest one already.
    /// Returns whether it did, and the epoch.
    pub fn bump_epoch(&mut self, now: Now) -> (bool, Epoch) {
        self.now = now;
        let mine = self.members.me().config_epoch;
        let highest = self.members.iter().map(|node| node.config_epoch).max().unwrap_or_default();
        let is_raised = mine == Epoch::ZERO || mine != highest.max(self.current_epoch);
        if is_raised {
            self.take_next_epoch();
        }
        self.save_if_due(false);
        (is_raised, self.members.me().config_epoch)
    }

    /// CLUSTER SET-CONFIG-EPOCH, allowed only while the node knows no other node and has no epoch.
    pub fn set_config_epoch(&mut self, epoch: Epoch, now: Now) -> OrderResult {
        self.now = now;
        if self.members.len() > 1 {
            return Err("ERR The user can assign a config epoch only when the node does not know any other \
                        node."
                .into());
        }
        if self.members.me().config_epoch != Epoch::ZERO {
            return Err("ERR Node config epoch is already non-zero".into());
        }
        self.members.me_mut().config_epoch = epoch;
        self.current_epoch = self.current_epoch.max(epoch);
        self.finish_command()
    }

    /// CLUSTER RESET. `is_empty`: this node has no keys, which a primary requires.
    pub fn reset(&mut self, hard: bool, is_empty: bool, now: Now) -> OrderResult {
        self.now = now;
        // A managed node joins or founds a cluster again by itself. Under its old id it could be a member of
        // two.
        let hard = hard || self.is_managed();
        let was_replica = !self.members.me().is_primary();
        if !was_replica && !is_empty {
            return Err("ERR CLUSTER RESET can't be called with master nodes containing keys".into());
        }
        let peers: Vec<NodeId> = self.members.peers().map(|node| node.id).collect();
        for id in peers {
            self.close_links_of(id);
        }
        self.manual_failover = None;
        self.end_failover_pause();
        self.abandon_slot_migrations();
        let mut me = self.members.me().clone();
        me.slots = SlotSet::default();
        me.primary = None;
        me.migrate_to = false;
        if hard {
            me.id = NodeId::random(&mut self.rng);
            me.config_epoch = Epoch::ZERO;
            self.current_epoch = Epoch::ZERO;
            self.last_vote_epoch = Epoch::ZERO;
        }
        if hard || was_replica {
            me.shard = Some(ShardId::random(&mut self.rng));
        }
        self.members = Members::new(Member { join_state: JoinState::Joined, ..me });
        self.election = None;
        self.drop_own_slots();
        self.forgotten.clear();
        self.with_management(Management::reset);
        self.durability.cancel_deferred();
        if hard {
            self.durability.saved = SavedState::default();
        }
        if was_replica {
            self.push(Event::StartEmpty);
        }
        self.notice(format!("Cluster reset; I am {}", self.my_id()));
        self.finish_command()
    }

    /// CLUSTER SAVECONFIG.
    pub fn save(&mut self, now: Now) {
        self.now = now;
        self.durability.save_now();
        self.save_if_due(false);
    }

    /// Ends a command that has changed the table.
    pub(crate) fn finish_command(&mut self) -> OrderResult {
        self.durability.save_now();
        self.update_availability();
        self.save_if_due(false);
        Ok(())
    }

    /// Makes this node, which has no slots, a primary in a shard of its own. The server deletes the dataset.
    pub fn leave_shard(&mut self, now: Now) {
        self.now = now;
        self.group = None;
        self.set_server_facts(None, |_| (0, 0));
        self.abandon_slot_migrations();
        self.become_empty_primary();
        // The others know this node by the epoch of its former primary. In a partial mesh most of them hear of
        // it only through the manager's table, from which they take no lower epoch.
        self.take_next_epoch();
        self.save_if_due(false);
    }
}
