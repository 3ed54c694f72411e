//! The directory of a server as the operator reaches it, on a simulated disk or in the folder of a real server.
//! Whatever the operator changes there is durable at once.

#![allow(clippy::disallowed_methods, reason = "real servers have real files")]

use std::fs;
use std::path::{Path, PathBuf};

use squall_sim::{MachineId, World};

pub(crate) enum ServerDirectory {
    Simulated(World, MachineId),
    Real(PathBuf),
}

impl ServerDirectory {
    /// The names of its files and folders, without what is in those.
    pub(crate) fn names(&self) -> Vec<String> {
        match self {
            ServerDirectory::Simulated(world, machine) => {
                world.paths_on_disk(*machine).into_iter().filter(|path| !path.contains('/')).collect()
            }
            ServerDirectory::Real(folder) => {
                let entries = fs::read_dir(folder).into_iter().flatten().flatten();
                entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
            }
        }
    }

    pub(crate) fn read(&self, name: &str) -> Option<Vec<u8>> {
        match self {
            ServerDirectory::Simulated(world, machine) => world.read_file(*machine, name),
            ServerDirectory::Real(folder) => fs::read(folder.join(name)).ok(),
        }
    }

    pub(crate) fn write(&self, name: &str, content: &[u8]) -> Result<(), String> {
        match self {
            ServerDirectory::Simulated(world, machine) => world.install_file(*machine, name, content),
            ServerDirectory::Real(folder) => {
                // A loss of power would undo the server's own unsynced writes in the old file, so the content gets a new one.
                self.remove(name)?;
                fs::write(folder.join(name), content).map_err(|error| format!("{name}: {error}"))?;
            }
        }
        Ok(())
    }

    /// Removes a file, or a directory with all that is in it. It need not exist.
    pub(crate) fn remove(&self, name: &str) -> Result<(), String> {
        match self {
            ServerDirectory::Simulated(world, machine) => world.remove_from_disk(*machine, name),
            ServerDirectory::Real(folder) => {
                remove_real(&folder.join(name))?;
            }
        }
        Ok(())
    }

    pub(crate) fn remove_all_but(&self, kept: &str) -> Result<(), String> {
        match self {
            ServerDirectory::Simulated(world, machine) => {
                let content = self.read(kept);
                world.replace_disk(*machine);
                content.map_or(Ok(()), |content| self.write(kept, &content))
            }
            ServerDirectory::Real(folder) => {
                let entries = fs::read_dir(folder).map_err(|error| error.to_string())?;
                let mut others = entries.flatten().filter(|entry| entry.file_name() != kept);
                others.try_for_each(|entry| remove_real(&entry.path()))
            }
        }
    }
}

fn remove_real(path: &Path) -> Result<(), String> {
    let Ok(metadata) = fs::symlink_metadata(path) else { return Ok(()) };
    let removed = if metadata.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    removed.map_err(|error| format!("a file cannot be removed: {error}"))
}
