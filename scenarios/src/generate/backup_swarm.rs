//! Backups of a single server, of a primary with replicas, of a group or of a cluster, all to one object store. Seeds have
//! the same structure as in [`super::swarm`]: a family has the servers and clients, and its variants have the backups,
//! restores and faults. The datasets are small, because each second of each backup is restored and loaded.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::backups::{BackupJob, BackupStep, StoreRequest};
use squall_scenario_format::file::{
    ClientGroup, ClusterFormation, ClusterSpec, NodeSpec, OperatorStep, Order, Scenario, Setting,
};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Fault, FaultKind, FaultStep, Size, Span, Workload, WorkloadKind};

use super::faults::steps::{crash, one_of, power_loss, send_once, step};
use super::swarm::{draw_each, family_of, node, pick, promote_and_repoint, scenario_of_course, unspanned};

const HOUR_MS: i64 = 3_600_000;
const REQUESTS: [StoreRequest; 5] = [
    StoreRequest::Piece,
    StoreRequest::Index,
    StoreRequest::IndexRemoval,
    StoreRequest::Announcement,
    StoreRequest::PieceRemoval,
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Setup {
    Alone,
    Replicas,
    Group,
    Cluster,
}

/// What happens in a run, while it is drawn.
struct Course {
    rng: ChaCha8Rng,
    setup: Setup,
    names: Vec<String>,
    has_log: bool,
    lasting_ms: u64,
    /// The values of `--keep` that its jobs choose from.
    keeps: &'static [Option<&'static str>],
    backups: Vec<BackupStep>,
    faults: Vec<FaultStep>,
    orders: Vec<OperatorStep>,
}

/// Adds one kind of event to a run.
type Part = fn(&mut Course);

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    use Setup::{Alone, Cluster, Group, Replicas};
    let family = &mut seeded_rng(family_of(seed), "backup swarm shape", 0);
    let setup = *pick(
        family,
        &[Alone, Alone, Replicas, Replicas, Replicas, Replicas, Replicas, Replicas, Group, Cluster],
    );
    let cluster = ClusterSpec {
        primaries: 3,
        replicas: 1,
        spares: 0,
        formed: ClusterFormation::FromFiles,
        groups: false,
    };
    let names: Vec<String> = match setup {
        Alone => vec!["a".to_owned()],
        Replicas if chance(family, 0.7) => ["a", "b"].map(str::to_owned).into(),
        Replicas | Group => ["a", "b", "c"].map(str::to_owned).into(),
        Cluster => cluster.member_names(),
    };
    let has_log = setup == Group || chance(family, 0.9);
    let server = configuration(family, setup, has_log);
    let clients = clients(family, setup, &names);
    let encrypted_backups = chance(family, 0.3);

    let mut rng = seeded_rng(seed, "backup swarm course", 0);
    let lasting_ms = 6_000 + below(&mut rng, 8_000);
    let keeps = *pick(
        &mut rng,
        &[&[None][..], &[None, Some("1")], &[Some("1"), Some("2")], &[Some("3")], &[Some("30d")]],
    );
    let mut course = Course {
        rng,
        setup,
        names,
        has_log,
        lasting_ms,
        keeps,
        backups: Vec::new(),
        faults: Vec::new(),
        orders: Vec::new(),
    };
    course.draw();
    let Course { names, mut backups, mut faults, mut orders, .. } = course;
    backups.sort_by_key(|step| step.at);
    faults.sort_by_key(|step| step.at);
    orders.sort_by_key(|step| step.at);

    let spec = |name: &String| NodeSpec {
        replica_of: (setup == Replicas && name != "a").then(|| "a".to_owned()),
        ..node(name)
    };
    // Jobs that stall end within three seconds, and the operator gives the last orders after them.
    let lasting = Span::from_millis(lasting_ms + 3_500);
    let mut scenario = Scenario {
        server,
        cluster: (setup == Cluster).then_some(cluster),
        nodes: names.iter().filter(|_| setup != Cluster).map(spec).map(unspanned).collect(),
        backups: backups.into_iter().map(unspanned).collect(),
        encrypted_backups,
        ..scenario_of_course(seed, clients, faults, orders, lasting, Span::from_secs(90))
    };
    scenario.add_cluster_nodes();
    scenario
}

