//! The scripting family: EVAL and its variants, SCRIPT, and the Lua VM. Function libraries also use this VM,
//! but are the family `functions`.
//!
//! - `vm`: Lua, its libraries and its memory limit; `prelude.lua`: the part of the sandbox that is written in
//!   Lua;
//! - `coroutine`: a script with its own stack; `execution`: handles its requests and time slices;
//! - `api`: the table `redis`; cjson and the other libraries are in `squall-lua`;
//! - `from_reply`, `to_reply`: convert replies to values and back; `flags`: `#!lua flags=...`;
//! - `eval`: the commands and the cache of scripts.
//!
//! Scripts are not propagated to replicas or the append-only file. The commands that changed something are,
//! as one group. Specified by Redis's documentation of its Lua API; the tests compare with a running Redis.
//!
//! The VM is Lua 5.1 and not LuaJIT. With LuaJIT 2.1 the order of `pairs` differs between runs, also without its compiler, so one
//! seed would give two traces. Its compiled code calls no count hook, so SCRIPT KILL could not end a loop. There is little to gain:
//! the VM takes at most a quarter of a small script's time.

mod api;
pub(crate) mod coroutine;
mod eval;
pub(crate) mod execution;
pub(crate) mod flags;
mod from_reply;
mod random;
mod to_reply;
pub(crate) mod vm;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::rc::Rc;

use mlua::Function;
use squall_base::allocation::btree_bytes;
use squall_resp::{Args, OwnedArgs};

use crate::functions::Libraries;
use crate::process_info::ProcessInfo;
use crate::shared::changes::{flush_scripts, load_script};
use crate::table::{
    Argument, Category, Command, Flag, FoundKey, Group, KeyFlag, KeyFlags, KeySpec, Operands,
};
use crate::{Context, command_info};
use vm::{Vm, VmKind};

pub(crate) use coroutine::ScriptCoroutine;
pub(crate) use eval::kill_running;
pub(crate) use execution::ActiveScript;
pub(crate) use execution::ScriptSpec;
pub(crate) use flags::ScriptFlags;

const SCRIPTING: &[Category] = &[Category::Scripting];
const RUN: &[Flag] = &[Flag::NoScript, Flag::Stale, Flag::SkipMonitor, Flag::NoMandatoryKeys];
const RUN_READ_ONLY: &[Flag] =
    &[Flag::NoScript, Flag::Stale, Flag::SkipMonitor, Flag::ReadOnly, Flag::NoMandatoryKeys];
const WRITTEN_KEYS: &[KeySpec] = &[KeySpec::keynum(2, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])
    .notes("The script may do anything to them.")];
const READ_KEYS: &[KeySpec] = &[KeySpec::keynum(2, &[KeyFlag::Ro, KeyFlag::Access])];

pub(crate) const fn runs(name: &'static str, handler: crate::context::ServerHandler) -> Command {
    Command::new(name, -3, handler)
        .group(Group::Scripting)
        .flags(RUN)
        .acl(SCRIPTING)
        .keys(WRITTEN_KEYS)
        .key_finder(keys_for_writing)
        .complexity("Depends on what is executed.")
}

pub(crate) const fn runs_read_only(name: &'static str, handler: crate::context::ServerHandler) -> Command {
    Command::new(name, -3, handler)
        .group(Group::Scripting)
        .flags(RUN_READ_ONLY)
        .acl(SCRIPTING)
        .keys(READ_KEYS)
        .key_finder(keys_for_reading)
        .complexity("Depends on what is executed.")
}

pub(crate) const ARGUMENTS_TAIL: [Argument; 3] = [
    Argument::integer("numkeys"),
    Argument::key("key", 0).optional().multiple(),
    Argument::string("arg").optional().multiple(),
];

const BY_TEXT: &[Argument] =
    &[Argument::string("script"), ARGUMENTS_TAIL[0], ARGUMENTS_TAIL[1], ARGUMENTS_TAIL[2]];
const BY_DIGEST: &[Argument] =
    &[Argument::string("sha1"), ARGUMENTS_TAIL[0], ARGUMENTS_TAIL[1], ARGUMENTS_TAIL[2]];

