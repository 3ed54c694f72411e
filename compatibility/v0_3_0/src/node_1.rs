//! The reachable items that `squall-node` defines, part 1.

use crate::any;

fn fields_of_disk_done(it: &squall_node::DiskDone) {
    let _: squall_node::DiskTicket = it.ticket;
    let _: Result<squall_node::DiskResult, squall_node::DiskError> = it.result;
}

fn traits_of_disk_done(
    it: squall_node::DiskDone,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_disk_error(it: &squall_node::DiskError) {
    let _: std::io::ErrorKind = it.kind;
    let _: String = it.message;
}

fn traits_of_disk_error(
    it: squall_node::DiskError,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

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
        _ => {}
    }
}

fn variants_of_disk_op(it: &squall_node::DiskOp) {
    if let squall_node::DiskOp::Open { file: field, .. } = it {
        let _: &squall_node::FileId = field;
    }
    if let squall_node::DiskOp::Open { path: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::DiskOp::Open { mode: field, .. } = it {
        let _: &squall_node::OpenFor = field;
    }
    if let squall_node::DiskOp::Len { file: field, .. } = it {
        let _: &squall_node::FileId = field;
    }
    if let squall_node::DiskOp::Read { file: field, .. } = it {
        let _: &squall_node::FileId = field;
    }
    if let squall_node::DiskOp::Read { offset: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::DiskOp::Read { len: field, .. } = it {
        let _: &usize = field;
    }
    if let squall_node::DiskOp::Append { file: field, .. } = it {
        let _: &squall_node::FileId = field;
    }
    if let squall_node::DiskOp::Append { data: field, .. } = it {
        let _: &bytes::Bytes = field;
    }
    if let squall_node::DiskOp::Truncate { file: field, .. } = it {
        let _: &squall_node::FileId = field;
    }
    if let squall_node::DiskOp::Truncate { len: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::DiskOp::Sync { file: field, .. } = it {
        let _: &squall_node::FileId = field;
    }
    if let squall_node::DiskOp::Close { file: field, .. } = it {
        let _: &squall_node::FileId = field;
    }
    if let squall_node::DiskOp::Rename { from: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::DiskOp::Rename { to: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::DiskOp::Remove { path: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::DiskOp::List { path: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::DiskOp::CreateDir { path: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::DiskOp::SyncDir { path: field, .. } = it {
        let _: &String = field;
    }
}

fn traits_of_disk_op(
    it: squall_node::DiskOp,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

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
        _ => {}
    }
}

fn variants_of_disk_owner(it: &squall_node::DiskOwner) {}

fn traits_of_disk_owner(
    it: squall_node::DiskOwner,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_disk_queue(it: &squall_node::DiskQueue) {
    match *it {
        squall_node::DiskQueue::Load { .. } => {}
        squall_node::DiskQueue::Snapshot { .. } => {}
        squall_node::DiskQueue::SnapshotSync { .. } => {}
        squall_node::DiskQueue::Log { .. } => {}
        squall_node::DiskQueue::LogSync { .. } => {}
        squall_node::DiskQueue::Meta { .. } => {}
        _ => {}
    }
}

fn variants_of_disk_queue(it: &squall_node::DiskQueue) {}

fn traits_of_disk_queue(
    it: squall_node::DiskQueue,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

fn fields_of_disk_request(it: &squall_node::DiskRequest) {
    let _: squall_node::DiskTicket = it.ticket;
    let _: squall_node::DiskQueue = it.queue;
    let _: squall_node::DiskOp = it.op;
}

fn traits_of_disk_request(
    it: squall_node::DiskRequest,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_disk_result(it: &squall_node::DiskResult) {
    match *it {
        squall_node::DiskResult::Done { .. } => {}
        squall_node::DiskResult::Len { .. } => {}
        squall_node::DiskResult::Bytes { .. } => {}
        squall_node::DiskResult::Names { .. } => {}
        _ => {}
    }
}

fn variants_of_disk_result(it: &squall_node::DiskResult) {
    if let squall_node::DiskResult::Len { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::DiskResult::Bytes { 0: field, .. } = it {
        let _: &bytes::Bytes = field;
    }
    if let squall_node::DiskResult::Names { 0: field, .. } = it {
        let _: &Vec<String> = field;
    }
}

fn traits_of_disk_result(
    it: squall_node::DiskResult,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_disk_ticket(it: &squall_node::DiskTicket) {
    let _: squall_node::DiskOwner = it.owner;
    let _: u64 = it.number;
}

fn traits_of_disk_ticket(
    it: squall_node::DiskTicket,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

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
        _ => {}
    }
}

fn variants_of_effect(it: &squall_node::Effect) {
    if let squall_node::Effect::Listen { 0: field, .. } = it {
        let _: &Vec<squall_node::ListenRequest> = field;
    }
    if let squall_node::Effect::UseThreads { 0: field, .. } = it {
        let _: &usize = field;
    }
    if let squall_node::Effect::WakeClient { 0: field, .. } = it {
        let _: &squall_dataset::ClientId = field;
    }
    if let squall_node::Effect::CloseClient { 0: field, .. } = it {
        let _: &squall_dataset::ClientId = field;
    }
    if let squall_node::Effect::LoadCertificates { 0: field, .. } = it {
        let _: &Box<squall_server::Config> = field;
    }
    if let squall_node::Effect::Connect { link: field, .. } = it {
        let _: &squall_node::LinkId = field;
    }
    if let squall_node::Effect::Connect { host: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::Effect::Connect { port: field, .. } = it {
        let _: &u16 = field;
    }
    if let squall_node::Effect::Connect { source: field, .. } = it {
        let _: &Option<String> = field;
    }
    if let squall_node::Effect::Connect { tls: field, .. } = it {
        let _: &bool = field;
    }
    if let squall_node::Effect::ConnectShard { link: field, .. } = it {
        let _: &squall_node::LinkId = field;
    }
    if let squall_node::Effect::ConnectShard { shard: field, .. } = it {
        let _: &u16 = field;
    }
    if let squall_node::Effect::SignalShard { shard: field, .. } = it {
        let _: &u16 = field;
    }
    if let squall_node::Effect::SignalShard { signal: field, .. } = it {
        let _: &squall_node::ShardSignal = field;
    }
    if let squall_node::Effect::Resolve { 0: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::Effect::WakeLink { 0: field, .. } = it {
        let _: &squall_node::LinkId = field;
    }
    if let squall_node::Effect::CloseLink { 0: field, .. } = it {
        let _: &squall_node::LinkId = field;
    }
    if let squall_node::Effect::Disk { 0: field, .. } = it {
        let _: &squall_node::DiskRequest = field;
    }
    if let squall_node::Effect::Log { level: field, .. } = it {
        let _: &squall_server::LogLevel = field;
    }
    if let squall_node::Effect::Log { role: field, .. } = it {
        let _: &char = field;
    }
    if let squall_node::Effect::Log { message: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::Effect::Stall { 0: field, .. } = it {
        let _: &squall_sim::Nanos = field;
    }
    if let squall_node::Effect::Exit { status: field, .. } = it {
        let _: &i32 = field;
    }
}

fn traits_of_effect(
    it: squall_node::Effect,
) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_file_id(it: &squall_node::FileId) {
    let _: u64 = it.0;
}

fn traits_of_file_id(
    it: squall_node::FileId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

fn match_listen_address(it: &squall_node::ListenAddress) {
    match *it {
        squall_node::ListenAddress::Tcp { .. } => {}
        squall_node::ListenAddress::Unix { .. } => {}
        _ => {}
    }
}

fn variants_of_listen_address(it: &squall_node::ListenAddress) {
    if let squall_node::ListenAddress::Tcp { host: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::ListenAddress::Tcp { port: field, .. } = it {
        let _: &u16 = field;
    }
    if let squall_node::ListenAddress::Tcp { tls: field, .. } = it {
        let _: &bool = field;
    }
    if let squall_node::ListenAddress::Unix { path: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::ListenAddress::Unix { mode: field, .. } = it {
        let _: &u32 = field;
    }
    if let squall_node::ListenAddress::Unix { group: field, .. } = it {
        let _: &String = field;
    }
}

fn traits_of_listen_address(
    it: squall_node::ListenAddress,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    it
}

fn match_listen_for(it: &squall_node::ListenFor) {
    match *it {
        squall_node::ListenFor::Clients { .. } => {}
        squall_node::ListenFor::AllShards { .. } => {}
        squall_node::ListenFor::Bus { .. } => {}
        squall_node::ListenFor::Metrics { .. } => {}
        _ => {}
    }
}

fn variants_of_listen_for(it: &squall_node::ListenFor) {}

fn traits_of_listen_for(
    it: squall_node::ListenFor,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_listen_request(it: &squall_node::ListenRequest) {
    let _: squall_node::ListenAddress = it.address;
    let _: u32 = it.backlog;
    let _: Option<squall_sim::Nanos> = it.keepalive;
    let _: bool = it.optional;
    let _: squall_node::ListenFor = it.purpose;
}

fn traits_of_listen_request(
    it: squall_node::ListenRequest,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_open_for(it: &squall_node::OpenFor) {
    match *it {
        squall_node::OpenFor::Reading { .. } => {}
        squall_node::OpenFor::Appending { .. } => {}
        squall_node::OpenFor::Replacing { .. } => {}
        _ => {}
    }
}

fn variants_of_open_for(it: &squall_node::OpenFor) {}

fn traits_of_open_for(
    it: squall_node::OpenFor,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_restart(it: &squall_node::Restart) {
    let _: squall_sim::Nanos = it.delay;
    let _: bool = it.is_orderly;
    let _: bool = it.reshards;
}

fn traits_of_restart(
    it: squall_node::Restart,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn match_shard_signal(it: &squall_node::ShardSignal) {
    match *it {
        squall_node::ShardSignal::Engine { .. } => {}
        squall_node::ShardSignal::Started { .. } => {}
        squall_node::ShardSignal::SavePoint { .. } => {}
        squall_node::ShardSignal::ShutdownAsked { .. } => {}
        squall_node::ShardSignal::ShutdownBegun { .. } => {}
        squall_node::ShardSignal::Stopped { .. } => {}
        squall_node::ShardSignal::ShutdownCancelled { .. } => {}
        _ => {}
    }
}

fn variants_of_shard_signal(it: &squall_node::ShardSignal) {
    if let squall_node::ShardSignal::Engine { 0: field, .. } = it {
        let _: &squall_commands::shards::ShardMessage = field;
    }
    if let squall_node::ShardSignal::ShutdownAsked { 0: field, .. } = it {
        let _: &squall_commands::ShutdownOptions = field;
    }
    if let squall_node::ShardSignal::ShutdownAsked { 1: field, .. } = it {
        let _: &Option<squall_node::Restart> = field;
    }
    if let squall_node::ShardSignal::ShutdownBegun { attempt: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::ShardSignal::ShutdownBegun { options: field, .. } = it {
        let _: &squall_commands::ShutdownOptions = field;
    }
    if let squall_node::ShardSignal::Stopped { attempt: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::ShardSignal::ShutdownCancelled { attempt: field, .. } = it {
        let _: &u64 = field;
    }
}

fn traits_of_shard_signal(
    it: squall_node::ShardSignal,
) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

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
        _ => {}
    }
}

fn variants_of_link_id(it: &squall_node::LinkId) {
    if let squall_node::LinkId::Bus { 0: field, .. } = it {
        let _: &squall_cluster::BusLink = field;
    }
    if let squall_node::LinkId::Primary { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::LinkId::Shard { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::LinkId::Loopback { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::LinkId::Migrate { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::LinkId::SlotMigration { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::LinkId::Member { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::LinkId::Site { 0: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::LinkId::Metrics { 0: field, .. } = it {
        let _: &u64 = field;
    }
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
