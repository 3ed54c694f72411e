//! Looks at the data files when a server starts, before anything is loaded. It reads only their first bytes, and writes
//! nothing but a manifest that is missing.

use std::io::ErrorKind;

use bytes::Bytes;
use squall_base::FileIdentity;
use squall_commands::config::Config;

use super::aof::manifest::LogFile;
use super::aof::{FileNames, Manifest};
use super::order::{FoundLog, Front, LastSave, LogEnd};
use super::own_files::NOT_LOADED_PREFIX;
use crate::atomic_file::AtomicWrite;
use crate::effect::{
    DiskDone, DiskOp, DiskOwner, DiskQueue, DiskResult, DiskTicket, Effects, FileId, OpenFor,
};

/// Enough for the header of a snapshot up to its marks.
const FRONT_BYTES: u64 = 64 << 10;

pub(super) struct Survey {
    subject: Subject,
    path: String,
    ticket: DiskTicket,
    /// The file that is being read.
    open: Option<(FileId, FileIdentity)>,
    /// The entries of the directory.
    pub names: Vec<String>,
    /// The write of a manifest that was missing.
    new_manifest: Option<AtomicWrite>,
    pub found: Findings,
}

#[derive(Default)]
pub(crate) struct Findings {
    pub(super) snapshot: Option<(Front, FileIdentity)>,
    /// The folder of the log's files, and their names.
    pub log_files: Option<(String, Manifest)>,
    pub(super) log: Option<FoundLog>,
    /// Why a log that exists cannot be read.
    pub log_fault: Option<String>,
    /// The files that earlier processes have set aside.
    pub not_loaded: Vec<String>,
    /// The content and the identity of the file at [`site_note_path`].
    pub site_note: Option<(Bytes, FileIdentity)>,
}

/// What is looked at, in this order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Directory,
    Snapshot,
    Manifest,
    /// The log's folder, if it has no manifest.
    LogFolder,
    FirstFile,
    /// The single append-only file of Redis 6.
    Predecessor,
    LastIncrement,
    LastSave,
    UnusedNote,
    SiteNote,
}

/// Where a site notes whether its append-only file is current.
pub(crate) fn site_note_path(config: &Config) -> String {
    format!("{}/{}.site", config.appenddirname, config.appendfilename)
}

impl Survey {
    pub fn begin(effects: &mut Effects) -> Survey {
        let path = ".".to_owned();
        let ticket = request(effects, DiskOp::List { path: path.clone() });
        Survey {
            subject: Subject::Directory,
            path,
            ticket,
            open: None,
            names: Vec::new(),
            new_manifest: None,
            found: Findings::default(),
        }
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.new_manifest.as_ref().map_or(self.ticket == ticket, |write| write.owns(ticket))
    }

    /// Handles a finished disk operation. Returns the result once the survey has ended.
    pub fn advance(
        &mut self,
        config: &Config,
        effects: &mut Effects,
        done: DiskDone,
    ) -> Option<Result<(), String>> {
        if let Some(write) = &mut self.new_manifest {
            let path = FileNames::of(config).manifest();
            if let Err(error) = write.advance(effects, done)? {
                return Some(Err(format!("Can't write {path}: {}", error.message)));
            }
            self.new_manifest = None;
            self.look_at(effects, Subject::Manifest, path);
            return None;
        }
        let content = match (done.result, self.open) {
            (Ok(DiskResult::Names(names)), _) if self.subject == Subject::LogFolder => {
                match manifest_for(&names, config) {
                    Ok(Some(manifest)) => {
                        let path = FileNames::of(config).manifest();
                        effects.warning(format!(
                            "{path} is missing, and is written again for the files beside it"
                        ));
                        self.new_manifest = Some(AtomicWrite::begin(
                            effects,
                            DiskOwner::DatasetLoad,
                            path,
                            manifest.render(),
                        ));
                        return None;
                    }
                    Err(reason) => return Some(Err(reason)),
                    Ok(None) => None,
                }
            }
            (Ok(DiskResult::Names(names)), _) => {
                self.found.not_loaded.clone_from(&names);
                self.names = names;
                self.found.not_loaded.retain(|name| name.starts_with(NOT_LOADED_PREFIX));
                None
            }
            (Ok(DiskResult::Identity(identity)), _) if self.subject == Subject::LastIncrement => {
                Some((Bytes::new(), identity))
            }
            (Ok(DiskResult::Identity(identity)), _) => {
                let file = effects.next_file();
                self.open = Some((file, identity));
                self.ticket =
                    request(effects, DiskOp::Open { file, path: self.path.clone(), mode: OpenFor::Reading });
                return None;
            }
            (Ok(DiskResult::Bytes(bytes)), Some((file, identity))) => {
                request(effects, DiskOp::Close { file });
                Some((bytes, identity))
            }
            (Ok(_), open) => {
                let (file, identity) = open.expect("a file has been opened");
                let len = if self.subject == Subject::Manifest {
                    identity.len
                } else {
                    identity.len.min(FRONT_BYTES)
                };
                self.ticket = request(effects, DiskOp::Read { file, offset: 0, len: len as usize });
                return None;
            }
            (Err(error), _) if matches!(error.kind, ErrorKind::NotFound | ErrorKind::NotADirectory) => None,
            // The listing only serves a reminder.
            (Err(_), _) if self.subject == Subject::Directory => None,
            (Err(error), _) => return Some(Err(format!("Can't load {}: {}", self.path, error.message))),
        };
        self.open = None;
        let Some((subject, path)) = self.take(config, content) else { return Some(Ok(())) };
        self.look_at(effects, subject, path);
        None
    }

