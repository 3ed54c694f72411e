//! The start of a server: it continues the history of its files, and then takes its first role.

use squall_base::Address;
use squall_clock::Nanos;
use squall_commands::Engine;
use squall_lineage::{DataFile, FollowReason, History, Order, Plain};
use squall_replication::{Position, ReplId, ReplOffset};
use squall_store::rdb::{Aux, Loaded};

use super::plain::{address_of, generation_of_file};
use super::role::Role;
use super::{Replication, dataset_id, new_id};
use crate::effect::Effects;
use crate::persistence::Persistence;
use crate::probes::Probe;

impl Replication {
    /// Announces the primary that this server will follow when its files are loaded, or that it will follow none.
    pub fn will_follow(&mut self, engine: &mut Engine, primary: Option<Address>) {
        if let Role::Loading { will_follow } = &mut self.role {
            *will_follow = primary;
            self.publish_role(engine);
        }
    }

    /// Continues the history of the loaded file, if the dataset matches the file's position.
    pub fn restore(&mut self, engine: &mut Engine, effects: &mut Effects, loaded: Option<&Loaded>) {
        let aux = loaded.map(|loaded| &loaded.aux);
        let generation =
            self.tell(engine, effects, |rules, _| rules.files_loaded(aux.map(header_of).as_ref()));
        if let Some(rules) = self.rules() {
            engine.set_replicaof(rules.role_at_start().map(|Address { host, port }| (host, port)));
        }
        if let Some(cluster) = self.authority.cluster_mut() {
            cluster.files_loaded(loaded);
        }
        self.dataset_id = dataset_id::of_start(engine, loaded, self.origin());
        if let Some(loaded) = loaded {
            if let Some(generation) = generation {
                // This id stays if the history cannot be continued.
                self.primary.reset_replication_id(new_id(engine, generation));
            }
            let is_restore = self.rules().is_some_and(Plain::leads_with_restore);
            crate::site::note_loaded_file(engine, loaded.aux.aof_base && !is_restore);
            // The append-only file of Redis and Valkey has no position, so a restart from it costs a full sync.
            let forgets_position = engine.config.appendonly && engine.config.imitated.is_some();
            if !forgets_position {
                self.restore_position(effects, loaded);
            }
        }
        self.load_lineage(engine, aux);
    }

    fn restore_position(&mut self, effects: &mut Effects, loaded: &Loaded) {
        // If expired keys were left out, this server would have other data than a replica at the same
        // position, and a partial sync would never mend that.
        let Some(aux) = loaded.aux.replication.as_ref().filter(|_| loaded.expired_keys == 0) else { return };
        if let Some(id) = ReplId::parse(aux.id.as_bytes()) {
            effects.probe(Probe::HistoryRestored);
            self.primary.restore(Position { id, offset: ReplOffset(aux.offset) });
            // After a partial sync the stream does not repeat its last SELECT.
            self.stream_db = aux.stream_db.unwrap_or(0) as usize;
        }
    }

    /// Gives a server its role once the dataset is loaded, unless a group or a cluster names its primary.
    pub fn start(&mut self, engine: &mut Engine, persistence: &Persistence, effects: &mut Effects) {
        let keeps_files = persistence.keeps_files(engine);
        if self.tell(engine, effects, |rules, server| rules.start(server, keeps_files)).is_none() {
            let follow = |primary| Order::Follow(primary, FollowReason::Configured);
            let order = address_of(&engine.config.replicaof).map_or(Order::Lead(History::Loaded), follow);
            self.change_role(engine, effects, order);
        }
        // This may be the founder of a group that has lost its directory. The other members get time to say so, before
        // it shows an empty dataset to their clients, and acknowledges writes that the group never gets.
        if self.rules().is_some_and(Plain::has_unconfirmed_empty_start) && engine.config.has_proxy_port() {
            let wait = Nanos::from_millis(2 * engine.config.group_timeout_ms);
            engine.node_status.proxies_wait_until = engine.data.now.mono + wait;
        }
        while let Some(order) = self.rules_mut().and_then(Plain::poll_order) {
            self.change_role(engine, effects, order);
        }
        self.tell(engine, effects, Plain::started);
        self.decide_on_writes(engine);
    }
}

fn header_of(aux: &Aux) -> DataFile<'_> {
    DataFile {
        is_written_by_squall: aux.is_written_by_squall(),
        is_log: aux.aof_base,
        created: aux.created_s,
        history: aux.replication.as_ref().map(|position| position.id.as_str()),
        generation: generation_of_file(aux),
    }
}
