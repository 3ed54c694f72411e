//! The excuses of a run. A checker that sees a violation, and lets it pass for a reason, counts it here under that
//! reason. The reports print the counts, because an excuse that is granted too freely hides bugs behind a passed run.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};

/// Defines [`Excuse`] together with its list, so that the tests which go through that list cannot miss one.
macro_rules! excuses {
    ($($excuse:ident: $name:literal, $meaning:literal;)*) => {
        /// A reason for which a checker lets a violation pass. Each needs a pair of runs in `tests/suite/calibration`: one in
        /// which it is granted, and a similar one that still fails.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum Excuse {
            $($excuse,)*
        }

        impl Excuse {
            pub const ALL: &[Excuse] = &[$(Excuse::$excuse,)*];

            /// The name in reports and in JSON, and a description of what is counted.
            pub fn name_and_meaning(self) -> (&'static str, &'static str) {
                match self {
                    $(Excuse::$excuse => ($name, $meaning),)*
                }
            }
        }
    };
}

excuses! {
    EvictedKey: "evicted-key", "losses of prolonged keys that a site had evicted";
    UnobservedEviction: "unobserved-eviction", "losses of prolonged keys while a real server evicted unknown keys";
    EvictingSite: "evicting-site", "nodes with other final data, at a site that has evicted keys";
    ReconciledKey: "reconciled-key", "lost writes, split pairs and broken promises of reconciled keys";
    ResentOperation: "resent-operation", "doubled or late effects of operations that a client sent again";
    UnansweredPop: "unanswered-pop", "missing jobs that a pop without a reply may have taken";
    EchoedMessage: "echoed-message", "messages out of order that were published before the subscription";
    EndingSubscription: "ending-subscription", "messages missed in the last half second of a subscription";
    Reconnecting: "reconnecting", "suspected nodes and missed messages while links were coming back";
    EarlyTimeout: "early-timeout", "timeouts without a fault that busy nodes or slow links explain";
    Backpressure: "backpressure", "late replies to writes that a site held back at its limit";
    StalledNode: "stalled-node", "elections after a node was busy for longer than its set-up tolerates";
    MemorySlack: "memory-slack", "samples of memory at most 256 kB above a limit";
    PingInFlight: "ping-in-flight", "replicas whose offset only PINGs kept from their primary's at the end";
    UnfaithfulDisk: "unfaithful-disk", "processes on a damaged or lying disk, which are compared with no others";
    LaterMember: "later-member", "claims of one slot under one epoch, by a node that was no initial member";
    LostDisk: "lost-disk", "copies of a shard that went with a node's disk";
    AbandonedMember: "abandoned-member", "copies of a shard that went with a failed or forgotten member";
    LateCopy: "late-copy", "steps whose new copy of a shard was seen up to 200 ms late";
    UnevenData: "uneven-data", "slots moved beyond the limit, from a large dataset to a smaller one";
    CancelledDrain: "cancelled-drain", "slots moved beyond the limit because a cancelled drain was undone";
    DissolvingShard: "dissolving-shard", "steps that left too few copies in the last 200 ms of a shard";
    UnjudgedMove: "unjudged-move", "slots moved while a cluster was founded, or while no shard came or went";
    UncomparedKey: "uncompared-key", "keys of replicas that could be compared with the primary's only in part";
    AbandonedWrite: "abandoned-write", "writes that the operator gave up with a restore or a demotion";
    OverruledWrite: "overruled-write", "writes of a recovered group that a live majority overruled, which are still in its log";
    UnrecoveredWrite: "unrecovered-write", "writes that only the members had which GROUP RECOVER gave up while they had no primary";
    DiscardedWrite: "discarded-write", "writes that a server discarded in a sync while it had no room for a copy, or no duty to keep one";
    RemovedFile: "removed-file", "writes that went with a disk, or with files that the operator removed or replaced";
    DamagedFile: "damaged-file", "writes that left the files of a disk which had failed, lied or changed data";
    DeletedKey: "deleted-key", "writes that left the files after their key was deleted, overwritten or evicted";
    StalledHandover: "stalled-handover", "planned failovers that the operator had to finish with a promotion";
    StandbyConsumer: "standby-consumer", "consumers and loops that stopped while another program took their place";
    RottenStore: "rotten-store", "restores that were refused as damaged after an object had rotted";
    ArchivedObject: "archived-object", "backups that can be restored only after objects are retrieved";
    ReplacedPrimary: "replaced-primary", "backups that are passed over because a promotion gave up their writes";
    UnconfirmedBackup: "unconfirmed-backup", "damaged backups that had never reported success";
    OvertakenBackup: "overtaken-backup", "backups that a later one's retention had removed when they reported success";
    UncomparedBackup: "uncompared-backup", "backups of a cluster that restore, but whose data was not compared";
}

