//! Which backup a restore takes, or why there is none.
//!
//! A request names the newest state, a backup, or a second. `order` decides which state is the newest. A second can
//! be in the logs of several servers and timelines, and `with_second` ranks those. If the best of them lacks a
//! piece, the next one is taken. A damaged newest state is refused instead, since an older backup would silently
//! lose writes.
//!
//! A *timeline* is the course of a dataset from one restore on (see `standing`). A *head* is a backup that no other
//! one is known to succeed, and a *contender* is one of a replaced server that clients may still use (see `order`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::catalog::{Catalog, LISTINGS_MAX, too_busy};
use crate::command::time::text;
use crate::error::{BackupError, Result};
use crate::index::{Backup, Span, merged, span_around};
use crate::inventory::Inventory;
use crate::names::IndexName;
use crate::order::{Order, PassedOver, Reason};
use crate::repository::Repository;
use crate::summary::Summary;
use crate::survey::RemovalWatch;

/// What is to be restored.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RestoreRequest {
    pub point: RestorePoint,
    /// Only the history that leads to this timeline counts. Default: all timelines, the latest one first.
    pub timeline: Option<u32>,
    /// A second may come from the log of a replica, which may have lacked writes of its primary then.
    pub accepts_replica: bool,
    /// Whether the log is cut before a FLUSHALL or FLUSHDB. Flushes of empty databases do not count.
    pub before_flush: bool,
    /// The number of that flush, counted from 1. Default: the last one.
    #[serde(default)]
    pub flush: Option<usize>,
    /// What has expired since the restored moment loses its expiry time.
    pub keeps_expired: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum RestorePoint {
    #[default]
    Newest,
    /// The end of the backup with this name.
    Backup(String),
    /// The end of this second, or of the backup that was made in it.
    Second(u64),
}

/// Backups of other histories that a restore of the newest state has passed over, by name. The operator may have meant one.
pub type Alternatives = BTreeMap<String, PassedOver>;

/// A backup that lacks no piece.
pub(crate) struct Chosen {
    pub name: IndexName,
    pub backup: Backup,
    pub inventory: Inventory,
    /// The second at which its log is cut, and whether its server was a replica then. None for its end.
    pub second: Option<(u64, bool)>,
    pub alternatives: Alternatives,
}

struct Candidate<'a> {
    name: &'a IndexName,
    /// As in [`Chosen`].
    second: Option<(u64, bool)>,
}

/// A timeline and its ancestors, each with its last second that leads to that timeline. `None` stands for all
/// timelines.
struct Ancestry(Option<BTreeMap<u32, u64>>);

impl RestoreRequest {
    pub fn to(point: RestorePoint) -> RestoreRequest {
        RestoreRequest { point, ..RestoreRequest::default() }
    }
}

pub(crate) async fn choose(
    repository: &Repository<'_>,
    request: &RestoreRequest,
    is_for_cluster: bool,
) -> Result<Chosen> {
    let mut catalog = Catalog::default();
    'listing: for _ in 0..LISTINGS_MAX {
        let watch = RemovalWatch::begin(repository).await?;
        catalog.refresh(repository).await?;
        let mut damage = None;
        for Candidate { name, second } in candidates(&catalog, request, is_for_cluster)? {
            // If the index has been removed since the listing, its replacement is not in the catalog yet.
            let Some(mut backup) = repository.load(name).await? else { continue 'listing };
            // A later timeline may have adopted the backup.
            if let Some(Ok(summary)) = catalog.entries.get(name) {
                backup.standing.timeline.clone_from(&summary.standing.timeline);
            }
            check_kind(repository, name, &backup, is_for_cluster)?;
            let inventory = Inventory::read(repository).await?;
            match inventory.check_readable(repository, name, &backup).await? {
                Ok(()) => {
                    let alternatives = alternatives(&catalog, request);
                    return Ok(Chosen { name: name.clone(), backup, inventory, second, alternatives });
                }
                // It is no damage if `--keep` is removing the backup.
                Err(_) if !watch.is_real_damage(repository, &catalog, [name].into_iter()).await? => {
                    continue 'listing;
                }
                Err(lack) => damage = damage.or(Some(lack)),
            }
        }
        return Err(damage.map_or_else(no_backup, |damage| with_advice(&damage)));
    }
    Err(too_busy(repository))
}

/// The backups that the operator may have meant instead of the newest state: the other heads, the contenders, and
/// the last backup. Those that only lag behind, or have no dataset, offer nothing of their own and are left out.
fn alternatives(catalog: &Catalog, request: &RestoreRequest) -> Alternatives {
    if request.point != RestorePoint::Newest || request.timeline.is_some() {
        return Alternatives::new();
    }
    let order = Order::of(catalog.summaries());
    let candidates =
        order.heads.iter().copied().chain(order.contenders()).chain(catalog.summaries().next_back());
    // An old index that is unreadable must not stop every restore. But nothing proves that its state was older, so the
    // operator is told. Only the last one is named, since a bucket may have archived thousands.
    let unreadable = catalog.unreadable().next_back().zip(order.newest());
    let unreadable = unreadable
        .map(|((name, _), (newest, _))| (name.text.clone(), Reason::UnreadableIndex.beside(newest)));
    candidates
        .filter_map(|(name, _)| Some((name.text.clone(), order.passed_over.get(name)?.clone())))
        .filter(|(_, why)| !matches!(why.reason, Reason::FewerWrites | Reason::NoDataset))
        .chain(unreadable)
        .collect()
}

