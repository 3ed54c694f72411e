//! Commands on hash fields and their expiry: HGETEX, HSETEX, HGETDEL.

use std::collections::BTreeMap;

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_dataset::arguments::counts::integer;
use squall_dataset::collections::reply_item;
use squall_dataset::element_expiry::Elements;
use squall_dataset::element_expiry::arguments::{parse_list, unknown_argument};
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::{Entry, Hash};

use super::fields::reply_values;
use crate::element_expiry::{element_deadline, finish_element_removal, propagate_elements};
use crate::expire_options::ExpireOption;

/// The new expiry of the fields.
#[derive(Clone, Copy)]
enum Expiry {
    /// HGETEX keeps the expiry, HSETEX removes it.
    Unspecified,
    Keep,
    Persist,
    At(UnixMs),
}

/// The condition of HSETEX on existing fields.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FieldCondition {
    Any,
    Fxx,
    Fnx,
}

struct Options<'a> {
    expiry: Expiry,
    condition: FieldCondition,
    /// `NX` and `XX` of Valkey: whether the hash itself must exist.
    key_exists: Option<bool>,
    fields: Args<'a>,
}

impl<'a> Options<'a> {
    /// Parses the options after the key, in any order. Each field has `args_each` arguments.
    fn parse(
        context: &DataContext<'a>,
        command: &'static str,
        args_each: usize,
    ) -> Result<Options<'a>, CommandError> {
        let (now, sets) = (context.data.now.unix_ms(), args_each == 2);
        let (mut expiry, mut condition, mut key_exists, mut fields) = (None, None, None, None);
        let mut args = context.args.reader_at(2);
        while let Some(arg) = args.peek() {
            if args.take("FIELDS") {
                if fields.is_none() && args.len() <= args_each {
                    return Err(CommandError::Arity { command: command.to_owned() });
                }
                let listed = parse_list(&mut args, args_each, || "ERR invalid number of fields".to_owned())?;
                if fields.replace(listed).is_some() {
                    return Err(Hash::NAMES.list_is_repeated());
                }
            } else if expiry.is_none()
                && let Some(time) = ExpireOption::take(&mut args)
            {
                let at = element_deadline(integer(time.text)?, time.unit, time.absolute, now, command)?;
                expiry = Some(Expiry::At(at));
            } else if expiry.is_none() && sets && args.take("KEEPTTL") {
                expiry = Some(Expiry::Keep);
            } else if expiry.is_none() && !sets && args.take("PERSIST") {
                expiry = Some(Expiry::Persist);
            } else if condition.is_none() && sets && args.take("FNX") {
                condition = Some(FieldCondition::Fnx);
            } else if condition.is_none() && sets && args.take("FXX") {
                condition = Some(FieldCondition::Fxx);
            } else if sets && let Some(exists) = args.take_one_of(&[("NX", false), ("XX", true)]) {
                if key_exists.replace(exists) == Some(!exists) {
                    return Err(CommandError::Syntax);
                }
            } else {
                return Err(refusal(arg, sets, expiry.is_some()));
            }
        }
        let (expiry, condition) =
            (expiry.unwrap_or(Expiry::Unspecified), condition.unwrap_or(FieldCondition::Any));
        let fields = fields.ok_or_else(|| Hash::NAMES.list_is_missing())?;
        Ok(Options { expiry, condition, key_exists, fields })
    }
}

/// The error for an option that is repeated, incomplete or unknown.
fn refusal(arg: &[u8], sets: bool, has_expiry: bool) -> CommandError {
    let is_expiry = match arg.to_ascii_uppercase().as_slice() {
        b"EX" | b"PX" | b"EXAT" | b"PXAT" => true,
        b"KEEPTTL" => sets,
        b"PERSIST" => !sets,
        b"FNX" | b"FXX" if sets => {
            return CommandError::line("ERR Only one of FXX or FNX arguments can be specified");
        }
        _ => false,
    };
    let last = if sets { "KEEPTTL" } else { "PERSIST" };
    match (is_expiry, has_expiry) {
        (false, _) => unknown_argument(arg),
        (true, true) => CommandError::line(format!(
            "ERR Only one of EX, PX, EXAT, PXAT or {last} arguments can be specified"
        )),
        (true, false) => CommandError::line("ERR missing expire time"),
    }
}

pub(super) fn hgetex(context: &mut DataContext<'_>) -> CommandResult {
    context.data.read_hash(context.db, context.args.at(1))?;
    let options = Options::parse(context, "hgetex", 1)?;
    let (db, key, fields) = (context.db, context.arg(1), options.fields);
    let is_past = matches!(options.expiry, Expiry::At(at) if context.is_already_expired(at.0 as i64));
    if is_past {
        reply_deleted_values(context, key, fields)?;
    } else {
        context.read_within_budget(|context| reply_values(context, key, fields))?;
    }
    let mut changed: Vec<&[u8]> = Vec::new();
    context.data.edit_fields(db, key, context.args, |hash: &mut Hash, limits| {
        for field in fields.iter().filter(|field| hash.contains(field)).collect::<Vec<_>>() {
            let has_changed = match options.expiry {
                Expiry::At(_) if is_past => hash.remove(field),
                Expiry::At(at) => {
                    hash.set_expiry(field, Some(at), limits);
                    true
                }
                Expiry::Persist => {
                    let had_expiry = hash.expiry(field).is_some();
                    hash.set_expiry(field, None, limits);
                    had_expiry
                }
                Expiry::Unspecified | Expiry::Keep => false,
            };
            if has_changed {
                changed.push(field);
            }
        }
    })?;
    if changed.is_empty() {
        return Ok(());
    }
    match options.expiry {
        Expiry::At(_) if is_past => finish_element_removal::<Hash>(context, key, &changed),
        Expiry::At(at) => {
            let mut digits = itoa::Buffer::new();
            propagate_elements::<Hash>(
                context,
                &[b"HPEXPIREAT", key, digits.format(at.0).as_bytes()],
                &changed,
            );
            context.data.name_subkeys(changed.iter().copied());
            context.data.record_write(db, key, changed.len() as u64, EventClass::Hash, "hexpire");
        }
        _ => {
            propagate_elements::<Hash>(context, &[b"HPERSIST", key], &changed);
            context.data.name_subkeys(changed.iter().copied());
            context.data.record_write(db, key, changed.len() as u64, EventClass::Hash, "hpersist");
        }
    }
    Ok(())
}

