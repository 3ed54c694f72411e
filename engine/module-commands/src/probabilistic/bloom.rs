//! BF.*: Bloom filters.

use squall_base::number_format::format_g;
use squall_config::Config;
use squall_dataset::arguments::float::parse_float;
use squall_dataset::edits::Edit;
use squall_dataset::error::OUT_OF_MEMORY;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, Reply};
use squall_store::probabilistic::{BadChunk, BloomFilter, BloomFull, Growth, TooLarge};
use squall_store::{Collection, ModuleType, parse_i64};

use super::{
    ARITY, Reserved, bytes_max, charge_rows, check_room, edit_or_insert, is_share, is_there,
    propagate_verbatim,
};

const NOT_FOUND: CommandError = CommandError::Line(std::borrow::Cow::Borrowed("ERR not found"));
const EXISTS: CommandError = CommandError::Line(std::borrow::Cow::Borrowed("ERR item exists"));

/// What a new filter promises.
struct Promise {
    error: f64,
    capacity: u64,
    growth: Growth,
}

impl Promise {
    fn configured(config: &Config) -> Promise {
        const ERROR_MAX: f64 = 0.25;
        let growth = match config.bf_expansion {
            0 => Growth::Refused,
            factor => Growth::By(factor),
        };
        Promise { error: config.bf_error_rate.min(ERROR_MAX), capacity: config.bf_initial_size, growth }
    }

    fn reserve(&self) -> Result<Reserved<BloomFilter>, CommandError> {
        let filter = BloomFilter::new(self.error, self.capacity, self.growth)
            .map_err(|TooLarge| CommandError::line("ERR Insufficient memory to create filter"))?;
        let mut arguments = vec![format!("{:e}", self.error), self.capacity.to_string()];
        match self.growth {
            Growth::Refused => arguments.push("NONSCALING".into()),
            Growth::By(factor) => arguments.extend(["EXPANSION".into(), factor.to_string()]),
        }
        Ok(Reserved { filter, command: "BF.RESERVE", arguments })
    }
}

/// BF.RESERVE key error capacity [EXPANSION factor] [NONSCALING]. Other arguments are ignored.
pub(super) fn reserve(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=7)?;
    let error = parse_float(context.arg(2)).ok_or(CommandError::line("ERR bad error rate"))?;
    if !is_share(error) {
        return Err(CommandError::line("ERR (0 < error rate range < 1) "));
    }
    let capacity = parse_i64(context.arg(3)).ok_or(CommandError::line("ERR bad capacity"))?;
    if capacity <= 0 {
        return Err(CommandError::line("ERR (capacity should be larger than 0)"));
    }
    let options = context.args.skip(4);
    let expansion = options.position("EXPANSION").map(|at| {
        let factor = options.get(at + 1).ok_or(CommandError::line("ERR no expansion"))?;
        let factor = parse_i64(factor).ok_or(CommandError::line("ERR bad expansion"))?;
        if factor < 1 {
            return Err(CommandError::line("ERR expansion should be greater or equal to 1"));
        }
        u32::try_from(factor).map_err(|_| CommandError::line("ERR bad expansion"))
    });
    let growth = match (options.position("NONSCALING"), expansion.transpose()?) {
        (None, Some(factor)) => Growth::By(factor),
        (None, None) => Promise::configured(&context.data.config).growth,
        (Some(_), None) => Growth::Refused,
        (Some(_), Some(_)) => return Err(CommandError::line("Nonscaling filters cannot expand")),
    };
    if filter_exists(context)? {
        return Err(EXISTS);
    }
    let reserved = Promise { error, capacity: capacity as u64, growth }.reserve()?;
    check_room(context, &reserved.filter)?;
    reserved.propagate(context);
    context.data.insert(context.db, context.arg(1), reserved.filter.into_value(), None);
    context.reply.ok();
    Ok(())
}

fn filter_exists(context: &mut DataContext<'_>) -> Result<bool, CommandError> {
    is_there(context, ModuleType::BloomFilter)
}

pub(super) fn add(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let results = add_items(context, context.args.skip(2), &Promise::configured(&context.data.config), true)?;
    match results.as_slice() {
        [Ok(is_new)] => context.reply.boolean(*is_new),
        [Err(full), ..] => {
            // It would fail at a replica too, which would then take its data for different and ask for all of it.
            context.data.propagation.suppress();
            return Err(full_error(*full));
        }
        _ => unreachable!("each item has a result"),
    }
    Ok(())
}

pub(super) fn madd(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let results = add_items(context, context.args.skip(2), &Promise::configured(&context.data.config), true)?;
    reply_added(&mut context.reply, &results);
    Ok(())
}

