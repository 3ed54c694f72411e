//! Decides when active defragmentation runs and how much of the command thread it takes. The store moves the data.
//!
//! The decision depends on the allocator, which differs from run to run. That is why it is made here and not in the
//! node: a move changes no reply.

use squall_clock::Nanos;
use squall_driver::RunningServer;
use squall_net::Host;
use squall_net::real::RealHost;
use squall_node::{Config, Defrag, DefragProgress, SizeClasses};
use tikv_jemalloc_ctl::{epoch, stats};

use crate::allocator::{self, Bin, without_thread_cache};

/// How often the fragmentation is measured, and during a pass the load of the thread.
const CHECK_PERIOD: Nanos = Nanos::from_millis(100);
/// The same for each of several shards, whose wake-ups add up.
const SHARD_CHECK_PERIOD: Nanos = Nanos::from_secs(1);
/// After passes that gain nothing, the next one waits twice as many checks, up to this number.
const FUTILE_CHECKS_MAX: u32 = 300;
/// Units of work between two looks at the clock: some tens of microseconds.
const WORK_PER_STEP: usize = 256;
/// Timers are too coarse for shorter pauses, so a slice is made long enough to earn such a pause, up to a limit.
const PAUSE_MIN: Nanos = Nanos::from_millis(3);
const SLICE_STRETCH_MAX: Nanos = Nanos::from_millis(2);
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
        for Bin { size, per_slab, slabs, used } in allocator::bins() {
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

    /// The share of the thread in percent, and the length of a slice. `None` if defragmentation is off.
    fn pace(self, config: &Config, is_idle: bool) -> Option<(u64, Nanos)> {
        // Time that no client wants costs nothing.
        let effort = self.effort(config).max(if is_idle { config.active_defrag_cycle_max.into() } else { 0 });
        let earning_a_pause = (PAUSE_MIN.0 * effort / (100 - effort)).min(SLICE_STRETCH_MAX.0);
        let slice = Nanos(earning_a_pause.max(u64::from(config.active_defrag_cycle_us) * 1_000));
        config.active_defrag.then_some((effort, slice))
    }

    /// From the least at the lower threshold to the most at the upper one.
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
    let period = running.inspect(|node| node.config().shard.map_or(CHECK_PERIOD, |_| SHARD_CHECK_PERIOD));
    loop {
        host.sleep_until(host.now().mono + period).await;
        let (is_on, ignored_bytes) =
            running.inspect(|node| (node.config().active_defrag, node.config().active_defrag_ignore_bytes));
        // These two figures are cheap, and are renewed for INFO as often.
        let unused =
            || stats::active::read().unwrap_or(0).saturating_sub(stats::allocated::read().unwrap_or(0));
        if !is_on || (unused() as u64) < ignored_bytes {
            continue;
        }
        let before = Fragmentation::measure();
        waited += 1;
        let is_futile = waited < patience && before.unused_bytes < left_bytes + ignored_bytes;
        if is_futile || !running.inspect(|node| before.needs_pass(node.config())) {
            continue;
        }
        let is_complete = pass(&host, &running, before).await;
        let after = Fragmentation::measure();
        // A pass that was cut short, or during which much was deleted, says nothing of what the next one can gain.
        let was_futile = is_complete
            && after.unused_bytes >= before.unused_bytes / 8 * 7
            && after.allocated_bytes >= before.allocated_bytes / 64 * 63;
        patience = if was_futile { (2 * patience).clamp(10, FUTILE_CHECKS_MAX) } else { 0 };
        (left_bytes, waited) = (after.unused_bytes, 0);
    }
}

/// Moves all data once, in slices with pauses between them. False if defragmentation was switched off meanwhile.
async fn pass(host: &RealHost, running: &RunningServer<RealHost>, mut fragmentation: Fragmentation) -> bool {
    let thread_cpu_nanos = || host.thread_cpu_time().map_or(0, |time| time.0);
    let mut defrag = Defrag::of(fragmentation.classes);
    let began = host.now().mono;
    // Since the last measurement: when it was, the thread's CPU time then, and what the slices have taken.
    let (mut measured, mut cpu_then, mut own_cpu) = (began, thread_cpu_nanos(), 0);
    let (mut reported, mut is_idle, mut is_done) = (began, false, false);
    while let Some((effort, slice)) = running.inspect(|node| fragmentation.pace(node.config(), is_idle)) {
        let (slice_began, cpu_before) = (host.now().mono, thread_cpu_nanos());
        is_done = without_thread_cache(|| {
            loop {
                defrag.grant(WORK_PER_STEP);
                let is_done = running.defragment(&mut defrag);
                if is_done || host.now().mono.since(slice_began) >= slice {
                    return is_done;
                }
            }
        });
        let (now, cpu) = (host.now().mono, thread_cpu_nanos());
        let progress = DefragProgress { effort_percent: effort, running_for: now.since(began) };
        running.report_defrag(progress, now.since(std::mem::replace(&mut reported, now)));
        if is_done {
            break;
        }
        own_cpu += cpu - cpu_before;
        if now.since(measured) >= CHECK_PERIOD {
            is_idle = (cpu - cpu_then - own_cpu) * 2 < now.since(measured).0;
            // The effort may rise during a pass, but does not fall: the pass has to end.
            let current = Fragmentation::measure();
            if current.percent() > fragmentation.percent() {
                fragmentation = current;
            }
            (measured, cpu_then, own_cpu) = (now, cpu, 0);
        }
        host.sleep_until(now + Nanos((cpu - cpu_before) * (100 - effort) / effort)).await;
    }
    running.report_defrag(DefragProgress::default(), Nanos::ZERO);
    is_done
}
