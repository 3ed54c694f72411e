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
    let numbers = values.clone().filter_map(number_of);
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
            match numbers.filter_map(Float80::truncated).reduce(combine) {
                Some(bits) => context.reply.integer(bits),
                None => context.reply.null(),
            }
            return Ok(());
        }
        Operation::Sum => sum(values),
        Operation::Min => {
            numbers.reduce(|one, other| if other.compare(one) == Ordering::Less { other } else { one })
        }
        Operation::Max => {
            numbers.reduce(|one, other| if other.compare(one) == Ordering::Greater { other } else { one })
        }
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

fn sum<'a>(values: impl Iterator<Item = Item<'a>>) -> Option<Float80> {
    // A sum that fits into 64 bits is never rounded, so the integers at the beginning are added as such.
    let (mut exact, mut rounded) = (None, None);
    values.for_each(|value| match value {
        Item::Int(number)
            if rounded.is_none()
                && let Some(sum) = number.checked_add(exact.unwrap_or(0)) =>
        {
            exact = Some(sum)
        }
        _ => {
            let Some(number) = number_of(value) else { return };
            rounded = Some(rounded.or(exact.map(Float80::from)).map_or(number, |sum| sum + number));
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
