//! Jobs that a server has handed out and keeps for a consumer, but that no consumer has finished: pending
//! entries of a consumer group, elements of a list of jobs in progress, and jobs that a script has set aside.
//!
//! A claim is **open** from the moment at which the job is handed out, and is **settled** when some command confirms
//! the job, hands it out again or removes it. Its **place** is the key that holds the job meanwhile: the stream, or the
//! list to which it was moved.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_resp::Value;
use squall_scenario_format::file::Scenario;

use super::{Access, Command, Traffic, elements};

/// Queues commonly hand a job out again after a minute or so. BullMQ needs up to 90 s.
const REDELIVERY_MIN: Nanos = Nanos::from_secs(120);

/// A job that has been handed out, and has neither been confirmed nor been handed out again.
#[derive(Clone, Debug)]
pub struct OpenClaim {
    pub(crate) program: usize,
    /// The position of the command that claimed the job.
    pub(crate) command: usize,
    pub at: Mono,
    pub(crate) queue: Bytes,
    /// The consumer group, if the queue is a stream.
    pub(crate) group: Option<Bytes>,
}

/// A command that a server has executed, or may have executed without replying.
struct Executed<'a> {
    program: usize,
    position: usize,
    at: Mono,
    command: &'a Command,
}

impl Executed<'_> {
    fn claim(&self, queue: Bytes) -> OpenClaim {
        let group = group_of(self.command).cloned();
        OpenClaim { program: self.program, command: self.position, at: self.at, queue, group }
    }
}

/// How long a queue may take to hand a job out again after the nodes have recovered.
pub fn redelivery_time(scenario: &Scenario) -> Nanos {
    scenario.recovery.within.0.max(REDELIVERY_MIN)
}

/// The open claims of all programs, in the order in which they were made.
pub fn open_claims(programs: &[&Traffic]) -> Vec<OpenClaim> {
    let may_claim = |command: &Command| {
        is_move(command)
            || command.name == "xreadgroup"
            || command.access == Access::Script && command.answered.is_none()
    };
    // A truncated record may lack the confirmation of a job, which would then seem stranded.
    let is_complete = programs.iter().all(|traffic| traffic.full_since.is_none());
    if !is_complete || !programs.iter().any(|traffic| traffic.commands.iter().any(may_claim)) {
        return Vec::new();
    }
    let mut executed = Vec::new();
    for (program, traffic) in programs.iter().enumerate() {
        for (position, command) in traffic.commands.iter().enumerate() {
            if let Some(at) = time_of_execution(traffic, command) {
                executed.push(Executed { program, position, at, command });
            }
        }
    }
    executed.sort_by_key(|it| it.at);
    let mut claims = claims_of_commands(programs, &executed);
    claims.extend(claims_of_scripts(programs, &executed));
    claims.sort_by_key(|claim| claim.at);
    claims
}

/// When a server has executed the command, or may have done so. A write can take effect without any reply:
///
/// 1. A consumer confirms its job with LREM.
/// 2. The server appends that to its log, and crashes while the reply waits for the fsync.
/// 3. After the restart the job is gone. If only commands with a reply counted, it would seem stranded.
fn time_of_execution(traffic: &Traffic, command: &Command) -> Option<Mono> {
    if command.replied.is_some() {
        return command.result().and(command.replied);
    }
    // Where the server's end of the connection is not observed, all that was sent may have arrived.
    if traffic.connections[command.connection].is_tapped { command.arrived } else { Some(command.sent) }
}

fn is_write(command: &Command) -> bool {
    matches!(command.access, Access::Write | Access::Script)
}

/// Whether the command moves a job to another list.
fn is_move(command: &Command) -> bool {
    matches!(command.name, "lmove" | "blmove" | "rpoplpush" | "brpoplpush")
        && command.keys.first() != command.keys.last()
}

fn group_of(command: &Command) -> Option<&Bytes> {
    let has_group = matches!(command.name, "xreadgroup" | "xclaim" | "xautoclaim" | "xack" | "xackdel");
    command.words.get(2).filter(|_| has_group)
}

