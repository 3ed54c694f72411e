//! Listeners: opens and closes them as the node asks, and accepts connections.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::{Address, Endpoint, Host, Listener, Stream};
use squall_node::{Config, ListenAddress, ListenFor, ListenRequest, listen_requests};

use crate::driver::Driver;
use crate::notify::{Either, Notify, select};

/// Pause after a failed accept, which is usually caused by a lack of file descriptors.
const ACCEPT_RETRY: Nanos = Nanos::from_millis(100);

#[derive(Default)]
pub(crate) struct Listeners {
    requests: RefCell<VecDeque<Vec<ListenRequest>>>,
    open: RefCell<BTreeMap<Endpoint, Rc<OpenListener>>>,
    /// Notified of a new request, and of each listener that has closed.
    notify: Notify,
    /// Notified when a request has been carried out.
    pub applied: Notify,
    /// The same, for the task that reads the mail of other shards.
    pub applied_for_shards: Notify,
}

/// A listener with a running task.
struct OpenListener {
    request: RefCell<ListenRequest>,
    notify: Notify,
}

impl Listeners {
    pub fn request(&self, wish: Vec<ListenRequest>) {
        self.requests.borrow_mut().push_back(wish);
        self.notify.notify();
    }
}

/// Open ports that no node serves. Clients wait in their backlogs.
pub(crate) type Held<H> = BTreeMap<Endpoint, <H as Host>::Listener>;

/// Opens the TCP ports of a node before it exists.
pub(crate) async fn hold<H: Host>(host: &H, config: &Config) -> Result<Held<H>, String> {
    let mut held = BTreeMap::new();
    for request in listen_requests(config) {
        let endpoint = endpoint(&request);
        // Listening at a Unix socket replaces its file, which may be that of a server that still runs. And an address
        // that `bind` names twice would seem to be in use by such a server.
        if port_of(&endpoint).is_none() || held.contains_key(&endpoint) {
            continue;
        }
        match host.listen(&endpoint, request.backlog).await {
            Ok(listener) => _ = held.insert(endpoint, listener),
            // An optional address may not exist on this machine. But one that is in use may mean that the
            // server is still running, and its files must then be left alone.
            Err(error) if request.optional && error.kind() != std::io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(format!("Could not listen on {}: {error}", request.address)),
        }
    }
    Ok(held)
}

pub(crate) async fn run<H: Host>(driver: Rc<Driver<H>>) {
    loop {
        let wish = driver.listeners.requests.borrow_mut().pop_front();
        match wish {
            Some(wish) => apply(&driver, wish).await,
            None => driver.listeners.notify.notified().await,
        }
    }
}

/// Opens new listeners, then closes those that are not requested any more. An old listener on the same port is closed
/// first. If an address cannot be opened, the old listeners stay, and the node decides what follows.
async fn apply<H: Host>(driver: &Rc<Driver<H>>, wish: Vec<ListenRequest>) {
    let wished: Vec<(Endpoint, ListenRequest)> =
        wish.into_iter().map(|request| (endpoint(&request), request)).collect();
    let is_wished = |open: &Endpoint| wished.iter().any(|(endpoint, _)| endpoint == open);
    close(driver, |open| !is_wished(open) && wished.iter().any(|(endpoint, _)| conflict(open, endpoint)))
        .await;
    let mut has_all = true;
    for (endpoint, request) in &wished {
        let open = driver.listeners.open.borrow().get(endpoint).cloned();
        match open {
            Some(open) => *open.request.borrow_mut() = request.clone(),
            None => has_all &= listen(driver, endpoint, request).await || request.optional,
        }
    }
    driver.held_listeners.take();
    // If a new address has failed, closing the old ones could leave the server unreachable.
    if has_all {
        close(driver, |open| !is_wished(open)).await;
    }
    driver.turn_after_pause(|node, now| node.listened(now)).await;
    driver.listeners.applied.notify();
    driver.listeners.applied_for_shards.notify();
}

