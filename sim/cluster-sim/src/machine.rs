//! A machine: a process that may be started many times, and a disk that outlives it.

use std::collections::BTreeMap;

use rand_core::Rng;
use squall_clock::Mono;
use squall_cluster::wire::Ports;
use squall_cluster::{BusLink, CloseReason, Cluster, Event, NodeId, Observed, Options, ReplicationInfo};

use crate::bootstrap::{BUS_OFFSET, FIRST_PORT, HOST};
use crate::managed::ZONES;
use crate::slot_migration::SlotData;
use crate::world::{Action, MS, World};

/// Larger worlds measure what the protocol costs, so their turns are not checked.
const CHECKED_MACHINES_MAX: usize = 300;

#[derive(Default)]
pub struct Machine {
    pub cluster: Option<Cluster>,
    observed: Observed,
    pub id: Option<NodeId>,
    pub nodes_conf: Option<String>,
    pub(crate) links: BTreeMap<BusLink, u64>,
    /// Counts starts. Events that were meant for an earlier process are dropped.
    pub(crate) incarnation: u64,
    pub primary: Option<NodeId>,
    pub replication: ReplicationInfo,
    pub votes: Vec<(u64, NodeId)>,
    pub lost_slots: usize,
    pub promotions: usize,
    /// The published messages that it has taken from other nodes.
    pub published: usize,
    pub migration: SlotData,
    pub(crate) timer_at: u64,
    /// Until then the process is paused; its kernel still accepts bytes.
    paused_until: u64,
}

impl World {
    /// Kills the process: its connections are closed, new ones refused.
    pub fn kill(&mut self, machine: usize) {
        self.stop_process(machine);
        let ended: Vec<u64> = self.machines[machine].links.values().copied().collect();
        for id in ended {
            self.close_connection(id, machine, CloseReason::Lost);
        }
        self.machines[machine].links.clear();
    }

