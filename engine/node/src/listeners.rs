//! The addresses that the configuration asks for: `bind`, `port`, `tls-port`, `unixsocket`, the cluster bus,
//! `metrics-bind` and `metrics-port`. A CONFIG SET of them takes effect when the driver listens on all new
//! addresses. If it cannot, it keeps listening on the old ones.

use std::collections::VecDeque;
use std::fmt;

use squall_clock::Nanos;
use squall_commands::ClientId;
use squall_commands::config::Config;
use squall_commands::node_control::ConfigChange;

use crate::effect::{Effect, Effects, ListenAddress, ListenFor, ListenRequest};

/// What the driver listens on, and what it has been asked for.
#[derive(Default)]
pub(crate) struct Listeners {
    /// Changes that the driver has not answered yet, in order.
    pending: VecDeque<PendingChange>,
    /// What the driver listens on since the last change that succeeded.
    in_force: Vec<ListenRequest>,
    /// Whether the first change has succeeded.
    has_begun: bool,
}

struct PendingChange {
    requests: Vec<ListenRequest>,
    purpose: ChangeReason,
    has_failed: bool,
}

enum ChangeReason {
    /// The node is starting. If it cannot listen, it exits.
    Start,
    /// A client has sent CONFIG SET, and waits for the outcome.
    Client { client: ClientId, change: ConfigChange },
    /// A change that no client waits for.
    Change,
    /// A change has failed, and the node returns to the previous addresses.
    Return,
}

/// What has become of the oldest pending change.
pub(crate) enum Listened {
    /// The node listens for the first time.
    Started,
    /// The driver listens on the addresses of a CONFIG SET, so the change can be applied.
    Ready { client: ClientId, change: ConfigChange },
    /// The driver cannot listen on an address of a CONFIG SET, so the client gets an error.
    Failed { client: ClientId, change: ConfigChange },
}

impl Listeners {
    pub fn start(&mut self, config: &Config, effects: &mut Effects) {
        self.push(requests(config), ChangeReason::Start, effects);
    }

    /// Asks the driver for other addresses if a change of the configuration requires them.
    pub fn follow(&mut self, config: &Config, effects: &mut Effects) {
        let requests = requests(config);
        let last = self.pending.back().map_or(&self.in_force, |change| &change.requests);
        if *last != requests {
            self.push(requests, ChangeReason::Change, effects);
        }
    }

    /// Listens as `wanted` says. The change is applied afterwards.
    pub fn change(&mut self, wanted: &Config, client: ClientId, change: ConfigChange, effects: &mut Effects) {
        self.push(requests(wanted), ChangeReason::Client { client, change }, effects);
    }

    /// Whether clients can connect.
    pub fn has_begun(&self) -> bool {
        self.has_begun
    }

    fn push(&mut self, requests: Vec<ListenRequest>, purpose: ChangeReason, effects: &mut Effects) {
        effects.push(Effect::Listen(requests.clone()));
        self.pending.push_back(PendingChange { requests, purpose, has_failed: false });
    }

    /// Notes that the driver cannot listen on an address of the oldest pending change.
    pub fn failed(&mut self, effects: &mut Effects, request: &ListenRequest, reason: &str) {
        if request.optional {
            return;
        }
        effects.warning(format!("Could not listen on {}: {reason}", request.address));
        let Some(pending) = self.pending.front_mut() else { return };
        pending.has_failed = true;
        if matches!(pending.purpose, ChangeReason::Start) {
            effects.fatal("Failed listening, aborting.");
        }
    }

    /// Ends the oldest pending change, and returns its outcome if the start or a client waits for it.
    pub fn listened(&mut self, effects: &mut Effects) -> Option<Listened> {
        let PendingChange { requests, purpose, has_failed } = self.pending.pop_front()?;
        if has_failed {
            // The driver may have opened some of the new addresses. Asking for the old list closes them.
            if matches!(purpose, ChangeReason::Client { .. } | ChangeReason::Change) {
                let before = self.in_force.clone();
                self.push(before, ChangeReason::Return, effects);
                effects.warning("This server goes on listening where it did");
            }
            return match purpose {
                ChangeReason::Client { client, change } => Some(Listened::Failed { client, change }),
                _ => None,
            };
        }
        self.in_force = requests;
        match purpose {
            ChangeReason::Start => {
                self.has_begun = true;
                Some(Listened::Started)
            }
            ChangeReason::Client { client, change } => Some(Listened::Ready { client, change }),
            ChangeReason::Change | ChangeReason::Return => None,
        }
    }
}

/// Everything that a server with this configuration listens on.
pub fn requests(config: &Config) -> Vec<ListenRequest> {
    let keepalive = match config.tcp_keepalive_seconds {
        0 => None,
        seconds => Some(Nanos::from_secs(seconds)),
    };
    let request = |place, optional, serves| ListenRequest {
        address: place,
        backlog: config.tcp_backlog,
        keepalive,
        optional,
        purpose: serves,
    };
    let bus_port = if config.has_cluster_bus() { bus_port(config) } else { 0 };
    let shard_port = config.shard.map_or(0, |it| config.port_of_shard(it.index));
    let clients = if config.shard.is_some() { ListenFor::AllShards } else { ListenFor::Clients };
    let sentinel_port = if config.group_members.is_empty() { 0 } else { config.group_sentinel_port };
    // That port takes all commands. In clear, it would let in the clients that a server with only TLS keeps out.
    let has_only_tls = config.port == 0 && config.tls_port != 0;
    let mut requests = Vec::new();
    let places = [
        (&config.bind, config.port, false, clients),
        (&config.bind, config.tls_port, true, clients),
        (&config.bind, config.proxy_port, false, clients),
        (&config.bind, config.tls_proxy_port, true, clients),
        (&config.bind, sentinel_port, has_only_tls, clients),
        (&config.bind, config.memcached_port, false, clients),
        (&config.bind, config.tls_memcached_port, true, clients),
        (&config.bind, shard_port, config.tls_cluster, ListenFor::Clients),
        (&config.bind, bus_port, config.tls_cluster, ListenFor::Bus),
        (&config.metrics_bind, config.metrics_port, false, ListenFor::Metrics),
    ];
    for (addresses, port, tls, serves) in places {
        for address in addresses.iter().filter(|_| port != 0) {
            let (host, optional) = match address.strip_prefix('-') {
                Some(host) => (host, true),
                None => (address.as_str(), false),
            };
            let place = ListenAddress::Tcp { host: host.to_string(), port, tls };
            requests.push(request(place, optional, serves));
        }
    }
    if !config.unixsocket.is_empty() {
        let place = ListenAddress::Unix {
            path: config.unixsocket.clone(),
            mode: config.unixsocketperm,
            group: config.unixsocketgroup.clone(),
        };
        requests.push(request(place, false, clients));
    }
    requests
        .retain(|it| config.is_first_shard() || matches!(it.purpose, ListenFor::Clients | ListenFor::Bus));
    requests
}

/// The port of the cluster bus; zero without a cluster.
pub(crate) fn bus_port(config: &Config) -> u16 {
    config.bus_port().unwrap_or(0)
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ListenAddress::Tcp { host, port, .. } => write!(f, "{host}:{port}"),
            ListenAddress::Unix { path, .. } => f.write_str(path),
        }
    }
}
