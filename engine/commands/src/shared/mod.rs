//! Shared settings: users, parameters, functions and scripts that are set at `proxy-port` reach all servers. At a member
//! of a group, users and parameters do so from the ordinary port too.
//!
//! - `changes`: the commands that change them, and how other servers apply their changes;
//! - `exchange`: sending a change at once, and comparing with one server after the other; the command SHARED;
//! - `members`: the election of a group's primary, and the creation of a group;
//! - `standing`: when a member may share a change; `members_login`: which changes would lock the members out.
//!
//! The node keeps them in `shared-settings-file`, and has them applied and compared periodically.
//! Nothing is compared periodically at a server without `proxy-port` until it has a shared setting.

pub(crate) mod changes;
mod exchange;
mod members;
mod members_login;
mod standing;

pub(crate) use exchange::COMMANDS;

pub use crate::state::shared::Direction;
