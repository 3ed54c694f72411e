//! What an index is about: which documents it takes, and which of their fields in which way.
//!
//! `parse.rs` reads definitions from the arguments of FT.CREATE and FT.ALTER, `vector.rs` those of vector fields.

mod parse;
mod vector;

use std::collections::BTreeSet;
use std::sync::Arc;

use squall_store::allocation::{Buffer, btree_bytes};
use squall_store::document::path::Path;

use crate::aggregate::Expression;
use crate::text::Language;
pub use vector::{Algorithm, ElementType, Metric, VectorOptions};

/// More text fields have no bit in the masks of words.
pub const TEXT_FIELDS_MAX: usize = 128;
pub const FIELDS_MAX: usize = 1024;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DocumentKind {
    Hash,
    Json,
}

/// An index as FT.CREATE and FT.ALTER have described it.
#[derive(Clone, Debug)]
pub struct Definition {
    pub name: Vec<u8>,
    pub kind: DocumentKind,
    /// A document belongs to the index if its key begins with one of them.
    pub prefixes: Vec<Vec<u8>>,
    /// It belongs to the index only if this is true, too.
    pub filter: Option<(Vec<u8>, Expression)>,
    pub language: Language,
    /// Whether LANGUAGE was given; FT.INFO tells.
    pub names_language: bool,
    pub language_field: Option<Vec<u8>>,
    pub score: f64,
    pub score_field: Option<Vec<u8>>,
    pub payload_field: Option<Vec<u8>>,
    /// Words of its own instead of the usual ones.
    pub stop_words: Option<BTreeSet<Vec<u8>>>,
    /// NOOFFSETS and others. They save memory in RediSearch, and are only remembered here.
    pub options: Vec<&'static str>,
    /// After how many seconds without a use the index goes.
    pub temporary_s: Option<u64>,
    pub skips_initial_scan: bool,
    /// INDEXALL, if it was given. Every index here has a list of all its documents.
    pub indexes_all: Option<bool>,
    pub fields: Vec<Field>,
    /// The commands that make this index.
    pub commands: Vec<Vec<Vec<u8>>>,
}

#[derive(Clone, Debug)]
pub struct Field {
    /// Where a document has the value.
    pub source: Source,
    /// What queries call it.
    pub name: Vec<u8>,
    pub kind: FieldKind,
    pub is_sortable: bool,
    /// Sorts by the text as it is, without making letters small.
    pub is_unnormalized: bool,
    /// The field is only sorted by.
    pub is_unindexed: bool,
    pub indexes_missing: bool,
    pub indexes_empty: bool,
}

/// A field of a hash, or a path of a JSON document.
#[derive(Clone, Debug)]
pub struct Source {
    pub text: Vec<u8>,
    pub path: Option<Arc<Path>>,
}

impl Source {
    pub fn of_hash(field: &[u8]) -> Source {
        Source { text: field.to_vec(), path: None }
    }

    /// A path that cannot be read leads nowhere.
    pub fn of_json(path: &[u8]) -> Source {
        Source { text: path.to_vec(), path: Source::parse_path(path).map(Arc::new) }
    }

    fn parse_path(path: &[u8]) -> Option<Path> {
        std::str::from_utf8(path).ok().and_then(|text| match text.strip_prefix('$') {
            // RediSearch reads `$name` as `$.name`.
            Some(name) if name.starts_with(char::is_alphabetic) => Path::parse(&format!("$.{name}")).ok(),
            _ => Path::parse(text).ok(),
        })
    }
}

#[derive(Clone, PartialEq, Debug)]
pub enum FieldKind {
    Text(TextOptions),
    Tag(TagOptions),
    Numeric,
    Geo,
    /// Flat, or on the earth.
    Shape {
        is_flat: bool,
    },
    Vector(VectorOptions),
}

