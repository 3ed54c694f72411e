//! A query over a cluster: the node that is asked sends it to the primaries of all shards.
//!
//! ```text
//! FT._SHARD <format> <request> <query> <arguments after the index> …   ->   a shard result, and redirections
//! ```
//!
//! The request and the reply are in the format of the crate `postcard`. `tasks/coverage.rs` says which node answers for which slots.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use squall_resp::Args;
use squall_search::SearchError;

use super::options::accepts_partial;
use super::query::{IndexId, ShardedQuery, own_result};
use super::{ARITY, index};
use crate::cluster::NodeAddress;
use crate::config::{Config, SearchOnTimeout};
use crate::tasks::coverage::Coverage;
use crate::tasks::scatter::{self, Owners, encode};
use crate::tasks::{self, Task};
use crate::{CommandError, CommandResult, Context};

/// Changes with every type that travels in a request or a shard result.
const FORMAT: &[u8] = b"2";

#[derive(Serialize, Deserialize)]
struct Request {
    index: IndexId,
    default_dialect: u8,
    coverage: Coverage,
}

/// The results of all shards, in the order of their slots.
pub(super) fn gather<Q: ShardedQuery>(
    task: &Task<'_>,
    query: &Q,
    index: &IndexId,
    args: Args<'_>,
    owners: Owners,
    config: &Config,
) -> Result<Vec<Q::ShardResult>, CommandError> {
    let call = |node: &NodeAddress, coverage| {
        let request =
            Request { index: index.clone(), default_dialect: config.search_default_dialect, coverage };
        // Nodes of earlier releases ignore what follows the request.
        let request = (request, accepts_partial(config));
        task.call(node, [b"FT._SHARD", FORMAT, &encode(&request), Q::NAME].into_iter().chain(args.iter()));
    };
    scatter::gather(task, owners, call, |coverage| own_result(task, query, index, Some(coverage), config))
}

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
    let request = postcard::take_from_bytes(context.arg(2)).ok().filter(|_| context.arg(1) == FORMAT);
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

fn answer_with<Q: ShardedQuery>(
    context: &mut Context<'_>,
    (request, rest): (Request, &[u8]),
) -> CommandResult {
    let name = &request.index.name;
    let index =
        index(context, name, SearchError::about("", name, ": no such index. Send its FT.CREATE again"))?;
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
    // The node that was asked decides about partial results.
    if let Ok(accepts) = postcard::from_bytes::<bool>(rest)
        && accepts != accepts_partial(&config)
    {
        Arc::make_mut(&mut config).search_on_timeout =
            if accepts { SearchOnTimeout::Return } else { SearchOnTimeout::Fail };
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
