//! Differences between the reference's version and Redis 8.10, which Squall follows. tests/oracle/README.md lists those
//! that an application may notice.

use squall_commands::table::CommandTable;
use squall_resp::Value;
use squall_testkit::Request;

use crate::compare_replies::{SCANS, error_text, leaves, normalised_values, without_times};
use crate::server::ServerInfo;

/// Whether two different replies are explained by the reference's version.
pub fn allows(reference: &ServerInfo, words: &[Vec<u8>], one: &Value, other: &Value) -> bool {
    let word = |index: usize| {
        words.get(index).map(|word| String::from_utf8_lossy(word).to_ascii_uppercase()).unwrap_or_default()
    };
    let (name, second) = (word(0), word(1));
    // docs/differences.md: hashes of HIMPORT are ordinary ones.
    if (&*name, &*second) == ("OBJECT", "ENCODING") {
        let is_template =
            |value: &Value| matches!(value, Value::Bulk(name) if name.starts_with(b"template-"));
        if is_template(one) || is_template(other) {
            return true;
        }
    }
    if let ("OBJECT", "ENCODING", Value::Bulk(one), Value::Bulk(other)) = (&*name, &*second, one, other) {
        let among =
            |names: &[&str]| names.iter().any(|name| one == name) && names.iter().any(|name| other == name);
        return match reference.is_redis_before((7, 2)) {
            // Since 7.2, small lists, sets and sorted sets use listpacks, and large values leave them earlier.
            true => among(&["listpack", "quicklist", "hashtable", "skiplist", "intset"]),
            // Servers differ in the length of strings that are embedded beside their key, and Valkey stores a number
            // that a script sets as text.
            false => {
                reference.version >= (8, 0)
                    && (among(&["raw", "embstr"]) || among(&["listpack", "listpackex"]))
                    || reference.is_valkey && among(&["int", "embstr"])
            }
        };
    }
    // docs/differences.md: with APPROX, Redis counts nearly right.
    if &*name == "SUNIONCARD" && words.iter().any(|word| word.eq_ignore_ascii_case(b"APPROX")) {
        return matches!((one, other), (Value::Integer(one), Value::Integer(other)) if one.abs_diff(*other) <= 3 + one.unsigned_abs() / 20);
    }
    // Since 7.2, rules are shown in the order in which they were given.
    if (&*name, &*second) == ("ACL", "GETUSER") && reference.is_redis_before((7, 2)) {
        return matches!((one, other), (Value::Array(_), Value::Array(_)) | (Value::Map(_), Value::Map(_)));
    }
    // Since 7.2, ACL DRYRUN looks at the rules before the number of arguments.
    if (&*name, &*second) == ("ACL", "DRYRUN")
        && reference.is_redis_before((7, 2))
        && error_text(one).is_some()
    {
        return true;
    }
    // Since 7.2, a denial names the user.
    if reference.is_redis_before((7, 2)) && denied_subject(one).is_some() {
        return denied_subject(one) == denied_subject(other);
    }
    if reference.is_valkey || reference.is_redis_before((8, 10)) {
        let (old, later) = (error_text(one).unwrap_or_default(), error_text(other).unwrap_or_default());
        // Each version sorts by other spellings of numbers, and older ones announce arguments where there are none.
        if [&old, &later].iter().any(|line| line.contains("can't be converted into double"))
            || old.strip_suffix(", with args beginning with: ") == Some(&later)
        {
            return true;
        }
    }
    // Before 8.2, small integers are shared.
    if (&*name, &*second) == ("OBJECT", "REFCOUNT") && reference.is_redis_before((8, 2)) {
        return matches!((one, other), (Value::Integer(2_147_483_647), Value::Integer(1)));
    }
    reference.is_redis_before((7, 2))
        && match (error_text(one), error_text(other)) {
            (Some(old), Some(later)) => error_text_differs(&name, &old, &later),
            (Some(old), None) => allowed_since_7_2(&name, &old, other),
            (None, Some(later)) => refused_since_7_2(&name, words, &later, one),
            (None, None) => reply_differs(&name, &second, one, other),
        }
}

