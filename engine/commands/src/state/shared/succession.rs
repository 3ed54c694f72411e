//! Whether a group's new primary has the users that a majority of the members knows. Elections compare only the data, so
//! it has to ask before it serves. Otherwise:
//!
//! 1. A user is deleted while member C is cut off.
//! 2. C returns, and is elected because it lacks no write.
//! 3. C serves that user until the next periodic comparison.
//!
//! The other members compare with each new primary, and share no change before that.

use std::cell::Cell;
use std::rc::Rc;

use squall_clock::Mono;

use super::SharedSettings;
use crate::state::acl::Acl;
use crate::state::node_status::GroupService;
use crate::state::routing::NodeAddress;

#[derive(Default)]
pub(crate) enum Succession {
    /// This server belongs to no group, or knows no primary.
    #[default]
    None,
    /// It follows this primary. The cell says whether it has compared with it, and is `None` until it has begun to.
    Following(NodeAddress, Option<Rc<Cell<bool>>>),
    /// It has just been elected, and has yet to ask.
    Due,
    /// So many more members have to answer, unless the time runs out.
    Asking {
        missing: Rc<Cell<usize>>,
        until: Mono,
    },
    Done,
}

impl SharedSettings {
    /// What a member may do with data, given that its group allows it `service`.
    pub(crate) fn limit_service(&mut self, service: GroupService, acl: &Acl, now: Mono) -> GroupService {
        if !matches!(service, GroupService::Serves | GroupService::Waits | GroupService::Stalled) {
            match (&service, &self.succession) {
                (GroupService::Replica { primary: Some(primary) }, Succession::Following(known, _))
                    if primary == known => {}
                (GroupService::Replica { primary: Some(primary) }, _) => {
                    self.succession = Succession::Following(primary.clone(), None);
                }
                _ => self.succession = Succession::None,
            }
            self.has_current_users |= self.has_compared_with_group() && !self.has_unapplied_user();
            // Clients get no data here before their logins are known to be valid. Otherwise:
            // 1. A password is revoked while member C is down.
            // 2. C starts, accepts that password, and its proxy passes the client's writes to the primary.
            return match service {
                GroupService::Replica { .. } if !self.has_current_users => {
                    GroupService::Replica { primary: None }
                }
                service => service,
            };
        }
        let is_done = match &self.succession {
            Succession::Done => return service,
            Succession::None | Succession::Following(..) | Succession::Due => {
                self.succession = Succession::Due;
                false
            }
            Succession::Asking { missing, until } => {
                missing.get() == 0 && !self.has_unapplied_user() || now >= *until
            }
        };
        if is_done {
            self.succession = Succession::Done;
            self.has_current_users = true;
        }
        // A server that lets everybody do everything has no login that could have been revoked.
        let may_serve =
            is_done || self.has_current_users && acl.default_user_needs_no_auth() && !acl.has_restrictions();
        if !may_serve && service == GroupService::Serves { GroupService::Waits } else { service }
    }

    /// Notes that this member has just started, or has been without a primary for longer than a failover takes.
    pub fn doubt_users(&mut self) {
        self.has_current_users = false;
    }

    /// Ends the comparisons with a group that this server has left.
    pub fn leave_group(&mut self) {
        self.succession = Succession::None;
        self.interim_changes.clear();
    }

    /// Whether this member has compared its settings with its primary, or as the primary with the others.
    pub(crate) fn has_compared_with_group(&self) -> bool {
        match &self.succession {
            Succession::Following(_, has_compared) => has_compared.as_ref().is_some_and(|it| it.get()),
            Succession::Done => true,
            Succession::None | Succession::Due | Succession::Asking { .. } => false,
        }
    }

    /// Whether [`crate::Engine::ask_members_for_settings`] is due.
    #[inline]
    pub fn must_ask_members(&self) -> bool {
        matches!(self.succession, Succession::Due | Succession::Following(_, None))
    }
}
