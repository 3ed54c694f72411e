//! One index: its documents, and for each field what finds them.
//!
//! - `content.rs`: what is taken from a document; `documents.rs`: their numbers;
//! - `dictionary.rs` and `words.rs`: words with the documents that have them, and the words of each document in order;
//! - `tags.rs`, `numbers.rs` and `column.rs`: the other fields. Vectors have a folder of their own, and `graphs.rs` saves
//!   their graphs.
//!
//! A document keeps what is needed to take it out again, so an index has no garbage, and all its counts are exact.

mod column;
mod content;
mod contents;
mod dictionary;
mod documents;
mod graphs;
mod numbers;
mod patterns;
mod tags;
mod words;

use std::sync::Arc;

use squall_clock::UnixMs;
use squall_store::allocation::{Buffer, allocation_bytes};
use squall_store::{Defrag, Entry};

pub use column::{Cell, Column, TextColumn};
pub use content::{Content, DocumentView, FieldError, Values, bytes_of};
pub use dictionary::Dictionary;
pub use documents::{Documents, Weights};
pub use numbers::{Numbers, key_of, number_of};
pub use patterns::Patterns;
pub use tags::{Tag, Tags};
pub use words::PlacedWord;

use crate::fields::JsonForm;
use crate::postings::{PLAIN, Postings};
use crate::schema::{Definition, Field, FieldKind};
use crate::shapes::Shapes;
use crate::synonyms::Synonyms;
use crate::text::{TextSettings, lowercase};
use crate::value::Value;
use crate::vectors::Vectors;

/// What it takes to read a field of a document, beside its texts and vectors.
const FIELD_STEPS: usize = 100;

/// A clone shares all parts with the original until one of the two changes them.
#[derive(Clone)]
pub struct Index {
    pub definition: Definition,
    definition_bytes: usize,
    pub settings: TextSettings,
    pub documents: Documents,
    pub dictionary: Dictionary,
    pub patterns: Arc<Patterns>,
    /// By field number.
    pub fields: Vec<FieldIndex>,
    pub synonyms: Synonyms,
    pub failures: Failures,
    /// Memory of the lists of words' documents.
    postings_bytes: isize,
    /// The entries of those lists.
    pub word_records: usize,
    /// The work of adding and changing documents so far.
    pub indexing_steps: u64,
}

/// What finds the documents of one field.
#[derive(Clone)]
pub struct FieldIndex {
    pub values: FieldValues,
    /// The documents without the field, and those with an empty text. Kept only where the schema says so.
    pub missing: Postings,
    pub empty: Postings,
    /// Memory of these two.
    marks_bytes: isize,
    /// Texts to sort by.
    pub sorted: Option<TextColumn>,
    /// Has an entry for each document of whose values a sortable column has only the first.
    pub lists: Column<u32>,
    pub failures: Failures,
}

#[derive(Clone)]
pub enum FieldValues {
    /// Their words are in the dictionary.
    Text,
    Tag(Tags),
    /// Numbers, or places.
    Numbers(Numbers),
    Shape(Shapes),
    Vector(Box<Vectors>),
}

/// Documents that could not be indexed.
#[derive(Clone, Default)]
pub struct Failures {
    pub count: u64,
    /// The text of the last error, and the document's key.
    pub last: Option<(String, Vec<u8>)>,
}

impl Failures {
    fn add(&mut self, text: &str, key: &[u8]) {
        self.count += 1;
        self.last = Some((text.to_owned(), key.to_vec()));
    }

    fn heap_bytes(&self) -> usize {
        self.last.as_ref().map_or(0, |(text, key)| allocation_bytes(text.len()) + allocation_bytes(key.len()))
    }
}

impl FieldIndex {
    fn new(field: &Field) -> FieldIndex {
        let values = match &field.kind {
            FieldKind::Text(_) => FieldValues::Text,
            FieldKind::Tag(_) => FieldValues::Tag(Tags::default()),
            FieldKind::Numeric | FieldKind::Geo => FieldValues::Numbers(Numbers::default()),
            FieldKind::Shape { is_flat } => FieldValues::Shape(Shapes::new(*is_flat)),
            FieldKind::Vector(options) => FieldValues::Vector(Box::new(Vectors::new(options))),
        };
        let has_texts = !matches!(field.kind, FieldKind::Numeric | FieldKind::Vector(_));
        FieldIndex {
            values,
            missing: Postings::default(),
            empty: Postings::default(),
            marks_bytes: 0,
            sorted: (field.is_sortable && has_texts).then(TextColumn::default),
            lists: Column::default(),
            failures: Failures::default(),
        }
    }

