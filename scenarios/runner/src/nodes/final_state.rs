//! Reads the final state after all nodes have converged: the clients' data from the primaries, and the digest of each
//! node together with its replication offset.

use std::collections::{BTreeMap, BTreeSet};

use squall_analysis::datasets::PING_BYTES;
use squall_clock::{Mono, Nanos};
use squall_resp::Value;
use squall_scenario_format::file::{Scenario, Setting};
use squall_sim::checkers::{ClusterView, DatasetSample, ObservedView, info_fields};
use squall_sim::{
    Action, Answer, AnyClient, CONSUMER_GROUP, FinalData, History, OpId, Operation, Testbed, TestbedHost,
    WorkloadKind, audit_ledger, claimed_list_key, database_of, is_text_list, pair_key, parse_appended,
};

use crate::excuses::{Excuse, Excuses};
use crate::nodes::contents::{Contents, ReplicaDifference};
use crate::nodes::convergence::{disagreement, nodes_to_agree};
use crate::nodes::node_client::{NodeClient, POLL_INTERVAL, READ_TIMEOUT, client, query_roles, query_states};
use crate::nodes::node_state::{NodeInspector, NodeState, reply_text};
use crate::nodes::sites::{check_at_rest, compare_clusters};

/// A primary is *restless* if its offset rises in each of this many seconds, although all clients have stopped.
const RESTLESS_SECONDS: usize = 3;
/// The replica of a restless primary gets this time to reach an offset that its primary had.
const FOLLOW_TIMEOUT: Nanos = Nanos::from_secs(10);
/// The fields of INFO that count what requests across shards have in progress at a node.
const CROSS_SHARD_GAUGES: [&str; 3] = ["cross_shard_holds", "cross_shard_parts", "cross_shard_decisions"];

/// Data, digests and views after all nodes have converged.
pub(crate) struct FinalState {
    pub(crate) datasets: Vec<DatasetSample>,
    pub(crate) data: FinalData,
    /// The lists of the workload `list-append`.
    pub(crate) lists: BTreeMap<String, Vec<u64>>,
    /// The writes of `keyspace-events` that are there, if none of them can have expired.
    pub(crate) events: Option<BTreeSet<OpId>>,
    pub(crate) differences: Vec<ReplicaDifference>,
    pub(crate) views: Vec<ObservedView>,
    pub(crate) stray_keys: u64,
    pub(crate) excuses: Excuses,
}

