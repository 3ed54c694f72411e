//! HEXPIRE and its variants, HTTL and its variants, HPERSIST, and the same commands for sets.

use squall_clock::UnixMs;
use squall_dataset::element_expiry::arguments::{parse_list, unknown_argument};
use squall_dataset::element_expiry::{Elements, Names};
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, one_of};
use squall_store::{FIELD_EXPIRY_MAX, Hash, Set};

use crate::expire_options::TimeUnit;

/// Results for one element.
const NO_ELEMENT: i64 = -2;
const NO_EXPIRY: i64 = -1;
const CONDITION_NOT_MET: i64 = 0;
const DONE: i64 = 1;
const DELETED: i64 = 2;

pub(crate) fn hexpire(context: &mut DataContext<'_>) -> CommandResult {
    expire::<Hash>(context, "hexpire", TimeUnit::Seconds, false)
}

pub(crate) fn hpexpire(context: &mut DataContext<'_>) -> CommandResult {
    expire::<Hash>(context, "hpexpire", TimeUnit::Milliseconds, false)
}

pub(crate) fn hexpireat(context: &mut DataContext<'_>) -> CommandResult {
    expire::<Hash>(context, "hexpireat", TimeUnit::Seconds, true)
}

pub(crate) fn hpexpireat(context: &mut DataContext<'_>) -> CommandResult {
    expire::<Hash>(context, "hpexpireat", TimeUnit::Milliseconds, true)
}

pub(crate) fn sexpire(context: &mut DataContext<'_>) -> CommandResult {
    expire::<Set>(context, "sexpire", TimeUnit::Seconds, false)
}

pub(crate) fn spexpire(context: &mut DataContext<'_>) -> CommandResult {
    expire::<Set>(context, "spexpire", TimeUnit::Milliseconds, false)
}

pub(crate) fn sexpireat(context: &mut DataContext<'_>) -> CommandResult {
    expire::<Set>(context, "sexpireat", TimeUnit::Seconds, true)
}

pub(crate) fn spexpireat(context: &mut DataContext<'_>) -> CommandResult {
    expire::<Set>(context, "spexpireat", TimeUnit::Milliseconds, true)
}

/// The condition that an element's current expiry must meet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Condition {
    None,
    Nx,
    Xx,
    Gt,
    Lt,
}

impl Condition {
    fn named(arg: &[u8]) -> Option<Condition> {
        one_of(
            arg,
            &[("NX", Condition::Nx), ("XX", Condition::Xx), ("GT", Condition::Gt), ("LT", Condition::Lt)],
        )
    }

    /// An element without expiry time counts as expiring never.
    fn holds(self, old: Option<UnixMs>, at: UnixMs) -> bool {
        match self {
            Condition::None => true,
            Condition::Nx => old.is_none(),
            Condition::Xx => old.is_some(),
            Condition::Gt => old.is_some_and(|old| at > old),
            Condition::Lt => old.is_none_or(|old| at < old),
        }
    }
}

/// Converts an expiry time for elements to a Unix time. Fails if it is out of range.
pub(crate) fn element_deadline(
    number: i64,
    unit: TimeUnit,
    absolute: bool,
    now: UnixMs,
    command: &'static str,
) -> Result<UnixMs, CommandError> {
    let number =
        u64::try_from(number).map_err(|_| CommandError::line("ERR invalid expire time, must be >= 0"))?;
    let scale = if unit == TimeUnit::Seconds { 1_000 } else { 1 };
    let base = if absolute { 0 } else { now.0 };
    let at = number.checked_mul(scale).and_then(|ms| ms.checked_add(base)).map(UnixMs);
    at.filter(|at| *at <= FIELD_EXPIRY_MAX).ok_or(CommandError::InvalidExpire { command })
}

fn expire<T: Elements>(
    context: &mut DataContext<'_>,
    command: &'static str,
    unit: TimeUnit,
    absolute: bool,
) -> CommandResult {
    let (db, key, now) = (context.db, context.arg(1), context.data.now.unix_ms());
    check_type::<T>(context)?;
    let number = context.integer(2)?;
    let at = element_deadline(number, unit, absolute, now, command)?;
    let (condition, elements) = parse_condition_and_elements(&T::NAMES, context.args)?;
    let is_past = context.is_already_expired(at.0 as i64);
    let done = context.data.edit(db, key, |collection: &mut T, limits| {
        let each = |element: &[u8]| match collection.contains(element) {
            false => NO_ELEMENT,
            true if !condition.holds(collection.expiry(element), at) => CONDITION_NOT_MET,
            true if is_past => {
                collection.remove(element);
                DELETED
            }
            true => {
                collection.set_expiry(element, Some(at), limits);
                DONE
            }
        };
        elements.iter().map(each).collect::<Vec<i64>>()
    })?;
    let done = done.unwrap_or_else(|| vec![NO_ELEMENT; elements.len()]);
    let elements_with = |outcome: i64| -> Vec<&[u8]> {
        elements.iter().zip(&done).filter(|(_, done)| **done == outcome).map(|(element, _)| element).collect()
    };
    let (set, deleted) = (elements_with(DONE), elements_with(DELETED));
    if !set.is_empty() {
        let mut digits = itoa::Buffer::new();
        propagate_elements::<T>(
            context,
            &[T::NAMES.expire_at.as_bytes(), key, digits.format(at.0).as_bytes()],
            &set,
        );
        context.data.name_subkeys(set.iter().copied());
        context.data.record_write(db, key, set.len() as u64, T::NAMES.class, T::NAMES.expire_event);
    }
    if !deleted.is_empty() {
        finish_element_removal::<T>(context, key, &deleted);
    }
    context.reply.array(done.len());
    done.iter().for_each(|&outcome| context.reply.integer(outcome));
    Ok(())
}