/// The open claims of commands whose meaning is known. A later write that names the job settles its claim, as
/// XACK and LREM do.
fn claims_of_commands(programs: &[&Traffic], executed: &[Executed<'_>]) -> Vec<OpenClaim> {
    // A consumer that never confirms a job is done with it once it has got it.
    let confirmations = executed.iter().filter(|it| matches!(it.command.name, "xack" | "xackdel" | "lrem"));
    let confirmed_places: BTreeSet<_> =
        confirmations.map(|it| (it.command.keys.first(), group_of(it.command))).collect();
    // The open claims, by the name of their job.
    let mut open: BTreeMap<Bytes, Vec<OpenClaim>> = BTreeMap::new();
    for event in executed.iter().filter(|it| is_write(it.command)) {
        let command = event.command;
        let group = group_of(command);
        let taken = command.jobs_taken();
        // An ID in a request for jobs only says where to read on, and confirms nothing.
        let named = command.words.iter().skip(2).filter(|_| command.polled_queues().is_empty());
        // The push that has queued a job names it too, but settles nothing. It can come after the claim here, because a
        // push that wakes a blocked consumer is answered together with it, or even later.
        let is_cause_of = |claim: &OpenClaim| {
            command.arrived.is_some_and(|at| at <= claim.at)
                && !command.jobs_put().is_empty()
                && taken.is_empty()
        };
        // Nobody has got a job whose reply was lost, so a write of other keys has its name only by chance.
        let is_unrelated = |claim: &OpenClaim| {
            let claimed_by = &programs[claim.program].commands[claim.command];
            claimed_by.answered.is_none()
                && command.access == Access::Write
                && claimed_by.keys.iter().all(|key| !command.keys.contains(key))
        };
        for name in named.chain(taken.iter().map(|job| &job.name)) {
            if let Some(claims) = open.get_mut(name) {
                // Each consumer group has its own pending entries, so one group settles nothing for another.
                claims.retain(|claim| {
                    (group.is_some() && claim.group.as_ref() != group)
                        || is_cause_of(claim)
                        || is_unrelated(claim)
                });
                if claims.is_empty() {
                    open.remove(name);
                }
            }
        }
        // These commands discard jobs without naming them, so all claims at their place count as settled.
        if matches!(command.name, "del" | "unlink" | "ltrim" | "xgroup|destroy") {
            let is_cleared = |claim: &OpenClaim| {
                let claimed_by = &programs[claim.program].commands[claim.command];
                claimed_by.keys.last().is_some_and(|place| command.keys.contains(place))
            };
            for claims in open.values_mut() {
                claims.retain(|claim| !is_cleared(claim));
            }
        }
        // Neither a pop nor a move within one list sets a job aside.
        let is_rotation = matches!(&command.keys[..], [from, to] if from == to);
        if command.pops() || is_rotation {
            continue;
        }
        for job in taken {
            let place = if is_move(command) { command.keys.last() } else { Some(&job.queue) };
            let awaits_confirmation =
                confirmed_places.contains(&(place, group)) && command.option("NOACK").is_none();
            // If the reply was lost, the job is unfinished even for a consumer that never confirms any.
            if command.answered.is_none() || awaits_confirmation {
                open.entry(job.name).or_default().push(event.claim(job.queue));
            }
        }
    }
    open.into_values().flatten().collect()
}

/// The open claims of scripts of unknown meaning, such as Dramatiq's, whose reply never arrived. A job is a
/// value in that reply which one earlier write has stored. The claim is settled when any later command
/// carries one of the job's values.
fn claims_of_scripts(programs: &[&Traffic], executed: &[Executed<'_>]) -> Vec<OpenClaim> {
    let takes_jobs = |command: &Command| {
        let mut known = programs.iter().filter_map(|traffic| traffic.scripts.get(command.words.get(1)?));
        command.is_foreign_script() && known.any(|script| script.takes_jobs)
    };
    let mut claims = Vec::new();
    for (number, event) in executed.iter().enumerate() {
        let command = event.command;
        if command.answered.is_some() || !takes_jobs(command) {
            continue;
        }
        // The values of the reply, by the fingerprint of the write that stored them.
        let mut jobs: BTreeMap<u64, Vec<&Bytes>> = BTreeMap::new();
        for value in command.result().map(texts).unwrap_or_default() {
            let earlier = executed[..number].iter().map(|it| it.command);
            let stores = earlier.filter(|it| is_write(it) && it.words.contains(value));
            let stores: BTreeSet<u64> = stores.map(|it| it.fingerprint).collect();
            // A value that different writes share, or that the script only echoes, identifies no job.
            if let Some(&store) =
                stores.first().filter(|_| stores.len() == 1 && !command.words.contains(value))
            {
                jobs.entry(store).or_default().push(value);
            }
        }
        for values in jobs.values() {
            let carries_the_job = |later: &Executed<'_>| {
                let replied = later.command.result().map(texts).unwrap_or_default();
                values.iter().any(|value| replied.contains(value) || later.command.words.contains(value))
            };
            if !executed[number + 1..].iter().any(carries_the_job) {
                claims.push(event.claim(command.keys.first().cloned().unwrap_or_default()));
            }
        }
    }
    claims
}

/// All strings in a reply, at any depth.
pub(crate) fn texts(reply: &Value) -> Vec<&Bytes> {
    match reply {
        Value::Bulk(text) => vec![text],
        _ => elements(reply).iter().flat_map(texts).collect(),
    }
}
