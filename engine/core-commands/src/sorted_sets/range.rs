//! ZRANGE and ZRANGESTORE, the older commands that are special cases of them, and commands that count the
//! members in a range.

use std::borrow::Cow;

use std::ops::Range;

use squall_dataset::arguments::counts::integer;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::ZSet;

use super::bounds::{Bounds, RangeBy};
use super::{reply_members, store, store_as_members};

/// What a command fixes about its range.
#[derive(Clone, Copy)]
struct RangeForm {
    /// `None` if the command has options for it, as ZRANGE does.
    by: Option<RangeBy>,
    backwards: Option<bool>,
    /// Whether the command replies with the members instead of storing them.
    replies: bool,
}

/// The parsed arguments.
struct Query<'a> {
    bounds: Bounds<'a>,
    backwards: bool,
    with_scores: bool,
    /// Offset and count. A negative count means no limit.
    limit: (i64, i64),
}

const LEGACY: RangeForm = RangeForm { by: None, backwards: Some(false), replies: true };

pub(super) fn zrange(context: &mut DataContext<'_>) -> CommandResult {
    reply_range(context, RangeForm { by: None, backwards: None, replies: true })
}

pub(super) fn zrevrange(context: &mut DataContext<'_>) -> CommandResult {
    reply_range(context, RangeForm { by: Some(RangeBy::Rank), backwards: Some(true), ..LEGACY })
}

pub(super) fn zrangebyscore(context: &mut DataContext<'_>) -> CommandResult {
    reply_range(context, RangeForm { by: Some(RangeBy::Score), ..LEGACY })
}

pub(super) fn zrevrangebyscore(context: &mut DataContext<'_>) -> CommandResult {
    reply_range(context, RangeForm { by: Some(RangeBy::Score), backwards: Some(true), ..LEGACY })
}

pub(super) fn zrangebylex(context: &mut DataContext<'_>) -> CommandResult {
    reply_range(context, RangeForm { by: Some(RangeBy::Lex), ..LEGACY })
}

pub(super) fn zrevrangebylex(context: &mut DataContext<'_>) -> CommandResult {
    reply_range(context, RangeForm { by: Some(RangeBy::Lex), backwards: Some(true), ..LEGACY })
}

pub(super) fn zrangestore(context: &mut DataContext<'_>) -> CommandResult {
    let query = Query::parse(context.args.skip(3), RangeForm { by: None, backwards: None, replies: false })?;
    let (db, target, source) = (context.db, context.arg(1), context.arg(2));
    let result = match context.data.read::<ZSet>(db, source)?.map(Cow::into_owned) {
        Some(zset) => ZSet::of_sorted(zset.range(query.ranks(&zset), false), context.data.keyspace.limits()),
        None => ZSet::default(),
    };
    // Servers disagree on a negative offset, and on a range of names among different scores.
    if query.limit.0 < 0 || matches!(query.bounds, Bounds::Lex(..)) {
        return store_as_members(context, target, result, "zrangestore");
    }
    store(context, target, result, "zrangestore")
}

pub(super) fn count(context: &mut DataContext<'_>, by: RangeBy) -> CommandResult {
    let bounds = Bounds::parse(by, context.arg(2), context.arg(3))?;
    let zset = context.data.read::<ZSet>(context.db, context.args.at(1))?;
    context.reply.integer(zset.map_or(0, |zset| bounds.ranks(&zset, false).len()) as i64);
    Ok(())
}

fn reply_range(context: &mut DataContext<'_>, form: RangeForm) -> CommandResult {
    let query = Query::parse(context.args.skip(2), form)?;
    let (backwards, with_scores, slow_from) = (query.backwards, query.with_scores, context.slow_from());
    let Some(zset) = context.data.read::<ZSet>(context.db, context.args.at(1))? else {
        context.reply.array(0);
        return Ok(());
    };
    let ranks = query.ranks(&zset);
    if slow_from.is_slow(ranks.len(), zset.len()) {
        let zset = zset.into_owned();
        context.reply_slowly(move |reply| reply_members(reply, zset.range(ranks, backwards), with_scores));
    } else {
        reply_members(&mut context.reply, zset.range(ranks, backwards), with_scores);
    }
    Ok(())
}

impl<'a> Query<'a> {
    /// Parses both bounds and the options.
    fn parse(args: Args<'a>, form: RangeForm) -> Result<Query<'a>, CommandError> {
        let (mut by, mut backwards) = (form.by, form.backwards);
        let (mut with_scores, mut limit) = (false, (0, -1));
        let mut options = args.reader_at(2);
        while !options.is_empty() {
            if form.replies && options.take("WITHSCORES") {
                with_scores = true;
            } else if options.take_before("LIMIT", 2) {
                limit = (integer(options.value()?)?, integer(options.value()?)?);
            } else if backwards.is_none() && options.take("REV") {
                backwards = Some(true);
            } else if by.is_none() && form.backwards.is_none() && options.take("BYLEX") {
                by = Some(RangeBy::Lex);
            } else if by.is_none() && form.backwards.is_none() && options.take("BYSCORE") {
                by = Some(RangeBy::Score);
            } else {
                return Err(CommandError::Syntax);
            }
        }
        let (by, backwards) = (by.unwrap_or(RangeBy::Rank), backwards.unwrap_or(false));
        if limit.1 != -1 && by == RangeBy::Rank {
            return Err(CommandError::line(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        }
        if with_scores && by == RangeBy::Lex {
            return Err(CommandError::line(
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX",
            ));
        }
        // In reverse order, the upper bound comes first, but ranks also count from the end.
        let (first, second) = (args.at(0), args.at(1));
        let is_swapped = backwards && by != RangeBy::Rank;
        let (min, max) = if is_swapped { (second, first) } else { (first, second) };
        let bounds = Bounds::parse(by, min, max)?;
        let limit = if by == RangeBy::Rank { (0, -1) } else { limit };
        Ok(Query { bounds, backwards, with_scores, limit })
    }

    /// The ranks in the range.
    fn ranks(&self, zset: &ZSet) -> Range<usize> {
        let ranks = self.bounds.ranks(zset, self.backwards);
        let skipped = usize::try_from(self.limit.0).unwrap_or(usize::MAX).min(ranks.len());
        let count = usize::try_from(self.limit.1).unwrap_or(usize::MAX).min(ranks.len() - skipped);
        match self.backwards {
            true => ranks.end - skipped - count..ranks.end - skipped,
            false => ranks.start + skipped..ranks.start + skipped + count,
        }
    }
}
