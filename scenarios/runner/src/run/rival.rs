//! The rules of `never_worse_than` and of `like` in `[recovery]`. The *rival* is the real server that they name. It plays the
//! same scenario, and wherever its nodes recover, or at least take writes in the end, so must those of the run.
//!
//! `never_worse_than` also compares losses. Which writes a fault takes depends on races that two servers never run alike, so
//! a range of seeds is judged by its totals. A single seed can only show a gross difference.

use std::collections::BTreeMap;

use squall_clock::Nanos;
use squall_commands::config::Parameter;
use squall_scenario_format::amount::Seconds;
use squall_scenario_format::file::{Order, Scenario, Setting};
use squall_sim::RunFailure;
use toml::Spanned;

use crate::comparison::{Comparison, Costs};
use crate::measures::longest_loss::{LostStretch, longest_loss};
use crate::measures::run_cost::cost_of;
use crate::nodes::binary::ServerProgram;
use crate::run::run_record::RunRecord;
use crate::run::simulation::{RunOptions, simulate};
use crate::run::worker_pool::StopSignal;

/// What asynchronous replication and a sync each second may lose. A run may also exceed the rival's loss by this much, so
/// that two losses just on either side of the limit do not count as a difference.
const LAST_SECONDS: Nanos = Nanos::from_secs(3);
/// Nodes take writes in the end if they have acknowledged one in this last part of the run.
const FINAL_PERIOD: Nanos = Nanos::from_secs(5);
/// The rival has to do better with this many seeds. Its timing differs from the run's, so with a single seed it may win a
/// race by luck, such as that between a restart and a failover.
const RIVAL_SEEDS: u64 = 3;
/// For the totals, the rival gets this much more time to recover than the whole run has taken. A real server that is stuck
/// would otherwise play out the scenario's limit, which can cost minutes for one seed.
const RIVAL_EXTRA_TIME: Nanos = Nanos::from_secs(90);

/// Squall's settings that make another kind of set-up. Its other settings only tune one that the rival has too.
const SETUP_SETTINGS: [&str; 5] = ["group-members", "cluster-seeds", "site-id", "shards", "memcached-port"];

/// What is compared besides the recovery.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Losses {
    Ignored,
    /// Wherever the rival loses at most the last seconds of writes, so must the run.
    InThisSeed,
    InTotal,
}

/// How well the nodes serve at the end of a run, from the worst to the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Service {
    NoWrites,
    WritesWithoutAgreement,
    Recovered,
}

struct Ending {
    service: Service,
    /// Only nodes that have recovered have final data to judge.
    loss: Option<LostStretch>,
}

impl Ending {
    fn of(scenario: &Scenario, record: &RunRecord) -> Ending {
        let mut writes =
            record.history.iter().filter(|operation| operation.is_write() && operation.is_acknowledged());
        let service = if record.recovered.is_some() {
            Service::Recovered
        } else if writes
            .any(|write| write.completed.is_some_and(|at| record.stopped.since(at) <= FINAL_PERIOD))
        {
            Service::WritesWithoutAgreement
        } else {
            Service::NoWrites
        };
        Ending { service, loss: longest_loss(scenario, record) }
    }

    fn lost_time(&self) -> Option<Nanos> {
        self.loss.as_ref().map(|loss| loss.length)
    }

    /// Whether the run meets its rule whatever the rival does.
    fn needs_no_rival(&self, losses: Losses) -> bool {
        self.service == Service::Recovered
            && match losses {
                Losses::Ignored => true,
                Losses::InThisSeed => self.lost_time().is_none_or(|time| time <= LAST_SECONDS),
                Losses::InTotal => false,
            }
    }

    fn is_worse_than(&self, rival: &Ending, losses: Losses) -> bool {
        let lost_times = self.lost_time().zip(rival.lost_time()).filter(|_| losses == Losses::InThisSeed);
        self.service < rival.service
            || lost_times.is_some_and(|(own, theirs)| theirs <= LAST_SECONDS && own > theirs + LAST_SECONDS)
    }

    fn in_words(&self) -> String {
        match (self.service, &self.loss) {
            (Service::NoWrites, _) => "takes no writes in the end".to_owned(),
            (Service::WritesWithoutAgreement, _) => "takes writes but does not recover".to_owned(),
            (Service::Recovered, None) => "recovers but does not converge".to_owned(),
            (Service::Recovered, Some(loss)) if loss.writes.is_empty() => {
                "recovers and loses no write".to_owned()
            }
            (Service::Recovered, Some(loss)) => {
                format!("recovers and loses the writes of {}", Seconds(loss.length))
            }
        }
    }
}

