//! Compares several clients of Squall with several clients of redis-server: after each request, the messages
//! that every client has received, and the number of blocked clients.
//!
//! From redis-server, as many frames are read as Squall has sent. An additional one makes the next comparison
//! fail.

use squall_commands::ClientId;
use squall_resp::decode;

use crate::oracle::{Connection, Oracle};
use crate::world::World;

/// How often redis-server is asked for the number of blocked clients before the test fails.
const QUESTIONS_MAX: usize = 10_000;

pub struct ClientGroup {
    pub world: World,
    ids: Vec<ClientId>,
    connections: Vec<Connection>,
    /// A connection for asking redis-server about its clients.
    observer: Connection,
    steps: Vec<String>,
}

impl ClientGroup {
    pub fn of(clients: usize, oracle: &mut Oracle) -> ClientGroup {
        let mut world = World::start();
        let ids = (0..clients).map(|_| world.connect()).collect();
        let connections = (0..clients).map(|_| oracle.connect()).collect();
        let mut observer = oracle.connect();
        observer.ask_words("FLUSHALL");
        ClientGroup { world, ids, connections, observer, steps: Vec::new() }
    }

    /// Executes a script with one `client: request` per line.
    pub fn compare_clients(clients: usize, script: &str) {
        let mut oracle = Oracle::start(&[]);
        let mut group = ClientGroup::of(clients, &mut oracle);
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (client, request) = line.split_once(": ").expect("client: request");
            group.step(client.parse().expect("a client's number"), request);
        }
    }

    /// Sends a request of one client to both servers.
    pub fn step(&mut self, client: usize, line: &str) {
        self.steps.push(format!("{client}: {line}"));
        let words: Vec<&str> = line.split(' ').map(|word| if word == "''" { "" } else { word }).collect();
        let request: Vec<Vec<u8>> = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        let (_, reply) = self.world.send(self.ids[client], line);
        self.connections[client].send_request(&request);
        if line.starts_with("HELLO 3") {
            // The reply contains the version and other values that differ.
            self.connections[client].read_frames(1);
            return;
        }
        self.compare(client, &reply);
    }

    /// Compares what every client has received. The order of a reply and of messages to the same client is
    /// ignored, and so is the order of messages for several patterns.
    fn compare(&mut self, client: usize, reply: &str) {
        let mut waiting = 0;
        for index in 0..self.ids.len() {
            let mut ours = if index == client { reply.to_owned() } else { String::new() };
            ours.push_str(&self.world.received(self.ids[index]));
            if self.world.session(self.ids[index]).blocked.is_some() {
                waiting += 1;
                assert_eq!(ours, "", "client {index} waits after\n{}", self.steps.join("\n"));
                continue;
            }
            let ours = sorted(ours.as_bytes());
            let theirs = self.connections[index].read_frames(ours.len());
            assert_eq!(ours, theirs, "client {index} after\n{}", self.steps.join("\n"));
        }
        let line = format!("blocked_clients:{waiting}\r\n");
        // redis-server may handle the observer's request before the previous one.
        let agrees = (0..QUESTIONS_MAX).any(|_| {
            let info = self.observer.ask_words("INFO clients");
            String::from_utf8_lossy(&info).contains(&line)
        });
        assert!(agrees, "not {waiting} clients wait after\n{}", self.steps.join("\n"));
    }
}

/// The received frames, sorted.
fn sorted(mut bytes: &[u8]) -> Vec<String> {
    let mut frames = Vec::new();
    while let Some((_, len)) = decode(bytes).expect("replies") {
        frames.push(bytes[..len].escape_ascii().to_string());
        bytes = &bytes[len..];
    }
    frames.sort();
    frames
}

impl Connection {
    fn read_frames(&mut self, count: usize) -> Vec<String> {
        let mut frames: Vec<String> = (0..count).map(|_| self.reply().escape_ascii().to_string()).collect();
        frames.sort();
        frames
    }
}
