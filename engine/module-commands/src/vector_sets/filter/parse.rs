//! Parsing an expression into steps, by the shunting-yard algorithm.

use std::collections::BTreeMap;

use squall_dataset::CommandError;

use super::{Filter, Operator, Step, Value};

/// The operators by their spellings, the longer ones first, if one begins with another.
const OPERATORS: [(&[u8], Operator); 19] = [
    (b"**", Operator::Power),
    (b"*", Operator::Times),
    (b"/", Operator::Over),
    (b"%", Operator::Modulo),
    (b"+", Operator::Plus),
    (b"-", Operator::Minus),
    (b"==", Operator::Equal),
    (b"!=", Operator::Different),
    (b">=", Operator::GreaterOrEqual),
    (b">", Operator::Greater),
    (b"<=", Operator::LessOrEqual),
    (b"<", Operator::Less),
    (b"!", Operator::Not),
    (b"not", Operator::Not),
    (b"and", Operator::And),
    (b"&&", Operator::And),
    (b"or", Operator::Or),
    (b"||", Operator::Or),
    (b"in", Operator::In),
];

/// Characters of operators, besides letters. An unknown operator ends before any other character.
const OPERATOR_CHARACTERS: &[u8] = b"+-*%/!()<>=|&";
/// Longer numbers are refused.
const NUMBER_BYTES_MAX: usize = 255;

enum Token {
    Value(Value<'static>),
    Member(Vec<u8>),
    Operator(Operator),
    Open,
    Close,
}

/// A position in an expression.
struct Lexer<'a> {
    text: &'a [u8],
    at: usize,
    /// Whether the last token was a value, so that a minus subtracts from it.
    follows_value: bool,
}

/// The position of the error.
type Refused = usize;

impl Filter {
    pub fn parse(text: &[u8]) -> Result<Filter, CommandError> {
        Filter::compile(text).map_err(|at| {
            // An error at the end says nothing, so the whole expression is shown.
            let near = if at < text.len() { &text[at..] } else { text };
            CommandError::Bytes([b"ERR syntax error in FILTER expression near: ", near].concat())
        })
    }

    fn compile(text: &[u8]) -> Result<Filter, Refused> {
        // All tokens are read first: an unknown one is reported before misplaced ones.
        let (mut lexer, mut tokens) = (Lexer { text, at: 0, follows_value: false }, Vec::new());
        while let Some(token) = lexer.next()? {
            tokens.push(token);
        }
        let mut filter = Filter { steps: Vec::new(), names: BTreeMap::new() };
        // Operators that wait for their last operand; `None` is an open parenthesis.
        let mut waiting: Vec<Option<Operator>> = Vec::new();
        for token in tokens {
            match token {
                Token::Value(value) => filter.steps.push(Step::Value(value)),
                Token::Member(name) => {
                    let next = filter.names.len();
                    let index = *filter.names.entry(name).or_insert(next);
                    filter.steps.push(Step::Member(index));
                }
                Token::Open => waiting.push(None),
                Token::Close => {
                    while let Some(operator) = waiting.pop().ok_or(0usize)? {
                        filter.steps.push(Step::Operator(operator));
                    }
                }
                Token::Operator(operator) => {
                    while let Some(Some(other)) = waiting.last()
                        && operator.comes_after(*other)
                    {
                        filter.steps.push(Step::Operator(*other));
                        waiting.pop();
                    }
                    waiting.push(Some(operator));
                }
            }
        }
        while let Some(operator) = waiting.pop() {
            filter.steps.push(Step::Operator(operator.ok_or(0usize)?));
        }
        if filter.leaves_one_value() { Ok(filter) } else { Err(0) }
    }

    /// Whether each operator finds its operands.
    fn leaves_one_value(&self) -> bool {
        let mut values = 0usize;
        for step in &self.steps {
            let operands = match step {
                Step::Value(_) | Step::Member(_) => 0,
                Step::Operator(Operator::Not) => 1,
                Step::Operator(_) => 2,
            };
            match values.checked_sub(operands) {
                Some(rest) => values = rest + 1,
                None => return false,
            }
        }
        values == 1
    }
}

impl Operator {
    fn precedence(self) -> u8 {
        match self {
            Operator::Or => 0,
            Operator::And => 1,
            Operator::Equal
            | Operator::Different
            | Operator::Greater
            | Operator::GreaterOrEqual
            | Operator::Less
            | Operator::LessOrEqual
            | Operator::In => 2,
            Operator::Plus | Operator::Minus => 3,
            Operator::Times | Operator::Over | Operator::Modulo => 4,
            Operator::Power => 5,
            Operator::Not => 6,
        }
    }

