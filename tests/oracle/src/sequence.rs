//! A generated test: the protocol of each client, the server settings, and the steps. It follows from a family and a
//! seed.

use squall_commands::table::{Group, Row};
use squall_testkit::{Request, parse_command};

use crate::family::{Family, may_block};
use crate::random::Random;
use crate::rights::{self, Visitor};
use crate::server::ServerInfo;
use crate::{
    documents, grammar, probabilistic, scripting, search, seed_data, time_series, values, vectors,
    version_differences,
};

/// Clients that send requests. Another one is the subscriber.
pub const CLIENTS: usize = 2;
pub const SUBSCRIBER: usize = CLIENTS;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    pub client: usize,
    pub words: Request,
}

#[derive(Clone, Debug)]
pub struct Sequence {
    /// RESP version (2 or 3) of each client and of the subscriber.
    pub protocols: [u8; CLIENTS + 1],
    /// Whether the subscriber receives keyspace events.
    pub keyspace_events: bool,
    /// Settings that differ from the defaults.
    pub settings: Vec<(&'static str, &'static str)>,
    pub steps: Vec<Step>,
}

/// Limits of the compact encodings: the defaults, or small values that sequences can reach.
pub const SETTINGS: &[(&str, &[&str])] = &[
    ("list-max-listpack-size", &["-2", "4", "128"]),
    ("hash-max-listpack-entries", &["128", "4"]),
    ("hash-max-listpack-value", &["64", "10"]),
    ("set-max-intset-entries", &["512", "4"]),
    ("set-max-listpack-entries", &["128", "4"]),
    ("set-max-listpack-value", &["64", "10"]),
    ("zset-max-listpack-entries", &["128", "4"]),
    ("zset-max-listpack-value", &["64", "10"]),
    ("stream-node-max-entries", &["100", "3"]),
    ("hll-sparse-max-bytes", &["3000", "200"]),
];

impl Sequence {
    pub fn draw(family: &Family, seed: u64, reference: &ServerInfo) -> Sequence {
        // Makes the sequences of different families with equal seeds independent.
        let salt = family.name.bytes().fold(0u64, |salt, byte| salt.wrapping_mul(31) + u64::from(byte));
        let mut random = Random::from_seed(seed ^ salt << 32);
        let protocols = std::array::from_fn(|_| 2 + random.below(2) as u8);
        let drawn = SETTINGS.iter().map(|(name, values)| (*name, random.pick(values), values[0]));
        let settings =
            drawn.filter(|(_, value, usual)| value != usual).map(|(name, value, _)| (name, value)).collect();
        let hears_events = family.name != "pubsub" && random.one_in(3);
        let rows = family.rows(reference);
        let mut builder = SequenceBuilder { family, rows, reference, random, steps: Vec::new() };
        builder.build();
        let steps = builder.steps;
        Sequence { protocols, keyspace_events: hears_events, settings, steps }
    }
}

struct SequenceBuilder<'a> {
    family: &'a Family,
    rows: Vec<&'static Row>,
    reference: &'a ServerInfo,
    random: Random,
    steps: Vec<Step>,
}

