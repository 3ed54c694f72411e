//! The reachable items of `squall-node` that are new in this release.

fn match_disk_owner(it: &squall_node::DiskOwner) {
    match *it {
        squall_node::DiskOwner::AclFile { .. } => {}
        squall_node::DiskOwner::AppendLog { .. } => {}
        squall_node::DiskOwner::ConfigFile { .. } => {}
        squall_node::DiskOwner::DatasetLoad { .. } => {}
        squall_node::DiskOwner::FullSync { .. } => {}
        squall_node::DiskOwner::GroupConf { .. } => {}
        squall_node::DiskOwner::LogLoad { .. } => {}
        squall_node::DiskOwner::LostValues { .. } => {}
        squall_node::DiskOwner::NodesConf { .. } => {}
        squall_node::DiskOwner::SharedSettings { .. } => {}
        squall_node::DiskOwner::Snapshot { .. } => {}
        _ => {}
    }
}

fn match_effect(it: &squall_node::Effect) {
    match *it {
        squall_node::Effect::Listen { .. } => {}
        squall_node::Effect::UseThreads { .. } => {}
        squall_node::Effect::RunSlowReads { .. } => {}
        squall_node::Effect::WakeClient { .. } => {}
        squall_node::Effect::CloseClient { .. } => {}
        squall_node::Effect::LoadCertificates { .. } => {}
        squall_node::Effect::Connect { .. } => {}
        squall_node::Effect::ConnectShard { .. } => {}
        squall_node::Effect::SignalShard { .. } => {}
        squall_node::Effect::Resolve { .. } => {}
        squall_node::Effect::WakeLink { .. } => {}
        squall_node::Effect::CloseLink { .. } => {}
        squall_node::Effect::Disk { .. } => {}
        squall_node::Effect::Log { .. } => {}
        squall_node::Effect::Stall { .. } => {}
        squall_node::Effect::Exit { .. } => {}
        _ => {}
    }
}

