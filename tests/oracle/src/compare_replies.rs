//! Compares two replies. They must be equal byte for byte, except where two correct servers may differ: unordered
//! results, times from a clock, and behaviour of older versions.
//!
//! Intended differences of Squall are listed in docs/differences.md, and marked here with that name.

use squall_commands::table::CommandTable;
use squall_resp::Value;
use squall_testkit::{Request, decode_frame};

use crate::sequence::CLIENTS;
use crate::server::ServerInfo;
use crate::{documents, probabilistic, rights, scripting, vectors, version_differences};

/// Commands that return their elements in any order.
const UNORDERED: &[&str] = &[
    "KEYS", "SMEMBERS", "SUNION", "SINTER", "SDIFF", "SPOP", "HGETALL", "HKEYS", "HVALS", "COMMAND", "ACL",
    "SORT", "SORT_RO", "FUNCTION", "PUBSUB",
];
const RANDOM: &[&str] = &["SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER", "VRANDMEMBER", "RANDOMKEY"];
pub(crate) const SCANS: &[&str] = &["SCAN", "SSCAN", "HSCAN", "ZSCAN"];

/// ACL categories that Redis has since version 8.
pub(crate) const NEW_CATEGORIES: [&str; 9] =
    ["array", "json", "search", "bloom", "cuckoo", "cms", "topk", "tdigest", "timeseries"];

/// Fields of XINFO with ages or details of the encoding, or that Redis 7.0 does not have.
const IGNORED_FIELDS: &[&str] = &[
    "radix-tree-keys",
    "radix-tree-nodes",
    "idle",
    "inactive",
    "seen-time",
    "active-time",
    "idmp-duration",
    "idmp-maxsize",
    "pids-tracked",
    "iids-tracked",
    "iids-added",
    "iids-duplicates",
    "nacked-count",
];

/// Whether the replies to a request match.
pub fn replies_match(reference: &ServerInfo, words: &[Vec<u8>], theirs: &[u8], ours: &[u8]) -> bool {
    if theirs == ours {
        return true;
    }
    let lengths_differ_by = theirs.len().abs_diff(ours.len());
    let (theirs, ours) = (decode_frame(theirs), decode_frame(ours));
    if theirs != ours {
        return is_tolerated(reference, words, &theirs, &ours);
    }
    let doubles = leaves(&theirs).iter().filter(|leaf| matches!(leaf, Value::Double(_))).count();
    // Redis 7.2 and later print the shortest text that identifies a double; 7.0 and Valkey print 17 digits.
    // docs/differences.md: Redis 8.2 sometimes prints a digit more than needed.
    doubles > 0 && (reference.is_valkey || reference.is_redis_before((7, 2)) || lengths_differ_by <= doubles)
}

/// The requests that each client has queued.
#[derive(Default)]
pub struct Transactions([Vec<Request>; CLIENTS + 1]);

impl Transactions {
    pub fn queued(&self, client: usize) -> &[Request] {
        &self.0[client]
    }

    /// Forgets the queued requests if this request ends or begins a transaction, and returns them.
    pub fn end(&mut self, client: usize, words: &[Vec<u8>]) -> Option<Vec<Request>> {
        let ends =
            [&b"EXEC"[..], b"DISCARD", b"MULTI"].iter().any(|name| words[0].eq_ignore_ascii_case(name));
        ends.then(|| std::mem::take(&mut self.0[client]))
    }

    /// Whether the replies to a client's next request match.
    pub fn replies_match(
        &mut self,
        reference: &ServerInfo,
        client: usize,
        words: &[Vec<u8>],
        theirs: &[u8],
        ours: &[u8],
    ) -> bool {
        if theirs == b"+QUEUED\r\n" && ours == theirs {
            self.0[client].push(words.to_vec());
            return true;
        }
        match self.end(client, words) {
            Some(queued) if !theirs.starts_with(b"-") => exec_replies_match(reference, &queued, theirs, ours),
            _ => replies_match(reference, words, theirs, ours),
        }
    }
}

