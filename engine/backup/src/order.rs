//! Which backup has the newest state.
//!
//! The backup that was made last need not have it, because its server may be a replica that is cut off, or a primary that
//! was replaced. A cron job even goes on beside a server that is dead. Clocks may be wrong, so ancestry decides:
//!
//! - A **history** is the run of writes under one replication id. Offsets order the states of one history, and say nothing
//!   about two: a primary that is cut off may write far more than its successor.
//! - A history **replaces** another one if a server has left the other one for it, or if it has seen a later restore or
//!   more promotions, or is a later term of the same group.
//! - A backup **leads** if it had the newest state when it was made.
//! - The **rank** of a history is the time of its latest restore, and then the number of its promotions. Both are
//!   part of its replication id.
//! - A **head** is a backup that no other one is known to succeed. If there are several, their order is unknown. One of
//!   them has to count as the newest, but that is a guess, so retention keeps them all.
//! - A **contender** is a backup of a replaced history or timeline that clients may still be using.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use squall_node::rank_of_history;

use crate::names::IndexName;
use crate::standing::Standing;
use crate::summary::Summary;

/// A backup opens its files within this time after it has drawn its number, even if the store is slow.
const OVERLAP_SECONDS_MAX: u64 = 3_600;

pub(crate) type Entry<'a> = (&'a IndexName, &'a Summary);

/// The order of some backups.
#[derive(Default)]
pub(crate) struct Order<'a> {
    all: Vec<Entry<'a>>,
    /// The backups that lead, in order.
    pub leading: Vec<Entry<'a>>,
    pub heads: Vec<Entry<'a>>,
    /// The backups that do not lead, and all heads but the newest one.
    pub passed_over: BTreeMap<&'a IndexName, PassedOver>,
    /// The backup with the highest offset, for each timeline and replication id.
    furthest: BTreeMap<(u32, &'a str), Entry<'a>>,
}

/// Why a backup does not count as the newest state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct PassedOver {
    pub reason: Reason,
    /// The name of the backup that it was compared with.
    pub other: String,
}

/// How a backup compares with the one that is preferred to it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// A restore or `--new-timeline` has left its timeline.
    EarlierTimeline,
    /// Its server is a replica that has never been synchronised.
    NoDataset,
    /// It has an earlier state of the same history.
    FewerWrites,
    /// Its server was replaced in a failover or a restart.
    ReplacedHistory,
    /// Neither history is known to have replaced the other.
    UnknownOrder,
    /// Its index is damaged or archived, so its state is unknown.
    UnreadableIndex,
}

impl<'a> Order<'a> {
    /// `backups` come in the order of their names.
    pub fn of(backups: impl Iterator<Item = Entry<'a>>) -> Order<'a> {
        let mut order = Order::default();
        for backup in backups {
            order.all.push(backup);
            if let Some(passed_over) = order.add(backup) {
                order.passed_over.insert(backup.0, passed_over);
            }
        }
        if let Some((newest, _)) = order.newest() {
            for (name, _) in order.heads.iter().filter(|(name, _)| *name != newest) {
                order.passed_over.insert(name, Reason::UnknownOrder.beside(newest));
            }
        }
        order
    }

    pub fn newest(&self) -> Option<Entry<'a>> {
        self.leading.last().copied()
    }

