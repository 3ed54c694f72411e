//! Makes a backup: copies the files of the server, except for what the target already has.
//!
//! A backup builds on a *previous* one. If the base is still the same, only the new end of the log is copied. After
//! a rewrite, the backup also completes the previous log from the increments that the server has *kept*, so that
//! the seconds up to the rewrite can be restored.
//!
//! `standing` explains *timelines* and their *branches*, and `order` how they decide which backup is the newest.

use std::rc::Rc;

use futures_util::future::try_join;
use squall_node::check::{FileKind, SILENCE_SECONDS_MAX, log_began_at};

use crate::catalog::Catalog;
use crate::copy::{Copier, begins_with, is_same_base};
use crate::error::{BackupError, Result};
use crate::index::{Backup, Dataset, FORMAT, Sharding, Span, StoredFile, log_through};
use crate::names::IndexName;
use crate::order::{Order, PassedOver, replacing_timeline, sequence_ahead_of};
use crate::origin::{Origin, group_of};
use crate::pace::Pace;
use crate::repository::Repository;
use crate::source::{OpenFile, Source, SourceFiles};
use crate::standing::{Branch, Change, Standing, Timeline, restore_time_in};
use crate::summary::Summary;
use crate::upload::Uploader;
use crate::users::UserFiles;

/// A backup begins again if another process removes its pieces. Its own lease protects those of the next attempt.
pub(crate) const ATTEMPTS_MAX: usize = 3;
/// An increment of up to this size may hold only its opening notes, which can be equal on two servers. A longer one
/// has checksums, which tell it from that of another server with the same name and times.
const DISTINCT_INCREMENT_BYTES: u64 = 128;
/// Enough for the first line of an increment, which has the time at which it began.
const FIRST_LINE_BYTES: usize = 32;

/// A new backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Made {
    pub name: String,
    pub summary: Summary,
    /// What was written to the target, after compression.
    pub written_bytes: u64,
    /// Whether there is a log behind the snapshot.
    pub has_log: bool,
    /// The first second that the log has. A new log is some seconds old before one can be restored.
    pub begins: Option<u64>,
    /// The seconds between the previous backup and this one that neither can restore.
    pub gap: Option<Span>,
    /// Whether this is the first backup of its timeline, and there are earlier timelines.
    pub begins_timeline: bool,
    /// An earlier backup that has a newer state.
    pub behind: Option<String>,
    /// Why this backup does not have the newest state.
    pub passed_over: Option<PassedOver>,
    /// The previous backup, if this one can restore all that it can.
    pub(crate) supersedes: Option<IndexName>,
}

/// What a backup copies after the server has rewritten its log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Extent {
    /// The new base, and the log.
    Everything,
    /// Only the log, as the continuation of the previous backup. No backup is made unless there is a new base, and the log
    /// leads to it without a gap.
    LogBehindOldBase,
}

/// The backups that one process makes of one server.
pub(crate) struct Session<'a> {
    pub uploader: Uploader<'a>,
    pace: &'a Pace<'a>,
    pub catalog: Catalog,
    /// The backup that the next one builds on.
    pub previous: Option<(IndexName, Backup)>,
}

/// The datasets of one shard.
struct CopiedShard {
    datasets: Vec<Dataset>,
    /// Whether these datasets contain the whole last dataset of the previous backup.
    extends_previous: bool,
}

pub async fn back_up(repository: &Repository<'_>, source: &Source, pace: &Pace<'_>) -> Result<Made> {
    let mut session = Session::new(repository, pace);
    let made = session.back_up(source).await;
    // After a failure the lease stays, so that the next backup finds what this one has sent.
    if matches!(made, Ok(_) | Err(BackupError::Refused(_))) {
        session.uploader.lease.release(repository).await;
    }
    made
}

