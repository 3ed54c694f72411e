//! Users of this sentinel: `requirepass` and `user` lines. Rules about keys mean nothing here, since there are none.

use std::collections::BTreeMap;

use squall_base::password_hash;

/// Commands by category, for rules such as `+@connection`.
const CATEGORIES: &[(&str, &[&str])] = &[
    ("connection", &["auth", "client", "command", "hello", "ping", "quit", "reset"]),
    ("pubsub", &["subscribe", "unsubscribe", "psubscribe", "punsubscribe", "publish"]),
    ("admin", &["acl", "sentinel", "shutdown"]),
    ("dangerous", &["acl", "sentinel", "shutdown", "info", "role"]),
    ("fast", &["auth", "hello", "ping", "publish", "quit", "reset", "role"]),
];

#[derive(Clone, Debug)]
pub(crate) struct User {
    is_enabled: bool,
    needs_no_password: bool,
    /// SHA-256, in hexadecimal digits.
    passwords: Vec<String>,
    /// The latest rule that names a command decides: whether it is allowed.
    commands: Vec<(String, bool)>,
}

pub(crate) struct Users(BTreeMap<Vec<u8>, User>);

impl User {
    fn unrestricted() -> User {
        User {
            is_enabled: true,
            needs_no_password: true,
            passwords: Vec::new(),
            commands: vec![("*".to_owned(), true)],
        }
    }

    fn without_permissions() -> User {
        User { is_enabled: false, needs_no_password: false, passwords: Vec::new(), commands: Vec::new() }
    }

    fn apply(&mut self, bytes: &[u8]) -> Result<(), String> {
        let rule = &*String::from_utf8_lossy(bytes);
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
            ("reset", _) => *self = User::without_permissions(),
            ("allcommands" | "+@all", _) => self.commands = vec![("*".to_owned(), true)],
            ("nocommands" | "-@all", _) => self.commands.clear(),
            (
                "allkeys" | "resetkeys" | "allchannels" | "resetchannels" | "sanitize-payload"
                | "clearselectors",
                _,
            )
            | ("skip-sanitize-payload", _)
            | (_, "~" | "%" | "&") => {}
            (_, ">") => self.add_password(password_hash(&bytes[1..])),
            (_, "#") if rest.len() == 64 => self.add_password(rest.to_ascii_lowercase()),
            (_, "+" | "-") => self.set_commands(rest, mark == "+")?,
            _ => return Err(format!("'{rule}' is no rule that a sentinel knows")),
        }
        Ok(())
    }

    fn add_password(&mut self, hash: String) {
        self.needs_no_password = false;
        self.passwords.push(hash);
    }

    fn set_commands(&mut self, name: &str, is_allowed: bool) -> Result<(), String> {
        let name = name.to_ascii_lowercase();
        let Some(category) = name.strip_prefix('@') else {
            self.commands.push((name, is_allowed));
            return Ok(());
        };
        let found = CATEGORIES.iter().find(|(known, _)| *known == category);
        // Categories of commands that a sentinel does not have change nothing.
        let commands = found.map_or(&[] as &[&str], |(_, commands)| commands);
        self.commands.extend(commands.iter().map(|command| ((*command).to_owned(), is_allowed)));
        Ok(())
    }

    /// Whether the user may execute a command. `subcommand` may be empty.
    pub fn may_execute(&self, command: &str, subcommand: &str) -> bool {
        let whole = format!("{command}|{subcommand}");
        let names = |rule: &&(String, bool)| rule.0 == "*" || rule.0 == command || rule.0 == whole;
        self.commands.iter().rev().find(names).is_some_and(|(_, is_allowed)| *is_allowed)
    }
}

impl Users {
    pub fn new(password: &str, lines: &[Vec<Vec<u8>>]) -> Result<Users, String> {
        let mut default = User::unrestricted();
        if !password.is_empty() {
            default.add_password(password_hash(password.as_bytes()));
        }
        let mut users = BTreeMap::from([(b"default".to_vec(), default)]);
        for line in lines {
            let (name, rules) = line.split_first().ok_or("a user needs a name")?;
            let mut user = User::without_permissions();
            let applied = rules.iter().try_for_each(|rule| user.apply(rule));
            applied.map_err(|error| format!("user {}: {error}", String::from_utf8_lossy(name)))?;
            users.insert(name.to_owned(), user);
        }
        Ok(Users(users))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_may_be_limited_to_some_commands() {
        let line = |text: &[u8]| [text.split(|byte| *byte == b' ').map(<[u8]>::to_vec).collect()];
        let lines = line(b"app on >secret ~* &* -@all +@connection +sentinel|get-master-addr-by-name");
        let users = Users::new("", &lines).expect("the rules are known");
        let user = users.get(b"app").expect("it was added");
        assert!(user.may_execute("ping", "") && user.may_execute("sentinel", "get-master-addr-by-name"));
        assert!(!user.may_execute("sentinel", "failover") && !user.may_execute("shutdown", ""));
        assert!(users.credentials_match(b"app", b"secret") && !users.credentials_match(b"app", b"other"));
        assert!(Users::new("", &line(b"app ?")).is_err());
    }
}
