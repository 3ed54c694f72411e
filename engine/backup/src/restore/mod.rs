//! Restores a dataset into an empty directory. A server refuses to start there until everything is in place. A restore
//! that was interrupted goes on where it stopped: what is already there is compared with the backup.
//!
//! `files` writes the files of one shard, and reads them back. `expired` keeps the keys that have expired since. `syncs` makes
//! files durable meanwhile. `flushes` chooses the flush to undo. `load` counts the restored keys.

mod expired;
mod files;
mod flushes;
mod load;
mod syncs;

use std::io::ErrorKind;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use squall_clock::UnixMs;
use squall_node::check::{LogStop, nodes_conf_with};
use squall_node::resharding::Layout;

use crate::choice::{Alternatives, Chosen, RestorePoint, RestoreRequest, choose};
use crate::error::{About, BackupError, Result};
use crate::host::DynDisk;
use crate::index::{Dataset, FORMAT};
use crate::lease::Lease;
use crate::origin::Origin;
use crate::pace::Pace;
use crate::read::PieceReader;
use crate::repository::Repository;
use crate::source::read_small_file;
use crate::standing::{BRANCH_FILE, Branch};
use crate::target::folder::create_durable_dir;
use crate::users::UserFiles;
use files::{ShardRestore, write_whole};
pub use flushes::Flushes;
use flushes::choose_flush;
pub(crate) use load::{count_keys, load_parts};

/// What was restored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Restored {
    /// The backup that it came from, and the timeline of that.
    pub backup: String,
    pub timeline: u32,
    /// The second at whose end the log was cut.
    pub second: Option<u64>,
    /// That second is from the log of a replica.
    pub is_of_replica: bool,
    pub bytes: u64,
    /// The manifest, relative to the directory. None for an RDB file alone, whose name is `snapshot`.
    pub manifest: Option<String>,
    pub snapshot: Option<String>,
    /// Writes of the log that were restored.
    pub commands: u64,
    pub left_out: LeftOut,
    /// Keys that had expired in whole or in part, and were kept.
    pub kept_keys: u64,
    /// None if the backup was made without a look at the files of users.
    pub users: Option<UserFiles>,
    pub origin: Origin,
    pub layout: Layout,
    pub alternatives: Alternatives,
    /// Only with `--before-flush`.
    pub flushes: Option<Flushes>,
}

impl Restored {
    /// Whether the restore writes a nodes.conf, with which the node claims its slots.
    ///
    /// Only the slots at the end of the backup are known. If writes were left out, one of them may have brought a
    /// slot. The node would claim it without its keys, and its earlier owner would delete them.
    pub fn has_nodes_conf(&self) -> bool {
        !self.origin.slots.is_empty() && self.left_out.commands == 0
    }
}

/// Writes of the backup that are later than what was asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LeftOut {
    pub commands: u64,
    /// The latest second in the log.
    pub newest: u64,
}

/// Says what is being restored. The file is there until everything else is, and no server starts beside it.
pub const NOTE: &str = "restore-under-way";
/// A new file system has this folder.
const OF_FILE_SYSTEM: &str = "lost+found";

/// The content of that file.
#[derive(Serialize, Deserialize)]
struct Note {
    request: RestoreRequest,
    backup: String,
    /// For each shard, the hash that tells its base from other snapshots: `StoredFile::mark`.
    bases: Vec<Option<String>>,
}

/// What is restored of a backup.
struct Plan {
    chosen: Chosen,
    /// One for each shard, with the place where its log ends.
    datasets: Vec<(Dataset, Option<LogStop>)>,
    layout: Layout,
    flushes: Option<Flushes>,
}

