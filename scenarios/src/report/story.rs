//! Tells a run in a paragraph: its faults, orders, stalls, changes of roles and losses in the order of time, then other harm, loops and
//! overload, and how it ended. Every sentence follows from the record. Roles are sampled, so they changed *by* the time of a sample.

use std::collections::BTreeMap;

use squall_analysis::observed_run::CompletedOrder;
use squall_clock::{Mono, Nanos};
use squall_runner::measures::Measures;
use squall_runner::nodes::sampler::StateSample;
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::{Order, Scenario};
use squall_sim::{Fault, InjectedFault, Operation};

/// A paragraph tells this many events of each kind, and counts the others.
const TOLD_MAX: usize = 3;
const NAMES_MAX: usize = 6;
/// An order may carry a whole script.
const ORDER_CHARS_MAX: usize = 100;

/// A sentence, and the time of what it tells.
type Event = (Mono, String);

struct Story<'a> {
    scenario: &'a Scenario,
    record: &'a RunRecord,
    measures: &'a Measures,
}

pub(super) fn tell(scenario: &Scenario, record: &RunRecord, measures: &Measures) -> String {
    let story = Story { scenario, record, measures };
    let kinds = [
        (record.injected_faults.iter().map(|fault| (fault.from, story.fault(fault))).collect(), "faults"),
        (record.completed_orders.iter().filter_map(|order| story.order(order)).collect(), "orders"),
        (story.stalls(), "stalls"),
        (story.promotions(), "promotions"),
        (story.demotions(), "primaries that became replicas"),
        (story.losses("lost-writes", "write"), "nodes with losses"),
        (story.losses("missing-deliveries", "job"), "nodes with losses"),
    ];
    let parts = [
        story.in_order_of_time(kinds),
        story.other_harm(),
        story.repeated_syncs(),
        story.overload(),
        story.ending(),
    ];
    parts.concat().join(" ")
}

