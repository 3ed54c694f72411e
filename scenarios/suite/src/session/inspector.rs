//! Reads and prepares the data, with ordinary commands, so that any server can be used.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_net::Address;
use squall_resp::Value;
use squall_sim::{Client, SimHost};

use crate::command::{Command, elements, leaves};
use crate::data::{Change, Data, Entry, Key, Shape, changes};

const TIMEOUT: Nanos = Nanos::from_secs(30);
/// The client writes a whole batch before it reads, so a batch has to fit into the windows of the connection.
const BATCH_COMMANDS_MAX: usize = 500;
/// All keys are read before a test, and after each script. More would take minutes and gigabytes.
const KEYS_MAX: u64 = 200_000;

/// The words of a command.
pub(super) type Words = Vec<Bytes>;

pub(super) struct Inspector {
    host: SimHost,
    client: Client<SimHost>,
    /// The last snapshot.
    data: Data,
    /// The keys that may have changed since. `None` stands for all.
    stale: Option<BTreeSet<Key>>,
}

/// The keys that are searched for changes.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    AllKeys,
    /// The keys that these commands may change.
    WrittenBy(&'a [Command]),
}

/// The data in a form that can be put back.
#[derive(Clone, Default)]
pub(super) struct Checkpoint(Vec<(u32, Words)>);

impl Checkpoint {
    /// The commands that give these keys the values which they have here.
    pub(super) fn writes_of(&self, keys: &BTreeSet<&Key>) -> Vec<(u32, Words)> {
        let deletions = keys.iter().map(|key| (key.database, words(&[b"DEL", &key.name])));
        let is_meant = |(database, restore): &&(u32, Words)| {
            keys.contains(&Key { database: *database, name: restore[1].clone() })
        };
        deletions.chain(self.0.iter().filter(is_meant).cloned()).collect()
    }
}

pub(super) fn words(texts: &[&[u8]]) -> Words {
    texts.iter().map(|text| Bytes::copy_from_slice(text)).collect()
}

/// Sends commands as a pipeline.
pub(super) async fn call(client: &mut Client<SimHost>, commands: &[Words]) -> Result<Vec<Value>, String> {
    let mut replies = Vec::with_capacity(commands.len());
    for batch in commands.chunks(BATCH_COMMANDS_MAX) {
        let batch: Vec<Vec<&[u8]>> =
            batch.iter().map(|words| words.iter().map(|it| &it[..]).collect()).collect();
        let batch: Vec<&[&[u8]]> = batch.iter().map(Vec::as_slice).collect();
        replies.extend(client.pipeline(&batch).await.map_err(|error| error.to_string())?);
    }
    Ok(replies)
}

impl Inspector {
    pub(super) fn new(host: &SimHost, node: &Address) -> Inspector {
        let client = Client::logged_in(host, vec![node.clone()], TIMEOUT);
        Inspector { host: host.clone(), client, data: Data::default(), stale: None }
    }

    /// Notes what these commands may have changed.
    pub(super) fn note_writes(&mut self, commands: &[Command]) {
        for command in commands {
            // The commands of a transaction may have come in earlier requests.
            let ends_open_transaction =
                command.name == "exec" && commands.iter().all(|it| it.name != "multi");
            if command.has_hidden_keys() || ends_open_transaction {
                self.stale = None;
            } else if let Some(stale) = self.stale.as_mut().filter(|_| command.may_write()) {
                stale.extend(command.keys.iter().cloned());
            }
        }
    }

    /// Makes the next snapshot read all keys, after writes that have not passed `note_writes`.
    pub(super) fn forget(&mut self) {
        self.stale = None;
    }

