//! MEMORY: the memory usage of keys and of the server.

use squall_resp::Reply;

use super::info_memory::{MemoryUsage, fraction};
use super::server;
use crate::table::{Argument, Category, Flag, Group, KeyFlag, KeySpec};
use crate::{Command, CommandError, CommandResult, Context};

const SPECIAL: &[&str] = &["nondeterministic_output", "request_policy:all_shards", "response_policy:special"];

pub(super) const MEMORY: Command = Command::container("memory", SUBCOMMANDS)
    .group(Group::Server)
    .since("4.0.0")
    .summary("Memory statistics.");

const SUBCOMMANDS: &[Command] = &[
    server("doctor", 2, doctor, &[])
        .since("4.0.0")
        .tips(SPECIAL)
        .summary("Returns a report about memory problems."),
    Command::help().group(Group::Server).since("4.0.0"),
    server("malloc-stats", 2, malloc_stats, &[])
        .since("4.0.0")
        .tips(SPECIAL)
        .summary("Returns the statistics of the allocator."),
    server("purge", 2, purge, &[])
        .since("4.0.0")
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .summary("Asks the allocator to release memory."),
    server("stats", 2, stats, &[])
        .since("4.0.0")
        .tips(SPECIAL)
        .summary("Returns details about memory usage."),
    server("usage", -3, usage, &[Flag::ReadOnly])
        .keys(&[KeySpec::one(2, &[KeyFlag::Ro])])
        .acl(&[Category::Read])
        .since("4.0.0")
        .complexity("O(N) where N is the number of samples.")
        .summary("Returns the memory usage of a key and its value.")
        .arguments(&[Argument::key("key", 0), Argument::integer("count").token("SAMPLES").optional()]),
];

fn usage(context: &mut Context<'_>) -> CommandResult {
    match context.args.len() {
        3 => {}
        5 if context.arg(3).eq_ignore_ascii_case(b"samples") => {
            if context.integer(4)? < 0 {
                return Err(CommandError::Syntax);
            }
        }
        _ => return Err(CommandError::Syntax),
    }
    let entry = context.engine.data.lookup_no_notify(context.session.db, context.arg(2));
    match entry.map(|entry| entry.memory_bytes()) {
        Some(bytes) => context.reply.integer(bytes as i64),
        None => context.reply.null(),
    }
    Ok(())
}

/// A value in the reply of MEMORY STATS.
enum StatValue {
    Count(u64),
    Ratio(f64),
}

