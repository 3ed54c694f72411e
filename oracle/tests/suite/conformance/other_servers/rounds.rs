//! The rounds of requests: cases of the corpus, with the values and times on which the makes of servers disagree.

use squall_commands::table::Group;
use squall_oracle::family::Family;
use squall_oracle::random::Random;
use squall_oracle::server::ServerInfo;
use squall_testkit::Request;

use super::Outcome;
use super::servers::Reader;
use crate::conformance::corpus::{self, Case, row_of};

/// Each case of a round begins in a database of its own.
const CASES_PER_ROUND: usize = 4;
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

/// The endless sequence of rounds. It goes through all families again and again, after a first pass over the examples.
pub struct Rounds {
    /// The commands of each make. Every other pass has only those of one foreign make, which would otherwise be excluded from
    /// most streams of some families.
    vocabularies: Vec<ServerInfo>,
    examples: Vec<Case>,
    families: Vec<&'static Family>,
    pass: u64,
}

impl Rounds {
    pub fn new(replicas: &[Reader]) -> Outcome<Rounds> {
        let vocabularies = replicas.iter().map(Reader::commands).collect::<Outcome<_>>()?;
        Ok(Rounds { vocabularies, examples: corpus::examples(1), families: Vec::new(), pass: 0 })
    }

    /// Whether the next round belongs to the examples or to the first two passes.
    pub fn is_in_sample(&self) -> bool {
        self.pass < 2 || !self.families.is_empty()
    }

    pub fn draw(&mut self) -> Round {
        if !self.examples.is_empty() {
            let cases = self.examples.split_off(self.examples.len().saturating_sub(CASES_PER_ROUND));
            return Round {
                name: format!("examples from {}", self.examples.len()),
                cases,
                is_diskless: true,
            };
        }
        if self.families.is_empty() {
            self.pass += 1;
            let has_modules = self.pass % PASSES_PER_MODULE_ROUND == 1;
            self.families
                .extend(corpus::families().filter(|family| has_modules || family.module_prefix().is_empty()));
        }
        let family = self.families.pop().expect("there are families");
        let foreign = 1 + (self.pass / 2) as usize % (self.vocabularies.len() - 1);
        let vocabulary = &self.vocabularies[if self.pass % 2 == 1 { 0 } else { foreign }];
        let first_seed = self.pass * CASES_PER_ROUND as u64;
        let draw_case = |seed| {
            let case = corpus::draw(family, seed, vocabulary);
            Case { requests: with_disputed_arguments(case.requests, &mut Random::from_seed(seed)), ..case }
        };
        Round {
            name: format!("{}, pass {}", family.name, self.pass),
            cases: (first_seed..).take(CASES_PER_ROUND).map(draw_case).collect(),
            is_diskless: self.families.len().is_multiple_of(2),
        }
    }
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
                let length = DISPUTED_LENGTHS[usize::from(random.one_in(300))];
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
