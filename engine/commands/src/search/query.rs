//! What all queries have in common: each shard answers with a shard result, from a view of its index at one moment, and the node that was
//! asked joins the results. A server without a cluster is the only shard.
//!
//! Over several shards, a query with scores takes two rounds: the first sums the statistics by which the second one scores.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use squall_clock::{Nanos, UnixMs};
use squall_dataset::budgets::request_budget;
use squall_dataset::indexes::INDEXED_DB;
use squall_resp::{Args, OwnedArgs, Reply};
use squall_search::execute::{self, Statistics};
use squall_search::query::Query;
use squall_search::{Index, IndexView, Meter, SearchError};
use squall_store::budget::Budget;
use squall_store::document::path::Path;

use super::index;
use super::options::{QueryOptions, accepts_partial};
use crate::config::Config;
use crate::state::routing::NodeAddress;
use crate::tasks::coverage::{Coverage, Division, Redirection};
use crate::tasks::scatter::{REPLACED, Scatter, encode};
use crate::tasks::{self, Task};
use crate::{CommandError, CommandResult, Context, Engine};

/// Each view keeps what was replaced since it began. Further queries wait.
const VIEWS_MAX: usize = 64;
/// How soon a query tries again to begin.
const RETRY_MS: u64 = 5;

pub(super) trait ShardedQuery: Sized + 'static {
    /// What one shard contributes.
    type ShardResult: Serialize + DeserializeOwned;
    /// What FT._SHARD calls it.
    const NAME: &'static [u8];
    /// Whether it needs all documents, and so waits while an index is built.
    const AWAITS_INDEX: bool = true;

    /// Reads the arguments behind the name of the index.
    fn read(index: &Index, words: &[&[u8]], config: &Config) -> Result<Self, SearchError>;

    /// `None` if it has no query.
    fn options(&self) -> Option<&QueryOptions> {
        None
    }

    /// The query whose documents get scores, if there is one, and how it is answered.
    fn scored(&mut self) -> Option<(&Query, &mut execute::Request)> {
        None
    }

    fn timeout_ms(&self) -> u64 {
        self.options().map_or(0, |options| options.timeout_ms)
    }

    /// Whether the answer may depend on what the index has of this field.
    fn reads_field(&self, _index: &Index, _field: usize) -> bool {
        true
    }

    fn run_on_shard(&self, shard: &Shard<'_>) -> Result<Self::ShardResult, SearchError>;

    fn reply(&self, parts: Vec<Self::ShardResult>, to: &mut Replier<'_, '_>) -> CommandResult;
}

pub(super) struct Shard<'s> {
    pub view: IndexView<'s>,
    /// No other shard contributes.
    pub is_only: bool,
    /// Which part of the keys a new index has visited.
    pub progress: f64,
    /// Is there if the index is large and `io-threads` gives the server other threads.
    pub other_thread: Option<OtherThread<'s>>,
}

/// Lets another thread read the index of a view. That thread cannot load documents.
pub(super) struct OtherThread<'s> {
    task: &'s Task<'s>,
    index: &'s Arc<Index>,
    now: UnixMs,
    timeout_ms: u64,
}

impl OtherThread<'_> {
    pub fn run<R: Send + 'static>(&self, work: impl FnOnce(&IndexView<'_>) -> R + Send + 'static) -> R {
        let (index, now, timeout_ms) = (Arc::clone(self.index), self.now, self.timeout_ms);
        self.task.on_thread(move || {
            let meter = &Meter::new(timeout_ms, &|| {});
            work(&IndexView { index: &index, meter, now, load: &|_| None, filter: None })
        })
    }
}

/// What a query needs for its reply.
pub(super) struct Replier<'r, 'o> {
    pub task: &'r Task<'r>,
    pub meter: &'r Meter<'r>,
    pub config: &'r Config,
    pub reply: &'r mut Reply<'o>,
}

/// An index, told apart from others that had or have the same name.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IndexId {
    pub name: Vec<u8>,
    /// A hash of the arguments of FT.CREATE.
    created_by: u64,
}

impl IndexId {
    pub fn of(index: &Index) -> IndexId {
        let args = index.definition.commands.iter().take(1).flat_map(|args| args.iter().skip(1));
        let created_by = args.fold(0, |hash, arg| xxhash_rust::xxh3::xxh3_64_with_seed(arg, hash));
        IndexId { name: index.definition.name.clone(), created_by }
    }
}

