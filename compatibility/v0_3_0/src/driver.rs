//! The reachable items of `squall-driver` that are new in this release.

fn running_server_report_followed_until<H: squall_net::Host>(
    this: &squall_server::RunningServer<H>,
    unix_seconds: Option<u64>,
) {
    <squall_server::RunningServer<H>>::report_followed_until(this, unix_seconds)
}

fn running_server_simulate_rounds<H: squall_net::Host>(this: &squall_server::RunningServer<H>) {
    <squall_server::RunningServer<H>>::simulate_rounds(this)
}
