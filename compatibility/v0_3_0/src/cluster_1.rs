//! The reachable items that `squall-cluster` defines, part 1.

fn alias_order_result(it: squall_cluster::OrderResult) -> Result<(), std::borrow::Cow<'static, str>> {
    it
}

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

fn traits_of_announced(
    it: squall_cluster::Announced,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_cluster(it: &squall_cluster::Cluster) {
    let _: bool = it.has_foreign_data;
}

fn traits_of_cluster(it: squall_cluster::Cluster) -> impl Send + Sync + Unpin {
    it
}

fn cluster_is_ok(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::is_ok(this)
}

fn cluster_poll_timeout(this: &squall_cluster::Cluster) -> squall_sim::Mono {
    squall_cluster::Cluster::poll_timeout(this)
}

fn cluster_is_last_resort(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::is_last_resort(this)
}

fn cluster_may_lack_writes(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::may_lack_writes(this)
}

fn cluster_failure_reports(this: &squall_cluster::Cluster, id: squall_cluster::NodeId) -> Option<usize> {
    squall_cluster::Cluster::failure_reports(this, id)
}

fn cluster_heartbeat_message(this: &squall_cluster::Cluster) -> Option<bytes::Bytes> {
    squall_cluster::Cluster::heartbeat_message(this)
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

fn cluster_plan(this: &squall_cluster::Cluster) -> Vec<String> {
    squall_cluster::Cluster::plan(this)
}

fn cluster_is_managed(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::is_managed(this)
}

fn cluster_is_forgotten(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::is_forgotten(this)
}

fn cluster_replicas_of<'this>(
    this: &'this squall_cluster::Cluster,
    primary: squall_cluster::NodeId,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Cluster::replicas_of(this, primary)
}

fn cluster_migrating_to<'this>(
    this: &'this squall_cluster::Cluster,
    slot: squall_base::Slot,
) -> Option<&'this squall_cluster::Member> {
    squall_cluster::Cluster::migrating_to(this, slot)
}

fn cluster_my_shard(this: &squall_cluster::Cluster) -> Option<squall_cluster::ShardId> {
    squall_cluster::Cluster::my_shard(this)
}

fn cluster_shards<'this>(
    this: &'this squall_cluster::Cluster,
) -> Vec<(squall_cluster::ShardId, Vec<&'this squall_cluster::Member>)> {
    squall_cluster::Cluster::shards(this)
}

fn cluster_nodes_of_my_shard(this: &squall_cluster::Cluster) -> Vec<squall_cluster::NodeId> {
    squall_cluster::Cluster::nodes_of_my_shard(this)
}

fn cluster_migration_protocol(
    this: &squall_cluster::Cluster,
    node: squall_cluster::NodeId,
) -> squall_cluster::MigrationProtocol {
    squall_cluster::Cluster::migration_protocol(this, node)
}

fn cluster_is_foreign(this: &squall_cluster::Cluster, node: squall_cluster::NodeId) -> bool {
    squall_cluster::Cluster::is_foreign(this, node)
}

fn cluster_knows_secret(this: &squall_cluster::Cluster, secret: squall_cluster::BusSecret) -> bool {
    squall_cluster::Cluster::knows_secret(this, secret)
}

fn cluster_replicas_accept_set_slot(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::replicas_accept_set_slot(this)
}

fn cluster_slot_migration_status(
    this: &squall_cluster::Cluster,
    over_max: usize,
) -> Vec<squall_cluster::JobStatus> {
    squall_cluster::Cluster::slot_migration_status(this, over_max)
}

fn cluster_recorded_slots(this: &squall_cluster::Cluster) -> squall_cluster::SlotSet {
    squall_cluster::Cluster::recorded_slots(this)
}

fn cluster_paused_slots(this: &squall_cluster::Cluster) -> squall_cluster::SlotSet {
    squall_cluster::Cluster::paused_slots(this)
}

fn cluster_is_slot_paused(this: &squall_cluster::Cluster, slot: squall_base::Slot) -> bool {
    squall_cluster::Cluster::is_slot_paused(this, slot)
}

