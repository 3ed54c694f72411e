//! LRANGE, LTRIM.

use squall_config::EventClass;
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandResult, DataContext, ElementChange};
use squall_resp::Reply;
use squall_store::{End, List};

use super::range_of;

pub(super) fn lrange(context: &mut DataContext<'_>) -> CommandResult {
    let (start, stop) = (context.integer(2)?, context.integer(3)?);
    let slow_from = context.slow_from();
    let Some(list) = context.data.read::<List>(context.db, context.args.at(1))? else {
        context.reply.array(0);
        return Ok(());
    };
    let (first, count) = range_of(start, stop, list.len());
    if slow_from.is_slow(count, list.len()) {
        let list = list.into_owned();
        context.reply_slowly(move |reply| reply_elements(reply, &list, first, count));
    } else {
        reply_elements(&mut context.reply, &list, first, count);
    }
    Ok(())
}

fn reply_elements(reply: &mut Reply<'_>, list: &List, first: usize, count: usize) {
    reply.array(count);
    list.for_each(End::Head, first, count, |item| reply_item(reply, item));
}

pub(super) fn ltrim(context: &mut DataContext<'_>) -> CommandResult {
    let (start, stop) = (context.integer(2)?, context.integer(3)?);
    let (db, key) = (context.db, context.arg(1));
    let removed = context.data.edit(db, key, |list: &mut List, limits| {
        let before = list.len();
        let (first, count) = range_of(start, stop, before);
        list.remove_range(first + count, before, limits);
        list.remove_range(0, first, limits);
        before - list.len()
    })?;
    match removed {
        // Redis publishes the event even if no element was removed.
        Some(0) => context.data.notify(EventClass::List, "ltrim", db, key),
        Some(removed) => context.data.record_write(db, key, removed as u64, EventClass::List, "ltrim"),
        None => {}
    }
    context.data.record_elements(db, key, || ElementChange::Trimmed(start));
    context.reply.ok();
    Ok(())
}
