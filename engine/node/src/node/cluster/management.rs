//! The server's part in a cluster that runs itself (`cluster-seeds`). The server reports facts about its
//! data, looks names up, and joins and leaves groups on the manager's orders.

use squall_cluster::{Cluster, GroupFacts, ManagementOrder, ServerFacts, Slot};
use squall_commands::Engine;
use squall_group::{Address, Group, MemberState};
use squall_replication::ToSecure;

use crate::cluster::{AssignedRole, ClusterState};
use crate::effect::{DiskOp, DiskOwner, DiskQueue, Effect};
use crate::group::{self, GroupPart};
use crate::node::subsystems::Subsystems;

/// If a slot has more keys than this in a database, its size is estimated from a sample of this many.
const MEASURED_KEYS_MAX: usize = 1_024;

impl Subsystems {
    /// Tells the protocol what only the server knows.
    pub(super) fn inform_management(&mut self, engine: &Engine) {
        let Some(ClusterState { cluster, lost_slots, .. }) = self.cluster_state.running_mut() else { return };
        if !cluster.is_managed() {
            return;
        }
        let group = self.group_state.running().map(|state| group_facts(&state.group));
        let facts = ServerFacts {
            has_keys: !engine.data.keyspace.is_empty(),
            is_deleting: !lost_slots.is_empty(),
            memory_bytes: engine.counted_bytes() as u64,
            memory_bytes_max: memory_bytes_max(engine),
            group: group.or(self.group_state.is_configured().then(GroupFacts::default)),
        };
        // A node that is still reading its files would seem to have no keys or no group, so it reports
        // nothing.
        let facts = (self.is_up && !matches!(self.group_state, GroupPart::Reading(_))).then_some(facts);
        let is_empty = engine.data.keyspace.is_empty();
        cluster.set_server_facts(facts, |slot| if is_empty { (0, 0) } else { measure_slot(engine, slot) });
    }

    /// Tells the group where the bus finds the nodes of this shard, so that its members may change their addresses.
    pub(super) fn supply_line(&mut self, engine: &Engine) {
        let cluster = self.cluster_state.protocol().filter(|_| engine.config.cluster_groups);
        if let Some(state) = self.group_state.running_mut()
            && let Some((own, line)) = cluster.and_then(Cluster::addresses_of_group)
        {
            state.group.supply_line(line, &own, engine.data.now.mono);
        }
    }

    /// Gives this node the settings of a member once it has founded or joined a cluster of groups. It takes them back if
    /// it later joins another cluster that has none.
    pub(super) fn adopt_group_choice(&mut self, engine: &mut Engine) {
        let chosen = self.cluster_state.protocol().and_then(|cluster| cluster.membership().has_groups());
        if let Some(has_groups) = chosen.filter(|chosen| *chosen != engine.config.cluster_groups)
            && self.is_up
            && !self.group_state.is_configured()
        {
            self.reconfigure(engine, |config| config.imply_groups(has_groups));
            self.review_phases(engine);
        }
    }

    pub(super) fn carry_out_management(&mut self, engine: &mut Engine, order: ManagementOrder) {
        let now = engine.data.now.mono;
        let group = self.group_state.running_mut().map(|state| &mut state.group);
        // Errors are dropped here, because the manager sees from the next report what has become of its
        // order.
        match (order, group) {
            (ManagementOrder::Resolve(name), _) => self.effects.push(Effect::Resolve(name)),
            (ManagementOrder::JoinGroup(members), _) => self.enter_group(engine, members),
            (ManagementOrder::AddMember(address), Some(group)) => _ = group.add(address, now),
            (ManagementOrder::RemoveMember(address), Some(group)) => _ = group.remove(&address, now),
            (ManagementOrder::LeadGroup, Some(group)) => _ = group.request_place(now),
            (ManagementOrder::SecureCopies, _) => self.secure_copies(),
            (ManagementOrder::LeaveShard, _) => {
                if self.replication.may_leave_shard(engine, &mut self.persistence, &mut self.effects) {
                    self.leave_shard(engine);
                }
            }
            (ManagementOrder::Retire, _) => self.retire(engine),
            (_, None) => {}
        }
    }

