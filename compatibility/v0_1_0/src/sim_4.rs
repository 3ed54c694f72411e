//! The reachable items that `squall-sim` defines, part 4.

use crate::any;

fn traits_of_received_message(
    it: squall_sim::checkers::ReceivedMessage,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::checkers::Subscription` is exhaustive.
fn fields_of_subscription(it: &squall_sim::checkers::Subscription) {
    let _: squall_sim::checkers::Subscription = squall_sim::checkers::Subscription {
        subscriber: any::<String>(),
        channels: any::<Vec<String>>(),
        node: any::<String>(),
        connection: any::<u64>(),
        since: any::<squall_sim::Mono>(),
        until: any::<squall_sim::Mono>(),
    };
}

fn traits_of_subscription(
    it: squall_sim::checkers::Subscription,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_sim_host(
    it: squall_sim::SimHost,
) -> impl Clone
+ Unpin
+ squall_net::Host<
    Listener = squall_sim::SimListener,
    Stream = squall_sim::SimStream,
    Disk = squall_sim::SimDisk,
> + squall_sim::TestbedHost<Testbed = squall_sim::World> {
    it
}

fn sim_host_world<'this>(this: &'this squall_sim::SimHost) -> &'this squall_sim::World {
    squall_sim::SimHost::world(this)
}

fn sim_host_machine(this: &squall_sim::SimHost) -> squall_sim::MachineId {
    squall_sim::SimHost::machine(this)
}

fn sim_host_name(this: &squall_sim::SimHost) -> String {
    squall_sim::SimHost::name(this)
}

fn sim_host_connect_unlimited(
    this: &squall_sim::SimHost,
    address: &squall_net::Address,
) -> impl Future<Output = std::io::Result<squall_sim::SimStream>> + use<> {
    squall_sim::SimHost::connect_unlimited(this, address)
}

/// `squall_sim::junit::Case` is exhaustive.
fn fields_of_case(it: &squall_sim::junit::Case) {
    let _: squall_sim::junit::Case = squall_sim::junit::Case {
        suite: any::<String>(),
        seed: any::<u64>(),
        seconds: any::<f64>(),
        failures: any::<Vec<String>>(),
        panicked: any::<bool>(),
        replay: any::<String>(),
    };
}

fn traits_of_case(it: squall_sim::junit::Case) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_render(runs: &[squall_sim::junit::Case]) -> String {
    squall_sim::junit::render(runs)
}

/// `squall_sim::Bursts` is exhaustive.
fn fields_of_bursts(it: &squall_sim::Bursts) {
    let _: squall_sim::Bursts = squall_sim::Bursts {
        usual: any::<Box<squall_sim::Latency>>(),
        burst: any::<Box<squall_sim::Latency>>(),
        every: any::<squall_sim::Span>(),
        lasting: any::<squall_sim::Span>(),
    };
}

fn traits_of_bursts(
    it: squall_sim::Bursts,
) -> impl Clone + PartialEq + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + std::fmt::Debug
{
    it
}

fn traits_of_bursts_2<'de>(it: squall_sim::Bursts) -> impl serde::Deserialize<'de> {
    it
}

/// `squall_sim::Latency` is exhaustive.
fn match_latency(it: &squall_sim::Latency) {
    match *it {
        squall_sim::Latency::Fixed { .. } => {}
        squall_sim::Latency::Uniform { .. } => {}
        squall_sim::Latency::LogNormal { .. } => {}
        squall_sim::Latency::Bursts { .. } => {}
    }
}

fn variants_of_latency(it: &squall_sim::Latency) {
    let _: squall_sim::Latency = squall_sim::Latency::Fixed(any::<squall_sim::Span>());
    let _: squall_sim::Latency = squall_sim::Latency::Uniform(any::<squall_sim::Uniform>());
    let _: squall_sim::Latency = squall_sim::Latency::LogNormal(any::<squall_sim::LogNormal>());
    let _: squall_sim::Latency = squall_sim::Latency::Bursts(any::<squall_sim::Bursts>());
}

fn traits_of_latency(
    it: squall_sim::Latency,
) -> impl Clone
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

fn traits_of_latency_2<'de>(it: squall_sim::Latency) -> impl serde::Deserialize<'de> {
    it
}

fn latency_draw(
    this: &squall_sim::Latency,
    rng: &mut rand_chacha::ChaCha8Rng,
    now: squall_sim::Mono,
) -> squall_sim::Nanos {
    squall_sim::Latency::draw(this, rng, now)
}

fn latency_typical(this: &squall_sim::Latency, now: squall_sim::Mono) -> squall_sim::Nanos {
    squall_sim::Latency::typical(this, now)
}

fn latency_check(this: &squall_sim::Latency) -> Result<(), String> {
    squall_sim::Latency::check(this)
}

/// `squall_sim::LinkChange` is exhaustive.
fn fields_of_link_change(it: &squall_sim::LinkChange) {
    let _: squall_sim::LinkChange = squall_sim::LinkChange {
        latency: any::<Option<squall_sim::Latency>>(),
        bandwidth: any::<Option<squall_sim::Rate>>(),
        window: any::<Option<squall_sim::Size>>(),
        loss: any::<Option<f64>>(),
        short: any::<Option<f64>>(),
    };
}

fn traits_of_link_change(
    it: squall_sim::LinkChange,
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

fn traits_of_link_change_2<'de>(it: squall_sim::LinkChange) -> impl serde::Deserialize<'de> {
    it
}

/// `squall_sim::LinkSettings` is exhaustive.
fn fields_of_link_settings(it: &squall_sim::LinkSettings) {
    let _: squall_sim::LinkSettings = squall_sim::LinkSettings {
        latency: any::<squall_sim::Latency>(),
        bandwidth: any::<Option<squall_sim::Rate>>(),
        window: any::<squall_sim::Size>(),
        loss: any::<f64>(),
        short: any::<f64>(),
    };
}

fn traits_of_link_settings(
    it: squall_sim::LinkSettings,
) -> impl Clone
+ Default
+ PartialEq
+ Send
+ Sync
+ Unpin
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug {
    it
}

fn traits_of_link_settings_2<'de>(it: squall_sim::LinkSettings) -> impl serde::Deserialize<'de>
where
    squall_sim::LinkSettings: Default,
{
    it
}

fn link_settings_change(this: &mut squall_sim::LinkSettings, change: &squall_sim::LinkChange) {
    squall_sim::LinkSettings::change(this, change)
}

fn link_settings_check(this: &squall_sim::LinkSettings) -> Result<(), String> {
    squall_sim::LinkSettings::check(this)
}

/// `squall_sim::LogNormal` is exhaustive.
fn fields_of_log_normal(it: &squall_sim::LogNormal) {
    let _: squall_sim::LogNormal =
        squall_sim::LogNormal { median: any::<squall_sim::Span>(), sigma: any::<f64>() };
}

fn traits_of_log_normal(
    it: squall_sim::LogNormal,
) -> impl Clone + PartialEq + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + std::fmt::Debug
{
    it
}

fn traits_of_log_normal_2<'de>(it: squall_sim::LogNormal) -> impl serde::Deserialize<'de> {
    it
}

/// `squall_sim::Uniform` is exhaustive.
fn fields_of_uniform(it: &squall_sim::Uniform) {
    let _: squall_sim::Uniform =
        squall_sim::Uniform { min: any::<squall_sim::Span>(), max: any::<squall_sim::Span>() };
}

fn traits_of_uniform(
    it: squall_sim::Uniform,
) -> impl Clone + PartialEq + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + std::fmt::Debug
{
    it
}

fn traits_of_uniform_2<'de>(it: squall_sim::Uniform) -> impl serde::Deserialize<'de> {
    it
}

fn traits_of_machine_id(
    it: squall_sim::MachineId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

fn machine_id_from_index(index: usize) -> squall_sim::MachineId {
    squall_sim::MachineId::from_index(index)
}

fn machine_id_index(this: squall_sim::MachineId) -> usize {
    squall_sim::MachineId::index(this)
}

fn machine_id_at(index: usize) -> squall_sim::MachineId {
    squall_sim::MachineId::at(index)
}

/// `squall_sim::MachineStatus` is exhaustive.
fn match_machine_status(it: &squall_sim::MachineStatus) {
    match *it {
        squall_sim::MachineStatus::Off { .. } => {}
        squall_sim::MachineStatus::Stopped { .. } => {}
        squall_sim::MachineStatus::Running { .. } => {}
        squall_sim::MachineStatus::Paused { .. } => {}
    }
}

fn variants_of_machine_status(it: &squall_sim::MachineStatus) {
    let _: squall_sim::MachineStatus = squall_sim::MachineStatus::Off;
    let _: squall_sim::MachineStatus = squall_sim::MachineStatus::Stopped;
    let _: squall_sim::MachineStatus = squall_sim::MachineStatus::Running;
    let _: squall_sim::MachineStatus = squall_sim::MachineStatus::Paused;
}

fn traits_of_machine_status(
    it: squall_sim::MachineStatus,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn machine_status_idle() {
    let _: squall_sim::MachineStatus = squall_sim::MachineStatus::Idle;
}

fn alias_process(it: squall_sim::Process) -> std::pin::Pin<Box<dyn Future<Output = ()>>> {
    it
}

fn alias_program(it: squall_sim::Program) -> std::rc::Rc<dyn Fn(squall_sim::SimHost) -> squall_sim::Process> {
    it
}

fn traits_of_network_paths(it: squall_sim::NetworkPaths) -> impl Send + Sync + Unpin {
    it
}

fn network_paths_new(seed: u64, usual: squall_sim::LinkSettings) -> squall_sim::NetworkPaths {
    squall_sim::NetworkPaths::new(seed, usual)
}

fn network_paths_add_machine(this: &mut squall_sim::NetworkPaths) {
    squall_sim::NetworkPaths::add_machine(this)
}

fn network_paths_cut(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    squall_sim::NetworkPaths::cut(this, from, to)
}

fn network_paths_heal(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    squall_sim::NetworkPaths::heal(this, from, to)
}

fn network_paths_add_source_nat(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    squall_sim::NetworkPaths::add_source_nat(this, from, to)
}

fn network_paths_remove_source_nat(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    squall_sim::NetworkPaths::remove_source_nat(this, from, to)
}

fn network_paths_has_source_nat(
    this: &squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) -> bool {
    squall_sim::NetworkPaths::has_source_nat(this, from, to)
}

fn network_paths_change(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    number: u64,
    change: &squall_sim::LinkChange,
) {
    squall_sim::NetworkPaths::change(this, from, to, number, change)
}

fn network_paths_settings<'this>(
    this: &'this squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) -> &'this squall_sim::LinkSettings {
    squall_sim::NetworkPaths::settings(this, from, to)
}

fn network_paths_undo_change(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    number: u64,
) {
    squall_sim::NetworkPaths::undo_change(this, from, to, number)
}

fn network_paths_is_open(
    this: &squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) -> bool {
    squall_sim::NetworkPaths::is_open(this, from, to)
}

fn network_paths_arrival_time(
    this: &mut squall_sim::NetworkPaths,
    now: squall_sim::Mono,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    bytes: usize,
) -> Option<squall_sim::Mono> {
    squall_sim::NetworkPaths::arrival_time(this, now, from, to, bytes)
}

fn network_paths_ack_arrival_time(
    this: &mut squall_sim::NetworkPaths,
    now: squall_sim::Mono,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) -> Option<squall_sim::Mono> {
    squall_sim::NetworkPaths::ack_arrival_time(this, now, from, to)
}

fn network_paths_transfer_len(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    len: usize,
) -> usize {
    squall_sim::NetworkPaths::transfer_len(this, from, to, len)
}

fn network_paths_is_proxied(
    this: &squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) -> bool {
    squall_sim::NetworkPaths::is_proxied(this, from, to)
}

fn network_paths_put_proxy(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    squall_sim::NetworkPaths::put_proxy(this, from, to)
}

fn network_paths_take_proxy_away(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    squall_sim::NetworkPaths::take_proxy_away(this, from, to)
}

fn network_paths_transit(
    this: &mut squall_sim::NetworkPaths,
    now: squall_sim::Mono,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    bytes: usize,
) -> Option<squall_sim::Mono> {
    squall_sim::NetworkPaths::transit(this, now, from, to, bytes)
}

fn network_paths_acknowledgement(
    this: &mut squall_sim::NetworkPaths,
    now: squall_sim::Mono,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) -> Option<squall_sim::Mono> {
    squall_sim::NetworkPaths::acknowledgement(this, now, from, to)
}

fn network_paths_moved(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    len: usize,
) -> usize {
    squall_sim::NetworkPaths::moved(this, from, to, len)
}

fn network_paths_undo(
    this: &mut squall_sim::NetworkPaths,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    number: u64,
) {
    squall_sim::NetworkPaths::undo(this, from, to, number)
}

fn network_paths_with(seed: u64, usual: squall_sim::LinkSettings) -> squall_sim::NetworkPaths {
    squall_sim::NetworkPaths::with(seed, usual)
}

fn alias_caller(it: squall_sim::Caller) -> squall_sim::AnyClient<squall_sim::SimHost> {
    it
}

fn alias_cast(it: squall_sim::Cast) -> squall_sim::RoleResolver {
    it
}

fn alias_chronicle(it: squall_sim::Chronicle) -> squall_sim::Timeline {
    it
}

fn alias_confirmation(it: squall_sim::Confirmation) -> squall_sim::WriteConfirmation {
    it
}

fn alias_conn_id(it: squall_sim::ConnId) -> squall_sim::ConnectionId {
    it
}

fn alias_fault_span(it: squall_sim::FaultSpan) -> squall_sim::InjectedFault {
    it
}

fn alias_faults(it: squall_sim::Faults) -> squall_sim::FaultInjector<squall_sim::World> {
    it
}

fn read_group() {
    let _: &str = squall_sim::GROUP;
}

fn alias_kind(it: squall_sim::Kind) -> squall_sim::WorkloadKind {
    it
}

fn alias_meddling(it: squall_sim::Meddling) -> squall_sim::BusFault {
    it
}

fn alias_paths(it: squall_sim::Paths) -> squall_sim::NetworkPaths {
    it
}

fn alias_plan_shape(it: squall_sim::PlanShape) -> squall_sim::RandomPlanOptions {
    it
}

fn alias_remark(it: squall_sim::Remark) -> squall_sim::Annotation {
    it
}

fn alias_remedy(it: squall_sim::Remedy) -> squall_sim::UndoFault<squall_sim::World> {
    it
}

fn bounds_of_resident<This: squall_sim::Resident>(it: This) -> impl Sized + squall_sim::TestbedHost {
    it
}

fn alias_survivors(it: squall_sim::Survivors) -> squall_sim::FinalData {
    it
}

fn bounds_of_theatre<This: squall_sim::Theatre>(it: This) -> impl Sized + squall_sim::Testbed {
    it
}

fn theatre_note<This: squall_sim::Theatre>(this: &This, who: &str, what: std::fmt::Arguments<'_>) {
    <This as squall_sim::Theatre>::note(this, who, what)
}

fn theatre_remark<This: squall_sim::Theatre>(this: &This, who: &str, what: std::fmt::Arguments<'_>) {
    <This as squall_sim::Theatre>::remark(this, who, what)
}

fn theatre_machine_named<This: squall_sim::Theatre>(
    this: &This,
    name: &str,
) -> Option<squall_sim::MachineId> {
    <This as squall_sim::Theatre>::machine_named(this, name)
}

fn alias_worker(it: squall_sim::Worker) -> squall_sim::WorkloadClient<squall_sim::SimHost> {
    it
}

fn call_stream(seed: u64, label: &str, number: u64) -> rand_chacha::ChaCha8Rng {
    squall_sim::entropy::stream(seed, label, number)
}

fn call_unit(rng: &mut rand_chacha::ChaCha8Rng) -> f64 {
    squall_sim::entropy::unit(rng)
}

fn call_is_part(name: &str) -> bool {
    squall_sim::is_part(name)
}

fn call_ledger_entries(text: &[u8]) -> Vec<u64> {
    squall_sim::ledger_entries(text)
}

fn call_taken_by(key: &str, client: &str) -> String {
    squall_sim::taken_by(key, client)
}

fn call_twin_of(key: &str) -> String {
    squall_sim::twin_of(key)
}

async fn call_within<F: Future>(
    host: &impl squall_net::Host,
    timeout: squall_sim::Nanos,
    future: F,
) -> Option<F::Output> {
    squall_sim::within::<F>(host, timeout, future).await
}

/// `squall_sim::page::StateSpan` is exhaustive.
fn fields_of_state_span(it: &squall_sim::page::StateSpan) {
    let _: squall_sim::page::StateSpan = squall_sim::page::StateSpan {
        from: any::<squall_sim::Mono>(),
        until: any::<squall_sim::Mono>(),
        kind: any::<&'static str>(),
        text: any::<String>(),
    };
}

fn traits_of_state_span(
    it: squall_sim::page::StateSpan,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::page::TimelineView` is exhaustive.
fn fields_of_timeline_view<'a>(it: &squall_sim::page::TimelineView<'a>) {
    let _: squall_sim::page::TimelineView<'a> = squall_sim::page::TimelineView {
        timeline: any::<&'a squall_sim::Timeline>(),
        begin: any::<squall_sim::Mono>(),
    };
}
