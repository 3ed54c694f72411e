//! Words of a query, patterns, and phrases.

use super::lexer::Kind;
use super::parser::Parser;
use super::{Node, Pattern, Tree, Word};
use crate::error::Result;
use crate::text::lowered;

impl Parser<'_> {
    /// A word, with stars or percent signs.
    pub fn word(&mut self) -> Result<Tree> {
        if self.kind() == Kind::Symbol(b'%') {
            return self.fuzzy();
        }
        if self.kind() == Kind::Wildcard {
            let pattern = Pattern::Wildcard(lowered(&self.next().text));
            return Ok(Tree::new(Node::Pattern(pattern)));
        }
        let star = (self.kind() == Kind::Symbol(b'*')).then(|| self.next());
        let is_text = matches!(self.kind(), Kind::Word | Kind::Number | Kind::Parameter);
        if let Some(star) = &star
            && !(is_text && self.peek().at == star.end)
        {
            // In dialect 1 it stands alone.
            if self.dialect == 1 && self.at > 1 {
                return Err(self.fault());
            }
            return Ok(Tree::new(Node::All));
        }
        if !is_text {
            return Err(self.fault());
        }
        let token = self.next();
        let text = match token.kind {
            Kind::Parameter => self.parameter(&token.text)?.to_ascii_lowercase(),
            _ => lowered(&token.text),
        };
        let has_star = self.kind() == Kind::Symbol(b'*') && self.peek().at == token.end;
        if has_star {
            self.next();
        }
        let pattern = match (star.is_some(), has_star) {
            (false, false) => return Ok(self.plain_word(text, token.kind == Kind::Number)),
            (false, true) => Pattern::Prefix(text),
            (true, false) => Pattern::Suffix(text),
            (true, true) => Pattern::Infix(text),
        };
        Ok(Tree::new(Node::Pattern(pattern)))
    }

    fn plain_word(&self, text: Vec<u8>, is_number: bool) -> Tree {
        if !self.keeps_stop_words && self.index.is_stop_word(&text) {
            return Tree::new(Node::Empty);
        }
        let is_expanded = !is_number && !self.is_verbatim;
        Tree::new(Node::Word(Word { text, is_expanded, sound: None }))
    }

    fn fuzzy(&mut self) -> Result<Tree> {
        const DISTANCE_MAX: usize = 3;
        let mut distance = 0;
        while distance < DISTANCE_MAX && self.take(b'%') {
            distance += 1;
        }
        if !matches!(self.kind(), Kind::Word | Kind::Number | Kind::Parameter) {
            return Err(self.fault());
        }
        let token = self.next();
        let text = match token.kind {
            Kind::Parameter => self.parameter(&token.text)?.to_ascii_lowercase(),
            _ => lowered(&token.text),
        };
        for _ in 0..distance {
            self.expect(b'%')?;
        }
        Ok(Tree::new(Node::Pattern(Pattern::Fuzzy(text, distance))))
    }

    pub fn phrase(&mut self) -> Result<Tree> {
        self.next();
        let mut words = Vec::new();
        while !self.take(b'"') {
            match self.kind() {
                Kind::End => return Err(self.fault()),
                Kind::Word | Kind::Number | Kind::Field | Kind::Parameter | Kind::Wildcard => {
                    let text = lowered(&self.peek().text);
                    match self.index.is_stop_word(&text) {
                        // They take no place in documents either.
                        true if self.dialect == 1 => return Err(self.fault()),
                        true => {}
                        false => words.push(text),
                    }
                    self.next();
                }
                _ => self.at += 1,
            }
        }
        Ok(Tree::new(Node::Phrase(words)))
    }
}
