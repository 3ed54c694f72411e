//! Removes old backups, and then the pieces that no backup needs.
//!
//! `order` defines the terms. In short, a backup *leads* if it had the newest state when it was made, a *head* has
//! no known successor, and a *contender* is of a replaced server that clients may still use.

use std::collections::BTreeSet;
use std::str::FromStr;

use crate::catalog::names_in;
use crate::error::{BackupError, Result};
use crate::garbage::{announced, collect};
use crate::inventory::Inventory;
use crate::make::Made;
use crate::names::{INDEXES, IndexName, REMOVALS, is_session};
use crate::order::{Entry, Order};
use crate::repository::Repository;
use crate::survey::survey;

/// Retention by age keeps at least this many backups, however old they seem. Ages rest on clocks, and with fewer
/// backups a single jump of the clock would be the median gap of `count_within`.
const KEPT_BY_AGE_MIN: usize = 3;
const DAY_SECONDS: u64 = 24 * 3600;

/// Which backups stay. Only backups that lack no piece count. The rule is applied once to all of them, and once to
/// those that lead, so that a stale replica cannot push out the backups of its primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Keep {
    /// The last backups, up to this number.
    Count(usize),
    /// The backups that were made within this many seconds before the last one.
    Seconds(u64),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Removed {
    pub backups: usize,
    pub pieces: usize,
    pub bytes: u64,
}

/// Removes the backups that `made` has made needless.
pub async fn remove_old(repository: &Repository<'_>, keep: Keep, made: &Made) -> Result<Removed> {
    let name = IndexName::parse(&made.name)
        .ok_or_else(|| BackupError::Failed(format!("{} is no backup", made.name)))?;
    remove_up_to(repository, Some(keep), Some(&name), None).await
}

/// Removes old backups without making one, so it also works on a target that is full.
pub async fn prune(repository: &Repository<'_>, keep: Keep) -> Result<Removed> {
    remove_up_to(repository, Some(keep), None, None).await
}

/// The names of the backups that [`prune`] would remove.
pub async fn plan_pruning(repository: &Repository<'_>, keep: Keep) -> Result<Vec<String>> {
    match last_confirmed(repository).await? {
        Some(last) => old_backups(repository, keep, &last).await,
        None => Ok(Vec::new()),
    }
}

