//! FT.CREATE, FT.ALTER, FT.DROPINDEX, FT._LIST, aliases, and the end of temporary indexes.

use squall_dataset::indexes::INDEXED_DB;
use squall_search::SearchError;
use squall_search::schema::Definition;

use super::results::reply_name;
use super::{ARITY, all_arguments, check_named_index, check_permission, check_prefixes};
use crate::{CommandError, CommandResult, Context};

pub(super) fn create(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 5..)?;
    if context.session.db != INDEXED_DB {
        return Err(CommandError::line("Cannot create index on db != 0"));
    }
    super::query::charge_paths(context)?;
    if let Ok(definition) = Definition::parse(&arguments_of(context.args)) {
        if is_from_client(context) {
            definition.check_new()?;
        }
        // A temporary index deletes its documents in the end.
        if definition.temporary_s.is_some()
            && !context.engine.acl.may_use_prefixes(context.session, context.args, &definition.prefixes, true)
        {
            return Err(CommandError::line("NOPERM User may not delete the documents of a temporary index"));
        }
        check_prefixes(context, &definition.prefixes, false)?;
        // The name would hide an alias of that index.
        check_named_index(context, &definition.name)?;
    }
    let data = &mut context.engine.data;
    // In the log of a release up to 0.5.0, a flush of any database has dropped the index that is created again here.
    if data.loading && context.session.is_primary_link() && data.indexes.contains(context.args.at(1)) {
        data.indexes.remove(context.args.at(1));
    }
    data.indexes.create(&arguments_of(context.args))?;
    data.begin_index_walk();
    data.dirty += 1;
    context.reply.ok();
    Ok(())
}

/// False for what a primary, a log or another node of the cluster sends.
fn is_from_client(context: &Context<'_>) -> bool {
    !context.session.is_primary_link() && !context.engine.tasks.is_forwarded
}

fn arguments_of(args: squall_resp::Args<'_>) -> Vec<&[u8]> {
    args.iter().collect()
}

/// FT._CREATEIFNX.
pub(super) fn create_unless_there(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 5..)?;
    if context.engine.data.indexes.contains(context.arg(1)) {
        check_named_index(context, context.arg(1))?;
        context.reply.ok();
        return Ok(());
    }
    create(context)
}

/// FT._ALTERIFNX, as which RediSearch replicates FT.ALTER.
pub(super) fn alter_unless_there(context: &mut Context<'_>) -> CommandResult {
    match alter(context) {
        Err(error) if error.text().starts_with(b"Duplicate field") => {
            context.reply.ok();
            Ok(())
        }
        result => result,
    }
}

pub(super) fn alter(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 5..)?;
    check_named_index(context, context.arg(1))?;
    let is_empty = context.args.len() == 5 && context.arg(4).eq_ignore_ascii_case(b"ADD");
    if is_empty && is_from_client(context) {
        return Err(CommandError::line("No fields provided"));
    }
    let data = &mut context.engine.data;
    data.indexes.alter(&arguments_of(context.args))?;
    data.begin_index_walk();
    data.dirty += 1;
    context.reply.ok();
    Ok(())
}

/// `FT.DROPINDEX index [DD]`. With DD its documents are deleted, too, and those of a temporary index always.
pub(super) fn drop_index(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=3)?;
    let data = &context.engine.data;
    let is_temporary =
        data.indexes.get(context.arg(1)).is_some_and(|held| held.index.definition.temporary_s.is_some());
    // In the stream of a primary and in the log, the deletions follow.
    let is_first = !context.session.is_primary_link();
    match has_option(context, "DD")? {
        _ if context.args.get(2) == Some(KEEPS_DOCUMENTS) => remove(context, false),
        says_so => remove(context, says_so || is_temporary && is_first),
    }
}

/// With which RediSearch replicates the end of an index.
const KEEPS_DOCUMENTS: &[u8] = b"_FORCEKEEPDOCS";

