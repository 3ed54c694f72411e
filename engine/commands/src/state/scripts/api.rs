//! The global tables `redis` (also named `server`) and `os` of scripts.

use std::rc::Rc;

use mlua::{Lua, Table};
use squall_base::budget::STEPS_PER_MS;
use squall_lua::errors::{self, LuaError};
use squall_lua::{Item, Stack, function, metered_function};
use squall_resp::{DoubleText, OwnedArgs, Protocol};

use super::channel::{EngineResponse, ScriptChannel, ScriptRequest, VmKind, with_channel};
use super::from_reply;
use super::to_reply::over_budget;
use crate::{LogLevel, REDIS_VERSION};

/// `redis.LOG_*`
const LOG_LEVELS: [(&str, LogLevel); 4] = [
    ("LOG_DEBUG", LogLevel::Debug),
    ("LOG_VERBOSE", LogLevel::Verbose),
    ("LOG_NOTICE", LogLevel::Notice),
    ("LOG_WARNING", LogLevel::Warning),
];
/// The buffer of a larger request is not kept for the next one.
pub(crate) const SPARE_BYTES_MAX: usize = 64 << 10;
/// Commands that have done so much counted work end the time slice, so that a loop of them can be killed.
const SLICE_STEPS: usize = 10 * STEPS_PER_MS;
const REPL_AOF: i64 = 1;
const REPL_REPLICA: i64 = 2;
const REPL_ALL: i64 = REPL_AOF | REPL_REPLICA;

/// The `redis` table for running scripts.
pub(crate) fn redis(lua: &Lua, channel: &Rc<ScriptChannel>, kind: VmKind) -> mlua::Result<Table> {
    let redis = with_constants(lua, channel)?;
    redis.set("error_reply", function(lua, error_reply)?)?;
    redis.set("status_reply", function(lua, status_reply)?)?;
    redis.set("sha1hex", metered_function(lua, sha1hex)?)?;
    redis.set("call", with_channel(lua, channel, |stack, channel| call(stack, channel, true))?)?;
    redis.set("pcall", with_channel(lua, channel, |stack, channel| call(stack, channel, false))?)?;
    redis.set("acl_check_cmd", with_channel(lua, channel, check_permission)?)?;
    redis.set("setresp", with_channel(lua, channel, set_protocol)?)?;
    redis.set("set_repl", with_channel(lua, channel, set_recording)?)?;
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
        redis.set("replicate_commands", function(lua, |stack| stack.returns(Item::Boolean(true)))?)?;
        // There is no debugger, so breakpoints have no effect.
        redis.set("breakpoint", function(lua, |stack| stack.returns(Item::Boolean(false)))?)?;
        redis.set("debug", function(lua, |_| Ok(0))?)?;
    }
    Ok(redis)
}

/// The `redis` table while a function library is loaded.
pub(crate) fn loading(lua: &Lua, channel: &Rc<ScriptChannel>) -> mlua::Result<Table> {
    let redis = with_constants(lua, channel)?;
    redis.set("register_function", with_channel(lua, channel, super::register::register)?)?;
    Ok(redis)
}

/// `os.clock`, which Redis also provides. It advances from one time slice to the next.
pub(crate) fn os(lua: &Lua, channel: &Rc<ScriptChannel>) -> mlua::Result<Table> {
    let os = lua.create_table()?;
    os.set(
        "clock",
        with_channel(lua, channel, |stack, channel| stack.returns(Item::Number(channel.clock_s.get())))?,
    )?;
    Ok(os)
}

