//! INFO of all shards as that of one server. Numbers are summed, unless a rule here says otherwise. The first shard has the
//! figures of the process.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::{Figures, LogSummary, statistics};
use crate::administration::info_memory::{fraction, human, percent, ratio};
use crate::administration::info_stats::write_percentiles;
use crate::state::siblings::Answer;
use crate::{Engine, Impact, Trouble};

/// What the names of fields begin with that are about the process, or equal at all shards.
const OF_FIRST: &[&str] = &[
    "allocator_",
    "maxclients",
    "maxmemory",
    "number_of_functions",
    "number_of_libraries",
    "rss_overhead_",
    "search_number_of_",
    "search_max",
    "search_min",
    "search_query_",
    "search_cursor_",
    "search_gc_scan_",
    "search_fields_",
    "squall_last_backup_time",
    "squall_memory_limit",
    "total_system_memory",
    "used_memory_peak_time",
    "used_memory_rss",
    "used_memory_startup",
];
/// What the names of flags, durations and maxima end with. Each shard has all subscriptions and prefixes.
const GREATEST: &[&str] = &[
    "_consecutive_failures",
    "_defrag_running",
    "_defrag_time",
    "_duration_usec",
    "_enabled",
    "_eta_seconds",
    "_exceeded_time",
    "_in_progress",
    "_max",
    "_max_input_buffer",
    "_max_output_buffer",
    "_pending_rewrite",
    "_scheduled",
    "_stale_perc",
    "_time_sec",
    "_timeout_milliseconds",
    "_total_prefixes",
    "_channels",
    "cached_scripts",
    "loading",
    "loading_indexes",
    "pubsub_patterns",
];
/// The server has done something when its last shard has.
const LEAST: &[&str] =
    &["aof_rewrites", "loading_indexes_perc", "loading_start_time", "rdb_last_save_time", "rdb_saves"];

/// One section: the values that the shards have for each name.
struct Fields<'t>(BTreeMap<&'t str, Vec<&'t str>>);

pub(super) fn figures(engine: &Engine, answers: &[Answer]) -> Figures {
    let texts: Vec<String> = answers.iter().map(Answer::text).collect();
    let shards: Vec<Vec<&str>> =
        texts.iter().map(|text| text.split_terminator("\r\n\r\n").collect()).collect();
    let (mut info, latency) = (String::new(), statistics::latency(answers));
    for (place, first) in shards[0].iter().enumerate() {
        let heading = first.lines().next().unwrap_or_default();
        let _ = write!(info, "{}{heading}\r\n", if place == 0 { "" } else { "\r\n" });
        let lines = shards.iter().filter_map(|sections| sections.get(place)).flat_map(|text| text.lines());
        let fields = lines.filter_map(|line| line.split_once(':'));
        match heading {
            "# Cluster" => info.push_str("cluster_enabled:0\r\n"),
            "# Replication" if engine.config.has_cluster_bus() => {
                info.push_str("role:master\r\nconnected_slaves:0\r\n")
            }
            "# Server" | "# Replication" | "# CPU" | "# Modules" => {
                let shown = |line| if line == "redis_mode:cluster" { "redis_mode:standalone" } else { line };
                info.extend(first.lines().skip(1).flat_map(|line| [shown(line), "\r\n"]))
            }
            "# Threads" => fields
                .enumerate()
                .for_each(|(index, (_, value))| _ = write!(info, "io_thread_{index}:{value}\r\n")),
            "# Latencystats" => write_percentiles(engine, &latency, &mut info),
            "# Keyspace" => write_keyspace(&mut info, fields),
            _ => write_merged(&mut info, &fields.collect::<Vec<_>>()),
        }
    }
    Figures {
        info,
        latency,
        logs: answers.iter().map(|answer| answer.logs).fold(LogSummary::default(), LogSummary::and),
    }
}

fn write_merged(text: &mut String, all: &[(&str, &str)]) {
    let (mut fields, mut written) = (Fields(BTreeMap::new()), BTreeSet::new());
    all.iter().for_each(|(name, value)| fields.0.entry(name).or_default().push(value));
    for (name, _) in all.iter().filter(|(name, _)| written.insert(*name)) {
        let _ = write!(text, "{name}:{}\r\n", fields.merged(name));
    }
}