    fn look_at(&mut self, effects: &mut Effects, subject: Subject, path: String) {
        let op = match subject {
            Subject::LogFolder => DiskOp::List { path: path.clone() },
            _ => DiskOp::Identify { path: path.clone() },
        };
        self.ticket = request(effects, op);
        self.subject = subject;
        self.path = path;
    }

    /// Notes what the current file holds, if it exists. Returns the next file to look at.
    fn take(&mut self, config: &Config, content: Option<(Bytes, FileIdentity)>) -> Option<(Subject, String)> {
        let found = &mut self.found;
        let predecessor = Some((Subject::Predecessor, config.appendfilename.clone()));
        match (self.subject, content) {
            (Subject::Directory, _) => Some((Subject::Snapshot, config.dbfilename.clone())),
            (Subject::Snapshot, content) => {
                found.snapshot =
                    content.map(|(bytes, identity)| (Front::read(&bytes, identity.len), identity));
                Some((Subject::Manifest, FileNames::of(config).manifest()))
            }
            (Subject::Manifest, None) => Some((Subject::LogFolder, config.appenddirname.clone())),
            (Subject::LogFolder, _) => predecessor,
            (Subject::Manifest, Some((text, _))) => match Manifest::parse(&text) {
                Ok(manifest) => {
                    let path = format!("{}/{}", config.appenddirname, manifest.files().next()?.name);
                    found.log_files = Some((config.appenddirname.clone(), manifest));
                    Some((Subject::FirstFile, path))
                }
                Err(error) => {
                    found.log_fault = Some(format!("{}: {error}", self.path));
                    None
                }
            },
            (Subject::FirstFile, None) => {
                found.log_fault = Some(format!("{} is missing", self.path));
                // A crash may have come between the manifest that names a predecessor and the move of that file.
                let base = found.log_files.as_ref()?.1.base.as_ref()?;
                predecessor.filter(|_| base.name == config.appendfilename)
            }
            (Subject::Predecessor, None) => None,
            (Subject::FirstFile | Subject::Predecessor, Some((bytes, identity))) => {
                if self.subject == Subject::Predecessor {
                    let base = Some(LogFile::new(config.appendfilename.clone(), 1));
                    found.log_files = Some((".".to_owned(), Manifest { base, ..Manifest::default() }));
                    found.log_fault = None;
                }
                let (_, manifest) = found.log_files.as_ref()?;
                let first = manifest.files().next()?;
                // Redis may write a log without a base. Its first file grows, so only the name can stand for it.
                let base = match manifest.base {
                    Some(_) => Front::read(&bytes, identity.len),
                    None => Front::read(first.name.as_bytes(), 0),
                };
                let first_sequence = first.sequence;
                let last = manifest.increments.last();
                let end = LogEnd { sequence: last.map_or(0, |file| file.sequence), bytes: 0 };
                found.log =
                    Some(FoundLog { base, first_sequence, end, last_save: None, is_noted_as_unused: false });
                Some(match last {
                    Some(file) => (Subject::LastIncrement, format!("{}/{}", config.appenddirname, file.name)),
                    None => (Subject::LastSave, LastSave::path(config)),
                })
            }
            (Subject::LastIncrement, content) => {
                found.log.as_mut()?.end.bytes = content.map_or(0, |(_, identity)| identity.len);
                Some((Subject::LastSave, LastSave::path(config)))
            }
            (Subject::LastSave, content) => {
                let note = content.as_ref().and_then(|(text, _)| LastSave::parse(text));
                found.log.as_mut()?.last_save =
                    note.filter(|(_, name)| *name == config.dbfilename).map(|(note, _)| note);
                Some((
                    Subject::UnusedNote,
                    format!("{}/{}.unused", config.appenddirname, config.appendfilename),
                ))
            }
            (Subject::UnusedNote, content) => {
                found.log.as_mut()?.is_noted_as_unused = content.is_some();
                (!config.site_id.is_empty()).then(|| (Subject::SiteNote, site_note_path(config)))
            }
            (Subject::SiteNote, content) => {
                found.site_note = content;
                None
            }
        }
    }
}

/// The manifest of a log that has none, from the names in its folder. It was removed, or the log's first process has ended
/// just before writing it. Without a base, the files are the remains of a log that never began.
///
/// More than one base or increment are an error. The numbers of bases and of increments are independent, so they do not
/// tell which increments follow a base, and one that the base already includes would repeat its writes.
fn manifest_for(names: &[String], config: &Config) -> Result<Option<Manifest>, String> {
    let files_of = |extensions: &[&str]| {
        let numbered = |name: &String| {
            let (sequence, extension) =
                name.strip_prefix(&config.appendfilename)?.strip_prefix('.')?.split_once('.')?;
            let sequence = sequence.parse().ok()?;
            extensions.contains(&extension).then(|| LogFile::new(name.clone(), sequence))
        };
        Vec::from_iter(names.iter().filter_map(numbered))
    };
    let mut bases = files_of(&["base.rdb", "base.aof"]);
    let increments = files_of(&["incr.aof"]);
    let Some(base) = bases.pop() else { return Ok(None) };
    if bases.is_empty() && increments.len() <= 1 {
        return Ok(Some(Manifest { base: Some(base), increments, history: Vec::new() }));
    }
    Err(format!(
        "{} is missing, and only it tells which of the files beside it have the data. Put it back, or write it with the \
         line 'file NAME seq NUMBER type b' for the newest base, and such a line with 'type i' for each increment that \
         was begun with or after that base. To start without these files, move '{}' away",
        FileNames::of(config).manifest(),
        config.appenddirname
    ))
}

fn request(effects: &mut Effects, op: DiskOp) -> DiskTicket {
    effects.disk(DiskOwner::DatasetLoad, DiskQueue::Load, op)
}
