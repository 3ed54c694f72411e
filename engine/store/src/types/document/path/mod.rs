//! JSONPath as RedisJSON has it, and its legacy paths without `$`.
//!
//! ```text
//! path     := "$" step*                           a legacy path has no "$", and may omit its first dot
//! step     := ["." | ".."] selector               ".." selects in all values below, too
//! selector := name | "*" | "[" list "]"           a name needs a dot
//! list     := string ("," string)* | int ("," int)* | [int] ":" [int] [":" [step]] | "*" | "?" filter
//! filter   := and ("||" and)*      and := one ("&&" one)*      one := "!" one | sum [comparison sum]
//! sum      := product (("+" | "-") product)*                   product := signed (("*" | "/" | "%") signed)*
//! signed   := "-" signed | term "~" | term ("." name "(" sums ")")*
//! term     := literal | "[" sums "]" | "@" step* | "$" step* | name "(" sums ")" | "(" filter ")"
//! ```
//! A projection is a `sum` in place of a path.
//!
//! `parse.rs` and `parse_expression.rs` read it, and `select.rs` finds what it means. `expression.rs`, `operand.rs`, `functions.rs`
//! and `pattern.rs` compute, and `cost.rs` has the limits.

mod cost;
mod expression;
mod functions;
mod operand;
mod parse;
mod parse_expression;
mod pattern;
mod select;

use super::value::JsonValue;
use crate::budget::Budget;
pub use cost::Cost;
use expression::Expression;
pub use parse::PathError;

/// An expression that computes values from a document, such as `$.price * 2` or `$.items.length()`.
#[derive(Debug)]
pub struct Projection(Expression);

impl Projection {
    /// Whether a text that is a valid [`Path`] may be meant as a projection: names can end with `~`, and begin with `-`.
    pub fn is_possible(text: &str) -> bool {
        text.ends_with('~') || text.starts_with('-') && (text.contains("$.") || text.contains("$["))
    }

    pub fn parse(text: &str) -> Option<Projection> {
        parse::projection(text).map(Projection)
    }
}

/// A path that was read. It finds values without making text or copies.
#[derive(Debug)]
pub struct Path {
    steps: Vec<Step>,
    /// Whether it is a legacy path, which means one value.
    pub is_legacy: bool,
}

#[derive(Debug)]
struct Step {
    /// Whether the step selects in the value and in all values below it.
    is_deep: bool,
    selector: Selector,
}

impl Step {
    /// Whether it has one match at most.
    fn means_one(&self) -> bool {
        !self.is_deep
            && match &self.selector {
                Selector::Name(_) => true,
                Selector::Indexes(indexes) => indexes.len() == 1,
                _ => false,
            }
    }
}

#[derive(Debug)]
enum Selector {
    Name(Box<[u8]>),
    Names(Vec<Box<[u8]>>),
    /// Negative ones count from the end.
    Indexes(Vec<i64>),
    Slice {
        start: i64,
        end: i64,
        step: usize,
    },
    All,
    Filter(Expression),
}

/// What a path leads to that does not exist yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Missing<'p> {
    /// A member of the object that the rest of the path means.
    Member(&'p [u8]),
    /// An element of an array.
    Element,
    /// The path may mean several places.
    Several,
}

/// The places that a path means, one after the other.
#[derive(Default, Debug)]
pub struct Locations {
    numbers: Vec<u32>,
    ends: Vec<usize>,
}

impl Locations {
    pub fn push(&mut self, location: &[u32]) {
        self.numbers.extend_from_slice(location);
        self.ends.push(self.numbers.len());
    }

    pub fn len(&self) -> usize {
        self.ends.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub fn get(&self, index: usize) -> &[u32] {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.numbers[start..self.ends[index]]
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &[u32]> {
        (0..self.len()).map(|index| self.get(index))
    }
}

impl Path {
    /// The root of a document.
    pub fn root(is_legacy: bool) -> Path {
        Path { steps: Vec::new(), is_legacy }
    }

    /// `$[*]`.
    pub fn children() -> Path {
        Path { steps: vec![Step { is_deep: false, selector: Selector::All }], is_legacy: false }
    }

    pub fn parse(text: &str) -> Result<Path, PathError> {
        parse::parse(text)
    }

    pub fn is_root(&self) -> bool {
        self.steps.is_empty()
    }

    /// The first value that the path means.
    #[inline]
    pub fn first<'a>(&self, root: JsonValue<'a>) -> Option<JsonValue<'a>> {
        let mut value = root;
        for step in &self.steps {
            match &step.selector {
                Selector::Name(name) if !step.is_deep => value = value.member(name)?.1,
                _ => {
                    let mut first = None;
                    self.for_each(root, &mut |_, value| {
                        first = Some(value);
                        false
                    });
                    return first;
                }
            }
        }
        Some(value)
    }

    /// Calls `visit` with the place and the value of each match until it returns false.
    pub fn for_each<'a>(&self, root: JsonValue<'a>, visit: &mut dyn FnMut(&[u32], JsonValue<'a>) -> bool) {
        select::Selection { root, location: Vec::new(), visit, budget: &Budget::unlimited() }
            .select(root, &self.steps);
    }

    pub fn locations(&self, root: JsonValue<'_>) -> Locations {
        let mut found = Locations::default();
        self.for_each(root, &mut |location, _| {
            found.push(location);
            true
        });
        found
    }

    /// What is missing where the path means nothing.
    pub fn missing(&self) -> Missing<'_> {
        match self.steps.last() {
            _ if !self.steps.iter().all(Step::means_one) => Missing::Several,
            Some(Step { selector: Selector::Name(name), .. }) => Missing::Member(name),
            _ => Missing::Element,
        }
    }

    /// The place of the value around the one that the path means.
    pub fn parent_location(&self, root: JsonValue<'_>) -> Option<Vec<u32>> {
        let (_, parent) = self.steps.split_last()?;
        let mut found = None;
        let visit = &mut |location: &[u32], _| {
            found = Some(location.to_vec());
            false
        };
        select::Selection { root, location: Vec::new(), visit, budget: &Budget::unlimited() }
            .select(root, parent);
        found
    }
}
