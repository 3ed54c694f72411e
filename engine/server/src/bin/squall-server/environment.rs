//! What INFO shows about the process and its memory, from the allocator and the kernel.
#![allow(clippy::disallowed_methods, reason = "the figures are those of a real process")]

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use quanta::Clock;
use squall_clock::Mono;
use squall_net::real::platform;
use squall_node::{Config, ProcessInfo};
use tikv_jemalloc_ctl::{background_thread, epoch, stats, version};

use crate::{allocator, open_files};

/// Reads the figures, and keeps those that do not change.
pub struct Observer {
    constant: ProcessInfo,
    used_memory_peak_bytes: u64,
    used_memory_peak_unix_seconds: u64,
    startup_memory_bytes: Option<u64>,
    last_backup_unix_seconds: u64,
    /// The second up to which `--backup --follow` has shipped the log.
    pub followed_until: Option<u64>,
    last_backup_read: Option<Instant>,
}

/// jemalloc's ten seconds would let resident memory grow by all that is freed in that time.
const FREE_PAGES_KEPT_MS: isize = 2_000;

/// What backups have noted is read from files, and need not be exact.
const READ_LAST_BACKUP_EVERY: Duration = Duration::from_secs(1);

impl Observer {
    pub fn new(config: &Config) -> Observer {
        // Freed memory goes back to the system even if the server is idle. On macOS, jemalloc declines.
        let _ = background_thread::write(true);
        allocator::keep_free_pages_for(FREE_PAGES_KEPT_MS);
        let executable = std::env::current_exe().unwrap_or_default();
        let system = rustix::system::uname();
        let constant = ProcessInfo {
            process_id: std::process::id(),
            commit: squall_version::COMMIT,
            executable: executable.to_string_lossy().into_owned(),
            os: format!(
                "{} {} {}",
                system.sysname().to_string_lossy(),
                system.release().to_string_lossy(),
                system.machine().to_string_lossy()
            ),
            boot_id: platform::boot_id().unwrap_or_default(),
            multiplexing_api: platform::MULTIPLEXING_API.to_owned(),
            allocator: allocator_name(),
            total_system_memory_bytes: platform::total_memory_bytes().unwrap_or(0),
            clients_max: open_files::clients_max(config),
            reports_lua_memory: true,
            stopwatch: Some(stopwatch()),
            ..ProcessInfo::default()
        };
        Observer {
            constant,
            used_memory_peak_bytes: 0,
            used_memory_peak_unix_seconds: 0,
            startup_memory_bytes: None,
            last_backup_unix_seconds: 0,
            followed_until: None,
            last_backup_read: None,
        }
    }

    pub fn observe(&mut self) -> ProcessInfo {
        // The allocator updates its figures only when its epoch is advanced.
        let _ = epoch::advance();
        let figure = |read: fn() -> tikv_jemalloc_ctl::Result<usize>| read().unwrap_or(0) as u64;
        let allocated = figure(stats::allocated::read);
        let startup = *self.startup_memory_bytes.get_or_insert(allocated);
        if allocated > self.used_memory_peak_bytes {
            self.used_memory_peak_bytes = allocated;
            let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            self.used_memory_peak_unix_seconds = since.as_secs();
        }
        if self.last_backup_read.is_none_or(|read| read.elapsed() >= READ_LAST_BACKUP_EVERY) {
            self.last_backup_unix_seconds = squall_backup::command::last_backup().unwrap_or(0);
            self.followed_until = squall_backup::command::followed_until();
            self.last_backup_read = Some(Instant::now());
        }
        let (cpu_user_us, cpu_system_us) = platform::cpu_times_us();
        ProcessInfo {
            used_memory_bytes: allocated,
            used_memory_peak_bytes: self.used_memory_peak_bytes,
            used_memory_peak_unix_seconds: self.used_memory_peak_unix_seconds,
            startup_memory_bytes: startup,
            resident_bytes: platform::resident_bytes().unwrap_or_else(|| figure(stats::resident::read)),
            allocator_allocated_bytes: allocated,
            allocator_active_bytes: figure(stats::active::read),
            allocator_resident_bytes: figure(stats::resident::read),
            last_backup_unix_seconds: self.last_backup_unix_seconds,
            cpu_user_us,
            cpu_system_us,
            ..self.constant.clone()
        }
    }
}

/// The clock that measures commands. The kernel's clock takes two and a half times as long as the processor's counter,
/// which makes a short command a tenth longer. `quanta` reads the counter where it runs at a constant rate.
fn stopwatch() -> fn() -> Mono {
    static COUNTER: LazyLock<Clock> = LazyLock::new(Clock::new);
    // Calibrates the counter before the first command.
    LazyLock::force(&COUNTER);
    || Mono(COUNTER.delta_as_nanos(0, COUNTER.raw()))
}

/// `jemalloc-` and the release, as in Redis.
fn allocator_name() -> String {
    let release = version::read().unwrap_or_default();
    format!("jemalloc-{}", release.split('-').next().unwrap_or_default())
}
