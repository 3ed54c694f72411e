//! CF.*: cuckoo filters.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use squall_config::Config;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::probabilistic::{CuckooFilter, CuckooFull, CuckooOptions, TooLarge};
use squall_store::{Collection, ModuleType, parse_i64};

use super::{ARITY, Reserved, bytes_max, check_room, edit_or_insert, is_there, propagate_verbatim};

const NOT_FOUND: CommandError = CommandError::Line(Cow::Borrowed("ERR not found"));
const EXISTS: CommandError = CommandError::Line(Cow::Borrowed("ERR item exists"));
const BAD_POSITION: CommandError = CommandError::Line(Cow::Borrowed("Invalid position"));

fn configured(config: &Config) -> CuckooOptions {
    CuckooOptions {
        capacity: config.cf_initial_size.max(2 * u64::from(config.cf_bucket_size)),
        bucket_size: config.cf_bucket_size,
        iterations_max: config.cf_iterations_max,
        expansion: config.cf_expansion,
    }
}

fn check_capacity(capacity: u64, bucket_size: u8) -> CommandResult {
    match capacity < 2 * u64::from(bucket_size) {
        true => Err(CommandError::line("Capacity must be at least (BucketSize * 2)")),
        false => Ok(()),
    }
}

fn new_filter(mut options: CuckooOptions) -> Result<Reserved<CuckooFilter>, CommandError> {
    if options.expansion > 0 {
        options.expansion = options.expansion.next_power_of_two();
    }
    let filter = CuckooFilter::new(options)
        .map_err(|TooLarge| CommandError::line("ERR Insufficient memory to create filter"))?;
    let CuckooOptions { capacity, bucket_size, iterations_max, expansion } = options;
    let arguments =
        format!("{capacity} BUCKETSIZE {bucket_size} MAXITERATIONS {iterations_max} EXPANSION {expansion}");
    Ok(Reserved {
        filter,
        command: "CF.RESERVE",
        arguments: arguments.split(' ').map(str::to_owned).collect(),
    })
}

/// CF.RESERVE key capacity [BUCKETSIZE n] [MAXITERATIONS n] [EXPANSION n]. Other pairs of arguments are ignored.
pub(super) fn reserve(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=11)?;
    if context.args.len().is_multiple_of(2) {
        return Err(ARITY.error(context.args));
    }
    let capacity = capacity(context.arg(2))?;
    let (args, defaults) = (context.args.skip(3), configured(&context.data.config));
    let bucket_size = option(args, "BUCKETSIZE", 1..=255, defaults.bucket_size.into())? as u8;
    let iterations_max = option(args, "MAXITERATIONS", 1..=65535, defaults.iterations_max.into())? as u16;
    let expansion = option(args, "EXPANSION", 0..=32768, defaults.expansion.into())? as u16;
    let options = CuckooOptions { capacity, bucket_size, iterations_max, expansion };
    check_capacity(capacity, bucket_size)?;
    if filter_exists(context)? {
        return Err(EXISTS);
    }
    let reserved = new_filter(options)?;
    check_room(context, &reserved.filter)?;
    reserved.propagate(context);
    context.data.insert(context.db, context.arg(1), reserved.filter.into_value(), None);
    context.reply.ok();
    Ok(())
}

/// Negative capacities are as good as none.
fn capacity(text: &[u8]) -> Result<u64, CommandError> {
    let capacity = parse_i64(text).ok_or(CommandError::line("Bad capacity"))?;
    Ok(u64::try_from(capacity).unwrap_or(0))
}

fn option(args: Args<'_>, name: &str, range: RangeInclusive<i64>, default: i64) -> Result<i64, CommandError> {
    let Some(value) = args.position(name).and_then(|at| args.get(at + 1)) else { return Ok(default) };
    let value = parse_i64(value).ok_or_else(|| CommandError::line(format!("Couldn't parse {name}")))?;
    if range.contains(&value) {
        return Ok(value);
    }
    let (first, last) = (range.start(), range.end());
    Err(CommandError::line(format!(
        "{name}: value must be an integer between {first} and {last}, inclusive."
    )))
}

fn filter_exists(context: &mut DataContext<'_>) -> Result<bool, CommandError> {
    is_there(context, ModuleType::CuckooFilter)
}

/// How items are added.
#[derive(Clone, Copy, Default)]
struct Addition {
    /// For a filter that has to be created.
    capacity: Option<u64>,
    /// Leaves out items that the filter seems to have.
    is_only_new: bool,
    /// Fails if there is no filter.
    never_creates: bool,
    /// CF.INSERT and CF.INSERTNX, which replicate also what was refused.
    is_insert: bool,
}

pub(super) fn add(context: &mut DataContext<'_>) -> CommandResult {
    add_one(context, false)
}

