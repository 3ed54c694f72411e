//! `squall-server`: runs the driver on this machine. This program owns what belongs to a process: arguments, log,
//! signals, daemon mode, allocator. The node decides everything about data and clients.
#![deny(unsafe_code)]

mod allocator;
mod certificate_check;
mod check;
mod client;
mod command_line;
mod config_check;
mod container;
mod daemon;
mod defrag;
mod directories;
mod environment;
mod health;
mod help;
mod log;
mod login;
mod open_files;
mod pre_stop;
mod relaunch;
mod sentinel;
mod server_address;
mod status;
mod system_log;

use std::path::Path;
use std::process::ExitCode;

use squall_backup::ownership::Place;
use squall_clock::Nanos;
use squall_driver::{Mode, RunningServer};
use squall_net::Host;
use squall_net::real::RealHost;
use squall_node::{Config, LogLevel, Restart};
use squall_server::{directives, previews, startup};
use tokio::signal::unix::{SignalKind, signal};

use command_line::Invocation;
use environment::Observer;
use relaunch::Launch;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// How often INFO's figures about the process are updated, and the service manager is told of changes.
const OBSERVATION_PERIOD: Nanos = Nanos::from_millis(100);
/// How often those figures are updated at an idle server, where reading them would be half of all its work.
const IDLE_OBSERVATION_PERIOD: Nanos = Nanos::from_secs(1);

fn main() -> ExitCode {
    end_at_a_panic();
    let mut launch = match relaunch::read() {
        Ok(launch) => launch,
        Err(complaint) => return exit_code_of(Err(complaint)),
    };
    let mut config = match command_line::read(&mut launch) {
        Ok(Invocation::Serve(config)) => *config,
        Ok(Invocation::Sentinel(arguments)) => return exit_code_of(sentinel::run(&launch, &arguments)),
        Ok(Invocation::Check(task)) => return exit_code(check::run(&task)),
        Ok(Invocation::Backup(command)) => {
            let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
            return ExitCode::from(squall_backup::command::run(&command, &machine, client::Nodes::named));
        }
        Ok(Invocation::CheckConfiguration { arguments, is_sentinel }) => {
            return exit_code(config_check::run(&arguments, is_sentinel));
        }
        Ok(Invocation::CheckCertificate { arguments, is_sentinel }) => {
            return certificate_check::run(&arguments, is_sentinel);
        }
        Ok(Invocation::HealthCheck(server, expected)) => {
            return exit_code(health::check(&server, expected).map(|()| true));
        }
        Ok(Invocation::PreStop(arguments, pause)) => return exit_code(pre_stop::run(&arguments, pause)),
        Ok(Invocation::Status(server)) => return status::run(&server),
        Ok(Invocation::Say(text)) => {
            log::say_plainly(&text);
            return ExitCode::SUCCESS;
        }
        Err(complaint) => {
            log::complain(&complaint);
            return ExitCode::FAILURE;
        }
    };
    exit_code_of(serve(&mut config, &launch))
}

/// The runtime would end only the task, and the server would go on with a command half done. A process that has ended is
/// restarted or replaced.
fn end_at_a_panic() {
    const PANIC_STATUS: i32 = 101;
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        log::report_panic(&panic.to_string());
        std::process::exit(PANIC_STATUS);
    }));
}

/// The exit status of a server.
fn exit_code_of(outcome: Result<i32, String>) -> ExitCode {
    match outcome {
        Ok(status) => ExitCode::from(u8::try_from(status).unwrap_or(1)),
        Err(complaint) => {
            log::end_with(&complaint);
            ExitCode::FAILURE
        }
    }
}

/// The exit status of a check that is passed, not passed, or impossible.
fn exit_code(passed: Result<bool, String>) -> ExitCode {
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(complaint) => {
            log::complain(&complaint);
            ExitCode::FAILURE
        }
    }
}

