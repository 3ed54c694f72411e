//! The reachable items that `squall-driver` defines.

use crate::any;

/// `squall_server::LogLine` is exhaustive.
fn fields_of_log_line<'a>(it: &squall_server::LogLine<'a>) {
    let _: squall_server::LogLine<'a> = squall_server::LogLine {
        at: any::<squall_clock::Now>(),
        role: any::<char>(),
        level: any::<squall_server::LogLevel>(),
        message: any::<&'a str>(),
    };
}

fn traits_of_log_line<'a>(
    it: squall_server::LogLine<'a>,
) -> impl Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_running_server<H: squall_net::Host>(it: squall_server::RunningServer<H>) -> impl Clone {
    it
}

async fn running_server_listening<H: squall_net::Host>(this: &squall_server::RunningServer<H>) -> bool {
    <squall_server::RunningServer<H>>::listening(this).await
}

async fn running_server_exited<H: squall_net::Host>(this: &squall_server::RunningServer<H>) -> i32 {
    <squall_server::RunningServer<H>>::exited(this).await
}

async fn running_server_terminate<H: squall_net::Host>(this: &squall_server::RunningServer<H>) {
    <squall_server::RunningServer<H>>::terminate(this).await
}

async fn running_server_interrupt<H: squall_net::Host>(this: &squall_server::RunningServer<H>) {
    <squall_server::RunningServer<H>>::interrupt(this).await
}

fn running_server_set_environment<H: squall_net::Host>(
    this: &squall_server::RunningServer<H>,
    environment: squall_server::ProcessInfo,
) {
    <squall_server::RunningServer<H>>::set_environment(this, environment)
}

fn running_server_defragment<H: squall_net::Host>(
    this: &squall_server::RunningServer<H>,
    defrag: &mut squall_server::Defrag,
) -> bool {
    <squall_server::RunningServer<H>>::defragment(this, defrag)
}

fn running_server_report_defrag<H: squall_net::Host>(
    this: &squall_server::RunningServer<H>,
    progress: squall_server::DefragProgress,
    elapsed: squall_sim::Nanos,
) {
    <squall_server::RunningServer<H>>::report_defrag(this, progress, elapsed)
}

fn running_server_report_followed_until<H: squall_net::Host>(
    this: &squall_server::RunningServer<H>,
    unix_seconds: Option<u64>,
) {
    <squall_server::RunningServer<H>>::report_followed_until(this, unix_seconds)
}

fn running_server_simulate_rounds<H: squall_net::Host>(this: &squall_server::RunningServer<H>) {
    <squall_server::RunningServer<H>>::simulate_rounds(this)
}

fn running_server_inspect<H: squall_net::Host, R>(
    this: &squall_server::RunningServer<H>,
    look: impl FnOnce(&squall_server::Node) -> R,
) -> R {
    <squall_server::RunningServer<H>>::inspect::<R>(this, look)
}

fn running_server_observe<H: squall_net::Host>(
    this: &squall_server::RunningServer<H>,
    observer: impl Fn(&squall_server::Node, squall_clock::Now) + 'static,
) {
    <squall_server::RunningServer<H>>::observe(this, observer)
}

