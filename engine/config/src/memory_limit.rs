//! `maxmemory` as a percentage of the memory that the process may use.

use crate::Config;
use crate::kinds::{Kind, Memory, Words};

impl Config {
    /// Sets the memory that the process may use, of which `maxmemory 75%` is a share. Whoever starts a server calls it.
    pub fn set_memory_limit(&mut self, bytes: u64) {
        self.memory_limit = Some(bytes);
        self.apply_maxmemory_percent();
    }

    /// Why `maxmemory` cannot take effect. Without this check the server would have no limit at all.
    pub fn maxmemory_fault(&self) -> Option<&'static str> {
        let lacks_limit = self.maxmemory_percent.is_some() && self.memory_limit.is_none();
        lacks_limit.then_some("the memory of this machine is unknown, so 'maxmemory' cannot be a percentage")
    }

    fn apply_maxmemory_percent(&mut self) {
        let Some(percent) = self.maxmemory_percent else { return };
        let limit = self.memory_limit.unwrap_or(0);
        let bytes = u128::from(limit) * u128::from(percent) / 100;
        self.maxmemory_bytes = u64::try_from(bytes).unwrap_or(limit);
    }
}

pub(crate) fn set_maxmemory(config: &mut Config, words: Words<'_>) -> Result<(), String> {
    let digits = match words {
        [word] => word.strip_suffix(b"%"),
        _ => None,
    };
    let Some(digits) = digits else {
        config.maxmemory_bytes = Memory::any().parse(words)?;
        config.maxmemory_percent = None;
        return Ok(());
    };
    // Zero bytes would mean no limit, which is not what 0% says.
    let percent = squall_store::parse_i64(digits).filter(|percent| (1..=100).contains(percent));
    let percent = percent.ok_or("a percentage must be a whole number between 1 and 100")?;
    config.maxmemory_percent = Some(percent as u8);
    config.apply_maxmemory_percent();
    Ok(())
}

/// A percentage stays one, so that it follows the limit after CONFIG REWRITE, and at each server that shares it.
pub(crate) fn show_maxmemory(config: &Config) -> String {
    match config.maxmemory_percent {
        Some(percent) => format!("{percent}%"),
        None => config.maxmemory_bytes.to_string(),
    }
}
