//! `group.conf`: what a member must not forget. Its votes rest on it, so it is on the disk before they leave.

use std::fmt::Write as _;
use std::str::FromStr;

use squall_clock::UnixMs;

use crate::{Address, Forced, GroupId, LogEnd, MemberId, MemberList, Record, Term};

/// How many records are remembered. The newest tells the list of members. The others tell where earlier terms
/// begin, which a recovery needs to compare logs.
const RECORDS_MAX: usize = 32;

/// A term that no group reaches by elections.
const TERM_MAX: Term = Term(1 << 62);

/// Which of the data that a member has acknowledged survives a crash.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum Kept {
    /// Nothing is certain to survive: there is no append-only file.
    Nothing,
    /// The data is written but not synced. It survives unless the machine, which has this boot id, restarts.
    WhileMachineRuns(String),
    /// The data is synced before it is acknowledged.
    Everything,
}

/// The content of `group.conf`.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Stored {
    pub group: GroupId,
    /// This member's number, or zero if it has not been given one yet.
    pub id: MemberId,
    /// This member's own address.
    pub address: Address,
    /// The address of the seat that this member claims, from its move until it is whole again.
    pub moved_from: Option<Address>,
    pub term: Term,
    /// The member that has got this one's vote in `term`.
    pub vote: Option<MemberId>,
    /// Whether this member may lack something that it has acknowledged.
    pub is_short: bool,
    /// The duration of the member's promises: its own `group-timeout` or its primary's, whichever is longer. The next
    /// process waits that long before it votes.
    pub timeout_ms: u64,
    pub kept: Kept,
    /// The end of the member's data when it stopped in an orderly way. `None` while it runs, and after a
    /// crash.
    pub ended_at: Option<LogEnd>,
    /// A committed position that the member's append-only file has had. Data that ends before it has been shortened.
    pub held: Option<LogEnd>,
    /// The processes that have founded the group with this one. They have lost nothing, however late they
    /// join.
    pub founders: Vec<(MemberId, u64)>,
    /// The term of the recovery in which this member has voted, until it is whole again.
    pub recovers_in: Option<Term>,
    /// The latest `GROUP RECOVER` that this member has carried out or given way to.
    pub forced: Option<Forced>,
    /// The primary that has overruled it.
    pub overruled_by: Option<Address>,
    /// The servers that `GROUP ADD` has named, and that are not in the list yet.
    pub joining: Vec<Address>,
    /// The name of the server's snapshot, if it has entered the group while it was running. Its configuration then says
    /// nothing of the group, and this name tells it from other servers in the same directory.
    pub entered_with: Option<String>,
    /// The latest records in the order of the stream, each with the offsets at which it begins and ends.
    pub records: Vec<(Record, u64, u64)>,
}

impl Stored {
    /// Makes this member count in majorities again.
    pub(crate) fn become_whole(&mut self) {
        self.is_short = false;
        self.recovers_in = None;
        self.moved_from = None;
    }

    /// Adds a record that has been applied. Records that reach beyond its beginning, or have a later term,
    /// belong to a history that this member has discarded, and are dropped.
    pub fn remember(&mut self, record: Record, begin: u64, end: u64) {
        self.records.retain(|(earlier, _, before)| *before <= begin && earlier.term <= record.term);
        self.records.push((record, begin, end));
        let surplus = self.records.len().saturating_sub(RECORDS_MAX);
        self.records.drain(..surplus);
    }

