//! The reachable items that `squall-cluster` defines, part 2.

use crate::any;

fn fields_of_member(it: &squall_cluster::Member) {
    let _: squall_cluster::NodeId = it.id;
    let _: squall_cluster::JoinState = it.join_state;
    let _: Option<squall_cluster::ShardId> = it.shard;
    let _: Option<squall_cluster::NodeId> = it.primary;
    let _: squall_cluster::Health = it.health;
    let _: String = it.host;
    let _: squall_cluster::wire::Ports = it.ports;
    let _: bool = it.is_dialled_by_name;
    let _: Option<Box<(String, squall_cluster::wire::Ports)>> = it.gossiped_address;
    let _: std::sync::Arc<squall_cluster::Announced> = it.announced;
    let _: bool = it.no_failover;
    let _: bool = it.migrate_to;
    let _: bool = it.is_meet_pending;
    let _: squall_cluster::Epoch = it.config_epoch;
    let _: squall_cluster::Epoch = it.latest_epoch;
    let _: u64 = it.repl_offset;
    let _: Option<squall_sim::Mono> = it.offset_reported_at;
    let _: squall_cluster::SlotSet = it.slots;
    let _: Option<squall_sim::Mono> = it.ping_sent;
    let _: Option<squall_sim::Mono> = it.pong_received;
    let _: Option<squall_sim::Mono> = it.data_received;
    let _: std::collections::BTreeMap<squall_cluster::NodeId, squall_sim::Mono> = it.failure_reports;
    let _: Option<squall_cluster::BusLink> = it.outbound_link;
    let _: bool = it.outbound_is_open;
    let _: Option<squall_cluster::BusLink> = it.inbound_link;
    let _: Option<squall_sim::Mono> = it.refused_since;
    let _: bool = it.is_squall;
    let _: bool = it.is_managed;
    let _: bool = it.leads_group;
    let _: bool = it.is_loading;
    let _: Option<squall_sim::Mono> = it.suspected_elsewhere;
    let _: Option<squall_cluster::BusSecret> = it.secret;
    let _: Option<squall_sim::Mono> = it.view_differs_since;
    let _: bool = it.reads_extensions;
    let _: bool = it.reads_light;
    let _: Option<Box<_>> = it.last_vote;
    let _: Option<squall_sim::Mono> = it.orphaned_since;
    let _: Option<squall_cluster::NodeId> = it.replaced_by;
}

fn traits_of_member(
    it: squall_cluster::Member,
) -> impl Clone + Default + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn member_new(id: squall_cluster::NodeId, join_state: squall_cluster::JoinState) -> squall_cluster::Member {
    squall_cluster::Member::new(id, join_state)
}

fn member_has_joined(this: &squall_cluster::Member) -> bool {
    squall_cluster::Member::has_joined(this)
}

fn member_is_primary(this: &squall_cluster::Member) -> bool {
    squall_cluster::Member::is_primary(this)
}

fn member_is_voter(this: &squall_cluster::Member) -> bool {
    squall_cluster::Member::is_voter(this)
}

fn member_is_failed(this: &squall_cluster::Member) -> bool {
    squall_cluster::Member::is_failed(this)
}

fn member_clear_outdated_failure(this: &mut squall_cluster::Member) {
    squall_cluster::Member::clear_outdated_failure(this)
}

fn member_is_healthy(this: &squall_cluster::Member) -> bool {
    squall_cluster::Member::is_healthy(this)
}

fn member_flags(this: &squall_cluster::Member, is_myself: bool) -> squall_cluster::wire::NodeFlags {
    squall_cluster::Member::flags(this, is_myself)
}

fn nameless_vote() {
    fn find<T>(_: Option<Box<T>>) -> T {
        any()
    }
    let it = find(any::<squall_cluster::Member>().last_vote);
    let _: squall_cluster::NodeId = it.candidate;
    let _: squall_sim::Mono = it.granted_at;
    let _: bool = it.is_forced;
    let _: u32 = it.renewals;
    let _: u32 = it.earlier_votes;
    let _: Option<(squall_cluster::NodeId, squall_sim::Mono)> = it.other_candidate;
}

fn traits_of_members(it: squall_cluster::Members) -> impl Default + Send + Sync + Unpin {
    it
}

fn members_is_shard_without_keys(this: &squall_cluster::Members) -> bool {
    squall_cluster::Members::is_shard_without_keys(this)
}

fn members_knows_secret(this: &squall_cluster::Members, secret: squall_cluster::BusSecret) -> bool {
    squall_cluster::Members::knows_secret(this, secret)
}

