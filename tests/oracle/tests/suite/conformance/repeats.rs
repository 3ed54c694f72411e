//! No reply multiplies its input: whichever arguments a request repeats, its reply keeps within the budget.

use std::collections::BTreeSet;

use bytes::BytesMut;
use squall_commands::table::{CommandTable, Flag, Group};
use squall_oracle::show::format_request;
use squall_resp::{Value, encode_command};
use squall_testkit::{Request, parse_command};

use super::corpus::{for_each, key_places, row_of};
use super::state::{SETTINGS, bytes_of, call, done, send};
use crate::mesh::{A, Mesh};

const BUDGET_BYTES: usize = 1 << 20;
const VALUE_BYTES: usize = 20_000;
const REPEATS: usize = 400;

fn server() -> Mesh {
    let mut mesh = Mesh::of(1, SETTINGS);
    done(&mut mesh, A, &format!("CONFIG SET request-max-bytes {BUDGET_BYTES} request-max-work 10"));
    mesh
}

/// Each command is tried once, and once more in each case where it names a large key.
#[test]
#[ignore = "slow"]
fn repeated_arguments_do_not_multiply_data() {
    let (mut tried, mut refused) = (BTreeSet::new(), BTreeSet::new());
    for_each(|case, _| {
        let mut mesh = server();
        for request in &case.requests {
            let Some(row) = row_of(request).filter(|row| row.command.group != Group::Scripting) else {
                continue;
            };
            let flags = row.command.flags;
            if !flags.has(Flag::Write) && !flags.has(Flag::ReadOnly) {
                continue;
            }
            let is_taken = flags.has(Flag::Write)
                && !matches!(send(&mut mesh, A, &with_large_value(request)), Some(Value::Error(_)));
            if !is_taken {
                send(&mut mesh, A, request);
            }
            let is_large = key_places(request).into_iter().any(|place| {
                let usage = call(&mut mesh, A, "MEMORY USAGE", &[&request[place]]);
                matches!(usage, Value::Integer(bytes) if bytes as usize >= VALUE_BYTES)
            });
            let name = row.full_name.as_str();
            let is_short = request.iter().all(|word| word.len() < VALUE_BYTES);
            if is_short && tried.insert((name, is_large.then(|| case.name.clone()))) {
                for repeated in repetitions(request) {
                    refused.extend(check_reply(&mut mesh, &repeated).then_some(name));
                }
                // They may have replaced the large value.
                if is_taken {
                    send(&mut mesh, A, &with_large_value(request));
                }
            }
        }
    });
    let expected = BTreeSet::from(["mget", "hmget", "hgetex", "armget", "xread", "xclaim", "json.mget"]);
    assert!(refused.is_superset(&expected), "the requests reach only {refused:?}");
}

/// The commands about the server take names of commands, patterns, sections or ids.
#[test]
fn repeated_arguments_do_not_multiply_what_the_server_tells_of_itself() {
    const MANY: usize = 20 * REPEATS;
    for row in CommandTable::shared().rows() {
        let flags = row.command.flags;
        if flags.has(Flag::Write) || row.is_container() || !row.command.accepts(MANY) {
            continue;
        }
        let mut mesh = server();
        let Value::Integer(id) = call(&mut mesh, A, "CLIENT ID", &[]) else { panic!("an id") };
        let name = row.full_name.replace('|', " ");
        for (start, word) in
            [("ID", &*id.to_string()), ("", "client"), ("", "config"), ("", "everything"), ("", "*")]
        {
            let request = [parse_command(&format!("{name} {start}")), vec![word.into(); MANY]].concat();
            check_reply(&mut mesh, &request);
            mesh.another_client(A);
        }
    }
}

/// The last argument of a write is mostly its value.
fn with_large_value(request: &Request) -> Request {
    let mut request = request.clone();
    let is_document = request[0].to_ascii_lowercase().starts_with(b"json.");
    let last = request.last_mut().expect("a request has a name");
    let filling = vec![b'x'; VALUE_BYTES];
    *last = match is_document {
        true => [b"[", &last[..], b",\"", &filling, b"\"]"].concat(),
        false => [&last[..], &filling].concat(),
    };
    request
}

/// The request with one or two neighbouring arguments repeated, also with a count before them that fits, and with its streams and
/// their ids repeated.
fn repetitions(request: &Request) -> Vec<Request> {
    let repeated = |words: &[Vec<u8>]| vec![words; REPEATS].concat();
    let number = |word: &Vec<u8>| std::str::from_utf8(word).ok()?.parse::<u8>().ok();
    let mut all = Vec::new();
    for (at, width) in (1..request.len()).flat_map(|at| [(at, 1), (at, 2)]) {
        let Some(words) = request.get(at..at + width) else { continue };
        let mut longer = [&request[..at], &repeated(words), &request[at + width..]].concat();
        all.push(longer.clone());
        if let Some(count) = number(&request[at - 1]) {
            longer[at - 1] = (usize::from(count) + REPEATS - 1).to_string().into();
            all.push(longer);
        }
    }
    if let Some(at) = request.iter().position(|word| word.eq_ignore_ascii_case(b"streams")) {
        let keys = &request[at + 1..][..(request.len() - at - 1) / 2];
        all.push([&request[..=at], &repeated(keys), &vec![b"0".to_vec(); keys.len() * REPEATS]].concat());
    }
    all
}

/// True if the budget has refused the request.
fn check_reply(mesh: &mut Mesh, request: &Request) -> bool {
    let mut encoded = BytesMut::new();
    encode_command(&mut encoded, request.iter().map(Vec::as_slice));
    mesh.send_raw(A, &encoded);
    let replies: Vec<Value> = std::iter::from_fn(|| mesh.reply(A)).collect();
    let bytes: usize = replies.iter().map(text_bytes).sum();
    if replies.is_empty() || bytes > BUDGET_BYTES {
        mesh.another_client(A);
    }
    if bytes > BUDGET_BYTES {
        let info = String::from_utf8(bytes_of(&call(mesh, A, "INFO memory", &[]))).expect("a text");
        let field = info.lines().find_map(|line| line.strip_prefix("used_memory_dataset:"));
        let dataset: usize = field.and_then(|number| number.parse().ok()).expect("the size of the dataset");
        let allowed = BUDGET_BYTES + 4 * (dataset + encoded.len()) + 64 * request.len();
        assert!(bytes <= allowed, "{bytes} bytes for {:.200}", format_request(request));
    }
    matches!(&replies[..], [Value::Error(text)] if text.contains("'request-max-"))
}

/// The strings of a reply in RESP2.
fn text_bytes(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(text_bytes).sum(),
        Value::Bulk(bytes) => bytes.len(),
        Value::Simple(text) | Value::Error(text) => text.len(),
        _ => 1,
    }
}
