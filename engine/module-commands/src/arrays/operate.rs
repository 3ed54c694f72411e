//! AROP: sums, extremes, bits and counts over a range of an array.

use std::cmp::Ordering;

use squall_dataset::arguments::float80::Float80;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::Array;
use squall_store::listpack::Item;

use super::parse_index;

enum Operation<'a> {
    Sum,
    Min,
    Max,
    Bits(fn(i64, i64) -> i64),
    Match(&'a [u8]),
    Used,
}

/// `AROP key start end SUM | MIN | MAX | AND | OR | XOR | MATCH value | USED`
pub(super) fn arop(context: &mut DataContext<'_>) -> CommandResult {
    let (start, end) = (parse_index(context.arg(2))?, parse_index(context.arg(3))?);
    let operation =
        Operation::parse(context.arg(4), context.args.get(5).filter(|_| context.args.len() == 6))?;
    let expected = if matches!(operation, Operation::Match(_)) { 6 } else { 5 };
    if context.args.len() != expected {
        return Err(CommandError::Arity { command: "arop".to_owned() });
    }
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    let values = array.into_iter().flat_map(|array| array.range(start.min(end), start.max(end)));
    let values = values.map(|(_, value)| value);
    let result = match operation {
        Operation::Used => {
            context.reply.integer(values.count() as i64);
            return Ok(());
        }
        Operation::Match(text) => {
            context.reply.integer(values.filter(|value| value.is(text)).count() as i64);
            return Ok(());
        }
        Operation::Bits(combine) => {
            match values.filter_map(number_of).filter_map(Float80::truncated).reduce(combine) {
                Some(bits) => context.reply.integer(bits),
                None => context.reply.null(),
            }
            return Ok(());
        }
        Operation::Sum => reduce(values, i64::checked_add, |one, other| one + other),
        Operation::Min => reduce(values, |one, other| Some(one.min(other)), extreme(Ordering::Less)),
        Operation::Max => reduce(values, |one, other| Some(one.max(other)), extreme(Ordering::Greater)),
    };
    match result {
        Some(number) => context.reply.bulk_str(&number.to_short_text()),
        None => context.reply.null(),
    }
    Ok(())
}

/// Text that is no number is ignored.
#[inline]
fn number_of(value: Item<'_>) -> Option<Float80> {
    match value {
        Item::Int(number) => Some(number.into()),
        Item::Bytes(text) => Float80::parse(text),
    }
}

/// Chooses the second of two numbers only if it lies on this side of the first.
fn extreme(side: Ordering) -> impl Fn(Float80, Float80) -> Float80 {
    move |one, other| if other.compare(one) == side { other } else { one }
}

/// Combines all numbers. A result that fits into 64 bits is never rounded, so the integers at the beginning are combined as
/// such, for as long as `of_integers` has a result.
fn reduce<'a>(
    values: impl Iterator<Item = Item<'a>>,
    of_integers: impl Fn(i64, i64) -> Option<i64>,
    of_floats: impl Fn(Float80, Float80) -> Float80,
) -> Option<Float80> {
    let (mut exact, mut rounded) = (None, None);
    values.for_each(|value| match value {
        Item::Int(number)
            if rounded.is_none()
                && let Some(result) = exact.map_or(Some(number), |known| of_integers(known, number)) =>
        {
            exact = Some(result)
        }
        _ => {
            let Some(number) = number_of(value) else { return };
            let known = rounded.or_else(|| exact.map(Float80::from));
            rounded = Some(known.map_or(number, |known| of_floats(known, number)));
        }
    });
    rounded.or(exact.map(Float80::from))
}

impl<'a> Operation<'a> {
    fn parse(arg: &[u8], operand: Option<&'a [u8]>) -> Result<Operation<'a>, CommandError> {
        Ok(match arg.to_ascii_uppercase().as_slice() {
            b"SUM" => Operation::Sum,
            b"MIN" => Operation::Min,
            b"MAX" => Operation::Max,
            b"AND" => Operation::Bits(|one, other| one & other),
            b"OR" => Operation::Bits(|one, other| one | other),
            b"XOR" => Operation::Bits(|one, other| one ^ other),
            b"USED" => Operation::Used,
            b"MATCH" => {
                Operation::Match(operand.ok_or(CommandError::line("ERR MATCH requires a value argument"))?)
            }
            _ => return Err(CommandError::line("ERR unknown operation")),
        })
    }
}
