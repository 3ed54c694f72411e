//! REPLICAOF, and what a change of role means for the rest of the rules.
//!
//! A server carries out any order but `Stay` in three steps, and polls the events after each:
//!
//! 1. It calls [`Plain::leave_role`], and then ends what belongs to the old role.
//! 2. It takes the new role, with a new replication id if it leads, and calls [`Plain::enter_role`].
//! 3. It tells its replicas, and calls [`Plain::role_taken`].

use squall_base::Address;
use squall_replication::ReplId;

use crate::generation::Generation;
use crate::order::{FollowReason, History, Order};
use crate::plain::Plain;
use crate::situation::{Role, Situation};

impl Plain {
    /// `REPLICAOF HOST PORT`. Returns false if this server follows that primary already, or is about to. That is no
    /// order, because scripts repeat the command to enforce roles, and do not mean to consent to a later loss. Only a
    /// link that refuses its primary at this moment takes it as one.
    pub fn follow(&mut self, server: &Situation<'_>, primary: Address) -> bool {
        let follows_already = match &self.order {
            Some(order) => matches!(order, Order::Follow(next, _) if *next == primary),
            None => server.link().is_some_and(|link| *link.primary == primary),
        };
        if !follows_already {
            self.order = Some(Order::Follow(primary.clone(), FollowReason::Ordered));
        }
        if self.has_order() {
            self.end_doubt();
        }
        self.decisions.decide(&Some(primary), server.now, &mut self.events);
        !follows_already
    }

    /// `REPLICAOF NO ONE`. At a primary it confirms the role, and so ends each of its waits.
    pub fn promote(&mut self, server: &Situation<'_>, is_by_sentinel: bool) {
        // A failover is a decision even if it chooses a server that already leads. Otherwise:
        // 1. R restarts as a second primary. Then P fails, and the sentinels choose R.
        // 2. P returns, finds no later decision than its own, and cannot tell that its writes are given up.
        self.order = Some(match server.role {
            _ if is_by_sentinel => Order::Lead(History::Promoted),
            Role::CatchingUp(_) if self.hurry_catch_up(server) => Order::Stay,
            Role::Waiting | Role::CatchingUp(_) | Role::Following(_) => Order::Lead(History::Promoted),
            Role::Loading { .. } | Role::Leading => {
                self.catch_up = None;
                Order::Stay
            }
        });
        // A server that goes on to fetch its lost dataset has not given it up, and must still take it if the bringer is late.
        let is_hurried = self.order == Some(Order::Stay) && self.catch_up.is_some();
        if !is_hurried || self.awaited_bringer(server).is_none() {
            self.confirm_own_dataset(server);
        }
        if is_by_sentinel {
            self.note_predecessor();
        }
        self.keep_loaded_data();
        self.mandate = None;
        self.end_doubt();
        self.decisions.decide(&None, server.now, &mut self.events);
    }

    /// Undoes a REPLICAOF that has named this server itself, since it would leave the server read-only for good.
    /// `has_just_led` tells whether the server was a primary before, and has taken no write since.
    pub fn stop_following_itself(&mut self, has_just_led: bool) {
        self.order = Some(Order::Lead(if has_just_led { History::Resumed } else { History::Promoted }));
    }

    /// The first step of an order. Returns the generation of the replication id that a new primary needs.
    pub fn leave_role(&mut self, server: &Situation<'_>, order: &Order) -> Generation {
        self.tracker.close(server.stream);
        let own = Generation::of(server.stream.id).unwrap_or_default();
        match order {
            Order::Lead(History::Promoted) => {
                self.accept_own_dataset();
                self.note_unsaved_promotion();
                return self.use_restore(own.promoted());
            }
            Order::Lead(History::Loaded) => return self.files.generation,
            Order::Lead(History::Restored { generation, .. }) => return *generation,
            Order::Follow(primary, reason) => {
                self.accept_own_dataset();
                self.decisions.note_following(primary, *reason);
            }
            Order::CatchUp => self.begin_catch_up(server),
            Order::Lead(_) | Order::Wait | Order::Stay => {}
        }
        own
    }

    /// The second step of an order. `dataset` names the dataset of a server that leads without ever having had one.
    pub fn enter_role(&mut self, server: &Situation<'_>, order: &Order, dataset: Option<ReplId>) {
        // The end of a catch-up is no decision, so a recorded role is still in doubt.
        let has_caught_up = self.catch_up.is_some() && *order == Order::Lead(History::Continued);
        if !has_caught_up {
            self.end_doubt();
        }
        self.catch_up.take_if(|_| *order != Order::CatchUp);
        self.mandate = None;
        self.conflicts.forget();
        if matches!(order, Order::Lead(_)) {
            self.tracker.begin_leading(server, dataset);
        }
        self.record_role(server);
    }

    /// The last step of an order, which may give the next one.
    pub fn role_taken(&mut self, server: &Situation<'_>, order: &Order) {
        match *order {
            Order::Lead(History::Continued) => {
                self.events.notice("No other server has later writes, so this one leads");
            }
            Order::Lead(History::Promoted | History::Loaded) if self.leads_with_restore() => {
                self.begin_epoch_of_restore(server);
            }
            Order::Lead(History::Promoted) => _ = self.tracker.begin_epoch(None, server.now),
            Order::Lead(History::Restored { epoch, .. }) => {
                self.tracker.begin_epoch(Some(epoch), server.now);
                self.order = self.order_to_catch_up(server);
            }
            _ => {}
        }
    }

    /// Makes the present role survive a restart.
    pub fn record_role(&mut self, server: &Situation<'_>) {
        if matches!(server.role, Role::Leading) {
            self.keep_loaded_data();
            self.tracker.note_leading();
            self.decisions.note_leading(server.stream.id);
        }
        self.decisions.decide(&server.replicaof(), server.now, &mut self.events);
    }
}
