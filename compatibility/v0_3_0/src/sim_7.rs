//! The reachable items that `squall-sim` defines, part 7.

use crate::any;

/// `squall_sim::WorkloadKind` is exhaustive.
fn match_workload_kind(it: &squall_sim::WorkloadKind) {
    match *it {
        squall_sim::WorkloadKind::Registers { .. } => {}
        squall_sim::WorkloadKind::Counters { .. } => {}
        squall_sim::WorkloadKind::Transactions { .. } => {}
        squall_sim::WorkloadKind::Scripts { .. } => {}
        squall_sim::WorkloadKind::Appends { .. } => {}
        squall_sim::WorkloadKind::Lists { .. } => {}
        squall_sim::WorkloadKind::Sets { .. } => {}
        squall_sim::WorkloadKind::Locks { .. } => {}
        squall_sim::WorkloadKind::Queues { .. } => {}
        squall_sim::WorkloadKind::ReliableQueues { .. } => {}
        squall_sim::WorkloadKind::Streams { .. } => {}
        squall_sim::WorkloadKind::Channels { .. } => {}
        squall_sim::WorkloadKind::ShardChannels { .. } => {}
        squall_sim::WorkloadKind::MixedCommands { .. } => {}
        squall_sim::WorkloadKind::FencedLocks { .. } => {}
        squall_sim::WorkloadKind::RateLimits { .. } => {}
        squall_sim::WorkloadKind::Races { .. } => {}
        squall_sim::WorkloadKind::EditRaces { .. } => {}
        squall_sim::WorkloadKind::Promises { .. } => {}
        squall_sim::WorkloadKind::CompareAndSwap { .. } => {}
        squall_sim::WorkloadKind::Caches { .. } => {}
        squall_sim::WorkloadKind::KeyspaceEvents { .. } => {}
        squall_sim::WorkloadKind::Sessions { .. } => {}
    }
}

fn variants_of_workload_kind(it: &squall_sim::WorkloadKind) {
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Registers;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Counters;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Transactions;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Scripts;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Appends;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Lists;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Sets;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Locks;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Queues;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::ReliableQueues;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Streams;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Channels;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::ShardChannels;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::MixedCommands;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::FencedLocks;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::RateLimits;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Races;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::EditRaces;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Promises;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::CompareAndSwap;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Caches;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::KeyspaceEvents;
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Sessions;
}

fn traits_of_workload_kind(
    it: squall_sim::WorkloadKind,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ schemars::JsonSchema
+ serde::Serialize
+ std::fmt::Debug {
    it
}

fn traits_of_workload_kind_2<'de>(it: squall_sim::WorkloadKind) -> impl serde::Deserialize<'de> {
    it
}

fn traits_of_workload_kind_3(it: squall_sim::WorkKind) -> impl From<squall_sim::WorkloadKind> {
    it
}

fn workload_kind_ledgers() {
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Ledgers;
}

fn workload_kind_medleys() {
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Medleys;
}

fn workload_kind_jobs() {
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Jobs;
}

fn workload_kind_pairs() {
    let _: squall_sim::WorkloadKind = squall_sim::WorkloadKind::Pairs;
}

fn workload_kind_all() {
    let _: [squall_sim::WorkloadKind; 23] = squall_sim::WorkloadKind::ALL;
}

fn workload_kind_name_and_meaning(this: squall_sim::WorkloadKind) -> (&'static str, &'static str) {
    squall_sim::WorkloadKind::name_and_meaning(this)
}

fn workload_kind_is_append_only(this: squall_sim::WorkloadKind) -> bool {
    squall_sim::WorkloadKind::is_append_only(this)
}

fn workload_kind_is_locking(this: squall_sim::WorkloadKind) -> bool {
    squall_sim::WorkloadKind::is_locking(this)
}

fn workload_kind_is_consumed(this: squall_sim::WorkloadKind) -> bool {
    squall_sim::WorkloadKind::is_consumed(this)
}

fn workload_kind_is_pubsub(this: squall_sim::WorkloadKind) -> bool {
    squall_sim::WorkloadKind::is_pubsub(this)
}

fn read_consumer_group() {
    let _: &str = squall_sim::CONSUMER_GROUP;
}

fn call_claimed_list_key(key: &str, client: &str) -> String {
    squall_sim::claimed_list_key(key, client)
}

fn call_is_denial(error: &str) -> bool {
    squall_sim::is_denial(error)
}

fn call_pair_key(key: &str) -> String {
    squall_sim::pair_key(key)
}

fn call_parse_appended(text: &[u8]) -> Vec<u64> {
    squall_sim::parse_appended(text)
}

/// `squall_sim::Run` is exhaustive.
fn fields_of_run<T>(it: &squall_sim::Run<T>) {
    let _: squall_sim::Run<T> = squall_sim::Run {
        outcome: any::<T>(),
        trace: any::<squall_sim::TraceSummary>(),
        timeline: any::<squall_sim::Timeline>(),
        events: any::<u64>(),
        simulated: any::<squall_sim::Nanos>(),
    };
}

fn traits_of_run<T: std::fmt::Debug>(it: squall_sim::Run<T>) -> impl std::fmt::Debug {
    it
}

/// `squall_sim::RunFailure` is exhaustive.
fn fields_of_run_failure(it: &squall_sim::RunFailure) {
    let _: squall_sim::RunFailure = squall_sim::RunFailure { message: any::<String>() };
}

fn traits_of_run_failure(
    it: squall_sim::RunFailure,
) -> impl Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    it
}