/// Closes some listeners, and waits until they are gone.
async fn close<H: Host>(driver: &Rc<Driver<H>>, is_meant: impl Fn(&Endpoint) -> bool) {
    let listening = &driver.listeners;
    for (endpoint, open) in &*listening.open.borrow() {
        if is_meant(endpoint) {
            open.notify.close();
        }
    }
    while listening.open.borrow().keys().any(&is_meant) {
        listening.notify.notified().await;
    }
}

/// Whether one of the two may prevent the other from listening.
fn conflict(one: &Endpoint, other: &Endpoint) -> bool {
    match (one, other) {
        (Endpoint::Unix { path: one, .. }, Endpoint::Unix { path: other, .. }) => one == other,
        _ => port_of(one).is_some_and(|port| port_of(other) == Some(port)),
    }
}

fn port_of(endpoint: &Endpoint) -> Option<u16> {
    match endpoint {
        Endpoint::Tcp(address) | Endpoint::Tls(address) | Endpoint::MutualTls(address) => Some(address.port),
        Endpoint::Unix { .. } => None,
    }
}

/// Starts to listen. If that fails, the node is told why.
async fn listen<H: Host>(driver: &Rc<Driver<H>>, endpoint: &Endpoint, request: &ListenRequest) -> bool {
    let held = driver.held_listeners.borrow_mut().remove(endpoint);
    let opened = match held {
        Some(listener) => Ok(listener),
        None => driver.host.listen(endpoint, request.backlog).await,
    };
    match opened {
        Ok(listener) => {
            let open =
                Rc::new(OpenListener { request: RefCell::new(request.clone()), notify: Notify::default() });
            driver.listeners.open.borrow_mut().insert(endpoint.clone(), open.clone());
            driver.host.spawn(accept_all(driver.clone(), endpoint.clone(), open, listener));
            true
        }
        Err(error) => {
            let reason = error.to_string();
            driver.turn_after_pause(|node, now| node.listen_failed(request, &reason, now)).await;
            false
        }
    }
}

async fn accept_all<H: Host>(
    driver: Rc<Driver<H>>,
    endpoint: Endpoint,
    open: Rc<OpenListener>,
    mut listener: H::Listener,
) {
    while !open.notify.is_closed() {
        match select(open.notify.notified(), listener.accept()).await {
            Either::Left(()) => {}
            Either::Right(Ok(stream)) => {
                // This fails only if the stream is already closed. Reading will show it.
                let _ = stream.set_keepalive(open.request.borrow().keepalive);
                let serves = open.request.borrow().purpose;
                match serves {
                    ListenFor::Clients => driver.open_client(stream),
                    ListenFor::AllShards => driver.mailboxes.assign(stream),
                    ListenFor::Bus => driver.open_bus_link(stream),
                    ListenFor::Metrics => driver.open_metrics_link(stream),
                }
            }
            Either::Right(Err(error)) => {
                let reason = error.to_string();
                driver.turn_after_pause(|node, now| node.accept_failed(&reason, now)).await;
                let rested = driver.host.now().mono + ACCEPT_RETRY;
                select(open.notify.notified(), driver.host.sleep_until(rested)).await;
            }
        }
    }
    drop(listener);
    driver.listeners.open.borrow_mut().remove(&endpoint);
    driver.listeners.notify.notify();
}

pub(crate) fn endpoint(request: &ListenRequest) -> Endpoint {
    match &request.address {
        ListenAddress::Tcp { host, port, tls } => {
            let address = Address { host: host.clone(), port: *port };
            match (tls, request.purpose) {
                (false, _) => Endpoint::Tcp(address),
                // Whoever is let in here is a node of the cluster.
                (true, ListenFor::Bus) => Endpoint::MutualTls(address),
                (true, _) => Endpoint::Tls(address),
            }
        }
        ListenAddress::Unix { path, mode, group } => {
            Endpoint::Unix { path: PathBuf::from(path), mode: *mode, group: group.clone() }
        }
    }
}
