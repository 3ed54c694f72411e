//! The statistics of all shards as those of one server, except INFO.

use std::collections::BTreeMap;

use squall_resp::{OwnedArgs, Reply, Value};

use crate::administration::info_memory::fraction;
use crate::state::acl::log::AclLog;
use crate::state::latency::LatencyMonitor;
use crate::state::siblings::Answer;
use crate::{ClientId, Config, Engine};

/// Takes the traffic between shards out of the statistics. Telling it apart earlier would cost every request.
pub fn discount_links(engine: &mut Engine) {
    let login = engine.table.row_of(OwnedArgs::from_slices(&[b"proxy", b"link", b"1"]).as_args());
    if let Some(row) = login {
        let calls = std::mem::take(&mut engine.stats.command_mut(row.id).calls);
        engine.stats.commands_processed -= calls;
    }
    let links: Vec<_> = engine.clients.shard_links().collect();
    links.into_iter().for_each(|id| discount_link(engine, id));
}

pub fn discount_link(Engine { clients, stats, .. }: &mut Engine, id: ClientId) {
    let Some(link) = clients.get_mut(id).map(|it| &mut it.session).filter(|it| it.is_shard_link()) else {
        return;
    };
    stats.input_bytes = stats.input_bytes.saturating_sub(std::mem::take(&mut link.input_bytes));
    stats.output_bytes = stats.output_bytes.saturating_sub(std::mem::take(&mut link.output_bytes));
}

pub(super) fn latency(answers: &[Answer]) -> LatencyMonitor {
    let mut all = LatencyMonitor::default();
    answers.iter().for_each(|answer| all.merge(&answer.latency));
    all
}

pub(super) fn denials(answers: &[Answer], config: &Config) -> AclLog {
    let mut entries: Vec<_> =
        answers.iter().flat_map(|answer| answer.denials.iter().rev().cloned()).collect();
    entries.sort_by_key(|entry| entry.updated_ms);
    let mut log = AclLog::default();
    entries
        .into_iter()
        .for_each(|entry| log.add(entry, config.acllog_max_len.try_into().unwrap_or(usize::MAX)));
    log
}

pub(super) fn memcached(answers: &[Answer]) -> Vec<(&'static str, String)> {
    const OF_PROCESS: [&str; 7] =
        ["pid", "uptime", "time", "pointer_size", "max_connections", "limit_maxbytes", "accepting_conns"];
    let mut fields = answers[0].statistics.clone();
    for (place, (name, value)) in fields.iter_mut().enumerate() {
        let sum: Option<u64> = answers.iter().map(|it| it.statistics[place].1.parse::<u64>().ok()).sum();
        if let Some(sum) = sum.filter(|_| !OF_PROCESS.contains(name)) {
            *value = sum.to_string();
        }
    }
    fields
}

pub(super) fn integer(value: &Value) -> i64 {
    if let Value::Integer(number) = value { *number } else { 0 }
}

/// The fields of a map in RESP2.
fn fields(map: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let words = if let Value::Array(words) = map { &words[..] } else { &[] };
    words.as_chunks::<2>().0.iter().filter_map(|pair| match &pair[0] {
        Value::Bulk(name) => Some((std::str::from_utf8(name).ok()?, &pair[1])),
        _ => None,
    })
}

fn sum_of<'v>(maps: impl IntoIterator<Item = &'v Value>, wanted: &str) -> u64 {
    let values = maps.into_iter().flat_map(fields).filter(|(name, _)| *name == wanted);
    values.map(|(_, value)| integer(value) as u64).sum()
}

/// MEMORY STATS. The first shard has the figures of the process.
pub(super) fn memory(shards: &[Value], reply: &mut Reply<'_>) {
    let (sum, first) = (|name| sum_of(shards, name), |name| sum_of(&shards[..1], name));
    let dataset = sum("dataset.bytes");
    let used = first("total.allocated").max(dataset);
    let peak = first("peak.allocated").max(used);
    let mut databases = BTreeMap::<&str, Vec<&Value>>::new();
    for (name, value) in shards.iter().flat_map(fields).filter(|(_, it)| matches!(it, Value::Array(_))) {
        databases.entry(name).or_default().push(value);
    }
    let plain: Vec<_> = fields(&shards[0]).filter(|(name, _)| !databases.contains_key(name)).collect();
    reply.map(plain.len() + databases.len());
    for (name, value) in plain {
        reply.bulk_str(name);
        match (name, value) {
            ("total.allocated", _) => reply.integer(used as i64),
            ("peak.allocated", _) => reply.integer(peak as i64),
            ("overhead.total", _) => reply.integer((used - dataset) as i64),
            ("keys.bytes-per-key", _) => {
                reply.integer(dataset.checked_div(sum("keys.count")).unwrap_or(0) as i64)
            }
            ("peak.percentage", _) => reply.double(fraction(used, peak) * 100.0),
            ("dataset.percentage", _) => {
                reply.double(fraction(dataset, used.saturating_sub(first("startup.allocated"))) * 100.0)
            }
            (_, Value::Bulk(ratio)) => reply.double(fast_float2::parse(ratio).unwrap_or(0.0)),
            _ if ["startup", "allocator", "rss", "fragmentation"].iter().any(|it| name.starts_with(it)) => {
                reply.integer(integer(value))
            }
            _ => reply.integer(sum(name) as i64),
        }
    }
    for (name, tables) in databases {
        reply.bulk_str(name);
        reply.map(fields(tables[0]).count());
        for (name, _) in fields(tables[0]) {
            reply.bulk_str(name);
            reply.integer(sum_of(tables.iter().copied(), name) as i64);
        }
    }
}
