//! Recognises the common uses of keys in a recording: locks, leases, counters, transfers, and entries of a cache.
//!
//! Nothing declares what a key is for, so these are guesses from commands and names. A *transient* is a key that
//! one operation both creates and deletes, which the rules take for a lock. A *lease* is a transient with a TTL. A
//! *fill* is the write of a cache entry after a miss. An operation's *real work* is all that it does to keys other
//! than its locks, statistics, counters of IDs and cache entries.
//!
//! An *operation* is an outermost call from a test into the project's code. The rules use these guesses to excuse
//! differences that correct programs have too, so a guess that is too wide hides a bug.

use std::collections::{BTreeMap, BTreeSet};

use squall_analysis::key_names::{has_lock_name, has_word};
use squall_analysis::traffic::Access;
use squall_resp::Value;

use crate::command::{Command, leaves};
use crate::data::{Change, Key, Shape, has_ttl};
use crate::mask::tokens;
use crate::recording::{Operation, Recording, Request};

const ID_WORDS: [&str; 10] =
    ["id", "ids", "nextid", "lastid", "next", "seq", "sequence", "serial", "fence", "fencing"];

const STATISTICS_WORDS: [&str; 17] = [
    "stat",
    "stats",
    "statistics",
    "metric",
    "metrics",
    "telemetry",
    "hit",
    "hits",
    "miss",
    "misses",
    "calls",
    "attempts",
    "tries",
    "retries",
    "errors",
    "failures",
    "duplicates",
];
const VIEW_WORDS: [&str; 6] = ["view", "views", "visits", "clicks", "downloads", "impressions"];
const LOG_WORDS: [&str; 4] = ["log", "logs", "errors", "warnings"];
const FAILURE_WORDS: [&str; 8] =
    ["error", "errors", "failed", "failure", "failures", "dead", "deadletter", "dlq"];
/// Two amounts with fractions count as equal if they differ by less than this.
const ROUNDING_ERROR_MAX: f64 = 1e-6;
/// These commands store a value that the client has sent, or none. Unlike INCR or APPEND, they never compute one
/// from the old value, so repeating them adds nothing.
const PLAIN_WRITES: [&str; 11] =
    ["set", "setex", "psetex", "setnx", "mset", "hset", "hmset", "hsetnx", "expire", "pexpire", "del"];
/// Parts of the names of commands whose numbers are amounts, times, positions or counts, such as the 1 of `LREM key 1`.
const COMMANDS_WITH_AMOUNTS: [&str; 5] = ["incr", "decr", "expire", "trim", "lrem"];

/// A key that one operation creates and deletes.
#[derive(Clone, Debug)]
pub(crate) struct Transient {
    pub(crate) key: Key,
    /// The positions of the two requests in the recording.
    pub(crate) created: usize,
    pub(crate) deleted: usize,
    /// It had a TTL, so it would have gone by itself.
    pub(crate) is_lease: bool,
}

/// Whether a word of the key's name says that it holds work which has failed, as a dead-letter queue does.
pub(crate) fn has_failure_name(key: &Key) -> bool {
    has_word(&key.name, &FAILURE_WORDS)
}

/// Any part of the name counts, so that `cached` and `pageCache` do too.
pub(crate) fn has_cache_name(key: &Key) -> bool {
    key.name.to_ascii_lowercase().windows(5).any(|part| part == b"cache")
}

/// Whether the request creates the key only if it is missing, as one takes a lock. A script is assumed to do so if
/// the key has the name of a lock.
pub(crate) fn claims(request: &Request, key: &Key) -> bool {
    request.commands.iter().filter(|command| command.keys.contains(key)).any(|command| {
        command.name == "setnx"
            || command.name == "set" && command.has_option("NX")
            || command.access == Access::Script && has_lock_name(&key.name)
    })
}

/// Whether the request at this position asks for a member that an earlier operation has popped, as the holder of a
/// semaphore does before it gives its token back.
pub(crate) fn checks_own_token(recording: &Recording, position: usize) -> bool {
    let check = &recording.requests[position];
    // A pop by the test itself does not show that the project hands out tokens.
    let is_of_other_call =
        |it: &&Request| it.label.operation.is_some() && it.label.operation != check.label.operation;
    let earlier =
        recording.requests[..position].iter().filter(is_of_other_call).flat_map(Request::data_commands);
    let pops = earlier.filter(|command| command.name.contains("pop") || command.name.ends_with("lmove"));
    let popped: BTreeSet<_> = pops.flat_map(|command| &command.reply).flat_map(leaves).collect();
    // A check that finds nothing looks for a duplicate, which a second worker may well have popped.
    let finds_member = |command: &&Command| match command.name {
        // The position 0 is a find too. With COUNT, the reply is a list of positions.
        "lpos" => match &command.reply {
            Some(Value::Integer(_)) => true,
            Some(Value::Array(positions)) => !positions.is_empty(),
            _ => false,
        },
        "sismember" | "hexists" => command.found_something(),
        _ => false,
    };
    // All three commands have the member after their name and their key.
    check
        .data_commands()
        .filter(finds_member)
        .any(|it| it.words.get(2).is_some_and(|member| popped.contains(member)))
}

