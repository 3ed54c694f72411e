//! Runs the entries of `[[backup]]`, and keeps a journal of what they report.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::Poll;

use futures_util::future::LocalBoxFuture;
use squall_analysis::node_config::parsed_config;
use squall_backup::cluster::back_up_cluster;
use squall_backup::{
    BackupError, FollowEvent, Keep, Made, Pace, Removed, RestorePoint, RestoreRequest, Source, back_up,
    follow, list, prune, remove_old, restore, verify,
};
use squall_clock::{Mono, Nanos};
use squall_net::{Disk, Host};
use squall_resp::Value;
use squall_scenario_format::backups::{BackupJob, StoreRequest};
use squall_sim::{Client, DiskFault, MachineId, MachineStatus, SimHost, Testbed};

use super::Backups;
use super::network::SimDialer;
use super::spare_server::Files;
use super::store::{FrozenStore, StoreClient};

/// A service manager starts a continuous backup again after this time.
const RESTART_DELAY: Nanos = Nanos::from_secs(1);
/// BACKUP SEAL follows BACKUP START after this time.
const COMMAND_BACKUP_TIME: Nanos = Nanos::from_millis(500);
/// A continuous backup probes one piece in each round, and the small datasets of a run have fewer pieces than this.
const ROUNDS_TO_NOTICE_ARCHIVE: usize = 8;

#[derive(Default)]
pub(super) struct Journal {
    /// The node and the starting time of each job that backs up one server, whether or not it has succeeded.
    pub(super) attempts: Vec<(String, Mono)>,
    pub(super) successes: Vec<Success>,
    /// The store at the end of each job that removes backups.
    pub(super) after_retention: Vec<FrozenStore>,
    pub(super) restores: Vec<CompletedRestore>,
    /// When each backup of a cluster has succeeded or failed, by its index in `[[backup]]`.
    pub(super) cluster_backup_ends: BTreeMap<usize, Mono>,
    /// The files of each BACKUP that was sealed.
    pub(super) sealed: Vec<(Moment, Files)>,
    /// The backup's name and the files of each restore that no node has started with.
    pub(super) rehearsals: Vec<(String, Files)>,
    /// What lists and verifications have called damaged, and the store at their end.
    pub(super) damage_reports: Vec<(String, BackupError, FrozenStore)>,
    /// The jobs that have failed or waited without a cause.
    pub(super) violations: Vec<String>,
    /// The nodes whose continuous backups have reported that they are caught up, and when.
    pub(super) caught_up: Vec<(String, Mono)>,
}

/// The time within which a backup has taken its data.
#[derive(Clone, Debug)]
pub(super) struct Moment {
    /// None for a whole cluster.
    pub(super) node: Option<String>,
    pub(super) began: Mono,
    pub(super) ended: Mono,
}

/// A backup that has reported success.
#[derive(Clone)]
pub(super) struct Success {
    pub(super) made: Made,
    pub(super) moment: Moment,
    pub(super) is_continuous: bool,
    pub(super) is_of_dead_server: bool,
    /// The backup must need no object that was archived before this time.
    pub(super) knows_archive_of: Mono,
    /// The store at the moment of the report.
    pub(super) store: FrozenStore,
}

/// A restore after which a node has started with the files.
#[derive(Clone)]
pub(super) struct CompletedRestore {
    pub(super) node: String,
    pub(super) at: Mono,
    pub(super) backup: String,
    pub(super) timeline: u32,
    pub(super) second: Option<u64>,
    pub(super) files: Files,
}

