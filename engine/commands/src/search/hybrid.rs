//! FT.HYBRID: documents found by words and by a vector, rated by both.
//!
//! ```text
//! FT.HYBRID index SEARCH query [SCORER scorer] [YIELD_SCORE_AS name]
//!     VSIM @field $vector [KNN n [K k] [EF_RUNTIME n]] [RANGE n RADIUS r] [FILTER [n] query] [YIELD_SCORE_AS name]
//!     [COMBINE RRF n [CONSTANT c] [WINDOW w] | LINEAR n [ALPHA a] [BETA b] [WINDOW w]] steps of FT.AGGREGATE …
//!     [WITHCURSOR [COUNT count] [MAXIDLE ms]]
//! ```
//!
//! With WITHCURSOR nothing is combined: the reply names a cursor for each of the two ways.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_search::aggregate::{Pipeline, Row, Rows, Steps};
use squall_search::execute::{Order, Request};
use squall_search::index::FieldValues;
use squall_search::query::{Parameters, Query, ReadOptions};
use squall_search::schema::Metric;
use squall_search::{Index, Meter, Result, SearchError, SortKey, Words};

use super::aggregate::reply_values;
use super::cursors::CursorOptions;
use super::options::{default_request, fail_if_partial, limit, parameters, scorer};
use super::question::{Question, Replier, Shard, ask};
use super::{check_arity, no_such_index};
use crate::config::Config;
use crate::{CommandResult, Context};

const DIALECT: u8 = 2;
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
    parameters: Parameters,
    timeout_ms: u64,
    cursor: Option<CursorOptions>,
}

/// A document that is among a shard's best in one of the two ways.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Candidate {
    /// By its words, and by its vector.
    scores: [Option<f64>; 2],
    row: Row,
}

/// What is asked for, before the steps.
struct Clauses {
    text: Vec<u8>,
    request: Request,
    text_score: Option<Vec<u8>>,
    field: Vec<u8>,
    vector: Vec<u8>,
    /// `KNN` or `RANGE`, as a query has it.
    wanted: VectorsWanted,
    filter: Option<Vec<u8>>,
    vector_score: Option<Vec<u8>>,
    combination: Combination,
    window: usize,
    combined_score: Option<Vec<u8>>,
}

enum VectorsWanted {
    Nearest { count: usize, kept: Option<usize> },
    Within(f64),
}

enum Combination {
    /// By rank: the sum of 1 / (constant + rank).
    Ranks(f64),
    /// By score: of the words, and of the vector.
    Weights(f64, f64),
}

impl Clauses {
    fn parse(index: &Index, words: &mut Words<'_>, config: &Config) -> Result<Clauses> {
        if !words.take("SEARCH") {
            return Err(SearchError::new("SEARCH argument is required"));
        }
        let mut hybrid = Clauses {
            text: words.text("SEARCH")?.to_vec(),
            request: default_request(index, config),
            text_score: None,
            field: Vec::new(),
            vector: Vec::new(),
            wanted: VectorsWanted::Nearest { count: 10, kept: None },
            filter: None,
            vector_score: None,
            combination: Combination::Ranks(60.0),
            window: 20,
            combined_score: None,
        };
        while !words.take("VSIM") {
            if words.take("SCORER") {
                hybrid.request.scorer = scorer(words)?;
            } else if words.take("YIELD_SCORE_AS") {
                hybrid.text_score = Some(words.text("YIELD_SCORE_AS")?.to_vec());
            } else {
                return Err(SearchError::new("VSIM argument is required"));
            }
        }
        hybrid.field = words.text("VSIM")?.to_vec();
        let vector = words.text("VSIM")?;
        let name =
            vector.strip_prefix(b"$").ok_or_else(|| SearchError::new("VSIM expects a parameter: $name"))?;
        hybrid.vector = name.to_vec();
        hybrid.read_vector_options(words)?;
        if words.take("COMBINE") {
            hybrid.read_combination(words)?;
        }
        Ok(hybrid)
    }