impl<'a> Session<'a> {
    pub fn new(repository: &'a Repository<'a>, pace: &'a Pace<'a>) -> Session<'a> {
        let uploader = Uploader::new(repository);
        Session { uploader, pace, catalog: Catalog::default(), previous: None }
    }

    pub async fn back_up(&mut self, source: &Source) -> Result<Made> {
        for _ in 0..ATTEMPTS_MAX {
            if let Some(made) = self.attempt(source, Extent::Everything).await? {
                return Ok(made);
            }
        }
        Err(pieces_were_removed(self.uploader.repository.name()))
    }

    /// None if no backup was made: the extent does not apply, or pieces were removed meanwhile.
    pub async fn attempt(&mut self, source: &Source, extent: Extent) -> Result<Option<Made>> {
        let repository = self.uploader.repository;
        // A source that cannot be read must leave no trace in the target.
        source.open_shards(repository.host).await?;
        let lease = Rc::clone(&self.uploader.lease);
        lease.hold_during(repository, Box::pin(self.copy_and_publish(source, extent))).await
    }

    async fn copy_and_publish(&mut self, source: &Source, extent: Extent) -> Result<Option<Made>> {
        let repository = self.uploader.repository;
        let disk = repository.host.disk();
        try_join(self.catalog.refresh(repository), self.uploader.prepare()).await?;
        self.find_previous(source).await?;
        // The sequence number is drawn before the files are opened. So the files are newer than those of all
        // backups that were complete by then.
        //
        // A backup of the log alone skips a number. The upload of the new base has begun earlier and may have drawn
        // the next one, but it has fewer writes, so it must come first in the order.
        let sequence =
            self.catalog.next_sequence().saturating_add(u64::from(extent == Extent::LogBehindOldBase));
        let (layout, shards) = source.open_shards(repository.host).await?;
        let branch = Branch::read(disk, source).await?;
        let origin = Origin::of(disk, source, &shards).await;
        let newest = self.origin_to_continue(&origin);
        let is_other_dataset = origin.replaces(newest, repository.name(), source.is_new_dataset)?;

        let mut backup = Backup::new(repository.host, shards[0].opened_at, origin, repository.key.is_some());
        backup.users = Some(UserFiles::read(disk, source).await?);
        backup.sharding = (layout.count > 1)
            .then(|| Sharding { layout: layout.to_string(), snapshot: source.snapshot.clone() });
        let previous = self.previous.as_ref().map(|(_, previous)| previous);
        // After a resharding, a folder of the same name holds other keys.
        let previous = previous.filter(|previous| previous.sharding == backup.sharding);
        // A previous backup with two datasets for a shard has seconds from before a rewrite. This backup does not
        // carry those over, and so cannot supersede it.
        let mut extends_previous = previous.is_some_and(|previous| previous.datasets.len() == shards.len());
        for (folder, files) in layout.folders().into_iter().zip(&shards) {
            let Some(copied) = self.copy_shard(source, folder, files, previous, extent).await? else {
                return Ok(None);
            };
            extends_previous &= copied.extends_previous;
            backup.datasets.extend(copied.datasets);
        }
        backup.standing = Standing::of(source, &shards, &backup, branch.as_ref());
        backup.standing.group = group_of(disk, source).await;
        // A restored server puts the time of the restore into its replication ids, and so passes it to its
        // replicas.
        let latest_id = backup.standing.ids().next().or(shards[0].header.id_without_offset.as_ref());
        let restored_at = latest_id.map_or(0, |id| restore_time_in(id));
        backup.standing.timeline = backup.standing.timeline_among(
            &self.catalog.standings(),
            branch,
            is_other_dataset,
            restored_at,
            backup.made,
        );
        if source.begins_timeline {
            backup.standing.timeline = self.next_timeline(&backup);
        } else if backup.standing.has_begun_timeline() && self.catalog.lacks_timeline_of(&backup) {
            // This is the first backup of a restored directory. Other servers may have been backed up with its data
            // already.
            backup.standing.timeline.adopted = self.catalog.adopted_by(&backup);
        }
        // A promoted server without replicas counts no offset. Its id still shows the promotion, which ranks this
        // backup above those of its former primary.
        if backup.standing.ids().next().is_none() {
            backup.standing.earlier_ids.extend(shards[0].header.id_without_offset.clone());
        }
        backup.standing.inherit_ids(&self.catalog.standings());
        // The remaining fields come from comparing this backup's summary with those of the earlier backups.
        let mut summary = Summary::of(&backup);
        summary.standing.last_change = Some(self.last_change(&summary, sequence));
        if let Some((name, newest)) = self.catalog.newest() {
            summary.standing.replaced_on = replacing_timeline(&summary, newest);
            summary.standing.behind = sequence_ahead_of(&summary, (name, newest));
        }
        backup.standing = summary.standing.clone();

        let Some(name) = self.uploader.publish(&backup, sequence).await? else { return Ok(None) };
        let mut made =
            Made::of(&name, &backup, summary, &mut self.catalog, self.uploader.written_bytes.take());
        // A backup of another timeline has other data for the same seconds, so this one neither continues nor
        // replaces it.
        if let Some((previous_name, previous)) = self.previous.replace((name, backup))
            && previous.standing.timeline == made.summary.standing.timeline
        {
            made.gap = gap_after(&previous, made.begins);
            made.supersedes = extends_previous.then_some(previous_name);
        }
        Ok(Some(made))
    }

    /// The origin of the newest backup, or that of another server with the same dataset if `own` continues it. The members of
    /// a group wrote their first bases under ids of their own, and a restored group has only that of one member.
    fn origin_to_continue(&self, own: &Origin) -> Option<&Origin> {
        let (_, newest) = self.catalog.newest()?;
        let id = newest.origin.dataset_ids.first();
        let origins = self.catalog.summaries().map(|(_, summary)| &summary.origin);
        let mut alike = origins.filter(|it| it.dataset_ids.first() == id && it.shard == newest.origin.shard);
        Some(alike.find(|it| !own.differs_from(it)).unwrap_or(&newest.origin))
    }

    /// `--new-timeline`: a timeline that continues the backup's own one, and comes after all others.
    fn next_timeline(&self, backup: &Backup) -> Timeline {
        let own = &backup.standing;
        // The servers whose histories the operator has given up must not join the new timeline through a common ancestor.
        let order = Order::of(self.catalog.summaries());
        let given_up = order.heads.iter().filter_map(|(_, head)| head.standing.ids().next());
        let branch = Branch {
            id: self.uploader.lease.session.clone(),
            parent: own.timeline.number,
            shared_until: backup.made,
            began: backup.made,
            inherited_ids: given_up.filter(|id| own.ids().next() != Some(id)).cloned().collect(),
            inherited_offset: None,
        };
        Timeline::after(&self.catalog.standings(), Some(branch), backup.made)
    }

    /// When the server's files have changed last, for the backup with this sequence number.
    fn last_change(&self, own: &Summary, sequence: u64) -> Change {
        let previous = self.catalog.summaries().rfind(|(_, it)| it.standing.server == own.standing.server);
        match previous {
            None => Change { after: 0, before: sequence },
            // The files are unchanged. A running server rarely looks like this, because even an idle one writes
            // time notes or the offsets of pings to its log.
            Some((name, it)) if it.base_mark == own.base_mark && it.log_bytes == own.log_bytes => {
                it.standing.last_change.unwrap_or(Change { after: 0, before: name.sequence })
            }
            Some((name, _)) => Change { after: name.sequence, before: sequence },
        }
    }

    /// Chooses the backup to build on: the last one of this server, or else the last one of any server.
    async fn find_previous(&mut self, source: &Source) -> Result<()> {
        let repository = self.uploader.repository;
        // The previous backup may be gone because somebody has emptied the target by hand. No collector has
        // announced that, so the known pieces cannot be trusted.
        if self.previous.take_if(|(name, _)| !self.catalog.entries.contains_key(name)).is_some() {
            self.uploader.forget_inventory();
            self.uploader.prepare().await?;
        }
        if self.previous.is_some() {
            return Ok(());
        }
        // Encrypted and plain backups name their pieces differently, and so cannot share any.
        let alike = || self.catalog.summaries().filter(|(_, it)| it.is_encrypted == repository.key.is_some());
        let own = alike().rfind(|(_, summary)| summary.standing.server == source.server);
        let Some((name, _)) = own.or_else(|| alike().next_back()) else { return Ok(()) };
        self.previous = match repository.load(name).await {
            // The previous backup only saves work. Without it, all files are read again.
            Err(BackupError::Damaged(_)) => None,
            loaded => loaded?.map(|backup| (name.clone(), backup)),
        };
        Ok(())
    }

    /// Copies the files of one shard. `None` if only the log is wanted, and it does not continue the previous
    /// backup.
    async fn copy_shard(
        &self,
        source: &Source,
        folder: String,
        files: &SourceFiles,
        previous: Option<&Backup>,
        extent: Extent,
    ) -> Result<Option<CopiedShard>> {
        let copier = Copier { uploader: &self.uploader, pace: self.pace };
        let old = previous.and_then(|previous| previous.last_datasets().find(|old| old.folder == folder));
        let has_old_base = match (&files.base, old.map(|old| &old.base)) {
            (Some(base), Some(Some(old_base))) => is_same_base(base, old_base).await?,
            (None, Some(None)) => true,
            _ => false,
        };
        let is_same_server = previous.is_some_and(|previous| previous.standing.server == source.server);
        // A rewrite has replaced the old base. The old log may be continued only if it is this server's own: a
        // short increment of another server can look the same, and its base does not fit these writes.
        let replaced = old.filter(|old| !has_old_base && (is_same_server || has_distinct_increment(old)));
        if extent == Extent::LogBehindOldBase {
            let Some(old) = replaced else { return Ok(None) };
            let continued = continue_log(&copier, old, files.kept.iter().chain(&files.increments)).await?;
            return Ok(
                continued.map(|dataset| CopiedShard { datasets: vec![dataset], extends_previous: true })
            );
        }

        // Earlier releases have checked no base, and have noted less about a log. So their files are read again.
        let known =
            old.filter(|_| has_old_base && previous.is_some_and(|previous| previous.format == FORMAT));
        let mut copied = CopiedShard { datasets: Vec::new(), extends_previous: known.is_some() };
        // If a loss of power has cut the log, the previous backup has writes that this one lacks, and has to stay.
        for file in known.iter().flat_map(|known| &known.increments) {
            copied.extends_previous &= position_of(file, &files.increments).await?.is_some();
        }
        let current = copy_dataset(&copier, folder, files, known).await?;
        if let Some(old) = replaced
            && let Some(mut completed) = continue_log(&copier, old, &files.kept).await?
        {
            completed.complete_until = complete_until(&completed, files).await?;
            copied.datasets.push(completed);
            copied.extends_previous = true;
        }
        copied.datasets.push(current);
        Ok(Some(copied))
    }
}

