//! INFO's memory section, and the numbers that MEMORY STATS shares with it.

use super::info_fields::{InfoFields, InfoSource};
use crate::config::Choice;
use crate::engine::Engine;
use crate::state::buffers::Buffers;
use crate::state::census::Census;

/// With a limit, `used_memory` leaves out this much of what is allocated beside the data: the caches of the allocator
/// and the buffers of ordinary traffic, which would make a full server seem to be above its limit.
const NOISE_BYTES: u64 = 2 << 20;

/// Memory usage in bytes. The driver reports the allocator's view. In simulation it reports none, and the
/// keyspace's own accounting is used.
pub(super) struct MemoryUsage {
    pub used: u64,
    pub peak: u64,
    pub dataset: u64,
    /// The part of `used` that `maxmemory` does not limit.
    pub not_limited: u64,
    pub overhead: u64,
    /// Memory of connections: those of clients, and those of replicas without the replication stream.
    pub clients: u64,
    pub replicas: u64,
    pub keys: u64,
}

impl MemoryUsage {
    pub fn of(engine: &Engine) -> MemoryUsage {
        MemoryUsage::with_census(engine, &engine.clients.census(engine.data.now.mono))
    }

    fn with_census(engine: &Engine, census: &Census) -> MemoryUsage {
        let dataset = engine.counted_bytes() as u64;
        let (process, limited) =
            (&engine.process_info, dataset + Buffers::excess_bytes(&engine.clients, &engine.config));
        let used = match engine.config.maxmemory_bytes {
            0 => process.used_memory_bytes.max(dataset),
            // Comparable with the limit, and yet it shows large buffers, such as that of a stalled replica.
            _ => limited
                .max(process.used_memory_bytes.saturating_sub(process.startup_memory_bytes + NOISE_BYTES)),
        };
        MemoryUsage {
            used,
            peak: engine.process_info.used_memory_peak_bytes.max(used),
            dataset,
            not_limited: if engine.config.maxmemory_bytes == 0 { 0 } else { used - limited },
            overhead: used - dataset,
            // The calling client is not in the table while it is being served.
            clients: (census.client_bytes + size_of::<crate::Client>()) as u64,
            replicas: census.replica_bytes as u64,
            keys: engine.data.keyspace.len() as u64,
        }
    }
}

