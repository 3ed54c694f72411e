//! Finds the points at which a second client, or the end of a TTL, can get between a read and what depends on it.
//!
//! - An *operation* is an outermost call into the project's code. Numbers are positions among the recorded
//!   requests.
//! - A *cycle* is a read-modify-write of one key within one operation.
//! - The *hold* is the request before which the operation is stopped while the second client runs. It becomes the
//!   `request` of the point, and the read becomes its `neighbour`.
//! - A *transient* is a key that one operation creates and deletes, which is taken for a lock. A *lease* is one
//!   with a TTL. A request *claims* a key if it creates it only if it is missing.
//! - *Auxiliary* keys only serve the real work: locks, statistics, counters of IDs, and entries of a cache.

use std::collections::{BTreeMap, BTreeSet};

use squall_analysis::key_names::has_lock_name;
use squall_analysis::traffic::Access;

use super::points::{Kind, Point};
use crate::command::Command;
use crate::data::{Key, changes, has_ttl};
use crate::mask::is_generated;
use crate::patterns::{auxiliary_keys, claims, has_cache_name, transients, writes_after_a_miss};
use crate::recording::{Operation, Recording};

/// An operation is raced against at most this many of the operations that follow it. Otherwise a test with a long
/// series of reads would take quadratic time.
const PARTNERS_MAX: usize = 20;

/// A read of a key, and a later change of it by the same operation.
struct Cycle<'a> {
    key: &'a Key,
    read: usize,
    write: usize,
}

/// The races of the operation with this number.
pub(super) fn race_points(recording: &Recording, number: usize) -> Vec<Point> {
    let operation = &recording.operations[number];
    let mut cycles = cycles(recording, operation);
    let transients = transients(recording, operation);
    let auxiliary = auxiliary_keys(recording, operation, &transients);
    let mut points = stale_checks(recording, operation, &cycles, &auxiliary);
    // A worker has been handed the job whose ID is in the key's name, so no second worker makes the same call.
    if recording.requests_of(operation).any(|request| request.origin.background) {
        cycles.retain(|cycle| !is_generated(&cycle.key.name));
    }
    // A cycle on the lock itself is left to `Kind::LockCheck` below, and to `Kind::Unlock`.
    for cycle in cycles.iter().filter(|cycle| transients.iter().all(|it| it.key != *cycle.key)) {
        // The earliest moment is the best, since the second client then finds the data as it was recorded.
        let hold =
            first_write_after(recording, operation, cycle.read).map_or(cycle.write, |it| it.min(cycle.write));
        // A WATCH that follows the read misses a change that comes before it, so the second client has to run
        // there.
        let mut between = operation.requests.iter().copied().filter(|it| (cycle.read + 1..hold).contains(it));
        let hold = between.find(|position| recording.requests[*position].watches()).unwrap_or(hold);
        points.push(Point { partner: Some(cycle.write), ..Point::between(Kind::Race, hold, cycle.read) });
        // A lease around the cycle keeps the second client out, but only until it expires.
        let guards = transients.iter().filter(|it| it.created < cycle.read && hold < it.deleted);
        let leases = guards.filter(|it| it.is_lease && claims(&recording.requests[it.created], &it.key));
        points.extend(leases.map(|lease| Point::between(Kind::Pause, hold, cycle.read).on(&lease.key)));
    }
    points.extend(races_in_pipelines(recording, operation));
    points.extend(write_after_keyless_script(recording, operation));
    points.extend(creation_after_listing(recording, operation));
    // A lock that is checked and then taken without NX can be taken by two clients.
    for lock in transients.iter().filter(|lock| !claims(&recording.requests[lock.created], &lock.key)) {
        let checks = cycles.iter().filter(|cycle| *cycle.key == lock.key && cycle.write == lock.created);
        points.extend(
            checks.map(|cycle| Point::between(Kind::LockCheck, cycle.write, cycle.read).on(&lock.key)),
        );
    }
    // A call that looks twice before it writes may find the work of a second client done, and then only reads.
    if !cycles.is_empty() {
        points.extend(torn_read(recording, operation, operation));
    }
    // The test may have the reader before the writer or after it, so both orders are searched for a torn read.
    for later in followers(recording, number) {
        points.extend(torn_read(recording, operation, later));
        points.extend(torn_read(recording, later, operation));
        points.extend(read_in_gap(recording, operation, later));
        points.extend(read_in_gap(recording, later, operation));
        points.extend(race_with_next(recording, operation, later, &cycles));
        points.extend(stale_fill(recording, operation, later));
    }
    points
}

