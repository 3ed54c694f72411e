//! Iterates over tables in a deterministic order. Lua 5.1 hashes tables, functions and coroutines by address,
//! which affects the order of all keys in the same table. A table with one such key is therefore sorted:
//! numbers, strings, booleans, then that key. Several such keys have no deterministic order, so iterating
//! fails. `prelude.lua` does the same for `pairs` and `next`.

use crate::errors::LuaError;
use crate::{Item, Stack};

/// The error for scripts, also used by `prelude.lua`.
pub const NO_ORDER: &str = "a table with several keys that are tables, functions or coroutines has no order: it can't be walked through";

/// What the keys of a table are.
#[derive(Default)]
pub struct Keys {
    pub count: i64,
    /// How many are positive integers, and the largest of these.
    pub indexes: i64,
    pub index_max: i64,
    /// How many are identified only by their address.
    pub nameless: usize,
}

impl Keys {
    pub fn of(stack: &mut Stack<'_>, table: usize) -> mlua::Result<Keys> {
        let mut keys = Keys::default();
        stack.walk(table, |stack, key| {
            keys.count += 1;
            match stack.get(key) {
                Item::Number(index) if index > 0.0 && index as i64 as f64 == index => {
                    keys.indexes += 1;
                    keys.index_max = keys.index_max.max(index as i64);
                }
                Item::Table | Item::Other(_) => keys.nameless += 1,
                _ => {}
            }
            Ok(true)
        })?;
        Ok(keys)
    }

    /// Calls `visit` with the place of each key, in deterministic order. Its value lies above it.
    pub fn for_each(
        &self,
        stack: &mut Stack<'_>,
        table: usize,
        visit: &mut dyn FnMut(&mut Stack<'_>, usize) -> mlua::Result<()>,
    ) -> mlua::Result<()> {
        match self.nameless {
            0 => return stack.walk(table, |stack, key| visit(stack, key).map(|()| true)),
            1 => {}
            _ => return Err(LuaError::text(NO_ORDER).into()),
        }
        let (pairs, mut order) = (stack.push_table(0, 0)?, Vec::new());
        stack.walk(table, |stack, key| {
            let index = 2 * order.len() as i32 + 1;
            order.push((Rank::of(stack.get(key)), index));
            stack.set_element(pairs, index + 1)?;
            stack.push_copy(key)?;
            stack.set_element(pairs, index).map(|()| true)
        })?;
        order.sort_by(|one, other| one.partial_cmp(other).expect("no key is NaN"));
        for (_, index) in order {
            stack.push_element(pairs, index)?;
            stack.push_element(pairs, index + 1)?;
            visit(stack, pairs + 1)?;
            stack.truncate(pairs);
        }
        stack.pop();
        Ok(())
    }
}

#[derive(PartialEq, PartialOrd)]
enum Rank {
    Number(f64),
    String(Vec<u8>),
    Boolean(bool),
    Null,
    Nameless,
}

impl Rank {
    fn of(key: Item<'_>) -> Rank {
        match key {
            Item::Number(number) => Rank::Number(number),
            Item::String(text) => Rank::String(text.to_vec()),
            Item::Boolean(value) => Rank::Boolean(value),
            Item::Null => Rank::Null,
            _ => Rank::Nameless,
        }
    }
}

/// For `prelude.lua`: whether the argument is a table whose order in Lua is deterministic.
pub fn has_order(stack: &mut Stack<'_>) -> mlua::Result<usize> {
    let has_order = stack.get(1) == Item::Table && Keys::of(stack, 1)?.nameless == 0;
    stack.push(Item::Boolean(has_order)).map(|()| 1)
}
