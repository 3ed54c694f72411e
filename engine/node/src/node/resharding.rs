//! How a node gives its data up for resharding, and how one starts with such data.

use squall_clock::{Nanos, Now};
use squall_commands::config::Config;
use squall_commands::{Engine, Role, ShutdownOptions};
use squall_store::rdb::{Loaded, NO_DATASET_ID};

use super::subsystems::Subsystems;
use super::{Node, NodeOptions, Restart, shutdown};
use crate::persistence::Outcome;
use crate::resharding::Part;
use crate::snapshot;

/// A server with `shards` is one node while it is a replica.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Promotion {
    #[default]
    Ordinary,
    Awaited,
    HeldByReplicas,
}

impl Node {
    /// A node that only loads its files. It needs no timer, and no effects but those on the disk.
    pub fn reader(config: Config, seed: [u8; 32], now: Now) -> Node {
        let mut engine = Engine::new(Config { replicaof: None, key_load_delay_us: 0, ..config }, seed, now);
        let mut subsystems = Subsystems::new(&mut engine);
        subsystems.cluster_state.start(&mut engine, &mut subsystems.effects);
        subsystems.persistence.start_loading(&mut engine, &mut subsystems.effects);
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

    /// Once it is a primary, this node exits with a [`Restart`] that `reshards`.
    pub fn exit_at_promotion(&mut self) {
        self.subsystems.promotion = Promotion::Awaited;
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
            return self.effects.fatal(format!("Can't start after the resharding: {reason}"));
        }
        engine.snapshot_requested = is_unsaved && !engine.config.save.is_empty();
        if is_logged && engine.config.appendonly {
            return self.persistence.resume_log(engine, &mut self.effects, aux);
        }
        let loaded = Loaded { aux, keys: engine.data.keyspace.len() as u64, ..Loaded::default() };
        self.persistence_outcome(engine, Outcome::Loaded(Some(Box::new(loaded))));
    }

    pub(super) fn exit_if_promoted(&mut self, engine: &mut Engine) {
        if self.promotion == Promotion::Ordinary
            || engine.data.role != Role::Primary
            || engine.data.loading
            || engine.scripts.is_suspended()
            || self.shutdown.is_some()
            || self.persistence.log.is_beginning()
        {
            return;
        }
        if self.replication.replicas_online() > 0 {
            if std::mem::replace(&mut self.promotion, Promotion::HeldByReplicas) == Promotion::Awaited {
                self.effects.warning("This server keeps one shard for as long as it has replicas");
            }
            return;
        }
        let options = ShutdownOptions { save: Some(false), now: true, ..ShutdownOptions::default() };
        let restart = Restart { delay: Nanos::ZERO, is_orderly: true, reshards: true };
        shutdown::begin(engine, self, options, Some(restart), None);
    }
}
