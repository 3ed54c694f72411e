//! One command of a client, with its reply.

use std::fmt;

use bytes::Bytes;
use squall_analysis::traffic::{Access, define};
use squall_resp::{Args, Value};

use crate::data::Key;
use crate::document::Node;
use crate::mask::{is_binary, masked, one_line, shown};

const WORDS_SHOWN_MAX: usize = 7;
const ELEMENTS_SHOWN_MAX: usize = 4;

#[derive(Clone, Debug)]
pub(crate) struct Command {
    pub(crate) name: &'static str,
    pub(crate) words: Vec<Bytes>,
    pub(crate) access: Access,
    pub(crate) keys: Vec<Key>,
    pub(crate) blocks: bool,
    /// In a transaction, its part of the reply to EXEC.
    pub(crate) reply: Option<Value>,
}

impl Command {
    pub(crate) fn parse(args: Args<'_>, database: u32) -> Command {
        let definition = define(args);
        let words: Vec<Bytes> = args.iter().map(Bytes::copy_from_slice).collect();
        let access = definition.access;
        let names = definition.keys.iter().filter_map(|position| words.get(*position));
        let keys = names.map(|name| Key { database, name: name.clone() }).collect();
        let mut command = Command { name: definition.name, words, access, keys, blocks: false, reply: None };
        // The table says whether a command can wait for a key. XREAD does so only on request, and WAIT waits for
        // replicas.
        command.blocks = match command.name {
            "xread" | "xreadgroup" => command.has_option("BLOCK"),
            "wait" | "waitaof" => true,
            _ => definition.may_block,
        };
        command
    }

    /// Whether the command has this option, which is given in upper case. A key, a value or a name with the same
    /// spelling does not count. It knows the syntax of SET, XREAD, XREADGROUP, CLIENT REPLY and the variants of EXPIRE.
    pub(crate) fn has_option(&self, option: &str) -> bool {
        let mut position = match self.name {
            "xread" | "xreadgroup" => 1,
            // The key and the value come first.
            "set" => 3,
            // A key or a subcommand comes first.
            _ => 2,
        };
        while let Some(word) = self.words.get(position) {
            position += match word.to_ascii_uppercase().as_slice() {
                word if word == option.as_bytes() => return true,
                // Only names and IDs follow.
                b"STREAMS" | b"FIELDS" | b"MEMBERS" => return false,
                // The names of the group and of the consumer follow.
                b"GROUP" => 3,
                // A value follows.
                b"IFEQ" | b"IFNE" => 2,
                _ => 1,
            };
        }
        false
    }

    /// Whether it looks at a value and leaves that as it is. GETEX counts, although it writes the TTL.
    pub(crate) fn reads(&self) -> bool {
        self.access == Access::Read || matches!(self.name, "getex" | "hgetex")
    }

    /// Whether it is a KEYS or SCAN that may list this key. The pattern counts only up to its first wildcard, since
    /// a false match merely costs one more race.
    pub(crate) fn may_list(&self, key: &Key) -> bool {
        let pattern = match self.name {
            "keys" => self.words.get(1),
            "scan" => self.words.iter().skip_while(|word| !word.eq_ignore_ascii_case(b"MATCH")).nth(1),
            _ => return false,
        };
        let prefix = pattern.and_then(|pattern| pattern.split(|byte| b"*?[\\".contains(byte)).next());
        prefix.is_none_or(|prefix| key.name.starts_with(prefix))
    }

    pub(crate) fn deletes(&self, key: &Key) -> bool {
        matches!(self.name, "del" | "unlink") && self.keys.contains(key)
    }

    /// Whether a recording needs this command. The others are neither replayed nor shown, which also keeps the
    /// passwords of AUTH and HELLO out of reports.
    pub(crate) fn is_recorded(&self) -> bool {
        !matches!(self.access, Access::OtherPubSub | Access::None)
    }

    pub(crate) fn may_write(&self) -> bool {
        matches!(self.access, Access::Write | Access::Script)
    }

    /// Whether it may change keys other than those that it names. FLUSHDB names none, and MOVE and COPY can write
    /// to another database.
    pub(crate) fn has_hidden_keys(&self) -> bool {
        self.access == Access::Script
            || self.access == Access::Write && (self.keys.is_empty() || matches!(self.name, "move" | "copy"))
    }

    /// The confirmations of subscriptions are not replies: there is one for each channel.
    pub(crate) fn expects_reply(&self) -> bool {
        self.access != Access::Subscribe && !self.name.ends_with("unsubscribe")
    }

    /// A client loads a missing script and sends its command again. Whether that happens depends on who came first.
    pub(crate) fn lacked_script(&self) -> bool {
        matches!(&self.reply, Some(Value::Error(error)) if error.starts_with("NOSCRIPT"))
    }

    pub(crate) fn met_wrong_type(&self) -> bool {
        matches!(&self.reply, Some(Value::Error(error)) if error.starts_with("WRONGTYPE"))
    }

