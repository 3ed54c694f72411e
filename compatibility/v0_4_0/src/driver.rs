//! The reachable items of `squall-driver` that are new in this release.

fn running_server_read_memory_limit_with<H: squall_net::Host>(
    this: &squall_server::RunningServer<H>,
    read: fn() -> Option<u64>,
) {
    <squall_server::RunningServer<H>>::read_memory_limit_with(this, read)
}
