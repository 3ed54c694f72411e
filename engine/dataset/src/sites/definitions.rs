//! Search indexes, aliases and dictionaries between sites. Each merges like a string, in a database that clients do not
//! see. Its name begins with its sort, and its value is the commands that make it. Each site indexes its own keys.

use std::collections::BTreeMap;

use squall_site::codec::{Put, Reader};

use crate::Dataset;

pub(super) const DEFINITIONS_DB: usize = u32::MAX as usize;

/// An index comes before its aliases.
const INDEX: u8 = 0;
const ALIAS: u8 = 1;
const DICTIONARY: u8 = 2;

pub(super) type Definitions = BTreeMap<Vec<u8>, Vec<u8>>;

impl Dataset {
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
        for (_, commands) in wanted.iter().filter(|(name, _)| !kept.contains_key(*name)) {
            let mut from = Reader(commands);
            while let Some(words) = from.list::<_, Vec<_>>(Reader::string) {
                _ = self.indexes.apply(&words);
            }
            self.begin_index_walk();
        }
    }
}
