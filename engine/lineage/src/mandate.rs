//! A primary that its sentinels may have replaced stops taking writes. Otherwise:
//!
//! 1. P is cut off together with some of its clients, and the sentinels promote R.
//! 2. P acknowledges writes for as long as the partition lasts, and has to discard them all.
//!
//! Each of Squall's sentinels says in the name of its connection that it takes this server for the primary:
//!
//! ```text
//! sentinel-<id>-cmd-primary-<number of sentinels>-<lease in milliseconds>-<number of replicas>
//! ```
//!
//! A primary that reaches all its replicas goes on without its sentinels, since none of the replicas has been promoted.
//! A sentinel that stops monitoring renames its connection `sentinel-<id>-cmd-removed` before it closes it.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::Address;
use squall_clock::{Mono, Nanos};

use crate::plain::Plain;
use crate::situation::Situation;

/// Replicas acknowledge once a second, so a shorter silence proves nothing.
const SILENCE_MIN: Nanos = Nanos::from_secs(2);

/// The latest time at which a majority of the sentinels has named this server as their primary.
#[derive(Clone)]
pub(crate) struct Mandate {
    given_at: Mono,
    lease: Nanos,
    /// The replicas of that time, which the sentinels could promote.
    replicas: BTreeSet<Address>,
    /// The number of sentinels, and the ids of those that have stopped monitoring this server.
    sentinel_count: usize,
    removed: BTreeSet<String>,
    /// Whether the last review has found the lease over and one of those replicas away.
    is_cut_off: bool,
}

/// What a sentinel that takes this server for the primary says in the name of its connection. Only that of a user who may
/// run REPLICAOF counts, since no other user could demote or promote this server.
pub struct Claim<'a> {
    id: &'a str,
    sentinel_count: usize,
    lease: Nanos,
    pub replica_count: u64,
    heard_at: Mono,
}

impl Claim<'_> {
    /// Reads the name of a connection over which the last request has come at `heard_at`.
    pub fn parse(name: &[u8], heard_at: Mono) -> Option<Claim<'_>> {
        let (id, purpose) = sentinel_of(name)?;
        let mut numbers = purpose.strip_prefix("primary-")?.split('-');
        Some(Claim {
            id,
            sentinel_count: numbers.next()?.parse().ok()?,
            lease: Nanos::from_millis(numbers.next()?.parse::<u32>().ok()?.into()),
            replica_count: numbers.next()?.parse().ok()?,
            heard_at,
        })
    }
}

/// The id of the sentinel whose connection has this name, if it has stopped monitoring this server.
pub fn removed_sentinel(name: &[u8]) -> Option<&str> {
    sentinel_of(name).filter(|(_, purpose)| *purpose == "removed").map(|(id, _)| id)
}

/// The id of the sentinel whose connection has this name, and what the name says beyond that.
fn sentinel_of(name: &[u8]) -> Option<(&str, &str)> {
    std::str::from_utf8(name.strip_prefix(b"sentinel-")?).ok()?.split_once("-cmd-")
}

/// When a majority has last been heard, the shortest lease of any sentinel, and the number of sentinels.
fn hear_majority(claims: &[Claim<'_>]) -> Option<(Mono, Nanos, usize)> {
    let mut heard = BTreeMap::new();
    for claim in claims {
        let at: &mut Mono = heard.entry(claim.id).or_default();
        *at = claim.heard_at.max(*at);
    }
    let count = claims.iter().map(|claim| claim.sentinel_count).max()?;
    let lease = claims.iter().map(|claim| claim.lease).min()?;
    let mut times = Vec::from_iter(heard.into_values());
    times.sort_unstable();
    Some((times.into_iter().nth_back(count / 2)?, lease, count))
}

fn replicas_heard_within(server: &Situation<'_>, lease: Nanos) -> BTreeSet<Address> {
    let heard = server.replicas.iter().filter(|replica| replica.silent_for < lease.max(SILENCE_MIN));
    heard.map(|replica| replica.address.clone()).collect()
}

impl Plain {
    /// Renews the mandate, and stops or resumes writes.
    pub(crate) fn review_mandate(&mut self, server: &Situation<'_>, claims: &[Claim<'_>]) {
        let now = server.now.mono;
        let is_news = |(at, lease, _): &(Mono, Nanos, usize)| {
            now.since(*at) < *lease && self.mandate.as_ref().is_none_or(|mandate| mandate.given_at < *at)
        };
        if let Some((given_at, lease, sentinel_count)) = hear_majority(claims).filter(is_news) {
            let mut removed = self.mandate.take().map(|earlier| earlier.removed).unwrap_or_default();
            removed.retain(|id| claims.iter().all(|claim| claim.id != id));
            // Sentinels that others have replaced are no longer among those that are counted.
            if removed.len() + BTreeSet::from_iter(claims.iter().map(|claim| claim.id)).len() > sentinel_count
            {
                removed.clear();
            }
            let replicas = replicas_heard_within(server, lease);
            self.mandate =
                Some(Mandate { given_at, lease, replicas, sentinel_count, removed, is_cut_off: false });
        }
        self.mandate.take_if(|_| server.stream.is_following || !server.settings.stops_when_cut_off);
        if let Some(mandate) = &mut self.mandate {
            mandate.is_cut_off = now.since(mandate.given_at) >= mandate.lease
                && !mandate.replicas.is_subset(&replicas_heard_within(server, mandate.lease));
        }
    }

    /// Whether this primary refuses writes, until most of its sentinels or all its replicas are back, or REPLICAOF comes.
    pub fn is_cut_off(&self) -> bool {
        self.mandate.as_ref().is_some_and(|mandate| mandate.is_cut_off)
    }

    /// Takes back the lease of a sentinel that has stopped monitoring this server. The mandate ends when the other sentinels
    /// are too few to elect a leader. Any sooner, they might already have promoted a replica.
    pub fn take_back_lease(&mut self, sentinel: &str) {
        self.mandate.take_if(|mandate| {
            mandate.removed.insert(sentinel.to_owned());
            2 * mandate.removed.len() >= mandate.sentinel_count
        });
    }
}
