//! SPOP, SRANDMEMBER.

use squall_config::EventClass;
use squall_dataset::arguments::counts::{RandomCount, parse_count, parse_random_count};
use squall_dataset::budgets::reply_draws;
use squall_dataset::collections::reply_item;
use squall_dataset::{CommandError, CommandResult, DataContext, ElementChange};
use squall_store::Set;
use squall_store::listpack::Item;

/// Maximum number of members in one propagated command.
const PROPAGATED_MEMBERS_MAX: usize = 1024;

pub(super) fn spop(context: &mut DataContext<'_>) -> CommandResult {
    let key = context.arg(1);
    match context.args.len() {
        2 => spop_one(context, key),
        3 => spop_several(context, key),
        _ => Err(CommandError::Syntax),
    }
}

fn spop_one(context: &mut DataContext<'_>, key: &[u8]) -> CommandResult {
    let (db, mut rng) = (context.db, context.data.rng.clone());
    let popped = context.data.edit_live(db, key, |set: &mut Set, _| {
        let member = set.random(&mut rng).expect("no set is empty").to_vec();
        set.remove(&member);
        member
    })?;
    context.data.rng = rng;
    let Some(member) = popped else {
        context.reply.null();
        return Ok(());
    };
    context.data.propagation.replace(&[b"SREM", key, &member]);
    context.data.record_write(db, key, 1, EventClass::Set, "spop");
    context.reply.bulk(&member);
    context.data.record_elements(db, key, || ElementChange::RemovedMembers(vec![member]));
    Ok(())
}

fn spop_several(context: &mut DataContext<'_>, key: &[u8]) -> CommandResult {
    let count = parse_count(context.arg(2))?;
    let (db, mut rng) = (context.db, context.data.rng.clone());
    let popped = context.data.edit_live(db, key, |set: &mut Set, limits| {
        if count >= set.len() {
            return (std::mem::take(set), true);
        }
        let members: Vec<Vec<u8>> = set.sample(count, &mut rng).iter().map(Item::to_vec).collect();
        let mut popped = Set::with_capacity(usize::MAX, b"", limits);
        for member in members {
            set.remove(&member);
            popped.add(&member, limits);
        }
        (popped, false)
    })?;
    context.data.rng = rng;
    let Some((popped, all)) = popped.filter(|(popped, _)| !popped.is_empty()) else {
        context.reply.set(0);
        return Ok(());
    };
    context.data.record_write(db, key, popped.len() as u64, EventClass::Set, "spop");
    if all {
        propagate_deletion(context, key);
    } else {
        let members: Vec<Vec<u8>> = popped.iter().map(|member| member.to_vec()).collect();
        for part in members.chunks(PROPAGATED_MEMBERS_MAX) {
            let args: Vec<&[u8]> = [b"SREM", key].into_iter().chain(part.iter().map(Vec::as_slice)).collect();
            context.data.propagation.replace(&args);
        }
        context.data.record_elements(db, key, || ElementChange::RemovedMembers(members));
    }
    context.reply.set(popped.len());
    popped.iter().for_each(|member| reply_item(&mut context.reply, member));
    Ok(())
}

/// Propagates the deletion of a key instead of the current command.
pub(crate) fn propagate_deletion(context: &mut DataContext<'_>, key: &[u8]) {
    let verb: &[u8] = if context.data.config.lazyfree_lazy_server_del { b"UNLINK" } else { b"DEL" };
    context.data.propagation.replace(&[verb, key]);
}

pub(super) fn srandmember(context: &mut DataContext<'_>) -> CommandResult {
    let count = match context.args.len() {
        2 => None,
        3 => Some(parse_random_count(context.arg(2))?),
        _ => return Err(CommandError::Syntax),
    };
    let mut rng = context.data.rng.clone();
    let Some(set) = context.data.read_set(context.db, context.args.at(1))? else {
        match count {
            Some(_) => context.reply.array(0),
            None => context.reply.null(),
        }
        return Ok(());
    };
    let set = set.members();
    match count {
        None => reply_item(&mut context.reply, set.random(&mut rng).expect("no set is empty")),
        Some(RandomCount::Repeated(count)) => {
            context.reply.array(count);
            reply_draws(context.budget, &mut context.reply, count, |reply| {
                reply_item(reply, set.random(&mut rng).expect("no set is empty"))
            })?;
        }
        Some(RandomCount::Distinct(count)) => {
            let sample = set.sample(count, &mut rng);
            context.reply.array(sample.len());
            sample.into_iter().for_each(|member| reply_item(&mut context.reply, member));
        }
    }
    context.data.rng = rng;
    Ok(())
}
