//! Reading single items of RDB data from a slice that may end too early. The input is not trusted: memory is
//! allocated for bytes that are there, never for an announced length. Only `string_reader.rs` reserves pages for one.

use std::borrow::Cow;

use bytes::Bytes;

use super::lzf::decompress;
use super::{
    RdbErrorKind, STRING_BYTES_MAX, StringReader, TYPE_MODULE, TYPE_NAMES, TYPE_STRING, has_to_be_sliced,
};
use crate::array;
use crate::entry::{INLINE_BYTES_MAX, StringValue, Value};
use crate::hash;
use crate::limits::EncodingLimits;
use crate::list;
use crate::listpack::Listpack;
use crate::set;
use crate::stream;
use crate::types;
use crate::work::{self, Work};
use crate::zset;

/// Why an item could not be read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReadError {
    /// The slice is too short; it must have at least this many bytes.
    NeedBytes(usize),
    Invalid(RdbErrorKind),
}

impl From<RdbErrorKind> for ReadError {
    fn from(kind: RdbErrorKind) -> ReadError {
        ReadError::Invalid(kind)
    }
}

/// A reading position in a slice.
#[derive(Clone)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    /// Whether the version is one of Valkey's own, in which some type bytes mean something else.
    is_valkey_series: bool,
}

/// A value, or the reader for the rest of it.
pub enum ValueRead {
    Complete(Value),
    Partial(Box<dyn ElementReader>),
}

/// Reads a large value piece by piece.
pub trait ElementReader: Send {
    /// Reads the next piece, or returns the value if it is complete. After [`ReadError::NeedBytes`] the
    /// caller retries from the same position with more bytes.
    fn read_next(
        &mut self,
        reader: &mut Reader<'_>,
        limits: &EncodingLimits,
    ) -> Result<Option<Value>, ReadError>;

    /// Whether its bytes are only copied.
    fn is_plain(&self) -> bool {
        false
    }
}

/// What a type byte stands for. Most kinds of values have several encodings.
pub(super) enum ValueKind {
    String,
    List,
    Set,
    ZSet,
    Hash,
    Stream,
    /// A module's value. Its module is known when the module's id is read.
    Module,
    Array,
}

impl ValueKind {
    pub fn of(type_byte: u8) -> Result<ValueKind, RdbErrorKind> {
        match (type_byte, TYPE_NAMES.get(usize::from(type_byte))) {
            (TYPE_STRING, _) => Ok(ValueKind::String),
            (3 | 5 | 12 | 17, _) => Ok(ValueKind::ZSet),
            (1 | 10 | 14 | 18, _) => Ok(ValueKind::List),
            (2 | 11 | 20, _) => Ok(ValueKind::Set),
            (4 | 9 | 13 | 16 | 22..=25 | 29..=32, _) => Ok(ValueKind::Hash),
            (15 | 19 | 21 | 26 | 27, _) => Ok(ValueKind::Stream),
            (TYPE_MODULE, _) => Ok(ValueKind::Module),
            (array::rdb::TYPE, _) => Ok(ValueKind::Array),
            (_, None | Some(&"")) => Err(RdbErrorKind::UnknownType(type_byte)),
            (_, Some(name)) => Err(RdbErrorKind::UnsupportedType(name)),
        }
    }
}

/// A decoded length prefix.
enum Length {
    Plain(u64),
    /// A string in this encoding follows.
    Encoded(u8),
}

/// A string as it is encoded in the file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RdbString<'a> {
    Int(i32),
    Plain(&'a [u8]),
    Expanded(Vec<u8>),
}

impl<'a> Reader<'a> {
    pub fn of(bytes: &'a [u8]) -> Reader<'a> {
        Reader { bytes, at: 0, is_valkey_series: false }
    }

    /// Sets whether the data has one of Valkey's own versions.
    pub fn in_valkey_series(self, is_valkey_series: bool) -> Reader<'a> {
        Reader { is_valkey_series, ..self }
    }

    /// Refuses a type of a later release of Valkey, which would be mistaken for a type of Redis.
    pub(super) fn known_in_series(&self, type_byte: u8) -> Result<u8, ReadError> {
        if self.is_valkey_series && type_byte > super::VALKEY_TYPE_MAX {
            return Err(RdbErrorKind::UnknownType(type_byte).into());
        }
        Ok(type_byte)
    }

