//! 100,000 of each thing that a server keeps beside plain keys: they are created, saved, loaded, replicated and removed.
//!
//! No time is measured. But where the work grows with the square of their number, a server exhausts the patience of any test.

use std::sync::Arc;

use bytes::BytesMut;
use squall_resp::{Value, encode_command};

use crate::client::Client;
use crate::harness::{Program, Server, eventually, path_text};

const COUNT: usize = 100_000;
/// Requests that are sent before their replies are read.
const PIPELINE: usize = 500;
/// The limit is never reached. It makes each write ask how much memory is used.
const MAXMEMORY: [&str; 2] = ["--maxmemory", "8gb"];

/// In a request, `|` separates the words, and `{}` stands for the number of the thing.
struct Things {
    prepare: &'static [&'static str],
    create: &'static [&'static str],
    /// It answers with the number 1 if the thing exists, unless `reply` says otherwise.
    find: &'static str,
    reply: Value,
    /// Empty if they cannot be removed one by one.
    remove: &'static [&'static str],
}

impl Things {
    fn new(create: &'static [&'static str], find: &'static str, remove: &'static [&'static str]) -> Things {
        Things { prepare: &[], create, find, reply: Value::Integer(1), remove }
    }

    fn create_all(&self, client: &mut Client) {
        for request in self.prepare {
            client.done(&words(request, 0));
        }
        for_all(client, self.create);
    }

    fn assert_present(&self, server: &Server) {
        let mut client = server.client();
        for number in [0, COUNT / 2, COUNT - 1] {
            let request = words(self.find, number);
            assert_eq!(client.ask(&request), self.reply, "{request:?}");
        }
    }
}

fn words(request: &str, number: usize) -> Vec<String> {
    request.replace("{}", &number.to_string()).split('|').map(str::to_owned).collect()
}

/// Sends the requests for each number. None may fail.
fn for_all(client: &mut Client, requests: &[&str]) {
    for first in (0..COUNT).step_by(PIPELINE) {
        let mut bytes = BytesMut::new();
        for number in first..first + PIPELINE {
            for request in requests {
                encode_command(&mut bytes, words(request, number).iter().map(String::as_bytes));
            }
        }
        assert!(client.send(&bytes), "the connection is open");
        for _ in 0..PIPELINE * requests.len() {
            let reply = client.read();
            assert!(!matches!(reply, Value::Error(_)), "{requests:?} from {first} on: {reply:?}");
        }
    }
}

fn ok() -> Value {
    Value::Simple("OK".into())
}

fn parts_of_the_dataset() -> Vec<Things> {
    let libraries = Things::new(
        &["FUNCTION|LOAD|#!lua name=l{}\n\
            redis.register_function{function_name='f{}', callback=function() return 1 end, flags={'no-writes'}}"],
        "FCALL|F{}|0",
        &["FUNCTION|DELETE|l{}"],
    );
    let functions = Things {
        prepare: &["FUNCTION|LOAD|#!lua name=l\n\
            for n = 0, 99999 do \
            redis.register_function{function_name='f' .. n, callback=function() return 1 end, flags={'no-writes'}} end"],
        ..Things::new(&[], "FCALL|f{}|0", &[])
    };
    let groups = Things {
        prepare: &["XADD|s|1-1|field|value"],
        ..Things::new(
            &["XGROUP|CREATE|s|g{}|0", "XREADGROUP|GROUP|g{}|c|STREAMS|s|>"],
            "EVAL|return #redis.call('XPENDING', 's', 'g{}', '-', '+', 9)|0",
            &["XGROUP|DESTROY|s|g{}"],
        )
    };
    let consumers = Things {
        prepare: &["XGROUP|CREATE|s|g|0|MKSTREAM"],
        ..Things::new(
            &["XADD|s|*|field|value", "XREADGROUP|GROUP|g|c{}|STREAMS|s|>"],
            "EVAL|return #redis.call('XPENDING', 's', 'g', '-', '+', 9, 'c{}')|0",
            &["XGROUP|DELCONSUMER|s|g|c{}"],
        )
    };
    let indexes = Things::new(
        &["FT.CREATE|i{}|PREFIX|1|p{}:|SCHEMA|tag|TAG", "FT.ALIASADD|a{}|i{}", "SET|plain|{}"],
        "EVAL|return #redis.call('FT.ALIASLIST', 'i{}')|0",
        &["FT.DROPINDEX|i{}"],
    );
    let dictionaries = Things::new(
        &["FT.DICTADD|d{}|word"],
        "EVAL|return #redis.call('FT.DICTDUMP', 'd{}')|0",
        &["FT.DICTDEL|d{}|word"],
    );
    let series = Things::new(
        &["TS.CREATE|t{}|LABELS|all|yes|number|{}"],
        "EVAL|return #redis.call('TS.QUERYINDEX', 'number={}')|0",
        &["DEL|t{}"],
    );
    vec![libraries, functions, groups, consumers, indexes, dictionaries, series]
}