impl FinalState {
    /// Fails if the nodes have not converged yet: they disagree, or a replica's offset differs from its primary's.
    /// `is_overdue` says that equal offsets have been awaited for long. Then they may differ for two reasons: a permanent
    /// fault keeps one PING in flight at every look, or the primary is restless; see [`digests_in_motion`].
    /// With `compares_keys`, each replica is also compared with its primary key by key.
    /// `resent_settings` are the parameters with their values, as in redis.conf, that may have been set late.
    pub(crate) async fn read(
        host: &impl TestbedHost,
        scenario: &Scenario,
        history: &History,
        is_overdue: bool,
        compares_keys: bool,
        resent_settings: &[String],
    ) -> Result<FinalState, String> {
        let clustered = scenario.cluster.is_some() || scenario.has_cluster_sites();
        let wanted = nodes_to_agree(scenario);
        let mut nodes = NodeClient::for_all(host, scenario, READ_TIMEOUT);
        nodes.retain(|node| wanted.contains(&node.node));
        let allows_ping = is_overdue && scenario.fault_phase.permanent;
        let restless = if is_overdue { restless_primaries(host, &mut nodes).await } else { BTreeSet::new() };
        // Digests of large datasets are expensive, so the states are compared first.
        let states = query_states(&mut nodes).await;
        if let Some(reason) = disagreement(scenario, &states) {
            return Err(reason);
        }
        if restless.is_empty() {
            let offsets =
                states.iter().map(|(name, state)| (name.clone(), (state.replid.clone(), state.offset)));
            check_in_sync(host, scenario, &states, &offsets.collect(), allows_ping)?;
        }
        check_at_rest(scenario, &states)?;
        check_nothing_is_held(scenario, &mut nodes).await?;
        let late_settings = check_parameters(scenario, &mut nodes, resent_settings).await?;
        let mut excuses = Excuses::default();
        let mut datasets = Vec::new();
        // A server with shards has no one offset. Its sampler compares the digests of each shard.
        let has_replicas = states.iter().any(|(_, state)| !state.is_primary);
        if has_replicas && !restless.is_empty() {
            datasets = digests_in_motion(host, &mut nodes, &restless, &mut excuses).await?;
        } else if has_replicas || !scenario.has_shards() {
            for node in &mut nodes {
                datasets.push(digest(node).await?);
            }
        }
        let offsets =
            datasets.iter().map(|sample| (sample.node.clone(), (sample.replid.clone(), sample.offset)));
        check_in_sync(host, scenario, &states, &offsets.collect(), allows_ping)?;
        let mut differences = Vec::new();
        if compares_keys && scenario.sites.is_empty() {
            differences = compare_replicas(host, scenario, &states, &datasets, &mut excuses).await?;
        }
        excuses.grant(Excuse::ResentOperation, late_settings);
        if allows_ping {
            excuses.grant(Excuse::PingInFlight, level_offsets(&mut datasets));
        }
        if scenario.has_cluster_sites() {
            compare_clusters(scenario, &mut nodes).await?;
        } else if !scenario.sites.is_empty() {
            // A key may have expired between the two looks.
            if !query_states(&mut nodes)
                .await
                .iter()
                .map(|it| &it.1.site)
                .eq(states.iter().map(|it| &it.1.site))
            {
                return Err("the sites still write".to_owned());
            }
            excuses.grant(Excuse::EvictingSite, differing_caches(&states, &datasets));
            datasets = states
                .iter()
                .zip(&datasets)
                .filter_map(|((_, state), data)| state.site.as_ref()?.by_writes(data))
                .collect();
        }
        // A drained node knows no slots.
        let is_drained = |state: &NodeState| {
            scenario.is_managed() && state.view.as_ref().is_some_and(|view| view.slots_owned() == 0)
        };
        let primaries = states
            .iter()
            .filter(|(_, state)| state.is_primary && !is_drained(state))
            .map(|(name, _)| name.clone());
        let mut clients = DatabaseClients {
            host: host.clone(),
            primaries: primaries.collect(),
            homes: primaries_of_keys(host, scenario, &states, history),
            clustered,
            clients: BTreeMap::new(),
        };
        let mut data = read_final_data(&mut clients, history).await?;
        for accounts in ledgers(scenario) {
            if is_ledger_torn(clients.of(&accounts[0]), &accounts).await? {
                data.split_pairs.push(accounts[0].clone());
            }
        }
        let lists = read_final_lists(&mut clients, history).await?;
        let events = read_final_events(&mut clients, scenario, history).await?;
        let mut stray_keys = 0;
        for node in &mut nodes {
            let state = states.iter().find(|(name, state)| *name == node.node && state.is_primary);
            if let Some(view) = state.and_then(|(_, state)| state.view.clone()) {
                let found = node.count_stray_keys(&view).await;
                stray_keys += found.ok_or_else(|| format!("{} does not list its keys", node.node))?;
            }
        }
        let at = host.world().now();
        // Each site has owners of its own for the slots.
        let views = states.into_iter().filter(|_| scenario.sites.is_empty()).filter_map(|(node, state)| {
            Some(ObservedView { at, node, view: ClusterView::clone(state.view.as_deref()?) })
        });
        Ok(FinalState {
            datasets,
            data,
            lists,
            events,
            differences,
            views: views.collect(),
            stray_keys,
            excuses,
        })
    }
}

/// Once the clients of a cluster's proxies have stopped, each hold, stored part and decision has to end. Real servers
/// are not asked, since they may be of a release without these.
async fn check_nothing_is_held<H: TestbedHost>(
    scenario: &Scenario,
    nodes: &mut [NodeClient<H>],
) -> Result<(), String> {
    let has_protocol =
        scenario.cluster.is_some() && !scenario.has_shards() && scenario.real_servers().is_empty();
    if !has_protocol || !scenario.has_proxy_clients() {
        return Ok(());
    }
    for NodeClient { node, client, .. } in nodes {
        let info = client.call(&[b"INFO", b"stats"]).await.ok().and_then(reply_text).unwrap_or_default();
        for gauge in CROSS_SHARD_GAUGES {
            match info_fields(&info).find(|(name, _)| *name == gauge) {
                Some((_, "0")) => {}
                Some((_, count)) => return Err(format!("{node} still has {count} in {gauge}")),
                None => return Err(format!("{node} does not tell its {gauge}")),
            }
        }
    }
    Ok(())
}

