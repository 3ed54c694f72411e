//! The reachable items of `squall-node` that are new in this release.

fn node_read_memory_limit_with(this: &mut squall_server::Node, read: fn() -> Option<u64>) {
    squall_server::Node::read_memory_limit_with(this, read)
}

fn node_is_forwarding(this: &squall_server::Node, id: squall_dataset::ClientId) -> bool {
    squall_server::Node::is_forwarding(this, id)
}

fn node_client_input_ended(
    this: &mut squall_server::Node,
    id: squall_dataset::ClientId,
    now: squall_clock::Now,
) {
    squall_server::Node::client_input_ended(this, id, now)
}

fn observed_has_backpressure(this: &squall_server::Observed) -> bool {
    squall_server::Observed::has_backpressure(this)
}

fn observed_next_script_slice(this: &squall_server::Observed) -> Option<squall_sim::Mono> {
    squall_server::Observed::next_script_slice(this)
}
