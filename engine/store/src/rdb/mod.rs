//! The RDB format: snapshots on disk, full synchronisation on the wire, DUMP and RESTORE payloads.
//!
//! ```text
//! file    := ("REDIS" version:4 digits | "VALKEY" version:3 digits), item*, 0xFF,
//!            crc64: u64 LE                           (from version 5 on; zero: none)
//! item    := aux | select | resize | expiry | idle | frequency | function | slot info | module aux | key data | pair
//! aux     := 0xFA name:string value:string           select    := 0xFE database:length
//! resize  := 0xFB keys:length volatile:length        expiry    := 0xFC ms:i64 LE  or  0xFD s:u32 LE
//! idle    := 0xF8 seconds:length                     frequency := 0xF9 counter:u8
//! function:= 0xF5 code:string                        slot info := 0xF4 slot:length keys:length volatile:length
//! mod. aux:= 0xF7 module:length when:data data* 0    key data  := 0xF3 count:length (class:4 bytes data* 0)*
//! import  := 0xF3 job:string ranges:length (first:length last:length)*             (Valkey's, instead of key data)
//! data    := 1 signed:length | 2 unsigned:length | 3 f32 | 4 f64 | 5 string        (a module's; each mark a length)
//! pair    := type:u8 key:string value                (of the pending expiry, idle and frequency)
//! length  := 00LLLLLL | 01LLLLLL LLLLLLLL | 0x80 u32 BE | 0x81 u64 BE
//! string  := length bytes | 0xC0 i8 | 0xC1 i16 LE | 0xC2 i32 LE | 0xC3 packed:length plain:length LZF
//! payload := [key data] type:u8 value version:u16 LE crc64:u64 LE  (DUMP, RESTORE)
//! ```
//! `write.rs` writes these items and `read.rs` reads them; `module_data.rs` has what modules write. `load.rs` loads
//! a whole file as its bytes arrive, and `payload.rs` has DUMP and RESTORE. Whole files are written by `snapshot`.
//! `features.rs` says what a value asks of the server that reads it.

mod crc64;
mod features;
mod graphs;
mod load;
mod long_fields;
mod long_string;
#[doc(hidden)]
pub mod lzf;
mod metadata;
mod module_data;
mod payload;
#[doc(hidden)]
pub mod prefetch;
mod read;
mod search_indexes;
mod string_reader;
mod write;
pub(crate) mod ziplist;
pub(crate) mod zipmap;

pub use crc64::crc64;
pub use features::{Feature, Features, REDIS_FIELD_EXPIRY_MAX, UnreadableKey, has_disputed_length};
pub(crate) use graphs::GraphWriter;
pub use graphs::{GraphSource, Graphs};
pub use load::{LoadOptions, Loaded, Loader, Loading};
pub use long_fields::{FieldSource, Fields, LongFields};
pub(crate) use long_string::{Compressed, LongString};
pub use metadata::{Attachments, Author, Aux, NO_DATASET_ID, ReplicationAux};
pub(crate) use module_data::{
    MODULE_VERSION_MASK, module_id, module_name, put_module_double, put_module_doubles, put_module_end,
    put_module_integer, put_module_integers, put_module_string, put_module_string_start,
};
pub use payload::{dump, dump_for, dump_functions, dump_value, restore, restore_functions};
#[doc(hidden)]
pub use read::{ElementReader, ReadError, Reader, ValueRead};
pub(crate) use string_reader::StringReader;
pub(crate) use write::{
    Progress, has_to_be_sliced, magic, put_compressed_start, put_entry_head, put_file_end, put_file_start,
    put_listpack, put_piece, put_plain_start, put_resize, put_select, put_value,
};
#[doc(hidden)]
pub use write::{put_length, put_string};

use std::fmt;

/// The version that files have by default. A file has a later one only if a value needs it, so that older servers
/// can read it for as long as possible.
pub const RDB_VERSION: u16 = 10;
/// The oldest version that says when a consumer of a stream last got an entry.
const RDB_VERSION_CONSUMER_ACTIVITY: u16 = 11;
/// The oldest version with field expiry.
pub const RDB_VERSION_FIELD_EXPIRY: u16 = 12;

