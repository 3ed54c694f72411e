//! The reachable items that `squall-sim` defines, part 5.

use crate::any;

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

fn testbed_machine_by_name<This: squall_sim::Testbed>(
    this: &This,
    name: &str,
) -> Option<squall_sim::MachineId> {
    <This as squall_sim::Testbed>::machine_by_name(this, name)
}

fn testbed_machine_ids<This: squall_sim::Testbed>(this: &This) -> Vec<squall_sim::MachineId> {
    <This as squall_sim::Testbed>::machine_ids(this)
}

fn testbed_start_count<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) -> u32 {
    <This as squall_sim::Testbed>::start_count(this, id)
}

fn testbed_address_of<This: squall_sim::Testbed>(this: &This, name: &str) -> squall_net::Address {
    <This as squall_sim::Testbed>::address_of(this, name)
}

fn testbed_login<This: squall_sim::Testbed>(this: &This) -> Option<String> {
    <This as squall_sim::Testbed>::login(this)
}

fn testbed_ip_of<This: squall_sim::Testbed>(this: &This, name: &str) -> String {
    <This as squall_sim::Testbed>::ip_of(this, name)
}

fn testbed_bus_port_of<This: squall_sim::Testbed>(this: &This, name: &str) -> u16 {
    <This as squall_sim::Testbed>::bus_port_of(this, name)
}

fn testbed_machine_name_at<This: squall_sim::Testbed>(this: &This, host: &str) -> Option<String> {
    <This as squall_sim::Testbed>::machine_name_at(this, host)
}

fn testbed_cut<This: squall_sim::Testbed>(
    this: &This,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    <This as squall_sim::Testbed>::cut(this, from, to)
}

fn testbed_heal<This: squall_sim::Testbed>(
    this: &This,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    <This as squall_sim::Testbed>::heal(this, from, to)
}

fn testbed_change_link<This: squall_sim::Testbed>(
    this: &This,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    change: &squall_sim::LinkChange,
) -> u64 {
    <This as squall_sim::Testbed>::change_link(this, from, to, change)
}

fn testbed_undo_link_change<This: squall_sim::Testbed>(
    this: &This,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    number: u64,
) {
    <This as squall_sim::Testbed>::undo_link_change(this, from, to, number)
}

fn testbed_connections<This: squall_sim::Testbed>(
    this: &This,
    initiator: squall_sim::MachineId,
    acceptor: squall_sim::MachineId,
) -> Vec<squall_sim::ConnectionId> {
    <This as squall_sim::Testbed>::connections(this, initiator, acceptor)
}

fn testbed_reset_connection<This: squall_sim::Testbed>(this: &This, id: squall_sim::ConnectionId) {
    <This as squall_sim::Testbed>::reset_connection(this, id)
}

fn testbed_blackhole_connection<This: squall_sim::Testbed>(
    this: &This,
    id: squall_sim::ConnectionId,
    answers: bool,
) {
    <This as squall_sim::Testbed>::blackhole_connection(this, id, answers)
}

fn testbed_add_source_nat<This: squall_sim::Testbed>(
    this: &This,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    <This as squall_sim::Testbed>::add_source_nat(this, from, to)
}

fn testbed_remove_source_nat<This: squall_sim::Testbed>(
    this: &This,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
) {
    <This as squall_sim::Testbed>::remove_source_nat(this, from, to)
}

fn testbed_add_bus_fault<This: squall_sim::Testbed>(
    this: &This,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    messages: &[squall_sim::BusMessage],
    meddling: squall_sim::BusFault,
) -> u64 {
    <This as squall_sim::Testbed>::add_bus_fault(this, from, to, messages, meddling)
}

fn testbed_remove_bus_fault<This: squall_sim::Testbed>(this: &This, number: u64) {
    <This as squall_sim::Testbed>::remove_bus_fault(this, number)
}

fn testbed_votes<This: squall_sim::Testbed>(this: &This) -> Vec<squall_sim::Vote> {
    <This as squall_sim::Testbed>::votes(this)
}

fn testbed_crash<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) {
    <This as squall_sim::Testbed>::crash(this, id)
}

fn testbed_restart<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) {
    <This as squall_sim::Testbed>::restart(this, id)
}

fn testbed_pause<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) {
    <This as squall_sim::Testbed>::pause(this, id)
}

fn testbed_resume<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) {
    <This as squall_sim::Testbed>::resume(this, id)
}

fn testbed_lose_power<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) {
    <This as squall_sim::Testbed>::lose_power(this, id)
}

fn testbed_replace_disk<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) {
    <This as squall_sim::Testbed>::replace_disk(this, id)
}

fn testbed_change_address<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId) {
    <This as squall_sim::Testbed>::change_address(this, id)
}

fn testbed_set_disk_fault<This: squall_sim::Testbed>(
    this: &This,
    id: squall_sim::MachineId,
    fault: squall_sim::DiskFault,
) {
    <This as squall_sim::Testbed>::set_disk_fault(this, id, fault)
}

fn testbed_flip_bit<This: squall_sim::Testbed>(
    this: &This,
    id: squall_sim::MachineId,
    path: &str,
    offset: u64,
) -> std::io::Result<()> {
    <This as squall_sim::Testbed>::flip_bit(this, id, path, offset)
}

fn testbed_jump_clock<This: squall_sim::Testbed>(this: &This, id: squall_sim::MachineId, by_us: i64) {
    <This as squall_sim::Testbed>::jump_clock(this, id, by_us)
}

fn testbed_set_clock_drift<This: squall_sim::Testbed>(
    this: &This,
    id: squall_sim::MachineId,
    drift_ppm: i64,
) {
    <This as squall_sim::Testbed>::set_clock_drift(this, id, drift_ppm)
}

fn bounds_of_testbed_host<This: squall_sim::TestbedHost>(it: This) -> impl Sized + squall_net::Host {
    it
}

fn testbed_host_testbed<This: squall_sim::TestbedHost>(
    it: <This as squall_sim::TestbedHost>::Testbed,
) -> impl Sized + squall_sim::Testbed<Host = This> {
    it
}

fn testbed_host_world<'this, This: squall_sim::TestbedHost>(this: &'this This) -> &'this This::Testbed {
    <This as squall_sim::TestbedHost>::world(this)
}

fn testbed_host_machine<This: squall_sim::TestbedHost>(this: &This) -> squall_sim::MachineId {
    <This as squall_sim::TestbedHost>::machine(this)
}

fn testbed_host_name<This: squall_sim::TestbedHost>(this: &This) -> String {
    <This as squall_sim::TestbedHost>::name(this)
}

/// `squall_sim::Annotation` is exhaustive.
fn fields_of_annotation(it: &squall_sim::Annotation) {
    let _: squall_sim::Annotation = squall_sim::Annotation {
        at: any::<squall_sim::Mono>(),
        source: any::<String>(),
        text: any::<String>(),
    };
}