    /// Adds the records that the loaded data has and this file lacks. `applied` has them in the order in which they
    /// were applied. The data and this file are written independently, so without this:
    ///
    /// 1. B applies a record that removes C, and logs the writes after it. It crashes before `group.conf` is written.
    /// 2. B restarts, and continues the stream behind the record.
    /// 3. B counts majorities by the old list, and brings that list back if it is elected.
    pub fn catch_up(&mut self, mut applied: Vec<(Record, u64, u64)>) {
        applied.retain(|(record, ..)| record.group == self.group);
        let stream_order = |(record, begin, _): &(Record, u64, u64)| (record.term, *begin);
        // The file may just as well be ahead of the data, and a recovery relies on what it then remembers.
        if applied.last().map(stream_order) <= self.records.last().map(stream_order) {
            return;
        }
        let known = applied.iter().take_while(|entry| self.records.contains(entry)).count();
        for (record, begin, end) in applied.into_iter().skip(known) {
            // As after a full sync, only a number that is given from now on may readmit a short member. One that
            // has voted in a recovery learns its number from the opening.
            if (self.is_short || self.recovers_in == Some(record.term))
                && let Some(member) = record.list.at(&self.address)
            {
                self.id = self.id.max(member.id);
            }
            // A vote leaves only when this file has it, so the member has given none in a term that the file lacks.
            if record.term > self.term {
                self.term = record.term;
                self.vote = None;
            }
            self.remember(record, begin, end);
        }
    }

    /// The list of members that is in force for a log that ends at `end`. Records beyond the end do not
    /// count, because the log has lost them. If that leaves none, the oldest one is the best that is known.
    pub fn list_at(&self, end: LogEnd) -> Option<&MemberList> {
        let is_there =
            |(record, _, after): &&(Record, u64, u64)| record.term <= end.term && *after <= end.offset;
        let newest = self.records.iter().rev().find(is_there).or(self.records.first());
        newest.map(|(record, ..)| &record.list)
    }

    /// Replaces a term that only a wrong message can have named by that of the last record, and returns the
    /// wrong one. Earlier releases stored such terms, after which no election was possible.
    ///
    /// The member becomes short, because it may have voted in the terms that it now enters again.
    pub fn take_back_impossible_term(&mut self) -> Option<Term> {
        let known = self.records.last().map_or(Term(0), |(record, ..)| record.term);
        if self.term <= TERM_MAX || known.can_lead_to(self.term) {
            return None;
        }
        self.vote = None;
        self.is_short = true;
        self.recovers_in = None;
        Some(std::mem::replace(&mut self.term, known))
    }

    /// The text of `group.conf`.
    pub fn render(&self) -> String {
        let vote = self.vote.map_or("-".to_owned(), |vote| vote.0.to_string());
        let kept = match &self.kept {
            Kept::Nothing => "nothing".to_owned(),
            Kept::WhileMachineRuns(boot) => format!("written {}", if boot.is_empty() { "-" } else { boot }),
            Kept::Everything => "synced".to_owned(),
        };
        let mut text = format!(
            "# Written by the server. Without this file the member counts as one that has lost its data.\n\
             format 1\ngroup {}\nnumber {}\naddress {}\nterm {}\nvote {vote}\nshort {}\ntimeout {}\nkept {kept}\n",
            self.group,
            self.id.0,
            self.moved_from.as_ref().unwrap_or(&self.address),
            self.term.0,
            u8::from(self.is_short),
            self.timeout_ms,
        );
        if self.moved_from.is_some() {
            writeln!(text, "moved-to {}", self.address).expect("writing to a string");
        }
        if let Some(primary) = &self.overruled_by {
            writeln!(text, "overruled-by {primary}").expect("writing to a string");
        }
        if let Some(end) = self.ended_at {
            writeln!(text, "stopped {} {}", end.term.0, end.offset).expect("writing to a string");
        }
        // The lines of the next three kinds look like comments, but are read again.
        if let Some(Forced { term, at }) = self.forced {
            writeln!(text, "#forced {} {}", term.0, at.0).expect("writing to a string");
        }
        if let Some(end) = self.held {
            writeln!(text, "#held {} {}", end.term.0, end.offset).expect("writing to a string");
        }
        for address in &self.joining {
            writeln!(text, "#joining {address}").expect("writing to a string");
        }
        if let Some(snapshot) = &self.entered_with {
            writeln!(text, "entered-with {snapshot}").expect("writing to a string");
        }
        for (id, process) in &self.founders {
            writeln!(text, "founder {} {process}", id.0).expect("writing to a string");
        }
        if let Some(term) = self.recovers_in {
            writeln!(text, "recovers {}", term.0).expect("writing to a string");
        }
        for (record, begin, end) in &self.records {
            writeln!(text, "record {begin} {end} {record}").expect("writing to a string");
        }
        text.push_str("end\n");
        text
    }
}

