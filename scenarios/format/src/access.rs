//! How the nodes are reached: ports, TLS and passwords. Where the default user is locked, the testbed's own clients get
//! an ACL user, so that programs meet the configuration as it is.

#![allow(clippy::disallowed_methods, reason = "ACL files and certificates are the user's real files")]

use std::fmt::Write;

use squall_sim::WorkloadKind;
use toml::Spanned;

use crate::file::{NodeSpec, Scenario};
use crate::sentinel_group::SentinelGroup;
use crate::variables::secrets::Secrets;

pub use crate::config_line::{config_word, config_words};

pub const DEFAULT_PORT: u16 = 6379;
/// A node keeps its copy of the user's `aclfile` under this name.
pub const ACL_FILE: &str = "users.acl";
/// The name of the testbed's ACL user, and also its password.
const LOGIN: &str = "squall-testbed";
/// The commands with which the testbed reads a node's state, and the digest of its data at one replication offset.
pub const NEEDED_COMMANDS: [&str; 4] = ["info", "debug", "multi", "exec"];
pub const TLS_PATHS: [&str; 6] = [
    "tls-cert-file",
    "tls-key-file",
    "tls-ca-cert-file",
    "tls-ca-cert-dir",
    "tls-client-cert-file",
    "tls-client-key-file",
];

fn login_line() -> String {
    format!("user {LOGIN} on >{LOGIN} ~* &* +@all\n")
}

impl Scenario {
    /// Returns the arguments of each line that a node has for this directive.
    pub(crate) fn directives(&self, node: &str, directive: &str) -> Vec<String> {
        let spec = self.nodes.iter().map(Spanned::get_ref).find(|spec| spec.name == node);
        let settings =
            self.server.get(directive).into_iter().chain(spec.and_then(|spec| spec.config.get(directive)));
        settings
            .flat_map(|setting| setting.config_lines(""))
            .map(|line| self.variables.fill_config(&line.trim().replace("{node}", node)))
            .collect()
    }

    /// Returns the value of a directive that is in effect at this node, unless it is empty.
    pub fn directive(&self, node: &str, directive: &str) -> Option<String> {
        let last = self.directives(node, directive).pop()?;
        let value = config_words(&last).map_or(last, |words| words.join(" "));
        Some(value).filter(|value| !value.is_empty())
    }

    fn is_on(&self, node: &str, directive: &str) -> bool {
        self.directive(node, directive).is_some_and(|value| value.eq_ignore_ascii_case("yes"))
    }

    fn sets_anywhere(&self, directives: &[&str]) -> bool {
        let mut names =
            self.server.keys().chain(self.nodes.iter().flat_map(|node| node.get_ref().config.keys()));
        names.any(|name| directives.contains(&name.as_str()))
    }

    /// Returns the nodes that the testbed has to reach.
    fn judged_nodes(&self) -> impl Iterator<Item = &NodeSpec> {
        self.nodes.iter().map(Spanned::get_ref).filter(|node| !self.recovery.without.contains(&node.name))
    }

    fn plain_port(&self, node: &str) -> u16 {
        self.directive(node, "port").and_then(|port| port.parse().ok()).unwrap_or(DEFAULT_PORT)
    }

    pub fn tls_port(&self, node: &str) -> Option<u16> {
        self.directive(node, "tls-port")?.parse().ok().filter(|port| *port != 0)
    }

    /// Tells whether others know the node by its `tls-port`.
    pub fn prefers_tls(&self, node: &str) -> bool {
        // A node with both ports is known by the plain one, unless its peers connect with TLS and would fail
        // there.
        let has_peers = self.nodes.len() + self.sentinels.len() > 1;
        self.tls_port(node).is_some()
            && (self.plain_port(node) == 0
                || has_peers && (self.is_on(node, "tls-replication") || self.is_on(node, "tls-cluster")))
    }

