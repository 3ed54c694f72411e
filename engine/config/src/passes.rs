//! What the nodes of a cluster use in place of `masterauth` while some of them have a newer password than others.

use std::collections::BTreeMap;

use crate::Config;

/// The passes that this node has agreed on over the cluster's bus. They are empty unless the password is changing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Passes {
    /// Those with which other nodes may log in here, as the user of `masteruser`.
    pub accepted: Vec<String>,
    /// The pass for each host and port at which `masterauth` would be refused.
    pub to_send: BTreeMap<(String, u16), String>,
}

impl Config {
    /// The password with which this server logs in at another one. It is empty if there is none.
    pub fn password_at(&self, host: &str, port: u16) -> &str {
        self.passes.to_send.get(&(host.to_owned(), port)).unwrap_or(&self.masterauth)
    }
}
