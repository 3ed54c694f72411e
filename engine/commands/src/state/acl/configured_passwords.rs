//! What becomes of a shared user whose password is changed in the configuration or in `aclfile`.
//!
//! A shared user has the hashes of its passwords, and wins over a server's files. A hash that was only copied from
//! those files would keep a password valid after it has been replaced there. So the shared rules begin with the passwords
//! that the configuration gave the user when it was shared, as in `#hash resetpass on #hash ~* +@all`. Applying
//! that prefix has no effect, so a server that does not know its meaning gets the same user.

use std::collections::BTreeSet;

use squall_base::password_hash;

use super::{Acl, DEFAULT_USER};
use crate::config::Config;

/// The hashes of a user's passwords.
pub(super) type Passwords = BTreeSet<String>;

const END_OF_PREFIX: &[u8] = b"resetpass ";

impl Acl {
    /// Remembers the passwords of all users, who have just been read from the configuration or from `aclfile`.
    pub(super) fn note_configured_passwords(&mut self) {
        let protected = self.users.iter().filter(|(_, user)| !user.passwords.is_empty());
        self.configured_passwords =
            protected.map(|(name, user)| (name.clone(), user.passwords.iter().cloned().collect())).collect();
    }

    /// Follows `CONFIG SET requirepass`.
    pub(crate) fn change_requirepass(&mut self, password: &str) {
        let replaced = self.configured_passwords.get(DEFAULT_USER).into_iter().flatten();
        self.replaced_passwords.get_or_insert_default().extend(replaced.cloned());
        self.set_default_password(password);
    }

    /// The rules of a user with their prefix. `earlier` are the rules with which the user was shared until now.
    ///
    /// Passwords that a command has set never count as a copy again. Otherwise:
    ///
    /// 1. An operator replaces a password at `proxy-port`, and restarts one server with the new one in its files.
    /// 2. Another rule of the user is changed at that server, and its password is shared as a copy.
    /// 3. The other servers go back to the revoked password in their files.
    pub(super) fn with_configured_passwords(
        &self,
        name: &[u8],
        rules: Vec<u8>,
        earlier: Option<&[u8]>,
    ) -> Vec<u8> {
        let mut configured = self.configured_passwords.get(name).cloned().unwrap_or_default();
        let replaced = self.replaced_passwords.as_ref().filter(|_| name == DEFAULT_USER);
        if replaced.is_some() || earlier.is_some_and(|earlier| !has_copied_passwords(earlier)) {
            configured.extend(replaced.into_iter().flatten().cloned());
            configured.extend(earlier.and_then(|earlier| split_prefix(earlier).0).unwrap_or_default());
            if configured == hashes_in(&rules) {
                return rules;
            }
        }
        let prefix: String = configured.iter().flat_map(|hash| ["#", hash.as_str(), " "]).collect();
        [prefix.as_bytes(), END_OF_PREFIX, &rules].concat()
    }

    /// Gives a user who has just been made from these shared rules the passwords of this server's configuration, if the
    /// shared ones are only a copy. A server that has none for the user keeps the copy, or it would let anybody in.
    pub(super) fn follow_configured_passwords(&mut self, name: &[u8], rules: &[u8]) {
        let Some((user, configured)) = self.users.get(name).zip(self.configured_passwords.get(name)) else {
            return;
        };
        if split_prefix(rules).0.is_some() && has_copied_passwords(rules) {
            let mut user = user.clone();
            user.passwords = configured.iter().cloned().collect();
            user.nopass = false;
            self.set_user(name, user);
        }
    }

    /// Whether `requirepass` has a password that the shared default user with these rules lacks, and has not replaced
    /// either. Both have been changed then, and nothing tells which password is meant to be valid.
    pub(crate) fn contradicts_requirepass(&self, rules: &[u8], config: &Config) -> bool {
        let hash = password_hash(config.requirepass.as_bytes());
        let is_among = |passwords: &Passwords| passwords.contains(&hash);
        !config.requirepass.is_empty()
            && self.configured_passwords.get(DEFAULT_USER).is_some_and(is_among)
            && self.user(DEFAULT_USER).is_some_and(|user| !user.passwords.contains(&hash))
            && !split_prefix(rules).0.as_ref().is_some_and(is_among)
    }
}

fn words(rules: &[u8]) -> impl Iterator<Item = &[u8]> {
    rules.split(|byte| *byte == b' ')
}

fn hashes_in(rules: &[u8]) -> Passwords {
    let hashes = words(rules).filter_map(|word| word.strip_prefix(b"#"));
    hashes.map(|hash| String::from_utf8_lossy(hash).into_owned()).collect()
}

/// The passwords in the prefix of shared rules, if they have one, and the rules behind it.
fn split_prefix(rules: &[u8]) -> (Option<Passwords>, &[u8]) {
    let len = words(rules).take_while(|word| word.starts_with(b"#")).map(|word| word.len() + 1).sum();
    match rules.get(len..).and_then(|rest| rest.strip_prefix(END_OF_PREFIX)) {
        Some(rest) => (Some(hashes_in(&rules[..len])), rest),
        None => (None, rules),
    }
}

/// Whether shared rules give their user no other passwords than those of the configuration.
fn has_copied_passwords(rules: &[u8]) -> bool {
    match split_prefix(rules) {
        (Some(configured), rest) => configured == hashes_in(rest),
        (None, _) => words(rules).any(|word| word == Config::PASSWORD_FILE_RULE),
    }
}
