//! Finds the points of one recording at which a fault can do harm.
//!
//! A point lies between two requests. Its *request* is the one at which the fault is injected, and its *neighbour*
//! is the other one, which may come earlier or later. [`Kind`] says what the two are for each fault.
//!
//! An *operation* is an outermost call into the project's code, and a *lease* is a lock with a TTL. A *rival* is a
//! call from anywhere in the suite that plays the second client of a race.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_analysis::key_names::has_lock_name;
use squall_analysis::traffic::Access;
use squall_clock::Nanos;

use super::common_depth;
use super::consumers::consumer_points;
use super::races::{expiry_points, race_points};
use super::writers::Writer;
use crate::data::{Entry, Key};
use crate::finding::Rule;
use crate::mask::{is_generated, is_time, tokens};
use crate::patterns::{claims, id_counters};
use crate::recording::{Operation, Recording, Request};

/// Without a plugin, a TTL that follows its key within this time is taken to come from the same operation. That is
/// enough for some dozens of requests, and shorter than the usual sleep between two steps of a test.
const TTL_FOLLOWS_WITHIN: Nanos = Nanos::from_millis(5);
/// A function with such a word in its name is meant to remove the locks of others.
const BREAKS_LOCKS: [&str; 6] = ["force", "reset", "clear", "break", "flush", "purge"];

/// A function with such a word in its name takes, renews or releases a lock, whatever its key is called.
const HANDLES_LOCKS: [&str; 6] = ["acquire", "renew", "extend", "heartbeat", "release", "unlock"];
/// The token of a lock has at most this many words, such as a UUID's five and a prefix. A longer value with an
/// identifier in it is more likely a cached document.
const TOKEN_WORDS_MAX: usize = 6;

/// The kinds of points, in the order in which they are tried at one line.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    /// The request leaves the key without the TTL that the neighbour gives it.
    MissingTtl,
    /// The process dies between the request and the neighbour.
    Crash,
    /// A second client runs between the neighbour, which reads, and the request, which writes. It makes the same
    /// call, unless the point has a rival.
    Race,
    /// A race of an operation that holds a lease. The key is that lease, which ends while the operation is held.
    Pause,
    /// The operation runs inside a later one, which reads what it writes.
    RaceWithNext,
    /// The request is a pipeline without MULTI that reads a key and then changes it. The same call runs in between.
    RaceInPipeline,
    /// The neighbour reads the key, and the operation then writes without changing that: it deletes the key that it has found
    /// empty, or writes another one. Only another call can make the check wrong, so the point needs a rival.
    StaleCheck,
    /// The partner's operation runs between the neighbour and the request, which both read. The operation either only
    /// reads, or is itself the partner's and has not yet written.
    TornRead,
    /// The operation only reads. Its request comes after the neighbour has deleted the key, and before the partner fills
    /// that again. Those two are of one other operation, and may be one pipeline.
    ReadInGap,
    /// The neighbour finds a lock free, and a second client takes it before the request does.
    LockCheck,
    /// The key expires between the neighbour, which finds it, and the request.
    Expiry,
    /// A later operation invalidates the key before the request fills it.
    StaleFill,
    /// The request releases or renews the lock that the neighbour has taken.
    Unlock,
    /// The neighbour waits in the background for what the request writes.
    Consumer,
    /// The server executes the request, and the connection is reset before the reply.
    LostReply,
    /// The connection is reset before the server gets the request.
    Reset,
}

/// A place in a recording, and the fault for it. Numbers are positions in the recording's requests.
#[derive(Clone, Debug)]
pub(crate) struct Point {
    pub(crate) kind: Kind,
    pub(crate) request: usize,
    pub(crate) neighbour: usize,
    pub(crate) key: Option<Key>,
    /// A request of the later operation that takes part. In a race of one operation, the write that depends on the read.
    pub(crate) partner: Option<usize>,
    /// The second client, if it comes from another recording.
    pub(crate) rival: Option<Arc<Writer>>,
}

/// Orders the points of one source line: by their kinds, except that all points with a rival are tried together.
pub(super) type Priority = (Kind, Kind);

