//! Who may use a key next: the holds of parts, and the ordinary requests that wait for them.
//!
//! An older attempt breaks the holds of a younger one, and a younger one waits. So every wait leads to an older request or
//! to a stored part, which needs no further hold, and no two requests can wait for each other. A request keeps its age
//! through all attempts, so it becomes the oldest in the end.

use bytes::Bytes;
use squall_clock::Mono;

use crate::locks::Rank;
use crate::{AttemptId, Claim, Connection, Offer, Participant, Refusal, Reply, SlotNumber, Step};

/// A part before it acts.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Hold {
    pub link: Connection,
    pub offer: Offer,
    pub claims: Vec<Claim>,
    pub commands: Bytes,
    pub is_granted: bool,
    /// When it was asked for.
    pub since: Mono,
}

/// An ordinary request that waits. Its claims keep younger holds back, or a series of overlapping reads could starve a write.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Waiter {
    pub rank: Rank,
    pub claims: Vec<Claim>,
    pub since: Mono,
    /// When it was told to come again, if it has not done so yet.
    pub woken_at: Option<Mono>,
}

/// Whether an ordinary request may run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admitted {
    Now,
    /// It has a place in the queue, and gets [`Notice::Wake`].
    Soon,
    /// The same, but it has waited for long, or is likely to: it has met an orphan, or a request that has lasted long.
    Late,
}

/// What a participant has to tell a connection unasked.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Notice {
    /// A hold has been granted after a wait, or has been broken.
    Hold { link: Connection, id: AttemptId, reply: Reply },
    /// An ordinary request has to ask again.
    Wake(Connection),
}

impl Participant {
    /// Round 1. `claims` are those of the part's commands and conditions.
    pub fn hold(
        &mut self,
        link: Connection,
        id: AttemptId,
        offer: Offer,
        claims: Vec<Claim>,
        commands: Bytes,
        now: Mono,
    ) -> Reply {
        let hold = Hold { link, offer, claims, commands, is_granted: false, since: now };
        // While a shard is down, the others cannot end the parts and decisions that concern it, and must not fill up.
        if self.holds.contains_key(&id) || self.is_closed_to(&hold, now) {
            return Reply::Refused(Refusal::NotNow);
        }
        if !hold.offer.may_wait {
            let is_taken =
                |claim: &Claim| self.held.rivals(*claim).chain(self.wanted.rivals(*claim)).next().is_some();
            if let Some(index) = hold.claims.iter().position(is_taken) {
                return Reply::Refused(Refusal::Conflict(index));
            }
        }
        // An orphan may stay for as long as its home is down. The attempt would keep its keys at other shards meanwhile.
        if self.meets_orphan(&hold.claims) {
            return Reply::Refused(Refusal::NotNow);
        }
        self.activate(now);
        let rank = Rank::of(hold.offer.age, id);
        if self.is_next(rank, &hold.claims) {
            self.grant(id, hold);
            return Reply::Held;
        }
        self.wanted.insert(rank, &hold.claims);
        self.holds.insert(id, hold);
        Reply::Queued
    }

    /// Whether only younger holds stand in the way of these claims.
    fn is_next(&self, rank: Rank, claims: &[Claim]) -> bool {
        !self.held.rivals_of_all(claims).any(|rival| rival < rank || self.parts.contains_key(&rival.attempt))
            && !self.wanted.rivals_of_all(claims).any(|rival| rival < rank)
    }

    fn grant(&mut self, id: AttemptId, hold: Hold) {
        for younger in self.held.rivals_of_all(&hold.claims).collect::<Vec<_>>() {
            self.break_hold(younger.attempt);
        }
        self.held.insert(Rank::of(hold.offer.age, id), &hold.claims);
        self.holds.insert(id, Hold { is_granted: true, ..hold });
        self.report(id, Step::Held);
    }

    /// Grants the holds and wakes the ordinary requests whose keys have become free.
    pub fn serve_queue(&mut self, now: Mono) {
        let queued = self.holds.iter().filter(|(_, hold)| !hold.is_granted);
        let mut ranks: Vec<_> = queued.map(|(id, hold)| Rank::of(hold.offer.age, *id)).collect();
        ranks.sort_unstable();
        for rank in ranks {
            let id = rank.attempt;
            if self.is_next(rank, &self.holds[&id].claims)
                && let Some(hold) = self.take_hold(id)
            {
                self.notices.push(Notice::Hold { link: hold.link, id, reply: Reply::Held });
                self.grant(id, hold);
            }
        }
        for (client, waiter) in &mut self.waiters {
            if waiter.woken_at.is_none() && self.held.rivals_of_all(&waiter.claims).next().is_none() {
                waiter.woken_at = Some(now);
                self.notices.push(Notice::Wake(*client));
            }
        }
    }

