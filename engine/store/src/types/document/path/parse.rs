//! Reading paths. An error tells the farthest position that was reached, and what could have stood there; both the words
//! and the positions are the reference's.

use std::fmt;

use super::expression::Expression;
use super::{Path, Selector, Step};
use crate::document::DEPTH_MAX;
use crate::parse_i64;

/// How many steps may follow each other, with those in the filters on the way. Each takes room on the stack.
const NESTED_STEPS_MAX: usize = DEPTH_MAX + 64;
/// How many `..` a path may have, with those in its filters. Each multiplies the values that are visited by the depth of
/// the document.
const DEEP_STEPS_MAX: usize = 3;

/// Why a text is no path.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PathError {
    path: String,
    at: usize,
    expected: Vec<Expected>,
    /// The limit that the path exceeds.
    limit: Option<Limit>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Limit {
    Steps,
    DeepSteps,
}

/// What could have stood there, in the order in which errors name it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Expected {
    End,
    Name,
    Strings,
    Number,
    Slice,
    All,
    PositiveNumber,
    Filter,
    Operator,
    Joint,
    Deep,
    Term,
}

impl Expected {
    fn text(self) -> &'static str {
        match self {
            Expected::End => "EOI",
            Expected::Name => "<string>",
            Expected::Strings => "'<string>[,<string>,...]'",
            Expected::Number => "'<number>'",
            Expected::Slice => "['start:end:steps']",
            Expected::All => "'*'",
            Expected::PositiveNumber => "pos_number",
            Expected::Filter => "single_filter",
            Expected::Operator => "ge, gt, le, lt, eq, ne, re",
            Expected::Joint => "and, or",
            Expected::Deep => "'..'",
            Expected::Term => "decimal, from_current, from_root, boolean_true, boolean_false, null",
        }
    }
}

impl fmt::Display for PathError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.limit {
            Some(Limit::Steps) => return write!(f, "ERR a path can have {NESTED_STEPS_MAX} steps at most"),
            Some(Limit::DeepSteps) => {
                return write!(f, "ERR a path can have '..' {DEEP_STEPS_MAX} times at most");
            }
            None => {}
        }
        let (before, after) = self.path.split_at(self.at);
        write!(f, "Error occurred on position {}, \"{before}", self.at)?;
        if after.is_empty() {
            f.write_str(" <<<<----")?;
        } else {
            write!(f, " ---->>>> {after}")?;
        }
        let expected: Vec<&str> = self.expected.iter().map(|expected| expected.text()).collect();
        write!(f, "\", expected one of the following: {}.", expected.join(", "))
    }
}

pub(super) fn parse(text: &str) -> Result<Path, PathError> {
    let is_legacy = !(text == "$" || text.starts_with("$.") || text.starts_with("$["));
    let owned;
    let text = match is_legacy {
        _ if text == "." => return Ok(Path::root(true)),
        false => text,
        true => {
            owned = with_root(text);
            &owned
        }
    };
    let mut parser = Parser::of(text, false);
    if let Some(steps) = parser.steps()
        && parser.at_end()
    {
        return Ok(Path { steps, is_legacy });
    }
    // Once more, to find out what is wrong.
    let mut parser = Parser::of(text, true);
    let _ = parser.steps().is_some() && parser.at_end();
    parser.expected.sort();
    parser.expected.dedup();
    // A position within a character is one that no path reaches; it cannot be shown.
    let at = (0..=parser.farthest).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0);
    Err(PathError { path: text.to_owned(), at, expected: parser.expected, limit: parser.limit })
}

/// Reads a whole text as an expression that computes its result. `None` for a wrong one, and for a plain path.
pub(super) fn projection(text: &str) -> Option<Expression> {
    let read = |text: &str| {
        let mut parser = Parser { at: 0, ends_names_at_tilde: true, ..Parser::of(text, false) };
        parser
            .sum()
            .filter(|expression| parser.at_end() && (expression.steps().is_none() || text.starts_with('(')))
    };
    let rooted = if text.contains('$') { read(text) } else { None };
    rooted.or_else(|| read(&with_root(text)))
}

