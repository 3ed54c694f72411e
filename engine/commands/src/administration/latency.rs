//! LATENCY: histograms of the duration of commands, and events that exceeded the monitor's threshold.
//! Computation takes no measurable time in simulation, but disk operations do.

use super::{ADMIN, server};
pub use crate::state::latency::{DelayHistory, EXPIRE_CYCLE, Histogram};
use crate::table::{Argument, CommandId, Group};
use crate::{Command, CommandError, CommandResult, Context};

const SPECIAL: &[&str] = &["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"];

pub(super) const LATENCY: Command = Command::container("latency", SUBCOMMANDS)
    .group(Group::Server)
    .since("2.8.13")
    .summary("Latency statistics.");

const SUBCOMMANDS: &[Command] = &[
    server("doctor", 2, doctor, ADMIN)
        .since("2.8.13")
        .tips(SPECIAL)
        .summary("Returns a report about latency problems."),
    server("graph", 3, graph, ADMIN)
        .since("2.8.13")
        .tips(SPECIAL)
        .summary("Draws the latency of an event.")
        .arguments(&[Argument::string("event")]),
    Command::help().group(Group::Server).since("2.8.13"),
    server("histogram", -2, histogram, ADMIN)
        .since("7.0.0")
        .complexity("O(N) where N is the number of commands.")
        .tips(SPECIAL)
        .summary("Returns histograms of the latency of commands.")
        .arguments(&[Argument::string("command").optional().multiple()]),
    server("history", 3, history, ADMIN)
        .since("2.8.13")
        .tips(SPECIAL)
        .summary("Returns the recorded latency of an event.")
        .arguments(&[Argument::string("event")]),
    server("latest", 2, latest, ADMIN)
        .since("2.8.13")
        .tips(SPECIAL)
        .summary("Returns the latest latency of all events."),
    server("reset", -2, reset, ADMIN)
        .since("2.8.13")
        .tips(&["request_policy:all_nodes", "response_policy:agg_sum"])
        .summary("Deletes the recorded latency of events.")
        .arguments(&[Argument::string("event").optional().multiple()]),
];

fn histogram(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let asked = context.args.skip(2);
    let wanted = |id: CommandId| {
        let row = engine.table.row(id);
        let container = row.parent.map(|parent| engine.table.row(parent).full_name.as_bytes());
        asked.is_empty()
            || asked.iter().any(|name| {
                name.eq_ignore_ascii_case(row.full_name.as_bytes())
                    || container.is_some_and(|container| name.eq_ignore_ascii_case(container))
            })
    };
    let shown: Vec<_> = engine.latency_monitor.histograms().filter(|(id, _)| wanted(*id)).collect();
    let reply = &mut context.reply;
    reply.map(shown.len());
    for (id, histogram) in shown {
        reply.bulk_str(&engine.table.row(id).full_name);
        reply.map(2);
        reply.bulk_str("calls");
        reply.integer(histogram.count() as i64);
        reply.bulk_str("histogram_usec");
        reply.map(histogram.cumulative().count());
        for (bound, count) in histogram.cumulative() {
            reply.integer(bound as i64);
            reply.integer(count as i64);
        }
    }
    Ok(())
}

fn latest(context: &mut Context<'_>) -> CommandResult {
    let (latencies, reply) = (&context.engine.latency_monitor, &mut context.reply);
    reply.array(latencies.events.len());
    for delay in latencies.delays() {
        reply.array(4);
        reply.bulk_str(delay.event);
        reply.integer(delay.last_second as i64);
        reply.integer(delay.last_ms as i64);
        reply.integer(delay.max_ms as i64);
    }
    Ok(())
}

fn history(context: &mut Context<'_>) -> CommandResult {
    let name = context.arg(2).to_ascii_lowercase();
    let event = context.engine.latency_monitor.events.iter().find(|(known, _)| known.as_bytes() == name);
    let samples = event.map(|(_, event)| event.samples.clone()).unwrap_or_default();
    context.reply.array(samples.len());
    for (second, ms) in samples {
        context.reply.array(2);
        context.reply.integer(second as i64);
        context.reply.integer(ms as i64);
    }
    Ok(())
}

