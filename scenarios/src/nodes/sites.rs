//! Scenarios with sites: the configuration of their nodes, their links, and when they agree.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_net::Host;
use squall_resp::Value;
use squall_sim::{Action, History, Latency, LinkChange, Testbed};
use toml::Spanned;

use crate::format::file::{NodeSpec, Scenario, Setting};
use crate::format::site_spec::SiteSpec;
use crate::nodes::node_client::NodeClient;
use crate::nodes::node_state::{NodeState, reply_text};

impl Scenario {
    /// Adds the nodes of each `[[site]]`, and their lines of redis.conf.
    pub(crate) fn form_sites(&mut self) {
        for site in &self.sites {
            let addresses =
                |site: &SiteSpec| site.nodes.iter().map(|node| self.peer_address(node)).collect::<Vec<_>>();
            let others = self.sites.iter().filter(|other| other.name != site.name);
            let peers: Vec<String> =
                others.map(|other| format!("{}={}", other.name, addresses(other).join(","))).collect();
            let mut lines = vec![
                ("appendonly", "yes".to_owned()),
                ("site-id", site.name.clone()),
                ("site-peers", peers.join(" ")),
            ];
            lines.extend(site.group.then(|| ("group-members", addresses(site).join(" "))));
            lines.extend(site.shards.map(|_| ("cluster-enabled", "yes".to_owned())));
            for name in &site.nodes {
                let at =
                    self.nodes.iter().position(|node| node.get_ref().name == *name).unwrap_or_else(|| {
                        let node = NodeSpec {
                            name: name.clone(),
                            replica_of: None,
                            keys: 0,
                            config: BTreeMap::new(),
                            binary: None,
                            is_generated: false,
                        };
                        self.nodes.push(Spanned::new(0..0, node));
                        self.nodes.len() - 1
                    });
                let node = self.nodes[at].get_mut();
                for (directive, value) in &lines {
                    node.config
                        .entry((*directive).to_owned())
                        .or_insert_with(|| Setting::Text(value.clone()));
                }
                if !site.group && site.shards.is_none() && *name != site.nodes[0] {
                    node.replica_of.get_or_insert_with(|| site.nodes[0].clone());
                }
            }
        }
        if self.has_cluster_sites() {
            self.clients.iter_mut().for_each(|group| _ = group.get_mut().work.cluster.get_or_insert(true));
        }
    }

    pub(crate) fn has_cluster_sites(&self) -> bool {
        self.sites.iter().any(|site| site.shards.is_some())
    }

    /// What is wrong with the sites, if anything.
    pub(crate) fn site_fault(&self) -> Option<String> {
        self.sites.first()?;
        if self.cluster.is_some() || self.has_group() {
            return Some("sites go with neither a [cluster] nor one group of all nodes".to_owned());
        }
        let is_cluster = |site: &SiteSpec| {
            !site.group && site.shards.is_some_and(|it| (1..=site.nodes.len()).contains(&it.into()))
        };
        if self.has_cluster_sites() && !self.sites.iter().all(is_cluster) {
            return Some(
                "if one site has `shards`, each needs them, a node for each shard, and no `group`".to_owned(),
            );
        }
        let names = self.machine_names().into_iter().chain(self.sites.iter().map(|site| site.name.clone()));
        let is_wrong = |site: &&SiteSpec| {
            site.nodes.is_empty() || names.clone().filter(|name| *name == site.name).count() > 1
        };
        if let Some(site) = self.sites.iter().find(is_wrong) {
            return Some(format!("the site `{}` needs a name of its own, and a node", site.name));
        }
        let homes = |name: &String| self.sites.iter().filter(|site| site.nodes.contains(name)).count();
        let node = self.nodes.iter().map(|node| &node.get_ref().name).find(|name| homes(name) != 1)?;
        Some(format!("`{node}` has to be in exactly one site"))
    }

    pub(crate) fn site_of(&self, node: &str) -> Option<&str> {
        self.sites
            .iter()
            .find(|site| site.nodes.iter().any(|name| name == node))
            .map(|site| site.name.as_str())
    }

