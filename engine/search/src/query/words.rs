//! Words of a query, patterns, and phrases.

use super::lexer::{Kind, Token};
use super::parser::Parser;
use super::{Expander, Node, Pattern, Tree, Word};
use crate::error::{Result, SearchError};
use crate::text::{FuzzyWord, Language, lowercase, lowered, tokens, unescape_punctuation};

impl Parser<'_> {
    /// A word or a phrase, with stars or percent signs.
    pub fn word(&mut self) -> Result<Tree> {
        if self.kind() == Kind::Symbol(b'%') {
            return self.fuzzy();
        }
        if self.kind() == Kind::Wildcard {
            return Ok(Tree::new(Node::Pattern(Pattern::Wildcard(lowercase(&self.wildcard()?)))));
        }
        let star = (self.kind() == Kind::Symbol(b'*')).then(|| self.next());
        if let Some(star) = &star
            && !(self.begins_text() && self.peek().at == star.end)
        {
            // It stands alone: in dialect 1 in the query, in the others in its parentheses.
            let is_alone = self.dialect >= 2 && !self.is_in_field && !self.follows(b'-') || self.at == 1;
            return if is_alone { Ok(Tree::new(Node::All)) } else { Err(self.syntax_error()) };
        }
        let token = self.peek().clone();
        let text = self.text()?;
        let has_star = self.kind() == Kind::Symbol(b'*') && self.peek().at == token.end;
        if has_star {
            self.next();
        }
        let pattern = match (star.is_some(), has_star) {
            (false, false) if token.kind == Kind::Quoted => return self.phrase(&token),
            (false, false) => return Ok(self.plain_word(text, &token)),
            (false, true) => Pattern::Prefix(text),
            (true, false) => Pattern::Suffix(text),
            (true, true) => Pattern::Infix(text),
        };
        Ok(Tree::new(Node::Pattern(pattern)))
    }

    pub fn begins_text(&self) -> bool {
        matches!(self.kind(), Kind::Word | Kind::Number | Kind::Quoted)
            || (self.kind() == Kind::Parameter && self.dialect >= 2)
    }

    /// Reads one token as a word of the index.
    fn text(&mut self) -> Result<Vec<u8>> {
        if !self.begins_text() {
            return Err(self.syntax_error());
        }
        let token = self.next();
        Ok(match token.kind {
            Kind::Parameter => lowercase(&unescape_punctuation(&self.parameter(&token.text)?)),
            _ => lowered(&token.text),
        })
    }

    /// The pattern of `w'…'`, which may be a parameter.
    pub fn wildcard(&mut self) -> Result<Vec<u8>> {
        let text = self.next().text;
        match text.strip_prefix(b"$") {
            Some(name) => self.parameter(name),
            None => Ok(text),
        }
    }

    fn plain_word(&self, text: Vec<u8>, token: &Token) -> Tree {
        if text.is_empty() {
            return Tree::new(if token.kind == Kind::Parameter { Node::EmptyText } else { Node::Empty });
        }
        let is_chinese = self.language == Language::CHINESE && !text.is_ascii();
        if is_chinese && self.index.synonyms.of(&text).next().is_none() {
            let words = tokens(&text, self.language).map(|token| self.term(token.word.into_owned(), false));
            return Tree::all_of(words.collect());
        }
        let is_number = token.kind == Kind::Number;
        let mut tree = self.term(text, is_number);
        // A document has `1.5` as two words unless the point is escaped. In `covid-19` the minus is no sign.
        if let (Node::Word(word), true) = (&mut tree.node, is_number || is_chinese)
            && (!word.text.starts_with(b"-") || self.is_attached(token))
        {
            let parts: Vec<_> =
                tokens(&word.text, self.language).map(|token| token.word.into_owned()).collect();
            word.parts = if parts == [word.text.as_slice()] { Vec::new() } else { parts };
        }
        tree
    }

    fn term(&self, text: Vec<u8>, is_number: bool) -> Tree {
        if !self.keeps_stop_words && self.index.is_stop_word(&text) {
            return Tree::new(Node::Empty);
        }
        let expander = if is_number { Expander::None } else { self.expander };
        Tree::new(Node::Word(Word { text, parts: Vec::new(), expander, sound: None }))
    }

    fn fuzzy(&mut self) -> Result<Tree> {
        const DISTANCE_MAX: usize = 3;
        let mut distance = 0;
        while distance < DISTANCE_MAX && self.take(b'%') {
            distance += 1;
        }
        let text = self.text()?;
        for _ in 0..distance {
            self.expect(b'%')?;
        }
        Ok(Tree::new(Node::Pattern(Pattern::Fuzzy(FuzzyWord::new(&text, distance)))))
    }

    fn phrase(&self, quoted: &Token) -> Result<Tree> {
        let error = |offset: usize, near: &[u8]| {
            SearchError::about(&format!("Syntax error at offset {} near ", quoted.at + 1 + offset), near, "")
        };
        if self.dialect == 1 && (quoted.text.is_empty() || quoted.text.starts_with(b"$")) {
            return Err(error(0, quoted.text.get(1..).unwrap_or_default()));
        }
        let mut words = Vec::new();
        for token in tokens(&quoted.text, self.language) {
            match self.index.is_stop_word(&token.word) {
                true if self.dialect == 1 => return Err(error(token.place.start, &quoted.text[token.place])),
                // They take no place in documents either.
                true => {}
                false => words.push(token.word.into_owned()),
            }
        }
        Ok(Tree::new(match words.len() {
            0 if quoted.text.is_empty() => Node::EmptyText,
            1 if self.dialect == 1 => Node::Word(Word {
                text: words.remove(0),
                parts: Vec::new(),
                expander: Expander::None,
                sound: None,
            }),
            _ => Node::Phrase(words),
        }))
    }
}
