//! The requests of the suite: the sequences of the differential tester, with more requests made from the rows of the command
//! table, and with extreme numbers, large values and line breaks in place of some arguments.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

use squall_commands::table::{CommandLookup, CommandTable, Flag, Group, Row};
use squall_oracle::family::{FAMILIES, Family};
use squall_oracle::random::Random;
use squall_oracle::sequence::{CLIENTS, Sequence};
use squall_oracle::server::{Server, ServerInfo, ServerLocation};
use squall_oracle::{grammar, show};
use squall_resp::OwnedArgs;
use squall_testkit::{Request, parse_command, sample};

const FAILURES_MAX: usize = 12;
const SEEDS: u64 = 6;
const WITHOUT_DATA: [&str; 3] = ["rights", "connection", "pubsub"];

const EXTREME_NUMBERS: &[&str] = &[
    "9223372036854775807",
    "-9223372036854775807",
    "-9223372036854775808",
    "18446744073709551615",
    "9007199254740993",
    "1.7e308",
    "-1.7e308",
    "5e-324",
    "inf",
    "-inf",
    "nan",
    "-0",
    "0",
];

/// Lines of a script that chance does not write: commands that need each other, and sums that overflow. `|` divides the lines,
/// and `@` stands for a hundred copies of the rest of its line.
const EXAMPLES: &str = include_str!("examples.txt");

pub struct Case {
    pub name: String,
    pub protocol: u8,
    pub requests: Vec<Request>,
}

/// Runs `check` for each case and the one after it, and names all that fail.
pub fn for_each(check: impl FnMut(&Case, &Case)) {
    for_sample(1, check);
}

/// Runs a slow `check` as [`for_each`] does, but outside CI only for every `step`th case. A case that `SQUALL_CASE` names always runs.
#[allow(clippy::disallowed_methods, reason = "it only chooses the cases")]
pub fn for_sample(step: usize, mut check: impl FnMut(&Case, &Case)) {
    let pairs = cases().iter().zip(cases().iter().cycle().skip(1));
    let chosen = match std::env::var("SQUALL_CASE") {
        Ok(only) => pairs.filter(|(case, _)| case.name.contains(&only)).collect(),
        Err(_) => sample(step, pairs),
    };
    let mut failed = Vec::new();
    for (case, next) in chosen {
        if catch_unwind(AssertUnwindSafe(|| check(case, next))).is_err() {
            let shown =
                case.requests.iter().map(|request| format!("{:.200}\n", show::format_request(request)));
            eprintln!("The requests of {}:\n{}", case.name, shown.collect::<String>());
            failed.push(case.name.as_str());
            assert!(failed.len() < FAILURES_MAX, "{failed:?}, and maybe more");
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

#[allow(clippy::disallowed_methods, reason = "it only chooses how many cases there are")]
pub fn cases() -> &'static [Case] {
    static CASES: LazyLock<Vec<Case>> = LazyLock::new(|| {
        let server = Server::start(&ServerLocation::InProcess, &[]).expect("a server");
        let info = ServerInfo::query(&server).expect("its commands");
        let seeds = if std::env::var_os("SQUALL_LONG").is_some() { 20 * SEEDS } else { SEEDS };
        let drawn = families().flat_map(|family| (1..=seeds).map(move |seed| (family, seed)));
        let drawn = drawn.map(|(family, seed)| draw(family, seed, &info));
        drawn.chain(examples(seeds / SEEDS)).collect()
    });
    &CASES
}

/// The families whose commands have data.
pub fn families() -> impl Iterator<Item = &'static Family> {
    FAMILIES.iter().filter(|family| !WITHOUT_DATA.contains(&family.name))
}

/// Each example as it is written, and `copies` times with strained arguments.
pub fn examples(copies: u64) -> Vec<Case> {
    EXAMPLES.lines().filter(|line| !line.is_empty()).flat_map(|line| example(line, copies)).collect()
}

pub fn row_of(request: &Request) -> Option<&'static Row> {
    match CommandTable::shared().find(args_of(request).as_args()) {
        CommandLookup::Row(row) => Some(row),
        _ => None,
    }
}

