//! The client that the operator, the observer and the samplers use to talk to a node: it reads the node's state, and
//! sends commands.

use std::sync::Arc;

use squall_clock::{Mono, Nanos};
use squall_net::{Address, Host};
use squall_resp::Value;
use squall_scenario_format::file::Scenario;
use squall_sim::checkers::{ClusterView, DatasetSample, MemorySample, info_fields};
use squall_sim::{CallError, Client, Testbed, TestbedHost, slot_of};

use crate::nodes::node_state::{NodeInspector, NodeState, reply_text};
use crate::nodes::site_state::SiteState;

pub const TIMEOUT: Nanos = Nanos::from_secs(1);
/// The timeout for reading the final data.
pub(crate) const READ_TIMEOUT: Nanos = Nanos::from_secs(20);
pub(crate) const RETRY_AFTER: Nanos = Nanos::from_millis(500);
/// The interval at which conditions are checked.
pub(crate) const POLL_INTERVAL: Nanos = Nanos::from_millis(50);

/// The next time to check a condition that has been awaited since `since`. The interval grows with the waiting time,
/// so the result is accurate to a hundredth of it.
pub(crate) fn next_poll(since: Mono, now: Mono) -> Mono {
    now + POLL_INTERVAL.max(Nanos(now.since(since).0 / 100))
}

/// A client of one node.
pub struct NodeClient<H: Host> {
    pub node: String,
    pub(crate) client: Client<H>,
    clustered: bool,
    in_site: bool,
    /// Views are large and seldom change, so equal views are stored once.
    last_view: Option<Arc<ClusterView>>,
}

impl<H: TestbedHost> NodeClient<H> {
    pub(crate) fn new(host: &H, node: &str, clustered: bool, timeout: Nanos) -> NodeClient<H> {
        NodeClient {
            node: node.to_owned(),
            client: client(host, node, timeout),
            clustered,
            in_site: false,
            last_view: None,
        }
    }

    /// A client for each node of the scenario.
    pub fn for_all(host: &H, scenario: &Scenario, timeout: Nanos) -> Vec<NodeClient<H>> {
        let nodes = scenario.nodes.iter().map(toml::Spanned::get_ref);
        nodes
            .map(|node| NodeClient::of_scenario(scenario, &node.name, client(host, &node.name, timeout)))
            .collect()
    }

    /// A client for the process on its own machine, which listens at `address`.
    pub fn local(host: &H, scenario: &Scenario, address: Address, timeout: Nanos) -> NodeClient<H> {
        NodeClient::of_scenario(scenario, &host.name(), Client::logged_in(host, vec![address], timeout))
    }

    fn of_scenario(scenario: &Scenario, node: &str, client: Client<H>) -> NodeClient<H> {
        NodeClient {
            node: node.to_owned(),
            client,
            clustered: scenario.cluster.is_some() || scenario.has_cluster_sites(),
            in_site: !scenario.sites.is_empty(),
            last_view: None,
        }
    }
}

impl<H: Host> NodeClient<H> {
    /// Role, link and replication ID only, which is all that the check of convergence needs.
    pub(crate) async fn role(&mut self) -> Option<NodeState> {
        self.read_state(false).await
    }

    /// The state of the node; with `counts` including its synchronisations, in a cluster including its view of all
    /// members.
    async fn read_state(&mut self, counts: bool) -> Option<NodeState> {
        let mut requests: Vec<&[&[u8]]> = vec![&[b"INFO", b"replication"]];
        if counts {
            requests.push(&[b"INFO", b"stats"]);
        }
        if self.clustered {
            requests.push(&[b"CLUSTER", b"INFO"]);
            requests.push(&[b"CLUSTER", b"NODES"]);
        }
        if self.in_site {
            requests.push(&[b"INFO", b"sites"]);
        }
        let replies = self.client.pipeline(&requests).await.ok()?;
        let mut texts = replies.into_iter().map(reply_text);
        let mut state = NodeState::default();
        state.read_replication(&texts.next()??);
        if counts {
            state.read_sync_counts(&texts.next()??);
        }
        if self.clustered {
            let view = ClusterView::parse(&texts.next()??, &texts.next()??)?;
            if self.last_view.as_deref() != Some(&view) {
                self.last_view = Some(Arc::new(view));
            }
            state.view.clone_from(&self.last_view);
        }
        state.site = texts.next().flatten().and_then(|text| SiteState::parse(&text));
        Some(state)
    }

