//! A program's command and its reply.

use std::fmt;
use std::ops::RangeInclusive;

use bytes::Bytes;
use sha1::{Digest, Sha1};
use squall_clock::{Mono, Nanos};
use squall_commands::Flag;
use squall_commands::table::{CommandLookup, CommandTable};
use squall_resp::{Args, Value};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::definition::{Access, definition_of};

/// The units for [`Command::duration`], in nanoseconds.
pub(crate) const MILLISECONDS: f64 = 1e6;
const SECONDS: f64 = 1e9;
/// The longest word that is recorded in full. A longer word is replaced by its beginning and a hash.
const WORD_BYTES_MAX: usize = 200;
const BYTES_SHOWN_MAX: usize = 60;
const WORDS_SHOWN_MAX: usize = 6;
/// Celery changes a message when it queues it again, but not this field.
const DELIVERY_TAG: &str = "\"delivery_tag\": \"";
pub(super) const CELERY_MESSAGE: &str = "Celery message ";

/// One request of a program, with its reply and its times.
#[derive(Clone, Debug, Default)]
pub struct Command {
    /// The position of the command's connection.
    pub connection: usize,
    pub(crate) database: u32,
    /// The name as the command table has it, such as `get` or `client|id`. It is empty for an unknown
    /// command.
    pub name: &'static str,
    /// The name and the arguments. A script's text is replaced by its SHA-1, and secrets are left out.
    pub(crate) words: Vec<Bytes>,
    /// The originals of the words that were shortened, each with its position. They are kept only for writes, and only
    /// while the record has room for them.
    pub(super) long_words: Vec<(usize, Bytes)>,
    pub keys: Vec<Bytes>,
    /// The positions of the first and the last command of its transaction. Commands of other connections may lie
    /// between them.
    pub(super) transaction: Option<RangeInclusive<usize>>,
    /// [`Access::None`] for the commands of a transaction that was not executed.
    pub access: Access,
    /// A hash by which a retry is recognized. It is equal for equal commands in equal transactions.
    pub(crate) fingerprint: u64,
    /// The timeout of a blocking command. Zero means that the command may wait forever.
    pub blocks_for: Option<Nanos>,
    pub sent: Mono,
    /// When the server read the command, if that was seen.
    pub(crate) arrived: Option<Mono>,
    /// When the server wrote the reply, or a later time if that was not seen.
    pub(crate) replied: Option<Mono>,
    /// When the program got the reply.
    pub answered: Option<Mono>,
    /// The reply, even if it never reached the program. A command in a transaction has its part of the reply
    /// to EXEC.
    pub reply: Option<Value>,
    /// Whether an earlier command of the same transaction has cleared the key. A retry of the transaction
    /// then leaves the same data, as with DEL followed by RPUSH.
    pub(crate) follows_reset: bool,
    /// Whether the program had been told that this script is missing, and has not loaded it.
    pub(crate) ignores_noscript: bool,
}

/// What a script may do, by the commands that its text quotes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Script {
    pub(crate) text: Bytes,
    pub(crate) writes: bool,
    /// Whether the script may replace a string or a field without having read it.
    pub(crate) writes_blindly: bool,
    pub(crate) deletes: bool,
    /// Whether the script pops or claims elements, or reads a range and removes from it.
    pub(crate) takes_jobs: bool,
    /// Whether the script sets a key only if that is absent: with NX, or after EXISTS and with a time to live.
    pub(crate) takes_lock: bool,
    /// Whether the script has no writes other than SET, SETNX, EXPIRE and PEXPIRE.
    pub(crate) only_sets: bool,
}

