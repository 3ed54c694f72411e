//! What the commands that a scenario spells out, in orders and in `preceded_by`, mean for the time of replies.

use squall_commands::Flag;
use squall_commands::table::{CommandLookup, CommandTable, Row};
use squall_resp::OwnedArgs;

/// Whether a command only makes a node work. That is load, which must not cost a primary its role.
pub(super) fn only_adds_load(words: &[String]) -> bool {
    let Some(row) = row_of(words) else { return false };
    match row.full_name.as_str() {
        "eval" | "fcall" | "bgsave" | "bgrewriteaof" => true,
        // No reply depends on the length of the slow log or of the ACL log.
        "config|set" => matches!(words, [_, _, name, _] if name.ends_with("log-max-len")),
        // MIGRATE holds its keys until another server has answered.
        "migrate" => false,
        name if name.starts_with("debug") => {
            words.get(1).is_some_and(|word| word.eq_ignore_ascii_case("populate"))
        }
        _ => row.command.flags.has(Flag::Write) || row.command.flags.has(Flag::ReadOnly),
    }
}

/// Whether an idle server may rightly hold back its reply to a command, as it does for BLPOP and WAIT.
pub(super) fn may_block(words: &[String]) -> bool {
    let Some(row) = row_of(words) else { return false };
    match row.full_name.as_str() {
        "xread" | "xreadgroup" => words.iter().any(|word| word.eq_ignore_ascii_case("block")),
        "sites|wait" => true,
        _ => row.command.flags.has(Flag::Blocking),
    }
}

/// Whether a command stops the server for all its clients on purpose, as a fault would.
pub(super) fn stops_the_server(words: &[String]) -> bool {
    let [command, subcommand, ..] = words else { return false };
    matches!(format!("{command} {subcommand}").to_lowercase().as_str(), "debug sleep" | "client pause")
}

fn row_of(words: &[String]) -> Option<&'static Row> {
    if words.is_empty() {
        return None;
    }
    let args = OwnedArgs::from_slices(&Vec::from_iter(words.iter().map(String::as_bytes)));
    let CommandLookup::Row(row) = CommandTable::shared().find(args.as_args()) else { return None };
    Some(row)
}
