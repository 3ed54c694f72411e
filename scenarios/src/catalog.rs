//! The built-in scenarios, and loading a scenario by name or path.

use std::path::Path;
use std::sync::OnceLock;

use squall_runner::measures::lack_of_program;
use squall_runner::rules::SquallRules;
use squall_runner::run::rehearsal::Rehearsal;
use squall_runner::run::worker_pool::StopSignal;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::programs::{Additions, shell_word};
use squall_scenario_format::scenario_error::{ScenarioError, closest_name};

use crate::generate::own_setup::invent_faults;
use crate::generate::portable::{self, Layout, Servers};
use crate::generate::{
    add_shared_draws, backup_swarm, cluster_group_swarm, cluster_swarm, file_handling, group_stories,
    group_swarm, loss_age, managed_swarm, past, power_cut_swarm, procedure_swarm, proxy_swarm, query_swarm,
    sentinel_swarm, shard_swarm, site_swarm, swarm, with_random_faults,
};
use crate::report::recording::Recording;

/// A built-in scenario.
#[derive(Clone, Copy, Debug)]
pub struct BuiltinScenario {
    pub name: &'static str,
    pub text: &'static str,
}

macro_rules! entries {
    ($($name:literal),* $(,)?) => {
        &[$(BuiltinScenario { name: $name, text: include_str!(concat!("../files/", $name, ".toml")) }),*]
    };
}