    fn read_vector_options(&mut self, words: &mut Words<'_>) -> Result<()> {
        loop {
            if words.take("KNN") {
                let mut options = Words::new(words.list("KNN")?);
                let (mut count, mut kept) = (10, None);
                while let Some(option) = options.word() {
                    match option.to_ascii_uppercase().as_slice() {
                        b"K" => count = options.positive("K")?,
                        b"EF_RUNTIME" => kept = Some(options.positive("EF_RUNTIME")?),
                        b"YIELD_SCORE_AS" => {
                            self.vector_score = Some(options.text("YIELD_SCORE_AS")?.to_vec())
                        }
                        b"SHARD_K_RATIO" => drop(options.float("SHARD_K_RATIO")?),
                        _ => return Err(SearchError::about("Unknown argument `", option, "` in KNN")),
                    }
                }
                self.wanted = VectorsWanted::Nearest { count, kept };
            } else if words.take("RANGE") {
                let mut options = Words::new(words.list("RANGE")?);
                let mut radius = None;
                while let Some(option) = options.word() {
                    match option.to_ascii_uppercase().as_slice() {
                        b"RADIUS" => radius = Some(options.float("RADIUS")?),
                        b"EPSILON" => drop(options.float("EPSILON")?),
                        b"YIELD_SCORE_AS" => {
                            self.vector_score = Some(options.text("YIELD_SCORE_AS")?.to_vec())
                        }
                        _ => return Err(SearchError::about("Unknown argument `", option, "` in RANGE")),
                    }
                }
                let radius = radius.ok_or_else(|| SearchError::new("Missing required argument RADIUS"))?;
                self.wanted = VectorsWanted::Within(radius);
            } else if self.filter.is_none() && words.take("FILTER") {
                self.filter = Some(read_filter(words)?.to_vec());
            } else if words.take("YIELD_SCORE_AS") {
                self.vector_score = Some(words.text("YIELD_SCORE_AS")?.to_vec());
            } else {
                return Ok(());
            }
        }
    }

    fn read_combination(&mut self, words: &mut Words<'_>) -> Result<()> {
        let method = words.text("COMBINE")?;
        let is_linear = method.eq_ignore_ascii_case(b"LINEAR");
        if !is_linear && !method.eq_ignore_ascii_case(b"RRF") {
            return Err(SearchError::about("Unknown COMBINE method `", method, "`"));
        }
        let mut options = Words::new(words.list("COMBINE")?);
        let (mut constant, mut alpha, mut beta) = (60.0, 0.3, 0.7);
        while let Some(option) = options.word() {
            match option.to_ascii_uppercase().as_slice() {
                b"CONSTANT" if !is_linear => constant = options.float("CONSTANT")?,
                b"ALPHA" if is_linear => alpha = options.float("ALPHA")?,
                b"BETA" if is_linear => beta = options.float("BETA")?,
                b"WINDOW" => self.window = options.positive("WINDOW")?,
                b"YIELD_SCORE_AS" => self.combined_score = Some(options.text("YIELD_SCORE_AS")?.to_vec()),
                _ => return Err(SearchError::about("Unknown argument `", option, "` in COMBINE")),
            }
        }
        self.combination =
            if is_linear { Combination::Weights(alpha, beta) } else { Combination::Ranks(constant) };
        Ok(())
    }

    /// The search for vectors as a query.
    fn vector_query(&self) -> Vec<u8> {
        let filter = self.filter.as_deref().unwrap_or(b"*");
        let field = [b"@", escaped(self.field.strip_prefix(b"@").unwrap_or(&self.field)).as_slice()].concat();
        let vector = escaped(&self.vector);
        match self.wanted {
            VectorsWanted::Nearest { count, kept } => {
                let kept = kept.map_or(String::new(), |kept| format!(" EF_RUNTIME {kept}"));
                let count = format!(")=>[KNN {} ", count);
                [b"(", filter, count.as_bytes(), &field, b" $", &vector, kept.as_bytes(), b"]"].concat()
            }
            VectorsWanted::Within(radius) => {
                let range = format!(":[VECTOR_RANGE {radius} $");
                let filter = if filter == b"*" { Vec::new() } else { [b"(", filter, b") "].concat() };
                let end = b"]=>{$yield_distance_as: __distance}";
                [filter.as_slice(), &field, range.as_bytes(), &vector, end].concat()
            }
        }
    }

