//! `rename-command`: commands that have another name for clients, or none. Names are translated as soon as a
//! request of a client or script arrives. The replication stream, the append-only file, the logs and ACL
//! rules use the original names, so replicas need no such setting.

use std::collections::{BTreeMap, BTreeSet};

use squall_resp::{Args, Output, OwnedArgs};

use crate::config::Config;
use crate::dispatch::Dispatched;
use crate::engine::Engine;
use crate::node_control::NodeControl;
use crate::session::Session;
use crate::table::CommandLookup;

#[derive(Default)]
pub(crate) struct CommandRenames {
    /// From new name to original name, both in lower case.
    original_names: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Names that no longer work, in lower case.
    disabled: BTreeSet<Vec<u8>>,
}

/// What a command name in a request means.
enum ResolvedName {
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
    pub fn is_empty(&self) -> bool {
        self.disabled.is_empty()
    }

    /// Whether a command, named in lower case, no longer has its name.
    pub fn hides(&self, name: &str) -> bool {
        self.disabled.contains(name.as_bytes())
    }

    fn resolve(&self, name: &[u8]) -> ResolvedName {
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
}

fn replace_name(original: &[u8], args: Args<'_>) -> OwnedArgs {
    let arguments: Vec<&[u8]> = std::iter::once(original).chain(args.iter().skip(1)).collect();
    OwnedArgs::from_slices(&arguments)
}

impl Engine {
    /// [`Engine::dispatch`] on a server with renamed commands. The stream of a primary may use both kinds of
    /// names.
    #[cold]
    pub(crate) fn dispatch_renamed(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> Dispatched {
        match args.get(0).map(|name| self.command_renames.resolve(name)) {
            Some(ResolvedName::Renamed(original)) => {
                let request = replace_name(&original, args);
                self.dispatch_by_original_name(session, output, request.as_args(), node)
            }
            Some(ResolvedName::Disabled) if !session.is_primary_link() => {
                let error = self.lookup_error(CommandLookup::UnknownCommand, args);
                self.reject(error, None, session, output);
                Dispatched::Done
            }
            _ => self.dispatch_by_original_name(session, output, args, node),
        }
    }
}
