//! The search family: the commands of RediSearch. The indexes, queries and their execution are the crate
//! `squall-search`.
//!
//! - `definitions.rs`: indexes and aliases; `info.rs`: FT.INFO; `statistics.rs`: INFO;
//! - `query.rs`: what all queries have in common;
//! - `shards.rs`: queries over a cluster; `broadcast.rs`, `versions.rs`: its indexes;
//! - `options.rs`, `find.rs`, `results.rs`: FT.SEARCH;
//! - `hybrid.rs`: FT.HYBRID;
//! - `explain.rs`: FT.EXPLAIN and FT.PROFILE; `vocabulary.rs`: words, synonyms, spelling; `suggest.rs`: completions;
//! - `settings.rs`: FT.CONFIG; `documents.rs`: what older clients use;
//! - `aggregate.rs`, `cursors.rs`: FT.AGGREGATE and FT.CURSOR;
//! - `command_table.rs`: the commands as data.
//!
//! As in RediSearch, the commands check the number of their arguments themselves. Their errors have no code.

mod aggregate;
pub(crate) mod broadcast;
mod command_table;
mod cursors;
mod definitions;
mod documents;
mod explain;
mod find;
mod hybrid;
mod info;
mod options;
mod query;
mod results;
mod settings;
mod shards;
pub(crate) mod statistics;
mod suggest;
mod versions;
mod vocabulary;

pub use command_table::COMMANDS;
pub use versions::{exchange_definition_versions, is_definition_version};

use std::sync::Arc;

use squall_dataset::arguments::arity::ArityCheck;
use squall_search::{Index, SearchError};

use crate::{CommandError, Context};

const ARITY: ArityCheck = ArityCheck::NameAsSent;

fn all_arguments<'a>(context: &Context<'a>) -> Vec<&'a [u8]> {
    context.args.iter().collect()
}

fn no_such_index(name: &[u8]) -> SearchError {
    SearchError::about("", name, ": no such index")
}

/// The same in the wording of some other commands.
fn unknown_index() -> SearchError {
    SearchError::new("Unknown index name")
}

/// An index that the user may read, up to date. It counts as used.
fn index(context: &mut Context<'_>, name: &[u8], missing: SearchError) -> Result<Arc<Index>, CommandError> {
    check_named_index(context, name)?;
    context.engine.data.catch_up_indexes();
    let held = context.engine.data.indexes.use_index(name).ok_or(missing)?;
    held.uses += 1;
    Ok(Arc::clone(&held.index))
}

/// Whoever names an index, by its name or an alias, has to be allowed to query it.
fn check_named_index(context: &Context<'_>, name: &[u8]) -> Result<(), CommandError> {
    context.engine.data.indexes.get(name).map_or(Ok(()), |held| check_permission(context, &held.index, false))
}

/// An index shows what is in all documents that it may have. `deletes`: the command deletes some of them.
fn check_permission(context: &Context<'_>, index: &Index, deletes: bool) -> Result<(), CommandError> {
    check_prefixes(context, &index.definition.prefixes, deletes)
}

fn check_prefixes(context: &Context<'_>, prefixes: &[Vec<u8>], deletes: bool) -> Result<(), CommandError> {
    match context.engine.acl.may_use_prefixes(context.session, context.args, prefixes, deletes) {
        true => Ok(()),
        false => {
            Err(CommandError::line("NOPERM User does not have the required permissions to query the index"))
        }
    }
}
