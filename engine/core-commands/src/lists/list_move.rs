//! LMOVE, RPOPLPUSH.

use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext, ElementChange};
use squall_store::{End, List};

use super::{parse_end, pop_event, push_event};

pub(super) fn lmove(context: &mut DataContext<'_>) -> CommandResult {
    let (from, to) = (parse_end(context.arg(3))?, parse_end(context.arg(4))?);
    if !move_element(context, from, to)? {
        context.reply.null();
    }
    Ok(())
}

pub(super) fn rpoplpush(context: &mut DataContext<'_>) -> CommandResult {
    if !move_element(context, End::Tail, End::Head)? {
        context.reply.null();
    }
    Ok(())
}

/// Moves an element from the list at the first key to the list at the second, and replies with it.
/// Returns false without a reply if the source is empty.
pub(crate) fn move_element(context: &mut DataContext<'_>, from: End, to: End) -> Result<bool, CommandError> {
    let (db, source, destination) = (context.db, context.arg(1), context.arg(2));
    // Check the type of the destination before removing the element.
    if context.data.edit(db, source, |_: &mut List, _| ())?.is_none() {
        return Ok(false);
    }
    context.data.edit(db, destination, |_: &mut List, _| ())?;
    let element = context.data.edit(db, source, |list: &mut List, limits| {
        let element = list.end(from).expect("no list is empty").to_vec();
        if source == destination {
            list.drop_end(from, 1, limits);
            list.push(to, &element, limits);
        }
        element
    })?;
    let element = element.expect("the key was found above");
    if source != destination {
        context.data.edit_or_create(db, destination, |list: &mut List, limits| {
            list.push(to, &element, limits);
        })?;
    }
    // Counts as one change, but notifies clients that watch or are blocked on either key.
    context.data.record_write(db, destination, 1, EventClass::List, push_event(to));
    if source != destination {
        context.data.edit(db, source, |list: &mut List, limits| list.drop_end(from, 1, limits))?;
        context.data.signal_modified(db, source);
        context.data.record_elements(db, source, || ElementChange::AtEnd(from));
        context.data.record_elements(db, destination, || ElementChange::AtEnd(to));
    } else {
        context.data.record_elements(db, source, || ElementChange::Rotated(1, from, to));
    }
    context.data.notify_edited(db, source, EventClass::List, pop_event(from));
    context.reply.bulk(&element);
    Ok(true)
}