impl Kind {
    /// The rules that it can show to be broken.
    pub(crate) fn rules(self) -> &'static [Rule] {
        match self {
            Kind::MissingTtl => &[Rule::MissingTtl],
            Kind::Crash => &[Rule::PartialOperation],
            Kind::Race
            | Kind::Pause
            | Kind::RaceWithNext
            | Kind::RaceInPipeline
            | Kind::StaleCheck
            | Kind::TornRead
            | Kind::ReadInGap
            | Kind::LockCheck
            | Kind::Expiry
            | Kind::StaleFill => &[Rule::Race],
            Kind::Unlock => &[Rule::ForeignUnlock],
            Kind::Consumer => &[Rule::Stall],
            Kind::LostReply | Kind::Reset => &[Rule::DoubledWrite, Rule::SilentFailure, Rule::Stall],
        }
    }

    /// The name of its fault in the summary.
    pub(crate) fn fault_name(self) -> &'static str {
        match self {
            Kind::MissingTtl | Kind::Crash => "crash",
            Kind::Race
            | Kind::RaceWithNext
            | Kind::RaceInPipeline
            | Kind::StaleCheck
            | Kind::TornRead
            | Kind::ReadInGap
            | Kind::LockCheck
            | Kind::StaleFill => "second client",
            Kind::Expiry => "expiry",
            Kind::Pause | Kind::Unlock => "pause",
            Kind::LostReply => "lost reply",
            Kind::Reset | Kind::Consumer => "reset",
        }
    }
}

impl Point {
    pub(super) fn between(kind: Kind, request: usize, neighbour: usize) -> Point {
        Point { kind, request, neighbour, key: None, partner: None, rival: None }
    }

    pub(super) fn on(self, key: &Key) -> Point {
        Point { key: Some(key.clone()), ..self }
    }

    /// The same race, but against another call of the suite.
    pub(super) fn against(&self, rival: &Arc<Writer>) -> Point {
        Point { rival: Some(Arc::clone(rival)), ..self.clone() }
    }

    pub(super) fn priority(&self) -> Priority {
        let tried_with = if self.rival.is_some() { Kind::StaleCheck } else { self.kind };
        (tried_with, self.kind)
    }

    /// In a race of one operation: the key that it reads and then acts on.
    pub(crate) fn raced_key<'a>(&self, recording: &'a Recording) -> Option<&'a Key> {
        let mut keys_read = recording.requests[self.neighbour].keys_read();
        if self.kind == Kind::StaleCheck {
            return keys_read.find(|key| self.key.as_ref() == Some(key));
        }
        let write = &recording.requests[self.partner?];
        let is_written =
            |key: &&Key| write.change_of(key).is_some() || write.keys_rewritten().any(|it| it == *key);
        keys_read.find(is_written)
    }

    /// The same point in another recording of the test.
    pub(crate) fn find_again(&self, own: &Recording, other: &Recording) -> Option<Point> {
        // The neighbour is matched only by its source lines and commands, since a poll may repeat more often in one
        // run.
        let point = points(other).into_iter().find(|point| {
            point.kind == self.kind
                && other.requests[point.request].label == own.requests[self.request].label
                && other.requests[point.neighbour].label.signature
                    == own.requests[self.neighbour].label.signature
                // A reader has the same point with the writer before it and with the one after it.
                && (!matches!(self.kind, Kind::TornRead | Kind::ReadInGap)
                    || point.partner.map(|it| &other.requests[it].label) == self.partner.map(|it| &own.requests[it].label))
        })?;
        Some(self.rival.as_ref().map(|rival| point.against(rival)).unwrap_or(point))
    }
}

