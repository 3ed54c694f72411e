//! The reachable items that `squall-node` defines, part 2.

use crate::any;

fn node_look_ahead<'i>(
    this: &mut squall_server::Node,
    inputs: impl Iterator<Item = (squall_dataset::ClientId, &'i [u8])> + Clone,
) {
    squall_server::Node::look_ahead(this, inputs)
}

fn node_take_slow_read(this: &mut squall_server::Node) -> Option<squall_commands::slow_reads::SlowRead> {
    squall_server::Node::take_slow_read(this)
}

fn node_slow_read_done(
    this: &mut squall_server::Node,
    finished: squall_commands::slow_reads::FinishedRead,
    now: squall_clock::Now,
) {
    squall_server::Node::slow_read_done(this, finished, now)
}

fn node_threads_failed(this: &mut squall_server::Node, threads: usize, reason: &str, now: squall_clock::Now) {
    squall_server::Node::threads_failed(this, threads, reason, now)
}

fn node_client_moved(this: &mut squall_server::Node, id: squall_dataset::ClientId, io_thread: usize) {
    squall_server::Node::client_moved(this, id, io_thread)
}

fn node_client_certified(
    this: &mut squall_server::Node,
    id: squall_dataset::ClientId,
    common_name: Option<&str>,
    uris: &[String],
    now: squall_clock::Now,
) {
    squall_server::Node::client_certified(this, id, common_name, uris, now)
}

fn node_client_refused(
    this: &mut squall_server::Node,
    id: squall_dataset::ClientId,
    reason: &str,
    now: squall_clock::Now,
) {
    squall_server::Node::client_refused(this, id, reason, now)
}

fn node_client_closed(this: &mut squall_server::Node, id: squall_dataset::ClientId, now: squall_clock::Now) {
    squall_server::Node::client_closed(this, id, now)
}

fn node_wants_input(this: &squall_server::Node, id: squall_dataset::ClientId) -> bool {
    squall_server::Node::wants_input(this, id)
}

fn node_reads_ahead(this: &squall_server::Node, id: squall_dataset::ClientId) -> bool {
    squall_server::Node::reads_ahead(this, id)
}

fn node_lingering(this: &squall_server::Node, id: squall_dataset::ClientId) -> squall_node::Lingering {
    squall_server::Node::lingering(this, id)
}

fn node_bytes_wanted(this: &squall_server::Node, id: squall_dataset::ClientId) -> usize {
    squall_server::Node::bytes_wanted(this, id)
}

fn node_has_output(this: &squall_server::Node, id: squall_dataset::ClientId) -> bool {
    squall_server::Node::has_output(this, id)
}

fn node_output_slices<'a>(
    this: &'a squall_server::Node,
    id: squall_dataset::ClientId,
    slices: &mut [std::io::IoSlice<'a>],
) -> usize {
    squall_server::Node::output_slices(this, id, slices)
}

fn node_output_written(
    this: &mut squall_server::Node,
    id: squall_dataset::ClientId,
    count: usize,
    now: squall_clock::Now,
) -> bool {
    squall_server::Node::output_written(this, id, count, now)
}

fn node_link_accepted(
    this: &mut squall_server::Node,
    peer: &str,
    local: &str,
    now: squall_clock::Now,
) -> squall_node::LinkId {
    squall_server::Node::link_accepted(this, peer, local, now)
}

fn node_metrics_accepted(this: &mut squall_server::Node, now: squall_clock::Now) -> squall_node::LinkId {
    squall_server::Node::metrics_accepted(this, now)
}

fn node_link_opened(
    this: &mut squall_server::Node,
    id: squall_node::LinkId,
    local: String,
    now: squall_clock::Now,
) {
    squall_server::Node::link_opened(this, id, local, now)
}

fn node_link_closed(
    this: &mut squall_server::Node,
    id: squall_node::LinkId,
    reason: &std::io::Error,
    now: squall_clock::Now,
) {
    squall_server::Node::link_closed(this, id, reason, now)
}

fn node_link_data(
    this: &mut squall_server::Node,
    id: squall_node::LinkId,
    input: &mut bytes::BytesMut,
    now: squall_clock::Now,
) {
    squall_server::Node::link_data(this, id, input, now)
}

