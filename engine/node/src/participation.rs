//! This node's part in a cluster or in a group. It begins when the files of the last process have been read.

use squall_commands::Engine;

#[derive(Default)]
pub(crate) enum Participation<Files, State> {
    /// The node is not configured to take part.
    #[default]
    Absent,
    /// The protocol waits for its files to be read.
    Reading(Files),
    Running(Box<State>),
}

impl<Files, State> Participation<Files, State> {
    /// Whether the node is configured to take part, even if the protocol is not running yet.
    pub fn is_configured(&self) -> bool {
        !matches!(self, Participation::Absent)
    }

    pub fn running(&self) -> Option<&State> {
        match self {
            Participation::Running(state) => Some(state),
            Participation::Absent | Participation::Reading(_) => None,
        }
    }

    pub fn running_mut(&mut self) -> Option<&mut State> {
        match self {
            Participation::Running(state) => Some(state),
            Participation::Absent | Participation::Reading(_) => None,
        }
    }

    /// Starts the protocol once its files have been read. Does nothing in any other state.
    pub fn begin(&mut self, state: impl FnOnce(Files) -> State) {
        *self = match std::mem::take(self) {
            Participation::Reading(files) => Participation::Running(Box::new(state(files))),
            other => other,
        };
    }
}

/// Whether the node takes part in neither a cluster nor a group, so that operators or sentinels choose its primary.
pub(crate) fn is_plain(engine: &Engine) -> bool {
    !engine.config.cluster_enabled && engine.config.group_members.is_empty()
}
