//! A model of slot data for migrations: the number of writes that each slot has seen, instead of keys. It covers the
//! connections between source and target, copying, deletion, replication and writing clients.

use std::collections::{BTreeMap, BTreeSet};

use squall_cluster::{
    Cluster, JobId, MigrationLink, MigrationMessage, MigrationOrder, MigrationRecord, NodeId, OrderResult,
    SetSlot, Slot, SlotSet,
};

use crate::bootstrap::FIRST_PORT;
use crate::world::{Action, MS, World};

/// Duration of one step of a node's work.
const WORK: u64 = 2 * MS;

/// The slot data of a machine. It survives a restart, as if the log were synced with every write.
#[derive(Default)]
pub struct SlotData {
    /// Writes that each slot has seen.
    pub writes: BTreeMap<Slot, u64>,
    pub records: BTreeMap<JobId, MigrationRecord>,
    /// Counts changes, so that replicas can follow.
    version: u64,
    /// The number of the connection behind each link.
    links: BTreeMap<MigrationLink, u64>,
    /// Jobs whose record has not reached the replicas yet.
    unacknowledged: Vec<(JobId, u64)>,
    copying: Option<(MigrationLink, SlotSet)>,
}

/// A connection: the initiating end, then the accepting end.
pub(crate) struct MigrationConnection {
    ends: [(usize, Option<MigrationLink>); 2],
    arrives: [u64; 2],
}

pub(crate) enum MigrationStep {
    Dial { link: MigrationLink, port: u16 },
    Arrive { connection: u64, side: usize, words: MigrationMessage },
    Data { connection: u64, writes: BTreeMap<Slot, u64> },
    Closed { link: MigrationLink },
    Copied { link: MigrationLink },
    Cleared { job: JobId, slots: SlotSet },
    Acknowledged,
}

impl World {
    /// A client writes to a slot at the node that it believes to own it. Returns whether the node acknowledged the
    /// write.
    pub fn write(&mut self, machine: usize, slot: Slot) -> bool {
        let Some(cluster) = &self.machines[machine].cluster else { return false };
        if !serves(cluster, slot) || cluster.has_writes_paused() {
            return false;
        }
        let side = &mut self.machines[machine].migration;
        *side.writes.entry(slot).or_default() += 1;
        side.version += 1;
        // Reachable replicas follow at once: losses by asynchronous replication are not tested here.
        for replica in 0..self.machines.len() {
            if self.machines[replica].primary == self.machines[machine].id {
                self.replicate_data(machine, replica);
            }
        }
        self.forward(machine);
        true
    }

    /// All machines that would serve a request for the slot.
    pub fn machines_serving(&self, slot: Slot) -> Vec<usize> {
        let serving = |machine: &usize| {
            self.machines[*machine].cluster.as_ref().is_some_and(|cluster| serves(cluster, slot))
        };
        (0..self.machines.len()).filter(serving).collect()
    }

    pub(crate) fn migration_process_stopped(&mut self, machine: usize) {
        let connections: Vec<u64> =
            std::mem::take(&mut self.machines[machine].migration.links).into_values().collect();
        connections.into_iter().for_each(|connection| self.close_migration_connection(connection, machine));
        self.machines[machine].migration.copying = None;
        self.machines[machine].migration.unacknowledged.clear();
    }

    pub(crate) fn migration_process_started(&mut self, machine: usize) {
        let (now, records) = (self.time(), self.machines[machine].migration.records.clone());
        let cluster = self.machines[machine].cluster.as_mut().expect("it starts");
        cluster.set_migration_records(records);
        cluster.dataset_loaded(now);
    }

    pub(crate) fn replicate_data(&mut self, primary: usize, replica: usize) {
        let cut = self.paths.is_cut_either_way(primary, replica);
        if cut || self.machines[replica].cluster.is_none() || self.machines[primary].cluster.is_none() {
            return;
        }
        let side = &self.machines[primary].migration;
        let (writes, records, version) = (side.writes.clone(), side.records.clone(), side.version);
        let copy = &mut self.machines[replica].migration;
        (copy.writes, copy.version) = (writes, version);
        copy.records.clone_from(&records);
        let cluster = self.machines[replica].cluster.as_mut().expect("looked at above");
        cluster.set_migration_records(records);
    }

    pub(crate) fn drop_data(&mut self, machine: usize, slots: &SlotSet) {
        let side = &mut self.machines[machine].migration;
        side.writes.retain(|slot, _| !slots.contains(*slot));
        side.version += 1;
    }