fn stats(context: &mut Context<'_>) -> CommandResult {
    use StatValue::{Count, Ratio};
    let pending = context.node.pending_bytes();
    let engine = &*context.engine;
    let process = &engine.process_info;
    let usage = MemoryUsage::of(engine);
    let (buffers, scripts) =
        (engine.node_status.replication_buffers, engine.scripts.stats(&engine.process_info));
    let (allocated, active) = (process.allocator_allocated_bytes, process.allocator_active_bytes);
    let (held, resident) = (process.allocator_resident_bytes, process.resident_bytes);
    let dataset_and_clients = usage.used.saturating_sub(process.startup_memory_bytes);
    let before = [
        ("peak.allocated", Count(usage.peak)),
        ("total.allocated", Count(usage.used)),
        ("startup.allocated", Count(process.startup_memory_bytes)),
        ("replication.backlog", Count(buffers.stream_bytes.min(buffers.backlog_bytes_max))),
        ("replica.fullsync.buffer", Count(0)),
        ("clients.slaves", Count(usage.replicas)),
        ("clients.normal", Count(usage.clients)),
        ("cluster.links", Count(pending.cluster_links)),
        ("aof.buffer", Count(pending.aof)),
        ("lua.caches", Count((scripts.eval_vm_bytes + scripts.text_bytes) as u64)),
        ("functions.caches", Count((scripts.functions_vm_bytes + scripts.functions_text_bytes) as u64)),
        ("script.VMs", Count((scripts.eval_vm_bytes + scripts.functions_vm_bytes) as u64)),
    ];
    let databases =
        (0..engine.data.keyspace.databases()).filter(|&number| !engine.data.keyspace.db(number).is_empty());
    let tables: usize = databases.clone().map(|number| engine.data.keyspace.db(number).table_bytes()).sum();
    let after = [
        ("overhead.db.hashtable.lut", Count(tables as u64)),
        ("overhead.db.hashtable.rehashing", Count(0)),
        ("db.dict.rehashing.count", Count(0)),
        ("overhead.total", Count(usage.overhead)),
        ("keys.count", Count(usage.keys)),
        ("keys.bytes-per-key", Count(usage.dataset.checked_div(usage.keys).unwrap_or(0))),
        ("dataset.bytes", Count(usage.dataset)),
        ("dataset.percentage", Ratio(fraction(usage.dataset, dataset_and_clients) * 100.0)),
        ("peak.percentage", Ratio(fraction(usage.used, usage.peak) * 100.0)),
        ("allocator.allocated", Count(allocated)),
        ("allocator.active", Count(active)),
        ("allocator.resident", Count(held)),
        ("allocator.muzzy", Count(0)),
        ("allocator-fragmentation.ratio", Ratio(fraction(active, allocated))),
        ("allocator-fragmentation.bytes", Count(active.saturating_sub(allocated))),
        ("allocator-rss.ratio", Ratio(fraction(held, active))),
        ("allocator-rss.bytes", Count(held.saturating_sub(active))),
        ("rss-overhead.ratio", Ratio(fraction(resident, held))),
        ("rss-overhead.bytes", Count(resident.saturating_sub(held))),
        ("fragmentation", Ratio(fraction(resident, usage.used))),
        ("fragmentation.bytes", Count(resident.saturating_sub(usage.used))),
    ];
    let reply = &mut context.reply;
    reply.map(before.len() + databases.clone().count() + after.len());
    show(reply, &before);
    for number in databases {
        // Expiry times are stored with the keys and need no table.
        let table = Count(engine.data.keyspace.db(number).table_bytes() as u64);
        reply.bulk_str(&format!("db.{number}"));
        reply.map(2);
        show(reply, &[("overhead.hashtable.main", table), ("overhead.hashtable.expires", Count(0))]);
    }
    show(reply, &after);
    Ok(())
}

fn show(reply: &mut Reply<'_>, usage: &[(&str, StatValue)]) {
    for (name, value) in usage {
        reply.bulk_str(name);
        match value {
            StatValue::Count(count) => reply.integer(*count as i64),
            StatValue::Ratio(share) => reply.double(*share),
        }
    }
}

fn doctor(context: &mut Context<'_>) -> CommandResult {
    let usage = MemoryUsage::of(context.engine);
    let resident = context.engine.process_info.resident_bytes;
    let mut text = String::new();
    if usage.used > 0 && usage.peak > usage.used + usage.used / 2 {
        text.push_str("The peak was more than half above what is used now: memory may be slow to return.\n");
    }
    if resident > usage.used + usage.used / 2 && resident > 64 << 20 {
        text.push_str("The process holds half as much again as it uses: ");
        text.push_str(match context.engine.config.active_defrag {
            true => "active defragmentation should give that back within a minute.\n",
            false => "try CONFIG SET activedefrag yes.\n",
        });
    }
    if text.is_empty() {
        text.push_str("Nothing looks wrong.\n");
    }
    context.reply.verbatim("txt", &text);
    Ok(())
}

fn malloc_stats(context: &mut Context<'_>) -> CommandResult {
    let process = &context.engine.process_info;
    let text = format!(
        "allocator: {}\nallocated: {}\nactive: {}\nresident: {}\n",
        process.allocator,
        process.allocator_allocated_bytes,
        process.allocator_active_bytes,
        process.allocator_resident_bytes,
    );
    context.reply.verbatim("txt", &text);
    Ok(())
}

/// Removed values are freed and the allocator returns pages without this command, so it has nothing to do.
fn purge(context: &mut Context<'_>) -> CommandResult {
    context.reply.ok();
    Ok(())
}
