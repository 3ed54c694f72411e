//! JSON.SET, JSON.MSET, JSON.DEL and JSON.CLEAR.

use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext, Dataset};
use squall_resp::one_of;
use squall_store::Collection;
use squall_store::document::path::{Missing, Path};
use squall_store::document::{Document, Number, Precision, View};
use squall_store::rdb::Author;

use super::edit::{Editor, change_each, check_depth, edit, outermost, remove_each, value_at};
use super::{ARITY, NO_KEY, Parsed, PathArgument, exists, parse_value, utf8, wrong_type};

const NOT_ROOT: &str = "ERR new objects must be created at the root";
const SEVERAL_PLACES: &str = "Err wrong static path";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Always,
    /// NX.
    Missing,
    /// XX.
    Exists,
}

pub(super) fn set(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let (condition, precision) = options(context)?;
    let (db, key, path) = (context.db, context.arg(1), utf8(context.arg(2))?);
    let is_there = exists(context.data, db, key)?;
    let mut parsed = parse_value(context.data, context.arg(3))?;
    if let Some(precision) = precision {
        parsed.value = parsed
            .value
            .with_precision(precision)
            .ok_or(CommandError::line("ERR value out of range for the FPHA type"))?;
    }
    let is_set = match is_there {
        false if condition == Condition::Exists => false,
        false if !is_root(path) => return Err(CommandError::line(NOT_ROOT)),
        false => {
            create(context.data, db, key, parsed.value, "json.set");
            true
        }
        true => {
            let path = PathArgument::for_change(context, key, path, context.arg(3).len())?;
            let replaced = edit(context, "json.set", |document| {
                set_at(document, &path.path, parsed, condition).map(|replaced| {
                    let is_set = replaced.is_some();
                    (replaced, is_set)
                })
            })?;
            free_later(context.data, replaced.flatten())
        }
    };
    match is_set {
        true => {
            // Only FPHA changes what is stored. A replica may not know the other options, and would then skip the write.
            if context.args.len() > 4 && precision.is_none() {
                let args: Vec<&[u8]> = context.args.iter().take(4).collect();
                context.data.propagation.replace(&args);
            }
            context.reply.ok();
        }
        false => context.reply.null(),
    }
    Ok(())
}

/// `[NX | XX] [FPHA type] [FORMAT JSON]`
fn options(context: &DataContext<'_>) -> Result<(Condition, Option<Precision>), CommandError> {
    const PRECISIONS: &[(&str, Precision)] = &[
        ("BF16", Precision::Bf16),
        ("FP16", Precision::Fp16),
        ("FP32", Precision::Fp32),
        ("FP64", Precision::Fp64),
    ];
    let (mut condition, mut precision) = (Condition::Always, None);
    let mut args = context.args.reader_at(4);
    let missing = |_| ARITY.error(context.args);
    while !args.is_empty() {
        if condition == Condition::Always && args.take("NX") {
            condition = Condition::Missing;
        } else if condition == Condition::Always && args.take("XX") {
            condition = Condition::Exists;
        } else if args.take("FORMAT") {
            if !matches!(args.value().map_err(missing)?, b"STRING" | b"JSON") {
                return Err(CommandError::line("ERR wrong format"));
            }
        } else if args.take("FPHA") {
            let named = one_of(args.value().map_err(missing)?, PRECISIONS);
            precision = Some(named.ok_or(CommandError::line("ERR invalid FPHA type"))?);
        } else {
            return Err(CommandError::Syntax);
        }
    }
    Ok((condition, precision))
}

fn is_root(path: &str) -> bool {
    matches!(path, "$" | ".")
}

/// Stores a new document.
pub(super) fn create(data: &mut Dataset, db: usize, key: &[u8], value: Document, event: &'static str) {
    data.insert(db, key, value.into_value(), None);
    data.notify(EventClass::Module, event, db, key);
}

/// Frees a replaced document, in parts if it is large. Returns whether there was one.
fn free_later(data: &mut Dataset, replaced: Option<Document>) -> bool {
    let is_replaced = replaced.is_some();
    if let Some(document) = replaced {
        data.free_later(document.into_value().into());
    }
    is_replaced
}

