//! The expressions of VSIM's FILTER, such as `.year > 1980 and .genre in ["drama", "comedy"]`.
//!
//! An expression becomes a list of steps for a stack (`parse.rs`), because nothing limits how deep it is nested. For
//! each element the steps run on its attributes, a JSON object whose members `attributes.rs` finds.
//!
//! As in Redis, an element without one of the members is never accepted, whatever the expression says of it. A text
//! is compared with a number as the number that it spells, or as zero.

mod attributes;
mod parse;

use std::borrow::Cow;
use std::collections::BTreeMap;

use memchr::memmem;
use squall_dataset::arguments::float::parse_float;

/// An expression, ready to be evaluated.
pub(super) struct Filter {
    steps: Vec<Step>,
    /// The names of the members that it reads, with their indices.
    names: BTreeMap<Vec<u8>, usize>,
}

enum Step {
    Value(Value<'static>),
    /// The member with this index.
    Member(usize),
    Operator(Operator),
}

#[derive(Clone, PartialEq, Debug)]
enum Value<'a> {
    Null,
    Number(f64),
    Text(Cow<'a, [u8]>),
    Array(Vec<Value<'a>>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Operator {
    Not,
    Power,
    Times,
    Over,
    Modulo,
    Plus,
    Minus,
    Equal,
    Different,
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
    In,
    And,
    Or,
}

/// A value on the stack.
#[derive(Clone, Copy)]
enum Operand<'v> {
    Null,
    Number(f64),
    Text(&'v [u8]),
    Array(&'v [Value<'v>]),
}

impl Filter {
    /// Whether the expression is true for these attributes.
    pub fn accepts(&self, attributes: &[u8]) -> bool {
        let Some(members) = attributes::members(attributes, &self.names) else { return false };
        let mut stack: Vec<Operand<'_>> = Vec::new();
        for step in &self.steps {
            let operand = match step {
                Step::Value(value) => value.operand(),
                Step::Member(index) => members[*index].operand(),
                Step::Operator(operator) => {
                    let last = stack.pop().expect("the parser counted the operands");
                    match operator {
                        Operator::Not => truth(!last.is_true()),
                        _ => {
                            let first = stack.pop().expect("the parser counted the operands");
                            operator.apply(first, last)
                        }
                    }
                }
            };
            stack.push(operand);
        }
        stack.pop().is_some_and(Operand::is_true)
    }
}

impl Operator {
    fn apply<'v>(self, one: Operand<'v>, other: Operand<'v>) -> Operand<'v> {
        let (a, b) = (one.to_number(), other.to_number());
        match self {
            Operator::Power => Operand::Number(libm::pow(a, b)),
            Operator::Times => Operand::Number(a * b),
            Operator::Over => Operand::Number(a / b),
            Operator::Modulo => Operand::Number(a % b),
            Operator::Plus => Operand::Number(a + b),
            Operator::Minus => Operand::Number(a - b),
            Operator::Equal => truth(one.equals(other)),
            Operator::Different => truth(!one.equals(other)),
            Operator::Greater => truth(a > b),
            Operator::GreaterOrEqual => truth(a >= b),
            Operator::Less => truth(a < b),
            Operator::LessOrEqual => truth(a <= b),
            Operator::In => truth(one.is_in(other)),
            Operator::And => truth(one.is_true() && other.is_true()),
            Operator::Or => truth(one.is_true() || other.is_true()),
            Operator::Not => unreachable!("it has one operand"),
        }
    }
}

impl Value<'_> {
    fn operand(&self) -> Operand<'_> {
        match self {
            Value::Null => Operand::Null,
            Value::Number(number) => Operand::Number(*number),
            Value::Text(text) => Operand::Text(text),
            Value::Array(values) => Operand::Array(values),
        }
    }
}

impl Operand<'_> {
    fn is_true(self) -> bool {
        match self {
            Operand::Null => false,
            Operand::Number(number) => number != 0.0,
            Operand::Text(text) => !text.is_empty(),
            Operand::Array(_) => true,
        }
    }

    fn to_number(self) -> f64 {
        match self {
            Operand::Number(number) => number,
            Operand::Text(text) => parse_float(text.trim_ascii_start()).unwrap_or(0.0),
            Operand::Null | Operand::Array(_) => 0.0,
        }
    }

    fn equals(self, other: Operand<'_>) -> bool {
        match (self, other) {
            (Operand::Text(one), Operand::Text(other)) => one == other,
            (Operand::Null, other) | (other, Operand::Null) => matches!(other, Operand::Null),
            _ => self.to_number() == other.to_number(),
        }
    }

    fn is_in(self, other: Operand<'_>) -> bool {
        match (self, other) {
            (_, Operand::Array(values)) => values.iter().any(|value| self.equals(value.operand())),
            (Operand::Text(part), Operand::Text(text)) => memmem::find(text, part).is_some(),
            _ => false,
        }
    }
}

fn truth<'v>(is_true: bool) -> Operand<'v> {
    Operand::Number(if is_true { 1.0 } else { 0.0 })
}
