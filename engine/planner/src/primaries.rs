//! Spreads the primaries over the zones. Failovers gather them in the zones that have not failed lately, and the loss of
//! such a zone would take the majority that elections need.

use std::collections::{BTreeSet, VecDeque};

use crate::layout::{Layout, SHARDS_FOR_FAILOVER};
use crate::step::Step;

/// A replica that could take over: its shard, and the node.
type Heir = (usize, usize);

impl Layout<'_> {
    pub fn spread_primaries(&mut self) {
        if !self.plan.is_settled() {
            return;
        }
        let domains = self.view.domains(SHARDS_FOR_FAILOVER);
        let mut counts = vec![0; domains.iter().max().map_or(0, |last| last + 1)];
        // For each zone: the heirs of its primaries.
        let mut heirs: Vec<Vec<Heir>> = vec![Vec::new(); counts.len()];
        for shard in self.staying.iter().copied().filter(|shard| self.has_slots(*shard)) {
            let zone = domains[self.view.shards[shard].primary];
            counts[zone] += 1;
            let others = self.staying_members(shard).filter(|node| domains[*node] != zone);
            heirs[zone].extend(others.filter(|_| self.is_calm(shard)).map(|node| (shard, node)));
        }
        while let Some((from, (shard, node))) = Self::next_handover(&domains, &counts, &heirs) {
            counts[from] -= 1;
            counts[domains[node]] += 1;
            heirs[from].retain(|(other, _)| *other != shard);
            match self.view.nodes[node].is_steady {
                true => self.step(&[shard], Step::HandOver { node, shard }),
                false => self.wait(format!(
                    "{} has just started, and will become a primary",
                    self.view.nodes[node].name
                )),
            }
        }
    }

    /// The last link of the shortest chain of handovers from a zone to one with at least two primaries fewer, and the
    /// zone in which that link begins.
    fn next_handover(domains: &[usize], counts: &[usize], heirs: &[Vec<Heir>]) -> Option<(usize, Heir)> {
        let levels: BTreeSet<usize> = counts.iter().copied().filter(|count| *count >= 2).collect();
        for level in levels.into_iter().rev() {
            let mut is_reached: Vec<bool> = counts.iter().map(|count| *count >= level).collect();
            let mut zones: VecDeque<usize> = (0..counts.len()).filter(|zone| is_reached[*zone]).collect();
            while let Some(from) = zones.pop_front() {
                for (shard, node) in &heirs[from] {
                    let to = domains[*node];
                    if counts[to] + 2 <= level {
                        return Some((from, (*shard, *node)));
                    }
                    if !std::mem::replace(&mut is_reached[to], true) {
                        zones.push_back(to);
                    }
                }
            }
        }
        None
    }
}