pub const COMMANDS: &[Command] = &[
    runs("eval", eval::eval)
        .since("2.6.0")
        .summary("Executes a script.")
        .arguments(BY_TEXT)
        .operands(Operands::Script),
    runs_read_only("eval_ro", eval::eval)
        .since("7.0.0")
        .summary("Executes a read-only script.")
        .arguments(BY_TEXT),
    runs("evalsha", eval::evalsha)
        .since("2.6.0")
        .summary("Executes a cached script by its SHA-1 digest.")
        .arguments(BY_DIGEST)
        .operands(Operands::ScriptDigest),
    runs_read_only("evalsha_ro", eval::evalsha)
        .since("7.0.0")
        .summary("Executes a cached read-only script by its SHA-1 digest.")
        .arguments(BY_DIGEST),
    Command::container("script", SUBCOMMANDS)
        .group(Group::Scripting)
        .since("2.6.0")
        .summary("The script cache."),
];

const fn script(name: &'static str, arity: i32, handler: crate::context::ServerHandler) -> Command {
    Command::new(name, arity, handler).group(Group::Scripting).flags(&[Flag::NoScript]).acl(SCRIPTING)
}

const FLUSH_MODE: &[Argument] =
    &[Argument::one_of("flush-type", &[Argument::keyword("ASYNC"), Argument::keyword("SYNC")])
        .since("6.2.0")
        .optional()];
const DEBUG_MODE: &[Argument] = &[Argument::one_of(
    "mode",
    &[Argument::keyword("YES"), Argument::keyword("SYNC"), Argument::keyword("NO")],
)];
const ALL_NODES: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

const SUBCOMMANDS: &[Command] = &[
    script("debug", 3, eval::debug)
        .since("3.2.0")
        .summary("Sets the debug mode for the scripts of this connection.")
        .arguments(DEBUG_MODE),
    script("exists", -3, eval::exists)
        .since("2.6.0")
        .complexity("O(N) where N is the number of digests.")
        .tips(&["request_policy:all_shards", "response_policy:agg_logical_and"])
        .summary("Returns whether scripts are in the cache.")
        .arguments(&[Argument::string("sha1").multiple()]),
    script("flush", -2, |context| flush_scripts(context, eval::flush))
        .since("2.6.0")
        .complexity("O(N) where N is the number of scripts.")
        .tips(ALL_NODES)
        .history(&[("6.2.0", "Added the `ASYNC` and `SYNC` flushing mode modifiers.")])
        .summary("Removes all scripts from the cache.")
        .arguments(FLUSH_MODE),
    script("help", 2, command_info::help)
        .flags(&[Flag::Loading, Flag::Stale])
        .since("5.0.0")
        .summary("Describes the subcommands."),
    script("kill", 2, eval::kill)
        .flags(&[Flag::NoScript, Flag::AllowBusy])
        .since("2.6.0")
        .tips(&["request_policy:all_shards", "response_policy:one_succeeded"])
        .summary("Stops the running script, if it has not written."),
    script("load", 3, |context| load_script(context, eval::load))
        .flags(&[Flag::NoScript, Flag::Stale])
        .since("2.6.0")
        .complexity("O(N) where N is the length of the script.")
        .tips(ALL_NODES)
        .summary("Adds a script to the cache.")
        .arguments(&[Argument::string("script")]),
    script("show", 3, eval::show)
        .flags(&[Flag::NoScript, Flag::Stale])
        .since("8.0.0")
        .summary("Returns the text of a cached script.")
        .arguments(&[Argument::string("sha1")]),
];

/// The SHA-1 digest of a script, by which EVALSHA names it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ScriptDigest([u8; 20]);

impl ScriptDigest {
    pub fn of(text: &[u8]) -> ScriptDigest {
        use sha1::Digest as _;
        ScriptDigest(sha1::Sha1::digest(text).into())
    }

    /// Parses 40 hexadecimal digits in upper or lower case.
    pub fn parse(text: &[u8]) -> Option<ScriptDigest> {
        let text: &[u8; 40] = text.try_into().ok()?;
        // Without a branch for each digit, which no processor could predict.
        let is_valid = text.iter().fold(true, |is_valid, digit| is_valid & digit.is_ascii_hexdigit());
        let value = |digit: u8| (digit & 0xf) + 9 * (digit >> 6);
        is_valid.then(|| {
            ScriptDigest(std::array::from_fn(|at| value(text[2 * at]) << 4 | value(text[2 * at + 1])))
        })
    }
}

impl fmt::Display for ScriptDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
        let digits = self.0.map(|byte| [digit(byte >> 4), digit(byte & 15)]);
        f.write_str(std::str::from_utf8(digits.as_flattened()).expect("these are ASCII"))
    }
}

