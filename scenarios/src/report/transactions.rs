//! What a report says about the anomalies of transactions: one example of each kind, for the summary, the JSON and the page.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};
use squall_clock::Nanos;
use squall_runner::run::run_record::RunRecord;
use squall_scenario_format::amount::Seconds;
use squall_sim::checkers::{TransactionAnomaly, TransactionReport};
use squall_sim::{OpId, Outcome};

/// The findings of the checker of transactions, in words.
#[derive(Clone, Debug)]
pub(super) struct TransactionFindings {
    acknowledged: u64,
    cycles: usize,
    other_anomalies: usize,
    /// Cycles come first.
    examples: Vec<Example>,
}

/// The anomaly with the fewest transactions among those of one name.
#[derive(Clone, Debug)]
struct Example {
    anomaly: TransactionAnomaly,
    is_cycle: bool,
    /// The number of anomalies with this name.
    count: usize,
    transactions: Vec<ShownTransaction>,
}

#[derive(Clone, Debug)]
struct ShownTransaction {
    id: OpId,
    /// When it began, since the beginning of the scenario.
    at: Nanos,
    client: String,
    node: String,
    /// Its accesses and its outcome.
    text: String,
}

impl TransactionFindings {
    /// `None` if the run had no transactions.
    pub(super) fn new(record: &RunRecord, report: &TransactionReport) -> Option<TransactionFindings> {
        if record.transactions.is_empty() {
            return None;
        }
        let mut examples = examples_of(record, &report.cycles, true);
        examples.extend(examples_of(record, &report.anomalies, false));
        Some(TransactionFindings {
            acknowledged: report.acknowledged,
            cycles: report.cycles.len(),
            other_anomalies: report.anomalies.len(),
            examples,
        })
    }

    pub(super) fn summary_row(&self) -> (&'static str, String) {
        let TransactionFindings { acknowledged, cycles, other_anomalies, .. } = self;
        (
            "isolation",
            format!(
                "{acknowledged} transactions, dependency cycles: {cycles}, other anomalies: {other_anomalies}"
            ),
        )
    }

    pub(super) fn to_json(&self) -> Value {
        let examples = self.examples.iter().map(|example| {
            let transactions = example.transactions.iter().map(|ShownTransaction { id, at, client, node, text }| {
                json!({ "operation": id.0, "seconds": at.0 as f64 / 1e9, "client": client, "node": node, "text": text })
            });
            json!({
                "name": example.anomaly.name(),
                "is_cycle": example.is_cycle,
                "count": example.count,
                "title": example.title(),
                "transactions": transactions.collect::<Value>(),
                "reasons": example.anomaly.reasons,
            })
        });
        json!({ "acknowledged": self.acknowledged, "examples": examples.collect::<Value>() })
    }
}

impl fmt::Display for TransactionFindings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for example in &self.examples {
            writeln!(
                f,
                "\n  {:<10} {}",
                if example.is_cycle { "cycle" } else { "anomaly" },
                example.title()
            )?;
            for ShownTransaction { id, at, client, node, text } in &example.transactions {
                writeln!(f, "  {:>19}  #{}, {client} at {node}: {text}", Seconds(*at).to_string(), id.0)?;
            }
            for reason in &example.anomaly.reasons {
                writeln!(f, "             {reason}")?;
            }
        }
        Ok(())
    }
}

impl Example {
    fn title(&self) -> String {
        let (_, meaning) = self.anomaly.kind.name_and_meaning();
        let others = if self.count > 1 { format!(" (one of {})", self.count) } else { String::new() };
        format!("{}: {meaning}{others}", self.anomaly.name())
    }
}

fn examples_of(record: &RunRecord, anomalies: &[TransactionAnomaly], is_cycle: bool) -> Vec<Example> {
    let mut by_name: BTreeMap<_, Vec<&TransactionAnomaly>> = BTreeMap::new();
    for anomaly in anomalies {
        by_name.entry((anomaly.order, anomaly.kind)).or_default().push(anomaly);
    }
    let example = |alike: Vec<&TransactionAnomaly>| {
        let anomaly = *alike.iter().min_by_key(|anomaly| anomaly.transactions.len())?;
        let transactions = anomaly.transactions.iter().filter_map(|id| show(record, *id)).collect();
        Some(Example { anomaly: anomaly.clone(), is_cycle, count: alike.len(), transactions })
    };
    by_name.into_values().filter_map(example).collect()
}

fn show(record: &RunRecord, id: OpId) -> Option<ShownTransaction> {
    let operation = record.operation(id)?;
    let accesses: Vec<String> = record.transactions.get(&id)?.iter().map(ToString::to_string).collect();
    let outcome = match (&operation.outcome, operation.latency()) {
        (Outcome::Done(_), Some(latency)) => format!("acknowledged after {:.1} ms", latency.0 as f64 / 1e6),
        (other, _) => other.to_string(),
    };
    Some(ShownTransaction {
        id,
        at: operation.invoked.since(record.begin),
        client: operation.client.clone(),
        node: operation.node.clone(),
        text: format!("{} ({outcome})", accesses.join(", ")),
    })
}
