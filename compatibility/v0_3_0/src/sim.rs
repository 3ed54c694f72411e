//! The reachable items of `squall-sim` that are new in this release.

use crate::any;

fn any_client_for_spec<H: squall_sim::TestbedHost>(
    host: &H,
    nodes: &[String],
    workload: &squall_sim::WorkSpec,
) -> squall_sim::AnyClient<H> {
    <squall_sim::AnyClient<H>>::for_spec(host, nodes, workload)
}

fn read_memory_slack_bytes() {
    let _: u64 = squall_sim::checkers::MEMORY_SLACK_BYTES;
}

fn read_delivery_time_max() {
    let _: squall_sim::Nanos = squall_sim::checkers::DELIVERY_TIME_MAX;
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

fn history_record_transaction(
    this: &squall_sim::History,
    id: squall_sim::OpId,
    accesses: Vec<squall_sim::ListAccess>,
) {
    squall_sim::History::record_transaction(this, id, accesses)
}

fn history_transactions(
    this: &squall_sim::History,
) -> std::collections::BTreeMap<squall_sim::OpId, Vec<squall_sim::ListAccess>> {
    squall_sim::History::transactions(this)
}

fn match_list_access(it: &squall_sim::ListAccess) {
    match *it {
        squall_sim::ListAccess::Append { .. } => {}
        squall_sim::ListAccess::Read { .. } => {}
        _ => {}
    }
}

fn variants_of_list_access(it: &squall_sim::ListAccess) {
    let _: squall_sim::ListAccess =
        squall_sim::ListAccess::Append { list: any::<String>(), element: any::<u64>() };
    let _: squall_sim::ListAccess =
        squall_sim::ListAccess::Read { list: any::<String>(), elements: any::<Option<Vec<u64>>>() };
}

fn traits_of_list_access(
    it: squall_sim::ListAccess,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    it
}

fn list_access_list<'this>(this: &'this squall_sim::ListAccess) -> &'this str {
    squall_sim::ListAccess::list(this)
}

fn fields_of_named_case(it: &squall_sim::junit::NamedCase) {
    let _: String = it.suite;
    let _: String = it.name;
    let _: f64 = it.seconds;
    let _: squall_sim::junit::Status = it.status;
    let _: String = it.message;
    let _: String = it.details;
}

