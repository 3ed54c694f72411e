//! INFO's stats, commandstats, errorstats and latencystats sections.

use std::fmt::Write as _;

use super::info_fields::{InfoFields, InfoSource};
use super::info_memory::fraction;
use crate::Engine;
use crate::node_control::NodeSection;
use crate::state::latency::LatencyMonitor;

/// Fields of features that Squall does not have (child processes, prefetching by I/O threads, hash templates).
/// They are constant, for tools that expect them.
const ABSENT: [&str; 7] = [
    "hash_templates",
    "hash_template_keys",
    "latest_fork_usec",
    "total_forks",
    "slave_expires_tracked_keys",
    "io_threaded_total_prefetch_batches",
    "io_threaded_total_prefetch_entries",
];

pub(super) fn stats_section(source: &InfoSource<'_>, text: &mut String) {
    let stats = &source.engine.stats;
    let data = &source.engine.data;
    let rates = &stats.rates;
    let mut fields = InfoFields(text);
    let kbps = |rate: &crate::stats::Rate| format!("{:.2}", rate.per_second() as f64 / 1024.0);
    fields.add("total_connections_received", stats.connections_received);
    fields.add("total_commands_processed", stats.commands_processed);
    fields.add("instantaneous_ops_per_sec", rates.commands.per_second());
    fields.add("total_net_input_bytes", stats.input_bytes);
    fields.add("total_net_output_bytes", stats.output_bytes);
    fields.add("total_net_repl_input_bytes", stats.replication_input_bytes);
    fields.add("total_net_repl_output_bytes", stats.replication_output_bytes);
    fields.add("instantaneous_input_kbps", kbps(&rates.input_bytes));
    fields.add("instantaneous_output_kbps", kbps(&rates.output_bytes));
    fields.add("instantaneous_input_repl_kbps", kbps(&rates.replication_input_bytes));
    fields.add("instantaneous_output_repl_kbps", kbps(&rates.replication_output_bytes));
    fields.add("rejected_connections", stats.connections_rejected);
    source.node.info(source.engine, NodeSection::Transfers, text);
    let mut fields = InfoFields(text);
    fields.add("expired_subkeys", data.stats.expired_fields);
    fields.add("expired_subkeys_active", data.stats.expired_fields_active);
    fields.add("expired_keys", data.stats.expired_keys);
    fields.add("expired_keys_active", data.stats.expired_keys_active);
    fields.add("expired_stale_perc", format!("{:.2}", data.stats.expired_stale_share * 100.0));
    fields.add("expired_time_cap_reached_count", stats.expire_cycle_time_caps);
    fields.add("expire_cycle_cpu_milliseconds", stats.expire_cycle_nanos / 1_000_000);
    fields.add("evicted_keys", data.stats.evicted_keys);
    let databases = (0..data.keyspace.databases()).map(|db| data.keyspace.db(db));
    fields.add("blessed_keys", databases.map(|db| db.blessed_len()).sum::<usize>());
    fields.add("evicted_clients", stats.evicted_clients);
    fields.add("evicted_scripts", source.engine.scripts.evicted());
    let exceeded_ms = source.engine.eviction.exceeded_for(source.engine.data.now.mono).as_millis();
    fields.add("total_eviction_exceeded_time", stats.eviction_exceeded_ms + exceeded_ms);
    fields.add("current_eviction_exceeded_time", exceeded_ms);
    fields.add("keyspace_hits", data.stats.keyspace_hits);
    fields.add("keyspace_misses", data.stats.keyspace_misses);
    let subscriptions = source.engine.subscriptions.counts();
    fields.add("pubsub_channels", subscriptions.channels);
    fields.add("pubsub_patterns", subscriptions.patterns);
    fields.add("pubsubshard_channels", subscriptions.shard_channels);
    let (tracked_keys, tracked_items, prefixes) = data.tracking.counts();
    fields.add("tracking_total_keys", tracked_keys);
    fields.add("tracking_total_items", tracked_items);
    fields.add("tracking_total_prefixes", prefixes);
    fields.add("eventloop_cycles", stats.turns);
    fields.add("eventloop_duration_sum", stats.turn_nanos / 1_000);
    fields.add("eventloop_duration_cmd_sum", stats.command_nanos() / 1_000);
    fields.add("instantaneous_eventloop_cycles_per_sec", rates.turns.per_second());
    let turn_us = rates.turn_nanos.per_second() / rates.turns.per_second().max(1) / 1_000;
    fields.add("instantaneous_eventloop_duration_usec", turn_us);
    fields.add("active_defrag_hits", stats.defrag.hits);
    fields.add("active_defrag_misses", stats.defrag.misses);
    fields.add("active_defrag_key_hits", stats.defrag.key_hits);
    fields.add("active_defrag_key_misses", stats.defrag.key_misses);
    fields.add("total_active_defrag_time", stats.defrag_nanos / 1_000_000);
    fields.add("current_active_defrag_time", source.engine.defrag_progress.running_for.as_millis());
    for name in ABSENT {
        fields.add(name, 0);
    }
    fields.add("unexpected_error_replies", stats.unexpected_errors);
    fields.add("total_error_replies", stats.total_errors);
    // Payloads are validated while they are loaded, not in a separate pass.
    fields.add("dump_payload_sanitizations", 0);
    fields.add("total_reads_processed", stats.reads_processed);
    fields.add("total_writes_processed", stats.writes_processed);
    let threaded = stats.io_threaded();
    fields.add("io_threaded_reads_processed", threaded.reads);
    fields.add("io_threaded_writes_processed", threaded.writes);
    fields.add("io_threaded_slow_reads", stats.slow_reads);
    fields.add("rounds", stats.rounds);
    fields.add("round_requests", stats.round_requests);
    fields.add("round_requests_abandoned", stats.round_requests_abandoned);
    fields.add("client_query_buffer_limit_disconnections", stats.query_buffer_disconnections);
    fields.add("client_output_buffer_limit_disconnections", stats.output_buffer_disconnections);
    // Output buffers have no fixed size.
    fields.add("reply_buffer_shrinks", 0);
    fields.add("reply_buffer_expands", 0);
    slow_command_fields(source, &mut fields);
    pipeline_fields(stats, &mut fields);
    fields.add("proxy_forwarded_requests", stats.proxy.forwarded);
    fields.add("proxy_replica_reads", stats.proxy.replica_reads);
    fields.add("proxy_retried_requests", stats.proxy.retried);
    fields.add("proxy_timed_out_requests", stats.proxy.timed_out);
    fields.add("proxy_closed_connections", stats.proxy.closed);
    fields.add("cross_shard_requests", stats.proxy.cross_shard);
    fields.add("cross_shard_retries", stats.proxy.cross_shard_retries);
    let counts = data.cross_shard.counts();
    fields.add("cross_shard_holds", counts.holds);
    fields.add("cross_shard_parts", counts.parts);
    fields.add("cross_shard_decisions", counts.decisions);
    fields.add("acl_access_denied_auth", stats.auth_denied);
    fields.add("acl_access_denied_cmd", stats.commands_denied);
    fields.add("acl_access_denied_key", stats.keys_denied);
    fields.add("acl_access_denied_channel", stats.channels_denied);
    fields.add("acl_access_denied_tls_cert", stats.certificates_denied);
}

