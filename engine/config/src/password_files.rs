//! Passwords that were read from files. The configuration remembers where each came from, so that whatever the server
//! writes names the file and not the password. A copy would reveal the password, and would stay valid when the file
//! changes.

use std::collections::BTreeMap;

use squall_base::password_hash;

use crate::Config;

/// The parameters that can be read from a file, each with the directive that does so.
pub(crate) const DIRECTIVES: [(&str, &str); 2] =
    [("requirepass", "requirepass-file"), ("masterauth", "masterauth-file")];

/// What the rule of a `user` line begins with that names a file.
pub(crate) const RULE_PREFIX: &[u8] = b"password-file=";

const DEFAULT_USER: &[u8] = b"default";

/// The files from which a configuration has its passwords.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PasswordFiles {
    /// The path for each directive of [`DIRECTIVES`] that is in force.
    of_directives: BTreeMap<&'static str, String>,
    of_users: Vec<UserPassword>,
}

/// A password of a user, and its file.
#[derive(Clone, Debug, PartialEq)]
struct UserPassword {
    user: Vec<u8>,
    /// The ACL rule that adds the password by its hash.
    hash_rule: Vec<u8>,
    path: Vec<u8>,
}

impl Config {
    /// The rule that stands for a user's passwords from files, in ACL files and in shared settings. It has no path: each
    /// server takes the files that its own configuration names.
    pub const PASSWORD_FILE_RULE: &[u8] = b"password-file";

    /// Whether any password was read from a file.
    pub fn has_password_files(&self) -> bool {
        self.password_files != PasswordFiles::default()
    }

    /// The ACL rules that add the passwords which a user has from files, by their hashes.
    pub fn password_rules_from_files(&self, user: &[u8]) -> Vec<Vec<u8>> {
        self.passwords_of(user).into_iter().map(|password| password.hash_rule).collect()
    }

    /// The file that a parameter was read from.
    pub(crate) fn password_file(&self, parameter: &str) -> Option<&str> {
        self.password_files.of_directives.get(directive_of(parameter)?).map(String::as_str)
    }

    /// Notes the file that a parameter was read from, or that it has none.
    pub(crate) fn set_password_file(&mut self, parameter: &str, path: Option<&[u8]>) {
        let Some(directive) = directive_of(parameter) else { return };
        let paths = &mut self.password_files.of_directives;
        match path {
            Some(path) => paths.insert(directive, String::from_utf8_lossy(path).into_owned()),
            None => paths.remove(directive),
        };
    }

    /// Notes the file of a user's password. Returns the rule that adds the password.
    pub(crate) fn add_password_file(&mut self, user: &[u8], password: &[u8], path: &[u8]) -> Vec<u8> {
        let rule = hash_rule(password);
        let password = UserPassword { user: user.to_vec(), hash_rule: rule.clone(), path: path.to_vec() };
        if !self.password_files.of_users.contains(&password) {
            self.password_files.of_users.push(password);
        }
        rule
    }

    /// The words of a `user` line, with files in place of the passwords that were read from them.
    pub(crate) fn with_password_files(&self, words: &[Vec<u8>]) -> Vec<Vec<u8>> {
        let Some((user, rules)) = words.split_first() else { return Vec::new() };
        let passwords = self.passwords_of(user);
        let mut written = vec![user.clone()];
        for rule in rules {
            match passwords.iter().find(|password| password.hash_rule == *rule) {
                Some(password) => written.push([RULE_PREFIX, &password.path].concat()),
                None => written.push(rule.clone()),
            }
        }
        written
    }

    /// CONFIG REWRITE of earlier releases wrote `copy`, the value of a parameter that has a file, also into the line
    /// of the user who has that password. That user gets the file's present password in its place.
    pub(crate) fn replace_copy_in_users(&mut self, parameter: &str, copy: &[u8]) {
        let Some(path) = self.password_file(parameter).map(str::to_owned) else { return };
        let (user, password) = match parameter {
            "requirepass" => (DEFAULT_USER.to_vec(), self.requirepass.clone()),
            _ => (self.masteruser.clone().into_bytes(), self.masterauth.clone()),
        };
        let copies = [[b">", copy].concat(), hash_rule(copy)];
        let mut lines = std::mem::take(&mut self.users);
        for line in lines.iter_mut().filter(|line| line.first() == Some(&user)) {
            for rule in line.iter_mut().skip(1).filter(|rule| copies.contains(rule)) {
                *rule = self.add_password_file(&user, password.as_bytes(), path.as_bytes());
            }
        }
        self.users = lines;
    }

    fn passwords_of(&self, user: &[u8]) -> Vec<UserPassword> {
        let mut passwords = self.password_files.of_users.clone();
        if let Some(path) = self.password_file("requirepass")
            && !self.requirepass.is_empty()
        {
            let hash_rule = hash_rule(self.requirepass.as_bytes());
            passwords.push(UserPassword { user: DEFAULT_USER.to_vec(), hash_rule, path: path.into() });
        }
        passwords.retain(|password| password.user == user);
        passwords
    }
}

/// The directive that reads this parameter from a file, if there is one.
pub(crate) fn directive_of(parameter: &str) -> Option<&'static str> {
    DIRECTIVES.iter().find(|(name, _)| *name == parameter).map(|(_, directive)| *directive)
}

/// `#` and the password's SHA-256, as ACL LIST shows it.
fn hash_rule(password: &[u8]) -> Vec<u8> {
    format!("#{}", password_hash(password)).into_bytes()
}
