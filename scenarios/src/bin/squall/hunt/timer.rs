//! The clock of a hunt: its elapsed time and its CPU time, and the thread that ends the hunt when `--for` is over.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use squall_runner::run::worker_pool::StopSignal;

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The unit of CPU time in `/proc`.
const TICK: Duration = Duration::from_millis(10);

#[derive(Clone)]
pub struct HuntTimer {
    begun: Instant,
    cpu_at_start: Duration,
    limit: Option<Duration>,
    /// Whether the limit is in CPU time.
    counts_cpu: bool,
    /// The CPU time of all guests in milliseconds, including those that still run. It is kept only for such a limit.
    guest_millis: Arc<AtomicU64>,
}

impl HuntTimer {
    /// Starts the clock, which requests `cancel` when the limit is reached.
    pub fn start(limit: Option<Duration>, counts_cpu: bool, cancel: &StopSignal) -> HuntTimer {
        let timer = HuntTimer {
            begun: Instant::now(),
            cpu_at_start: own_cpu_time(),
            limit,
            counts_cpu,
            guest_millis: Arc::default(),
        };
        if limit.is_some() {
            let watcher = timer.clone();
            let cancel = cancel.clone();
            std::thread::spawn(move || watcher.watch(&cancel));
        }
        timer
    }

    fn watch(&self, cancel: &StopSignal) {
        let mut running_guests = RunningGuests::default();
        let mut guest_time = Duration::ZERO;
        while !self.is_over() {
            std::thread::sleep(LOOK_EVERY);
            if self.counts_cpu {
                // The tracer knows the exact time, but only of processes that have ended.
                guest_time =
                    (guest_time + running_guests.time_since_last_look()).max(squall_guest::cpu_time());
                self.guest_millis.store(guest_time.as_millis() as u64, Ordering::Relaxed);
            }
        }
        cancel.request();
    }

    pub fn is_over(&self) -> bool {
        self.left() == Some(Duration::ZERO)
    }

    /// The time until the limit, if there is one.
    pub fn left(&self) -> Option<Duration> {
        let spent = if self.counts_cpu { self.cpu_time() } else { self.elapsed() };
        Some(self.limit?.saturating_sub(spent))
    }

    pub fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// The CPU time of the hunt so far, with all threads and guests.
    pub fn cpu_time(&self) -> Duration {
        let sampled = Duration::from_millis(self.guest_millis.load(Ordering::Relaxed));
        own_cpu_time().saturating_sub(self.cpu_at_start) + squall_guest::cpu_time().max(sampled)
    }
}

fn own_cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// The processes below this one, each with the ticks of CPU time that it had used at the last look.
#[derive(Default)]
struct RunningGuests(BTreeMap<u32, u32>);

/// What `/proc` says about one process.
struct ProcessStatus {
    parent: u32,
    ticks: u32,
}

impl RunningGuests {
    fn time_since_last_look(&mut self) -> Duration {
        let processes = all_processes();
        let is_guest = |id: u32| {
            let ancestors = std::iter::successors(Some(id), |id| Some(processes.get(id)?.parent));
            ancestors.skip(1).take(processes.len()).any(|ancestor| ancestor == std::process::id())
        };
        let guests = processes.iter().filter(|(id, _)| is_guest(**id));
        let now: BTreeMap<u32, u32> = guests.map(|(id, status)| (*id, status.ticks)).collect();
        let used = now.iter().map(|(id, ticks)| ticks.saturating_sub(self.0.get(id).copied().unwrap_or(0)));
        let time = TICK * used.sum::<u32>();
        self.0 = now;
        time
    }
}

/// The processes of this computer by their ID; none where there is no `/proc`.
fn all_processes() -> BTreeMap<u32, ProcessStatus> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    ids.filter_map(|id| Some((id, status_of(id)?))).collect()
}

fn status_of(process: u32) -> Option<ProcessStatus> {
    let stat = std::fs::read(format!("/proc/{process}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    // The name of the program stands in parentheses, and may contain spaces.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let number = |field: usize| fields.get(field)?.parse::<u32>().ok();
    let user_ticks = number(11)?;
    let system_ticks = number(12)?;
    Some(ProcessStatus { parent: number(1)?, ticks: user_ticks + system_ticks })
}