    /// Reads keys again, and returns those that have changed although no write to them was noted.
    pub(super) async fn unexplained_changes(&mut self, scope: Scope<'_>) -> Result<Vec<Key>, String> {
        let has_noted_writes = self.stale.as_ref().is_none_or(|keys| !keys.is_empty());
        let known = if has_noted_writes { self.snapshot().await? } else { Arc::clone(&self.data) };
        match scope {
            Scope::AllKeys => self.forget(),
            Scope::WrittenBy(commands) => self.note_writes(commands),
        }
        let fresh = self.snapshot().await?;
        let now = self.host.world().now();
        let has_expired = |change: &Change| {
            let expires = change.before.as_ref().and_then(|entry| entry.expires);
            change.deletes() && expires.is_some_and(|at| at <= now)
        };
        Ok(changes(&known, &fresh).into_iter().filter(|it| !has_expired(it)).map(|it| it.key).collect())
    }

    /// The data as it is now. Only keys that may have changed are read again.
    pub(super) async fn snapshot(&mut self) -> Result<Data, String> {
        let now = self.host.world().now();
        let (mut data, keys) = match self.stale.take() {
            Some(mut keys) => {
                let expired = self.data.iter().filter(|(_, entry)| entry.expires.is_some_and(|at| at <= now));
                keys.extend(expired.map(|(key, _)| key.clone()));
                if keys.is_empty() {
                    self.stale = Some(keys);
                    return Ok(Arc::clone(&self.data));
                }
                ((*self.data).clone(), keys.into_iter().collect())
            }
            None => (BTreeMap::new(), self.all_keys().await?),
        };
        for (key, entry) in keys.iter().zip(self.read(&keys).await?) {
            match entry {
                Some(entry) => {
                    // Snapshots share an unchanged entry to save memory. `is_like` ignores the length of a TTL, so
                    // an entry with one is replaced, in case it was renewed.
                    let known = self.data.get(key).filter(|known| known.is_like(&entry) && !entry.has_ttl());
                    data.insert(key.clone(), known.cloned().unwrap_or_else(|| Arc::new(entry)));
                }
                None => {
                    data.remove(key);
                }
            }
        }
        self.data = Arc::new(data);
        self.stale = Some(BTreeSet::new());
        Ok(Arc::clone(&self.data))
    }

    /// Runs commands that change data, each in its database. It fails if the server refuses one, since a run would
    /// otherwise be judged without its data or without its fault.
    pub(super) async fn write(&mut self, commands: &[(u32, Words)]) -> Result<(), String> {
        self.stale = None;
        self.run_checked(commands).await.map(drop)
    }

    /// Repeats the project's own definitions of scripts and indexes. The server may refuse these: an index may still
    /// exist, or the command may have failed for the project too.
    pub(super) async fn define(&mut self, commands: &[(u32, Words)]) -> Result<(), String> {
        self.run(commands).await.map(drop)
    }

    pub(super) async fn checkpoint(&mut self) -> Result<Checkpoint, String> {
        let keys = self.all_keys().await?;
        let replies = self.run_checked(&for_each_key(&keys, &[b"PTTL", b"DUMP"])).await?;
        let mut commands = Vec::new();
        for (key, replies) in keys.iter().zip(replies.chunks(2)) {
            // A key that has expired since the listing has no dump.
            let [Value::Integer(left), Value::Bulk(dump)] = replies else { continue };
            // PTTL gives -1 for a key without a TTL, and 0 for one in its last millisecond. To RESTORE, 0 means no TTL.
            let ttl = if *left == -1 { 0 } else { (*left).max(1) }.to_string();
            // A service may write the key again between the FLUSHALL and this command.
            commands.push((key.database, words(&[b"RESTORE", &key.name, ttl.as_bytes(), dump, b"REPLACE"])));
        }
        Ok(Checkpoint(commands))
    }

    pub(super) async fn restore(&mut self, checkpoint: &Checkpoint) -> Result<(), String> {
        let mut commands = vec![(0, words(&[b"FLUSHALL"]))];
        commands.extend(checkpoint.0.iter().cloned());
        self.write(&commands).await
    }

