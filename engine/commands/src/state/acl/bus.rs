//! Which passwords cover the cluster bus. A node on the bus can take slots and hear published messages, so the bus
//! takes only the passwords of nodes and of operators.

use squall_base::password_hash;
use squall_resp::OwnedArgs;

use super::user::User;
use super::{Acl, DEFAULT_USER};
use crate::config::Config;
use crate::table::Call;

impl Acl {
    /// The hashes of `masterauth`, and of the passwords of the user as which nodes log in. If there are none, those
    /// of the users that could bring any node in with CLUSTER MEET. The list ends after `count_max` hashes.
    pub fn bus_password_hashes(&self, config: &Config, count_max: usize) -> Vec<String> {
        let name = if config.masteruser.is_empty() { DEFAULT_USER } else { config.masteruser.as_bytes() };
        let of_nodes =
            self.user(name).filter(|user| user.enabled).into_iter().flat_map(|user| &user.passwords);
        let own = Some(&config.masterauth).filter(|password| !password.is_empty());
        let own = own.map(|password| password_hash(password.as_bytes()));
        let others = of_nodes.filter(|hash| Some(*hash) != own.as_ref()).cloned();
        let hashes: Vec<String> = own.iter().cloned().chain(others).take(count_max).collect();
        if !hashes.is_empty() || self.may_anybody_add_nodes() {
            return hashes;
        }
        let operators = self.users.values().filter(|user| self.may_add_nodes(user));
        operators.flat_map(|user| &user.passwords).take(count_max).cloned().collect()
    }

    /// Whether this is the user as which nodes log in, with a pass that stands in for its password while that changes.
    pub(crate) fn is_pass_of_node(&self, config: &Config, name: &[u8], password: &[u8]) -> bool {
        let of_nodes = if config.masteruser.is_empty() { DEFAULT_USER } else { config.masteruser.as_bytes() };
        // Comparing hashes keeps the duration from revealing a pass.
        let matches = |pass: &String| password_hash(pass.as_bytes()) == password_hash(password);
        name == of_nodes
            && self.user(name).is_some_and(|user| user.enabled)
            && config.passes.accepted.iter().any(matches)
    }

    /// Whether a client needs no password for CLUSTER MEET.
    pub fn may_anybody_add_nodes(&self) -> bool {
        self.user(DEFAULT_USER).is_some_and(|user| user.nopass && self.may_add_nodes(user))
    }

    fn may_add_nodes(&self, user: &User) -> bool {
        let request = OwnedArgs::from_slices(&[b"cluster", b"meet", b"host", b"1"]);
        user.enabled
            && Call::find(self.table, request.as_args()).is_some_and(|call| user.check(&call, 0).is_ok())
    }
}
