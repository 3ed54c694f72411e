//! A model of one plain server around the real rules. Its data is a list of numbered writes, each one byte long, so that
//! a test can see what a lineage only claims.

use squall_base::Address;
use squall_clock::{Mono, Nanos, Now};
use squall_lineage::{
    AttachedReplica, DataFile, Decisions, Generation, Handover, Lineage, Link, Plain, Report, Role,
    Sentinels, Settings, Setup, Situation, Storage, Stream, Transfer,
};
use squall_replication::{ReplId, ReplicaKey};

pub const CATCH_UP_TIMEOUT: Nanos = Nanos::from_secs(10);

pub fn address(index: usize) -> Address {
    Address::new(format!("server-{index}"), 6379)
}

pub fn index_of(address: &Address) -> usize {
    address.host["server-".len()..].parse().expect("the model has made it")
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Persistence {
    Nothing,
    Snapshots,
}

#[derive(Clone)]
pub struct Snapshot {
    pub writes: Vec<u32>,
    pub id: ReplId,
    pub lineage: Lineage,
}

#[derive(Clone, Default)]
pub struct Disk {
    pub snapshot: Option<Snapshot>,
    pub record: Option<String>,
    /// The writes in the copies of discarded data.
    pub copies: Vec<u32>,
}

pub struct Server {
    pub persistence: Persistence,
    pub configured: Option<Address>,
    pub disk: Disk,
    pub process: Option<Process>,
}

pub struct Process {
    pub rules: Plain,
    pub state: State,
    /// The latest question of this server that has not arrived yet, by its callee.
    pub calls: [Option<(Address, Report)>; 2],
    /// Whether a decision is on its way to the disk.
    pub awaits_record: bool,
    pub last_save_began: Mono,
}

/// All that the rules learn about their server.
pub struct State {
    pub role: ModelRole,
    pub handover: Option<Handover>,
    pub writes: Vec<u32>,
    pub id: ReplId,
    /// False at a replica that has never had data.
    pub has_position: bool,
    pub replicas: Vec<usize>,
}

pub enum ModelRole {
    Loading(Option<Address>),
    Waiting,
    /// With the giver, while a fetch is open.
    CatchingUp(Option<usize>),
    Leading,
    Following(ModelLink),
}

pub struct ModelLink {
    pub primary: Address,
    /// While the stream is down: since when.
    pub down_since: Option<Mono>,
    pub has_synced: bool,
    pub is_ordered: bool,
    pub refused_at: Option<Mono>,
    pub chain: Vec<String>,
}

impl Server {
    /// Begins a process, which reads its record and is then loading.
    pub fn start(&mut self, run_id: ReplId, now: Now) {
        let setup = Setup {
            run_id: run_id.to_string(),
            data_path: "dump.rdb".to_owned(),
            record_path: "decisions.conf".to_owned(),
            replicaof: self.configured.clone(),
            ports: [6379, 0],
            remembers_role: true,
        };
        let mut rules = Plain::new(Decisions::new(setup), now.mono);
        assert!(rules.begin_reading());
        if let Some(text) = &self.disk.record {
            assert!(rules.read_record(text).expect("it is whole").is_some());
        }
        let role = ModelRole::Loading(rules.choose_role(None));
        let state = State {
            role,
            handover: None,
            writes: Vec::new(),
            id: run_id,
            has_position: false,
            replicas: Vec::new(),
        };
        let calls = [None, None];
        self.process = Some(Process { rules, state, calls, awaits_record: false, last_save_began: now.mono });
    }

    /// Ends the load, and has the rules give their first order. `dataset` names the data of a primary without files.
    pub fn load(&mut self, dataset: ReplId, now: Now) {
        let Process { rules, state, .. } = self.process.as_mut().expect("it runs");
        let snapshot = self.disk.snapshot.clone();
        let header = snapshot.as_ref().map(|snapshot| DataFile {
            is_written_by_squall: true,
            is_log: false,
            created: 0,
            history: Some(snapshot.id.as_str()),
            generation: Generation::of(snapshot.id).unwrap_or_default(),
        });
        rules.files_loaded(header.as_ref());
        let lineage = match snapshot {
            Some(Snapshot { writes, id, lineage }) => {
                (state.writes, state.id) = (writes, id);
                Some(lineage)
            }
            None => rules.role_at_start().is_none().then(|| Lineage::new(dataset, now.unix_ms())),
        };
        state.has_position = lineage.is_some();
        rules.lineage_loaded(lineage, state.stream(), now);
        rules.start(&state.situation(now), self.persistence != Persistence::Nothing);
    }

    pub fn save(&mut self, now: Now) {
        let process = self.process.as_mut().expect("it runs");
        let State { writes, id, .. } = &process.state;
        let Some(lineage) = process.rules.lineage(process.state.stream()) else { return };
        self.disk.snapshot = Some(Snapshot { writes: writes.clone(), id: *id, lineage });
        process.last_save_began = now.mono;
        if process.rules.has_unsaved_sync() {
            process.rules.sync_saved();
        }
    }

    pub fn store_record(&mut self) {
        let process = self.process.as_mut().expect("it runs");
        let decisions = process.rules.decisions();
        let is_needed = |record: &&_| self.disk.record.is_some() || **record != decisions.empty_record();
        if let Some(record) = decisions.record().filter(is_needed) {
            self.disk.record = Some(record.to_string());
        }
        process.awaits_record = false;
    }

    pub fn storage(&self) -> Storage {
        let last_save_began = self.process.as_ref().expect("it runs").last_save_began;
        match self.persistence {
            Persistence::Nothing => Storage::Nothing,
            Persistence::Snapshots => Storage::Snapshot { last_save_began },
        }
    }
}

impl Process {
    pub fn lineage(&self) -> Option<Lineage> {
        self.rules.lineage(self.state.stream())
    }

    pub fn takes_writes(&self) -> bool {
        let is_held = self.awaits_record || self.rules.awaits_first_answer() || self.state.handover.is_some();
        matches!(self.state.role, ModelRole::Leading) && !is_held
    }
}

impl State {
    pub fn link(&self) -> Option<&ModelLink> {
        if let ModelRole::Following(link) = &self.role { Some(link) } else { None }
    }

    pub fn link_mut(&mut self) -> Option<&mut ModelLink> {
        if let ModelRole::Following(link) = &mut self.role { Some(link) } else { None }
    }

    /// The server whose stream this one receives.
    pub fn source(&self) -> Option<usize> {
        self.link().filter(|link| link.down_since.is_none()).map(|link| index_of(&link.primary))
    }

    pub fn is_loading(&self) -> bool {
        matches!(self.role, ModelRole::Loading(_))
    }

    pub fn stream(&self) -> Stream {
        let offset = self.writes.len() as u64;
        Stream {
            id: self.id,
            offset,
            next_offset: offset,
            is_counted: self.has_position,
            changes: 0,
            is_following: !matches!(self.role, ModelRole::Loading(_) | ModelRole::Leading),
        }
    }

    pub fn situation(&self, now: Now) -> Situation<'_> {
        let role = match &self.role {
            ModelRole::Loading(primary) => Role::Loading { will_follow: primary.as_ref() },
            ModelRole::Waiting => Role::Waiting,
            ModelRole::CatchingUp(giver) => {
                Role::CatchingUp(giver.map_or(Transfer::Over, |_| Transfer::Waiting))
            }
            ModelRole::Leading => Role::Leading,
            ModelRole::Following(link) => {
                let down_for = link.down_since.map_or(Nanos::ZERO, |since| now.mono.since(since));
                Role::Following(Link {
                    primary: &link.primary,
                    is_streaming: link.down_since.is_none(),
                    has_found_primary: link.has_synced || link.refused_at.is_some(),
                    is_ordered: link.is_ordered,
                    refuses: link.refused_at.is_some(),
                    refused_at: link.refused_at,
                    down_for,
                    silent_for: down_for,
                    chain: &link.chain,
                    own_address: None,
                })
            }
        };
        let attached = |index: &usize| AttachedReplica {
            connection: ReplicaKey(*index as u64),
            address: address(*index),
            silent_for: Nanos::ZERO,
        };
        Situation {
            now,
            settings: Settings {
                keeps_dataset: true,
                catch_up_timeout: CATCH_UP_TIMEOUT,
                stops_when_cut_off: true,
                ping_period: Nanos::from_secs(10),
                announced_host: "",
                announced_port: 6379,
            },
            role,
            handover: self.handover.as_ref(),
            stream: self.stream(),
            has_data: !self.writes.is_empty(),
            is_loading: self.is_loading(),
            is_copying: false,
            replicas: self.replicas.iter().map(attached).collect(),
            sentinels: Sentinels::Absent,
        }
    }
}