    /// Counts the keys of a primary in slots that it does not own.
    pub(crate) async fn count_stray_keys(&mut self, view: &ClusterView) -> Option<u64> {
        let Value::Array(keys) = self.client.call(&[b"KEYS", b"*"]).await.ok()? else { return None };
        let is_stray = |key: &&Value| match key {
            Value::Bulk(key) => view.owner(slot_of(key)) != Some(&view.myself),
            _ => false,
        };
        Some(keys.iter().filter(is_stray).count() as u64)
    }
}

impl<H: Host> NodeInspector for NodeClient<H> {
    async fn state(&mut self) -> Option<NodeState> {
        self.read_state(true).await
    }

    async fn memory(&mut self) -> Option<MemorySample> {
        let client = &mut self.client;
        let limits: &[&[u8]] = &[b"CONFIG", b"GET", b"client-output-buffer-limit"];
        let replies = client.pipeline(&[&[b"INFO", b"memory"], limits]).await.ok()?;
        let [info, limits] = <[Value; 2]>::try_from(replies).ok()?;
        let mut sample = MemorySample::default();
        let text = reply_text(info)?;
        let mut links_wait = false;
        for (name, value) in info_fields(&text) {
            let number = || value.parse().unwrap_or(0);
            match name {
                // Redis subtracts an estimate, and the result can wrap around.
                "used_memory_dataset" if i64::try_from(number()).is_err() => return None,
                "used_memory_dataset" => sample.dataset = number(),
                "maxmemory" => sample.dataset_max = number(),
                "mem_total_replication_buffers" => sample.stream = number(),
                // Redis 6.2 has a buffer for each replica, and only this field.
                "mem_clients_slaves" if !text.contains("mem_total_replication_buffers") => {
                    sample.stream = number()
                }
                "mem_clients_normal" => sample.clients = number(),
                "mem_cluster_links" => links_wait = number() > 0,
                _ => {}
            }
        }
        if links_wait {
            let limit: &[&[u8]] = &[b"CONFIG", b"GET", b"cluster-link-sendbuf-limit"];
            let replies = client.pipeline(&[limit, &[b"CLUSTER", b"LINKS"]]).await.ok()?;
            let [limit, links] = <[Value; 2]>::try_from(replies).ok()?;
            sample.bus_link_max = config_value(limit).and_then(|limit| limit.parse().ok()).unwrap_or(0);
            sample.bus_link = longest_queue(links);
        }
        if let Some(limits) = config_value(limits) {
            let mut words =
                limits.split(' ').skip_while(|word| !matches!(*word, "slave" | "replica")).skip(1);
            sample.replica_output_max = words.next().and_then(|hard| hard.parse().ok()).unwrap_or(0);
        }
        Some(sample)
    }

    async fn dataset(&mut self, name: &str) -> Option<DatasetSample> {
        let requests: [&[&[u8]]; 4] =
            [&[b"MULTI"], &[b"INFO", b"replication"], &[b"DEBUG", b"DIGEST"], &[b"EXEC"]];
        let replies = self.client.pipeline(&requests).await.ok()?;
        let Some(Value::Array(answers)) = replies.into_iter().next_back() else { return None };
        let [info, digest] = <[Value; 2]>::try_from(answers).ok()?;
        let NodeState { replid, offset, .. } = NodeState::parse_info(&reply_text(info)?);
        Some(DatasetSample { node: name.to_owned(), replid, offset, digest: reply_text(digest)? })
    }
}

/// Asks every node for its role; nodes that do not answer are missing in the result.
pub(crate) async fn query_roles(nodes: &mut [NodeClient<impl Host>]) -> Vec<(String, NodeState)> {
    let mut states = Vec::new();
    for node in nodes {
        if let Some(state) = node.role().await {
            states.push((node.node.clone(), state));
        }
    }
    states
}

/// Asks every node for its full state; nodes that do not answer are missing in the result.
pub async fn query_states(nodes: &mut [NodeClient<impl Host>]) -> Vec<(String, NodeState)> {
    let mut states = Vec::new();
    for node in nodes {
        if let Some(state) = node.state().await {
            states.push((node.node.clone(), state));
        }
    }
    states
}

pub(crate) fn client<H: TestbedHost>(host: &H, node: &str, timeout: Nanos) -> Client<H> {
    Client::logged_in(host, vec![host.world().address_of(node)], timeout)
}

