//! COMPATIBILITY: lists the keys that another server could not load.

use squall_config::server_release::ServerRelease;
use squall_store::Cursor;

use super::{Obstacle, Reader};
use crate::table::{Argument, Category, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context, tasks};

/// How many keys one slice of the search examines.
const KEYS_PER_SLICE: usize = 2_000;
const COUNT_DEFAULT: usize = 100;

pub(crate) const COMMANDS: &[Command] = &[Command::new("compatibility", -1, compatibility)
    .group(Group::Server)
    .flags(&[Flag::Admin, Flag::NoScript])
    .acl(&[Category::Dangerous])
    .tips(&["request_policy:all_shards", "nondeterministic_output_order"])
    .since("8.10.0")
    .complexity("O(N) with N the number of keys in all databases")
    .summary(
        "Lists keys that a release of Redis or Valkey could not load, each with its database and the cause.",
    )
    .arguments(&[
        Argument::string("release").optional(),
        Argument::integer("count").token("COUNT").optional(),
    ])];

fn compatibility(context: &mut Context<'_>) -> CommandResult {
    let (reader, count) = parse(context)?;
    let lacks = reader.lacks();
    let databases = context.engine.data.keyspace.databases();
    let mut found = reader.obstacles_beside_values(context.engine);
    tasks::start(context, move |task, reply| {
        let (mut db, mut cursor) = (0, Cursor::START);
        while db < databases && found.len() < count {
            let of_slice;
            (cursor, of_slice) = task.with_engine(move |engine| {
                let mut keys = Vec::new();
                let next = engine.data.keyspace.db(db).scan(cursor, KEYS_PER_SLICE, |entry| {
                    let cause = lacks.first_needed_by(entry).map(|feature| reader.cause(feature));
                    keys.extend(cause.map(|cause| Obstacle { db, key: entry.key().to_vec(), cause }));
                });
                (next, keys)
            });
            found.extend(of_slice);
            if cursor == Cursor::START {
                db += 1;
            } else {
                task.pause();
            }
        }
        found.truncate(count);
        reply.array(found.len());
        for Obstacle { db, key, cause } in found {
            reply.array(3);
            reply.integer(db as i64);
            reply.bulk(&key);
            reply.bulk_str(&cause);
        }
        Ok(())
    })
}

/// Parses `[release] [COUNT count]`.
fn parse(context: &Context<'_>) -> Result<(Reader, usize), CommandError> {
    let mut reader = None;
    let mut count = COUNT_DEFAULT;
    let mut args = context.args.reader_at(1);
    while !args.is_empty() {
        if let Some(number) = args.take_value("COUNT") {
            let number = squall_store::parse_i64(number).and_then(|number| usize::try_from(number).ok());
            count = number
                .filter(|number| *number > 0)
                .ok_or(CommandError::line("ERR COUNT must be positive"))?;
        } else if reader.is_none() {
            let name = String::from_utf8_lossy(args.value()?);
            let release = ServerRelease::parse(&name)
                .map_err(|refusal| CommandError::line(format!("ERR {refusal}")))?;
            reader = Some(Reader::of_release(release));
        } else {
            return Err(CommandError::Syntax);
        }
    }
    let unnamed = "ERR name the other server, as in COMPATIBILITY valkey-9.1, or set compatible-with";
    let reader =
        reader.or_else(|| Reader::named_in(&context.engine.config)).ok_or(CommandError::line(unnamed))?;
    Ok((reader, count))
}
