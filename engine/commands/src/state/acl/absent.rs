//! Commands that Redis and its modules have and this server lacks. Rules about them are accepted and
//! kept, so that users move in with all their rules, and out again. They allow nothing.

/// Names without their subcommands. Where the table of commands has one, it is found there first.
const COMMANDS: &[&str] = &["bitrangeintarray"];

/// What the commands of modules begin with.
const MODULES: &[&str] =
    &["bf.", "cf.", "cms.", "ft.", "json.", "search.", "tdigest.", "timeseries.", "topk.", "ts."];

/// Whether it is such a command, or a subcommand of one. `name` is in lower case.
pub(super) fn is_command(name: &str) -> bool {
    let command = name.split('|').next().unwrap_or_default();
    let is_listed = COMMANDS.contains(&command);
    is_listed || MODULES.iter().any(|start| command.len() > start.len() && command.starts_with(start))
}
