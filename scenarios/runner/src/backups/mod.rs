//! Runs the production code of backups in a simulated world, and checks what it has promised.
//!
//! - `jobs`: the entries of `[[backup]]`, and a journal of what they report; `liveness`: when they may fail;
//! - `store`: their object store; `bucket`: its objects and rules;
//! - `network`: how a backup of a cluster reaches its nodes;
//! - `check`: after the run, restores all that was reported or is listed; `truth`: what the restored data has to be;
//!   `spare_server`: loads it.
//!
//! # Terms
//!
//! - A backup consists of **pieces**, which hold its data and may be shared with other backups, and of an **index**,
//!   which lists them. A backup exists as long as its index does.
//! - A **span** is a range of seconds to each of which a backup's log can be restored.
//! - **Retention** removes old backups. Its **collector** then announces and removes the pieces that no index needs.
//! - A **lease** is an object by which a job tells collectors that it is at work.
//! - A **continuous** backup (`--follow`) works in rounds, each of which **ships** a new backup in place of its last.

mod bucket;
mod check;
mod jobs;
mod liveness;
mod network;
mod spare_server;
mod store;
mod truth;

use std::cell::RefCell;
use std::rc::Rc;

use squall_backup::{Key, Repository, Target};
use squall_clock::{Mono, Nanos};
use squall_net::Host;
use squall_scenario_format::file::Scenario;
use squall_sim::{History, MachineId, Process, SimHost, World};

use crate::nodes::invariants::InvariantLog;
use crate::nodes::state_history::StateHistory;
use crate::run::operator::run_on_machine;
use crate::run::run_record::{AimRecord, BackupVerdict};
use jobs::Journal;
use store::ObjectStore;

/// After the run, the jobs get this long to end, and a continuous backup to catch up. An idle server notes a time meanwhile.
const SETTLING: Nanos = Nanos::from_secs(9);
const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

/// The backups of one run.
pub(crate) struct Backups {
    world: World,
    scenario: Scenario,
    history: StateHistory,
    store: ObjectStore,
    key: Option<Key>,
    /// Runs the jobs, and later the check. A job of a node uses that node's disk and clock.
    machine: MachineId,
    /// Runs a server with restored data.
    spare: MachineId,
    journal: RefCell<Journal>,
}

impl Backups {
    /// `history` is recorded by the nodes.
    pub(crate) fn new(world: &World, scenario: &Scenario, history: &StateHistory) -> Rc<Backups> {
        Rc::new(Backups {
            world: world.clone(),
            scenario: scenario.clone(),
            history: history.clone(),
            store: ObjectStore::new(world),
            key: Key::parse(KEY).filter(|_| scenario.encrypted_backups),
            machine: world.add_machine("backup-jobs"),
            spare: world.add_machine("backup-spare"),
            journal: RefCell::default(),
        })
    }

    /// Starts each job at its time after `begin`, and the backup of each aim after the moment that `log` reports.
    pub(crate) fn start(self: &Rc<Self>, begin: Mono, log: &Rc<InvariantLog>, aims: &Rc<RefCell<AimRecord>>) {
        let (backups, log, aims) = (Rc::clone(self), Rc::clone(log), Rc::clone(aims));
        let program = move |host: SimHost| {
            for aim in backups.scenario.aims.iter().map(toml::Spanned::get_ref) {
                let Some(delay) = aim.backup else { continue };
                let moment = log.rounds.borrow_mut().await_moment(aim, begin);
                let (backups, aims, own) = (Rc::clone(&backups), Rc::clone(&aims), host.clone());
                host.spawn(async move {
                    let Ok(hit) = moment.await else { return };
                    let at = hit.at + delay.0;
                    if at < begin + backups.scenario.fault_phase.duration.0 {
                        own.sleep_until(at).await;
                        backups.back_up_for_aim(&own, &aims).await;
                    }
                });
            }
            for (number, step) in backups.scenario.backups.iter().enumerate() {
                let backups = Rc::clone(&backups);
                let step = step.get_ref().clone();
                let own = host.clone();
                host.spawn(async move {
                    own.sleep_until(begin + step.at.0).await;
                    backups.run(&own, number, &step.job).await;
                });
            }
            Box::pin(std::future::pending()) as Process
        };
        self.world.start(self.machine, Rc::new(program));
    }

    /// Backs the cluster up through its first node that runs, and notes for how long that may have paused writes.
    async fn back_up_for_aim(&self, host: &SimHost, aims: &RefCell<AimRecord>) {
        let mut names = self.scenario.nodes.iter().map(|node| &node.get_ref().name);
        let Some(node) = names.find(|node| !self.is_dead(node)) else { return };
        let place = aims.borrow().disturbances.len();
        aims.borrow_mut().disturbances.push(self.world.now()..Mono(u64::MAX));
        drop(self.back_up_cluster(host, node, None, Nanos::ZERO, false).await);
        if let Some(period) = aims.borrow_mut().disturbances.get_mut(place) {
            period.end = self.world.now();
        }
    }

    /// Heals the store, lets the jobs end, and checks all backups. The clients must have stopped, and the nodes
    /// must have converged.
    pub(crate) async fn check(self: &Rc<Self>, history: &History) -> BackupVerdict {
        self.store.heal();
        self.world.sleep(SETTLING).await;
        self.world.crash(self.machine);
        // Requests that were sent before that still arrive.
        self.world.sleep(Nanos::from_millis(100)).await;
        let backups = Rc::clone(self);
        let history = history.clone();
        let check = move |host| {
            let (backups, transactions) = (Rc::clone(&backups), history.transactions());
            async move { check::check(&backups, &host, &transactions).await }
        };
        run_on_machine(&self.world, self.machine, check).await
    }

    fn repository<'a>(&self, host: &'a SimHost, target: &'a dyn Target) -> Repository<'a> {
        Repository::new(host, target, self.key.clone())
    }
}
