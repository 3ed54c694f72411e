//! Sentinels and simple servers on one queue of events. Messages take a millisecond. A pair of hosts that is cut off
//! loses what it sends, without an error.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, Bytes, BytesMut};
use squall_clock::{Mono, Nanos, Now};
use squall_resp::{Value, decode, encode_command};
use squall_sentinel::{ConnectionId, Effect, Options, Sentinel, SentinelConfig};

const LATENCY: Nanos = Nanos::from_millis(1);
const HELLO: &[u8] = b"__sentinel__:hello";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum End {
    Sentinel(usize, ConnectionId),
    /// Host and number of the connection.
    Server(String, u64),
}

enum Event {
    Data(End, Bytes),
    Closed(End),
    Connected(usize, ConnectionId, String),
    Written(usize, Bytes),
}

pub struct Server {
    pub is_running: bool,
    pub run_id: String,
    started_at: Mono,
    pub primary: Option<String>,
    /// When its primary was lost, or when it was started again.
    unlinked_since: Option<Mono>,
    pub offset: u64,
    pub orders: Vec<String>,
    pub has_rewritten_config: bool,
    pub has_disconnected_clients: bool,
    subscribers: BTreeSet<u64>,
    /// The last name of a connection for commands, by the beginning of the sentinel's id.
    pub names: BTreeMap<String, String>,
    /// Whether it answers a PING with LOADING.
    pub is_loading: bool,
    /// Whether it has no link, although its primary runs.
    pub is_unlinked: bool,
    /// The replication id. A replica takes it from its primary.
    pub history: String,
    /// Further lines of INFO. They come last, and so override the usual ones.
    pub extra_info: String,
}

pub struct Process {
    pub machine: Option<Sentinel>,
    pub file: Bytes,
    /// Whether writes of the file end.
    pub disk_works: bool,
    inputs: BTreeMap<ConnectionId, BytesMut>,
}

pub struct World {
    pub now: Now,
    pub sentinels: Vec<Process>,
    pub servers: BTreeMap<String, Server>,
    pub log: Vec<String>,
    peers: BTreeMap<End, End>,
    cuts: BTreeSet<(String, String)>,
    queue: BTreeMap<(Mono, u64), Event>,
    last_event: u64,
}

pub fn host_of_sentinel(index: usize) -> String {
    format!("10.0.1.{}", index + 1)
}

impl World {
    /// A primary `10.0.0.1` with `replicas` replicas, and `sentinels` sentinels with a quorum of a majority.
    pub fn new(sentinels: usize, replicas: usize) -> World {
        let now = Now { mono: Mono(1_000_000_000), unix_us: 1_800_000_000_000_000 };
        let mut world = World {
            now,
            sentinels: Vec::new(),
            servers: BTreeMap::new(),
            log: Vec::new(),
            peers: BTreeMap::new(),
            cuts: BTreeSet::new(),
            queue: BTreeMap::new(),
            last_event: 0,
        };
        for number in 1..=replicas + 1 {
            world.servers.insert(
                format!("10.0.0.{number}"),
                Server {
                    is_running: true,
                    run_id: format!("run{number}"),
                    started_at: now.mono,
                    primary: (number > 1).then(|| "10.0.0.1".to_owned()),
                    unlinked_since: None,
                    offset: 100,
                    orders: Vec::new(),
                    has_rewritten_config: false,
                    has_disconnected_clients: false,
                    subscribers: BTreeSet::new(),
                    names: BTreeMap::new(),
                    is_loading: false,
                    is_unlinked: false,
                    history: "first".to_owned(),
                    extra_info: String::new(),
                },
            );
        }
        let quorum = sentinels / 2 + 1;
        let text = format!(
            "sentinel monitor mymaster 10.0.0.1 6379 {quorum}\nsentinel down-after-milliseconds mymaster 5000\n\
             sentinel failover-timeout mymaster 20000\n"
        );
        for _ in 0..sentinels {
            let file = Bytes::from(text.clone());
            world.sentinels.push(Process { machine: None, file, disk_works: true, inputs: BTreeMap::new() });
        }
        (0..sentinels).for_each(|index| world.start(index));
        world
    }

    pub fn start(&mut self, index: usize) {
        let config = SentinelConfig::parse(&self.sentinels[index].file).expect("the file is valid");
        let mut seed = [index as u8 + 1; 32];
        seed[1] = (self.now.mono.0 / 1_000_000) as u8;
        let options = Options { seed, ..Options::default() };
        self.sentinels[index].machine = Some(Sentinel::new(options, config, self.now).expect("no users"));
        self.perform(index);
    }