    pub fn heap_bytes(&self) -> usize {
        let values = match &self.values {
            FieldValues::Text => 0,
            FieldValues::Tag(tags) => tags.heap_bytes(),
            FieldValues::Numbers(numbers) => numbers.heap_bytes(),
            FieldValues::Shape(shapes) => shapes.heap_bytes(),
            FieldValues::Vector(vectors) => vectors.heap_bytes(),
        };
        values
            + self.lists.heap_bytes()
            + self.sorted.as_ref().map_or(0, TextColumn::heap_bytes)
            + usize::try_from(self.marks_bytes).unwrap_or(0)
            + self.failures.heap_bytes()
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        match &mut self.values {
            FieldValues::Text => {}
            FieldValues::Tag(tags) => tags.defragment(defrag),
            FieldValues::Numbers(numbers) => numbers.defragment(defrag),
            FieldValues::Shape(shapes) => shapes.defragment(defrag),
            FieldValues::Vector(vectors) => vectors.defragment(defrag),
        }
        self.missing.defragment(defrag);
        self.empty.defragment(defrag);
        self.lists.defragment(defrag);
        if let Some(sorted) = &mut self.sorted {
            sorted.defragment(defrag);
        }
    }
}

impl Index {
    pub fn new(definition: Definition, settings: TextSettings) -> Index {
        let fields = definition.fields.iter().map(FieldIndex::new).collect();
        Index {
            definition_bytes: definition.heap_bytes(),
            definition,
            settings,
            documents: Documents::default(),
            dictionary: Dictionary::default(),
            patterns: Arc::default(),
            fields,
            synonyms: Synonyms::default(),
            failures: Failures::default(),
            postings_bytes: 0,
            word_records: 0,
            indexing_steps: 0,
        }
    }

    /// Takes over a definition with further fields. Its documents have to be updated afterwards.
    pub fn set_definition(&mut self, definition: Definition) {
        let added = &definition.fields[self.fields.len()..];
        self.fields.extend(added.iter().map(FieldIndex::new));
        self.definition_bytes = definition.heap_bytes();
        self.definition = definition;
    }

    /// Memory on the heap. It takes no more time than there are fields.
    pub fn heap_bytes(&self) -> usize {
        self.documents.heap_bytes()
            + self.text_bytes()
            + self.fields.iter().map(FieldIndex::heap_bytes).sum::<usize>()
            + self.fields.buffer_bytes()
            + self.definition_bytes
            + self.synonyms.heap_bytes()
            + self.failures.heap_bytes()
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        self.documents.defragment(defrag);
        self.dictionary.defragment(defrag);
        defrag.each(&mut self.fields, FieldIndex::defragment);
    }

    /// Memory of words.
    pub fn text_bytes(&self) -> usize {
        self.dictionary.heap_bytes()
            + self.patterns.heap_bytes()
            + usize::try_from(self.postings_bytes).unwrap_or(0)
    }

    /// Frees a part of an index that is of no more use. False if little is left.
    pub(crate) fn free_part(&mut self) -> bool {
        let of_field = |field: &mut FieldIndex| {
            field.sorted.as_mut().is_some_and(TextColumn::free_part)
                || match &mut field.values {
                    FieldValues::Text => false,
                    FieldValues::Tag(tags) => tags.free_part(),
                    FieldValues::Numbers(numbers) => numbers.values.free_part(),
                    FieldValues::Shape(shapes) => shapes.free_part(),
                    FieldValues::Vector(vectors) => vectors.free_part(),
                }
        };
        self.documents.free_part() || self.dictionary.free_part() || self.fields.iter_mut().any(of_field)
    }