    pub fn is_valkey_series(&self) -> bool {
        self.is_valkey_series
    }

    /// How many bytes have been read.
    pub fn position(&self) -> usize {
        self.at
    }

    /// What has not been read.
    pub(super) fn rest(&self) -> &'a [u8] {
        &self.bytes[self.at..]
    }

    pub fn take(&mut self, count: usize) -> Result<&'a [u8], ReadError> {
        let end = self.at.checked_add(count).ok_or(RdbErrorKind::Length)?;
        let taken = self.bytes.get(self.at..end).ok_or(ReadError::NeedBytes(end))?;
        self.at = end;
        Ok(taken)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], ReadError> {
        Ok(self.take(N)?.try_into().expect("`take` returns `N` bytes"))
    }

    pub fn byte(&mut self) -> Result<u8, ReadError> {
        Ok(self.array::<1>()?[0])
    }

    /// A length that is not a string encoding.
    pub fn length(&mut self) -> Result<u64, ReadError> {
        match self.length_or_encoding()? {
            Length::Plain(length) => Ok(length),
            Length::Encoded(_) => Err(RdbErrorKind::Length.into()),
        }
    }

    pub fn string(&mut self) -> Result<RdbString<'a>, ReadError> {
        work::count(Work::SnapshotString, 1);
        Ok(match self.length_or_encoding()? {
            Length::Plain(length) => RdbString::Plain(self.take(string_len(length)?)?),
            Length::Encoded(0) => RdbString::Int(i8::from_le_bytes(self.array()?).into()),
            Length::Encoded(1) => RdbString::Int(i16::from_le_bytes(self.array()?).into()),
            Length::Encoded(2) => RdbString::Int(i32::from_le_bytes(self.array()?)),
            Length::Encoded(3) => {
                let compressed_len = string_len(self.length()?)?;
                let plain_len = string_len(self.length()?)?;
                let compressed = self.take(compressed_len)?;
                RdbString::Expanded(decompress(compressed, plain_len).ok_or(RdbErrorKind::Compression)?)
            }
            Length::Encoded(other) => return Err(RdbErrorKind::StringEncoding(other).into()),
        })
    }

    /// A string that is a listpack. Any other is refused as `malformed`.
    pub(crate) fn listpack(&mut self, malformed: RdbErrorKind) -> Result<Listpack, ReadError> {
        Listpack::from_vec(self.string()?.into_slice().into_owned()).map_err(|_| malformed.into())
    }

    /// Begins to read the next string if it is long. Otherwise reads nothing.
    #[inline]
    pub(crate) fn long_string(&mut self) -> Result<Option<StringReader>, ReadError> {
        let mut ahead = self.clone();
        let (compressed_len, len) = match ahead.length_or_encoding()? {
            Length::Plain(length) => (None, string_len(length)?),
            Length::Encoded(3) => (Some(string_len(ahead.length()?)?), string_len(ahead.length()?)?),
            Length::Encoded(_) => return Ok(None),
        };
        if !has_to_be_sliced(len) {
            return Ok(None);
        }
        *self = ahead;
        Ok(Some(match compressed_len {
            Some(compressed_len) => StringReader::compressed(compressed_len, len)?,
            None => StringReader::plain(len),
        }))
    }

    /// Reads a string that is stored as plain text. Skips an integer or a compressed string and returns `None`.
    #[inline]
    pub fn text(&mut self) -> Result<Option<&'a [u8]>, ReadError> {
        let mut ahead = self.clone();
        if let Length::Plain(length) = ahead.length_or_encoding()? {
            let text = ahead.take(string_len(length)?)?;
            *self = ahead;
            return Ok(Some(text));
        }
        self.skip_string().map(|()| None)
    }

    /// Skips a string without expanding it.
    pub fn skip_string(&mut self) -> Result<(), ReadError> {
        let len = match self.length_or_encoding()? {
            Length::Plain(length) => string_len(length)?,
            Length::Encoded(width @ 0..=2) => 1 << width,
            Length::Encoded(3) => {
                let compressed_len = string_len(self.length()?)?;
                self.length()?;
                compressed_len
            }
            Length::Encoded(other) => return Err(RdbErrorKind::StringEncoding(other).into()),
        };
        self.take(len).map(drop)
    }

    /// Starts to read the value behind a type byte and its key. Compact encodings are read as a whole, the
    /// others element by element, so that a large value need not be in memory twice.
    pub fn read_value_start(
        &mut self,
        type_byte: u8,
        limits: &EncodingLimits,
    ) -> Result<ValueRead, ReadError> {
        match ValueKind::of(type_byte)? {
            ValueKind::String => Ok(ValueRead::Complete(self.string()?.into_value())),
            ValueKind::List => list::rdb::begin(type_byte, self, limits),
            ValueKind::Set => set::rdb::begin(type_byte, self, limits),
            ValueKind::Hash => hash::rdb::begin(type_byte, self, limits),
            ValueKind::Stream => stream::rdb::begin(type_byte, self),
            ValueKind::Module if self.clone().length()? == set::rdb::EXPIRING_ID => {
                set::rdb::begin_expiring(self)
            }
            ValueKind::Module => types::begin(self, limits),
            ValueKind::Array => array::rdb::begin(self),
            ValueKind::ZSet => zset::rdb::begin(type_byte, self, limits),
        }
    }

    /// Reads the value behind a type byte. All of it must be there.
    pub fn value(&mut self, type_byte: u8, limits: &EncodingLimits) -> Result<Value, ReadError> {
        let mut elements = match self.read_value_start(type_byte, limits)? {
            ValueRead::Complete(value) => return Ok(value),
            ValueRead::Partial(elements) => elements,
        };
        loop {
            if let Some(value) = elements.read_next(self, limits)? {
                return Ok(value);
            }
        }
    }

    #[inline(always)]
    fn length_or_encoding(&mut self) -> Result<Length, ReadError> {
        let first = self.byte()?;
        Ok(match (first >> 6, first) {
            (0, _) => Length::Plain(u64::from(first)),
            (1, _) => Length::Plain(u64::from(first & 0x3f) << 8 | u64::from(self.byte()?)),
            (2, 0x80) => Length::Plain(u32::from_be_bytes(self.array()?).into()),
            (2, 0x81) => Length::Plain(u64::from_be_bytes(self.array()?)),
            (2, _) => return Err(RdbErrorKind::Length.into()),
            _ => Length::Encoded(first & 0x3f),
        })
    }
}