impl Script {
    fn of(text: &[u8]) -> Script {
        // The text is not parsed. Each short piece between two quotes may be the name of a command or an option.
        let quoted =
            text.split(|byte| matches!(byte, b'"' | b'\'')).filter(|word| (1..32).contains(&word.len()));
        let quoted: Vec<&[u8]> = quoted.collect();
        let has = |words: &str| {
            words.split(' ').any(|word| quoted.iter().any(|it| it.eq_ignore_ascii_case(word.as_bytes())))
        };
        let rows = quoted.iter().filter_map(|word| CommandTable::shared().command(word));
        let mut writes = rows.filter(|row| row.command.flags.has(Flag::Write)).peekable();
        // A script that takes the name of a command from a variable may call any. Its writes would otherwise be overlooked.
        let mut calls = (0..text.len()).filter_map(|at| text[at..].strip_prefix(b"call("));
        let has_unknown_call =
            calls.any(|rest| !matches!(rest.trim_ascii_start().first(), Some(b'"' | b'\'')));
        Script {
            text: Bytes::copy_from_slice(text),
            writes: writes.peek().is_some() || has_unknown_call,
            only_sets: writes
                .all(|row| matches!(row.full_name.as_str(), "set" | "setnx" | "expire" | "pexpire")),
            writes_blindly: (has_unknown_call || has("set setex psetex mset hset hmset"))
                && !has("get mget hget hmget hgetall exists nx"),
            deletes: has("del unlink"),
            takes_jobs: has("lpop rpop lmpop lmove rpoplpush spop zpopmin zpopmax zmpop xreadgroup")
                || has("zrange zrangebyscore") && has("zrem")
                || has("lrange") && has("ltrim"),
            takes_lock: has("setnx") || has("set") && has("nx") || has("exists") && has("px pexpire"),
        }
    }
}

impl Command {
    /// Parses a request. If the request carries the text of a script, `learn` gets its SHA-1 and a function
    /// that analyses the text, so that a known script need not be analysed again.
    pub(super) fn parse(args: Args<'_>, learn: impl FnOnce(&Bytes, &dyn Fn() -> Script)) -> Command {
        let mut command = Command { words: args.iter().map(shortened).collect(), ..Command::default() };
        let CommandLookup::Row(row) = CommandTable::shared().find(args) else { return command };
        let definition = definition_of(row, args);
        command.name = definition.name;
        command.access = definition.access;
        command.keys = definition.keys.iter().filter_map(|at| command.words.get(*at).cloned()).collect();
        let text_at = if command.name == "script|load" { 2 } else { 1 };
        if let Some(text) = args.get(text_at).filter(|_| matches!(command.name, "eval" | "script|load")) {
            let digits: Vec<String> = Sha1::digest(text).iter().map(|byte| format!("{byte:02x}")).collect();
            command.words[text_at] = digits.concat().into();
            learn(&command.words[text_at], &|| Script::of(text));
        }
        // Reports show the words, so passwords must not be recorded. The subcommand, or the protocol version
        // of HELLO, is kept.
        if row.command.flags.has(Flag::Secret) || matches!(command.name, "auth" | "hello" | "config|set") {
            command.words.truncate(1 + usize::from(row.parent.is_some() || command.name == "hello"));
        }
        // The name is left out for scripts, so that EVAL and EVALSHA of one script have the same fingerprint.
        let seed = if command.access == Access::Script { 0 } else { xxh3_64(command.name.as_bytes()) };
        command.fingerprint =
            command.words[1..].iter().fold(seed, |hash, word| xxh3_64_with_seed(word, hash));
        command.blocks_for = match command.name {
            "xread" | "xreadgroup" => {
                command.option("BLOCK").and_then(|at| command.duration(at + 1, MILLISECONDS))
            }
            "wait" | "waitaof" => command.duration(args.len() - 1, MILLISECONDS),
            "blmpop" | "bzmpop" => command.duration(1, SECONDS),
            _ if definition.may_block => command.duration(args.len() - 1, SECONDS),
            _ => None,
        };
        command
    }

    /// A command that a script has called.
    pub(crate) fn called_by_script(args: Args<'_>) -> Command {
        Command::parse(args, |_, _| {})
    }

    /// Keeps the originals of a write's shortened words if they fit into `room`, and returns their size.
    pub(super) fn keep_long_words(&mut self, args: Args<'_>, room: usize) -> usize {
        if !matches!(self.access, Access::Write | Access::Script) {
            return 0;
        }
        // The text of a script is kept once, by its SHA-1. Secrets lie beyond the recorded words.
        let first = if self.name == "eval" { 2 } else { 1 };
        let recorded = args.iter().enumerate().take(self.words.len()).skip(first);
        let long: Vec<(usize, &[u8])> = recorded.filter(|(_, word)| word.len() > WORD_BYTES_MAX).collect();
        let bytes = long.iter().map(|(_, word)| word.len()).sum();
        if bytes > room {
            return 0;
        }
        self.long_words = long.into_iter().map(|(at, word)| (at, Bytes::copy_from_slice(word))).collect();
        bytes
    }

