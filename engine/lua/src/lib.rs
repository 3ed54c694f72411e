//! Functions for Lua 5.1 that work on its stack. All that scripts can call goes through this crate: the callbacks of `mlua` give
//! each string and table a counted handle, which takes longer than creating it, and their errors are userdata with finalizers.
//!
//! Lua raises an error by a long jump, which must not pass a frame of Rust that owns something. So nothing raises one while such a
//! function runs:
//!
//! - The VM's memory limit is off. [`Stack`] checks the limit itself.
//! - [`Stack`] checks each place, type and key, calls no function and uses no metamethods.
//! - The garbage collector calls no finalizer, whose call could fail at the limits of depth: errors are plain values, functions
//!   live as long as the VM, and scripts cannot make userdata. So the VM must get no callback or userdata from `mlua`.
//! - The function's error is raised after it has returned.
//!
//! In return a function uses the VM only through its [`Stack`].
//!
//! The functions that need no server are here too: [`libraries`], [`patterns`] and [`table_order`].

#[forbid(unsafe_code)]
pub mod errors;
#[forbid(unsafe_code)]
pub mod libraries;
mod meter;
#[forbid(unsafe_code)]
pub mod patterns;
mod scoped_fn;
mod stack;
#[forbid(unsafe_code)]
pub mod table_order;

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;

pub use meter::{metered_function, set_meter};
use mlua::{Error, Function, LightUserData, Lua, Result, WeakLua, ffi};
pub use scoped_fn::ScopedFn;
pub use stack::{Frame, Item, KeptFunction, Stack};

/// Memory limit for the values of all scripts.
pub const MEMORY_BYTES_MAX: usize = 256 << 20;

