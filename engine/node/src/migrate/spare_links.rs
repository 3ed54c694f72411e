//! The connections that finished MIGRATEs have left open. A tool that moves a slot sends one MIGRATE after another,
//! and connecting takes longer than moving a small key.

use bytes::Bytes;
use squall_base::Address;
use squall_clock::{Mono, Nanos};

use crate::effect::{Effects, LinkId};
use crate::peers::PeerLink;

/// How long a link waits for the next MIGRATE. This is below the shortest `timeout` of a server, which is a second.
/// Otherwise the target could close the link just as keys leave, and that MIGRATE would fail for no good reason.
const KEPT_TIME: Nanos = Nanos::from_millis(500);

const LINKS_MAX: usize = 64;

/// The links in the order in which they became spare.
#[derive(Default)]
pub(super) struct SpareLinks(Vec<SpareLink>);

struct SpareLink {
    peer: PeerLink,
    /// The AUTH and SELECT that the link has run.
    setup: Bytes,
    until: Mono,
}

impl SpareLinks {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[inline(always)]
    pub fn next_timeout(&self) -> Option<Mono> {
        self.0.first().map(|link| link.until)
    }

    /// Keeps a link on which no reply is outstanding.
    pub fn keep(&mut self, effects: &mut Effects, peer: PeerLink, setup: Bytes, now: Mono) {
        if self.0.len() == LINKS_MAX {
            effects.close_link(self.0.remove(0).peer.id);
        }
        self.0.push(SpareLink { peer, setup, until: now + KEPT_TIME });
    }

    /// Takes a link to this address that has run the same setup. With any other link, a MIGRATE without AUTH or
    /// SELECT would inherit the user or the database of an earlier one.
    pub fn take(&mut self, to: &Address, setup: &[u8]) -> Option<PeerLink> {
        let at = self.0.iter().rposition(|link| link.peer.to == *to && link.setup == setup)?;
        Some(self.0.remove(at).peer)
    }

    /// Closes this link, if it is a spare one.
    pub fn close(&mut self, effects: &mut Effects, id: LinkId) {
        self.close_where(effects, |link| link.peer.id == id);
    }

    pub fn close_overdue(&mut self, effects: &mut Effects, now: Mono) {
        self.close_where(effects, |link| link.until <= now);
    }

    fn close_where(&mut self, effects: &mut Effects, is_closed: impl Fn(&SpareLink) -> bool) {
        for link in self.0.extract_if(.., |link| is_closed(link)) {
            effects.close_link(link.peer.id);
        }
    }
}