/// Whether the argument behind the index is this option. Clients send an empty one for none.
fn has_option(context: &Context<'_>, option: &str) -> Result<bool, CommandError> {
    match context.args.get(2) {
        Some(arg) if arg.eq_ignore_ascii_case(option.as_bytes()) => Ok(true),
        None | Some(b"" | KEEPS_DOCUMENTS) => Ok(false),
        Some(arg) if is_from_client(context) => {
            Err(SearchError::about("Unknown argument `", arg, "`").into())
        }
        Some(_) => Ok(false),
    }
}

/// FT.DROP, which deletes the documents unless KEEPDOCS is said.
pub(super) fn drop_with_documents(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=3)?;
    let keeps = has_option(context, "KEEPDOCS")? || context.args.get(2) == Some(KEEPS_DOCUMENTS);
    remove(context, !keeps)
}

pub(super) fn drop_if_there(context: &mut Context<'_>, drop: crate::context::ServerHandler) -> CommandResult {
    ARITY.check(context.args, 2..=3)?;
    if context.engine.data.indexes.get(context.arg(1)).is_none() {
        context.reply.ok();
        return Ok(());
    }
    drop(context)
}

fn remove(context: &mut Context<'_>, deletes_documents: bool) -> CommandResult {
    let name = context.arg(1);
    context.engine.data.catch_up_indexes();
    let held = context.engine.data.indexes.get(name).ok_or_else(|| SearchError::new("Unknown Index name"))?;
    check_permission(context, &held.index, deletes_documents)?;
    let is_complete = !held.is_walking();
    let data = &mut context.engine.data;
    let index = data.indexes.remove(name).expect("it was found above");
    data.cursors.forget_index(&index.definition.name);
    data.dirty += 1;
    if deletes_documents {
        // A replica may not have indexed all of them yet, so it gets their names.
        data.propagation.replace(&[b"FT.DROPINDEX", name]);
        data.delete_documents(&index, is_complete);
    }
    context.reply.ok();
    Ok(())
}

pub(super) fn list(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 1..=1)?;
    let indexes = &context.engine.data.indexes;
    context.reply.set(indexes.len());
    indexes.names().for_each(|name| reply_name(&mut context.reply, name));
    Ok(())
}

/// `FT.ALIASLIST index`.
pub(super) fn alias_list(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let (indexes, name) = (&context.engine.data.indexes, context.args.at(1));
    if !indexes.contains(name) {
        return Err(SearchError::about("SEARCH_INDEX_NOT_FOUND Index not found: ", name, "").into());
    }
    check_named_index(context, name)?;
    context.reply.set(indexes.aliases_of(name).count());
    indexes.aliases_of(name).for_each(|alias| context.reply.bulk(alias));
    Ok(())
}

/// The user has to be allowed to query the index that loses an alias.
fn check_alias(context: &Context<'_>) -> CommandResult {
    let held = context.engine.data.indexes.aliased(context.arg(1));
    held.map_or(Ok(()), |held| check_permission(context, &held.index, false))
}

pub(super) fn alias_add(context: &mut Context<'_>) -> CommandResult {
    set_alias(context, false)
}

pub(super) fn alias_update(context: &mut Context<'_>) -> CommandResult {
    set_alias(context, true)
}

pub(super) fn alias_add_unless_there(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    if context.engine.data.indexes.has_alias(context.arg(1)) {
        context.reply.ok();
        return Ok(());
    }
    set_alias(context, false)
}

fn set_alias(context: &mut Context<'_>, replaces: bool) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let args = all_arguments(context);
    check_alias(context)?;
    check_named_index(context, args[2])?;
    context.engine.data.indexes.add_alias(args[1], args[2], replaces)?;
    context.engine.data.dirty += 1;
    context.reply.ok();
    Ok(())
}

pub(super) fn alias_delete(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    check_alias(context)?;
    context.engine.data.indexes.remove_alias(context.arg(1))?;
    context.engine.data.dirty += 1;
    context.reply.ok();
    Ok(())
}

pub(super) fn alias_delete_if_there(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    if !context.engine.data.indexes.has_alias(context.arg(1)) {
        context.reply.ok();
        return Ok(());
    }
    alias_delete(context)
}