/// The accounts of each ledger of `transfers`.
pub(crate) fn ledgers(scenario: &Scenario) -> BTreeSet<Vec<String>> {
    let clients = scenario.client_assignments().into_iter();
    let of_transfers = clients.filter(|(_, work, _)| work.kind == WorkloadKind::Transfers);
    of_transfers.map(|(_, work, assignment)| work.shared_keys(&assignment)).collect()
}

/// Whether the credits and the debts of these accounts differ. Nobody may write meanwhile.
pub(crate) async fn is_ledger_torn<H: TestbedHost>(
    client: &mut AnyClient<H>,
    accounts: &[String],
) -> Result<bool, String> {
    let mut balances = Vec::new();
    for account in accounts {
        balances.push(query(client, account.as_bytes(), &[b"GET", account.as_bytes()]).await?);
    }
    let audit = audit_ledger(&balances)
        .ok_or_else(|| format!("the accounts hold {balances:?}, which are no balances"))?;
    Ok(audit != Answer::Acknowledged)
}

/// Every node must have the values that `parameters` of `[recovery]` names. Returns the number of parameters for
/// which all have one of `resent_settings` instead.
async fn check_parameters<H: TestbedHost>(
    scenario: &Scenario,
    nodes: &mut [NodeClient<H>],
    resent_settings: &[String],
) -> Result<usize, String> {
    let mut late_settings = 0;
    for (name, expected) in &scenario.recovery.parameters {
        let mut allowed = expected.config_lines(name);
        for (position, NodeClient { node, client, .. }) in nodes.iter_mut().enumerate() {
            let reply = client.call(&[b"CONFIG", b"GET", name.as_bytes()]).await;
            let value = reply.ok().and_then(|reply| reply_text(array(reply).pop()?));
            let value = value.ok_or_else(|| format!("{node} does not return its parameter {name}"))?;
            let found = Setting::Text(value).config_lines(name).concat();
            if !allowed.contains(&found) {
                if position > 0 || !resent_settings.contains(&found) {
                    return Err(format!("{node} has {found} instead of {}", allowed.join(" or ")));
                }
                late_settings += 1;
            }
            // Whichever of several values has won at this node must have won at the others too.
            allowed = vec![found];
        }
    }
    Ok(late_settings)
}

async fn digest<H: TestbedHost>(node: &mut NodeClient<H>) -> Result<DatasetSample, String> {
    let name = node.node.clone();
    node.dataset(&name).await.ok_or_else(|| format!("{name} does not return its digest"))
}

/// The primaries whose offset never stands still, as in a group, whose heartbeats are part of the stream. On slow links
/// their replicas are never seen at the same offset. Those of any other primary have to be, or a replica that miscounts
/// its offset would pass for one that lags.
async fn restless_primaries<H: TestbedHost>(host: &H, nodes: &mut [NodeClient<H>]) -> BTreeSet<String> {
    let mut restless = query_roles(nodes).await;
    restless.retain(|(_, state)| state.is_primary);
    for _ in 0..RESTLESS_SECONDS {
        if restless.is_empty() {
            break;
        }
        host.world().sleep(Nanos::from_secs(1)).await;
        let mut later = query_roles(nodes).await;
        later.retain(|(node, state)| {
            restless.iter().any(|(name, earlier)| name == node && earlier.offset < state.offset)
        });
        restless = later;
    }
    restless.into_iter().map(|(name, _)| name).collect()
}