/// Judges the record of a run by its rule. Returns `None` if the scenario names no rival, or if the run has failed in a way
/// that no rival can change.
pub fn compare(
    scenario: &Scenario,
    seed: u64,
    is_in_range: bool,
    record: &RunRecord,
    cancel: Option<&StopSignal>,
) -> Result<Option<Comparison>, RunFailure> {
    let (binary, losses) = match (&scenario.never_worse_than, &scenario.recovery.like) {
        (Some(binary), _) if is_in_range => (binary, Losses::InTotal),
        (Some(binary), _) => (binary, Losses::InThisSeed),
        (None, Some(binary)) => (binary, Losses::Ignored),
        (None, None) => return Ok(None),
    };
    let had_to_recover = record.recovered.is_none() && !scenario.has_conditional_recovery();
    if had_to_recover || record.never_began() || record.guests.is_cut_short() {
        return Ok(None);
    }
    let own = Ending::of(scenario, record);
    if own.needs_no_rival(losses) {
        return Ok(Some(Comparison::NotNeeded));
    }
    let Ok(rival) = ServerProgram::find(binary) else {
        return Ok(Some(Comparison::Impossible(format!("{binary} is not installed"))));
    };
    let impossible = |reason| {
        Ok(Some(Comparison::Impossible(format!("{} cannot play the scenario: {reason}", rival.name))))
    };
    let mut theirs = match for_rival(scenario, binary, &rival) {
        Ok(theirs) => theirs,
        Err(reason) => return impossible(reason),
    };
    if losses == Losses::InTotal && own.service == Service::Recovered {
        let within = &mut theirs.recovery.within.0;
        *within = (record.stopped.since(record.begin) + RIVAL_EXTRA_TIME).min(*within);
    }
    let mut first_text = None;
    for attempt in 0..RIVAL_SEEDS {
        let options =
            RunOptions { cancel: cancel.cloned(), ..RunOptions::verdict(seed.wrapping_add(attempt)) };
        let played = simulate(&theirs, options, None)?.outcome;
        if let Some(reason) = why_incomparable(&played, record) {
            return impossible(reason);
        }
        if losses == Losses::InTotal
            && let Some((own, theirs)) = cost_of(scenario, record).zip(cost_of(&theirs, &played))
        {
            return Ok(Some(Comparison::Counted(Costs {
                own,
                rival: theirs,
                rival_name: rival.name.clone(),
            })));
        }
        let ending = Ending::of(&theirs, &played);
        let text = format!("this run {}, while {} {}", own.in_words(), rival.name, ending.in_words());
        if !own.is_worse_than(&ending, losses) {
            let luck = if attempt > 0 { " with some seeds" } else { "" };
            return Ok(Some(Comparison::NoWorse(text + luck)));
        }
        first_text.get_or_insert(text);
    }
    let proof = own.loss.map(|loss| loss.writes).unwrap_or_default();
    Ok(first_text.map(|text| Comparison::Worse { text, proof }))
}

/// Why the rival has not been through the same story as the run.
fn why_incomparable(played: &RunRecord, own: &RunRecord) -> Option<String> {
    if let Some(halt) = &played.guests.halt {
        return Some(halt.text.clone());
    }
    if let Some(crash) = &played.guests.crash {
        return Some(crash.text.clone());
    }
    if played.never_began() {
        return played.abort_reason.clone();
    }
    let stuck_at = played.unfinished_orders.first()?;
    (played.unfinished_orders.len() > own.unfinished_orders.len())
        .then(|| format!("it does not finish the order {stuck_at}"))
}

/// The scenario with the rival on all nodes and sentinels.
fn for_rival(scenario: &Scenario, binary: &str, rival: &ServerProgram) -> Result<Scenario, String> {
    if !scenario.backups.is_empty() {
        return Err("[[backup]] needs simulated nodes".to_owned());
    }
    if !scenario.aims.is_empty() {
        return Err("[[aim]] needs simulated nodes".to_owned());
    }
    let mut theirs = Scenario {
        binaries: vec![binary.to_owned()],
        never_worse_than: None,
        faults: scenario.fault_plan().steps.into_iter().map(|step| Spanned::new(0..0, step)).collect(),
        random_faults: None,
        expectations: Vec::new(),
        cpu_speed: None,
        change_cost: None,
        ..scenario.clone()
    };
    theirs.recovery.like = None;
    let mut configs = vec![&mut theirs.server];
    for node in theirs.nodes.iter_mut().map(Spanned::get_mut) {
        node.binary = None;
        node.cpu_speed = None;
        configs.push(&mut node.config);
    }
    for step in theirs.operator.iter_mut().map(Spanned::get_mut) {
        if let Order::Restart { config, .. }
        | Order::RollingRestart { config, .. }
        | Order::Start { config: Some(config), .. } = &mut step.order
        {
            configs.push(config);
        }
    }
    if !rival.is_squall {
        configs.into_iter().try_for_each(remove_squalls_settings)?;
        // With `save ""` and no log, Squall writes no data file at all. This makes that mean the same for Redis, which
        // would leave the snapshot of its last full sync behind. It has no effect on a server with persistence.
        theirs.server.entry("rdb-del-sync-files".to_owned()).or_insert(Setting::Flag(true));
        // Only Squall has READY. The probes of other servers send PING, which fails while they load their data.
        for step in theirs.operator.iter_mut().map(Spanned::get_mut) {
            if let Order::Send { words, .. } = &mut step.order
                && *words == ["READY"]
            {
                *words = vec!["PING".to_owned()];
            }
        }
    }
    theirs.sentinels.iter_mut().for_each(|group| group.get_mut().binary = None);
    Ok(theirs)
}

fn remove_squalls_settings(config: &mut BTreeMap<String, Setting>) -> Result<(), String> {
    if let Some(name) = SETUP_SETTINGS.iter().find(|name| config.contains_key(**name)) {
        return Err(format!("only Squall has `{name}`"));
    }
    let own = Parameter::all().iter().filter(|parameter| parameter.meaning.contains("Squall only"));
    // `threads` is Squall's own name for a parameter of Redis.
    for name in own.map(|parameter| parameter.name).chain(["threads"]) {
        config.remove(name);
    }
    Ok(())
}
