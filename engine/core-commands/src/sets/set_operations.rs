//! SUNION, SINTER, SDIFF, the commands that store their results, and those that count them.

use squall_config::EventClass;
use squall_dataset::arguments::counts::count_or;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::listpack::Item;
use squall_store::{Collection, EncodingLimits, Set, parse_i64};

use super::members::reply_set;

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
        context.reply_slowly(move |reply| reply_set(reply, &compute(&sets, operation, &limits)));
    } else {
        reply_set(&mut context.reply, &compute(&sets, operation, limits));
    }
    Ok(())
}

pub(super) fn store_result(
    context: &mut DataContext<'_>,
    operation: Operation,
    event: &'static str,
) -> CommandResult {
    let sets = frozen_sets(context, 2..context.args.len())?;
    let result = compute(&sets, operation, context.data.keyspace.limits());
    let (db, key, len) = (context.db, context.arg(1), result.len());
    context.data.check_size(db, key, Collection::heap_bytes(&result))?;
    context.data.store_result(db, key, result, EventClass::Set, event);
    context.reply.integer(len as i64);
    Ok(())
}

fn compute(sets: &[Set], operation: Operation, limits: &EncodingLimits) -> Set {
    let (first, others) = sets.split_first().expect("there is at least one key");
    match operation {
        Operation::Union => {
            let mut union = first.clone();
            for set in others {
                add_all(&mut union, set, limits);
            }
            union
        }
        Operation::Intersection => {
            let mut intersection = Set::default();
            for_each_common(sets, |member| {
                intersection.add(member, limits);
                true
            });
            intersection
        }
        Operation::Difference => {
            // Looking each member up in each of many small sets would multiply their numbers.
            let (small, large): (Vec<&Set>, Vec<&Set>) =
                others.iter().partition(|set| others.len() > 4 && set.len() < first.len() / 4);
            let mut joined = Set::default();
            small.into_iter().for_each(|set| add_all(&mut joined, set, limits));
            let others: Vec<&Set> =
                large.into_iter().chain([&joined]).filter(|set| !set.is_empty()).collect();
            let mut difference = Set::default();
            let mut digits = itoa::Buffer::new();
            for member in first.iter() {
                let member = member.as_bytes(&mut digits);
                if !others.iter().any(|set| set.contains(member)) {
                    difference.add(member, limits);
                }
            }
            difference
        }
    }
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

fn add_all(union: &mut Set, set: &Set, limits: &EncodingLimits) {
    let mut digits = itoa::Buffer::new();
    for member in set.iter() {
        union.add(member.as_bytes(&mut digits), limits);
    }
}

/// Calls `visit` for each member of the intersection until it returns false.
fn for_each_common(sets: &[Set], mut visit: impl FnMut(&[u8]) -> bool) {
    let smallest = (0..sets.len()).min_by_key(|&index| sets[index].len()).expect("there is at least one set");
    let mut digits = itoa::Buffer::new();
    for member in sets[smallest].iter() {
        let member = member.as_bytes(&mut digits);
        let everywhere =
            sets.iter().enumerate().all(|(index, set)| index == smallest || set.contains(member));
        if everywhere && !visit(member) {
            return;
        }
    }
}

/// `SINTERCARD numkeys key [key ...] [LIMIT limit]`
pub(super) fn sintercard(context: &mut DataContext<'_>) -> CommandResult {
    let (sets, limit) = count_arguments(context, false)?;
    let mut common = 0;
    for_each_common(&sets, |_| {
        common += 1;
        common < limit
    });
    context.reply.integer(common as i64);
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
    let mut digits = itoa::Buffer::new();
    let is_outside = |member: &Item<'_>| {
        let member = member.as_bytes(&mut digits);
        !others.iter().any(|other| other.contains(member))
    };
    set.iter().filter(is_outside).take(limit).count()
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
