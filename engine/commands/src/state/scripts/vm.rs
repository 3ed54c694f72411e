//! The VM for scripts: Lua 5.1 with its safe libraries, those of the server (`redis`, `cjson`, `cmsgpack`,
//! `struct`, `bit`) and a memory limit.
//!
//! A script runs as a coroutine with its own stack. To call a command, it puts a request into
//! [`ScriptChannel`] and suspends; the engine handles the request and resumes it. A script therefore never
//! borrows the engine. A script that computes for long is suspended in the same way, by a hook that Lua calls
//! after a number of instructions, or by the meter that counts the work of library functions.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::LazyLock;

use mlua::chunk::ChunkMode;
use mlua::state::{GcIncParams, GcMode};
use mlua::{Function, Lua, LuaOptions, StdLib, Table, Value};
use squall_base::budget::Budget;
use squall_base::work::{self, Work};
use squall_lua::errors::{self, Failure, LuaError};
use squall_lua::{
    Item, MEMORY_BYTES_MAX, ScopedFn, Stack, function, libraries, metered_function, patterns, table_order,
};
use squall_resp::Protocol;

use super::api;
use super::channel::{
    Arguments, Job, RELAXED_BYTES_MAX, ScriptChannel, StoredFunction, VmKind, with_channel,
};
use super::coroutine::{IdleRunner, Runner, ScriptCoroutine, finish, push_arguments};
use super::random::Rand48;

/// The bytecode of the prelude, whose compilation would be most of the time that a new interpreter takes. It is compiled in an
/// interpreter of its own, so that the first one of a process has the same heap as all later ones.
static PRELUDE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let lua = Lua::new_with(StdLib::NONE, LuaOptions::new()).expect("an interpreter without libraries");
    let chunk = lua.load(include_str!("prelude.lua")).set_name(errors::OWN_SOURCE).set_mode(ChunkMode::Text);
    chunk.into_function().expect("the prelude compiles").dump(false)
});

/// How much of the memory a step of the garbage collector looks at, as a multiple of what was allocated since the
/// last step. By its own choice Lua falls behind a script that creates long strings.
const COLLECTOR_SPEED: i32 = 100_000;
/// A collection begins when the memory has grown to this percentage. It is Lua's default.
const COLLECTOR_PAUSE: i32 = 200;
/// A time slice, about a millisecond.
const INSTRUCTIONS_PER_SLICE: u32 = 100_000;
/// On lent keys, the hook counts more finely. A script cannot be suspended there, so it gets one longer slice.
const CONFINED_INSTRUCTIONS_PER_HOOK: u32 = 1_000;
const CONFINED_INSTRUCTIONS_MAX: u32 = 8 * INSTRUCTIONS_PER_SLICE;
/// Maximum length of a pattern, since each item may need a stack frame.
const PATTERN_BYTES_MAX: usize = 16 << 10;

