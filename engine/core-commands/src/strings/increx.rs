//! INCREX: adds to a number within bounds, and sets its expiry time.

use std::cmp::Ordering;

use bytes::Bytes;
use squall_config::EventClass;
use squall_dataset::arguments::float80::Float80;
use squall_dataset::table::{Footprint, Part};
use squall_dataset::{CommandError, CommandResult, DataContext, string_of};
use squall_resp::{Args, Reply};
use squall_store::{Entry, StringRef, StringValue, Value, parse_i64};

use super::modify::{float_of, integer_of};
use crate::expire_options::ExpireOption;

/// The options as the client wrote them.
#[derive(Default)]
struct Options<'a> {
    /// The increment, and whether it is a floating-point number.
    by: Option<(&'a [u8], bool)>,
    lower: Option<&'a [u8]>,
    upper: Option<&'a [u8]>,
    /// Stop at a bound instead of refusing to pass it.
    saturate: bool,
    expire: Option<ExpireOption<'a>>,
    persist: bool,
    /// Only set an expiry time where there is none.
    only_without_expiry: bool,
}

/// What is added, and between which bounds the sum must lie.
enum Increment {
    Int { by: i64, lower: i64, upper: i64 },
    Float { by: Float80, lower: Float80, upper: Float80 },
}

#[derive(Clone, Copy)]
enum Number {
    Int(i64),
    Float(Float80),
}

/// What becomes of the number.
struct Sum {
    value: Number,
    change: Number,
    /// False if the number would pass a bound. Then nothing changes, the expiry time neither.
    is_stored: bool,
}

/// With BYFLOAT, INCREX changes what INCRBYFLOAT does.
pub(super) fn increx_footprint(args: Args<'_>) -> Option<Footprint> {
    args.skip(2).position("BYFLOAT").map(|_| Footprint::Within(Part::Float(None)))
}

pub(super) fn increx(context: &mut DataContext<'_>) -> CommandResult {
    let options = Options::parse(context.args)?;
    let increment = options.increment()?;
    if options.only_without_expiry && options.expire.is_none() {
        return Err(CommandError::line("ERR ENX flag requires an expiration"));
    }
    let now = context.data.now.unix_ms();
    let expire_at = options.expire.map(|deadline| deadline.resolve_positive(now, "increx")).transpose()?;
    let (db, key) = (context.db, context.arg(1));
    let (sum, exists, old_expiry) = {
        let entry = context.data.lookup_write(db, key);
        let old_expiry = entry.as_ref().and_then(|entry| entry.expire_at());
        (increment.add_to(entry.as_deref(), options.saturate)?, entry.is_some(), old_expiry)
    };
    reply_sum(&mut context.reply, &sum);
    if !sum.is_stored {
        return Ok(());
    }
    let expire_at = expire_at.filter(|_| !options.only_without_expiry || old_expiry.is_none());
    if expire_at.is_some_and(|at| context.is_already_expired(at.0 as i64)) {
        if exists {
            context.data.delete(db, key);
            context.data.notify(EventClass::Generic, "del", db, key);
            context.data.propagation.replace(&[b"DEL", key]);
        }
        return Ok(());
    }
    let new_expiry = if options.persist { None } else { expire_at.or(old_expiry) };
    if exists {
        let mut entry = context.data.keyspace.db_mut(db).lookup_mut(key).expect("the key was found above");
        entry.set_value(sum.value.to_value());
        entry.set_expire(new_expiry);
        drop(entry);
        context.data.track_local_expiry(db, key, new_expiry);
        context.data.record_change(db, key);
    } else {
        context.data.insert(db, key, sum.value.to_value(), new_expiry);
    }
    let event = if matches!(sum.value, Number::Int(_)) { "incrby" } else { "incrbyfloat" };
    context.data.notify(EventClass::String, event, db, key);
    if expire_at.is_some() {
        context.data.notify(EventClass::Generic, "expire", db, key);
    } else if options.persist && old_expiry.is_some() {
        context.data.notify(EventClass::Generic, "persist", db, key);
    }
    // Replicas get the result: older ones do not know the command.
    let text = sum.value.to_text();
    let mut digits = itoa::Buffer::new();
    match expire_at {
        Some(at) => {
            let at = digits.format(at.0).as_bytes();
            context.data.propagation.replace(&[b"SET", key, text.as_bytes(), b"PXAT", at]);
        }
        None if options.persist => context.data.propagation.replace(&[b"SET", key, text.as_bytes()]),
        None => context.data.propagation.replace(&[b"SET", key, text.as_bytes(), b"KEEPTTL"]),
    }
    Ok(())
}

fn reply_sum(reply: &mut Reply<'_>, sum: &Sum) {
    reply.array(2);
    for number in [sum.value, sum.change] {
        match number {
            Number::Int(number) => reply.integer(number),
            Number::Float(_) => reply.double_text(number.to_text().as_bytes()),
        }
    }
}

