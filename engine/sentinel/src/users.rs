//! Users of this sentinel: `requirepass`, and the `user` lines of its file or of `aclfile`. Rules about keys and databases
//! restrict nothing here, since there are none.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::{glob_match, password_hash};

use crate::command_table::{Category, ROWS, Row};

#[derive(Clone, Debug)]
pub(crate) struct User {
    is_enabled: bool,
    needs_no_password: bool,
    /// SHA-256, in hexadecimal digits.
    passwords: Vec<String>,
    /// The names of the commands and subcommands that the user may execute.
    commands: BTreeSet<&'static str>,
    /// The rules that lead to `commands`, for the user's line in sentinel.conf.
    command_rules: Vec<String>,
    /// The patterns of the channels that the user may subscribe and publish to.
    channels: Vec<Vec<u8>>,
}

/// Whether a sentinel can apply all rules of these `user` lines.
pub fn check_user_lines(lines: &[Vec<Vec<u8>>]) -> Result<(), String> {
    Users::new("", lines, false).map(drop)
}

#[derive(Clone)]
pub(crate) struct Users(BTreeMap<Vec<u8>, User>);

impl User {
    fn unrestricted() -> User {
        User {
            is_enabled: true,
            needs_no_password: true,
            passwords: Vec::new(),
            commands: ROWS.iter().map(|row| row.name).collect(),
            command_rules: vec!["+@all".to_owned()],
            channels: vec![b"*".to_vec()],
        }
    }

    fn without_permissions(all_channels: bool) -> User {
        User {
            is_enabled: false,
            needs_no_password: false,
            passwords: Vec::new(),
            commands: BTreeSet::new(),
            command_rules: Vec::new(),
            channels: Vec::from_iter(all_channels.then(|| b"*".to_vec())),
        }
    }

    fn apply(&mut self, bytes: &[u8], all_channels: bool) -> Result<(), String> {
        let rule = &*String::from_utf8_lossy(bytes).to_ascii_lowercase();
        let (mark, rest) = rule.split_at(rule.chars().next().map_or(0, char::len_utf8));
        match (rule, mark) {
            ("on", _) => self.is_enabled = true,
            ("off", _) => self.is_enabled = false,
            ("nopass", _) => {
                self.needs_no_password = true;
                self.passwords.clear();
            }
            ("resetpass", _) => {
                self.needs_no_password = false;
                self.passwords.clear();
            }
            ("reset", _) => *self = User::without_permissions(all_channels),
            ("allcommands", _) => self.set_commands("@all", true),
            ("nocommands", _) => self.set_commands("@all", false),
            ("allchannels", _) => self.channels.push(b"*".to_vec()),
            ("resetchannels", _) => self.channels.clear(),
            ("allkeys" | "resetkeys" | "alldbs" | "clearselectors", _)
            | ("sanitize-payload" | "skip-sanitize-payload", _)
            | (_, "~" | "%") => {}
            (_, "&") => self.channels.push(bytes[1..].to_vec()),
            (_, ">") => self.add_password(password_hash(&bytes[1..])),
            (_, "<") => self.remove_password(&password_hash(&bytes[1..])),
            (_, "#") if rest.len() == 64 && rest.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
                self.add_password(rest.to_owned())
            }
            (_, "!") => self.remove_password(rest),
            // A misspelled `-sentinel|remove` would leave that subcommand allowed.
            (_, "+" | "-") if rest.starts_with("sentinel|") && Row::named(rest).is_none() => {
                return Err(format!("'{rule}' names no subcommand of SENTINEL"));
            }
            (_, "+" | "-") => self.set_commands(rest, mark == "+"),
            _ => return Err(format!("'{rule}' is no rule that a sentinel can apply")),
        }
        Ok(())
    }

    fn remove_password(&mut self, hash: &str) {
        self.passwords.retain(|known| known != hash);
    }

    fn add_password(&mut self, hash: String) {
        self.needs_no_password = false;
        self.remove_password(&hash);
        self.passwords.push(hash);
    }

    /// Commands and categories that only servers have change nothing.
    fn set_commands(&mut self, name: &str, is_allowed: bool) {
        self.command_rules.retain(|rule| name != "@all" && rule[1..] != *name);
        self.command_rules.push(format!("{}{name}", if is_allowed { '+' } else { '-' }));
        for row in rows_named(name) {
            if is_allowed {
                self.commands.insert(row.name);
            } else {
                self.commands.remove(row.name);
            }
        }
    }

    /// The `user` line that describes this user.
    fn line(&self, name: &[u8]) -> String {
        let mut words =
            vec!["user".to_owned(), quoted(name), if self.is_enabled { "on" } else { "off" }.to_owned()];
        words.extend(self.needs_no_password.then(|| "nopass".to_owned()));
        words.extend(self.passwords.iter().map(|hash| format!("#{hash}")));
        if self.channels.iter().any(|pattern| pattern == b"*") {
            words.push("&*".to_owned());
        } else {
            words.push("resetchannels".to_owned());
            words.extend(self.channels.iter().map(|pattern| quoted(&[b"&", &pattern[..]].concat())));
        }
        words.extend(self.command_rules.iter().cloned());
        words.join(" ")
    }

    pub fn may_execute(&self, row: &Row) -> bool {
        self.commands.contains(row.name)
    }

    /// As at a server, a subscription to a pattern needs a rule with exactly this pattern.
    pub fn may_use_channel(&self, channel: &[u8], is_pattern: bool) -> bool {
        self.channels.iter().any(|known| {
            known == b"*" || if is_pattern { known == channel } else { glob_match(known, channel) }
        })
    }

    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    pub fn needs_no_password(&self) -> bool {
        self.needs_no_password
    }
}

