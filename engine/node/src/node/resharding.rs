//! How a node reads files for another one, and how one starts with such data.

use squall_clock::Now;
use squall_commands::Engine;
use squall_commands::cluster::{Routing, SlotOwner};
use squall_commands::config::{Config, Shard};
use squall_store::rdb::{Loaded, NO_DATASET_ID};

use super::subsystems::Subsystems;
use super::{Node, NodeOptions};
use crate::persistence::Outcome;
use crate::resharding::Part;
use crate::snapshot;

impl Node {
    /// A node that only loads its files. It needs no timer, and no effects but those on the disk.
    pub fn reader(config: Config, seed: [u8; 32], now: Now) -> Node {
        let mut engine = Engine::new(Config { replicaof: None, key_load_delay_us: 0, ..config }, seed, now);
        let mut subsystems = Subsystems::new(&mut engine);
        if let Some(shard) = engine.config.shard.filter(|shard| shard.has_fixed_slots) {
            // The log of a shard is replayed with the slots under which it was written.
            let (first, last) = Shard::slots(shard.index, shard.count);
            let mut routing = Routing::default();
            routing.cluster_is_up = true;
            routing.set_owner_of_range(first, last, SlotOwner::ThisNode);
            engine.routing = Some(Box::new(routing));
        } else if engine.config.cluster_enabled {
            subsystems.cluster_state.start(&mut engine, &mut subsystems.effects);
        }
        // A reader must not begin a log, even if it loads a snapshot.
        subsystems.persistence.log.set_wanted(false, &mut subsystems.effects);
        subsystems.persistence.start_survey(&mut engine, &mut subsystems.effects);
        Node { engine, subsystems }
    }

    /// Like [`Node::new`]. With a part, the node loads no dataset.
    pub fn with_part(options: NodeOptions, part: Option<Part>, now: Now) -> Node {
        let mut engine = Engine::new(options.config, options.seed, now);
        engine.process_info = options.environment;
        let mut subsystems = Subsystems::new(&mut engine);
        subsystems.given_part = part.map(Box::new);
        subsystems.start(&mut engine);
        Node { engine, subsystems }
    }

    /// Takes the data of a reader that has loaded it, or of a node that has exited.
    pub fn take_part(&mut self) -> Part {
        let Node { engine, subsystems } = self;
        let mut aux = subsystems.replication.snapshot_aux(engine);
        aux.dataset_id.get_or_insert_with(|| NO_DATASET_ID.to_owned());
        aux.attachments.graphs = Default::default();
        drop(engine.data.keyspace.abort_snapshot());
        let empty = engine.data.create_keyspace();
        let part = Part {
            keyspace: std::mem::replace(&mut engine.data.keyspace, empty),
            aux,
            options: snapshot::options(engine),
            users: subsystems.listeners.has_begun().then(|| engine.acl.file_text().into()),
            is_logged: engine.config.appendonly,
            is_unsaved: false,
        };
        // Handles to this node may remain. Its indexes and its backlog must not.
        *engine = Engine::new(Config::clone(&engine.config), [0; 32], engine.data.now);
        *subsystems = Subsystems::new(engine);
        part
    }
}

impl Subsystems {
    pub(super) fn start_with_part(&mut self, engine: &mut Engine, part: Part) {
        let Part { keyspace, aux, users, is_logged, is_unsaved, .. } = part;
        (engine.data.keyspace, engine.data.loading) = (keyspace, true);
        let users = users.map_or(Ok(()), |text| engine.load_users("the users", &text).map(drop));
        if let Err(reason) = users.and_then(|()| engine.adopt(&aux.attachments)) {
            return self.effects.fatal(format!("Can't start with the data of the shards: {reason}"));
        }
        engine.snapshot_requested = is_unsaved && !engine.config.save.is_empty();
        if is_logged && engine.config.appendonly {
            return self.persistence.resume_log(engine, &mut self.effects, aux);
        }
        let loaded = Loaded { aux, keys: engine.data.keyspace.len() as u64, ..Loaded::default() };
        if is_unsaved {
            // The disk has no room yet, so the start must not wait for a new append-only file.
            self.persistence.log.begin_late();
            self.persistence.poll_log(engine, &mut self.effects);
            self.replication.restore(engine, &mut self.effects, Some(&loaded));
            return self.loaded(engine);
        }
        self.persistence_outcome(engine, Outcome::Loaded(Some(Box::new(loaded))));
    }
}
