//! What an index takes from a document: the values of its fields, in the form in which they are indexed.
//!
//! A document of which one field cannot be indexed is not indexed at all, as in RediSearch.

use std::borrow::Cow;

use squall_clock::UnixMs;
use squall_store::document::{Document, JsonValue, View};
use squall_store::{Entry, HashView};

use super::numbers::key_of;
use crate::arguments::parse_float;
use crate::geo;
use crate::schema::{Definition, DocumentKind, Field, FieldKind, VectorOptions};
use crate::shapes::Shape;
use crate::text::Language;
use crate::vectors::elements_of;

pub struct Content<'e> {
    /// By field number.
    pub values: Vec<Values<'e>>,
    /// The sortable fields whose path matches an array, or several values.
    pub lists: Vec<usize>,
    pub language: Language,
    pub score: f32,
}

pub enum Values<'e> {
    Missing,
    /// The field is there, without a value.
    Null,
    Texts(Vec<Cow<'e, [u8]>>),
    /// Different ones. The document's first one comes first.
    Numbers(Vec<u64>),
    Places(Vec<u64>, Cow<'e, [u8]>),
    Vectors(Vec<Vec<f64>>),
    Shape(Box<Shape>, Cow<'e, [u8]>),
}

/// Why a document is not indexed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FieldError {
    pub field: usize,
    pub text: String,
}

/// A document, read at one moment.
#[derive(Clone, Copy)]
pub enum DocumentView<'e> {
    Hash(HashView<'e>, UnixMs),
    Json(&'e Document),
}

impl<'e> DocumentView<'e> {
    /// The value under a key, if it is a document of this kind. A hash has only the fields that have not expired.
    pub fn of(entry: &'e Entry, kind: DocumentKind, now: UnixMs) -> Option<DocumentView<'e>> {
        match kind {
            DocumentKind::Hash if entry.has_only_expired_fields(now) => None,
            DocumentKind::Hash => entry.hash().map(|hash| DocumentView::Hash(hash, now)),
            DocumentKind::Json => entry.collection::<Document>().map(DocumentView::Json),
        }
    }

    /// A field that belongs to the document as a whole, such as its language.
    pub fn plain(&self, name: &[u8]) -> Option<Cow<'e, [u8]>> {
        match self {
            DocumentView::Hash(hash, now) => hash.get_live(name, *now).map(bytes_of),
            DocumentView::Json(document) => {
                let path = squall_store::document::path::Path::parse(std::str::from_utf8(name).ok()?).ok()?;
                let root = Some(document.value()).filter(|root| path.is_affordable(*root, 0))?;
                match path.first(root)?.view() {
                    View::String(text) => Some(Cow::Borrowed(text)),
                    View::Number(number) => Some(Cow::Owned(number.to_f64().to_string().into_bytes())),
                    _ => None,
                }
            }
        }
    }
}

/// The bytes of a field or a value of a hash.
pub fn bytes_of(item: squall_store::listpack::Item<'_>) -> Cow<'_, [u8]> {
    match item {
        squall_store::listpack::Item::Bytes(bytes) => Cow::Borrowed(bytes),
        number => Cow::Owned(number.to_vec()),
    }
}

impl<'e> Content<'e> {
    pub fn read(document: DocumentView<'e>, definition: &Definition) -> Result<Content<'e>, FieldError> {
        let (mut values, mut lists) = (Vec::with_capacity(definition.fields.len()), Vec::new());
        for (number, field) in definition.fields.iter().enumerate() {
            let read = match document {
                DocumentView::Hash(hash, now) => match hash.get_live(&field.source.text, now) {
                    Some(item) => of_hash(bytes_of(item), field),
                    None => Ok(Values::Missing),
                },
                DocumentView::Json(document) => matches_of(document.value(), field).and_then(|matches| {
                    if field.is_sortable && is_list(&matches) {
                        lists.push(number);
                    }
                    of_json(matches, field)
                }),
            };
            values.push(read.map_err(|text| FieldError { field: number, text })?);
        }
        let plain = |name: Option<&[u8]>| document.plain(name?);
        let language = plain(definition.language_name()).and_then(|name| Language::by_name(&name));
        let score = plain(definition.score_name()).and_then(|text| parse_float(&text));
        Ok(Content {
            values,
            lists,
            language: language.unwrap_or(definition.language),
            score: score.unwrap_or(definition.score) as f32,
        })
    }
}

fn of_hash<'e>(value: Cow<'e, [u8]>, field: &Field) -> Result<Values<'e>, String> {
    Ok(match &field.kind {
        FieldKind::Text(_) | FieldKind::Tag(_) => Values::Texts(vec![value]),
        FieldKind::Numeric => match parse_float(&value) {
            Some(number) if !number.is_nan() => Values::Numbers(vec![key_of(number)]),
            _ => return Err(format!("Invalid numeric value: '{}'", String::from_utf8_lossy(&value))),
        },
        FieldKind::Geo => Values::Places(vec![geo::parse_place(&value)?], value),
        FieldKind::Shape { .. } => shape_of(value)?,
        FieldKind::Vector(options) => {
            let elements = elements_of(&value, options.element, options.dimension).ok_or_else(|| {
                let expected = options.dimension * options.element.bytes();
                format!("Could not add vector with blob size {} (expected size {expected})", value.len())
            })?;
            Values::Vectors(vec![elements])
        }
    })
}

fn shape_of(text: Cow<'_, [u8]>) -> Result<Values<'_>, String> {
    if text.is_empty() {
        return Ok(Values::Null);
    }
    let shape = Shape::parse_valid(&text).map_err(|error| format!("Error indexing geoshape: {error}"))?;
    Ok(Values::Shape(Box::new(shape), text))
}

fn is_list(matches: &[JsonValue<'_>]) -> bool {
    matches.len() > 1 || matches.first().is_some_and(|first| matches!(first.view(), View::Array(_)))
}

fn matches_of<'e>(root: JsonValue<'e>, field: &Field) -> Result<Vec<JsonValue<'e>>, String> {
    let mut matches = Vec::new();
    if let Some(path) = &field.source.path {
        if !path.is_affordable(root, 0) {
            return Err("The path visits or matches too much of this document".to_owned());
        }
        path.for_each(root, &mut |_, value| {
            matches.push(value);
            true
        });
    }
    Ok(matches)
}

fn of_json<'e>(mut matches: Vec<JsonValue<'e>>, field: &Field) -> Result<Values<'e>, String> {
    if matches.is_empty() {
        return Ok(Values::Missing);
    }
    matches.retain(|value| !matches!(value.view(), View::Null));
    if matches.is_empty() {
        return Ok(Values::Null);
    }
    if let FieldKind::Vector(options) = &field.kind {
        return vectors_of_json(&matches, options).map(Values::Vectors);
    }
    let is_list = is_list(&matches);
    if let ([list], true) = (&matches[..], is_list) {
        matches = children(*list);
    }
    matches.retain(|value| !matches!(value.view(), View::Null));
    match (&field.kind, is_list) {
        (FieldKind::Numeric, true) => {
            let numbers = matches.iter().map(|value| number_of(*value)).collect::<Option<Vec<f64>>>();
            let numbers = numbers.ok_or("NUMERIC fields can only contain numeric or nulls")?;
            let mut keys: Vec<u64> = numbers.into_iter().map(key_of).collect();
            let first = keys.first().copied();
            keys.sort_unstable_by_key(|key| (Some(*key) != first, *key));
            keys.dedup();
            Ok(Values::Numbers(keys))
        }
        (FieldKind::Numeric, false) => match matches[0].view() {
            View::Number(number) => Ok(Values::Numbers(vec![key_of(number.to_f64())])),
            other => Err(wrong_type(&other)),
        },
        (kind, true) => {
            let texts = matches.iter().map(|value| text_of(*value)).collect::<Option<Vec<_>>>();
            of_texts(kind, texts.ok_or("TEXT/TAG fields can only contain strings or nulls")?)
        }
        (kind, false) => match (matches[0].view(), kind) {
            (View::String(text), _) => of_texts(kind, vec![Cow::Borrowed(text)]),
            (View::Bool(value), FieldKind::Tag(_)) => {
                let text: &[u8] = if value { b"true" } else { b"false" };
                Ok(Values::Texts(vec![Cow::Borrowed(text)]))
            }
            (other, _) => Err(wrong_type(&other)),
        },
    }
}

