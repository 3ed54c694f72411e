//! The values of `ts-*` parameters.

use squall_store::time_series::{Aggregation, Buckets, CHUNK_BYTES, DuplicatePolicy};

use crate::choices::Choice;
use crate::kinds::{Integer, Kind, Text, Words};

/// A compaction that each series gets that TS.ADD, TS.INCRBY or TS.DECRBY creates.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct DefaultRule {
    pub aggregation: Aggregation,
    pub buckets: Buckets,
    /// The retention of the target, in milliseconds.
    pub retention: u64,
}

/// `ts-compaction-policy`, as written and as parsed.
#[derive(Clone, PartialEq, Default, Debug)]
pub struct CompactionPolicy {
    text: String,
    pub rules: Vec<DefaultRule>,
}

/// `aggregation:bucket:retention[:alignment]`, separated by semicolons.
pub struct CompactionRules;

impl Kind<CompactionPolicy> for CompactionRules {
    fn parse(&self, words: Words<'_>) -> Result<CompactionPolicy, String> {
        let text: String = Text.parse(words)?;
        let rules = text.split(';').filter(|rule| !rule.is_empty()).map(|rule| {
            parse_rule(rule).ok_or_else(|| format!("'{}' is no rule like max:1M:30d", rule.escape_debug()))
        });
        Ok(CompactionPolicy { rules: rules.collect::<Result<_, _>>()?, text })
    }

    fn show(&self, policy: &CompactionPolicy) -> String {
        policy.text.clone()
    }
}

fn parse_rule(text: &str) -> Option<DefaultRule> {
    let parts: Vec<&str> = text.split(':').collect();
    let (aggregation, duration, retention, align) = match parts[..] {
        [aggregation, duration, retention] => (aggregation, duration, retention, "0"),
        [aggregation, duration, retention, align] => (aggregation, duration, retention, align),
        _ => return None,
    };
    Some(DefaultRule {
        aggregation: Aggregation::by_name(aggregation.as_bytes())?,
        buckets: Buckets {
            duration: milliseconds(duration).filter(|ms| *ms > 0)?,
            align: milliseconds(align)?,
        },
        retention: milliseconds(retention)?,
    })
}

/// A duration such as `10s`. `m` stands for milliseconds, and `M` for minutes.
fn milliseconds(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let unit = match unit {
        "" | "m" => 1,
        "s" => 1000,
        "M" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    number.parse::<i64>().ok()?.checked_mul(unit).map(i64::cast_unsigned)
}

/// The size of a chunk in bytes.
pub struct ChunkSize;

impl Kind<u32> for ChunkSize {
    fn parse(&self, words: Words<'_>) -> Result<u32, String> {
        let range = Integer::within(*CHUNK_BYTES.start() as i64, *CHUNK_BYTES.end() as i64);
        let bytes: u32 = range.parse(words)?;
        if bytes.is_multiple_of(8) { Ok(bytes) } else { Err("argument must be a multiple of 8".into()) }
    }

    fn show(&self, bytes: &u32) -> String {
        bytes.to_string()
    }
}

impl Choice for DuplicatePolicy {
    const ALL: &'static [(&'static str, DuplicatePolicy)] = &[
        ("block", DuplicatePolicy::Block),
        ("last", DuplicatePolicy::Last),
        ("first", DuplicatePolicy::First),
        ("min", DuplicatePolicy::Min),
        ("max", DuplicatePolicy::Max),
        ("sum", DuplicatePolicy::Sum),
    ];
}
