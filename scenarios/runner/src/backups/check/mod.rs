//! The check of a run's backups. Each backup that reported success, and each second that is listed, has to restore exactly
//! the data of its time. Whatever else is asked for has to be refused.
//!
//! Data is compared by *digests* of whole datasets. The nodes record the digest of every state that they hold, and
//! a spare server computes that of restored files. A store has *rotted* once a fault has damaged one of its
//! objects. That excuses a refusal, but never wrong data. A *timeline* is the history of a dataset between two
//! restores.

mod archive;
mod succession;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};

use squall_analysis::node_config::parsed_config;
use squall_backup::cluster::restore_cluster;
use squall_backup::{BackupError, Keep, Listed, Pace, RestorePoint, RestoreRequest, list, restore, verify};
use squall_clock::Nanos;
use squall_scenario_format::backups::BackupJob;
use squall_sim::{ListAccess, MachineStatus, OpId, SimHost, Testbed};

use super::Backups;
use super::jobs::{Journal, Moment, Success};
use super::network::SimDialer;
use super::spare_server::{Files, SpareServer};
use super::store::{FrozenStore, sequence_of};
use crate::excuses::Excuse;
use crate::nodes::state_history::Digest;
use crate::run::run_record::BackupVerdict;

/// Only this many seconds at each end of a span are restored. That covers the whole span unless a clock has jumped,
/// or the run is very long.
const SPAN_END_SECONDS: u64 = 60;
/// A backup of an idle primary must offer the second that lies this far back. Such a primary notes the time in its log
/// every five seconds, and the other two allow for rounding to whole seconds.
const LISTED_AFTER_SECONDS: u64 = 7;
/// A continuous backup of a healthy server reports at least this often that it has caught up.
const CAUGHT_UP_WITHIN: Nanos = Nanos::from_secs(3);

struct Checker<'a> {
    backups: &'a Backups,
    host: &'a SimHost,
    /// The transactions of `list-append`.
    transactions: &'a BTreeMap<OpId, Vec<ListAccess>>,
    verdict: BackupVerdict,
    /// The digests of files that have been loaded before, so that equal files need only one start of a server.
    loaded: BTreeMap<Files, Digest>,
    /// The data of each backup that has been restored by its name.
    by_name: BTreeMap<String, Digest>,
    /// The number of restores so far. Each gets a folder of its own.
    folders: usize,
}

/// What a restore has yielded.
struct Outcome {
    backup: String,
    /// Whether the restore has cut the log at a second, instead of taking the whole backup.
    is_cut: bool,
    has_log: bool,
    digest: Digest,
}

enum Failure {
    Refused(BackupError),
    /// The restore has reported success, but no server starts with its result.
    Unloadable(String),
}

pub(super) async fn check(
    backups: &Backups,
    host: &SimHost,
    transactions: &BTreeMap<OpId, Vec<ListAccess>>,
) -> BackupVerdict {
    let mut checker = Checker {
        backups,
        host,
        transactions,
        verdict: BackupVerdict::default(),
        loaded: BTreeMap::new(),
        by_name: BTreeMap::new(),
        folders: 0,
    };
    // `check_last_backup` makes a new backup, which sends missing pieces again and could thereby repair the others.
    // So it comes last, and the other checks see the store as it is now.
    let store = backups.store.freeze();
    let listed = checker.list(&store).await;
    let journal = backups.journal.take();
    checker.verdict.violations.extend_from_slice(&journal.violations);
    checker.check_followers(&journal);
    for success in &journal.successes {
        checker.check_success(success).await;
    }
    checker.check_kept(&journal, &store, &listed).await;
    checker.check_seconds(&store, &listed).await;
    checker.check_newest(&journal, &store, &listed).await;
    checker.check_successor_stays_newest(&journal).await;
    checker.check_successor_is_kept(&journal);
    checker.check_offers_beside_archive(&store).await;
    checker.check_restores(&journal).await;
    checker.verdict.restarts = journal.restores.iter().map(|restore| restore.at).collect();
    checker.verdict.cluster_backup_ends.clone_from(&journal.cluster_backup_ends);
    checker.check_retention(&journal, &store).await;
    checker.check_last_backup(&journal).await;
    checker.verdict.successes = journal.successes.len();
    checker.verdict
}

