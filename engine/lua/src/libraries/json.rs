//! `cjson`: the library's table and settings. `json_encode` and `json_decode` contain the conversions.

use mlua::{Lua, Table};

use super::{json_decode, json_encode};
use crate::errors::{self, LuaError, push_record};
use crate::{Item, Stack, function, metered_function};

/// Settings that scripts can change.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    /// Encode sparse lists as objects instead of failing.
    pub sparse_convert: bool,
    pub sparse_ratio: i64,
    pub sparse_safe: i64,
    pub encode_depth_max: i64,
    pub decode_depth_max: i64,
    pub precision: i64,
    pub encode_invalid: Invalid,
    pub decode_invalid: bool,
    keep_buffer: bool,
    /// Mark decoded arrays, so that they are encoded as arrays even if they are empty.
    pub marks_arrays: bool,
}

/// How to handle NaN and infinities.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Invalid {
    Refused,
    Written,
    Null,
}

/// Hard limit for the nesting of values, independent of settings.
pub(super) const DEPTH_MAX: usize = 5_000;

const DEFAULTS: Settings = Settings {
    sparse_convert: false,
    sparse_ratio: 2,
    sparse_safe: 10,
    encode_depth_max: 1_000,
    decode_depth_max: 1_000,
    precision: 14,
    encode_invalid: Invalid::Refused,
    decode_invalid: true,
    keep_buffer: true,
    marks_arrays: false,
};

/// The metatable of a marked array has this field.
pub(super) const ARRAY_MARK: &str = "__is_cjson_array";