/// How often each excuse was granted in one run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Excuses {
    /// An excuse that was never granted has no entry.
    counts: BTreeMap<Excuse, u64>,
}

impl Excuses {
    /// Counts `count` violations that pass for this reason.
    pub fn grant(&mut self, excuse: Excuse, count: usize) {
        if count > 0 {
            *self.counts.entry(excuse).or_default() += count as u64;
        }
    }

    /// Adds the excuses that another checker of the same run has granted.
    pub(crate) fn join(&mut self, other: &Excuses) {
        for (excuse, count) in &other.counts {
            *self.counts.entry(*excuse).or_default() += count;
        }
    }

    pub fn count(&self, excuse: Excuse) -> u64 {
        self.counts.get(&excuse).copied().unwrap_or(0)
    }

    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// The rows for the summary of a run, one for each reason.
    pub fn summary_rows(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.counts.iter().enumerate().map(|(row, (excuse, count))| {
            let (name, meaning) = excuse.name_and_meaning();
            (label(row), format!("{count} {name}: {meaning}"))
        })
    }

    pub fn to_json(&self) -> Value {
        self.counts.iter().map(|(excuse, count)| (excuse.name_and_meaning().0, *count)).collect()
    }
}

/// The excuses of many seeds.
#[derive(Clone, Debug, Default)]
pub struct ExcuseTotals {
    totals: BTreeMap<Excuse, Total>,
}

#[derive(Clone, Debug)]
struct Total {
    count: u64,
    /// The number of seeds that needed the excuse.
    seeds: u64,
    /// The lowest of those seeds, so that the result does not depend on the order in which parallel runs end.
    first_seed: u64,
}

impl ExcuseTotals {
    pub fn add(&mut self, seed: u64, excuses: &Excuses) {
        for (excuse, count) in &excuses.counts {
            let total = self.totals.entry(*excuse).or_insert(Total { count: 0, seeds: 0, first_seed: seed });
            total.count += count;
            total.seeds += 1;
            total.first_seed = total.first_seed.min(seed);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.totals.is_empty()
    }

    pub fn to_json(&self) -> Value {
        let entries = self.totals.iter().map(|(excuse, Total { count, seeds, first_seed })| {
            (excuse.name_and_meaning().0, json!({ "count": count, "seeds": seeds, "first_seed": first_seed }))
        });
        entries.collect()
    }
}

impl fmt::Display for ExcuseTotals {
    /// Writes one line for each reason, and nothing if no seed needed an excuse.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (row, (excuse, Total { count, seeds, first_seed })) in self.totals.iter().enumerate() {
            let (name, meaning) = excuse.name_and_meaning();
            let place = match seeds {
                1 => format!("seed {first_seed}"),
                _ => format!("{seeds} seeds, first {first_seed}"),
            };
            writeln!(f, "  {:10} {count} {name} in {place}: {meaning}", label(row))?;
        }
        Ok(())
    }
}

/// Only the first row of a group has a label.
fn label(row: usize) -> &'static str {
    if row == 0 { "excuses" } else { "" }
}