/// The operation finds a key that has a TTL, and uses it again without having renewed that.
pub(super) fn expiry_points(recording: &Recording, operation: &Operation) -> Vec<Point> {
    let expires = |key: &Key| operation.before.iter().any(|data| has_ttl(data, key));
    // For each key, the first request that has looked at it. The entry becomes `None` once a request may have
    // written the key, and perhaps renewed its TTL.
    let mut found_by: BTreeMap<&Key, Option<usize>> = BTreeMap::new();
    let mut points = Vec::new();
    for &position in &operation.requests {
        let request = &recording.requests[position];
        let keys: BTreeSet<&Key> = request.data_commands().flat_map(|command| &command.keys).collect();
        for key in keys.into_iter().filter(|key| expires(key)) {
            // A SET with NX finds the key, and leaves it alone.
            let only_looks = |command: &Command| {
                command.access == Access::Read || command.access == Access::Write && claims(request, key)
            };
            let is_look =
                request.data_commands().filter(|command| command.keys.contains(key)).all(only_looks);
            let earlier = found_by.get(key).copied();
            points
                .extend(earlier.flatten().map(|first| Point::between(Kind::Expiry, position, first).on(key)));
            found_by.insert(key, earlier.unwrap_or(Some(position)).filter(|_| is_look));
        }
    }
    points
}

fn cycles<'a>(recording: &'a Recording, operation: &Operation) -> Vec<Cycle<'a>> {
    let mut last_read: BTreeMap<&Key, usize> = BTreeMap::new();
    let mut cycles = Vec::new();
    for &position in &operation.requests {
        let request = &recording.requests[position];
        // Writing the same value again changes nothing here, but would overwrite that of a second client.
        for key in request.changes.iter().map(|change| &change.key).chain(request.keys_rewritten()) {
            cycles.extend(last_read.remove(key).map(|read| Cycle { key, read, write: position }));
        }
        last_read.extend(request.keys_read().map(|key| (key, position)));
    }
    cycles
}

/// The server may run another client between two commands of a pipeline, unless they are in one transaction.
fn races_in_pipelines(recording: &Recording, operation: &Operation) -> Vec<Point> {
    let has_race = |position: &&usize| {
        let request = &recording.requests[**position];
        // As with a cycle, no second worker gets the job whose ID is in the key's name.
        let is_shared = |key: &Key| !(request.origin.background && is_generated(&key.name));
        !request.blocks() && request.gap_after_read().is_some_and(|(_, key)| is_shared(key))
    };
    let pipelines = operation.requests.iter().filter(has_race);
    pipelines.map(|&position| Point::between(Kind::RaceInPipeline, position, position)).collect()
}

