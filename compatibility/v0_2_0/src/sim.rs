//! The reachable items of `squall-sim` that are new in this release.

use crate::any;

fn client_logged_in<H: squall_sim::TestbedHost>(
    host: &H,
    nodes: Vec<squall_net::Address>,
    timeout: squall_sim::Nanos,
) -> squall_sim::Client<H> {
    <squall_sim::Client<H>>::logged_in(host, nodes, timeout)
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

fn fault_plan_random_where(
    seed: u64,
    options: &squall_sim::RandomPlanOptions,
    wanted: impl Fn(&squall_sim::Fault) -> bool,
) -> squall_sim::FaultPlan {
    squall_sim::FaultPlan::random_where(seed, options, wanted)
}

/// `squall_sim::checkers::ReceivedMessage` is exhaustive.
fn fields_of_received_message(it: &squall_sim::checkers::ReceivedMessage) {
    let _: squall_sim::checkers::ReceivedMessage = squall_sim::checkers::ReceivedMessage {
        message: any::<squall_sim::OpId>(),
        channel: any::<String>(),
        event: any::<Option<String>>(),
        subscriber: any::<String>(),
        node: any::<String>(),
        connection: any::<u64>(),
        subscribed_at: any::<squall_sim::Mono>(),
        at: any::<squall_sim::Mono>(),
    };
}

fn sim_host_send_datagram(this: &squall_sim::SimHost, datagram: squall_sim::Datagram) {
    squall_sim::SimHost::send_datagram(this, datagram)
}

fn sim_host_poll_datagram(
    this: &squall_sim::SimHost,
    context: &mut std::task::Context<'_>,
) -> std::task::Poll<squall_sim::Datagram> {
    squall_sim::SimHost::poll_datagram(this, context)
}

fn sim_host_watch_clock(this: &squall_sim::SimHost, waker: &std::task::Waker) -> squall_sim::ClockChanges {
    squall_sim::SimHost::watch_clock(this, waker)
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

fn sim_stream_set_encrypted(this: &mut squall_sim::SimStream) {
    squall_sim::SimStream::set_encrypted(this)
}

fn sim_stream_tell_tap(
    this: &squall_sim::SimStream,
    tell: impl FnOnce(&dyn squall_sim::AcceptorTap, squall_sim::Mono),
) {
    squall_sim::SimStream::tell_tap(this, tell)
}

fn testbed_login<This: squall_sim::Testbed>(this: &This) -> Option<String> {
    <This as squall_sim::Testbed>::login(this)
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

fn workload_drain_time(this: &squall_sim::Workload) -> Option<squall_sim::Nanos> {
    squall_sim::Workload::drain_time(this)
}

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

fn workload_kind_all() {
    let _: [squall_sim::WorkloadKind; 23] = squall_sim::WorkloadKind::ALL;
}

fn read_memcached_port() {
    let _: u16 = squall_sim::MEMCACHED_PORT;
}

fn call_is_denial(error: &str) -> bool {
    squall_sim::is_denial(error)
}

fn world_power_losses(this: &squall_sim::World, id: squall_sim::MachineId) -> Vec<squall_sim::Mono> {
    squall_sim::World::power_losses(this, id)
}

fn world_has_unfaithful_disk(this: &squall_sim::World, id: squall_sim::MachineId) -> bool {
    squall_sim::World::has_unfaithful_disk(this, id)
}

fn world_read_file(this: &squall_sim::World, id: squall_sim::MachineId, path: &str) -> Option<Vec<u8>> {
    squall_sim::World::read_file(this, id, path)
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