    /// Sends commands, each in its database, and returns their replies.
    async fn run(&mut self, commands: &[(u32, Words)]) -> Result<Vec<Value>, String> {
        let mut batch = Vec::new();
        let mut is_own = Vec::new();
        let mut selected = None;
        for (database, command) in commands {
            if selected.replace(*database) != Some(*database) {
                batch.push(words(&[b"SELECT", database.to_string().as_bytes()]));
                is_own.push(true);
            }
            batch.push(command.clone());
            is_own.push(false);
        }
        let replies = match call(&mut self.client, &batch).await {
            Ok(replies) => replies,
            // A test may have closed this connection, with CLIENT KILL.
            Err(_) => call(&mut self.client, &batch).await?,
        };
        Ok(replies.into_iter().zip(is_own).filter(|(_, is_own)| !is_own).map(|(reply, _)| reply).collect())
    }

    /// Like `run`, but an error reply is an error.
    async fn run_checked(&mut self, commands: &[(u32, Words)]) -> Result<Vec<Value>, String> {
        let replies = self.run(commands).await?;
        for ((_, command), reply) in commands.iter().zip(&replies) {
            if let Value::Error(error) = reply {
                return Err(format!("{} is refused: {error}", command[0].escape_ascii()));
            }
        }
        Ok(replies)
    }

    async fn all_keys(&mut self) -> Result<Vec<Key>, String> {
        let info = self.run_checked(&[(0, words(&[b"INFO", b"keyspace"]))]).await?;
        let info = info.iter().flat_map(leaves).collect::<Vec<_>>().concat();
        let sizes: Vec<(u32, u64)> =
            String::from_utf8_lossy(&info).lines().filter_map(database_size).collect();
        let total: u64 = sizes.iter().map(|(_, keys)| keys).sum();
        if total > KEYS_MAX {
            return Err(format!("it has {total} keys, and a test may have {KEYS_MAX}. Leave this test out"));
        }
        let databases: Vec<u32> = sizes.into_iter().map(|(database, _)| database).collect();
        let listings: Vec<_> =
            databases.iter().map(|database| (*database, words(&[b"KEYS", b"*"]))).collect();
        let mut keys = Vec::new();
        for (database, names) in databases.into_iter().zip(self.run_checked(&listings).await?) {
            keys.extend(leaves(&names).into_iter().map(|name| Key { database, name }));
        }
        keys.sort();
        Ok(keys)
    }

