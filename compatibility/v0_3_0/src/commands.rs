//! The reachable items that `squall-commands` defines.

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

fn read_config_reader() {
    let _: squall_config::ConfigReader = squall_server::CONFIG_READER;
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

fn traits_of_process_info(
    it: squall_server::ProcessInfo,
) -> impl Clone + Default + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_shard_message(
    it: squall_commands::shards::ShardMessage,
) -> impl Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn traits_of_finished_read(it: squall_commands::slow_reads::FinishedRead) -> impl Send + Sync + Unpin {
    it
}

fn traits_of_slow_read(it: squall_commands::slow_reads::SlowRead) -> impl Send + Unpin {
    it
}

fn slow_read_run(this: squall_commands::slow_reads::SlowRead) -> squall_commands::slow_reads::FinishedRead {
    squall_commands::slow_reads::SlowRead::run(this)
}

/// `squall_server::DefragProgress` is exhaustive.
fn fields_of_defrag_progress(it: &squall_server::DefragProgress) {
    let _: squall_server::DefragProgress = squall_server::DefragProgress {
        effort_percent: any::<u64>(),
        running_for: any::<squall_sim::Nanos>(),
    };
}

fn traits_of_defrag_progress(
    it: squall_server::DefragProgress,
) -> impl Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug {
    it
}
