//! This server's role, with the data that exists only in that role. `transitions` changes it.

use squall_base::Address;
use squall_base::invariants::{Checked, ensure};
use squall_clock::Mono;
use squall_commands::Engine;
use squall_lineage::Handover;

use super::Replication;
use super::plain::Fetch;
use super::primary_link::PrimaryLink;
use crate::effect::{Effects, LinkId};
use crate::facts::RoleName;

pub(super) enum Role {
    /// The server reads its files. It announces the primary that it will follow afterwards, since ROLE and INFO would
    /// otherwise show a loading replica as a primary.
    Loading {
        will_follow: Option<Address>,
    },
    /// It follows nobody, and takes no writes: a member of a group until it knows its primary, and a plain server
    /// until it gets REPLICAOF.
    Waiting {
        since: Mono,
    },
    /// A plain primary waits for its peers, and fetches the writes that its files lack.
    CatchingUp {
        fetch: Option<Box<Fetch>>,
    },
    Leading {
        handover: Option<Handover>,
    },
    /// `handover` is set while the primary is a former replica that has been asked to take over, and has not answered.
    Following {
        link: Box<PrimaryLink>,
        handover: Option<Handover>,
    },
}

/// How ROLE and INFO show a primary that is not known yet.
pub(super) const UNKNOWN_PRIMARY: (&str, u16) = ("?", 0);

/// What commands need to know of the role, and read from the engine.
#[derive(PartialEq, Eq)]
struct Published {
    role: squall_commands::Role,
    primary_link_down: bool,
    is_refusing: bool,
    is_catching_up: bool,
}

impl Role {
    pub fn name(&self) -> RoleName {
        match self {
            Role::Loading { .. } => RoleName::Loading,
            Role::Waiting { .. } => RoleName::Waiting,
            Role::CatchingUp { .. } => RoleName::CatchingUp,
            Role::Leading { .. } => RoleName::Leading,
            Role::Following { .. } => RoleName::Following,
        }
    }

    /// Whether only another server can add to this one's history.
    #[inline]
    pub fn is_following(&self) -> bool {
        !matches!(self, Role::Loading { .. } | Role::Leading { .. })
    }

    pub fn is_catching_up(&self) -> bool {
        matches!(self, Role::CatchingUp { .. })
    }

    /// Whether this server is a replica that does not receive a primary's stream.
    pub fn lacks_stream(&self) -> bool {
        match self {
            Role::Loading { .. } | Role::Leading { .. } => false,
            Role::Waiting { .. } | Role::CatchingUp { .. } => true,
            Role::Following { link, .. } => !link.is_streaming(),
        }
    }

    /// The link to the server whose writes this one applies: its primary, or the giver of a catch-up.
    #[inline]
    pub fn link(&self) -> Option<&PrimaryLink> {
        match self {
            Role::Following { link, .. } => Some(link),
            Role::CatchingUp { fetch } => Some(&fetch.as_ref()?.link),
            Role::Loading { .. } | Role::Waiting { .. } | Role::Leading { .. } => None,
        }
    }

    pub fn link_mut(&mut self) -> Option<&mut PrimaryLink> {
        match self {
            Role::Following { link, .. } => Some(link),
            Role::CatchingUp { fetch } => Some(&mut fetch.as_mut()?.link),
            Role::Loading { .. } | Role::Waiting { .. } | Role::Leading { .. } => None,
        }
    }

    /// The link, if `id` is still its connection. Events of an earlier connection may arrive late.
    pub fn link_with(&mut self, id: LinkId) -> Option<&mut PrimaryLink> {
        self.link_mut().filter(|link| link.id() == Some(id))
    }

    #[inline]
    pub fn handover(&self) -> Option<&Handover> {
        match self {
            Role::Leading { handover } | Role::Following { handover, .. } => handover.as_ref(),
            Role::Loading { .. } | Role::Waiting { .. } | Role::CatchingUp { .. } => None,
        }
    }

    #[inline]
    pub fn is_handing_over(&self) -> bool {
        self.handover().is_some()
    }

    pub fn take_handover(&mut self) -> Option<Handover> {
        match self {
            Role::Leading { handover } | Role::Following { handover, .. } => handover.take(),
            Role::Loading { .. } | Role::Waiting { .. } | Role::CatchingUp { .. } => None,
        }
    }

    /// The letter in the lines of the log.
    pub fn letter(&self) -> char {
        if matches!(self, Role::Waiting { .. } | Role::Following { .. }) { 'S' } else { 'M' }
    }
}

impl Replication {
    /// Gives the engine its copies of the role. This has to follow each change of the role, or of the link's state.
    pub(super) fn publish_role(&mut self, engine: &mut Engine) {
        let status = &mut engine.node_status;
        Published {
            role: engine.data.role,
            primary_link_down: status.primary_link_down,
            is_refusing: status.is_refusing,
            is_catching_up: status.is_catching_up,
        } = self.published();
        self.primary.suppress_pings(self.role.is_handing_over());
    }

    fn published(&self) -> Published {
        let is_replica = self.is_following() || matches!(self.role, Role::Loading { will_follow: Some(_) });
        Published {
            role: if is_replica { squall_commands::Role::Replica } else { squall_commands::Role::Primary },
            primary_link_down: self.role.lacks_stream(),
            is_refusing: self.refuses_dataset() && self.rules().is_some(),
            is_catching_up: self.role.is_catching_up(),
        }
    }

    /// Compares all copies of the role with the role itself, between two turns.
    pub fn check_role(&self, engine: &Engine, effects: &Effects) -> Checked {
        let status = &engine.node_status;
        let copies = Published {
            role: engine.data.role,
            primary_link_down: status.primary_link_down,
            is_refusing: status.is_refusing,
            is_catching_up: status.is_catching_up,
        };
        ensure(copies == self.published(), "the engine knows the server's role")?;
        ensure(effects.role == self.role.letter(), "the log names the server's role")?;
        ensure(
            matches!(self.role, Role::Loading { .. }) || self.primary.is_following() == self.is_following(),
            "only a primary adds to its history",
        )?;
        ensure(
            engine.data.write_holds.by_node || !self.role_holds_writes(engine.data.now.mono),
            "writes wait while the role is open",
        )
    }
}
