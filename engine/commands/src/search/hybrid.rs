//! FT.HYBRID: documents found by words and by a vector, rated by both.
//!
//! ```text
//! FT.HYBRID index [2] SEARCH query [SCORER scorer] [YIELD_SCORE_AS name]
//!     VSIM @field $vector [KNN n [K k] [EF_RUNTIME n]] [RANGE n RADIUS r] [FILTER [n] query] [YIELD_SCORE_AS name]
//!     [COMBINE RRF n [CONSTANT c] [WINDOW w] | LINEAR n [ALPHA a] [BETA b] [WINDOW w] [YIELD_SCORE_AS name]]
//!     steps of FT.AGGREGATE …
//!     [WITHCURSOR [COUNT count] [MAXIDLE ms]]
//! ```
//!
//! With WITHCURSOR nothing is combined: the reply names a cursor for each of the two branches.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_dataset::cursors::CursorOptions;
use squall_search::aggregate::{Pipeline, Row, Rows, Steps};
use squall_search::execute::{Order, Request, Scorer, Warnings};
use squall_search::index::FieldValues;
use squall_search::query::Query;
use squall_search::schema::Metric;
use squall_search::{Index, Meter, Result, STEPS_PER_MS, SearchArgs, SearchError, SoughtWords, Value};

use super::options::{QueryOptions, bounds, fail_if_partial, limit, scorer};
use super::query::{Replier, Shard, ShardedQuery, ask};
use super::results::reply_fields;
use super::{ARITY, no_such_index};
use crate::config::Config;
use crate::search::cursors::open_cursors;
use crate::{CommandResult, Context};

const DIALECT_MIN: u8 = 2;
const NO_DIALECT: &str = "DIALECT is not supported in FT.HYBRID or any of its subqueries. Please check the documentation on \
     search-default-dialect configuration.";
/// The two queries, by their keywords.
const CLAUSES: [&str; 2] = ["SEARCH", "VSIM"];
const SHOWN_DEFAULT: usize = 10;

pub(super) struct Hybrid {
    clauses: Clauses,
    by_text: Query,
    by_vector: Query,
    metric: Metric,
    steps: Steps,
    index: Vec<u8>,
    options: HybridOptions,
}

/// What is said beside the steps.
struct HybridOptions {
    common: QueryOptions,
    /// A step loads or groups. Otherwise a row has the document's key and its score.
    names_columns: bool,
    cursor: Option<CursorOptions>,
}

/// A document that is among a shard's best in one of the two branches.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Candidate {
    /// By its words, and by its vector.
    scores: [Option<f64>; 2],
    row: Row,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Candidates {
    all: Vec<Candidate>,
    /// Of each of the [`CLAUSES`].
    warnings: [Warnings; 2],
    /// The work of finding them.
    steps: usize,
}

/// What is asked for, beside the steps.
struct Clauses {
    text: Vec<u8>,
    scorer: Option<Scorer>,
    text_score: Option<Vec<u8>>,
    field: Vec<u8>,
    vector: Vec<u8>,
    /// `KNN` or `RANGE`, as a query has it.
    wanted: VectorsWanted,
    filter: Option<Vec<u8>>,
    /// Further options of the search for vectors, as the attributes of a query.
    attributes: Vec<u8>,
    vector_score: Option<Vec<u8>>,
    combination: Combination,
    window: usize,
    combined_score: Option<Vec<u8>>,
}

enum VectorsWanted {
    Nearest(usize),
    Within(f64),
}

enum Combination {
    /// By rank: the sum of 1 / (constant + rank).
    Ranks(f64),
    /// By score: of the words, and of the vector.
    Weights(f64, f64),
}

impl Clauses {
    /// Reads the two searches.
    fn parse(args: &mut SearchArgs<'_>) -> Result<Clauses> {
        if args.peek().and_then(squall_store::parse_i64).is_some() && !args.take("2") {
            return Err(SearchError::new("FT.HYBRID currently supports only two subqueries"));
        }
        if !args.take("SEARCH") {
            return Err(SearchError::new("SEARCH argument is required"));
        }
        let mut hybrid = Clauses {
            text: args.text("SEARCH")?.to_vec(),
            scorer: None,
            attributes: Vec::new(),
            text_score: None,
            field: Vec::new(),
            vector: Vec::new(),
            wanted: VectorsWanted::Nearest(10),
            filter: None,
            vector_score: None,
            combination: Combination::Ranks(60.0),
            window: 20,
            combined_score: None,
        };
        while !args.take("VSIM") {
            if args.take("SCORER") {
                hybrid.scorer = Some(scorer(args)?);
            } else if args.take("DIALECT") {
                return Err(SearchError::new(NO_DIALECT));
            } else if args.take("YIELD_SCORE_AS") {
                hybrid.text_score = Some(args.text("YIELD_SCORE_AS")?.to_vec());
            } else {
                return Err(SearchError::new("VSIM argument is required"));
            }
        }
        hybrid.field = args.text("VSIM")?.to_vec();
        let vector = args.text("VSIM")?;
        let name =
            vector.strip_prefix(b"$").ok_or_else(|| SearchError::new("VSIM expects a parameter: $name"))?;
        hybrid.vector = name.to_vec();
        hybrid.read_vector_options(args)?;

        Ok(hybrid)
    }

