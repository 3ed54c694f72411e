//! The backups of a target, and which one of them has a certain second.

use std::collections::BTreeMap;

use crate::error::{About, BackupError, Result};
use crate::index::{Backup, Piece, Span, merged};
use crate::origin::Origin;
use crate::target::{DAMAGED, INDEXES, PIECES, Target};

/// The names of all backups, the oldest first.
pub struct Catalog {
    names: Vec<String>,
}

/// One backup, as a list shows it.
pub struct Listed {
    pub name: String,
    /// An error says what is missing or damaged.
    pub content: Result<Content>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Content {
    /// The size of all its files.
    pub bytes: u64,
    /// The seconds that it can restore, besides its end.
    pub spans: Vec<Span>,
    pub origin: Origin,
}

/// An index of a hundred terabytes.
const INDEX_BYTES_MAX: u64 = 4 << 30;

impl Catalog {
    pub async fn read<T: Target>(target: &T) -> Result<Catalog> {
        let found = target.list(INDEXES).await.about(target.name())?;
        Ok(Catalog { names: found.into_keys().collect() })
    }

    /// Leaves only the backup that an interrupted restore has begun with.
    pub(crate) fn retain(&mut self, name: &str) -> Result<()> {
        self.names.retain(|other| other == name);
        match self.names.is_empty() {
            false => Ok(()),
            true => Err(BackupError::NotThere(format!(
                "backup {name} is gone, which the restore has begun with. Empty the directory to restore another one"
            ))),
        }
    }

    pub fn names(&self) -> &[String] {
        &self.names
    }

    pub async fn load<T: Target>(&self, target: &T, name: &str) -> Result<Backup> {
        let text = target.get(&format!("{INDEXES}/{name}"), INDEX_BYTES_MAX).await;
        Backup::parse(name, &text.about(&format!("backup {name}"))?)
    }

    /// A backup whose pieces are all there. They are looked for, but not read: `verify` does that.
    pub(crate) async fn load_whole<T: Target>(
        &self,
        target: &T,
        pieces: &Pieces,
        name: &str,
    ) -> Result<Backup> {
        let backup = self.load(target, name).await?;
        pieces.check(name, &backup)?;
        Ok(backup)
    }

    /// The newest backup that can be read.
    pub(crate) async fn newest<T: Target>(&self, target: &T) -> Option<Backup> {
        for name in self.names.iter().rev() {
            if let Ok(backup) = self.load(target, name).await {
                return Some(backup);
            }
        }
        None
    }

    /// All backups.
    pub async fn list<T: Target>(&self, target: &T) -> Result<Vec<Listed>> {
        let pieces = Pieces::of(target).await?;
        let mut listed = Vec::new();
        for name in &self.names {
            let backup = self.load_whole(target, &pieces, name).await;
            let content = backup.map(|backup| Content {
                bytes: backup.bytes(),
                spans: backup.spans(),
                origin: backup.origin,
            });
            listed.push(Listed { name: name.clone(), content });
        }
        Ok(listed)
    }

    /// The newest backup of a cluster, or the last one up to a second.
    pub(crate) async fn choose_cluster<T: Target>(
        &self,
        target: &T,
        second: Option<u64>,
    ) -> Result<(String, Backup)> {
        for name in self.names.iter().rev() {
            let backup = self.load(target, name).await?;
            if backup.shards.is_empty() {
                return Err(BackupError::Failed(format!(
                    "backup {name} is of one server: restore it with --dir"
                )));
            }
            if second.is_none_or(|second| backup.made <= second) {
                Pieces::of(target).await?.check(name, &backup)?;
                return Ok((name.clone(), backup));
            }
        }
        let until = second.map(|second| format!(" up to {}", crate::command::time::text(second)));
        Err(BackupError::NotThere(format!("there is no backup here{}", until.unwrap_or_default())))
    }

