//! What a script and the engine tell each other.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use mlua::{Function, Lua, RegistryKey};
use squall_base::budget::Budget;
use squall_lua::errors::{Failure, LuaError};
use squall_lua::{KeptFunction, MEMORY_BYTES_MAX, ScopedFn, Stack, function};
use squall_resp::{Output, OwnedArgs, Protocol};

use super::flags::ScriptFlags;
use super::random::Rand48;
use crate::LogLevel;

/// Garbage is collected beforehand where more than this would be in use.
pub(super) const RELAXED_BYTES_MAX: usize = MEMORY_BYTES_MAX / 2;
/// With less room than this, looking for garbage again is not worth the time.
const ROOM_BYTES_MIN: usize = MEMORY_BYTES_MAX / 16;

/// The error that ends an abandoned script. No client gets it.
pub(crate) const ABANDONED: &str = "ERR the script needs the command thread";

/// Scripts and function libraries have separate VMs with different `redis` tables.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum VmKind {
    Eval,
    Functions,
}

/// Whether a script has failed. If not, [`ScriptChannel::reply`] has its reply.
pub(crate) type Ended = Result<(), Failure>;

/// The command that has called a script, and how many of its arguments are keys.
pub(crate) type Arguments = (Rc<OwnedArgs>, usize);

/// A function in the registry of its VM. An [`mlua::Function`] would take a place on a stack of Lua, which has only 8,000.
pub(crate) type StoredFunction = Rc<RegistryKey>;

/// A function to call, and its arguments.
pub(crate) struct Job {
    pub(super) function: StoredFunction,
    pub(super) arguments: Option<Arguments>,
    /// The protocol of the client that reads the reply.
    pub(super) client: Protocol,
}

pub(crate) struct LibraryFunction<Callback = StoredFunction> {
    pub callback: Callback,
    pub flags: ScriptFlags,
    pub description: Option<Vec<u8>>,
}

/// The functions registered so far by a library that is being loaded.
pub(crate) type LoadingLibrary = BTreeMap<Vec<u8>, LibraryFunction<KeptFunction>>;

/// What a script requests from the engine, besides commands.
pub(crate) enum ScriptRequest {
    /// `redis.acl_check_cmd`
    Permission(OwnedArgs),
    Log(LogLevel, Vec<u8>),
    /// The time slice is over.
    Pause,
}

/// `redis.call`, on its way to the engine and back.
#[derive(Default)]
pub(crate) struct ScriptCall {
    pub request: OwnedArgs,
    pub protocol: Protocol,
    /// Whether the effects are propagated.
    pub recorded: bool,
    pub reply: Output,
    /// The counted work of the script's commands since they last ended a time slice.
    pub steps: usize,
}

