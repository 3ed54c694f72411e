//! Requests at a member of a group. Only the primary works with data, and only while no other primary can exist. A
//! replica answers a read once it has all that its primary had committed when the read arrived, or at once if the client
//! has sent READONLY and the replica is recent. In a cluster, the routing redirects clients without READONLY to the primary.
//!
//! The members' own messages arrive as requests too. They touch no data, and **never wait** for what holds up clients,
//! such as a script or CLIENT PAUSE. The others would take this member for dead, or miss its vote.

use squall_dataset::error::READONLY;

use super::Admission;
use crate::node_status::{GroupService, ReplicaReads};
use crate::request::Request;
use crate::session::Peer;
use crate::table::{Call, Flag, Flags, Row};
use crate::{CommandError, Engine, Hold, Session};

/// A new primary serves only when a majority has answered this.
const SETTINGS_REQUEST: &str = "shared|fetch";

impl Engine {
    /// Whether the session's next request may come from another member of the group. A member's new connection looks
    /// like a client's until its first message, which follows at most an AUTH.
    pub fn may_be_member(&self, session: &Session) -> bool {
        let is_new =
            session.peer == Peer::Client && session.commands_processed <= 1 && !session.is_subscribed;
        self.node_status.group.is_some()
            && (session.peer == Peer::Member || is_new)
            && session.frontend.is_direct()
            && session.transaction.is_none()
    }

    /// Whether the request is a message of the group, a login that may precede one, or a member's request for the settings.
    pub(super) fn is_from_member(&self, call: &Call<'_>, session: &Session) -> bool {
        match call.row.full_name.as_str() {
            "auth" => self.may_be_member(session),
            "replconf" => {
                self.may_be_member(session)
                    && call.args.get(1).is_some_and(|word| word.eq_ignore_ascii_case(b"group"))
            }
            SETTINGS_REQUEST => session.transaction.is_none(),
            _ => false,
        }
    }

    /// Whether clients wait for a script. After `busy-reply-threshold` they are served again, for `-BUSY` and for
    /// SCRIPT KILL.
    #[inline(always)]
    pub fn clients_wait_for_script(&self) -> bool {
        self.scripts.is_suspended() && !self.scripts.exceeds_busy_threshold(&self.data)
    }
}

impl GroupService {
    /// True if the request may show or change data.
    pub(super) fn admit(
        &self,
        request: &Request<'_>,
        session: &Session,
        reads: &ReplicaReads,
        is_shard: bool,
    ) -> Result<bool, Admission> {
        if !session.authenticated || !request.any_flags(uses_data) {
            return Ok(false);
        }
        let writes = request.writes();
        let accepts_stale = session.read_only && !writes;
        let refuse = |line: &'static str| Err(CommandError::line(line).into());
        match self {
            GroupService::Serves => {}
            // `Engine::admit` refuses the request after routing, so that keys of other shards are still redirected.
            GroupService::Stalled => {}
            GroupService::Removed => {
                return refuse(
                    "MASTERDOWN This server is no member of its group any more. GROUP ADD at the primary takes it in again.",
                );
            }
            GroupService::Waits => return Err(Admission::Wait(Hold::Group)),
            GroupService::Replica { .. } if accepts_stale && reads.is_recent && !reads.is_stalled => {}
            GroupService::Replica { .. } if is_shard && !accepts_stale => {}
            GroupService::Replica { primary: None } => {
                return refuse(
                    "MASTERDOWN This member knows no primary of its group. Without a majority there is none.",
                );
            }
            GroupService::Replica { primary: Some((host, port)) }
                if session.supports_redirect && !accepts_stale =>
            {
                return Err(CommandError::line(format!("REDIRECT {host}:{port}")).into());
            }
            // Libraries recognise this error by its beginning.
            GroupService::Replica { primary: Some((host, port)) } if writes => {
                return Err(CommandError::line(format!("{READONLY} The primary is {host}:{port}.")).into());
            }
            GroupService::Replica { .. } if reads.is_stalled => {
                return refuse(
                    "MASTERDOWN This member has writes that it or its group does not store, and must not show them. \
                     GROUP MEMBERS says who is stalled.",
                );
            }
            GroupService::Replica { .. } => match session.question_after_request() {
                Some(question) if question.number <= reads.answered => {}
                Some(question) if question.number <= reads.settled => {
                    return refuse(
                        "MASTERDOWN This member is too far behind the primary of its group to serve reads.",
                    );
                }
                _ => return Err(Admission::Wait(Hold::Question)),
            },
        }
        Ok(true)
    }
}

/// Whether the command shows that a connection beyond `maxclients` is a client's. A member opens its links with no others
/// than these.
pub(crate) fn fails_probation(row: &Row, session: &Session) -> bool {
    session.is_on_probation()
        && !matches!(row.full_name.as_str(), "ping" | "auth" | "replconf" | "psync" | SETTINGS_REQUEST)
}

/// Whether the command reads or writes the dataset, or may do so within a script.
fn uses_data(flags: Flags) -> bool {
    flags.has(Flag::ReadOnly) || flags.has(Flag::Write) || flags.is_writing_script()
}
