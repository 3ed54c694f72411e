//! The reachable items of `squall-cluster` that are new in this release.

use crate::any;

fn fields_of_announced(it: &squall_cluster::Announced) {
    let _: String = it.hostname;
    let _: String = it.human_name;
    let _: String = it.client_ipv4;
    let _: String = it.client_ipv6;
    let _: u16 = it.client_port;
    let _: u16 = it.client_tls_port;
    let _: String = it.zone;
    let _: u16 = it.first_shard_port;
}

fn fields_of_cluster(it: &squall_cluster::Cluster) {
    let _: bool = it.has_foreign_data;
}

fn cluster_is_last_resort(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::is_last_resort(this)
}

fn cluster_is_introduced(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::is_introduced(this)
}

fn cluster_check_invariants(
    this: &squall_cluster::Cluster,
    observed: &mut squall_cluster::Observed,
) -> squall_base::invariants::Checked {
    squall_cluster::Cluster::check_invariants(this, observed)
}

fn cluster_is_outside(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::is_outside(this)
}

fn cluster_slots_of_visible_epoch(
    this: &squall_cluster::Cluster,
    node: &squall_cluster::Member,
) -> squall_cluster::SlotSet {
    squall_cluster::Cluster::slots_of_visible_epoch(this, node)
}

fn cluster_table<'this>(this: &'this squall_cluster::Cluster) -> &'this squall_cluster::Members {
    squall_cluster::Cluster::table(this)
}

fn cluster_migrations<'this>(this: &'this squall_cluster::Cluster) -> &'this squall_cluster::SlotMigrations {
    squall_cluster::Cluster::migrations(this)
}

fn cluster_membership<'this>(this: &'this squall_cluster::Cluster) -> &'this squall_cluster::Membership {
    squall_cluster::Cluster::membership(this)
}

fn traits_of_node_id(
    it: squall_cluster::NodeId,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash {
    it
}

fn traits_of_observed(it: squall_cluster::Observed) -> impl Default + Send + Sync + Unpin {
    it
}

fn fields_of_link(it: &squall_cluster::Link) {
    let _: squall_cluster::Direction = it.direction;
    let _: Option<squall_cluster::NodeId> = it.node;
    let _: squall_clock::Now = it.created;
    let _: squall_sim::Mono = it.used;
    let _: bool = it.is_from_primary;
    let _: String = it.peer_host;
    let _: String = it.local_host;
}

fn traits_of_membership(it: squall_cluster::Membership) -> impl Default + Send + Sync + Unpin {
    it
}

fn membership_cluster_id(this: &squall_cluster::Membership) -> Option<squall_cluster::ClusterId> {
    squall_cluster::Membership::cluster_id(this)
}

fn membership_founded_id(this: &squall_cluster::Membership) -> Option<squall_cluster::ClusterId> {
    squall_cluster::Membership::founded_id(this)
}

fn membership_is_drained(this: &squall_cluster::Membership) -> bool {
    squall_cluster::Membership::is_drained(this)
}

fn traits_of_health(
    it: squall_cluster::Health,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_join_state(
    it: squall_cluster::JoinState,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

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

fn fields_of_shard_group(it: &squall_cluster::ShardGroup) {
    let _: squall_cluster::ShardId = it.shard;
    let _: bool = it.leads;
    let _: (usize, usize) = it.seat;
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

fn slot_migrations_status(
    this: &squall_cluster::SlotMigrations,
    over_max: usize,
) -> Vec<squall_cluster::JobStatus> {
    squall_cluster::SlotMigrations::status(this, over_max)
}

fn slot_migrations_recorded_slots(this: &squall_cluster::SlotMigrations) -> squall_cluster::SlotSet {
    squall_cluster::SlotMigrations::recorded_slots(this)
}

fn slot_migrations_paused_slots(this: &squall_cluster::SlotMigrations) -> squall_cluster::SlotSet {
    squall_cluster::SlotMigrations::paused_slots(this)
}

fn slot_migrations_is_slot_paused(this: &squall_cluster::SlotMigrations, slot: squall_base::Slot) -> bool {
    squall_cluster::SlotMigrations::is_slot_paused(this, slot)
}

fn nameless_tally() {
    fn find<T>(_: T) -> T {
        any()
    }
    let it = find(squall_cluster::Members::tally(any()));
    let _: usize = it.joined;
    let _: usize = it.voters;
    let _: usize = it.healthy_voters;
    let _: usize = it.heard_voters;
    let _: usize = it.failed_owners;
    let _: usize = it.unmanaged;
    let _: u64 = it.digest;
}

fn ports_bus_port_for(this: squall_cluster::wire::Ports, client: u16) -> u16 {
    squall_cluster::wire::Ports::bus_port_for(this, client)
}
