//! Changes of names and lengths. They become durable in their order, so a power loss undoes the last ones, and each
//! finds the paths as it has left them.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rustix::fs::{self, AtFlags, CWD, FileType, Gid, Mode, OFlags, RenameFlags, Uid};

use super::dirty::Pages;
use crate::linux::file_table::FileTable;
use crate::linux::paths::{Inode, Root, link_to, path_of, reopen};

pub(in crate::linux) enum Change {
    Created(PathBuf),
    Removed(PathBuf, Inode),
    Renamed { from: PathBuf, to: PathBuf, replaced: Option<Inode> },
    Exchanged(PathBuf, PathBuf),
    Resized { file: Rc<File>, old_len: u64, tail: Pages },
}

impl Change {
    /// The memory that it holds.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Change::Removed(_, inode) | Change::Renamed { replaced: Some(inode), .. } => inode.size(),
            Change::Resized { tail, .. } => tail.values().map(|page| page.len() as u64).sum(),
            _ => 0,
        }
    }

    /// Returns what has been lost, in words.
    pub(super) fn undo(&self, root: &Root, table: &mut FileTable) -> io::Result<String> {
        let (what, path) = match self {
            Change::Created(path) => {
                let (folder, name) = root.split(path)?;
                let remove = |flags| fs::unlinkat(&folder.file, name, flags);
                remove(AtFlags::empty()).or_else(|_| remove(AtFlags::REMOVEDIR))?;
                ("the creation of", path)
            }
            Change::Removed(path, inode) => {
                restore(root, table, path, inode)?;
                ("the removal of", path)
            }
            Change::Renamed { from, to, replaced } => {
                rename(root, to, from, RenameFlags::empty())?;
                replaced.iter().try_for_each(|inode| restore(root, table, to, inode))?;
                ("the rename to", to)
            }
            Change::Exchanged(from, to) => {
                rename(root, to, from, RenameFlags::EXCHANGE)?;
                ("the rename to", to)
            }
            Change::Resized { file, old_len, tail } => {
                let writer = reopen(&**file, OFlags::WRONLY)?;
                writer.set_len(*old_len)?;
                tail.iter().try_for_each(|(offset, page)| writer.write_all_at(page, *offset))?;
                ("the new length of", &path_of(&writer))
            }
        };
        Ok(format!("{what} {}", path.display()))
    }
}

fn rename(root: &Root, from: &Path, to: &Path, flags: RenameFlags) -> io::Result<()> {
    let (from, to) = (root.split(from)?, root.split(to)?);
    Ok(fs::renameat_with(&from.0.file, from.1, &to.0.file, to.1, flags)?)
}

/// Gives a file its name back. Linux allows that only while it has another one, so this mostly makes a copy.
fn restore(root: &Root, table: &mut FileTable, path: &Path, old: &Inode) -> io::Result<()> {
    let ((Inode { file: folder, .. }, name), mode) =
        (root.split(path)?, Mode::from_raw_mode(old.stat.st_mode));
    if old.stat.st_nlink > 1
        && fs::linkat(CWD, link_to(&old.file), &folder, name, AtFlags::SYMLINK_FOLLOW).is_ok()
    {
        return Ok(());
    }
    match old.kind() {
        FileType::RegularFile => {
            let copy = fs::openat(&folder, name, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL, mode)?;
            io::copy(&mut reopen(&old.file, OFlags::RDONLY)?, &mut File::from(copy))?;
        }
        FileType::Directory => fs::mkdirat(&folder, name, mode)?,
        FileType::Symlink => fs::symlinkat(fs::readlinkat(&old.file, "", Vec::new())?, &folder, name)?,
        kind => fs::mknodat(&folder, name, kind, mode, old.stat.st_rdev)?,
    }
    table.copy(old, root.find(path, false)?.identity());
    let (user, group) = (Uid::from_raw(old.stat.st_uid), Gid::from_raw(old.stat.st_gid));
    // Without root, the copy of another user's file stays this user's.
    let _ = fs::chownat(&folder, name, Some(user), Some(group), AtFlags::SYMLINK_NOFOLLOW);
    if old.kind() != FileType::Symlink {
        fs::chmodat(&folder, name, mode, AtFlags::empty())?;
    }
    Ok(())
}
