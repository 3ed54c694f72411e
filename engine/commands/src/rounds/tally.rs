//! The statistics of a request on their way from a borrower to the server, where INFO, SLOWLOG and LATENCY show them.

use std::collections::BTreeMap;
use std::mem::take;

use crate::state::command_log::CommandLog;
use crate::state::confinement::Confinement;
use crate::state::latency::{DelayHistory, Histogram};
use crate::state::scripts::ScriptDigest;
use crate::stats::CommandStats;
use crate::table::CommandId;
use crate::{Engine, Session};

pub(super) struct Tally {
    commands: Vec<(CommandId, CommandStats, Option<Box<Histogram>>)>,
    errors: BTreeMap<Vec<u8>, u64>,
    delays: BTreeMap<&'static str, DelayHistory>,
    logs: CommandLog,
    script_runs: Vec<(ScriptDigest, u64)>,
}

impl Tally {
    /// Takes what a private engine has counted since the last call.
    pub fn take(engine: &mut Engine, confinement: Confinement) -> Tally {
        let of_command =
            |id| (id, take(engine.stats.command_mut(id)), engine.latency_monitor.take_histogram(id));
        Tally {
            commands: confinement.commands.into_iter().map(of_command).collect(),
            errors: engine.stats.take_errors(),
            delays: take(&mut engine.latency_monitor.events),
            logs: take(&mut engine.command_log),
            script_runs: confinement.script_runs,
        }
    }

    pub fn add_to(self, engine: &mut Engine, session: &mut Session) {
        engine.stats.round_requests += 1;
        for (id, counted, histogram) in self.commands {
            let total = engine.stats.command_mut(id);
            total.calls += counted.calls;
            total.nanos += counted.nanos;
            total.failed += counted.failed;
            engine.stats.commands_processed += counted.calls;
            session.commands_processed += counted.calls;
            if let Some(histogram) = histogram {
                engine.latency_monitor.add_histogram(id, &histogram);
            }
        }
        for (code, count) in self.errors {
            (0..count).for_each(|_| engine.stats.count_error(&code));
        }
        engine.latency_monitor.add_events(&self.delays);
        engine.command_log.append(self.logs, session, &engine.config);
        for (digest, steps) in self.script_runs {
            engine.scripts.cached.get_mut(&digest).expect("it was admitted").track_record.note_run(steps);
        }
    }
}
