//! The conditions of `[?(…)]`.

use std::cmp::Ordering;

use regex_lite::{Regex, RegexBuilder};

use super::super::value::{JsonValue, Number, View};
use super::select::Selection;
use super::{Budget, Step};

/// The size of a compiled regular expression, at most.
const REGEX_BYTES_MAX: usize = 64 * 1024;
/// The work of compiling a short one.
const COMPILE_STEPS: usize = 100;

#[derive(Debug)]
pub(super) enum Filter {
    /// Whether the term means anything.
    Exists(Term),
    Compare(Term, Operator, Term),
    /// Whether the text contains a match.
    Matches(Term, Pattern),
    All(Vec<Filter>),
    Any(Vec<Filter>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Operator {
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Debug)]
pub(super) enum Term {
    Null,
    Bool(bool),
    Number(Number),
    String(Box<[u8]>),
    /// From the value that is tested.
    Current(Vec<Step>),
    Root(Vec<Step>),
}

#[derive(Debug)]
pub(super) enum Pattern {
    /// `None` if it is invalid; then nothing matches.
    Regex(Option<Box<Compiled>>),
    /// The expression is in the document.
    Term(Term),
}

#[derive(Debug)]
pub(super) struct Compiled {
    regex: Regex,
    /// The work for each byte of a text grows with the size of the expression.
    steps_per_byte: usize,
}

/// What a term means. Containers are equal or not, and have no order.
#[derive(Clone, Copy)]
enum Operand<'a> {
    Null,
    Bool(bool),
    Number(Number),
    String(&'a [u8]),
    Container(JsonValue<'a>),
}

impl Filter {
    pub fn accepts(&self, value: JsonValue<'_>, root: JsonValue<'_>, budget: &Budget) -> bool {
        match self {
            _ if !budget.spend(1) => false,
            Filter::Exists(term) => term.exists(value, root, budget),
            Filter::Compare(one, operator, other) => {
                operator.holds(one.operand(value, root, budget), other.operand(value, root, budget))
            }
            Filter::Matches(term, pattern) => match term.operand(value, root, budget) {
                Some(Operand::String(text)) => pattern.matches(text, value, root, budget),
                _ => false,
            },
            Filter::All(filters) => filters.iter().all(|filter| filter.accepts(value, root, budget)),
            Filter::Any(filters) => filters.iter().any(|filter| filter.accepts(value, root, budget)),
        }
    }
}

impl Operator {
    fn holds(self, one: Option<Operand<'_>>, other: Option<Operand<'_>>) -> bool {
        let order = match (one, other) {
            (Some(Operand::Number(one)), Some(Operand::Number(other))) => one.compare(other),
            (Some(Operand::String(one)), Some(Operand::String(other))) => Some(one.cmp(other)),
            (Some(Operand::Bool(one)), Some(Operand::Bool(other))) => Some(one.cmp(&other)),
            (Some(Operand::Null), Some(Operand::Null)) => return self == Operator::Equal,
            (Some(Operand::Container(one)), Some(Operand::Container(other))) => {
                return match self {
                    Operator::Equal => one == other,
                    Operator::Unequal => one != other,
                    _ => false,
                };
            }
            _ => None,
        };
        match self {
            Operator::Equal => order == Some(Ordering::Equal),
            Operator::Unequal => order != Some(Ordering::Equal),
            Operator::Less => order == Some(Ordering::Less),
            Operator::LessOrEqual => matches!(order, Some(Ordering::Less | Ordering::Equal)),
            Operator::Greater => order == Some(Ordering::Greater),
            Operator::GreaterOrEqual => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
        }
    }
}

impl Term {
    fn exists(&self, value: JsonValue<'_>, root: JsonValue<'_>, budget: &Budget) -> bool {
        let (from, steps) = match self {
            Term::Current(steps) => (value, steps),
            Term::Root(steps) => (root, steps),
            _ => return true,
        };
        let mut exists = false;
        let visit = &mut |_: &[u32], _| {
            exists = true;
            false
        };
        Selection { root, location: Vec::new(), visit, budget }.select(from, steps);
        exists
    }

    /// `None` if a path means no value, or several.
    fn operand<'a>(
        &'a self,
        value: JsonValue<'a>,
        root: JsonValue<'a>,
        budget: &Budget,
    ) -> Option<Operand<'a>> {
        let (from, steps) = match self {
            Term::Null => return Some(Operand::Null),
            Term::Bool(value) => return Some(Operand::Bool(*value)),
            Term::Number(number) => return Some(Operand::Number(*number)),
            Term::String(text) => return Some(Operand::String(text)),
            Term::Current(steps) => (value, steps),
            Term::Root(steps) => (root, steps),
        };
        let (mut found, mut len) = (None, 0);
        let visit = &mut |_: &[u32], value| {
            found = Some(value);
            len += 1;
            len < 2
        };
        Selection { root, location: Vec::new(), visit, budget }.select(from, steps);
        let found: JsonValue<'a> =
            found.filter(|found| len == 1 && budget.spend(found.stored_bytes() / 256))?;
        Some(match found.view() {
            View::Null => Operand::Null,
            View::Bool(value) => Operand::Bool(value),
            View::Number(number) => Operand::Number(number),
            View::String(text) => Operand::String(text),
            View::Array(_) | View::Object(_) => Operand::Container(found),
        })
    }
}

impl Pattern {
    pub fn of(term: Term) -> Pattern {
        match &term {
            Term::String(pattern) => Pattern::Regex(compile(pattern).map(Box::new)),
            _ => Pattern::Term(term),
        }
    }

    fn matches(&self, text: &[u8], value: JsonValue<'_>, root: JsonValue<'_>, budget: &Budget) -> bool {
        let Ok(text) = std::str::from_utf8(text) else { return false };
        let is_match = |compiled: &Compiled| {
            budget.spend(text.len() * compiled.steps_per_byte) && compiled.regex.is_match(text)
        };
        match self {
            Pattern::Regex(regex) => regex.as_deref().is_some_and(is_match),
            Pattern::Term(term) => match term.operand(value, root, budget) {
                Some(Operand::String(pattern)) => {
                    budget.spend(COMPILE_STEPS + pattern.len())
                        && compile(pattern).as_ref().is_some_and(is_match)
                }
                _ => false,
            },
        }
    }
}

fn compile(pattern: &[u8]) -> Option<Compiled> {
    let pattern = std::str::from_utf8(pattern).ok()?;
    // The library tells the size only by refusing it.
    [REGEX_BYTES_MAX / 64, REGEX_BYTES_MAX / 16, REGEX_BYTES_MAX / 4, REGEX_BYTES_MAX].into_iter().find_map(
        |bytes| {
            let regex = RegexBuilder::new(pattern).size_limit(bytes).build().ok()?;
            Some(Compiled { regex, steps_per_byte: bytes / 1024 })
        },
    )
}
