//! APPEND, SETRANGE, INCR and its variants, INCRBYFLOAT.

use squall_config::EventClass;
use squall_dataset::arguments::float80::Float80;
use squall_dataset::{CommandError, CommandResult, DataContext, string_of};
use squall_store::{StringRef, StringValue, Value, parse_i64};

pub(super) fn append(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, tail) = (context.db, context.arg(1), context.arg(2));
    let bytes_max = context.string_bytes_max();
    let appended = context.data.lookup_write(db, key).map(|mut entry| {
        let len = string_of(&entry)?.len() + tail.len();
        check_len(len, bytes_max)?;
        entry.append(tail);
        Ok::<_, CommandError>(len)
    });
    let len = match appended.transpose()? {
        Some(len) => {
            context.data.record_change(db, key);
            len
        }
        None => {
            context.data.set_string(db, key, tail, None);
            tail.len()
        }
    };
    context.data.notify(EventClass::String, "append", db, key);
    context.reply.integer(len as i64);
    Ok(())
}

pub(super) fn setrange(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, patch) = (context.db, context.arg(1), context.arg(3));
    let bytes_max = context.string_bytes_max();
    let offset =
        usize::try_from(context.integer(2)?).map_err(|_| CommandError::line("ERR offset is out of range"))?;
    let end = offset.saturating_add(patch.len());
    if !patch.is_empty() && end as u64 <= bytes_max {
        context.data.check_size(db, key, end)?;
    }
    let old_len = context.data.lookup_write(db, key).map(|mut entry| {
        let len = string_of(&entry)?.len();
        if !patch.is_empty() {
            check_len(end, bytes_max)?;
            entry.set_range(offset, patch);
        }
        Ok::<_, CommandError>(len)
    });
    let len = match old_len.transpose()? {
        old_len if patch.is_empty() => old_len.unwrap_or(0),
        Some(old_len) => {
            context.data.record_change(db, key);
            old_len.max(end)
        }
        None => {
            check_len(end, bytes_max)?;
            let mut bytes = vec![0; end];
            bytes[offset..].copy_from_slice(patch);
            context.data.insert(db, key, Value::String(StringValue::from_buffer(bytes)), None);
            end
        }
    };
    if !patch.is_empty() {
        context.data.notify(EventClass::String, "setrange", db, key);
    }
    context.reply.integer(len as i64);
    Ok(())
}

pub(super) fn incrby(context: &mut DataContext<'_>) -> CommandResult {
    let increment = context.integer(2)?;
    add(context, increment)
}

pub(super) fn decrby(context: &mut DataContext<'_>) -> CommandResult {
    match context.integer(2)?.checked_neg() {
        Some(increment) => add(context, increment),
        None => Err(CommandError::line("ERR decrement would overflow")),
    }
}

pub(super) fn incrbyfloat(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let entry = context.data.lookup_write(db, key);
    let old = match &entry {
        Some(entry) => float_of(string_of(entry)?)?,
        None => Float80::ZERO,
    };
    let expire_at = entry.and_then(|entry| entry.expire_at());
    let increment = Float80::parse(context.arg(2)).ok_or(CommandError::NotAFloat)?;
    let sum = old + increment;
    if !sum.is_finite() {
        return Err(CommandError::line("ERR increment would produce NaN or Infinity"));
    }
    let text = sum.to_text();
    // Stored as text even if it is an integer, which OBJECT ENCODING shows.
    let value = StringValue::from_bytes(bytes::Bytes::copy_from_slice(text.as_bytes()));
    context.data.insert(db, key, Value::String(value), expire_at);
    context.data.notify(EventClass::String, "incrbyfloat", db, key);
    // Propagates the result, because floating-point sums may differ between machines.
    context.data.propagation.replace(&[b"SET", key, text.as_bytes(), b"KEEPTTL"]);
    context.reply.bulk_str(&text);
    Ok(())
}

pub(super) fn add(context: &mut DataContext<'_>, increment: i64) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let sum = context.data.lookup_write(db, key).map(|mut entry| {
        let sum = integer_of(string_of(&entry)?)?.checked_add(increment).ok_or_else(overflow)?;
        entry.set_int(sum);
        Ok::<_, CommandError>(sum)
    });
    let sum = match sum.transpose()? {
        Some(sum) => {
            context.data.record_change(db, key);
            sum
        }
        None => {
            let mut digits = itoa::Buffer::new();
            context.data.set_string(db, key, digits.format(increment).as_bytes(), None);
            increment
        }
    };
    context.data.notify(EventClass::String, "incrby", db, key);
    context.reply.integer(sum);
    Ok(())
}

fn overflow() -> CommandError {
    CommandError::line("ERR increment or decrement would overflow")
}

pub(super) fn integer_of(value: StringRef<'_>) -> Result<i64, CommandError> {
    match value {
        StringRef::Int(number) => Ok(number),
        other => parse_i64(other.as_bytes(&mut itoa::Buffer::new())).ok_or(CommandError::NotAnInteger),
    }
}

pub(super) fn float_of(value: StringRef<'_>) -> Result<Float80, CommandError> {
    Float80::parse(value.as_bytes(&mut itoa::Buffer::new())).ok_or(CommandError::NotAFloat)
}

fn check_len(len: usize, bytes_max: u64) -> CommandResult {
    if len as u64 > bytes_max {
        return Err(CommandError::line("ERR string exceeds maximum allowed size (proto-max-bulk-len)"));
    }
    Ok(())
}
