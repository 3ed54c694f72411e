//! What a series is created with: `[RETENTION ms] [ENCODING COMPRESSED|UNCOMPRESSED] [CHUNK_SIZE bytes]
//! [DUPLICATE_POLICY policy] [IGNORE ms difference] [LABELS name value …]`, in any order. Everything behind LABELS is a label.

use squall_dataset::arguments::float::parse_float;
use squall_dataset::{CommandError, CommandResult, Dataset};
use squall_resp::{Args, one_of};
use squall_store::parse_i64;
use squall_store::time_series::{CHUNK_BYTES, DuplicatePolicy, Labels, SeriesOptions};

use super::ARITY;

/// The options of all commands that create or change a series, each with the number of its values.
const KNOWN: &[(&str, usize)] = &[
    ("RETENTION", 1),
    ("ENCODING", 1),
    ("COMPRESSED", 0),
    ("UNCOMPRESSED", 0),
    ("CHUNK_SIZE", 1),
    ("DUPLICATE_POLICY", 1),
    ("ON_DUPLICATE", 1),
    ("IGNORE", 2),
    ("TIMESTAMP", 1),
];

/// Refuses a client's mistyped option. RedisTimeSeries ignores it, so a primary or a log may have one.
pub(super) fn check_names(data: &Dataset, options: Args<'_>) -> CommandResult {
    if data.is_replaying() {
        return Ok(());
    }
    refuse_unknown(options.first(options.position("LABELS").unwrap_or(options.len())), KNOWN)
}

/// `known` has the name of each option, and the number of its values.
pub(super) fn refuse_unknown(options: Args<'_>, known: &[(&str, usize)]) -> CommandResult {
    let mut at = 0;
    while let Some(word) = options.get(at) {
        let unknown = || {
            let shown = word[..word.len().min(100)].escape_ascii();
            CommandError::line(format!("ERR TSDB: unknown option '{shown}'"))
        };
        at += 1 + one_of(word, known).ok_or_else(unknown)?;
    }
    Ok(())
}

/// Changes those options that are given.
pub(super) fn parse_options(args: Args<'_>, options: &mut SeriesOptions) -> Result<(), CommandError> {
    let unreadable = |name: &str| CommandError::line(format!("ERR TSDB: Couldn't parse {name}"));
    let value = |name: &str| args.position(name).map(|at| args.get(at + 1).ok_or_else(|| unreadable(name)));
    let integer = |name: &str| match value(name) {
        Some(text) => parse_i64(text?).ok_or_else(|| unreadable(name)).map(Some),
        None => Ok(None),
    };
    if let Some(retention) = integer("RETENTION")? {
        options.retention =
            u64::try_from(retention).map_err(|_| CommandError::line("TSDB: Couldn't parse RETENTION"))?;
    }
    if let Some(bytes) = integer("CHUNK_SIZE")? {
        let bytes = u64::try_from(bytes).ok().filter(|bytes| CHUNK_BYTES.contains(bytes) && bytes % 8 == 0);
        options.chunk_bytes = bytes.ok_or(CommandError::line(
            "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]",
        ))? as u32;
    }
    if args.position("UNCOMPRESSED").is_some() {
        options.is_compressed = false;
    }
    if let Some(at) = args.position("ENCODING") {
        let encoding = args.get(at + 1).ok_or_else(|| ARITY.error(args))?;
        options.is_compressed = one_of(encoding, &[("COMPRESSED", true), ("UNCOMPRESSED", false)])
            .ok_or(CommandError::line("ERR TSDB: unknown ENCODING parameter"))?;
    }
    if let Some(policy) = parse_policy(args, "DUPLICATE_POLICY")? {
        options.duplicates = Some(policy);
    }
    if let Some(at) = args.position("IGNORE") {
        let distance = args.get(at + 1).and_then(parse_i64).ok_or_else(|| unreadable("IGNORE"))?;
        let change = args.get(at + 2).and_then(parse_float).ok_or_else(|| unreadable("IGNORE"))?;
        if distance < 0 || change < 0.0 {
            return Err(CommandError::line("ERR TSDB: IGNORE arguments cannot be negative"));
        }
        (options.ignored_distance, options.ignored_change) = (distance as u64, change);
    }
    Ok(())
}

/// The policy behind `arg`.
pub(super) fn parse_policy(args: Args<'_>, arg: &str) -> Result<Option<DuplicatePolicy>, CommandError> {
    let Some(at) = args.position(arg) else { return Ok(None) };
    let name = args.get(at + 1).ok_or(CommandError::line("ERR TSDB: Couldn't parse DUPLICATE_POLICY"))?;
    let known = DuplicatePolicy::ALL.into_iter().find(|(_, own)| own.as_bytes().eq_ignore_ascii_case(name));
    match known {
        Some((policy, _)) => Ok(Some(policy)),
        None => Err(CommandError::line("ERR TSDB: Unknown DUPLICATE_POLICY")),
    }
}

/// The labels behind LABELS. A name without a value is ignored.
pub(super) fn parse_labels(args: Args<'_>) -> Result<Option<Labels>, CommandError> {
    let Some(at) = args.position("LABELS") else { return Ok(None) };
    let arguments = args.skip(at + 1);
    let pairs = (0..arguments.len() / 2).map(|pair| (arguments.at(2 * pair), arguments.at(2 * pair + 1)));
    // Filters could not name these values.
    let is_valid = |value: &[u8]| !value.is_empty() && !value.iter().any(|byte| b"(),".contains(byte));
    if !pairs.clone().all(|(name, value)| !name.is_empty() && is_valid(value)) {
        return Err(CommandError::line("ERR TSDB: Couldn't parse LABELS"));
    }
    Ok(Some(pairs.collect()))
}