pub fn args_of(request: &Request) -> OwnedArgs {
    OwnedArgs::from_slices(&request.iter().map(Vec::as_slice).collect::<Vec<_>>())
}

/// The places of the keys that a request names.
pub fn key_places(request: &Request) -> Vec<usize> {
    let row = row_of(request).filter(|row| row.command.accepts(request.len()));
    let keys = row.and_then(|row| row.command.find_keys(args_of(request).as_args()));
    keys.unwrap_or_default().iter().map(|key| key.index).collect()
}

/// A case of the family, with the commands and options that `info` lists.
pub fn draw(family: &Family, seed: u64, info: &ServerInfo) -> Case {
    let mut random = Random::from_seed(seed);
    let steps = Sequence::draw(family, seed, info).steps.into_iter().filter(|step| step.client < CLIENTS);
    let mut requests: Vec<Request> =
        steps.map(|step| step.words).filter(|words| words[0] != b"DEBUG").collect();
    let own = requests.clone();
    let uses_data = |row: &&Row| row.command.flags.has(Flag::Write) || row.command.flags.has(Flag::ReadOnly);
    for row in family.rows(info).into_iter().filter(uses_data) {
        let mut request = grammar::request(row, info, &mut random);
        if row.command.group == Group::Module {
            // The grammar knows neither the keys nor the names of these families.
            let model = &own[own.len() - 1 - random.below(own.len().div_ceil(2))];
            let shared = request.len().min(model.len()).min(2 + random.below(3));
            request[1..shared].clone_from_slice(&model[1..shared]);
        }
        let at = requests.len() - random.below(requests.len().div_ceil(2));
        requests.insert(at, request);
    }
    Case {
        name: format!("{}, seed {seed}", family.name),
        protocol: 2 + (seed % 2) as u8,
        requests: strained(requests, &mut random),
    }
}

/// The requests in a line that is written as those of [`EXAMPLES`].
pub fn requests_of(line: &str) -> Vec<Request> {
    let repeated = |line: &str| match line.split_once('@') {
        Some(("", whole)) => vec![parse_command(whole); 100],
        Some((first, rest)) if first.ends_with(' ') && rest.starts_with(' ') => {
            vec![parse_command(&[first.trim_end(), &rest.repeat(100)].concat())]
        }
        _ => vec![parse_command(line)],
    };
    let requests = line.split(" | ").flat_map(repeated);
    requests.map(|request| request.iter().map(|word| unescaped(word)).collect()).collect()
}

fn example(line: &str, copies: u64) -> Vec<Case> {
    let requests = requests_of(line);
    let case = |seed: u64| Case {
        name: format!("{line:.40}, seed {seed}"),
        protocol: 2 + (seed % 2) as u8,
        requests: if seed == 0 {
            requests.clone()
        } else {
            strained(requests.clone(), &mut Random::from_seed(seed))
        },
    };
    (0..=copies).map(case).collect()
}

/// `\n` and `\r` are line breaks, and `\s` is a blank.
fn unescaped(word: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(word).replace("\\n", "\n").replace("\\r", "\r").replace("\\s", " ").into_bytes()
}

/// Repeats some of the requests with a strained argument.
fn strained(requests: Vec<Request>, random: &mut Random) -> Vec<Request> {
    let mut all = Vec::new();
    for request in requests {
        let is_script = row_of(&request).is_none_or(|row| row.command.group == Group::Scripting);
        if request.len() > 1 && !is_script && random.one_in(2) {
            let mut copy = request.clone();
            let word = &mut copy[1 + random.below(request.len() - 1)];
            let is_number = std::str::from_utf8(word).is_ok_and(|text| text.parse::<f64>().is_ok());
            match random.below(8) {
                _ if is_number => *word = random.pick(EXTREME_NUMBERS).as_bytes().to_vec(),
                0 => *word = [&word[..], b" large"].concat().repeat(70_000 / (word.len() + 6) + 1),
                _ => word.extend_from_slice(b"\r\n+FORGED"),
            }
            all.push(copy);
        }
        all.push(request);
    }
    all
}
