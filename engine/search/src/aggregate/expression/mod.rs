//! Expressions of APPLY and FILTER: `@price * 1.2 > 10 && startswith(@name, "a")`.
//!
//! `parser.rs` reads them; `text.rs`, `numbers.rs` and `time.rs` have the functions.

mod calendar;
mod functions;
mod numbers;
mod parser;
mod strftime;
mod strptime;
mod text;
mod time;

use std::cmp::Ordering;

use squall_store::budget::Budget;

use crate::error::{Result, SearchError};
use crate::meter::Meter;
use crate::value::Value;
use functions::Function;

/// The property that `matched_terms()` reads. No user can write its name, and no reply shows it.
pub(super) const MATCHED_TERMS: &[u8] = b"\0terms";

/// An expression and the properties that it reads.
#[derive(Clone, Debug)]
pub struct Expression {
    root: Term,
    pub properties: Vec<Vec<u8>>,
}

#[derive(Clone, Debug)]
enum Term {
    Literal(Value),
    /// By its place in `properties`.
    Property(usize),
    Not(Box<Term>),
    Binary(Operator, Box<Term>, Box<Term>),
    Call(&'static Function, Vec<Term>),
    Exists(Box<Term>),
    Case(Box<[Term; 3]>),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Operator {
    Or,
    And,
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Power,
}

/// What an expression is computed with.
struct Scope<'s> {
    value_of: &'s dyn Fn(usize) -> Value,
    meter: &'s Meter<'s>,
}

impl Scope<'_> {
    fn value(&self, place: usize) -> Value {
        self.copied((self.value_of)(place))
    }

    /// Counts the work of making a value.
    #[inline]
    fn copied(&self, value: Value) -> Value {
        self.meter.spend(value.size() / 64);
        value
    }
}

impl Expression {
    /// `value_of` gives the value of a property by its place.
    pub fn evaluate(&self, value_of: &dyn Fn(usize) -> Value, meter: &Meter<'_>) -> Result<Value> {
        self.value(&self.root, &Scope { value_of, meter })
    }

    /// Whether it is true as a condition on a document. A part that cannot be computed, such as a comparison with a missing
    /// field, is false.
    pub fn holds(&self, value_of: &dyn Fn(usize) -> Value) -> bool {
        // The same on every server, so that all index the same documents.
        const BYTES_MAX: usize = 1 << 30;
        let meter = &Meter::new(0, &|| {}).with_budget(Budget::new(BYTES_MAX, 0));
        self.term_holds(&self.root, &Scope { value_of, meter })
    }

    fn term_holds(&self, term: &Term, scope: &Scope<'_>) -> bool {
        let holds = |term| self.term_holds(term, scope);
        match term {
            Term::Binary(Operator::And, one, other) => holds(one) && holds(other),
            Term::Binary(Operator::Or, one, other) => holds(one) || holds(other),
            Term::Not(inner) => !holds(inner),
            _ => self.value(term, scope).is_ok_and(|value| value.is_true()),
        }
    }

    fn value(&self, term: &Term, scope: &Scope<'_>) -> Result<Value> {
        scope.meter.spend(2);
        Ok(match term {
            Term::Literal(value) => scope.copied(value.clone()),
            Term::Property(place) => match scope.value(*place) {
                Value::Missing => {
                    let name = &self.properties[*place];
                    return Err(SearchError::about(
                        "",
                        name,
                        ": has no value, consider using EXISTS if applicable",
                    ));
                }
                value => value,
            },
            Term::Not(inner) => Value::boolean(!self.value(inner, scope)?.is_true()),
            Term::Exists(inner) => match &**inner {
                Term::Property(place) => Value::boolean(!scope.value(*place).is_absent()),
                other => Value::boolean(!self.value(other, scope)?.is_absent()),
            },
            Term::Case(parts) => {
                let [condition, one, other] = &**parts;
                let chosen = if self.value(condition, scope)?.is_true() { one } else { other };
                self.value(chosen, scope)?
            }
            Term::Binary(Operator::And, one, other) => {
                Value::boolean(self.value(one, scope)?.is_true() && self.value(other, scope)?.is_true())
            }
            Term::Binary(Operator::Or, one, other) => {
                Value::boolean(self.value(one, scope)?.is_true() || self.value(other, scope)?.is_true())
            }
            Term::Binary(operator, one, other) => {
                operator.apply(&self.value(one, scope)?, &self.value(other, scope)?)?
            }
            Term::Call(function, arguments) => {
                let (mut values, mut bytes) = (Vec::with_capacity(arguments.len()), 0);
                for argument in arguments {
                    let value = self.value(argument, scope)?.into_plain();
                    bytes += value.size();
                    scope.meter.budget.spend_bytes(value.size())?;
                    values.push(value);
                }
                let result = (function.call)(&values)?;
                scope.meter.budget.add_bytes(bytes);
                scope.copied(result)
            }
        })
    }
}

impl Operator {
    fn apply(self, one: &Value, other: &Value) -> Result<Value> {
        // `None` if one is not a number (NaN).
        let order = || match (one.plain(), other.plain()) {
            (Value::Number(one), Value::Number(other)) => Ok(one.partial_cmp(other)),
            (Value::Number(_), Value::Text(text)) | (Value::Text(text), Value::Number(_))
                if crate::arguments::parse_float(text).is_none() =>
            {
                Err(SearchError::about("Error converting string '", text, "' to number"))
            }
            _ => Ok(Some(one.compare(other))),
        };
        let are_equal = || order() == Ok(Some(Ordering::Equal));
        Ok(match self {
            Operator::Equal => Value::boolean(are_equal()),
            Operator::Unequal => Value::boolean(!are_equal()),
            Operator::Less => Value::boolean(order()?.is_some_and(Ordering::is_lt)),
            Operator::LessOrEqual => Value::boolean(order()?.is_some_and(Ordering::is_le)),
            Operator::Greater => Value::boolean(order()?.is_some_and(Ordering::is_gt)),
            Operator::GreaterOrEqual => Value::boolean(order()?.is_some_and(Ordering::is_ge)),
            _ => {
                let error = || SearchError::new("Could not convert value to a number");
                let (one, other) = (one.number().ok_or_else(error)?, other.number().ok_or_else(error)?);
                Value::Number(self.calculate(one, other))
            }
        })
    }

    fn calculate(self, one: f64, other: f64) -> f64 {
        match self {
            Operator::Add => one + other,
            Operator::Subtract => one - other,
            Operator::Multiply => one * other,
            // As in RediSearch, a division by zero is no number.
            Operator::Divide if other == 0.0 => f64::NAN,
            Operator::Divide => one / other,
            Operator::Remainder if other.trunc() == 0.0 => f64::NAN,
            Operator::Remainder => one.trunc() % other.trunc() + 0.0,
            Operator::Power => libm::pow(one, other),
            _ => f64::NAN,
        }
    }
}
