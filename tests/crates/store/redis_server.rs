//! Compares RDB files, DUMP payloads, digests and glob patterns with a real redis-server, if there is one on
//! the PATH. Each server loads what the other one saves, and the digests are equal.
#![allow(clippy::disallowed_methods, reason = "the test runs a real server and talks to it")]

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bytes::BytesMut;
use squall_clock::UnixMs;
use squall_store::rdb::{Aux, LoadOptions, Loader, Loading, dump, restore};
use squall_store::{Keyspace, Partitioning, SnapshotOptions, glob_match};
use squall_testkit::{Address, Connection, Request, Server, Value};

/// A redis-server with its own directory. It is stopped on drop.
struct Oracle {
    _server: Server,
    connection: Connection,
}

impl Oracle {
    /// Starts a redis-server that loads `dump.rdb` from `directory`. It listens only on a Unix socket in that
    /// directory, because another test could take any free port.
    fn start(directory: &Path) -> Oracle {
        let socket = directory.join("socket");
        let mut command = Command::new("redis-server");
        command
            .args(["--port", "0", "--save", "", "--enable-debug-command", "yes", "--dir"])
            .arg(directory)
            .arg("--unixsocket")
            .arg(&socket);
        let pause = |time| {
            std::thread::sleep(time);
            Ok(())
        };
        let server = Server::spawn(command, tempfile::tempdir().unwrap(), Address::Unix(socket), pause)
            .expect("redis-server is installed, and starts");
        let mut connection = server.connect().unwrap();
        connection.set_timeout(Duration::from_secs(20));
        Oracle { _server: server, connection }
    }

    /// Sends a command and returns its reply as bytes. The elements of an array are joined by line feeds.
    fn call(&mut self, args: &[&[u8]]) -> Vec<u8> {
        let request: Request = args.iter().map(|word| word.to_vec()).collect();
        bytes_of(self.connection.call(&request).unwrap())
    }

    fn digest(&mut self) -> String {
        String::from_utf8(self.call(&[b"DEBUG", b"DIGEST"])).unwrap()
    }
}

fn bytes_of(reply: Value) -> Vec<u8> {
    match reply {
        Value::Simple(text) => text.into_bytes(),
        Value::Integer(number) => number.to_string().into_bytes(),
        Value::Bulk(bytes) => bytes.to_vec(),
        Value::Null => b"(nil)".to_vec(),
        Value::Array(elements) => elements.into_iter().map(bytes_of).collect::<Vec<_>>().join(&b'\n'),
        other => panic!("redis-server replies {other:?}"),
    }
}

/// A database's number, a key, its value and its expiry time.
type Sample = (usize, Vec<u8>, Vec<u8>, Option<UnixMs>);

