//! What Squall hands to Redis or Valkey arrives, or fails loudly.
//!
//! A Squall primary has four real replicas: Squall, Redis 8.10, Valkey 9.1 and Redis 7.0. It gets the requests of the corpus in
//! rounds of a few cases, and payloads that each replica has dumped.
//!
//! - After each case, each replica has all data of the primary, or INFO names it as excluded and WAIT does not count it. The keys
//!   that COMPATIBILITY lists for it are then put aside, and it has to get all the rest by itself.
//! - After each round those keys come back. A new server of each make then starts from a full sync, a snapshot, a rewritten log
//!   and the log as it has grown. It has all data, or it refuses to start, and then there is a reason that it could not.
//! - No server counts or logs an error.
//!
//! `rounds` draws the requests, `servers` runs the servers, and `contents` reads every key with the commands of its type.
//! CI plays one round of each family, and `SQUALL_LONG=1` a million requests. `--nocapture` shows what was compared.
#![allow(clippy::disallowed_methods, reason = "it compares real servers over real sockets")]

mod contents;
mod rounds;
mod servers;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;

use squall_oracle::show::format_request;
use squall_resp::Value;

use self::contents::Place;
use self::rounds::{Round, Rounds};
use self::servers::{MAKES, Make, Primary, Reader, Source, Standing};

const REQUESTS_OF_LONG_RUN: u64 = 1_000_000;
const FAILURES_MAX: usize = 12;
/// So many keys of each replica are dumped and restored at the primary after each case.
const PAYLOADS_PER_CASE: usize = 2;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// How often each make has been compared or has refused, by the way that the data took.
#[derive(Default)]
struct Tally {
    requests: u64,
    outcomes: BTreeMap<(&'static str, &'static str), u64>,
}

struct Judge {
    primary: Primary,
    /// In the order of [`MAKES`].
    replicas: Vec<Reader>,
    /// The requests that bring back the keys which have been put aside in this round.
    put_aside: Vec<(Place, Vec<Vec<u8>>)>,
}

#[test]
fn data_arrives_at_redis_and_valkey_or_fails_loudly() {
    squall_testkit::slow_test!();
    let mut judge = match Judge::start() {
        Ok(judge) => judge,
        Err(error) => {
            return squall_testkit::skip(&format!("a server to compare with does not start: {error}"));
        }
    };
    let is_long = std::env::var_os("SQUALL_LONG").is_some();
    let only = std::env::var("SQUALL_CASE").ok();
    let mut rounds = Rounds::new(&judge.replicas).expect("the servers list their commands");
    let mut tally = Tally::default();
    let mut failed = Vec::new();
    while if is_long { tally.requests < REQUESTS_OF_LONG_RUN } else { rounds.is_in_sample() } {
        let round = rounds.draw();
        if only.as_ref().is_some_and(|only| *only != round.name) {
            continue;
        }
        if let Err(error) = judge.play(&round, &mut tally) {
            eprintln!("{}: {error:.3000}\n{}", round.name, requests_about(&round, &error.to_string()));
            failed.push(round.name);
            assert!(failed.len() < FAILURES_MAX, "{failed:?}, and maybe more");
            judge = Judge::start().expect("the servers have started before");
        }
        if only.is_some() {
            break;
        }
    }
    println!("{} requests", tally.requests);
    for ((make, outcome), count) in &tally.outcomes {
        println!("{make:12} {outcome:48} {count:7}");
    }
    assert!(failed.is_empty(), "{failed:?}");
    if only.is_none() {
        tally.assert_each_way_was_compared();
    }
}

/// The requests of the round whose keys the message names.
fn requests_about(round: &Round, message: &str) -> String {
    let mut text = String::new();
    for (db, case) in round.cases.iter().enumerate() {
        let is_named =
            |word: &Vec<u8>| message.contains(&format!("'{}' in database {db}", word.escape_ascii()));
        for request in case.requests.iter().filter(|request| request.iter().any(is_named)) {
            writeln!(text, "    {:.200}", format_request(request)).expect("a string takes any text");
        }
    }
    text
}

impl Tally {
    fn count(&mut self, make: &Make, outcome: &'static str) {
        *self.outcomes.entry((make.name, outcome)).or_default() += 1;
    }

    /// A run in which a server was always excluded, or always refused, would have shown nothing.
    fn assert_each_way_was_compared(&self) {
        for make in &MAKES {
            for outcome in Source::ALL.map(Source::same).into_iter().chain([SAME_BY_STREAM]) {
                assert!(self.outcomes.contains_key(&(make.name, outcome)), "{}: never {outcome}", make.name);
            }
        }
    }
}

const SAME_BY_STREAM: &str = "the same through the stream";

impl Judge {
    fn start() -> Outcome<Judge> {
        let mut primary = Primary::start()?;
        let replicas = MAKES.iter().map(|make| Reader::start(make, Source::FullSync, &mut primary));
        let replicas = replicas.collect::<Outcome<Vec<_>>>()?;
        Ok(Judge { primary, replicas, put_aside: Vec::new() })
    }

