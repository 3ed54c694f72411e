//! Fault plans generated from a seed.

use rand_chacha::ChaCha8Rng;

use super::{FaultKind, FaultPlan, FaultStep};
use crate::quantity::Span;
use crate::random::{below, seeded_rng};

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
        assert!(!options.nodes.is_empty(), "a plan needs machines to befall");
        let rng = &mut seeded_rng(seed, "plan", 0);
        let kinds =
            Vec::from_iter(FaultKind::ordinary().filter(|kind| kind.machines_min() <= options.nodes.len()));
        let mut steps = Vec::new();
        for _ in 0..options.steps {
            let [at, lasting] =
                FaultPlan::random_times(rng, options.within.0.as_millis()).map(Span::from_millis);
            let kind = kinds[below(rng, kinds.len() as u64) as usize];
            let mut others = options.nodes.clone();
            let victim = others.remove(below(rng, others.len() as u64) as usize);
            let faults = kind.draw(rng, &[victim], &others);
            steps.extend(faults.into_iter().map(|fault| FaultStep { at, lasting: Some(lasting), fault }));
        }
        steps.sort_by_key(|step| step.at);
        FaultPlan { steps }
    }

    /// Draws the beginning and the length of a fault that is over after `within_ms`, both in milliseconds.
    #[doc(hidden)]
    pub fn random_times(rng: &mut ChaCha8Rng, within_ms: u64) -> [u64; 2] {
        let at = below(rng, within_ms * 3 / 4);
        [at, 1 + below(rng, (within_ms - at).min(within_ms / 3))]
    }
}
