//! The reachable items that `squall-sim` defines, part 1.

use crate::any;

/// `squall_sim::AnyClient` is exhaustive.
fn match_any_client<H: squall_net::Host>(it: &squall_sim::AnyClient<H>) {
    match *it {
        squall_sim::AnyClient::NodeList { .. } => {}
        squall_sim::AnyClient::Cluster { .. } => {}
    }
}

fn variants_of_any_client<H: squall_net::Host>(it: &squall_sim::AnyClient<H>) {
    let _: squall_sim::AnyClient<H> = squall_sim::AnyClient::NodeList(any::<squall_sim::Client<H>>());
    let _: squall_sim::AnyClient<H> = squall_sim::AnyClient::Cluster(any::<squall_sim::ClusterClient<H>>());
}

fn defaults_of_any_client(it: squall_sim::AnyClient) -> squall_sim::AnyClient<squall_sim::SimHost> {
    it
}

fn any_client_for_workload<H: squall_sim::TestbedHost>(
    host: &H,
    nodes: &[String],
    workload: &squall_sim::Workload,
) -> squall_sim::AnyClient<H> {
    <squall_sim::AnyClient<H>>::for_workload(host, nodes, workload)
}

fn any_client_for_spec<H: squall_sim::TestbedHost>(
    host: &H,
    nodes: &[String],
    workload: &squall_sim::WorkSpec,
) -> squall_sim::AnyClient<H> {
    <squall_sim::AnyClient<H>>::for_spec(host, nodes, workload)
}

fn any_client_new<H: squall_sim::TestbedHost>(
    host: &H,
    nodes: &[String],
    timeout: squall_sim::Nanos,
    is_clustered: bool,
    database: u32,
) -> squall_sim::AnyClient<H> {
    <squall_sim::AnyClient<H>>::new(host, nodes, timeout, is_clustered, database)
}

fn any_client_current_node<H: squall_sim::TestbedHost>(this: &squall_sim::AnyClient<H>) -> String {
    <squall_sim::AnyClient<H>>::current_node(this)
}

fn any_client_redirected_to<H: squall_sim::TestbedHost>(this: &squall_sim::AnyClient<H>) -> Option<String> {
    <squall_sim::AnyClient<H>>::redirected_to(this)
}

fn any_client_switch_node<H: squall_sim::TestbedHost>(this: &mut squall_sim::AnyClient<H>) {
    <squall_sim::AnyClient<H>>::switch_node(this)
}

fn any_client_connection_number<H: squall_sim::TestbedHost>(this: &squall_sim::AnyClient<H>) -> Option<u64> {
    <squall_sim::AnyClient<H>>::connection_number(this)
}

fn any_client_attempts_max<H: squall_sim::TestbedHost>(
    this: &squall_sim::AnyClient<H>,
    listed: usize,
) -> usize {
    <squall_sim::AnyClient<H>>::attempts_max(this, listed)
}

async fn any_client_pipeline<H: squall_sim::TestbedHost>(
    this: &mut squall_sim::AnyClient<H>,
    key: &[u8],
    requests: &[&[&[u8]]],
    at_replicas: bool,
) -> Result<Vec<squall_resp::Value>, squall_sim::CallError> {
    <squall_sim::AnyClient<H>>::pipeline(this, key, requests, at_replicas).await
}

async fn any_client_call_same_connection<H: squall_sim::TestbedHost>(
    this: &mut squall_sim::AnyClient<H>,
    request: &[&[u8]],
) -> Result<squall_resp::Value, squall_sim::CallError> {
    <squall_sim::AnyClient<H>>::call_same_connection(this, request).await
}

fn any_client_node<H: squall_sim::TestbedHost>(this: &squall_sim::AnyClient<H>) -> String {
    <squall_sim::AnyClient<H>>::node(this)
}

fn any_client_served_by<H: squall_sim::TestbedHost>(this: &squall_sim::AnyClient<H>) -> Option<String> {
    <squall_sim::AnyClient<H>>::served_by(this)
}

