//! Reads one connection in both directions, and pairs replies with commands: in pipelines, in transactions,
//! and between the messages of subscriptions. On a tapped connection, replies are read at the server's end,
//! so the lost ones are known too.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use bytes::{Buf, Bytes, BytesMut};
use squall_clock::Mono;
use squall_commands::table::CommandTable;
use squall_resp::{Args, OwnedArgs, Value, decode, split_line};
use squall_sim::AcceptorTap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::command::normalize;
use super::{
    Access, Command, Connection, HTTP, LONG_WORD_BYTES_MAX, SharedTraffic, Subscription, Traffic, elements,
};

/// A larger value is not worth the memory of a second copy.
const BUFFER_BYTES_MAX: usize = 16 << 20;
const TOO_LARGE: &str = "a value of more than 16 MB";
const OTHER_PROTOCOL: &str = "a protocol other than RESP";
const TLS_HANDSHAKE: u8 = 0x16;
/// The number of elements that are kept of an array reply which no checker reads.
const ELEMENTS_KEPT: usize = 5;

/// The observer of one connection, which adds what it sees to the program's record.
pub struct ConnectionLog {
    traffic: SharedTraffic,
    reader: RefCell<Reader>,
}

/// The bytes of one direction.
#[derive(Default)]
struct Flow {
    unparsed: BytesMut,
    /// The number of bytes that the sender has written.
    written: usize,
    /// The number of bytes that have reached the receiver.
    delivered: usize,
    /// For each request or reply that is on its way, the offset of its end and the position of its command.
    in_flight: VecDeque<(usize, usize)>,
}

/// The protocol state of one connection.
#[derive(Default)]
struct Reader {
    connection: usize,
    requests: Flow,
    replies: Flow,
    database: u32,
    /// The positions of the commands without a reply.
    waiting: VecDeque<usize>,
    /// The commands that the program has sent since MULTI.
    transaction: Option<Vec<usize>>,
    /// The commands to which the server has replied QUEUED. Their results come with the reply to EXEC.
    queued: Vec<usize>,
    /// Whether the server has accepted a MULTI and not yet ended the transaction.
    is_queueing: bool,
    /// The position of each subscription, by the command that makes it and its channel.
    subscribed: BTreeMap<(&'static str, Bytes), usize>,
    /// How many channels of the first waiting command have been confirmed.
    confirmed: usize,
    /// Whether the server has sent a push of RESP3. From then on, no plain array is a message.
    has_pushes: bool,
}

impl ConnectionLog {
    pub fn new(traffic: &SharedTraffic, opened: Mono, peer: &str, port: u16) -> ConnectionLog {
        let mut record = traffic.borrow_mut();
        let reader = Reader { connection: record.connections.len(), ..Reader::default() };
        if record.reserve(opened, size_of::<Connection>()) {
            record.connections.push(Connection {
                peer: peer.to_owned(),
                port,
                opened,
                ..Connection::default()
            });
        }
        ConnectionLog { traffic: Rc::clone(traffic), reader: RefCell::new(reader) }
    }

    /// Applies `change`, unless the connection is unreadable, the record is full, or the report has taken the
    /// record. An error of `change` says why the rest of the connection cannot be read.
    fn update(&self, change: impl FnOnce(&mut Reader, &mut Traffic) -> Result<(), &'static str>) {
        let reader = &mut *self.reader.borrow_mut();
        let traffic = &mut *self.traffic.borrow_mut();
        let connection = reader.connection;
        let is_read = traffic.connections.get(connection).is_some_and(|it| it.unreadable.is_none());
        if is_read
            && traffic.full_since.is_none()
            && let Err(reason) = change(reader, traffic)
        {
            traffic.connections[connection].unreadable = Some(reason);
            *reader = Reader { connection, ..Reader::default() };
        }
    }

    /// Applies `change` unless the program has closed the connection. What happens after its own close must
    /// not count as a failure.
    fn update_if_open(&self, change: impl FnOnce(&mut Connection)) {
        let mut traffic = self.traffic.borrow_mut();
        if let Some(open) =
            traffic.connections.get_mut(self.reader.borrow().connection).filter(|it| it.closed.is_none())
        {
            change(open);
        }
    }

    /// The program has sent these bytes.
    pub fn sent(&self, at: Mono, bytes: &[u8]) {
        self.update(|reader, traffic| {
            reader.requests.append(bytes)?;
            while let Some(args) = reader.requests.next_request()? {
                reader.add_command(traffic, at, args.as_args())?;
            }
            Ok(())
        });
    }