fn node_link_bytes_wanted(this: &squall_server::Node, id: squall_node::LinkId, input_len: usize) -> usize {
    squall_server::Node::link_bytes_wanted(this, id, input_len)
}

fn node_link_output_slices<'a>(
    this: &'a squall_server::Node,
    id: squall_node::LinkId,
    slices: &mut [std::io::IoSlice<'a>],
) -> usize {
    squall_server::Node::link_output_slices(this, id, slices)
}

fn node_link_output_written(
    this: &mut squall_server::Node,
    id: squall_node::LinkId,
    count: usize,
    now: squall_clock::Now,
) {
    squall_server::Node::link_output_written(this, id, count, now)
}

fn fields_of_node_options(it: &squall_node::NodeOptions) {
    let _: squall_server::Config = it.config;
    let _: [u8; 32] = it.seed;
    let _: squall_server::ProcessInfo = it.environment;
}

fn traits_of_node_options(it: squall_node::NodeOptions) -> impl Send + Sync + Unpin {
    it
}

fn fields_of_exchange(it: &squall_node::Exchange) {
    let _: usize = it.consumed;
    let _: bool = it.has_to_wait;
    let _: bool = it.wants_input;
    let _: bool = it.reads_ahead;
    let _: usize = it.bytes_wanted;
    let _: bool = it.closes;
    let _: bool = it.is_replica;
    let _: squall_node::Lingering = it.lingering;
}

