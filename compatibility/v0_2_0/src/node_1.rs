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

/// `squall_node::DiskOwner` is exhaustive.
fn match_disk_owner(it: &squall_node::DiskOwner) {
    match *it {
        squall_node::DiskOwner::AclFile { .. } => {}
        squall_node::DiskOwner::AppendLog { .. } => {}
        squall_node::DiskOwner::ConfigFile { .. } => {}
        squall_node::DiskOwner::DatasetLoad { .. } => {}
        squall_node::DiskOwner::FullSync { .. } => {}
        squall_node::DiskOwner::GroupConf { .. } => {}
        squall_node::DiskOwner::LogLoad { .. } => {}
        squall_node::DiskOwner::LostValues { .. } => {}
        squall_node::DiskOwner::NodesConf { .. } => {}
        squall_node::DiskOwner::SharedSettings { .. } => {}
        squall_node::DiskOwner::Snapshot { .. } => {}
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
    let _: squall_node::DiskOwner = squall_node::DiskOwner::LostValues;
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

/// `squall_node::Effect` is exhaustive.
fn match_effect(it: &squall_node::Effect) {
    match *it {
        squall_node::Effect::Listen { .. } => {}
        squall_node::Effect::UseThreads { .. } => {}
        squall_node::Effect::RunSlowReads { .. } => {}
        squall_node::Effect::WakeClient { .. } => {}
        squall_node::Effect::CloseClient { .. } => {}
        squall_node::Effect::LoadCertificates { .. } => {}
        squall_node::Effect::Connect { .. } => {}
        squall_node::Effect::ConnectShard { .. } => {}
        squall_node::Effect::SignalShard { .. } => {}
        squall_node::Effect::Resolve { .. } => {}
        squall_node::Effect::WakeLink { .. } => {}
        squall_node::Effect::CloseLink { .. } => {}
        squall_node::Effect::Disk { .. } => {}
        squall_node::Effect::Log { .. } => {}
        squall_node::Effect::Stall { .. } => {}
        squall_node::Effect::Exit { .. } => {}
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
    let _: squall_node::Effect =
        squall_node::Effect::ConnectShard { link: any::<squall_node::LinkId>(), shard: any::<u16>() };
    let _: squall_node::Effect =
        squall_node::Effect::SignalShard { shard: any::<u16>(), signal: any::<squall_node::ShardSignal>() };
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

/// `squall_node::ListenFor` is exhaustive.
fn match_listen_for(it: &squall_node::ListenFor) {
    match *it {
        squall_node::ListenFor::Clients { .. } => {}
        squall_node::ListenFor::AllShards { .. } => {}
        squall_node::ListenFor::Bus { .. } => {}
        squall_node::ListenFor::Metrics { .. } => {}
    }
}

fn variants_of_listen_for(it: &squall_node::ListenFor) {
    let _: squall_node::ListenFor = squall_node::ListenFor::Clients;
    let _: squall_node::ListenFor = squall_node::ListenFor::AllShards;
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

/// `squall_node::Restart` is exhaustive.
fn fields_of_restart(it: &squall_node::Restart) {
    let _: squall_node::Restart = squall_node::Restart {
        delay: any::<squall_sim::Nanos>(),
        is_orderly: any::<bool>(),
        reshards: any::<bool>(),
    };
}

fn traits_of_restart(
    it: squall_node::Restart,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_node::ShardSignal` is exhaustive.
fn match_shard_signal(it: &squall_node::ShardSignal) {
    match *it {
        squall_node::ShardSignal::Engine { .. } => {}
        squall_node::ShardSignal::Started { .. } => {}
        squall_node::ShardSignal::SavePoint { .. } => {}
        squall_node::ShardSignal::ShutdownAsked { .. } => {}
        squall_node::ShardSignal::ShutdownBegun { .. } => {}
        squall_node::ShardSignal::Stopped { .. } => {}
        squall_node::ShardSignal::ShutdownCancelled { .. } => {}
    }
}

fn variants_of_shard_signal(it: &squall_node::ShardSignal) {
    let _: squall_node::ShardSignal =
        squall_node::ShardSignal::Engine(any::<squall_commands::shards::ShardMessage>());
    let _: squall_node::ShardSignal = squall_node::ShardSignal::Started;
    let _: squall_node::ShardSignal = squall_node::ShardSignal::SavePoint;
    let _: squall_node::ShardSignal = squall_node::ShardSignal::ShutdownAsked(
        any::<squall_commands::ShutdownOptions>(),
        any::<Option<squall_node::Restart>>(),
    );
    let _: squall_node::ShardSignal = squall_node::ShardSignal::ShutdownBegun {
        attempt: any::<u64>(),
        options: any::<squall_commands::ShutdownOptions>(),
    };
    let _: squall_node::ShardSignal = squall_node::ShardSignal::Stopped { attempt: any::<u64>() };
    let _: squall_node::ShardSignal = squall_node::ShardSignal::ShutdownCancelled { attempt: any::<u64>() };
}

fn traits_of_shard_signal(
    it: squall_node::ShardSignal,
) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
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

fn node_check_invariants(
    this: &squall_server::Node,
    observed: &mut squall_server::Observed,
) -> Result<(), String> {
    squall_server::Node::check_invariants(this, observed)
}

fn node_reader(config: squall_server::Config, seed: [u8; 32], now: squall_clock::Now) -> squall_server::Node {
    squall_server::Node::reader(config, seed, now)
}

fn node_with_part(
    options: squall_node::NodeOptions,
    part: Option<squall_node::resharding::Part>,
    now: squall_clock::Now,
) -> squall_server::Node {
    squall_server::Node::with_part(options, part, now)
}

fn node_exit_at_promotion(this: &mut squall_server::Node) {
    squall_server::Node::exit_at_promotion(this)
}

fn node_take_part(this: &mut squall_server::Node) -> squall_node::resharding::Part {
    squall_server::Node::take_part(this)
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

fn node_unsaved_changes(this: &squall_server::Node) -> u64 {
    squall_server::Node::unsaved_changes(this)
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
