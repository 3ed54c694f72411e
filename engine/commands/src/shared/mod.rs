//! Shared settings: users, parameters, functions and scripts that are set at `proxy-port` reach all servers.
//!
//! - `changes`: the commands that change them, and how other servers apply their changes;
//! - `exchange`: sending a change at once, and comparing with one server after the other; the command SHARED.
//!
//! The node keeps them in `shared-settings-file`, and has them applied and compared periodically.
//! Nothing happens at a server without `proxy-port` until another one sends it settings.

pub(crate) mod changes;
mod exchange;

pub(crate) use exchange::COMMANDS;

pub use crate::state::shared::Direction;
