//! Several nodes and the connections between them, under full control of a test. Bytes move only when the test says so,
//! in pieces of any size, and a connection can break at any byte.
#![allow(dead_code, reason = "each test file uses its own part")]

use std::collections::{BTreeMap, VecDeque};
use std::io::{ErrorKind, IoSlice};

use bytes::BytesMut;
use squall_clock::{Mono, Nanos, Now};
use squall_node::{
    ClientId, Config, DiskQueue, DiskRequest, Effect, LinkId, Node, NodeOptions, Observed, ProcessInfo, check,
};
use squall_resp::{Value, decode, encode_command};

use crate::common::{MemoryDisk, START, STOPWATCH, check_invariants, gathered};

pub struct Mesh {
    pub now: Now,
    pub servers: Vec<Server>,
    /// Connections, numbered in the order in which they opened. The server that dials counts as their replica.
    pub wires: BTreeMap<usize, Wire>,
    pub opened: usize,
    /// The servers before this one do not reach the others.
    border: Option<usize>,
    /// Common to the servers that restart as sites, so that their keys are compared.
    sites: Observed,
}

pub struct Server {
    pub node: Node,
    observed: Observed,
    pub disk: MemoryDisk,
    pub logs: Vec<String>,
    /// The clients whose connections the server has closed.
    pub closed: Vec<ClientId>,
    /// Refuses connections.
    pub deaf: bool,
    /// Neither reaches the others nor is reached.
    pub isolated: bool,
    /// Disk operations wait.
    pub hold_disk: bool,
    /// Only the syncs of the append-only file wait.
    pub hold_syncs: bool,
    settings: Vec<String>,
    starts: u8,
    client: ClientId,
    /// Input that the server has not accepted yet.
    client_input: BytesMut,
    client_output: BytesMut,
    pending: VecDeque<DiskRequest>,
}

pub struct Wire {
    pub replica: usize,
    pub primary: usize,
    pub link: LinkId,
    end: End,
    up_input: BytesMut,
    down_input: BytesMut,
    /// Total bytes from the primary.
    pub down_bytes: usize,
    /// The connection is stalled.
    pub stalled: bool,
}

/// What a connection is to the server that has accepted it.
#[derive(Clone, Copy, PartialEq)]
enum End {
    Client(ClientId),
    Bus(LinkId),
}

const FIRST_PORT: usize = 7000;
const BUS_PORT_OFFSET: usize = 10_000;

/// A server whose disk has this file takes it for its configuration file, but does not read it.
pub const CONFIG_FILE: &str = "squall.conf";

pub const A: usize = 0;
pub const B: usize = 1;
pub const C: usize = 2;

pub fn seconds(count: u64) -> Nanos {
    Nanos::from_secs(count)
}

pub fn assert_in_step(mesh: &mut Mesh, servers: &[usize]) {
    let (position, digest) = (mesh.position(servers[0]), mesh.digest(servers[0]));
    for &at in &servers[1..] {
        assert_eq!(mesh.position(at), position, "server {at} has the same history");
        assert_eq!(mesh.digest(at), digest, "server {at} has the same dataset");
    }
}

/// B is a replica of A, and in step.
pub fn pair(settings: &[&str]) -> Mesh {
    let mut mesh = Mesh::of(2, settings);
    mesh.call(A, &["SET", "first", "1"]);
    mesh.replica_of(B, A);
    mesh.run(seconds(2));
    assert_eq!(mesh.info(B, "master_link_status"), "up");
    mesh
}

/// The port of the server with this index.
pub fn port(at: usize) -> String {
    (FIRST_PORT + at).to_string()
}

impl Mesh {
    /// Several servers that differ only in their ports. Full synchronisations start at once, and there are no automatic
    /// saves.
    pub fn of(count: usize, settings: &[&str]) -> Mesh {
        let (servers, wires, sites) = Default::default();
        let mut mesh = Mesh { now: START, servers, wires, opened: 0, border: None, sites };
        for at in 0..count {
            let own = port(at);
            let common = [
                ("--port", own.as_str()),
                ("--save", ""),
                ("--repl-diskless-sync-delay", "0"),
                ("--protected-mode", "no"),
                ("--enable-debug-command", "yes"),
                // Without compression, so that a dataset's size on the wire is predictable.
                ("--rdbcompression", "no"),
            ];
            let common = common.iter().flat_map(|(name, value)| [name, value]);
            let words = common.chain(settings).map(|word| word.to_string()).collect();
            mesh.servers.push(Server::start(words, MemoryDisk::default(), at as u8, mesh.now));
        }
        mesh.run(Nanos::ZERO);
        mesh
    }