impl Fields<'_> {
    fn number(&self, name: &str) -> u64 {
        self.merged(name).parse().unwrap_or(0)
    }

    /// The place of the shard whose health is that of the server. A drained shard passes its clients on, so it counts
    /// only if all are drained.
    fn least_healthy(&self) -> usize {
        let healths = self.0["squall_health"].iter().zip(&self.0["squall_health_cause"]).enumerate();
        let working = healths.filter(|(_, (_, cause))| **cause != Trouble::DRAINED);
        working.max_by_key(|(_, (health, _))| Impact::by_name(health)).map_or(0, |(place, _)| place)
    }

    fn merged(&self, name: &str) -> String {
        let Some(values) = self.0.get(name) else { return String::new() };
        let (of, first) = (|name| self.number(name), values[0]);
        let at_least = |floor: u64| floor.max(first.parse().unwrap_or(0)).to_string();
        let float = |text: &str| text.parse::<f64>().unwrap_or(0.0);
        let order = |one: &&&str, other: &&&str| float(one).total_cmp(&float(other));
        match name {
            "used_memory" => at_least(of("used_memory_dataset")),
            "used_memory_peak" => at_least(of("used_memory")),
            "used_memory_peak_perc" => percent(of("used_memory"), of("used_memory_peak")),
            "mem_not_counted_for_evict" if of("maxmemory") > 0 => self.merged("used_memory_overhead"),
            "used_memory_overhead" => (of("used_memory") - of("used_memory_dataset")).to_string(),
            "used_memory_dataset_perc" => percent(of("used_memory_dataset"), of("used_memory")),
            "mem_fragmentation_ratio" => ratio(of("used_memory_rss"), of("used_memory")),
            "mem_fragmentation_bytes" => of("used_memory_rss").saturating_sub(of("used_memory")).to_string(),
            "avg_pipeline_length" => ratio(of("avg_pipeline_length_sum"), of("avg_pipeline_length_cnt")),
            "loading_loaded_perc" => ratio(100 * of("loading_loaded_bytes"), of("loading_total_bytes")),
            "squall_health" | "squall_health_cause" => values[self.least_healthy()].to_owned(),
            // Each shard has counted the client that asks.
            "active_clients" => (float(&sum(values)) + 1.0 - values.len() as f64).to_string(),
            _ if OF_FIRST.iter().any(|start| name.starts_with(start)) => first.to_owned(),
            _ if first.contains('=') => sum_of_parts(values),
            _ if name.ends_with("_human") && first.ends_with(char::is_alphabetic) => {
                human(of(name.trim_end_matches("_human")))
            }

            _ if LEAST.contains(&name) => values.iter().min_by(order).unwrap_or(&first).to_string(),
            _ if GREATEST.iter().any(|end| name.ends_with(end)) => {
                values.iter().max_by(order).unwrap_or(&first).to_string()
            }
            _ => sum(values),
        }
    }
}

/// Of words, the first that tells of trouble.
fn sum(values: &[&str]) -> String {
    if let Ok(sum) = values.iter().map(|value| value.parse::<i128>()).sum::<Result<i128, _>>() {
        return sum.to_string();
    }
    match values.iter().map(|value| value.parse::<f64>()).sum::<Result<f64, _>>() {
        Ok(sum) => format!("{sum:.2}"),
        Err(_) => values.iter().find(|word| !["ok", "none"].contains(word)).unwrap_or(&values[0]).to_string(),
    }
}

/// Of values such as `calls=1,usec=5`.
fn sum_of_parts<'t>(values: &[&'t str]) -> String {
    let parts = |value: &&'t str| value.split(',').filter_map(|part| part.split_once('='));
    let total = |wanted: &str| {
        sum(&values
            .iter()
            .flat_map(parts)
            .filter(|(name, _)| *name == wanted)
            .map(|it| it.1)
            .collect::<Vec<_>>())
    };
    let number = |name| total(name).parse().unwrap_or(0);
    let merged = parts(&values[0]).map(|(name, _)| match name {
        "usec_per_call" => format!("{name}={:.2}", fraction(number("usec"), number("calls"))),
        _ => format!("{name}={}", total(name)),
    });
    merged.collect::<Vec<_>>().join(",")
}

pub fn database_of(name: &str) -> Option<u32> {
    name.strip_prefix("db")?.parse().ok()
}

pub fn write_keyspace<'t>(text: &mut String, fields: impl Iterator<Item = (&'t str, &'t str)>) {
    let mut databases = BTreeMap::<u32, [u128; 4]>::new();
    for (db, counts) in fields.filter_map(|(name, counts)| Some((database_of(name)?, counts))) {
        let mut counts =
            counts.split(',').map(|count| count.split_once('=').and_then(|(_, number)| number.parse().ok()));
        let [keys, expires, ttl, subexpiry]: [u128; 4] =
            std::array::from_fn(|_| counts.next().flatten().unwrap_or(0));
        let sums = databases.entry(db).or_default();
        sums.iter_mut().zip([keys, expires, ttl * expires, subexpiry]).for_each(|(sum, count)| *sum += count);
    }
    for (db, [keys, expires, ttls, subexpiry]) in databases {
        let _ = write!(
            text,
            "db{db}:keys={keys},expires={expires},avg_ttl={},subexpiry={subexpiry}\r\n",
            ttls / expires.max(1)
        );
    }
}
