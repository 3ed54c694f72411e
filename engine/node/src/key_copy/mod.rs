//! Copies of keys for another server, in the form of ordinary commands. Rewinds and slot migrations use them.
//!
//! # Terms
//!
//! - The **target** is the server that executes the commands.
//! - A **copy** is the commands that give a key its current state at the target. For a key that no longer
//!   exists, that is a DEL.
//! - A **part** is a piece of a large key's copy, which takes little time to write and to execute.
//! - A **blessed** key is exempt from eviction, and an **item** is a value with Memcached's metadata. Neither
//!   SET nor RESTORE carries these properties, so they follow in commands of their own.
//!
//! # The normal course
//!
//! 1. The keys that the target lacks are queued (`copier`).
//! 2. Each slice copies some of them (`put_key`), with a SELECT wherever the database changes (`Selection`).
//! 3. A key that changes after its copy is queued again, and the later copy replaces the earlier one.
//!
//! A slot migration sends a large key in parts (`LargeKey` of `squall_commands::readers`), so that it stalls
//! neither server.

mod copier;

use std::collections::BTreeSet;

use bytes::BytesMut;
use squall_commands::Engine;
use squall_commands::readers::portable;
use squall_resp::encode_command;
use squall_store::Entry;
use squall_store::rdb;

pub(crate) use self::copier::{KeyCopier, KeyInDb};

/// How values are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// Every value is written as RESTORE, because a replica that rewinds accepts no SET.
    Dumps,
    /// Strings are written as SET, which needs neither compression nor a checksum. Other values are written
    /// as RESTORE, which every release of Squall reads.
    Cheapest,
    /// The same for a target that may be any make of server: see [`portable`].
    Portable,
}

/// Writes the key as it is now, or its deletion.
pub(crate) fn put_key(engine: &Engine, db: usize, key: &[u8], form: Form, out: &mut BytesMut) {
    // The DEL also precedes a key that exists, because its value would inherit the blessing of the one that
    // it replaces.
    encode_command(out, [&b"DEL"[..], key].into_iter());
    if let Some(entry) = engine.data.keyspace.db(db).lookup(key) {
        put_entry(entry, form, out);
    }
}

/// Writes the commands that create an entry, with its expiry time and its metadata.
pub(crate) fn put_entry(entry: &Entry, form: Form, out: &mut BytesMut) {
    if form == Form::Portable && portable::needs_commands(entry) {
        return portable::put_as_commands(entry, out);
    }
    let mut time = itoa::Buffer::new();
    let mut digits = itoa::Buffer::new();
    let key = entry.key();
    // A time of zero would mean "no expiry" to RESTORE, and SET would refuse it.
    let at = entry.expire_at().map(|at| time.format(at.0.max(1)).as_bytes());
    let mut put = |args: &[&[u8]]| encode_command(out, args.iter().copied());
    let string = entry.string().filter(|_| form != Form::Dumps);
    match (string.map(|string| string.as_bytes(&mut digits)), at) {
        (Some(string), None) => put(&[b"SET", key, string]),
        (Some(string), Some(at)) => put(&[b"SET", key, string, b"PXAT", at]),
        (None, at) => put(&[b"RESTORE", key, at.unwrap_or(b"0"), &rdb::dump(entry), b"REPLACE", b"ABSTTL"]),
    }
    if form == Form::Portable {
        portable::with_witnesses(entry, &mut put);
    }
    if let Some(item) = entry.item_metadata() {
        item.with_command(key, &mut put);
    }
    if entry.is_blessed() {
        put(&[b"BLESS", b"SET", key, b"NO-EVICT"]);
    }
}

/// The command that takes the place of SELECT for one of `cluster-whole-databases`. It fails at a target that
/// would put that database's keys into other slots.
pub(crate) const SELECT_WHOLE: &[u8] = b"SELECT-WHOLE-DATABASE";

/// The database that is selected at the target.
#[derive(Default)]
pub(crate) struct Selection {
    pub db: Option<usize>,
    pub whole_databases: BTreeSet<usize>,
}

impl Selection {
    /// Writes a SELECT unless `db` is selected already. Returns `out`, for the commands in that database.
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