/// The digests of all nodes, while some offsets keep moving.
///
/// Each restless primary is read before and after its replicas. If its data is the same both times, it was the same at each
/// offset in between. A replica at such an offset has to hold that data, so its digest gets the primary's first offset.
async fn digests_in_motion<H: TestbedHost>(
    host: &H,
    nodes: &mut [NodeClient<H>],
    restless: &BTreeSet<String>,
    excuses: &mut Excuses,
) -> Result<Vec<DatasetSample>, String> {
    let mut originals = Vec::new();
    for node in nodes.iter_mut().filter(|node| restless.contains(&node.node)) {
        originals.push(digest(node).await?);
    }
    let is_behind = |state: NodeState| {
        originals.iter().any(|original| state.replid == original.replid && state.offset < original.offset)
    };
    let deadline = host.world().now() + FOLLOW_TIMEOUT;
    let mut datasets = Vec::new();
    for node in nodes.iter_mut() {
        if let Some(original) = originals.iter().find(|original| original.node == node.node) {
            datasets.push(original.clone());
            continue;
        }
        while host.world().now() < deadline && node.role().await.is_some_and(is_behind) {
            host.world().sleep(POLL_INTERVAL).await;
        }
        datasets.push(digest(node).await?);
    }
    for (node, first) in nodes.iter_mut().filter(|node| restless.contains(&node.node)).zip(&originals) {
        let last = digest(node).await?;
        if last.replid != first.replid || last.digest != first.digest {
            return Err(format!("{} still writes", first.node));
        }
        // A replica at any other offset keeps it, and so fails the caller's check.
        let unchanged = first.offset + 1..=last.offset;
        for sample in
            datasets.iter_mut().filter(|it| it.replid == first.replid && unchanged.contains(&it.offset))
        {
            sample.offset = first.offset;
            excuses.grant(Excuse::PingInFlight, 1);
        }
    }
    Ok(datasets)
}

/// Raises each offset to the end of its history: digests are compared at equal offsets, and a PING changes no data.
/// Returns the number of nodes that were behind.
fn level_offsets(datasets: &mut [DatasetSample]) -> usize {
    let ends: Vec<_> = datasets.iter().map(|sample| (sample.replid.clone(), sample.offset)).collect();
    let mut behind = 0;
    for sample in datasets {
        let of_history = ends.iter().filter(|(replid, _)| *replid == sample.replid);
        let end = of_history.map(|(_, offset)| *offset).fold(sample.offset, u64::max);
        behind += usize::from(sample.offset < end);
        sample.offset = end;
    }
    behind
}

/// Counts the nodes that have evicted keys and whose data differs from another node's. They are compared only within their site.
fn differing_caches(states: &[(String, NodeState)], datasets: &[DatasetSample]) -> usize {
    let has_evicted = |state: &NodeState| state.site.as_ref().is_some_and(|site| site.has_evicted);
    let caches = states.iter().zip(datasets).filter(|((_, state), _)| has_evicted(state));
    caches.filter(|(_, own)| datasets.iter().any(|other| other.digest != own.digest)).count()
}

/// The primary whose data the replica `node` has to hold.
fn primary_of(
    host: &impl TestbedHost,
    scenario: &Scenario,
    states: &[(String, NodeState)],
    node: &str,
    state: &NodeState,
) -> Option<String> {
    if scenario.cluster.is_some() || scenario.has_cluster_sites() || scenario.has_independent_primaries() {
        return host.world().machine_name_at(&state.primary);
    }
    let mut primaries = states.iter().filter(|(_, state)| state.is_primary).map(|(name, _)| name);
    primaries.find(|name| scenario.site_of(name) == scenario.site_of(node)).cloned()
}

/// Compares each replica with its primary key by key. `datasets` are their digests at equal offsets.
async fn compare_replicas(
    host: &impl TestbedHost,
    scenario: &Scenario,
    states: &[(String, NodeState)],
    datasets: &[DatasetSample],
    excuses: &mut Excuses,
) -> Result<Vec<ReplicaDifference>, String> {
    let dataset_of = |node: &str| datasets.iter().find(|sample| sample.node == node);
    let mut differences = Vec::new();
    for (replica, state) in states.iter().filter(|(_, state)| !state.is_primary) {
        let primary = primary_of(host, scenario, states, replica, state);
        let Some((original, copy)) = primary.as_deref().and_then(dataset_of).zip(dataset_of(replica)) else {
            continue;
        };
        let read = async |node: &str| {
            let mut client = client(host, node, READ_TIMEOUT);
            let contents = Contents::read(node, &mut client, original.digest != copy.digest).await;
            contents.ok_or_else(|| format!("{node} does not return its keys"))
        };
        let of_replica = read(replica).await?;
        let of_primary = read(&original.node).await?;
        let Some(difference) = of_primary.compare(&of_replica) else {
            excuses.grant(Excuse::UncomparedKey, of_primary.count_uncompared(&of_replica));
            continue;
        };
        // A key or a field may have expired between the two reads. The primary has then written its deletion.
        let later = NodeClient::new(host, &original.node, false, READ_TIMEOUT).role().await;
        if !later.is_some_and(|later| [0, PING_BYTES].contains(&later.offset.wrapping_sub(original.offset))) {
            return Err(format!("{} still writes, and {}", original.node, difference.text));
        }
        differences.push(difference);
    }
    Ok(differences)
}

