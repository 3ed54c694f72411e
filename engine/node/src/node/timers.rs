//! The timer table: when each timer of the node is due, and what happens then.
//!
//! A deadline is read from the state that it belongs to, so that no request has to keep a copy of it up to
//! date.

use squall_clock::Mono;
use squall_commands::Engine;

use super::scheduler::Job;
use super::subsystems::Subsystems;

/// Defines an enum of timers or jobs from rows of the form `Name: deadline => action`. The deadline is an
/// `Option<Mono>`, which is `None` while the row has nothing to do.
macro_rules! deadlines {
    ($table:ident($engine:ident, $node:ident) $($(#[$doc:meta])* $name:ident: $due:expr => $run:expr,)*) => {
        #[derive(Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $table {
            $($(#[$doc])* $name,)*
        }

        impl $table {
            const ALL: &[$table] = &[$($table::$name),*];

            /// The earliest of `first` and the deadlines of all rows. The driver asks after every turn, so
            /// the code is unrolled: an idle row costs one branch.
            #[inline(always)]
            pub(super) fn first_deadline($engine: &Engine, $node: &Subsystems, mut first: Mono) -> Mono {
                $(if let Some(due) = $due && due.0 < first.0 {
                    first = due;
                })*
                first
            }

            fn is_due(self, $engine: &Engine, $node: &Subsystems) -> bool {
                match self { $($table::$name => $due,)* }.is_some_and(|due| due <= $engine.data.now.mono)
            }

            fn run(self, $engine: &mut Engine, $node: &mut Subsystems) {
                match self { $($table::$name => $run,)* }
            }
        }
    };
}
pub(super) use deadlines;

/// A deadline in the past if `is_due`, so that the work runs as soon as the waiting clients have been served.
#[inline(always)]
pub(super) fn at_once_if(is_due: bool) -> Option<Mono> {
    if is_due { Some(Mono(0)) } else { None }
}

// Timers that are due together fire in the order of these rows.
deadlines! { Timer(engine, node)
    /// The end of CLIENT PAUSE.
    Pause: engine.data.write_holds.pause.map(|pause| pause.until) => engine.data.write_holds.pause = None,
    Cron: Some(node.cron.next_round) => node.cron(engine),
    Script: engine.scripts.next_slice(&engine.process_info) => node.advance_script(engine),
    BlockedClients: engine.data.blocked_clients.next_deadline() => engine.time_out_blocked_clients(),
    Replication: node.replication.next_timeout(engine)
        => node.replication.timeout(engine, &mut node.persistence, &mut node.effects),
    Cluster: node.cluster_state.running().map(|state| node.next_cluster_timeout(engine, state))
        => node.cluster_timeout(engine),
    Break: engine.node_status.break_until => engine.node_status.break_until = None,
    Migrate: node.migrate_jobs.next_timeout() => node.migrate_jobs.timeout(engine, &mut node.effects),
    Persistence: node.persistence.next_timeout(engine) => {
        if let Some(outcome) = node.persistence.take_delayed_load(engine) {
            node.persistence_outcome(engine, outcome);
        }
    },
    Proxy: node.proxy.next_timeout() => node.proxy.retry_due(engine, &mut node.effects),
    Loopback: at_once_if(node.loopbacks.have_work()) => node.serve_loopbacks(engine),
    CrossShard: engine.data.cross_shard.poll_timeout() => node.advance_cross_shard(engine),
    SharedSettings: at_once_if(engine.shared.must_ask_members()) => engine.ask_members_for_settings(),
    FetchedSettings: at_once_if(engine.shared.has_fetched_changes) => engine.apply_shared_settings(node),
    SendOff: node.send_off.as_ref().map(|send_off| send_off.next_review) => node.review_send_off(engine),
    // The remaining timers only have to cause a turn. Their work is done in the phases at its end.
    Shutdown: node.shutdown.as_ref().and_then(|shutdown| shutdown.deadline(engine.data.now.mono)) => (),
    Group: node.group_state.running().and_then(|_| node.group_state.next_timeout(engine)) => (),
    Site: node.site.as_ref().map(|site| site.next_timeout()) => (),
}

pub(super) fn next_timeout(engine: &Engine, node: &Subsystems) -> Mono {
    Job::first_deadline(engine, node, Timer::first_deadline(engine, node, Mono(u64::MAX)))
}

pub(super) fn timeout(engine: &mut Engine, node: &mut Subsystems) {
    for timer in Timer::ALL {
        if timer.is_due(engine, node) {
            timer.run(engine, node);
            node.settle(engine, None);
        }
    }
    node.run_next_job(engine);
}
