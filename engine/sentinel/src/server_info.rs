//! What a server's reply to INFO tells a sentinel.

use squall_base::Address;

use crate::config::is_id;
use crate::server::Role;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ServerInfo {
    pub run_id: String,
    pub role: Option<Role>,
    /// The history that the server's data belongs to.
    pub replication_id: String,
    /// The history that it has continued with its promotion or restart.
    pub former_replication_id: Option<String>,
    /// Only Squall names its dataset. The id changes when a primary restarts without its files.
    pub dataset: Option<String>,
    pub uptime_seconds: u64,
    /// It is a primary that has lost writes in a restart, and would rather be replaced than fetch them.
    pub needs_failover: bool,
    /// The dataset that it would fetch. It names none if it waits for a replica of Redis or Valkey.
    pub wanted_dataset: Option<String>,
    /// Whether it has any persistence. Only Squall tells, so other servers count as having some.
    pub keeps_files: bool,
    /// The epoch of its lineage, which each promotion raises and which a restart keeps. Only Squall has one.
    pub lineage_epoch: Option<u64>,
    /// The conflicts that it reports, in its own words.
    pub conflicts: Vec<String>,
    /// Replicas that a primary lists, including those that refuse it.
    pub replicas: Vec<Address>,
    /// Replicas of another make that lack a key of this server, or may lack one.
    pub excluded_replicas: Vec<Address>,
    pub primary: Option<Address>,
    pub is_linked: bool,
    /// The replica keeps its data, because it could not save a copy of what a sync would discard.
    pub refuses_primary: bool,
    /// The lineage of the replica's primary has a history that the replica once led.
    pub follows_successor: bool,
    /// The chain of its primaries leads back to it, under whatever names they know each other.
    pub is_in_circle: bool,
    /// How long the link to the primary has been down. `None` if it is up, or has never been up.
    pub link_down_seconds: Option<u64>,
    pub priority: u32,
    /// The priority that it would have, if it reports zero because its data is missing or not saved yet.
    withheld_priority: Option<u32>,
    /// The replica has never had the data, or has only files that it has given up. Only Squall tells.
    pub lacks_data: bool,
    /// The end of the stream that the server has.
    pub offset: u64,
    /// `replica-announced`: whether clients are told of this replica.
    pub is_announced: bool,
}

impl Default for ServerInfo {
    fn default() -> ServerInfo {
        ServerInfo {
            run_id: String::new(),
            role: None,
            replication_id: String::new(),
            former_replication_id: None,
            dataset: None,
            uptime_seconds: 0,
            needs_failover: false,
            wanted_dataset: None,
            keeps_files: true,
            lineage_epoch: None,
            conflicts: Vec::new(),
            replicas: Vec::new(),
            excluded_replicas: Vec::new(),
            primary: None,
            is_linked: false,
            refuses_primary: false,
            follows_successor: false,
            is_in_circle: false,
            link_down_seconds: None,
            priority: 100,
            withheld_priority: None,
            lacks_data: false,
            offset: 0,
            is_announced: true,
        }
    }
}

impl ServerInfo {
    /// Whether the server keeps a lineage, and so judges by itself whether it may follow another one that keeps one.
    pub fn has_lineage(&self) -> bool {
        self.lineage_epoch.is_some()
    }

    /// The server's `replica-priority`, even if it reports zero for the time being.
    pub fn configured_priority(&self) -> u32 {
        self.withheld_priority.unwrap_or(self.priority)
    }