pub(crate) fn points(recording: &Recording) -> Vec<Point> {
    let mut points = Vec::new();
    for (number, operation) in recording.operations.iter().enumerate() {
        // The operation's own changes show a missing TTL, whatever other threads do meanwhile.
        let ttl_points = missing_ttl_points(recording, &operation.requests);
        points.extend(ttl_points.iter().cloned());
        // The other faults are judged by the data after the operation, which has to be known and its own work.
        if recording.obstacle(operation).is_none() {
            points.extend(crash_points(recording, operation, &ttl_points));
            points.extend(race_points(recording, number));
            points.extend(expiry_points(recording, operation));
            points.extend(connection_points(recording, &operation.requests));
        }
    }
    let all: Vec<usize> = (0..recording.requests.len()).collect();
    points.extend(
        missing_ttl_points(recording, &all).into_iter().filter(|point| is_late_ttl(recording, point)),
    );
    if !recording.has_plugin {
        // Without operations, only a hang can be judged. A lost reply would show the same hangs as a reset.
        points.extend(connection_points(recording, &all).into_iter().filter(|it| it.kind == Kind::Reset));
    }
    points.extend(unlock_points(recording));
    points.extend(consumer_points(recording));
    points
}

/// Whether a write and its TTL belong together, although no operation contains both.
fn is_late_ttl(recording: &Recording, point: &Point) -> bool {
    let write = &recording.requests[point.request];
    let expire = &recording.requests[point.neighbour];
    if !recording.has_plugin {
        return expire.sent.since(write.sent) <= TTL_FOLLOWS_WITHIN;
    }
    // An operation may leave the TTL to a timer or a task of its own, which runs after it has returned.
    let has_same_root = common_depth(&write.origin.frames, &expire.origin.frames).is_some();
    write.foreground_operation().is_some() && expire.foreground_operation().is_none() && has_same_root
}

fn connection_points(recording: &Recording, requests: &[usize]) -> Vec<Point> {
    let mut points = Vec::new();
    for &position in requests {
        let request = &recording.requests[position];
        // Whoever waits for data is judged as a consumer, which has to get the next message.
        let waits = request.has(Access::Subscribe) || request.blocks() && !request.found_something();
        if waits || request.data_commands().next().is_none() {
            continue;
        }
        // For a read, a lost reply is the same as a reset.
        if request.may_write() {
            points.push(Point::between(Kind::LostReply, position, position));
        }
        points.push(Point::between(Kind::Reset, position, position));
    }
    points
}

/// Finds the writes whose key gets its TTL only in a later request. A key that had no TTL before is no leak, so
/// only keys count that are new or have just lost their TTL.
fn missing_ttl_points(recording: &Recording, requests: &[usize]) -> Vec<Point> {
    let mut unprotected: BTreeMap<&Key, usize> = BTreeMap::new();
    let mut points = Vec::new();
    for &position in requests {
        for change in &recording.requests[position].changes {
            if change.deletes() {
                unprotected.remove(&change.key);
            } else if change.leaves_ttl() {
                let written = unprotected.remove(&change.key);
                points
                    .extend(written.map(|at| Point::between(Kind::MissingTtl, at, position).on(&change.key)));
            } else if change.creates() || change.had_ttl() {
                unprotected.insert(&change.key, position);
            }
        }
    }
    points
}

/// The places between two consecutive writes of the operation.
fn crash_points(recording: &Recording, operation: &Operation, ttl_points: &[Point]) -> Vec<Point> {
    let counters = id_counters(recording, operation);
    let mut writes = operation.requests.clone();
    writes.retain(|position| !recording.requests[*position].changes.is_empty());
    let mut has_drawn_id = false;
    let mut has_lasting_change = false;
    let mut points = Vec::new();
    for pair in writes.windows(2) {
        for change in &recording.requests[pair[0]].changes {
            let is_counter = counters.contains(&change.key);
            has_drawn_id |= is_counter;
            has_lasting_change |= !is_counter && !change.leaves_ttl();
        }
        // So far the operation has only drawn an ID and written keys that expire. An ID that is never used shifts
        // all later ones, which does no harm but defeats the comparison.
        let leaves_only_a_gap = has_drawn_id && !has_lasting_change;
        // The key that stays for ever is reported as a missing TTL, and one cause gets one finding.
        let lacks_ttl = ttl_points.iter().any(|point| point.request == pair[0] && point.neighbour == pair[1]);
        if !leaves_only_a_gap && !lacks_ttl {
            points.push(Point::between(Kind::Crash, pair[0], pair[1]));
        }
    }
    points
}