fn variants_of_effect(it: &squall_node::Effect) {
    if let squall_node::Effect::Listen { 0: field, .. } = it {
        let _: &Vec<squall_node::ListenRequest> = field;
    }
    if let squall_node::Effect::UseThreads { 0: field, .. } = it {
        let _: &usize = field;
    }
    if let squall_node::Effect::WakeClient { 0: field, .. } = it {
        let _: &squall_dataset::ClientId = field;
    }
    if let squall_node::Effect::CloseClient { 0: field, .. } = it {
        let _: &squall_dataset::ClientId = field;
    }
    if let squall_node::Effect::LoadCertificates { 0: field, .. } = it {
        let _: &Box<squall_server::Config> = field;
    }
    if let squall_node::Effect::Connect { link: field, .. } = it {
        let _: &squall_node::LinkId = field;
    }
    if let squall_node::Effect::Connect { host: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::Effect::Connect { port: field, .. } = it {
        let _: &u16 = field;
    }
    if let squall_node::Effect::Connect { source: field, .. } = it {
        let _: &Option<String> = field;
    }
    if let squall_node::Effect::Connect { tls: field, .. } = it {
        let _: &bool = field;
    }
    if let squall_node::Effect::ConnectShard { link: field, .. } = it {
        let _: &squall_node::LinkId = field;
    }
    if let squall_node::Effect::ConnectShard { shard: field, .. } = it {
        let _: &u16 = field;
    }
    if let squall_node::Effect::SignalShard { shard: field, .. } = it {
        let _: &u16 = field;
    }
    if let squall_node::Effect::SignalShard { signal: field, .. } = it {
        let _: &squall_node::ShardSignal = field;
    }
    if let squall_node::Effect::Resolve { 0: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::Effect::WakeLink { 0: field, .. } = it {
        let _: &squall_node::LinkId = field;
    }
    if let squall_node::Effect::CloseLink { 0: field, .. } = it {
        let _: &squall_node::LinkId = field;
    }
    if let squall_node::Effect::Disk { 0: field, .. } = it {
        let _: &squall_node::DiskRequest = field;
    }
    if let squall_node::Effect::Log { level: field, .. } = it {
        let _: &squall_server::LogLevel = field;
    }
    if let squall_node::Effect::Log { role: field, .. } = it {
        let _: &char = field;
    }
    if let squall_node::Effect::Log { message: field, .. } = it {
        let _: &String = field;
    }
    if let squall_node::Effect::Stall { 0: field, .. } = it {
        let _: &squall_sim::Nanos = field;
    }
    if let squall_node::Effect::Exit { status: field, .. } = it {
        let _: &i32 = field;
    }
}

fn match_listen_for(it: &squall_node::ListenFor) {
    match *it {
        squall_node::ListenFor::Clients { .. } => {}
        squall_node::ListenFor::AllShards { .. } => {}
        squall_node::ListenFor::Bus { .. } => {}
        squall_node::ListenFor::Metrics { .. } => {}
        _ => {}
    }
}

fn fields_of_restart(it: &squall_node::Restart) {
    let _: squall_sim::Nanos = it.delay;
    let _: bool = it.is_orderly;
    let _: bool = it.reshards;
}

fn match_shard_signal(it: &squall_node::ShardSignal) {
    match *it {
        squall_node::ShardSignal::Engine { .. } => {}
        squall_node::ShardSignal::Started { .. } => {}
        squall_node::ShardSignal::SavePoint { .. } => {}
        squall_node::ShardSignal::ShutdownAsked { .. } => {}
        squall_node::ShardSignal::ShutdownBegun { .. } => {}
        squall_node::ShardSignal::Stopped { .. } => {}
        squall_node::ShardSignal::ShutdownCancelled { .. } => {}
        _ => {}
    }
}

fn variants_of_shard_signal(it: &squall_node::ShardSignal) {
    if let squall_node::ShardSignal::Engine { 0: field, .. } = it {
        let _: &squall_commands::shards::ShardMessage = field;
    }
    if let squall_node::ShardSignal::ShutdownAsked { 0: field, .. } = it {
        let _: &squall_commands::ShutdownOptions = field;
    }
    if let squall_node::ShardSignal::ShutdownAsked { 1: field, .. } = it {
        let _: &Option<squall_node::Restart> = field;
    }
    if let squall_node::ShardSignal::ShutdownBegun { attempt: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::ShardSignal::ShutdownBegun { options: field, .. } = it {
        let _: &squall_commands::ShutdownOptions = field;
    }
    if let squall_node::ShardSignal::Stopped { attempt: field, .. } = it {
        let _: &u64 = field;
    }
    if let squall_node::ShardSignal::ShutdownCancelled { attempt: field, .. } = it {
        let _: &u64 = field;
    }
}

fn traits_of_shard_signal(
    it: squall_node::ShardSignal,
) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn node_check_invariants(
    this: &squall_server::Node,
    observed: &mut squall_server::Observed,
) -> Result<(), String> {
    squall_server::Node::check_invariants(this, observed)
}

fn node_reader(config: squall_server::Config, seed: [u8; 32], now: squall_clock::Now) -> squall_server::Node {
    squall_server::Node::reader(config, seed, now)
}

fn node_with_part(
    options: squall_node::NodeOptions,
    part: Option<squall_node::resharding::Part>,
    now: squall_clock::Now,
) -> squall_server::Node {
    squall_server::Node::with_part(options, part, now)
}

fn node_exit_at_promotion(this: &mut squall_server::Node) {
    squall_server::Node::exit_at_promotion(this)
}

fn node_take_part(this: &mut squall_server::Node) -> squall_node::resharding::Part {
    squall_server::Node::take_part(this)
}

fn node_unsaved_changes(this: &squall_server::Node) -> u64 {
    squall_server::Node::unsaved_changes(this)
}

fn node_intake_of_stuck_log(this: &squall_server::Node) -> Option<(u64, u64)> {
    squall_server::Node::intake_of_stuck_log(this)
}

fn node_index_names(this: &squall_server::Node) -> Vec<String> {
    squall_server::Node::index_names(this)
}

fn node_shard_link_opened(
    this: &mut squall_server::Node,
    from: u16,
    now: squall_clock::Now,
) -> squall_dataset::ClientId {
    squall_server::Node::shard_link_opened(this, from, now)
}

fn node_shard_signal(
    this: &mut squall_server::Node,
    from: u16,
    signal: squall_node::ShardSignal,
    now: squall_clock::Now,
) {
    squall_server::Node::shard_signal(this, from, signal, now)
}

fn traits_of_observed_2(it: squall_server::Observed) -> impl Default + Unpin {
    it
}

fn observed_for_another_process(this: &squall_server::Observed) -> squall_server::Observed {
    squall_server::Observed::for_another_process(this)
}

fn fields_of_part(it: &squall_node::resharding::Part) {
    let _: bool = it.is_unsaved;
}

fn traits_of_part(it: squall_node::resharding::Part) -> impl Send + Unpin {
    it
}

fn part_key_count(this: &squall_node::resharding::Part) -> usize {
    squall_node::resharding::Part::key_count(this)
}

fn part_snapshot_slice(this: &mut squall_node::resharding::Part) -> (Vec<bytes::Bytes>, bool) {
    squall_node::resharding::Part::snapshot_slice(this)
}

fn part_abort_snapshot(this: &mut squall_node::resharding::Part) {
    squall_node::resharding::Part::abort_snapshot(this)
}

fn read_lost_values_file() {
    let _: &str = squall_server::LOST_VALUES_FILE;
}
