//! The conditions under which a command may run, derived from its flags. The dispatcher compares them with the
//! state of the server and the session.

use super::{CommandSpec, Flag};

/// A set of conditions that must hold before a command may run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Preconditions(pub(crate) u16);

impl Preconditions {
    /// Required by every command: for states that concern all commands, such as CLIENT PAUSE.
    pub(crate) const ANY: u16 = 1;
    pub(crate) const WRITE: u16 = 1 << 1;
    pub(crate) const DENY_OOM: u16 = 1 << 2;
    pub(crate) const NOT_WHILE_LOADING: u16 = 1 << 3;
    pub(crate) const NOT_WHILE_STALE: u16 = 1 << 4;
    pub(crate) const AUTHENTICATED: u16 = 1 << 5;
    pub(crate) const MULTI: u16 = 1 << 6;
    pub(crate) const NOT_WHILE_SUBSCRIBED: u16 = 1 << 7;
    /// The command has keys, whose slots may be served by another node.
    pub(crate) const ROUTED: u16 = 1 << 8;
    /// PING tells whether the server can keep what is written, and a read must not show what it could not keep.
    pub(crate) const DISK: u16 = 1 << 9;

    pub(crate) fn of(command: &CommandSpec) -> Preconditions {
        let flags = command.flags;
        let mut bits = Preconditions::ANY | Preconditions::MULTI;
        let mut add = |condition: bool, bit: u16| bits |= if condition { bit } else { 0 };
        let writes = flags.has(Flag::Write) || flags.has(Flag::MayReplicate) || flags.is_writing_script();
        add(writes, Preconditions::WRITE);
        add(flags.has(Flag::DenyOom), Preconditions::DENY_OOM);
        add(!flags.has(Flag::Loading), Preconditions::NOT_WHILE_LOADING);
        add(!flags.has(Flag::Stale), Preconditions::NOT_WHILE_STALE);
        add(!flags.has(Flag::NoAuth), Preconditions::AUTHENTICATED);
        add(!flags.has(Flag::WhileSubscribed), Preconditions::NOT_WHILE_SUBSCRIBED);
        add(flags.has(Flag::ReportsDisk) || flags.has(Flag::ReadOnly), Preconditions::DISK);
        let has_keys = !command.key_specs.is_empty() || command.key_finder.is_some();
        add(has_keys || flags.has(Flag::RunsTransaction), Preconditions::ROUTED);
        Preconditions(bits)
    }

    #[inline]
    pub(crate) fn intersects(self, unmet: Preconditions) -> bool {
        self.0 & unmet.0 != 0
    }
}
