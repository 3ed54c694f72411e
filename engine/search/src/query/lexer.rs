//! A query's text as tokens with their places.

use super::Dialect;
use crate::text::{is_separator, unescape};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Word,
    Number,
    /// `@name`.
    Field,
    /// `$name`.
    Parameter,
    /// `w'pattern'`.
    Wildcard,
    /// What stands between quotes.
    Quoted,
    /// `==`, `!=`, `<`, `<=`, `>` or `>=` after a field.
    Comparison,
    /// `=>`.
    Arrow,
    Symbol(u8),
    End,
}

impl Kind {
    /// Whether errors name such a token.
    pub fn has_text(self) -> bool {
        matches!(self, Kind::Word | Kind::Number | Kind::Field | Kind::Parameter | Kind::Quoted)
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    pub kind: Kind,
    /// Without syntax, as it was written.
    pub text: Vec<u8>,
    pub at: usize,
    pub end: usize,
}

const SYMBOLS: &[u8] = b"(){}[]|-~*%:;\"";

/// The tokens of a query, with an end.
pub fn tokens_of(text: &[u8], dialect: Dialect) -> Vec<Token> {
    let mut tokens: Vec<Token> = Vec::new();
    let mut at = 0;
    while at < text.len() {
        let after_field = tokens.last().is_some_and(|token| token.kind == Kind::Field);
        match token_at(text, at, dialect, after_field) {
            Some(token) => {
                at = token.end;
                tokens.push(token);
            }
            None => at += 1,
        }
    }
    // An error at the end names the place of the last token.
    let last = tokens.last().map_or(0, |token| token.at);
    tokens.push(Token { kind: Kind::End, text: Vec::new(), at: last, end: text.len() });
    tokens
}

fn token_at(text: &[u8], at: usize, dialect: Dialect, after_field: bool) -> Option<Token> {
    let rest = &text[at..];
    let token = |kind, skipped: usize, len: usize| {
        let written = &text[at + skipped..at + len];
        Some(Token { kind, text: written.to_vec(), at, end: at + len })
    };
    if rest.starts_with(b"=>") {
        return token(Kind::Arrow, 0, 2);
    }
    if dialect >= 2 && after_field && rest[0] != b' ' {
        let operators: [&[u8]; 6] = [b"==", b"!=", b"<=", b">=", b"<", b">"];
        // All of `<>` or `> =` is one wrong operator, and no part of it is skipped.
        let signs = rest[..rest.iter().take_while(|byte| b"=!<> ".contains(byte)).count()].trim_ascii_end();
        if !signs.is_empty() {
            return token(
                if operators.contains(&signs) { Kind::Comparison } else { Kind::Symbol(b'=') },
                0,
                signs.len(),
            );
        }
    }
    if let Some(len) = number_len(text, at) {
        return token(Kind::Number, 0, len);
    }
    match rest[0] {
        b'@' | b'$' if rest.len() > 1 && !is_separator(rest[1]) => {
            let kind = if rest[0] == b'@' { Kind::Field } else { Kind::Parameter };
            let len = 1 + word_len(&rest[1..]);
            Some(Token { kind, text: unescape(&rest[1..len]), at, end: at + len })
        }
        b'w' if dialect >= 2 && rest.starts_with(b"w'") => match quoted_len(&rest[1..]) {
            Some(len) => {
                Some(Token { kind: Kind::Wildcard, text: rest[2..len].to_vec(), at, end: at + len + 1 })
            }
            None => token(Kind::Word, 0, 1),
        },
        quote @ (b'"' | b'\'') if quote == b'"' || (dialect >= 2 && opens_quote(text, at)) => {
            match quoted_len(rest) {
                Some(len) => {
                    Some(Token { kind: Kind::Quoted, text: rest[1..len - 1].to_vec(), at, end: at + len })
                }
                None if quote == b'"' => token(Kind::Symbol(quote), 0, 1),
                None => None,
            }
        }

        b'$' if dialect == 1 => token(Kind::Symbol(b'$'), 0, 1),
        symbol if SYMBOLS.contains(&symbol) => token(Kind::Symbol(symbol), 0, 1),
        byte if is_separator(byte) => None,
        _ => token(Kind::Word, 0, word_len(rest)),
    }
}

/// An apostrophe within a word is no quote.
fn opens_quote(text: &[u8], at: usize) -> bool {
    at == 0 || is_separator(text[at - 1])
}

/// The length of a text in quotes, with both of them.
fn quoted_len(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    while *text.get(at)? != text[0] {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    Some(at + 1)
}

/// How many bytes a word has, with its backslashes.
fn word_len(text: &[u8]) -> usize {
    let mut at = 0;
    while at < text.len() && !is_separator(text[at]) {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    at.min(text.len())
}

/// The length of the number that begins here, if one does.
fn number_len(text: &[u8], at: usize) -> Option<usize> {
    let rest = &text[at..];
    let is_signed = matches!(rest[0], b'-' | b'+');
    let follows_word = at > 0 && !is_separator(text[at - 1]);
    let mut len = usize::from(is_signed);
    if (rest[0] == b'.' && follows_word) || len == rest.len() {
        return None;
    }
    let ends = |len: usize| rest.get(len).is_none_or(|byte| is_separator(*byte));
    if is_signed
        && !follows_word
        && rest[1..].len() >= 3
        && rest[1..4].eq_ignore_ascii_case(b"inf")
        && ends(4)
    {
        return Some(4);
    }
    let digits = |from: usize| rest[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let whole = digits(len);
    len += whole;
    if rest.get(len) == Some(&b'.') && digits(len + 1) > 0 {
        len += 1 + digits(len + 1);
    } else if whole == 0 {
        return None;
    }
    if matches!(rest.get(len), Some(b'e' | b'E')) {
        let sign = usize::from(matches!(rest.get(len + 1), Some(b'+' | b'-')));
        if len + 1 + sign < rest.len() && digits(len + 1 + sign) > 0 {
            len += 1 + sign + digits(len + 1 + sign);
        }
    }
    ends(len).then_some(len)
}