    /// The backup to restore a second from, or the newest state: the one with the shortest log before it. It is returned
    /// with one dataset for each shard.
    pub(crate) async fn choose<T: Target>(
        &self,
        target: &T,
        second: Option<u64>,
    ) -> Result<(String, Backup)> {
        let Some(newest) = self.names.last() else {
            return Err(BackupError::NotThere("there is no backup here".to_owned()));
        };
        if self.load(target, newest).await.is_ok_and(|backup| !backup.shards.is_empty()) {
            return Err(BackupError::Failed(format!(
                "backup {newest} is of a whole cluster: restore it into a running one, with --cluster HOST:PORT"
            )));
        }
        let pieces = Pieces::of(target).await?;
        let Some(second) = second else {
            let backup = self.load_whole(target, &pieces, newest).await.map_err(|error| match error {
                BackupError::Damaged(what) => {
                    BackupError::Damaged(format!("{what}. A time restores from an earlier backup"))
                }
                other => other,
            })?;
            let none = || BackupError::Damaged(format!("backup {newest}: it is empty"));
            return Ok((newest.clone(), backup.at(None).ok_or_else(none)?));
        };
        let mut damage = None;
        let mut spans = Vec::new();
        for name in self.names.iter().rev() {
            match self.load_whole(target, &pieces, name).await {
                Ok(backup) => {
                    if let Some(chosen) = backup.at(Some(second)) {
                        return Ok((name.clone(), chosen));
                    }
                    spans.extend(backup.spans());
                }
                Err(error) => damage = damage.or(Some(error)),
            }
        }
        spans.sort_unstable();
        Err(refusal(second, &merged(spans), damage))
    }
}

/// The pieces of a target.
pub(crate) struct Pieces {
    /// By name, with their sizes.
    pub present: BTreeMap<String, u64>,
    pub damaged: BTreeMap<String, u64>,
}

impl Pieces {
    pub async fn of<T: Target>(target: &T) -> Result<Pieces> {
        let present = target.list(PIECES).await.about(target.name())?;
        let damaged = target.list(DAMAGED).await.about(target.name())?;
        Ok(Pieces { present, damaged })
    }

    /// Their size in all.
    pub fn bytes(&self) -> u64 {
        self.present.values().sum()
    }

    /// Whether a piece is there, with the right size, and was not found damaged.
    pub fn has(&self, piece: &Piece) -> bool {
        self.present.get(&piece.sha256) == Some(&piece.bytes) && !self.damaged.contains_key(&piece.sha256)
    }

    /// Says which piece of a backup is not there, with the right size.
    pub fn check(&self, name: &str, backup: &Backup) -> Result<()> {
        for piece in backup.pieces() {
            let what = match self.present.get(&piece.sha256) {
                _ if self.damaged.contains_key(&piece.sha256) => "is damaged",
                None => "is missing",
                Some(bytes) if *bytes != piece.bytes => "has another size",
                Some(_) => continue,
            };
            return Err(BackupError::Damaged(format!("backup {name}: piece {} {what}", piece.sha256)));
        }
        Ok(())
    }
}

/// Why no backup has this second.
fn refusal(second: u64, spans: &[Span], damage: Option<BackupError>) -> BackupError {
    use crate::command::time::text;
    let before = spans.iter().rev().find(|span| span.1 < second);
    let after = spans.iter().find(|span| span.0 > second);
    let mut why = format!("no backup has {}: ", text(second));
    why += &match (before, after) {
        (None, None) => {
            "none has a log with times, which 'aof-timestamp-enabled yes' writes, or all its times are in the last \
             ten seconds before the backup. Without a time, the newest state is restored"
                .to_owned()
        }
        (None, Some(after)) => format!("the first second that can be restored is {}", text(after.0)),
        (Some(before), None) => format!("the last second that can be restored is {}", text(before.1)),
        (Some(before), Some(after)) => format!(
            "the log between {} and {} was not backed up, or has no times",
            text(before.1),
            text(after.0)
        ),
    };
    match damage {
        Some(damage) => BackupError::Damaged(format!("{why}. {damage}")),
        None => BackupError::NotThere(why),
    }
}
