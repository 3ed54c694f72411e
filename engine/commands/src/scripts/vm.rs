//! The VM for scripts: Lua 5.1 with its safe libraries, those of the server (`redis`, `cjson`, `cmsgpack`,
//! `struct`, `bit`) and a memory limit.
//!
//! A script runs as a coroutine with its own stack. To call a command, it puts a request into
//! [`ScriptChannel`] and suspends; the engine handles the request and resumes it. A script therefore never
//! borrows the engine. A script that computes for long is suspended in the same way, by a hook that Lua calls
//! after a number of instructions.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use mlua::chunk::ChunkMode;
use mlua::state::{GcIncParams, GcMode};
use mlua::{Function, Lua, LuaOptions, StdLib, Table, Value};
use squall_base::budget::Budget;
use squall_lua::errors::{self, Failure, LuaError};
use squall_lua::{Item, MEMORY_BYTES_MAX, ScopedFn, Stack, function, libraries, patterns, table_order};
use squall_resp::{Output, OwnedArgs, Protocol};

use super::api;
use super::coroutine::{Ended, IdleRunner, Job, Runner, finish, push_arguments};
use super::random::Rand48;
use crate::functions::LoadingLibrary;
use crate::node_control::LogLevel;

/// Garbage is collected beforehand where more than this would be in use.
const RELAXED_BYTES_MAX: usize = MEMORY_BYTES_MAX / 2;
/// With less room than this, looking for garbage again is not worth the time.
const ROOM_BYTES_MIN: usize = MEMORY_BYTES_MAX / 16;
/// How much of the memory a step of the garbage collector looks at, as a multiple of what was allocated since the
/// last step. By its own choice Lua falls behind a script that creates long strings.
const COLLECTOR_SPEED: i32 = 100_000;
/// A collection begins when the memory has grown to this percentage. It is Lua's default.
const COLLECTOR_PAUSE: i32 = 200;
/// A time slice, about a millisecond.
const INSTRUCTIONS_PER_SLICE: u32 = 100_000;
/// Maximum length of a pattern, since each item may need a stack frame.
const PATTERN_BYTES_MAX: usize = 16 << 10;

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
    /// The library that is being loaded.
    pub loading_library: RefCell<Option<LoadingLibrary>>,
    /// Garbage is collected before more memory than this is in use.
    collects_above_bytes: Cell<usize>,
}

impl ScriptChannel {
    /// Suspends the script until the engine has handled the request.
    pub fn ask(&self, ask: ScriptRequest) -> mlua::Result<EngineResponse> {
        self.check_alive()?;
        *self.ask.borrow_mut() = Some(ask);
        self.suspend().inspect_err(|_| drop(self.ask.take()))?;
        self.take_response()
    }

