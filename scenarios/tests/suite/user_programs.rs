//! Commands of a user's program.

use squall_clock::{Mono, Nanos};
use squall_scenarios::programs::command_log::{ConnectionLog, ProgramCommands};
use squall_scenarios::run::program::{ProgramCommand, ProgramEnd, ProgramRun};

#[test]
fn replies_are_matched_with_commands() {
    let commands = ProgramCommands::default();
    let log = ConnectionLog::new(&commands, 1, "a".to_owned());
    log.sent(Mono(1), b"*3\r\n$3\r\nset\r\n$1\r\nk\r\n$1\r\nv\r\n*2\r\n$3\r\nGET\r\n$1");
    log.sent(Mono(2), b"\r\nk\r\n*1\r\n$4\r\nPING\r\n");
    log.answered(Mono(3), b"-READONLY no\r\n>1\r\n+push\r\n$1\r\nv");
    log.answered(Mono(4), b"\r\n");
    let found: Vec<_> = commands
        .borrow()
        .iter()
        .map(|command| (command.text.clone(), command.answered, command.error.is_some()))
        .collect();
    let expected = [("SET k", Some(Mono(3)), true), ("GET k", Some(Mono(4)), false), ("PING", None, false)];
    assert_eq!(found, expected.map(|(text, at, failed)| (text.to_owned(), at, failed)));
}

#[test]
fn connections_that_are_open_together_have_lanes_of_their_own() {
    let command = |connection, sent, answered| ProgramCommand {
        abandoned: None,
        connection,
        node: "a".to_owned(),
        text: "PING".to_owned(),
        sent: Mono(sent),
        answered: Some(Mono(answered)),
        error: None,
    };
    let commands = vec![command(1, 0, 50), command(2, 10, 20), command(3, 30, 40), command(4, 60, 70)];
    let run = ProgramRun {
        is_background: false,
        output: Vec::new(),
        lines_omitted: 0,
        first_sent: None,
        offline_since: None,
        hint: None,
        machine: "program".to_owned(),
        zone: None,
        command: None,
        end: ProgramEnd::Passed,
        lasted: Nanos(70),
        ended: Mono(70),
        commands,
    };
    assert_eq!(run.lanes().into_values().collect::<Vec<_>>(), [0, 1, 1, 0]);
}
