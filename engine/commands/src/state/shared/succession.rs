//! Whether a group's new primary has the users that a majority of the members knows. Elections compare only the data, so
//! it has to ask before it serves. Otherwise:
//!
//! 1. A user is deleted while member C is cut off.
//! 2. C returns, and is elected because it lacks no write.
//! 3. C serves that user until the next periodic comparison.

use std::cell::Cell;
use std::rc::Rc;

use squall_clock::Mono;

use super::SharedSettings;
use crate::state::acl::Acl;
use crate::state::node_status::GroupService;

#[derive(Default)]
pub(crate) enum Succession {
    /// This server does not lead a group.
    #[default]
    None,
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
            self.succession = Succession::None;
            return service;
        }
        let is_done = match &self.succession {
            Succession::Done => return service,
            // A server that lets everybody do everything has no login that could have been revoked.
            Succession::None if acl.default_user_needs_no_auth() && !acl.has_restrictions() => true,
            Succession::None | Succession::Due => {
                self.succession = Succession::Due;
                false
            }
            Succession::Asking { missing, until } => {
                missing.get() == 0 && !self.has_unapplied_user() || now >= *until
            }
        };
        if is_done {
            self.succession = Succession::Done;
        }
        if !is_done && service == GroupService::Serves { GroupService::Waits } else { service }
    }

    /// Whether [`crate::Engine::ask_members_for_settings`] is due.
    #[inline]
    pub fn must_ask_members(&self) -> bool {
        matches!(self.succession, Succession::Due)
    }
}