/// Strings of every encoding and many lengths, with and without expiry time, in two databases.
fn sample() -> Vec<Sample> {
    let values: Vec<Vec<u8>> = vec![
        b"".to_vec(),
        b"0".to_vec(),
        b"-1".to_vec(),
        b"127".to_vec(),
        b"-129".to_vec(),
        b"40000".to_vec(),
        b"-2147483648".to_vec(),
        b"2147483648".to_vec(),
        b"9223372036854775807".to_vec(),
        b"007".to_vec(),
        b"hello".to_vec(),
        (0..=255).collect(),
        b"repeated words ".repeat(4),
        b"repeated words ".repeat(5000),
        (0..70_000u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect(),
        vec![b'x'; 300_000],
    ];
    let mut sample = Vec::new();
    for (n, value) in values.into_iter().cycle().take(500).enumerate() {
        let key = if n % 3 == 0 { n.to_string() } else { format!("key:{n}:{}", "k".repeat(n / 4)) };
        // Far in the future, so that no key expires during the test.
        let expire_at = (n % 5 == 0).then_some(UnixMs(4_000_000_000_000 + n as u64));
        sample.push((n % 7 / 6, key.into_bytes(), value, expire_at));
    }
    sample
}

fn new_keyspace() -> Keyspace {
    Keyspace::new(16, 42, Partitioning::ByHash)
}

fn hex(digest: [u8; 20]) -> String {
    digest.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

fn load(bytes: &[u8]) -> (Keyspace, Aux) {
    let mut keyspace = new_keyspace();
    let mut loader = Loader::new(LoadOptions {
        drop_expired_at: None,
        verify_checksum: true,
        access_clock: squall_store::access_clock::AccessClock::Off,
    });
    match loader.feed(&mut BytesMut::from(bytes), &mut keyspace) {
        Ok(Loading::Done(loaded)) => (keyspace, loaded.aux),
        other => panic!("{other:?}"),
    }
}

fn save(keyspace: &mut Keyspace, compress: bool) -> Vec<u8> {
    let aux = Aux { server_version: "7.0.0".into(), created_s: 1_700_000_000, ..Aux::default() };
    keyspace
        .begin_snapshot(
            SnapshotOptions {
                compress,
                checksum: true,
                access_clock: squall_store::access_clock::AccessClock::Off,
                dialect: squall_store::rdb::Dialect::COMMON,
            },
            &aux,
        )
        .unwrap();
    let mut bytes = Vec::new();
    while keyspace.snapshot_running() {
        keyspace.snapshot_step(100_000);
        bytes.extend_from_slice(&keyspace.take_snapshot_bytes());
    }
    bytes
}

#[test]
#[ignore = "needs redis-server"]
fn redis_files_load_and_have_the_same_digest() {
    let directory = tempfile::tempdir().unwrap();
    let mut oracle = Oracle::start(directory.path());
    let mut keyspace = new_keyspace();
    for (db, key, value, expire_at) in sample() {
        keyspace.db_mut(db).set_string(&key, &value, expire_at);
        oracle.call(&[b"SELECT", db.to_string().as_bytes()]);
        oracle.call(&[b"SET", &key, &value]);
        if let Some(UnixMs(at)) = expire_at {
            oracle.call(&[b"PEXPIREAT", &key, at.to_string().as_bytes()]);
        }
        let entry = keyspace.db(db).lookup(&key).unwrap();
        let value_digest = oracle.call(&[b"DEBUG", b"DIGEST-VALUE", &key]);
        assert_eq!(String::from_utf8(value_digest).unwrap(), hex(entry.digest()));
        assert_eq!(oracle.call(&[b"OBJECT", b"ENCODING", &key]), entry.encoding().as_bytes());
        // DUMP payloads in both directions.
        assert_eq!(restore(&oracle.call(&[b"DUMP", &key]), keyspace.limits()).unwrap(), entry.clone_value());
        oracle.call(&[b"RESTORE", b"restored", b"0", &dump(entry), b"REPLACE"]);
        assert_eq!(oracle.call(&[b"GET", b"restored"]), value);
        oracle.call(&[b"DEL", b"restored"]);
    }
    let digest = oracle.digest();
    assert_eq!(hex(keyspace.digest()), digest);

    for compression in ["yes", "no"] {
        oracle.call(&[b"CONFIG", b"SET", b"rdbcompression", compression.as_bytes()]);
        oracle.call(&[b"SAVE"]);
        let bytes = std::fs::read(directory.path().join("dump.rdb")).unwrap();
        let (loaded, aux) = load(&bytes);
        assert_eq!(hex(loaded.digest()), digest);
        assert!(aux.server_version.starts_with(|c: char| c.is_ascii_digit()) && aux.created_s > 0);
    }
}

#[test]
#[ignore = "needs redis-server"]
fn redis_loads_files_of_squall() {
    for compress in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let mut keyspace = new_keyspace();
        for (db, key, value, expire_at) in sample() {
            keyspace.db_mut(db).set_string(&key, &value, expire_at);
        }
        std::fs::write(directory.path().join("dump.rdb"), save(&mut keyspace, compress)).unwrap();
        let mut oracle = Oracle::start(directory.path());
        assert_eq!(oracle.call(&[b"DBSIZE"]), keyspace.db(0).len().to_string().into_bytes());
        assert_eq!(oracle.digest(), hex(keyspace.digest()));
    }
}

#[test]
#[ignore = "needs redis-server"]
fn glob_patterns_match_as_in_redis() {
    let directory = tempfile::tempdir().unwrap();
    let mut oracle = Oracle::start(directory.path());
    // The empty text is left out: Redis 7.0 matches it even with patterns that have no star.
    let texts: [&[u8]; 13] =
        [b"a", b"b", b"ab", b"abc", b"]", b"[", b"^", b"-", b"\\", b"a]", b"a\\b", b"aab", b"a-b"];
    let pieces = ["a", "b", "*", "?", "[", "]", "^", "-", "\\", "[a-b]", "[^a]", "[]", "[^]", "[a", "\\["];
    texts.iter().for_each(|text| drop(oracle.call(&[b"SET", text, b""])));
    for a in pieces {
        for b in pieces {
            for c in ["", "a", "b", "*", "]", "\\", "-", "["] {
                let pattern = [a, b, c].concat();
                let keys = oracle.call(&[b"KEYS", pattern.as_bytes()]);
                let mut expected: Vec<&[u8]> = keys.split(|&byte| byte == b'\n').collect();
                expected.sort_unstable();
                let mut matching: Vec<&[u8]> =
                    texts.into_iter().filter(|t| glob_match(pattern.as_bytes(), t)).collect();
                if matching.is_empty() {
                    matching.push(b"");
                }
                matching.sort_unstable();
                assert_eq!(matching, expected, "pattern {pattern:?}");
            }
        }
    }
}

/// Commands that create lists, sets, sorted sets and hashes of every encoding, small and large.
fn collections() -> Vec<Vec<Vec<u8>>> {
    let elements: Vec<Vec<u8>> = vec![
        b"".to_vec(),
        b"0".to_vec(),
        b"-1".to_vec(),
        b"4095".to_vec(),
        b"-4097".to_vec(),
        b"70000".to_vec(),
        b"-9000000".to_vec(),
        b"3000000000".to_vec(),
        b"9223372036854775807".to_vec(),
        b"007".to_vec(),
        (0..=255).collect(),
        vec![b'x'; 63],
        vec![b'x'; 64],
        b"repeated words ".repeat(280),
    ];
    let word = |text: &str| text.as_bytes().to_vec();
    let mut commands = Vec::new();
    for count in [1usize, 5, 14, 100, 700, 5000] {
        let element = |n: usize| match n < elements.len() {
            true => elements[n].clone(),
            false => format!("element {}", n * 7919).into_bytes(),
        };
        for (verb, pairs) in [("RPUSH", false), ("SADD", false), ("HSET", true)] {
            for offset in [0, 13] {
                let mut command = vec![word(verb), format!("{verb}:{count}:{offset}").into_bytes()];
                for n in offset..offset + count {
                    command.push(element(n));
                    command.extend(pairs.then(|| element(n * 3 % 17)));
                }
                commands.push(command);
            }
        }
        let mut ranked = vec![word("ZADD"), format!("ranked:{count}").into_bytes()];
        for n in 0..count {
            let score = match n {
                // Redis 7.0 formats other fractions differently in its digest.
                3 => "-inf".to_owned(),
                4 => "inf".to_owned(),
                _ => ((n * 7919 % 1000) as f64 / 8.0).to_string(),
            };
            ranked.extend([score.into_bytes(), element(n)]);
        }
        commands.push(ranked);
        let mut integers = vec![word("SADD"), format!("integers:{count}").into_bytes()];
        integers.extend((0..count as i64).map(|n| ((n - 3).pow(3) * 1000).to_string().into_bytes()));
        commands.push(integers);
    }
    commands.push(vec![word("RPUSH"), word("large"), vec![b'l'; 100_000], word("small"), vec![b'm'; 9_000]]);
    commands
}

#[test]
#[ignore = "needs redis-server"]
fn collections_are_exchanged_in_both_directions() {
    let directory = tempfile::tempdir().unwrap();
    let mut oracle = Oracle::start(directory.path());
    let mut keyspace = new_keyspace();
    for command in collections() {
        let words: Vec<&[u8]> = command.iter().map(Vec::as_slice).collect();
        let key = words[1];
        oracle.call(&words);
        let value = restore(&oracle.call(&[b"DUMP", key]), keyspace.limits()).unwrap();
        keyspace.db_mut(0).insert(key, value, None);
        let entry = keyspace.db(0).lookup(key).unwrap();
        let digest = String::from_utf8(oracle.call(&[b"DEBUG", b"DIGEST-VALUE", key])).unwrap();
        assert_eq!(hex(entry.digest()), digest, "{}", key.escape_ascii());
        oracle.call(&[b"RESTORE", b"restored", b"0", &dump(entry), b"REPLACE"]);
        assert_eq!(oracle.call(&[b"DEBUG", b"DIGEST-VALUE", b"restored"]), digest.into_bytes());
        oracle.call(&[b"DEL", b"restored"]);
    }
    let digest = oracle.digest();
    assert_eq!(hex(keyspace.digest()), digest);
    oracle.call(&[b"SAVE"]);
    let (loaded, _) = load(&std::fs::read(directory.path().join("dump.rdb")).unwrap());
    assert_eq!(hex(loaded.digest()), digest);
    for compress in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("dump.rdb"), save(&mut keyspace, compress)).unwrap();
        let mut oracle = Oracle::start(directory.path());
        assert_eq!(oracle.digest(), digest);
    }
}