/// A legacy path as one with `$`.
fn with_root(text: &str) -> String {
    format!("{}{text}", if text.starts_with('.') { "$" } else { "$." })
}

/// Its functions return `None` where the text is wrong.
pub(super) struct Parser<'t> {
    pub source: &'t str,
    pub text: &'t [u8],
    pub at: usize,
    /// How deep expressions nest here.
    pub depth: usize,
    nested_steps: usize,
    deep_steps: usize,
    limit: Option<Limit>,
    /// Whether a `~` at the end of a name asks for keys.
    ends_names_at_tilde: bool,
    /// Whether it notes what could have stood where it stops.
    explains: bool,
    farthest: usize,
    expected: Vec<Expected>,
}

impl Parser<'_> {
    /// Reads from behind the `$`.
    fn of(text: &str, explains: bool) -> Parser<'_> {
        Parser {
            source: text,
            text: text.as_bytes(),
            at: 1,
            depth: 0,
            nested_steps: 0,
            deep_steps: 0,
            limit: None,
            ends_names_at_tilde: false,
            explains,
            farthest: 0,
            expected: Vec::new(),
        }
    }

    /// Notes what could have stood here.
    pub fn expect(&mut self, expected: Expected) {
        if !self.explains {
            return;
        }
        if self.at > self.farthest {
            self.farthest = self.at;
            self.expected.clear();
        }
        if self.at == self.farthest {
            self.expected.push(expected);
        }
    }

    pub fn wrong<T>(&mut self, expected: Expected) -> Option<T> {
        self.expect(expected);
        None
    }

    pub fn skip_blanks(&mut self) {
        while self.text.get(self.at) == Some(&b' ') {
            self.at += 1;
        }
    }

    pub fn takes(&mut self, word: &[u8]) -> bool {
        let is_next = self.text[self.at..].starts_with(word);
        if is_next {
            self.at += word.len();
        }
        is_next
    }

    fn at_end(&mut self) -> bool {
        self.skip_blanks();
        if self.at < self.text.len() {
            self.expect(Expected::End);
        }
        self.at == self.text.len()
    }

    pub fn steps(&mut self) -> Option<Vec<Step>> {
        let (mut steps, outer_steps) = (Vec::new(), self.nested_steps);
        loop {
            let before = self.at;
            if self.method().is_some() {
                (self.at, self.nested_steps) = (before, outer_steps);
                return Some(steps);
            }
            self.skip_blanks();
            let is_deep = self.takes(b"..");
            self.deep_steps += usize::from(is_deep);
            self.nested_steps += 1;
            if self.deep_steps > DEEP_STEPS_MAX || self.nested_steps > NESTED_STEPS_MAX {
                self.limit =
                    Some(if self.deep_steps > DEEP_STEPS_MAX { Limit::DeepSteps } else { Limit::Steps });
                return None;
            }
            if !is_deep {
                self.expect(Expected::Deep);
            }
            let has_dot = is_deep || self.takes(b".");
            self.skip_blanks();
            if self.takes(b"[") {
                let selector = self.list()?;
                self.skip_blanks();
                if !self.takes(b"]") {
                    return None;
                }
                steps.push(Step { is_deep, selector });
            } else if has_dot {
                steps.push(Step { is_deep, selector: self.name()? });
            } else {
                (self.at, self.nested_steps) = (before, outer_steps);
                return Some(steps);
            }
        }
    }

    fn name(&mut self) -> Option<Selector> {
        if self.takes(b"*") {
            return Some(Selector::All);
        }
        let rest = &self.text[self.at..];
        let len = rest.iter().take_while(|byte| is_in_name(**byte)).count();
        let len = len - usize::from(self.ends_names_at_tilde && rest[..len].ends_with(b"~"));
        if len == 0 {
            self.expect(Expected::Name);
            return self.wrong(Expected::All);
        }
        self.at += len;
        Some(Selector::Name(rest[..len].into()))
    }

    /// What is between brackets.
    fn list(&mut self) -> Option<Selector> {
        self.skip_blanks();
        let start = self.at;
        if let Some(slice) = self.slice() {
            return Some(slice);
        }
        self.at = start;
        self.expect(Expected::Slice);
        if let Some(first) = self.integer() {
            return self.more(first, Parser::integer, Some(Expected::Number)).map(Selector::Indexes);
        }
        self.expect(Expected::Number);
        if let Some(first) = self.string() {
            let mut names = self.more(first, Parser::string, None)?;
            return Some(match names.len() {
                1 => Selector::Name(names.remove(0)),
                _ => Selector::Names(names),
            });
        }
        self.expect(Expected::Strings);
        if self.takes(b"*") {
            return Some(Selector::All);
        }
        self.expect(Expected::All);
        if self.takes(b"?") {
            return self.nested(Parser::filter).map(Selector::Filter);
        }
        None
    }

    /// The rest of a list whose items `read` reads.
    fn more<T>(
        &mut self,
        first: T,
        read: fn(&mut Self) -> Option<T>,
        expected: Option<Expected>,
    ) -> Option<Vec<T>> {
        let mut items = vec![first];
        loop {
            let before = self.at;
            self.skip_blanks();
            if !self.takes(b",") {
                self.at = before;
                return Some(items);
            }
            self.skip_blanks();
            match read(self) {
                Some(item) => items.push(item),
                None => {
                    expected.into_iter().for_each(|expected| self.expect(expected));
                    return None;
                }
            }
        }
    }

    fn slice(&mut self) -> Option<Selector> {
        let start = self.integer();
        self.skip_blanks();
        if !self.takes(b":") {
            return None;
        }
        self.skip_blanks();
        let end = self.integer();
        if end.is_none() {
            self.expect(Expected::Number);
        }
        self.skip_blanks();
        let mut step = 1;
        if self.takes(b":") {
            self.skip_blanks();
            let start = self.at;
            match self.integer() {
                Some(number @ 1..) => step = number as usize,
                _ => {
                    self.at = start;
                    self.expect(Expected::PositiveNumber);
                }
            }
        }
        Some(Selector::Slice { start: start.unwrap_or(0), end: end.unwrap_or(i64::MAX), step })
    }

    /// An integer without leading zeros. One that is too large for any array counts as the largest.
    pub fn integer(&mut self) -> Option<i64> {
        let rest = &self.text[self.at..];
        let sign = usize::from(rest.first() == Some(&b'-'));
        let digits = rest[sign..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let len = match rest.get(sign) {
            Some(b'0') => sign + 1,
            _ if digits == 0 => return None,
            _ => sign + digits,
        };
        self.at += len;
        let bound = if sign == 0 { i64::MAX } else { i64::MIN };
        Some(if &rest[..len] == b"-0" { 0 } else { parse_i64(&rest[..len]).unwrap_or(bound) })
    }

    /// A string in either quotes. A backslash precedes a quote or another backslash, and nothing else.
    pub fn string(&mut self) -> Option<Box<[u8]>> {
        let quote = *self.text.get(self.at).filter(|byte| matches!(byte, b'"' | b'\''))?;
        let mut text = Vec::new();
        let mut rest = &self.text[self.at + 1..];
        loop {
            match rest {
                [b'\\', escaped @ (b'"' | b'\'' | b'\\'), after @ ..] => {
                    text.push(*escaped);
                    rest = after;
                }
                [byte, after @ ..] if *byte == quote => {
                    self.at = self.text.len() - after.len();
                    return Some(text.into());
                }
                [] | [b'\\', ..] => return None,
                [byte, after @ ..] => {
                    text.push(*byte);
                    rest = after;
                }
            }
        }
    }
}

/// Whether names without quotes contain this character.
fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric()
        || matches!(byte, b'#' | b'$' | b'%' | b'+' | b'-' | b'/' | b':' | b'^' | b'_' | b'`' | b'~')
}
