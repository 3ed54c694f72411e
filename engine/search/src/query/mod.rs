//! Queries as trees.
//!
//! `lexer.rs` splits a text into tokens, `parser.rs` reads them, `brackets.rs` what stands in brackets after a field,
//! `nearest.rs` the search for vectors behind `=>`, and `explain.rs` prints a tree.

mod attributes;
mod brackets;
mod explain;
mod lexer;
mod nearest;
mod parser;
mod words;

use std::collections::BTreeMap;

use crate::error::{Result, SearchError};
use crate::geo::Place;
use crate::index::Index;
use crate::schema::{Field, FieldKind};
use crate::shapes::{Relation, Shape};
use crate::text::{DISTANCE_STEPS, FuzzyWord, Sound, fits_wildcard};

pub use nearest::{Nearest, Wanted};
pub use parser::ReadOptions;

/// Values for names in a query, such as `$price`.
pub type Parameters = BTreeMap<Vec<u8>, Vec<u8>>;

/// The dialect of a query: 1 lets a field, `-` and `~` reach over all words that follow.
pub type Dialect = u8;

pub const DIALECT_MAX: Dialect = 4;

#[derive(Clone, PartialEq, Debug)]
pub struct Query {
    pub root: Tree,
    /// `=>[KNN …]`: the nearest vectors among the documents that the tree finds.
    pub nearest: Option<Nearest>,
}

impl Query {
    /// How many documents a KNN query asks for.
    pub fn nearest_count(&self) -> Option<usize> {
        match self.nearest.as_ref()?.wanted {
            Wanted::Count(count) => Some(count),
            Wanted::Radius(_) => None,
        }
    }

    /// What distances of vectors are called in the results.
    pub fn distance_names(&self) -> Vec<&[u8]> {
        self.vector_searches().into_iter().filter_map(|search| search.distance_name.as_deref()).collect()
    }

    /// Whether what it finds depends on this field of the schema.
    pub fn reads_field(&self, index: &Index, field: usize) -> bool {
        let field = &index.definition.fields[field];
        self.vector_searches().iter().any(|search| search.field == field.name)
            || self.root.reads(field, matches!(field.kind, FieldKind::Text(_)))
    }

    /// Its KNN and its ranges of vectors.
    fn vector_searches(&self) -> Vec<&Nearest> {
        let mut searches = self.nearest.iter().collect();
        self.root.vector_ranges(&mut searches);
        searches
    }
}

fn empty_not_indexed() -> SearchError {
    SearchError::new("Use `INDEXEMPTY` in field creation in order to index and query for empty strings")
}

/// A part of a query, and what is said about it.
#[derive(Clone, PartialEq, Debug)]
pub struct Tree {
    pub node: Node,
    /// The fields in which its words must be. Empty for all.
    pub fields: Vec<Vec<u8>>,
    pub attributes: Attributes,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Node {
    /// Nothing that could be searched for, such as a stop word.
    Empty,
    All,
    Word(Word),
    /// `""`: a text field without a character.
    EmptyText,
    Pattern(Pattern),
    Phrase(Vec<Vec<u8>>),
    Tags {
        field: Vec<u8>,
        any_of: Vec<Pattern>,
        /// The query has blanks behind backslashes, and FT.EXPLAIN prints them so.
        escapes_blanks: bool,
        /// The tags that are written as several words, by their places.
        word_lists: Vec<usize>,
    },
    Numbers {
        field: Vec<u8>,
        range: Range,
    },
    Near {
        field: Vec<u8>,
        place: Place,
        radius: f64,
        unit: Vec<u8>,
    },
    Shape {
        field: Vec<u8>,
        relation: Relation,
        shape: Box<Shape>,
        text: Vec<u8>,
    },
    VectorRange(Box<Nearest>),
    Missing(Vec<u8>),
    And(Vec<Tree>),
    Or(Vec<Tree>),
    Not(Box<Tree>),
    Optional(Box<Tree>),
}

#[derive(Clone, PartialEq, Debug)]
pub struct Word {
    pub text: Vec<u8>,
    /// The words that the tokenizer makes of a number such as `1.5`, which is also found as their phrase.
    pub parts: Vec<Vec<u8>>,
    pub expander: Expander,
    /// Its sound, if words that sound alike are searched for, too.
    pub sound: Option<Sound>,
}

/// What a word or a tag may look like.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Pattern {
    Exact(Vec<u8>),
    Prefix(Vec<u8>),
    Suffix(Vec<u8>),
    Infix(Vec<u8>),
    /// `*` for any characters, `?` for one.
    Wildcard(Vec<u8>),
    /// Differs in few letters.
    Fuzzy(FuzzyWord),
}