/// The last backup none of whose pieces is about to be removed. A later one will be withdrawn by the process that is making
/// it, so it must not take the place of an earlier one.
async fn last_confirmed(repository: &Repository<'_>) -> Result<Option<IndexName>> {
    let mut names = names_in(repository).await?;
    let records = repository.list(REMOVALS, is_session).await?;
    let announced = announced(repository, &records).await?;
    // With `--exclusive`, no process is left that could withdraw its backup.
    if announced.is_empty() || repository.is_exclusive {
        return Ok(names.pop_last());
    }
    let mut inventory = Inventory::read(repository).await?;
    inventory.forget(&announced);
    while let Some(name) = names.pop_last() {
        let backup = repository.load(&name).await?;
        if backup.is_some_and(|backup| backup.pieces().all(|piece| inventory.defect_of(piece).is_none())) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// `own` is a backup that the caller has just made. `own_session` is a session of the caller that uploads nothing more.
pub(crate) async fn remove_up_to(
    repository: &Repository<'_>,
    keep: Option<Keep>,
    own: Option<&IndexName>,
    own_session: Option<&str>,
) -> Result<Removed> {
    let mut old = Vec::new();
    if let Some(keep) = keep {
        old = match own {
            Some(own) => old_backups(repository, keep, own).await?,
            None => plan_pruning(repository, keep).await?,
        };
        repository.remove_all(INDEXES, old.iter()).await?;
        // After a loss of power, no index may return without its pieces.
        repository.finish().await?;
    }
    let pieces = collect(repository, own_session).await?;
    Ok(Removed { backups: old.len(), pieces: pieces.len(), bytes: pieces.values().sum() })
}

/// The names of the backups that may be removed. `own` is the last backup that is known to be complete.
async fn old_backups(repository: &Repository<'_>, keep: Keep, own: &IndexName) -> Result<Vec<String>> {
    let (catalog, lacking) = survey(repository).await?;
    // Later backups are neither counted nor removed. They may still be withdrawn, and two processes must not remove
    // each other's backups.
    let is_good = |name: &IndexName| name <= own && !lacking.contains_key(name);
    let good: Vec<_> = catalog.summaries().filter(|(name, _)| is_good(name)).collect();
    let order = Order::of(good.iter().copied());
    let recent = keep.of(&good);
    // Nothing is removed until an intact backup has fallen out of `keep`. Up to then even damaged ones stay,
    // because a later backup may still repair them.
    let Some((first_recent, _)) = recent.first().filter(|_| recent.len() < good.len()) else {
        return Ok(Vec::new());
    };
    // Any of the heads and contenders may have the only copy of the newest writes.
    let contenders = order.contenders();
    let protected = keep.of(&order.leading).iter().chain(&order.heads).chain(&contenders);
    let mut protected: BTreeSet<&IndexName> = protected.map(|(name, _)| *name).collect();
    // If only stale backups can be read, the newest state is behind an index that its owner may yet retrieve.
    if let Some((_, newest)) = order.newest() {
        protected.extend(catalog.unreadable_ahead_of(newest).into_iter().map(|(name, _)| name));
    }
    // An index that cannot be read could change which backups lead.
    for (name, summary) in catalog.entries.range(*first_recent..) {
        if let Err(damage) = summary {
            return Err(BackupError::Damaged(format!(
                "{damage}. Nothing is removed while {} is there",
                name.path()
            )));
        }
    }
    let older = catalog.entries.range(..*first_recent).map(|(name, _)| name);
    Ok(older.filter(|name| !protected.contains(name)).map(|name| name.text.clone()).collect())
}

impl FromStr for Keep {
    type Err = String;

    /// Reads the value of `--keep`.
    fn from_str(text: &str) -> std::result::Result<Keep, String> {
        let days = text.strip_suffix('d');
        match days.unwrap_or(text).parse::<u32>() {
            Ok(number) if number > 0 && days.is_some() => Ok(Keep::Seconds(u64::from(number) * DAY_SECONDS)),
            Ok(number) if number > 0 => Ok(Keep::Count(number as usize)),
            _ => Err(format!("--keep {text}: write a number of backups like '7', or of days like '30d'")),
        }
    }
}

impl Keep {
    /// The end of `backups` that stays.
    fn of<'a, 'b>(self, backups: &'a [Entry<'b>]) -> &'a [Entry<'b>] {
        let count = match self {
            Keep::Count(count) => count.max(1),
            Keep::Seconds(seconds) => {
                let times: Vec<u64> = backups.iter().map(|(_, summary)| summary.made).collect();
                count_within(&times, seconds).max(KEPT_BY_AGE_MIN)
            }
        };
        &backups[backups.len().saturating_sub(count)..]
    }
}

/// How many of the last of these times lie within `seconds` of the last one.
///
/// A clock that jumps ahead would make all earlier backups look old. So the gap between two backups counts as at
/// most a day, or as the median gap if that is longer.
fn count_within(times: &[u64], seconds: u64) -> usize {
    let Some((last, earlier)) = times.split_last() else { return 0 };
    let mut earliest = *last;
    let mut gaps = Vec::new();
    for time in earlier.iter().rev() {
        // A clock that was set back gives a gap of zero, and the time that it repeats is counted only once.
        gaps.push(earliest.saturating_sub(*time));
        earliest = earliest.min(*time);
    }
    let mut sorted = gaps.clone();
    sorted.sort_unstable();
    let usual_gap = sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or(0);
    let gap_max = usual_gap.max(DAY_SECONDS);
    let ages = gaps.iter().scan(0, |age: &mut u64, gap| {
        *age += gap.min(&gap_max);
        Some(*age)
    });
    // The last backup itself has no gap, and always counts.
    1 + ages.take_while(|age| *age <= seconds).count()
}
