//! SUNION, SINTER, SDIFF, the commands that store their results, and those that count them.

use squall_config::EventClass;
use squall_dataset::arguments::counts::count_or;
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Reply;
use squall_store::listpack::Item;
use squall_store::{Collection, DistinctItems, EncodingLimits, Set, parse_i64};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Operation {
    Union,
    Intersection,
    Difference,
}

pub(super) fn reply_result(context: &mut DataContext<'_>, operation: Operation) -> CommandResult {
    let sets = frozen_sets(context, 1..context.args.len())?;
    let lengths = sets.iter().map(Set::len);
    let visited = match operation {
        Operation::Union => lengths.sum(),
        Operation::Intersection => lengths.min().unwrap_or(0),
        Operation::Difference => sets[0].len(),
    };
    let limits = context.data.keyspace.limits();
    if context.slow_from().is_slow(visited, visited) {
        let limits = limits.clone();
        context.reply_slowly(move |reply| reply_members(reply, &compute(&sets, operation, &limits)));
    } else {
        reply_members(&mut context.reply, &compute(&sets, operation, limits));
    }
    Ok(())
}

pub(super) fn store_result(
    context: &mut DataContext<'_>,
    operation: Operation,
    event: &'static str,
) -> CommandResult {
    let mut sets = frozen_sets(context, 2..context.args.len())?;
    let limits = context.data.keyspace.limits();
    let result = match &mut sets[..] {
        // A clone shares the members of a large set, so adding a few to it costs little.
        [first, others @ ..]
            if operation == Operation::Union && others.iter().map(Set::len).sum::<usize>() < first.len() =>
        {
            let mut digits = itoa::Buffer::new();
            others
                .iter()
                .flat_map(Set::iter)
                .for_each(|member| _ = first.add(member.as_bytes(&mut digits), limits));
            std::mem::take(first)
        }
        sets => Set::of_distinct(&compute(sets, operation, limits), limits),
    };
    // While a source is shared, replacing it could not free it in slices.
    drop(sets);
    let (db, key, len) = (context.db, context.arg(1), result.len());
    context.data.check_size(db, key, Collection::heap_bytes(&result))?;
    context.data.store_result(db, key, result, EventClass::Set, event);
    context.reply.integer(len as i64);
    Ok(())
}

fn reply_members(reply: &mut Reply<'_>, members: &[Item<'_>]) {
    reply.set(members.len());
    members.iter().for_each(|member| reply_item(reply, *member));
}

fn compute<'a>(sets: &'a [Set], operation: Operation, limits: &EncodingLimits) -> Vec<Item<'a>> {
    let (first, others) = sets.split_first().expect("there is at least one key");
    let mut members = match operation {
        Operation::Union => union(sets.iter(), limits),
        Operation::Intersection => common(sets).collect(),
        Operation::Difference => {
            // Looking each member up in each of many small sets would multiply their numbers.
            let (small, mut large): (Vec<&Set>, Vec<&Set>) =
                others.iter().partition(|set| others.len() > 4 && set.len() < first.len() / 4);
            let joined =
                (!small.is_empty()).then(|| Set::of_distinct(&union(small.into_iter(), limits), limits));
            large.extend(&joined);
            first.iter().filter(|member| !large.iter().any(|set| set.contains_item(*member))).collect()
        }
    };
    // As in Redis, a few integers come in ascending order.
    if members.len() <= limits.set_intset_entries_max
        && members.iter().all(|member| matches!(member.canonical(), Item::Int(_)))
    {
        members.sort_unstable_by_key(|member| member.canonical());
    }
    members
}

fn union<'a>(sets: impl Iterator<Item = &'a Set> + Clone, limits: &EncodingLimits) -> Vec<Item<'a>> {
    let mut distinct = DistinctItems::new(sets.clone().map(Set::len).max().unwrap_or(0), &limits.hasher);
    sets.flat_map(Set::iter).for_each(|member| _ = distinct.add(member));
    distinct.into_items()
}

