//! The number of threads, which `threads` and `io-threads` both set. With `auto` it follows the number of cores.

use crate::Config;
use crate::kinds::{Integer, Kind, Words};

const THREADS_MAX: u32 = 128;

impl Config {
    /// Sets how many cores the process may use, from which `threads auto` follows. Whoever starts a server calls this.
    pub fn set_cores(&mut self, cores: usize) {
        self.cores = cores;
        if self.has_automatic_threads {
            self.io_threads = self.automatic_threads();
        }
    }

    /// Whether `threads` asks for more than one thread, or may do so on another machine.
    pub(crate) fn may_have_threads(&self) -> bool {
        self.io_threads > 1 || self.has_automatic_threads
    }

    fn automatic_threads(&self) -> u32 {
        self.cores.clamp(1, THREADS_MAX as usize) as u32
    }
}

pub(crate) fn set_threads(config: &mut Config, words: Words<'_>) -> Result<(), String> {
    let is_automatic = matches!(words, [word] if word.eq_ignore_ascii_case(b"auto"));
    config.io_threads = match is_automatic {
        true => config.automatic_threads(),
        false => Integer::within(1, THREADS_MAX.into()).parse(words)?,
    };
    config.has_automatic_threads = is_automatic;
    Ok(())
}

/// `auto` is shown as such, so that it still follows the machine after CONFIG REWRITE.
pub(crate) fn show_threads(config: &Config) -> String {
    if config.has_automatic_threads { "auto".to_owned() } else { config.io_threads.to_string() }
}