/// Runs a server to its end, and returns the exit status.
fn serve(config: &mut Config, launch: &Launch) -> Result<i32, String> {
    let errors = directives::review(Mode::Server, config);
    if !errors.is_empty() {
        return Err(errors.join("\n"));
    }
    if !config.disable_thp {
        relaunch::use_huge_pages(launch).map_err(|error| format!("can't start with huge pages: {error}"))?;
    }
    if daemon::goes_into_background(config)
        && let Some(status) = daemon::detach(launch)?
    {
        return Ok(status);
    }
    let place = Place::of(config);
    enter_directory(config)?;
    log::open(config)?;
    log::say(LogLevel::Notice, &format!("Squall is starting: {}", command_line::version()));
    let faults = directories::faults(config, Path::new(&config.dir));
    if !faults.is_empty() {
        faults.iter().for_each(|fault| log::say(LogLevel::Warning, fault));
        return Err(faults.join("\n"));
    }
    let may_have_password =
        !config.requirepass.is_empty() || !config.users.is_empty() || !config.aclfile.is_empty();
    if command_line::is_container(launch)
        && !may_have_password
        && container::refuses_whom_it_listens_for(config)
    {
        log::say(LogLevel::Warning, container::SERVES_NOBODY);
    }
    // Each thread needs open files of its own.
    config.set_cores(startup::cores());
    if let Some(warning) = open_files::raise_limit(config) {
        log::say(LogLevel::Warning, &warning);
    }
    let _ownership = startup::prepare(config, place, |line| log::say(LogLevel::Notice, line))
        .inspect_err(|complaint| log::say(LogLevel::Warning, complaint))?;
    let _pidfile = daemon::write_pidfile(config);
    loop {
        let ended = RealHost::run(".", async |host| run(host, config.clone(), launch).await)
            .map_err(|error| format!("the event loop cannot be set up: {error}"))??;
        let Some((restart, in_force)) = ended.restart else { return Ok(ended.status) };
        std::thread::sleep(std::time::Duration::from_nanos(restart.delay.0));
        if restart.is_orderly {
            *config = in_force;
        }
    }
}

/// How a server has ended.
struct Ended {
    status: i32,
    /// The server has to start again with this configuration.
    restart: Option<(Restart, Config)>,
}

async fn run(host: RealHost, config: Config, launch: &Launch) -> Result<Ended, String> {
    let supervisor = daemon::Supervisor::new(&config);
    let mut observer = Observer::new(&config);
    let environment = observer.observe();
    let spawn_tasks = |host: &RealHost, running: &RunningServer<RealHost>| {
        host.spawn(previews::announce(host.clone(), running.clone(), log::write));
        host.spawn(defrag::keep_defragmenting(host.clone(), running.clone()));
    };
    let running = startup::start_nodes(&host, &config, environment, log::write, spawn_tasks)
        .await
        .inspect_err(|complaint| log::say(LogLevel::Warning, complaint))?;
    watch_signals(&host, &running).map_err(|error| format!("signals cannot be caught: {error}"))?;
    host.spawn(observe(host.clone(), running.clone(), observer, supervisor));
    if running.listening().await {
        daemon::report_service(launch);
    }
    let status = running.exited().await;
    let restart = running.inspect(|node| node.restart().map(|restart| (restart, node.config().of_server())));
    Ok(Ended { status, restart })
}

/// SIGTERM and SIGINT ask for an orderly shutdown. A second SIGINT exits at once. SIGHUP is ignored.
fn watch_signals(host: &RealHost, running: &RunningServer<RealHost>) -> std::io::Result<()> {
    let mut hang_up = signal(SignalKind::hangup())?;
    host.spawn(async move { while hang_up.recv().await.is_some() {} });
    let mut terminate = signal(SignalKind::terminate())?;
    let server = running.clone();
    host.spawn(async move {
        while terminate.recv().await.is_some() {
            server.terminate().await;
        }
    });
    let mut interrupt = signal(SignalKind::interrupt())?;
    let (spawner, server) = (host.clone(), running.clone());
    host.spawn(async move {
        interrupt.recv().await;
        spawner.spawn(async move { server.interrupt().await });
        interrupt.recv().await;
        std::process::exit(1);
    });
    Ok(())
}

/// Gives the node what only the process can see, and reports the server's state to the service manager.
async fn observe(
    host: RealHost,
    running: RunningServer<RealHost>,
    mut observer: Observer,
    mut supervisor: daemon::Supervisor,
) {
    let (mut seen_activity, mut due) = (0, host.now().mono);
    loop {
        running.inspect(|node| log::follow(node.config()));
        let (activity, now) = (running.inspect(|node| node.activity()), host.now().mono);
        if activity != seen_activity || now >= due {
            running.set_environment(observer.observe());
            running.report_followed_until(observer.followed_until);
            (seen_activity, due) = (activity, now + IDLE_OBSERVATION_PERIOD);
        }
        supervisor.tell(running.inspect(|node| !node.is_ready()));
        host.sleep_until(host.now().mono + OBSERVATION_PERIOD).await;
    }
}

/// Relative paths start at `dir`, as in a server that has changed to it, and CONFIG GET shows them in full. The path of
/// the configuration file is relative to where the server was started, and is stored as an absolute path.
fn enter_directory(config: &mut Config) -> Result<(), String> {
    if !config.config_file.is_empty() {
        let file = std::path::absolute(&config.config_file)
            .map_err(|error| format!("can't tell where '{}' is: {error}", config.config_file))?;
        config.config_file = file.to_string_lossy().into_owned();
    }
    let complain = |error: std::io::Error| format!("can't chdir to '{}': {error}", config.dir);
    std::env::set_current_dir(&config.dir).map_err(complain)?;
    let absolute = std::env::current_dir().map_err(complain)?;
    config.dir = absolute.to_string_lossy().into_owned();
    Ok(())
}
