//! What the tasks of a sentinel share. Each call of the sentinel is one turn; at its end its effects are performed.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use squall_clock::{Nanos, Now};
use squall_net::{Address, Host, Listener, Stream};
use squall_node::{Config, ListenFor, LogLevel, listen_requests};
use squall_sentinel::{ConnectionId, Effect, ScriptEnd, ScriptId, Sentinel};

use super::connection::{Outgoing, serve};
use super::metrics_port::{self, MetricsPort};
use super::{RunScript, file};
use crate::notify::{Either, Notify, select};
use crate::{LogLine, UserLine, check_requirepass, listeners, tls};

/// Pause after a failed accept, which is usually caused by a lack of file descriptors.
const ACCEPT_RETRY: Nanos = Nanos::from_millis(100);

pub(super) struct Driver<H: Host> {
    pub host: H,
    sentinel: RefCell<Sentinel>,
    pub config: Config,
    file: String,
    pub metrics_port: MetricsPort,
    connections: RefCell<BTreeMap<ConnectionId, Rc<Outgoing>>>,
    /// Scripts that run. A notification kills one.
    scripts: RefCell<BTreeMap<ScriptId, Rc<Notify>>>,
    run_script: RunScript,
    log: Box<dyn Fn(LogLine<'_>)>,
    log_level: Cell<LogLevel>,
    failed_handshakes: tls::FailedHandshakes,
    exit_status: Cell<Option<i32>>,
    exit: Notify,
    is_listening: Cell<bool>,
    listening: Notify,
}

impl<H: Host> Driver<H> {
    pub fn new(
        host: H,
        sentinel: Sentinel,
        config: Config,
        file: String,
        run_script: RunScript,
        log: Box<dyn Fn(LogLine<'_>)>,
    ) -> Driver<H> {
        Driver {
            host,
            sentinel: RefCell::new(sentinel),
            log_level: Cell::new(config.loglevel),
            config,
            file,
            metrics_port: MetricsPort::default(),
            connections: RefCell::default(),
            scripts: RefCell::default(),
            run_script,
            log,
            failed_handshakes: tls::FailedHandshakes::default(),
            exit_status: Cell::new(None),
            exit: Notify::default(),
            is_listening: Cell::new(false),
            listening: Notify::default(),
        }
    }

    /// Starts the permanent tasks.
    pub fn start(self: &Rc<Self>) {
        self.host.spawn(listen_and_run(self.clone()));
    }

    /// Calls the sentinel, then performs its effects.
    pub fn turn<R>(self: &Rc<Self>, act: impl FnOnce(&mut Sentinel, Now) -> R) -> R {
        let now = self.host.now();
        let mut sentinel = self.sentinel.borrow_mut();
        let outcome = act(&mut sentinel, now);
        while let Some(effect) = sentinel.poll_effect() {
            self.perform(effect, now);
        }
        outcome
    }

    pub fn inspect<R>(&self, look: impl FnOnce(&Sentinel) -> R) -> R {
        look(&self.sentinel.borrow())
    }

    fn exit(&self, status: i32) {
        self.exit_status.set(Some(status));
        self.exit.notify();
    }

    pub async fn exited(&self) -> i32 {
        loop {
            if let Some(status) = self.exit_status.get() {
                return status;
            }
            self.exit.notified().await;
        }
    }

    /// Waits until clients can connect. False if the sentinel has ended before.
    pub async fn listening(&self) -> bool {
        while !self.is_listening.get() {
            match select(self.exited(), self.listening.notified()).await {
                Either::Left(_) => return false,
                Either::Right(()) => {}
            }
        }
        true
    }

    /// The connection has ended. The sentinel is told, unless it has closed the connection itself.
    pub fn connection_ended(self: &Rc<Self>, id: ConnectionId) {
        if self.connections.borrow_mut().remove(&id).is_some() {
            self.turn(|sentinel, now| sentinel.closed(id, now));
        }
    }

    fn perform(self: &Rc<Self>, effect: Effect, now: Now) {
        match effect {
            Effect::Connect { connection, host, port, tls } => {
                let outgoing = Rc::new(Outgoing::default());
                self.connections.borrow_mut().insert(connection, outgoing.clone());
                self.host.spawn(dial(self.clone(), connection, outgoing, Address { host, port }, tls));
            }
            Effect::Send { connection, data } => {
                if let Some(outgoing) = self.connections.borrow().get(&connection) {
                    outgoing.send(&data);
                }
            }
            Effect::Close { connection } => {
                if let Some(outgoing) = self.connections.borrow_mut().remove(&connection) {
                    outgoing.notify.close();
                }
            }
            Effect::WriteConfig { text } => {
                let driver = self.clone();
                self.host.spawn(async move {
                    let outcome = file::replace(&driver.host, &driver.file, text).await;
                    let outcome = outcome.map_err(|error| error.to_string());
                    driver.turn(|sentinel, now| sentinel.config_written(outcome, now));
                });
            }
            Effect::ReadUsers { connection } => {
                let driver = self.clone();
                // The client gets the error.
                self.host.spawn(async move { _ = load_users(&driver, Some(connection)).await });
            }
            Effect::RunScript { script, path, arguments } => {
                let kill = Rc::new(Notify::default());
                self.scripts.borrow_mut().insert(script, kill.clone());
                let (driver, running) = (self.clone(), (self.run_script)(path, arguments));
                self.host.spawn(async move {
                    let end = match select(kill.closed_by_owner(), running).await {
                        Either::Left(()) => ScriptEnd::Killed,
                        Either::Right(end) => end,
                    };
                    driver.scripts.borrow_mut().remove(&script);
                    driver.turn(|sentinel, now| sentinel.script_ended(script, end, now));
                });
            }
            Effect::KillScript { script } => {
                if let Some(kill) = self.scripts.borrow().get(&script) {
                    kill.close();
                }
            }
            Effect::Log { level, message } => self.say(now, level, &message),
            Effect::SetLogLevel { level } => self.log_level.set(level),
            Effect::Exit { status } => self.exit(status),
        }
    }

    fn say(&self, now: Now, level: LogLevel, message: &str) {
        if level >= self.log_level.get() {
            (self.log)(LogLine { at: now, role: 'X', level, message });
        }
    }

    /// Logs the error of a connection, if it is that of a TLS handshake.
    pub fn report_refusal(&self, peer: &str, error: &std::io::Error) {
        let now = self.host.now();
        if let Some(line) = self.failed_handshakes.of_incoming(peer, error, now.mono) {
            self.say(now, LogLevel::Warning, &line);
        }
    }

    fn fail(&self, message: &str) {
        self.say(self.host.now(), LogLevel::Warning, message);
        self.exit(1);
    }
}

/// Loads users and certificates and listens, then calls the sentinel at its deadlines.
async fn listen_and_run<H: Host>(driver: Rc<Driver<H>>) {
    for remark in &driver.config.ignored_lines {
        driver.say(driver.host.now(), LogLevel::Notice, remark);
    }
    if let Err(error) = load_users(&driver, None).await {
        return driver.fail(&format!("The users cannot be loaded: {error}"));
    }
    if driver.config.uses_tls()
        && let Err(error) = read_certificates(&driver).await
    {
        return driver.fail(&format!("TLS cannot be set up: {error}"));
    }
    if driver.config.uses_tls() && driver.config.tls_auto_reload_interval_seconds > 0 {
        driver.host.spawn(reload_certificates(driver.clone()));
    }
    for request in listen_requests(&driver.config) {
        let endpoint = listeners::endpoint(&request);
        match driver.host.listen(&endpoint, request.backlog).await {
            Ok(listener) => driver.host.spawn(accept_all(driver.clone(), listener, request.purpose)),
            Err(_) if request.optional => {}
            Err(error) => return driver.fail(&format!("Could not listen on {endpoint}: {error}")),
        }
    }
    driver.say(driver.host.now(), LogLevel::Notice, "Ready to accept connections");
    driver.is_listening.set(true);
    driver.listening.notify();
    loop {
        let deadline = driver.inspect(Sentinel::poll_timeout);
        // A sentinel always has a next deadline, and none of its calls moves it forward.
        driver.host.sleep_until(deadline.expect("there is always a next look")).await;
        driver.turn(|sentinel, now| sentinel.timeout(now));
        driver.metrics_port.close_overdue_readers(driver.host.now().mono);
    }
}

/// Gives the sentinel its users, at the start or for the ACL LOAD of a client.
async fn load_users<H: Host>(driver: &Rc<Driver<H>>, client: Option<ConnectionId>) -> Result<(), String> {
    let lines = read_users(driver).await;
    let outcome = driver.turn(|sentinel, now| sentinel.users_read(client, lines, now));
    // The client's further requests can go on, even if its reply is held back behind a vote.
    if let Some(outgoing) = client.and_then(|client| driver.connections.borrow().get(&client).cloned()) {
        outgoing.notify.notify();
    }
    outcome
}

async fn read_users<H: Host>(driver: &Driver<H>) -> Result<Vec<UserLine>, String> {
    let config = &driver.config;
    let lines = match config.aclfile.as_str() {
        "" => config.users.clone(),
        path => match file::read_sentinel_file(&driver.host, path).await {
            Ok(Some(text)) => file::sentinel_users(config, &text)?,
            Ok(None) => return Err(format!("the aclfile '{path}' does not exist")),
            Err(error) => return Err(format!("can't read the aclfile '{path}': {error}")),
        },
    };
    if let Some(remark) = check_requirepass(config, &lines)? {
        driver.say(driver.host.now(), LogLevel::Notice, &remark);
    }
    Ok(lines)
}

async fn read_certificates<H: Host>(driver: &Driver<H>) -> std::io::Result<()> {
    let warn = |message: &str| driver.say(driver.host.now(), LogLevel::Warning, message);
    tls::configure(&driver.host, &driver.config, warn).await
}

/// `tls-auto-reload-interval`: certificates may have been renewed. Where they cannot be read, the old ones stay.
async fn reload_certificates<H: Host>(driver: Rc<Driver<H>>) {
    let period = Nanos::from_secs(driver.config.tls_auto_reload_interval_seconds);
    let mut last_error = None;
    loop {
        let next = driver.host.now().mono + period;
        driver.host.sleep_until(next).await;
        let outcome = read_certificates(&driver).await;
        let error = outcome.err().map(|error| error.to_string());
        // A lasting error is logged once, and not at each attempt.
        if let Some(error) = error.as_ref().filter(|_| error != last_error) {
            let message = format!("The certificates cannot be loaded again, and the old ones stay: {error}");
            driver.say(driver.host.now(), LogLevel::Warning, &message);
        }
        last_error = error;
    }
}

async fn accept_all<H: Host>(driver: Rc<Driver<H>>, mut listener: H::Listener, purpose: ListenFor) {
    let keepalive =
        Some(driver.config.tcp_keepalive_seconds).filter(|seconds| *seconds > 0).map(Nanos::from_secs);
    loop {
        let Ok(stream) = listener.accept().await else {
            let rested = driver.host.now().mono + ACCEPT_RETRY;
            driver.host.sleep_until(rested).await;
            continue;
        };
        // This fails only if the stream is already closed. Reading will show it.
        let _ = stream.set_keepalive(keepalive);
        if purpose == ListenFor::Metrics {
            metrics_port::accepted(&driver, stream);
            continue;
        }
        let (peer, local) = (stream.peer(), stream.local());
        let outgoing = Rc::new(Outgoing::default());
        let id = driver.turn(|sentinel, now| {
            let id = sentinel.accepted(&peer, &local, now);
            driver.connections.borrow_mut().insert(id, outgoing.clone());
            id
        });
        driver.host.spawn(serve(driver.clone(), id, outgoing, stream));
    }
}

async fn dial<H: Host>(
    driver: Rc<Driver<H>>,
    id: ConnectionId,
    outgoing: Rc<Outgoing>,
    address: Address,
    tls: bool,
) {
    let source = Some(driver.config.bind_source_addr.as_str()).filter(|source| !source.is_empty());
    let connecting = async {
        match tls {
            true => driver.host.connect_tls(&address, source).await,
            false => driver.host.connect(&address, source).await,
        }
    };
    match select(outgoing.notify.closed_by_owner(), connecting).await {
        Either::Left(()) => {}
        Either::Right(Err(error)) => {
            let now = driver.host.now();
            if let Some(line) = driver.failed_handshakes.of_outgoing(&address, &error, now.mono) {
                driver.say(now, LogLevel::Warning, &line);
            }
            driver.connection_ended(id);
        }
        Either::Right(Ok(stream)) => {
            let (peer, local) = (stream.peer(), stream.local());
            driver.turn(|sentinel, now| sentinel.connected(id, &peer, &local, now));
            serve(driver, id, outgoing, stream).await;
        }
    }
}