    /// About how many steps it takes to add a document with these values.
    fn adding_steps(&self, values: &[Values<'_>]) -> usize {
        let of_field = |(values, index): (&Values<'_>, &FieldIndex)| match (values, &index.values) {
            (Values::Texts(texts), _) => texts.iter().map(|text| 4 * text.len()).sum(),
            (Values::Vectors(all), FieldValues::Vector(vectors)) => all.len() * vectors.adding_steps(),
            _ => 0,
        };
        values.iter().zip(&self.fields).map(of_field).sum::<usize>() + (1 + values.len()) * FIELD_STEPS
    }

    /// The value of a key, if it is a document of the right kind that the FILTER accepts.
    fn document_of<'e>(&self, key: &[u8], entry: Option<&'e Entry>, now: UnixMs) -> Option<DocumentView<'e>> {
        let live = entry.filter(|entry| !entry.is_expired(now))?;
        DocumentView::of(live, self.definition.kind, now).filter(|document| self.accepts(key, document))
    }

    /// Whether the index has this entry once it has read it.
    pub fn takes(&self, entry: &Entry, now: UnixMs) -> bool {
        self.definition.has_prefix_of(entry.key())
            && self
                .document_of(entry.key(), Some(entry), now)
                .is_some_and(|document| Content::read(document, &self.definition).is_ok())
    }

    /// Takes over the present value of a key: adds the document, changes it, or removes it. Returns about how many steps that took.
    pub fn update(&mut self, key: &[u8], entry: Option<&Entry>, now: UnixMs) -> usize {
        let Some(document) = self.document_of(key, entry, now) else {
            self.remove(key);
            return FIELD_STEPS;
        };
        match Content::read(document, &self.definition) {
            Ok(content) => {
                let number = self.documents.number_or_added(key);
                self.set(number, &content);
                let steps = self.adding_steps(&content.values);
                self.indexing_steps += steps as u64;
                steps
            }
            Err(error) => {
                self.failures.add(&error.text, key);
                self.fields[error.field].failures.add(&error.text, key);
                self.remove(key);
                (1 + error.field) * FIELD_STEPS
            }
        }
    }

    /// Whether the FILTER of the definition accepts a document.
    fn accepts(&self, key: &[u8], document: &DocumentView<'_>) -> bool {
        let Some((_, filter)) = &self.definition.filter else { return true };
        filter.holds(&|place| match filter.properties[place].as_slice() {
            b"__key" => Value::text(key),
            name => document.value(&self.definition.property(name), JsonForm::First),
        })
    }

    pub fn remove(&mut self, key: &[u8]) {
        let Some(number) = self.documents.find(key) else { return };
        self.set_words(number, &[], self.definition.language);
        for (field, index) in self.definition.fields.iter().zip(&mut self.fields) {
            index.set(number, None, field);
            index.lists.set(number, &[]);
        }
        self.documents.remove(number);
    }

    fn set(&mut self, number: u32, content: &Content<'_>) {
        self.set_words(number, &content.values, content.language);
        for (place, (field, index)) in self.definition.fields.iter().zip(&mut self.fields).enumerate() {
            index.set(number, Some(&content.values[place]), field);
            index.lists.set(number, if content.lists.contains(&place) { &[0] } else { &[] });
        }
        let weights = Weights { score: content.score, ..*self.documents.weights(number) };
        self.documents.set_weights(number, weights);
    }
}

impl FieldIndex {
    /// Replaces what a document has. `None` takes it out.
    fn set(&mut self, number: u32, values: Option<&Values<'_>>, field: &Field) {
        let content = values.unwrap_or(&Values::Missing);
        let is_missing = values.is_some() && matches!(content, Values::Missing);
        let is_empty = matches!((content, &field.kind), (Values::Texts(texts), FieldKind::Text(_)) if texts.iter().any(|text| text.is_empty()));
        self.marks_bytes += mark(&mut self.missing, number, is_missing && field.indexes_missing);
        self.marks_bytes += mark(&mut self.empty, number, is_empty && field.indexes_empty);
        if let Some(sorted) = &mut self.sorted {
            let text = match content {
                Values::Texts(texts) => texts.first(),
                Values::Places(_, text) | Values::Shape(_, text) => Some(text),
                _ => None,
            };
            let normalized = text.map(|text| match field.is_unnormalized {
                true => text.to_vec(),
                false => lowercase(text),
            });
            sorted.set(number, normalized.as_deref());
        }
        if field.is_unindexed && !(field.is_sortable && matches!(self.values, FieldValues::Numbers(_))) {
            return;
        }
        match (&mut self.values, &field.kind) {
            (FieldValues::Tag(tags), FieldKind::Tag(options)) => {
                let texts = if let Values::Texts(texts) = content { &texts[..] } else { &[] };
                tags.set(number, &options.tags_of(texts, field.indexes_empty));
            }
            (FieldValues::Numbers(numbers), _) => numbers.set(
                number,
                match content {
                    Values::Numbers(keys) | Values::Places(keys, _) => keys,
                    _ => &[],
                },
            ),
            (FieldValues::Shape(shapes), _) => {
                shapes.set(number, if let Values::Shape(shape, _) = content { Some(shape) } else { None });
            }
            (FieldValues::Vector(vectors), _) => {
                vectors.set(number, if let Values::Vectors(all) = content { all } else { &[] });
            }
            _ => {}
        }
    }
}

/// Puts a document on a list or takes it off. Returns by how many bytes the list has grown.
fn mark(list: &mut Postings, number: u32, is_marked: bool) -> isize {
    // Nearly all fields keep no such list.
    if !is_marked && list.is_empty() {
        return 0;
    }
    let mut cursor = crate::postings::Cursor::new(list);
    cursor.seek(number);
    match (cursor.document() == number, is_marked) {
        (false, true) => list.insert(number, PLAIN),
        (true, false) => list.remove(number),
        _ => 0,
    }
}