    /// A command of a client that does not wait for the answer.
    pub fn command(&mut self, index: usize, line: &str) {
        let (now, machine) = (self.now, self.machine(index));
        let client = machine.accepted("127.0.0.1:1", "127.0.0.1:26379", now);
        machine.data(client, &mut format!("{line}\r\n").as_bytes().into(), now);
        self.perform(index);
    }

    /// The reply to a command of a client.
    pub fn ask(&mut self, index: usize, line: &str) -> String {
        let (now, machine) = (self.now, self.machine(index));
        let client = machine.accepted("127.0.0.1:1", "127.0.0.1:26379", now);
        machine.data(client, &mut format!("{line}\r\n").as_bytes().into(), now);
        match machine.poll_effect() {
            Some(Effect::Send { data, .. }) => String::from_utf8_lossy(&data).into_owned(),
            other => panic!("{line} has led to {other:?}"),
        }
    }

    pub fn server(&mut self, host: &str) -> &mut Server {
        self.servers.get_mut(host).expect("it exists")
    }

    pub fn has_logged(&self, text: &str) -> bool {
        self.log.iter().any(|line| line.contains(text))
    }

    pub fn restart_sentinels(&mut self) {
        for index in 0..self.sentinels.len() {
            self.kill(index);
            self.start(index);
        }
    }

    /// Ends a sentinel as a crash does: what is not on its disk is lost.
    pub fn kill(&mut self, index: usize) {
        self.sentinels[index].machine = None;
        self.sentinels[index].inputs.clear();
        let ends: Vec<End> = self
            .peers
            .keys()
            .filter(|end| matches!(end, End::Sentinel(at, _) if *at == index))
            .cloned()
            .collect();
        ends.into_iter().for_each(|end| self.hang_up(&end));
    }

    pub fn kill_server(&mut self, host: &str) {
        self.servers.get_mut(host).expect("it exists").is_running = false;
        let now = self.now.mono;
        let replicas = self.servers.values_mut().filter(|server| server.primary.as_deref() == Some(host));
        replicas.for_each(|replica| replica.unlinked_since = Some(now));
        let ends: Vec<End> = self
            .peers
            .keys()
            .filter(|end| matches!(end, End::Server(at, _) if at == host))
            .cloned()
            .collect();
        ends.into_iter().for_each(|end| self.hang_up(&end));
    }

    pub fn restart_server(&mut self, host: &str) {
        let server = self.servers.get_mut(host).expect("it exists");
        server.is_running = true;
        server.run_id.push('+');
        server.started_at = self.now.mono;
        // As Squall does, and Redis before 7.0.
        server.unlinked_since = Some(self.now.mono);
        server.subscribers.clear();
    }

    pub fn cut(&mut self, one: &str, other: &str) {
        self.cuts.insert((one.to_owned(), other.to_owned()));
        self.cuts.insert((other.to_owned(), one.to_owned()));
    }

    /// The open connections to a server carry nothing more, as while TCP backs off after a partition. New ones work.
    pub fn silence_connections(&mut self, host: &str) {
        self.peers.retain(|one, other| World::host(one) != host && World::host(other) != host);
    }

    pub fn heal(&mut self) {
        self.cuts.clear();
    }

    pub fn machine(&mut self, index: usize) -> &mut Sentinel {
        self.sentinels[index].machine.as_mut().expect("it runs")
    }

    /// The primary as each running sentinel tells it.
    pub fn primaries(&self) -> Vec<String> {
        let machines = self.sentinels.iter().filter_map(|process| process.machine.as_ref());
        machines.map(|machine| machine.primary_of("mymaster").expect("it is monitored").0).collect()
    }

    pub fn run_for(&mut self, seconds: u64) {
        let end = self.now.mono + Nanos::from_secs(seconds);
        self.run_until(end, |_| false);
    }

    /// Runs until the condition holds; panics if it does not within that time.
    pub fn run_while(&mut self, seconds: u64, condition: impl Fn(&World) -> bool) {
        let end = self.now.mono + Nanos::from_secs(seconds);
        assert!(
            self.run_until(end, |world| !condition(world)),
            "not within {seconds} s:\n{}",
            self.log.join("\n")
        );
    }

    fn run_until(&mut self, end: Mono, is_done: impl Fn(&World) -> bool) -> bool {
        loop {
            if is_done(self) {
                return true;
            }
            let timers = self
                .sentinels
                .iter()
                .enumerate()
                .filter_map(|(index, process)| Some((process.machine.as_ref()?.poll_timeout()?, index)));
            let timer = timers.min();
            let event = self.queue.keys().next().copied();
            let next = timer.map(|(at, _)| at).into_iter().chain(event.map(|(at, _)| at)).min();
            let Some(next) = next.filter(|at| *at <= end) else {
                self.advance_clock(end);
                return false;
            };
            self.advance_clock(next.max(self.now.mono));
            match event.filter(|(at, _)| *at <= next) {
                Some(key) => {
                    let event = self.queue.remove(&key).expect("it was there");
                    self.handle(event);
                }
                None => {
                    let (_, index) = timer.expect("one of the two is next");
                    let now = self.now;
                    self.machine(index).timeout(now);
                    self.perform(index);
                }
            }
        }
    }

