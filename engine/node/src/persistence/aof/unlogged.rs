//! Tells the engine which commands a failed append has kept out of the log, so that no read shows their changes. They
//! are parsed from the writer's buffers after the failure, so a healthy server keeps no list of them.

use squall_commands::Engine;
use squall_commands::node_status::Unlogged;
use squall_resp::{Limits, Parsed, RequestParser};

use super::AppendLog;

/// Parsing needs a copy of the commands. If they are longer than this, every key counts as changed.
const PARSED_BYTES_MAX: usize = 64 << 20;

impl AppendLog {
    /// Updates the engine's list when appends begin or cease to fail. Clients cannot write in between.
    pub fn report_unlogged(&mut self, engine: &mut Engine) {
        let stuck_at = self.stuck_at();
        // The exception is a script that was running at the failure. Its writes are recorded when it ends.
        if stuck_at == self.reported_stuck_at || engine.scripts.is_suspended() {
            return;
        }
        self.reported_stuck_at = stuck_at;
        engine.node_status.unlogged = Unlogged::default();
        let Some(writer) = self.writer.as_ref().filter(|_| stuck_at.is_some()) else { return };
        let parts = writer.unwritten();
        let bytes: usize = parts.iter().map(|part| part.len()).sum();
        if bytes > PARSED_BYTES_MAX || note_commands(engine, &parts.concat()).is_none() {
            engine.node_status.unlogged.has_any_key = true;
        }
    }
}

/// Passes each command of `log` to the engine. Returns `None` if something cannot be parsed.
///
/// The scanner of files would report these bytes as damaged, because a long frame gets its last line only when it is
/// written.
fn note_commands(engine: &mut Engine, mut log: &[u8]) -> Option<()> {
    let mut parser = RequestParser::new();
    while !log.is_empty() {
        let len = if log.starts_with(b"#") {
            log.iter().position(|byte| *byte == b'\n')? + 1
        } else {
            let Ok(Parsed::Command { consumed }) = parser.parse(log, &Limits::OF_SERVERS) else {
                return None;
            };
            engine.note_unlogged(parser.args(log));
            consumed
        };
        log = &log[len..];
    }
    Some(())
}
