//! Faults as data. A plan says which faults occur, when and for how long. It can be written by hand, generated from a
//! seed ([`random_plan`], [`kinds`]), printed, edited and replayed. [`injector`] carries it out without further randomness;
//! [`network`] and [`process`] apply each fault to a world.

mod duty_cycle;
mod injector;
mod kinds;
mod network;
mod process;
mod random_plan;
mod roles;

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_clock::Nanos;

use crate::cluster_bus::BusMessage;
use crate::disk::DiskFault;
use crate::link::{LinkChange, LinkSettings};
use crate::quantity::Span;
use crate::testbed::Testbed;

pub use injector::{FaultInjector, InjectedFault, UndoFault};
pub use kinds::FaultKind;
pub use random_plan::RandomPlanOptions;
pub use roles::{RoleResolver, is_role};

/// A fault. Machines are given by name; `*` means all machines that the other side does not name.
#[derive(Clone, PartialEq, Debug, JsonSchema, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Fault {
    /// No data passes from one side to the other; the opposite direction works.
    Cut {
        /// The machines whose data is lost.
        from: Vec<String>,
        /// The machines that it does not reach.
        to: Vec<String>,
    },
    /// No data passes between the two sides. Within each side everything works.
    Partition {
        /// The machines on one side.
        left: Vec<String>,
        /// The machines on the other side.
        right: Vec<String>,
    },
    /// Each of these machines is alone: no data passes from or to it, not even to the others in the list. To cut off a
    /// group as a whole, use `partition`.
    Isolate {
        /// The machines.
        nodes: Vec<String>,
    },
    /// Each of these machines reaches only those in `bridge`, which reach all: two halves that share a member.
    Bridge {
        /// The machines that do not reach each other.
        nodes: Vec<String>,
        /// The machines that all others reach.
        bridge: Vec<String>,
    },
    /// Each of these machines reaches only its neighbours in the list.
    Ring {
        /// Three machines or more, in the order of the ring.
        nodes: Vec<String>,
    },
    /// A partition that comes and goes.
    Flapping {
        /// The machines on one side.
        left: Vec<String>,
        /// The machines on the other side.
        right: Vec<String>,
        /// How long the sides are apart.
        down: Span,
        /// How long they are together, until they are apart again.
        up: Span,
    },
    /// Changes the link from one side to the other: latency, bandwidth, window, loss.
    Link {
        /// The senders.
        from: Vec<String>,
        /// The receivers.
        to: Vec<String>,
        /// The settings that change.
        change: LinkChange,
    },
    /// Resets the connections that `from` has opened to `to`.
    Reset {
        /// The machines that opened the connections.
        from: Vec<String>,
        /// The machines that accepted them.
        to: Vec<String>,
    },
    /// Silently drops all data on the connections that `from` has opened to `to` so far; later connections work.
    Blackhole {
        /// The machines that opened the connections.
        from: Vec<String>,
        /// The machines that accepted them.
        to: Vec<String>,
        /// Drops what `to` sends, instead of what `from` sends.
        #[serde(default)]
        answers: bool,
    },
    /// New connections pass a proxy on the machine of `to`, so they seem to come from that machine's own address.
    SourceNat {
        /// The machines that open connections.
        from: Vec<String>,
        /// The machines that accept them.
        to: Vec<String>,
    },
    /// Drops, delays or corrupts cluster bus messages of some types.
    Bus {
        /// The senders.
        from: Vec<String>,
        /// The receivers.
        to: Vec<String>,
        /// The types of the messages.
        messages: Vec<BusMessage>,
        /// Delays the messages by this time, instead of dropping them.
        delay: Option<Span>,
        /// Messages arrive with some inverted bits behind the fields of their sender, instead of being dropped.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        garbled: bool,
    },
    /// The process is killed, and starts again when the fault is over.
    Crash {
        /// The machine of the process.
        node: String,
    },
    /// The machine loses power and all data that was not durable. It starts again when the fault is over.
    PowerLoss {
        /// The machine.
        node: String,
        /// It starts again without any data.
        #[serde(default)]
        empty_disk: bool,
    },
    /// The process is killed and starts again at another address. The machine's name resolves to the new address; the
    /// old one does not answer.
    ChangeAddress {
        /// The machine.
        node: String,
    },
    /// The process is paused; its kernel still accepts data.
    Pause {
        /// The machine of the process.
        node: String,
    },
    /// The machine is suspended: as `pause`, but its monotonic clock stands still, while its wall clock goes on.
    Suspend {
        /// The machine.
        node: String,
    },
    /// The process is paused again and again, as on an overloaded machine.
    CpuStall {
        /// The machine of the process.
        node: String,
        /// How long the process runs.
        work: Span,
        /// How long it is paused then.
        stall: Span,
    },
    /// Changes the state of the disk: slow, full, failing, or lying about syncs.
    Disk {
        /// The machine of the disk.
        node: String,
        /// The faults of the disk.
        state: DiskFault,
    },
    /// Inverts one bit of a stored file.
    FlipBit {
        /// The machine with the file.
        node: String,
        /// The path of the file in the server's directory.
        path: String,
        /// The byte in the file.
        offset: u64,
    },
    /// Moves the wall clock once.
    ClockJump {
        /// The machine of the clock.
        node: String,
        /// Milliseconds; negative to set the clock back.
        by_ms: i64,
    },
    /// The wall clock is fast or slow.
    ClockDrift {
        /// The machine of the clock.
        node: String,
        /// Microseconds that it gains per second; negative if it is slow.
        ppm: i64,
    },
}

