//! A server with its clients: two that send requests, a subscriber, an observer, and a replica.

use std::io;

use squall_resp::Value;
use squall_testkit::{Address, Connection, ReplicationStream, Request, decode_frame, parse_command};

use crate::sequence::{CLIENTS, SETTINGS, SUBSCRIBER, Sequence};
use crate::server::Server;

/// The limit of polls for whether a client is blocked; reaching it is an error.
const POLLS_MAX: usize = 20_000;

pub struct ServerHarness {
    pub server: Server,
    clients: Vec<Connection>,
    ids: Vec<i64>,
    /// For each client, whether it is blocked.
    pub blocked: [bool; CLIENTS],
    pub observer: Connection,
    /// A cluster has no single stream.
    replica: Option<ReplicationStream>,
    /// Behind `proxy-port`: connections to the primaries, where requests block.
    primaries: Vec<Connection>,
    markers: u64,
}

/// The outcome of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    Reply(Vec<u8>),
    /// The client is blocked and has no reply yet.
    Blocked,
}

impl Drop for ServerHarness {
    /// The server is asked to shut down by a client that knows no password.
    fn drop(&mut self) {
        let _ = self.observer.call(&parse_command("ACL SETUSER default on nopass"));
    }
}

impl ServerHarness {
    pub fn new(server: Server) -> io::Result<ServerHarness> {
        let mut observer = server.connect()?;
        let addresses = server.deployment().map_or(&[][..], |deployment| &deployment.primaries);
        let mut primaries = addresses.iter().map(Address::connect).collect::<io::Result<Vec<_>>>()?;
        for connection in primaries.iter_mut().chain([&mut observer]) {
            connection.call(&parse_command("DEBUG SET-ACTIVE-EXPIRE 0"))?;
        }
        let (mut clients, mut ids) = (Vec::new(), Vec::new());
        for _ in 0..=CLIENTS {
            let mut client = server.connect()?;
            ids.push(match client.call(&parse_command("CLIENT ID"))? {
                Value::Integer(id) => id,
                other => return Err(io::Error::other(format!("CLIENT ID says {other:?}"))),
            });
            clients.push(client);
        }
        let replica = match addresses {
            [] => Some(server.connect()?.into_replica()?),
            [primary] => Some(primary.connect()?.into_replica()?),
            _ => None,
        };
        Ok(ServerHarness {
            server,
            clients,
            ids,
            blocked: [false; CLIENTS],
            observer,
            replica,
            primaries,
            markers: 0,
        })
    }

    /// Empties the dataset, and replaces all clients.
    pub fn reset(&mut self, sequence: &Sequence) -> io::Result<()> {
        for client in 0..CLIENTS {
            if self.blocked[client] {
                self.unblock(client)?;
                self.clients[client].read_frame()?;
                self.blocked[client] = false;
            }
        }
        self.observer.call(&parse_command("ACL SETUSER default on nopass"))?;
        for (client, protocol) in sequence.protocols.iter().enumerate() {
            self.clients[client].send(&parse_command("RESET"))?;
            while self.clients[client].read_frame()? != b"+RESET\r\n" {}
            self.clients[client].call(&parse_command(&format!("HELLO {protocol}")))?;
        }
        for line in ["FLUSHALL", "FUNCTION FLUSH", "SCRIPT FLUSH", "ACL LOG RESET", "ACL DELUSER few"] {
            self.observer.call(&parse_command(line))?;
        }
        for (name, values) in SETTINGS {
            let chosen = sequence.settings.iter().find(|(chosen, _)| chosen == name);
            let value = chosen.map_or(values[0], |(_, value)| value);
            self.observer.call(&parse_command(&format!("CONFIG SET {name} {value}")))?;
        }
        let mut events = parse_command("CONFIG SET notify-keyspace-events");
        events.push(if sequence.keyspace_events { b"KEA".to_vec() } else { Vec::new() });
        self.observer.call_frame(&events)?;
        if sequence.keyspace_events {
            self.clients[SUBSCRIBER].call_frame(&parse_command("PSUBSCRIBE __key*__:*"))?;
        }
        self.replicated_commands()?;
        Ok(())
    }

    pub fn send(&mut self, client: usize, words: &[Vec<u8>]) -> io::Result<()> {
        // Client IDs differ between servers: `@1` stands for the ID of the second client.
        let mut words = words.to_vec();
        for word in &mut words {
            if let [b'@', digit @ b'0'..=b'1'] = word[..] {
                *word = self.ids[usize::from(digit - b'0')].to_string().into_bytes();
            }
        }
        self.clients[client].send(&words)
    }

