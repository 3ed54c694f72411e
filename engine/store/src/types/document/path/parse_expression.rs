//! Reading expressions. Errors name only what RedisJSON 2 expects at their position.

use super::super::value::Number;
use super::super::{Document, parse};
use super::expression::Expression;
use super::functions::Function;
use super::operand::{Arithmetic, Comparison};
use super::parse::{Expected, Parser};

/// How deep parentheses, calls, signs and paths in filters may nest.
const DEPTH_MAX: usize = 40;

/// Of two with the same beginning the longer one is first.
const COMPARISONS: [(&[u8], Comparison); 14] = [
    (b">=", Comparison::GreaterOrEqual),
    (b">", Comparison::Greater),
    (b"<=", Comparison::LessOrEqual),
    (b"<", Comparison::Less),
    (b"==", Comparison::Equal),
    (b"!=", Comparison::Unequal),
    (b"in", Comparison::In),
    (b"nin", Comparison::NotIn),
    (b"subsetof", Comparison::SubsetOf),
    (b"anyof", Comparison::AnyOf),
    (b"noneof", Comparison::NoneOf),
    (b"sizeof", Comparison::Size),
    (b"size", Comparison::Size),
    (b"empty", Comparison::Empty),
];

type Read<'t> = fn(&mut Parser<'t>) -> Option<Expression>;

impl<'t> Parser<'t> {
    pub fn filter(&mut self) -> Option<Expression> {
        let mut any = Vec::new();
        loop {
            let mut all = vec![self.condition()?];
            while self.operator(b"&&") {
                all.push(self.condition()?);
            }
            any.push(if all.len() == 1 { all.remove(0) } else { Expression::All(all) });
            if !self.operator(b"||") {
                self.expect(Expected::Joint);
                return Some(if any.len() == 1 { any.remove(0) } else { Expression::Any(any) });
            }
        }
    }

    /// Skips blanks, and takes an operator with the blanks after it.
    fn operator(&mut self, operator: &[u8]) -> bool {
        self.skip_blanks();
        let is_next = self.takes(operator);
        self.skip_blanks();
        is_next
    }

    pub fn nested(&mut self, read: Read<'t>) -> Option<Expression> {
        if self.depth >= DEPTH_MAX {
            return self.wrong(Expected::Filter);
        }
        self.depth += 1;
        let expression = read(self);
        self.depth -= 1;
        expression
    }

    /// `expected` is what is missing if the expression does not even begin.
    fn operand(&mut self, expected: Expected) -> Option<Expression> {
        let start = self.at;
        self.sum().or_else(|| if self.at == start { self.wrong(expected) } else { None })
    }

    fn condition(&mut self) -> Option<Expression> {
        if self.operator(b"!") {
            return Some(Expression::Not(Box::new(self.nested(Parser::condition)?)));
        }
        let one = self.operand(Expected::Filter)?;
        if self.operator(b"=~") {
            return Some(Expression::matches(one, self.operand(Expected::Term)?, false));
        }
        let Some((_, comparison)) = COMPARISONS.into_iter().find(|(operator, _)| self.operator(operator))
        else {
            if self.text[..self.at].trim_ascii_end().last() != Some(&b')') {
                self.expect(Expected::Operator);
            }
            return Some(one);
        };
        Some(Expression::Compare(Box::new([one, self.operand(Expected::Term)?]), comparison))
    }

    pub fn sum(&mut self) -> Option<Expression> {
        self.calculation(&[(b"+", Arithmetic::Add), (b"-", Arithmetic::Subtract)], Parser::product)
    }

    fn product(&mut self) -> Option<Expression> {
        self.calculation(
            &[(b"*", Arithmetic::Multiply), (b"/", Arithmetic::Divide), (b"%", Arithmetic::Remainder)],
            Parser::signed,
        )
    }

