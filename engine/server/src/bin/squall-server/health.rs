//! `squall-server --health-check` and `--ready-check`. A container image without a shell and without redis-cli needs no
//! other program for its checks.
//!
//! A server that replies is alive, whatever it replies: one that loads its dataset, executes a long script or has as many
//! clients as it may have must not be restarted. Whether it is ready, the server itself says in its reply to READY,
//! which needs no password. A Sentinel or Redis is ready if it answers PING.
//!
//! In the container image, both checks also fail if protected mode refuses all clients outside the container. The checks
//! come from inside, and would otherwise call a server healthy that nobody can use.

use std::io::{self, ErrorKind};

use squall_net::real::RealHost;
use squall_node::Config;
use squall_node::config::Parameter;
use squall_resp::Value;

use crate::client::Client;
use crate::server_address::ServerAddress;
use crate::{command_line, container};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expected {
    Life,
    Readiness,
}

/// An error says what is missing.
pub fn check(server: &ServerAddress, expected: Expected) -> Result<(), String> {
    let asked = RealHost::run(".", async |host| match ask(&host, server, expected).await {
        // Whoever can't read the certificates can still see whether something answers.
        Err(error) if error.kind() == ErrorKind::InvalidInput && expected == Expected::Life => {
            ask(&host, &server.without_tls(), expected).await
        }
        asked => asked,
    });
    judge(expected, asked.and_then(|reply| reply)).map_err(|why| format!("{server}: {why}"))
}

async fn ask(host: &RealHost, server: &ServerAddress, expected: Expected) -> io::Result<Value> {
    let mut client = Client::connect(host, server).await?;
    let reply = match client.ask(&[if expected == Expected::Life { "PING" } else { "READY" }]).await? {
        Value::Error(error)
            if expected == Expected::Readiness
                && (error.starts_with("ERR unknown command") || error.starts_with("NOAUTH")) =>
        {
            return Client::open(host, server).await?.ask(&["PING"]).await;
        }
        reply => reply,
    };
    if command_line::is_container_image()
        && matches!(reply, Value::Simple(_))
        && serves_nobody(&mut client).await
    {
        return Err(io::Error::other(container::SERVES_NOBODY));
    }
    Ok(reply)
}

/// Asks the server itself, since CONFIG SET may have opened it. `client` has not logged in, so a server with a password
/// does not tell.
async fn serves_nobody(client: &mut Client) -> bool {
    let request = ["CONFIG", "GET", "protected-mode", "bind", "port", "tls-port"];
    let Ok(Value::Array(words)) = client.ask(&request).await else { return false };
    let mut config = Config::default();
    let is_understood = words.chunks(2).all(|pair| match pair {
        [Value::Bulk(name), Value::Bulk(value)] => {
            Parameter::by_name(name).is_some_and(|parameter| parameter.set_value(&mut config, value).is_ok())
        }
        _ => false,
    });
    is_understood && config.names("protected-mode") && container::refuses_whom_it_listens_for(&config)
}

fn judge(expected: Expected, reply: io::Result<Value>) -> Result<(), String> {
    match reply {
        Ok(Value::Simple(_)) => Ok(()),
        // Without READY and without its password, no more can be known.
        Ok(Value::Error(text)) if text.starts_with("NOAUTH") => Ok(()),
        Ok(_) if expected == Expected::Life => Ok(()),
        Ok(Value::Error(text)) => Err(text),
        Ok(other) => Err(format!("{other:?} is no reply to PING")),
        Err(error) if expected == Expected::Life && is_answer(&error) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}

/// Whether a server has ended the connection. A full one does so after its reply, which may get lost, and one that asks
/// for a certificate ends the handshake.
fn is_answer(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionReset
            | ErrorKind::ConnectionAborted
            | ErrorKind::BrokenPipe
            | ErrorKind::UnexpectedEof
            | ErrorKind::InvalidData
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_reply_is_life_but_only_some_are_readiness() {
        let error = |text: &str| Ok(Value::Error(text.to_owned()));
        let failed = |kind: ErrorKind| Err(kind.into());
        for (reply, is_alive, is_ready) in [
            (Ok(Value::Simple("PONG".to_owned())), true, true),
            (error("NOAUTH Authentication required."), true, true),
            (error("NOTREADY this node has not joined a cluster"), true, false),
            (error("LOADING Squall is loading the dataset in memory"), true, false),
            (error("BUSY a script is running"), true, false),
            (error("MISCONF the disk is full"), true, false),
            (error("MASTERDOWN Link with MASTER is down"), true, false),
            (error("ERR max number of clients reached"), true, false),
            (failed(ErrorKind::ConnectionReset), true, false),
            (failed(ErrorKind::ConnectionRefused), false, false),
            (failed(ErrorKind::TimedOut), false, false),
        ] {
            let copy = |reply: &io::Result<Value>| match reply {
                Ok(value) => Ok(value.clone()),
                Err(error) => Err(error.kind().into()),
            };
            assert_eq!(judge(Expected::Life, copy(&reply)).is_ok(), is_alive, "{reply:?}");
            assert_eq!(judge(Expected::Readiness, copy(&reply)).is_ok(), is_ready, "{reply:?}");
        }
    }
}
