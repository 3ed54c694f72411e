//! Writing single items of an RDB file. `mod.rs` describes the format.

use bytes::{BufMut, BytesMut};
use squall_clock::UnixMs;

use super::lzf::compress;
use super::metadata::Aux;
use super::{
    ACTIVITY_FIELD, BLESSED_FIELD, Dialect, ITEM_FIELD, TYPE_MODULE, TYPE_STRING, VALKEY_VERSION_MIN,
    VersionSeries, opcode,
};
use crate::access_clock::{AccessClock, AccessInfo};
use crate::array;
use crate::entry::packed::PackedKind;
use crate::entry::{Entry, StoredValue, StringRef, Value};
use crate::hash;
use crate::list;
use crate::listpack::ListpackBytes;
use crate::number::parse_i64;
use crate::set;
use crate::stream;
use crate::types;
use crate::work::{self, Work};
use crate::zset;

/// Shorter strings are not worth compressing.
const COMPRESSED_BYTES_MIN: usize = 21;
/// Snapshots compress longer strings in steps.
const WHOLE_BYTES_MAX: usize = 256 * 1024;
/// A longer string is not compressed at once, as DUMP would have to, because other clients wait meanwhile.
const COMPRESSED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// How many bytes compression must save, to make up for the second length.
const COMPRESSION_GAIN_BYTES: usize = 4;

/// The longest text that can be stored as an integer: `-2147483648`.
const I32_TEXT_BYTES_MAX: usize = 11;

/// The start of a file that needs this version of Redis. `has_field_expiry`: whether a hash has fields that expire.
pub(crate) fn magic(version: u16, has_field_expiry: bool, series: VersionSeries) -> String {
    match series {
        VersionSeries::Valkey if has_field_expiry => format!("VALKEY{VALKEY_VERSION_MIN:03}"),
        _ => format!("REDIS{version:04}"),
    }
}

/// Writes the magic, the auxiliary fields and the function libraries.
pub(crate) fn put_file_start(out: &mut BytesMut, aux: &Aux, magic: String) {
    out.extend_from_slice(magic.as_bytes());
    aux.write(out);
    for code in &aux.attachments.functions {
        out.put_u8(opcode::FUNCTION);
        put_string(out, code, false);
    }
}

/// Writes the end mark. The checksum follows.
pub(crate) fn put_file_end(out: &mut BytesMut) {
    out.put_u8(opcode::END);
}

pub(crate) fn put_select(out: &mut BytesMut, db: usize) {
    out.put_u8(opcode::SELECT);
    put_length(out, db as u64);
}

pub(crate) fn put_resize(out: &mut BytesMut, keys: usize, volatile: usize) {
    out.put_u8(opcode::RESIZE);
    put_length(out, keys as u64);
    put_length(out, volatile as u64);
}

pub(super) fn put_aux(out: &mut BytesMut, name: &[u8], value: &[u8]) {
    out.put_u8(opcode::AUX);
    put_string(out, name, false);
    put_string(out, value, false);
}

/// Writes everything of an entry except its value: expiry time, access information, type and key.
pub(crate) fn put_entry_head(out: &mut BytesMut, entry: &Entry, access_clock: AccessClock, dialect: Dialect) {
    if let Some(Value::Stream(stream)) = entry.object()
        && let Some(times) = stream::rdb::omitted_activity(stream, dialect)
    {
        put_aux(out, ACTIVITY_FIELD, &times);
    }
    if entry.is_blessed() {
        put_aux(out, BLESSED_FIELD, b"1");
    }
    if let Some(item) = entry.item_metadata() {
        put_aux(out, ITEM_FIELD, &item.encode()[..item.encoded_len()]);
    }
    if let Some(UnixMs(at)) = entry.expire_at() {
        out.put_u8(opcode::EXPIRY_MS);
        out.put_i64_le(i64::try_from(at).unwrap_or(i64::MAX));
    }
    match access_clock.info(entry.access()) {
        None => {}
        Some(AccessInfo::IdleSeconds(idle)) => {
            out.put_u8(opcode::IDLE);
            put_length(out, idle);
        }
        Some(AccessInfo::Frequency(counter)) => out.put_slice(&[opcode::FREQUENCY, counter]),
    }
    out.put_u8(type_byte(entry, dialect));
    put_string(out, entry.key(), false);
}

