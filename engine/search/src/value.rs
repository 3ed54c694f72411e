//! Values of documents' fields, as results have them and as they are sorted.

use std::borrow::Cow;
use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use squall_clock::UnixMs;
use squall_store::Db;
use squall_store::document::{JsonValue, Number, View, print};

use crate::index::{Column, DocumentView, FieldValues, number_of};
use crate::schema::{DocumentKind, FieldKind, Source};
use crate::view::IndexView;

/// What documents are sorted by.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum SortKey {
    Number(f64),
    Text(Vec<u8>),
    /// Comes last in both directions.
    Missing,
}

impl SortKey {
    pub fn compare(&self, other: &SortKey, is_descending: bool) -> Ordering {
        let order = match (self, other) {
            (SortKey::Missing, SortKey::Missing) => return Ordering::Equal,
            (SortKey::Missing, _) => return Ordering::Greater,
            (_, SortKey::Missing) => return Ordering::Less,
            (SortKey::Number(one), SortKey::Number(other)) => one.total_cmp(other),
            (SortKey::Text(one), SortKey::Text(other)) => one.cmp(other),
            (SortKey::Number(_), SortKey::Text(_)) => Ordering::Less,
            (SortKey::Text(_), SortKey::Number(_)) => Ordering::Greater,
        };
        if is_descending { order.reverse() } else { order }
    }
}

/// The keys of the database that an index is about, at one moment.
#[derive(Clone, Copy)]
pub struct Snapshot<'d> {
    pub db: &'d Db,
    pub now: UnixMs,
}

impl<'d> Snapshot<'d> {
    pub fn document(&self, key: &[u8], kind: DocumentKind) -> Option<DocumentView<'d>> {
        let entry = self.db.lookup(key).filter(|entry| !entry.is_expired(self.now))?;
        DocumentView::of(entry, kind, self.now)
    }
}

/// A field's name and its value.
type NamedValue<'e> = (Cow<'e, [u8]>, Cow<'e, [u8]>);

impl<'e> DocumentView<'e> {
    /// The value of a field as text: of a hash the bytes, of a JSON document the first match. With `all_matches` they
    /// are an array.
    pub fn text(&self, source: &Source, all_matches: bool) -> Option<Cow<'e, [u8]>> {
        let document = match self {
            DocumentView::Hash(hash, now) => {
                return hash.get_live(&source.text, *now).map(crate::index::bytes_of);
            }
            DocumentView::Json(document) => document,
        };
        let path = source.path.as_ref().filter(|path| path.is_affordable(document.value(), 0))?;
        if !all_matches || path.is_legacy {
            return path.first(document.value()).and_then(json_text);
        }
        let mut text = b"[".to_vec();
        path.for_each(document.value(), &mut |_, value| {
            if text.len() > 1 {
                text.push(b',');
            }
            print(value, &Default::default(), 0, &mut text);
            true
        });
        text.push(b']');
        (text.len() > 2).then_some(Cow::Owned(text))
    }

    /// All fields of a hash, or the whole document as `$`.
    pub fn all(&self, all_matches: bool) -> Vec<NamedValue<'e>> {
        match self {
            DocumentView::Hash(hash, now) => {
                let pair = |(field, value)| (crate::index::bytes_of(field), crate::index::bytes_of(value));
                hash.iter_live(*now).map(pair).collect()
            }
            DocumentView::Json(document) => {
                let mut text = Vec::new();
                print(document.value(), &Default::default(), 0, &mut text);
                if all_matches {
                    text = [b"[", text.as_slice(), b"]"].concat();
                }
                vec![(Cow::Borrowed(b"$"), Cow::Owned(text))]
            }
        }
    }
}

/// A value within JSON as results have it: strings without quotes, and nothing for null.
fn json_text(value: JsonValue<'_>) -> Option<Cow<'_, [u8]>> {
    Some(match value.view() {
        View::Null => return None,
        View::String(text) => Cow::Borrowed(text),
        View::Bool(value) => Cow::Borrowed(if value { b"1" } else { b"0" }),
        View::Number(Number::Float(number)) => Cow::Owned(format_number(number).into_bytes()),
        // Of several values the first one counts.
        View::Array(mut children) => return children.next().and_then(|(_, first)| json_text(first)),
        _ => {
            let mut text = Vec::new();
            print(value, &Default::default(), 0, &mut text);
            Cow::Owned(text)
        }
    })
}

impl<'v> IndexView<'v> {
    /// The values of a numeric field, if the index has them.
    pub(crate) fn sorted_numbers(&self, field: usize) -> Option<&'v Column<u64>> {
        let definition = &self.index.definition.fields[field];
        let is_kept = !definition.is_unindexed || definition.is_sortable;
        match (&definition.kind, &self.index.fields[field].values) {
            (FieldKind::Numeric, FieldValues::Numbers(numbers)) if is_kept => Some(&numbers.values),
            _ => None,
        }
    }

    /// What a document is sorted by, in a field of the schema.
    pub fn sort_key(&self, field: usize, document: u32) -> SortKey {
        let index = &self.index.fields[field];
        if let Some(sorted) = &index.sorted {
            return sorted.get(document).map_or(SortKey::Missing, |text| SortKey::Text(text.to_vec()));
        }
        let definition = &self.index.definition.fields[field];
        let is_numeric = matches!(definition.kind, FieldKind::Numeric);
        if let Some(numbers) = self.sorted_numbers(field) {
            return numbers
                .get(document)
                .first()
                .map_or(SortKey::Missing, |key| SortKey::Number(number_of(*key)));
        }
        let stored = self.stored(document);
        match stored.as_ref().and_then(|stored| self.read(stored).text(&definition.source, false)) {
            Some(text) if is_numeric => {
                crate::words::parse_float(&text).map_or(SortKey::Missing, SortKey::Number)
            }
            Some(text) => SortKey::Text(text.to_ascii_lowercase()),
            None => SortKey::Missing,
        }
    }
}

/// A number with at most twelve digits, as `printf("%.12g")` writes it. Whole ones have all digits.
pub fn format_number(number: f64) -> String {
    const DIGITS: i32 = 12;
    const WHOLE_MAX: f64 = 9e18;
    if number.abs() < WHOLE_MAX && number.trunc() == number && number != 0.0 {
        return (number as i64).to_string();
    }
    if !number.is_finite() {
        return if number.is_nan() {
            "nan".to_owned()
        } else if number > 0.0 {
            "inf".to_owned()
        } else {
            "-inf".to_owned()
        };
    }
    if number == 0.0 {
        return if number.is_sign_negative() { "-0".to_owned() } else { "0".to_owned() };
    }
    let scientific = format!("{number:.*e}", DIGITS as usize - 1);
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let trimmed = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    if (-4..DIGITS).contains(&exponent) {
        return trimmed(&format!("{number:.*}", (DIGITS - 1 - exponent).max(0) as usize));
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", trimmed(digits), exponent.abs())
}
