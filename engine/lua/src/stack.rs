//! The stack of one call. Its places count from 1.
//!
//! Every `unsafe` block here rests on the same facts: `top` is the height of the stack, `room` places are reserved, a place is
//! checked before its use, and the VM has no memory limit meanwhile.

use std::cell::Cell;
use std::ffi::{CStr, c_int};

use mlua::{Error, Function, Lua, Result, ffi};

/// Memory is compared with the limit after so many new bytes.
const UNCHECKED_BYTES_MAX: usize = 16 << 10;
/// About what a value takes beside its content.
const VALUE_BYTES: usize = 40;

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Item<'s> {
    Nil,
    Boolean(bool),
    Number(f64),
    String(&'s [u8]),
    Table,
    /// The only light userdata that scripts have: `cjson.null`.
    Null,
    /// With the name of its type.
    Other(&'static str),
}

impl Item<'_> {
    pub fn type_name(&self) -> &'static str {
        match self {
            Item::Nil => "nil",
            Item::Boolean(_) => "boolean",
            Item::Number(_) => "number",
            Item::String(_) => "string",
            Item::Table => "table",
            Item::Null => "userdata",
            Item::Other(name) => name,
        }
    }
}

/// A call of a function that is written in Lua.
pub struct Frame {
    /// The name of its chunk, and the same as Lua's messages show it.
    pub source: String,
    pub short_source: String,
    pub line: usize,
}

/// A function that [`Stack::keep_function`] has put into the VM's registry.
#[must_use = "the registry keeps the function until it is taken"]
pub struct KeptFunction(c_int);

impl KeptFunction {
    /// Takes it from the registry. Not while a function of this crate runs.
    pub fn take(self, lua: &Lua) -> Result<Function> {
        // `exec_raw` protects the calls.
        unsafe {
            lua.exec_raw((), |state| {
                ffi::lua_rawgeti_(state, ffi::LUA_REGISTRYINDEX, self.0);
                ffi::luaL_unref(state, ffi::LUA_REGISTRYINDEX, self.0);
            })
        }
    }
}

pub struct Stack<'c> {
    state: *mut ffi::lua_State,
    is_hook: bool,
    top: usize,
    room: usize,
    /// The key of the innermost walk over a table. It and all below it stay as they are.
    pinned: usize,
    bytes_max: usize,
    unchecked_bytes: &'c Cell<usize>,
    /// The bytes that this call has created, walked over or read, which are the measure of its work.
    work_bytes: usize,
}

impl<'c> Stack<'c> {
    /// # Safety
    /// Lua has just called a function of C or the hook with `state`, and its allocations do not fail.
    pub(crate) unsafe fn new(
        state: *mut ffi::lua_State,
        is_hook: bool,
        bytes_max: usize,
        unchecked_bytes: &'c Cell<usize>,
    ) -> Self {
        let top = unsafe { ffi::lua_gettop(state) } as usize;
        // A hook finds the values of the function that it interrupts.
        let pinned = if is_hook { top } else { 0 };
        Stack {
            state,
            is_hook,
            top,
            room: top + ffi::LUA_MINSTACK as usize,
            pinned,
            bytes_max,
            unchecked_bytes,
            work_bytes: 0,
        }
    }

    /// Counts the reading of so many bytes as work of this call. New values and walks over tables count by themselves.
    #[inline]
    pub fn count_work(&mut self, bytes: usize) {
        self.work_bytes = self.work_bytes.saturating_add(bytes);
    }

    pub(crate) fn work_bytes(&self) -> usize {
        self.work_bytes
    }

    /// Makes room for an error, which no limit may refuse.
    pub(crate) fn begin_error(&mut self, top: usize) {
        self.truncate(top);
        self.bytes_max = 0;
    }

