//! What the rules of a `user` line allow.

use squall_clock::Now;
use squall_sentinel::{Effect, Options, Sentinel, SentinelConfig};

/// The reply that a user with these rules gets to a request.
fn reply(rules: &str, request: &str) -> String {
    let line = format!("default on nopass {rules}");
    let user = line.split(' ').map(|word| word.as_bytes().to_vec()).collect();
    let options = Options { users: vec![user], ..Options::default() };
    let config = SentinelConfig::parse(b"").expect("an empty file");
    let now = Now::default();
    let mut sentinel = Sentinel::new(options, config, now).expect("the rules are known");
    let client = sentinel.accepted("127.0.0.1:1", "127.0.0.1:2", now);
    sentinel.data(client, &mut format!("{request}\r\n").as_bytes().into(), now);
    let replies = std::iter::from_fn(|| sentinel.poll_effect()).filter_map(|effect| match effect {
        Effect::Send { data, .. } => Some(String::from_utf8_lossy(&data).into_owned()),
        _ => None,
    });
    replies.collect()
}

fn is_allowed(rules: &str, request: &str) -> bool {
    !reply(rules, request).starts_with("-NOPERM")
}

#[test]
fn a_category_allows_and_forbids_exactly_its_commands() {
    for (request, categories) in [
        ("SHUTDOWN", "admin dangerous slow"),
        ("SENTINEL CONFIG SET announce-port 1", "admin dangerous slow"),
        ("CLIENT KILL ID 7", "admin connection dangerous slow"),
        ("CLIENT LIST", "admin connection dangerous slow"),
        ("CLIENT SETNAME app", "connection slow"),
        ("ACL WHOAMI", "slow"),
        ("COMMAND", "connection slow"),
        ("INFO", "dangerous slow"),
        ("ROLE", "admin dangerous fast"),
        ("PING", "connection fast"),
        ("SUBSCRIBE +switch-master", "pubsub slow"),
    ] {
        for category in ["admin", "connection", "dangerous", "fast", "keyspace", "pubsub", "slow"] {
            let belongs = categories.contains(category);
            assert_eq!(
                is_allowed(&format!("-@all +@{category}"), request),
                belongs,
                "+@{category}: {request}"
            );
            assert_eq!(
                is_allowed(&format!("+@all -@{category}"), request),
                !belongs,
                "-@{category}: {request}"
            );
        }
    }
}

#[test]
fn the_last_rule_that_names_a_subcommand_decides() {
    assert!(is_allowed("+@all -@dangerous +sentinel|masters", "SENTINEL MASTERS"));
    assert!(!is_allowed("+@all -@dangerous +sentinel|masters", "SENTINEL RESET *"));
    assert!(!is_allowed("+sentinel|masters -sentinel", "SENTINEL MASTERS"));
    assert!(!is_allowed("+client -@admin", "CLIENT KILL ID 7"));
    assert!(is_allowed("+client -@admin", "CLIENT ID"));
    assert!(!is_allowed("+@all -@ALL", "PING"));
}

#[test]
fn a_request_without_a_row_in_the_command_table_is_not_executed() {
    assert!(reply("+@all", "client|id").starts_with("-ERR unknown command"));
    assert!(
        reply("+@all", "CLIENT PAUSE 1").starts_with("-ERR unknown subcommand 'PAUSE'. Try CLIENT HELP.")
    );
    assert!(reply("+@all", "CLIENT").starts_with("-ERR wrong number of arguments for 'client'"));
    assert!(reply("+@all", "CLIENT ID 1").starts_with("-ERR wrong number of arguments for 'client|id'"));
}
