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
use squall_commands::{ClientId, Engine, Session};

use super::Replication;

/// Replicas acknowledge once a second, so a shorter silence proves nothing.
const SILENCE_MIN: Nanos = Nanos::from_secs(2);

/// The latest time at which a majority of the sentinels has named this server as their primary.
pub(super) struct Mandate {
    given_at: Mono,
    lease: Nanos,
    /// The replicas of that time, which the sentinels could promote.
    replicas: BTreeSet<Address>,
    /// The number of sentinels, and the ids of those that have stopped monitoring this server.
    sentinel_count: usize,
    removed: BTreeSet<String>,
}

/// What a sentinel that takes this server for the primary says in the name of its connection.
struct Claim<'a> {
    id: &'a str,
    sentinel_count: usize,
    lease: Nanos,
    replica_count: u64,
    heard_at: Mono,
}

/// The id of the sentinel that has this connection, and what the name says beyond that.
fn sentinel_of<'a>(engine: &Engine, session: &'a Session) -> Option<(&'a str, &'a str)> {
    let name = std::str::from_utf8(session.name.strip_prefix(b"sentinel-")?).ok()?;
    // Only a user that could demote or promote this server may stop it, or let it go on.
    name.split_once("-cmd-").filter(|_| Replication::may_lead(engine, session))
}

fn claims(engine: &Engine) -> impl Iterator<Item = Claim<'_>> {
    engine.clients.iter().filter_map(|client| {
        let (id, purpose) = sentinel_of(engine, &client.session)?;
        let mut numbers = purpose.strip_prefix("primary-")?.split('-');
        Some(Claim {
            id,
            sentinel_count: numbers.next()?.parse().ok()?,
            lease: Nanos::from_millis(numbers.next()?.parse::<u32>().ok()?.into()),
            replica_count: numbers.next()?.parse().ok()?,
            heard_at: client.session.last_interaction,
        })
    })
}

/// Whether one of Squall's sentinels takes this server for the primary.
pub(super) fn is_named_by_squall(engine: &Engine) -> bool {
    claims(engine).next().is_some()
}

/// How many replicas this server has, as far as Squall's sentinels know.
pub(super) fn count_known_replicas(engine: &Engine) -> u64 {
    claims(engine).map(|claim| claim.replica_count).max().unwrap_or(0)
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

impl Replication {
    /// Renews the mandate, and stops or resumes writes.
    pub(super) fn review_mandate(&mut self, engine: &mut Engine) {
        let now = engine.data.now.mono;
        let is_watched = engine.subscriptions.is_watched_by_sentinel();
        let claims = if is_watched { Vec::from_iter(claims(engine)) } else { Vec::new() };
        let is_news = |(at, lease, _): &(Mono, Nanos, usize)| {
            now.since(*at) < *lease && self.mandate.as_ref().is_none_or(|mandate| mandate.given_at < *at)
        };
        if let Some((given_at, lease, sentinel_count)) = hear_majority(&claims).filter(is_news) {
            let mut removed = self.mandate.take().map(|earlier| earlier.removed).unwrap_or_default();
            removed.retain(|id| claims.iter().all(|claim| claim.id != id));
            let replicas = self.replicas_heard_within(lease, now);
            self.mandate = Some(Mandate { given_at, lease, replicas, sentinel_count, removed });
        }
        self.mandate.take_if(|_| !self.upstream.is_none() || !engine.config.stop_writes_when_cut_off);
        let is_cut_off = self.mandate.as_ref().is_some_and(|mandate| {
            now.since(mandate.given_at) >= mandate.lease
                && !mandate.replicas.is_subset(&self.replicas_heard_within(mandate.lease, now))
        });
        engine.node_status.is_cut_off = is_cut_off;
    }

    /// Takes back the lease of a closing connection, if its sentinel has stopped monitoring this server. The mandate ends when
    /// the other sentinels are too few to elect a leader. Any sooner, they might already have promoted a replica.
    pub fn take_back_lease(&mut self, engine: &mut Engine, id: ClientId) {
        let Some((mandate, client)) = self.mandate.as_mut().zip(engine.clients.get(id)) else { return };
        let Some((sentinel, "removed")) = sentinel_of(engine, &client.session) else { return };
        mandate.removed.insert(sentinel.to_owned());
        if 2 * mandate.removed.len() >= mandate.sentinel_count {
            self.end_mandate(engine);
        }
    }

    /// Forgets the sentinels until a majority names this server again.
    pub(super) fn end_mandate(&mut self, engine: &mut Engine) {
        self.mandate = None;
        engine.node_status.is_cut_off = false;
    }

    fn replicas_heard_within(&self, lease: Nanos, now: Mono) -> BTreeSet<Address> {
        let replicas = self.primary.replicas(now).map(|(_, facts)| facts);
        let heard = replicas.filter(|facts| Nanos::from_secs(facts.lag_seconds) < lease.max(SILENCE_MIN));
        heard.map(|facts| facts.address).collect()
    }
}
