//! The reachable items that `squall-cluster` defines, part 2.

use crate::any;

fn nameless_vote() {
    fn find<T>(_: Option<Box<T>>) -> T {
        any()
    }
    let it = find(any::<squall_cluster::Member>().last_vote);
    let _: squall_cluster::NodeId = it.candidate;
    let _: squall_sim::Mono = it.granted_at;
    let _: u32 = it.renewals;
    let _: u32 = it.earlier_votes;
    let _: Option<(squall_cluster::NodeId, squall_sim::Mono)> = it.other_candidate;
}

/// `squall_cluster::ClusterProbe` is exhaustive.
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
    }
}

fn variants_of_cluster_probe(it: &squall_cluster::ClusterProbe) {
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::Suspected;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::Failed;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::FailMessageReceived;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::FailureCleared;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ElectionStarted;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ElectionWon;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ElectionLost;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::VoteRefused;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::EpochCollision;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ClaimCorrected;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ManualFailoverRequested;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ManualFailoverReady;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ManualFailoverExpired;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ManualFailoverForced;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ManualFailoverTakeover;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::Unavailable;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ReplicaMigrated;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::AddressChanged;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::ConfigSaveFailed;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::SlotOpened;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::SlotMoved;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::SlotClosed;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::SlotMigrationStarted;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::SlotMigrationRetried;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::SlotMigrationDone;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::SlotMigrationFailed;
    let _: squall_cluster::ClusterProbe = squall_cluster::ClusterProbe::SlotMigrationCancelled;
}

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

// Left out: the whole literal. Release 0.2.0 added the field `seat`.
fn fields_of_shard_group(it: &squall_cluster::ShardGroup) {
    let _: squall_cluster::ShardGroup =
        squall_cluster::ShardGroup { shard: any::<squall_cluster::ShardId>(), leads: any::<bool>(), ..any() };
}

fn traits_of_shard_group(
    it: squall_cluster::ShardGroup,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_cluster::MigrationProtocol` is exhaustive.
fn match_migration_protocol(it: &squall_cluster::MigrationProtocol) {
    match *it {
        squall_cluster::MigrationProtocol::Squall { .. } => {}
        squall_cluster::MigrationProtocol::Redis { .. } => {}
        squall_cluster::MigrationProtocol::Valkey { .. } => {}
        squall_cluster::MigrationProtocol::Unknown { .. } => {}
    }
}

fn variants_of_migration_protocol(it: &squall_cluster::MigrationProtocol) {
    let _: squall_cluster::MigrationProtocol = squall_cluster::MigrationProtocol::Squall;
    let _: squall_cluster::MigrationProtocol =
        squall_cluster::MigrationProtocol::Redis(any::<squall_cluster::BusSecret>());
    let _: squall_cluster::MigrationProtocol = squall_cluster::MigrationProtocol::Valkey;
    let _: squall_cluster::MigrationProtocol = squall_cluster::MigrationProtocol::Unknown;
}

fn traits_of_migration_protocol(
    it: squall_cluster::MigrationProtocol,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_cluster::JobState` is exhaustive.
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
    }
}

fn variants_of_job_state(it: &squall_cluster::JobState) {
    let _: squall_cluster::JobState = squall_cluster::JobState::Waiting;
    let _: squall_cluster::JobState = squall_cluster::JobState::Connecting;
    let _: squall_cluster::JobState = squall_cluster::JobState::Establishing;
    let _: squall_cluster::JobState = squall_cluster::JobState::Cleaning;
    let _: squall_cluster::JobState = squall_cluster::JobState::Copying;
    let _: squall_cluster::JobState = squall_cluster::JobState::Pausing;
    let _: squall_cluster::JobState = squall_cluster::JobState::Granted;
    let _: squall_cluster::JobState = squall_cluster::JobState::Success;
    let _: squall_cluster::JobState = squall_cluster::JobState::Failed;
    let _: squall_cluster::JobState = squall_cluster::JobState::Cancelled;
}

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

