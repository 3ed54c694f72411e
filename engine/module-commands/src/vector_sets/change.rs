//! VREM and VSETATTR.

use squall_dataset::edits::Edit;
use squall_dataset::{CommandResult, DataContext};
use squall_store::VectorSet;

use super::ARITY;

pub(super) fn vrem(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..=3)?;
    let name = context.arg(2);
    change(context, Edit::RemoveVector { name }, |set| set.remove(name))
}

pub(super) fn vsetattr(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..=4)?;
    let (name, attributes) = (context.arg(2), context.arg(3));
    change(context, Edit::SetAttributes { name, attributes }, |set| set.set_attributes(name, attributes))
}

/// Replies with the result of `change`: whether the element exists.
fn change(
    context: &mut DataContext<'_>,
    edit: Edit<'_>,
    change: impl FnOnce(&mut VectorSet) -> bool,
) -> CommandResult {
    let (db, key) = (context.db, context.arg(1));
    let is_changed = context.data.edit(db, key, |set: &mut VectorSet, _| change(set))?.unwrap_or(false);
    if is_changed {
        let mut edits = context.data.edits();
        edits.report(edit);
        context.data.record_edits(db, key, edits);
        context.data.record_change(db, key);
    }
    context.reply.boolean(is_changed);
    Ok(())
}
