//! Reads a file of rows into blocks, each of which has a set-up and the cases that run on its data.

use super::coverage::CommandNames;
use super::template::{repeated, split};
use crate::Failure;

/// Cases that share a server and its data. Each case gives a row for each size.
#[derive(Default)]
pub struct Block {
    pub family: String,
    pub sizes: Vec<usize>,
    /// What the sizes count. It is empty if a size means nothing to the cases.
    pub unit: String,
    /// Options for the server's command line.
    pub options: String,
    /// How many replicas follow the server.
    pub replicas: usize,
    pub steps: Vec<Step>,
    /// The commands that the steps send.
    pub commands: Vec<String>,
    pub cases: Vec<Case>,
}

/// A step of a set-up. `requests` may have placeholders, and `argument` is the word between the keyword and them.
pub struct Step {
    pub kind: StepKind,
    pub argument: String,
    pub requests: String,
}

#[derive(Clone, Copy)]
pub enum StepKind {
    Fill,
    Let,
    Until,
    Idle,
    Listeners,
}

/// Requests that are repeated and timed.
pub struct Case {
    pub name: String,
    pub requests: String,
    /// The commands of the requests, as COMMAND LIST names them.
    pub commands: Vec<String>,
    /// Whether a pass waits for the replies of the previous one.
    pub is_unpipelined: bool,
    pub may_be_null: bool,
}

impl Block {
    pub fn size_label(&self, size: usize) -> String {
        if self.unit.is_empty() { String::new() } else { format!("{size} {}", self.unit) }
    }
}

pub fn read(text: &str, known: &CommandNames) -> Result<Vec<Block>, Failure> {
    let (mut blocks, mut family) = (Vec::new(), String::new());
    for line in lines(text) {
        read_line(&line, known, &mut family, &mut blocks).map_err(|error| format!("{line}: {error}"))?;
    }
    Ok(blocks)
}

/// The lines without comments. An indented line continues the one before it.
pub fn lines(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match lines.last_mut().filter(|_| line.starts_with(' ')) {
            Some(last) => *last += &format!(" {}", line.trim()),
            None => lines.push(line.to_owned()),
        }
    }
    lines
}

fn first_word(line: &str) -> (&str, &str) {
    line.split_once(' ').unwrap_or((line, ""))
}

fn read_line(
    line: &str,
    known: &CommandNames,
    family: &mut String,
    blocks: &mut Vec<Block>,
) -> Result<(), Failure> {
    let (keyword, rest) = first_word(line);
    match keyword {
        "family" => *family = rest.to_owned(),
        "unsized" => blocks.push(Block { family: family.clone(), sizes: vec![1], ..Block::default() }),
        "sizes" => {
            let sizes: Vec<usize> = rest.split(' ').map_while(|size| size.parse().ok()).collect();
            let unit = rest.split(' ').skip(sizes.len()).collect::<Vec<_>>().join(" ");
            if sizes.is_empty() || sizes.contains(&0) || unit.is_empty() {
                return Err("sizes are positive numbers, followed by what they count".into());
            }
            blocks.push(Block { family: family.clone(), sizes, unit, ..Block::default() });
        }
        _ => {
            let block = blocks.last_mut().filter(|block| block.family == *family);
            add_line(block.ok_or("no block has begun")?, line, known)?;
        }
    }
    Ok(())
}

fn add_line(block: &mut Block, line: &str, known: &CommandNames) -> Result<(), Failure> {
    let (keyword, rest) = first_word(line);
    let (kind, (argument, requests)) = match keyword {
        "setup" => (StepKind::Fill, ("1", rest)),
        "fill" => (StepKind::Fill, first_word(rest)),
        "let" => (StepKind::Let, first_word(rest)),
        "until" => (StepKind::Until, first_word(rest)),
        "idle" => (StepKind::Idle, first_word(rest)),
        "listeners" => (StepKind::Listeners, first_word(rest)),
        "options" => {
            block.options = rest.to_owned();
            return Ok(());
        }
        "replicas" => {
            block.replicas = rest.parse()?;
            return Ok(());
        }
        _ => {
            block.cases.push(case(line, known)?);
            return Ok(());
        }
    };
    if !block.cases.is_empty() {
        return Err("the set-up comes before the cases of its block".into());
    }
    block.commands.extend(commands(requests, known)?);
    block.steps.push(Step { kind, argument: argument.to_owned(), requests: requests.to_owned() });
    Ok(())
}

fn case(line: &str, known: &CommandNames) -> Result<Case, Failure> {
    let (mut requests, remark) = line.rsplit_once(" # ").unwrap_or((line, ""));
    let mut has = |mark| requests.strip_prefix(mark).map(|rest| requests = rest).is_some();
    let (is_unpipelined, may_be_null) = (has("unpipelined "), has("null "));
    let commands = commands(requests, known)?;
    let names = match commands.len() {
        1..=4 => commands.join(" + "),
        _ => commands[..2].join(" + ") + " + ...",
    };
    let names = names.replace('|', " ").to_uppercase();
    let parts = [names.as_str(), remark, if is_unpipelined { "unpipelined" } else { "" }];
    let name = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ");
    Ok(Case { name, requests: requests.to_owned(), commands, is_unpipelined, may_be_null })
}

/// The different commands of a line, in their order.
fn commands(requests: &str, known: &CommandNames) -> Result<Vec<String>, Failure> {
    let requests = repeated(&requests.replace("<n>", "1").replace("<half>", "1"))?;
    let mut commands = Vec::new();
    for words in split(&requests)? {
        let name = known.name_of(&words).ok_or_else(|| format!("Squall has no command {}", words[0]))?;
        if !commands.contains(&name) {
            commands.push(name);
        }
    }
    Ok(commands)
}
