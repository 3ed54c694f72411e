//! `redis.register_function`, which the code of a library calls while it is loaded.

use squall_lua::errors::{self, LuaError};
use squall_lua::{Item, Stack};

use super::channel::{LibraryFunction, ScriptChannel};
use super::flags::ScriptFlags;

pub(super) const BAD_NAME: &str = "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

pub(super) fn is_name(name: &[u8]) -> bool {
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
