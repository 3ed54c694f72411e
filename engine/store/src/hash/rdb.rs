//! Hashes in RDB files: a small one as its listpack, a large one field by field.
//!
//! ```text
//! type 16 := listpack:string                      type 4 := fields:length (field:string value:string)*
//! type 13 := ziplist:string                       type 9 := zipmap:string
//!
//! With expiring fields (in milliseconds; `after` is the distance from `first` plus one; zero: never):
//! type 24 := first:u64 LE fields:length (after:length field:string value:string)*
//! type 25 := first:u64 LE listpack:string         of field, value, time (zero: never)
//! type 22 := fields:length (time:length field:string value:string)*       before the release of Redis 7.4
//! type 23 := listpack:string                      the same as 25, before that release
//! type 22 := fields:length (field:string value:string time:i64 LE)*       of Valkey 9; negative: never
//! ```
//! Types 29 to 32 are in `template.rs`.

use bytes::{BufMut, BytesMut};
use squall_clock::UnixMs;

use super::template::{self, Templates};
use super::{FIELD_EXPIRY_MAX, Fields, FieldsView, Hash, HashView, pairs};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, Listpack};
use crate::rdb::{
    Dialect, ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, VersionSeries, put_length,
    put_listpack, put_string, ziplist, zipmap,
};

const TYPE_PLAIN: u8 = 4;
const TYPE_ZIPMAP: u8 = 9;
const TYPE_ZIPLIST: u8 = 13;
const TYPE_LISTPACK: u8 = 16;
const TYPE_TIMED_EARLY: u8 = 22;
const TYPE_TIMED_VALKEY: u8 = 22;
const TYPE_TIMED_LISTPACK_EARLY: u8 = 23;
const TYPE_TIMED: u8 = 24;
const TYPE_TIMED_LISTPACK: u8 = 25;

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("hash");

pub(crate) fn type_byte(hash: HashView<'_>, series: VersionSeries) -> u8 {
    match hash.fields {
        _ if hash.next_expiry().is_some() => match series {
            VersionSeries::Redis => TYPE_TIMED,
            VersionSeries::Valkey => TYPE_TIMED_VALKEY,
        },
        FieldsView::Listpack(_) => TYPE_LISTPACK,
        FieldsView::Table(_) => TYPE_PLAIN,
    }
}

/// Writes one piece; returns false after the last one.
pub(crate) fn put_piece(
    hash: &Hash,
    number: usize,
    out: &mut BytesMut,
    compressed: bool,
    dialect: Dialect,
) -> bool {
    if let Some(first) = hash.next_expiry() {
        let relative_to = (dialect.series == VersionSeries::Redis).then_some(first);
        return put_timed_piece(hash, relative_to, number, out, compressed);
    }
    match hash.fields() {
        Fields::Listpack(listpack) => {
            put_listpack(out, listpack, compressed, dialect);
            false
        }
        Fields::Table(table) => {
            match number.checked_sub(1) {
                None => put_length(out, table.len() as u64),
                Some(chunk) => {
                    for record in table.chunk_records(chunk) {
                        put_string(out, record.key, compressed);
                        put_string(out, record.value, compressed);
                    }
                }
            }
            number < table.chunks_len()
        }
    }
}