pub async fn restore(
    repository: &Repository<'_>,
    directory: &str,
    request: &RestoreRequest,
    pace: &Pace<'_>,
) -> Result<Restored> {
    let earlier = interrupted(repository.host.disk(), directory, request).await?;
    let lease = Lease::for_restore(repository.host);
    let restored = async {
        let plan = plan(repository, request, earlier.as_ref()).await?;
        let restored = carry_out(repository, directory, request, &plan, &lease, pace).await;
        let name = &plan.chosen.name;
        // Retention removes an index before its pieces, so missing pieces are no damage if the index is gone.
        if matches!(restored, Err(BackupError::Damaged(_))) && repository.get(&name.path()).await?.is_none() {
            return Err(BackupError::Failed(format!(
                "backup {} was removed while it was restored. Try again",
                name.text
            )));
        }
        restored
    };
    lease.protect(repository, Box::pin(restored)).await
}

/// `--dry-run`: what [`restore`] would restore, without writing anything. The size is that of the uncut files, and no
/// writes are counted.
pub async fn plan_restore(
    repository: &Repository<'_>,
    directory: &str,
    request: &RestoreRequest,
) -> Result<Restored> {
    let earlier = interrupted(repository.host.disk(), directory, request).await?;
    let plan = plan(repository, request, earlier.as_ref()).await?;
    Ok(Restored { bytes: plan.bytes(), ..plan.describe() })
}

/// Chooses what to restore. `earlier` is the note of an interrupted restore with the same request.
async fn plan(repository: &Repository<'_>, request: &RestoreRequest, earlier: Option<&Note>) -> Result<Plan> {
    let fresh = match choose(repository, request, false).await {
        Ok(chosen) => Plan::of(repository, chosen, request).await,
        Err(error) => Err(error),
    };
    // A continuous backup may have replaced its index since the interruption. If today's choice has the same bases,
    // the files that were written still fit it. Otherwise the restore has to go on with the backup that it began
    // with.
    let Some(earlier) = earlier.filter(|it| !fresh.as_ref().is_ok_and(|plan| plan.bases() == it.bases))
    else {
        return fresh;
    };
    let by_name = RestoreRequest::to(RestorePoint::Backup(earlier.backup.clone()));
    let mut chosen = choose(repository, &by_name, false).await.map_err(|error| match error {
        BackupError::NotThere(_) => BackupError::NotThere(format!(
            "backup {} is gone, which the restore has begun with. Empty the directory to restore another one",
            earlier.backup
        )),
        other => other,
    })?;
    if let RestorePoint::Second(second) = request.point {
        // A choice by name has no second, so the cut is found again. A primary's log is preferred, as in `choose`.
        let mut roles = [false, true].into_iter().filter(|as_replica| !as_replica || request.accepts_replica);
        let role = roles.find(|as_replica| chosen.backup.datasets_at(second, *as_replica).is_some());
        chosen.second = role.map(|as_replica| (second, as_replica));
    }
    Plan::of(repository, chosen, request).await
}

impl Plan {
    async fn of(repository: &Repository<'_>, chosen: Chosen, request: &RestoreRequest) -> Result<Plan> {
        let Chosen { name, backup, second, inventory, .. } = &chosen;
        let mut flushes = None;
        let mut datasets = Vec::new();
        if let Some((second, as_replica)) = *second {
            let stop = LogStop::AfterSecond { second, as_replica };
            let found = backup.datasets_at(second, as_replica).unwrap_or_default();
            datasets.extend(found.into_iter().map(|dataset| (dataset, Some(stop))));
        } else if request.before_flush {
            let key = repository.key_of(backup);
            let reader = PieceReader { repository, inventory, backup: &name.text, key };
            for of_shard in backup.by_shard() {
                let (dataset, found) = choose_flush(&reader, of_shard, request.flush).await?;
                datasets.push((dataset.clone(), Some(LogStop::BeforeFlush(found.all[found.chosen].number))));
                flushes = Some(found);
            }
        } else {
            datasets.extend(backup.last_datasets().map(|dataset| (dataset.clone(), None)));
        }
        let layout =
            backup.sharding.as_ref().map_or(Ok(Layout::SINGLE), |it| Layout::parse(it.layout.as_bytes()));
        let folders = || datasets.iter().map(|(dataset, _)| &dataset.folder);
        // Each shard needs exactly one dataset. Otherwise a server would start without a part of its keys.
        let Some(layout) = layout.ok().filter(|layout| layout.folders().iter().eq(folders())) else {
            return Err(BackupError::Damaged(format!(
                "backup {}: its shards do not fit its layout",
                name.text
            )));
        };
        Ok(Plan { chosen, datasets, layout, flushes })
    }