    /// The words as the program has sent them, as far as they were kept.
    pub(crate) fn whole_words(&self) -> Vec<Bytes> {
        let mut words = self.words.clone();
        for (at, word) in &self.long_words {
            words[*at] = word.clone();
        }
        words
    }

    /// Whether each execution adds to a value, as an increment, a push or an append does.
    pub(crate) fn accumulates(&self) -> bool {
        match self.name {
            // With `*`, the server chooses a new ID or timestamp each time.
            "xadd" | "ts.add" => self.option("*").is_some(),
            "zadd" => self.option("INCR").is_some(),
            "bitfield" => self.option("INCRBY").is_some(),
            "lpush" | "rpush" | "lpushx" | "rpushx" | "linsert" | "json.arrinsert" | "cf.add"
            | "topk.add" | "tdigest.add" => true,
            name => ["incr", "decr", "append", "multby"].iter().any(|part| name.contains(part)),
        }
    }

    /// The key, and the field or member within it, that a write stores or adds to. Two such writes with different
    /// targets leave two records.
    pub(crate) fn target(&self) -> Option<(&Bytes, Option<&Bytes>)> {
        let part = match self.name {
            "hset" | "hsetnx" | "hmset" | "hincrby" | "hincrbyfloat" => self.words.get(2),
            "sadd" | "zadd" | "zincrby" => self.words.last(),
            "set" | "setex" | "psetex" | "setnx" | "json.set" => None,
            _ if self.accumulates() => None,
            _ => return None,
        };
        Some((self.keys.first()?, part))
    }

    /// The position of a keyword.
    pub(crate) fn option(&self, keyword: &str) -> Option<usize> {
        // The key or the value of a SET may spell an option such as NX.
        let first = if self.name == "set" { 3 } else { 1 };
        (first..self.words.len()).find(|at| self.words[*at].eq_ignore_ascii_case(keyword.as_bytes()))
    }

    pub(crate) fn number(&self, at: usize) -> Option<f64> {
        std::str::from_utf8(self.words.get(at)?).ok()?.parse().ok()
    }

    /// The word at this position as a duration. It is capped at about three years, so that adding it to a
    /// time cannot overflow.
    pub(crate) fn duration(&self, at: usize, unit_nanos: f64) -> Option<Nanos> {
        self.number(at).map(|number| Nanos((number * unit_nanos).min(1e17) as u64))
    }

    /// The time to live that the command gives its key. Zero stands for a time that is not known, such as an
    /// absolute deadline.
    pub(crate) fn time_to_live(&self) -> Option<Nanos> {
        let after = |keyword, unit| self.duration(self.option(keyword)? + 1, unit);
        match self.name {
            "setex" | "expire" => self.duration(2, SECONDS),
            "psetex" | "pexpire" => self.duration(2, MILLISECONDS),
            "set" | "getex" if self.option("EXAT").or(self.option("PXAT")).is_some() => Some(Nanos::ZERO),
            "set" | "getex" => after("EX", SECONDS).or_else(|| after("PX", MILLISECONDS)),
            name => name.contains("expire").then_some(Nanos::ZERO),
        }
    }

    /// The time by which a healthy server has replied, apart from latency. `None` if the command may block
    /// forever.
    pub fn due(&self) -> Option<Mono> {
        (self.blocks_for != Some(Nanos::ZERO)).then(|| self.sent + self.blocks_for.unwrap_or_default())
    }

    /// Whether the command may change keys that it does not name. With `DD`, dropping a search index deletes
    /// its documents.
    pub(crate) fn has_unknown_keys(&self) -> bool {
        matches!(self.name, "flushdb" | "flushall" | "swapdb")
            || self.keys.is_empty() && (self.access == Access::Script || self.option("DD").is_some())
    }

    pub fn error(&self) -> Option<&str> {
        match &self.reply {
            Some(Value::Error(error)) => Some(error),
            _ => None,
        }
    }

    /// Whether the reply is an error that is part of normal operation. Client libraries try some commands and
    /// do without them, and load a script only when it turns out to be missing.
    pub fn is_routine_error(&self) -> bool {
        let is_optional =
            || ["MAINT_NOTIFICATIONS", "SETINFO", "CAPA"].iter().any(|word| self.option(word) == Some(1));
        self.error()
            .is_some_and(|error| is_optional() || error.starts_with("NOSCRIPT") && !self.ignores_noscript)
    }

