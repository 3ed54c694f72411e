//! How many cases the property tests of whole clusters run.

use proptest::test_runner::Config;

/// Limit for shrinking a failure, since each attempt may run until a world's timeout.
const SHRINKING_MS_MAX: u32 = 20_000;

/// The variable `PROPTEST_CASES` sets another number of cases.
#[allow(clippy::disallowed_methods, reason = "more cases can be run by hand")]
pub fn chosen_cases(default_cases: u32) -> Config {
    let cases =
        std::env::var("PROPTEST_CASES").ok().and_then(|text| text.parse().ok()).unwrap_or(default_cases);
    Config { cases, max_shrink_time: SHRINKING_MS_MAX, ..Config::default() }
}