    fn add_attribute(&mut self, name: &[u8], value: &[u8]) {
        self.attributes.extend([b"$", name, b":\"", &escaped(value), b"\";"].concat());
    }

    /// `query`, or `count query [POLICY ADHOC | BATCHES] [BATCH_SIZE size]`.
    fn read_filter(&mut self, args: &mut SearchArgs<'_>) -> Result<()> {
        if args.peek().and_then(squall_store::parse_i64).is_none() {
            self.filter = Some(args.text("FILTER")?.to_vec());
            return Ok(());
        }
        let mut options = SearchArgs::new(args.list("FILTER")?);
        self.filter = Some(options.text("FILTER")?.to_vec());
        while let Some(option) = options.next_arg() {
            match option.to_ascii_uppercase().as_slice() {
                b"POLICY" if options.take("ADHOC") => self.add_attribute(b"HYBRID_POLICY", b"ADHOC_BF"),
                b"POLICY" if options.take("BATCHES") => self.add_attribute(b"HYBRID_POLICY", b"BATCHES"),
                b"POLICY" => return Err(SearchError::new("POLICY: Invalid value for argument")),
                b"BATCH_SIZE" => self.add_attribute(option, options.text("BATCH_SIZE")?),
                _ => return Err(SearchError::about("Unknown argument `", option, "` in FILTER")),
            }
        }
        Ok(())
    }

    fn read_vector_options(&mut self, args: &mut SearchArgs<'_>) -> Result<()> {
        loop {
            if args.take("KNN") {
                let mut options = SearchArgs::new(args.list("KNN")?);
                let mut count = 10;
                while let Some(option) = options.next_arg() {
                    match option.to_ascii_uppercase().as_slice() {
                        b"K" => count = options.positive("K")?,
                        b"EF_RUNTIME" | b"SHARD_K_RATIO" => self.add_attribute(option, options.text("KNN")?),
                        b"YIELD_SCORE_AS" => {
                            self.vector_score = Some(options.text("YIELD_SCORE_AS")?.to_vec())
                        }

                        _ => return Err(SearchError::about("Unknown argument `", option, "` in KNN")),
                    }
                }
                self.wanted = VectorsWanted::Nearest(count);
            } else if args.take("RANGE") {
                let mut options = SearchArgs::new(args.list("RANGE")?);
                let mut radius = None;
                while let Some(option) = options.next_arg() {
                    match option.to_ascii_uppercase().as_slice() {
                        b"RADIUS" => radius = Some(options.float("RADIUS")?),
                        b"EPSILON" => self.add_attribute(option, options.text("EPSILON")?),
                        b"YIELD_SCORE_AS" => {
                            self.vector_score = Some(options.text("YIELD_SCORE_AS")?.to_vec())
                        }
                        _ => return Err(SearchError::about("Unknown argument `", option, "` in RANGE")),
                    }
                }
                let radius = radius.ok_or_else(|| SearchError::new("Missing required argument RADIUS"))?;
                self.wanted = VectorsWanted::Within(radius);
            } else if self.filter.is_none() && args.take("FILTER") {
                self.read_filter(args)?;
            } else if args.take("YIELD_SCORE_AS") {
                self.vector_score = Some(args.text("YIELD_SCORE_AS")?.to_vec());
            } else {
                return Ok(());
            }
        }
    }

