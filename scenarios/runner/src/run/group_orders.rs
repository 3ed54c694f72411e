//! The orders with which an operator makes a group out of running servers, and recovers one that has lost its majority.
//! A crash can interrupt either, so the operator looks at the servers again and again, and sends what is still needed.

use squall_scenario_format::file::ConfigFile;
use squall_sim::checkers::info_fields;
use squall_sim::{Testbed, TestbedHost};

use crate::nodes::node_client::RETRY_AFTER;
use crate::nodes::node_state::NodeState;
use crate::run::command_log::Purpose;
use crate::run::operator::Operator;

impl<H: TestbedHost> Operator<H> {
    /// Sends GROUP CREATE to the primary among `nodes`, or GROUP ADD if that has a group, until all of them vote.
    pub(super) async fn create_group(&self, nodes: &[String]) -> bool {
        let addresses = Vec::from_iter(nodes.iter().map(|node| self.member_address(node)));
        while self.host.now().mono < self.deadline {
            for node in nodes {
                let info = self.replication_info(node).await.unwrap_or_default();
                if !NodeState::parse_info(&info).is_primary {
                    continue;
                }
                let votes = |address: &&String| {
                    let is_its_line = |line: &str| line.contains(&format!("address={address},"));
                    info.lines().any(|line| is_its_line(line) && line.contains("state=online"))
                };
                let missing = Vec::from_iter(addresses.iter().filter(|address| !votes(address)));
                if missing.is_empty() {
                    return true;
                } else if field(&info, "group_term").is_none() {
                    let words = ["GROUP", "CREATE"].into_iter().chain(addresses.iter().map(String::as_str));
                    // Without a file that it can write, the command cannot make the servers remember their line.
                    let force = (self.scenario.config_file != Some(ConfigFile::Writable)).then_some("FORCE");
                    self.send_once(node, &Vec::from_iter(words.chain(force))).await;
                } else {
                    for address in missing {
                        self.send_once(node, &["GROUP", "ADD", address]).await;
                    }
                }
            }
            self.host.world().sleep(RETRY_AFTER).await;
        }
        false
    }

    /// Sends GROUP RECOVER to the member that `survivors` name for it, until one of them leads a group that has no others.
    pub(super) async fn recover_group(&self, survivors: &[String]) -> bool {
        let addresses = Vec::from_iter(survivors.iter().map(|node| self.member_address(node)));
        while self.host.now().mono < self.deadline {
            for node in survivors {
                let info = self.replication_info(node).await.unwrap_or_default();
                let is_survivor =
                    |line: &&str| addresses.iter().any(|it| line.contains(&format!("address={it},")));
                let mut members = info.lines().filter(|line| line.contains(",address="));
                if NodeState::parse_info(&info).is_primary && members.all(|line| is_survivor(&line)) {
                    return true;
                }
                if field(&info, "group_best_survivor") == Some(&self.member_address(node)) {
                    self.dispatch(node, &["GROUP", "RECOVER"], Purpose::Attempt).await;
                }
            }
            self.host.world().sleep(RETRY_AFTER).await;
        }
        false
    }

    /// Whether `primary` leads a group that does not list `node`.
    pub(super) async fn is_outside_group(&self, node: &str, primary: &str) -> bool {
        let info = self.replication_info(primary).await.unwrap_or_default();
        field(&info, "group_term").is_some()
            && !info.contains(&format!("address={},", self.member_address(node)))
    }

    /// A node's address as the list of members has it.
    pub(super) fn member_address(&self, node: &str) -> String {
        let (host, port) = self.announced_address(node);
        format!("{host}:{port}")
    }
}

pub(super) fn field<'a>(info: &'a str, wanted: &str) -> Option<&'a str> {
    info_fields(info).find(|(name, _)| *name == wanted).map(|(_, value)| value)
}