    /// Whether each site that has writers of its own has acknowledged a write that began after `since`.
    pub(crate) fn have_all_sites_written(&self, history: &History, since: Mono) -> bool {
        let has_writers = |site: &&SiteSpec| {
            let is_own = |node: &String| site.nodes.contains(node) && !self.recovery.without.contains(node);
            let mut works = self.clients.iter().map(|group| &group.get_ref().work);
            works
                .any(|work| work.reads < 1.0 && !work.write_to.is_empty() && work.write_to.iter().all(is_own))
        };
        self.sites.iter().filter(has_writers).all(|site| {
            history.inspect(|operations| {
                let mut later = operations.iter().rev().take_while(|operation| operation.invoked > since);
                later.any(|it| {
                    it.action != Action::Read && it.is_acknowledged() && site.nodes.contains(&it.node)
                })
            })
        })
    }

    pub(crate) fn apply_site_links(&self, world: &impl Testbed) {
        for site in &self.sites {
            let change = LinkChange { latency: site.latency.map(Latency::Fixed), ..LinkChange::default() };
            let others =
                self.sites.iter().filter(|other| other.name != site.name).flat_map(|other| &other.nodes);
            for to in others.filter_map(|name| world.machine_by_name(name)) {
                for from in site.nodes.iter().filter_map(|name| world.machine_by_name(name)) {
                    world.change_link(from, to, &change);
                }
            }
        }
    }
}

/// Without clients, all sites come to have the same writes, and keep neither versions nor a log.
pub(crate) fn check_at_rest(scenario: &Scenario, states: &[(String, NodeState)]) -> Result<(), String> {
    // The id of a node is the sum of those of its ranges of slots.
    let of_cluster = |node: &str| {
        let primaries = states
            .iter()
            .filter(|(name, it)| it.is_primary && scenario.site_of(name) == scenario.site_of(node));
        let ids =
            primaries.filter_map(|(_, state)| u64::from_str_radix(&state.site.as_ref()?.writes, 16).ok());
        ids.fold(0, u64::wrapping_add).to_string()
    };
    let mut first = None;
    for (node, site) in states.iter().filter_map(|(node, state)| Some((node, state.site.as_ref()?))) {
        let own = if scenario.has_cluster_sites() { of_cluster(node) } else { site.writes.clone() };
        let (other, writes) = first.get_or_insert_with(|| (node, own.clone()));
        if *writes != own {
            return Err(format!("{node} has other writes than {other}"));
        }
        if site.versions > 0 || site.log_bytes > 0 {
            return Err(format!(
                "{node} keeps versions of {} keys and a log of {} bytes",
                site.versions, site.log_bytes
            ));
        }
    }
    Ok(())
}

/// The shards of clusters differ, so their digests are compared key by key.
pub(crate) async fn compare_clusters<H: Host>(
    scenario: &Scenario,
    nodes: &mut [NodeClient<H>],
) -> Result<(), String> {
    let mut sites: BTreeMap<&str, BTreeMap<Vec<u8>, String>> = BTreeMap::new();
    for NodeClient { node, client, .. } in nodes {
        let (silent, digests) = (
            || format!("{node} does not list its keys"),
            sites.entry(scenario.site_of(node).unwrap_or_default()).or_default(),
        );
        let Ok(Value::Array(keys)) = client.call(&[b"KEYS", b"*"]).await else { return Err(silent()) };
        let keys: Vec<Vec<u8>> = keys
            .into_iter()
            .filter_map(|key| if let Value::Bulk(key) = key { Some(key.to_vec()) } else { None })
            .collect();
        let request: Vec<&[u8]> =
            [&b"DEBUG"[..], b"DIGEST-VALUE"].into_iter().chain(keys.iter().map(|key| &key[..])).collect();
        let Ok(Value::Array(found)) = client.call(&request).await else { return Err(silent()) };
        digests.extend(keys.into_iter().zip(found.into_iter().filter_map(reply_text)));
    }
    let Some((first, expected)) = sites.pop_first() else { return Ok(()) };
    for (site, digests) in sites {
        if let Some(key) =
            expected.keys().chain(digests.keys()).find(|key| expected.get(*key) != digests.get(*key))
        {
            return Err(format!("{first} and {site} differ at the key {}", key.escape_ascii()));
        }
    }
    Ok(())
}