pub(super) fn addnx(context: &mut DataContext<'_>) -> CommandResult {
    add_one(context, true)
}

fn add_one(context: &mut DataContext<'_>, is_only_new: bool) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let addition = Addition { is_only_new, ..Addition::default() };
    let results = add_items(context, context.args.skip(2), addition)?;
    let is_added = results[0].map_err(full_error)?;
    context.reply.boolean(is_added);
    Ok(())
}

pub(super) fn insert(context: &mut DataContext<'_>) -> CommandResult {
    for result in insert_many(context, false)? {
        match result {
            Ok(is_added) => context.reply.boolean(is_added),
            Err(_) if context.reply.is_resp3() => context.reply.boolean(false),
            Err(_) => context.reply.integer(-1),
        }
    }
    Ok(())
}

pub(super) fn insertnx(context: &mut DataContext<'_>) -> CommandResult {
    for result in insert_many(context, true)? {
        context.reply.integer(result.map_or(-1, i64::from));
    }
    Ok(())
}

/// CF.INSERT key [CAPACITY n] [NOCREATE] ITEMS item … Replies with the number of results.
fn insert_many(
    context: &mut DataContext<'_>,
    is_only_new: bool,
) -> Result<Vec<Result<bool, CuckooFull>>, CommandError> {
    ARITY.check(context.args, 4..)?;
    let mut addition = Addition { capacity: None, is_only_new, never_creates: false, is_insert: true };
    let mut args = context.args.reader_at(2);
    while !args.take("ITEMS") {
        let mut value = || args.value().map_err(|_| ARITY.error(context.args));
        match value()?.to_ascii_uppercase().as_slice() {
            b"NOCREATE" => addition.never_creates = true,
            b"CAPACITY" => {
                let capacity = capacity(value()?)?;
                // The primary has checked it against its own bucket size.
                let bucket_size =
                    if context.data.is_replaying() { 1 } else { context.data.config.cf_bucket_size };
                check_capacity(capacity, bucket_size)?;
                addition.capacity = Some(capacity);
            }
            _ => return Err(CommandError::line("Unknown argument received")),
        }
    }
    let items = args.rest();
    if items.is_empty() {
        return Err(ARITY.error(context.args));
    }
    let results = add_items(context, items, addition)?;
    context.reply.array(results.len());
    Ok(results)
}

fn add_items(
    context: &mut DataContext<'_>,
    items: Args<'_>,
    addition: Addition,
) -> Result<Vec<Result<bool, CuckooFull>>, CommandError> {
    let defaults = configured(&context.data.config);
    let create = || match addition.never_creates {
        true => Err(NOT_FOUND),
        false => {
            new_filter(CuckooOptions { capacity: addition.capacity.unwrap_or(defaults.capacity), ..defaults })
        }
    };
    // What the primary or the append-only file has added is taken at any number of layers.
    let layers_max =
        if context.data.is_replaying() { usize::MAX } else { context.data.config.cf_layers_max as usize };
    let bytes_max = bytes_max(context);
    let (results, is_new) = edit_or_insert(context, create, |filter: &mut CuckooFilter| {
        let add_one = |item| match addition.is_only_new && filter.contains(item) {
            true => Ok(false),
            false => filter.add(item, layers_max, bytes_max).map(|()| true),
        };
        let results = items.iter().map(add_one).collect::<Vec<_>>();
        let is_changed = addition.is_insert || results.iter().any(Result::is_ok);
        Ok((results, is_changed))
    })?;
    if results.iter().any(|result| matches!(result, Err(CuckooFull::TooLarge | CuckooFull::NoRoom))) {
        let added = items.iter().zip(&results).filter(|(_, result)| **result == Ok(true));
        let mut command = vec![b"CF.INSERT", context.arg(1), b"ITEMS"];
        command.extend(added.map(|(item, _)| item));
        match command.len() {
            3 => context.data.propagation.suppress(),
            _ => context.data.propagation.replace(&command),
        }
    } else if is_new {
        propagate_verbatim(context);
    }
    Ok(results)
}

fn full_error(full: CuckooFull) -> CommandError {
    CommandError::line(match full {
        CuckooFull::Fixed => "Filter is full",
        CuckooFull::TooLarge => "Maximum expansions reached",
        CuckooFull::NoRoom => squall_dataset::error::OUT_OF_MEMORY,
    })
}

/// The filter for a question about items. A key of another type has none.
fn asked<'d>(context: &'d mut DataContext<'_>) -> Option<&'d CuckooFilter> {
    context.data.read::<CuckooFilter>(context.db, context.args.at(1)).ok().flatten()
}

pub(super) fn exists(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let item = context.arg(2);
    let is_there = asked(context).is_some_and(|filter| filter.contains(item));
    context.reply.boolean(is_there);
    Ok(())
}