/// Taking and releasing a lock may be two operations, so this looks at the whole test.
fn unlock_points(recording: &Recording) -> Vec<Point> {
    // For each lock: the position of the request that has taken it, and its present value.
    let mut held: BTreeMap<&Key, (usize, &Entry)> = BTreeMap::new();
    let mut points = Vec::new();
    for (position, request) in recording.requests.iter().enumerate() {
        // A holder that renews its lease by writing its token again may overwrite that of the next holder.
        for key in request.keys_rewritten().filter(|_| request.label.operation.is_some()) {
            if let Some(&(taken_at, lock)) = held.get(key)
                && let Some(token) = lock.text()
                && claims(&recording.requests[taken_at], key)
                && can_pass_on(lock)
                && renews(recording, taken_at, position, key, token)
            {
                points.push(Point::between(Kind::Unlock, position, taken_at).on(key));
            }
        }
        for change in &request.changes {
            let key = &change.key;
            if let Some(entry) = change.after.as_deref() {
                let is_taken = change.creates() && (claims(request, key) || has_lock_name(&key.name));
                let taken_at = if is_taken { Some(position) } else { held.get(key).map(|(at, _)| *at) };
                held.extend(taken_at.map(|at| (key, (at, entry))));
            } else if let Some((taken_at, lock)) = held.remove(key)
                && let Some(token) = lock.text()
                && can_pass_on(lock)
                && releases(recording, &recording.requests[taken_at], request, key, token)
            {
                points.push(Point::between(Kind::Unlock, position, taken_at).on(key));
            }
        }
    }
    points
}

/// Only a lock that can expire can pass to another holder. An older recipe has the end of the lease in the value, in
/// place of a TTL.
fn can_pass_on(lock: &Entry) -> bool {
    lock.has_ttl() || lock.text().is_some_and(|token| is_time(token))
}

/// A default value or an entry of a cache is also added with NX, and anybody may overwrite or delete it. So across two
/// calls, the key's name, a random token or the name of a function has to show that it is a lock.
fn is_shown_to_be_lock(requests: [&Request; 2], key: &Key, token: &[u8]) -> bool {
    let mut names = requests.into_iter().flat_map(|request| &request.origin.frames);
    has_lock_name(&key.name)
        || is_generated(token) && tokens(token).count() <= TOKEN_WORDS_MAX
        || names.any(|frame| HANDLES_LOCKS.iter().any(|word| frame.function.to_lowercase().contains(word)))
}

/// Whether the request at `position`, which writes the same value again, is the renewal of a lock by its holder.
fn renews(recording: &Recording, taken_at: usize, position: usize, key: &Key, token: &[u8]) -> bool {
    let rewrite = &recording.requests[position];
    // A call that has taken the key itself, or has checked its value, believes that it holds the key.
    let mut earlier = recording.requests[taken_at..position].iter();
    earlier.any(|it| it.label.operation == rewrite.label.operation && it.keys().any(|own| own == key))
        || is_shown_to_be_lock([&recording.requests[taken_at], rewrite], key, token)
}

/// Whether the deletion of a key is the release of a lock by its holder.
fn releases(recording: &Recording, taking: &Request, deletion: &Request, key: &Key, token: &[u8]) -> bool {
    let operation = &deletion.label.operation;
    // A call that claims a key and deletes it again has used it as a lock, whatever its name is.
    if operation.is_some() && *operation == taking.label.operation {
        return true;
    }
    let is_lock = is_shown_to_be_lock([taking, deletion], key, token);
    // A command that deletes several keys clears up, and does not claim to hold the lock. A script that releases a
    // lock may well name further keys, such as a list that wakes the waiters.
    let names_other_keys = deletion.keys().collect::<BTreeSet<_>>() != BTreeSet::from([key]);
    let is_clean_up = names_other_keys && !deletion.has(Access::Script);
    let mut functions = deletion.origin.frames.iter().map(|frame| frame.function.to_lowercase());
    let is_deliberate = functions.any(|name| BREAKS_LOCKS.iter().any(|word| name.contains(word)));
    // A test may delete a lock itself. Only a plugin can tell that from the project's code.
    let is_of_project = operation.is_some() || !recording.has_plugin;
    is_lock && !is_clean_up && !is_deliberate && is_of_project
}
