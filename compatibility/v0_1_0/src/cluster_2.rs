//! The reachable items that `squall-cluster` defines, part 2.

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
}

fn traits_of_shard_group(
    it: squall_cluster::ShardGroup,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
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

fn traits_of_set_slot(
    it: squall_cluster::SetSlot,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_cluster_info(it: &squall_cluster::ClusterInfo) {
    let _: bool = it.ok;
    let _: usize = it.slots_assigned;
    let _: usize = it.slots_ok;
    let _: usize = it.slots_pfail;
    let _: usize = it.slots_fail;
    let _: usize = it.known_nodes;
    let _: usize = it.size;
    let _: squall_cluster::Epoch = it.current_epoch;
    let _: squall_cluster::Epoch = it.my_epoch;
    let _: std::collections::BTreeMap<squall_cluster::wire::MessageKind, u64> = it.sent;
    let _: std::collections::BTreeMap<squall_cluster::wire::MessageKind, u64> = it.received;
}

fn traits_of_cluster_info(
    it: squall_cluster::ClusterInfo,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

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
        _ => {}
    }
}

fn variants_of_message_kind(it: &squall_cluster::wire::MessageKind) {}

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

fn fields_of_node_flags(it: &squall_cluster::wire::NodeFlags) {
    let _: u16 = it.0;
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

fn fields_of_ports(it: &squall_cluster::wire::Ports) {
    let _: u16 = it.client;
    let _: u16 = it.bus;
    let _: u16 = it.other_client;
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
