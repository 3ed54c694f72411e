//! Parts of a valid scenario that probably do not mean what their author thinks.

use std::fmt;

use squall_sim::Fault;

use crate::file::{ClientGroup, Observe, Scenario};
use crate::scenario_error::line_number;

/// From this many keys on, the digests of the data take most of the time of a run.
const SLOW_DIGEST_KEYS: u32 = 50_000;
/// A run keeps every operation for its checkers, and needs up to about a kilobyte for each.
const MANY_OPERATIONS: f64 = 2e6;

/// A remark about a line of a scenario file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Warning {
    /// The line is counted from 1.
    pub line: usize,
    pub text: String,
}

impl Scenario {
    /// Returns the warnings for this scenario; `text` is the file that it was read from.
    pub fn warnings(&self, text: &str) -> Vec<Warning> {
        let mut found: Vec<Warning> = Vec::new();
        let duration = self.fault_phase.duration;
        for step in &self.faults {
            let line = line_number(text, step.span().start);
            let mut warn = |text: String| found.push(Warning { line, text });
            let step = step.get_ref();
            // For a zone of one machine, `isolate` and `partition` do the same.
            if let Fault::Isolate { nodes } = &step.fault
                && let Some(zone) =
                    nodes.iter().find(|name| self.zone(name).is_some_and(|zone| zone.len() > 1))
            {
                warn(format!(
                    "`isolate` cuts every machine of {zone} off from every other one, also within {zone}; to cut off \
                     {zone} as a whole: fault = \"partition\", left = [\"{zone}\"], right = [\"*\"]"
                ));
            }
            if let Some(lasting) = step.lasting.filter(|lasting| step.at.0.0 + lasting.0.0 > duration.0.0) {
                warn(format!(
                    "the fault at {} should last {lasting}, but all faults end after {duration}, the duration of [faults]",
                    step.at
                ));
            }
        }
        let digest_every = self.observe.digest_every;
        let largest = self.nodes.iter().max_by_key(|node| node.get_ref().keys);
        if let Some(node) = largest.filter(|node| node.get_ref().keys >= SLOW_DIGEST_KEYS)
            && digest_every == Observe::default().digest_every
        {
            found.push(Warning {
                line: line_number(text, node.span().start),
                text: format!(
                    "each run will be slow, because all {} keys are read every {digest_every} to compare the nodes; \
                     `observe = {{ digest_every = \"60s\" }}` compares them less often",
                    node.get_ref().keys
                ),
            });
        }
        found.extend(self.many_operations(text));
        // A short form becomes several faults with one line, which would repeat the warning.
        found.dedup();
        found
    }

    fn many_operations(&self, text: &str) -> Option<Warning> {
        let duration = self.fault_phase.duration;
        let planned = |group: &ClientGroup| {
            let end = group.work.until.map_or(duration, |until| until.min(duration));
            let nanos = end.0.0.saturating_sub(group.work.from.unwrap_or_default().0.0);
            f64::from(group.count) * group.work.rate * nanos as f64 / 1e9
        };
        let total: f64 = self.clients.iter().map(|group| planned(group.get_ref())).sum();
        let first = self.clients.first().filter(|_| total >= MANY_OPERATIONS)?;
        Some(Warning {
            line: line_number(text, first.span().start),
            text: format!(
                "the clients plan {:.0} million operations, and a run keeps them all, which may take {:.0} GB of memory",
                total / 1e6,
                total / 1e6
            ),
        })
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: warning: {}", self.line, self.text)
    }
}
