//! Recorded replies of a server that is not at hand in every test run, and their replay on Squall.
//!
//! ```text
//! # redis-server 7.4.1                the reference
//! = 7 2 3                             a sequence: its seed, and the protocols of both clients
//! 0> TS.ADD t1 10 1                   a client and its request
//! ":10\r\n"                           the reply
//! ```
//! A recording contains its requests, so it stays valid when a generator changes. Each sequence ends by reading all values, and by
//! restoring the reference's dumps of them.

use std::fmt::Write as _;
use std::io;
use std::ops::RangeInclusive;

use squall_resp::{Args, Value, split_line};
use squall_testkit::{Request, parse_command};

use crate::compare_replies::Transactions;
use crate::effects::SCRATCH_KEY;
use crate::family::Family;
use crate::harness::{Outcome, ServerHarness};
use crate::sequence::{Sequence, Step};
use crate::server::{Server, ServerInfo, ServerLocation};
use crate::{final_state, show};

/// Requests that depend on the time, or whose replies say nothing about a module.
const NOT_RECORDED: [&str; 7] = ["PEXPIRE", "DEBUG", "TTL", "DUMP", "OBJECT", "COMMAND", "ACL"];

/// Runs the family's sequences on the reference, and returns the text of their recording.
pub fn record(reference: &ServerLocation, family: &Family, seeds: RangeInclusive<u64>) -> io::Result<String> {
    let mut harness = ServerHarness::new(Server::start(reference, &[])?)?;
    let info = ServerInfo::query(&harness.server)?;
    if family.rows(&info).is_empty() {
        return Err(io::Error::other(format!("{} has no command of the family {}", info.name, family.name)));
    }
    let mut text = format!("# {}\n", info.name);
    for seed in seeds {
        let drawn = Sequence::draw(family, seed, &info);
        let [first, second, _] = drawn.protocols;
        harness.reset(&empty_sequence(first, second))?;
        let _ = writeln!(text, "= {seed} {first} {second}");
        let is_recorded = |step: &&Step| {
            !NOT_RECORDED.iter().any(|name| step.words[0].eq_ignore_ascii_case(name.as_bytes()))
        };
        for step in drawn.steps.iter().filter(is_recorded) {
            record_step(&mut harness, step.client, &step.words, &mut text)?;
        }
        for request in final_requests(&mut harness)? {
            record_step(&mut harness, 0, &request, &mut text)?;
        }
    }
    Ok(text)
}

fn empty_sequence(first: u8, second: u8) -> Sequence {
    Sequence {
        protocols: [first, second, 2],
        keyspace_events: false,
        settings: Vec::new(),
        steps: Vec::new(),
    }
}

fn call(harness: &mut ServerHarness, client: usize, request: &[Vec<u8>]) -> io::Result<Vec<u8>> {
    harness.send(client, request)?;
    match harness.outcome(client, false)? {
        Outcome::Reply(reply) => Ok(reply),
        Outcome::Blocked => Err(io::Error::other("a recorded request blocks")),
    }
}

fn record_step(
    harness: &mut ServerHarness,
    client: usize,
    request: &[Vec<u8>],
    text: &mut String,
) -> io::Result<()> {
    let reply = call(harness, client, request)?;
    let arguments: Vec<String> = request.iter().map(|argument| show::quoted_whole(argument)).collect();
    let _ = writeln!(text, "{client}> {}\n{}", arguments.join(" "), show::quoted_whole(&reply));
    Ok(())
}

/// Reads each value of a module's type, and the same from the reference's dump.
fn final_requests(harness: &mut ServerHarness) -> io::Result<Vec<Request>> {
    let mut requests = vec![parse_command("DBSIZE")];
    for (_, key) in final_state::all_keys(&mut harness.observer)? {
        let kind = harness.observer.call_frame(&[b"TYPE".to_vec(), key.clone()])?;
        let Some(query) = final_state::content_query(&kind, &key).filter(|query| query[0].contains(&b'.'))
        else {
            continue;
        };
        requests.push(query);
        if let Value::Bulk(dump) = harness.observer.call(&[b"DUMP".to_vec(), key])? {
            let scratch = SCRATCH_KEY.as_bytes();
            requests.push([b"RESTORE", scratch, b"0", &dump, b"REPLACE"].map(<[u8]>::to_vec).to_vec());
            requests.extend(final_state::content_query(&kind, scratch));
        }
    }
    Ok(requests)
}

/// Sends the recorded requests to Squall. Describes the first difference of each sequence.
pub fn replay(recording: &str, squall: &ServerLocation) -> io::Result<Vec<String>> {
    let malformed = |line: &str| io::Error::other(format!("this is no line of a recording: {line}"));
    let mut harness = ServerHarness::new(Server::start(squall, &[])?)?;
    let mut sequences = recording.split("\n= ");
    let head = sequences.next().unwrap_or_default();
    let reference = ServerInfo::named(head.strip_prefix("# ").ok_or_else(|| malformed(head))?);
    let mut differences = Vec::new();
    for sequence in sequences {
        let mut lines = sequence.lines();
        let head = lines.next().unwrap_or_default();
        let numbers: Vec<u64> = head.split(' ').map_while(|number| number.parse().ok()).collect();
        let [seed, first, second] = numbers[..] else { return Err(malformed(head)) };
        harness.reset(&empty_sequence(first as u8, second as u8))?;
        let mut transactions = Transactions::default();
        while let Some(line) = lines.next() {
            let (client, request) = match line.split_at_checked(3) {
                Some(("0> ", request)) => (0, request),
                Some(("1> ", request)) => (1, request),
                _ => return Err(malformed(line)),
            };
            let request = split(request).ok_or_else(|| malformed(line))?;
            let theirs = lines.next().and_then(split).ok_or_else(|| malformed(line))?.concat();
            let ours = call(&mut harness, client, &request)?;
            if !transactions.replies_match(&reference, client, &request, &theirs, &ours) {
                let [theirs, ours] = [theirs, ours].map(|reply| show::quoted_whole(&reply));
                differences.push(format!("seed {seed}: {line}\n  recorded {theirs}\n  squall   {ours}"));
                break;
            }
        }
    }
    Ok(differences)
}

fn split(line: &str) -> Option<Request> {
    let (mut text, mut ranges) = (Vec::new(), Vec::new());
    split_line(line.as_bytes(), &mut text, &mut ranges).ok()?;
    Some(Args::from_ranges(&text, &ranges).iter().map(<[u8]>::to_vec).collect())
}
