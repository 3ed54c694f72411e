//! What stands in brackets behind a field: tags, and ranges of numbers, places or vectors.

use super::lexer::Kind;
use super::nearest::checked_radius;
use super::parser::Parser;
use super::{Node, Pattern, Range, Tree};
use crate::arguments::parse_float;
use crate::error::{Result, SearchError};
use crate::geo::{Place, unit_m};
use crate::schema::FieldKind;
use crate::shapes::{Relation, Shape};
use crate::text::{lowercase, unescape_punctuation};

/// A number between brackets, with whether it is excluded.
struct Bound {
    text: Vec<u8>,
    is_excluded: bool,
    /// The name of the parameter that has it.
    parameter: Option<Vec<u8>>,
}

impl Parser<'_> {
    /// `@price>=10`.
    pub fn comparison(&mut self, field: Vec<u8>) -> Result<Tree> {
        let operator = self.next().text;
        if self.kind() == Kind::Symbol(b'(') {
            return Err(self.syntax_error());
        }
        let number = self.bound()?.number()?;
        let (from, to) = match operator[0] {
            b'<' => (f64::NEG_INFINITY, number),
            b'>' => (number, f64::INFINITY),
            _ => (number, number),
        };
        let range = Range { from, to, excludes_from: operator == b">", excludes_to: operator == b"<" };
        let tree = Tree::new(Node::Numbers { field, range });
        Ok(if operator == b"!=" { Tree::new(Node::Not(Box::new(tree))) } else { tree })
    }

    /// `{a | b* | "c d"}`.
    pub fn tags(&mut self, field: Vec<u8>) -> Result<Tree> {
        let known = self.index.definition.field(&field).map(|number| &self.index.definition.fields[number]);
        let is_case_sensitive = known
            .is_some_and(|field| matches!(&field.kind, FieldKind::Tag(options) if options.is_case_sensitive));
        let folded = |text: Vec<u8>| if is_case_sensitive { text } else { lowercase(&text) };
        self.expect(b'{')?;
        let (mut any_of, mut word_lists, mut escapes_blanks) = (Vec::new(), Vec::new(), false);
        loop {
            escapes_blanks |= self.kind() == Kind::Word && self.peek().text.contains(&b' ');
            let start = self.at;
            let tag = self.tag(&folded)?;
            if matches!(tag, Pattern::Exact(_)) && self.at > start + 1 {
                word_lists.push(any_of.len());
            }
            if tag == Pattern::Exact(Vec::new()) && known.is_some_and(|field| !field.indexes_empty) {
                return Err(super::empty_not_indexed());
            }
            any_of.push(tag);
            if self.take(b'}') {
                return Ok(Tree::new(Node::Tags { field, any_of, escapes_blanks, word_lists }));
            }
            self.expect(b'|')?;
        }
    }

    fn tag(&mut self, folded: &dyn Fn(Vec<u8>) -> Vec<u8>) -> Result<Pattern> {
        if self.kind() == Kind::Wildcard {
            return Ok(Pattern::Wildcard(folded(self.wildcard()?)));
        }
        let has_star_before = self.take(b'*');
        let mut words = Vec::new();
        while self.begins_text() {
            // `{a-1}` is no list of two words, and quotes enclose a whole tag.
            let has_sign = self.kind() == Kind::Number && matches!(self.peek().text[0], b'-' | b'+');
            let is_quoted = self.kind() == Kind::Quoted && !self.peek().text.is_empty();
            if !words.is_empty() && (is_quoted || has_sign && self.is_attached(self.peek())) {
                return Err(self.syntax_error());
            }
            let token = self.next();
            let written =
                if token.kind == Kind::Parameter { self.parameter(&token.text)? } else { token.text };
            words.push(unescape_punctuation(&written));
            if is_quoted {
                break;
            }
        }
        if words.is_empty() {
            return Err(self.syntax_error());
        }
        let text = words.join(&b' ');
        let has_star_after = self.take(b'*');
        let text = folded(text);
        Ok(match (has_star_before, has_star_after) {
            (false, false) => Pattern::Exact(text),
            (false, true) => Pattern::Prefix(text),
            (true, false) => Pattern::Suffix(text),
            (true, true) => Pattern::Infix(text),
        })
    }

    /// `[1 (5]`, `[5]`, `[longitude latitude radius unit]` or `[VECTOR_RANGE radius $vector]`.
    pub fn range(&mut self, field: Vec<u8>) -> Result<Tree> {
        self.expect(b'[')?;
        if self.peek().text.eq_ignore_ascii_case(b"VECTOR_RANGE") {
            self.next();
            let radius = self.bound()?.number()?;
            let range = self.vector_in(field, checked_radius(radius)?)?;
            self.expect(b']')?;
            return Ok(Tree::new(Node::VectorRange(Box::new(range))));
        }
        let relation = Relation::by_name(&self.peek().text);
        if let (2.., Kind::Word, Some(relation)) = (self.dialect, self.kind(), relation) {
            self.next();
            return self.shape(field, relation);
        }
        let first = self.bound()?;
        if self.dialect >= 2 && !first.is_excluded && self.take(b']') {
            let number = number_of(&first, "lower")?;
            let range = Range { from: number, to: number, excludes_from: false, excludes_to: false };
            return Ok(Tree::new(Node::Numbers { field, range }));
        }
        let second = self.bound()?;
        if self.take(b']') {
            let range = Range {
                from: number_of(&first, "lower")?,
                to: number_of(&second, "upper")?,
                excludes_from: first.is_excluded,
                excludes_to: second.is_excluded,
            };
            return Ok(Tree::new(Node::Numbers { field, range }));
        }
        self.place(field, [&first, &second])
    }

    /// `[WITHIN $shape]`.
    fn shape(&mut self, field: Vec<u8>, relation: Relation) -> Result<Tree> {
        if self.kind() != Kind::Parameter {
            return Err(self.syntax_error());
        }
        let name = self.next().text;
        let text = self.parameter(&name)?;
        self.expect(b']')?;
        let shape = Shape::parse_valid(&text)
            .map_err(|error| SearchError::new(format!("Error querying geoshape index: {error}")))?;
        Ok(Tree::new(Node::Shape { field, relation, shape: Box::new(shape), text }))
    }

    fn place(&mut self, field: Vec<u8>, start: [&Bound; 2]) -> Result<Tree> {
        let radius = self.bound()?;
        let unit = match self.kind() {
            Kind::Parameter => {
                let name = self.next().text;
                self.parameter(&name)?
            }
            Kind::Word | Kind::Number => self.next().text,
            _ => return Err(self.syntax_error()),
        };
        self.expect(b']')?;
        if unit_m(&unit).is_none() {
            return Err(SearchError::new("Invalid GeoFilter unit"));
        }
        let (longitude, latitude, radius) = (start[0].number()?, start[1].number()?, radius.number()?);
        let place = Place::on_earth(longitude, latitude)
            .ok_or_else(|| SearchError::new("Invalid GeoFilter lat/lon"))?;
        if radius <= 0.0 {
            return Err(SearchError::new("Invalid GeoFilter radius"));
        }
        Ok(Tree::new(Node::Near { field, place, radius, unit }))
    }

    fn bound(&mut self) -> Result<Bound> {
        let mut is_excluded = self.take(b'(');
        let is_negated = self.kind_after(1) == Kind::Parameter && self.take(b'-');
        let is_number =
            matches!(self.kind(), Kind::Number | Kind::Word) && parse_float(&self.peek().text).is_some();
        if is_number {
            return Ok(Bound { text: self.next().text, is_excluded, parameter: None });
        }
        if self.kind() != Kind::Parameter {
            return Err(self.syntax_error());
        }
        let name = self.next().text;
        let mut text = self.parameter(&name)?;
        if text.starts_with(b"(") && !is_excluded {
            is_excluded = true;
            text.remove(0);
        }
        if let Some(number) = parse_float(&text).filter(|_| is_negated) {
            text = (-number).to_string().into_bytes();
        }
        Ok(Bound { text, is_excluded, parameter: Some(name) })
    }
}

impl Bound {
    fn number(&self) -> Result<f64> {
        parse_float(&self.text)
            .ok_or_else(|| invalid_number(&self.text, self.parameter.as_deref().unwrap_or_default()))
    }
}

pub fn invalid_number(value: &[u8], parameter: &[u8]) -> SearchError {
    SearchError([b"Invalid numeric value (", value, b") for parameter `", parameter, b"`"].concat())
}

fn number_of(bound: &Bound, which: &str) -> Result<f64> {
    let number = parse_float(&bound.text).filter(|number| !number.is_nan());
    number.ok_or_else(|| SearchError::about(&format!("Bad {which} range: "), &bound.text, ""))
}