fn cluster_cluster_id(this: &squall_cluster::Cluster) -> Option<squall_cluster::ClusterId> {
    squall_cluster::Cluster::cluster_id(this)
}

fn cluster_probes(this: &squall_cluster::Cluster) -> squall_cluster::ClusterProbes {
    squall_cluster::Cluster::probes(this)
}

fn cluster_group(this: &squall_cluster::Cluster) -> Option<squall_cluster::ShardGroup> {
    squall_cluster::Cluster::group(this)
}

fn cluster_claimed_elsewhere_since(
    this: &squall_cluster::Cluster,
    slots: &squall_cluster::SlotSet,
    since: squall_sim::Mono,
) -> squall_cluster::SlotSet {
    squall_cluster::Cluster::claimed_elsewhere_since(this, slots, since)
}

fn cluster_belongs_to_another_shard(this: &squall_cluster::Cluster, slot: squall_base::Slot) -> bool {
    squall_cluster::Cluster::belongs_to_another_shard(this, slot)
}

fn cluster_hidden_slots(this: &squall_cluster::Cluster) -> squall_cluster::SlotSet {
    squall_cluster::Cluster::hidden_slots(this)
}

fn cluster_handover_timeout(this: &squall_cluster::Cluster) -> squall_sim::Nanos {
    squall_cluster::Cluster::handover_timeout(this)
}

fn cluster_set_slot_timeout(this: &squall_cluster::Cluster) -> squall_sim::Nanos {
    squall_cluster::Cluster::set_slot_timeout(this)
}

fn cluster_check_set_slot(
    this: &squall_cluster::Cluster,
    slot: squall_base::Slot,
    step: squall_cluster::SetSlot,
    has_keys: bool,
) -> squall_cluster::OrderResult {
    squall_cluster::Cluster::check_set_slot(this, slot, step, has_keys)
}

fn cluster_slot_transfer(this: &squall_cluster::Cluster, slot: squall_base::Slot) -> squall_cluster::SetSlot {
    squall_cluster::Cluster::slot_transfer(this, slot)
}

fn cluster_myself<'this>(this: &'this squall_cluster::Cluster) -> &'this squall_cluster::Member {
    squall_cluster::Cluster::myself(this)
}

fn cluster_is_outside(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::is_outside(this)
}

fn cluster_member<'this>(
    this: &'this squall_cluster::Cluster,
    id: squall_cluster::NodeId,
) -> Option<&'this squall_cluster::Member> {
    squall_cluster::Cluster::member(this, id)
}

fn cluster_members<'this>(
    this: &'this squall_cluster::Cluster,
) -> impl Iterator<Item = &'this squall_cluster::Member> {
    squall_cluster::Cluster::members(this)
}

fn cluster_current_epoch(this: &squall_cluster::Cluster) -> squall_cluster::Epoch {
    squall_cluster::Cluster::current_epoch(this)
}

fn cluster_last_vote_epoch(this: &squall_cluster::Cluster) -> squall_cluster::Epoch {
    squall_cluster::Cluster::last_vote_epoch(this)
}

fn cluster_owner<'this>(
    this: &'this squall_cluster::Cluster,
    slot: squall_base::Slot,
) -> Option<&'this squall_cluster::Member> {
    squall_cluster::Cluster::owner(this, slot)
}

fn cluster_importing_from<'this>(
    this: &'this squall_cluster::Cluster,
    slot: squall_base::Slot,
) -> Option<&'this squall_cluster::Member> {
    squall_cluster::Cluster::importing_from(this, slot)
}

fn cluster_has_writes_paused(this: &squall_cluster::Cluster) -> bool {
    squall_cluster::Cluster::has_writes_paused(this)
}

fn cluster_links<'this>(
    this: &'this squall_cluster::Cluster,
) -> impl Iterator<Item = (squall_cluster::BusLink, &'this squall_cluster::Link)> {
    squall_cluster::Cluster::links(this)
}