/// A turn handles one read of one client.
fn pipeline_fields(stats: &crate::stats::Stats, fields: &mut InfoFields<'_>) {
    let (commands, reads) = (stats.commands_processed, stats.reads_processed);
    fields.add("eventloop_cycles_with_clients_processing", reads);
    fields.add("total_client_processing_events", reads);
    fields.add("avg_pipeline_length_sum", commands);
    fields.add("avg_pipeline_length_cnt", reads);
    fields.add("avg_pipeline_length", format!("{:.2}", commands as f64 / reads.max(1) as f64));
}

fn slow_command_fields(source: &InfoSource<'_>, fields: &mut InfoFields<'_>) {
    let slow = &source.engine.command_log.slow;
    let ms = |usec: u64| format!("{:.2}", usec as f64 / 1_000.0);
    fields.add("slowlog_commands_count", slow.recorded());
    fields.add("slowlog_commands_time_ms_max", ms(slow.largest_amount));
    fields.add("slowlog_commands_time_ms_sum", ms(slow.total_amount));
}

pub(super) fn command_section(source: &InfoSource<'_>, text: &mut String) {
    for row in source.engine.table.rows() {
        let counters = source.engine.stats.command(row.id);
        if counters.calls + counters.rejected + counters.failed > 0 {
            let _ = write!(
                text,
                "cmdstat_{}:calls={},usec={},usec_per_call={:.2},rejected_calls={},failed_calls={}\r\n",
                row.full_name,
                counters.calls,
                counters.nanos / 1000,
                fraction(counters.nanos, counters.calls) / 1000.0,
                counters.rejected,
                counters.failed,
            );
        }
    }
}

pub(super) fn error_section(source: &InfoSource<'_>, text: &mut String) {
    text.push_str(&String::from_utf8_lossy(&error_lines(source)));
}

/// Scripts choose the codes, which need not be UTF-8.
pub(super) fn error_lines(source: &InfoSource<'_>) -> Vec<u8> {
    let line = |(code, count): (&[u8], u64)| {
        [b"errorstat_", code, format!(":count={count}\r\n").as_bytes()].concat()
    };
    source.engine.stats.errors().flat_map(line).collect()
}

pub(super) fn latency_section(source: &InfoSource<'_>, text: &mut String) {
    write_percentiles(source.engine, &source.engine.latency_monitor, text);
}

pub(crate) fn write_percentiles(engine: &Engine, latency: &LatencyMonitor, text: &mut String) {
    for (id, histogram) in latency.histograms() {
        let _ = write!(text, "latency_percentiles_usec_{}:", engine.table.row(id).full_name);
        for (index, percentile) in engine.config.latency_tracking_info_percentiles.iter().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            let usec = histogram.percentile(*percentile);
            let _ = write!(text, "{separator}p{percentile}={usec}.000");
        }
        text.push_str("\r\n");
    }
}
