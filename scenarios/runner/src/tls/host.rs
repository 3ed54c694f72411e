//! The host of a simulated server: that of its machine, with TLS and with threads whose work may take time.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::task::Poll;

use send_wrapper::SendWrapper;
use squall_clock::{Mono, Nanos, Now};
use squall_net::real::tls::TlsConfigs;
use squall_net::{Address, DetachedStream, Endpoint, Host, Listener, TlsSettings};
use squall_sim::{Process, SimHost, SimListener};

use super::stream::ServerStream;
use super::{SimulatedSession, TlsPorts, server_config};
use crate::nodes::cpu::Core;
use crate::nodes::server_disk::ServerDisk;

#[derive(Clone)]
pub(crate) struct ServerHost {
    host: SimHost,
    disk: ServerDisk,
    ports: TlsPorts,
    config: Rc<RefCell<Option<TlsConfigs>>>,
    /// The core of this host's thread, if work takes time.
    core: Option<Rc<Core>>,
}

pub(crate) struct ServerListener {
    listener: SimListener,
    /// The port has TLS as long as this exists.
    tls: Option<Rc<ServerHost>>,
}

impl ServerHost {
    pub(crate) fn new(host: &SimHost, ports: &TlsPorts) -> ServerHost {
        let disk = ServerDisk { disk: host.disk().clone(), read_only_file: None };
        ServerHost { host: host.clone(), disk, ports: ports.clone(), config: Rc::default(), core: None }
    }

    /// Makes the tasks of this host run on `core`.
    pub(crate) fn with_core(self, core: Option<Rc<Core>>) -> ServerHost {
        ServerHost { core, ..self }
    }

    pub(crate) fn core(&self) -> Option<Rc<Core>> {
        self.core.clone()
    }

    /// Keeps the server from changing the file at `path`, if there is one.
    pub(crate) fn with_read_only_file(mut self, path: Option<&'static str>) -> ServerHost {
        self.disk.read_only_file = path;
        self
    }

    /// A session that judges certificates by the machine's clock.
    pub(super) fn session(&self) -> Option<SimulatedSession> {
        SimulatedSession::accept(self.config.borrow().as_ref()?, self.unix_seconds()).ok()
    }

    fn unix_seconds(&self) -> i64 {
        self.now().unix_seconds().cast_signed()
    }
}

impl Host for ServerHost {
    type Listener = ServerListener;
    type Stream = ServerStream;
    type Disk = ServerDisk;

    fn listen(
        &self,
        endpoint: &Endpoint,
        backlog: u32,
    ) -> impl Future<Output = io::Result<ServerListener>> + 'static {
        let (plain, tls_port) = match endpoint {
            Endpoint::Tls(address) | Endpoint::MutualTls(address) => {
                (Endpoint::Tcp(address.clone()), Some(address.port))
            }
            other => (other.clone(), None),
        };
        let server = Rc::new(self.clone());
        async move {
            let listener = server.host.listen(&plain, backlog).await?;
            if let Some(port) = tls_port {
                server
                    .ports
                    .0
                    .borrow_mut()
                    .listeners
                    .insert((server.host.machine(), port), Rc::downgrade(&server));
            }
            Ok(ServerListener { listener, tls: tls_port.map(|_| server) })
        }
    }

    fn connect(
        &self,
        address: &Address,
        _source: Option<&str>,
    ) -> impl Future<Output = io::Result<ServerStream>> + 'static {
        let (host, address) = (self.host.clone(), address.clone());
        async move { Ok(ServerStream::new(host.connect(&address, None).await?, None)) }
    }

    fn connect_tls(
        &self,
        address: &Address,
        source: Option<&str>,
    ) -> impl Future<Output = io::Result<ServerStream>> + 'static {
        // Simulated servers talk to each other in clear.
        self.connect(address, source)
    }

    fn configure_tls(&self, settings: TlsSettings) -> impl Future<Output = io::Result<()>> + 'static {
        let loaded = server_config(settings, self.unix_seconds());
        std::future::ready(loaded.map(|config| *self.config.borrow_mut() = Some(config)))
    }

    fn start_worker<F: Future<Output = ()> + 'static>(
        &self,
        _name: &str,
        body: impl FnOnce(ServerHost) -> F + Send + 'static,
    ) -> io::Result<()> {
        let worker = self.clone().with_core(self.core.as_deref().map(Core::start_another));
        worker.spawn(body(worker.clone()));
        Ok(())
    }

    fn spawn_watchdog(&self, mut look: impl FnMut() -> Option<Nanos> + Send + 'static) -> bool {
        // A thread whose work takes no time is never busy.
        if self.core.is_none() {
            return false;
        }
        let world = self.host.world().clone();
        self.host.spawn(async move {
            while let Some(pause) = look() {
                world.sleep(pause).await;
            }
        });
        true
    }

    fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + 'static {
        let core = self.core();
        async move {
            match core {
                Some(core) => Ok(core.offload(work).await),
                None => Ok(work()),
            }
        }
    }

    fn yield_now(&self) -> impl Future<Output = ()> + 'static {
        let core = self.core();
        let mut has_yielded = false;
        poll_fn(move |context| {
            if std::mem::replace(&mut has_yielded, true) {
                return Poll::Ready(());
            }
            match &core {
                Some(core) => core.wake_after_turn(context.waker()),
                None => context.waker().wake_by_ref(),
            }
            Poll::Pending
        })
    }

    fn finish_computing(&self) -> impl Future<Output = ()> + 'static {
        let core = self.core();
        async move {
            if let Some(core) = core {
                core.finish_computing().await;
            }
        }
    }

    fn adopt(&self, stream: DetachedStream) -> io::Result<ServerStream> {
        Ok(stream.into_content::<SendWrapper<ServerStream>>()?.take())
    }

    fn now(&self) -> Now {
        self.host.now()
    }

    fn sleep_until(&self, deadline: Mono) -> impl Future<Output = ()> + 'static {
        self.host.sleep_until(deadline)
    }

    fn resolve(&self, name: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        self.host.resolve(name)
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        // With its own type, the task would be compiled for each of the two branches.
        let task: Process = Box::pin(task);
        match self.core() {
            Some(core) => self.host.spawn(core.run(task)),
            None => self.host.spawn(task),
        }
    }

    fn entropy(&self, buffer: &mut [u8]) {
        self.host.entropy(buffer);
    }

    fn disk(&self) -> &ServerDisk {
        &self.disk
    }
}

impl Listener for ServerListener {
    type Stream = ServerStream;

    async fn accept(&mut self) -> io::Result<ServerStream> {
        let stream = self.listener.accept().await?;
        let session =
            self.tls.as_ref().and_then(|server| server.ports.0.borrow_mut().arriving.remove(&stream.id()));
        Ok(ServerStream::new(stream, session))
    }

    fn endpoint(&self) -> &Endpoint {
        self.listener.endpoint()
    }
}