    /// Leaves an option and its value out of the server's next start.
    pub fn forget_setting(&mut self, at: usize, option: &str) {
        let settings = &mut self.servers[at].settings;
        let position =
            settings.iter().position(|word| word == option).expect("it was started with the option");
        settings.drain(position..position + 2);
    }

    /// The process is killed, and starts with its files and additional settings.
    pub fn restart(&mut self, at: usize, more: &[&str]) {
        for number in self.wires_of(at) {
            self.cut(number);
        }
        let server = &mut self.servers[at];
        let mut settings = server.settings.clone();
        settings.extend(more.iter().map(|word| word.to_string()));
        let starts = server.starts;
        let mut disk = server.disk.clone();
        disk.fail_at = None;
        let mut again = Server::start(settings.clone(), disk, starts.wrapping_add(50), self.now);
        again.settings = server.settings.clone();
        if !again.node.config().site_id.is_empty() {
            again.observed = self.sites.for_another_process();
        }
        self.servers[at] = again;
        self.run(Nanos::ZERO);
    }

    // --- Clients ---

    /// Sends a command and delivers everything. None if the reply has not come yet.
    pub fn try_call(&mut self, at: usize, words: &[&str]) -> Option<Value> {
        self.servers[at].client_output.clear();
        self.send(at, words);
        self.run(Nanos::ZERO);
        self.reply(at)
    }

    pub fn call(&mut self, at: usize, words: &[&str]) -> Value {
        self.try_call(at, words).unwrap_or_else(|| panic!("no reply to {words:?}"))
    }

