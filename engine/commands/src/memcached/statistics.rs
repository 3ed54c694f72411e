//! The fields of `stats`, under Memcached's names. They describe this server: requests count where their key is.

use crate::config::EvictionPolicy;
use crate::{Engine, SQUALL_VERSION};

type Fields = Vec<(&'static str, String)>;

pub(super) fn general(engine: &Engine, db: usize) -> Fields {
    let (stats, process, items) = (&engine.stats, &engine.process_info, engine.data.keyspace.db(db));
    let connections = (engine.clients.len() - engine.clients.shard_links().count()) as u64;
    let counters = &stats.memcached;
    let seconds = |micros: u64| format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000);
    let mut fields = vec![
        ("pid", process.process_id.to_string()),
        ("uptime", engine.data.now.mono.since(engine.started.mono).as_secs().to_string()),
        ("time", engine.data.now.unix_seconds().to_string()),
        ("version", squall_memcached::VERSION.to_owned()),
        ("squall_version", SQUALL_VERSION.to_owned()),
        ("rusage_user", seconds(process.cpu_user_us)),
        ("rusage_system", seconds(process.cpu_system_us)),
    ];
    let numbers = [
        ("pointer_size", usize::BITS.into()),
        ("max_connections", engine.config.maxclients.into()),
        ("curr_connections", connections),
        ("total_connections", stats.connections_received),
        ("rejected_connections", stats.connections_rejected),
        ("connection_structures", connections),
        ("cmd_get", counters.gets.iter().sum()),
        ("cmd_set", counters.cmd_set),
        ("cmd_flush", counters.cmd_flush),
        ("cmd_touch", counters.touches.iter().sum()),
        ("get_hits", counters.gets[1]),
        ("get_misses", counters.gets[0]),
        ("get_expired", counters.get_expired),
        ("delete_misses", counters.delete_misses),
        ("delete_hits", counters.delete_hits),
        ("incr_misses", counters.increments[0]),
        ("incr_hits", counters.increments[1]),
        ("decr_misses", counters.decrements[0]),
        ("decr_hits", counters.decrements[1]),
        ("cas_misses", counters.cas_misses),
        ("cas_hits", counters.cas_hits),
        ("cas_badval", counters.cas_badval),
        ("touch_hits", counters.touches[1]),
        ("touch_misses", counters.touches[0]),
        ("store_too_large", counters.store_too_large),
        ("store_no_memory", counters.store_no_memory),
        ("idle_kicks", counters.idle_kicks),
        ("auth_cmds", counters.auth_cmds),
        ("auth_errors", counters.auth_errors),
        ("bytes_read", stats.input_bytes),
        ("bytes_written", stats.output_bytes),
        ("limit_maxbytes", engine.config.maxmemory_bytes),
        ("accepting_conns", 1),
        ("threads", engine.config.io_threads.into()),
        ("hash_bytes", items.table_bytes() as u64),
        ("bytes", items.entry_bytes() as u64),
        ("curr_items", items.len() as u64),
        ("total_items", counters.total_items),
        ("evictions", engine.data.stats.evicted_keys),
        ("reclaimed", engine.data.stats.expired_keys),
    ];
    // Exporters expect these, which count what does not happen here or is not counted.
    let zeros = [
        "listen_disabled_num",
        "time_in_listen_disabled_us",
        "conn_yields",
        "malloc_fails",
        "expired_unfetched",
        "evicted_unfetched",
        "direct_reclaims",
        "crawler_reclaimed",
        "crawler_items_checked",
        "lru_crawler_starts",
        "lru_crawler_running",
        "lrutail_reflocked",
        "evicted_active",
        "moves_to_cold",
        "moves_to_warm",
        "moves_within_lru",
    ];
    let numbers = numbers.into_iter().chain(zeros.map(|name| (name, 0)));
    fields.extend(numbers.map(|(name, number): (_, u64)| (name, number.to_string())));
    fields
}

pub(super) fn settings(engine: &Engine) -> Fields {
    let config = &engine.config;
    let yes_if = |condition| if condition { "yes" } else { "no" }.to_owned();
    let needs_login = !engine.acl.default_user_needs_no_auth();
    vec![
        ("maxbytes", config.maxmemory_bytes.to_string()),
        ("maxconns", config.maxclients.to_string()),
        ("tcpport", config.memcached_port.to_string()),
        ("udpport", "0".to_owned()),
        (
            "evictions",
            if config.maxmemory_policy == EvictionPolicy::NoEviction { "off" } else { "on" }.to_owned(),
        ),
        ("num_threads", config.io_threads.to_string()),
        ("cas_enabled", yes_if(true)),
        ("tcp_backlog", config.tcp_backlog.to_string()),
        ("binding_protocol", "auto-negotiate".to_owned()),
        ("auth_enabled_sasl", yes_if(needs_login)),
        ("auth_enabled_ascii", yes_if(needs_login)),
        ("item_size_max", config.memcached_item_bytes_max.to_string()),
        ("lru_crawler", yes_if(false)),
        ("idle_timeout", config.timeout_seconds.to_string()),
        ("ssl_enabled", yes_if(config.tls_memcached_port != 0)),
    ]
}

/// There are no slabs.
pub(super) fn slabs(engine: &Engine) -> Fields {
    vec![("active_slabs", "0".to_owned()), ("total_malloced", engine.counted_bytes().to_string())]
}

/// One shard's part in `stats`, `stats slabs` or `stats reset`.
pub(crate) fn of_shard(engine: &mut Engine, group: &[u8]) -> Fields {
    match group {
        b"reset" => {
            engine.stats.memcached = Default::default();
            Vec::new()
        }
        b"slabs" => slabs(engine),
        _ => general(engine, engine.config.memcached_database as usize),
    }
}