    /// More bytes are about to reach the program, which has not read `backlog` of the earlier ones.
    pub fn arriving(&self, at: Mono, backlog: usize) {
        self.update_if_open(|connection| {
            // The last arrival has added to the backlog. If that has not grown all the same, the program has read.
            let has_read_nothing = backlog > connection.backlog;
            if !has_read_nothing {
                connection.first_unread = at;
            }
            connection.backlog = backlog;
            connection.last_arrival = at;
        });
    }

    /// Records bytes that have reached the program. An empty slice means that the connection has ended.
    pub fn answered(&self, at: Mono, bytes: &[u8]) {
        if bytes.is_empty() {
            return self.update_if_open(|connection| connection.broken = connection.broken.or(Some(at)));
        }
        self.note_status(at, bytes);
        self.update(|reader, traffic| {
            // The replies of a tapped connection were parsed when the server wrote them.
            if !traffic.connections[reader.connection].is_tapped {
                reader.add_replies(traffic, at, bytes)?;
            }
            reader.replies.deliver(bytes.len(), |position| traffic.commands[position].answered = Some(at));
            let is_behind = reader.replies.delivered < reader.replies.written;
            traffic.connections[reader.connection].stalled = is_behind.then_some(at);
            Ok(())
        });
    }

    /// Records the status if the bytes begin an HTTP response. HTTP clients do not pipeline, so a response
    /// always begins a segment.
    fn note_status(&self, at: Mono, bytes: &[u8]) -> Option<()> {
        let status = std::str::from_utf8(bytes.strip_prefix(b"HTTP/1.")?.get(2..5)?).ok()?.parse().ok()?;
        let mut traffic = self.traffic.borrow_mut();
        let has_room = traffic.reserve(at, size_of::<(Mono, u16)>());
        let connection = traffic.connections.get_mut(self.reader.borrow().connection)?;
        if !has_room || connection.unreadable != Some(HTTP) {
            return None;
        }
        connection.statuses.push((at, status));
        Some(())
    }

    /// The program has closed its end.
    pub fn closed(&self, at: Mono) {
        self.update_if_open(|connection| connection.closed = Some(at));
    }
}

impl AcceptorTap for ConnectionLog {
    fn read(&self, at: Mono, bytes: &[u8]) {
        if bytes.is_empty() {
            return self.update_if_open(|connection| connection.closed = Some(at));
        }
        self.update(|reader, traffic| {
            let is_tapped = &mut traffic.connections[reader.connection].is_tapped;
            // All replies must be parsed at the same end. If some have been parsed at the program's end
            // before the server's first read, the connection stays untapped.
            if reader.requests.delivered == 0 {
                *is_tapped = reader.replies.written == 0;
            }
            let arrived = is_tapped.then_some(at);
            reader.requests.deliver(bytes.len(), |position| traffic.commands[position].arrived = arrived);
            Ok(())
        });
    }

    fn wrote(&self, at: Mono, bytes: &[u8]) {
        self.update(|reader, traffic| {
            let connection = &mut traffic.connections[reader.connection];
            if !connection.is_tapped || bytes.is_empty() {
                return Ok(());
            }
            connection.stalled.get_or_insert(at);
            if let Some(waker) = traffic.reply_waker.take() {
                waker.wake();
            }
            reader.add_replies(traffic, at, bytes)
        });
    }

    fn closed(&self, at: Mono) {
        self.update_if_open(|connection| connection.peer_closed = Some(at));
    }
}

impl Flow {
    fn append(&mut self, bytes: &[u8]) -> Result<(), &'static str> {
        self.written += bytes.len();
        self.unparsed.extend_from_slice(bytes);
        if self.unparsed.len() > BUFFER_BYTES_MAX { Err(TOO_LARGE) } else { Ok(()) }
    }

