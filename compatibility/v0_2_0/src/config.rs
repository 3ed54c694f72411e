//! The reachable items of `squall-config` that are new in this release.

use crate::any;

fn match_eviction_policy(it: &squall_config::EvictionPolicy) {
    match *it {
        squall_config::EvictionPolicy::VolatileLru { .. } => {}
        squall_config::EvictionPolicy::VolatileLfu { .. } => {}
        squall_config::EvictionPolicy::VolatileLrm { .. } => {}
        squall_config::EvictionPolicy::VolatileRandom { .. } => {}
        squall_config::EvictionPolicy::VolatileTtl { .. } => {}
        squall_config::EvictionPolicy::AllKeysLru { .. } => {}
        squall_config::EvictionPolicy::AllKeysLfu { .. } => {}
        squall_config::EvictionPolicy::AllKeysLrm { .. } => {}
        squall_config::EvictionPolicy::AllKeysRandom { .. } => {}
        squall_config::EvictionPolicy::NoEviction { .. } => {}
        squall_config::EvictionPolicy::AllKeysAdaptive { .. } => {}
        _ => {}
    }
}

/// `squall_server::Config` is exhaustive.
fn fields_of_config(it: &squall_server::Config) {
    let _: squall_server::Config = squall_server::Config {
        search_default_dialect: any::<u8>(),
        search_default_scorer: any::<squall_config::SearchScorer>(),
        search_timeout_ms: any::<u64>(),
        search_on_timeout: any::<squall_config::SearchOnTimeout>(),
        search_prefix_bytes_min: any::<u32>(),
        search_expansions_max: any::<u32>(),
        search_results_max: any::<u64>(),
        search_cursor_idle_max_ms: any::<u64>(),
        search_cursors_max: any::<u64>(),
        search_aggregate_results_max: any::<u64>(),
        search_aggregate_groups_max: any::<u64>(),
        search_stem_len_min: any::<u32>(),
        search_phonetic_len_min: any::<u64>(),
        search_multi_text_slop: any::<u32>(),
        search_bm25std_tanh_factor: any::<u32>(),
        search_unstable_features: any::<bool>(),
        ts_retention_ms: any::<u64>(),
        ts_duplicate_policy: any::<squall_store::time_series::DuplicatePolicy>(),
        ts_chunk_bytes: any::<u32>(),
        ts_ignore_time_diff_max_ms: any::<u64>(),
        ts_ignore_value_diff_max: any::<f64>(),
        ts_compaction_policy: any::<squall_config::CompactionPolicy>(),
        ts_compaction_encoding: any::<squall_config::SeriesEncoding>(),
        bf_error_rate: any::<f64>(),
        bf_initial_size: any::<u64>(),
        bf_expansion: any::<u32>(),
        cf_initial_size: any::<u64>(),
        cf_bucket_size: any::<u8>(),
        cf_iterations_max: any::<u16>(),
        cf_expansion: any::<u16>(),
        cf_layers_max: any::<u32>(),
        bind: any::<Vec<String>>(),
        bind_source_addr: any::<String>(),
        port: any::<u16>(),
        protected_mode: any::<bool>(),
        tcp_backlog: any::<u32>(),
        tcp_keepalive_seconds: any::<u64>(),
        timeout_seconds: any::<u64>(),
        unixsocket: any::<String>(),
        unixsocketperm: any::<u32>(),
        unixsocketgroup: any::<String>(),
        maxclients: any::<u32>(),
        maxmemory_clients: any::<squall_config::MemoryShare>(),
        client_query_buffer_bytes_max: any::<u64>(),
        proto_bulk_bytes_max: any::<u64>(),
        request_bytes_max: any::<u64>(),
        request_work_max_ms: any::<u64>(),
        client_output_buffer_limit: any::<squall_config::OutputLimits>(),
        tracking_table_max_keys: any::<u64>(),
        requirepass: any::<String>(),
        daemonize: any::<bool>(),
        supervised: any::<squall_config::choices::Supervision>(),
        pidfile: any::<String>(),
        loglevel: any::<squall_server::LogLevel>(),
        logfile: any::<String>(),
        log_format: any::<squall_config::LogFormat>(),
        log_timestamp_format: any::<squall_config::LogTimestampFormat>(),
        syslog_enabled: any::<bool>(),
        syslog_ident: any::<String>(),
        syslog_facility: any::<squall_config::choices::SyslogFacility>(),
        io_threads: any::<u32>(),
        shards: any::<Option<u16>>(),
        shards_port: any::<u16>(),
        slow_read_elements_min: any::<u32>(),
        disable_thp: any::<bool>(),
        shutdown_timeout_seconds: any::<u64>(),
        shutdown_on_sigint: any::<squall_config::ShutdownWish>(),
        shutdown_on_sigterm: any::<squall_config::ShutdownWish>(),
        enable_protected_configs: any::<squall_config::Protection>(),
        enable_debug_command: any::<squall_config::Protection>(),
        enable_module_command: any::<squall_config::Protection>(),
        availability_zone: any::<String>(),
        databases: any::<u32>(),
        hash_seed: any::<String>(),
        hz: any::<u32>(),
        notify_keyspace_events: any::<squall_config::EventClasses>(),
        maxmemory_bytes: any::<u64>(),
        maxmemory_policy: any::<squall_config::EvictionPolicy>(),
        maxmemory_samples: any::<u32>(),
        active_defrag: any::<bool>(),
        active_defrag_ignore_bytes: any::<u64>(),
        active_defrag_threshold_lower: any::<u32>(),
        active_defrag_threshold_upper: any::<u32>(),
        active_defrag_cycle_min: any::<u32>(),
        active_defrag_cycle_max: any::<u32>(),
        active_defrag_cycle_us: any::<u32>(),
        lfu_log_factor: any::<u32>(),
        lfu_decay_time_minutes: any::<u32>(),
        lazyfree_lazy_eviction: any::<bool>(),
        import_mode: any::<bool>(),
        lazyfree_lazy_expire: any::<bool>(),
        lazyfree_lazy_server_del: any::<bool>(),
        hash_max_listpack_entries: any::<u64>(),
        hash_max_listpack_value_bytes: any::<u64>(),
        list_max_listpack_size: any::<i32>(),
        set_max_intset_entries: any::<u64>(),
        set_max_listpack_entries: any::<u64>(),
        set_max_listpack_value_bytes: any::<u64>(),
        zset_max_listpack_entries: any::<u64>(),
        zset_max_listpack_value_bytes: any::<u64>(),
        hll_sparse_bytes_max: any::<u64>(),
        stream_node_bytes_max: any::<u64>(),
        stream_node_max_entries: any::<u64>(),
        stream_idmp_seconds: any::<u64>(),
        stream_idmp_messages_max: any::<u64>(),
        busy_reply_threshold_ms: any::<u64>(),
        dir: any::<String>(),
        dbfilename: any::<String>(),
        save: any::<Vec<squall_config::SavePoint>>(),
        stop_writes_on_bgsave_error: any::<bool>(),
        rdbcompression: any::<bool>(),
        rdbchecksum: any::<bool>(),
        rdb_save_incremental_fsync: any::<bool>(),
        rdb_key_save_delay_us: any::<i32>(),
        key_load_delay_us: any::<i32>(),
        appendonly: any::<bool>(),
        appendfilename: any::<String>(),
        backupdirname: any::<String>(),
        backup_sealed_ttl_seconds: any::<u64>(),
        preload_file: any::<String>(),
        appenddirname: any::<String>(),
        appendfsync: any::<squall_config::AppendFsync>(),
        no_appendfsync_on_rewrite: any::<bool>(),
        auto_aof_rewrite_percentage: any::<u32>(),
        auto_aof_rewrite_min_size_bytes: any::<u64>(),
        aof_load_truncated: any::<bool>(),
        aof_load_corrupt_tail_bytes_max: any::<u64>(),
        aof_use_rdb_preamble: any::<bool>(),
        aof_rewrite_incremental_fsync: any::<bool>(),
        aof_timestamp_enabled: any::<bool>(),
        aof_history_bytes_max: any::<u64>(),
        aof_disable_auto_gc: any::<bool>(),
        replicaof: any::<Option<(String, u16)>>(),
        masteruser: any::<String>(),
        masterauth: any::<String>(),
        replica_serve_stale_data: any::<bool>(),
        replica_read_only: any::<bool>(),
        replica_ignore_maxmemory: any::<bool>(),
        replica_priority: any::<u32>(),
        replica_announced: any::<bool>(),
        replica_announce_ip: any::<String>(),
        replica_announce_port: any::<u16>(),
        group_members: any::<Vec<(String, u16)>>(),
        group_timeout_ms: any::<u64>(),
        group_name: any::<String>(),
        group_sentinel_port: any::<u16>(),
        proxy_port: any::<u16>(),
        tls_proxy_port: any::<u16>(),
        proxy_timeout_ms: any::<u64>(),
        proxy_links_max: any::<u32>(),
        proxy_split_transactions: any::<bool>(),
        site_id: any::<String>(),
        site_peers: any::<Vec<squall_config::SitePeer>>(),
        site_log_bytes_max: any::<u64>(),
        site_backlog_bytes: any::<u64>(),
        site_refuse_writes: any::<bool>(),
        repl_ping_replica_period_seconds: any::<u64>(),
        repl_timeout_seconds: any::<u64>(),
        repl_backlog_bytes_max: any::<u64>(),
        repl_backlog_ttl_seconds: any::<u64>(),
        repl_rewind: any::<bool>(),
        repl_throttle_writes: any::<bool>(),
        repl_diskless_sync: any::<bool>(),
        repl_diskless_sync_delay_seconds: any::<u64>(),
        repl_diskless_sync_max_replicas: any::<u32>(),
        replica_keep_dataset: any::<bool>(),
        repl_diskless_load: any::<squall_config::DisklessLoad>(),
        min_replicas_to_write: any::<u32>(),
        min_replicas_max_lag_seconds: any::<u64>(),
        cluster_enabled: any::<bool>(),
        cluster_seeds: any::<Vec<(String, u16)>>(),
        cluster_expect: any::<u32>(),
        cluster_replicas: any::<u32>(),
        cluster_groups: any::<bool>(),
        cluster_replace_after_seconds: any::<u64>(),
        cluster_rebalance_rate: any::<u64>(),
        cluster_discard_lost_slots: any::<bool>(),
        cluster_drain_persistent: any::<bool>(),
        cluster_manager_paused: any::<bool>(),
        cluster_config_file: any::<String>(),
        cluster_databases: any::<u32>(),
        cluster_whole_databases: any::<std::collections::BTreeSet<usize>>(),
        shared_settings_file: any::<String>(),
        cluster_slot_migration_log_max: any::<u32>(),
        cluster_accept_bus_secret: any::<bool>(),
        cluster_port: any::<u16>(),
        cluster_node_timeout_ms: any::<u64>(),
        cluster_ping_interval_ms: any::<u32>(),
        cluster_replica_validity_factor: any::<u32>(),
        cluster_replica_no_failover: any::<bool>(),
        cluster_election_delay_ms: any::<i64>(),
        cluster_manual_failover_timeout_ms: any::<u32>(),
        cluster_blacklist_ttl_seconds: any::<u64>(),
        cluster_migration_barrier: any::<u32>(),
        cluster_allow_replica_migration: any::<bool>(),
        cluster_require_full_coverage: any::<bool>(),
        cluster_allow_reads_when_down: any::<bool>(),
        cluster_allow_pubsubshard_when_down: any::<bool>(),
        cluster_link_sendbuf_bytes_max: any::<u64>(),
        cluster_quick_failover: any::<bool>(),
        cluster_full_gossip_nodes_max: any::<u32>(),
        cluster_full_mesh_nodes_max: any::<u32>(),
        cluster_announce_ip: any::<String>(),
        cluster_announce_port: any::<u16>(),
        cluster_announce_tls_port: any::<u16>(),
        cluster_announce_bus_port: any::<u16>(),
        cluster_announce_hostname: any::<String>(),
        cluster_announce_human_nodename: any::<String>(),
        cluster_announce_client_ipv4: any::<String>(),
        cluster_announce_client_ipv6: any::<String>(),
        cluster_announce_client_port: any::<u16>(),
        cluster_announce_client_tls_port: any::<u16>(),
        cluster_config_save_behavior: any::<squall_config::ConfigSaveBehavior>(),
        slot_migration_rest_bytes_max: any::<i64>(),
        cluster_preferred_endpoint_type: any::<squall_config::PreferredEndpoint>(),
        cluster_slot_stats_enabled: any::<bool>(),
        aclfile: any::<String>(),
        acllog_max_len: any::<u64>(),
        acl_pubsub_default: any::<squall_config::choices::PubSubDefault>(),
        slowlog_log_slower_than_us: any::<i64>(),
        slowlog_max_len: any::<u64>(),
        slowlog_entry_words_max: any::<u32>(),
        slowlog_entry_word_bytes_max: any::<u64>(),
        commandlog_request_larger_than_bytes: any::<i64>(),
        commandlog_large_request_max_len: any::<u64>(),
        commandlog_reply_larger_than_bytes: any::<i64>(),
        commandlog_large_reply_max_len: any::<u64>(),
        latency_monitor_threshold_ms: any::<u64>(),
        latency_tracking: any::<bool>(),
        latency_tracking_info_percentiles: any::<Vec<f64>>(),
        memcached_port: any::<u16>(),
        tls_memcached_port: any::<u16>(),
        memcached_database: any::<u32>(),
        memcached_item_bytes_max: any::<u64>(),
        memcached_short_cas: any::<bool>(),
        metrics_port: any::<u16>(),
        metrics_bind: any::<Vec<String>>(),
        tls_port: any::<u16>(),
        tls_cert_file: any::<String>(),
        tls_key_file: any::<String>(),
        tls_key_file_pass: any::<String>(),
        tls_client_cert_file: any::<String>(),
        tls_client_key_file: any::<String>(),
        tls_client_key_file_pass: any::<String>(),
        tls_ca_cert_file: any::<String>(),
        tls_ca_cert_dir: any::<String>(),
        tls_auth_clients: any::<squall_config::TlsAuthClients>(),
        tls_auth_clients_user: any::<squall_config::CertificateUser>(),
        tls_auto_reload_interval_seconds: any::<u64>(),
        tls_replication: any::<bool>(),
        tls_cluster: any::<bool>(),
        tls_protocols: any::<String>(),
        tls_ciphers: any::<String>(),
        tls_ciphersuites: any::<String>(),
        tls_prefer_server_ciphers: any::<bool>(),
        tls_session_caching: any::<bool>(),
        tls_session_cache_size: any::<u32>(),
        tls_session_cache_timeout_seconds: any::<u64>(),
        config_file: any::<String>(),
        stored: any::<std::collections::BTreeMap<&'static str, String>>(),
        set_by_module_arguments: any::<std::collections::BTreeSet<&'static str>>(),
        users: any::<Vec<Vec<Vec<u8>>>>(),
        renamed_commands: any::<Vec<(String, String)>>(),
        ignored_lines: any::<Vec<String>>(),
        shard: any::<Option<squall_config::Shard>>(),
    };
}

