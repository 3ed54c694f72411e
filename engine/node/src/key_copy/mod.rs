//! A key as the command that copies it to another server. `large_key` copies a large one with many commands, and
//! `document` has those for JSON. `copier` queues the keys of rewinds and slot migrations.

mod copier;
mod document;
mod large_key;

use std::collections::BTreeSet;

use bytes::BytesMut;
use squall_commands::Engine;
use squall_resp::encode_command;
use squall_store::Entry;
use squall_store::rdb::{self, VersionSeries};

pub(crate) use self::copier::{KeyCopier, KeyInDb};
pub(crate) use self::large_key::LargeKey;

/// How values are written.
#[derive(Clone, Copy)]
pub(crate) enum Form {
    /// As RESTORE. A replica that rewinds accepts no SET.
    Dumps,
    /// Strings as SET, which needs neither compression nor a checksum; the others for a server of this series.
    Cheapest(VersionSeries),
}

/// Writes the key as it is now, or its deletion.
pub(crate) fn put_key(engine: &Engine, db: usize, key: &[u8], form: Form, out: &mut BytesMut) {
    // A value that replaces another one would inherit its blessing.
    encode_command(out, [&b"DEL"[..], key].into_iter());
    if let Some(entry) = engine.data.keyspace.db(db).lookup(key) {
        put_entry(entry, form, out);
    }
}

pub(crate) fn put_entry(entry: &Entry, form: Form, out: &mut BytesMut) {
    let mut time = itoa::Buffer::new();
    let mut digits = itoa::Buffer::new();
    let key = entry.key();
    let at = entry.expire_at().map(|at| time.format(at.0.max(1)).as_bytes());
    let mut put = |args: &[&[u8]]| encode_command(out, args.iter().copied());
    let (string, series) = match form {
        Form::Dumps => (None, VersionSeries::Redis),
        Form::Cheapest(series) => (entry.string(), series),
    };
    match (string.map(|string| string.as_bytes(&mut digits)), at) {
        (Some(string), None) => put(&[b"SET", key, string]),
        (Some(string), Some(at)) => put(&[b"SET", key, string, b"PXAT", at]),
        (None, at) => {
            put(&[b"RESTORE", key, at.unwrap_or(b"0"), &rdb::dump_for(entry, series), b"REPLACE", b"ABSTTL"])
        }
    }
    if let Some(item) = entry.item_metadata() {
        item.with_command(key, &mut put);
    }
    if entry.is_blessed() {
        put(&[b"BLESS", b"SET", key, b"NO-EVICT"]);
    }
}

/// Stands for the SELECT of a whole database. A target that would put its keys into other slots fails at it.
pub(crate) const SELECT_WHOLE: &[u8] = b"SELECT-WHOLE-DATABASE";

/// The database that is selected at the target.
#[derive(Default)]
pub(crate) struct Selection {
    pub db: Option<usize>,
    pub whole_databases: BTreeSet<usize>,
}

impl Selection {
    /// Returns `out`, for commands in this database.
    pub fn select<'a>(&mut self, db: usize, out: &'a mut BytesMut) -> &'a mut BytesMut {
        if self.db.replace(db) != Some(db) {
            let name = if self.whole_databases.contains(&db) { SELECT_WHOLE } else { b"SELECT" };
            encode_command(out, [name, db.to_string().as_bytes()].into_iter());
        }
        out
    }
}

/// Writes the command that selects a database.
pub(crate) fn put_select(db: usize, out: &mut BytesMut) {
    Selection::default().select(db, out);
}
