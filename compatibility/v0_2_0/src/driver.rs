//! The reachable items of `squall-driver` that are new in this release.

fn running_sentinel_set_commit<H: squall_net::Host>(
    this: &squall_server::sentinel::RunningSentinel<H>,
    commit: Option<&'static str>,
) {
    <squall_server::sentinel::RunningSentinel<H>>::set_commit(this, commit)
}

fn traits_of_launcher(it: squall_server::Launcher) -> impl Default + Send + Unpin {
    it
}

fn launcher_start<H: squall_net::Host>(
    this: squall_server::Launcher,
    host: H,
    options: squall_server::ServerOptions,
) -> squall_server::RunningServer<H> {
    squall_server::Launcher::start::<H>(this, host, options)
}

async fn call_check_layout(
    disk: &impl squall_net::Disk,
    config: &squall_server::Config,
    cores: usize,
) -> Result<(), String> {
    squall_server::check_layout(disk, config, cores).await
}

async fn call_start_shards<H: squall_net::Host>(
    host: H,
    config: squall_server::Config,
    cores: usize,
    log: &dyn Fn(squall_server::LogLine<'_>),
    launch: impl Fn(H, squall_server::Config, squall_server::Launcher) -> squall_server::RunningServer<H>
    + Clone
    + Send
    + 'static,
) -> Result<squall_server::RunningServer<H>, String> {
    squall_server::start_shards::<H>(host, config, cores, log, launch).await
}
