//! Reading a query.
//!
//! ```text
//! query  = any [ "=>[" nearest "]" ]
//! any    = all { "|" all }               all  = part { part }
//! part   = ( "-" | "~" ) part | unit [ "=>{" attributes "}" ]
//! unit   = "(" any ")" | phrase | word | pattern | "*" | "@"field { "|" field } ":" ( unit | tags | range )
//! ```
//! In dialect 1, `~` reaches to the next `~`, and `-` to the next `-`, `~` or phrase. A field takes the words that follow
//! and their alternatives, and `|` binds tighter than a blank unless there are plain words on both sides.

use super::lexer::{Kind, Token, tokens_of};
use super::{Dialect, Expander, Node, Parameters, Query, Tree};
use crate::error::{Result, SearchError};
use crate::index::Index;
use crate::text::{Language, is_separator, unescape};

/// Deeper queries are refused, since trees are visited by functions that call themselves.
const DEPTH_MAX: usize = 100;
/// Each use of a parameter copies it. The copies may be so much larger than the parameters.
const COPIED_BYTES_MAX: usize = 64 << 20;

pub struct Parser<'a> {
    pub index: &'a Index,
    pub parameters: &'a Parameters,
    pub dialect: Dialect,
    pub language: Language,
    pub expander: Expander,
    /// NOSTOPWORDS.
    pub keeps_stop_words: bool,
    text: &'a [u8],
    tokens: Vec<Token>,
    pub at: usize,
    /// The last word, which errors name.
    last_text: Vec<u8>,
    depth: usize,
    /// Whether what is read belongs to a field; there are no fields within it.
    pub is_in_field: bool,
    /// What uses of parameters may still copy.
    bytes_left: usize,
}

