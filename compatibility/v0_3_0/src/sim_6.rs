//! The reachable items that `squall-sim` defines, part 6.

use crate::any;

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

fn traits_of_annotation(it: squall_sim::Annotation) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::Message` is exhaustive.
fn fields_of_message(it: &squall_sim::Message) {
    let _: squall_sim::Message = squall_sim::Message {
        from: any::<squall_sim::MachineId>(),
        to: any::<squall_sim::MachineId>(),
        connection: any::<squall_sim::ConnectionId>(),
        sent: any::<squall_sim::Mono>(),
        received: any::<squall_sim::Mono>(),
        bytes: any::<u32>(),
    };
}

fn traits_of_message(it: squall_sim::Message) -> impl Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::StatusChange` is exhaustive.
fn fields_of_status_change(it: &squall_sim::StatusChange) {
    let _: squall_sim::StatusChange = squall_sim::StatusChange {
        at: any::<squall_sim::Mono>(),
        machine: any::<squall_sim::MachineId>(),
        status: any::<squall_sim::MachineStatus>(),
    };
}

fn traits_of_status_change(
    it: squall_sim::StatusChange,
) -> impl Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::Timeline` is exhaustive.
fn fields_of_timeline(it: &squall_sim::Timeline) {
    let _: squall_sim::Timeline = squall_sim::Timeline {
        machines: any::<Vec<String>>(),
        messages: any::<Vec<squall_sim::Message>>(),
        status_changes: any::<Vec<squall_sim::StatusChange>>(),
        annotations: any::<Vec<squall_sim::Annotation>>(),
        omitted: any::<u64>(),
    };
}

fn traits_of_timeline(
    it: squall_sim::Timeline,
) -> impl Clone + Default + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn timeline_add_message(this: &mut squall_sim::Timeline, message: squall_sim::Message) {
    squall_sim::Timeline::add_message(this, message)
}

fn timeline_add_status(
    this: &mut squall_sim::Timeline,
    at: squall_sim::Mono,
    machine: squall_sim::MachineId,
    status: squall_sim::MachineStatus,
) {
    squall_sim::Timeline::add_status(this, at, machine, status)
}

fn timeline_annotate(
    this: &mut squall_sim::Timeline,
    at: squall_sim::Mono,
    source: &str,
    text: std::fmt::Arguments<'_>,
) {
    squall_sim::Timeline::annotate(this, at, source, text)
}

fn alias_trace_sink(it: squall_sim::TraceSink) -> Box<dyn std::io::Write + Send> {
    it
}

/// `squall_sim::TraceSummary` is exhaustive.
fn fields_of_trace_summary(it: &squall_sim::TraceSummary) {
    let _: squall_sim::TraceSummary = squall_sim::TraceSummary { lines: any::<u64>(), hash: any::<u64>() };
}

fn traits_of_trace_summary(
    it: squall_sim::TraceSummary,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn read_proxy_port() {
    let _: u16 = squall_sim::PROXY_PORT;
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

/// `squall_sim::WriteConfirmation` is exhaustive.
fn fields_of_write_confirmation(it: &squall_sim::WriteConfirmation) {
    let _: squall_sim::WriteConfirmation = squall_sim::WriteConfirmation {
        replicas: any::<u64>(),
        within: any::<squall_sim::Span>(),
        on_disks: any::<bool>(),
        in_script: any::<bool>(),
    };
}

fn traits_of_write_confirmation(
    it: squall_sim::WriteConfirmation,
) -> impl Clone + Copy + PartialEq + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + std::fmt::Debug
{
    it
}

fn traits_of_write_confirmation_2<'de>(it: squall_sim::WriteConfirmation) -> impl serde::Deserialize<'de> {
    it
}

fn defaults_of_workload_client(
    it: squall_sim::WorkloadClient,
) -> squall_sim::WorkloadClient<squall_sim::SimHost> {
    it
}

fn workload_client_on<H: squall_sim::TestbedHost>(
    host: &H,
    number: u64,
    workload: &squall_sim::Workload,
    history: &squall_sim::History,
) -> squall_sim::WorkloadClient<H> {
    <squall_sim::WorkloadClient<H>>::on(host, number, workload, history)
}

async fn workload_client_work<H: squall_sim::TestbedHost>(
    this: squall_sim::WorkloadClient<H>,
    stop: impl Fn() -> bool + Clone + 'static,
) {
    <squall_sim::WorkloadClient<H>>::work(this, stop).await
}

fn workload_client_new<H: squall_sim::TestbedHost>(
    host: &H,
    number: u64,
    workload: &squall_sim::Workload,
    history: &squall_sim::History,
) -> squall_sim::WorkloadClient<H> {
    <squall_sim::WorkloadClient<H>>::new(host, number, workload, history)
}

fn workload_client_for_spec<H: squall_sim::TestbedHost>(
    host: &H,
    number: u64,
    workload: &squall_sim::WorkSpec,
    history: &squall_sim::History,
) -> squall_sim::WorkloadClient<H> {
    <squall_sim::WorkloadClient<H>>::for_spec(host, number, workload, history)
}

async fn workload_client_run<H: squall_sim::TestbedHost>(
    this: squall_sim::WorkloadClient<H>,
    stop: impl Fn() -> bool + Clone + 'static,
) {
    <squall_sim::WorkloadClient<H>>::run(this, stop).await
}

fn read_memcached_port() {
    let _: u16 = squall_sim::MEMCACHED_PORT;
}

fn call_database_of(key: &str) -> u32 {
    squall_sim::database_of(key)
}

fn read_broken_promise() {
    let _: &str = squall_sim::BROKEN_PROMISE;
}

fn read_lost_prolonged_key() {
    let _: &str = squall_sim::LOST_PROLONGED_KEY;
}

fn read_wrong_result() {
    let _: &str = squall_sim::WRONG_RESULT;
}

/// `squall_sim::Workload` is exhaustive.
fn fields_of_workload(it: &squall_sim::Workload) {
    let _: squall_sim::Workload = squall_sim::Workload {
        kind: any::<squall_sim::WorkloadKind>(),
        rate: any::<f64>(),
        write_to: any::<Vec<String>>(),
        read_from: any::<Vec<String>>(),
        cluster: any::<Option<bool>>(),
        proxy: any::<bool>(),
        own_user: any::<bool>(),
        subscribers_publish: any::<bool>(),
        replica_reads: any::<bool>(),
        slots: any::<Option<[u16; 2]>>(),
        reads: any::<f64>(),
        database: any::<u32>(),
        keys: any::<u64>(),
        skew: any::<f64>(),
        open: any::<bool>(),
        lease: any::<squall_sim::Span>(),
        timeout: any::<squall_sim::Span>(),
        retries: any::<u32>(),
        value: any::<squall_sim::Size>(),
        wait: any::<Option<squall_sim::WriteConfirmation>>(),
        limit: any::<u32>(),
    };
}

fn traits_of_workload(
    it: squall_sim::Workload,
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

fn traits_of_workload_2<'de>(it: squall_sim::Workload) -> impl serde::Deserialize<'de> {
    it
}

fn traits_of_workload_3(it: squall_sim::WorkSpec) -> impl From<squall_sim::Workload> {
    it
}

fn workload_writing(
    kind: squall_sim::WorkloadKind,
    nodes: Vec<String>,
    timeout_ms: u64,
) -> squall_sim::Workload {
    squall_sim::Workload::writing(kind, nodes, timeout_ms)
}

fn workload_drain_time(this: &squall_sim::Workload) -> Option<squall_sim::Nanos> {
    squall_sim::Workload::drain_time(this)
}

fn workload_on_nodes(
    kind: squall_sim::WorkloadKind,
    nodes: Vec<String>,
    timeout_ms: u64,
) -> squall_sim::Workload {
    squall_sim::Workload::on_nodes(kind, nodes, timeout_ms)
}

fn workload_check(this: &squall_sim::Workload) -> Result<(), String> {
    squall_sim::Workload::check(this)
}
