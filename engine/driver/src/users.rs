//! The `user` lines of a configuration or of its `aclfile`, as a server and a sentinel check them before they serve.

use std::collections::BTreeSet;

use squall_base::password_hash;
use squall_node::Config;
use squall_node::config::AclLine;

/// The name of a user, and its rules.
pub type UserLine = Vec<Vec<u8>>;

/// The lines in the text of `aclfile`. Their rules are not checked yet.
pub fn lines_of_acl_file(config: &Config, text: &[u8]) -> Result<Vec<UserLine>, String> {
    let mut users: Vec<UserLine> = Vec::new();
    let mut names = BTreeSet::new();
    for line in AclLine::all_in(&config.aclfile, text)? {
        let wrong = |reason: &str| line.error(&config.aclfile, reason);
        let mut words = line.words.clone();
        if !names.insert(words.first().cloned()) {
            return Err(wrong("an earlier line has the same user"));
        }
        if let Some(at) = words.iter().skip(1).position(|rule| rule == Config::PASSWORD_FILE_RULE) {
            let passwords = config.password_rules_from_files(&words[0]);
            if passwords.is_empty() {
                return Err(wrong("'password-file' is for the user default, and needs 'requirepass-file'"));
            }
            words.splice(at + 1..at + 2, passwords);
        }
        users.push(words);
    }
    Ok(users)
}

/// A line for the user `default` replaces the password of `requirepass`. It is an error if that line lets everybody in.
/// If it has only other passwords, the result is a remark for the log.
pub fn check_requirepass(config: &Config, lines: &[UserLine]) -> Result<Option<String>, String> {
    let line = lines.iter().rfind(|line| line.first().is_some_and(|name| name == b"default"));
    let Some(line) = line.filter(|_| !config.requirepass.is_empty()) else { return Ok(None) };
    let wanted = password_hash(config.requirepass.as_bytes());
    let (mut is_enabled, mut is_open, mut has_password) = (false, false, false);
    for rule in &line[1..] {
        match rule.to_ascii_lowercase().as_slice() {
            b"on" => is_enabled = true,
            b"off" => is_enabled = false,
            b"nopass" => (is_open, has_password) = (true, false),
            b"resetpass" => (is_open, has_password) = (false, false),
            b"reset" => (is_enabled, is_open, has_password) = (false, false, false),
            [b'>', ..] => {
                (is_open, has_password) = (false, has_password || password_hash(&rule[1..]) == wanted)
            }
            [b'#', hash @ ..] => (is_open, has_password) = (false, has_password || hash == wanted.as_bytes()),
            _ => {}
        }
    }
    let place = if config.aclfile.is_empty() { "the configuration" } else { &config.aclfile };
    if is_enabled && is_open {
        return Err(format!(
            "'requirepass' is set, but the line 'user default' in {place} has 'nopass', which would let clients in \
             without that password. Remove that line, or remove 'requirepass'"
        ));
    }
    Ok((!is_enabled || !has_password)
        .then(|| format!("'requirepass' lets no client in: the line 'user default' in {place} replaces it")))
}
