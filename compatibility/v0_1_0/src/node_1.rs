//! The reachable items that `squall-node` defines, part 1.

use crate::any;

/// `squall_node::DiskDone` is exhaustive.
fn fields_of_disk_done(it: &squall_node::DiskDone) {
    let _: squall_node::DiskDone = squall_node::DiskDone {
        ticket: any::<squall_node::DiskTicket>(),
        result: any::<Result<squall_node::DiskResult, squall_node::DiskError>>(),
    };
}

fn traits_of_disk_done(
    it: squall_node::DiskDone,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::DiskError` is exhaustive.
fn fields_of_disk_error(it: &squall_node::DiskError) {
    let _: squall_node::DiskError =
        squall_node::DiskError { kind: any::<std::io::ErrorKind>(), message: any::<String>() };
}

fn traits_of_disk_error(
    it: squall_node::DiskError,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::DiskOp` is exhaustive.
fn match_disk_op(it: &squall_node::DiskOp) {
    match *it {
        squall_node::DiskOp::Open { .. } => {}
        squall_node::DiskOp::Len { .. } => {}
        squall_node::DiskOp::Read { .. } => {}
        squall_node::DiskOp::Append { .. } => {}
        squall_node::DiskOp::Truncate { .. } => {}
        squall_node::DiskOp::Sync { .. } => {}
        squall_node::DiskOp::Close { .. } => {}
        squall_node::DiskOp::Rename { .. } => {}
        squall_node::DiskOp::Remove { .. } => {}
        squall_node::DiskOp::List { .. } => {}
        squall_node::DiskOp::CreateDir { .. } => {}
        squall_node::DiskOp::SyncDir { .. } => {}
    }
}

fn variants_of_disk_op(it: &squall_node::DiskOp) {
    let _: squall_node::DiskOp = squall_node::DiskOp::Open {
        file: any::<squall_node::FileId>(),
        path: any::<String>(),
        mode: any::<squall_node::OpenFor>(),
    };
    let _: squall_node::DiskOp = squall_node::DiskOp::Len { file: any::<squall_node::FileId>() };
    let _: squall_node::DiskOp = squall_node::DiskOp::Read {
        file: any::<squall_node::FileId>(),
        offset: any::<u64>(),
        len: any::<usize>(),
    };
    let _: squall_node::DiskOp =
        squall_node::DiskOp::Append { file: any::<squall_node::FileId>(), data: any::<bytes::Bytes>() };
    let _: squall_node::DiskOp =
        squall_node::DiskOp::Truncate { file: any::<squall_node::FileId>(), len: any::<u64>() };
    let _: squall_node::DiskOp = squall_node::DiskOp::Sync { file: any::<squall_node::FileId>() };
    let _: squall_node::DiskOp = squall_node::DiskOp::Close { file: any::<squall_node::FileId>() };
    let _: squall_node::DiskOp = squall_node::DiskOp::Rename { from: any::<String>(), to: any::<String>() };
    let _: squall_node::DiskOp = squall_node::DiskOp::Remove { path: any::<String>() };
    let _: squall_node::DiskOp = squall_node::DiskOp::List { path: any::<String>() };
    let _: squall_node::DiskOp = squall_node::DiskOp::CreateDir { path: any::<String>() };
    let _: squall_node::DiskOp = squall_node::DiskOp::SyncDir { path: any::<String>() };
}

fn traits_of_disk_op(
    it: squall_node::DiskOp,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

// Left out: the match without a wildcard. Release 0.2.0 added `LostValues`.
fn match_disk_owner(it: &squall_node::DiskOwner) {
    match *it {
        squall_node::DiskOwner::AclFile { .. } => {}
        squall_node::DiskOwner::AppendLog { .. } => {}
        squall_node::DiskOwner::ConfigFile { .. } => {}
        squall_node::DiskOwner::DatasetLoad { .. } => {}
        squall_node::DiskOwner::FullSync { .. } => {}
        squall_node::DiskOwner::GroupConf { .. } => {}
        squall_node::DiskOwner::LogLoad { .. } => {}
        squall_node::DiskOwner::NodesConf { .. } => {}
        squall_node::DiskOwner::SharedSettings { .. } => {}
        squall_node::DiskOwner::Snapshot { .. } => {}
        _ => {}
    }
}

fn variants_of_disk_owner(it: &squall_node::DiskOwner) {
    let _: squall_node::DiskOwner = squall_node::DiskOwner::AclFile;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::AppendLog;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::ConfigFile;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::DatasetLoad;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::FullSync;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::GroupConf;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::LogLoad;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::NodesConf;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::SharedSettings;
    let _: squall_node::DiskOwner = squall_node::DiskOwner::Snapshot;
}

fn traits_of_disk_owner(
    it: squall_node::DiskOwner,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::DiskQueue` is exhaustive.
fn match_disk_queue(it: &squall_node::DiskQueue) {
    match *it {
        squall_node::DiskQueue::Load { .. } => {}
        squall_node::DiskQueue::Snapshot { .. } => {}
        squall_node::DiskQueue::SnapshotSync { .. } => {}
        squall_node::DiskQueue::Log { .. } => {}
        squall_node::DiskQueue::LogSync { .. } => {}
        squall_node::DiskQueue::Meta { .. } => {}
    }
}

fn variants_of_disk_queue(it: &squall_node::DiskQueue) {
    let _: squall_node::DiskQueue = squall_node::DiskQueue::Load;
    let _: squall_node::DiskQueue = squall_node::DiskQueue::Snapshot;
    let _: squall_node::DiskQueue = squall_node::DiskQueue::SnapshotSync;
    let _: squall_node::DiskQueue = squall_node::DiskQueue::Log;
    let _: squall_node::DiskQueue = squall_node::DiskQueue::LogSync;
    let _: squall_node::DiskQueue = squall_node::DiskQueue::Meta;
}

fn traits_of_disk_queue(
    it: squall_node::DiskQueue,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

/// `squall_node::DiskRequest` is exhaustive.
fn fields_of_disk_request(it: &squall_node::DiskRequest) {
    let _: squall_node::DiskRequest = squall_node::DiskRequest {
        ticket: any::<squall_node::DiskTicket>(),
        queue: any::<squall_node::DiskQueue>(),
        op: any::<squall_node::DiskOp>(),
    };
}

fn traits_of_disk_request(
    it: squall_node::DiskRequest,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::DiskResult` is exhaustive.
fn match_disk_result(it: &squall_node::DiskResult) {
    match *it {
        squall_node::DiskResult::Done { .. } => {}
        squall_node::DiskResult::Len { .. } => {}
        squall_node::DiskResult::Bytes { .. } => {}
        squall_node::DiskResult::Names { .. } => {}
    }
}

fn variants_of_disk_result(it: &squall_node::DiskResult) {
    let _: squall_node::DiskResult = squall_node::DiskResult::Done;
    let _: squall_node::DiskResult = squall_node::DiskResult::Len(any::<u64>());
    let _: squall_node::DiskResult = squall_node::DiskResult::Bytes(any::<bytes::Bytes>());
    let _: squall_node::DiskResult = squall_node::DiskResult::Names(any::<Vec<String>>());
}

fn traits_of_disk_result(
    it: squall_node::DiskResult,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::DiskTicket` is exhaustive.
fn fields_of_disk_ticket(it: &squall_node::DiskTicket) {
    let _: squall_node::DiskTicket =
        squall_node::DiskTicket { owner: any::<squall_node::DiskOwner>(), number: any::<u64>() };
}

fn traits_of_disk_ticket(
    it: squall_node::DiskTicket,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

// Left out: the match without a wildcard. Release 0.2.0 added `ConnectShard` and `SignalShard`.
fn match_effect(it: &squall_node::Effect) {
    match *it {
        squall_node::Effect::Listen { .. } => {}
        squall_node::Effect::UseThreads { .. } => {}
        squall_node::Effect::RunSlowReads { .. } => {}
        squall_node::Effect::WakeClient { .. } => {}
        squall_node::Effect::CloseClient { .. } => {}
        squall_node::Effect::LoadCertificates { .. } => {}
        squall_node::Effect::Connect { .. } => {}
        squall_node::Effect::Resolve { .. } => {}
        squall_node::Effect::WakeLink { .. } => {}
        squall_node::Effect::CloseLink { .. } => {}
        squall_node::Effect::Disk { .. } => {}
        squall_node::Effect::Log { .. } => {}
        squall_node::Effect::Stall { .. } => {}
        squall_node::Effect::Exit { .. } => {}
        _ => {}
    }
}

fn variants_of_effect(it: &squall_node::Effect) {
    let _: squall_node::Effect = squall_node::Effect::Listen(any::<Vec<squall_node::ListenRequest>>());
    let _: squall_node::Effect = squall_node::Effect::UseThreads(any::<usize>());
    let _: squall_node::Effect = squall_node::Effect::RunSlowReads;
    let _: squall_node::Effect = squall_node::Effect::WakeClient(any::<squall_dataset::ClientId>());
    let _: squall_node::Effect = squall_node::Effect::CloseClient(any::<squall_dataset::ClientId>());
    let _: squall_node::Effect = squall_node::Effect::LoadCertificates(any::<Box<squall_server::Config>>());
    let _: squall_node::Effect = squall_node::Effect::Connect {
        link: any::<squall_node::LinkId>(),
        host: any::<String>(),
        port: any::<u16>(),
        source: any::<Option<String>>(),
        tls: any::<bool>(),
    };
    let _: squall_node::Effect = squall_node::Effect::Resolve(any::<String>());
    let _: squall_node::Effect = squall_node::Effect::WakeLink(any::<squall_node::LinkId>());
    let _: squall_node::Effect = squall_node::Effect::CloseLink(any::<squall_node::LinkId>());
    let _: squall_node::Effect = squall_node::Effect::Disk(any::<squall_node::DiskRequest>());
    let _: squall_node::Effect = squall_node::Effect::Log {
        level: any::<squall_server::LogLevel>(),
        role: any::<char>(),
        message: any::<String>(),
    };
    let _: squall_node::Effect = squall_node::Effect::Stall(any::<squall_sim::Nanos>());
    let _: squall_node::Effect = squall_node::Effect::Exit { status: any::<i32>() };
}

fn traits_of_effect(
    it: squall_node::Effect,
) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::FileId` is exhaustive.
fn fields_of_file_id(it: &squall_node::FileId) {
    let _: squall_node::FileId = squall_node::FileId(any::<u64>());
}

fn traits_of_file_id(
    it: squall_node::FileId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

/// `squall_node::ListenAddress` is exhaustive.
fn match_listen_address(it: &squall_node::ListenAddress) {
    match *it {
        squall_node::ListenAddress::Tcp { .. } => {}
        squall_node::ListenAddress::Unix { .. } => {}
    }
}

fn variants_of_listen_address(it: &squall_node::ListenAddress) {
    let _: squall_node::ListenAddress =
        squall_node::ListenAddress::Tcp { host: any::<String>(), port: any::<u16>(), tls: any::<bool>() };
    let _: squall_node::ListenAddress = squall_node::ListenAddress::Unix {
        path: any::<String>(),
        mode: any::<u32>(),
        group: any::<String>(),
    };
}

fn traits_of_listen_address(
    it: squall_node::ListenAddress,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    it
}

// Left out: the match without a wildcard. Release 0.2.0 added `AllShards`.
fn match_listen_for(it: &squall_node::ListenFor) {
    match *it {
        squall_node::ListenFor::Clients { .. } => {}
        squall_node::ListenFor::Bus { .. } => {}
        squall_node::ListenFor::Metrics { .. } => {}
        _ => {}
    }
}

fn variants_of_listen_for(it: &squall_node::ListenFor) {
    let _: squall_node::ListenFor = squall_node::ListenFor::Clients;
    let _: squall_node::ListenFor = squall_node::ListenFor::Bus;
    let _: squall_node::ListenFor = squall_node::ListenFor::Metrics;
}

fn traits_of_listen_for(
    it: squall_node::ListenFor,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::ListenRequest` is exhaustive.
fn fields_of_listen_request(it: &squall_node::ListenRequest) {
    let _: squall_node::ListenRequest = squall_node::ListenRequest {
        address: any::<squall_node::ListenAddress>(),
        backlog: any::<u32>(),
        keepalive: any::<Option<squall_sim::Nanos>>(),
        optional: any::<bool>(),
        purpose: any::<squall_node::ListenFor>(),
    };
}

fn traits_of_listen_request(
    it: squall_node::ListenRequest,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::OpenFor` is exhaustive.
fn match_open_for(it: &squall_node::OpenFor) {
    match *it {
        squall_node::OpenFor::Reading { .. } => {}
        squall_node::OpenFor::Appending { .. } => {}
        squall_node::OpenFor::Replacing { .. } => {}
    }
}

fn variants_of_open_for(it: &squall_node::OpenFor) {
    let _: squall_node::OpenFor = squall_node::OpenFor::Reading;
    let _: squall_node::OpenFor = squall_node::OpenFor::Appending;
    let _: squall_node::OpenFor = squall_node::OpenFor::Replacing;
}

fn traits_of_open_for(
    it: squall_node::OpenFor,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::LinkId` is exhaustive.
fn match_link_id(it: &squall_node::LinkId) {
    match *it {
        squall_node::LinkId::Bus { .. } => {}
        squall_node::LinkId::Primary { .. } => {}
        squall_node::LinkId::Shard { .. } => {}
        squall_node::LinkId::Loopback { .. } => {}
        squall_node::LinkId::Migrate { .. } => {}
        squall_node::LinkId::SlotMigration { .. } => {}
        squall_node::LinkId::Member { .. } => {}
        squall_node::LinkId::Site { .. } => {}
        squall_node::LinkId::Metrics { .. } => {}
        squall_node::LinkId::Refused { .. } => {}
    }
}

fn variants_of_link_id(it: &squall_node::LinkId) {
    let _: squall_node::LinkId = squall_node::LinkId::Bus(any::<squall_cluster::BusLink>());
    let _: squall_node::LinkId = squall_node::LinkId::Primary(any::<u64>());
    let _: squall_node::LinkId = squall_node::LinkId::Shard(any::<u64>());
    let _: squall_node::LinkId = squall_node::LinkId::Loopback(any::<u64>());
    let _: squall_node::LinkId = squall_node::LinkId::Migrate(any::<u64>());
    let _: squall_node::LinkId = squall_node::LinkId::SlotMigration(any::<u64>());
    let _: squall_node::LinkId = squall_node::LinkId::Member(any::<u64>());
    let _: squall_node::LinkId = squall_node::LinkId::Site(any::<u64>());
    let _: squall_node::LinkId = squall_node::LinkId::Metrics(any::<u64>());
    let _: squall_node::LinkId = squall_node::LinkId::Refused;
}

fn traits_of_link_id(
    it: squall_node::LinkId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

/// `squall_server::MemoryUsage` is exhaustive.
fn fields_of_memory_usage(it: &squall_server::MemoryUsage) {
    let _: squall_server::MemoryUsage = squall_server::MemoryUsage {
        dataset: any::<u64>(),
        stream: any::<u64>(),
        clients: any::<u64>(),
        bus_link: any::<u64>(),
    };
}

fn traits_of_memory_usage(
    it: squall_server::MemoryUsage,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_node(it: squall_server::Node) -> impl Unpin {
    it
}

fn node_new(options: squall_node::NodeOptions, now: squall_clock::Now) -> squall_server::Node {
    squall_server::Node::new(options, now)
}

fn node_has_effects(this: &squall_server::Node) -> bool {
    squall_server::Node::has_effects(this)
}

fn node_poll_effect(this: &mut squall_server::Node) -> Option<squall_node::Effect> {
    squall_server::Node::poll_effect(this)
}

fn node_poll_timeout(this: &squall_server::Node) -> Option<squall_sim::Mono> {
    squall_server::Node::poll_timeout(this)
}

fn node_timeout(this: &mut squall_server::Node, now: squall_clock::Now) {
    squall_server::Node::timeout(this, now)
}

fn node_disk_done(this: &mut squall_server::Node, done: squall_node::DiskDone, now: squall_clock::Now) {
    squall_server::Node::disk_done(this, done, now)
}

fn node_certificates_loaded(
    this: &mut squall_server::Node,
    outcome: Result<(), String>,
    now: squall_clock::Now,
) {
    squall_server::Node::certificates_loaded(this, outcome, now)
}

fn node_resolved(this: &mut squall_server::Node, name: &str, hosts: Vec<String>, now: squall_clock::Now) {
    squall_server::Node::resolved(this, name, hosts, now)
}

fn node_listen_failed(
    this: &mut squall_server::Node,
    request: &squall_node::ListenRequest,
    reason: &str,
    now: squall_clock::Now,
) {
    squall_server::Node::listen_failed(this, request, reason, now)
}

fn node_listened(this: &mut squall_server::Node, now: squall_clock::Now) {
    squall_server::Node::listened(this, now)
}

fn node_accept_failed(this: &mut squall_server::Node, reason: &str, now: squall_clock::Now) {
    squall_server::Node::accept_failed(this, reason, now)
}

fn node_terminate(this: &mut squall_server::Node, now: squall_clock::Now) {
    squall_server::Node::terminate(this, now)
}

fn node_interrupt(this: &mut squall_server::Node, now: squall_clock::Now) {
    squall_server::Node::interrupt(this, now)
}

fn node_restart(this: &squall_server::Node) -> Option<squall_node::Restart> {
    squall_server::Node::restart(this)
}

fn node_set_environment(this: &mut squall_server::Node, environment: squall_server::ProcessInfo) {
    squall_server::Node::set_environment(this, environment)
}

fn node_defragment(this: &mut squall_server::Node, defrag: &mut squall_server::Defrag) -> bool {
    squall_server::Node::defragment(this, defrag)
}

fn node_report_defrag(
    this: &mut squall_server::Node,
    progress: squall_server::DefragProgress,
    elapsed: squall_sim::Nanos,
) {
    squall_server::Node::report_defrag(this, progress, elapsed)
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

fn node_memory_usage(this: &squall_server::Node) -> squall_server::MemoryUsage {
    squall_server::Node::memory_usage(this)
}

fn node_dataset_digest(this: &squall_server::Node) -> Option<squall_store::Digest> {
    squall_server::Node::dataset_digest(this)
}

fn node_site_info(this: &squall_server::Node) -> String {
    squall_server::Node::site_info(this)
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
