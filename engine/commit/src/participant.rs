//! A shard's side of the protocol: its state, rounds 2 to 4, and how slots are kept free of parts and decisions.

use std::collections::BTreeMap;

use bytes::Bytes;
use squall_clock::{Mono, Nanos, Now};

use crate::holds::{Hold, Waiter};
use crate::locks::Locks;
use crate::table::{Decision, Standing, StoredPart};
use crate::{AttemptId, Claim, Connection, Duty, Notice, Offer, Record, Refusal, SlotNumber};

/// A larger table takes no further part or decision.
const TABLE_BYTES_MAX: usize = 64 << 20;
/// How long a slot stays closed after each call of [`Participant::vacate`].
const CLOSED_FOR: Nanos = Nanos::from_millis(500);
/// A part or a decision that has lasted this long waits for a shard that is down.
pub(crate) const OVERDUE: Nanos = Nanos::from_secs(5);

/// The holds and the table of one server. At a replica only the table is in use.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Participant {
    pub(crate) holds: BTreeMap<AttemptId, Hold>,
    pub(crate) waiters: BTreeMap<Connection, Waiter>,
    pub(crate) parts: BTreeMap<AttemptId, StoredPart>,
    pub(crate) decisions: BTreeMap<AttemptId, Decision>,
    /// The claims of granted holds and of stored parts.
    pub(crate) held: Locks,
    /// The claims of queued holds and of waiting ordinary requests.
    pub(crate) wanted: Locks,
    pub(crate) table_bytes: usize,
    pub(crate) records_applied: u64,
    /// Until when no new part or decision may name a slot, and until when none may name any.
    pub(crate) closed_slots: BTreeMap<SlotNumber, Mono>,
    closed_until: Mono,
    /// How long a link may be silent, and an inherited part waits for its proxy.
    pub(crate) timeout: Nanos,
    pub(crate) last_tick: Mono,
    /// When the caller has to come next. `None` while there is no hold, waiter, part, decision or notice.
    pub(crate) due: Option<Mono>,
    pub(crate) notices: Vec<Notice>,
    /// What has happened, once an observer has asked.
    steps: Option<Vec<(AttemptId, Step)>>,
}

/// What the caller has to do in one transaction of the replication stream. The table already has the record.
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use]
pub struct Action {
    /// The commands to run, and the time that they see, in microseconds since 1970.
    pub run: Option<(Bytes, u64)>,
    pub record: Option<Record>,
}

/// What a primary has done for an attempt, for observers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Step {
    Held,
    Broken,
    Read,
    Stored,
    Decided,
    Finished,
    Dropped,
    Forgotten,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Granted and queued ones.
    pub holds: usize,
    pub parts: usize,
    pub decisions: usize,
}

impl Participant {
    pub fn new(timeout: Nanos) -> Participant {
        Participant { timeout, ..Participant::default() }
    }

    /// Whether anything is held or stored. If not, an ordinary request need not ask.
    #[inline(always)]
    pub fn is_active(&self) -> bool {
        self.due.is_some()
    }

    pub fn counts(&self) -> Counts {
        Counts { holds: self.holds.len(), parts: self.parts.len(), decisions: self.decisions.len() }
    }

    /// The memory of the table.
    #[inline]
    pub fn table_bytes(&self) -> usize {
        self.table_bytes
    }

    /// How many records this server has made or applied since its start.
    pub fn records_applied(&self) -> u64 {
        self.records_applied
    }

    /// The part that has this hold, if the hold is granted and has never been broken.
    pub fn granted(&self, id: AttemptId) -> Option<(&Offer, &Bytes)> {
        self.holds.get(&id).filter(|hold| hold.is_granted).map(|hold| (&hold.offer, &hold.commands))
    }

    /// Round 2 or 3. The caller has checked the part's conditions, and that this server may run its commands.
    ///
    /// Only an unbroken hold counts. After a failover, for example, another request may have changed the keys since round 1,
    /// or the home may have told an orphan that there is no decision.
    pub fn act(&mut self, id: AttemptId, now: Now) -> Result<Action, Refusal> {
        let hold = self.take_hold(id).filter(|hold| hold.is_granted).ok_or(Refusal::Broken)?;
        if self.is_closed_to(&hold, now.mono) {
            return Err(Refusal::NotNow);
        }
        let Hold { link, offer: Offer { slot, duty, .. }, claims, commands, .. } = hold;
        let run = Some((commands.clone(), now.unix_us));
        match duty {
            Duty::Read => {
                self.report(id, Step::Read);
                Ok(Action { run, record: None })
            }
            Duty::Store { home } => {
                let record = Record::Stored { id, slot, home, prepared_at: now.unix_us, commands };
                self.apply(record.clone(), claims, now.mono);
                self.attach(id, link);
                self.report(id, Step::Stored);
                Ok(Action { run: None, record: Some(record) })
            }
            Duty::Decide { writers } => {
                let record = (!writers.is_empty()).then_some(Record::Decided { id, home: slot, writers });
                if let Some(record) = &record {
                    self.apply(record.clone(), Vec::new(), now.mono);
                }
                self.report(id, Step::Decided);
                Ok(Action { run, record })
            }
        }
    }