    /// The last backups of other histories, until the newest state is seen to change after them. Neither a promotion nor
    /// a restore proves that clients have moved:
    ///
    /// 1. A replica is promoted by mistake, or a copy is restored, and then dies. The primary goes on taking writes.
    /// 2. The cron job beside the dead server would rotate the primary's backups out.
    ///
    /// If that server lives, its files change without any client, through saves and expiries. So the last backup of a server
    /// that was backed up after it had been replaced stays in any case, until an operator begins another timeline.
    pub fn contenders(&self) -> Vec<Entry<'a>> {
        let Some((_, newest)) = self.newest() else { return Vec::new() };
        let mut by_timeline: BTreeMap<u32, Vec<Entry<'a>>> = BTreeMap::new();
        let last_of_server: BTreeMap<&str, &IndexName> =
            self.all.iter().map(|(name, summary)| (&summary.standing.server[..], *name)).collect();
        for (name, summary) in self.all.iter().copied() {
            // This is the last backup of its server, and was made after the current timeline had replaced its
            // state.
            let has_gone_on = summary.standing.replaced_on == Some(newest.standing.timeline.number)
                && last_of_server[&summary.standing.server[..]] == name;
            if has_gone_on || may_be_in_use(&summary.standing, &newest.standing) {
                by_timeline.entry(summary.standing.timeline.number).or_default().push((name, summary));
            }
        }
        let mut contenders = Vec::new();
        for backups in by_timeline.into_values() {
            contenders.extend(Order::of(backups.iter().copied()).heads);
            // These heads may be dead too, so the backup whose server has changed last stays with them.
            let changed_at =
                |(_, summary): &Entry<'a>| summary.standing.last_change.map(|change| change.before);
            contenders.extend(backups.into_iter().max_by_key(changed_at));
        }
        contenders
    }

    /// Adds the backup with the next sequence number. Returns why it does not lead, or `None` if it does.
    fn add(&mut self, backup: Entry<'a>) -> Option<PassedOver> {
        let (_, summary) = backup;
        // A stale replica must not lead, even if the newest state is of another history than its primary's.
        if let Some((id, _)) = &summary.standing.position {
            let furthest = self.furthest.entry((summary.standing.timeline.number, id)).or_insert(backup);
            if let Some(reason) = why_not_newer(summary, furthest.1) {
                return Some(reason.beside(furthest.0));
            }
            *furthest = backup;
        }
        // The backup that leads so far is a rival, unless the new one is known to succeed it.
        let rival = self.newest().filter(|(_, newest)| why_not_newer(summary, newest).is_some());
        let mut heads = Vec::new();
        for (name, head) in self.heads.iter().copied() {
            match why_not_newer(summary, head) {
                // The new backup succeeds this head, which is therefore a head no longer.
                None => {}
                // The new backup is known to be behind this head. That counts only if it has a rival: a backup that
                // succeeds the newest one has to lead, or an older state of its own server would hide it.
                Some(reason) if reason != Reason::UnknownOrder && rival.is_some() => {
                    return Some(reason.beside(name));
                }
                Some(_) => heads.push((name, head)),
            }
        }
        heads.push(backup);
        self.heads = heads;
        if let Some((name, newest)) = rival
            && !seems_newer(&summary.standing, &newest.standing)
        {
            return Some(Reason::UnknownOrder.beside(name));
        }
        self.leading.push(backup);
        None
    }
}

impl Reason {
    pub(crate) fn beside(self, other: &IndexName) -> PassedOver {
        PassedOver { reason: self, other: other.text.clone() }
    }
}

impl fmt::Display for PassedOver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let other = &self.other;
        match self.reason {
            Reason::EarlierTimeline => write!(f, "behind {other}, which is on a later timeline"),
            Reason::NoDataset => write!(f, "behind {other}, because this replica was never synchronised"),
            Reason::FewerWrites => write!(f, "behind {other}, which has later writes of the same history"),
            Reason::ReplacedHistory => {
                write!(f, "behind {other}, whose history has replaced this one in a failover or a restart")
            }
            Reason::UnreadableIndex => {
                write!(f, "in an unknown order with {other}, because its index cannot be read")
            }
            Reason::UnknownOrder => write!(
                f,
                "in an unknown order with {other}, because neither history is known to have replaced the other"
            ),
        }
    }
}

/// Whether `other` is of another history or timeline than the newest state, and its server is not known to have
/// stopped changing before the newest state's server last changed.
fn may_be_in_use(other: &Standing, newest: &Standing) -> bool {
    let has_other_history = other.server != newest.server && other.ids().next() != newest.ids().next();
    let has_parted = has_other_history || other.timeline.number != newest.timeline.number;
    let changes = other.last_change.zip(newest.last_change);
    has_parted && changes.is_some_and(|(other, newest)| !other.precedes(newest))
}

/// The timeline of the newest state, if that has replaced the history or the timeline of a new backup.
pub(crate) fn replacing_timeline(new: &Summary, newest: &Summary) -> Option<u32> {
    let is_replaced =
        matches!(why_not_newer(new, newest), Some(Reason::ReplacedHistory | Reason::EarlierTimeline));
    is_replaced.then_some(newest.standing.timeline.number)
}