pub(super) fn type_byte(entry: &Entry, dialect: Dialect) -> u8 {
    if let Some(hash) = entry.hash() {
        return hash::rdb::type_byte(hash, dialect.series);
    }
    if let StoredValue::Packed(packed) = entry.stored_value() {
        return match packed.kind {
            PackedKind::List => list::rdb::TYPE_QUICKLIST,
            PackedKind::Set => set::rdb::TYPE_PLAIN,
            PackedKind::IntSet => set::rdb::TYPE_INTSET,
            PackedKind::ZSet => zset::rdb::TYPE_LISTPACK,
        };
    }
    match entry.object() {
        None | Some(Value::String(_)) => TYPE_STRING,
        Some(Value::List(list)) => list::rdb::type_byte(list),
        Some(Value::Set(set)) => set::rdb::type_byte(set),
        Some(Value::Hash(_)) => unreachable!("the entry is no hash"),
        Some(Value::Stream(stream)) => stream::rdb::Form::of(stream).in_dialect(dialect).type_byte(),
        Some(Value::Module(_)) => TYPE_MODULE,
        Some(Value::Array(_)) => array::rdb::TYPE,
        Some(Value::ZSet(zset)) => zset::rdb::type_byte(zset),
    }
}

pub(crate) fn put_value(out: &mut BytesMut, entry: &Entry, compress_strings: bool, dialect: Dialect) {
    match (entry.stored_value(), entry.string()) {
        (_, Some(string)) => put_string_value(out, string, compress_strings),
        (StoredValue::SmallHash(listpack), _) => put_listpack(out, listpack, compress_strings, dialect),
        (StoredValue::Packed(packed), _) => {
            put_piece(&packed.unpack(Vec::new()), &mut Progress::default(), out, compress_strings, dialect);
        }
        (StoredValue::Object(value), _) => {
            let mut progress = Progress::default();
            while put_piece(value, &mut progress, out, compress_strings, dialect) {}
        }
        (StoredValue::Int(_) | StoredValue::Bytes(_), None) => unreachable!("these are strings"),
    }
}

/// How much of a value has been written.
#[derive(Default)]
pub(crate) struct Progress {
    pieces: usize,
    /// A stream cannot find a piece by its number.
    next_of_stream: stream::rdb::Piece,
}

/// Writes the next piece of a value: all of a small value, or a few dozen KiB of a large one. Returns false after
/// the last piece.
pub(crate) fn put_piece(
    value: &Value,
    progress: &mut Progress,
    out: &mut BytesMut,
    compress_strings: bool,
    dialect: Dialect,
) -> bool {
    let number = progress.pieces;
    progress.pieces += 1;
    match value {
        Value::String(string) => {
            put_string_value(out, string.as_ref(), compress_strings);
            false
        }
        Value::List(list) => list::rdb::put_piece(list, number, out, compress_strings, dialect),
        Value::Set(set) => set::rdb::put_piece(set, number, out, compress_strings),
        Value::Hash(hash) => hash::rdb::put_piece(hash, number, out, compress_strings, dialect),
        Value::Stream(stream) => {
            let piece = std::mem::take(&mut progress.next_of_stream);
            let Some(next) = stream::rdb::put_piece(stream, piece, out, compress_strings, dialect) else {
                return false;
            };
            progress.next_of_stream = next;
            true
        }
        Value::Module(value) => types::put_piece(&**value, number, out, compress_strings),
        Value::Array(array) => array::rdb::put_piece(array, number, out, compress_strings),
        Value::ZSet(zset) => zset::rdb::put_piece(zset, number, out, compress_strings, dialect),
    }
}

