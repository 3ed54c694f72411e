//! The commands that a program repeats at its own pace: heartbeats, schedulers, and loops that poll.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_clock::{Mono, Nanos};

use super::activity::{Activity, DELAY_MAX, REPETITIONS_MIN, Role, SLACK, shape};
use super::{Access, Command, Traffic};

/// Computing takes no simulated time, so a command that depends on a reply follows it this soon.
const REACTION_MAX: Nanos = Nanos::from_millis(1);
/// A loop that polls looks for jobs with one of these commands.
const LOOKS_FOR_JOBS: [&str; 11] = [
    "zrange",
    "zrangebyscore",
    "zrevrange",
    "zrevrangebyscore",
    "lrange",
    "lindex",
    "llen",
    "xrange",
    "smembers",
    "srandmember",
    "spop",
];
/// A loop that polls removes the jobs that it has found with one of these commands.
const REMOVES_JOBS: [&str; 6] = ["zrem", "lrem", "ltrim", "srem", "spop", "xdel"];

/// The routines of the program's last process. A command that mostly follows the reply to another one is not
/// a routine of its own, because whether it is sent depends on that reply.
pub(super) fn routines(traffic: &Traffic, now: Mono) -> Vec<Activity> {
    let started = traffic.starts.last().copied().unwrap_or_default();
    let mut replies = Vec::new();
    let mut drained = BTreeSet::new();
    let mut repetitions: BTreeMap<Vec<u8>, Vec<usize>> = BTreeMap::new();
    for (position, command) in traffic.commands.iter().enumerate() {
        if command.sent < started || !command.access.uses_keys_or_channels() {
            continue;
        }
        replies.extend(command.answered);
        if REMOVES_JOBS.contains(&command.name) {
            drained.extend(&command.keys);
        }
        if let Some(name) = routine_name(command) {
            repetitions.entry(name).or_default().push(position);
        }
    }
    replies.sort_unstable();

    let failures = Failures::of(traffic, now);
    let mut found = Vec::new();
    for (name, mut positions) in repetitions {
        // The commands of one pipeline are one repetition.
        positions.dedup_by_key(|position| traffic.commands[*position].sent);
        let times: Vec<Mono> = positions.iter().map(|position| traffic.commands[*position].sent).collect();
        let unprompted = times.iter().filter(|sent| !follows_a_reply(&replies, **sent)).count();
        if unprompted < REPETITIONS_MIN || unprompted * 2 < times.len() {
            continue;
        }
        let last = positions[positions.len() - 1];
        let until = times[times.len() - 1];
        // A pause with a failure in it shows a timeout or a backoff, and not the routine's pace.
        let undisturbed = times.windows(2).filter(|pair| !failures.any_between(pair[0], pair[1]));
        let longest_pause = undisturbed.map(|pair| pair[1].since(pair[0])).max().unwrap_or_default();
        found.push(Activity {
            role: Role::Routine,
            name: name.into(),
            polled_queue: polled_queue(traffic, &traffic.commands[last], &drained),
            since: times[0],
            until,
            command: last,
            // A failure may have ended the loop if it came in the last round, or while the next one was due. That round
            // begins after the repetition before the last.
            was_cut_off: failures.any_between(times[times.len() - 2], until + longest_pause + SLACK),
            failed_attempt: None,
            longest_pause,
            requests: times.len(),
        });
    }
    found
}

/// The name that all repetitions of a routine share. `None` for the commands by which a program subscribes or
/// takes jobs, because those are activities of their own.
pub(crate) fn routine_name(command: &Command) -> Option<Vec<u8>> {
    if command.name.ends_with("subscribe") || !command.polled_queues().is_empty() {
        return None;
    }
    let mut name = if command.access == Access::Script {
        // A library sends the same script by EVAL at first, and then by EVALSHA.
        let script = command.words.get(1)?;
        [b"script ", &script[..script.len().min(8)]].concat()
    } else {
        command.name.to_uppercase().into_bytes()
    };
    let channel = command.words.get(1).filter(|_| command.access.is_pubsub());
    if let Some(key) = command.keys.first().or(channel) {
        name.push(b' ');
        name.extend(shape(key));
    }
    Some(name)
}

fn follows_a_reply(replies: &[Mono], sent: Mono) -> bool {
    let earlier = &replies[..replies.partition_point(|at| *at <= sent)];
    earlier.last().is_some_and(|at| sent.since(*at) <= REACTION_MAX)
}

/// The queue in which the command looks for jobs. `drained` has the keys from which the program removes
/// elements. Without that condition, a loop that only monitors a queue would count as its consumer.
fn polled_queue(traffic: &Traffic, command: &Command, drained: &BTreeSet<&Bytes>) -> Option<Bytes> {
    let key = command.keys.first()?;
    let polls = if command.access == Access::Script {
        traffic.scripts.get(command.words.get(1)?).is_some_and(|script| script.takes_jobs)
    } else {
        LOOKS_FOR_JOBS.contains(&command.name) && drained.contains(key)
    };
    polls.then(|| key.clone())
}

/// The times at which a program met a failure, in order: a connection that broke or was refused, an error, or
/// a reply that was late or missing.
struct Failures(Vec<Mono>);

impl Failures {
    fn of(traffic: &Traffic, now: Mono) -> Failures {
        let has_failed = |command: &&Command| match command.answered {
            Some(_) if command.error().is_some() => !command.is_routine_error(),
            Some(at) => command.due().is_some_and(|due| at.since(due) > DELAY_MAX),
            // A blocking command without a reply may simply be waiting for data.
            None => command.blocks_for.is_none() && now.since(command.sent) > DELAY_MAX,
        };
        let mut times: Vec<Mono> = traffic.commands.iter().filter(has_failed).map(|it| it.sent).collect();
        // A server of HTTP may end each connection after its response.
        let unfinished = traffic.connections.iter().filter(|connection| connection.statuses.is_empty());
        times.extend(unfinished.filter_map(|connection| connection.broken));
        times.extend(traffic.failed_dials.iter().map(|dial| dial.begun));
        times.sort_unstable();
        Failures(times)
    }

    fn any_between(&self, from: Mono, to: Mono) -> bool {
        self.0.get(self.0.partition_point(|at| *at < from)).is_some_and(|at| *at <= to)
    }
}
