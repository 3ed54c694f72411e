//! Replaces many files at once. The journal lists steps that can be repeated, and a start first completes them.
//!
//! While new files are written under temporary names, its steps remove these. The commit is one rename: it brings the
//! journal whose steps put the new files in place and remove the old ones. These steps write no data.

use std::collections::BTreeSet;

use squall_net::Disk;
use squall_node::resharding::Layout;

use super::files::{self, about, found, join, parent};

const HEADER: &str = "version 1\n";

/// What is to happen to the files, by their paths within `dir`.
#[derive(Default)]
pub(super) struct Change {
    /// The caller writes each to its [`temporary`] name.
    pub written: Vec<String>,
    pub removed: Vec<String>,
    /// These move to the same path within `aside`.
    pub kept: Vec<String>,
    pub aside: String,
    /// To be created even if they get no file.
    pub folders: Vec<String>,
}

pub(super) fn temporary(path: &str) -> String {
    format!("{path}.next.tmp")
}

impl Change {
    /// Publishes the journal that removes the temporary files after a crash, and creates the folders.
    pub async fn begin(&self, disk: &impl Disk) -> Result<(), String> {
        // Tabs and line breaks separate the journal's fields and steps, so such a name would be read back
        // wrongly.
        if let Some(path) =
            self.written.iter().chain(&self.removed).chain(&self.kept).find(|it| it.contains(['\t', '\n']))
        {
            return Err(format!("{path:?}: the name has a tab or a line break"));
        }
        publish(disk, self.written.iter().map(|path| format!("remove\t{}\n", temporary(path)))).await?;
        sync(disk, ["."]).await?;
        create_folders(
            disk,
            self.folders.iter().map(String::as_str).chain(self.written.iter().map(|it| parent(it))),
        )
        .await
    }

    /// After an error the old files hold. In either case [`complete`] follows.
    pub async fn commit(&self, disk: &impl Disk) -> Result<(), String> {
        let targets: Vec<String> = self.kept.iter().map(|path| join(&self.aside, path)).collect();
        create_folders(disk, targets.iter().map(|path| parent(path))).await?;
        sync(disk, self.written.iter().map(|path| parent(path))).await?;
        let kept = self.kept.iter().zip(&targets).map(|(from, to)| format!("keep\t{from}\t{to}\n"));
        let written = self.written.iter().map(|path| format!("rename\t{}\t{path}\n", temporary(path)));
        // Removals come last. If a new file takes the name of an old one, removing that name would delete the
        // new file.
        let removed = self.removed.iter().chain(&self.kept).filter(|path| !self.written.contains(path));
        publish(disk, kept.chain(written).chain(removed.map(|path| format!("remove\t{path}\n")))).await
    }
}

async fn publish(disk: &impl Disk, steps: impl Iterator<Item = String>) -> Result<(), String> {
    let path = temporary(Layout::JOURNAL);
    let text = HEADER.to_owned() + &steps.collect::<String>();
    // A loss of power within a rename may leave this as a second name of the journal.
    found(&path, disk.remove(&path).await)?;
    if let Err(reason) = files::write(disk, &path, text.clone().into()).await {
        let _ = disk.remove(&path).await;
        return Err(reason);
    }
    let renamed = disk.rename(&path, Layout::JOURNAL).await.map_err(about(&path));
    // A rename can take effect although the disk reports an error. The new steps will then be taken, so the
    // caller must not go on as if the old files held.
    if renamed.is_err()
        && files::read(disk, Layout::JOURNAL).await?.is_some_and(|stored| stored == text.as_bytes())
    {
        return Ok(());
    }
    renamed
}

/// Takes the steps of the journal. False if there is none.
pub(super) async fn complete(disk: &impl Disk) -> Result<bool, String> {
    let Some(text) = files::read(disk, Layout::JOURNAL).await? else { return Ok(false) };
    let unknown = || format!("{}: it is damaged, or a newer release has written it", Layout::JOURNAL);
    let steps = str::from_utf8(&text).ok().and_then(|text| text.strip_prefix(HEADER)).ok_or_else(unknown)?;
    sync(disk, ["."]).await?;
    // A step may find its file missing, because an earlier attempt took that step before it crashed.
    let mut changed = Vec::new();
    for step in steps.lines() {
        let words: Vec<&str> = step.split('\t').collect();
        match words[..] {
            ["remove", path] => _ = found(path, disk.remove(path).await)?,
            ["rename", from, to] => _ = found(from, disk.rename(from, to).await)?,
            ["keep", from, to] => {
                // If `to` exists, an earlier attempt has set the old file aside. `from` may be a new file by
                // now, which would overwrite the old one and be missing from its own place.
                if !files::exists(disk, to).await? {
                    found(from, disk.rename(from, to).await)?;
                }
                sync(disk, [parent(to)]).await?;
            }
            _ => return Err(unknown()),
        }
        changed.push(parent(words[1]));
    }
    sync(disk, changed).await?;
    for path in [&temporary(Layout::JOURNAL), Layout::JOURNAL] {
        found(path, disk.remove(path).await)?;
    }
    sync(disk, ["."]).await.map(|()| true)
}

async fn create_folders(disk: &impl Disk, folders: impl Iterator<Item = &str>) -> Result<(), String> {
    let mut all = BTreeSet::new();
    for mut folder in folders {
        // Ancestors are needed too, up to `dir` or to one that is already listed. The set sorts each folder
        // before those within it.
        while !["", "."].contains(&folder) && all.insert(folder) {
            folder = parent(folder);
        }
    }
    for folder in &all {
        disk.create_dir(folder).await.map_err(about(folder))?;
    }
    sync(disk, all.into_iter().map(parent)).await
}

async fn sync(disk: &impl Disk, folders: impl IntoIterator<Item = &str>) -> Result<(), String> {
    for folder in BTreeSet::from_iter(folders) {
        found(folder, disk.sync_dir(folder).await)?;
    }
    Ok(())
}
