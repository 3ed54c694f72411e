//! `DEBUG LOADAOF`: the dataset is dropped and read back from the append-only file, as at a start. Other
//! clients are told that the server is loading. Replicas keep their dataset, which is the same.

use squall_commands::{ClientId, CommandError, CommandResult, Engine, Session};

use super::subsystems::Subsystems;

const NO_FILE: &str = "ERR there is no append-only file to read";
const FAILING_FILE: &str = "ERR the append-only file cannot be written, and may lack writes";

/// A reload that is under way.
pub(crate) struct LogReload {
    client: ClientId,
    /// The file is durable, and is being read.
    is_reading: bool,
}

impl Subsystems {
    pub fn begin_log_reload(&mut self, engine: &Engine, session: &mut Session) -> CommandResult {
        let log = &self.persistence.log;
        let refusal = if !log.may_be_read() {
            NO_FILE
        } else if self.replication.is_connected_to_primary() {
            "ERR the dataset is the primary's: what it sends cannot wait"
        } else if !log.is_published() && self.replication.position().is_some() {
            "ERR without 'appendonly yes' the file may be older than the dataset, which replicas share"
        } else if self.log_reload.is_some() || self.shutdown.is_some() || engine.data.loading {
            "ERR the server is loading or ending"
        } else if session.deny_blocking {
            "ERR a transaction or a script cannot wait for the append-only file"
        } else {
            session.reply_later();
            self.log_reload = Some(LogReload { client: session.id, is_reading: false });
            self.persistence.log.sync_soon();
            return Ok(());
        };
        Err(CommandError::line(refusal))
    }

    /// Starts to read the append-only file once all writes are durable. A rewrite that is due runs first.
    pub fn advance_log_reload(&mut self, engine: &mut Engine) {
        let Some(reload) = self.log_reload.as_mut().filter(|reload| !reload.is_reading) else { return };
        let log = &mut self.persistence.log;
        if log.is_busy() || log.scheduled {
            return;
        }
        if !log.is_durable() {
            return log.sync_soon();
        }
        // A log whose disk fails counts as durable, but may lack writes. The reload would drop them, and then
        // release their replies.
        let is_failing = log.stuck_at().is_some() || log.write_error().is_some();
        if is_failing || !log.may_be_read() {
            let refusal = if is_failing { FAILING_FILE } else { NO_FILE };
            let client = reload.client;
            self.log_reload = None;
            return self.effects.answer(engine, client, |reply| reply.error(refusal));
        }
        reload.is_reading = true;
        log.stop_for_reload(&mut self.effects);
        engine.drop_dataset();
        self.persistence.start_loading_log(engine, &mut self.effects);
    }

    /// Ends the reload, and lets the clients continue.
    pub fn log_reloaded(&mut self, engine: &mut Engine) {
        let reload = self.log_reload.take().expect("it was asked for");
        engine.data.loading = false;
        if !engine.config.appendonly {
            // The files came from a single BGREWRITEAOF, and later writes must not be appended to them.
            self.persistence.log.set_wanted(false, &mut self.effects);
        }
        engine.data.propagation.force_select();
        self.effects.answer(engine, reload.client, |reply| reply.ok());
        self.effects.wake_all_clients(engine);
    }
}
