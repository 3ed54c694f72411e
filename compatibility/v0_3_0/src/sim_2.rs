//! The reachable items that `squall-sim` defines, part 2.

use crate::any;

/// `squall_sim::checkers::PubSubReport` is exhaustive.
fn fields_of_pub_sub_report(it: &squall_sim::checkers::PubSubReport) {
    let _: squall_sim::checkers::PubSubReport = squall_sim::checkers::PubSubReport {
        received: any::<u64>(),
        repeated: any::<Vec<squall_sim::OpId>>(),
        reordered: any::<Vec<squall_sim::OpId>>(),
        resurrected: any::<Vec<squall_sim::OpId>>(),
        missed: any::<Vec<squall_sim::OpId>>(),
        longest_gap: any::<squall_sim::Nanos>(),
    };
}

fn traits_of_pub_sub_report(
    it: squall_sim::checkers::PubSubReport,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_check_pubsub(
    history: &[squall_sim::Operation],
    received: &[squall_sim::checkers::ReceivedMessage],
    subscriptions: &[squall_sim::checkers::Subscription],
) -> squall_sim::checkers::PubSubReport {
    squall_sim::checkers::check_pubsub(history, received, subscriptions)
}

/// `squall_sim::checkers::RateLimitReport` is exhaustive.
fn fields_of_rate_limit_report(it: &squall_sim::checkers::RateLimitReport) {
    let _: squall_sim::checkers::RateLimitReport = squall_sim::checkers::RateLimitReport {
        admitted: any::<u64>(),
        excess: any::<Vec<squall_sim::OpId>>(),
    };
}

fn traits_of_rate_limit_report(
    it: squall_sim::checkers::RateLimitReport,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_check_rate_limits(history: &[squall_sim::Operation]) -> squall_sim::checkers::RateLimitReport {
    squall_sim::checkers::check_rate_limits(history)
}

/// `squall_sim::checkers::SessionViolations` is exhaustive.
fn fields_of_session_violations(it: &squall_sim::checkers::SessionViolations) {
    let _: squall_sim::checkers::SessionViolations = squall_sim::checkers::SessionViolations {
        non_monotonic: any::<Vec<squall_sim::OpId>>(),
        missing_own_write: any::<Vec<squall_sim::OpId>>(),
    };
}

fn traits_of_session_violations(
    it: squall_sim::checkers::SessionViolations,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_check_sessions(history: &[squall_sim::Operation]) -> squall_sim::checkers::SessionViolations {
    squall_sim::checkers::check_sessions(history)
}

/// `squall_sim::checkers::StaleReads` is exhaustive.
fn fields_of_stale_reads(it: &squall_sim::checkers::StaleReads) {
    let _: squall_sim::checkers::StaleReads = squall_sim::checkers::StaleReads {
        reads: any::<u64>(),
        stale: any::<Vec<(squall_sim::OpId, squall_sim::Nanos)>>(),
    };
}

fn traits_of_stale_reads(
    it: squall_sim::checkers::StaleReads,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn stale_reads_oldest(this: &squall_sim::checkers::StaleReads) -> squall_sim::Nanos {
    squall_sim::checkers::StaleReads::oldest(this)
}

fn call_stale_reads(history: &[squall_sim::Operation]) -> squall_sim::checkers::StaleReads {
    squall_sim::checkers::stale_reads(history)
}

fn match_anomaly_kind(it: &squall_sim::checkers::AnomalyKind) {
    match *it {
        squall_sim::checkers::AnomalyKind::WriteCycle { .. } => {}
        squall_sim::checkers::AnomalyKind::CircularInformationFlow { .. } => {}
        squall_sim::checkers::AnomalyKind::SingleAntiDependency { .. } => {}
        squall_sim::checkers::AnomalyKind::AntiDependencyCycle { .. } => {}
        squall_sim::checkers::AnomalyKind::AbortedRead { .. } => {}
        squall_sim::checkers::AnomalyKind::IntermediateRead { .. } => {}
        squall_sim::checkers::AnomalyKind::Internal { .. } => {}
        squall_sim::checkers::AnomalyKind::IncompatibleOrder { .. } => {}
        squall_sim::checkers::AnomalyKind::DuplicateElement { .. } => {}
        squall_sim::checkers::AnomalyKind::UnknownElement { .. } => {}
        squall_sim::checkers::AnomalyKind::LostAppend { .. } => {}
        _ => {}
    }
}

fn variants_of_anomaly_kind(it: &squall_sim::checkers::AnomalyKind) {
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::WriteCycle;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::CircularInformationFlow;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::SingleAntiDependency;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::AntiDependencyCycle;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::AbortedRead;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::IntermediateRead;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::Internal;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::IncompatibleOrder;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::DuplicateElement;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::UnknownElement;
    let _: squall_sim::checkers::AnomalyKind = squall_sim::checkers::AnomalyKind::LostAppend;
}

fn traits_of_anomaly_kind(
    it: squall_sim::checkers::AnomalyKind,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn anomaly_kind_name_and_meaning(this: squall_sim::checkers::AnomalyKind) -> (&'static str, &'static str) {
    squall_sim::checkers::AnomalyKind::name_and_meaning(this)
}

fn fields_of_transaction_anomaly(it: &squall_sim::checkers::TransactionAnomaly) {
    let _: squall_sim::checkers::AnomalyKind = it.kind;
    let _: Option<squall_sim::checkers::TransactionOrder> = it.order;
    let _: Vec<squall_sim::OpId> = it.transactions;
    let _: Vec<String> = it.reasons;
}

fn traits_of_transaction_anomaly(
    it: squall_sim::checkers::TransactionAnomaly,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn transaction_anomaly_name(this: &squall_sim::checkers::TransactionAnomaly) -> String {
    squall_sim::checkers::TransactionAnomaly::name(this)
}

fn match_transaction_order(it: &squall_sim::checkers::TransactionOrder) {
    match *it {
        squall_sim::checkers::TransactionOrder::Process { .. } => {}
        squall_sim::checkers::TransactionOrder::RealTime { .. } => {}
        _ => {}
    }
}

fn variants_of_transaction_order(it: &squall_sim::checkers::TransactionOrder) {
    let _: squall_sim::checkers::TransactionOrder = squall_sim::checkers::TransactionOrder::Process;
    let _: squall_sim::checkers::TransactionOrder = squall_sim::checkers::TransactionOrder::RealTime;
}

fn traits_of_transaction_order(
    it: squall_sim::checkers::TransactionOrder,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_transaction_report(it: &squall_sim::checkers::TransactionReport) {
    let _: u64 = it.acknowledged;
    let _: Vec<squall_sim::checkers::TransactionAnomaly> = it.cycles;
    let _: Vec<squall_sim::checkers::TransactionAnomaly> = it.anomalies;
    let _: Vec<squall_sim::OpId> = it.lost;
}

fn traits_of_transaction_report(
    it: squall_sim::checkers::TransactionReport,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_check_transactions(
    history: &[squall_sim::Operation],
    transactions: &std::collections::BTreeMap<squall_sim::OpId, Vec<squall_sim::ListAccess>>,
    final_lists: &std::collections::BTreeMap<String, Vec<u64>>,
) -> squall_sim::checkers::TransactionReport {
    squall_sim::checkers::check_transactions(history, transactions, final_lists)
}

fn call_withdrawn_reads(history: &[squall_sim::Operation]) -> Vec<squall_sim::OpId> {
    squall_sim::checkers::withdrawn_reads(history)
}

/// `squall_sim::CallError` is exhaustive.
fn match_call_error(it: &squall_sim::CallError) {
    match *it {
        squall_sim::CallError::NotSent { .. } => {}
        squall_sim::CallError::Unanswered { .. } => {}
    }
}

fn variants_of_call_error(it: &squall_sim::CallError) {
    let _: squall_sim::CallError = squall_sim::CallError::NotSent(any::<String>());
    let _: squall_sim::CallError = squall_sim::CallError::Unanswered(any::<String>());
}

fn traits_of_call_error(
    it: squall_sim::CallError,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display
{
    it
}

fn defaults_of_client(it: squall_sim::Client) -> squall_sim::Client<squall_sim::SimHost> {
    it
}

fn client_new<H: squall_net::Host>(
    host: &H,
    nodes: Vec<squall_net::Address>,
    timeout: squall_sim::Nanos,
) -> squall_sim::Client<H> {
    <squall_sim::Client<H>>::new(host, nodes, timeout)
}

fn client_with_database<H: squall_net::Host>(
    this: squall_sim::Client<H>,
    database: u32,
) -> squall_sim::Client<H> {
    <squall_sim::Client<H>>::with_database(this, database)
}

fn client_switch_node<H: squall_net::Host>(this: &mut squall_sim::Client<H>) {
    <squall_sim::Client<H>>::switch_node(this)
}

fn client_disconnect<H: squall_net::Host>(this: &mut squall_sim::Client<H>) {
    <squall_sim::Client<H>>::disconnect(this)
}

fn client_connection_number<H: squall_net::Host>(this: &squall_sim::Client<H>) -> Option<u64> {
    <squall_sim::Client<H>>::connection_number(this)
}

async fn client_send<H: squall_net::Host>(
    this: &mut squall_sim::Client<H>,
    request: &[&[u8]],
) -> Result<(), squall_sim::CallError> {
    <squall_sim::Client<H>>::send(this, request).await
}

async fn client_receive<H: squall_net::Host>(
    this: &mut squall_sim::Client<H>,
    timeout: squall_sim::Nanos,
) -> Result<Option<squall_resp::Value>, squall_sim::CallError> {
    <squall_sim::Client<H>>::receive(this, timeout).await
}

async fn client_call<H: squall_net::Host>(
    this: &mut squall_sim::Client<H>,
    request: &[&[u8]],
) -> Result<squall_resp::Value, squall_sim::CallError> {
    <squall_sim::Client<H>>::call(this, request).await
}

async fn client_pipeline<H: squall_net::Host>(
    this: &mut squall_sim::Client<H>,
    requests: &[&[&[u8]]],
) -> Result<Vec<squall_resp::Value>, squall_sim::CallError> {
    <squall_sim::Client<H>>::pipeline(this, requests).await
}

fn client_logged_in<H: squall_sim::TestbedHost>(
    host: &H,
    nodes: Vec<squall_net::Address>,
    timeout: squall_sim::Nanos,
) -> squall_sim::Client<H> {
    <squall_sim::Client<H>>::logged_in(host, nodes, timeout)
}

fn client_current_node<H: squall_sim::TestbedHost>(this: &squall_sim::Client<H>) -> String {
    <squall_sim::Client<H>>::current_node(this)
}

fn client_connection<H: squall_net::Host>(this: &squall_sim::Client<H>) -> Option<u64> {
    <squall_sim::Client<H>>::connection(this)
}

fn client_turn_away<H: squall_net::Host>(this: &mut squall_sim::Client<H>) {
    <squall_sim::Client<H>>::turn_away(this)
}

fn client_hang_up<H: squall_net::Host>(this: &mut squall_sim::Client<H>) {
    <squall_sim::Client<H>>::hang_up(this)
}

fn client_to<H: squall_net::Host>(
    host: &H,
    nodes: Vec<squall_net::Address>,
    timeout: squall_sim::Nanos,
) -> squall_sim::Client<H> {
    <squall_sim::Client<H>>::to(host, nodes, timeout)
}

async fn client_say<H: squall_net::Host>(
    this: &mut squall_sim::Client<H>,
    request: &[&[u8]],
) -> Result<(), squall_sim::CallError> {
    <squall_sim::Client<H>>::say(this, request).await
}

async fn client_hear<H: squall_net::Host>(
    this: &mut squall_sim::Client<H>,
    timeout: squall_sim::Nanos,
) -> Result<Option<squall_resp::Value>, squall_sim::CallError> {
    <squall_sim::Client<H>>::hear(this, timeout).await
}

fn client_node<H: squall_sim::TestbedHost>(this: &squall_sim::Client<H>) -> String {
    <squall_sim::Client<H>>::node(this)
}

async fn call_with_timeout<F: Future>(
    host: &impl squall_net::Host,
    timeout: squall_sim::Nanos,
    future: F,
) -> Option<F::Output> {
    squall_sim::with_timeout::<F>(host, timeout, future).await
}

/// `squall_sim::ClockChanges` is exhaustive.
fn fields_of_clock_changes(it: &squall_sim::ClockChanges) {
    let _: squall_sim::ClockChanges =
        squall_sim::ClockChanges { jumps: any::<u32>(), drift_ppm: any::<i64>() };
}

fn traits_of_clock_changes(
    it: squall_sim::ClockChanges,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn nameless_sleep() {
    fn find<T>(_: T) -> T {
        any()
    }
    let it = find(squall_sim::World::sleep_until(any(), any()));
    fn accept(_: impl Future<Output = ()> + 'static) {}
    accept(it);
}

/// `squall_sim::BusFault` is exhaustive.
fn match_bus_fault(it: &squall_sim::BusFault) {
    match *it {
        squall_sim::BusFault::Dropped { .. } => {}
        squall_sim::BusFault::Delayed { .. } => {}
        squall_sim::BusFault::Garbled { .. } => {}
    }
}

fn variants_of_bus_fault(it: &squall_sim::BusFault) {
    let _: squall_sim::BusFault = squall_sim::BusFault::Dropped;
    let _: squall_sim::BusFault = squall_sim::BusFault::Delayed(any::<squall_sim::Nanos>());
    let _: squall_sim::BusFault = squall_sim::BusFault::Garbled;
}

fn traits_of_bus_fault(
    it: squall_sim::BusFault,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::BusMessage` is exhaustive.
fn match_bus_message(it: &squall_sim::BusMessage) {
    match *it {
        squall_sim::BusMessage::Ping { .. } => {}
        squall_sim::BusMessage::Pong { .. } => {}
        squall_sim::BusMessage::Meet { .. } => {}
        squall_sim::BusMessage::Fail { .. } => {}
        squall_sim::BusMessage::Publish { .. } => {}
        squall_sim::BusMessage::VoteRequest { .. } => {}
        squall_sim::BusMessage::Vote { .. } => {}
        squall_sim::BusMessage::Update { .. } => {}
        squall_sim::BusMessage::HandOver { .. } => {}
        squall_sim::BusMessage::Module { .. } => {}
        squall_sim::BusMessage::PublishShard { .. } => {}
    }
}

fn variants_of_bus_message(it: &squall_sim::BusMessage) {
    let _: squall_sim::BusMessage = squall_sim::BusMessage::Ping;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::Pong;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::Meet;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::Fail;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::Publish;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::VoteRequest;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::Vote;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::Update;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::HandOver;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::Module;
    let _: squall_sim::BusMessage = squall_sim::BusMessage::PublishShard;
}

fn traits_of_bus_message(
    it: squall_sim::BusMessage,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display {
    it
}

fn traits_of_bus_message_2<'de>(it: squall_sim::BusMessage) -> impl serde::Deserialize<'de> {
    it
}

/// `squall_sim::Vote` is exhaustive.
fn fields_of_vote(it: &squall_sim::Vote) {
    let _: squall_sim::Vote = squall_sim::Vote {
        at: any::<squall_sim::Mono>(),
        voter: any::<String>(),
        epoch: any::<u64>(),
        candidate: any::<String>(),
    };
}

fn traits_of_vote(
    it: squall_sim::Vote,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn defaults_of_cluster_client(
    it: squall_sim::ClusterClient,
) -> squall_sim::ClusterClient<squall_sim::SimHost> {
    it
}

fn cluster_client_new<H: squall_sim::TestbedHost>(
    host: &H,
    seeds: Vec<squall_net::Address>,
    timeout: squall_sim::Nanos,
) -> squall_sim::ClusterClient<H> {
    <squall_sim::ClusterClient<H>>::new(host, seeds, timeout)
}

fn cluster_client_with_database<H: squall_sim::TestbedHost>(
    this: squall_sim::ClusterClient<H>,
    database: u32,
) -> squall_sim::ClusterClient<H> {
    <squall_sim::ClusterClient<H>>::with_database(this, database)
}

fn cluster_client_current_node<H: squall_sim::TestbedHost>(this: &squall_sim::ClusterClient<H>) -> String {
    <squall_sim::ClusterClient<H>>::current_node(this)
}

fn cluster_client_switch_node<H: squall_sim::TestbedHost>(this: &mut squall_sim::ClusterClient<H>) {
    <squall_sim::ClusterClient<H>>::switch_node(this)
}

async fn cluster_client_pipeline<H: squall_sim::TestbedHost>(
    this: &mut squall_sim::ClusterClient<H>,
    key: &[u8],
    requests: &[&[&[u8]]],
    at_replicas: bool,
) -> Result<Vec<squall_resp::Value>, squall_sim::CallError> {
    <squall_sim::ClusterClient<H>>::pipeline(this, key, requests, at_replicas).await
}

async fn cluster_client_call_same_connection<H: squall_sim::TestbedHost>(
    this: &mut squall_sim::ClusterClient<H>,
    request: &[&[u8]],
) -> Result<squall_resp::Value, squall_sim::CallError> {
    <squall_sim::ClusterClient<H>>::call_same_connection(this, request).await
}

fn cluster_client_connection_number<H: squall_sim::TestbedHost>(
    this: &squall_sim::ClusterClient<H>,
) -> Option<u64> {
    <squall_sim::ClusterClient<H>>::connection_number(this)
}

fn cluster_client_node<H: squall_sim::TestbedHost>(this: &squall_sim::ClusterClient<H>) -> String {
    <squall_sim::ClusterClient<H>>::node(this)
}

fn cluster_client_connection<H: squall_sim::TestbedHost>(this: &squall_sim::ClusterClient<H>) -> Option<u64> {
    <squall_sim::ClusterClient<H>>::connection(this)
}

fn cluster_client_turn_away<H: squall_sim::TestbedHost>(this: &mut squall_sim::ClusterClient<H>) {
    <squall_sim::ClusterClient<H>>::turn_away(this)
}

fn cluster_client_to<H: squall_sim::TestbedHost>(
    host: &H,
    seeds: Vec<squall_net::Address>,
    timeout: squall_sim::Nanos,
) -> squall_sim::ClusterClient<H> {
    <squall_sim::ClusterClient<H>>::to(host, seeds, timeout)
}

async fn cluster_client_follow_up<H: squall_sim::TestbedHost>(
    this: &mut squall_sim::ClusterClient<H>,
    request: &[&[u8]],
) -> Result<squall_resp::Value, squall_sim::CallError> {
    <squall_sim::ClusterClient<H>>::follow_up(this, request).await
}

fn call_slot_of(key: &[u8]) -> u16 {
    squall_sim::slot_of(key)
}

/// `squall_sim::ConnectionId` is exhaustive.
fn fields_of_connection_id_2(it: &squall_sim::ConnectionId) {
    let _: squall_sim::ConnectionId = squall_sim::ConnectionId(any::<u64>());
}

fn traits_of_connection_id_2(
    it: squall_sim::ConnectionId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

/// `squall_sim::TcpKeepalive` is exhaustive.
fn fields_of_tcp_keepalive(it: &squall_sim::TcpKeepalive) {
    let _: squall_sim::TcpKeepalive = squall_sim::TcpKeepalive {
        idle: any::<squall_sim::Nanos>(),
        interval: any::<squall_sim::Nanos>(),
        probes: any::<u32>(),
    };
}

fn traits_of_tcp_keepalive(
    it: squall_sim::TcpKeepalive,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::Datagram` is exhaustive.
fn fields_of_datagram(it: &squall_sim::Datagram) {
    let _: squall_sim::Datagram = squall_sim::Datagram {
        from: any::<std::net::SocketAddrV4>(),
        to: any::<std::net::SocketAddrV4>(),
        payload: any::<Option<Vec<u8>>>(),
    };
}

fn traits_of_datagram(
    it: squall_sim::Datagram,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn datagram_refusal(this: &squall_sim::Datagram) -> Option<squall_sim::Datagram> {
    squall_sim::Datagram::refusal(this)
}

fn traits_of_sim_disk(
    it: squall_sim::SimDisk,
) -> impl Clone + Unpin + squall_net::Disk<File = squall_sim::SimFile> {
    it
}

fn traits_of_sim_file(it: squall_sim::SimFile) -> impl Clone + Unpin + squall_net::DiskFile {
    it
}

/// `squall_sim::DiskFault` is exhaustive.
fn fields_of_disk_fault(it: &squall_sim::DiskFault) {
    let _: squall_sim::DiskFault = squall_sim::DiskFault {
        latency: any::<Option<squall_sim::Span>>(),
        bandwidth: any::<Option<squall_sim::Rate>>(),
        capacity: any::<Option<squall_sim::Size>>(),
        fails: any::<Vec<squall_sim::DiskOp>>(),
        fails_on: any::<String>(),
        short_writes: any::<bool>(),
        read_only: any::<bool>(),
        stalled: any::<bool>(),
        lies_about_sync: any::<bool>(),
        loses_names: any::<bool>(),
        rots: any::<String>(),
        torn_tail: any::<squall_sim::TornTail>(),
    };
}

fn traits_of_disk_fault(
    it: squall_sim::DiskFault,
) -> impl Clone
+ Default
+ PartialEq
+ Send
+ Sync
+ Unpin
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display {
    it
}

fn traits_of_disk_fault_2<'de>(it: squall_sim::DiskFault) -> impl serde::Deserialize<'de>
where
    squall_sim::DiskFault: Default,
{
    it
}

/// `squall_sim::DiskOp` is exhaustive.
fn match_disk_op_2(it: &squall_sim::DiskOp) {
    match *it {
        squall_sim::DiskOp::Open { .. } => {}
        squall_sim::DiskOp::Len { .. } => {}
        squall_sim::DiskOp::Read { .. } => {}
        squall_sim::DiskOp::Append { .. } => {}
        squall_sim::DiskOp::Truncate { .. } => {}
        squall_sim::DiskOp::Sync { .. } => {}
        squall_sim::DiskOp::Rename { .. } => {}
        squall_sim::DiskOp::Remove { .. } => {}
        squall_sim::DiskOp::List { .. } => {}
        squall_sim::DiskOp::CreateDir { .. } => {}
        squall_sim::DiskOp::SyncDir { .. } => {}
    }
}