    /// The size of the files before any log is cut.
    fn bytes(&self) -> u64 {
        self.datasets.iter().flat_map(|(dataset, _)| dataset.files()).map(|file| file.bytes()).sum()
    }

    fn bases(&self) -> Vec<Option<String>> {
        self.datasets.iter().map(|(dataset, _)| dataset.base.as_ref().map(|base| base.mark.clone())).collect()
    }

    /// The result before any file is written.
    fn describe(&self) -> Restored {
        let Chosen { name, backup, second, .. } = &self.chosen;
        let (first, _) = &self.datasets[0];
        Restored {
            backup: name.text.clone(),
            timeline: backup.standing.timeline.number,
            second: second.map(|(second, _)| second),
            is_of_replica: second.is_some_and(|(_, as_replica)| as_replica),
            bytes: 0,
            manifest: first.manifest.clone(),
            snapshot: first.base.as_ref().filter(|_| first.manifest.is_none()).map(|base| base.name.clone()),
            commands: 0,
            left_out: LeftOut::default(),
            kept_keys: 0,
            users: backup.users.clone(),
            origin: backup.origin.clone(),
            layout: self.layout.clone(),
            alternatives: self.chosen.alternatives.clone(),
            flushes: self.flushes.clone(),
        }
    }
}

async fn carry_out(
    repository: &Repository<'_>,
    directory: &str,
    request: &RestoreRequest,
    plan: &Plan,
    lease: &Lease,
    pace: &Pace<'_>,
) -> Result<Restored> {
    let host = repository.host;
    let disk = host.disk();
    let Chosen { name, backup, inventory, .. } = &plan.chosen;
    let mut restored = plan.describe();
    create_durable_dir(disk, directory).await.about(directory)?;
    let note = Note { request: request.clone(), backup: name.text.clone(), bases: plan.bases() };
    write_whole(disk, &format!("{directory}/{NOTE}"), json(&note)).await?;
    disk.sync_dir(directory).await.about(directory)?;
    if let Some(sharding) = &backup.sharding {
        prepare_shards(disk, directory, &restored, &sharding.snapshot).await?;
    }
    pace.expect(plan.bytes());
    let key = repository.key_of(backup);
    let reader = PieceReader { repository, inventory, backup: &name.text, key };
    // The last second that the new timeline shares with that of the backup.
    let mut shared_until = restored.second.unwrap_or(backup.made);
    for (dataset, stop) in &plan.datasets {
        let folder = if backup.sharding.is_some() {
            format!("{directory}/{}", dataset.folder)
        } else {
            directory.to_owned()
        };
        let mut shard = ShardRestore::new(&reader, &folder, pace);
        // Earlier releases copied a base without a look at it.
        shard.checks_base = backup.format < FORMAT;
        let cut = shard.write(dataset, *stop).await?;
        let log = dataset.log();
        let commands = cut.as_ref().map_or(log.commands, |cut| cut.commands);
        // The restored state is from the beginning of this second or later. Keys that had expired before it stay
        // expired, even with `--keep-expired`.
        let moment = match (restored.second, &cut) {
            (Some(second), _) => second + 1,
            (None, Some(cut)) => cut.newest,
            (None, None) => backup.standing.written,
        };
        // A cut without a second undoes a flush. The second of that flush ends differently on the two timelines, so
        // they share only the one before it. `moment` is zero if the log has no times.
        if restored.second.is_none() && cut.is_some() && moment > 0 {
            shared_until = shared_until.min(moment - 1);
        }
        if request.keeps_expired {
            restored.kept_keys += shard.keep_expired(dataset, UnixMs(moment.saturating_mul(1_000))).await?;
        }
        shard.publish(dataset).await?;
        restored.bytes += shard.bytes;
        restored.commands += commands;
        restored.left_out.commands += log.commands - commands;
        restored.left_out.newest = restored.left_out.newest.max(log.newest);
    }
    let branch = Branch {
        id: lease.session.clone(),
        parent: restored.timeline,
        shared_until,
        began: host.now().unix_seconds(),
        inherited_ids: backup.standing.ids().cloned().collect(),
        inherited_offset: backup.standing.position.as_ref().map(|(_, offset)| *offset),
    };
    write_whole(disk, &format!("{directory}/{BRANCH_FILE}"), json(&branch)).await?;
    if let Some(sharding) = &backup.sharding {
        write_whole(disk, &format!("{directory}/{}", Layout::FILE), sharding.layout.clone().into()).await?;
    }
    for file in backup.users.iter().flat_map(UserFiles::all) {
        write_whole(disk, &format!("{directory}/{}", file.name), file.content()?).await?;
    }
    if restored.has_nodes_conf() {
        let text = nodes_conf_with(&restored.origin.slots, repository.salt(), host.now());
        write_whole(disk, &format!("{directory}/nodes.conf"), text.into()).await?;
    }
    // Removing the note lets a server start, so everything else has to be durable first.
    disk.sync_dir(directory).await.about(directory)?;
    disk.remove(&format!("{directory}/{NOTE}")).await.about(directory)?;
    disk.sync_dir(directory).await.about(directory)?;
    Ok(restored)
}