/// `squall_server::ServerOptions` is exhaustive.
fn fields_of_server_options(it: &squall_server::ServerOptions) {
    let _: squall_server::ServerOptions = squall_server::ServerOptions {
        config: any::<squall_server::Config>(),
        environment: any::<squall_server::ProcessInfo>(),
        log: any::<Box<dyn Fn(squall_server::LogLine<'_>)>>(),
    };
}

fn traits_of_server_options(it: squall_server::ServerOptions) -> impl Unpin {
    it
}

fn alias_run_script(
    it: squall_server::sentinel::RunScript,
) -> Box<dyn Fn(String, Vec<String>) -> std::pin::Pin<Box<dyn Future<Output = squall_sentinel::ScriptEnd>>>> {
    it
}

fn traits_of_running_sentinel<H: squall_net::Host>(
    it: squall_server::sentinel::RunningSentinel<H>,
) -> impl Clone {
    it
}

async fn running_sentinel_listening<H: squall_net::Host>(
    this: &squall_server::sentinel::RunningSentinel<H>,
) -> bool {
    <squall_server::sentinel::RunningSentinel<H>>::listening(this).await
}

async fn running_sentinel_exited<H: squall_net::Host>(
    this: &squall_server::sentinel::RunningSentinel<H>,
) -> i32 {
    <squall_server::sentinel::RunningSentinel<H>>::exited(this).await
}

fn running_sentinel_terminate<H: squall_net::Host>(this: &squall_server::sentinel::RunningSentinel<H>) {
    <squall_server::sentinel::RunningSentinel<H>>::terminate(this)
}

fn running_sentinel_set_commit<H: squall_net::Host>(
    this: &squall_server::sentinel::RunningSentinel<H>,
    commit: Option<&'static str>,
) {
    <squall_server::sentinel::RunningSentinel<H>>::set_commit(this, commit)
}

fn running_sentinel_inspect<H: squall_net::Host, R>(
    this: &squall_server::sentinel::RunningSentinel<H>,
    look: impl FnOnce(&squall_sentinel::Sentinel) -> R,
) -> R {
    <squall_server::sentinel::RunningSentinel<H>>::inspect::<R>(this, look)
}

/// `squall_server::sentinel::SentinelOptions` is exhaustive.
fn fields_of_sentinel_options(it: &squall_server::sentinel::SentinelOptions) {
    let _: squall_server::sentinel::SentinelOptions = squall_server::sentinel::SentinelOptions {
        config: any::<squall_server::Config>(),
        sentinel: any::<squall_sentinel::SentinelConfig>(),
        file: any::<String>(),
        process_id: any::<u32>(),
        run_script: any::<squall_server::sentinel::RunScript>(),
        log: any::<Box<dyn Fn(squall_server::LogLine<'_>)>>(),
    };
}

fn traits_of_sentinel_options(it: squall_server::sentinel::SentinelOptions) -> impl Unpin {
    it
}

fn read_sentinel_port() {
    let _: u16 = squall_server::sentinel::SENTINEL_PORT;
}

fn call_check_sentinel_file(
    name: &str,
    text: &[u8],
    arguments: &[String],
) -> (squall_server::Config, squall_sentinel::SentinelConfig, Vec<String>) {
    squall_server::sentinel::check_sentinel_file(name, text, arguments)
}

fn call_has_sentinel_lines(text: &[u8]) -> bool {
    squall_server::sentinel::has_sentinel_lines(text)
}

fn call_parse_sentinel_file(
    name: &str,
    text: &[u8],
    arguments: &[String],
) -> Result<(squall_server::Config, squall_sentinel::SentinelConfig), String> {
    squall_server::sentinel::parse_sentinel_file(name, text, arguments)
}

async fn call_read_sentinel_file<H: squall_net::Host>(
    host: &H,
    path: &str,
) -> std::io::Result<Option<Vec<u8>>> {
    squall_server::sentinel::read_sentinel_file::<H>(host, path).await
}

fn call_no_scripts() -> squall_server::sentinel::RunScript {
    squall_server::sentinel::no_scripts()
}

fn call_start_sentinel<H: squall_net::Host>(
    host: H,
    options: squall_server::sentinel::SentinelOptions,
) -> Result<squall_server::sentinel::RunningSentinel<H>, String> {
    squall_server::sentinel::start_sentinel::<H>(host, options)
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

fn call_start<H: squall_net::Host>(
    host: H,
    options: squall_server::ServerOptions,
) -> squall_server::RunningServer<H> {
    squall_server::start::<H>(host, options)
}

fn call_tls_settings(config: &squall_server::Config) -> squall_net::TlsSettings {
    squall_server::tls_settings(config)
}