impl Backups {
    /// `host` is that of the machine for jobs.
    pub(super) async fn run(&self, host: &SimHost, number: usize, job: &BackupJob) {
        let keep = job.keep().map(|text| text.parse().expect("the scenario has been checked"));
        match job {
            BackupJob::BackUp { node, killed_at, stalls_at, .. } => {
                let client = self.store.client(*killed_at, *stalls_at);
                self.on_machine_of(node, &client, self.back_up(node, &client, keep, false)).await;
            }
            BackupJob::Follow { node, .. } => loop {
                let client = self.store.client(None, None);
                self.on_machine_of(node, &client, self.follow(node, &client, keep)).await;
                self.world.sleep(RESTART_DELAY).await;
            },
            BackupJob::BackUpCluster { node, delay, .. } => {
                let delay = delay.map_or(Nanos::ZERO, |delay| delay.0);
                drop(self.back_up_cluster(host, node, keep, delay, false).await);
                self.journal.borrow_mut().cluster_backup_ends.insert(number, self.world.now());
            }
            BackupJob::BackupCommand { node } => drop(self.seal_backup(host, node).await),
            BackupJob::Restore { node, back, rots } => {
                self.world
                    .set_disk_fault(self.machine, DiskFault { rots: rots.clone(), ..DiskFault::default() });
                let second = back.map(|back| host.now().unix_seconds().saturating_sub(back.0.as_secs()));
                self.restore(host, node, &format!("restore-{number}"), second).await;
                self.world.set_disk_fault(self.machine, DiskFault::default());
            }
            BackupJob::Verify { stalls_at } => self.verify(host, *stalls_at).await,
            BackupJob::List => self.list(host).await,
            BackupJob::Prune { stalls_at, .. } => {
                self.prune(host, keep.expect("this job always has one"), *stalls_at).await
            }
            BackupJob::Rehearse => self.rehearse(host, &format!("rehearsal-{number}")).await,
            BackupJob::SlowListings { latency, lasting } => {
                self.store.slow_down_listings(latency.0, lasting.0)
            }
            BackupJob::WriteOnceStore { lasting } => self.store.lock_objects(lasting.0),
            BackupJob::ReadOnlyStore { lasting } => self.store.refuse_writes(lasting.0),
            BackupJob::FullStore { room, lasting } => {
                self.store.limit_room(room.map_or(0, |room| room.0), lasting.0)
            }
            BackupJob::Archive { min_size, oldest_index } => {
                self.store.archive(min_size.map_or(0, |size| size.0), *oldest_index)
            }
            BackupJob::SlowStore { latency, lasting } => self.store.slow_down(latency.0, lasting.0),
            BackupJob::FailingStore { share, lasting } => self.store.fail(*share, lasting.0),
            BackupJob::Rot => self.store.rot(),
            BackupJob::ForeignObjects => self.store.add_foreign_objects(),
        }
    }

