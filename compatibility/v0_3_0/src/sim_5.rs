//! The reachable items that `squall-sim` defines, part 5.

use crate::any;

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

fn traits_of_timeline_view<'a>(
    it: squall_sim::page::TimelineView<'a>,
) -> impl Clone + Copy + Send + Sync + Unpin {
    it
}

fn timeline_view_micros(this: squall_sim::page::TimelineView<'_>, at: squall_sim::Mono) -> i64 {
    <squall_sim::page::TimelineView<'_>>::micros(this, at)
}

fn timeline_view_messages(this: squall_sim::page::TimelineView<'_>, nodes: &[&str]) -> serde_json::Value {
    <squall_sim::page::TimelineView<'_>>::messages(this, nodes)
}

fn timeline_view_faults(
    this: squall_sim::page::TimelineView<'_>,
    injected: &[squall_sim::InjectedFault],
) -> serde_json::Value {
    <squall_sim::page::TimelineView<'_>>::faults(this, injected)
}

fn timeline_view_annotations(this: squall_sim::page::TimelineView<'_>) -> serde_json::Value {
    <squall_sim::page::TimelineView<'_>>::annotations(this)
}

fn timeline_view_states(
    this: squall_sim::page::TimelineView<'_>,
    spans: &[squall_sim::page::StateSpan],
) -> serde_json::Value {
    <squall_sim::page::TimelineView<'_>>::states(this, spans)
}

fn timeline_view_downtime(
    this: squall_sim::page::TimelineView<'_>,
    machine: &str,
    end: squall_sim::Mono,
) -> Vec<squall_sim::page::StateSpan> {
    <squall_sim::page::TimelineView<'_>>::downtime(this, machine, end)
}

fn call_embed_data(data: &serde_json::Value) -> String {
    squall_sim::page::embed_data(data)
}

fn call_embedded_data(page: &str) -> Option<serde_json::Value> {
    squall_sim::page::embedded_data(page)
}

fn call_escaped(text: &str) -> String {
    squall_sim::page::escaped(text)
}

fn traits_of_operation_table<'a>(it: squall_sim::page::OperationTable<'a>) -> impl Send + Sync + Unpin {
    it
}

fn operation_table_new<'a>(
    view: squall_sim::page::TimelineView<'a>,
    stopped: squall_sim::Mono,
) -> squall_sim::page::OperationTable<'a> {
    <squall_sim::page::OperationTable<'a>>::new(view, stopped)
}

fn operation_table_add<'a>(
    this: &mut squall_sim::page::OperationTable<'a>,
    operation: &squall_sim::Operation,
) {
    <squall_sim::page::OperationTable<'a>>::add(this, operation)
}

fn operation_table_add_command<'a>(
    this: &mut squall_sim::page::OperationTable<'a>,
    machine: &str,
    client: &str,
    node: &str,
    text: &str,
    sent: squall_sim::Mono,
    end: Option<(squall_sim::Mono, Option<&str>)>,
) {
    <squall_sim::page::OperationTable<'a>>::add_command(this, machine, client, node, text, sent, end)
}

fn operation_table_add_answered_command<'a>(
    this: &mut squall_sim::page::OperationTable<'a>,
    machine: &str,
    client: &str,
    node: &str,
    texts: [&str; 2],
    times: [squall_sim::Mono; 2],
) {
    <squall_sim::page::OperationTable<'a>>::add_answered_command(this, machine, client, node, texts, times)
}

fn operation_table_add_abandoned_command<'a>(
    this: &mut squall_sim::page::OperationTable<'a>,
    machine: &str,
    client: &str,
    node: &str,
    text: &str,
    times: [squall_sim::Mono; 2],
) {
    <squall_sim::page::OperationTable<'a>>::add_abandoned_command(this, machine, client, node, text, times)
}

fn operation_table_to_json<'a>(this: &squall_sim::page::OperationTable<'a>) -> serde_json::Value {
    <squall_sim::page::OperationTable<'a>>::to_json(this)
}

fn call_render_2(title: &str, data: &serde_json::Value) -> String {
    squall_sim::page::render(title, data)
}

/// `squall_sim::Rate` is exhaustive.
fn fields_of_rate(it: &squall_sim::Rate) {
    let _: squall_sim::Rate = squall_sim::Rate { bytes_per_second: any::<u64>() };
}

