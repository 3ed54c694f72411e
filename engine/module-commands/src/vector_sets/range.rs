//! VRANGE: elements in the order of their names, which allows to visit all of them in steps.

use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::{VectorSet, parse_i64};

use super::ARITY;

/// A bound of the range.
#[derive(Clone, Copy)]
enum Bound<'a> {
    /// Before all names.
    First,
    /// After all names.
    Last,
    Included(&'a [u8]),
    Excluded(&'a [u8]),
}

pub(super) fn vrange(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=5)?;
    let invalid = CommandError::line("ERR invalid range: use '-', '+', '[element' or '(element'");
    let (Some(start), Some(end)) = (Bound::parse(context.arg(2)), Bound::parse(context.arg(3))) else {
        return Err(invalid);
    };
    let count = context.args.get(4).map(parse_i64).unwrap_or(Some(-1));
    let count = count.ok_or(CommandError::line("ERR COUNT value is not an integer"))?;
    // A negative count is none.
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    let (db, key) = (context.db, context.arg(1));
    let Some(set) = context.data.read::<VectorSet>(db, key)? else {
        context.reply.array(0);
        return Ok(());
    };
    let array = context.reply.deferred_array();
    let mut len = 0;
    for name in set.names_from(|name| start.is_after(name)).take_while(|name| end.is_behind(name)).take(count)
    {
        context.reply.bulk(name);
        len += 1;
    }
    context.reply.set_length(array, len);
    Ok(())
}

impl<'a> Bound<'a> {
    fn parse(text: &'a [u8]) -> Option<Bound<'a>> {
        match text {
            b"-" => Some(Bound::First),
            b"+" => Some(Bound::Last),
            [b'[', name @ ..] => Some(Bound::Included(name)),
            [b'(', name @ ..] => Some(Bound::Excluded(name)),
            _ => None,
        }
    }

    /// As the start of a range: whether the range begins after this name.
    fn is_after(self, name: &[u8]) -> bool {
        match self {
            Bound::First => false,
            Bound::Last => true,
            Bound::Included(first) => name < first,
            Bound::Excluded(first) => name <= first,
        }
    }

    /// As the end of a range: whether the range ends after this name.
    fn is_behind(self, name: &[u8]) -> bool {
        match self {
            Bound::First => false,
            Bound::Last => true,
            Bound::Included(last) => name <= last,
            Bound::Excluded(last) => name < last,
        }
    }
}
