//! Tells the log of each preview that is in use, once in a process.

use std::collections::BTreeSet;
use std::sync::Mutex;

use squall_clock::Nanos;
use squall_driver::{LogLevel, LogLine, RunningServer};
use squall_net::Host;
use squall_node::Preview;

const PERIOD: Nanos = Nanos::from_secs(1);

static ANNOUNCED: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

/// Watches a server, or one of its shards.
pub async fn announce<H: Host>(host: H, running: RunningServer<H>, log: impl Fn(LogLine<'_>)) {
    let watcher = Watcher { host, running, log };
    loop {
        watcher.look();
        watcher.host.sleep_until(watcher.host.now().mono + PERIOD).await;
    }
}

struct Watcher<H: Host, L: Fn(LogLine<'_>)> {
    host: H,
    running: RunningServer<H>,
    log: L,
}

impl<H: Host, L: Fn(LogLine<'_>)> Watcher<H, L> {
    /// Logs the previews that are in use and have not been named yet. They are warnings, because many servers in
    /// production run with `loglevel warning`.
    fn look(&self) {
        self.running.inspect(|node| {
            if node.config().loglevel > LogLevel::Warning {
                return;
            }
            let role = if node.config().replicaof.is_some() { 'S' } else { 'M' };
            for preview in Preview::ALL.iter().filter(|preview| (preview.applies_to)(node)) {
                if ANNOUNCED.lock().is_ok_and(|mut names| names.insert(preview.name)) {
                    let message = preview.notice();
                    (self.log)(LogLine {
                        at: self.host.now(),
                        role,
                        level: LogLevel::Warning,
                        message: &message,
                    });
                }
            }
        });
    }
}

/// The host drops its tasks when the server has ended. Without this last look, a server that ends soon after the first
/// use of a preview, as in a test or a short job, would never name it.
impl<H: Host, L: Fn(LogLine<'_>)> Drop for Watcher<H, L> {
    fn drop(&mut self) {
        self.look();
    }
}
