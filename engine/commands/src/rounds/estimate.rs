//! Estimates how much work another thread would take off the command thread, and finds what a request needs for that.

use squall_resp::{Args, OwnedArgs};
use squall_store::parse_i64;

use crate::request::Request;
use crate::state::scripts::ScriptDigest;
use crate::table::{Call, Flag, Operands, Row, Workload};
use crate::{ClientId, Engine, Session};

const STEPS_PER_COMMAND: u64 = 10;
const STEPS_PER_ARGUMENT: u64 = 10;
/// An argument of a command that places members in a sorted set, or removes them.
const STEPS_PER_SORTED_ARGUMENT: u64 = 30;
/// Writing an element into a reply.
const STEPS_PER_ELEMENT: u64 = 3;
const VALUE_BYTES_PER_STEP: u64 = 8;
const TEXT_BYTES_PER_STEP: u64 = 2;
/// What lending a key and taking it back costs the command thread.
const STEPS_PER_LENT_KEY: u64 = 60;
/// A longer request is not copied for a round.
const REQUEST_BYTES_MAX: usize = 256 << 10;

/// A request that has been set aside for a round.
#[derive(Clone)]
pub(super) struct HeavyRequest {
    pub client: ClientId,
    pub db: usize,
    pub row: &'static Row,
    pub args: OwnedArgs,
    /// The keys of all its commands, sorted, and each once.
    pub keys: OwnedArgs,
    pub scripts: Vec<ScriptDigest>,
    pub steps: u64,
}

impl HeavyRequest {
    /// Returns `None` if the request is too long, is renamed, or has arguments in which its keys cannot be found.
    pub fn of(engine: &Engine, session: &Session, args: Args<'_>, steps: u64) -> Option<HeavyRequest> {
        if args.span_bytes() > REQUEST_BYTES_MAX || engine.command_renames.renamed_request(args).is_some() {
            return None;
        }
        let row = engine.table.row_of(args)?;
        let mut keys = Vec::new();
        let mut scripts = Vec::new();
        for call in Request::new(engine.table, Call::new(row, args), session).calls() {
            keys.extend(call.row.command.find_keys(call.args)?.iter().map(|key| call.args.at(key.index)));
            scripts.extend(script_of(call.row, call.args));
        }
        keys.sort_unstable();
        keys.dedup();
        let keys = OwnedArgs::from_slices(&keys);
        Some(HeavyRequest {
            client: session.id,
            db: session.db,
            row,
            args: OwnedArgs::from_args(args),
            keys,
            scripts,
            steps,
        })
    }
}

/// The steps that the command thread saves by lending a request, or `None` if that cannot run on lent keys.
#[inline]
pub(super) fn steps_of_request(engine: &Engine, session: &Session, args: Args<'_>) -> Option<u64> {
    let row = engine.table.row_of(args)?;
    let Some(transaction) = &session.transaction else {
        let steps = steps_of_command(engine, session.db, row, args)?;
        // A slow read has a better way to another thread, on which no other request waits for it.
        let may_be_slow_read = steps / STEPS_PER_ELEMENT >= u64::from(engine.config.slow_read_elements_min)
            && row.command.flags.has(Flag::ReadOnly)
            && row.lending.is_some();
        return (!may_be_slow_read).then_some(steps);
    };
    if !row.command.flags.has(Flag::RunsTransaction) || transaction.is_aborted {
        return None;
    }
    let mut steps = 0;
    let mut lending_steps = 0;
    let mut last_key = None;
    for args in transaction.queued.iter().map(OwnedArgs::as_args) {
        steps += steps_of_command(engine, session.db, engine.table.row_of(args)?, args)?;
        // Counting the keys exactly would slow down the many transactions that are not heavy.
        if std::mem::replace(&mut last_key, args.get(1)) != args.get(1) {
            lending_steps += STEPS_PER_LENT_KEY;
        }
    }
    Some(steps.saturating_sub(lending_steps))
}

#[inline]
fn steps_of_command(engine: &Engine, db: usize, row: &'static Row, args: Args<'_>) -> Option<u64> {
    let Some(lending) = row.lending else { return steps_of_script(engine, script_of(row, args)?) };
    if !lending.is_possible(engine.config.maxmemory_bytes != 0) {
        return None;
    }
    let of_value = |key| engine.data.expanded_key_bytes(db, key) as u64 / VALUE_BYTES_PER_STEP;
    let steps = match lending.workload {
        Workload::Arguments => args.len() as u64 * STEPS_PER_ARGUMENT,
        Workload::SortedMembers => args.len() as u64 * STEPS_PER_SORTED_ARGUMENT,
        Workload::Keys => 0,
        Workload::Text => args.span_bytes() as u64 / TEXT_BYTES_PER_STEP,
        Workload::Values if lending.has_one_key => of_value(args.at(1)),
        Workload::Values => Call::new(row, args).key_names().map(of_value).sum(),
        Workload::SmallestValue => {
            // The destination of a write is replaced without being read.
            let destination = row.command.flags.has(Flag::Write).then(|| args.at(1));
            let call = Call::new(row, args);
            let sources = call.key_names().filter(|key| Some(*key) != destination);
            sources.map(of_value).min().unwrap_or(0)
        }
        Workload::Range => range_len(args).saturating_mul(STEPS_PER_ELEMENT).min(of_value(args.at(1))),
    };
    Some(STEPS_PER_COMMAND + steps)
}

/// The expected work of a script, or `None` if it has to run on the command thread.
pub(super) fn steps_of_script(engine: &Engine, digest: ScriptDigest) -> Option<u64> {
    if engine.scripts.has_json_settings() || engine.scripts.may_call_any {
        return None;
    }
    engine.scripts.cached.get(&digest)?.track_record.expected_steps()
}

/// The script of EVAL or EVALSHA. Functions are not lent, because their libraries keep state between calls.
fn script_of(row: &Row, args: Args<'_>) -> Option<ScriptDigest> {
    match row.command.operands {
        Operands::Script => Some(ScriptDigest::of(args.at(1))),
        Operands::ScriptDigest => ScriptDigest::parse(args.at(1)),
        _ => None,
    }
}

/// The most elements that lie between the indexes of `key start stop`.
fn range_len(args: Args<'_>) -> u64 {
    match parse_i64(args.at(2)).zip(parse_i64(args.at(3))) {
        Some((start, stop)) if (start < 0) == (stop < 0) => start.abs_diff(stop),
        Some(_) => u64::MAX,
        // The range is one of scores or names, and only the command itself finds its size.
        None => 0,
    }
}