fn with_constants(lua: &Lua, channel: &Rc<ScriptChannel>) -> mlua::Result<Table> {
    let redis = lua.create_table()?;
    redis.set("log", with_channel(lua, channel, log)?)?;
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
fn call(stack: &mut Stack<'_>, channel: &ScriptChannel, raises: bool) -> mlua::Result<usize> {
    if channel.call.borrow().steps > SLICE_STEPS {
        channel.call.borrow_mut().steps = 0;
        channel.pause()?;
    }
    let mut call = channel.call.borrow_mut();
    let bytes_max =
        if stack.top() <= FEW_ARGUMENTS { usize::MAX } else { channel.budget.borrow().bytes_left() };
    let read = read_request(stack, &mut call.request, bytes_max);
    if read.is_err() {
        // If the budget was the cause, that error takes precedence.
        check_arguments(stack, channel)?;
    }
    call.protocol = channel.protocol.get();
    call.recorded = channel.recorded.get();
    drop(call);
    stack.truncate(0);
    match read {
        Ok(()) => channel.check_alive()?,
        Err(line) if raises => return Err(LuaError::line(line).into()),
        Err(line) => return errors::push_record(stack, &[("err", Item::String(line))]).map(|()| 1),
    }
    channel.is_calling.set(true);
    channel.suspend().inspect_err(|_| channel.is_calling.set(false))?;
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

/// Copies of this many arguments cannot be much more than the VM holds, so they are not checked against the budget.
const FEW_ARGUMENTS: usize = 3;

/// Fails if copies of all arguments would exceed the budget.
#[inline]
fn check_arguments(stack: &Stack<'_>, channel: &ScriptChannel) -> mlua::Result<()> {
    if stack.top() <= FEW_ARGUMENTS {
        return Ok(());
    }
    let len = |place| if let Item::String(text) = stack.get(place) { text.len() } else { 0 };
    channel.budget.borrow().check_bytes((1..=stack.top()).map(len).sum()).map_err(over_budget)
}

/// Replaces `request` by the arguments. Only strings and numbers are allowed, and no string beyond `bytes_max` in all.
#[inline]
fn read_request(stack: &Stack<'_>, request: &mut OwnedArgs, bytes_max: usize) -> Result<(), &'static [u8]> {
    if stack.top() == 0 {
        return Err(b"ERR Please specify at least one argument for this redis lib call");
    }
    request.clear();
    for place in 1..=stack.top() {
        let error: &[u8] = match stack.get(place) {
            Item::String(text) if request.bytes_len() + text.len() <= bytes_max && request.push(text) => {
                continue;
            }
            Item::Number(number) if request.push(DoubleText::for_argument(number).as_bytes()) => continue,
            Item::String(_) | Item::Number(_) => b"ERR Lua redis lib command arguments are too long",
            _ => b"ERR Lua redis lib command arguments must be strings or integers",
        };
        *request = OwnedArgs::default();
        return Err(error);
    }
    Ok(())
}

/// `redis.error_reply(text)`. Adds the code `ERR` if the text has none, and trims line breaks.
fn error_reply(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let Some(text) = single_string(stack) else { return reply_table(stack, "err", WRONG_ARGUMENTS) };
    let text = text.strip_prefix(b"-").unwrap_or(&text);
    let (code, mut rest) = match text.iter().position(|byte| *byte == b' ') {
        Some(blank) => (&text[..blank], &text[blank + 1..]),
        None => (b"ERR".as_slice(), text),
    };
    while let [b'\r' | b'\n', inner @ ..] | [inner @ .., b'\r' | b'\n'] = rest {
        rest = inner;
    }
    reply_table(stack, "err", &[code, b" ", rest].concat())
}

fn status_reply(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    match single_string(stack) {
        Some(text) => reply_table(stack, "ok", &text),
        None => reply_table(stack, "err", WRONG_ARGUMENTS),
    }
}

const WRONG_ARGUMENTS: &[u8] = b"ERR wrong number or type of arguments";

fn reply_table(stack: &mut Stack<'_>, field: &str, text: &[u8]) -> mlua::Result<usize> {
    errors::push_record(stack, &[(field, Item::String(text))]).map(|()| 1)
}

fn single_string(stack: &Stack<'_>) -> Option<Vec<u8>> {
    match stack.argument(1) {
        Some(Item::String(text)) if stack.top() == 1 => Some(text.to_vec()),
        _ => None,
    }
}

fn sha1hex(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    if stack.top() != 1 {
        return Err(LuaError::line(b"ERR wrong number of arguments").into());
    }
    let text = errors::string_at(stack, 1, "sha1hex").unwrap_or_default();
    stack.count_work(text.len());
    stack.returns(Item::String(super::ScriptDigest::of(&text).to_string().as_bytes()))
}

/// `redis.log(level, text, ...)`
fn log(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    if stack.top() < 2 {
        return Err(LuaError::line(b"ERR redis.log() requires two arguments or more.").into());
    }
    let Item::Number(number) = stack.get(1) else {
        return Err(LuaError::line(b"ERR First argument must be a number (log level).").into());
    };
    let level = usize::try_from(number as i64).ok().and_then(|number| LOG_LEVELS.get(number));
    let Some((_, level)) = level else {
        return Err(LuaError::line(b"ERR Invalid debug level.").into());
    };
    check_arguments(stack, channel)?;
    let texts: Vec<Vec<u8>> =
        (2..=stack.top()).filter_map(|place| errors::string_at(stack, place, "log").ok()).collect();
    channel.ask(ScriptRequest::Log(*level, texts.join(&b' '))).map(|_| 0)
}

fn set_protocol(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    if stack.top() != 1 {
        return Err(LuaError::line(b"ERR redis.setresp() requires one argument.").into());
    }
    match errors::integer_at(stack, 1) {
        Some(2) => channel.protocol.set(Protocol::Resp2),
        Some(3) => channel.protocol.set(Protocol::Resp3),
        _ => return Err(LuaError::line(b"ERR RESP version must be 2 or 3.").into()),
    }
    Ok(0)
}

/// `redis.set_repl(flags)`. Replicas and the append-only file share one stream, so effects are recorded for
/// both or for neither.
fn set_recording(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    if stack.top() != 1 {
        return Err(LuaError::line(b"ERR redis.set_repl() requires one argument.").into());
    }
    match errors::integer_at(stack, 1) {
        Some(flags) if flags & !REPL_ALL == 0 => channel.recorded.set(flags != 0),
        _ => {
            return Err(LuaError::line(
                b"ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
            )
            .into());
        }
    }
    Ok(0)
}

/// `redis.acl_check_cmd(command, ...)`
fn check_permission(stack: &mut Stack<'_>, channel: &ScriptChannel) -> mlua::Result<usize> {
    check_arguments(stack, channel)?;
    let mut request = OwnedArgs::default();
    let read = match stack.top() == 0 {
        true => {
            Err(b"ERR Please specify at least one argument for this redis.acl_check_cmd() call".as_slice())
        }
        false => read_request(stack, &mut request, usize::MAX).map_err(|_| {
            b"ERR redis.acl_check_cmd() command arguments must be strings or integers".as_slice()
        }),
    };
    read.map_err(LuaError::line)?;
    match channel.ask(ScriptRequest::Permission(request))? {
        EngineResponse::Permission(Some(allowed)) => stack.push(Item::Boolean(allowed)).map(|()| 1),
        EngineResponse::Permission(None) => {
            Err(LuaError::line(b"ERR Invalid command passed to redis.acl_check_cmd()").into())
        }
        _ => unreachable!("a permission request has a permission response"),
    }
}
