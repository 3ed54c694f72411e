//! OBJECT: encoding, reference count and access information of a value.

use squall_dataset::access_clock;
use squall_store::Entry;

use crate::{CommandError, CommandResult, DataContext};

pub(super) fn encoding(context: &mut DataContext<'_>) -> CommandResult {
    match lookup(context) {
        Some(entry) => {
            let name = entry.encoding();
            context.reply.bulk_str(name);
        }
        None => context.reply.null(),
    }
    Ok(())
}

pub(super) fn reference_count(context: &mut DataContext<'_>) -> CommandResult {
    // Values are not shared, and those of Redis 8.2 are not, either.
    match lookup(context) {
        Some(_) => context.reply.integer(1),
        None => context.reply.null(),
    }
    Ok(())
}

pub(super) fn idle_time(context: &mut DataContext<'_>) -> CommandResult {
    let (now, is_lfu) = (context.data.now, context.data.is_lfu());
    match lookup(context) {
        Some(_) if is_lfu => Err(CommandError::line(
            "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching \
             between policies at runtime LRU and LFU data will take some time to adjust.",
        )),
        Some(entry) => {
            let idle = access_clock::idle_seconds(entry.access(), now);
            context.reply.integer(idle as i64);
            Ok(())
        }
        None => {
            context.reply.null();
            Ok(())
        }
    }
}

pub(super) fn frequency(context: &mut DataContext<'_>) -> CommandResult {
    let (now, is_lfu) = (context.data.now, context.data.is_lfu());
    let Some(access) = lookup(context).map(|entry| entry.access()) else {
        context.reply.null();
        return Ok(());
    };
    if !is_lfu {
        return Err(CommandError::line(
            "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when \
             switching between policies at runtime LRU and LFU data will take some time to adjust.",
        ));
    }
    let frequency = access_clock::frequency(access, &context.data.config, now);
    context.reply.integer(i64::from(frequency));
    Ok(())
}

fn lookup<'c>(context: &'c mut DataContext<'_>) -> Option<&'c Entry> {
    context.data.lookup_no_notify(context.db, context.args.at(2))
}