/// Answers a command whose first argument names an index. `missing`: the error if there is none.
pub(super) fn ask<Q: ShardedQuery>(context: &mut Context<'_>, missing: SearchError) -> CommandResult {
    let index = index(context, context.arg(1), missing)?;
    let (args, config) = (context.args.skip(2), Arc::clone(&context.engine.config));
    charge_paths(context)?;
    let mut query = Q::read(&index, &args.iter().collect::<Vec<_>>(), &config)?;
    if let Some(options) = query.options() {
        options.check_format(&index, context.reply.protocol())?;
        context.engine.data.indexes.note_dialect(&index.definition.name, options.dialect);
    }
    let id = IndexId::of(&index);
    let shards = Scatter::of(context, !Q::AWAITS_INDEX || accepts_partial(&config));
    let in_cluster = shards.map(|shards| (shards, OwnedArgs::from_args(args)));
    let has_other_shards =
        context.engine.routing.as_ref().is_some_and(|routing| !routing.other_primaries.is_empty());
    // A change would copy the index while this clone exists.
    drop(index);
    tasks::start(context, move |task, reply| {
        let parts = match in_cluster {
            Some((shards, args)) => {
                let round =
                    Round { task, index: &id, args: args.as_args(), shards: &shards, config: &config };
                let statistics = if has_other_shards { round.sum_statistics(&mut query)? } else { None };
                round.results(&mut query, statistics)?
            }
            None => vec![own_result(task, &query, &id, None, &config)?.0],
        };
        let pause = || task.pause();
        let meter = &Meter::new(0, &pause).with_budget(request_budget(&config));
        query.reply(parts, &mut Replier { task, meter, config: &config, reply })
    })
}

/// Pays for the regular expressions in the JSON paths among the arguments, which are compiled without a pause.
pub(super) fn charge_paths(context: &Context<'_>) -> CommandResult {
    let mut paths = context.args.iter().filter(|arg| arg.starts_with(b"$") || arg.starts_with(b"@$"));
    Ok(paths.try_for_each(|path| Path::charge_text(path, &context.engine.budget))?)
}

/// This node's result, and who has the slots that it was asked for and does not have.
pub(super) fn own_result<Q: ShardedQuery>(
    task: &Task<'_>,
    query: &Q,
    id: &IndexId,
    coverage: Option<&Coverage>,
    config: &Config,
) -> Result<(Q::ShardResult, Vec<Redirection>), CommandError> {
    on_own_shard(task, query, id, coverage, config, |shard| query.run_on_shard(shard))
}

/// Lets `run` read this node's index as the query would.
pub(super) fn on_own_shard<Q: ShardedQuery, R>(
    task: &Task<'_>,
    query: &Q,
    id: &IndexId,
    coverage: Option<&Coverage>,
    config: &Config,
    run: impl FnOnce(&Shard<'_>) -> Result<R, SearchError>,
) -> Result<(R, Vec<Redirection>), CommandError> {
    let (reader, may_wait) = (task.id, task.may_wait);
    let Moment { index, now, progress, division, is_slow, budget, .. } =
        await_view(task, query, id, coverage, config)?;
    let load = |key: &[u8]| {
        let key = key.to_vec();
        task.with_engine(move |engine| engine.data.keyspace.db(INDEXED_DB).document_for(reader, &key))
    };
    let pause = || task.pause();
    let timeout_ms = query.timeout_ms();
    let meter = Meter::new(timeout_ms, &pause).with_budget(budget);
    let accepts = division.filter.as_ref().map(|coverage| |key: &[u8]| coverage.contains(key));
    let filter = accepts.as_ref().map(|accepts| accepts as _);
    let view = IndexView { index: &index, meter: &meter, now, load: &load, filter };
    let other_thread = (is_slow && may_wait && filter.is_none()).then_some(OtherThread {
        task,
        index: &index,
        now,
        timeout_ms,
    });
    let part = run(&Shard { view, is_only: coverage.is_none(), progress, other_thread });
    match task.with_engine(move |engine| engine.data.end_reading(reader)) {
        true => Ok((part?, division.redirections)),
        false => Err(CommandError::line(REPLACED)),
    }
}

/// Waits until the index has all documents, as far as the query reads it.
fn await_view<Q: ShardedQuery>(
    task: &Task<'_>,
    query: &Q,
    id: &IndexId,
    coverage: Option<&Coverage>,
    config: &Config,
) -> Result<Moment, CommandError> {
    let (reader, may_wait, mut waited_ms) = (task.id, task.may_wait, 0);
    loop {
        let (id, coverage) = (id.clone(), coverage.cloned());
        if let Some(moment) =
            task.with_engine(move |engine| engine.begin_view::<Q>(reader, may_wait, &id, coverage))?
        {
            let index = &moment.index;
            let reads_more = |whole| {
                whole == 0 || (whole..index.fields.len()).any(|field| query.reads_field(index, field))
            };
            if !Q::AWAITS_INDEX || accepts_partial(config) || !moment.whole_fields.is_some_and(reads_more) {
                return Ok(moment);
            }
            task.with_engine(move |engine| engine.data.end_reading(reader));
            if !may_wait || (1..=waited_ms).contains(&query.timeout_ms()) {
                let percent = (100.0 * moment.progress) as u32;
                return Err(CommandError::line(format!(
                    "The index is still being built ({percent}%). Try again later, or set search-on-timeout to return"
                )));
            }
            waited_ms += RETRY_MS;
        }
        task.sleep(Nanos::from_millis(RETRY_MS));
    }
}

/// An index at the moment when a query begins.
struct Moment {
    index: Arc<Index>,
    now: UnixMs,
    progress: f64,
    whole_fields: Option<usize>,
    division: Division,
    /// A search counts as a slow read.
    is_slow: bool,
    budget: Budget,
}

impl Engine {
    /// `None` if the query has to wait.
    fn begin_view<Q: ShardedQuery>(
        &mut self,
        reader: u64,
        may_wait: bool,
        id: &IndexId,
        coverage: Option<Coverage>,
    ) -> Result<Option<Moment>, CommandError> {
        let is_incomplete =
            Q::AWAITS_INDEX && self.data.indexes.get(&id.name).is_some_and(|held| held.is_restoring());
        let is_crowded = self.data.keyspace.db(INDEXED_DB).readers_len() >= VIEWS_MAX;
        if may_wait && (is_crowded || self.is_in_flux() || is_incomplete) {
            return Ok(None);
        }
        if is_incomplete {
            return Err(CommandError::line("LOADING Redis is loading the index in memory"));
        }
        self.data.catch_up_indexes();
        let held = self.data.indexes.get(&id.name).filter(|held| IndexId::of(&held.index) == *id);
        let held = held.ok_or_else(|| super::no_such_index(&id.name))?;
        let division =
            coverage.map(|coverage| coverage.divide(self, INDEXED_DB)).transpose()?.unwrap_or_default();
        let db = self.data.keyspace.db_mut(INDEXED_DB);
        db.begin_reading(reader);
        let (index, progress) = (Arc::clone(&held.index), held.progress(db.len()));
        let is_slow = index.documents.len() >= self.config.slow_read_threshold();
        Ok(Some(Moment {
            index,
            now: self.data.now.unix_ms(),
            progress,
            whole_fields: held.whole_fields(),
            division,
            is_slow,
            budget: request_budget(&self.config),
        }))
    }
}

/// Changes with every type that travels in a request or a shard result.
pub(super) const FORMAT: &[u8] = b"2";
/// In the place of [`FORMAT`], it asks for the statistics of a query instead of its result.
pub(super) const STATISTICS_FORMAT: &[u8] = b"2-statistics";

#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) index: IndexId,
    pub(super) default_dialect: u8,
    pub(super) coverage: Coverage,
    /// The node that the client has asked decides about partial results.
    pub(super) accepts_partial: bool,
}