/// Valkey's own versions begin with this one, which has field expiry.
pub(crate) const VALKEY_VERSION_MIN: u16 = 80;
/// A Valkey release that writes this version. A replica names its release in the handshake; a
/// Valkey primary then sends a version that this release can read, or refuses the synchronisation.
pub const VALKEY_RELEASE: &str = "9.1.0";
/// The last type byte that Valkey 9.1 has. The later ones of Redis mean something else in later releases of Valkey.
const VALKEY_TYPE_MAX: u8 = 22;
/// From this version on, a file ends with a checksum.
const CHECKSUM_SINCE: u16 = 5;

/// Redis and Valkey number their RDB versions separately. The difference matters only for hashes with field
/// expiry: neither server can read the encoding of the other.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum VersionSeries {
    #[default]
    Redis,
    Valkey,
}

/// How to write the values on whose encoding servers disagree.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Dialect {
    pub series: VersionSeries,
    /// Whether three lengths in listpacks get a leading zero, as `listpack/padding.rs` explains.
    pub pads_listpacks: bool,
    /// What the reader is known not to understand.
    pub lacks: Features,
}

impl Dialect {
    /// What every release of Squall reads. Redis 7.0 reads it too, as far as it knows the types.
    pub const COMMON: Dialect = Dialect {
        series: VersionSeries::Redis,
        pads_listpacks: true,
        lacks: Features::NONE.with(Feature::ConsumerActivity),
    };

    /// The oldest version of Redis that has the forms which this dialect gives to ordinary values.
    pub(crate) fn version_min(self) -> u16 {
        if self.lacks.contains(Feature::ConsumerActivity) {
            RDB_VERSION
        } else {
            RDB_VERSION_CONSUMER_ACTIVITY
        }
    }
}

/// No string is longer, because a key's length is stored in 32 bits.
const STRING_BYTES_MAX: u64 = u32::MAX as u64;

pub mod opcode {
    /// Bytes from here on are opcodes; lower ones are type bytes of values.
    pub const FIRST: u8 = 0xf0;
    pub const HASH_TEMPLATE: u8 = 0xf2;
    pub const KEY_DATA: u8 = 0xf3;
    /// In Valkey's files.
    pub const SLOT_IMPORT: u8 = 0xf3;
    pub const SLOT_INFO: u8 = 0xf4;
    pub const FUNCTION: u8 = 0xf5;
    pub const FUNCTION_PRE_RELEASE: u8 = 0xf6;
    pub const MODULE_AUX: u8 = 0xf7;
    pub const IDLE: u8 = 0xf8;
    pub const FREQUENCY: u8 = 0xf9;
    pub const AUX: u8 = 0xfa;
    pub const RESIZE: u8 = 0xfb;
    pub const EXPIRY_MS: u8 = 0xfc;
    pub const EXPIRY_S: u8 = 0xfd;
    pub const SELECT: u8 = 0xfe;
    pub const END: u8 = 0xff;
}

/// The type byte of a string value.
pub const TYPE_STRING: u8 = 0;

/// Names of the value types, by type byte. An empty name marks a byte that was never used.
const TYPE_NAMES: [&str; 28] = [
    "string",
    "list",
    "set",
    "sorted set with decimal scores",
    "hash",
    "sorted set",
    "module value (pre-release)",
    "module value",
    "",
    "hash (zipmap)",
    "list (ziplist)",
    "set (intset)",
    "sorted set (ziplist)",
    "hash (ziplist)",
    "list (quicklist of ziplists)",
    "stream",
    "hash (listpack)",
    "sorted set (listpack)",
    "list (quicklist)",
    "stream (second form)",
    "set (listpack)",
    "stream (third form)",
    "hash with field expiry (pre-release)",
    "hash with field expiry (listpack, pre-release)",
    "hash with field expiry",
    "hash with field expiry (listpack)",
    "stream (fourth form)",
    "stream (fifth form)",
];