/// BF.INSERT key [CAPACITY n] [ERROR share] [EXPANSION factor] [NOCREATE] [NONSCALING] ITEMS item …
pub(super) fn insert(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let (mut promise, mut creates, mut is_fixed) = (Promise::configured(&context.data.config), true, false);
    let bad = || CommandError::line("Bad argument received");
    let mut args = context.args.reader_at(2);
    while !args.take("ITEMS") {
        let mut value = || args.value().map_err(|_| ARITY.error(context.args));
        match value()?.to_ascii_uppercase().as_slice() {
            b"NOCREATE" => creates = false,
            b"NONSCALING" => (promise.growth, is_fixed) = (Growth::Refused, true),
            b"CAPACITY" => {
                let capacity = parse_i64(value()?).ok_or(CommandError::line("Bad capacity"))?;
                promise.capacity = u64::try_from(capacity).ok().filter(|n| *n > 0).ok_or_else(bad)?;
            }
            b"ERROR" => {
                promise.error = parse_float(value()?).ok_or(CommandError::line("Bad error rate"))?;
                is_share(promise.error).then_some(()).ok_or_else(bad)?;
            }
            b"EXPANSION" => {
                let factor = parse_i64(value()?).ok_or(CommandError::line("Bad expansion"))?;
                let factor = u32::try_from(factor).ok().filter(|n| *n > 0).ok_or_else(bad)?;
                if !is_fixed {
                    promise.growth = Growth::By(factor);
                }
            }
            _ => return Err(CommandError::line("Unknown argument received")),
        }
    }
    let items = args.rest();
    if items.is_empty() {
        return Err(ARITY.error(context.args));
    }
    let results = add_items(context, items, &promise, creates)?;
    reply_added(&mut context.reply, &results);
    Ok(())
}

/// Adds items up to the first that the filter has no room for.
fn add_items(
    context: &mut DataContext<'_>,
    items: Args<'_>,
    promise: &Promise,
    creates: bool,
) -> Result<Vec<Result<bool, BloomFull>>, CommandError> {
    let create = || if creates { promise.reserve() } else { Err(NOT_FOUND) };
    let (budget, bytes_max, mut edits) = (context.budget, bytes_max(context), context.data.edits());
    let (results, is_new) = edit_or_insert(context, create, |filter: &mut BloomFilter| {
        let (layers, bytes) = filter.growth_for(items.len() as u64);
        charge_rows(budget, items.len(), filter.layers().len() + layers)?;
        let fits = |bytes: u64| bytes == 0 || filter.heap_bytes() + bytes as usize <= bytes_max;
        let new_items = || items.iter().filter(|item| !filter.contains(item)).count() as u64;
        if !fits(bytes) && !fits(filter.growth_for(new_items()).1) {
            return Err(CommandError::line(OUT_OF_MEMORY));
        }
        let mut results = Vec::with_capacity(items.len());
        for item in items.iter() {
            results.push(filter.add(item));
            match results.last() {
                Some(Ok(true)) => edits.report(Edit::AddToFilter { filter, item }),
                Some(Ok(false)) => {}
                _ => break,
            }
        }
        // RedisBloom replicates also what was refused.
        Ok((results, true))
    })?;
    context.data.record_edits(context.db, context.arg(1), edits);
    if is_new {
        propagate_verbatim(context);
    }
    Ok(results)
}

fn reply_added(reply: &mut Reply<'_>, results: &[Result<bool, BloomFull>]) {
    reply.array(results.len());
    for result in results {
        match result {
            Ok(is_new) => reply.boolean(*is_new),
            Err(full) => reply.error(&full_error(*full).to_string()),
        }
    }
}

fn full_error(full: BloomFull) -> CommandError {
    CommandError::line(match full {
        BloomFull::Fixed => "ERR non scaling filter is full",
        BloomFull::TooLarge => "ERR problem inserting into filter",
    })
}

/// BF.EXISTS. A key of another type has no items.
pub(super) fn exists(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let filter = context.data.read::<BloomFilter>(context.db, context.args.at(1)).ok().flatten();
    context.reply.boolean(filter.is_some_and(|filter| filter.contains(context.args.at(2))));
    Ok(())
}

pub(super) fn mexists(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let items = context.args.skip(2);
    let filter = context.data.read::<BloomFilter>(context.db, context.args.at(1)).ok().flatten();
    charge_rows(context.budget, items.len(), filter.map_or(0, |filter| filter.layers().len()))?;
    context.reply.array(items.len());
    for item in items.iter() {
        context.reply.boolean(filter.is_some_and(|filter| filter.contains(item)));
    }
    Ok(())
}

pub(super) fn card(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let filter = context.data.read::<BloomFilter>(context.db, context.args.at(1))?;
    context.reply.integer(filter.map_or(0, BloomFilter::items) as i64);
    Ok(())
}

