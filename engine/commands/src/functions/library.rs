//! A function library: its header (`#!lua name=mylib`), its code, and the functions that the code registers
//! when it is loaded.

use std::collections::BTreeMap;

use bytes::Bytes;
use mlua::Function;
use squall_base::allocation::{Buffer, allocation_bytes, btree_bytes};
use squall_base::budget::Budget;
use squall_lua::errors::{self, LuaError};
use squall_lua::{Item, KeptFunction, MEMORY_BYTES_MAX, Stack};
use squall_resp::{Protocol, split_line};

use crate::CommandError;
use crate::engine::Engine;
use crate::scripts::coroutine::Step;
use crate::scripts::vm::{EngineResponse, ScriptChannel, ScriptRequest, compiled_bytes};
use crate::scripts::{ScriptCoroutine, ScriptFlags};

pub(crate) struct Library {
    pub code: Bytes,
    pub functions: BTreeMap<Vec<u8>, LibraryFunction>,
    /// Without the values that its code has made.
    pub heap_bytes: usize,
}

pub(crate) struct LibraryFunction<Callback = Function> {
    pub callback: Callback,
    pub flags: ScriptFlags,
    pub description: Option<Vec<u8>>,
}

/// The functions registered so far by a library that is being loaded.
pub(crate) type LoadingLibrary = BTreeMap<Vec<u8>, LibraryFunction<KeptFunction>>;

/// Time limit for loading a library, in time slices: half a second.
const LOAD_SLICES_MAX: usize = 500;

impl Library {
    /// Finds a function, ignoring case.
    pub fn function(&self, name: &[u8]) -> Option<&LibraryFunction> {
        let exact = self.functions.get(name);
        exact.or_else(|| {
            let same = |known: &&Vec<u8>| known.eq_ignore_ascii_case(name);
            self.functions.keys().find(same).map(|known| &self.functions[known])
        })
    }

    /// Parses the first line of `code`. Returns the library's name and the offset of the code after the
    /// header.
    pub fn parse_header(code: &[u8]) -> Result<(Vec<u8>, usize), CommandError> {
        let first = code.strip_prefix(b"#!").ok_or(CommandError::line("ERR Missing library metadata"))?;
        let end = first.iter().position(|&byte| byte == b'\n');
        let end = end.ok_or(CommandError::line("ERR Invalid library metadata"))?;
        let (mut text, mut ranges) = (Vec::new(), Vec::new());
        // Names may be quoted as in redis-cli. The first word is `#!` with the engine, if there is one.
        split_line(&code[..end + 2], &mut text, &mut ranges)
            .map_err(|_| CommandError::line("ERR Invalid library metadata"))?;
        let mut words = ranges.iter().map(|range| &text[range.start as usize..][..range.len as usize]);
        let engine = words.next().and_then(|word| word.strip_prefix(b"#!")).unwrap_or_default();
        let mut name = None;
        for word in words {
            match word.strip_prefix(b"name=") {
                Some(_) if name.is_some() => {
                    return Err(CommandError::line(
                        "ERR Invalid metadata value, name argument was given multiple times",
                    ));
                }
                Some(value) => name = Some(value),
                None => {
                    return Err(CommandError::Bytes([b"ERR Invalid metadata value given: ", word].concat()));
                }
            }
        }
        let name = name.ok_or(CommandError::line("ERR Library name was not given"))?;
        if !is_name(name) {
            return Err(CommandError::line(BAD_NAME));
        }
        if !engine.eq_ignore_ascii_case(b"lua") {
            return Err(CommandError::Bytes([b"ERR Engine '", engine, b"' not found"].concat()));
        }
        Ok((name.to_vec(), 2 + end))
    }

    /// Runs the code of a library, which registers its functions. `code_at` is the offset after the header.
    pub fn load(engine: &mut Engine, code: &Bytes, code_at: usize) -> Result<Library, CommandError> {
        let vm = engine.scripts.libraries.vm();
        let main = vm.compile_library(&code[code_at..]).map_err(|message| {
            CommandError::Bytes([b"ERR Error compiling function: ", message.as_slice()].concat())
        })?;
        let code_bytes = allocation_bytes(code.len()) + compiled_bytes(&main);
        *vm.channel.loading_library.borrow_mut() = Some(LoadingLibrary::new());
        vm.set_loading(true);
        let mut coroutine = ScriptCoroutine::new(vm, main, None, Protocol::Resp2);
        // The same limit on every server: a replica has to load what its primary has.
        coroutine.set_budget(Budget::new(MEMORY_BYTES_MAX, usize::MAX));
        let (mut slices, mut answer) = (0, None);
        let ended = loop {
            match coroutine.resume_without_commands(answer.take()) {
                Step::Ended(ended) => break ended,
                Step::Asks(ScriptRequest::Pause) if slices == LOAD_SLICES_MAX => {
                    answer = Some(EngineResponse::Kill("ERR FUNCTION LOAD timeout"));
                }
                // Log messages are dropped while a library is loaded.
                Step::Asks(_) => {
                    slices += 1;
                    answer = Some(EngineResponse::GoOn);
                }
            }
        };
        let vm = engine.scripts.libraries.vm();
        coroutine.retire(vm);
        vm.set_loading(false);
        let functions = vm.channel.loading_library.borrow_mut().take().expect("the library is being loaded");
        // All are taken from the VM, also those of a library that has failed.
        let functions: Vec<_> = (functions.into_iter())
            .map(|(name, LibraryFunction { callback, flags, description })| {
                Ok((name, LibraryFunction { callback: callback.take(&vm.lua)?, flags, description }))
            })
            .collect();
        if let Err(failure) = ended {
            return Err(CommandError::Bytes(
                [b"ERR Error registering functions: ", failure.line.as_slice()].concat(),
            ));
        }
        let functions: BTreeMap<_, _> = (functions.into_iter().collect::<mlua::Result<_>>())
            .map_err(|_| CommandError::line("ERR Error registering functions: not enough memory"))?;
        if functions.is_empty() {
            return Err(CommandError::line("ERR No functions registered"));
        }
        let texts = functions.iter().flat_map(|(name, function)| function.description.iter().chain([name]));
        let heap_bytes = code_bytes
            + btree_bytes::<Vec<u8>, LibraryFunction>(functions.len())
            + texts.map(Buffer::buffer_bytes).sum::<usize>();
        Ok(Library { code: code.clone(), functions, heap_bytes })
    }
}

