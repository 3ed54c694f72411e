//! HRANDFIELD.

use crate::sorted_sets::begin_members;

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use squall_dataset::arguments::counts::{RandomCount, parse_random_count};
use squall_dataset::budgets::reply_draws;
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Reply;
use squall_store::listpack::Item;
use squall_store::sampling::below;

pub(super) fn hrandfield(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    let count = args.get(2).map(parse_random_count).transpose()?;
    let with_values = match args.get(3) {
        None => false,
        Some(arg) if arg.eq_ignore_ascii_case(b"WITHVALUES") && args.len() == 4 => true,
        Some(_) => return Err(CommandError::Syntax),
    };
    if with_values && matches!(count, Some(RandomCount::Distinct(count)) if count > usize::MAX / 4) {
        return Err(CommandError::line("ERR value is out of range"));
    }
    let mut rng = context.data.rng.clone();
    let Some(hash) = context.data.read_hash(context.db, args.at(1))? else {
        match count {
            Some(_) => context.reply.array(0),
            None => context.reply.null(),
        }
        return Ok(());
    };
    let reply = &mut context.reply;
    // A replica may have expired fields that it cannot remove. Draw from the live ones.
    let live: Option<Vec<(Item<'_>, Item<'_>)>> =
        hash.hash.next_expiry().filter(|at| *at <= hash.now).map(|_| hash.iter().collect());
    let draw = |rng: &mut ChaCha8Rng| match &live {
        None => hash.hash.random(rng),
        Some(live) => below(rng, live.len()).map(|index| live[index]),
    };
    match count {
        None => match draw(&mut rng) {
            Some((field, _)) => reply_item(reply, field),
            None => reply.null(),
        },
        Some(RandomCount::Repeated(count)) => {
            let count = if draw(&mut rng).is_some() { count } else { 0 };
            begin_members(reply, count, with_values);
            reply_draws(context.budget, reply, count, |reply| {
                reply_pair(reply, draw(&mut rng).expect("the set is not empty"), with_values)
            })?;
        }
        Some(RandomCount::Distinct(count)) => {
            let sample = match live {
                None => hash.hash.sample(count, &mut rng),
                Some(live) => choose(live, count, &mut rng),
            };
            begin_members(reply, sample.len(), with_values);
            sample.into_iter().for_each(|pair| reply_pair(reply, pair, with_values));
        }
    }
    context.data.rng = rng;
    Ok(())
}

/// Chooses `count` items, or all if there are fewer.
fn choose<T>(mut items: Vec<T>, count: usize, rng: &mut impl Rng) -> Vec<T> {
    let count = count.min(items.len());
    for at in 0..count {
        let chosen = at + below(rng, items.len() - at).expect("some are left");
        items.swap(at, chosen);
    }
    items.truncate(count);
    items
}

fn reply_pair(reply: &mut Reply<'_>, (field, value): (Item<'_>, Item<'_>), with_values: bool) {
    if with_values && reply.is_resp3() {
        reply.array(2);
    }
    reply_item(reply, field);
    if with_values {
        reply_item(reply, value);
    }
}