impl Made {
    /// Enters a backup that was published into the catalog, and describes it.
    pub(crate) fn of(
        name: &IndexName,
        backup: &Backup,
        summary: Summary,
        catalog: &mut Catalog,
        written_bytes: u64,
    ) -> Made {
        let number = backup.standing.timeline.number;
        let is_first = catalog.lacks_timeline_of(backup);
        catalog.entries.insert(name.clone(), Ok(summary.clone()));
        catalog.apply_adoptions();
        let order = Order::of(catalog.summaries());
        let newest = order.newest().map(|(newest, _)| newest);
        Made {
            name: name.text.clone(),
            summary,
            written_bytes,
            has_log: backup.datasets.iter().any(|dataset| dataset.manifest.is_some()),
            begins: backup.begins(),
            gap: None,
            begins_timeline: is_first && number > 1,
            behind: newest.filter(|newest| *newest < name).map(|newest| newest.text.clone()),
            passed_over: order.passed_over.get(name).cloned(),
            supersedes: None,
        }
    }
}

pub(crate) fn pieces_were_removed(target: &str) -> BackupError {
    BackupError::Failed(format!(
        "{target}: another process has removed pieces of this backup {ATTEMPTS_MAX} times, so no backup was made. The \
         clocks of the machines that back up there may differ by more than an hour"
    ))
}

