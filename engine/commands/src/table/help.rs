//! HELP of every container command, generated from the rows of its subcommands.

use squall_resp::Reply;

use super::CommandTable;
use crate::CommandResult;
use crate::table::{Argument, ArgumentKind, Row};

/// Replies to HELP of the container with this name.
#[cold]
pub(crate) fn help(table: &CommandTable, name: &[u8], reply: &mut Reply<'_>) -> CommandResult {
    let container = table.command(name).expect("the subcommand was found through its container");
    write_lines(reply, container.help.get_or_init(|| help_lines(table, container)));
    Ok(())
}

fn help_lines(table: &CommandTable, container: &Row) -> Vec<String> {
    let name = container.command.name.to_uppercase();
    let mut lines = vec![format!("{name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")];
    for row in table.subcommands(container).iter().filter(|row| row.command.name != "help") {
        lines.push(with_syntax(row.command.name.to_uppercase(), row.command.arguments));
        lines.push(format!("    {}", row.command.summary));
    }
    lines.push("HELP".into());
    lines.push("    Prints this help.".into());
    lines
}

/// Replies with an array of status replies, the format of HELP.
pub(crate) fn write_lines(reply: &mut Reply<'_>, lines: &[String]) {
    reply.array(lines.len());
    for line in lines {
        reply.simple(line);
    }
}

impl Row {
    /// The command's name with its arguments, as HELP writes them.
    pub fn syntax(&self) -> String {
        with_syntax(self.full_name.replace('|', " ").to_uppercase(), self.command.arguments)
    }
}

fn with_syntax(mut line: String, arguments: &[Argument]) -> String {
    for argument in arguments {
        line.push(' ');
        line.push_str(&syntax(argument));
    }
    line
}

/// Formats an argument as `[KEYWORD <value> ...]`.
fn syntax(argument: &Argument) -> String {
    let children = |separator: &str| argument.children.iter().map(syntax).collect::<Vec<_>>().join(separator);
    let value = match argument.kind {
        ArgumentKind::PureToken => String::new(),
        ArgumentKind::OneOf => format!("({})", children("|")),
        ArgumentKind::Block => children(" "),
        _ => format!("<{}>", argument.name),
    };
    let mut text = match argument.token {
        Some(token) if value.is_empty() => token.to_string(),
        Some(token) => format!("{token} {value}"),
        None => value,
    };
    if argument.multiple {
        text.push_str(" ...");
    }
    if argument.optional { format!("[{text}]") } else { text }
}
