//! What keeps a reader from loading a dataset, apart from the values of its keys.

use squall_config::Config;
use squall_config::server_release::Version;

use super::Reader;
use crate::Engine;

/// Something that a reader cannot load, or cannot be told.
pub struct Obstacle {
    pub db: usize,
    /// The key, or the name of a library.
    pub key: Vec<u8>,
    pub cause: String,
}

impl Reader {
    /// The libraries that this reader cannot load, and one key of each database that it does not have. A server ends if a full
    /// sync brings it either.
    pub fn obstacles_beside_values(self, engine: &Engine) -> Vec<Obstacle> {
        let libraries = engine.scripts.libraries.codes_by_name().into_iter();
        let of_libraries = libraries.filter_map(|(name, code)| {
            Some(Obstacle { db: 0, key: name, cause: self.objection_to_library(&code)? })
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
        let is_missing = db > 0 && config.cluster_enabled && !self.is_valkey_since(Version(9, 0));
        is_missing.then(|| format!("{self} has only database 0 in a cluster"))
    }

    /// Only Valkey has `server` as another name for `redis` in Lua.
    pub(super) fn objection_to_library(self, code: &[u8]) -> Option<String> {
        const CALL: &[u8] = b"server.register_function";
        let is_refused = !self.is_valkey && code.windows(CALL.len()).any(|text| text == CALL);
        is_refused.then(|| format!("{self} loads no library that calls server.register_function"))
    }
}