fn traits_of_rate(
    it: squall_sim::Rate,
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
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::str::FromStr<Err = String> {
    it
}

fn traits_of_rate_2<'de>(it: squall_sim::Rate) -> impl serde::Deserialize<'de> {
    it
}

const fn rate_from_kilobits(kilobits: u64) -> squall_sim::Rate {
    squall_sim::Rate::from_kilobits(kilobits)
}

/// `squall_sim::Size` is exhaustive.
fn fields_of_size(it: &squall_sim::Size) {
    let _: squall_sim::Size = squall_sim::Size(any::<u64>());
}

fn traits_of_size(
    it: squall_sim::Size,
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
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::str::FromStr<Err = String> {
    it
}

fn traits_of_size_2<'de>(it: squall_sim::Size) -> impl serde::Deserialize<'de> {
    it
}

/// `squall_sim::Span` is exhaustive.
fn fields_of_span(it: &squall_sim::Span) {
    let _: squall_sim::Span = squall_sim::Span(any::<squall_sim::Nanos>());
}

fn traits_of_span(
    it: squall_sim::Span,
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
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::str::FromStr<Err = String> {
    it
}

fn traits_of_span_2<'de>(it: squall_sim::Span) -> impl serde::Deserialize<'de> {
    it
}

const fn span_from_millis(millis: u64) -> squall_sim::Span {
    squall_sim::Span::from_millis(millis)
}

const fn span_from_micros(micros: u64) -> squall_sim::Span {
    squall_sim::Span::from_micros(micros)
}

const fn span_from_secs(seconds: u64) -> squall_sim::Span {
    squall_sim::Span::from_secs(seconds)
}

fn call_below(rng: &mut rand_chacha::ChaCha8Rng, bound: u64) -> u64 {
    squall_sim::entropy::below(rng, bound)
}

fn call_chance(rng: &mut rand_chacha::ChaCha8Rng, probability: f64) -> bool {
    squall_sim::entropy::chance(rng, probability)
}

fn call_seeded_rng(seed: u64, label: &str, number: u64) -> rand_chacha::ChaCha8Rng {
    squall_sim::random::seeded_rng(seed, label, number)
}

fn call_unit_interval(rng: &mut rand_chacha::ChaCha8Rng) -> f64 {
    squall_sim::random::unit_interval(rng)
}

fn dyn_acceptor_tap(it: &dyn squall_sim::AcceptorTap) {}

fn acceptor_tap_read<This: squall_sim::AcceptorTap>(this: &This, at: squall_sim::Mono, bytes: &[u8]) {
    <This as squall_sim::AcceptorTap>::read(this, at, bytes)
}

fn acceptor_tap_wrote<This: squall_sim::AcceptorTap>(this: &This, at: squall_sim::Mono, bytes: &[u8]) {
    <This as squall_sim::AcceptorTap>::wrote(this, at, bytes)
}

fn acceptor_tap_closed<This: squall_sim::AcceptorTap>(this: &This, at: squall_sim::Mono) {
    <This as squall_sim::AcceptorTap>::closed(this, at)
}

fn traits_of_sim_listener(
    it: squall_sim::SimListener,
) -> impl Unpin + squall_net::Listener<Stream = squall_sim::SimStream> {
    it
}

fn traits_of_sim_stream(
    it: squall_sim::SimStream,
) -> impl Unpin + squall_net::Stream + tokio::io::AsyncRead + tokio::io::AsyncWrite {
    it
}

fn sim_stream_set_encrypted(this: &mut squall_sim::SimStream) {
    squall_sim::SimStream::set_encrypted(this)
}

fn sim_stream_tell_tap(
    this: &squall_sim::SimStream,
    tell: impl FnOnce(&dyn squall_sim::AcceptorTap, squall_sim::Mono),
) {
    squall_sim::SimStream::tell_tap(this, tell)
}

fn sim_stream_id(this: &squall_sim::SimStream) -> squall_sim::ConnectionId {
    squall_sim::SimStream::id(this)
}

fn sim_stream_set_tcp_timeouts(
    this: &squall_sim::SimStream,
    keepalive: Option<squall_sim::TcpKeepalive>,
    user_timeout: Option<squall_sim::Nanos>,
) {
    squall_sim::SimStream::set_tcp_timeouts(this, keepalive, user_timeout)
}

fn sim_stream_abort(this: &squall_sim::SimStream) {
    squall_sim::SimStream::abort(this)
}

fn bounds_of_testbed<This: squall_sim::Testbed>(it: This) -> impl Sized + Clone + 'static {
    it
}

fn testbed_host<This: squall_sim::Testbed>(
    it: <This as squall_sim::Testbed>::Host,
) -> impl Sized + squall_sim::TestbedHost<Testbed = This> {
    it
}

fn testbed_seed<This: squall_sim::Testbed>(this: &This) -> u64 {
    <This as squall_sim::Testbed>::seed(this)
}

fn testbed_now<This: squall_sim::Testbed>(this: &This) -> squall_sim::Mono {
    <This as squall_sim::Testbed>::now(this)
}

fn testbed_sleep_until<This: squall_sim::Testbed>(
    this: &This,
    deadline: squall_sim::Mono,
) -> impl Future<Output = ()> + 'static {
    <This as squall_sim::Testbed>::sleep_until(this, deadline)
}

fn testbed_sleep<This: squall_sim::Testbed>(
    this: &This,
    duration: squall_sim::Nanos,
) -> impl Future<Output = ()> + 'static {
    <This as squall_sim::Testbed>::sleep(this, duration)
}

fn testbed_schedule<This: squall_sim::Testbed>(
    this: &This,
    at: squall_sim::Mono,
    act: impl FnOnce(&This) + 'static,
) {
    <This as squall_sim::Testbed>::schedule(this, at, act)
}

fn testbed_watch<This: squall_sim::Testbed>(
    this: &This,
    interval: squall_sim::Nanos,
    look: impl FnMut(squall_sim::Mono) -> bool + 'static,
) {
    <This as squall_sim::Testbed>::watch(this, interval, look)
}

fn testbed_trace<This: squall_sim::Testbed>(this: &This, source: &str, what: std::fmt::Arguments<'_>) {
    <This as squall_sim::Testbed>::trace(this, source, what)
}

fn testbed_annotate<This: squall_sim::Testbed>(this: &This, source: &str, what: std::fmt::Arguments<'_>) {
    <This as squall_sim::Testbed>::annotate(this, source, what)
}

fn testbed_add_machine<This: squall_sim::Testbed>(this: &This, name: &str) -> squall_sim::MachineId {
    <This as squall_sim::Testbed>::add_machine(this, name)
}

fn testbed_start<This: squall_sim::Testbed>(
    this: &This,
    id: squall_sim::MachineId,
    program: squall_sim::Program<This::Host>,
) {
    <This as squall_sim::Testbed>::start(this, id, program)
}

fn testbed_machine_name<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) -> String {
    <This as squall_sim::Testbed>::machine_name(this, id)
}