    pub fn port_of(&self, node: &str) -> u16 {
        self.tls_port(node).filter(|_| self.prefers_tls(node)).unwrap_or_else(|| self.plain_port(node))
    }

    pub(crate) fn peer_address(&self, node: &str) -> String {
        format!("{node}:{}", self.port_of(node))
    }

    /// Returns the ACL user of the testbed's clients, if they need one.
    pub fn login(&self) -> Option<&'static str> {
        // The testbed can use the default user only if that needs no password, and may use every key and
        // needed command. A removed category (`-@...`) may contain such a command.
        let restricts_default = |line: &String| {
            let words: Vec<&str> = line.split_whitespace().collect();
            let rights: [&[&str]; 4] = [&["on"], &["nopass"], &["+@all", "allcommands"], &["~*", "allkeys"]];
            let mut removed = words.iter().filter_map(|word| word.strip_prefix('-'));
            let is_open = rights.iter().all(|spellings| spellings.iter().any(|word| words.contains(word)))
                && !removed.any(|name| name.starts_with('@') || NEEDED_COMMANDS.contains(&name));
            words.first() == Some(&"default") && !is_open
        };
        let is_locked = |node: &NodeSpec| {
            self.directive(&node.name, "requirepass").is_some()
                || self.directives(&node.name, "user").iter().any(restricts_default)
                || self.acl_file(node).is_some()
        };
        let of_nodes =
            self.sets_anywhere(&["requirepass", "user", "aclfile"]) && self.judged_nodes().any(is_locked);
        let of_sentinels =
            self.sentinels.iter().any(|group| group.get_ref().config.contains_key("requirepass"));
        (of_nodes || of_sentinels).then_some(LOGIN)
    }

    /// Returns what a run must not show. Programs often load `.env` by themselves, so that of the current folder counts
    /// even if the scenario does not name it.
    pub fn secrets(&self) -> Secrets {
        if self.variables.is_empty() && !self.has_guests() {
            return Secrets::default();
        }
        // The scenario shows these names anyway, and a page finds its data by them.
        let names: Vec<String> = self.machine_names().into_iter().chain(self.hosts.keys().cloned()).collect();
        Secrets::new(&self.variables, &names)
    }

    /// Returns the user's `aclfile`, with the testbed's user in it.
    pub fn acl_file(&self, node: &NodeSpec) -> Option<Vec<u8>> {
        let users = std::fs::read(self.directive(&node.name, "aclfile")?).ok()?;
        Some([login_line().as_bytes(), &squall_base::text::decode(&users)].concat())
    }

    /// Returns the last lines of a node's redis.conf.
    pub(crate) fn access_config(&self, node: &NodeSpec) -> String {
        let mut text = String::new();
        if self.login().is_some() {
            // A server takes its users from either redis.conf or an ACL file, so the login goes where they
            // are.
            text = self.acl_file(node).map_or_else(login_line, |_| format!("aclfile {ACL_FILE}\n"));
            // Replicas use the testbed's login only if no node has a password for its primary. A file that gives one to
            // only some nodes has a mistake, which a failover should show.
            if !self.sets_anywhere(&["masterauth", "primaryauth"]) {
                let _ = write!(text, "masteruser {LOGIN}\nmasterauth {LOGIN}\n");
            }
        }
        // The simulator recognises the cluster bus by this port. By default, it would move with the node's own port.
        if self.port_of(&node.name) != DEFAULT_PORT {
            text.push_str("cluster-port 16379\n");
        }
        // A real server starts in a folder of its own.
        for directive in TLS_PATHS {
            if let Some(Ok(path)) = self.directive(&node.name, directive).map(std::path::absolute) {
                let _ = writeln!(text, "{directive} {}", config_word(&path.to_string_lossy()));
            }
        }
        text
    }

    /// Returns the last lines of a sentinel.conf. Sentinels have the certificates of their primary.
    pub fn sentinel_access_config(&self, group: &SentinelGroup) -> String {
        let mut text = String::new();
        let name = group.group();
        let primary = self.watched_primary(group);
        if self.login().is_some() {
            text = login_line();
            // The file's own credentials stay in effect, so that a mistake in them shows in the run.
            if !group.config.contains_key("auth-pass") {
                let _ =
                    write!(text, "sentinel auth-user {name} {LOGIN}\nsentinel auth-pass {name} {LOGIN}\n");
            }
        }
        // Sentinels reach such a primary at its `tls-port`, where plain text would fail.
        if let Some(node) = self
            .nodes
            .iter()
            .map(Spanned::get_ref)
            .find(|node| node.name == primary && self.prefers_tls(&primary))
        {
            let is_for_sentinels =
                |line: &&str| line.starts_with("tls-") && !line.starts_with("tls-auth-clients-user");
            text.extend(self.config_text(node).split_inclusive('\n').filter(is_for_sentinels));
            let _ = write!(
                text,
                "port 0\ntls-port {}\ntls-replication yes\n",
                group.port.unwrap_or(DEFAULT_PORT)
            );
        }
        text
    }

    /// Returns a setting with which the simulated nodes could not start, be judged, or reach each other.
    pub fn lockout(&self) -> Option<String> {
        let mut works = self.clients.iter().map(|group| group.get_ref().work.kind);
        if works.any(|kind| kind == WorkloadKind::CompareAndSwap) && self.login().is_some() {
            return Some("the clients of compare-and-swap have no password for memcached-port".to_owned());
        }
        if let Some(lack) = self.variables.lack() {
            return Some(lack);
        }
        self.judged_nodes().find_map(|node| {
            Some(format!("the configuration of `{}`: {}", node.name, self.lockout_of(node)?))
        })
    }

    fn lockout_of(&self, spec: &NodeSpec) -> Option<&'static str> {
        let node = spec.name.as_str();
        // Simulated machines have addresses in 10.0.0.0/8. A leading `-` only marks an address as optional.
        let is_reachable = |bind: &str| {
            bind.split(' ').any(|host| {
                ["*", "0.0.0.0", "::", "::*", node].contains(&host.trim_start_matches('-'))
                    || host.starts_with("10.")
            })
        };
        let renames_needed_command = |line: &String| {
            NEEDED_COMMANDS.iter().any(|name| line.to_lowercase().split(' ').next() == Some(name))
        };
        let replicates =
            self.elects_primaries() || self.nodes.iter().any(|node| node.get_ref().replica_of.is_some());
        Some(if self.port_of(node) == 0 {
            "it has neither a port nor a tls-port"
        } else if self.prefers_tls(node) && !self.real_servers().is_empty() {
            "the testbed reaches real servers without TLS, so they need a port, and no tls-replication or tls-cluster"
        } else if self.prefers_tls(node) && replicates && !self.is_on(node, "tls-replication") {
            "its replicas would speak plain text to tls-port; set tls-replication"
        } else if self.prefers_tls(node) && self.cluster.is_some() && !self.is_on(node, "tls-cluster") {
            "a cluster at tls-port needs tls-cluster"
        } else if self.directive(node, "bind").is_some_and(|bind| !is_reachable(&bind)) {
            "with this bind, no other machine reaches it"
        } else if self.is_on(node, "protected-mode") && self.login().is_none() {
            "with protected-mode and no password, no other machine reaches it"
        } else if self.directives(node, "rename-command").iter().any(renames_needed_command) {
            "rename-command takes away one of INFO, DEBUG, MULTI and EXEC, with which the testbed judges a node"
        } else if self.directive(node, "enable-debug-command").is_some()
            && !self.is_on(node, "enable-debug-command")
        {
            "the testbed compares data with DEBUG DIGEST, so enable-debug-command has to stay on"
        } else if self.directive(node, "aclfile").is_some() && self.acl_file(spec).is_none() {
            "its aclfile cannot be read; a relative path starts at the current folder"
        } else {
            return None;
        })
    }
}
