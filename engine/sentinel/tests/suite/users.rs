//! What the rules of a `user` line allow, and what other machines may do without a password.

use squall_clock::Now;
use squall_sentinel::{Effect, Options, RemoteAccess, Sentinel, SentinelConfig, check_user_lines};

const LOCAL: &str = "127.0.0.1:1";
const REMOTE: &str = "10.0.0.9:1";

fn user(line: &str) -> Vec<Vec<u8>> {
    line.split(' ').map(|word| word.as_bytes().to_vec()).collect()
}

/// The reply that a user with these rules gets to a request.
fn reply(rules: &str, request: &str) -> String {
    let users = vec![user(&format!("default on nopass &* {rules}"))];
    reply_to(LOCAL, Options { users, ..Options::default() }, request)
}

/// The replies that a client at the address `peer` gets.
fn reply_to(peer: &str, options: Options, request: &str) -> String {
    reply_with("", peer, options, request)
}

/// The same with further lines in the sentinel's file.
fn reply_with(lines: &str, peer: &str, options: Options, request: &str) -> String {
    let text = format!("sentinel monitor m 10.0.0.1 6379 2\n{lines}");
    let config = SentinelConfig::parse(text.as_bytes()).expect("a valid file");
    let now = Now::default();
    let mut sentinel = Sentinel::new(options, config, now).expect("the rules are known");
    let client = sentinel.accepted(peer, "10.0.0.2:2", now);
    sentinel.data(client, &mut format!("{request}\r\n").as_bytes().into(), now);
    sentinel.config_written(Ok(()), now);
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

#[test]
fn other_machines_need_a_password_to_administer() {
    let is_denied = |peer, options, request: &str| reply_to(peer, options, request).contains("-DENIED");
    for request in [
        "SENTINEL REMOVE m",
        "SENTINEL MONITOR other 10.0.0.3 6379 1",
        "SENTINEL SET m quorum 1",
        "SENTINEL RESET *",
        "SENTINEL FAILOVER m",
        "SENTINEL CONFIG GET sentinel-pass",
        "SENTINEL DEBUG",
        "SENTINEL SIMULATE-FAILURE",
        "CLIENT KILL ID 7",
        "ACL LOAD",
        "SHUTDOWN",
    ] {
        assert!(is_denied(REMOTE, Options::default(), request), "{request}");
        assert!(!is_denied(LOCAL, Options::default(), request), "{request}");
        let open = Options { remote_access: RemoteAccess::Full, ..Options::default() };
        assert!(!is_denied(REMOTE, open, request), "{request}");
        let with_admin = || Options { users: vec![user("admin on >secret +@all")], ..Options::default() };
        assert!(is_denied(REMOTE, with_admin(), request), "{request}");
        assert!(!is_denied(REMOTE, with_admin(), &format!("AUTH admin secret\r\n{request}")), "{request}");
    }
    let any_password = reply_to(REMOTE, Options::default(), "AUTH default guess\r\nSENTINEL REMOVE m");
    assert!(any_password.starts_with("+OK\r\n-DENIED"), "{any_password}");
}

#[test]
fn a_stranger_cannot_announce_a_primary() {
    let id = "a".repeat(40);
    let request = format!(
        "PUBLISH __sentinel__:hello 10.0.0.9,26379,{id},1,m,10.0.0.9,6379,1\r\nSENTINEL GET-MASTER-ADDR-BY-NAME m"
    );
    let is_believed =
        |peer, lines| reply_with(lines, peer, Options::default(), &request).contains("10.0.0.9");
    assert!(!is_believed(REMOTE, ""));
    assert!(is_believed(LOCAL, ""));
    assert!(is_believed(REMOTE, &format!("sentinel known-sentinel m 10.0.0.9 26379 {id}\n")));
}

#[test]
fn libraries_and_other_sentinels_need_no_password_unless_protected_mode_is_named() {
    for request in [
        "PING",
        "INFO",
        "ROLE",
        "CLIENT SETNAME app",
        "SUBSCRIBE +switch-master",
        "SENTINEL MASTERS",
        "SENTINEL REPLICAS m",
        "SENTINEL SENTINELS m",
        "SENTINEL GET-MASTER-ADDR-BY-NAME m",
        "SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 6379 0 *",
        "PUBLISH __sentinel__:hello text",
    ] {
        let reply = reply_to(REMOTE, Options::default(), request);
        assert!(reply.starts_with(['+', '$', '*', ':']), "{request}: {reply}");
        let protected = Options { remote_access: RemoteAccess::Denied, ..Options::default() };
        assert!(reply_to(REMOTE, protected, request).starts_with("-DENIED"), "{request}");
    }
}

#[test]
fn rules_about_channels_apply() {
    let rules = "+@all resetchannels &+switch-*";
    assert!(is_allowed(rules, "SUBSCRIBE +switch-master") && is_allowed(rules, "PSUBSCRIBE +switch-*"));
    for request in ["SUBSCRIBE +switch-master +sdown", "PSUBSCRIBE *", "PUBLISH __sentinel__:hello text"] {
        assert!(!is_allowed(rules, request), "{request}");
    }
    for all_channels in [false, true] {
        let options =
            Options { users: vec![user("default on nopass +@all")], all_channels, ..Options::default() };
        assert_eq!(reply_to(LOCAL, options, "SUBSCRIBE +sdown").starts_with('*'), all_channels);
    }
}

#[test]
fn a_rule_that_cannot_be_applied_is_refused() {
    for rule in ["(+ping)", "db=1", "-sentinel|remov"] {
        let error = check_user_lines(&[user(&format!("app on {rule}"))]).expect_err(rule);
        assert!(error.contains(rule), "{error}");
    }
}
