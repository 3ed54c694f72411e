//! Notices that the log's files have been removed, replaced or cut. Appends to an open file succeed even if it has lost its
//! name, so the server would go on acknowledging writes that no restart finds.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use squall_base::FileIdentity;
use squall_clock::{Mono, Nanos};

use super::{AppendLog, Manifest, Rewrite};
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects};

const PERIOD: Nanos = Nanos::from_secs(1);

#[derive(Default)]
pub(super) struct NameCheck {
    /// The file that had each path at the first check.
    known: BTreeMap<String, FileIdentity>,
    /// The paths for which the disk is being asked, each with the length that its file must at least have.
    asked: BTreeMap<DiskTicket, (String, u64)>,
    next: Mono,
    /// The log in use has lost a file, and has no new base yet.
    pub is_lost: bool,
}

impl NameCheck {
    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.asked.contains_key(&ticket)
    }
}

impl AppendLog {
    /// Begins a check if one is due. One is due at once after this server has replaced the manifest.
    pub fn check_names(&mut self, effects: &mut Effects, now: Mono) {
        if self.is_writing_manifest() || !self.name_check.asked.is_empty() || now < self.name_check.next {
            return;
        }
        let mut paths: Vec<String> = self.manifest.files().map(|file| self.names.path_of(file)).collect();
        if paths.is_empty() {
            return;
        }
        paths.push(self.names.manifest());
        let check = &mut self.name_check;
        check.next = now + PERIOD;
        check.known.retain(|path, _| paths.contains(path));
        let written = self.writer.as_ref().map(|writer| writer.last_written());
        for path in paths {
            let len = written.filter(|(last, _)| *last == path).map_or(0, |(_, len)| len);
            let identify = DiskOp::Identify { path: path.clone() };
            check.asked.insert(effects.disk(DiskOwner::AppendLog, DiskQueue::Meta, identify), (path, len));
        }
    }

    /// Begins a check that no earlier answer is part of.
    pub fn check_names_now(&mut self, effects: &mut Effects, now: Mono) {
        self.name_check.asked.clear();
        self.name_check.next = now;
        self.check_names(effects, now);
    }

    pub fn is_checking_names(&self) -> bool {
        !self.name_check.asked.is_empty()
    }

    /// Whether the dataset is in no log, because the files were removed or replaced.
    pub fn is_lost(&self) -> bool {
        self.name_check.is_lost && self.published
    }

    /// Whether the rewrite that was to replace a lost log has failed.
    pub fn stays_lost(&self) -> bool {
        self.is_lost() && !self.is_busy() && !self.stats.last_rewrite_ok
    }

    /// Forgets the manifest's identity while this server replaces that file. Whatever may begin to do so calls this.
    pub(super) fn expect_own_manifest(&mut self) {
        if self.is_writing_manifest() {
            self.name_check.known.remove(&self.names.manifest());
            self.name_check.asked.clear();
            self.name_check.next = Mono::default();
        }
    }

    fn is_writing_manifest(&self) -> bool {
        self.cleanup.is_some() || self.rewrite.as_ref().is_some_and(Rewrite::is_writing_manifest)
    }

    pub(super) fn name_checked(&mut self, effects: &mut Effects, done: DiskDone) {
        let check = &mut self.name_check;
        let (path, len) = check.asked.remove(&done.ticket).expect("the ticket is owned");
        let is_gone = match done.result {
            Ok(DiskResult::Identity(now)) => {
                now.len < len || !check.known.entry(path.clone()).or_insert(now).is_same_file(&now)
            }
            Ok(other) => unreachable!("the disk answered {other:?} when asked for an identity"),
            Err(error) => matches!(error.kind, ErrorKind::NotFound | ErrorKind::NotADirectory),
        };
        if is_gone {
            self.disown_files(&path, effects);
        }
    }

    /// Gives up the files of the manifest. Whatever has their names now may be somebody's data, so the next rewrite
    /// treats it as a log that was not loaded.
    fn disown_files(&mut self, path: &str, effects: &mut Effects) {
        self.give_up_rewrite(effects);
        self.manifest = Manifest::default();
        self.manifest_known = false;
        self.has_leftovers = false;
        self.name_check = NameCheck { is_lost: self.published, ..NameCheck::default() };
        if let Some(writer) = self.writer.as_mut().filter(|_| self.published) {
            effects.warning(format!(
                "{path} has been removed or replaced. No write is taken until the dataset is in a new append-only file"
            ));
            writer.distrust("its files have been removed or replaced");
            // The failure of a rewrite in the removed folder must not delay the new one.
            self.stats.last_rewrite_ok = true;
        }
    }
}