    fn calculation(&mut self, operators: &[(&[u8], Arithmetic)], read: Read<'t>) -> Option<Expression> {
        let (first, mut rest) = (read(self)?, Vec::new());
        while let Some((_, operator)) = operators.iter().find(|(sign, _)| self.operator(sign)) {
            rest.push((*operator, read(self)?));
        }
        Some(if rest.is_empty() { first } else { Expression::Calculate(Box::new(first), rest) })
    }

    fn signed(&mut self) -> Option<Expression> {
        if !matches!(self.text[self.at..], [b'-', b'0'..=b'9', ..]) && self.operator(b"-") {
            return Some(Expression::Negative(Box::new(self.nested(Parser::signed)?)));
        }
        let mut expression = self.primary()?;
        let depth = self.depth;
        if self.takes(b"~") {
            return Some(Expression::Call(Some(Function::Keys), vec![expression]));
        }
        // Each method has all before it as its argument.
        while let Some(name) = self.method() {
            self.depth += 1;
            let mut arguments = self.expressions(b")")?;
            arguments.insert(0, expression);
            expression = Expression::call(name, arguments);
            (self.depth < DEPTH_MAX).then_some(())?;
        }
        self.depth = depth;
        Some(expression)
    }

    /// Takes `.name(`, and returns the name.
    pub fn method(&mut self) -> Option<&'t [u8]> {
        let start = self.at;
        let name = if self.operator(b".") { self.function() } else { None };
        if name.is_none() {
            self.at = start;
        }
        name
    }

    /// Takes `name(`, and returns the name.
    fn function(&mut self) -> Option<&'t [u8]> {
        let (start, rest) = (self.at, &self.text[self.at..]);
        let name = &rest[..rest.iter().take_while(|byte| byte.is_ascii_alphabetic()).count()];
        self.at += name.len();
        if !name.is_empty() && self.operator(b"(") {
            return Some(name);
        }
        self.at = start;
        None
    }

    /// Expressions between commas, up to a closing bracket.
    fn expressions(&mut self, end: &[u8]) -> Option<Vec<Expression>> {
        let mut expressions = Vec::new();
        while !self.operator(end) {
            (expressions.is_empty() || self.operator(b",")).then_some(())?;
            expressions.push(self.nested(Parser::sum)?);
        }
        Some(expressions)
    }

    fn primary(&mut self) -> Option<Expression> {
        if let Some(name) = self.function() {
            return Some(Expression::call(name, self.expressions(b")")?));
        }
        let literal = match *self.text.get(self.at)? {
            b'(' => {
                self.operator(b"(");
                let inner = self.nested(Parser::filter)?;
                return self.operator(b")").then_some(inner);
            }
            b'[' => {
                self.at += 1;
                return self.expressions(b"]").map(Expression::List);
            }
            from @ (b'@' | b'$') => {
                self.at += 1;
                return self.steps().map(if from == b'@' { Expression::Current } else { Expression::Root });
            }
            b'{' => {
                let parsed = Document::parse(self.source.get(self.at..)?).ok()?;
                self.at = self.text.len() - parsed.rest.len();
                parsed.document
            }
            b'"' | b'\'' => Document::string(&self.string()?),
            _ if self.takes(b"true") => Document::bool(true),
            _ if self.takes(b"false") => Document::bool(false),
            _ if self.takes(b"null") => Document::default(),
            _ => Document::number(self.decimal()?),
        };
        Some(Expression::Literal(literal))
    }

    fn decimal(&mut self) -> Option<Number> {
        let start = self.at;
        self.integer()?;
        if let [b'.', b'0'..=b'9', ..] = self.text[self.at..] {
            self.skip_digits_after(1);
        }
        match self.text[self.at..] {
            [b'e' | b'E', b'0'..=b'9', ..] => self.skip_digits_after(1),
            [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => self.skip_digits_after(2),
            _ => {}
        }
        parse::number(&self.text[start..self.at])
    }

    fn skip_digits_after(&mut self, bytes: usize) {
        self.at += bytes;
        self.at += self.text[self.at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    }
}
