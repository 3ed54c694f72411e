//! The reachable items that `squall-node` defines, part 2.

use crate::any;

fn node_report_defrag(
    this: &mut squall_server::Node,
    progress: squall_server::DefragProgress,
    elapsed: squall_sim::Nanos,
) {
    squall_server::Node::report_defrag(this, progress, elapsed)
}

fn node_report_followed_until(this: &mut squall_server::Node, unix_seconds: Option<u64>) {
    squall_server::Node::report_followed_until(this, unix_seconds)
}

fn node_config<'this>(this: &'this squall_server::Node) -> &'this squall_server::Config {
    squall_server::Node::config(this)
}

fn node_replication_status(this: &squall_server::Node) -> Option<squall_server::ReplicationStatus> {
    squall_server::Node::replication_status(this)
}

fn node_replication_history(this: &squall_server::Node) -> Option<(bool, squall_replication::History)> {
    squall_server::Node::replication_history(this)
}

fn node_unsaved_changes(this: &squall_server::Node) -> u64 {
    squall_server::Node::unsaved_changes(this)
}

fn node_changes_made(this: &squall_server::Node) -> u64 {
    squall_server::Node::changes_made(this)
}

fn node_memory_usage(this: &squall_server::Node) -> squall_server::MemoryUsage {
    squall_server::Node::memory_usage(this)
}

fn node_dataset_digest(this: &squall_server::Node) -> Option<squall_store::Digest> {
    squall_server::Node::dataset_digest(this)
}

fn node_site_info(this: &squall_server::Node) -> String {
    squall_server::Node::site_info(this)
}

fn node_intake_of_stuck_log(this: &squall_server::Node) -> Option<(u64, u64)> {
    squall_server::Node::intake_of_stuck_log(this)
}

fn node_index_names(this: &squall_server::Node) -> Vec<String> {
    squall_server::Node::index_names(this)
}

fn node_index_difference(this: &squall_server::Node) -> Option<String> {
    squall_server::Node::index_difference(this)
}

fn node_cluster<'this>(this: &'this squall_server::Node) -> Option<&'this squall_cluster::Cluster> {
    squall_server::Node::cluster(this)
}

fn node_heartbeat_message(this: &squall_server::Node) -> Option<bytes::Bytes> {
    squall_server::Node::heartbeat_message(this)
}

fn node_probes(this: &squall_server::Node) -> squall_server::Probes {
    squall_server::Node::probes(this)
}

fn node_is_loading(this: &squall_server::Node) -> bool {
    squall_server::Node::is_loading(this)
}

fn node_is_listening(this: &squall_server::Node) -> bool {
    squall_server::Node::is_listening(this)
}

fn node_is_ready(this: &squall_server::Node) -> bool {
    squall_server::Node::is_ready(this)
}

fn node_client_opened(
    this: &mut squall_server::Node,
    peer: String,
    local: String,
    now: squall_clock::Now,
) -> squall_dataset::ClientId {
    squall_server::Node::client_opened(this, peer, local, now)
}

fn node_shard_link_opened(
    this: &mut squall_server::Node,
    from: u16,
    now: squall_clock::Now,
) -> squall_dataset::ClientId {
    squall_server::Node::shard_link_opened(this, from, now)
}

fn node_shard_signal(
    this: &mut squall_server::Node,
    from: u16,
    signal: squall_node::ShardSignal,
    now: squall_clock::Now,
) {
    squall_server::Node::shard_signal(this, from, signal, now)
}

fn node_client_data(
    this: &mut squall_server::Node,
    id: squall_dataset::ClientId,
    input: &mut bytes::BytesMut,
    now: squall_clock::Now,
) {
    squall_server::Node::client_data(this, id, input, now)
}

fn node_exchange(
    this: &mut squall_server::Node,
    id: squall_dataset::ClientId,
    unsent: Option<usize>,
    input: &[u8],
    output: &mut squall_resp::OutputBatch,
    now: squall_clock::Now,
) -> squall_node::Exchange {
    squall_server::Node::exchange(this, id, unsent, input, output, now)
}

fn node_exchange_long(
    this: &mut squall_server::Node,
    id: squall_dataset::ClientId,
    unsent: Option<usize>,
    input: &bytes::Bytes,
    output: &mut squall_resp::OutputBatch,
    now: squall_clock::Now,
) -> squall_node::Exchange {
    squall_server::Node::exchange_long(this, id, unsent, input, output, now)
}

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

fn traits_of_observed_2(it: squall_server::Observed) -> impl Default + Unpin {
    it
}

fn observed_for_another_process(this: &squall_server::Observed) -> squall_server::Observed {
    squall_server::Observed::for_another_process(this)
}

fn observed_take_evicted_keys(this: &mut squall_server::Observed) -> Vec<Vec<u8>> {
    squall_server::Observed::take_evicted_keys(this)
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
    let _: bool = it.awaits_round;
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

fn fields_of_expired_between(it: &squall_node::check::ExpiredBetween) {
    let _: squall_clock::UnixMs = it.after;
    let _: squall_clock::UnixMs = it.until;
}

fn traits_of_expired_between(
    it: squall_node::check::ExpiredBetween,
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

fn fields_of_part(it: &squall_node::resharding::Part) {
    let _: bool = it.is_unsaved;
}

fn traits_of_part(it: squall_node::resharding::Part) -> impl Send + Unpin {
    it
}

fn part_key_count(this: &squall_node::resharding::Part) -> usize {
    squall_node::resharding::Part::key_count(this)
}

fn part_mark_unsaved(this: &mut squall_node::resharding::Part) {
    squall_node::resharding::Part::mark_unsaved(this)
}

fn part_belongs_to_shard(this: &squall_node::resharding::Part, index: u16, count: u16) -> bool {
    squall_node::resharding::Part::belongs_to_shard(this, index, count)
}

fn part_keep_expired(
    this: &mut squall_node::resharding::Part,
    between: squall_node::check::ExpiredBetween,
) -> u64 {
    squall_node::resharding::Part::keep_expired(this, between)
}

fn part_snapshot_slice(this: &mut squall_node::resharding::Part) -> (Vec<bytes::Bytes>, bool) {
    squall_node::resharding::Part::snapshot_slice(this)
}

fn part_abort_snapshot(this: &mut squall_node::resharding::Part) {
    squall_node::resharding::Part::abort_snapshot(this)
}

fn read_lost_values_file() {
    let _: &str = squall_server::LOST_VALUES_FILE;
}