fn configuration(rng: &mut ChaCha8Rng, setup: Setup, has_log: bool) -> BTreeMap<String, Setting> {
    let text = |text: &str| Setting::Text(text.to_owned());
    let mut drawn = BTreeMap::from([("repl-diskless-sync-delay".to_owned(), Setting::Number(0))]);
    let usual =
        [("aof-timestamp-enabled", vec![Setting::Flag(true)]), ("aof-history-max-size", vec![text("1mb")])];
    draw_each(rng, &usual, 0.8, &mut drawn);
    let others = [
        ("appendfsync", vec![text("always"), text("no")]),
        ("auto-aof-rewrite-min-size", vec![text("2kb"), text("8kb")]),
        ("aof-use-rdb-preamble", vec![Setting::Flag(false)]),
        ("save", vec![text("2 1")]),
        ("hz", vec![Setting::Number(1)]),
    ];
    draw_each(rng, &others, 0.3, &mut drawn);
    let own = match setup {
        Setup::Group => vec![("group-members", "a:6379 b:6379 c:6379"), ("appendfsync", "always")],
        Setup::Cluster => vec![("cluster-node-timeout", "1500")],
        Setup::Alone | Setup::Replicas => Vec::new(),
    };
    let persistence = if has_log { ("appendonly", "yes") } else { ("save", "1 1") };
    drawn.extend(own.into_iter().chain([persistence]).map(|(name, value)| (name.to_owned(), text(value))));
    drawn
}

/// Each append leads to data that no server has had before. With the low rate, some seconds have no write.
fn clients(rng: &mut ChaCha8Rng, setup: Setup, names: &[String]) -> Vec<ClientGroup> {
    // In a cluster, writes have to fall between the moments at which a backup reaches the shards.
    let rates = if setup == Setup::Cluster { [4.0, 25.0, 25.0] } else { [0.7, 4.0, 12.0] };
    let rate = *pick(rng, &rates);
    let group = |name: &str, kind| {
        let work = Workload {
            rate,
            reads: 0.0,
            keys: 6,
            value: Size(0),
            ..Workload::on_nodes(kind, names.to_vec(), 500)
        };
        ClientGroup { name: name.to_owned(), count: 1, work }
    };
    let mut groups = vec![group("w", WorkloadKind::Appends)];
    if chance(rng, 0.4) {
        groups.push(group("t", WorkloadKind::Transactions));
    }
    groups
}

/// A backup that is neither killed nor stalled.
fn plain_backup(node: &str, keep: Option<String>) -> BackupJob {
    BackupJob::BackUp { node: node.to_owned(), keep, killed_at: None, stalls_at: None }
}

impl Course {
    fn draw(&mut self) {
        for _ in 0..2 + below(&mut self.rng, 5) {
            self.backup();
        }
        let is_replicated = self.setup == Setup::Replicas;
        let is_cluster = self.setup == Setup::Cluster;
        let parts: [(f64, Part); 24] = [
            (if is_cluster || !self.has_log { 0.0 } else { 0.35 }, Course::followers),
            (if is_cluster { 0.0 } else { 0.25 }, Course::race_with_retention),
            (if is_replicated { 0.35 } else { 0.0 }, Course::stale_replica),
            (if is_replicated { 0.4 } else { 0.0 }, Course::failover),
            (if is_replicated || self.setup == Setup::Alone { 0.3 } else { 0.0 }, Course::restore),
            (if is_cluster { 0.0 } else { 0.15 }, Course::backup_command),
            (
                if is_cluster || self.setup == Setup::Group { 0.0 } else { 0.15 },
                Course::change_of_persistence,
            ),
            (0.6, Course::rewrites),
            (0.5, Course::failing_machines),
            (0.3, Course::wrong_clock),
            (0.4, Course::bad_store),
            (0.15, Course::rot),
            (0.3, |course| course.job_sometime(BackupJob::ForeignObjects)),
            (0.3, |course| course.job_sometime(BackupJob::Verify { stalls_at: None })),
            (if is_cluster || !self.has_log { 0.0 } else { 0.15 }, Course::log_is_cut_after_a_backup),
            (if is_cluster { 0.0 } else { 0.1 }, Course::retention_during_a_verification),
            (if is_replicated { 0.4 } else { 0.0 }, Course::cron_beside_a_dead_primary),
            (0.2, Course::maintenance),
            (0.15, Course::archive),
            (0.15, Course::slow_listings),
            (0.1, Course::write_once_store),
            (0.1, Course::read_only_store),
            (0.12, Course::full_store),
            (if is_cluster || !self.has_log { 0.0 } else { 0.05 }, Course::store_full_of_garbage),
        ];
        for (probability, part) in parts {
            if chance(&mut self.rng, probability) {
                part(self);
            }
        }
        if is_replicated {
            self.settle_roles();
        }
    }