/// What a user has no permission for, if the reply says that.
fn denied_subject(reply: &Value) -> Option<&'static str> {
    let text = match reply {
        Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        Value::Error(line) => line.clone(),
        _ => return None,
    };
    let lower = text.to_lowercase();
    let is_denial =
        ["no permissions", "user executing the script can't"].iter().any(|part| lower.contains(part));
    // A denied key may stand in a message about the arguments of the command.
    ["channel", "key", "command"].into_iter().find(|subject| is_denial && lower.contains(subject))
}

/// Whether the effect of a request depends on the reference's version. Then the rest of the sequence cannot be
/// compared.
pub fn diverges_by_version(reference: &ServerInfo, words: &[Vec<u8>]) -> bool {
    let is = |name: &str| words.iter().take(7).any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    let has = |what: fn(&[u8]) -> bool| words.iter().any(|word| what(word));
    // docs/differences.md: PFCOUNT may cache its result in the string, so read-only scripts may not call it.
    if is("EVAL_RO") && is("PFCOUNT") {
        return true;
    }
    // docs/differences.md: Redis trims nothing.
    let deletes_references = |word: &[u8]| [&b"DELREF"[..], b"ACKED"].contains(&&*word.to_ascii_uppercase());
    if has(|word| word == b"~") && words.iter().any(|word| deletes_references(word)) {
        return true;
    }
    // docs/differences.md: indexes beyond 32 bits.
    if is("LSET") && has(is_beyond_32_bits) {
        return true;
    }
    // docs/differences.md: Redis sends two replies.
    if is("SET")
        && has(|word| word.eq_ignore_ascii_case(b"GET"))
        && words.windows(2).any(|two| two[0].to_ascii_uppercase().starts_with(b"IFD") && two[1].len() != 16)
    {
        return true;
    }
    if (reference.is_valkey || reference.is_redis_before((8, 10))) && diverges_before_8_10(words) {
        return true;
    }
    if reference.is_valkey && diverges_on_valkey(words) {
        return true;
    }
    if reference.is_redis_before((8, 6))
        && has(|word| String::from_utf8_lossy(word).contains("decode_array_with_array_mt"))
    {
        return true;
    }
    reference.is_redis_before((7, 2))
        && (
            // Redis 7.0 rejects a fourth word, which also aborts a transaction.
            (is("ZRANK") || is("ZREVRANK")) && words.len() > 3
            // Redis 7.0 creates no consumer if there is nothing to claim.
            || is("XAUTOCLAIM")
            // Redis 7.0 removes this many elements; the number has no positive counterpart.
            || is("LREM") && has(|word| word == b"-9223372036854775808")
            // Redis 7.0 accepts `-` and `+` as start IDs.
            || is("XGROUP") && has(|word| word == b"-" || word == b"+")
            // Redis 7.0 does not compare the ID with that of the last deleted entry.
            || is("XSETID") && !is("MAXDELETEDID")
            // Redis 7.0 blocks for ever, and rejects blocking for `+`.
            || is("BLOCK") && has(|word| word == b"9223372036854775807" || word == b"+")
            // If one stream is named twice, Redis 7.0 returns its new entries only once.
            || is("BLOCK") && (is("XREAD") || is("XREADGROUP")) && has_repeated_stream(words)
        )
}

fn diverges_before_8_10(words: &[Vec<u8>]) -> bool {
    let words = crate::scripting::innermost_request(words);
    let Some(name) = words.first().map(|name| name.to_ascii_uppercase()) else { return false };
    let has = |word: &[u8]| words.iter().any(|found| found.eq_ignore_ascii_case(word));
    let is_past = |two: &[Vec<u8>]| match two[0].to_ascii_uppercase().as_slice() {
        b"EXAT" => two[1].len() < 10,
        b"PXAT" => two[1].len() < 13,
        _ => false,
    };
    match name.as_slice() {
        // The key is stored, and expires later.
        b"SET" => words.windows(2).any(is_past),
        // Without sources, its key is not checked against the user's rules.
        _ if words.len() > 1 && words[words.len() - 2].eq_ignore_ascii_case(b"PFMERGE") => true,
        // Weights and bounds have other spellings.
        b"SORT" => has(b"STORE"),
        [b'Z', ..] => words.iter().any(|word| is_c_number(word)),
        // The arguments are counted only when the command runs.
        [b'V', ..] => {
            CommandTable::shared().command(&name).is_some_and(|row| !row.command.accepts(words.len()))
        }
        _ => false,
    }
}

