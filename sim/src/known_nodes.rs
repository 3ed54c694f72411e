//! The nodes that a cluster client has heard of, each with its connection. They have numbers, so that a request finds
//! its connection without comparing addresses.

use squall_net::{Address, Host};

use crate::client::Client;

/// Nodes are numbered from 0 in the order in which they became known.
pub(crate) type NodeNumber = usize;

pub(crate) struct KnownNodes<H: Host>(Vec<(Address, Option<Client<H>>)>);

impl<H: Host> KnownNodes<H> {
    /// Adds the node if it is new.
    pub(crate) fn number_of(&mut self, host: &str, port: u16) -> NodeNumber {
        let known = self.0.iter().position(|(address, _)| address.port == port && address.host == host);
        known.unwrap_or_else(|| {
            self.0.push((Address { host: host.to_owned(), port }, None));
            self.0.len() - 1
        })
    }

    pub(crate) fn address(&self, node: NodeNumber) -> &Address {
        &self.0[node].0
    }

    /// `None` before the first request to the node.
    pub(crate) fn client(&self, node: NodeNumber) -> Option<&Client<H>> {
        self.0[node].1.as_ref()
    }

    pub(crate) fn client_or_create(
        &mut self,
        node: NodeNumber,
        create: impl FnOnce(&Address) -> Client<H>,
    ) -> &mut Client<H> {
        let (address, client) = &mut self.0[node];
        client.get_or_insert_with(|| create(address))
    }
}

impl<H: Host> Default for KnownNodes<H> {
    fn default() -> KnownNodes<H> {
        KnownNodes(Vec::new())
    }
}

/// Connections close in the order of their addresses, which is part of each seed's trace.
impl<H: Host> Drop for KnownNodes<H> {
    fn drop(&mut self) {
        self.0.sort_by(|(one, _), (other, _)| one.cmp(other));
    }
}