fn members_nodes_of_my_shard(this: &squall_cluster::Members) -> Vec<squall_cluster::NodeId> {
    squall_cluster::Members::nodes_of_my_shard(this)
}

fn members_replicas_accept_set_slot(this: &squall_cluster::Members) -> bool {
    squall_cluster::Members::replicas_accept_set_slot(this)
}

fn members_shards<'this>(
    this: &'this squall_cluster::Members,
) -> Vec<(squall_cluster::ShardId, Vec<&'this squall_cluster::Member>)> {
    squall_cluster::Members::shards(this)
}

fn members_migration_protocol(
    this: &squall_cluster::Members,
    node: squall_cluster::NodeId,
) -> squall_cluster::MigrationProtocol {
    squall_cluster::Members::migration_protocol(this, node)
}

fn members_is_foreign(this: &squall_cluster::Members, node: squall_cluster::NodeId) -> bool {
    squall_cluster::Members::is_foreign(this, node)
}

fn members_is_alone(this: &squall_cluster::Members) -> bool {
    squall_cluster::Members::is_alone(this)
}

fn members_my_id(this: &squall_cluster::Members) -> squall_cluster::NodeId {
    squall_cluster::Members::my_id(this)
}

fn members_me<'this>(this: &'this squall_cluster::Members) -> &'this squall_cluster::Member {
    squall_cluster::Members::me(this)
}

fn members_get<'this>(
    this: &'this squall_cluster::Members,
    id: squall_cluster::NodeId,
) -> Option<&'this squall_cluster::Member> {
    squall_cluster::Members::get(this, id)
}

fn members_tally(this: &squall_cluster::Members) {
    let _: _ = squall_cluster::Members::tally(this);
}

fn members_joined<'this>(
    this: &'this squall_cluster::Members,
    id: squall_cluster::NodeId,
) -> Option<&'this squall_cluster::Member> {
    squall_cluster::Members::joined(this, id)
}

fn members_iter<'this>(
    this: &'this squall_cluster::Members,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Members::iter(this)
}

fn members_ring_after<'this>(
    this: &'this squall_cluster::Members,
    id: squall_cluster::NodeId,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Members::ring_after(this, id)
}

fn members_ring_before<'this>(
    this: &'this squall_cluster::Members,
    id: squall_cluster::NodeId,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Members::ring_before(this, id)
}

fn members_peers<'this>(
    this: &'this squall_cluster::Members,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Members::peers(this)
}

fn members_restless_peers<'this>(
    this: &'this squall_cluster::Members,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Members::restless_peers(this)
}

fn members_restless_len(this: &squall_cluster::Members) -> usize {
    squall_cluster::Members::restless_len(this)
}

fn members_is_partial_mesh(this: &squall_cluster::Members) -> bool {
    squall_cluster::Members::is_partial_mesh(this)
}

fn members_random<'this>(
    this: &'this squall_cluster::Members,
    rng: &mut impl rand_core::Rng,
) -> &'this squall_cluster::Member {
    squall_cluster::Members::random(this, rng)
}

fn members_owner(this: &squall_cluster::Members, slot: squall_base::Slot) -> Option<squall_cluster::NodeId> {
    squall_cluster::Members::owner(this, slot)
}

fn members_owner_ranges<'a>(
    this: &'a squall_cluster::Members,
    slots: &'a squall_cluster::SlotSet,
) -> impl Iterator<Item = (squall_cluster::slots::SlotRange, Option<&'a squall_cluster::Member>)> + 'a {
    squall_cluster::Members::owner_ranges(this, slots)
}

fn members_slots_owned_by(
    this: &squall_cluster::Members,
    slots: &squall_cluster::SlotSet,
    owner: squall_cluster::NodeId,
) -> squall_cluster::SlotSet {
    squall_cluster::Members::slots_owned_by(this, slots, owner)
}

fn members_assigned_slots(this: &squall_cluster::Members) -> usize {
    squall_cluster::Members::assigned_slots(this)
}

fn members_owners<'this>(
    this: &'this squall_cluster::Members,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Members::owners(this)
}

fn members_first_owner(
    this: &squall_cluster::Members,
    is_wanted: impl Fn(&squall_cluster::Member) -> bool,
) -> Option<squall_cluster::NodeId> {
    squall_cluster::Members::first_owner(this, is_wanted)
}

fn members_claimed_by(this: &squall_cluster::Members, id: squall_cluster::NodeId) -> squall_cluster::SlotSet {
    squall_cluster::Members::claimed_by(this, id)
}

fn members_unclaimed_among(
    this: &squall_cluster::Members,
    slots: &squall_cluster::SlotSet,
) -> squall_cluster::SlotSet {
    squall_cluster::Members::unclaimed_among(this, slots)
}

