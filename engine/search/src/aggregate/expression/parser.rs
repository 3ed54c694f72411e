//! Reading an expression, by the precedence of its operators.

use super::functions::Function;
use super::{Expression, Operator, Term, Value};
use crate::arguments::parse_float;
use crate::error::{Result, SearchError};

/// Deeper expressions are refused, since they are evaluated by a function that calls itself.
const DEPTH_MAX: usize = 100;
/// A chain of operators makes a tree as deep as it is long, and chains may stand in each other.
const OPERATORS_MAX: usize = 2000;

/// From those that bind least. Longer ones come before those that they begin with.
const OPERATORS: &[(&[u8], Operator, u8)] = &[
    (b"||", Operator::Or, 1),
    (b"&&", Operator::And, 2),
    (b"==", Operator::Equal, 3),
    (b"!=", Operator::Unequal, 3),
    (b"<=", Operator::LessOrEqual, 3),
    (b">=", Operator::GreaterOrEqual, 3),
    (b"<", Operator::Less, 3),
    (b">", Operator::Greater, 3),
    (b"+", Operator::Add, 4),
    (b"-", Operator::Subtract, 4),
    (b"*", Operator::Multiply, 5),
    (b"/", Operator::Divide, 5),
    (b"%", Operator::Remainder, 5),
    (b"^", Operator::Power, 6),
];

struct Parser<'a> {
    text: &'a [u8],
    at: usize,
    /// Where the last token begins, and the last word with its end. Errors name both.
    token: usize,
    last: (usize, usize),
    depth: usize,
    operators: usize,
    properties: Vec<Vec<u8>>,
}

impl Expression {
    pub fn parse(text: &[u8]) -> Result<Expression> {
        let mut parser =
            Parser { text, at: 0, token: 0, last: (0, 0), depth: 0, operators: 0, properties: Vec::new() };
        let root = parser.binary(1)?;
        parser.skip_blanks();
        if parser.at < text.len() {
            parser.word();
            return Err(parser.syntax_error());
        }
        Ok(Expression { root, properties: parser.properties })
    }
}

