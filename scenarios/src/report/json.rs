//! The report as JSON.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use squall_driver::Probe;
use squall_guest::HaltKind;
use squall_runner::comparison::Remedy;
use squall_runner::measures::basis::Basis;
use squall_runner::measures::judged_share::JudgedShare;
use squall_runner::measures::{LAG_MEASURES, MEASURES, Measure};
use squall_runner::run::replay::Replayed;
use squall_scenario_format::amount::Amount;
use squall_scenario_format::file::Compatible;

use super::{Failure, Report, WallTime};
use crate::report::recording::VERSION;

impl Report {
    pub fn to_json(&self, wall: Option<WallTime>) -> Value {
        // A number for a measure that nothing in the scenario can change would pass for a result.
        let measures = MEASURES.iter().map(|Measure { name, .. }| {
            (*name, self.measures.applies(name).then(|| self.measures.get(name).to_json()))
        });
        let lag: serde_json::Map<_, _> = self
            .measures
            .lag
            .over_time
            .iter()
            .map(|(node, points)| {
                let rows = points.iter().map(|point| {
                    let since = point.at.since(self.measures.begin).0 as f64 / 1e9;
                    json!([since, point.bytes, point.time.0 as f64 / 1e9])
                });
                (node.clone(), rows.collect())
            })
            .collect();
        let replicas = self.measures.lag.replicas.keys().map(|replica| {
            let figures =
                LAG_MEASURES.map(|name| (name, self.measures.of_replica(replica, name).amount.to_json()));
            (replica.clone(), Value::from_iter(figures))
        });
        let bases = MEASURES.iter().filter_map(|measure| {
            let basis = self.measures.reading(measure.name).basis?;
            (basis != Basis::default()).then(|| (measure.name, basis.to_json()))
        });
        let probes: Vec<&str> = self.probes.iter().map(Probe::name).collect();
        let mut report = json!({
            "scenario": self.name,
            "seed": self.seed,
            "version": VERSION,
            "compatible": self.compatible,
            "story": self.story,
            "harms": self.measures.harms(),
            "passed": self.passed(),
            "failures": self.failures.iter().map(|failure| failure.text.as_str()).collect::<Vec<_>>(),
            "signatures": self.signatures().map(|signature| &signature.text).collect::<BTreeSet<_>>(),
            "proofs": self.failures.iter().map(Failure::first_of_proof).collect::<Vec<_>>(),
            "not_tested": self.untested,
            "measures": measures.collect::<Value>(),
            "taken_from": bases.collect::<Value>(),
            "probes": probes,
            "unfinished_orders": self.unfinished_orders,
            "cluster": self.measures.cluster.to_json(),
            "lag": { "columns": ["seconds", "bytes", "seconds_behind"], "nodes": lag },
            "replicas": replicas.collect::<Value>(),
            "replay": self.replay_command(),
        });
        if let Some(bound) = self.measures.lag.peak_at_most {
            report["lag"]["lower_bounds"] = json!(true);
            report["lag"]["peak_at_least"] = Amount::Time(self.measures.lag.peak).to_json();
            report["lag"]["peak_at_most"] = Amount::Time(bound).to_json();
            report["lag"]["peak_bytes_at_least"] = json!(self.measures.lag.peak_bytes);
        }
        if let Some(transactions) = &self.transactions {
            report["transactions"] = transactions.to_json();
        }
        if !self.measures.excuses.is_empty() {
            report["excuses"] = self.measures.excuses.to_json();
        }
        if let Some(release) = self.compatible.and_then(Compatible::release) {
            report["imitates"] = json!(release);
            report["differences"] = self.differences.iter().map(super::differences::to_json).collect();
        }
        if let Some(comparison) = &self.comparison {
            report["comparison"] = comparison.to_json();
            report["remedies"] = self.remedies.iter().map(Remedy::to_json).collect();
        }
        let programs = self.programs_json();
        if !programs.is_empty() {
            report["programs"] = programs.into();
            report["anomalies"] = self.anomalies_json();
            report["judged"] = JudgedShare::of_programs(&self.measures).to_json();
        }
        if let Some(reason) = self.nothing_tested {
            report["inconclusive"] = json!(reason.name());
        }
        let seconds = self.simulated.0 as f64 / 1e9;
        if let Some(server) = &self.server {
            report["server"] = json!(server.name);
            report["not_judged"] = json!(self.unjudged_probes);
            report["seconds"] = json!(seconds);
            return report;
        }
        self.add_guests(&mut report);
        report["events"] = json!(self.events);
        report["simulated_seconds"] = json!(seconds);
        report["trace"] = json!({ "lines": self.trace_lines, "hash": format!("{:016x}", self.trace_hash) });
        if let Some(wall) = wall {
            report["wall_seconds"] = json!(wall.elapsed.0 as f64 / 1e9);
            report["simulated_seconds_per_wall_second"] = json!(wall.speed(self));
        }
        report
    }

    fn add_guests(&self, report: &mut Value) {
        if let Some(servers) = &self.guest_servers {
            report["servers"] = json!(servers);
            report["not_judged"] = json!(self.unjudged_probes);
        }
        if let Some(halt) = &self.halt {
            report["inconclusive"] = json!(match halt.kind {
                HaltKind::CannotRun => "cannot-run",
                HaltKind::Stuck => "stuck",
                HaltKind::NotModelled => "not-modelled",
                HaltKind::RealNetwork => "real-network",
            });
        }
        match &self.replayed {
            Some(Replayed::Same) => report["replayed"] = json!({ "same": true }),
            Some(Replayed::Differs(what)) => {
                report["replayed"] = json!({ "same": false, "first_difference": what })
            }
            None => {}
        }
        if let Some(inputs) = &self.inputs {
            report["inputs"] = json!(inputs);
        }
    }
}
