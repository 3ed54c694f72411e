//! The operator's orders in words, for reports.

use std::fmt;

use crate::file::{Condition, FailoverMode, LogShortening, OperatorStep, Order, ServerFiles};

/// Of a longer pipeline, only the length is told.
const COMMANDS_SHOWN_MAX: usize = 4;

impl fmt::Display for OperatorStep {
    /// Writes the step in the form `at 5s: promote b`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {}: {}", self.at, self.order)
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Order::Promote { node } => write!(f, "promote {node}"),
            Order::Replicate { node, of } => write!(f, "{node} replicates {of}"),
            Order::HandOver { node, of } => write!(f, "{of} hands over to {node}"),
            Order::Send { node, words } => write!(f, "{} to {node}", words.join(" ")),
            Order::SendToProxy { node, words } => {
                write!(f, "{} to the proxy port of {node}", words.join(" "))
            }
            Order::SendOnce { node, words } => write!(f, "{} to {node}, once", words.join(" ")),
            Order::Pipeline { node, commands } if commands.len() <= COMMANDS_SHOWN_MAX => {
                write!(
                    f,
                    "{} to {node}",
                    Vec::from_iter(commands.iter().map(|words| words.join(" "))).join(", ")
                )
            }
            Order::Pipeline { node, commands } => {
                write!(f, "a pipeline of {} commands to {node}", commands.len())
            }
            Order::SendInVain { node, words } => write!(f, "{} to {node}, in vain", words.join(" ")),
            Order::Restart { node, .. } => write!(f, "restart {node}"),
            Order::Upgrade { node, binary } => write!(f, "upgrade {node} to {binary}"),
            Order::RollingRestart { nodes, .. } => write!(f, "restart {} in turn", nodes.join(", ")),
            Order::Failover { node, how: FailoverMode::Agreed } => write!(f, "fail over to {node}"),
            Order::Failover { node, .. } => write!(f, "fail over to {node} by force"),
            Order::Reshard { from, to, slots: [first, last] } => {
                write!(f, "move slots {first} to {last} from {from} to {to}")
            }
            Order::Close { slot } => write!(f, "close slot {slot}"),
            Order::Transaction { node, commands } => {
                write!(f, "a transaction of {} commands to {node}", commands.len())
            }
            Order::Await { node, until } => write!(f, "wait until {node} is {until}"),
            Order::Heal => f.write_str("end all faults"),
            Order::Stop { node, failover: false } => write!(f, "stop {node}"),
            Order::Stop { node, failover: true } => write!(f, "stop {node} after a failover"),
            Order::Start { node, empty: false, .. } => write!(f, "start {node}"),
            Order::Start { node, empty: true, .. } => write!(f, "start {node} without data"),
            Order::Interrupt { node, after, .. } => write!(f, "interrupt {node} after {after}"),
            Order::SwitchOver { node } => write!(f, "switch over to {node}"),
            Order::CreateGroup { nodes } => write!(f, "make a group of {}", nodes.join(", ")),
            Order::RecoverGroup { nodes } => write!(f, "recover the group with {}", nodes.join(", ")),
            Order::Demote { node, of } => write!(f, "demote {node} to a replica of {of}"),
            Order::BackUp { node } => write!(f, "back up {node}"),
            Order::Restore { node } => write!(f, "restore {node}"),
            Order::HoldSyncs { nodes, lasting } => {
                write!(f, "hold the syncs of {} for {lasting}", nodes.join(", "))
            }
            Order::ShortenLog { node, how: LogShortening::Repair } => write!(f, "repair the log of {node}"),
            Order::ShortenLog { node, how: LogShortening::Cut } => write!(f, "cut the log of {node}"),
            Order::ShortenLog { node, how: LogShortening::Remove } => write!(f, "remove the log of {node}"),
            Order::RemoveFiles { node, files } => write!(f, "remove the {files} of {node}"),
            Order::TakeFiles { node } => write!(f, "copy the directory of {node}"),
            Order::PutFiles { node, files, of, .. } => {
                write!(f, "give {node} the copied {files} of {}", of.as_ref().unwrap_or(node))
            }
            Order::EditReplicaof { node, of: Some(of) } => write!(f, "configure {node} as a replica of {of}"),
            Order::EditReplicaof { node, of: None } => write!(f, "configure {node} as a primary"),
            Order::StrayStart { node, .. } => write!(f, "start a second server in the directory of {node}"),
            Order::MoveFromRedis { node } => write!(f, "move a dataset from Redis to {node}"),
            Order::Wait { lasting } => write!(f, "wait for {lasting}"),
            Order::Settle => f.write_str("wait until the nodes agree"),
        }
    }
}

impl fmt::Display for ServerFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ServerFiles::Directory => "directory",
            ServerFiles::Data => "data files",
            ServerFiles::Snapshot => "snapshot",
            ServerFiles::Log => "append-only file",
            ServerFiles::Decisions => "recorded decisions",
            ServerFiles::Config => "configuration file",
        })
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Condition::Primary => "a primary",
            Condition::Linked => "linked to its primary",
            Condition::Syncing => "receiving a snapshot",
            Condition::ClusterOk => "in a cluster that serves",
            Condition::ClusterDown => "in a cluster that is down",
            Condition::Overruled => "overruled",
        })
    }
}
