//! TS.GET, INFO and READ.

use squall_clock::{Mono, Nanos};
use squall_dataset::blocked_clients::KeyWait;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, OwnedArgs, Reply};
use squall_store::time_series::{Chunk, Rule, TimeSeries};
use squall_store::{DataType, ModuleType, parse_i64};

use super::many::reply_labels;
use super::range::latest_bucket;
use super::{ARITY, compaction, parse_time, reply_sample, series, wrong_type};

/// TS.GET key [LATEST].
pub(super) fn get(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 2..=3)?;
    let last = series(context.data, context.db, args.at(1))?.last();
    let latest = match args.get(2) {
        Some(arg) if arg.eq_ignore_ascii_case(b"LATEST") => {
            latest_bucket(context.data, context.db, args.at(1))
        }
        Some(_) => return Err(CommandError::line("ERR TSDB: wrong 3rd argument")),
        None => None,
    };
    match latest.or(last) {
        Some(sample) => reply_sample(&mut context.reply, sample),
        None => context.reply.array(0),
    }
    Ok(())
}

/// TS.INFO key [DEBUG].
pub(super) fn info(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 2..=3)?;
    let (db, key) = (context.db, args.at(1));
    let found = series(context.data, db, key)?.clone();
    let (data, reply) = (&*context.data, &mut context.reply);
    let with_chunks = args.get(2).is_some_and(|arg| arg.eq_ignore_ascii_case(b"DEBUG"));
    let bytes = data.keyspace.db(db).lookup(key).map_or(0, |entry| entry.memory_bytes());
    let options = found.options;
    reply.map(if with_chunks { 16 } else { 14 });
    let numbers = [
        ("totalSamples", found.visible_len() as u64),
        ("memoryUsage", bytes as u64),
        ("firstTimestamp", found.first_visible().unwrap_or(0)),
        ("lastTimestamp", found.last().map_or(0, |last| last.time)),
        ("retentionTime", options.retention),
        ("chunkCount", found.chunks_len().max(1) as u64),
        ("chunkSize", options.chunk_bytes.into()),
    ];
    for (name, number) in numbers {
        reply.simple(name);
        reply.integer(number as i64);
    }
    reply.simple("chunkType");
    reply.simple(if options.is_compressed { "compressed" } else { "uncompressed" });
    reply.simple("duplicatePolicy");
    reply.simple(options.duplicates.unwrap_or(data.config.ts_duplicate_policy).name());
    reply.simple("labels");
    reply_labels(reply, found.labels().iter().map(|(name, value)| (name, Some(value))));
    reply.simple("sourceKey");
    match compaction::filling_rule(data, db, key) {
        Some((source, _)) => reply.bulk(source),
        None => reply.null(),
    }
    reply.simple("rules");
    let in_force = |rule: &&Rule| compaction::is_in_force(data, db, key, &rule.target);
    reply_rules(reply, &found.rules().iter().filter(in_force).collect::<Vec<_>>());
    reply.simple("ignoreMaxTimeDiff");
    reply.integer(options.ignored_distance as i64);
    reply.simple("ignoreMaxValDiff");
    match reply.is_resp3() {
        true => reply.double(options.ignored_change),
        false => reply.bulk_str(&options.ignored_change.to_string()),
    }
    if with_chunks {
        reply.simple("keySelfName");
        reply.bulk(key);
        reply.simple("Chunks");
        reply.array(found.chunks_len());
        found.chunks().for_each(|chunk| reply_chunk(reply, chunk));
    }
    Ok(())
}

fn reply_rules(reply: &mut Reply<'_>, rules: &[&Rule]) {
    match reply.is_resp3() {
        true => reply.map(rules.len()),
        false => reply.array(rules.len()),
    }
    for rule in rules {
        if !reply.is_resp3() {
            reply.array(4);
        }
        reply.bulk(&rule.target);
        if reply.is_resp3() {
            reply.array(3);
        }
        reply.integer(rule.buckets.duration as i64);
        reply.simple(&rule.aggregation.name().to_ascii_uppercase());
        reply.integer(rule.buckets.align as i64);
    }
}

fn reply_chunk(reply: &mut Reply<'_>, chunk: &Chunk) {
    let (len, bytes) = (chunk.len(), chunk.heap_bytes());
    reply.map(5);
    let numbers = [
        ("startTimestamp", chunk.first().time as i64),
        ("endTimestamp", chunk.last().time as i64),
        ("samples", len as i64),
        ("size", bytes as i64),
    ];
    for (name, number) in numbers {
        reply.simple(name);
        reply.integer(number);
    }
    reply.simple("bytesPerSample");
    let each = bytes as f64 / len as f64;
    match reply.is_resp3() {
        true => reply.double(each),
        false => reply.bulk_str(&each.to_string()),
    }
}

