//! `rename-command`: commands that have another name for clients, or none. Names are translated as soon as a
//! request of a client or script arrives. The replication stream, the append-only file, the logs and ACL
//! rules use the original names, so replicas need no such setting.

use std::collections::{BTreeMap, BTreeSet};

use squall_resp::{Args, OwnedArgs};

use crate::config::Config;

#[derive(Default)]
pub struct CommandRenames {
    /// From new name to original name, both in lower case.
    original_names: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Names that no longer work, in lower case.
    disabled: BTreeSet<Vec<u8>>,
}

impl CommandRenames {
    pub fn of(config: &Config) -> CommandRenames {
        let mut renames = CommandRenames::default();
        for (original, name) in &config.renamed_commands {
            let original = original.to_ascii_lowercase().into_bytes();
            renames.disabled.insert(original.clone());
            // `original` may itself be the new name of another command.
            let original = renames.original_names.remove(&original).unwrap_or(original);
            if !name.is_empty() {
                let name = name.to_ascii_lowercase().into_bytes();
                renames.disabled.remove(&name);
                renames.original_names.insert(name, original);
            }
        }
        renames
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.disabled.is_empty()
    }

    /// Whether a command, named in lower case, no longer has its name.
    pub fn hides(&self, name: &str) -> bool {
        self.disabled.contains(name.as_bytes())
    }

    /// `None` if the name in the request means what it says. Else the request under the original name of its command,
    /// unless that is disabled.
    #[inline]
    pub fn renamed_request(&self, args: Args<'_>) -> Option<Option<OwnedArgs>> {
        if self.is_empty() {
            return None;
        }
        let name = args.get(0)?.to_ascii_lowercase();
        let Some(original) = self.original_names.get(&name) else {
            return self.disabled.contains(&name).then_some(None);
        };
        Some(Some(OwnedArgs::from_slices(&Vec::from_iter([&original[..]].into_iter().chain(args.skip(1))))))
    }
}
