//! The commands of a user's program, and the cause in its output.

use squall_analysis::traffic::SharedTraffic;
use squall_analysis::traffic::connection_log::ConnectionLog;
use squall_clock::Mono;
use squall_runner::run::cause::cause;

/// Each command with its reply. The bytes pass one by one, and a space in `replies` ends a line.
fn paired(commands: &[&str], replies: &str) -> Vec<String> {
    let traffic = SharedTraffic::default();
    let log = ConnectionLog::new(&traffic, Mono(0), "a", 6379);
    for command in commands {
        let words: Vec<String> =
            command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        format!("*{}\r\n{}", words.len(), words.concat()).bytes().for_each(|byte| log.sent(Mono(1), &[byte]));
    }
    replies.replace(' ', "\r\n").bytes().for_each(|byte| log.answered(Mono(2), &[byte]));
    traffic.take().commands.iter().map(|command| format!("{command}: {}", command.reply_text())).collect()
}

#[test]
fn replies_are_matched_with_commands() {
    assert_eq!(
        paired(&["set k v", "GET k", "PING"], "-READONLY >1 +push $1 v "),
        ["SET k v: READONLY", "GET k: \"v\"", "PING: no reply"]
    );
}

#[test]
fn a_command_in_a_transaction_gets_its_own_result() {
    let twice = ["MULTI", "INCR n", "EXEC"].repeat(2);
    let found = paired(&twice, "+OK +QUEUED *1 :7 +OK +QUEUED *-1 ");
    assert_eq!([&found[1], &found[4]], ["INCR n: 7", "INCR n: not executed"]);
}

#[test]
fn confirmations_are_replies_and_messages_are_not() {
    let replies = "@3 $9 subscribe $1 a :1 @3 $9 subscribe $1 b :2 @3 $7 message $1 a $1 x \
                   @3 $11 unsubscribe $1 a :1 @3 $11 unsubscribe $1 b :0 *2 $7 message $1 y ";
    for kind in ["*", ">"] {
        assert_eq!(
            paired(&["SUBSCRIBE a b", "UNSUBSCRIBE", "LPOP l 2"], &replies.replace('@', kind)),
            [
                r#"SUBSCRIBE a b: ["subscribe", "b", 2]"#,
                r#"UNSUBSCRIBE: ["unsubscribe", "b", 0]"#,
                r#"LPOP l 2: ["message", "y"]"#
            ]
        );
    }
}

#[test]
fn passwords_are_not_kept() {
    let commands =
        ["CONFIG GET requirepass", "AUTH secret", "HELLO 3 AUTH app secret", "ACL SETUSER app >secret"];
    let found = paired(&commands, "*2 $11 requirepass $6 secret ");
    assert!(found.len() == 4 && !found.concat().contains("secret"), "{found:?}");
}

#[test]
fn connections_that_are_open_together_have_lanes_of_their_own() {
    let traffic = SharedTraffic::default();
    for (sent, answered) in [(0, 50), (10, 20), (30, 40), (60, 70)] {
        let log = ConnectionLog::new(&traffic, Mono(sent), "a", 6379);
        log.sent(Mono(sent), b"PING\r\n");
        log.answered(Mono(answered), b"+PONG\r\n");
    }
    assert_eq!(traffic.borrow().lanes(), [0, 1, 1, 0]);
}

#[test]
fn the_cause_is_found_behind_what_runtimes_print_after_it() {
    for (output, expected) in [
        (
            "TimeoutError: 17\nException ignored in: <f>\nTraceback (most recent call last):\n  File\nImportError: x",
            "TimeoutError: 17",
        ),
        ("Error: closed\n    at f {\n  code: 1\n}\n\nNode.js v20", "Error: closed"),
        ("panic: EOF\n\ngoroutine 1 [running]:\nmain.main()\n\t/m.go:9\nexit status 2", "panic: EOF"),
        (
            "Exception in thread \"main\" A\n\tat b\nCaused by: C\n\t... 1 more",
            "Exception in thread \"main\" A | Caused by: C",
        ),
        ("FAILED t.py::it - assert 1 == 2\n=== 1 failed in 2s ===", "FAILED t.py::it - assert 1 == 2"),
        ("[7] FATAL: no disk\nclosing\nbye", "[7] FATAL: no disk | bye"),
        ("starting\n3 jobs wait", "3 jobs wait"),
    ] {
        let lines: Vec<_> = output.lines().map(|line| (Mono(0), line.to_owned())).collect();
        assert_eq!(cause(&lines, Mono(0)).as_deref(), Some(expected));
    }
}
