//! In a cluster every primary has every index, alias and dictionary. The node that gets a change passes it on to the others as
//! `FT._LOCAL command …`. A change that did not reach all can be sent again: it succeeds if it changes some node. A node
//! that has missed one also catches up by itself: see `versions`.
//!
//! A new primary is offered all definitions, as `FT._LOCAL OFFER command …`. That is no change, and gets no version.

use std::collections::BTreeSet;

use squall_clock::Nanos;
use squall_resp::{Output, OwnedArgs, Reply, Value};
use squall_store::SLOT_COUNT;

use super::versions;
use crate::context::ServerHandler;
use crate::state::routing::{NodeAddress, Routing, SlotOwner};
use crate::table::{Call, Category, Flag};
use crate::tasks::scatter::{Scatter, cannot_wait, error_of};
use crate::tasks::{self, Task};
use crate::{CommandError, CommandResult, Context, Engine, Role};

const LOCAL: &[u8] = b"FT._LOCAL";
const OFFER: &[u8] = b"OFFER";
/// How often a new primary is offered the indexes, once a second, while it cannot take them.
const OFFERS_MAX: usize = 60;

/// Whether an error says that a node has the change already.
fn is_done_already(error: &[u8]) -> bool {
    let errors = [
        "Index already exists",
        "Unknown Index name",
        "Alias already exists",
        "Alias does not exist",
        "Duplicate field",
    ];
    errors.iter().any(|known| error.starts_with(known.as_bytes()))
}

/// Executes a change here and at all other primaries.
pub(super) fn everywhere(context: &mut Context<'_>, change: ServerHandler) -> CommandResult {
    let is_first = !context.session.is_primary_link() && !context.engine.tasks.is_forwarded;
    let routing =
        context.engine.routing.as_ref().filter(|routing| is_first && !routing.other_primaries.is_empty());
    let Some(primaries) = routing.map(|routing| routing.other_primaries.clone()) else {
        return versions::stamped(context, change);
    };
    if !tasks::may_wait(context) {
        return Err(cannot_wait());
    }
    let mut output = Output::new();
    let Context { engine, session, reply, args, node } = context;
    let reply = Reply::new(&mut output, reply.protocol());
    let own = versions::stamped(&mut Context { engine, session, reply, args: *args, node: *node }, change);
    // A node without the index cannot tell which documents the user needs rights for.
    let may_repeat =
        || context.engine.acl.may_use_prefixes(context.session, context.args, &[Vec::new()], true);
    if own.as_ref().is_err_and(|error| !is_done_already(&error.text()) || !may_repeat()) {
        return own;
    }
    let command = OwnedArgs::from_args(context.args);
    let scatter = Scatter::of(context, false).expect("this node is in a cluster");
    tasks::start(context, move |task, reply| {
        let has_changed = pass_on(task, &scatter, primaries, &command)?;
        match own {
            Ok(()) => reply.output().append(output),
            Err(_) if has_changed => reply.ok(),
            Err(error) => return Err(error),
        }
        Ok(())
    })
}

/// Sends a change to the other primaries, and returns whether it was new to any of them. For a client of `proxy-port`, it
/// waits for a shard that is changing its primary.
fn pass_on(
    task: &Task<'_>,
    scatter: &Scatter,
    mut primaries: Vec<(NodeAddress, bool)>,
    command: &OwnedArgs,
) -> Result<bool, CommandError> {
    let mut has_changed = false;
    let mut confirmed = BTreeSet::new();
    loop {
        for (node, _) in &primaries {
            task.call(node, [LOCAL].into_iter().chain(command.as_args().iter()));
        }
        let mut failure = None;
        for ((node, has_slots), answer) in primaries.iter().zip(task.answers()) {
            match answer {
                Value::Error(error) if is_done_already(error.as_bytes()) => {}
                Value::Error(error) => {
                    // A node without slots catches up when it is back.
                    failure = failure.or_else(|| has_slots.then(|| error_of(node, &error)));
                    continue;
                }
                _ => has_changed = true,
            }
            confirmed.insert(node.clone());
        }
        let Some(error) = failure else { return Ok(has_changed) };
        if !scatter.waits_out(task, &error) {
            return Err(error);
        }
        let current = task.with_engine(|engine| engine.routing.as_ref().map(|it| it.other_primaries.clone()));
        primaries = current.unwrap_or_default();
        primaries.retain(|(node, _)| !confirmed.contains(node));
    }
}