/// All nodes of one shard, or of one primary, must have the same replication ID and offset.
fn check_in_sync(
    host: &impl TestbedHost,
    scenario: &Scenario,
    states: &[(String, NodeState)],
    offsets: &BTreeMap<String, (String, u64)>,
    allows_ping: bool,
) -> Result<(), String> {
    let primary_of = |node: &str, state: &NodeState| primary_of(host, scenario, states, node, state);
    let is_in_sync = |(name, state): &(String, NodeState)| {
        let agrees = |primary: String| match (offsets.get(&primary), offsets.get(name)) {
            (Some(one), Some(other)) if allows_ping && one.1.abs_diff(other.1) == PING_BYTES => {
                one.0 == other.0
            }
            (one, other) => one == other,
        };
        state.is_primary || primary_of(name, state).is_some_and(agrees)
    };
    let Some((name, state)) = states.iter().find(|state| !is_in_sync(state)) else { return Ok(()) };
    let address = |name: &str| match offsets.get(name) {
        Some((replid, offset)) => format!("at {offset} of {replid}"),
        None => "nowhere".to_owned(),
    };
    let primary = primary_of(name, state).unwrap_or_else(|| state.primary.clone());
    let places = (address(name), address(&primary));
    Err(format!("{name} is {}, and {primary}, which it follows, {}", places.0, places.1))
}

/// With independent primaries: the one that holds each key now, which the key's clients have written to or follow.
fn primaries_of_keys(
    host: &impl TestbedHost,
    scenario: &Scenario,
    states: &[(String, NodeState)],
    history: &History,
) -> BTreeMap<String, String> {
    if !scenario.has_independent_primaries() {
        return BTreeMap::new();
    }
    let followed = |node: &String| {
        let (_, state) = states.iter().find(|(name, state)| name == node && !state.is_primary)?;
        host.world().machine_name_at(&state.primary)
    };
    let used: BTreeMap<String, String> = history.inspect(|operations| {
        operations.iter().map(|operation| (operation.key.clone(), operation.node.clone())).collect()
    });
    let primary = |node| std::iter::successors(Some(node), followed).take(states.len()).last();
    used.into_iter().filter_map(|(key, node)| Some((key, primary(node)?))).collect()
}

/// The clients that read the final data from the primaries, one for each database and independent primary.
struct DatabaseClients<H: TestbedHost> {
    host: H,
    primaries: Vec<String>,
    homes: BTreeMap<String, String>,
    clustered: bool,
    clients: BTreeMap<(u32, Option<String>), AnyClient<H>>,
}

impl<H: TestbedHost> DatabaseClients<H> {
    fn of(&mut self, key: &str) -> &mut AnyClient<H> {
        let DatabaseClients { host, primaries, homes, clustered, clients } = self;
        let (database, home) = (database_of(key), homes.get(key));
        let nodes = home.map_or(&primaries[..], std::slice::from_ref);
        let client = || AnyClient::new(host, nodes, READ_TIMEOUT, *clustered, database);
        clients.entry((database, home.cloned())).or_insert_with(client)
    }
}

/// Reads every key that the history has changed; the error names what could not be read.
async fn read_final_data<H: TestbedHost>(
    clients: &mut DatabaseClients<H>,
    history: &History,
) -> Result<FinalData, String> {
    let keys_of =
        |action| distinct(history, |operation| (operation.action == action).then_some(&operation.key));
    let mut data = FinalData::default();
    for key in &keys_of(Action::Append) {
        let client = clients.of(key);
        let entries = if key.starts_with("stream:") {
            let stream = StreamState::read(client, key).await?;
            data.undelivered.insert(key.to_owned(), stream.undelivered());
            stream.entries.into_values().collect()
        } else {
            read_appends(client, key).await?
        };
        data.appended.insert(key.to_owned(), entries);
    }
    for key in &keys_of(Action::Increment) {
        let client = clients.of(key);
        let held = read_counter(client, key).await?;
        let has_twin = key.starts_with("pair:") || key.starts_with("script:");
        if has_twin && read_counter(client, &pair_key(key)).await? != held {
            data.split_pairs.push(key.to_owned());
        }
        data.counters.insert(key.to_owned(), held);
    }
    for key in &keys_of(Action::Put) {
        let client = clients.of(key);
        let mut waiting = read_elements(client, &[b"LRANGE", key.as_bytes(), b"0", b"-1"]).await?;
        for reader in &consumers(history, key) {
            let own = claimed_list_key(key, reader);
            waiting.extend(read_elements(client, &[b"LRANGE", own.as_bytes(), b"0", b"-1"]).await?);
        }
        data.undelivered.insert(key.to_owned(), waiting);
    }
    Ok(data)
}

