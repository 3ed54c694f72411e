//! Decides when active defragmentation runs and how much of the command thread it takes. The store moves the data.
//!
//! The decision depends on the allocator, which differs from run to run. That is why it is made here and not in the
//! node: a move changes no reply.

use rustix::time::{ClockId, clock_gettime};
use squall_clock::Nanos;
use squall_net::Host;
use squall_net::real::RealHost;
use squall_node::{Config, Defrag, DefragProgress, SizeClasses};
use squall_server::RunningServer;
use tikv_jemalloc_ctl::{Access, AsName, epoch, stats};

/// How often the fragmentation is measured.
const CHECK_PERIOD: Nanos = Nanos::from_millis(500);
/// After passes that gain nothing, the next one waits twice as many checks, up to this number.
const FUTILE_CHECKS_MAX: u32 = 600;
/// Units of work between two looks at the clock: some tens of microseconds.
const WORK_PER_STEP: usize = 256;
/// Timers are no finer than this, so a slice is at least long enough to earn such a pause.
const PAUSE_MIN: Nanos = Nanos::from_millis(2);
/// jemalloc's number for the sum of all arenas.
const ALL_ARENAS: u32 = 4096;
/// A size class is left alone if its slabs are this full.
const FULL_PERCENT: usize = 97;

/// What the allocator's slabs hold in vain.
#[derive(Clone, Copy, Default)]
struct Fragmentation {
    unused_bytes: u64,
    allocated_bytes: u64,
    /// The size classes that are worth a pass.
    classes: SizeClasses,
}

impl Fragmentation {
    fn measure() -> Fragmentation {
        let _ = epoch::advance();
        let allocated_bytes = stats::allocated::read().unwrap_or(0) as u64;
        let mut found = Fragmentation { allocated_bytes, ..Fragmentation::default() };
        for bin in 0..read::<u32>("arenas.nbins") {
            let size: usize = read(&format!("arenas.bin.{bin}.size"));
            let per_slab = read::<u32>(&format!("arenas.bin.{bin}.nregs")) as usize;
            let [slabs, used] = ["curslabs", "curregs"]
                .map(|name| read::<usize>(&format!("stats.arenas.{ALL_ARENAS}.bins.{bin}.{name}")));
            let unused = (slabs * per_slab).saturating_sub(used);
            found.unused_bytes += (unused * size) as u64;
            if unused > per_slab && used * 100 < slabs * per_slab * FULL_PERCENT {
                found.classes.insert(size);
            }
        }
        found
    }

    fn percent(self) -> u64 {
        self.unused_bytes * 100 / self.allocated_bytes.max(1)
    }

    fn needs_pass(self, config: &Config) -> bool {
        config.active_defrag
            && !self.classes.is_empty()
            && self.unused_bytes >= config.active_defrag_ignore_bytes
            && self.percent() >= config.active_defrag_threshold_lower.into()
    }

    /// The share of the thread in percent: from the least at the lower threshold to the most at the upper one.
    fn effort(self, config: &Config) -> u64 {
        let [least, most, lower, upper] = [
            config.active_defrag_cycle_min,
            config.active_defrag_cycle_max.max(config.active_defrag_cycle_min),
            config.active_defrag_threshold_lower,
            config.active_defrag_threshold_upper,
        ]
        .map(u64::from);
        let above = self.percent().saturating_sub(lower);
        (least + (most - least) * above / upper.saturating_sub(lower).max(1)).min(most)
    }
}

/// Runs on the command thread, for the life of the server.
pub async fn keep_defragmenting(host: RealHost, running: RunningServer<RealHost>) {
    // What the last pass has left, and how many checks have to pass before the same is tried again.
    let (mut left_bytes, mut patience, mut waited) = (0, 0, 0);
    loop {
        host.sleep_until(host.now().mono + CHECK_PERIOD).await;
        let (is_on, ignored_bytes) =
            running.inspect(|node| (node.config().active_defrag, node.config().active_defrag_ignore_bytes));
        let before = if is_on { Fragmentation::measure() } else { Fragmentation::default() };
        waited += 1;
        let is_futile = waited < patience && before.unused_bytes < left_bytes + ignored_bytes;
        if is_futile || !running.inspect(|node| before.needs_pass(node.config())) {
            continue;
        }
        pass(&host, &running, before).await;
        left_bytes = Fragmentation::measure().unused_bytes;
        let has_gained = left_bytes < before.unused_bytes / 8 * 7;
        (patience, waited) = (if has_gained { 0 } else { (2 * patience).clamp(2, FUTILE_CHECKS_MAX) }, 0);
    }
}

/// Moves all data once, in slices with pauses between them.
async fn pass(host: &RealHost, running: &RunningServer<RealHost>, mut fragmentation: Fragmentation) {
    let mut defrag = Defrag::of(fragmentation.classes);
    let began = host.now().mono;
    let (mut measured, mut reported, mut was_idle) = (began, began, false);
    loop {
        let settings = running.inspect(|node| {
            let config = node.config();
            // Time that no client wants costs nothing.
            let idle_effort = if was_idle { config.active_defrag_cycle_max.into() } else { 0 };
            let effort = fragmentation.effort(config).max(idle_effort);
            config.active_defrag.then_some((effort, u64::from(config.active_defrag_cycle_us) * 1_000))
        });
        let Some((effort, slice_nanos)) = settings else { break };
        let slice = Nanos((PAUSE_MIN.0 * effort / (100 - effort)).min(PAUSE_MIN.0).max(slice_nanos));
        let slice_began = host.now().mono;
        let is_done = without_thread_cache(|| {
            loop {
                defrag.grant(WORK_PER_STEP);
                let is_done = running.defragment(&mut defrag);
                if is_done || host.now().mono.since(slice_began) >= slice {
                    return is_done;
                }
            }
        });
        let now = host.now().mono;
        let progress = DefragProgress { effort_percent: effort, running_for: now.since(began) };
        running.report_defrag(progress, now.since(std::mem::replace(&mut reported, now)));
        if is_done {
            break;
        }
        // A slice that the system has interrupted earns no longer pause.
        let pause = Nanos(now.since(slice_began).0.min(2 * slice.0) * (100 - effort) / effort);
        let cpu_before = thread_cpu_nanos();
        host.sleep_until(now + pause).await;
        was_idle = (thread_cpu_nanos() - cpu_before) * 2 < pause.0;
        if now.since(measured) >= CHECK_PERIOD {
            // The effort may rise during a pass, but does not fall: the pass has to end.
            let current = Fragmentation::measure();
            if current.percent() > fragmentation.percent() {
                fragmentation = current;
            }
            measured = now;
        }
    }
    running.report_defrag(DefragProgress::default(), Nanos::ZERO);
}

/// The cache would hand out again what was just freed, wherever that lies.
fn without_thread_cache<R>(work: impl FnOnce() -> R) -> R {
    let switch = "thread.tcache.enabled\0".name();
    let was_enabled = switch.update(false).unwrap_or(true);
    let result = work();
    let _ = switch.write(was_enabled);
    result
}

fn read<T: Default>(name: &str) -> T
where
    tikv_jemalloc_ctl::Name: Access<T>,
{
    format!("{name}\0").as_str().name().read().unwrap_or_default()
}

fn thread_cpu_nanos() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}
