//! The dataset as a whole: its keys, and what belongs to it beside them ([`Attachments`]). A load and a full
//! synchronisation replace it; a reset empties it.

use squall_site::SlotRange;
use squall_store::Keyspace;
use squall_store::rdb::Attachments;

use crate::Engine;
use crate::state::routing::WHOLE_DATABASES_NOTE;
use crate::state::scripts::library::Libraries;
use crate::state::shared::settings::Kind;

/// Fails if a library of functions cannot be loaded. A replica asks this before it gives up its own dataset.
pub fn check_libraries(attachments: &Attachments) -> Result<(), String> {
    Libraries::default().replace_all(&attachments.functions)
}

impl Engine {
    /// Replaces the keys. The old ones are freed in slices. All watched keys count as changed.
    pub fn replace_keyspace(&mut self, keyspace: Keyspace) {
        self.data.replace_keyspace(keyspace);
        self.deliver_notifications();
    }

    /// Empties the dataset, with everything that belongs to it.
    pub fn drop_dataset(&mut self) {
        let empty = self.data.create_keyspace();
        self.replace_keyspace(empty);
        self.adopt(&Attachments::default()).expect("there is no library that could be refused");
    }

    /// Whether the server has keys, indexes or functions.
    pub fn has_data(&self) -> bool {
        !self.data.keyspace.is_empty()
            || !self.data.indexes.is_empty()
            || !self.scripts.libraries.by_name.is_empty()
    }

    /// What has to travel with the keys.
    pub fn attachments(&self) -> Attachments {
        let migrations = self.slot_migration_notes.iter();
        Attachments {
            functions: self.scripts.libraries.codes(),
            slot_migrations: migrations.map(|(job, note)| format!("{job} {note}")).collect(),
            group_records: self.group_records.clone(),
            cross_shard: self.cross_shard_records(),
            indexes: self.data.indexes.commands(),
            graphs: self.data.indexes.graphs(),
            site: self.site.as_ref().map(|site| site.to_fields()).unwrap_or_default(),
            stream_gaps: squall_site_data::encode_gaps(&self.data, SlotRange::all()),
            author: self.data.author,
            delayed_flush: self.data.delayed_flush,
        }
    }

    /// Takes over what came with the keys of another dataset. The error names a library of functions that cannot be
    /// loaded, or an index. The records of a group are left to its protocol, which knows which of them are valid.
    pub fn adopt(&mut self, attachments: &Attachments) -> Result<(), String> {
        let migrations = attachments.slot_migrations.iter().filter_map(|line| line.split_once(' '));
        squall_site_data::adopt_site(&mut self.data, &mut self.site, &attachments.site)?;
        squall_site_data::adopt_gaps(&mut self.data, &attachments.stream_gaps)?;
        self.data.adopt_indexes(&attachments.indexes, &attachments.graphs)?;
        self.slot_migration_notes = migrations.map(|(job, note)| (job.to_owned(), note.to_owned())).collect();
        if !self.config.cluster_enabled {
            self.slot_migration_notes.remove(WHOLE_DATABASES_NOTE);
        }
        self.data.cross_shard.clear();
        for record in &attachments.cross_shard {
            self.apply_record(record).map_err(|error| String::from_utf8_lossy(&error.text()).into_owned())?;
        }
        self.data.author = attachments.author;
        self.data.delayed_flush = attachments.delayed_flush;
        self.shared.unapply(Kind::Library);
        self.scripts.libraries.replace_all(&attachments.functions)
    }
}