impl FromStr for Stored {
    type Err = String;

    fn from_str(text: &str) -> Result<Stored, String> {
        let mut stored = Stored {
            group: GroupId(0),
            id: MemberId(0),
            address: Address { host: String::new(), port: 0 },
            moved_from: None,
            term: Term(0),
            vote: None,
            is_short: true,
            timeout_ms: 0,
            kept: Kept::Nothing,
            ended_at: None,
            held: None,
            founders: Vec::new(),
            recovers_in: None,
            forced: None,
            overruled_by: None,
            joining: Vec::new(),
            entered_with: None,
            records: Vec::new(),
        };
        let mut has_ended = false;
        let is_comment = |line: &str| {
            line.starts_with('#')
                && !["#forced ", "#held ", "#joining "].iter().any(|it| line.starts_with(it))
        };
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !is_comment(line)) {
            if line == "end" {
                has_ended = true;
                continue;
            }
            let (name, value) = line.split_once(' ').unwrap_or((line, ""));
            stored.read(name, value).ok_or_else(|| format!("the line '{line}' is not understood"))?;
        }
        // A file that was cut off may lack the latest records, and must not pass for a complete one.
        if has_ended { Ok(stored) } else { Err("its end is missing".to_owned()) }
    }
}

impl Stored {
    /// Applies one line of the file. Returns `None` if it is not understood.
    fn read(&mut self, name: &str, value: &str) -> Option<()> {
        let mut words = value.split(' ');
        let mut number = || words.next()?.parse::<u64>().ok();
        match name {
            "format" if value == "1" => {}
            "group" => self.group = value.parse().ok()?,
            "number" => self.id = MemberId(value.parse().ok()?),
            "address" => self.address = value.parse().ok()?,
            "moved-to" => self.moved_from = Some(std::mem::replace(&mut self.address, value.parse().ok()?)),
            "overruled-by" => self.overruled_by = Some(value.parse().ok()?),
            "#forced" => self.forced = Some(Forced { term: Term(number()?), at: UnixMs(number()?) }),
            "term" => self.term = Term(number()?),
            "vote" if value == "-" => {}
            "vote" => self.vote = Some(MemberId(value.parse().ok()?)),
            "short" => self.is_short = value != "0",
            "timeout" => self.timeout_ms = number()?,
            "kept" if value == "synced" => self.kept = Kept::Everything,
            "kept" if value == "nothing" => self.kept = Kept::Nothing,
            "kept" => {
                let boot = value.strip_prefix("written ")?;
                self.kept = Kept::WhileMachineRuns(if boot == "-" { String::new() } else { boot.to_owned() });
            }
            "stopped" => self.ended_at = Some(LogEnd { term: Term(number()?), offset: number()? }),
            "#held" => self.held = Some(LogEnd { term: Term(number()?), offset: number()? }),
            "#joining" => self.joining.push(value.parse().ok()?),
            "entered-with" => self.entered_with = Some(value.to_owned()),
            "founder" => self.founders.push((MemberId(u32::try_from(number()?).ok()?), number()?)),
            "recovers" => self.recovers_in = Some(Term(number()?)),
            "record" => {
                let begin = number()?;
                let end = number()?;
                self.records.push((words.next()?.parse().ok()?, begin, end));
            }
            _ => return None,
        }
        Some(())
    }
}

/// The addresses of `group-members`, sorted, so that every member reads the same list.
pub(crate) fn sorted(addresses: &[Address]) -> Vec<Address> {
    let mut sorted = addresses.to_vec();
    sorted.sort();
    sorted.dedup();
    sorted
}
