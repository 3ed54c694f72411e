//! What a measure is about. A scenario without that subject gets zero whatever happens in it, so it may not expect
//! anything of the measure, and reports do not show it.

use squall_scenario_format::file::Scenario;
use squall_sim::Workload;
use squall_sim::WorkloadKind::{
    self, Counters, CrossSlotTransactions, FencedLocks, Queues, RateLimits, Registers, ReliableQueues,
    Scripts, Streams, Transactions,
};

#[derive(Clone, Copy)]
pub enum Subject {
    Anything,
    Cluster,
    Sites,
    /// Only the traffic of programs.
    Programs,
    /// Clients with `own_user`.
    Users,
    /// Clients with several operations on one connection.
    Pipelines,
    /// Clients whose operations are due at fixed times, however slow the server is.
    OpenLoops,
    /// Clients of the proxy whose key shows the order of their writes.
    AppendsAtProxy,
    /// Clients whose requests have keys of several slots.
    SeveralSlots,
    /// Clients with one of these workloads.
    Work(fn(WorkloadKind) -> bool),
    /// The same, with a share of reads.
    Reads(fn(WorkloadKind) -> bool),
}

fn counts(kind: WorkloadKind) -> bool {
    matches!(kind, Counters | Transactions | CrossSlotTransactions | Scripts | WorkloadKind::CompareAndSwap)
}

/// Whether a client appends to a key of its own at the proxy, one operation at a time, so that a timeout closes its
/// connection.
pub(super) fn appends_at_proxy(work: &Workload) -> bool {
    work.proxy && work.in_flight == 1 && matches!(work.kind, WorkloadKind::Appends | WorkloadKind::Lists)
}

impl Subject {
    pub(crate) const CLIENTS: Subject = Subject::Work(|_| true);
    pub const KEPT_WRITES: Subject = Subject::Work(|kind| {
        kind.is_append_only() || counts(kind) || matches!(kind, Streams | WorkloadKind::ListAppend)
    });
    pub(crate) const REGISTER_READS: Subject = Subject::Reads(|kind| kind == Registers);
    pub(crate) const COUNTER_READS: Subject = Subject::Reads(counts);
    pub(crate) const VALUES: Subject = Subject::Work(|kind| kind == Registers || counts(kind));
    pub(crate) const PAIRS: Subject = Subject::Work(|kind| {
        matches!(kind, Transactions | CrossSlotTransactions | Scripts | WorkloadKind::Transfers)
    });
    pub(crate) const LIST_TRANSACTIONS: Subject = Subject::Work(|kind| kind == WorkloadKind::ListAppend);
    pub(crate) const QUEUES: Subject = Subject::Work(WorkloadKind::is_consumed);
    pub(crate) const POPS: Subject = Subject::Reads(|kind| kind == Queues);
    pub(crate) const CLAIMS: Subject = Subject::Reads(|kind| matches!(kind, ReliableQueues | Streams));
    pub(crate) const CHANNELS: Subject = Subject::Work(WorkloadKind::is_pubsub);
    pub(crate) const PROMISES: Subject = Subject::Work(|kind| {
        matches!(
            kind,
            WorkloadKind::Promises
                | WorkloadKind::Caches
                | WorkloadKind::Sessions
                | WorkloadKind::Namesakes
                | WorkloadKind::Successors
                | WorkloadKind::Members
                | WorkloadKind::Scans
                | CrossSlotTransactions
        )
    });
    pub(crate) const QUERIES: Subject = Subject::Work(|kind| kind == WorkloadKind::Queries);
    pub(crate) const LOCKS: Subject = Subject::Work(WorkloadKind::is_locking);
    pub(crate) const TOKENS: Subject = Subject::Work(|kind| kind == FencedLocks);
    pub(crate) const LIMITS: Subject = Subject::Work(|kind| kind == RateLimits);

    /// Whether the nodes or the simulated clients have it.
    pub fn is_in(self, scenario: &Scenario) -> bool {
        match self {
            Subject::Anything => true,
            Subject::Programs => false,
            Subject::Sites => !scenario.sites.is_empty(),
            Subject::Cluster => scenario.cluster.is_some(),
            _ => scenario.clients.iter().any(|group| self.is_about(&group.get_ref().work)),
        }
    }

    /// Whether clients with this work give a scenario the subject.
    pub(super) fn is_about(self, work: &Workload) -> bool {
        match self {
            Subject::Anything | Subject::Programs | Subject::Sites | Subject::Cluster => false,
            Subject::Users => work.own_user,
            Subject::Pipelines => work.is_pipelined(),
            Subject::OpenLoops => work.in_flight > 1 || work.open,
            Subject::AppendsAtProxy => appends_at_proxy(work),
            Subject::SeveralSlots => work.spans_slots(),
            Subject::Work(fits) => fits(work.kind),
            Subject::Reads(fits) => fits(work.kind) && work.reads > 0.0,
        }
    }

    /// What a scenario needs to have the subject.
    pub(crate) fn requirement(self) -> String {
        let clients = |fits: fn(WorkloadKind) -> bool| {
            let kinds = WorkloadKind::ALL.iter().copied().filter(|kind| fits(*kind));
            let names: Vec<&str> = kinds.map(|kind| kind.name_and_meaning().0).collect();
            match names.len() == WorkloadKind::ALL.len() {
                true => "[[clients]]".to_owned(),
                false => format!("clients with one of the workloads {}", names.join(", ")),
            }
        };
        match self {
            Subject::Anything => "nothing".to_owned(),
            Subject::Cluster => "a [cluster]".to_owned(),
            Subject::Programs => "a [[program]]".to_owned(),
            Subject::Sites => "a [[site]]".to_owned(),
            Subject::Users => "clients with `own_user`".to_owned(),
            Subject::Pipelines => "clients with `in_flight` and without `pool`".to_owned(),
            Subject::OpenLoops => "clients with `in_flight` or `open`".to_owned(),
            Subject::AppendsAtProxy => {
                "clients of appends or lists with `proxy` and without `in_flight`".to_owned()
            }
            Subject::SeveralSlots => {
                "clients with `across_shards`, or of transfers or cross-slot-transactions".to_owned()
            }
            Subject::Work(fits) => clients(fits),
            Subject::Reads(fits) => format!("{}, and `reads` above 0", clients(fits)),
        }
    }
}