/// The value of [`Standing::behind`] for a new backup, given the newest one whose index can be read.
pub(crate) fn sequence_ahead_of(new: &Summary, (name, newest): Entry<'_>) -> Option<u64> {
    let own = &new.standing;
    let other = &newest.standing;
    let leads = why_not_newer(new, newest)
        .is_none_or(|reason| reason == Reason::UnknownOrder && seems_newer(own, other));
    if !leads {
        return Some(name.sequence);
    }
    // `newest` may itself be stale, and lead only because a better index cannot be read. Another backup of the same
    // state is then just as stale.
    let has_same_state = own.timeline.number == other.timeline.number
        && own.position == other.position
        && (own.position.is_some() || own.last_change == other.last_change);
    other.behind.filter(|_| has_same_state)
}

/// Why `later`, which has the higher sequence number, does not succeed `earlier`. `None` if it is known to succeed
/// it, or to have the same state.
fn why_not_newer(later: &Summary, earlier: &Summary) -> Option<Reason> {
    let own = &later.standing;
    let other = &earlier.standing;
    if own.timeline.number != other.timeline.number {
        return (own.timeline.number < other.timeline.number).then_some(Reason::EarlierTimeline);
    }
    // A replica that was never synchronised is empty, and must not hide a backup that has a dataset.
    if own.is_blank {
        return (!earlier.origin.dataset_ids.is_empty()).then_some(Reason::NoDataset);
    }
    // Any dataset succeeds an empty replica. Backups from before release 0.3.0 name no history, so only their order
    // of making is known.
    if other.is_blank || earlier.is_of_earlier_release {
        return None;
    }
    // Two backups of a cluster that overlap may be numbered in either order. Each has all shards at one moment, so a single
    // shard that has gone on between them tells which one is older.
    if !own.shards.is_empty() {
        let is_older = own.shards.iter().any(|shard| other.shards.iter().any(|its| shard.precedes(its)));
        return is_older.then_some(Reason::FewerWrites);
    }
    let positions = own.position.as_ref().zip(other.position.as_ref());
    if let Some(((id, offset), (other_id, other_offset))) = positions
        && id == other_id
    {
        return (offset < other_offset).then_some(Reason::FewerWrites);
    }
    if own.server == other.server {
        // Two backups of one server at a time may be numbered in either order. A shorter log does not prove that alone,
        // because a loss of power shortens the log, too, and the clock may have been set back since. Then the server has
        // begun a new replication history, or the two times are too far apart.
        let is_new_history = positions.is_some_and(|((id, _), _)| !other.earlier_ids.contains(id));
        let may_overlap = earlier.made.checked_sub(later.made).is_some_and(|gap| gap <= OVERLAP_SECONDS_MAX);
        let is_older = has_shorter_log(later, earlier) && may_overlap && !is_new_history;
        return is_older.then_some(Reason::FewerWrites);
    }
    compare_histories(later, earlier)
}

/// Answers [`why_not_newer`] for the backups of two servers that do not end under the same replication id.
fn compare_histories(later: &Summary, earlier: &Summary) -> Option<Reason> {
    let own = &later.standing;
    let other = &earlier.standing;
    // The primary of a term has all acknowledged writes of the earlier ones.
    if let Some((own_term, other_term)) = own.term().zip(other.term())
        && own.shares_group_with(other)
        && own_term != other_term
    {
        return (own_term < other_term).then_some(Reason::ReplacedHistory);
    }
    match (replaces(own, other), replaces(other, own)) {
        (true, false) => None,
        (false, true) if has_outlived_restart(own, other) => Some(Reason::UnknownOrder),
        (false, true) => Some(Reason::ReplacedHistory),
        _ if is_renamed(later, earlier) => None,
        // Either nothing links the histories, or servers have gone both ways, as after a promotion that was taken back.
        _ => Some(Reason::UnknownOrder),
    }
}

