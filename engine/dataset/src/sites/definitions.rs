//! Search indexes, aliases, dictionaries and libraries of functions between sites. Each merges like a string, in a database
//! that clients do not see. Its name begins with its sort, and its value is the commands that make it, or a library's code.
//! Each site indexes its own keys.

use std::collections::BTreeMap;

use squall_site::codec::{Put, Reader};
use squall_site::{Change, Key};

use super::author::Author;
use crate::Dataset;

pub(super) const DEFINITIONS_DB: usize = u32::MAX as usize;

/// An index comes before its aliases.
const INDEX: u8 = 0;
const ALIAS: u8 = 1;
const DICTIONARY: u8 = 2;
const LIBRARY: u8 = 3;

pub(super) type Definitions = BTreeMap<Vec<u8>, Vec<u8>>;

fn library_name(name: &[u8]) -> Option<&[u8]> {
    name.strip_prefix(&[LIBRARY])
}

impl Author<'_> {
    /// `None` deletes it.
    fn define(&mut self, name: &[u8], value: Option<&[u8]>) {
        let change = value.map_or(Change::DELETE, |bytes| Change::Set { bytes, expires: None });
        self.note(Key { db: DEFINITIONS_DB, name }, change);
        let definitions = &mut self.shared.beside.definitions;
        match value {
            Some(bytes) => definitions.insert(name.to_vec(), bytes.to_vec()),
            None => definitions.remove(name),
        };
    }

    /// A flush drops all but the libraries.
    pub(super) fn flush_definitions(&mut self) {
        let names = self.shared.beside.definitions.keys().filter(|name| library_name(name).is_none());
        names.cloned().collect::<Vec<_>>().iter().for_each(|name| self.define(name, None));
    }
}

impl Dataset {
    /// The name and the code of each library that the sites share, once for each range. The last one counts.
    pub fn shared_libraries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let shared = self.site.iter().flat_map(|site| site.all_shared().rev());
        let definitions = shared.flat_map(|shared| &shared.beside.definitions);
        definitions.filter_map(|(name, code)| Some((library_name(name)?, &code[..])))
    }

    /// `None` deletes it.
    pub fn send_library(&mut self, name: &[u8], code: Option<&[u8]>) {
        let definition = [&[LIBRARY], name].concat();
        self.in_each_range(|data| data.author().into_iter().for_each(|mut it| it.define(&definition, code)));
        self.changed_libraries.push(name.to_vec());
    }

    /// Another server has changed the definition with this name.
    pub(super) fn note_definition(&mut self, name: &[u8]) {
        self.changed_libraries.extend(library_name(name).map(<[u8]>::to_vec));
    }

    pub(super) fn send_definitions(&mut self, before: &Definitions) {
        let after = self.definitions();
        self.in_each_range(|data| {
            let Some(mut author) = data.author() else { return };
            before
                .keys()
                .filter(|name| !after.contains_key(*name))
                .for_each(|name| author.define(name, None));
            for (name, bytes) in after.iter().filter(|(name, bytes)| before.get(*name) != Some(bytes)) {
                author.define(name, Some(bytes));
            }
        });
        let wanted = self.site_mut().definitions();
        self.follow_definitions(&wanted);
    }

    /// What is in force.
    pub(super) fn definitions(&self) -> Definitions {
        let (mut definitions, mut last_name) = (Definitions::new(), Vec::new());
        for mut command in self.indexes.commands() {
            let sort = match &command[0].to_ascii_uppercase()[..] {
                b"FT.ALIASADD" => ALIAS,
                b"FT.DICTADD" => DICTIONARY,
                b"FT.ALTER" => {
                    // It may have named the index by an alias.
                    command[1].clone_from(&last_name);
                    INDEX
                }
                _ => INDEX,
            };
            last_name.clone_from(&command[1]);
            let commands = definitions.entry([&[sort], &last_name[..]].concat()).or_default();
            commands.list(&command, |out, word| out.string(word));
        }
        definitions
    }

    /// Puts `wanted` in force. An alias whose index another site has dropped has no effect.
    pub(super) fn follow_definitions(&mut self, wanted: &Definitions) {
        for (name, _) in
            self.definitions().iter().filter(|(name, commands)| wanted.get(*name) != Some(commands))
        {
            match (name[0], &name[1..]) {
                (INDEX, index) => {
                    self.indexes.remove(index);
                    self.cursors.forget_index(index);
                }
                (ALIAS, alias) => drop(self.indexes.remove_alias(alias)),
                (_, dictionary) => self.indexes.dictionaries.remove(dictionary),
            }
        }
        let kept = self.definitions();
        for (_, commands) in
            wanted.iter().filter(|(name, _)| !kept.contains_key(*name) && library_name(name).is_none())
        {
            let mut from = Reader(commands);
            while let Some(words) = from.list::<_, Vec<_>>(Reader::string) {
                _ = self.indexes.apply(&words);
            }
            self.begin_index_walk();
        }
    }
}
