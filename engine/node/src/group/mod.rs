//! What this node keeps for its part in a group. The protocol itself is `squall-group`, and `node::group`
//! carries out what the protocol decides.
//!
//! # Terms
//!
//! - A **group** is a set of servers, its **members**, that elect their primary. A **term** is the number of
//!   an election.
//! - A **record** is an entry of the replication stream that names a term and the list of members.
//! - An offset is **committed** when every later primary is certain to have the stream up to it.
//! - A member's **service** is what it may do for clients now: serve them as the primary, make them wait, or
//!   act as a replica.
//!
//! # The normal course
//!
//! 1. The member starts as a replica without a primary, and reads `group.conf` and its dataset.
//! 2. The protocol begins. Its messages leave as `REPLCONF GROUP` over this member's own connections
//!    (`links`), and arrive as requests of clients (`part`). The data travels by ordinary replication, and
//!    its acknowledgements return on that connection. `logins` checks that new connections would succeed.
//! 3. Each turn begins by telling the engine the current service, and ends by carrying out the protocol's
//!    events (`part`). Replies wait until the data that they show is committed.
//! 4. Commands, INFO and subscribers learn who the members and the primary are (`view`, `events`).
//!
//! A running server can also enter and leave a group. It checks the other servers first (`inquiry`), and its `files` tell
//! the next start.

mod events;
pub(crate) mod files;
pub(crate) mod inquiry;
mod links;
mod logins;
pub(crate) mod original;
mod part;
pub(crate) mod position_file;
pub(crate) mod view;

use std::collections::{BTreeSet, VecDeque};

use bytes::BytesMut;
use squall_base::FileIdentity;
use squall_clock::{Mono, Now};
use squall_commands::Engine;
use squall_commands::config::{AppendFsync, Config};
use squall_commands::node_control::ProcessInfo;
use squall_group::{
    Address, Group, GroupEvent, GroupId, GroupOptions, Kept, LogEnd, Membership, Record, Stored, Term,
};
use squall_replication::{Position, ReplId, ReplOffset};

pub(crate) use self::links::{MemberLinks, NOT_UNDERSTOOD, encode_message};
use self::logins::Logins;
pub(crate) use self::part::{changes_role, check_sender};
use self::position_file::PositionFile;
use crate::atomic_file::FileRead;
use crate::effect::{DiskOwner, DiskTicket, Effects, LinkId};
use crate::participation::Participation;
use crate::state_file::{self, FileOutcome, StateFile};

/// The file in which a member keeps its votes, in the server's directory.
pub(crate) const FILE_NAME: &str = "group.conf";

/// Why a server with `appendonly no` becomes no member.
pub(crate) const NEEDS_LOG: &str = "'appendonly no' in a group: a crash of all members would lose acknowledged writes. \
    Delete that line, which Redis's sample file has";

/// This node's part in a group, which begins when `group.conf` and the dataset have been read.
pub(crate) type GroupPart = Participation<GroupFile, GroupState>;

/// `group.conf` before the protocol has begun.
pub(crate) struct GroupFile {
    pub file: StateFile,
    /// The content of the file: `None` until it has been read, and `Some(None)` if there is no file.
    pub content: Option<Option<Stored>>,
    /// The request for the file's identity until it is answered, and the identity that the file names.
    pub identification: Option<(DiskTicket, FileIdentity)>,
    /// The reading of `group.position`, until it is done.
    pub position_read: Option<FileRead>,
    /// The text of that file. It is empty if there is none, as after an upgrade from release 0.4.
    pub positions: BytesMut,
}

/// The state of a member whose protocol is running.
pub(crate) struct GroupState {
    pub group: Group,
    pub file: StateFile,
    pub position_file: PositionFile,
    pub links: MemberLinks,
    pub logins: Logins,
    pub line: Line,
    /// Changes of the role that wait for the end of a script.
    pub delayed: VecDeque<GroupEvent>,
    /// The link over which the primary's stream has been joined.
    pub joined: Option<LinkId>,
    /// Why the last write of `group.conf` has failed. Empty if it has succeeded.
    pub store_error: String,
    /// `group.conf` says that the process ends in an orderly way.
    pub has_noted_end: bool,
    /// What Sentinel clients have been told.
    announced: events::Announced,
    /// The primary that lacks committed writes of this member, and the file in which the dataset has to be set aside
    /// before this member follows it.
    pub setting_aside: Option<(Address, String)>,
    /// The last list of a group that has ended, as a former member has reported it.
    pub reported_end: Option<Membership>,
    /// The latest question to the primary for whose outcome the waiting reads have been woken.
    pub woken_for: u64,
}

/// Whether the configuration has `group-members`, which a server needs in case it loses its directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Line {
    Present,
    /// The server has just entered the group. It writes the line as soon as `group.conf` is on the disk.
    Due,
    /// The protocol is told that `group.conf` is written only when the line is too. Until then it invites nobody and
    /// acknowledges nothing, so no group has a second member before its members' files name it.
    Writing,
    Missing,
}

impl GroupFile {
    pub fn start_reading(effects: &mut Effects) -> GroupFile {
        GroupFile {
            file: StateFile::read(effects, DiskOwner::GroupConf, FILE_NAME.to_owned()),
            content: None,
            identification: None,
            position_read: Some(FileRead::begin(
                effects,
                DiskOwner::GroupConf,
                position_file::QUEUE,
                position_file::FILE_NAME,
            )),
            positions: BytesMut::new(),
        }
    }
}

