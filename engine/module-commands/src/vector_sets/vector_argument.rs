//! Vectors as arguments: `FP32` with the bytes of all components, or `VALUES` with their number and texts.

use squall_dataset::CommandError;
use squall_dataset::arguments::float::parse_float;
use squall_resp::Args;
use squall_store::parse_i64;

pub(super) const INVALID: CommandError =
    CommandError::Line(std::borrow::Cow::Borrowed("ERR invalid vector specification"));

/// Parses the vector at the argument `at`. Also returns the index of the next argument.
pub(super) fn parse(args: Args<'_>, at: usize) -> Result<(Vec<f32>, usize), CommandError> {
    let (Some(format), Some(value)) = (args.get(at), args.get(at + 1)) else { return Err(INVALID) };
    if format.eq_ignore_ascii_case(b"FP32") {
        let (components, rest) = value.as_chunks::<4>();
        if components.is_empty() || !rest.is_empty() {
            return Err(INVALID);
        }
        return Ok((components.iter().map(|bytes| f32::from_le_bytes(*bytes)).collect(), at + 2));
    }
    let first = at + 2;
    let dim = parse_i64(value).and_then(|dim| usize::try_from(dim).ok());
    match dim {
        Some(dim @ 1..) if format.eq_ignore_ascii_case(b"VALUES") && dim <= args.len() - first => {
            let texts = args.skip(first).first(dim);
            let components = texts.iter().map(|text| parse_float(text).map(|number| number as f32));
            Ok((components.collect::<Option<_>>().ok_or(INVALID)?, first + dim))
        }
        _ => Err(INVALID),
    }
}
