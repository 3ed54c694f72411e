//! ACL: rules are parsed as in Redis, random users get the same permissions as in redis-server, and
//! permissions apply to keys, channels, subcommands, transactions and scripts.

use squall_commands::ClientId;
use squall_resp::{Protocol, Value};

use crate::oracle::in_process::InProcessEngine;
use crate::oracle::{Connection, Oracle};
use crate::world::World;

fn split(line: &str) -> Vec<Vec<u8>> {
    line.split(' ').map(|word| word.as_bytes().to_vec()).collect()
}

/// Requests with identical replies from both servers.
const ALIKE: &[&str] = &[
    "ACL WHOAMI",
    "ACL USERS",
    "ACL SETUSER u",
    "ACL SETUSER u on >pw ~a* %R~r* %W~w* &ch* +get +@read -@dangerous +client|list (+set ~s*)",
    "ACL SETUSER u bad",
    "ACL SETUSER u +nosuch",
    "ACL SETUSER u +@nosuch",
    "ACL SETUSER u -@nosuch",
    "ACL SETUSER u ~* ~x",
    "ACL SETUSER u &* &x",
    "ACL SETUSER u <nopw",
    "ACL SETUSER u !zz",
    "ACL SETUSER u #zz",
    "ACL SETUSER u %X~a",
    "ACL SETUSER u %~a",
    "ACL SETUSER u %Ra",
    "ACL SETUSER u (~a",
    "ACL SETUSER u (~a +get",
    "ACL SETUSER u (bad)",
    "ACL SETUSER u +config|nosuch",
    "ACL SETUSER u +select|0",
    "ACL SETUSER u -select|0",
    "ACL SETUSER u resetpass reset",
    "ACL SETUSER u >a >b <a",
    "ACL SETUSER u <a",
    "ACL DRYRUN nosuch get a",
    "ACL DRYRUN default nosuch",
    "ACL DRYRUN default get",
    "ACL DRYRUN default get a",
    "ACL DELUSER default",
    "ACL DELUSER u x",
    "ACL USERS",
    "ACL GETUSER u",
    "ACL CAT nosuch",
    "ACL LOG x",
    "ACL LOG RESET",
    "ACL LOG",
    "ACL GENPASS 0",
    "ACL GENPASS x",
    "ACL GENPASS 5000",
    "ACL NOSUCH",
    "ACL LOAD",
    "ACL SAVE",
    "AUTH nosuch x",
    "AUTH x",
    "AUTH a b c",
];

fn both() -> (InProcessEngine, Connection, Oracle) {
    let mut oracle = Oracle::start(&[]);
    let connection = oracle.connect();
    (InProcessEngine::start(Protocol::Resp2), connection, oracle)
}

