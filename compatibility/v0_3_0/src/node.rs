//! The reachable items of `squall-node` that are new in this release.

fn node_report_followed_until(this: &mut squall_server::Node, unix_seconds: Option<u64>) {
    squall_server::Node::report_followed_until(this, unix_seconds)
}

fn node_changes_made(this: &squall_server::Node) -> u64 {
    squall_server::Node::changes_made(this)
}

fn observed_take_evicted_keys(this: &mut squall_server::Observed) -> Vec<Vec<u8>> {
    squall_server::Observed::take_evicted_keys(this)
}

fn fields_of_exchange(it: &squall_node::Exchange) {
    let _: usize = it.consumed;
    let _: bool = it.has_to_wait;
    let _: bool = it.wants_input;
    let _: bool = it.reads_ahead;
    let _: usize = it.bytes_wanted;
    let _: bool = it.closes;
    let _: bool = it.is_replica;
    let _: squall_node::Lingering = it.lingering;
    let _: bool = it.awaits_round;
}

fn fields_of_expired_between(it: &squall_node::check::ExpiredBetween) {
    let _: squall_clock::UnixMs = it.after;
    let _: squall_clock::UnixMs = it.until;
}

fn traits_of_expired_between(
    it: squall_node::check::ExpiredBetween,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn part_mark_unsaved(this: &mut squall_node::resharding::Part) {
    squall_node::resharding::Part::mark_unsaved(this)
}

fn part_belongs_to_shard(this: &squall_node::resharding::Part, index: u16, count: u16) -> bool {
    squall_node::resharding::Part::belongs_to_shard(this, index, count)
}

fn part_keep_expired(
    this: &mut squall_node::resharding::Part,
    between: squall_node::check::ExpiredBetween,
) -> u64 {
    squall_node::resharding::Part::keep_expired(this, between)
}
