//! Unions, intersections and differences of sorted sets with weights: commands that reply with the result,
//! commands that store it, and ZINTERCARD. Plain sets are accepted, too; their members have the score one.

use squall_dataset::arguments::counts::count_or;
use squall_dataset::arguments::float::parse_float;
use squall_dataset::element_expiry::sets::LiveSet;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::listpack::Item;
use squall_store::{DataType, EncodingLimits, UnsortedMembers, Value, ZSet};

use super::{reply_members, store, store_as_members};

const SCORE_IN_SET: f64 = 1.0;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Operation {
    Union,
    Intersection,
    Difference,
}

/// How the scores of a member in several sets are combined.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Aggregate {
    Sum,
    Min,
    Max,
    /// Adds the weights of the sets that have the member, whatever its scores.
    Count,
}

/// A snapshot of one of the sets.
#[derive(Clone)]
struct Source {
    members: Option<Value>,
    weight: f64,
}

/// The options after the keys.
#[derive(Clone, Copy)]
struct Options {
    aggregate: Aggregate,
    with_scores: bool,
    /// Maximum result of ZINTERCARD. Zero means no limit.
    limit: usize,
}

/// Determines which options are allowed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Purpose {
    Reply,
    Store,
    Count,
}

pub(super) fn zintercard(context: &mut DataContext<'_>) -> CommandResult {
    let (mut sources, options) = read_sources(context, 1, Operation::Intersection, Purpose::Count)?;
    sources.sort_by_key(Source::len);
    let mut count = 0;
    let (first, others) = sources.split_first().expect("at least one key");
    for (member, _) in first.iter() {
        let mut digits = itoa::Buffer::new();
        let member = member.as_bytes(&mut digits);
        if others.iter().all(|other| other.score(member).is_some()) {
            count += 1;
            if count == options.limit {
                break;
            }
        }
    }
    context.reply.integer(count as i64);
    Ok(())
}

pub(super) fn reply_combined(context: &mut DataContext<'_>, operation: Operation) -> CommandResult {
    let (mut sources, options) = read_sources(context, 1, operation, Purpose::Reply)?;
    let result = operation.combine(&mut sources, options.aggregate, context.data.keyspace.limits()).sorted();
    reply_members(&mut context.reply, result.into_iter(), options.with_scores);
    Ok(())
}

pub(super) fn store_combined(
    context: &mut DataContext<'_>,
    operation: Operation,
    event: &'static str,
) -> CommandResult {
    let (mut sources, options) = read_sources(context, 2, operation, Purpose::Store)?;
    let limits = context.data.keyspace.limits();
    let result = ZSet::of_sorted(
        operation.combine(&mut sources, options.aggregate, limits).sorted().iter().copied(),
        limits,
    );
    // While a source is shared, replacing it could not free it in slices.
    drop(sources);
    context.data.check_size(context.db, context.arg(1), squall_store::Collection::heap_bytes(&result))?;
    // Older servers do not know AGGREGATE COUNT.
    if options.aggregate == Aggregate::Count {
        return store_as_members(context, context.arg(1), result, event);
    }
    store(context, context.arg(1), result, event)
}

/// Parses `numkeys key [key ...]` at the argument `first`, and the options after the keys.
fn read_sources(
    context: &mut DataContext<'_>,
    first: usize,
    operation: Operation,
    purpose: Purpose,
) -> Result<(Vec<Source>, Options), CommandError> {
    let count = context.integer(first)?;
    if count < 1 {
        let name = String::from_utf8_lossy(context.arg(0)).to_lowercase();
        let line = format!("ERR at least 1 input key is needed for '{name}' command");
        return Err(CommandError::line(line));
    }
    let args = context.args.skip(first + 1);
    let count =
        usize::try_from(count).ok().filter(|count| *count <= args.len()).ok_or(CommandError::Syntax)?;
    context.charge_repeated_keys(args.first(count), 4)?;
    let mut sources = Vec::with_capacity(count);
    for key in args.first(count) {
        let now = context.data.expire_elements_for_read(context.db, key);
        let members = match context.data.lookup_read(context.db, key) {
            None => None,
            Some(entry) if let Some(set) = entry.collection::<squall_store::Set>() => {
                Some(Value::Set(LiveSet { set, now }.members().into_owned()))
            }
            Some(entry) if entry.data_type() == DataType::ZSet => Some(entry.clone_value()),
            Some(_) => return Err(CommandError::WrongType),
        };
        sources.push(Source { members, weight: 1.0 });
    }
    let options = Options::parse(args.skip(count), operation, purpose, &mut sources)?;
    Ok((sources, options))
}

