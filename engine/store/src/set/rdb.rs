//! Sets in RDB files: an intset is written as one string, other encodings member by member. Redis before 7.2
//! does not know listpacks of sets, so they are read but not written.
//!
//! ```text
//! type 11 := intset:string          type 20 := listpack:string          type 2 := members:length string*
//! ```
//! A set with members that expire is written as the value of a module, so that it takes no type byte that Redis may use:
//! the number of members, then each with its time in milliseconds plus one (zero: never).

use bytes::BytesMut;
use squall_clock::UnixMs;

use super::{IntSet, Set, SetForm};
use crate::collection::ExpiringCollection;
use crate::entry::Value;
use crate::hash::FIELD_EXPIRY_MAX;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, Listpack};
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, TYPE_MODULE, ValueRead, module_id, put_length,
    put_module_end, put_module_integer, put_module_string, put_string,
};
use crate::table::Table;

pub(crate) const TYPE_PLAIN: u8 = 2;
pub(crate) const TYPE_INTSET: u8 = 11;
const TYPE_LISTPACK: u8 = 20;
pub(crate) const EXPIRING_ID: u64 = module_id("squallSet");

/// Sets up to these sizes are made at once, not member by member.
const SMALL_LEN_MAX: usize = 1_024;
const SMALL_MEMBER_BYTES_MAX: usize = 1_024;

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("set");

pub(crate) fn type_byte(set: &Set) -> u8 {
    match set.form {
        SetForm::Intset(_) => TYPE_INTSET,
        SetForm::Listpack(_) | SetForm::Table(_) => TYPE_PLAIN,
        SetForm::Expiring(_) => TYPE_MODULE,
    }
}

/// Writes one piece; returns false after the last one.
pub(crate) fn put_piece(set: &Set, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    match &set.form {
        SetForm::Intset(integers) => {
            put_string(out, integers.as_block(), compressed);
            false
        }
        SetForm::Listpack(listpack) => {
            put_length(out, listpack.len() as u64);
            let mut digits = itoa::Buffer::new();
            listpack.iter().for_each(|item| put_string(out, item.as_bytes(&mut digits), compressed));
            false
        }
        SetForm::Table(table) => {
            match number.checked_sub(1) {
                None => put_length(out, table.len() as u64),
                Some(chunk) => {
                    table.chunk_records(chunk).for_each(|record| put_string(out, record.key, compressed));
                }
            }
            number < table.chunks_len()
        }
        SetForm::Expiring(_) => put_expiring_piece(set, number, out, compressed),
    }
}

fn put_expiring_piece(set: &Set, number: usize, out: &mut BytesMut, compressed: bool) -> bool {
    if number == 0 {
        put_length(out, EXPIRING_ID);
        put_module_integer(out, set.len() as u64);
    }
    let mut put = |member: &[u8]| {
        put_module_string(out, member, compressed);
        put_module_integer(out, set.expiry(member).map_or(0, |at| at.0 + 1));
    };
    match set.table() {
        Some(table) => table.chunk_records(number).for_each(|record| put(record.key)),
        None => set.iter().for_each(|member| put(member.as_bytes(&mut itoa::Buffer::new()))),
    }
    let goes_on = set.table().is_some_and(|table| number + 1 < table.chunks_len());
    if !goes_on {
        put_module_end(out);
    }
    goes_on
}

/// Begins to read the value of a module whose id is [`EXPIRING_ID`].
pub(crate) fn begin_expiring(reader: &mut Reader<'_>) -> Result<ValueRead, ReadError> {
    let (_id, left) = (reader.length()?, reader.module_integer(MALFORMED)?);
    Ok(ValueRead::Partial(Box::new(SetReader { left, set: Set::default(), has_times: true })))
}

