//! Commands on named members: SADD, SREM, SMOVE, SISMEMBER, SMISMEMBER. On all members: SCARD, SMEMBERS,
//! SSCAN.

use squall_config::EventClass;
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandResult, DataContext};
use squall_resp::Reply;
use squall_store::listpack::Item;
use squall_store::{ExpiringCollection, Set, glob_match};

use crate::scan::{Page, ScanOptions, ScanTarget, parse_cursor};

pub(super) fn sadd(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, members) = (context.db, context.arg(1), context.args.skip(2));
    let added = context.data.edit_or_create_live(db, key, |set: &mut Set, limits| {
        match set.is_empty() {
            true => *set = Set::with_capacity(members.len(), members.at(0), limits),
            false => set.reserve(members.len(), limits),
        }
        members.iter().filter(|member| set.add(member, limits)).count()
    })?;
    context.data.record_write(db, key, added as u64, EventClass::Set, "sadd");
    context.reply.integer(added as i64);
    Ok(())
}

pub(super) fn srem(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, members) = (context.db, context.arg(1), context.args.skip(2));
    let removed = context
        .data
        .edit_live(db, key, |set: &mut Set, _| members.iter().filter(|member| set.remove(member)).count())?
        .unwrap_or(0);
    context.data.record_write(db, key, removed as u64, EventClass::Set, "srem");
    context.reply.integer(removed as i64);
    Ok(())
}

pub(super) fn smove(context: &mut DataContext<'_>) -> CommandResult {
    let (db, source, destination, member) = (context.db, context.arg(1), context.arg(2), context.arg(3));
    let data = &mut *context.data;
    let moved = match data.edit_live(db, source, |set: &mut Set, _| set.contains(member))? {
        None => false,
        // Check the type of the destination before removing the member.
        Some(is_member) => {
            data.edit_live(db, destination, |_: &mut Set, _| ())?;
            is_member
        }
    };
    if moved && source != destination {
        let expiry = data.edit_live(db, source, |set: &mut Set, _| {
            let expiry = set.expiry(member);
            set.remove(member);
            expiry
        })?;
        data.record_write(db, source, 1, EventClass::Set, "srem");
        let added = data.edit_or_create_live(db, destination, |set: &mut Set, limits| {
            let is_added = set.add(member, limits);
            if is_added {
                set.set_expiry(member, expiry.flatten(), limits);
            }
            is_added
        })?;
        data.record_write(db, destination, u64::from(added), EventClass::Set, "sadd");
    }
    context.reply.integer(i64::from(moved));
    Ok(())
}

pub(super) fn sismember(context: &mut DataContext<'_>) -> CommandResult {
    let member = context.arg(2);
    let set = context.data.read_set(context.db, context.args.at(1))?;
    let is_member = set.is_some_and(|set| set.contains(member));
    context.reply.integer(i64::from(is_member));
    Ok(())
}

pub(super) fn smismember(context: &mut DataContext<'_>) -> CommandResult {
    let members = context.args.skip(2);
    let set = context.data.read_set(context.db, context.args.at(1))?;
    context.reply.array(members.len());
    for member in members.iter() {
        let is_member = set.as_ref().is_some_and(|set| set.contains(member));
        context.reply.integer(i64::from(is_member));
    }
    Ok(())
}

pub(super) fn scard(context: &mut DataContext<'_>) -> CommandResult {
    let len = context.data.read_set(context.db, context.args.at(1))?.map_or(0, |set| set.len());
    context.reply.integer(len as i64);
    Ok(())
}

pub(super) fn smembers(context: &mut DataContext<'_>) -> CommandResult {
    let slow_from = context.slow_from();
    let Some(set) = context.data.read_set(context.db, context.args.at(1))? else {
        context.reply.set(0);
        return Ok(());
    };
    let members = set.members();
    if slow_from.is_slow(members.len(), members.len()) {
        let members = members.into_owned();
        context.reply_slowly(move |reply| reply_set(reply, &members));
    } else {
        reply_set(&mut context.reply, &members);
    }
    Ok(())
}

fn reply_set(reply: &mut Reply<'_>, set: &Set) {
    reply.set(set.len());
    set.iter().for_each(|member| reply_item(reply, member));
}

pub(super) fn sscan(context: &mut DataContext<'_>) -> CommandResult {
    let cursor = parse_cursor(context.arg(2))?;
    let set = context.data.read_set(context.db, context.args.at(1))?;
    let Some(set) = set else {
        Page::default().reply(&mut context.reply, 0);
        return Ok(());
    };
    let options = ScanOptions::parse(context.args.skip(3), ScanTarget::SetMembers)?;
    let mut found = Page::default();
    let next = set.set.scan(cursor, options.count, |member: Item<'_>| {
        let mut digits = itoa::Buffer::new();
        let text = member.as_bytes(&mut digits);
        if !set.hides(text) && options.pattern.is_none_or(|pattern| glob_match(pattern, text)) {
            found.push(text);
        }
    });
    found.reply(&mut context.reply, next);
    Ok(())
}
