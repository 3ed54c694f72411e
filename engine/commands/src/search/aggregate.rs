//! FT.AGGREGATE: `index query LOAD … APPLY … GROUPBY … SORTBY … LIMIT … [WITHCURSOR]`.

use squall_resp::Reply;
use squall_search::aggregate::{Part, Pipeline, Rows, Steps, Value};
use squall_search::execute::{Request, Scorer};
use squall_search::query::{Dialect, Parameters, Query, ReadOptions};
use squall_search::{Index, Meter, Result, SearchError, Words};

use super::cursors::CursorOptions;
use super::options::{default_request, dialect, fail_if_partial, limit, parameters, scorer, timeout_ms};
use super::question::{Question, Replier, Shard, ask};
use super::results::{begin_results, end_results};
use super::{check_arity, no_such_index};
use crate::config::Config;
use crate::{CommandResult, Context};

pub(super) struct Aggregation {
    index: Vec<u8>,
    pub query: Query,
    pub request: Request,
    steps: Steps,
    options: AggregateOptions,
}

/// What is said beside the steps.
struct AggregateOptions {
    parameters: Parameters,
    dialect: Dialect,
    reading: ReadOptions,
    scorer: Option<Scorer>,
    adds_scores: bool,
    timeout_ms: u64,
    cursor: Option<CursorOptions>,
}

pub(super) fn aggregate(context: &mut Context<'_>) -> CommandResult {
    check_arity(context, 2, usize::MAX)?;
    ask::<Aggregation>(context, no_such_index(context.arg(1)))
}

impl Question for Aggregation {
    type Part = Part;
    const NAME: &'static [u8] = b"AGGREGATE";

    fn read(index: &Index, words: &[&[u8]], config: &Config) -> Result<Aggregation> {
        let Some((text, steps)) = words.split_first() else {
            return Err(SearchError::new("No query string provided"));
        };
        // The steps may name what the query defines, and the query needs parameters that stand behind them.
        let (_, options) = read(Pipeline::preview(index), steps, config)?;
        let query = Query::parse(index, text, &options.parameters, options.dialect, options.reading)?;
        let distances = query.distance_names().into_iter().map(<[u8]>::to_vec).collect();
        let mut pipeline = Pipeline::new(index, distances);
        if options.adds_scores {
            pipeline.add_scores();
        }
        let (pipeline, _) = read(pipeline, steps, config)?;
        let mut request = default_request(index, config);
        request.scorer = options.scorer.unwrap_or(request.scorer);
        request.needs_scores = pipeline.needs_scores();
        let steps = pipeline.finish(options.dialect);
        Ok(Aggregation { index: index.definition.name.clone(), query, request, steps, options })
    }

    fn timeout_ms(&self) -> u64 {
        self.options.timeout_ms
    }

    fn part(&self, shard: &Shard<'_>) -> Result<Part> {
        let matches = shard.view.matches(&self.query, &self.request)?;
        self.steps.part(&shard.view, matches, self.query.nearest_count())
    }

    fn reply(&self, parts: Vec<Part>, to: &mut Replier<'_, '_>) -> CommandResult {
        let mut rows = self.steps.join(parts, self.query.nearest_count(), to.meter)?;
        fail_if_partial(rows.is_partial, to.config)?;
        let Some(cursor) = self.options.cursor else {
            reply_rows(to.reply, &mut rows, usize::MAX, to.meter);
            return Ok(());
        };
        let index = self.index.clone();
        to.task.reply_with_engine(to.reply, move |engine, reply| {
            Ok(engine.data.open_cursor(reply, index, rows, cursor)?)
        })
    }
}

fn read<'i>(
    mut pipeline: Pipeline<'i>,
    steps: &[&[u8]],
    config: &Config,
) -> Result<(Pipeline<'i>, AggregateOptions)> {
    let mut options = AggregateOptions {
        parameters: Parameters::new(),
        dialect: config.search_default_dialect,
        reading: ReadOptions::default(),
        scorer: None,
        adds_scores: false,
        timeout_ms: config.search_timeout_ms,
        cursor: None,
    };
    let mut words = Words::new(steps);
    while let Some(word) = words.word() {
        // The query has the place before the first step.
        let place = words.position();
        if pipeline.read(word, &mut words)? {
            continue;
        }
        match word.to_ascii_uppercase().as_slice() {
            b"LIMIT" => {
                let (offset, count) = limit(&mut words, config)?;
                pipeline.limit(offset, count);
            }
            b"VERBATIM" => options.reading.is_verbatim = true,
            b"ADDSCORES" => options.adds_scores = true,
            b"PARAMS" => options.parameters = parameters(&mut words)?,
            b"DIALECT" => options.dialect = dialect(&mut words)?,
            b"SCORER" => options.scorer = Some(scorer(&mut words)?),
            b"TIMEOUT" => options.timeout_ms = timeout_ms(&mut words)?,
            b"WITHCURSOR" => {
                options.cursor = Some(CursorOptions::parse(&mut words, config.search_cursor_idle_max_ms)?)
            }
            _ => {
                let after = format!("` at position {place} for <main>");
                return Err(SearchError::about("Unknown argument `", word, &after));
            }
        }
    }
    Ok((pipeline, options))
}

/// Takes up to `count` rows. Only the first reply of a cursor has their total number.
pub(super) fn reply_rows(reply: &mut Reply<'_>, rows: &mut Rows, count: usize, meter: &Meter<'_>) {
    let (total, count) = (std::mem::take(&mut rows.total), count.min(rows.rows.len()));
    let shown = meter.each(50, rows.rows.by_ref().take(count)).map(|row| row.shown(&rows.columns));
    if !reply.is_resp3() {
        reply.array(1 + count);
        reply.integer(total as i64);
        return shown.for_each(|fields| reply_values(reply, &fields));
    }
    begin_results(reply, total, count);
    for fields in shown {
        reply.map(2);
        reply.simple("extra_attributes");
        reply_values(reply, &fields);
        reply.simple("values");
        reply.array(0);
    }
    end_results(reply, rows.is_partial);
}

pub(super) fn reply_values(reply: &mut Reply<'_>, fields: &[(Vec<u8>, Value)]) {
    reply.map(fields.len());
    for (name, value) in fields {
        reply.bulk(name);
        reply_value(reply, value);
    }
}

fn reply_value(reply: &mut Reply<'_>, value: &Value) {
    match value {
        Value::Missing | Value::Null => reply.null(),
        Value::List(values) => {
            reply.array(values.len());
            values.iter().for_each(|value| reply_value(reply, value));
        }
        other => reply.bulk(&other.to_bytes()),
    }
}