/// In the order of `squall list`.
pub const BUILTIN_SCENARIOS: &[BuiltinScenario] = entries![
    "primary-partition",
    "primary-crash",
    "replica-lag",
    "replica-falls-behind",
    "full-sync-loop",
    "retry-storm",
    "group-answers-a-stream",
    "half-close-behind-a-slow-read",
    "backlog-overflow",
    "crash-during-full-sync",
    "chained-replicas",
    "drawn-faults",
    "io-threads",
    "rounds",
    "threads-after-a-promotion",
    "group-primary-partition",
    "cluster-of-groups",
    "split-brain-transactions",
    "group-transactions",
    "cluster-group-transactions",
    "transfers-across-shards",
    "memcached-cas",
    "all-primaries-fail-together",
    "cluster-group-leaders-in-a-split-bus",
    "managed-cluster-converts-to-groups",
    "managed-cluster-grows-and-shrinks",
    "managed-groups-change-their-addresses",
    "managed-cluster-is-founded-once",
    "managed-founder-is-away",
    "managed-seed-is-drained-early",
    "managed-machines-fail-in-turn",
    "managed-nodes-are-away",
    "managed-node-returns-too-late",
    "managed-forgotten-primary-returns-first",
    "managed-group-loses-its-majority",
    "managed-seed-was-forgotten",
    "managed-only-copy-is-away",
    "managed-strangers-stay-out",
    "managed-drain-has-to-wait",
    "managed-drain-needs-a-copy",
    "managed-target-loses-a-copy",
    "managed-drain-beside-a-silent-node",
    "managed-order-comes-late",
    "managed-huge-key",
    "managed-partial-mesh",
    "managed-power-cut-with-a-new-disk",
    "managed-seeds-return-empty",
    "managed-most-primaries-return-empty",
    "managed-successor-returns-empty",
    "managed-last-copy-is-overdue",
    "managed-groups-return-empty",
    "managed-full-cache-shrinks",
    "managed-one-of-two-drains-is-cancelled",
    "group-uncommitted-tail",
    "group-rewind-in-another-database",
    "group-long-tail-against-a-later-term",
    "group-replica-reads",
    "group-deposed-primary",
    "group-busy-primary",
    "group-busy-for-too-long",
    "group-busy-primary-is-cut-off",
    "group-busy-with-its-dataset",
    "cluster-busy-primary",
    "cluster-busy-with-its-dataset",
    "cluster-primary-is-replaced-during-a-script",
    "cluster-of-busy-groups",
    "group-power-loss",
    "default-group-is-killed",
    "default-group-loses-power",
    "group-member-from-an-older-copy",
    "second-server-in-the-directory",
    "log-is-switched-on-and-off",
    "snapshot-is-copied-into-place",
    "cache-keeps-discarded-writes",
    "log-is-removed-under-its-server",
    "group-restart-from-an-old-snapshot",
    "group-renumbered-member",
    "group-member-without-a-vote-stands",
    "group-hand-overs-on-slow-disks",
    "group-slow-votes",
    "group-recovers-on-slow-disks",
    "group-founders-start-empty",
    "group-line-names-a-removed-member",
    "group-moves-to-other-addresses",
    "group-failover-to-a-newcomer",
    "group-removal-of-a-needed-member",
    "group-recovery-meets-a-live-majority",
    "group-member-with-a-wrong-password",
    "group-with-full-disks",
    "group-hand-over-with-slow-syncs",
    "group-cold-reads-beside-a-writer",
    "group-subscriber-on-the-losing-side",
    "group-primary-is-suspended",
    "cluster-group-member-without-its-disk",
    "failover-loses-everything",
    "isolated-leader-removes-a-node",
    "empty-after-restart",
    "stale-reads-with-pauses",
    "leaderless-in-a-healthy-cluster",
    "split-brain-under-mixed-faults",
    "gap-between-snapshot-and-log",
    "promote-a-node-that-is-not-voting",
    "node-id-reuse",
    "removing-the-leader",
    "consumers-through-a-failover",
    "sentinel-failover",
    "sentinel-slow-votes",
    "sentinel-primary-returns-empty",
    "sentinel-primary-returns-with-an-old-snapshot",
    "sentinel-servers-restart-with-old-roles",
    "sentinel-former-primary-returns-empty",
    "sentinel-power-cut-with-a-new-disk",
    "sentinel-chooses-a-second-primary",
    "sentinel-promotion-arrives-late",
    "sentinel-primary-forgets-its-promotion",
    "sentinel-circle-with-a-restarting-replica",
    "sentinels-reach-only-the-former-primary",
    "sentinel-empty-primary-waits-for-the-users",
    "sentinel-passes-over-a-copy-of-an-empty-primary",
    "sentinels-and-their-primary-forget-a-failover",
    "sentinels-return-to-a-healthy-primary",
    "sentinels-stop-cleanly",
    "sentinels-are-replaced-like-pods",
    "only-a-replica-of-priority-zero-has-the-data",
    "empty-former-primary-beside-priority-zero",
    "everything-restarts-from-its-template",
    "replica-returns-late-with-more-writes",
    "power-cut-with-a-write-at-a-replica",
    "upgrade-keeps-the-roles",
    "sentinel-upgrade-keeps-the-roles",
    "sentinel-keeps-a-restore",
    "crash-after-a-clean-restart",
    "failover-target-dies-before-it-answers",
    "replica-dies-with-the-last-copy",
    "primary-loads-for-longer-than-it-waits",
    "repeated-replicaof",
    "sentinels-lose-their-files",
    "sentinels-forget-that-they-replaced-an-empty-primary",
    "second-primary-after-a-failback",
    "successor-loses-its-disk",
    "rewound-replica-crashes",
    "replica-behind-a-mistaken-promotion",
    "edit-from-before-a-promotion",
    "idle-chain-with-a-short-timeout",
    "fullresync-offset-too-new",
    "half-command-in-the-backlog",
    "multi-without-exec-when-demoted-inside-a-transaction",
    "restart-forgets-database-or-history",
    "meaningful-offset",
    "newline-keepalive-eats-a-star",
    "paused-replica-advances-its-offset",
    "one-big-value-makes-a-partial-sync-loop",
    "full-sync-loop-by-buffer-limit",
    "primary-reborn-empty",
    "offset-inferred-from-the-log",
    "crashed-primary-needs-no-full-sync",
    "restarting-cluster-replica-thinks-it-is-primary",
    "partition-loses-56-percent",
    "two-leaders-in-two-epochs",
    "sentinel-votes-not-persisted",
    "address-reuse-crosses-groups",
    "stale-replica-promoted",
    "cold-start-disagreement",
    "operator-failover-loses-ten-seconds",
    "tilt",
    "sentinel-cannot-write-the-configuration",
    "wait-and-waitaof-answer-wrongly",
    "silent-master-treated-as-full-sync",
    "notification-effects-before-the-cause",
    "failover-command-bounces-clients",
    "dragonfly-omitted-writes-in-full-sync",
    "dragonfly-counts-records-it-did-not-run",
    "dragonfly-takeover-gap",
    "dragonfly-full-sync-deadlock",
    "keydb-deleted-keys-return",
    "keydb-counters-and-lww-diverge",
    "never-synced-replica-is-the-only-candidate",
    "replica-loses-both-copies-during-full-sync",
    "eviction-feeds-itself",
    "script-replayed-instead-of-effects",
    "hash-field-ttl-propagates-ghosts",
    "reply-before-fsync",
    "log-trusted-after-a-failed-sync",
    "last-second-never-synced",
    "rename-is-not-durable",
    "half-transaction-at-the-tail",
    "manifest-names-a-log-without-its-base",
    "no-space-found-only-at-close",
    "sync-hangs-during-a-save",
    "reload-after-a-failed-save",
    "full-disk-at-a-replica",
    "full-disk-in-a-group",
    "group-primary-with-a-hanging-disk",
    "full-disk-at-a-site",
    "full-disk-in-a-cluster",
    "garbage-tail-blocks-start",
    "appendonly-on-with-no-log-and-slaveof-self",
    "cluster-failover",
    "cluster-split-votes",
    "cluster-minority",
    "cluster-splits-into-equal-halves",
    "cluster-one-way",
    "cluster-epoch-collision",
    "cluster-successor-is-not-heard",
    "cluster-replica-migration",
    "cluster-migration-crashes",
    "setslot-while-a-replica-stands-still",
    "cluster-rolling-restart",
    "cluster-rolling-update-without-disks",
    "cluster-slow-votes",
    "cluster-one-slow-voter",
    "cluster-primary-returns-empty",
    "shard-restarts-with-an-empty-log",
    "every-address-changes",
    "reset-replica-returns",
    "replica-has-a-key-of-another-type",
    "indexes-through-failovers",
    "indexes-while-slots-move",
    "shared-settings-reach-every-node",
    "primary-loses-its-users",
    "proxy-handovers-are-pauses",
    "proxy-reads-at-replicas",
    "proxy-repeats-no-write",
    "proxy-while-slots-move",
    "proxy-subscriber-behind-a-silent-link",
    "proxy-setting-reaches-an-empty-primary",
    "cluster-half-dies",
    "cluster-drawn-faults",
    "replicaof-cycle-by-replica-ping",
    "stale-pong-undoes-failover",
    "stale-inbound-ping-makes-empty-primary",
    "two-primaries-one-shard",
    "epoch-bumped-then-died",
    "same-epoch-split-vote",
    "second-failover-inherits-old-timer",
    "two-winners-in-successive-epochs",
    "shard-id-updated-too-early",
    "never-synced-replica-in-a-cluster",
    "collision-bump-hides-a-migrated-slot",
    "setslot-node-without-importing",
    "importer-dies-before-telling-anyone",
    "atomic-migration-stream-corrupt-under-writes",
    "source-fails-half-migrated",
    "source-fails-before-trimming",
    "target-fails-within-a-large-key",
    "migration-to-a-slow-disk",
    "groups-with-snapshots-lose-power-in-a-migration",
    "cluster-client-falls-silent",
    "old-snapshot-against-newer-nodes-conf",
    "two-clusters-merge-by-address-reuse",
    "corrupt-node-id-spreads",
    "forgotten-node-comes-back",
    "forget-before-the-election",
    "whole-cluster-restart-on-new-addresses",
    "address-learned-by-gossip-not-used-by-replication",
    "two-node-ids-at-one-address",
    "reports-expire-before-quorum",
    "replica-knows-fail-first",
    "link-down-clock-never-reset",
    "vote-sent-before-it-is-durable",
    "nodes-conf-torn-or-unwritable",
    "clients-stay-paused-after-handover",
    "duplicate-failover-orders",
    "exactly-half-is-not-a-majority",
    "rebooted-primary-serves-stale-clients",
    "bus-link-buffer-blow-up",
    "big-key-migrate-triggers-failover",
    "replica-migration-misfires",
    "stale-my-primary-failed-flag",
    "sharded-pubsub-subscriber-left-behind",
    "acknowledged-then-crashed",
    "minority-primary-keeps-accepting",
    "wait-is-not-consensus",
    "stale-and-backward-replica-reads",
    "lock-lost-on-failover",
    "full-coverage-outage",
    "full-coverage-not-required",
    "replica-clock-ahead",
    "publish-is-at-most-once",
    "primary-back-from-an-old-snapshot",
    "last-slots-given-away",
    "one-deaf-path-after-a-hand-over",
    "roles-changed-and-slots-did-not",
    "siblings-that-do-not-hear-each-other",
    "unsynced-replica-with-a-large-offset",
    "site-counters-through-a-restart",
    "site-values-change-places",
    "site-partition-heals",
    "site-slow-link",
    "site-deleted-keys-stay-deleted",
    "site-deletes-go-in-circles",
    "site-numbers-used-twice",
    "site-away-longer-than-memory",
    "site-busiest-is-cut-off",
    "site-edits-fill-the-limit",
    "site-edits-outrun-slow-links",
    "site-paused-while-edits-fill-the-limit",
    "site-both-logs-overflow",
    "site-late-clock-changes-a-key",
    "site-copy-beside-a-far-site",
    "site-joins-over-a-narrow-link",
    "site-restored-from-a-backup",
    "site-old-primary-returns",
    "site-session-is-prolonged-elsewhere",
    "site-dataset-with-gaps",
    "site-three-wait-in-a-circle",
    "site-small-log-behind-a-slow-link",
    "site-small-log-between-distant-sites",
    "site-report-overtakes",
    "site-remove-in-three-steps",
    "site-stream-entries",
    "site-list-order",
    "site-edits-meet",
    "site-floats-and-functions",
    "site-flush-during-a-copy",
    "site-log-fills-the-disk",
    "site-out-of-memory",
    "site-cache-evicts-alone",
    "site-regains-lost-fields",
    "site-clock-an-hour-ahead",
    "site-increment-of-a-deleted-value",
];