    /// Secures the shard's data for the manager. A repeated order waits for the request that is under way. If
    /// each repetition replaced that request, a slow disk might never finish the latest one.
    fn secure_copies(&mut self) {
        if self.cluster_state.running().is_some_and(|state| state.securing_copies.is_none()) {
            let request = self.request_securing(ToSecure::Keys);
            if let Some(state) = self.cluster_state.running_mut() {
                state.securing_copies = Some(request);
            }
        }
    }

    /// Tells the protocol when the request of `secure_copies` is done.
    pub(super) fn report_secured_copies(&mut self, engine: &Engine) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        if state.securing_copies.take_if(|request| !self.effects.gate.secured.is_before(*request)).is_some() {
            self.tell_cluster(engine, |cluster, now| cluster.copies_secured(now));
        }
    }

    /// Begins to load the dataset of a node with `cluster-groups`. `own` is the node's address in
    /// `group.conf`, or `None` if it belongs to no group.
    pub fn load_as_member_of(&mut self, engine: &mut Engine, own: Option<Address>) {
        match own {
            Some(own) => {
                self.set_group_members(engine, vec![own]);
                self.replication.will_follow_group(engine);
                engine
                    .set_group_service(squall_commands::node_status::GroupService::Replica { primary: None });
            }
            None => {
                self.set_group_members(engine, Vec::new());
                // While its cluster is converted, the node may be the replica of an asynchronous shard.
                let role = self.cluster_state.running().and_then(|state| state.assigned_role.as_ref());
                self.replication.will_follow(engine, role.and_then(|role| role.primary()));
                self.group_state = GroupPart::Absent;
            }
        }
        self.persistence.start_survey(engine, &mut self.effects);
    }

    fn set_group_members(&mut self, engine: &mut Engine, members: Vec<Address>) {
        let members = members.into_iter().map(|Address { host, port }| (host, port)).collect();
        engine.configure(|config| config.group_members = members);
        self.replication.config_changed(engine);
    }

    fn enter_group(&mut self, engine: &mut Engine, members: Vec<Address>) {
        if self.group_state.is_configured() || engine.scripts.is_suspended() {
            return;
        }
        self.set_group_members(engine, members);
        self.replication.await_primary(engine, &mut self.effects);
        self.group_state.start(engine, &mut self.effects);
    }

    /// Makes this node an empty primary outside any group. Returns false if that cannot be done now.
    fn leave_shard(&mut self, engine: &mut Engine) -> bool {
        // A write of `group.conf` that is under way could bring the file back after its removal below.
        let is_storing = self.group_state.running().is_some_and(|state| state.file.is_busy());
        if is_storing || engine.scripts.is_suspended() || matches!(self.group_state, GroupPart::Reading(_)) {
            return false;
        }
        self.slot_migrator.leave();
        // The node first becomes a replica, because only a replica drops its dataset in the change of role.
        self.replication.await_primary(engine, &mut self.effects);
        if self.group_state.is_configured() {
            self.close_unanswered_clients(engine);
            self.forget_group(engine);
            self.set_group_members(engine, Vec::new());
            for op in [
                DiskOp::Remove { path: group::FILE_NAME.to_owned() },
                DiskOp::Remove { path: group::position_file::FILE_NAME.to_owned() },
                DiskOp::SyncDir { path: ".".to_owned() },
            ] {
                self.effects.disk(DiskOwner::GroupConf, DiskQueue::Meta, op);
            }
        }
        self.replication.set_cluster_role(AssignedRole::EmptyPrimary);
        self.replication.obey_authority(engine, &mut self.persistence, &mut self.effects);
        self.cancel_securing(engine);
        // The old snapshot would bring the keys back at the next start, so an empty one has to replace it.
        engine.snapshot_requested |= !engine.config.appendonly;
        if let Some(state) = self.cluster_state.running_mut() {
            state.told_group = None;
            state.has_synced = false;
            state.assigned_role = None;
            state.restored_primary = None;
            state.lost_slots.clear();
            state.foreign_keys = None;
            state.cluster.leave_shard(engine.data.now);
        }
        true
    }

    /// Takes the next step of a node that the cluster has forgotten. The node sets its keys aside, drops its
    /// dataset, waits for the disk, and only then takes a new id.
    ///
    /// If it took the new id first and crashed, it would load the old keys and regard them as its own.
    fn retire(&mut self, engine: &mut Engine) {
        let Some(ClusterState { cluster, has_dropped_dataset, .. }) = self.cluster_state.running() else {
            return;
        };
        let id = cluster.myself().id;
        let has_keys = !engine.data.keyspace.is_empty();
        // Even a dataset without keys is dropped, because it can have indexes and functions. If the node
        // joined again with those, it would bring back an index that the cluster has dropped meanwhile.
        let has_work = has_keys
            || !has_dropped_dataset
            || !engine.data.indexes.is_empty()
            || self.group_state.is_configured()
            || !cluster.myself().is_primary();
        let path = format!("forgotten-{id}.rdb");
        if has_keys && !self.persistence.has_set_aside(&path) {
            let aux = self.replication.snapshot_aux(engine);
            let reason = "The cluster has forgotten this node.";
            self.persistence.set_dataset_aside(engine, &mut self.effects, aux, &path, reason);
        } else if has_work {
            let has_left = self.leave_shard(engine);
            if let Some(state) = self.cluster_state.running_mut() {
                state.has_dropped_dataset = has_left;
            }
        } else if self.persistence.is_at_rest(engine)
            && let Some(state) = self.cluster_state.running_mut()
        {
            state.has_dropped_dataset = false;
            state.cluster.retired(engine.data.now);
        }
    }
}

