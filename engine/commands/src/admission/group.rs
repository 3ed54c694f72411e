//! Requests at a member of a group. Only the primary works with data, and only while no other primary can exist. A
//! replica answers reads of clients that have sent READONLY. In a cluster, the routing redirects all others to the
//! primary.

use squall_dataset::error::READONLY;

use super::Admission;
use crate::node_status::GroupService;
use crate::request::Request;
use crate::table::{Flag, Flags};
use crate::{CommandError, Hold, Session};

impl GroupService {
    /// True if the request may show or change data.
    pub(super) fn admit(
        &self,
        request: &Request<'_>,
        session: &Session,
        is_shard: bool,
    ) -> Result<bool, Admission> {
        if !session.authenticated || !request.any_flags(uses_data) {
            return Ok(false);
        }
        let writes = request.writes();
        let refuse = |line: &'static str| Err(CommandError::line(line).into());
        match self {
            GroupService::Serves => {}
            GroupService::Removed => {
                return refuse(
                    "MASTERDOWN This server is no member of its group any more. GROUP ADD at the primary takes it in again.",
                );
            }
            GroupService::Replica { .. } if session.read_only && !writes => {}
            GroupService::Waits => return Err(Admission::Wait(Hold::Group)),
            GroupService::Replica { .. } if is_shard => {}
            GroupService::Replica { primary: None } => {
                return refuse(
                    "MASTERDOWN This member knows no primary of its group. Without a majority there is none.",
                );
            }
            GroupService::Replica { primary: Some((host, port)) } if session.supports_redirect => {
                return Err(CommandError::line(format!("REDIRECT {host}:{port}")).into());
            }
            GroupService::Replica { .. } if writes => return refuse(READONLY),
            GroupService::Replica { .. } => {
                return refuse(
                    "READONLY This member of the group is a replica. Send READONLY first for reads that may be stale.",
                );
            }
        }
        Ok(true)
    }
}

/// Whether the command reads or writes the dataset, or may do so within a script.
fn uses_data(flags: Flags) -> bool {
    flags.has(Flag::ReadOnly) || flags.has(Flag::Write) || flags.is_writing_script()
}