    /// Round 4. `None` if there is no such part.
    pub fn finish(&mut self, id: AttemptId, now: Mono) -> Option<Action> {
        self.end_part(id, true, now)
    }

    pub(crate) fn end_part(&mut self, id: AttemptId, runs: bool, now: Mono) -> Option<Action> {
        let part = self.parts.get(&id)?;
        // The part runs at the time of its preparation, or a key could have expired since its condition was checked.
        let run = runs.then(|| (part.commands.clone(), part.prepared_at));
        self.apply(Record::Ended(id), Vec::new(), now);
        self.report(id, if runs { Step::Finished } else { Step::Dropped });
        Some(Action { run, record: Some(Record::Ended(id)) })
    }

    /// Lets a link drive a stored part, which then asks nobody.
    pub fn attach(&mut self, id: AttemptId, link: Connection) {
        if let Some(part) = self.parts.get_mut(&id) {
            part.standing = Standing::Driven(link);
        }
    }

    /// Takes [`crate::Verb::Drop`]. The caller also ends a hold with this when it refuses the part.
    pub fn drop_attempt(&mut self, id: AttemptId) {
        self.take_hold(id);
        self.set_standing(id, Standing::Settled { runs: false });
    }

    /// Takes [`crate::Verb::Abandon`].
    pub fn abandon(&mut self, id: AttemptId) {
        self.take_hold(id);
        self.set_standing(id, Standing::Asking { at: Mono(0) });
    }

    pub(crate) fn set_standing(&mut self, id: AttemptId, standing: Standing) {
        if let Some(part) = self.parts.get_mut(&id) {
            part.standing = standing;
            self.note_change();
        }
    }

    /// Whether no part or decision names one of these slots, which are in ascending order. Only then may they get another
    /// owner. New ones are refused for a moment, so a caller that keeps asking succeeds as soon as the present ones end.
    pub fn vacate(&mut self, slots: &[SlotNumber], now: Mono) -> bool {
        let is_meant = |slot: SlotNumber| slots.binary_search(&slot).is_ok();
        let parts = self.parts.values().filter(|part| part.slots().any(is_meant)).map(|part| part.since);
        let decisions = self.decisions.values().filter(|it| is_meant(it.home)).map(|it| it.since);
        let oldest = parts.chain(decisions).min();
        // Behind an overdue entry, closing the slots would only make their other requests fail too.
        if oldest.is_some_and(|since| now.since(since) < OVERDUE) {
            self.close(slots, now + CLOSED_FOR);
        }
        oldest.is_none()
    }

    /// Refuses new parts and decisions that name these slots, until the given time.
    pub fn close(&mut self, slots: &[SlotNumber], until: Mono) {
        for slot in slots {
            let closed = self.closed_slots.entry(*slot).or_default();
            *closed = until.max(*closed);
        }
    }

    /// Refuses all new parts and decisions until the given time.
    pub fn close_all(&mut self, until: Mono) {
        self.closed_until = until.max(self.closed_until);
    }

    /// Ends [`Participant::close_all`] early.
    pub fn reopen(&mut self) {
        self.closed_until = Mono(0);
    }

    /// Whether a request that may change any key, such as a flush, can run now. It breaks the holds, and has to wait for the
    /// stored parts. Decisions stay, because other shards still need them.
    pub fn yield_all_keys(&mut self, now: Mono) -> bool {
        if self.parts.is_empty() {
            self.break_holds_where(|_| true);
        } else if self.overdue_home(now).is_none() {
            self.close_all(now + self.tick_period() + self.tick_period());
        }
        self.parts.is_empty()
    }

    pub(crate) fn is_closed_to(&self, hold: &Hold, now: Mono) -> bool {
        let is_closed = |slot| self.closed_slots.get(&slot).is_some_and(|until| now < *until);
        hold.offer.duty.needs_table()
            && (now < self.closed_until || self.table_bytes > TABLE_BYTES_MAX || hold.slots().any(is_closed))
    }

    /// Whether a granted hold or a stored part has any claim on the key, which then must neither expire nor be evicted.
    pub fn keeps(&self, slot: SlotNumber, key: u64) -> bool {
        self.conflicts_with(&[Claim { slot, key: Some(key), is_exclusive: true }])
    }

    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// Takes the steps since the last call. The first call begins the list.
    pub fn take_steps(&mut self) -> Vec<(AttemptId, Step)> {
        self.steps.replace(Vec::new()).unwrap_or_default()
    }

    pub(crate) fn report(&mut self, id: AttemptId, step: Step) {
        if let Some(steps) = &mut self.steps {
            steps.push((id, step));
        }
    }
}