/// Whether the history of `own` goes on, although the server of `other` has left it without a promotion. A replica does so
/// when it restarts with the configuration of a primary. Its backup must not hide those of the real primary for good.
fn has_outlived_restart(own: &Standing, other: &Standing) -> bool {
    // A promotion or a restore would have raised the rank, and would show that the history was left on purpose.
    let has_same_rank = own.rank().is_some() && own.rank() == other.rank();
    let changes = own.last_change.zip(other.last_change);
    let has_changed_since = changes.is_some_and(|(own, other)| other.precedes(own));
    has_same_rank && (own.is_live_primary || has_changed_since)
}

/// Whether there is evidence that the history of `one` has replaced that of `other`.
fn replaces(one: &Standing, other: &Standing) -> bool {
    let has_left = other.ids().next().is_some_and(|id| one.earlier_ids.contains(id));
    // The rank also orders a successor and an old primary that has restarted under a new id. It says nothing against a
    // restored server whose files do not show the restore, since its data may be from before a failover on purpose.
    let Some((own_rank, other_rank)) = one.rank().zip(other.rank()) else { return has_left };
    let (restored_at, _) = other_rank;
    // The id has no time of a restore, or only that of an earlier restore than the one that began its timeline.
    let hides_restore =
        other.has_begun_timeline() && (restored_at == 0 || restored_at < other.timeline.restored_at);
    has_left || (own_rank > other_rank && !hides_restore && !has_missed_promotion(one, other))
}

/// Whether `other` comes from a promotion that is no part of the history of `one`. The numbers of their promotions then say
/// nothing about their order:
///
/// 1. While the replica C is down, A hands over to B, and B back to A. That history has seen two promotions.
/// 2. A and B die, and C is promoted. Its history is the one in use, and has seen only one.
fn has_missed_promotion(one: &Standing, other: &Standing) -> bool {
    let Some((restored_at, promotions @ 1..)) = other.rank() else { return false };
    let ids_after = |standing: &Standing, promotions: u32| -> BTreeSet<String> {
        standing.ids().filter(|id| rank_of_history(id) == Some((restored_at, promotions))).cloned().collect()
    };
    // A restore replaces all earlier histories, whether it knows them or not.
    let has_same_restore = one.rank().is_some_and(|(own, _)| own == restored_at);
    // Without an id from before its promotion, `other` may be an ancestor that has only restarted under a new id.
    let shows_its_promotion = !ids_after(other, promotions - 1).is_empty();
    // `one` has passed through the same number of promotions, but under other ids, so the two have forked.
    let ancestors = ids_after(one, promotions);
    let has_other_ancestor = !ancestors.is_empty() && ancestors.is_disjoint(&ids_after(other, promotions));
    has_same_restore && shows_its_promotion && has_other_ancestor
}

/// Whether both backups seem to be of one server without replicas, whose machine has another name now. A container may get
/// a new name for each backup, and retention would keep all of them if their order counted as unknown.
fn is_renamed(later: &Summary, earlier: &Summary) -> bool {
    let own = &later.standing;
    let other = &earlier.standing;
    // A server with replicas would count an offset. The state of one server does not go back, so an earlier time or
    // a shorter log shows a second server.
    let is_alike = own.position.is_none() && other.position.is_none() && own.restore == other.restore;
    is_alike && own.written >= other.written && !has_shorter_log(later, earlier)
}

/// Whether both have the same base, and `one` has fewer writes after it.
fn has_shorter_log(one: &Summary, other: &Summary) -> bool {
    one.base_mark == other.base_mark && one.commands < other.commands
}

/// Guesses whether the later one of two backups with an unknown order is of the server that is in use.
fn seems_newer(own: &Standing, other: &Standing) -> bool {
    // The files of a dead server no longer change. The numbers of the backups show that without any clock.
    let changes = own.last_change.zip(other.last_change);
    if changes.is_some_and(|(own, other)| own.precedes(other)) {
        return false;
    }
    let has_changed_since = changes.is_some_and(|(own, other)| other.precedes(own));
    // A backup without any replication id is usually from before its server had replicas.
    let has_got_replicas = own.position.is_some() && other.ids().next().is_none();
    // Any sign of life suffices. The clocks of the two servers are the last resort, since they may differ.
    has_changed_since || own.is_live_primary || has_got_replicas || own.written >= other.written
}