    /// Its name. EVAL and EVALSHA count as one, since a client sends the first only if the script is missing.
    pub(crate) fn stable_name(&self) -> &'static str {
        if self.name == "evalsha" { "eval" } else { self.name }
    }

    /// Whether its reply has any content: it is not nil, zero, an empty list, an error, or the command's own way of
    /// saying that nothing is there.
    pub(crate) fn found_something(&self) -> bool {
        let Some(reply) = &self.reply else { return false };
        let has_other_than = |nothing: &str| leaves(reply).iter().any(|leaf| leaf != nothing.as_bytes());
        match self.name {
            _ if matches!(reply, Value::Error(_)) => false,
            "ttl" | "pttl" | "expiretime" | "pexpiretime" | "httl" | "hpttl" | "hexpiretime"
            | "hpexpiretime" => has_other_than("-2"),
            "type" => has_other_than("none"),
            // The first leaf is the cursor. Any other than 0 counts as content, or the empty pages of one long scan
            // would look like the polls of a worker.
            "scan" | "hscan" | "sscan" | "zscan" => leaves(reply).len() > 1 || has_other_than("0"),
            _ => has_content(reply),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, word) in self.words.iter().enumerate().take(WORDS_SHOWN_MAX) {
            match position {
                0 => f.write_str(&shown(word).to_uppercase())?,
                1 if self.name.starts_with("eval") => f.write_str(" <script>")?,
                _ => write!(f, " {}", value_text(word))?,
            }
        }
        if self.words.len() > WORDS_SHOWN_MAX {
            f.write_str(" …")?;
        }
        Ok(())
    }
}

/// Gives each command its reply. The commands of a transaction get their parts of the reply to EXEC.
pub(crate) fn assign_replies(commands: &mut [Command], replies: Vec<Value>) {
    for (command, reply) in commands.iter_mut().filter(|command| command.expects_reply()).zip(replies) {
        command.reply = Some(reply);
    }
    let mut first_queued = None;
    for position in 0..commands.len() {
        if commands[position].name == "multi" {
            first_queued = Some(position + 1);
        } else if commands[position].name == "exec"
            && let Some(first) = first_queued.take()
            && let Some(Value::Array(parts)) = commands[position].reply.clone()
        {
            for (command, part) in commands[first..position].iter_mut().zip(parts) {
                command.reply = Some(part);
            }
            // Otherwise each part would be compared twice, even where a replay allows its command another reply.
            commands[position].reply = Some(Value::Simple("OK".to_owned()));
        }
    }
}

/// The elements of a reply. A map gives its keys and values in turn, as in RESP2.
pub(crate) fn elements(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(elements) | Value::Set(elements) | Value::Push(elements) => elements.iter().collect(),
        Value::Map(pairs) => pairs.iter().flat_map(|(key, value)| [key, value]).collect(),
        _ => Vec::new(),
    }
}

/// The strings and numbers in a reply, however deep they lie.
pub(crate) fn leaves(value: &Value) -> Vec<Bytes> {
    match value {
        Value::Bulk(bytes) => vec![bytes.clone()],
        Value::Simple(text) | Value::Error(text) | Value::BigNumber(text) | Value::Verbatim { text, .. } => {
            vec![text.clone().into()]
        }
        Value::Integer(number) => vec![number.to_string().into()],
        Value::Double(number) => vec![number.to_string().into()],
        Value::Boolean(truth) => vec![truth.to_string().into()],
        Value::Null => Vec::new(),
        _ => elements(value).into_iter().flat_map(leaves).collect(),
    }
}

/// The same, masked and sorted, for comparing the replies of two runs.
pub(crate) fn masked_leaves(value: &Value) -> Vec<Vec<u8>> {
    let mut leaves: Vec<Vec<u8>> = leaves(value).iter().map(|leaf| masked(leaf)).collect();
    leaves.sort();
    leaves
}

fn has_content(value: &Value) -> bool {
    match value {
        Value::Null | Value::Integer(0) | Value::Error(_) => false,
        Value::Array(_) | Value::Set(_) | Value::Map(_) => elements(value).into_iter().any(has_content),
        _ => true,
    }
}

pub(crate) fn reply_text(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(_) | Value::Set(_) | Value::Push(_) | Value::Map(_) => {
            let all = elements(value);
            let mut texts: Vec<String> =
                all.iter().take(ELEMENTS_SHOWN_MAX).map(|it| reply_text(it)).collect();
            if all.len() > ELEMENTS_SHOWN_MAX {
                texts.push("…".to_owned());
            }
            one_line(&format!("[{}]", texts.join(", ")), 80)
        }
        _ => value_text(&leaves(value).concat().into()),
    }
}

/// A pickle or another binary document is shown by its content.
fn value_text(bytes: &Bytes) -> String {
    match is_binary(bytes).then(|| Node::decode(bytes)) {
        Some(Node::Text(text)) => shown(&text),
        Some(document) => shown(document.to_string().as_bytes()),
        None => shown(bytes),
    }
}