    pub(crate) fn execute_migration_order(&mut self, machine: usize, order: MigrationOrder) {
        let incarnation = self.machines[machine].incarnation;
        let plan_after = |world: &mut World, duration, step| {
            let at = world.now + duration;
            world.schedule(at, Action::Migration { machine, incarnation, step });
        };
        let plan = |world: &mut World, step| plan_after(world, WORK, step);
        match order {
            MigrationOrder::Connect { link, port, .. } => plan(self, MigrationStep::Dial { link, port }),
            MigrationOrder::Close { link } => {
                let side = &mut self.machines[machine].migration;
                if side.copying.as_ref().is_some_and(|(copying, _)| *copying == link) {
                    side.copying = None;
                }
                if let Some(connection) = side.links.remove(&link) {
                    self.close_migration_connection(connection, machine);
                }
            }
            MigrationOrder::Send { link, message: words } => {
                if self.settings.keeps_transcript {
                    self.log_migration_message(machine, link, &words);
                }
                if words == MigrationMessage::Complete {
                    self.forward(machine);
                    self.machines[machine].migration.copying = None;
                }
                self.transmit(machine, link, |connection, side| MigrationStep::Arrive {
                    connection,
                    side,
                    words,
                });
            }
            MigrationOrder::CopyKeys { link, slots } => {
                self.machines[machine].migration.copying = Some((link, slots));
                self.forward(machine);
                plan_after(self, self.settings.copy_duration, MigrationStep::Copied { link });
            }
            MigrationOrder::SetKeysAside { .. } => {}
            MigrationOrder::DeleteKeys { job, slots } => plan(self, MigrationStep::Cleared { job, slots }),
            MigrationOrder::Record { job, record } => {
                let side = &mut self.machines[machine].migration;
                match record {
                    Some(record) => drop(side.records.insert(job, record)),
                    None => drop(side.records.remove(&job)),
                }
                side.version += 1;
                let (version, records) = (side.version, side.records.clone());
                side.unacknowledged.push((job, version));
                self.machines[machine].cluster.as_mut().expect("it orders").set_migration_records(records);
                plan(self, MigrationStep::Acknowledged);
            }
        }
    }

    pub(crate) fn migration_step(&mut self, machine: usize, step: MigrationStep) {
        let now = self.time();
        match step {
            MigrationStep::Dial { link, port } => self.connect_to_target(machine, link, port),
            MigrationStep::Arrive { connection, side, words } => {
                let Some(to) =
                    self.migration_connections.get(&connection).map(|connection| connection.ends[side])
                else {
                    return;
                };
                if let (true, Some(link)) = (to.0 == machine, to.1) {
                    self.notify(machine, |cluster| cluster.migration_message(link, words, now));
                }
            }
            MigrationStep::Data { connection, writes } => {
                if self.migration_connections.contains_key(&connection) {
                    let side = &mut self.machines[machine].migration;
                    side.writes.extend(writes);
                    side.version += 1;
                }
            }
            MigrationStep::Closed { link } => {
                self.machines[machine].migration.links.remove(&link);
                self.notify(machine, |cluster| cluster.migration_closed(link, now));
            }
            MigrationStep::Copied { link } => {
                self.notify(machine, |cluster| cluster.migration_copied(link, now))
            }
            MigrationStep::Cleared { job, slots } => {
                self.drop_data(machine, &slots);
                self.notify(machine, |cluster| cluster.migration_keys_deleted(job, now));
            }
            MigrationStep::Acknowledged => self.acknowledge(machine),
        }
    }

    fn notify(&mut self, machine: usize, what: impl FnOnce(&mut Cluster)) {
        if self.machines[machine].cluster.is_some() {
            self.update_replication(machine);
            what(self.machines[machine].cluster.as_mut().expect("looked at above"));
        }
        self.handle_events(machine);
    }

    /// CLUSTER SETSLOT at a primary, which sends it to its replicas in sync first.
    pub fn set_slot(&mut self, machine: usize, slot: Slot, step: SetSlot) -> OrderResult {
        self.cluster(machine).check_set_slot(slot, step, false)?;
        for replica in self.followers_reached(machine) {
            self.run_command(replica, |cluster, now| cluster.replay_set_slot(slot, step, now));
        }
        self.run_command(machine, |cluster, now| cluster.set_slot(slot, step, false, now))
    }

    pub fn followers_reached(&self, machine: usize) -> Vec<usize> {
        let id = self.machines[machine].id;
        let is_cut = |other: usize| self.paths.is_cut_either_way(machine, other);
        let follows = |other: &usize| {
            let follower = &self.machines[*other];
            follower.primary.is_some() && follower.primary == id && follower.cluster.is_some()
        };
        let former = id.and_then(|id| self.followers.get(&id)).into_iter().flatten().copied();
        former.filter(follows).filter(|other| !is_cut(*other)).collect()
    }

    /// Acknowledges the records that all reachable replicas have.
    fn acknowledge(&mut self, machine: usize) {
        let replicas = self.followers_reached(machine);
        replicas.iter().for_each(|replica| self.replicate_data(machine, *replica));
        let now = self.time();
        for (job, _) in std::mem::take(&mut self.machines[machine].migration.unacknowledged) {
            self.notify(machine, |cluster| cluster.migration_recorded(job, now));
        }
    }

    /// Sends the changes of the slots that are being copied.
    fn forward(&mut self, machine: usize) {
        let side = &self.machines[machine].migration;
        let Some((link, slots)) = side.copying.clone() else { return };
        let writes = side.writes.iter().filter(|(slot, _)| slots.contains(**slot));
        let writes = writes.map(|(slot, count)| (*slot, *count)).collect();
        self.transmit(machine, link, |connection, _| MigrationStep::Data { connection, writes });
    }