fn traits_of_run_failure_2(it: std::io::Error) -> impl From<squall_sim::RunFailure> {
    it
}

fn traits_of_world(
    it: squall_sim::World,
) -> impl Clone + Unpin + squall_sim::Testbed<Host = squall_sim::SimHost> {
    it
}

fn world_votes(this: &squall_sim::World) -> Vec<squall_sim::Vote> {
    squall_sim::World::votes(this)
}

fn world_add_machine(this: &squall_sim::World, name: &str) -> squall_sim::MachineId {
    squall_sim::World::add_machine(this, name)
}

fn world_start(this: &squall_sim::World, id: squall_sim::MachineId, program: squall_sim::Program) {
    squall_sim::World::start(this, id, program)
}

fn world_restart(this: &squall_sim::World, id: squall_sim::MachineId) {
    squall_sim::World::restart(this, id)
}

fn world_crash(this: &squall_sim::World, id: squall_sim::MachineId) {
    squall_sim::World::crash(this, id)
}

fn world_lose_power(this: &squall_sim::World, id: squall_sim::MachineId) {
    squall_sim::World::lose_power(this, id)
}

fn world_power_losses(this: &squall_sim::World, id: squall_sim::MachineId) -> Vec<squall_sim::Mono> {
    squall_sim::World::power_losses(this, id)
}

fn world_pause(this: &squall_sim::World, id: squall_sim::MachineId) {
    squall_sim::World::pause(this, id)
}

fn world_resume(this: &squall_sim::World, id: squall_sim::MachineId) {
    squall_sim::World::resume(this, id)
}

fn world_replace_disk(this: &squall_sim::World, id: squall_sim::MachineId) {
    squall_sim::World::replace_disk(this, id)
}

fn world_disk_replacements(this: &squall_sim::World, id: squall_sim::MachineId) -> u32 {
    squall_sim::World::disk_replacements(this, id)
}

fn world_change_address(this: &squall_sim::World, id: squall_sim::MachineId) {
    squall_sim::World::change_address(this, id)
}

fn world_address(this: &squall_sim::World, id: squall_sim::MachineId) -> std::net::Ipv4Addr {
    squall_sim::World::address(this, id)
}

fn world_set_disk_fault(this: &squall_sim::World, id: squall_sim::MachineId, fault: squall_sim::DiskFault) {
    squall_sim::World::set_disk_fault(this, id, fault)
}

fn world_has_unfaithful_disk(this: &squall_sim::World, id: squall_sim::MachineId) -> bool {
    squall_sim::World::has_unfaithful_disk(this, id)
}

fn world_disk_operations(this: &squall_sim::World, id: squall_sim::MachineId) -> u64 {
    squall_sim::World::disk_operations(this, id)
}

fn world_hang_disk_from(this: &squall_sim::World, id: squall_sim::MachineId, from: u64, carried_out: bool) {
    squall_sim::World::hang_disk_from(this, id, from, carried_out)
}

fn world_disk_is_hanging(this: &squall_sim::World, id: squall_sim::MachineId) -> bool {
    squall_sim::World::disk_is_hanging(this, id)
}

fn world_flip_bit(
    this: &squall_sim::World,
    id: squall_sim::MachineId,
    path: &str,
    offset: u64,
) -> std::io::Result<()> {
    squall_sim::World::flip_bit(this, id, path, offset)
}

fn world_jump_clock(this: &squall_sim::World, id: squall_sim::MachineId, by_us: i64) {
    squall_sim::World::jump_clock(this, id, by_us)
}

fn world_set_clock_drift(this: &squall_sim::World, id: squall_sim::MachineId, drift_ppm: i64) {
    squall_sim::World::set_clock_drift(this, id, drift_ppm)
}