/// Sets what the path means, or adds the member that it names. Returns the old document if it was replaced as a whole, and
/// else `null`; `None` if nothing was set.
fn set_at(
    document: &mut Editor<'_>,
    path: &Path,
    parsed: Parsed,
    condition: Condition,
) -> Result<Option<Document>, CommandError> {
    if path.is_root() {
        let is_set = condition != Condition::Missing;
        return Ok(is_set.then(|| document.replace_root(parsed.value)));
    }
    let locations = path.locations(document.value());
    if locations.is_empty() {
        let is_added = condition != Condition::Exists && add_member(document, path, parsed)?;
        return Ok(is_added.then(Document::default));
    }
    if condition == Condition::Missing {
        return if matches!(path.missing(), Missing::Several) {
            Err(CommandError::line(SEVERAL_PLACES))
        } else {
            Ok(None)
        };
    }
    let places = outermost(&locations);
    places.iter().try_for_each(|place| check_depth(place, parsed.depth))?;
    if let [place] = places[..] {
        document.replace(place, parsed.value);
    } else {
        change_each(document, &places, |document, place| document.replace(place, parsed.value.clone()));
    }
    Ok(Some(Document::default()))
}

/// The name of the member that a path without matches would add.
fn missing_member(path: &Path) -> Result<&[u8], CommandError> {
    match path.missing() {
        Missing::Member(name) => Ok(name),
        Missing::Element => Err(CommandError::line("ERR array index out of range")),
        Missing::Several => Err(CommandError::line(SEVERAL_PLACES)),
    }
}

/// Adds the member that a path without matches names. Returns false if there is no object for it.
pub(super) fn add_member(
    document: &mut Editor<'_>,
    path: &Path,
    parsed: Parsed,
) -> Result<bool, CommandError> {
    let name = missing_member(path)?;
    let Some(parent) = path.parent_location(document.value()) else { return Ok(false) };
    let View::Object(members) = value_at(document, &parent).view() else { return Ok(false) };
    let len = members.len();
    check_depth(&parent, parsed.depth + 1)?;
    document.splice(&parent, len..len, vec![(name, parsed.value)]);
    Ok(true)
}

/// JSON.MSET key path value […]. All arguments are checked before anything is set; a path that finds no place is skipped, and
/// the reply is null then.
pub(super) fn mset(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let args = context.args.skip(1);
    if !args.len().is_multiple_of(3) {
        return Err(ARITY.error(context.args));
    }
    let db = context.db;
    let mut named = std::collections::BTreeSet::new();
    let mut named_values = std::collections::BTreeMap::new();
    let mut writes = Vec::with_capacity(args.len() / 3);
    for at in (0..args.len()).step_by(3) {
        let (key, path) = (args.at(at), utf8(args.at(at + 1))?);
        let is_there = exists(context.data, db, key)?;
        if !is_there && !is_root(path) {
            return Err(CommandError::line(NOT_ROOT));
        }
        let path = PathArgument::for_change(context, key, path, args.at(at + 2).len())?;
        // An earlier part may create the place, and logs of earlier releases have such commands.
        let is_checked = named.insert(key) && !context.data.caller.is_primary_link;
        if is_checked
            && let Some(document) = super::read(context.data, db, key)?
            && path.path.first(document.value()).is_none()
        {
            missing_member(&path.path)?;
        }
        if !context.data.is_replaying() {
            named_values.entry(key).or_insert_with(EarlierParts::default).charge(
                context,
                key,
                &path.path,
                args.at(at + 2),
            )?;
        }
        writes.push((key, path.path, parse_value(context.data, args.at(at + 2))?));
    }
    let (changes_before, mut is_all_set) = (context.data.dirty, true);
    for (key, path, parsed) in writes {
        if context.data.lookup_no_notify(db, key).is_some() {
            let mut edits = context.data.edits();
            let set = |document: &mut Document, _: &_| {
                set_at(&mut Editor::new(document, &mut edits), &path, parsed, Condition::Always)
            };
            let replaced = context.data.edit(db, key, set).map_err(wrong_type)?;
            context.data.record_edits(db, key, edits);
            if free_later(context.data, replaced.and_then(Result::ok).flatten()) {
                context.data.record_write(db, key, 1, EventClass::Module, "json.mset");
            } else {
                is_all_set = false;
            }
        } else {
            create(context.data, db, key, parsed.value, "json.mset");
        }
    }
    // The command counts as one change.
    context.data.dirty = context.data.dirty.min(changes_before + 1);
    match is_all_set {
        true => context.reply.ok(),
        false => context.reply.null(),
    }
    Ok(())
}

