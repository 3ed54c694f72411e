//! The number of threads, which `threads`, `io-threads` and, outside a cluster, `shards` all set.
//!
//! `Config::io_threads` always holds the number that is in force. `Config` can get no further field, so the
//! choice of `auto` and the number of cores are kept in `Config::stored`.

use crate::Config;
use crate::kinds::{Integer, Kind, Words};

const THREADS_MAX: u32 = 128;

/// Entries of `Config::stored`.
const AUTO: &str = "threads auto";
const CORES: &str = "usable cores";

impl Config {
    /// Sets how many cores the process may use, and derives the number of threads from `threads auto` or from
    /// `shards`. Whoever starts a server calls this.
    pub fn set_cores(&mut self, cores: usize) {
        self.stored.insert(CORES, cores.to_string());
        if self.stored.contains_key(AUTO) {
            self.io_threads = self.automatic_threads();
        } else if self.io_threads == 1 && self.has_shards_as_threads() {
            self.io_threads = self.shard_count(cores).into();
        }
    }

    /// Whether `shards` is set outside a cluster, where it is another name for `threads`.
    pub fn has_shards_as_threads(&self) -> bool {
        self.shards != Some(1) && !self.cluster_enabled
    }

    /// Whether `shards` alone explains the number of threads.
    pub(crate) fn are_threads_set_by_shards(&self) -> bool {
        self.has_shards_as_threads()
            && !self.stored.contains_key(AUTO)
            && self.io_threads == u32::from(self.shard_count(self.cores().unwrap_or(1)))
    }

    /// Whether `threads` asks for more than one thread, or may do so on another machine.
    pub(crate) fn may_have_threads(&self) -> bool {
        self.io_threads > 1 || self.stored.contains_key(AUTO)
    }

    /// The number of usable cores, which is unknown until the server starts.
    fn cores(&self) -> Option<usize> {
        self.stored.get(CORES)?.parse().ok()
    }

    fn automatic_threads(&self) -> u32 {
        self.cores().unwrap_or(1).clamp(1, THREADS_MAX as usize) as u32
    }
}

pub(crate) fn set_threads(config: &mut Config, words: Words<'_>) -> Result<(), String> {
    if matches!(words, [word] if word.eq_ignore_ascii_case(b"auto")) {
        config.stored.insert(AUTO, String::new());
        config.io_threads = config.automatic_threads();
    } else {
        config.io_threads = Integer::within(1, THREADS_MAX.into()).parse(words)?;
        config.stored.remove(AUTO);
    }
    // CONFIG SET replaces what `shards` has said. Otherwise `threads 1` would not outlast CONFIG REWRITE and
    // a restart.
    let is_running = config.cores().is_some();
    if is_running && config.has_shards_as_threads() && !config.are_threads_set_by_shards() {
        config.shards = Some(1);
    }
    Ok(())
}

/// `auto` is shown as such, so that it still follows the machine after CONFIG REWRITE.
pub(crate) fn show_threads(config: &Config) -> String {
    if config.stored.contains_key(AUTO) { "auto".to_owned() } else { config.io_threads.to_string() }
}
