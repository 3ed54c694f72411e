//! Which requests write a key or an element only if it is missing. At a site it may merely seem so, because another site has
//! prolonged it concurrently. Such a write then yields to the old value.

use squall_resp::Args;

/// Whether a request has NX in its name or among its options.
#[inline]
pub(super) fn only_creates(command: &str, args: Args<'_>) -> bool {
    let has_option = |mut places: std::ops::Range<usize>, option: &[u8]| {
        places.any(|at| at < args.len() && args.at(at).eq_ignore_ascii_case(option))
    };
    match command {
        "setnx" | "msetnx" | "hsetnx" => true,
        "set" => has_option(3..args.len(), b"nx") && !has_comparison(args),
        "json.set" => has_option(4..args.len(), b"nx"),
        // The options follow the pairs of keys and values.
        "msetex" => {
            let pairs = squall_store::parse_i64(args.at(1)).and_then(|count| usize::try_from(count).ok());
            pairs
                .is_some_and(|pairs| has_option(pairs.saturating_mul(2).saturating_add(2)..args.len(), b"nx"))
        }
        "hsetex" => {
            let fields = (2..args.len()).find(|at| args.at(*at).eq_ignore_ascii_case(b"fields"));
            has_option(2..fields.unwrap_or(0), b"fnx")
        }
        // The options come before the first number.
        "zadd" | "geoadd" => {
            let is_option =
                |word: &&[u8]| [&b"nx"[..], b"ch", b"incr"].iter().any(|it| word.eq_ignore_ascii_case(it));
            args.iter().skip(2).take_while(is_option).any(|word| word.eq_ignore_ascii_case(b"nx"))
        }
        _ => false,
    }
}

/// Whether SET compares the old value with an argument, which may be the text "nx".
fn has_comparison(args: Args<'_>) -> bool {
    args.iter().skip(3).any(|word| word.get(..2).is_some_and(|start| start.eq_ignore_ascii_case(b"if")))
}