/// The dataset as it is now. `known` is that of the previous backup, if it has the same base.
async fn copy_dataset(
    copier: &Copier<'_>,
    folder: String,
    files: &SourceFiles,
    known: Option<&Dataset>,
) -> Result<Dataset> {
    let kind = if files.manifest.is_some() { FileKind::Log } else { FileKind::Rdb };
    let base = match &files.base {
        Some(file) => Some(copier.copy_base(file, kind, known.and_then(|known| known.base.as_ref())).await?),
        None => None,
    };
    let known = known.map_or(&[][..], |known| &known.increments);
    let mut increments: Vec<StoredFile> = Vec::new();
    for (place, file) in files.increments.iter().enumerate() {
        // Each piece carries totals of the whole log up to its end. So a file's pieces can be reused only if the
        // files before it are unchanged.
        let known_file =
            known.get(place).filter(|_| log_through(&known[..place]) == log_through(&increments));
        increments.push(copier.copy_log(file, known_file, log_through(&increments)).await?);
    }
    Ok(Dataset { folder, manifest: files.manifest.clone(), base, increments, complete_until: 0 })
}

/// A dataset of the previous backup, with what these files add to its log. None if they do not continue it.
async fn continue_log<'f>(
    copier: &Copier<'_>,
    old: &Dataset,
    files: impl IntoIterator<Item = &'f OpenFile>,
) -> Result<Option<Dataset>> {
    let files: Vec<_> = files.into_iter().collect();
    let Some(place) = last_increment(old) else { return Ok(None) };
    let last = &old.increments[place];
    let Some(first) = position_of(last, files.iter().copied()).await? else { return Ok(None) };
    let mut increments = old.increments[..place].to_vec();
    // The server no longer has these files. If a piece of them is missing, the new backup would inherit the damage.
    if !copier.uploader.has_all(old.base.iter().chain(&increments).flat_map(|file| &file.pieces)) {
        return Ok(None);
    }
    for (number, file) in files[first..].iter().enumerate() {
        increments
            .push(copier.copy_log(file, (number == 0).then_some(last), log_through(&increments)).await?);
    }
    Ok(Some(Dataset { increments, complete_until: 0, ..old.clone() }))
}

