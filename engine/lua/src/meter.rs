//! Counts the work of library functions.
//!
//! To Lua's hook, a call is one instruction, even if it decodes a megabyte of JSON. A loop of such calls would run for
//! minutes before its time slice ends. So the functions whose work grows with their data report it to the VM's *meter*.

use std::ffi::c_int;
use std::rc::Rc;

use mlua::{Function, Lua, Result, Table, ffi};

use crate::{Item, Stack, function};

/// How many bytes a function reads or creates in a step, which is about the time of one instruction.
const BYTES_PER_STEP: usize = 8;
/// What sorting costs for each element, as a number of bytes.
const SORTED_ELEMENT_BYTES: usize = 256;
/// Lua's own functions report no less than this, because the report would take longer than their work.
const REPORTED_BYTES_MIN: usize = 1024;

/// Lua's own functions that report their work. All but `sort` return a string, whose length is the measure.
const BUILTINS: [(&str, &[&str]); 2] = [
    ("string", &["format", "gsub", "lower", "rep", "reverse", "sub", "upper"]),
    ("table", &["concat", "sort"]),
];

#[derive(Clone)]
struct Meter(Rc<dyn Fn(usize) -> Result<()>>);

/// Gives the VM its meter, which gets the steps of each call when that ends. Like the hook, it may suspend the script or
/// fail. The VM must have the libraries `string` and `table`, and must not have run any code yet.
pub fn set_meter(lua: &Lua, meter: impl Fn(usize) -> Result<()> + 'static) -> Result<()> {
    lua.set_app_data(Meter(Rc::new(meter)));
    let report = metered_function(lua, |stack| {
        if let Item::Number(bytes) = stack.last() {
            stack.count_work(bytes as usize);
        }
        Ok(0)
    })?;
    for (library, names) in BUILTINS {
        let library: Table = lua.globals().get(library)?;
        for name in names {
            let builtin: Function = library.get(*name)?;
            // SAFETY: `exec_raw` pushes the two upvalues, and protects the call.
            let metered: Function = unsafe {
                lua.exec_raw((builtin, &report), |state| ffi::lua_pushcclosure(state, enter_builtin, 2))?
            };
            library.set(*name, metered)?;
        }
    }
    Ok(())
}

/// Like [`function`], but what `body` does on its stack is reported to the meter, if the VM has one.
pub fn metered_function(
    lua: &Lua,
    body: impl Fn(&mut Stack<'_>) -> Result<usize> + 'static,
) -> Result<Function> {
    let meter = lua.app_data_ref::<Meter>().map(|meter| Meter::clone(&meter));
    let Some(Meter(meter)) = meter else { return function(lua, body) };
    function(lua, move |stack| {
        // A call that fails has worked too, and `pcall` lets a script repeat it.
        let results = body(stack);
        meter(stack.work_bytes() / BYTES_PER_STEP)?;
        results
    })
}

/// Runs the function of [`BUILTINS`] in the first upvalue, and reports its work to the function in the second. The builtin
/// runs in this call's frame, so its errors keep the name and the position that they have in Redis.
unsafe extern "C-unwind" fn enter_builtin(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: The builtins use no upvalues, and leave most of the twenty places free that Lua reserves for a call. This
    // frame owns nothing, so errors may pass it.
    unsafe {
        let Some(builtin) = ffi::lua_tocfunction(state, ffi::lua_upvalueindex(1)) else { return 0 };
        let results = builtin(state);
        let bytes = match results {
            0 => ffi::lua_objlen(state, 1).saturating_mul(SORTED_ELEMENT_BYTES),
            _ => ffi::lua_objlen(state, -results),
        };
        if bytes >= REPORTED_BYTES_MIN {
            ffi::lua_pushvalue(state, ffi::lua_upvalueindex(2));
            ffi::lua_pushnumber(state, bytes as f64);
            ffi::lua_call(state, 1, 0);
        }
        results
    }
}
