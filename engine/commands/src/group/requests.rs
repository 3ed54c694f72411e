//! Requests at a member of a group. Only the primary works with data, and only while no other primary can exist. A
//! replica answers reads of clients that have sent READONLY. In a cluster, the routing redirects all others to the
//! primary.

use squall_dataset::error::READONLY;

use crate::admission::Admission;
use crate::engine::Engine;
use crate::node_status::GroupService;
use crate::request::Request;
use crate::session::Session;
use crate::table::{Flag, Flags};
use crate::{CommandError, Hold};

impl Engine {
    /// To be called for members of a group.
    pub(crate) fn check_group(&mut self, request: &Request<'_>, session: &Session) -> Result<(), Admission> {
        if !session.authenticated || !request.any_flags(uses_data) {
            return Ok(());
        }
        let writes = request.writes();
        let refuse = |line: &'static str| Err(CommandError::line(line).into());
        match self.node_status.group.as_ref().expect("called for members of a group") {
            GroupService::Serves => {}
            GroupService::Removed => {
                return refuse(
                    "MASTERDOWN This server is no member of its group any more. GROUP ADD at the primary takes it in again.",
                );
            }
            GroupService::Replica { .. } if session.read_only && !writes => {}
            GroupService::Waits => return Err(Admission::Wait(Hold::Group)),
            GroupService::Replica { .. } if self.routing.is_some() => {}
            GroupService::Replica { primary: None } => {
                return refuse(
                    "MASTERDOWN This member knows no primary of its group. Without a majority there is none.",
                );
            }
            GroupService::Replica { primary: Some((host, port)) } if session.supports_redirect => {
                return Err(CommandError::line(format!("REDIRECT {host}:{port}")).into());
            }
            GroupService::Replica { .. } if writes => {
                return refuse(READONLY);
            }
            GroupService::Replica { .. } => {
                return refuse(
                    "READONLY This member of the group is a replica. Send READONLY first for reads that may be stale.",
                );
            }
        }
        self.must_await_commit = true;
        Ok(())
    }
}

/// Whether the command reads or writes the dataset, or may do so within a script.
fn uses_data(flags: Flags) -> bool {
    flags.has(Flag::ReadOnly) || flags.has(Flag::Write) || flags.is_writing_script()
}
