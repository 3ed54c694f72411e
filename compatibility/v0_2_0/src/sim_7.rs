//! The reachable items that `squall-sim` defines, part 7.

use crate::any;

fn world_mute_connection(this: &squall_sim::World, id: squall_sim::ConnectionId, answers: bool) {
    squall_sim::World::mute_connection(this, id, answers)
}

fn world_at(this: &squall_sim::World, at: squall_sim::Mono, act: impl FnOnce(&squall_sim::World) + 'static) {
    squall_sim::World::at(this, at, act)
}

fn world_tap_acceptor(
    this: &squall_sim::World,
    id: squall_sim::ConnectionId,
    tap: std::rc::Rc<dyn squall_sim::AcceptorTap>,
) {
    squall_sim::World::tap_acceptor(this, id, tap)
}

fn world_freeze(this: &squall_sim::World) {
    squall_sim::World::freeze(this)
}

async fn world_connect_locally(
    this: &squall_sim::World,
    id: squall_sim::MachineId,
    port: u16,
) -> std::io::Result<squall_sim::SimStream> {
    squall_sim::World::connect_locally(this, id, port).await
}

fn world_paths_on_disk(this: &squall_sim::World, id: squall_sim::MachineId) -> Vec<String> {
    squall_sim::World::paths_on_disk(this, id)
}

fn world_set_server_port(this: &squall_sim::World, machine: &str, port: u16) {
    squall_sim::World::set_server_port(this, machine, port)
}

fn world_set_login(this: &squall_sim::World, user: Option<&str>) {
    squall_sim::World::set_login(this, user)
}

fn world_set_date(this: &squall_sim::World, unix_us: i64) {
    squall_sim::World::set_date(this, unix_us)
}

fn world_listens_at(this: &squall_sim::World, id: squall_sim::MachineId, port: u16) -> bool {
    squall_sim::World::listens_at(this, id, port)
}

fn world_seed(this: &squall_sim::World) -> u64 {
    squall_sim::World::seed(this)
}

fn world_now(this: &squall_sim::World) -> squall_sim::Mono {
    squall_sim::World::now(this)
}

fn world_sleep_until(this: &squall_sim::World, deadline: squall_sim::Mono) {
    let _: _ = squall_sim::World::sleep_until(this, deadline);
}

fn world_sleep(this: &squall_sim::World, duration: squall_sim::Nanos) {
    let _: _ = squall_sim::World::sleep(this, duration);
}

fn world_schedule(
    this: &squall_sim::World,
    at: squall_sim::Mono,
    act: impl FnOnce(&squall_sim::World) + 'static,
) {
    squall_sim::World::schedule(this, at, act)
}

fn world_watch(
    this: &squall_sim::World,
    interval: squall_sim::Nanos,
    look: impl FnMut(squall_sim::Mono) -> bool + 'static,
) {
    squall_sim::World::watch(this, interval, look)
}

fn world_trace(this: &squall_sim::World, source: &str, what: std::fmt::Arguments<'_>) {
    squall_sim::World::trace(this, source, what)
}

fn world_annotate(this: &squall_sim::World, source: &str, what: std::fmt::Arguments<'_>) {
    squall_sim::World::annotate(this, source, what)
}

/// `squall_sim::WorldOptions` is exhaustive.
fn fields_of_world_options(it: &squall_sim::WorldOptions) {
    let _: squall_sim::WorldOptions = squall_sim::WorldOptions {
        links: any::<squall_sim::LinkSettings>(),
        trace: any::<Option<squall_sim::TraceSink>>(),
        untraced: any::<bool>(),
        timeline: any::<bool>(),
        progress: any::<Option<std::sync::Arc<std::sync::atomic::AtomicU64>>>(),
    };
}

fn traits_of_world_options(it: squall_sim::WorldOptions) -> impl Default + Send + Unpin {
    it
}

fn call_run<T, F, B>(
    seed: u64,
    options: squall_sim::WorldOptions,
    body: B,
) -> Result<squall_sim::Run<T>, squall_sim::RunFailure>
where
    T: Send + 'static,
    F: Future<Output = T> + 'static,
    B: FnOnce(squall_sim::World) -> F + Send + 'static,
{
    squall_sim::run::<T, F, B>(seed, options, body)
}