impl SequenceBuilder<'_> {
    fn build(&mut self) {
        if search::FAMILIES.contains(&self.family.name) && !self.rows.is_empty() {
            let requests = search::requests(self.family.name, &mut self.random);
            return self.steps.extend(requests.into_iter().map(|words| Step { client: 0, words }));
        }
        let is_of_module = !self.family.module_prefix().is_empty();
        if is_of_module {
            seed_data::module_values(self.family.name).for_each(|words| self.add_step(0, words));
        }
        for _ in 0..if is_of_module { 0 } else { 3 + self.random.below(6) } {
            let words = seed_data::seed_command(self.family.name, &mut self.random);
            self.add_step(0, words);
        }
        if self.family.name == rights::FAMILY {
            return self.visits();
        }
        for _ in 0..5 + self.random.below(40) {
            match self.random.below(60) {
                0 | 1 => self.transaction(),
                2 => self.let_expire(),
                3 | 4 => {
                    let (inner, blocks) = self.request_and_blocking();
                    let said_since = blocks || self.family.name == "pubsub";
                    if said_since && self.reference.is_redis_before((7, 2)) {
                        // Scripts may call this since Redis 7.2.
                        continue;
                    }
                    let words = scripting::wrap_in_script(inner, &mut self.random);
                    self.add_step(0, words);
                }
                5 => {
                    let inner = self.request();
                    let asked = self.random.pick(&[
                        "COMMAND GETKEYS",
                        "COMMAND GETKEYSANDFLAGS",
                        "ACL DRYRUN default",
                    ]);
                    self.add_step(0, [parse_command(asked), inner].concat());
                }
                6..12 => {
                    let words = self.read_command();
                    self.add_step(0, words);
                }
                _ => self.ordinary(),
            }
        }
    }

    fn ordinary(&mut self) {
        match self.family.name {
            "scripts" if !self.random.one_in(6) => {
                let words = scripting::request(self.reference, &mut self.random);
                self.add_step(0, words);
            }
            "pubsub" if self.random.one_in(2) => {
                let words = self.subscription_command();
                self.add_step(SUBSCRIBER, words);
            }
            _ => {
                let (words, blocks) = self.request_and_blocking();
                let client = match blocks {
                    true => self.random.below(8).min(1),
                    false => usize::from(self.random.one_in(6)),
                };
                self.add_step(client, words);
            }
        }
    }

    /// Requests of somebody with few rights, and questions about what that user may do.
    fn visits(&mut self) {
        let visitor = if self.random.one_in(4) { Visitor::Stranger } else { Visitor::User };
        let rows = Family::all_rows(self.reference);
        let steps = rights::introduction(visitor, &rows, self.reference, &mut self.random);
        self.steps.extend(steps.into_iter().map(|(client, words)| Step { client, words }));
        for _ in 0..10 + self.random.below(40) {
            let row = rows[self.random.below(rows.len())];
            let words = grammar::request(row, self.reference, &mut self.random);
            // Valkey's CLUSTER REPLICATE NO ONE has a word more than Redis allows.
            let is_valkeys = row.full_name == "cluster|replicate" && words.len() > 3;
            let is_older = self.reference.is_valkey || self.reference.is_redis_before((8, 10));
            if is_valkeys
                || is_older && row.full_name.starts_with("xread") && rights::has_stray_option(&words)
            {
                continue;
            }
            if self.random.one_in(2) {
                let asked = parse_command(&format!("ACL DRYRUN {}", rights::USER));
                self.add_step(0, [asked, words].concat());
            } else if rights::is_harmless(row, visitor, &self.rows) {
                let is_called = visitor == Visitor::User && self.random.one_in(6) && !may_block(row);
                let mut words =
                    if is_called { scripting::wrap_in_script(words, &mut self.random) } else { words };
                if visitor == Visitor::Stranger {
                    rights::shorten(&mut words);
                }
                self.add_step(1, words);
            }
        }
        self.steps.push(Step { client: 0, words: parse_command("ACL LOG 100") });
    }

    fn add_step(&mut self, client: usize, words: Request) {
        if !is_nondeterministic(&words) && !version_differences::diverges_by_version(self.reference, &words) {
            let mut companions = version_differences::setup_commands(self.reference, &words);
            companions.extend(documents::after_removal(&words, &mut self.random));
            self.steps.push(Step { client, words });
            self.steps.extend(companions.into_iter().map(|words| Step { client, words }));
        }
    }

    fn request(&mut self) -> Request {
        self.request_and_blocking().0
    }

    fn request_and_blocking(&mut self) -> (Request, bool) {
        if self.rows.is_empty() {
            return (vec![b"PING".to_vec()], false);
        }
        if self.family.name == documents::FAMILY {
            return (documents::request(&mut self.random), false);
        }
        if self.family.name == time_series::FAMILY {
            return (time_series::request(&mut self.random), false);
        }
        if let Some(words) = probabilistic::request(self.family.name, &mut self.random) {
            return (words, false);
        }
        if self.family.name == "vector-sets" {
            return (vectors::request(&mut self.random), false);
        }
        let row = self.rows[self.random.below(self.rows.len())];
        (grammar::request(row, self.reference, &mut self.random), may_block(row))
    }

    fn transaction(&mut self) {
        let client = self.random.below(CLIENTS);
        if self.random.one_in(3) {
            let key = values::random_key(Group::Generic, &mut self.random);
            self.add_step(client, vec![b"WATCH".to_vec(), key.clone()]);
            if self.random.one_in(3) {
                self.add_step(1 - client, vec![b"SET".to_vec(), key, b"touched".to_vec()]);
            }
        }
        self.add_step(client, parse_command("MULTI"));
        for _ in 0..self.random.below(6) {
            let words = self.request();
            self.add_step(client, words);
        }
        let end = self.random.pick(&["EXEC", "EXEC", "EXEC", "EXEC", "DISCARD"]);
        self.add_step(client, parse_command(end));
    }

    /// A key that expires, and a pause until then.
    fn let_expire(&mut self) {
        let key = values::random_key(self.own_group(), &mut self.random);
        self.add_step(0, vec![b"PEXPIRE".to_vec(), key, b"5".to_vec()]);
        self.add_step(0, parse_command("DEBUG SLEEP 0.007"));
    }

    /// A command that reads a key without changing it.
    fn read_command(&mut self) -> Request {
        let commands = ["TYPE", "OBJECT ENCODING", "TTL", "DUMP", "EXISTS", "OBJECT ENCODING"];
        let mut words = parse_command(self.random.pick(&commands));
        words.push(values::random_key(self.own_group(), &mut self.random));
        words
    }

    fn own_group(&mut self) -> Group {
        match self.rows.is_empty() {
            true => Group::Generic,
            false => self.rows[self.random.below(self.rows.len())].command.group,
        }
    }

    fn subscription_command(&mut self) -> Request {
        let command = self.random.pick(&[
            "SUBSCRIBE",
            "UNSUBSCRIBE",
            "PSUBSCRIBE",
            "PUNSUBSCRIBE",
            "SSUBSCRIBE",
            "SUNSUBSCRIBE",
            "PING",
            "GET",
        ]);
        let names: &[&str] = match command {
            "PSUBSCRIBE" | "PUNSUBSCRIBE" => &["*", "n*", "[nw]*", "news", "?"],
            _ => &["news", "weather", "n", "other"],
        };
        let mut words = parse_command(command);
        for _ in 0..self.random.below(4) {
            words.push(self.random.pick(names).as_bytes().to_vec());
        }
        words
    }
}

