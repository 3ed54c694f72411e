//! The way from Redis or Valkey into a group and back, with real processes, while a client writes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use squall_resp::Value;

use crate::harness::{Program, Server, eventually};

/// Pushes numbers to a list at whichever server takes them, and returns those that were acknowledged.
fn write_ledger(servers: &[&Server], is_over: &AtomicBool) -> Vec<u64> {
    let mut acknowledged = Vec::new();
    let mut number = 0;
    for server in servers.iter().cycle().take_while(|_| !is_over.load(Ordering::Relaxed)) {
        let mut client = server.client();
        while !is_over.load(Ordering::Relaxed) {
            number += 1;
            let Some(Value::Integer(_)) = client.try_ask(&["RPUSH", "ledger", &number.to_string()]) else {
                break;
            };
            acknowledged.push(number);
        }
    }
    acknowledged
}

fn move_in_and_out(program: Program) {
    program.require();
    let follow = |primary: &Server| {
        let replica = Server::squall(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
        eventually("the replica is in sync", || replica.info("master_link_status") == "up");
        replica
    };
    let hand_over = |[command, option]: [&str; 2], from: &Server, to: &Server| {
        let port = to.port().to_string();
        eventually("the handover is accepted", || {
            from.client().ask(&[command, option, "127.0.0.1", &port]) == Value::Simple("OK".into())
        });
        eventually("the replica leads", || to.info("role") == "master");
    };
    let old = Server::start(program, &[]);
    let first = follow(&old);
    let members = [follow(&first), follow(&first), first];
    let first = &members[2];
    let addresses = members.each_ref().map(|member| format!("127.0.0.1:{}", member.port()));
    let is_over = AtomicBool::new(false);
    let acknowledged = thread::scope(|scope| {
        let writer = scope.spawn(|| write_ledger(&[&old, first], &is_over));
        let steps = scope.spawn(|| {
            hand_over(["FAILOVER", "TO"], &old, first);
            eventually("the group is created", || {
                let create = ["GROUP", "CREATE", &addresses[0], &addresses[1], &addresses[2], "FORCE"];
                first.client().ask(&create);
                first.info("role") == "master"
                    && first.client().ask(&["READY"]) == Value::Simple("OK".into())
                    && matches!(first.client().ask(&["GROUP", "MEMBERS"]), Value::Array(_))
            });
            eventually("all members vote", || first.info("group_members_online") == "3");
            eventually("the old server follows the group", || old.info("master_link_status") == "up");
            hand_over(["GROUP", "END"], first, &old);
        });
        let outcome = steps.join();
        is_over.store(true, Ordering::Relaxed);
        outcome.expect("all steps succeed");
        writer.join().expect("the client ends")
    });
    let Value::Array(stored) = old.client().ask(&["LRANGE", "ledger", "0", "-1"]) else { panic!("a list") };
    let mut stored = stored.into_iter();
    assert!(!acknowledged.is_empty());
    for number in acknowledged {
        assert!(
            stored.any(|entry| entry == Value::Bulk(number.to_string().into())),
            "write {number} is lost"
        );
    }
    assert_eq!(old.info("sync_full"), "1", "the way back needs no full sync");
    old.client().done(&["SET", "back", "1"]);
    for member in &members {
        eventually("the former member follows", || {
            member.client().try_ask(&["EXISTS", "back"]) == Some(Value::Integer(1))
        });
    }
}

#[test]
#[ignore = "needs redis-server-8.10"]
fn no_write_is_lost_on_the_way_from_redis_into_a_group_and_back() {
    move_in_and_out(Program::NewestRedis);
}

#[test]
#[ignore = "needs valkey-server"]
fn no_write_is_lost_on_the_way_from_valkey_into_a_group_and_back() {
    move_in_and_out(Program::Valkey);
}
