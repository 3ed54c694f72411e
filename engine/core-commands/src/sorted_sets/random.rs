//! ZRANDMEMBER.

use std::borrow::Cow;

use squall_dataset::arguments::counts::integer;
use squall_dataset::budgets::reply_draws;
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::ZSet;

use super::{begin_members, reply_member, reply_members};

/// Maximum count with repetition.
const DRAWS_MAX: u64 = 1 << 27;

pub(super) fn zrandmember(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let Some(text) = context.args.get(2) else {
        match context.data.read::<ZSet>(db, key)?.map(Cow::into_owned) {
            Some(zset) => {
                let (member, _) = zset.random(&mut context.data.rng).expect("it is not empty");
                reply_item(&mut context.reply, member);
            }
            None => context.reply.null(),
        }
        return Ok(());
    };
    let count = integer(text)?;
    if count == i64::MIN {
        return Err(CommandError::line(
            "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
        ));
    }
    let with_scores = match context.args.len() {
        3 => false,
        4 if context.arg(3).eq_ignore_ascii_case(b"WITHSCORES") => true,
        _ => return Err(CommandError::Syntax),
    };
    if (with_scores && !(-i64::MAX / 2..=i64::MAX / 2).contains(&count))
        || (count < 0 && count.unsigned_abs() > DRAWS_MAX)
    {
        return Err(CommandError::line("ERR value is out of range"));
    }
    let Some(zset) = context.data.read::<ZSet>(db, key)?.map(Cow::into_owned) else {
        context.reply.array(0);
        return Ok(());
    };
    match usize::try_from(count) {
        Ok(count) => {
            let members = zset.sample(count, &mut context.data.rng);
            reply_members(&mut context.reply, members.into_iter(), with_scores);
        }
        Err(_) => {
            let count = count.unsigned_abs() as usize;
            begin_members(&mut context.reply, count, with_scores);
            reply_draws(context.budget, &mut context.reply, count, |reply| {
                reply_member(reply, zset.random(&mut context.data.rng).expect("it is not empty"), with_scores)
            })?;
        }
    }
    Ok(())
}