/// Whether the effect of a request differs on Valkey.
fn diverges_on_valkey(words: &[Vec<u8>]) -> bool {
    let has = |what: fn(&[u8]) -> bool| words.iter().any(|word| what(word));
    let has_pair = |what: fn(&[u8], &[u8]) -> bool| words.windows(2).any(|two| what(&two[0], &two[1]));
    let sets_field_expiry = |word: &[u8]| {
        [&b"HEXPIRE"[..], b"HPEXPIRE", b"HEXPIREAT", b"HPEXPIREAT"].contains(&&*word.to_ascii_uppercase())
    };
    // Valkey accepts numbers in decimal digits only.
    has(|word| word.windows(2).any(|two| two.eq_ignore_ascii_case(b"0x")))
        // It accepts any time for a field.
        || has(sets_field_expiry) && has(|word| word == b"9223372036854775807")
        // It cuts a big number off at a NUL.
        || has(|word| word.contains(&0)) && has(|word| word.windows(10).any(|part| part == b"big_number"))
        // It returns elements for a negative offset.
        || has_pair(|one, other| one.eq_ignore_ascii_case(b"LIMIT") && is_negative_number(other))
        // It takes a key called FIELDS for the option.
        || has_pair(|one, other| one.eq_ignore_ascii_case(b"HGETEX") && other.eq_ignore_ascii_case(b"FIELDS"))
}

fn is_negative_number(word: &[u8]) -> bool {
    word.len() > 1 && word[0] == b'-' && word[1..].iter().all(u8::is_ascii_digit)
}

fn is_beyond_32_bits(word: &[u8]) -> bool {
    let number = std::str::from_utf8(word).ok().and_then(|text| text.parse::<i64>().ok());
    number.is_some_and(|number| i32::try_from(number).is_err())
}

fn has_repeated_stream(words: &[Vec<u8>]) -> bool {
    let streams = words.iter().position(|word| word.eq_ignore_ascii_case(b"STREAMS")).map_or(0, |at| at + 1);
    let keys = &words[streams..];
    keys.iter().enumerate().any(|(at, key)| keys[..at].contains(key) && key.starts_with(b"x"))
}

/// Redis 7.2 and later create a consumer on its first request, earlier versions on its first delivery. Creating all
/// consumers together with their group makes both equal.
pub fn setup_commands(reference: &ServerInfo, words: &[Vec<u8>]) -> Vec<Request> {
    let is = |at: usize, word: &str| {
        words.get(at).is_some_and(|found| found.eq_ignore_ascii_case(word.as_bytes()))
    };
    let makes_room = is(0, "XGROUP") && (is(1, "CREATE") || is(1, "DELCONSUMER")) && words.len() >= 5;
    if !makes_room || !reference.is_redis_before((7, 2)) {
        return Vec::new();
    }
    let create = |consumer: &[u8]| {
        let create = [b"XGROUP", &b"CREATECONSUMER"[..], &words[2], &words[3], consumer];
        create.map(<[u8]>::to_vec).to_vec()
    };
    vec![create(b"c"), create(b"d")]
}

/// Numbers that only the C library accepts: hexadecimal ones, and leading spaces.
fn is_c_number(word: &[u8]) -> bool {
    let limit = word.strip_prefix(b"(").unwrap_or(word);
    word.windows(2).any(|two| two == b"0x") || limit.first().is_some_and(u8::is_ascii_whitespace)
}

