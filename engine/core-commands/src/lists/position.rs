//! LINDEX, LSET, LINSERT, LREM, LPOS.

use squall_config::EventClass;
use squall_dataset::arguments::counts::{count_or, integer, out_of_i64_range};
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandError, CommandResult, DataContext, ElementChange};
use squall_resp::{Args, one_of};
use squall_store::{End, List};

use super::index_within;

pub(super) fn lindex(context: &mut DataContext<'_>) -> CommandResult {
    let Some(list) = context.data.read::<List>(context.db, context.args.at(1))? else {
        context.reply.null();
        return Ok(());
    };
    let index = integer(context.args.at(2))?;
    match index_within(index, list.len()) {
        Some(index) => list.for_each(End::Head, index, 1, |element| reply_item(&mut context.reply, element)),
        None => context.reply.null(),
    }
    Ok(())
}

pub(super) fn lset(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, index, element) = (context.db, context.arg(1), context.integer(2), context.arg(3));
    let replaced = context.data.edit(db, key, |list: &mut List, limits| {
        let index = index_within(index?, list.len()).ok_or(CommandError::OutOfRange)?;
        list.set(index, element, limits);
        Ok::<_, CommandError>(index)
    })?;
    let index = replaced.ok_or(CommandError::NoSuchKey)??;
    context.data.record_write(db, key, 1, EventClass::List, "lset");
    context.data.record_elements(db, key, || ElementChange::Replaced(index, element.to_vec()));
    context.reply.ok();
    Ok(())
}

pub(super) fn linsert(context: &mut DataContext<'_>) -> CommandResult {
    let after = one_of(context.arg(2), &[("AFTER", 1), ("BEFORE", 0)]).ok_or(CommandError::Syntax)?;
    let (db, key, pivot, element) = (context.db, context.arg(1), context.arg(3), context.arg(4));
    let len = context.data.edit(db, key, |list: &mut List, limits| {
        let mut indexes = 0_usize..;
        let pivot = list.find_map(End::Head, 0, |item| indexes.next().filter(|_| item.is(pivot)))?;
        list.insert(pivot + after, element, limits);
        Some((pivot + after, list.len()))
    })?;
    context.reply.integer(match len {
        None => 0,
        Some(None) => -1,
        Some(Some((index, len))) => {
            context.data.record_write(db, key, 1, EventClass::List, "linsert");
            context.data.record_elements(db, key, || ElementChange::Inserted(index, element.to_vec()));
            len as i64
        }
    });
    Ok(())
}

pub(super) fn lrem(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, element, count) = (context.db, context.arg(1), context.arg(3), context.integer(2)?);
    let (end, count) = match count {
        i64::MIN => return Err(out_of_i64_range()),
        0 => (End::Head, usize::MAX),
        1.. => (End::Head, count as usize),
        _ => (End::Tail, count.unsigned_abs() as usize),
    };
    let (is_observed, mut indexes) = (context.data.observer.keeps_changes, None);
    let remove = |list: &mut List, limits: &_| {
        if is_observed {
            let search = LposOptions { end, skipped: 0, count: Some(count), compared_max: usize::MAX };
            indexes = Some(search.find(list, element));
        }
        list.remove_equal(element, count, end, limits)
    };
    let removed = context.data.edit(db, key, remove)?.unwrap_or(0);
    context.data.record_write(db, key, removed as u64, EventClass::List, "lrem");
    context.data.record_elements(db, key, || ElementChange::RemovedAt(indexes.unwrap_or_default()));
    context.reply.integer(removed as i64);
    Ok(())
}

/// The options of LPOS.
struct LposOptions {
    end: End,
    /// Matches to skip before the first result.
    skipped: u64,
    /// Maximum number of results. Without COUNT the reply is one position instead of an array.
    count: Option<usize>,
    compared_max: usize,
}

pub(super) fn lpos(context: &mut DataContext<'_>) -> CommandResult {
    let matches = LposOptions::parse(context.args.skip(3))?;
    let element = context.arg(2);
    let Some(list) = context.data.read::<List>(context.db, context.args.at(1))? else {
        match matches.count {
            Some(_) => context.reply.array(0),
            None => context.reply.null(),
        }
        return Ok(());
    };
    let found = matches.find(&list, element);
    match (matches.count, found.first()) {
        (Some(_), _) => {
            context.reply.array(found.len());
            found.iter().for_each(|&index| context.reply.integer(index as i64));
        }
        (None, Some(&index)) => context.reply.integer(index as i64),
        (None, None) => context.reply.null(),
    }
    Ok(())
}

impl LposOptions {
    fn parse(args: Args<'_>) -> Result<LposOptions, CommandError> {
        const ZERO_RANK: &str = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... \
             or use negative to start from the end of the list";
        let mut matches = LposOptions { end: End::Head, skipped: 0, count: None, compared_max: usize::MAX };
        let mut args = args.reader_at(0);
        while !args.is_empty() {
            if let Some(rank) = args.take_value("RANK") {
                let rank = integer(rank)?;
                if rank == i64::MIN {
                    return Err(out_of_i64_range());
                }
                matches.end = if rank < 0 { End::Tail } else { End::Head };
                matches.skipped = rank.unsigned_abs().checked_sub(1).ok_or(CommandError::line(ZERO_RANK))?;
            } else if let Some(count) = args.take_value("COUNT") {
                matches.count = Some(count_or(count, "ERR COUNT can't be negative")?);
            } else if let Some(len) = args.take_value("MAXLEN") {
                matches.compared_max = match count_or(len, "ERR MAXLEN can't be negative")? {
                    0 => usize::MAX,
                    count => count,
                };
            } else {
                return Err(CommandError::Syntax);
            }
        }
        Ok(matches)
    }

    fn find(&self, list: &List, element: &[u8]) -> Vec<usize> {
        let count = match self.count {
            None => 1,
            Some(0) => usize::MAX,
            Some(count) => count,
        };
        let (mut found, mut compared, mut matches) = (Vec::new(), 0, 0);
        list.find_map(self.end, 0, |item| {
            if item.is(element) {
                matches += 1;
                if matches > self.skipped {
                    found.push(if self.end == End::Head { compared } else { list.len() - 1 - compared });
                }
            }
            compared += 1;
            (found.len() == count || compared == self.compared_max).then_some(())
        });
        found
    }
}