    /// The candidates that are among the best of all shards, with their combined scores. The best comes first.
    fn combine(&self, candidates: Vec<Candidate>, meter: &Meter<'_>) -> Vec<(f64, Candidate)> {
        let mut rated: Vec<(f64, Candidate)> =
            candidates.into_iter().map(|candidate| (0.0, candidate)).collect();
        let nearest = if let VectorsWanted::Nearest { count, .. } = self.wanted { count } else { usize::MAX };
        for (way, window) in [self.window, self.window.min(nearest)].into_iter().enumerate() {
            let mut ranked: Vec<_> =
                rated.iter_mut().filter_map(|one| Some((one.1.scores[way].take()?, one))).collect();
            meter.sort(&mut ranked, &|one, other| other.0.total_cmp(&one.0));
            for (rank, (score, (sum, candidate))) in ranked.into_iter().take(window).enumerate() {
                candidate.scores[way] = Some(score);
                *sum += match self.combination {
                    Combination::Ranks(constant) => 1.0 / (constant + rank as f64 + 1.0),
                    Combination::Weights(alpha, beta) => [alpha, beta][way] * score,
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

    fn metric(&self, index: &Index) -> Metric {
        let field = self.field.strip_prefix(b"@").and_then(|name| index.definition.field(name));
        match field.map(|field| &index.fields[field].values) {
            Some(FieldValues::Vector(vectors)) => vectors.options.metric,
            _ => Metric::L2,
        }
    }
}

/// `query`, or `count query [POLICY policy] [BATCH_SIZE size]`. The better policy is chosen while the search runs.
fn read_filter<'a>(words: &mut Words<'a>) -> Result<&'a [u8]> {
    if words.peek().and_then(squall_store::parse_i64).is_none() {
        return words.text("FILTER");
    }
    let mut options = Words::new(words.list("FILTER")?);
    let query = options.text("FILTER")?;
    while let Some(option) = options.word() {
        match option.to_ascii_uppercase().as_slice() {
            b"POLICY" => drop(options.text("POLICY")?),
            b"BATCH_SIZE" => drop(options.positive("BATCH_SIZE")?),
            _ => return Err(SearchError::about("Unknown argument `", option, "` in FILTER")),
        }
    }
    Ok(query)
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
    check_arity(context, 3, usize::MAX)?;
    ask::<Hybrid>(context, no_such_index(context.arg(1)))
}

impl Question for Hybrid {
    /// With whether the timeout has ended the search.
    type Part = (Vec<Candidate>, bool);
    const NAME: &'static [u8] = b"HYBRID";

    fn read(index: &Index, arguments: &[&[u8]], config: &Config) -> Result<Hybrid> {
        let mut words = Words::new(arguments);
        let clauses = Clauses::parse(index, &mut words, config)?;
        let names = clauses.score_names().into_iter().flatten().map(<[u8]>::to_vec).collect();
        let (pipeline, options) = read(Pipeline::new(index, names), &arguments[words.position()..], config)?;
        let query =
            |text: &[u8]| Query::parse(index, text, &options.parameters, DIALECT, ReadOptions::default());
        let (by_text, by_vector) = (query(&clauses.text)?, query(&clauses.vector_query())?);
        Ok(Hybrid {
            by_text,
            by_vector,
            metric: clauses.metric(index),
            steps: pipeline.finish(DIALECT),
            index: index.definition.name.clone(),
            options,
            clauses,
        })
    }

    fn timeout_ms(&self) -> u64 {
        self.options.timeout_ms
    }

    fn part(&self, shard: &Shard<'_>) -> Result<Self::Part> {
        let (view, Clauses { request, window, .. }) = (&shard.view, &self.clauses);
        let by_text = view.best(view.matches(&self.by_text, request)?, &Order::Score, *window);
        let name = self.by_vector.distance_names().first().copied().unwrap_or_default().to_vec();
        let by_vector =
            view.best(view.matches(&self.by_vector, request)?, &Order::Distance(name, false), *window);
        let mut scores: BTreeMap<u32, [Option<f64>; 2]> = BTreeMap::new();
        for hit in by_text.hits {
            scores.entry(hit.found.document).or_default()[0] = Some(hit.found.score);
        }
        for hit in by_vector.hits {
            let SortKey::Number(distance) = hit.key else { continue };
            scores.entry(hit.found.document).or_default()[1] = Some(match self.metric {
                Metric::L2 => 1.0 / (1.0 + distance),
                Metric::Cosine | Metric::InnerProduct => 1.0 - distance / 2.0,
            });
        }
        let candidate = |(document, scores)| Candidate { scores, row: self.steps.row_of(view, document) };
        Ok((scores.into_iter().map(candidate).collect(), by_text.is_partial || by_vector.is_partial))
    }

    fn reply(&self, parts: Vec<Self::Part>, to: &mut Replier<'_, '_>) -> CommandResult {
        let is_partial = parts.iter().any(|(_, is_partial)| *is_partial);
        fail_if_partial(is_partial, to.config)?;
        let candidates = parts.into_iter().flat_map(|(candidates, _)| candidates).collect();
        let rated = self.clauses.combine(candidates, to.meter);
        let Some(cursor) = self.options.cursor else {
            let rows = rated.iter().map(|(score, candidate)| self.rated_row(candidate, *score)).collect();
            reply_rows(to, Rows { is_partial, ..self.steps.run_on(rows, to.meter)? });
            return Ok(());
        };
        let results = [0, 1].into_iter().map(|way| {
            let mut found: Vec<_> =
                rated.iter().filter_map(|(_, one)| Some((one.scores[way]?, one))).collect();
            to.meter.sort(&mut found, &|one, other| other.0.total_cmp(&one.0));
            let rows = found.into_iter().map(|(score, candidate)| self.rated_row(candidate, score)).collect();
            Ok(Rows { is_partial, ..self.steps.run_on(rows, to.meter)? })
        });
        let (results, index) = (results.collect::<Result<_>>()?, self.index.clone());
        to.task.reply_with_engine(to.reply, move |engine, reply| {
            let ids = engine.data.open_cursors(&index, results, cursor)?;
            reply.map(ids.len());
            for (way, id) in ["SEARCH", "VSIM"].into_iter().zip(ids) {
                reply.bulk_str(way);
                reply.integer(id as i64);
            }
            Ok(())
        })
    }
}

impl Hybrid {
    fn rated_row(&self, candidate: &Candidate, score: f64) -> Row {
        let (mut row, [text, vector]) = (candidate.row.clone(), candidate.scores);
        let way = |name: &[u8]| self.clauses.score_names().iter().position(|known| *known == Some(name));
        self.steps.rate(&mut row, score, |name| [text, vector, Some(score)][way(name)?]);
        row
    }
}

/// Reads the steps. Without any that loads or groups, a row has the document's key and its score.
fn read<'i>(
    mut pipeline: Pipeline<'i>,
    steps: &[&[u8]],
    config: &Config,
) -> Result<(Pipeline<'i>, HybridOptions)> {
    let mut options =
        HybridOptions { parameters: Parameters::new(), timeout_ms: config.search_timeout_ms, cursor: None };
    let (mut loads, mut is_limited) = (false, false);
    let mut words = Words::new(steps);
    while let Some(word) = words.word() {
        loads |= word.eq_ignore_ascii_case(b"LOAD") || word.eq_ignore_ascii_case(b"GROUPBY");
        if pipeline.read(word, &mut words)? {
            continue;
        }
        match word.to_ascii_uppercase().as_slice() {
            b"LIMIT" => {
                let (offset, count) = limit(&mut words, config)?;
                pipeline.limit(offset, count);
                is_limited = true;
            }
            b"PARAMS" => options.parameters = parameters(&mut words)?,
            b"TIMEOUT" => options.timeout_ms = words.count("TIMEOUT")? as u64,
            b"WITHCURSOR" => {
                options.cursor = Some(CursorOptions::parse(&mut words, config.search_cursor_idle_max_ms)?)
            }
            b"NOSORT" => {}
            b"FORMAT" | b"DIALECT" => drop(words.text("FORMAT")?),
            _ => return Err(SearchError::about("Unknown argument `", word, "`")),
        }
    }
    if !loads {
        pipeline.add_keys_and_scores();
    }
    if !is_limited && options.cursor.is_none() {
        pipeline.limit(0, SHOWN_DEFAULT);
    }
    Ok((pipeline, options))
}

/// The same in both protocols: pairs of names and values.
fn reply_rows(to: &mut Replier<'_, '_>, rows: Rows) {
    let reply = &mut *to.reply;
    reply.map(4);
    reply.bulk_str("total_results");
    reply.integer(rows.total as i64);
    reply.bulk_str("results");
    reply.array(rows.rows.len());
    to.meter.each(50, rows.rows).for_each(|row| reply_values(reply, &row.shown(&rows.columns)));
    reply.bulk_str("warnings");
    reply.array(usize::from(rows.is_partial));
    if rows.is_partial {
        reply.bulk_str("Timeout limit was reached");
    }
    // Queries read no clock.
    reply.bulk_str("execution_time");
    reply.double(0.0);
}