/// Writes a listpack as one string.
pub(crate) fn put_listpack(out: &mut BytesMut, listpack: &ListpackBytes, compress: bool, dialect: Dialect) {
    if dialect.pads_listpacks {
        put_string(out, listpack.as_listpack(), compress);
    } else {
        put_string(out, &listpack.without_padding(), compress);
    }
}

/// Writes the length prefix of a plain string. The caller appends the bytes.
pub(crate) fn put_plain_start(out: &mut BytesMut, len: usize) {
    put_length(out, len as u64);
}

/// Writes the lengths of a compressed string. The caller appends its bytes.
pub(crate) fn put_compressed_start(out: &mut BytesMut, compressed_len: usize, len: usize) {
    out.put_u8(0xc3);
    put_length(out, compressed_len as u64);
    put_length(out, len as u64);
}

/// Whether writing a string of this length takes so long that clients are served in between.
pub(crate) fn has_to_be_sliced(len: usize) -> bool {
    len > WHOLE_BYTES_MAX
}

fn put_string_value(out: &mut BytesMut, string: StringRef<'_>, compress_strings: bool) {
    match string {
        StringRef::Int(n) => {
            if !put_integer(out, n) {
                put_plain(out, itoa::Buffer::new().format(n).as_bytes());
            }
        }
        StringRef::Bytes(bytes) => put_string(out, bytes, compress_strings),
        StringRef::Shared(bytes) => put_string(out, bytes, compress_strings),
        StringRef::LongBuffer(bytes) => put_string(out, bytes, compress_strings),
    }
}

pub fn put_string(out: &mut BytesMut, bytes: &[u8], compress_strings: bool) {
    work::count(Work::SnapshotString, 1);
    if bytes.len() <= I32_TEXT_BYTES_MAX
        && let Some(n) = parse_i64(bytes)
        && put_integer(out, n)
    {
        return;
    }
    if compress_strings
        && (COMPRESSED_BYTES_MIN..=COMPRESSED_BYTES_MAX).contains(&bytes.len())
        && try_put_compressed(out, bytes)
    {
        return;
    }
    put_plain(out, bytes);
}

fn put_plain(out: &mut BytesMut, bytes: &[u8]) {
    put_length(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Writes an integer of at most 32 bits. Returns false for a larger one.
fn put_integer(out: &mut BytesMut, n: i64) -> bool {
    if let Ok(n) = i8::try_from(n) {
        out.put_u8(0xc0);
        out.put_i8(n);
    } else if let Ok(n) = i16::try_from(n) {
        out.put_u8(0xc1);
        out.put_i16_le(n);
    } else if let Ok(n) = i32::try_from(n) {
        out.put_u8(0xc2);
        out.put_i32_le(n);
    } else {
        return false;
    }
    true
}

/// Writes a string in compressed form if that saves space. Otherwise writes nothing and returns false.
fn try_put_compressed(out: &mut BytesMut, bytes: &[u8]) -> bool {
    let start = out.len();
    if !compress(bytes, COMPRESSION_GAIN_BYTES, out) {
        return false;
    }
    // The compressed length precedes the data, but is known only now.
    let compressed_len = out.len() - start;
    put_compressed_start(out, compressed_len, bytes.len());
    out[start..].rotate_left(compressed_len);
    true
}

pub fn put_length(out: &mut BytesMut, length: u64) {
    if length < 1 << 6 {
        // Unlike `put_u8` and `put_u16`, this is inlined, and then needs no call to copy the bytes.
        out.extend_from_slice(&[length as u8]);
    } else if length < 1 << 14 {
        out.extend_from_slice(&(0x4000 | length as u16).to_be_bytes());
    } else if let Ok(length) = u32::try_from(length) {
        out.put_u8(0x80);
        out.put_u32(length);
    } else {
        out.put_u8(0x81);
        out.put_u64(length);
    }
}