/// How a query is to be read.
#[derive(Clone, Copy, Default, Debug)]
pub struct ReadOptions {
    /// `None` for that of the index.
    pub language: Option<Language>,
    pub is_verbatim: bool,
    pub expander: Expander,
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
            language: options.language.unwrap_or(index.definition.language),
            expander: if options.is_verbatim { Expander::None } else { options.expander },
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
            return Err(parser.syntax_error());
        }
        let mut root = if nearest.is_some() { root.unexpanded() } else { root };
        root.resolve_words(index, u128::MAX, None)?;
        let query = Query { root, nearest };
        query.check_vector_searches(index)?;
        Ok(query)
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
        if token.kind.has_text() {
            self.last_text.clone_from(&token.text);
        }
        token
    }

    pub fn take(&mut self, symbol: u8) -> bool {
        let found = self.kind() == Kind::Symbol(symbol);
        self.at += usize::from(found);
        found
    }

    /// Whether this symbol stands before the last token that was read.
    pub fn follows(&self, symbol: u8) -> bool {
        self.at >= 2 && self.tokens[self.at - 2].kind == Kind::Symbol(symbol)
    }

    /// Whether a word ends where the token begins.
    pub fn is_attached(&self, token: &Token) -> bool {
        token.at > 0 && !is_separator(self.text[token.at - 1])
    }

    pub fn expect(&mut self, symbol: u8) -> Result<()> {
        if self.take(symbol) { Ok(()) } else { Err(self.syntax_error()) }
    }

    /// The next token is wrong.
    pub fn syntax_error(&self) -> SearchError {
        let token = self.peek();
        let near = if token.kind.has_text() { &token.text } else { &self.last_text };
        SearchError::about(&format!("Syntax error at offset {} near ", token.at), near, "")
    }

    pub fn parameter(&mut self, name: &[u8]) -> Result<Vec<u8>> {
        if self.dialect == 1 {
            // This dialect has `$` only before the names of attributes.
            self.at -= 1;
            return Err(self.syntax_error());
        }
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
            let at = self.peek().at;
            return Err(SearchError::new(format!(
                "Syntax error at offset {at}: Parser stack overflow. The query nests deeper than {DEPTH_MAX}"
            )));
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    fn any(&mut self) -> Result<Tree> {
        self.deeper(|parser| match parser.dialect {
            1 => parser.all_in_dialect_1(&[]),
            _ => parser.alternatives(Self::all, None),
        })
    }

    /// Reads operands that `|` separates. They end before one that begins with the token `end`.
    fn alternatives(&mut self, operand: fn(&mut Self) -> Result<Tree>, end: Option<Kind>) -> Result<Tree> {
        let mut either = vec![operand(self)?];
        while Some(self.kind_after(1)) != end && self.take(b'|') {
            either.push(operand(self)?);
        }
        Ok(Tree::any_of(either))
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
            Kind::Word | Kind::Number | Kind::Field | Kind::Parameter | Kind::Wildcard | Kind::Quoted => true,
            Kind::Symbol(symbol) => symbols.contains(&symbol),
            _ => false,
        }
    }

    fn part(&mut self) -> Result<Tree> {
        const ENDS_NOT: &[Kind] = &[Kind::Symbol(b'-'), Kind::Symbol(b'~'), Kind::Quoted];
        const ENDS_OPTIONAL: &[Kind] = &[Kind::Symbol(b'~')];
        for (symbol, wrap, ends) in
            [(b'-', Node::Not as fn(Box<Tree>) -> Node, ENDS_NOT), (b'~', Node::Optional, ENDS_OPTIONAL)]
        {
            if self.take(symbol) {
                let part = self.deeper(|parser| match parser.dialect {
                    1 => parser.deeper(|parser| parser.all_in_dialect_1(ends)),
                    _ => parser.part(),
                })?;
                return Ok(match part.node {
                    Node::Empty => part,
                    _ => Tree::new(wrap(Box::new(part.unexpanded()))),
                });
            }
        }
        let unit = self.unit()?;
        self.with_attributes(unit)
    }

    fn with_attributes(&mut self, mut unit: Tree) -> Result<Tree> {
        if self.kind() == Kind::Arrow && self.kind_after(1) == Kind::Symbol(b'{') {
            self.next();
            self.read_attributes(&mut unit)?;
        }
        Ok(unit)
    }

    fn all_in_dialect_1(&mut self, ends: &[Kind]) -> Result<Tree> {
        let mut parts = Vec::new();
        loop {
            parts.push(self.alternatives(Self::run_or_part, None)?);
            if !self.begins_part() || ends.contains(&self.kind()) {
                return Ok(Tree::all_of(parts));
            }
        }
    }

    /// They end before another field.
    fn alternatives_in_field(&mut self) -> Result<Tree> {
        self.alternatives(Self::run_or_part, Some(Kind::Field))
    }

    fn run_or_part(&mut self) -> Result<Tree> {
        if self.begins_word() { self.run_of_words() } else { self.part() }
    }

    /// Whether a plain word follows, and not a prefix.
    fn begins_word(&self) -> bool {
        let next = self.tokens.get(self.at + 1);
        let has_star = next.is_some_and(|next| next.kind == Kind::Symbol(b'*') && next.at == self.peek().end);
        matches!(self.kind(), Kind::Word | Kind::Number) && !has_star
    }

    /// Plain words, of which `|` parts all that stand before it.
    fn run_of_words(&mut self) -> Result<Tree> {
        let mut either = Vec::new();
        loop {
            let mut words = Vec::new();
            while self.begins_word() {
                words.push(self.unit()?);
            }
            either.push(self.with_attributes(Tree::all_of(words))?);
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

            // A quote without an end takes the rest of the query.
            Kind::Symbol(b'"') => {
                while self.next().kind != Kind::End {}
                Err(self.syntax_error())
            }
            Kind::Field if self.is_in_field && self.dialect >= 2 => Err(self.syntax_error()),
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
                return Err(self.syntax_error());
            }
            fields.push(unescape(&self.next().text));
        }
        self.expect(b':')?;
        if self.kind() == Kind::Symbol(b'{') {
            let tags = self.tags(fields.remove(0))?;
            while self.dialect == 1 && self.take(b'}') {}
            return Ok(tags);
        }
        if self.kind() == Kind::Symbol(b'[') {
            return self.range(fields.remove(0));
        }
        self.is_in_field = true;
        let unit = self.deeper(|parser| match parser.kind() {
            Kind::Symbol(b'-' | b'~') => parser.part(),
            _ if parser.dialect == 1 => parser.alternatives_in_field(),
            _ => parser.unit(),
        });
        self.is_in_field = false;
        let mut unit = unit?;
        restrict(&mut unit, fields);
        Ok(unit)
    }

    fn missing(&mut self) -> Result<Tree> {
        self.next();
        self.expect(b'(')?;
        if self.kind() != Kind::Field {
            return Err(self.syntax_error());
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

fn restrict(tree: &mut Tree, fields: Vec<Vec<u8>>) {
    if tree.fields.is_empty() {
        tree.fields = if tree.node == Node::Empty { Vec::new() } else { fields };
        return;
    }
    tree.fields.retain(|field| fields.contains(field));
    if tree.fields.is_empty() {
        // No field has this name.
        tree.fields.push(Vec::new());
    }
}
