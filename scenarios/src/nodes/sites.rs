//! Scenarios with sites: the configuration of their nodes, their links, and when they agree.

use std::collections::BTreeMap;

use squall_clock::Mono;
use squall_sim::{Action, History, Latency, LinkChange, Testbed};
use toml::Spanned;

use crate::format::file::{NodeSpec, Scenario, Setting};
use crate::format::site_spec::SiteSpec;
use crate::nodes::node_state::NodeState;

fn addresses(site: &SiteSpec) -> Vec<String> {
    site.nodes.iter().map(|node| format!("{node}:6379")).collect()
}

impl Scenario {
    /// Adds the nodes of each `[[site]]`, and their lines of redis.conf.
    pub(crate) fn form_sites(&mut self) {
        for site in &self.sites {
            let others = self.sites.iter().filter(|other| other.name != site.name);
            let peers: Vec<String> =
                others.map(|other| format!("{}={}", other.name, addresses(other).join(","))).collect();
            let mut lines = vec![
                ("appendonly", "yes".to_owned()),
                ("site-id", site.name.clone()),
                ("site-peers", peers.join(" ")),
            ];
            lines.extend(site.group.then(|| ("group-members", addresses(site).join(" "))));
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
                if !site.group && *name != site.nodes[0] {
                    node.replica_of.get_or_insert_with(|| site.nodes[0].clone());
                }
            }
        }
    }

    /// What is wrong with the sites, if anything.
    pub(crate) fn site_fault(&self) -> Option<String> {
        self.sites.first()?;
        if self.cluster.is_some() || self.has_group() {
            return Some("sites go with neither a [cluster] nor one group of all nodes".to_owned());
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
pub(crate) fn check_at_rest(states: &[(String, NodeState)]) -> Result<(), String> {
    let mut first = None;
    for (node, site) in states.iter().filter_map(|(node, state)| Some((node, state.site.as_ref()?))) {
        let (other, writes) = *first.get_or_insert((node, &site.writes));
        if *writes != site.writes {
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
