//! Logins, and the check of a user's permissions. What is denied goes to ACL LOG.

use crate::client_info::client_info_line;
use crate::state::acl::log::{AclLogEntry, DenialContext};
use crate::state::acl::user::Denied;
use crate::table::{Call, Row};
use crate::{ClientId, CommandError, CommandResult, Engine, Session};

impl Engine {
    /// Checks the permissions of the session's user. A denied request is logged.
    pub(crate) fn check_permission(&mut self, session: &Session, call: &Call<'_>) -> CommandResult {
        let row = call.row;
        if !self.acl.has_restrictions() || session.is_primary_link() || session.frontend.is_trusted() {
            return Ok(());
        }
        let denied = match self.acl.user(&session.user) {
            Some(user) => match user.check(call, session.db) {
                Ok(()) => return Ok(()),
                Err(denied) => denied,
            },
            None => Denied::Command,
        };
        if session.speaks_for_shard() {
            return Ok(());
        }
        let is_executing = session.deny_blocking;
        let denial_context = match (self.data.caller.in_script, is_executing || session.transaction.is_some())
        {
            (true, _) => DenialContext::Lua,
            (false, true) => DenialContext::Multi,
            (false, false) => DenialContext::TopLevel,
        };
        match &denied {
            Denied::Command => self.stats.commands_denied += 1,
            Denied::Key(_) => self.stats.keys_denied += 1,
            Denied::Channel(_) => self.stats.channels_denied += 1,
            Denied::Database(_) => {}
        }
        let error = match denial_context {
            DenialContext::Multi if is_executing => exec_permission_error(&denied),
            _ => permission_error(&denied, &session.user, row, denial_context == DenialContext::Lua),
        };
        let (reason, object) = match &denied {
            Denied::Command => ("command", row.full_name.as_bytes()),
            Denied::Key(key) => ("key", &key[..]),
            Denied::Channel(channel) => ("channel", &channel[..]),
            Denied::Database(number) => ("database", &number[..]),
        };
        self.log_denial(session, reason, denial_context, [object, &session.user]);
        Err(error)
    }

    /// Authenticates for AUTH or HELLO. `command` is the command's name as the client wrote it, for the log.
    pub(crate) fn authenticate(
        &mut self,
        session: &mut Session,
        command: &[u8],
        name: &[u8],
        password: &[u8],
    ) -> CommandResult {
        if !self.acl.credentials_match(name, password)
            && !self.acl.is_pass_of_node(&self.config, name, password)
        {
            self.stats.auth_denied += 1;
            self.log_denial(session, "auth", DenialContext::TopLevel, [command, name]);
            return Err(CommandError::line("WRONGPASS invalid username-password pair or user is disabled."));
        }
        self.track_as(session, name);
        session.user = name.to_vec();
        session.authenticated = true;
        Ok(())
    }

    /// Replaces the users by those of an ACL file. Returns the clients to disconnect: their user is gone or
    /// may no longer access their channels.
    pub fn load_users(&mut self, path: &str, text: &[u8]) -> Result<Vec<ClientId>, String> {
        // Changes so far are told by the rights that held when they were made.
        self.broadcast_invalidations();
        self.acl.read_file(path, text, &self.config)?;
        self.shared.restore_users(&mut self.acl, &self.config);
        Ok(self.acl.clients_without_rights(&self.clients, &self.subscriptions))
    }

    /// `names`: what was denied, and to which user.
    fn log_denial(&mut self, session: &Session, reason: &'static str, at: DenialContext, names: [&[u8]; 2]) {
        let entry =
            AclLogEntry::new(reason, at, names, &client_info_line(self, session, None), self.data.now);
        self.acl.log.add(entry, usize::try_from(self.config.acllog_max_len).unwrap_or(usize::MAX));
    }
}

/// The error for a command in EXEC that was allowed when it was queued and is denied now.
fn exec_permission_error(denied: &Denied) -> CommandError {
    let reason = match denied {
        Denied::Command => "no permission to execute the command or subcommand",
        Denied::Key(_) => "no permission to touch the specified keys",
        Denied::Channel(_) => "no permission to access one of the channels used as arguments",
        Denied::Database(_) => "no permission",
    };
    CommandError::line(format!(
        "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no \
         longer allowed for the following reason: {reason}"
    ))
}

/// The error for a denied command.
fn permission_error(denied: &Denied, user: &[u8], row: &Row, in_script: bool) -> CommandError {
    let start: &[u8] = if in_script { b"ERR ACL failure in script: " } else { b"NOPERM " };
    let reason = match denied {
        Denied::Command => {
            [b"User ", user, b" has no permissions to run the '", row.full_name.as_bytes(), b"' command"]
                .concat()
        }
        Denied::Key(_) => b"No permissions to access a key".to_vec(),
        Denied::Channel(_) => b"No permissions to access a channel".to_vec(),
        Denied::Database(_) => b"No permissions to access database".to_vec(),
    };
    CommandError::Bytes([start, &reason].concat())
}
