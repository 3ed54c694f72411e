//! ZADD and ZINCRBY.

use squall_config::EventClass;
use squall_dataset::arguments::float::{float_argument, is_unusual_number};
use squall_dataset::table::{Footprint, Part};
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, DoubleText};
use squall_store::{EncodingLimits, ZSet};

/// The options between ZADD's key and its first score.
#[derive(Clone, Copy, Default)]
struct AddOptions {
    only_new: bool,
    only_present: bool,
    only_greater: bool,
    only_less: bool,
    reply_changed: bool,
    increment: bool,
}

/// The result for one member.
#[derive(Clone, Copy, PartialEq, Debug)]
enum AddOutcome {
    New(f64),
    Changed(f64),
    /// The score did not change.
    Same(f64),
    /// The options do not allow the change.
    Refused,
    NotANumber,
}

pub(super) fn zadd(context: &mut DataContext<'_>) -> CommandResult {
    let (options, first) = AddOptions::parse(context.args);
    let pairs = context.args.skip(first);
    if pairs.is_empty() || !pairs.len().is_multiple_of(2) {
        return Err(CommandError::Syntax);
    }
    options.check(pairs.len() / 2)?;
    add(context, options, pairs)
}

/// With INCR, ZADD changes what ZINCRBY does. With GT or LT, it moves scores in one direction.
pub(super) fn footprint(args: Args<'_>) -> Option<Footprint> {
    let has_options = args.at(2).first().is_some_and(u8::is_ascii_alphabetic);
    let options = has_options.then(|| AddOptions::parse(args).0)?;
    Some(Footprint::Within(match options {
        AddOptions { increment: true, .. } => Part::Number(Some(args.len() - 1)),
        AddOptions { only_greater: true, .. } => Part::GreaterScores,
        AddOptions { only_less: true, .. } => Part::LesserScores,
        _ => return None,
    }))
}

pub(super) fn zincrby(context: &mut DataContext<'_>) -> CommandResult {
    add(context, AddOptions { increment: true, ..AddOptions::default() }, context.args.skip(2))
}

/// Adds pairs of scores and members.
fn add(context: &mut DataContext<'_>, options: AddOptions, pairs: Args<'_>) -> CommandResult {
    let scores = pairs.iter().step_by(2).map(float_argument).collect::<Result<Vec<f64>, _>>()?;
    let (db, key) = (context.db, context.arg(1));
    let (mut new, mut changed, mut last) = (0, 0, AddOutcome::Refused);
    let add_all = |zset: &mut ZSet, limits: &EncodingLimits| {
        zset.reserve(scores.len(), limits);
        for (index, score) in scores.iter().enumerate() {
            last = options.apply(zset, pairs.at(2 * index + 1), *score, limits);
            new += u64::from(matches!(last, AddOutcome::New(_)));
            changed += u64::from(matches!(last, AddOutcome::Changed(_)));
        }
    };
    context.data.edit_or_create(db, key, add_all)?;
    if last == AddOutcome::NotANumber {
        return Err(CommandError::line("ERR resulting score is not a number (NaN)"));
    }
    let event = if options.increment { "zincr" } else { "zadd" };
    context.data.record_write(db, key, new + changed, EventClass::ZSet, event);
    if new + changed > 0
        && context.data.propagation.has_consumers()
        && pairs.iter().step_by(2).any(is_unusual_number)
    {
        propagate_with_plain_scores(context, &scores);
    }
    match last {
        _ if !options.increment => {
            context.reply.integer(new as i64 + if options.reply_changed { changed as i64 } else { 0 })
        }
        AddOutcome::New(score) | AddOutcome::Changed(score) | AddOutcome::Same(score) => {
            context.reply.double(score)
        }
        AddOutcome::Refused | AddOutcome::NotANumber => context.reply.null(),
    }
    Ok(())
}

/// Propagates the command with these scores in place of those that the client has spelled.
#[cold]
fn propagate_with_plain_scores(context: &mut DataContext<'_>, scores: &[f64]) {
    let texts: Vec<DoubleText> = scores.iter().map(|score| DoubleText::of(*score)).collect();
    let mut args: Vec<&[u8]> = context.args.iter().collect();
    let first = args.len() - 2 * scores.len();
    for (arg, text) in args[first..].iter_mut().step_by(2).zip(&texts) {
        *arg = text.as_bytes();
    }
    context.data.propagation.replace(&args);
}

impl AddOptions {
    /// Parses the options. Also returns the index of the first score.
    fn parse(args: Args<'_>) -> (AddOptions, usize) {
        let mut options = AddOptions::default();
        let mut args = args.reader_at(2);
        loop {
            match () {
                () if args.take("NX") => options.only_new = true,
                () if args.take("XX") => options.only_present = true,
                () if args.take("GT") => options.only_greater = true,
                () if args.take("LT") => options.only_less = true,
                () if args.take("CH") => options.reply_changed = true,
                () if args.take("INCR") => options.increment = true,
                () => return (options, args.position()),
            }
        }
    }

    fn check(self, members: usize) -> CommandResult {
        if self.only_new && self.only_present {
            return Err(CommandError::line("ERR XX and NX options at the same time are not compatible"));
        }
        if [self.only_greater, self.only_less, self.only_new].into_iter().filter(|is_set| *is_set).count() > 1
        {
            return Err(CommandError::line(
                "ERR GT, LT, and/or NX options at the same time are not compatible",
            ));
        }
        if self.increment && members > 1 {
            return Err(CommandError::line("ERR INCR option supports a single increment-element pair"));
        }
        Ok(())
    }

    #[inline]
    fn is_plain(self) -> bool {
        !(self.only_new || self.only_present || self.only_greater || self.only_less || self.increment)
    }

    fn apply(self, zset: &mut ZSet, member: &[u8], score: f64, limits: &EncodingLimits) -> AddOutcome {
        if self.is_plain() {
            return match zset.insert(member, score, limits) {
                None => AddOutcome::New(score),
                Some(old) if old == score => AddOutcome::Same(score),
                Some(_) => AddOutcome::Changed(score),
            };
        }
        let Some(old) = zset.score(member) else {
            if self.only_present {
                return AddOutcome::Refused;
            }
            zset.insert(member, score, limits);
            return AddOutcome::New(score);
        };
        if self.only_new {
            return AddOutcome::Refused;
        }
        let score = if self.increment { old + score } else { score };
        if score.is_nan() {
            return AddOutcome::NotANumber;
        }
        if (self.only_greater && score <= old) || (self.only_less && score >= old) {
            return AddOutcome::Refused;
        }
        if score == old {
            return AddOutcome::Same(score);
        }
        zset.insert(member, score, limits);
        AddOutcome::Changed(score)
    }
}
