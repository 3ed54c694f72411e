//! Clients: what they ask, how long they wait, and whether an answer comes from the past.

use squall_group::Service;

use crate::server::Entry;
use crate::world::{Event, MILLISECOND, World};

/// How long a client waits for a reply.
const TIMEOUT: u64 = 100 * MILLISECOND;

#[derive(Clone)]
pub struct Client {
    /// Number of the request, and since when it waits.
    pub request: Option<(u64, u64)>,
    pub is_write: bool,
    /// Everything that had been answered when the request began is at or before this offset.
    pub seen: u64,
    pub prefers: usize,
    pub requests: u64,
}

impl World {
    /// Some clients only read. A primary that has an uncommitted write answers no reads either, so that only these can
    /// find out whether it answers from the past.
    pub fn wants_to_write(&mut self, client: usize) -> bool {
        self.below(100) < self.writes && !client.is_multiple_of(2)
    }

    /// A server that is cut off from all others keeps the clients that only read.
    pub fn client_reaches(&self, client: usize, index: usize) -> bool {
        let is_cut_off = |server: usize| {
            (0..self.servers.len()).all(|other| other == server || !self.reaches(server, other))
        };
        let reads_only = client.is_multiple_of(2);
        match (0..self.servers.len()).find(|server| is_cut_off(*server)) {
            Some(server) => (server == index) == reads_only,
            None => true,
        }
    }

    pub fn next_request(&mut self, client: usize) {
        let number = self.clients[client].requests + 1;
        let is_write = self.wants_to_write(client);
        let (seen, server) = (self.shown, self.clients[client].prefers);
        self.clients[client] =
            Client { request: Some((number, self.time)), is_write, seen, prefers: server, requests: number };
        let after = self.below(self.thinking) + self.latency();
        self.schedule(after, Event::Request { client, server, number });
        self.schedule(after + TIMEOUT, Event::ClientTimeout { client, number });
    }

    /// The outcome is unknown, or nothing was done.
    pub fn give_up(&mut self, client: usize) {
        self.clients[client].prefers = self.below(self.servers.len() as u64) as usize;
        let wait = 5 * MILLISECOND;
        let number = self.clients[client].requests + 1;
        let (is_write, seen, server) =
            (self.wants_to_write(client), self.shown, self.clients[client].prefers);
        self.clients[client] =
            Client { request: Some((number, self.time)), is_write, seen, prefers: server, requests: number };
        self.schedule(wait, Event::Request { client, server, number });
        self.schedule(wait + TIMEOUT, Event::ClientTimeout { client, number });
    }

    pub fn request(&mut self, client: usize, index: usize, number: u64) {
        if self.clients[client].request.map(|(request, _)| request) != Some(number) {
            return;
        }
        if !self.client_reaches(client, index) {
            return self.give_up(client);
        }
        let server = &self.servers[index];
        let now = server.clock(self.time);
        match server.group.as_ref().map(|group| group.service(now)) {
            Some(Service::Waits) => {
                self.schedule(5 * MILLISECOND, Event::Request { client, server: index, number });
            }
            Some(Service::Serves) => {
                if self.clients[client].is_write {
                    self.numbers += 1;
                    let write = Entry::Write(self.numbers);
                    self.append(index, write);
                }
                // A read shows the last write, and waits until that is committed.
                let shown = self.servers[index].last_write();
                self.servers[index].held.push((client, shown));
                self.settle(index);
            }
            _ => self.give_up(client),
        }
    }

    /// The request may still be executed, but its reply is lost.
    pub fn time_out(&mut self, client: usize, number: u64) {
        if self.clients[client].request.map(|(request, _)| request) == Some(number) {
            for server in &mut self.servers {
                server.held.retain(|(holder, _)| *holder != client);
            }
            self.give_up(client);
        }
    }

    pub fn drop_clients_of(&mut self, index: usize) {
        for (client, _) in std::mem::take(&mut self.servers[index].held) {
            self.give_up(client);
        }
    }

    pub fn answer(&mut self, index: usize) {
        let server = &mut self.servers[index];
        let Some(group) = server.group.as_ref().filter(|group| group.is_primary()) else { return };
        let committed = group.committed();
        let (ready, held): (Vec<_>, Vec<_>) =
            std::mem::take(&mut server.held).into_iter().partition(|(_, offset)| *offset <= committed);
        server.held = held;
        for (client, offset) in ready {
            assert!(
                offset >= self.clients[client].seen,
                "a request has shown offset {offset}, and {} was shown before it began\n{}",
                self.clients[client].seen,
                self.log.join("\n")
            );
            self.shown = self.shown.max(offset);
            self.answered += 1;
            self.last_answer = self.time;
            self.next_request(client);
        }
    }
}
