//! What a server's files say about its group when its configuration is out of date, because the server has entered or
//! left the group while it was running, or because its cluster has chosen groups.
//!
//! A server that has entered a group has `group.conf`, like any member. One whose group has ended replaces that file by
//! `group.ended`, with the group's last list. Without that file, a restart would look for the group in `group-members`,
//! and a member that has missed the end would never learn of it.

use std::io::ErrorKind;

use squall_clock::{Mono, Nanos};
use squall_commands::config::Config;
use squall_group::{Membership, Stored};

use super::{FILE_NAME, position_file};
use crate::effect::{DiskDone, DiskOp, DiskOwner, DiskQueue, DiskTicket, Effects};
use crate::state_file::{FileOutcome, StateFile};

/// The file in which a former member keeps the last list of its group.
pub const GROUP_ENDED: &str = "group.ended";

const RETRY_DELAY: Nanos = Nanos::from_secs(1);

/// Makes a starting server a member if `group_conf` is the text of its own `group.conf`, and it has entered that group
/// while it was running. Returns a line for the log.
pub fn resume_membership(config: &mut Config, group_conf: &str) -> Option<String> {
    let stored = group_conf.parse::<Stored>().ok()?;
    stored.entered_with.as_ref().filter(|snapshot| **snapshot == config.dbfilename)?;
    config.has_entered_group = true;
    if config.group_members.is_empty() {
        config.group_members = super::configured_members(&stored.records, &stored.address, &stored.joining);
        config.imply_persistence_of_member();
    }
    Some(format!(
        "This server starts as a member of the group in {FILE_NAME}, which it has entered while it was running"
    ))
}

/// Completes the configuration of a starting node with what its cluster has decided about groups, and returns whether the
/// node may be or become a member of one. `nodes_conf` is the text of that file, or empty.
///
/// This has to precede the start of the node, whose files and defaults depend on it.
pub fn resume_cluster_groups(
    config: &mut Config,
    nodes_conf: &str,
    has_group_conf: bool,
) -> Result<bool, String> {
    if config.cluster_seeds.is_empty() || config.names("cluster-groups") {
        return Ok(config.cluster_groups);
    }
    match squall_cluster::Membership::in_file(nodes_conf).and_then(|stored| stored.has_groups()) {
        Some(true) => config.resume_groups().map(|()| true),
        Some(false) => Ok(false),
        // A crash can keep `group.conf`, and lose the first nodes.conf that names the cluster.
        None if has_group_conf && config.leaves_groups_to_cluster() => config.resume_groups().map(|()| true),
        None => Ok(config.leaves_groups_to_cluster()),
    }
}

/// Keeps a starting server out of the group whose end `group_ended` records. Returns a line for the log.
pub fn stay_out_of_group(config: &mut Config, group_ended: &str) -> Option<String> {
    config.ended_group = Some(group_ended.trim_end().to_owned());
    let was_configured = !std::mem::take(&mut config.group_members).is_empty();
    was_configured.then(|| {
        format!("'group-members' is ignored, because that group has ended. To use the line again, delete {GROUP_ENDED}")
    })
}

/// The replacement of `group.conf` by `group.ended`. Until it is durable, a restart makes this server a member again.
pub(crate) struct Departure {
    pub last: Membership,
    step: Step,
}

enum Step {
    /// The replacement begins, or is repeated, at this time.
    Due(Mono),
    Writing(StateFile),
    Removing(DiskTicket),
    Syncing(DiskTicket),
    Done,
}

impl Departure {
    pub fn new(last: Membership) -> Departure {
        Departure { last, step: Step::Due(Mono(0)) }
    }

    /// Begins the replacement if it is due, and returns whether it is done.
    pub fn poll(&mut self, effects: &mut Effects, now: Mono) -> bool {
        if matches!(self.step, Step::Due(at) if at <= now) {
            let mut file = StateFile::unread(DiskOwner::GroupConf, GROUP_ENDED.to_owned());
            file.write(effects, 0, format!("{}\n", self.last));
            self.step = Step::Writing(file);
        }
        matches!(self.step, Step::Done)
    }

    pub fn disk_done(&mut self, effects: &mut Effects, done: DiskDone, now: Mono) {
        let request = |effects: &mut Effects, op| effects.disk(DiskOwner::GroupConf, DiskQueue::Meta, op);
        let remove = |path: &str| DiskOp::Remove { path: path.to_owned() };
        let next = match &mut self.step {
            Step::Writing(file) if file.owns(done.ticket) => match file.advance(effects, done) {
                Some(FileOutcome::Written(_)) => {
                    request(effects, remove(position_file::FILE_NAME));
                    Ok(Step::Removing(request(effects, remove(FILE_NAME))))
                }
                Some(FileOutcome::NotWritten(_, reason)) => Err(reason),
                _ => return,
            },
            Step::Removing(ticket) if *ticket == done.ticket => match done.result {
                Err(error) if error.kind != ErrorKind::NotFound => Err(error.message),
                _ => Ok(Step::Syncing(request(effects, DiskOp::SyncDir { path: ".".to_owned() }))),
            },
            Step::Syncing(ticket) if *ticket == done.ticket => {
                done.result.map(|_| Step::Done).map_err(|error| error.message)
            }
            _ => return,
        };
        self.step = next.unwrap_or_else(|reason| {
            effects.warning(format!("Can't replace {FILE_NAME} by {GROUP_ENDED}: {reason}"));
            Step::Due(now + RETRY_DELAY)
        });
    }
}