/// A scenario that is another one with each seed.
#[derive(Debug)]
pub struct GeneratedScenario {
    pub name: &'static str,
    pub title: &'static str,
    pub is_clustered: bool,
    draw: fn(u64) -> Scenario,
}

/// In the order of `squall list`.
pub const GENERATED_SCENARIOS: &[GeneratedScenario] = &[
    GeneratedScenario {
        name: "swarm",
        title: "Each seed generates nodes, configuration, links, clients, faults and failovers",
        is_clustered: false,
        draw: |seed| {
            file_handling::of_server(seed)
                .unwrap_or_else(|| past::instead_of(seed, loss_age::bounded(swarm::draw(seed))))
        },
    },
    GeneratedScenario {
        name: "cluster-swarm",
        title: "Each seed generates a cluster, its configuration, clients, faults, failovers and slot migrations",
        is_clustered: true,
        draw: |seed| loss_age::bounded(cluster_swarm::draw(seed)),
    },
    GeneratedScenario {
        name: GROUP_SWARM,
        title: "Each seed generates a group that elects its primary, its configuration, clients, faults and an operator's commands",
        is_clustered: false,
        draw: |seed| {
            group_stories::draw(seed)
                .or_else(|| file_handling::of_group(seed))
                .unwrap_or_else(|| group_swarm::draw(seed))
        },
    },
    GeneratedScenario {
        name: "cluster-group-swarm",
        title: "Each seed generates a cluster whose shards are groups, clients, faults, hand-overs and slot migrations",
        is_clustered: true,
        draw: cluster_group_swarm::draw,
    },
    GeneratedScenario {
        name: "managed-swarm",
        title: "Each seed generates a cluster that runs itself, nodes that come and go, clients and faults",
        is_clustered: true,
        draw: |seed| loss_age::bounded(managed_swarm::draw(seed)),
    },
    GeneratedScenario {
        name: "power-cut-swarm",
        title: "Each seed generates a cluster, its persistence, a move of slots or copies, and a power cut of all nodes",
        is_clustered: true,
        draw: power_cut_swarm::draw,
    },
    GeneratedScenario {
        name: "query-swarm",
        title: "Each seed generates a cluster with queries at proxy-port, handovers, slot migrations and rolling restarts",
        is_clustered: true,
        draw: query_swarm::draw,
    },
    GeneratedScenario {
        name: "sentinel-swarm",
        title: "Each seed generates a primary with replicas and sentinels, clients, faults and failovers",
        is_clustered: false,
        draw: |seed| past::instead_of(seed, loss_age::bounded(sentinel_swarm::draw(seed))),
    },
    GeneratedScenario {
        name: "procedure-swarm",
        title: "Each seed generates a set-up, upgrades, promotions and restores, and restarts during and after them",
        is_clustered: false,
        draw: procedure_swarm::draw,
    },
    GeneratedScenario {
        name: "proxy-swarm",
        title: "Each seed generates a group, a cluster or a primary with sentinels, and plain clients at proxy-port",
        is_clustered: true,
        draw: |seed| loss_age::bounded(proxy_swarm::draw(seed)),
    },
    GeneratedScenario {
        name: "shard-swarm",
        title: "Each seed generates servers with `shards`, alone, with replicas or in a cluster, clients and faults",
        is_clustered: false,
        draw: shard_swarm::draw,
    },
    GeneratedScenario {
        name: "backup-swarm",
        title: "Each seed generates servers, their backups and restores, faults, and an object store that fails",
        is_clustered: false,
        draw: backup_swarm::draw,
    },
    GeneratedScenario {
        name: SITE_SWARM,
        title: "Each seed generates sites, their clients, faults, failovers and losses",
        is_clustered: false,
        draw: site_swarm::draw,
    },
];

