//! A client that finds its server as Sentinel-aware libraries do. It asks a sentinel for the primary or for the replicas,
//! connects, and checks the server's ROLE. It stays with that server until a request fails or the connection ends, and
//! then asks again. It does not subscribe to the sentinels' events.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use squall_clock::{Mono, Nanos};
use squall_net::{Address, Host};
use squall_resp::Value;

use crate::client::{CallError, Client};
use crate::host::SimHost;
use crate::session::Session;
use crate::testbed::{Testbed, TestbedHost};
use crate::workload::Workload;

/// The time from one look-up of a client to its next. Without it, a busy client would flood the sentinels in a failover.
const LOOK_UP_INTERVAL_MIN: Nanos = Nanos::from_millis(20);
/// A replica with one of these flags is left out.
const DOWN_FLAGS: [&str; 3] = ["s_down", "o_down", "disconnected"];

/// The sentinels of one primary.
#[derive(Clone, Debug)]
pub struct SentinelService {
    /// The name under which they monitor it.
    pub name: String,
    /// Their machines, in the order in which a client asks them.
    pub sentinels: Vec<String>,
}

/// The kind of server that a client looks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    Primary,
    /// Any replica that is up, or else the primary.
    Replica,
}

/// A client that asks sentinels for its server.
pub struct SentinelClient<H: Host = SimHost> {
    host: H,
    timeout: Nanos,
    database: u32,
    discovery: Rc<Discovery<H>>,
    /// The server in use, and the number of the look-up that has found it.
    server: Option<(Client<H>, u64)>,
    /// The machine of the last request. That is a sentinel if it has named no usable server.
    last_machine: String,
    /// Only an impatient client has one.
    pub(crate) session: Option<Rc<Session>>,
}

/// What the sessions of a client share. Only one of them asks at a time, and the others take its result.
struct Discovery<H: Host> {
    service: SentinelService,
    wanted: Wanted,
    /// `None` while a session is asking.
    sentinels: RefCell<Option<Client<H>>>,
    waiting_sessions: RefCell<Vec<Waker>>,
    /// The number of look-ups that have ended, and the result of the last one.
    look_ups: Cell<u64>,
    result: RefCell<Option<Result<Address, Failure>>>,
    /// Whether that result is a server that has not failed since.
    is_current: Cell<bool>,
    next_look_up: Cell<Mono>,
    /// It differs between the clients, so that they spread over the replicas.
    first_replica: u64,
}

/// Why a look-up has found no server.
#[derive(Clone)]
struct Failure {
    machine: String,
    reason: String,
}

impl<H: TestbedHost> SentinelClient<H> {
    /// Creates the client with this number.
    pub(crate) fn new(
        host: &H,
        number: u64,
        service: &SentinelService,
        wanted: Wanted,
        workload: &Workload,
    ) -> SentinelClient<H> {
        let addresses = service.sentinels.iter().map(|name| host.world().address_of(name)).collect();
        let sentinels = Client::logged_in(host, addresses, workload.timeout.0);
        SentinelClient {
            host: host.clone(),
            timeout: workload.timeout.0,
            database: workload.database,
            server: None,
            last_machine: sentinels.current_node(),
            session: None,
            discovery: Rc::new(Discovery {
                service: service.clone(),
                wanted,
                sentinels: RefCell::new(Some(sentinels)),
                waiting_sessions: RefCell::default(),
                look_ups: Cell::new(0),
                result: RefCell::default(),
                is_current: Cell::new(false),
                next_look_up: Cell::new(Mono(0)),
                first_replica: number,
            }),
        }
    }

    /// Creates a further session of this client.
    pub(crate) fn sibling(&self) -> SentinelClient<H> {
        SentinelClient {
            host: self.host.clone(),
            timeout: self.timeout,
            database: self.database,
            discovery: Rc::clone(&self.discovery),
            server: None,
            last_machine: self.last_machine.clone(),
            session: None,
        }
    }

    pub(crate) fn current_node(&self) -> String {
        self.last_machine.clone()
    }

    /// Closes the connection. The next request asks the sentinels, unless another session has done that meanwhile.
    pub(crate) fn switch_node(&mut self) {
        if self.server.take().is_some_and(|(_, look_up)| look_up == self.discovery.look_ups.get()) {
            self.discovery.is_current.set(false);
        }
    }

    /// Number of the open connection. Each one follows a look-up of its own.
    pub(crate) fn connection_number(&self) -> Option<u64> {
        self.server.as_ref().filter(|(server, _)| server.is_connected()).map(|(_, look_up)| *look_up)
    }

    /// The server of the previous request.
    pub(crate) fn last_server(&mut self) -> Result<&mut Client<H>, CallError> {
        let server = self.server.as_mut().map(|(server, _)| server);
        server.ok_or_else(|| CallError::NotSent("there is no connection".to_owned()))
    }

    /// The server for the next request. The sentinels are asked if none is known.
    pub(crate) async fn server(&mut self) -> Result<&mut Client<H>, CallError> {
        // A shared connection would be opened again without a request having failed, perhaps to a former primary.
        if self.connection_number().is_none() {
            self.switch_node();
        }
        let discovery = Rc::clone(&self.discovery);
        if !discovery.is_current.get() {
            match discovery.sentinels.take() {
                Some(sentinels) => self.look_up(sentinels).await,
                None => discovery.await_look_up().await,
            }
        }
        let look_up = discovery.look_ups.get();
        if self.server.as_ref().is_none_or(|(_, own)| *own != look_up) {
            self.server = None;
            let result = discovery.result.borrow().clone().expect("a look-up has ended");
            let address = result.map_err(|Failure { machine, reason }| {
                self.last_machine = machine;
                CallError::NotSent(reason)
            })?;
            self.use_server(self.client_of(address), look_up);
        }
        self.last_server()
    }

