//! The expressions of filters and projections. One that has no value, such as a division by zero, is no error: it matches nothing.

use super::super::Document;
use super::super::value::{JsonValue, Number};
use super::functions::Function;
use super::operand::{Arithmetic, Comparison, Operand};
use super::pattern::{COMPILE_STEPS, Pattern};
use super::select::Selection;
use super::{Budget, Step};

#[derive(Debug)]
pub(super) enum Expression {
    Literal(Document),
    List(Vec<Expression>),
    /// From the value that is tested.
    Current(Vec<Step>),
    Root(Vec<Step>),
    Negative(Box<Expression>),
    /// Operators of equal precedence, from the left to the right.
    Calculate(Box<Expression>, Vec<(Arithmetic, Expression)>),
    /// A function that is unknown has no value.
    Call(Option<Function>, Vec<Expression>),
    Compare(Box<[Expression; 2]>, Comparison),
    /// A text, and a regular expression. `None` if that is invalid; then nothing matches.
    Matches(Box<Expression>, Option<Box<Pattern>>),
    /// The same with an expression that is computed, and whether it has to match the whole text.
    MatchesComputed(Box<[Expression; 2]>, bool),
    Not(Box<Expression>),
    All(Vec<Expression>),
    Any(Vec<Expression>),
}

/// What `@` and `$` stand for.
#[derive(Clone, Copy)]
pub(super) struct Scope<'s, 'a> {
    pub current: JsonValue<'a>,
    pub root: JsonValue<'a>,
    pub budget: &'s Budget,
}

impl Expression {
    pub fn matches(text: Expression, pattern: Expression, is_whole: bool) -> Expression {
        match &pattern {
            Expression::Literal(literal) if let Operand::String(pattern) = Operand::of(literal.value()) => {
                Expression::Matches(Box::new(text), Pattern::compile(&pattern, is_whole).map(Box::new))
            }
            _ => Expression::MatchesComputed(Box::new([text, pattern]), is_whole),
        }
    }

    /// Whether a condition holds, or another expression has a value.
    pub fn is_true(&self, scope: Scope<'_, '_>) -> bool {
        let budget = scope.budget;
        match self {
            _ if !budget.work(1) => false,
            Expression::Current(_) | Expression::Root(_) => {
                let mut exists = false;
                self.visit_matches(scope, &mut |_, _| {
                    exists = true;
                    false
                });
                exists
            }
            Expression::Compare(both, comparison) => {
                comparison.holds(both[0].value(scope).as_ref(), both[1].value(scope).as_ref(), budget)
            }
            Expression::Matches(text, pattern) => match (text.value(scope), pattern) {
                (Some(Operand::String(text)), Some(pattern)) => pattern.matches(&text, budget),
                _ => false,
            },
            Expression::MatchesComputed(both, is_whole) => match (both[0].value(scope), both[1].value(scope))
            {
                (Some(Operand::String(text)), Some(Operand::String(pattern))) => {
                    budget.work(COMPILE_STEPS + pattern.len())
                        && Pattern::compile(&pattern, *is_whole)
                            .is_some_and(|pattern| pattern.matches(&text, budget))
                }
                _ => false,
            },
            Expression::Not(condition) => !condition.is_true(scope),
            Expression::All(conditions) => conditions.iter().all(|condition| condition.is_true(scope)),
            Expression::Any(conditions) => conditions.iter().any(|condition| condition.is_true(scope)),
            _ => self.value(scope).is_some(),
        }
    }

    /// A path has a value if it has exactly one match.
    pub fn value<'a>(&'a self, scope: Scope<'_, 'a>) -> Option<Operand<'a>> {
        let number = |expression: &Expression| expression.value(scope)?.number();
        match self {
            _ if !scope.budget.work(1) => None,
            Expression::Literal(literal) => Some(Operand::of(literal.value())),
            Expression::List(elements) => {
                elements.iter().map(|element| element.value(scope)).collect::<Option<_>>().map(Operand::List)
            }
            Expression::Current(_) | Expression::Root(_) => {
                let (mut found, mut len) = (None, 0);
                self.visit_matches(scope, &mut |_, value| {
                    found = Some(value);
                    len += 1;
                    len < 2
                });
                found
                    .filter(|found| len == 1 && scope.budget.work(found.stored_bytes() / 256))
                    .map(Operand::of)
            }
            Expression::Negative(inner) => {
                Arithmetic::Multiply.apply(number(inner)?, Number::Int(-1)).map(Operand::Number)
            }
            Expression::Calculate(first, rest) => {
                let apply =
                    |result, (operator, next): &(Arithmetic, _)| operator.apply(result, number(next)?);
                rest.iter().try_fold(number(first)?, apply).map(Operand::Number)
            }
            Expression::Call(function, arguments) => function.as_ref()?.call(arguments, scope),
            _ => Some(Operand::Bool(self.is_true(scope))),
        }
    }

    /// All matches of a path, the elements of a computed array, or the one value of another expression.
    pub fn values<'a>(&'a self, scope: Scope<'_, 'a>) -> Vec<Operand<'a>> {
        if self.steps().is_none() {
            return match self.value(scope) {
                Some(Operand::List(elements)) => elements,
                other => other.into_iter().collect(),
            };
        }
        let mut values = Vec::new();
        self.visit_matches(scope, &mut |_, value| {
            values.push(Operand::of(value));
            scope.budget.work(value.stored_bytes() / 256)
        });
        values
    }

    /// The steps, if this is a path.
    pub fn steps(&self) -> Option<&[Step]> {
        match self {
            Expression::Current(steps) | Expression::Root(steps) => Some(steps),
            _ => None,
        }
    }

    fn visit_matches<'a>(&self, scope: Scope<'_, 'a>, visit: &mut dyn FnMut(&[u32], JsonValue<'a>) -> bool) {
        let Scope { current, root, budget } = scope;
        let from = if matches!(self, Expression::Current(_)) { current } else { root };
        Selection { root, location: Vec::new(), visit, budget }
            .select(from, self.steps().unwrap_or_default());
    }
}