/// Compares the replies to EXEC, each by the rules of its queued command.
fn exec_replies_match(reference: &ServerInfo, queued: &[Vec<Vec<u8>>], theirs: &[u8], ours: &[u8]) -> bool {
    if theirs == ours {
        return true;
    }
    match (decode_frame(theirs), decode_frame(ours)) {
        (Value::Array(theirs), Value::Array(ours))
            if theirs.len() == ours.len() && ours.len() == queued.len() =>
        {
            let each = queued.iter().zip(theirs.iter().zip(&ours));
            each.into_iter()
                .all(|(words, (one, other))| one == other || is_tolerated(reference, words, one, other))
        }
        _ => false,
    }
}

fn is_tolerated(reference: &ServerInfo, words: &[Vec<u8>], one: &Value, other: &Value) -> bool {
    if cut_at_nul(one, other)
        || denied_alike(one, other)
        || scripting::returns_table(words) && sorted_characters(one) == sorted_characters(other)
    {
        return true;
    }
    let is_scripted = scripting::innermost_request(words).len() < words.len();
    let words = scripting::innermost_request(words);
    let Some(name) = words.first() else { return false };
    let name = String::from_utf8_lossy(name).to_ascii_uppercase();
    let word = |index: usize| {
        words.get(index).map(|word| String::from_utf8_lossy(word).to_ascii_uppercase()).unwrap_or_default()
    };
    version_differences::allows(reference, words, one, other)
        || is_valkey_difference(reference, &name, one, other)
        || match name.as_str() {
            "UNSUBSCRIBE" | "PUNSUBSCRIBE" | "SUNSUBSCRIBE" => same_unsubscribe(one, other),
            "TTL" | "EXPIRETIME" | "HTTL" | "HEXPIRETIME" => within_distance(one, other, 1),
            "PTTL" | "PEXPIRETIME" | "HPTTL" | "HPEXPIRETIME" => within_distance(one, other, 1_000),
            "OBJECT" if word(1) == "IDLETIME" => within_distance(one, other, 60),
            "OBJECT" if word(1) == "FREQ" => within_distance(one, other, 255),
            "XINFO" | "XPENDING" => without_times(one) == without_times(other),
            // With several errors in one request, each server reports another one first.
            "HGETEX" | "HSETEX" | "CMS.MERGE" | "TDIGEST.MERGE" => {
                error_text(one).is_some() && error_text(other).is_some()
            }
            // The encoding may differ. `exchange_dumps` restores each server's dumps in the other one.
            "DUMP" => matches!((one, other), (Value::Bulk(_), Value::Bulk(_))),
            name if SCANS.contains(&name) => same_scan(words, one, other),
            "ACL" if word(1) == "LOG" => denials(one) == denials(other),
            "ACL" if word(1) == "CAT" => categories(one) == categories(other),
            name if rights::shows_own_state(&full_name(name, &word(1))) => {
                let is_denied = |value: &Value| {
                    error_text(value)
                        .is_some_and(|line| line.starts_with("NOPERM") || line.starts_with("NOAUTH"))
                };
                is_denied(one) == is_denied(other)
            }
            // docs/differences.md: for Redis, all commands of vector sets and documents change their keys.
            "COMMAND" if word(1) == "GETKEYSANDFLAGS" && word(2).starts_with('V') => true,
            "COMMAND" if word(1).starts_with("GETKEYS") && word(2).starts_with("JSON.") => true,
            // docs/differences.md: further keys of commands that merge, and which commands only read.
            "COMMAND" if word(1).starts_with("GETKEYS") && module_of(&word(2)).is_some() => true,
            // docs/differences.md: for RedisBloom one of them writes, and here the other.
            "TOPK.COUNT" | "CF.COMPACT"
                if [one, other].into_iter().any(|reply| {
                    error_text(reply).is_some_and(|line| line.contains("from read-only scripts"))
                }) =>
            {
                true
            }
            // docs/differences.md: an error in a tail call has no line.
            "FCALL" | "FCALL_RO" => error_text(one).is_some() && error_text(one) == error_text(other),
            "TS.INFO" => series_facts(one, is_scripted) == series_facts(other, is_scripted),
            // Scripts receive names of fields as strings, in the order of a Lua table.
            name if is_scripted && module_of(name).is_some() && name.ends_with(".INFO") => {
                sorted_texts(one) == sorted_texts(other)
            }
            name if name.starts_with("JSON.") => documents::replies_match(words, one, other),
            name if name.starts_with('V') && vectors::replies_match(name, words, one, other) => true,
            name if RANDOM.contains(&name) => same_random_selection(one, other),
            "SORT"
            | "SORT_RO"
            | "GEOSEARCH"
            | "GEORADIUS"
            | "GEORADIUSBYMEMBER"
            | "GEORADIUS_RO"
            | "GEORADIUSBYMEMBER_RO"
                if is_limited_selection(words) =>
            {
                normalised_values(one).len() == normalised_values(other).len()
            }
            name if UNORDERED.contains(&name) => sorted(one) == sorted(other),
            name if name.starts_with("GEO") => sorted_numbers(one) == sorted_numbers(other),
            name if name.starts_with('Z') || name.starts_with("BZ") => {
                normalised_values(one) == normalised_values(other)
            }
            _ => false,
        }
}

