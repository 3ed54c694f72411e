//! The reachable items that `squall-sim` defines, part 3.

use crate::any;

fn variants_of_disk_op_2(it: &squall_sim::DiskOp) {
    let _: squall_sim::DiskOp = squall_sim::DiskOp::Open;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::Len;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::Read;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::Append;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::Truncate;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::Sync;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::Rename;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::Remove;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::List;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::CreateDir;
    let _: squall_sim::DiskOp = squall_sim::DiskOp::SyncDir;
}

fn traits_of_disk_op_2(
    it: squall_sim::DiskOp,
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

fn traits_of_disk_op_3<'de>(it: squall_sim::DiskOp) -> impl serde::Deserialize<'de> {
    it
}

/// `squall_sim::TornTail` is exhaustive.
fn match_torn_tail(it: &squall_sim::TornTail) {
    match *it {
        squall_sim::TornTail::Any { .. } => {}
        squall_sim::TornTail::Lost { .. } => {}
        squall_sim::TornTail::Prefix { .. } => {}
        squall_sim::TornTail::Garbage { .. } => {}
        squall_sim::TornTail::Holes { .. } => {}
    }
}

fn variants_of_torn_tail(it: &squall_sim::TornTail) {
    let _: squall_sim::TornTail = squall_sim::TornTail::Any;
    let _: squall_sim::TornTail = squall_sim::TornTail::Lost;
    let _: squall_sim::TornTail = squall_sim::TornTail::Prefix;
    let _: squall_sim::TornTail = squall_sim::TornTail::Garbage;
    let _: squall_sim::TornTail = squall_sim::TornTail::Holes;
}

fn traits_of_torn_tail(
    it: squall_sim::TornTail,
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

fn traits_of_torn_tail_2<'de>(it: squall_sim::TornTail) -> impl serde::Deserialize<'de> {
    it
}

fn traits_of_experiment(
    it: squall_sim::experiment::Experiment,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn experiment_new(name: &str) -> squall_sim::experiment::Experiment {
    squall_sim::experiment::Experiment::new(name)
}

fn experiment_seeds(
    this: squall_sim::experiment::Experiment,
    seeds: std::ops::RangeInclusive<u64>,
) -> squall_sim::experiment::Experiment {
    squall_sim::experiment::Experiment::seeds(this, seeds)
}

fn experiment_links(
    this: squall_sim::experiment::Experiment,
    links: squall_sim::LinkSettings,
) -> squall_sim::experiment::Experiment {
    squall_sim::experiment::Experiment::links(this, links)
}

fn experiment_faults(
    this: squall_sim::experiment::Experiment,
    plan: squall_sim::FaultPlan,
) -> squall_sim::experiment::Experiment {
    squall_sim::experiment::Experiment::faults(this, plan)
}

fn experiment_random_faults(
    this: squall_sim::experiment::Experiment,
    options: squall_sim::RandomPlanOptions,
) -> squall_sim::experiment::Experiment {
    squall_sim::experiment::Experiment::random_faults(this, options)
}

fn experiment_check<B, F>(this: squall_sim::experiment::Experiment, body: B)
where
    B: Fn(squall_sim::experiment::Trial) -> F + Clone + Send + 'static,
    F: Future<Output = Result<(), String>> + 'static,
{
    squall_sim::experiment::Experiment::check::<B, F>(this, body)
}

fn experiment_run<B, F>(
    this: squall_sim::experiment::Experiment,
    body: B,
) -> Result<squall_sim::experiment::Passed, Box<squall_sim::experiment::Found>>
where
    B: Fn(squall_sim::experiment::Trial) -> F + Clone + Send + 'static,
    F: Future<Output = Result<(), String>> + 'static,
{
    squall_sim::experiment::Experiment::run::<B, F>(this, body)
}

/// `squall_sim::experiment::Found` is exhaustive.
fn fields_of_found(it: &squall_sim::experiment::Found) {
    let _: squall_sim::experiment::Found = squall_sim::experiment::Found {
        name: any::<String>(),
        seed: any::<u64>(),
        problem: any::<String>(),
        plan: any::<squall_sim::FaultPlan>(),
        faults_before: any::<usize>(),
        folder: any::<Result<std::path::PathBuf, String>>(),
    };
}

fn traits_of_found(
    it: squall_sim::experiment::Found,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    it
}

/// `squall_sim::experiment::Passed` is exhaustive.
fn fields_of_passed(it: &squall_sim::experiment::Passed) {
    let _: squall_sim::experiment::Passed =
        squall_sim::experiment::Passed { seeds: any::<u64>(), simulated: any::<squall_sim::Nanos>() };
}

fn traits_of_passed(
    it: squall_sim::experiment::Passed,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn fields_of_trial(it: &squall_sim::experiment::Trial) {
    let _: squall_sim::World = it.world;
    let _: squall_sim::History = it.history;
}

fn traits_of_trial(it: squall_sim::experiment::Trial) -> impl Unpin {
    it
}

fn trial_begin_faults(this: &squall_sim::experiment::Trial) {
    squall_sim::experiment::Trial::begin_faults(this)
}

fn call_remove_parts(len: usize, try_without: impl FnMut(std::ops::Range<usize>) -> bool) {
    squall_sim::experiment::remove_parts(len, try_without)
}

/// `squall_sim::Fault` is exhaustive.
fn match_fault(it: &squall_sim::Fault) {
    match *it {
        squall_sim::Fault::Cut { .. } => {}
        squall_sim::Fault::Partition { .. } => {}
        squall_sim::Fault::Isolate { .. } => {}
        squall_sim::Fault::Bridge { .. } => {}
        squall_sim::Fault::Ring { .. } => {}
        squall_sim::Fault::Flapping { .. } => {}
        squall_sim::Fault::Link { .. } => {}
        squall_sim::Fault::Reset { .. } => {}
        squall_sim::Fault::Blackhole { .. } => {}
        squall_sim::Fault::SourceNat { .. } => {}
        squall_sim::Fault::Bus { .. } => {}
        squall_sim::Fault::Crash { .. } => {}
        squall_sim::Fault::PowerLoss { .. } => {}
        squall_sim::Fault::ChangeAddress { .. } => {}
        squall_sim::Fault::Pause { .. } => {}
        squall_sim::Fault::CpuStall { .. } => {}
        squall_sim::Fault::Disk { .. } => {}
        squall_sim::Fault::FlipBit { .. } => {}
        squall_sim::Fault::ClockJump { .. } => {}
        squall_sim::Fault::ClockDrift { .. } => {}
    }
}

fn variants_of_fault(it: &squall_sim::Fault) {
    let _: squall_sim::Fault =
        squall_sim::Fault::Cut { from: any::<Vec<String>>(), to: any::<Vec<String>>() };
    let _: squall_sim::Fault =
        squall_sim::Fault::Partition { left: any::<Vec<String>>(), right: any::<Vec<String>>() };
    let _: squall_sim::Fault = squall_sim::Fault::Isolate { nodes: any::<Vec<String>>() };
    let _: squall_sim::Fault =
        squall_sim::Fault::Bridge { nodes: any::<Vec<String>>(), bridge: any::<Vec<String>>() };
    let _: squall_sim::Fault = squall_sim::Fault::Ring { nodes: any::<Vec<String>>() };
    let _: squall_sim::Fault = squall_sim::Fault::Flapping {
        left: any::<Vec<String>>(),
        right: any::<Vec<String>>(),
        down: any::<squall_sim::Span>(),
        up: any::<squall_sim::Span>(),
    };
    let _: squall_sim::Fault = squall_sim::Fault::Link {
        from: any::<Vec<String>>(),
        to: any::<Vec<String>>(),
        change: any::<squall_sim::LinkChange>(),
    };
    let _: squall_sim::Fault =
        squall_sim::Fault::Reset { from: any::<Vec<String>>(), to: any::<Vec<String>>() };
    let _: squall_sim::Fault = squall_sim::Fault::Blackhole {
        from: any::<Vec<String>>(),
        to: any::<Vec<String>>(),
        answers: any::<bool>(),
    };
    let _: squall_sim::Fault =
        squall_sim::Fault::SourceNat { from: any::<Vec<String>>(), to: any::<Vec<String>>() };
    let _: squall_sim::Fault = squall_sim::Fault::Bus {
        from: any::<Vec<String>>(),
        to: any::<Vec<String>>(),
        messages: any::<Vec<squall_sim::BusMessage>>(),
        delay: any::<Option<squall_sim::Span>>(),
        garbled: any::<bool>(),
    };
    let _: squall_sim::Fault = squall_sim::Fault::Crash { node: any::<String>() };
    let _: squall_sim::Fault =
        squall_sim::Fault::PowerLoss { node: any::<String>(), empty_disk: any::<bool>() };
    let _: squall_sim::Fault = squall_sim::Fault::ChangeAddress { node: any::<String>() };
    let _: squall_sim::Fault = squall_sim::Fault::Pause { node: any::<String>() };
    let _: squall_sim::Fault = squall_sim::Fault::CpuStall {
        node: any::<String>(),
        work: any::<squall_sim::Span>(),
        stall: any::<squall_sim::Span>(),
    };
    let _: squall_sim::Fault =
        squall_sim::Fault::Disk { node: any::<String>(), state: any::<squall_sim::DiskFault>() };
    let _: squall_sim::Fault =
        squall_sim::Fault::FlipBit { node: any::<String>(), path: any::<String>(), offset: any::<u64>() };
    let _: squall_sim::Fault = squall_sim::Fault::ClockJump { node: any::<String>(), by_ms: any::<i64>() };
    let _: squall_sim::Fault = squall_sim::Fault::ClockDrift { node: any::<String>(), ppm: any::<i64>() };
}

fn traits_of_fault(
    it: squall_sim::Fault,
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

fn traits_of_fault_2<'de>(it: squall_sim::Fault) -> impl serde::Deserialize<'de> {
    it
}

fn fault_check(this: &squall_sim::Fault, world: &impl squall_sim::Testbed) -> Result<(), String> {
    squall_sim::Fault::check(this, world)
}

fn fault_check_fields(this: &squall_sim::Fault) -> Result<(), String> {
    squall_sim::Fault::check_fields(this)
}

fn fault_machine<'this>(this: &'this squall_sim::Fault) -> Option<&'this str> {
    squall_sim::Fault::machine(this)
}

fn fault_of_machine(this: &squall_sim::Fault, name: &str) -> Option<squall_sim::Fault> {
    squall_sim::Fault::of_machine(this, name)
}

fn fault_sides<'this>(this: &'this squall_sim::Fault) -> (Vec<&'this str>, Vec<&'this str>) {
    squall_sim::Fault::sides(this)
}

fn fault_remove_machine(this: &mut squall_sim::Fault, name: &str) -> bool {
    squall_sim::Fault::remove_machine(this, name)
}

fn fault_expand(this: &mut squall_sim::Fault, expand: impl Fn(&str) -> Option<Vec<String>>) {
    squall_sim::Fault::expand(this, expand)
}

fn fault_check_shape(this: &squall_sim::Fault) -> Result<(), String> {
    squall_sim::Fault::check_shape(this)
}

fn fault_names<'this>(this: &'this squall_sim::Fault) -> (Vec<&'this str>, Vec<&'this str>) {
    squall_sim::Fault::names(this)
}

fn fault_forget(this: &mut squall_sim::Fault, name: &str) -> bool {
    squall_sim::Fault::forget(this, name)
}

/// `squall_sim::FaultPlan` is exhaustive.
fn fields_of_fault_plan(it: &squall_sim::FaultPlan) {
    let _: squall_sim::FaultPlan = squall_sim::FaultPlan { steps: any::<Vec<squall_sim::FaultStep>>() };
}

fn traits_of_fault_plan(
    it: squall_sim::FaultPlan,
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

fn traits_of_fault_plan_2<'de>(it: squall_sim::FaultPlan) -> impl serde::Deserialize<'de> {
    it
}

fn fault_plan_random(seed: u64, options: &squall_sim::RandomPlanOptions) -> squall_sim::FaultPlan {
    squall_sim::FaultPlan::random(seed, options)
}

fn fault_plan_random_where(
    seed: u64,
    options: &squall_sim::RandomPlanOptions,
    wanted: impl Fn(&squall_sim::Fault) -> bool,
) -> squall_sim::FaultPlan {
    squall_sim::FaultPlan::random_where(seed, options, wanted)
}

fn fault_plan_draw(seed: u64, options: &squall_sim::RandomPlanOptions) -> squall_sim::FaultPlan {
    squall_sim::FaultPlan::draw(seed, options)
}

/// `squall_sim::FaultStep` is exhaustive.
fn fields_of_fault_step(it: &squall_sim::FaultStep) {
    let _: squall_sim::FaultStep = squall_sim::FaultStep {
        at: any::<squall_sim::Span>(),
        lasting: any::<Option<squall_sim::Span>>(),
        fault: any::<squall_sim::Fault>(),
    };
}

fn traits_of_fault_step(
    it: squall_sim::FaultStep,
) -> impl Clone + PartialEq + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + std::fmt::Debug
{
    it
}

fn traits_of_fault_step_2<'de>(it: squall_sim::FaultStep) -> impl serde::Deserialize<'de> {
    it
}

fn defaults_of_fault_injector(it: squall_sim::FaultInjector) -> squall_sim::FaultInjector<squall_sim::World> {
    it
}

fn traits_of_fault_injector<W: Clone>(it: squall_sim::FaultInjector<W>) -> impl Clone {
    it
}

fn fault_injector_new<W: squall_sim::Testbed>(world: &W) -> squall_sim::FaultInjector<W> {
    <squall_sim::FaultInjector<W>>::new(world)
}

fn fault_injector_with_roles<W: squall_sim::Testbed>(
    this: squall_sim::FaultInjector<W>,
    roles: squall_sim::RoleResolver,
) -> squall_sim::FaultInjector<W> {
    <squall_sim::FaultInjector<W>>::with_roles(this, roles)
}

fn fault_injector_schedule<W: squall_sim::Testbed>(
    this: &squall_sim::FaultInjector<W>,
    plan: &squall_sim::FaultPlan,
) -> Result<(), String> {
    <squall_sim::FaultInjector<W>>::schedule(this, plan)
}

fn fault_injector_begin<W: squall_sim::Testbed>(
    this: &squall_sim::FaultInjector<W>,
    fault: &squall_sim::Fault,
    lasting: Option<squall_sim::Nanos>,
) -> Result<(), String> {
    <squall_sim::FaultInjector<W>>::begin(this, fault, lasting)
}

fn fault_injector_heal_all<W: squall_sim::Testbed>(this: &squall_sim::FaultInjector<W>) {
    <squall_sim::FaultInjector<W>>::heal_all(this)
}

fn fault_injector_injected<W: squall_sim::Testbed>(
    this: &squall_sim::FaultInjector<W>,
) -> Vec<squall_sim::InjectedFault> {
    <squall_sim::FaultInjector<W>>::injected(this)
}

fn fault_injector_injected_count<W: squall_sim::Testbed>(this: &squall_sim::FaultInjector<W>) -> usize {
    <squall_sim::FaultInjector<W>>::injected_count(this)
}

fn fault_injector_is_idle<W: squall_sim::Testbed>(this: &squall_sim::FaultInjector<W>) -> bool {
    <squall_sim::FaultInjector<W>>::is_idle(this)
}

fn fault_injector_spans<W: squall_sim::Testbed>(
    this: &squall_sim::FaultInjector<W>,
) -> Vec<squall_sim::InjectedFault> {
    <squall_sim::FaultInjector<W>>::spans(this)
}

fn fault_injector_of<W: squall_sim::Testbed>(world: &W) -> squall_sim::FaultInjector<W> {
    <squall_sim::FaultInjector<W>>::of(world)
}

fn fault_injector_with_cast<W: squall_sim::Testbed>(
    this: squall_sim::FaultInjector<W>,
    roles: squall_sim::RoleResolver,
) -> squall_sim::FaultInjector<W> {
    <squall_sim::FaultInjector<W>>::with_cast(this, roles)
}

/// `squall_sim::InjectedFault` is exhaustive.
fn fields_of_injected_fault(it: &squall_sim::InjectedFault) {
    let _: squall_sim::InjectedFault = squall_sim::InjectedFault {
        fault: any::<squall_sim::Fault>(),
        machines: any::<Vec<String>>(),
        from: any::<squall_sim::Mono>(),
        until: any::<Option<squall_sim::Mono>>(),
    };
}

fn traits_of_injected_fault(
    it: squall_sim::InjectedFault,
) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn alias_undo_fault(it: squall_sim::UndoFault) -> Box<dyn FnOnce(&squall_sim::World)> {
    it
}

/// `squall_sim::RandomPlanOptions` is exhaustive.
fn fields_of_random_plan_options(it: &squall_sim::RandomPlanOptions) {
    let _: squall_sim::RandomPlanOptions = squall_sim::RandomPlanOptions {
        nodes: any::<Vec<String>>(),
        within: any::<squall_sim::Span>(),
        steps: any::<usize>(),
    };
}

fn traits_of_random_plan_options(
    it: squall_sim::RandomPlanOptions,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn alias_role_resolver(it: squall_sim::RoleResolver) -> std::rc::Rc<dyn Fn(&str) -> Vec<String>> {
    it
}

fn call_is_role(name: &str) -> bool {
    squall_sim::is_role(name)
}

/// `squall_sim::Action` is exhaustive.
fn match_action(it: &squall_sim::Action) {
    match *it {
        squall_sim::Action::Read { .. } => {}
        squall_sim::Action::Write { .. } => {}
        squall_sim::Action::Increment { .. } => {}
        squall_sim::Action::Append { .. } => {}
        squall_sim::Action::Put { .. } => {}
        squall_sim::Action::Pop { .. } => {}
        squall_sim::Action::Claim { .. } => {}
        squall_sim::Action::Confirm { .. } => {}
        squall_sim::Action::Publish { .. } => {}
        squall_sim::Action::Change { .. } => {}
        squall_sim::Action::Acquire { .. } => {}
        squall_sim::Action::Release { .. } => {}
    }
}

fn variants_of_action(it: &squall_sim::Action) {
    let _: squall_sim::Action = squall_sim::Action::Read;
    let _: squall_sim::Action = squall_sim::Action::Write;
    let _: squall_sim::Action = squall_sim::Action::Increment;
    let _: squall_sim::Action = squall_sim::Action::Append;
    let _: squall_sim::Action = squall_sim::Action::Put;
    let _: squall_sim::Action = squall_sim::Action::Pop;
    let _: squall_sim::Action = squall_sim::Action::Claim;
    let _: squall_sim::Action = squall_sim::Action::Confirm;
    let _: squall_sim::Action = squall_sim::Action::Publish;
    let _: squall_sim::Action = squall_sim::Action::Change;
    let _: squall_sim::Action = squall_sim::Action::Acquire;
    let _: squall_sim::Action = squall_sim::Action::Release;
}

fn traits_of_action(
    it: squall_sim::Action,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::Answer` is exhaustive.
fn match_answer(it: &squall_sim::Answer) {
    match *it {
        squall_sim::Answer::Acknowledged { .. } => {}
        squall_sim::Answer::Value { .. } => {}
        squall_sim::Answer::Count { .. } => {}
        squall_sim::Answer::Torn { .. } => {}
        squall_sim::Answer::Taken { .. } => {}
    }
}

fn variants_of_answer(it: &squall_sim::Answer) {
    let _: squall_sim::Answer = squall_sim::Answer::Acknowledged;
    let _: squall_sim::Answer = squall_sim::Answer::Value(any::<Option<u64>>());
    let _: squall_sim::Answer = squall_sim::Answer::Count(any::<i64>());
    let _: squall_sim::Answer = squall_sim::Answer::Torn(any::<i64>(), any::<i64>());
    let _: squall_sim::Answer = squall_sim::Answer::Taken(any::<Option<u64>>());
}

fn traits_of_answer(
    it: squall_sim::Answer,
) -> impl Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_sim::FinalData` is exhaustive.
fn fields_of_final_data(it: &squall_sim::FinalData) {
    let _: squall_sim::FinalData = squall_sim::FinalData {
        appended: any::<std::collections::BTreeMap<String, Vec<u64>>>(),
        counters: any::<std::collections::BTreeMap<String, i64>>(),
        split_pairs: any::<Vec<String>>(),
        undelivered: any::<std::collections::BTreeMap<String, Vec<u64>>>(),
    };
}

fn traits_of_final_data(
    it: squall_sim::FinalData,
) -> impl Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_history_2(it: squall_sim::History) -> impl Clone + Default + Unpin {
    it
}

fn history_invoke(
    this: &squall_sim::History,
    client: &str,
    node: &str,
    key: &str,
    action: squall_sim::Action,
    now: squall_sim::Mono,
) -> squall_sim::OpId {
    squall_sim::History::invoke(this, client, node, key, action, now)
}

fn history_set_node(this: &squall_sim::History, id: squall_sim::OpId, node: &str) {
    squall_sim::History::set_node(this, id, node)
}

fn history_count_resend(this: &squall_sim::History, id: squall_sim::OpId) {
    squall_sim::History::count_resend(this, id)
}

fn history_complete(
    this: &squall_sim::History,
    id: squall_sim::OpId,
    outcome: squall_sim::Outcome,
    now: squall_sim::Mono,
) {
    squall_sim::History::complete(this, id, outcome, now)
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

fn history_record_lock_hold(this: &squall_sim::History, hold: squall_sim::checkers::LockHold) {
    squall_sim::History::record_lock_hold(this, hold)
}

fn history_lock_holds(this: &squall_sim::History) -> Vec<squall_sim::checkers::LockHold> {
    squall_sim::History::lock_holds(this)
}

fn history_record_received(this: &squall_sim::History, received: squall_sim::checkers::ReceivedMessage) {
    squall_sim::History::record_received(this, received)
}

fn history_received_messages(this: &squall_sim::History) -> Vec<squall_sim::checkers::ReceivedMessage> {
    squall_sim::History::received_messages(this)
}
