//! The kinds of faults that a seed can draw, with the ranges of their parameters. Random plans, `[random_faults]`, hunts
//! and swarms all draw from here.

use rand_chacha::ChaCha8Rng;

use super::Fault;
use crate::disk::{DiskFault, DiskOp};
use crate::link::{Latency, LinkChange};
use crate::quantity::{Rate, Size, Span};
use crate::random::{below, chance};

/// A fault without its machines and parameters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FaultKind {
    /// The victims are cut off from the other machines that may be affected. Any further machine reaches both sides.
    Partition,
    /// Each victim is cut off from everyone.
    Isolate,
    /// The other machines reach only the victims.
    Bridge,
    /// Each machine reaches only two others.
    Ring,
    /// The path between the victims and one other machine fails in one direction.
    Cut,
    /// The victims are cut off from everyone again and again.
    Flapping,
    /// What the victims send is late, and some of it is lost.
    SlowLink,
    /// The victims can send only some kilobytes a second.
    NarrowLink,
    /// The connections between the victims and one other machine are reset.
    Reset,
    /// Those connections fall silent.
    Blackhole,
    /// The process is killed.
    Crash,
    /// The machine loses what was not durable.
    PowerLoss,
    /// The process stands still.
    Pause,
    /// The process stands still again and again.
    CpuStall,
    /// The process returns at another address.
    ChangeAddress,
    /// The wall clock jumps by up to ten seconds.
    ClockJump,
    /// The wall clock is fast or slow by up to a tenth.
    ClockDrift,
    /// Each operation of the disk takes up to three and a half seconds.
    SlowDisk,
    /// No operation of the disk completes.
    StalledDisk,
    /// The disk has room for at most 64 kB.
    FullDisk,
    /// Syncs, appends or all writes fail.
    FailingDisk,
    /// The machine returns with an empty disk.
    LostDisk,
}

impl FaultKind {
    /// All kinds, with their names in scenario files.
    pub const NAMED: [(FaultKind, &str); 22] = [
        (FaultKind::Partition, "partition"),
        (FaultKind::Isolate, "isolate"),
        (FaultKind::Bridge, "bridge"),
        (FaultKind::Ring, "ring"),
        (FaultKind::Cut, "cut"),
        (FaultKind::Flapping, "flapping"),
        (FaultKind::SlowLink, "slow-link"),
        (FaultKind::NarrowLink, "narrow-link"),
        (FaultKind::Reset, "reset"),
        (FaultKind::Blackhole, "blackhole"),
        (FaultKind::Crash, "crash"),
        (FaultKind::PowerLoss, "power-loss"),
        (FaultKind::Pause, "pause"),
        (FaultKind::CpuStall, "cpu-stall"),
        (FaultKind::ChangeAddress, "change-address"),
        (FaultKind::ClockJump, "clock-jump"),
        (FaultKind::ClockDrift, "clock-drift"),
        (FaultKind::SlowDisk, "slow-disk"),
        (FaultKind::StalledDisk, "stalled-disk"),
        (FaultKind::FullDisk, "full-disk"),
        (FaultKind::FailingDisk, "failing-disk"),
        (FaultKind::LostDisk, "lost-disk"),
    ];

    /// The kinds that leave synced data intact. The most common ones in production are listed twice, so that they are
    /// drawn twice as often.
    pub fn ordinary() -> impl Iterator<Item = FaultKind> {
        let all = FaultKind::NAMED.into_iter().map(|(kind, _)| kind);
        all.filter(|kind| !matches!(kind, FaultKind::FailingDisk | FaultKind::LostDisk))
            .chain([FaultKind::Isolate, FaultKind::Crash])
    }

    /// Whether the kind acts on paths between machines, and not on single machines.
    pub fn is_of_network(self) -> bool {
        use FaultKind::{
            Blackhole, Bridge, Cut, Flapping, Isolate, NarrowLink, Partition, Reset, Ring, SlowLink,
        };
        [Partition, Isolate, Bridge, Ring, Cut, Flapping, SlowLink, NarrowLink, Reset, Blackhole]
            .contains(&self)
    }

    /// Whether the kind changes how a disk works.
    pub fn is_of_disk(self) -> bool {
        use FaultKind::{FailingDisk, FullDisk, SlowDisk, StalledDisk};
        matches!(self, SlowDisk | StalledDisk | FullDisk | FailingDisk)
    }

