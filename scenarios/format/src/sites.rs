//! What follows from `[[site]]`: the nodes of each site, their configuration, and the rules for a valid set of sites.

use std::collections::BTreeMap;

use toml::Spanned;

use crate::file::{NodeSpec, Scenario, Setting};
use crate::site_spec::SiteSpec;

impl Scenario {
    /// Adds the nodes of each `[[site]]`, and their lines of redis.conf.
    pub fn form_sites(&mut self) {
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
                            cpu_speed: None,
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
                // Only a plain site follows its first node. Groups and clusters assign their roles in their
                // own ways.
                if !site.group && site.shards.is_none() && *name != site.nodes[0] {
                    node.replica_of.get_or_insert_with(|| site.nodes[0].clone());
                }
            }
        }
        // Clients have to follow a cluster's redirections, unless the file says otherwise.
        if self.has_cluster_sites() {
            self.clients.iter_mut().for_each(|group| _ = group.get_mut().work.cluster.get_or_insert(true));
        }
    }

    pub fn has_cluster_sites(&self) -> bool {
        self.sites.iter().any(|site| site.shards.is_some())
    }

    /// Returns what is wrong with the sites, if anything.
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
        // A site's name stands for its nodes, so it has to be unique. The list has it once for the site
        // itself.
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

    pub fn site_of(&self, node: &str) -> Option<&str> {
        self.sites
            .iter()
            .find(|site| site.nodes.iter().any(|name| name == node))
            .map(|site| site.name.as_str())
    }
}
