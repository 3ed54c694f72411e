//! Replicates *definitions*: search indexes, aliases, dictionaries and libraries of functions.
//!
//! Each definition merges like a string key, in a database that clients do not see. Its name begins with a
//! byte for its sort. Its value is the commands that create it, or the code of a library. The contents of an
//! index are not replicated, since each site indexes its own keys.

use std::collections::BTreeMap;

use squall_dataset::Dataset;
use squall_search::Defined;
use squall_site::codec::{Put, Reader};
use squall_site::{Change, Key};

use crate::author::Author;
use crate::site::{Site, SiteData};

/// The database that effects on definitions name. The keyspace has no such database.
pub(crate) const DEFINITIONS_DB: usize = u32::MAX as usize;

// The sorts of definitions. They are put in force in this order, because an alias needs its index.
const INDEX: u8 = 0;
const ALIAS: u8 = 1;
const DICTIONARY: u8 = 2;
const LIBRARY: u8 = 3;

/// The value of each definition, by its name with the byte for its sort.
pub(crate) type Definitions = BTreeMap<Vec<u8>, Vec<u8>>;

/// The name of the library, if the definition is one.
pub(crate) fn library_name(name: &[u8]) -> Option<&[u8]> {
    name.strip_prefix(&[LIBRARY])
}

impl Author<'_> {
    /// Writes the new value of a definition, or with `None` deletes it.
    fn define(&mut self, name: &[u8], value: Option<&[u8]>) {
        let change =
            value.map_or(Change::DELETE, |bytes| Change::Set { bytes, expires: None, is_birth: false });
        self.note(Key { db: DEFINITIONS_DB, name }, change);
        let definitions = &mut self.shared.beside.definitions;
        match value {
            Some(bytes) => definitions.insert(name.to_vec(), bytes.to_vec()),
            None => definitions.remove(name),
        };
    }

    /// Deletes the definitions that a flush drops, which are all but the libraries.
    pub(crate) fn flush_definitions(&mut self) {
        let names = self.shared.beside.definitions.keys().filter(|name| library_name(name).is_none());
        names.cloned().collect::<Vec<_>>().iter().for_each(|name| self.define(name, None));
    }
}

impl SiteData<'_> {
    /// Sends the new code of a library of functions, or with `None` its deletion.
    pub fn send_library(&mut self, name: &[u8], code: Option<&[u8]>) {
        let definition = [&[LIBRARY], name].concat();
        self.in_each_range(|data| {
            if let Some(mut author) = data.author() {
                author.define(&definition, code);
            }
        });
        self.site.changed_libraries.push(name.to_vec());
    }

    /// Sends the difference between the definitions `before` a command and those that are in force now.
    pub(crate) fn send_definitions(&mut self, before: &Definitions) {
        let after = in_force(self.data);
        self.in_each_range(|data| {
            let Some(mut author) = data.author() else { return };
            for name in before.keys().filter(|name| !after.contains_key(*name)) {
                author.define(name, None);
            }
            for (name, bytes) in after.iter().filter(|(name, bytes)| before.get(*name) != Some(bytes)) {
                author.define(name, Some(bytes));
            }
        });
        // The command may have created the index for an alias that has had no effect so far.
        follow_definitions(self.data, &self.site.definitions());
    }
}

impl Site {
    /// The name and the code of each library that the sites share. A library appears once for each range that
    /// has it, and its last appearance counts.
    pub fn shared_libraries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let definitions = self.all_shared().rev().flat_map(|shared| &shared.beside.definitions);
        definitions.filter_map(|(name, code)| Some((library_name(name)?, &code[..])))
    }
}

/// The indexes, aliases and dictionaries that are in force in the dataset, as definitions.
pub(crate) fn in_force(data: &Dataset) -> Definitions {
    let mut definitions = Definitions::new();
    for (defined, name, mut command) in data.indexes.definitions() {
        let sort = match defined {
            Defined::Index => INDEX,
            Defined::Alias => ALIAS,
            Defined::Dictionary => DICTIONARY,
        };
        // The command may have named its index by an alias, which can mean another index at another site.
        name.clone_into(&mut command[1]);
        definitions.entry([&[sort], name].concat()).or_default().list(&command, |out, word| out.string(word));
    }
    definitions
}

/// Puts `wanted` in force: drops each definition that differs, and then creates those that are missing. An
/// alias whose index another site has dropped has no effect.
pub(crate) fn follow_definitions(data: &mut Dataset, wanted: &Definitions) {
    for (name, _) in in_force(data).iter().filter(|(name, commands)| wanted.get(*name) != Some(commands)) {
        match (name[0], &name[1..]) {
            (INDEX, index) => {
                data.indexes.remove(index);
                data.cursors.forget_index(index);
            }
            (ALIAS, alias) => drop(data.indexes.remove_alias(alias)),
            (_, dictionary) => data.indexes.dictionaries.remove(dictionary),
        }
    }
    let kept = in_force(data);
    for (_, commands) in
        wanted.iter().filter(|(name, _)| !kept.contains_key(*name) && library_name(name).is_none())
    {
        let mut from = Reader(commands);
        while let Some(words) = from.list::<_, Vec<_>>(Reader::string) {
            _ = data.indexes.apply(&words);
        }
        data.begin_index_walk();
    }
}
