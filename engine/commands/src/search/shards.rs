//! A query over a cluster: the node that is asked sends it to the primaries of all shards.
//!
//! ```text
//! FT._SHARD <format> <request> <query> <arguments after the index> …   ->   a shard result, and redirections
//! ```
//!
//! The request and the reply are in the format of the crate `postcard`. The statistics of all shards may follow the request in
//! its argument. `tasks/coverage.rs` says which node answers for which slots.

use std::sync::Arc;

use squall_search::SearchError;
use squall_search::execute::Statistics;

use super::options::accepts_partial;
use super::query::{
    FORMAT, IndexId, Request, STATISTICS_FORMAT, ShardedQuery, on_own_shard, own_result,
    part_with_statistics, score_by,
};
use super::{ARITY, index, versions};
use crate::config::SearchOnTimeout;
use crate::tasks::scatter::encode;
use crate::{CommandError, CommandResult, Context, tasks};

/// FT._SHARD.
pub(super) fn answer(context: &mut Context<'_>) -> CommandResult {
    use super::aggregate::Aggregation;
    use super::explain::Profile;
    use super::find::Search;
    use super::hybrid::Hybrid;
    use super::info::Info;
    use super::vocabulary::{SpellCheck, TagValues};

    ARITY.check(context.args, 4..)?;
    let unreadable = || CommandError::line("ERR The query comes from a node of another version");
    if context.arg(3) == versions::NAME {
        return versions::answer(context);
    }
    let request = decode(context.arg(2)).filter(|_| [FORMAT, STATISTICS_FORMAT].contains(&context.arg(1)));
    let answer = match context.arg(3) {
        Aggregation::NAME => answer_with::<Aggregation>,
        Hybrid::NAME => answer_with::<Hybrid>,
        Info::NAME => answer_with::<Info>,
        Profile::NAME => answer_with::<Profile>,
        Search::NAME => answer_with::<Search>,
        SpellCheck::NAME => answer_with::<SpellCheck>,
        TagValues::NAME => answer_with::<TagValues>,
        _ => return Err(unreadable()),
    };
    answer(context, request.ok_or_else(unreadable)?)
}

fn decode(bytes: &[u8]) -> Option<(Request, Option<Statistics>)> {
    let (request, rest) = postcard::take_from_bytes(bytes).ok()?;
    let statistics = if rest.is_empty() { None } else { Some(postcard::from_bytes(rest).ok()?) };
    Some((request, statistics))
}

fn answer_with<Q: ShardedQuery>(
    context: &mut Context<'_>,
    (request, statistics): (Request, Option<Statistics>),
) -> CommandResult {
    let name = &request.index.name;
    // A node that has left its shard has no indexes, and the node that asks has yet to hear of it.
    let has_slots = context.engine.routing.as_ref().is_none_or(|routing| routing.has_own_slots);
    let missing = match has_slots {
        true => SearchError::about("", name, ": no such index. Send its FT.CREATE again"),
        false => SearchError::new("CLUSTERDOWN This node serves no slots"),
    };
    let index = index(context, name, missing)?;
    if IndexId::of(&index) != request.index {
        return Err(SearchError::about(
            "",
            name,
            ": the index has another schema here. Drop it and create it again",
        )
        .into());
    }
    let mut config = Arc::clone(&context.engine.config);
    if config.search_default_dialect != request.default_dialect {
        Arc::make_mut(&mut config).search_default_dialect = request.default_dialect;
    }
    if request.accepts_partial != accepts_partial(&config) {
        Arc::make_mut(&mut config).search_on_timeout =
            if request.accepts_partial { SearchOnTimeout::Return } else { SearchOnTimeout::Fail };
    }
    let mut query = Q::read(&index, &context.args.skip(4).iter().collect::<Vec<_>>(), &config)?;
    drop(index);
    score_by(&mut query, statistics);
    let wants_statistics = context.arg(1) == STATISTICS_FORMAT;
    tasks::start(context, move |task, reply| {
        let (id, coverage) = (&request.index, Some(&request.coverage));
        let answer = if wants_statistics {
            let scored = part_with_statistics(&mut query);
            encode(&on_own_shard(task, &query, id, coverage, &config, |shard| match &scored {
                Some((query, request)) => shard.view.statistics(query, request),
                None => Ok(Statistics::default()),
            })?)
        } else {
            encode(&own_result(task, &query, id, coverage, &config)?)
        };
        reply.bulk_bytes(answer.into());
        Ok(())
    })
}