    /// Reads the reply. What is missing or malformed keeps its default: releases differ in what they report.
    pub fn parse(text: &str) -> ServerInfo {
        let mut info = ServerInfo::default();
        let (mut host, mut port) = ("", "");
        let mut replica_offset = None;
        for line in text.lines() {
            let Some((name, value)) = line.split_once(':') else { continue };
            match name {
                "run_id" => info.run_id = value.to_owned(),
                "role" => {
                    info.role = match value {
                        "master" | "primary" => Some(Role::Primary),
                        "slave" | "replica" => Some(Role::Replica),
                        _ => None,
                    }
                }
                // A server without a former history shows zeros.
                "master_replid2" if value.bytes().all(|digit| digit == b'0') => {}
                "master_replid2" => info.former_replication_id = Some(value.to_owned()),
                "master_replid" => info.replication_id = value.to_owned(),
                "dataset_id" if is_id(value) => info.dataset = Some(value.to_owned()),
                "uptime_in_seconds" => info.uptime_seconds = value.parse().unwrap_or_default(),
                "needs_failover" => info.needs_failover = value == "1",
                "wanted_dataset_id" => info.wanted_dataset = Some(value.to_owned()),
                "keeps_files" => info.keeps_files = value != "0",
                "master_host" => host = value,
                "master_port" => port = value,
                "master_link_status" => info.is_linked = value == "up",
                "master_dataset_refused" => info.refuses_primary = value == "1",
                "master_is_successor" => info.follows_successor = value == "1",
                "master_in_circle" => info.is_in_circle = value == "1",
                "master_link_down_since_seconds" => info.link_down_seconds = value.parse().ok(),
                "slave_priority" => info.priority = value.parse().unwrap_or(info.priority),
                "slave_repl_offset" => replica_offset = value.parse().ok(),
                "master_repl_offset" => info.offset = value.parse().unwrap_or_default(),
                "replica_announced" => info.is_announced = value != "0",
                "slave_configured_priority" => info.withheld_priority = value.parse().ok(),
                "replica_lacks_data" => info.lacks_data = value == "1",
                "lineage_epoch" => info.lineage_epoch = value.parse().ok(),
                _ if is_numbered(name, "slave") => info.replicas.extend(replica(value)),
                _ if is_numbered(name, "excluded_replica") => info.excluded_replicas.extend(replica(value)),
                _ if is_numbered(name, "conflict") => {
                    info.replicas.extend(refusing_replica(value));
                    info.conflicts.push(value.to_owned());
                }
                _ => {}
            }
        }
        info.offset = replica_offset.unwrap_or(info.offset);
        info.primary = Address::from_words(host, port);
        info
    }
}

fn is_numbered(name: &str, prefix: &str) -> bool {
    let number = name.strip_prefix(prefix).unwrap_or_default();
    !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit())
}

/// A part of a value such as `ip=10.0.0.1,port=6379`.
pub(crate) fn part_of<'a>(value: &'a str, name: &str) -> Option<&'a str> {
    value.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}

/// The replica of a conflict that its primary reports. In the replica's own report, the target is `self`.
fn refusing_replica(conflict: &str) -> Option<Address> {
    part_of(conflict, "send_to").filter(|_| part_of(conflict, "kind") == Some("refused-sync"))?.parse().ok()
}

/// `ip=10.0.0.1,port=6379,state=online,...`, or `10.0.0.1,6379,online` of Redis 2.6.
fn replica(value: &str) -> Option<Address> {
    match (part_of(value, "ip"), part_of(value, "port")) {
        (Some(host), Some(port)) => Address::from_words(host, port),
        _ => {
            let mut words = value.split(',');
            Address::from_words(words.next()?, words.next()?)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primary_lists_its_replicas() {
        let text = "# Server\r\nrun_id:abc\r\n# Replication\r\nrole:master\r\nconnected_slaves:2\r\n\
                    slave0:ip=10.0.0.2,port=6380,state=online,offset=7,lag=0\r\nslave1:10.0.0.3,6379,online\r\n\
                    master_replid:f00\r\nmaster_repl_offset:7\r\n";
        let info = ServerInfo::parse(text);
        assert_eq!((info.run_id.as_str(), info.role, info.offset), ("abc", Some(Role::Primary), 7));
        assert_eq!(info.replicas, [Address::new("10.0.0.2", 6380), Address::new("10.0.0.3", 6379)]);
    }

    #[test]
    fn a_replica_that_was_never_linked_has_no_duration() {
        let text = "role:slave\r\nmaster_host:h\r\nmaster_port:1\r\nmaster_link_status:down\r\n\
                    master_link_down_since_seconds:-1\r\nslave_repl_offset:3\r\nmaster_repl_offset:9\r\n";
        let info = ServerInfo::parse(text);
        assert_eq!((info.link_down_seconds, info.offset, info.is_linked), (None, 3, false));
        assert_eq!(info.primary, Some(Address::new("h", 1)));
    }
}