/// Reads every list that a transaction has used.
async fn read_final_lists<H: TestbedHost>(
    clients: &mut DatabaseClients<H>,
    history: &History,
) -> Result<BTreeMap<String, Vec<u64>>, String> {
    // The key of the operation tells which primary has its lists.
    let mut keys_by_list = BTreeMap::new();
    for (id, accesses) in history.transactions() {
        let key = history.inspect(|operations| operations[id.0 as usize - 1].key.clone());
        keys_by_list.extend(accesses.iter().map(|access| (access.list().to_owned(), key.clone())));
    }
    let mut lists = BTreeMap::new();
    for (list, key) in keys_by_list {
        let elements = read_list(clients.of(&key), &list).await?;
        lists.insert(list, elements);
    }
    Ok(lists)
}

/// The elements of a list of `list-append`.
pub(crate) async fn read_list<H: TestbedHost>(
    client: &mut AnyClient<H>,
    list: &str,
) -> Result<Vec<u64>, String> {
    match is_text_list(list) {
        true => read_appended(client, list).await,
        false => read_elements(client, &[b"LRANGE", list.as_bytes(), b"0", b"-1"]).await,
    }
}

/// Reads which writes of `keyspace-events` are there. Their keys end in the number of the operation. A missing one proves
/// a loss only if one primary has all keys, and none has expired or was evicted.
async fn read_final_events<H: TestbedHost>(
    clients: &mut DatabaseClients<H>,
    scenario: &Scenario,
    history: &History,
) -> Result<Option<BTreeSet<OpId>>, String> {
    let works = scenario.clients.iter().map(|group| &group.get_ref().work);
    let lease = works.filter(|work| work.kind == WorkloadKind::KeyspaceEvents).map(|work| work.lease.0).min();
    let have_all_stayed = lease.is_some_and(|lease| Mono(0) + lease > clients.host.world().now());
    if !have_all_stayed || clients.primaries.len() > 1 || scenario.server.contains_key("maxmemory") {
        return Ok(None);
    }
    let mut surviving = BTreeSet::new();
    for key in &distinct(history, |operation| (operation.action == Action::Publish).then_some(&operation.key))
    {
        let names = array(query(clients.of(key), key.as_bytes(), &[b"KEYS", b"*event:*"]).await?);
        let write_of = |name: String| name.rsplit(':').next()?.parse().ok().map(OpId);
        surviving.extend(names.into_iter().filter_map(reply_text).filter_map(write_of));
    }
    Ok(Some(surviving))
}

/// The clients that claimed elements from a queue, as each has a list of its own for them.
fn consumers(history: &History, key: &str) -> BTreeSet<String> {
    distinct(history, |operation| {
        (operation.action == Action::Claim && operation.key == key).then_some(&operation.client)
    })
}

/// The texts that `pick` finds in the operations.
fn distinct(history: &History, pick: impl Fn(&Operation) -> Option<&String>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    history.inspect(|operations| {
        for text in operations.iter().filter_map(pick) {
            if !found.contains(text) {
                found.insert(text.clone());
            }
        }
    });
    found
}

/// A stream and the state of its consumer group.
struct StreamState {
    entries: BTreeMap<EntryId, u64>,
    /// The last entry that the group delivered; `None` without a group.
    last_delivered: Option<EntryId>,
    pending: BTreeSet<EntryId>,
}

type EntryId = (u64, u64);