    fn play(&mut self, round: &Round, tally: &mut Tally) -> Outcome {
        self.primary.begin_round(round)?;
        for (db, case) in round.cases.iter().enumerate() {
            for replica in &mut self.replicas {
                self.primary.await_in_step(replica)?;
                replica.has_had_full_sync();
            }
            tally.requests += case.requests.len() as u64;
            self.primary.play(db, case)?;
            self.judge_replicas(tally)?;
            tally.requests += self.restore_payloads(db as u32)?;
            self.judge_replicas(tally)?;
        }
        for make in &MAKES {
            self.judge_new_server(make, Source::GrownLog, tally)?;
        }
        for ((db, _), restore) in std::mem::take(&mut self.put_aside) {
            self.primary.client.done(&format!("SELECT {db}"))?;
            self.primary.client.call(&restore)?;
        }
        // Each make understands less than the one before it, so the keys that it cannot load are no loss to the later ones.
        for make in &MAKES {
            if !self.primary.unreadable_keys(make)?.is_empty() {
                self.judge_new_server(make, Source::Snapshot, tally)?;
                self.judge_new_server(make, Source::RewrittenLog, tally)?;
                self.put_aside_for(make)?;
            }
            for source in [Source::FullSync, Source::Snapshot, Source::RewrittenLog] {
                self.judge_new_server(make, source, tally)?;
            }
        }
        self.put_aside.clear();
        self.judge_replicas(tally)
    }

    fn judge_replicas(&mut self, tally: &mut Tally) -> Outcome {
        let mut excluded = Vec::new();
        for index in 0..self.replicas.len() {
            match self.primary.await_standing(&mut self.replicas[index])? {
                Standing::InStep => self.compare_replica(index, tally)?,
                Standing::Excluded => excluded.push(index),
            }
        }
        if !excluded.is_empty() {
            self.primary.expect_wait_to_count_at_most(self.replicas.len() - excluded.len())?;
        }
        for index in excluded {
            let make = self.replicas[index].make;
            tally.count(make, "excluded, named in INFO and not counted by WAIT");
            self.put_aside_for(make)?;
            self.primary.await_in_step(&mut self.replicas[index])?;
            self.compare_replica(index, tally)?;
        }
        Ok(())
    }

    fn compare_replica(&mut self, index: usize, tally: &mut Tally) -> Outcome {
        let replica = &mut self.replicas[index];
        let compared = contents::compare(&mut self.primary, replica, &[], tally);
        compared.map_err(|error| format!("{} as a replica: {error}", replica.make.name))?;
        let outcome =
            if replica.has_had_full_sync() { "the same after a cut and a full sync" } else { SAME_BY_STREAM };
        tally.count(replica.make, outcome);
        replica.expect_no_errors()
    }

    /// Starts a server from the primary or its files. It may refuse files with keys that COMPATIBILITY has listed, or lack those
    /// keys. It may also refuse a log that has grown, which holds the commands of keys that are gone.
    fn judge_new_server(&mut self, make: &'static Make, source: Source, tally: &mut Tally) -> Outcome {
        let unreadable = self.primary.unreadable_keys(make)?;
        let may_refuse = !unreadable.is_empty() || (source == Source::GrownLog && make.release.is_some());
        let in_context = |error| format!("{} from {source:?}: {error}", make.name);
        let mut reader = match Reader::start(make, source, &mut self.primary) {
            Ok(reader) => reader,
            Err(error) if may_refuse && error.is::<servers::Refusal>() => {
                tally.count(make, source.refused());
                return Ok(());
            }
            Err(error) => return Err(in_context(error).into()),
        };
        contents::compare(&mut self.primary, &mut reader, &unreadable, tally).map_err(in_context)?;
        tally.count(make, source.same());
        if unreadable.is_empty() {
            reader.expect_no_errors().map_err(in_context)?;
        }
        Ok(())
    }

    /// Deletes the keys that this make cannot load, as an operator would before going back to it.
    fn put_aside_for(&mut self, make: &Make) -> Outcome {
        for (db, key) in self.primary.unreadable_keys(make)? {
            let client = &mut self.primary.client;
            client.done(&format!("SELECT {db}"))?;
            if let Value::Bulk(payload) = client.about("DUMP", &key, "")? {
                self.put_aside.push(((db, key.clone()), restore(&key, &payload)));
            }
            client.about("DEL", &key, "")?;
        }
        Ok(())
    }

    /// Restores some keys of each replica under other names, from the payloads of its own DUMP. Returns how many.
    fn restore_payloads(&mut self, db: u32) -> Outcome<u64> {
        let mut restores = Vec::new();
        for (number, replica) in self.replicas.iter_mut().enumerate() {
            let keys = replica.client.keys(db)?;
            for key in
                keys.iter().cycle().skip(number * PAYLOADS_PER_CASE).take(PAYLOADS_PER_CASE.min(keys.len()))
            {
                if let Value::Bulk(payload) = replica.client.about("DUMP", key, "")? {
                    restores
                        .push(restore(&[key, &b" of "[..], replica.make.name.as_bytes()].concat(), &payload));
                }
            }
        }
        self.primary.client.done(&format!("SELECT {db}"))?;
        for restore in &restores {
            self.primary.client.call(restore)?;
        }
        Ok(restores.len() as u64)
    }
}

fn restore(key: &[u8], payload: &[u8]) -> Vec<Vec<u8>> {
    [b"RESTORE", key, b"0", payload, b"REPLACE"].map(<[u8]>::to_vec).to_vec()
}