pub(super) fn memory_section(source: &InfoSource<'_>, text: &mut String) {
    let (process, config) = (&source.engine.process_info, &source.engine.config);
    let usage = MemoryUsage::with_census(source.engine, source.census());
    let resident = process.resident_bytes;
    let allocated = process.allocator_allocated_bytes;
    let active = process.allocator_active_bytes;
    let allocator_resident = process.allocator_resident_bytes;
    let mut fields = InfoFields(text);
    let sizes =
        [("used_memory", usage.used), ("used_memory_rss", resident), ("used_memory_peak", usage.peak)];
    for (name, bytes) in sizes {
        fields.add(name, bytes);
        fields.add(&format!("{name}_human"), human(bytes));
    }
    fields.add("used_memory_peak_time", process.used_memory_peak_unix_seconds);
    fields.add("used_memory_peak_perc", percent(usage.used, usage.peak));
    fields.add("used_memory_overhead", usage.overhead);
    fields.add("used_memory_startup", process.startup_memory_bytes);
    fields.add("used_memory_dataset", usage.dataset);
    fields.add("used_memory_dataset_perc", percent(usage.dataset, usage.used));
    fields.add("allocator_allocated", allocated);
    fields.add("allocator_active", active);
    fields.add("allocator_resident", allocator_resident);
    fields.add("allocator_muzzy", 0);
    fields.add("total_system_memory", process.total_system_memory_bytes);
    fields.add("total_system_memory_human", human(process.total_system_memory_bytes));
    if let Some(limit) = config.memory_limit {
        fields.add("squall_memory_limit", limit);
    }
    let scripts = source.engine.scripts.stats(&source.engine.process_info);
    let vms = scripts.eval_vm_bytes + scripts.functions_vm_bytes;
    fields.add("used_memory_lua", scripts.eval_vm_bytes);
    fields.add("used_memory_vm_eval", scripts.eval_vm_bytes);
    fields.add("used_memory_lua_human", human(scripts.eval_vm_bytes as u64));
    fields.add("used_memory_scripts_eval", scripts.text_bytes);
    fields.add("number_of_cached_scripts", scripts.scripts);
    fields.add("number_of_functions", scripts.functions);
    fields.add("number_of_libraries", scripts.libraries);
    fields.add("used_memory_vm_functions", scripts.functions_vm_bytes);
    fields.add("used_memory_vm_total", vms);
    fields.add("used_memory_vm_total_human", human(vms as u64));
    fields.add("used_memory_functions", scripts.functions_text_bytes);
    fields.add("used_memory_scripts", scripts.text_bytes + scripts.functions_text_bytes);
    fields
        .add("used_memory_scripts_human", human((scripts.text_bytes + scripts.functions_text_bytes) as u64));
    fields.add("maxmemory", config.maxmemory_bytes);
    fields.add("maxmemory_human", human(config.maxmemory_bytes));
    fields.add("maxmemory_policy", config.maxmemory_policy.name());
    fields.add("allocator_frag_ratio", ratio(active, allocated));
    fields.add("allocator_frag_bytes", active.saturating_sub(allocated));
    fields.add("allocator_rss_ratio", ratio(allocator_resident, active));
    fields.add("allocator_rss_bytes", allocator_resident.saturating_sub(active));
    fields.add("rss_overhead_ratio", ratio(resident, allocator_resident));
    fields.add("rss_overhead_bytes", resident.saturating_sub(allocator_resident));
    fields.add("mem_fragmentation_ratio", ratio(resident, usage.used));
    fields.add("mem_fragmentation_bytes", resident.saturating_sub(usage.used));
    let buffers = source.engine.node_status.replication_buffers;
    fields.add("mem_not_counted_for_evict", buffers.beyond_backlog_bytes().max(usage.not_limited));
    fields.add("mem_replication_backlog", buffers.stream_bytes.min(buffers.backlog_bytes_max));
    fields.add("mem_total_replication_buffers", buffers.stream_bytes);
    // The stream follows the dataset on the same connection, so it needs no buffer.
    fields.add("mem_replica_full_sync_buffer", 0);
    fields.add("mem_clients_slaves", usage.replicas);
    fields.add("mem_clients_normal", usage.clients);
    fields.add("mem_clients_normal_shared", 0);
    fields.add("mem_clients_normal_unshared", usage.clients);
    fields.add("used_memory_hash_templates", 0);
    let pending = source.node.pending_bytes();
    fields.add("mem_cluster_links", pending.cluster_links);
    fields.add("mem_cluster_slot_migration_output_buffer", pending.slots_out);
    fields.add("mem_cluster_slot_migration_input_buffer", pending.slots_in);
    fields.add("mem_cluster_slot_migration_input_buffer_peak", pending.slots_in_peak);
    fields.add("mem_aof_buffer", pending.aof);
    fields.add("mem_allocator", process.allocator.as_str());
    fields.add("mem_overhead_db_hashtable_rehashing", 0);
    fields.add("active_defrag_running", source.engine.defrag_progress.effort_percent);
    fields.add("lazyfree_pending_objects", source.engine.data.lazy_free_len());
    fields.add("lazyfreed_objects", source.engine.data.stats.lazyfreed_entries);
}

/// Formats bytes as `1.50M`.
pub fn human(bytes: u64) -> String {
    const UNITS: [(u64, &str); 4] = [(1 << 40, "T"), (1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K")];
    match UNITS.iter().find(|(size, _)| bytes >= *size) {
        Some((size, unit)) => format!("{:.2}{unit}", bytes as f64 / *size as f64),
        None => format!("{bytes}B"),
    }
}

/// Formats a ratio as `97.50%`.
pub(crate) fn percent(part: u64, whole: u64) -> String {
    format!("{:.2}%", fraction(part, whole) * 100.0)
}

pub(crate) fn ratio(one: u64, other: u64) -> String {
    format!("{:.2}", fraction(one, other))
}

/// `one / other`, or zero if `other` is zero.
pub(crate) fn fraction(one: u64, other: u64) -> f64 {
    if other == 0 { 0.0 } else { one as f64 / other as f64 }
}