/// `squall_cluster::JobStatus` is exhaustive.
fn fields_of_job_status(it: &squall_cluster::JobStatus) {
    let _: squall_cluster::JobStatus = squall_cluster::JobStatus {
        id: any::<squall_cluster::JobId>(),
        operation: any::<squall_cluster::Operation>(),
        slots: any::<squall_cluster::SlotSet>(),
        source: any::<squall_cluster::NodeId>(),
        target: any::<squall_cluster::NodeId>(),
        state: any::<squall_cluster::JobState>(),
        created: any::<squall_clock::Now>(),
        updated: any::<squall_clock::Now>(),
        heard: any::<squall_clock::Now>(),
        message: any::<String>(),
        retries: any::<u64>(),
        paused_ms: any::<u64>(),
    };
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

/// `squall_cluster::Operation` is exhaustive.
fn match_operation(it: &squall_cluster::Operation) {
    match *it {
        squall_cluster::Operation::Export { .. } => {}
        squall_cluster::Operation::Import { .. } => {}
    }
}

fn variants_of_operation(it: &squall_cluster::Operation) {
    let _: squall_cluster::Operation = squall_cluster::Operation::Export;
    let _: squall_cluster::Operation = squall_cluster::Operation::Import;
}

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

/// `squall_cluster::SetSlot` is exhaustive.
fn match_set_slot(it: &squall_cluster::SetSlot) {
    match *it {
        squall_cluster::SetSlot::Stable { .. } => {}
        squall_cluster::SetSlot::Migrating { .. } => {}
        squall_cluster::SetSlot::Importing { .. } => {}
        squall_cluster::SetSlot::Owner { .. } => {}
    }
}

fn variants_of_set_slot(it: &squall_cluster::SetSlot) {
    let _: squall_cluster::SetSlot = squall_cluster::SetSlot::Stable;
    let _: squall_cluster::SetSlot = squall_cluster::SetSlot::Migrating(any::<squall_cluster::NodeId>());
    let _: squall_cluster::SetSlot = squall_cluster::SetSlot::Importing(any::<squall_cluster::NodeId>());
    let _: squall_cluster::SetSlot = squall_cluster::SetSlot::Owner(any::<squall_cluster::NodeId>());
}

fn traits_of_set_slot(
    it: squall_cluster::SetSlot,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_cluster::ClusterInfo` is exhaustive.
fn fields_of_cluster_info(it: &squall_cluster::ClusterInfo) {
    let _: squall_cluster::ClusterInfo = squall_cluster::ClusterInfo {
        ok: any::<bool>(),
        slots_assigned: any::<usize>(),
        slots_ok: any::<usize>(),
        slots_pfail: any::<usize>(),
        slots_fail: any::<usize>(),
        known_nodes: any::<usize>(),
        size: any::<usize>(),
        current_epoch: any::<squall_cluster::Epoch>(),
        my_epoch: any::<squall_cluster::Epoch>(),
        sent: any::<std::collections::BTreeMap<squall_cluster::wire::MessageKind, u64>>(),
        received: any::<std::collections::BTreeMap<squall_cluster::wire::MessageKind, u64>>(),
    };
}

fn traits_of_cluster_info(
    it: squall_cluster::ClusterInfo,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_cluster::wire::MessageKind` is exhaustive.
fn match_message_kind(it: &squall_cluster::wire::MessageKind) {
    match *it {
        squall_cluster::wire::MessageKind::Ping { .. } => {}
        squall_cluster::wire::MessageKind::Pong { .. } => {}
        squall_cluster::wire::MessageKind::Meet { .. } => {}
        squall_cluster::wire::MessageKind::Fail { .. } => {}
        squall_cluster::wire::MessageKind::Publish { .. } => {}
        squall_cluster::wire::MessageKind::VoteRequest { .. } => {}
        squall_cluster::wire::MessageKind::Vote { .. } => {}
        squall_cluster::wire::MessageKind::Update { .. } => {}
        squall_cluster::wire::MessageKind::ManualFailoverStart { .. } => {}
        squall_cluster::wire::MessageKind::Module { .. } => {}
        squall_cluster::wire::MessageKind::PublishSharded { .. } => {}
        squall_cluster::wire::MessageKind::Management { .. } => {}
        squall_cluster::wire::MessageKind::Unknown { .. } => {}
    }
}

fn variants_of_message_kind(it: &squall_cluster::wire::MessageKind) {
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Ping;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Pong;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Meet;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Fail;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Publish;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::VoteRequest;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Vote;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Update;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::ManualFailoverStart;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Module;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::PublishSharded;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Management;
    let _: squall_cluster::wire::MessageKind = squall_cluster::wire::MessageKind::Unknown;
}

fn traits_of_message_kind(
    it: squall_cluster::wire::MessageKind,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

fn message_kind_all() {
    let _: [squall_cluster::wire::MessageKind; 13] = squall_cluster::wire::MessageKind::ALL;
}

fn message_kind_name(this: squall_cluster::wire::MessageKind) -> &'static str {
    squall_cluster::wire::MessageKind::name(this)
}

/// `squall_cluster::wire::NodeFlags` is exhaustive.
fn fields_of_node_flags(it: &squall_cluster::wire::NodeFlags) {
    let _: squall_cluster::wire::NodeFlags = squall_cluster::wire::NodeFlags(any::<u16>());
}

fn traits_of_node_flags(
    it: squall_cluster::wire::NodeFlags,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn node_flags_primary() {
    let _: u16 = squall_cluster::wire::NodeFlags::PRIMARY;
}

fn node_flags_replica() {
    let _: u16 = squall_cluster::wire::NodeFlags::REPLICA;
}

fn node_flags_suspected() {
    let _: u16 = squall_cluster::wire::NodeFlags::SUSPECTED;
}

fn node_flags_failed() {
    let _: u16 = squall_cluster::wire::NodeFlags::FAILED;
}

fn node_flags_myself() {
    let _: u16 = squall_cluster::wire::NodeFlags::MYSELF;
}

fn node_flags_handshake() {
    let _: u16 = squall_cluster::wire::NodeFlags::HANDSHAKE;
}

fn node_flags_no_address() {
    let _: u16 = squall_cluster::wire::NodeFlags::NO_ADDRESS;
}

fn node_flags_meet() {
    let _: u16 = squall_cluster::wire::NodeFlags::MEET;
}

fn node_flags_migrate_to() {
    let _: u16 = squall_cluster::wire::NodeFlags::MIGRATE_TO;
}

fn node_flags_no_failover() {
    let _: u16 = squall_cluster::wire::NodeFlags::NO_FAILOVER;
}

fn node_flags_reads_light() {
    let _: u16 = squall_cluster::wire::NodeFlags::READS_LIGHT;
}

fn node_flags_doubted() {
    let _: u16 = squall_cluster::wire::NodeFlags::DOUBTED;
}

fn node_flags_has(this: squall_cluster::wire::NodeFlags, flag: u16) -> bool {
    squall_cluster::wire::NodeFlags::has(this, flag)
}

fn node_flags_with(
    this: squall_cluster::wire::NodeFlags,
    flag: u16,
    set: bool,
) -> squall_cluster::wire::NodeFlags {
    squall_cluster::wire::NodeFlags::with(this, flag, set)
}

/// `squall_cluster::wire::Ports` is exhaustive.
fn fields_of_ports(it: &squall_cluster::wire::Ports) {
    let _: squall_cluster::wire::Ports =
        squall_cluster::wire::Ports { client: any::<u16>(), bus: any::<u16>(), other_client: any::<u16>() };
}

fn traits_of_ports(
    it: squall_cluster::wire::Ports,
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
+ std::hash::Hash {
    it
}

fn traits_of_ports_2<'de>(it: squall_cluster::wire::Ports) -> impl serde::Deserialize<'de> {
    it
}
