//! The layers in memory that take a machine's writes. An overlay shows no mounts below its folder, so each of those gets
//! a layer of its own.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FileType, Mode, mknodat};
use syscalls::Sysno;

use super::{Bytes, PRIVATE, Puppet, Sandbox};

/// A file that no overlay covers is copied. Beyond this size, or this total, it stays read-only.
const COPY_BYTES_MAX: u64 = 8 << 20;
const ALL_COPIES_BYTES_MAX: u64 = 128 << 20;

struct Layers<'a> {
    sandbox: &'a Sandbox,
    init: &'a mut Puppet,
    /// The paths that have no layer yet. A folder sorts before its content.
    pending: BTreeSet<PathBuf>,
    copied_bytes: u64,
}

pub(super) fn mount(sandbox: &Sandbox, init: &mut Puppet) -> io::Result<()> {
    let options = init.tracee.tracing.options.clone();
    let folders =
        ["/tmp".into(), "/var/tmp".into(), options.project.clone()].into_iter().chain(std::env::home_dir());
    let folders = folders.filter_map(|folder| folder.canonicalize().ok());
    let mut pending: BTreeSet<PathBuf> = folders.filter(|folder| folder.parent().is_some()).collect();
    let mut mounts = mount_points()?;
    mounts.retain(|mount| pending.iter().any(|folder| mount.starts_with(folder)));
    pending.extend(mounts.iter().cloned());
    // Layers cannot be stacked, so all are made first, and then put into place from the outermost on.
    let (mut layers, mut made) = (Layers { sandbox, init, pending, copied_bytes: 0 }, Vec::new());
    while let Some(path) = layers.pending.pop_first() {
        let layer = PathBuf::from(format!("{PRIVATE}/layer{}", made.len()));
        let hidden = if path == options.project { &options.hidden[..] } else { &[] };
        let has_mounts = mounts.iter().any(|mount| *mount != path && mount.starts_with(&path));
        // What this user cannot reach needs no layer.
        made.push(layers.add(&path, &layer, hidden, has_mounts).ok().map(|()| (layer.join("merged"), path)));
    }
    made.iter().flatten().try_for_each(|(merged, path)| match init.bind(merged, path) {
        // It is hidden.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    })
}

fn mount_points() -> io::Result<Vec<PathBuf>> {
    let table = fs::read("/proc/self/mountinfo")?;
    let fields =
        table.split(|byte| *byte == b'\n').filter_map(|line| line.split(|byte| *byte == b' ').nth(4));
    // A backslash begins three octal digits.
    let unescape = |field: &[u8]| {
        let mut parts = field.split(|byte| *byte == b'\\');
        let mut path = parts.next()?.to_vec();
        for part in parts {
            let (digits, rest) = part.split_at_checked(3)?;
            path.push(u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok()?);
            path.extend(rest);
        }
        Some(OsString::from_vec(path).into())
    };
    Ok(fields.filter_map(unescape).collect())
}

fn copy_access(real: &Metadata, to: &Path) -> io::Result<()> {
    // Only root may give a file away.
    let _ = chown(to, Some(real.uid()), Some(real.gid()));
    fs::set_permissions(to, real.permissions())
}

impl Layers<'_> {
    /// Makes `merged` in the folder `layer` stand for `path`. It is read-only if nothing else works.
    fn add(&mut self, path: &Path, layer: &Path, hidden: &[PathBuf], has_mounts: bool) -> io::Result<()> {
        let (real, merged) = (fs::metadata(path)?, self.sandbox.path(layer).join("merged"));
        fs::create_dir(self.sandbox.path(layer))?;
        let is_writable = match real.is_dir() {
            true => {
                self.overlay(path, layer, hidden).is_ok()
                    || has_mounts && self.rebuild(path, &merged, hidden).is_ok()
            }
            false => self.copy(path, &merged).is_ok(),
        };
        if is_writable { Ok(()) } else { self.init.bind(path, &layer.join("merged")) }
    }

    fn overlay(&mut self, folder: &Path, layer: &Path, hidden: &[PathBuf]) -> io::Result<()> {
        for part in ["upper", "work", "merged"] {
            fs::create_dir(self.sandbox.path(layer).join(part))?;
        }
        let upper = self.sandbox.path(layer).join("upper");
        copy_access(&fs::metadata(folder)?, &upper)?;
        for name in hidden {
            // A whiteout.
            let _ = mknodat(CWD, upper.join(name), FileType::CharacterDevice, Mode::empty(), 0);
        }
        // The options could not spell every path.
        self.init.call(Sysno::chdir, &[Bytes(folder.as_os_str().as_bytes())])?;
        let mut mount = |option| {
            let options = format!("lowerdir=.,upperdir={0}/upper,workdir={0}/work,{option}", layer.display());
            self.init.mount("overlay", &layer.join("merged"), "overlay", 0, &options)
        };
        // Only root may have the first, with which folders from before the run can be renamed.
        mount("redirect_dir=on").or_else(|_| mount("userxattr"))
    }

    /// Without root, Linux refuses an overlay that would uncover what a mount hides. Such a folder is made anew, and each
    /// of its folders gets a layer.
    fn rebuild(&mut self, folder: &Path, merged: &Path, hidden: &[PathBuf]) -> io::Result<()> {
        let names: BTreeSet<PathBuf> =
            fs::read_dir(folder)?.flatten().map(|entry| entry.file_name().into()).collect();
        for name in names.iter().filter(|name| !hidden.contains(name)) {
            let (from, to) = (folder.join(name), merged.join(name));
            if let Ok(target) = fs::read_link(&from) {
                symlink(target, to)?;
            } else if from.is_dir() {
                fs::create_dir(to)?;
                self.pending.insert(from);
            } else if self.copy(&from, &to).is_err() {
                self.pending.insert(from);
            }
        }
        copy_access(&fs::metadata(folder)?, merged)
    }

    /// After a failure `to` exists all the same, as a mount point.
    fn copy(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let (mut copy, real) = (File::create_new(to)?, fs::metadata(from)?);
        if !real.is_file() || real.len() > COPY_BYTES_MAX || self.copied_bytes > ALL_COPIES_BYTES_MAX {
            return Err(io::ErrorKind::Unsupported.into());
        }
        self.copied_bytes += io::copy(&mut File::open(from)?, &mut copy)?;
        copy.set_modified(real.modified()?)?;
        copy_access(&real, to)
    }
}