/// Differences between Valkey and Redis: other error texts, and scripts that are not named by their digest.
fn is_valkey_difference(reference: &ServerInfo, name: &str, one: &Value, other: &Value) -> bool {
    let refused = |value: &Value| match value {
        Value::Error(_) => true,
        Value::Bulk(text) => text.starts_with(b"failed: "),
        _ => false,
    };
    reference.is_valkey
        && (refused(one) && refused(other)
            || match (name, one, other) {
                // Valkey counts from a start offset to the end.
                ("BITCOUNT", Value::Integer(_), Value::Error(_)) => true,
                // Valkey checks the arguments before it looks up the key.
                ("GETEX" | "SCAN", one, _) if refused(one) => true,
                // Valkey looks up the key before it checks the time.
                ("HSETEX", Value::Integer(0), other) if refused(other) => true,
                // Valkey passes over further words.
                ("CLIENT", Value::Integer(0), Value::Error(_)) => true,
                // Its flags for a command's keys differ in detail.
                ("COMMAND", Value::Array(_), Value::Array(_)) => {
                    normalised_flags(one) == normalised_flags(other)
                }
                // Scripts receive the fields of LCS in another order.
                ("LCS", Value::Array(_), Value::Array(_)) => sorted(one) == sorted(other),
                ("HEXPIRE" | "HPEXPIRE" | "HEXPIREAT" | "HPEXPIREAT", Value::Array(_), Value::Error(_)) => {
                    true
                }
                ("XINFO", one, other) => {
                    version_differences::without_progress(one) == version_differences::without_progress(other)
                }
                _ => false,
            })
}

fn normalised_flags(value: &Value) -> Vec<String> {
    leaves(value).iter().map(|leaf| format!("{leaf:?}").replace("insert", "update")).collect()
}

/// docs/differences.md: a word that contains a NUL is printed completely, also in errors.
fn cut_at_nul(one: &Value, other: &Value) -> bool {
    let (Some(one), Some(other)) = (error_text(one), error_text(other)) else { return false };
    let shown = one.bytes().zip(other.bytes()).take_while(|(one, other)| one == other).count();
    let (Some(behind), Some(rest)) = (one.get(shown..), other.get(shown..)) else { return false };
    rest.starts_with(['\0', ' ']) && rest.ends_with(behind)
}

/// The error text without the position in the script.
pub(crate) fn error_text(value: &Value) -> Option<String> {
    let line = match value {
        Value::Error(line) => line.clone(),
        Value::Bulk(text) => String::from_utf8_lossy(text.strip_prefix(b"failed: ")?).into_owned(),
        _ => return None,
    };
    Some(line.split_once(" script: ").map_or(line.clone(), |(line, _)| line.to_owned()))
}

