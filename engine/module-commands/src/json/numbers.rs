//! JSON.NUMINCRBY, NUMMULTBY and NUMPOWBY. Integers stay integers, and one that does not fit is an error.

use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::document::{Document, JsonValue, Number, View, print_number};

use super::edit::{Refusal, edit_matches, value_at};
use super::expanded::reply_number;
use super::{ARITY, NO_KEY, PathArgument, parse_operand, read};

const NO_NUMBER: Refusal =
    Refusal { depth: 0, is_plain: false, what: Some("does not exist or does not contains a number") };

struct Operation {
    event: &'static str,
    /// `None` if the result does not fit.
    on_integers: fn(i128, i128) -> Option<i128>,
    on_floats: fn(f64, f64) -> f64,
}

pub(super) fn numincrby(context: &mut DataContext<'_>) -> CommandResult {
    let operation = Operation {
        event: "json.numincrby",
        on_integers: i128::checked_add,
        on_floats: |one, other| one + other,
    };
    calculate(context, &operation)
}

pub(super) fn nummultby(context: &mut DataContext<'_>) -> CommandResult {
    let operation = Operation {
        event: "json.nummultby",
        on_integers: i128::checked_mul,
        on_floats: |one, other| one * other,
    };
    calculate(context, &operation)
}

pub(super) fn numpowby(context: &mut DataContext<'_>) -> CommandResult {
    let operation = Operation {
        event: "json.numpowby",
        on_integers: |base, exponent| base.checked_pow(u32::try_from(exponent).ok()?),
        // The same on every machine.
        on_floats: libm::pow,
    };
    calculate(context, &operation)
}

const OVERFLOW: CommandError = CommandError::Line(std::borrow::Cow::Borrowed("ERR numeric overflow"));

/// The bound of the numbers that a site increments. Each site checks only its own sum, so without that margin concurrent
/// increments could overflow when they merge.
const SITE_NUMBER_MAX: f64 = (1_u64 << 59) as f64;
const BEYOND_SITE_NUMBERS: &str = "ERR JSON.NUMINCRBY is not allowed with site-id: sites add up only numbers below 2^59. \
                                   Use a smaller number, or JSON.SET";

fn integer(number: Number, takes_unsigned: bool) -> Option<i128> {
    match number {
        Number::Int(number) => Some(number.into()),
        Number::Unsigned(number) => takes_unsigned.then_some(number.into()),
        Number::Float(_) => None,
    }
}

impl Operation {
    /// As in Redis, only the elements of arrays compute with unsigned integers. Another integer that does not fit becomes a float.
    fn apply(&self, number: Number, operand: Number, in_array: bool) -> Option<Number> {
        let exact = integer(number, in_array)
            .zip(integer(operand, in_array))
            .and_then(|(one, other)| (self.on_integers)(one, other));
        let unsigned = |exact| u64::try_from(exact).ok().filter(|_| in_array).map(Number::Unsigned);
        let exact = exact.and_then(|exact| i64::try_from(exact).ok().map(Number::Int).or(unsigned(exact)));
        exact.or_else(|| {
            Some((self.on_floats)(number.to_f64(), operand.to_f64()))
                .filter(|result| result.is_finite())
                .map(Number::Float)
        })
    }

    /// Refuses a result that overflows.
    fn check(&self, number: Number, operand: Number, in_array: bool) -> CommandResult {
        let is_fraction = self.event == "json.numpowby" && operand.to_f64() < 0.0;
        let is_of_integers =
            integer(number, in_array).and(integer(operand, in_array)).is_some() && !is_fraction;
        match self.apply(number, operand, in_array) {
            Some(Number::Float(_)) if is_of_integers => Err(OVERFLOW),
            Some(_) => Ok(()),
            None if is_of_integers || in_array => Err(OVERFLOW),
            None => Err(CommandError::line("ERR result is not a number")),
        }
    }
}

fn calculate(context: &mut DataContext<'_>, operation: &Operation) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let path = PathArgument::parse(context, 2)?;
    // A wrong operand is an error only where there is a number to change.
    let operand = parse_operand(context.arg(3)).and_then(|operand| match operand.value().view() {
        View::Number(operand) => Ok(operand),
        _ => Err(CommandError::line("bad input number")),
    });
    let is_replaying = context.data.is_replaying();
    let is_bounded = context.data.is_shared && !is_replaying;
    let mut passes_bound = false;
    let root = read(context.data, context.db, context.args.at(1))?.ok_or(NO_KEY)?.value();
    // Numbers for which it matters whether they are in an array. They are rare, and finding out takes time.
    let (mut large, mut in_arrays, mut has_number) = (Vec::new(), true, false);
    path.path.for_each(root, &mut |location, value| {
        let View::Number(number) = value.view() else { return true };
        has_number = true;
        let Ok(operand) = operand else { return false };
        passes_bound |= is_bounded
            && number.to_f64().abs().max((number.to_f64() + operand.to_f64()).abs()) >= SITE_NUMBER_MAX;
        let is_unsigned = [number, operand].iter().any(|number| matches!(number, Number::Unsigned(_)));
        if is_unsigned || operation.check(number, operand, false).is_err() {
            let parent = location.split_last().and_then(|(_, parent)| root.at(parent));
            in_arrays &= matches!(parent.map(JsonValue::view), Some(View::Array(_)));
            large.push(number);
        }
        true
    });
    let operand = if has_number { operand? } else { Number::Int(0) };
    if passes_bound {
        return Err(CommandError::line(BEYOND_SITE_NUMBERS));
    }
    // An error of one match leaves all of them as they are. Earlier releases have logged results that overflow.
    if !is_replaying {
        large.into_iter().try_for_each(|number| operation.check(number, operand, in_arrays))?;
    }
    // RESP3 has an array for legacy paths, too, and so no error.
    let what = NO_NUMBER.what.filter(|_| !context.reply.is_resp3());
    let refusal = Refusal { what, ..NO_NUMBER };
    let results = edit_matches(context, &path, operation.event, &refusal, |document, location| {
        let View::Number(number) = value_at(document, location).view() else { return None };
        let result = operation.apply(number, operand, in_arrays)?;
        match operation.event {
            "json.numincrby" => document.increment(location, operand, result),
            _ => document.replace(location, Document::number(result)),
        }
        Some(result)
    });
    reply_results(context, &path, results)
}

/// RESP2 has the results as the text of an array, and an legacy path's as the text of a number. RESP3 has an array of
/// numbers for both.
fn reply_results(
    context: &mut DataContext<'_>,
    path: &PathArgument<'_>,
    results: Result<Vec<Option<Number>>, CommandError>,
) -> CommandResult {
    let reply = &mut context.reply;
    let results = results?;
    if reply.is_resp3() {
        reply.array(results.len());
        for result in results {
            match result {
                Some(number) => reply_number(reply, number),
                None => reply.null(),
            }
        }
        return Ok(());
    }
    let mut text = Vec::new();
    if path.path.is_legacy {
        results.iter().rev().flatten().take(1).for_each(|number| print_number(*number, &mut text));
    } else {
        text.push(b'[');
        for (index, result) in results.iter().enumerate() {
            if index > 0 {
                text.push(b',');
            }
            match result {
                Some(number) => print_number(*number, &mut text),
                None => text.extend_from_slice(b"null"),
            }
        }
        text.push(b']');
    }
    reply.bulk(&text);
    Ok(())
}