    /// Sends a command and delivers nothing. The next `call` drops its reply.
    pub fn send(&mut self, at: usize, words: &[&str]) {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.iter().map(|word| word.as_bytes()));
        self.send_raw(at, &request);
    }

    pub fn send_raw(&mut self, at: usize, bytes: &[u8]) {
        self.servers[at].client_input.extend_from_slice(bytes);
        self.servers[at].give_own_input(self.now);
        self.settle();
    }

    /// Sends a command and returns its reply, while nothing moves between the servers.
    pub fn ask(&mut self, at: usize, words: &[&str]) -> Option<Value> {
        self.servers[at].client_output.clear();
        self.send(at, words);
        self.reply(at)
    }

    pub fn reply(&mut self, at: usize) -> Option<Value> {
        let output = &mut self.servers[at].client_output;
        let (value, used) = decode(output).expect("replies are well-formed")?;
        let _ = output.split_to(used);
        Some(value)
    }

    /// Whether the client has received bytes that `reply` has not returned.
    pub fn has_output(&self, at: usize) -> bool {
        !self.servers[at].client_output.is_empty()
    }

    /// The connection that commands to this server use.
    pub fn client(&self, at: usize) -> ClientId {
        self.servers[at].client
    }

    /// Later commands to this server use another connection. The old one may still wait for a reply.
    pub fn another_client(&mut self, at: usize) {
        let server = &mut self.servers[at];
        server.client = server.node.client_opened("127.0.0.1:3".into(), "127.0.0.1:2".into(), self.now);
        server.client_input.clear();
    }

    /// The same with a connection to `proxy-port 6380`.
    pub fn proxy_client(&mut self, at: usize) {
        let server = &mut self.servers[at];
        server.client = server.node.client_opened("127.0.0.1:3".into(), "127.0.0.1:6380".into(), self.now);
        server.client_input.clear();
    }

    /// Sends requests over a new connection to the port 11211, and returns the replies. Time passes while they wait.
    pub fn memcached_bytes(&mut self, at: usize, requests: &[u8]) -> Vec<u8> {
        let server = &mut self.servers[at];
        let client = server.node.client_opened("127.0.0.1:4".into(), "127.0.0.1:11211".into(), self.now);
        let own = std::mem::replace(&mut server.client, client);
        server.client_output.clear();
        self.send_raw(at, requests);
        self.run(Nanos::ZERO);
        for _ in 0..1_000 {
            let server = &mut self.servers[at];
            if server.client_input.is_empty() && server.node.wants_input(client) {
                break;
            }
            server.give_own_input(self.now);
            self.run(Nanos::from_millis(5));
        }
        let server = &mut self.servers[at];
        server.node.client_closed(client, self.now);
        server.client = own;
        server.client_input.clear();
        server.client_output.split().to_vec()
    }

    /// The same for the text protocol, with `|` for a line end.
    pub fn memcached(&mut self, at: usize, requests: &str) -> String {
        let replies = self.memcached_bytes(at, requests.replace('|', "\r\n").as_bytes());
        String::from_utf8_lossy(&replies).replace("\r\n", "|")
    }

    /// A reply as text: a bulk string, an error line, a number.
    pub fn text(&mut self, at: usize, words: &[&str]) -> String {
        match self.call(at, words) {
            Value::Bulk(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Value::Simple(text) | Value::Error(text) => text,
            Value::Integer(number) => number.to_string(),
            other => format!("{other:?}"),
        }
    }

    /// A field of `INFO`, while nothing moves between the servers.
    pub fn info_now(&mut self, at: usize, field: &str) -> String {
        let Some(Value::Bulk(all)) = self.ask(at, &["INFO", "replication", "stats"]) else {
            panic!("INFO is a text")
        };
        let all = String::from_utf8_lossy(&all);
        let line = all.lines().find_map(|line| line.strip_prefix(&format!("{field}:")));
        line.unwrap_or_else(|| panic!("INFO has no {field}")).to_owned()
    }

    /// A field of `INFO`.
    pub fn info(&mut self, at: usize, field: &str) -> String {
        let all = self.text(at, &["INFO", "everything"]);
        let line = all.lines().find_map(|line| line.strip_prefix(&format!("{field}:")));
        line.unwrap_or_else(|| panic!("INFO has no {field}")).to_owned()
    }

    pub fn replica_of(&mut self, at: usize, primary: usize) {
        assert_eq!(self.text(at, &["REPLICAOF", "primary", &port(primary)]), "OK");
    }

    /// Gives REPLICAOF again, as an operator who means it.
    pub fn replica_of_again(&mut self, at: usize, primary: usize) {
        let reply = self.text(at, &["REPLICAOF", "primary", &port(primary)]);
        assert_eq!(reply, "OK Already connected to specified master");
    }

    pub fn digest(&mut self, at: usize) -> String {
        self.text(at, &["DEBUG", "DIGEST"])
    }

    /// The server's replication id and offset from INFO.
    pub fn position(&mut self, at: usize) -> (String, String) {
        (self.info(at, "master_replid"), self.info(at, "master_repl_offset"))
    }

    pub fn has_logged(&self, at: usize, part: &str) -> bool {
        self.servers[at].logs.iter().any(|line| line.contains(part))
    }

    // --- The network and the clock ---

    pub fn wires_of(&self, at: usize) -> Vec<usize> {
        let touches = |wire: &Wire| wire.replica == at || wire.primary == at;
        self.wires.iter().filter(|(_, wire)| touches(wire)).map(|(number, _)| *number).collect()
    }

    /// Breaks the server's connections, and refuses new ones.
    pub fn take_away(&mut self, at: usize) {
        self.servers[at].deaf = true;
        for number in self.wires_of(at) {
            self.cut(number);
        }
    }

    /// Breaks the server's connections, and lets neither side open new ones.
    pub fn isolate(&mut self, at: usize) {
        self.servers[at].isolated = true;
        for number in self.wires_of(at) {
            self.cut(number);
        }
    }

    /// Breaks the connections between the servers before `border` and the others, and lets them open none.
    pub fn divide(&mut self, border: Option<usize>) {
        self.border = border;
        let crossing = self.wires.iter().filter(|(_, wire)| self.crosses_border(wire.replica, wire.primary));
        crossing
            .map(|(number, _)| *number)
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|number| self.cut(number));
    }

    fn crosses_border(&self, one: usize, other: usize) -> bool {
        self.border.is_some_and(|border| (one < border) != (other < border))
    }

    pub fn cut(&mut self, number: usize) {
        if let Some(wire) = self.wires.remove(&number) {
            self.close_end(&wire);
            self.servers[wire.replica].node.link_closed(
                wire.link,
                &ErrorKind::ConnectionReset.into(),
                self.now,
            );
            self.settle();
        }
    }

    fn close_end(&mut self, wire: &Wire) {
        let node = &mut self.servers[wire.primary].node;
        match wire.end {
            End::Client(client) => node.client_closed(client, self.now),
            End::Bus(link) => node.link_closed(link, &ErrorKind::ConnectionReset.into(), self.now),
        }
    }

    /// Time passes, and everything is delivered.
    pub fn run(&mut self, duration: Nanos) {
        let end = self.now.mono + duration;
        loop {
            self.settle();
            while self.deliver_everything() {}
            let due = self.servers.iter().filter_map(|server| server.node.poll_timeout()).min();
            match due.filter(|due| *due <= end) {
                Some(due) => self.tick(due),
                None => break,
            }
        }
        self.tick(end);
        while self.deliver_everything() {}
    }

    /// Like [`Mesh::run`] on overloaded machines, where the servers get to run only once in each `gap`.
    pub fn run_with_late_timers(&mut self, duration: Nanos, gap: Nanos) {
        let end = self.now.mono + duration;
        while self.now.mono < end {
            self.tick(self.now.mono + gap);
            while self.deliver_everything() {}
        }
    }

    /// Time passes, and nothing is delivered.
    pub fn wait(&mut self, duration: Nanos) {
        let end = self.now.mono + duration;
        self.settle();
        while let Some(due) = self
            .servers
            .iter()
            .filter_map(|server| server.node.poll_timeout())
            .min()
            .filter(|due| *due <= end)
        {
            self.tick(due);
        }
        self.tick(end);
    }

    fn tick(&mut self, to: Mono) {
        let to = to.max(self.now.mono);
        let passed = to.since(self.now.mono);
        self.now = Now { mono: to, unix_us: self.now.unix_us + passed.as_micros() };
        for server in &mut self.servers {
            if server.node.poll_timeout().is_some_and(|due| due <= to) {
                server.node.timeout(self.now);
            }
        }
        self.settle();
    }

    /// One timeout of each server that is due within a millisecond, and then up to `count` bytes over each connection.
    /// Returns the most that one has carried.
    pub fn step(&mut self, count: usize) -> usize {
        self.tick(self.now.mono + Nanos::from_millis(1));
        let numbers: Vec<usize> = self.wires.keys().copied().collect();
        let deliver = |number| self.deliver_up(number, count).max(self.deliver_down(number, count));
        numbers.into_iter().map(deliver).max().unwrap_or(0)
    }

    fn deliver_everything(&mut self) -> bool {
        let numbers: Vec<usize> = self.wires.keys().copied().collect();
        let mut moved = 0;
        for number in numbers {
            moved += self.deliver_up(number, usize::MAX);
            moved += self.deliver_down(number, usize::MAX);
        }
        moved > 0
    }

    /// Moves up to `count` bytes from a primary to its replica, and returns how many.
    pub fn deliver_down(&mut self, number: usize, count: usize) -> usize {
        self.deliver_down_changed(number, count, |_| {})
    }

    /// The same, over a connection that changes the bytes.
    pub fn deliver_down_changed(
        &mut self,
        number: usize,
        count: usize,
        change: impl FnOnce(&mut Vec<u8>),
    ) -> usize {
        let Some(wire) = self.wires.get_mut(&number).filter(|wire| !wire.stalled) else { return 0 };
        let mut slices = [IoSlice::new(&[]); 8];
        let filled = match wire.end {
            End::Client(client) => self.servers[wire.primary].node.output_slices(client, &mut slices),
            End::Bus(link) => self.servers[wire.primary].node.link_output_slices(link, &mut slices),
        };
        let mut bytes = gathered(&slices[..filled], count);
        if bytes.is_empty() {
            return 0;
        }
        let moved = bytes.len();
        change(&mut bytes);
        wire.down_bytes += moved;
        wire.down_input.extend_from_slice(&bytes);
        let (replica, primary, link, end) = (wire.replica, wire.primary, wire.link, wire.end);
        let mut input = std::mem::take(&mut wire.down_input);
        match end {
            End::Client(client) => _ = self.servers[primary].node.output_written(client, moved, self.now),
            End::Bus(link) => self.servers[primary].node.link_output_written(link, moved, self.now),
        }
        self.servers[replica].node.link_data(link, &mut input, self.now);
        if let Some(wire) = self.wires.get_mut(&number) {
            wire.down_input = input;
        }
        self.settle();
        moved
    }

    /// Moves up to `count` bytes from a replica to its primary, and returns how many.
    pub fn deliver_up(&mut self, number: usize, count: usize) -> usize {
        let Some(wire) = self.wires.get_mut(&number).filter(|wire| !wire.stalled) else { return 0 };
        let mut slices = [IoSlice::new(&[]); 8];
        let filled = self.servers[wire.replica].node.link_output_slices(wire.link, &mut slices);
        let bytes = gathered(&slices[..filled], count);
        if bytes.is_empty() {
            return 0;
        }
        wire.up_input.extend_from_slice(&bytes);
        let (replica, primary, link, end) = (wire.replica, wire.primary, wire.link, wire.end);
        let mut input = std::mem::take(&mut wire.up_input);
        self.servers[replica].node.link_output_written(link, bytes.len(), self.now);
        match end {
            End::Client(client) => self.servers[primary].node.client_data(client, &mut input, self.now),
            End::Bus(link) => self.servers[primary].node.link_data(link, &mut input, self.now),
        }
        if let Some(wire) = self.wires.get_mut(&number) {
            wire.up_input = input;
        }
        self.settle();
        bytes.len()
    }

    // --- Effects ---

    /// Performs effects until only bytes and time could change something.
    pub fn settle(&mut self) {
        loop {
            let mut acted = false;
            for at in 0..self.servers.len() {
                while let Some(effect) = self.servers[at].node.poll_effect() {
                    self.carry_out(at, effect);
                    acted = true;
                }
                let server = &mut self.servers[at];
                check_invariants(&mut server.node, &mut server.observed, self.now);
                let may_run =
                    |request: &DiskRequest| !server.hold_syncs || request.queue != DiskQueue::LogSync;
                if !server.hold_disk
                    && let Some(next) = server.pending.iter().position(may_run)
                    && let Some(request) = server.pending.remove(next)
                {
                    server.perform(request, self.now);
                    acted = true;
                }
                server.take_own_output(self.now);
            }
            if !acted {
                return;
            }
        }
    }

    /// One operation of a server whose disk is held.
    pub fn perform_one(&mut self, at: usize) {
        self.perform_first(at, |_| true);
    }

    /// The first such operation that fits.
    pub fn perform_first(&mut self, at: usize, fits: impl Fn(&DiskRequest) -> bool) {
        let server = &mut self.servers[at];
        let place = server.pending.iter().position(fits);
        if let Some(request) = place.and_then(|place| server.pending.remove(place)) {
            server.perform(request, self.now);
            self.settle();
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Resolve(name) => unreachable!("no test has the seed {name}"),
            Effect::Connect { link, port, .. } => {
                self.connect(at, link, usize::from(port).wrapping_sub(FIRST_PORT))
            }
            Effect::CloseClient(client) => {
                self.servers[at].closed.push(client);
                let wire =
                    self.wires.iter().find(|(_, wire)| wire.primary == at && wire.end == End::Client(client));
                match wire.map(|(number, _)| *number) {
                    Some(number) => self.cut(number),
                    None => self.servers[at].node.client_closed(client, self.now),
                }
            }
            Effect::CloseLink(link) => {
                let wire = self.wires.iter().find(|(_, wire)| wire.replica == at && wire.link == link);
                if let Some(number) = wire.map(|(number, _)| *number) {
                    let wire = self.wires.remove(&number).expect("found a line above");
                    self.close_end(&wire);
                }
                let wire =
                    self.wires.iter().find(|(_, wire)| wire.primary == at && wire.end == End::Bus(link));
                if let Some(number) = wire.map(|(number, _)| *number) {
                    let wire = self.wires.remove(&number).expect("found a line above");
                    self.servers[wire.replica].node.link_closed(
                        wire.link,
                        &ErrorKind::ConnectionReset.into(),
                        self.now,
                    );
                }
            }
            Effect::WakeClient(client) => {
                // Offers postponed input again.
                let wire = self
                    .wires
                    .values_mut()
                    .find(|wire| wire.primary == at && wire.end == End::Client(client));
                if let Some(wire) = wire.filter(|wire| !wire.up_input.is_empty()) {
                    self.servers[at].node.client_data(client, &mut wire.up_input, self.now);
                }
                if self.servers[at].client == client {
                    self.servers[at].give_own_input(self.now);
                }
            }
            Effect::Disk(request) => self.servers[at].pending.push_back(request),
            Effect::Log { message, .. } => self.servers[at].logs.push(message),
            Effect::Exit { status } => self.servers[at].logs.push(format!("exit {status}")),
            Effect::WakeLink(_)
            | Effect::Listen(_)
            | Effect::Stall(_)
            | Effect::UseThreads(_)
            | Effect::RunSlowReads
            | Effect::ConnectShard { .. }
            | Effect::SignalShard { .. }
            | Effect::LoadCertificates(_) => {}
        }
    }

    fn connect(&mut self, replica: usize, link: LinkId, port: usize) {
        let primary = port % BUS_PORT_OFFSET;
        if port > usize::from(u16::MAX)
            || primary >= self.servers.len()
            || self.crosses_border(replica, primary)
            || self.servers[primary].deaf
            || self.servers[primary].isolated
            || self.servers[replica].isolated
        {
            return self.servers[replica].node.link_closed(
                link,
                &ErrorKind::ConnectionRefused.into(),
                self.now,
            );
        }
        let peer = format!("10.0.0.{replica}:40000");
        let local = peer.clone();
        let node = &mut self.servers[primary].node;
        let end = match port < BUS_PORT_OFFSET {
            true => End::Client(node.client_opened(peer, "10.0.0.9:7000".to_string(), self.now)),
            false => End::Bus(node.link_accepted(
                &peer,
                &format!("10.0.0.{primary}:{}", FIRST_PORT + port),
                self.now,
            )),
        };
        self.opened += 1;
        let (up_input, down_input) = (BytesMut::new(), BytesMut::new());
        let wire = Wire { replica, primary, link, end, up_input, down_input, down_bytes: 0, stalled: false };
        self.wires.insert(self.opened, wire);
        self.servers[replica].node.link_opened(link, local, self.now);
    }
}