pub(crate) fn transients(recording: &Recording, operation: &Operation) -> Vec<Transient> {
    let mut created: BTreeMap<&Key, usize> = BTreeMap::new();
    let mut transients = Vec::new();
    for &position in &operation.requests {
        for change in &recording.requests[position].changes {
            if change.creates() {
                created.insert(&change.key, position);
            } else if change.deletes()
                && let Some(created) = created.remove(&change.key)
            {
                let key = change.key.clone();
                transients.push(Transient { key, created, deleted: position, is_lease: change.had_ttl() });
            }
        }
    }
    transients
}

pub(crate) fn leases(recording: &Recording, operation: &Operation) -> Vec<Key> {
    transients(recording, operation).into_iter().filter(|it| it.is_lease).map(|it| it.key).collect()
}

/// The keys from which the operation draws IDs: it counts them up by one, and then writes the number elsewhere. An ID
/// may be written in another form, such as base 62, so the name of the counter counts too.
pub(crate) fn id_counters(recording: &Recording, operation: &Operation) -> BTreeSet<Key> {
    let commands: Vec<&Command> = recording.requests_of(operation).flat_map(|it| &it.commands).collect();
    let mut counters = BTreeSet::new();
    for (position, command) in commands.iter().enumerate() {
        let counts_one = command.name == "incr"
            || matches!(command.name, "incrby" | "hincrby")
                && command.words.last().is_some_and(|by| by == "1");
        let Some(Value::Integer(number)) = command.reply.as_ref().filter(|_| counts_one) else { continue };
        let number = number.to_string();
        let is_stored = commands[position + 1..].iter().any(|later| stores(later, number.as_bytes()));
        let mut words = command.words[1..].iter().flat_map(|word| tokens(word));
        let has_id_name =
            words.any(|word| ID_WORDS.iter().any(|it| word.eq_ignore_ascii_case(it.as_bytes())));
        if is_stored || has_id_name {
            counters.extend(command.keys.iter().cloned());
        }
    }
    counters
}

/// The changes with which the operation counts something up by one, and which may therefore merely count calls. A
/// key that it also reads may be a limit, and one that it also changes in another way holds real data, so neither
/// counts.
pub(crate) fn counters<'a>(recording: &'a Recording, operation: &'a Operation) -> Vec<&'a Change> {
    let reads = recording.requests_of(operation).flat_map(|request| &request.commands);
    let read: BTreeSet<&Key> = reads.filter(|it| it.reads()).flat_map(|it| &it.keys).collect();
    let changes = || recording.requests_of(operation).flat_map(|request| &request.changes);
    // Giving a counter its TTL changes no element.
    let only_counts = |change: &Change| !change.deletes() && changed_fields(change).all(|(_, counts)| counts);
    let otherwise_changed: BTreeSet<&Key> =
        changes().filter(|change| !only_counts(change)).map(|change| &change.key).collect();
    let counting = changes().filter(|change| changed_fields(change).next().is_some_and(|(_, counts)| counts));
    counting
        .filter(|change| !read.contains(&change.key) && !otherwise_changed.contains(&change.key))
        .collect()
}

/// The fields that have a new value, each with whether that is a number which has grown by one. A string has one field.
fn changed_fields(change: &Change) -> impl Iterator<Item = (&[u8], bool)> {
    let number = |text: &[u8]| std::str::from_utf8(text).ok()?.parse::<i64>().ok();
    change.after.iter().flat_map(move |after| {
        after.elements.iter().filter_map(move |(field, value)| {
            // A member of a list or a set is no counter, even if it is the number 1.
            if after.shape == Shape::Members {
                return Some((&field[..], false));
            }
            let earlier = change.before.as_ref().and_then(|before| before.value_of(field));
            let counted_from = earlier.map_or(Some(0), |text| number(text));
            let counts = counted_from.is_some_and(|from| number(value) == from.checked_add(1));
            (earlier != Some(value)).then_some((&field[..], counts))
        })
    })
}