impl Options {
    fn parse(
        args: Args<'_>,
        operation: Operation,
        purpose: Purpose,
        sources: &mut [Source],
    ) -> Result<Options, CommandError> {
        let mut options = Options { aggregate: Aggregate::Sum, with_scores: false, limit: 0 };
        let is_weighted = operation != Operation::Difference && purpose != Purpose::Count;
        let mut args = args.reader_at(0);
        while !args.is_empty() {
            if is_weighted && args.take_before("WEIGHTS", sources.len()) {
                for source in &mut *sources {
                    let weight = parse_float(args.value()?);
                    source.weight = weight.ok_or(CommandError::line("ERR weight value is not a float"))?;
                }
            } else if is_weighted && args.take("AGGREGATE") {
                options.aggregate = Aggregate::parse(args.value()?)?;
            } else if purpose == Purpose::Reply && args.take("WITHSCORES") {
                options.with_scores = true;
            } else if purpose == Purpose::Count && args.take("LIMIT") {
                options.limit = count_or(args.value()?, "ERR LIMIT can't be negative")?;
            } else {
                return Err(CommandError::Syntax);
            }
        }
        Ok(options)
    }
}

impl Operation {
    fn combine<'a>(
        self,
        sources: &'a mut [Source],
        aggregate: Aggregate,
        limits: &EncodingLimits,
    ) -> UnsortedMembers<'a> {
        if self != Operation::Difference {
            // Sums of floating-point numbers depend on their order. Redis begins with the smallest set.
            sources.sort_by_key(Source::len);
        }
        let sources = &*sources;
        let (first, others) = sources.split_first().expect("at least one key");
        let mut digits = itoa::Buffer::new();
        match self {
            Operation::Union => {
                let weighed = sources.iter().flat_map(|source| {
                    source.iter().map(move |(member, score)| (member, source.weigh(score, aggregate)))
                });
                let longest = others.last().unwrap_or(first).len();
                UnsortedMembers::merged(weighed, longest, &limits.hasher, |one, other| {
                    aggregate.combine_scores(one, other)
                })
            }
            Operation::Intersection => {
                let combined = first.iter().filter_map(|(member, score)| {
                    let text = member.as_bytes(&mut digits);
                    let score = others.iter().try_fold(first.weigh(score, aggregate), |combined, other| {
                        // As in Redis, a product that is NaN is not replaced by zero before it is added. The
                        // sum then becomes zero.
                        let product = other.product(other.score(text)?, aggregate);
                        Some(aggregate.combine_scores(combined, product))
                    });
                    Some((member, score?))
                });
                combined.collect()
            }
            Operation::Difference => {
                // Looking each member up in each of many small sets would multiply their numbers.
                let (small, others): (Vec<&Source>, Vec<&Source>) =
                    others.iter().partition(|other| others.len() > 4 && other.len() < first.len() / 4);
                let joined: std::collections::BTreeSet<Item<'_>> =
                    small.into_iter().flat_map(Source::iter).map(|(member, _)| member.canonical()).collect();
                let outside = first.iter().filter(|(member, _)| {
                    let text = member.as_bytes(&mut digits);
                    !joined.contains(&member.canonical())
                        && others.iter().all(|other| other.score(text).is_none())
                });
                outside.collect()
            }
        }
    }
}

impl Aggregate {
    fn parse(arg: &[u8]) -> Result<Aggregate, CommandError> {
        match arg.to_ascii_uppercase().as_slice() {
            b"SUM" => Ok(Aggregate::Sum),
            b"MIN" => Ok(Aggregate::Min),
            b"MAX" => Ok(Aggregate::Max),
            b"COUNT" => Ok(Aggregate::Count),
            _ => Err(CommandError::Syntax),
        }
    }

    /// The sum of both infinities is zero.
    fn combine_scores(self, one: f64, other: f64) -> f64 {
        match self {
            Aggregate::Sum | Aggregate::Count => number_or_zero(one + other),
            Aggregate::Min => {
                if other < one {
                    other
                } else {
                    one
                }
            }
            Aggregate::Max => {
                if other > one {
                    other
                } else {
                    one
                }
            }
        }
    }
}

impl Source {
    fn len(&self) -> usize {
        match &self.members {
            Some(Value::ZSet(zset)) => zset.len(),
            Some(Value::Set(set)) => set.len(),
            _ => 0,
        }
    }

    fn score(&self, member: &[u8]) -> Option<f64> {
        match &self.members {
            Some(Value::ZSet(zset)) => zset.score(member),
            Some(Value::Set(set)) => set.contains(member).then_some(SCORE_IN_SET),
            _ => None,
        }
    }

    fn iter(&self) -> impl Iterator<Item = (Item<'_>, f64)> {
        let (zset, set) = match &self.members {
            Some(Value::ZSet(zset)) => (Some(zset), None),
            Some(Value::Set(set)) => (None, Some(set)),
            _ => (None, None),
        };
        let in_set = set.into_iter().flat_map(|set| set.iter()).map(|member| (member, SCORE_IN_SET));
        zset.into_iter().flat_map(ZSet::iter).chain(in_set)
    }

    fn weigh(&self, score: f64, aggregate: Aggregate) -> f64 {
        number_or_zero(self.product(score, aggregate))
    }

    fn product(&self, score: f64, aggregate: Aggregate) -> f64 {
        if aggregate == Aggregate::Count { self.weight } else { self.weight * score }
    }
}

fn number_or_zero(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}