    async fn read(&mut self, keys: &[Key]) -> Result<Vec<Option<Entry>>, String> {
        let asked = self.host.world().now();
        let headers = self.run_checked(&for_each_key(keys, &[b"TYPE", b"PTTL"])).await?;
        let types: Vec<Vec<u8>> = headers.chunks(2).map(|header| leaves(&header[0]).concat()).collect();
        let reads = keys.iter().zip(&types).map(|(key, kind)| (key.database, read_command(kind, &key.name)));
        // A service may have changed a key's type since TYPE, so an error reply here must not end the session.
        let values = self.run(&reads.collect::<Vec<_>>()).await?;
        let mut entries = Vec::new();
        for (position, value) in values.iter().enumerate() {
            let mut entry = entry_of(&types[position], value, expiry(asked, &headers[2 * position + 1]));
            if let Some(entry) = entry.as_mut().filter(|_| types[position] == b"stream") {
                entry.elements.extend(self.backlog_of_groups(&keys[position], value).await?);
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    /// An element for each entry of a stream that a consumer group has not read, or has not acknowledged. Reading
    /// leaves a stream's entries as they are, so without these a stranded job would look like a finished one.
    async fn backlog_of_groups(&mut self, key: &Key, entries: &Value) -> Result<Vec<(Bytes, Bytes)>, String> {
        let groups = self.run(&[(key.database, words(&[b"XINFO", b"GROUPS", &key.name]))]).await?;
        let ids: Vec<Bytes> =
            elements(entries).iter().filter_map(|it| leaves(it).into_iter().next()).collect();
        let mut backlog = Vec::new();
        for group in groups.iter().flat_map(elements) {
            let fields = elements(group);
            let field = |name: &str| {
                let pair =
                    fields.as_chunks::<2>().0.iter().find(|pair| leaves(pair[0]).concat() == name.as_bytes());
                String::from_utf8_lossy(&pair.map(|pair| leaves(pair[1]).concat()).unwrap_or_default())
                    .into_owned()
            };
            let last_read = stream_id(field("last-delivered-id").as_bytes());
            let unread = ids.iter().filter(|id| stream_id(id) > last_read).count();
            for (state, count) in [("pending", field("pending").parse().unwrap_or(0)), ("unread", unread)] {
                let text = format!("an entry that is {state} for the group {}", field("name"));
                backlog.extend(std::iter::repeat_n((Bytes::new(), text.into()), count));
            }
        }
        Ok(backlog)
    }
}

/// Reads a line of INFO such as `db0:keys=7,expires=0`.
fn database_size(line: &str) -> Option<(u32, u64)> {
    let (database, fields) = line.strip_prefix("db")?.split_once(":keys=")?;
    let keys = fields.split(',').next()?;
    Some((database.parse().ok()?, keys.parse().ok()?))
}

fn for_each_key(keys: &[Key], names: &[&[u8]]) -> Vec<(u32, Words)> {
    keys.iter().flat_map(|key| names.iter().map(|name| (key.database, words(&[name, &key.name])))).collect()
}

fn expiry(now: Mono, ttl: &Value) -> Option<Mono> {
    /// About a century, which can be added to any time.
    const MILLIS_MAX: u64 = 1 << 42;
    match ttl {
        Value::Integer(millis @ 0..) => {
            Some(now + Nanos::from_millis(millis.cast_unsigned().min(MILLIS_MAX)))
        }
        _ => None,
    }
}

fn stream_id(text: &[u8]) -> Vec<u64> {
    String::from_utf8_lossy(text).split('-').filter_map(|part| part.parse().ok()).collect()
}

fn read_command(kind: &[u8], key: &[u8]) -> Words {
    match kind {
        b"string" => words(&[b"GET", key]),
        b"hash" => words(&[b"HGETALL", key]),
        b"list" => words(&[b"LRANGE", key, b"0", b"-1"]),
        b"set" => words(&[b"SMEMBERS", key]),
        b"zset" => words(&[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"]),
        b"stream" => words(&[b"XRANGE", key, b"-", b"+"]),
        b"ReJSON-RL" => words(&[b"JSON.GET", key]),
        _ => words(&[b"DUMP", key]),
    }
}

fn entry_of(kind: &[u8], value: &Value, expires: Option<Mono>) -> Option<Entry> {
    let without_fields = |values: Vec<Bytes>| values.into_iter().map(|value| (Bytes::new(), value)).collect();
    let (shape, mut elements): (Shape, Vec<(Bytes, Bytes)>) = match kind {
        // The key does not exist.
        _ if *value == Value::Null => return None,
        b"string" => (Shape::Text, without_fields(leaves(value))),
        b"hash" | b"zset" => (
            Shape::Fields,
            leaves(value).as_chunks::<2>().0.iter().map(|pair| (pair[0].clone(), pair[1].clone())).collect(),
        ),
        b"list" | b"set" => (Shape::Members, without_fields(leaves(value))),
        b"stream" => {
            let entries = elements(value).into_iter().map(|entry| leaves(entry).join(&b' ').into());
            (Shape::Members, without_fields(entries.collect()))
        }
        _ => (Shape::Opaque, without_fields(leaves(value))),
    };
    // A server may return fields and members in any order. Only that of a list is a part of its value.
    if kind != b"list" {
        elements.sort();
    }
    Some(Entry { shape, elements, expires })
}
