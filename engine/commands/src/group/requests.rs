//! Requests at a member of a group. Only the primary works with data, and only while no other primary can exist. A
//! replica answers reads of clients that have sent READONLY. In a cluster, the routing redirects all others to the
//! primary.

use crate::CommandError;
use crate::engine::Engine;
use crate::node_status::GroupService;
use crate::session::Session;
use crate::table::{Flag, Flags, Row};

impl Engine {
    /// Whether the request has to be postponed, or why it is rejected. To be called for members of a group.
    pub(crate) fn check_group(&mut self, row: &Row, session: &Session) -> Result<bool, CommandError> {
        if !session.authenticated || !self.command_or_queued_matches(row, session, uses_data) {
            return Ok(false);
        }
        let writes = self.command_or_queued_matches(row, session, |flags| flags.has(Flag::Write));
        match self.node_status.group.as_ref().expect("called for members of a group") {
            GroupService::Serves => {}
            GroupService::Removed => {
                return Err(CommandError::line(
                    "MASTERDOWN This server is no member of its group any more. GROUP ADD at the primary takes it in again.",
                ));
            }
            GroupService::Replica { .. } if session.read_only && !writes => {}
            GroupService::Waits => return Ok(true),
            GroupService::Replica { .. } if self.routing.is_some() => {}
            GroupService::Replica { primary: None } => {
                return Err(CommandError::line(
                    "MASTERDOWN This member knows no primary of its group. Without a majority there is none.",
                ));
            }
            GroupService::Replica { primary: Some((host, port)) } if session.supports_redirect => {
                return Err(CommandError::line(format!("REDIRECT {host}:{port}")));
            }
            GroupService::Replica { .. } if writes => {
                return Err(CommandError::line("READONLY You can't write against a read only replica."));
            }
            GroupService::Replica { .. } => {
                return Err(CommandError::line(
                    "READONLY This member of the group is a replica. Send READONLY first for reads that may be stale.",
                ));
            }
        }
        self.has_used_data = true;
        Ok(false)
    }
}

/// Whether the command reads or writes the dataset, or may do so within a script.
fn uses_data(flags: Flags) -> bool {
    flags.has(Flag::ReadOnly) || flags.has(Flag::Write) || flags.is_writing_script()
}