/// The type byte of a module's value, which begins with the module's id.
pub(crate) const TYPE_MODULE: u8 = 7;

/// An auxiliary field before each key that is never evicted. Other servers ignore it.
const BLESSED_FIELD: &[u8] = b"squall-blessed";
/// An auxiliary field before a string that a Memcached client has stored, with its metadata.
const ITEM_FIELD: &[u8] = b"squall-item";
/// An auxiliary field before a stream whose form cannot say when its consumers last got an entry, with these times.
const ACTIVITY_FIELD: &[u8] = b"squall-activity";

/// How many bytes of a key an error message shows.
const KEY_BYTES_SHOWN_MAX: usize = 200;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RdbError {
    /// Offset of the damaged item in the file or payload.
    pub offset: u64,
    pub kind: RdbErrorKind,
    /// The key whose value is damaged, if the error lies in a value.
    pub key: Option<Vec<u8>>,
}

/// What can be wrong with RDB data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RdbErrorKind {
    /// The data does not start like an RDB file.
    Magic,
    Version(u16),
    UnknownType(u8),
    /// A known type of value that Squall does not support.
    UnsupportedType(&'static str),
    /// A value of the module with this name.
    ModuleValue(String),
    /// A value of a known type, in an encoding that is too old or too new.
    ModuleVersion {
        module: &'static str,
        version: u16,
    },
    /// A database number that does not exist.
    Database(u64),
    DuplicateKey,
    /// The content of a value of this type is invalid.
    Malformed(&'static str),
    /// A length that is invalid or beyond every limit.
    Length,
    /// An unknown string encoding.
    StringEncoding(u8),
    /// Compressed data that does not expand to its announced length.
    Compression,
    /// Invalid auxiliary data of a module.
    ModuleData,
    Checksum {
        computed: u64,
        stored: u64,
    },
    /// The version or the checksum of a DUMP payload is wrong.
    Footer,
    /// The data ends too early.
    Truncated,
    /// Bytes follow the end of the data.
    TrailingBytes,
}

impl fmt::Display for RdbError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {}", self.kind, self.offset)?;
        let Some(key) = &self.key else { return Ok(()) };
        let shown = &key[..key.len().min(KEY_BYTES_SHOWN_MAX)];
        let rest = if shown.len() < key.len() { "..." } else { "" };
        write!(f, ", in the key \"{}{rest}\"", shown.escape_ascii())
    }
}

impl fmt::Display for RdbErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RdbErrorKind::Magic => write!(f, "no RDB file"),
            RdbErrorKind::Version(version) => write!(f, "RDB version {version} is not supported"),
            RdbErrorKind::UnknownType(byte) => write!(f, "unknown type or opcode {byte}"),
            RdbErrorKind::UnsupportedType(name) => write!(f, "values of type {name} are not supported"),
            RdbErrorKind::ModuleValue(module) => {
                write!(f, "values of the module {module} are not supported")
            }
            RdbErrorKind::ModuleVersion { module, version } => {
                write!(f, "encoding version {version} of the module type {module} is not supported")
            }
            RdbErrorKind::Database(number) => write!(f, "database {number} does not exist"),
            RdbErrorKind::DuplicateKey => write!(f, "a key occurs twice"),
            RdbErrorKind::Malformed(name) => write!(f, "malformed {name}"),
            RdbErrorKind::Length => write!(f, "impossible length"),
            RdbErrorKind::StringEncoding(byte) => write!(f, "unknown string encoding {byte}"),
            RdbErrorKind::Compression => write!(f, "invalid compressed data"),
            RdbErrorKind::ModuleData => write!(f, "invalid module data"),
            RdbErrorKind::Checksum { computed, stored } => {
                write!(f, "wrong checksum: computed {computed:016x}, stored {stored:016x}")
            }
            RdbErrorKind::Footer => write!(f, "payload version or checksum are wrong"),
            RdbErrorKind::Truncated => write!(f, "unexpected end"),
            RdbErrorKind::TrailingBytes => write!(f, "unexpected bytes after the end"),
        }
    }
}

impl std::error::Error for RdbError {}