fn any_client_connection<H: squall_sim::TestbedHost>(this: &squall_sim::AnyClient<H>) -> Option<u64> {
    <squall_sim::AnyClient<H>>::connection(this)
}

fn any_client_tries<H: squall_sim::TestbedHost>(this: &squall_sim::AnyClient<H>, listed: usize) -> usize {
    <squall_sim::AnyClient<H>>::tries(this, listed)
}

fn any_client_turn_away<H: squall_sim::TestbedHost>(this: &mut squall_sim::AnyClient<H>) {
    <squall_sim::AnyClient<H>>::turn_away(this)
}

fn any_client_to<H: squall_sim::TestbedHost>(
    host: &H,
    nodes: &[String],
    workload: &squall_sim::Workload,
) -> squall_sim::AnyClient<H> {
    <squall_sim::AnyClient<H>>::to(host, nodes, workload)
}

async fn any_client_follow_up<H: squall_sim::TestbedHost>(
    this: &mut squall_sim::AnyClient<H>,
    request: &[&[u8]],
) -> Result<squall_resp::Value, squall_sim::CallError> {
    <squall_sim::AnyClient<H>>::follow_up(this, request).await
}

/// `squall_sim::checkers::AtomicityViolations` is exhaustive.
fn fields_of_atomicity_violations(it: &squall_sim::checkers::AtomicityViolations) {
    let _: squall_sim::checkers::AtomicityViolations = squall_sim::checkers::AtomicityViolations {
        observed: any::<Vec<squall_sim::OpId>>(),
        at_end: any::<Vec<String>>(),
    };
}

fn traits_of_atomicity_violations(
    it: squall_sim::checkers::AtomicityViolations,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn atomicity_violations_count(this: &squall_sim::checkers::AtomicityViolations) -> u64 {
    squall_sim::checkers::AtomicityViolations::count(this)
}

fn call_check_atomicity(
    history: &[squall_sim::Operation],
    final_data: &squall_sim::FinalData,
) -> squall_sim::checkers::AtomicityViolations {
    squall_sim::checkers::check_atomicity(history, final_data)
}

/// `squall_sim::checkers::ClusterView` is exhaustive.
fn fields_of_cluster_view(it: &squall_sim::checkers::ClusterView) {
    let _: squall_sim::checkers::ClusterView = squall_sim::checkers::ClusterView {
        myself: any::<String>(),
        ok: any::<bool>(),
        current_epoch: any::<u64>(),
        members: any::<std::collections::BTreeMap<String, squall_sim::checkers::Member>>(),
    };
}

fn traits_of_cluster_view(
    it: squall_sim::checkers::ClusterView,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn cluster_view_parse(info: &str, nodes: &str) -> Option<squall_sim::checkers::ClusterView> {
    squall_sim::checkers::ClusterView::parse(info, nodes)
}

fn cluster_view_own_member<'this>(
    this: &'this squall_sim::checkers::ClusterView,
) -> &'this squall_sim::checkers::Member {
    squall_sim::checkers::ClusterView::own_member(this)
}

fn cluster_view_owner<'this>(
    this: &'this squall_sim::checkers::ClusterView,
    slot: u16,
) -> Option<&'this str> {
    squall_sim::checkers::ClusterView::owner(this, slot)
}

fn cluster_view_slots_owned(this: &squall_sim::checkers::ClusterView) -> u64 {
    squall_sim::checkers::ClusterView::slots_owned(this)
}

fn cluster_view_difference(
    this: &squall_sim::checkers::ClusterView,
    others: &squall_sim::checkers::ClusterView,
) -> Option<String> {
    squall_sim::checkers::ClusterView::difference(this, others)
}