#[test]
#[ignore = "needs redis-server"]
fn rules_are_parsed_as_in_redis() {
    let (mut squall, mut connection, _oracle) = both();
    let mut wrong = String::new();
    for line in ALIKE {
        let (theirs, ours) = (connection.ask(&split(line)), squall.ask(&split(line)));
        if ours != theirs {
            wrong.push_str(&format!(
                "{line}\n  redis  {}\n  squall {}\n",
                theirs.escape_ascii(),
                ours.escape_ascii()
            ));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

/// Rules of the tested users.
const USERS: &[&str] = &[
    "+@all ~*",
    "+@all -@dangerous ~* &*",
    "+@read ~a*",
    "+@all %R~a* %W~b*",
    "+@all %R~a* %RW~c* ~d",
    "+get +set ~a (+mget +set ~b)",
    "+@string -append ~*",
    "+@all -@write ~*",
    "+@keyspace ~*",
    "-@all +config|get +client|id ~*",
    "+config -config|set",
    "+@all -config +config|get",
    "+select|0 +get ~*",
    "+@pubsub &news.* ~*",
    "+subscribe +psubscribe &news.*",
    "+@fast ~* &*",
    "allcommands allkeys allchannels -@admin",
    "+@connection +@transaction ~*",
    "+eval +evalsha +@scripting ~a*",
    "+@admin +@slow ~*",
];

/// Requests that each of these users sends.
const REQUESTS: &[&str] = &[
    "get a",
    "get b",
    "get ab",
    "set a 1",
    "set b 1",
    "set a 1 GET",
    "mget a b",
    "mget a ab",
    "mset a 1 b 2",
    "append a x",
    "del a",
    "exists b",
    "copy a b",
    "copy b a",
    "rename a b",
    "strlen d",
    "getset c x",
    "config get x",
    "config set x y",
    "config rewrite",
    "client id",
    "client list",
    "client kill x:1",
    "select 0",
    "select 1",
    "publish news.x m",
    "publish other m",
    "subscribe news.x",
    "subscribe news.x other",
    "psubscribe news.*",
    "psubscribe news.x",
    "unsubscribe x",
    "ping",
    "echo x",
    "multi",
    "exec",
    "flushall",
    "keys *",
    "scan 0",
    "eval x 1 a",
    "eval x 1 b",
    "eval x 0",
    "script load x",
    "acl whoami",
    "acl list",
    "debug sleep 0",
    "shutdown",
    "monitor",
    "object encoding a",
    "object encoding b",
    "type b",
    "expire a 1",
    "command count",
    "info",
    "auth x",
    "hello 3",
    "quit",
    "reset",
    "watch a b",
    "touch b",
    "dump b",
    "restore b 0 x",
    "getrange a 0 1",
    "setrange b 0 x",
    "incr b",
    "lcs a b",
    "lcs a c",
    "memory usage b",
];

/// For all users and requests, both servers allow the request or deny it for the same kind of reason.
#[test]
#[ignore = "needs redis-server"]
fn permissions_equal_those_of_redis() {
    let (mut squall, mut connection, _oracle) = both();
    let mut wrong = String::new();
    for rules in USERS {
        let create = format!("ACL SETUSER judged reset on nopass {rules}");
        assert_eq!(connection.ask(&split(&create)), squall.ask(&split(&create)), "{rules}");
        for request in REQUESTS {
            let line = format!("ACL DRYRUN judged {request}");
            let (theirs, ours) = (connection.ask(&split(&line)), squall.ask(&split(&line)));
            if kind_of(&theirs) != kind_of(&ours) {
                wrong.push_str(&format!(
                    "{rules}: {request}\n  redis  {}\n  squall {}\n",
                    theirs.escape_ascii(),
                    ours.escape_ascii()
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

/// The kind of denial. The texts differ because Squall uses those of a later version.
fn kind_of(reply: &[u8]) -> String {
    match crate::oracle::value(reply) {
        Value::Bulk(text) => {
            let text = String::from_utf8_lossy(&text).into_owned();
            text.split_once("permissions to ").map_or(text.clone(), |(_, what)| what.to_owned())
        }
        other => format!("{other:?}"),
    }
}

fn login(world: &mut World, user: &str) -> ClientId {
    let client = world.connect();
    assert_eq!(world.ask(client, &format!("AUTH {user} pw")), "+OK\r\n");
    client
}

#[test]
fn users_are_denied_what_no_rule_allows() {
    let mut world = World::start();
    let admin = world.connect();
    world.ask(
        admin,
        "ACL SETUSER u on >pw ~a* &ch* +get +set +eval +multi +exec +publish +subscribe +acl|whoami",
    );
    let client = login(&mut world, "u");
    assert_eq!(world.ask(client, "ACL WHOAMI"), "$1\r\nu\r\n");
    assert_eq!(world.ask(client, "SET a1 v"), "+OK\r\n");
    assert_eq!(world.ask(client, "GET b"), "-NOPERM No permissions to access a key\r\n");
    assert_eq!(world.ask(client, "DEL a1"), "-NOPERM User u has no permissions to run the 'del' command\r\n");
    assert_eq!(
        world.ask(client, "ACL LIST"),
        "-NOPERM User u has no permissions to run the 'acl|list' command\r\n"
    );
    assert_eq!(world.ask(client, "PUBLISH x m"), "-NOPERM No permissions to access a channel\r\n");
    assert_eq!(world.ask(client, "PUBLISH ch1 m"), ":0\r\n");
    let script = "EVAL \"return redis.pcall('del', 'a1').err\" 0";
    assert!(
        world
            .ask(client, script)
            .contains("ERR ACL failure in script: User u has no permissions to run the 'del' command")
    );
    let asks = "EVAL \"return {redis.acl_check_cmd('get', 'a'), redis.acl_check_cmd('get', 'b'), redis.acl_check_cmd('del', 'a')}\" 0";
    assert_eq!(world.ask(client, asks), "*3\r\n:1\r\n$-1\r\n$-1\r\n");
    let log = world.ask(admin, "ACL LOG");
    for part in ["$3\r\nkey\r\n", "$7\r\nchannel\r\n", "$3\r\nlua\r\n", "$8\r\nacl|list\r\n", "user=u "] {
        assert!(log.contains(part), "{part}: {log}");
    }
    assert_eq!(world.ask(admin, "ACL LOG RESET"), "+OK\r\n");
    assert_eq!(world.ask(admin, "ACL LOG"), "*0\r\n");
}

/// The arguments of SORT do not name the keys that a pattern yields, so a pattern needs the right to read all keys.
#[test]
fn patterns_of_sort_are_for_users_who_may_read_every_key() {
    let mut world = World::start();
    let admin = world.connect();
    for line in ["SET secret:1 hidden", "HSET secret:h f hidden", "RPUSH list 1"] {
        world.ask(admin, line);
    }
    let rights = "-@all +sort +sort_ro +eval";
    world.ask(admin, &format!("ACL SETUSER few on >pw ~list {rights}"));
    world.ask(admin, &format!("ACL SETUSER writer on >pw ~list %W~* ~s* {rights}"));
    world.ask(admin, "ACL SETUSER other on >pw ~list +sort (~* +get)");
    let denied = |option: &str| {
        format!("-ERR {option} option of SORT denied due to insufficient ACL permissions.\r\n")
    };
    for user in ["few", "writer", "other"] {
        let client = login(&mut world, user);
        assert_eq!(world.ask(client, "SORT list GET secret:*"), denied("GET"), "{user}");
        assert_eq!(world.ask(client, "SORT list BY secret:*"), denied("BY"), "{user}");
        assert_eq!(world.ask(client, "SORT list BY nosort GET #"), "*1\r\n$1\r\n1\r\n", "{user}");
    }
    let few = login(&mut world, "few");
    assert_eq!(world.ask(few, "SORT_RO list BY nosort GET secret:h->f GET secret:*->f"), denied("GET"));
    let script = "EVAL \"return redis.pcall('SORT', KEYS[1], 'GET', 'secret:*').err\" 1 list";
    assert!(world.ask(few, script).contains("GET option of SORT denied"));
    for rights in ["%R~*", "(~* +sort)"] {
        world.ask(admin, &format!("ACL SETUSER reader reset on >pw ~list +sort {rights}"));
        let reader = login(&mut world, "reader");
        assert_eq!(world.ask(reader, "SORT list GET secret:*"), "*1\r\n$6\r\nhidden\r\n", "{rights}");
    }
}

#[test]
fn permissions_are_checked_again_by_exec() {
    let mut world = World::start();
    let admin = world.connect();
    world.ask(admin, "ACL SETUSER u on >pw ~* +@all");
    let client = login(&mut world, "u");
    world.ask(client, "MULTI");
    assert_eq!(world.ask(client, "SET a 1"), "+QUEUED\r\n");
    assert_eq!(world.ask(client, "GET a"), "+QUEUED\r\n");
    world.ask(admin, "ACL SETUSER u -set");
    let taken = "-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This \
                 command is no longer allowed for the following reason: no permission to execute the command or \
                 subcommand\r\n";
    assert_eq!(world.ask(client, "EXEC"), format!("*2\r\n{taken}$-1\r\n"));
    world.ask(client, "MULTI");
    let refused = "-NOPERM User u has no permissions to run the 'set' command\r\n";
    assert_eq!(world.ask(client, "SET a 1"), refused);
    assert!(world.ask(client, "EXEC").starts_with("-EXECABORT"));
    world.ask(client, "MULTI");
    world.ask(admin, "ACL SETUSER u -exec");
    let refused = "-EXECABORT Transaction discarded because of: NOPERM User u has no permissions to run the 'exec' command\r\n";
    assert_eq!(world.ask(client, "EXEC"), refused);
}

#[test]
fn denials_are_logged_with_their_context() {
    let mut world = World::start();
    let admin = world.connect();
    world.ask(admin, "ACL SETUSER u on >pw ~* +@all -set");
    let client = login(&mut world, "u");
    for line in ["SET a 1", "MULTI", "SET a 1", "DISCARD", "AUTH nobody x", "HELLO 3 AUTH nobody x"] {
        world.ask(client, line);
    }
    let log = world.ask(admin, "ACL LOG");
    assert!(log.starts_with("*4\r\n"), "{log}");
    for part in ["$8\r\ntoplevel\r\n$6\r\nobject\r\n$3\r\nset", "$5\r\nmulti\r\n$6\r\nobject\r\n$3\r\nset"] {
        assert!(log.contains(part), "{part}: {log}");
    }
    assert!(log.contains("$4\r\nAUTH\r\n") && log.contains("$5\r\nHELLO\r\n"), "{log}");
}

#[test]
fn authentication_requires_the_right_password() {
    let mut world = World::start();
    let admin = world.connect();
    world.ask(admin, "ACL SETUSER u on >pw >other ~* +@all");
    world.ask(admin, "ACL SETUSER shut off >pw ~* +@all");
    let client = world.connect();
    let wrong = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
    for refused in ["AUTH u bad", "AUTH shut pw", "AUTH nobody pw", "AUTH u"] {
        let reply = world.ask(client, refused);
        assert!(
            reply == wrong || reply.starts_with("-ERR AUTH <password> called without"),
            "{refused}: {reply}"
        );
    }
    assert_eq!(world.ask(client, "AUTH u other"), "+OK\r\n");
    assert!(world.ask(client, "HELLO 3 AUTH u pw").starts_with('%'));
    assert_eq!(world.ask(client, "ACL WHOAMI"), "$1\r\nu\r\n");
    assert!(world.ask(admin, "ACL LOG").contains("$4\r\nauth\r\n"));
    // Deleting a user closes its connections.
    assert_eq!(world.ask(admin, "ACL DELUSER u"), ":1\r\n");
    assert_eq!(world.node.take(), [format!("close {}", client.0)]);
}

#[test]
fn requirepass_sets_the_default_users_password() {
    let mut world = World::start();
    let admin = world.connect();
    world.ask(admin, "CONFIG SET requirepass secret");
    assert!(world.ask(admin, "ACL LIST").contains(
        "user default on sanitize-payload #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b ~* &* +@all"
    ));
    let client = world.connect();
    assert_eq!(world.ask(client, "GET a"), "-NOAUTH Authentication required.\r\n");
    assert_eq!(world.ask(client, "AUTH secret"), "+OK\r\n");
    assert_eq!(world.ask(client, "GET a"), "$-1\r\n");
    world.ask(admin, "ACL SETUSER default nopass");
    let client = world.connect();
    assert_eq!(world.ask(client, "GET a"), "$-1\r\n");
}

/// The output of ACL LIST recreates the same user.
#[test]
fn rules_survive_config_rewrite() {
    let mut world = World::start();
    let admin = world.connect();
    for user in [
        "one on >pw ~a* %R~b* &ch* +@read -get +config|get (+set ~x) (+get %W~y)",
        "two off nopass allkeys allcommands -@dangerous +select|0 -select",
        "five on nopass +@search -@json +ft.search -hotkeys|start +@read",
        "four on nopass ~* &* db=2,1,1 +@all (+get ~x db=3) (+set ~y resetdbs)",
        "three on #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b resetchannels +@all -@all +get",
    ] {
        assert_eq!(world.ask(admin, &format!("ACL SETUSER {user}")), "+OK\r\n", "{user}");
    }
    world.engine.configure(|config| config.config_file = "redis.conf".into());
    world.ask(admin, "CONFIG REWRITE");
    let text = squall_commands::config::rewrite::rewrite(b"port 7000\nuser old on\n", &world.engine.config);
    let config = squall_commands::Config::from_text("redis.conf", &text).expect("its own lines are read");
    let mut again = World::with(config);
    let client = again.connect();
    assert_eq!(world.ask(admin, "ACL LIST"), again.ask(client, "ACL LIST"));
    assert_eq!(again.ask(client, "ACL GETUSER old"), "$-1\r\n");
    assert!(squall_commands::CONFIG_READER.text("redis.conf", b"user x +nosuch").is_err());
}

/// Only a rule about all keys replaces the others, and makes further ones a mistake.
#[test]
fn rules_for_keys_add_up() {
    let mut world = World::start();
    let admin = world.connect();
    for (rules, shown) in [
        ("~s* %R~* %W~*", "~s* ~*"),
        ("%R~* ~s* ~*", "~*"),
        ("%W~* %R~* %R~l*", "~* %R~l*"),
        ("~a %R~a %W~b %R~b", "~a ~b"),
    ] {
        assert_eq!(world.ask(admin, &format!("ACL SETUSER u reset {rules}")), "+OK\r\n", "{rules}");
        let user = world.ask(admin, "ACL GETUSER u");
        assert!(user.contains(&format!("$4\r\nkeys\r\n${}\r\n{shown}\r\n", shown.len())), "{rules}: {user}");
    }
    assert!(world.ask(admin, "ACL SETUSER u reset ~* %R~a").contains("after the * pattern"));
}

/// Valkey's rules for databases apply to every command that accesses another database.
#[test]
fn users_can_be_restricted_to_databases() {
    let mut world = World::start();
    let admin = world.connect();
    assert_eq!(world.ask(admin, "ACL SETUSER u on >pw ~* +@all db=1,2"), "+OK\r\n");
    assert!(world.ask(admin, "ACL LIST").contains("~* resetchannels db=1,2 +@all"));
    assert!(world.ask(admin, "ACL GETUSER u").contains("$9\r\ndatabases\r\n$6\r\ndb=1,2\r\n"));
    assert!(!world.ask(admin, "ACL GETUSER default").contains("databases"));
    let client = login(&mut world, "u");
    let refused = "-NOPERM No permissions to access database\r\n";
    for request in ["GET a", "SELECT 3", "DBSIZE", "FLUSHALL", "SWAPDB 1 3", "KEYS *"] {
        assert_eq!(world.ask(client, request), refused, "{request}");
    }
    assert_eq!(world.ask(client, "PING"), "+PONG\r\n");
    assert_eq!(world.ask(client, "SELECT 1"), "+OK\r\n");
    assert_eq!(world.ask(client, "SET a 1"), "+OK\r\n");
    assert_eq!(world.ask(client, "COPY a b DB 3 REPLACE"), refused);
    assert_eq!(world.ask(client, "COPY a b DB 2"), ":1\r\n");
    assert_eq!(world.ask(client, "MOVE a 4"), refused);
    assert!(
        world.ask(client, "EVAL \"return redis.pcall('select', '3').err\" 0").contains("access database")
    );
    assert!(world.ask(admin, "ACL LOG").contains("$8\r\ndatabase\r\n"));
    assert_eq!(world.ask(admin, "ACL SETUSER u alldbs"), "+OK\r\n");
    assert_eq!(world.ask(client, "SELECT 3"), "+OK\r\n");
    for number in ["x", "-1", "2147483648"] {
        let answer = world.ask(admin, &format!("ACL SETUSER u db={number}"));
        assert!(answer.contains("Syntax error"), "no database has the number {number}: {answer}");
    }
}

#[test]
fn a_key_is_checked_also_if_an_optional_list_of_keys_is_empty() {
    let mut world = crate::world::World::start();
    let client = world.connect();
    let steps = [
        ("ACL SETUSER u on nopass +@all ~own", "+OK"),
        ("AUTH u any", "+OK"),
        ("PFMERGE own", "+OK"),
        ("PFMERGE other", "-NOPERM No permissions to access a key"),
    ];
    crate::set_members::check(&mut world, client, &steps);
}

#[test]
fn rights_are_checked_on_the_keys_that_a_command_uses_whatever_its_other_words_are() {
    let mut world = World::start();
    let (admin, client) = (world.connect(), world.connect());
    for line in [
        "XADD secret 1-1 f v",
        "XGROUP CREATE secret g 0",
        "XADD own 1-1 f v",
        "XGROUP CREATE own g 0",
        "GEOADD own:places 1 1 here",
        "ACL SETUSER u on nopass +@all ~own* ~STREAMS",
    ] {
        assert!(!world.ask(admin, line).starts_with('-'), "{line}");
    }
    world.ask(client, "AUTH u any");
    for line in [
        "XREADGROUP COUNT 1 GROUP g STREAMS STREAMS secret >",
        "GEORADIUS own:places 1 1 1 km STORE own:found STORE secret",
        "GEORADIUSBYMEMBER own:places here 1 km STOREDIST own:found STOREDIST secret",
    ] {
        assert_eq!(world.ask(client, line), "-NOPERM No permissions to access a key\r\n", "{line}");
    }
    world.ask(admin, "ACL SETUSER u resetkeys ~own*");
    assert!(world.ask(client, "XREADGROUP COUNT 1 GROUP g STREAMS STREAMS own >").contains("1-1"));
}

#[test]
fn a_file_with_carriage_returns_alone_or_pasted_characters_is_refused() {
    let mut world = World::start();
    for (text, place, cause) in [
        ("# users\ruser default on >secret ~* +@all\r", "users.acl:1:", "carriage return"),
        ("# “users”\nuser default on >secret\u{a0}~* +@all\n", "users.acl:2:", "a no-break space (U+00A0)"),
        ("user default\u{a0}off -@all\n", "users.acl:1:", "a no-break space (U+00A0)"),
        ("user\u{a0}default off\n", "users.acl:1:", "a no-break space (U+00A0)"),
        ("user ann on +get\u{a0}+set\n", "users.acl:1:", "a no-break space (U+00A0)"),
        ("user ann on >“secret”\n", "users.acl:1:", "a curly quote (U+201C)"),
    ] {
        let error = world.engine.load_users("users.acl", text.as_bytes()).expect_err(text);
        assert!(error.starts_with(place) && error.contains(cause) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn a_saved_file_loads_whatever_characters_its_names_and_patterns_have() {
    let mut world = World::start();
    let client = world.connect();
    assert_eq!(world.ask(client, "ACL SETUSER o’brien on >it’s ~a\u{a0}b +get"), "+OK\r\n");
    let saved = world.engine.acl.file_text();
    let mut other = World::start();
    other.engine.load_users("users.acl", &saved).expect("what was saved");
    assert_eq!(other.engine.acl.file_text(), saved);
}
