//! Cached scripts, libraries of functions, their Lua VMs, and the script that is running.
//!
//! - `vm`: Lua, its libraries and its memory limit; `prelude.lua`: the part of the sandbox that is written in Lua;
//! - `coroutine`: a script with its own stack; `channel`: what it and the engine tell each other;
//! - `api`: the table `redis`, and `register` its function for a `library`; cjson and the like are in `squall-lua`;
//! - `from_reply`, `to_reply`: convert replies to values and back; `flags`: `#!lua flags=...`;
//! - `track_record`: whether a script is worth another thread; `globals`: whether a library needs Valkey's table `server`.
//!
//! The VM is Lua 5.1 and not LuaJIT. With LuaJIT 2.1 the order of `pairs` differs between runs, also without its compiler, so one
//! seed would give two traces. Its compiled code calls no count hook, so SCRIPT KILL could not end a loop. There is little to gain:
//! the VM takes at most a quarter of a small script's time.

pub(crate) mod api;
pub(crate) mod channel;
pub(crate) mod coroutine;
pub(crate) mod flags;
mod from_reply;
pub(crate) mod globals;
pub(crate) mod library;
mod random;
mod register;
mod to_reply;
mod track_record;
pub(crate) mod vm;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::rc::Rc;

use bytes::Bytes;
use squall_base::allocation::{allocation_bytes, arc_bytes, btree_bytes};
use squall_clock::{Mono, Nanos, Now};
use squall_dataset::propagation::PropagationMode;
use squall_resp::{Args, OwnedArgs};
use squall_store::Slot;

use self::channel::{StoredFunction, VmKind};
use self::coroutine::ScriptCoroutine;
use self::flags::{NO_WRITES, ScriptFlags, read_shebang};
use self::library::Libraries;
use self::track_record::TrackRecord;
use self::vm::{Vm, compiled_bytes};
use crate::state::field_sets::FieldSets;
use crate::state::transaction_budget::Ceiling;
use crate::table::{Operands, Row};
use crate::{ClientId, CommandError, Dataset, ProcessInfo, Role};

/// The duration of a time slice in simulation, where computing takes no time: the next slice is due after it.
pub(crate) const SLICE: Nanos = Nanos::from_millis(1);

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
    pub(crate) name: Rc<str>,
    pub(crate) text: Bytes,
    pub(crate) track_record: TrackRecord,
    pub(crate) function: StoredFunction,
    pub(crate) flags: ScriptFlags,
    pub(crate) one_line: bool,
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
    pub(crate) cached: BTreeMap<ScriptDigest, Script>,
    /// Scripts that were only added by EVAL, oldest first.
    eval_only: VecDeque<ScriptDigest>,
    evicted: u64,
    /// The memory of the cached scripts.
    pub(crate) cached_bytes: usize,
    pub libraries: Libraries,
    pub(crate) active: Option<ActiveScript>,
    pub(crate) coroutine: Option<ScriptCoroutine>,
    /// The command of the last script. The next one uses its memory.
    pub(crate) spare_command: Option<Rc<OwnedArgs>>,
    /// DEBUG SET-DISABLE-DENY-SCRIPTS: scripts may call commands that are not made for them.
    pub(crate) may_call_any: bool,
}

impl Scripts {
    pub fn text_of(&self, digest: ScriptDigest) -> Option<&[u8]> {
        self.cached.get(&digest).map(|script| &script.text[..])
    }

    pub(crate) fn eval_vm(&mut self) -> &mut Vm {
        self.eval.get_or_insert_with(|| Vm::new(VmKind::Eval))
    }

    /// Whether a script may have changed the settings of `cjson`, which the VMs of other threads would lack.
    pub(crate) fn has_json_settings(&self) -> bool {
        self.eval.as_ref().is_some_and(|vm| vm.channel.has_json_settings.get())
    }

