//! Commands of clients, and of other sentinels, which are clients as well.
//!
//! `access`: who may connect, and who may send what; `session`: HELLO, AUTH, CLIENT, subscriptions; `sentinel_command`:
//! SENTINEL; `status`: what it shows of servers and sentinels; `info`: INFO; `acl`: ACL SETUSER and ACL LOG.

mod access;
mod acl;
mod info;
mod sentinel_command;
mod session;
mod status;

use bytes::BytesMut;
use squall_base::LogLevel;
use squall_resp::{Limits, Output, Parsed, Protocol, Reply};

use crate::clients::bytes_of;
use crate::command_table::{ROWS, Row};
use crate::effect::{ConnectionId, Effect};
use crate::hello::{self, CHANNEL, Hello};
use crate::sentinel::Sentinel;

/// Version of Redis whose Sentinel this one resembles. Clients decide by it what they may use.
const REDIS_VERSION: &str = "8.10.2";

/// One request, and where its reply goes.
pub(super) struct Call<'a> {
    client: ConnectionId,
    words: &'a [&'a str],
    /// The words as they were sent, for names of users and passwords.
    bytes: &'a [Vec<u8>],
    reply: Reply<'a>,
}

/// An error's text.
type Outcome = Result<(), String>;

impl Sentinel {
    pub(crate) fn requests_arrived(&mut self, connection: ConnectionId, input: &mut BytesMut) {
        loop {
            let Some(session) = self.core.clients.sessions.get_mut(&connection) else {
                input.clear();
                return;
            };
            if session.awaits_users {
                return;
            }
            let limits = if session.user.is_some() { Limits::default() } else { Limits::unauthenticated() };
            let consumed = match session.parser.parse(input, &limits) {
                Ok(Parsed::Incomplete) => return,
                Ok(Parsed::Empty { consumed }) => consumed,
                Ok(Parsed::Command { consumed }) => {
                    let words: Vec<Vec<u8>> = session.parser.args(input).iter().map(<[u8]>::to_vec).collect();
                    self.execute(connection, &words);
                    consumed
                }
                Err(error) => {
                    let text = format!("-ERR Protocol error: {error}\r\n");
                    self.core.send(connection, text.into_bytes().into(), false);
                    input.clear();
                    return self.disconnect(connection);
                }
            };
            let _ = input.split_to(consumed);
        }
    }

    /// Closes a client's connection after its output.
    pub(super) fn disconnect(&mut self, connection: ConnectionId) {
        self.core.clients.sessions.remove(&connection);
        self.core.push(Effect::Close { connection });
    }

    fn execute(&mut self, client: ConnectionId, bytes: &[Vec<u8>]) {
        let texts: Vec<_> = bytes.iter().map(|word| String::from_utf8_lossy(word)).collect();
        let words: Vec<&str> = texts.iter().map(AsRef::as_ref).collect();
        let row = find_row(&words, &self.core.options.renamed_commands);
        let name = row.as_ref().map_or("NULL", |row| row.name);
        self.core.clients.commands += 1;
        let now = self.core.now.mono;
        let Some(session) = self.core.clients.sessions.get_mut(&client) else { return };
        session.active_at = now;
        name.clone_into(&mut session.last_command);
        let protocol = session.protocol;
        // Only a vote and a changed user have to be on disk before the answer leaves.
        let is_vote = matches!(name, "sentinel|is-master-down-by-addr" | "sentinel|is-primary-down-by-addr");
        let mut output = Output::new();
        let allowed = self.admit(client, row, bytes);
        let call = Call { client, words: &words, bytes, reply: Reply::new(&mut output, protocol) };
        let outcome = allowed.and_then(|row| self.dispatch(row, call));
        if let Err(message) = outcome {
            output.clear();
            Reply::new(&mut output, protocol).error(&message);
        }
        if !output.is_empty() {
            self.core.send(client, bytes_of(&output), is_vote || name == "acl|setuser");
        }
        if name == "quit" {
            self.disconnect(client);
        }
    }