fn check_kind(
    repository: &Repository<'_>,
    name: &IndexName,
    backup: &Backup,
    is_for_cluster: bool,
) -> Result<()> {
    let why = if repository.key.is_some() && !backup.is_encrypted {
        // Anyone who can write to the target could have made it.
        "is not encrypted. If you trust it, restore it without --key-file"
    } else if !is_for_cluster && !backup.shards.is_empty() {
        "is of a whole cluster: restore it into a running one, with --cluster HOST:PORT"
    } else {
        return Ok(());
    };
    Err(BackupError::Failed(format!("backup {} {why}", name.text)))
}

/// The backups that have what is asked for, the best one first.
fn candidates<'a>(
    catalog: &'a Catalog,
    request: &RestoreRequest,
    is_for_cluster: bool,
) -> Result<Vec<Candidate<'a>>> {
    let ancestry = Ancestry::of(catalog, request.timeline)?;
    let whole = |name| vec![Candidate { name, second: None }];
    match &request.point {
        RestorePoint::Newest => newest(catalog, request.timeline).map(whole),
        RestorePoint::Backup(wanted) => {
            let found = catalog.entries.keys().find(|name| name.text == *wanted);
            let missing =
                || BackupError::NotThere(format!("there is no backup {wanted}. --list-backups shows them"));
            found.map(whole).ok_or_else(missing)
        }
        RestorePoint::Second(second) => {
            let mut found = with_second(catalog, &ancestry, *second, false);
            if found.is_empty() && request.accepts_replica {
                found = with_second(catalog, &ancestry, *second, true);
            }
            if !found.is_empty() {
                return Ok(found);
            }
            let covering = || catalog.summaries().filter(|(_, it)| ancestry.covers(it, *second));
            // No log covers the second. It then selects a backup that was made in it, so that the time in a
            // backup's name can be used to restore it.
            let mut last = Order::of(covering().filter(|(_, it)| it.made == *second)).newest();
            // The backup of a cluster has no log, so it stands for the time up to the next one.
            if last.is_none() && is_for_cluster {
                last = Order::of(covering().filter(|(_, it)| it.made < *second)).newest();
                // The next one may have an unreadable index. Going back beyond it would silently lose writes.
                let is_between =
                    |name: &IndexName| last.is_some_and(|(last, _)| last < name) && name.is_made_by(*second);
                if let Some((_, damage)) = catalog.unreadable().find(|(name, _)| is_between(name)) {
                    return Err(with_advice(damage));
                }
            }
            last.map(|(name, _)| whole(name)).ok_or_else(|| refusal(catalog, &ancestry, *second))
        }
    }
}

/// The backup with the newest state, on one timeline or on all.
fn newest(catalog: &Catalog, timeline: Option<u32>) -> Result<&IndexName> {
    let is_wanted = |it: &Summary| timeline.is_none_or(|number| it.standing.timeline.number == number);
    let Some((name, summary)) = Order::of(catalog.summaries().filter(|(_, it)| is_wanted(it))).newest()
    else {
        return Err(catalog.unreadable().next().map_or_else(no_backup, |(_, damage)| with_advice(damage)));
    };
    // A later backup whose index cannot be read may have the newest state.
    if let Some((_, damage)) = catalog.unreadable().find(|(other, _)| *other > name) {
        return Err(with_advice(damage));
    }
    // So may an earlier one, if this backup was stale when it was made. An operator who asks for a timeline that has
    // been left does not want the newer state of a later timeline, though.
    let wants_left_timeline =
        timeline.zip(summary.standing.replaced_on).is_some_and(|(wanted, later)| wanted < later);
    match catalog.unreadable_ahead_of(summary).first() {
        Some((_, damage)) if !wants_left_timeline => Err(with_advice(damage)),
        _ => Ok(name),
    }
}