/// FT._LOCAL.
pub(super) fn only_here(context: &mut Context<'_>) -> CommandResult {
    super::ARITY.check(context.args, 3..)?;
    let Context { engine, session, reply, args, node } = context;
    let is_offered = args.at(1) == OFFER;
    let command = args.skip(1 + usize::from(is_offered));
    let row = Call::find(engine.table, command).filter(|call| !call.has(Flag::Admin)).map(|call| call.row);
    let row = row.filter(|row| row.command.categories.has(Category::Search));
    // Commands with keys go to the node of their slot.
    let has_keys =
        |row: &crate::table::Row| row.command.find_keys(command).is_none_or(|keys| !keys.is_empty());
    let row = row.filter(|row| row.command.flags.has(Flag::Write) && !has_keys(row));
    let row = row.ok_or(CommandError::line("ERR This command changes no index"))?;
    engine.check_permission(session, &Call::new(row, command))?;
    // A node that has left its cluster would keep the change, and miss later ones.
    if engine.routing.as_ref().is_some_and(|it| it.other_primaries.is_empty() && !it.has_own_slots) {
        return Err(CommandError::line("CLUSTERDOWN This node belongs to no cluster"));
    }
    engine.data.propagation.suppress();
    if is_offered && versions::is_removed(engine, &row.full_name, command.get(1).unwrap_or_default()) {
        reply.ok();
        return Ok(());
    }
    (engine.tasks.is_forwarded, engine.tasks.is_offered) = (true, is_offered);
    engine.call(row, session, reply.output(), command, *node);
    (engine.tasks.is_forwarded, engine.tasks.is_offered) = (false, false);
    Ok(())
}

impl Engine {
    /// Gives the indexes to primaries that have just joined the cluster, or have just got their first slot.
    pub(crate) fn offer_indexes(&mut self, before: &Routing) {
        let Some(routing) = self.routing.as_deref() else { return };
        if routing.other_primaries.is_empty() && !before.other_primaries.is_empty() && !routing.has_own_slots
        {
            return versions::forget_definition_versions(self);
        }
        // A node without slots may have missed changes.
        let has_slots =
            || routing.ranges_within(0, SLOT_COUNT as u16 - 1).any(|range| range.2 == SlotOwner::ThisNode);
        if self.data.indexes.is_empty() || self.data.role != Role::Primary || !has_slots() {
            return;
        }
        let known: BTreeSet<_> = before.other_primaries.iter().collect();
        for primary @ (node, has_slots) in &routing.other_primaries {
            // A promoted replica has the indexes of its shard.
            if !known.contains(primary) && (!has_slots || known.contains(&(node.clone(), false))) {
                let node = node.clone();
                self.tasks.spawn(move |task| offer(task, &node));
            }
        }
    }
}

pub(crate) fn offer(task: &Task<'_>, node: &NodeAddress) {
    let is_lost = |command: &Vec<Vec<u8>>| {
        task.call(node, [LOCAL, OFFER].into_iter().chain(command.iter().map(Vec::as_slice)));
        let Some(Value::Error(error)) = task.answers().pop() else { return false };
        error.starts_with("CLUSTERDOWN") || error.starts_with("LOADING")
    };
    for _ in 0..OFFERS_MAX {
        if !task.with_engine(|engine| engine.data.indexes.commands()).iter().any(is_lost) {
            return;
        }
        task.sleep(Nanos::from_secs(1));
    }
}
