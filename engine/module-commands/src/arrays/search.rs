//! ARGREP: finds elements of an array by their text.

use memchr::memmem;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::array::INDEX_MAX;
use squall_store::{Array, glob_match};

use super::{parse_index, parse_limit, pattern, reply_index, reply_pair};

/// So many predicates count as reading the array once.
const FREE_PREDICATES: usize = 16;

/// What an element is compared with.
enum Predicate {
    Exact(Vec<u8>),
    Contains(Box<memmem::Finder<'static>>),
    Glob(Vec<u8>),
    Regex(regex::bytes::Regex),
}

#[derive(Clone, Copy)]
enum Kind {
    Exact,
    Contains,
    Glob,
    Regex,
}

struct Search<'a> {
    predicates: Vec<(Kind, &'a [u8])>,
    /// Every predicate has to match, not just one.
    all: bool,
    ignores_case: bool,
    with_values: bool,
    limit: usize,
}

/// `ARGREP key start end EXACT | MATCH | GLOB | RE text ... [AND | OR] [LIMIT limit] [WITHVALUES] [NOCASE]`. `-` and
/// `+` are the first and the last index.
pub(super) fn argrep(context: &mut DataContext<'_>) -> CommandResult {
    let (start, end) = (bound(context.args.at(2))?, bound(context.args.at(3))?);
    let search = Search::parse(context.args.skip(4))?;
    let expressions = search.predicates.iter().filter(|(kind, _)| matches!(kind, Kind::Regex)).count();
    context.budget.spend_bytes(expressions.saturating_sub(FREE_PREDICATES) * pattern::COMPILED_BYTES_MAX)?;
    let predicates = search.predicates()?;
    let charged_predicates = predicates.len().saturating_sub(FREE_PREDICATES);
    let array = context.data.read::<Array>(context.db, context.args.at(1))?;
    let reply = &mut context.reply;
    let Some(array) = array else {
        reply.array(0);
        return Ok(());
    };
    let last = array.end() - 1;
    let (start, end) = (start.unwrap_or(last), end.unwrap_or(last));
    let len = reply.deferred_array();
    let elements: &mut dyn Iterator<Item = _> =
        if start > end { &mut array.range_back(start, end) } else { &mut array.range(start, end) };
    let (mut found, mut digits, mut folded) = (0, itoa::Buffer::new(), Vec::new());
    for (index, value) in elements {
        let mut text = value.as_bytes(&mut digits);
        if search.ignores_case {
            folded.clear();
            folded.extend(text.iter().map(u8::to_ascii_lowercase));
            text = &folded;
        }
        context.budget.spend_steps(charged_predicates * (1 + text.len() / 16))?;
        let matches = |predicate: &Predicate| predicate.matches(text);
        let is_match =
            if search.all { predicates.iter().all(matches) } else { predicates.iter().any(matches) };
        if !is_match {
            continue;
        }
        match search.with_values {
            true => reply_pair(reply, index, value),
            false => reply_index(reply, index),
        }
        found += 1;
        if found == search.limit {
            break;
        }
    }
    reply.set_length(len, found);
    Ok(())
}

/// An index; `None` is the last one.
fn bound(text: &[u8]) -> Result<Option<u64>, CommandError> {
    match text {
        b"-" => Ok(Some(0)),
        b"+" => Ok(None),
        text => parse_index(text).map(|index| Some(index.min(INDEX_MAX))),
    }
}

impl<'a> Search<'a> {
    fn parse(args: Args<'a>) -> Result<Search<'a>, CommandError> {
        let mut search = Search {
            predicates: Vec::new(),
            all: false,
            ignores_case: false,
            with_values: false,
            limit: usize::MAX,
        };
        let mut args = args.reader_at(0);
        while !args.is_empty() {
            match () {
                () if args.take("AND") => search.all = true,
                () if args.take("OR") => search.all = false,
                () if args.take("NOCASE") => search.ignores_case = true,
                () if args.take("WITHVALUES") => search.with_values = true,
                () if args.take("LIMIT") => search.limit = parse_limit(args.value()?)?,
                () if args.take("EXACT") => search.predicates.push((Kind::Exact, args.value()?)),
                () if args.take("MATCH") => search.predicates.push((Kind::Contains, args.value()?)),
                () if args.take("GLOB") => search.predicates.push((Kind::Glob, args.value()?)),
                () if args.take("RE") => search.predicates.push((Kind::Regex, args.value()?)),
                () => return Err(CommandError::Syntax),
            }
        }
        if search.predicates.is_empty() {
            return Err(CommandError::Syntax);
        }
        Ok(search)
    }

    /// Texts are in lower case if case does not matter.
    fn predicates(&self) -> Result<Vec<Predicate>, CommandError> {
        let folded =
            |text: &[u8]| if self.ignores_case { text.to_ascii_lowercase() } else { text.to_owned() };
        let predicate = |(kind, text): &(Kind, &[u8])| {
            Ok(match kind {
                Kind::Exact => Predicate::Exact(folded(text)),
                Kind::Contains => {
                    Predicate::Contains(Box::new(memmem::Finder::new(&folded(text)).into_owned()))
                }
                Kind::Glob => Predicate::Glob(folded(text)),
                Kind::Regex => Predicate::Regex(pattern::compile(text, self.ignores_case)?),
            })
        };
        self.predicates.iter().map(predicate).collect()
    }
}

impl Predicate {
    #[inline]
    fn matches(&self, text: &[u8]) -> bool {
        match self {
            Predicate::Exact(wanted) => text == wanted,
            Predicate::Contains(part) => part.find(text).is_some(),
            Predicate::Glob(pattern) => glob_match(pattern, text),
            Predicate::Regex(regex) => regex.is_match(text),
        }
    }
}