type Method = fn(&mut Stack<'_>) -> mlua::Result<usize>;

/// Each instance has these functions, bound to a table with its settings.
const METHODS: [(&str, Method); 11] = [
    ("encode", encode),
    ("decode", decode),
    ("encode_max_depth", |stack| {
        integer_setting(stack, "encode_max_depth", i32::MAX, |s| &mut s.encode_depth_max)
    }),
    ("decode_max_depth", |stack| {
        integer_setting(stack, "decode_max_depth", i32::MAX, |s| &mut s.decode_depth_max)
    }),
    ("encode_number_precision", |stack| {
        integer_setting(stack, "encode_number_precision", 14, |s| &mut s.precision)
    }),
    ("encode_keep_buffer", |stack| boolean_setting(stack, |s| &mut s.keep_buffer)),
    ("decode_invalid_numbers", |stack| boolean_setting(stack, |s| &mut s.decode_invalid)),
    ("decode_array_with_array_mt", marks_arrays),
    ("encode_invalid_numbers", encode_invalid),
    ("encode_sparse_array", sparse),
    ("new", |stack| {
        let settings = stack.push_binding()?;
        stack.push_element(settings, METHODS_INDEX)?;
        instance(stack)
    }),
];

/// The table of settings has numbers from 1 on, and here a list of the unbound functions.
const METHODS_INDEX: i32 = 0;

impl Settings {
    /// Those of the running function's instance.
    fn load(stack: &mut Stack<'_>) -> mlua::Result<Settings> {
        let (table, mut numbers) = (stack.push_binding()?, [0; 7]);
        for (number, index) in numbers.iter_mut().zip(1..) {
            stack.push_element(table, index)?;
            *number = errors::integer_at(stack, stack.top()).expect("`store` wrote it");
            stack.pop();
        }
        stack.pop();
        let [sparse_ratio, sparse_safe, encode_depth_max, decode_depth_max, precision, invalid, flags] =
            numbers;
        let [sparse_convert, decode_invalid, keep_buffer, marks_arrays] =
            [0, 1, 2, 3].map(|bit| flags >> bit & 1 == 1);
        Ok(Settings {
            sparse_convert,
            sparse_ratio,
            sparse_safe,
            encode_depth_max,
            decode_depth_max,
            precision,
            encode_invalid: [Invalid::Refused, Invalid::Written, Invalid::Null][invalid as usize],
            decode_invalid,
            keep_buffer,
            marks_arrays,
        })
    }

    fn store(self, stack: &mut Stack<'_>, table: usize) -> mlua::Result<()> {
        let flags = [self.sparse_convert, self.decode_invalid, self.keep_buffer, self.marks_arrays];
        let flags = flags.iter().rev().fold(0, |bits, flag| bits << 1 | i64::from(*flag));
        let (depths, invalid) = ([self.encode_depth_max, self.decode_depth_max], self.encode_invalid as i64);
        let numbers =
            [self.sparse_ratio, self.sparse_safe, depths[0], depths[1], self.precision, invalid, flags];
        numbers.into_iter().zip(1..).try_for_each(|(number, index)| {
            stack.push(Item::Number(number as f64))?;
            stack.set_element(table, index)
        })
    }

    /// Makes them those of the running function's instance.
    fn apply(self, stack: &mut Stack<'_>) -> mlua::Result<()> {
        let table = stack.push_binding()?;
        self.store(stack, table).map(|()| stack.pop())
    }
}

/// The library. Its settings outlast a script, so `note_settings` is called whenever one is read or changed.
pub fn cjson(lua: &Lua, note_settings: impl Fn() + Clone + 'static) -> mlua::Result<Table> {
    let mut methods = Vec::new();
    for (name, method) in METHODS {
        let is_setting = !matches!(name, "encode" | "decode" | "new");
        let note_settings = note_settings.clone();
        methods.push(metered_function(lua, move |stack| {
            if is_setting {
                note_settings();
            }
            method(stack)
        })?);
    }
    function(lua, instance)?.call(methods)
}

/// Returns a library with default settings. The list of the unbound functions is on top of the stack.
fn instance(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let (methods, settings) = (stack.top(), stack.push_table(7, 1)?);
    DEFAULTS.store(stack, settings)?;
    stack.push_copy(methods)?;
    stack.set_element(settings, METHODS_INDEX)?;
    let constants =
        [("null", Item::Null), ("_NAME", Item::String(b"cjson")), ("_VERSION", Item::String(b"2.1.0"))];
    push_record(stack, &constants)?;
    let library = stack.top();
    for ((name, _), index) in METHODS.iter().zip(1..) {
        stack.push_element(methods, index)?;
        stack.push(Item::String(name.as_bytes()))?;
        stack.push_bound(library + 1, settings)?;
        stack.set(library)?;
        stack.pop();
    }
    Ok(1)
}

fn encode(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    single(stack, "encode")?;
    let (settings, mut text) = (Settings::load(stack)?, Vec::with_capacity(256));
    json_encode::write(stack, &settings, &mut text, 1, 0)?;
    stack.returns(Item::String(&text))
}

fn decode(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    single(stack, "decode")?;
    let (text, settings) = (errors::string_at(stack, 1, "decode")?, Settings::load(stack)?);
    stack.count_work(text.len());
    json_decode::push(stack, settings, &text).map(|()| 1)
}

fn single(stack: &Stack<'_>, name: &str) -> mlua::Result<()> {
    match stack.top() {
        1 => Ok(()),
        _ => Err(LuaError::text(format!("bad argument #1 to '{name}' (expected 1 argument)")).into()),
    }
}

fn integer_setting(
    stack: &mut Stack<'_>,
    name: &str,
    max: i32,
    field: fn(&mut Settings) -> &mut i64,
) -> mlua::Result<usize> {
    let mut settings = Settings::load(stack)?;
    if stack.argument(1).is_some_and(|value| value != Item::Nil) {
        let number = errors::number_at(stack, 1, name)? as i64;
        if !(1..=i64::from(max)).contains(&number) {
            let text = format!("bad argument #1 to '{name}' (expected integer between 1 and {max})");
            return Err(LuaError::text(text).into());
        }
        *field(&mut settings) = number;
        settings.apply(stack)?;
    }
    stack.returns(Item::Number(*field(&mut settings) as f64))
}

fn boolean_setting(stack: &mut Stack<'_>, field: fn(&mut Settings) -> &mut bool) -> mlua::Result<usize> {
    let mut settings = Settings::load(stack)?;
    if let Some(Item::Boolean(value)) = stack.argument(1) {
        *field(&mut settings) = value;
        settings.apply(stack)?;
    }
    stack.returns(Item::Boolean(*field(&mut settings)))
}

fn encode_invalid(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let mut settings = Settings::load(stack)?;
    match stack.argument(1) {
        None | Some(Item::Nil) => {}
        Some(Item::Boolean(true)) => settings.encode_invalid = Invalid::Written,
        Some(Item::Boolean(false)) => settings.encode_invalid = Invalid::Refused,
        Some(Item::String(b"null")) => settings.encode_invalid = Invalid::Null,
        _ => {
            return Err(LuaError::text("bad argument #1 to 'encode_invalid_numbers' (invalid option)").into());
        }
    }
    settings.apply(stack)?;
    stack.returns(match settings.encode_invalid {
        Invalid::Refused => Item::Boolean(false),
        Invalid::Written => Item::Boolean(true),
        Invalid::Null => Item::String(b"null"),
    })
}

fn marks_arrays(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    const NAME: &str = "decode_array_with_array_mt";
    let refusal =
        |index: usize, why: &str| LuaError::text(format!("bad argument #{index} to '{NAME}' ({why})"));
    let mut settings = Settings::load(stack)?;
    match stack.argument(1) {
        _ if stack.top() > 1 => return Err(refusal(2, "found too many arguments").into()),
        None | Some(Item::Nil) => {}
        Some(Item::Boolean(marks)) => settings.marks_arrays = marks,
        Some(Item::String(word)) => {
            return Err(refusal(1, &format!("invalid option '{}'", String::from_utf8_lossy(word))).into());
        }
        Some(_) => return Err(refusal(1, "string expected").into()),
    }
    settings.apply(stack)?;
    stack.returns(Item::Boolean(settings.marks_arrays))
}

fn sparse(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let mut settings = Settings::load(stack)?;
    if let Some(Item::Boolean(convert)) = stack.argument(1) {
        settings.sparse_convert = convert;
    }
    let limit_at = |place| errors::integer_at(stack, place).map(|number| number.clamp(0, i32::MAX.into()));
    settings.sparse_ratio = limit_at(2).unwrap_or(settings.sparse_ratio);
    settings.sparse_safe = limit_at(3).unwrap_or(settings.sparse_safe);
    settings.apply(stack)?;
    stack.push(Item::Boolean(settings.sparse_convert))?;
    stack.push(Item::Number(settings.sparse_ratio as f64))?;
    stack.push(Item::Number(settings.sparse_safe as f64)).map(|()| 3)
}
