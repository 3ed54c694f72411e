//! When a server of a group may share a change: only while it is *in step*, which means that it has a primary and has
//! compared its settings with that one. A user travels as a whole, and the latest change wins. So otherwise:
//!
//! 1. A password is revoked while member C is down, or after C has been copied, or before C is added.
//! 2. An operator changes another rule of that user at C.
//! 3. C shares its outdated user, and the password is valid again everywhere.

use super::members_login::Login;
use crate::state::node_status::GroupService;
use crate::state::shared::settings::{Kind, Name};
use crate::state::shared::succession::Succession;
use crate::{CommandError, CommandResult, Engine, LogLevel, NodeControl};

impl Engine {
    /// Fails if this server belongs to a group, and is not in step with it.
    pub(super) fn check_standing(&self) -> CommandResult {
        let shared = &self.shared;
        let has_outdated_user = || {
            let is_shared_user =
                |name: &Name| name.0 == Kind::User && shared.settings.entries.contains_key(name);
            shared.has_unapplied_user() || shared.interim_changes.iter().any(is_shared_user)
        };
        let (code, cause) = match &self.node_status.group {
            None => return Ok(()),
            Some(_) if shared.has_compared_with_group() && !has_outdated_user() => return Ok(()),
            Some(GroupService::Removed) => ("ERR", "its group has gone on without it"),
            Some(GroupService::Replica { primary: None }) => {
                ("MASTERDOWN", "it knows no primary, or has not been added to its group")
            }
            Some(_) => ("TRYAGAIN", "it has not compared its settings with those of its group yet"),
        };
        Err(CommandError::line(format!(
            "{code} Nothing was changed. This server cannot share a change, because {cause}"
        )))
    }

    /// False at a server of a group that has no primary. It may be a clone, or wait to be added.
    pub(super) fn may_send_settings(&self) -> bool {
        self.node_status.group.is_none() || !matches!(self.shared.succession, Succession::None)
    }

    /// Notes changes that have been made here alone, because this member is not in step.
    pub(super) fn note_interim_changes(&mut self, names: Vec<Name>, node: &mut dyn NodeControl) {
        for name in names {
            let (kind, shown) = (name.0.word(), name.1.escape_ascii().to_string());
            if self.shared.interim_changes.insert(name) {
                let line = format!(
                    "The {kind} {shown} has changed only at this server, which is not in step with its group. \
                     Repeat the command when the server is an online member"
                );
                node.log(LogLevel::Warning, line);
            }
        }
    }

    /// Lets the group's values replace the interim changes, once this member is in step. A repair of the members' user
    /// stays if the shared user would lock them out again.
    pub(super) fn end_interim_changes(&mut self) {
        if self.shared.interim_changes.is_empty() || !self.shared.has_compared_with_group() {
            return;
        }
        for name in std::mem::take(&mut self.shared.interim_changes) {
            let Some(entry) = self.shared.settings.entries.get(&name) else { continue };
            let content = entry.content.clone();
            if let Some(repaired) = self.acl.user(&name.1).filter(|_| name.0 == Kind::User).cloned() {
                // The log tells of a user that is not valid here when it is applied for good.
                let _ = content.apply_to_user(&mut self.acl, &name.1, &self.config);
                let login = Login::of(&self.config);
                let locks_out = login.user() == name.1
                    && login.loses_access(self.table, Some(&repaired), self.acl.user(&name.1));
                self.acl.set_user(&name.1, repaired);
                self.acl.note_change();
                if locks_out {
                    continue;
                }
            }
            self.shared.unapplied.insert(name, content);
        }
    }
}