fn world_status(this: &squall_sim::World, id: squall_sim::MachineId) -> squall_sim::MachineStatus {
    squall_sim::World::status(this, id)
}

fn world_start_count(this: &squall_sim::World, id: squall_sim::MachineId) -> u32 {
    squall_sim::World::start_count(this, id)
}

fn world_boot_id(this: &squall_sim::World, id: squall_sim::MachineId) -> String {
    squall_sim::World::boot_id(this, id)
}

fn world_machine_name(this: &squall_sim::World, id: squall_sim::MachineId) -> String {
    squall_sim::World::machine_name(this, id)
}

fn world_machine_by_name(this: &squall_sim::World, name: &str) -> Option<squall_sim::MachineId> {
    squall_sim::World::machine_by_name(this, name)
}

fn world_machine_name_at(this: &squall_sim::World, host: &str) -> Option<String> {
    squall_sim::World::machine_name_at(this, host)
}

fn world_ip_of(this: &squall_sim::World, name: &str) -> String {
    squall_sim::World::ip_of(this, name)
}

fn world_install_file(this: &squall_sim::World, id: squall_sim::MachineId, path: &str, content: &[u8]) {
    squall_sim::World::install_file(this, id, path, content)
}

fn world_read_file(this: &squall_sim::World, id: squall_sim::MachineId, path: &str) -> Option<Vec<u8>> {
    squall_sim::World::read_file(this, id, path)
}

fn world_machine_ids(this: &squall_sim::World) -> Vec<squall_sim::MachineId> {
    squall_sim::World::machine_ids(this)
}

fn world_cut(this: &squall_sim::World, from: squall_sim::MachineId, to: squall_sim::MachineId) {
    squall_sim::World::cut(this, from, to)
}

fn world_add_source_nat(this: &squall_sim::World, from: squall_sim::MachineId, to: squall_sim::MachineId) {
    squall_sim::World::add_source_nat(this, from, to)
}

fn world_remove_source_nat(this: &squall_sim::World, from: squall_sim::MachineId, to: squall_sim::MachineId) {
    squall_sim::World::remove_source_nat(this, from, to)
}

fn world_heal(this: &squall_sim::World, from: squall_sim::MachineId, to: squall_sim::MachineId) {
    squall_sim::World::heal(this, from, to)
}

fn world_change_link(
    this: &squall_sim::World,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    change: &squall_sim::LinkChange,
) -> u64 {
    squall_sim::World::change_link(this, from, to, change)
}

fn world_undo_link_change(
    this: &squall_sim::World,
    from: squall_sim::MachineId,
    to: squall_sim::MachineId,
    number: u64,
) {
    squall_sim::World::undo_link_change(this, from, to, number)
}

fn world_connections(
    this: &squall_sim::World,
    initiator: squall_sim::MachineId,
    acceptor: squall_sim::MachineId,
) -> Vec<squall_sim::ConnectionId> {
    squall_sim::World::connections(this, initiator, acceptor)
}

fn world_reset_connection(this: &squall_sim::World, id: squall_sim::ConnectionId) {
    squall_sim::World::reset_connection(this, id)
}

fn world_blackhole_connection(this: &squall_sim::World, id: squall_sim::ConnectionId, answers: bool) {
    squall_sim::World::blackhole_connection(this, id, answers)
}

fn world_note(this: &squall_sim::World, who: &str, what: std::fmt::Arguments<'_>) {
    squall_sim::World::note(this, who, what)
}

fn world_remark(this: &squall_sim::World, who: &str, what: std::fmt::Arguments<'_>) {
    squall_sim::World::remark(this, who, what)
}

fn world_starts(this: &squall_sim::World, id: squall_sim::MachineId) -> u32 {
    squall_sim::World::starts(this, id)
}

fn world_machine_named(this: &squall_sim::World, name: &str) -> Option<squall_sim::MachineId> {
    squall_sim::World::machine_named(this, name)
}

fn world_machine_at(this: &squall_sim::World, host: &str) -> Option<String> {
    squall_sim::World::machine_at(this, host)
}

fn world_readdress(this: &squall_sim::World, id: squall_sim::MachineId) {
    squall_sim::World::readdress(this, id)
}

fn world_drift_clock(this: &squall_sim::World, id: squall_sim::MachineId, drift_ppm: i64) {
    squall_sim::World::drift_clock(this, id, drift_ppm)
}

fn world_place_file(this: &squall_sim::World, id: squall_sim::MachineId, path: &str, content: &[u8]) {
    squall_sim::World::place_file(this, id, path, content)
}

fn world_silence_disk(this: &squall_sim::World, id: squall_sim::MachineId, from: u64, carried_out: bool) {
    squall_sim::World::silence_disk(this, id, from, carried_out)
}

