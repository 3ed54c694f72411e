//! The rounds of requests: cases of the corpus, with the values and times on which the makes of servers disagree.

use squall_commands::table::Group;
use squall_oracle::family::Family;
use squall_oracle::random::Random;
use squall_oracle::server::ServerInfo;
use squall_testkit::Request;

use super::Outcome;
use super::servers::Reader;
use crate::conformance::corpus::{self, Case, row_of};

const PASSES_OF_SAMPLE: u64 = 2;
const REQUESTS_OF_LONG_RUN: usize = 1_000_000;
/// The sample has short rounds. Most of a round's time goes into starting servers, so the long run has longer ones.
const CASES_PER_SHORT_ROUND: usize = 4;
const CASES_PER_LONG_ROUND: usize = 24;
/// No server of another make in this test has the modules, so their families are played in only one of so many passes.
const PASSES_PER_MODULE_ROUND: u64 = 16;

/// The lengths of the values at which a listpack's entry is written in two ways. The third has 256 MiB.
const DISPUTED_LENGTHS: [usize; 2] = [16_378, 2_097_146];
/// The year 9999, and times around the limits that Redis and Squall have for the expiry of a field.
const FAR_TIMES: &[&str] =
    &["253402300800", "253402300800000", "70368744177663", "70368744177664", "281474976710655"];

pub struct Round {
    pub name: String,
    pub cases: Vec<Case>,
    /// Whether full syncs bypass the primary's disk.
    pub is_diskless: bool,
}

/// The sequence of rounds. It goes through all families again and again, after a first pass over the examples.
pub struct Rounds {
    /// The commands of each make. Every other pass has only those of one foreign make, which would otherwise be excluded from
    /// most streams of some families.
    vocabularies: Vec<ServerInfo>,
    examples: Vec<Case>,
    families: Vec<&'static Family>,
    pass: u64,
    pub requests_drawn: usize,
    has_drawn_chosen_round: bool,
}

impl Rounds {
    pub fn new(replicas: &[Reader]) -> Outcome<Rounds> {
        let vocabularies = replicas.iter().map(Reader::commands).collect::<Outcome<_>>()?;
        Ok(Rounds {
            vocabularies,
            examples: corpus::examples(1),
            families: Vec::new(),
            pass: 0,
            requests_drawn: 0,
            has_drawn_chosen_round: false,
        })
    }

    fn is_over(&self) -> bool {
        if std::env::var_os("SQUALL_LONG").is_some() {
            return self.requests_drawn >= REQUESTS_OF_LONG_RUN;
        }
        self.pass >= PASSES_OF_SAMPLE && self.families.is_empty()
    }

    fn draw(&mut self) -> Round {
        if !self.examples.is_empty() {
            let cases = self.examples.split_off(self.examples.len().saturating_sub(CASES_PER_SHORT_ROUND));
            return Round {
                name: format!("examples from {}", self.examples.len()),
                cases,
                is_diskless: true,
            };
        }
        if self.families.is_empty() {
            self.pass += 1;
            println!("pass {}, after {} requests", self.pass, self.requests_drawn);
            let has_modules = self.pass % PASSES_PER_MODULE_ROUND == 1;
            self.families
                .extend(corpus::families().filter(|family| has_modules || family.module_prefix().is_empty()));
        }
        let family = self.families.pop().expect("there are families");
        let foreign = 1 + (self.pass / 2) as usize % (self.vocabularies.len() - 1);
        let vocabulary = &self.vocabularies[if self.pass % 2 == 1 { 0 } else { foreign }];
        let count = if self.pass <= PASSES_OF_SAMPLE { CASES_PER_SHORT_ROUND } else { CASES_PER_LONG_ROUND };
        let first_seed = self.pass * CASES_PER_LONG_ROUND as u64;
        let draw_case = |seed| {
            let case = corpus::draw(family, seed, vocabulary);
            Case { requests: with_disputed_arguments(case.requests, &mut Random::from_seed(seed)), ..case }
        };
        Round {
            name: format!("{}, pass {}", family.name, self.pass),
            cases: (first_seed..).take(count).map(draw_case).collect(),
            is_diskless: self.families.len().is_multiple_of(2),
        }
    }
}

impl Iterator for Rounds {
    type Item = Round;

    fn next(&mut self) -> Option<Round> {
        while !self.is_over() && !self.has_drawn_chosen_round {
            let round = self.draw();
            self.requests_drawn += round.cases.iter().map(|case| case.requests.len()).sum::<usize>();
            self.has_drawn_chosen_round = chosen_round().is_some_and(|name| name == round.name);
            if self.has_drawn_chosen_round || chosen_round().is_none() {
                return Some(round);
            }
        }
        None
    }
}

/// The name of the only round to play.
pub fn chosen_round() -> Option<String> {
    std::env::var("SQUALL_CASE").ok()
}

/// Repeats some of the requests with a far time in place of a number, or with a last argument of a disputed length.
fn with_disputed_arguments(requests: Vec<Request>, random: &mut Random) -> Vec<Request> {
    let mut all = Vec::new();
    for request in requests {
        let is_script = row_of(&request).is_none_or(|row| row.command.group == Group::Scripting);
        let mut copy = (request.len() > 2 && !is_script && random.one_in(6)).then(|| request.clone());
        if let Some(copy) = &mut copy {
            let place = 2 + random.below(copy.len() - 2);
            if copy[place].iter().all(u8::is_ascii_digit) {
                copy[place] = random.pick(FAR_TIMES).as_bytes().to_vec();
            } else {
                // With the default limits, only a stream keeps so long a value in a listpack.
                let is_long = copy[0].eq_ignore_ascii_case(b"XADD") && random.one_in(20);
                let length = DISPUTED_LENGTHS[usize::from(is_long)];
                copy.last_mut().expect("it has arguments").resize(length, b'-');
            }
        }
        // Either order matters: the first of two XADDs with one id succeeds, and the last of two HSETs stays.
        let copy_comes_first = random.one_in(2);
        all.extend(copy.take_if(|_| copy_comes_first));
        all.push(request);
        all.extend(copy);
    }
    all
}
