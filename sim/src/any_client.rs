//! The client of a workload: one with a list of nodes, a cluster client that knows the owners of slots, or one that asks
//! sentinels.

use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::Host;
use squall_resp::Value;

use crate::client::{CallError, Client};
use crate::cluster_client::ClusterClient;
use crate::host::SimHost;
use crate::sentinel_client::SentinelClient;
use crate::session::Session;
use crate::testbed::{Testbed, TestbedHost};
use crate::workload::Workload;

/// A client that talks to a list of nodes, to a cluster, or to the servers that sentinels name.
pub enum AnyClient<H: Host = SimHost> {
    /// A client with a list of nodes.
    NodeList(Client<H>),
    /// A cluster client.
    Cluster(ClusterClient<H>),
    /// A client that asks sentinels.
    Sentinel(SentinelClient<H>),
}

/// Attempts for one operation with a cluster client, which also follows redirects itself.
const CLUSTER_ATTEMPTS_MAX: usize = 4;
/// Attempts for one operation with a client that asks sentinels: one at the server that it knows, and one after asking.
const SENTINEL_ATTEMPTS_MAX: usize = 2;

impl<H: TestbedHost> AnyClient<H> {
    /// The client that a workload asks for. `nodes` are the addresses that it knows at first.
    pub fn for_workload(host: &H, nodes: &[String], workload: &Workload) -> AnyClient<H> {
        if workload.proxy {
            let client = Client::logged_in(host, workload.addresses_of(host, nodes), workload.timeout.0);
            return AnyClient::NodeList(client.with_database(workload.database));
        }
        let is_clustered = workload.cluster == Some(true);
        AnyClient::new(host, nodes, workload.timeout.0, is_clustered, workload.database)
    }

    /// A client of the cluster to which `nodes` belong, or of the nodes themselves.
    pub fn new(
        host: &H,
        nodes: &[String],
        timeout: Nanos,
        is_clustered: bool,
        database: u32,
    ) -> AnyClient<H> {
        let nodes = nodes.iter().map(|name| host.world().address_of(name)).collect();
        match is_clustered {
            true => AnyClient::Cluster(ClusterClient::new(host, nodes, timeout).with_database(database)),
            false => AnyClient::NodeList(Client::logged_in(host, nodes, timeout).with_database(database)),
        }
    }

    pub(crate) fn session(&self) -> Option<&Session> {
        match self {
            AnyClient::NodeList(client) => client.session.as_deref(),
            AnyClient::Cluster(client) => client.session.as_deref(),
            AnyClient::Sentinel(client) => client.session.as_deref(),
        }
    }

    /// Makes the client an impatient one. It must not have sent anything yet.
    pub(crate) fn set_session(&mut self, session: Session) {
        match self {
            AnyClient::NodeList(client) => client.session = Some(Rc::new(session)),
            AnyClient::Cluster(client) => client.session = Some(Rc::new(session)),
            AnyClient::Sentinel(client) => client.session = Some(Rc::new(session)),
        }
    }

    /// The node of the next request, or of the last one for a client that finds its nodes itself.
    pub fn current_node(&self) -> String {
        match self {
            AnyClient::NodeList(client) => client.current_node(),
            AnyClient::Cluster(client) => client.current_node(),
            AnyClient::Sentinel(client) => client.current_node(),
        }
    }

    /// The node that answered the last request, if the client finds its nodes itself.
    pub fn redirected_to(&self) -> Option<String> {
        match self {
            AnyClient::NodeList(_) => None,
            AnyClient::Cluster(client) => Some(client.current_node()),
            AnyClient::Sentinel(client) => Some(client.current_node()),
        }
    }

    /// The current node does not serve requests: the next one goes to another node.
    pub fn switch_node(&mut self) {
        match self {
            AnyClient::NodeList(client) => client.switch_node(),
            AnyClient::Cluster(client) => client.switch_node(),
            AnyClient::Sentinel(client) => client.switch_node(),
        }
    }

    /// Number of the connection that the last reply came over, if it is still open.
    pub fn connection_number(&self) -> Option<u64> {
        match self {
            AnyClient::NodeList(client) => client.connection_number(),
            AnyClient::Cluster(client) => client.connection_number(),
            AnyClient::Sentinel(client) => client.connection_number(),
        }
    }

    /// Attempts for one operation, if the workload lists `listed` nodes.
    pub fn attempts_max(&self, listed: usize) -> usize {
        match self {
            AnyClient::NodeList(_) => listed,
            AnyClient::Cluster(_) => CLUSTER_ATTEMPTS_MAX,
            AnyClient::Sentinel(_) => SENTINEL_ATTEMPTS_MAX,
        }
    }

    /// Sends requests about `key` in one batch.
    pub async fn pipeline(
        &mut self,
        key: &[u8],
        requests: &[&[&[u8]]],
        at_replicas: bool,
    ) -> Result<Vec<Value>, CallError> {
        let client = match self {
            AnyClient::NodeList(client) => client,
            AnyClient::Sentinel(client) => client.server().await?,
            AnyClient::Cluster(client) => return client.pipeline(key, requests, at_replicas).await,
        };
        if !at_replicas {
            return client.send_operation(key, requests).await;
        }
        let readonly: &[&[u8]] = &[b"READONLY"];
        let mut replies = client.send_operation(key, &[&[readonly], requests].concat()).await?;
        replies.remove(0);
        Ok(replies)
    }

    /// Sends a request over the connection of the previous one.
    pub async fn call_same_connection(&mut self, request: &[&[u8]]) -> Result<Value, CallError> {
        match self {
            AnyClient::NodeList(client) => client.call(request).await,
            AnyClient::Cluster(client) => client.call_same_connection(request).await,
            AnyClient::Sentinel(client) => client.last_server()?.call(request).await,
        }
    }
}
