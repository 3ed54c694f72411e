//! Defaults that follow from other parameters. A value that the user has named always wins over them.

use crate::{AppendFsync, Config, OutputLimits, Parameter};

/// The values of `cluster-replicas` with which a shard can be a group.
pub(crate) const GROUP_REPLICAS: [u32; 3] = [2, 4, 6];

/// A parameter's default in the configurations to which it applies.
struct Implied {
    name: &'static str,
    value: &'static str,
    applies_to: fn(&Config) -> bool,
}

/// These hold from the start. CONFIG SET does not apply them anew, because a change of one parameter must not begin a
/// log or close the port of connected clients.
const AT_THE_START: [Implied; 4] = [
    // Snapshots alone lose up to an hour of writes in a crash, which only a user may choose.
    Implied { name: "appendonly", value: "yes", applies_to: needs_log },
    // A group promises to keep each acknowledged write, also when all its members lose power.
    Implied { name: "appendfsync", value: "always", applies_to: is_in_group },
    // The smallest group has three members.
    Implied { name: "cluster-replicas", value: "2", applies_to: |config| config.cluster_groups },
    // Whoever asks for TLS does not expect 6379 to stay open beside it.
    Implied { name: "port", value: "0", applies_to: |config| config.tls_port != 0 },
];

/// A server that accepts only TLS must not send its password and data in clear.
const LINKS: [Implied; 2] = [
    Implied { name: "tls-replication", value: "yes", applies_to: has_only_tls },
    Implied { name: "tls-cluster", value: "yes", applies_to: has_only_tls },
];

fn needs_log(config: &Config) -> bool {
    // A save point asks for more persistence, never for less. An imitation of Redis or Valkey has their default.
    let keeps_data = !config.save.is_empty() && config.imitated.is_none();
    keeps_data || is_in_group(config) || !config.site_id.is_empty()
}

fn is_in_group(config: &Config) -> bool {
    !config.group_members.is_empty() || config.cluster_groups
}

fn has_only_tls(config: &Config) -> bool {
    config.port == 0 && config.tls_port != 0
}

impl Config {
    /// Completes a configuration whose lines have all been read.
    pub(crate) fn imply_defaults(&mut self) {
        self.imply(&AT_THE_START);
        self.imply_tls_on_links();
    }

    /// Gives a server that enters a group the persistence that a start as a member would imply.
    pub fn imply_persistence_of_member(&mut self) {
        self.appendonly |= !self.names("appendonly");
        if !self.names("appendfsync") {
            self.appendfsync = AppendFsync::Always;
        }
    }

    /// Whether this node's cluster decides if its shards are groups: the node has no `cluster-groups` line, and none that
    /// rules groups out.
    pub fn leaves_groups_to_cluster(&self) -> bool {
        let allows_groups = self.appendonly
            && (!self.names("cluster-replicas") || GROUP_REPLICAS.contains(&self.cluster_replicas))
            && self.shards == 1
            && self.preload_file.is_empty()
            && self.imitated.is_none()
            && !self.names("group-members");
        !self.cluster_seeds.is_empty()
            && !self.names("cluster-groups")
            && (self.cluster_groups || allows_groups)
    }

    /// Takes over what this node's cluster has decided about groups, with the defaults that follow from that.
    pub fn imply_groups(&mut self, has_groups: bool) {
        self.cluster_groups = has_groups;
        let default = Config::default();
        if !self.names("cluster-replicas") {
            self.cluster_replicas = if has_groups { GROUP_REPLICAS[0] } else { default.cluster_replicas };
        }
        if has_groups {
            self.imply_persistence_of_member();
        } else if !self.names("appendfsync") {
            self.appendfsync = default.appendfsync;
        }
    }

    /// Makes a starting node one of a cluster of groups, as its `nodes.conf` says. The error names the lines that
    /// contradict that.
    pub fn resume_groups(&mut self) -> Result<(), String> {
        self.imply_groups(true);
        match self.seeds_conflict().map(str::to_owned).or(self.shards_conflict()) {
            Some(conflict) => Err(format!("This node belongs to a cluster of groups. {conflict}")),
            None => Ok(()),
        }
    }

    pub(crate) fn imply_tls_on_links(&mut self) {
        self.imply(&LINKS);
    }

    fn imply(&mut self, defaults: &[Implied]) {
        for implied in defaults {
            if !self.names(implied.name) && (implied.applies_to)(self) {
                let parameter = Parameter::by_name(implied.name.as_bytes()).expect("it is in the table");
                (parameter.set)(self, &[implied.value.as_bytes()]).expect("the value is valid");
            }
        }
    }

    /// Whether CONFIG REWRITE may leave the parameter out, because the other lines give it its present value.
    pub(crate) fn implies_value_of(&self, parameter: &Parameter) -> bool {
        match AT_THE_START.iter().chain(&LINKS).find(|implied| implied.name == parameter.name) {
            Some(_) if self.names(parameter.name) => false,
            // CONFIG SET may have renamed the snapshot. The next start would then leave the log to the former name,
            // unless the file asks for it.
            Some(implied) if implied.name == "appendonly" && self.appendonly && self.names("dbfilename") => {
                false
            }
            Some(implied) if (implied.applies_to)(self) => parameter.show(self) == implied.value,
            // What the cluster has decided is in nodes.conf, and a line would overrule it even if it has the default.
            _ if parameter.name == "cluster-groups" => !self.names("cluster-groups"),
            // Save points that are named write snapshots, even if they equal the default ones.
            _ if parameter.name == "save" && self.names("save") => false,
            _ if parameter.name == "client-output-buffer-limit" => {
                self.client_output_buffer_limit == OutputLimits::DEFAULT
            }
            _ => parameter.is_default(self),
        }
    }
}