/// The engine's response to a request.
pub(crate) enum EngineResponse {
    /// Whether the user may execute the command. `None` if it does not exist.
    Permission(Option<bool>),
    GoOn,
    /// The script must end with this error.
    Kill(&'static str),
}

/// Passes requests and responses between a script and the engine, and holds the state of the current script.
pub(crate) struct ScriptChannel {
    /// The script to run when the runner is resumed.
    pub job: RefCell<Option<Job>>,
    /// The outcome of the script that has ended.
    pub ended: RefCell<Option<Ended>>,
    /// Its reply, if it has not failed.
    pub reply: RefCell<Output>,
    /// Limits what leaves the VM at one time, where one string may stand many times: arguments, or the reply.
    pub budget: RefCell<Budget>,
    /// The latest call. The next one uses its buffers.
    pub call: RefCell<ScriptCall>,
    /// The script is suspended until `call` has its reply.
    pub is_calling: Cell<bool>,
    pub ask: RefCell<Option<ScriptRequest>>,
    pub answer: RefCell<Option<EngineResponse>>,
    /// Suspends the running script.
    pub suspender: ScopedFn,
    /// A script has begun and not ended.
    pub is_running: Cell<bool>,
    /// Set when the script fails.
    pub failure: RefCell<Option<Failure>>,
    /// Whether the script of EVAL has only one line.
    pub one_line: Cell<bool>,
    /// Set when the script was killed. Further requests fail at once.
    pub killed: Cell<Option<&'static str>>,
    /// `redis.setresp`
    pub protocol: Cell<Protocol>,
    /// `redis.set_repl`: whether effects are propagated.
    pub recorded: Cell<bool>,
    pub random: Cell<Rand48>,
    /// The time in seconds for `os.clock`, constant within a time slice.
    pub clock_s: Cell<f64>,
    /// Set when a script has called `collectgarbage`, which may have stopped the garbage collector.
    pub touched_collector: Cell<bool>,
    /// The instructions of the current script, as far as the hook has counted them, and the steps of its library calls.
    pub instructions: Cell<u32>,
    /// The steps of library calls since they last ended a time slice.
    pub library_steps: Cell<u32>,
    /// Whether this VM runs scripts on lent keys, and whether it has had to give one up.
    pub is_confined: Cell<bool>,
    pub is_abandoned: Cell<bool>,
    /// Set for good when a script has used a setting of `cjson`.
    pub has_json_settings: Cell<bool>,
    /// The library that is being loaded.
    pub loading_library: RefCell<Option<LoadingLibrary>>,
    /// Garbage is collected before more memory than this is in use.
    pub(super) collects_above_bytes: Cell<usize>,
}

impl ScriptChannel {
    /// Suspends the script until the engine has handled the request.
    pub fn ask(&self, ask: ScriptRequest) -> mlua::Result<EngineResponse> {
        self.require_command_thread();
        self.check_alive()?;
        *self.ask.borrow_mut() = Some(ask);
        self.suspend().inspect_err(|_| drop(self.ask.take()))?;
        self.take_response()
    }

    #[inline]
    pub fn suspend(&self) -> mlua::Result<()> {
        if self.suspender.call() { Ok(()) } else { Err(LuaError::line(b"ERR no script is running").into()) }
    }

    /// Notes that the script needs something that only the command thread has, such as the state of its VM. On lent
    /// keys, the script then ends like a killed one, which `pcall` cannot prevent.
    pub fn require_command_thread(&self) {
        if self.is_confined.get() {
            self.is_abandoned.set(true);
            self.killed.set(Some(ABANDONED));
        }
    }

    /// Fails if the script was killed.
    #[inline]
    pub fn check_alive(&self) -> mlua::Result<()> {
        self.killed.get().map_or(Ok(()), |reason| Err(LuaError::line(reason.as_bytes()).into()))
    }

    fn take_response(&self) -> mlua::Result<EngineResponse> {
        match self.answer.borrow_mut().take().expect("a resumed script has a response") {
            EngineResponse::Kill(reason) => {
                self.killed.set(Some(reason));
                Err(LuaError::line(reason.as_bytes()).into())
            }
            answer => Ok(answer),
        }
    }

    /// Collects garbage when the memory limit comes near. Lua 5.1 fails at the limit without
    /// having looked for garbage.
    /// `collect` returns the bytes that are in use afterwards.
    pub(super) fn make_room(&self, used_bytes: usize, collect: impl FnOnce() -> Option<usize>) {
        if used_bytes <= self.collects_above_bytes.get() {
            return;
        }
        let Some(live_bytes) = collect() else { return };
        // The next collection is due when half of the room is used up, and none if there is hardly any. A script with many
        // values would spend its time collecting otherwise.
        let room_bytes = MEMORY_BYTES_MAX.saturating_sub(live_bytes);
        self.collects_above_bytes.set(match room_bytes {
            0..ROOM_BYTES_MIN => usize::MAX,
            _ => RELAXED_BYTES_MAX.max(live_bytes + room_bytes / 2),
        });
    }

    /// Ends the time slice. Does nothing if no script is running.
    pub fn pause(&self) -> mlua::Result<()> {
        if self.is_running.get() { self.ask(ScriptRequest::Pause).map(drop) } else { Ok(()) }
    }
}

/// A function for scripts that needs the channel.
pub(super) fn with_channel(
    lua: &Lua,
    channel: &Rc<ScriptChannel>,
    body: impl Fn(&mut Stack<'_>, &ScriptChannel) -> mlua::Result<usize> + 'static,
) -> mlua::Result<Function> {
    let channel = channel.clone();
    function(lua, move |stack| body(stack, &channel))
}