#[test]
#[ignore = "slow"]
fn parts_of_the_dataset_are_saved_logged_and_replicated() {
    let with_log = [&MAXMEMORY[..], &["--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"]].concat();
    for things in squall_testkit::sample(3, parts_of_the_dataset()) {
        let primary = Server::squall(&with_log);
        let mut client = primary.client();
        things.create_all(&mut client);
        things.assert_present(&primary);

        let replica = Server::squall(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
        // The replica answers nobody while it checks the libraries of functions and then loads them.
        client.done(&["WAIT", "1", "25000"]);
        eventually("the replica is in sync", || replica.info("master_link_status") == "up");
        things.assert_present(&replica);
        drop(replica);

        client.done(&["SAVE"]);
        let directory = Arc::new(tempfile::tempdir().expect("a directory"));
        std::fs::copy(primary.file("dump.rdb"), directory.path().join("dump.rdb")).expect("a snapshot");
        things.assert_present(&Server::start_in(&directory, Program::Squall, &MAXMEMORY));

        client.done(&["BGREWRITEAOF"]);
        eventually("the log is rewritten", || {
            primary.info("aof_rewrite_scheduled") == "0" && primary.info("aof_rewrite_in_progress") == "0"
        });
        assert_eq!(primary.info("aof_last_bgrewrite_status"), "ok");
        let directory = primary.directory();
        drop(primary);
        let restarted = Server::start_in(&directory, Program::Squall, &with_log);
        things.assert_present(&restarted);

        for_all(&mut restarted.client(), things.remove);
        if !things.remove.is_empty() {
            assert_ne!(restarted.client().ask(&words(things.find, 0)), things.reply, "{}", things.find);
        }
    }
}

#[test]
fn scripts_are_cached() {
    let server = Server::squall(&MAXMEMORY);
    let mut client = server.client();
    let digest = client.text(&["SCRIPT", "LOAD", "return 0"]).expect("a digest");
    for_all(&mut client, &["SCRIPT|LOAD|return {}"]);
    assert_eq!(server.info("number_of_cached_scripts"), COUNT.to_string());
    assert_eq!(client.integer(&["EVALSHA", &digest, "0"]), 0);
    assert_eq!(client.integer(&["EVAL", "return 6 * 7", "0"]), 42);
}

#[test]
fn users_are_saved_and_loaded() {
    let directory = Arc::new(tempfile::tempdir().expect("a directory"));
    let file = directory.path().join("users.acl");
    std::fs::write(&file, "").expect("a file");
    let options = ["--aclfile", path_text(&file)];
    let users =
        Things { reply: ok(), ..Things::new(&["ACL|SETUSER|u{}|on|>p{}|~k{}|+get"], "AUTH|u{}|p{}", &[]) };
    let server = Server::start_in(&directory, Program::Squall, &options);
    users.create_all(&mut server.client());
    server.client().done(&["ACL", "SAVE"]);
    drop(server);
    users.assert_present(&Server::start_in(&directory, Program::Squall, &options));
}

#[test]
#[ignore = "slow"]
fn one_client_has_subscriptions_watched_keys_and_prefixes() {
    let cases = [
        (&["SUBSCRIBE|c{}"], "pubsub_channels", &["UNSUBSCRIBE|c{}"]),
        (&["PSUBSCRIBE|c{}:*"], "pubsub_patterns", &["PUNSUBSCRIBE|c{}:*"]),
        (&["SSUBSCRIBE|c{}"], "pubsubshard_channels", &["SUNSUBSCRIBE|c{}"]),
        (&["CLIENT|TRACKING|ON|BCAST|PREFIX|c{}:"], "tracking_total_prefixes", &["CLIENT|TRACKING|OFF"]),
        (&["WATCH|c{}"], "total_watched_keys", &["UNWATCH"]),
    ];
    for (create, field, remove) in squall_testkit::sample(3, cases) {
        let server = Server::squall(&MAXMEMORY);
        let mut client = server.client();
        for_all(&mut client, create);
        assert_eq!(server.info(field), COUNT.to_string());
        for_all(&mut client, remove);
        assert_eq!(server.info(field), "0");
    }
}
