//! A primary catches up before it leads, so that a restart does not erase its replicas' writes. Otherwise:
//!
//! 1. P crashes, and restarts from a snapshot that lacks its latest writes. R has them.
//! 2. P takes new writes, and R syncs from it. One of the two has to give up acknowledged writes.
//!
//! ```text
//!   start --> wait for the peers to call --> fetch from the one that is furthest ahead --> lead
//!                  ^                                                                        |
//!                  +---- a former replica brings a dataset, and this one is under a minute old
//! ```
//!
//! Meanwhile the server works like a replica without a link, but tells its clients that it is a primary that loads.
//! It never calls its peers, or it would follow a copy that was split off on purpose.
//!
//! - `peers` has the servers for which a restart waits, and `calls` makes sure that a replica is heard in time.
//! - `fetch` receives the missing data, and `gift` sends it.

mod calls;
mod fetch;
mod gift;
mod peers;

use std::collections::{BTreeMap, BTreeSet};

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_replication::ReplId;

use self::fetch::Fetch;
pub(super) use self::fetch::OPTION as CATCH_UP_OPTION;
pub(super) use self::gift::Gift;
pub(super) use self::peers::Peers;
use super::lineage::{Lineage, Report};
use super::upstream::Upstream;
use super::{Replication, RoleChange};
use crate::effect::Effects;

/// How soon a replica calls again while its primary is down or starting. The primary's clients wait for that call.
pub(super) const CALL_PERIOD: Nanos = Nanos::from_millis(200);
/// A caller that has been silent for this long is gone.
const CALLER_TIMEOUT: Nanos = Nanos::from_secs(5);
/// A dataset of this age no longer gives way to another one.
pub(super) const YOUTH: Nanos = Nanos::from_secs(60);
/// After this many attempts a caller's data is passed over, so that unusable data cannot keep the primary down.
const ATTEMPTS_MAX: u32 = 4;
/// A catch-up that takes longer than this asks the sentinels to promote the replica instead.
const FAILOVER_PATIENCE: Nanos = Nanos::from_secs(2);

pub(super) struct CatchUp {
    began: Mono,
    /// The names of the recorded peers.
    awaited: BTreeSet<String>,
    callers: BTreeMap<String, Caller>,
    fetch: Option<Fetch>,
    /// Whether an operator has ended the wait for further offers.
    is_hurried: bool,
}

struct Caller {
    address: Address,
    heard_at: Mono,
    is_loading: bool,
    /// Whether it has come with another dataset. Its former primary cannot know who else has that one.
    is_bringer: bool,
    /// The data that it can give.
    offer: Option<Lineage>,
    attempts: u32,
}

impl Caller {
    fn is_present(&self, now: Mono) -> bool {
        now.since(self.heard_at) < CALLER_TIMEOUT
    }

    /// The offer, if it is better than the data with the lineage `own`.
    fn better_offer(&self, own: &Lineage, now: Mono) -> Option<&Lineage> {
        let is_better = |offer: &&Lineage| {
            if offer.is_related_to(own) { offer.is_ahead_of(own) } else { self.is_bringer }
        };
        self.offer.as_ref().filter(|_| self.is_present(now) && self.attempts < ATTEMPTS_MAX).filter(is_better)
    }
}

impl CatchUp {
    fn new(awaited: BTreeSet<String>, now: Mono) -> CatchUp {
        CatchUp { began: now, awaited, callers: BTreeMap::new(), fetch: None, is_hurried: false }
    }

    /// Whether all offers are in. A peer that loads its files is awaited beyond the limit.
    fn is_over(&self, limit: Nanos, now: Mono) -> bool {
        let mut callers = self.callers.values();
        let have_all_called = self.awaited.iter().all(|name| self.callers.contains_key(name))
            && !callers.clone().any(|caller| caller.is_bringer);
        let is_any_loading = callers.any(|caller| caller.is_loading && caller.is_present(now));
        self.is_hurried || !is_any_loading && (have_all_called || now.since(self.began) >= limit)
    }

    /// The name of the caller that is furthest ahead of `own`.
    fn best_caller(&self, own: &Lineage, now: Mono) -> Option<&String> {
        let offers = self.callers.iter().filter_map(|(name, caller)| {
            Some((caller.is_bringer, caller.better_offer(own, now)?.progress(), name))
        });
        offers.max().map(|(_, _, name)| name)
    }
}

/// How long a starting primary waits for its peers. Zero turns the catch-up off.
fn limit(engine: &Engine) -> Nanos {
    let config = &engine.config;
    Nanos::from_secs(config.catch_up_timeout_seconds * u64::from(config.replica_keep_dataset))
}

impl Replication {
    /// Begins to wait for the recorded peers. Returns false if there is nobody to wait for.
    pub(super) fn await_peers(&mut self, engine: &mut Engine, effects: &mut Effects) -> bool {
        let awaited = self.decisions.past.peers.clone();
        if awaited.is_empty() || limit(engine) == Nanos::ZERO {
            return false;
        }
        effects.notice(format!(
            "Waiting for up to {} seconds for the servers that may have later writes, of which there are {}",
            limit(engine).as_secs(),
            awaited.len()
        ));
        self.catch_up = Some(CatchUp::new(awaited, engine.data.now.mono));
        self.stop_serving(engine, effects);
        true
    }

    /// Enters the state in which a catch-up takes place.
    pub(super) fn stop_serving(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.prepare_to_follow(engine, effects);
        engine.set_replicaof(None);
        self.upstream = Upstream::Awaited { since: engine.data.now.mono };
        self.apply_role(engine, effects);
    }

