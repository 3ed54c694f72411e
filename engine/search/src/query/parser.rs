//! Reading a query.
//!
//! ```text
//! query  = any [ "=>[" nearest "]" ]
//! any    = all { "|" all }               all  = part { part }
//! part   = ( "-" | "~" ) part | unit [ "=>{" attributes "}" ]
//! unit   = "(" any ")" | phrase | word | pattern | "*" | "@"field { "|" field } ":" ( unit | tags | range )
//! ```
//! In dialect 1, `-` and `~` take all that follows, a field takes all words that follow, and `|` binds tighter than a
//! blank unless there are plain words on both sides.

use super::lexer::{Kind, Token, tokens_of};
use super::{Dialect, Node, Parameters, Pattern, Query, Tree};
use crate::error::{Result, SearchError};
use crate::index::Index;
use crate::text::unescape;

/// Deeper queries are refused, since trees are visited by functions that call themselves.
const DEPTH_MAX: usize = 100;
/// Each use of a parameter copies it. The copies may be so much larger than the parameters.
const COPIED_BYTES_MAX: usize = 64 << 20;

pub struct Parser<'a> {
    pub index: &'a Index,
    pub parameters: &'a Parameters,
    pub dialect: Dialect,
    /// VERBATIM.
    pub is_verbatim: bool,
    /// NOSTOPWORDS.
    pub keeps_stop_words: bool,
    text: &'a [u8],
    tokens: Vec<Token>,
    pub at: usize,
    /// The last word, which errors name.
    last_text: Vec<u8>,
    depth: usize,
    /// Whether what is read belongs to a field; there are no fields within it.
    is_in_field: bool,
    /// What uses of parameters may still copy.
    bytes_left: usize,
}

/// How a query is to be read.
#[derive(Clone, Copy, Default, Debug)]
pub struct ReadOptions {
    pub is_verbatim: bool,
    pub keeps_stop_words: bool,
}

impl Query {
    pub fn parse(
        index: &Index,
        text: &[u8],
        parameters: &Parameters,
        dialect: Dialect,
        options: ReadOptions,
    ) -> Result<Query> {
        let mut parser = Parser {
            index,
            parameters,
            dialect,
            is_verbatim: options.is_verbatim,
            keeps_stop_words: options.keeps_stop_words,
            text,
            tokens: tokens_of(text, dialect),
            at: 0,
            last_text: Vec::new(),
            depth: 0,
            is_in_field: false,
            bytes_left: COPIED_BYTES_MAX + parameters.values().map(Vec::len).sum::<usize>(),
        };
        let root = if parser.kind() == Kind::End { Tree::new(Node::Empty) } else { parser.any()? };
        if dialect == 1 && parser.kind() == Kind::Arrow {
            // This dialect has no word for it.
            let at = parser.peek().at;
            let near = &text[at + 1..text.len().min(at + 3)];
            return Err(SearchError::about(&format!("Syntax error at offset {at} near "), near, ""));
        }
        let nearest = if parser.kind() == Kind::Arrow { Some(parser.nearest()?) } else { None };
        if parser.kind() != Kind::End {
            return Err(parser.fault());
        }
        let mut root = if nearest.is_some() { root.unexpanded() } else { root };
        root.add_sounds(index, index.phonetic_fields())?;
        Ok(Query { root, nearest })
    }
}

