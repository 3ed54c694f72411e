//! Marks: short facts about a snapshot that only this server reads back, such as the import log that
//! continues it.
//!
//! A mark is a line `name=value` in the auxiliary field that holds the records of slot migrations. Every
//! release skips the lines of that field that have no space, so a marked snapshot opens anywhere.

use squall_store::rdb::Aux;

#[derive(Clone, Copy)]
pub(crate) enum Mark {
    /// The first file of the import log that continues the snapshot.
    ImportLog,
    /// The replication id, in a snapshot that has no replication offset.
    History,
    /// The lineage of a plain server's data.
    Lineage,
    /// Only for a loaded log: commands follow its last lineage. The value is the offset after them, or `-`.
    LaterWrite,
    /// The server had an append-only file in use, which has all later writes, too.
    BesideLog,
    /// The server had switched off the append-only file whose first file has this sequence number.
    AfterLog,
    /// The place of a snapshot or a base among the files of its directory (`order`).
    Place,
}

impl Mark {
    fn name(self) -> &'static str {
        match self {
            Mark::ImportLog => "import-log",
            Mark::History => "history",
            Mark::Lineage => "lineage",
            Mark::LaterWrite => "later-write",
            Mark::BesideLog => "beside-log",
            Mark::AfterLog => "after-log",
            Mark::Place => "place",
        }
    }

    pub fn put(self, aux: &mut Aux, value: &str) {
        aux.attachments.slot_migrations.push(format!("{}={value}", self.name()));
    }

    /// The value of this mark in `aux`. If the mark was put several times, the last value counts.
    pub fn of(self, aux: &Aux) -> Option<&str> {
        let mut lines = aux.attachments.slot_migrations.iter().rev();
        lines.find_map(|line| line.strip_prefix(self.name())?.strip_prefix('='))
    }

    pub fn is_mark(line: &str) -> bool {
        !line.contains(' ')
    }
}