impl Story<'_> {
    /// Of a kind with many events, those next to the first loss are told, since its cause is among them.
    fn in_order_of_time<'k>(&self, kinds: impl IntoIterator<Item = (Vec<Event>, &'k str)>) -> Vec<String> {
        let focus = self.lost().filter_map(|lost| lost.completed).min().unwrap_or(self.record.begin);
        let (mut told, mut counts) = (Vec::new(), Vec::new());
        for (mut events, what) in kinds {
            if events.len() > TOLD_MAX + 1 {
                events.sort_by_key(|(at, _)| at.0.abs_diff(focus.0));
                counts.push(format!("There were {} more {what}.", events.split_off(TOLD_MAX).len()));
            }
            told.extend(events);
        }
        told.sort_by_key(|(at, _)| *at);
        told.into_iter().map(|(_, sentence)| sentence).chain(counts).collect()
    }

    /// `None` for an order that only waits.
    fn order(&self, CompletedOrder { began, at, order, .. }: &CompletedOrder) -> Option<Event> {
        if matches!(order, Order::Await { .. } | Order::Wait { .. } | Order::Settle) {
            return None;
        }
        let mut text = order.to_string().replace('\n', " ");
        if let Some((cut, _)) = text.char_indices().nth(ORDER_CHARS_MAX) {
            text.replace_range(cut.., "…");
        }
        let mut sentence = format!("At {} the operator gave an order: {text}.", self.at(*began));
        if at.since(*began) >= Nanos::from_secs(1) {
            sentence += &format!(" That took until {}.", self.at(*at));
        }
        Some((*began, sentence))
    }

    fn at(&self, time: Mono) -> String {
        seconds(time.since(self.record.begin))
    }

    fn fault(&self, injected: &InjectedFault) -> String {
        let when = match injected.until.unwrap_or(self.record.phase_end) {
            _ if injected.until.is_none() && self.scenario.fault_phase.permanent => {
                format!("From {} on", self.at(injected.from))
            }
            until if until <= injected.from => format!("At {}", self.at(injected.from)),
            until => format!("From {} to {}", self.at(injected.from), self.at(until)),
        };
        match &injected.fault {
            Fault::Partition { left, right } => {
                format!("{when} a partition separated {} from {}.", self.names(left), self.names(right))
            }
            Fault::Crash { node } => format!("{when} {node} was down after a crash."),
            Fault::Pause { node } => format!("{when} {node} stood still."),
            other => format!("{when}: {other}."),
        }
    }

    /// The longest time in which each node computed without a break.
    fn stalls(&self) -> Vec<Event> {
        let sentences = self.record.busy.nodes().filter_map(|node| {
            let stalls: Vec<_> = self.record.busy.stalls(node, self.record.begin).collect();
            let longest = stalls.iter().max_by_key(|period| period.end.since(period.start))?;
            let others = match stalls.len() {
                1 => String::new(),
                count => format!(", the longest of {count} such stalls"),
            };
            let when = format!("From {} to {}", self.at(longest.start), self.at(longest.end));
            Some((longest.start, format!("{when} {node} was busy without a break{others}.")))
        });
        sentences.collect()
    }

    /// Primaries that began more full syncs than they can have replicas, so that one of those has started over.
    fn repeated_syncs(&self) -> Vec<String> {
        let mut last: BTreeMap<&str, &StateSample> = BTreeMap::new();
        let mut begun: BTreeMap<&str, Vec<Mono>> = BTreeMap::new();
        for sample in &self.record.samples {
            let before = last.insert(&sample.node, sample).filter(|before| before.start == sample.start);
            let count =
                sample.state.full_syncs.saturating_sub(before.map_or(0, |before| before.state.full_syncs));
            if sample.at > self.record.begin {
                begun.entry(&sample.node).or_default().extend((0..count).map(|_| sample.at));
            }
        }
        // Each fault and each order may cause one full sync of each replica.
        let causes = (self.record.injected_faults.len() + self.record.completed_orders.len()).max(1);
        let explained = causes * self.scenario.nodes.len().saturating_sub(1);
        let loops = begun.into_iter().filter(|(_, times)| times.len() > explained);
        let sentences = loops.map(|(node, times)| {
            let when = format!("From {} to {}", self.at(times[0]), self.at(times[times.len() - 1]));
            format!(
                "{when} {node} began {} full syncs, in a loop in which a replica started over.",
                times.len()
            )
        });
        sentences.collect()
    }

    fn overload(&self) -> Vec<String> {
        let Amount::Time(time) = self.measures.get("overload-after-trigger") else { return Vec::new() };
        let is_metastable = self.measures.get("metastable-failures").number() > Some(0);
        let end = if is_metastable { ", and only the end of the load relieved it" } else { "" };
        let sentence = format!("The set-up stayed overloaded for {} after the trigger{end}.", seconds(time));
        Vec::from_iter((time > Nanos::ZERO).then_some(sentence))
    }

    /// When a node acknowledged writes.
    fn writes_at<'a>(&'a self, node: &'a str) -> impl Iterator<Item = Mono> + 'a {
        let own = self.record.history.iter().filter(move |write| write.node == node);
        own.filter(|write| write.is_write() && write.is_acknowledged()).filter_map(|write| write.completed)
    }

    /// The first sample after `time` in which the node is a replica, or another process.
    fn end_as_primary(&self, node: &str, time: Mono) -> Option<&StateSample> {
        let mut own = self.record.samples.iter().filter(|sample| sample.node == node);
        let start = own.clone().rfind(|sample| sample.at <= time)?.start;
        own.find(|sample| sample.at > time && (!sample.state.is_primary || sample.start != start))
    }

    fn promotions(&self) -> Vec<Event> {
        let (mut last, mut told) = (BTreeMap::<&str, &StateSample>::new(), Vec::new());
        for sample in &self.record.samples {
            let Some(before) = last.insert(&sample.node, sample) else { continue };
            if sample.at <= self.record.begin || before.state.is_primary || !sample.state.is_primary {
                continue;
            }
            let how = if before.start == sample.start { "was promoted" } else { "restarted as a primary" };
            let old = &before.state.primary;
            let deposed = self.end_as_primary(old, before.at).map_or(Mono(u64::MAX), |sample| sample.at);
            // A node that was down has no samples, and its next process may take writes before its first one.
            let last_seen = self.record.samples.iter().rfind(|it| it.node == *old && it.at < deposed);
            let deposed = last_seen.map_or(deposed, |it| deposed.min(it.at + self.scenario.observe.every.0));
            let went_on = self.writes_at(old).filter(|at| (sample.at..deposed).contains(at)).max();
            let rival = went_on
                .map(|until| format!(", while {old} went on acknowledging writes until {}", self.at(until)));
            let (node, when) = (&sample.node, self.at(sample.at));
            told.push((sample.at, format!("{node} {how} by {when}{}.", rival.unwrap_or_default())));
        }
        told
    }

    /// Primaries that became replicas, unless a sentence about their losses says so.
    fn demotions(&self) -> Vec<Event> {
        let has_losses = |node: &str| self.lost().any(|lost| lost.node == node);
        let (mut was_primary, mut told) = (BTreeMap::new(), Vec::new());
        for StateSample { at, node, state, .. } in &self.record.samples {
            let is_demoted = was_primary.insert(node, state.is_primary) == Some(true) && !state.is_primary;
            if is_demoted && *at > self.record.begin && !has_losses(node) {
                told.push((*at, format!("{node} had become a replica by {}.", self.at(*at))));
            }
        }
        told
    }

    /// The machines, with the name of a zone in place of all its machines.
    fn names(&self, machines: &[String]) -> String {
        let mut left = machines.to_vec();
        for zone in self.scenario.zones.iter().map(toml::Spanned::get_ref) {
            if zone.machines.len() > 1 && zone.machines.iter().all(|machine| left.contains(machine)) {
                left.retain(|machine| !zone.machines.contains(machine));
                left.push(zone.name.clone());
            }
        }
        names(&left)
    }

    /// A loss has its place in the story where it becomes final: at the end of its node's time as a primary.
    fn losses(&self, measure: &str, what: &str) -> Vec<Event> {
        let mut by_node: BTreeMap<&str, Vec<Mono>> = BTreeMap::new();
        for lost in self.proof(measure) {
            by_node.entry(&lost.node).or_default().extend(lost.completed);
        }
        let sentences = by_node.into_iter().filter_map(|(node, times)| {
            let (first, last) = (*times.iter().min()?, *times.iter().max()?);
            let end = self.end_as_primary(node, last);
            let fate = end.map(|sample| match sample.state.is_primary {
                true => format!("; it had restarted by {}", self.at(sample.at)),
                false => format!("; it had become a replica by {}", self.at(sample.at)),
            });
            let (first, last, fate) = (self.at(first), self.at(last), fate.unwrap_or_default());
            let count = self.scenario.in_real_units(measure, Amount::Count(times.len() as u64));
            let sentence = match count {
                Amount::Count(1) => format!("A {what} that {node} acknowledged at {first} is lost{fate}."),
                count => {
                    format!("{count} {what}s that {node} acknowledged from {first} to {last} are lost{fate}.")
                }
            };
            Some((end.map_or(Mono(u64::MAX), |sample| sample.at), sentence))
        });
        sentences.collect()
    }

    /// The writes and jobs that are lost.
    fn lost(&self) -> impl Iterator<Item = &Operation> {
        self.proof("lost-writes").chain(self.proof("missing-deliveries"))
    }

    fn proof(&self, measure: &str) -> impl Iterator<Item = &Operation> {
        self.measures.proof(measure).iter().filter_map(|id| self.record.operation(*id))
    }

    fn other_harm(&self) -> Vec<String> {
        let kinds = [
            ("stale-reads", "A read returned an overwritten value"),
            ("mutual-exclusion-violations", "Two clients held one lock"),
            ("fencing-violations", "The resource took two holders with one token"),
            ("rate-limit-violations", "A request was admitted over the limit"),
            ("missed-messages", "A subscriber missed a message"),
        ];
        let sentences = kinds.into_iter().filter_map(|(measure, what)| {
            let count = self.measures.without_programs(measure).number().filter(|count| *count > 0)?;
            let often = if count == 1 { "once".to_owned() } else { format!("{count} times") };
            let first = self.proof(measure).map(|operation| operation.invoked).min();
            let first = first.map(|first| format!(", first at {}", self.at(first))).unwrap_or_default();
            Some(format!("{what} {often}{first}."))
        });
        sentences.collect()
    }

    fn ending(&self) -> Vec<String> {
        let outage = self.measures.outage.as_ref().filter(|outage| outage.length().as_secs() > 0);
        let outage = outage.map(|outage| {
            let shard =
                outage.shard.as_ref().map(|node| format!(" by the shard of {node}")).unwrap_or_default();
            format!(
                "The client {} was not served{shard} for {}, from {} on.",
                outage.client,
                seconds(outage.length()),
                self.at(outage.from)
            )
        });
        let end = match (&self.record.abort_reason, self.measures.get("recovery")) {
            (Some(reason), _) => Some(format!("In the end {reason}.")),
            (None, Amount::Time(time))
                if !self.record.injected_faults.is_empty() && !self.scenario.nodes.is_empty() =>
            {
                // During an overload, nodes that are in sync are no sign of a recovery.
                let subject = if self.overload().is_empty() { "All nodes" } else { "Only replication" };
                Some(format!("{subject} had caught up {} after the last fault.", seconds(time)))
            }
            _ => None,
        };
        outage.into_iter().chain(end).collect()
    }
}

fn seconds(time: Nanos) -> String {
    format!("{:.1} s", time.0 as f64 / 1e9)
}

fn names(machines: &[String]) -> String {
    match machines {
        [all] if all == "*" => "all others".to_owned(),
        _ if machines.len() > NAMES_MAX + 1 => {
            format!("{} and {} others", machines[..NAMES_MAX].join(", "), machines.len() - NAMES_MAX)
        }
        _ => machines.join(", "),
    }
}