impl StreamState {
    async fn read<H: TestbedHost>(client: &mut AnyClient<H>, key: &str) -> Result<StreamState, String> {
        let misshapen = || format!("{key} has an entry of another shape");
        let key = key.as_bytes();
        let mut entries = BTreeMap::new();
        for entry in array(query(client, key, &[b"XRANGE", key, b"-", b"+"]).await?) {
            let [id, fields] = <[Value; 2]>::try_from(array(entry)).map_err(|_| misshapen())?;
            let number =
                array(fields).into_iter().nth(1).and_then(|value| entry_numbers(value).first().copied());
            entries.insert(entry_id(id).ok_or_else(misshapen)?, number.unwrap_or(0));
        }
        let mut stream = StreamState { entries, last_delivered: None, pending: BTreeSet::new() };
        // XINFO GROUPS fails if the key does not exist.
        if stream.entries.is_empty() {
            return Ok(stream);
        }
        let group = array(query(client, key, &[b"XINFO", b"GROUPS", key]).await?).into_iter().next();
        let words = group.map(array).unwrap_or_default();
        let address = words.iter().position(|word| *word == Value::Bulk("last-delivered-id".into()));
        stream.last_delivered = address.and_then(|address| entry_id(words.get(address + 1)?.clone()));
        if stream.last_delivered.is_some() {
            let request: &[&[u8]] = &[b"XPENDING", key, CONSUMER_GROUP.as_bytes(), b"-", b"+", b"1000000"];
            for entry in array(query(client, key, request).await?) {
                let id = array(entry).into_iter().next().and_then(entry_id);
                stream.pending.insert(id.ok_or_else(misshapen)?);
            }
        }
        Ok(stream)
    }

    /// Entries that were not delivered, or not acknowledged.
    fn undelivered(&self) -> Vec<u64> {
        let waits =
            |id: &EntryId| self.last_delivered.is_none_or(|until| *id > until) || self.pending.contains(id);
        self.entries.iter().filter(|(id, _)| waits(id)).map(|(_, number)| *number).collect()
    }
}

fn entry_id(value: Value) -> Option<EntryId> {
    let text = reply_text(value)?;
    let (millis, serial) = text.split_once('-')?;
    Some((millis.parse().ok()?, serial.parse().ok()?))
}

fn array(value: Value) -> Vec<Value> {
    match value {
        Value::Array(values) => values,
        _ => Vec::new(),
    }
}

/// Sends a request about `key` to its owner; an error reply is an error.
async fn query<H: TestbedHost>(
    client: &mut AnyClient<H>,
    key: &[u8],
    request: &[&[u8]],
) -> Result<Value, String> {
    let refused = |reason: String| {
        format!("{} of {} is answered with: {reason}", request[0].escape_ascii(), key.escape_ascii())
    };
    let answers = client.pipeline(key, &[request], false).await;
    match answers.map_err(|error| refused(error.to_string()))?.pop() {
        Some(Value::Error(error)) => Err(refused(error)),
        Some(reply) => Ok(reply),
        None => Err(refused("nothing".to_owned())),
    }
}

/// The numbers of the appends that a key holds, whatever its type.
pub(crate) async fn read_appends<H: TestbedHost>(
    client: &mut AnyClient<H>,
    key: &str,
) -> Result<Vec<u64>, String> {
    match key.split_once(':') {
        Some(("list", _)) => read_elements(client, &[b"LRANGE", key.as_bytes(), b"0", b"-1"]).await,
        Some(("set", _)) => read_elements(client, &[b"SMEMBERS", key.as_bytes()]).await,
        Some(("stream", _)) => Ok(StreamState::read(client, key).await?.entries.into_values().collect()),
        _ => read_appended(client, key).await,
    }
}

async fn read_appended<H: TestbedHost>(client: &mut AnyClient<H>, key: &str) -> Result<Vec<u64>, String> {
    match query(client, key.as_bytes(), &[b"GET", key.as_bytes()]).await? {
        Value::Bulk(text) => Ok(parse_appended(&text)),
        _ => Ok(Vec::new()),
    }
}

async fn read_elements<H: TestbedHost>(
    client: &mut AnyClient<H>,
    request: &[&[u8]],
) -> Result<Vec<u64>, String> {
    Ok(array(query(client, request[1], request).await?).into_iter().flat_map(entry_numbers).collect())
}

async fn read_counter<H: TestbedHost>(client: &mut AnyClient<H>, key: &str) -> Result<i64, String> {
    match query(client, key.as_bytes(), &[b"GET", key.as_bytes()]).await? {
        Value::Bulk(text) => {
            let count = std::str::from_utf8(&text).ok().and_then(|text| text.parse().ok());
            count.ok_or_else(|| format!("{key} holds {}, which is no count", text.escape_ascii()))
        }
        _ => Ok(0),
    }
}

/// The operation numbers in an element.
fn entry_numbers(element: Value) -> Vec<u64> {
    match element {
        Value::Bulk(text) => parse_appended(&text),
        _ => vec![0],
    }
}