impl Users {
    pub fn new(password: &str, lines: &[Vec<Vec<u8>>], all_channels: bool) -> Result<Users, String> {
        let mut default = User::unrestricted();
        if !password.is_empty() {
            default.add_password(password_hash(password.as_bytes()));
        }
        let mut users = BTreeMap::from([(b"default".to_vec(), default)]);
        for line in lines {
            let (name, rules) = line.split_first().ok_or("a user needs a name")?;
            let mut user = User::without_permissions(all_channels);
            let applied = rules.iter().try_for_each(|rule| user.apply(rule, all_channels));
            applied.map_err(|error| format!("user {}: {error}", String::from_utf8_lossy(name)))?;
            users.insert(name.to_owned(), user);
        }
        Ok(Users(users))
    }

    /// Applies the rules of ACL SETUSER, and returns the user's line for sentinel.conf. It refuses whatever would make the
    /// next start refuse that line.
    pub fn change(&mut self, name: &[u8], rules: &[Vec<u8>], all_channels: bool) -> Result<String, String> {
        let is_word = |word: &[u8]| !word.is_empty() && !word.iter().any(|byte| *byte <= b' ');
        if !is_word(name) {
            return Err("the name of a user cannot be empty, or have spaces or control characters".to_owned());
        }
        let mut user = self.0.get(name).cloned().unwrap_or_else(|| User::without_permissions(all_channels));
        for rule in rules {
            let text = String::from_utf8_lossy(rule).to_ascii_lowercase();
            if text.strip_prefix(['+', '-']).is_some_and(|name| rows_named(name).next().is_none()) {
                return Err(format!("'{text}' names no command or category of a sentinel"));
            }
            if rule.starts_with(b"&") && !is_word(rule) {
                return Err("a channel cannot have spaces or control characters".to_owned());
            }
            user.apply(rule, all_channels)?;
        }
        let line = user.line(name);
        self.0.insert(name.to_owned(), user);
        Ok(line)
    }

    pub fn get(&self, name: &[u8]) -> Option<&User> {
        self.0.get(name)
    }

    /// Whether a new connection is authenticated as the default user.
    pub fn default_needs_no_password(&self) -> bool {
        self.get(b"default").is_some_and(|user| user.is_enabled && user.needs_no_password)
    }

    pub fn credentials_match(&self, name: &[u8], password: &[u8]) -> bool {
        let Some(user) = self.0.get(name).filter(|user| user.is_enabled) else { return false };
        let given = password_hash(password);
        // All hashes are compared in full, so that the duration reveals nothing about them.
        let differs = |known: &String| known.bytes().zip(given.bytes()).fold(0, |sum, (a, b)| sum | (a ^ b));
        let matches = user.passwords.iter().filter(|known| differs(known) == 0).count();
        user.needs_no_password || matches > 0
    }
}

/// The rows of a category, of a command with all its subcommands, or of one subcommand.
fn rows_named(name: &str) -> impl Iterator<Item = &'static Row> {
    ROWS.iter().filter(move |row| match name.strip_prefix('@') {
        Some("all") => true,
        Some(category) => Category::named(category).is_some_and(|named| row.categories.contains(&named)),
        None => row.name == name || row.command() == name,
    })
}

/// A word as sentinel.conf has it.
fn quoted(word: &[u8]) -> String {
    let escaped = word.escape_ascii().to_string();
    if escaped.len() == word.len() && !word.contains(&b' ') { escaped } else { format!("\"{escaped}\"") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_may_be_limited_to_some_commands() {
        let line = |text: &[u8]| [text.split(|byte| *byte == b' ').map(<[u8]>::to_vec).collect()];
        let lines = line(b"app on >secret ~* &* -@all +@connection +sentinel|get-master-addr-by-name");
        let users = Users::new("", &lines, false).expect("the rules are known");
        let user = users.get(b"app").expect("it was added");
        let may_execute = |name| user.may_execute(Row::named(name).expect("a sentinel has it"));
        assert!(may_execute("ping") && may_execute("sentinel|get-master-addr-by-name"));
        assert!(!may_execute("sentinel|failover") && !may_execute("shutdown"));
        assert!(users.credentials_match(b"app", b"secret") && !users.credentials_match(b"app", b"other"));
        assert!(check_user_lines(&line(b"app ?")).is_err());
    }
}
