//! LMOVEM, and what BLMOVEM shares with it: moves several elements from one list to another.

use squall_config::EventClass;
use squall_dataset::arguments::counts::positive;
use squall_dataset::{CommandError, CommandResult, DataContext, ElementChange};
use squall_resp::{Args, one_of};
use squall_store::{End, List};

use super::{parse_end, pop_command, pop_event, push_command, push_event};

/// Replicas get longer lists of elements in several commands.
const PROPAGATED_ELEMENTS_MAX: usize = 1_000;

/// What to move.
#[derive(Clone, Copy)]
pub(crate) struct MoveMany {
    from: End,
    to: End,
    count: usize,
    /// Move as many as asked for, or none.
    all_or_none: bool,
    /// As if each element was moved by a command of its own: two equal ends turn the order round.
    one_by_one: bool,
}

pub(super) fn lmovem(context: &mut DataContext<'_>) -> CommandResult {
    let request = MoveMany::between(context.args)?.with_options(context.args.skip(5))?;
    if !move_elements(context, request)? {
        context.reply.null_array();
    }
    Ok(())
}

impl MoveMany {
    /// Parses the ends, the third and fourth argument. Without options, one element moves.
    pub(crate) fn between(args: Args<'_>) -> Result<MoveMany, CommandError> {
        let (from, to) = (parse_end(args.at(3))?, parse_end(args.at(4))?);
        Ok(MoveMany { from, to, count: 1, all_or_none: false, one_by_one: false })
    }

    /// Parses `[COUNT | EXACTLY number  OBO | BULK]`.
    pub(crate) fn with_options(mut self, options: Args<'_>) -> Result<MoveMany, CommandError> {
        if options.is_empty() {
            return Ok(self);
        }
        if options.len() != 3 {
            return Err(CommandError::Syntax);
        }
        self.all_or_none =
            one_of(options.at(0), &[("COUNT", false), ("EXACTLY", true)]).ok_or(CommandError::Syntax)?;
        let count = positive(options.at(1));
        self.count = count.ok_or(CommandError::line("ERR count should be greater than 0"))?;
        self.one_by_one =
            one_of(options.at(2), &[("BULK", false), ("OBO", true)]).ok_or(CommandError::Syntax)?;
        Ok(self)
    }
}

/// Moves elements from the list at the first key to the list at the second, and replies with them in their new
/// order. Returns false without a reply if the source has too few.
pub(crate) fn move_elements(context: &mut DataContext<'_>, request: MoveMany) -> Result<bool, CommandError> {
    let (db, source, destination) = (context.db, context.arg(1), context.arg(2));
    let Some(len) = context.data.edit(db, source, |list: &mut List, _| list.len())? else {
        return Ok(false);
    };
    if request.all_or_none && len < request.count {
        return Ok(false);
    }
    // Check the type of the destination before removing elements.
    context.data.edit(db, destination, |_: &mut List, _| ())?;
    let MoveMany { from, to, .. } = request;
    let count = request.count.min(len);
    let moved = context.data.edit(db, source, |list: &mut List, limits| {
        let mut moved = list.copies(from, 0, count);
        let is_reversed = if request.one_by_one { to == End::Head } else { from == End::Tail };
        if is_reversed {
            moved.reverse();
        }
        list.drop_end(from, count, limits);
        if source == destination {
            push_in_order(list, to, &moved, limits);
        }
        moved
    })?;
    let moved = moved.expect("the key was found above");
    if source == destination {
        context.data.record_write(db, source, count as u64, EventClass::List, pop_event(from));
        context.data.notify(EventClass::List, push_event(to), db, source);
        context.data.record_elements(db, source, || ElementChange::Rotated(count, from, to));
    } else {
        context.data.edit_or_create(db, destination, |list: &mut List, limits| {
            push_in_order(list, to, &moved, limits);
        })?;
        context.data.record_write(db, destination, count as u64, EventClass::List, push_event(to));
        context.data.signal_modified(db, source);
        context.data.record_elements(db, source, || ElementChange::AtEnd(from));
        context.data.record_elements(db, destination, || ElementChange::AtEnd(to));
        context.data.notify_edited(db, source, EventClass::List, pop_event(from));
    }
    propagate_move(context, request, &moved, source == destination && count == len);
    context.reply.array(moved.len());
    moved.iter().for_each(|element| context.reply.bulk(element));
    Ok(true)
}

/// Older replicas do not know the command, but what it consists of.
fn propagate_move(context: &mut DataContext<'_>, request: MoveMany, moved: &[Vec<u8>], is_whole_list: bool) {
    let (source, destination) = (context.arg(1), context.arg(2));
    let MoveMany { from, to, .. } = request;
    let mut digits = itoa::Buffer::new();
    let count = digits.format(moved.len()).as_bytes();
    if is_whole_list {
        // The list must not become empty in between, because it would lose its expiry time.
        propagate_push(context, destination, End::Tail, moved);
        context.data.propagation.replace(&[pop_command(End::Head), source, count]);
    } else {
        context.data.propagation.replace(&[pop_command(from), source, count]);
        propagate_push(context, destination, to, moved);
    }
}

fn propagate_push(context: &mut DataContext<'_>, key: &[u8], end: End, elements: &[Vec<u8>]) {
    let mut elements: Vec<&[u8]> = elements.iter().map(Vec::as_slice).collect();
    if end == End::Head {
        elements.reverse();
    }
    for part in elements.chunks(PROPAGATED_ELEMENTS_MAX) {
        context.data.propagation.replace(&[&[push_command(end), key], part].concat());
    }
}

/// Adds elements to an end so that the list has them in the given order.
fn push_in_order(list: &mut List, end: End, elements: &[Vec<u8>], limits: &squall_store::EncodingLimits) {
    match end {
        End::Head => elements.iter().rev().for_each(|element| list.push(end, element, limits)),
        End::Tail => elements.iter().for_each(|element| list.push(end, element, limits)),
    }
}