    /// Ends a hold, whether or not it is granted.
    pub(crate) fn take_hold(&mut self, id: AttemptId) -> Option<Hold> {
        let hold = self.holds.remove(&id)?;
        let locks = if hold.is_granted { &mut self.held } else { &mut self.wanted };
        locks.remove(Rank::of(hold.offer.age, id), &hold.claims);
        self.note_change();
        Some(hold)
    }

    /// Ends a hold against its proxy's will. The notice only spares the proxy a round that would be refused.
    pub(crate) fn break_hold(&mut self, id: AttemptId) {
        if let Some(hold) = self.take_hold(id) {
            self.notices.push(Notice::Hold { link: hold.link, id, reply: Reply::Refused(Refusal::Broken) });
            self.report(id, Step::Broken);
        }
    }

    /// Breaks the holds that have a claim in a slot for which `is_lost` is true. Such a slot takes no holds, so it need not stay
    /// closed, and can be used at once if it returns.
    pub fn lose_slots(&mut self, is_lost: impl Fn(SlotNumber) -> bool) {
        self.closed_slots.retain(|slot, _| !is_lost(*slot));
        self.break_holds_where(|hold| hold.slots().any(&is_lost));
    }

    pub(crate) fn break_holds_where(&mut self, is_meant: impl Fn(&Hold) -> bool) {
        let meant = self.holds.iter().filter(|(_, hold)| is_meant(hold));
        for id in meant.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.break_hold(id);
        }
    }

    /// Whether a granted hold or a stored part conflicts with one of these claims.
    pub fn conflicts_with(&self, claims: &[Claim]) -> bool {
        self.held.rivals_of_all(claims).next().is_some()
    }

    /// Decides whether an ordinary request may run. If not, it queues just behind the holds that it has found.
    pub fn admit(&mut self, client: Connection, claims: Vec<Claim>, now: Mono) -> Admitted {
        match self.held.rivals_of_all(&claims).max() {
            Some(youngest) => self.enqueue(client, youngest, claims, now),
            None => {
                self.leave_queue(client);
                Admitted::Now
            }
        }
    }

    /// Lets an ordinary request wait for the next change of the table, as one that needs it to be empty does.
    pub fn await_change(&mut self, client: Connection, now: Mono) -> Admitted {
        self.enqueue(client, Rank::FIRST, Vec::new(), now)
    }

    fn enqueue(&mut self, client: Connection, behind: Rank, claims: Vec<Claim>, now: Mono) -> Admitted {
        // A request that comes again keeps its place.
        let earlier = self.waiters.remove(&client);
        if let Some(earlier) = &earlier {
            self.wanted.remove(earlier.rank, &earlier.claims);
        }
        let new = (Rank { follower: Some(client), ..behind }, now);
        let (rank, since) = earlier.map_or(new, |earlier| (earlier.rank, earlier.since));
        // If each newcomer had to find out for itself that a key is stuck, each would stop its proxy's link for a timeout.
        let rivals = self.held.rivals_of_all(&claims).filter_map(|rival| self.held_since(rival.attempt));
        let is_late = now.since(rivals.fold(since, Mono::min)) >= self.timeout || self.meets_orphan(&claims);
        self.wanted.insert(rank, &claims);
        self.waiters.insert(client, Waiter { rank, claims, since, woken_at: None });
        self.activate(now);
        if is_late { Admitted::Late } else { Admitted::Soon }
    }

    /// Gives up the place of an ordinary request, if it has one.
    pub fn leave_queue(&mut self, client: Connection) {
        if let Some(waiter) = self.waiters.remove(&client) {
            self.wanted.remove(waiter.rank, &waiter.claims);
            if !waiter.claims.is_empty() {
                self.note_change();
            }
        }
    }

    /// Wakes the ordinary requests that have waited for long, so that they can give up. A request that has not come again
    /// since the last tick loses its place, since its client may be held up by something else.
    pub(crate) fn review_waiters(&mut self, last_tick: Mono, now: Mono) {
        let absent =
            self.waiters.iter().filter(|(_, waiter)| waiter.woken_at.is_some_and(|at| at <= last_tick));
        for client in absent.map(|(client, _)| *client).collect::<Vec<_>>() {
            self.leave_queue(client);
        }
        for (client, waiter) in &mut self.waiters {
            if waiter.woken_at.is_none() && now.since(waiter.since) >= self.timeout {
                waiter.woken_at = Some(now);
                self.notices.push(Notice::Wake(*client));
            }
        }
    }

    fn held_since(&self, id: AttemptId) -> Option<Mono> {
        self.holds.get(&id).map(|hold| hold.since).or_else(|| Some(self.parts.get(&id)?.since))
    }

    fn meets_orphan(&self, claims: &[Claim]) -> bool {
        let is_orphan = |rank: Rank| self.parts.get(&rank.attempt).is_some_and(|part| part.is_orphan());
        self.held.rivals_of_all(claims).any(is_orphan)
    }
}

impl Hold {
    pub fn slots(&self) -> impl Iterator<Item = SlotNumber> {
        self.claims.iter().map(|claim| claim.slot).chain([self.offer.slot])
    }
}
