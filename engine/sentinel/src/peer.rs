//! Other sentinels. One link serves all replica sets that both watch.

use std::collections::BTreeMap;

use squall_base::Address;
use squall_clock::{Mono, Now};

use crate::core::Core;
use crate::link::{Health, Link};

/// The process, by its id.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub address: Address,
    pub link: Link,
    pub health: Health,
}

/// What another sentinel has said about one replica set.
#[derive(Clone, Debug)]
pub(crate) struct Opinion {
    pub hello_at: Mono,
    pub published_at: Option<Mono>,
    pub down_since: Option<Mono>,
    pub asked_at: Option<Mono>,
    /// When it last answered whether the primary is down, and what.
    pub primary_down: Option<(Mono, bool)>,
    /// The leader that it has voted for, and in which epoch.
    pub vote: Option<(String, u64)>,
}

#[derive(Default)]
pub(crate) struct Peers(BTreeMap<String, Peer>);

impl Opinion {
    pub fn new(now: Now) -> Opinion {
        Opinion {
            hello_at: now.mono,
            published_at: None,
            down_since: None,
            asked_at: None,
            primary_down: None,
            vote: None,
        }
    }
}

impl Peers {
    pub fn get(&self, id: &str) -> Option<&Peer> {
        self.0.get(id)
    }

    pub fn get_mut(&mut self, id: &str) -> Option<&mut Peer> {
        self.0.get_mut(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&String, &Peer)> {
        self.0.iter()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&String, &mut Peer)> {
        self.0.iter_mut()
    }

    /// Learns of a sentinel, or of its other address. True if something has changed.
    pub fn learn(&mut self, core: &mut Core, id: &str, address: &Address) -> bool {
        match self.0.get_mut(id) {
            Some(peer) if peer.address == *address => false,
            Some(peer) => {
                peer.link.close(core);
                peer.address = address.clone();
                true
            }
            None => {
                let health = Health::of_unknown(core.now);
                let peer = Peer { address: address.clone(), link: Link::default(), health };
                self.0.insert(id.to_owned(), peer);
                true
            }
        }
    }

    /// Closes the links to sentinels that share no replica set with this one any more.
    pub fn retain(&mut self, core: &mut Core, is_known: impl Fn(&str) -> bool) {
        self.0.retain(|id, peer| {
            let stays = is_known(id);
            if !stays {
                peer.link.close(core);
            }
            stays
        });
    }
}