    fn read_combination(&mut self, args: &mut SearchArgs<'_>) -> Result<()> {
        let method = args.text("COMBINE")?;
        let is_linear = method.eq_ignore_ascii_case(b"LINEAR");
        if !is_linear && !method.eq_ignore_ascii_case(b"RRF") {
            return Err(SearchError::new("COMBINE: Invalid value for argument"));
        }
        let mut options = SearchArgs::new(args.list("COMBINE")?);
        let (mut constant, mut alpha, mut beta) = (60.0, None, None);
        while let Some(option) = options.next_arg() {
            match option.to_ascii_uppercase().as_slice() {
                b"CONSTANT" if !is_linear => constant = options.float("CONSTANT")?,
                b"ALPHA" if is_linear => alpha = Some(options.float("ALPHA")?),
                b"BETA" if is_linear => beta = Some(options.float("BETA")?),
                b"WINDOW" => self.window = options.positive("WINDOW")?,
                b"YIELD_SCORE_AS" => self.combined_score = Some(options.text("YIELD_SCORE_AS")?.to_vec()),
                _ => return Err(SearchError::about("Unknown argument `", option, "` in COMBINE")),
            }
        }
        if self.combined_score.is_none() && args.take("YIELD_SCORE_AS") {
            let name = args
                .next_arg()
                .ok_or_else(|| SearchError::new("Missing argument value for YIELD_SCORE_AS"))?;
            self.combined_score = Some(name.to_vec());
        }
        self.combination = match (alpha, beta) {
            _ if !is_linear => Combination::Ranks(constant),
            (Some(alpha), Some(beta)) => Combination::Weights(alpha, beta),
            (None, None) => Combination::Weights(0.3, 0.7),
            (Some(_), None) => return Err(SearchError::new("Missing value for BETA")),
            (None, Some(_)) => return Err(SearchError::new("Missing value for ALPHA")),
        };
        Ok(())
    }

    /// The search for vectors as a query.
    fn vector_query(&self) -> Vec<u8> {
        let filter = self.filter.as_deref().unwrap_or(b"*");
        let field = [b"@", escaped(self.field.strip_prefix(b"@").unwrap_or(&self.field)).as_slice()].concat();
        let vector = escaped(&self.vector);
        match self.wanted {
            VectorsWanted::Nearest(count) => {
                let count = format!(")=>[KNN {count} ");
                [b"(", filter, count.as_bytes(), &field, b" $", &vector, b"]=>{", &self.attributes, b"}"]
                    .concat()
            }
            VectorsWanted::Within(radius) => {
                let range = format!(":[VECTOR_RANGE {radius} $");
                let filter = if filter == b"*" { Vec::new() } else { [b"(", filter, b") "].concat() };
                let end = [b"]=>{", self.attributes.as_slice(), b"$yield_distance_as: __distance}"].concat();
                [filter.as_slice(), &field, range.as_bytes(), &vector, &end].concat()
            }
        }
    }

    /// The candidates that are among the best of all shards, with their combined scores. The best comes first.
    fn combine(&self, candidates: Vec<Candidate>, meter: &Meter<'_>) -> Vec<(f64, Candidate)> {
        let mut rated: Vec<(f64, Candidate)> =
            candidates.into_iter().map(|candidate| (0.0, candidate)).collect();
        let nearest = if let VectorsWanted::Nearest(count) = self.wanted { count } else { usize::MAX };
        for (branch, window) in [self.window, self.window.min(nearest)].into_iter().enumerate() {
            let mut ranked: Vec<_> =
                rated.iter_mut().filter_map(|one| Some((one.1.scores[branch].take()?, one))).collect();
            meter.sort(&mut ranked, &|one, other| other.0.total_cmp(&one.0));
            for (rank, (score, (sum, candidate))) in ranked.into_iter().take(window).enumerate() {
                candidate.scores[branch] = Some(score);
                *sum += match self.combination {
                    Combination::Ranks(constant) => 1.0 / (constant + rank as f64 + 1.0),
                    Combination::Weights(alpha, beta) => [alpha, beta][branch] * score,
                };
            }
        }
        rated.retain(|(_, candidate)| candidate.scores != [None, None]);
        meter.sort(&mut rated, &|one, other| other.0.total_cmp(&one.0));
        rated
    }

    fn score_names(&self) -> [Option<&[u8]>; 3] {
        [&self.text_score, &self.vector_score, &self.combined_score].map(Option::as_deref)
    }

    fn metric(&self, index: &Index) -> Result<Metric> {
        let field = self.field.strip_prefix(b"@").and_then(|name| index.definition.field(name));
        match field.map(|field| &index.fields[field].values) {
            Some(FieldValues::Vector(vectors)) => Ok(vectors.options.metric),
            _ => Err(SearchError::about("Expected a VECTOR field `", &self.field, "`")),
        }
    }
}

/// A name as a query has it, whatever it consists of.
fn escaped(name: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(name.len());
    for byte in name {
        if byte.is_ascii_punctuation() && *byte != b'_' {
            text.push(b'\\');
        }
        text.push(*byte);
    }
    text
}