/// Creates the folders and the placeholders, under a layout with which no server starts.
async fn prepare_shards(
    disk: &dyn DynDisk,
    directory: &str,
    restored: &Restored,
    snapshot: &str,
) -> Result<()> {
    write_whole(disk, &format!("{directory}/{}", Layout::FILE), Layout::RESTORING.into()).await?;
    for name in restored.manifest.as_deref().into_iter().chain([snapshot]) {
        let path = format!("{directory}/{name}");
        let folder = path.rsplit_once('/').map_or(directory, |(folder, _)| folder);
        disk.create_dir(folder).await.about(folder)?;
        write_whole(disk, &path, Layout::PLACEHOLDER.into()).await?;
        disk.sync_dir(folder).await.about(folder)?;
    }
    for folder in restored.layout.folders() {
        disk.create_dir(&format!("{directory}/{folder}")).await.about(directory)?;
    }
    disk.sync_dir(directory).await.about(directory)
}

/// The note of the same restore, if that was interrupted in this directory. `None` if the directory is empty or
/// missing. Any other content is refused.
async fn interrupted(disk: &dyn DynDisk, directory: &str, request: &RestoreRequest) -> Result<Option<Note>> {
    let names = match disk.list(directory).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        names => names.about(directory)?,
    };
    // A restore that was killed while it wrote its note has written nothing else.
    let is_content = |name: &&String| *name != OF_FILE_SYSTEM && **name != files::unfinished(NOTE);
    let Some(first) = names.iter().find(is_content) else { return Ok(None) };
    let failed = |why: &str| BackupError::Failed(format!("{directory} {why}"));
    let Some(text) = read_small_file(disk, &format!("{directory}/{NOTE}")).await? else {
        return Err(failed(&format!("is not empty: it has {first}. A restore never overwrites anything")));
    };
    match serde_json::from_slice::<Note>(&text) {
        Ok(note) if note.request == *request => Ok(Some(note)),
        _ => Err(failed(
            "has a part of another restore. Empty it, or repeat that restore with the same options",
        )),
    }
}

fn json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("these types have a form in JSON").into()
}

/// Why no server may start in this directory, if a restore into it is not finished. The server would start empty, and its
/// own files would later hide or replace the restored ones.
#[allow(clippy::disallowed_methods, reason = "a process asks this before it has a host")]
pub fn unfinished_restore(directory: &std::path::Path) -> Option<String> {
    directory.join(NOTE).exists().then(|| {
        format!(
            "a restore into '{}' is not finished. Run it again, or empty the directory",
            directory.display()
        )
    })
}