    pub(crate) fn vm(&mut self, kind: VmKind) -> &mut Vm {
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

    /// Compiles a script and adds it to the cache. Fails with the message of the compiler.
    pub(crate) fn cache(
        &mut self,
        digest: ScriptDigest,
        text: &[u8],
        kept: bool,
    ) -> Result<ScriptDigest, CommandError> {
        if let Some(script) = self.cached.get_mut(&digest) {
            if kept && !script.is_loaded {
                script.is_loaded = true;
                self.eval_only.retain(|other| *other != digest);
            }
            return Ok(digest);
        }
        let (flags, code) = flags::read_shebang(text)?;
        let refusal = |message: Vec<u8>| {
            CommandError::Bytes([b"ERR Error compiling script (new function): ", message.as_slice()].concat())
        };
        let function = self.eval_vm().compile(&code, "@user_script").map_err(refusal)?;
        let one_line = !text.contains(&b'\n');
        let name: std::rc::Rc<str> = digest.to_string().into();
        let heap_bytes = arc_bytes(name.len()) + allocation_bytes(text.len()) + compiled_bytes(&function);
        let function = self.eval_vm().store(function).map_err(refusal)?;
        self.cached_bytes += heap_bytes;
        self.cached.insert(
            digest,
            Script {
                name,
                text: Bytes::copy_from_slice(text),
                track_record: TrackRecord::default(),
                function,
                flags,
                one_line,
                is_loaded: kept,
                heap_bytes,
            },
        );
        if !kept {
            self.eval_only.push_back(digest);
        }
        while self.eval_only.len() > EVALUATED_MAX {
            let oldest = self.eval_only.pop_front().expect("one at least");
            self.cached_bytes -= self.cached.remove(&oldest).map_or(0, |script| script.heap_bytes);
            self.eval_vm().release_dropped();
            self.evicted += 1;
        }
        Ok(digest)
    }

    /// Removes all scripts, and their VM.
    pub(crate) fn forget_all(&mut self) {
        self.cached.clear();
        self.cached_bytes = 0;
        self.eval_only.clear();
        self.eval = None;
    }

    /// Whether a script waits for its next time slice.
    #[inline]
    pub fn is_suspended(&self) -> bool {
        self.active.as_ref().is_some_and(|script| script.suspended)
    }

    /// The client of the suspended script.
    pub fn suspended_client(&self) -> Option<ClientId> {
        self.active.as_ref().filter(|script| script.suspended).map(|script| script.client)
    }

    /// When the next time slice is due. On a real machine the last one has taken its time already, and waiting would only
    /// leave the server idle.
    #[inline]
    pub fn next_slice(&self, process: &ProcessInfo) -> Option<Mono> {
        let script = self.active.as_ref().filter(|script| script.suspended)?;
        Some(script.last_slice.mono + if process.takes_time_to_compute() { Nanos::ZERO } else { SLICE })
    }

    /// Completes the current command when the script ends.
    pub(crate) fn defer_command_end(&mut self, running_command: RunningCommand, args: Args<'_>) {
        let script = self.active.as_mut().expect("a script is suspended");
        script.frames.push((running_command, OwnedArgs::from_args(args)));
    }

    /// Continues EXEC after the script.
    pub(crate) fn defer_transaction(&mut self, rest: std::vec::IntoIter<OwnedArgs>) {
        self.active.as_mut().expect("a script is suspended").transaction = Some(rest);
    }

    /// Whether the suspended script has run longer than `busy-reply-threshold`.
    pub fn exceeds_busy_threshold(&self, data: &Dataset) -> bool {
        self.active.as_ref().is_some_and(|script| {
            script.suspended
                && data.now.mono.since(script.started.mono)
                    >= Nanos::from_millis(data.config.busy_reply_threshold_ms)
        })
    }

    /// Whether ending the active script now would leave nothing half done. At a primary, the transaction around a
    /// script may write even if the script does not.
    pub fn is_stoppable(&self, role: Role) -> bool {
        self.active
            .as_ref()
            .is_some_and(|script| !script.wrote && (script.transaction.is_none() || role == Role::Replica))
    }

    /// Makes the active script end with this error in its next slice, if it [is stoppable](Self::is_stoppable).
    pub fn stop(&mut self, role: Role, error: &'static str) {
        if self.is_stoppable(role)
            && let Some(script) = &mut self.active
        {
            script.kill = Some(error);
        }
    }

    /// The error for other clients while a script is suspended.
    pub(crate) fn busy_error(&self) -> CommandError {
        let kill = match self.active.as_ref().map(|script| script.vm_kind) {
            Some(VmKind::Functions) => "FUNCTION KILL",
            _ => "SCRIPT KILL",
        };
        CommandError::line(format!(
            "BUSY Redis is busy running a script. You can only call {kill} or SHUTDOWN NOSAVE."
        ))
    }

    /// Whether a request runs a script or a function with the flag `no-writes`.
    pub(crate) fn runs_without_writes(&self, row: &Row, args: Args<'_>) -> bool {
        let flags = match row.command.operands {
            Operands::Script => read_shebang(args.at(1)).ok().map(|(flags, _)| flags),
            Operands::ScriptDigest => ScriptDigest::parse(args.at(1))
                .and_then(|digest| self.cached.get(&digest))
                .map(|script| script.flags),
            Operands::Function => self.libraries.function(args.at(1)).map(|function| function.flags),
            _ => None,
        };
        flags.is_some_and(|flags| flags.has(NO_WRITES))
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

/// The script that is running or suspended.
pub(crate) struct ActiveScript {
    pub client: ClientId,
    pub vm_kind: VmKind,
    /// The script's digest, or the function's name.
    pub name: Rc<str>,
    /// The command that started it, for FUNCTION STATS.
    pub command: Rc<OwnedArgs>,
    pub started: Now,
    pub flags: flags::ScriptFlags,
    /// Whether the dataset exceeded `maxmemory` when the script started. Commands that add data are then
    /// rejected.
    pub out_of_memory: bool,
    pub(crate) ceiling: Ceiling,
    /// The script has called a write command, so it can no longer be killed.
    pub wrote: bool,
    pub kill: Option<&'static str>,
    /// The database selected by the script. SELECT in a script does not affect its client.
    pub db: usize,
    /// Nor does it share those of HIMPORT with its client.
    pub(crate) field_sets: FieldSets,
    /// In a cluster: the slot of the keys accessed so far, and whether the client sent ASKING.
    pub(crate) slot: Option<Slot>,
    pub(crate) asking: bool,
    /// The turn of the latest slice.
    pub(crate) last_slice: Now,
    /// The commands that complete with the script: the one that started it, and possibly EXEC.
    pub(crate) frames: Vec<(RunningCommand, OwnedArgs)>,
    /// The remaining commands of the transaction.
    pub(crate) transaction: Option<std::vec::IntoIter<OwnedArgs>>,
    pub(crate) suspended: bool,
}

/// A command that has begun and is not finished.
pub(crate) struct RunningCommand {
    pub(crate) row: &'static Row,
    pub(crate) dirty_before: u64,
    /// Length of the client's output when the command began.
    pub(crate) output_len_before: usize,
    pub(crate) outer_propagation: (PropagationMode, usize),
    pub(crate) started: Option<(fn() -> Mono, Mono)>,
}
