//! VRANDMEMBER.

use squall_dataset::arguments::counts::{RandomCount, parse_random_count};
use squall_dataset::budgets::reply_draws;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::VectorSet;

use super::ARITY;

pub(super) fn vrandmember(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=3)?;
    let count = match context.args.get(2) {
        None => None,
        Some(text) => Some(parse_random_count(text).map_err(|error| match error {
            CommandError::NotAnInteger => CommandError::line("ERR COUNT value is not an integer"),
            other => other,
        })?),
    };
    if let Some(RandomCount::Distinct(0)) = count {
        context.reply.array(0);
        return Ok(());
    }
    let mut rng = context.data.rng.clone();
    let reply = &mut context.reply;
    let Some(set) = context.data.read::<VectorSet>(context.db, context.args.at(1))? else {
        if count.is_some() {
            reply.array(0)
        } else {
            reply.null()
        }
        return Ok(());
    };
    match count {
        None => reply.bulk(set.random(&mut rng).expect("no vector set is empty")),
        Some(RandomCount::Repeated(count)) => {
            reply.array(count);
            reply_draws(context.budget, reply, count, |reply| {
                reply.bulk(set.random(&mut rng).expect("no vector set is empty"))
            })?;
        }
        Some(RandomCount::Distinct(count)) => {
            let names = set.sample(count, &mut rng);
            reply.array(names.len());
            names.into_iter().for_each(|name| reply.bulk(name));
        }
    }
    context.data.rng = rng;
    Ok(())
}
