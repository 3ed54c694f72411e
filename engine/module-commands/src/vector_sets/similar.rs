//! VSIM: the elements that are most similar to a vector or to an element.

use squall_dataset::arguments::counts;
use squall_dataset::arguments::float::parse_float;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, Reply};
use squall_store::{Match, Search, Searchable, UnitVector, VectorSet};

use super::ARITY;
use super::add::{check_input, wrong_dimension};
use super::filter::Filter;
use super::vector_argument::{INVALID, parse};

const COUNT_DEFAULT: usize = 10;
/// EF, if the client does not choose it.
const CANDIDATES_DEFAULT: usize = 100;
/// FILTER-EF for each wanted element, if the client does not choose it.
const VISITS_PER_RESULT: usize = 100;

/// A longer filter pays for each element that it may test.
const FREE_FILTER_BYTES: usize = 4096;

struct SimilarOptions {
    with_scores: bool,
    with_attributes: bool,
    count: usize,
    candidates: usize,
    /// The largest distance, from zero to one.
    epsilon: f64,
    filter: Option<Filter>,
    visits_max: Option<usize>,
    exhaustive: bool,
    may_use_thread: bool,
}

pub(super) fn vsim(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let (db, key, args, slow_from) = (context.db, context.arg(1), context.args, context.slow_from());
    let Some(set) = context.data.read::<VectorSet>(db, key)? else {
        context.reply.array(0);
        return Ok(());
    };
    let (vector, next) = wanted_vector(set, args)?;
    let options = SimilarOptions::parse(args.skip(next))?;
    if options.filter.is_some() {
        let longest = args.skip(next).iter().map(<[u8]>::len).max().unwrap_or(0);
        let visits = match options.visits_max.unwrap_or(options.count.saturating_mul(VISITS_PER_RESULT)) {
            visits @ 1.. if !options.exhaustive => visits.max(options.candidates).min(set.len()),
            _ => set.len(),
        };
        context.budget.spend_steps(visits.saturating_mul(longest.saturating_sub(FREE_FILTER_BYTES) / 8))?;
    }
    let (cost, set) = (options.cost(set), set.searchable());
    if options.may_use_thread && slow_from.is_slow(cost, cost) {
        context.reply_slowly(move |reply| reply_similar(reply, &set, &vector, &options));
    } else {
        reply_similar(&mut context.reply, &set, &vector, &options);
    }
    Ok(())
}

fn reply_similar(reply: &mut Reply<'_>, set: &Searchable, vector: &UnitVector, options: &SimilarOptions) {
    let filter = options.filter.as_ref().map(|filter| |attributes: &[u8]| filter.accepts(attributes));
    let found = set.search(&Search {
        vector,
        count: options.count,
        kept: options.candidates,
        exhaustive: options.exhaustive,
        filter: filter.as_ref().map(|filter| filter as &dyn Fn(&[u8]) -> bool),
        visits_max: options.visits_max.unwrap_or(options.count.saturating_mul(VISITS_PER_RESULT)),
    });
    let near = found.partition_point(|found| 1.0 - found.similarity <= options.epsilon);
    reply_matches(reply, &found[..near], options);
}

/// The vector to search for, and the index of the next argument.
fn wanted_vector(set: &VectorSet, args: Args<'_>) -> Result<(UnitVector, usize), CommandError> {
    if args.at(2).eq_ignore_ascii_case(b"ELE") {
        let vector = set.vector(args.at(3)).ok_or(CommandError::line("ERR element not found in set"))?;
        return Ok((UnitVector::of(vector).ok_or(INVALID)?, 4));
    }
    let (mut vector, next) = parse(args, 2)?;
    if vector.len() != set.dim() {
        let Some(projection) = set.projection() else { return Err(wrong_dimension(set, vector.len())) };
        check_input(projection, vector.len())?;
        vector = projection.apply(&vector, set.dim());
    }
    Ok((UnitVector::of(vector).ok_or(INVALID)?, next))
}

/// With scores and attributes: as a map in RESP3, flat in RESP2.
fn reply_matches(reply: &mut Reply<'_>, matches: &[Match<'_>], options: &SimilarOptions) {
    let values = usize::from(options.with_scores) + usize::from(options.with_attributes);
    match values {
        1.. if reply.is_resp3() => reply.map(matches.len()),
        _ => reply.array(matches.len() * (1 + values)),
    }
    for found in matches {
        reply.bulk(found.name);
        if values == 2 && reply.is_resp3() {
            reply.array(2);
        }
        if options.with_scores {
            reply.double(found.similarity);
        }
        match found.attributes {
            _ if !options.with_attributes => {}
            Some(attributes) => reply.bulk(attributes),
            None => reply.null(),
        }
    }
}

impl SimilarOptions {
    /// About how many elements of a range take as long as this search.
    fn cost(&self, set: &VectorSet) -> usize {
        const DIMENSIONS_PER_ELEMENT: usize = 64;
        let followed = self.candidates.max(self.count).saturating_mul(set.links_max());
        let compared =
            if self.exhaustive || self.filter.is_some() { set.len() } else { followed.min(set.len()) };
        compared * (2 + set.dim() / DIMENSIONS_PER_ELEMENT)
    }

    fn parse(args: Args<'_>) -> Result<SimilarOptions, CommandError> {
        let mut options = SimilarOptions {
            with_scores: false,
            with_attributes: false,
            count: COUNT_DEFAULT,
            candidates: CANDIDATES_DEFAULT,
            epsilon: f64::INFINITY,
            filter: None,
            visits_max: None,
            exhaustive: false,
            may_use_thread: true,
        };
        let syntax = || CommandError::line("ERR syntax error in VSIM command");
        let mut args = args.reader_at(0);
        while let Some(arg) = args.next_arg() {
            let mut value = || args.next_arg().ok_or_else(syntax);
            match arg.to_ascii_uppercase().as_slice() {
                b"WITHSCORES" => options.with_scores = true,
                b"WITHATTRIBS" => options.with_attributes = true,
                b"TRUTH" => options.exhaustive = true,
                b"NOTHREAD" => options.may_use_thread = false,
                b"COUNT" => options.count = positive(value()?, "ERR invalid COUNT")?,
                b"EF" => options.candidates = positive(value()?, "ERR invalid EF")?,
                b"FILTER-EF" => options.visits_max = Some(positive(value()?, "ERR invalid FILTER-EF")?),
                b"EPSILON" => {
                    let epsilon = parse_float(value()?).filter(|epsilon| *epsilon > 0.0);
                    options.epsilon = epsilon.ok_or(CommandError::line("ERR invalid EPSILON"))?;
                }
                b"FILTER" => options.filter = Some(Filter::parse(value()?)?),
                _ => return Err(syntax()),
            }
        }
        Ok(options)
    }
}

fn positive(text: &[u8], error: &'static str) -> Result<usize, CommandError> {
    counts::positive(text).ok_or(CommandError::line(error))
}