    /// Whether an operator before this one is applied first.
    fn comes_after(self, before: Operator) -> bool {
        match self {
            // `2 ** 3 ** 2` is `2 ** 9`.
            Operator::Power => before.precedence() > self.precedence(),
            _ => before.precedence() >= self.precedence(),
        }
    }
}

impl Lexer<'_> {
    fn next(&mut self) -> Result<Option<Token>, Refused> {
        self.skip_blanks();
        let Some(first) = self.peek() else { return Ok(None) };
        let is_negative = first == b'-' && !self.follows_value;
        let token = match first {
            b'0'..=b'9' => Token::Value(self.number()?),
            b'-' if is_negative && self.text.get(self.at + 1).is_some_and(u8::is_ascii_digit) => {
                Token::Value(self.number()?)
            }
            b'"' | b'\'' => Token::Value(self.quoted()?),
            b'[' => Token::Value(self.array()?),
            b'.' => Token::Member(self.member()?),
            _ => self.operator()?,
        };
        self.follows_value = !matches!(token, Token::Operator(_) | Token::Open);
        Ok(Some(token))
    }

    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    fn skip_blanks(&mut self) {
        self.take_while(|byte| byte.is_ascii_whitespace());
    }

    fn take_while(&mut self, belongs: impl Fn(&u8) -> bool) -> &[u8] {
        let rest = &self.text[self.at..];
        let len = rest.iter().position(|byte| !belongs(byte)).unwrap_or(rest.len());
        self.at += len;
        &rest[..len]
    }

    fn number(&mut self) -> Result<Value<'static>, Refused> {
        let start = self.at;
        self.at += usize::from(self.peek() == Some(b'-'));
        self.take_while(|byte| byte.is_ascii_digit() || matches!(byte, b'.' | b'e' | b'E'));
        if self.at - start > NUMBER_BYTES_MAX {
            return Err(start + NUMBER_BYTES_MAX + 1);
        }
        fast_float2::parse(&self.text[start..self.at]).map(Value::Number).map_err(|_| self.at)
    }

    /// A text between quotes. A backslash keeps the next quote from ending it, and belongs to the text.
    fn quoted(&mut self) -> Result<Value<'static>, Refused> {
        let (quote, start) = (self.text[self.at], self.at + 1);
        let mut at = start;
        loop {
            match self.text.get(at) {
                None => return Err(self.text.len()),
                Some(b'\\') => at += 2,
                Some(byte) if *byte == quote => break,
                Some(_) => at += 1,
            }
        }
        self.at = at + 1;
        Ok(Value::Text(self.text[start..at].to_vec().into()))
    }

    /// Numbers and texts.
    fn array(&mut self) -> Result<Value<'static>, Refused> {
        self.at += 1;
        let mut values = Vec::new();
        loop {
            self.skip_blanks();
            values.push(match self.peek() {
                Some(b']') => break,
                Some(b'0'..=b'9' | b'-') => self.number()?,
                Some(b'"' | b'\'') => self.quoted()?,
                _ => return Err(self.at),
            });
            self.skip_blanks();
            match self.peek() {
                Some(b',') => self.at += 1,
                Some(b']') => break,
                _ => return Err(self.at),
            }
        }
        self.at += 1;
        Ok(Value::Array(values))
    }

    fn member(&mut self) -> Result<Vec<u8>, Refused> {
        let start = self.at;
        self.at += 1;
        let name =
            self.take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')).to_vec();
        if name.is_empty() && self.at < self.text.len() { Err(start) } else { Ok(name) }
    }

    fn operator(&mut self) -> Result<Token, Refused> {
        let rest = &self.text[self.at..];
        let belongs = |byte: &u8| byte.is_ascii_alphabetic() || OPERATOR_CHARACTERS.contains(byte);
        let (token, len) = if rest.starts_with(b"null") && !rest.get(4).is_some_and(belongs) {
            (Token::Value(Value::Null), 4)
        } else if rest.starts_with(b"(") {
            (Token::Open, 1)
        } else if rest.starts_with(b")") {
            (Token::Close, 1)
        } else if let Some((spelling, operator)) = OPERATORS.iter().find(|(arg, _)| rest.starts_with(arg)) {
            (Token::Operator(*operator), spelling.len())
        } else {
            self.take_while(belongs);
            return Err(self.at);
        };
        self.at += len;
        Ok(token)
    }
}