/// A Lua VM. It runs one script at a time.
pub(crate) struct Vm {
    pub lua: Lua,
    pub channel: Rc<ScriptChannel>,
    library_globals: Table,
    begin_loading: Function,
    end_loading: Function,
    pub runner: IdleRunner,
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
            instructions: Cell::new(0),
            library_steps: Cell::new(0),
            is_confined: Cell::new(false),
            is_abandoned: Cell::new(false),
            has_json_settings: Cell::new(false),
            loading_library: RefCell::new(None),
            collects_above_bytes: Cell::new(RELAXED_BYTES_MAX),
        });
        let shared = channel.clone();
        squall_lua::install(&lua, move |stack, error| {
            errors::push_error(stack, error, shared.one_line.get())
        });
        let shared = channel.clone();
        squall_lua::set_meter(&lua, move |steps| count_library_call(&shared, steps))?;
        let host = host_table(&lua, &channel, kind)?;
        let prelude: Table = lua.load(&PRELUDE[..]).set_mode(ChunkMode::Binary).call(host)?;
        lua.set_globals(prelude.get("globals")?)?;
        let shared = channel.clone();
        squall_lua::set_hook(&lua, INSTRUCTIONS_PER_SLICE, move |stack| {
            shared.make_room(stack.used_bytes(), || {
                stack.collect_garbage();
                Some(stack.used_bytes())
            });
            let is_confined = shared.is_confined.get();
            let period = if is_confined { CONFINED_INSTRUCTIONS_PER_HOOK } else { INSTRUCTIONS_PER_SLICE };
            shared.instructions.update(|count| count.saturating_add(period));
            work::count(Work::LuaInstruction, period as usize);
            if is_confined && shared.instructions.get() < CONFINED_INSTRUCTIONS_MAX {
                return shared.check_alive();
            }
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
        let compile = || self.lua.load(code).set_name(name).set_mode(ChunkMode::Text).into_function();
        let compiled = match compile() {
            // Lua fails at the limit without having looked for garbage, such as libraries that were deleted.
            Err(mlua::Error::MemoryError(_)) => self.lua.gc_collect().and_then(|()| compile()),
            compiled => compiled,
        };
        compiled.map_err(|error| errors::message(&error))
    }

    /// Compiles a library. While it is loaded it has separate globals.
    pub fn compile_library(&self, code: &[u8]) -> Result<Function, Vec<u8>> {
        let function = self.compile(code, "@user_function")?;
        let set = function.set_environment(self.library_globals.clone());
        set.map_err(|error| errors::message(&error))?;
        Ok(function)
    }

    /// Keeps a function for as long as the result lives. Fails at the memory limit.
    pub fn store(&self, function: Function) -> Result<StoredFunction, Vec<u8>> {
        self.lua.create_registry_value(function).map(Rc::new).map_err(|error| errors::message(&error))
    }

    /// Lets the garbage collector have the stored functions that were dropped.
    pub fn release_dropped(&self) {
        // The registry's list of free places may need memory, and nothing would catch an error here.
        let limit = self.lua.set_memory_limit(0).expect("the VM has mlua's allocator");
        self.lua.expire_registry_values();
        self.lua.set_memory_limit(limit).expect("the VM has mlua's allocator");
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

    /// Prepares the VM for a request on lent keys. The count of instructions begins anew, so that it does not depend on
    /// what this thread has run before.
    pub fn confine(&self) -> mlua::Result<()> {
        self.channel.is_confined.set(true);
        squall_lua::restart_hook(&self.lua, CONFINED_INSTRUCTIONS_PER_HOOK)
    }

    /// Prepares `function` to run. `client` is the protocol of the client that reads the reply.
    pub fn start(
        &mut self,
        function: StoredFunction,
        arguments: Option<Arguments>,
        client: Protocol,
    ) -> ScriptCoroutine {
        let channel = self.channel.clone();
        channel.killed.set(None);
        channel.instructions.set(0);
        channel.library_steps.set(0);
        channel.protocol.set(Protocol::Resp2);
        channel.recorded.set(true);
        *channel.failure.borrow_mut() = None;
        *channel.job.borrow_mut() = Some(Job { function, arguments, client });
        let runner = self.runner.borrow_mut().take();
        assert!(runner.is_some(), "a VM runs one script at a time");
        ScriptCoroutine { runner, home: self.runner.clone(), channel }
    }

    /// Ends the script and cleans the VM up for the next one.
    pub fn retire(&self, mut script: ScriptCoroutine) {
        *script.home.borrow_mut() = script.runner.take();
        self.reset();
    }
}

/// The memory of a compiled function, estimated by its bytecode. What the VM reports depends on its garbage and on addresses.
pub(crate) fn compiled_bytes(function: &Function) -> usize {
    /// The closure, its prototype, and the handle.
    const FUNCTION_BYTES: usize = 200;
    FUNCTION_BYTES + function.dump(false).len() * 8 / 5
}

/// Counts the steps of a library call like instructions, and ends the time slice if earlier calls have used it up. A
/// script with one long call is thus not suspended when its work is already done.
fn count_library_call(channel: &ScriptChannel, steps: usize) -> mlua::Result<()> {
    work::count(Work::Step, steps);
    let is_slice_over = if channel.is_confined.get() {
        channel.instructions.get() >= CONFINED_INSTRUCTIONS_MAX
    } else {
        channel.library_steps.get() >= INSTRUCTIONS_PER_SLICE
    };
    let steps = u32::try_from(steps).unwrap_or(u32::MAX);
    channel.instructions.update(|count| count.saturating_add(steps));
    if is_slice_over {
        channel.library_steps.set(0);
        return channel.pause();
    }
    channel.library_steps.update(|count| count.saturating_add(steps));
    Ok(())
}

fn set_collector(lua: &Lua) {
    let parameters = GcIncParams::default().pause(COLLECTOR_PAUSE).step_multiplier(COLLECTOR_SPEED);
    lua.gc_set_mode(GcMode::Incremental(parameters));
}

type ChannelFunction = fn(&mut Stack<'_>, &ScriptChannel) -> mlua::Result<usize>;

/// The values and functions that `prelude.lua` uses.
fn host_table(lua: &Lua, channel: &Rc<ScriptChannel>, kind: VmKind) -> mlua::Result<Table> {
    let host = lua.create_table()?;
    host.set("null", Value::NULL)?;
    host.set("pattern_bytes_max", PATTERN_BYTES_MAX)?;
    host.set("no_order", table_order::NO_ORDER)?;
    host.set("has_order", metered_function(lua, table_order::has_order)?)?;
    host.set("search_plain", function(lua, patterns::search_plain)?)?;
    let with_channels: [(&str, ChannelFunction); 9] = [
        ("arguments", push_arguments),
        ("finish", finish),
        ("search", |stack, channel| patterns::search(stack, &mut || channel.pause())),
        ("random", random_number),
        ("require_command_thread", |_, channel| {
            channel.require_command_thread();
            Ok(0)
        }),
        ("randomseed", |stack, channel| {
            channel.require_command_thread();
            let seed = errors::number_at(stack, 1, "randomseed")?;
            channel.random.set(Rand48::of_seed(errors::as_integer(seed)));
            Ok(0)
        }),
        ("touch_collector", |_, channel| {
            channel.require_command_thread();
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
    let shared = channel.clone();
    let note_settings = move || {
        shared.require_command_thread();
        shared.has_json_settings.set(true);
    };
    content.set("cjson", libraries::cjson(lua, note_settings)?)?;
    content.set("cmsgpack", libraries::cmsgpack(lua)?)?;
    content.set("struct", libraries::structs(lua)?)?;
    content.set("bit", libraries::bits(lua)?)?;
    host.set("libraries", content)?;
    host.set("loading", api::loading(lua, channel)?)?;
    Ok(host)
}

/// `math.random`
fn random_number(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    // All scripts continue one sequence of numbers.
    channel.require_command_thread();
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