impl Pattern {
    pub(crate) fn fits(&self, word: &[u8]) -> bool {
        match self {
            Pattern::Exact(text) => word == text,
            Pattern::Prefix(prefix) => word.starts_with(prefix),
            Pattern::Suffix(suffix) => word.ends_with(suffix),
            Pattern::Infix(infix) => memchr::memmem::find(word, infix).is_some(),
            Pattern::Wildcard(pattern) => fits_wildcard(word, pattern),
            Pattern::Fuzzy(fuzzy) => fuzzy.distance(word).is_some(),
        }
    }

    /// The work of [`Pattern::fits`], at most.
    pub(crate) fn steps(&self, word: &[u8]) -> usize {
        DISTANCE_STEPS
            + match self {
                Pattern::Wildcard(pattern) => (1 + word.len()).saturating_mul(pattern.len()) / 16,
                Pattern::Fuzzy(..) => word.len(),
                _ => word.len() / 16,
            }
    }
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Range {
    pub from: f64,
    pub to: f64,
    pub excludes_from: bool,
    pub excludes_to: bool,
}

impl Range {
    /// Whether there is any number in it.
    pub fn is_empty(&self) -> bool {
        self.from > self.to || (self.from == self.to && (self.excludes_from || self.excludes_to))
    }
}

/// `=>{$weight: 2; $slop: 1; $inorder: true}`.
#[derive(Clone, PartialEq, Debug)]
pub struct Attributes {
    pub weight: f64,
    /// How many other words may lie between the words.
    pub slop: Option<usize>,
    pub in_order: Option<bool>,
    /// Whether a word finds those that sound alike.
    pub phonetic: Option<bool>,
}

impl Default for Attributes {
    fn default() -> Attributes {
        Attributes { weight: 1.0, slop: None, in_order: None, phonetic: None }
    }
}

impl Tree {
    pub fn new(node: Node) -> Tree {
        Tree { node, fields: Vec::new(), attributes: Attributes::default() }
    }

    pub fn parts(&self) -> &[Tree] {
        match &self.node {
            Node::And(parts) | Node::Or(parts) => parts,
            Node::Not(part) | Node::Optional(part) => std::slice::from_ref(part),
            _ => &[],
        }
    }

    fn parts_mut(&mut self) -> &mut [Tree] {
        match &mut self.node {
            Node::And(parts) | Node::Or(parts) => parts,
            Node::Not(part) | Node::Optional(part) => std::slice::from_mut(part),
            _ => &mut [],
        }
    }

    /// Gives sounds to the words that are searched for in a field with PHONETIC, and checks that empty texts are indexed.
    /// `fields` and `phonetic` are what the trees around this one say.
    fn resolve_words(&mut self, index: &Index, mut fields: u128, phonetic: Option<bool>) -> Result<()> {
        if !self.fields.is_empty() {
            fields &= index.text_fields_of(&self.fields);
        }
        let (phonetic, has_sounds) =
            (self.attributes.phonetic.or(phonetic), fields & index.phonetic_fields() != 0);
        if !has_sounds && self.attributes.phonetic.is_some() {
            return Err(SearchError::new("field does not support phonetics"));
        }
        match &mut self.node {
            Node::Word(word)
                if has_sounds && word.expander.includes(Expander::Sounds) && phonetic != Some(false) =>
            {
                word.sound = Sound::of(&word.text);
            }
            Node::EmptyText => {
                let mut searched = index
                    .definition
                    .text_fields()
                    .filter(|(_, text)| fields & 1 << text.number != 0)
                    .peekable();
                if fields != u128::MAX
                    && searched.peek().is_some()
                    && !searched.any(|(field, _)| field.indexes_empty)
                {
                    return Err(empty_not_indexed());
                }
            }
            _ => {}
        }
        self.parts_mut().iter_mut().try_for_each(|part| part.resolve_words(index, fields, phonetic))
    }

    /// `has_words`: the trees around this one let words be in the field.
    fn reads(&self, wanted: &Field, has_words: bool) -> bool {
        let has_words = has_words && (self.fields.is_empty() || self.fields.contains(&wanted.name));
        match &self.node {
            Node::Word(_) | Node::EmptyText | Node::Pattern(_) | Node::Phrase(_) => has_words,
            Node::Tags { field, .. }
            | Node::Numbers { field, .. }
            | Node::Near { field, .. }
            | Node::Shape { field, .. }
            | Node::Missing(field) => *field == wanted.name,
            _ => self.parts().iter().any(|part| part.reads(wanted, has_words)),
        }
    }