/// Asks a node repeatedly until its view satisfies the condition.
pub(crate) async fn await_view(
    host: &impl TestbedHost,
    node: &str,
    deadline: Mono,
    wanted: impl Fn(&ClusterView) -> bool,
) -> Option<ClusterView> {
    let mut node = NodeClient::new(host, node, true, TIMEOUT);
    while host.now().mono < deadline {
        let view = node.role().await.and_then(|state| state.view);
        if let Some(view) = view.filter(|view| wanted(view)) {
            return Some(ClusterView::clone(&view));
        }
        host.sleep_until(host.now().mono + POLL_INTERVAL).await;
    }
    None
}

/// Sends commands in one batch, until the node accepts all of them.
pub(crate) async fn send_until_accepted<W: AsRef<str>>(
    host: &impl TestbedHost,
    node: &str,
    commands: &[&[W]],
    deadline: Mono,
) -> bool {
    send_to_until_accepted(host, node, host.world().address_of(node), TIMEOUT, commands, deadline).await
}

/// The same at one of the node's addresses, with this timeout for each attempt.
pub(crate) async fn send_to_until_accepted<W: AsRef<str>>(
    host: &impl TestbedHost,
    node: &str,
    address: Address,
    timeout: Nanos,
    commands: &[&[W]],
    deadline: Mono,
) -> bool {
    let mut client = Client::logged_in(host, vec![address], timeout);
    while host.now().mono < deadline {
        if attempt(host, node, &mut client, commands).await {
            return true;
        }
        host.sleep_until(host.now().mono + RETRY_AFTER).await;
    }
    false
}

/// Sends commands in one batch, notes the outcome in the trace, and returns whether the node has accepted all of them.
pub(crate) async fn attempt<H: TestbedHost, W: AsRef<str>>(
    host: &H,
    node: &str,
    client: &mut Client<H>,
    commands: &[&[W]],
) -> bool {
    let words = |command: &&[W]| translate_addresses(host.world(), command.iter().map(AsRef::as_ref));
    let commands: Vec<Vec<String>> = commands.iter().map(words).collect();
    let order = commands.iter().map(|words| words.join(" ")).collect::<Vec<_>>().join(", ");
    let refusal = match pipeline_of_words(client, &commands).await {
        Ok(replies) => replies.iter().find_map(first_error),
        Err(error) => Some(error.to_string()),
    };
    match &refusal {
        None => host.world().annotate("operator", format_args!("{node} obeys {order}")),
        Some(answer) => {
            host.world().annotate("operator", format_args!("{node} does not obey {order}: {answer}"))
        }
    }
    refusal.is_none()
}

/// Sends commands whose words are texts in one batch, and waits for all replies.
pub(crate) async fn pipeline_of_words(
    client: &mut Client<impl Host>,
    commands: &[Vec<String>],
) -> Result<Vec<Value>, CallError> {
    let requests =
        Vec::from_iter(commands.iter().map(|words| Vec::from_iter(words.iter().map(String::as_bytes))));
    client.pipeline(&Vec::from_iter(requests.iter().map(Vec::as_slice))).await
}

/// The words of a command, with machine names and ports replaced by their addresses in this testbed.
pub(crate) fn translate_addresses<'a>(
    world: &impl Testbed,
    words: impl Iterator<Item = &'a str>,
) -> Vec<String> {
    let mut addressed: Vec<String> = Vec::new();
    for word in words {
        match addressed.last_mut() {
            Some(name) if word == "6379" && world.machine_by_name(name).is_some() => {
                let Address { host, port } = world.address_of(name);
                *name = host;
                addressed.push(port.to_string());
            }
            _ => addressed.push(word.to_owned()),
        }
    }
    addressed
}

/// The first error in a reply, including those inside an EXEC reply.
pub(crate) fn first_error(reply: &Value) -> Option<String> {
    match reply {
        Value::Error(message) => Some(message.clone()),
        Value::Array(replies) => replies.iter().find_map(first_error),
        _ => None,
    }
}

/// The value in a reply to CONFIG GET for one directive.
fn config_value(answer: Value) -> Option<String> {
    let Value::Array(pair) = answer else { return None };
    pair.into_iter().nth(1).and_then(reply_text)
}

/// The largest output buffer in a reply to CLUSTER LINKS.
fn longest_queue(links: Value) -> u64 {
    let Value::Array(links) = links else { return 0 };
    let queue = |link: &Value| {
        let Value::Array(fields) = link else { return None };
        let name = Value::Bulk("send-buffer-used".into());
        let address = fields.iter().position(|field| *field == name)?;
        match fields.get(address + 1)? {
            Value::Integer(bytes) => u64::try_from(*bytes).ok(),
            _ => None,
        }
    };
    links.iter().filter_map(queue).max().unwrap_or(0)
}