    fn next_value(&mut self) -> Result<Option<Value>, &'static str> {
        let Some((value, len)) = decode(&self.unparsed).map_err(|_| OTHER_PROTOCOL)? else { return Ok(None) };
        self.unparsed.advance(len);
        Ok(Some(value))
    }

    fn next_request(&mut self) -> Result<Option<OwnedArgs>, &'static str> {
        match self.unparsed.first() {
            None => Ok(None),
            Some(b'*') => Ok(self.next_value()?.map(|request| {
                let words = elements(&request)
                    .iter()
                    .map(|word| if let Value::Bulk(word) = word { &word[..] } else { &[] });
                OwnedArgs::from_slices(&words.collect::<Vec<_>>())
            })),
            Some(&TLS_HANDSHAKE) => Err("TLS"),
            Some(byte) if byte.is_ascii_alphabetic() || byte.is_ascii_whitespace() => {
                self.next_inline_request()
            }
            Some(_) => Err(OTHER_PROTOCOL),
        }
    }

    fn next_inline_request(&mut self) -> Result<Option<OwnedArgs>, &'static str> {
        let end = self.unparsed.iter().position(|byte| *byte == b'\n').ok_or(OTHER_PROTOCOL)?;
        let line = self.unparsed.split_to(end + 1);
        let mut text = Vec::new();
        let mut ranges = Vec::new();
        split_line(line.trim_ascii(), &mut text, &mut ranges).map_err(|_| OTHER_PROTOCOL)?;
        let args = Args::from_ranges(&text, &ranges);
        match args.get(0) {
            // HTTP is tested first, because its GET is also the name of a command.
            _ if args.get(2).is_some_and(|word| word.starts_with(b"HTTP/1")) => Err(HTTP),
            Some(name) if CommandTable::shared().command(name).is_none() => Err(OTHER_PROTOCOL),
            _ => Ok(Some(OwnedArgs::from_args(args))),
        }
    }

    /// Notes that the bytes parsed so far complete the request or the reply of the command at `position`.
    fn ends(&mut self, position: usize) {
        self.in_flight.push_back((self.written - self.unparsed.len(), position));
    }

    /// Counts `len` more bytes as delivered, and calls `arrived` for each command whose bytes they complete.
    fn deliver(&mut self, len: usize, mut arrived: impl FnMut(usize)) {
        self.delivered += len;
        while let Some(&(_, position)) = self.in_flight.front().filter(|(end, _)| *end <= self.delivered) {
            self.in_flight.pop_front();
            arrived(position);
        }
    }
}

impl Reader {
    fn add_command(&mut self, traffic: &mut Traffic, sent: Mono, args: Args<'_>) -> Result<(), &'static str> {
        if args.is_empty() {
            return Ok(());
        }
        let mut command = Command::parse(args, |sha, read| {
            traffic.scripts.entry(sha.clone()).or_insert_with(read);
            traffic.missing_scripts.remove(sha);
        });
        command.connection = self.connection;
        command.database = self.database;
        command.sent = sent;
        let position = traffic.commands.len();
        match command.name {
            // After these commands, replies can no longer be paired with requests by their order.
            "monitor" | "sync" | "psync" => return Err("a stream of the server's commands"),
            "client|reply" if command.option("ON").is_none() => return Err("commands without replies"),
            "multi" => self.transaction = Some(Vec::new()),
            "exec" | "discard" | "reset" => {
                // Each member's fingerprint covers the whole transaction. Otherwise an equal command in a
                // different transaction would look like a retry.
                let members = self.transaction.take().unwrap_or_default();
                let mix = |hash, member: &Command| xxh3_64_with_seed(&member.fingerprint.to_le_bytes(), hash);
                let whole = members.iter().map(|member| &traffic.commands[*member]).fold(0, mix);
                let positions = members.first().zip(members.last()).map(|(first, last)| *first..=*last);
                // What the earlier members have reset: whole keys, and single elements of lists. See `follows_reset`.
                let mut cleared = BTreeSet::new();
                let mut removed = BTreeSet::new();
                for member in members {
                    let member = &mut traffic.commands[member];
                    member.fingerprint = mix(whole, member);
                    member.transaction.clone_from(&positions);
                    if let ([key], Some(element)) = (&member.keys[..], member.words.last()) {
                        // LREM undoes only the push of the element that it names.
                        let place = (key.clone(), element.clone());
                        member.follows_reset = cleared.contains(key) || removed.contains(&place);
                        if member.name == "lrem" {
                            removed.insert(place);
                        }
                    }
                    if matches!(member.name, "del" | "unlink" | "set" | "setex" | "psetex")
                        && member.option("NX").is_none()
                    {
                        cleared.extend(member.keys.iter().cloned());
                    }
                }
            }
            _ => {
                if let Some(members) = &mut self.transaction {
                    members.push(position);
                }
            }
        }
        traffic.long_word_bytes +=
            command.keep_long_words(args, LONG_WORD_BYTES_MAX - traffic.long_word_bytes);
        let words: usize = command.words.iter().map(|word| 2 * size_of::<Bytes>() + word.len()).sum();
        traffic.reserve(sent, size_of::<Command>() + words);
        traffic.commands.push(command);
        self.waiting.push_back(position);
        self.requests.ends(position);
        Ok(())
    }

    fn add_replies(&mut self, traffic: &mut Traffic, at: Mono, bytes: &[u8]) -> Result<(), &'static str> {
        self.replies.append(bytes)?;
        while let Some(mut reply) = self.replies.next_value()? {
            normalize(&mut reply);
            self.has_pushes |= matches!(reply, Value::Push(_));
            if !self.is_reply(traffic, at, &reply) {
                continue;
            }
            let Some(position) = self.waiting.pop_front() else { continue };
            self.confirmed = 0;
            match (traffic.commands[position].name, &reply) {
                (_, Value::Simple(text)) if self.is_queueing && text == "QUEUED" => {
                    self.queued.push(position);
                    continue;
                }
                ("multi", Value::Simple(_)) => self.is_queueing = true,
                ("exec" | "discard" | "reset", _) => self.end_transaction(traffic, at, position, &reply),
                _ => {}
            }
            self.complete(traffic, at, position, reply);
        }
        Ok(())
    }