impl Checker<'_> {
    /// A backup restores its data, from the store as it was when the backup reported success.
    async fn check_success(&mut self, success: &Success) {
        let Success { made, moment, store, .. } = success;
        let before_removal = self.before_overtaking(success);
        self.verdict.excuses.grant(Excuse::OvertakenBackup, usize::from(before_removal.is_some()));
        let store = before_removal.as_ref().unwrap_or(store);
        let what = format!("backup {}", made.name);
        let Some(outcome) = self.expect(store, RestorePoint::Backup(made.name.clone()), &what).await else {
            return;
        };
        self.by_name.insert(made.name.clone(), outcome.digest);
        if before_removal.is_none() {
            self.check_avoids_archive(success).await;
        }
        let history = self.backups.history.0.borrow();
        if !history.was_within(self.backups, moment, outcome.has_log, outcome.digest) {
            let source = moment.node.as_deref().unwrap_or("the cluster");
            self.verdict.violations.push(format!(
                "a backup restores data that its server did not have then: {what} of {source}"
            ));
        }
    }

    /// Another job may make a later backup and remove this one, before this one has heard its last answer. Returns the
    /// store as it was until then, from which the backup still has to restore its data.
    fn before_overtaking(&self, success: &Success) -> Option<FrozenStore> {
        let name = &success.made.name;
        if success.store.has(name) || !self.has_job(|job| job.keep().is_some()) {
            return None;
        }
        let before = self.backups.store.before_removal_of(name)?;
        // Backups that are made at the same time can have the same sequence number.
        let has_later =
            before.indexes().any(|other| other != name && sequence_of(other) >= sequence_of(name));
        has_later.then_some(before)
    }

    /// The backups that are left at the end still restore the same, and a verification tells the truth about them.
    async fn check_kept(&mut self, journal: &Journal, store: &FrozenStore, listed: &[Listed]) {
        let repository = self.backups.repository(self.host, store);
        let verified = verify(&repository, &Pace::new(self.host, None, &|_| ())).await.unwrap_or_default();
        if !verified.iter().map(|it| &it.name).eq(listed.iter().map(|it| &it.name)) {
            self.violation("a verification does not cover the backups that are listed".to_owned());
        }
        for backup in verified {
            if let Err(damage) = &backup.result {
                self.judge_damage(journal, &backup.name, damage, store.has_rotted);
                continue;
            }
            let what = format!("backup {}, which is called whole,", backup.name);
            // A verification has read every byte, so rot is no excuse for this restore.
            let intact = FrozenStore { has_rotted: false, ..store.clone() };
            let Some(outcome) = self.expect(&intact, RestorePoint::Backup(backup.name.clone()), &what).await
            else {
                continue;
            };
            // The backup of a cluster unites several shards, so no single node has held its data. Only
            // `check_success` compares it with theirs, and a job that is killed may leave a backup without a success.
            let is_of_cluster = self.backups.scenario.cluster.is_some();
            if is_of_cluster && !self.by_name.contains_key(&backup.name) {
                self.verdict.excuses.grant(Excuse::UncomparedBackup, 1);
            }
            let is_same = *self.by_name.entry(backup.name).or_insert(outcome.digest) == outcome.digest;
            let is_invented =
                !is_of_cluster && !self.may_have_been_copied(journal, outcome.has_log, outcome.digest);
            if !is_same || is_invented {
                self.violation(format!("a kept backup restores other data than it was made of: {what}"));
            }
        }
        // Lists and verifications during the run must not have raised a false alarm either.
        for (name, damage, store) in &journal.damage_reports {
            if store.has_archived && damage.to_string().contains("is archived") {
                self.verdict.excuses.grant(Excuse::ArchivedObject, 1);
            } else {
                self.judge_damage(journal, name, damage, store.has_rotted);
            }
        }
    }

    /// Each listed second restores what the primary had at its end, and the seconds around those are refused.
    async fn check_seconds(&mut self, store: &FrozenStore, listed: &[Listed]) {
        let summaries = || listed.iter().filter_map(|listed| listed.content.as_ref().ok());
        let spans = || summaries().flat_map(|summary| &summary.spans);
        let mut seconds = BTreeSet::new();
        for (from, until) in spans().chain(summaries().flat_map(|summary| &summary.replica_spans)).copied() {
            // The second before a span and the one after it are tried too, as are those in which the server was a
            // replica. They have to be refused unless another span has them.
            seconds.extend(from.saturating_sub(1)..=until.min(from + SPAN_END_SECONDS));
            seconds.extend(from.max(until.saturating_sub(SPAN_END_SECONDS))..=until + 1);
        }
        seconds.extend(summaries().map(|summary| summary.made));
        for second in seconds {
            let point = RestorePoint::Second(second);
            if spans().any(|(from, until)| (*from..=*until).contains(&second)) {
                let Some(outcome) = self.expect(store, point, &format!("the listed second {second}")).await
                else {
                    continue;
                };
                self.verdict.seconds += 1;
                if !self.backups.history.0.borrow().was_at_end_of(second, outcome.digest) {
                    let backup = outcome.backup;
                    self.violation(format!(
                        "a listed second restores data that no primary had then: {second}, from {backup}"
                    ));
                }
                continue;
            }
            // No log covers this second. It may still select a whole backup that was made in it.
            let names: Vec<&String> = listed
                .iter()
                .filter(|it| it.content.as_ref().is_ok_and(|it| it.made == second))
                .map(|it| &it.name)
                .collect();
            match self.restore(store, point).await {
                Ok(outcome) if !outcome.is_cut && names.contains(&&outcome.backup) => {}
                // A damaged backup might have covered the second, so damage is a true reason for the refusal.
                Err(Failure::Refused(BackupError::Damaged(_)))
                    if listed.iter().any(|it| it.content.is_err()) || store.has_rotted => {}
                Err(Failure::Refused(BackupError::NotThere(_))) if names.is_empty() => {}
                Ok(_) | Err(Failure::Unloadable(_)) => {
                    self.violation(format!("a second that is not listed is restored: {second}"))
                }
                Err(Failure::Refused(error)) => {
                    self.violation(format!("a second is refused for a wrong reason: {error}"))
                }
            }
        }
    }

    /// The newest state is on the latest timeline, and no other backup has a state that follows from it.
    async fn check_newest(&mut self, journal: &Journal, store: &FrozenStore, listed: &[Listed]) {
        // With a damaged backup, the restore may rightly be refused. `check_kept` has judged the damage itself.
        if listed.is_empty() || listed.iter().any(|listed| listed.content.is_err()) {
            return;
        }
        let Some(newest) = self.expect(store, RestorePoint::Newest, "the newest state").await else { return };
        let timeline_of = |name: &str| {
            let summary = listed.iter().find(|listed| listed.name == name)?.content.as_ref().ok()?;
            Some(summary.standing.timeline.number)
        };
        let mut of_newest = journal.successes.iter().filter(|success| success.made.name == newest.backup);
        let of_promoted_node = of_newest.find(|success| {
            self.backups.history.0.borrow().was_promoted_with(&success.moment, newest.digest)
        });
        for Success { made, .. } in journal.successes.iter().filter(|success| store.has(&success.made.name)) {
            let Some(digest) = self.by_name.get(&made.name) else { continue };
            // A restore is a decision of the operator, so a later timeline is newer whatever its data is.
            let is_outdated = match timeline_of(&made.name).cmp(&timeline_of(&newest.backup)) {
                std::cmp::Ordering::Less => false,
                std::cmp::Ordering::Equal => {
                    self.backups.history.0.borrow().is_outdated(newest.digest, *digest)
                }
                std::cmp::Ordering::Greater => true,
            };
            // A replica that was promoted and has not written yet still has a state of its former primary. That primary's
            // later writes follow from this state, but the promotion has given them up.
            let is_given_up = timeline_of(&made.name) == timeline_of(&newest.backup)
                && of_promoted_node.and_then(|success| success.moment.node.as_ref()).is_some_and(|node| {
                    self.backups.history.0.borrow().nodes[node]
                        .states
                        .iter()
                        .all(|state| state.digest != *digest)
                });
            if is_outdated && is_given_up {
                self.verdict.excuses.grant(Excuse::ReplacedPrimary, 1);
            } else if is_outdated {
                return self.violation(format!(
                    "the newest state is that of a stale backup: {} hides {}",
                    newest.backup, made.name
                ));
            }
        }
    }

    /// The restores during the run, and the server's own backups, hold the right data. A restore begins a timeline.
    async fn check_restores(&mut self, journal: &Journal) {
        for (moment, files) in &journal.sealed {
            match self.load(files.clone()).await {
                Ok(digest)
                    if self.backups.history.0.borrow().was_within(self.backups, moment, true, digest) => {}
                Ok(_) => self.violation(
                    "the files of BACKUP hold data that the server did not have at the seal".to_owned(),
                ),
                Err(why) => self.violation(format!("BACKUP has sealed a backup, but {why}")),
            }
        }
        for (backup, files) in &journal.rehearsals {
            match self.load(files.clone()).await {
                Ok(digest) if self.is_data_of(journal, backup, files.has_log(), digest) => {}
                Ok(_) => self
                    .violation(format!("a rehearsal has restored other data than its backup has: {backup}")),
                Err(why) => self.violation(format!("a restore has reported success, but {why}")),
            }
        }
        for restore in &journal.restores {
            let is_right = self.load(restore.files.clone()).await.map(|digest| match restore.second {
                Some(second) => self.backups.history.0.borrow().was_at_end_of(second, digest),
                None => self.is_data_of(journal, &restore.backup, restore.files.has_log(), digest),
            });
            match is_right {
                Ok(true) => {}
                Ok(false) => self.violation(format!(
                    "a restore has given a node data that no primary had then: {}",
                    restore.node
                )),
                Err(why) => self.violation(format!("a restore has reported success, but {why}")),
            }
            let next_restore =
                journal.restores.iter().find(|other| other.node == restore.node && other.at > restore.at);
            for Success { made, moment, .. } in &journal.successes {
                let is_of_restored = moment.node.as_ref() == Some(&restore.node)
                    && moment.began > restore.at
                    && next_restore.is_none_or(|next| moment.ended < next.at);
                if is_of_restored && made.summary.standing.timeline.number <= restore.timeline {
                    return self.violation(format!(
                        "a restored server has stayed on the old timeline: backup {}",
                        made.name
                    ));
                }
            }
        }
    }

    /// Whether a restore of the whole backup may yield this data.
    fn is_data_of(&self, journal: &Journal, backup: &str, has_log: bool, digest: Digest) -> bool {
        match self.by_name.get(backup) {
            Some(expected) => *expected == digest,
            // The backup was removed or damaged before this check could restore it.
            None => self.may_have_been_copied(journal, has_log, digest),
        }
    }

    /// Whether some job may have found this data in its server's files. A job that is killed can leave a whole backup
    /// without reporting it, and then only the job's beginning is known. That a node has once held the data would not
    /// be enough: every node begins empty, so a backup that has lost all keys would pass.
    fn may_have_been_copied(&self, journal: &Journal, has_log: bool, digest: Digest) -> bool {
        let history = self.backups.history.0.borrow();
        journal.attempts.iter().any(|(node, began)| {
            let moment = Moment { node: Some(node.clone()), began: *began, ended: self.backups.world.now() };
            history.was_within(self.backups, &moment, has_log, digest)
        })
    }

    /// Retention has harmed no backup that it has kept, has kept enough of them, and has left other objects alone.
    async fn check_retention(&mut self, journal: &Journal, last: &FrozenStore) {
        if let Some(name) = self.backups.store.harmed_foreign_object() {
            self.violation(format!("an object of another program was removed: {name}"));
        }
        for store in &journal.after_retention {
            let listed = self.list(store).await;
            for Listed { name, content, .. } in &listed {
                if let Err(damage) = content {
                    self.judge_damage(journal, name, damage, store.has_rotted);
                }
            }
        }
        let jobs = self.backups.scenario.backups.iter().map(|step| &step.get_ref().job);
        let keeps = jobs.filter_map(|job| job.keep()?.parse().ok());
        // No run lasts for days, so retention by age has to keep everything, whatever the clocks say.
        let least_count =
            keeps.filter_map(|keep| if let Keep::Count(count) = keep { Some(count) } else { None }).min();
        // A continuous backup removes its own earlier backups, so those do not count. The names form a set, because
        // two jobs that copy the same data at once make one and the same backup.
        let lasting = journal.successes.iter().filter(|success| !success.is_continuous);
        let lasting: BTreeSet<&str> = lasting.map(|success| success.made.name.as_str()).collect();
        let is_enough = match least_count {
            None => lasting.iter().all(|name| last.has(name)),
            // A backup that counted may have been replaced or withdrawn afterwards, but never the last one.
            Some(_) if self.has_job(replaces_or_withdraws) => {
                journal.successes.is_empty() || last.indexes().count() > 0
            }
            Some(count) => last.indexes().count() >= count.min(lasting.len()),
        };
        if !is_enough {
            self.violation("retention has removed backups that it had to keep".to_owned());
        }
    }

    /// A continuous backup of a running server has caught up in the end.
    fn check_followers(&mut self, journal: &Journal) {
        let now = self.backups.world.now();
        for step in &self.backups.scenario.backups {
            let BackupJob::Follow { node, .. } = &step.get_ref().job else { continue };
            if !self.can_be_backed_up(node) {
                continue;
            }
            let caught_up = journal.caught_up.iter().rfind(|(name, _)| name == node);
            if caught_up.is_none_or(|(_, at)| now.since(*at) > CAUGHT_UP_WITHIN) {
                self.violation(format!("a continuous backup has not caught up in the end: that of {node}"));
            }
        }
    }

    /// After all faults have ended, a backup of the primary must succeed, and have its data and its last seconds.
    /// Without this check, a program that refuses everything would pass.
    async fn check_last_backup(&mut self, journal: &Journal) {
        let backups = self.backups;
        self.check_last_shipments(journal);
        let is_primary = |name: &&String| {
            backups.history.0.borrow().nodes[*name].states.last().is_some_and(|it| it.is_primary)
        };
        let names = backups.scenario.nodes.iter().map(|node| &node.get_ref().name);
        let Some(primary) = names.filter(is_primary).find(|name| self.can_be_backed_up(name)) else { return };
        // A server without a log may have restarted empty, and the others may have copied its new dataset.
        let may_be_new = backups
            .scenario
            .nodes
            .iter()
            .any(|node| !parsed_config(&backups.scenario, node.get_ref()).appendonly);
        let made = match backups.scenario.cluster {
            Some(_) => backups.back_up_cluster(self.host, primary, None, Nanos::ZERO, may_be_new).await,
            None => backups.back_up(primary, &backups.store.client(None, None), None, may_be_new).await,
        };
        let made = match made {
            Ok(made) => made,
            Err(error) => {
                return self
                    .violation(format!("the last backup has failed although all is healthy: {error}"));
            }
        };
        for success in backups.journal.take().successes {
            self.check_success(&success).await;
        }
        // Only the log of a single server with `aof-timestamp-enabled` offers seconds.
        if backups.scenario.cluster.is_some() || !backups.history.0.borrow().nodes[primary].has_times {
            return;
        }
        let recent = made.summary.made - LISTED_AFTER_SECONDS;
        // The notes of an idle server can cause a rewrite, after which its log begins anew.
        let is_too_young = made.begins.is_some_and(|begins| begins > recent);
        if !is_too_young && !made.summary.spans.iter().any(|(from, until)| (*from..=*until).contains(&recent))
        {
            self.violation(format!("the backup of an idle primary lacks its recent seconds: {}", made.name));
        }
        // After a restore, the last primary may rightly be on a timeline that was left.
        if let Some(other) = made.behind.filter(|_| journal.restores.is_empty()) {
            self.violation(format!(
                "the newest state is that of a stale backup: {other} hides that of the primary"
            ));
        }
    }

    /// The last backup that each continuous job has shipped must have the final data of its server.
    fn check_last_shipments(&mut self, journal: &Journal) {
        for step in &self.backups.scenario.backups {
            let BackupJob::Follow { node, .. } = &step.get_ref().job else { continue };
            let is_shipment =
                |success: &&Success| success.is_continuous && success.moment.node.as_ref() == Some(node);
            let shipped = journal
                .successes
                .iter()
                .rfind(is_shipment)
                .and_then(|last| self.by_name.get(&last.made.name));
            let held = self.backups.history.0.borrow().nodes[node].states.last().map(|state| state.digest);
            if self.can_be_backed_up(node) && shipped.is_some_and(|shipped| Some(*shipped) != held) {
                self.violation(format!("a continuous backup lacks the last writes: that of {node}"));
            }
        }
    }

    /// Whether a backup can get the node's current data: from its log, or in a cluster over the network.
    fn can_be_backed_up(&self, node: &str) -> bool {
        let history = self.backups.history.0.borrow();
        let is_running =
            self.backups.world.status(history.nodes[node].host.machine()) == MachineStatus::Running;
        is_running && (history.nodes[node].has_log || self.backups.scenario.cluster.is_some())
    }

    /// A backup may be damaged only by the store, or if it has never reported success: a process that loses its pieces to a
    /// collector may be killed before it has withdrawn its index.
    fn judge_damage(&mut self, journal: &Journal, name: &str, damage: &BackupError, has_rotted: bool) {
        if journal.successes.iter().all(|success| success.made.name != name) {
            self.verdict.excuses.grant(Excuse::UnconfirmedBackup, 1);
        } else if has_rotted {
            self.verdict.excuses.grant(Excuse::RottenStore, 1);
        } else {
            self.violation(format!(
                "a backup that reported success is damaged, although the store is not: {damage}"
            ));
        }
    }

    async fn list(&mut self, store: &FrozenStore) -> Vec<Listed> {
        let listed = list(&self.backups.repository(self.host, store)).await.unwrap_or_default();
        let names: BTreeSet<&str> = listed.iter().map(|listed| listed.name.as_str()).collect();
        if names != store.indexes().collect() {
            self.violation("the list does not show exactly the backups of the store".to_owned());
        }
        listed
    }

    /// A restore that has to succeed, unless it meets damage in a store that has rotted.
    async fn expect(&mut self, store: &FrozenStore, point: RestorePoint, what: &str) -> Option<Outcome> {
        match self.restore(store, point).await {
            Ok(outcome) => return Some(outcome),
            Err(Failure::Refused(BackupError::Damaged(_))) if store.has_rotted => {
                self.verdict.excuses.grant(Excuse::RottenStore, 1);
            }
            Err(Failure::Refused(error)) => {
                self.violation(format!("a promised restore is refused: {what}: {error}"))
            }
            Err(Failure::Unloadable(why)) => {
                self.violation(format!("a restore reports success, but {why}: {what}"))
            }
        }
        None
    }

    async fn restore(&mut self, store: &FrozenStore, point: RestorePoint) -> Result<Outcome, Failure> {
        let Backups { world, machine, spare, .. } = self.backups;
        let repository = self.backups.repository(self.host, store);
        let request = RestoreRequest::to(point);
        let pace = Pace::new(self.host, None, &|_| ());
        if self.backups.scenario.cluster.is_some() {
            let server =
                SpareServer::start(world, *spare, &Files::default()).await.map_err(Failure::Unloadable)?;
            let named = world.address_of(&world.machine_name(*spare));
            let dialer = SimDialer { host: self.host.clone(), named, delay: Nanos::ZERO };
            let restored =
                restore_cluster(&repository, &dialer, &request, &pace).await.map_err(Failure::Refused)?;
            self.check_whole_transactions(&restored.backup).await;
            return Ok(Outcome {
                backup: restored.backup,
                is_cut: false,
                has_log: false,
                digest: server.digest(),
            });
        }
        self.folders += 1;
        let folder = format!("check-{}", self.folders);
        let restored = restore(&repository, &folder, &request, &pace).await.map_err(Failure::Refused)?;
        let files = Files::read(world, *machine, &folder);
        let has_log = files.has_log();
        let digest = self.load(files).await.map_err(Failure::Unloadable)?;
        Ok(Outcome { backup: restored.backup, is_cut: restored.second.is_some(), has_log, digest })
    }

    async fn load(&mut self, mut files: Files) -> Result<Digest, String> {
        // This file differs for each restore, and no server reads it.
        files.0.remove("restored-from");
        if let Some(digest) = self.loaded.get(&files) {
            return Ok(*digest);
        }
        let digest = SpareServer::start(&self.backups.world, self.backups.spare, &files).await?.digest();
        self.loaded.insert(files, digest);
        Ok(digest)
    }

    fn has_job(&self, is_wanted: fn(&BackupJob) -> bool) -> bool {
        self.backups.scenario.backups.iter().any(|step| is_wanted(&step.get_ref().job))
    }

    fn violation(&mut self, what: String) {
        self.verdict.violations.push(what);
    }
}

/// Whether the job can make a backup disappear after retention has counted it. A continuous backup replaces its
/// earlier ones, and a slow backup withdraws its index if its pieces were collected meanwhile.
fn replaces_or_withdraws(job: &BackupJob) -> bool {
    matches!(
        job,
        BackupJob::Follow { .. } | BackupJob::BackUp { stalls_at: Some(_), .. } | BackupJob::SlowStore { .. }
    )
}