fn members_voter_count(this: &squall_cluster::Members) -> usize {
    squall_cluster::Members::voter_count(this)
}

fn members_pending_successors(this: &squall_cluster::Members) -> usize {
    squall_cluster::Members::pending_successors(this)
}

fn members_quorum(this: &squall_cluster::Members) -> usize {
    squall_cluster::Members::quorum(this)
}

fn members_replicas_of<'this>(
    this: &'this squall_cluster::Members,
    primary: squall_cluster::NodeId,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Members::replicas_of(this, primary)
}

fn members_of_shard<'this>(
    this: &'this squall_cluster::Members,
    shard: squall_cluster::ShardId,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Members::of_shard(this, shard)
}

fn members_primary_or_self<'a>(
    this: &'a squall_cluster::Members,
    node: &'a squall_cluster::Member,
) -> &'a squall_cluster::Member {
    squall_cluster::Members::primary_or_self(this, node)
}

fn members_same_shard(
    this: &squall_cluster::Members,
    one: squall_cluster::NodeId,
    other: squall_cluster::NodeId,
) -> bool {
    squall_cluster::Members::same_shard(this, one, other)
}

fn members_is_or_follows(
    this: &squall_cluster::Members,
    from: squall_cluster::NodeId,
    to: squall_cluster::NodeId,
) -> bool {
    squall_cluster::Members::is_or_follows(this, from, to)
}

fn members_my_shard_primary(this: &squall_cluster::Members) -> squall_cluster::NodeId {
    squall_cluster::Members::my_shard_primary(this)
}

fn match_cluster_probe(it: &squall_cluster::ClusterProbe) {
    match *it {
        squall_cluster::ClusterProbe::Suspected { .. } => {}
        squall_cluster::ClusterProbe::Failed { .. } => {}
        squall_cluster::ClusterProbe::FailMessageReceived { .. } => {}
        squall_cluster::ClusterProbe::FailureCleared { .. } => {}
        squall_cluster::ClusterProbe::ElectionStarted { .. } => {}
        squall_cluster::ClusterProbe::ElectionWon { .. } => {}
        squall_cluster::ClusterProbe::ElectionLost { .. } => {}
        squall_cluster::ClusterProbe::VoteRefused { .. } => {}
        squall_cluster::ClusterProbe::EpochCollision { .. } => {}
        squall_cluster::ClusterProbe::ClaimCorrected { .. } => {}
        squall_cluster::ClusterProbe::ManualFailoverRequested { .. } => {}
        squall_cluster::ClusterProbe::ManualFailoverReady { .. } => {}
        squall_cluster::ClusterProbe::ManualFailoverExpired { .. } => {}
        squall_cluster::ClusterProbe::ManualFailoverForced { .. } => {}
        squall_cluster::ClusterProbe::ManualFailoverTakeover { .. } => {}
        squall_cluster::ClusterProbe::Unavailable { .. } => {}
        squall_cluster::ClusterProbe::ReplicaMigrated { .. } => {}
        squall_cluster::ClusterProbe::AddressChanged { .. } => {}
        squall_cluster::ClusterProbe::ConfigSaveFailed { .. } => {}
        squall_cluster::ClusterProbe::SlotOpened { .. } => {}
        squall_cluster::ClusterProbe::SlotMoved { .. } => {}
        squall_cluster::ClusterProbe::SlotClosed { .. } => {}
        squall_cluster::ClusterProbe::SlotMigrationStarted { .. } => {}
        squall_cluster::ClusterProbe::SlotMigrationRetried { .. } => {}
        squall_cluster::ClusterProbe::SlotMigrationDone { .. } => {}
        squall_cluster::ClusterProbe::SlotMigrationFailed { .. } => {}
        squall_cluster::ClusterProbe::SlotMigrationCancelled { .. } => {}
        _ => {}
    }
}

fn variants_of_cluster_probe(it: &squall_cluster::ClusterProbe) {}

