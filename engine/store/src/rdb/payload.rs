//! The payloads of DUMP and RESTORE: one value in RDB format, followed by a version and a checksum. The
//! payloads of FUNCTION DUMP and FUNCTION RESTORE hold function libraries instead.

use bytes::{BufMut, Bytes, BytesMut};

use super::read::{ReadError, Reader};
use super::write::{put_string, put_value, type_byte};
use super::{
    CHECKSUM_SINCE, Dialect, RDB_VERSION, RdbError, RdbErrorKind, VALKEY_VERSION_MIN, VersionSeries, crc64,
    opcode,
};
use crate::entry::{Entry, Value, with_content};
use crate::limits::EncodingLimits;

/// Length of the version and the checksum.
const FOOTER_BYTES: usize = 2 + 8;

/// The payload of an entry in the dialect that every release of Squall reads.
pub fn dump(entry: &Entry) -> Vec<u8> {
    dump_for(entry, Dialect::COMMON)
}

/// The payload for a server that reads this dialect.
pub fn dump_for(entry: &Entry, dialect: Dialect) -> Vec<u8> {
    let mut out = BytesMut::new();
    out.put_u8(type_byte(entry, dialect));
    put_value(&mut out, entry, true, dialect);
    let is_valkeys_own = dialect.series == VersionSeries::Valkey
        && entry.hash().is_some_and(|hash| hash.next_expiry().is_some());
    let version = match entry.object() {
        _ if is_valkeys_own => VALKEY_VERSION_MIN,
        Some(Value::Stream(_)) => entry.rdb_version().max(dialect.version_min()),
        _ => entry.rdb_version(),
    };
    with_footer(out, version)
}

/// The payload of a value that has no key.
pub fn dump_value(value: Value, dialect: Dialect) -> Vec<u8> {
    with_content(value, |content| dump_for(&Entry::create(b"", content, None), dialect))
}

/// The payload that FUNCTION DUMP returns, from the code of each library.
pub fn dump_functions(codes: &[Bytes]) -> Vec<u8> {
    let mut out = BytesMut::new();
    for code in codes {
        out.put_u8(opcode::FUNCTION);
        put_string(&mut out, code, true);
    }
    with_footer(out, RDB_VERSION)
}

/// The libraries in a payload for FUNCTION RESTORE.
pub fn restore_functions(payload: &[u8]) -> Result<Vec<Bytes>, RdbError> {
    let mut reader = Reader::of(body_of(payload)?);
    let mut codes = Vec::new();
    while reader.position() < payload.len() - FOOTER_BYTES {
        let code = reader.byte().and_then(|byte| match byte {
            opcode::FUNCTION => reader.string(),
            other => Err(RdbErrorKind::UnknownType(other).into()),
        });
        codes.push(code.map_err(|error| error_at(&reader, error))?.into_bytes());
    }
    Ok(codes)
}

/// The value in a payload for RESTORE. A wrong version or checksum is reported as [`RdbErrorKind::Footer`].
pub fn restore(payload: &[u8], limits: &EncodingLimits) -> Result<Value, RdbError> {
    let body = body_of(payload)?;
    let version = u16::from_le_bytes([payload[body.len()], payload[body.len() + 1]]);
    let mut reader = Reader::of(body).in_valkey_series(version >= VALKEY_VERSION_MIN);
    let value = reader
        .skip_key_data()
        .and_then(|_| reader.byte())
        .and_then(|type_byte| reader.known_in_series(type_byte))
        .and_then(|type_byte| reader.value(type_byte, limits))
        .map_err(|error| error_at(&reader, error))?;
    match reader.position() == body.len() {
        true if value.is_empty_collection() => {
            Err(RdbError { offset: 0, kind: RdbErrorKind::Malformed(value.data_type().name()), key: None })
        }
        true => Ok(value),
        false => Err(error_at(&reader, RdbErrorKind::TrailingBytes.into())),
    }
}

fn with_footer(mut out: BytesMut, version: u16) -> Vec<u8> {
    out.put_u16_le(version);
    let crc = crc64(0, &out);
    out.put_u64_le(crc);
    out.into()
}

/// Checks the footer and returns what precedes it.
fn body_of(payload: &[u8]) -> Result<&[u8], RdbError> {
    let footer_error =
        |offset: usize| RdbError { offset: offset as u64, kind: RdbErrorKind::Footer, key: None };
    let body_len = payload.len().checked_sub(FOOTER_BYTES).ok_or(footer_error(0))?;
    let (body, footer) = payload.split_at(body_len);
    let (version, crc) = footer.split_at(2);
    let version = u16::from_le_bytes(version.try_into().expect("two bytes"));
    let stored = u64::from_le_bytes(crc.try_into().expect("eight bytes"));
    // A checksum of zero means that there is none, as in RDB files.
    let checksum_matches = stored == 0 || stored == crc64(0, &payload[..body_len + 2]);
    if version >= CHECKSUM_SINCE && checksum_matches { Ok(body) } else { Err(footer_error(body_len)) }
}

fn error_at(reader: &Reader<'_>, error: ReadError) -> RdbError {
    let kind = match error {
        ReadError::NeedBytes(_) => RdbErrorKind::Truncated,
        ReadError::Invalid(kind) => kind,
    };
    RdbError { offset: reader.position() as u64, kind, key: None }
}
