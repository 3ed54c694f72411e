//! VCARD, VDIM, VEMB, VGETATTR, VINFO, VISMEMBER, VLINKS.

use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::{Match, Quantization, VectorSet};

use super::ARITY;

pub(super) fn vcard(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let len = vector_set(context)?.map_or(0, VectorSet::len);
    context.reply.integer(len as i64);
    Ok(())
}

pub(super) fn vdim(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let dim = vector_set(context)?.ok_or(CommandError::line("ERR key does not exist"))?.dim();
    context.reply.integer(dim as i64);
    Ok(())
}

pub(super) fn vismember(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let name = context.arg(2);
    let is_member = vector_set(context)?.is_some_and(|set| set.contains(name));
    context.reply.boolean(is_member);
    Ok(())
}

pub(super) fn vgetattr(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let (db, key, name) = (context.db, context.arg(1), context.arg(2));
    match context.data.read::<VectorSet>(db, key)?.and_then(|set| set.attributes(name)) {
        Some(attributes) => context.reply.bulk(attributes),
        None => context.reply.null(),
    }
    Ok(())
}

/// VEMB. With RAW: the quantisation, the codes, the length, and with eight bits the range of the codes.
pub(super) fn vemb(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let (db, key, name) = (context.db, context.arg(1), context.arg(2));
    let is_raw = match (context.args.get(3), context.args.len()) {
        (None, _) => false,
        (Some(arg), 4) if arg.eq_ignore_ascii_case(b"RAW") => true,
        _ => return Err(CommandError::line("ERR invalid option")),
    };
    let reply = &mut context.reply;
    let Some(set) = context.data.read::<VectorSet>(db, key)? else {
        reply.null();
        return Ok(());
    };
    match (set.stored_vector(name), set.vector(name)) {
        (Some(stored), _) if is_raw => {
            let has_range = set.quantization() == Quantization::Int8;
            reply.array(if has_range { 4 } else { 3 });
            reply.simple(set.quantization().name());
            reply.bulk(stored.codes);
            reply.double(stored.length.into());
            if has_range {
                reply.double(stored.range.into());
            }
        }
        (_, Some(components)) => {
            reply.array(components.len());
            components.iter().for_each(|component| reply.double((*component).into()));
        }
        _ => reply.null(),
    }
    Ok(())
}

pub(super) fn vinfo(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..=2)?;
    let (db, key) = (context.db, context.arg(1));
    let reply = &mut context.reply;
    let Some(set) = context.data.read::<VectorSet>(db, key)? else {
        reply.null_array();
        return Ok(());
    };
    let numbers = [
        ("hnsw-m", set.links_max() as u64),
        ("vector-dim", set.dim() as u64),
        ("projection-input-dim", set.projection().map_or(0, |projection| projection.input_dim as u64)),
        ("size", set.len() as u64),
        ("max-level", set.level_max() as u64),
        ("attributes-count", set.attributes_len() as u64),
        // Redis counts the sets that it has created. This number also tells one key from another.
        ("vset-uid", u64::from(squall_store::rdb::crc64(db as u64, key) as u32)),
        ("hnsw-max-node-uid", set.uid_max()),
    ];
    reply.map(1 + numbers.len());
    reply.simple("quant-type");
    reply.simple(set.quantization().name());
    for (name, number) in numbers {
        reply.simple(name);
        reply.integer(number as i64);
    }
    Ok(())
}

/// VLINKS: the linked elements of each level, the highest first.
pub(super) fn vlinks(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=4)?;
    let with_scores = context.args.get(3).is_some_and(|arg| arg.eq_ignore_ascii_case(b"WITHSCORES"));
    if context.args.len() == 4 && !with_scores {
        return Err(super::ARITY.error(context.args));
    }
    let (db, key, name) = (context.db, context.arg(1), context.arg(2));
    let reply = &mut context.reply;
    let Some(levels) = context.data.read::<VectorSet>(db, key)?.and_then(|set| set.neighbours(name)) else {
        reply.null();
        return Ok(());
    };
    reply.array(levels.len());
    for links in levels {
        if with_scores {
            reply.map(links.len())
        } else {
            reply.array(links.len())
        }
        for Match { name, similarity, .. } in links {
            reply.bulk(name);
            if with_scores {
                reply.double(similarity);
            }
        }
    }
    Ok(())
}

fn vector_set<'a>(context: &'a mut DataContext<'_>) -> Result<Option<&'a VectorSet>, CommandError> {
    context.data.read::<VectorSet>(context.db, context.args.at(1))
}