    fn client_of(&self, address: Address) -> Client<H> {
        let mut client = Client::logged_in(&self.host, vec![address], self.timeout);
        client.session.clone_from(&self.session);
        client.with_database(self.database)
    }

    fn use_server(&mut self, server: Client<H>, look_up: u64) {
        self.last_machine = server.current_node();
        self.server = Some((server, look_up));
    }

    /// Finds a server, and tells the other sessions of the result.
    async fn look_up(&mut self, mut sentinels: Client<H>) {
        let discovery = Rc::clone(&self.discovery);
        self.host.sleep_until(discovery.next_look_up.get()).await;
        let found = self.find_server(&mut sentinels).await;
        let look_up = discovery.look_ups.get() + 1;
        let result = found.map(|(address, server)| {
            self.use_server(server, look_up);
            address
        });
        discovery.look_ups.set(look_up);
        discovery.is_current.set(result.is_ok());
        discovery.result.replace(Some(result));
        discovery.next_look_up.set(self.host.now().mono + LOOK_UP_INTERVAL_MIN);
        discovery.sentinels.replace(Some(sentinels));
        discovery.waiting_sessions.take().into_iter().for_each(Waker::wake);
    }

    /// Asks one sentinel after another, until one names a server. If that is of no use, the next look-up begins with the
    /// next sentinel, which may know better.
    async fn find_server(&self, sentinels: &mut Client<H>) -> Result<(Address, Client<H>), Failure> {
        let mut others = self.discovery.service.sentinels.len() - 1;
        loop {
            let sentinel = sentinels.current_node();
            let failure = match self.discovery.ask(sentinels).await {
                Ok((address, role)) => match self.connect(&sentinel, address.clone(), role).await {
                    Ok(server) => return Ok((address, server)),
                    Err(failure) => Some(failure),
                },
                Err(_) if others > 0 => None,
                Err(reason) => Some(Failure {
                    machine: sentinel,
                    reason: format!("no sentinel names a server: {reason}"),
                }),
            };
            sentinels.switch_node();
            if let Some(failure) = failure {
                return Err(failure);
            }
            others -= 1;
        }
    }

    /// Connects to the server that a sentinel has named, and checks that it has this role.
    async fn connect(&self, sentinel: &str, address: Address, role: &str) -> Result<Client<H>, Failure> {
        let mut server = self.client_of(address);
        let node = server.current_node();
        self.host.world().trace(&self.host.name(), format_args!("{sentinel} names {node} as {role}"));
        match server.call(&[b"ROLE"]).await {
            Ok(Value::Array(fields)) if fields.first().and_then(text_of) == Some(role) => Ok(server),
            Ok(Value::Error(reason)) => Err(Failure { machine: node, reason }),
            Ok(_) => Err(Failure {
                machine: sentinel.to_owned(),
                reason: format!("{sentinel} names {node}, whose role is not {role}"),
            }),
            Err(error) => Err(Failure { machine: node, reason: error.to_string() }),
        }
    }
}

impl<H: TestbedHost> Discovery<H> {
    /// The server that the current sentinel names, with the word by which ROLE has to confirm it.
    async fn ask(&self, sentinel: &mut Client<H>) -> Result<(Address, &'static str), String> {
        let mut call = async |question: &[u8]| match sentinel
            .call(&[b"SENTINEL", question, self.service.name.as_bytes()])
            .await
        {
            Ok(Value::Array(values)) => Ok(values),
            Ok(Value::Error(error)) => Err(error),
            Ok(_) => Err(format!("{} is unknown", self.service.name)),
            Err(error) => Err(error.to_string()),
        };
        if self.wanted == Wanted::Replica {
            let mut replicas: Vec<Address> =
                call(b"REPLICAS").await?.iter().filter_map(live_replica).collect();
            replicas.sort();
            if !replicas.is_empty() {
                let turn = (self.first_replica + self.look_ups.get()) % replicas.len() as u64;
                return Ok((replicas.swap_remove(turn as usize), "slave"));
            }
        }
        let reply = call(b"GET-MASTER-ADDR-BY-NAME").await?;
        let address = address_of(reply.first().and_then(text_of), reply.get(1).and_then(text_of));
        Ok((address.ok_or_else(|| format!("an odd address: {reply:?}"))?, "master"))
    }

    /// Waits for the end of the look-up that another session is making.
    async fn await_look_up(&self) {
        let before = self.look_ups.get();
        poll_fn(|context| {
            if self.look_ups.get() > before {
                return Poll::Ready(());
            }
            self.waiting_sessions.borrow_mut().push(context.waker().clone());
            Poll::Pending
        })
        .await
    }
}

/// The address in an entry of SENTINEL REPLICAS, unless the sentinel takes that replica to be down.
fn live_replica(entry: &Value) -> Option<Address> {
    let Value::Array(words) = entry else { return None };
    let (pairs, _) = words.as_chunks::<2>();
    let field = |wanted: &str| {
        pairs.iter().find(|[name, _]| text_of(name) == Some(wanted)).and_then(|[_, value]| text_of(value))
    };
    let is_down = field("flags")?.split(',').any(|flag| DOWN_FLAGS.contains(&flag));
    address_of(field("ip"), field("port")).filter(|_| !is_down)
}

fn address_of(host: Option<&str>, port: Option<&str>) -> Option<Address> {
    Some(Address { host: host?.to_owned(), port: port?.parse().ok()? })
}

fn text_of(value: &Value) -> Option<&str> {
    let Value::Bulk(bytes) = value else { return None };
    std::str::from_utf8(bytes).ok()
}