fn config_shard_count(this: &squall_server::Config, cores: usize) -> u16 {
    squall_server::Config::shard_count(this, cores)
}

fn config_for_shard(this: &squall_server::Config, index: u16, count: u16) -> squall_server::Config {
    squall_server::Config::for_shard(this, index, count)
}

fn config_of_server(this: &squall_server::Config) -> squall_server::Config {
    squall_server::Config::of_server(this)
}

fn config_has_cluster_bus(this: &squall_server::Config) -> bool {
    squall_server::Config::has_cluster_bus(this)
}

fn config_has_fixed_slots(this: &squall_server::Config) -> bool {
    squall_server::Config::has_fixed_slots(this)
}

fn config_is_first_shard(this: &squall_server::Config) -> bool {
    squall_server::Config::is_first_shard(this)
}

fn config_port_of_shard(this: &squall_server::Config, index: u16) -> u16 {
    squall_server::Config::port_of_shard(this, index)
}

fn config_bus_port_of_shard(this: &squall_server::Config, index: u16) -> Option<u16> {
    squall_server::Config::bus_port_of_shard(this, index)
}

fn fields_of_shard(it: &squall_config::Shard) {
    let _: u16 = it.index;
    let _: u16 = it.count;
    let _: bool = it.has_fixed_slots;
}

fn traits_of_shard(
    it: squall_config::Shard,
) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn shard_slots(index: u16, count: u16) -> (squall_base::Slot, squall_base::Slot) {
    squall_config::Shard::slots(index, count)
}

fn shard_others(this: squall_config::Shard) -> impl Iterator<Item = u16> {
    squall_config::Shard::others(this)
}

fn traits_of_output_limits(
    it: squall_config::OutputLimits,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}
