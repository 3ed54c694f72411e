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
//! It never calls a peer to fetch from it, or it would follow a copy that was split off on purpose.
//!
//! The wait for peers has a limit. The wait for a **bringer**, a former replica that has offered a lost dataset, has none, and
//! a restart does not end it either. Otherwise:
//!
//! 1. P loses its files. R offers its dataset, and dies before P has it.
//! 2. P serves an empty dataset, although it knows better. When R returns, one of them has to give up its writes.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_replication::ReplId;

use crate::empty_start::YOUTH;
use crate::event::{Callee, Event};
use crate::lineage::Lineage;
use crate::order::{FollowReason, History, Order};
use crate::plain::Plain;
use crate::report::Report;
use crate::situation::{Role, Situation, Transfer};

/// How soon a replica calls again while its primary is down or starting. The primary's clients wait for that call.
pub const CALL_PERIOD: Nanos = Nanos::from_millis(200);
/// How long a connection, an answer or a ping may be late before a replica calls beside its link.
const LINK_PATIENCE: Nanos = Nanos::from_secs(2);
/// A caller that has been silent for this long is gone.
const CALLER_TIMEOUT: Nanos = Nanos::from_secs(5);
/// After this many attempts a caller's data is passed over, because it seems to be unusable.
const ATTEMPTS_MAX: u32 = 4;
/// A catch-up that takes longer than this asks the sentinels to promote the replica instead.
const FAILOVER_PATIENCE: Nanos = Nanos::from_secs(2);

#[derive(Clone)]
pub(crate) struct CatchUp {
    began: Mono,
    /// The names of the recorded peers.
    awaited: BTreeSet<String>,
    callers: BTreeMap<String, Caller>,
    fetch: Option<Fetch>,
    /// Whether an operator has ended the wait for further offers.
    is_hurried: bool,
}

#[derive(Clone)]
struct Fetch {
    /// The name of the caller that gives.
    giver: String,
    attempt: u64,
}

#[derive(Clone)]
struct Caller {
    address: Address,
    heard_at: Mono,
    is_loading: bool,
    /// Whether it has come with another dataset. Its former primary cannot know who else has that one, or more of it, and
    /// so waits the whole limit before it fetches.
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

    /// The number of the attempt, if the sender of this question is to send its writes now.
    pub fn attempt_for(&self, question: &Report) -> Option<u64> {
        let fetch = self.fetch.as_ref().filter(|fetch| question.name.as_ref() == Some(&fetch.giver))?;
        Some(fetch.attempt)
    }
}

/// The primary's side.
impl Plain {
    /// The order to wait for the recorded peers, unless there is nobody to wait for.
    pub(crate) fn order_to_catch_up(&self, server: &Situation<'_>) -> Option<Order> {
        let has_peers = !self.decisions.past.peers.is_empty();
        ((has_peers || self.awaited_bringer(server).is_some()) && server.catch_up_limit() > Nanos::ZERO)
            .then_some(Order::CatchUp)
    }

    /// A bringer, as long as this server has the dataset of none of them.
    pub(crate) fn awaited_bringer(&self, server: &Situation<'_>) -> Option<&Address> {
        let bringers = &self.decisions.past.bringers;
        let first = bringers.keys().next()?;
        let own = self.lineage(server.stream)?;
        bringers.values().all(|dataset| own.find(*dataset).is_none()).then_some(first)
    }

    /// The bringer for which this server waits beyond the limit, while no caller gives it anything.
    pub(crate) fn absent_bringer(&self, server: &Situation<'_>) -> Option<&Address> {
        let now = server.now.mono;
        let catch_up = self.catch_up.as_ref()?;
        let own = self.lineage(server.stream)?;
        let is_stuck = catch_up.fetch.is_none()
            && catch_up.is_over(server.catch_up_limit(), now)
            && catch_up.best_caller(&own, now).is_none();
        self.awaited_bringer(server).filter(|_| is_stuck)
    }

