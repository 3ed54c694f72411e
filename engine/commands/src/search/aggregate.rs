//! FT.AGGREGATE: `index query LOAD … APPLY … GROUPBY … SORTBY … LIMIT … [WITHCURSOR]`.

use squall_dataset::cursors::CursorOptions;
use squall_search::aggregate::{Pipeline, ShardRows, Steps};
use squall_search::execute::{Request, Scorer};
use squall_search::query::Query;
use squall_search::{Index, Result, SearchArgs, SearchError, SoughtWords};

use super::options::{QueryOptions, bounds, fail_if_partial, limit};
use super::query::{Replier, Shard, ShardedQuery, ask};
use super::results::reply_rows;
use super::{ARITY, no_such_index};
use crate::config::Config;
use crate::search::cursors::{measured, open_cursor};
use crate::{CommandResult, Context};

pub(super) struct Aggregation {
    index: Vec<u8>,
    pub query: Query,
    steps: Steps,
    pub options: AggregateOptions,
}

/// What is said beside the steps.
pub(super) struct AggregateOptions {
    pub common: QueryOptions,
    adds_scores: bool,
    /// WITHSORTKEYS: the column of the key.
    sort_column: Option<usize>,
    pub cursor: Option<CursorOptions>,
}

pub(super) fn aggregate(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    ask::<Aggregation>(context, no_such_index(context.arg(1)))
}

impl ShardedQuery for Aggregation {
    type ShardResult = ShardRows;
    const NAME: &'static [u8] = b"AGGREGATE";

    fn read(index: &Index, args: &[&[u8]], config: &Config) -> Result<Aggregation> {
        let Some((text, steps)) = args.split_first() else {
            return Err(SearchError::new("No query string provided"));
        };
        // The steps may name what the query defines, and the query needs parameters that stand behind them.
        let mut options = read(index, &mut Pipeline::preview(index, bounds(config)), steps, config)?;
        let query = options.common.parse_query(index, text)?;
        let distances = query.distance_names().into_iter().map(<[u8]>::to_vec).collect();
        let mut bounds = bounds(config);
        if options.cursor.is_some() {
            // The limit is one of a reply, and a cursor gives all rows.
            bounds.rows_max = usize::MAX;
        }
        let mut pipeline = Pipeline::new(index, distances, bounds);
        if options.adds_scores {
            pipeline.add_scores();
        }
        options = read(index, &mut pipeline, steps, config)?;
        let common = &mut options.common;
        common.request.needs_scores = pipeline.needs_scores();
        let mut steps =
            pipeline.finish(common.form(), || SoughtWords::of(index, &query, common.request.language));
        steps.is_total_exact = common.counts_exactly;
        Ok(Aggregation { index: index.definition.name.clone(), query, steps, options })
    }

    fn options(&self) -> Option<&QueryOptions> {
        Some(&self.options.common)
    }

    fn scored(&mut self) -> Option<(&Query, &mut Request)> {
        Some((&self.query, &mut self.options.common.request))
    }

    fn reads_field(&self, index: &Index, field: usize) -> bool {
        self.query.reads_field(index, field) || self.steps.read_column(field)
    }

    fn run_on_shard(&self, Shard { view, .. }: &Shard<'_>) -> Result<ShardRows> {
        let request = &self.options.common.request;
        let mut matches = view.matches_in_time(&self.query, request)?;
        if request.needs_scores && request.scorer == Scorer::Bm25StdNorm {
            let best = view.matches(&self.query, request)?.map(|found| found.score).fold(0.0, f64::max);
            matches.score_divisor = Some(best).filter(|best| *best > 0.0);
        }
        self.steps.part(view, matches, self.query.nearest_count())
    }

    fn reply(&self, parts: Vec<ShardRows>, to: &mut Replier<'_, '_>) -> CommandResult {
        let mut rows = self.steps.join(parts, self.query.nearest_count(), to.meter)?;
        fail_if_partial(rows.warnings, to.config)?;
        rows.sort_column = self.options.sort_column;
        let Some(cursor) = self.options.cursor else {
            reply_rows(to.reply, &mut rows, usize::MAX, to.meter);
            return Ok(());
        };
        let (index, rows) = (self.index.clone(), measured(rows, to.meter));
        to.task.reply_with_engine(to.reply, move |engine, reply| {
            Ok(open_cursor(&mut engine.data, reply, index, rows, cursor)?)
        })
    }
}

fn read(
    index: &Index,
    pipeline: &mut Pipeline<'_>,
    steps: &[&[u8]],
    config: &Config,
) -> Result<AggregateOptions> {
    let mut options = AggregateOptions {
        common: QueryOptions::new(index, config),
        adds_scores: false,
        sort_column: None,
        cursor: None,
    };
    let (mut args, mut shows_sort_keys) = (SearchArgs::new(steps), false);
    while let Some(arg) = args.next_arg() {
        // The query has the place before the first step.
        let place = args.position();
        if pipeline.read(arg, &mut args)?
            || options.common.read(arg, &mut args)?
            || options.common.read_scope(arg, &mut args)?
        {
            continue;
        }
        match arg.to_ascii_uppercase().as_slice() {
            b"LIMIT" => {
                let (offset, count) = limit(&mut args, bounds(config).rows_max)?;
                pipeline.limit(offset, count);
            }
            b"ADDSCORES" => options.adds_scores = true,
            b"WITHSORTKEYS" => shows_sort_keys = true,
            // A row has no content beside what its steps load.
            b"NOCONTENT" => {}
            b"WITHCURSOR" => {
                options.cursor = Some(CursorOptions::parse(&mut args, config.search_cursor_idle_max_ms)?)
            }
            option @ (b"RETURN" | b"SUMMARIZE" | b"HIGHLIGHT") => {
                return Err(SearchError::about("", option, " is not supported on FT.AGGREGATE"));
            }
            _ => {
                let after = format!("` at position {place} for <main>");
                return Err(SearchError::about("Unknown argument `", arg, &after));
            }
        }
    }
    if let Some(cursor) = options.cursor {
        // TIMEOUT is for each read, but the rows of all reads are made at once. A cursor is never cut short.
        let common = &mut options.common;
        let reads =
            if pipeline.needs_all_rows() { 1 } else { index.documents.len().div_ceil(cursor.count.max(1)) };
        let may_fail = common.names_timeout && !common.accepts_partial;
        common.timeout_ms = if may_fail { common.timeout_ms.saturating_mul(reads as u64) } else { 0 };
    }
    options.sort_column = shows_sort_keys.then(|| pipeline.sort_column().unwrap_or(usize::MAX));
    Ok(options)
}
