//! What this node keeps for its part in a group. The protocol itself is `squall-group`; `node::group` carries out what
//! the protocol decides.

mod links;
mod part;
pub(crate) mod view;

use std::collections::VecDeque;

use squall_clock::Mono;
use squall_commands::Engine;
use squall_commands::config::{AppendFsync, Config};
use squall_commands::node_control::ProcessInfo;
use squall_group::{Address, Group, GroupEvent, GroupId, GroupOptions, Kept, LogEnd, Stored, Term};
use squall_replication::{Position, ReplId, ReplOffset};

pub(crate) use self::links::MemberLinks;
pub(crate) use self::part::changes_role;
use crate::effect::{DiskOwner, Effects, LinkId};
use crate::participation::Participation;
use crate::state_file::{FileOutcome, StateFile};

/// The file in which a member keeps its votes, in the server's directory.
pub(crate) const FILE_NAME: &str = "group.conf";

/// This node's part in a group, which begins when `group.conf` and the dataset have been read.
pub(crate) type GroupPart = Participation<GroupFile, GroupState>;

pub(crate) struct GroupFile {
    pub file: StateFile,
    /// Its content, once it has been read. None in it if there was no file.
    pub content: Option<Option<Stored>>,
}

pub(crate) struct GroupState {
    pub group: Group,
    pub file: StateFile,
    pub links: MemberLinks,
    /// Changes of the role that wait for the end of a script.
    pub delayed: VecDeque<GroupEvent>,
    /// The link over which the primary's stream has been joined.
    pub joined: Option<LinkId>,
    /// Why `group.conf` could not be written the last time.
    pub store_error: String,
    /// `group.conf` says that the process ends in an orderly way.
    pub has_noted_end: bool,
    /// The last primary that clients were told of.
    pub last_primary: Option<Address>,
}

impl GroupFile {
    pub fn start_reading(effects: &mut Effects) -> GroupFile {
        GroupFile {
            file: StateFile::read(effects, DiskOwner::GroupConf, FILE_NAME.to_owned()),
            content: None,
        }
    }
}

impl GroupState {
    pub fn new(group: Group, file: StateFile) -> GroupState {
        GroupState {
            group,
            file,
            links: MemberLinks::default(),
            delayed: VecDeque::new(),
            joined: None,
            store_error: String::new(),
            has_noted_end: false,
            last_primary: None,
        }
    }

    /// A write of `group.conf` has ended. A member that cannot write it does not vote.
    pub fn conf_written(&mut self, effects: &mut Effects, outcome: FileOutcome, now: Mono) {
        match outcome {
            FileOutcome::Written(_) => {
                if !std::mem::take(&mut self.store_error).is_empty() {
                    effects.notice("group.conf has been written: this member votes again");
                }
                self.group.stored(now);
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

    /// Whether a reply that shows data up to `offset` has to wait.
    pub fn is_uncommitted(&self, offset: u64) -> bool {
        offset > self.group.committed()
    }
}

pub(crate) fn options(config: &Config) -> GroupOptions {
    let address = |(host, port): &(String, u16)| Address { host: host.clone(), port: *port };
    GroupOptions {
        configured: config.group_members.iter().map(address).collect(),
        timeout: squall_clock::Nanos::from_millis(config.group_timeout_ms),
    }
}

/// What survives when the process ends without an order.
pub(crate) fn kept(engine: &Engine) -> Kept {
    let ProcessInfo { boot_id, .. } = &engine.process_info;
    match engine.config.appendfsync {
        _ if !engine.config.appendonly => Kept::Nothing,
        AppendFsync::Always => Kept::Everything,
        AppendFsync::Everysec | AppendFsync::No => Kept::WhileMachineRuns(boot_id.clone()),
    }
}

/// The replication id of a term: its number, and the beginning of the group's id. So every position tells its term, and
/// a term has one history.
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

/// The earlier replication ids of this group's history, and where each ends.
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
