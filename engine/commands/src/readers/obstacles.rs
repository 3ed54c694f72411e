//! What keeps a reader from loading a dataset, apart from the values of its keys.

use squall_config::Config;
use squall_config::server_release::Version;

use super::{OLDEST_REDIS, Reader};
use crate::Engine;

/// The default of `databases` in Redis and Valkey.
const DATABASES_DEFAULT: usize = 16;

/// Something that a reader cannot load, or cannot be told.
pub struct Obstacle {
    pub db: usize,
    /// The key, or the name of a library. It is empty if the obstacle concerns no single one.
    pub key: Vec<u8>,
    pub cause: String,
}

impl Reader {
    /// The libraries that this reader cannot load, and one key of each database that it does not have. A server ends if a full
    /// sync brings it either. A release that is too old gives up its own data, and then fails to load any dataset.
    pub fn obstacles_beside_values(self, engine: &Engine) -> Vec<Obstacle> {
        if let Some(cause) = self.objection_to_release() {
            return vec![Obstacle { db: 0, key: Vec::new(), cause }];
        }
        let libraries =
            engine.scripts.libraries.by_name.iter().filter(|(_, library)| library.uses_server_table);
        let of_libraries = libraries.filter_map(|(name, _)| {
            Some(Obstacle { db: 0, key: name.clone(), cause: self.objection_to_server_table()? })
        });
        let of_databases = (1..engine.data.keyspace.databases()).filter_map(|db| {
            let cause = self.objection_to_database(&engine.config, db)?;
            let entry = engine.data.keyspace.db(db).iter().next()?;
            Some(Obstacle { db, key: entry.key().to_vec(), cause })
        });
        of_libraries.chain(of_databases).collect()
    }

    /// A replica that fails to select a database applies the following writes to the previous one.
    pub fn objection_to_database(self, config: &Config, db: usize) -> Option<String> {
        if config.cluster_enabled && !self.is_valkey_since(Version(9, 0)) {
            return (db > 0).then(|| format!("{self} has only database 0 in a cluster"));
        }
        let default = if config.cluster_enabled { 1 } else { DATABASES_DEFAULT };
        let count = self.databases.unwrap_or(default).max(1);
        (db >= count).then(|| match self.databases {
            Some(1..) => format!("the databases of this {self} end at number {}", count - 1),
            _ => format!("this {self} may have fewer databases; let masteruser ask it with CONFIG GET"),
        })
    }

    pub(super) fn objection_to_release(self) -> Option<String> {
        (self.version < OLDEST_REDIS).then(|| format!("{self} is older than Redis {OLDEST_REDIS}"))
    }

    /// Only Valkey has `server` as another name for `redis` in Lua.
    pub(super) fn objection_to_server_table(self) -> Option<String> {
        (!self.is_valkey).then(|| format!("{self} has no Lua table named server"))
    }
}
