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

/// What a command name in a request means.
pub(crate) enum ResolvedName {
    /// The name is not renamed.
    Unchanged,
    /// The request names the command with this original name.
    Renamed(Vec<u8>),
    Disabled,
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

    pub(crate) fn resolve(&self, name: &[u8]) -> ResolvedName {
        let name = name.to_ascii_lowercase();
        match self.original_names.get(&name) {
            Some(original) => ResolvedName::Renamed(original.clone()),
            None if self.disabled.contains(&name) => ResolvedName::Disabled,
            None => ResolvedName::Unchanged,
        }
    }

    /// The request with the original command name. `None` if the command is disabled.
    pub fn with_original_name(&self, request: OwnedArgs) -> Option<OwnedArgs> {
        match request.as_args().get(0).map(|name| self.resolve(name)) {
            Some(ResolvedName::Renamed(original)) => Some(replace_name(&original, request.as_args())),
            Some(ResolvedName::Disabled) => None,
            Some(ResolvedName::Unchanged) | None => Some(request),
        }
    }

    /// With `rename-command`: the request under the original name of its command, or `None` if that is disabled.
    #[inline]
    pub fn renamed_request(&self, args: Args<'_>) -> Option<Option<OwnedArgs>> {
        (!self.is_empty()).then(|| self.with_original_name(OwnedArgs::from_args(args)))
    }
}

pub(crate) fn replace_name(original: &[u8], args: Args<'_>) -> OwnedArgs {
    let arguments: Vec<&[u8]> = std::iter::once(original).chain(args.iter().skip(1)).collect();
    OwnedArgs::from_slices(&arguments)
}