pub(crate) fn begin(
    type_byte: u8,
    reader: &mut Reader<'_>,
    limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let set = match type_byte {
        TYPE_PLAIN => {
            let left = reader.length()?;
            match read_small(left, reader, limits) {
                Some(listpack) => from_listpack(listpack, limits)?,
                None => {
                    let members = SetReader { left, set: Set::default(), has_times: false };
                    return Ok(ValueRead::Partial(Box::new(members)));
                }
            }
        }
        TYPE_INTSET => {
            let integers = IntSet::from_block(&reader.string()?.into_bytes()).ok_or(MALFORMED)?;
            from_integers(integers, limits)
        }
        TYPE_LISTPACK => from_listpack(reader.listpack(MALFORMED)?, limits)?,
        _ => unreachable!("the type byte belongs to a set"),
    };
    Ok(ValueRead::Complete(Value::Set(set)))
}

/// Reads all members at once if they are there, are stored as plain text, and make a small set that has no encoding for
/// integers. Otherwise reads nothing.
fn read_small(len: u64, reader: &mut Reader<'_>, limits: &EncodingLimits) -> Option<Listpack> {
    let len =
        usize::try_from(len).ok().filter(|len| *len <= limits.set_listpack_entries_max.min(SMALL_LEN_MAX))?;
    let (mut ahead, mut members) = (reader.clone(), Vec::with_capacity(len));
    for _ in 0..len {
        let text = ahead.text().ok()??;
        if text.len() > limits.set_listpack_value_bytes_max.min(SMALL_MEMBER_BYTES_MAX) {
            return None;
        }
        members.push(Item::of(text));
    }
    members.iter().find(|member| matches!(member, Item::Bytes(_)))?;
    *reader = ahead;
    Some(Listpack::of_items(&members))
}

/// Reads members one by one.
struct SetReader {
    left: u64,
    set: Set,
    has_times: bool,
}

impl ElementReader for SetReader {
    fn read_next(
        &mut self,
        reader: &mut Reader<'_>,
        limits: &EncodingLimits,
    ) -> Result<Option<Value>, ReadError> {
        if self.left == 0 {
            if self.has_times {
                reader.module_end(MALFORMED)?;
            }
            return Ok(Some(Value::Set(std::mem::take(&mut self.set))));
        }
        let (member, at) = match self.has_times {
            true => {
                (reader.module_text(MALFORMED)?, reader.module_integer(MALFORMED)?.checked_sub(1).map(UnixMs))
            }
            false => (reader.string()?, None),
        };
        let mut digits = itoa::Buffer::new();
        let member = member.as_bytes(&mut digits);
        if self.set.is_empty()
            && self.left > limits.set_intset_entries_max.max(limits.set_listpack_entries_max) as u64
        {
            self.set = Set {
                form: SetForm::Table(Box::new(Table::with_capacity(self.left as usize, &limits.hasher))),
            };
        }
        if at > Some(FIELD_EXPIRY_MAX) || !self.set.add(member, limits) {
            return Err(MALFORMED.into());
        }
        if at.is_some() {
            self.set.set_expiry(member, at, limits);
        }
        self.left -= 1;
        Ok(None)
    }
}

fn from_integers(integers: IntSet, limits: &EncodingLimits) -> Set {
    let is_small = integers.len() <= limits.set_intset_entries_max;
    let mut set = Set { form: SetForm::Intset(integers) };
    if !is_small {
        set.convert_to_table(limits);
    }
    set
}

/// Makes a set from a listpack; fails if a member occurs twice.
fn from_listpack(listpack: Listpack, limits: &EncodingLimits) -> Result<Set, RdbErrorKind> {
    // As in Redis, such a set does not get the encoding for integers.
    if listpack.len() <= limits.set_listpack_entries_max.min(SMALL_LEN_MAX)
        && listpack.iter().all(|member| member.text_len() <= limits.set_listpack_value_bytes_max)
    {
        return if listpack.has_duplicates(1) {
            Err(MALFORMED)
        } else {
            Ok(Set { form: SetForm::Listpack(listpack) })
        };
    }
    let mut set = Set { form: SetForm::Listpack(Listpack::empty()) };
    let mut digits = itoa::Buffer::new();
    match listpack.iter().all(|member| set.add(member.as_bytes(&mut digits), limits)) {
        true => Ok(set),
        false => Err(MALFORMED),
    }
}
