//! Whether this server is ready, for READY and `--ready-check`: it serves clients, and a rolling update may stop the next
//! server. So a replica is ready only when it could take over.

use squall_commands::Engine;
use squall_commands::group::MemberState;
use squall_commands::node_status::GroupService;

use super::turn::Subsystems;

impl Subsystems {
    /// The error says what is missing.
    pub(super) fn check_readiness(&self, engine: &Engine) -> Result<(), &'static str> {
        if self.shutdown.is_some() {
            return Err("the server is shutting down");
        }
        self.cluster_state.check_readiness(engine)?;
        check_group_readiness(engine)?;
        if self.site.is_some() && engine.data.site.as_ref().is_some_and(|site| site.refusal.is_some()) {
            return Err("this site takes no writes yet: SITES says why");
        }
        self.replication.check_readiness(engine)
    }
}

fn check_group_readiness(engine: &Engine) -> Result<(), &'static str> {
    let view = &engine.group_view;
    match engine.node_status.group {
        None => Ok(()),
        Some(GroupService::Removed) => Err("this server was removed from its group"),
        Some(_) if !view.has_primary() => Err("the group has no primary"),
        Some(_) if view.members.iter().any(|member| member.is_me && member.state == MemberState::Online) => {
            Ok(())
        }
        Some(_) => Err("this member has no vote until it has all data"),
    }
}
