//! What a server in the container image takes from its environment. The services of CI systems can set variables, but often
//! no arguments. The names are those that the images of Redis Stack and of Bitnami have made common.
#![allow(clippy::disallowed_methods, reason = "a process has an environment of its own")]

use std::env::VarError;

use squall_node::Config;
use squall_node::config::{Parameter, split_arguments};

const ARGUMENTS: &str = "REDIS_ARGS";
const PASSWORD: &str = "REDIS_PASSWORD";

/// For the log and the health checks, since the clients of a container are nearly always outside it.
pub const SERVES_NOBODY: &str = "Clients outside this container are refused, because there is no password. Set \
    REDIS_PASSWORD, or let everybody in with REDIS_ARGS='--protected-mode no'. If all clients are inside, say so with \
    REDIS_ARGS='--bind 127.0.0.1'";

/// The arguments with those of the environment. These override the configuration file, but not the command line.
pub fn with_arguments_of_environment(arguments: &[String]) -> Result<Vec<String>, String> {
    let text = variable(ARGUMENTS)?;
    let added = split_arguments(&text).ok_or_else(|| format!("{ARGUMENTS} has unbalanced quotes"))?;
    let has_file = arguments.first().is_some_and(|first| !first.starts_with("--"));
    let (file, options) = arguments.split_at(usize::from(has_file));
    Ok([file, &added, options].concat())
}

/// A password of the configuration wins, because the variable may be meant for other programs that share the environment.
pub fn take_password_of_environment(config: &mut Config) -> Result<(), String> {
    let password = variable(PASSWORD)?;
    if password.is_empty() || !config.requirepass.is_empty() {
        return Ok(());
    }
    let parameter = Parameter::by_name(b"requirepass").expect("it is in the table");
    parameter.set_value(config, password.as_bytes()).map_err(|error| format!("{PASSWORD}: {error}"))
}

/// Whether a server that has no password listens for clients of other machines, and then refuses them all.
pub fn refuses_whom_it_listens_for(config: &Config) -> bool {
    let is_loopback = |address: &String| {
        let address = address.trim_start_matches('-');
        address == "localhost" || address.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
    };
    config.protected_mode
        && (config.port != 0 || config.tls_port != 0)
        && !config.bind.iter().all(is_loopback)
}

/// Empty if it is not set.
fn variable(name: &str) -> Result<String, String> {
    match std::env::var(name) {
        Err(VarError::NotUnicode(_)) => Err(format!("{name} is not valid UTF-8")),
        value => Ok(value.unwrap_or_default()),
    }
}
