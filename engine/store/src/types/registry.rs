//! The types of modules, a row for each, and how an RDB file leads to them: their values share a type byte, and
//! begin with the id of the module.

use std::ops::RangeInclusive;

use bytes::BytesMut;

use super::ModuleValue;
use crate::limits::EncodingLimits;
use crate::rdb::{
    MODULE_VERSION_MASK, RdbErrorKind, ReadError, Reader, ValueRead, module_id, module_name, put_length,
};

/// Makes [`ModuleType`] and the table from its rows.
macro_rules! module_types {
    ($($variant:ident: $row:expr,)+) => {
        /// The type of a module's value.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum ModuleType {
            $($variant,)+
        }

        impl ModuleType {
            pub const ALL: &[ModuleType] = &[$(ModuleType::$variant,)+];
        }

        static ROWS: &[Row] = &[$($row,)+];
    };
}

module_types! {
    BloomFilter: Row::of("MBbloom--", 4..=4, super::probabilistic::bloom::rdb::begin),
    CountMinSketch: Row::of("CMSk-TYPE", 0..=0, super::probabilistic::count_min::begin),
    CuckooFilter: Row::of("MBbloomCF", 4..=4, super::probabilistic::cuckoo::rdb::begin),
    Json: Row::of("ReJSON-RL", 0..=4, super::document::rdb::begin).written_as(3),
    Suggestions: Row::of("trietype0", 1..=2, super::suggestions::rdb::begin).written_as(1),
    TDigest: Row::of("TDIS-TYPE", 0..=0, super::probabilistic::t_digest::rdb::begin),
    TimeSeries: Row::of("TSDB-TYPE", 7..=9, super::time_series::rdb::begin).written_as(8),
    TopK: Row::of("TopK-TYPE", 0..=0, super::probabilistic::top_k::rdb::begin),
    VectorSet: Row::of("vectorset", 0..=0, super::vector_set::rdb::begin),
}

/// What the store knows of a type without a value.
struct Row {
    /// The name of the module, which is also the name of the type.
    name: &'static str,
    /// The module's id, for version zero.
    id: u64,
    /// The versions of the data that can be read.
    versions: RangeInclusive<u64>,
    written: u64,
    begin: Begin,
}

/// Starts to read a value in this version, from behind the module's id on.
type Begin = fn(u64, &mut Reader<'_>, &EncodingLimits) -> Result<ValueRead, ReadError>;

impl Row {
    /// The name has nine characters: letters, digits, `-` and `_`.
    const fn of(name: &'static str, versions: RangeInclusive<u64>, begin: Begin) -> Row {
        Row { name, id: module_id(name), written: *versions.end(), versions, begin }
    }

    /// An older version than the last one is written, since more servers read it.
    const fn written_as(self, written: u64) -> Row {
        Row { written, ..self }
    }
}

impl ModuleType {
    /// The name in TYPE.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    fn row(self) -> &'static Row {
        &ROWS[self as usize]
    }
}

/// Starts to read a value behind its key. Values of other modules are refused by the module's name.
pub(crate) fn begin(reader: &mut Reader<'_>, limits: &EncodingLimits) -> Result<ValueRead, ReadError> {
    let id = reader.length()?;
    let version = id & MODULE_VERSION_MASK;
    match ROWS.iter().find(|row| row.id == id - version) {
        Some(row) if row.versions.contains(&version) => (row.begin)(version, reader, limits),
        Some(row) => Err(RdbErrorKind::ModuleVersion { module: row.name, version: version as u16 }.into()),
        None => Err(RdbErrorKind::ModuleValue(module_name(id)).into()),
    }
}

/// Writes one piece of a value; returns false after the last one.
pub(crate) fn put_piece(
    value: &dyn ModuleValue,
    number: usize,
    out: &mut BytesMut,
    compress_strings: bool,
) -> bool {
    if number == 0 {
        let row = value.module_type().row();
        put_length(out, row.id | row.written);
    }
    value.put_piece(number, out, compress_strings)
}
