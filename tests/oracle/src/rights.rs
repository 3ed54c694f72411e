//! What somebody with few rights may do and see: a user with random rules, or a client that has not logged in.
//!
//! The first client is an administrator. It makes the user, and asks with ACL DRYRUN whether the user may execute any
//! command of the table. The second client is the user, or a stranger, and sends commands in earnest.

use squall_commands::table::{Category, Row};
use squall_testkit::{Request, parse_command};

use crate::compare_replies::NEW_CATEGORIES;
use crate::random::Random;
use crate::server::ServerInfo;

pub const FAMILY: &str = "rights";
/// The user with random rules.
pub const USER: &str = "few";

const KEY_RULES: &[&str] = &[
    "~*",
    "%R~*",
    "%W~*",
    "~s*",
    "~h?",
    "~z1",
    "%R~l*",
    "%W~l*",
    "%RW~e*",
    "%R~x1",
    "%W~b[12]",
    "~p*",
    "~g1",
    "~v*",
    "allkeys",
    "resetkeys",
];
const CHANNEL_RULES: &[&str] = &["&*", "&news", "&n*", "&w*", "allchannels", "resetchannels"];
const COMMAND_RULES: &[&str] = &["+@all", "+@all", "+@all", "-@all", "+@read", "+@write", "allcommands"];

/// Commands whose replies speak of the server's own state. Whether they are denied is compared all the same.
const OWN_STATE: &[&str] = &[
    "info",
    "time",
    "lastsave",
    "memory|usage",
    "memory|stats",
    "latency|latest",
    "slowlog|get",
    "slowlog|len",
    "role",
    "client|id",
    "client|info",
    "client|list",
    "command",
    "command|count",
    "command|list",
    "config|get",
    "module|list",
];

/// Commands that a stranger does not send: one ends the connection, and Redis answers the others with its settings.
const NOT_FOR_STRANGERS: &[&str] = &["quit", "module|load", "module|loadex", "module|unload"];
/// Longer requests end the connection of somebody who has not logged in.
const STRANGERS_WORDS_MAX: usize = 10;
const STRANGERS_WORD_BYTES_MAX: usize = 16_000;

/// Who the second client is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Visitor {
    User,
    Stranger,
}

/// The commands before the requests: the number of the client that sends each, and its words.
pub fn introduction(
    visitor: Visitor,
    rows: &[&'static Row],
    reference: &ServerInfo,
    random: &mut Random,
) -> Vec<(usize, Request)> {
    let mut create = parse_command(&format!("ACL SETUSER {USER} reset on nopass"));
    create.extend(rules(rows, reference, random).into_iter().map(String::into_bytes));
    let mut steps = vec![(0, create), (0, parse_command(&format!("ACL GETUSER {USER}")))];
    match visitor {
        Visitor::User => steps.push((1, parse_command(&format!("AUTH {USER} any")))),
        Visitor::Stranger => {
            steps.push((0, parse_command("ACL SETUSER default resetpass >secret")));
            steps.push((1, parse_command("RESET")));
        }
    }
    steps
}

/// Random rules for a user or a selector.
fn rules(rows: &[&'static Row], reference: &ServerInfo, random: &mut Random) -> Vec<String> {
    let mut rules = vec![random.pick(COMMAND_RULES).to_owned()];
    for _ in 0..random.below(5) {
        let sign = random.pick(&["+", "-"]);
        let row = rows[random.below(rows.len())];
        match random.below(3) {
            0 => {
                let category = Category::ALL[random.below(Category::ALL.len())].name();
                let is_old = reference.is_valkey || reference.is_redis_before((8, 8));
                // The others of these categories come with modules.
                if !NEW_CATEGORIES.contains(&category) || category == "array" && !is_old {
                    rules.push(format!("{sign}@{category}"));
                }
            }
            1 if let Some((container, _)) = row.full_name.split_once('|') => {
                rules.push(format!("{sign}{container}"));
            }
            _ if reference.knows(&row.full_name) => rules.push(format!("{sign}{}", row.full_name)),
            _ => {}
        }
    }
    // Rules after one that allows everything are refused.
    for kinds in [KEY_RULES, CHANNEL_RULES] {
        for _ in 0..random.below(4) {
            let rule = random.pick(kinds);
            let covers_all = ["~*", "&*", "allkeys", "allchannels"].contains(&rule);
            rules.push(rule.to_owned());
            if covers_all {
                break;
            }
        }
    }
    if random.one_in(5) {
        let mut inner = vec![random.pick(KEY_RULES).to_owned()];
        for _ in 0..1 + random.below(2) {
            inner.push(format!("+{}", rows[random.below(rows.len())].full_name));
        }
        rules.push(format!("({})", inner.join(" ")));
    }
    rules
}

/// Whether the visitor may send the command in earnest.
pub fn is_harmless(row: &Row, visitor: Visitor, own_rows: &[&'static Row]) -> bool {
    let name = row.full_name.as_str();
    match visitor {
        Visitor::User => shows_own_state(name) || own_rows.iter().any(|own| own.full_name == name),
        Visitor::Stranger => !NOT_FOR_STRANGERS.contains(&name),
    }
}

/// Shortens a request to what somebody may send who has not logged in.
pub fn shorten(words: &mut Request) {
    words.truncate(STRANGERS_WORDS_MAX);
    words.iter_mut().for_each(|word| word.truncate(STRANGERS_WORD_BYTES_MAX));
}

/// Whether the replies of two servers to this command differ in any case.
pub fn shows_own_state(full_name: &str) -> bool {
    OWN_STATE.contains(&full_name)
}

/// Whether XREAD or XREADGROUP has an unknown word before its streams, or not one id for each of them.
/// Redis 8.10 checks no keys of such a request, but older servers do.
pub fn has_stray_option(words: &[Vec<u8>]) -> bool {
    let mut at = 1;
    while let Some(word) = words.get(at) {
        at += match word.to_ascii_uppercase().as_slice() {
            b"STREAMS" => return (words.len() - at).is_multiple_of(2),
            b"NOACK" => 1,
            b"BLOCK" | b"CLAIM" | b"COUNT" | b"MAXCOUNT" | b"MAXSIZE" => 2,
            b"GROUP" => 3,
            _ => return true,
        };
    }
    true
}