/// A fault with its start and duration. Without a duration it lasts until everything is healed.
#[derive(Clone, PartialEq, Debug, JsonSchema, Serialize, Deserialize)]
pub struct FaultStep {
    /// The time since the start of the plan.
    pub at: Span,
    /// The duration of the fault.
    #[serde(rename = "for", default, skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
    /// The fault itself.
    #[serde(flatten)]
    pub fault: Fault,
}

/// The faults of a run.
#[derive(Clone, PartialEq, Debug, Default, JsonSchema, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultPlan {
    /// The faults, in any order.
    #[serde(rename = "fault", default)]
    pub steps: Vec<FaultStep>,
}

/// The shortest period of a periodic fault. Shorter ones would keep the world from making progress.
const PERIOD_MIN: Nanos = Nanos::from_millis(1);

impl Fault {
    /// Fails if the fault names an unknown machine, or if its fields make no sense.
    #[doc(hidden)]
    pub fn check(&self, world: &impl Testbed) -> Result<(), String> {
        let (left, right) = self.sides();
        for name in left.iter().chain(&right) {
            if *name != "*" && !is_role(name) && world.machine_by_name(name).is_none() {
                return Err(format!("there is no machine called `{name}`"));
            }
        }
        self.check_fields()
    }

    /// Fails if the fault's fields make no sense, whatever machines exist.
    pub fn check_fields(&self) -> Result<(), String> {
        let (left, right) = self.sides();
        if left.contains(&"*") && right.contains(&"*") {
            return Err("`*` stands for everyone else; it can be on one side only".to_owned());
        }
        if left.is_empty() {
            return Err("it befalls nobody".to_owned());
        }
        match self {
            Fault::Link { change, .. } => {
                let mut settings = LinkSettings::default();
                settings.change(change);
                settings.check()
            }
            Fault::Flapping { down: one, up: other, .. }
            | Fault::CpuStall { work: one, stall: other, .. } => match one.0.min(other.0) >= PERIOD_MIN {
                true => Ok(()),
                false => {
                    Err(format!("periods of {one} and {other}: each must last {} at least", Span(PERIOD_MIN)))
                }
            },
            Fault::Ring { nodes } if nodes.len() < 3 => {
                Err("a ring takes three machines at least".to_owned())
            }
            Fault::Bridge { nodes, bridge }
                if bridge.is_empty() || bridge.iter().any(|name| nodes.contains(name)) =>
            {
                Err("a bridge takes machines that are not among `nodes`".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// The machine of a fault that befalls a single one.
    pub fn machine(&self) -> Option<&str> {
        self.of_machine("")?;
        self.sides().0.first().copied()
    }

    /// The same fault of another machine; `None` if the fault is not that of a single machine.
    pub fn of_machine(&self, name: &str) -> Option<Fault> {
        let mut fault = self.clone();
        name.clone_into(fault.node_mut()?);
        Some(fault)
    }

    /// The names on either side of the fault.
    pub fn sides(&self) -> (Vec<&str>, Vec<&str>) {
        fn all(names: &[String]) -> Vec<&str> {
            names.iter().map(String::as_str).collect()
        }
        match self {
            Fault::Cut { from, to }
            | Fault::Partition { left: from, right: to }
            | Fault::Bridge { nodes: from, bridge: to }
            | Fault::Flapping { left: from, right: to, .. }
            | Fault::Link { from, to, .. }
            | Fault::Reset { from, to }
            | Fault::SourceNat { from, to }
            | Fault::Bus { from, to, .. }
            | Fault::Blackhole { from, to, .. } => (all(from), all(to)),
            Fault::Isolate { nodes } | Fault::Ring { nodes } => (all(nodes), Vec::new()),
            Fault::Crash { node }
            | Fault::ChangeAddress { node }
            | Fault::CpuStall { node, .. }
            | Fault::PowerLoss { node, .. }
            | Fault::Pause { node }
            | Fault::Suspend { node }
            | Fault::Disk { node, .. }
            | Fault::FlipBit { node, .. }
            | Fault::ClockJump { node, .. }
            | Fault::ClockDrift { node, .. } => (vec![node], Vec::new()),
        }
    }

    /// Removes a machine from the fault; returns false if the fault is pointless without it.
    pub fn remove_machine(&mut self, name: &str) -> bool {
        let is_ring = matches!(self, Fault::Ring { .. });
        let lists = self.name_lists();
        if lists.is_empty() {
            return !self.sides().0.contains(&name);
        }
        lists.into_iter().all(|list| {
            list.retain(|other| other != name);
            list.len() > if is_ring { 2 } else { 0 }
        })
    }

    /// Replaces each name for which `expand` returns a list, wherever the fault accepts several machines.
    pub fn expand(&mut self, expand: impl Fn(&str) -> Option<Vec<String>>) {
        for list in self.name_lists() {
            let names = std::mem::take(list).into_iter();
            *list = names.flat_map(|name| expand(&name).unwrap_or_else(|| vec![name])).collect();
        }
    }

    fn name_lists(&mut self) -> Vec<&mut Vec<String>> {
        match self {
            Fault::Cut { from, to }
            | Fault::Partition { left: from, right: to }
            | Fault::Bridge { nodes: from, bridge: to }
            | Fault::Flapping { left: from, right: to, .. }
            | Fault::Link { from, to, .. }
            | Fault::Reset { from, to }
            | Fault::SourceNat { from, to }
            | Fault::Bus { from, to, .. }
            | Fault::Blackhole { from, to, .. } => vec![from, to],
            Fault::Isolate { nodes } | Fault::Ring { nodes } => vec![nodes],
            _ => Vec::new(),
        }
    }

    /// The machines that count as affected: the named side of a partition, otherwise all named machines.
    fn affected_machines(&self, world: &impl Testbed) -> Vec<String> {
        let (left, right) = self.sides();
        let named = |names: &[&str]| {
            names.iter().filter(|name| **name != "*").map(|name| (*name).to_owned()).collect()
        };
        let (left, right): (Vec<String>, Vec<String>) = (named(&left), named(&right));
        match (left.is_empty(), right.is_empty()) {
            (true, true) => world.machine_ids().into_iter().map(|id| world.machine_name(id)).collect(),
            (true, false) => right,
            (false, _)
                if matches!(
                    self,
                    Fault::Partition { .. } | Fault::Bridge { .. } | Fault::Flapping { .. }
                ) =>
            {
                left
            }
            (false, _) => left.into_iter().chain(right).collect(),
        }
    }
}

impl fmt::Display for Fault {
    /// The fault in plain English.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |names: &[String]| match names {
            [only] if only == "*" => "everyone else".to_owned(),
            names => names.join(", "),
        };
        match self {
            Fault::Cut { from, to } => write!(f, "nothing gets from {} to {}", list(from), list(to)),
            Fault::Partition { left, right } => write!(f, "{} | {}", list(left), list(right)),
            Fault::Isolate { nodes } if nodes.len() == 1 && nodes[0] != "*" => {
                write!(f, "{} is cut off from all others", nodes[0])
            }
            Fault::Isolate { nodes } => write!(f, "each of {} on its own", list(nodes)),
            Fault::Bridge { nodes, bridge } => {
                write!(f, "each of {} reaches only {}", list(nodes), list(bridge))
            }
            Fault::Ring { nodes } => write!(f, "each of {} reaches only its neighbours", list(nodes)),
            Fault::Flapping { left, right, down, up } => {
                write!(f, "{} | {}, apart for {down}, together for {up}", list(left), list(right))
            }
            Fault::ChangeAddress { node } => write!(f, "{node} crashes and comes back at another address"),
            Fault::CpuStall { node, work, stall } => {
                write!(f, "{node} stands still for {stall} after each {work} of work")
            }
            Fault::Link { from, to, change } => {
                write!(f, "the link from {} to {}: {change}", list(from), list(to))
            }
            Fault::Bus { from, to, messages, delay, garbled } => {
                let names: Vec<String> = messages.iter().map(ToString::to_string).collect();
                write!(f, "{} from {} to {}: ", names.join(", "), list(from), list(to))?;
                match delay {
                    _ if *garbled => f.write_str("garbled"),
                    None => f.write_str("lost"),
                    Some(delay) => write!(f, "late by {delay}"),
                }
            }
            Fault::Reset { from, to } => write!(f, "connections of {} to {} are reset", list(from), list(to)),
            Fault::SourceNat { from, to } => {
                write!(f, "connections of {} to {} go through a proxy there", list(from), list(to))
            }
            Fault::Blackhole { from, to, answers: false } => {
                write!(f, "connections of {} to {} fall silent", list(from), list(to))
            }
            Fault::Blackhole { from, to, answers: true } => {
                write!(f, "connections of {} to {} get no more answers", list(from), list(to))
            }
            Fault::Crash { node } => write!(f, "{node} crashes"),
            Fault::PowerLoss { node, empty_disk: false } => write!(f, "{node} loses power"),
            Fault::PowerLoss { node, empty_disk: true } => write!(f, "{node} loses power and its disk"),
            Fault::Pause { node } => write!(f, "{node} stands still"),
            Fault::Suspend { node } => write!(f, "{node} is suspended"),
            Fault::Disk { node, state } => write!(f, "the disk of {node}: {state}"),
            Fault::FlipBit { node, path, offset } => {
                write!(f, "a bit of {path} on {node} flips at {offset}")
            }
            Fault::ClockJump { node, by_ms } => write!(f, "the clock of {node} jumps by {by_ms} ms"),
            Fault::ClockDrift { node, ppm } => write!(f, "the clock of {node} drifts by {ppm} ppm"),
        }
    }
}