/// `squall_sim::checkers::Member` is exhaustive.
fn fields_of_member_2(it: &squall_sim::checkers::Member) {
    let _: squall_sim::checkers::Member = squall_sim::checkers::Member {
        address: any::<String>(),
        is_primary: any::<bool>(),
        primary: any::<Option<String>>(),
        is_suspected: any::<bool>(),
        is_failed: any::<bool>(),
        is_unconfirmed: any::<bool>(),
        epoch: any::<u64>(),
        slots: any::<Vec<(u16, u16)>>(),
        open_slots: any::<Vec<u16>>(),
    };
}

fn traits_of_member_2(
    it: squall_sim::checkers::Member,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::checkers::ObservedView` is exhaustive.
fn fields_of_observed_view(it: &squall_sim::checkers::ObservedView) {
    let _: squall_sim::checkers::ObservedView = squall_sim::checkers::ObservedView {
        at: any::<squall_sim::Mono>(),
        node: any::<String>(),
        view: any::<squall_sim::checkers::ClusterView>(),
    };
}

fn traits_of_observed_view(
    it: squall_sim::checkers::ObservedView,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_double_votes(votes: &[squall_sim::Vote]) -> Vec<(String, u64)> {
    squall_sim::checkers::double_votes(votes)
}

fn call_epoch_conflicts(views: &[squall_sim::checkers::ObservedView]) -> Vec<(u16, u64, String, String)> {
    squall_sim::checkers::epoch_conflicts(views)
}

fn call_info_fields(text: &str) -> impl Iterator<Item = (&str, &str)> {
    squall_sim::checkers::info_fields(text)
}

fn call_owner_conflicts(views: &[squall_sim::checkers::ObservedView]) -> Vec<(String, String, u16)> {
    squall_sim::checkers::owner_conflicts(views)
}

fn call_replicas_of_replicas(views: &[squall_sim::checkers::ObservedView]) -> Vec<(String, String)> {
    squall_sim::checkers::replicas_of_replicas(views)
}

fn call_replication_cycles(views: &[squall_sim::checkers::ObservedView]) -> Vec<(String, String)> {
    squall_sim::checkers::replication_cycles(views)
}

fn call_unexpected_members(
    views: &[squall_sim::checkers::ObservedView],
    known: &std::collections::BTreeSet<String>,
) -> std::collections::BTreeSet<String> {
    squall_sim::checkers::unexpected_members(views, known)
}

/// `squall_sim::checkers::DeliveryReport` is exhaustive.
fn fields_of_delivery_report(it: &squall_sim::checkers::DeliveryReport) {
    let _: squall_sim::checkers::DeliveryReport = squall_sim::checkers::DeliveryReport {
        delivered: any::<u64>(),
        repeated: any::<Vec<squall_sim::OpId>>(),
        claimed_again: any::<u64>(),
        missing: any::<Vec<squall_sim::OpId>>(),
        resurrected: any::<Vec<squall_sim::OpId>>(),
    };
}

fn traits_of_delivery_report(
    it: squall_sim::checkers::DeliveryReport,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_check_deliveries(
    history: &[squall_sim::Operation],
    final_data: &squall_sim::FinalData,
) -> squall_sim::checkers::DeliveryReport {
    squall_sim::checkers::check_deliveries(history, final_data)
}

/// `squall_sim::checkers::DatasetSample` is exhaustive.
fn fields_of_dataset_sample(it: &squall_sim::checkers::DatasetSample) {
    let _: squall_sim::checkers::DatasetSample = squall_sim::checkers::DatasetSample {
        node: any::<String>(),
        replid: any::<String>(),
        offset: any::<u64>(),
        digest: any::<String>(),
    };
}

fn traits_of_dataset_sample(
    it: squall_sim::checkers::DatasetSample,
) -> impl Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::checkers::Divergence` is exhaustive.
fn fields_of_divergence(it: &squall_sim::checkers::Divergence) {
    let _: squall_sim::checkers::Divergence = squall_sim::checkers::Divergence {
        one: any::<squall_sim::checkers::DatasetSample>(),
        other: any::<squall_sim::checkers::DatasetSample>(),
    };
}

fn traits_of_divergence(
    it: squall_sim::checkers::Divergence,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_find_divergences(
    samples: &[squall_sim::checkers::DatasetSample],
) -> Vec<squall_sim::checkers::Divergence> {
    squall_sim::checkers::find_divergences(samples)
}

/// `squall_sim::checkers::FencingReport` is exhaustive.
fn fields_of_fencing_report(it: &squall_sim::checkers::FencingReport) {
    let _: squall_sim::checkers::FencingReport = squall_sim::checkers::FencingReport {
        fenced: any::<Vec<squall_sim::OpId>>(),
        violations: any::<Vec<squall_sim::OpId>>(),
    };
}

fn traits_of_fencing_report(
    it: squall_sim::checkers::FencingReport,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_check_fencing(history: &[squall_sim::Operation]) -> squall_sim::checkers::FencingReport {
    squall_sim::checkers::check_fencing(history)
}

/// `squall_sim::checkers::Linearizability` is exhaustive.
fn match_linearizability(it: &squall_sim::checkers::Linearizability) {
    match *it {
        squall_sim::checkers::Linearizability::Linearizable { .. } => {}
        squall_sim::checkers::Linearizability::Violated { .. } => {}
        squall_sim::checkers::Linearizability::Undecided { .. } => {}
    }
}

fn variants_of_linearizability(it: &squall_sim::checkers::Linearizability) {
    let _: squall_sim::checkers::Linearizability = squall_sim::checkers::Linearizability::Linearizable;
    let _: squall_sim::checkers::Linearizability =
        squall_sim::checkers::Linearizability::Violated { first_unexplained: any::<squall_sim::OpId>() };
    let _: squall_sim::checkers::Linearizability =
        squall_sim::checkers::Linearizability::Undecided { steps: any::<u64>() };
}

fn traits_of_linearizability(
    it: squall_sim::checkers::Linearizability,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_linearizable(history: &[squall_sim::Operation]) -> squall_sim::checkers::Linearizability {
    squall_sim::checkers::linearizable(history)
}

fn call_linearizable_keys(
    history: &[squall_sim::Operation],
) -> std::collections::BTreeMap<String, squall_sim::checkers::Linearizability> {
    squall_sim::checkers::linearizable_keys(history)
}

/// `squall_sim::checkers::LockOverlap` is exhaustive.
fn fields_of_lock_overlap(it: &squall_sim::checkers::LockOverlap) {
    let _: squall_sim::checkers::LockOverlap = squall_sim::checkers::LockOverlap {
        one: any::<squall_sim::checkers::LockHold>(),
        other: any::<squall_sim::checkers::LockHold>(),
        length: any::<squall_sim::Nanos>(),
    };
}

fn traits_of_lock_overlap(
    it: squall_sim::checkers::LockOverlap,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_lock_overlaps(holds: &[squall_sim::checkers::LockHold]) -> Vec<squall_sim::checkers::LockOverlap> {
    squall_sim::checkers::lock_overlaps(holds)
}

/// `squall_sim::checkers::LostWrites` is exhaustive.
fn fields_of_lost_writes(it: &squall_sim::checkers::LostWrites) {
    let _: squall_sim::checkers::LostWrites = squall_sim::checkers::LostWrites {
        acknowledged: any::<u64>(),
        lost: any::<Vec<squall_sim::OpId>>(),
        window: any::<Option<(squall_sim::Mono, squall_sim::Mono)>>(),
        duplicated: any::<Vec<squall_sim::OpId>>(),
        resurrected: any::<Vec<squall_sim::OpId>>(),
        increments_lost: any::<u64>(),
        increments_excess: any::<u64>(),
    };
}

fn traits_of_lost_writes(
    it: squall_sim::checkers::LostWrites,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn lost_writes_window_length(this: &squall_sim::checkers::LostWrites) -> squall_sim::Nanos {
    squall_sim::checkers::LostWrites::window_length(this)
}

fn call_lost_writes(
    history: &[squall_sim::Operation],
    final_data: &squall_sim::FinalData,
) -> squall_sim::checkers::LostWrites {
    squall_sim::checkers::lost_writes(history, final_data)
}

fn read_memory_slack_bytes() {
    let _: u64 = squall_sim::checkers::MEMORY_SLACK_BYTES;
}

/// `squall_sim::checkers::MemoryLimitViolation` is exhaustive.
fn fields_of_memory_limit_violation(it: &squall_sim::checkers::MemoryLimitViolation) {
    let _: squall_sim::checkers::MemoryLimitViolation = squall_sim::checkers::MemoryLimitViolation {
        at: any::<squall_sim::Mono>(),
        node: any::<String>(),
        what: any::<&'static str>(),
        bytes: any::<u64>(),
        bytes_max: any::<u64>(),
    };
}

fn traits_of_memory_limit_violation(
    it: squall_sim::checkers::MemoryLimitViolation,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::checkers::MemoryReport` is exhaustive.
fn fields_of_memory_report(it: &squall_sim::checkers::MemoryReport) {
    let _: squall_sim::checkers::MemoryReport = squall_sim::checkers::MemoryReport {
        peak_dataset: any::<u64>(),
        peak_backlog: any::<u64>(),
        peak_buffers: any::<u64>(),
        peak_bus_link: any::<u64>(),
        violations: any::<Vec<squall_sim::checkers::MemoryLimitViolation>>(),
    };
}

fn traits_of_memory_report(
    it: squall_sim::checkers::MemoryReport,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::checkers::MemorySample` is exhaustive.
fn fields_of_memory_sample(it: &squall_sim::checkers::MemorySample) {
    let _: squall_sim::checkers::MemorySample = squall_sim::checkers::MemorySample {
        at: any::<squall_sim::Mono>(),
        node: any::<String>(),
        dataset: any::<u64>(),
        dataset_max: any::<u64>(),
        backlog: any::<u64>(),
        backlog_max: any::<u64>(),
        stream: any::<u64>(),
        replica_output_max: any::<u64>(),
        clients: any::<u64>(),
        bus_link: any::<u64>(),
        bus_link_max: any::<u64>(),
    };
}

fn traits_of_memory_sample(
    it: squall_sim::checkers::MemorySample,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_check_memory(samples: &[squall_sim::checkers::MemorySample]) -> squall_sim::checkers::MemoryReport {
    squall_sim::checkers::check_memory(samples)
}

/// `squall_sim::checkers::ImpossibleOffset` is exhaustive.
fn fields_of_impossible_offset(it: &squall_sim::checkers::ImpossibleOffset) {
    let _: squall_sim::checkers::ImpossibleOffset = squall_sim::checkers::ImpossibleOffset {
        earlier: any::<squall_sim::checkers::OffsetSample>(),
        later: any::<squall_sim::checkers::OffsetSample>(),
    };
}

fn traits_of_impossible_offset(
    it: squall_sim::checkers::ImpossibleOffset,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::checkers::OffsetSample` is exhaustive.
fn fields_of_offset_sample(it: &squall_sim::checkers::OffsetSample) {
    let _: squall_sim::checkers::OffsetSample = squall_sim::checkers::OffsetSample {
        at: any::<squall_sim::Mono>(),
        answered: any::<squall_sim::Mono>(),
        node: any::<String>(),
        start: any::<u32>(),
        is_primary: any::<bool>(),
        replid: any::<String>(),
        offset: any::<u64>(),
    };
}

fn traits_of_offset_sample(
    it: squall_sim::checkers::OffsetSample,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_impossible_offsets(
    positions: &[squall_sim::checkers::OffsetSample],
) -> Vec<squall_sim::checkers::ImpossibleOffset> {
    squall_sim::checkers::impossible_offsets(positions)
}

fn alias_channels(it: squall_sim::checkers::Channels) -> squall_sim::checkers::PubSubReport {
    it
}

fn alias_deliveries(it: squall_sim::checkers::Deliveries) -> squall_sim::checkers::DeliveryReport {
    it
}

fn alias_heard(it: squall_sim::checkers::Heard) -> squall_sim::checkers::ReceivedMessage {
    it
}

fn alias_hold(it: squall_sim::checkers::Hold) -> squall_sim::checkers::LockHold {
    it
}

fn alias_memory(it: squall_sim::checkers::Memory) -> squall_sim::checkers::MemoryReport {
    it
}

fn alias_node_sample(it: squall_sim::checkers::NodeSample) -> squall_sim::checkers::DatasetSample {
    it
}

fn alias_overgrown(it: squall_sim::checkers::Overgrown) -> squall_sim::checkers::MemoryLimitViolation {
    it
}

fn alias_position(it: squall_sim::checkers::Position) -> squall_sim::checkers::OffsetSample {
    it
}

fn alias_session_reads(it: squall_sim::checkers::SessionReads) -> squall_sim::checkers::SessionViolations {
    it
}

fn alias_shared_hold(it: squall_sim::checkers::SharedHold) -> squall_sim::checkers::LockOverlap {
    it
}

fn alias_sighting(it: squall_sim::checkers::Sighting) -> squall_sim::checkers::ObservedView {
    it
}

fn alias_torn(it: squall_sim::checkers::Torn) -> squall_sim::checkers::AtomicityViolations {
    it
}

fn alias_verdict(it: squall_sim::checkers::Verdict) -> squall_sim::checkers::Linearizability {
    it
}

fn alias_view(it: squall_sim::checkers::View) -> squall_sim::checkers::ClusterView {
    it
}

fn call_chains(views: &[squall_sim::checkers::ObservedView]) -> Vec<(String, String)> {
    squall_sim::checkers::chains(views)
}

fn call_channels(
    history: &[squall_sim::Operation],
    received: &[squall_sim::checkers::ReceivedMessage],
    subscriptions: &[squall_sim::checkers::Subscription],
) -> squall_sim::checkers::PubSubReport {
    squall_sim::checkers::channels(history, received, subscriptions)
}

fn call_cycles(views: &[squall_sim::checkers::ObservedView]) -> Vec<(String, String)> {
    squall_sim::checkers::cycles(views)
}

fn call_deliveries(
    history: &[squall_sim::Operation],
    data: &squall_sim::FinalData,
) -> squall_sim::checkers::DeliveryReport {
    squall_sim::checkers::deliveries(history, data)
}

fn call_diverging(samples: &[squall_sim::checkers::DatasetSample]) -> Vec<squall_sim::checkers::Divergence> {
    squall_sim::checkers::diverging(samples)
}

fn call_memory(samples: &[squall_sim::checkers::MemorySample]) -> squall_sim::checkers::MemoryReport {
    squall_sim::checkers::memory(samples)
}

fn call_session_reads(history: &[squall_sim::Operation]) -> squall_sim::checkers::SessionViolations {
    squall_sim::checkers::session_reads(history)
}

fn call_shared_holds(holds: &[squall_sim::checkers::LockHold]) -> Vec<squall_sim::checkers::LockOverlap> {
    squall_sim::checkers::shared_holds(holds)
}

fn call_strangers(
    views: &[squall_sim::checkers::ObservedView],
    known: &std::collections::BTreeSet<String>,
) -> std::collections::BTreeSet<String> {
    squall_sim::checkers::strangers(views, known)
}

fn call_torn(
    history: &[squall_sim::Operation],
    data: &squall_sim::FinalData,
) -> squall_sim::checkers::AtomicityViolations {
    squall_sim::checkers::torn(history, data)
}

fn read_delivery_time_max() {
    let _: squall_sim::Nanos = squall_sim::checkers::DELIVERY_TIME_MAX;
}
