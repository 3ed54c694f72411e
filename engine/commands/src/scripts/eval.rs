//! EVAL, EVALSHA, their read-only variants, and SCRIPT: the cache of scripts by digest.

use squall_dataset::budgets::OVERSHOOT_BYTES_MIN;
use squall_dataset::error::OUT_OF_MEMORY;

use super::{ScriptSpec, keys_len};
use crate::databases::is_flush_mode;
use crate::state::scripts::ScriptDigest;
use crate::state::scripts::channel::VmKind;
use crate::{CommandError, CommandResult, Context, Engine};

const NO_SCRIPT: CommandError =
    CommandError::Line(std::borrow::Cow::Borrowed("NOSCRIPT No matching script. Please use EVAL."));
const NO_NUMBER: &str = "ERR value is not an integer or out of range";
pub(crate) const UNKILLABLE: &str = "UNKILLABLE Sorry the script already executed write commands against the dataset. \
You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.";
pub(crate) const NOT_BUSY: &str = "NOTBUSY No scripts in execution right now.";

impl Engine {
    /// A full server still takes scripts as long as they are few, since clients need them to delete keys.
    pub(crate) fn cache_script(&mut self, text: &[u8], kept: bool) -> Result<ScriptDigest, CommandError> {
        let digest = ScriptDigest::of(text);
        if self.scripts.cached_bytes + text.len() > OVERSHOOT_BYTES_MIN
            && !self.scripts.cached.contains_key(&digest)
            && text.len() > self.room_bytes()
        {
            return Err(CommandError::line(OUT_OF_MEMORY));
        }
        self.scripts.cache(digest, text, kept)
    }
}

pub(super) fn eval(context: &mut Context<'_>) -> CommandResult {
    // A request with a wrong number of keys caches no script.
    keys_len(context, NO_NUMBER)?;
    let digest = context.engine.cache_script(context.arg(1), false)?;
    run(context, digest)
}

pub(super) fn evalsha(context: &mut Context<'_>) -> CommandResult {
    run(context, ScriptDigest::parse(context.arg(1)).ok_or(NO_SCRIPT)?)
}

fn run(context: &mut Context<'_>, digest: ScriptDigest) -> CommandResult {
    let read_only = context.arg(0).last_chunk::<3>().is_some_and(|end| end.eq_ignore_ascii_case(b"_ro"));
    let script = context.engine.scripts.cached.get(&digest).ok_or(NO_SCRIPT)?;
    let keys = keys_len(context, NO_NUMBER)?;
    let (name, function, one_line) = (script.name.clone(), script.function.clone(), script.one_line);
    let flags = script.flags.check(context.engine, context.session, read_only)?;
    context.engine.scripts.eval_vm().channel.one_line.set(one_line);
    let result = ScriptSpec { vm_kind: VmKind::Eval, name, flags }.run(context, function, keys);
    if context.engine.config.io_threads > 1 {
        note_work(context.engine, digest);
    }
    result
}

/// Counts the work of the script that has just run, from which that of its next run is estimated.
fn note_work(engine: &mut Engine, digest: ScriptDigest) {
    let channel = &engine.scripts.eval_vm().channel;
    // An instruction of Lua takes about one step.
    let steps = u64::from(channel.instructions.get()) + channel.call.borrow().steps as u64;
    if let Some(confinement) = &mut engine.confinement {
        confinement.script_runs.push((digest, steps));
    } else if let Some(script) = engine.scripts.cached.get_mut(&digest) {
        script.track_record.note_run(steps);
    }
}

pub(super) fn load(context: &mut Context<'_>) -> CommandResult {
    let digest = context.engine.cache_script(context.arg(2), true)?;
    context.reply.bulk_str(&digest.to_string());
    Ok(())
}

pub(super) fn exists(context: &mut Context<'_>) -> CommandResult {
    context.reply.array(context.args.len() - 2);
    for text in context.args.iter().skip(2) {
        let known = ScriptDigest::parse(text)
            .is_some_and(|digest| context.engine.scripts.cached.contains_key(&digest));
        context.reply.integer(i64::from(known));
    }
    Ok(())
}

pub(super) fn show(context: &mut Context<'_>) -> CommandResult {
    let digest = ScriptDigest::parse(context.arg(2)).ok_or(NO_SCRIPT)?;
    let script = context.engine.scripts.cached.get(&digest).ok_or(NO_SCRIPT)?;
    context.reply.bulk(&script.text);
    Ok(())
}

pub(super) fn flush(context: &mut Context<'_>) -> CommandResult {
    if !is_flush_mode(context.args.skip(2)) {
        return Err(CommandError::line("ERR SCRIPT FLUSH only support SYNC|ASYNC option"));
    }
    context.engine.scripts.forget_all();
    context.reply.ok();
    Ok(())
}

/// The script ends with an error when it is resumed.
pub(super) fn kill(context: &mut Context<'_>) -> CommandResult {
    kill_running(context, VmKind::Eval, "ERR Script killed by user with SCRIPT KILL.")
}

pub(crate) fn kill_running(
    context: &mut Context<'_>,
    vm_kind: VmKind,
    reason: &'static str,
) -> CommandResult {
    let busy = context.engine.scripts.busy_error();
    let Some(run) = context.engine.scripts.active.as_mut() else {
        return Err(CommandError::line(NOT_BUSY));
    };
    if run.vm_kind != vm_kind {
        return Err(busy);
    }
    if run.wrote {
        return Err(CommandError::line(UNKILLABLE));
    }
    run.kill = Some(reason);
    context.reply.ok();
    Ok(())
}

/// There is no debugger, so only NO is accepted.
pub(super) fn debug(context: &mut Context<'_>) -> CommandResult {
    let mode = context.arg(2).to_ascii_lowercase();
    match mode.as_slice() {
        b"no" => context.reply.ok(),
        b"yes" | b"sync" => {
            return Err(CommandError::line("ERR the Lua debugger is not part of this server"));
        }
        _ => return Err(CommandError::line("ERR Use SCRIPT DEBUG YES/SYNC/NO")),
    }
    Ok(())
}