    /// Begins to wait for the recorded peers, unless a caller has begun this catch-up.
    pub(crate) fn begin_catch_up(&mut self, server: &Situation<'_>) {
        if self.catch_up.is_none() {
            let awaited = self.decisions.past.peers.clone();
            self.events.notice(format!(
                "Waiting for up to {} seconds for the servers that may have later writes, of which there are {}",
                server.catch_up_limit().as_secs(),
                awaited.len() + self.decisions.past.bringers.len()
            ));
            self.catch_up = Some(CatchUp::new(awaited, server.now.mono));
        }
    }

    /// Notes the question of a peer or a former replica. `may_lead` tells whether its user may run REPLICAOF, with
    /// which it could replace this server's data anyway. Other users must not gain that power.
    pub(crate) fn note_call(
        &mut self,
        server: &Situation<'_>,
        address: &Address,
        question: &Report,
        may_lead: bool,
    ) {
        let now = server.now.mono;
        let (Some(name), Some(own)) = (&question.name, self.lineage(server.stream)) else { return };
        let is_bringer =
            may_lead && self.gives_way_to(server, &own, question.brings, question.lineage.as_ref());
        let bringers = &mut self.decisions.past.bringers;
        match question.brings {
            Some(dataset) if is_bringer => _ = bringers.insert(address.clone(), dataset),
            // A bringer that returns without the dataset has lost it too, so waiting for it would be of no use.
            None if may_lead => _ = bringers.remove(address),
            _ => {}
        }
        if is_bringer && self.catch_up.is_none() {
            self.events.warning(format!(
                "The former replica {address} has the dataset that this server has lost. Clients wait until it is back"
            ));
            self.catch_up = Some(CatchUp::new(BTreeSet::new(), now));
            self.order = Some(Order::CatchUp);
        }
        let Some(catch_up) = &mut self.catch_up else { return };
        if !is_bringer && !catch_up.awaited.contains(name) {
            return;
        }
        let is_ahead = question.lineage.as_ref().is_some_and(|theirs| theirs.is_ahead_of(&own));
        if is_ahead && !may_lead {
            self.events.warning(format!(
                "{address} has later writes, but its user may not run REPLICAOF, so it cannot give them back"
            ));
        } else if is_ahead && question.leads_by_record {
            self.events.warning(format!("{address} has replaced this server, which follows it now"));
            self.order = Some(Order::Follow(address.clone(), FollowReason::Configured));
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

    /// Whether this primary has probably lost its files, and a caller with the lineage `theirs` offers the dataset that they held.
    pub(crate) fn gives_way_to(
        &self,
        server: &Situation<'_>,
        own: &Lineage,
        offered: Option<ReplId>,
        theirs: Option<&Lineage>,
    ) -> bool {
        let is_other = |id| own.find(id).is_none() && theirs.is_none_or(|theirs| !theirs.is_related_to(own));
        self.may_give_way(server, own, offered) && offered.is_some_and(is_other)
    }

    /// Whether this primary's dataset is so new that a lost one may still replace it, and nobody has decided for it.
    pub(crate) fn may_give_way(
        &self,
        server: &Situation<'_>,
        own: &Lineage,
        offered: Option<ReplId>,
    ) -> bool {
        let age = Nanos::from_millis(server.now.unix_ms().0.saturating_sub(own.first().began.0));
        // A dataset that was offered in time is not turned away because the wait has made this one older.
        let was_offered = self.decisions.past.bringers.values().any(|id| Some(*id) == offered);
        self.start.may_have_lost_dataset
            && self.decisions.past.confirmed != Some(own.first().id)
            && server.catch_up_limit() > Nanos::ZERO
            && (age < YOUTH || was_offered)
    }

    /// Notes that the peer with this name will not call, because it leads or follows another server.
    pub(crate) fn stop_awaiting(&mut self, name: Option<&String>) {
        if let Some((catch_up, name)) = self.catch_up.as_mut().zip(name) {
            catch_up.awaited.remove(name);
        }
    }

    /// Takes `REPLICAOF NO ONE` as the end of the wait, and returns true, if there is something to fetch first. A script
    /// may send that command to the primary as a matter of routine, and does not mean to give up the replicas' writes.
    pub(crate) fn hurry_catch_up(&mut self, server: &Situation<'_>) -> bool {
        let own = self.lineage(server.stream);
        let Some(catch_up) = &mut self.catch_up else { return false };
        let has_offer = own.is_some_and(|own| catch_up.best_caller(&own, server.now.mono).is_some());
        catch_up.is_hurried = has_offer || catch_up.fetch.is_some();
        catch_up.is_hurried
    }

    /// Notes that the giver has sent a piece of its data.
    pub fn giver_heard(&mut self, now: Mono) {
        if let Some(CatchUp { fetch: Some(fetch), callers, .. }) = &mut self.catch_up {
            callers.get_mut(&fetch.giver).expect("it has called").heard_at = now;
        }
    }

    /// Takes the next step of a catch-up: a fetch, or the lead.
    pub fn review_catch_up(&mut self, server: &Situation<'_>) {
        let now = server.now.mono;
        let (Role::CatchingUp(transfer), None) = (&server.role, &self.order) else { return };
        let own = self.lineage(server.stream);
        // Leading before the files have the fetched dataset would let a crash bring the replaced one back.
        let awaits_disk = server.is_copying || self.awaits_files();
        let awaits_bringer = self.awaited_bringer(server).is_some();
        let Some(catch_up) = &mut self.catch_up else { return };
        if let Some(fetch) = &catch_up.fetch {
            let is_gone = !catch_up.callers[&fetch.giver].is_present(now);
            if *transfer == Transfer::Applying || *transfer == Transfer::Waiting && !is_gone {
                return;
            }
            // Whether it is complete or has failed, the lineage shows what is still missing.
            catch_up.fetch = None;
            self.events.push(Event::EndFetch);
        }
        if !catch_up.is_over(server.catch_up_limit(), now) || awaits_disk {
            return;
        }
        let Some(giver) = own.and_then(|own| catch_up.best_caller(&own, now).cloned()) else {
            if !awaits_bringer {
                self.decisions.past.peers = catch_up.callers.keys().cloned().collect();
                self.order = Some(Order::Lead(History::Continued));
            }
            return;
        };
        let caller = catch_up.callers.get_mut(&giver).expect("it has made an offer");
        caller.attempts += 1;
        // The time differs from that of every earlier attempt, even of another process.
        let attempt = server.now.unix_ms().0 + u64::from(caller.attempts);
        self.events.notice(format!("Catching up from {}, which has later writes", caller.address));
        self.events.push(Event::Fetch { giver: caller.address.clone(), attempt });
        catch_up.fetch = Some(Fetch { giver, attempt });
    }

    /// Whether this server catches up, and no other server's dataset has replaced its own.
    pub fn waits_with_own_data(&self) -> bool {
        self.catch_up.is_some() && self.start.may_have_lost_dataset
    }

    /// The dataset that this server would fetch, if the replica that has it could serve it sooner.
    pub fn dataset_for_failover(&self, server: &Situation<'_>) -> Option<ReplId> {
        let now = server.now.mono;
        let catch_up = self.catch_up.as_ref().filter(|it| now.since(it.began) >= FAILOVER_PATIENCE)?;
        let name = catch_up.best_caller(&self.lineage(server.stream)?, now)?;
        Some(catch_up.callers[name].offer.as_ref()?.first().id)
    }
}

/// The replica's side.
impl Plain {
    /// Makes sure that a restarted primary hears this replica in time. Usually the handshake of the link is that call.
    /// A separate connection is needed in two cases:
    ///
    /// - The replica is loading its files, which may take longer than the primary waits.
    /// - The link has fallen silent. If the primary's machine has rebooted, TCP may take half a minute to notice.
    pub(crate) fn call_primary(&mut self, server: &Situation<'_>) {
        let Some((source, _)) = &self.decisions.past.source else { return };
        let primary = match &server.role {
            Role::Loading { will_follow } => will_follow.filter(|primary| *primary == source),
            Role::Following(link) => {
                let usual = if link.is_streaming { server.settings.ping_period } else { Nanos::ZERO };
                (link.silent_for > usual + LINK_PATIENCE).then_some(link.primary)
            }
            Role::Waiting | Role::CatchingUp(_) | Role::Leading => None,
        };
        if let Some(primary) = primary.filter(|_| server.settings.keeps_dataset) {
            let question = Box::new(self.question_of_replica(server, primary.clone()));
            self.events.push(Event::Ask { callee: Callee::Primary, address: primary.clone(), question });
        }
    }
}