/// Parses `[NX | XX | GT | LT] FIELDS numfields field ...`, in any order.
fn parse_condition_and_elements<'a>(
    names: &Names,
    args: Args<'a>,
) -> Result<(Condition, Args<'a>), CommandError> {
    let (mut condition, mut has_several, mut elements) = (None, false, None);
    let mut args = args.reader_at(3);
    while let Some(arg) = args.next_arg() {
        if let Some(named) = Condition::named(arg) {
            has_several |= condition.replace(named).is_some_and(|before| before != named);
        } else if names.is_keyword(arg) {
            if elements.is_none() && args.len() < 2 {
                return Err(names.list_is_empty());
            }
            let none = || format!("ERR Parameter `{}` should be greater than 0", names.count);
            if elements.replace(parse_list(&mut args, 1, none)?).is_some() {
                return Err(names.list_is_repeated());
            }
        } else {
            return Err(unknown_argument(arg));
        }
    }
    let elements = elements.ok_or_else(|| names.list_is_missing())?;
    if has_several {
        return Err(CommandError::line("ERR Multiple condition flags specified"));
    }
    Ok((condition.unwrap_or(Condition::None), elements))
}

/// A key of another type is refused before the arguments are. Also removes what has expired.
fn check_type<T: Elements>(context: &mut DataContext<'_>) -> CommandResult {
    T::check_and_expire(context.data, context.db, context.args.at(1), context.args)
}

/// Propagates `args`, followed by the list of the elements, instead of the current command.
pub(crate) fn propagate_elements<T: Elements>(
    context: &mut DataContext<'_>,
    args: &[&[u8]],
    elements: &[&[u8]],
) {
    let mut digits = itoa::Buffer::new();
    let head = [T::NAMES.keyword.as_bytes(), digits.format(elements.len()).as_bytes()];
    context.data.propagation.replace(&[args, &head, elements].concat());
}

/// Counts a change, publishes the event and propagates the removal of elements.
pub(crate) fn finish_element_removal<T: Elements>(
    context: &mut DataContext<'_>,
    key: &[u8],
    elements: &[&[u8]],
) {
    let db = context.db;
    context.data.propagation.replace(&[&[T::NAMES.remove.as_bytes(), key], elements].concat());
    context.data.name_subkeys(elements.iter().copied());
    context.data.record_write(db, key, elements.len() as u64, T::NAMES.class, T::NAMES.removed_event);
}

pub(crate) fn ttl<T: Elements>(context: &mut DataContext<'_>) -> CommandResult {
    reply_expiry_times::<T>(context, |at, now| (at.0.saturating_sub(now.0) as i64 + 999) / 1_000)
}

pub(crate) fn pttl<T: Elements>(context: &mut DataContext<'_>) -> CommandResult {
    reply_expiry_times::<T>(context, |at, now| at.0.saturating_sub(now.0) as i64)
}

pub(crate) fn expiretime<T: Elements>(context: &mut DataContext<'_>) -> CommandResult {
    reply_expiry_times::<T>(context, |at, _| (at.0 as i64 + 999) / 1_000)
}

pub(crate) fn pexpiretime<T: Elements>(context: &mut DataContext<'_>) -> CommandResult {
    reply_expiry_times::<T>(context, |at, _| at.0 as i64)
}

fn reply_expiry_times<T: Elements>(
    context: &mut DataContext<'_>,
    number: fn(UnixMs, UnixMs) -> i64,
) -> CommandResult {
    check_type::<T>(context)?;
    let elements = T::NAMES.parse_only_list(context.args)?;
    let now = context.data.now.unix_ms();
    let times = T::look_up(context.data, context.db, context.args.at(1), elements)?;
    context.reply.array(elements.len());
    for time in times {
        context.reply.integer(match time {
            None => NO_ELEMENT,
            Some(None) => NO_EXPIRY,
            Some(Some(at)) => number(at, now),
        });
    }
    Ok(())
}

pub(crate) fn persist<T: Elements>(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    check_type::<T>(context)?;
    let elements = T::NAMES.parse_only_list(context.args)?;
    let done = context.data.edit(db, key, |collection: &mut T, limits| {
        let each = |element: &[u8]| match (collection.contains(element), collection.expiry(element)) {
            (false, _) => NO_ELEMENT,
            (true, None) => NO_EXPIRY,
            (true, Some(_)) => {
                collection.set_expiry(element, None, limits);
                DONE
            }
        };
        elements.iter().map(each).collect::<Vec<i64>>()
    })?;
    let done = done.unwrap_or_else(|| vec![NO_ELEMENT; elements.len()]);
    let persisted = done.iter().filter(|outcome| **outcome == DONE).count();
    context.data.name_subkeys(
        elements.iter().zip(&done).filter(|(_, done)| **done == DONE).map(|(element, _)| element),
    );
    context.data.record_write(db, key, persisted as u64, T::NAMES.class, T::NAMES.persist_event);
    context.reply.array(done.len());
    done.iter().for_each(|&outcome| context.reply.integer(outcome));
    Ok(())
}