    #[inline]
    pub fn suspend(&self) -> mlua::Result<()> {
        if self.suspender.call() { Ok(()) } else { Err(LuaError::line(b"ERR no script is running").into()) }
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
    fn make_room(&self, used_bytes: usize, collect: impl FnOnce() -> Option<usize>) {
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

/// A Lua VM. It runs one script at a time.
pub(crate) struct Vm {
    pub lua: Lua,
    pub channel: Rc<ScriptChannel>,
    library_globals: Table,
    begin_loading: Function,
    end_loading: Function,
    pub runner: IdleRunner,
}

/// Scripts and function libraries have separate VMs with different `redis` tables.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum VmKind {
    Eval,
    Functions,
}

impl Vm {
    pub fn new(kind: VmKind) -> Vm {
        Vm::try_new(kind).expect("an empty VM has room for its libraries")
    }

    fn try_new(kind: VmKind) -> mlua::Result<Vm> {
        // This keeps Lua's own `pcall` and `xpcall`. The `xpcall` of `mlua` makes a closure for each call, to let panics
        // pass, which `squall_lua` sees to itself.
        let options = LuaOptions::new().catch_rust_panics(true);
        let libraries = StdLib::STRING | StdLib::TABLE | StdLib::MATH;
        let lua = Lua::new_with(libraries, options)?;
        let channel = Rc::new(ScriptChannel {
            job: RefCell::new(None),
            ended: RefCell::new(None),
            reply: RefCell::default(),
            budget: RefCell::new(Budget::new(MEMORY_BYTES_MAX, usize::MAX)),
            call: RefCell::default(),
            is_calling: Cell::new(false),
            ask: RefCell::new(None),
            answer: RefCell::new(None),
            suspender: ScopedFn::default(),
            is_running: Cell::new(false),
            failure: RefCell::new(None),
            one_line: Cell::new(false),
            killed: Cell::new(None),
            protocol: Cell::new(Protocol::Resp2),
            recorded: Cell::new(true),
            random: Cell::new(Rand48::START),
            clock_s: Cell::new(0.0),
            touched_collector: Cell::new(false),
            loading_library: RefCell::new(None),
            collects_above_bytes: Cell::new(RELAXED_BYTES_MAX),
        });
        let shared = channel.clone();
        squall_lua::install(&lua, move |stack, error| {
            errors::push_error(stack, error, shared.one_line.get())
        });
        let host = host_table(&lua, &channel, kind)?;
        let prelude: Table = lua
            .load(include_str!("prelude.lua"))
            .set_name(errors::OWN_SOURCE)
            .set_mode(ChunkMode::Text)
            .call(host)?;
        lua.set_globals(prelude.get("globals")?)?;
        let shared = channel.clone();
        squall_lua::set_hook(&lua, INSTRUCTIONS_PER_SLICE, move |stack| {
            shared.make_room(stack.used_bytes(), || {
                stack.collect_garbage();
                Some(stack.used_bytes())
            });
            shared.pause()
        })?;
        set_collector(&lua);
        let run = match kind {
            VmKind::Eval => prelude.get("run_script")?,
            VmKind::Functions => prelude.get("run_function")?,
        };
        let runner = Runner::new(&lua, &channel, run);
        let vm = Vm {
            library_globals: prelude.get("library_globals")?,
            begin_loading: prelude.get("begin_loading")?,
            end_loading: prelude.get("end_loading")?,
            lua,
            channel,
            runner: Rc::new(RefCell::new(Some(runner))),
        };
        vm.lua.set_memory_limit(MEMORY_BYTES_MAX)?;
        Ok(vm)
    }

    /// Compiles a script. Fails with the message of the compiler.
    pub fn compile(&self, code: &[u8], name: &str) -> Result<Function, Vec<u8>> {
        self.lua
            .load(code)
            .set_name(name)
            .set_mode(ChunkMode::Text)
            .into_function()
            .map_err(|error| errors::message(&error))
    }

    /// Compiles a library. While it is loaded it has separate globals.
    pub fn compile_library(&self, code: &[u8]) -> Result<Function, Vec<u8>> {
        let function = self.compile(code, "@user_function")?;
        let set = function.set_environment(self.library_globals.clone());
        set.map_err(|error| errors::message(&error))?;
        Ok(function)
    }

    /// Switches the globals of libraries between loading and running.
    pub fn set_loading(&self, loading: bool) {
        let switch = if loading { &self.begin_loading } else { &self.end_loading };
        switch.call::<()>(()).expect("a table is given another metatable's field");
    }

    /// Makes room for the next script, and resets the garbage collector if the last one may have changed it. Each restart
    /// begins a collection.
    pub fn reset(&self) {
        if self.channel.touched_collector.take() {
            self.lua.gc_restart();
            set_collector(&self.lua);
        }
        let above = self.channel.collects_above_bytes.get();
        self.channel.collects_above_bytes.set(if above == usize::MAX { RELAXED_BYTES_MAX } else { above });
        self.channel.make_room(self.used_bytes(), || self.lua.gc_collect().ok().map(|()| self.used_bytes()));
    }

    pub fn used_bytes(&self) -> usize {
        self.lua.used_memory()
    }
}

/// The memory of a compiled function, estimated by its bytecode. What the VM reports depends on its garbage and on addresses.
pub(crate) fn compiled_bytes(function: &Function) -> usize {
    /// The closure, its prototype, and the handle.
    const FUNCTION_BYTES: usize = 200;
    FUNCTION_BYTES + function.dump(false).len() * 8 / 5
}

fn set_collector(lua: &Lua) {
    let parameters = GcIncParams::default().pause(COLLECTOR_PAUSE).step_multiplier(COLLECTOR_SPEED);
    lua.gc_set_mode(GcMode::Incremental(parameters));
}

type ChannelFunction = fn(&mut Stack<'_>, &ScriptChannel) -> mlua::Result<usize>;

/// A function for scripts that needs the channel.
pub(super) fn with_channel(
    lua: &Lua,
    channel: &Rc<ScriptChannel>,
    body: impl Fn(&mut Stack<'_>, &ScriptChannel) -> mlua::Result<usize> + 'static,
) -> mlua::Result<Function> {
    let channel = channel.clone();
    function(lua, move |stack| body(stack, &channel))
}

/// The values and functions that `prelude.lua` uses.
fn host_table(lua: &Lua, channel: &Rc<ScriptChannel>, kind: VmKind) -> mlua::Result<Table> {
    let host = lua.create_table()?;
    host.set("null", Value::NULL)?;
    host.set("pattern_bytes_max", PATTERN_BYTES_MAX)?;
    host.set("no_order", table_order::NO_ORDER)?;
    host.set("has_order", function(lua, table_order::has_order)?)?;
    host.set("search_plain", function(lua, patterns::search_plain)?)?;
    let with_channels: [(&str, ChannelFunction); 8] = [
        ("arguments", push_arguments),
        ("finish", finish),
        ("search", |stack, channel| patterns::search(stack, &mut || channel.pause())),
        ("random", random_number),
        ("randomseed", |stack, channel| {
            let seed = errors::number_at(stack, 1, "randomseed")?;
            channel.random.set(Rand48::of_seed(errors::as_integer(seed)));
            Ok(0)
        }),
        ("touch_collector", |_, channel| {
            channel.touched_collector.set(true);
            Ok(0)
        }),
        ("plain", |stack, channel| channel.check_alive().and_then(|()| errors::plain(stack))),
        ("handler", |stack, channel| {
            *channel.failure.borrow_mut() = Some(Failure::of(stack, channel.one_line.get())?);
            Ok(0)
        }),
    ];
    for (name, body) in with_channels {
        host.set(name, with_channel(lua, channel, body)?)?;
    }
    let content = lua.create_table()?;
    content.set("redis", api::redis(lua, channel, kind)?)?;
    content.set("os", api::os(lua, channel)?)?;
    content.set("cjson", libraries::cjson(lua)?)?;
    content.set("cmsgpack", libraries::cmsgpack(lua)?)?;
    content.set("struct", libraries::structs(lua)?)?;
    content.set("bit", libraries::bits(lua)?)?;
    host.set("libraries", content)?;
    host.set("loading", api::loading(lua, channel)?)?;
    Ok(host)
}

/// `math.random`
fn random_number(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    let mut random = channel.random.get();
    let fraction = random.fraction();
    channel.random.set(random);
    let bound = |place: usize| match stack.argument(place) {
        Some(Item::Number(number)) => Some(number.trunc()),
        _ => None,
    };
    let between = |from: f64, to: f64| (fraction * (to - from + 1.0)).floor() + from;
    let drawn: mlua::Result<f64> = match (stack.top(), bound(1), bound(2)) {
        (0, ..) => Ok(fraction),
        (1, Some(to), _) if to >= 1.0 => Ok(between(1.0, to)),
        (2, Some(from), Some(to)) if from <= to => Ok(between(from, to)),
        (1, Some(_), _) => Err(LuaError::text("bad argument #1 to 'random' (interval is empty)").into()),
        (2, Some(_), Some(_)) => {
            Err(LuaError::text("bad argument #2 to 'random' (interval is empty)").into())
        }
        (1 | 2, ..) => Err(LuaError::text("bad argument #1 to 'random' (number expected)").into()),
        _ => Err(LuaError::text("wrong number of arguments").into()),
    };
    stack.returns(Item::Number(drawn?))
}