    /// One backup, or two at once.
    fn backup(&mut self) {
        let at = self.time();
        for _ in 0..if chance(&mut self.rng, 0.25) { 2 } else { 1 } {
            let node = self.node();
            let keep = self.keep();
            let killed_at = chance(&mut self.rng, 0.15).then(|| *pick(&mut self.rng, &REQUESTS));
            let stalls_at = chance(&mut self.rng, 0.15).then(|| *pick(&mut self.rng, &REQUESTS));
            let job = match self.setup {
                Setup::Cluster => {
                    // Without a pause, the shards would begin their snapshots this far apart.
                    let delay = chance(&mut self.rng, 0.5).then_some(Span::from_millis(120));
                    BackupJob::BackUpCluster { node, keep, delay }
                }
                _ => BackupJob::BackUp { node, keep, killed_at, stalls_at },
            };
            let offset = below(&mut self.rng, 40);
            self.job(at + offset, job);
        }
    }

    fn followers(&mut self) {
        let count = 1 + below(&mut self.rng, self.names.len().min(2) as u64) as usize;
        for node in self.names.clone().into_iter().take(count) {
            let keep = self.keep();
            let at = below(&mut self.rng, 2_000);
            self.job(at, BackupJob::Follow { node, keep });
        }
    }

    /// A backup builds on pieces that another job's `--keep 1` makes garbage. One of the two is late at a decisive request.
    fn race_with_retention(&mut self) {
        let at = self.time().min(self.lasting_ms - 1_500);
        let builder = self.node();
        let remover = self.node();
        let late = *pick(&mut self.rng, &REQUESTS[1..]);
        let is_builder_late = late == StoreRequest::Index;
        let backup = |node: &String, keep: Option<&str>, is_late: bool| BackupJob::BackUp {
            node: node.clone(),
            keep: keep.map(str::to_owned),
            killed_at: None,
            stalls_at: is_late.then_some(late),
        };
        // The late job has to begin first, so that the other one runs while it stalls: the builder 300 ms before the
        // remover, or the remover 600 ms before the builder. The verification overlaps the remover.
        let builder_at = if is_builder_late { at + 300 } else { at + 1_200 };
        self.job(at, backup(&builder, None, false));
        self.job(builder_at, backup(&builder, None, is_builder_late));
        self.job(at + 600, backup(&remover, Some("1"), !is_builder_late));
        self.job(at + 630, BackupJob::Verify { stalls_at: None });
    }

    /// A verification has read the index of a backup, which another job removes before the pieces are read.
    fn retention_during_a_verification(&mut self) {
        let at = self.time().min(self.lasting_ms - 1_500);
        let node = self.node();
        self.job(at, plain_backup(&node, None));
        self.job(at + 200, BackupJob::Verify { stalls_at: Some(StoreRequest::PieceRead) });
        self.job(at + 1_500, plain_backup(&node, Some("1".to_owned())));
    }

    /// A loss of power takes the end of a log that a backup has already copied. The server writes something else there.
    fn log_is_cut_after_a_backup(&mut self) {
        let at = self.lasting_ms / 2 + self.time() / 4;
        let node = self.node();
        self.job(at, plain_backup(&node, None));
        self.job(at + 1_500, plain_backup(&node, None));
        // The power fails right after the first backup, before the next sync. The second backup finds the new end.
        self.fault(at + 100, 100, power_loss(&node));
    }

