//! The traffic of gossip as a function of the cluster's size, and the time to replace a failed primary. It uses the
//! message-level simulator, which can handle a thousand nodes.

use std::borrow::Cow;

use squall_cluster_sim::gossip_cost::{
    ClusterSetup, GossipCost, PrimaryFailure, failover_time_ms, measure_gossip_cost,
};

use crate::study::{Experiment, Outcome, Point, Study, StudyOutcome, Sweep};

pub(super) const GOSSIP_COST: Study = Study {
    name: "gossip-cost",
    title: "What does a cluster's gossip cost, and how soon does it replace a dead primary?",
    method: "Half of the nodes are primaries, each with one replica, under the default node timeout of 15 seconds; the \
             messages of the bus alone, without keys and clients. Bytes and messages are counted over ten seconds in \
             which nothing happens. Then a primary's process is killed, and after that the machine of another loses \
             power; each time it is waited until every node knows the new owner of its slots. Large clusters are tried \
             with fewer seeds.",
    sweeps,
    samples: &[],
    outcomes: &[
        StudyOutcome::new("bytes", "bytes a second and node", |outcome| Some(cost(outcome)?.bytes)),
        StudyOutcome::new("messages", "messages a second and node", |outcome| Some(cost(outcome)?.messages)),
        StudyOutcome::new("process-replaced", "replaced after the process died (ms)", |outcome| {
            Some(outcome.gossip_measurement()?.process_replaced_ms as f64)
        }),
        StudyOutcome::new("machine-replaced", "replaced after the machine died (ms)", |outcome| {
            Some(outcome.gossip_measurement()?.machine_replaced_ms as f64)
        }),
    ],
};

const NODE_TIMEOUT_MS: u64 = 15_000;
const COUNTED_SECONDS: u64 = 10;

/// The measurements of one cluster.
pub(crate) struct GossipMeasurement {
    cost: GossipCost,
    process_replaced_ms: u64,
    machine_replaced_ms: u64,
}

impl GossipMeasurement {
    pub fn run(setting: &ClusterSetup, seed: u64) -> GossipMeasurement {
        let mut world = setting.start(seed);
        GossipMeasurement {
            cost: measure_gossip_cost(&mut world, COUNTED_SECONDS),
            process_replaced_ms: failover_time_ms(&mut world, 0, PrimaryFailure::ProcessKilled),
            machine_replaced_ms: failover_time_ms(&mut world, 1, PrimaryFailure::PowerLost),
        }
    }
}

fn cost(outcome: &Outcome) -> Option<GossipCost> {
    Some(outcome.gossip_measurement()?.cost)
}

fn sweeps() -> Vec<Sweep> {
    let of = |series, is_sparse, sizes: &[usize]| -> Vec<Point> {
        let setting =
            |nodes| ClusterSetup { nodes, node_timeout_ms: NODE_TIMEOUT_MS, is_sparse, is_quick: true };
        let point = |nodes: &usize| Point {
            series: Cow::Borrowed(series),
            x: *nodes as f64,
            experiment: Experiment::Cluster(setting(*nodes)),
        };
        sizes.iter().map(point).collect()
    };
    let mut points = of("few watch each", true, &[10, 30, 100, 300, 1_000]);
    points.extend(of("all ask all, as other servers' nodes do", false, &[10, 30, 100, 300]));
    vec![Sweep {
        name: "nodes".into(),
        axis: "nodes".into(),
        is_logarithmic: true,
        categories: Vec::new(),
        points,
    }]
}