/// What the earlier parts of a JSON.MSET add to one document, at most. A later path may match all of it.
#[derive(Default)]
struct EarlierParts {
    /// The values that they add within their matches.
    values: usize,
}

impl EarlierParts {
    fn charge(&mut self, context: &DataContext<'_>, key: &[u8], path: &Path, value: &[u8]) -> CommandResult {
        let inner = value.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count();
        if path.missing() != Missing::Several {
            self.values = self.values.saturating_add(inner + 1);
            return Ok(());
        }
        let added = self.values.saturating_mul(value.len());
        context.budget.spend_bytes(added)?;
        context.data.check_growth(context.db, key, added)?;
        let entry = context.data.keyspace.db(context.db).lookup(key).filter(|_| inner > 0);
        let document = entry.and_then(|entry| entry.collection::<Document>());
        let matches =
            document.and_then(|document| path.cost(document.value(), 0)).map_or(0, |cost| cost.matches);
        self.values = self.values.saturating_add((self.values + matches).saturating_mul(inner));
        Ok(())
    }
}

/// JSON.DEL and JSON.FORGET. The root takes its key with it, and so does its last member.
pub(super) fn del(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    let path = PathArgument::parse(context, 2)?;
    let (db, key) = (context.db, context.arg(1));
    if path.path.is_root() {
        let is_deleted = exists(context.data, db, key)? && context.data.delete(db, key);
        if is_deleted {
            context.data.notify(EventClass::Module, "json.del", db, key);
        }
        context.reply.integer(i64::from(is_deleted));
        return Ok(());
    }
    let deleted = edit(context, "json.del", |document| {
        let locations = path.path.locations(document.value());
        let places = outermost(&locations);
        remove_each(document, &places);
        let is_emptied = matches!(document.value().view(), View::Object(members) if members.is_empty());
        Ok(((places.len(), is_emptied), !places.is_empty()))
    })?;
    let (deleted, is_emptied) = deleted.unwrap_or_default();
    // Before Redis 8 the empty object stays, and later commands of a log may rely on that.
    let keeps_empty_object = context.data.is_replaying() && context.data.author != Author::Redis8;
    if deleted > 0 && is_emptied && !keeps_empty_object {
        context.data.delete(db, key);
        context.data.propagation.replace(&[context.arg(0), key, b"$"]);
    }
    context.reply.integer(deleted as i64);
    Ok(())
}

/// JSON.CLEAR: empties arrays and objects, and sets numbers to zero. Counts those that were not so already.
pub(super) fn clear(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    if context.args.len() > 3 && !context.data.is_replaying() {
        return Err(ARITY.error(context.args));
    }
    let path = PathArgument::parse(context, 2)?;
    let cleared = edit(context, "json.clear", |document| {
        let locations = path.path.locations(document.value());
        let mut cleared = 0;
        change_each(document, &outermost(&locations), |document, place| {
            let empty = match value_at(document, place).view() {
                View::Array(elements) if !elements.is_empty() => Document::empty(false),
                View::Object(members) if !members.is_empty() => Document::empty(true),
                View::Number(number) if number.to_f64() != 0.0 => Document::number(Number::Int(0)),
                _ => return,
            };
            document.replace(place, empty);
            cleared += 1;
        });
        Ok((cleared, cleared > 0))
    })?;
    context.reply.integer(cleared.ok_or(NO_KEY)?);
    Ok(())
}