    /// The fewest machines among which the kind has an effect.
    pub fn machines_min(self) -> usize {
        match self {
            FaultKind::Ring => 4,
            FaultKind::Bridge => 3,
            _ => 1,
        }
    }

    /// Draws one fault of the network, or else one fault for each victim. `others` are the remaining machines that may
    /// be affected. If there are none, everyone else takes their place.
    pub fn draw(self, rng: &mut ChaCha8Rng, victims: &[String], others: &[String]) -> Vec<Fault> {
        if self.is_of_network() {
            vec![self.draw_for_network(rng, victims.to_vec(), others)]
        } else {
            victims.iter().map(|node| self.draw_for_machine(rng, node.clone())).collect()
        }
    }

    fn draw_for_network(self, rng: &mut ChaCha8Rng, victims: Vec<String>, others: &[String]) -> Fault {
        let everyone = vec!["*".to_owned()];
        let peers = if others.is_empty() { everyone.clone() } else { others.to_vec() };
        match self {
            FaultKind::Partition => Fault::Partition { left: victims, right: peers },
            FaultKind::Isolate => Fault::Isolate { nodes: victims },
            FaultKind::Bridge => Fault::Bridge { nodes: peers, bridge: victims },
            FaultKind::Ring => {
                let mut nodes = [&victims[..], others].concat();
                for last in (1..nodes.len()).rev() {
                    nodes.swap(last, below(rng, last as u64 + 1) as usize);
                }
                Fault::Ring { nodes }
            }
            FaultKind::Flapping => {
                let [down, up] = [0, 0].map(|_| Span::from_millis(50 + below(rng, 2_000)));
                Fault::Flapping { left: victims, right: everyone, down, up }
            }
            FaultKind::SlowLink => {
                let latency = Latency::Fixed(Span::from_millis(1 + below(rng, 200)));
                let change = LinkChange { latency: Some(latency), loss: Some(0.05), ..Default::default() };
                Fault::Link { from: victims, to: everyone, change }
            }
            FaultKind::NarrowLink => {
                let bandwidth = Some(Rate { bytes_per_second: 2_000 + below(rng, 50_000) });
                Fault::Link {
                    from: victims,
                    to: everyone,
                    change: LinkChange { bandwidth, ..Default::default() },
                }
            }
            _ => {
                let peer = vec![peers[below(rng, peers.len() as u64) as usize].clone()];
                let [from, to] = if chance(rng, 0.5) { [victims, peer] } else { [peer, victims] };
                match self {
                    FaultKind::Cut => Fault::Cut { from, to },
                    FaultKind::Reset => Fault::Reset { from, to },
                    _ => Fault::Blackhole { from, to, answers: chance(rng, 0.5) },
                }
            }
        }
    }

    fn draw_for_machine(self, rng: &mut ChaCha8Rng, node: String) -> Fault {
        match self {
            FaultKind::Crash => Fault::Crash { node },
            FaultKind::PowerLoss => Fault::PowerLoss { node, empty_disk: false },
            FaultKind::LostDisk => Fault::PowerLoss { node, empty_disk: true },
            FaultKind::Pause => Fault::Pause { node },
            FaultKind::CpuStall => {
                let [work, stall] = [0, 0].map(|_| Span::from_millis(5 + below(rng, 200)));
                Fault::CpuStall { node, work, stall }
            }
            FaultKind::ChangeAddress => Fault::ChangeAddress { node },
            FaultKind::ClockJump => Fault::ClockJump { node, by_ms: below(rng, 20_000) as i64 - 10_000 },
            FaultKind::ClockDrift => Fault::ClockDrift { node, ppm: below(rng, 200_000) as i64 - 100_000 },
            _ => Fault::Disk { node, state: self.draw_disk_state(rng) },
        }
    }

    fn draw_disk_state(self, rng: &mut ChaCha8Rng) -> DiskFault {
        let mut state = DiskFault::default();
        match self {
            FaultKind::SlowDisk => {
                let millis = if chance(rng, 0.6) { 1 + below(rng, 500) } else { 500 + below(rng, 3_000) };
                state.latency = Some(Span::from_millis(millis));
            }
            FaultKind::StalledDisk => state.stalled = true,
            FaultKind::FullDisk => state.capacity = Some(Size(below(rng, 64 << 10))),
            _ => match below(rng, 3) {
                0 => state.fails = vec![DiskOp::Sync],
                1 => state.fails = vec![DiskOp::Append],
                _ => state.read_only = true,
            },
        }
        state
    }
}
