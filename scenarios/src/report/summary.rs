//! The report as text: a summary of a few lines, and the failures.

use std::fmt::{self, Write};

use squall_clock::Nanos;
use squall_runner::measures::Measures;
use squall_runner::run::replay::Replayed;
use squall_scenario_format::amount::{Amount, Seconds};
use squall_scenario_format::file::{Compatible, Observe};
use squall_scenario_format::model::Scale;

use super::Report;
use super::transactions::TransactionFindings;

/// Rows that consist of counts: the label, and each measure with its words.
const COUNTED: &[(&str, &[(&str, &str)])] = &[
    (
        "queues",
        &[
            ("deliveries", "delivered"),
            ("repeated-deliveries", "popped twice"),
            ("repeated-claims", "claimed again"),
            ("missing-deliveries", "missing"),
        ],
    ),
    ("channels", &[("received-messages", "messages received"), ("missed-messages", "missed")]),
    ("locks", &[("acquired-locks", "acquired"), ("mutual-exclusion-violations", "violations")]),
    ("fencing", &[("fenced-writes", "writes refused by the resource"), ("fencing-violations", "violations")]),
    ("limiter", &[("admitted-requests", "requests admitted"), ("rate-limit-violations", "over the limit")]),
];

/// The lag of one replica at regular intervals.
#[derive(Clone, Debug)]
pub(super) struct LagTable {
    node: String,
    /// The figures are lower bounds.
    is_sampled: bool,
    /// Seconds since the beginning, bytes, milliseconds.
    rows: Vec<(u64, u64, u64)>,
}

impl LagTable {
    /// `None` unless the scenario asks for this table.
    pub(super) fn new(measures: &Measures, observe: &Observe) -> Option<LagTable> {
        let node = observe.lag_of.clone()?;
        let rows = lag_rows(measures, &node, observe.lag_step.0);
        Some(LagTable { node, is_sampled: measures.lag.is_sampled(), rows })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = self.verdict();
        match &self.server {
            None => writeln!(f, "{} (seed {}): {verdict}", self.name, self.seed)?,
            Some(server) => writeln!(f, "{} with {}: {verdict}", self.name, server.name)?,
        }
        if self.halt.is_some() {
            return writeln!(f, "\n  replay     {}", self.replay_command());
        }
        if !self.title.is_empty() {
            writeln!(f, "{}", self.title)?;
        }
        writeln!(f)?;
        for (label, text) in self.rows() {
            writeln!(f, "  {label:<10} {text}")?;
        }
        if let Some(table) = &self.lag {
            write!(f, "{table}")?;
        }
        if let Some(transactions) = &self.transactions {
            write!(f, "{transactions}")?;
        }
        self.write_anomalies(f)?;
        // The verdict already gives the only failure of an inconclusive run.
        let failures = if self.is_inconclusive() { &[] } else { &self.failures[..] };
        // Only the story names faults that the seed has drawn.
        let has_story =
            !self.story.is_empty() && (!failures.is_empty() || self.options.contains("--random-faults"));
        if has_story || !failures.is_empty() {
            writeln!(f)?;
        }
        for failure in failures {
            writeln!(f, "  failed     {}", failure.text)?;
        }
        if has_story {
            writeln!(f, "  story      {}", self.story.replace(". ", ".\n             "))?;
        }
        writeln!(f, "\n  replay     {}", self.replay_command())?;
        match &self.replayed {
            Some(Replayed::Same) => writeln!(f, "  replayed   the same"),
            Some(Replayed::Differs(difference)) => writeln!(f, "  replayed   NOT REPLAYABLE: {difference}"),
            None => Ok(()),
        }
    }
}

