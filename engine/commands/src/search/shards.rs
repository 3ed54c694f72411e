//! A query over a cluster: the node that is asked sends it to the primaries of all shards.
//!
//! ```text
//! FT._SHARD <format> <request> <query> <arguments after the index> …   ->   a shard result, and redirections
//! ```
//!
//! The request and the reply are in the format of the crate `postcard`. `tasks/coverage.rs` says which node answers for which slots.

use std::sync::Arc;

use squall_search::SearchError;

use super::options::accepts_partial;
use super::query::{FORMAT, IndexId, Request, ShardedQuery, own_result};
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
    let request = postcard::from_bytes(context.arg(2)).ok().filter(|_| context.arg(1) == FORMAT);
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

fn answer_with<Q: ShardedQuery>(context: &mut Context<'_>, request: Request) -> CommandResult {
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
    let query = Q::read(&index, &context.args.skip(4).iter().collect::<Vec<_>>(), &config)?;
    drop(index);
    tasks::start(context, move |task, reply| {
        reply.bulk_bytes(
            encode(&own_result(task, &query, &request.index, Some(&request.coverage), &config)?).into(),
        );
        Ok(())
    })
}
