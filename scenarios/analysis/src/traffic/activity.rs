//! What a program does again and again: it listens to a channel, asks for jobs, or repeats a command at its
//! own pace.

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;

/// Client libraries back off for about this long.
const PATIENCE_MIN: Nanos = Nanos::from_secs(30);
/// An activity may be this much later than its pace suggests.
pub const SLACK: Nanos = Nanos::from_secs(2);
/// The longest delay that counts as latency rather than as a failure.
pub(super) const DELAY_MAX: Nanos = Nanos::from_secs(1);
/// The fewest non-blocking requests that count as a loop.
pub(crate) const REPETITIONS_MIN: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Role {
    /// The program takes jobs from a queue.
    Worker,
    /// The program listens to a channel or pattern.
    Subscriber,
    /// The program repeats any other command, as a heartbeat or a scheduler does.
    Routine,
}

/// One activity of a program's last process, and how it ended.
#[derive(Clone, Debug)]
pub struct Activity {
    pub(crate) role: Role,
    /// The queue or the channel. For a routine, it is the command with the shape of its key.
    pub(crate) name: Bytes,
    /// The queue that a routine polls, if the program also removes elements from what the routine reads.
    pub(crate) polled_queue: Option<Bytes>,
    /// When the program sent the first request of the activity.
    pub(crate) since: Mono,
    /// When the program last listened, or last sent the command of the routine.
    pub until: Mono,
    /// The position of the command with which the activity was last seen.
    pub(crate) command: usize,
    /// Whether the activity met a failure when it ended.
    pub(crate) was_cut_off: bool,
    /// The position of a later attempt that failed.
    pub(crate) failed_attempt: Option<usize>,
    /// The longest time between two requests, apart from the times in which requests failed.
    pub(crate) longest_pause: Nanos,
    pub(crate) requests: usize,
}

impl Activity {
    /// The time by which the next request is due, if the activity keeps its pace.
    pub(crate) fn expected_by(&self) -> Mono {
        self.until + self.longest_pause + SLACK
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.was_cut_off || self.failed_attempt.is_some()
    }

    /// Whether faults that began at `trouble` may have ended the activity. If its next request was due before that
    /// time, the program had ended it by itself.
    ///
    /// A consumer is meant to listen for good, so any later end is suspect. A routine may also stop because the
    /// program's work is done. It is suspect only if the program met a failure around the routine's last request.
    pub fn may_have_been_ended(&self, trouble: Mono) -> bool {
        self.expected_by() >= trouble && (self.role != Role::Routine || self.was_cut_off)
    }

    /// Whether both are the same activity, apart from numbers and IDs in the name.
    pub(crate) fn resembles(&self, other: &Activity) -> bool {
        self.role == other.role && shape(&self.name) == shape(&other.name)
    }
}

/// How long a service may take to resume an activity after the nodes have recovered.
pub fn patience(scenario: &Scenario) -> Nanos {
    scenario.recovery.within.0.max(PATIENCE_MIN)
}

/// The name with `*` in place of each number or ID: `reply:*` for `reply:17`.
pub(super) fn shape(name: &[u8]) -> Vec<u8> {
    // Words such as `feed` look hexadecimal too. They are taken for a part of an ID only in a name with a digit.
    if !name.iter().any(u8::is_ascii_digit) {
        return name.to_vec();
    }
    let mut shape = Vec::new();
    for part in name.chunk_by(|a, b| a.is_ascii_alphanumeric() == b.is_ascii_alphanumeric()) {
        let is_id = part.iter().any(u8::is_ascii_digit) || part.iter().all(u8::is_ascii_hexdigit);
        shape.extend_from_slice(if is_id { b"*" } else { part });
    }
    shape
}
