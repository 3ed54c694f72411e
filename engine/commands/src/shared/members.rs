//! What keeps the users and parameters of a group the same when its primary changes, and when it is created.

use std::cell::Cell;
use std::rc::Rc;

use squall_clock::Nanos;

use super::exchange::{COMPARISON_PERIOD, RETRY_PERIOD, compare};
use crate::state::shared::Direction;
use crate::state::shared::succession::Succession;
use crate::{Engine, NodeControl};

/// How long a new primary waits for the settings of a majority. Members that are busy with a script vote but may not
/// answer, and must not stop the group.
const ASKING_TIME_MAX: Nanos = Nanos::from_secs(2);
/// A new primary answers only when it has asked the others. The clients of a member that has just started wait for that.
const PRIMARY_RETRY_PERIOD: Nanos = Nanos::from_millis(25);

impl Engine {
    /// Compares this member's settings with those of its new primary, or as that primary with those of all other members.
    pub fn ask_members_for_settings(&mut self) {
        if let Succession::Following(primary, has_compared) = &mut self.shared.succession {
            let (primary, has_compared) = (primary.clone(), Rc::clone(has_compared.insert(Rc::default())));
            self.tasks.spawn(move |task| {
                // The engine drops its reference when the primary changes.
                while Rc::strong_count(&has_compared) > 1 {
                    let is_answered = compare(task, &primary, Direction::Both);
                    let with = primary.clone();
                    let (now, is_locked_out) = task.with_engine(move |engine| {
                        // Members without `+shared` can never compare, and must still be able to get that right.
                        let refusal = engine.shared.exchanges.refusing.get(&with);
                        (engine.data.now.mono, refusal.is_some_and(|it| !it.lacks_permission()))
                    });
                    if is_answered && !is_locked_out {
                        return has_compared.set(true);
                    }
                    task.wait(now + if is_locked_out { COMPARISON_PERIOD } else { PRIMARY_RETRY_PERIOD });
                }
            });
            return;
        }
        let members = &self.group_view.members;
        let missing = Rc::new(Cell::new(members.len() / 2));
        let until = self.data.now.mono + ASKING_TIME_MAX;
        for member in members.iter().filter(|member| !member.is_me) {
            let (with, missing) = ((member.host.clone(), member.port), Rc::clone(&missing));
            self.tasks.spawn(move |task| {
                while !compare(task, &with, Direction::Both) {
                    let now = task.with_engine(|engine| engine.data.now.mono);
                    if missing.get() == 0 || now >= until {
                        return;
                    }
                    task.wait(now + RETRY_PERIOD);
                }
                missing.update(|count| count.saturating_sub(1));
            });
        }
        self.shared.succession = Succession::Asking { missing, until };
    }

    /// Shares the users and parameters that commands have changed at this server alone. A primary does so when it creates
    /// a group, since the first failover would otherwise take them back.
    pub fn share_own_changes(&mut self, node: &dyn NodeControl) {
        let names = std::mem::take(&mut self.shared.own_changes).into_keys();
        let changes = names.map(|name| self.present_state_of(name)).collect();
        self.share(changes, node);
    }

    /// Whether this member of a group has shared settings, and another server denies `masteruser` the command for them.
    pub fn is_denied_sharing(&self) -> bool {
        let mut refusals = self.shared.exchanges.refusing.values();
        self.node_status.is_member() && self.shared.digest != 0 && refusals.any(|it| it.lacks_permission())
    }
}
