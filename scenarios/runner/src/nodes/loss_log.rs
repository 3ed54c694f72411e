//! Remembers from the nodes' facts when data was last removed, and how.

use std::collections::BTreeMap;

use bytes::Bytes;
use squall_clock::Mono;
use squall_commands::config::EvictionPolicy;
use squall_driver::{Cause, Config, Fact};

/// Something that has made data go. A removal reaches the other nodes too, so only a discard names its node.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Loss {
    Key {
        db: usize,
        key: Bytes,
        cause: Cause,
    },
    /// An eviction at a node that was set to evict any key, also one that does not expire.
    CachedKey {
        db: usize,
        key: Bytes,
    },
    Database(usize),
    History {
        node: String,
        has_tried_copy: bool,
    },
}

#[derive(Default)]
pub(crate) struct LossLog {
    last_times: BTreeMap<Loss, Mono>,
}

impl LossLog {
    /// Notes a fact of the node with this name and configuration.
    pub(crate) fn note(&mut self, node: &str, config: &Config, fact: Fact, now: Mono) {
        let loss = match fact {
            Fact::Removed { db, key, cause: Cause::Eviction } if may_evict_any_key(config) => {
                Loss::CachedKey { db, key }
            }
            Fact::Removed { db, key, cause } => Loss::Key { db, key, cause },
            Fact::Flushed { db, .. } => Loss::Database(db),
            Fact::Discarded { has_tried_copy } => Loss::History { node: node.to_owned(), has_tried_copy },
            _ => return,
        };
        self.last_times.insert(loss, now);
    }

    pub(crate) fn has_since(&self, loss: &Loss, since: Mono) -> bool {
        self.last_times.get(loss).is_some_and(|at| *at >= since)
    }
}

fn may_evict_any_key(config: &Config) -> bool {
    let policy = config.maxmemory_policy;
    config.maxmemory_bytes > 0 && policy != EvictionPolicy::NoEviction && !policy.is_volatile()
}