fn cluster_link<'this>(
    this: &'this squall_cluster::Cluster,
    id: squall_cluster::BusLink,
) -> Option<&'this squall_cluster::Link> {
    squall_cluster::Cluster::link(this, id)
}

fn cluster_cluster_nodes_line(
    this: &squall_cluster::Cluster,
    node: &squall_cluster::Member,
    address: (&str, u16),
) -> String {
    squall_cluster::Cluster::cluster_nodes_line(this, node, address)
}

fn cluster_version(this: &squall_cluster::Cluster) -> u64 {
    squall_cluster::Cluster::version(this)
}

fn cluster_pending_save(this: &squall_cluster::Cluster) -> Option<u64> {
    squall_cluster::Cluster::pending_save(this)
}

fn cluster_is_saving(this: &squall_cluster::Cluster, generation: u64) -> bool {
    squall_cluster::Cluster::is_saving(this, generation)
}

fn cluster_open_slots<'this>(
    this: &'this squall_cluster::Cluster,
) -> (
    &'this std::collections::BTreeMap<squall_base::Slot, squall_cluster::NodeId>,
    &'this std::collections::BTreeMap<squall_base::Slot, squall_cluster::NodeId>,
) {
    squall_cluster::Cluster::open_slots(this)
}

fn cluster_known_open_slots<'this>(
    this: &'this squall_cluster::Cluster,
) -> [impl Iterator<Item = (&'this squall_base::Slot, &'this squall_cluster::NodeId)>; 2] {
    squall_cluster::Cluster::known_open_slots(this)
}

fn cluster_nodes_conf_text(this: &squall_cluster::Cluster) -> String {
    squall_cluster::Cluster::nodes_conf_text(this)
}

fn cluster_info(this: &squall_cluster::Cluster) -> squall_cluster::ClusterInfo {
    squall_cluster::Cluster::info(this)
}

