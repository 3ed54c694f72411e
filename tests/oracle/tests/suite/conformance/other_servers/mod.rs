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
//! CI plays two rounds of each family, and `SQUALL_LONG=1` a million requests. `SQUALL_CASE` names a single round, and
//! `--nocapture` shows what was compared.
#![allow(clippy::disallowed_methods, reason = "it compares real servers over real sockets")]

mod contents;
mod rounds;
mod servers;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};
use std::thread;

use squall_oracle::show::format_request;
use squall_resp::Value;
use squall_testkit::Request;

use self::contents::Original;
use self::rounds::{Round, Rounds};
use self::servers::{MAKES, Make, Primary, Reader, Refusal, Source, Standing};
use super::state::bytes_of;

/// So many sets of servers play rounds at once. They mostly wait, since a replica that was cut off reconnects once a second.
const JUDGES: usize = 16;
const FAILURES_MAX: usize = 12;
/// So many keys of each replica are dumped and restored at the primary after each case.
const PAYLOADS_PER_CASE: usize = 2;

/// A case begins in database 0, and may use the others that Redis has by default.
const DATABASES_OF_CASES: Range<u32> = 0..16;
const DATABASE_OF_PAYLOADS: Range<u32> = 16..17;
/// The databases after these two have the keys of the earlier cases of the round.
const ALL_DATABASES: Range<u32> = 0..64;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// How often each make has been compared or has refused, by the way that the data took.
#[derive(Default)]
struct Tally {
    outcomes: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
    failed_rounds: Mutex<Vec<String>>,
}

struct Judge {
    primary: Primary,
    /// In the order of [`MAKES`].
    replicas: Vec<Reader>,
    /// The requests that bring back the keys which have been put aside in this round.
    put_aside: Vec<(u32, Request)>,
    /// The requests that restore what the replicas have dumped after the latest case.
    payloads: Vec<Request>,
}

#[test]
#[ignore = "slow, and needs Redis 8.10, Valkey and redis-server"]
fn data_arrives_at_redis_and_valkey_or_fails_loudly() {
    let first_judge = Judge::start().expect("the servers to compare with start");
    let rounds = Mutex::new(Rounds::new(&first_judge.replicas).expect("the servers list their commands"));
    drop(first_judge);
    let tally = Tally::default();
    thread::scope(|scope| {
        for _ in 0..JUDGES {
            scope.spawn(|| play_rounds(&rounds, &tally));
        }
    });
    println!("{} requests", rounds.into_inner().expect("no judge has panicked").requests_drawn);
    tally.conclude();
}

/// Plays rounds on servers of its own, until all are drawn or too many have failed.
fn play_rounds(rounds: &Mutex<Rounds>, tally: &Tally) {
    let mut running = None;
    while tally.failed_rounds().len() < FAILURES_MAX {
        let Some(round) = rounds.lock().expect("drawing does not panic").next() else { return };
        let judge = running.get_or_insert_with(|| Judge::start().expect("the servers have started before"));
        if let Err(error) = judge.play(&round, tally) {
            let message = error.to_string();
            eprintln!("{}: {message:.3000}\n{}", round.name, requests_about(&round, &message));
            tally.failed_rounds().push(round.name);
            running = None;
        }
    }
}

/// The requests that have the key which the message names: of the case that it names, or else of the whole round.
fn requests_about(round: &Round, message: &str) -> String {
    let mut text = String::new();
    let is_named = |word: &Vec<u8>| message.contains(&format!(" of '{}' in database", word.escape_ascii()));
    let failed_case = round.cases.iter().find(|case| message.starts_with(&format!("after {}.", case.name)));
    for case in failed_case.map_or(&round.cases[..], std::slice::from_ref) {
        writeln!(text, "  {}", case.name).expect("a string takes any text");
        for request in case.requests.iter().filter(|request| request.iter().any(&is_named)) {
            writeln!(text, "    {:.200}", format_request(request)).expect("a string takes any text");
        }
    }
    text
}

impl Tally {
    fn count(&self, make: &Make, outcome: &'static str) {
        *self.outcomes.lock().expect("counting does not panic").entry((make.name, outcome)).or_default() += 1;
    }

