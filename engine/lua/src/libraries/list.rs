//! Makes a list of values as a decoder finds them. A table that grows by one element at a time is copied at each power of
//! two, so the first elements wait on the stack.

use crate::{Item, Stack};

/// Elements wait below this place only: deeper lists need the rest of the stack.
const PLACE_MAX: usize = 256;

pub(super) struct List {
    place: usize,
    len: i32,
    has_table: bool,
}

impl List {
    pub fn begin(stack: &Stack<'_>) -> List {
        List { place: stack.top() + 1, len: 0, has_table: false }
    }

    /// The top value is the next element.
    pub fn add(&mut self, stack: &mut Stack<'_>) -> mlua::Result<()> {
        self.len += 1;
        match self.has_table {
            true => stack.set_element(self.place, self.len),
            // The length of a list with holes depends on how it has grown.
            false if matches!(stack.last(), Item::Nil) => self.make_table(stack, 0),
            false if stack.top() >= PLACE_MAX => {
                self.make_table(stack, (self.len as usize).next_power_of_two())
            }
            false => Ok(()),
        }
    }

    /// Leaves the list on top of the stack.
    pub fn finish(mut self, stack: &mut Stack<'_>) -> mlua::Result<()> {
        if self.has_table { Ok(()) } else { self.make_table(stack, self.len as usize) }
    }

    fn make_table(&mut self, stack: &mut Stack<'_>, room: usize) -> mlua::Result<()> {
        self.has_table = true;
        stack.push_table(room, 0)?;
        stack.insert(self.place);
        for index in 1..=self.len {
            stack.push_copy(self.place + index as usize)?;
            stack.set_element(self.place, index)?;
        }
        stack.truncate(self.place);
        Ok(())
    }
}
