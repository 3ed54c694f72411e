//! The reachable items of `squall-commands` that are new in this release.

use crate::any;

fn fields_of_shutdown_options(it: &squall_commands::ShutdownOptions) {
    let _: Option<bool> = it.save;
    let _: bool = it.now;
    let _: bool = it.force;
    let _: bool = it.safe;
    let _: bool = it.failover;
    let _: bool = it.abort;
}

fn traits_of_shutdown_options(
    it: squall_commands::ShutdownOptions,
) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

/// `squall_server::ProcessInfo` is exhaustive.
fn fields_of_process_info(it: &squall_server::ProcessInfo) {
    let _: squall_server::ProcessInfo = squall_server::ProcessInfo {
        process_id: any::<u32>(),
        executable: any::<String>(),
        commit: any::<Option<&'static str>>(),
        os: any::<String>(),
        boot_id: any::<String>(),
        multiplexing_api: any::<String>(),
        used_memory_bytes: any::<u64>(),
        used_memory_peak_bytes: any::<u64>(),
        used_memory_peak_unix_seconds: any::<u64>(),
        startup_memory_bytes: any::<u64>(),
        resident_bytes: any::<u64>(),
        allocator_allocated_bytes: any::<u64>(),
        allocator_active_bytes: any::<u64>(),
        allocator_resident_bytes: any::<u64>(),
        total_system_memory_bytes: any::<u64>(),
        allocator: any::<String>(),
        clients_max: any::<u64>(),
        last_backup_unix_seconds: any::<u64>(),
        cpu_system_us: any::<u64>(),
        cpu_user_us: any::<u64>(),
        reports_lua_memory: any::<bool>(),
        stopwatch: any::<Option<fn() -> squall_sim::Mono>>(),
    };
}

fn traits_of_shard_message(
    it: squall_commands::shards::ShardMessage,
) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}
