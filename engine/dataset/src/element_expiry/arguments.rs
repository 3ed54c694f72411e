//! Lists of elements among the arguments of a command: `FIELDS numfields field ...`, `MEMBERS nummembers member ...`.

use squall_resp::{ArgReader, Args};

use crate::CommandError;
use crate::arguments::counts::positive;
use crate::element_expiry::Names;

impl Names {
    pub fn is_keyword(&self, arg: &[u8]) -> bool {
        arg.eq_ignore_ascii_case(self.keyword.as_bytes())
    }

    /// Parses the list that follows the key and ends the command.
    pub fn parse_only_list<'a>(&self, args: Args<'a>) -> Result<Args<'a>, CommandError> {
        let Names { keyword, plural, .. } = self;
        let refusal = match args.get(3).and_then(positive) {
            _ if !self.is_keyword(args.at(2)) => {
                format!("ERR Mandatory argument {keyword} is missing or not at the right position")
            }
            None => format!("ERR Number of {plural} must be a positive integer"),
            Some(count) if count == args.skip(4).len() => return Ok(args.skip(4)),
            Some(_) => format!("ERR The `num{plural}` parameter must match the number of arguments"),
        };
        Err(CommandError::line(refusal))
    }

    pub fn list_is_missing(&self) -> CommandError {
        CommandError::line(format!("ERR missing {} argument", self.keyword))
    }

    pub fn list_is_empty(&self) -> CommandError {
        let plural = self.keyword.to_lowercase();
        let one = plural.trim_end_matches('s');
        CommandError::line(format!(
            "ERR {} requires at least num{plural} and one {one} argument",
            self.keyword
        ))
    }

    pub fn list_is_repeated(&self) -> CommandError {
        CommandError::line(format!("ERR {} keyword specified multiple times", self.keyword))
    }
}

/// Reads the count and the elements after a list's keyword. Each element has `args_each` arguments. `none` is the error if
/// the count is not positive.
pub fn parse_list<'a>(
    args: &mut ArgReader<'a>,
    args_each: usize,
    none: impl FnOnce() -> String,
) -> Result<Args<'a>, CommandError> {
    let count = args.take_parsed(positive).ok_or_else(|| CommandError::line(none()))?;
    args.values(count.saturating_mul(args_each))
        .map_err(|_| CommandError::line("ERR wrong number of arguments"))
}

pub fn unknown_argument(arg: &[u8]) -> CommandError {
    CommandError::Bytes([b"ERR unknown argument: ", arg].concat())
}