/// Snapshots of the sets at the given keys. Taking them is cheap. A missing key is an empty set.
fn frozen_sets(
    context: &mut DataContext<'_>,
    keys: std::ops::Range<usize>,
) -> Result<Vec<Set>, CommandError> {
    let db = context.db;
    context.charge_repeated_keys(context.args.skip(keys.start).first(keys.len()), 4)?;
    keys.map(|index| {
        Ok(context
            .data
            .read_set(db, context.args.at(index))?
            .map(|set| set.members().into_owned())
            .unwrap_or_default())
    })
    .collect()
}

/// The members of the intersection.
fn common(sets: &[Set]) -> impl Iterator<Item = Item<'_>> {
    // A small set is the most likely to lack a member.
    let mut others: Vec<&Set> = sets.iter().collect();
    others.sort_by_key(|set| set.len());
    let smallest = others.remove(0);
    smallest.iter().filter(move |member| others.iter().all(|set| set.contains_item(*member)))
}

/// `SINTERCARD numkeys key [key ...] [LIMIT limit]`
pub(super) fn sintercard(context: &mut DataContext<'_>) -> CommandResult {
    let (sets, limit) = count_arguments(context, false)?;
    context.reply.integer(common(&sets).take(limit).count() as i64);
    Ok(())
}

/// `SUNIONCARD numkeys key [key ...] [APPROX] [LIMIT limit]`. The count is exact also with APPROX.
pub(super) fn sunioncard(context: &mut DataContext<'_>) -> CommandResult {
    let (mut sets, limit) = count_arguments(context, true)?;
    // A member counts in the first set that has it, so most members are looked for in few sets.
    sets.sort_by_key(|set| std::cmp::Reverse(set.len()));
    let mut count = 0;
    for (index, set) in sets.iter().enumerate() {
        count += match &sets[..index] {
            [] => set.len().min(limit),
            earlier => count_outside(set, earlier, limit - count),
        };
        if count >= limit {
            break;
        }
    }
    context.reply.integer(count as i64);
    Ok(())
}

/// `SDIFFCARD numkeys key [key ...] [LIMIT limit]`
pub(super) fn sdiffcard(context: &mut DataContext<'_>) -> CommandResult {
    let (sets, limit) = count_arguments(context, false)?;
    let (first, others) = sets.split_first().expect("there is at least one key");
    context.reply.integer(count_outside(first, others, limit) as i64);
    Ok(())
}

/// The number of members that no other set has, at most `limit`.
fn count_outside(set: &Set, others: &[Set], limit: usize) -> usize {
    set.iter().filter(|member| !others.iter().any(|other| other.contains_item(*member))).take(limit).count()
}

/// Parses the arguments of a command that counts. Returns the sets and the largest count.
fn count_arguments(
    context: &mut DataContext<'_>,
    may_approximate: bool,
) -> Result<(Vec<Set>, usize), CommandError> {
    const NO_KEYS: CommandError =
        CommandError::Line(std::borrow::Cow::Borrowed("ERR numkeys should be greater than 0"));
    let keys = parse_i64(context.arg(1)).filter(|&keys| keys > 0).ok_or(NO_KEYS)? as usize;
    if keys > context.args.len() - 2 {
        return Err(CommandError::line("ERR Number of keys can't be greater than number of args"));
    }
    let mut limit = usize::MAX;
    let mut args = context.args.reader_at(2 + keys);
    while !args.is_empty() {
        if may_approximate && args.take("APPROX") {
            continue;
        }
        let text = args.take_value("LIMIT").ok_or(CommandError::Syntax)?;
        limit = match count_or(text, "ERR LIMIT can't be negative")? {
            0 => usize::MAX,
            number => number,
        };
    }
    Ok((frozen_sets(context, 2..2 + keys)?, limit))
}
