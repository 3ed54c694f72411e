//! No request ends the server. Every row of the command table gets extreme arguments on keys that hold extreme values, and the
//! cases of the corpus are played with extreme numbers throughout, also within documents, paths, queries and ids.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_commands::table::{Argument, ArgumentKind, CommandTable, Flag, Group, Row};
use squall_oracle::random::Random;
use squall_oracle::server::{Server, ServerInfo, ServerLocation};
use squall_oracle::show::format_request;
use squall_oracle::{grammar, values};
use squall_resp::{Value, encode_command};
use squall_testkit::{Request, sample};

use super::corpus::{cases, key_places, requests_of, row_of};
use super::state::send;
use crate::mesh::{A, B, Mesh, pair};

/// Each line names the groups or modules whose commands use its keys, and has the requests that build them. A few reads
/// stand there as models for commands whose words chance does not find.
const EXTREME_VALUES: &str = include_str!("extreme_values.txt");

/// They exist to end or stall the server, or take seconds without having arguments.
const NOT_SENT: [&str; 3] = ["shutdown", "debug", "pfselftest"];

/// They keep a request for a huge reply or value short.
const SETTINGS: &[&str] = &["--proto-max-bulk-len", "1mb", "--request-max-bytes", "1mb"];
/// After so many requests, the values are built anew.
const REQUESTS_PER_ROUND: usize = 50;

const INTEGERS: &[&str] = &[
    "0",
    "-1",
    "65535",
    "2147483647",
    "2147483648",
    "-2147483648",
    "4294967295",
    "4294967296",
    "281474976710655",
    "9223372036854775",
    "4611686018427387904",
    "9223372036854775806",
    "9223372036854775807",
    "9223372036854775807",
    "-9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "18446744073709551614",
    "18446744073709551615",
];

const FLOATS: &[&str] = &[
    "inf",
    "-inf",
    "nan",
    "-0",
    "5e-324",
    "1e-300",
    "0.9999999999999999",
    "3e38",
    "1.7976931348623157e308",
    "-1.7976931348623157e308",
    "1e4932",
    "-1e4932",
];

#[test]
fn no_command_with_extreme_arguments_on_extreme_values_ends_the_server() {
    let server = Server::start(&ServerLocation::InProcess, &[]).expect("a server");
    let info = ServerInfo::query(&server).expect("its commands");
    let is_sent = |row: &&Row| {
        !row.is_container() && !NOT_SENT.iter().any(|name| row.full_name.split('|').next() == Some(name))
    };
    let rows: Vec<_> = CommandTable::shared().rows().iter().filter(is_sent).collect();
    let rounds = (0..seeds()).flat_map(|seed| rows.iter().map(move |row| (*row, seed)));
    assert_all_survive(sample(23, rounds).into_iter().map(|(row, seed)| {
        let mut random = Random::from_seed(seed << 16 | u64::from(row.id.0));
        Round::of_row(format!("{}, seed {seed}", row.full_name), row, &info, &mut random)
    }));
}

#[test]
fn no_case_with_extreme_numbers_ends_the_server() {
    assert_all_survive(sample(7, cases().iter().zip(0..)).into_iter().map(|(case, seed)| {
        let mut random = Random::from_seed(seed);
        let with_copies = |request: &Request| {
            let is_script = row_of(request).is_none_or(|row| row.command.group == Group::Scripting);
            let copies = if is_script { 0 } else { 2 };
            (0..copies)
                .map(|_| strained(request.clone(), &mut random))
                .chain([request.clone()])
                .collect::<Vec<_>>()
        };
        Round {
            name: case.name.clone(),
            setup: Vec::new(),
            requests: case.requests.iter().flat_map(with_copies).collect(),
        }
    }));
}

#[allow(clippy::disallowed_methods, reason = "it only chooses how many rounds there are")]
fn seeds() -> u64 {
    if std::env::var_os("SQUALL_LONG").is_some() { 80 } else { 4 }
}

/// What one pair of servers is sent.
struct Round {
    name: String,
    /// These have to succeed.
    setup: Vec<Request>,
    requests: Vec<Request>,
}

impl Round {
    fn of_row(name: String, row: &'static Row, info: &ServerInfo, random: &mut Random) -> Round {
        let setup = values_for(row);
        let mut keys: Vec<&Vec<u8>> = setup
            .iter()
            .flat_map(|request| key_places(request).into_iter().map(|place| &request[place]))
            .collect();
        keys.sort();
        keys.dedup();
        // The grammar knows little of the words of modules, such as paths and queries, which the corpus and the setup have.
        let models: Vec<&Request> = match row.command.group {
            Group::Module => {
                let all = cases().iter().flat_map(|case| &case.requests).chain(&setup);
                all.filter(|request| request[0].eq_ignore_ascii_case(row.full_name.as_bytes())).collect()
            }
            _ => Vec::new(),
        };
        let mut draw = |_| {
            let mut request = match models.is_empty() || random.one_in(3) {
                true => grammar::request_with(row, info, random, ordinary_value),
                false => models[random.below(models.len())].clone(),
            };
            for place in key_places(&request) {
                if !keys.is_empty() && !random.one_in(8) {
                    request[place].clone_from(keys[random.below(keys.len())]);
                }
            }
            // Ordinary arguments get past the checks, and so reach the extreme values most often.
            if random.one_in(3) { request } else { strained(request, random) }
        };
        let count = if row.command.arguments.is_empty() { 2 } else { REQUESTS_PER_ROUND };
        let requests = (0..count).map(&mut draw).collect();
        Round { name, setup, requests }
    }