    /// A replica is cut off, and is backed up after its primary.
    fn stale_replica(&mut self) {
        let at = self.time() / 2;
        // The replica stays cut off until both backups are over.
        let lasting = self.lasting_ms + 3_000 - at;
        let replica = self.names.last().expect("there are nodes").clone();
        self.fault(at, lasting, Fault::Isolate { nodes: vec![replica.clone()] });
        for (node, at) in [("a".to_owned(), self.lasting_ms), (replica, self.lasting_ms + 500)] {
            let keep = self.keep();
            self.job(at, plain_backup(&node, keep));
        }
    }

    /// A replica is promoted. The old primary has crashed, is cut off or stands still, or is told at once.
    fn failover(&mut self) {
        let at = self.time();
        let node = "a".to_owned();
        let fault = match below(&mut self.rng, 5) {
            0 => Some(Fault::Crash { node }),
            1 => Some(Fault::Isolate { nodes: vec![node] }),
            2 => Some(Fault::Pause { node }),
            _ => None,
        };
        let told: Vec<&String> = self.names.iter().filter(|name| fault.is_none() || *name != "a").collect();
        promote_and_repoint(&mut self.orders, Span::from_millis(at + 200), "b", told);
        if let Some(fault) = fault {
            let lasting = 1_000 + below(&mut self.rng, self.lasting_ms + 2_000 - at);
            self.fault(at, lasting, fault);
        }
    }

    /// The first primary goes back to an earlier state, and is backed up again.
    fn restore(&mut self) {
        for _ in 0..1 + below(&mut self.rng, 2) {
            let at = self.lasting_ms / 3 + self.time() * 2 / 3;
            let back = chance(&mut self.rng, 0.8).then(|| Span::from_secs(2 + below(&mut self.rng, 3)));
            let rots = *pick(&mut self.rng, &["", "", "", "", "base", "incr", "manifest"]);
            // This backup makes sure that there is something to restore.
            self.job(at - 300, plain_backup("a", None));
            self.job(at, BackupJob::Restore { node: "a".to_owned(), back, rots: rots.to_owned() });
            let later = at + 500 + below(&mut self.rng, 2_000);
            self.job(later, plain_backup("a", None));
        }
    }

    fn backup_command(&mut self) {
        let node = self.node();
        self.job_sometime(BackupJob::BackupCommand { node });
    }

    /// A log or its times are switched off or on, while the configuration of the backups stays as it is.
    fn change_of_persistence(&mut self) {
        let node = self.node();
        let parameter = *pick(&mut self.rng, &["appendonly", "appendonly", "aof-timestamp-enabled"]);
        // A member of a group refuses to do without its log.
        let parameter = if self.setup == Setup::Group { "aof-timestamp-enabled" } else { parameter };
        let mut at = self.time() / 2;
        let values = if self.has_log { ["no", "yes"] } else { ["yes", "no"] };
        for value in &values[..1 + below(&mut self.rng, 2) as usize] {
            self.order(at, &node, &["CONFIG", "SET", parameter, value]);
            self.job(at + 1_500, plain_backup(&node, None));
            at += 2_000;
        }
    }

    fn rewrites(&mut self) {
        for _ in 0..1 + below(&mut self.rng, 4) {
            let at = self.time();
            let node = self.node();
            let command = *pick(&mut self.rng, &["BGREWRITEAOF", "BGREWRITEAOF", "BGREWRITEAOF", "BGSAVE"]);
            self.order(at, &node, &[command]);
        }
    }

    fn failing_machines(&mut self) {
        use FaultKind::{Crash, Isolate, Pause, PowerLoss};
        for _ in 0..1 + below(&mut self.rng, 2) {
            let at = self.time();
            let node = self.node();
            let fault = one_of(&mut self.rng, &[Crash, Pause, Isolate, PowerLoss, PowerLoss], &node);
            let lasting = 200 + below(&mut self.rng, 2_800);
            self.fault(at, lasting, fault);
        }
    }

    /// A clock is off by seconds, by hours or by 40 days. It may be corrected later.
    fn wrong_clock(&mut self) {
        let at = self.time();
        let node = self.node();
        let by_ms = *pick(
            &mut self.rng,
            &[-700, 3_000, -4_000, 2 * HOUR_MS, -2 * HOUR_MS, 960 * HOUR_MS, 960 * HOUR_MS],
        );
        self.fault(at, 1, Fault::ClockJump { node: node.clone(), by_ms });
        if chance(&mut self.rng, 0.6) {
            let later = at + 500 + below(&mut self.rng, 2_500);
            self.fault(later, 1, Fault::ClockJump { node, by_ms: -by_ms });
        }
    }