/// Replies with the values of fields that the command is about to delete.
fn reply_deleted_values(context: &mut DataContext<'_>, key: &[u8], fields: Args<'_>) -> CommandResult {
    let mut seen = std::collections::BTreeSet::new();
    let hash = context.data.read_hash(context.db, key)?;
    context.reply.array(fields.len());
    for field in fields {
        // A field named twice is already deleted the second time.
        match hash.and_then(|hash| hash.get(field)).filter(|_| seen.insert(field)) {
            Some(value) => reply_item(&mut context.reply, value),
            None => context.reply.null(),
        }
    }
    Ok(())
}

pub(super) fn hgetdel(context: &mut DataContext<'_>) -> CommandResult {
    context.data.read_hash(context.db, context.args.at(1))?;
    let fields = Hash::NAMES.parse_only_list(context.args)?;
    let (db, key) = (context.db, context.arg(1));
    reply_deleted_values(context, key, fields)?;
    let mut removed: Vec<&[u8]> = Vec::new();
    context.data.edit_fields(db, key, context.args, |hash: &mut Hash, _| {
        removed.extend(fields.iter().filter(|field| hash.remove(field)));
    })?;
    if !removed.is_empty() {
        finish_element_removal::<Hash>(context, key, &removed);
    }
    Ok(())
}

pub(super) fn hsetex(context: &mut DataContext<'_>) -> CommandResult {
    let options = Options::parse(context, "hsetex", 2)?;
    let (db, key, pairs) = (context.db, context.arg(1), options.fields);
    let fields = || (0..pairs.len()).step_by(2).map(|at| (pairs.at(at), pairs.at(at + 1)));
    if let Some(wanted) = options.key_exists
        && context.data.read_hash(db, context.args.at(1))?.is_some() != wanted
    {
        context.reply.integer(0);
        return Ok(());
    }
    let is_past = matches!(options.expiry, Expiry::At(at) if context.is_already_expired(at.0 as i64));
    let done = context.data.edit_or_create_fields(db, key, context.args, |hash: &mut Hash, limits| {
        let is_met = match options.condition {
            FieldCondition::Any => true,
            FieldCondition::Fxx => fields().all(|(field, _)| hash.contains(field)),
            FieldCondition::Fnx => fields().all(|(field, _)| !hash.contains(field)),
        };
        if !is_met {
            return None;
        }
        let mut removed: Vec<&[u8]> = Vec::new();
        for (field, value) in fields() {
            match options.expiry {
                Expiry::At(_) if is_past => {
                    // A new field with a past expiry is created and removed, too.
                    hash.set(field, value, limits);
                    hash.remove(field);
                    removed.push(field);
                }
                Expiry::At(at) => {
                    hash.set_keeping_expiry(field, value, limits);
                    hash.set_expiry(field, Some(at), limits);
                }
                Expiry::Keep => drop(hash.set_keeping_expiry(field, value, limits)),
                Expiry::Unspecified | Expiry::Persist => drop(hash.set(field, value, limits)),
            }
        }
        Some(removed)
    })?;
    context.reply.integer(i64::from(done.is_some()));
    let Some(removed) = done else { return Ok(()) };
    if is_past {
        // The fields were set, and have expired at once.
        context.data.name_subkeys(pairs.iter().step_by(2));
        context.data.notify(EventClass::Hash, "hset", db, key);
        if !removed.is_empty() {
            finish_element_removal::<Hash>(context, key, &removed);
        }
        return Ok(());
    }
    propagate_fields(context, key, &pairs.iter().collect::<Vec<_>>());
    context.data.name_subkeys(pairs.iter().step_by(2));
    context.data.record_write(db, key, pairs.len() as u64 / 2, EventClass::Hash, "hset");
    if matches!(options.expiry, Expiry::At(_)) {
        context.data.name_subkeys(pairs.iter().step_by(2));
        context.data.notify(EventClass::Hash, "hexpire", db, key);
    }
    Ok(())
}

/// Propagates that these fields have got these values, and the expiry times that they have now. It uses HSET and HPEXPIREAT,
/// because Redis 7.4 has these and no HSETEX.
pub(super) fn propagate_fields(context: &mut DataContext<'_>, key: &[u8], pairs: &[&[u8]]) {
    if !context.data.propagation.has_consumers() {
        return;
    }
    context.data.propagation.replace(&[&[b"HSET", key], pairs].concat());
    let hash = context.data.keyspace.db(context.db).lookup(key).and_then(Entry::hash);
    let mut fields_by_time: BTreeMap<UnixMs, Vec<&[u8]>> = BTreeMap::new();
    for field in pairs.iter().step_by(2) {
        if let Some(at) = hash.and_then(|hash| hash.expiry(field)) {
            fields_by_time.entry(at).or_default().push(field);
        }
    }
    for (at, fields) in fields_by_time {
        let mut digits = itoa::Buffer::new();
        propagate_elements::<Hash>(context, &[b"HPEXPIREAT", key, digits.format(at.0).as_bytes()], &fields);
    }
}
