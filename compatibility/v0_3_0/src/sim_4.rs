//! The reachable items that `squall-sim` defines, part 4.

use crate::any;

fn history_record_subscription(
    this: &squall_sim::History,
    subscription: squall_sim::checkers::Subscription,
) -> usize {
    squall_sim::History::record_subscription(this, subscription)
}

fn history_extend_subscription(this: &squall_sim::History, subscription: usize, now: squall_sim::Mono) {
    squall_sim::History::extend_subscription(this, subscription, now)
}

fn history_subscriptions(this: &squall_sim::History) -> Vec<squall_sim::checkers::Subscription> {
    squall_sim::History::subscriptions(this)
}

fn history_len(this: &squall_sim::History) -> usize {
    squall_sim::History::len(this)
}

fn history_is_empty(this: &squall_sim::History) -> bool {
    squall_sim::History::is_empty(this)
}

fn history_has_write_since(this: &squall_sim::History, since: squall_sim::Mono) -> bool {
    squall_sim::History::has_write_since(this, since)
}

fn history_inspect<R>(this: &squall_sim::History, look: impl FnOnce(&[squall_sim::Operation]) -> R) -> R {
    squall_sim::History::inspect::<R>(this, look)
}

fn history_take_operations(this: &squall_sim::History) -> Vec<squall_sim::Operation> {
    squall_sim::History::take_operations(this)
}

fn history_operations(this: &squall_sim::History) -> Vec<squall_sim::Operation> {
    squall_sim::History::operations(this)
}

fn history_redirect(this: &squall_sim::History, id: squall_sim::OpId, node: &str) {
    squall_sim::History::redirect(this, id, node)
}

fn history_repeat(this: &squall_sim::History, id: squall_sim::OpId) {
    squall_sim::History::repeat(this, id)
}

fn history_holds(this: &squall_sim::History) -> Vec<squall_sim::checkers::LockHold> {
    squall_sim::History::holds(this)
}

fn history_hold(this: &squall_sim::History, hold: squall_sim::checkers::LockHold) {
    squall_sim::History::hold(this, hold)
}

fn history_heard(this: &squall_sim::History) -> Vec<squall_sim::checkers::ReceivedMessage> {
    squall_sim::History::heard(this)
}

fn history_hear(this: &squall_sim::History, message: squall_sim::checkers::ReceivedMessage) {
    squall_sim::History::hear(this, message)
}

fn history_listen(this: &squall_sim::History, subscription: squall_sim::checkers::Subscription) -> usize {
    squall_sim::History::listen(this, subscription)
}

fn history_listens_still(this: &squall_sim::History, subscription: usize, now: squall_sim::Mono) {
    squall_sim::History::listens_still(this, subscription, now)
}

fn history_serves_writes(this: &squall_sim::History, since: squall_sim::Mono) -> bool {
    squall_sim::History::serves_writes(this, since)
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

/// `squall_sim::checkers::LockHold` is exhaustive.
fn fields_of_lock_hold(it: &squall_sim::checkers::LockHold) {
    let _: squall_sim::checkers::LockHold = squall_sim::checkers::LockHold {
        lock: any::<String>(),
        from: any::<squall_sim::Mono>(),
        until: any::<squall_sim::Mono>(),
        holder: any::<String>(),
    };
}

fn traits_of_lock_hold(
    it: squall_sim::checkers::LockHold,
) -> impl Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::OpId` is exhaustive.
fn fields_of_op_id(it: &squall_sim::OpId) {
    let _: squall_sim::OpId = squall_sim::OpId(any::<u64>());
}

fn traits_of_op_id(
    it: squall_sim::OpId,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash
{
    it
}

/// `squall_sim::Operation` is exhaustive.
fn fields_of_operation(it: &squall_sim::Operation) {
    let _: squall_sim::Operation = squall_sim::Operation {
        id: any::<squall_sim::OpId>(),
        client: any::<String>(),
        node: any::<String>(),
        key: any::<String>(),
        action: any::<squall_sim::Action>(),
        sends: any::<u32>(),
        invoked: any::<squall_sim::Mono>(),
        completed: any::<Option<squall_sim::Mono>>(),
        outcome: any::<squall_sim::Outcome>(),
    };
}

fn traits_of_operation_2(
    it: squall_sim::Operation,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn operation_is_acknowledged(this: &squall_sim::Operation) -> bool {
    squall_sim::Operation::is_acknowledged(this)
}

fn operation_is_served(this: &squall_sim::Operation) -> bool {
    squall_sim::Operation::is_served(this)
}

fn operation_latency(this: &squall_sim::Operation) -> Option<squall_sim::Nanos> {
    squall_sim::Operation::latency(this)
}

fn operation_is_write(this: &squall_sim::Operation) -> bool {
    squall_sim::Operation::is_write(this)
}

/// `squall_sim::Outcome` is exhaustive.
fn match_outcome(it: &squall_sim::Outcome) {
    match *it {
        squall_sim::Outcome::Pending { .. } => {}
        squall_sim::Outcome::Done { .. } => {}
        squall_sim::Outcome::Refused { .. } => {}
        squall_sim::Outcome::Unknown { .. } => {}
    }
}

fn variants_of_outcome(it: &squall_sim::Outcome) {
    let _: squall_sim::Outcome = squall_sim::Outcome::Pending;
    let _: squall_sim::Outcome = squall_sim::Outcome::Done(any::<squall_sim::Answer>());
    let _: squall_sim::Outcome = squall_sim::Outcome::Refused(any::<String>());
    let _: squall_sim::Outcome = squall_sim::Outcome::Unknown(any::<String>());
}

fn traits_of_outcome(
    it: squall_sim::Outcome,
) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    it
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

fn sim_host_send_datagram(this: &squall_sim::SimHost, datagram: squall_sim::Datagram) {
    squall_sim::SimHost::send_datagram(this, datagram)
}

fn sim_host_poll_datagram(
    this: &squall_sim::SimHost,
    context: &mut std::task::Context<'_>,
) -> std::task::Poll<squall_sim::Datagram> {
    squall_sim::SimHost::poll_datagram(this, context)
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

fn sim_host_watch_clock(this: &squall_sim::SimHost, waker: &std::task::Waker) -> squall_sim::ClockChanges {
    squall_sim::SimHost::watch_clock(this, waker)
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

fn call_render(runs: &[squall_sim::junit::Case]) -> String {
    squall_sim::junit::render(runs)
}

fn call_render_named(cases: &[squall_sim::junit::NamedCase]) -> String {
    squall_sim::junit::render_named(cases)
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
