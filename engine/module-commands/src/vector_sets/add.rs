//! VADD.

use squall_dataset::arguments::counts::positive;
use squall_dataset::edits::Edit;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::{
    Added, EncodingLimits, Projection, Quantization, UnitVector, VectorSet, VectorSetOptions, parse_i64,
};

use super::ARITY;
use super::vector_argument::{INVALID, parse};

/// M, if the client does not choose it.
const LINKS_DEFAULT: usize = 16;
const LINKS: std::ops::RangeInclusive<i64> = 4..=4096;
/// EF, if the client does not choose it.
const CANDIDATES_DEFAULT: usize = 200;
const CANDIDATES: std::ops::RangeInclusive<i64> = 1..=1_000_000;

/// The arguments after the element.
struct AddOptions<'a> {
    quantization: Quantization,
    links: usize,
    candidates: usize,
    attributes: Option<&'a [u8]>,
    /// Where CAS stands among these arguments.
    cas_positions: Vec<usize>,
}

pub(super) fn vadd(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 5..)?;
    let args = context.args;
    let reduces = args.at(2).eq_ignore_ascii_case(b"REDUCE");
    let reduced = if reduces { Some(positive(args.at(3)).ok_or(INVALID)?) } else { None };
    let (components, at) = parse(args, if reduces { 4 } else { 2 })?;
    let Some(name) = args.get(at) else { return Err(ARITY.error(context.args)) };
    let options = AddOptions::parse(args.skip(at + 1))?;
    let (db, key) = (context.db, context.arg(1));
    let existing = match context.data.lookup_no_notify(db, key) {
        Some(entry) => Some(entry.collection::<VectorSet>().ok_or(CommandError::WrongType)?),
        None => None,
    };
    let set_options = match existing {
        Some(set) => {
            check_existing(set, &options, components.len(), reduced)?;
            None
        }
        None => {
            let projection = reduced.map(|dim| Projection::new(components.len(), dim).ok_or(INVALID));
            Some(VectorSetOptions {
                dim: reduced.unwrap_or(components.len()),
                quantization: options.quantization,
                links_max: options.links,
                projection: projection.transpose()?,
            })
        }
    };
    let projection = match (&set_options, existing) {
        (Some(new), _) => new.projection.as_ref(),
        (None, existing) => existing.and_then(VectorSet::projection),
    };
    let components = match (projection, reduced) {
        (Some(projection), Some(dim)) => projection.apply(&components, dim),
        _ => components,
    };
    let vector = UnitVector::of(components).ok_or(INVALID)?;
    let mut edits = context.data.edits();
    let add = |set: &mut VectorSet, limits: &EncodingLimits| {
        if let Some(options) = set_options {
            *set = VectorSet::empty(options, &limits.hasher);
        }
        let added = set.insert(name, &vector, options.attributes, options.candidates);
        edits.report(Edit::PutVector { set, name, candidates: options.candidates });
        added
    };
    let added = context.data.edit_or_create(db, key, add)?;
    // Redis neither replicates nor logs a change of an element that exists, and so loses it.
    if added != Added::Same {
        context.data.record_edits(db, key, edits);
        context.data.record_change(db, key);
        if !options.cas_positions.is_empty() {
            propagate_without_cas(context, at + 1, &options.cas_positions);
        }
    }
    context.reply.boolean(added == Added::New);
    Ok(())
}

/// CAS is about threads, so replicas and the log do without. Redis 8.2 crashes when it loads a log that has it.
fn propagate_without_cas(context: &mut DataContext<'_>, options_at: usize, cas_positions: &[usize]) {
    let is_cas = |at: usize| at.checked_sub(options_at).is_some_and(|at| cas_positions.contains(&at));
    let args = context.args.iter().enumerate().filter(|(at, _)| !is_cas(*at));
    let args: Vec<&[u8]> = args.map(|(_, arg)| arg).collect();
    context.data.propagation.replace(&args);
}

/// Checks that an element fits into an existing set.
fn check_existing(
    set: &VectorSet,
    options: &AddOptions<'_>,
    dim: usize,
    reduced: Option<usize>,
) -> CommandResult {
    if set.quantization() != options.quantization {
        return Err(CommandError::line("ERR asked quantization mismatch with existing vector set"));
    }
    if set.links_max() != options.links {
        return Err(CommandError::line("ERR asked M value mismatch with existing vector set"));
    }
    match (set.projection(), reduced) {
        (None, Some(_)) if dim == set.dim() => {
            Err(CommandError::line("ERR cannot add projection to existing set without projection"))
        }
        (Some(projection), Some(reduced)) if reduced == set.dim() => check_input(projection, dim),
        (None, None) if dim == set.dim() => Ok(()),
        _ => Err(wrong_dimension(set, dim)),
    }
}

/// Checks the dimension of a vector that is to be projected.
pub(super) fn check_input(projection: &Projection, dim: usize) -> CommandResult {
    let expected = projection.input_dim;
    if dim == expected {
        return Ok(());
    }
    Err(CommandError::line(format!(
        "ERR Input dimension mismatch for projection - got {dim} but projection expects {expected}"
    )))
}

pub(super) fn wrong_dimension(set: &VectorSet, dim: usize) -> CommandError {
    CommandError::line(format!("ERR Vector dimension mismatch - got {dim} but set has {}", set.dim()))
}

impl<'a> AddOptions<'a> {
    fn parse(args: Args<'a>) -> Result<AddOptions<'a>, CommandError> {
        let mut options = AddOptions {
            quantization: Quantization::default(),
            links: LINKS_DEFAULT,
            candidates: CANDIDATES_DEFAULT,
            attributes: None,
            cas_positions: Vec::new(),
        };
        let invalid = || CommandError::line("ERR invalid option after element");
        let mut args = args.reader_at(0);
        while let Some(arg) = args.next_arg() {
            let at = args.position() - 1;
            let mut value = || args.next_arg().ok_or_else(invalid);
            match arg.to_ascii_uppercase().as_slice() {
                // The graph is searched at once, so there is nothing to compare later.
                b"CAS" => options.cas_positions.push(at),
                b"NOQUANT" => options.quantization = Quantization::None,
                b"Q8" => options.quantization = Quantization::Int8,
                b"BIN" => options.quantization = Quantization::Binary,
                b"EF" => options.candidates = number_in(value()?, CANDIDATES, "ERR invalid EF")?,
                b"M" => options.links = number_in(value()?, LINKS, "ERR invalid M")?,
                b"SETATTR" => options.attributes = Some(value()?),
                _ => return Err(invalid()),
            }
        }
        Ok(options)
    }
}

/// A number in this range, or else the error.
pub(super) fn number_in(
    text: &[u8],
    range: std::ops::RangeInclusive<i64>,
    error: &'static str,
) -> Result<usize, CommandError> {
    let number = parse_i64(text).filter(|number| range.contains(number));
    number.and_then(|number| usize::try_from(number).ok()).ok_or(CommandError::line(error))
}