    fn transmit(
        &mut self,
        machine: usize,
        link: MigrationLink,
        step: impl FnOnce(u64, usize) -> MigrationStep,
    ) {
        let Some(id) = self.machines[machine].migration.links.get(&link).copied() else { return };
        let latency = self.latency();
        let now = self.now;
        let Some(connection) = self.migration_connections.get_mut(&id) else { return };
        let side = usize::from(connection.ends[0] == (machine, Some(link)));
        let target = connection.ends[side].0;
        if self.paths.is_cut(machine, target) {
            return;
        }
        let at = (now + latency).max(connection.arrives[side]);
        connection.arrives[side] = at;
        let incarnation = self.machines[target].incarnation;
        self.schedule(at, Action::Migration { machine: target, incarnation, step: step(id, side) });
    }

    fn connect_to_target(&mut self, machine: usize, link: MigrationLink, port: u16) {
        let now = self.time();
        let target = usize::from(port - FIRST_PORT);
        let cut = self.paths.is_cut_either_way(machine, target);
        if cut || self.machines[target].cluster.is_none() {
            return self.notify(machine, |cluster| cluster.migration_closed(link, now));
        }
        let taken = self.machines[target].cluster.as_mut().expect("looked at above").migration_accepted();
        self.sequence += 1;
        let id = self.sequence;
        let connection = MigrationConnection {
            ends: [(machine, Some(link)), (target, Some(taken))],
            arrives: [self.now; 2],
        };
        self.migration_connections.insert(id, connection);
        self.machines[machine].migration.links.insert(link, id);
        self.machines[target].migration.links.insert(taken, id);
        self.notify(machine, |cluster| cluster.migration_opened(link, now));
    }

    /// Closes the connection. The other side learns of it after all data that was sent before.
    fn close_migration_connection(&mut self, id: u64, by: usize) {
        let Some(mut connection) = self.migration_connections.remove(&id) else { return };
        for end in 0..2 {
            let (machine, link) = connection.ends[end];
            if machine == by {
                continue;
            }
            let (incarnation, at) =
                (self.machines[machine].incarnation, (self.now + WORK).max(connection.arrives[end]));
            if let Some(link) = link {
                self.schedule(
                    at,
                    Action::Migration { machine, incarnation, step: MigrationStep::Closed { link } },
                );
            }
            // Data in flight still arrives.
            connection.ends[1 - end].1 = None;
        }
        if connection.ends.iter().any(|(_, link)| link.is_some()) {
            self.migration_connections.insert(id, connection);
        }
    }

    /// Closes the connections over cut paths, as TCP keepalive would.
    pub fn close_migrations_over_cut_paths(&mut self) {
        let broken: Vec<(u64, usize, usize)> = self
            .migration_connections
            .iter()
            .map(|(id, connection)| (*id, connection.ends[0].0, connection.ends[1].0))
            .filter(|(_, one, other)| self.paths.is_cut_either_way(*one, *other))
            .collect();
        for (id, one, other) in broken {
            let now = self.time();
            self.migration_connections.remove(&id);
            for machine in [one, other] {
                let links = &self.machines[machine].migration.links;
                let link = links.iter().find(|(_, connection)| **connection == id).map(|(link, _)| *link);
                if let Some(link) = link {
                    self.machines[machine].migration.links.remove(&link);
                    self.notify(machine, |cluster| cluster.migration_closed(link, now));
                }
            }
        }
    }

    fn log_migration_message(&mut self, machine: usize, link: MigrationLink, words: &MigrationMessage) {
        let connection = self.machines[machine]
            .migration
            .links
            .get(&link)
            .and_then(|id| self.migration_connections.get(id));
        let other = connection.map(|connection| {
            if connection.ends[0].0 == machine { connection.ends[1].0 } else { connection.ends[0].0 }
        });
        let text: Vec<String> = words
            .to_args()
            .into_iter()
            .map(|word| match NodeId::parse(word.as_bytes()) {
                Some(id) if self.machine_of(id).is_some() => self.machine_label(id),
                Some(_) => "job".to_owned(),
                None => word,
            })
            .collect();
        let to = other.map_or("?".to_owned(), |other| other.to_string());
        self.log(format!("{machine} => {to}  {}", text.join(" ")));
    }
}

/// Whether a node would serve a request for the slot.
fn serves(cluster: &Cluster, slot: Slot) -> bool {
    let owns = cluster.owner(slot).map(|node| node.id) == Some(cluster.myself().id);
    owns && cluster.is_ok() && !cluster.migrations().is_slot_paused(slot)
}

/// The machines that hold writes of a slot, for messages of tests.
pub fn write_counts(world: &World, slot: Slot) -> BTreeSet<(usize, u64)> {
    let held = |machine: usize| Some((machine, *world.machines[machine].migration.writes.get(&slot)?));
    (0..world.machines.len()).filter_map(held).collect()
}