/// For Redis, times come before their fields and are relative to the first one; for Valkey, they follow the
/// value and are absolute.
fn put_timed_piece(
    hash: &Hash,
    relative_to: Option<UnixMs>,
    number: usize,
    out: &mut BytesMut,
    compressed: bool,
) -> bool {
    let put_field = |out: &mut BytesMut, field: &[u8], value: &[u8]| {
        let at = hash.expiry(field);
        if let Some(first) = relative_to {
            put_length(out, at.map_or(0, |at| at.0 - first.0 + 1));
        }
        put_string(out, field, compressed);
        put_string(out, value, compressed);
        if relative_to.is_none() {
            out.put_i64_le(at.map_or(-1, |at| at.0 as i64));
        }
    };
    if number == 0 {
        if let Some(first) = relative_to {
            out.put_u64_le(first.0);
        }
        put_length(out, hash.len() as u64);
    }
    match (hash.fields(), number.checked_sub(1)) {
        (Fields::Listpack(listpack), _) => {
            let (mut field_digits, mut value_digits) = (itoa::Buffer::new(), itoa::Buffer::new());
            for (field, value) in pairs(listpack) {
                put_field(out, field.as_bytes(&mut field_digits), value.as_bytes(&mut value_digits));
            }
            false
        }
        (Fields::Table(_), None) => true,
        (Fields::Table(table), Some(chunk)) => {
            table.chunk_records(chunk).for_each(|record| put_field(out, record.key, record.value));
            number < table.chunks_len()
        }
    }
}

pub(crate) fn begin(
    type_byte: u8,
    reader: &mut Reader<'_>,
    limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    match type_byte {
        _ if template::is_type(type_byte) => {
            template::begin(type_byte, reader, &Templates::default(), limits)
        }
        TYPE_PLAIN => Ok(FieldsReader::begin(ExpiryEncoding::None, reader.length()?)),
        TYPE_LISTPACK => {
            let listpack = reader.listpack(MALFORMED)?;
            Ok(ValueRead::Complete(Value::Hash(from_listpack(listpack, limits)?)))
        }
        TYPE_ZIPLIST => {
            let bytes = reader.string()?.into_bytes();
            let items = ziplist::decode(&bytes).ok_or(MALFORMED)?;
            let (pairs, rest) = items.as_chunks::<2>();
            let texts = pairs.iter().map(|[field, value]| (field.to_vec(), value.to_vec()));
            let hash = from_pairs(texts, limits)?;
            if rest.is_empty() { Ok(ValueRead::Complete(Value::Hash(hash))) } else { Err(MALFORMED.into()) }
        }
        TYPE_ZIPMAP => {
            let bytes = reader.string()?.into_bytes();
            let pairs = zipmap::decode(&bytes).ok_or(MALFORMED)?;
            Ok(ValueRead::Complete(Value::Hash(from_pairs(pairs.into_iter(), limits)?)))
        }
        TYPE_TIMED_EARLY => {
            let times =
                if reader.is_valkey_series() { ExpiryEncoding::AfterValue } else { ExpiryEncoding::Absolute };
            Ok(FieldsReader::begin(times, reader.length()?))
        }
        TYPE_TIMED => {
            let first = u64::from_le_bytes(reader.array()?);
            Ok(FieldsReader::begin(ExpiryEncoding::RelativeTo(first), reader.length()?))
        }
        TYPE_TIMED_LISTPACK | TYPE_TIMED_LISTPACK_EARLY => {
            if type_byte == TYPE_TIMED_LISTPACK {
                let _first = reader.array::<8>()?;
            }
            let listpack = reader.listpack(MALFORMED)?;
            Ok(ValueRead::Complete(Value::Hash(from_triples(&listpack, limits)?)))
        }
        _ => unreachable!("the type byte belongs to a hash"),
    }
}

/// Reads fields one by one.
struct FieldsReader {
    left: u64,
    encoding: ExpiryEncoding,
    hash: Hash,
}

/// How the expiry times of fields are written.
#[derive(Clone, Copy)]
enum ExpiryEncoding {
    None,
    /// Before the field; zero: never.
    Absolute,
    /// The same, relative to this time and plus one.
    RelativeTo(u64),
    /// After the value, in eight bytes.
    AfterValue,
}

impl FieldsReader {
    fn begin(encoding: ExpiryEncoding, left: u64) -> ValueRead {
        ValueRead::Partial(Box::new(FieldsReader { left, encoding, hash: Hash::default() }))
    }
}

