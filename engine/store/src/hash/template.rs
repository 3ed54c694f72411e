//! Hashes that share their fields' names, as Redis 8.10 may write them. They are read as ordinary hashes.
//!
//! ```text
//! opcode 242 := id:length fields:length name:string*           before the first database
//! type 30    := listpack:string                                of the id, and the values
//! type 32    := id:length value:string*
//! type 29    := names listpack:string                          of a number without meaning, and the values
//! type 31    := names value:string*
//! names      := 0 listpack:string | 1 fields:length name:string*
//! ```
//! Names are sorted by their length, then by their bytes. Types 29 and 31 stand in payloads of DUMP, 30 and 32 in files.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Hash;
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::listpack::Listpack;
use crate::rdb::{ElementReader, RdbErrorKind, ReadError, Reader, ValueRead};

const TYPE_LISTPACK: u8 = 29;
const TYPE_LISTPACK_BY_ID: u8 = 30;
const TYPE_VALUES: u8 = 31;
const TYPE_VALUES_BY_ID: u8 = 32;

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("hash");

type Names = Arc<Vec<Vec<u8>>>;

/// The templates of a file by their ids.
#[derive(Default)]
pub(crate) struct Templates(BTreeMap<u64, Names>);

impl Templates {
    /// Reads a template behind its opcode.
    pub fn read(&mut self, reader: &mut Reader<'_>) -> Result<(), ReadError> {
        let id = reader.length()?;
        let names = read_names(reader)?;
        match self.0.insert(id, names) {
            None => Ok(()),
            Some(_) => Err(MALFORMED.into()),
        }
    }

    fn find(&self, id: u64) -> Result<Names, RdbErrorKind> {
        self.0.get(&id).cloned().ok_or(MALFORMED)
    }
}

/// Starts to read a hash. A payload has no templates of its own.
pub(crate) fn begin(
    type_byte: u8,
    reader: &mut Reader<'_>,
    templates: &Templates,
    limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let names = match type_byte {
        TYPE_LISTPACK | TYPE_VALUES => match reader.length()? {
            0 => sorted(listpack(reader)?.iter().map(|name| name.to_vec()).collect())?,
            1 => read_names(reader)?,
            _ => return Err(MALFORMED.into()),
        },
        TYPE_VALUES_BY_ID => templates.find(reader.length()?)?,
        TYPE_LISTPACK_BY_ID => {
            let values = listpack(reader)?;
            let id = values.iter().next().and_then(|id| std::str::from_utf8(&id.to_vec()).ok()?.parse().ok());
            return from_values(&values, &templates.find(id.ok_or(MALFORMED)?)?, limits);
        }
        _ => unreachable!("the type byte belongs to a hash with a template"),
    };
    match type_byte {
        TYPE_LISTPACK => from_values(&listpack(reader)?, &names, limits),
        _ => Ok(ValueRead::Partial(Box::new(ValuesReader { names, read: 0, hash: Hash::default() }))),
    }
}

/// Whether the type byte belongs to a hash with a template.
pub(crate) fn is_type(type_byte: u8) -> bool {
    (TYPE_LISTPACK..=TYPE_VALUES_BY_ID).contains(&type_byte)
}

fn listpack(reader: &mut Reader<'_>) -> Result<Listpack, ReadError> {
    Ok(Listpack::from_listpack(&reader.string()?.into_bytes()).map_err(|_| MALFORMED)?)
}

fn read_names(reader: &mut Reader<'_>) -> Result<Names, ReadError> {
    let mut names = Vec::new();
    for _ in 0..reader.length()? {
        names.push(reader.string()?.into_bytes().to_vec());
    }
    Ok(sorted(names)?)
}

fn sorted(names: Vec<Vec<u8>>) -> Result<Names, RdbErrorKind> {
    let is_sorted = names.is_sorted_by(|one, other| (one.len(), one) < (other.len(), other));
    if is_sorted && !names.is_empty() { Ok(Arc::new(names)) } else { Err(MALFORMED) }
}

/// Makes a hash of a listpack with one element before the values.
fn from_values(values: &Listpack, names: &Names, limits: &EncodingLimits) -> Result<ValueRead, ReadError> {
    if values.len() != names.len() + 1 {
        return Err(MALFORMED.into());
    }
    let (mut hash, mut digits) = (Hash::default(), itoa::Buffer::new());
    for (name, value) in names.iter().zip(values.iter().skip(1)) {
        hash.set(name, value.as_bytes(&mut digits), limits);
    }
    Ok(ValueRead::Complete(Value::Hash(hash)))
}

/// Reads values one by one.
struct ValuesReader {
    names: Names,
    read: usize,
    hash: Hash,
}

impl ElementReader for ValuesReader {
    fn read_next(
        &mut self,
        reader: &mut Reader<'_>,
        limits: &EncodingLimits,
    ) -> Result<Option<Value>, ReadError> {
        let Some(name) = self.names.get(self.read) else {
            return Ok(Some(Value::Hash(std::mem::take(&mut self.hash))));
        };
        let value = reader.string()?;
        self.hash.set(name, value.as_bytes(&mut itoa::Buffer::new()), limits);
        self.read += 1;
        Ok(None)
    }
}
