//! The file with the values that reconciliations have lost, as commands. The oldest ones make room for new
//! ones. Each change replaces the whole file, so a crash leaves no torn command.

use std::collections::VecDeque;
use std::io::ErrorKind;

use bytes::{Buf, BytesMut};
use rand_core::Rng;
use squall_commands::Engine;
use squall_commands::sites::{LOST_NAMES_BYTES, LOST_VALUES_BYTES_MAX};
use squall_resp::{Limits, Parsed, RequestParser, encode_command};

use crate::atomic_file::{AtomicWrite, FileRead, FileWork};
use crate::effect::{DiskDone, DiskOwner, DiskQueue, Effects};

pub const LOST_VALUES_FILE: &str = "site-lost-values.resp";

#[derive(Default)]
pub(crate) struct LostValues {
    work: Option<FileWork>,
    /// The number of lost keys that the server's log has reported.
    told: u64,
}

impl LostValues {
    /// Warns of new losses, and begins to add their values to the file.
    pub fn keep(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(losses) = engine.site.as_mut().map(|site| &mut site.losses) else { return };
        if self.work.is_some() || losses.commands.is_empty() {
            return;
        }
        if losses.id == 0 {
            // The lowest bit is set because zero means that there is no id.
            losses.id = engine.data.rng.next_u64() | 1;
        }
        let keys = losses.keys.saturating_sub(std::mem::replace(&mut self.told, losses.keys));
        let line = format!("Writes of {keys} more keys may be lost between sites. {LOST_VALUES_FILE}");
        match std::mem::take(&mut losses.unnamed) {
            0 if keys == 0 => {}
            0 => effects.warning(format!("{line} gets the losing values")),
            unnamed => effects.warning(format!("{line} has no room for {unnamed}")),
        }
        losses.is_being_written = true;
        self.work = Some(FileWork::Reading(FileRead::begin(
            effects,
            DiskOwner::LostValues,
            DiskQueue::Meta,
            LOST_VALUES_FILE,
        )));
    }

    /// Advances the update, which reads the file, appends the new values in memory, and replaces the file.
    pub fn disk_done(&mut self, engine: &mut Engine, effects: &mut Effects, done: DiskDone) {
        let Some(work) = self.work.as_mut().filter(|work| work.owns(done.ticket)) else { return };
        let mut losses = engine.site.as_mut().map(|site| &mut site.losses);
        let result = match work {
            FileWork::Replacing(replacement) => replacement.advance(effects, done),
            FileWork::Reading(reading) => {
                let Some(read) = reading.advance(effects, done) else { return };
                let new = losses.as_mut().map(|it| std::mem::take(&mut it.commands)).unwrap_or_default();
                match read
                    .or_else(|it| if it.kind == ErrorKind::NotFound { Ok(BytesMut::new()) } else { Err(it) })
                {
                    Ok(mut content) => {
                        content.unsplit(new);
                        drop_oldest(&mut content);
                        let path = LOST_VALUES_FILE.to_owned();
                        *work = FileWork::Replacing(AtomicWrite::begin(
                            effects,
                            DiskOwner::LostValues,
                            path,
                            content.freeze(),
                        ));
                        None
                    }
                    Err(error) => Some(Err(error)),
                }
            }
        };
        let Some(result) = result else { return };
        if let Err(error) = result {
            effects.warning(format!(
                "The losing values cannot be kept in {LOST_VALUES_FILE}: {}",
                error.message
            ));
        }
        self.work = None;
        if let Some(losses) = losses {
            losses.is_being_written = false;
        }
        self.keep(engine, effects);
    }
}

/// Drops the oldest commands until the file fits its limit. Each leaves an ECHO with its key's name, as far
/// as `LOST_NAMES_BYTES` has room. Damaged bytes are dropped up to the start of the next command.
fn drop_oldest(commands: &mut BytesMut) {
    let mut names = VecDeque::new();
    let mut names_bytes = 0;
    while names_bytes + commands.len() > LOST_VALUES_BYTES_MAX {
        let mut parser = RequestParser::new();
        let len = match parser.parse(commands, &Limits::OF_SERVERS) {
            Ok(Parsed::Command { consumed }) => {
                let mut echo = BytesMut::new();
                let name = parser.args(commands).get(1).unwrap_or_default();
                encode_command(&mut echo, [b"ECHO", name].into_iter());
                names_bytes += echo.len();
                names.push_back(echo);
                consumed
            }
            _ => commands[1..].iter().position(|byte| *byte == b'*').map_or(commands.len(), |at| at + 1),
        };
        commands.advance(len);
        while let Some(oldest) = names.pop_front_if(|_| names_bytes > LOST_NAMES_BYTES) {
            names_bytes -= oldest.len();
        }
    }
    let rest = std::mem::take(commands);
    for name in names {
        commands.unsplit(name);
    }
    commands.unsplit(rest);
}