fn traits_of_named_case(
    it: squall_sim::junit::NamedCase,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn named_case_new(
    suite: &str,
    name: &str,
    status: squall_sim::junit::Status,
) -> squall_sim::junit::NamedCase {
    squall_sim::junit::NamedCase::new(suite, name, status)
}

fn match_status(it: &squall_sim::junit::Status) {
    match *it {
        squall_sim::junit::Status::Passed { .. } => {}
        squall_sim::junit::Status::Failed { .. } => {}
        squall_sim::junit::Status::Error { .. } => {}
        squall_sim::junit::Status::Skipped { .. } => {}
        _ => {}
    }
}

fn variants_of_status(it: &squall_sim::junit::Status) {
    let _: squall_sim::junit::Status = squall_sim::junit::Status::Passed;
    let _: squall_sim::junit::Status = squall_sim::junit::Status::Failed;
    let _: squall_sim::junit::Status = squall_sim::junit::Status::Error;
    let _: squall_sim::junit::Status = squall_sim::junit::Status::Skipped;
}

fn traits_of_status(
    it: squall_sim::junit::Status,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_render_named(cases: &[squall_sim::junit::NamedCase]) -> String {
    squall_sim::junit::render_named(cases)
}

fn match_work_kind(it: &squall_sim::WorkKind) {
    match *it {
        squall_sim::WorkKind::Registers { .. } => {}
        squall_sim::WorkKind::Counters { .. } => {}
        squall_sim::WorkKind::Transactions { .. } => {}
        squall_sim::WorkKind::Scripts { .. } => {}
        squall_sim::WorkKind::Appends { .. } => {}
        squall_sim::WorkKind::Lists { .. } => {}
        squall_sim::WorkKind::Sets { .. } => {}
        squall_sim::WorkKind::Locks { .. } => {}
        squall_sim::WorkKind::Queues { .. } => {}
        squall_sim::WorkKind::ReliableQueues { .. } => {}
        squall_sim::WorkKind::Streams { .. } => {}
        squall_sim::WorkKind::Channels { .. } => {}
        squall_sim::WorkKind::ShardChannels { .. } => {}
        squall_sim::WorkKind::MixedCommands { .. } => {}
        squall_sim::WorkKind::FencedLocks { .. } => {}
        squall_sim::WorkKind::RateLimits { .. } => {}
        squall_sim::WorkKind::Races { .. } => {}
        squall_sim::WorkKind::EditRaces { .. } => {}
        squall_sim::WorkKind::Promises { .. } => {}
        squall_sim::WorkKind::CompareAndSwap { .. } => {}
        squall_sim::WorkKind::Caches { .. } => {}
        squall_sim::WorkKind::KeyspaceEvents { .. } => {}
        squall_sim::WorkKind::Sessions { .. } => {}
        squall_sim::WorkKind::Queries { .. } => {}
        squall_sim::WorkKind::ListAppend { .. } => {}
        squall_sim::WorkKind::Namesakes { .. } => {}
        _ => {}
    }
}

fn variants_of_work_kind(it: &squall_sim::WorkKind) {
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Registers;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Counters;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Transactions;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Scripts;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Appends;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Lists;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Sets;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Locks;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Queues;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::ReliableQueues;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Streams;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Channels;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::ShardChannels;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::MixedCommands;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::FencedLocks;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::RateLimits;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Races;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::EditRaces;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Promises;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::CompareAndSwap;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Caches;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::KeyspaceEvents;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Sessions;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Queries;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::ListAppend;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Namesakes;
}

fn traits_of_work_kind(
    it: squall_sim::WorkKind,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ From<squall_sim::WorkloadKind>
+ PartialEq
+ Send
+ Sync
+ Unpin
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug {
    it
}

fn traits_of_work_kind_2<'de>(it: squall_sim::WorkKind) -> impl serde::Deserialize<'de> {
    it
}

fn work_kind_all() {
    let _: &[squall_sim::WorkKind] = squall_sim::WorkKind::ALL;
}

fn work_kind_name_and_meaning(this: squall_sim::WorkKind) -> (&'static str, &'static str) {
    squall_sim::WorkKind::name_and_meaning(this)
}

fn work_kind_is_append_only(this: squall_sim::WorkKind) -> bool {
    squall_sim::WorkKind::is_append_only(this)
}

fn work_kind_is_locking(this: squall_sim::WorkKind) -> bool {
    squall_sim::WorkKind::is_locking(this)
}

fn work_kind_is_consumed(this: squall_sim::WorkKind) -> bool {
    squall_sim::WorkKind::is_consumed(this)
}

fn work_kind_is_pubsub(this: squall_sim::WorkKind) -> bool {
    squall_sim::WorkKind::is_pubsub(this)
}

fn fields_of_work_spec(it: &squall_sim::WorkSpec) {
    let _: squall_sim::WorkKind = it.kind;
    let _: f64 = it.rate;
    let _: Vec<String> = it.write_to;
    let _: Vec<String> = it.read_from;
    let _: Option<bool> = it.cluster;
    let _: bool = it.proxy;
    let _: bool = it.own_user;
    let _: bool = it.subscribers_publish;
    let _: bool = it.replica_reads;
    let _: Option<[u16; 2]> = it.slots;
    let _: f64 = it.reads;
    let _: u32 = it.database;
    let _: u64 = it.keys;
    let _: f64 = it.skew;
    let _: bool = it.open;
    let _: squall_sim::Span = it.lease;
    let _: squall_sim::Span = it.timeout;
    let _: u32 = it.retries;
    let _: squall_sim::Size = it.value;
    let _: Option<squall_sim::WriteConfirmation> = it.wait;
    let _: u32 = it.limit;
}

fn traits_of_work_spec(
    it: squall_sim::WorkSpec,
) -> impl Clone
+ Default
+ From<squall_sim::Workload>
+ PartialEq
+ Send
+ Sync
+ Unpin
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug {
    it
}

fn traits_of_work_spec_2<'de>(it: squall_sim::WorkSpec) -> impl serde::Deserialize<'de> {
    it
}

fn work_spec_drain_time(this: &squall_sim::WorkSpec) -> Option<squall_sim::Nanos> {
    squall_sim::WorkSpec::drain_time(this)
}

fn work_spec_on_nodes(
    kind: squall_sim::WorkKind,
    nodes: Vec<String>,
    timeout_ms: u64,
) -> squall_sim::WorkSpec {
    squall_sim::WorkSpec::on_nodes(kind, nodes, timeout_ms)
}

fn work_spec_check(this: &squall_sim::WorkSpec) -> Result<(), String> {
    squall_sim::WorkSpec::check(this)
}

fn workload_client_for_spec<H: squall_sim::TestbedHost>(
    host: &H,
    number: u64,
    workload: &squall_sim::WorkSpec,
    history: &squall_sim::History,
) -> squall_sim::WorkloadClient<H> {
    <squall_sim::WorkloadClient<H>>::for_spec(host, number, workload, history)
}

fn read_lost_prolonged_key() {
    let _: &str = squall_sim::LOST_PROLONGED_KEY;
}

fn read_wrong_result() {
    let _: &str = squall_sim::WRONG_RESULT;
}

fn traits_of_workload_3(it: squall_sim::WorkSpec) -> impl From<squall_sim::Workload> {
    it
}

fn traits_of_workload_kind_3(it: squall_sim::WorkKind) -> impl From<squall_sim::WorkloadKind> {
    it
}