/// Returns the estimated bytes of a slot's keys, and how many keys were measured for the estimate.
fn measure_slot(engine: &Engine, slot: Slot) -> (u64, usize) {
    let keyspace = &engine.data.keyspace;
    let mut bytes = 0;
    let mut measured = 0;
    for db in (0..keyspace.databases()).map(|db| keyspace.db(db)).filter(|db| db.slot_len(slot) > 0) {
        let keys = db.slot_len(slot);
        let sample = db.slot_len(slot).min(MEASURED_KEYS_MAX);
        let of_sample: usize = db.slot_iter(slot).take(sample).map(|entry| entry.memory_bytes()).sum();
        bytes += (of_sample as u128 * keys as u128 / sample as u128) as u64;
        measured += sample;
    }
    (bytes, measured)
}

fn group_facts(group: &Group) -> GroupFacts {
    let members = group.members().into_iter();
    let listed: Vec<_> =
        members.map(|it| (it.member.address.to_string(), it.state == MemberState::Online)).collect();
    let address = group.own_address().map(Address::to_string);
    let is_listed = listed.iter().any(|(listed, _)| Some(listed) == address.as_ref());
    let has_moved = group.moved_from().is_some() && !group.is_removed();
    GroupFacts {
        leads: group.is_primary(),
        knows_primary: group.primary().is_some(),
        may_change: group.may_change_members(),
        joining: group.joining().iter().map(Address::to_string).collect(),
        is_removed: group.is_removed() || !is_listed && !has_moved,
        has_moved,
        listed,
        address,
    }
}

/// The memory up to which the manager may fill this node, if there is a limit.
///
/// The shards of a server have one `maxmemory`, and each reports an equal share. It reports less if the others leave
/// it less. Otherwise the manager would keep ordering a move to the emptiest shard of a full server, which fails.
fn memory_bytes_max(engine: &Engine) -> Option<u64> {
    let limit = engine.config.maxmemory_bytes;
    let share = limit / engine.config.shard.map_or(1, |shard| shard.count.into());
    (share > 0).then(|| share.min(engine.data.own_bytes_max(limit)))
}
