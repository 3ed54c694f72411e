//! Whether the other nodes know this one, and have a link to it. Until then its subscribers would miss what
//! is published elsewhere, so it is not ready.
//!
//! A new node of a cluster that runs itself does not know yet who the others are, and waits for the manager's
//! word. Any other node waits until each healthy member has spoken. Neither waits longer than the node
//! timeout: the manager may be away, and a member that is silent for so long counts as away.

use std::collections::BTreeSet;

use squall_clock::Mono;

use crate::cluster::Cluster;
use crate::member::Member;

#[derive(Clone, Copy)]
pub(crate) enum Introduction {
    Pending {
        /// When this node first knew another one.
        since: Option<Mono>,
        /// Whether this node has been alone since its start, so that the others have yet to learn of it.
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
    /// Whether the other nodes know this one, or there are none.
    pub fn is_introduced(&self) -> bool {
        matches!(self.introduction, Introduction::Done) || self.members.tally().joined == 1
    }

    /// Whether each healthy member has a link to this node, counting the links that have been silent since
    /// their node became a member. Without those, a working cluster would be unready until the next pings.
    fn is_dialled_by_all(&self) -> bool {
        // Right after a MEET, the only known member has such a link, while the rest have yet to hear of this
        // node. So the cluster has to be up, with no handshake under way.
        if !self.is_ok() || !self.members.peers().all(Member::has_joined) {
            return false;
        }
        let diallers: BTreeSet<_> = self.links.iter().filter_map(|(_, link)| link.dialler()).collect();
        self.members.peers().filter(|node| node.is_healthy()).all(|node| diallers.contains(&node.id))
    }

    pub(crate) fn poll_introduction(&mut self) {
        if self.members.is_alone() {
            self.introduction = Introduction::Pending { since: None, is_new: true };
            return;
        }
        let Introduction::Pending { since, is_new } = self.introduction else { return };
        let since = since.unwrap_or(self.now.mono);
        // A peer answers the pings of any node, but dials only those that it knows. So a new node needs the
        // peer's own link as proof.
        let has_spoken =
            |node: &Member| node.data_received.is_some() && (!is_new || node.inbound_link.is_some());
        let mut peers = self.members.peers().filter(|node| node.has_joined() && node.is_healthy());
        let is_known = if is_new && self.is_managed() {
            false
        } else {
            self.members.is_partial_mesh() || peers.all(has_spoken) || is_new && self.is_dialled_by_all()
        };
        self.introduction = if is_known || self.now.mono.since(since) >= self.options.node_timeout {
            Introduction::Done
        } else {
            Introduction::Pending { since: Some(since), is_new }
        };
    }
}
