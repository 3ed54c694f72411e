//! Memory limits: a slow replica or a stalled client must not make a node's buffers grow without limit, the backlog
//! must keep its configured size, and the dataset must stay below `maxmemory`. The samples come from INFO and the
//! configuration.

use std::collections::BTreeMap;

use squall_clock::Mono;

/// The memory usage of one node in bytes, and its configured limits; a limit of 0 means none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MemorySample {
    /// When the sample was taken.
    pub at: Mono,
    /// The name of the node.
    pub node: String,
    /// Memory of the dataset.
    pub dataset: u64,
    /// `maxmemory`; 0 for replicas that leave eviction to their primary.
    pub dataset_max: u64,
    /// Whether the node is known to evict nothing. It then keeps the data that it has when it gets a lower limit.
    pub never_evicts: bool,
    /// Bytes of the replication backlog.
    pub backlog: u64,
    /// `repl-backlog-size`.
    pub backlog_max: u64,
    /// Replication stream kept in memory, including what slow replicas still need.
    pub stream: u64,
    /// Output buffer limit of a replica, which is disconnected beyond it.
    pub replica_output_max: u64,
    /// Output buffers of clients.
    pub clients: u64,
    /// The largest output buffer of a cluster bus link.
    pub bus_link: u64,
    /// `cluster-link-sendbuf-limit`.
    pub bus_link_max: u64,
}

/// The maximum memory usage, and violations of limits.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MemoryReport {
    /// The maximum memory of a dataset.
    pub peak_dataset: u64,
    /// The maximum length of a replication backlog.
    pub peak_backlog: u64,
    /// The highest sum of all buffers of one node.
    pub peak_buffers: u64,
    /// The maximum output buffer of a cluster bus link.
    pub peak_bus_link: u64,
    /// The limits that were exceeded.
    pub violations: Vec<MemoryLimitViolation>,
}

/// A limit that a node exceeded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemoryLimitViolation {
    /// When the sample was taken.
    pub at: Mono,
    /// The name of the node.
    pub node: String,
    /// What the limit applies to.
    pub what: &'static str,
    /// The memory in use.
    pub bytes: u64,
    /// The configured limit.
    pub bytes_max: u64,
}

/// A node may exceed a limit by this much: the last command may not fit into the remaining space, and memory is freed in
/// blocks.
pub const MEMORY_SLACK_BYTES: u64 = 256 << 10;

/// Compares memory usage with the configured limits.
pub fn check_memory(samples: &[MemorySample]) -> MemoryReport {
    let mut report = MemoryReport::default();
    // For each node: its latest `maxmemory`, and the dataset that it may have under that limit.
    let mut limits = BTreeMap::new();
    for sample in samples {
        let (limit, dataset_max) =
            limits.entry(&sample.node).or_insert((sample.dataset_max, sample.dataset_max));
        if *limit != sample.dataset_max || !sample.never_evicts {
            let keeps_data = sample.never_evicts && sample.dataset_max > 0;
            *limit = sample.dataset_max;
            *dataset_max = if keeps_data { sample.dataset.max(*limit) } else { *limit };
        }
        report.peak_dataset = report.peak_dataset.max(sample.dataset);
        report.peak_backlog = report.peak_backlog.max(sample.backlog);
        report.peak_buffers = report.peak_buffers.max(sample.stream + sample.clients);
        report.peak_bus_link = report.peak_bus_link.max(sample.bus_link);
        // The stream is kept once. It is as long as the backlog, or reaches back to the slowest replica.
        let stream_max = match sample.replica_output_max {
            0 => 0,
            output => output.max(sample.backlog_max),
        };
        // The backlog is a part of the same buffer, so it may grow with the stream that a slow replica still needs.
        let backlog_max = match sample.backlog_max {
            0 => 0,
            own => own.max(stream_max),
        };
        let bounds = [
            ("the dataset", sample.dataset, *dataset_max),
            ("the backlog", sample.backlog, backlog_max),
            ("the stream for replicas", sample.stream, stream_max),
            ("a link of the bus", sample.bus_link, sample.bus_link_max),
        ];
        for (what, bytes, bytes_max) in bounds {
            if bytes_max > 0 && bytes > bytes_max + MEMORY_SLACK_BYTES {
                let (at, node) = (sample.at, sample.node.clone());
                report.violations.push(MemoryLimitViolation { at, node, what, bytes, bytes_max });
            }
        }
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_eviction_keeps_its_data_under_a_lower_limit_but_must_not_grow() {
        let violations = |never_evicts| {
            let samples = [(1, 0), (2, 1), (2, 1), (3, 1)].map(|(megabytes, dataset_max)| MemorySample {
                dataset: megabytes << 20,
                dataset_max,
                never_evicts,
                ..Default::default()
            });
            check_memory(&samples).violations.len()
        };
        assert_eq!([true, false].map(violations), [1, 3]);
    }

    #[test]
    fn exceeded_limits_are_reported_and_unlimited_buffers_are_measured() {
        let healthy = MemorySample {
            dataset: 5 << 20,
            dataset_max: 5 << 20,
            backlog: 1 << 20,
            backlog_max: 1 << 20,
            stream: 7 << 20,
            replica_output_max: 8 << 20,
            clients: 3 << 20,
            bus_link: 1 << 20,
            bus_link_max: 1 << 20,
            ..Default::default()
        };
        let report = check_memory(std::slice::from_ref(&healthy));
        assert_eq!((report.peak_buffers, report.violations), (10 << 20, vec![]));
        let overgrown = |sample: MemorySample| {
            check_memory(&[healthy.clone(), sample])
                .violations
                .iter()
                .map(|found| found.what)
                .collect::<Vec<_>>()
        };
        assert_eq!(overgrown(MemorySample { dataset: 6 << 20, ..healthy.clone() }), ["the dataset"]);
        assert_eq!(
            overgrown(MemorySample { stream: 9 << 20, ..healthy.clone() }),
            ["the stream for replicas"]
        );
        assert_eq!(overgrown(MemorySample { bus_link: 2 << 20, ..healthy.clone() }), ["a link of the bus"]);
        let unbounded = MemorySample { dataset: 90 << 20, dataset_max: 0, ..healthy.clone() };
        assert_eq!(overgrown(unbounded), [""; 0]);
        let alone = MemorySample { backlog: 3 << 20, replica_output_max: 0, ..healthy.clone() };
        assert_eq!(overgrown(alone), ["the backlog"]);
    }
}