/// A cached script.
pub(crate) struct Script {
    /// Its digest, as errors name it.
    name: Rc<str>,
    text: Vec<u8>,
    function: Function,
    flags: ScriptFlags,
    one_line: bool,
    /// Added by SCRIPT LOAD and therefore kept until SCRIPT FLUSH.
    is_loaded: bool,
    heap_bytes: usize,
}

/// Maximum number of cached scripts that were only added by EVAL. The oldest ones are removed.
const EVALUATED_MAX: usize = 500;

/// Cached scripts, function libraries, and their VMs.
#[derive(Default)]
pub struct Scripts {
    /// The VM for EVAL, created on first use.
    eval: Option<Vm>,
    cached: BTreeMap<ScriptDigest, Script>,
    /// Scripts that were only added by EVAL, oldest first.
    eval_only: VecDeque<ScriptDigest>,
    evicted: u64,
    /// The memory of the cached scripts.
    cached_bytes: usize,
    pub(crate) libraries: Libraries,
    pub(crate) active: Option<ActiveScript>,
    pub(crate) coroutine: Option<ScriptCoroutine>,
    /// The command of the last script. The next one uses its memory.
    spare_command: Option<Rc<OwnedArgs>>,
    /// DEBUG SET-DISABLE-DENY-SCRIPTS: scripts may call commands that are not made for them.
    pub(crate) may_call_any: bool,
}

impl Scripts {
    pub fn text_of(&self, digest: ScriptDigest) -> Option<&[u8]> {
        self.cached.get(&digest).map(|script| script.text.as_slice())
    }

    fn eval_vm(&mut self) -> &mut Vm {
        self.eval.get_or_insert_with(|| Vm::new(VmKind::Eval))
    }

    fn vm(&mut self, kind: VmKind) -> &mut Vm {
        match kind {
            VmKind::Eval => self.eval_vm(),
            VmKind::Functions => self.libraries.vm(),
        }
    }

    /// The memory of the cached scripts and of the libraries, without the values that they have made.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        self.cached_bytes
            + btree_bytes::<ScriptDigest, Script>(self.cached.len())
            + self.libraries.heap_bytes()
    }

    /// The number of scripts removed because of the limit.
    pub fn evicted(&self) -> u64 {
        self.evicted
    }

    /// For INFO: the number of cached scripts, and the memory of their texts and of the VMs.
    pub fn stats(&self, process: &ProcessInfo) -> ScriptStats {
        let reported = |bytes: usize| if process.reports_lua_memory { bytes } else { 0 };
        ScriptStats {
            scripts: self.cached.len(),
            text_bytes: self.cached.values().map(|script| script.text.len()).sum(),
            eval_vm_bytes: reported(self.eval.as_ref().map_or(0, Vm::used_bytes)),
            functions_vm_bytes: reported(self.libraries.vm_bytes()),
            functions: self.libraries.functions(),
            libraries: self.libraries.len(),
            functions_text_bytes: self.libraries.text_bytes(),
        }
    }
}

/// Statistics for INFO and MEMORY STATS.
#[derive(Clone, Copy, Default, Debug)]
pub struct ScriptStats {
    pub scripts: usize,
    pub text_bytes: usize,
    pub eval_vm_bytes: usize,
    pub functions_vm_bytes: usize,
    pub functions: usize,
    pub libraries: usize,
    pub functions_text_bytes: usize,
}

/// Parses the number of keys and checks that the request has this many.
pub(crate) fn keys_len(
    context: &Context<'_>,
    not_a_number: &'static str,
) -> Result<usize, crate::CommandError> {
    let count = squall_store::parse_i64(context.arg(2)).ok_or(crate::CommandError::line(not_a_number))?;
    if count < 0 {
        return Err(crate::CommandError::line("ERR Number of keys can't be negative"));
    }
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    if count > context.args.len() - 3 {
        return Err(crate::CommandError::line("ERR Number of keys can't be greater than number of args"));
    }
    Ok(count)
}

fn keys_for_writing(args: Args<'_>) -> Option<Vec<FoundKey>> {
    keys(args, KeyFlags::of(&[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update]))
}

fn keys_for_reading(args: Args<'_>) -> Option<Vec<FoundKey>> {
    keys(args, KeyFlags::of(&[KeyFlag::Ro, KeyFlag::Access]))
}

/// The keys in `script numkeys key ...`.
fn keys(args: Args<'_>, flags: KeyFlags) -> Option<Vec<FoundKey>> {
    let count = args.get(2).and_then(squall_store::parse_i64)?;
    let count = usize::try_from(count).ok().filter(|&count| count <= args.len() - 3)?;
    Some((3..3 + count).map(|index| FoundKey { index, flags }).collect())
}
