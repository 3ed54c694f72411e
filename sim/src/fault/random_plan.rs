//! Fault plans generated from a seed.

use rand_chacha::ChaCha8Rng;

use super::{Fault, FaultPlan, FaultStep};
use crate::disk::DiskFault;
use crate::link::{Latency, LinkChange};
use crate::quantity::{Rate, Size, Span};
use crate::random::{below, chance, seeded_rng};

/// Limits of a random plan.
#[derive(Clone, Debug)]
pub struct RandomPlanOptions {
    /// The machines that may be affected.
    pub nodes: Vec<String>,
    /// All faults begin and end within this time.
    pub within: Span,
    /// The number of faults.
    pub steps: usize,
}

impl FaultPlan {
    /// Generates a plan. It uses a generator of its own, so it does not affect a world with the same seed.
    pub fn random(seed: u64, options: &RandomPlanOptions) -> FaultPlan {
        FaultPlan::random_where(seed, options, |_| true)
    }

    /// The same, but a fault that is not `wanted` is drawn again. If hardly any is, the plan has fewer steps.
    pub fn random_where(
        seed: u64,
        options: &RandomPlanOptions,
        wanted: impl Fn(&Fault) -> bool,
    ) -> FaultPlan {
        const DRAWS_MAX: usize = 1_000;
        assert!(!options.nodes.is_empty(), "a plan needs machines to befall");
        let mut rng = seeded_rng(seed, "plan", 0);
        let draw =
            |_| (0..DRAWS_MAX).map(|_| random_step(&mut rng, options)).find(|step| wanted(&step.fault));
        let mut steps: Vec<_> = (0..options.steps).filter_map(draw).collect();
        steps.sort_by_key(|step| step.at);
        FaultPlan { steps }
    }
}

fn random_step(rng: &mut ChaCha8Rng, options: &RandomPlanOptions) -> FaultStep {
    let within = options.within.0.as_millis();
    let at = below(rng, within * 3 / 4);
    let lasting = 1 + below(rng, (within - at).min(within / 3));
    let first = below(rng, options.nodes.len() as u64) as usize;
    let node = options.nodes[first].clone();
    let further = 1 + below(rng, options.nodes.len() as u64 - 1) as usize;
    let other = options.nodes[(first + further) % options.nodes.len()].clone();
    let everyone = vec!["*".to_owned()];
    let fault = match below(rng, 20) {
        0 | 1 => Fault::Partition { left: vec![node], right: everyone },
        2 => Fault::Cut { from: vec![node], to: vec![other] },
        3 => Fault::Crash { node },
        4 => Fault::PowerLoss { node, empty_disk: false },
        5 => Fault::Pause { node },
        6 => {
            let latency = Latency::Fixed(Span::from_millis(1 + below(rng, 200)));
            let change = LinkChange { latency: Some(latency), loss: Some(0.05), ..Default::default() };
            Fault::Link { from: vec![node], to: everyone, change }
        }
        7 => Fault::Reset { from: vec![node], to: vec![other] },
        8 => {
            let latency = Some(Span::from_millis(1 + below(rng, 500)));
            Fault::Disk { node, state: DiskFault { latency, ..Default::default() } }
        }
        13 => Fault::Disk { node, state: DiskFault { stalled: true, ..Default::default() } },
        14 => {
            let capacity = Some(Size(below(rng, 64 << 10)));
            Fault::Disk { node, state: DiskFault { capacity, ..Default::default() } }
        }
        9 => {
            let [down, up] = [0, 0].map(|_| Span::from_millis(50 + below(rng, 2_000)));
            Fault::Flapping { left: vec![node], right: everyone, down, up }
        }
        10 => {
            let [work, stall] = [0, 0].map(|_| Span::from_millis(5 + below(rng, 200)));
            Fault::CpuStall { node, work, stall }
        }
        11 => Fault::ChangeAddress { node },
        12 => Fault::Blackhole { from: vec![node], to: vec![other], answers: chance(rng, 0.5) },
        15 => Fault::Isolate { nodes: vec![node, other] },
        16 if options.nodes.len() > 3 => Fault::Ring { nodes: options.nodes.clone() },
        16 | 17 if options.nodes.len() > 2 => {
            let nodes = options.nodes.iter().filter(|name| **name != node).cloned().collect();
            Fault::Bridge { nodes, bridge: vec![node] }
        }
        18 => {
            let bandwidth = Some(Rate { bytes_per_second: 2_000 + below(rng, 50_000) });
            let change = LinkChange { bandwidth, ..Default::default() };
            Fault::Link { from: vec![node], to: everyone, change }
        }
        19 => Fault::ClockDrift { node, ppm: below(rng, 200_000) as i64 - 100_000 },
        _ => Fault::ClockJump { node, by_ms: below(rng, 20_000) as i64 - 10_000 },
    };
    FaultStep { at: Span::from_millis(at), lasting: Some(Span::from_millis(lasting)), fault }
}
