//! Users as ACL SAVE and shared settings store them. A password that the configuration reads from a file is stored as
//! [`Config::PASSWORD_FILE_RULE`], because its hash would keep it valid after the file has changed.

use super::Acl;
use crate::config::Config;

impl Acl {
    /// The rules of a user, as other servers get them. Whoever adds a second password changes it in steps: both have to
    /// stay valid at all servers while their files differ. So until one is removed, both are shared as hashes.
    /// `earlier` are the rules with which the user was shared until now.
    pub(crate) fn shared_rules(
        &self,
        name: &[u8],
        earlier: Option<&[u8]>,
        config: &Config,
    ) -> Option<Vec<u8>> {
        let user = self.user(name)?;
        let from_files = config.password_rules_from_files(name);
        let is_from_file = |hash: &String| from_files.contains(&format!("#{hash}").into_bytes());
        if !user.passwords.is_empty() && user.passwords.iter().all(is_from_file) {
            self.stored_rules(name, config)
        } else {
            Some(self.with_configured_passwords(name, user.describe(), earlier))
        }
    }

    /// The rules of a user, without the hashes of passwords from files.
    fn stored_rules(&self, name: &[u8], config: &Config) -> Option<Vec<u8>> {
        let described = self.user(name)?.describe();
        let from_files = config.password_rules_from_files(name);
        let rules: Vec<&[u8]> = described.split(|byte| *byte == b' ').collect();
        // The rule brings back all of them, so it cannot stand for a user who has lost one.
        if !from_files.iter().all(|rule| rules.contains(&rule.as_slice())) {
            return Some(described);
        }
        let mut stored: Vec<&[u8]> = Vec::new();
        for rule in rules {
            if !from_files.iter().any(|known| known == rule) {
                stored.push(rule);
            } else if !stored.contains(&Config::PASSWORD_FILE_RULE) {
                stored.push(Config::PASSWORD_FILE_RULE);
            }
        }
        Some(stored.join(&b' '))
    }

    /// What ACL SAVE writes.
    pub fn saved_text(&self, config: &Config) -> Vec<u8> {
        let mut text = Vec::new();
        for name in self.users.keys() {
            let rules = self.stored_rules(name, config).unwrap_or_default();
            text.extend([b"user ", name.as_slice(), b" ", &rules, b"\n"].concat());
        }
        text
    }
}

/// Stored rules, with the passwords that the user has from files at this server. There may be none.
pub(super) fn resolved<'a>(
    name: &[u8],
    rules: impl Iterator<Item = &'a [u8]>,
    config: &Config,
) -> Vec<Vec<u8>> {
    let mut resolved = Vec::new();
    for rule in rules {
        if rule == Config::PASSWORD_FILE_RULE {
            resolved.extend(config.password_rules_from_files(name));
        } else {
            resolved.push(rule.to_vec());
        }
    }
    resolved
}