#[derive(Clone, PartialEq, Debug)]
pub struct TextOptions {
    /// The field's number among those with text.
    pub number: u8,
    pub weight: f64,
    pub is_stemmed: bool,
    pub phonetic: Option<Vec<u8>>,
    pub has_suffixes: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TagOptions {
    /// JSON documents have arrays instead.
    pub separator: Option<u8>,
    pub is_case_sensitive: bool,
    pub has_suffixes: bool,
}

impl FieldKind {
    pub fn name(&self) -> &'static str {
        match self {
            FieldKind::Text(_) => "TEXT",
            FieldKind::Tag(_) => "TAG",
            FieldKind::Numeric => "NUMERIC",
            FieldKind::Geo => "GEO",
            FieldKind::Shape { .. } => "GEOSHAPE",
            FieldKind::Vector(_) => "VECTOR",
        }
    }
}

impl Definition {
    /// Whether a document with this key may belong to the index.
    #[inline]
    pub fn has_prefix_of(&self, key: &[u8]) -> bool {
        self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }

    /// Where a document has its score. A hash has it under the name that FT.ADD writes, unless the index names another.
    pub fn score_name(&self) -> Option<&[u8]> {
        self.named_or(&self.score_field, b"__score")
    }

    pub fn language_name(&self) -> Option<&[u8]> {
        self.named_or(&self.language_field, b"__language")
    }

    pub fn payload_name(&self) -> Option<&[u8]> {
        self.named_or(&self.payload_field, b"__payload")
    }

    fn named_or<'d>(&self, named: &'d Option<Vec<u8>>, default: &'d [u8]) -> Option<&'d [u8]> {
        named.as_deref().or((self.kind == DocumentKind::Hash).then_some(default))
    }

    /// Whether a field of a hash is its score, language or payload, which replies do not show as content.
    pub fn is_metadata(&self, name: &[u8]) -> bool {
        self.kind == DocumentKind::Hash
            && [self.score_name(), self.language_name(), self.payload_name()].contains(&Some(name))
            && !self.fields.iter().any(|field| field.source.text == name)
    }

    /// The number of the field that queries call `name`.
    pub fn field(&self, name: &[u8]) -> Option<usize> {
        self.fields.iter().position(|field| field.name == name)
    }

    pub fn text_fields(&self) -> impl Iterator<Item = (&Field, &TextOptions)> {
        self.fields.iter().filter_map(|field| match &field.kind {
            FieldKind::Text(options) => Some((field, options)),
            _ => None,
        })
    }
}

impl Definition {
    /// Memory on the heap. It takes as long as the definition is.
    pub(crate) fn heap_bytes(&self) -> usize {
        /// The parsed form of a filter or a path is estimated from its text.
        const PARSED_BYTES_PER_BYTE: usize = 24;
        fn texts<'t>(texts: impl IntoIterator<Item = &'t Vec<u8>>) -> usize {
            texts.into_iter().map(Buffer::buffer_bytes).sum()
        }
        let list = |words: &Vec<Vec<u8>>| words.buffer_bytes() + texts(words);
        let of_field = |Field { source, name, .. }: &Field| {
            texts([&source.text, name])
                + source.path.as_ref().map_or(0, |_| source.text.len() * PARSED_BYTES_PER_BYTE)
        };
        self.name.buffer_bytes()
            + list(&self.prefixes)
            + self.filter.as_ref().map_or(0, |(text, _)| text.len() * PARSED_BYTES_PER_BYTE)
            + texts([&self.language_field, &self.score_field, &self.payload_field].into_iter().flatten())
            + self
                .stop_words
                .as_ref()
                .map_or(0, |words| btree_bytes::<Vec<u8>, ()>(words.len()) + texts(words))
            + self.options.buffer_bytes()
            + self.fields.buffer_bytes()
            + self.fields.iter().map(of_field).sum::<usize>()
            + self.commands.buffer_bytes()
            + self.commands.iter().map(list).sum::<usize>()
    }
}
