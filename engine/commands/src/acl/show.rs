//! The replies of ACL GETUSER, LIST, USERS and LOG.

use squall_resp::Reply;

use crate::state::acl::user::Selector;
use crate::{CommandError, CommandResult, Context};

/// Entries that ACL LOG returns without a count.
const LOG_COUNT_DEFAULT: usize = 10;

pub(super) fn users(context: &mut Context<'_>) -> CommandResult {
    let users = &context.engine.acl.users;
    context.reply.array(users.len());
    users.keys().for_each(|name| context.reply.bulk(name));
    Ok(())
}

pub(super) fn list(context: &mut Context<'_>) -> CommandResult {
    let lines = context.engine.acl.user_lines();
    context.reply.array(lines.len());
    for line in lines {
        context.reply.bulk(&[b"user ", line.as_slice()].concat());
    }
    Ok(())
}

pub(super) fn getuser(context: &mut Context<'_>) -> CommandResult {
    let Some(user) = context.engine.acl.user(context.args.at(2)) else {
        context.reply.null();
        return Ok(());
    };
    let reply = &mut context.reply;
    // Redis has no rules for databases, so they are only shown if there are any.
    reply.map(6 + usize::from(user.root.databases.is_some()));
    reply.bulk_str("flags");
    let flags = user.flags();
    reply.set(flags.len());
    flags.iter().for_each(|flag| reply.bulk_str(flag));
    reply.bulk_str("passwords");
    reply.array(user.passwords.len());
    user.passwords.iter().for_each(|hash| reply.bulk_str(hash));
    show_selector(reply, &user.root);
    reply.bulk_str("selectors");
    reply.array(user.selectors.len());
    for selector in &user.selectors {
        reply.map(3 + usize::from(selector.databases.is_some()));
        show_selector(reply, selector);
    }
    Ok(())
}

fn show_selector(reply: &mut Reply<'_>, selector: &Selector) {
    reply.bulk_str("commands");
    reply.bulk(&selector.rules.join(&b' '));
    reply.bulk_str("keys");
    reply.bulk(&selector.keys_text());
    reply.bulk_str("channels");
    reply.bulk(&selector.channels_text());
    if let Some(text) = selector.databases_text() {
        reply.bulk_str("databases");
        reply.bulk_str(&text);
    }
}

pub(super) fn log(context: &mut Context<'_>) -> CommandResult {
    let count = match context.args.get(2) {
        Some(_) if context.args.len() > 3 => {
            return Err(CommandError::unknown_subcommand("ACL", context.arg(1)));
        }
        Some(word) if word.eq_ignore_ascii_case(b"reset") => {
            context.engine.acl.log.clear();
            context.reply.ok();
            return Ok(());
        }
        Some(_) => usize::try_from(context.integer(2)?).unwrap_or(0),
        None => LOG_COUNT_DEFAULT,
    };
    let now_ms = context.engine.data.now.unix_ms().0;
    let entries = &context.engine.acl.log.entries;
    let reply = &mut context.reply;
    reply.array(entries.len().min(count));
    for entry in entries.iter().take(count) {
        reply.map(10);
        reply.bulk_str("count");
        reply.integer(entry.count as i64);
        for (name, value) in [("reason", entry.reason), ("context", entry.context.name())] {
            reply.bulk_str(name);
            reply.bulk_str(value);
        }
        for (name, value) in [("object", &entry.object), ("username", &entry.user)] {
            reply.bulk_str(name);
            reply.bulk(value);
        }
        reply.bulk_str("age-seconds");
        reply.double(now_ms.saturating_sub(entry.created_ms) as f64 / 1_000.0);
        reply.bulk_str("client-info");
        reply.bulk_str(&entry.client);
        let numbers = [
            ("entry-id", entry.id),
            ("timestamp-created", entry.created_ms),
            ("timestamp-last-updated", entry.updated_ms),
        ];
        for (name, number) in numbers {
            reply.bulk_str(name);
            reply.integer(number as i64);
        }
    }
    Ok(())
}