    /// Gives each queued command its part of the reply to the EXEC, DISCARD or RESET at position `end`.
    fn end_transaction(&mut self, traffic: &mut Traffic, at: Mono, end: usize, reply: &Value) {
        self.is_queueing = false;
        for (index, member) in std::mem::take(&mut self.queued).into_iter().enumerate() {
            // A queued command is not executed before its EXEC arrives.
            traffic.commands[member].arrived = traffic.commands[end].arrived;
            let own = match (elements(reply).get(index), reply) {
                (Some(own), _) | (None, own @ Value::Error(_)) => own.clone(),
                // The transaction was discarded, or a watched key had changed.
                (None, _) => {
                    traffic.commands[member].access = Access::None;
                    Value::Simple("not executed".to_owned())
                }
            };
            self.complete(traffic, at, member, own);
        }
    }

    /// Stores the reply of a command, and follows the command's effect on the state of the connection.
    fn complete(&mut self, traffic: &mut Traffic, at: Mono, position: usize, mut reply: Value) {
        let command = &mut traffic.commands[position];
        match (command.name, &mut reply) {
            // A failed command changes no state, and the checkers need the replies of these reads in full.
            (_, Value::Error(_)) | ("mget" | "hmget" | "hgetall" | "xread" | "xrange" | "xrevrange", _) => {}
            // The program has asked for the end of the connection, so that end is not a failure.
            ("quit", _) => traffic.connections[self.connection].closed = Some(at),
            ("select", _) => self.database = command.number(1).unwrap_or_default() as u32,
            ("reset", _) => {
                self.database = 0;
                self.has_pushes = false;
                self.subscribed = BTreeMap::new();
            }
            (_, Value::Array(elements)) if !matches!(command.access, Access::Write | Access::Script) => {
                elements.truncate(ELEMENTS_KEPT);
                elements.shrink_to_fit();
            }
            _ => {}
        }
        let bytes = normalize(&mut reply);
        // The database is set again, because a pipelined SELECT may have succeeded since the command was
        // sent.
        command.database = self.database;
        command.replied = Some(at);
        command.reply = Some(reply);
        if command.access == Access::Script {
            traffic.script_answered(at, position);
        }
        traffic.reserve(at, bytes);
        self.replies.ends(position);
    }

    /// Returns whether the value completes the first waiting command, and keeps track of the subscriptions.
    /// Messages are not replies. A command gets one confirmation for each channel, and only the last counts
    /// as its reply.
    fn is_reply(&mut self, traffic: &mut Traffic, at: Mono, value: &Value) -> bool {
        let is_push = matches!(value, Value::Push(_));
        let [Value::Bulk(kind), channel, ..] = elements(value) else { return !is_push };
        let first = self.waiting.front().map(|position| (*position, &traffic.commands[*position]));
        let subscribes =
            !self.subscribed.is_empty() || first.is_some_and(|(_, it)| it.name.ends_with("subscribe"));
        // An ordinary array may begin with a word such as `message` too. It belongs to Pub/Sub only on a
        // RESP2 connection that subscribes.
        if !is_push && (self.has_pushes || !subscribes) {
            return true;
        }
        let family = match &kind[..] {
            b"subscribe" | b"unsubscribe" => "subscribe",
            b"psubscribe" | b"punsubscribe" => "psubscribe",
            b"ssubscribe" | b"sunsubscribe" => "ssubscribe",
            other => return !is_push && !other.ends_with(b"message"),
        };
        let asked = first.filter(|(_, command)| command.name.as_bytes() == kind);
        if let Value::Bulk(channel) = channel {
            let key = (family, channel.clone());
            match (self.subscribed.remove(&key), asked) {
                (known, Some((command, _))) if kind == family => {
                    self.subscribed.insert(key, known.unwrap_or(traffic.subscriptions.len()));
                    let subscription = Subscription { channel: channel.clone(), command, revoked: None };
                    if known.is_none() {
                        traffic.subscriptions.push(subscription);
                    }
                }
                // The server has ended a subscription although the program has not asked for that.
                (Some(known), None) => traffic.subscriptions[known].revoked = Some(at),
                _ => {}
            }
        }
        let Some((_, command)) = asked else { return false };
        self.confirmed += 1;
        match command.words.len() - 1 {
            // An UNSUBSCRIBE without channels is complete when no subscription of its kind is left.
            0 => !self.subscribed.keys().any(|(other, _)| *other == family),
            channels => self.confirmed == channels,
        }
    }
}