    /// Turns the machine off: peers get no answer at all.
    pub fn power_off(&mut self, machine: usize) {
        self.stop_process(machine);
        let ended: Vec<u64> = std::mem::take(&mut self.machines[machine].links).into_values().collect();
        for id in ended {
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.stalled = true;
            }
        }
        self.paths.unpowered.insert(machine);
    }

    /// Pauses the process for `ms` milliseconds. Input waits.
    pub fn pause(&mut self, machine: usize, ms: u64) {
        let until = self.now + ms * MS;
        let machine = &mut self.machines[machine];
        machine.paused_until = machine.paused_until.max(until);
    }

    /// If the machine that has to handle `action` is paused, returns when it resumes.
    pub(crate) fn resumes_at(&self, action: &Action) -> Option<u64> {
        let machine = match action {
            Action::Timer { machine, .. } | Action::Close { machine, .. } => *machine,
            Action::Persisted { machine, .. } | Action::Migration { machine, .. } => *machine,
            // The peer's kernel would accept the connection at once. Waiting until the process resumes looks the same
            // to the caller, as no data is exchanged before.
            Action::Connect { port, .. } => usize::from(port - BUS_OFFSET - FIRST_PORT),
            Action::Receive { connection, side, .. } => self.connections.get(connection)?.ends[*side].0,
        };
        let until = self.machines.get(machine)?.paused_until;
        (until > self.now).then_some(until)
    }

    fn stop_process(&mut self, machine: usize) {
        self.migration_process_stopped(machine);
        // Without the texts of its saves, the disk gets one last save.
        if let Some(cluster) =
            self.machines[machine].cluster.take().filter(|_| !self.options.formats_nodes_conf)
        {
            self.machines[machine].nodes_conf = Some(cluster.nodes_conf_text());
        }
        self.machines[machine].incarnation += 1;
        self.machines[machine].paused_until = 0;
        self.log(format!("{machine} ends"));
    }

    /// Starts the process with the data on its disk.
    pub fn start(&mut self, machine: usize) {
        let now = self.time();
        self.paths.cut.retain(|(from, to)| *from != machine && *to != machine);
        self.paths.unpowered.remove(&machine);
        let port = FIRST_PORT + machine as u16;
        let mut options = Options {
            ports: Ports { client: port, bus: port + BUS_OFFSET, other_client: 0 },
            announced_host: HOST.to_owned(),
            ..self.options.clone()
        };
        if options.management.is_some() {
            options.announced.zone = format!("zone{}", machine % ZONES);
        }
        let mut seed = [0; 32];
        self.rng.fill_bytes(&mut seed);
        let subject = &mut self.machines[machine];
        let cluster = match &subject.nodes_conf {
            Some(text) => Cluster::restore(options, seed, text, now).expect("what was written can be read"),
            None => Cluster::create(options, seed, now),
        };
        (subject.cluster, subject.observed) = (Some(cluster), Observed::default());
        subject.primary = None;
        subject.timer_at = u64::MAX;
        self.note_node_id(machine);
        self.log(format!("{machine} starts"));
        self.migration_process_started(machine);
        self.handle_events(machine);
    }

    pub(crate) fn note_node_id(&mut self, machine: usize) {
        let id = self.cluster(machine).myself().id;
        if let Some(former) = self.machines[machine].id.replace(id) {
            self.machines_by_id.remove(&former);
        }
        self.machines_by_id.insert(id, machine);
    }

    /// Performs the effects that the cluster's state machine asks for.
    pub(crate) fn handle_events(&mut self, machine: usize) {
        let incarnation = self.machines[machine].incarnation;
        while let Some(event) = self.machines[machine].cluster.as_mut().and_then(Cluster::poll_event) {
            match event {
                Event::Connect { link, port, .. } => {
                    let at = self.now + self.settings.latency_min;
                    self.schedule(at, Action::Connect { machine, incarnation, link, port, knocks: 0 });
                }
                Event::Send { link, bytes } => self.send(machine, link, bytes),
                Event::Close { link } => {
                    if let Some(id) = self.machines[machine].links.remove(&link) {
                        self.close_connection(id, machine, CloseReason::Lost);
                    }
                }
                Event::Persist { generation, text } => {
                    let at = self.now + self.settings.disk_latency;
                    self.schedule(at, Action::Persisted { machine, incarnation, generation, text });
                }
                Event::Promote | Event::StartEmpty => {
                    self.machines[machine].primary = None;
                    self.machines[machine].promotions += 1;
                    self.log(format!("{machine} is promoted"));
                }
                Event::Follow { primary, .. } => {
                    self.machines[machine].primary = Some(primary);
                    self.followers.entry(primary).or_default().insert(machine);
                    self.log(format!("{machine} follows {}", self.machine_label(primary)));
                }
                Event::PauseWrites => {
                    let (now, offset) = (self.time(), self.machines[machine].replication.offset);
                    let cluster = self.machines[machine].cluster.as_mut().expect("it lives");
                    cluster.writes_paused(offset, now);
                    self.log(format!("{machine} pauses writes"));
                }
                Event::ResumeWrites => self.log(format!("{machine} resumes writes")),
                Event::SlotsLost(slots) => {
                    self.drop_data(machine, &slots);
                    self.machines[machine].lost_slots += slots.len();
                    self.log(format!("{machine} lost {slots}"));
                }
                Event::Availability { ok } => {
                    self.log(format!("{machine} finds the cluster {}", if ok { "ok" } else { "down" }));
                }
                Event::SlotMigration(order) => self.execute_migration_order(machine, order),
                Event::Management(order) => self.execute_management_order(machine, order),
                Event::Published { .. } => self.machines[machine].published += 1,
                Event::Log { .. } => {}
            }
        }
        let is_checked = self.machines.len() <= CHECKED_MACHINES_MAX;
        let Machine { cluster: Some(cluster), observed, .. } = &mut self.machines[machine] else { return };
        if is_checked && let Err(invariant) = cluster.check_invariants(observed) {
            panic!("invariant violated: {invariant} (machine {machine} at {} ms)", self.now / MS);
        }
        let at = cluster.poll_timeout().0.max(self.now);
        if at < self.machines[machine].timer_at || self.machines[machine].timer_at < self.now {
            self.machines[machine].timer_at = at;
            self.schedule(at, Action::Timer { machine, incarnation });
        }
    }

    /// Replication as the cluster sees it: an offset that follows the primary's offset while the primary is
    /// reachable.
    pub(crate) fn update_replication(&mut self, machine: usize) {
        let followed = self.machines[machine].primary.and_then(|id| self.machine_of(id));
        let reached = followed.filter(|primary| {
            self.machines[*primary].cluster.is_some() && !self.paths.is_cut_either_way(*primary, machine)
        });
        if let Some(primary) = reached {
            self.replicate_data(primary, machine);
        }
        let now = Mono(self.now);
        let replicas_online = self.followers_reached(machine).len();
        let mut facts = self.machines[machine].replication;
        match (self.machines[machine].primary, reached) {
            (None, _) => {
                facts.offset += 10;
                facts = ReplicationInfo { link_up: false, down_since: None, replicas_online, ..facts };
            }
            (Some(_), Some(primary)) => {
                let offset = self.machines[primary].replication.offset;
                facts =
                    ReplicationInfo { offset, link_up: true, has_synced: true, ..ReplicationInfo::default() };
            }
            (Some(_), None) => {
                facts.link_up = false;
                facts.down_since.get_or_insert(now);
            }
        }
        self.machines[machine].replication = facts;
        self.machines[machine].cluster.as_mut().expect("it lives").set_replication(facts);
    }
}