fn graph(context: &mut Context<'_>) -> CommandResult {
    let name = context.arg(2).to_ascii_lowercase();
    let latencies = &context.engine.latency_monitor;
    let Some((name, event)) = latencies.events.iter().find(|(known, _)| known.as_bytes() == name) else {
        let text = [b"ERR No samples available for event '", context.arg(2), b"'"].concat();
        return Err(CommandError::Bytes(text));
    };
    let text = draw_graph(name, event, context.engine.data.now.unix_seconds());
    context.reply.verbatim("txt", &text);
    Ok(())
}

/// `LATENCY GRAPH`: the samples as columns, each with its age below it.
#[doc(hidden)]
pub fn draw_graph(name: &str, event: &DelayHistory, now_seconds: u64) -> String {
    const ROWS: u64 = 4;
    const COLUMNS_MAX: usize = 80;
    let skipped = event.samples.len().saturating_sub(COLUMNS_MAX);
    let shown: Vec<(u64, u64)> = event.samples.iter().skip(skipped).copied().collect();
    let high = shown.iter().map(|(_, ms)| *ms).max().unwrap_or(0);
    let low = shown.iter().map(|(_, ms)| *ms).min().unwrap_or(0);
    let mut text = format!("{name} - high {high} ms, low {low} ms (all time high {} ms)\n", event.max_ms);
    text.push_str(&"-".repeat(COLUMNS_MAX));
    text.push('\n');
    // A column ends at a full or a half row.
    let steps = ROWS * 2 - 1;
    let height = |ms: u64| ((ms - low) * steps).checked_div(high - low).unwrap_or(0);
    let columns = |text: &mut String, cell: &dyn Fn(u64, u64) -> char| {
        let line: String = shown.iter().map(|(second, ms)| cell(*second, *ms)).collect();
        text.push_str(line.trim_end());
        text.push('\n');
    };
    for row in (0..ROWS).rev() {
        columns(&mut text, &|_, ms| match height(ms) {
            height if height / 2 > row => '|',
            height if height / 2 < row => ' ',
            height if height % 2 == 1 => '#',
            _ => '_',
        });
    }
    text.push('\n');
    let labels: Vec<String> =
        shown.iter().map(|(second, _)| format_age(now_seconds.saturating_sub(*second))).collect();
    for line in 0..labels.iter().map(String::len).max().unwrap_or(0) {
        let cell = |label: &String| label.chars().nth(line).unwrap_or(' ');
        text.push_str(labels.iter().map(cell).collect::<String>().trim_end());
        text.push('\n');
    }
    text
}

/// Formats an age as `15s`, `3m`, `2h` or `9d`.
fn format_age(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3_600 => format!("{}m", seconds / 60),
        3_600..86_400 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

fn reset(context: &mut Context<'_>) -> CommandResult {
    let names = context.args.skip(2);
    let events = &mut context.engine.latency_monitor.events;
    let before = events.len();
    events.retain(|known, _| {
        !names.is_empty() && !names.iter().any(|name| name.eq_ignore_ascii_case(known.as_bytes()))
    });
    let forgotten = before - events.len();
    context.reply.integer(forgotten as i64);
    Ok(())
}

fn doctor(context: &mut Context<'_>) -> CommandResult {
    let engine = &*context.engine;
    let mut text = String::new();
    if engine.config.latency_monitor_threshold_ms == 0 {
        text.push_str(
            "Delays are not recorded. 'CONFIG SET latency-monitor-threshold <milliseconds>' starts it.\n",
        );
    } else if engine.latency_monitor.events.is_empty() {
        text.push_str("Nothing has taken longer than latency-monitor-threshold.\n");
    }
    let mut advice = Vec::new();
    for (name, event) in &engine.latency_monitor.events {
        let count = event.samples.len().max(1) as u64;
        let average = event.samples.iter().map(|(_, ms)| ms).sum::<u64>() / count;
        text.push_str(&format!(
            "{name}: {count} delays, {average} ms on average, {} ms at most.\n",
            event.max_ms
        ));
        advice.push(match *name {
            "command" | "fast-command" => "SLOWLOG GET shows which commands took so long.",
            "expire-cycle" => "Many keys expire at once: spread their times, or lower active-expire-effort.",
            "eviction-cycle" => "More is written than maxmemory holds: give it more room, or write less.",
            _ => "The disk is slow: look for what else uses it.",
        });
    }
    advice.dedup();
    advice.iter().for_each(|line| text.push_str(&format!("{line}\n")));
    context.reply.verbatim("txt", &text);
    Ok(())
}
