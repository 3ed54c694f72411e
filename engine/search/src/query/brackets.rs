//! What stands in brackets behind a field: tags, and ranges of numbers, places or vectors.

use super::lexer::Kind;
use super::nearest::checked_radius;
use super::parser::Parser;
use super::{Node, Pattern, Range, Tree};
use crate::error::{Result, SearchError};
use crate::geo::{Place, unit_m};
use crate::schema::FieldKind;
use crate::shapes::{Relation, Shape};
use crate::text::unescape;
use crate::words::parse_float;

/// A number between brackets, with whether it is excluded.
struct Bound {
    text: Vec<u8>,
    is_excluded: bool,
}

impl Parser<'_> {
    /// `@price>=10`.
    pub fn comparison(&mut self, field: Vec<u8>) -> Result<Tree> {
        let operator = self.next().text;
        let text = match self.kind() {
            Kind::Parameter => {
                let name = self.next().text;
                self.parameter(&name)?
            }
            Kind::Number | Kind::Word => self.peek().text.clone(),
            _ => return Err(self.fault()),
        };
        let Some(number) = parse_float(&text) else { return Err(self.fault()) };
        if matches!(self.kind(), Kind::Number | Kind::Word) {
            self.next();
        }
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
        let is_case_sensitive = match self.index.definition.field(&field) {
            Some(number) => match &self.index.definition.fields[number].kind {
                FieldKind::Tag(options) => options.is_case_sensitive,
                _ => false,
            },
            None => false,
        };
        let folded = |text: Vec<u8>| if is_case_sensitive { text } else { text.to_ascii_lowercase() };
        self.expect(b'{')?;
        let mut any_of = Vec::new();
        loop {
            let tag = self.tag(&folded)?;
            if tag == Pattern::Exact(Vec::new()) {
                self.check_indexes_empty(&field)?;
            }
            any_of.push(tag);
            if self.take(b'}') {
                return Ok(Tree::new(Node::Tags { field, any_of }));
            }
            self.expect(b'|')?;
        }
    }

    fn tag(&mut self, folded: &dyn Fn(Vec<u8>) -> Vec<u8>) -> Result<Pattern> {
        if self.kind() == Kind::Wildcard {
            return Ok(Pattern::Wildcard(folded(self.next().text)));
        }
        if self.take(b'"') {
            return self.quoted().map(|text| Pattern::Exact(folded(text)));
        }
        let has_star_before = self.take(b'*');
        let (mut text, mut is_given) = (Vec::new(), false);
        while matches!(self.kind(), Kind::Word | Kind::Number | Kind::Parameter) {
            is_given = true;
            // Dialect 1 knows no tags of several words.
            if !text.is_empty() {
                text.push(b' ');
            }
            let token = self.next();
            match token.kind {
                Kind::Parameter => text.extend(self.parameter(&token.text)?),
                _ => text.extend(unescape(&token.text)),
            }
        }
        if !is_given {
            return Err(self.fault());
        }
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
            let radius = self.bound()?;
            let radius = parse_float(&radius.text).ok_or_else(|| self.fault())?;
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
        if self.dialect >= 2 && self.take(b']') {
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
            return Err(self.fault());
        }
        let name = self.next().text;
        let text = self.parameter(&name)?;
        self.expect(b']')?;
        let too_few = || "invalid geometry: Geometry has too few points".to_owned();
        let shape = Shape::parse(&text)
            .and_then(|shape| if shape.has_enough_points() { Ok(shape) } else { Err(too_few()) })
            .map_err(|fault| SearchError::new(format!("Error querying geoshape index: {fault}")))?;
        Ok(Tree::new(Node::Shape { field, relation, shape: Box::new(shape), text }))
    }

    fn place(&mut self, field: Vec<u8>, start: [&Bound; 2]) -> Result<Tree> {
        let radius = self.bound()?;
        let unit = match self.kind() {
            Kind::Parameter => {
                let name = self.next().text;
                self.parameter(&name)?
            }
            Kind::Word => self.next().text,
            _ => return Err(self.fault()),
        };
        self.expect(b']')?;
        if unit_m(&unit).is_none() {
            return Err(SearchError::new("Invalid GeoFilter unit"));
        }
        let numbers = [start[0], start[1], &radius].map(|bound| parse_float(&bound.text));
        let [Some(longitude), Some(latitude), Some(radius)] = numbers else { return Err(self.fault()) };
        let place = Place::checked(longitude, latitude)
            .ok_or_else(|| SearchError::new("Invalid GeoFilter lat/lon"))?;
        if radius <= 0.0 {
            return Err(SearchError::new("Invalid GeoFilter radius"));
        }
        Ok(Tree::new(Node::Near { field, place, radius, unit }))
    }

    fn bound(&mut self) -> Result<Bound> {
        let is_excluded = self.take(b'(');
        let text = match self.kind() {
            Kind::Parameter => {
                let name = self.next().text;
                self.parameter(&name)?
            }
            Kind::Number => self.next().text,
            Kind::Word if parse_float(&self.peek().text).is_some() => self.next().text,
            _ => return Err(self.fault()),
        };
        Ok(Bound { text, is_excluded })
    }
}

fn number_of(bound: &Bound, which: &str) -> Result<f64> {
    let number = parse_float(&bound.text).filter(|number| !number.is_nan());
    number.ok_or_else(|| SearchError::about(&format!("Bad {which} range: "), &bound.text, ""))
}
