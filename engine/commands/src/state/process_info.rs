//! What the driver knows of the process and of the operating system.

use squall_clock::Mono;

/// Facts that only the driver knows or sets, for INFO and CONFIG. No result of a command depends on them.
#[derive(Clone, Debug, Default)]
pub struct ProcessInfo {
    pub process_id: u32,
    pub executable: String,
    /// The commit of the build. None in simulation.
    pub commit: Option<&'static str>,
    pub os: String,
    /// Names the machine's current run: another one after a restart of the machine. Empty if unknown.
    pub boot_id: String,
    pub multiplexing_api: String,
    /// Reported by the allocator and the kernel, and refreshed by the driver. Zero in simulation.
    pub used_memory_bytes: u64,
    pub used_memory_peak_bytes: u64,
    pub used_memory_peak_unix_seconds: u64,
    /// Memory in use before the dataset was loaded.
    pub startup_memory_bytes: u64,
    pub resident_bytes: u64,
    pub allocator_allocated_bytes: u64,
    pub allocator_active_bytes: u64,
    pub allocator_resident_bytes: u64,
    pub total_system_memory_bytes: u64,
    pub allocator: String,
    /// How many clients the limit on open files leaves room for. Zero if unknown.
    pub clients_max: u64,
    /// When the server's files were backed up last, in seconds since 1970. Zero if they never were.
    pub last_backup_unix_seconds: u64,
    /// CPU time in microseconds.
    pub cpu_system_us: u64,
    pub cpu_user_us: u64,
    /// Whether INFO reports the memory of the Lua VMs. It depends on memory addresses, so it is off in
    /// simulation, where every run with the same seed must report the same.
    pub reports_lua_memory: bool,
    /// Reads the clock that measures commands. `None` in simulation.
    pub stopwatch: Option<fn() -> Mono>,
}

impl ProcessInfo {
    /// Whether the clock advances while the server computes, which it does not in simulation.
    pub(crate) fn takes_time_to_compute(&self) -> bool {
        self.stopwatch.is_some()
    }
}