/// Whether a reply contains only some of the matches, and any choice is correct.
fn is_limited_selection(words: &[Vec<u8>]) -> bool {
    let has = |word: &str| words.iter().any(|found| found.eq_ignore_ascii_case(word.as_bytes()));
    has("ANY") || (has("LIMIT") && has("BY"))
}

/// Equal integers or lists of integers, up to this distance.
fn within_distance(one: &Value, other: &Value, distance: i64) -> bool {
    match (one, other) {
        (Value::Integer(one), Value::Integer(other)) => {
            (*one >= 0) == (*other >= 0) && one.abs_diff(*other) <= distance as u64
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len()
                && one.iter().zip(other).all(|(one, other)| within_distance(one, other, distance))
        }
        _ => one == other,
    }
}

/// Cursors depend on the hash table, so only complete scans are compared.
fn same_scan(words: &[Vec<u8>], one: &Value, other: &Value) -> bool {
    let (Value::Array(theirs), Value::Array(ours)) = (one, other) else { return false };
    let done = |reply: &[Value]| matches!(reply, [Value::Bulk(cursor), _] if cursor == "0");
    let cursor = if words[0].eq_ignore_ascii_case(b"SCAN") { 1 } else { 2 };
    let from_start = words.get(cursor).is_some_and(|cursor| cursor.iter().all(|digit| *digit == b'0'));
    match from_start && done(theirs) && done(ours) {
        true => sorted_numbers(one) == sorted_numbers(other),
        false => theirs.len() == 2 && ours.len() == 2,
    }
}

/// All texts of a reply, whether simple or not.
fn sorted_texts(value: &Value) -> Vec<String> {
    let mut texts = texts(value);
    texts.sort();
    texts
}

fn texts(value: &Value) -> Vec<String> {
    let text = |leaf: &&Value| match leaf {
        Value::Simple(text) => text.clone(),
        Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        other => format!("{other:?}"),
    };
    leaves(value).iter().map(text).collect()
}

/// What TS.INFO says about a series, but for the memory and the number of its chunks.
fn series_facts(value: &Value, is_scripted: bool) -> Vec<String> {
    let mut texts = texts(value);
    for at in 1..texts.len() {
        if ["memoryUsage", "chunkCount"].contains(&&*texts[at - 1]) {
            texts[at].clear();
        }
    }
    // Redis 8 names the default policy. Before, it is null, which scripts may drop with its name.
    texts.retain(|text| !["duplicatePolicy", "block", "Null", "Boolean(false)"].contains(&text.as_str()));
    if is_scripted {
        texts.sort();
    }
    texts
}

/// The module of a command on a probabilistic type or a time series.
fn module_of(command: &str) -> Option<&str> {
    let (module, _) = command.split_once('.')?;
    let modules = probabilistic::FAMILIES.into_iter().map(|(_, own)| own).chain(["ts"]);
    modules.into_iter().find(|own| own.eq_ignore_ascii_case(module))
}

/// Unsubscribing from several channels confirms them in any order.
fn same_unsubscribe(one: &Value, other: &Value) -> bool {
    let parts = |value: &Value| match value {
        Value::Array(parts) | Value::Push(parts) if parts.len() == 3 => {
            Some((parts[0].clone(), parts[2].clone()))
        }
        _ => None,
    };
    parts(one).is_some() && parts(one) == parts(other)
}

/// `client|list`, or the name alone if there is no such subcommand.
fn full_name(name: &str, second: &str) -> String {
    let whole = format!("{name}|{second}").to_ascii_lowercase();
    match CommandTable::shared().by_full_name(whole.as_bytes()) {
        Some(_) => whole,
        None => name.to_ascii_lowercase(),
    }
}

/// Redis writes the commands of its modules in capitals.
fn denied_alike(one: &Value, other: &Value) -> bool {
    let denial = |value: &Value| match value {
        Value::Error(line) => Some(line.to_ascii_lowercase()),
        Value::Bulk(text) => Some(String::from_utf8_lossy(text).to_ascii_lowercase()),
        _ => None,
    };
    let (one, other) = (denial(one), denial(other));
    one == other && one.is_some_and(|text| text.contains(" has no permissions to run the '"))
}