impl ElementReader for FieldsReader {
    fn read_next(
        &mut self,
        reader: &mut Reader<'_>,
        limits: &EncodingLimits,
    ) -> Result<Option<Value>, ReadError> {
        if self.left == 0 {
            return Ok(Some(Value::Hash(std::mem::take(&mut self.hash))));
        }
        if self.hash.is_empty() {
            self.hash = Hash::with_capacity(self.left as usize, limits);
        }
        let time = match self.encoding {
            ExpiryEncoding::Absolute | ExpiryEncoding::RelativeTo(_) => reader.length()?,
            ExpiryEncoding::None | ExpiryEncoding::AfterValue => 0,
        };
        let (field, value) = (reader.string()?, reader.string()?);
        let at = match self.encoding {
            ExpiryEncoding::None => None,
            ExpiryEncoding::Absolute => (time != 0).then_some(time),
            ExpiryEncoding::RelativeTo(first) => (time != 0).then(|| first.saturating_add(time - 1)),
            // Valkey takes times up to 2^63 ms. The latest one here lies in the year 10889, which is as good.
            ExpiryEncoding::AfterValue => {
                let at = u64::try_from(i64::from_le_bytes(reader.array()?)).ok();
                at.map(|at| at.min(FIELD_EXPIRY_MAX.0))
            }
        };
        let (mut field_digits, mut value_digits) = (itoa::Buffer::new(), itoa::Buffer::new());
        let (field, value) = (field.as_bytes(&mut field_digits), value.as_bytes(&mut value_digits));
        add(&mut self.hash, field, value, at, limits)?;
        self.left -= 1;
        Ok(None)
    }
}

/// Makes a hash from pairs; fails if a field occurs twice.
fn from_pairs<T: AsRef<[u8]>>(
    mut pairs: impl Iterator<Item = (T, T)>,
    limits: &EncodingLimits,
) -> Result<Hash, RdbErrorKind> {
    let mut hash = Hash::default();
    let unique = pairs.all(|(field, value)| hash.set(field.as_ref(), value.as_ref(), limits));
    if unique { Ok(hash) } else { Err(MALFORMED) }
}

/// Adds a field from a file; fails if it exists already, or if its expiry time is invalid.
fn add(
    hash: &mut Hash,
    field: &[u8],
    value: &[u8],
    at: Option<u64>,
    limits: &EncodingLimits,
) -> Result<(), RdbErrorKind> {
    let at = at.map(UnixMs);
    if at.is_some_and(|at| at > FIELD_EXPIRY_MAX) || !hash.set(field, value, limits) {
        return Err(MALFORMED);
    }
    if at.is_some() {
        hash.set_expiry(field, at, limits);
    }
    Ok(())
}

/// Makes a hash from a listpack of field, value, time.
fn from_triples(listpack: &Listpack, limits: &EncodingLimits) -> Result<Hash, RdbErrorKind> {
    let items: Vec<Item<'_>> = listpack.iter().collect();
    let (triples, rest) = items.as_chunks::<3>();
    let mut hash = Hash::default();
    for [field, value, time] in triples {
        let Item::Int(time @ 0..) = *time else { return Err(MALFORMED) };
        let at = (time != 0).then_some(time as u64);
        add(&mut hash, &field.to_vec(), &value.to_vec(), at, limits)?;
    }
    if rest.is_empty() { Ok(hash) } else { Err(MALFORMED) }
}

/// Makes a hash from a listpack of a file. Checks that each field has a value, and that no field occurs twice.
fn from_listpack(listpack: Listpack, limits: &EncodingLimits) -> Result<Hash, RdbErrorKind> {
    if !listpack.len().is_multiple_of(2) || listpack.has_duplicates(2) {
        return Err(MALFORMED);
    }
    let is_short = |item: Item<'_>| item.text_len() <= limits.hash_listpack_value_bytes_max;
    let is_small = listpack.len() / 2 <= limits.hash_listpack_entries_max && listpack.iter().all(is_short);
    Ok(Hash::of_fields(match is_small {
        true => Fields::Listpack(listpack),
        false => Fields::Table(Box::new(super::table_of(&listpack, limits))),
    }))
}