    /// The argument at a place, if there are so many.
    #[inline]
    pub fn argument(&self, place: usize) -> Option<Item<'_>> {
        (place <= self.top).then(|| self.get(place))
    }

    /// The highest place. At first it is the number of arguments.
    #[inline]
    pub fn top(&self) -> usize {
        self.top
    }

    #[inline]
    pub fn get(&self, place: usize) -> Item<'_> {
        let (state, at) = (self.state, self.checked(place));
        // A string stays on the stack while `self` is borrowed, and Lua does not move strings.
        unsafe {
            match ffi::lua_type(state, at) {
                ffi::LUA_TNIL => Item::Nil,
                ffi::LUA_TBOOLEAN => Item::Boolean(ffi::lua_toboolean(state, at) != 0),
                ffi::LUA_TNUMBER => Item::Number(ffi::lua_tonumber(state, at)),
                ffi::LUA_TSTRING => {
                    let mut len = 0;
                    let bytes = ffi::lua_tolstring(state, at, &mut len);
                    Item::String(std::slice::from_raw_parts(bytes.cast(), len))
                }
                ffi::LUA_TTABLE => Item::Table,
                ffi::LUA_TLIGHTUSERDATA => Item::Null,
                ffi::LUA_TFUNCTION => Item::Other("function"),
                ffi::LUA_TTHREAD => Item::Other("thread"),
                _ => Item::Other("userdata"),
            }
        }
    }

    #[inline]
    pub fn last(&self) -> Item<'_> {
        self.get(self.top)
    }

    /// Drops all above a place.
    #[inline]
    pub fn truncate(&mut self, top: usize) {
        assert!((self.pinned..=self.top).contains(&top), "the place is on the stack");
        self.top = top;
        unsafe { ffi::lua_settop(self.state, top as c_int) };
    }

    #[inline]
    pub fn pop(&mut self) {
        self.truncate(self.top - 1);
    }

    /// `Table` pushes an empty table, and `Other` nil.
    #[inline]
    pub fn push(&mut self, item: Item<'_>) -> Result<()> {
        match item {
            Item::Table => return self.push_table(0, 0).map(drop),
            Item::String(bytes) => self.count_bytes(bytes.len() + VALUE_BYTES)?,
            _ => {}
        }
        self.grow()?;
        unsafe {
            match item {
                Item::Boolean(value) => ffi::lua_pushboolean(self.state, value.into()),
                Item::Number(number) => ffi::lua_pushnumber(self.state, number),
                Item::String(bytes) => ffi::lua_pushlstring_(self.state, bytes.as_ptr().cast(), bytes.len()),
                Item::Null => ffi::lua_pushlightuserdata(self.state, std::ptr::null_mut()),
                _ => ffi::lua_pushnil(self.state),
            }
        }
        Ok(())
    }

    /// Pushes the only result of a function.
    #[inline]
    pub fn returns(&mut self, item: Item<'_>) -> Result<usize> {
        self.push(item).map(|()| 1)
    }

    /// A table with room for so many elements and other fields. Returns its place.
    #[inline]
    pub fn push_table(&mut self, elements: usize, fields: u8) -> Result<usize> {
        let elements = elements.min(1 << 24);
        self.count_bytes(16 * elements + VALUE_BYTES)?;
        self.grow()?;
        unsafe { ffi::lua_createtable(self.state, elements as c_int, fields.into()) };
        Ok(self.top)
    }

    #[inline]
    pub fn push_copy(&mut self, place: usize) -> Result<()> {
        let at = self.checked(place);
        self.grow().map(|()| unsafe { ffi::lua_pushvalue(self.state, at) })
    }

    /// Pushes `table[index]`.
    #[inline]
    pub fn push_element(&mut self, table: usize, index: i32) -> Result<()> {
        let table = self.checked_table(table);
        self.grow().map(|()| unsafe { ffi::lua_rawgeti_(self.state, table, index) })
    }

    /// Pushes `table[name]`.
    #[inline]
    pub fn push_field(&mut self, table: usize, name: &str) -> Result<Item<'_>> {
        let table = self.checked_table(table);
        self.push(Item::String(name.as_bytes()))?;
        unsafe { ffi::lua_rawget_(self.state, table) };
        Ok(self.last())
    }

    /// False, and nothing is pushed, if the table has none.
    #[inline]
    pub fn push_metatable(&mut self, table: usize) -> Result<bool> {
        let table = self.checked_table(table);
        self.grow()?;
        let is_there = unsafe { ffi::lua_getmetatable(self.state, table) } != 0;
        self.top -= usize::from(!is_there);
        Ok(is_there)
    }

    /// `#table`
    pub fn length(&self, table: usize) -> usize {
        unsafe { ffi::lua_objlen(self.state, self.checked_table(table)) }
    }

    /// Pops a value into `table[index]`.
    #[inline]
    pub fn set_element(&mut self, table: usize, index: i32) -> Result<()> {
        let table = self.begin_change(table, 1)?;
        unsafe { ffi::lua_rawseti_(self.state, table, index) };
        Ok(())
    }

    /// Pops a value and the key below it into a table. False if the key is nil or NaN, which no table can have.
    #[inline]
    pub fn set(&mut self, table: usize) -> Result<bool> {
        let key = self.get(self.top - 1);
        if matches!(key, Item::Nil) || matches!(key, Item::Number(number) if number.is_nan()) {
            self.truncate(self.top - 2);
            return Ok(false);
        }
        let table = self.begin_change(table, 2)?;
        unsafe { ffi::lua_rawset(self.state, table) };
        Ok(true)
    }

    /// Pops a table, which becomes the metatable of another one.
    pub fn set_metatable(&mut self, table: usize) -> Result<()> {
        self.checked_table(self.top);
        let table = self.begin_change(table, 1)?;
        unsafe { ffi::lua_setmetatable(self.state, table) };
        Ok(())
    }

    /// Moves the top value down to a place. The values from there on move up.
    pub fn insert(&mut self, place: usize) {
        assert!(place > self.pinned, "a walk needs its table and its key");
        unsafe { ffi::lua_insert(self.state, self.checked(place)) };
    }

    /// Calls `visit` with the place of each key, in Lua's order. Its value lies above it. `visit` returns whether to go on.
    ///
    /// Lua fails where a walk has lost its key, so `visit` removes no field of this table.
    #[inline]
    pub fn walk(
        &mut self,
        table: usize,
        mut visit: impl FnMut(&mut Self, usize) -> Result<bool>,
    ) -> Result<()> {
        let table = self.checked_table(table);
        self.push(Item::Nil)?;
        let (key, outer) = (self.top, self.pinned);
        self.grow()?;
        self.pinned = key;
        let mut goes_on = Ok(true);
        while matches!(goes_on, Ok(true)) && unsafe { ffi::lua_next(self.state, table) } != 0 {
            self.top = key + 1;
            self.count_work(VALUE_BYTES);
            goes_on = visit(self, key);
            self.truncate(key);
        }
        self.pinned = outer;
        self.truncate(key - 1);
        goes_on.map(drop)
    }

    /// Pushes a function that does the same as one of [`crate::function`], and is bound to the value at another place.
    pub fn push_bound(&mut self, function: usize, binding: usize) -> Result<()> {
        let (function, binding) = (self.checked(function), self.checked(binding));
        let ours: ffi::lua_CFunction = crate::enter;
        let is_ours = unsafe { ffi::lua_tocfunction(self.state, function) }
            .is_some_and(|its| std::ptr::fn_addr_eq(its, ours));
        assert!(is_ours, "the place has a function of this crate");
        self.count_bytes(2 * VALUE_BYTES)?;
        self.grow()?;
        unsafe { ffi::lua_getupvalue(self.state, function, 1) };
        self.push_copy(binding as usize)?;
        self.top -= 1;
        unsafe { ffi::lua_pushcclosure(self.state, crate::enter, 2) };
        Ok(())
    }

    /// Pushes the value that the running function is bound to, or nil. Returns its place.
    #[inline]
    pub fn push_binding(&mut self) -> Result<usize> {
        assert!(!self.is_hook, "a hook has no upvalues");
        self.grow()?;
        unsafe { ffi::lua_pushvalue(self.state, ffi::lua_upvalueindex(2)) };
        Ok(self.top)
    }

    /// `None` if the place has no function.
    pub fn keep_function(&mut self, place: usize) -> Result<Option<KeptFunction>> {
        if self.get(place) != Item::Other("function") {
            return Ok(None);
        }
        self.count_bytes(VALUE_BYTES)?;
        // The registry's list of free entries takes another place.
        self.push_copy(place)?;
        self.push(Item::Nil)?;
        self.pop();
        self.top -= 1;
        Ok(Some(KeptFunction(unsafe { ffi::luaL_ref(self.state, ffi::LUA_REGISTRYINDEX) })))
    }

    /// The call so many levels above the running one. `None` if there is none, or if it is no function of Lua.
    pub fn frame(&self, level: usize) -> Option<Frame> {
        // These two take no memory of the VM. The texts belong to a function that is running.
        unsafe {
            let mut record: ffi::lua_Debug = std::mem::zeroed();
            if ffi::lua_getstack(self.state, c_int::try_from(level).ok()?, &mut record) == 0 {
                return None;
            }
            ffi::lua_getinfo(self.state, c"Sl".as_ptr(), &mut record);
            let line = usize::try_from(record.currentline).ok()?;
            let text = |text| CStr::from_ptr(text).to_string_lossy().into_owned();
            Some(Frame { source: text(record.source), short_source: text(record.short_src.as_ptr()), line })
        }
    }

    pub fn used_bytes(&self) -> usize {
        (unsafe { ffi::lua_gc(self.state, ffi::LUA_GCCOUNT, 0) } as usize) << 10
    }

    pub fn collect_garbage(&mut self) {
        unsafe { ffi::lua_gc(self.state, ffi::LUA_GCCOLLECT, 0) };
    }

    #[inline]
    fn checked(&self, place: usize) -> c_int {
        assert!((1..=self.top).contains(&place), "the place is on the stack");
        place as c_int
    }

    #[inline]
    fn checked_table(&self, place: usize) -> c_int {
        let at = self.checked(place);
        assert!(unsafe { ffi::lua_type(self.state, at) } == ffi::LUA_TTABLE, "the place has a table");
        at
    }

    /// The caller pops so many values into a table.
    #[inline]
    fn begin_change(&mut self, table: usize, values: usize) -> Result<c_int> {
        let at = self.checked_table(table);
        assert!(self.top >= table.max(self.pinned) + values, "the values lie above the table");
        self.count_bytes(VALUE_BYTES)?;
        self.top -= values;
        Ok(at)
    }

    /// The caller pushes one value. Lua has room for 8,000.
    #[inline]
    fn grow(&mut self) -> Result<()> {
        if self.top == self.room {
            if unsafe { ffi::lua_checkstack(self.state, 1) } == 0 {
                return Err(Error::StackError);
            }
            self.room += 1;
        }
        self.top += 1;
        Ok(())
    }

    #[inline]
    fn count_bytes(&mut self, bytes: usize) -> Result<()> {
        self.count_work(bytes);
        self.unchecked_bytes.set(self.unchecked_bytes.get() + bytes);
        if self.unchecked_bytes.get() > UNCHECKED_BYTES_MAX { self.check_memory(bytes) } else { Ok(()) }
    }

    /// Lua's own allocations fail at the limit without a look for garbage, so some room stays for them.
    #[cold]
    fn check_memory(&mut self, more: usize) -> Result<()> {
        let fits =
            |stack: &Self| stack.bytes_max == 0 || stack.used_bytes() + more + (1 << 20) <= stack.bytes_max;
        if !fits(self) {
            self.collect_garbage();
        }
        fits(self)
            .then(|| self.unchecked_bytes.set(0))
            .ok_or_else(|| Error::MemoryError("not enough memory".to_owned()))
    }
}