/// The categories of ACL CAT but for those that Redis has since version 8.
fn categories(value: &Value) -> Vec<String> {
    let mut names: Vec<String> = leaves(value).iter().map(|name| format!("{name:?}")).collect();
    names.retain(|name| !NEW_CATEGORIES.iter().any(|new| name.contains(new)));
    names.sort();
    names
}

/// The entries of ACL LOG without times and clients.
fn denials(log: &Value) -> Vec<String> {
    const SHOWN: [&str; 5] = ["count", "reason", "context", "object", "username"];
    let leaves = leaves(log);
    let is_shown =
        |name: &Value| matches!(name, Value::Bulk(name) if SHOWN.iter().any(|shown| name == shown));
    leaves
        .windows(2)
        .filter(|pair| is_shown(pair[0]))
        .map(|pair| format!("{pair:?}").to_ascii_lowercase())
        .collect()
}

/// The same number of elements of the same kind.
fn same_random_selection(one: &Value, other: &Value) -> bool {
    let (one, other) = (leaves(one), leaves(other));
    let same_kind =
        |(one, other): (&&Value, &&Value)| std::mem::discriminant(*one) == std::mem::discriminant(*other);
    one.len() == other.len()
        && one.iter().zip(&other).all(same_kind)
        && !one.iter().any(|leaf| matches!(leaf, Value::Error(_)))
}

/// The content of XINFO and XPENDING without ages and details of the encoding.
pub(crate) fn without_times(value: &Value) -> Vec<String> {
    let leaves = leaves(value);
    let mut told = leaves.iter();
    let mut kept = Vec::new();
    while let Some(leaf) = told.next() {
        match leaf {
            Value::Bulk(name) if IGNORED_FIELDS.iter().any(|passed| name == passed.as_bytes()) => {
                told.next();
            }
            // Larger numbers are ages or timestamps in milliseconds, smaller ones are counts.
            Value::Integer(100..) => {}
            _ => kept.push(format!("{leaf:?}")),
        }
    }
    // Scripts receive maps in the order of a Lua table, which depends on all of its fields.
    kept.sort();
    kept
}

/// All values in a reply, without the aggregates around them.
pub(crate) fn leaves(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) | Value::Set(items) | Value::Push(items) => {
            items.iter().flat_map(leaves).collect()
        }
        Value::Map(pairs) => {
            pairs.iter().flat_map(|(key, value)| [leaves(key), leaves(value)].concat()).collect()
        }
        other => vec![other],
    }
}

/// docs/differences.md: the order of keys in a Lua table is undefined.
fn sorted_characters(value: &Value) -> Vec<u8> {
    let mut letters: Vec<u8> =
        leaves(value).iter().flat_map(|leaf| format!("{leaf:?}").into_bytes()).collect();
    letters.sort_unstable();
    letters
}

fn sorted(value: &Value) -> Vec<String> {
    let mut texts: Vec<String> = leaves(value).iter().map(|leaf| format!("{leaf:?}")).collect();
    texts.sort();
    texts
}

/// All values in a reply, with numbers in a normalised form.
pub(crate) fn normalised_values(value: &Value) -> Vec<String> {
    let text = |leaf: &&Value| match leaf {
        Value::Bulk(bytes) => match std::str::from_utf8(bytes).map(str::parse::<f64>) {
            Ok(Ok(number)) => rounded(number),
            _ => format!("{bytes:?}"),
        },
        Value::Double(number) => rounded(*number),
        other => format!("{other:?}"),
    };
    leaves(value).iter().map(text).collect()
}

/// docs/differences.md: the sign of zero, and the last digit of a distance.
fn rounded(number: f64) -> String {
    let number = if number == 0.0 { 0.0 } else { number };
    format!("{number:.13e}")
}

fn sorted_numbers(value: &Value) -> Vec<String> {
    let mut texts = normalised_values(value);
    texts.sort();
    texts
}