/// The counters that the operation keeps beside its real work, and whose name says that they are statistics.
pub(crate) fn statistics(recording: &Recording, operation: &Operation) -> Vec<Key> {
    let has_name = |name: &[u8]| has_word(name, &STATISTICS_WORDS);
    // In a hash, the name may be that of the field, as in `HINCRBY page:7 hits 1`.
    let is_statistic = |change: &&Change| {
        has_name(&change.key.name) || changed_fields(change).all(|(field, _)| has_name(field))
    };
    let counters = counters(recording, operation).into_iter().filter(is_statistic);
    beside_other_work(recording, operation, counters.map(|change| change.key.clone()).collect())
}

/// The lists and streams that the operation trims, and whose name says that they are logs. The trimming shows that the
/// project can do without an entry. It is not enough, since the last messages of a chat are trimmed too.
pub(crate) fn capped_logs<'a>(
    recording: &'a Recording,
    operation: &'a Operation,
) -> impl Iterator<Item = &'a Key> {
    let trims = |command: &&Command| {
        matches!(command.name, "ltrim" | "xtrim") || command.name == "xadd" && command.has_option("MAXLEN")
    };
    let commands = recording.requests_of(operation).flat_map(|request| &request.commands);
    commands.filter(trims).flat_map(|command| &command.keys).filter(|key| has_word(&key.name, &LOG_WORDS))
}

/// Whether the command has the server count how often something has been looked at.
pub(crate) fn counts_a_view(command: &Command) -> bool {
    command.name.contains("incr") && command.words.iter().any(|word| has_word(word, &VIEW_WORDS))
}

/// The counters that the operation keeps beside its real work, and that nothing in the test reads.
pub(crate) fn unread_counters(recording: &Recording, operation: &Operation) -> Vec<Key> {
    let is_read = |key: &Key| recording.requests.iter().flat_map(Request::keys_read).any(|read| read == key);
    let keys = counters(recording, operation).into_iter().map(|change| change.key.clone());
    beside_other_work(recording, operation, keys.filter(|key| !is_read(key)).collect())
}

/// Returns the counters if the operation also does something else. Otherwise counting is its real work, and none of
/// them may be excused.
fn beside_other_work(recording: &Recording, operation: &Operation, counters: Vec<Key>) -> Vec<Key> {
    let has_other_work = recording
        .requests_of(operation)
        .any(|request| request.has(Access::Publish) || request.keys().any(|key| !counters.contains(key)));
    if has_other_work { counters } else { Vec::new() }
}

/// The keys whose new value may build on their old one: the operation has read them first, or has changed them in
/// place. A repeated write can make such a value wrong, and a mask could hide that.
///
/// Lists, sets and streams are left out. A repeated write shows there as a surplus member, which no mask hides. A
/// deleted key has no value that could be wrong.
pub(crate) fn derived_keys<'a>(recording: &'a Recording, operation: &'a Operation) -> BTreeSet<&'a Key> {
    let mut read = BTreeSet::new();
    let mut derived = BTreeSet::new();
    for request in recording.requests_of(operation) {
        for change in request.changes.iter().filter(|it| it.after.iter().any(|it| it.shape != Shape::Members))
        {
            let mut on_key = request.data_commands().filter(|command| command.keys.contains(&change.key));
            if read.contains(&change.key) || on_key.any(|command| !PLAIN_WRITES.contains(&command.name)) {
                derived.insert(&change.key);
            }
        }
        read.extend(request.keys_read());
    }
    derived
}

/// The strings with a TTL that the operation overwrites without looking at them, as a worker does with its heartbeat.
pub(crate) fn overwritten_keys<'a>(recording: &'a Recording, operation: &'a Operation) -> BTreeSet<&'a Key> {
    let derived = derived_keys(recording, operation);
    let changes = recording.requests_of(operation).flat_map(|request| &request.changes);
    let strings =
        changes.filter(|change| change.after.iter().any(|it| it.shape == Shape::Text && it.has_ttl()));
    strings.map(|change| &change.key).filter(|key| !derived.contains(key)).collect()
}

/// Whether the command writes this number as an ID: in the name of a key, or in a value. An amount or a TTL could
/// equal the number only by chance, and would then excuse a doubled count as a mere gap in the IDs.
fn stores(command: &Command, number: &[u8]) -> bool {
    let has_number = |word: &[u8]| tokens(word).any(|token| token == number);
    let takes_amounts = COMMANDS_WITH_AMOUNTS.iter().any(|part| command.name.contains(part));
    // Values follow the name and the key of a command. SETEX has its TTL in between, and EVAL has the script and the
    // number of keys in place of a key.
    let has_extra_word = command.access == Access::Script || matches!(command.name, "setex" | "psetex");
    let first_value = if has_extra_word { 3 } else { 2 };
    // SET has a single value, and then options such as `EX 60`.
    let value_count = if command.name == "set" { 1 } else { usize::MAX };
    let mut values = command.words.iter().skip(first_value).take(value_count);
    let is_in_value = !takes_amounts && values.any(|word| has_number(word));
    let is_in_key = command.keys.iter().any(|key| has_number(&key.name));
    command.may_write() && (is_in_key || is_in_value)
}