fn of_texts<'e>(kind: &FieldKind, texts: Vec<Cow<'e, [u8]>>) -> Result<Values<'e>, String> {
    if matches!(kind, FieldKind::Shape { .. }) {
        return texts.into_iter().next().map_or(Ok(Values::Null), shape_of);
    }
    if !matches!(kind, FieldKind::Geo) {
        return Ok(Values::Texts(texts));
    }
    let places = texts.iter().map(|text| geo::parse_place(text)).collect::<Result<Vec<u64>, _>>();
    let mut places = places?;
    places.sort_unstable();
    places.dedup();
    Ok(match texts.into_iter().next() {
        Some(first) => Values::Places(places, first),
        None => Values::Null,
    })
}

fn vectors_of_json(matches: &[JsonValue<'_>], options: &VectorOptions) -> Result<Vec<Vec<f64>>, String> {
    let is_array = |value: &JsonValue<'_>| matches!(value.view(), View::Array(_));
    match matches {
        _ if matches.iter().all(is_array) => {
            matches.iter().map(|vector| vector_of_json(&children(*vector), options)).collect()
        }
        [single] => Err(wrong_type(&single.view())),
        elements => Ok(vec![vector_of_json(elements, options)?]),
    }
}

fn vector_of_json(elements: &[JsonValue<'_>], options: &VectorOptions) -> Result<Vec<f64>, String> {
    if elements.is_empty() {
        return Err("Empty array for vector field on JSON document".to_owned());
    }
    if elements.len() != options.dimension {
        let expected = options.dimension;
        return Err(format!("Invalid vector length. Expected {expected}, got {}", elements.len()));
    }
    let element = |(index, value): (usize, &JsonValue<'_>)| {
        number_of(*value).ok_or_else(|| format!("Invalid vector element at index {index}"))
    };
    elements.iter().enumerate().map(element).collect()
}

fn children(value: JsonValue<'_>) -> Vec<JsonValue<'_>> {
    value.children().map(|(_, child)| child).collect()
}

fn number_of(value: JsonValue<'_>) -> Option<f64> {
    match value.view() {
        View::Number(number) => Some(number.to_f64()),
        _ => None,
    }
}

fn text_of(value: JsonValue<'_>) -> Option<Cow<'_, [u8]>> {
    match value.view() {
        View::String(text) => Some(Cow::Borrowed(text)),
        _ => None,
    }
}

fn wrong_type(value: &View<'_>) -> String {
    let why = match value {
        View::Number(_) => "Numeric type can represent only NUMERIC field",
        View::Bool(_) => "Boolean type can be represent only TAG field",
        View::Object(_) => "Object type can represent only GEOMETRY fields",
        _ => "String type can represent only TEXT, TAG, GEO or GEOMETRY field",
    };
    format!("Invalid JSON type: {why}")
}