impl Parser<'_> {
    pub fn peek(&self) -> &Token {
        &self.tokens[self.at]
    }

    pub fn kind(&self) -> Kind {
        self.peek().kind
    }

    pub fn kind_after(&self, count: usize) -> Kind {
        self.tokens.get(self.at + count).map_or(Kind::End, |token| token.kind)
    }

    pub fn next(&mut self) -> Token {
        let token = self.peek().clone();
        if token.kind != Kind::End {
            self.at += 1;
        }
        if matches!(token.kind, Kind::Word | Kind::Number | Kind::Field | Kind::Parameter) {
            self.last_text.clone_from(&token.text);
        }
        token
    }

    pub fn take(&mut self, symbol: u8) -> bool {
        let found = self.kind() == Kind::Symbol(symbol);
        self.at += usize::from(found);
        found
    }

    pub fn expect(&mut self, symbol: u8) -> Result<()> {
        if self.take(symbol) { Ok(()) } else { Err(self.fault()) }
    }

    /// The next token is wrong.
    pub fn fault(&self) -> SearchError {
        let token = self.peek();
        let has_text = matches!(token.kind, Kind::Word | Kind::Number | Kind::Field | Kind::Parameter);
        let near = if has_text { &token.text } else { &self.last_text };
        SearchError::about(&format!("Syntax error at offset {} near ", token.at), near, "")
    }

    pub fn parameter(&mut self, name: &[u8]) -> Result<Vec<u8>> {
        let value =
            self.parameters.get(name).ok_or_else(|| SearchError::about("No such parameter `", name, "`"))?;
        let left = self.bytes_left.checked_sub(value.len());
        self.bytes_left =
            left.ok_or_else(|| SearchError::about("Parameter `", name, "` is used too often for its size"))?;
        Ok(value.clone())
    }

    /// Reads one level deeper.
    fn deeper<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return Err(SearchError::new(format!("Syntax error: the query nests deeper than {DEPTH_MAX}")));
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    fn any(&mut self) -> Result<Tree> {
        self.deeper(|parser| match parser.dialect {
            1 => parser.all_in_dialect_1(),
            _ => {
                let mut parts = vec![parser.all()?];
                while parser.take(b'|') {
                    parts.push(parser.all()?);
                }
                Ok(Tree::any_of(parts))
            }
        })
    }

    fn all(&mut self) -> Result<Tree> {
        let mut parts = vec![self.part()?];
        while self.begins_part() {
            parts.push(self.part()?);
        }
        Ok(Tree::all_of(parts))
    }

    /// Whether something follows that can be searched for.
    fn begins_part(&self) -> bool {
        let symbols = b"(\"-~*%";
        match self.kind() {
            Kind::Word | Kind::Number | Kind::Field | Kind::Parameter | Kind::Wildcard => true,
            Kind::Symbol(symbol) => symbols.contains(&symbol),
            _ => false,
        }
    }

    fn part(&mut self) -> Result<Tree> {
        for (symbol, wrap) in [(b'-', Node::Not as fn(Box<Tree>) -> Node), (b'~', Node::Optional)] {
            if self.take(symbol) {
                let part = self.deeper(|parser| match parser.dialect {
                    1 => parser.any(),
                    _ => parser.part(),
                })?;
                return Ok(match part.node {
                    Node::Empty => part,
                    _ => Tree::new(wrap(Box::new(part.unexpanded()))),
                });
            }
        }
        let mut unit = self.unit()?;
        if self.kind() == Kind::Arrow && self.kind_after(1) == Kind::Symbol(b'{') {
            self.next();
            self.read_attributes(&mut unit)?;
        }
        Ok(unit)
    }

    fn all_in_dialect_1(&mut self) -> Result<Tree> {
        let mut parts = Vec::new();
        loop {
            let mut either = vec![self.run_or_part()?];
            while self.take(b'|') {
                either.push(self.run_or_part()?);
            }
            parts.push(Tree::any_of(either));
            if !self.begins_part() {
                return Ok(Tree::all_of(parts));
            }
        }
    }

    fn run_or_part(&mut self) -> Result<Tree> {
        if self.begins_word() { self.run_of_words() } else { self.part() }
    }

    /// Whether a plain word follows, and not a prefix.
    fn begins_word(&self) -> bool {
        let next = self.tokens.get(self.at + 1);
        let has_star = next.is_some_and(|next| next.kind == Kind::Symbol(b'*') && next.at == self.peek().end);
        let has_attributes = next.is_some_and(|next| next.kind == Kind::Arrow);
        matches!(self.kind(), Kind::Word | Kind::Number) && !has_star && !has_attributes
    }

    /// Plain words, of which `|` parts all that stand before it.
    fn run_of_words(&mut self) -> Result<Tree> {
        let mut either = Vec::new();
        loop {
            let mut words = Vec::new();
            while self.begins_word() {
                words.push(self.unit()?);
            }
            either.push(Tree::all_of(words));
            let next_is_word = self.kind() == Kind::Symbol(b'|') && {
                self.at += 1;
                let begins = self.begins_word();
                self.at -= 1;
                begins
            };
            if !next_is_word {
                return Ok(Tree::any_of(either));
            }
            self.at += 1;
        }
    }

    fn unit(&mut self) -> Result<Tree> {
        match self.kind() {
            Kind::Symbol(b'(') => {
                self.next();
                let inner = self.any()?;
                self.expect(b')')?;
                Ok(inner)
            }
            Kind::Symbol(b'"') => self.phrase(),
            Kind::Field if self.is_in_field && self.dialect >= 2 => Err(self.fault()),
            Kind::Field => self.in_field(),
            Kind::Word
                if self.dialect >= 2
                    && self.peek().text.eq_ignore_ascii_case(b"ismissing")
                    && self.kind_after(1) == Kind::Symbol(b'(') =>
            {
                self.missing()
            }
            _ => self.word(),
        }
    }

    /// `@field:` and what is searched for there.
    fn in_field(&mut self) -> Result<Tree> {
        let first = self.next();
        let mut fields = vec![first.text];
        if self.kind() == Kind::Comparison {
            return self.comparison(fields.remove(0));
        }
        while self.take(b'|') {
            if !matches!(self.kind(), Kind::Word | Kind::Field) {
                return Err(self.fault());
            }
            fields.push(unescape(&self.next().text));
        }
        self.expect(b':')?;
        if self.kind() == Kind::Symbol(b'{') {
            return self.tags(fields.remove(0));
        }
        if self.kind() == Kind::Symbol(b'[') {
            return self.range(fields.remove(0));
        }
        self.is_in_field = true;
        let unit = self.deeper(|parser| match parser.kind() {
            Kind::Symbol(b'-' | b'~') => parser.part(),
            _ if parser.dialect == 1 => parser.run_or_part(),
            _ => parser.unit(),
        });
        self.is_in_field = false;
        let mut unit = unit?;
        if let Node::Phrase(words) = &unit.node
            && words.is_empty()
        {
            self.check_indexes_empty(&fields[0])?;
            unit.node = Node::Tags { field: fields[0].clone(), any_of: vec![Pattern::Exact(Vec::new())] };
            return Ok(unit);
        }
        restrict(&mut unit, &fields);
        Ok(unit)
    }

    /// Whether a query can find documents where the field is empty.
    pub fn check_indexes_empty(&self, name: &[u8]) -> Result<()> {
        let definition = &self.index.definition;
        match definition.field(name).map(|field| &definition.fields[field]) {
            Some(field) if !field.indexes_empty => Err(SearchError::new(
                "Use `INDEXEMPTY` in field creation in order to index and query for empty strings",
            )),
            _ => Ok(()),
        }
    }

    fn missing(&mut self) -> Result<Tree> {
        self.next();
        self.expect(b'(')?;
        if self.kind() != Kind::Field {
            return Err(self.fault());
        }
        let name = self.next().text;
        self.expect(b')')?;
        let field = self.index.definition.field(&name).map(|field| &self.index.definition.fields[field]);
        match field {
            Some(field) if !field.indexes_missing => Err(SearchError::about(
                "'ismissing' requires field '",
                &name,
                "' to be defined with 'INDEXMISSING'",
            )),
            _ => Ok(Tree::new(Node::Missing(name))),
        }
    }
}

impl Parser<'_> {
    /// What stands between quotes, the first of which has been read.
    pub fn quoted(&mut self) -> Result<Vec<u8>> {
        let from = self.tokens[self.at - 1].end;
        let mut end = from;
        while self.text.get(end).is_some_and(|byte| *byte != b'"') {
            end += if self.text[end] == b'\\' { 2 } else { 1 };
        }
        if end >= self.text.len() {
            return Err(self.fault());
        }
        while self.kind() != Kind::End && self.peek().at <= end {
            self.at += 1;
        }
        Ok(unescape(&self.text[from..end]))
    }
}

fn restrict(tree: &mut Tree, fields: &[Vec<u8>]) {
    if tree.node != Node::Empty && tree.fields.is_empty() {
        tree.fields = fields.to_vec();
    }
}