    fn dispatch(&mut self, row: &Row, mut call: Call<'_>) -> Outcome {
        if !row.accepts(call.words.len()) {
            return Err(wrong_arity(row.name));
        }
        let name = row.command();
        let subcommand = row.subcommand();
        match name {
            "ping" => self.ping(call),
            "sentinel" => self.sentinel_command(subcommand, call),
            "info" => self.info(call),
            "role" => {
                call.reply.array(2);
                call.reply.bulk_str("sentinel");
                call.reply.array(self.replica_sets.len());
                self.replica_sets.keys().for_each(|name| call.reply.bulk_str(name));
                Ok(())
            }
            "publish" => self.publish_command(call),
            "subscribe" | "psubscribe" | "unsubscribe" | "punsubscribe" => {
                self.change_subscriptions(name, call)
            }
            "auth" => self.auth(call),
            "hello" => self.hello(call),
            "client" => self.client_command(subcommand, call),
            "acl" if subcommand == "load" => self.acl_load(call),
            "acl" if subcommand == "log" => self.acl_log(call),
            "acl" if subcommand == "setuser" => self.acl_setuser(call),
            "acl" if subcommand == "whoami" => {
                let user = self.core.clients.sessions[&call.client].user.clone();
                call.reply.bulk(user.as_deref().unwrap_or(b"default"));
                Ok(())
            }
            "command" => {
                let commands = || ROWS.iter().filter(|row| row.subcommand().is_empty());
                match subcommand {
                    "count" => call.reply.integer(commands().count() as i64),
                    "docs" => call.reply.map(0),
                    "list" => {
                        call.reply.array(commands().count());
                        commands().for_each(|row| call.reply.bulk_str(row.name));
                    }
                    _ => call.reply.array(0),
                }
                Ok(())
            }
            "quit" => {
                call.reply.ok();
                Ok(())
            }
            "reset" => self.reset_session(call),
            "shutdown" if call.words[1..].iter().any(|word| !is_shutdown_option(word)) => {
                Err("ERR syntax error".to_owned())
            }
            "shutdown" => {
                self.core.log(LogLevel::Warning, "User requested shutdown...");
                self.begin_shutdown();
                Ok(())
            }
            _ => Err(unknown_command(call.words)),
        }
    }

    fn ping(&self, mut call: Call<'_>) -> Outcome {
        let session = &self.core.clients.sessions[&call.client];
        let text = call.words.get(1).copied();
        if session.subscriptions() > 0 && session.protocol == Protocol::Resp2 {
            call.reply.array(2);
            call.reply.bulk_str("pong");
            call.reply.bulk_str(text.unwrap_or_default());
            return Ok(());
        }
        match text {
            Some(text) => call.reply.bulk_str(text),
            None => call.reply.simple("PONG"),
        }
        Ok(())
    }

    /// Other sentinels publish their hello messages here. Nobody else can publish anything.
    fn publish_command(&mut self, mut call: Call<'_>) -> Outcome {
        if call.words[1] != CHANNEL {
            return Err("ERR Only HELLO messages are accepted by Sentinel instances.".to_owned());
        }
        if let Some(hello) = Hello::parse(call.words[2])
            && self.believes_hello(call.client)
        {
            hello::receive(&mut self.core, &mut self.replica_sets, &mut self.peers, hello);
        }
        call.reply.integer(1);
        Ok(())
    }
}

/// The row of the request's command or subcommand. The error is the reply to a request that has none.
fn find_row(words: &[&str], renamed: &[(String, String)]) -> Result<&'static Row, String> {
    let name = words[0].to_ascii_lowercase();
    let command =
        original_name(&name, renamed).and_then(Row::named).filter(|row| row.subcommand().is_empty());
    let command = command.ok_or_else(|| unknown_command(words))?;
    let Some(subcommand) = words.get(1).filter(|_| command.has_subcommands()) else { return Ok(command) };
    let name = format!("{}|{}", command.name, subcommand.to_ascii_lowercase());
    Row::named(&name).ok_or_else(|| unknown_subcommand(words))
}

/// The name that a command had before the `rename-command` lines. `None` if they have taken this name away.
fn original_name<'a>(mut name: &'a str, renamed: &'a [(String, String)]) -> Option<&'a str> {
    for (former, new) in renamed.iter().rev() {
        if new == name && !new.is_empty() {
            name = former;
        } else if former == name {
            return None;
        }
    }
    Some(name)
}

/// The options of a server's SHUTDOWN, none of which means anything here.
fn is_shutdown_option(word: &str) -> bool {
    ["nosave", "save", "now", "force"].iter().any(|option| word.eq_ignore_ascii_case(option))
}

fn wrong_arity(name: &str) -> String {
    format!("ERR wrong number of arguments for '{name}' command")
}

fn unknown_command(words: &[&str]) -> String {
    let arguments: Vec<String> = words[1..].iter().take(8).map(|word| format!("'{word}' ")).collect();
    format!("ERR unknown command '{}', with args beginning with: {}", words[0], arguments.concat())
}

fn unknown_subcommand(words: &[&str]) -> String {
    format!("ERR unknown subcommand '{}'. Try {} HELP.", words[1], words[0].to_ascii_uppercase())
}