    pub(crate) fn has_patterns(&self) -> bool {
        match &self.node {
            Node::Pattern(_) => true,
            Node::Tags { any_of, .. } => any_of.iter().any(|tag| !matches!(tag, Pattern::Exact(_))),
            _ => self.parts().iter().any(Tree::has_patterns),
        }
    }

    /// Whether it gives documents different scores.
    pub(crate) fn has_words(&self) -> bool {
        match &self.node {
            Node::Word(_) | Node::Pattern(_) | Node::Phrase(_) | Node::Tags { .. } => true,
            Node::And(parts) | Node::Or(parts) => parts.iter().any(Tree::has_words),
            Node::Optional(part) => part.has_words(),
            _ => false,
        }
    }

    /// Whether the query looks for words in text fields. Unlike tags, they count for more the rarer they are.
    pub(crate) fn has_text(&self) -> bool {
        match &self.node {
            Node::Word(_) | Node::EmptyText | Node::Pattern(_) | Node::Phrase(_) => true,
            Node::And(parts) | Node::Or(parts) => parts.iter().any(Tree::has_text),
            Node::Optional(part) => part.has_text(),
            _ => false,
        }
    }

    /// The documents around a place, as GEOFILTER asks for them.
    pub fn near(field: &[u8], at: (f64, f64), radius: f64, unit: &[u8]) -> Result<Tree> {
        if crate::geo::unit_m(unit).is_none() {
            return Err(SearchError::about("Unknown distance unit ", unit, ""));
        }
        let Some(place) = Place::on_earth(at.0, at.1) else {
            return Err(SearchError::new("Invalid GeoFilter lat/lon"));
        };
        Ok(Tree::new(Node::Near { field: field.to_vec(), place, radius, unit: unit.to_vec() }))
    }

    fn vector_ranges<'a>(&'a self, ranges: &mut Vec<&'a Nearest>) {
        match &self.node {
            Node::VectorRange(range) => ranges.push(range),
            _ => self.parts().iter().for_each(|part| part.vector_ranges(ranges)),
        }
    }

    /// Whether nothing is said about it.
    pub(crate) fn is_plain(&self) -> bool {
        self.fields.is_empty() && self.attributes == Attributes::default()
    }

    /// All of the parts. If the first is such a list itself, the others continue it.
    fn all_of(parts: Vec<Tree>) -> Tree {
        Tree::joined(parts, Node::And, |node| match node {
            Node::And(parts) => Ok(parts),
            other => Err(other),
        })
    }

    fn any_of(parts: Vec<Tree>) -> Tree {
        Tree::joined(parts, Node::Or, |node| match node {
            Node::Or(parts) => Ok(parts),
            other => Err(other),
        })
    }

    fn joined(
        parts: Vec<Tree>,
        join: impl FnOnce(Vec<Tree>) -> Node,
        parts_of: impl Fn(Node) -> std::result::Result<Vec<Tree>, Node>,
    ) -> Tree {
        let mut joined = Vec::new();
        for part in parts.into_iter().filter(|part| part.node != Node::Empty) {
            if !joined.is_empty() || !part.is_plain() {
                joined.push(part);
                continue;
            }
            match parts_of(part.node) {
                Ok(parts) => joined.extend(parts),
                Err(node) => joined.push(Tree::new(node)),
            }
        }
        match joined.len() {
            0 => Tree::new(Node::Empty),
            1 => joined.remove(0),
            _ => Tree::new(join(joined)),
        }
    }

    /// Searches for words as they are written.
    fn unexpanded(mut self) -> Tree {
        match &mut self.node {
            Node::Word(word) => word.expander = Expander::None,
            Node::And(parts) | Node::Or(parts) => {
                *parts = std::mem::take(parts).into_iter().map(Tree::unexpanded).collect();
            }
            Node::Not(part) | Node::Optional(part) => {
                let inner = std::mem::replace(&mut **part, Tree::new(Node::Empty));
                **part = inner.unexpanded();
            }
            _ => {}
        }
        self
    }
}

/// What is searched for beside a word itself.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Expander {
    None,
    Stems,
    Synonyms,
    Sounds,
    #[default]
    All,
}

impl Expander {
    pub fn includes(self, kind: Expander) -> bool {
        self == kind || self == Expander::All
    }
}
