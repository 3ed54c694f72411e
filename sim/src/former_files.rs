//! What the disks of a world have held, and hold no more. A checker can tell by it who has destroyed the last copy of
//! some data.

use std::collections::VecDeque;

use squall_clock::Mono;

use crate::machine::MachineId;
use crate::world::World;

/// Beyond this size the oldest files are forgotten, so that a long run needs no more memory than a short one.
const KEPT_BYTES_MAX: usize = 64 << 20;

/// A file as it was just before it was removed, replaced or shortened. What a power loss takes is not recorded, because
/// the disk never had it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FormerFile {
    /// The machine whose disk had the file.
    pub machine: MachineId,
    /// The name of the file.
    pub path: String,
    /// When it was changed.
    pub until: Mono,
    /// All that it held.
    pub content: Vec<u8>,
    /// The length to which it was shortened; zero if all of it is gone.
    pub remaining_len: usize,
    /// Whether a process of the machine did it. Otherwise the file was removed from outside, or went with its disk.
    pub is_by_process: bool,
}

#[derive(Default)]
pub(crate) struct FormerFiles {
    files: VecDeque<FormerFile>,
    bytes: usize,
}

impl World {
    /// From now on, the world keeps the files that leave its disks.
    pub fn keep_former_files(&self) {
        self.state().former_files.get_or_insert_default();
    }

    /// Takes the files that have been kept, the oldest first.
    pub fn take_former_files(&self) -> Vec<FormerFile> {
        self.state().former_files.take().map_or_else(Vec::new, |kept| kept.files.into())
    }

    /// Notes that a process is about to shorten a file to `remaining_len`, or to remove or replace it.
    pub(crate) fn note_change_by_process(
        &self,
        machine: MachineId,
        path: &str,
        remaining_len: usize,
        content: impl FnOnce() -> Option<Vec<u8>>,
    ) {
        if let Some(content) = self.keeps_former_files().then(content).flatten() {
            let (path, until) = (path.to_owned(), self.now());
            self.keep(FormerFile { machine, path, until, content, remaining_len, is_by_process: true });
        }
    }

    /// Notes that the file or directory `root` is about to be removed from outside. The empty path is the whole disk.
    pub(crate) fn note_removal(&self, machine: MachineId, root: &str) {
        if !self.keeps_former_files() {
            return;
        }
        let is_removed = |path: &String| {
            root.is_empty()
                || path.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let until = self.now();
        for path in self.paths_on_disk(machine).into_iter().filter(is_removed) {
            if let Some(content) = self.read_file(machine, &path) {
                self.keep(FormerFile {
                    machine,
                    path,
                    until,
                    content,
                    remaining_len: 0,
                    is_by_process: false,
                });
            }
        }
    }

    fn keeps_former_files(&self) -> bool {
        self.state().former_files.is_some()
    }

    fn keep(&self, file: FormerFile) {
        let mut state = self.state();
        let Some(kept) = state.former_files.as_mut().filter(|_| file.remaining_len < file.content.len())
        else {
            return;
        };
        kept.bytes += file.content.len();
        kept.files.push_back(file);
        while kept.bytes > KEPT_BYTES_MAX
            && let Some(oldest) = kept.files.pop_front()
        {
            kept.bytes -= oldest.content.len();
        }
    }
}