pub(super) fn hybrid(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    ask::<Hybrid>(context, no_such_index(context.arg(1)))
}

impl ShardedQuery for Hybrid {
    type ShardResult = Candidates;
    const NAME: &'static [u8] = b"HYBRID";

    fn read(index: &Index, arguments: &[&[u8]], config: &Config) -> Result<Hybrid> {
        let mut args = SearchArgs::new(arguments);
        let mut clauses = Clauses::parse(&mut args)?;
        let rest = &arguments[args.position()..];
        // COMBINE may name a score behind a step that uses it.
        let preview = read(index, &mut clauses, &mut Pipeline::preview(index, bounds(config)), rest, config)?;
        let mut pipeline = Pipeline::new(index, Vec::new(), bounds(config));
        if !preview.names_columns {
            pipeline.add_keys();
            if clauses.combined_score.is_none() {
                pipeline.add_scores();
            }
        }
        pipeline.add_distances(clauses.score_names().into_iter().flatten().map(<[u8]>::to_vec).collect());
        pipeline.needs_prefixes = true;
        clauses.combined_score = None;
        let options = read(index, &mut clauses, &mut pipeline, rest, config)?;
        let common = &options.common;
        let by_text = common.parse_query(index, &clauses.text)?;
        let by_vector = common.parse_query(index, &clauses.vector_query())?;
        if !by_text.distance_names().is_empty() {
            return Err(SearchError::new("Vector expressions are not allowed in FT.HYBRID SEARCH"));
        }
        let mut steps =
            pipeline.finish(common.form(), || SoughtWords::of(index, &by_text, common.request.language));
        steps.is_total_exact = true;
        Ok(Hybrid {
            by_text,
            by_vector,
            metric: clauses.metric(index)?,
            steps,
            index: index.definition.name.clone(),
            options,
            clauses,
        })
    }

    fn options(&self) -> Option<&QueryOptions> {
        Some(&self.options.common)
    }

    fn scored(&mut self) -> Option<(&Query, &mut Request)> {
        Some((&self.by_text, &mut self.options.common.request))
    }

    fn reads_field(&self, index: &Index, field: usize) -> bool {
        self.by_text.reads_field(index, field)
            || self.by_vector.reads_field(index, field)
            || self.steps.read_column(field)
    }

    fn run_on_shard(&self, shard: &Shard<'_>) -> Result<Self::ShardResult> {
        let (view, request, window) = (&shard.view, &self.options.common.request, &self.clauses.window);
        let by_text = view.best(view.matches(&self.by_text, request)?, &Order::Score, *window);
        let name = self.by_vector.distance_names().first().copied().unwrap_or_default().to_vec();
        let by_vector =
            view.best(view.matches(&self.by_vector, request)?, &Order::Distance(name, false), *window);
        let mut scores: BTreeMap<u32, [Option<f64>; 2]> = BTreeMap::new();
        let is_normalized = request.scorer == Scorer::Bm25StdNorm && by_text.score_max > 0.0;
        let divisor = if is_normalized { by_text.score_max } else { 1.0 };
        for hit in by_text.hits {
            scores.entry(hit.found.document).or_default()[0] = Some(hit.found.score / divisor);
        }
        for hit in by_vector.hits {
            let Value::Number(distance) = hit.key else { continue };
            scores.entry(hit.found.document).or_default()[1] = Some(match self.metric {
                Metric::L2 => 1.0 / (1.0 + distance),
                Metric::Cosine | Metric::InnerProduct => 1.0 - distance / 2.0,
            });
        }
        let candidate =
            |(document, scores)| Ok(Candidate { scores, row: self.steps.row_of(view, document)? });
        let all = scores.into_iter().map(candidate).collect::<Result<_>>()?;
        Ok(Candidates { all, warnings: [by_text.warnings, by_vector.warnings], steps: view.meter.spent() })
    }