const BAD_NAME: &str = "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

fn is_name(name: &[u8]) -> bool {
    !name.is_empty() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

/// `redis.register_function(name, callback)`, or with a table of named arguments.
pub(crate) fn register(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    let mut loading_library = channel.loading_library.borrow_mut();
    let Some(loading_library) = loading_library.as_mut() else {
        return refused("ERR redis.register_function can only be called on FUNCTION LOAD command");
    };
    let (name, LibraryFunction { callback, flags, description }) = match stack.top() {
        1 if stack.get(1) == Item::Table => by_named_arguments(stack)?,
        1 => {
            return refused(
                "ERR calling redis.register_function with a single argument is only applicable to Lua table \
                 (representing named arguments).",
            );
        }
        2 => {
            let Some(name) = text(stack, 1) else {
                return refused("ERR first argument to redis.register_function must be a string");
            };
            if stack.get(2) != FUNCTION {
                return refused("ERR second argument to redis.register_function must be a function");
            }
            (name, LibraryFunction { callback: 2, flags: ScriptFlags::default(), description: None })
        }
        _ => return refused("ERR wrong number of arguments to redis.register_function"),
    };
    if !is_name(&name) {
        return refused(BAD_NAME);
    }
    if loading_library.contains_key(&name) {
        return refused("ERR Function already exists in the library");
    }
    // Each function has a copy of its description.
    let copied = name.len() + description.as_ref().map_or(0, Vec::len) + size_of::<LibraryFunction>();
    channel
        .budget
        .borrow()
        .spend_bytes(copied)
        .or_else(|_| refused("ERR the library has too many functions"))?;
    let callback = stack.keep_function(callback)?.expect("its type was checked");
    loading_library.insert(name, LibraryFunction { callback, flags, description });
    Ok(0)
}

const FUNCTION: Item<'_> = Item::Other("function");

fn refused<T>(line: &str) -> mlua::Result<T> {
    Err(LuaError::line(line.as_bytes()).into())
}

/// Reads the table at the first place. The callback is named by its place.
fn by_named_arguments(stack: &mut Stack<'_>) -> mlua::Result<(Vec<u8>, LibraryFunction<usize>)> {
    let (mut name, mut flags, mut description) = (None, ScriptFlags::default(), None);
    stack.walk(1, |stack, key| {
        let value = key + 1;
        match (stack.get(key), text(stack, value)) {
            (Item::String(b"function_name"), given @ Some(_)) => name = given,
            (Item::String(b"description"), given @ Some(_)) => description = given,
            (Item::String(argument @ (b"function_name" | b"description")), None) => {
                let argument = argument.escape_ascii();
                return refused(&format!("ERR {argument} argument given to redis.register_function must be a string"));
            }
            (Item::String(b"callback"), _) if stack.get(value) == FUNCTION => {}
            (Item::String(b"callback"), _) => {
                return refused("ERR callback argument given to redis.register_function must be a function");
            }
            (Item::String(b"flags"), _) if stack.get(value) == Item::Table => flags = flags_at(stack, value)?,
            (Item::String(b"flags"), _) => {
                return refused(
                    "ERR flags argument to redis.register_function must be a table representing function flags",
                );
            }
            _ => return refused("ERR unknown argument given to redis.register_function"),
        }
        Ok(true)
    })?;
    let Some(name) = name else {
        return refused("ERR redis.register_function must get a function name argument");
    };
    if stack.push_field(1, "callback")? != FUNCTION {
        return refused("ERR redis.register_function must get a callback argument");
    }
    Ok((name, LibraryFunction { callback: stack.top(), flags, description }))
}

fn flags_at(stack: &mut Stack<'_>, table: usize) -> mlua::Result<ScriptFlags> {
    let mut flags = ScriptFlags::default();
    for index in 1.. {
        stack.push_element(table, index)?;
        match stack.last() {
            Item::Nil => break,
            Item::String(name) if let Some(flag) = ScriptFlags::by_name(name) => flags = flags.with(flag),
            _ => return refused("ERR unknown flag given"),
        }
        stack.pop();
    }
    Ok(flags)
}

/// The value as text, if it is a string or an integer.
fn text(stack: &Stack<'_>, place: usize) -> Option<Vec<u8>> {
    match stack.get(place) {
        Item::String(text) => Some(text.to_vec()),
        _ => errors::integer_at(stack, place).map(|number| number.to_string().into_bytes()),
    }
}