fn world_disk_is_silent(this: &squall_sim::World, id: squall_sim::MachineId) -> bool {
    squall_sim::World::disk_is_silent(this, id)
}

fn world_put_proxy(this: &squall_sim::World, from: squall_sim::MachineId, to: squall_sim::MachineId) {
    squall_sim::World::put_proxy(this, from, to)
}

fn world_take_proxy_away(this: &squall_sim::World, from: squall_sim::MachineId, to: squall_sim::MachineId) {
    squall_sim::World::take_proxy_away(this, from, to)
}

fn world_mute_connection(this: &squall_sim::World, id: squall_sim::ConnectionId, answers: bool) {
    squall_sim::World::mute_connection(this, id, answers)
}

fn world_at(this: &squall_sim::World, at: squall_sim::Mono, act: impl FnOnce(&squall_sim::World) + 'static) {
    squall_sim::World::at(this, at, act)
}

fn world_tap_acceptor(
    this: &squall_sim::World,
    id: squall_sim::ConnectionId,
    tap: std::rc::Rc<dyn squall_sim::AcceptorTap>,
) {
    squall_sim::World::tap_acceptor(this, id, tap)
}

fn world_freeze(this: &squall_sim::World) {
    squall_sim::World::freeze(this)
}

async fn world_connect_locally(
    this: &squall_sim::World,
    id: squall_sim::MachineId,
    port: u16,
) -> std::io::Result<squall_sim::SimStream> {
    squall_sim::World::connect_locally(this, id, port).await
}

fn world_paths_on_disk(this: &squall_sim::World, id: squall_sim::MachineId) -> Vec<String> {
    squall_sim::World::paths_on_disk(this, id)
}

fn world_set_server_port(this: &squall_sim::World, machine: &str, port: u16) {
    squall_sim::World::set_server_port(this, machine, port)
}

fn world_set_login(this: &squall_sim::World, user: Option<&str>) {
    squall_sim::World::set_login(this, user)
}

fn world_set_date(this: &squall_sim::World, unix_us: i64) {
    squall_sim::World::set_date(this, unix_us)
}

fn world_listens_at(this: &squall_sim::World, id: squall_sim::MachineId, port: u16) -> bool {
    squall_sim::World::listens_at(this, id, port)
}

fn world_seed(this: &squall_sim::World) -> u64 {
    squall_sim::World::seed(this)
}

fn world_now(this: &squall_sim::World) -> squall_sim::Mono {
    squall_sim::World::now(this)
}

fn world_sleep_until(this: &squall_sim::World, deadline: squall_sim::Mono) {
    let _: _ = squall_sim::World::sleep_until(this, deadline);
}

fn world_sleep(this: &squall_sim::World, duration: squall_sim::Nanos) {
    let _: _ = squall_sim::World::sleep(this, duration);
}

fn world_schedule(
    this: &squall_sim::World,
    at: squall_sim::Mono,
    act: impl FnOnce(&squall_sim::World) + 'static,
) {
    squall_sim::World::schedule(this, at, act)
}

fn world_watch(
    this: &squall_sim::World,
    interval: squall_sim::Nanos,
    look: impl FnMut(squall_sim::Mono) -> bool + 'static,
) {
    squall_sim::World::watch(this, interval, look)
}

fn world_trace(this: &squall_sim::World, source: &str, what: std::fmt::Arguments<'_>) {
    squall_sim::World::trace(this, source, what)
}

fn world_annotate(this: &squall_sim::World, source: &str, what: std::fmt::Arguments<'_>) {
    squall_sim::World::annotate(this, source, what)
}

/// `squall_sim::WorldOptions` is exhaustive.
fn fields_of_world_options(it: &squall_sim::WorldOptions) {
    let _: squall_sim::WorldOptions = squall_sim::WorldOptions {
        links: any::<squall_sim::LinkSettings>(),
        trace: any::<Option<squall_sim::TraceSink>>(),
        untraced: any::<bool>(),
        timeline: any::<bool>(),
        progress: any::<Option<std::sync::Arc<std::sync::atomic::AtomicU64>>>(),
    };
}

fn traits_of_world_options(it: squall_sim::WorldOptions) -> impl Default + Send + Unpin {
    it
}

fn call_run<T, F, B>(
    seed: u64,
    options: squall_sim::WorldOptions,
    body: B,
) -> Result<squall_sim::Run<T>, squall_sim::RunFailure>
where
    T: Send + 'static,
    F: Future<Output = T> + 'static,
    B: FnOnce(squall_sim::World) -> F + Send + 'static,
{
    squall_sim::run::<T, F, B>(seed, options, body)
}
