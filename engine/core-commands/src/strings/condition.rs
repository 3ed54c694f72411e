//! Conditions on the value of a key: `NX`, `XX`, and the comparisons with a string or digest in SET and
//! DELEX. Also the DIGEST command.

use squall_config::EventClass;
use squall_dataset::table::{FoundKey, KeyFlag, KeyFlags};
use squall_dataset::{CommandError, CommandResult, DataContext, string_of};
use squall_resp::{ArgReader, Args};
use squall_store::{Entry, StringRef};
use xxhash_rust::xxh3::xxh3_64;

/// When a command takes effect.
#[derive(Clone, Copy)]
pub(super) enum Condition<'a> {
    Missing,
    Exists,
    Equals(&'a [u8]),
    Differs(&'a [u8]),
    DigestEquals(&'a [u8]),
    DigestDiffers(&'a [u8]),
}

/// Length of a digest in hexadecimal digits.
const DIGEST_DIGITS: usize = 16;

pub(super) fn digest(context: &mut DataContext<'_>) -> CommandResult {
    match context.data.lookup_read(context.db, context.args.at(1)) {
        Some(entry) => context.reply.bulk_str(&digest_of(string_of(entry)?)),
        None => context.reply.null(),
    }
    Ok(())
}

/// Deletes a key if its value equals the given string.
pub(super) fn delifeq(context: &mut DataContext<'_>) -> CommandResult {
    delete_if(context, Some(Condition::Equals(context.args.at(2))))
}

pub(super) fn delex(context: &mut DataContext<'_>) -> CommandResult {
    let condition = match context.args.len() {
        2 => None,
        4 => Some(Condition::take_comparison(&mut context.args.reader_at(2))),
        _ => return Err(CommandError::Arity { command: "delex".to_owned() }),
    };
    let Some(condition) = condition else { return delete_if(context, None) };
    // Without a key, any condition will do.
    let Some(entry) = context.data.lookup_write(context.db, context.args.at(1)) else {
        context.reply.integer(0);
        return Ok(());
    };
    if entry.string().is_none() {
        return Err(CommandError::line("ERR Key should be of string type if conditions are specified"));
    }
    drop(entry);
    const UNKNOWN: &str = "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE";
    delete_if(context, Some(condition.ok_or(CommandError::line(UNKNOWN))?))
}

/// Propagated as DEL, because the condition was checked here.
fn delete_if(context: &mut DataContext<'_>, condition: Option<Condition<'_>>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let deletes = match (context.data.lookup_write(db, key), condition) {
        (None, _) => false,
        (Some(_), None) => true,
        (Some(entry), Some(condition)) => condition.holds(Some(&entry))?,
    };
    if deletes {
        context.data.delete(db, key);
        context.data.notify(EventClass::Generic, "del", db, key);
        context.data.propagation.replace(&[b"DEL", key]);
    }
    context.reply.integer(i64::from(deletes));
    Ok(())
}

impl<'a> Condition<'a> {
    /// Reads a condition, if one comes next.
    pub(super) fn take(args: &mut ArgReader<'a>) -> Option<Condition<'a>> {
        args.take_one_of(&[("NX", Condition::Missing), ("XX", Condition::Exists)])
            .or_else(|| Condition::take_comparison(args))
    }

    fn take_comparison(args: &mut ArgReader<'a>) -> Option<Condition<'a>> {
        args.take_value("IFEQ")
            .map(Condition::Equals)
            .or_else(|| args.take_value("IFNE").map(Condition::Differs))
            .or_else(|| args.take_value("IFDEQ").map(Condition::DigestEquals))
            .or_else(|| args.take_value("IFDNE").map(Condition::DigestDiffers))
    }

    /// Whether older servers know the condition.
    pub(super) fn is_nx_or_xx(self) -> bool {
        matches!(self, Condition::Missing | Condition::Exists)
    }

    /// A missing key is not equal to any value. Comparing a value that is not a string is an error.
    pub(super) fn holds(self, entry: Option<&Entry>) -> Result<bool, CommandError> {
        let holds = |compare: &dyn Fn(StringRef<'_>) -> bool| match entry {
            None => Ok(false),
            Some(entry) => Ok(compare(string_of(entry)?)),
        };
        let equals = |operand: &[u8]| {
            holds(&|value: StringRef<'_>| value.as_bytes(&mut itoa::Buffer::new()) == operand)
        };
        // As in Redis, a digest is only looked at if there is a value to compare it with.
        let digest_equals = |operand: &[u8]| {
            let equals = holds(&|value| digest_of(value).as_bytes().eq_ignore_ascii_case(operand))?;
            match entry {
                Some(_) if operand.len() != DIGEST_DIGITS => {
                    Err(CommandError::line("ERR must be exactly 16 hexadecimal characters"))
                }
                _ => Ok(equals),
            }
        };
        match self {
            Condition::Missing => Ok(entry.is_none()),
            Condition::Exists => Ok(entry.is_some()),
            Condition::Equals(operand) => equals(operand),
            Condition::Differs(operand) => Ok(!equals(operand)?),
            Condition::DigestEquals(operand) => digest_equals(operand),
            Condition::DigestDiffers(operand) => Ok(!digest_equals(operand)?),
        }
    }
}

/// The digest that clients compute as well: 64-bit XXH3 without a seed, in hexadecimal.
fn digest_of(value: StringRef<'_>) -> String {
    format!("{:016x}", xxh3_64(value.as_bytes(&mut itoa::Buffer::new())))
}

/// DELEX only looks at the value if it has a condition.
pub(super) fn keys_of_delex(args: Args<'_>) -> Option<Vec<FoundKey>> {
    let compares = |arg: &[u8]| {
        ["ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|name| arg.eq_ignore_ascii_case(name.as_bytes()))
    };
    let access = if args.iter().skip(2).any(compares) { KeyFlag::Rw } else { KeyFlag::Rm };
    Some(vec![FoundKey { index: 1, flags: KeyFlags::of(&[access, KeyFlag::Delete]) }])
}
