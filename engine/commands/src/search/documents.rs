//! FT.ADD, FT.GET, FT.MGET and FT.DEL, from the time before indexes followed the keys.

use squall_dataset::indexes::INDEXED_DB;
use squall_dataset::removal::Removal;
use squall_resp::{Output, OwnedArgs};
use squall_search::aggregate::Expression;
use squall_search::schema::DocumentKind;
use squall_search::text::Language;
use squall_search::{Index, JsonForm, SearchArgs, SearchError, Snapshot, parse_float};

use super::results::reply_value;
use super::{ARITY, all_arguments, check_permission, index, unknown_index};
use crate::config::EventClass;
use crate::table::CommandLookup;
use crate::{CommandError, CommandResult, Context};

/// The options of FT.ADD.
#[derive(Default)]
struct Addition<'a> {
    replaces: bool,
    is_partial: bool,
    must_exist: bool,
    condition: Option<Expression>,
    /// The arguments of HSET behind the key.
    pairs: Vec<&'a [u8]>,
}

impl<'a> Addition<'a> {
    /// Reads the arguments behind the key.
    fn parse(index: &'a Index, arguments: &'a [&'a [u8]]) -> Result<Addition<'a>, SearchError> {
        let (definition, mut addition) = (&index.definition, Addition::default());
        let mut args = SearchArgs::new(&arguments[1..]);
        let score =
            parse_float(arguments[0]).ok_or_else(|| SearchError::new("Could not parse document score"))?;
        if !(0.0..=1.0).contains(&score) {
            return Err(SearchError::new("Score must be between 0 and 1"));
        }
        let mut metadata = Vec::new();
        while !args.take("FIELDS") {
            let arg = args.next_arg().ok_or_else(|| SearchError::new("No field list found"))?;
            match arg.to_ascii_uppercase().as_slice() {
                b"REPLACE" => addition.replaces = true,
                b"PARTIAL" => addition.is_partial = true,
                b"NOCREATE" => addition.must_exist = true,
                b"IF" => addition.condition = Some(Expression::parse(args.text("IF")?)?),
                b"PAYLOAD" => metadata.push((definition.payload_name(), args.text("PAYLOAD")?)),
                b"LANGUAGE" => {
                    let name = args.text("LANGUAGE")?;
                    Language::by_name(name).ok_or_else(|| SearchError::new("Unsupported language"))?;
                    metadata.push((definition.language_name(), name));
                }
                _ => return Err(SearchError::about("Unknown keyword `", arg, "` provided")),
            }
        }
        if args.len() % 2 == 1 {
            return Err(SearchError::new("Fields must be specified in FIELD VALUE pairs"));
        }
        addition.pairs.extend(std::iter::from_fn(|| args.next_arg()));
        if score != definition.score || addition.is_partial || addition.pairs.is_empty() {
            metadata.push((definition.score_name(), arguments[0]));
        }
        addition
            .pairs
            .extend(metadata.into_iter().filter_map(|(name, value)| Some([name?, value])).flatten());
        Ok(addition)
    }
}

/// `FT.ADD index key score [REPLACE [PARTIAL] [NOCREATE]] [LANGUAGE language] [PAYLOAD payload] [IF condition] FIELDS field value …`.
pub(super) fn add(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let arguments = all_arguments(context);
    let (index, key) = (index(context, arguments[1], unknown_index())?, arguments[2]);
    if index.definition.kind != DocumentKind::Hash || context.session.db != INDEXED_DB {
        return Err(CommandError::line("FT.ADD writes only hashes of database 0"));
    }
    let addition = Addition::parse(&index, &arguments[3..])?;
    if context.engine.data.lookup_write(INDEXED_DB, key).is_some_and(|entry| entry.hash().is_none()) {
        return Err(CommandError::WrongType);
    }
    let old = context.engine.data.indexed_snapshot().document(key, DocumentKind::Hash);
    match (&old, &addition.condition) {
        (None, _) if addition.must_exist => return Err(CommandError::line("Document does not exist")),
        (Some(_), _) if !addition.replaces => return Err(CommandError::line("Document already exists")),
        (Some(old), Some(condition)) => {
            let names = &condition.properties;
            if let Some(name) = names.iter().find(|name| index.definition.field(name).is_none()) {
                return Err(SearchError::about("Property `", name, "` not loaded nor in pipeline").into());
            }
            if !condition
                .holds(&|place| old.value(&index.definition.property(&names[place]), JsonForm::First))
            {
                context.reply.simple("NOADD");
                return Ok(());
            }
        }
        _ => {}
    }
    let deletion = (old.is_some() && !addition.is_partial).then(|| OwnedArgs::from_slices(&[b"DEL", key]));
    let write = OwnedArgs::from_slices(&[&[b"HSET", key], &addition.pairs[..]].concat());
    // A change would copy the index while this clone exists.
    drop(index);
    let Context { engine, session, node, .. } = context;
    engine.data.propagation.suppress();
    for command in deletion.iter().chain([&write]).map(OwnedArgs::as_args) {
        let CommandLookup::Row(row) = engine.table.find(command) else {
            return Err(CommandError::line("ERR FT.ADD needs the commands HSET and DEL"));
        };
        engine.call(row, session, &mut Output::new(), command, *node);
    }
    context.reply.ok();
    Ok(())
}

/// Replies with the fields of a document, or null.
fn reply_document(context: &mut Context<'_>, name: &[u8], key: &[u8]) {
    let data = &context.engine.data;
    let held = data.indexes.get(name).expect("the caller has found it");
    let (index, Snapshot { db, now }) = (&held.index, data.indexed_snapshot());
    let is_indexed = match held.is_restoring() {
        true => db.lookup(key).is_some_and(|entry| index.takes(entry, now)),
        false => index.documents.find(key).is_some(),
    };
    let document =
        Some(key).filter(|key| is_indexed && !data.is_in_hidden_slot(INDEXED_DB, key)).and_then(|key| {
            let view = data.indexed_snapshot().document(key, index.definition.kind)?;
            Some(view.all(&index.definition, JsonForm::First))
        });
    match document {
        Some(fields) => {
            context.reply.array(2 * fields.len());
            for (name, value) in &fields {
                context.reply.bulk(name);
                reply_value(&mut context.reply, value, JsonForm::First);
            }
        }
        None => context.reply.null(),
    }
}

pub(super) fn get(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let arguments = all_arguments(context);
    index(context, arguments[1], SearchError::new("Unknown Index name"))?;
    reply_document(context, arguments[1], arguments[2]);
    Ok(())
}

pub(super) fn get_many(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let arguments = all_arguments(context);
    index(context, arguments[1], SearchError::new("Unknown Index name"))?;
    context.reply.array(arguments.len() - 2);
    for key in &arguments[2..] {
        if !context.reply.output().exceeds_limit() {
            reply_document(context, arguments[1], key);
        }
    }
    Ok(())
}

/// `FT.DEL index key [DD]`. The document is deleted with or without the last argument.
pub(super) fn delete(context: &mut Context<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=4)?;
    let arguments = all_arguments(context);
    let index = index(context, arguments[1], unknown_index())?;
    check_permission(context, &index, true)?;
    let is_there = index.documents.find(arguments[2]).is_some();
    drop(index);
    let data = &mut context.engine.data;
    let is_deleted = is_there
        && !data.is_in_hidden_slot(INDEXED_DB, arguments[2])
        && data.remove(INDEXED_DB, arguments[2], Removal::Command);
    if is_deleted {
        data.propagation.suppress();
        data.propagation.add(INDEXED_DB, &[b"DEL", arguments[2]]);
        data.notify(EventClass::Generic, "del", INDEXED_DB, arguments[2]);
    }
    context.reply.integer(i64::from(is_deleted));
    Ok(())
}
