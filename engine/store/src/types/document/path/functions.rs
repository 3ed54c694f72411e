//! The functions of expressions: `length(@.a)`, or as a method `@.a.length()`. A call with the wrong arguments has no value.

use super::super::value::{Number, View};
use super::Step;
use super::expression::{Expression, Scope};
use super::operand::{Arithmetic, Operand};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Function {
    Abs,
    Append,
    Avg,
    Ceiling,
    Concat,
    Count,
    First,
    Floor,
    Index,
    Keys,
    Last,
    Length,
    Max,
    Min,
    Stddev,
    Sum,
    Value,
}

impl Expression {
    pub(super) fn call(name: &[u8], arguments: Vec<Expression>) -> Expression {
        let function = match name {
            b"abs" => Function::Abs,
            b"append" => Function::Append,
            b"avg" => Function::Avg,
            b"ceiling" => Function::Ceiling,
            b"concat" => Function::Concat,
            b"count" => Function::Count,
            b"first" => Function::First,
            b"floor" => Function::Floor,
            b"index" => Function::Index,
            b"keys" => Function::Keys,
            b"last" => Function::Last,
            b"length" => Function::Length,
            b"max" => Function::Max,
            b"min" => Function::Min,
            b"stddev" => Function::Stddev,
            b"sum" => Function::Sum,
            b"value" => Function::Value,
            _ => {
                return match <[Expression; 2]>::try_from(arguments) {
                    Ok([text, pattern]) if matches!(name, b"match" | b"search") => {
                        Expression::matches(text, pattern, name == b"match")
                    }
                    _ => Expression::Call(None, Vec::new()),
                };
            }
        };
        Expression::Call(Some(function), arguments)
    }

    /// The elements of an array, or the matches of a path that can have several.
    fn items<'a>(&'a self, scope: Scope<'_, 'a>) -> Option<Vec<Operand<'a>>> {
        if self.steps().is_none_or(|steps| steps.iter().all(Step::means_one)) {
            return Some(self.value(scope)?.elements(scope.budget)?.into_owned());
        }
        Some(self.elements_or_values(scope))
    }

    /// The elements if the expression has one array as its value, and otherwise its values.
    fn elements_or_values<'a>(&'a self, scope: Scope<'_, 'a>) -> Vec<Operand<'a>> {
        let values = self.values(scope);
        match &values[..] {
            [one] if let Some(elements) = one.elements(scope.budget) => elements.into_owned(),
            _ => values,
        }
    }
}

impl Function {
    pub fn call<'a>(self, arguments: &'a [Expression], scope: Scope<'_, 'a>) -> Option<Operand<'a>> {
        let integer = |len: usize| Operand::Number(Number::Int(len as i64));
        match (self, arguments) {
            (Function::Value, [one]) => one.value(scope),
            (Function::Length, [one]) => one.value(scope)?.len().map(integer),
            (Function::Count, [one]) => Some(integer(one.values(scope).len())),
            (Function::Abs | Function::Ceiling | Function::Floor, [one]) => {
                self.round(one.value(scope)?.number()?)
            }
            (Function::First, [one]) => one.items(scope)?.into_iter().next(),
            (Function::Last, [one]) => one.items(scope)?.pop(),
            (Function::Index, [array, index]) => {
                let (items, Number::Int(index)) = (array.items(scope)?, index.value(scope)?.number()?) else {
                    return None;
                };
                let index = if index < 0 { index + items.len() as i64 } else { index };
                items.into_iter().nth(usize::try_from(index).ok()?)
            }
            (Function::Avg | Function::Max | Function::Min | Function::Stddev | Function::Sum, [one]) => {
                let numbers: Option<Vec<f64>> =
                    one.items(scope)?.iter().map(|item| Some(item.number()?.to_f64())).collect();
                Operand::float(self.aggregate(&numbers?)?)
            }
            (Function::Append, [receiver, added]) => {
                let mut items = receiver.elements_or_values(scope);
                items.push(match added.steps().is_some_and(|steps| !steps.iter().all(Step::means_one)) {
                    true => Operand::List(Some(added.values(scope)).filter(|values| !values.is_empty())?),
                    false => added.value(scope)?,
                });
                Some(Operand::List(items))
            }
            (Function::Keys, [one]) => {
                let members = one.values(scope).into_iter().filter_map(|value| match value {
                    Operand::Container(value) if let View::Object(members) = value.view() => Some(members),
                    _ => None,
                });
                let keys = members
                    .flatten()
                    .map(|(key, _)| scope.budget.work(1).then(|| Operand::String(key.into())));
                keys.collect::<Option<_>>().map(Operand::List)
            }
            (Function::Concat, [_, ..]) => {
                let mut joined = Vec::new();
                for argument in arguments {
                    let Operand::String(text) = argument.value(scope)? else { return None };
                    scope.budget.work(text.len() / 16).then(|| joined.extend_from_slice(&text))?;
                }
                Some(Operand::String(joined.into()))
            }
            _ => None,
        }
    }

    fn round(self, number: Number) -> Option<Operand<'static>> {
        let float = number.to_f64();
        let whole = match (self, number) {
            (Function::Abs, _) if float.is_sign_negative() => {
                return Arithmetic::Multiply.apply(number, Number::Int(-1)).map(Operand::Number);
            }
            (Function::Ceiling, Number::Float(_)) => libm::ceil(float),
            (Function::Floor, Number::Float(_)) => libm::floor(float),
            _ => return Some(Operand::Number(number)),
        };
        Some(Operand::Number(if whole.abs() < i64::MAX as f64 {
            Number::Int(whole as i64)
        } else {
            Number::Float(whole)
        }))
    }

    /// `None` without numbers. The standard deviation is that of a population.
    fn aggregate(self, numbers: &[f64]) -> Option<f64> {
        let (len, each) = (numbers.len() as f64, numbers.iter().copied());
        let sum = each.clone().reduce(|sum, number| sum + number)?;
        match self {
            Function::Min => each.reduce(f64::min),
            Function::Max => each.reduce(f64::max),
            Function::Avg => Some(sum / len),
            Function::Stddev => Some(
                (each.map(|number| (number - sum / len) * (number - sum / len)).sum::<f64>() / len).sqrt(),
            ),
            _ => Some(sum),
        }
    }
}
