//! The key copier: keys that another server lacks, copied in slices while clients go on writing. A key that
//! changes after its copy is queued again. The queue may name keys that have not changed: their copies do no
//! harm.

use std::collections::BTreeSet;

use bytes::BytesMut;
use squall_commands::{Change, Engine, JournalPosition};

use super::{Form, put_key};

/// The number of a database, and a key in it.
pub(crate) type KeyInDb = (usize, Vec<u8>);

const TOO_OLD: &str = "the changes since the histories parted are not known any more";

pub(crate) struct KeyCopier {
    /// The queue of keys that have yet to be copied.
    pub keys: BTreeSet<KeyInDb>,
    pub form: Form,
    /// How far the journal has been read.
    read: JournalPosition,
}

impl KeyCopier {
    pub fn new(form: Form) -> KeyCopier {
        KeyCopier { keys: BTreeSet::new(), form, read: JournalPosition::default() }
    }

    /// Creates a copier for the keys that have changed since a replication offset.
    pub fn since(engine: &Engine, offset: u64) -> Result<KeyCopier, &'static str> {
        if engine.site.is_some() {
            return Err("a site keeps versions beside its keys");
        }
        let read = engine.data.observer.journal.position_at(offset).ok_or(TOO_OLD)?;
        Ok(KeyCopier { read, ..KeyCopier::new(Form::Dumps) })
    }

    /// Queues the keys of up to `count` entries of the journal, and returns whether it has reached the end.
    /// An error says why copying keys cannot bring the other server up to date.
    pub fn read(&mut self, engine: &Engine, count: usize) -> Result<bool, &'static str> {
        let journal = &engine.data.observer.journal;
        for (change, next) in journal.since(self.read).ok_or(TOO_OLD)?.take(count) {
            let Change::Key(db, key) = change else { return Err("more than keys has changed") };
            self.keys.insert((db, key.to_vec()));
            self.read = next;
        }
        Ok(self.read == journal.end())
    }

    /// Gives `send` the commands for about `bytes` of keys. Returns false at a key of more than
    /// `key_bytes_max`: a copy is made and executed in one piece, so that key would stall both servers.
    pub fn copy(
        &mut self,
        engine: &Engine,
        mut bytes: usize,
        key_bytes_max: Option<usize>,
        mut send: impl FnMut(KeyInDb, BytesMut),
    ) -> bool {
        while bytes > 0
            && let Some((db, key)) = self.keys.pop_first()
        {
            if let Some(max) = key_bytes_max
                && engine.data.keyspace.db(db).lookup(&key).is_some_and(|it| it.expanded_bytes() > max)
            {
                return false;
            }
            let mut copy = BytesMut::new();
            put_key(engine, db, &key, self.form, &mut copy);
            bytes = bytes.saturating_sub(copy.len());
            send((db, key), copy);
        }
        true
    }
}