impl Report {
    /// The latency of each phase that had operations.
    fn latency_row(&self) -> Option<(&'static str, String)> {
        let phase = |phase: &str, name: &str| {
            let quantile = |q: &str| self.measures.reading(&format!("latency-{q}-{phase}"));
            let (half, most) = (quantile("p50"), quantile("p99"));
            half.amount.number().is_some().then(|| format!("{name}{half}, p99 {most}"))
        };
        let has_faults = ["during", "after"].iter().any(|name| phase(name, "").is_some());
        let before = phase("before", if has_faults { "before the faults p50 " } else { "p50 " });
        let parts = [before, phase("during", "during p50 "), phase("after", "after p50 ")];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| ("latency", parts.join("; ")))
    }

    fn liveness_row(&self) -> Option<(&'static str, String)> {
        let get = |name| self.measures.without_programs(name);
        let unjudged = get("unjudged-replies").number().filter(|_| self.operations > 0)?;
        let replies = match get("late-replies") {
            Amount::NotJudged => "replies not judged".to_owned(),
            late => {
                let judged = self.operations - unjudged;
                format!("{late} of {judged} replies late or missing, {unjudged} more not judged")
            }
        };
        let mut text = format!("{replies}; {}", get("needless-elections").of("needless elections"));
        let overload = get("overload-after-trigger");
        if overload.number() > Some(0) {
            let _ = write!(text, "; overloaded for {overload} after the trigger");
        }
        let signals = [
            ("hidden-outages", "outages under healthy signals"),
            ("unjudged-outages", "outages not judged"),
            ("false-alarms", "false alarms"),
        ];
        for (measure, what) in signals.into_iter().filter(|(measure, _)| get(measure).number() > Some(0)) {
            let _ = write!(text, "; {}", get(measure).of(what));
        }
        Some(("liveness", text))
    }

    fn resync_row(&self) -> Option<(&'static str, String)> {
        let names =
            ["full-resyncs", "partial-resyncs", "refused-partial-resyncs", "interrupted-full-resyncs"];
        let [full, partial, refused, interrupted] = names.map(|name| self.measures.without_programs(name));
        let is_any = [full, partial, refused, interrupted].iter().any(|count| *count != Amount::Count(0));
        let text = format!("{full} full, {partial} partial, {refused} refused, {interrupted} interrupted");
        is_any.then_some(("resyncs", text))
    }

    /// The lag of replicas, and that between sites, where there are any.
    fn lag_rows(&self) -> Vec<(&'static str, String)> {
        let names = ["lag-p50", "lag-p99", "peak-lag", "peak-lag-bytes", "site-lag"];
        let ([median, p99, peak, bytes, of_sites], every) =
            (names.map(|name| self.measures.without_programs(name)), self.sampled_every);
        let of_replicas = match self.measures.lag.peak_at_most.map(Amount::Time) {
            _ if self.measures.lag.over_time.is_empty() => None,
            Some(bound) => {
                let [least, bound] = Amount::Time(self.measures.lag.peak).in_one_unit(bound);
                let bytes = Amount::Bytes(self.measures.lag.peak_bytes);
                Some(format!("peak between {least} and {bound}, {bytes} or more, by samples every {every}"))
            }
            None if median == Amount::Never => {
                Some("no write from time zero on has reached a replica".to_owned())
            }
            None => Some(format!("p50 {median}, p99 {p99}, peak {peak} and {bytes}")),
        };
        let of_sites = self.measures.applies("site-lag").then(|| {
            (
                "site lag",
                format!("up to {of_sites} until all sites had confirmed a write, in samples every {every}"),
            )
        });
        of_replicas.map(|text| ("lag", text)).into_iter().chain(of_sites).collect()
    }

    /// What became of the work of each kind of clients.
    fn workload_rows(&self) -> Vec<(&'static str, String)> {
        let get = |name| self.measures.without_programs(name);
        let any = |name: &str| self.measures.without_programs(name).number().is_some_and(|number| number > 0);
        let counted = |name, what: &str| match get(name) {
            Amount::NotJudged => format!("{name} not judged"),
            amount => format!("{amount} {what}"),
        };
        let mut rows = Vec::new();

        let mut writes = match get("lost-writes") {
            _ if !self.measures.applies_without_programs("lost-writes") => {
                format!("{} acknowledged", get("acknowledged-writes"))
            }
            Amount::Unknown => format!(
                "{} acknowledged; how many are lost is unknown, as the data could not be read at the end",
                get("acknowledged-writes")
            ),
            Amount::NotJudged => format!("{} acknowledged; losses not judged", get("acknowledged-writes")),
            lost => {
                let tally = self.measures.of_clients("lost-writes").basis.unwrap_or_default().tally;
                let part = if tally.unjudged > 0 {
                    format!(" {} of them judged,", tally.judged)
                } else {
                    String::new()
                };
                format!("{} acknowledged,{part} {lost} lost", get("acknowledged-writes"))
            }
        };
        if let Some((first, last)) = self.measures.lost_between {
            let _ = write!(writes, ", acknowledged from {} to {}", Seconds(first), Seconds(last));
            let _ = write!(writes, " (a window of {})", get("lost-window"));
        }
        rows.push(("writes", writes));
        let (refused, unknown) = (get("refused-operations"), get("unknown-operations"));
        let mut unserved = format!("{refused} operations refused, {unknown} of unknown outcome");
        if any("unsent-operations") {
            let _ = write!(unserved, ", {} never sent", get("unsent-operations"));
        }
        rows.push(("unserved", unserved));
        if any("reads") {
            let mut reads = format!("{}, {}", get("reads"), counted("stale-reads", "stale"));
            if any("stale-reads") {
                let _ = write!(reads, ", the stalest by {}", get("stalest-read"));
            }
            rows.push(("reads", reads));
        }
        for (label, counts) in COUNTED {
            let counts = counts.iter().filter(|(name, _)| self.measures.applies_without_programs(name));
            let parts: Vec<String> = counts.map(|(name, what)| counted(name, what)).collect();
            rows.extend((!parts.is_empty()).then(|| (*label, parts.join(", "))));
        }
        rows
    }

    fn rows(&self) -> Vec<(&'static str, String)> {
        let get = |name| self.measures.without_programs(name);
        let mut rows = Vec::new();
        let is_own = self.compatible == Some(Compatible::Squall) && self.guest_servers.is_none();
        let hint = if is_own { "; compatible = \"redis\" gives Redis's" } else { "" };
        rows.extend(self.servers().map(|servers| ("servers", format!("{servers}{hint}"))));
        rows.extend(self.scale.map(|Scale { writes, bytes }| {
            let text = format!("an operation stands for {writes:.1} writes, and a byte for {bytes:.1}");
            ("model", format!("{text}; writes and bytes are given as in the real system"))
        }));
        rows.extend(self.program_rows());
        if self.never_began {
            return rows;
        }
        if self.lacks_final_state {
            rows.extend(self.doubts.iter().map(|text| ("not judged", text.clone())));
            return rows;
        }
        if self.operations > 0 || self.programs.is_empty() {
            rows.extend(self.workload_rows());
        }
        rows.extend(self.transactions.as_ref().map(TransactionFindings::summary_row));
        rows.extend(self.latency_row());
        rows.extend(self.liveness_row());
        rows.extend(self.measures.health_findings.iter().map(|finding| ("health", finding.clone())));
        let at_most_or_more = |name| match self.measures.of_clients(name) {
            reading if reading.is_lower_bound() => reading.to_string(),
            reading => format!("{reading} at most"),
        };
        if let Some(outage) = self.measures.outage.as_ref().filter(|outage| outage.length().as_secs() > 0) {
            let from = Seconds(outage.from.since(self.measures.begin));
            let shard =
                outage.shard.as_ref().map(|node| format!(" at the shard of {node}")).unwrap_or_default();
            let length = at_most_or_more("longest-outage");
            rows.push(("outage", format!("{length}, for {}{shard} from {from}", outage.client)));
        }
        let seconds = |name| get(name).as_f64().unwrap_or(0.0);
        // If reads have failed for about as long as writes, the row of the outage says it all.
        if seconds("longest-write-outage") >= seconds("longest-outage") + 1.0 {
            rows.push(("read-only", format!("{} without a write", at_most_or_more("longest-write-outage"))));
        }
        if get("failover").number().is_some() {
            let (first, longest) = (get("failover"), get("longest-failover"));
            let later = if longest.number() > first.number() {
                format!("; a later one took {longest}")
            } else {
                String::new()
            };
            rows.push((
                "failover",
                format!("{first} from the fault to the promoted node's first write{later}"),
            ));
        }
        rows.extend(self.has_nodes.then(|| {
            (
                "recovery",
                format!(
                    "{} from the end of the last fault until all had caught up and a write was acknowledged",
                    get("recovery")
                ),
            )
        }));
        rows.extend(self.resync_row());
        rows.extend(self.measures.cluster.summary_rows());
        rows.extend(self.lag_rows());
        rows.extend(self.unfinished_orders.first().map(|first| {
            let behind = match self.unfinished_orders.len() {
                1 => String::new(),
                orders => format!(", and {} behind it", orders - 1),
            };
            ("orders", format!("not carried out: {first}{behind}"))
        }));
        rows.extend(self.remedies.iter().map(|remedy| ("remedy", remedy.to_string())));
        rows.extend(self.comparison.iter().map(|comparison| ("compared", comparison.to_string())));
        // The caveats follow the results that they qualify.
        rows.extend(self.differences.iter().map(|difference| ("differs", difference.text.clone())));
        rows.extend(self.measures.excuses.summary_rows());
        rows.extend(self.untested.iter().map(|part| ("not tested", part.clone())));
        rows.extend(self.unjudged_expectations().into_iter().map(|text| ("not judged", text)));
        if self.server.is_some() {
            rows.push(("duration", format!("{} with real processes on loopback", Seconds(self.simulated))));
            return rows;
        }
        rows.push(("events", format!("{} in {} simulated", self.events, Seconds(self.simulated))));
        rows.push(("trace", format!("{:016x} ({} lines)", self.trace_hash, self.trace_lines)));
        rows
    }
}

impl fmt::Display for LagTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let note = if self.is_sampled { " (lower bounds, by samples)" } else { "" };
        writeln!(f, "\n  lag of {}:  at s     bytes behind    ms behind{note}", self.node)?;
        for (second, bytes, millis) in &self.rows {
            writeln!(f, "  {:>16} {bytes:>16} {millis:>12}", second)?;
        }
        Ok(())
    }
}

/// The maximum lag of each interval.
fn lag_rows(measures: &Measures, node: &str, step: Nanos) -> Vec<(u64, u64, u64)> {
    let mut rows: Vec<(u64, u64, u64)> = Vec::new();
    for point in measures.lag.over_time.get(node).into_iter().flatten() {
        let second = (point.at.since(measures.begin).0 / step.0) * step.as_secs();
        let worst = (second, point.bytes, point.time.as_millis());
        match rows.last_mut() {
            Some(row) if row.0 == second => *row = (second, row.1.max(worst.1), row.2.max(worst.2)),
            _ => rows.push(worst),
        }
    }
    rows
}