struct ReadOptions {
    count: usize,
    /// How long to wait for how many samples.
    block: Option<(u64, usize)>,
}

/// TS.READ key from [BLOCK ms samples] [MAX_COUNT samples]: the samples from a time on, waiting for them if it has to.
pub(super) fn read(context: &mut DataContext<'_>) -> CommandResult {
    let args = context.args;
    ARITY.check(args, 3..=8)?;
    let last = context
        .data
        .read::<TimeSeries>(context.db, args.at(1))
        .map_err(wrong_type)?
        .and_then(TimeSeries::last);
    let from = match args.at(2) {
        b"-" => 0,
        b"+" => last.map_or(0, |last| last.time),
        b"$" => last.map_or(0, |last| last.time.saturating_add(1)),
        text => parse_time(text).ok_or(super::BAD_TIME)?,
    };
    let options = ReadOptions::parse(args.skip(3))?;
    let found = context.data.read::<TimeSeries>(context.db, args.at(1)).map_err(wrong_type)?;
    let exists = found.is_some();
    let samples = found.into_iter().flat_map(|found| found.samples(from, u64::MAX));
    let samples: Vec<_> = samples.take(options.count).collect();
    if let Some((ms, wanted)) = options.block
        && samples.len() < wanted
        && wait(context, from, ms, exists)?
    {
        return Ok(());
    }
    context.reply.array(samples.len());
    samples.iter().for_each(|sample| reply_sample(&mut context.reply, *sample));
    Ok(())
}

/// Blocks the client until the series changes or its time is up. Returns false if it does not have to wait.
fn wait(context: &mut DataContext<'_>, from: u64, ms: u64, exists: bool) -> Result<bool, CommandError> {
    let client = context.data.caller.id;
    let is_due = client.is_some_and(|client| context.data.blocked_clients.is_due(client));
    let is_new = !client.is_some_and(|client| context.data.blocked_clients.contains(client));
    // The deletion of the series ends the wait, too.
    if is_due && ms > 0 || !is_new && !exists {
        return Ok(false);
    }
    // The keywords for times mean those at the first execution.
    let from = from.to_string();
    let mut args: Vec<&[u8]> = context.args.iter().collect();
    args[2] = from.as_bytes();
    let request = OwnedArgs::from_slices(&args);
    let wait = KeyWait {
        kind: DataType::Module(ModuleType::TimeSeries),
        unblocks_on_key_loss: true,
        // What is there is the reply then, too.
        deadline: None,
    };
    if !context.block_on_keys([context.args.at(1)].into_iter(), wait, request) {
        return Err(CommandError::line(
            "ERR TSDB: blocking TS.READ is not allowed inside MULTI, EVAL, or a deny-blocking context",
        ));
    }
    if let Some(client) = client.filter(|_| is_new && ms > 0) {
        let deadline = Mono(context.data.now.mono.0.saturating_add(Nanos::from_millis(ms).0));
        context.data.blocked_clients.retry_at(client, Some(deadline));
    }
    Ok(true)
}

impl ReadOptions {
    fn parse(args: Args<'_>) -> Result<ReadOptions, CommandError> {
        let mut options = ReadOptions { count: usize::MAX, block: None };
        let number = |text: Option<&[u8]>, name: &str| {
            let number = text.and_then(parse_i64).and_then(|number| u64::try_from(number).ok());
            number.ok_or_else(|| CommandError::line(format!("ERR TSDB: Couldn't parse {name}")))
        };
        let mut args = args.reader_at(0);
        while !args.is_empty() {
            if args.take("BLOCK") {
                options.block =
                    Some((number(args.next_arg(), "BLOCK")?, number(args.next_arg(), "BLOCK")? as usize));
            } else if args.take("MAX_COUNT") {
                options.count = number(args.next_arg(), "MAX_COUNT")? as usize;
            } else {
                return Err(CommandError::Syntax);
            }
        }
        match (options.block.map_or(1, |(_, wanted)| wanted), options.count) {
            (0, _) | (_, 0) => Err(CommandError::line("ERR TSDB: min_count and max_count must be positive")),
            (wanted, count) if wanted > count => {
                Err(CommandError::line("ERR TSDB: min_count must not exceed max_count"))
            }
            _ => Ok(options),
        }
    }
}
