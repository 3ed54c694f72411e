//! Writes the lines of INFO and CLUSTER INFO. Monitoring calls them often and most values are numbers, so
//! they are written without `fmt`.

use std::cell::OnceCell;
use std::fmt::{self, Write};

use crate::state::census::Census;
use crate::{Engine, NodeControl, Session};

/// Appends lines of `name:value`.
pub struct InfoFields<'a>(pub &'a mut String);

/// A value in such a line.
pub trait FieldValue {
    fn write(self, text: &mut String);
}

impl InfoFields<'_> {
    pub fn add(&mut self, name: &str, value: impl FieldValue) {
        self.0.push_str(name);
        self.0.push(':');
        let start = self.0.len();
        value.write(self.0);
        // A host name or the like comes from a client, and must not add lines.
        if self.0[start..].contains(['\r', '\n']) {
            let value = self.0.split_off(start);
            self.0.push_str(&value.replace(['\r', '\n'], " "));
        }
        self.0.push_str("\r\n");
    }
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        impl FieldValue for $number {
            fn write(self, text: &mut String) {
                text.push_str(itoa::Buffer::new().format(self));
            }
        }
    )*};
}

numbers! { u8 u16 u32 u64 u128 usize i32 i64 }

/// True is `1`.
impl FieldValue for bool {
    fn write(self, text: &mut String) {
        text.push(if self { '1' } else { '0' });
    }
}

impl FieldValue for &str {
    fn write(self, text: &mut String) {
        text.push_str(self);
    }
}

impl FieldValue for String {
    fn write(self, text: &mut String) {
        text.push_str(&self);
    }
}

impl FieldValue for fmt::Arguments<'_> {
    fn write(self, text: &mut String) {
        text.write_fmt(self).expect("a string takes everything");
    }
}

/// What the sections are written from.
pub(super) struct InfoSource<'a> {
    pub engine: &'a Engine,
    pub node: &'a dyn NodeControl,
    /// The session that has sent INFO. It is not among the engine's clients meanwhile.
    pub(super) caller: Option<&'a Session>,
    census: OnceCell<Census>,
}

impl<'a> InfoSource<'a> {
    pub(super) fn new(
        engine: &'a Engine,
        node: &'a dyn NodeControl,
        caller: Option<&'a Session>,
    ) -> InfoSource<'a> {
        InfoSource { engine, node, caller, census: OnceCell::new() }
    }

    pub(super) fn census(&self) -> &Census {
        self.census.get_or_init(|| self.engine.clients.census(self.engine.data.now.mono))
    }
}
