//! FT.SUGADD, SUGGET, SUGDEL and SUGLEN: completions of what a user types. They are keys of their own, without an index.

use squall_search::text::{Extent, FuzzyWord};
use squall_store::suggestions::{Suggestion, Suggestions, folded};

use super::ARITY;
use crate::config::EventClass;
use crate::{CommandError, CommandResult, DataContext};

/// The score of a text that is the prefix itself.
const EXACT: f64 = 2_147_483_648.0;
/// How much less likely a text is that differs in a letter: e⁻².
const OTHER_LETTER: f64 = 0.135_335_283_236_612_7;
/// TRIM drops the texts that are so many times less likely than the best.
const TRIM_FACTOR: f64 = 10.0;
const SHOWN_DEFAULT: usize = 5;

/// `FT.SUGADD key text score [INCR] [PAYLOAD payload]`.
pub(super) fn add(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=7)?;
    let (db, key, text) = (context.db, context.arg(1), context.arg(2));
    let (mut adds_up, mut payload): (_, &[u8]) = (false, b"");
    let mut options = context.args.reader_at(4);
    while let Some(option) = options.peek() {
        if options.take("INCR") {
            adds_up = true;
        } else if options.take("PAYLOAD") {
            payload = options
                .next_arg()
                .ok_or(CommandError::line("Invalid payload: Expected an argument, but none provided"))?;
        } else {
            return Err(CommandError::Bytes([b"Unknown argument `", option, b"`"].concat()));
        }
    }
    // A key of another type is the first thing to be noticed.
    context.data.read::<Suggestions>(db, key)?;
    let score = squall_search::parse_float(context.arg(3)).filter(|score| score.is_finite());
    let score = score.ok_or(CommandError::line("ERR invalid score"))?;
    if text.is_empty() {
        let len = context.data.read::<Suggestions>(db, key)?.map_or(0, Suggestions::len);
        context.reply.integer(len as i64);
        return Ok(());
    }
    let len = context.data.edit_or_create(db, key, |all: &mut Suggestions, _| {
        all.set(text, score, payload, adds_up);
        all.len()
    })?;
    context.data.record_write(db, key, 1, EventClass::Module, "ft.sugadd");
    context.reply.integer(len as i64);
    Ok(())
}

/// `FT.SUGDEL key text`.
pub(super) fn delete(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let (db, key, text) = (context.db, context.arg(1), context.arg(2));
    let removed = context.data.edit(db, key, |all: &mut Suggestions, _| all.remove(text))?.unwrap_or(false);
    context.data.record_write(db, key, u64::from(removed), EventClass::Module, "ft.sugdel");
    context.reply.integer(i64::from(removed));
    Ok(())
}

pub(super) fn len(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let len = context.data.read::<Suggestions>(context.db, context.arg(1))?.map_or(0, Suggestions::len);
    context.reply.integer(len as i64);
    Ok(())
}

/// `FT.SUGGET key prefix [FUZZY] [WITHSCORES] [WITHPAYLOADS] [TRIM] [MAX count]`.
pub(super) fn get(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=10)?;
    let (mut is_fuzzy, mut scores, mut payloads, mut count) = (false, false, false, SHOWN_DEFAULT);
    let (mut options, mut trims) = (context.args.reader_at(3), false);
    while let Some(option) = options.next_arg() {
        match option.to_ascii_uppercase().as_slice() {
            b"FUZZY" => is_fuzzy = true,
            b"TRIM" => trims = true,
            b"WITHSCORES" => scores = true,
            b"WITHPAYLOADS" => payloads = true,
            b"MAX" => {
                count = options
                    .take_parsed(squall_dataset::arguments::counts::positive)
                    .ok_or(CommandError::line("MAX: Could not convert argument to expected type"))?;
            }
            _ => return Err(CommandError::Bytes([b"Unrecognized argument: ", option].concat())),
        }
    }
    let prefix = folded(context.arg(2));
    let Some(all) = context.data.read::<Suggestions>(context.db, context.args.at(1))? else {
        context.reply.array(0);
        return Ok(());
    };
    let mut found: Vec<(f64, &Suggestion)> = match is_fuzzy {
        false => all.with_prefix(&prefix).map(|one| (score(one, &prefix, 0), one)).collect(),
        true => {
            let fuzzy = FuzzyWord::new(&prefix, 1);
            let candidates = fuzzy.candidates(Extent::AnyBeginning, all.chunks(), |one| &one.folded);
            let near = candidates.filter_map(|one| Some((distance(&one.folded, &fuzzy)?, one)));
            near.map(|(distance, one)| (score(one, &prefix, distance), one)).collect()
        }
    };
    found.sort_by(|one, other| other.0.total_cmp(&one.0));
    found.truncate(count);
    if let Some(&(best, _)) = found.first().filter(|_| trims) {
        found.retain(|(score, _)| *score >= best / TRIM_FACTOR);
    }
    context.reply.array(found.len() * (1 + usize::from(scores) + usize::from(payloads)));
    for (score, suggestion) in found {
        context.reply.bulk(&suggestion.text);
        if scores {
            context.reply.double(score);
        }
        match &*suggestion.payload {
            _ if !payloads => {}
            b"" => context.reply.null(),
            payload => context.reply.bulk(payload),
        }
    }
    Ok(())
}

/// Whether a beginning of the text differs from the prefix in one letter at most.
fn distance(text: &[u8], prefix: &FuzzyWord) -> Option<usize> {
    if text.starts_with(prefix.text()) {
        return Some(0);
    }
    let is_start = |byte: &u8| byte & 0xc0 != 0x80;
    let letters = prefix.text().iter().filter(|byte| is_start(byte)).count();
    let ends = (0..=text.len()).filter(|end| text.get(*end).is_none_or(is_start));
    let beginnings = ends.take(letters + 2).skip(letters.saturating_sub(1)).map(|end| &text[..end]);
    beginnings.filter_map(|beginning| prefix.distance(beginning)).min()
}

/// The longer a text is than what was typed, the less likely it was meant.
fn score(suggestion: &Suggestion, prefix: &[u8], distance: usize) -> f64 {
    if *suggestion.folded == *prefix {
        return EXACT;
    }
    let further = suggestion.folded.len().saturating_sub(prefix.len()) + 1;
    let likelihood = if distance == 0 { 1.0 } else { OTHER_LETTER };
    f64::from((suggestion.score * likelihood / (further as f64).sqrt()) as f32)
}
