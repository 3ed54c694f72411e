//! Replicas that keep their dataset when the primary has lost its own, between this server and redis-server, which
//! writes no dataset id and has no such guard.

use squall_resp::Value;

use crate::dataset::await_equal;
use crate::harness::Program::{Redis, Squall};
use crate::harness::{Program, Server, eventually, require};
use crate::proxy::Proxy;

const KEYS: i64 = 50;

/// A primary with data behind a redirectable address, and its replica.
fn pair(primary: Program, replica: Program) -> (Server, Proxy, Server) {
    let first = Server::start(primary, &[]);
    let mut client = first.client();
    for number in 0..KEYS {
        client.done(&["SET", &format!("key:{number}"), "v"]);
    }
    let address = Proxy::to(&first);
    let second = Server::start(replica, &[]);
    second.client().done(&["REPLICAOF", "127.0.0.1", &address.port().to_string()]);
    await_equal(&first, &second);
    (first, address, second)
}

fn keys(server: &Server) -> Value {
    server.client().ask(&["DBSIZE"])
}

fn link_is_up(server: &Server) -> bool {
    server.info("master_link_status") == "up"
}

#[test]
#[ignore = "needs redis-server"]
fn a_redis_that_comes_back_empty_wipes_nobody() {
    require("redis-server");
    let (first, address, second) = pair(Redis, Squall);
    first.signal("KILL");
    drop(first);
    let reborn = Server::start(Redis, &[]);
    address.lead_to(&reborn);
    eventually("its dataset is refused", || second.info("master_dataset_refused") == "1");
    assert!(second.info("db0").starts_with(&format!("keys={KEYS},")));
    assert!(second.log_text().contains("it has no key, and a history of its own"), "{}", second.log_text());
    reborn.client().done(&["SET", "new", "1"]);
    eventually("it is still refused", || second.log_text().contains("it has begun without keys"));
    assert!(second.info("db0").starts_with(&format!("keys={KEYS},")));
    // An operator repeats the order.
    second.client().ask(&["REPLICAOF", "127.0.0.1", &address.port().to_string()]);
    eventually("it is followed", || link_is_up(&second) && keys(&second) == Value::Integer(1));
}

#[test]
#[ignore = "needs redis-server"]
fn a_redis_that_comes_back_with_its_data_is_followed() {
    require("redis-server");
    let (first, address, second) = pair(Redis, Squall);
    eventually("the child of the synchronisation has ended", || first.info("rdb_bgsave_in_progress") == "0");
    first.client().done(&["SAVE"]);
    let files = first.directory();
    first.signal("KILL");
    drop(first);
    let again = Server::start_in(&files, Redis, &[]);
    again.client().done(&["SET", "after", "1"]);
    address.lead_to(&again);
    eventually("it is followed", || link_is_up(&second));
    await_equal(&again, &second);
    assert_eq!(second.info("master_dataset_refused"), "0");
}

#[test]
#[ignore = "needs redis-server"]
fn the_restart_of_a_redis_leaves_a_copy_only_if_it_has_changed_a_key() {
    require("redis-server");
    for is_changed in [false, true] {
        let mut first = Server::start(Redis, &["--appendonly", "yes"]);
        let mut client = first.client();
        for number in 0..1_000 {
            let name = number.to_string();
            client.done(&["SET", &name, "v", "EX", "1000"]);
            client.done(&["SADD", "set", &format!("member:{name}")]);
        }
        let address = Proxy::to(&first);
        let second = Server::start(Squall, &["--appendonly", "yes"]);
        second.client().done(&["REPLICAOF", "127.0.0.1", &address.port().to_string()]);
        eventually("it is followed", || link_is_up(&second) && keys(&second) == keys(&first));
        first.signal("TERM");
        first.await_exit();
        let again = Server::start_in(&first.directory(), Redis, &["--appendonly", "yes"]);
        again.client().done(&[
            if is_changed { "SREM" } else { "SET" },
            if is_changed { "set" } else { "new" },
            "member:7",
        ]);
        address.lead_to(&again);
        eventually("it is followed again", || {
            link_is_up(&second) && second.info("master_replid") == again.info("master_replid")
        });
        eventually("the replica has saved the new data", || {
            second.client().ask(&["READY"]) == Value::Simple("OK".into())
        });
        let copies = usize::from(is_changed).to_string();
        eventually("only a needed copy is left", || second.info("discarded_copies") == copies);
        assert_eq!(second.log_text().contains("the primary has all of its keys"), !is_changed);
    }
}

/// A redis-server that was promoted after it had the data from Squall gives them back without an id.
#[test]
#[ignore = "needs redis-server"]
fn a_dataset_that_comes_back_from_redis_is_known() {
    require("redis-server");
    let (first, _address, second) = pair(Squall, Redis);
    second.client().done(&["REPLICAOF", "NO", "ONE"]);
    second.client().done(&["SET", "after", "1"]);
    // With another history, so that a full synchronisation is needed.
    second.client().done(&["DEBUG", "CHANGE-REPL-ID"]);
    let files = first.directory();
    first.client().done(&["SAVE"]);
    drop(first);
    let port = second.port().to_string();
    let back = Server::start_in(&files, Squall, &["--replicaof", "127.0.0.1", &port]);
    await_equal(&second, &back);
    assert_eq!(back.info("master_dataset_refused"), "0");
}

/// A redis-server as the replica takes any dataset, so the primary has to protect it.
#[test]
#[ignore = "needs redis-server"]
fn an_empty_primary_empties_a_redis_replica_only_on_an_order() {
    require("redis-server");
    let (first, address, second) = pair(Squall, Redis);
    let files = first.directory();
    drop(first);
    let reborn = Server::start_in(&files, Squall, &[]);
    address.lead_to(&reborn);
    eventually("the sync is refused", || reborn.log_text().contains("has started empty"));
    assert_eq!(keys(&second), Value::Integer(KEYS));
    reborn.client().done(&["REPLICAOF", "NO", "ONE"]);
    eventually("it is emptied", || link_is_up(&second) && keys(&second) == Value::Integer(0));
}