    /// The outcome of the last request. With `may_wait`, the client may be blocked.
    pub fn outcome(&mut self, client: usize, may_wait: bool) -> io::Result<Outcome> {
        if !may_wait {
            return self.reply(client).map(Outcome::Reply);
        }
        for _ in 0..POLLS_MAX {
            if let Some(reply) = self.clients[client].poll_frame()? {
                return Ok(Outcome::Reply(reply));
            }
            if self.is_blocked(client)? {
                self.blocked[client] = true;
                return Ok(Outcome::Blocked);
            }
        }
        Err(io::Error::other("a client neither waits nor has a reply"))
    }

    /// The reply of a blocked client, if it has been unblocked.
    pub fn unblocked_reply(&mut self, client: usize) -> io::Result<Option<Vec<u8>>> {
        if self.is_blocked(client)? {
            return Ok(None);
        }
        self.blocked[client] = false;
        self.reply(client).map(Some)
    }

    /// All messages that the subscriber has received so far.
    pub fn published_messages(&mut self) -> io::Result<Vec<Vec<u8>>> {
        self.markers += 1;
        let marker = format!("heard-{}", self.markers);
        self.clients[SUBSCRIBER].send(&parse_command(&format!("PING {marker}")))?;
        let mut heard = Vec::new();
        loop {
            let frame = self.clients[SUBSCRIBER].read_frame()?;
            if frame.windows(marker.len()).any(|window| window == marker.as_bytes()) {
                return Ok(heard);
            }
            heard.push(frame);
        }
    }

    /// The commands that the replica has received since the last call.
    pub fn replicated_commands(&mut self) -> io::Result<Vec<Request>> {
        let Some(replica) = &mut self.replica else { return Ok(Vec::new()) };
        self.markers += 1;
        let marker = self.markers.to_string().into_bytes();
        self.observer.call_frame(&[b"PUBLISH".to_vec(), b"marker".to_vec(), marker.clone()])?;
        let mut received = Vec::new();
        loop {
            let command = replica.next_command()?;
            if command.len() == 3 && command[0].eq_ignore_ascii_case(b"PUBLISH") && command[2] == marker {
                return Ok(received);
            }
            received.push(command);
        }
    }

    /// The number of changes since the last save, as used for save points.
    pub fn changes_since_save(&mut self) -> io::Result<i64> {
        let Value::Bulk(info) = self.observer.call(&parse_command("INFO persistence"))? else {
            return Err(io::Error::other("INFO is refused"));
        };
        let info = String::from_utf8_lossy(&info);
        let field = info.lines().find_map(|line| line.strip_prefix("rdb_changes_since_last_save:"));
        field
            .and_then(|count| count.trim().parse().ok())
            .ok_or_else(|| io::Error::other("INFO does not count changes"))
    }

    fn reply(&mut self, client: usize) -> io::Result<Vec<u8>> {
        loop {
            let frame = self.clients[client].read_frame()?;
            // These clients have no subscriptions, so a push message is not the reply.
            if !frame.starts_with(b">") {
                return Ok(frame);
            }
        }
    }

    fn is_blocked(&mut self, client: usize) -> io::Result<bool> {
        let own = client_list(&mut self.observer, &format!("ID {}", self.ids[client]))?;
        if self.primaries.is_empty() {
            return Ok(shows_blocked(&own));
        }
        // At a primary, the client's link has its address.
        let address = own.split(' ').find(|field| field.starts_with("addr=")).unwrap_or_default();
        let is_its_link = |line: &&str| line.split(' ').any(|field| field == address);
        let own_id = own.split(' ').take(3).collect::<Vec<_>>().join(" ");
        for primary in &mut self.primaries {
            let list = client_list(primary, "")?;
            if list.lines().filter(is_its_link).any(|line| !line.starts_with(&own_id) && shows_blocked(line))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn unblock(&mut self, client: usize) -> io::Result<()> {
        self.observer.call(&parse_command(&format!("CLIENT UNBLOCK {}", self.ids[client]))).map(drop)
    }
}

fn client_list(connection: &mut Connection, filter: &str) -> io::Result<String> {
    match decode_frame(&connection.call_frame(&parse_command(format!("CLIENT LIST {filter}").trim_end()))?) {
        Value::Bulk(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Value::Verbatim { text, .. } => Ok(text),
        other => Err(io::Error::other(format!("CLIENT LIST says {other:?}"))),
    }
}

fn shows_blocked(client: &str) -> bool {
    client.split(' ').any(|field| field.strip_prefix("flags=").is_some_and(|flags| flags.contains('b')))
}