    fn failed_rounds(&self) -> MutexGuard<'_, Vec<String>> {
        self.failed_rounds.lock().expect("counting does not panic")
    }

    fn conclude(self) {
        let outcomes = self.outcomes.lock().expect("counting does not panic");
        for ((make, outcome), count) in outcomes.iter() {
            println!("{make:12} {outcome:48} {count:7}");
        }
        assert_eq!(*self.failed_rounds(), [""; 0]);
        // A run in which a server was always excluded, or always refused, would have shown nothing.
        for make in MAKES.iter().filter(|_| rounds::chosen_round().is_none()) {
            for outcome in Source::ALL.map(Source::same).into_iter().chain([SAME_BY_STREAM]) {
                assert!(outcomes.contains_key(&(make.name, outcome)), "{}: never {outcome}", make.name);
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
        Ok(Judge { primary, replicas, put_aside: Vec::new(), payloads: Vec::new() })
    }

    fn play(&mut self, round: &Round, tally: &Tally) -> Outcome {
        self.primary.begin_round(round)?;
        for (case, shelf) in round.cases.iter().zip(DATABASES_OF_CASES.end + 1..) {
            self.primary.play(case)?;
            self.judge_replicas(DATABASES_OF_CASES, tally)
                .map_err(|error| format!("after {}. {error}", case.name))?;
            self.primary.client.done(&format!("SELECT {}", DATABASE_OF_PAYLOADS.start))?;
            for restore in std::mem::take(&mut self.payloads) {
                self.primary.client.call(&restore)?;
            }
            self.judge_replicas(DATABASE_OF_PAYLOADS, tally)?;
            // The keys stay for the files, but need not be read again after each case.
            self.primary.client.done(&format!("SWAPDB 0 {shelf}"))?;
        }
        let mut original = Original::read(&mut self.primary, ALL_DATABASES)?;
        for make in &MAKES {
            self.judge_new_server(make, Source::GrownLog, &mut original, tally)?;
        }
        for (db, restore) in std::mem::take(&mut self.put_aside) {
            self.primary.client.done(&format!("SELECT {db}"))?;
            self.primary.client.call(&restore)?;
        }
        original = Original::read(&mut self.primary, ALL_DATABASES)?;
        // Each make understands less than the one before it, so the keys that it cannot load are no loss to the later ones.
        for make in &MAKES {
            if !self.primary.unreadable_keys(make)?.is_empty() {
                self.judge_new_server(make, Source::Snapshot, &mut original, tally)?;
                self.judge_new_server(make, Source::RewrittenLog, &mut original, tally)?;
                self.put_aside_for(make)?;
                original = Original::read(&mut self.primary, ALL_DATABASES)?;
            }
            for source in [Source::FullSync, Source::Snapshot, Source::RewrittenLog] {
                self.judge_new_server(make, source, &mut original, tally)?;
            }
        }
        self.put_aside.clear();
        self.judge_replicas(ALL_DATABASES, tally)
    }

    fn judge_replicas(&mut self, databases: Range<u32>, tally: &Tally) -> Outcome {
        let dumps_payloads = databases == DATABASES_OF_CASES;
        let mut original = Original::read(&mut self.primary, databases.clone())?;
        let mut excluded = Vec::new();
        for index in 0..self.replicas.len() {
            match self.primary.await_standing(&mut self.replicas[index])? {
                Standing::InStep => self.compare_replica(index, &mut original, dumps_payloads, tally)?,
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
            let mut rest = Original::read(&mut self.primary, databases.clone())?;
            self.compare_replica(index, &mut rest, dumps_payloads, tally)?;
        }
        Ok(())
    }

    fn compare_replica(
        &mut self,
        index: usize,
        original: &mut Original,
        dumps_payloads: bool,
        tally: &Tally,
    ) -> Outcome {
        let replica = &mut self.replicas[index];
        let compared = original.compare(&mut self.primary, replica, &[], tally);
        compared.map_err(|error| format!("{} as a replica: {error}", replica.make.name))?;
        let outcome =
            if replica.has_had_full_sync() { "the same after a cut and a full sync" } else { SAME_BY_STREAM };
        tally.count(replica.make, outcome);
        if dumps_payloads {
            self.payloads.extend(dump_some_keys(replica, index)?);
        }
        replica.expect_no_errors()
    }

    /// Starts a server from the primary or its files. It may refuse files with keys that COMPATIBILITY has listed, or lack those
    /// keys. It may also refuse a log that has grown, which holds the commands of keys that are gone.
    fn judge_new_server(
        &mut self,
        make: &'static Make,
        source: Source,
        original: &mut Original,
        tally: &Tally,
    ) -> Outcome {
        let unreadable = self.primary.unreadable_keys(make)?;
        let may_refuse = !unreadable.is_empty() || (source == Source::GrownLog && make.release.is_some());
        let in_context = |error| format!("{} from {source:?}: {error}", make.name);
        let mut reader = match Reader::start(make, source, &mut self.primary) {
            Ok(reader) => reader,
            Err(error) if may_refuse && error.is::<Refusal>() => {
                tally.count(make, source.refused());
                return Ok(());
            }
            Err(error) if error.downcast_ref().is_some_and(Refusal::is_for_metadata) => {
                tally.count(make, "refused a log with an index or a blessing");
                return Ok(());
            }
            Err(error) => return Err(in_context(error).into()),
        };
        original.compare(&mut self.primary, &mut reader, &unreadable, tally).map_err(in_context)?;
        tally.count(make, source.same());
        // No key that is still there has such a time, or COMPATIBILITY would have listed it.
        if source == Source::GrownLog && reader.has_refused_only_far_times() {
            tally.count(make, "logged the far times in a grown log as critical");
        } else if unreadable.is_empty() {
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
                self.put_aside.push((db, restore(&key, &payload)));
            }
            client.about("DEL", &key, "")?;
        }
        Ok(())
    }
}

/// Dumps the functions of a replica, and some of its keys, beginning with another one for each `number`. Returns the requests
/// that restore them.
fn dump_some_keys(replica: &mut Reader, number: usize) -> Outcome<Vec<Request>> {
    let keys = replica.client.keys(0)?;
    let chosen = keys.iter().cycle().skip(number * PAYLOADS_PER_CASE).take(PAYLOADS_PER_CASE.min(keys.len()));
    let mut restores = Vec::new();
    for (place, key) in chosen.enumerate() {
        if let Value::Bulk(payload) = replica.client.about("DUMP", key, "")? {
            restores.push(restore(format!("payload {place} of {}", replica.make.name).as_bytes(), &payload));
        }
    }
    let functions = bytes_of(&replica.client.done("FUNCTION DUMP")?);
    restores.push(vec![b"FUNCTION".to_vec(), b"RESTORE".to_vec(), functions, b"REPLACE".to_vec()]);
    Ok(restores)
}

fn restore(key: &[u8], payload: &[u8]) -> Request {
    [b"RESTORE", key, b"0", payload, b"REPLACE"].map(<[u8]>::to_vec).to_vec()
}
