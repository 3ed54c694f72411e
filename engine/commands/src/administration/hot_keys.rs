//! HOTKEYS: which keys take most of the server's time or traffic while a client wants to know.

use squall_clock::Nanos;
use squall_resp::ArgReader;
use squall_store::{SLOT_COUNT, parse_i64};

use super::server;
use crate::cluster::parse_slot;
use crate::state::hot_keys::{Cost, HotKeys};
use crate::table::{Argument, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context};

const SHOWN_KEYS_MAX: i64 = 64;
const DURATION_SECONDS_MAX: i64 = 1_000_000;

const CONTROL: &[Flag] = &[Flag::Admin, Flag::NoScript];
const SPECIAL: &[&str] = &["request_policy:special"];

pub(super) const HOTKEYS: Command = Command::container("hotkeys", SUBCOMMANDS)
    .group(Group::Server)
    .since("8.6.0")
    .summary("Finds the keys that take most time or traffic.");

const SUBCOMMANDS: &[Command] = &[
    server("get", 2, get, CONTROL)
        .since("8.6.0")
        .tips(&["nondeterministic_output", "request_policy:special", "response_policy:special"])
        .summary("Returns the keys found so far."),
    Command::help().group(Group::Server).since("8.6.0"),
    server("reset", 2, reset, CONTROL).since("8.6.0").tips(SPECIAL).summary("Forgets the keys found."),
    server("start", -2, start, CONTROL).since("8.6.0").tips(SPECIAL).summary("Starts counting.").arguments(
        &[
            Argument::block(
                "metrics",
                &[
                    Argument::integer("count"),
                    Argument::keyword("CPU").optional(),
                    Argument::keyword("NET").optional(),
                ],
            )
            .token("METRICS"),
            Argument::integer("k").token("COUNT").optional(),
            Argument::integer("seconds").token("DURATION").optional(),
            Argument::integer("ratio").token("SAMPLE").optional(),
            Argument::block("slots", &[Argument::integer("count"), Argument::integer("slot").multiple()])
                .token("SLOTS")
                .optional(),
        ],
    ),
    server("stop", 2, stop, CONTROL).since("8.6.0").tips(SPECIAL).summary("Stops counting."),
];

fn start(context: &mut Context<'_>) -> CommandResult {
    let now = context.engine.data.now;
    if context.engine.hot_keys.as_ref().is_some_and(|hot| hot.is_active(now.mono)) {
        return Err(CommandError::line("ERR hotkey tracking session already in progress"));
    }
    let process = &context.engine.process_info;
    let mut hot = HotKeys {
        shown: 10,
        sample_ratio: 1,
        began: now.mono,
        began_unix_ms: now.unix_ms().0,
        cpu_us_before: (process.cpu_user_us, process.cpu_system_us),
        ..HotKeys::default()
    };
    let mut args = context.args.reader_at(2);
    read_metrics(&mut args, &mut hot)?;
    while let Some(arg) = args.next_arg() {
        let text = args.value()?;
        let number = |range: std::ops::RangeInclusive<i64>, error: &'static str| {
            parse_i64(text).filter(|number| range.contains(number)).ok_or(CommandError::line(error))
        };
        match arg.to_ascii_uppercase().as_slice() {
            b"COUNT" => {
                hot.shown = number(1..=SHOWN_KEYS_MAX, "ERR COUNT must be between 1 and 64")? as usize
            }
            b"SAMPLE" => hot.sample_ratio = number(1..=i64::MAX, "ERR SAMPLE ratio must be positive")? as u64,
            b"DURATION" => {
                let seconds =
                    number(0..=DURATION_SECONDS_MAX, "ERR DURATION must be between 1 and 1000000")? as u64;
                hot.ends = (seconds > 0).then(|| now.mono + Nanos::from_millis(seconds * 1_000));
            }
            b"SLOTS" => {
                if !context.engine.config.cluster_enabled {
                    return Err(CommandError::line("ERR SLOTS parameter cannot be used in non-cluster mode"));
                }
                let count =
                    number(1..=SLOT_COUNT as i64, "ERR SLOTS count must be between 1 and 16384")? as usize;
                let slot = |_| parse_slot(args.next_arg().unwrap_or_default());
                hot.slots = (0..count).map(slot).collect::<Result<_, _>>()?;
                hot.slots.sort_unstable();
            }
            _ => return Err(CommandError::Syntax),
        }
    }
    context.engine.hot_keys = Some(Box::new(hot));
    context.reply.ok();
    Ok(())
}

