//! INFO of a cluster as that of one server: the text of one primary, with the sums of all primaries for keys,
//! memory and traffic.

use std::fmt::Write as _;

use squall_commands::administration::info_memory::human;
use squall_commands::shards::info::{database_of, write_keyspace};

const SUMMED: &[&str] = &[
    "blocked_clients",
    "evicted_keys",
    "expired_keys",
    "instantaneous_ops_per_sec",
    "keyspace_hits",
    "keyspace_misses",
    "maxmemory",
    "total_commands_processed",
    "used_memory",
    "used_memory_dataset",
    "used_memory_peak",
    "used_memory_rss",
];

/// Merges the texts of the primaries. `own` is the text of this server, which stands in if no primary has
/// answered.
pub(super) fn merged(own: &str, primaries: &[String]) -> String {
    let fields = || primaries.iter().flat_map(|text| text.lines()).filter_map(|line| line.split_once(':'));
    let sum = |wanted: &str| -> u64 {
        fields().filter(|(name, _)| *name == wanted).filter_map(|(_, value)| value.parse::<u64>().ok()).sum()
    };
    let mut text = String::new();
    for line in primaries.first().map_or(own, String::as_str).lines() {
        let name = line.split_once(':').map_or("", |(name, _)| name);
        let _ = match name {
            // The lines of the databases are written below, from those of all primaries.
            _ if database_of(name).is_some() => continue,
            _ if SUMMED.contains(&name) => write!(text, "{name}:{}\r\n", sum(name)),
            "role" => write!(text, "role:master\r\n"),
            "loading" => write!(text, "loading:0\r\n"),
            _ => match name.strip_suffix("_human").filter(|name| SUMMED.contains(name)) {
                Some(bytes) => write!(text, "{name}:{}\r\n", human(sum(bytes))),
                None => write!(text, "{line}\r\n"),
            },
        };
        if line == "# Keyspace" {
            write_keyspace(&mut text, fields());
        }
    }
    text
}