impl Parser<'_> {
    fn skip_blanks(&mut self) {
        self.at += self.text[self.at..].iter().take_while(|byte| byte.is_ascii_whitespace()).count();
    }

    fn take(&mut self, symbol: u8) -> bool {
        self.skip_blanks();
        let found = self.text.get(self.at) == Some(&symbol);
        if found {
            self.token = self.at;
            self.at += 1;
        }
        found
    }

    fn syntax_error(&self) -> SearchError {
        let (start, end) = self.last;
        let before = format!("Syntax error at offset {} near '", self.token);
        SearchError::about(&before, &self.text[start..end], "'")
    }

    fn expect(&mut self, symbol: u8) -> Result<()> {
        if self.take(symbol) { Ok(()) } else { Err(self.syntax_error()) }
    }

    /// The letters, digits and signs that follow.
    fn word(&mut self) -> &[u8] {
        self.skip_blanks();
        let is_part =
            |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.') || **byte >= 128;
        let len = self.text[self.at..].iter().take_while(is_part).count();
        if len > 0 {
            (self.token, self.last) = (self.at, (self.at, self.at + len));
        }
        self.at += len;
        &self.text[self.at - len..self.at]
    }

    fn operator(&mut self, binding_min: u8) -> Option<(Operator, u8)> {
        self.skip_blanks();
        let rest = &self.text[self.at..];
        let (sign, operator, binding) = OPERATORS.iter().find(|(sign, ..)| rest.starts_with(sign))?;
        (*binding >= binding_min).then(|| {
            self.token = self.at;
            self.at += sign.len();
            (*operator, *binding)
        })
    }

    /// Terms joined by operators that bind at least so strongly.
    fn binary(&mut self, binding_min: u8) -> Result<Term> {
        if self.depth == DEPTH_MAX {
            return Err(SearchError::new(format!(
                "Syntax error: the expression nests deeper than {DEPTH_MAX}"
            )));
        }
        self.depth += 1;
        let mut term = self.unary()?;
        while let Some((operator, binding)) = self.operator(binding_min) {
            self.operators += 1;
            if self.operators > OPERATORS_MAX {
                return Err(SearchError::new("Syntax error: the expression is too long"));
            }
            term = Term::Binary(operator, Box::new(term), Box::new(self.binary(binding + 1)?));
        }
        self.depth -= 1;
        Ok(term)
    }

    fn unary(&mut self) -> Result<Term> {
        let mut negations = 0;
        while self.take(b'!') {
            negations += 1;
        }
        let term = self.operand()?;
        Ok(match negations % 2 {
            _ if negations == 0 => term,
            1 => Term::Not(Box::new(term)),
            _ => Term::Not(Box::new(Term::Not(Box::new(term)))),
        })
    }

    fn operand(&mut self) -> Result<Term> {
        self.skip_blanks();
        match self.text.get(self.at) {
            Some(b'(') => {
                self.at += 1;
                let inner = self.binary(1)?;
                self.expect(b')')?;
                Ok(inner)
            }
            Some(quote @ (b'"' | b'\'')) => self.string(*quote),
            Some(b'@') => {
                self.at += 1;
                let name = self.word().to_vec();
                if name.is_empty() {
                    return Err(self.syntax_error());
                }
                Ok(self.property(name))
            }
            Some(b'-' | b'+' | b'0'..=b'9' | b'.') => self.number(),
            _ => self.named(),
        }
    }

    fn property(&mut self, name: Vec<u8>) -> Term {
        let known = self.properties.iter().position(|property| *property == name);
        Term::Property(known.unwrap_or_else(|| {
            self.properties.push(name);
            self.properties.len() - 1
        }))
    }

    fn number(&mut self) -> Result<Term> {
        let start = self.at;
        self.at += usize::from(matches!(self.text[self.at], b'-' | b'+'));
        self.word();
        // The sign of an exponent.
        if matches!(self.text[self.at - 1], b'e' | b'E')
            && matches!(self.text.get(self.at), Some(b'-' | b'+'))
        {
            self.at += 1;
            self.word();
        }
        self.last = (start, self.at);
        let number = parse_float(&self.text[start..self.at]).ok_or_else(|| self.syntax_error())?;
        Ok(Term::Literal(Value::Number(number)))
    }

    fn string(&mut self, quote: u8) -> Result<Term> {
        self.at += 1;
        let start = self.at;
        let mut text = Vec::new();
        loop {
            match self.text.get(self.at) {
                None => {
                    self.last = (start, self.text.len());
                    return Err(self.syntax_error());
                }
                Some(byte) if *byte == quote => break,
                Some(b'\\')
                    if self
                        .text
                        .get(self.at + 1)
                        .is_some_and(|next| next.is_ascii_punctuation() || next.is_ascii_whitespace()) =>
                {
                    text.extend(self.text.get(self.at + 1));
                    self.at += 2;
                }
                Some(byte) => {
                    text.push(*byte);
                    self.at += 1;
                }
            }
        }
        self.at += 1;
        Ok(Term::Literal(Value::Text(text)))
    }

    /// A function with its arguments, or NULL.
    fn named(&mut self) -> Result<Term> {
        let name = self.word().to_ascii_lowercase();
        if name.is_empty() {
            return Err(self.syntax_error());
        }
        if !self.take(b'(') {
            if name == b"null" {
                return Ok(Term::Literal(Value::Null));
            }
            let written = &self.text[self.last.0..self.last.1];
            let unknown = SearchError::about("Unknown symbol '", written, "'");
            return Err(if self.word().is_empty() { unknown } else { self.syntax_error() });
        }
        let named = self.last;
        let mut arguments = Vec::new();
        if !self.take(b')') {
            loop {
                arguments.push(self.binary(1)?);
                if self.take(b')') {
                    break;
                }
                self.expect(b',')?;
            }
        }
        if name == b"matched_terms" {
            arguments.insert(0, self.property(super::MATCHED_TERMS.to_vec()));
        }
        let wrong_number = || match name.as_slice() {
            b"split" => SearchError::new("Invalid number of arguments for split"),
            _ => SearchError::about("Invalid arguments for function '", &name, "'"),
        };
        match name.as_slice() {
            b"exists" => {
                let [argument] = <[Term; 1]>::try_from(arguments).map_err(|_| wrong_number())?;
                Ok(Term::Exists(Box::new(argument)))
            }
            b"case" => {
                let parts = <[Term; 3]>::try_from(arguments).map_err(|_| wrong_number())?;
                Ok(Term::Case(Box::new(parts)))
            }
            _ => {
                let written = &self.text[named.0..named.1];
                let function = Function::by_name(&name)
                    .ok_or_else(|| SearchError::about("Unknown function name '", written, "'"))?;
                match function.arguments.contains(&arguments.len()) {
                    true => Ok(Term::Call(function, arguments)),
                    false => Err(wrong_number()),
                }
            }
        }
    }
}