/// The backups whose logs have a second, the best one first.
fn with_second<'a>(
    catalog: &'a Catalog,
    ancestry: &Ancestry,
    second: u64,
    as_replica: bool,
) -> Vec<Candidate<'a>> {
    let latest = catalog.newest().map(|(_, newest)| newest.standing.timeline.number);
    let of_latest = Ancestry::of(catalog, latest).unwrap_or(Ancestry(None));
    let mut ranked = Vec::new();
    for (name, summary) in catalog.summaries().filter(|(_, summary)| ancestry.covers(summary, second)) {
        let spans = if as_replica { &summary.replica_spans } else { &summary.spans };
        let Some((_, until)) = span_around(spans, second) else { continue };
        // A timeline that was abandoned, such as that of a rehearsal, must not hide the past of the latest one.
        let is_in_force = of_latest.covers(summary, second);
        // After that, the later timeline wins, and then the log whose run as a primary lasts longer: of two servers
        // that were primaries at once, the one that has stayed primary has the writes that were kept. Releases
        // before 0.3.0 took a silent log for a complete one, so their backups get no rank and come last.
        let rank = (!summary.is_of_earlier_release).then_some((
            is_in_force,
            summary.standing.timeline.number,
            until,
        ));
        ranked.push((rank, name));
    }
    ranked.sort_unstable();
    ranked.into_iter().rev().map(|(_, name)| Candidate { name, second: Some((second, as_replica)) }).collect()
}

impl Ancestry {
    fn of(catalog: &Catalog, timeline: Option<u32>) -> Result<Ancestry> {
        let Some(number) = timeline else { return Ok(Ancestry(None)) };
        let standings = catalog.standings();
        // The backups of a replica may not know where their timeline has branched off.
        let find = |number| {
            let timelines =
                standings.iter().map(|it| &it.timeline).filter(|timeline| timeline.number == number);
            timelines.min_by_key(|timeline| timeline.branch.is_none())
        };
        let missing =
            || BackupError::NotThere(format!("no backup is on timeline {number}. --list-backups shows them"));
        let mut branch = find(number).ok_or_else(missing)?.branch.as_ref();
        let mut until = u64::MAX;
        let mut limits = BTreeMap::from([(number, until)]);
        // An ancestor counts only up to the earliest fork on the way to it. The filter ends the walk if the indexes
        // name a cycle of parents.
        while let Some(fork) = branch.filter(|fork| !limits.contains_key(&fork.parent)) {
            until = until.min(fork.shared_until);
            limits.insert(fork.parent, until);
            branch = find(fork.parent).and_then(|parent| parent.branch.as_ref());
        }
        Ok(Ancestry(Some(limits)))
    }

    /// Whether what a backup has for this second belongs to the wanted history.
    fn covers(&self, summary: &Summary, second: u64) -> bool {
        let Some(limits) = &self.0 else { return true };
        let timeline = &summary.standing.timeline;
        // The log of a server that has joined the timeline still has the seconds that the restore has given up.
        let is_given_up =
            timeline.branch.as_ref().is_some_and(|it| it.shared_until < second && second < it.began);
        limits.get(&timeline.number).is_some_and(|until| second <= *until) && !is_given_up
    }
}

fn no_backup() -> BackupError {
    BackupError::NotThere("there is no backup here".to_owned())
}

fn with_advice(damage: &BackupError) -> BackupError {
    BackupError::Damaged(format!(
        "{damage}. --restore-to takes the name of any other backup that --list-backups shows"
    ))
}

/// Why no backup has this second.
fn refusal(catalog: &Catalog, ancestry: &Ancestry, second: u64) -> BackupError {
    if catalog.entries.is_empty() {
        return no_backup();
    }
    let summaries = || catalog.summaries().map(|(_, summary)| summary);
    let spans = merged(summaries().flat_map(|summary| summary.spans.iter().copied()).collect());
    let reason = if span_around(&spans, second).is_some() {
        "it is not in the history of that timeline".to_owned()
    } else if summaries().any(|summary| span_around(&summary.replica_spans, second).is_some()) {
        "only the log of a replica has it, which may have lacked writes of its primary. --accept-replica restores what \
         the replica had then"
            .to_owned()
    } else {
        nearest_seconds(&spans, second)
    };
    let mut why = format!("no backup has {}: {reason}", text(second));
    let earlier = catalog.summaries().filter(|(_, it)| it.made < second && ancestry.covers(it, it.made));
    if let Some((name, _)) = Order::of(earlier).newest() {
        why += &format!(". The last backup before it is restored with --restore-to {}", name.text);
    }
    match catalog.unreadable().next() {
        Some((_, damage)) => BackupError::Damaged(format!("{why}. {damage}")),
        None => BackupError::NotThere(why),
    }
}

fn nearest_seconds(spans: &[Span], second: u64) -> String {
    let before = spans.iter().rev().find(|span| span.1 < second);
    let after = spans.iter().find(|span| span.0 > second);
    match (before, after) {
        (None, None) => {
            "none has a primary's log with times, which 'aof-timestamp-enabled yes' writes".to_owned()
        }
        (None, Some(after)) => format!("the first second that can be restored is {}", text(after.0)),
        (Some(before), None) => format!("the last second that can be restored is {}", text(before.1)),
        (Some(before), Some(after)) => format!(
            "between {} and {} no primary was running, or its log was not backed up or has no times",
            text(before.1),
            text(after.0)
        ),
    }
}
