//! Slow scripts run in slices. Between two slices the node serves links, timers and files, but no requests.
//! After `busy-reply-threshold` other clients get `-BUSY`. The stream from a primary, snapshots, a
//! change of role and a shutdown by signal wait for the end of the script.

use squall_clock::{Mono, Nanos};
use squall_commands::config::ShutdownWish;
use squall_commands::{Client, ClientId, Engine, Hold};

use super::subsystems::Subsystems;
use super::turn::Phase;
use crate::effect::{Effect, LinkId};

/// What waits for the end of the script.
#[derive(Default)]
pub(crate) struct SlowScript {
    /// The script's client after it has disconnected. The script still runs to its end; the reply is dropped.
    orphan: Option<Box<Client>>,
    /// When the script was resumed for the first time.
    resumed_at: Option<Mono>,
    /// Whether the other clients have been woken to get `-BUSY`.
    has_announced_busy: bool,
    /// Whether the periodic work has had to skip its snapshots and rewrites.
    pub has_delayed_copies: bool,
    /// The link to the primary, if its input has had to wait.
    link: Option<LinkId>,
    /// The shutdown that a signal has asked for during the script.
    terminate: Option<ShutdownWish>,
}

impl Subsystems {
    /// Runs the next slice of the script.
    pub fn advance_script(&mut self, engine: &mut Engine) {
        let Some(id) = engine.scripts.suspended_client() else { return };
        self.slow_script.resumed_at.get_or_insert(engine.data.now.mono);
        let orphan = self.slow_script.orphan.take();
        let is_orphan = orphan.is_some();
        let mut client =
            orphan.or_else(|| engine.clients.take(id)).expect("the client of a script is kept until its end");
        engine.resume_script(&mut client, self);
        let is_over = !engine.scripts.is_suspended();
        match (is_orphan, is_over) {
            (true, true) => drop(client),
            (true, false) => self.slow_script.orphan = Some(client),
            (false, _) => engine.clients.put_back(client),
        }
        if is_over {
            self.script_is_over(engine, id);
        } else if engine.scripts.exceeds_busy_threshold(&engine.data)
            && !std::mem::replace(&mut self.slow_script.has_announced_busy, true)
        {
            self.effects.warning("A slow script is running: others are told that the server is busy");
            self.waiters.wake(|hold| hold == Hold::Script);
            self.effects.wake_all_clients(engine);
        }
        squall_commands::shards::tell_readiness(engine, self);
        if self.metrics.awaits_script {
            self.answer_readiness_check(engine);
        }
    }

    /// Answers `caller`, and resumes everything that has waited for its script.
    ///
    /// Whoever is served first may begin the next script. So the primary's stream comes first, and then the clients
    /// from the one after `caller` on. Two clients that repeat their scripts would otherwise starve all the rest.
    fn script_is_over(&mut self, engine: &mut Engine, caller: ClientId) {
        let SlowScript { link, terminate, has_delayed_copies, .. } = std::mem::take(&mut self.slow_script);
        if self.replication.has_role_change() {
            self.due.mark(Phase::Role);
        }
        self.effects.extend(link.map(Effect::WakeLink));
        let later = engine.clients.ids().filter(|id| *id > caller);
        let earlier = engine.clients.ids().filter(|id| *id < caller);
        self.effects.extend(later.chain(earlier).map(Effect::WakeClient));
        self.release_late_reply(engine, caller);
        squall_commands::shards::apply_changes(engine, self);
        if has_delayed_copies {
            self.start_due_copies(engine);
        }
        if let Some(wish) = terminate {
            self.terminate(engine, wish);
        }
    }
}

impl SlowScript {
    /// For how long the suspended request has run, with all of its scripts. Zero if there is none.
    pub fn duration(&self, now: Mono) -> Nanos {
        self.resumed_at.map_or(Nanos::ZERO, |resumed_at| now.since(resumed_at))
    }

    /// Keeps the session of a disconnected client if the suspended script still needs it.
    pub fn keep_client(&mut self, engine: &mut Engine, id: ClientId) {
        if engine.scripts.suspended_client() == Some(id) {
            self.orphan = engine.clients.remove(id);
        }
    }

    /// Whether the primary's stream has to wait. Its input is offered again after the script.
    pub fn holds_link_back(&mut self, engine: &Engine, id: LinkId) -> bool {
        if engine.scripts.is_suspended() {
            self.link = Some(id);
        }
        engine.scripts.is_suspended()
    }

    /// Whether a shutdown by signal has to wait. If so, it begins when the script ends.
    pub fn holds_end_back(&mut self, engine: &Engine, wish: ShutdownWish) -> bool {
        let holds = engine.scripts.is_suspended();
        self.terminate = self.terminate.or(holds.then_some(wish));
        holds
    }
}