fn error_text_differs(name: &str, old: &str, later: &str) -> bool {
    match name {
        // Since 7.2 they accept a fourth word.
        "ZRANK" | "ZREVRANK" => true,
        // Since 7.2 the arguments are checked first.
        "BITCOUNT" | "BITPOS" => old.starts_with("WRONGTYPE"),
        // The error text for additional words differs.
        "FUNCTION" | "SCRIPT" => true,
        // The minimum number of arguments differs.
        "COMMAND" => old.starts_with("ERR wrong number"),
        // Since 7.2 `+` is a valid ID.
        "XREAD" | "XREADGROUP" if old.starts_with("ERR Invalid stream ID") => later.contains(" ID "),
        "XREAD" | "XREADGROUP" if old.starts_with("ERR Unbalanced") => later.starts_with("ERR Unbalanced"),
        // Since 7.2 scripts have `os` again.
        "EVAL" | "EVAL_RO" => old.contains("global variable 'os'"),
        // Since 7.2 cursors must be decimal numbers, and the errors distinguish too large from negative
        // times.
        _ => {
            later == "ERR invalid cursor" && SCANS.contains(&name)
                || later == "ERR timeout is out of range"
                || old.starts_with("ERR timeout is") && later.starts_with("ERR timeout is")
        }
    }
}

/// The reference rejects a request that later versions accept.
fn allowed_since_7_2(name: &str, old: &str, other: &Value) -> bool {
    match name {
        // Since 7.2 `+` is a valid ID.
        "XREAD" => {
            let found = matches!(other, Value::Null | Value::Array(_) | Value::Map(_));
            found && old.starts_with("ERR Invalid stream ID")
        }
        // Since 7.2 scripts may call blocking commands, which do not block there.
        "EVAL" | "EVAL_RO" => {
            old == "ERR This Redis command is not allowed from script" || old.contains("global variable 'os'")
        }
        // Since 7.2 a cursor may have leading spaces and a plus sign.
        name => SCANS.contains(&name) && old == "ERR invalid cursor",
    }
}

/// The reference accepts a request that later versions reject.
fn refused_since_7_2(name: &str, words: &[Vec<u8>], later: &str, one: &Value) -> bool {
    match name {
        // Since 7.2 the arguments are checked before the key is looked up.
        "BITCOUNT" | "BITPOS" => matches!(one, Value::Integer(-1..=0)),
        // The number has no positive counterpart.
        "LPOS" => words.iter().any(|word| word == b"-9223372036854775808") && later.contains("out of range"),
        // Since 7.2 cursors must be decimal numbers.
        name if SCANS.contains(&name) => later == "ERR invalid cursor",
        _ => later == "ERR timeout is out of range",
    }
}

fn reply_differs(name: &str, second: &str, one: &Value, other: &Value) -> bool {
    match name {
        // Since 7.2 doubles are printed with the fewest digits that identify them, before with 17.
        "EVAL" | "EVAL_RO" => normalised_values(one) == normalised_values(other),
        // Since 7.2 the lag of a group is computed differently, and is unknown more often.
        "XINFO" => without_fields(&["lag"], one) == without_fields(&["lag"], other),
        // Since 7.2 the destination of a stored result is flagged as overwritten, not as read.
        "COMMAND" if second == "GETKEYSANDFLAGS" => {
            let overwriting = |text: String| text.replace("\"RW\"", "\"OW\"");
            let flags = |value: &Value| -> Vec<String> {
                leaves(value).iter().map(|leaf| overwriting(format!("{leaf:?}"))).collect()
            };
            flags(one) == flags(other)
        }
        _ => false,
    }
}

/// XINFO without the group's progress: Valkey trusts the values given to XGROUP.
pub fn without_progress(value: &Value) -> Vec<String> {
    without_fields(&["lag", "entries-read"], value)
}

fn without_fields(fields: &[&str], value: &Value) -> Vec<String> {
    let leaves = leaves(value);
    let is_one =
        |at: usize| matches!(leaves[at], Value::Bulk(name) if fields.iter().any(|field| name == field));
    let kept: Vec<Value> =
        (0..leaves.len()).filter(|&at| at == 0 || !is_one(at - 1)).map(|at| leaves[at].clone()).collect();
    without_times(&Value::Array(kept))
}