/// Reads `METRICS count metric ...`.
fn read_metrics(args: &mut ArgReader<'_>, hot: &mut HotKeys) -> CommandResult {
    if !args.take("METRICS") {
        return Err(CommandError::line("ERR METRICS parameter is required"));
    }
    let count = args.take_parsed(parse_i64).filter(|count| (1..=2).contains(count));
    let count = count.ok_or(CommandError::line("ERR METRICS count must be > 0 and <= 2"))?;
    loop {
        match () {
            () if !hot.counts_cpu && args.take("CPU") => hot.counts_cpu = true,
            () if !hot.counts_bytes && args.take("NET") => hot.counts_bytes = true,
            () => break,
        }
    }
    match i64::from(hot.counts_cpu) + i64::from(hot.counts_bytes) {
        0 if !args.is_empty() => {
            Err(CommandError::line("ERR METRICS no valid metrics passed. Supported: CPU|NET"))
        }
        named if named != count => {
            Err(CommandError::line("ERR METRICS count does not match number of metric types provided"))
        }
        _ => Ok(()),
    }
}

fn stop(context: &mut Context<'_>) -> CommandResult {
    let now = context.engine.data.now.mono;
    match context.engine.hot_keys.as_mut().filter(|hot| hot.is_active(now)) {
        Some(hot) => {
            hot.stopped = Some(now);
            context.reply.ok();
        }
        None => context.reply.null(),
    }
    Ok(())
}

fn reset(context: &mut Context<'_>) -> CommandResult {
    let now = context.engine.data.now.mono;
    if context.engine.hot_keys.as_ref().is_some_and(|hot| hot.is_active(now)) {
        return Err(CommandError::line("ERR hotkey tracking session in progress, stop tracking first"));
    }
    context.engine.hot_keys = None;
    context.reply.ok();
    Ok(())
}

/// Replies with a map within an array, as Redis does: a cluster's nodes are answered for together.
fn get(context: &mut Context<'_>) -> CommandResult {
    let (now, process) = (context.engine.data.now.mono, &context.engine.process_info);
    let Some(hot) = &context.engine.hot_keys else {
        context.reply.null();
        return Ok(());
    };
    let us = |cost: Cost| cost.cpu.as_micros();
    let mut numbers = vec![
        ("all-commands-all-slots-us", us(hot.total)),
        ("net-bytes-all-commands-all-slots", hot.total.bytes),
    ];
    if !hot.slots.is_empty() {
        if hot.sample_ratio > 1 {
            numbers.push(("sampled-commands-selected-slots-us", us(hot.sampled_of_slots)));
            numbers.push(("net-bytes-sampled-commands-selected-slots", hot.sampled_of_slots.bytes));
        }
        numbers.push(("all-commands-selected-slots-us", us(hot.total_of_slots)));
        numbers.push(("net-bytes-all-commands-selected-slots", hot.total_of_slots.bytes));
    }
    numbers.push(("collection-start-time-unix-ms", hot.began_unix_ms));
    numbers.push(("collection-duration-ms", hot.until(now).since(hot.began).as_millis()));
    if hot.counts_cpu {
        let (user, system) = hot.cpu_us_before;
        numbers.push(("total-cpu-time-user-ms", process.cpu_user_us.saturating_sub(user) / 1_000));
        numbers.push(("total-cpu-time-sys-ms", process.cpu_system_us.saturating_sub(system) / 1_000));
    }
    if hot.counts_bytes {
        numbers.push(("total-net-bytes", hot.total_of_slots.bytes));
    }
    let reply = &mut context.reply;
    reply.array(1);
    reply.map(3 + numbers.len() + usize::from(hot.counts_cpu) + usize::from(hot.counts_bytes));
    reply.bulk_str("tracking-active");
    reply.integer(i64::from(hot.is_active(now)));
    reply.bulk_str("sample-ratio");
    reply.integer(hot.sample_ratio as i64);
    reply.bulk_str("selected-slots");
    let all = [0, SLOT_COUNT as u16 - 1];
    let ranges: Vec<(u16, u16)> = match hot.slots.as_slice() {
        [] => vec![(all[0], all[1])],
        slots => slots
            .chunk_by(|one, next| one.number() + 1 == next.number())
            .map(|run| (run[0].number(), run[run.len() - 1].number()))
            .collect(),
    };
    reply.array(ranges.len());
    for (first, last) in ranges {
        reply.array(2);
        reply.integer(first.into());
        reply.integer(last.into());
    }
    for (name, number) in numbers {
        reply.bulk_str(name);
        reply.integer(number as i64);
    }
    let by_cpu = hot.counts_cpu.then(|| ("by-cpu-time-us", hot.first(|cost| cost.cpu.as_micros())));
    let by_bytes = hot.counts_bytes.then(|| ("by-net-bytes", hot.first(|cost| cost.bytes)));
    for (name, keys) in by_cpu.into_iter().chain(by_bytes) {
        reply.bulk_str(name);
        reply.array(2 * keys.len());
        for (key, cost) in keys {
            reply.bulk(key);
            reply.integer(cost as i64);
        }
    }
    Ok(())
}
