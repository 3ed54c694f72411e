//! HINCRBY, HINCRBYFLOAT.

use squall_config::EventClass;
use squall_dataset::arguments::float80::Float80;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::listpack::Item;
use squall_store::{EncodingLimits, Hash, parse_i64};

use super::get_set_with_expiry::propagate_fields;

pub(super) fn hincrby(context: &mut DataContext<'_>) -> CommandResult {
    const NO_INTEGER: &str = "ERR hash value is not an integer";
    const OVERFLOW: &str = "ERR increment or decrement would overflow";
    let (db, key, field, increment) = (context.db, context.arg(1), context.arg(2), context.integer(3)?);
    let sum = context.data.edit_or_create_fields(
        db,
        key,
        context.args,
        |hash: &mut Hash, limits: &EncodingLimits| {
            let old = match hash.get(field) {
                None => 0,
                Some(Item::Int(number)) => number,
                Some(Item::Bytes(text)) => parse_i64(text).ok_or(CommandError::line(NO_INTEGER))?,
            };
            let sum = old.checked_add(increment).ok_or(CommandError::line(OVERFLOW))?;
            hash.set_keeping_expiry(field, itoa::Buffer::new().format(sum).as_bytes(), limits);
            Ok::<_, CommandError>(sum)
        },
    )??;
    context.data.name_subkeys([field]);
    context.data.record_write(db, key, 1, EventClass::Hash, "hincrby");
    context.reply.integer(sum);
    Ok(())
}

pub(super) fn hincrbyfloat(context: &mut DataContext<'_>) -> CommandResult {
    const NO_FLOAT: &str = "ERR hash value is not a float";
    let (db, key, field) = (context.db, context.arg(1), context.arg(2));
    let increment = Float80::parse(context.arg(3)).ok_or(CommandError::NotAFloat)?;
    if !increment.is_finite() {
        return Err(CommandError::line("ERR value is NaN or Infinity"));
    }
    let text = context.data.edit_or_create_fields(db, key, context.args, |hash: &mut Hash, limits| {
        let old = match hash.get(field) {
            None => Float80::ZERO,
            Some(value) => {
                let text = value.to_vec();
                Float80::parse(&text).ok_or(CommandError::line(NO_FLOAT))?
            }
        };
        let sum = old + increment;
        if !sum.is_finite() {
            return Err(CommandError::line("ERR increment would produce NaN or Infinity"));
        }
        let text = sum.to_text();
        hash.set_keeping_expiry(field, text.as_bytes(), limits);
        Ok(text)
    })??;
    // Propagates the result, because floating-point sums may differ between machines.
    propagate_fields(context, key, &[field, text.as_bytes()]);
    context.data.name_subkeys([field]);
    context.data.record_write(db, key, 1, EventClass::Hash, "hincrbyfloat");
    context.reply.bulk_str(&text);
    Ok(())
}
