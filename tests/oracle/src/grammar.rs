//! Generates a request from a row of the command table: the documented arguments with generated values, correct
//! counts, and random options. Some requests are then mutated.

use squall_commands::table::{Argument, ArgumentKind, Group, Row};
use squall_testkit::Request;

use crate::random::Random;
use crate::server::ServerInfo;
use crate::values::{self, LEX_KEY};

/// Generates a request with arguments that the reference supports.
pub fn request(row: &Row, reference: &ServerInfo, random: &mut Random) -> Request {
    request_with(row, reference, random, values::argument_value)
}

/// Draws the value of an argument of a command in this group.
pub type DrawValue = fn(&Argument, Group, &mut Random) -> Vec<u8>;

/// The same as [`request`], with other values for the arguments.
pub fn request_with(
    row: &Row,
    reference: &ServerInfo,
    random: &mut Random,
    draw_value: DrawValue,
) -> Request {
    let name = row.full_name.split('|').map(|word| word.to_ascii_uppercase().into_bytes()).collect();
    let mut builder =
        RequestBuilder { row, reference, random, draw_value, words: name, counted: None, keys: 1 };
    builder.add_arguments(row.command.arguments);
    let RequestBuilder { mut words, random, .. } = builder;
    if is_lex_range(&words) && words.len() > 1 {
        let key = if words[0] == b"ZRANGESTORE" { 2 } else { 1 };
        if let Some(word) = words.get_mut(key) {
            *word = LEX_KEY.into();
        }
    }
    mutate(&mut words, random);
    words
}

fn is_lex_range(words: &[Vec<u8>]) -> bool {
    words[0].ends_with(b"LEX")
        || words[0] == b"ZLEXCOUNT"
        || words.iter().any(|word| word.eq_ignore_ascii_case(b"BYLEX"))
}

/// Common mistakes: a missing or additional word, a wrong order, or another case.
fn mutate(words: &mut Request, random: &mut Random) {
    let (at, last) = (random.below(words.len()), words.len() - 1);
    match random.below(60) {
        0 if at > 0 => drop(words.remove(at)),
        1 if at > 0 => words.insert(at, b"extra".to_vec()),
        2 if at > 0 => words.swap(at, last),
        3 if at > 0 => words.extend_from_within(at..),
        4 if at > 0 => words.truncate(at),
        5..15 => words[at].make_ascii_lowercase(),
        _ => {}
    }
}

struct RequestBuilder<'a> {
    row: &'a Row,
    reference: &'a ServerInfo,
    random: &'a mut Random,
    draw_value: DrawValue,
    words: Request,
    /// The position of the number that counts the following arguments.
    counted: Option<usize>,
    /// The number of keys in the last list of keys, which must equal that of weights or IDs.
    keys: usize,
}

impl RequestBuilder<'_> {
    fn add_arguments(&mut self, arguments: &[Argument]) {
        for argument in arguments {
            let wanted = !argument.optional || self.random.below(10) < 4;
            if wanted && self.is_known(argument) {
                self.add_argument(argument);
            } else if argument.multiple && self.counted.is_some() {
                self.write_count(0);
            }
        }
    }

    /// Whether the reference supports this argument, by its token or those of its subarguments.
    fn is_known(&self, argument: &Argument) -> bool {
        match argument.token {
            // Redis before 7.2 accepts any number.
            Some("ENTRIESREAD") if self.reference.is_redis_before((7, 2)) => false,
            Some(token) => self.reference.knows_token(&self.row.full_name, &token.to_ascii_uppercase()),
            None if argument.children.is_empty() => true,
            None => argument.children.iter().any(|child| self.is_known(child)),
        }
    }

    fn add_argument(&mut self, argument: &Argument) {
        let times = match argument.multiple {
            true if argument.name == "weight" => self.keys,
            true if argument.name == "ID" && self.row.command.name.starts_with("xread") => self.keys,
            true => self.random.small_count(),
            false => 1,
        };
        if argument.multiple {
            self.write_count(times);
        }
        if let ArgumentKind::Key(_) = argument.kind {
            self.keys = times;
        }
        for time in 0..times {
            if let Some(token) = argument.token
                && (time == 0 || argument.multiple_token)
            {
                self.words.push(token.as_bytes().to_vec());
            }
            match argument.kind {
                ArgumentKind::PureToken => {}
                ArgumentKind::Block => self.add_arguments(argument.children),
                ArgumentKind::OneOf => {
                    let known: Vec<&Argument> =
                        argument.children.iter().filter(|child| self.is_known(child)).collect();
                    if !known.is_empty() {
                        let child = known[self.random.below(known.len())];
                        self.add_argument(child);
                    }
                }
                ArgumentKind::Integer if is_count(argument.name) => {
                    self.counted = Some(self.words.len());
                    self.words.push(b"1".to_vec());
                }
                _ => {
                    let value = (self.draw_value)(argument, self.row.command.group, self.random);
                    self.words.push(value);
                }
            }
        }
    }

    /// Writes the correct count in most cases.
    fn write_count(&mut self, times: usize) {
        if let Some(at) = self.counted.take() {
            let count = match self.random.below(40) {
                0 => times + 1,
                1 => 0,
                2 => times.saturating_sub(1),
                _ => times,
            };
            self.words[at] = count.to_string().into_bytes();
        }
    }
}

fn is_count(name: &str) -> bool {
    matches!(name, "numkeys" | "numfields" | "numids" | "nummembers")
}
