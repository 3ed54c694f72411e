//! How all tools log in: `status`, the health checks, the hook of a pod, and the backups of a cluster.
#![allow(clippy::disallowed_methods, reason = "the password may come from the environment")]

use std::io;

use squall_node::Config;
use squall_node::config::HIDDEN;
use squall_resp::Value;

use crate::client::Client;

/// redis-cli reads its password there, too.
const PASSWORD_VARIABLE: &str = "REDISCLI_AUTH";

/// A user and a password. Either may be empty; the empty user is `default`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Login {
    pub user: String,
    pub password: String,
}

/// The logins that a configuration offers, in the order in which they are tried: as a client, and then as the nodes log
/// in to each other. The nodes' user comes last, since it may have only the rights for replication.
pub fn of_config(config: &Config) -> Vec<Login> {
    let password = known(&config.requirepass).map(str::to_owned).or_else(password_of_environment);
    let of_clients = Login { user: String::new(), password: password.unwrap_or_default() };
    [Some(of_clients), of_nodes(config)].into_iter().flatten().collect()
}

/// The login of `--user NAME`. No other is tried.
pub fn of_user(user: &str, config: &Config) -> Login {
    let configured = of_config(config).into_iter().find(|login| login.name() == user);
    let password = password_of_environment().or(configured.map(|login| login.password));
    Login { user: user.to_owned(), password: password.unwrap_or_default() }
}

/// Removes `--user NAME` from the arguments, and returns the name. With rules behind it, it is a line of the configuration.
pub fn take_user(words: &mut Vec<String>) -> Option<String> {
    // No rule is the name of a file, and none begins with a letter or a digit and has a colon, as an address does.
    let is_no_rule = |word: &String| {
        let is_address = word.starts_with(char::is_alphanumeric) && word.contains(':');
        word.starts_with("--") || is_address || std::path::Path::new(word).is_file()
    };
    let names_user = |at: &usize| match &words[*at..] {
        [option, name, rest @ ..] => {
            option == "--user" && !name.contains(' ') && rest.first().is_none_or(is_no_rule)
        }
        _ => false,
    };
    let at = (0..words.len()).find(names_user)?;
    words.drain(at..at + 2).next_back()
}

/// Tries the logins until the server accepts one.
pub async fn log_in(client: &mut Client, logins: &[Login]) -> io::Result<()> {
    // With nothing to choose from, the tool's own request shows whether the server wants a password.
    if logins.iter().all(Login::is_anonymous) {
        return Ok(());
    }
    let mut refusals = Vec::new();
    for login in logins {
        match login.refusal(client).await? {
            Some(refusal) => refusals.push(format!("as {}: {refusal}", login.name())),
            None => return Ok(()),
        }
    }
    Err(io::Error::new(io::ErrorKind::PermissionDenied, format!("can't log in {}", refusals.join(" Nor "))))
}

impl Login {
    fn name(&self) -> &str {
        if self.user.is_empty() { "default" } else { &self.user }
    }

    fn is_anonymous(&self) -> bool {
        self.user.is_empty() && self.password.is_empty()
    }

    /// Logs in, or returns the server's reason against it.
    async fn refusal(&self, client: &mut Client) -> io::Result<Option<String>> {
        if !self.is_anonymous() {
            // A server without users knows AUTH only with one argument.
            let request = match self.user.as_str() {
                "" => vec!["AUTH", &self.password],
                user => vec!["AUTH", user, &self.password],
            };
            match client.ask(&request).await? {
                // The user `default` needs no password, but may be switched off.
                Value::Error(refusal) if refusal.contains("without any password") => {}
                Value::Error(refusal) => return Ok(Some(refusal)),
                _ => return Ok(None),
            }
        }
        match client.ask(&["PING"]).await? {
            Value::Error(refusal) if refusal.starts_with("NOAUTH") => Ok(Some(refusal)),
            _ => Ok(None),
        }
    }
}

fn of_nodes(config: &Config) -> Option<Login> {
    if config.masteruser == HIDDEN {
        return None;
    }
    Some(Login { user: config.masteruser.clone(), password: known(&config.masterauth)?.to_owned() })
}

/// The arguments of another process have stars in place of their passwords.
fn known(password: &str) -> Option<&str> {
    Some(password).filter(|password| !password.is_empty() && *password != HIDDEN)
}

fn password_of_environment() -> Option<String> {
    std::env::var(PASSWORD_VARIABLE).ok().filter(|password| !password.is_empty())
}