fn traits_of_cluster_probe(
    it: squall_cluster::ClusterProbe,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_cluster_probes(
    it: squall_cluster::ClusterProbes,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn cluster_probes_has(this: squall_cluster::ClusterProbes, probe: squall_cluster::ClusterProbe) -> bool {
    squall_cluster::ClusterProbes::has(this, probe)
}

fn fields_of_shard_group(it: &squall_cluster::ShardGroup) {
    let _: squall_cluster::ShardId = it.shard;
    let _: bool = it.leads;
    let _: (usize, usize) = it.seat;
}

fn traits_of_shard_group(
    it: squall_cluster::ShardGroup,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_slot_migrations(it: &squall_cluster::SlotMigrations) {
    let _: bool = it.has_seen_taking;
}

fn traits_of_slot_migrations(it: squall_cluster::SlotMigrations) -> impl Default + Send + Sync + Unpin {
    it
}

fn slot_migrations_is_about_to_take_slots(this: &squall_cluster::SlotMigrations) -> bool {
    squall_cluster::SlotMigrations::is_about_to_take_slots(this)
}

fn slot_migrations_is_importing(this: &squall_cluster::SlotMigrations) -> bool {
    squall_cluster::SlotMigrations::is_importing(this)
}

fn slot_migrations_status(
    this: &squall_cluster::SlotMigrations,
    over_max: usize,
) -> Vec<squall_cluster::JobStatus> {
    squall_cluster::SlotMigrations::status(this, over_max)
}

fn slot_migrations_recorded_slots(this: &squall_cluster::SlotMigrations) -> squall_cluster::SlotSet {
    squall_cluster::SlotMigrations::recorded_slots(this)
}

fn slot_migrations_recorded_grants(
    this: &squall_cluster::SlotMigrations,
) -> impl Iterator<Item = squall_base::Slot> {
    squall_cluster::SlotMigrations::recorded_grants(this)
}

fn slot_migrations_paused_slots(this: &squall_cluster::SlotMigrations) -> squall_cluster::SlotSet {
    squall_cluster::SlotMigrations::paused_slots(this)
}

fn slot_migrations_is_slot_paused(this: &squall_cluster::SlotMigrations, slot: squall_base::Slot) -> bool {
    squall_cluster::SlotMigrations::is_slot_paused(this, slot)
}

fn match_migration_protocol(it: &squall_cluster::MigrationProtocol) {
    match *it {
        squall_cluster::MigrationProtocol::Squall { .. } => {}
        squall_cluster::MigrationProtocol::Redis { .. } => {}
        squall_cluster::MigrationProtocol::Valkey { .. } => {}
        squall_cluster::MigrationProtocol::Unknown { .. } => {}
        _ => {}
    }
}

fn variants_of_migration_protocol(it: &squall_cluster::MigrationProtocol) {
    if let squall_cluster::MigrationProtocol::Redis { 0: field, .. } = it {
        let _: &squall_cluster::BusSecret = field;
    }
}

fn traits_of_migration_protocol(
    it: squall_cluster::MigrationProtocol,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_job_state(it: &squall_cluster::JobState) {
    match *it {
        squall_cluster::JobState::Waiting { .. } => {}
        squall_cluster::JobState::Connecting { .. } => {}
        squall_cluster::JobState::Establishing { .. } => {}
        squall_cluster::JobState::Cleaning { .. } => {}
        squall_cluster::JobState::Copying { .. } => {}
        squall_cluster::JobState::Pausing { .. } => {}
        squall_cluster::JobState::Granted { .. } => {}
        squall_cluster::JobState::Success { .. } => {}
        squall_cluster::JobState::Failed { .. } => {}
        squall_cluster::JobState::Cancelled { .. } => {}
        _ => {}
    }
}

fn variants_of_job_state(it: &squall_cluster::JobState) {}

fn traits_of_job_state(
    it: squall_cluster::JobState,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn job_state_is_over(this: squall_cluster::JobState) -> bool {
    squall_cluster::JobState::is_over(this)
}

fn job_state_name(this: squall_cluster::JobState) -> &'static str {
    squall_cluster::JobState::name(this)
}

fn fields_of_job_status(it: &squall_cluster::JobStatus) {
    let _: squall_cluster::JobId = it.id;
    let _: squall_cluster::Operation = it.operation;
    let _: squall_cluster::SlotSet = it.slots;
    let _: squall_cluster::NodeId = it.source;
    let _: squall_cluster::NodeId = it.target;
    let _: squall_cluster::JobState = it.state;
    let _: squall_clock::Now = it.created;
    let _: squall_clock::Now = it.updated;
    let _: squall_clock::Now = it.heard;
    let _: String = it.message;
    let _: u64 = it.retries;
    let _: u64 = it.paused_ms;
}

fn traits_of_job_status(
    it: squall_cluster::JobStatus,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn job_status_new(
    id: squall_cluster::JobId,
    operation: squall_cluster::Operation,
    slots: squall_cluster::SlotSet,
    source: squall_cluster::NodeId,
    target: squall_cluster::NodeId,
    now: squall_clock::Now,
) -> squall_cluster::JobStatus {
    squall_cluster::JobStatus::new(id, operation, slots, source, target, now)
}

fn job_status_enter(
    this: &mut squall_cluster::JobStatus,
    state: squall_cluster::JobState,
    now: squall_clock::Now,
) {
    squall_cluster::JobStatus::enter(this, state, now)
}

fn job_status_add_pause(
    this: &mut squall_cluster::JobStatus,
    since: squall_sim::Mono,
    now: squall_clock::Now,
) {
    squall_cluster::JobStatus::add_pause(this, since, now)
}

fn match_operation(it: &squall_cluster::Operation) {
    match *it {
        squall_cluster::Operation::Export { .. } => {}
        squall_cluster::Operation::Import { .. } => {}
        _ => {}
    }
}

fn variants_of_operation(it: &squall_cluster::Operation) {}

fn traits_of_operation(
    it: squall_cluster::Operation,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn alias_slot_range(it: squall_cluster::slots::SlotRange) -> (squall_base::Slot, squall_base::Slot) {
    it
}

fn traits_of_slot_set(
    it: squall_cluster::SlotSet,
) -> impl Clone
+ Default
+ Eq
+ FromIterator<(squall_base::Slot, squall_base::Slot)>
+ FromIterator<squall_base::Slot>
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display {
    it
}

fn slot_set_from_wire(bytes: &[u8; 2048]) -> squall_cluster::SlotSet {
    squall_cluster::SlotSet::from_wire(bytes)
}

fn slot_set_wire(this: &squall_cluster::SlotSet) -> [u8; 2048] {
    squall_cluster::SlotSet::wire(this)
}

fn slot_set_len(this: &squall_cluster::SlotSet) -> usize {
    squall_cluster::SlotSet::len(this)
}

fn slot_set_is_empty(this: &squall_cluster::SlotSet) -> bool {
    squall_cluster::SlotSet::is_empty(this)
}

fn slot_set_contains(this: &squall_cluster::SlotSet, slot: squall_base::Slot) -> bool {
    squall_cluster::SlotSet::contains(this, slot)
}

fn slot_set_insert(this: &mut squall_cluster::SlotSet, slot: squall_base::Slot) -> bool {
    squall_cluster::SlotSet::insert(this, slot)
}

fn slot_set_remove(this: &mut squall_cluster::SlotSet, slot: squall_base::Slot) -> bool {
    squall_cluster::SlotSet::remove(this, slot)
}

fn slot_set_unite(this: &mut squall_cluster::SlotSet, other: &squall_cluster::SlotSet) {
    squall_cluster::SlotSet::unite(this, other)
}

fn slot_set_subtract(this: &mut squall_cluster::SlotSet, other: &squall_cluster::SlotSet) {
    squall_cluster::SlotSet::subtract(this, other)
}

fn slot_set_intersect(this: &mut squall_cluster::SlotSet, other: &squall_cluster::SlotSet) {
    squall_cluster::SlotSet::intersect(this, other)
}

fn slot_set_overlaps(this: &squall_cluster::SlotSet, other: &squall_cluster::SlotSet) -> bool {
    squall_cluster::SlotSet::overlaps(this, other)
}

fn slot_set_iter<'this>(
    this: &'this squall_cluster::SlotSet,
) -> impl Iterator<Item = squall_base::Slot> + 'this {
    squall_cluster::SlotSet::iter(this)
}

fn slot_set_without(
    this: &squall_cluster::SlotSet,
    other: &squall_cluster::SlotSet,
) -> impl Iterator<Item = squall_base::Slot> + use<> {
    squall_cluster::SlotSet::without(this, other)
}

fn slot_set_ranges<'this>(this: &'this squall_cluster::SlotSet) -> &'this [squall_cluster::slots::SlotRange] {
    squall_cluster::SlotSet::ranges(this)
}

fn match_set_slot(it: &squall_cluster::SetSlot) {
    match *it {
        squall_cluster::SetSlot::Stable { .. } => {}
        squall_cluster::SetSlot::Migrating { .. } => {}
        squall_cluster::SetSlot::Importing { .. } => {}
        squall_cluster::SetSlot::Owner { .. } => {}
        _ => {}
    }
}

fn variants_of_set_slot(it: &squall_cluster::SetSlot) {
    if let squall_cluster::SetSlot::Migrating { 0: field, .. } = it {
        let _: &squall_cluster::NodeId = field;
    }
    if let squall_cluster::SetSlot::Importing { 0: field, .. } = it {
        let _: &squall_cluster::NodeId = field;
    }
    if let squall_cluster::SetSlot::Owner { 0: field, .. } = it {
        let _: &squall_cluster::NodeId = field;
    }
}