    fn advance_clock(&mut self, to: Mono) {
        self.now.unix_us += to.since(self.now.mono).as_micros();
        self.now.mono = to;
    }

    fn later(&mut self, event: Event) {
        self.last_event += 1;
        self.queue.insert((self.now.mono + LATENCY, self.last_event), event);
    }

    fn host(end: &End) -> String {
        match end {
            End::Sentinel(index, _) => host_of_sentinel(*index),
            End::Server(host, _) => host.clone(),
        }
    }

    fn send(&mut self, from: &End, data: Bytes) {
        let Some(to) = self.peers.get(from).cloned() else { return };
        if !self.cuts.contains(&(World::host(from), World::host(&to))) {
            self.later(Event::Data(to, data));
        }
    }

    fn hang_up(&mut self, end: &End) {
        if let Some(other) = self.peers.remove(end) {
            self.peers.remove(&other);
            if !self.cuts.contains(&(World::host(end), World::host(&other))) {
                self.later(Event::Closed(other));
            }
        }
    }

    fn handle(&mut self, event: Event) {
        let now = self.now;
        match event {
            Event::Data(End::Sentinel(index, connection), data) => {
                let process = &mut self.sentinels[index];
                let Some(machine) = &mut process.machine else { return };
                let input = process.inputs.entry(connection).or_default();
                input.extend_from_slice(&data);
                machine.data(connection, input, now);
                self.perform(index);
            }
            Event::Data(End::Server(host, number), data) => self.serve(&host, number, &data),
            Event::Closed(End::Sentinel(index, connection)) => {
                self.sentinels[index].inputs.remove(&connection);
                if let Some(machine) = &mut self.sentinels[index].machine {
                    machine.closed(connection, now);
                    self.perform(index);
                }
            }
            Event::Closed(End::Server(host, number)) => {
                self.servers.get_mut(&host).expect("it exists").subscribers.remove(&number);
            }
            Event::Connected(index, connection, host) => self.connect(index, connection, &host),
            Event::Written(index, text) => {
                if self.sentinels[index].machine.is_some() && self.sentinels[index].disk_works {
                    self.sentinels[index].file = text;
                    self.machine(index).config_written(Ok(()), now);
                    self.perform(index);
                }
            }
        }
    }

    fn connect(&mut self, index: usize, connection: ConnectionId, host: &str) {
        let (now, own) = (self.now, End::Sentinel(index, connection));
        let (local, peer) = (format!("{}:40000", host_of_sentinel(index)), format!("{host}:6379"));
        let target = (0..self.sentinels.len()).find(|at| host_of_sentinel(*at) == host);
        let is_cut = self.cuts.contains(&(host_of_sentinel(index), host.to_owned()));
        let other = match target {
            _ if is_cut => None,
            Some(at) => self.sentinels[at]
                .machine
                .as_mut()
                .map(|machine| End::Sentinel(at, machine.accepted(&local, &peer, now))),
            None => self.servers.get(host).filter(|server| server.is_running).map(|_| {
                self.last_event += 1;
                End::Server(host.to_owned(), self.last_event)
            }),
        };
        let Some(machine) = &mut self.sentinels[index].machine else { return };
        match other {
            Some(other) => {
                self.peers.insert(own.clone(), other.clone());
                self.peers.insert(other, own);
                machine.connected(connection, &peer, &local, now);
            }
            None => machine.closed(connection, now),
        }
        self.perform(index);
    }

    pub fn perform(&mut self, index: usize) {
        while let Some(effect) = self.sentinels[index].machine.as_mut().and_then(Sentinel::poll_effect) {
            match effect {
                Effect::Connect { connection, host, .. } => {
                    self.later(Event::Connected(index, connection, host))
                }
                Effect::Send { connection, data } => self.send(&End::Sentinel(index, connection), data),
                Effect::Close { connection } => self.hang_up(&End::Sentinel(index, connection)),
                Effect::WriteConfig { text } => self.later(Event::Written(index, text)),
                Effect::Log { message, .. } => {
                    let at = self.now.mono.0 / 1_000_000;
                    self.log.push(format!("{at} s{} {message}", index + 1));
                }
                Effect::RunScript { .. }
                | Effect::KillScript { .. }
                | Effect::ReadUsers { .. }
                | Effect::SetLogLevel { .. } => {}
                Effect::Exit { .. } => return self.kill(index),
            }
        }
    }