impl<'a> Options<'a> {
    /// Every option may be given once.
    fn parse(args: Args<'a>) -> Result<Options<'a>, CommandError> {
        let mut options = Options::default();
        let mut args = args.reader_at(2);
        // No option may be repeated.
        while !args.is_empty() {
            let has_expiry = options.persist || options.expire.is_some();
            if !options.saturate && args.take("SATURATE") {
                options.saturate = true;
            } else if !options.only_without_expiry && args.take("ENX") {
                options.only_without_expiry = true;
            } else if options.by.is_none()
                && let Some(is_float) = args.take_one_of(&[("BYINT", false), ("BYFLOAT", true)])
            {
                options.by = Some((args.value()?, is_float));
                // A wrong increment is reported before anything that follows it.
                Options { by: options.by, ..Options::default() }.increment()?;
            } else if options.lower.is_none() && args.take("LBOUND") {
                options.lower = Some(args.value()?);
            } else if options.upper.is_none() && args.take("UBOUND") {
                options.upper = Some(args.value()?);
            } else if !has_expiry && args.take("PERSIST") {
                options.persist = true;
            } else if !has_expiry && let Some(deadline) = ExpireOption::take(&mut args) {
                options.expire = Some(deadline);
            } else {
                return Err(CommandError::Syntax);
            }
        }
        if options.only_without_expiry && options.persist {
            return Err(CommandError::Syntax);
        }
        Ok(options)
    }

    fn increment(&self) -> Result<Increment, CommandError> {
        const REVERSED: &str = "ERR LBOUND can't be greater than UBOUND";
        if let Some((text, true)) = self.by {
            let float = |name: &str, text: &[u8]| {
                Float80::parse(text)
                    .ok_or_else(|| CommandError::line(format!("ERR {name} is not a valid float")))
            };
            let by = float("Increment", text)?;
            if !by.is_finite() {
                return Err(CommandError::line("ERR BYFLOAT increment cannot be Infinity"));
            }
            let lower = self.lower.map_or(Ok(Float80::MAX.negated()), |text| float("LBOUND", text))?;
            let upper = self.upper.map_or(Ok(Float80::MAX), |text| float("UBOUND", text))?;
            return match lower.compare(upper) {
                Ordering::Greater => Err(CommandError::line(REVERSED)),
                _ => Ok(Increment::Float { by, lower, upper }),
            };
        }
        let integer = |name: &str, text: &[u8]| {
            let error = || CommandError::line(format!("ERR {name} is not an integer or out of range"));
            parse_i64(text).ok_or_else(error)
        };
        let by = self.by.map_or(Ok(1), |(text, _)| integer("Increment", text))?;
        let lower = self.lower.map_or(Ok(i64::MIN), |text| integer("LBOUND", text))?;
        let upper = self.upper.map_or(Ok(i64::MAX), |text| integer("UBOUND", text))?;
        if lower > upper {
            return Err(CommandError::line(REVERSED));
        }
        Ok(Increment::Int { by, lower, upper })
    }
}

impl Increment {
    /// A missing key counts as zero.
    fn add_to(&self, entry: Option<&Entry>, saturate: bool) -> Result<Sum, CommandError> {
        let old = entry.map(string_of).transpose()?.unwrap_or(StringRef::Int(0));
        match *self {
            Increment::Int { by, lower, upper } => {
                let old = integer_of(old)?;
                let wanted = i128::from(old) + i128::from(by);
                let value = wanted.clamp(lower.into(), upper.into()) as i64;
                if i128::from(value) != wanted && !saturate {
                    return Ok(Sum { value: Number::Int(old), change: Number::Int(0), is_stored: false });
                }
                let change = value.checked_sub(old);
                let change = change.ok_or(CommandError::line("ERR applied increment would overflow"))?;
                Ok(Sum { value: Number::Int(value), change: Number::Int(change), is_stored: true })
            }
            Increment::Float { by, lower, upper } => {
                let old = float_of(old)?;
                if !old.is_finite() {
                    return Err(CommandError::line("ERR value cannot be Infinity"));
                }
                let wanted = old + by;
                // A sum that overflows has passed even an infinite bound.
                let is_below = match wanted.is_finite() {
                    true => wanted.compare(lower) == Ordering::Less,
                    false => wanted.is_negative(),
                };
                let is_within = !is_below && wanted.compare(upper) != Ordering::Greater && wanted.is_finite();
                if !is_within && !saturate {
                    let change = Number::Float(Float80::ZERO);
                    return Ok(Sum { value: Number::Float(old), change, is_stored: false });
                }
                let bound = if is_below { lower } else { upper };
                let value = if is_within { wanted } else { bound };
                let change = value + old.negated();
                if !change.is_finite() {
                    return Err(CommandError::line("ERR applied increment would be Infinity"));
                }
                Ok(Sum { value: Number::Float(value), change: Number::Float(change), is_stored: true })
            }
        }
    }
}

impl Number {
    fn to_text(self) -> String {
        match self {
            Number::Int(number) => number.to_string(),
            Number::Float(number) => number.to_text(),
        }
    }

    /// As after INCRBYFLOAT, a floating-point number is stored as text even if it is an integer.
    fn to_value(self) -> Value {
        Value::String(match self {
            Number::Int(number) => StringValue::Int(number),
            Number::Float(number) => StringValue::from_bytes(Bytes::from(number.to_text())),
        })
    }
}
