//! A server of the simulated world: a log of entries, a disk, and the member's [`Group`].

use squall_clock::Mono;
use squall_group::{Address, Group, Kept, LogEnd, Record, Stored, Term};

/// An entry of the stream. An offset is a number of entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Entry {
    Record(Record),
    Write(u64),
}

#[derive(Clone)]
pub struct Server {
    pub address: Address,
    /// None while the process does not run.
    pub group: Option<Group>,
    /// Counts the processes, so that nothing reaches a later one that was meant for an earlier one.
    pub process: u64,
    pub boot: u64,
    /// Each entry with the term of the last record before it.
    pub log: Vec<(Term, Entry)>,
    /// Entries that a loss of power leaves.
    pub synced: usize,
    pub sync_running: bool,
    /// Entries in the last snapshot, which is all that a server without an append-only file keeps.
    pub snapshot: usize,
    /// `group.conf`, and the text that replaces it.
    pub conf: Option<String>,
    pub writing: Option<String>,
    pub follows: Option<Address>,
    /// The number of the connection to the primary, if it carries the stream.
    pub stream: Option<u64>,
    /// Parts per thousand by which its clock is fast.
    pub drift: i64,
    pub paused_until: u64,
    /// Requests whose replies are held: the client, and the offset that has to be committed.
    pub held: Vec<(usize, u64)>,
    pub timer: u64,
    /// The committed part of the log that has been compared.
    pub checked: usize,
}

impl Server {
    pub fn new(address: Address, drift: i64) -> Server {
        Server {
            address,
            group: None,
            process: 0,
            boot: 0,
            log: Vec::new(),
            synced: 0,
            sync_running: false,
            snapshot: 0,
            conf: None,
            writing: None,
            follows: None,
            stream: None,
            drift,
            paused_until: 0,
            held: Vec::new(),
            timer: u64::MAX,
            checked: 0,
        }
    }

    /// What its clock shows at `time`.
    pub fn clock(&self, time: u64) -> Mono {
        Mono((1_000_000_000 + time as i64 + time as i64 / 1000 * self.drift) as u64)
    }

    /// When its clock will show `mono`, or a little later.
    pub fn time_of(&self, mono: Mono) -> u64 {
        let passed = mono.0.saturating_sub(1_000_000_000) as i64;
        (passed - passed / (1000 + self.drift) * self.drift + 2_000).max(0) as u64
    }

    pub fn end(&self) -> LogEnd {
        LogEnd { term: self.log.last().map_or(Term(0), |(term, _)| *term), offset: self.log.len() as u64 }
    }

    pub fn push(&mut self, entry: Entry) {
        let term = match &entry {
            Entry::Record(record) => record.term,
            Entry::Write(_) => self.end().term,
        };
        self.log.push((term, entry));
    }

    pub fn last_write(&self) -> u64 {
        self.log
            .iter()
            .rposition(|(_, entry)| matches!(entry, Entry::Write(_)))
            .map_or(0, |index| index as u64 + 1)
    }

    pub fn saved(&self) -> Option<Stored> {
        self.conf.as_ref().map(|text| text.parse().expect("it was written by a member"))
    }

    /// The records of the log, as a snapshot carries them.
    pub fn records(&self) -> Vec<(Record, u64, u64)> {
        let numbered = (0..).zip(&self.log);
        let record = |(index, (_, entry)): (u64, &(Term, Entry))| match entry {
            Entry::Record(record) => Some((record.clone(), index, index + 1)),
            Entry::Write(_) => None,
        };
        numbered.filter_map(record).collect()
    }

    /// Up to where the log is as safe as `kept` promises.
    pub fn secured(&self, kept: &Kept) -> u64 {
        match kept {
            Kept::Everything => self.synced as u64,
            Kept::Nothing | Kept::WhileMachineRuns(_) => self.log.len() as u64,
        }
    }
}