/// BF.INFO key [field]. Sizes are those that RedisBloom computes.
pub(super) fn info(context: &mut DataContext<'_>) -> CommandResult {
    const FILTER_BYTES: u64 = 32;
    const LAYER_BYTES: u64 = 64;
    ARITY.check(context.args, 2..=3)?;
    let filter = context.data.read::<BloomFilter>(context.db, context.args.at(1))?.ok_or(NOT_FOUND)?;
    let capacity = filter.layers().iter().fold(0u64, |sum, layer| sum.wrapping_add(layer.capacity));
    let layers = filter.layers().len() as u64;
    let expansion = match filter.growth() {
        Growth::Refused => None,
        Growth::By(factor) => Some(factor.into()),
    };
    let fields: [(&str, &str, Option<u64>); 5] = [
        ("CAPACITY", "Capacity", Some(capacity)),
        ("SIZE", "Size", Some(FILTER_BYTES + layers * LAYER_BYTES + filter.data_bytes())),
        ("FILTERS", "Number of filters", Some(layers)),
        ("ITEMS", "Number of items inserted", Some(filter.items())),
        ("EXPANSION", "Expansion rate", expansion),
    ];
    let reply = &mut context.reply;
    let put = |reply: &mut Reply<'_>, value: Option<u64>| match value {
        Some(value) => reply.integer(value as i64),
        None => reply.null(),
    };
    let Some(wanted) = context.args.get(2) else {
        reply.map(fields.len());
        for (_, name, value) in fields {
            reply.simple(name);
            put(reply, value);
        }
        return Ok(());
    };
    let found = fields.into_iter().find(|(arg, ..)| arg.as_bytes().eq_ignore_ascii_case(wanted));
    let (_, name, value) = found.ok_or(CommandError::line("Invalid information value"))?;
    match reply.is_resp3() {
        true => {
            reply.map(1);
            reply.simple(name);
        }
        false => reply.array(1),
    }
    put(reply, value);
    Ok(())
}

/// BF.DEBUG: a line about the filter, and one for each layer.
pub(super) fn debug(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let filter = context.data.read::<BloomFilter>(context.db, context.args.at(1))?.ok_or(NOT_FOUND)?;
    context.reply.array(1 + filter.layers().len());
    context.reply.bulk_str(&format!("size:{}", filter.items()));
    for layer in filter.layers() {
        let bytes = layer.data_bytes();
        context.reply.bulk_str(&format!(
            "bytes:{bytes} bits:{} hashes:{} hashwidth:64 capacity:{} size:{} ratio:{}",
            bytes * 8,
            layer.hashes,
            layer.capacity,
            layer.items,
            format_g(layer.error, 6),
        ));
    }
    Ok(())
}

/// BF.SCANDUMP key position.
pub(super) fn scandump(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let position = context.arg(2);
    let filter = context.data.read::<BloomFilter>(context.db, context.args.at(1))?.ok_or(NOT_FOUND)?;
    let position = parse_i64(position).ok_or(CommandError::line("Second argument must be numeric"))?;
    let chunk = u64::try_from(position).ok().and_then(|position| filter.chunk(position));
    let (next, chunk) = chunk.unwrap_or_default();
    context.reply.array(2);
    context.reply.integer(next as i64);
    context.reply.bulk_bytes(chunk.into());
    Ok(())
}

/// BF.LOADCHUNK key position chunk.
pub(super) fn loadchunk(context: &mut DataContext<'_>) -> CommandResult {
    const BAD: CommandError = CommandError::Line(std::borrow::Cow::Borrowed("ERR received bad data"));
    ARITY.check(context.args, 4..=4)?;
    let (db, key, chunk) = (context.db, context.arg(1), context.arg(3));
    let position =
        parse_i64(context.arg(2)).ok_or(CommandError::line("ERR Second argument must be numeric"))?;
    let is_there = filter_exists(context)?;
    if !is_there && position == 1 {
        let filter = BloomFilter::from_header(chunk).ok_or(BAD)?;
        check_room(context, &filter)?;
        context.data.insert(db, key, filter.into_value(), None);
        context.reply.ok();
        return Ok(());
    }
    let position = u64::try_from(position).ok();
    let load = |filter: &mut BloomFilter, _: &_| {
        position.map_or(Err(BadChunk::Malformed), |position| filter.load_chunk(position, chunk))
    };
    context.data.edit(db, key, load)?.ok_or(NOT_FOUND)?.map_err(|bad| match bad {
        BadChunk::Malformed => BAD,
        BadChunk::NoLayer => CommandError::line("ERR invalid offset - no link found"),
        BadChunk::TooLong => CommandError::line("ERR invalid chunk - Too big for current filter"),
    })?;
    context.data.record_change(db, key);
    context.reply.ok();
    Ok(())
}
