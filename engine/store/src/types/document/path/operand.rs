//! The values that expressions compute with, and the operators on them.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::super::builder::Builder;
use super::super::packed;
use super::super::value::{JsonValue, Number, View};
use super::Budget;

#[derive(Clone)]
pub(super) enum Operand<'a> {
    Null,
    Bool(bool),
    Number(Number),
    String(Cow<'a, [u8]>),
    /// An array or object of a document.
    Container(JsonValue<'a>),
    /// An array that was computed.
    List(Vec<Operand<'a>>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Comparison {
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    In,
    NotIn,
    SubsetOf,
    AnyOf,
    NoneOf,
    Size,
    Empty,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

impl<'a> Operand<'a> {
    #[inline]
    pub fn of(value: JsonValue<'a>) -> Operand<'a> {
        match value.view() {
            View::Null => Operand::Null,
            View::Bool(value) => Operand::Bool(value),
            View::Number(number) => Operand::Number(number),
            View::String(text) => Operand::String(text.into()),
            View::Array(_) | View::Object(_) => Operand::Container(value),
        }
    }

    /// `None` if the number is not finite.
    pub fn float(number: f64) -> Option<Operand<'a>> {
        number.is_finite().then_some(Operand::Number(Number::Float(number)))
    }

    pub fn number(&self) -> Option<Number> {
        if let Operand::Number(number) = self { Some(*number) } else { None }
    }

    /// The elements of an array.
    pub fn elements(&self, budget: &Budget) -> Option<Cow<'_, [Operand<'a>]>> {
        match self {
            Operand::List(elements) => Some(elements.into()),
            Operand::Container(value) if let View::Array(elements) = value.view() => budget
                .work(elements.len())
                .then(|| elements.map(|(_, element)| Operand::of(element)).collect()),
            _ => None,
        }
    }

    /// The number of characters, elements or members.
    pub fn len(&self) -> Option<usize> {
        match self {
            Operand::String(text) => Some(String::from_utf8_lossy(text).chars().count()),
            Operand::Container(value) => Some(value.children().len()),
            Operand::List(elements) => Some(elements.len()),
            _ => None,
        }
    }

    /// Numbers are equal by value, and the order of members does not matter.
    fn equals(&self, other: &Operand<'_>, budget: &Budget) -> bool {
        match (self, other) {
            _ if !budget.work(1) => false,
            (Operand::Null, Operand::Null) => true,
            (Operand::Container(one), Operand::Container(other))
                if let (View::Object(members), View::Object(others)) = (one.view(), other.view()) =>
            {
                let equals = |((key, member), (other_key, beside)): ((_, _), (_, _))| {
                    let found = if key == other_key {
                        Some(beside)
                    } else {
                        other.member(key).map(|(_, found)| found)
                    };
                    found.is_some_and(|found| Operand::of(member).equals(&Operand::of(found), budget))
                };
                members.len() == others.len() && members.zip(others).all(equals)
            }
            (Operand::Container(_) | Operand::List(_), Operand::Container(_) | Operand::List(_)) => {
                let (Some(one), Some(other)) = (self.elements(budget), other.elements(budget)) else {
                    return false;
                };
                one.len() == other.len()
                    && one.iter().zip(&*other).all(|(one, other)| one.equals(other, budget))
            }
            (Operand::String(one), Operand::String(other)) => {
                one.len() == other.len() && budget.work(one.len() / 256) && one == other
            }
            _ => self.order(other) == Some(Ordering::Equal),
        }
    }

    fn order(&self, other: &Operand<'_>) -> Option<Ordering> {
        match (self, other) {
            (Operand::Number(one), Operand::Number(other)) => one.compare(*other),
            (Operand::String(one), Operand::String(other)) => Some(one[..].cmp(other)),
            (Operand::Bool(one), Operand::Bool(other)) => Some(one.cmp(other)),
            _ => None,
        }
    }

    /// About how much memory a copy takes.
    pub fn stored_bytes(&self) -> usize {
        match self {
            Operand::String(text) => text.len(),
            Operand::Container(value) => value.stored_bytes(),
            Operand::List(elements) => elements.iter().map(Operand::stored_bytes).sum(),
            _ => size_of::<Number>(),
        }
    }

    pub fn build(&self, builder: &mut Builder) {
        match self {
            Operand::Null => builder.literal(packed::NULL),
            Operand::Bool(value) => builder.literal(if *value { packed::TRUE } else { packed::FALSE }),
            Operand::Number(number) => builder.number(*number),
            Operand::String(text) => builder.string(text),
            Operand::Container(value) => builder.value(*value),
            Operand::List(elements) => {
                builder.open(false);
                elements.iter().for_each(|element| element.build(builder));
                builder.close();
            }
        }
    }
}

impl Comparison {
    /// `None` stands for a missing value, of which only the negated comparisons are true.
    pub fn holds(self, one: Option<&Operand<'_>>, other: Option<&Operand<'_>>, budget: &Budget) -> bool {
        let (Some(one), Some(other)) = (one, other) else {
            return matches!(self, Comparison::Unequal | Comparison::NotIn | Comparison::NoneOf);
        };
        let has = |set: &[Operand<'_>], wanted: &Operand<'_>| {
            set.iter().take_while(|_| budget.work(0)).any(|element| element.equals(wanted, budget))
        };
        let sets = || one.elements(budget).zip(other.elements(budget));
        match self {
            Comparison::Equal => one.equals(other, budget),
            Comparison::Unequal => !one.equals(other, budget),
            Comparison::Less => one.order(other).is_some_and(Ordering::is_lt),
            Comparison::LessOrEqual => one.order(other).is_some_and(Ordering::is_le),
            Comparison::Greater => one.order(other).is_some_and(Ordering::is_gt),
            Comparison::GreaterOrEqual => one.order(other).is_some_and(Ordering::is_ge),
            Comparison::In => other.elements(budget).is_some_and(|set| has(&set, one)),
            Comparison::NotIn => !Comparison::In.holds(Some(one), Some(other), budget),
            Comparison::SubsetOf => sets().is_some_and(|(one, set)| one.iter().all(|each| has(&set, each))),
            Comparison::AnyOf => sets().is_some_and(|(one, set)| one.iter().any(|each| has(&set, each))),
            Comparison::NoneOf => !Comparison::AnyOf.holds(Some(one), Some(other), budget),
            Comparison::Size => {
                one.len().zip(other.number()).is_some_and(|(len, size)| len as f64 == size.to_f64())
            }
            Comparison::Empty => {
                matches!((one.len(), other), (Some(len), Operand::Bool(is_empty)) if (len == 0) == *is_empty)
            }
        }
    }
}

impl Arithmetic {
    /// Integers stay integers if the result fits, except in a division. `None` if the result is not finite.
    pub fn apply(self, one: Number, other: Number) -> Option<Number> {
        let exact = match (self, one, other) {
            (Arithmetic::Add, Number::Int(one), Number::Int(other)) => one.checked_add(other),
            (Arithmetic::Subtract, Number::Int(one), Number::Int(other)) => one.checked_sub(other),
            (Arithmetic::Multiply, Number::Int(one), Number::Int(other)) => one.checked_mul(other),
            (Arithmetic::Remainder, Number::Int(one), Number::Int(other)) => one.checked_rem(other),
            _ => None,
        };
        let (one, other) = (one.to_f64(), other.to_f64());
        let float = match self {
            Arithmetic::Add => one + other,
            Arithmetic::Subtract => one - other,
            Arithmetic::Multiply => one * other,
            Arithmetic::Divide => one / other,
            Arithmetic::Remainder => one % other,
        };
        exact.map(Number::Int).or(float.is_finite().then_some(Number::Float(float)))
    }
}
