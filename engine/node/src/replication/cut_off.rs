//! A primary that its sentinels may have replaced stops taking writes. Otherwise:
//!
//! 1. P is cut off together with some of its clients, and the sentinels promote R.
//! 2. P acknowledges writes for as long as the partition lasts, and has to discard them all.
//!
//! Each of Squall's sentinels says in the name of its connection that it takes this server for the primary:
//!
//! ```text
//! sentinel-<id>-cmd-primary-<number of sentinels>-<lease in milliseconds>
//! ```
//!
//! A primary that reaches all its replicas goes on without its sentinels, since none of the replicas has been promoted.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::{Engine, Session};

use super::Replication;

/// Replicas acknowledge once a second, so a shorter silence proves nothing.
const SILENCE_MIN: Nanos = Nanos::from_secs(2);

/// The latest time at which a majority of the sentinels has named this server as their primary.
pub(super) struct Mandate {
    given_at: Mono,
    lease: Nanos,
    /// The replicas of that time, which the sentinels could promote.
    replicas: BTreeSet<Address>,
}

/// The id of a sentinel that names this server, the number of sentinels, and the lease.
fn claim_of(session: &Session) -> Option<(&str, usize, Nanos)> {
    let name = std::str::from_utf8(session.name.strip_prefix(b"sentinel-")?).ok()?;
    let (id, numbers) = name.split_once("-cmd-primary-")?;
    let (count, lease_ms) = numbers.split_once('-')?;
    Some((id, count.parse().ok()?, Nanos::from_millis(lease_ms.parse::<u32>().ok()?.into())))
}

/// Whether one of Squall's sentinels takes this server for the primary.
pub(super) fn is_named_by_squall(engine: &Engine) -> bool {
    engine.clients.iter().any(|client| claim_of(&client.session).is_some())
}

/// When a majority has last been heard, and the shortest lease of any sentinel.
fn hear_majority(engine: &Engine) -> Option<(Mono, Nanos)> {
    let mut heard = BTreeMap::new();
    let mut count = 0;
    let mut lease = Nanos(u64::MAX);
    for session in engine.clients.iter().map(|client| &client.session) {
        // Only a user that could demote this server may stop it.
        let claim = claim_of(session).filter(|_| Replication::may_lead(engine, session));
        let Some((id, known, own_lease)) = claim else { continue };
        let at: &mut Mono = heard.entry(id).or_default();
        *at = session.last_interaction.max(*at);
        count = count.max(known);
        lease = lease.min(own_lease);
    }
    let mut times = Vec::from_iter(heard.into_values());
    times.sort_unstable();
    Some((times.into_iter().nth_back(count / 2)?, lease))
}

impl Replication {
    /// Renews the mandate, and stops or resumes writes.
    pub(super) fn review_mandate(&mut self, engine: &mut Engine) {
        let now = engine.data.now.mono;
        let heard = engine.subscriptions.is_watched_by_sentinel().then(|| hear_majority(engine)).flatten();
        let is_news = |(at, lease): &(Mono, Nanos)| {
            now.since(*at) < *lease && self.mandate.as_ref().is_none_or(|mandate| mandate.given_at < *at)
        };
        if let Some((given_at, lease)) = heard.filter(is_news) {
            self.mandate =
                Some(Mandate { given_at, lease, replicas: self.replicas_heard_within(lease, now) });
        }
        self.mandate.take_if(|_| !self.upstream.is_none() || !engine.config.stop_writes_when_cut_off);
        let is_cut_off = self.mandate.as_ref().is_some_and(|mandate| {
            now.since(mandate.given_at) >= mandate.lease
                && !mandate.replicas.is_subset(&self.replicas_heard_within(mandate.lease, now))
        });
        engine.node_status.is_cut_off = is_cut_off;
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