/// The keys that the operation reads in vain and then creates, each with the position of the write. These are entries of
/// a cache, or the first write of a read-modify-write cycle.
pub(crate) fn writes_after_a_miss(recording: &Recording, operation: &Operation) -> Vec<(Key, usize)> {
    let mut read: BTreeSet<&Key> = BTreeSet::new();
    let mut writes = Vec::new();
    for &position in &operation.requests {
        let request = &recording.requests[position];
        let created = request.changes.iter().filter(|change| change.creates() && read.contains(&change.key));
        writes.extend(created.map(|change| (change.key.clone(), position)));
        read.extend(request.keys_read());
    }
    writes
}

/// The entries of a cache that the operation fills. It is no harm if one of these is not written.
pub(crate) fn cache_fills(recording: &Recording, operation: &Operation) -> Vec<Key> {
    let is_fill = |(key, position): &(Key, usize)| {
        let write = &recording.requests[*position];
        // A cache writes only after a miss. A line that also overwrites holds the only copy of its data.
        let mut same_line =
            recording.requests.iter().filter(|it| it.label.signature == write.label.signature);
        let overwrites = same_line.any(|it| it.changes.iter().any(|change| !change.creates()));
        // An entry of a cache does not stay for ever: it has a TTL, or the project deletes it later.
        let expires = operation.after.iter().any(|data| has_ttl(data, key));
        let mut later = recording.requests[*position..].iter().filter(|it| it.label.operation.is_some());
        let is_invalidated = later.any(|it| it.change_of(key).is_some_and(|change| change.deletes()));
        // Whoever only asks whether the key exists has no use for its value. It is a mark, such as a ban. Any other
        // command that is no pure write counts as fetching the value, since a script may do so.
        let may_fetch = |it: &Command| it.name != "exists" && (it.reads() || it.access != Access::Write);
        let mut commands = recording.requests_of(operation).flat_map(|request| &request.commands);
        let wants_value = commands.any(|it| it.keys.contains(key) && may_fetch(it));
        let behaves_like_cache = wants_value && !overwrites && (expires || is_invalidated);
        has_cache_name(key) || behaves_like_cache
    };
    writes_after_a_miss(recording, operation).into_iter().filter(is_fill).map(|(key, _)| key).collect()
}

/// The keys that only serve the operation's real work: its locks, statistics, counters of IDs, and entries of a cache.
pub(crate) fn auxiliary_keys(
    recording: &Recording,
    operation: &Operation,
    locks: &[Transient],
) -> BTreeSet<Key> {
    let mut keys = id_counters(recording, operation);
    keys.extend(locks.iter().map(|lock| lock.key.clone()));
    keys.extend(statistics(recording, operation));
    keys.extend(cache_fills(recording, operation));
    keys
}

/// Whether a number falls in one of two keys by as much as a number rises in the other.
pub(crate) fn moves_an_amount(one: &Change, other: &Change) -> bool {
    let other_increases = increases(other);
    let is_balanced =
        |own: &f64| other_increases.iter().any(|other| (own + other).abs() < ROUNDING_ERROR_MAX);
    one.key != other.key && increases(one).iter().any(is_balanced)
}

/// By how much each number of a key has grown, if it has changed. A new number has grown from zero.
fn increases(change: &Change) -> Vec<f64> {
    let number = |text: &[u8]| std::str::from_utf8(text).ok()?.parse::<f64>().ok();
    let elements = change.after.iter().filter(|it| it.shape != Shape::Members).flat_map(|it| &it.elements);
    let increases = elements.filter_map(|(field, value)| {
        let earlier = change.before.as_ref().and_then(|before| before.value_of(field));
        Some(number(value)? - earlier.map_or(Some(0.0), |text| number(text))?)
    });
    increases.filter(|increase| increase.abs() >= ROUNDING_ERROR_MAX).collect()
}

/// Whether a member leaves one key, and turns up in another: as a member, as its value, or as a part of a new key's name.
pub(crate) fn moves_a_member(source: &Change, destination: &Change) -> bool {
    let Some(entry) = &destination.after else { return false };
    let added = destination.added_members();
    let name_parts = || destination.key.name.split(|byte| *byte == b':');
    source.key != destination.key
        && source.removed_members().into_iter().any(|member| {
            added.contains(member)
                || entry.text() == Some(member)
                || destination.creates() && name_parts().any(|part| part == member)
        })
}
