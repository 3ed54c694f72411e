//! The global tables `redis` (also named `server`) and `os` of scripts.

use std::rc::Rc;

use mlua::{Lua, MultiValue, Table, Value};
use squall_lua::{Item, Stack};
use squall_resp::{OwnedArgs, Protocol};

use super::errors::{self, LuaError};
use super::from_reply;
use super::number_format::with_argument;
use super::vm::{EngineResponse, ScriptChannel, ScriptRequest, VmKind};
use crate::node_control::LogLevel;
use crate::{REDIS_VERSION, functions};

/// `redis.LOG_*`
const LOG_LEVELS: [(&str, LogLevel); 4] = [
    ("LOG_DEBUG", LogLevel::Debug),
    ("LOG_VERBOSE", LogLevel::Verbose),
    ("LOG_NOTICE", LogLevel::Notice),
    ("LOG_WARNING", LogLevel::Warning),
];
/// The buffer of a larger request is not kept for the next one.
pub(super) const SPARE_BYTES_MAX: usize = 64 << 10;
const REPL_AOF: i64 = 1;
const REPL_REPLICA: i64 = 2;
const REPL_ALL: i64 = REPL_AOF | REPL_REPLICA;

/// The `redis` table for running scripts.
pub(crate) fn redis(lua: &Lua, channel: &Rc<ScriptChannel>, kind: VmKind) -> mlua::Result<Table> {
    let redis = with_constants(lua, channel)?;
    redis.set("error_reply", lua.create_function(error_reply)?)?;
    redis.set("status_reply", lua.create_function(status_reply)?)?;
    redis.set("sha1hex", lua.create_function(sha1hex)?)?;
    let shared = channel.clone();
    redis.set("setresp", lua.create_function(move |_, args| set_protocol(&shared, &args))?)?;
    let recording = channel.clone();
    redis.set("set_repl", lua.create_function(move |_, args| set_recording(&recording, &args))?)?;
    for (name, bits) in [
        ("REPL_NONE", 0),
        ("REPL_AOF", REPL_AOF),
        ("REPL_SLAVE", REPL_REPLICA),
        ("REPL_REPLICA", REPL_REPLICA),
        ("REPL_ALL", REPL_ALL),
    ] {
        redis.set(name, bits)?;
    }
    if kind == VmKind::Eval {
        redis.set("replicate_commands", lua.create_function(|_, ()| Ok(true))?)?;
        // There is no debugger, so breakpoints have no effect.
        redis.set("breakpoint", lua.create_function(|_, ()| Ok(false))?)?;
        redis.set("debug", lua.create_function(|_, _: MultiValue| Ok(()))?)?;
    }
    Ok(redis)
}

/// The `redis` table while a function library is loaded.
pub(crate) fn loading(lua: &Lua, channel: &Rc<ScriptChannel>) -> mlua::Result<Table> {
    let redis = with_constants(lua, channel)?;
    let registering = channel.clone();
    let register = move |_: &Lua, args: MultiValue| functions::register(&registering, &args);
    redis.set("register_function", lua.create_function(register)?)?;
    Ok(redis)
}

/// `os.clock`, which Redis also provides. The time stands still while a script runs.
pub(crate) fn os(lua: &Lua, channel: &Rc<ScriptChannel>) -> mlua::Result<Table> {
    let os = lua.create_table()?;
    let clock = channel.clone();
    os.set("clock", lua.create_function(move |_, ()| Ok(clock.clock_s.get()))?)?;
    Ok(os)
}

fn with_constants(lua: &Lua, channel: &Rc<ScriptChannel>) -> mlua::Result<Table> {
    let redis = lua.create_table()?;
    let logging = channel.clone();
    redis.set("log", lua.create_function(move |_, args| log(&logging, &args))?)?;
    for (number, (name, _)) in LOG_LEVELS.iter().enumerate() {
        redis.set(*name, number)?;
    }
    redis.set("REDIS_VERSION", REDIS_VERSION)?;
    redis.set("REDIS_VERSION_NUM", version_number())?;
    Ok(redis)
}

/// `redis.REDIS_VERSION_NUM` in the form `0x00MMmmpp`.
fn version_number() -> u32 {
    REDIS_VERSION.split('.').fold(0, |number, part| number << 8 | part.parse::<u32>().unwrap_or(0))
}

/// `redis.call` and `redis.pcall`. The second returns an error instead of raising it.
pub(crate) fn call(
    stack: &mut Stack<'_>,
    channel: &ScriptChannel,
    raises: bool,
    suspend: impl FnOnce(),
) -> mlua::Result<usize> {
    let mut call = channel.call.borrow_mut();
    let read = read_request(stack, &mut call.request);
    (call.protocol, call.recorded) = (channel.protocol.get(), channel.recorded.get());
    drop(call);
    stack.truncate(0);
    match read {
        Ok(()) => channel.check_alive()?,
        Err(line) if raises => return Err(LuaError::line(line).into()),
        Err(line) => return from_reply::push_record(stack, &[("err", Item::String(line))]).map(|()| 1),
    }
    channel.is_calling.set(true);
    suspend();
    let mut call = channel.call.borrow_mut();
    let reply = call.reply.contiguous();
    let pushed = match reply.strip_prefix(b"-") {
        Some(line) if raises => Err(LuaError::line(line.strip_suffix(b"\r\n").unwrap_or(line)).into()),
        _ => from_reply::push_reply(stack, reply),
    };
    call.reply.clear();
    if call.request.bytes_len() > SPARE_BYTES_MAX {
        call.request = OwnedArgs::default();
    }
    pushed.map(|()| 1)
}

