//! Whether the other nodes know this one, and have a link to it. Until then its subscribers would miss what is published
//! elsewhere, so it is not ready.
//!
//! A new node of a cluster that runs itself does not know yet who the others are, and waits for the manager's word. Any
//! other node waits until each healthy member has spoken. Neither waits longer than the node timeout: the manager may be
//! an older release, and a member that is silent for so long counts as away.

use squall_clock::Mono;

use crate::cluster::Cluster;
use crate::member::Member;

#[derive(Clone, Copy)]
pub(crate) enum Introduction {
    Pending {
        /// When this node had its first peer.
        since: Option<Mono>,
        /// It has had none before, so the others have to learn of it.
        is_new: bool,
    },
    Done,
}

impl Introduction {
    pub const AT_START: Introduction = Introduction::Pending { since: None, is_new: false };

    pub fn finish(&mut self) {
        *self = Introduction::Done;
    }
}

impl Cluster {
    pub fn is_introduced(&self) -> bool {
        matches!(self.introduction, Introduction::Done) || self.members.tally().joined == 1
    }

    pub(crate) fn poll_introduction(&mut self) {
        if self.members.is_alone() {
            return self.introduction = Introduction::Pending { since: None, is_new: true };
        }
        let Introduction::Pending { since, is_new } = self.introduction else { return };
        let since = since.unwrap_or(self.now.mono);
        // Only a node that knows this one dials it.
        let has_spoken =
            |node: &Member| node.data_received.is_some() && (!is_new || node.inbound_link.is_some());
        let mut peers = self.members.peers().filter(|node| node.has_joined() && node.is_healthy());
        let is_known = match is_new && self.is_managed() {
            true => false,
            false => self.members.is_partial_mesh() || peers.all(has_spoken),
        };
        self.introduction = match is_known || self.now.mono.since(since) >= self.options.node_timeout {
            true => Introduction::Done,
            false => Introduction::Pending { since: Some(since), is_new },
        };
    }
}