pub const GROUP_SWARM: &str = "group-swarm";
pub const SITE_SWARM: &str = "site-swarm";

/// Where the scenario of a seed comes from.
pub enum Source {
    File(Box<LoadedScenario>),
    Generated(&'static GeneratedScenario),
    /// A swarm for the servers of `--server`, which draws only what they can do and promise.
    Portable(&'static GeneratedScenario, Layout, Box<Servers>),
    /// Another source, with the programs and servers of the command line. If faults are drawn for it, it is rehearsed
    /// once, before its first seed.
    Extended(Box<Source>, Additions, OnceLock<Rehearsal>),
}

/// A scenario with its name: that of a built-in one, or the path of a file.
#[derive(Clone)]
pub struct LoadedScenario {
    pub name: String,
    pub text: String,
    pub scenario: Scenario,
    /// If the scenario was read from a page or a saved folder: the run that it is about.
    pub recording: Option<Recording>,
}

impl GeneratedScenario {
    /// A swarm expects the same of all its seeds, also of those whose links or faults leave a checker nothing to judge.
    /// Its summary counts these seeds for each measure.
    fn scenario_for(&self, seed: u64) -> Scenario {
        Scenario { allow_unjudged: true, ..(self.draw)(seed) }
    }
}

impl LoadedScenario {
    /// A scenario for each variant; empty if the file has none.
    pub fn variants(&self) -> Result<Vec<LoadedScenario>, ScenarioError> {
        self.scenario.variant_names().into_iter().map(|name| self.variant(name)).collect()
    }

    /// Writes down the date that the user's certificates need, so that a page has it. A recorded run keeps its date.
    fn with_date(mut self) -> LoadedScenario {
        if let Some(date) = self.scenario.date_for_certificates().filter(|_| self.recording.is_none()) {
            self.text = format!("date = \"{date}\"\n{}", self.text);
            self.scenario.date = Some(date);
        }
        self
    }

    fn with(
        &self,
        additions: &Additions,
        rehearsal: &Rehearsal,
        seed: u64,
    ) -> Result<LoadedScenario, ScenarioError> {
        let mut changed = self.scenario.clone();
        changed.add(additions);
        if additions.invents_faults {
            invent_faults(&mut changed, rehearsal, seed);
        }
        let text = changed.to_toml(&SquallRules);
        let read = Scenario::read(&self.name, &text, &SquallRules)
            .map_err(|error| ScenarioError { line: 0, ..error })?;
        let scenario = Scenario { options: additions.options(), ..read };
        Ok(LoadedScenario { name: self.name.clone(), text, scenario, recording: self.recording.clone() })
    }

    fn variant(&self, name: &str) -> Result<LoadedScenario, ScenarioError> {
        let (text, scenario) = self.scenario.variant(&self.name, &self.text, name, &SquallRules)?;
        Ok(LoadedScenario { name: format!("{}#{name}", self.name), text, scenario, recording: None })
    }
}

/// Finds the generated scenario, built-in scenario or file that `name` refers to.
pub fn find_source(name: &str) -> Result<Source, ScenarioError> {
    match GENERATED_SCENARIOS.iter().find(|scenario| scenario.name == name) {
        Some(generated) => Ok(Source::Generated(generated)),
        None => load(name).map(|found| Source::File(Box::new(found))),
    }
}

impl Source {
    /// Fails if the scenario is invalid with these additions.
    pub fn with(self, additions: Additions) -> Result<Source, ScenarioError> {
        let name = self.name().to_owned();
        let refuse = |message| ScenarioError { file: name.clone(), line: 0, message, suggestion: None };
        let without_exec = self.file().filter(|_| additions.programs.is_empty());
        if let Some(message) = without_exec.and_then(|found| lack_of_program(&found.scenario)) {
            return Err(refuse(message));
        }
        if additions == Additions::default() {
            return Ok(self);
        }
        if self.file().is_none() && additions.programs.iter().any(|(zone, _)| zone.is_some()) {
            let message = "its zones differ from seed to seed, so --exec-in cannot name one".to_owned();
            return Err(refuse(message));
        }
        let source = match self {
            Source::Generated(generated) if !additions.binaries.is_empty() => {
                let layout = Layout::of_swarm(generated.name).map_err(refuse)?;
                let servers = Servers::ask(&additions.binaries).map_err(refuse)?;
                Source::Portable(generated, layout, Box::new(servers))
            }
            other => other,
        };
        source.without_random_faults(1).with(&additions, &Rehearsal::default(), 1)?;
        Ok(Source::Extended(Box::new(source), additions, OnceLock::new()))
    }

    /// Whether each seed draws faults for a set-up, as `--random-faults` asks.
    pub fn draws_faults(&self) -> bool {
        matches!(self, Source::Extended(_, additions, _) if additions.invents_faults)
    }

    /// Whether it is a swarm for the servers of `--server`.
    pub fn is_portable(&self) -> bool {
        matches!(self, Source::Extended(source, ..) if matches!(**source, Source::Portable(..)))
    }

    /// Plays the rehearsal that drawn faults need, unless that has been done. After a cancelled one, no seed may run.
    pub(crate) fn rehearse(&self, cancel: Option<StopSignal>) -> Option<&Rehearsal> {
        let Source::Extended(source, additions, rehearsal) = self else { return None };
        // The set-up of a swarm differs from seed to seed.
        let found = source.file().filter(|_| additions.invents_faults)?;
        Some(rehearsal.get_or_init(|| {
            let without_faults = Additions { invents_faults: false, ..additions.clone() };
            match found.clone().with_date().with(&without_faults, &Rehearsal::default(), 1) {
                Ok(calm) => Rehearsal::of(&calm.scenario, cancel),
                Err(_) => Rehearsal::default(),
            }
        }))
    }

    /// The share that has to be judged, which is the same in all seeds.
    pub(crate) fn min_judged_percent(&self) -> u8 {
        match self {
            Source::File(found) => found.scenario.min_judged_percent(),
            Source::Generated(_) | Source::Portable(..) => Scenario::default().min_judged_percent(),
            Source::Extended(source, additions, _) => {
                additions.min_judged.unwrap_or_else(|| source.min_judged_percent())
            }
        }
    }

    /// The command that runs a seed.
    pub fn replay_command(&self, seed: u64) -> String {
        let options =
            if let Source::Extended(_, additions, _) = self { additions.options() } else { String::new() };
        format!("squall run {}{options} --seed {seed}", shell_word(self.name()))
    }

    pub fn name(&self) -> &str {
        match self {
            Source::File(found) => &found.name,
            Source::Generated(generated) | Source::Portable(generated, ..) => generated.name,
            Source::Extended(source, ..) => source.name(),
        }
    }

    pub fn file(&self) -> Option<&LoadedScenario> {
        match self {
            Source::File(found) => Some(found),
            Source::Generated(_) | Source::Portable(..) => None,
            Source::Extended(source, ..) => source.file(),
        }
    }

    pub fn recording(&self) -> Option<&Recording> {
        self.file()?.recording.as_ref()
    }

    /// The seed that was asked for, or else that of the recorded run, or that of the file.
    pub fn seed_or_own(&self, asked: Option<u64>) -> u64 {
        asked.or_else(|| self.recording()?.seed).or_else(|| self.file()?.scenario.seed).unwrap_or(1)
    }

    /// The scenario, if it is a file of the user's, and neither built in nor generated.
    pub fn own_file(&self) -> Option<&LoadedScenario> {
        self.file().filter(|found| BUILTIN_SCENARIOS.iter().all(|entry| entry.name != found.name))
    }

    /// Whether it is a file of the user's in which nothing happens.
    pub fn lacks_faults(&self) -> bool {
        self.own_file().is_some_and(|LoadedScenario { scenario, .. }| {
            scenario.faults.is_empty()
                && scenario.aims.is_empty()
                && scenario.random_faults.is_none()
                && scenario.operator.is_empty()
        })
    }

    /// Whether the scenario has a cluster.
    pub fn is_clustered(&self) -> bool {
        match self {
            Source::File(found) => found.scenario.cluster.is_some(),
            Source::Generated(generated) | Source::Portable(generated, ..) => generated.is_clustered,
            Source::Extended(source, ..) => source.is_clustered(),
        }
    }

    /// The scenario for this seed, with its random faults. The text keeps `[random_faults]` in their place.
    pub fn scenario_for(&self, seed: u64) -> LoadedScenario {
        let found = self.without_random_faults(seed);
        LoadedScenario { scenario: with_random_faults(&found.scenario, seed).into_owned(), ..found }
    }

    /// Random faults are drawn last, because the additions decide which of them apply.
    fn without_random_faults(&self, seed: u64) -> LoadedScenario {
        match self {
            Source::File(found) => (**found).clone().with_date(),
            Source::Extended(source, additions, _) => {
                let mut found = source.without_random_faults(seed);
                if source.file().is_none() && additions.never_worse_than.is_some() {
                    // The comparison must not excuse nodes that the swarm expects to recover by themselves.
                    found.scenario.recovery.unconditional = found.scenario.recovery.like.is_none();
                }
                let unknown = Rehearsal::default();
                let rehearsal = self.rehearse(None).unwrap_or(&unknown);
                found.with(additions, rehearsal, seed).expect("the additions have been checked").with_date()
            }
            // Its additions write the text.
            Source::Portable(generated, layout, servers) => LoadedScenario {
                name: generated.name.to_owned(),
                text: String::new(),
                scenario: portable::draw(*layout, seed, servers),
                recording: None,
            },
            Source::Generated(generated) => {
                let mut scenario = generated.scenario_for(seed);
                add_shared_draws(seed, &mut scenario);
                LoadedScenario {
                    name: generated.name.to_owned(),
                    text: scenario.to_toml(&SquallRules),
                    scenario,
                    recording: None,
                }
            }
        }
    }
}

/// Loads the built-in scenario `name`, or the file, page or saved folder at that path. `NAME#VARIANT` is one variant.
pub fn load(name: &str) -> Result<LoadedScenario, ScenarioError> {
    if let Some((whole, variant)) = name.rsplit_once('#').filter(|_| !Path::new(name).exists()) {
        return load(whole)?.variant(variant);
    }
    let (file, text, recording) = match BUILTIN_SCENARIOS.iter().find(|entry| entry.name == name) {
        Some(entry) => (format!("{name}.toml"), entry.text.to_owned(), None),
        None if Recording::is_at(name) => {
            let refuse =
                |message| ScenarioError { file: name.to_owned(), line: 0, message, suggestion: None };
            let (text, recording) = Recording::read(Path::new(name)).map_err(refuse)?;
            (name.to_owned(), text, Some(recording))
        }
        None => (name.to_owned(), read_file(name)?, None),
    };
    let scenario = Scenario::read(&file, &text, &SquallRules)?;
    Ok(LoadedScenario { name: name.to_owned(), text, scenario, recording })
}

#[allow(clippy::disallowed_methods, reason = "the file of a scenario is read before any world begins")]
fn read_file(path: &str) -> Result<String, ScenarioError> {
    let refuse =
        |message: String, suggestion| ScenarioError { file: path.to_owned(), line: 0, message, suggestion };
    if !path.ends_with(".toml") && !path.contains('/') {
        let generated = GENERATED_SCENARIOS.iter().map(|scenario| scenario.name);
        let suggestion =
            closest_name(path, BUILTIN_SCENARIOS.iter().map(|entry| entry.name).chain(generated));
        return Err(refuse(
            "there is no scenario of this name; `squall list` shows them".to_owned(),
            suggestion,
        ));
    }
    let bytes = std::fs::read(path).map_err(|error| refuse(error.to_string(), None))?;
    squall_base::text::decode_string(&bytes).map_err(|error| refuse(error.to_string(), None))
}