    fn bad_store(&mut self) {
        let lasting = Span::from_millis(500 + below(&mut self.rng, 3_000));
        let job = match chance(&mut self.rng, 0.5) {
            true => {
                BackupJob::SlowStore { latency: Span::from_millis(*pick(&mut self.rng, &[50, 600])), lasting }
            }
            false => BackupJob::FailingStore { share: *pick(&mut self.rng, &[0.05, 0.2, 1.0]), lasting },
        };
        self.job_sometime(job);
    }

    fn rot(&mut self) {
        let at = self.time();
        self.job(at, BackupJob::Rot);
        if chance(&mut self.rng, 0.5) {
            self.job(at + 100, BackupJob::Verify { stalls_at: None });
        }
    }

    /// A primary is replaced, takes a write that no replica gets, and dies. The cron job on its machine goes on.
    fn cron_beside_a_dead_primary(&mut self) {
        if self.has_promotion() {
            return;
        }
        let promoted_at = 1_000 + self.time() / 3;
        let replicas = self.names.iter().skip(1).collect();
        promote_and_repoint(&mut self.orders, Span::from_millis(promoted_at), "b", replicas);
        // After the larger write, the offset of the dead primary stays ahead of its successor's.
        let bytes = *pick(&mut self.rng, &["1", "6000", "6000"]);
        let script = "return redis.call('SET', 'unreplicated', string.rep('x', ARGV[1]))";
        self.order(promoted_at + 100, "a", &["EVAL", script, "0", bytes]);
        self.order(promoted_at + 200, "b", &["SET", "successor", "b"]);
        // A server without a log saves each second, so both writes are on the disks by then.
        let dies_at = promoted_at + 1_500;
        self.fault(dies_at, self.lasting_ms + 3_000 - dies_at, crash("a"));
        // The last two runs have no backup of the successor between them, so they would use up `--keep 2`.
        let keep = self.keep();
        let first = self.node();
        for (run, node) in (1..).zip([first.as_str(), "b", "a", "a"]) {
            self.job(dies_at + run * 500, plain_backup(node, keep.clone()));
        }
    }

    /// The operator verifies the backups, prunes them, and makes sure that a restore still works.
    fn maintenance(&mut self) {
        let at = self.late_time();
        self.job(at, BackupJob::Verify { stalls_at: None });
        let stalls_at = chance(&mut self.rng, 0.4).then(|| *pick(&mut self.rng, &REQUESTS[2..]));
        if let Some(keep) = self.keep() {
            self.job(at + 100, BackupJob::Prune { keep, stalls_at });
        }
        // An early rehearsal overlaps the pruning.
        let rehearsal_at = at + 100 + below(&mut self.rng, 200);
        self.rehearse(rehearsal_at);
        self.job(at + 400, BackupJob::List);
    }

    /// The pieces of one backup are archived before the next backup of the same server, which would reuse them.
    fn archive(&mut self) {
        let at = self.time();
        let node = self.node();
        let min_size = *pick(&mut self.rng, &[None, None, Some(Size(200))]);
        let oldest_index = chance(&mut self.rng, 0.4);
        self.back_up(at, &node);
        self.job(at + 300, BackupJob::Archive { min_size, oldest_index });
        self.back_up(at + 600, &node);
    }

    /// A listing takes longer than a continuous backup keeps an index.
    fn slow_listings(&mut self) {
        let at = self.late_time() - 2_000;
        let lasting = self.until_end(at);
        self.job(at, BackupJob::SlowListings { latency: Span::from_millis(1_400), lasting });
        self.job(at + 100, BackupJob::List);
        self.job(at + 200, BackupJob::Verify { stalls_at: None });
        self.rehearse(at + 300);
    }

    fn write_once_store(&mut self) {
        let at = self.time();
        let lasting = self.until_end(at);
        self.job(at, BackupJob::WriteOnceStore { lasting });
    }

