//! The reachable items of `squall-sim` that are new in this release.

fn call_reordered_requests(
    history: &[squall_sim::Operation],
    dispatches: &std::collections::BTreeMap<squall_sim::OpId, squall_sim::Dispatch>,
    final_data: &squall_sim::FinalData,
) -> Vec<squall_sim::OpId> {
    squall_sim::checkers::reordered_requests(history, dispatches, final_data)
}

fn match_message_order(it: &squall_sim::checkers::MessageOrder) {
    match *it {
        squall_sim::checkers::MessageOrder::AcrossChannels { .. } => {}
        squall_sim::checkers::MessageOrder::WithinChannel { .. } => {}
        _ => {}
    }
}

fn variants_of_message_order(it: &squall_sim::checkers::MessageOrder) {
    let _: squall_sim::checkers::MessageOrder = squall_sim::checkers::MessageOrder::AcrossChannels;
    let _: squall_sim::checkers::MessageOrder = squall_sim::checkers::MessageOrder::WithinChannel;
}

fn traits_of_message_order(
    it: squall_sim::checkers::MessageOrder,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn call_check_pubsub_with(
    order: squall_sim::checkers::MessageOrder,
    history: &[squall_sim::Operation],
    received: &[squall_sim::checkers::ReceivedMessage],
    subscriptions: &[squall_sim::checkers::Subscription],
) -> squall_sim::checkers::PubSubReport {
    squall_sim::checkers::check_pubsub_with(order, history, received, subscriptions)
}

fn fields_of_dispatch(it: &squall_sim::Dispatch) {
    let _: squall_sim::Mono = it.due;
    let _: u32 = it.session;
    let _: Option<squall_sim::PipelinePlace> = it.place;
    let _: squall_sim::Nanos = it.backed_off;
    let _: u64 = it.extra_bytes;
}

fn traits_of_dispatch(
    it: squall_sim::Dispatch,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn history_dispatches(
    this: &squall_sim::History,
) -> std::collections::BTreeMap<squall_sim::OpId, squall_sim::Dispatch> {
    squall_sim::History::dispatches(this)
}

fn operation_has_timed_out(this: &squall_sim::Operation) -> bool {
    squall_sim::Operation::has_timed_out(this)
}

fn operation_error_of_preceding_command<'this>(this: &'this squall_sim::Operation) -> Option<&'this str> {
    squall_sim::Operation::error_of_preceding_command(this)
}

fn operation_was_disconnected(this: &squall_sim::Operation) -> bool {
    squall_sim::Operation::was_disconnected(this)
}

fn fields_of_pipeline_place(it: &squall_sim::PipelinePlace) {
    let _: u64 = it.connection;
    let _: u64 = it.position;
}

fn traits_of_pipeline_place(
    it: squall_sim::PipelinePlace,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn testbed_host_connect_without_limit<This: squall_sim::TestbedHost>(
    this: &This,
    address: &squall_net::Address,
) -> impl Future<Output = std::io::Result<This::Stream>> {
    <This as squall_sim::TestbedHost>::connect_without_limit(this, address)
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
        squall_sim::WorkKind::Successors { .. } => {}
        squall_sim::WorkKind::CrossSlotTransactions { .. } => {}
        squall_sim::WorkKind::Members { .. } => {}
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
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Successors;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::CrossSlotTransactions;
    let _: squall_sim::WorkKind = squall_sim::WorkKind::Members;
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
    let _: u32 = it.in_flight;
    let _: bool = it.pool;
    let _: u32 = it.batch;
    let _: bool = it.half_close;
    let _: Option<squall_sim::Backoff> = it.backoff;
    let _: Option<squall_sim::Span> = it.from;
    let _: Option<squall_sim::Span> = it.until;
    let _: Vec<String> = it.preceded_by;
}

fn work_spec_can_overlap(this: &squall_sim::WorkSpec) -> bool {
    squall_sim::WorkSpec::can_overlap(this)
}

fn work_spec_is_impatient(this: &squall_sim::WorkSpec) -> bool {
    squall_sim::WorkSpec::is_impatient(this)
}

fn work_spec_is_pipelined(this: &squall_sim::WorkSpec) -> bool {
    squall_sim::WorkSpec::is_pipelined(this)
}

fn fields_of_backoff(it: &squall_sim::Backoff) {
    let _: squall_sim::Span = it.first;
    let _: squall_sim::Span = it.max;
}

fn traits_of_backoff(
    it: squall_sim::Backoff,
) -> impl Clone + Copy + PartialEq + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + std::fmt::Debug
{
    it
}

fn traits_of_backoff_2<'de>(it: squall_sim::Backoff) -> impl serde::Deserialize<'de> {
    it
}

fn backoff_new(first: squall_sim::Span, max: squall_sim::Span) -> squall_sim::Backoff {
    squall_sim::Backoff::new(first, max)
}