    fn serve(&mut self, host: &str, number: u64, data: &[u8]) {
        let mut input = BytesMut::from(data);
        while let Ok(Some((Value::Array(words), len))) = decode(&input) {
            input.advance(len);
            let words: Vec<String> = words.iter().map(text_of).collect();
            let reply = self.answer(host, number, &words);
            self.send(&End::Server(host.to_owned(), number), reply);
        }
    }

    fn answer(&mut self, host: &str, number: u64, words: &[String]) -> Bytes {
        let server = self.servers.get_mut(host).expect("it exists");
        if !server.is_running {
            return Bytes::new();
        }
        match words[0].as_str() {
            "PING" if server.is_loading => Bytes::from_static(b"-LOADING\r\n"),
            "PING" => Bytes::from_static(b"+PONG\r\n"),
            "INFO" => {
                let text = self.info(host);
                format!("${}\r\n{text}\r\n", text.len()).into()
            }
            "SUBSCRIBE" => {
                server.subscribers.insert(number);
                Bytes::from_static(b"*3\r\n$9\r\nsubscribe\r\n$18\r\n__sentinel__:hello\r\n:1\r\n")
            }
            "PUBLISH" => {
                let mut message = BytesMut::new();
                encode_command(&mut message, [b"message", HELLO, words[2].as_bytes()].into_iter());
                let subscribers = server.subscribers.clone();
                for number in subscribers {
                    self.send(&End::Server(host.to_owned(), number), message.clone().freeze());
                }
                Bytes::from_static(b":1\r\n")
            }
            "CONFIG" => {
                server.has_rewritten_config = true;
                Bytes::from_static(b"+OK\r\n")
            }
            "CLIENT" if words[1..] == ["KILL", "TYPE", "normal"] => {
                server.has_disconnected_clients = true;
                Bytes::from_static(b"+QUEUED\r\n")
            }
            "CLIENT" if words[1] == "SETNAME" && words[2].contains("-cmd") => {
                let (id, purpose) = words[2]["sentinel-".len()..].split_once('-').expect("it has a purpose");
                server.names.insert(id.to_owned(), purpose.to_owned());
                Bytes::from_static(b"+OK\r\n")
            }
            "FAILOVER" if words[1] == "TO" => {
                server.primary = Some(words[2].clone());
                self.servers.get_mut(&words[2]).expect("it exists").primary = None;
                Bytes::from_static(b"+OK\r\n")
            }
            "SLAVEOF" => {
                server.orders.push(words[1..].join(" "));
                server.primary = (words[1] != "NO").then(|| words[1].clone());
                if let Some(history) =
                    server.primary.clone().and_then(|host| Some(self.servers.get(&host)?.history.clone()))
                {
                    self.servers.get_mut(host).expect("it exists").history = history;
                }
                Bytes::from_static(b"+QUEUED\r\n")
            }
            _ => Bytes::from_static(b"+OK\r\n"),
        }
    }

    fn info(&self, host: &str) -> String {
        let server = &self.servers[host];
        let Server { run_id, offset, history, extra_info, .. } = server;
        let mut text =
            format!("run_id:{run_id}\r\nmaster_replid:{history}\r\nmaster_repl_offset:{offset}\r\n");
        let uptime = self.now.mono.since(server.started_at).as_secs();
        text.push_str(&format!("uptime_in_seconds:{uptime}\r\n"));
        match &server.primary {
            Some(primary) => {
                let is_up = self.servers.get(primary).is_some_and(|server| server.is_running);
                let status = match server.unlinked_since.map(|since| self.now.mono.since(since).as_secs()) {
                    _ if is_up && !server.is_unlinked => "up".to_owned(),
                    None => "down\r\nmaster_link_down_since_seconds:-1".to_owned(),
                    Some(seconds) => format!("down\r\nmaster_link_down_since_seconds:{seconds}"),
                };
                text.push_str(&format!(
                    "role:slave\r\nmaster_host:{primary}\r\nmaster_port:6379\r\nmaster_link_status:{status}\r\n\
                     slave_repl_offset:{offset}\r\nslave_priority:100\r\n"
                ));
            }
            None => {
                text.push_str("role:master\r\n");
                let replicas =
                    self.servers.iter().filter(|(_, other)| other.primary.as_deref() == Some(host));
                for (number, (replica, _)) in replicas.filter(|(_, other)| other.is_running).enumerate() {
                    text.push_str(&format!(
                        "slave{number}:ip={replica},port=6379,state=online,offset=1,lag=0\r\n"
                    ));
                }
            }
        }
        text + extra_info
    }
}

fn text_of(value: &Value) -> String {
    match value {
        Value::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        _ => String::new(),
    }
}