fn traits_of_exchange(
    it: squall_node::Exchange,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_lingering(it: &squall_node::Lingering) {
    match *it {
        squall_node::Lingering::No { .. } => {}
        squall_node::Lingering::ForWorkers { .. } => {}
        squall_node::Lingering::Yes { .. } => {}
        _ => {}
    }
}

fn variants_of_lingering(it: &squall_node::Lingering) {}

fn traits_of_lingering(
    it: squall_node::Lingering,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_restart(it: &squall_node::Restart) {
    let _: squall_sim::Nanos = it.delay;
    let _: bool = it.is_orderly;
}

fn traits_of_restart(
    it: squall_node::Restart,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_server::Probe` is exhaustive.
fn match_probe(it: &squall_server::Probe) {
    match *it {
        squall_server::Probe::Promoted { .. } => {}
        squall_server::Probe::Demoted { .. } => {}
        squall_server::Probe::Retargeted { .. } => {}
        squall_server::Probe::FullSyncServed { .. } => {}
        squall_server::Probe::PartialSyncGranted { .. } => {}
        squall_server::Probe::PartialSyncRefused { .. } => {}
        squall_server::Probe::Rewound { .. } => {}
        squall_server::Probe::ChainServed { .. } => {}
        squall_server::Probe::SnapshotReceived { .. } => {}
        squall_server::Probe::SnapshotDamaged { .. } => {}
        squall_server::Probe::SnapshotForeign { .. } => {}
        squall_server::Probe::MadeRoom { .. } => {}
        squall_server::Probe::SnapshotBroken { .. } => {}
        squall_server::Probe::StreamBroken { .. } => {}
        squall_server::Probe::LinkTimedOut { .. } => {}
        squall_server::Probe::HistoryRenamed { .. } => {}
        squall_server::Probe::ReplicaDropped { .. } => {}
        squall_server::Probe::HistoryRestored { .. } => {}
        squall_server::Probe::LoadFailed { .. } => {}
        squall_server::Probe::SaveDone { .. } => {}
        squall_server::Probe::SaveFailed { .. } => {}
        squall_server::Probe::SaveAborted { .. } => {}
        squall_server::Probe::LogRewritten { .. } => {}
        squall_server::Probe::LogTailCut { .. } => {}
        squall_server::Probe::LogAppendFailed { .. } => {}
        squall_server::Probe::LogSyncFailed { .. } => {}
        squall_server::Probe::LogSyncDelayed { .. } => {}
        squall_server::Probe::FailedOver { .. } => {}
        squall_server::Probe::FailoverEnded { .. } => {}
        squall_server::Probe::WaitAnswered { .. } => {}
        squall_server::Probe::WaitExpired { .. } => {}
        squall_server::Probe::WaitUnblocked { .. } => {}
        squall_server::Probe::Suspected { .. } => {}
        squall_server::Probe::Failed { .. } => {}
        squall_server::Probe::FailMessageReceived { .. } => {}
        squall_server::Probe::FailureCleared { .. } => {}
        squall_server::Probe::ElectionStarted { .. } => {}
        squall_server::Probe::ElectionWon { .. } => {}
        squall_server::Probe::ElectionLost { .. } => {}
        squall_server::Probe::VoteRefused { .. } => {}
        squall_server::Probe::EpochCollision { .. } => {}
        squall_server::Probe::ClaimCorrected { .. } => {}
        squall_server::Probe::ManualFailoverRequested { .. } => {}
        squall_server::Probe::ManualFailoverReady { .. } => {}
        squall_server::Probe::ManualFailoverExpired { .. } => {}
        squall_server::Probe::ManualFailoverForced { .. } => {}
        squall_server::Probe::ManualFailoverTakeover { .. } => {}
        squall_server::Probe::Unavailable { .. } => {}
        squall_server::Probe::ReplicaMigrated { .. } => {}
        squall_server::Probe::AddressChanged { .. } => {}
        squall_server::Probe::ConfigSaveFailed { .. } => {}
        squall_server::Probe::SlotOpened { .. } => {}
        squall_server::Probe::SlotMoved { .. } => {}
        squall_server::Probe::SlotClosed { .. } => {}
        squall_server::Probe::SlotMigrationStarted { .. } => {}
        squall_server::Probe::SlotMigrationRetried { .. } => {}
        squall_server::Probe::SlotMigrationDone { .. } => {}
        squall_server::Probe::SlotMigrationFailed { .. } => {}
        squall_server::Probe::SlotMigrationCancelled { .. } => {}
    }
}

fn variants_of_probe(it: &squall_server::Probe) {
    let _: squall_server::Probe = squall_server::Probe::Promoted;
    let _: squall_server::Probe = squall_server::Probe::Demoted;
    let _: squall_server::Probe = squall_server::Probe::Retargeted;
    let _: squall_server::Probe = squall_server::Probe::FullSyncServed;
    let _: squall_server::Probe = squall_server::Probe::PartialSyncGranted;
    let _: squall_server::Probe = squall_server::Probe::PartialSyncRefused;
    let _: squall_server::Probe = squall_server::Probe::Rewound;
    let _: squall_server::Probe = squall_server::Probe::ChainServed;
    let _: squall_server::Probe = squall_server::Probe::SnapshotReceived;
    let _: squall_server::Probe = squall_server::Probe::SnapshotDamaged;
    let _: squall_server::Probe = squall_server::Probe::SnapshotForeign;
    let _: squall_server::Probe = squall_server::Probe::MadeRoom;
    let _: squall_server::Probe = squall_server::Probe::SnapshotBroken;
    let _: squall_server::Probe = squall_server::Probe::StreamBroken;
    let _: squall_server::Probe = squall_server::Probe::LinkTimedOut;
    let _: squall_server::Probe = squall_server::Probe::HistoryRenamed;
    let _: squall_server::Probe = squall_server::Probe::ReplicaDropped;
    let _: squall_server::Probe = squall_server::Probe::HistoryRestored;
    let _: squall_server::Probe = squall_server::Probe::LoadFailed;
    let _: squall_server::Probe = squall_server::Probe::SaveDone;
    let _: squall_server::Probe = squall_server::Probe::SaveFailed;
    let _: squall_server::Probe = squall_server::Probe::SaveAborted;
    let _: squall_server::Probe = squall_server::Probe::LogRewritten;
    let _: squall_server::Probe = squall_server::Probe::LogTailCut;
    let _: squall_server::Probe = squall_server::Probe::LogAppendFailed;
    let _: squall_server::Probe = squall_server::Probe::LogSyncFailed;
    let _: squall_server::Probe = squall_server::Probe::LogSyncDelayed;
    let _: squall_server::Probe = squall_server::Probe::FailedOver;
    let _: squall_server::Probe = squall_server::Probe::FailoverEnded;
    let _: squall_server::Probe = squall_server::Probe::WaitAnswered;
    let _: squall_server::Probe = squall_server::Probe::WaitExpired;
    let _: squall_server::Probe = squall_server::Probe::WaitUnblocked;
    let _: squall_server::Probe = squall_server::Probe::Suspected;
    let _: squall_server::Probe = squall_server::Probe::Failed;
    let _: squall_server::Probe = squall_server::Probe::FailMessageReceived;
    let _: squall_server::Probe = squall_server::Probe::FailureCleared;
    let _: squall_server::Probe = squall_server::Probe::ElectionStarted;
    let _: squall_server::Probe = squall_server::Probe::ElectionWon;
    let _: squall_server::Probe = squall_server::Probe::ElectionLost;
    let _: squall_server::Probe = squall_server::Probe::VoteRefused;
    let _: squall_server::Probe = squall_server::Probe::EpochCollision;
    let _: squall_server::Probe = squall_server::Probe::ClaimCorrected;
    let _: squall_server::Probe = squall_server::Probe::ManualFailoverRequested;
    let _: squall_server::Probe = squall_server::Probe::ManualFailoverReady;
    let _: squall_server::Probe = squall_server::Probe::ManualFailoverExpired;
    let _: squall_server::Probe = squall_server::Probe::ManualFailoverForced;
    let _: squall_server::Probe = squall_server::Probe::ManualFailoverTakeover;
    let _: squall_server::Probe = squall_server::Probe::Unavailable;
    let _: squall_server::Probe = squall_server::Probe::ReplicaMigrated;
    let _: squall_server::Probe = squall_server::Probe::AddressChanged;
    let _: squall_server::Probe = squall_server::Probe::ConfigSaveFailed;
    let _: squall_server::Probe = squall_server::Probe::SlotOpened;
    let _: squall_server::Probe = squall_server::Probe::SlotMoved;
    let _: squall_server::Probe = squall_server::Probe::SlotClosed;
    let _: squall_server::Probe = squall_server::Probe::SlotMigrationStarted;
    let _: squall_server::Probe = squall_server::Probe::SlotMigrationRetried;
    let _: squall_server::Probe = squall_server::Probe::SlotMigrationDone;
    let _: squall_server::Probe = squall_server::Probe::SlotMigrationFailed;
    let _: squall_server::Probe = squall_server::Probe::SlotMigrationCancelled;
}

fn traits_of_probe(
    it: squall_server::Probe,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn probe_all() {
    let _: &[squall_server::Probe] = squall_server::Probe::ALL;
}

fn probe_name(this: squall_server::Probe) -> &'static str {
    squall_server::Probe::name(this)
}

fn probe_meaning(this: squall_server::Probe) -> &'static str {
    squall_server::Probe::meaning(this)
}

fn probe_is_of_cluster(this: squall_server::Probe) -> bool {
    squall_server::Probe::is_of_cluster(this)
}

fn traits_of_probes(
    it: squall_server::Probes,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn probes_of_cluster(turns: squall_cluster::ClusterProbes) -> squall_server::Probes {
    squall_server::Probes::of_cluster(turns)
}

fn probes_reach(this: &mut squall_server::Probes, mark: squall_server::Probe) {
    squall_server::Probes::reach(this, mark)
}

fn probes_join(this: &mut squall_server::Probes, other: squall_server::Probes) {
    squall_server::Probes::join(this, other)
}

fn probes_has(this: squall_server::Probes, mark: squall_server::Probe) -> bool {
    squall_server::Probes::has(this, mark)
}

fn probes_iter(this: squall_server::Probes) -> impl Iterator<Item = squall_server::Probe> {
    squall_server::Probes::iter(this)
}

/// `squall_server::ReplicationStatus` is exhaustive.
fn fields_of_replication_status(it: &squall_server::ReplicationStatus) {
    let _: squall_server::ReplicationStatus = squall_server::ReplicationStatus {
        is_primary: any::<bool>(),
        follows: any::<Option<String>>(),
        link_is_up: any::<bool>(),
        is_syncing: any::<bool>(),
        replid: any::<String>(),
        offset: any::<u64>(),
        full_syncs: any::<u64>(),
        partial_syncs: any::<u64>(),
        refused_partial_syncs: any::<u64>(),
        backlog_bytes: any::<u64>(),
        backlog_bytes_max: any::<u64>(),
        replicas: any::<usize>(),
    };
}

fn traits_of_replication_status(
    it: squall_server::ReplicationStatus,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}