fn cluster_visible_epoch(
    this: &squall_cluster::Cluster,
    node: &squall_cluster::Member,
) -> squall_cluster::Epoch {
    squall_cluster::Cluster::visible_epoch(this, node)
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

fn fields_of_bus_link(it: &squall_cluster::BusLink) {
    let _: u64 = it.0;
}

fn traits_of_bus_link(
    it: squall_cluster::BusLink,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

fn traits_of_bus_secret(
    it: squall_cluster::BusSecret,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn bus_secret_parse(text: &[u8]) -> Option<squall_cluster::BusSecret> {
    squall_cluster::BusSecret::parse(text)
}

fn bus_secret_text(this: squall_cluster::BusSecret) -> [u8; 40] {
    squall_cluster::BusSecret::text(this)
}

fn fields_of_cluster_id(it: &squall_cluster::ClusterId) {
    let _: u64 = it.0;
}

fn traits_of_cluster_id(
    it: squall_cluster::ClusterId,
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
+ std::fmt::Display {
    it
}

fn traits_of_cluster_id_2<'de>(it: squall_cluster::ClusterId) -> impl serde::Deserialize<'de> {
    it
}

fn cluster_id_unmanaged() {
    let _: squall_cluster::ClusterId = squall_cluster::ClusterId::UNMANAGED;
}

fn cluster_id_none_yet() {
    let _: squall_cluster::ClusterId = squall_cluster::ClusterId::NONE_YET;
}

fn fields_of_epoch(it: &squall_cluster::Epoch) {
    let _: u64 = it.0;
}

fn traits_of_epoch(
    it: squall_cluster::Epoch,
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

fn traits_of_epoch_2<'de>(it: squall_cluster::Epoch) -> impl serde::Deserialize<'de> {
    it
}

fn epoch_zero() {
    let _: squall_cluster::Epoch = squall_cluster::Epoch::ZERO;
}

fn epoch_can_lead_to(this: squall_cluster::Epoch, other: squall_cluster::Epoch) -> bool {
    squall_cluster::Epoch::can_lead_to(this, other)
}

fn epoch_if_possible(this: squall_cluster::Epoch) -> Option<squall_cluster::Epoch> {
    squall_cluster::Epoch::if_possible(this)
}

fn epoch_next(this: squall_cluster::Epoch) -> squall_cluster::Epoch {
    squall_cluster::Epoch::next(this)
}

fn traits_of_job_id(
    it: squall_cluster::JobId,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash {
    it
}

fn job_id_random(rng: &mut impl rand_core::Rng) -> squall_cluster::JobId {
    squall_cluster::JobId::random(rng)
}

fn job_id_parse(text: &[u8]) -> Option<squall_cluster::JobId> {
    squall_cluster::JobId::parse(text)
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

fn traits_of_node_id_2<'de>(it: squall_cluster::NodeId) -> impl serde::Deserialize<'de> {
    it
}

fn node_id_from_bytes(bytes: [u8; 20]) -> squall_cluster::NodeId {
    squall_cluster::NodeId::from_bytes(bytes)
}

fn node_id_random(rng: &mut impl rand_core::Rng) -> squall_cluster::NodeId {
    squall_cluster::NodeId::random(rng)
}

fn node_id_parse(text: &[u8]) -> Option<squall_cluster::NodeId> {
    squall_cluster::NodeId::parse(text)
}

fn node_id_text(this: squall_cluster::NodeId) -> [u8; 40] {
    squall_cluster::NodeId::text(this)
}

fn node_id_bytes<'this>(this: &'this squall_cluster::NodeId) -> &'this [u8] {
    squall_cluster::NodeId::bytes(this)
}

fn traits_of_shard_id(
    it: squall_cluster::ShardId,
) -> impl Clone
+ Copy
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

fn traits_of_shard_id_2<'de>(it: squall_cluster::ShardId) -> impl serde::Deserialize<'de> {
    it
}

fn shard_id_random(rng: &mut impl rand_core::Rng) -> squall_cluster::ShardId {
    squall_cluster::ShardId::random(rng)
}

fn shard_id_parse(text: &[u8]) -> Option<squall_cluster::ShardId> {
    squall_cluster::ShardId::parse(text)
}

fn shard_id_text(this: squall_cluster::ShardId) -> [u8; 40] {
    squall_cluster::ShardId::text(this)
}

fn traits_of_observed(it: squall_cluster::Observed) -> impl Default + Send + Sync + Unpin {
    it
}

fn match_direction(it: &squall_cluster::Direction) {
    match *it {
        squall_cluster::Direction::Outbound { .. } => {}
        squall_cluster::Direction::Inbound { .. } => {}
        _ => {}
    }
}

fn variants_of_direction(it: &squall_cluster::Direction) {}

fn traits_of_direction(
    it: squall_cluster::Direction,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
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

fn traits_of_link(it: squall_cluster::Link) -> impl Send + Sync + Unpin + std::fmt::Debug {
    it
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

fn match_health(it: &squall_cluster::Health) {
    match *it {
        squall_cluster::Health::Ok { .. } => {}
        squall_cluster::Health::Suspected { .. } => {}
        squall_cluster::Health::Failed { .. } => {}
        _ => {}
    }
}

fn variants_of_health(it: &squall_cluster::Health) {
    if let squall_cluster::Health::Failed { since: field, .. } = it {
        let _: &squall_sim::Mono = field;
    }
}

fn traits_of_health(
    it: squall_cluster::Health,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_join_state(it: &squall_cluster::JoinState) {
    match *it {
        squall_cluster::JoinState::Handshake { .. } => {}
        squall_cluster::JoinState::Joined { .. } => {}
        _ => {}
    }
}

fn variants_of_join_state(it: &squall_cluster::JoinState) {
    if let squall_cluster::JoinState::Handshake { since: field, .. } = it {
        let _: &squall_sim::Mono = field;
    }
    if let squall_cluster::JoinState::Handshake { meet: field, .. } = it {
        let _: &bool = field;
    }
}

fn traits_of_join_state(
    it: squall_cluster::JoinState,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}