impl GroupState {
    pub fn new(mut group: Group, mut file: StateFile, line: Line, now: Now) -> GroupState {
        group.observe_clocks(now);
        file.heading = Some(state_file::heading);
        GroupState {
            group,
            file,
            position_file: PositionFile::default(),
            links: MemberLinks::default(),
            logins: Logins::new(now.mono),
            line,
            delayed: VecDeque::new(),
            joined: None,
            store_error: String::new(),
            has_noted_end: false,
            announced: events::Announced::default(),
            setting_aside: None,
            reported_end: None,
            woken_for: 0,
        }
    }

    /// Reports the outcome of a write of `group.conf` to the protocol. A member that cannot write the file
    /// does not vote, because after a restart it could vote again in the same term.
    pub fn conf_written(&mut self, effects: &mut Effects, outcome: FileOutcome, now: Mono) {
        match outcome {
            FileOutcome::Written(_) => {
                if !std::mem::take(&mut self.store_error).is_empty() {
                    effects.notice("group.conf has been written: this member votes again");
                }
                if self.line != Line::Writing {
                    self.group.stored(now);
                }
            }
            FileOutcome::NotWritten(_, reason) => {
                if self.store_error != reason {
                    effects
                        .warning(format!("Can't write group.conf, so this member does not vote: {reason}"));
                    self.store_error = reason;
                }
                self.group.store_failed(now);
            }
            FileOutcome::Read(_) | FileOutcome::Unreadable(_) => {}
        }
    }

    /// Keeps a change of the role for the end of the script. Of several changes of the followed primary only the last
    /// matters, so the queue does not grow with each election during an endless script.
    fn delay(&mut self, event: GroupEvent) {
        let sets_upstream = |event: &GroupEvent| matches!(event, GroupEvent::Follow(_) | GroupEvent::Detach);
        if event == GroupEvent::Detach {
            while self.delayed.back().is_some_and(sets_upstream) {
                self.delayed.pop_back();
            }
        }
        self.delayed.push_back(event);
    }

    /// Whether a reply that shows data up to `offset` has to wait.
    pub fn is_uncommitted(&self, offset: u64) -> bool {
        offset > self.group.committed()
    }
}

/// Whether this server is a member of a group, or can be made one by its cluster's manager.
pub(crate) fn is_enabled(config: &Config) -> bool {
    config.cluster_groups || !config.group_members.is_empty()
}

/// `group-members` for a server that has entered a group while it was running, as CONFIG REWRITE writes it.
pub(crate) fn configured_members(
    records: &[(Record, u64, u64)],
    own: &Address,
    joining: &[Address],
) -> Vec<(String, u16)> {
    let listed = records.last().into_iter().flat_map(|(record, ..)| &record.list.members);
    let addresses = BTreeSet::from_iter(listed.map(|member| &member.address).chain(joining).chain([own]));
    addresses.into_iter().map(|address| (address.host.clone(), address.port)).collect()
}

pub(crate) fn options(config: &Config) -> GroupOptions {
    let address = |(host, port): &(String, u16)| Address { host: host.clone(), port: *port };
    GroupOptions {
        configured: config.group_members.iter().map(address).collect(),
        timeout: squall_clock::Nanos::from_millis(config.group_timeout_ms),
        busy_timeout: squall_clock::Nanos::from_millis(config.group_busy_timeout_ms),
    }
}

/// How much of this member's data survives a crash, given its settings for the append-only file.
pub(crate) fn kept(engine: &Engine) -> Kept {
    let ProcessInfo { boot_id, .. } = &engine.process_info;
    match engine.config.appendfsync {
        _ if !engine.config.appendonly => Kept::Nothing,
        AppendFsync::Always => Kept::Everything,
        AppendFsync::Everysec | AppendFsync::No => Kept::WhileMachineRuns(boot_id.clone()),
    }
}

/// The replication id of a term: the term's number, followed by the beginning of the group's id. Every
/// position thus tells its term, and all members derive the same id.
pub(crate) fn replication_id(group: GroupId, term: Term) -> ReplId {
    let group = group.to_string();
    ReplId::parse(format!("{:016x}{}", term.0, &group[..24]).as_bytes()).expect("forty hexadecimal digits")
}

/// The end of the data at this position. What was written before the group was founded belongs to no term.
pub(crate) fn log_end(group: Option<GroupId>, position: Position) -> LogEnd {
    let digits = position.id.as_str();
    let term = u64::from_str_radix(&digits[..16], 16).map(Term).expect("hexadecimal digits");
    let is_of_group = group.is_some_and(|group| group.to_string()[..24] == digits[16..]);
    LogEnd { term: if is_of_group { term } else { Term(0) }, offset: position.offset.0 }
}

/// The replication ids of the group's earlier terms, each with the offset at which the next term begins. A
/// former primary may have written beyond that offset. No majority had those writes, so it must not continue
/// behind them.
pub(crate) fn earlier_positions(group: &Group) -> Vec<Position> {
    let Some(id) = group.group() else { return Vec::new() };
    let records = group.records();
    let mut earlier = Vec::new();
    for pair in records.windows(2) {
        let [(record, ..), (next, begin, _)] = pair else { unreachable!("windows of two") };
        if next.term > record.term {
            earlier.push(Position { id: replication_id(id, record.term), offset: ReplOffset(*begin) });
        }
    }
    earlier
}

/// A record with its offsets in the stream, as snapshots, rewinds and the append-only file carry it.
pub(crate) fn record_text(record: &Record, begin: u64, end: u64) -> String {
    format!("{begin} {end} {record}")
}

/// Reads the results of [`record_text`], and skips malformed ones.
pub(crate) fn parse_records(texts: &[String]) -> Vec<(Record, u64, u64)> {
    let parse = |text: &String| {
        let mut words = text.splitn(3, ' ');
        let begin = words.next()?.parse().ok()?;
        let end = words.next()?.parse().ok()?;
        Some((words.next()?.parse().ok()?, begin, end))
    };
    texts.iter().filter_map(parse).collect()
}
