//! `CONFIG REWRITE`, and the way into a group: reads the configuration file, brings its lines up to date, and replaces the file.

use std::io::ErrorKind;

use bytes::{Bytes, BytesMut};
use squall_commands::config::rewrite::{rewrite, rewrite_membership};
use squall_commands::{CommandError, Engine, ReplyTicket};

use crate::atomic_file::{AtomicWrite, FileRead, FileWork};
use crate::effect::{DiskDone, DiskError, DiskOwner, DiskQueue, DiskTicket, Effects};

/// Which lines of the file change, and who is answered when the new file is durable.
#[derive(Clone, Copy)]
pub(crate) enum Scope {
    All(ReplyTicket),
    /// None changes. `GROUP CREATE` finds out whether the file can be replaced.
    Trial(ReplyTicket),
    /// Those that make the server a member of the group that it has entered.
    Membership,
}

pub(crate) struct ConfigRewrite {
    pub scope: Scope,
    path: String,
    work: FileWork,
    /// The value of `replicaof` in the new file. The role may change again while that is written.
    pub replicaof: Option<(String, u16)>,
}

impl ConfigRewrite {
    pub fn start(
        engine: &Engine,
        effects: &mut Effects,
        scope: Scope,
    ) -> Result<ConfigRewrite, CommandError> {
        let path = engine.config.config_file.clone();
        if path.is_empty() {
            return Err(CommandError::line("ERR The server is running without a config file"));
        }
        if matches!(scope, Scope::All(_)) && engine.config.has_password_files() {
            // The client may have changed such a password with CONFIG SET, and may expect the rewrite to keep
            // it.
            effects.notice(
                "CONFIG REWRITE leaves out the passwords that have a file. A start reads the files again",
            );
        }
        let work = FileWork::Reading(FileRead::begin(effects, DiskOwner::ConfigFile, DiskQueue::Meta, &path));
        Ok(ConfigRewrite { scope, path, work, replicaof: None })
    }

    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.work.owns(ticket)
    }

    /// Handles the result of a disk operation. When the rewrite is over and its client is answered, returns
    /// whether it has succeeded.
    pub fn disk_done(&mut self, engine: &mut Engine, effects: &mut Effects, done: DiskDone) -> Option<bool> {
        let result = self.advance(engine, effects, done)?;
        let has_succeeded = result.is_ok();
        let subject =
            if let Scope::All(_) = self.scope { "CONFIG REWRITE" } else { "Writing the configuration file" };
        let result =
            result.inspect_err(|error| effects.warning(format!("{subject} failed: {}", error.message)));
        let result = result.map_err(|error| format!("Rewriting config file: {}", error.message));
        if let Scope::All(requester) | Scope::Trial(requester) = self.scope {
            effects.answer_with(engine, requester, result);
        }
        Some(has_succeeded)
    }

    /// Starts the next disk operation, or gives the result.
    fn advance(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        done: DiskDone,
    ) -> Option<Result<(), DiskError>> {
        let old_text = match &mut self.work {
            FileWork::Replacing(replacement) => return replacement.advance(effects, done),
            FileWork::Reading(reading) => match reading.advance(effects, done)? {
                Ok(text) => text,
                Err(error) if error.kind == ErrorKind::NotFound && matches!(self.scope, Scope::All(_)) => {
                    BytesMut::new()
                }
                Err(error) => return Some(Err(error)),
            },
        };
        self.replicaof.clone_from(&engine.config.replicaof);
        let text = match self.scope {
            Scope::All(_) => Bytes::from(rewrite(&old_text, &engine.config)),
            Scope::Trial(_) => old_text.freeze(),
            Scope::Membership => Bytes::from(rewrite_membership(&old_text, &engine.config)),
        };
        let replacement = AtomicWrite::begin(effects, DiskOwner::ConfigFile, self.path.clone(), text);
        self.work = FileWork::Replacing(replacement.or_in_place());
        None
    }
}
