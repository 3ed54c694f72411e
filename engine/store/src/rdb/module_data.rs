//! What modules write: their ids, and typed data, in which a mark precedes each item and another one ends them.

use bytes::{BufMut, Bytes, BytesMut};

use super::read::{RdbString, ReadError, Reader};
use super::write::{put_length, put_string};
use super::{RdbErrorKind, StringReader, opcode, search_indexes};

const END: u64 = 0;
const SIGNED: u64 = 1;
const UNSIGNED: u64 = 2;
const FLOAT: u64 = 3;
const DOUBLE: u64 = 4;
const STRING: u64 = 5;

/// An id has nine characters of six bits each, above the version of the module's data.
pub(crate) const MODULE_VERSION_MASK: u64 = (1 << 10) - 1;
const NAME_CHARACTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// The module's name in its id.
pub(crate) fn module_name(id: u64) -> String {
    (1..=9).map(|number| char::from(NAME_CHARACTERS[(id >> (64 - 6 * number)) as usize & 63])).collect()
}

/// The id of a module with this name of nine characters, for version zero of its data.
pub(crate) const fn module_id(name: &str) -> u64 {
    let (name, mut id, mut index) = (name.as_bytes(), 0, 0);
    assert!(name.len() == 9);
    while index < name.len() {
        let mut code = 0;
        while NAME_CHARACTERS[code] != name[index] {
            code += 1;
        }
        id = id << 6 | code as u64;
        index += 1;
    }
    id << MODULE_VERSION_MASK.count_ones()
}

pub(crate) fn put_module_integer(out: &mut BytesMut, number: u64) {
    put_length(out, UNSIGNED);
    put_length(out, number);
}

pub(crate) fn put_module_integers(out: &mut BytesMut, numbers: impl IntoIterator<Item = u64>) {
    numbers.into_iter().for_each(|number| put_module_integer(out, number));
}

pub(crate) fn put_module_doubles(out: &mut BytesMut, numbers: impl IntoIterator<Item = f64>) {
    numbers.into_iter().for_each(|number| put_module_double(out, number));
}

pub(crate) fn put_module_double(out: &mut BytesMut, number: f64) {
    put_length(out, DOUBLE);
    out.put_f64_le(number);
}

pub(crate) fn put_module_string(out: &mut BytesMut, text: &[u8], compress_strings: bool) {
    put_length(out, STRING);
    put_string(out, text, compress_strings);
}

/// Writes the start of a string that is not compressed. The caller appends its bytes.
pub(crate) fn put_module_string_start(out: &mut BytesMut, len: usize) {
    put_length(out, STRING);
    put_length(out, len as u64);
}

pub(crate) fn put_module_end(out: &mut BytesMut) {
    put_length(out, END);
}

/// One item of a module's data.
pub(super) enum ModuleItem {
    Integer(u64),
    Double(f64),
    String(Bytes),
}

impl<'a> Reader<'a> {
    /// Reads auxiliary data if it is that of RediSearch in a known layout, and returns the commands that make its indexes.
    pub(super) fn search_aux(&mut self) -> Result<Option<Vec<Vec<Vec<u8>>>>, ReadError> {
        let mut ahead = self.clone();
        let id = ahead.length()?;
        if !search_indexes::is_of_search(&module_name(id)) {
            return Ok(None);
        }
        let (_when_mark, _when, mut items) = (ahead.length()?, ahead.length()?, Vec::new());
        loop {
            items.push(match ahead.length()? {
                END => break,
                SIGNED | UNSIGNED => ModuleItem::Integer(ahead.length()?),
                FLOAT => ModuleItem::Double(f32::from_le_bytes(ahead.array()?).into()),
                DOUBLE => ModuleItem::Double(f64::from_le_bytes(ahead.array()?)),
                STRING => ModuleItem::String(ahead.string()?.into_bytes()),
                _ => return Err(RdbErrorKind::ModuleData.into()),
            });
        }
        let commands = search_indexes::commands(&module_name(id), id & MODULE_VERSION_MASK, &items);
        if commands.is_some() {
            *self = ahead;
        }
        Ok(commands)
    }

    /// An unsigned integer of a module. Other items are refused as `malformed`, here and below.
    pub(crate) fn module_integer(&mut self, malformed: RdbErrorKind) -> Result<u64, ReadError> {
        self.module_mark(UNSIGNED, malformed)?;
        self.length()
    }

    pub(crate) fn module_double(&mut self, malformed: RdbErrorKind) -> Result<f64, ReadError> {
        self.module_mark(DOUBLE, malformed)?;
        Ok(f64::from_le_bytes(self.array()?))
    }

    pub(crate) fn module_string(&mut self, malformed: RdbErrorKind) -> Result<Bytes, ReadError> {
        Ok(self.module_text(malformed)?.into_bytes())
    }

    /// The same without a copy.
    pub(crate) fn module_text(&mut self, malformed: RdbErrorKind) -> Result<RdbString<'a>, ReadError> {
        self.module_mark(STRING, malformed)?;
        self.string()
    }

    /// Begins to read the next string if it is long. Otherwise reads nothing.
    pub(crate) fn long_module_string(
        &mut self,
        malformed: RdbErrorKind,
    ) -> Result<Option<StringReader>, ReadError> {
        let mut ahead = self.clone();
        ahead.module_mark(STRING, malformed)?;
        Ok(ahead.long_string()?.inspect(|_| *self = ahead))
    }

    pub(crate) fn module_end(&mut self, malformed: RdbErrorKind) -> Result<(), ReadError> {
        self.module_mark(END, malformed)
    }

    fn module_mark(&mut self, expected: u64, malformed: RdbErrorKind) -> Result<(), ReadError> {
        if self.length()? == expected { Ok(()) } else { Err(malformed.into()) }
    }

    /// Skips the auxiliary data of a module (module id, time of writing, data) and returns the module's name.
    pub fn skip_module_aux(&mut self) -> Result<String, ReadError> {
        let module = module_name(self.length()?);
        let _when_mark = self.length()?;
        let _when = self.length()?;
        self.skip_module_data()?;
        Ok(module)
    }

    /// Skips the data that modules have attached to the next key. Returns false if there is none.
    pub fn skip_key_data(&mut self) -> Result<bool, ReadError> {
        let mut ahead = self.clone();
        if self.is_valkey_series() || ahead.byte()? != opcode::KEY_DATA {
            return Ok(false);
        }
        for _ in 0..ahead.length()? {
            let _class = ahead.array::<4>()?;
            ahead.skip_module_data()?;
        }
        *self = ahead;
        Ok(true)
    }

    /// Skips typed values up to the end mark.
    fn skip_module_data(&mut self) -> Result<(), ReadError> {
        loop {
            match self.length()? {
                END => return Ok(()),
                SIGNED | UNSIGNED => drop(self.length()?),
                FLOAT => drop(self.array::<4>()?),
                DOUBLE => drop(self.array::<8>()?),
                STRING => self.skip_string()?,
                _ => return Err(RdbErrorKind::ModuleData.into()),
            }
        }
    }
}
