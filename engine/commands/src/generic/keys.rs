//! Commands on keys of any type: DEL, UNLINK, EXISTS, TYPE, TOUCH, KEYS, RANDOMKEY, DBSIZE.

use squall_config::imitation::Freeing;
use squall_core_commands::scan::{Page, ScanOptions, ScanTarget, parse_cursor};
use squall_dataset::removal::Removal;
use squall_store::{Cursor, Entry, glob_match};

use crate::config::EventClass;
use crate::proxy::scan::scan_for_proxy;
use crate::{CommandResult, Context, DataContext, Frontend};

/// Attempts of RANDOMKEY to find a live key on a replica, which must not delete expired ones.
const EXPIRED_DRAWS_MAX: usize = 100;

pub(super) fn del(context: &mut DataContext<'_>) -> CommandResult {
    let db = context.db;
    let mut deleted = 0;
    for key in context.args.skip(1) {
        if context.data.delete(db, key) {
            context.data.notify(EventClass::Generic, "del", db, key);
            deleted += 1;
        }
    }
    if context.data.has_lazy_free_work() && !context.arg(0).eq_ignore_ascii_case(b"unlink") {
        context.data.free_if_blocking(Freeing::Del);
    }
    context.reply.integer(deleted);
    Ok(())
}

pub(super) fn exists(context: &mut DataContext<'_>) -> CommandResult {
    let db = context.db;
    let keys = context.args.skip(1).iter();
    let found = keys.filter(|key| context.data.lookup_no_touch(db, key).is_some()).count();
    context.reply.integer(found as i64);
    Ok(())
}

pub(super) fn touch(context: &mut DataContext<'_>) -> CommandResult {
    let db = context.db;
    let keys = context.args.skip(1).iter();
    // CLIENT NO-TOUCH does not apply to the command whose only purpose is to touch.
    let no_touch = std::mem::take(&mut context.data.caller.no_touch);
    let found = keys.filter(|key| context.data.lookup_read(db, key).is_some()).count();
    context.data.caller.no_touch = no_touch;
    context.reply.integer(found as i64);
    Ok(())
}

pub(super) fn type_of(context: &mut DataContext<'_>) -> CommandResult {
    let entry = context.data.lookup_no_touch(context.db, context.args.at(1));
    context.reply.simple(entry.map_or("none", |entry| entry.data_type().name()));
    Ok(())
}

pub(super) fn keys(context: &mut DataContext<'_>) -> CommandResult {
    let pattern = context.arg(1);
    let deferred = context.reply.deferred_array();
    let mut count = 0;
    let is_wanted = |entry: &&Entry| pattern == b"*" || glob_match(pattern, entry.key());
    context.data.keyspace.db(context.db).iter().filter(is_wanted).for_each(|entry| {
        if !context.data.hides(entry) && !context.data.is_in_hidden_slot(context.db, entry.key()) {
            context.reply.bulk(entry.key());
            count += 1;
        }
    });
    context.reply.set_length(deferred, count);
    Ok(())
}

pub(super) fn randomkey(context: &mut DataContext<'_>) -> CommandResult {
    let data = &mut *context.data;
    let db = context.db;
    // If all keys are hidden, the loop below would not end.
    let mut visible = data.keyspace.db(db).len() - data.hidden_keys_len(db);
    let mut draw = 0;
    while visible > 0 {
        let Some(entry) = data.keyspace.db(db).random(&mut data.rng) else { break };
        if data.is_in_hidden_slot(db, entry.key()) {
            continue;
        }
        // A site may keep many expired keys for as long as another site is away, so it searches for a live one.
        if data.is_shared && draw >= EXPIRED_DRAWS_MAX {
            let is_shown = |entry: &&Entry| !data.hides(entry) && !data.is_in_hidden_slot(db, entry.key());
            let Some(entry) = data.keyspace.db(db).iter().find(is_shown) else { break };
            context.reply.bulk(entry.key());
            return Ok(());
        }
        if !data.hides(entry) || draw >= EXPIRED_DRAWS_MAX {
            context.reply.bulk(entry.key());
            return Ok(());
        }
        if data.may_delete_expired() && !data.defers_expiry(db, entry.key()) {
            let key = entry.key().to_vec();
            data.remove(db, &key, Removal::ExpiredInPassing);
            visible -= 1;
        }
        draw += 1;
    }
    context.reply.null();
    Ok(())
}

pub(super) fn dbsize(context: &mut DataContext<'_>) -> CommandResult {
    let db = context.db;
    let visible = context.data.keyspace.db(db).len() - context.data.hidden_keys_len(db);
    context.reply.integer(visible as i64);
    Ok(())
}

pub(super) fn scan(context: &mut Context<'_>) -> CommandResult {
    let cursor = parse_cursor(context.arg(1))?;
    let options = ScanOptions::parse(context.args.skip(2), ScanTarget::Keys)?;
    let (data, db) = (&context.engine.data, context.session.db);
    let (mut found, mut expired) = (Page::default(), Vec::new());
    let visit = |entry: &Entry| {
        let key = entry.key();
        if data.is_in_hidden_slot(db, key) {
            return;
        }
        // An expired key is deleted even if it does not match.
        if data.hides(entry) {
            expired.push(key.to_vec());
        } else if options.matches(entry) {
            found.push(key);
        }
    };
    let next = match context.session.frontend {
        Frontend::Resp => data.keyspace.db(db).scan(Cursor(cursor), options.count, visit).0,
        _ => scan_for_proxy(data, context.engine.routing.as_deref(), db, cursor, options.count, visit),
    };
    let data = &mut context.engine.data;
    if data.may_delete_expired() {
        expired.retain(|key| !data.defers_expiry(db, key));
        for key in &expired {
            data.remove(db, key, Removal::ExpiredInPassing);
        }
    }
    found.reply(&mut context.reply, next);
    Ok(())
}
