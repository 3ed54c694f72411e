//! How the tracer reaches a machine's files. It stands outside the machine's mounts, so a plain path could follow a
//! symbolic link to the real files.

use std::ffi::OsStr;
use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, Mode, OFlags, ResolveFlags, Stat, chmod, fstat, open, openat2};
use rustix::io::Errno;

/// The real device and inode of a file. They differ from run to run, so no order may depend on them.
pub(super) type Identity = (u64, u64);

/// The root folder of a machine.
pub(super) struct Root(pub(super) OwnedFd);

/// A descriptor of any kind of file, and what that was like when it was found.
pub(super) struct Inode {
    pub(super) file: OwnedFd,
    pub(super) stat: Stat,
}

impl Root {
    /// Finds a file without opening it. `follows` concerns a symbolic link at the end of the path.
    pub(super) fn find(&self, path: &Path, follows: bool) -> Result<Inode, Errno> {
        let flags = if follows { OFlags::PATH } else { OFlags::PATH | OFlags::NOFOLLOW };
        loop {
            match openat2(&self.0, path, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
                // Some process of this computer has renamed or mounted something meanwhile.
                Err(Errno::AGAIN) => {}
                result => return Inode::of(result?),
            }
        }
    }

    /// The folder of a path, and the name in it.
    pub(super) fn split<'a>(&self, path: &'a Path) -> Result<(Inode, &'a OsStr), Errno> {
        let (folder, name) = path.parent().zip(path.file_name()).ok_or(Errno::INVAL)?;
        Ok((self.find(folder, true)?, name))
    }
}

impl Inode {
    pub(super) fn of(file: OwnedFd) -> Result<Inode, Errno> {
        Ok(Inode { stat: fstat(&file)?, file })
    }

    pub(super) fn identity(&self) -> Identity {
        (self.stat.st_dev, self.stat.st_ino)
    }

    pub(super) fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.stat.st_mode)
    }

    pub(super) fn size(&self) -> u64 {
        self.stat.st_size as u64
    }
}

/// A path that leads the tracer to an open file, even to one without a name.
pub(super) fn link_to(file: impl AsFd) -> String {
    format!("/proc/thread-self/fd/{}", file.as_fd().as_raw_fd())
}

/// The path of an open file on its machine, without symbolic links.
pub(super) fn path_of(file: impl AsFd) -> PathBuf {
    std::fs::read_link(link_to(file)).unwrap_or_default()
}

/// Opens a file again, whatever its owner has allowed itself. The result shares no position and no lock with the guest.
pub(super) fn reopen(file: impl AsFd, flags: OFlags) -> Result<File, Errno> {
    let link = link_to(&file);
    let attempt = || open(&link, flags | OFlags::NONBLOCK, Mode::empty()).map(File::from);
    match attempt() {
        Err(Errno::ACCESS) => {
            let mode = Mode::from_raw_mode(fstat(&file)?.st_mode);
            chmod(&link, mode | Mode::RUSR | Mode::WUSR)?;
            let result = attempt();
            chmod(&link, mode).and(result)
        }
        result => result,
    }
}