/// Finds the checks that guard a write without their own key changing, as in "unless `closed` exists, add a guest".
/// Each such read gets a point at the operation's next write that matters.
fn stale_checks(
    recording: &Recording,
    operation: &Operation,
    cycles: &[Cycle<'_>],
    auxiliary: &BTreeSet<Key>,
) -> Vec<Point> {
    // Auxiliary keys may differ after a race. A cache that this operation only invalidates is not among them, but
    // it does no harm either to delete an entry that another client has just cached.
    let matters = |key: &Key| !auxiliary.contains(key) && !has_cache_name(key);
    let keys_of_cycles: BTreeSet<&Key> = cycles.iter().map(|cycle| cycle.key).collect();
    let mut checks: Vec<(usize, &Key)> = Vec::new();
    let mut points = Vec::new();
    for &position in &operation.requests {
        let request = &recording.requests[position];
        // A write counts even if it has changed nothing here. The DEL of an empty set does harm once a rival has
        // filled it.
        if request.keys_written().any(matters) {
            for (read, key) in checks.drain(..) {
                let point = Point::between(Kind::StaleCheck, position, read).on(key);
                points.push(Point { partner: Some(position), ..point });
            }
        }
        // The key of a cycle has its own race. Of the other keys that one request reads, only the first is tried:
        // the plan tells points apart by their source lines, and would merge those of further keys with this one.
        let checked = request.keys_read().find(|key| matters(key) && !keys_of_cycles.contains(key));
        checks.extend(checked.map(|key| (position, key)));
    }
    points
}

/// The operation lists keys by a pattern and then creates such a key, as one does to limit their number.
fn creation_after_listing(recording: &Recording, operation: &Operation) -> Option<Point> {
    let mut last_listing: Option<usize> = None;
    for &position in &operation.requests {
        let request = &recording.requests[position];
        if let Some(read) = last_listing {
            let is_listed = |key: &Key| recording.requests[read].commands.iter().any(|it| it.may_list(key));
            if request.changes.iter().any(|change| change.creates() && is_listed(&change.key)) {
                let hold = first_write_after(recording, operation, read)?;
                return Some(Point { partner: Some(position), ..Point::between(Kind::Race, hold, read) });
            }
        }
        if request.commands.iter().any(|command| matches!(command.name, "keys" | "scan")) {
            last_listing = Some(position);
        }
    }
    None
}

/// A script that declares no keys and changes nothing may have read whatever the operation writes next.
fn write_after_keyless_script(recording: &Recording, operation: &Operation) -> Option<Point> {
    let read = operation.requests.iter().copied().find(|position| {
        let request = &recording.requests[*position];
        request.has(Access::Script) && request.changes.is_empty() && request.keys().next().is_none()
    })?;
    let write = first_write_after(recording, operation, read)?;
    Some(Point { partner: Some(write), ..Point::between(Kind::Race, write, read) })
}

fn first_write_after(recording: &Recording, operation: &Operation, read: usize) -> Option<usize> {
    let mut later = operation.requests.iter().copied().filter(|position| *position > read);
    later.find(|position| !recording.requests[*position].changes.is_empty())
}

/// The later operations that begin with the data that this one has left. Only those can be moved into it.
fn followers(recording: &Recording, number: usize) -> Vec<&Operation> {
    let Some(left) = &recording.operations[number].after else { return Vec::new() };
    let follows = |later: &&Operation| {
        recording.obstacle(later).is_none()
            && later.before.as_ref().is_some_and(|data| changes(left, data).is_empty())
    };
    recording.operations[number + 1..].iter().take(PARTNERS_MAX).take_while(follows).collect()
}

/// The point at which this operation can run inside a later one. That one has to be another call of the same
/// function, or have a cycle on the same key. Any other operation may rightly rely on coming second.
fn race_with_next(
    recording: &Recording,
    operation: &Operation,
    later: &Operation,
    own_cycles: &[Cycle<'_>],
) -> Option<Point> {
    let later_cycles = cycles(recording, later);
    own_cycles.iter().find_map(|cycle| {
        let signature = &recording.requests[cycle.read].label.signature;
        let repeats_read = |position: &usize| {
            let request = &recording.requests[*position];
            request.label.signature == *signature && request.keys_read().any(|key| key == cycle.key)
        };
        let of_cycle = later_cycles.iter().find(|other| other.key == cycle.key).map(|other| other.read);
        // The later call may have no cycle only because the earlier call's write made its check fail. With the
        // earlier data it would write too, so the same read suffices.
        let later_read = of_cycle.or_else(|| later.requests.iter().copied().find(repeats_read))?;
        let write = first_write_after(recording, operation, cycle.read)?;
        let point = Point::between(Kind::RaceWithNext, write, cycle.read).on(cycle.key);
        Some(Point { partner: Some(later_read), ..point })
    })
}

/// The point between the first two requests in which the reader looks at keys that the writer changes. From its
/// first write on, an operation is left to the other races, which judge its data.
fn torn_read(recording: &Recording, reader: &Operation, writer: &Operation) -> Option<Point> {
    // Another call was recorded with what the reader has written, and could not be replayed before that.
    if reader.requests.len() < 2 || reader.id != writer.id && recording.has_changes(reader) {
        return None;
    }
    let changed = changes(writer.before.as_ref()?, writer.after.as_ref()?);
    let changed: BTreeSet<&Key> = changed.iter().map(|change| &change.key).collect();
    let before_writes = reader.requests.iter().take_while(|it| recording.requests[**it].changes.is_empty());
    let mut reads = before_writes.filter_map(|position| {
        let key = recording.requests[*position].keys_read().find(|key| changed.contains(key))?;
        Some((*position, key))
    });
    let (first, _) = reads.next()?;
    let (second, key) = reads.next()?;
    // The whole writer is replayed. This request only identifies it, and is shown in the report.
    let write = writer.requests.iter().rfind(|it| recording.requests[**it].change_of(key).is_some())?;
    Some(Point { partner: Some(*write), ..Point::between(Kind::TornRead, second, first) })
}

/// The point at which the reader looks at a key while the writer replaces it, by a deletion and a later write.
fn read_in_gap(recording: &Recording, reader: &Operation, writer: &Operation) -> Option<Point> {
    if recording.has_changes(reader) {
        return None;
    }
    let before = writer.before.as_ref()?;
    let after = writer.after.as_ref()?;
    // Whoever reads a cache or a lock has to expect that it is missing.
    let is_lasting = |key: &&Key| {
        before.contains_key(*key)
            && after.contains_key(*key)
            && !has_cache_name(key)
            && !has_lock_name(&key.name)
    };
    reader.requests.iter().find_map(|&read| {
        recording.requests[read].keys_read().filter(is_lasting).find_map(|key| {
            let is_pipeline = |it: &&usize| recording.requests[**it].split_at_gap(key).is_some();
            if let Some(&pipeline) = writer.requests.iter().find(is_pipeline) {
                let point = Point::between(Kind::ReadInGap, read, pipeline).on(key);
                return Some(Point { partner: Some(pipeline), ..point });
            }
            let deletes = |position: &usize| {
                let request = &recording.requests[*position];
                request.change_of(key).is_some_and(|change| change.deletes())
                    && request.commands.iter().any(|command| command.deletes(key))
            };
            let mut writes = writer.requests.iter().copied();
            let deletion = writes.find(deletes)?;
            let refill = writes.find(|position| recording.requests[*position].change_of(key).is_some())?;
            Some(Point { partner: Some(refill), ..Point::between(Kind::ReadInGap, read, deletion).on(key) })
        })
    })
}

/// The operation computes an entry from other keys, and the later one changes both such a key and the entry.
fn stale_fill(recording: &Recording, operation: &Operation, later: &Operation) -> Option<Point> {
    let changes = recording.requests_of(later).flat_map(|request| &request.changes);
    let changed: BTreeSet<&Key> = changes.map(|change| &change.key).collect();
    writes_after_a_miss(recording, operation).into_iter().find_map(|(key, write)| {
        let reads_source = |position: &usize| {
            recording.requests[*position].keys_read().any(|source| *source != key && changed.contains(source))
        };
        let read =
            operation.requests.iter().copied().filter(|position| *position < write).rfind(reads_source)?;
        let mut of_later = later.requests.iter().copied();
        let invalidation =
            of_later.find(|position| recording.requests[*position].change_of(&key).is_some())?;
        Some(Point { partner: Some(invalidation), ..Point::between(Kind::StaleFill, write, read).on(&key) })
    })
}