impl<'a> RdbString<'a> {
    /// The string's bytes. An integer is formatted into `digits`.
    pub fn as_bytes<'b>(&'b self, digits: &'b mut itoa::Buffer) -> &'b [u8] {
        match self {
            RdbString::Int(n) => digits.format(*n).as_bytes(),
            RdbString::Plain(bytes) => bytes,
            RdbString::Expanded(bytes) => bytes,
        }
    }

    /// The string's bytes. A plain one is not copied.
    #[inline]
    pub fn into_slice(self) -> Cow<'a, [u8]> {
        match self {
            RdbString::Int(n) => Cow::Owned(n.to_string().into_bytes()),
            RdbString::Plain(bytes) => Cow::Borrowed(bytes),
            RdbString::Expanded(bytes) => Cow::Owned(bytes),
        }
    }

    pub fn into_bytes(self) -> Bytes {
        match self {
            RdbString::Expanded(bytes) => bytes.into(),
            other => Bytes::copy_from_slice(other.as_bytes(&mut itoa::Buffer::new())),
        }
    }

    /// Whether the string is too long to be stored inside its entry.
    pub fn is_long(&self) -> bool {
        match self {
            RdbString::Int(_) => false,
            RdbString::Plain(bytes) => bytes.len() > INLINE_BYTES_MAX,
            RdbString::Expanded(bytes) => bytes.len() > INLINE_BYTES_MAX,
        }
    }

    pub fn into_value(self) -> Value {
        match self {
            RdbString::Int(n) => Value::String(StringValue::Int(n.into())),
            RdbString::Plain(bytes) => Value::string(bytes),
            RdbString::Expanded(bytes) => Value::from_bytes(bytes.into()),
        }
    }
}

fn string_len(length: u64) -> Result<usize, ReadError> {
    if length > STRING_BYTES_MAX {
        return Err(RdbErrorKind::Length.into());
    }
    usize::try_from(length).map_err(|_| RdbErrorKind::Length.into())
}