    /// Notes the question of a peer or a former replica. `may_lead` tells whether its user may run REPLICAOF, with
    /// which it could replace this server's data anyway. Other users must not gain that power.
    pub(super) fn note_call(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        (address, question): (&Address, &Report),
        may_lead: bool,
    ) {
        let now = engine.data.now.mono;
        let (Some(name), Some(own)) = (&question.name, self.lineage(engine)) else { return };
        let is_bringer = may_lead && self.gives_way_to(engine, &own, question);
        if is_bringer && self.catch_up.is_none() {
            effects.warning(format!(
                "The former replica {address} has the dataset that this server has lost. Clients wait until it is back"
            ));
            self.catch_up = Some(CatchUp::new(BTreeSet::new(), now));
            self.role_change = Some(RoleChange::StopServing);
        }
        let Some(catch_up) = &mut self.catch_up else { return };
        if !is_bringer && !catch_up.awaited.contains(name) {
            return;
        }
        let is_ahead = question.lineage.as_ref().is_some_and(|theirs| theirs.is_ahead_of(&own));
        if is_ahead && !may_lead {
            effects.warning(format!(
                "{address} has later writes, but its user may not run REPLICAOF, so it cannot give them back"
            ));
        } else if is_ahead && question.leads_by_record {
            effects.warning(format!("{address} has replaced this server, which follows it now"));
            self.role_change = Some(RoleChange::Yield(address.clone()));
        }
        // The order to follow this server has taken back any promotion that only the caller's data has seen.
        let is_taken_back = |theirs: &Lineage| question.is_ordered && theirs.is_later_than(&own);
        let caller = Caller {
            address: address.clone(),
            heard_at: now,
            is_loading: question.is_loading && may_lead,
            is_bringer,
            offer: question
                .lineage
                .clone()
                .filter(|theirs| question.gives && may_lead && !is_taken_back(theirs)),
            attempts: catch_up.callers.get(name).map_or(0, |caller| caller.attempts),
        };
        catch_up.callers.insert(name.clone(), caller);
    }

    /// Notes that the peer with this name will not call, because it leads or follows another server.
    pub(super) fn stop_awaiting(&mut self, name: Option<&String>) {
        if let Some((catch_up, name)) = self.catch_up.as_mut().zip(name) {
            catch_up.awaited.remove(name);
        }
    }

    /// Takes `REPLICAOF NO ONE` as the end of the wait, and returns true, if there is something to fetch first. A script
    /// may send that command to the primary as a matter of routine, and does not mean to give up the replicas' writes.
    pub(super) fn hurry_catch_up(&mut self, engine: &Engine) -> bool {
        let own = self.lineage(engine);
        let Some(catch_up) = &mut self.catch_up else { return false };
        let has_offer = own.is_some_and(|own| catch_up.best_caller(&own, engine.data.now.mono).is_some());
        catch_up.is_hurried = has_offer || catch_up.fetch.is_some();
        catch_up.is_hurried
    }

    /// Whether this primary has probably lost its files, and the caller has the dataset that they held.
    fn gives_way_to(&self, engine: &Engine, own: &Lineage, question: &Report) -> bool {
        let age = Nanos::from_millis(engine.data.now.unix_ms().0.saturating_sub(own.first().began.0));
        // A caller that has come in time is not turned away because the wait has made the dataset older.
        let was_bringer = self.caller(question).is_some_and(|caller| caller.is_bringer);
        let is_other =
            |id| own.find(id).is_none() && question.lineage.as_ref().is_none_or(|it| !it.is_related_to(own));
        self.may_have_lost_dataset
            && limit(engine) > Nanos::ZERO
            && (age < YOUTH || was_bringer)
            && question.brings.is_some_and(is_other)
    }

    fn caller(&self, question: &Report) -> Option<&Caller> {
        self.catch_up.as_ref()?.callers.get(question.name.as_ref()?)
    }

    /// Takes the next step of a catch-up: a fetch, or the lead.
    pub(super) fn review_catch_up(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if self.has_role_change() {
            return;
        }
        self.review_fetch(engine, effects);
        let now = engine.data.now.mono;
        let Some(catch_up) = self.catch_up.as_ref().filter(|catch_up| catch_up.fetch.is_none()) else {
            return;
        };
        // Leading before the files have the fetched dataset would let a crash bring the replaced one back.
        if !catch_up.is_over(limit(engine), now) || self.is_copying || self.awaits_files() {
            return;
        }
        match self.lineage(engine).and_then(|own| catch_up.best_caller(&own, now).cloned()) {
            Some(name) => self.begin_fetch(engine, effects, name),
            None => {
                self.decisions.past.peers = catch_up.callers.keys().cloned().collect();
                self.role_change = Some(RoleChange::CaughtUp);
            }
        }
    }

    /// Whether this server catches up, and no other server's dataset has replaced its own.
    pub fn waits_with_own_data(&self) -> bool {
        self.catch_up.is_some() && self.may_have_lost_dataset
    }

    /// The dataset that this server would fetch, if the replica that has it could serve it sooner.
    pub(super) fn dataset_for_failover(&self, engine: &Engine) -> Option<ReplId> {
        let now = engine.data.now.mono;
        let catch_up = self.catch_up.as_ref().filter(|it| now.since(it.began) >= FAILOVER_PATIENCE)?;
        let name = catch_up.best_caller(&self.lineage(engine)?, now)?;
        Some(catch_up.callers[name].offer.as_ref()?.first().id)
    }
}