/// Replaces `request` by the arguments. Only strings and numbers are allowed.
#[inline]
fn read_request(stack: &Stack<'_>, request: &mut OwnedArgs) -> Result<(), &'static [u8]> {
    if stack.top() == 0 {
        return Err(b"ERR Please specify at least one argument for this redis lib call");
    }
    request.clear();
    for place in 1..=stack.top() {
        let fault: &[u8] = match stack.get(place) {
            Item::String(text) if request.push(text) => continue,
            Item::Number(number) if with_argument(number, |text| request.push(text.as_bytes())) => continue,
            Item::String(_) | Item::Number(_) => b"ERR Lua redis lib command arguments are too long",
            _ => b"ERR Lua redis lib command arguments must be strings or integers",
        };
        *request = OwnedArgs::default();
        return Err(fault);
    }
    Ok(())
}

/// `redis.error_reply(text)`. Adds the code `ERR` if the text has none, and trims line breaks.
fn error_reply(lua: &Lua, args: MultiValue) -> mlua::Result<Value> {
    let Some(text) = single_string(&args) else {
        return errors::error_table(lua, b"ERR wrong number or type of arguments");
    };
    let text = text.strip_prefix(b"-").unwrap_or(&text);
    let (code, mut rest) = match text.iter().position(|byte| *byte == b' ') {
        Some(blank) => (&text[..blank], &text[blank + 1..]),
        None => (b"ERR".as_slice(), text),
    };
    while let [b'\r' | b'\n', inner @ ..] | [inner @ .., b'\r' | b'\n'] = rest {
        rest = inner;
    }
    errors::error_table(lua, &[code, b" ", rest].concat())
}

fn status_reply(lua: &Lua, args: MultiValue) -> mlua::Result<Value> {
    let Some(text) = single_string(&args) else {
        return errors::error_table(lua, b"ERR wrong number or type of arguments");
    };
    let table = lua.create_table_with_capacity(0, 1)?;
    table.raw_set("ok", lua.create_string(text)?)?;
    Ok(Value::Table(table))
}

fn single_string(args: &MultiValue) -> Option<Vec<u8>> {
    match args.front() {
        Some(Value::String(text)) if args.len() == 1 => Some(text.as_bytes().to_vec()),
        _ => None,
    }
}

fn sha1hex(_: &Lua, args: MultiValue) -> mlua::Result<String> {
    if args.len() != 1 {
        return Err(LuaError::line(b"ERR wrong number of arguments").into());
    }
    let text = errors::string_argument(&args, 0, "sha1hex").unwrap_or_default();
    Ok(super::ScriptDigest::of(&text).to_string())
}

/// `redis.log(level, text, ...)`
fn log(channel: &ScriptChannel, args: &MultiValue) -> mlua::Result<()> {
    if args.len() < 2 {
        return Err(LuaError::line(b"ERR redis.log() requires two arguments or more.").into());
    }
    let number = match args.front() {
        Some(Value::Integer(number)) => *number,
        Some(Value::Number(number)) => *number as i64,
        _ => return Err(LuaError::line(b"ERR First argument must be a number (log level).").into()),
    };
    let level = usize::try_from(number).ok().and_then(|number| LOG_LEVELS.get(number));
    let Some((_, level)) = level else {
        return Err(LuaError::line(b"ERR Invalid debug level.").into());
    };
    let texts: Vec<Vec<u8>> =
        (1..args.len()).filter_map(|index| errors::string_argument(args, index, "log").ok()).collect();
    channel.ask(ScriptRequest::Log(*level, texts.join(&b' ')))?;
    Ok(())
}

fn set_protocol(channel: &ScriptChannel, args: &MultiValue) -> mlua::Result<()> {
    if args.len() != 1 {
        return Err(LuaError::line(b"ERR redis.setresp() requires one argument.").into());
    }
    match args.front() {
        Some(Value::Integer(2)) => channel.protocol.set(Protocol::Resp2),
        Some(Value::Integer(3)) => channel.protocol.set(Protocol::Resp3),
        _ => return Err(LuaError::line(b"ERR RESP version must be 2 or 3.").into()),
    }
    Ok(())
}

/// `redis.set_repl(flags)`. Replicas and the append-only file share one stream, so effects are recorded for
/// both or for neither.
fn set_recording(channel: &ScriptChannel, args: &MultiValue) -> mlua::Result<()> {
    if args.len() != 1 {
        return Err(LuaError::line(b"ERR redis.set_repl() requires one argument.").into());
    }
    match args.front() {
        Some(Value::Integer(flags)) if flags & !REPL_ALL == 0 => channel.recorded.set(*flags != 0),
        _ => {
            return Err(LuaError::line(
                b"ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
            )
            .into());
        }
    }
    Ok(())
}

/// `redis.acl_check_cmd(command, ...)`
pub(super) fn check_permission(
    stack: &mut Stack<'_>,
    channel: &ScriptChannel,
    suspend: impl FnOnce(),
) -> mlua::Result<usize> {
    let mut request = OwnedArgs::default();
    let read = match stack.top() == 0 {
        true => {
            Err(b"ERR Please specify at least one argument for this redis.acl_check_cmd() call".as_slice())
        }
        false => read_request(stack, &mut request).map_err(|_| {
            b"ERR redis.acl_check_cmd() command arguments must be strings or integers".as_slice()
        }),
    };
    read.map_err(LuaError::line)?;
    match channel.ask_by(ScriptRequest::Permission(request), suspend)? {
        EngineResponse::Permission(Some(allowed)) => stack.push(Item::Boolean(allowed)).map(|()| 1),
        EngineResponse::Permission(None) => {
            Err(LuaError::line(b"ERR Invalid command passed to redis.acl_check_cmd()").into())
        }
        _ => unreachable!("a permission request has a permission response"),
    }
}