pub(super) fn mexists(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let items = context.args.skip(2);
    let filter = context.data.read::<CuckooFilter>(context.db, context.args.at(1)).ok().flatten();
    context.reply.array(items.len());
    for item in items.iter() {
        context.reply.boolean(filter.is_some_and(|filter| filter.contains(item)));
    }
    Ok(())
}

pub(super) fn count(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let item = context.arg(2);
    let count = asked(context).map_or(0, |filter| filter.count(item));
    context.reply.integer(count as i64);
    Ok(())
}

pub(super) fn del(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let (db, key, item) = (context.db, context.arg(1), context.arg(2));
    let deleted = context.data.edit(db, key, |filter: &mut CuckooFilter, _| filter.delete(item));
    let is_deleted = deleted.ok().flatten().ok_or(CommandError::line("Not found"))?;
    context.data.record_change(db, key);
    context.reply.boolean(is_deleted);
    Ok(())
}

pub(super) fn compact(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let (db, key) = (context.db, context.arg(1));
    let compacted = context.data.edit(db, key, |filter: &mut CuckooFilter, _| filter.compact(true));
    compacted.ok().flatten().ok_or(CommandError::line("Cuckoo filter was not found"))?;
    context.data.record_change(db, key);
    context.reply.ok();
    Ok(())
}

/// CF.INFO. The size is the one that RedisBloom computes.
pub(super) fn info(context: &mut DataContext<'_>) -> CommandResult {
    const FILTER_BYTES: u64 = 40;
    const LAYER_BYTES: u64 = 16;
    ARITY.check(context.args, 2..=2)?;
    let filter = context.data.read::<CuckooFilter>(context.db, context.args.at(1))?.ok_or(NOT_FOUND)?;
    let layers = filter.layers_len() as u64;
    let fields = [
        ("Size", FILTER_BYTES + LAYER_BYTES * layers + filter.data_bytes()),
        ("Number of buckets", filter.buckets()),
        ("Number of filters", layers),
        ("Number of items inserted", filter.items()),
        ("Number of items deleted", filter.deleted()),
        ("Bucket size", filter.bucket_size().into()),
        ("Expansion rate", filter.expansion().into()),
        ("Max iterations", filter.iterations_max().into()),
    ];
    context.reply.map(fields.len());
    for (name, value) in fields {
        context.reply.simple(name);
        context.reply.integer(value as i64);
    }
    Ok(())
}

pub(super) fn debug(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let filter = context.data.read::<CuckooFilter>(context.db, context.args.at(1))?.ok_or(NOT_FOUND)?;
    context.reply.bulk_str(&format!(
        "bktsize:{} buckets:{} items:{} deletes:{} filters:{} max_iterations:{} expansion:{}",
        filter.bucket_size(),
        filter.buckets(),
        filter.items(),
        filter.deleted(),
        filter.layers_len(),
        filter.iterations_max(),
        filter.expansion(),
    ));
    Ok(())
}

/// CF.SCANDUMP key position.
pub(super) fn scandump(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let position = parse_i64(context.arg(2)).and_then(|at| u64::try_from(at).ok()).ok_or(BAD_POSITION)?;
    let filter = context.data.read::<CuckooFilter>(context.db, context.args.at(1))?.ok_or(NOT_FOUND)?;
    let chunk = filter.chunk(position);
    context.reply.array(2);
    match chunk {
        Some((next, chunk)) => {
            context.reply.integer(next as i64);
            context.reply.bulk_bytes(chunk.into());
        }
        None => {
            context.reply.integer(0);
            context.reply.null();
        }
    }
    Ok(())
}

/// CF.LOADCHUNK key position chunk.
pub(super) fn loadchunk(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=4)?;
    let (db, key, chunk) = (context.db, context.arg(1), context.arg(3));
    let is_there = filter_exists(context)?;
    let position = parse_i64(context.arg(2)).and_then(|at| u64::try_from(at).ok()).filter(|at| *at > 0);
    match position.ok_or(BAD_POSITION)? {
        1 if is_there => return Err(EXISTS),
        1 => {
            const HEADER_BYTES: usize = 38;
            let problem =
                if chunk.len() == HEADER_BYTES { "Couldn't create filter!" } else { "Invalid header" };
            let filter = CuckooFilter::from_header(chunk).ok_or(CommandError::line(problem))?;
            check_room(context, &filter)?;
            context.data.insert(db, key, filter.into_value(), None);
        }
        position => {
            let load = |filter: &mut CuckooFilter, _: &_| filter.load_chunk(position, chunk);
            let loaded = context.data.edit(db, key, load)?.ok_or(NOT_FOUND)?;
            loaded.map_err(|_| CommandError::line("Couldn't load chunk!"))?;
            context.data.record_change(db, key);
        }
    }
    context.reply.ok();
    Ok(())
}
