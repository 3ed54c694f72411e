//! The timer table: when each timer of the node is due, and what happens then.
//!
//! A deadline is read from the state that it belongs to, so that no request has to keep a copy of it up to date.

use squall_clock::Mono;
use squall_commands::Engine;

use super::shutdown;
use super::turn::Subsystems;

macro_rules! timers {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        #[derive(Clone, Copy)]
        enum Timer {
            $($(#[$doc])* $name,)*
        }

        const TIMERS: &[Timer] = &[$(Timer::$name),*];

        /// The driver asks after every turn, so this is written out: an idle timer costs one branch.
        pub(super) fn next_timeout(engine: &Engine, subsystems: &Subsystems) -> Mono {
            let mut first = Mono(u64::MAX);
            $(if let Some(due) = Timer::$name.deadline(engine, subsystems) {
                first = first.min(due);
            })*
            first
        }
    };
}

// In the order in which they fire.
timers! {
    /// The end of CLIENT PAUSE.
    Pause,
    Cron,
    LazyFree,
    Indexing,
    Search,
    Script,
    BlockedClients,
    Replication,
    Cluster,
    Migrate,
    Persistence,
    Shutdown,
    Group,
    Site,
    Proxy,
    Loopback,
}

pub(super) fn timeout(engine: &mut Engine, subsystems: &mut Subsystems) {
    let now = engine.data.now.mono;
    for timer in TIMERS {
        if timer.fires_with_others() || timer.deadline(engine, subsystems).is_some_and(|due| due <= now) {
            timer.fire(engine, subsystems);
        }
    }
}

impl Timer {
    #[inline(always)]
    fn deadline(self, engine: &Engine, subsystems: &Subsystems) -> Option<Mono> {
        let now = engine.data.now.mono;
        match self {
            Timer::Pause => engine.data.write_holds.pause.map(|pause| pause.until),
            Timer::Cron => Some(subsystems.cron.next_round),
            Timer::LazyFree => engine.data.has_lazy_free_work().then_some(subsystems.cron.next_free_slice),
            // As soon as the clients that wait have been served.
            Timer::Indexing => engine.data.has_index_work().then_some(Mono(0)),
            Timer::Search => engine.tasks.next_timeout(),
            Timer::Script => engine.scripts.next_slice(),
            Timer::BlockedClients => engine.data.blocked_clients.next_deadline(),
            Timer::Replication => subsystems.replication.next_timeout(engine),
            Timer::Cluster => {
                subsystems.cluster_state.running().and_then(|_| subsystems.next_cluster_timeout(engine))
            }
            Timer::Migrate => subsystems.migrate_jobs.next_timeout(),
            Timer::Persistence => subsystems.persistence.next_timeout(engine),
            Timer::Shutdown => subsystems.shutdown.as_ref()?.deadline(now),
            Timer::Group => {
                subsystems.group_state.running().and_then(|_| subsystems.group_state.next_timeout(engine))
            }
            Timer::Site => subsystems.site.as_ref().and_then(|_| subsystems.next_site_timeout(engine)),
            Timer::Proxy => subsystems.proxy.next_timeout(),
            Timer::Loopback => subsystems.loopbacks.have_work().then_some(Mono(0)),
        }
    }

    /// These also poll what other subsystems have changed: offsets, roles, and the use of the snapshot cursor.
    fn fires_with_others(self) -> bool {
        matches!(self, Timer::Replication | Timer::Cluster | Timer::Persistence | Timer::Shutdown)
    }

    fn fire(self, engine: &mut Engine, subsystems: &mut Subsystems) {
        let Subsystems { effects, persistence, replication, .. } = subsystems;
        match self {
            Timer::Pause => engine.data.write_holds.pause = None,
            Timer::Cron => subsystems.cron(engine),
            Timer::LazyFree => subsystems.cron.free_slice(engine),
            Timer::Indexing => subsystems.index_slice(engine),
            Timer::Search => {
                subsystems.proxy.send_calls(engine, effects);
                if let Some(id) = engine.run_task_slice() {
                    subsystems.release_late_reply(engine, id);
                }
            }
            Timer::Script => subsystems.advance_script(engine),
            Timer::BlockedClients => engine.time_out_blocked_clients(),
            Timer::Replication => replication.timeout(engine, persistence, effects),
            Timer::Cluster => subsystems.cluster_timeout(engine),
            Timer::Migrate => {
                subsystems.migrate_jobs.finish_overdue(engine, effects);
                subsystems.flush_writes(engine, None);
            }
            Timer::Persistence => subsystems.persistence_timeout(engine),
            Timer::Shutdown => shutdown::advance(engine, subsystems),
            Timer::Proxy => {
                subsystems.proxy.retry_due(engine, effects);
                subsystems.release_proxied(engine);
            }
            Timer::Loopback => subsystems.serve_loopbacks(engine),
            // These two are served at the end of every turn.
            Timer::Group => {}
            Timer::Site => subsystems.site.iter_mut().for_each(|site| site.is_timer_turn = true),
        }
    }
}
