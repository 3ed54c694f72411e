//! The regular expressions of `=~`, `match` and `search`.

use regex_lite::{Regex, RegexBuilder};

use super::Budget;

/// The size of a compiled regular expression, at most.
const REGEX_BYTES_MAX: usize = 64 * 1024;
/// The work of compiling a short one.
pub(super) const COMPILE_STEPS: usize = 100;

#[derive(Debug)]
pub(super) struct Pattern {
    regex: Regex,
    /// The work for each byte of a text grows with the size of the expression.
    steps_per_byte: usize,
}

impl Pattern {
    /// `None` if the expression is invalid. `is_whole`: it has to match the whole text.
    pub fn compile(pattern: &[u8], is_whole: bool) -> Option<Pattern> {
        let pattern = std::str::from_utf8(pattern).ok()?;
        let pattern = if is_whole { &format!("^(?:{pattern})$") } else { pattern };
        // The library tells the size only by refusing it.
        [REGEX_BYTES_MAX / 64, REGEX_BYTES_MAX / 16, REGEX_BYTES_MAX / 4, REGEX_BYTES_MAX]
            .into_iter()
            .find_map(|bytes| {
                let regex = RegexBuilder::new(pattern).size_limit(bytes).build().ok()?;
                Some(Pattern { regex, steps_per_byte: bytes / 1024 })
            })
    }

    pub fn matches(&self, text: &[u8], budget: &Budget) -> bool {
        budget.work(text.len() * self.steps_per_byte)
            && std::str::from_utf8(text).is_ok_and(|text| self.regex.is_match(text))
    }
}