    /// Runs a process beside a node's server. It ends with the machine's power or disk, and when `client` says that it is killed.
    async fn on_machine_of<R>(&self, node: &str, client: &StoreClient, process: impl Future<Output = R>) {
        let machine = self.machine_of(node);
        if self.world.status(machine) == MachineStatus::Off {
            return;
        }
        let life = || (self.world.power_losses(machine).len(), self.world.disk_replacements(machine));
        let life_at_start = life();
        // With its own type, the whole backup would be compiled once more as a part of `poll_fn`.
        let mut process: LocalBoxFuture<'_, R> = Box::pin(process);
        poll_fn(|context| {
            let has_ended = life() != life_at_start || process.as_mut().poll(context).is_ready();
            if has_ended || client.is_killed.get() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    pub(super) async fn back_up(
        &self,
        node: &str,
        client: &StoreClient,
        keep: Option<Keep>,
        is_new_dataset: bool,
    ) -> Result<Made, BackupError> {
        let host = self.host_of(node);
        let repository = self.repository(&host, client);
        let began = self.world.now();
        self.journal.borrow_mut().attempts.push((node.to_owned(), began));
        let source = Source { is_new_dataset, ..self.source_of(node) };
        let made = back_up(&repository, &source, &Pace::new(&host, None, &|_| ())).await;
        let made = made.inspect_err(|error| self.note_failure(client, node, error))?;
        self.note_success(&made, Some(node), began, None);
        if let Some(keep) = keep {
            let removed = remove_old(&repository, keep, &made).await;
            self.note_retention(client, removed);
        }
        Ok(made)
    }

    async fn follow(&self, node: &str, client: &StoreClient, keep: Option<Keep>) {
        let host = self.host_of(node);
        self.journal.borrow_mut().attempts.push((node.to_owned(), self.world.now()));
        let is_failing = Cell::new(false);
        let rounds = RefCell::new(Vec::new());
        let report = |event: FollowEvent<'_>| match event {
            FollowEvent::Shipped { made, began, .. } => {
                is_failing.set(false);
                let mut rounds = rounds.borrow_mut();
                rounds.push(began);
                let probed_since = rounds[rounds.len().saturating_sub(ROUNDS_TO_NOTICE_ARCHIVE)];
                self.note_success(made, Some(node), began, Some(probed_since));
            }
            FollowEvent::CaughtUp(_) => {
                self.journal.borrow_mut().caught_up.push((node.to_owned(), self.world.now()))
            }
            FollowEvent::Failed(error) if !is_failing.replace(true) => {
                self.say(format_args!("of {node} fails: {error}"))
            }
            FollowEvent::Removed(removed) => self.note_retention(client, Ok(removed)),
            FollowEvent::NotRemoved(error) => self.note_retention(client, Err(error.clone())),
            _ => {}
        };
        let pace = Pace::new(&host, None, &|_| ());
        let Err(refusal) =
            follow(&self.repository(&host, client), &self.source_of(node), keep, &pace, &report).await;
        self.say(format_args!("of {node} is refused: {refusal}"));
    }

    pub(super) async fn back_up_cluster(
        &self,
        host: &SimHost,
        node: &str,
        keep: Option<Keep>,
        delay: Nanos,
        is_new_dataset: bool,
    ) -> Result<Made, BackupError> {
        let client = self.store.client(None, None);
        let repository = self.repository(host, &client);
        let dialer = SimDialer { host: host.clone(), named: self.world.address_of(node), delay };
        let began = self.world.now();
        let made =
            back_up_cluster(&repository, &dialer, is_new_dataset, &Pace::new(host, None, &|_| ())).await;
        let made = made.inspect_err(|error| self.note_failure(&client, "the cluster", error))?;
        self.note_success(&made, None, began, None);
        if let Some(keep) = keep {
            let removed = remove_old(&repository, keep, &made).await;
            self.note_retention(&client, removed);
        }
        Ok(made)
    }

    /// None if the server does not answer, or refuses.
    async fn seal_backup(&self, host: &SimHost, node: &str) -> Option<()> {
        let mut client = Client::logged_in(host, vec![self.world.address_of(node)], Nanos::from_secs(1));
        let mut order = async |word: &[u8]| {
            client.call(&[b"BACKUP", word]).await.ok().filter(|reply| !matches!(reply, Value::Error(_)))
        };
        order(b"CLEANUP").await?;
        order(b"START").await?;
        self.world.sleep(COMMAND_BACKUP_TIME).await;
        let began = self.world.now();
        order(b"SEAL").await?;
        let moment = Moment { node: Some(node.to_owned()), began, ended: self.world.now() };
        let Files(sealed) = Files::read(&self.world, self.machine_of(node), "backupdir");
        // Another job or a restore may have removed them while the reply was on its way.
        sealed.keys().find(|name| name.ends_with(".manifest"))?;
        let files = sealed.into_iter().map(|(name, content)| (format!("appendonlydir/{name}"), content));
        self.journal.borrow_mut().sealed.push((moment, Files(files.collect())));
        Some(())
    }

    async fn restore(&self, host: &SimHost, node: &str, folder: &str, second: Option<u64>) {
        let client = self.store.client(None, None);
        let repository = self.repository(host, &client);
        let pace = Pace::new(host, None, &|_| ());
        let request = RestoreRequest::to(second.map_or(RestorePoint::Newest, RestorePoint::Second));
        let mut restored = restore(&repository, folder, &request, &pace).await;
        if matches!(restored, Err(BackupError::NotThere(_))) {
            restored = restore(&repository, folder, &RestoreRequest::default(), &pace).await;
        }
        self.judge_restore(&client, restored.as_ref().err());
        let restored = match restored {
            Ok(restored) => restored,
            Err(error) => return self.say(format_args!("cannot be restored: {error}")),
        };
        self.say(format_args!(
            "{} is restored at {node}, up to second {:?}",
            restored.backup, restored.second
        ));
        let files = Files::read(&self.world, self.machine, folder);
        files.install(&self.world, self.machine_of(node));
        let own = self.host_of(node);
        files.create_folders(&own).await;
        self.world.restart(self.machine_of(node));
        self.journal.borrow_mut().restores.push(CompletedRestore {
            node: node.to_owned(),
            at: self.world.now(),
            backup: restored.backup,
            timeline: restored.timeline,
            second: restored.second,
            files,
        });
        own.disk().sync_dir(".").await.expect("a new disk has no faults");
    }

    async fn rehearse(&self, host: &SimHost, folder: &str) {
        let client = self.store.client(None, None);
        let pace = Pace::new(host, None, &|_| ());
        let restored =
            restore(&self.repository(host, &client), folder, &RestoreRequest::default(), &pace).await;
        self.judge_restore(&client, restored.as_ref().err());
        match restored {
            Ok(restored) => {
                let files = Files::read(&self.world, self.machine, folder);
                self.journal.borrow_mut().rehearsals.push((restored.backup, files));
            }
            Err(error) => self.say(format_args!("cannot be restored: {error}")),
        }
    }

    async fn verify(&self, host: &SimHost, stalls_at: Option<StoreRequest>) {
        let client = self.store.client(None, stalls_at);
        let survey = async {
            let verified = verify(&self.repository(host, &client), &Pace::new(host, None, &|_| ())).await?;
            Ok(verified.into_iter().map(|backup| (backup.name, backup.result.err())).collect())
        };
        self.judge_survey(&client, survey).await;
    }

    async fn list(&self, host: &SimHost) {
        let client = self.store.client(None, None);
        let survey = async {
            let listed = list(&self.repository(host, &client)).await?;
            Ok(listed.into_iter().map(|backup| (backup.name, backup.content.err())).collect())
        };
        self.judge_survey(&client, survey).await;
    }

    async fn prune(&self, host: &SimHost, keep: Keep, stalls_at: Option<StoreRequest>) {
        let client = self.store.client(None, stalls_at);
        let removed = prune(&self.repository(host, &client), keep).await;
        self.note_retention(&client, removed);
    }

    fn note_failure(&self, client: &StoreClient, source: &str, error: &BackupError) {
        self.say(format_args!("of {source} fails: {error}"));
        self.judge_failed_backup(client, error);
    }

    /// Only a continuous backup has `probed_since`: the time since which it has had enough rounds to probe all its pieces.
    fn note_success(&self, made: &Made, node: Option<&str>, began: Mono, probed_since: Option<Mono>) {
        let standing = &made.summary.standing;
        self.say(format_args!(
            "{} of {} is made: timeline {}, position {:?}, seconds {:?}, behind {:?}",
            made.name,
            node.unwrap_or("the cluster"),
            standing.timeline.number,
            standing.position,
            made.summary.spans,
            made.behind
        ));
        let moment = Moment { node: node.map(str::to_owned), began, ended: self.world.now() };
        let success = Success {
            made: made.clone(),
            moment,
            is_continuous: probed_since.is_some(),
            is_of_dead_server: node.is_some_and(|node| self.is_dead(node)),
            knows_archive_of: probed_since.unwrap_or(began),
            store: self.store.freeze(),
        };
        self.journal.borrow_mut().successes.push(success);
    }

    fn note_retention(&self, client: &StoreClient, removed: Result<Removed, BackupError>) {
        match removed {
            Ok(removed) => self.say(format_args!(
                "retention has removed {} backups and {} pieces",
                removed.backups, removed.pieces
            )),
            Err(error) => {
                self.say(format_args!("retention fails: {error}"));
                self.judge_failed_retention(client, &error);
            }
        }
        self.journal.borrow_mut().after_retention.push(self.store.freeze());
    }

    fn say(&self, what: std::fmt::Arguments<'_>) {
        self.world.annotate("backup-jobs", format_args!("backup {what}"));
    }

    pub(super) fn is_dead(&self, node: &str) -> bool {
        !matches!(self.world.status(self.machine_of(node)), MachineStatus::Running | MachineStatus::Paused)
    }

    fn machine_of(&self, node: &str) -> MachineId {
        self.world.machine_by_name(node).expect("the scenario has been checked")
    }

    fn host_of(&self, node: &str) -> SimHost {
        self.history.0.borrow().nodes[node].host.clone()
    }

    /// The files that the node's configuration names.
    fn source_of(&self, node: &str) -> Source {
        let spec = self.scenario.nodes.iter().map(toml::Spanned::get_ref).find(|spec| spec.name == node);
        let config = parsed_config(&self.scenario, spec.expect("the scenario has been checked"));
        Source {
            server: node.to_owned(),
            directory: ".".to_owned(),
            ..Source::of(&config, Some(config.appendonly))
        }
    }
}
