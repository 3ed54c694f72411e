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
    loop {
        running.inspect(|node| {
            let is_shown = node.config().loglevel <= LogLevel::Notice;
            for preview in Preview::ALL.iter().filter(|preview| is_shown && (preview.applies_to)(node)) {
                if ANNOUNCED.lock().is_ok_and(|mut names| names.insert(preview.name)) {
                    let role = if node.config().replicaof.is_some() { 'S' } else { 'M' };
                    log(LogLine {
                        at: host.now(),
                        role,
                        level: LogLevel::Notice,
                        message: &preview.notice(),
                    });
                }
            }
        });
        host.sleep_until(host.now().mono + PERIOD).await;
    }
}