    /// The store takes no writes for longer than a restore may wait for its lease.
    fn read_only_store(&mut self) {
        let at = self.late_time() - 2_500;
        self.job(at, BackupJob::ReadOnlyStore { lasting: Span::from_millis(2_500) });
        self.rehearse(at + 100);
    }

    /// A backup finds the store full. The operator prunes it, and tries again.
    fn full_store(&mut self) {
        let at = self.late_time();
        let node = self.node();
        let room = *pick(&mut self.rng, &[None, Some(Size(150)), Some(Size(600))]);
        self.job(at, BackupJob::FullStore { room, lasting: Span::from_secs(2) });
        self.back_up(at + 100, &node);
        self.job(at + 500, BackupJob::Prune { keep: "1".to_owned(), stalls_at: None });
        self.back_up(at + 1_000, &node);
    }

    /// A retention is killed after it has removed the old indexes, and then the store fills up. So the operator's pruning
    /// cannot make room by removing an index. This happens early, before other jobs have added theirs.
    fn store_full_of_garbage(&mut self) {
        // Each write is so much larger than the log before it that the next backup replaces the last piece.
        for (at, bytes) in [(100, 300), (300, 900)] {
            self.job(at, plain_backup("a", None));
            self.order(at + 100, "a", &["SET", "filler", &"x".repeat(bytes)]);
        }
        let keep = Some("1".to_owned());
        let killed_at = Some(StoreRequest::IndexRemoval);
        self.job(500, BackupJob::BackUp { node: "a".to_owned(), keep, killed_at, stalls_at: None });
        // The announcement of one piece fits into this room, but not that of two.
        self.job(700, BackupJob::FullStore { room: Some(Size(150)), lasting: Span::from_millis(300) });
        self.job(710, BackupJob::Prune { keep: "1".to_owned(), stalls_at: None });
    }

    /// A restarted process takes the role of its configuration, so the operator sets all roles again in the end.
    fn settle_roles(&mut self) {
        // All faults and stalled jobs have ended 3 s after `lasting_ms`, and the recovery is judged from 3.5 s on.
        let at = Span::from_millis(self.lasting_ms + 3_400);
        let primary = if self.has_promotion() { "b" } else { "a" };
        promote_and_repoint(&mut self.orders, at, primary, self.names.iter().collect());
    }

    fn has_promotion(&self) -> bool {
        self.orders.iter().any(|step| matches!(step.order, Order::Promote { .. }))
    }

    /// Adds a backup without retention, of the kind that suits the set-up.
    fn back_up(&mut self, at_ms: u64, node: &str) {
        let job = match self.setup {
            Setup::Cluster => BackupJob::BackUpCluster { node: node.to_owned(), keep: None, delay: None },
            _ => plain_backup(node, None),
        };
        self.job(at_ms, job);
    }

    /// The backup of a cluster cannot be restored into a directory.
    fn rehearse(&mut self, at_ms: u64) {
        if self.setup != Setup::Cluster {
            self.job(at_ms, BackupJob::Rehearse);
        }
    }

    /// A fault of the store that lasts so long lets all restores end before the operator settles the roles.
    fn until_end(&self, at_ms: u64) -> Span {
        Span::from_millis(self.lasting_ms - at_ms)
    }

    /// A time in the second half of the run, when the store probably has backups. It is at least three seconds.
    fn late_time(&mut self) -> u64 {
        self.lasting_ms / 2 + self.time() / 2
    }

    fn time(&mut self) -> u64 {
        below(&mut self.rng, self.lasting_ms)
    }

    fn node(&mut self) -> String {
        pick(&mut self.rng, &self.names).clone()
    }

    fn keep(&mut self) -> Option<String> {
        pick(&mut self.rng, self.keeps).map(str::to_owned)
    }

    fn job(&mut self, at_ms: u64, job: BackupJob) {
        self.backups.push(BackupStep { at: Span::from_millis(at_ms), job });
    }

    fn job_sometime(&mut self, job: BackupJob) {
        let at = self.time();
        self.job(at, job);
    }

    fn fault(&mut self, at_ms: u64, lasting_ms: u64, fault: Fault) {
        self.faults.push(step(at_ms, lasting_ms, fault));
    }

    fn order(&mut self, at_ms: u64, node: &str, words: &[&str]) {
        self.orders.push(send_once(at_ms, node, words));
    }
}