/// Finds its arguments on the stack. Returns how many values on top of it are its results.
type Body = dyn Fn(&mut Stack<'_>) -> Result<usize>;
/// Pushes the value that scripts see of an error.
type PushError = dyn Fn(&mut Stack<'_>, &Error) -> Result<()>;

/// What the functions of one VM share.
struct Shared {
    lua: WeakLua,
    push_error: Box<PushError>,
    /// A panic cannot pass Lua's frames. It waits here, and all calls fail until it is resumed.
    panic: RefCell<Option<Box<dyn Any + Send>>>,
    unchecked_bytes: Cell<usize>,
}

struct Closure {
    shared: Rc<Shared>,
    body: Box<Body>,
}

/// The VM's application data, which it drops when it closes.
struct Owner {
    shared: Rc<Shared>,
    closures: Vec<Rc<Closure>>,
}

/// Its address is the key of the hook's closure in the registry.
static HOOK_KEY: u8 = 0;

/// Prepares a VM for the other functions of this crate. Once only.
pub fn install(lua: &Lua, push_error: impl Fn(&mut Stack<'_>, &Error) -> Result<()> + 'static) {
    assert!(lua.app_data_ref::<Owner>().is_none(), "the functions of a VM live as long as it does");
    let (panic, unchecked_bytes) = Default::default();
    let shared =
        Rc::new(Shared { lua: lua.weak(), push_error: Box::new(push_error), panic, unchecked_bytes });
    lua.set_app_data(Owner { shared, closures: Vec::new() });
}

/// A function that lives as long as the VM.
pub fn function(lua: &Lua, body: impl Fn(&mut Stack<'_>) -> Result<usize> + 'static) -> Result<Function> {
    let upvalues = (own(lua, Box::new(body)), mlua::Nil);
    // SAFETY: `exec_raw` pushes the two upvalues, and protects the call.
    unsafe { lua.exec_raw(upvalues, |state| ffi::lua_pushcclosure(state, enter, 2)) }
}

/// Calls `body` after each so many instructions, also in coroutines that are created later. It needs no call in Lua, so it works
/// at any depth.
pub fn set_hook(
    lua: &Lua,
    instructions: u32,
    body: impl Fn(&mut Stack<'_>) -> Result<()> + 'static,
) -> Result<()> {
    let entry = (LightUserData(hook_key()), own(lua, Box::new(move |stack| body(stack).map(|()| 0))));
    // SAFETY: `exec_raw` pushes the key and the value, and protects the call.
    unsafe {
        lua.exec_raw(entry, |state| {
            ffi::lua_rawset(state, ffi::LUA_REGISTRYINDEX);
            ffi::lua_sethook(state, Some(enter_hook), ffi::LUA_MASKCOUNT, instructions as c_int);
        })
    }
}

/// Makes the hook of [`set_hook`] count its instructions from now, and no longer from its last call.
pub fn restart_hook(lua: &Lua, instructions: u32) -> Result<()> {
    // SAFETY: This sets the hook that the VM has already, if any, and leaves the stack alone.
    unsafe {
        lua.exec_raw((), |state| {
            ffi::lua_sethook(state, ffi::lua_gethook(state), ffi::LUA_MASKCOUNT, instructions as c_int);
        })
    }
}

/// Goes on with the panic of a function, if there was one. To be called when Lua has returned.
pub fn resume_panic(lua: &Lua) {
    let panic = lua.app_data_ref::<Owner>().and_then(|owner| owner.shared.panic.take());
    if let Some(panic) = panic {
        resume_unwind(panic);
    }
}

fn hook_key() -> *mut c_void {
    (&raw const HOOK_KEY).cast_mut().cast()
}

/// Gives the VM a closure, and returns its address.
fn own(lua: &Lua, body: Box<Body>) -> LightUserData {
    let mut owner = lua.app_data_mut::<Owner>().expect("`install` was called");
    let closure = Rc::new(Closure { shared: Rc::clone(&owner.shared), body });
    let address = Rc::as_ptr(&closure).cast_mut().cast();
    owner.closures.push(closure);
    LightUserData(address)
}

/// The first upvalue points to a `Closure`. The second one is for [`Stack::push_binding`].
pub(crate) unsafe extern "C-unwind" fn enter(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: The VM owns the closure. This frame owns nothing when it raises the error.
    unsafe {
        let closure = &*ffi::lua_touserdata(state, ffi::lua_upvalueindex(1)).cast::<Closure>();
        match closure.call(state, false) {
            Some(results) => results,
            None => ffi::lua_error(state),
        }
    }
}

unsafe extern "C-unwind" fn enter_hook(state: *mut ffi::lua_State, _: *mut ffi::lua_Debug) {
    // SAFETY: `set_hook` has stored the address of a closure, which the VM owns. This frame owns nothing when it raises the
    // error.
    unsafe {
        ffi::lua_pushlightuserdata(state, hook_key());
        ffi::lua_rawget_(state, ffi::LUA_REGISTRYINDEX);
        let closure = &*ffi::lua_touserdata(state, -1).cast::<Closure>();
        ffi::lua_pop(state, 1);
        if closure.call(state, true).is_none() {
            ffi::lua_error(state);
        }
    }
}

impl Closure {
    /// `None` if it has failed. The error is on top of the stack then.
    ///
    /// # Safety
    /// Lua has just called a function of C, or the hook, with `state`.
    unsafe fn call(&self, state: *mut ffi::lua_State, is_hook: bool) -> Option<c_int> {
        let shared = &*self.shared;
        // SAFETY: Lua has called us. Below a hook lie the values of the function that it interrupts.
        let floor = if is_hook { unsafe { ffi::lua_gettop(state) } } else { 0 };
        if shared.panic.borrow().is_none() {
            let outcome = catch_unwind(AssertUnwindSafe(|| {
                let lua = shared.lua.upgrade();
                let limit = lua.set_memory_limit(0).expect("the VM has mlua's allocator");
                // SAFETY: The limit is off until the stack is dropped.
                let mut stack = unsafe { Stack::new(state, is_hook, limit, &shared.unchecked_bytes) };
                let results = (self.body)(&mut stack).map_err(|error| {
                    stack.begin_error(floor as usize);
                    (shared.push_error)(&mut stack, &error).expect("there is room for an error");
                    assert!(stack.top() > floor as usize, "the error is on the stack");
                });
                assert!(results.unwrap_or(0) <= stack.top(), "the results are on the stack");
                lua.set_memory_limit(limit).expect("the VM has mlua's allocator");
                results.ok().map(|results| results as c_int)
            }));
            match outcome {
                Ok(results) => return results,
                Err(panic) => *shared.panic.borrow_mut() = Some(panic),
            }
        }
        // SAFETY: Lua has reserved places above the floor, and nil takes no memory.
        unsafe {
            ffi::lua_settop(state, floor);
            ffi::lua_pushnil(state);
        }
        None
    }
}
