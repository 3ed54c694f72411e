//! HLEN, HGETALL, HKEYS, HVALS.

use squall_dataset::collections::reply_item;
use squall_dataset::element_expiry::hashes::LiveHash;
use squall_dataset::{CommandResult, DataContext};
use squall_resp::Reply;
use squall_store::{Entry, Value};

pub(super) fn hlen(context: &mut DataContext<'_>) -> CommandResult {
    let hash = context.data.read_hash(context.db, context.args.at(1))?;
    let len = hash.map_or(0, |hash| hash.hash.live_len(hash.now));
    context.reply.integer(len as i64);
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shown {
    Fields,
    Values,
    Both,
}

pub(super) fn read_whole(context: &mut DataContext<'_>, shown: Shown) -> CommandResult {
    let (db, key, slow_from) = (context.db, context.arg(1), context.slow_from());
    match context.data.read_hash(db, key)? {
        None if shown == Shown::Both => context.reply.map(0),
        None => context.reply.array(0),
        Some(LiveHash { hash, now }) if slow_from.is_slow(hash.len(), hash.len()) => {
            let Some(Value::Hash(hash)) = context.data.keyspace.db(db).lookup(key).map(Entry::clone_value)
            else {
                unreachable!("the key has a hash")
            };
            context.reply_slowly(move |reply| reply_whole(reply, LiveHash { hash: hash.view(), now }, shown));
        }
        Some(hash) => reply_whole(&mut context.reply, hash, shown),
    }
    Ok(())
}

fn reply_whole(reply: &mut Reply<'_>, hash: LiveHash<'_>, shown: Shown) {
    let deferred = if shown == Shown::Both { reply.deferred_map() } else { reply.deferred_array() };
    let mut len = 0;
    for (field, value) in hash.iter() {
        if shown != Shown::Values {
            reply_item(reply, field);
        }
        if shown != Shown::Fields {
            reply_item(reply, value);
        }
        len += 1;
    }
    reply.set_length(deferred, len);
}