    /// Notes each request in `sent` before a server gets it.
    fn play<'r>(&'r self, sent: &mut Vec<&'r Request>) {
        let mut mesh = pair(SETTINGS);
        for request in &self.setup {
            sent.push(request);
            let reply = send(&mut mesh, A, request);
            assert!(!matches!(reply, None | Some(Value::Error(_))), "the value is not built: {reply:?}");
        }
        for request in &self.requests {
            sent.push(request);
            send_and_forget(&mut mesh, request);
        }
        mesh.run(Nanos::from_millis(200));
        assert!(!mesh.has_logged(A, "exit ") && !mesh.has_logged(B, "exit "), "a server exits");
        if self.requests.iter().all(|request| row_of(request).is_none_or(uses_data)) {
            reconnect(&mut mesh);
            assert_eq!(mesh.text(A, &["DEBUG", "RELOAD"]), "OK", "the server can start with what it holds");
        }
    }
}

/// Plays every round, and shows the requests of those that fail.
fn assert_all_survive(rounds: impl Iterator<Item = Round>) {
    let mut failed = Vec::new();
    for round in rounds {
        let mut sent = Vec::new();
        if catch_unwind(AssertUnwindSafe(|| round.play(&mut sent))).is_err() {
            let shown = sent.iter().map(|request| format!("  {:.300}\n", format_request(request)));
            eprintln!("The requests of {}:\n{}", round.name, shown.collect::<String>());
            failed.push(round.name.clone());
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

/// Sends a request to the primary, and lets the replica apply its effects. The reply may be anything, or missing.
fn send_and_forget(mesh: &mut Mesh, request: &Request) {
    let mut bytes = BytesMut::new();
    encode_command(&mut bytes, request.iter().map(Vec::as_slice));
    mesh.send_raw(A, &bytes);
    mesh.run(Nanos::ZERO);
    // A connection that waits, listens or has become a replica's would not run the next request.
    if !row_of(request).is_none_or(uses_data) || mesh.reply(A).is_none() {
        mesh.run(Nanos::from_millis(1));
        reconnect(mesh);
    }
}

fn reconnect(mesh: &mut Mesh) {
    let (client, now) = (mesh.client(A), mesh.now);
    if !mesh.servers[A].closed.contains(&client) {
        mesh.servers[A].node.client_closed(client, now);
    }
    mesh.another_client(A);
    // This drops what the old connection has received.
    mesh.ask(A, &["PING"]);
}

fn uses_data(row: &Row) -> bool {
    let is_administration = matches!(row.command.group, Group::Server | Group::Cluster | Group::Connection);
    !is_administration && [Flag::Write, Flag::ReadOnly].into_iter().any(|flag| row.command.flags.has(flag))
}

/// The requests that build the values for a command: those of its own kind, or all if it has keys of any kind.
fn values_for(row: &Row) -> Vec<Request> {
    let kind = row.full_name.split_once('.').map_or(row.command.group.name(), |(module, _)| module);
    let lines = || EXTREME_VALUES.lines().map(|line| line.split_once(": ").expect("kinds, then requests"));
    let is_own = |kinds: &str| kinds.split(' ').any(|own| own == kind);
    let takes_any = !lines().any(|(kinds, _)| is_own(kinds)) && !row.command.key_specs.is_empty();
    lines().filter(|(kinds, _)| takes_any || is_own(kinds)).flat_map(|(_, line)| requests_of(line)).collect()
}

/// A value that the command is likely to accept.
fn ordinary_value(argument: &Argument, group: Group, random: &mut Random) -> Vec<u8> {
    let value = values::argument_value(argument, group, random);
    let is_number = std::str::from_utf8(&value).is_ok_and(|text| text.parse::<f64>().is_ok());
    match argument.kind {
        ArgumentKind::Integer | ArgumentKind::Double | ArgumentKind::UnixTime if !is_number => {
            random.between(1, 9).to_string().into_bytes()
        }
        ArgumentKind::String if argument.name == "index" && group == Group::Module => b"i".to_vec(),
        _ => value,
    }
}

/// Replaces one number of the request by an extreme one, and often more of them. Sometimes it replaces a whole word.
fn strained(mut request: Request, random: &mut Random) -> Request {
    let keys = key_places(&request);
    let first = row_of(&request).map_or(1, |row| row.full_name.split('|').count());
    let places: Vec<usize> = (first..request.len()).filter(|place| !keys.contains(place)).collect();
    if places.is_empty() {
        return request;
    }
    for _ in 0..random.small_count().min(3) {
        let numbers: Vec<_> =
            places.iter().flat_map(|place| numbers_in(&request[*place]).map(|at| (*place, at))).collect();
        let choices = if random.one_in(3) { FLOATS } else { INTEGERS };
        let extreme = random.pick(choices).as_bytes();
        if numbers.is_empty() || random.one_in(8) {
            request[places[random.below(places.len())]] = match random.below(6) {
                0 => Vec::new(),
                1 => random.pick(&[&b"\xff"[..], b"(", b"[", b"*", b"9"]).repeat(3_000),
                _ => extreme.to_vec(),
            };
        } else {
            let (place, at) = numbers[random.below(numbers.len())].clone();
            request[place].splice(at, extreme.iter().copied());
        }
    }
    request
}

/// Where the numbers in a word are. Digits that follow a letter belong to a name.
fn numbers_in(word: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let follows_name =
        move |at: usize| at > 0 && (word[at - 1].is_ascii_alphanumeric() || word[at - 1] == b'.');
    let starts = (0..word.len().min(300)).filter(move |at| word[*at].is_ascii_digit() && !follows_name(*at));
    starts.map(move |start| {
        let len = word[start..].iter().take_while(|byte| byte.is_ascii_digit() || **byte == b'.').count();
        let has_sign = start > 0 && word[start - 1] == b'-' && !follows_name(start - 1);
        start - usize::from(has_sign)..start + len
    })
}