/// The scored part of a query, if its scores depend on the documents of other shards.
pub(super) fn part_with_statistics(query: &mut impl ShardedQuery) -> Option<(Query, execute::Request)> {
    let (query, request) = query.scored()?;
    request.needs_statistics(query).then(|| (query.clone(), request.clone()))
}

pub(super) fn score_by(query: &mut impl ShardedQuery, statistics: Option<Statistics>) {
    if let Some((_, request)) = query.scored() {
        request.statistics = statistics.map(Arc::new);
    }
}

/// Asks all shards about a query.
struct Round<'r, 't> {
    task: &'r Task<'t>,
    index: &'r IndexId,
    args: Args<'r>,
    shards: &'r Scatter,
    config: &'r Config,
}

impl Round<'_, '_> {
    /// The statistics of all shards, if the query needs any.
    fn sum_statistics<Q: ShardedQuery>(&self, query: &mut Q) -> Result<Option<Statistics>, CommandError> {
        let Some((scored, request)) = part_with_statistics(query) else { return Ok(None) };
        let query = &*query;
        let parts = self.shards.gather(
            self.task,
            |node, coverage| self.call::<Q>(node, coverage, STATISTICS_FORMAT, &[]),
            |coverage| {
                on_own_shard(self.task, query, self.index, Some(coverage), self.config, |shard| {
                    shard.view.statistics(&scored, &request)
                })
            },
        )?;
        let mut sum = Statistics::default();
        parts.into_iter().for_each(|part| sum.add(part));
        Ok(Some(sum))
    }

    /// The results of all shards, in the order of their slots.
    fn results<Q: ShardedQuery>(
        &self,
        query: &mut Q,
        statistics: Option<Statistics>,
    ) -> Result<Vec<Q::ShardResult>, CommandError> {
        let encoded = statistics.as_ref().map(encode).unwrap_or_default();
        score_by(query, statistics);
        let query = &*query;
        self.shards.gather(
            self.task,
            |node, coverage| self.call::<Q>(node, coverage, FORMAT, &encoded),
            |coverage| own_result(self.task, query, self.index, Some(coverage), self.config),
        )
    }

    fn call<Q: ShardedQuery>(
        &self,
        node: &NodeAddress,
        coverage: Coverage,
        format: &[u8],
        statistics: &[u8],
    ) {
        let mut request = encode(&Request {
            index: self.index.clone(),
            default_dialect: self.config.search_default_dialect,
            coverage,
            accepts_partial: accepts_partial(self.config),
        });
        request.extend_from_slice(statistics);
        self.task.call(node, [b"FT._SHARD", format, &request, Q::NAME].into_iter().chain(self.args.iter()));
    }
}
