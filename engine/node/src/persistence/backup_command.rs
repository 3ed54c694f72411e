//! The BACKUP command. START, SEAL and CLEANUP are answered only when their disk operations are done.

use squall_commands::node_control::BackupOrder;
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_resp::Reply;

use super::Persistence;
use crate::effect::Effects;

impl Persistence {
    pub fn order_backup(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        session: &mut Session,
        order: BackupOrder,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        if engine.config.shard.is_some() {
            return Err(CommandError::line(
                "ERR BACKUP would copy only one shard of this server. Use squall-server --backup",
            ));
        }
        let backup = &mut self.backup;
        let requester = session.ticket();
        let mut wait_for = |ordered: Result<(), &str>| {
            ordered
                .map(|()| session.reply_later())
                .map_err(|reason| CommandError::line(format!("ERR {reason}")))
        };
        match order {
            BackupOrder::Start => wait_for(backup.start(&engine.config, requester, effects))?,
            BackupOrder::Seal => wait_for(backup.seal(requester, effects))?,
            BackupOrder::CleanUp => wait_for(backup.clean_up(&engine.config, Some(requester), effects))?,
            BackupOrder::Abort if backup.is_in_progress() => {
                backup.fail("aborted by user", effects);
                self.abort_needless_base(engine, effects);
                reply.ok();
            }
            BackupOrder::Abort => return Err(CommandError::line("ERR No backup in progress")),
            BackupOrder::Status => backup.reply_status(reply),
            BackupOrder::List => backup.reply_files(&engine.config, reply),
        }
        Ok(())
    }

    pub fn answer_for_backup(&mut self, engine: &mut Engine, effects: &mut Effects) {
        for (requester, result) in std::mem::take(&mut self.backup.answers) {
            effects.answer_with(engine, requester, result);
        }
    }
}