impl Server {
    fn start(settings: Vec<String>, disk: MemoryDisk, seed: u8, now: Now) -> Server {
        let config = Config::from_command_line(&settings, &mut |path| Err(format!("no file {path}")));
        let mut config = config.expect("the test's settings are right");
        if disk.files.contains_key(CONFIG_FILE) {
            config.config_file = CONFIG_FILE.to_owned();
        }
        // A real start does this when it claims its files.
        let text = |name: &str| disk.files.get(name).map(|bytes| String::from_utf8_lossy(bytes));
        match (text(check::GROUP_CONF), text(check::GROUP_ENDED)) {
            (Some(text), _) => check::resume_membership(&mut config, &text),
            (None, ended) => ended.and_then(|text| check::stay_out_of_group(&mut config, &text)),
        };
        let nodes_conf = text(&config.cluster_config_file).unwrap_or_default();
        check::resume_cluster_groups(&mut config, &nodes_conf, text(check::GROUP_CONF).is_some())
            .expect("the test's settings fit its cluster");
        let options = NodeOptions {
            config,
            seed: [seed; 32],
            environment: ProcessInfo { stopwatch: STOPWATCH.get(), ..ProcessInfo::default() },
        };
        let mut node = Node::new(options, now);
        let client = node.client_opened("127.0.0.1:1".to_string(), "127.0.0.1:2".to_string(), now);
        Server {
            node,
            observed: Observed::default(),
            disk,
            logs: Vec::new(),
            closed: Vec::new(),
            deaf: false,
            isolated: false,
            hold_disk: false,
            hold_syncs: false,
            settings,
            starts: seed,
            client,
            client_input: BytesMut::new(),
            client_output: BytesMut::new(),
            pending: VecDeque::new(),
        }
    }

    fn perform(&mut self, request: DiskRequest, now: Now) {
        if let Some(done) = self.disk.advance(request, &mut self.pending) {
            self.node.disk_done(done, now);
        }
    }

    fn give_own_input(&mut self, now: Now) {
        if !self.client_input.is_empty() && self.node.wants_input(self.client) {
            self.node.client_data(self.client, &mut self.client_input, now);
        }
    }

    fn take_own_output(&mut self, now: Now) {
        loop {
            let mut slices = [IoSlice::new(&[]); 8];
            let filled = self.node.output_slices(self.client, &mut slices);
            let bytes = gathered(&slices[..filled], usize::MAX);
            if bytes.is_empty() {
                return;
            }
            self.client_output.extend_from_slice(&bytes);
            self.node.output_written(self.client, bytes.len(), now);
        }
    }
}