/// The place of the increment that was being written. An empty one may have been prepared for a rewrite.
fn last_increment(dataset: &Dataset) -> Option<usize> {
    let written = dataset.increments.iter().rposition(|file| !file.pieces.is_empty());
    written.or((!dataset.increments.is_empty()).then_some(0))
}

fn has_distinct_increment(dataset: &Dataset) -> bool {
    last_increment(dataset).is_some_and(|place| dataset.increments[place].bytes() > DISTINCT_INCREMENT_BYTES)
}

/// Which of these files begins with what was copied.
async fn position_of<'f>(
    known: &StoredFile,
    files: impl IntoIterator<Item = &'f OpenFile>,
) -> Result<Option<usize>> {
    for (place, file) in files.into_iter().enumerate() {
        if begins_with(file, known).await? {
            return Ok(Some(place));
        }
    }
    Ok(None)
}

/// The last second that a replaced log covers, or zero if that is not known. Nothing was written between its end
/// and the beginning of the next log, provided that the server was running all that time.
async fn complete_until(replaced: &Dataset, files: &SourceFiles) -> Result<u64> {
    let Some(next) = files.increments.first() else { return Ok(0) };
    let Some(began) = log_began_at(&next.read(0, FIRST_LINE_BYTES).await?) else { return Ok(0) };
    // A server that notes its role also notes the time while it is idle. Without these notes it was not running.
    let log = replaced.log();
    // A log without roles, such as that of Redis, is silent while idle, so its silence has to be trusted.
    let is_unbroken = log.is_primary.is_none() || began <= log.newest + SILENCE_SECONDS_MAX;
    // The second in which the next log began may have writes in both logs.
    Ok(if is_unbroken { began.saturating_sub(1) } else { 0 })
}

/// The seconds after those of the previous backup, up to the first one of its successor.
fn gap_after(previous: &Backup, begins: Option<u64>) -> Option<Span> {
    let from = previous.spans(false).last().map(|span| span.1 + 1).or(previous.begins())?;
    let until = begins?.checked_sub(1)?;
    (from <= until).then_some((from, until))
}
