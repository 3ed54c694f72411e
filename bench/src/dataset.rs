//! The datasets: a number of small entries, as strings or as collections of each type.
//!
//! Every entry is a function of its number, so all servers hold the same data. Values resemble those of applications:
//! text with numbers, neither constant nor random.

use crate::Failure;
use crate::client::Client;
use crate::interrupt::Interrupt;
use crate::launch::Server;

/// Entries of a small collection.
pub const SMALL_ENTRIES: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DataType {
    String,
    List,
    Set,
    Hash,
    SortedSet,
    Stream,
}

impl DataType {
    pub const COLLECTIONS: [DataType; 5] =
        [DataType::List, DataType::Set, DataType::Hash, DataType::SortedSet, DataType::Stream];

    pub fn name(self) -> &'static str {
        match self {
            DataType::String => "string",
            DataType::List => "list",
            DataType::Set => "set",
            DataType::Hash => "hash",
            DataType::SortedSet => "sorted set",
            DataType::Stream => "stream",
        }
    }

    /// The key prefix of small collections; all keys have 16 bytes.
    fn prefix(self) -> &'static str {
        match self {
            DataType::String => "key",
            DataType::List => "lst",
            DataType::Set => "set",
            DataType::Hash => "hsh",
            DataType::SortedSet => "zst",
            DataType::Stream => "stm",
        }
    }

    /// The request that adds entry `n` to `key`; for strings, the key's only value.
    pub fn request(self, key: String, n: usize) -> Vec<String> {
        let (element, value) = (format!("element:{n:09}"), format!("value:{n:026}"));
        match self {
            DataType::String => vec!["SET".to_owned(), key, value],
            DataType::List => vec!["RPUSH".to_owned(), key, element],
            DataType::Set => vec!["SADD".to_owned(), key, element],
            DataType::Hash => vec!["HSET".to_owned(), key, format!("field:{n:09}"), format!("value:{n:09}")],
            // Scores are usually not in the order of insertion.
            DataType::SortedSet => vec!["ZADD".to_owned(), key, (n * 7919 % 1_000_003).to_string(), element],
            DataType::Stream => vec!["XADD".to_owned(), key, "*".to_owned(), "field".to_owned(), element],
        }
    }
}

/// A word of three syllables, which no smaller rank has.
pub fn word(rank: usize) -> String {
    let syllable = |number: usize| [b"bdfgklmnprtvz"[number % 13], b"aou"[number / 13 % 3]].map(char::from);
    [rank, rank / 39, rank / 39 / 39].into_iter().flat_map(syllable).collect()
}

/// Strings of about 4 kB, each a JSON array of orders. Their names repeat, so they compress well.
pub fn fill_json_texts(server: &Server, keys: usize, interrupt: &Interrupt) -> Result<(), Failure> {
    const ORDERS: usize = 50;
    let order = |n: usize| {
        let (item, price) = (word(n * 7919 % 5_000), n * 31 % 1_000);
        format!(r#"{{"id":{n},"item":"{item}","price":{price}.5,"currency":"EUR","status":"delivered"}}"#)
    };
    let text =
        |n: usize| format!("[{}]", (n * ORDERS..(n + 1) * ORDERS).map(order).collect::<Vec<_>>().join(","));
    let requests = (0..keys).map(|n| vec!["SET".to_owned(), format!("key:{n:012}"), text(n)]);
    Client::connect(server.port())?.call_all(requests, interrupt)
}

/// Keys of 16 bytes with values of 32 bytes.
pub fn fill_strings(server: &Server, keys: usize, interrupt: &Interrupt) -> Result<(), Failure> {
    fill(server, DataType::String, (0..keys).map(|n| (format!("key:{n:012}"), n)), interrupt)
}

/// Keys of 16 bytes with numbers, as counters are.
pub fn fill_integers(server: &Server, keys: usize, interrupt: &Interrupt) -> Result<(), Failure> {
    let requests = (0..keys).map(|n| vec!["SET".to_owned(), format!("key:{n:012}"), (n * 31).to_string()]);
    Client::connect(server.port())?.call_all(requests, interrupt)
}

/// This many entries in collections of [`SMALL_ENTRIES`] each, which grow in parallel as in practice.
pub fn fill_small(
    server: &Server,
    kind: DataType,
    entries: usize,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let keys = entries / SMALL_ENTRIES;
    let name = kind.prefix();
    fill(server, kind, (0..entries).map(|n| (format!("{name}:{:012}", n % keys), n)), interrupt)
}

/// This many entries in one collection.
pub fn fill_large(
    server: &Server,
    kind: DataType,
    entries: usize,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    fill(server, kind, (0..entries).map(|n| (kind.name().to_owned(), n)), interrupt)
}

/// This many entries in one list whose inner nodes are compressed.
pub fn fill_compressed_list(server: &Server, entries: usize, interrupt: &Interrupt) -> Result<(), Failure> {
    Client::connect(server.port())?.call(&["CONFIG", "SET", "list-compress-depth", "1"])?;
    fill_large(server, DataType::List, entries, interrupt)
}

/// This many fields in one hash, which expire at scattered times of the next day.
pub fn fill_expiring_hash(server: &Server, fields: usize, interrupt: &Interrupt) -> Result<(), Failure> {
    let requests = (0..fields).flat_map(|n| {
        let set = DataType::Hash.request("hash".to_owned(), n);
        let seconds = (3_600 + n * 7919 % 86_400).to_string();
        let expire = ["HEXPIRE", "hash", &seconds, "FIELDS", "1", &set[2]].map(str::to_owned).to_vec();
        [set, expire]
    });
    Client::connect(server.port())?.call_all(requests, interrupt)
}

/// Strings that grow in parallel, each by this many APPENDs of `part_bytes`.
pub fn fill_appended_strings(
    server: &Server,
    keys: usize,
    (parts, part_bytes): (usize, usize),
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let append =
        |n: usize| vec!["APPEND".to_owned(), format!("key:{:012}", n % keys), format!("{n:0part_bytes$}")];
    Client::connect(server.port())?.call_all((0..keys * parts).map(append), interrupt)
}

fn fill(
    server: &Server,
    kind: DataType,
    entries: impl Iterator<Item = (String, usize)>,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let requests = entries.map(|(key, n)| kind.request(key, n));
    Client::connect(server.port())?.call_all(requests, interrupt)
}