    fn reply(&self, parts: Vec<Self::ShardResult>, to: &mut Replier<'_, '_>) -> CommandResult {
        let steps = parts.iter().map(|part| part.steps).max().unwrap_or(0);
        let mut warnings = [Warnings::default(); 2];
        for (branch, joined) in warnings.iter_mut().enumerate() {
            parts.iter().for_each(|part| joined.add(part.warnings[branch]));
            fail_if_partial(*joined, to.config)?;
        }
        let candidates = parts.into_iter().flat_map(|part| part.all).collect();
        let rated = self.clauses.combine(candidates, to.meter);
        let Some(cursor) = self.options.cursor else {
            let rows = rated.iter().map(|(score, candidate)| self.rated_row(candidate, *score)).collect();
            reply_rows(to, self.steps.run_on(rows, to.meter)?, warnings, steps);
            return Ok(());
        };
        let results = [0, 1].into_iter().map(|branch| {
            let mut found: Vec<_> =
                rated.iter().filter_map(|(_, one)| Some((one.scores[branch]?, one))).collect();
            to.meter.sort(&mut found, &|one, other| other.0.total_cmp(&one.0));
            let rows = found.into_iter().map(|(score, candidate)| self.rated_row(candidate, score)).collect();
            Ok(Rows { warnings: warnings[branch], ..self.steps.run_on(rows, to.meter)? })
        });
        let (results, index) = (results.collect::<Result<_>>()?, self.index.clone());
        to.task.reply_with_engine(to.reply, move |engine, reply| {
            let ids = open_cursors(&mut engine.data, &index, results, cursor)?;
            reply.map(ids.len());
            for (branch, id) in CLAUSES.into_iter().zip(ids) {
                reply.bulk_str(branch);
                reply.integer(id as i64);
            }
            Ok(())
        })
    }
}

impl Hybrid {
    fn rated_row(&self, candidate: &Candidate, score: f64) -> Row {
        let (mut row, [text, vector]) = (candidate.row.clone(), candidate.scores);
        let branch = |name: &[u8]| self.clauses.score_names().iter().position(|known| *known == Some(name));
        self.steps.rate(&mut row, score, |name| [text, vector, Some(score)][branch(name)?]);
        row
    }
}

/// Reads all that follows the two searches.
fn read(
    index: &Index,
    clauses: &mut Clauses,
    pipeline: &mut Pipeline<'_>,
    steps: &[&[u8]],
    config: &Config,
) -> Result<HybridOptions> {
    let mut options =
        HybridOptions { common: QueryOptions::new(index, config), names_columns: false, cursor: None };
    options.common.dialect = options.common.dialect.max(DIALECT_MIN);
    options.common.request.scorer = clauses.scorer.unwrap_or(options.common.request.scorer);
    let (mut args, mut seen) = (SearchArgs::new(steps), std::collections::BTreeSet::new());
    while let Some(arg) = args.next_arg() {
        let keyword = arg.to_ascii_uppercase();
        match keyword.as_slice() {
            b"COMBINE" if !seen.contains(&keyword) => clauses.read_combination(&mut args)?,
            b"LIMIT" => {
                let (offset, count) = limit(&mut args, config.search_results_max as usize)?;
                pipeline.limit(offset, count);
            }
            b"PARAMS" | b"TIMEOUT" | b"FORMAT" => drop(options.common.read(arg, &mut args)?),
            b"WITHCURSOR" => {
                options.cursor = Some(CursorOptions::parse(&mut args, config.search_cursor_idle_max_ms)?)
            }
            // It allows any order.
            b"NOSORT" => {}
            b"DIALECT" => return Err(SearchError::new(NO_DIALECT)),
            _ if pipeline.read(arg, &mut args)? => {}
            _ => return Err(SearchError::about("", arg, ": Unknown argument")),
        }
        seen.insert(keyword);
    }
    let has = |keyword: &str| seen.contains(keyword.as_bytes());
    if has("NOSORT") && has("SORTBY") {
        return Err(SearchError::new("NOSORT is not allowed with SORTBY"));
    }
    options.names_columns = has("LOAD") || has("GROUPBY");
    if !pipeline.has_limit() && options.cursor.is_none() {
        pipeline.limit_result(SHOWN_DEFAULT);
    }
    Ok(options)
}

/// The same in both protocols: pairs of names and values.
fn reply_rows(to: &mut Replier<'_, '_>, rows: Rows, warnings: [Warnings; 2], steps: usize) {
    let reply = &mut *to.reply;
    reply.map(4);
    reply.bulk_str("total_results");
    reply.integer(rows.total as i64);
    reply.bulk_str("results");
    reply.array(rows.rows.len());
    to.meter.each(50, rows.rows).for_each(|row| reply_fields(reply, &row.shown(&rows.columns), rows.form));
    reply.bulk_str("warnings");
    let mut texts = Vec::new();
    for (clause, warnings) in CLAUSES.into_iter().zip(warnings) {
        texts.extend(warnings.texts().into_iter().map(|text| format!("{text} ({clause})")));
    }
    reply.array(texts.len());
    texts.iter().for_each(|text| reply.bulk_str(text));
    // Queries read no clock, so this is their counted work.
    reply.bulk_str("execution_time");
    reply.double(steps.saturating_add(to.meter.spent()) as f64 / STEPS_PER_MS as f64);
}
