//! HIMPORT: hashes whose fields a client has named before, so that it sends their values only.

use squall_store::allocation::{Buffer, allocation_bytes};
use squall_store::{DataType, Hash, Value};

use crate::config::EventClass;
use crate::context::ServerHandler;
use crate::state::field_sets::FieldSet;
use crate::table::{Argument, Category, Flag, Group, KeyFlag, KeySpec};
use crate::{Command, CommandError, CommandResult, Context};

/// Replicas get the fields of a hash in several commands, if it has more.
const PROPAGATED_FIELDS_MAX: usize = 1_000;

const FIELD_SET: Argument = Argument::string("fieldset-name");

const fn importing(name: &'static str, arity: i32, handler: ServerHandler) -> Command {
    Command::new(name, arity, handler)
        .group(Group::Hash)
        .acl(&[Category::Hash])
        .tips(&["request_policy:all_shards"])
        .since("8.10.0")
}

pub const COMMANDS: &[Command] = &[Command::container(
    "himport",
    &[
        importing("discard", 3, discard)
            .complexity("O(log(N)) with N the lists of fields")
            .summary("Forgets a list of fields.")
            .arguments(&[FIELD_SET]),
        importing("discardall", 2, discard_all)
            .complexity("O(N) with N the lists of fields")
            .summary("Forgets all lists of fields."),
        importing("prepare", -4, prepare)
            .flags(&[Flag::DenyOom])
            .complexity("O(N*log(N)) with N the fields")
            .summary("Keeps a list of fields for this connection.")
            .arguments(&[FIELD_SET, Argument::string("field").multiple()]),
        importing("set", -5, set)
            .flags(&[Flag::DenyOom, Flag::Write])
            .keys(&[KeySpec::one(2, &[KeyFlag::Ow, KeyFlag::Update])])
            .tips(&[])
            .complexity("O(N) with N the fields")
            .summary("Creates a hash of a list of fields that was prepared.")
            .arguments(&[Argument::key("key", 0), FIELD_SET, Argument::string("value").multiple()]),
    ],
)
.group(Group::Hash)
.acl(&[Category::Hash])
.since("8.10.0")
.summary("Creates hashes whose fields are named once.")];

/// `HIMPORT PREPARE name field [field ...]`
fn prepare(context: &mut Context<'_>) -> CommandResult {
    let mut fields: Vec<(Vec<u8>, usize)> =
        context.args.skip(3).iter().map(<[u8]>::to_vec).zip(0..).collect();
    fields.sort_by(|(one, _), (other, _)| (one.len(), one).cmp(&(other.len(), other)));
    if fields.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return Err(CommandError::line("ERR duplicate field name in fieldset"));
    }
    let (name, sets) = (context.args.at(2), &mut context.session.field_sets);
    let texts: usize = fields.iter().map(|(field, _)| field.buffer_bytes()).sum();
    let heap_bytes = allocation_bytes(name.len()) + fields.buffer_bytes() + texts;
    // A script or a transaction could prepare any number before the client's memory is looked at.
    context.engine.data.new_budget().check_bytes(sets.heap_bytes() + heap_bytes)?;
    // Admission sees the buffers of the other clients only.
    if sets.heap_bytes() + heap_bytes > context.engine.room_bytes() {
        return Err(CommandError::line(squall_dataset::error::OUT_OF_MEMORY));
    }
    sets.remove(name);
    sets.set_bytes += heap_bytes;
    sets.by_name.insert(name.to_vec(), FieldSet { fields, heap_bytes });
    context.reply.ok();
    Ok(())
}

/// `HIMPORT SET key name value [value ...]`
fn set(context: &mut Context<'_>) -> CommandResult {
    let (db, key, values) = (context.session.db, context.arg(2), context.args.skip(4));
    let data = &mut context.engine.data;
    if data.lookup_write(db, key).is_some_and(|entry| entry.data_type() != DataType::Hash) {
        return Err(CommandError::WrongType);
    }
    let set = context.session.field_sets.by_name.get(context.args.at(3));
    let set = set.ok_or(CommandError::line("ERR no such fieldset"))?;
    if set.fields.len() != values.len() {
        return Err(CommandError::line("ERR value count does not match fieldset field count"));
    }
    let mut hash = Hash::with_capacity(values.len(), data.keyspace.limits());
    let mut pairs = Vec::with_capacity(2 * values.len());
    for (field, place) in &set.fields {
        let value = values.at(*place);
        hash.set(field, value, data.keyspace.limits());
        pairs.extend([field.as_slice(), value]);
    }
    if data.keyspace.db(db).contains(key) {
        data.propagation.replace(&[b"DEL", key]);
    }
    data.insert(db, key, Value::Hash(hash), None);
    data.name_subkeys(set.fields.iter().map(|(field, _)| field.as_slice()));
    data.notify(EventClass::Hash, "hset", db, key);
    // Older replicas do not know the command.
    for part in pairs.chunks(2 * PROPAGATED_FIELDS_MAX) {
        data.propagation.replace(&[&[b"HSET", key], part].concat());
    }
    data.propagate_blessing(db, key);
    context.reply.ok();
    Ok(())
}

/// `HIMPORT DISCARD name`
fn discard(context: &mut Context<'_>) -> CommandResult {
    let was_there = context.session.field_sets.remove(context.args.at(2));
    context.reply.integer(i64::from(was_there));
    Ok(())
}

fn discard_all(context: &mut Context<'_>) -> CommandResult {
    let sets = std::mem::take(&mut context.session.field_sets);
    context.reply.integer(sets.by_name.len() as i64);
    Ok(())
}