    /// The reply, if the server has executed the command.
    pub fn result(&self) -> Option<&Value> {
        self.reply
            .as_ref()
            .filter(|reply| self.access.uses_keys_or_channels() && !matches!(reply, Value::Error(_)))
    }

    /// Whether the server has executed the command, and the program has received the result.
    pub(crate) fn is_acknowledged(&self) -> bool {
        self.answered.is_some() && self.result().is_some()
    }

    /// The reply as a report shows it. Parameters and ACLs are hidden, because they may contain passwords.
    pub fn reply_text(&self) -> String {
        match &self.reply {
            Some(Value::Array(_)) if self.name == "config|get" || self.name.starts_with("acl|") => {
                "(hidden)".to_owned()
            }
            Some(reply) => value_text(reply, 2),
            None => "no reply".to_owned(),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, word) in self.words.iter().enumerate().take(WORDS_SHOWN_MAX) {
            match at {
                0 => f.write_str(&shown(word).to_uppercase())?,
                1 if self.name.starts_with("eval") => write!(f, " {:.8}", shown(word))?,
                _ => write!(f, " {}", shown(word))?,
            }
        }
        f.write_str(if self.words.len() > WORDS_SHOWN_MAX { " …" } else { "" })
    }
}

/// The beginning of a word, escaped for a report.
pub(crate) fn shown(word: &[u8]) -> String {
    let text = word[..word.len().min(BYTES_SHOWN_MAX)].escape_ascii().to_string().replace("\\\"", "\"");
    if word.len() > BYTES_SHOWN_MAX { text + "…" } else { text }
}

fn value_text(value: &Value, depth: usize) -> String {
    match value {
        Value::Error(text) => {
            text.chars().filter(|letter| !letter.is_control()).take(WORD_BYTES_MAX).collect()
        }
        Value::Simple(text) | Value::BigNumber(text) => shown(text.as_bytes()),
        Value::Bulk(text) => format!("\"{}\"", shown(text)),
        Value::Integer(number) => number.to_string(),
        Value::Double(number) => number.to_string(),
        Value::Boolean(truth) => truth.to_string(),
        Value::Null => "nil".to_owned(),
        _ if depth == 0 => "[…]".to_owned(),
        _ => {
            let first: Vec<String> =
                elements(value).iter().take(4).map(|it| value_text(it, depth - 1)).collect();
            format!("[{}{}]", first.join(", "), if elements(value).len() > 4 { ", …" } else { "" })
        }
    }
}

pub(crate) fn elements(value: &Value) -> &[Value] {
    match value {
        Value::Array(elements) | Value::Push(elements) => elements,
        _ => &[],
    }
}

pub(crate) fn pairs<T>(items: &[T]) -> impl Iterator<Item = (&T, &T)> {
    items.iter().step_by(2).zip(items.iter().skip(1).step_by(2))
}

/// Bounds the length of a word. Equal words stay equal, so that the checkers can still compare values. A
/// message of Celery is reduced to its delivery tag.
fn shortened(word: &[u8]) -> Bytes {
    if word.len() <= WORD_BYTES_MAX {
        return Bytes::copy_from_slice(word);
    }
    let message = if word.starts_with(b"{\"body\"") { std::str::from_utf8(word).ok() } else { None };
    match message.and_then(|text| text.rsplit_once(DELIVERY_TAG)?.1.split_once('"')) {
        Some((tag, _)) => format!("{CELERY_MESSAGE}{tag:.40}").into(),
        None => [&word[..BYTES_SHOWN_MAX], &xxh3_64(word).to_le_bytes()].concat().into(),
    }
}

/// Shortens the words of a reply, and turns maps and sets into arrays, as in RESP2. Returns the reply's size
/// in memory.
pub(crate) fn normalize(value: &mut Value) -> usize {
    match value {
        Value::Bulk(word) if word.len() > WORD_BYTES_MAX => *word = shortened(word),
        Value::Verbatim { text, .. } => *value = Value::Bulk(shortened(text.as_bytes())),
        Value::Map(pairs) => *value = Value::Array(pairs.drain(..).flat_map(<[Value; 2]>::from).collect()),
        Value::Set(members) => *value = Value::Array(std::mem::take(members)),
        _ => {}
    }
    size_of::<Value>()
        + match value {
            Value::Bulk(word) => word.len(),
            Value::Simple(text) | Value::Error(text) => text.len(),
            Value::Array(elements) | Value::Push(elements) => elements.iter_mut().map(normalize).sum(),
            _ => 0,
        }
}