/// Whether correct servers may continue with different data after this request.
fn is_nondeterministic(words: &[Vec<u8>]) -> bool {
    let has = |word: &str| words.iter().any(|found| found.eq_ignore_ascii_case(word.as_bytes()));
    let number = |index: usize| -> Option<i64> { std::str::from_utf8(words.get(index)?).ok()?.parse().ok() };
    if words.iter().any(|word| word.len() < 40 && word.eq_ignore_ascii_case(b"SPOP")) {
        // SPOP is deterministic if it takes the whole set.
        let at = words.iter().position(|word| word.eq_ignore_ascii_case(b"SPOP")).expect("just found");
        return words.len() == at + 2 || number(at + 2).is_some_and(|count| (1..1_000).contains(&count));
    }
    // docs/differences.md: overflowing times to live.
    let restores = words.iter().position(|found| found.eq_ignore_ascii_case(b"RESTORE"));
    let overflows = restores.is_some_and(|at| number(at + 2).is_some_and(|ttl| ttl > 1 << 60));
    // Entry IDs from the clock; weights with equal text; whichever match is found first.
    let draws_id = has("XADD") && (has("*"));
    let ties = (has("SORT") || has("SORT_RO")) && has("BY") && has("ALPHA");
    // docs/differences.md: the stored result is replicated.
    let any = has("COUNT") && (has("STORE") || has("STOREDIST") || has("GEOSEARCHSTORE"));
    let by_clock = has("XCLAIM") && has("TIME");
    overflows || draws_id || ties || any || by_clock
}
